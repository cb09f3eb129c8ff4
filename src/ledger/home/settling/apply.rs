//! Applies a chosen block, and decides the pending requests again (R5, R8, R13).

use std::sync::Arc;

use crate::ledger::effect::{Effect, HaltReason, Record};
use crate::ledger::home::{Home, HomeAction, Mode, Step};
use crate::ledger::{Answer, Approval, Block, Change};

impl Home {
    /// Applies a chosen block. Ignores blocks that are already applied, and halts the node if the block does not fit
    /// its state.
    pub fn apply(&mut self, block: &Arc<Block>) -> Vec<Effect<HomeAction>> {
        let applies = matches!(self.mode, Mode::Serving { .. } | Mode::Outdated { applies: true });
        if !applies || block.height() <= self.bank.height() {
            return Vec::new();
        }
        let checked = self.next_block.checked.0.take().filter(|delta| delta.is_for_block(block));
        let delta = match checked.map_or_else(|| self.bank.check(block), Ok) {
            Ok(delta) => delta,
            Err(fault) => return self.halt(HaltReason::Diverged(fault)),
        };
        if let Some(reason) = self.halt_reason_if_replaced(block) {
            return self.halt(reason);
        }
        if let Some(site) = self.grows_by(block) {
            self.sites.set_link(site, false);
        } else if block.change().is_some_and(Change::has_other_nodes) {
            self.mode = Mode::Outdated { applies: block.change().is_some_and(Change::adds_site) };
        }
        if self.membership.has_new_store() {
            return self.apply_to_new_store(block, delta);
        }
        let (own, extras) = (block.run_of(self.me).map_or(&[][..], |run| &run.operations), block.extras_of(self.me));
        if self.next_block.composed.0 != Some(block.hash())
            && let Some(seq) = self.book.first_difference(self.log_first(), own, extras)
        {
            return self.halt(HaltReason::ForeignOwnEntry(seq));
        }
        let last_seq = self.last_seq();
        self.bank.advance(delta);
        self.book.remove_settled(own.len(), self.log_first());
        debug_assert!(
            self.last_seq() == last_seq || block.change().is_some(),
            "invariant R8: a block has moved the end of the log from {last_seq}"
        );
        self.references.mark_settled(extras, block.height());
        let (height, hash) = (block.height(), block.hash());
        let origin = self.me;
        let approval = |seq| Answer::Approved(Approval { origin, seq, height: Some(height) });
        let settled = self.pending.take_settled(self.bank.watermark(self.me));
        let settled = self.pending.with_facts(settled.into_iter().map(|(seq, ticket)| (ticket, approval(seq))));
        let mut effects = vec![
            Effect::Act(HomeAction::Chosen { height, hash, settled }),
            Effect::Persist(Record::Block(block.clone())),
        ];
        self.apply_to_accounts(block, &mut effects);
        if !own.is_empty() {
            self.settled_at.note(self.bank.watermark(self.me), height);
        }
        effects.extend(self.begin_checkpoint().map(Effect::Persist));
        // Pending requests that the block allows are written together with it, and answered after it is durable.
        let mut step = Step::default();
        step.actions.push(HomeAction::Applied { block: block.clone() });
        self.repay_debts(&mut step);
        self.learn_references(&mut step, block);
        self.learn_refunds(block);
        self.note_replaced_debtors(block);
        self.forward_due(&mut step);
        self.find_freezes_to_repeat(block);
        self.repeat_freezes(&mut step);
        if let Some(Change::FurtherUnit(further)) = block.change() {
            self.return_pending_of(&mut step, *further);
        }
        self.decide_pending(&mut step, None);
        self.decide_early_lacks(&mut step);
        effects.extend(self.finish(step));
        effects
    }
}
