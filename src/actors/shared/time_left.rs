//! The progress of work that goes through the chain, in words for the status.

use std::time::Duration;

use tokio::time::Instant;

use crate::types::Height;

/// Time for which the pace is measured before the first estimate.
const ESTIMATE_AFTER: Duration = Duration::from_secs(2);

/// The position of such work, and where and when it began.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct BlockProgress {
    began: Instant,
    first: Height,
    reached: Height,
    goal: Height,
}

impl BlockProgress {
    /// Returns the progress of work that has reached a height. The work begins now unless there is an `earlier` one.
    pub(crate) fn after(earlier: Option<Self>, reached: Height, goal: Height) -> Self {
        let (began, first) = earlier.map_or((Instant::now(), reached), |earlier| (earlier.began, earlier.first));
        Self { began, first, reached, goal }
    }

    /// Returns a text such as `block 900 of 4000, about 3 min left`.
    pub(crate) fn text(&self) -> String {
        let position = format!("block {} of {}", self.reached, self.goal);
        let elapsed = self.began.elapsed();
        let done = self.reached.0.saturating_sub(self.first.0);
        if done == 0 || elapsed < ESTIMATE_AFTER {
            return position;
        }
        let missing = self.goal.0.saturating_sub(self.reached.0);
        match (elapsed.as_millis().saturating_mul(missing.into()) / u128::from(done)).div_ceil(1_000) {
            seconds @ ..120 => format!("{position}, about {seconds} s left"),
            seconds => format!("{position}, about {} min left", seconds.div_ceil(60)),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn the_time_left_follows_from_the_pace_since_the_beginning() {
        let begun = BlockProgress::after(None, Height(100), Height(4_000));
        let text_at = |height| BlockProgress::after(Some(begun), Height(height), Height(4_000)).text();
        assert_eq!(text_at(200), "block 200 of 4000");
        tokio::time::advance(Duration::from_secs(10)).await;
        assert_eq!(text_at(100), "block 100 of 4000");
        assert_eq!(text_at(300), "block 300 of 4000, about 4 min left");
        assert_eq!(text_at(3_100), "block 3100 of 4000, about 3 s left");
    }
}
