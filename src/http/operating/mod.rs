//! The routes for operators and monitors.

pub(super) mod metrics;
pub(super) mod nodes;
pub(super) mod probes;
pub(super) mod watch;
