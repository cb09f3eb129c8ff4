//! Counts the events of a power-loss campaign. A campaign fails if it has met too few of any kind.

use std::collections::BTreeMap;
use std::fmt::{Display, Formatter, Result};

use crate::power_disk::{Action, Damage};

/// The activities of a process that a loss of power can interrupt.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Phase {
    /// Creates or repairs the file.
    Opening,
    /// Takes the epoch, and creates or loads the store.
    Recovering,
    Writing,
    Closing,
    Idle,
}

impl Phase {
    const ALL: [Self; 5] = [Self::Opening, Self::Recovering, Self::Writing, Self::Closing, Self::Idle];
}

/// Results of a start after a loss of power.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Found {
    /// There is no store yet.
    New,
    /// The start refuses an incomplete store, whose creation was never acknowledged.
    RefusedNew,
    /// The store ends with the last acknowledged write. No other write was in progress.
    Last,
    /// The store ends with the last acknowledged write. The write in progress is missing.
    Without,
    /// The store contains the write in progress.
    OneMore,
}

impl Found {
    const ALL: [Self; 5] = [Self::New, Self::RefusedNew, Self::Last, Self::Without, Self::OneMore];
}

/// Results of a start after damage.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Fate {
    /// The start fails with an error that names the damaged part.
    Named,
    /// The start recovers the acknowledged state.
    Harmless,
    /// The store has lost its last commit in a way that only peers can detect.
    WentBack,
}

#[derive(Debug, Default, PartialEq)]
pub struct Tally {
    /// The number of simulated stores, each from its creation through many restarts.
    pub lives: u64,
    pub operations: u64,
    /// The number of processes that ended cleanly.
    pub closed: u64,
    /// The number of stores by the sector size of their disks.
    pub sectors: BTreeMap<usize, u64>,
    cuts: BTreeMap<(Phase, Action), u64>,
    found: BTreeMap<Found, u64>,
    damaged: BTreeMap<(Damage, Fate), u64>,
}

impl Tally {
    pub fn cut(&mut self, phase: Phase, action: Action) {
        *self.cuts.entry((phase, action)).or_default() += 1;
    }

    pub fn found(&mut self, found: Found) {
        *self.found.entry(found).or_default() += 1;
    }

    pub fn damaged(&mut self, damage: Damage, fate: Fate) {
        *self.damaged.entry((damage, fate)).or_default() += 1;
    }

    /// Returns the number of all losses of power.
    pub fn cuts(&self) -> u64 {
        self.cuts.values().sum()
    }

    fn cuts_where(&self, matches: impl Fn(Phase, Action) -> bool) -> u64 {
        self.cuts.iter().filter(|((phase, action), _)| matches(*phase, *action)).map(|(_, count)| count).sum()
    }

    fn damaged_where(&self, matches: impl Fn(Damage, Fate) -> bool) -> u64 {
        self.damaged.iter().filter(|((damage, fate), _)| matches(*damage, *fate)).map(|(_, count)| count).sum()
    }

    /// Panics if the campaign has met too few events of any kind for its size.
    pub fn assert_enough(&self) {
        let all = self.cuts();
        let enough = |what: &str, count: u64, divisor: u64| {
            assert!(count >= all / divisor, "only {count} times {what} in {all} losses of power");
        };
        for (phase, divisor) in Phase::ALL.into_iter().zip([8, 10, 5, 20, 50]) {
            enough(&format!("{phase:?}"), self.cuts_where(|at, _| at == phase), divisor);
        }
        for (action, divisor) in [(Action::Read, 20), (Action::Write, 20), (Action::Resize, 400), (Action::Sync, 4)] {
            enough(&format!("{action:?}"), self.cuts_where(|_, at| at == action), divisor);
        }
        for (found, divisor) in Found::ALL.into_iter().zip([40, 1_000, 8, 15, 40]) {
            enough(&format!("{found:?}"), self.found.get(&found).copied().unwrap_or(0), divisor);
        }
        for damage in Damage::ALL {
            enough(&format!("{damage:?} named"), self.damaged_where(|a, b| (a, b) == (damage, Fate::Named)), 50);
            enough(&format!("{damage:?} harmless"), self.damaged_where(|a, b| (a, b) == (damage, Fate::Harmless)), 100);
        }
    }
}

impl Display for Tally {
    fn fmt(&self, out: &mut Formatter<'_>) -> Result {
        let Self { lives, operations, closed, sectors, .. } = self;
        write!(out, "{} losses of power in {lives} lives (by sector size {sectors:?})", self.cuts())?;
        write!(out, ", {closed} orderly ends, {operations} disk operations\n  lost power while")?;
        for phase in Phase::ALL {
            write!(out, " {phase:?} {}", self.cuts_where(|at, _| at == phase))?;
        }
        write!(out, "\n  lost power at   ")?;
        for action in [Action::Read, Action::Write, Action::Resize, Action::Sync, Action::Nothing] {
            write!(out, " {action:?} {}", self.cuts_where(|_, at| at == action))?;
        }
        write!(out, "\n  found afterwards")?;
        for found in Found::ALL {
            write!(out, " {found:?} {}", self.found.get(&found).copied().unwrap_or(0))?;
        }
        for damage in Damage::ALL {
            write!(out, "\n  {damage:?}:")?;
            for fate in [Fate::Named, Fate::Harmless, Fate::WentBack] {
                write!(out, " {fate:?} {}", self.damaged_where(|a, b| (a, b) == (damage, fate)))?;
            }
        }
        Ok(())
    }
}
