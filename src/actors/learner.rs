//! The Learner: counts votes, sends COMMIT, and passes chosen blocks to the Ledger in the order of their heights.
//!
//! It upholds R3, R5 and R6 through [`crate::paxos::Learner`], and waits for the Ledger.

use std::sync::Arc;

use actix::{Actor, ActorContext, Context, Handler};
use tracing::debug;

use super::message::{ROLE_MAILBOX, Stop};
use super::neighbours::Neighbours;
use crate::paxos::roles::ToLearner;
use crate::paxos::{Learner, LearnerAction};

/// The actor of the Learner role.
pub struct LearnerActor {
    core: Learner,
    neighbours: Arc<dyn Neighbours>,
}

impl LearnerActor {
    /// Creates the actor around `core`.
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
#[path = "learner_tests.rs"]
mod tests;
