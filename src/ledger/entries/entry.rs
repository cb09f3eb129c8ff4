//! Operations that a home approves, and the entries `(origin, seq)` of its log.
//!
//! The *origin* is the home that approved an entry, and the *seq* is the entry's number there. A home's *watermark* is
//! its last settled seq.

use std::borrow::Cow;

use serde::{Deserialize, Serialize};

use super::details::Details;
use super::extras::Extras;
use super::level::{LEVEL_FIRST, LEVEL_WITH_EXTENDED_NAMES, LEVEL_WITH_PAYMENTS_OF_NOTHING, LEVEL_WITH_UNIT};
use crate::ledger::prefetch::prefetch_next_batch;
use crate::types::codec::{ValueReader, ValueWriter};
use crate::types::{AccountId, Amount, Hasher, NodeId, Seq, TransferId};

/// The effect of an operation.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Action {
    /// Moves `amount` from an account of the approving home to any other account.
    Transfer {
        /// The debit account. Its home is the origin of the entry.
        from: AccountId,
        /// The credit account.
        to: AccountId,
        /// The amount in the smallest unit.
        ///
        /// A transfer of 0 moves nothing, and records something else, such as a refill or a pay-out that had nothing to
        /// pay, a payer of a list that was not needed, the replacement of a card, or a change of an expiry date or a
        /// refill. Programs that look for payments should skip it.
        amount: Amount,
    },
    /// Opens an account with a balance of 0.
    Open {
        /// The new account; its home is the origin of the entry.
        account: AccountId,
    },
    /// Reserves `amount` for a payee, or ends a hold without a payment if `amount` is 0. The details of the entry have
    /// the end time, or the hold that ends.
    Hold {
        /// The account that pays. Its home is the origin of the entry.
        from: AccountId,
        /// The payee.
        to: AccountId,
        /// The held amount, or 0 for the end of a hold.
        amount: Amount,
    },
    /// Opens, freezes or closes an account.
    Set {
        /// The account; its home is the origin of the entry.
        account: AccountId,
        /// The new state.
        state: AccountState,
    },
}

/// The state of an account.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum AccountState {
    /// Everything is possible.
    #[default]
    Open = 1,
    /// The account makes no payments and no new holds. Earlier approvals stay valid.
    Frozen = 2,
    /// The account also gets no payments.
    Closed = 3,
}

impl AccountState {
    /// Returns the name of the state.
    pub fn name(self) -> &'static str {
        match self {
            Self::Open => "open",
            Self::Frozen => "frozen",
            Self::Closed => "closed",
        }
    }

    /// Returns true if everything is possible.
    pub fn is_open(&self) -> bool {
        *self == Self::Open
    }
}

impl Action {
    /// Returns true if, judging by the names of its accounts, the action opens a remote part, or moves money between
    /// the parts of one account. A *remote part* is the part at another site than the home, such as `alice..A@B`.
    ///
    /// [`Bank::is_within_an_account`](crate::ledger::Bank::is_within_an_account) also knows which accounts are remote parts.
    #[doc(hidden)]
    pub fn is_within_an_account(&self) -> bool {
        let (from, to, _) = self.triplet();
        (from.is_remote_part() || to.is_remote_part()) && from.whole() == to.whole()
    }

    /// Reads an action from its [`Action::triplet`], as records, histories and messages have them.
    ///
    /// This is exact for approved operations, except that the beginning of a hold has the parts of a transfer, and a
    /// transfer of 0 those of a release. Refused requests may have any parts.
    #[doc(hidden)]
    pub fn of_triplet(from: AccountId, to: AccountId, amount: Amount) -> Self {
        match (from == to, amount.units()) {
            (true, 0) => Self::Open { account: from },
            (true, 1) => Self::Set { account: from, state: AccountState::Open },
            (true, 2) => Self::Set { account: from, state: AccountState::Frozen },
            (true, 3) => Self::Set { account: from, state: AccountState::Closed },
            (false, 0) => Self::Hold { from, to, amount },
            _ => Self::Transfer { from, to, amount },
        }
    }

    /// Like [`Action::of_triplet`], for an approved operation that neither begins nor releases a hold.
    pub(in crate::ledger) fn of_triplet_without_hold(from: AccountId, to: AccountId, amount: Amount) -> Self {
        if from == to { Self::of_triplet(from, to, amount) } else { Self::Transfer { from, to, amount } }
    }

    /// Returns the number of the kind in records and hashes.
    fn kind(&self) -> u8 {
        match self {
            Self::Transfer { .. } => KIND_TRANSFER,
            Self::Open { .. } => KIND_OPEN,
            Self::Hold { .. } => KIND_HOLD,
            Self::Set { .. } => KIND_SET,
        }
    }

    /// Returns true for transfers and openings. Chains below format level 3 have no other entries.
    pub(crate) fn is_plain(&self) -> bool {
        matches!(self, Self::Transfer { .. } | Self::Open { .. })
    }

    /// Returns true if an account of the action has an extended name, which only format level 5 and later allow (N2).
    #[inline]
    pub(crate) fn is_extended(&self) -> bool {
        let [from, to] = self.accounts();
        from.is_extended() || to.is_extended()
    }

    /// Returns the lowest level of a chain that may contain the action.
    #[inline]
    pub(crate) fn level(&self) -> u8 {
        match self {
            _ if self.is_extended() => LEVEL_WITH_EXTENDED_NAMES,
            Self::Transfer { amount: Amount::ZERO, .. } => LEVEL_WITH_PAYMENTS_OF_NOTHING,
            Self::Transfer { .. } | Self::Open { .. } => LEVEL_FIRST,
            Self::Hold { .. } | Self::Set { .. } => LEVEL_WITH_UNIT,
        }
    }

    /// Returns the account whose home must approve the action.
    #[doc(hidden)]
    pub fn account(&self) -> AccountId {
        *self.accounts()[0]
    }

    /// Returns the two accounts of [`Action::triplet`], without copying them.
    #[inline]
    pub(crate) fn accounts(&self) -> [&AccountId; 2] {
        match self {
            Self::Transfer { from, to, .. } | Self::Hold { from, to, .. } => [from, to],
            Self::Open { account } | Self::Set { account, .. } => [account, account],
        }
    }

    /// Returns two accounts and an amount, the form in records, histories and messages.
    ///
    /// Openings and state changes have their account twice. The amount is 0 for an opening, and the number of the new
    /// state for a change.
    #[doc(hidden)]
    pub fn triplet(&self) -> (AccountId, AccountId, Amount) {
        let [from, to] = self.accounts();
        (*from, *to, self.amount())
    }

    /// Returns the amount of [`Action::triplet`].
    #[inline]
    pub(super) fn amount(&self) -> Amount {
        match self {
            Self::Transfer { amount, .. } | Self::Hold { amount, .. } => *amount,
            Self::Open { .. } => Amount::ZERO,
            Self::Set { state, .. } => Amount::new(*state as u64),
        }
    }
}

/// An approved action with the id of its request.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(into = "OperationRecord", try_from = "OperationRecord")]
pub struct Operation {
    /// The client's id.
    pub id: TransferId,
    /// The approved action.
    pub action: Action,
}

/// The largest encoded size of an operation in a record or a frame.
pub const OPERATION_BYTES_MAX: usize = 204;

/// The largest encoded size of an operation without extended names. Earlier releases reject blocks with larger ones.
pub(in crate::ledger) const SHORT_OPERATION_BYTES_MAX: usize = 140;

/// The id of entries that end holds after their end time. Clients cannot use it.
pub(crate) const EXPIRY_ID: u128 = 0;

impl Operation {
    /// Returns the account whose home must approve the operation.
    #[doc(hidden)]
    pub fn account(&self) -> AccountId {
        self.action.account()
    }

    /// Returns the [`Action::triplet`].
    #[doc(hidden)]
    pub fn triplet(&self) -> (AccountId, AccountId, Amount) {
        self.action.triplet()
    }

    /// Returns true if a home ended a hold after its end time. Such an entry has no id that a client could use.
    pub(crate) fn is_hold_expiry(&self) -> bool {
        self.id == EXPIRY_ID.into() && !self.action.is_plain()
    }

    /// The smallest encoded size: framing, id, two names, amount.
    const BYTES_MIN: usize = 25;

    /// Reads an array of operations.
    pub(crate) fn read_all(from: &mut ValueReader<'_>) -> Option<Vec<Self>> {
        from.rows(Self::BYTES_MIN, |from| {
            from.row(5)?;
            let kind = from.number()?.try_into().ok()?;
            let id = u128::from_be_bytes(from.bytes()?).into();
            let one = AccountId::from_text(from.text()?)?;
            let other = AccountId::from_text(from.text()?)?;
            let amount = Amount::new(from.number()?);
            match kind {
                KIND_TRANSFER => Some(Self { id, action: Action::Transfer { from: one, to: other, amount } }),
                _ => OperationRecord(kind, id, one, other, amount).try_into().ok(),
            }
        })
    }

    /// Writes groups of operations as one array, with the bytes that serde gives it.
    pub(crate) fn write_all(groups: &[Vec<Self>], to: &mut ValueWriter<'_>) {
        to.rows(groups.iter().map(Vec::len).sum(), TYPICAL_BYTES);
        for Self { id, action } in groups.iter().flatten() {
            prefetch_next_batch::<Self>(id);
            to.row(5).number(action.kind().into()).bytes(&id.to_bytes());
            for account in action.accounts() {
                account.write(to);
            }
            to.number(action.amount().units());
        }
    }

    /// Adds id, kind, accounts and amount to a hash.
    pub(crate) fn hash_into(&self, hasher: &mut Hasher) {
        let id = self.id.to_bytes();
        let [account, payee] = self.action.accounts();
        account.hash_into(hasher.padded(&id, id.len()).number(self.action.kind().into()));
        match self.action {
            Action::Transfer { .. } | Action::Hold { .. } => payee.hash_into(hasher),
            Action::Set { .. } => {}
            Action::Open { .. } => return,
        }
        hasher.number(self.action.amount().units());
    }
}

/// The typical encoded size of an operation whose accounts have short names.
const TYPICAL_BYTES: usize = 64;

const KIND_TRANSFER: u8 = 0;
const KIND_OPEN: u8 = 1;
const KIND_HOLD: u8 = 2;
const KIND_SET: u8 = 3;

/// The stored and sent form. It is an array, because field names would double the size of millions of operations. All
/// kinds have the [`Operation::triplet`], and so the same length.
#[derive(Serialize, Deserialize)]
struct OperationRecord(u8, TransferId, AccountId, AccountId, Amount);

impl From<Operation> for OperationRecord {
    fn from(operation: Operation) -> Self {
        let (from, to, amount) = operation.triplet();
        Self(operation.action.kind(), operation.id, from, to, amount)
    }
}

impl TryFrom<OperationRecord> for Operation {
    type Error = String;

    fn try_from(OperationRecord(kind, id, from, to, amount): OperationRecord) -> Result<Self, String> {
        match (kind, Action::of_triplet(from, to, amount)) {
            // The ledger checks the accounts and the amount.
            (KIND_TRANSFER, _) => Ok(Self { id, action: Action::Transfer { from, to, amount } }),
            (KIND_OPEN, action @ Action::Open { .. }) | (KIND_SET, action @ Action::Set { .. }) => {
                Ok(Self { id, action })
            }
            (KIND_HOLD, _) if from != to => Ok(Self { id, action: Action::Hold { from, to, amount } }),
            (KIND_OPEN, _) => Err("an opening with a second account or an amount".to_owned()),
            (KIND_HOLD | KIND_SET, _) => {
                Err("a hold from an account to itself, or an unknown account state".to_owned())
            }
            (other, _) => Err(format!("an operation of the unknown kind {other}")),
        }
    }
}

/// An entry in the log of a home.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Entry {
    /// The home that approved it.
    pub origin: NodeId,
    /// The number of the entry at that home.
    pub seq: Seq,
    /// The approved operation.
    pub operation: Operation,
}

/// Consecutive entries of one origin, in a block or a log.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Run {
    /// The home that approved them.
    pub origin: NodeId,
    /// The seq of the first entry.
    pub first: Seq,
    /// The operations, in seq order.
    pub operations: Vec<Operation>,
}

impl Run {
    /// Returns the seq of the last entry.
    pub fn last(&self) -> Seq {
        Seq(self.first.0.saturating_add((self.operations.len() as u64).saturating_sub(1)))
    }

    /// The smallest encoded size: the names of the fields.
    pub(in crate::ledger) const BYTES_MIN: usize = 24;

    pub(in crate::ledger) fn read(from: &mut ValueReader<'_>) -> Option<Self> {
        from.begin(3)?;
        from.name("origin")?;
        let origin = NodeId::from_text(from.text()?)?;
        from.name("first")?;
        let first = Seq(from.number()?);
        from.name("operations")?;
        Some(Self { origin, first, operations: Operation::read_all(from)? })
    }

    pub(in crate::ledger) fn write(&self, to: &mut ValueWriter<'_>) {
        to.begin(3).name("origin").value(&self.origin).name("first").number(self.first.0);
        Operation::write_all(std::slice::from_ref(&self.operations), to.name("operations"));
    }

    /// Returns the entries.
    pub fn entries(&self) -> impl Iterator<Item = Entry> + '_ {
        let seqs = (self.first.0..).map(Seq);
        seqs.zip(&self.operations).map(|(seq, operation)| Entry { origin: self.origin, seq, operation: *operation })
    }
}

/// The durable, unsettled log of a node in a PROMISE: from its watermark + 1 on, as much as fits into a frame.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct LogOffer {
    /// The seq of the first operation.
    pub first: Seq,
    /// The operations, in seq order.
    pub operations: Vec<Operation>,
    /// True if the log has more entries than fit into this message.
    pub truncated: bool,
    /// The times and details of the entries.
    #[serde(default, skip_serializing_if = "Extras::is_blank")]
    pub extras: Extras,
}

impl LogOffer {
    /// Returns the seq of the last operation, if there is one.
    pub fn last(&self) -> Option<Seq> {
        let count = self.operations.len() as u64;
        Some(Seq(self.first.0.saturating_add(count.checked_sub(1)?)))
    }
}

impl Details {
    /// Like [`Details::uses_reference`], for an entry. A transfer of 0 out of a hold is part of a charge (L15), although
    /// a request with the same details is a release.
    pub(in crate::ledger) fn entry_uses_reference(&self, action: &Action) -> bool {
        self.reference.is_some() && !(self.reference_kind.is_payment() && matches!(action, Action::Hold { .. }))
    }

    /// Like [`Details::keys`], for an entry.
    #[inline]
    pub(in crate::ledger) fn entry_keys(
        &self,
        action: &Action,
    ) -> impl Iterator<Item = (Cow<'_, str>, Amount)> + use<'_> {
        self.keys_with(self.entry_uses_reference(action), action.triplet().2)
    }
}

#[cfg(test)]
mod tests;
