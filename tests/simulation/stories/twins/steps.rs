//! The orders that both twins send. A new feature needs a step here.

use std::fmt;
use std::rc::Rc;
use std::time::Duration;

use paxos_banking::client::{End, ManyLegs, Order, Period, Refill, ZoneName};
use paxos_banking::ledger::AccountState;
use paxos_banking::types::{AccountId, Amount, NodeId, TransferId};
use tokio::time::{sleep, sleep_until};

use super::Expiry;
use super::pair::{InexactPacks, KEEPER, LOSER, Pair, Request, Template, Terms, all_sites, till};
use crate::advances::{now_ms, skip_time};
use crate::stories::draw::list;
use crate::stories::failover::at;
use crate::stories::packs::DAY_MS;
use crate::stories::{WITHIN, sites};

const HOUR_MS: u64 = DAY_MS / 24;

/// The approvals that must occur after a replacement. Those with "old" concern an order from before it.
pub const COUNTED: [&str; 15] = [
    "sale",
    "top-up",
    "fill to a total",
    "pay-out",
    "batch",
    "group",
    "hold",
    "closing",
    "retry of an old order",
    "retry of an old batch",
    "refund of an old sale",
    "refund of an old load",
    "charge of an old hold",
    "release of an old hold",
    "change of an old hold",
];

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Step {
    Sale,
    TopUp,
    FillTo,
    PayOut,
    Batch,
    Retry,
    RefundOfSale,
    RefundOfLoad,
    Hold,
    EndOfHold,
    ChangeOfHold,
    Freeze,
    Closing,
    ChangeOfDate,
    Refill,
    RefillOfPartner,
    Day,
    Outage,
    Theft,
    Merger,
}

/// The site of an order, and the card that the second twin shows there.
#[derive(Clone, Copy)]
pub struct Visit {
    pub site: NodeId,
    pub decider: Decider,
    pub generation: usize,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Decider {
    /// The order names no site.
    Home,
    /// The order names the site, but the payer's home may decide it.
    Routed,
    Alone,
}

impl Visit {
    pub fn at_home(site: NodeId, generation: usize) -> Self {
        Self { site, decider: Decider::Home, generation }
    }

    pub fn place(self, order: Order) -> Order {
        match self.decider {
            Decider::Home => order,
            Decider::Routed => order.at(self.site),
            Decider::Alone => order.at(self.site).alone(),
        }
    }

    /// Like [`Self::place`], for an order that cannot be routed.
    pub fn place_refund(self, order: Order) -> Order {
        if self.decider == Decider::Alone { self.place(order) } else { order }
    }

    /// Like [`Self::place`], for money that a till puts on a card.
    fn place_credit(self, order: Order) -> Order {
        if self.decider == Decider::Alone { self.place(order).to_at(self.site) } else { order }
    }

    /// Returns an order that fills a card up. No site may decide that alone.
    fn fill(self, card: AccountId, total: Amount) -> Order {
        let order = Order::fill_to(till(self.site), card, total);
        if self.decider == Decider::Alone { order.to_at(self.site) } else { order }
    }

    /// Returns the visit for payers that may have different homes, and so must name a site.
    fn naming_its_site(self) -> Self {
        if self.decider == Decider::Home { Self { decider: Decider::Routed, ..self } } else { self }
    }
}

impl fmt::Display for Visit {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "at {} ({:?})", self.site, self.decider)
    }
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Kind {
    Sale,
    Load,
    Hold,
    Other,
}

/// An order that was approved for both twins.
#[derive(Clone)]
pub struct Deal {
    what: &'static str,
    kind: Kind,
    pub visit: Visit,
    pub terms: [Terms; 2],
    pub ids: [TransferId; 2],
    references: [String; 2],
    template: Template,
}

impl Deal {
    pub fn amount(&self) -> u64 {
        self.terms[KEEPER].amount.units()
    }
}

fn one(order: impl Fn(Terms) -> Order + 'static) -> Template {
    Rc::new(move |terms| Request::One(order(terms)))
}

fn many(order: impl Fn(Terms) -> Order<ManyLegs> + 'static) -> Template {
    Rc::new(move |terms| Request::Many(order(terms)))
}

fn with_reference(request: Request, reference: &str) -> Request {
    match request {
        Request::One(order) => Request::One(order.reference(reference)),
        Request::Many(order) => Request::Many(order.reference(reference)),
        Request::Change(order) => Request::Change(order.reference(reference)),
    }
}

/// Choosing and recording steps.
impl Pair {
    /// Returns the steps of this run. It leaves out some, so that the others meet more often.
    pub fn choose_steps(&mut self) -> Vec<Step> {
        let mut topics = vec![
            vec![Step::FillTo, Step::Batch, Step::Batch],
            vec![Step::Retry, Step::Retry, Step::Retry],
            vec![Step::RefundOfSale, Step::RefundOfLoad, Step::RefundOfLoad],
            vec![Step::Hold, Step::Hold, Step::EndOfHold, Step::ChangeOfHold],
            vec![Step::PayOut, Step::Freeze, Step::Closing],
            vec![Step::Outage, Step::Theft],
        ];
        if self.expiry.has_date() {
            topics.push(vec![Step::ChangeOfDate]);
        }
        if self.expiry == Expiry::Never {
            topics.push(vec![Step::Merger]);
        }
        if self.keeps_home {
            topics.push(vec![Step::Refill, Step::RefillOfPartner, Step::Day]);
        }

        topics.retain(|_| !self.dice().one_in(3));
        topics.push(vec![Step::Sale, Step::Sale, Step::TopUp, Step::TopUp, Step::TopUp, Step::Day, Step::Day]);
        topics.concat()
    }

    /// Takes a random step. Some steps need an earlier order, and do nothing without it.
    pub async fn take_one_of(&mut self, steps: &[Step]) {
        let before = self.diary.len();
        while self.diary.len() == before {
            let step = self.dice().pick(steps);
            Box::pin(self.take(step)).await;
        }
    }

    async fn take(&mut self, step: Step) {
        let site = self.dice().pick(&all_sites());
        let decider = self.dice().pick(&[Decider::Home, Decider::Routed, Decider::Alone, Decider::Alone]);
        let visit = Visit { site, decider, generation: self.generation() };

        match step {
            Step::Sale if self.dice().one_in(3) => self.sell_to_both_payers(visit.naming_its_site()).await,
            Step::Sale => self.sell(visit).await,
            Step::TopUp => self.top_up(visit).await,
            Step::FillTo => self.fill_to(visit).await,
            Step::PayOut => self.pay_out(visit).await,
            Step::Batch => self.send_batch(visit).await,
            Step::Retry => self.retry().await,
            Step::RefundOfSale => self.refund_a_sale().await,
            Step::RefundOfLoad => self.refund_a_load().await,
            Step::Hold => self.hold(visit).await,
            Step::EndOfHold => self.end_a_hold().await,
            Step::ChangeOfHold => self.change_a_hold().await,
            Step::Freeze => self.set_state_for_a_while(AccountState::Frozen, visit).await,
            Step::Closing => self.close(visit).await,
            Step::ChangeOfDate => self.change_the_date().await,
            Step::Refill => self.change_a_refill(visit, |terms| (at("pool", terms.card.home()), terms.card)).await,
            Step::RefillOfPartner => self.change_a_refill(visit, |terms| (terms.card, terms.partner)).await,
            Step::Day => self.pass_a_day().await,
            Step::Outage => Box::pin(self.pass_an_outage(false)).await,
            Step::Theft => self.show_an_old_card(visit).await,
            Step::Merger => Box::pin(self.merge_a_card()).await,
        }
    }

    /// Sends an order with a new reference for each twin, and remembers it if it is approved. Returns true in that case.
    async fn deal(&mut self, what: &'static str, kind: Kind, visit: Visit, amount: u64, template: Template) -> bool {
        let terms = self.terms(visit, amount);
        let references = [KEEPER, LOSER].map(|_| format!("order {}", self.bank.new_id()));
        let request = |terms: Terms| with_reference(template(terms), &references[terms.twin]);
        let [kept, lost] = Box::pin(self.ask_both(what, visit, terms, &request)).await;

        let (true, Some(kept_id), Some(lost_id)) = (kept.is_approved(), kept.id, lost.id) else { return false };
        self.counts.add_many(what, (visit.generation > 0).into());
        self.deals.push(Deal { what, kind, visit, terms, ids: [kept_id, lost_id], references, template });
        true
    }

    /// Returns one of the last deals that fit, preferably one of an old card.
    pub fn earlier_deal(&mut self, kinds: &[Kind]) -> Option<Deal> {
        let generation = self.generation();
        let is_open = |deal: &Deal| {
            let record = self.regions.shops.0.record.borrow();
            record.chain.tip().marks().holds().any(|((_, id), _)| id == deal.ids[KEEPER])
        };
        let fits = |deal: &&Deal| kinds.contains(&deal.kind) && (kinds != [Kind::Hold] || is_open(deal));
        let mut deals: Vec<_> = self.deals.iter().filter(fits).cloned().collect();

        if deals.iter().any(|deal| deal.visit.generation < generation) && !self.dice().one_in(3) {
            deals.retain(|deal| deal.visit.generation < generation);
        }
        self.dice().recent(&deals)
    }

    /// Returns a visit with the present card to the site of a deal.
    fn return_to(&self, deal: &Deal) -> Visit {
        Visit { generation: self.generation(), ..deal.visit }
    }

    /// Returns the first name for a step that concerns the deal of an old card, and else the second.
    fn name_for(&self, deal: &Deal, [old, new]: [&'static str; 2]) -> &'static str {
        if deal.visit.generation < self.generation() { old } else { new }
    }

    fn amount_up_to(&mut self, most: u64) -> u64 {
        1 + self.dice().below(most)
    }
}

/// Payments.
impl Pair {
    pub async fn sell_the_card(&mut self, visit: Visit) {
        let order = move |terms: Terms| Order::pay(till(visit.site), terms.card, terms.amount).open_payee();
        self.deal("sale of the card", Kind::Load, visit, 60, one(order)).await;
    }

    pub async fn sell(&mut self, visit: Visit) {
        let most = self.dice().pick(&[15, 15, 60]);
        let (price, takes_less) = (self.amount_up_to(most), self.dice().one_in(4));
        let order = move |terms: Terms| {
            let sale = Order::pay(terms.card, till(visit.site), terms.amount).note("coffee").metadata("till", "7");
            visit.place(if takes_less { sale.up_to() } else { sale })
        };
        self.deal("sale", Kind::Sale, visit, price, one(order)).await;
    }

    pub async fn spend_everything(&mut self, visit: Visit) {
        let order = move |terms: Terms| visit.place(Order::pay(terms.card, till(visit.site), terms.amount).up_to());
        self.deal("sale of everything", Kind::Sale, visit, 1_000, one(order)).await;
    }

    async fn sell_to_both_payers(&mut self, visit: Visit) {
        let (price, is_card_first) = (self.amount_up_to(60), self.dice().one_in(2));
        let order = move |terms: Terms| {
            let payers = if is_card_first { [terms.card, terms.partner] } else { [terms.partner, terms.card] };
            visit.place(Order::pay(list(&payers), till(visit.site), terms.amount))
        };
        self.deal("sale to two payers", Kind::Sale, visit, price, one(order)).await;
    }

    pub async fn top_up(&mut self, visit: Visit) {
        let amount = self.amount_up_to(40);
        let order = move |terms: Terms| visit.place_credit(Order::pay(till(visit.site), terms.any_card, terms.amount));
        self.deal("top-up", Kind::Load, visit, amount, one(order)).await;
    }

    async fn fill_to(&mut self, visit: Visit) {
        let total = self.amount_up_to(120);
        let order = move |terms: Terms| visit.fill(terms.any_card, terms.amount);
        self.deal("fill to a total", Kind::Load, visit, total, one(order)).await;
    }

    async fn pay_out(&mut self, visit: Visit) {
        let order = move |terms: Terms| visit.place(Order::all(terms.card, till(visit.site))).settled();
        self.deal("pay-out", Kind::Other, visit, 0, one(order)).await;
    }

    /// Sends two legs, between which no site can forward money or collect a debt.
    async fn send_batch(&mut self, visit: Visit) {
        let visit = Visit { decider: Decider::Alone, ..visit };
        let (amount, fills, is_group) = (self.amount_up_to(100), self.dice().one_in(2), self.dice().one_in(3));
        let order = move |terms: Terms| {
            let fill = |card| visit.fill(card, terms.amount);
            let top_up = visit.place_credit(Order::pay(till(visit.site), terms.card, terms.amount));
            let sale = visit.place(Order::pay(terms.card, till(visit.site), terms.amount));

            let legs = if fills { [fill(terms.any_card), fill(terms.card)] } else { [top_up, sale] };
            let order = if is_group { Order::group(legs) } else { Order::batch(legs) };
            order.within(WITHIN)
        };
        let what = match (is_group, fills) {
            (true, true) => "group that fills twice",
            (true, false) => "group",
            (false, true) => "batch that fills twice",
            (false, false) => "batch",
        };
        self.deal(what, Kind::Other, visit, amount, many(order)).await;
    }

    async fn retry(&mut self) {
        if let Some(deal) = self.earlier_deal(&[Kind::Sale, Kind::Load, Kind::Hold, Kind::Other]) {
            self.repeat(deal).await;
        }
    }

    /// Repeats an order with the present card, as a job would whose list of cards has been updated.
    pub async fn repeat(&mut self, deal: Deal) {
        let visit = self.return_to(&deal);
        let manner = self.dice().pick(&["as it was", "as it was", "with its id", "given up", "with another amount"]);
        let amount = deal.amount() + u64::from(manner == "with another amount");
        let terms = self.terms(visit, amount).map(|terms| {
            // The job corrects one number, so a batch keeps a second number of the same customer.
            let Terms { card, any_card, .. } = deal.terms[terms.twin];
            let has_two_numbers = any_card != card && deal.what.ends_with("fills twice");
            Terms { any_card: if has_two_numbers { any_card } else { terms.card }, ..terms }
        });

        let request = |terms: Terms| match with_reference((deal.template)(terms), &deal.references[terms.twin]) {
            Request::One(order) if manner == "with its id" => Request::One(order.id(deal.ids[terms.twin])),
            Request::One(order) if manner == "given up" => Request::One(order.give_up()),
            request => request,
        };
        let what = format!("retry of the {} {manner}", deal.what);

        let [reply, _] = Box::pin(self.ask_both(&what, visit, terms, &request)).await;
        self.counts.add_many(self.name_for(&deal, ["retry of an old order", "retry"]), reply.is_approved().into());
        if reply.answers.len() > 1 {
            self.counts.add_many(self.name_for(&deal, ["retry of an old batch", "retry"]), reply.is_approved().into());
        }
    }

    async fn refund_a_sale(&mut self) {
        let Some(sale) = self.earlier_deal(&[Kind::Sale]) else { return };
        let visit = self.return_to(&sale);
        let what = self.name_for(&sale, ["refund of an old sale", "refund of a sale"]);
        let is_old = sale.visit.generation < visit.generation;
        let (amount, form) = (self.amount_up_to(sale.amount().clamp(1, 30)), self.dice().below(3));

        let order = move |terms: Terms| {
            let (id, reference) = (sale.ids[terms.twin], &sale.references[terms.twin]);
            match form {
                0 => visit.place_credit(Order::refund(id, till(visit.site), terms.card, terms.amount)),
                1 => Order::refund_of(reference, Some(terms.amount)).paid_by(terms.card),
                _ => Order::refund_of(&id.to_string(), None),
            }
        };
        if self.deal(what, Kind::Other, visit, amount, one(order)).await && is_old && self.expiry == Expiry::InPacks {
            self.inexact_packs = Some(InexactPacks::Refund);
        }
    }

    async fn refund_a_load(&mut self) {
        let Some(load) = self.earlier_deal(&[Kind::Load]) else { return };
        let visit = self.return_to(&load);
        let is_old = load.terms[LOSER].any_card != self.twins[LOSER].card();
        let what = if is_old { "refund of an old load" } else { "refund of a load" };
        let ids = load.ids;
        let order = move |terms: Terms| {
            visit.place_refund(Order::refund(ids[terms.twin], terms.card, till(visit.site), terms.amount))
        };

        // Two refunds often exceed the load.
        for _ in 0..2 {
            let amount = self.amount_up_to(load.amount());
            self.deal(what, Kind::Other, visit, amount, one(order)).await;
            self.settle().await;
        }
    }
}

/// Holds.
impl Pair {
    /// Returns a time before the next midnight, or after the end of the run.
    fn end_of_hold(&mut self) -> u64 {
        now_ms() + self.dice().pick(&[HOUR_MS, 100 * DAY_MS, 100 * DAY_MS])
    }

    pub async fn hold(&mut self, visit: Visit) {
        let (amount, until_ms) = (self.amount_up_to(25), self.end_of_hold());
        let order =
            move |terms: Terms| visit.place(Order::hold(terms.card, till(visit.site), terms.amount).until(until_ms));
        self.deal("hold", Kind::Hold, visit, amount, one(order)).await;
    }

    async fn end_a_hold(&mut self) {
        let Some(hold) = self.earlier_deal(&[Kind::Hold]) else { return };
        let visit = self.return_to(&hold);
        let (is_charged, is_short) = (self.dice().one_in(2), self.dice().one_in(2));
        let amount = self.amount_up_to(hold.amount() + 1);
        let (kind, what) = match is_charged {
            true => (Kind::Sale, self.name_for(&hold, ["charge of an old hold", "charge"])),
            false => (Kind::Other, self.name_for(&hold, ["release of an old hold", "release"])),
        };

        // A limited site refuses a step by the debts of the hold's own card (L21).
        let is_step = amount.is_multiple_of(2) && sites().contains(&visit.site);
        let order = move |terms: Terms| {
            let id = hold.ids[terms.twin];
            match (is_charged, is_short) {
                (true, true) if is_step => Order::charge_hold(id, terms.amount).keep(),
                (true, true) => Order::charge_hold(id, terms.amount),
                (true, false) => visit.place(Order::charge(id, terms.card, till(visit.site), terms.amount)),
                (false, true) => Order::release_hold(id),
                (false, false) => visit.place(Order::release(id, terms.card, till(visit.site))),
            }
        };
        self.note(format!("    short form: {is_short}"));
        self.deal(what, kind, visit, amount, one(order)).await;
    }

    /// Extends a hold, and lowers or raises it. Only an order that names the card may raise it.
    async fn change_a_hold(&mut self) {
        let Some(hold) = self.earlier_deal(&[Kind::Hold]) else { return };
        let visit = self.return_to(&hold);
        let what = self.name_for(&hold, ["change of an old hold", "change of a hold"]);
        let (amount, until_ms) = (self.amount_up_to(2 * hold.amount()), self.end_of_hold());
        let is_short = amount <= hold.amount() && self.dice().one_in(2);

        let order = move |terms: Terms| {
            let id = hold.ids[terms.twin];
            let order = match is_short {
                true => Order::replace_hold(id, terms.amount),
                false => visit.place(Order::hold(terms.card, till(visit.site), terms.amount).instead_of(id)),
            };
            order.until(until_ms)
        };
        self.note(format!("    short form: {is_short}"));
        self.deal(what, Kind::Hold, visit, amount, one(order)).await;
    }
}

/// States and schedules.
impl Pair {
    async fn set_state_for_a_while(&mut self, state: AccountState, visit: Visit) {
        let what = if state == AccountState::Closed { "closing" } else { "freeze" };
        if !self.change(what, visit, |terms| Order::set_state(terms.card, state)).await {
            return;
        }
        self.counts.add_many(what, (visit.generation > 0).into());

        self.sell(visit).await;
        self.top_up(visit).await;
        self.settle().await;
        self.change("reopening", visit, |terms| Order::set_state(terms.card, AccountState::Open)).await;
    }

    async fn close(&mut self, visit: Visit) {
        self.pay_out(visit).await;
        self.settle().await;
        self.set_state_for_a_while(AccountState::Closed, visit).await;
    }

    async fn change_the_date(&mut self) {
        let visit = Visit::at_home(self.dice().pick(&sites()), self.generation());
        let days = self.dice().below(8);
        let end = if days == 7 { End::Never } else { End::At((now_ms() + days * DAY_MS).next_multiple_of(DAY_MS)) };
        self.set_date(visit, end).await;
    }

    pub async fn set_date(&mut self, visit: Visit, end: End) {
        self.change(&format!("date {end:?}"), visit, |terms| Order::expire(terms.card, end).at(visit.site)).await;
        self.await_due_work().await;
    }

    /// Sets or stops a refill. `accounts` returns its source and its payee.
    async fn change_a_refill(&mut self, visit: Visit, accounts: fn(Terms) -> (AccountId, AccountId)) {
        let (source, payee) = accounts(self.terms(visit, 0)[LOSER]);
        if self.dice().one_in(4) {
            let what = format!("stop of the refill of {payee}");
            self.change(&what, visit, |terms| Order::stop_refill(accounts(terms).1)).await;
            return;
        }

        let every = self.dice().pick(&[Period::Day, Period::Day, Period::Day, Period::Week]);
        let mut refill = Refill::new(source, Amount::new(self.amount_up_to(80)), every);
        // A refill that waits for money is retried by a timer, which would serve the twins at different moments.
        refill.up_to = true;
        match self.dice().below(4) {
            0 => refill.zone = ZoneName::new("Asia/Kolkata").unwrap(),
            1 => refill.start_ms = Some(now_ms() - 3 * HOUR_MS),
            2 => refill.wanted_next_ms = Some(now_ms() + 12 * HOUR_MS),
            _ => {}
        }

        let what = format!("refill of {payee}: {refill:?}");
        let order = |terms| {
            let (source, payee) = accounts(terms);
            let mut refill = refill.clone();
            refill.source = source;
            Order::refill(payee, refill)
        };
        self.change(&what, visit, order).await;
        self.await_due_work().await;
    }

    /// Lets holds expire, and then lets midnight pass. Usually revives cards that have expired.
    async fn pass_a_day(&mut self) {
        // A site releases no hold in its first minute.
        sleep_until(self.last_start + Duration::from_secs(65)).await;
        skip_time(2 * HOUR_MS);
        sleep(Duration::from_secs(2)).await;
        self.settle().await;

        skip_time(22 * HOUR_MS);
        self.note(format!("a day has passed, and it is {}", now_ms()));
        self.await_due_work().await;

        if self.balance(self.twins[KEEPER].card()).await.is_expired && !self.dice().one_in(3) {
            self.compare().await;
            self.change_the_date().await;
        }
    }

    pub async fn await_due_work(&self) {
        sleep(Duration::from_secs(6)).await;
        self.settle().await;
    }
}
