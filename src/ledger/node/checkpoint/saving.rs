//! Copies the state of a home into the pieces of a checkpoint, some rows at a time.
//!
//! A checkpoint is stored in *pieces* with a limited number of rows, so that no write is long. A *row* is an
//! item in any of its lists, such as one balance or one hold.

use super::{Checkpoint, CheckpointAt};
use crate::ledger::chain::accounts::{Accounts, Place};
use crate::ledger::chain::bank::packs::Loads;
use crate::ledger::chain::bank::schedules::EndRecord;
use crate::ledger::ignored_in_eq::IgnoredInEq;
use crate::ledger::node::memory::Walk;
use crate::ledger::{Bank, LEVEL_WITH_UNIT, Memory, Refill, SettledAt};
use crate::types::{AccountId, Amount, Height, Seq};

/// A checkpoint that is being made.
///
/// The home applies further blocks meanwhile, so all that a block can change is copied at the start. Two things are
/// safe to read later, bit by bit:
///
/// - The names of the accounts, because an account keeps its position in its table.
/// - The settled entries that the home remembers, because they never change. If the home forgets one meanwhile, the
///   horizon of its account covers its id.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Saving {
    /// The full pieces.
    pieces: Vec<Checkpoint>,
    /// The piece that is being filled.
    current: Checkpoint,
    /// The number of rows in the current piece.
    rows: usize,
    rows_max: usize,
    amounts: CopiedTable<Amount>,
    ends: CopiedTable<EndRecord>,
    refills: CopiedTable<Refill>,
    packs: CopiedTable<Loads>,
    /// The holds, debts and other lists that were copied whole at the start. `None` once they are in pieces.
    other_rows: Option<Checkpoint>,
    /// The position among the remembered entries at which copying continues.
    walk: Walk,
    is_complete: bool,
}

/// The values of a table of accounts at the height of a checkpoint, by position.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct CopiedTable<V> {
    values: Vec<V>,
    /// The number of values that are in pieces.
    taken: usize,
}

impl<V: Clone> CopiedTable<V> {
    fn of(table: &Accounts<V>) -> Self {
        Self { values: table.values_by_place().to_vec(), taken: 0 }
    }

    /// Returns the next value, with its name from the present `table`.
    fn next_row(&mut self, table: &Accounts<V>) -> Option<(AccountId, V)> {
        let value = self.values.get(self.taken)?.clone();
        self.taken += 1;
        Some((table.name_at(Place::new(self.taken - 1)), value))
    }

    fn is_done(&self) -> bool {
        self.taken == self.values.len()
    }
}

impl Saving {
    /// Begins a checkpoint of this state. See [`Checkpoint::pieces`].
    ///
    /// The checkpoint lists the home's entries up to `tail_seq`. The blocks above the height `tail` hold later ones.
    pub(in crate::ledger) fn new(
        bank: &Bank,
        memory: &Memory,
        settled_at: &SettledAt,
        (tail_seq, tail): (Seq, Height),
        rows_max: usize,
    ) -> Self {
        let at = CheckpointAt {
            height: bank.height(),
            tip: bank.tip(),
            state: bank.state(),
            watermarks: bank.watermarks().clone(),
            tail_seq,
            tail,
            heights_forgotten: settled_at.forgotten(),
            level: bank.level(),
            members: bank.members().clone(),
            unit: bank.unit(),
            total: (bank.level() >= LEVEL_WITH_UNIT).then(|| bank.total()),
            holds_unknown_up_to: (bank.level() >= LEVEL_WITH_UNIT).then(|| memory.holds_unknown_up_to()),
            further_units: bank.totals().further().collect(),
            first_entry_ms: bank.first_entry_ms(),
        };

        // Copy the state now, because further blocks are applied while the checkpoint is being written.
        let other_rows = Checkpoint {
            settled: settled_at.up_to(tail_seq).collect(),
            holds: bank.marks().holds().map(|(id, held)| (id, held.clone())).collect(),
            states: bank.marks().states().collect(),
            debts: bank.marks().debts().iter().collect(),
            successors: bank.marks().successors().collect(),
            expiry_rules: bank.expiry_history().cloned().collect(),
            newest_ids: bank.newest_ids().collect(),
            namings: IgnoredInEq(bank.namings().collect()),
            ..Checkpoint::empty(at.clone())
        };

        Self {
            pieces: Vec::new(),
            current: Checkpoint::empty(at),
            rows: 0,
            rows_max,
            amounts: CopiedTable::of(bank.balances()),
            ends: CopiedTable::of(&bank.schedules().ends),
            refills: CopiedTable::of(&bank.schedules().refills),
            packs: CopiedTable::of(&bank.schedules().packs),
            other_rows: Some(other_rows),
            walk: Walk::default(),
            is_complete: false,
        }
    }

    /// Copies about `rows` more of the balances, ends, refills and packs, or else of the remembered entries.
    pub(in crate::ledger) fn copy_rows(&mut self, bank: &Bank, memory: &Memory, rows: usize) {
        for _ in 0..rows {
            if let Some(balance) = self.amounts.next_row(bank.balances()) {
                self.reserve_row().balances.push(balance);
            } else if let Some(end) = self.ends.next_row(&bank.schedules().ends) {
                self.reserve_row().ends.push(end);
            } else if let Some(refill) = self.refills.next_row(&bank.schedules().refills) {
                self.reserve_row().refills.push(refill);
            } else if let Some(loads) = self.packs.next_row(&bank.schedules().packs) {
                self.reserve_row().packs.push(loads);
            } else {
                break;
            }
        }
        if !(self.amounts.is_done() && self.ends.is_done() && self.refills.is_done() && self.packs.is_done()) {
            return;
        }

        if let Some(other_rows) = self.other_rows.take() {
            let Checkpoint { settled, holds, states, debts, successors, expiry_rules, newest_ids, namings, .. } =
                other_rows;
            for newest in newest_ids {
                self.reserve_row().newest_ids.push(newest);
            }
            for rule in expiry_rules {
                self.reserve_row().expiry_rules.push(rule);
            }
            for block in settled {
                self.reserve_row().settled.push(block);
            }
            for hold in holds {
                self.reserve_row().holds.push(hold);
            }
            for state in states {
                self.reserve_row().states.push(state);
            }
            for debt in debts {
                self.reserve_row().debts.push(debt);
            }
            for pair in successors {
                self.reserve_row().successors.push(pair);
            }
            for naming in namings.0 {
                self.reserve_row().namings.0.push(naming);
            }
        }

        // The ids need no snapshot: a settled entry never changes, and a stored horizon covers any id that is forgotten
        // meanwhile.
        let mut walk = std::mem::take(&mut self.walk);
        let tail_seq = self.current.at.tail_seq;
        self.is_complete = memory.walk_approvals(bank.balances(), &mut walk, tail_seq, rows, |seq, operation, hold| {
            let piece = self.reserve_row();
            piece.approvals.push((seq, operation));
            piece.ended_holds.extend(hold.map(|hold| (seq, hold)));
        });
        self.walk = walk;
        if self.is_complete {
            self.end_piece();
        }
    }

    /// Returns true if all pieces are complete.
    pub(in crate::ledger) fn is_complete(&self) -> bool {
        self.is_complete
    }

    /// Returns the full pieces that were not taken yet.
    pub(in crate::ledger) fn take_pieces(&mut self) -> Vec<Checkpoint> {
        std::mem::take(&mut self.pieces)
    }

    /// Counts one more row, and returns the piece to add it to. Begins a new piece if the current one is full.
    fn reserve_row(&mut self) -> &mut Checkpoint {
        if self.rows == self.rows_max {
            self.end_piece();
        }
        self.rows += 1;
        &mut self.current
    }

    fn end_piece(&mut self) {
        let next = Checkpoint::empty(self.current.at.clone());
        self.pieces.push(std::mem::replace(&mut self.current, next));
        self.rows = 0;
    }
}
