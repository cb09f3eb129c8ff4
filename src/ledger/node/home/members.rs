//! Changes of the bank's nodes, as this home takes part in them: new stores (R16), new nodes (R17), and nodes that
//! leave (R18).
//!
//! An *incarnation* identifies one store of a node. An *heir* takes over the accounts of a node that leaves. A
//! *horizon* is the id up to which unknown ids count as expired. To *drain* a node (a *site*) is to move the money of
//! its shared accounts to other nodes.

pub(super) mod shop;

use std::collections::BTreeMap;
use std::sync::Arc;

use super::references::{Claims, References};
use super::{Home, HomeAction, Step};
use crate::ledger::chain::accounts::Place;
use crate::ledger::node::effect::{Effect, HaltReason, Record};
use crate::ledger::{AccountState, Addition, Block, Change, Delta, Removal, Replacement, Supply, Ticket};
use crate::types::{AccountId, Amount, Hasher, Height, Incarnation, NodeId, TransferId};

/// A placeholder for the horizon of a requested change. The real horizon is computed when the change is proposed, from
/// the clocks that are known then.
const NO_HORIZON: u128 = 0;

/// This node's membership of the bank, and a requested change of the bank.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(super) struct Membership {
    /// The incarnation of this node's store, if it is known.
    incarnation: Option<Incarnation>,
    /// True until the node is admitted. Until then, entries of this home come from an earlier store.
    is_new: bool,
    /// The requested change of the bank, and the client that waits for it.
    requested_change: Option<(Ticket, Change)>,
    /// Clients that wait until this site is drained, each with the number of tries.
    drains: BTreeMap<Ticket, usize>,
    /// True if a drain has succeeded since the start of this process.
    is_drained: bool,
    /// The height at which this home leaves, if the block that it has voted for is chosen.
    leaves_at: Option<Height>,
    /// True if the process keeps running, without a restart, after a block that adds a site without a vote (V6).
    grows: bool,
}

impl Membership {
    pub(super) fn has_new_store(&self) -> bool {
        self.is_new
    }

    pub(super) fn may_have_left(&self) -> bool {
        self.leaves_at.is_some()
    }

    pub(super) fn requested_change(&self) -> Option<&Change> {
        self.requested_change.as_ref().map(|(_, change)| change)
    }

    fn change_ticket(&self) -> Option<Ticket> {
        self.requested_change.as_ref().map(|(ticket, _)| *ticket)
    }

    pub(super) fn start_drain(&mut self, ticket: Ticket) {
        self.drains.insert(ticket, 0);
    }

    /// Returns the number of earlier tries of a drain, and counts this one. Returns `None` if the client waits for
    /// something else.
    pub(super) fn count_drain_attempt(&mut self, ticket: Ticket) -> Option<usize> {
        let tries = self.drains.get_mut(&ticket)?;
        *tries += 1;
        Some(*tries - 1)
    }

    pub(super) fn waits_for_drain(&self, ticket: Ticket) -> bool {
        self.drains.contains_key(&ticket)
    }

    pub(super) fn finish_drain(&mut self, ticket: Ticket) {
        self.is_drained |= self.drains.remove(&ticket).is_some();
    }

    /// Forgets a client that waits for a drain. Returns true if the drain ends with it, because nobody else waits.
    pub(super) fn abandon_drain(&mut self, ticket: Ticket) -> bool {
        self.drains.remove(&ticket).is_some() && self.drains.is_empty() && !self.is_drained
    }

    /// Drops the requested change of a client that stopped waiting.
    pub(super) fn drop_requested_change(&mut self, ticket: Ticket) {
        self.requested_change.take_if(|(waiting, _)| *waiting == ticket);
    }

    /// Records that the block that would have removed this node at `height` was not chosen.
    pub(super) fn cancel_leaving_at(&mut self, height: Height) {
        self.leaves_at.take_if(|at| *at == height);
    }
}

impl Home {
    /// Sets the incarnation of the store, and whether the node is admitted.
    #[must_use]
    pub fn of_store(mut self, incarnation: Incarnation, admitted: bool) -> Self {
        self.membership = Membership { incarnation: Some(incarnation), is_new: !admitted, ..self.membership };
        self.memory.begin_above(self.local.bank.members().horizon_of(self.local.me));

        // For inherited accounts, only the previous home knew the outcomes of older ids, so these count
        // as expired (R18).
        if self.local.bank.members().heirs().values().any(|heir| heir.node == self.local.me) {
            let accounts = self.local.bank.balances().names();
            let inherited = accounts.filter_map(|account| Some((account, self.local.inherited_above(account)?)));
            for (account, last) in inherited.collect::<Vec<_>>() {
                self.memory.raise_horizon(Some(account), last);
            }
        }
        self
    }

    /// Admits the node. From now on, every entry of this home comes from its own log.
    pub fn admit(&mut self) {
        self.membership.is_new = false;
        if self.local.book.len() == 0 {
            self.rebuild_from_chain();
        }
    }

    /// Computes balances, holds and states from the chain alone.
    fn rebuild_from_chain(&mut self) {
        let balances = self.local.bank.balances();
        for (at, (account, amount)) in (0..).map(Place::new).zip(balances.entries()) {
            self.local.book.set_state(at, AccountState::Open);
            if self.local.bank.home_of(account) == self.local.me {
                self.local.book.set_spendable(at, *amount);
            }
        }

        self.rebuild_holds_and_states();
    }

    /// Requests a change of the bank.
    ///
    /// Starts a collection, like [`Home::collect`]. When it ends, the chain has the change, or will never have it
    /// because of this request.
    pub fn change(&mut self, ticket: Ticket, change: Change) -> Vec<Effect<HomeAction>> {
        self.membership.requested_change = Some((ticket, change));
        self.collect(ticket)
    }

    /// Begins to raise the chain to a level that all nodes can read. Entries may use the level at once.
    pub(crate) fn raise_level(&mut self, level: u8) -> Vec<Effect<HomeAction>> {
        if level <= self.local.level() {
            return Vec::new();
        }
        self.local.begin_raise(level);
        self.finish(Step { settle: true, ..Step::default() })
    }

    /// Requests new money until there is `total`. The account `to` gets the difference. See [`Home::change`].
    pub fn supply(&mut self, ticket: Ticket, to: AccountId, total: Amount) -> Vec<Effect<HomeAction>> {
        let random = Hasher::new("paxbank supply").text(self.local.me.as_str()).hash(&self.local.bank.tip()).finish();
        let random = random.as_bytes().first_chunk().map_or(0, |bytes| u128::from_be_bytes(*bytes));
        let id = TransferId::from_parts(self.clock.wall_ms(), random);
        self.change(ticket, Change::Supply(Supply::new(id, to, [self.local.bank.totals().of(to), total])))
    }

    /// Requests a new store for `node`. See [`Home::change`].
    pub fn replace(
        &mut self,
        ticket: Ticket,
        (node, incarnation): (NodeId, Incarnation),
        known: BTreeMap<NodeId, Incarnation>,
    ) -> Vec<Effect<HomeAction>> {
        self.change(ticket, Change::Replace(Replacement::new(node, incarnation, NO_HORIZON.into(), known)))
    }

    /// Requests that `node` joins the bank. See [`Home::change`].
    pub fn add(
        &mut self,
        ticket: Ticket,
        (node, incarnation): (NodeId, Incarnation),
        known: BTreeMap<NodeId, Incarnation>,
    ) -> Vec<Effect<HomeAction>> {
        self.change(ticket, Change::Add(Addition::new(node, incarnation, known)))
    }

    /// Requests that `node` leaves, and that `heir` serves its customers. See [`Home::change`].
    pub fn remove(
        &mut self,
        ticket: Ticket,
        (node, heir): (NodeId, NodeId),
        known: BTreeMap<NodeId, Incarnation>,
    ) -> Vec<Effect<HomeAction>> {
        let change = Change::Remove(Removal::new(node, heir, NO_HORIZON.into(), known));
        let mut effects = if node == self.local.me { self.drop_pending() } else { Vec::new() };
        effects.extend(self.change(ticket, change));
        effects
    }

    /// Returns true if this home is about to leave, or may have left through a block that it has voted for. It must
    /// approve nothing then, because nobody would settle the entries (R18).
    pub(super) fn is_leaving(&self) -> bool {
        let Membership { requested_change, leaves_at, .. } = &self.membership;
        requested_change.as_ref().is_some_and(|(_, change)| change.removes(self.local.me))
            || *leaves_at > Some(self.local.bank.height())
    }

    /// Records a vote that this node cast before its start.
    #[must_use]
    pub fn having_voted_for(mut self, block: Option<&Block>) -> Self {
        if let Some(block) = block {
            self.note_own_removal(block);
        }
        self
    }

    /// Records the height of a block that this node votes for, if that block removes it from the bank.
    pub(super) fn note_own_removal(&mut self, block: &Block) {
        if block.change().is_some_and(|change| change.removes(self.local.me)) {
            self.membership.leaves_at = Some(block.height());
        }
    }

    /// Returns a reason to halt if the block replaces this node's store by another one. If the node continued, two
    /// stores would make entries under the same name.
    pub(super) fn halt_reason_if_replaced(&self, block: &Block) -> Option<HaltReason> {
        let Some(Change::Replace(Replacement { node, incarnation, .. })) = block.change() else { return None };
        let Membership { incarnation: own, is_new, .. } = self.membership;
        let own = own.filter(|own| own != incarnation && *node == self.local.me && !is_new)?;
        let peer = self.local.bank.nodes().find(|peer| *peer != self.local.me)?;
        Some(HaltReason::LostDisk { peer, known: *incarnation, own, nothing_settled: false })
    }

    /// Applies a block while a new store catches up. The block's entries of this home come from the lost store, so they
    /// are not in the log.
    pub(super) fn apply_to_new_store(&mut self, block: &Arc<Block>, delta: Delta) -> Vec<Effect<HomeAction>> {
        self.local.bank.advance(delta);
        let height = block.height();
        let hash = block.hash();
        let settled = Vec::new();
        let mut effects = vec![
            Effect::Act(HomeAction::Chosen { height, hash, settled }),
            Effect::Persist(Record::Block(block.clone())),
        ];
        self.apply_to_accounts(block, &mut effects);

        // Remember the lost store's approvals for retries, and take the resulting balances from the chain.
        if let Some(run) = block.run_of(self.local.me) {
            for entry in run.entries() {
                let details = block.extras_of(self.local.me).details(entry.seq);
                self.memory.settled(self.local.bank.balances(), (&entry.operation, details), entry.seq);
                let (from, to, _) = entry.operation.triplet();
                for place in [self.local.own_place(from), self.local.own_place(to)].into_iter().flatten() {
                    self.local.book.set_spendable(place, *self.local.bank.balances().at(place));
                }
            }
            self.settled_at.note(run.last(), height);
        }

        // The block may have raised the horizon (R16). References up to this height are looked up in the index.
        self.memory.begin_above(self.local.bank.members().horizon_of(self.local.me));
        self.references = References::since(height);
        self.claims = Claims::default();

        effects.extend(self.begin_checkpoint().map(Effect::Persist));
        let mut step = Step::default();
        step.actions.push(HomeAction::Applied { block: block.clone() });
        effects.extend(self.finish(step));
        effects
    }
}

#[cfg(test)]
mod tests;
