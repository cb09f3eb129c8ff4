//! Explains that a payment was not settled in time because its site has no quorum.

use std::time::Duration;

use crate::client::Client;
use crate::output::render::no_quorum_text;
use crate::types::NodeId;

/// Longest wait for the status of a site, which only improves a message after the deadline.
const EXPLAINED_WITHIN: Duration = Duration::from_millis(500);

/// Returns a line that names the missing voters, if a site reports that it has no quorum.
pub(in crate::cli::commands) async fn advice_on_quorum(client: &Client, site: NodeId) -> Option<String> {
    let status = client.status_of(site, EXPLAINED_WITHIN).await.ok()?;
    let mut missing = status.unlinked_sites();
    missing.retain(|node| !status.is_shop(*node));
    (status.node == site && !status.reaches_majority()).then(|| format!("\n{}", no_quorum_text(&missing)))
}
