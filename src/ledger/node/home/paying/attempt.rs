//! Finds out whether an order is approved, is refused, or has to wait for money (R9, L14, A2). Changes nothing.
//!
//! For example, Alice has 40 here and 50 at B, and pays 60 with a card as her second payer. By the money here alone,
//! the card would pay 20 although she has enough. So the home divides the price twice: by what the payers have at this
//! site, and by what they have at all sites. It pays if the two agree. Here they differ, so it fetches her money from
//! B, and she pays all 60.
//!
//! The order waits until a *collection* of the unsettled logs of all nodes shows that no more money will come, or until
//! its *patience* ends, which is the short time for which it waits for money that it can do without. A site that a
//! collection misses is *silent*. `attempt/shortage.rs` has these decisions.
//!
//! This file sees only *admitted orders*, whose deadlines, references and refunds are checked, so only money and the
//! states of accounts can still refuse them. A *leg* is one payment, hold, charge, release or refund, and the *bill* of
//! a leg lists the accounts that may pay it.

pub(super) mod coverage;
mod failover;
mod payable;
mod shortage;

use std::collections::{BTreeMap, BTreeSet};

use super::bill::{Bill, BillShare, Division, Need, ZeroTransfers, divide};
use super::patience::Stage;
use super::rules::{Judge, Judgement, Objection};
use super::{AdmittedOrder, pay_out};
use crate::ledger::last_debit::{DebitSearch, EndedWait};
use crate::ledger::node::home::advances::Advance;
use crate::ledger::node::home::references::ClaimVerdict;
use crate::ledger::node::home::successors::{CardLineage, Succession};
use crate::ledger::node::home::{ArrivalNumber, TransferAccounts};
use crate::ledger::refusal::Refusal;
use crate::ledger::{Action, Answer, Described, Details, Grounds, Leg, Price, Request, Split};
use crate::types::{AccountId, Amount, NodeId, sum};

/// Money at sites that could not be reached, by site.
pub(in crate::ledger::node::home) type OutOfReach = BTreeMap<NodeId, Amount>;

/// The events that an order has waited for.
#[derive(Clone, Copy, Default)]
pub(in crate::ledger::node::home) struct Waited<'a> {
    /// The number of the order, if it is pending.
    pub(in crate::ledger::node::home) number: Option<ArrivalNumber>,
    /// The nodes that a collection has missed, if one that began after the order arrived has just ended. Only such a
    /// collection shows that there is no more money (R9).
    pub(in crate::ledger::node::home) not_heard: Option<&'a BTreeSet<NodeId>>,
    /// Like `not_heard`, for the last such collection, whenever it ended.
    pub(super) last_not_heard: Option<&'a BTreeSet<NodeId>>,
    /// True if the order has waited so long that a site which was asked for its money may hang (S5).
    pub(super) is_hedging: bool,
    pub(in crate::ledger::node::home) stage: Stage,
    /// True if other sites were asked for the money so often that it will not come. A site with a full log
    /// never sends it.
    pub(super) has_asked_enough: bool,
}

impl<'a> Waited<'a> {
    /// Returns the events that an order had waited for before its search.
    pub(super) fn before_search(ended: &'a EndedWait) -> Self {
        let not_heard = ended.not_heard.as_ref();
        let stage = if ended.is_out_of_time { Stage::Over } else { Stage::Patience };
        Self { number: ended.number, not_heard, last_not_heard: not_heard, stage, ..Self::default() }
    }

    fn ended(&self) -> EndedWait {
        EndedWait { number: self.number, not_heard: self.not_heard.cloned(), is_out_of_time: self.is_impatient() }
    }

    fn is_impatient(&self) -> bool {
        self.stage != Stage::Patience
    }

    fn has_given_up(&self) -> bool {
        self.is_impatient() || self.has_asked_enough
    }
}

/// The result of an attempt.
pub(in crate::ledger::node::home) enum Attempt {
    /// The only request of a simple order passes as it is.
    Passes(TransferAccounts),
    /// The order is made with these entries.
    Approved(Plan),
    /// The leg at this position is refused for good, and the others with it.
    Refused { leg: usize, grounds: Grounds, facts: Box<Split> },
    /// Nothing is decided, and all clients get this answer.
    NotNow(Answer),
    /// The order waits for a settlement, which may bring this money or a missing account.
    Waits(Vec<Need>),
    /// The order cannot be decided before the service has searched for it again.
    NeedsSearch,
    /// The order cannot be decided before the service has completed this search (A16).
    NeedsLastDebits(Box<DebitSearch>),
}

/// The entries of an approved order, which are one group.
pub(in crate::ledger::node::home) struct Plan {
    pub(in crate::ledger::node::home) advances: Vec<Advance>,
    pub(in crate::ledger::node::home) legs: Vec<PlannedLeg>,
}

/// The entries of one leg. There is at least one.
pub(in crate::ledger::node::home) struct PlannedLeg {
    pub(in crate::ledger::node::home) entries: Vec<PlannedEntry>,
    /// The sites and the money that the leg has not reached.
    pub(super) facts: Split,
}

/// The entry of one payer, with the amount that it pays or holds.
pub(in crate::ledger::node::home) struct PlannedEntry {
    pub(in crate::ledger::node::home) request: Request,
    pub(in crate::ledger::node::home) action: Action,
    pub(in crate::ledger::node::home) details: Details,
}

impl PlannedEntry {
    pub(super) fn new(request: Request, details: Details) -> Self {
        Self { request, action: request.action(Some(&details)), details }
    }
}

/// An order whose bills are divided by the money at this site, and by the money at all sites.
struct DividedOrder<'a> {
    bills: Vec<Bill<'a>>,
    here: Division,
    anywhere: Division,
    /// The first bill with an account that does not exist, and that account.
    missing: Option<(usize, AccountId)>,
    last_not_heard: Option<&'a BTreeSet<NodeId>>,
}

impl DividedOrder<'_> {
    fn can_pay(&self) -> bool {
        self.missing.is_none() && self.here.short.is_none()
    }

    /// Returns true if the order can be paid in full, and money at other sites would change nothing.
    fn can_pay_in_full(&self) -> bool {
        self.can_pay() && !self.here.is_partial && self.here.amounts == self.anywhere.amounts
    }

    fn payers(&self) -> impl Iterator<Item = AccountId> {
        self.bills.iter().flat_map(|bill| &bill.shares).map(|share| share.request.from)
    }
}

impl Judge<'_> {
    /// Tries to decide an order.
    pub(super) fn attempt(&self, order: &AdmittedOrder<'_>, waited: Waited<'_>) -> Attempt {
        if let Err(refusal) = self.check_cards_are_empty(&order.legs) {
            return refusal;
        }

        // A refund may have to wait for a *claim*, which keeps other sites from refunding the same payment.
        let is_clear = match self.claims.check(self.local, self.links, &self.refunds, order, waited) {
            ClaimVerdict::Clear => true,
            ClaimVerdict::Waits => false,
            ClaimVerdict::Fails { leg, objection } => return objection.against(leg),
        };

        match self.attempt_with_money(order, waited) {
            Attempt::Passes(_) | Attempt::Approved(_) if !is_clear => Attempt::Waits(Vec::new()),
            waits @ Attempt::Waits(_) => self.plan_without_collection(order).map_or(waits, Attempt::Approved),
            attempt => attempt,
        }
    }

    /// Decides an order by the money and the states of its accounts.
    fn attempt_with_money(&self, order: &AdmittedOrder<'_>, waited: Waited<'_>) -> Attempt {
        // The fast path: most orders need no division.
        if let Some(attempt) = order.simple().and_then(|simple| self.attempt_simple(simple, waited)) {
            return attempt;
        }

        let bills = match self.make_bills(order) {
            Ok(bills) => bills,
            Err(attempt) => return attempt,
        };

        // Filling an account up to a total needs a collection first, because the payee may have received money that
        // this home does not know of (L17).
        if waited.last_not_heard.is_none() && order.legs.iter().any(|leg| leg.price == Price::FillTo) {
            return Attempt::Waits(Vec::new());
        }

        let divided = self.divide_order(bills, waited.last_not_heard);
        if let Some(leg) = find_over_limit(&divided) {
            let grounds = self.local.grounds(order.legs[leg].payment.request.from, Refusal::OverLimit);
            return Objection::Refused(grounds).against(leg);
        }

        if divided.can_pay_in_full() {
            return self.plan(&divided, &divided.here, Vec::new(), None);
        }
        if divided.payers().any(|payer| self.local.is_draining_payer(payer)) {
            // The other sites have the money, and this one must not take it back.
            return Attempt::NotNow(Answer::NotReady);
        }
        self.attempt_without_all_money(&divided, order.is_alone(), waited)
    }

    fn divide_order<'a>(&self, bills: Vec<Bill<'a>>, last_not_heard: Option<&'a BTreeSet<NodeId>>) -> DividedOrder<'a> {
        let silent = last_not_heard.unwrap_or(self.links.unheard());
        let here = |payer| {
            pay_out::cap_after_debts(self.local, &bills, payer, self.local.spendable(payer).unwrap_or_default(), silent)
        };

        DividedOrder {
            here: divide(self.local, &bills, here),
            anywhere: divide(self.local, &bills, |payer| self.reachable(&bills, payer, &BTreeSet::new())),
            missing: bills.iter().enumerate().find_map(|(at, bill)| Some((at, self.find_missing(bill)?))),
            last_not_heard,
            bills,
        }
    }

    /// Judges an order with one entry of a known amount. Returns `None` if the order lacks money and may have to stop
    /// waiting or to overdraw, which only the general path can decide.
    fn attempt_simple(&self, Described { request, details, .. }: &Described, waited: Waited<'_>) -> Option<Attempt> {
        let accounts = self.local.find_accounts(request.from, request.to);
        match self.judge_request(request, Some(details), accounts) {
            Judgement::Passes => Some(Attempt::Passes(accounts)),
            Judgement::Fails(objection) => Some(objection.against(0)),
            Judgement::Lacks
                if waited.not_heard.is_some() || waited.is_impatient() || self.local.mode.is_draining() =>
            {
                None
            }
            Judgement::Lacks if self.may_need_overdraft(request) => None,
            Judgement::Lacks => {
                let need = accounts.to.map(|_| Need { account: request.from, id: request.id, amount: request.amount });
                Some(Attempt::Waits(need.into_iter().collect()))
            }
        }
    }

    /// Returns true if a payer has an overdraft, and too little at all sites together.
    fn may_need_overdraft(&self, &Request { from, amount, .. }: &Request) -> bool {
        self.floats.overdraft_of(self.local, from).is_some()
            && self.local.whole_spendable(from, &BTreeSet::new()) < amount
    }

    /// Returns true if the chain shows money at connected sites with which the order would pass, and pay more than now.
    fn has_money_within_reach(&self, divided @ DividedOrder { bills, here, missing, .. }: &DividedOrder<'_>) -> bool {
        let unheard = self.links.unheard();
        let connected = divide(self.local, bills, |payer| self.reachable(bills, payer, unheard));

        // A customer does not wait for a site that may hang, only to make her overdraft smaller.
        let would_pass = connected.short.is_none()
            || self.is_enough(bills, &connected, unheard) && self.overdraw(divided).is_denied();
        missing.is_none() && would_pass && connected.amounts != here.amounts
    }

    /// Returns the entries for a division, unless the log has no room for them.
    fn plan(
        &self,
        divided: &DividedOrder<'_>,
        division: &Division,
        advances: Vec<Advance>,
        silent: Option<&BTreeSet<NodeId>>,
    ) -> Attempt {
        let planned = |(position, bill): (usize, &Bill<'_>)| PlannedLeg {
            entries: bill.entries(&division.amounts[position], ZeroTransfers::at_level(self.local.level())),
            facts: Split {
                out_of_reach: self.left_out_of_reach(divided, division, position, silent),
                not_heard: pay_out::missed_sites(self.local, bill.leg, divided.last_not_heard),
                ..Split::default()
            },
        };
        let legs: Vec<_> = divided.bills.iter().enumerate().map(planned).collect();

        // The remote part of a payer may have to be opened first.
        let room = |entry: &PlannedEntry| 1 + usize::from(self.local.spendable(entry.request.from).is_none());
        let entries = advances.len() + legs.iter().flat_map(|leg| &leg.entries).map(room).sum::<usize>();
        if !self.local.has_room_for(entries) {
            return Attempt::NotNow(Answer::Busy);
        }

        let plan = Plan { advances, legs };
        if !self.limited.plan_fits_daily_limits(self.local, &plan) || self.is_step_on_limited_loan(&plan) {
            let grounds = self.local.grounds(divided.bills[0].leg.payment.request.from, Refusal::SiteLimit);
            return Objection::Refused(grounds).against(0);
        }
        Attempt::Approved(plan)
    }

    /// Returns true if this is a limited site, and a plan holds the rest of a charge while one of its payers owes money.
    /// Voters count each such rest in full, so a long job would use up the site's daily limit (L21).
    fn is_step_on_limited_loan(&self, plan: &Plan) -> bool {
        let [charge, rest] = &plan.legs[..] else { return false };
        let (charged, held) = (&charge.entries[0], &rest.entries[0]);
        let is_step = charged.details.ends_hold()
            && charged.request.amount > Amount::ZERO
            && held.details.begins_hold()
            && held.request.to == charged.request.to;

        let mut entries = charge.entries.iter().chain(&rest.entries);
        let owes = |Request { from, id, amount, .. }: Request| {
            amount > Amount::ZERO
                && self.local.owed_by(from) > Amount::ZERO
                && self.ids.repetitions.repeated_ms(from, id).is_none()
        };
        is_step && self.limited.is_limited() && entries.any(|entry| owes(entry.request))
    }

    /// Returns what a payer can spend here, if the other sites that were heard send their money, and forward that of
    /// the cards that it has replaced.
    fn reachable(&self, bills: &[Bill<'_>], payer: AccountId, not_heard: &BTreeSet<NodeId>) -> Amount {
        let mut has = self.local.whole_spendable(payer, not_heard);
        if !not_heard.is_empty() {
            // A debt at a silent site can leave the whole account with less, and no site is asked for more (A6).
            has = has.min(self.local.whole_spendable(payer, &BTreeSet::new()));
        }

        let has = has.max(self.local.spendable(payer).unwrap_or_default());
        let has = pay_out::cap_after_debts(self.local, bills, payer, has, not_heard);

        // The money of a limited site's replacement may take days to arrive (T6).
        let is_confirmed = |step: Succession| !self.limited.is_unconfirmed(self.local, step.old, step.new);
        sum([has, CardLineage::along(self.local, payer, is_confirmed).unforwarded(self.local, not_heard)])
    }

    /// Returns what each payer needs here to pay its bills without the other payers, whose money may be at a site that
    /// hangs (S5).
    fn needs_for_whole_prices(&self, bills: &[Bill<'_>]) -> Vec<Need> {
        let lists = bills.iter().filter(|bill| bill.leg.has_choice_of_payers());
        let mut needs = BTreeMap::new();
        for Request { id, from, amount, .. } in lists.flat_map(|bill| &bill.shares).map(|share| share.request) {
            let need = needs.entry(from).or_insert(Need { account: from, id, amount: Amount::ZERO });
            need.amount = sum([need.amount, amount]).min(self.reachable(bills, from, &BTreeSet::new()));
        }
        needs.into_values().filter(|need| need.amount > Amount::ZERO).collect()
    }

    /// Returns the first payer that does not exist at any site, or else the first payee that does not exist.
    fn find_missing(&self, bill: &Bill<'_>) -> Option<AccountId> {
        let requests = || bill.shares.iter().map(|share| &share.request);
        let payer = requests()
            .map(|one| one.from)
            .find(|payer| self.local.usable_place(self.local.bank.whole_of(*payer)).is_none());
        let payee = requests().map(|one| one.to).find(|payee| self.local.usable_place(*payee).is_none());

        // This site has opened the payee's remote part, unless the account of that part is missing (A4).
        payer
            .map(|payer| payer.whole())
            .or(payee.map(|payee| if self.local.is_home_of(payee) { payee.whole() } else { payee }))
    }

    /// Returns the unreachable money of those payers of a leg that would have paid more if they could have used it.
    fn left_out_of_reach(
        &self,
        divided: &DividedOrder<'_>,
        division: &Division,
        leg: usize,
        silent: Option<&BTreeSet<NodeId>>,
    ) -> OutOfReach {
        let amounts = |division: &Division| division.amounts.get(leg).cloned().unwrap_or_default();
        let pairs = amounts(division).into_iter().zip(amounts(&divided.anywhere));
        let short = divided.bills[leg].shares.iter().zip(pairs).filter(|(_, (paid, wanted))| paid < wanted);

        let with_advance = |(share, (paid, _)): (&BillShare, (Amount, Amount))| {
            let here = sum([self.local.spendable(share.request.from).unwrap_or_default(), share.held]);
            (share.request.from, paid.saturating_sub(here))
        };
        self.out_of_reach(divided.bills[leg].leg, short.map(with_advance), silent, divided.last_not_heard)
    }

    /// Returns the money that the `payers` have at silent sites. Each payer comes with the advance that it is about to
    /// get. If the leg fills an account up to a total, that account's money counts too, because a silent site may have
    /// spent it. If a set of silent sites is `None`, all other sites count as silent.
    pub(super) fn out_of_reach(
        &self,
        leg: &Leg,
        payers: impl Iterator<Item = (AccountId, Amount)>,
        silent_for_payers: Option<&BTreeSet<NodeId>>,
        silent_for_payee: Option<&BTreeSet<NodeId>>,
    ) -> OutOfReach {
        let mut by_site = OutOfReach::new();
        if leg.is_simple() || leg.payment.details.is_refund() {
            return by_site;
        }

        let payee = (leg.price == Price::FillTo).then_some(((leg.payment.request.to, Amount::ZERO), silent_for_payee));
        for ((account, advance), silent) in payers.map(|payer| (payer, silent_for_payers)).chain(payee) {
            let balance = self.local.whole_balance(account);
            // Money that advances have already spent is not reported. A pay-out reports its debts separately instead.
            let mut spent = if leg.price.is_fixed() { sum([balance.owed, advance]) } else { Amount::ZERO };

            let is_silent = |site| site != self.local.me && silent.is_none_or(|silent| silent.contains(&site));
            let earlier = CardLineage::of(self.local, account).earlier_balances(self.local);
            for part in balance.parts.iter().chain(&earlier).filter(|part| is_silent(part.site)) {
                let there = sum([part.free(), self.local.book.rebalanced(part.account)]);
                let amount = there.saturating_sub(spent);
                spent = spent.saturating_sub(there);
                if amount > Amount::ZERO {
                    by_site.entry(part.site).and_modify(|at_site| *at_site = sum([*at_site, amount])).or_insert(amount);
                }
            }
        }
        by_site
    }

    /// Returns the refusal for lack of money. If other sites `have_withheld` money for which they were asked,
    /// they count as not heard (S7).
    fn insufficient_funds(
        &self,
        divided: &DividedOrder<'_>,
        spendable: Amount,
        not_heard: Option<&BTreeSet<NodeId>>,
        have_withheld: bool,
    ) -> Refusal {
        let mut not_heard = not_heard.cloned().unwrap_or_default();
        if have_withheld {
            not_heard.extend(divided.payers().flat_map(|payer| self.local.other_sites_with_money(payer)));
        }
        Refusal::InsufficientFunds { spendable, not_heard }
    }

    /// Returns the sites that have not responded while an order has waited, for a refusal without a collection (A2).
    ///
    /// These are the sites that have sent no PROMISE since the order arrived, or that cannot be heard now. A shop to
    /// which no voter has responded lists all sites.
    fn unresponsive_sites(&self, divided: &DividedOrder<'_>, waited: Waited<'_>) -> BTreeSet<NodeId> {
        let others = self.other_sites();
        let Some(order) = waited.number else { return others.collect() };
        let (responsive, mut silent): (BTreeSet<_>, BTreeSet<_>) =
            others.partition(|site| self.links.has_responded_since(*site, order));

        // The PROMISEs for a shop go to its voter. So the shop knows only which sites are off, and which have kept the
        // money that it has asked for. It has asked for none if all sites together have too little.
        if self.local.is_shop() && !responsive.is_empty() {
            let mut asked = BTreeSet::new();
            if divided.anywhere.short.is_none() {
                asked.extend(divided.payers().flat_map(|payer| self.local.other_sites_with_money(payer)));
            }
            silent.retain(|site| asked.contains(site) || self.links.is_out_of_reach(self.local, *site));
        }
        silent
    }

    /// Returns the sites that can send no funds now: those that were `not_heard`, and those that cannot be reached.
    fn unreachable_sites(&self, not_heard: &BTreeSet<NodeId>) -> BTreeSet<NodeId> {
        if self.links.expects_blocks(self.local) {
            not_heard | self.links.unheard()
        } else {
            self.other_sites().collect()
        }
    }

    fn other_sites(&self) -> impl Iterator<Item = NodeId> {
        self.local.bank.nodes().filter(|site| *site != self.local.me)
    }

    /// Returns the refusal of a leg by a site that has not heard all others (A2).
    fn cut_off(
        &self,
        DividedOrder { bills, anywhere, .. }: &DividedOrder<'_>,
        leg: usize,
        spendable: Amount,
        not_heard: BTreeSet<NodeId>,
    ) -> Refusal {
        let payers: BTreeSet<_> = bills[leg].shares.iter().map(|share| share.request.from).collect();
        let available = payers.iter().map(|payer| self.local.whole_spendable(*payer, &BTreeSet::new()));

        // The earlier legs of a group change that amount. For example, a raised hold gets the funds of the old one.
        let earlier = bills[..leg].iter().flat_map(|bill| &bill.shares);
        let own = earlier.filter(|share| payers.contains(&share.request.from));
        let released = own.map(|share| share.held.saturating_sub(share.request.amount));
        let total = match anywhere.short {
            Some(short) if short == leg => anywhere.total(leg),
            _ => sum(available.chain(released)).max(anywhere.total(leg)),
        };

        Refusal::CutOff { spendable, total, not_heard }
    }
}

/// Returns the first leg that would pay more than its client may pay at a time.
fn find_over_limit(DividedOrder { bills, anywhere, .. }: &DividedOrder<'_>) -> Option<usize> {
    (0..bills.len()).find(|leg| bills[*leg].leg.allowance.most.is_some_and(|most| anywhere.total(*leg) > most))
}

#[cfg(test)]
mod tests;
