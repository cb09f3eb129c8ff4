//! Decides an order for which this site has too little, or for which money at other sites would count (R9, A2, A10,
//! A15). Changes nothing.
//!
//! The decision depends on the order's [`Situation`], which says whether other sites may still send money. A
//! *collection* gets the unsettled logs of all nodes, and a site that it misses is *silent*.

use std::collections::BTreeSet;

use super::{Attempt, DividedOrder, Waited};
use crate::ledger::Split;
use crate::ledger::last_debit::DebitSearch;
use crate::ledger::node::home::advances::{Funding, OverdraftVerdict, empty_card};
use crate::ledger::node::home::paying::bill::{Division, Need, divide};
use crate::ledger::node::home::paying::patience::Stage;
use crate::ledger::node::home::paying::rules::Judge;
use crate::ledger::refusal::Refusal;
use crate::types::{AccountId, NodeId};

/// Whether other sites may still send money for an order.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Situation {
    /// Money may still come, so the order waits.
    Expecting,
    /// Money may still come, but the patience is over. The order pays with the money here if it can, and waits
    /// otherwise.
    Impatient,
    /// The order may be decided alone, and other sites are silent or slow. It may get advances (A5).
    CutOff,
    /// A collection has shown that the sites that it heard have no more to contribute.
    Exhausted,
    /// Other sites have the money, but have ignored too many requests for it (S7).
    Withheld,
}

impl Situation {
    fn of(is_alone: bool, silent: Option<&BTreeSet<NodeId>>, waited: Waited<'_>) -> Self {
        match silent {
            Some(silent) if is_alone && !silent.is_empty() => Self::CutOff,
            Some(_) => Self::Exhausted,
            None if !waited.has_given_up() => Self::Expecting,
            None if is_alone => Self::CutOff,
            None if waited.has_asked_enough => Self::Withheld,
            None => Self::Impatient,
        }
    }
}

/// An order that lacks money at this site, with the facts that decide it.
struct Shortage<'a> {
    divided: &'a DividedOrder<'a>,
    waited: Waited<'a>,
    situation: Situation,
    /// The division by the money here and at the sites that were heard, if a collection has just ended.
    reached: Option<Division>,
    /// The sites that this collection has missed. `None` unless the others have no more to contribute.
    silent: Option<&'a BTreeSet<NodeId>>,
    /// True if a till's order waits in any situation, rather than be refused or paid in part (A10).
    holds_out: bool,
}

impl Shortage<'_> {
    fn accepts(&self, division: &Division) -> bool {
        !self.holds_out || !division.is_partial
    }
}

impl Judge<'_> {
    /// Takes the first of these steps that applies to an order.
    pub(super) fn attempt_without_all_money(
        &self,
        divided: &DividedOrder<'_>,
        is_alone: bool,
        waited: Waited<'_>,
    ) -> Attempt {
        let shortage = self.assess(divided, is_alone, waited);
        let situation = shortage.situation;

        if self.awaits_part_of_payee(&shortage) {
            return Attempt::Waits(Vec::new());
        }

        if situation == Situation::CutOff
            && let Some(attempt) = self.pay_with_advances(&shortage)
        {
            return attempt;
        }

        if situation != Situation::Expecting && divided.can_pay() && shortage.accepts(&divided.here) {
            return self.plan(divided, &divided.here, Vec::new(), shortage.silent);
        }

        if shortage.holds_out || matches!(situation, Situation::Expecting | Situation::Impatient) {
            return Attempt::Waits(self.needs_of(&shortage));
        }

        // The overdraft comes last, because only the wait shows the funds and the debts at other sites (A15).
        match self.overdraw(divided) {
            OverdraftVerdict::Granted(Funding { division, advances }) => {
                self.plan(divided, &division, advances, shortage.silent)
            }
            OverdraftVerdict::NeedsLastDebits => {
                let cards = divided.payers().filter_map(|payer| empty_card(self.local, payer)).collect();
                Attempt::NeedsLastDebits(DebitSearch { cards, ended_wait: waited.ended() }.into())
            }
            OverdraftVerdict::Denied(_) => self.refuse(&shortage),
        }
    }

    fn assess<'a>(&self, divided: &'a DividedOrder<'a>, is_alone: bool, waited: Waited<'a>) -> Shortage<'a> {
        let DividedOrder { bills, here, missing, .. } = divided;
        let reached = waited
            .not_heard
            .map(|not_heard| divide(self.local, bills, |payer| self.reachable(bills, payer, not_heard)));

        let brings_more = |reached: &Division, not_heard: &BTreeSet<NodeId>| {
            missing.is_none() && reached.amounts != here.amounts && self.is_enough(bills, reached, not_heard)
        };
        let silent =
            waited.not_heard.filter(|not_heard| !reached.as_ref().is_some_and(|one| brings_more(one, not_heard)));

        Shortage {
            divided,
            waited,
            situation: Situation::of(is_alone, silent, waited),
            reached,
            silent,
            holds_out: is_alone && self.holds_out(divided, silent, waited),
        }
    }

    /// Returns true if a till's order goes on waiting rather than be refused or paid in part (A10).
    fn holds_out(&self, divided: &DividedOrder<'_>, silent: Option<&BTreeSet<NodeId>>, waited: Waited<'_>) -> bool {
        let can_improve = || self.has_money_within_reach(divided) || self.can_borrow_rest_after_fetching(divided);
        match waited.stage {
            _ if waited.has_asked_enough => false,
            // A connected site that has missed one collection may only be slow.
            Stage::Patience | Stage::Budget => silent.is_none() || can_improve(),
            Stage::Extension => can_improve(),
            Stage::Over => false,
        }
    }

    /// Returns true if the request to open the payee's part at another site may have come too late for the collection
    /// (A4).
    fn awaits_part_of_payee(&self, shortage: &Shortage<'_>) -> bool {
        let Some((_, part)) = shortage.divided.missing else { return false };
        let may_wait = shortage.holds_out || !shortage.waited.has_given_up();
        may_wait && self.local.is_missing_elsewhere(part) && self.has_heard_home_of(shortage, part)
    }

    fn has_heard_home_of(&self, shortage: &Shortage<'_>, account: AccountId) -> bool {
        shortage.silent.is_some_and(|silent| !silent.contains(&self.local.bank.home_of(account)))
    }

    fn missed_sites(&self, shortage: &Shortage<'_>) -> BTreeSet<NodeId> {
        shortage.silent.cloned().unwrap_or_else(|| self.unresponsive_sites(shortage.divided, shortage.waited))
    }

    /// Lends against the payers' funds at other sites, if that pays the order (A5, A13).
    fn pay_with_advances(&self, shortage: &Shortage<'_>) -> Option<Attempt> {
        let Shortage { divided, silent, .. } = *shortage;
        if divided.missing.is_some() {
            return None;
        }

        let usual = self.lend_now(&divided.bills).filter(|funding| funding.division.short.is_none());
        let usual_division = usual.as_ref().map_or(&divided.here, |funding| &funding.division);
        if let Some(plan) = self.plan_in_turn(divided, usual_division, &self.missed_sites(shortage), silent) {
            return Some(Attempt::Approved(plan));
        }

        let Funding { division, advances } = usual.filter(|funding| shortage.accepts(&funding.division))?;
        Some(self.plan(divided, &division, advances, silent))
    }

    /// Returns the money for which a waiting order asks the other sites.
    fn needs_of(&self, shortage: &Shortage<'_>) -> Vec<Need> {
        let DividedOrder { bills, here, anywhere, missing, .. } = shortage.divided;
        if missing.is_some() {
            return Vec::new();
        }

        let nobody = BTreeSet::new();
        let wanted = [Some((anywhere, &nobody)), shortage.reached.as_ref().zip(shortage.waited.not_heard)];
        let wanted = wanted.into_iter().flatten().filter(|(division, silent)| self.is_enough(bills, division, silent));
        let mut needs: Vec<_> = wanted.flat_map(|(division, _)| division.needs()).collect();

        let will_borrow = shortage.holds_out && self.can_borrow_rest_after_fetching(shortage.divided);
        if (will_borrow || shortage.waited.is_hedging && here.is_partial) && !needs.is_empty() {
            needs.extend(self.needs_for_whole_prices(bills));
        }
        largest_needs(needs)
    }

    /// Refuses an order, for a missing account or for lack of money.
    fn refuse(&self, shortage: &Shortage<'_>) -> Attempt {
        let Shortage { divided, waited, situation, silent, .. } = *shortage;
        let DividedOrder { bills, here, missing, .. } = divided;

        let short = match &shortage.reached {
            Some(reached) if situation == Situation::Exhausted => reached,
            _ => here,
        };
        let leg = missing.map(|(leg, _)| leg).or(short.short).unwrap_or_default();
        let spendable = short.total(leg);
        let refusal = match (missing, situation) {
            (Some((_, account)), _) => Refusal::UnknownAccount { account: *account },
            (None, Situation::CutOff) => self.cut_off(divided, leg, spendable, self.missed_sites(shortage)),
            (None, _) => {
                self.insufficient_funds(divided, spendable, waited.not_heard, situation == Situation::Withheld)
            }
        };
        let grounds = self.local.grounds(bills[leg].leg.payment.request.from, refusal);

        let facts = match missing {
            Some((_, account)) => {
                let is_silent = !self.has_heard_home_of(shortage, account.whole());
                Split { obstacle: self.obstacle_to_account(&grounds, is_silent), ..Split::default() }
            }
            None => self.obstacle_to(bills[leg].leg, bills.len() > 1, &grounds),
        };
        let facts = Split { out_of_reach: self.left_out_of_reach(divided, here, leg, silent), ..facts };
        Attempt::Refused { leg, grounds, facts: facts.into() }
    }
}

/// Keeps the largest need of each account. Later payers need more if the money of earlier ones is out of reach.
fn largest_needs(mut needs: Vec<Need>) -> Vec<Need> {
    needs.sort_by_key(|need| (need.account, std::cmp::Reverse(need.amount)));
    needs.dedup_by_key(|need| need.account);
    needs
}
