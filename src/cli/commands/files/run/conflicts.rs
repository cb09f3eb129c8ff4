//! Compares a line with the earlier payment that has its reference, and explains a difference, which is a *conflict*.
//!
//! A site compares the accounts, the amount and the refunded payment. It ignores notes and metadata, and cannot know the
//! total of a *refill*, which is a line of `--fill-to`. So `run` looks those up.

use std::collections::BTreeSet;

use futures_util::StreamExt as _;
use futures_util::stream::iter;

use super::earlier::serving_site;
use super::end::End;
use super::lines::TransferLine;
use super::series::named_reference;
use super::slice::{Homes, Slice};
use super::stretches::site_of;
use crate::client::{ClientError, NodeError, Outcome, Receipt, Referred};
use crate::ledger::{Approval, Metadata, PaymentPart};
use crate::types::number::DecimalMark;
use crate::types::shell::paxbank;
use crate::types::text::printable;
use crate::types::{AccountId, Amount, NodeId, Unit, sum};

pub(super) const LOOKUPS_IN_FLIGHT: usize = 8;

/// Maximum number of later payments of a series that a conflict lists.
const LISTED_MAX: u64 = 10;

/// The beginning of the note in which a refill records its total. Its entry only has the amount that was lacking.
const TOTAL_NOTE: &str = "fill to ";

/// Returns the note of a refill, by which a later run notices that the total of its line was changed.
pub(super) fn total_note(unit: Unit, total: Amount) -> String {
    format!("{TOTAL_NOTE}{}", unit.show(total))
}

/// The conflict of a line whose group has a row that was paid without it.
pub(super) const GROWN_GROUP: &str = "this group differs from the payments that have its references. Run the paid rows \
    unchanged, and pay only the new ones under a new name or new references";

/// A payment that was found by its reference.
pub(super) struct EarlierPayment {
    /// Entries of the accounts that have paid, one for each. Never empty.
    entries: Vec<Referred>,
    /// The site that has reported the payment.
    reported_by: NodeId,
}

impl EarlierPayment {
    /// Returns the payment of these payers, given the newest entries first. Prefers the same spelling of the reference,
    /// and then the oldest payment.
    pub(super) fn among(
        mut entries: Vec<Referred>,
        reported_by: NodeId,
        reference: &str,
        payers: &[AccountId],
    ) -> Option<Self> {
        let is_own =
            |entry: &&Referred| payers.iter().any(|payer| entry.from.whole() == *payer || entry.named.contains(payer));
        let own = entries.iter().filter(is_own);
        let chosen = own.max_by_key(|entry| entry.details.reference.as_deref() == Some(reference))?.clone();

        entries.retain(|entry| *entry == chosen || entry.is_same_payment(&chosen));
        Some(Self { entries, reported_by })
    }

    pub(super) fn first(&self) -> &Referred {
        &self.entries[0]
    }

    fn amount(&self) -> Amount {
        sum(self.entries.iter().map(|entry| entry.amount))
    }

    pub(super) fn amount_of(&self, payer: AccountId) -> Amount {
        sum(self.entries.iter().filter(|entry| entry.from.whole() == payer).map(|entry| entry.amount))
    }

    pub(super) fn refunded(&self) -> Amount {
        sum(self.entries.iter().filter_map(|entry| entry.refunded))
    }

    /// Returns true if the line counts as paid by this payment.
    pub(super) fn pays(&self, line: &TransferLine) -> bool {
        let parts: Vec<_> = self.entries.iter().map(|one| PaymentPart::new(one.from, one.to, one.amount)).collect();
        let has_amount = line.leg(0.into()).is_paid_by(&parts) || self.is_refunded_down_to(line);
        has_amount && self.first().details.refund_of == line.details.refund_of && !self.has_other_texts(line)
    }

    /// Returns true if this may be the refund of a line with several payees. Only its first entry has the reference.
    pub(super) fn may_begin(&self, line: &TransferLine) -> bool {
        let is_split_refund = line.details.is_refund() && line.triplets().nth(1).is_some();
        let is_same_refund = self.first().details.refund_of == line.details.refund_of && !self.has_other_texts(line);
        is_split_refund && is_same_refund && self.amount() < line.triplet.amount
    }

    /// Returns true if refunds have brought the payment down to the corrected amount of its line.
    fn is_refunded_down_to(&self, line: &TransferLine) -> bool {
        let [paid] = &self.entries[..] else { return false };
        let has_accounts = (paid.from.whole(), paid.to) == (line.triplet.from.whole(), line.triplet.to);
        let is_refunded = self.refunded() > Amount::ZERO && !paid.has_hidden_payers;
        let rest = paid.amount.checked_sub(self.refunded());
        line.is_exact() && has_accounts && is_refunded && rest == Some(line.triplet.amount)
    }

    /// Returns true if the note or the metadata shows that this is the payment of another row.
    fn has_other_texts(&self, line: &TransferLine) -> bool {
        let has_other_total = line.is_refill() && self.noted_total().is_some_and(|total| total != line.triplet.amount);
        let paid = &self.first().details;
        has_other_total
            || has_identifying_note(line) && paid.note != line.details.note
            || has_identifying_metadata(line) && paid.metadata != line.details.metadata
    }

    /// Returns the total in the note of a refill.
    fn noted_total(&self) -> Option<Amount> {
        let total = self.first().details.note.as_deref()?.strip_prefix(TOTAL_NOTE)?;
        // The bank may have got its unit after the refill.
        total.parse().ok().or_else(|| Unit::of(self.first().from).read_with(total, Some(DecimalMark::Point)).ok())
    }

    /// Describes the amount, and all else that may differ from the line: `50.00 EUR to ann@A ("rent")`.
    fn text(&self, line: &TransferLine) -> String {
        let Referred { from, to, details, .. } = self.first();
        let unit = Unit::of(*from);
        let other_refund = details.refund_of.filter(|payment| Some(*payment) != line.details.refund_of);

        let parts = [
            Some(unit.show(self.amount()).to_string()),
            (*to != line.triplet.to).then(|| format!(" to {to}")),
            other_refund.map(|payment| format!(", a refund of {payment}")),
            match &details.note {
                _ if line.series.is_none() => None,
                Some(note) => Some(format!(" (\"{}\")", printable(note))),
                None => line.details.note.is_some().then(|| " without a note".to_owned()),
            },
            (has_identifying_metadata(line) && details.metadata != line.details.metadata)
                .then(|| metadata_text(&details.metadata)),
            (self.refunded() > Amount::ZERO).then(|| format!(", of which {} came back", unit.show(self.refunded()))),
        ];
        parts.into_iter().flatten().collect()
    }

    /// Returns the command that refunds the difference, if the line may be a correction to a lower amount.
    fn refund_advice(&self, line: &TransferLine) -> Option<String> {
        let Referred { id, from, to, details, refunded, .. } = self.first();
        let is_correction = *to == line.triplet.to && !details.is_refund() && line.balancing.is_none();
        let excess = self.amount().checked_sub((*refunded)?)?.checked_sub(line.triplet.amount)?;
        if !is_correction || self.entries.len() > 1 || excess == Amount::ZERO {
            return None;
        }

        let unit = Unit::of(*from);
        let refund = paxbank("transfer").arg(to).arg(from.whole()).arg(unit.typed(excess)).option("for", id);
        Some(format!("take {} back with --for {id}: {refund}", unit.show(excess)))
    }
}

/// Returns true if the line has a note of its own, but no reference of its own. The note then tells it from a row that
/// had its place in an earlier try.
fn has_identifying_note(line: &TransferLine) -> bool {
    let is_own = |note: &str| !(line.is_refill() && note.starts_with(TOTAL_NOTE));
    line.series.is_some() && line.details.note.as_deref().is_some_and(is_own)
}

/// Like [`has_identifying_note`], for metadata.
fn has_identifying_metadata(line: &TransferLine) -> bool {
    line.series.is_some() && !line.details.metadata.is_empty()
}

fn metadata_text(metadata: &Metadata) -> String {
    let pairs: Vec<_> = metadata.iter().map(|(key, value)| format!("{key}={}", printable(value))).collect();
    if pairs.is_empty() { " without metadata".to_owned() } else { format!(" with {}", pairs.join(", ")) }
}

impl Homes {
    /// Completes the results of the lines whose references were used before, for the same payment or for another.
    pub(super) async fn compare_with_earlier(&self, slice: &Slice, lines: &[usize]) {
        let conflicts: Vec<_> = lines.iter().copied().filter(|index| slice.result(*index).is_conflict()).collect();

        // Until its note and its metadata are compared, a line must not count as paid, even if the run is interrupted.
        let mut unchecked = Vec::new();
        for &index in lines {
            let line = &slice.lines[index];
            let has_texts = line.is_refill() || has_identifying_note(line) || has_identifying_metadata(line);
            if has_texts && slice.result(index).earlier_id().is_some() {
                unchecked.push((index, slice.result(index).clone()));
                slice.end(index, End::uncompared("the run was interrupted"));
            }
        }
        let check =
            async |(index, end): (usize, End)| slice.end(index, self.check_texts(&slice.lines[index], end).await);
        iter(unchecked).for_each_concurrent(LOOKUPS_IN_FLIGHT, check).await;

        for home in conflicts.iter().map(|index| slice.home(*index)).collect::<BTreeSet<_>>() {
            // The settlement makes recent refunds visible. If it fails, the settled ones are reported.
            drop(self.client.settle(Some(home), self.within).await);
        }
        let explain = async |index: usize| slice.end(index, self.explain(&slice.lines[index], slice.is_group).await);
        iter(conflicts).for_each_concurrent(LOOKUPS_IN_FLIGHT, explain).await;
    }

    /// Returns the result of a line that its site has answered with a conflict.
    async fn explain(&self, line: &TransferLine, is_in_group: bool) -> End {
        let reference = line.details.reference.as_deref().unwrap_or_default();
        let unexplained = || {
            format!("{} has paid something else for the reference {}", line.triplet.from.whole(), printable(reference))
        };

        match self.paid_for(line, reference, site_of(line)).await {
            Ok(Some(paid)) if !paid.pays(line) => End::conflict(self.conflict_text(line, &paid).await),
            _ if is_in_group => End::conflict(GROWN_GROUP.to_owned()),
            Ok(Some(paid)) if paid.is_refunded_down_to(line) => self.result_of(line, &paid).await,
            Ok(_) => End::conflict(unexplained()),
            Err(error) => {
                End::conflict(format!("{}, and that payment cannot be looked up now: {error}", unexplained()))
            }
        }
    }

    /// Returns the result of a line that its site has reported as paid before, with the result `end`.
    async fn check_texts(&self, line: &TransferLine, end: End) -> End {
        let reference = line.details.reference.as_deref().unwrap_or_default();
        let site = match &end {
            End::PaidBefore(receipt) | End::Decided(receipt)
                if let Outcome::Approved(Approval { origin, height: None, .. }) = receipt.outcome =>
            {
                origin
            }
            _ => site_of(line),
        };

        match self.paid_for(line, reference, site).await {
            Ok(Some(paid)) if paid.has_other_texts(line) => End::conflict(self.conflict_text(line, &paid).await),
            // A client that may pay but not read has only the site's verdict.
            Ok(_) | Err(ClientError::Failed(_)) => end,
            Err(error) => End::uncompared(error),
        }
    }

    /// Returns the payment for which a payer of a line has used a reference. Only `site` knows an unsettled one.
    async fn paid_for(
        &self,
        line: &TransferLine,
        reference: &str,
        site: NodeId,
    ) -> Result<Option<EarlierPayment>, ClientError> {
        let payers: Vec<_> = line.payers().collect();
        let site = serving_site(&self.client, site);
        let found = self.client.referred_from(Some(site), reference, payers.clone(), self.within).await?;

        match EarlierPayment::among(found.told, found.node, reference, &payers) {
            None if found.node != site => Err(ClientError::Late(NodeError::Silent { node: site }.into())),
            paid => Ok(paid),
        }
    }

    /// Returns the result of a line that is not sent, because this payment has its reference.
    pub(super) async fn result_of(&self, line: &TransferLine, paid: &EarlierPayment) -> End {
        if !paid.pays(line) {
            return End::conflict(self.conflict_text(line, paid).await);
        }
        let Referred { id, from, .. } = *paid.first();
        let Some(approval) = self.client.approval_at(paid.reported_by, id, self.within).await else {
            return End::uncompared(format_args!("{} has not reported its entry", paid.reported_by));
        };

        let mut receipt = Receipt::new(Outcome::Approved(approval), Some(id));
        receipt.refunded = Some(paid.refunded());
        if line.balancing.is_none() {
            return End::PaidBefore(receipt.into());
        }
        receipt.payer = Some(from);
        receipt.amount = Some(paid.amount());
        if !self.flags.has_exact_amounts() {
            receipt.paid = receipt.amount;
        }
        End::Decided(receipt.into())
    }

    /// Describes what was paid in place of a line, and how to go on. No advice pays anything twice.
    pub(super) async fn conflict_text(&self, line: &TransferLine, paid: &EarlierPayment) -> String {
        let Referred { id, from, to, .. } = paid.first();
        let reference = printable(line.details.reference.as_deref().unwrap_or_default());
        if line.is_refill()
            && let Some(total) = paid.noted_total()
        {
            return format!(
                "{from} has used the reference {reference} to fill {to} to {}, with the id {id}. The changed line takes \
                 effect with the next reference",
                Unit::of(*from).show(total)
            );
        }

        let what = paid.text(line);
        let Some(place) = line.series else {
            return match paid.refund_advice(line) {
                Some(advice) => format!("paid as {what}; {advice}"),
                None => format!("paid as {what}, with the id {id}; nothing more is paid for this reference"),
            };
        };

        let later = self.later_payments(line, place.number).await;
        let is_single = later.is_empty() && !place.may_have_siblings;
        let refund = if is_single { paid.refund_advice(line) } else { None };
        format!(
            "the reference {reference} was paid as {what}, with the id {id}{later}. Restore the paid rows and move new \
             ones to the end, or pay only the missing rows under a new name{}",
            refund.map_or_default(|advice| format!(". If the amount was too high, {advice}"))
        )
    }

    /// Lists the payments of a series after the one with this number, as in `; #2 as 70.00 EUR`.
    async fn later_payments(&self, line: &TransferLine, number: u64) -> String {
        let name = self.flags.name().unwrap_or_default();
        let payers: Vec<_> = line.payers().collect();

        let mut list = String::new();
        for later in number + 1.. {
            let Ok(Some(reference)) = named_reference(name, line.triplet.to, later) else { break };
            let Some(paid) = self.search.at_home(&reference, &payers).await else { break };
            if later > number + LISTED_MAX {
                return list + "; and more";
            }
            list.push_str(&format!("; #{later} as {}", paid.text(line)));
        }
        list
    }
}
