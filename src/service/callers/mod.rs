//! The identity and the permissions of a client, and the replies that it can read.

pub(crate) mod audit;
pub(super) mod caller;
pub(super) mod units;
