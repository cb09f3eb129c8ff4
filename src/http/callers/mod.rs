//! The callers of the server, and the clients of the bank that act for them.

pub(super) mod clients;
pub(super) mod pool;
pub(super) mod till;
