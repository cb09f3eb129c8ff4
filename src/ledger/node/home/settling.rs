//! The ledger's part in Paxos rounds: it offers its log, composes blocks, and checks blocks of other nodes (R4, R5). It
//! also proposes changes of the bank itself (R14, R16).
//!
//! A *raise* is the block that lifts the format level of the chain. A [`Delta`] is the effect of a checked block on the
//! balances. A change that gives up a store has a *horizon*, the last id that this store may have decided. The home
//! that takes over executes no unknown id up to there.

mod apply;
pub(super) mod saving;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use super::limited::AllowedLogs;
use super::{Home, Mode, Step};
use crate::ledger::chain::compose::{compose, compose_offered};
use crate::ledger::entries::entry::OPERATION_BYTES_MAX;
use crate::ledger::ignored_in_eq::IgnoredInEq;
use crate::ledger::{
    Block, BlockFault, Candidate, Change, Composition, Delta, LogOffer, Logs, Removal, Replacement, Run, Value,
};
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
        // Withhold the log, because a proposer would put its entries into a block that the chain cannot hold yet (R14).
        if self.local.missing_level().is_some() {
            return LogOffer {
                first: self.local.log_first(),
                truncated: self.local.book.len() > 0,
                ..LogOffer::default()
            };
        }

        self.local.book.offer(self.local.log_first(), (self.limits.block_bytes_max / OPERATION_BYTES_MAX).max(1))
    }

    /// Asks for the next settlement at once if a full block has taken only some entries of this home (R4).
    ///
    /// A block that has taken none starts no settlement, because the entries may wait for this site's limits (T3).
    fn settle_rest_after(&mut self, step: &mut Step, block: &Block) {
        let settles_by_size = self.limits.settle_at_entries.is_some() && self.is_ready();
        let has_rest = block.run_of(self.local.me).is_some() && self.local.book.len() > 0;
        let has_overflow = settles_by_size && has_rest && self.is_full(block);

        // If a settlement is in progress, the next one starts at its end.
        self.pending.set_overflow(has_overflow);
        step.settle |= has_overflow;
    }

    /// Returns true if a block uses most of its room. Some room may stay unused, because a group is never split (L6).
    fn is_full(&self, block: &Block) -> bool {
        let capacity = self.limits.block_bytes_max / OPERATION_BYTES_MAX;
        let room_of = |run: &Run| block.extras_of(run.origin).room(run.first, run.operations.len());
        block.runs().iter().map(room_of).sum::<usize>() >= capacity - capacity / 4
    }

    /// Checks a proposed block against this node's state, before the Acceptor votes for it.
    pub fn check(&mut self, block: &Block) -> Result<(), BlockFault> {
        // The result of an earlier check is still valid, because each applied block removes it.
        if !self.next_block.checked.0.as_ref().is_some_and(|delta| delta.is_for_block(block)) {
            self.next_block.checked.0 = Some(self.local.bank.check(block)?);
        }
        self.note_own_removal(block);
        Ok(())
    }

    /// Composes the block to propose from these logs, as far as the limits of their sites allow.
    pub fn compose(&mut self, logs: &Logs) -> Composition {
        let AllowedLogs { logs, cut } = self.limited.cut_to_limits(&self.local, &mut self.links, logs);
        let mut composition = self.compose_from(&logs);

        // Sites whose logs were cut must count as not heard (T3), so they go into `excluded`. Listing them in
        // `rejected` would halt them, and `left_out` would delay all refusals (R9). The fault is a placeholder that the
        // Proposer ignores.
        composition.excluded.extend(cut.into_iter().map(|origin| (origin, BlockFault::UnknownOrigin { origin })));
        composition
    }

    /// Composes the block to propose from all entries of these logs.
    fn compose_from(&mut self, logs: &Logs) -> Composition {
        if matches!(self.local.mode, Mode::Outdated { .. }) {
            return self.compose_nothing(logs);
        }

        // The log of this home, or of a node that withholds its own, may have entries that need a higher level.
        let raise = self.local.missing_level().or_else(|| self.local.level_for_withheld(logs)).map(Change::Level);
        match logs {
            Logs::Collected(candidates) => self.compose_collected(candidates, raise),
            Logs::Offered(offered) => self.compose_offered(offered, raise.is_some()),
        }
    }

    /// Composes a block without a collection. Such a block has only entries, and never a change.
    fn compose_offered(&mut self, offered: &BTreeMap<NodeId, Arc<LogOffer>>, waits_for_raise: bool) -> Composition {
        let (log, own) = self.local.book.whole_log(self.local.me);
        let log = if waits_for_raise { &[] } else { log };
        let (composition, delta) = compose_offered(&self.local.bank, offered, log, own, self.limits.block_bytes_max);

        self.next_block.checked.0 = delta;
        if let Value::Built(block) = &composition.value {
            self.next_block.composed.0 = Some(block.hash());
        }
        composition
    }

    /// Composes a block from the PROMISEs of a collection. A raise comes before an operator's change, and both come
    /// before entries.
    fn compose_collected(&mut self, promised: &BTreeMap<NodeId, Arc<Candidate>>, raise: Option<Change>) -> Composition {
        let (_, own) = self.local.book.whole_log(self.local.me);
        let block_bytes_max = self.limits.block_bytes_max;
        let (composition, delta) = compose(&self.local.bank, promised, Some(own), self.local.voters, block_bytes_max);
        self.next_block.checked.0 = delta;

        // This home may have withheld its log from its own PROMISE.
        let own_left_out = raise.is_some().then_some(self.local.me);
        match raise.or_else(|| self.change_to_propose()) {
            None => composition,
            // Name new voters only if a majority of them has answered, because the bank would stop otherwise (V1).
            Some(Change::Voters(new)) if !new.has_majority_among(promised.keys()) => composition,
            Some(change) => {
                let has_entries = |log: &LogOffer| log.truncated || !log.operations.is_empty();
                let origins = promised.iter().filter(|(_, candidate)| has_entries(&candidate.log));
                let left_out = origins.map(|(node, _)| *node).chain(own_left_out).collect();
                self.compose_change(composition, change, left_out)
            }
        }
    }

    /// Returns a composition that excludes all PROMISEs. This process does not know which nodes vote on the
    /// next height (R17).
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

    /// Proposes the change instead of entries, which wait for the next block. A block that already has a vote is never
    /// replaced (R4).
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
        self.note_own_removal(&block);
        Composition { value: Value::Built(Arc::new(block)), left_out, ..composition }
    }

    /// Returns the change that an operator waits for, if the chain does not contain it yet.
    fn change_to_propose(&self) -> Option<Change> {
        let change = self.membership.requested_change()?;
        self.is_missing_in_chain(change).then(|| self.with_present_values(change.clone()))
    }

    fn is_missing_in_chain(&self, change: &Change) -> bool {
        let bank = &self.local.bank;
        match change {
            Change::Level(level) => *level > bank.level(),
            Change::Replace(to) => bank.members().store_of(to.node) != Some(to.incarnation),
            Change::Add(new) => !bank.watermarks().contains_key(&new.node),
            Change::Remove(old) => !bank.members().heirs().contains_key(&old.node),
            Change::Voters(new) => bank.members().voters() != Some(&new.voters),
            Change::Restore(_) => false,
            Change::Unit(_) => bank.unit().is_none(),
            Change::Supply(supply) => supply.after > bank.totals().of(supply.to),
            Change::FurtherUnit(further) => !bank.units().further().contains(further),
            // Once the operator has the answer, a missing rule means that a later one has replaced it, so it must not
            // be proposed again.
            Change::Expiry(rule) => self.is_change_awaited() && !bank.expiry_rules().contains(rule),
        }
    }

    /// Fills in the fields of a change that depend on the moment of its proposal.
    fn with_present_values(&self, mut change: Change) -> Change {
        match &mut change {
            Change::Replace(Replacement { node, horizon, .. }) => {
                *horizon = self.clock.horizon_for_new_store(&self.local, &self.limited, *node)
            }
            Change::Remove(Removal { node, horizon, .. }) => {
                *horizon = self.clock.horizon_for_heir(&self.local, &self.limited, &self.memory, *node)
            }
            Change::Supply(supply) => supply.before = self.local.bank.totals().of(supply.to),
            Change::Level(_)
            | Change::Add(_)
            | Change::Voters(_)
            | Change::Restore(_)
            | Change::Unit(_)
            | Change::FurtherUnit(_)
            | Change::Expiry(_) => {}
        }
        change
    }
}
