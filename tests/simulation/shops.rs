//! Shops that have links only to the voters, which settle for them (D1, D2, D9).

use std::collections::BTreeSet;
use std::time::Duration;

use paxos_banking::client::Refusal;
use paxos_banking::ledger::{Answer, LEVEL_NEWEST, Request, Wait};
use paxos_banking::types::{AccountId, Amount, NodeId};
use tokio::time::{sleep, timeout};

use crate::network::{NetworkQuality, Set};
use crate::seeds::Seeds;
use crate::sites::{PATIENCE, Shops, node};
use crate::world::simulate;

/// Starts a bank with the voters A, B and C, and these shops. Each has an account of its name, with 100.
pub async fn chain_of(shops: &[NodeId], seed: u64) -> Shops {
    let (mut bank, voters) = (Shops::start(seed, LEVEL_NEWEST).await, ["A", "B", "C"].map(node));
    bank.name_voters(voters[0], voters).await;
    for shop in shops {
        join(&mut bank, *shop).await;
    }
    bank
}

pub async fn join(bank: &mut Shops, shop: NodeId) {
    let till = AccountId::of_node(shop);
    bank.0.dialling_out.insert(shop);
    bank.add(node("A"), shop).await;
    bank.0.revive(shop).await;
    bank.restart_outdated().await;
    bank.settle(till, till, 0).await;
    bank.settle(AccountId::of_node(node("A")), till, 100).await;
}

/// Pays without waiting for a block. Returns the nodes that were not heard if the money is missing.
pub async fn pay(bank: &Shops, from: NodeId, to: NodeId, amount: u64) -> Result<(), BTreeSet<NodeId>> {
    let (home, [from, to]) = (bank.0.node(from).unwrap(), [from, to].map(AccountId::of_node));
    let request = Request { id: bank.new_id(), from, to, amount: Amount::new(amount), wait: Wait::Local };
    let number = bank.0.record.borrow_mut().asked_directly(request);
    let Ok(Ok(answer)) = timeout(PATIENCE * 3, home.transfer(request)).await else {
        bank.0.fail(&format!("liveness: {request:?} is not decided"))
    };
    bank.0.record.borrow_mut().answered(number, answer.clone());
    match (&answer, answer.refusal()) {
        (Answer::Approved(_), _) => Ok(()),
        (_, Some(Refusal::InsufficientFunds { not_heard, .. })) => Err(not_heard.clone()),
        _ => bank.0.fail(&format!("{request:?} got {answer:?}")),
    }
}

/// The north pays the south, which spends that money at once. Only a voter's collection can show it there.
async fn spend_what_another_shop_has_paid(seed: u64) {
    let [a, b, c, spare, north, south] = ["A", "B", "C", "D", "north", "south"].map(node);
    let mut bank = chain_of(&[spare, north, south], seed).await;
    pay(&bank, south, a, 100).await.unwrap();
    for voters in [[a, b, c], [b, c, spare]] {
        bank.name_voters(b, voters).await;
        let delay_max = Duration::from_millis(20 + bank.0.entropy.below(200));
        bank.0.set(Set::NetworkQuality(NetworkQuality { lost_percent: 5, doubled_percent: 30, delay_max })).await;
        for victim in voters.into_iter().cycle().take(9) {
            match bank.0.entropy.below(3) {
                0 => bank.0.kill(victim).await,
                1 => bank.0.pause(victim, true),
                _ => {}
            }
            // Copies of the SETTLED for this refusal are still on their way during the next payments.
            pay(&bank, south, a, 1_000).await.unwrap_err();
            pay(&bank, north, south, 1).await.unwrap();
            while let Err(not_heard) = pay(&bank, south, a, 1).await {
                if !not_heard.contains(&north) {
                    bank.0.fail("D1: the south has heard the north, and refuses to spend its money");
                }
            }
            bank.0.pause(victim, false);
            bank.0.revive(victim).await;
        }
        bank.0.set(Set::NetworkQuality(NetworkQuality::CALM)).await;
        bank.0.wait_until_ready(PATIENCE).await;
        bank.0.node(b).unwrap().collect().await.unwrap();
    }
    let proposers: BTreeSet<_> = bank.0.record.borrow().collections.keys().map(|(proposer, _)| *proposer).collect();
    assert!(!proposers.contains(&north) && !proposers.contains(&south), "D1: {proposers:?} have sent PREPARE");
    bank.0.assert_no_violation();
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow; tests/all.sh runs all tests")]
fn d1_a_shop_refuses_only_what_is_missing_while_voters_fail_and_change() {
    let seeds = Seeds::choose(120).divided_by(6);
    crate::campaign("a_shop_refuses_only", seeds, |seed| simulate(spend_what_another_shop_has_paid(seed)), drop);
}

#[test]
fn d1_a_first_payment_at_another_shop_does_not_wait_for_a_third_that_hangs() {
    simulate(async {
        let shops @ [north, south, west] = ["north", "south", "west"].map(node);
        let mut bank = chain_of(&shops, 1).await;
        bank.0.set(Set::NetworkQuality(NetworkQuality { delay_max: Duration::ZERO, ..NetworkQuality::CALM })).await;
        sleep(Duration::from_secs(2)).await;
        bank.0.pause(west, true);
        let took = bank.settle(AccountId::of_node(north).at(south).unwrap(), AccountId::of_node(south), 5).await;
        assert!(took < Duration::from_millis(200), "{took:?} is as long as the grace for a silent node");
        bank.0.assert_no_violation();
    });
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow; tests/all.sh runs all tests")]
fn d2_each_idle_shop_costs_the_same_messages_and_its_arrival_restarts_no_other_node() {
    simulate(async {
        let mut bank = chain_of(&[node("first")], 1).await;
        let epochs = |bank: &Shops| ["A", "B", "C", "first"].map(|name| bank.0.node(node(name)).unwrap().epoch());
        let sent = |bank: &Shops| bank.count("PULLs") + bank.count("other messages of the liaison");
        let before = epochs(&bank);
        for shops in 2..=6 {
            join(&mut bank, node(&format!("shop{shops}"))).await;
            sleep(Duration::from_secs(3)).await;
            let earlier = sent(&bank);
            sleep(Duration::from_secs(1)).await;
            // Each link carries two HELLOs in each direction, and that of a shop one ROSTER_REQUEST.
            let (sent, expected) = (sent(&bank) - earlier, 3 * 4 + shops * 3 * 5);
            // The heartbeat of one voter may fall on either side of the second.
            assert!(sent.abs_diff(expected) <= 2 + shops, "{sent} messages with {shops} shops");
        }
        assert_eq!(epochs(&bank), before);
    });
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow; tests/all.sh runs all tests")]
fn d9_sales_that_nobody_waits_for_share_blocks_and_are_settled_within_two_seconds() {
    simulate(async {
        let shops = ["east", "mall", "north", "port", "south", "west"].map(node);
        let bank = chain_of(&shops, 1).await;
        let height = |bank: &Shops| bank.0.record.borrow().chain.tip().height().0;
        let entries = |bank: &Shops| bank.0.record.borrow().chain.tip().entries();
        // The first lines are short, and the others as long as those between cities.
        for delay_max in [1, 40].map(Duration::from_millis) {
            bank.0.set(Set::NetworkQuality(NetworkQuality { delay_max, ..NetworkQuality::CALM })).await;
            sleep(Duration::from_secs(3)).await;
            let height_before = height(&bank);
            let entries_before = entries(&bank);
            // This is about the pace of 250 shops.
            for (sales, shop) in (0..36_u64).zip(shops.into_iter().cycle()) {
                pay(&bank, shop, node("A"), 1).await.unwrap();
                sleep(Duration::from_millis(500)).await;
                assert!(entries(&bank) - entries_before >= sales.saturating_sub(2), "sale {sales} finds older ones");
            }
            sleep(Duration::from_millis(1_500)).await;
            assert_eq!(entries(&bank) - entries_before, 36);
            let blocks = height(&bank) - height_before;
            assert!(blocks <= 12, "{blocks} blocks for 36 sales");
        }
        pay(&bank, shops[0], node("A"), 1).await.unwrap();
        sleep(Duration::from_millis(300)).await;
        let took = bank.settle(AccountId::of_node(shops[0]), AccountId::of_node(node("A")), 1).await;
        assert!(took < Duration::from_millis(500), "a client that waits has waited for the beat: {took:?}");
        bank.0.assert_no_violation();
    });
}
