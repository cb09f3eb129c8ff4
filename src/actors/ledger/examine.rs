//! The Ledger's part in answering PREPARE and ACCEPT.
//!
//! The acceptor does not know the chain, so the Ledger *examines* each of these messages first: it adds the height, the
//! log, and whether a proposed block is valid. A *collection* is the first phase of Paxos, in which each PROMISE
//! carries its sender's log.

use super::held::HeldAction;
use super::{LedgerActor, VIEWS_MAX};
use crate::actors::message::{Examine, Examined};
use crate::ledger::{Home, LogOffer};
use crate::paxos::{BlockVerdict, Prepare, PrepareView};
use crate::types::{CollectionNumber, Height, NodeId};

/// The Ledger's side of the acceptor's questions.
pub(super) struct Examiner {
    me: NodeId,
    /// The height that the acceptor must reach before it can answer a proposer that is ahead.
    awaited: Height,
    /// The PREPARE of this node's own collection, while it waits for the logs of the peers.
    own_prepare: Option<Prepare>,
}

impl Examiner {
    pub(super) fn new(me: NodeId) -> Self {
        Self { me, awaited: Height(0), own_prepare: None }
    }

    /// Returns true if the acceptor waits for the block at this height.
    pub(super) fn is_awaited(&self, height: Height) -> bool {
        height <= self.awaited
    }

    /// Records that this node's own collection waits for no more logs.
    pub(super) fn forget_own_prepare(&mut self) {
        self.own_prepare = None;
    }

    /// Adds the view of `home` to a PREPARE or ACCEPT.
    fn examine(&mut self, home: &mut Home, examine: Examine) -> Examined {
        let height = home.bank().height();
        let state = home.bank().state();

        let (asked, examined) = match examine {
            Examine::Prepare(from, prepare) => {
                if from == self.me {
                    self.own_prepare = Some(prepare);
                }
                // The log is copied only for a proposer of the next height (R7).
                let log = if prepare.height == height.next() { home.offer() } else { LogOffer::default() };
                (prepare.height, Examined::Prepare(from, prepare, PrepareView { height, state, log }))
            }
            Examine::Accept(from, accept) => {
                let fault = home.check(&accept.block).err();
                (accept.block.height(), Examined::Accept(from, accept, BlockVerdict { height, state, fault }))
            }
        };

        // The proposer is ahead, and gets its answer once this node has the blocks in between (R1).
        if asked > height.next() {
            self.awaited = self.awaited.max(Height(asked.0 - 1));
        }
        examined
    }
}

impl LedgerActor {
    /// Answers the acceptor when the state that the answer reveals is durable.
    pub(super) fn examine(&mut self, examine: Examine) {
        // A shop gets no PROMISEs. A PREPARE is its voter's response to SETTLE (A2), unless an offer only implies it.
        if self.settlements.is_shop
            && let Examine::Prepare(voter, prepare) = examine
            && prepare.collection != CollectionNumber::UNASKED
        {
            self.core.note_response(voter);
        }

        if self.outbox.held().views >= VIEWS_MAX {
            return;
        }
        let examined = self.examiner.examine(&mut self.core, examine);
        self.perform_after(examined.waits_for(), HeldAction::Examined(examined));
    }

    /// Answers the PREPARE of this node's own collection again, because the log has grown (S6). The second PROMISE
    /// replaces the first one, which is a whole round trip older than the block if peers are far away.
    pub(super) fn renew_own_promise(&mut self) {
        // Other proposers need room for their views.
        let has_room = self.outbox.held().views < VIEWS_MAX / 2;
        if let Some(prepare) = self.examiner.own_prepare
            && self.settlements.pacing.has_far_peers()
            && has_room
        {
            self.examine(Examine::Prepare(self.me, prepare));
        }
    }
}

#[cfg(test)]
mod tests;
