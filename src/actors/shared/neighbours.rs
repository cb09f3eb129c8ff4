//! The other roles of a node, as one actor sees them.

use crate::actors::message::{Persist, ReadBlocks, RoleMessage};

/// The receiver of everything that a role sends within its node: the other actors, or a recorder in a test.
pub(crate) trait Neighbours: Send + Sync {
    /// Sends a message to the roles that [`route`](crate::paxos::roles::route) names.
    fn send(&self, message: RoleMessage);

    /// Sends records to Persistence.
    fn persist(&self, write: Persist);

    /// Asks Persistence for blocks. Returns false if its mailbox is full.
    fn read_blocks(&self, read: ReadBlocks) -> bool;
}
