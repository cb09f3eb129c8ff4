//! Moves that need no collection (S13, S14).
//!
//! For example, Alice has 100 at A, and pays 10 at B for the first time. B sends one marked request, and settles only
//! the opening of her part. A keeps the request until its chain has that part, gives 50, and settles at once. Neither
//! site asks for the log of the other.
//!
//! A *part* is the money of an account at one site, and a *move* is a transfer between two parts. A *collection* gets
//! the unsettled logs of all nodes for the next block.

use std::collections::BTreeMap;

use super::{LACKS_MAX, Lack, givers_of};
use crate::ledger::Deadline;
use crate::ledger::node::home::LocalBank;
use crate::ledger::node::home::links::Links;
use crate::ledger::node::home::paying::bill::Need;
use crate::ledger::node::home::paying::patience::BUDGET_MS;
use crate::types::{Amount, NodeId};

/// The requests with which an order asks one site for all the money that it lacks (S13).
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(in crate::ledger::node::home) struct AwaitedMove {
    pub(in crate::ledger::node::home) giver: NodeId,
    pub(in crate::ledger::node::home) lacks: Vec<Lack>,
}

impl AwaitedMove {
    /// Returns the requests for these needs, if the chain shows all missing money at one connected site. The moves of
    /// two sites would take two blocks, which is slower than one collection.
    pub(in crate::ledger::node::home) fn find(local: &LocalBank, links: &Links, needs: &[Need]) -> Option<Self> {
        let mut lacks = Vec::new();
        for &Need { account: to, id, amount } in needs {
            // The part is missing if the log had no room for its opening.
            let has = local.spendable(to)?;
            let missing = amount.saturating_sub(has);
            if missing == Amount::ZERO {
                continue;
            }

            // Frozen money needs a request for the whole part (L18).
            let (from, at) = givers_of(local, to).next()?;
            if local.part_spendable(from, at) < missing || !local.state_of(from).is_open() {
                return None;
            }
            lacks.push(Lack { to, from, has, lacks: missing, id, awaits_move: true });
        }

        let giver = local.bank.home_of(lacks.first()?.from);
        let is_only_giver = lacks.iter().all(|lack| local.bank.home_of(lack.from) == giver);
        let is_connected = giver != local.me && !links.is_out_of_reach(local, giver);
        (is_only_giver && is_connected).then_some(Self { giver, lacks })
    }

    /// Returns true if the move can still bring all that the order needs now.
    pub(in crate::ledger::node::home) fn covers(&self, local: &LocalBank, links: &Links, needs: &[Need]) -> bool {
        Self::find(local, links, needs).is_some_and(|now| now.lacks.iter().all(|lack| self.lacks.contains(lack)))
    }
}

/// Requests of other sites that need a block which this home has not applied yet, by their sender (S14).
///
/// A request that may only have overtaken a block waits for one block. A marked request for a new part is sent together
/// with the opening, so it waits for as long as a till would.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(in crate::ledger::node::home) struct EarlyLacks(BTreeMap<NodeId, Vec<EarlyLack>>);

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct EarlyLack {
    lack: Lack,
    /// The time from which the next block ends the wait.
    until: Deadline,
}

impl EarlyLacks {
    /// Keeps a request of the site `by`, unless too many of that site wait. A stolen shop thus displaces no other.
    pub(in crate::ledger::node::home) fn keep(&mut self, by: NodeId, lack: Lack, now: Deadline) {
        let until = if lack.awaits_move { Deadline(now.0.saturating_add(BUDGET_MS)) } else { Deadline::PASSED };
        let kept = self.0.entry(by).or_default();
        if kept.len() < LACKS_MAX {
            kept.push(EarlyLack { lack, until });
        }
    }

    /// Removes the requests whose parts exist after a new block, and returns each with its sender. Drops those that
    /// have waited in vain.
    pub(in crate::ledger::node::home) fn take_due(&mut self, local: &LocalBank, now: Deadline) -> Vec<(NodeId, Lack)> {
        let mut due = Vec::new();
        self.0.retain(|by, kept| {
            let opened = kept.extract_if(.., |early| local.bank.balance(early.lack.to).is_some());
            due.extend(opened.map(|early| (*by, early.lack)));

            kept.retain(|early| early.until > now);
            !kept.is_empty()
        });
        due
    }
}

#[cfg(test)]
mod tests;
