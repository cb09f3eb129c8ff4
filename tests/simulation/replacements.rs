//! A limited site replaces cards of any size. Their money counts once, follows in portions, and delays no sale (T3,
//! T6).

use std::assert_matches;
use std::time::Duration;

use paxos_banking::ledger::{
    AccountOrder, AccountState, Answer, Deadline, Described, Details, Float, Leg, Order, Past, Request, Wait,
};
use paxos_banking::types::{AccountId, Amount, NodeId};
use tokio::time::{sleep, timeout};

use crate::limited::{balance, card, limited_chain, limits, sells};
use crate::network::Set;
use crate::seeds::Seeds;
use crate::sites::{PATIENCE, Shops, node};
use crate::world::simulate;

const DAILY: u64 = 240;

/// The refill of one hour, which is the smallest portion. A run takes minutes, and refills less than 1.
const PORTION_MIN: u64 = DAILY / 24;

/// The lost cards, with a home at each voter and at each shop.
const LOST: [&str; 5] = ["card-lost@A", "card-lost@B", "card-lost@C", "card-lost@north", "card-lost@south"];

/// A bank in which the north replaces cards by one new card.
struct Desk {
    bank: Shops,
    north: NodeId,
    new: AccountId,
    /// The money that was paid into the lost cards.
    loaded: u64,
}

impl Desk {
    async fn start(seed: u64) -> Self {
        let [north, south] = ["north", "south"].map(node);
        let bank = limited_chain(&[north, south], 2, seed).await;
        bank.0.limit(north, limits("card-*@*", DAILY, 1_000));
        let new = "card-new@north".parse().unwrap();
        for account in lost_cards().chain([new]) {
            bank.settle(account, account, 0).await;
        }
        Self { bank, north, new, loaded: 0 }
    }

    fn below(&mut self, bound: u64) -> u64 {
        self.bank.0.entropy.below(bound)
    }

    async fn top_up(&mut self, old: AccountId, amount: u64) {
        self.bank.settle(AccountId::of_node(node("A")), old, amount).await;
        self.loaded += amount;
    }

    async fn replace(&self, old: AccountId) {
        let mut details = Details::default();
        details.successor = Some(self.new.into());
        let freeze = (self.bank.new_id(), old.at(self.north).unwrap(), Some(AccountState::Frozen));
        self.approve(self.north, Order::Account(AccountOrder::new(freeze, Wait::Local, details).into())).await;
    }

    async fn approve(&self, site: NodeId, order: Order) {
        let answer = timeout(PATIENCE, self.bank.0.node(site).unwrap().ask(order)).await;
        assert_matches!(answer, Ok(Ok(Answer::Approved(_))), "{site} has answered {answer:?}");
    }

    /// Cuts the lines of these shops, and restores all others.
    async fn cut(&self, shops: &[NodeId]) {
        let line = |shop: &NodeId| ["A", "B", "C"].map(|voter| [(node(voter), *shop), (*shop, node(voter))]);
        self.bank.0.set(Set::Cut(shops.iter().flat_map(line).flatten().collect())).await;
        sleep(Duration::from_secs(6)).await;
    }

    async fn restart(&mut self, site: NodeId) {
        self.bank.0.kill(site).await;
        self.bank.0.revive(site).await;
        self.bank.0.wait_until_ready(PATIENCE).await;
    }

    /// Waits until all money has moved that can, and returns the money of the new card.
    async fn followed(&self) -> u64 {
        sleep(Duration::from_secs(8)).await;
        let tip = self.bank.0.record.borrow().chain.tip().clone();
        let parts = tip.balances().iter().filter(|(part, _)| part.whole() == self.new);
        parts.map(|(_, amount)| amount.units()).sum()
    }

    /// Returns the use of the north's daily limit at each voter.
    async fn used(&self) -> Vec<u64> {
        let mut used = Vec::new();
        for voter in ["A", "B", "C"].map(node) {
            used.push(self.bank.0.node(voter).unwrap().allowances().await.unwrap()[&self.north].daily[0].1.used);
        }
        used
    }

    /// Sells to a card, and checks that the sale is settled.
    async fn sell(&self, payer: AccountId, amount: u64) {
        let till = AccountId::of_node(self.north);
        let before = balance(&self.bank, till);
        assert!(sells(&self.bank, self.north, payer, amount).await, "the north has refused a sale");
        sleep(Duration::from_secs(8)).await;
        assert_eq!(balance(&self.bank, till), before + amount, "T6: a sale waits behind a replacement");
    }
}

fn lost_cards() -> impl Iterator<Item = AccountId> {
    LOST.into_iter().map(|name| name.parse().unwrap())
}

async fn a_shop_replaces_cards(seed: u64) {
    let mut desk = Desk::start(seed).await;
    // In half of the runs, all money fits into half of the allowance.
    let top_up_max = if seed.is_multiple_of(2) { DAILY / 2 / 15 } else { DAILY * 2 };
    let is_cut = desk.below(3) > 0;
    for round in 0..3 {
        for old in lost_cards() {
            let amount = desk.below(top_up_max + 1);
            if amount > 0 && desk.below(3) > 0 {
                desk.top_up(old, amount).await;
            }
        }
        match round {
            0 if is_cut => desk.cut(&[desk.north]).await,
            1 => {
                for old in lost_cards() {
                    desk.replace(old).await;
                }
                desk.cut(&[]).await;

                if desk.below(2) == 0 {
                    desk.restart(desk.north).await;
                }
            }
            _ => {}
        }
    }
    let (followed, used) = (desk.followed().await, desk.used().await);
    assert!(used.iter().all(|used| *used <= followed), "T3: {followed} have moved, and count as {used:?}");
    assert!(followed <= DAILY, "T6: {followed} have followed");
    assert!(followed >= desk.loaded.min(DAILY / 2 - PORTION_MIN), "T6: only {followed} of {} follow", desk.loaded);

    // A voter that restarts counts from zero, and forwards again. The others must not take that from the sales.
    let voter = node(["A", "B", "C"][usize::try_from(desk.below(3)).unwrap()]);
    desk.restart(voter).await;
    assert!(desk.followed().await <= followed + DAILY / 2, "T6: a restart has added more than half of the limit");
    desk.sell(card(0), DAILY / 4).await;
    desk.sell(card(1), DAILY / 4).await;

    desk.bank.0.limit(desk.north, limits("card-*@*", 100 * DAILY, 1_000));
    assert_eq!(desk.followed().await, desk.loaded, "C2: money stays on a replaced card");
    desk.bank.0.assert_no_violation();
}

#[test]
fn t6_replaced_cards_count_once_and_delay_no_sale() {
    let seeds = Seeds::choose(120).divided_by(10).at_least(4);
    crate::campaign("replaced_cards_count_once", seeds, |seed| simulate(a_shop_replaces_cards(seed)), drop);
}

#[test]
fn t6_a_shop_that_has_restarted_and_is_cut_off_forwards_only_what_its_sales_have_left() {
    simulate(async {
        let mut desk = Desk::start(1).await;
        let north = desk.north;
        let old = "card-lost@north".parse().unwrap();
        desk.top_up(old, 3 * DAILY).await;
        desk.sell(card(0), 80).await;
        desk.restart(desk.north).await;
        sleep(Duration::from_secs(11)).await;
        desk.cut(&[north]).await;
        desk.replace(old).await;
        let (from, to, amount) = (desk.new, AccountId::of_node(north), Amount::new(40));
        let sale = Request { id: desk.bank.new_id(), from, to, amount, wait: Wait::Local };
        let answer = timeout(PATIENCE, desk.bank.0.node(north).unwrap().transfer(sale)).await;
        assert_matches!(answer, Ok(Ok(Answer::Approved(_))));
        desk.cut(&[]).await;
        // ALLOWANCE rounds the use down to a percent.
        assert!(desk.followed().await <= DAILY.div_ceil(100));
        desk.sell(card(1), 75).await;
        desk.bank.0.assert_no_violation();
    });
}

#[test]
fn t3_a_replacement_is_settled_although_the_debts_of_its_card_have_outgrown_the_limit() {
    simulate(async {
        let mut desk = Desk::start(1).await;
        let [a, north, south] = ["A", "north", "south"].map(node);
        let float = AccountId::of_node(south);
        desk.bank.0.limit(north, limits("card-*@*", 50, 1_000));
        desk.bank.0.set_floats(south, vec![Float::new(float, Amount::new(60))]);
        desk.cut(&[north, south]).await;
        desk.replace(card(0)).await;

        // The south makes an advance, which the frozen card does not repay.
        let (from, to, amount) = (card(0).at(south).unwrap(), AccountId::of_node(a), Amount::new(60));
        let request = Request { id: desk.bank.new_id(), from, to, amount, wait: Wait::Local };
        let mut sale = Leg::from(Described {
            request,
            until: Deadline::NEVER,
            details: Details::default(),
            past: Past::default(),
        });
        sale.manner.is_alone = true;
        sale.allowance.may_borrow = true;
        let freeze = Order::set(desk.bank.new_id(), card(0), AccountState::Frozen, Wait::Settled);
        desk.approve(south, Order::Legs { legs: vec![sale], together: false }).await;
        desk.approve(a, freeze).await;
        desk.cut(&[north]).await;
        assert_eq!(balance(&desk.bank, float), 40);

        desk.cut(&[]).await;
        assert_eq!(desk.followed().await, 0);
        assert_eq!(balance(&desk.bank, float), 100);
        assert_eq!(desk.used().await, [50; 3]);
        desk.bank.0.assert_no_violation();
    });
}
