//! `paxbank export --follow`: appends new blocks to a file as they are settled.

use std::fs::File;
use std::io::{self, BufReader, Read as _, Seek as _, SeekFrom, Write as _};
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use tokio::time::sleep;

use super::write_error;
use crate::cli::commands::whole_chain::archive::VerifiedArchive;
use crate::cli::commands::whole_chain::feed::{ChainFollower, FollowError};
use crate::cli::commands::whole_chain::forks::{beyond_fork, lineage_for};
use crate::cli::{CommandFailure, remark};
use crate::client::Client;
use crate::ledger::{Block, VerifiedBank};
use crate::output::json::export::{block_line, growing_header, growing_line};
use crate::platform::files::{sync_data, truncate_appended, try_lock_advisory};
use crate::platform::permissions::private_file_options;
use crate::store::durable::{is_at, sync_name};

/// Pause before the next request if there was no new block.
const POLL_INTERVAL: Duration = Duration::from_millis(500);

/// Longest pause while no node answers.
const PAUSE_MAX: Duration = Duration::from_secs(5);

/// An exported file that grows with the chain, and the state of the bank after its last block.
pub(super) struct GrowingFile<'a> {
    path: &'a Path,
    file: File,
    /// The length of the file, as this process has left it.
    length: u64,
    pub(super) replay: VerifiedBank,
    pub(super) entries: usize,
}

impl<'a> GrowingFile<'a> {
    /// Creates the file, or opens an existing one and verifies it.
    pub(super) async fn open(path: &'a Path, client: &Client, within: Duration) -> Result<Self, CommandFailure> {
        let genesis = client.genesis(None, within).await?.told;
        let mut options = private_file_options();
        let file =
            options.read(true).append(true).create(true).open(path).map_err(|error| write_error(path, &error))?;
        if try_lock_advisory(&file).is_err() {
            return Err(CommandFailure::usage(format!("{} is being written by another process", path.display())));
        }
        sync_name(path).map_err(|error| write_error(path, &error))?;
        let mut growing = Self { path, file, length: 0, replay: VerifiedBank::new(&genesis), entries: 0 };
        let foreign_file_error = || {
            let shown = path.display();
            CommandFailure::usage(format!(
                "{shown} was not started by paxbank export --follow for this bank. Choose another name."
            ))
        };
        if !growing.is_ours(&growing_header(&genesis)).map_err(|error| write_error(path, &error))? {
            return Err(foreign_file_error());
        }
        growing.cut_torn_line().map_err(|error| write_error(path, &error))?;
        if growing.length == 0 {
            growing.write(&growing_line(&genesis))?;
            return Ok(growing);
        }
        let shown = path.display().to_string();
        let archive = VerifiedArchive::read(&shown, BufReader::new(&growing.file))?;
        check_continues(&shown, &archive, client, within).await?;
        growing.replay = archive.replay;
        growing.entries = archive.entries;
        Ok(growing)
    }

    /// Returns true if the file is empty, or begins with `header` or a part of it. Other files must not be changed.
    fn is_ours(&mut self, header: &str) -> io::Result<bool> {
        let mut begin = Vec::new();
        (&self.file).take(header.len() as u64).read_to_end(&mut begin)?;
        Ok(header.as_bytes().starts_with(&begin))
    }

    /// Removes an incomplete last line, which a power failure may leave.
    fn cut_torn_line(&mut self) -> io::Result<()> {
        let mut end = self.file.metadata()?.len();
        // Searches backwards for the last line feed, 64 KiB at a time.
        let mut chunk = vec![0; 1 << 16];
        while end > 0 {
            let begin = end.saturating_sub(chunk.len() as u64);
            self.file.seek(SeekFrom::Start(begin))?;
            let length = usize::try_from(end - begin).unwrap_or(chunk.len());
            self.file.read_exact(&mut chunk[..length])?;
            if let Some(line_feed) = chunk[..length].iter().rposition(|byte| *byte == b'\n') {
                end = begin + line_feed as u64 + 1;
                break;
            }
            end = begin;
        }
        truncate_appended(&self.file, self.path, end)?;
        self.length = end;
        self.file.seek(SeekFrom::Start(0)).map(drop)
    }

    fn write(&mut self, lines: &str) -> Result<(), CommandFailure> {
        let written = self.file.write_all(format!("{lines}\n").as_bytes()).and_then(|()| sync_data(&self.file));
        self.length += lines.len() as u64 + 1;
        written.map_err(|error| write_error(self.path, &error))
    }

    /// Returns true if the file still has its name, and no other process has cut or extended it.
    pub(super) fn is_in_place(&self) -> bool {
        is_at(&self.file, self.path) && self.file.metadata().is_ok_and(|found| found.len() == self.length)
    }

    /// Appends new blocks until an error occurs, or the file is not in place. The future may be dropped at any time.
    pub(super) async fn follow(&mut self, client: Client) -> Result<(), CommandFailure> {
        let mut feed = ChainFollower::new(client, self.replay.height().next(), Some(self.replay.tip()));
        feed.prefer_voters();
        let mut pause = POLL_INTERVAL;
        let mut is_disconnected = false;
        let mut has_reported_up_to_date = false;

        loop {
            let polled = feed.poll(None).await;
            // Another process may have moved or changed the file during the poll, so this is checked before each write.
            if !self.is_in_place() {
                return Ok(());
            }

            match polled {
                Ok(blocks) if blocks.is_empty() => {
                    if feed.is_up_to_date() && !std::mem::replace(&mut has_reported_up_to_date, true) {
                        remark(format_args!("{} is up to date at block {}", self.path.display(), self.replay.height()));
                    }
                    pause = POLL_INTERVAL;
                    is_disconnected = false;
                }
                Ok(blocks) => {
                    pause = POLL_INTERVAL;
                    is_disconnected = false;
                    self.add(&mut feed, &blocks)?;
                    continue;
                }
                Err(FollowError::Permanent(failure)) => return Err(failure),
                Err(FollowError::Transient(error)) => {
                    if !std::mem::replace(&mut is_disconnected, true) {
                        remark(format_args!("waiting for a node to provide block {}: {error}", feed.next()));
                    }
                    pause = (pause * 2).min(PAUSE_MAX);
                    has_reported_up_to_date = false;
                }
            }

            sleep(pause).await;
        }
    }

    fn add(&mut self, feed: &mut ChainFollower, blocks: &[Arc<Block>]) -> Result<(), CommandFailure> {
        let mut lines = Vec::with_capacity(blocks.len());
        for block in blocks {
            feed.step(block)?;
            self.replay
                .advance(block)
                .map_err(|what| CommandFailure::damage(format!("block {}: {what}", block.height())))?;
            self.entries += block.entry_count();
            lines.push(block_line(block));
        }
        self.write(&lines.join("\n"))
    }
}

/// Checks that the file is of the client's bank, or of the lost bank from which that was restored. In the second case,
/// the file must have no block after the fork that the restored bank lacks (B6).
async fn check_continues(
    shown: &str,
    archive: &VerifiedArchive,
    client: &Client,
    within: Duration,
) -> Result<(), CommandFailure> {
    let followed = archive.genesis.cluster();
    let height = archive.replay.height();
    let lineage = lineage_for(client, followed).await;
    match lineage.fork_of(followed) {
        Some(fork) if height > fork => {
            // The file may have been following the restored bank, and not have reached the restore block.
            let page = client.chain(None, height, Some(height), within).next().await?.unwrap_or_default();
            match page.first().is_some_and(|block| block.hash() == archive.replay.tip()) {
                true => Ok(()),
                false => Err(beyond_fork(shown, height, fork, "Keep the file, and use another name")),
            }
        }
        None if followed != lineage.cluster() => Err(CommandFailure::usage(format!(
            "{shown} contains the chain of the bank {}, but the nodes belong to the bank {}. A bank that was restored \
             without --continue has its own chain, so keep the file, and use another name",
            followed.short(),
            lineage.cluster().short()
        ))),
        _ => Ok(()),
    }
}
