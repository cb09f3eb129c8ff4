//! Lets a home use a format level before the chain has reached it (R14, L12).
//!
//! The *format level* determines which kinds of entries a chain may contain. Raising it takes a block, but a home must
//! be able to approve payments offline. So the home uses a new level as soon as it decides to raise the chain.
//!
//! Until the chain has that level, the home withholds its log, and proposes the block that raises the level. Because
//! the home may not reach a majority, any other proposer that sees a withheld log raises the level too.

use crate::ledger::chain::block::level_of;
use crate::ledger::node::home::LocalBank;
use crate::ledger::{
    LEVEL_BASELINE, LEVEL_WITH_EXTENDED_NAMES, LEVEL_WITH_EXTRAS, LEVEL_WITH_UNIT, LogOffer, Logs, Request, Run,
};
use crate::types::AccountId;

impl LocalBank {
    /// Begins to raise the chain to a level that all nodes can read. Entries may use the level at once.
    pub(in crate::ledger::node::home) fn begin_raise(&mut self, level: u8) {
        self.target_level = Some(level);
    }

    /// Returns the format level that new entries may use.
    #[inline]
    pub(in crate::ledger::node::home) fn level(&self) -> u8 {
        self.missing_level().unwrap_or(self.bank.level())
    }

    /// Returns the level that the chain must reach before it can take the log of this home.
    #[inline]
    pub(in crate::ledger::node::home) fn missing_level(&self) -> Option<u8> {
        self.target_level.filter(|level| *level > self.bank.level())
    }

    /// Returns the level that the chain must reach if a home withholds its log from a collection.
    pub(in crate::ledger::node::home) fn level_for_withheld(&self, logs: &Logs) -> Option<u8> {
        let Logs::Collected(candidates) = logs else { return None };
        let is_withheld = |log: &LogOffer| log.truncated && log.operations.is_empty();
        let is_needed = candidates.values().any(|candidate| is_withheld(&candidate.log));
        (is_needed && self.bank.level() < LEVEL_BASELINE).then_some(LEVEL_BASELINE)
    }

    /// Returns true if entries may have a time and details.
    #[inline]
    pub(in crate::ledger::node::home) fn has_extras(&self) -> bool {
        self.level() >= LEVEL_WITH_EXTRAS
    }

    /// Returns true if entries may be holds, groups, and states of accounts.
    pub(in crate::ledger::node::home) fn has_terms(&self) -> bool {
        self.level() >= LEVEL_WITH_UNIT
    }

    /// Returns true if the format level has room for the name of an account. Without room, the home decides no
    /// request with it, except a cancellation or a reopening, which enter no block (N2).
    #[inline]
    pub(in crate::ledger::node::home) fn can_name(&self, account: &AccountId) -> bool {
        self.level() >= LEVEL_WITH_EXTENDED_NAMES || !account.is_extended()
    }

    /// Returns true if the format level has room for both accounts of a request.
    #[inline]
    pub(in crate::ledger::node::home) fn can_name_both(&self, request: &Request) -> bool {
        self.can_name(&request.from) && self.can_name(&request.to)
    }

    /// Continues a raise that an earlier process has begun, if the stored log needs it.
    pub(in crate::ledger::node::home) fn resume_raise(&mut self) {
        if self.bank.level() < LEVEL_BASELINE {
            let run = Run { origin: self.me, first: self.log_first(), operations: self.log().copied().collect() };
            let level = level_of(&run, self.book.extras());
            self.target_level = (level > self.bank.level()).then_some(LEVEL_BASELINE);
        }
    }

    /// Returns true if another settlement is needed, either to raise the level or to settle the entries that were
    /// withheld. Forgets the target once the chain has reached it.
    pub(in crate::ledger::node::home) fn raise_needs_settlement(&mut self) -> bool {
        self.missing_level().is_some() || (self.target_level.take().is_some() && self.book.len() > 0)
    }
}

#[cfg(test)]
mod tests;
