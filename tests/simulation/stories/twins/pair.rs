//! The twins, the orders that both send, and the comparison of their answers and their cards.

use std::collections::BTreeMap;
use std::rc::Rc;
use std::time::Duration;

use paxos_banking::client::{
    AccountChange, Client, ClientError, ClientOptions, End, ManyLegs, Order, OrderError, OrderResult, Pack, Period,
    ReadLevel, Receipt, Refill, WholeBalance, ZoneName,
};
use paxos_banking::ledger::AccountState;
use paxos_banking::types::{AccountId, Amount, NodeId, TransferId};
use tokio::time::{Instant, sleep, timeout};

use super::steps::{Deal, Visit};
use super::{Expiry, SCHEDULES};
use crate::advances::now_ms;
use crate::limited::limits;
use crate::sites::node;
use crate::stories::draw::Dice;
use crate::stories::failover::{Regions, at};
use crate::stories::packs::DAY_MS;
use crate::stories::packs::audit::approvals_in;
use crate::stories::{SHOP, WITHIN, sites};
use crate::summary::Counts;

/// The positions of the twin who keeps her card, and of the twin who loses it.
pub const KEEPER: usize = 0;
pub const LOSER: usize = 1;

/// The number of days after today for which a new card, a renewal or a pack is valid.
pub const TERM_DAYS: u16 = 3;

pub struct Twin {
    pub name: &'static str,
    /// All her cards, the oldest first.
    pub cards: Vec<AccountId>,
    /// A card that is never lost. It pays together with her card, which may also refill it.
    pub partner: AccountId,
}

impl Twin {
    pub fn card(&self) -> AccountId {
        self.card_of(usize::MAX)
    }

    /// Returns the card that she had after this number of replacements.
    pub fn card_of(&self, generation: usize) -> AccountId {
        self.cards[generation.min(self.cards.len() - 1)]
    }
}

/// The values with which one twin fills in an order.
#[derive(Clone, Copy)]
pub struct Terms {
    /// [`KEEPER`] or [`LOSER`].
    pub twin: usize,
    pub card: AccountId,
    /// Any of her cards, as somebody would name it who has not heard of the losses.
    pub any_card: AccountId,
    pub partner: AccountId,
    pub amount: Amount,
}

pub enum Request {
    One(Order),
    Many(Order<ManyLegs>),
    Change(Order<AccountChange>),
}

/// An order for either twin.
pub type Template = Rc<dyn Fn(Terms) -> Request>;

/// The answer to one leg, without the ids and names in which the twins differ.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Answer {
    Paid(u64),
    Refunded(u64),
    Refused(String),
    Conflict,
    /// The client has not sent the order, for example because it has found nothing to refund.
    NotSent(&'static str),
}

#[derive(Debug)]
pub struct Reply {
    pub answers: Vec<Answer>,
    /// The id of the first leg, if that is approved.
    pub id: Option<TransferId>,
}

impl Reply {
    pub fn is_approved(&self) -> bool {
        self.answers.iter().all(|answer| matches!(answer, Answer::Paid(_) | Answer::Refunded(_)))
    }
}

/// The reasons for which packs need not keep their exact dates.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum InexactPacks {
    /// The money of the lost card was at several sites, or partly held.
    Split,
    /// A sale of a lost card was refunded.
    Refund,
}

/// Everything that must be the same for both twins.
#[derive(Clone, Debug, PartialEq, Eq)]
struct View {
    available: u64,
    can_spend: u64,
    total: u64,
    held: u64,
    owed: u64,
    /// The money on all her cards, whether or not a balance shows it.
    in_chain: u64,
    /// The amounts and the expiry times of the holds that her present card lists.
    holds: Vec<(u64, u64)>,
    state: AccountState,
    expires_ms: Option<u64>,
    is_expired: bool,
    zone: Option<ZoneName>,
    packs: Vec<Pack>,
    refill: Option<RefillView>,
    partner_total: u64,
    partner_refill: Option<RefillView>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
struct RefillView {
    total: u64,
    every: Period,
    start_ms: Option<u64>,
    up_to: bool,
    /// `None` if the refill is overdue, because the twins have asked for it at different moments.
    next_ms: Option<u64>,
}

impl RefillView {
    fn of(refill: &Refill) -> Self {
        let next_ms = (refill.next_ms > now_ms()).then_some(refill.next_ms);
        Self {
            total: refill.total.units(),
            every: refill.every,
            start_ms: refill.start_ms,
            up_to: refill.up_to,
            next_ms,
        }
    }
}

impl View {
    /// Returns the credits that are still valid just before this date.
    fn credits_until(&self, date_ms: Option<u64>) -> u64 {
        let lasting = self.packs.iter().filter(|pack| pack.expires_ms >= date_ms);
        lasting.map(|pack| pack.left.units()).sum()
    }

    fn last_pack_ms(&self) -> Option<u64> {
        self.packs.last()?.expires_ms
    }
}

/// The twins, in a cluster of three voters and a limited shop.
pub struct Pair {
    pub regions: Regions,
    /// A client that reaches the shop too.
    pub bank: Client,
    pub expiry: Expiry,
    pub twins: [Twin; 2],
    /// True if all cards have the same home site.
    pub keeps_home: bool,
    /// The approved orders, which later steps retry, refund, charge or change.
    pub deals: Vec<Deal>,
    /// The site that has failed, if any.
    pub failed: Option<NodeId>,
    pub last_start: Instant,
    pub inexact_packs: Option<InexactPacks>,
    pub counts: Counts,
    /// The latest date that a pack of the first twin has had.
    last_pack_ms: Option<u64>,
    /// One line for each order and event, for the report of a failure.
    pub diary: Vec<String>,
}

pub fn all_sites() -> [NodeId; 4] {
    let [a, b, c] = sites();
    [a, b, c, node(SHOP)]
}

/// Returns the account that gets a site's sales, and pays its top-ups.
pub fn till(site: NodeId) -> AccountId {
    AccountId::of_node(site)
}

/// Adds a limited shop whose limits are never reached, and returns a client of all sites.
pub async fn add_roomy_shop(regions: &mut Regions) -> Client {
    let shop = node(SHOP);
    regions.add_shop().await;
    regions.shops.0.limit(shop, limits("*@*", 1_000_000, 100_000));
    regions.shops.settle(till(sites()[0]), till(shop), 3_000).await;

    let addresses = (0..all_sites().len()).map(|port| format!("127.0.0.1:{port}"));
    let bank = Client::new(addresses, ClientOptions::default()).unwrap().with_entropy(regions.shops.0.entropy.split());
    // The simulation forwards no calls to a shop, so the client must learn which site is at each address.
    bank.status().await.unwrap();
    bank
}

impl Pair {
    pub async fn start(mut regions: Regions, expiry: Expiry) -> Self {
        let bank = add_roomy_shop(&mut regions).await;
        if let Some(rule) = expiry.rule("card-", TERM_DAYS) {
            bank.set_expiry_rule(rule, WITHIN).await.unwrap();
        }

        let home = regions.dice.pick(&sites());
        let twin = |name| Twin {
            name,
            cards: vec![at(&format!("card-{name}-0"), home)],
            partner: at(&format!("partner-{name}"), home),
        };
        let mut pair = Self {
            keeps_home: !regions.dice.one_in(3),
            regions,
            bank,
            expiry,
            twins: ["keeper", "loser"].map(twin),
            deals: Vec::new(),
            failed: None,
            last_start: Instant::now(),
            inexact_packs: None,
            counts: Counts::default(),
            last_pack_ms: None,
            diary: Vec::new(),
        };
        pair.settle().await;
        pair.issue_cards(home).await;
        pair.compare().await;
        pair
    }

    /// Sells the first cards. Some have a longer term than their replacements will have.
    async fn issue_cards(&mut self, home: NodeId) {
        let visit = Visit::at_home(home, 0);
        self.change("opening of the partner", visit, |terms| Order::open(terms.partner)).await;

        if self.expiry.has_date() && self.dice().one_in(3) {
            let end = End::At((now_ms() + 9 * DAY_MS).next_multiple_of(DAY_MS));
            self.change("opening", visit, move |terms| Order::open(terms.card).expires(end)).await;
            self.top_up(visit).await;
        } else {
            self.sell_the_card(visit).await;
        }
    }

    pub fn dice(&mut self) -> &mut Dice {
        &mut self.regions.dice
    }

    /// Returns the number of replacements so far.
    pub fn generation(&self) -> usize {
        self.twins[LOSER].cards.len() - 1
    }

    pub fn note(&mut self, line: String) {
        self.regions.shops.0.add_note(line.clone());
        self.diary.push(line);
    }

    pub fn fail(&self, what: &str) -> ! {
        panic!("{what}\nThe cards expire {:?}, and this has happened:\n{}", self.expiry, self.diary.join("\n"))
    }

    /// Returns the terms of both twins for a visit.
    pub fn terms(&mut self, visit: Visit, amount: u64) -> [Terms; 2] {
        let any_generation = self.dice().pick(&Vec::from_iter(0..=visit.generation));
        [KEEPER, LOSER].map(|position| {
            let twin = &self.twins[position];
            Terms {
                twin: position,
                card: twin.card_of(visit.generation),
                any_card: twin.card_of(any_generation),
                partner: twin.partner,
                amount: Amount::new(amount),
            }
        })
    }

    /// Sends the request of one twin, which must be decided.
    pub async fn send(&self, request: Request) -> Reply {
        let results = match &request {
            Request::One(order) => vec![Box::pin(self.bank.send(order)).await],
            Request::Change(order) => vec![Box::pin(self.bank.send(order)).await],
            Request::Many(order) => match Box::pin(self.bank.send(order)).await {
                Ok(results) => results.into_iter().map(|result| Ok(result?)).collect(),
                Err(error) => vec![Err(error)],
            },
        };
        let id = results[0].as_ref().ok().and_then(|receipt| receipt.id);
        Reply { answers: results.iter().map(|result| self.answer_of(result)).collect(), id }
    }

    fn answer_of(&self, result: &Result<Receipt, OrderError>) -> Answer {
        match result.as_ref().map(Receipt::result) {
            Ok(OrderResult::Paid { amount }) => Answer::Paid(amount.units()),
            Ok(OrderResult::Refunded { amount }) => Answer::Refunded(amount.units()),
            Ok(OrderResult::Refused(refusal)) => Answer::Refused(refusal.code().to_owned()),
            Err(OrderError::Client(ClientError::Conflict(_))) => Answer::Conflict,
            Ok(OrderResult::Unknown(_))
            | Err(OrderError::Client(_) | OrderError::Site(_) | OrderError::Excluded(_)) => {
                self.fail(&format!("an order is undecided or malformed: {result:?}"))
            }
            Err(error) => Answer::NotSent(error.code()),
        }
    }

    /// Sends an order for each twin, and checks that both get the same answer.
    pub async fn ask_both(
        &mut self,
        what: &str,
        visit: Visit,
        terms: [Terms; 2],
        template: &dyn Fn(Terms) -> Request,
    ) -> [Reply; 2] {
        let kept = self.send(template(terms[KEEPER])).await;
        let lost = self.send(template(terms[LOSER])).await;

        let Terms { card, any_card, amount, .. } = terms[LOSER];
        self.note(format!("{what}, {amount:?}, {visit}, with {card} or {any_card}: {:?}", kept.answers));
        if kept.answers != lost.answers {
            self.fail(&format!("{what}: the twin gets {:?}, and the replaced card {:?}", kept.answers, lost.answers));
        }
        [kept, lost]
    }

    /// Changes an account of each twin. Returns true if that is approved.
    pub async fn change(&mut self, what: &str, visit: Visit, order: impl Fn(Terms) -> Order<AccountChange>) -> bool {
        let terms = self.terms(visit, 0);
        let [reply, _] = self.ask_both(what, visit, terms, &|terms| Request::Change(order(terms))).await;
        self.settle().await;
        reply.is_approved()
    }

    /// Waits until the connected sites have settled everything, including the entries that they make by themselves.
    pub async fn settle(&self) {
        let world = &self.regions.shops.0;
        let voter = sites().into_iter().find(|site| Some(*site) != self.failed).unwrap();
        let height = || world.record.borrow().chain.height();

        for _ in 0..20 {
            let before = height();

            // A lender asks for its money every two seconds.
            let has_debts = !world.record.borrow().chain.tip().marks().debts().is_empty();
            sleep(Duration::from_millis(if has_debts { 2_500 } else { 300 })).await;
            timeout(6 * WITHIN, world.node(voter).unwrap().collect()).await.unwrap().unwrap();
            if height() == before {
                return world.assert_no_violation();
            }
        }
        self.fail("the sites never stop making entries");
    }

    pub async fn balance(&self, account: AccountId) -> WholeBalance {
        Box::pin(self.bank.whole_balance(account, ReadLevel::Local, WITHIN)).await.unwrap().told
    }

    fn settled_money(&self, cards: &[AccountId]) -> u64 {
        let record = self.regions.shops.0.record.borrow();
        let parts = record.chain.tip().balances().iter().filter(|(part, _)| cards.contains(&part.whole()));
        parts.map(|(_, amount)| amount.units()).sum()
    }

    async fn holds_of(&self, card: AccountId) -> Vec<(u64, u64)> {
        let page = Box::pin(self.bank.hold_page(card, None, 100, WITHIN)).await.unwrap().told;

        // A raised hold has a row for each of its cards.
        let mut by_id = BTreeMap::new();
        for hold in &page.holds {
            by_id.entry(hold.id).or_insert((0, hold.until_ms)).0 += hold.amount.units();
        }
        let mut holds: Vec<_> = by_id.into_values().collect();
        holds.sort_unstable();
        holds
    }

    async fn view(&self, twin: &Twin) -> View {
        // Old clients subtract holds and debts from the total, so the node's sums must leave the old cards out.
        let own = self.balance(twin.card()).await;
        let own_held: u64 = own.parts.iter().map(|part| part.held.units()).sum();
        if own.total.units() != self.settled_money(&[twin.card()]) || own.held.units() != own_held {
            self.fail(&format!("the sums count other cards: {own:?}"));
        }

        let balance = own.clone().with_earlier_cards();
        let holds = if balance.held > Amount::ZERO { self.holds_of(twin.card()).await } else { Vec::new() };
        let record = self.regions.shops.0.record.borrow();
        View {
            available: own.available().units(),
            can_spend: own.can_spend().units(),
            total: balance.total.units(),
            held: balance.held.units(),
            owed: balance.owed.units(),
            in_chain: self.settled_money(&twin.cards),
            holds,
            state: balance.state,
            expires_ms: balance.expires_ms,
            is_expired: balance.is_expired,
            zone: balance.zone,
            packs: balance.packs.unwrap_or_default(),
            refill: balance.refill.as_ref().map(RefillView::of),
            partner_total: self.settled_money(&[twin.partner]),
            partner_refill: record
                .chain
                .tip()
                .refill_of(twin.partner)
                .filter(|refill| !refill.is_stopped)
                .map(RefillView::of),
        }
    }

    fn has_overdue_refill(&self, twin: &Twin) -> bool {
        let record = self.regions.shops.0.record.borrow();
        let refill = record.chain.tip().refill_of(twin.partner);
        refill.is_some_and(|refill| !refill.is_stopped && refill.next_ms <= now_ms())
    }

    /// Checks that the twins have the same, once everything is settled.
    pub async fn compare(&mut self) {
        self.settle().await;

        // A refill that waits for a card's money is retried by a timer, which may have fired between the twins' orders.
        if self.twins.iter().any(|twin| self.has_overdue_refill(twin)) {
            self.await_due_work().await;
        }

        let kept = self.view(&self.twins[KEEPER]).await;
        let lost = self.view(&self.twins[LOSER]).await;
        self.last_pack_ms = self.last_pack_ms.max(kept.last_pack_ms());

        let has_no_new_term = lost.last_pack_ms() <= self.last_pack_ms;
        let is_allowed = match self.inexact_packs {
            None => kept == lost,
            Some(InexactPacks::Refund) => has_no_new_term,
            Some(InexactPacks::Split) => {
                // Held credits are still on the old card, so the new card may have fewer.
                let due = |pack: &Pack| kept.credits_until(pack.expires_ms).min(lost.credits_until(None));
                let lasts = kept.packs.iter().all(|pack| lost.credits_until(pack.expires_ms) >= due(pack));
                has_no_new_term && lasts && kept == View { packs: kept.packs.clone(), ..lost.clone() }
            }
        };
        if !is_allowed {
            self.fail(&format!("the twins differ:\n    kept: {kept:?}\n    lost: {lost:?}"));
        }

        let View { total, held, owed, expires_ms, .. } = kept;
        self.note(format!("    both have {total}, hold {held} and owe {owed}, until {expires_ms:?}"));
    }

    /// Returns the statistics of the run, with the schedules that its replacement cards have had.
    pub fn into_counts(mut self) -> Counts {
        let new_cards = &self.twins[LOSER].cards[1..];
        for approval in approvals_in(&self.regions.shops.0.record.borrow().chain) {
            if let Some(schedule) = &approval.details.schedule
                && [approval.from(), approval.to()].iter().any(|account| new_cards.contains(&account.whole()))
            {
                let text = format!("{schedule:?}");
                self.counts.add(SCHEDULES.into_iter().find(|name| text.starts_with(name)).unwrap());
            }
        }
        self.counts
    }
}
