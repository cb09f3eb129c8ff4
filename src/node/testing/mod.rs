//! Tests of one role of a node, without the other roles, a network or real time.
//!
//! - [`TestNode`] starts any role of node A in a bank of A, B and C, with the same code as a real node.
//! - [`Role`] sends it messages: [`receive`](Role::receive) as a peer, and [`tell`](Role::tell) as another role.
//! - [`Recorder`] stands for everything around it. It records what the role [sends](Sent), in order, and lets the test
//!   decide when writes are durable and when time passes.
//! - [`node`], [`ballot`], [`chain`] and the other functions make the values that messages contain.
//!
//! The [front page](crate) has an example.
//!
//! A test is an `#[actix_rt::test]`, and needs these lines in `Cargo.toml`:
//!
//! ```toml
//! [dev-dependencies]
//! actix-rt = "2"
//! tokio = { version = "1", features = ["test-util"] }
//! ```
//!
//! `examples/actor_test.rs` has a test for each role. The functions of this module panic if a test misuses them.

mod recorder;
mod test_node;
mod values;

pub use recorder::{Recorder, Sent, to};
pub use test_node::{Role, TestNode};
pub use values::{ballot, chain, genesis, node, prepare, transfer};
#[doc(hidden)]
pub use values::{bank, block};

// Types that only occur in the messages between roles.
#[doc(inline)]
pub use crate::ledger::{
    answers::Answers,
    compose::{Candidate, Composition, Logs, Value},
};
#[doc(inline)]
pub use crate::paxos::{
    acceptor::{BlockVerdict, PrepareView},
    proposer::CollectionOutcome,
};
