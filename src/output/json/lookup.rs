//! The outcome of an id, from the answers of all nodes. A payment with several payers is one outcome (L15).

use std::collections::BTreeSet;
use std::time::Duration;

use super::payment::{HeldMoney, OutcomeCode, OutcomeJson};
use super::split::SplitJson;
use super::{Code, Digits, ReasonJson};
use crate::client::{Client, ClientError, Findings, HoldState, Payer, Receipt, Refusal, Why};
use crate::ledger::{Action, Found, Verdict};
use crate::types::{AccountId, TransferId, UnitTable, nodes_text};
use crate::wire::remarks::MAY_BE_LOST;

/// Message for an id that is refused for one account, which may be only one payer of a paid list.
const NAME_ALL_PAYERS: &str =
    "Another account has paid with this id. If the payment had several payers, name them all.";

/// How much the answer of one site says about an id, the most telling first.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Rank {
    Approved,
    Pending,
    Refused,
    /// The site lacks the hold. The site of the hold knows more.
    NotHeld,
    /// The site has cancelled or forgotten the id, and knows no request with it.
    NeverSeen,
    /// The site had no freeze to end.
    NotFrozen,
}

fn rank(found: &Found) -> Rank {
    match found.verdict {
        Verdict::Approved(_) => Rank::Approved,
        Verdict::Pending => Rank::Pending,
        Verdict::Refused(_) if found.refusal() == Some(Refusal::NotHeld) => Rank::NotHeld,
        Verdict::Refused(_) if found.was_never_seen() => Rank::NeverSeen,
        Verdict::Refused(_) if found.refusal() == Some(Refusal::NotFrozen) => Rank::NotFrozen,
        Verdict::Refused(_) => Rank::Refused,
    }
}

impl OutcomeJson {
    /// Finds out the outcome of an id for the payers of one payment. There is at least one.
    ///
    /// # Errors
    /// [`ClientError`] if no node could be reached.
    pub(crate) async fn look_up(
        client: &Client,
        id: TransferId,
        payers: &[Payer],
        within: Duration,
    ) -> Result<Self, ClientError> {
        let all = client.search_id(id, payers[0], within).await?;
        let findings = client.narrow(&all, payers);
        let units = &client.known_units();
        let mut outcome = Self::of_findings(id, payers[0], &findings, units);
        match (outcome.outcome, outcome.from.and_then(|from| findings.of(from))) {
            (OutcomeCode::Approved, Some(found)) => {
                outcome.set_hold_state(client.state_of_whole_hold(&findings, found, within).await);
            }
            (OutcomeCode::Refused, _) if client.may_be_paid_by_others(payers, &all).await => {
                return Ok(Self::of_several(id, NAME_ALL_PAYERS, Self::payments_of_others(payers, &all, units)));
            }
            // Each payer of a list has the same refusal, or the same pending request.
            (_, Some(_)) if payers.len() > 1 => outcome.others.clear(),
            _ => {}
        }
        Ok(outcome)
    }

    /// Returns the result of a cancellation. `all` has the uses of the id, if they could be looked up.
    pub(crate) async fn of_cancelling(
        client: &Client,
        id: TransferId,
        named: AccountId,
        payers: &[Payer],
        receipt: &Receipt,
        all: Option<&Findings>,
    ) -> Self {
        let units = &client.known_units();
        let account = receipt.payer.unwrap_or(named);
        let mut outcome = Self::of(id, receipt, account, units).paid_by(Some(account));
        let Some(all) = all else { return outcome };
        let is_alike = |found: &&Found| matches!(found.verdict, Verdict::Approved(_)) == receipt.is_approved();
        if let Some(found) = all.of(account).filter(is_alike).map(|found| all.first_entry_with(found)) {
            outcome = outcome.described_by(found, units).of_all_payers(found, all);
        }
        match outcome.outcome {
            OutcomeCode::Refused if client.may_be_paid_by_others(payers, all).await => {
                Self::of_several(id, NAME_ALL_PAYERS, Self::payments_of_others(payers, all, units))
            }
            OutcomeCode::Refused => Self { others: Self::payments_of_others(payers, all, units), ..outcome },
            _ => outcome,
        }
    }

    /// Combines the answers of all nodes into the outcome of an id.
    ///
    /// A site is a node that can pay out of an account.
    ///
    /// Sites decide independently, so one approval counts more than the refusals of other sites, and refusals are only
    /// final if every site has responded. A retry gets the refusal of whichever site has decided (S10). But the home
    /// may still decide an id that another site has only cancelled, or a reopening that another site did not need.
    ///
    /// Two clients may use the same id for different accounts. Such payments have separate outcomes.
    pub(crate) fn of_findings(id: TransferId, payer: Payer, findings: &Findings, units: &UnitTable) -> Self {
        let is_final = |found: &Found| {
            rank(found) < Rank::NeverSeen || !found.from.is_remote_part() || matches!(payer, Payer::Part(_))
        };
        // Keep the most telling answer for each account, and all its approvals. A payment with several entries counts
        // once.
        let mut found: Vec<_> = findings.found.iter().collect();
        found.sort_by_key(|found| (found.from.whole(), rank(found), found.from.is_remote_part()));
        found.dedup_by(|other, first| other.from.whole() == first.from.whole() && rank(other) != Rank::Approved);
        found.retain(|found| findings.first_entry_with(found) == *found);
        // An id that was cancelled before it was used may belong to another account.
        let (unseen, seen): (Vec<_>, Vec<_>) = found.into_iter().partition(|found| found.was_never_seen());
        // Another site can have made a payment that this one refused. Only the home opens an account or sets its state.
        let may_be_paid_elsewhere = |found: &&Found| {
            rank(found) >= Rank::Refused && matches!(found.action(), Action::Transfer { .. } | Action::Hold { .. })
        };
        let is_sure = seen.iter().chain(&unseen).all(|found| is_final(found))
            && (findings.not_heard.is_empty() || !seen.is_empty() && !seen.iter().any(may_be_paid_elsewhere));
        let mut others: Vec<_> =
            seen.iter().chain(&unseen).map(|found| Self::found(found, units).of_all_payers(found, findings)).collect();
        let agree = others[..seen.len()].array_windows().all(|[first, second]| first.outcome == second.outcome);
        if others.is_empty() || !is_sure {
            return Self { others, ..Self::unseen(id, findings) };
        }
        if !agree {
            let why = "Several accounts have used this id, with different outcomes. Name the paying account.";
            return Self::of_several(id, why, others);
        }
        let first = others.remove(0);
        Self { others, ..first }
    }

    /// Turns the outcome of the first entry of a payment into that of the whole payment.
    fn of_all_payers(mut self, first: &Found, findings: &Findings) -> Self {
        let (Some(whole), Verdict::Approved(approval)) = (findings.receipt_with(first), &first.verdict) else {
            return self;
        };
        let amount = self.amount.and(whole.amount);
        self.terms.set_held(whole.amount);
        let seq = Some(approval.seq);
        let split = SplitJson::of(&whole);
        Self { seq, amount, amount_text: amount.map(Digits), split, ..self }.refunded(whole.refunded)
    }

    /// Returns the approved payments with an id that name none of these payers.
    fn payments_of_others(payers: &[Payer], all: &Findings, units: &UnitTable) -> Vec<Self> {
        let others = all.approved_for_others(payers).filter(|found| all.first_entry_with(found) == *found);
        others.map(|found| Self::found(found, units).of_all_payers(found, all)).collect()
    }

    /// Returns the outcome of an id that the named payers do not determine.
    fn of_several(id: TransferId, why: &str, others: Vec<Self>) -> Self {
        let reason = ReasonJson::new(Code::SEVERAL_PAYERS, Some(why.to_owned()));
        Self { others, ..Self::without_entry(id, OutcomeCode::Unknown, reason) }
    }

    pub(super) fn set_hold_state(&mut self, state: Option<HoldState>) {
        self.hold_state = state.map(|state| match state {
            HoldState::Open => HeldMoney::Open,
            HoldState::Charged { .. } => HeldMoney::Charged,
            HoldState::Ended => HeldMoney::Ended,
        });
        if let Some(HoldState::Charged { payment, amount }) = state {
            self.charged_by = Some(payment);
            self.charged = Some(amount);
            self.charged_text = Some(Digits(amount));
        }
    }

    /// Returns the outcome if no node that responded has approved the id. Only conclusive if all nodes have responded.
    fn unseen(id: TransferId, findings: &Findings) -> Self {
        let not_heard: BTreeSet<_> = findings.not_heard.keys().copied().collect();
        let missing = nodes_text(&not_heard);
        let reason = match (missing.is_empty(), findings.found.is_empty()) {
            (false, _) if findings.lost_stores().count() == not_heard.len() => {
                ReasonJson::new(&Why::Expired, Some(format!("At {missing}, {MAY_BE_LOST}.")))
            }
            (true, is_unseen) => {
                let seen = if is_unseen { "none has seen this id" } else { "the payment is not decided yet" };
                let why = format!("All relevant sites responded, and {seen}. It is safe to retry with the same id.");
                ReasonJson { not_heard: Some(not_heard), ..ReasonJson::new(Code::NOT_SEEN, Some(why)) }
            }
            (false, true) => {
                let why = format!("No site that responded has seen this id, but there is no answer from {missing}.");
                ReasonJson::not_all_heard(why, &not_heard)
            }
            (false, false) => {
                let why = format!("There is no answer from {missing}, which may have approved the request.");
                ReasonJson::not_all_heard(why, &not_heard)
            }
        };
        Self::without_entry(id, OutcomeCode::Unknown, reason)
    }
}

#[cfg(test)]
mod tests;
