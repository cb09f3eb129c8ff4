//! The actors of a node, one for each role.
//!
//! - [`AcceptorActor`], [`LearnerActor`], [`ProposerActor`]: Paxos. [`LedgerActor`]: decides requests, applies blocks.
//! - [`PersistenceActor`]: writes the store. [`ReconcileActor`]: fetches missing blocks. [`PeerLinkActor`]: one peer.
//! - `liaison`: a shop asks the voters for settlements, and they serve it.
//! - `TcpNetwork`, `Board`: the sockets of peers, and the node's status. Clients are served by `src/service`.
//! - [`message`]: what can be sent to them. [`crate::node`] starts them all, and [`crate::node::testing`] a single
//!   role.
//! - `shared`: the helpers that several actors use.
//!
//! Each role except Persistence passes its messages to its *core*, a state machine without I/O, which returns records
//! to write and actions to perform. In the roles that write, `enqueue` puts these effects into the `outbox`, and
//! `perform` gets the actions once Persistence has confirmed the writes before them. Each file has the state, then the
//! handlers, then the helpers.
//!
//! A role does not know who receives its messages: `src/paxos/roles/route.rs` says so. The roles affect each
//! other only through messages. The actors that serve clients and sockets also share some state, such as the counters
//! of the metrics, the rights of clients, the health of the index, and when each connection was last active.

#[doc(hidden)]
pub mod acceptor;
pub(crate) mod board;
pub(crate) mod index;
pub(crate) mod learner;
#[doc(hidden)]
pub mod ledger;
#[doc(hidden)]
pub mod liaison;
pub mod message;
#[doc(hidden)]
pub mod narration;
#[doc(hidden)]
pub mod network;
pub(crate) mod peer_link;
pub(crate) mod persistence;
pub(crate) mod proposer;
pub(crate) mod reconcile;
pub(crate) mod shared;

pub use acceptor::AcceptorActor;
#[doc(hidden)]
pub use board::Board;
pub use learner::LearnerActor;
pub use ledger::LedgerActor;
pub(crate) use network::TcpNetwork;
pub use peer_link::PeerLinkActor;
pub use persistence::PersistenceActor;
pub use proposer::ProposerActor;
pub use reconcile::ReconcileActor;
#[doc(hidden)]
pub use shared::{distance, steady};
