//! Nodes that come and go, and voters.

mod growing;
mod own_ids;
mod removals;
mod voters;
