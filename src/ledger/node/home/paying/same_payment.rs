//! Compares a request with an earlier payment that has used its reference (R15). A retry has the payers, the payee, the
//! amount, the refunded payment and the hold of the first try. Any other request is a conflict.
//!
//! Equal amounts are not always required. A card with 30 is asked for up to 50, and its entry records only the 30 that
//! it paid. The retry again says "up to 50", and must get that payment. A request for up to 29 is a conflict, because
//! it could not have paid 30.
//!
//! Logs and blocks have neither the price nor the list of payers of a *leg*, which is one payment as a client asks for
//! it. So the test is whether the leg could have made the entries that were found (L14, L15).

use super::earlier::{Earlier, Recognized};
use super::known_ids::KnownIds;
use crate::ledger::node::home::references::References;
use crate::ledger::node::home::{LocalBank, holds};
use crate::ledger::requests::payment_entries::pays;
use crate::ledger::{Answer, Described, Leg, Memory, PaymentPart, Source, Used};
use crate::types::sum;

impl Leg {
    /// Returns the request of this leg that has the payer and the payee of an entry, at whichever site.
    pub(super) fn share_for(&self, entry: &PaymentPart) -> Option<&Described> {
        self.shares().find(|share| entry.is_between(share.request.from, share.request.to))
    }

    pub(super) fn is_paid_by(&self, entries: &[PaymentPart]) -> bool {
        let named = self.shares().map(|share| (share.request.from, share.request.to));
        pays(entries, named, self.payment.request.amount, self.least_paid())
    }
}

/// The records in which a home finds the payment that has used a reference.
pub(super) struct Comparison<'a> {
    pub(super) local: &'a LocalBank,
    pub(super) references: &'a References,
    pub(super) memory: &'a Memory,
    pub(super) ids: KnownIds<'a>,
}

impl Comparison<'_> {
    /// Returns the fate of a leg whose reference one of its payers has used, or may have used.
    pub(super) fn recognize_reference(&self, leg: &Leg) -> Option<Recognized> {
        let compared = self.uses_of(leg).and_then(|uses| match uses[..] {
            [] => self.check_key_is_unused(leg).map(|()| None),
            _ => self.compare(leg, &uses).map(Some),
        });
        compared.unwrap_or_else(|answer| Some(Earlier::Undecided(answer).into()))
    }

    /// Returns the entries of one payment for which payers of a leg have used its reference, in the order of their log.
    fn uses_of(&self, leg: &Leg) -> Result<Vec<Used>, Answer> {
        let uses = leg.payers().filter_map(|share| self.references.earlier_use(self.local, share).transpose());
        let mut uses: Vec<_> = uses.collect::<Result<_, _>>()?;

        let payment_of = |used: &Used| (used.id, self.local.bank.home_of(used.from));
        // If two sites have paid the reference (S11), prefer the payment that this site has made under the leg's id.
        let own = (leg.payment.request.id, self.local.me);
        let chosen = uses.iter().map(payment_of).min_by_key(|payment| *payment != own);

        uses.retain(|used| Some(payment_of(used)) == chosen);
        uses.sort_by_key(|used| used.seq);
        Ok(uses)
    }

    /// Fails if the reference of a leg is a key that one of its payers has used beside another reference (K4).
    fn check_key_is_unused(&self, leg: &Leg) -> Result<(), Answer> {
        leg.key_questions.iter().try_for_each(|Described { request, details, past, .. }| {
            self.references.find_use(self.local, request.from, details, past)?.map_or(Ok(()), |_| Err(Answer::Conflict))
        })
    }

    /// Returns the payment with these entries if the leg is a retry of it, and fails otherwise.
    fn compare(&self, leg: &Leg, uses: &[Used]) -> Result<Recognized, Answer> {
        let first = uses[0];
        let Described { request, details, .. } = &leg.payment;
        let refunds = first.refund_of.map_or_default(|_| self.ids.refund_entries(first.id, first.from));
        // If the home has forgotten a refund to several payers, the index gives only its first entry. The client looks
        // up the others.
        let may_lack_entries = leg.is_split_refund() && refunds.is_empty();
        let entries = match refunds.is_empty() {
            true => uses.iter().map(|used| PaymentPart::new(used.from, used.to, used.amount)).collect(),
            false => refunds,
        };

        let paid = sum(entries.iter().map(|entry| entry.amount));
        let has_entries = match may_lack_entries {
            true => paid <= request.amount && leg.share_for(&entries[0]).is_some(),
            // The second condition catches a retry that omits one of the original payers. It would otherwise be told
            // that part of the price is still unpaid.
            false => leg.is_paid_by(&entries) && paid >= first.total.min(request.amount),
        };

        let is_retry = has_entries
            && first.refund_of == details.refunded_payment(request.amount)
            && self.has_source(&first, Source::of(details, request.amount));
        if is_retry { Ok(Recognized { earlier: Earlier::PaidBefore(first), entries }) } else { Err(Answer::Conflict) }
    }

    /// Returns true if the money of an entry came from this source, as far as the home can tell.
    ///
    /// An index of release 0.6.0 lacks the hold of a payment, and so does any index for a refund out of a hold.
    fn has_source(&self, used: &Used, source: Source) -> bool {
        if used.source != Source::Unrecorded {
            return used.source == source;
        }

        // The index has not recorded the source (R15), so fall back on the memory of the id.
        if used.seq > self.memory.holds_unknown_up_to()
            && let Some((content, _)) = self.memory.find_own(self.local.bank.balances(), (used.id, used.from))
        {
            return source == content.ended_hold().map_or(Source::Balance, Source::Hold);
        }

        // A hold that is still open cannot have been the source, because the payment would have ended it.
        let Source::Hold(hold) = source else { return true };
        !holds::holds_about(self.local, used.from).iter().any(|((_, open), _)| *open == hold)
    }
}
