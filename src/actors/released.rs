//! Messages of earlier releases, for programs that still use them. Nothing else in the crate does.

pub(super) mod orders;
pub(super) mod role_messages;
