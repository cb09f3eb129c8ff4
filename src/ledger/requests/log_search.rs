//! Searches in the unsettled log of a home, which can have a whole day of sales while the home is offline.

use std::borrow::Cow;

use crate::ledger::entries::details::Details;
use crate::ledger::entries::entry::Operation;
use crate::types::{AccountId, Height, Seq, TransferId};

/// A property by which entries are found.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) enum LogKey<'a> {
    /// A reference or the key of an order, in the form of [`Details::keys`].
    Name(Cow<'a, str>),
    /// A payer's whole account, and the reference of its entry.
    Use(AccountId, Cow<'a, str>),
    /// The `KEY` of a reference `KEY#NUMBER`.
    Batch(Cow<'a, str>),
    /// The id of the payment that an entry refunds.
    RefundOf(TransferId),
    /// The id of the hold that an entry ends.
    EndOf(TransferId),
    /// A whole account that an entry opens, or whose money it moves.
    Account(AccountId),
    /// The entry empties an account into the one that replaces it (L18).
    Replacement,
}

impl LogKey<'_> {
    /// Returns the key of the batch that a reference may belong to.
    pub(crate) fn batch_of(reference: &str) -> Option<LogKey<'static>> {
        reference.rsplit_once('#').map(|(key, _)| LogKey::Batch(key.to_owned().into()))
    }
}

/// A question for the newest entries with one of some keys.
#[derive(Clone, Debug)]
pub(crate) struct LogQuery {
    /// The keys, or `None` for all entries. [`LogKey::Use`] also finds the entries of the payment's other payers.
    pub(crate) keys: Option<Vec<LogKey<'static>>>,
    /// Only earlier entries are found.
    pub(crate) before: Seq,
    pub(crate) count: usize,
    /// True if the answer also has all refunds of the entries that are found.
    pub(crate) with_refunds: bool,
}

impl LogQuery {
    /// Returns the question for all entries with one of these keys.
    pub(crate) fn any_of(keys: impl IntoIterator<Item = LogKey<'static>>) -> Self {
        Self { keys: Some(keys.into_iter().collect()), before: Seq(u64::MAX), count: usize::MAX, with_refunds: false }
    }
}

/// The answer to a [`LogQuery`]. The chain at `height` has exactly the home's entries before `log_first`.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct LogExcerpt {
    pub(crate) height: Height,
    pub(crate) log_first: Seq,
    /// The block with the last entry before [`LogQuery::before`], if that entry is settled and the home remembers where.
    pub(crate) last_block: Option<Height>,
    /// The entries that were found, the oldest first.
    pub(crate) entries: Vec<ShownEntry>,
}

/// An entry as lists show it: each entry of a refund to several payers has the refund's id and reference (L16).
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct ShownEntry {
    pub(crate) seq: Seq,
    pub(crate) operation: Operation,
    pub(crate) time_ms: u64,
    pub(crate) details: Option<Details>,
}
