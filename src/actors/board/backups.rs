//! Reports how far the backups have copied the chain, and how far they should have, for `paxbank doctor`.
//!
//! A *backup* is a client whose name starts with `backup`, as in `deploy/alerts.yml`. Nothing is stored, because a
//! running backup returns within seconds after a restart of the node.

use std::collections::VecDeque;
use std::time::Duration;

use tokio::time::Instant;

use super::Board;
use crate::types::{ClientName, Height};
use crate::wire::access_status::BackupProgress;

const NAME_PREFIX: &str = "backup";

/// The time within which a backup must have a new block.
const COPY_WITHIN: Duration = Duration::from_mins(10);

/// The time within which a backup must have returned to a node that has become ready.
const RETURN_WITHIN: Duration = Duration::from_secs(60);

/// The blocks of this period share one deadline, which bounds the number of deadlines.
const PERIOD: Duration = Duration::from_secs(5);

/// The heights that a backup must reach, each with its deadline, the earliest first. Empty until the node is ready.
#[derive(Default)]
pub(super) struct BackupDeadlines(VecDeque<(Instant, Height)>);

impl BackupDeadlines {
    pub(super) fn start(&mut self, height: Height, now: Instant) {
        if self.0.is_empty() {
            self.0.push_back((now + RETURN_WITHIN, height));
        }
    }

    pub(super) fn record(&mut self, height: Height, now: Instant) {
        match self.0.back_mut() {
            None => {}
            Some((deadline, last)) if *deadline >= now + COPY_WITHIN => *last = height,
            Some(_) => self.0.push_back((now + COPY_WITHIN + PERIOD, height)),
        }

        // Only the last of the deadlines that have passed is needed.
        while self.0.get(1).is_some_and(|(deadline, _)| *deadline <= now) {
            self.0.pop_front();
        }
    }

    fn due(&self, now: Instant) -> Option<Height> {
        self.0.iter().take_while(|(deadline, _)| *deadline <= now).last().map(|(_, height)| *height)
    }
}

impl Board {
    /// Returns the progress of each backup in the access file. A shop reports none, because backups read from voters.
    pub(super) fn backups(&self) -> Vec<BackupProgress> {
        let is_shop = !self.voters.is_empty() && !self.voters.contains(&self.status.node);
        let (Some(access), false) = (&self.access, is_shop) else { return Vec::new() };

        let due = self.backup_deadlines.due(Instant::now());
        let progress = |client: &ClientName| BackupProgress {
            client: client.to_string(),
            height: access.followers().height(*client),
            due,
        };
        let credentials = access.now();
        let clients = credentials.rights().into_iter().flat_map(|rights| rights.clients.keys());
        clients.filter(|client| client.as_str().starts_with(NAME_PREFIX)).map(progress).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_starting_height_is_due_after_a_minute_and_each_later_block_after_ten() {
        let start = Instant::now();
        let at = |seconds| start + Duration::from_secs(seconds);
        let mut deadlines = BackupDeadlines::default();
        deadlines.record(Height(7), at(0));
        assert_eq!(deadlines.due(at(9_000)), None, "a node that is not ready serves no backup");

        deadlines.start(Height(7), at(0));
        deadlines.record(Height(8), at(1));
        deadlines.record(Height(9), at(2));
        deadlines.record(Height(10), at(100));
        let due = [59, 60, 600, 607, 699, 705].map(|seconds| deadlines.due(at(seconds)).map(|height| height.0));
        assert_eq!(due, [None, Some(7), Some(7), Some(9), Some(9), Some(10)]);

        for second in 101..10_000 {
            deadlines.record(Height(second), at(second));
        }
        assert!(deadlines.due(at(10_000)).is_some_and(|height| (9_394..=9_400).contains(&height.0)));
        assert!(deadlines.0.len() < 130, "{}", deadlines.0.len());
    }
}
