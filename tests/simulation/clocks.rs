//! A shop whose clock is wrong and jumps keeps the time of the voters, while a thief lies about all clocks (D7).

use std::cell::Cell;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use paxos_banking::ledger::{Answer, Details};
use paxos_banking::types::{AccountId, Amount, Height, NodeId, TransferId};
use tokio::time::{sleep, timeout};

use crate::advances::{now_ms, start_clock};
use crate::common::liar::Liar;
use crate::limited::limited_chain;
use crate::network::Set;
use crate::orders::order;
use crate::properties;
use crate::seeds::Seeds;
use crate::sites::{PATIENCE, Shops, node};
use crate::world::simulate;

const DAY_MS: i64 = 24 * 3_600_000;

/// How far a clock may be ahead: not at all, by minutes, days or years in both directions, or back in 1970.
const LEADS_MS: [i64; 8] =
    [0, 300_000, -300_000, 2 * DAY_MS, -2 * DAY_MS, 900 * DAY_MS, -900 * DAY_MS, -1_799_999_999_000];

/// The largest error in the time of an entry. A voter's time is a second old at most, and smaller steps are ignored.
const ERROR_MAX_MS: u64 = 4_000;

thread_local! {
    static SHOP_LEAD_MS: Cell<i64> = const { Cell::new(0) };
    static VOTER_LEAD_MS: Cell<i64> = const { Cell::new(0) };
}

struct Run {
    bank: Shops,
    shop: NodeId,
    is_cut_off: bool,
    /// The shop has started without a line, and has had none since.
    guesses: bool,
    /// The true time of each entry that was made by no guess.
    times_ms: BTreeMap<TransferId, u64>,
}

impl Run {
    fn any_lead_ms(&mut self) -> i64 {
        LEADS_MS[usize::try_from(self.bank.0.entropy.below(LEADS_MS.len() as u64)).unwrap()]
    }

    /// Sends an order of a till whose clock is right.
    async fn pay(&mut self, details: Details) {
        let id = TransferId::from_parts(now_ms(), self.bank.new_id().into());
        let order = order(id, AccountId::of_node(self.shop), AccountId::of_node(node("A")), Amount::new(1), details);
        let number = self.bank.0.record.borrow_mut().asked_directly(order.request);
        let answer = timeout(PATIENCE, self.bank.0.node(self.shop).unwrap().pay(order)).await;
        let Ok(Ok(answer @ Answer::Approved(_))) = answer else {
            self.bank.0.fail(&format!("D7: the shop answers {answer:?} to an id with the right time"))
        };
        self.bank.0.record.borrow_mut().answered(number, answer);
        self.times_ms.extend((!self.guesses).then_some((id, now_ms())));
    }

    async fn set_line(&mut self, is_cut_off: bool) {
        let ways = ["A", "B", "C"].map(node).into_iter().flat_map(|voter| [(voter, self.shop), (self.shop, voter)]);
        self.bank.0.set(Set::Cut(if is_cut_off { ways.collect() } else { BTreeSet::new() })).await;
        self.is_cut_off = is_cut_off;
        self.guesses &= is_cut_off;
        sleep(Duration::from_secs(2)).await;
    }

    async fn restart(&mut self) {
        self.bank.0.kill(self.shop).await;
        self.bank.0.revive(self.shop).await;
        self.guesses = self.is_cut_off;
        // A shop ends no hold in its first minute anyway.
        sleep(Duration::from_secs(if self.guesses { 65 } else { 10 })).await;
    }

    fn check_chain(&mut self) {
        let record = self.bank.0.record.borrow();
        for block in (1..=record.chain.tip().height().0).filter_map(|height| record.chain.block(Height(height))) {
            let Some(run) = block.run_of(self.shop) else { continue };
            let extras = block.extras_of(self.shop);
            for (entry, dated_ms) in run.entries().zip(extras.times_ms()) {
                let is_release = extras.details(entry.seq).is_some_and(|details| details.from_hold.is_some());
                assert!(!is_release, "D7: a hold has ended a day early, at {dated_ms:?}");
                if let Some(true_ms) = self.times_ms.remove(&entry.operation.id) {
                    let error_ms = dated_ms.unwrap_or(0).abs_diff(true_ms);
                    assert!(error_ms <= ERROR_MAX_MS, "D7: a sale at {true_ms} is dated {dated_ms:?}");
                }
            }
        }
        assert!(self.times_ms.is_empty(), "sales are not settled: {:?}", self.times_ms);
    }
}

async fn clocks_are_wrong(seed: u64) {
    start_clock();
    let [a, b, c, shop, stolen] = ["A", "B", "C", "north", "south"].map(node);
    let bank = limited_chain(&[shop, stolen], 1, seed).await;
    let mut run = Run { bank, shop, is_cut_off: false, guesses: false, times_ms: BTreeMap::new() };
    VOTER_LEAD_MS.set(0);
    SHOP_LEAD_MS.set(run.any_lead_ms());
    let world = &mut run.bank.0;
    world.set_clock(a, now_ms);
    world.set_clock(b, now_ms);
    world.set_clock(c, || now_ms().saturating_add_signed(VOTER_LEAD_MS.get()));
    world.set_clock(shop, || now_ms().saturating_add_signed(SHOP_LEAD_MS.get()));
    world.kill(stolen).await;
    let store = properties::incarnation(&world.record.borrow(), stolen).unwrap();
    let liar =
        Liar { site: stolen, cluster: world.genesis.cluster(), store, entropy: world.entropy.split(), settles: 0 };
    world.set(Set::Thief(liar.into())).await;
    run.set_line(false).await;
    run.pay(Details::default().held_until(now_ms().saturating_add_signed(DAY_MS))).await;
    for _ in 0..16 {
        run.bank.0.set(Set::Lie).await;
        match run.bank.0.entropy.below(5) {
            // Two clocks that are wrong in the same way would confirm each other.
            0 => VOTER_LEAD_MS.set(run.any_lead_ms() / 3),
            1 => run.set_line(!run.is_cut_off).await,
            2 => run.restart().await,
            _ => SHOP_LEAD_MS.set(run.any_lead_ms()),
        }
        sleep(Duration::from_millis(run.bank.0.entropy.below(2_000))).await;
        run.pay(Details::default()).await;
    }
    run.set_line(false).await;
    run.bank.settle(AccountId::of_node(shop), AccountId::of_node(a), 1).await;
    run.check_chain();
    run.bank.0.assert_no_violation();
}

#[test]
fn d7_a_shop_with_a_wrong_clock_misdates_no_sale_and_ends_no_hold() {
    let seeds = Seeds::choose(120).divided_by(10).at_least(3);
    crate::campaign("a_shop_with_a_wrong_clock", seeds, |seed| simulate(clocks_are_wrong(seed)), drop);
}
