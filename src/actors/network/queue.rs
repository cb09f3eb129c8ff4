//! The frames that wait for the connection with a peer. The queue saves bandwidth in three ways:
//!
//! - A COMMIT leaves out a block that the peer has received in an ACCEPT.
//! - Only one *bulky* message (one with a log or blocks) of each kind may wait, so repetitions do not pile up.
//! - In a bank with many shops, blocks for a shop that is not *involved* in them are held back for a moment, and sent
//!   together.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use tokio::sync::{OwnedSemaphorePermit, Semaphore, mpsc};
use tokio::time::Instant;

use super::frames::Frame;
use crate::paxos::liaison::ShopMessage;
use crate::paxos::{Accept, Commit, Message};
use crate::types::{Hash, NodeId};

/// Time for which a shop counts as involved after a PREPARE, a PULL in either direction, or a block with its entries.
const INVOLVED_FOR: Duration = Duration::from_millis(500);

/// The time for which frames may be held, and the number of their bytes.
pub(super) const HELD_FOR: Duration = Duration::from_millis(50);
const HELD_BYTES_MAX: usize = 64 << 10;

/// The sending end of a connection. Dropping it closes the connection.
pub(super) struct SendQueue {
    peer: NodeId,
    queue: mpsc::Sender<Queued>,
    bulky: BulkyPermits,
    sent_blocks: SentBlocks,
    involved_until: Instant,
    /// Frames for which nobody waits. They leave with the next other frame, or with [`SendQueue::flush`].
    held: Vec<Frame>,
    held_bytes: usize,
}

/// A frame in the queue.
pub(super) struct Queued {
    /// The held frames that go before it.
    pub(super) earlier: Vec<Frame>,
    pub(super) frame: Frame,
    /// A bulky message holds its permit until it is sent.
    _permit: Option<OwnedSemaphorePermit>,
}

impl SendQueue {
    pub(super) fn new(peer: NodeId, queue: mpsc::Sender<Queued>) -> Self {
        Self {
            peer,
            queue,
            bulky: BulkyPermits::new(),
            sent_blocks: SentBlocks::default(),
            held: Vec::new(),
            held_bytes: 0,
            involved_until: Instant::now(),
        }
    }

    /// Queues a message, and passes it to `record`. Returns false if the queue is full, or still has a bulky message of
    /// the same kind.
    ///
    /// A peer that is `one_of_many` shops gets the blocks in which it is not involved after the nodes that wait for them.
    pub(super) fn push_message(&mut self, message: Message, one_of_many: bool, record: impl FnOnce(&Message)) -> bool {
        let may_wait = one_of_many && self.may_wait(&message);
        let message = self.sent_blocks.shorten(message);
        let is_held = may_wait && self.reserve_held_bytes(&message);
        let kind = if is_held { None } else { self.bulky.of(&message) };
        let Ok(permit) = kind.map(|kind| kind.clone().try_acquire_owned()).transpose() else { return false };
        if self.queue.capacity() == 0 || self.queue.is_closed() {
            return false;
        }
        if let Message::Accept(accept) = &message {
            self.sent_blocks.record(accept.block.hash());
        }
        record(&message);
        if !is_held {
            return self.send(Frame::Paxos(message), permit);
        }
        self.held.push(Frame::Paxos(message));
        true
    }

    /// Queues any other frame. Returns false if the queue is full.
    pub(super) fn push(&mut self, frame: Frame) -> bool {
        if matches!(frame, Frame::Shop(ShopMessage::Pull(_))) {
            self.involved_until = Instant::now() + INVOLVED_FOR;
        }
        self.send(frame, None)
    }

    /// Sends the held frames, and holds no further ones for a while, because the peer waits for a block.
    pub(super) fn involve(&mut self) {
        self.involved_until = Instant::now() + INVOLVED_FOR;
        self.flush();
    }

    pub(super) fn has_held_frames(&self) -> bool {
        !self.held.is_empty()
    }

    /// Queues the held frames.
    pub(super) fn flush(&mut self) {
        if let Some(last) = self.held.pop() {
            self.send(last, None);
        }
    }

    fn send(&mut self, frame: Frame, permit: Option<OwnedSemaphorePermit>) -> bool {
        self.held_bytes = 0;
        self.queue.try_send(Queued { earlier: std::mem::take(&mut self.held), frame, _permit: permit }).is_ok()
    }

    /// Returns false if a message is too large to be held, or if the network is slow. Held messages need no permit.
    fn reserve_held_bytes(&mut self, message: &Message) -> bool {
        self.held_bytes += match message {
            Message::Accept(Accept { block, .. }) | Message::Commit(Commit { block: Some(block), .. }) => {
                block.bytes_bound()
            }
            _ => size_of::<Frame>(),
        };
        self.held_bytes <= HELD_BYTES_MAX && self.queue.capacity() == self.queue.max_capacity()
    }

    /// Returns true if nobody waits for the peer to get this message. Notes when the peer was last involved.
    ///
    /// Only ACCEPT and COMMIT for a shop that dials out may wait, for up to 50 ms. Any other frame ends the wait.
    fn may_wait(&mut self, message: &Message) -> bool {
        let is_involved = match message {
            Message::Prepare(_) => true,
            Message::Accept(accept) => accept.block.run_of(self.peer).is_some(),
            Message::Commit(_) => false,
            _ => return false,
        };
        let now = Instant::now();
        if is_involved {
            self.involved_until = now + INVOLVED_FOR;
        }
        self.involved_until < now
    }
}

impl Drop for SendQueue {
    fn drop(&mut self) {
        self.flush();
    }
}

/// Hashes of the last blocks that this connection has brought to the peer in an ACCEPT. A later COMMIT need not contain
/// these blocks again. If the peer was too busy to keep one, it notices at the next HELLO that it lacks a block.
#[derive(Default)]
struct SentBlocks(VecDeque<Hash>);

/// The number of remembered blocks: one at the current height, and one at the next.
const SENT_BLOCKS_MAX: usize = 2;

impl SentBlocks {
    /// Removes the block from a COMMIT if the peer has already received it.
    fn shorten(&self, message: Message) -> Message {
        match message {
            Message::Commit(commit) if self.0.contains(&commit.hash) => {
                Message::Commit(Commit { block: None, ..commit })
            }
            message => message,
        }
    }

    fn record(&mut self, hash: Hash) {
        if !self.0.contains(&hash) {
            self.0.truncate(SENT_BLOCKS_MAX - 1);
            self.0.push_front(hash);
        }
    }
}

/// Permits for messages with logs and blocks: one of each kind may be in the queue. Senders repeat these messages until
/// they are answered, so on a slow connection the repetitions would only delay the answers.
struct BulkyPermits([Arc<Semaphore>; 4]);

impl BulkyPermits {
    fn new() -> Self {
        Self([1; 4].map(|one| Arc::new(Semaphore::new(one))))
    }

    /// Returns the permits for the kind of a message, if it is bulky.
    fn of(&self, message: &Message) -> Option<&Arc<Semaphore>> {
        let [promise, accept, blocks, commit] = &self.0;
        Some(match message {
            Message::Promise(_) => promise,
            Message::Accept(_) => accept,
            Message::BlocksResponse(_) => blocks,
            // A peer that misses a block learns the height from the next HELLO, and fetches the block.
            Message::Commit(Commit { block: Some(_), .. }) => commit,
            _ => return None,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ledger::LogOffer;
    use crate::paxos::{Promise, ReconcileRequest};
    use crate::types::{Ballot, CollectionNumber, Height, Seq};

    #[test]
    fn only_one_bulky_message_of_each_kind_is_queued() {
        let ballot = Ballot { round: 1, node: "A".parse().unwrap() };
        let log = LogOffer { first: Seq(1), operations: Vec::new(), ..LogOffer::default() };
        let promise = |number| {
            let collection = CollectionNumber(number);
            Message::Promise(Promise { ballot, height: Height(1), collection, accepted: None, log: log.clone() })
        };
        let (sender, mut receiver) = mpsc::channel(8);
        let mut queue = SendQueue::new(ballot.node, sender);
        let mut push = |message| queue.push_message(message, false, |_| {});
        assert!(push(promise(1)) && !push(promise(2)));
        assert!(push(Message::BlocksResponse(crate::paxos::BlocksResponse { blocks: Vec::new() })));
        assert!(push(Message::ReconcileRequest(ReconcileRequest {})));
        drop(receiver.try_recv().unwrap());
        assert!(push(promise(3)));
    }

    #[test]
    fn v9_the_blocks_for_one_of_many_shops_leave_together_and_before_any_later_frame() {
        let (sender, mut receiver) = mpsc::channel(8);
        let mut queue = SendQueue::new("north".parse().unwrap(), sender);
        let push_blocks = |queue: &mut SendQueue| {
            for block in crate::node::testing::chain(3) {
                let commit = Commit { height: block.height(), hash: block.hash(), block: Some(block) };
                assert!(queue.push_message(commit.into(), true, |_| {}));
            }
        };
        push_blocks(&mut queue);
        assert!(receiver.is_empty());
        queue.flush();
        assert_eq!(receiver.try_recv().unwrap().earlier.len(), 2);
        push_blocks(&mut queue);
        queue.push_message(ReconcileRequest {}.into(), true, |_| {});
        assert_eq!((receiver.try_recv().unwrap().earlier.len(), queue.has_held_frames()), (3, false));
    }

    #[tokio::test(start_paused = true)]
    async fn v9_a_shop_that_awaits_a_move_gets_its_blocks_at_once() {
        let (sender, mut receiver) = mpsc::channel(8);
        let mut queue = SendQueue::new("north".parse().unwrap(), sender);
        let block = crate::node::testing::chain(1).remove(0);
        let commit = Commit { height: block.height(), hash: block.hash(), block: None };
        tokio::time::advance(HELD_FOR).await;
        queue.push_message(commit.clone().into(), true, |_| {});
        assert!(queue.has_held_frames());

        queue.involve();
        assert!(receiver.try_recv().is_ok());
        queue.push_message(commit.into(), true, |_| {});
        assert!(receiver.try_recv().is_ok());
    }

    #[test]
    fn a_commit_brings_no_block_that_the_peer_was_shown_before() {
        let blocks = crate::node::testing::chain(4);
        let commit = |of: usize, has_block: bool| {
            let block = has_block.then(|| blocks[of].clone());
            Message::Commit(Commit { height: blocks[of].height(), hash: blocks[of].hash(), block })
        };
        let mut sent_blocks = SentBlocks::default();
        assert_eq!(sent_blocks.shorten(commit(0, true)), commit(0, true));
        for of in [0, 0, 1, 1] {
            sent_blocks.record(blocks[of].hash());
        }
        for of in [0, 1] {
            assert_eq!(sent_blocks.shorten(commit(of, true)), commit(of, false));
        }
        sent_blocks.record(blocks[2].hash());
        assert_eq!(
            sent_blocks.shorten(commit(0, true)),
            commit(0, true),
            "what was shown long ago may be forgotten there"
        );
        assert_eq!(sent_blocks.shorten(commit(2, true)), commit(2, false));
    }
}
