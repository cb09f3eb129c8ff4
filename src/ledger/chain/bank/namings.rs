//! When each successor was named, and whether its expiry date has changed since. A voter needs both to pass on the date
//! of a card that a limited site has replaced (C10). The time also tells whether a refill has missed a period since (C17).
//!
//! No block depends on these facts. Checkpoints of earlier releases lack them, and a person then sets the date.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::Bank;
use crate::ledger::entries::encumbrances::AccountEvent;
use crate::ledger::{Action, Block, LEVEL_WITH_SUCCESSORS, Schedule};
use crate::types::{AccountId, Height};

/// The first entry that has named `new` as the successor of `old`. It is kept, so that a repeat passes on no date.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub(in crate::ledger) struct Naming {
    old: AccountId,
    new: AccountId,
    height: Height,
    time_ms: u64,
    /// True if a later block has changed the expiry date of `new`.
    is_redated: bool,
}

/// The namings by their new and their old account.
pub(super) type Namings = BTreeMap<(AccountId, AccountId), Naming>;

impl Bank {
    /// Returns the time at which `new` was named as the successor of `old`, unless a later block has changed its date.
    pub(in crate::ledger) fn named_ms_unless_redated(&self, old: AccountId, new: AccountId) -> Option<u64> {
        self.namings.0.get(&(new, old)).filter(|naming| !naming.is_redated).map(|naming| naming.time_ms)
    }

    /// Returns true if a block has changed the date of `new` since it was named as the successor of `old`.
    pub(in crate::ledger) fn is_redated(&self, old: AccountId, new: AccountId) -> bool {
        self.namings.0.get(&(new, old)).is_some_and(|naming| naming.is_redated)
    }

    /// Returns the time at which `new` was first named as the successor of `old`.
    pub(in crate::ledger) fn named_ms(&self, old: AccountId, new: AccountId) -> Option<u64> {
        self.namings.0.get(&(new, old)).map(|naming| naming.time_ms)
    }

    pub(in crate::ledger) fn namings(&self) -> impl Iterator<Item = Naming> {
        self.namings.0.values().copied()
    }

    pub(in crate::ledger) fn with_namings(mut self, namings: &[Naming]) -> Self {
        self.namings.0 = namings.iter().map(|naming| ((naming.new, naming.old), *naming)).collect();
        self
    }

    /// Records the replacements and the changes of dates in a block, which may be older than this state.
    pub(super) fn learn_namings(&mut self, block: &Block) {
        if block.level() < LEVEL_WITH_SUCCESSORS || self.expiry_rules().is_empty() && self.schedules.refills.is_empty()
        {
            return;
        }

        let height = block.height();
        for (entry, time_ms, details) in block.entries() {
            let schedule = details.and_then(|details| details.schedule.as_deref());
            match (entry.operation.action, schedule) {
                (Action::Transfer { from, .. }, Some(Schedule::End(_))) => {
                    let account = self.whole_of(from);
                    let later = self.namings.0.range_mut((account, AccountId::FIRST)..).map(|(_, naming)| naming);
                    for naming in later.take_while(|naming| naming.new == account) {
                        naming.is_redated |= naming.height < height;
                    }
                }
                (Action::Set { .. }, _) => {
                    if let Some(AccountEvent::Replaced { part, successor }) =
                        AccountEvent::of(&entry.operation, details)
                    {
                        let old = self.whole_of(part);
                        let new = self.whole_of(successor);

                        // A thief can backdate the entry, but not to before his site's entries in earlier blocks.
                        let earliest_ms = self.newest_id_of(entry.origin).map(|id| id.unix_ms());
                        let time_ms = time_ms.max(earliest_ms).unwrap_or_default();
                        self.namings.0.entry((new, old)).or_insert(Naming {
                            old,
                            new,
                            height,
                            time_ms,
                            is_redated: false,
                        });
                    }
                }
                _ => {}
            }
        }
    }
}
