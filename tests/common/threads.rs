//! Blocks single threads of a node. A preloaded library does that, so the node itself has no code for it.

use std::time::Duration;

use tempfile::TempDir;
use tokio::time::{Instant, sleep};

use super::preload::compile;
use super::process::PATIENCE;

pub struct BlockedThreads {
    directory: TempDir,
}

impl BlockedThreads {
    pub fn new() -> Self {
        Self { directory: compile("threads") }
    }

    /// Returns the environment variables for a node whose threads can be blocked.
    pub fn environment(&self) -> Vec<(String, String)> {
        let directory = self.directory.path().to_str().unwrap();
        let library = format!("{directory}/threads.so");
        vec![("LD_PRELOAD".to_owned(), library), ("BLOCKED_THREADS".to_owned(), directory.to_owned())]
    }

    /// Blocks a thread at its next event, before it handles that event.
    pub fn block_at_next_event(&self, thread: &str) {
        std::fs::write(self.directory.path().join(thread), "").unwrap();
    }

    /// Blocks a thread that has a timer, and waits until it stands still.
    pub async fn block(&self, thread: &str) {
        self.block_at_next_event(thread);
        self.wait_until_blocked(thread, true).await;
    }

    pub async fn release(&self, thread: &str) {
        std::fs::remove_file(self.directory.path().join(thread)).unwrap();
        self.wait_until_blocked(thread, false).await;
    }

    async fn wait_until_blocked(&self, thread: &str, is_blocked: bool) {
        let began = Instant::now();
        while self.directory.path().join(format!("{thread}.hit")).exists() != is_blocked {
            assert!(began.elapsed() < PATIENCE, "the node has no thread {thread}");
            sleep(Duration::from_millis(10)).await;
        }
    }
}
