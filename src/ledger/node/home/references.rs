//! References and refunds (R15). A *reference* is an idempotency key that the client chooses, such as an order number.
//! An account uses each reference once, and the refunds of a payment never add up to more than the payment.
//!
//! Both rules need earlier payments and their *details*, such as the reference. A node keeps the latest ones in memory.
//! The others are in the *index* on disk, which is queried before a request arrives here: the request brings the result
//! as its [`Past`], with the height that the index has `reached`. That result only counts if no block is missing
//! between the index and the memory.
//!
//! A *part* is the money of an account at one site, and the *whole* is the account that it belongs to. A [`Described`]
//! is the request for one payer, with its details and its `Past`.

mod claims;
mod recent_entries;
mod refunds;
mod site_references;
mod site_refunds;

use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet};

use super::LocalBank;
use crate::ledger::requests::answers::RepeatedEntry;
use crate::ledger::{
    Answer, Bank, Described, Details, Extras, Leg, Operation, PackMark, Paid, Past, PaymentPart, Request, Used,
};
use crate::types::{AccountId, Amount, Height, Seq, TransferId, sum};
pub(super) use claims::{ClaimChange, ClaimOwner, ClaimVerdict, Claims};
use recent_entries::{RecentEntries, RecentEntry};
pub(super) use refunds::Refunds;
pub(super) use site_references::PaidElsewhere;
use site_references::SiteReferences;
use site_refunds::SiteRefunds;

/// Number of settled payments with details that stay in memory. They must cover the second by which the index lags.
pub(super) const KEPT: usize = 65_536;

/// Like [`KEPT`], for payments of other sites that are more than [`KEPT_BLOCKS`] blocks old. A quiet bank would
/// otherwise keep months of payments that have long been in the index.
const KEPT_IF_OLD: usize = 4_096;
const KEPT_BLOCKS: u64 = 16_384;

/// Returns true if a table of other sites' settled payments, with this length and range of heights, must drop its
/// oldest one.
fn should_forget_oldest(len: usize, oldest: Option<Height>, newest: Option<Height>) -> bool {
    let is_old = oldest.zip(newest).is_some_and(|(oldest, newest)| newest.0.saturating_sub(oldest.0) > KEPT_BLOCKS);
    len > if is_old { KEPT_IF_OLD } else { KEPT }
}

impl Described {
    /// Returns the key of the reference that the payer uses with this request.
    pub(super) fn reference_key(&self) -> Option<Cow<'_, str>> {
        if self.details.uses_reference(self.request.amount) { self.details.reference_key() } else { None }
    }

    fn refund_key(&self) -> Option<RefundKey> {
        let Self { request, details, .. } = self;
        let payment = details.refunded_payment(request.amount)?;
        Some(RefundKey {
            payee: details.refunded_payee(request.from),
            payment,
            payer: details.refunded_payer(request.to).whole(),
        })
    }
}

/// Identifies the refunds of one payment to one payer. `payer` is the whole account, whichever site has paid.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
struct RefundKey {
    payee: AccountId,
    payment: TransferId,
    payer: AccountId,
}

/// The latest payments with details.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) struct References {
    /// All of this home's payments with details above this height are in memory, including the unsettled ones.
    since: Height,
    recent: RecentEntries,
    /// Number of payments at the front of `recent` that are settled. Only these can be forgotten.
    settled: usize,
    /// Refunds by refunding account and refunded payment. `to` is the payer of that payment.
    refunds: BTreeMap<(AccountId, TransferId), Vec<Used>>,
    /// The marks of the payments in `recent` that have changed packs (P5).
    pack_marks: BTreeMap<Seq, PackMark>,
    /// True if a remote part has made one of the payments. Only then can another part of an account have used a
    /// reference.
    has_remote_parts: bool,
    /// References that other homes have used.
    of_sites: SiteReferences,
    /// Refunds that other homes have made, and refunds of sales that another shop's account received (C6).
    site_refunds: SiteRefunds,
}

/// References and refunds of pending requests.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(super) struct Reserved {
    /// References by the payer's whole account.
    references: BTreeSet<(AccountId, Box<str>)>,
    refunds: BTreeMap<RefundKey, Amount>,
}

impl Reserved {
    /// Reserves the reference and the refunded amount of a request.
    pub(super) fn reserve(&mut self, share: &Described) {
        self.references.extend(share.reference_key().map(|reference| (share.request.from.whole(), reference.into())));
        if let Some(key) = share.refund_key() {
            let waiting = self.refunds.entry(key).or_default();
            *waiting = sum([*waiting, share.request.amount]);
        }
    }

    /// Releases what a request has reserved.
    pub(super) fn release(&mut self, share: &Described) {
        if let Some(reference) = share.reference_key() {
            self.references.remove(&(share.request.from.whole(), reference.into()));
        }
        if let Some(key) = share.refund_key() {
            let reserved = self.reserved_for_same_payment(share);
            match reserved.checked_sub(share.request.amount).filter(|left| *left > Amount::ZERO) {
                Some(left) => self.refunds.insert(key, left),
                None => self.refunds.remove(&key),
            };
        }
    }

    /// Returns true if any part of `account` has reserved the reference of these details.
    pub(super) fn has_reference(&self, account: AccountId, details: &Details) -> bool {
        !self.references.is_empty()
            && details
                .reference_key()
                .is_some_and(|reference| self.references.contains(&(account.whole(), reference.into())))
    }

    /// Returns true if the reference that a request would use is reserved.
    pub(super) fn has_reference_of(&self, Described { request, details, .. }: &Described) -> bool {
        details.uses_reference(request.amount) && self.has_reference(request.from, details)
    }

    /// Returns the reserved refunds of the same payment to the same payer.
    fn reserved_for_same_payment(&self, refund: &Described) -> Amount {
        refund.refund_key().and_then(|key| self.refunds.get(&key)).copied().unwrap_or_default()
    }
}

impl References {
    /// Creates the references of a home with an empty log, whose chain has this height.
    pub(super) fn since(height: Height) -> Self {
        Self {
            since: height,
            recent: RecentEntries::default(),
            settled: 0,
            refunds: BTreeMap::new(),
            pack_marks: BTreeMap::new(),
            has_remote_parts: false,
            of_sites: SiteReferences::default(),
            site_refunds: SiteRefunds::default(),
        }
    }

    /// Remembers the keys of a newly approved entry, and its amount if it is a refund.
    pub(super) fn add_approved(&mut self, seq: Seq, operation: &Operation, details: &Details) {
        let used @ Used { from, to, .. } = Used::new(seq, operation, details);
        self.has_remote_parts |= from.is_remote_part();

        if details.is_for_other_shop() {
            self.site_refunds.add(used, details);
        } else if let Some(payment) = used.refund_of {
            self.refunds.entry((from, payment)).or_default().push(Used { to: details.refunded_payer(to), ..used });
        }
        if let Some(mark) = details.pack_mark() {
            self.pack_marks.insert(seq, mark);
        }
        self.recent.push(used, &operation.action, details);
    }

    /// Records the height of the block that settled these entries.
    pub(super) fn mark_settled(&mut self, own: &Extras, height: Height) {
        // A log is settled in order, so the block's entries are the oldest unsettled ones in `recent`.
        for _ in own.all_details() {
            let Some(RecentEntry { used, .. }) = self.recent.get_mut(self.settled) else { break };
            used.height = Some(height);

            // A refund has a second copy in `refunds`.
            if let Some(payment) = used.refund_of
                && let Some(refunds) = self.refunds.get_mut(&(used.from, payment))
            {
                for refund in refunds.iter_mut().filter(|refund| refund.seq == used.seq) {
                    refund.height = used.height;
                }
            }
            self.settled += 1;
        }

        while self.settled > KEPT {
            self.forget_oldest();
        }
    }

    fn forget_oldest(&mut self) {
        let Some(RecentEntry { used, .. }) = self.recent.get_mut(0) else { return };
        self.settled -= 1;
        self.since = self.since.max(used.height.unwrap_or_default());

        if let Some(key) = used.refund_of.map(|payment| (used.from, payment))
            && let Some(refunds) = self.refunds.get_mut(&key)
        {
            refunds.retain(|refund| refund.seq != used.seq);
            if refunds.is_empty() {
                self.refunds.remove(&key);
            }
        }

        self.pack_marks.remove(&used.seq);
        self.recent.remove_oldest();
    }

    /// Returns the payment for which an account, or else another of its parts, used a reference (S10). Fails if
    /// blocks are missing between the index and the memory.
    fn find_used(&self, bank: &Bank, account: AccountId, key: &str, past: &Past) -> Result<Option<Used>, Answer> {
        // Look in this order: the account in memory, the index, its other parts at this home, and other sites.
        if let Some(used) = self.recent.find(account, key) {
            return Ok(Some(used));
        }
        if past.reached < self.since {
            return Err(Answer::NotReady);
        }

        // A node that has taken over another node's accounts can have several parts of one account (R18).
        let at_this_home = || {
            let whole = (self.has_remote_parts || account.is_remote_part()).then(|| bank.whole_of(account))?;
            // An account that is not in the chain has no parts.
            bank.balance(whole)?;
            whole.at_each(bank.watermarks().keys().copied()).find_map(|part| self.recent.find(part, key))
        };
        match past.used.or_else(at_this_home) {
            Some(used) => Ok(Some(used)),
            None => self.of_sites.find_used(bank, account, key, past),
        }
    }

    /// Returns the latest refunds of a payment to `payee`, by any site.
    fn refunds_of(&self, payee: AccountId, payment: TransferId) -> impl Iterator<Item = &Used> {
        let of_sites = self.site_refunds.of(payee, payment).iter().map(|refund| &refund.used);
        self.refunds.get(&(payee, payment)).into_iter().flatten().chain(of_sites)
    }

    /// Returns the part of `paid` that no approved refund has given back. Fails if the index is too far behind.
    fn left_to_refund(
        &self,
        bank: &Bank,
        Described { request, details, past, .. }: &Described,
        paid: Option<Paid>,
    ) -> Result<Option<Amount>, Answer> {
        if past.reached < self.since.max(self.site_refunds.since()) {
            return Err(Answer::NotReady);
        }
        let Some((paid, payment)) = paid.zip(details.refund_of) else { return Ok(None) };

        let recent = self.refunds_of(details.refunded_payee(request.from), payment);
        // Another account may have paid under the same id.
        let payer = bank.whole_of(details.refunded_payer(request.to));
        let recent = recent.filter(|refund| bank.whole_of(refund.to) == payer);
        // `paid.refunded` comes from the index, and has the refunds up to the height `reached` already.
        let recent = recent.filter(|refund| refund.height.is_none_or(|height| height > past.reached));

        let refunded = sum(recent.map(|refund| refund.amount).chain([paid.refunded]));
        Ok(Some(paid.amount.checked_sub(refunded).unwrap_or_default()))
    }

    /// Checks that a retry matches the payment (*leg*) that was approved under its id: a hold must have the same end
    /// time, and a refund must name the same payment.
    ///
    /// A leg that names neither passes: its client only asks for the outcome.
    pub(super) fn check_details(&self, local: &LocalBank, leg: &Leg) -> Result<(), Answer> {
        let Described { request, details, past, .. } = &leg.payment;
        if let Some(until_ms) = details.until_ms {
            let held = leg.shares().find_map(|share| local.open_hold((share.request.from, request.id)));
            return if held.is_none_or(|held| held.until_ms == until_ms) { Ok(()) } else { Err(Answer::Conflict) };
        }

        let Some(payment) = details.refunded_payment(request.amount) else { return Ok(()) };
        let was_refunded_by_this = |Described { details, past, .. }: &Described| {
            let mut recent = self.refunds_of(details.refunded_payee(request.from), payment);
            recent.any(|refund| refund.id == request.id) || past.paid.is_some_and(|paid| paid.by_this)
        };
        match leg.shares().any(was_refunded_by_this) {
            true => Ok(()),
            false if past.reached < self.since => Err(Answer::NotReady),
            false => Err(Answer::Conflict),
        }
    }

    /// Returns the payment for which the payer has used the reference of a request.
    ///
    /// # Errors
    /// The answer to the client if the index is too far behind to tell.
    pub(super) fn earlier_use(&self, local: &LocalBank, described: &Described) -> Result<Option<Used>, Answer> {
        // Without a reference, only the id of a replaced card's payment can have been found (C12).
        let Some(reference) = described.reference_key() else { return Ok(described.past.used) };
        self.find_used(&local.bank, described.request.from, &reference, &described.past)
    }

    /// Returns the entry for which an account has used the first key in these details. Fails like
    /// [`Self::earlier_use`].
    pub(super) fn find_use(
        &self,
        local: &LocalBank,
        account: AccountId,
        key: &Details,
        past: &Past,
    ) -> Result<Option<Used>, Answer> {
        let Some((key, _)) = key.keys(Amount::ZERO).next() else { return Ok(None) };
        self.find_used(&local.bank, account, &key, past)
    }

    /// Returns the refunds of an entry of the payment `id` that this home still remembers. Its tills may have
    /// made some out of another account than the one that was paid (C6).
    fn recent_refunds(
        &self,
        local: &LocalBank,
        id: TransferId,
        paid: PaymentPart,
    ) -> BTreeMap<(AccountId, Seq), Amount> {
        let refunds = self.refunds_of(paid.to, id);
        let own = refunds.filter(|refund| local.bank.whole_of(refund.to) == local.bank.whole_of(paid.from));
        own.map(|refund| ((refund.from, refund.seq), refund.amount)).collect()
    }

    /// Returns the entries of an approved leg that can be refunded. `entries` is empty for a *simple* leg, whose only
    /// entry follows from its request, and from the part that was `credited` instead of the named one.
    pub(super) fn refundable_entries(
        &self,
        local: &LocalBank,
        leg: &Leg,
        entries: Vec<PaymentPart>,
        credited: Option<AccountId>,
    ) -> Vec<RepeatedEntry> {
        let Described { request: Request { id, from, to, amount, .. }, ref details, .. } = leg.payment;
        if details.is_hold(amount) {
            return Vec::new();
        }

        let parts =
            entries.into_iter().chain(leg.is_simple().then(|| PaymentPart::new(from, credited.unwrap_or(to), amount)));
        let entry = |part| RepeatedEntry { id, part, recent_refunds: self.recent_refunds(local, id, part) };
        parts.filter(|part| part.amount > Amount::ZERO).map(entry).collect()
    }
}

#[cfg(test)]
mod tests;
