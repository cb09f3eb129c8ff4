//! Writes the reports of a shop, and decides when one is worth its traffic (D6).

use std::time::Duration;

use actix::Recipient;
use tokio::sync::watch;
use tokio::time::{Instant, sleep, timeout};

use super::monitor::Monitor;
use crate::actors::network::SendReport;
use crate::ledger::DebtsPage;
use crate::types::Epoch;
use crate::wire::client::{FloatReport, SiteReport, State};
use crate::wire::site_report::DueReport;

/// Pause between two looks at the node, and the time limit for each question to its store.
const CHECK_INTERVAL: Duration = Duration::from_secs(2);

/// Like [`CHECK_INTERVAL`], while the shop replays lost sales. All totals are incomplete until it reports the end.
const REPLAY_CHECK_INTERVAL: Duration = Duration::from_millis(200);

/// The time after which an unchanged report is sent again.
const REPEAT_AFTER: Duration = Duration::from_secs(300);

/// Like [`REPEAT_AFTER`], for a shop that has stopped. It has no link, and so cannot tell when a voter is back.
const REPEAT_STOPPED_AFTER: Duration = Duration::from_secs(60);

/// A step of the wall clock that is reported at once.
const CLOCK_STEP: Duration = Duration::from_secs(2);

pub(super) struct Reporter {
    pub(super) monitor: Monitor,
    pub(super) epoch: Epoch,
    pub(super) room: Option<watch::Receiver<Option<u64>>>,
    pub(super) network: Recipient<SendReport>,
}

impl Reporter {
    /// Reports until the node has ended.
    pub(super) async fn run(self) {
        let mut sent: Option<(SiteReport, Instant)> = None;
        while let Some(report) = self.read(sent.as_ref().map(|(report, _)| report)).await {
            let is_due = sent.as_ref().is_none_or(|(earlier, at)| is_due(&report, earlier, at.elapsed()));
            if is_due {
                sent = Some((report.clone(), Instant::now()));
            }
            let pause = if report.is_replaying { REPLAY_CHECK_INTERVAL } else { CHECK_INTERVAL };
            self.network.do_send(SendReport { report, epoch: self.epoch, is_due });
            sleep(pause).await;
        }
    }

    /// Returns the present report. While the Ledger does not answer, its floats are those of the `last` one.
    async fn read(&self, last: Option<&SiteReport>) -> Option<SiteReport> {
        let figures = |&DebtsPage { balance, limit, owed, overdrawn, .. }: &DebtsPage| FloatReport {
            balance,
            limit,
            owed,
            overdrawn,
        };
        let floats = match timeout(CHECK_INTERVAL, self.monitor.floats()).await {
            Ok(Some(pages)) => pages.iter().map(|page| (page.float, figures(page))).collect(),
            _ => last.map_or_default(|last| last.floats.clone()),
        };
        let status = match timeout(CHECK_INTERVAL, self.monitor.whole_status()).await {
            Ok(Some(status)) => status,
            _ => self.monitor.status().await.ok()?,
        };
        let access = status.access.unwrap_or_default();
        let (due, overdrafts) = status.levels.map_or_default(|levels| (levels.due, levels.overdrafts));
        let report = SiteReport {
            trouble: access.trouble,
            free_bytes: self.room.as_ref().and_then(|room| *room.borrow()),
            certificate_end_s: access.ends_s,
            floats,
            overdrafts,
            access_file: access.file,
            due: DueReport { late_ms: due.late_ms, sweeps: due.sweeps.count, refills: due.refills.count },
            guesses: access.guesses,
            is_replaying: access.replaying.contains(&status.node),
            ..SiteReport::new(status.state, status.reason)
        };
        Some(report.bounded(status.node))
    }
}

/// Returns true if voters need this report, although they have got an earlier one of this age.
fn is_due(report: &SiteReport, earlier: &SiteReport, age: Duration) -> bool {
    let expected_clock = Duration::from_millis(earlier.clock_ms) + age;
    age >= if report.state == State::Stopped { REPEAT_STOPPED_AFTER } else { REPEAT_AFTER }
        || Duration::from_millis(report.clock_ms).abs_diff(expected_clock) > CLOCK_STEP
        || report.differs_from(earlier)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn d6_an_idle_shop_reports_every_five_minutes_and_a_change_at_once() {
        let report = |seconds: u64, trouble: &str| SiteReport {
            clock_ms: seconds * 1_000,
            free_bytes: Some(seconds),
            trouble: Some(trouble.to_owned()),
            ..SiteReport::new(State::Ready, None)
        };
        let first = report(0, "1000 MiB left");
        let is_sent = |report: SiteReport, seconds| is_due(&report, &first, Duration::from_secs(seconds));
        assert!(!is_sent(report(298, "999 MiB left"), 298));
        assert!(is_sent(report(300, "999 MiB left"), 300));
        assert!(is_sent(report(2, "renew it"), 2));
        assert!(is_sent(report(3_600, "999 MiB left"), 2), "the clock was set");
    }
}
