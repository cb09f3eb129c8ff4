//! Applies a chosen block, and decides the pending requests again (R5, R8, R13). Also writes the checkpoints
//! that blocks make due.
//!
//! The *horizon* of an account is the largest id that the home has forgotten for it. A *shelf* holds the remembered ids
//! of one account.

use std::collections::BTreeSet;
use std::sync::Arc;

use crate::ledger::chain::bank::schedules::ScheduleEvent;
use crate::ledger::entries::encumbrances::AccountEvent;
use crate::ledger::node::effect::{Effect, HaltReason, Record};
use crate::ledger::node::home::schedules::{StoppedRenewals, Timing};
use crate::ledger::node::home::{Home, HomeAction, Mode, Step};
use crate::ledger::{Action, Answer, Approval, Block, Change, Delta};
use crate::types::{AccountId, Seq};

impl Home {
    /// Applies a chosen block. Ignores blocks that are already applied, and halts the node if the block does not fit
    /// its state.
    pub fn apply(&mut self, block: &Arc<Block>) -> Vec<Effect<HomeAction>> {
        let applies = matches!(self.local.mode, Mode::Serving { .. } | Mode::Outdated { applies: true });
        if !applies || block.height() <= self.local.bank.height() {
            return Vec::new();
        }

        // Reuse the check that preceded this node's vote, if there was one.
        let checked = self.next_block.checked.0.take().filter(|delta| delta.is_for_block(block));
        let delta = match checked.map_or_else(|| self.local.bank.check(block), Ok) {
            Ok(delta) => delta,
            Err(fault) => return self.halt(HaltReason::Diverged(fault)),
        };
        if let Some(reason) = self.halt_reason_if_replaced(block) {
            return self.halt(reason);
        }

        // The mode changes first, because an outdated node makes no repayments or other entries of its own (R17).
        self.note_membership_change(block);

        // A new store has no log with which the block could be compared.
        if self.membership.has_new_store() {
            return self.apply_to_new_store(block, delta);
        }
        if let Some(seq) = self.find_foreign_entry(block) {
            return self.halt(HaltReason::ForeignOwnEntry(seq));
        }

        // The block's record precedes the entries that spend its money, and they are written together (R8).
        let mut effects = self.advance_chain(block, delta);
        let step = self.decide_after_block(block);
        effects.extend(self.finish(step));
        effects
    }

    /// Marks this process as outdated if a block changes the nodes, unless the process can take in a new shop (V6).
    fn note_membership_change(&mut self, block: &Block) {
        if let Some(site) = self.grows_by(block) {
            self.links.set_link(site, false);
        } else if block.change().is_some_and(Change::has_other_nodes) {
            self.local.mode = Mode::Outdated { applies: block.change().is_some_and(Change::adds_site) };
        }
    }

    /// Returns the first of this node's entries in a block that differs from its log. Such an entry shows that the
    /// store was rolled back or replaced (R13).
    fn find_foreign_entry(&self, block: &Block) -> Option<Seq> {
        // The fast path: this node has built the block directly from its log.
        if self.next_block.composed.0 == Some(block.hash()) {
            return None;
        }

        let own = block.run_of(self.local.me).map_or(&[][..], |run| &run.operations);
        self.local.book.first_difference(self.local.log_first(), own, block.extras_of(self.local.me))
    }

    /// Adds a checked block to the settled state, and removes its entries from the log. Returns the answers and records
    /// that follow from that.
    fn advance_chain(&mut self, block: &Arc<Block>, delta: Delta) -> Vec<Effect<HomeAction>> {
        let height = block.height();
        let hash = block.hash();
        let own = block.run_of(self.local.me).map_or(&[][..], |run| &run.operations);

        // The agenda finds its items by the ends from before the block.
        self.agenda.remove_renewed(&self.local, block);

        // The bank advances before the log, because its new watermark says where the log begins.
        let last_seq = self.local.last_seq();
        self.local.bank.advance(delta);
        self.local.book.remove_settled(own.len(), self.local.log_first());
        debug_assert!(
            self.local.last_seq() == last_seq || block.change().is_some(),
            "invariant R8: a block has moved the end of the log from {last_seq}"
        );
        self.local.drop_settled_keys();
        self.references.mark_settled(block.extras_of(self.local.me), height);
        self.holds.lists.add_settled(&self.local, block);

        // Clients that wait for a settlement are answered before the write, because a majority has the block
        // on disk (R3).
        let origin = self.local.me;
        let approval = |seq| Answer::Approved(Approval { origin, seq, height: Some(height) });
        let settled = self.pending.take_settled(self.local.bank.watermark(self.local.me));
        let settled = self.pending.with_facts(settled.into_iter().map(|(seq, ticket)| (ticket, approval(seq))));
        let mut effects = vec![
            Effect::Act(HomeAction::Chosen { height, hash, settled }),
            Effect::Persist(Record::Block(block.clone())),
        ];

        self.apply_to_accounts(block, &mut effects);
        if !own.is_empty() {
            self.settled_at.note(self.local.bank.watermark(self.local.me), height);
        }

        // A checkpoint comes last, because it copies the state that the steps above have updated.
        effects.extend(self.begin_checkpoint().map(Effect::Persist));
        effects
    }

    /// Makes the entries and the decisions that a newly applied block allows.
    fn decide_after_block(&mut self, block: &Arc<Block>) -> Step {
        let mut step = Step::default();
        step.actions.push(HomeAction::Applied { block: block.clone() });

        // Repay debts before deciding payments, which could otherwise spend the money that has just arrived (A6).
        self.repay_debts(&mut step);

        // Another site may have made a payment or a refund that is pending here. Learn of it before the pending orders
        // are tried again, so that none is paid twice (S10, C6).
        let paid_elsewhere = self.references.learn_references(&self.local, self.pending.reserved(), block);
        self.answer_paid_elsewhere(&mut step, &paid_elsewhere);
        self.references.learn_refunds(&self.local, block);

        // Forward the money of replaced cards now, so that pending payments of their successors can use it (C2).
        self.forwarding.note_replaced_debtors(&self.local, block);
        self.forward_due(&mut step);

        // A new unit changes the meaning of pending amounts in its accounts, so these orders must not be
        // tried again (U5).
        if let Some(Change::FurtherUnit(further)) = block.change() {
            self.reject_pending_in_unit(&mut step, *further);
        }

        // Orders at this site use the money first. Sites that asked before this block get what is left.
        self.decide_pending(&mut step, None);
        self.decide_early_lacks(&mut step);

        self.settle_rest_after(&mut step, block);
        step
    }

    /// Applies a settled block to the accounts of this home. Credits from other homes can be spent, and accounts that
    /// the block opened exist.
    pub(in crate::ledger::node::home) fn apply_to_accounts(
        &mut self,
        block: &Block,
        effects: &mut Vec<Effect<HomeAction>>,
    ) {
        self.local.bank.learn_ids(block);
        self.checkpoints.count(block);
        if block.change().is_some() {
            self.limited.resolve_site_limits(&self.local);
        }
        if let Some(Change::Expiry(rule)) = block.change()
            && StoppedRenewals::begin_with(&self.local.bank, rule)
        {
            self.agenda.await_sites(StoppedRenewals::new(&self.local, self.pending.allocate_number()));
        }

        // The book needs the new accounts first, because the same block may credit them.
        self.local.book.add_accounts(&self.local.bank);
        let opened = self.apply_entries(block);
        self.credit_new_money(block);
        self.lineage_changes.note_block(&self.local, block);

        if !self.local.bank.schedules().is_empty() {
            self.apply_to_schedules(block);
        }
        if !opened.is_empty() {
            self.move_ids_to_own_shelves(&opened, effects);
        }
    }

    /// Applies the credits, state changes and openings in a block. Returns the accounts of this home that it has
    /// opened.
    fn apply_entries(&mut self, block: &Block) -> BTreeSet<AccountId> {
        let mut opened = BTreeSet::new();

        // The book has the effects of this home's own entries already, except those of openings.
        let me = self.local.me;
        for (run, _) in block.summaries().filter(|(run, summary)| run.origin != me || summary.has_openings) {
            for (operation, index) in run.operations.iter().zip(0..) {
                match operation.action {
                    Action::Transfer { to, amount, .. } if run.origin != self.local.me && self.local.is_home_of(to) => {
                        if let Some(at) = self.local.own_place(to) {
                            self.local.book.credit(at, amount);
                            self.repayments.note_credit(&self.local, to);
                            if !self.local.book.is_plain(at) {
                                self.forwarding.note_if_replaced(&self.local, to);
                                self.agenda.note_money(&self.local, to);
                            }
                        }
                    }
                    Action::Set { .. } if run.origin != self.local.me => {
                        let details = block.extras_of(run.origin).details(run.first.plus(index));
                        if let Some(event) = AccountEvent::of(operation, details) {
                            self.apply_event(event);
                        }
                    }
                    Action::Open { account } => {
                        self.local.mark_parts_shared(account);
                        // A remote part has the state of its account, which this home may have changed in an entry that
                        // no block has yet.
                        if self.local.bank.balances().place(account).is_some_and(|at| self.local.book.is_shared(at)) {
                            self.local.cache_state(account);
                        }
                        if self.local.is_home_of(account) {
                            opened.insert(account);
                        }
                    }
                    Action::Transfer { .. } | Action::Hold { .. } | Action::Set { .. } => {}
                }
            }
        }

        opened
    }

    /// Credits the money that a block creates, if an account of this home gets it (L13).
    fn credit_new_money(&mut self, block: &Block) {
        if let Some(Change::Supply(supply)) = block.change()
            && let Some(at) = self.local.own_place(supply.to)
        {
            self.local.book.credit(at, supply.added());
            self.repayments.note_credit(&self.local, supply.to);
            self.agenda.note_money(&self.local, supply.to);
            self.forwarding.note_if_replaced(&self.local, supply.to);
        }
    }

    /// Moves the ids of newly opened accounts out of the shelf that all unknown accounts share.
    fn move_ids_to_own_shelves(&mut self, opened: &BTreeSet<AccountId>, effects: &mut Vec<Effect<HomeAction>>) {
        // Each account inherits the shared horizon, so that a forgotten id cannot be executed again (R10).
        let shared = self.memory.horizon(None);
        for account in opened {
            if let Some(id) = shared.max(self.local.inherited_above(*account)) {
                self.memory.raise_horizon(Some(*account), id);
                effects.push(Effect::Persist(Record::Horizon { owner: Some(*account), id }));
            }
        }

        self.memory.give_shelves(self.local.bank.balances(), opened);
    }

    /// Applies the ends and refills of a settled block, and finds the accounts that it makes due.
    fn apply_to_schedules(&mut self, block: &Block) {
        self.local.drop_settled_schedules();
        for event in ScheduleEvent::all_in(block) {
            self.local.cache_end(event.part);
            self.forwarding.note_renewal(&self.local, &event);
        }
        self.forwarding.note_missed_renewals(&self.local, &self.limited, block);
        self.forwarding.drop_overruled_renewals(&self.local);

        let timing =
            Timing { local: &self.local, limited: &self.limited, clock: &self.clock, voters_ms: self.bank_ms() };
        self.agenda.note_block(timing, block);
    }

    /// Begins a checkpoint of the settled state if one is due.
    pub(in crate::ledger::node::home) fn begin_checkpoint(&mut self) -> Option<Record> {
        let is_limited = self.limited.is_limited();
        self.checkpoints.begin_if_due(&self.local, &self.memory, &self.settled_at, &self.limits, is_limited)
    }

    /// Returns true if a checkpoint is being written, which [`Home::save`] continues.
    pub fn is_saving(&self) -> bool {
        self.checkpoints.is_saving()
    }

    /// Writes the next piece of the checkpoint. A piece is small enough not to delay clients, and goes to the disk
    /// together with another write.
    pub fn save(&mut self) -> Vec<Effect<HomeAction>> {
        if self.is_halted() {
            self.checkpoints.abandon();
        }
        let piece = self.checkpoints.next_piece(&self.local.bank, &self.memory, &self.limits);
        piece.map(Effect::Persist).into_iter().collect()
    }
}
