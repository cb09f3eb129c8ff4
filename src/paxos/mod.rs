//! The Paxos messages that nodes exchange. [`Message`] lists them, and a [test](crate::testing) sends them to an actor.

// Paxos without IO. Each role is a struct whose functions return what to write and what to send.
//
// - `Acceptor` promises and votes, `Proposer` collects logs and proposes blocks, and `Learner` counts votes.
// - Each has `new`, and an `on_` function for each event, which returns its actions. `roles/cores.rs` calls these.
// - `handshake` opens a link, `reconcile` catches a node up, and `roles` routes the messages inside a node.
// - `liaison` lets a voter settle for a shop, which may have no link to other shops.
//
// There is one instance of Paxos for each height, and one height is in progress at a time. A ballot is valid for all
// heights, and a proposer keeps it until it is outbid (Lamport, *Paxos Made Simple*, section 3). In reading order:
// `message`, `acceptor`, `proposer`, `learner`.

pub(crate) mod acceptor;
#[doc(hidden)]
pub mod handshake;
pub(crate) mod learner;
#[doc(hidden)]
pub mod liaison;
#[doc(hidden)]
pub mod message;
pub(crate) mod proposer;
#[doc(hidden)]
pub mod reconcile;
#[doc(hidden)]
pub mod roles;

#[doc(hidden)]
pub use acceptor::{Acceptor, AcceptorAction, BlockVerdict, PrepareView};
#[doc(hidden)]
pub use learner::{Learner, LearnerAction};
pub use message::{
    Accept, Accepted, BlocksRequest, BlocksResponse, Clocks, Commit, EntryFailed, Hello, Idle, KnownOfYou, Message,
    Nack, NackKind, Prepare, Promise, ReconcileAck, ReconcileRequest, Refused, SentBlock,
};
pub(crate) use proposer::CollectionOutcome;
#[doc(hidden)]
pub use proposer::{Proposer, ProposerAction, ProposerTimer};
