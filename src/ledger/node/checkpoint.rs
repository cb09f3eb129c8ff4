//! Checkpoints: the state from which a node restarts, instead of genesis.
//!
//! A checkpoint has the state after some block, and those remembered entries of the node that the last blocks of the
//! chain do not hold.
//!
//! These last blocks are the *tail*. A *seq* numbers an entry in the log of its home, and the *watermark* of a home is
//! its last settled seq. The *horizon* of an account is the largest id that the home has forgotten for it.

mod saving;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use super::memory::Memory;
use super::settled_at::SettledAt;
use crate::ledger::chain::accounts::AccountsBuilder;
use crate::ledger::chain::bank::namings::Naming;
use crate::ledger::chain::bank::packs::Loads;
use crate::ledger::chain::bank::schedules::{EndRecord, ExpiryRules, Schedules};
use crate::ledger::chain::bank::{Bank, Rules};
use crate::ledger::chain::block::Genesis;
use crate::ledger::chain::members::Members;
use crate::ledger::chain::totals::Totals;
use crate::ledger::entries::debts::{Debt, DebtMark};
use crate::ledger::entries::encumbrances::{AccountEvent, Held, HoldId};
use crate::ledger::entries::entry::{AccountState, Operation};
use crate::ledger::entries::level::{self, LEVEL_FIRST, LEVEL_NEWEST, LEVEL_WITH_UNIT};
use crate::ledger::entries::schedule::{ExpiryRule, Refill};
use crate::ledger::ignored_in_eq::IgnoredInEq;
use crate::types::{AccountId, Amount, FurtherUnit, Hash, Height, NodeId, Seq, TransferId, Unit};
pub use saving::Saving;

/// The state that a checkpoint describes.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct CheckpointAt {
    /// The height of the last applied block.
    pub height: Height,
    /// The hash of that block.
    pub tip: Hash,
    /// The state hash after that block.
    pub state: Hash,
    /// The watermark of each origin.
    pub watermarks: BTreeMap<NodeId, Seq>,
    /// The last seq of the node's own entries that the checkpoint lists. Blocks hold the later ones.
    pub tail_seq: Seq,
    /// Blocks above this height hold the entries after `tail_seq`.
    pub tail: Height,
    /// The last seq of the node's own for which the height of the block is forgotten.
    pub heights_forgotten: Seq,
    /// The format level of the chain.
    #[serde(default = "level::first", skip_serializing_if = "level::is_first")]
    pub level: u8,
    /// The stores of the nodes, as far as the chain names them.
    #[serde(default, skip_serializing_if = "Members::is_first")]
    pub members: Members,
    /// The unit in which people count, if a block named it.
    #[serde(default, skip_serializing_if = "Unit::is_none")]
    pub unit: Unit,
    /// The total of all balances in that unit, if the format level allows new money.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub total: Option<Amount>,
    /// Entries up to this one may have ended holds that the checkpoint does not list. `None` if a program of version
    /// 0.3.0 or earlier wrote the checkpoint, which lists no such holds.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub holds_unknown_up_to: Option<Seq>,
    /// The further units with their totals, in the order in which the bank got them.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub further_units: Vec<(FurtherUnit, Amount)>,
    /// The time of the bank's first entry, in milliseconds since 1970. Releases up to 0.7.0 do not write it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub first_entry_ms: Option<u64>,
}

/// A checkpoint, or a piece of one. A whole one would be a long write, and clients would wait for it.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Checkpoint {
    /// The state that this describes. It is equal in all pieces.
    pub at: CheckpointAt,
    /// The settled balances.
    pub balances: Vec<(AccountId, Amount)>,
    /// The remembered entries of the node up to `tail_seq`.
    pub approvals: Vec<(Seq, Operation)>,
    /// The blocks that hold entries up to `tail_seq`: the last seq of the node in each, and its height.
    pub settled: Vec<(Seq, Height)>,
    /// The open holds.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub holds: Vec<(HoldId, Held)>,
    /// The accounts that are frozen or closed.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub states: Vec<(AccountId, AccountState)>,
    /// The holds that entries in `approvals` ended.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub ended_holds: Vec<(Seq, TransferId)>,
    /// The open debts.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub debts: Vec<Debt>,
    /// The parts whose freeze names a successor, each with that successor.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub successors: Vec<(AccountId, AccountId)>,
    /// The expiry rules. Each replaces an earlier one with the same beginning.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub expiry_rules: Vec<ExpiryRule>,
    /// The ends of accounts.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub ends: Vec<(AccountId, EndRecord)>,
    /// The refills, with the stopped ones.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub refills: Vec<(AccountId, Refill)>,
    /// The pack accounts, with their loads.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub packs: Vec<(AccountId, Loads)>,
    /// The greatest id that each origin has settled, for the horizon of a lost store (R16).
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub newest_ids: Vec<(NodeId, TransferId)>,
    /// The first naming of each successor (C10). Checkpoints of earlier releases lack them.
    #[serde(default, skip_serializing_if = "has_no_namings")]
    pub(in crate::ledger) namings: IgnoredInEq<Vec<Naming>>,
}

fn has_no_namings(namings: &IgnoredInEq<Vec<Naming>>) -> bool {
    namings.0.is_empty()
}

impl CheckpointAt {
    /// Returns the last entry of the node whose hold may be missing from `ended_holds`.
    pub fn holds_unknown_up_to(&self) -> Seq {
        let has_holds = self.level >= LEVEL_WITH_UNIT;
        self.holds_unknown_up_to.unwrap_or(if has_holds { self.tail_seq } else { Seq(0) })
    }
}

impl Checkpoint {
    /// Returns the whole checkpoint of a home's state, in pieces of at most `rows_max` rows of all kinds.
    ///
    /// The blocks from `tail` on hold the home's last entries. `tail` is a result of [`SettledAt::last_up_to`].
    pub fn pieces(
        bank: &Bank,
        memory: &Memory,
        settled_at: &SettledAt,
        tail: (Seq, Height),
        rows_max: usize,
    ) -> Vec<Self> {
        let mut saving = Saving::new(bank, memory, settled_at, tail, rows_max);
        saving.copy_rows(bank, memory, usize::MAX);
        saving.take_pieces()
    }

    fn empty(at: CheckpointAt) -> Self {
        Self {
            at,
            balances: Vec::new(),
            approvals: Vec::new(),
            settled: Vec::new(),
            holds: Vec::new(),
            states: Vec::new(),
            ended_holds: Vec::new(),
            debts: Vec::new(),
            successors: Vec::new(),
            expiry_rules: Vec::new(),
            ends: Vec::new(),
            refills: Vec::new(),
            packs: Vec::new(),
            newest_ids: Vec::new(),
            namings: IgnoredInEq::default(),
        }
    }

    /// Joins the pieces of a checkpoint.
    ///
    /// # Errors
    /// A message, if there is no piece, or if one belongs to another checkpoint.
    pub fn joined(pieces: Vec<Self>) -> Result<Self, String> {
        let mut pieces = pieces.into_iter();
        let mut whole = pieces.next().ok_or("it has no parts")?;
        pieces.try_for_each(|piece| whole.join(piece))?;
        Ok(whole)
    }

    fn join(&mut self, piece: Self) -> Result<(), String> {
        let Self {
            at,
            balances,
            approvals,
            settled,
            holds,
            states,
            ended_holds,
            debts,
            successors,
            expiry_rules,
            ends,
            refills,
            packs,
            newest_ids,
            namings,
        } = piece;
        if at != self.at {
            return Err(format!("it is a part of the checkpoint at height {}, not {}", at.height, self.at.height));
        }

        self.balances.extend(balances);
        self.approvals.extend(approvals);
        self.settled.extend(settled);
        self.holds.extend(holds);
        self.states.extend(states);
        self.ended_holds.extend(ended_holds);
        self.debts.extend(debts);
        self.successors.extend(successors);
        self.expiry_rules.extend(expiry_rules);
        self.ends.extend(ends);
        self.refills.extend(refills);
        self.packs.extend(packs);
        self.newest_ids.extend(newest_ids);
        self.namings.0.extend(namings.0);
        Ok(())
    }

    /// Removes entries that `memory` has forgotten since, and sorts the rest.
    pub fn tidy(&mut self, memory: &Memory) {
        self.balances.sort_unstable_by_key(|(account, _)| *account);
        self.approvals.retain(|(_, operation)| memory.horizon(Some(operation.account())) < Some(operation.id));
        self.approvals.sort_unstable_by_key(|(seq, _)| *seq);
        let is_remembered = |seq: Seq| self.approvals.binary_search_by_key(&seq, |(seq, _)| *seq).is_ok();
        self.ended_holds.retain(|(seq, _)| is_remembered(*seq));
        self.ended_holds.sort_unstable();
        self.settled.sort_unstable();
        self.ends.sort_unstable_by_key(|(account, _)| *account);
        self.refills.sort_unstable_by_key(|(account, _)| *account);
        self.packs.sort_unstable_by_key(|(account, _)| *account);
    }

    /// Removes what `other` does not know, because an earlier program has written it.
    pub fn forget_holds_unknown_to(&mut self, other: &Self) {
        let last = other.at.holds_unknown_up_to();
        self.ended_holds.retain(|(seq, _)| *seq > last);
        self.at.holds_unknown_up_to = other.at.holds_unknown_up_to;
    }

    /// Takes the time of the first entry from `other`. After a checkpoint of a release up to 0.7.0, that is an
    /// estimate.
    pub(crate) fn take_first_entry_of(&mut self, other: &Self) {
        self.at.first_entry_ms = other.at.first_entry_ms;
    }

    /// Lowers the newest ids to those of `other`. Releases up to 0.7.0 stored none, so a store of theirs knows only the
    /// ids in the blocks that it has read since.
    pub fn forget_ids_unknown_to(&mut self, other: &Self) {
        let known: BTreeMap<_, _> = other.newest_ids.iter().copied().collect();
        let lowered = self.newest_ids.iter().filter_map(|(origin, id)| Some((*origin, *id.min(known.get(origin)?))));
        self.newest_ids = lowered.collect();
    }

    /// Returns the settled state, if it can be a state of that bank.
    ///
    /// # Errors
    /// A message that says why it cannot.
    pub fn bank(&self, genesis: &Genesis) -> Result<Bank, String> {
        self.bank_with(self.balances.iter().copied().collect(), genesis)
    }

    /// Like [`Checkpoint::bank`], if the caller has taken the balances out of the pieces.
    pub(crate) fn bank_with(&self, balances: AccountsBuilder<Amount>, genesis: &Genesis) -> Result<Bank, String> {
        let CheckpointAt { height, tip, state, watermarks, level, members, unit, total, further_units, .. } = &self.at;
        if !(LEVEL_FIRST..=LEVEL_NEWEST).contains(level) {
            return Err(format!("it has the format level {level}; run a later version of paxbank"));
        }
        let nodes: BTreeSet<_> = genesis.nodes().iter().copied().chain(members.added()).collect();
        if !watermarks.keys().eq(&nodes) {
            return Err("it has other nodes than the bank".to_owned());
        }

        let balances = balances.build().ok_or("it contains a balance twice")?;
        if let Some(account) = balances.names().find(|account| !nodes.contains(&account.home())) {
            return Err(format!("the home of {account} is not a node of the bank"));
        }

        // Money must be conserved in each unit (R12).
        let own = (if unit.is_none() { genesis.unit() } else { *unit }, total.unwrap_or(genesis.total()));
        let totals = Totals::stated(own, further_units).map_err(|error| format!("its units are invalid: {error}"))?;
        let sums = Totals::add_up(totals.units().clone(), balances.entries());
        if sums.as_ref() != Some(&totals) {
            return Err(format!("its balances do not add up to the bank's {totals}"));
        }

        let expiry = self.expiry_rules.iter().fold(ExpiryRules::default(), ExpiryRules::with);
        let rules = Rules { level: *level, totals: Arc::new(totals), expiry: Arc::new(expiry) };
        let holds = self.holds.iter().map(|(id, held)| AccountEvent::Held(*id, held.clone()));
        let states = self.states.iter().map(|(account, state)| AccountEvent::State(*account, *state));
        let debts = self.debts.iter().map(|debt| AccountEvent::Debt(DebtMark::Advance, *debt));
        let replaced = self.successors.iter().map(|&(part, successor)| AccountEvent::Replaced { part, successor });
        let marks = holds.chain(replaced).chain(states).chain(debts).collect();
        let schedules = Schedules::of_rows(&self.ends, &self.refills, &self.packs);

        let watermarks = watermarks.clone();
        let first_entry_ms = self.at.first_entry_ms.or_else(|| self.ends.iter().map(|(_, end)| end.1).min());
        let bank = Bank::from_checkpoint(
            *height,
            *tip,
            *state,
            balances,
            watermarks,
            (rules, members.clone(), marks),
            schedules,
        );
        let bank = bank.with_first_entry_ms(first_entry_ms).with_namings(&self.namings.0);
        Ok(bank.with_newest_ids(self.newest_ids.iter().copied().collect()))
    }

    /// Returns which blocks hold the node's own entries, up to the tail.
    pub fn settled_at(&self) -> SettledAt {
        SettledAt::resume(self.at.heights_forgotten, self.settled.iter().copied())
    }
}

#[cfg(test)]
mod tests;
