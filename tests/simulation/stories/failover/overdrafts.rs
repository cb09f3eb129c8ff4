//! Cards and pack accounts with an overdraft pay at random sites (A15). While all sites respond, they are served as by
//! a single site. Under all faults, the floats keep their limits, and get their money back.

use paxos_banking::client::OrderResult;
use paxos_banking::ledger::Obstacle;
use paxos_banking::types::{AccountList, TransferId};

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
    /// True if her last debit was a purchase.
    has_bought_last: bool,
}

impl Cardholder {
    fn card(&self) -> AccountId {
        *self.cards.last().unwrap()
    }

    fn has_packs(&self) -> bool {
        self.card().name().starts_with("packs-")
    }

    fn funds(&self) -> u64 {
        self.balance.max(0).unsigned_abs()
    }

    fn debt(&self) -> u64 {
        self.balance.min(0).unsigned_abs()
    }

    fn qualifies(&self) -> bool {
        self.balance != 0 || self.has_bought_last
    }

    fn debit(&mut self, amount: u64, is_purchase: bool) {
        self.balance -= amount.cast_signed();
        if amount > 0 {
            self.has_bought_last = is_purchase;
        }
    }
}

/// A payment, as the model sees it.
struct Payment {
    payers: Vec<usize>,
    price: u64,
    is_up_to: bool,
    is_purchase: bool,
}

/// Returns the payer that would borrow what a purchase lacks.
fn borrower(holders: &[Cardholder], payers: &[usize]) -> Option<usize> {
    let qualifies = |position: &usize| {
        let holder = &holders[payers[*position]];
        holder.qualifies() || holder.has_packs() && payers[..*position].iter().any(|payer| holders[*payer].qualifies())
    };
    (0..payers.len()).rfind(qualifies).map(|position| payers[position])
}

/// Returns the amount that a single site approves, and takes it from the payers.
fn pay_at_one_site(holders: &mut [Cardholder], payment: &Payment) -> u64 {
    let Payment { ref payers, price, is_up_to, is_purchase } = *payment;
    let funds: u64 = payers.iter().map(|payer| holders[*payer].funds()).sum();
    let borrower = borrower(holders, payers);
    let paid = match price.saturating_sub(funds) {
        _ if is_up_to || price <= funds => price.min(funds),
        loan if is_purchase && borrower.is_some_and(|payer| holders[payer].debt() + loan <= OVERDRAFT) => price,
        _ => 0,
    };

    let mut left = paid;
    for payer in payers {
        let share = left.min(holders[*payer].funds());
        holders[*payer].debit(share, is_purchase);
        left -= share;
    }
    if let Some(payer) = borrower {
        holders[payer].debit(left, is_purchase);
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
        regions.shops.0.set_overdrafts(&format!("card-*@*={OVERDRAFT},packs-*@*={OVERDRAFT}"));
        let till = regions.add_shop().await;
        regions.shops.0.limit(shop, limits("*@*", 100_000, 1_000));
        regions.shops.0.set_floats(shop, vec![Float::new(at("float", shop), Amount::new(LIMIT))]);

        regions.open("cash", sites()[0], 0).await;

        let mut campus = Self { regions, till, holders: Vec::new(), counts: Counts::default() };
        for number in 0..CARDS {
            let holder = campus.import(&number.to_string()).await;
            campus.holders.push(holder);
        }
        campus.await_repayments().await;
        campus
    }

    /// Opens a card or a pack account as an import does, which leaves stolen, blocked and expired cards empty.
    async fn import(&mut self, number: &str) -> Cardholder {
        let dice = &mut self.regions.dice;
        let prefix = dice.pick(&["card", "card", "packs"]);
        let home = any_home(dice);
        let funds = if dice.one_in(3) { 0 } else { dice.below(12) };

        let card = self.regions.open(&format!("{prefix}-{number}"), home, funds).await;
        Cardholder { cards: vec![card], balance: funds.cast_signed(), has_bought_last: false }
    }

    /// Lets a customer pay, sometimes after another one, and often with exactly her balance.
    fn draw_payment(&mut self, holder: usize, is_purchase: bool) -> Payment {
        let dice = &mut self.regions.dice;
        let other = (holder + 1) % CARDS;
        let can_share = self.holders[other].card().home() == self.holders[holder].card().home();
        let funds = self.holders[holder].funds();
        Payment {
            payers: if can_share && dice.one_in(2) { vec![other, holder] } else { vec![holder] },
            price: if funds > 0 && dice.one_in(3) { funds } else { 1 + dice.below(9) },
            is_up_to: dice.one_in(6),
            is_purchase,
        }
    }

    /// Pays at a random site, and returns the amount. Without a `payee`, the payment is a purchase at that site.
    async fn pay(&mut self, payment: &Payment, payee: Option<AccountId>) -> u64 {
        let cards: Vec<_> = payment.payers.iter().map(|payer| self.holders[*payer].card()).collect();
        let cards = AccountList::new(cards).unwrap();
        let dice = &mut self.regions.dice;
        let site = dice.pick(&sites());

        let pay_to = |site| Order::pay(cards, payee.unwrap_or(AccountId::of_node(site)), Amount::new(payment.price));
        let (client, order) = match dice.below(6) {
            0 | 1 => (&self.till, pay_to(node(SHOP))),
            2 => (&self.regions.bank, pay_to(site)),
            3 => (&self.regions.bank, pay_to(site).at(site)),
            _ => (&self.regions.bank, pay_to(site).at(site).alone()),
        };
        let order = if payment.is_up_to { order.up_to() } else { order };

        let state = |payer: &usize| (self.holders[*payer].balance, self.holders[*payer].has_bought_last);
        let before: Vec<_> = payment.payers.iter().map(state).collect();
        let expected = pay_at_one_site(&mut self.holders, payment);
        let receipt = client.send(&order).await.unwrap();
        let paid = match receipt.result() {
            OrderResult::Paid { amount } => amount.units(),
            OrderResult::Refused(_) => 0,
            other => panic!("{order:?} ends as {other:?}"),
        };
        assert_eq!(paid, expected, "A15: payers with {before:?} send {order:?}, and get {receipt:?}");

        self.counts.add_many("refusals", (paid == 0).into());
        self.counts.add_many("refused cash", (receipt.obstacle == Some(Obstacle::NotAPurchase)).into());
        self.counts.add_many("refused empty cards", (receipt.obstacle == Some(Obstacle::EmptyAccount)).into());
        paid
    }

    /// Sells without waiting for the settlement of the previous sale.
    async fn sell(&mut self, holder: usize) {
        let Cardholder { balance, .. } = self.holders[holder];
        let payment = self.draw_payment(holder, true);
        self.pay(&payment, None).await;

        let holder = &self.holders[holder];
        if holder.balance < balance.min(0) {
            self.counts.add("overdrafts");
            self.counts.add_many("overdrafts of empty cards", (balance == 0).into());
            self.counts.add_many("overdrafts of pack accounts", holder.has_packs().into());
        }
    }

    /// Pays cash out, or pays another customer. The chain must have such a debit in the same order as the model.
    async fn withdraw(&mut self, holder: usize) {
        self.await_repayments().await;
        let payment = self.draw_payment(holder, false);
        let friend = (holder + 2) % CARDS;
        if self.regions.dice.one_in(2) {
            self.pay(&payment, Some(at("cash", sites()[0]))).await;
        } else {
            let paid = self.pay(&payment, Some(self.holders[friend].card())).await;
            self.holders[friend].balance += paid.cast_signed();
        }
        self.await_repayments().await;
    }

    /// Returns the id and the amount of the top-up.
    async fn top_up(&mut self, holder: usize) -> (TransferId, u64) {
        let amount = 1 + self.regions.dice.below(20);
        let id = self.regions.bank.new_id();
        self.regions.approve(load(self.holders[holder].card(), amount).id(id).settled()).await;
        self.counts.add_many("top-ups of debtors", (self.holders[holder].debt() > 0).into());
        self.holders[holder].balance += amount.cast_signed();
        self.await_repayments().await;
        (id, amount)
    }

    /// Tops up, and takes back what the debts have left of that.
    async fn void(&mut self, holder: usize) {
        let (id, amount) = self.top_up(holder).await;
        let card = self.holders[holder].card();
        let left = amount.min(self.holders[holder].funds());
        if left == 0 {
            return;
        }

        self.regions.approve(Order::refund(id, card, at("pool", card.home()), Amount::new(left)).settled()).await;
        self.holders[holder].debit(left, false);
        self.counts.add("voids");
        self.await_repayments().await;
    }

    async fn replace(&mut self, holder: usize, step: usize) {
        let home = any_home(&mut self.regions.dice);
        let prefix = if self.holders[holder].has_packs() { "packs" } else { "card" };
        let new = self.regions.open(&format!("{prefix}-new-{step}"), home, 0).await;
        self.regions.change(Order::replace(self.holders[holder].card(), new)).await;
        self.counts.add_many("replaced debtors", (self.holders[holder].debt() > 0).into());
        self.holders[holder].cards.push(new);
        self.await_repayments().await;
    }

    /// Lets all packs expire. Their sweeps must take the customers' credits, and leave their debts as they are.
    async fn expire_packs(&mut self) {
        self.await_repayments().await;
        skip_time(3 * DAY_MS);
        await_sweeps(&self.regions.shops.0).await;

        for holder in self.holders.iter_mut().filter(|holder| holder.has_packs()) {
            self.counts.add_many("sweeps", (holder.funds() > 0).into());
            holder.debit(holder.funds(), false);
        }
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
        match campus.regions.dice.below(40) {
            0..5 => _ = campus.top_up(holder).await,
            5..9 => campus.replace(holder, step).await,
            9 => campus.freeze_and_reopen(holder).await,
            10..14 => campus.withdraw(holder).await,
            14..17 => campus.void(holder).await,
            17 | 18 => {
                campus.holders[holder] = campus.import(&format!("imported-{step}")).await;
                campus.await_repayments().await;
            }
            19 => campus.expire_packs().await,
            _ => {}
        }
        campus.sell(holder).await;
    }
    campus.await_repayments().await;

    // No loan may have become a pack, or have made one last longer (P8).
    audit::check(&campus.regions.shops.0.record.borrow().chain, &campus.regions.heights, true);
    campus.counts
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow; tests/all.sh runs all tests")]
fn overdrafts_are_granted_as_by_one_site() {
    let run = |seed| simulate(with_regions(seed, roomy_plan(seed), pay_one_after_another));
    let cases = [
        "overdrafts",
        "overdrafts of empty cards",
        "overdrafts of pack accounts",
        "refusals",
        "refused cash",
        "refused empty cards",
        "top-ups of debtors",
        "replaced debtors",
        "frozen debtors",
        "voids",
        "sweeps",
    ];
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
