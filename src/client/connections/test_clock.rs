//! Follows the *test clock* of a demo, which its user can move forward at any time.
//!
//! Only a demo reports an offset, in its greeting. The client asks for it again before each order, because the ids and
//! the default end of a hold must have the demo's time.

use std::sync::Mutex;
use std::time::Duration;

use futures_util::future::BoxFuture;
use tokio::time::{Instant, timeout};

use super::connection::locked;
use crate::client::{Client, moment_after};
use crate::wire::client::CallBody;
use crate::wire::clock::{test_clock_offset_ms, wall_clock_ms};

/// Time limit for asking a demo for its offset. Without an answer, the known offset applies.
const OFFSET_WITHIN: Duration = Duration::from_secs(1);

/// The offset that a demo has last reported, or `None` for any other bank.
#[derive(Default)]
pub(in crate::client) struct TestClock(Mutex<Option<i64>>);

impl TestClock {
    pub(super) fn learn(&self, reported_ms: Option<i64>) {
        if reported_ms.is_some() {
            *locked(&self.0) = reported_ms;
        }
    }

    /// Returns true if the bank is a demo whose clock was moved.
    pub(super) fn is_moved(&self) -> bool {
        test_clock_offset_ms().or(*locked(&self.0)).is_some_and(|offset_ms| offset_ms != 0)
    }

    /// Returns the time of this machine, plus the offset of a demo.
    pub(in crate::client) fn now_ms(&self) -> u64 {
        // In the demo's own process, the wall clock includes the offset.
        if test_clock_offset_ms().is_some() {
            return wall_clock_ms();
        }
        let offset_ms = locked(&self.0).unwrap_or_default();
        wall_clock_ms().saturating_add_signed(offset_ms)
    }
}

impl Client {
    /// Returns the time of this machine in milliseconds since 1970, plus the offset of a demo's test clock.
    pub(crate) fn now_ms(&self) -> u64 {
        self.directory.clocks.test_clock.now_ms()
    }

    /// Learns the present offset if the bank is a demo in another process.
    pub(in crate::client) async fn follow_test_clock(&self, within: Duration) {
        if self.may_reach_demo() {
            self.read_test_clock(within).await;
        }
    }

    /// Like [`Self::follow_test_clock`], for a caller that connects anyway.
    pub(in crate::client) async fn refresh_test_clock(&self, within: Duration) {
        if self.directory.knows_nodes() {
            self.follow_test_clock(within).await;
        }
    }

    /// Returns true if the bank is a demo in another process, or is unknown and has the addresses of a demo.
    fn may_reach_demo(&self) -> bool {
        let directory = &self.directory;
        if directory.greeter.has_identity() || self.own_node.is_some() || test_clock_offset_ms().is_some() {
            return false;
        }

        let is_local = |address: &String| address.starts_with("127.0.0.1:") || address.starts_with("localhost:");
        let is_demo = locked(&directory.clocks.test_clock.0).is_some();
        is_demo || (!directory.knows_nodes() && directory.given().iter().all(is_local))
    }

    /// Takes at most half of the time. Failures are ignored, because the order that follows reports them.
    fn read_test_clock(&self, within: Duration) -> BoxFuture<'_, ()> {
        Box::pin(async move {
            if let Some(connection) = self.directory.live(None)
                && connection.ask_best_effort(CallBody::hello(None), OFFSET_WITHIN.min(within / 4)).await.is_some()
            {
                return;
            }

            let until = moment_after(Instant::now(), within);
            drop(timeout(within / 4, self.directory.connection(None, until)).await);
        })
    }
}
