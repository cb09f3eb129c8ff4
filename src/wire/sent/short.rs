//! Turns a message between nodes into a [`SentMessage`]: its name, and the few numbers that people want to see.

use super::SentMessage;
use crate::ledger::LogOffer;
use crate::paxos::{Commit, Message, NackKind, SentBlock};
use crate::types::NodeId;

impl SentMessage {
    /// Returns the summary of a message, or `None` for a handshake, a heartbeat or the refusal of a connection.
    ///
    /// A HELLO in which the node asks its peer for funds is reported as PULL.
    pub fn new(number: u64, at_ms: u64, to: NodeId, message: &Message) -> Option<Self> {
        let bare = Self {
            number,
            at_ms,
            to,
            name: message.name().into(),
            ballot: None,
            height: None,
            last: None,
            hash: None,
            seq: None,
            entries: None,
            why: None,
            collection: None,
            promised: None,
            cause: None,
        };
        let count = |count: usize| Some(count as u64);

        Some(match message {
            Message::Hello(hello) if !hello.known.lacks.is_empty() => {
                Self { name: "PULL".into(), entries: count(hello.known.lacks.len()), ..bare }
            }
            Message::Hello(_) | Message::Refused(_) => return None,
            Message::ReconcileRequest(_) => bare,
            Message::Prepare(prepare) => Self {
                ballot: Some(prepare.ballot),
                height: Some(prepare.height),
                collection: Some(prepare.collection),
                ..bare
            },
            Message::Promise(promise) => {
                let LogOffer { first, operations, .. } = &promise.log;
                Self {
                    ballot: Some(promise.ballot),
                    height: Some(promise.height),
                    collection: Some(promise.collection),
                    hash: promise.accepted.as_ref().map(|slot| slot.block.hash()),
                    seq: (!operations.is_empty()).then_some(*first),
                    entries: count(operations.len()),
                    ..bare
                }
            }
            Message::Accept(accept) => Self {
                ballot: Some(accept.ballot),
                height: Some(accept.block.height()),
                hash: Some(accept.block.hash()),
                entries: count(accept.block.entry_count()),
                ..bare
            },
            Message::Accepted(vote) => {
                Self { ballot: Some(vote.ballot), height: Some(vote.height), hash: Some(vote.hash), ..bare }
            }
            Message::Commit(Commit { height, hash, block }) => Self {
                height: Some(*height),
                hash: Some(*hash),
                entries: block.as_ref().and_then(|block| count(block.entry_count())),
                ..bare
            },
            Message::Nack(nack) => {
                let why = match nack.kind {
                    NackKind::Outbid { .. } => "outbid",
                    NackKind::Behind => "behind",
                    NackKind::Ahead => "ahead",
                    NackKind::Invalid => "invalid",
                };
                Self {
                    ballot: Some(nack.ballot),
                    height: Some(nack.asked),
                    why: Some(why.into()),
                    promised: nack.promised,
                    ..bare
                }
            }
            Message::Idle(idle) => Self { ballot: Some(idle.ballot), height: Some(idle.height), ..bare },
            Message::EntryFailed(failed) => {
                Self { seq: Some(failed.seq), why: Some(failed.fault.to_string().into()), ..bare }
            }
            Message::ReconcileAck(ack) => Self { last: ack.height(), hash: Some(ack.tip), ..bare },
            Message::BlocksRequest(asked) => Self { height: Some(asked.from), last: Some(asked.to), ..bare },
            Message::BlocksResponse(sent) => {
                let height = |block: Option<&SentBlock>| block.map(SentBlock::height);
                Self { height: height(sent.blocks.first()), last: height(sent.blocks.last()), ..bare }
            }
        })
    }
}
