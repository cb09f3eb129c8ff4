//! Explains lines of `paxbank run` whose account has already used their reference for another payment. Mostly, the file
//! was corrected after it was paid.
//!
//! A *refill* is a line of `--fill-to`: it pays what the payee lacks of a total.

use std::collections::BTreeSet;

use super::end::End;
use super::lines::TransferLine;
use super::slice::{Homes, Slice};
use crate::client::{ClientError, Outcome, Receipt, Referred};
use crate::input::triplets::Triplet;
use crate::ledger::{Approval, Price, Verdict};
use crate::types::number::DecimalMark;
use crate::types::shell::paxbank;
use crate::types::text::printable;
use crate::types::{AccountId, Amount, NodeId, TransferId, Unit};

/// The beginning of the note in which a refill records its total. Its entry only has the amount that was lacking.
const TOTAL_NOTE: &str = "fill to ";

/// Returns the note of a refill, by which a later run notices that the total of its line was changed.
pub(super) fn total_note(unit: Unit, total: Amount) -> String {
    format!("{TOTAL_NOTE}{}", unit.show(total))
}

/// Returns the total in the note of a refill.
fn noted_total(paid: &Referred) -> Option<Amount> {
    let total = paid.details.note.as_deref()?.strip_prefix(TOTAL_NOTE)?;
    // The bank may have got its unit after the refill.
    total.parse().ok().or_else(|| Unit::of(paid.from).read_with(total, Some(DecimalMark::Point)).ok())
}

/// Returns the result of a line whose reference was used for another payment. Only for *balancing* lines, whose amounts
/// the home chooses, such as refills.
fn reference_conflict(line: &TransferLine, paid: &Referred) -> End {
    let Referred { id, from, to, amount, .. } = paid;
    let unit = Unit::of(paid.from);
    let reference = printable(line.details.reference.as_deref().unwrap_or_default());
    let what = match noted_total(paid) {
        Some(total) => format!("to fill {to} to {}", unit.show(total)),
        None => format!("to pay {} to {to}", unit.show(*amount)),
    };
    End::conflict(format!(
        "{from} has used the reference {reference} {what}, with the id {id}. The changed line takes effect with the \
         next reference"
    ))
}

impl Homes {
    /// Looks up what was paid instead of these lines. Nothing more is paid for them, and no message advises to do so.
    pub(super) async fn explain(&self, slice: &Slice, lines: Vec<usize>) {
        let homes: BTreeSet<NodeId> = lines.iter().map(|index| slice.home(*index)).collect();
        for home in homes {
            // The settlement makes recent refunds visible. If it fails, the settled ones are reported.
            drop(self.client.settle(Some(home), self.within).await);
        }
        for index in lines {
            let line = &slice.lines[index];
            let Some(reference) = line.details.reference.as_deref() else { continue };
            let id = slice.transfer(index).0;
            let from = line.triplet.from;
            let reference = printable(reference);
            let end = match self.paid_for(line).await {
                Ok(Some(paid)) if line.balancing.is_some() => reference_conflict(line, &paid),
                Ok(Some(paid)) => self.compare_with_paid(&line.triplet, &paid).await,
                Ok(None) if self.approval(id, from).await.is_some() => End::conflict(format!(
                    "this run has paid an equal line without the reference {reference}, with the id {id}. If this is \
                     another payment, pay it in a file of its own"
                )),
                Ok(None) => End::conflict(format!("{from} has paid something else for the reference {reference}")),
                Err(error) => End::conflict(format!(
                    "{from} has paid something else for the reference {reference}, and that payment cannot be looked up now: {error}"
                )),
            };
            slice.end(index, end);
        }
    }

    /// Reports the refills among these lines that were made before, but to another total. Their home cannot tell.
    pub(super) async fn check_totals(&self, slice: &Slice, lines: Vec<usize>) {
        for index in lines {
            let line = &slice.lines[index];
            if line.balancing.as_ref().is_some_and(|order| order.price == Price::FillTo)
                && let Ok(Some(paid)) = self.paid_for(line).await
                && noted_total(&paid).is_some_and(|total| total != line.triplet.amount)
            {
                slice.end(index, reference_conflict(line, &paid));
            }
        }
    }

    /// Returns the payment for which a payer of a line has used its reference. Prefers the same spelling, and then the
    /// first payment.
    async fn paid_for(&self, line: &TransferLine) -> Result<Option<Referred>, ClientError> {
        let TransferLine { triplet, details, .. } = line;
        let reference = details.reference.as_deref().unwrap_or_default();
        let payers = line.triplets().map(|triplet| triplet.from);
        let found = self.client.referred_from(Some(triplet.from.home()), reference, payers, self.within).await?.told;
        let own = found.into_iter().filter(|paid| line.triplets().any(|triplet| paid.from == triplet.from));
        Ok(own.max_by_key(|paid| paid.details.reference == details.reference))
    }

    async fn approval(&self, id: TransferId, from: AccountId) -> Option<Approval> {
        match self.client.find_from(id, from, self.within).await.ok()?.of(from)?.verdict {
            Verdict::Approved(approval) => Some(approval),
            _ => None,
        }
    }

    /// Returns the result of a line, given the payment that has used its reference. The line counts as paid if refunds
    /// have brought that payment down to the line's amount. Otherwise it is a conflict.
    async fn compare_with_paid(&self, line: &Triplet, paid: &Referred) -> End {
        let Referred { id, from, to, amount, refunded, .. } = paid;
        let net_amount = refunded.and_then(|refunded| amount.checked_sub(refunded));
        if (*to, net_amount) == (line.to, Some(line.amount))
            && let Some(approval) = self.approval(*id, *from).await
        {
            let mut receipt = Receipt::new(Outcome::Approved(approval), Some(*id));
            receipt.refunded = *refunded;
            return End::PaidBefore(receipt.into());
        }
        let unit = Unit::of(*from);
        let whom = if *to == line.to { String::new() } else { format!(" to {to}") };
        let back = match refunded {
            Some(refunded) if *refunded > Amount::ZERO => format!(", of which {} came back", unit.show(*refunded)),
            _ => String::new(),
        };
        let too_much = net_amount.and_then(|net_amount| net_amount.checked_sub(line.amount));
        let advice = match too_much {
            Some(excess) if *to == line.to && excess > Amount::ZERO => {
                // The command has the amount as users type it.
                let sum = unit.show(excess);
                let typed = unit.typed(excess);
                let refund = paxbank("transfer").arg(to).arg(from).arg(typed).option("for", id);
                format!("; take {sum} back with --for {id}: {refund}")
            }
            _ => format!(", with the id {id}; nothing more is paid for this reference"),
        };
        End::conflict(format!("paid as {}{whom}{back}{advice}", unit.show(*amount)))
    }
}
