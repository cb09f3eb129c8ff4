//! The invariants of an acceptor, which all builds check after each message.

use super::{Acceptor, AcceptorAction};
use crate::ledger::effect::{Effect, Record};
use crate::paxos::Message;
use crate::types::{Ballot, Height};

/// The values of an acceptor that only rise.
#[derive(Clone, Copy)]
pub(in crate::paxos) struct AcceptorProgress {
    height: Height,
    promise: Option<Ballot>,
}

impl Acceptor {
    pub(in crate::paxos) fn progress(&self) -> AcceptorProgress {
        AcceptorProgress { height: self.height, promise: self.promise }
    }

    /// Panics if the step from `before`, which has these effects, has broken an invariant.
    pub(in crate::paxos) fn assert_invariants(&self, before: AcceptorProgress, effects: &[Effect<AcceptorAction>]) {
        assert!(self.height >= before.height, "invariant R1: the acceptor's height fell from {}", before.height);
        assert!(self.promise >= before.promise, "invariant R3: the promise fell from {:?}", before.promise);
        if let Some(slot) = &self.slot {
            assert!(Some(slot.ballot) <= self.promise, "invariant R3: the vote {} is above the promise", slot.ballot);
        }

        let mut written = before.promise;
        for effect in effects {
            match effect {
                Effect::Persist(Record::Promise(ballot)) => written = Some(*ballot),
                Effect::Persist(Record::Accepted(slot)) => {
                    assert_eq!(slot.block.height(), self.height.next(), "invariant R1: a vote for another height");
                    written = Some(slot.ballot);
                }
                Effect::Act(AcceptorAction::Send(_, Message::Promise(promise))) => {
                    assert!(Some(promise.ballot) <= written, "invariant R3: {} is not written", promise.ballot);
                }
                Effect::Act(AcceptorAction::Send(_, Message::Accepted(vote))) => {
                    let held = self.slot.as_ref().map(|slot| (slot.ballot, slot.block.hash()));
                    assert_eq!(held, Some((vote.ballot, vote.hash)), "invariant R3: ACCEPTED names another vote");
                }
                _ => {}
            }
        }
        assert_eq!(written, self.promise, "invariant R3: the promise differs from the written one");
    }
}
