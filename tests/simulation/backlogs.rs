//! Every node knows whether the entries of a limited site wait, whatever restarts (T7).

use std::collections::BTreeSet;
use std::time::Duration;

use paxos_banking::ledger::{Change, Removal};
use paxos_banking::types::{AccountId, NodeId};
use paxos_banking::wire::client::{CallBody, Gaps, ReplyBody};
use tokio::time::sleep;

use crate::limited::{balance, limited_chain, limits, sell_to_all};
use crate::network::{NetworkQuality, Set};
use crate::seeds::Seeds;
use crate::sites::{PATIENCE, Shops, node};
use crate::world::simulate;

const CARDS: u64 = 8;

/// The time in which a lost ALLOWANCE is repeated, with a settlement before it.
const NEWS_WITHIN: Duration = Duration::from_secs(15);

async fn restart(bank: &mut Shops, victim: NodeId) {
    bank.0.kill(victim).await;
    bank.0.revive(victim).await;
}

/// Repairs the network, and lets the news spread.
async fn calm_down(bank: &Shops) {
    bank.0.set(Set::NetworkQuality(NetworkQuality::CALM)).await;
    bank.0.wait_until_ready(PATIENCE).await;
    sleep(NEWS_WITHIN).await;
}

/// Checks that the reports of all running nodes name exactly these sites as waiting, and as not heard.
async fn check_all_name(bank: &Shops, expected: &BTreeSet<NodeId>) {
    for (id, accesses) in bank.0.accesses() {
        let Ok(ReplyBody::Status(status)) = accesses[0].service.answer(CallBody::Status).await else {
            bank.0.fail(&format!("{id} has no status"))
        };
        let gaps = Gaps::of(&status).unwrap_or_default();
        if gaps.waiting != *expected || !gaps.not_heard.is_superset(expected) {
            bank.0.fail(&format!("T7: entries of {expected:?} wait, and {id} reports {gaps:?}"));
        }
    }
}

async fn a_shop_sells_above_its_limit(seed: u64) {
    let all @ [a, b, c, north, south] = ["A", "B", "C", "north", "south"].map(node);
    let mut bank = limited_chain(&[north, south], CARDS, seed).await;
    let till = AccountId::of_node(north);
    // The first sale brings half of each card to the shop.
    sell_to_all(&bank, north, 0..CARDS, 1).await;
    let mut takings = 100 + CARDS;
    // Each restart of a voter may add one allowance. All of them together are less than the sales.
    let daily = 10 + bank.0.entropy.below(30);
    bank.0.limit(north, limits("card-*@*", daily, 1_000));
    for _ in 0..6 {
        let delay_max = Duration::from_millis(1 + bank.0.entropy.below(200));
        bank.0.set(Set::NetworkQuality(NetworkQuality { lost_percent: 10, doubled_percent: 20, delay_max })).await;
        sell_to_all(&bank, north, 0..CARDS, 7).await;
        takings += CARDS * 7;
        sleep(Duration::from_millis(bank.0.entropy.below(2_000))).await;
        let victim = all[usize::try_from(bank.0.entropy.below(5)).unwrap()];
        restart(&mut bank, victim).await;
        calm_down(&bank).await;
        let waiting = (balance(&bank, till) < takings).then_some(north);
        check_all_name(&bank, &waiting.into_iter().collect()).await;
    }

    // The voters remember for each other while the shop is off.
    bank.0.kill(north).await;
    for voter in [a, b, c] {
        restart(&mut bank, voter).await;
        calm_down(&bank).await;
        check_all_name(&bank, &[north].into()).await;
    }
    if bank.0.entropy.below(2) == 0 {
        bank.change(a, Change::Remove(Removal::new(north, a, 0.into(), [].into()))).await;
    } else {
        bank.0.limit(north, limits("card-*@*", 1_000, 1_000));
        bank.0.revive(north).await;
        calm_down(&bank).await;
        assert_eq!(balance(&bank, till), takings, "T3: sales are lost");
    }
    check_all_name(&bank, &BTreeSet::new()).await;
    bank.0.assert_no_violation();
}

#[test]
fn t7_every_node_knows_whose_entries_wait() {
    let seeds = Seeds::choose(120).divided_by(10).at_least(3);
    crate::campaign("whose_entries_wait", seeds, |seed| simulate(a_shop_sells_above_its_limit(seed)), drop);
}
