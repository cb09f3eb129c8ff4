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
    LEVEL_NEWEST, LEVEL_WITH_EXTENDED_NAMES, LEVEL_WITH_EXTRAS, LEVEL_WITH_REFERENCES_ELSEWHERE, LEVEL_WITH_UNIT,
    LogOffer, Logs, Request, Run,
};
use crate::types::AccountId;

/// The format level that this home aims for, and its limit.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(super) struct LevelRaise {
    /// The format level to which this home raises the chain (L12).
    target: Option<u8>,
    /// The highest level to which the first use of a feature may raise the chain. 0 if only an operator may raise it.
    may_rise_to: u8,
}

impl LocalBank {
    /// Sets the highest level to which the first use of a feature may raise the chain, and the highest that all nodes
    /// read.
    ///
    /// A stored log shows only the lowest level that its entries need. The levels up to 4 are raised in one step, so a
    /// raise that is resumed after a restart aims at least as high as these two limits allow, up to level 4.
    pub(in crate::ledger::node::home) fn set_levels(&mut self, may_rise_to: u8, read_by_all: u8) {
        self.set_level_limit(may_rise_to);

        let lowest_target = LEVEL_WITH_REFERENCES_ELSEWHERE.min(may_rise_to).min(read_by_all);
        self.raise.target = self.raise.target.map(|needed| needed.max(lowest_target));
    }

    pub(in crate::ledger::node::home) fn set_level_limit(&mut self, may_rise_to: u8) {
        self.raise.may_rise_to = may_rise_to;
    }

    /// Begins to raise the chain to a level that all nodes can read. Entries may use the level at once.
    pub(in crate::ledger::node::home) fn begin_raise(&mut self, level: u8) {
        self.raise.target = Some(level);
    }

    /// Returns the format level that new entries may use.
    #[inline]
    pub(in crate::ledger::node::home) fn level(&self) -> u8 {
        self.missing_level().unwrap_or(self.bank.level())
    }

    /// Returns the level that the chain must reach before it can take the log of this home.
    #[inline]
    pub(in crate::ledger::node::home) fn missing_level(&self) -> Option<u8> {
        self.raise.target.filter(|level| *level > self.bank.level())
    }

    /// Returns the next level if a home withholds its log from a collection.
    ///
    /// The PROMISE does not name the level that the home needs. Raising by one is safe, because the needed level is
    /// above the chain's, and all nodes can read it.
    pub(in crate::ledger::node::home) fn level_for_withheld(&self, logs: &Logs) -> Option<u8> {
        let Logs::Collected(candidates) = logs else { return None };
        let is_withheld = |log: &LogOffer| log.truncated && log.operations.is_empty();
        let is_needed = candidates.values().any(|candidate| is_withheld(&candidate.log));
        Some(self.bank.level() + 1).filter(|next| is_needed && *next <= LEVEL_NEWEST)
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
    /// request with it, except as [`Self::can_cancel_or_reopen`] allows (N2).
    #[inline]
    pub(in crate::ledger::node::home) fn can_name(&self, account: &AccountId) -> bool {
        self.level() >= LEVEL_WITH_EXTENDED_NAMES || !account.is_extended()
    }

    /// Returns true if the home may cancel an id of an account, or reopen the account.
    ///
    /// If the level does not support the name, the request ends in a refusal, which is stored but enters no block.
    /// Storing the name is allowed unless the operator may still downgrade to a release that cannot read it.
    pub(in crate::ledger::node::home) fn can_cancel_or_reopen(&self, account: &AccountId) -> bool {
        self.can_name(account) || self.raise.may_rise_to >= LEVEL_WITH_EXTENDED_NAMES
    }

    /// Returns true if the format level has room for both accounts of a request.
    #[inline]
    pub(in crate::ledger::node::home) fn can_name_both(&self, request: &Request) -> bool {
        self.can_name(&request.from) && self.can_name(&request.to)
    }

    /// Continues a raise that an earlier process has begun, if the stored log needs it.
    pub(in crate::ledger::node::home) fn resume_raise(&mut self) {
        if self.bank.level() < LEVEL_NEWEST {
            let run = Run { origin: self.me, first: self.log_first(), operations: self.log().copied().collect() };
            let level = level_of(&run, self.book.extras());
            self.raise.target = (level > self.bank.level()).then_some(level);
        }
    }

    /// Returns true if another settlement is needed, either to raise the level or to settle the entries that were
    /// withheld. Forgets the target once the chain has reached it.
    pub(in crate::ledger::node::home) fn raise_needs_settlement(&mut self) -> bool {
        self.missing_level().is_some() || (self.raise.target.take().is_some() && self.book.len() > 0)
    }
}

#[cfg(test)]
mod tests;
