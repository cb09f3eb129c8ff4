//! The freezes, holds and debts that remain of a site which was removed because it was stolen (T5). The thief may have
//! made some of them, so the operator gets a list.

use std::collections::BTreeMap;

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
    /// The open holds on its accounts and parts.
    pub holds: Vec<Hold>,
    /// The debts to its floats.
    pub debts: Vec<Debt>,
}

impl SiteRemains {
    /// The largest length of a list. All of them fit into a reply.
    pub const LISTED_MAX: usize = 15_000;

    pub(crate) fn of(bank: &Bank, site: NodeId) -> Self {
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
        Self {
            height: bank.height(),
            frozen: frozen.take(Self::LISTED_MAX).collect(),
            successors: marks.successors().filter(|(part, _)| part.home() == site).take(Self::LISTED_MAX).collect(),
            holds: holds.take(Self::LISTED_MAX).collect(),
            debts: debts.take(Self::LISTED_MAX).collect(),
        }
    }
}
