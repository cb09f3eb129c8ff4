//! Entries that no client has requested (S9), such as the release of an expired hold or a move between sites. Modules
//! such as `holds` and `parts` create them, and `append.rs` appends them.
//!
//! Their ids are derived from the home and the entry's number, so anybody can tell them from the entries of clients.

use super::{Clock, LocalBank};
use crate::ledger::entries::entry::EXPIRY_ID;
use crate::ledger::{Action, Details, Entry, HoldId, Schedule};
use crate::types::{AccountId, Amount, Hasher, NodeId, Seq, TransferId};

/// An entry that a home makes by itself. It gets its id when it is appended.
#[must_use = "the entry is only made when it is appended"]
pub(super) struct OwnEntry {
    pub(super) action: Action,
    pub(super) details: Option<Details>,
    id: IdSource,
}

/// The origin of an own entry's id.
#[derive(Clone, Copy)]
enum IdSource {
    /// The id has the time of the wall clock.
    Clock,
    /// The id has the time of the payment that needs the entry.
    Payment(TransferId),
    /// All ends of holds have the same id.
    HoldExpiry,
}

impl OwnEntry {
    pub(super) fn new(action: Action) -> Self {
        Self { action, details: None, id: IdSource::Clock }
    }

    pub(super) fn transfer(from: AccountId, to: AccountId, amount: Amount) -> Self {
        Self::new(Action::Transfer { from, to, amount })
    }

    /// Returns the entry that ends a hold for the payee `to`.
    pub(super) fn release(hold: HoldId, to: AccountId) -> Self {
        let (from, id) = hold;
        Self {
            action: Action::Hold { from, to, amount: Amount::ZERO },
            details: Some(Details::default().out_of(id)),
            id: IdSource::HoldExpiry,
        }
    }

    /// Gives the id of this entry the time of the payment that needs it.
    pub(super) fn for_payment(self, payment: TransferId) -> Self {
        Self { id: IdSource::Payment(payment), ..self }
    }

    pub(super) fn with_details(self, details: Details) -> Self {
        Self { details: Some(details), ..self }
    }

    /// Adds a date or a refill to the details.
    pub(super) fn with_schedule(mut self, schedule: Option<Schedule>) -> Self {
        self.details.get_or_insert_default().schedule = schedule.map(Box::new);
        self
    }

    /// Returns the id of this entry, if it is the next one in the log.
    pub(super) fn id(&self, local: &LocalBank, clock: &Clock) -> TransferId {
        let cause = match self.id {
            IdSource::Clock => clock.id_of_now(),
            IdSource::Payment(payment) => payment,
            IdSource::HoldExpiry => return EXPIRY_ID.into(),
        };
        derive_id(local.me, local.last_seq().next(), cause.unix_ms().min(clock.newest_ms()))
    }
}

fn derive_id(home: NodeId, seq: Seq, unix_ms: u64) -> TransferId {
    // The label is part of every derived id, so it keeps the word that earlier releases used for a move.
    let hash = Hasher::new("paxbank gift").text(home.as_str()).number(seq.0).finish();
    let random = hash.as_bytes().first_chunk().map_or(0, |bytes| u128::from_be_bytes(*bytes));
    TransferId::from_parts(unix_ms, random)
}

/// Returns true if a home made this entry without a request (S9): a transfer within an account, an advance, a
/// repayment, the end of a hold, or a repeated freeze.
pub(crate) fn is_of_home(Entry { origin, seq, operation }: &Entry) -> bool {
    operation.is_hold_expiry() || operation.id == derive_id(*origin, *seq, operation.id.unix_ms())
}
