//! The messages between the roles of a node, and who receives which. No IO.
//!
//! A *core* has the rules of a role: it takes a message, and returns actions for its actor to perform.
//!
//! - [`RoleMessage`]: everything that one role can tell others.
//! - [`route()`]: turns a message into [`Mail`] for each role that receives it.
//! - [`ToAcceptor`], [`ToLearner`] and so on: the mailbox of each role. A core takes its mail with `handle`.
//! - [`RoleStep`]: an action of a core as a message to send, or as work for its own actor.
//!
//! The actors, the recorder of [`crate::node::testing`] and the model checker all use this module, so they cannot differ in
//! their routing. Writes and reads of the store are not routed: they go to Persistence, with an address for the answer.

mod cores;
mod mail;
mod message;
mod route;

pub use cores::{ReconcileTask, RoleStep};
pub use mail::{Mail, ToAcceptor, ToLearner, ToLedger, ToLiaison, ToLink, ToProposer, ToReconcile, ToRoot};
pub use message::{Distance, Examine, Examined, HelloHeard, LinkChanged, RoleMessage};
pub use route::route;
