//! Messages and names of earlier releases, for programs that still use them. Nothing else in the crate does.

pub(super) mod orders;
pub(super) mod role_messages;

use super::shared::outbox::Outbox;
pub use crate::service as client_connection;
pub use crate::service::listener::{self, ListenerActor};

impl<A> Outbox<A> {
    #[deprecated(since = "0.9.0", note = "use `!is_halted()`")]
    #[doc(hidden)]
    pub fn speaks(&self) -> bool {
        !self.is_halted()
    }
}
