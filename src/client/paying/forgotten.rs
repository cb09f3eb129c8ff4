//! Finds the entries of a leg in the chain, if its site has forgotten them. A *leg* is one payment, hold or refund. It
//! has several entries if it names a list of payers.
//!
//! `cancelling.rs` has a simpler search. It finds one entry, and compares no details, which is enough for one payer and a
//! fixed price, without a refund or a hold to end.

use std::time::Duration;

use futures_util::future::BoxFuture;

use super::checked_leg::CheckedLeg;
use super::payments::Payment;
use super::sending::LegResult;
use crate::client::error::{Unknown, Why};
use crate::client::{Client, ClientError, Details, Findings, Outcome, Receipt, Refusal};
use crate::ledger::split::refund_part_id;
use crate::ledger::{Found, PaymentPart, Verdict};
use crate::types::{AccountId, Amount, TransferId, sum};

impl Client {
    /// Looks up the parts of an approved leg with a list, if its receipt lacks some.
    pub(super) fn complete_parts<'a>(
        &'a self,
        leg: &'a CheckedLeg,
        receipt: Receipt,
        within: Duration,
    ) -> BoxFuture<'a, Result<Receipt, ClientError>> {
        Box::pin(async move {
            let leg = receipt.payer.map_or_else(|| leg.clone(), |part| leg.at_site_of(part));
            let found = self.find_in_chain(&leg, receipt.id.unwrap_or(leg.id()), within).await?;
            if !found.is_approved() {
                return Ok(found);
            }
            // The receipt may be that of any one entry.
            let Receipt { outcome, paid, parts, refunded, .. } = found;
            let lacks_refunds = found.lacks_refunds && receipt.lacks_refunds;
            Ok(Receipt { outcome, paid, parts, refunded: refunded.max(receipt.refunded), lacks_refunds, ..receipt })
        })
    }

    /// Returns the receipt of a leg that is known to be made, and whose id has expired.
    #[cfg(feature = "cli")]
    pub(crate) async fn find_made(&self, leg: &CheckedLeg, within: Duration) -> Result<Receipt, ClientError> {
        let mut receipt = self.find_in_chain(leg, leg.id(), within).await?;
        receipt.add_amounts(leg);
        Ok(receipt)
    }

    /// Refuses the unknown legs of a group if another leg has expired without being executed.
    ///
    /// A home that still remembers the refusal of a leg does not search its chain, so that leg has no proof of its own.
    pub(crate) fn refuse_rest_of_group(&self, results: &mut [LegResult]) {
        let receipts = || results.iter().flatten();
        let is_never_executed = |receipt: &Receipt| receipt.refusal() == Some(Refusal::Expired);
        if receipts().any(Receipt::is_approved) || !receipts().any(is_never_executed) {
            return;
        }

        for receipt in results.iter_mut().flatten().filter(|receipt| matches!(receipt.outcome, Outcome::Unknown(_))) {
            *receipt = Receipt { payer: receipt.payer, ..self.never_executed() };
        }
    }

    /// Searches the chain for a leg whose id its site has forgotten.
    ///
    /// The outcome is never [`Why::Expired`]. Callers would search again, for a payment of the whole price, and take
    /// the payment of a part for a conflict.
    pub(in crate::client) fn find_in_chain<'a>(
        &'a self,
        leg: &'a CheckedLeg,
        id: TransferId,
        within: Duration,
    ) -> BoxFuture<'a, Result<Receipt, ClientError>> {
        Box::pin(async move {
            let Payment { from, amount, .. } = leg.payment;
            let unknown = |last| Receipt::from(Outcome::Unknown(Unknown { id, why: Why::Deadline { within, last } }));
            let ids_from_ms = self.ids_from_ms(from.home()).await;

            let mut entries = Vec::new();
            let mut kept_may_be_outdated = false;
            // The entries of a refund have one payer, and an id each.
            let ids = if leg.is_refund() { leg.transfers().count() } else { 1 };
            for index in 0..ids {
                let findings = match self.find_forgotten(refund_part_id(id, index), from, within).await {
                    Ok(findings) => findings,
                    Err(error) => return Ok(unknown(error.node_error())),
                };
                let found = approved_entries(leg, &findings);
                // A missing entry proves nothing unless the payer's home has searched its whole chain.
                if found.is_empty() && !self.is_absent(&findings, from) {
                    return Ok(Receipt { ids_from_ms, ..unknown(findings.not_heard.into_values().next()) });
                }

                kept_may_be_outdated |= leg.can_be_refunded() && !self.has_heard_payee(&findings, leg.payment.to);
                let is_over = found.is_empty();
                entries.extend(found);
                if is_over || sum(entries.iter().map(|found| found.amount)) >= amount {
                    break;
                }
            }

            let Some(&Verdict::Approved(approval)) = entries.first().map(|found| &found.verdict) else {
                return Ok(Receipt { ids_from_ms, ..self.never_executed() });
            };
            let parts: Vec<_> = entries.iter().map(|one| PaymentPart::new(one.from, one.to, one.amount)).collect();
            if !is_same_kind(&leg.payment.details, &entries[0]) || !leg.is_paid_by(&parts) {
                return Err(ClientError::Conflict(id));
            }

            let paid = sum(parts.iter().map(|part| part.amount));
            // Entries of 0 only name a payer. The first one is kept all the same.
            let paying =
                parts.into_iter().enumerate().filter(|(index, part)| part.amount > Amount::ZERO || *index == 0);
            let parts = paying.map(|(_, part)| part).filter(|_| !leg.others.is_empty()).collect();
            let refunded = entries.iter().filter_map(|found| found.refunded).reduce(|one, other| sum([one, other]));
            let payer = Some(entries[0].from).filter(|payer| !leg.payers().any(|named| named == *payer));

            let receipt = Receipt::from(Outcome::Approved(approval)).for_request(id);
            let receipt = Receipt { id_known: true, kept_may_be_outdated, ..receipt };
            Ok(Receipt { payer, paid: Some(paid), parts, refunded, lacks_refunds: refunded.is_none(), ..receipt })
        })
    }
}

/// Returns true if an entry is a hold like the request with its id, and has the refunded payment and the hold that the
/// request names. A request that names none only asks for the outcome (R10).
fn is_same_kind(asked: &Details, entry: &Found) -> bool {
    let made = entry.details.clone().unwrap_or_default();
    let fits = |asked: Option<TransferId>, made| asked.is_none() || asked == made;
    // A node reports the details together with the time, or neither.
    let is_related =
        entry.time_ms.is_none() || fits(asked.refund_of, made.refund_of) && fits(asked.from_hold, made.from_hold);
    is_related && entry.is_hold == asked.is_hold(entry.amount)
}

/// Returns the approvals of an id for the debit accounts of a payment, in their order. Another site than the named one
/// may have paid a reference, or ended or replaced a hold.
fn approved_entries(leg: &CheckedLeg, findings: &Findings) -> Vec<Found> {
    let ended_hold = leg.payment.details.from_hold.or(leg.kind.replaced_hold());
    let any_site = leg.payment.details.is_invoice() || ended_hold.is_some();
    let approval_of = |payer: AccountId| {
        let approved = findings.found.iter().filter(|found| matches!(found.verdict, Verdict::Approved(_)));
        let own = approved.filter(|found| found.from == payer || any_site && found.from.whole() == payer.whole());
        own.min_by_key(|found| found.from != payer).cloned()
    };
    let mut entries: Vec<_> = leg.payers().filter_map(approval_of).collect();
    entries
        .sort_by_key(|found| if let Verdict::Approved(approval) = found.verdict { Some(approval.seq) } else { None });
    entries
}
