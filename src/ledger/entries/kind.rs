//! The kinds of entries and requests, and the table of their encodings.
//!
//! The stored form has only four [`Action`]s, so it tells the other kinds apart by *marks* in the [`Details`]. A kind is
//! computed from the action and the marks, and never stored. Code that needs to know what an entry is asks here.
//!
//! The first row that fits counts, so every combination has a kind, including those that only a lying site writes.
//!
//! | Action | Marks | [`EntryKind`] | [`TransferKind`] |
//! |---|---|---|---|
//! | `Open` | | `Opening` | |
//! | `Set` | `successor` | `Succession` | |
//! | `Set` | | `StateChange` | |
//! | `Hold` of 0 | `paid_to` | `Claim` | |
//! | `Hold` of 0 | | `Release` | |
//! | `Hold` | | `Hold` | |
//! | `Transfer` | a `schedule` that is no renewal or mark of a pack, and no `due` | `ScheduleChange` | |
//! | `Transfer` | `debt` is `advance` | `Transfer` | `Advance` |
//! | `Transfer` | `debt` is `repayment` | `Transfer` | `Repayment` |
//! | `Transfer` | `due` is `refill` | `Transfer` | `Refill` |
//! | `Transfer` | `due` is `expired`, and `refund_of` | `Transfer` | `SweepRefund` |
//! | `Transfer` | `due` is `expired` | `Transfer` | `Sweep` |
//! | `Transfer` | `refund_of` | `Transfer` | `Refund` |
//! | `Transfer` | `replaces` | `Transfer` | `Replacement` |
//! | `Transfer` | | `Transfer` | `Payment` |
//!
//! A request has no action yet. Its marks and its amount choose one:
//!
//! | Marks | [`RequestKind`] | Action |
//! |---|---|---|
//! | `from_hold`, with the amount 0 | `Release` | `Hold` of 0 |
//! | `until_ms` | `Hold` | `Hold` |
//! | `from_hold` | `Charge` | `Transfer` |
//! | `refund_of` | `Refund` | `Transfer` |
//! | | `Payment` | `Transfer` |
//!
//! Some properties cut across these kinds. For example, a hold can reserve the money for a refund, and its charge then
//! both ends a hold and is a refund. Each such property is a method of [`Details`] at the end of this file.

use super::debts::DebtMark;
use super::details::Details;
use super::entry::{AccountState, Action};
use super::metadata::Metadata;
use super::schedule::{DueMark, Schedule};
use crate::types::{AccountId, Amount, TransferId};

/// The meaning of an entry.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum EntryKind<'a> {
    /// Opens an account or a remote part, possibly with an expiry date.
    Opening,
    /// Freezes, closes or reopens an account.
    StateChange(AccountState),
    /// Freezes an account, and names the account that takes its place (C1). With any other `state`, which no client can
    /// request, the successor has no effect.
    Succession { state: AccountState, successor: &'a AccountId },
    /// Reserves money for a payee.
    Hold,
    /// Locks a sale of another shop, so that only this site can refund it (C7). It reserves no money.
    Claim,
    /// Ends a hold or a claim without a payment.
    Release,
    /// Changes the expiry date or the refill of an account. Homes write it with the amount 0.
    ScheduleChange(&'a Schedule),
    /// Moves money. The amount is 0 if nothing was to be paid (L17), or if the entry only names a payer (L15).
    Transfer(TransferKind),
}

impl<'a> EntryKind<'a> {
    #[inline]
    pub(crate) fn of(action: &Action, details: Option<&'a Details>) -> Self {
        match *action {
            Action::Open { .. } => Self::Opening,
            Action::Set { state, .. } => match details.and_then(|details| details.successor.as_deref()) {
                Some(successor) => Self::Succession { state, successor },
                None => Self::StateChange(state),
            },
            Action::Hold { amount: Amount::ZERO, .. } if details.is_some_and(Details::is_for_other_shop) => Self::Claim,
            Action::Hold { amount: Amount::ZERO, .. } => Self::Release,
            Action::Hold { .. } => Self::Hold,
            Action::Transfer { .. } => match details {
                // A refill records the time of the next one, and a top-up its renewal or its date. Both remain transfers.
                Some(details @ Details { schedule: Some(schedule), due: None, .. })
                    if !details.has_derived_schedule() =>
                {
                    Self::ScheduleChange(schedule)
                }
                _ => Self::Transfer(TransferKind::of(details)),
            },
        }
    }
}

/// The reason why a transfer moves money.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum TransferKind {
    /// A payment, or the charge of a hold. A move between the parts of one account has no mark either, so only
    /// [`Bank::is_within_an_account`](crate::ledger::Bank::is_within_an_account) can tell it from a payment.
    Payment,
    /// Gives back a payment, wholly or in part.
    Refund,
    /// Empties a frozen account: its money is forwarded to its successor (C2), or is paid out (L18).
    Replacement,
    /// Lends money out of a float (A6).
    Advance,
    /// Gives an advance back to its float.
    Repayment,
    /// Fills an account up for a new period (F2).
    Refill,
    /// Collects the money of an expired account (E4).
    Sweep,
    /// Gives back a sweep (E9). Only the index adds the mark for this kind; in a log or a block, it is a `Refund`.
    SweepRefund,
}

impl TransferKind {
    /// Returns the kind of a transfer with these details.
    #[inline]
    pub(crate) fn of(details: Option<&Details>) -> Self {
        let Some(details) = details else { return Self::Payment };
        let Details { debt, due, .. } = *details;
        KindMarks { debt, due, is_refund: details.is_refund(), replaces: details.replaces.is_some() }.kind()
    }

    /// Returns true for an advance and for a repayment. No list of payments has them, and nobody can refund them (A6).
    #[inline]
    pub(crate) fn changes_debt(self) -> bool {
        matches!(self, Self::Advance | Self::Repayment)
    }
}

/// The marks that decide the kind of a transfer. The index keeps them without the rest of the details.
#[derive(Clone, Copy)]
pub(crate) struct KindMarks {
    pub(crate) debt: Option<DebtMark>,
    pub(crate) due: Option<DueMark>,
    pub(crate) is_refund: bool,
    pub(crate) replaces: bool,
}

impl KindMarks {
    #[inline]
    pub(crate) fn kind(self) -> TransferKind {
        match (self.debt, self.due) {
            (Some(DebtMark::Advance), _) => TransferKind::Advance,
            (Some(DebtMark::Repayment), _) => TransferKind::Repayment,
            (None, Some(DueMark::Refill)) => TransferKind::Refill,
            (None, Some(DueMark::Expired)) if self.is_refund => TransferKind::SweepRefund,
            (None, Some(DueMark::Expired)) => TransferKind::Sweep,
            // On a refund, `replaces` only names the card that made the payment (C5).
            (None, None) if self.is_refund => TransferKind::Refund,
            (None, None) if self.replaces => TransferKind::Replacement,
            (None, None) => TransferKind::Payment,
        }
    }
}

/// The meaning of a request between two accounts.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum RequestKind {
    /// Pays out of the payer's balance.
    Payment,
    /// Gives back a payment out of the balance of its payee.
    Refund,
    /// Reserves money for a payment or a refund.
    Hold,
    /// Makes a payment or a refund out of the hold with this id, and frees the rest.
    Charge(TransferId),
    /// Frees all money of the hold with this id.
    Release(TransferId),
}

impl RequestKind {
    #[inline]
    pub(crate) fn of(details: &Details, amount: Amount) -> Self {
        match details.from_hold {
            Some(hold) if amount == Amount::ZERO => Self::Release(hold),
            _ if details.begins_hold() => Self::Hold,
            Some(hold) => Self::Charge(hold),
            None if details.is_refund() => Self::Refund,
            None => Self::Payment,
        }
    }

    #[inline]
    pub(crate) fn is_release(self) -> bool {
        matches!(self, Self::Release(_))
    }
}

/// The properties that entries and requests of several kinds can have.
impl Details {
    /// Returns true if a request of this amount has the action [`Action::Hold`]: it is a hold or a release.
    #[inline]
    pub(crate) fn is_hold(&self, amount: Amount) -> bool {
        matches!(RequestKind::of(self, amount), RequestKind::Hold | RequestKind::Release(_))
    }

    /// Returns the details that a request of this amount can store. A charge of 0 is a release, which has no metadata.
    #[inline]
    pub(crate) fn for_amount(mut self, amount: Amount) -> Self {
        if RequestKind::of(&self, amount).is_release() {
            self.metadata = Metadata::default();
        }
        self
    }

    /// Returns true for a hold and for a claim.
    #[inline]
    pub(crate) fn begins_hold(&self) -> bool {
        self.until_ms.is_some()
    }

    /// Returns true for a charge and for a release.
    #[inline]
    pub(crate) fn ends_hold(&self) -> bool {
        self.from_hold.is_some()
    }

    /// Returns true for a refund, and for a hold, a charge or a release of the money for one.
    #[inline]
    pub(crate) fn is_refund(&self) -> bool {
        self.refund_of.is_some()
    }

    /// Returns true for a refund to the account that made the payment, and not to its successor (C5).
    #[inline]
    pub(crate) fn refunds_own_payer(&self) -> bool {
        self.is_refund() && self.replaces.is_none()
    }

    /// Returns true for the refund of another shop's sale (C6), and for the claim that precedes it (C7).
    #[inline]
    pub(crate) fn is_for_other_shop(&self) -> bool {
        self.paid_to.is_some()
    }

    /// Returns true if the payee takes the place of the frozen payer (L18), whichever other marks the transfer has.
    #[inline]
    pub(crate) fn replaces_payer(&self) -> bool {
        self.replaces.is_some() && !self.is_refund()
    }

    /// Returns true for a payment that is no refund, and has no terms: no hold, group, debt or replacement.
    #[inline]
    pub(crate) fn is_ordinary_payment(&self) -> bool {
        !self.is_refund() && !self.has_terms()
    }

    /// Returns true for a new hold that reserves the money for an ordinary payment.
    pub(crate) fn is_ordinary_hold(&self) -> bool {
        self.begins_hold() && Self { until_ms: None, ..self.clone() }.is_ordinary_payment()
    }
}

#[cfg(test)]
mod tests;
