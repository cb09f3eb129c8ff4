//! Cards with an overdraft pay at random sites (A15). While all sites respond, they are served as by a single site.
//! Under all faults, the floats keep their limits, and get their money back.

use paxos_banking::client::OrderResult;
use paxos_banking::types::AccountList;

use super::scenes::sale;
use super::*;
use crate::limited::limits;
use crate::sites::node;
use crate::stories::SHOP;

/// The overdraft of the calm runs. It is below the limit of the floats, which therefore refuses nothing.
const OVERDRAFT: u64 = 10;

const CARDS: usize = 3;
const STEPS: usize = 40;

/// A customer as a single site would keep her: one balance, which may be negative.
struct Cardholder {
    /// Her lost cards, and then her present one.
    cards: Vec<AccountId>,
    balance: i64,
}

impl Cardholder {
    fn card(&self) -> AccountId {
        *self.cards.last().unwrap()
    }

    fn funds(&self) -> u64 {
        self.balance.max(0).unsigned_abs()
    }

    fn debt(&self) -> u64 {
        self.balance.min(0).unsigned_abs()
    }
}

/// Returns the amount that a single site approves, and takes it from the payers.
fn pay_at_one_site(holders: &mut [Cardholder], payers: &[usize], price: u64, is_up_to: bool) -> u64 {
    let funds: u64 = payers.iter().map(|payer| holders[*payer].funds()).sum();
    let last = *payers.last().unwrap();
    let paid = match price.saturating_sub(funds) {
        _ if is_up_to => price.min(funds),
        loan if holders[last].debt() + loan <= OVERDRAFT => price,
        _ => 0,
    };

    let mut left = paid;
    for payer in payers {
        let share = if *payer == last { left } else { left.min(holders[*payer].funds()) };
        holders[*payer].balance -= share.cast_signed();
        left -= share;
    }
    paid
}

/// Returns mostly the same site, because only cards of one home can share a price.
fn any_home(dice: &mut Dice) -> NodeId {
    let [a, b, _] = sites();
    dice.pick(&[a, a, a, b])
}

/// Three voters and a limited shop, each with a float.
struct Campus {
    regions: Regions,
    till: Client,
    holders: Vec<Cardholder>,
    counts: Counts,
}

impl Campus {
    async fn open(mut regions: Regions) -> Self {
        let shop = node(SHOP);
        regions.shops.0.advance_also(AdvanceAlso::default());
        regions.shops.0.set_overdrafts(&format!("card-*@*={OVERDRAFT}"));
        let till = regions.add_shop().await;
        regions.shops.0.limit(shop, limits("*@*", 100_000, 1_000));
        regions.shops.0.set_floats(shop, vec![Float::new(at("float", shop), Amount::new(LIMIT))]);

        let mut holders = Vec::new();
        for number in 0..CARDS {
            let home = any_home(&mut regions.dice);
            let funds = regions.dice.below(12);
            let card = regions.open(&format!("card-{number}"), home, funds).await;
            holders.push(Cardholder { cards: vec![card], balance: funds.cast_signed() });
        }
        settle_all(&regions.shops.0).await;
        Self { regions, till, holders, counts: Counts::default() }
    }

    /// Sells at a random site, without waiting for the settlement of the previous sale.
    async fn sell(&mut self, holder: usize) {
        let dice = &mut self.regions.dice;
        let other = (holder + 1) % CARDS;
        let can_share = self.holders[other].card().home() == self.holders[holder].card().home();
        let payers = if can_share && dice.one_in(3) { vec![other, holder] } else { vec![holder] };
        let cards: Vec<_> = payers.iter().map(|payer| self.holders[*payer].card()).collect();
        let cards = AccountList::new(cards).unwrap();
        let price = 1 + dice.below(9);
        let site = dice.pick(&sites());

        let pay_to = |site| Order::pay(cards.clone(), AccountId::of_node(site), Amount::new(price));
        let (client, order) = match dice.below(6) {
            0 | 1 => (&self.till, pay_to(node(SHOP))),
            2 => (&self.regions.bank, pay_to(site)),
            3 => (&self.regions.bank, pay_to(site).at(site)),
            _ => (&self.regions.bank, sale(cards.clone(), site, price)),
        };
        let is_up_to = dice.one_in(6);
        let order = if is_up_to { order.up_to() } else { order };

        let debt = self.holders[holder].debt();
        let expected = pay_at_one_site(&mut self.holders, &payers, price, is_up_to);
        let receipt = client.send(&order).await.unwrap();
        let paid = match receipt.result() {
            OrderResult::Paid { amount } => amount.units(),
            OrderResult::Refused(_) => 0,
            other => panic!("{order:?} ends as {other:?}"),
        };
        assert_eq!(paid, expected, "A15: a card that owes {debt} sends {order:?}, and gets {receipt:?}");

        self.counts.add_many("overdrafts", (self.holders[holder].debt() > debt).into());
        self.counts.add_many("refusals", (paid == 0).into());
    }

    async fn top_up(&mut self, holder: usize) {
        let amount = 1 + self.regions.dice.below(20);
        self.regions.approve(load(self.holders[holder].card(), amount).settled()).await;
        self.counts.add_many("top-ups of debtors", (self.holders[holder].debt() > 0).into());
        self.holders[holder].balance += amount.cast_signed();
        self.await_repayments().await;
    }

    async fn replace(&mut self, holder: usize, step: usize) {
        let home = any_home(&mut self.regions.dice);
        let new = self.regions.open(&format!("card-new-{step}"), home, 0).await;
        self.regions.change(Order::replace(self.holders[holder].card(), new)).await;
        self.counts.add_many("replaced debtors", (self.holders[holder].debt() > 0).into());
        self.holders[holder].cards.push(new);
        self.await_repayments().await;
    }

    /// Checks that only the debt of a frozen card is reported as uncovered.
    async fn freeze_and_reopen(&mut self, holder: usize) {
        let card = self.holders[holder].card();
        let debt = self.holders[holder].debt();
        for (state, uncovered) in [(AccountState::Frozen, debt), (AccountState::Open, 0)] {
            self.regions.change(Order::set_state(card, state)).await;
            self.await_repayments().await;
            assert_eq!(self.uncovered().await, uncovered, "A15: {card} is {state:?}, and owes {debt}");
        }
        self.counts.add_many("frozen debtors", (debt > 0).into());
    }

    async fn uncovered(&self) -> u64 {
        let mut uncovered = 0;
        let voters = sites().map(|site| (&self.regions.bank, site));
        for (client, site) in voters.into_iter().chain([(&self.till, node(SHOP))]) {
            let page = client.debts(at("float", site), None, 100, WITHIN).await.unwrap().told;
            uncovered += page.uncovered.values().map(|amount| amount.units()).sum::<u64>();
        }
        uncovered
    }

    /// Waits until the chain has the funds and the debts of the model.
    async fn await_repayments(&self) {
        let expected: Vec<_> = self.holders.iter().map(|holder| (holder.funds(), holder.debt())).collect();
        let in_chain = |holder: &Cardholder| {
            let figures = holder.cards.iter().map(|card| self.regions.total_and_debts(*card));
            figures.fold((0, 0), |(funds, debt), (more, owed)| (funds + more, debt + owed))
        };

        let mut actual = Vec::new();
        for _ in 0..20 {
            self.regions.shops.0.node(node(SHOP)).unwrap().collect().await.unwrap();
            settle_all(&self.regions.shops.0).await;
            actual = self.holders.iter().map(in_chain).collect();
            if actual == expected {
                return;
            }
        }
        panic!("A15: the customers have and owe {actual:?}, and with one site {expected:?}");
    }
}

async fn pay_one_after_another(regions: Regions) -> Counts {
    let mut campus = Campus::open(regions).await;
    for step in 0..STEPS {
        let holder = campus.regions.dice.pick(&Vec::from_iter(0..CARDS));
        match campus.regions.dice.below(20) {
            0..4 => campus.top_up(holder).await,
            4 => campus.replace(holder, step).await,
            5 => campus.freeze_and_reopen(holder).await,
            _ => campus.sell(holder).await,
        }
    }
    campus.await_repayments().await;
    campus.counts
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow; tests/all.sh runs all tests")]
fn overdrafts_are_granted_as_by_one_site() {
    let run = |seed| simulate(with_regions(seed, roomy_plan(seed), pay_one_after_another));
    let cases = ["overdrafts", "refusals", "top-ups of debtors", "replaced debtors", "frozen debtors"];
    campaign_with(&cases, "overdrafts_are_granted", Seeds::choose(100).divided_by(5), run);
}

/// Sells and tops up at random sites until the run stops its clients.
async fn run_till(bank: Client, mut dice: Dice, cards: Vec<AccountId>, context: Rc<ClientContext>) {
    while !context.is_stopped.get() {
        sleep(Duration::from_millis(dice.below(400))).await;
        let card = dice.pick(&cards);
        let amount = 1 + dice.below(12);
        let order = if dice.one_in(4) { load(card, 2 * amount) } else { sale(card, dice.pick(&sites()), amount) };

        let Ok(receipt) = bank.send(&order.within(Duration::from_secs(2))).await else { continue };
        let mut payers = receipt.accounts.iter().filter(|row| row.is_payer);
        if is_approved(&receipt) && payers.any(|row| row.owed > Amount::ZERO && row.available == Amount::ZERO) {
            context.record.borrow_mut().counts.add("overdrafts");
        }
    }
}

async fn overdraw_under_all_faults(mut regions: Regions) -> Counts {
    // Only the limit of each float can stop these cards at first.
    regions.shops.0.set_overdrafts(&format!("card-*@*={}", 2 * LIMIT));
    let mut cards = Vec::new();
    for number in 0..2 * CARDS {
        let home = regions.dice.pick(&sites());
        cards.push(regions.open(&format!("card-{number}"), home, 10).await);
    }

    let Regions { shops: Shops(world), plan, context, .. } = &mut regions;
    let mut tasks = Vec::new();
    for _ in 0..3 {
        tasks.push(spawn_local(run_till(client(world), Dice(world.entropy.split()), cards.clone(), context.clone())));
    }
    tasks.push(spawn_local(administer(client(world), Dice(world.entropy.split()), cards.clone(), context.clone())));

    let is_repaired = survive_faults(world, plan, context, tasks).await;
    if is_repaired {
        let bank = client(world);
        for card in cards {
            // A card whose replacements form a circle may take no money.
            drop(bank.send(&load(card, 20 * LIMIT).settled()).await);
        }
        for _ in 0..10 {
            settle_all(world).await;
        }
    }

    let record = world.record.borrow();
    let mut counts = check_debts(&record.chain).unwrap_or_else(|what| panic!("{what}"));
    if is_repaired && let Some(what) = uncollected(record.chain.tip()) {
        panic!("{what}");
    }
    counts.merge(&record.counts);
    counts.add_many("runs that were repaired", is_repaired.into());
    counts
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow; tests/all.sh runs all tests")]
fn overdrafts_keep_the_limit_of_each_float_and_are_repaid_under_all_faults() {
    let run = |seed| simulate(with_regions(seed, plan_with_losses(seed), overdraw_under_all_faults));
    let cases = ["overdrafts", "repayments", "stores replaced", "runs that were repaired"];
    campaign_with(&cases, "overdrafts_keep", Seeds::choose(100).divided_by(5), run);
}
