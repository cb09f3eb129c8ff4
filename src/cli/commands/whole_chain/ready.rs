//! Waits for a node that knows where the chain ends. One that is not ready may have lost its disk, or be far behind.

use std::time::Duration;

use tokio::time::{Instant, sleep};

use crate::cli::{CommandFailure, remark};
use crate::client::{Client, State, Status, StatusReport};

const POLL_INTERVAL: Duration = Duration::from_millis(200);

/// The state of a bank in which a node is ready.
pub(in crate::cli::commands) struct ReadyBank {
    /// The ready node with the longest chain.
    pub(in crate::cli::commands) longest: Status,
    pub(in crate::cli::commands) report: StatusReport,
}

impl ReadyBank {
    /// Asks the nodes until one is ready. Fails after `within`, and at once if no node answers.
    pub(in crate::cli::commands) async fn wait(client: &Client, within: Duration) -> Result<Self, CommandFailure> {
        let began = Instant::now();
        let mut is_wait_reported = false;
        loop {
            let report = client.status().await?;
            let ready = report.believed().filter(|status| status.state == State::Ready);
            if let Some(longest) = ready.max_by_key(|status| status.height).cloned() {
                return Ok(Self { longest, report });
            }
            if began.elapsed() >= within {
                let message = "No node is ready. Run paxbank doctor to see why.".to_owned();
                return Err(CommandFailure { code: "not_ready", status: 3, message });
            }
            if !std::mem::replace(&mut is_wait_reported, true) {
                remark("waiting for a node that is ready");
            }
            sleep(POLL_INTERVAL).await;
        }
    }

    /// Returns true if no node that answered can settle, so that other nodes may have a longer chain.
    pub(in crate::cli::commands) fn is_cut_off(&self) -> bool {
        !self.report.believed().any(Status::can_settle)
    }
}
