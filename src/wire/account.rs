//! Balances and holds of an account.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

use crate::ledger::{AccountState, Held, HoldId};
use crate::types::{AccountId, Amount, Height, NodeId, TransferId};

/// Balance of an account, as one node knows it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Balance {
    /// The account.
    pub account: AccountId,
    /// Amount that can be spent. Only the home knows it.
    pub spendable: Option<Amount>,
    /// Balance in the node's chain.
    pub settled: Amount,
    /// Height of that chain.
    pub height: Height,
    /// Nodes whose unsettled entries a fresh read does not include.
    pub not_heard: BTreeSet<NodeId>,
    /// State of the account, as the node applies it.
    #[serde(default, skip_serializing_if = "AccountState::is_open")]
    pub state: AccountState,
}

/// A hold: money that is reserved for a payee.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Hold {
    /// Id of the hold, which a payment or a release names.
    pub id: TransferId,
    /// Account whose money is held. If several nodes can spend from it, the part at the node that has the hold.
    pub from: AccountId,
    /// The payee.
    pub to: AccountId,
    /// The held amount.
    pub amount: Amount,
    /// End time, in milliseconds since 1970.
    pub until_ms: u64,
    /// Purpose of the hold.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub note: Option<Box<str>>,
}

impl From<(HoldId, Held)> for Hold {
    fn from(((from, id), Held { to, amount, until_ms, note }): (HoldId, Held)) -> Self {
        Self { id, from, to, amount, until_ms, note }
    }
}
