//! Messages between nodes. They only report facts that are durable at their sender, or chosen and so durable at a
//! majority (R3).
//!
//! PREPARE, PROMISE, ACCEPT, ACCEPTED, COMMIT and NACK are those of Paxos. A PROMISE also carries the sender's
//! unsettled log, so the first phase is called a *collection*. The `R_` messages fetch missing blocks. An *incarnation*
//! identifies a node's store, and an *epoch* the process that owns it.

use std::collections::BTreeMap;
use std::hash;
use std::sync::Arc;

use serde::{Deserialize, Deserializer, Serialize, Serializer};

use crate::ledger::effect::Slot;
use crate::ledger::level::versions_of;
use crate::ledger::{Block, BlockBytesError, EntryFault, LEVEL_BASELINE, LEVEL_NEWEST, Lack, LogOffer};
use crate::types::{Ballot, CollectionNumber, Epoch, Hash, Height, Incarnation, NodeId, Seq};

/// The lowest version of the peer protocol that this program speaks. A node rejects peers with a lower one.
pub const PROTOCOL_VERSION: u32 = 14;

/// The highest version of the peer protocol. Two nodes use the highest version that both know.
pub const PROTOCOL_NEWEST: u32 = 14;

/// The minimum `version` that a HELLO announces. It is so low that an outdated peer accepts the HELLO, and this node
/// refuses the connection instead. The logs of both then say which node to upgrade, whichever has dialled.
pub const HELLO_VERSION: u32 = 2;
const _: () = assert!(HELLO_VERSION < PROTOCOL_VERSION && PROTOCOL_VERSION <= PROTOCOL_NEWEST);

/// Returns the lowest protocol version that a node needs for a chain of this format level.
pub const fn protocol_for(level: u8) -> u32 {
    versions_of(level).protocol
}

/// Returns the newest known format level that a peer reads, which has last connected with this protocol version.
///
/// The result is at least the baseline, because an older peer must be upgraded before it can connect again.
pub fn level_read_by(protocol: u32) -> u8 {
    (LEVEL_BASELINE..=LEVEL_NEWEST).rev().find(|level| protocol_for(*level) <= protocol).unwrap_or(LEVEL_BASELINE)
}

/// PREPARE: asks for a promise and for the unsettled log, for one height.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Prepare {
    /// The proposer's ballot.
    pub ballot: Ballot,
    /// The height to settle.
    pub height: Height,
    /// Number of the collection. The PROMISE repeats it.
    pub collection: CollectionNumber,
}

/// PROMISE: the acceptor will not vote under a lower ballot.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Promise {
    /// The ballot of the PREPARE.
    pub ballot: Ballot,
    /// The height of the PREPARE.
    pub height: Height,
    /// The collection of the PREPARE, or `CollectionNumber::UNASKED` if there was none: then the sender offers its
    /// log to the node with this ballot.
    pub collection: CollectionNumber,
    /// The acceptor's vote at this height, if there is one.
    pub accepted: Option<Slot>,
    /// The acceptor's unsettled log.
    pub log: LogOffer,
}

/// ACCEPT: asks for a vote for a block.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Accept {
    /// The proposer's ballot.
    pub ballot: Ballot,
    /// The proposed block.
    pub block: Arc<Block>,
}

/// ACCEPTED: a vote.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Accepted {
    /// The ballot of the proposal.
    pub ballot: Ballot,
    /// The height of the block.
    pub height: Height,
    /// The hash of the block.
    pub hash: Hash,
}

/// COMMIT: a block is chosen.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Commit {
    /// The height of the block.
    pub height: Height,
    /// The hash of the block.
    pub hash: Hash,
    /// The block, if the receiver has not voted for it.
    pub block: Option<Arc<Block>>,
}

/// Reasons of an acceptor not to promise or vote.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum NackKind {
    /// The acceptor has promised a higher ballot.
    Outbid {
        /// True if the round of that ballot seems to be in progress at the acceptor's next height. Then it is worth
        /// waiting for its block. False if the round has ended.
        open: bool,
    },
    /// The acceptor lacks blocks below the requested height. It catches up, and then answers the same message.
    Behind,
    /// The acceptor already has a block at the requested height.
    Ahead,
    /// The block is invalid on the acceptor's state.
    Invalid,
}

/// NACK: the acceptor does not promise or vote.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Nack {
    /// The ballot of the PREPARE or ACCEPT.
    pub ballot: Ballot,
    /// The height of the PREPARE or ACCEPT.
    pub asked: Height,
    /// The reason.
    pub kind: NackKind,
    /// The ballot that the acceptor has promised, if any.
    pub promised: Option<Ballot>,
    /// The acceptor's height. If it is outbid, the height of the last block that it knows to be chosen.
    pub height: Height,
    /// The acceptor's state hash at that height.
    pub state: Hash,
}

/// IDLE: a round has ended without a block. To all nodes: there is nothing to settle. To a single node: it can take the
/// ballot.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Idle {
    /// The proposer's ballot.
    pub ballot: Ballot,
    /// The height of the round.
    pub height: Height,
}

/// ENTRY_FAILED: an entry of the receiver is invalid on the proposer's state. The receiver has diverged, and stops
/// (R5).
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct EntryFailed {
    /// The seq of the entry.
    pub seq: Seq,
    /// The reason why it is invalid.
    pub fault: EntryFault,
}

/// RECONCILE_REQUEST: asks which blocks a node has.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct ReconcileRequest {}

/// R_ACK: answers RECONCILE_REQUEST.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct ReconcileAck {
    /// The heights of the sender's blocks, as inclusive ranges in ascending order.
    pub held: Vec<(Height, Height)>,
    /// The hash of the last block.
    pub tip: Hash,
}

impl ReconcileAck {
    /// Returns the greatest height below which no block is missing, or `None` if block 0 is missing.
    pub fn height(&self) -> Option<Height> {
        self.held.first().filter(|(from, _)| *from == Height(0)).map(|(_, to)| *to)
    }
}

/// R_BLOCKS_REQ: asks for blocks.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct BlocksRequest {
    /// The first requested height.
    pub from: Height,
    /// The last requested height.
    pub to: Height,
}

/// R_BLOCKS_RESP: as many of the requested blocks as fit in a frame, beginning with the first.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct BlocksResponse {
    /// Blocks in the order of their heights, without a gap.
    pub blocks: Vec<SentBlock>,
}

/// A block in a message. Two of them are equal if their bytes are.
#[derive(Clone, Debug)]
pub enum SentBlock {
    /// A block that was received and decoded.
    Known(Arc<Block>),
    /// The bytes of a block from the store, with its height. The checksum of the record was correct, and the receiver
    /// checks the block.
    Stored(Height, Arc<[u8]>),
}

impl SentBlock {
    /// Returns the height, as the sender states it.
    #[doc(hidden)]
    pub fn height(&self) -> Height {
        match self {
            Self::Known(block) => block.height(),
            Self::Stored(height, _) => *height,
        }
    }

    /// Returns the encoded block.
    #[doc(hidden)]
    pub fn bytes(&self) -> &[u8] {
        match self {
            Self::Known(block) => block.bytes(),
            Self::Stored(_, bytes) => bytes,
        }
    }

    /// Returns the block. Decodes it if necessary.
    ///
    /// # Errors
    /// Like [`Block::from_bytes`].
    #[doc(hidden)]
    pub fn block(&self) -> Result<Arc<Block>, BlockBytesError> {
        match self {
            Self::Known(block) => Ok(block.clone()),
            Self::Stored(_, bytes) => Block::from_bytes(bytes).map(Arc::new),
        }
    }
}

impl PartialEq for SentBlock {
    fn eq(&self, other: &Self) -> bool {
        self.bytes() == other.bytes()
    }
}

impl Eq for SentBlock {}

impl hash::Hash for SentBlock {
    fn hash<H: hash::Hasher>(&self, state: &mut H) {
        self.bytes().hash(state);
    }
}

impl Serialize for SentBlock {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_bytes(self.bytes())
    }
}

impl<'de> Deserialize<'de> for SentBlock {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        Deserialize::deserialize(deserializer).map(Self::Known)
    }
}

/// Facts that the sender of a HELLO knows about the receiver (R11, R13). They were durable at the receiver when it
/// reported them.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct KnownOfYou {
    /// The receiver's incarnation, from an earlier HELLO.
    pub incarnation: Option<Incarnation>,
    /// The receiver's epoch, as this process of the sender has heard it.
    pub epoch: Option<Epoch>,
    /// The receiver's greatest height.
    pub height: Height,
    /// The greatest seq of an entry of the receiver.
    pub seq: Seq,
    /// The highest ballot that the receiver has promised.
    pub promised: Option<Ballot>,
    /// Ballot and height of the receiver's last vote.
    pub accepted: Option<(Ballot, Height)>,
    /// The wall clocks of all nodes, as far as the sender knows them. Includes the sender's own.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub clocks: Clocks,
    /// Accounts of the sender that need money from the receiver's part of the same account (S5).
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub lacks: Vec<Lack>,
    /// True if the receiver was removed from the bank (R18).
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub has_left: bool,
}

impl Hello {
    /// Returns true if the sender knows the receiver with a store other than `own`.
    pub(crate) fn knows_other_store(&self, own: Incarnation) -> bool {
        self.known.incarnation.is_some_and(|known| known != own)
    }
}

/// HELLO: the first message on a connection in both directions. It is repeated regularly.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Hello {
    /// `HELLO_VERSION` of the sender.
    pub version: u32,
    /// `PROTOCOL_NEWEST` of the sender. Without this field, the sender is refused as too old.
    #[serde(default)]
    pub newest: u32,
    /// The cluster id.
    pub cluster: Hash,
    /// The sender.
    pub node: NodeId,
    /// The expected name of the receiver.
    pub to: NodeId,
    /// The incarnation of the sender's store.
    pub incarnation: Incarnation,
    /// The epoch of the sender's process.
    pub epoch: Epoch,
    /// True if the sender votes. False for a baby, whose new store was not admitted yet.
    pub votes: bool,
    /// The sender's height. A receiver that missed a COMMIT notices it here.
    pub height: Height,
    /// The address at which the sender serves clients, if it does.
    pub client_address: Option<String>,
    /// Facts that the sender knows about the receiver.
    pub known: KnownOfYou,
    /// The height of the last block in the sender's chain that changed the nodes of the bank, or 0 if there is none.
    #[serde(default, skip_serializing_if = "is_genesis")]
    pub members: Height,
}

/// Wall clocks of nodes at this moment, in milliseconds since 1970 (R16).
pub type Clocks = BTreeMap<NodeId, u64>;

#[expect(clippy::trivially_copy_pass_by_ref, reason = "serde asks with a reference")]
fn is_genesis(height: &Height) -> bool {
    *height == Height(0)
}

/// REFUSED: the sender rejects the receiver's HELLO. This is the last message on a connection.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Refused {
    /// The reason as text, for the receiver's log.
    pub reason: String,
}

/// Defines [`Message`] from the struct and the wire name of each message.
macro_rules! messages {
    ($($message:ident $name:literal,)*) => {
        /// A message between nodes.
        #[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
        #[expect(missing_docs, reason = "each variant is the message of that name")]
        pub enum Message {
            #[serde(rename = "HELLO")]
            Hello(Box<Hello>),
            $(#[serde(rename = $name)] $message($message),)*
        }

        impl Message {
            /// Returns the name on the wire, which the demo also shows.
            pub fn name(&self) -> &'static str {
                match self {
                    Self::Hello(_) => "HELLO",
                    $(Self::$message(_) => $name,)*
                }
            }
        }

        $(impl From<$message> for Message {
            fn from(message: $message) -> Self {
                Self::$message(message)
            }
        })*
    };
}

messages! {
    Refused "REFUSED",
    Idle "IDLE",
    Prepare "PREPARE",
    Promise "PROMISE",
    Accept "ACCEPT",
    Accepted "ACCEPTED",
    Commit "COMMIT",
    Nack "NACK",
    EntryFailed "ENTRY_FAILED",
    ReconcileRequest "RECONCILE_REQUEST",
    ReconcileAck "R_ACK",
    BlocksRequest "R_BLOCKS_REQ",
    BlocksResponse "R_BLOCKS_RESP",
}

impl From<Hello> for Message {
    fn from(hello: Hello) -> Self {
        Self::Hello(Box::new(hello))
    }
}

#[cfg(test)]
mod tests {
    use std::assert_matches;

    use super::*;
    use crate::ledger::{Action, Operation, Run};
    use crate::types::Amount;
    use crate::types::codec;

    fn block(amount: u64) -> Arc<Block> {
        let (from, to) = ("A".parse().unwrap(), "B".parse().unwrap());
        let operation = Operation { id: 1.into(), action: Action::Transfer { from, to, amount: Amount::new(amount) } };
        let run = Run { origin: "A".parse().unwrap(), first: Seq(1), operations: vec![operation] };
        Arc::new(Block::new(Height(1), Hash::ZERO, Hash::ZERO, vec![run]).unwrap())
    }

    fn hashed(block: &SentBlock) -> u64 {
        let mut hasher = hash::DefaultHasher::new();
        hash::Hash::hash(block, &mut hasher);
        hash::Hasher::finish(&hasher)
    }

    #[test]
    fn sent_blocks_are_equal_if_their_bytes_are() {
        let [one, other] = [1, 2].map(|amount| {
            let block = block(amount);
            let stored = SentBlock::Stored(Height(1), block.bytes().into());
            assert_eq!((stored.bytes(), stored.block().unwrap()), (block.bytes(), block.clone()));
            let known = SentBlock::Known(block);
            assert_eq!((known.height(), &known), (stored.height(), &stored));
            let mut sent = Vec::new();
            codec::encode_into(&mut sent, &stored);
            assert_matches!(codec::decode(&sent), Ok(SentBlock::Known(block)) if block == known.block().unwrap());
            assert_eq!(hashed(&known), hashed(&stored));
            stored
        });
        assert_ne!(one, other);
        assert_ne!(hashed(&one), hashed(&other));
    }

    #[test]
    fn a_received_block_must_decode() {
        let mut sent = Vec::new();
        codec::encode_into(&mut sent, &SentBlock::Stored(Height(1), block(1).bytes()[1..].into()));
        assert!(codec::decode::<SentBlock>(&sent).is_err());
    }
}
