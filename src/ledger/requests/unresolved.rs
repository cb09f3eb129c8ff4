//! The debts and card replacements that may need a person's decision, for a node's status.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

use crate::types::{AccountId, NodeId};

/// The matters that `paxbank doctor` looks into, as one node knows them.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Unresolved {
    /// The accounts that are owed money by the chain, even if they have ceased to be floats (A6).
    pub(crate) creditors: BTreeSet<AccountId>,
    /// The cards that were replaced twice (C1).
    pub(crate) split_cards: Vec<SplitCard>,
    /// The replacements by removed shops for whose confirmation money waits, as the old and the new account (T6).
    pub(crate) confirmations: BTreeSet<(AccountId, AccountId)>,
}

/// A lost card that sites have replaced by different cards, because they did not know of each other.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct SplitCard {
    pub(crate) old: AccountId,
    /// The new cards. The first one gets the money that still reaches the old card.
    pub(crate) rivals: Vec<Rival>,
}

/// A new card of a [`SplitCard`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Rival {
    /// The card that the site has named, or its last successor.
    pub(crate) card: AccountId,
    pub(crate) site: NodeId,
    /// True if the card is open, and does not rest on the word of a limited or removed site alone.
    pub(crate) may_receive: bool,
}

impl Unresolved {
    /// The largest length of each list.
    pub(crate) const LISTED_MAX: usize = 100;

    pub(crate) fn is_empty(&self) -> bool {
        *self == Self::default()
    }

    /// Leaves out all matters that name any other account.
    pub(crate) fn retain_names(&mut self, is_kept: impl Fn(AccountId) -> bool) {
        self.creditors.retain(|account| is_kept(*account));
        self.split_cards.retain(|split| is_kept(split.old) && split.rivals.iter().all(|rival| is_kept(rival.card)));
        self.confirmations.retain(|(old, new)| is_kept(*old) && is_kept(*new));
    }
}
