//! Tells head office why a shop cannot start, because nobody in the shop reads its log (D6).

use std::collections::BTreeSet;
use std::iter::repeat;
use std::time::Duration;

use tokio::time::timeout;

use super::flags::NodeFlags;
use crate::actors::network::{NetworkTiming, StopReport};
use crate::wire::client::{SiteReport, State};

/// The time for which the report may delay the end of the process.
const REPORTED_WITHIN: Duration = Duration::from_secs(6);

impl NodeFlags {
    /// Sends the reason to the voters, if this node only dials out.
    pub(super) async fn report_failed_start(&self, reason: &str) {
        if self.dial_out
            && let Ok(configured) = self.peers()
            && let Ok(Some(kept)) = self.kept_settings()
            && let Ok(access) = self.load_access()
        {
            let report = SiteReport {
                certificate_end_s: access.as_ref().and_then(|access| access.now().identity().ends_s()),
                ..SiteReport::new(State::Stopped, Some(format!("it cannot start: {}", reason.replace('\n', " "))))
            };
            let stop = StopReport { node: self.id, epoch: None, report: report.bounded(self.id).into() };
            let learnt = kept.addresses().into_iter().flat_map(|(voter, all)| repeat(voter).zip(all));
            let voters: BTreeSet<_> = configured.into_iter().chain(learnt).collect();
            let sent = stop.send(voters.into_iter().collect(), access, NetworkTiming::default());
            let _ = timeout(REPORTED_WITHIN, sent).await;
        }
    }
}
