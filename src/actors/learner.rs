//! The Learner finds out which blocks Paxos has chosen, and passes them to the Ledger actor in the order of the chain.
//!
//! The Learner hears of a chosen block in one of three ways:
//!
//! - It counts the votes (ACCEPTED) of a majority. If this node proposed the block, it then sends COMMIT to the peers.
//! - A peer sends COMMIT.
//! - The Reconcile actor fetches the block from a peer, for example after the Learner has reported a gap in the chain.
//!
//! The *core*, [`crate::paxos::Learner`], makes all decisions without I/O, and this actor only sends its messages. The
//! Learner writes nothing, because a chosen block is already durable at a majority, and the Ledger stores this node's
//! copy.
//!
//! The core upholds rules R3, R5 and R6 of `docs/internals/protocol.md`.

use std::sync::Arc;

use actix::{Actor, ActorContext, Context, Handler};
use tracing::debug;

use super::message::{ROLE_MAILBOX, Stop};
use super::shared::neighbours::Neighbours;
use crate::paxos::roles::ToLearner;
use crate::paxos::{Learner, LearnerAction};

/// The actor that learns which blocks are chosen.
pub struct LearnerActor {
    core: Learner,
    /// The other actors of this node. Messages for peers go through them, too.
    neighbours: Arc<dyn Neighbours>,
}

impl LearnerActor {
    pub(crate) fn new(core: Learner, neighbours: Arc<dyn Neighbours>) -> Self {
        Self { core, neighbours }
    }
}

impl Actor for LearnerActor {
    type Context = Context<Self>;

    fn started(&mut self, ctx: &mut Context<Self>) {
        ctx.set_mailbox_capacity(ROLE_MAILBOX);
    }
}

impl Handler<ToLearner> for LearnerActor {
    type Result = ();

    fn handle(&mut self, message: ToLearner, ctx: &mut Context<Self>) {
        for action in self.core.handle(message) {
            match &action {
                LearnerAction::Apply(block, _) => debug!(height = %block.height(), hash = %block.hash(), "chosen"),
                // The chains have diverged. Stop now, so that no further block is passed on while the node halts.
                LearnerAction::Halt(_) => ctx.stop(),
                LearnerAction::Send(..) | LearnerAction::Gap(_) => {}
            }

            self.neighbours.send(action.into_message());
        }
    }
}

impl Handler<Stop> for LearnerActor {
    type Result = ();

    fn handle(&mut self, _: Stop, ctx: &mut Context<Self>) {
        ctx.stop();
    }
}

#[cfg(test)]
mod tests;
