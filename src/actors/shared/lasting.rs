//! Keeps a lasting problem from flooding the log.

use std::fmt::Display;
use std::time::Duration;

use tokio::time::Instant;
use tracing::warn;

/// Time between two reminders of the same problem.
const REMINDER_INTERVAL: Duration = Duration::from_mins(15);

/// The warning about a problem that is noticed again and again. It is logged once, with a rare reminder, and with a
/// line at its end.
#[derive(Debug, Default)]
pub(crate) struct LastingWarning(Option<Episode>);

#[derive(Debug)]
struct Episode {
    began: Instant,
    logged: Instant,
}

impl LastingWarning {
    /// Notes that the problem exists, and logs `message` if the problem is new or a reminder is due.
    pub(crate) fn raise(&mut self, message: impl Display) {
        match self.take_turn() {
            Some(Duration::ZERO) => warn!("{message}"),
            Some(lasted) => warn!(for_minutes = lasted.as_secs() / 60, "{message}"),
            None => {}
        }
    }

    /// Logs `message` if the problem existed. That line is a warning too, so that no filter shows a problem without
    /// its end.
    pub(crate) fn clear(&mut self, message: impl Display) {
        if let Some(episode) = self.0.take() {
            warn!(after_seconds = episode.began.elapsed().as_secs(), "{message}");
        }
    }

    /// Returns how long the problem has lasted, if a line is due.
    fn take_turn(&mut self) -> Option<Duration> {
        let now = Instant::now();
        let Some(episode) = &mut self.0 else {
            self.0 = Some(Episode { began: now, logged: now });
            return Some(Duration::ZERO);
        };

        if now - episode.logged < REMINDER_INTERVAL {
            return None;
        }
        episode.logged = now;
        Some(now - episode.began)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_problem_is_logged_at_its_start_and_then_every_quarter_of_an_hour() {
        let mut warning = LastingWarning::default();
        let mut minutes = Vec::new();
        for _ in 0..40 {
            minutes.extend(warning.take_turn().map(|lasted| lasted.as_secs() / 60));
            tokio::time::advance(Duration::from_secs(60)).await;
        }
        assert_eq!(minutes, [0, 15, 30]);

        warning.clear("it is over");
        assert_eq!(warning.take_turn(), Some(Duration::ZERO), "a problem that returns is logged at once");
    }
}
