//! The ledger's part in Paxos rounds: it offers its log, composes blocks, and checks blocks of other nodes (R4, R5). It
//! also proposes changes of the bank itself (R14, R16).
//!
//! A *horizon* is the last id that a lost store, or a node that leaves, may have decided. A *raise* is the block that
//! lifts the format level of the chain. A [`Delta`] is the effect of a checked block on the balances.

mod apply;
pub(super) mod saving;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use super::limited::AllowedLogs;
use super::{Home, Mode};
use crate::ledger::compose::{compose, compose_unasked};
use crate::ledger::entry::OPERATION_BYTES_MAX;
use crate::ledger::ignored_in_eq::IgnoredInEq;
use crate::ledger::{Block, BlockFault, Change, Composition, Delta, LogOffer, Logs, Removal, Replacement, Value};
use crate::types::{Hash, NodeId};

/// Work on the next block that need not be repeated when it is applied.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(super) struct NextBlock {
    /// Result of the last block check, reused when that block is applied.
    checked: IgnoredInEq<Option<Delta>>,
    /// The hash of the last block that took this home's entries directly from its log. They need no comparison.
    composed: IgnoredInEq<Option<Hash>>,
}

impl Home {
    /// Returns the part of the log that a PROMISE contains.
    pub fn offer(&self) -> LogOffer {
        // Any proposer would put these entries into a block that the chain cannot hold yet (R14).
        if self.local.missing_level().is_some() {
            return LogOffer {
                first: self.local.log_first(),
                truncated: self.local.book.len() > 0,
                ..LogOffer::default()
            };
        }
        self.local.book.offer(self.local.log_first(), (self.limits.block_bytes_max / OPERATION_BYTES_MAX).max(1))
    }

    /// Checks a proposed block against this node's state.
    pub fn check(&mut self, block: &Block) -> Result<(), BlockFault> {
        // The result of an earlier check is still valid, because each applied block removes it.
        if !self.next_block.checked.0.as_ref().is_some_and(|delta| delta.is_for_block(block)) {
            self.next_block.checked.0 = Some(self.local.bank.check(block)?);
        }
        self.record_vote(block);
        Ok(())
    }

    /// Composes the block to propose from these logs, as far as the limits of their sites allow.
    pub fn compose(&mut self, logs: &Logs) -> Composition {
        let AllowedLogs { logs, cut } = self.limited.cut_to_limits(&self.local, &mut self.links, logs);
        let mut composition = self.compose_from(&logs);
        // These sites count as not heard. `rejected` would stop them, and `left_out` would delay all refusals (R9).
        composition.excluded.extend(cut.into_iter().map(|origin| (origin, BlockFault::UnknownOrigin { origin })));
        composition
    }

    /// Composes the block to propose from all entries of these logs.
    fn compose_from(&mut self, logs: &Logs) -> Composition {
        if matches!(self.local.mode, Mode::Outdated { .. }) {
            return self.compose_nothing(logs);
        }
        let raise = self.local.missing_level().or_else(|| self.local.level_for_withheld(logs)).map(Change::Level);
        let (log, own) = self.local.book.whole_log(self.local.me);
        let log = if raise.is_some() { &[] } else { log };
        let block_bytes_max = self.limits.block_bytes_max;
        let (composition, delta) = match logs {
            Logs::Collected(candidates) => {
                compose(&self.local.bank, candidates, Some(own), self.local.voters, block_bytes_max)
            }
            Logs::Offered(offered) => compose_unasked(&self.local.bank, offered, log, own, block_bytes_max),
        };
        self.next_block.checked.0 = delta;
        if let (Logs::Offered(_), Value::Built(block)) = (logs, &composition.value) {
            self.next_block.composed.0 = Some(block.hash());
        }
        // The log of this home, or the change that an operator has requested, waits for the raise.
        let waiting = raise.is_some().then_some(self.local.me);
        match (logs, raise.or_else(|| self.change_to_propose())) {
            // V1: voters that are switched off would stop the bank.
            (Logs::Collected(promised), Some(Change::Voters(new))) if !new.has_majority_among(promised.keys()) => {
                composition
            }
            (Logs::Collected(candidates), Some(change)) => {
                let has_entries = |log: &LogOffer| log.truncated || !log.operations.is_empty();
                let origins = candidates.iter().filter(|(_, candidate)| has_entries(&candidate.log));
                self.compose_change(composition, change, origins.map(|(node, _)| *node).chain(waiting).collect())
            }
            _ => composition,
        }
    }

    /// Returns a composition that excludes all PROMISEs. This process does not know which nodes vote on the next height
    /// (R17).
    fn compose_nothing(&self, logs: &Logs) -> Composition {
        let next = self.local.bank.height().next();
        let excluded = match logs {
            Logs::Collected(candidates) => {
                candidates.keys().map(|node| (*node, BlockFault::Height { found: next, next })).collect()
            }
            Logs::Offered(_) => BTreeMap::new(),
        };
        Composition { value: Value::Undecided, excluded, rejected: BTreeMap::new(), left_out: BTreeSet::new() }
    }

    /// Proposes the change instead of entries, which wait for the next block. An adopted block is not replaced.
    fn compose_change(&mut self, composition: Composition, change: Change, left_out: BTreeSet<NodeId>) -> Composition {
        // A node that leaves has its own log settled first.
        let is_early = change.removes(self.local.me) && self.local.book.len() > 0;
        if is_early || !matches!(composition.value, Value::Built(_) | Value::Nothing) {
            return composition;
        }
        let height = self.local.bank.height().next();
        let tip = self.local.bank.tip();
        let state = self.local.bank.state();
        let Ok(block) = Block::of_change(height, tip, state, change) else { return composition };
        // The change may conflict with an earlier change by another node.
        let Ok(delta) = self.local.bank.check(&block) else { return composition };
        self.next_block.checked.0 = Some(delta);
        self.record_vote(&block);
        Composition { value: Value::Built(Arc::new(block)), left_out, ..composition }
    }

    /// Returns the change that an operator waits for, if the chain does not contain it yet.
    fn change_to_propose(&self) -> Option<Change> {
        let change = self.membership.requested_change()?;
        let bank = &self.local.bank;
        let is_missing = match change {
            Change::Level(level) => *level > bank.level(),
            Change::Replace(to) => bank.members().store_of(to.node) != Some(to.incarnation),
            Change::Add(new) => !bank.watermarks().contains_key(&new.node),
            Change::Remove(old) => !bank.members().heirs().contains_key(&old.node),
            Change::Voters(new) => bank.members().voters() != Some(&new.voters),
            Change::Restore(_) => false,
            Change::Unit(_) => bank.unit().is_none(),
            Change::Supply(supply) => supply.after > bank.totals().of(supply.to),
            Change::FurtherUnit(further) => !bank.units().further().contains(further),
            // A later rule may have replaced this one. It must not come back once its operator has the answer.
            Change::Expiry(rule) => self.is_change_awaited() && !bank.expiry_rules().contains(rule),
        };
        let mut change = change.clone();
        match &mut change {
            Change::Replace(Replacement { node, horizon, .. }) => {
                *horizon = self.clock.horizon_for_new_store(&self.local, &self.limited, *node)
            }
            Change::Remove(Removal { node, horizon, .. }) => {
                *horizon = self.clock.horizon_for_heir(&self.local, &self.limited, &self.memory, *node)
            }
            Change::Supply(supply) => supply.before = bank.totals().of(supply.to),
            Change::Level(_)
            | Change::Add(_)
            | Change::Voters(_)
            | Change::Restore(_)
            | Change::Unit(_)
            | Change::FurtherUnit(_)
            | Change::Expiry(_) => {}
        }
        is_missing.then_some(change)
    }
}
