//! The freezes, holds and debts that remain of a site which was removed because it was stolen (T5). The thief may have
//! made some of them, so the operator gets a list.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use super::account::Hold;
use crate::ledger::Bank;
use crate::ledger::Debt;
use crate::types::NodeId;
use crate::types::{AccountId, Height};

/// The freezes, holds and debts at a site that has left the bank. Its heir has taken them over.
///
/// Each list has its first [`SiteRemains::LISTED_MAX`] items, as far as the client may read them.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct SiteRemains {
    /// A height at which the site has left.
    pub height: Height,
    /// The accounts and parts of the site that are frozen or closed.
    pub frozen: Vec<AccountId>,
    /// The successors that these freezes name. Money follows them only after a confirmation (T6).
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub successors: BTreeMap<AccountId, AccountId>,
    /// The keys of `successors` that need no confirmation, because another site has confirmed or overruled them.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub(crate) confirmed: BTreeSet<AccountId>,
    /// The open holds on its accounts and parts.
    pub holds: Vec<Hold>,
    /// The debts to its floats.
    pub debts: Vec<Debt>,
}

impl SiteRemains {
    /// The largest length of a list. All of them fit into a reply.
    pub const LISTED_MAX: usize = 15_000;

    pub(crate) fn of(bank: &Bank, site: NodeId, is_unconfirmed: impl Fn(AccountId, AccountId) -> bool) -> Self {
        let marks = bank.marks();
        let frozen = marks.states().map(|(account, _)| account).filter(|account| account.home() == site);
        let holds = marks.holds().filter(|((from, _), _)| from.home() == site).map(|((from, id), held)| Hold {
            id,
            from,
            to: held.to,
            amount: held.amount,
            until_ms: held.until_ms,
            note: held.note.clone(),
        });
        let debts = marks.debts().iter().filter(|debt| debt.float.home() == site);

        // The unconfirmed replacements come first, so that a repeated call gets to the end of a long list.
        let replacements = marks.successors().filter(|(part, _)| part.home() == site);
        let (unconfirmed, mut confirmed): (Vec<_>, Vec<_>) =
            replacements.partition(|(part, new)| is_unconfirmed(*part, *new));
        confirmed.truncate(Self::LISTED_MAX.saturating_sub(unconfirmed.len()));

        Self {
            height: bank.height(),
            frozen: frozen.take(Self::LISTED_MAX).collect(),
            successors: unconfirmed.iter().chain(&confirmed).copied().take(Self::LISTED_MAX).collect(),
            confirmed: confirmed.iter().map(|(part, _)| *part).collect(),
            holds: holds.take(Self::LISTED_MAX).collect(),
            debts: debts.take(Self::LISTED_MAX).collect(),
        }
    }

    /// Returns the replacements that no money follows until they are confirmed, as the old and the new account (T6).
    pub(crate) fn unconfirmed(&self) -> Vec<(AccountId, AccountId)> {
        let unconfirmed = self.successors.iter().filter(|(part, _)| !self.confirmed.contains(part));
        unconfirmed.map(|(part, new)| (part.whole(), *new)).collect()
    }
}
