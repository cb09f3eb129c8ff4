//! Decides whether a follower of a lost bank can go on with the restored one (B6).
//!
//! A *follower* is a command that reads the chain as it grows. It can go on if it has read no block above the fork. The
//! [`Lineage`] of a bank lists the cluster ids that it had before each restore, with their forks.

use std::time::Duration;

use crate::cli::CommandFailure;
use crate::client::{Client, ClientError, NodeError};
use crate::ledger::Lineage;
use crate::types::{Hash, Height};

/// Time limit for a node that has just answered another client.
const CONNECT_WITHIN: Duration = Duration::from_secs(10);

/// Returns the cluster ids of the client's bank, for a follower of the bank `followed`. A node must have answered.
pub(in crate::cli::commands) async fn lineage_for(client: &Client, followed: Hash) -> Lineage {
    let known = || client.lineage().expect("a node has answered");
    if known().cluster() != followed && known().earlier().is_empty() {
        // A node that is catching up knows no earlier ids yet, so the others are asked.
        drop(client.status().await);
    }
    known()
}

/// Returns a client of the restored bank and the fork, if `error` says that such a bank answers in place of the lost one.
pub(in crate::cli::commands) async fn successor(lost: &Client, error: &ClientError) -> Option<(Client, Height)> {
    let error = error.node_error()?;
    let NodeError::WrongCluster { address, expected, found } = &*error else { return None };
    let client = lost.for_bank(*found, address).ok()?;
    client.nodes(CONNECT_WITHIN).await.ok()?;
    let fork = lineage_for(&client, *expected).await.fork_of(*expected)?;
    Some((client, fork))
}

/// Returns the failure of a follower that has blocks above the fork. `follower` has passed the block `passed`.
pub(in crate::cli::commands) fn beyond_fork(
    follower: &str,
    passed: Height,
    fork: Height,
    advice: &str,
) -> CommandFailure {
    CommandFailure::usage(format!(
        "The bank was restored, and its history forks at block {fork}. {follower} has reached block {passed} of the \
         lost history, so it has seen payments that the restored bank may lack. {advice}"
    ))
}
