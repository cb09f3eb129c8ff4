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

/// Open holds of an account at all sites, by payer and id.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct HoldPage {
    /// Height of the chain from which the holds of the nodes in `not_heard` were read.
    pub height: Height,
    /// The holds.
    pub holds: Vec<Hold>,
    /// Payer and id of the hold after which the next page begins; `None` on the last page.
    pub next: Option<(AccountId, TransferId)>,
    /// Nodes that may have made or ended holds since that height.
    pub not_heard: BTreeSet<NodeId>,
}

impl HoldPage {
    /// Returns a page with the first `count` of these holds.
    pub fn new(height: Height, mut holds: Vec<Hold>, count: usize) -> Self {
        holds.sort_by_key(Hold::key);
        let has_more = holds.len() > count;
        holds.truncate(count);
        let next = if has_more { holds.last().map(Hold::key) } else { None };
        Self { height, holds, next, not_heard: BTreeSet::new() }
    }
}

impl Hold {
    /// Returns payer and id, which identify the hold.
    pub(crate) fn key(&self) -> HoldId {
        (self.from, self.id)
    }
}
