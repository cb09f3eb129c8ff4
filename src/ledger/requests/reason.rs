//! The reasons of refusals that every release knows. `cause.rs` has the finer ones.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

use crate::types::{AccountId, Amount, Height, NodeId};

/// The reason of a refusal, in the form that every release can read. The same id gets the same answer again.
///
/// Most refusals, such as that of a frozen card, appear here as `InsufficientFunds`. `Receipt::result` and
/// [`Found::refusal`](crate::ledger::Found::refusal) return the actual one.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case", tag = "code")]
pub enum Reason {
    /// The balance is too small, after all nodes within reach were asked for money.
    InsufficientFunds {
        /// The height of the chain at the decision.
        height: Height,
        /// The amount that could be spent.
        spendable: Amount,
        /// Nodes whose unsettled entries are not included.
        not_heard: BTreeSet<NodeId>,
    },
    /// The debit or the credit account does not exist.
    UnknownAccount {
        /// The height of the chain at the decision.
        height: Height,
        /// The missing account.
        account: AccountId,
    },
    /// The account exists already, or its opening is approved and not settled yet.
    AccountExists {
        /// The height of the chain at the decision.
        height: Height,
        /// The account.
        account: AccountId,
    },
    /// The amount of a transfer is 0.
    AmountZero,
    /// Debit and credit account are the same.
    SameAccount,
    /// Another node decides about this account.
    NotHome {
        /// The home of the account.
        home: NodeId,
    },
}

impl Reason {
    /// Returns the height of the chain at the decision, if the refusal depends on the chain.
    pub(crate) fn height(&self) -> Option<Height> {
        match *self {
            Self::InsufficientFunds { height, .. }
            | Self::UnknownAccount { height, .. }
            | Self::AccountExists { height, .. } => Some(height),
            Self::AmountZero | Self::SameAccount | Self::NotHome { .. } => None,
        }
    }

    /// Returns what the payer could spend at the decision, if the refusal tells.
    pub(crate) fn spendable(&self) -> Option<Amount> {
        if let Self::InsufficientFunds { spendable, .. } = *self { Some(spendable) } else { None }
    }

    /// Returns the name of the variant in snake case.
    pub(crate) fn name(&self) -> &'static str {
        match self {
            Self::InsufficientFunds { .. } => "insufficient_funds",
            Self::UnknownAccount { .. } => "unknown_account",
            Self::AccountExists { .. } => "account_exists",
            Self::AmountZero => "amount_zero",
            Self::SameAccount => "same_account",
            Self::NotHome { .. } => "not_home",
        }
    }
}
