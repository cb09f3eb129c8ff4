//! Checks the result of a start after a loss of power or after damage, by the rules of `docs/internals/protocol.md`.

use std::collections::BTreeSet;

use paxos_banking::store::{Recovered, StoreError};
use paxos_banking::types::Incarnation;

use crate::power_disk::{Damage, DamageLocation, FileKind};
use crate::power_tally::{Fate, Found};
use crate::redb_file::SLOT_BYTE;
use crate::script::*;

/// A state that a start may find, with the number of its last write.
#[derive(Clone)]
pub struct ExpectedState {
    pub model: Model,
    pub number: u64,
}

/// The result of a start.
#[derive(Debug)]
pub struct Start {
    state: State,
    number: u64,
    epoch: u64,
    incarnation: Incarnation,
    fresh: bool,
}

impl Start {
    pub fn of(recovered: &Recovered) -> Self {
        Self {
            state: State::of(recovered),
            number: recovered.journal.head().write,
            epoch: recovered.epoch.number,
            incarnation: recovered.incarnation,
            fresh: recovered.fresh,
        }
    }

    pub fn matches(&self, point: &ExpectedState) -> bool {
        self.number == point.number && self.state == point.model.state()
    }
}

/// Describes a state in one line for error messages.
fn summarize(number: u64, state: &State) -> String {
    format!(
        "write {number}: height {}, {} unsettled entries, promise {:?}, vote for {:?}, admitted {}, {} peers",
        state.bank.height(),
        state.log.len(),
        state.promise,
        state.slot.as_ref().map(|slot| slot.block.height()),
        state.admitted,
        state.peers.len(),
    )
}

pub type Checked = Result<(), String>;

fn ensure(condition: bool, rule: &str, what: impl FnOnce() -> String) -> Checked {
    if condition { Ok(()) } else { Err(format!("{rule}: {}", what())) }
}

/// The acknowledged state of a store, as its users know it.
pub struct Oracle {
    /// The state after the last acknowledged write, or after the creation of the store.
    pub newest: ExpectedState,
    /// The state before `newest`.
    before: Option<ExpectedState>,
    /// True if the write of `newest` is sealed: the store has marked it as complete, so that damage of it cannot be
    /// mistaken for an unfinished write.
    pub is_sealed: bool,
    /// The state after the write in progress, if that write is found.
    pub in_progress: Option<ExpectedState>,
    /// The epoch (identity of the process) and the incarnation (identity of the store) of the last successful start.
    /// `None` before the first start.
    pub identity: Option<(u64, Incarnation)>,
    /// The random incarnations that processes have proposed before the first successful start.
    pub drawn: BTreeSet<Incarnation>,
    /// The number of processes since the last successful start that opened the store. Each may have taken an epoch.
    pub attempts: u64,
}

impl Oracle {
    pub fn new() -> Self {
        Self {
            newest: ExpectedState { model: Model::new(), number: 1 },
            before: None,
            is_sealed: false,
            in_progress: None,
            identity: None,
            drawn: BTreeSet::new(),
            attempts: 0,
        }
    }

    pub fn acknowledge(&mut self, point: ExpectedState) {
        self.before = Some(std::mem::replace(&mut self.newest, point));
        self.is_sealed = false;
    }

    /// Checks the result of a start against the acknowledged writes. The state that was found counts as acknowledged
    /// from now on.
    pub fn judge(&mut self, start: &Start) -> Result<Found, String> {
        self.r11_an_incarnation_is_drawn_once(start)?;
        self.r13_no_epoch_is_given_twice(start)?;
        self.r3_no_promise_falls_and_no_vote_is_lost(start)?;
        self.r7_no_approved_entry_is_lost(start)?;
        self.r8_a_write_is_there_wholly_or_not_at_all(start)?;
        self.identity = Some((start.epoch, start.incarnation));
        self.attempts = 0;
        let found = match self.in_progress.take() {
            Some(point) if start.matches(&point) => {
                self.acknowledge(point);
                Found::OneMore
            }
            Some(_) => Found::Without,
            None if start.fresh => Found::New,
            None => Found::Last,
        };
        // A start moves the log's content into the database. The creation of a store is a write like any other.
        self.is_sealed = !start.fresh;
        Ok(found)
    }

    fn r11_an_incarnation_is_drawn_once(&self, start: &Start) -> Checked {
        let known = match self.identity {
            Some((_, incarnation)) => !start.fresh && start.incarnation == incarnation,
            None => self.drawn.contains(&start.incarnation),
        };
        ensure(known, "R11", || format!("the store is new again, or of another incarnation; {}", self.describe(start)))
    }

    fn r13_no_epoch_is_given_twice(&self, start: &Start) -> Checked {
        let last = self.identity.map_or(0, |(epoch, _)| epoch);
        let expected = last + 1..=last + self.attempts;
        ensure(expected.contains(&start.epoch), "R13", || format!("epoch {} of {expected:?}", start.epoch))
    }

    fn r3_no_promise_falls_and_no_vote_is_lost(&self, start: &Start) -> Checked {
        let last = &self.newest.model;
        ensure(start.state.promise >= last.promise, "R3", || format!("the promise fell; {}", self.describe(start)))?;
        let replaced = self.in_progress.as_ref().is_some_and(|next| next.model.slot == start.state.slot);
        let vote = last.slot.is_none() || start.state.slot == last.slot || replaced;
        ensure(vote, "R3", || format!("the vote was lost; {}", self.describe(start)))
    }

    fn r7_no_approved_entry_is_lost(&self, start: &Start) -> Checked {
        let last = &self.newest.model;
        let settled = usize::try_from(start.state.bank.watermark(node("A")).0).unwrap();
        let unsettled = last.entries.get(settled..).unwrap_or_default();
        ensure(start.state.log.starts_with(unsettled), "R7", || format!("entries were lost; {}", self.describe(start)))
    }

    fn r8_a_write_is_there_wholly_or_not_at_all(&self, start: &Start) -> Checked {
        ensure(self.allowed(start).is_some(), "R8", || {
            format!("neither the last write nor the next; {}", self.describe(start))
        })
    }

    /// Checks an error during a loss of power. The disk may come back, so the error must not report damage: an operator
    /// would delete an intact store.
    pub fn r13_a_loss_of_power_is_not_reported_as_damage(&self, is_off: bool, error: &StoreError) -> Checked {
        let is_transient = error.may_be_retried() || matches!(error, StoreError::Open { .. });
        ensure(is_off && is_transient, "R13", || format!("without a cause: {error}"))
    }

    /// Checks an error without a loss of power. Only a store whose creation was interrupted may be refused. Nobody
    /// relies on it, and the error names it, so an operator can remove it.
    pub fn r13_only_an_unfinished_creation_is_refused(&self, error: &StoreError) -> Checked {
        let unfinished = self.identity.is_none() && self.attempts == 0;
        let named = unfinished && damaged_part(error) == Some("disk");
        ensure(named, "R3, R13", || format!("an undamaged store was refused: {error}"))
    }

    /// Returns the state that the start has found, if it is one of the two allowed ones.
    pub fn allowed(&self, start: &Start) -> Option<&ExpectedState> {
        [Some(&self.newest), self.in_progress.as_ref()].into_iter().flatten().find(|point| start.matches(point))
    }

    fn describe(&self, start: &Start) -> String {
        let point = |point: &ExpectedState| summarize(point.number, &point.model.state());
        format!(
            "\n  acknowledged: {}\n  under way: {}\n  found: {}",
            point(&self.newest),
            self.in_progress.as_ref().map_or_else(|| "nothing".to_owned(), point),
            summarize(start.number, &start.state),
        )
    }

    /// Checks that damage was reported, or has changed nothing. Some damage cannot be detected from the files alone.
    pub fn r13_damage_is_named_or_changes_nothing(
        &self,
        kind: Damage,
        location: DamageLocation,
        loaded: Result<&Start, &StoreError>,
    ) -> Result<Fate, String> {
        let (epoch, incarnation) = self.identity.unwrap();
        let start = match loaded {
            Err(error) if damaged_part(error).is_some() => return Ok(Fate::Named),
            Err(error) => return Err(format!("R13: {kind:?} at {location:?} is not named: {error}")),
            Ok(start) => start,
        };
        let same_store = !start.fresh && start.incarnation == incarnation;
        if self.allowed(start).is_some() && same_store && start.epoch > epoch {
            return Ok(Fate::Harmless);
        }
        // A lost write of the first sector undoes the last commit of the whole store. The file cannot show this,
        // because its content was valid before. The last record of the log can look like an unfinished write if the
        // power failed before it was sealed. Other nodes detect both.
        let undetectable = match (location.file_kind, kind) {
            (FileKind::Database, Damage::LostWrite) => location.sector == 0,
            (FileKind::Database, Damage::BitRot) => location.bit == Some((SLOT_BYTE, 1)),
            (FileKind::Database, Damage::Zeroed | Damage::Misdirected) => false,
            (FileKind::Wal, _) => !self.is_sealed,
            (FileKind::Blocks, _) => false,
        };
        let before_creation = start.fresh && self.before.is_none();
        let by_one_commit =
            self.allowed(start).is_some() || self.before.as_ref().is_some_and(|point| start.matches(point));
        if undetectable && by_one_commit && (same_store || before_creation) {
            return Ok(Fate::WentBack);
        }
        Err(format!(
            "R13: {kind:?} at {location:?} went unnoticed, epoch {} after {epoch}; {}",
            start.epoch,
            self.describe(start)
        ))
    }
}

/// Returns the name of the damaged part from an error.
fn damaged_part(error: &StoreError) -> Option<&str> {
    match error {
        StoreError::Corrupt { key, .. } => Some(key.as_str()),
        StoreError::Open { path, .. } => Some(path.as_str()),
        _ => None,
    }
    .filter(|name| !name.is_empty())
}
