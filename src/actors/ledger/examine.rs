//! Answers to the acceptor: the height, the log, and whether a proposed block is valid.

use super::{HeldAction, LedgerActor, VIEWS_MAX};
use crate::actors::message::{Examine, Examined};
use crate::ledger::effect::WaitsFor;
use crate::paxos::{PrepareView, Verdict};
use crate::types::Height;

impl LedgerActor {
    fn reply_to_acceptor(&mut self, examined: Examined) {
        match examined.waits_for() {
            WaitsFor::Nothing if self.outbox.speaks() => self.neighbours.send(examined.into()),
            WaitsFor::Nothing => {}
            WaitsFor::Log => {
                self.views_held += 1;
                let free = self.outbox.push_past_blocks(HeldAction::Examined(examined));
                self.act(free.into_iter().collect());
            }
            WaitsFor::All => self.send_when_durable(HeldAction::Examined(examined)),
        }
    }

    /// Adds this node's view to a PREPARE or ACCEPT, and returns it to the acceptor.
    pub(super) fn examine(&mut self, examine: Examine) {
        if self.views_held >= VIEWS_MAX {
            return;
        }
        let (height, state) = (self.core.bank().height(), self.core.bank().state());
        let (asked, examined) = match examine {
            Examine::Prepare(from, prepare) => {
                if from == self.me {
                    self.far.own_prepare = Some(prepare);
                }
                // The log is copied only for a proposer of the next height (R7).
                let log = if prepare.height == height.next() { self.core.offer() } else { Default::default() };
                (prepare.height, Examined::Prepare(from, prepare, PrepareView { height, state, log }))
            }
            Examine::Accept(from, accept) => {
                let fault = self.core.check(&accept.block).err();
                (accept.block.height(), Examined::Accept(from, accept, Verdict { height, state, fault }))
            }
        };
        if asked > height.next() {
            self.asked_above = self.asked_above.max(Height(asked.0 - 1));
        }
        self.reply_to_acceptor(examined);
    }
}

#[cfg(test)]
#[path = "examine_tests.rs"]
mod tests;
