//! The reasons why a client may not make a call.

use crate::types::{AccountId, NodeId};

/// The right that a call lacks. The text follows the name of the client.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum Denial {
    /// `debit` does not cover this payer.
    #[error("may not debit {0}. Nothing was executed.")]
    Debit(AccountId),
    /// `debit` does not cover this payee of a hold.
    #[error("may not release holds for {0}. Nothing was changed.")]
    Release(AccountId),
    /// `debit` does not cover the account of the id to cancel.
    #[error("may not cancel requests of {0}. Nothing was changed.")]
    Cancel(AccountId),
    /// An amount is larger than `most`. The text explains the limit.
    #[error("{0}. Nothing was executed.")]
    Limit(String),
    /// `open` does not cover this account.
    #[error("may not open {0}. Nothing was changed.")]
    Open(AccountId),
    /// The client may not change the state of this account.
    #[error("may not freeze, close or reopen {0}. Nothing was changed.")]
    Freeze(AccountId),
    /// `schedule` does not cover this account.
    #[error(
        "may not set the expiry date or the refill of {0}, which needs the `schedule` permission. Nothing was changed."
    )]
    Schedule(AccountId),
    /// `read` does not cover this account.
    #[error("may not read {0}.")]
    Read(AccountId),
    /// The answer would show all accounts.
    #[error(
        "may not read all accounts, which is required for the journal, clearing, the chain, the logs and the genesis."
    )]
    ReadAll,
    /// The client may not start a settlement.
    #[error("may not settle. Nothing was changed.")]
    Settle,
    /// The client may not change the bank itself.
    #[error("may not change the bank's nodes or format. Nothing was changed.")]
    Members,
    /// Only a client that may replace stores may repeat their approvals.
    #[error("may not repeat lost approvals, which needs the `members` permission. Nothing was executed.")]
    Repeat,
    /// The client may not create money.
    #[error("may not issue money. Nothing was changed.")]
    Supply,
    /// `at` binds the client to this other site.
    #[error("can only read at this node. Nothing was changed. Send its requests with `at` {0} and `alone`.")]
    OtherSite(NodeId),
    /// `at` binds the client to a site that is gone.
    #[error("belongs to {0}, which has left the bank.")]
    SiteHasLeft(NodeId),
    /// The client has `notes = false`.
    #[error("may not write notes or metadata. Nothing was executed.")]
    Note,
}
