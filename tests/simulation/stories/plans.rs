//! Plans change, a store is lost, and a limited shop sells, all while sweeps and refills are due
//! (C9, C10, E3, E4, E7, F2, F5, R19).
//!
//! A run is a random sequence of episodes, between which voters crash. Each episode knows the exact balances that it
//! must end with.

mod packs;
#[cfg(feature = "cli")]
mod renewals;

use std::assert_matches;
use std::rc::Rc;
use std::time::Duration;

use jiff::Timestamp;
use jiff::civil::DateTime;
use paxos_banking::client::{AccountChange, Client, ClientOptions, Order};
use paxos_banking::ledger::{
    Answer, End, ExpiryRule, HomeLimits, LEVEL_NEWEST, Opening, Period, Refill, Request, Wait, ZoneName,
};
use paxos_banking::types::{AccountId, Amount, NodeId};
use tokio::time::sleep;

use super::draw::Dice;
use super::{OPENING, WITHIN, client, is_approved, machine, plan, settle_all, sites, start};
use crate::advances::{now_ms, start_clock};
use crate::clients::ClientContext;
use crate::faults::Nemesis;
use crate::limited::limits;
use crate::network::Set;
use crate::plan::Plan;
use crate::seeds::Seeds;
use crate::shops::join;
use crate::sites::{Shops, node};
use crate::summary::Counts;
use crate::world::simulate;

const ACCOUNTS: &[&str] = &["pool", "rest"];
const ZONES: [&str; 4] = ["UTC", "America/New_York", "Asia/Tokyo", "America/Santiago"];
const EPISODES: [&str; 5] = ["changed plans", "early sales", "replaced cards", "sweeps at the shop", "lost stores"];
const DAY_MS: u64 = 24 * 3_600_000;
const GRACE_MS: u64 = 40_000;
const TOTAL: u64 = 10;

struct ChainOfShops {
    shops: Shops,
    bank: Client,
    dice: Dice,
    plan: Plan,
    context: Rc<ClientContext>,
    opened: u64,
}

fn at(name: &str, site: NodeId) -> AccountId {
    AccountId::new(name, site).unwrap()
}

fn shop() -> NodeId {
    node("north")
}

async fn sleep_until_ms(ms: u64) {
    sleep(Duration::from_millis(ms.saturating_sub(now_ms()))).await;
}

/// Returns the date and time of the next refill in its own zone.
fn local_next(refill: &Refill) -> DateTime {
    let next = Timestamp::from_millisecond(refill.next_ms.try_into().unwrap()).unwrap();
    next.in_tz(refill.zone.as_str()).unwrap().datetime()
}

/// The steps that episodes share.
impl ChainOfShops {
    async fn change(&self, order: Order<AccountChange>) {
        let receipt = self.bank.send(&order.clone().settled()).await.unwrap();
        assert!(is_approved(&receipt), "{order:?}: {receipt:?}");
    }

    /// Opens an account of this kind, with some money.
    async fn open(&mut self, kind: &str, home: NodeId, amount: u64) -> AccountId {
        self.opened += 1;
        let account = at(&format!("card-{kind}-{}", self.opened), home);
        let opening = Opening { id: self.bank.new_id(), account, wait: Wait::Settled };
        let answer = self.shops.0.node(home).unwrap().open(opening).await.unwrap();
        assert_matches!(answer, Answer::Approved(_), "{opening:?}: {answer:?}");
        settle_all(&self.shops.0).await;
        if amount > 0 {
            assert!(self.pays(at("pool", sites()[1]), account, amount).await);
            settle_all(&self.shops.0).await;
        }
        account
    }

    /// Pays at the site of `from`, which may be the shop. Returns true if that approves.
    async fn pays(&self, from: AccountId, to: AccountId, amount: u64) -> bool {
        let request = Request { id: self.bank.new_id(), from, to, amount: Amount::new(amount), wait: Wait::Local };
        matches!(self.shops.0.node(from.home()).unwrap().transfer(request).await.unwrap(), Answer::Approved(_))
    }

    async fn sell(&self, account: AccountId, site: NodeId, amount: u64) {
        let is_sold = self.pays(account.at(site).unwrap(), AccountId::of_node(site), amount).await;
        assert!(is_sold, "{site} refuses {amount} of {account}");
    }

    /// Lets the homes do what is due, and returns the settled money of an account at all sites.
    async fn total(&self, account: AccountId) -> u64 {
        settle_all(&self.shops.0).await;
        settle_all(&self.shops.0).await;
        self.settled_total(account)
    }

    fn settled_total(&self, account: AccountId) -> u64 {
        let record = self.shops.0.record.borrow();
        let parts = record.chain.tip().balances().iter().filter(|(part, _)| part.whole() == account);
        parts.map(|(_, amount)| amount.units()).sum()
    }

    fn refill_of(&self, account: AccountId) -> Refill {
        self.shops.0.record.borrow().chain.tip().refill_of(account).unwrap().clone()
    }

    async fn crash_a_voter(&mut self) {
        let voter = self.dice.pick(&sites());
        self.shops.0.kill(voter).await;
        self.shops.0.revive(voter).await;
        self.recover().await;
    }

    async fn recover(&mut self) {
        self.shops.restart_outdated().await;
        self.context.update_accesses(&self.shops.0);
        settle_all(&self.shops.0).await;
    }
}

fn refill(account: AccountId, every: Period) -> Refill {
    Refill::new(at("pool", account.home()), Amount::new(TOTAL), every)
}

/// The episodes.
impl ChainOfShops {
    /// F2: another zone keeps the local time of the next refill. A named time is paid once, however often it is sent.
    async fn change_a_plan(&mut self) {
        let home = self.dice.pick(&sites());
        let account = self.open("plan", home, 0).await;
        let mut wanted = refill(account, self.dice.pick(&[Period::Week, Period::Month, Period::Year]));
        self.change(Order::refill(account, wanted.clone())).await;
        assert_eq!(self.total(account).await, TOTAL);
        let site = self.dice.pick(&[home, shop()]);
        self.sell(account, site, TOTAL).await;
        for _ in 0..3 {
            let before = self.refill_of(account);
            wanted.zone = ZoneName::new(self.dice.pick(&ZONES)).unwrap();
            self.change(Order::refill(account, wanted.clone())).await;
            let after = self.refill_of(account);
            assert_eq!(local_next(&after), local_next(&before), "F2: {before:?} has become {after:?}");
        }
        assert_eq!(self.total(account).await, 0, "F2: a change of {account} has paid");
        let next_ms = now_ms() + 3_000;
        wanted.every = self.dice.pick(&[Period::Day, Period::Month]);
        wanted.wanted_next_ms = Some(next_ms);
        self.change(Order::refill(account, wanted.clone())).await;
        sleep_until_ms(next_ms).await;
        assert_eq!(self.total(account).await, TOTAL, "F2: {account} is not refilled at its next time");
        self.sell(account, site, 1).await;
        self.change(Order::refill(account, wanted)).await;
        assert_eq!(self.total(account).await, TOTAL - 1, "F2: a repeated change of {account} has paid again");
    }

    /// F2: a sale belongs to its period, whether it comes before or after the refill.
    async fn sell_before_the_refill(&mut self) {
        let home = self.dice.pick(&sites());
        let account = self.open("plan", home, TOTAL).await;
        let site = self.dice.pick(&[home, sites()[2], shop()]);
        self.sell(account, site, 2).await;
        let next_ms = now_ms() + 5_000;
        let mut wanted = refill(account, Period::Day);
        wanted.wanted_next_ms = Some(next_ms);
        self.change(Order::refill(account, wanted)).await;
        sleep_until_ms(next_ms + 1 + self.dice.below(150)).await;
        self.sell(account, site, 1).await;
        assert_eq!(self.total(account).await, TOTAL - 1, "F2: {account} has spent 1 in this period, at {site}");
    }

    /// F5: a pass gets no refill on its last day, until it is extended.
    async fn extend_a_pass(&mut self) {
        let home = self.dice.pick(&sites());
        let pass = self.open("gift", home, 1).await;
        self.change(Order::expire(pass, End::At(now_ms() + DAY_MS))).await;
        let next_ms = now_ms() + 5_000;
        let mut wanted = refill(pass, self.dice.pick(&[Period::Week, Period::Month, Period::Year]));
        wanted.zone = ZoneName::new(self.dice.pick(&ZONES)).unwrap();
        wanted.wanted_next_ms = Some(next_ms);
        self.change(Order::refill(pass, wanted)).await;

        sleep_until_ms(next_ms).await;
        self.crash_a_voter().await;
        assert_eq!(self.total(pass).await, 1, "F5: {pass} is refilled on its last day");

        let site = self.dice.pick(&sites());
        self.change(Order::expire(pass, End::Never).at(site)).await;
        sleep(Duration::from_secs(15)).await;
        assert_eq!(self.total(pass).await, TOTAL, "F5: {pass} is extended, and not refilled");
    }

    /// C9, C10: a new card is not swept by its own date, whichever site has replaced the old one.
    async fn replace_by_a_short_lived_card(&mut self) {
        let homes = [self.dice.pick(&sites()), self.dice.pick(&[sites()[0], sites()[2], shop()])];
        let old = self.open("gift", homes[0], TOTAL).await;
        let new = self.open("gift", homes[1], 0).await;
        let old_end = self.dice.pick(&[End::Never, End::At(now_ms() + DAY_MS)]);
        let new_end_ms = now_ms() + 20_000;
        self.change(Order::expire(old, old_end)).await;
        self.change(Order::expire(new, End::At(new_end_ms)).at(sites()[0])).await;
        settle_all(&self.shops.0).await;

        let site = self.dice.pick(&[sites()[0], sites()[1], shop()]);
        // The simulation forwards no calls to a shop, so the client gets the address of the site itself.
        let port = sites().iter().position(|voter| *voter == site).unwrap_or(sites().len());
        let clerk = Client::new([format!("127.0.0.1:{port}")], ClientOptions::default()).unwrap();
        let clerk = clerk.with_entropy(self.shops.0.entropy.split());
        let receipt = clerk.send(&Order::replace(old, new).at(site).settled()).await.unwrap();
        assert!(is_approved(&receipt), "the replacement at {site}: {receipt:?}");
        assert_eq!(self.total(new).await, TOTAL, "C2: the money of {old}");
        self.crash_a_voter().await;
        sleep_until_ms(new_end_ms + 2 * GRACE_MS).await;
        assert_eq!(self.total(new).await, TOTAL, "C9, C10: {new} is swept after a replacement at {site}");

        let end = |chain: &Self| End::from(chain.shops.0.record.borrow().chain.tip().expires_ms(new));
        assert_eq!(end(self), old_end, "C9, C10: the date of {new} after a replacement at {site}");
    }

    /// E3: money reaches the successor of a card after the end of that card, from any site.
    async fn pay_a_replaced_card(&mut self) {
        let homes = [self.dice.pick(&sites()), self.dice.pick(&sites())];
        let old = self.open("gift", homes[0], TOTAL).await;
        let new = self.open("gift", homes[1], 0).await;
        // A blank card would expire together with the old one (C9).
        self.change(Order::expire(new, End::Never)).await;
        self.sell(old, shop(), 2).await;
        let end_ms = now_ms() + 6_000;
        self.change(Order::expire(old, End::At(end_ms))).await;
        self.change(Order::replace(old, new)).await;
        sleep_until_ms(end_ms + self.dice.below(2 * GRACE_MS)).await;
        let site = self.dice.pick(&[homes[0], sites()[1], shop()]);
        let payee = if site == shop() { old.at(site).unwrap() } else { old };
        assert!(self.pays(AccountId::of_node(site), payee, 2).await, "E3: {site} pays nothing to {new} through {old}");
        assert_eq!(self.total(new).await, TOTAL, "E3: the money of {old}");
    }

    /// E4, E7: the shop sweeps its own card, and gives up its part of another, also after it was cut off.
    async fn sweep_at_the_shop(&mut self) {
        let home = self.dice.pick(&[sites()[0], shop()]);
        let card = self.open("gift", home, TOTAL).await;
        self.sell(card, shop(), 2).await;
        let swept = self.total(at("rest", sites()[0])).await;
        let end_ms = now_ms() + 4_000;
        self.change(Order::expire(card, End::At(end_ms)).at(sites()[0])).await;
        settle_all(&self.shops.0).await;
        self.cut_off(shop()).await;
        sleep_until_ms(end_ms + self.dice.below(2 * GRACE_MS)).await;
        assert!(!self.pays(card.at(shop()).unwrap(), AccountId::of_node(shop()), 1).await, "E3: {card} has expired");
        self.shops.0.set(Set::Cut([].into())).await;
        sleep_until_ms((end_ms + GRACE_MS).max(now_ms()) + 2 * GRACE_MS).await;
        assert_eq!(self.total(at("rest", sites()[0])).await, swept + TOTAL - 2, "E4: the sweep of {card}");
    }

    /// E4, F2, R19: the approvals of a lost store are made within a grace of its replacement, and pay no period twice.
    async fn lose_a_store(&mut self) {
        let [home, _, site] = sites();
        let card = self.open("gift", home, 3 * TOTAL).await;
        let account = self.open("plan", site, 0).await;
        self.sell(card, site, 2).await;
        let end_ms = now_ms() + 8_000;
        let mut monthly = refill(account, Period::Month);
        monthly.wanted_next_ms = Some(end_ms + 2_000);
        self.change(Order::refill(account, monthly.clone())).await;
        self.change(Order::expire(card, End::At(end_ms))).await;
        settle_all(&self.shops.0).await;
        self.cut_off(site).await;
        let lost_ms = now_ms();
        let sale = Order::pay(card, AccountId::of_node(site), Amount::new(2)).at(site).alone().id(self.bank.new_id());
        monthly.start_ms = Some(end_ms);
        monthly.wanted_next_ms = Some(end_ms);
        let change = Order::refill(account, monthly).id(self.bank.new_id());
        assert!(
            is_approved(&self.bank.send(&sale).await.unwrap()) && is_approved(&self.bank.send(&change).await.unwrap())
        );

        let back_ms = end_ms + GRACE_MS / 2 + self.dice.below(GRACE_MS);
        self.replace_store(site, back_ms).await;
        assert_eq!(self.total(account).await, TOTAL, "F2: the new store refills {account}");
        self.sell(account, site, 3).await;
        for _ in 0..2 {
            let operator = self.bank.repeating(lost_ms);
            let receipts = [operator.send(&sale).await.unwrap(), operator.send(&change).await.unwrap()];
            assert!(receipts.iter().all(is_approved), "R19: within the grace of {card}: {receipts:?}");
        }
        assert_eq!(self.total(account).await, TOTAL - 3, "R19: a period of {account} is paid twice");
        sleep_until_ms(now_ms() + 2 * GRACE_MS).await;
        assert_eq!(self.total(card).await, 0, "E4: {card} is not swept");
    }

    async fn cut_off(&self, site: NodeId) {
        let others = self.shops.0.nodes().into_iter().filter(|other| *other != site);
        self.shops.0.set(Set::Cut(others.flat_map(|other| [(other, site), (site, other)]).collect())).await;
    }

    /// Destroys the store of a voter now, and admits a new one at `back_ms`.
    async fn replace_store(&mut self, site: NodeId, back_ms: u64) {
        let mut nemesis = Nemesis::new(&mut self.shops.0, &self.plan, &self.context);
        nemesis.destroy(site).await;
        nemesis.heal_network().await;
        sleep_until_ms(back_ms).await;
        nemesis.world.revive(site).await;
        while nemesis.world.record.borrow().is_out(site) {
            nemesis.wait(Duration::from_secs(3)).await;
            nemesis.replace_stores().await;
        }
        nemesis.restart_halted().await;
        self.recover().await;
    }
}

/// Starts three voters and a limited shop, and runs some episodes there.
async fn with_chain(seed: u64, episodes: impl AsyncFnOnce(ChainOfShops) -> Counts) -> Counts {
    start_clock();
    let mut plan = plan(seed);
    plan.limits.ids_remembered_max = HomeLimits::default().ids_remembered_max;
    let mut shops = Shops(start(&plan, seed, ACCOUNTS).await);
    shops.0.node(sites()[0]).unwrap().raise(LEVEL_NEWEST, WITHIN).await.unwrap();
    shops.name_voters(sites()[0], sites()).await;
    shops.0.limit(shop(), limits("card-*@*", 100, 1_000));
    shops.0.set_clock(shop(), now_ms);
    join(&mut shops, shop()).await;
    let context = Rc::new(ClientContext::new(&shops.0, plan.workload, OPENING));
    context.update_accesses(&shops.0);
    let machine = machine(context.clone(), shops.0.entropy.split());
    let checked = async {
        let bank = client(&mut shops.0);
        let dice = Dice(shops.0.entropy.split());
        episodes(ChainOfShops { shops, bank, dice, plan, context, opened: 0 }).await
    };
    machine.run(Box::pin(checked)).await
}

fn gift_rule() -> ExpiryRule {
    let mut rule = ExpiryRule::new("card-gift-", at("rest", sites()[0]));
    rule.grace_ms = GRACE_MS;
    rule
}

async fn run(mut chain: ChainOfShops) -> Counts {
    chain.bank.set_expiry_rule(gift_rule(), WITHIN).await.unwrap();
    let mut counts = Counts::default();
    for _ in 0..3 {
        let episode = chain.dice.pick(&EPISODES);
        match episode {
            "changed plans" => chain.change_a_plan().await,
            "early sales" => chain.sell_before_the_refill().await,
            "replaced cards" => chain.pay_a_replaced_card().await,
            "sweeps at the shop" => chain.sweep_at_the_shop().await,
            _ => chain.lose_a_store().await,
        }
        counts.add(episode);
        if chain.dice.below(2) == 0 {
            chain.crash_a_voter().await;
        }
    }
    counts
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow; tests/all.sh runs all tests")]
fn plans_and_sweeps_are_exact_through_changes_lost_stores_and_a_limited_shop() {
    let seeds = Seeds::choose(250).divided_by(10);
    let mut counts = Counts::default();
    crate::campaign("plans_and_sweeps", seeds, |seed| simulate(with_chain(seed, run)), |run| counts.merge(&run));
    for what in EPISODES {
        println!("{what}: {} in {} runs", counts.get(what), seeds.count());
        assert!(!seeds.is_default() || counts.get(what) > 0, "no {what}");
    }
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow; tests/all.sh runs all tests")]
fn passes_and_replaced_cards_keep_their_terms_through_crashes() {
    let run = async |mut chain: ChainOfShops| {
        chain.bank.set_expiry_rule(gift_rule(), WITHIN).await.unwrap();
        chain.extend_a_pass().await;
        chain.replace_by_a_short_lived_card().await;
        Counts::default()
    };
    let seeds = Seeds::choose(100).divided_by(10);
    crate::campaign("passes_and_replaced_cards", seeds, |seed| simulate(with_chain(seed, run)), drop);
}
