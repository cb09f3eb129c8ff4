//! The last messages that this node sent to others, for people who watch the protocol.

use std::collections::VecDeque;

use actix::{Context, Handler, Message as ActixMessage, MessageResult};

use super::TcpNetwork;
use crate::actors::shared::round_cause::{RoundCause, Settling};
use crate::paxos::Message;
use crate::types::NodeId;
use crate::wire::client::{SENT_MAX, SentMessage};
use crate::wire::wall_clock_ms;

/// Asks for the messages with a greater number than `after`.
#[derive(Clone, Copy, Debug, ActixMessage)]
#[rtype(result = "Vec<SentMessage>")]
pub struct ReadSent {
    /// The number of the last message that the reader has.
    pub after: u64,
}

#[derive(Default)]
pub(super) struct SentLog {
    last: VecDeque<SentMessage>,
    number: u64,
    /// The cause of the settlement that the Ledger waits for.
    cause: Option<RoundCause>,
}

impl SentLog {
    pub(super) fn record(&mut self, to: NodeId, message: &Message) {
        let Some(mut sent) = SentMessage::new(self.number + 1, wall_clock_ms(), to, message) else { return };
        if matches!(message, Message::Prepare(_) | Message::Accept(_)) {
            sent.cause = self.cause.map(|cause| cause.name().into());
        }

        self.number += 1;
        if self.last.len() >= SENT_MAX {
            self.last.pop_front();
        }
        self.last.push_back(sent);
    }

    fn after(&self, after: u64) -> Vec<SentMessage> {
        // A greater number is from the process before this one.
        let after = if after > self.number { 0 } else { after };
        self.last.iter().filter(|sent| sent.number > after).cloned().collect()
    }
}

impl Handler<ReadSent> for TcpNetwork {
    type Result = MessageResult<ReadSent>;

    fn handle(&mut self, ReadSent { after }: ReadSent, _: &mut Context<Self>) -> Self::Result {
        MessageResult(self.sent.after(after))
    }
}

impl Handler<Settling> for TcpNetwork {
    type Result = ();

    fn handle(&mut self, Settling(cause): Settling, _: &mut Context<Self>) {
        self.sent.cause = cause;
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::paxos::Prepare;
    use crate::types::{Ballot, CollectionNumber, Height};

    #[test]
    fn recent_messages_are_returned_once_and_all_again_after_a_restart() {
        let (node, mut sent) = ("B".parse().unwrap(), SentLog::default());
        let numbers = |sent: &SentLog, after| sent.after(after).iter().map(|sent| sent.number).collect::<Vec<_>>();
        assert_eq!(numbers(&sent, 0), Vec::<u64>::new());
        let most = SENT_MAX as u64;
        for height in 1..=most + 2 {
            let ballot = Ballot { round: 1, node };
            let prepare = Prepare { ballot, height: Height(height), collection: CollectionNumber(1) };
            sent.record(node, &Message::Prepare(prepare));
        }
        assert_eq!(numbers(&sent, most), [most + 1, most + 2]);
        assert_eq!(numbers(&sent, most + 2), Vec::<u64>::new());
        for after in [0, most + 3] {
            assert_eq!(numbers(&sent, after), (3..=most + 2).collect::<Vec<_>>(), "after {after}");
        }
    }
}
