//! `paxbank export`: writes the whole chain to a file.

mod earlier;
mod follow;
mod partial;

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use clap::Args;
use serde_json::json;
use tokio::time::{Instant, sleep};

use crate::cli::commands::whole_chain::anchor::Anchor;
use crate::cli::commands::whole_chain::feed::{ChainFollower, FollowError};
use crate::cli::commands::whole_chain::progress::ChainProgress;
use crate::cli::commands::whole_chain::ready::ReadyBank;
use crate::cli::commands::whole_chain::unsettled::{ApprovalCounts, UnsettledCounts};
use crate::cli::commands::{DeadlineArgs, NodesArgs};
use crate::cli::signals::{self, Signals};
use crate::cli::{CommandFailure, Finished, Output, Printed, Report, conclude, remark};
use crate::client::{Client, FromNode, Gaps};
use crate::ledger::{Block, Genesis, LEVEL_FIRST, Lineage, VerifiedBank};
use crate::output::json::export::{block_line, genesis_line};
use crate::types::Height;
use earlier::EarlierFile;
use follow::GrowingFile;
pub(in crate::cli::commands) use partial::PartialFile;

const EXAMPLES: &str = "Examples:
  paxbank export bank.jsonl
  paxbank export - | gzip > bank.jsonl.gz
  paxbank export --follow bank.jsonl           a backup of the history that is always up to date
  paxbank import bank.jsonl --compare          verifies the file, and compares it with the nodes";

const NOTES: &str = "\
The file contains the genesis and every block up to the height of the longest chain at the start, one line of JSON
each (see docs/internals/export.md). Every block is verified as it is written. If a node fails, the command switches
to another. Unsettled approvals are not exported, but are counted for each site, and paxbank settle settles them. The
command prints an anchor, HEIGHT:HASH, with which paxbank import --anchor detects later edits of this history.

The file gets its name only when it is complete and on disk, so that name never refers to a partial chain. With
--follow the file grows instead: after a failure, start the command again, and it resumes. If the file is deleted or
moved, it is written again. If the responding nodes are offline or behind, a warning on stderr says so (incomplete in
JSON).

Exit status: 0 written, or --follow was stopped; 2 usage error, or the file cannot be written; 3 no node could answer;
5 a node sent an invalid chain, or the nodes have lost blocks during --follow; 130 interrupted.";

/// Bounds of the pause while no node has the next block. The pause doubles each time.
const PAUSE_MIN: Duration = Duration::from_millis(50);
const PAUSE_MAX: Duration = Duration::from_secs(1);

/// Verifies the whole chain, and writes it to a file as a backup.
#[derive(Args)]
#[command(before_long_help = EXAMPLES, after_long_help = NOTES)]
pub(in crate::cli) struct Export {
    /// The file to write, or - for stdout.
    file: PathBuf,
    /// Replace an existing file. An export with blocks that the new one lacks is kept as FILE.kept.
    #[arg(long)]
    force: bool,
    /// Keep the file up to date until Ctrl-C: create it, or continue it, and add each new block.
    #[arg(long, conflicts_with = "force")]
    follow: bool,
    /// How long to keep trying for the next blocks, such as 500ms, 10s or 2m.
    #[command(flatten)]
    deadline: DeadlineArgs,
    #[command(flatten)]
    nodes: NodesArgs,
}

/// The exported chain, for the report.
struct ExportedChain {
    replay: VerifiedBank,
    genesis: Genesis,
    entries: usize,
    unsettled: UnsettledCounts,
    gaps: Option<FromNode<Gaps>>,
    /// The new name of an earlier file that this chain does not continue.
    kept: Option<PathBuf>,
}

impl Export {
    pub(in crate::cli::commands) async fn run(self, output: Output) -> Result<Finished, CommandFailure> {
        let client = self.nodes.client()?;
        let to_stdout = self.file.as_os_str() == "-";
        if to_stdout && output == Output::Json {
            let message = "The export and --output json cannot both use stdout. Give a file, or omit --output json.";
            return Err(CommandFailure::usage(message));
        }
        if self.follow {
            return self.run_follow(client, to_stdout).await;
        }

        let mut signals = Signals::new()?;
        let written = async {
            if to_stdout {
                return self.write(&client, None, print_line).await;
            }
            let mut partial = PartialFile::new(&self.file, self.force)?;
            let mut earlier = self.force.then(|| EarlierFile::read(&self.file));
            let mut written = self.write(&client, earlier.as_mut(), |line| partial.line(line)).await?;
            if let Some(earlier) = earlier {
                partial.sync()?;
                written.kept = earlier.keep_unless_contained()?;
            }
            partial.finish()?;
            Ok(written)
        };

        let written = tokio::select! {
            biased;
            signal = signals.next() => {
                let message = format!("Interrupted by {signal}. The export is incomplete.");
                return Err(CommandFailure { code: "interrupted", status: 130, message });
            }
            written = written => written?,
        };

        let report = written.report(&self.file);
        if to_stdout {
            remark(report.human);
            return Ok(Finished { report: None, status: 0 });
        }
        Ok(report.into())
    }

    async fn run_follow(&self, mut client: Client, to_stdout: bool) -> Result<Finished, CommandFailure> {
        if to_stdout {
            return Err(CommandFailure::usage("--follow needs a file; for stdout, use paxbank follow --from 1"));
        }

        let mut growing = GrowingFile::open(&self.file, &client, self.deadline.deadline).await?;
        // Until here, a signal ends the process: verifying a long file takes a while, and never yields.
        let mut signals = Signals::new()?;
        let shown = self.file.display();
        loop {
            remark(format_args!("{shown} has blocks up to {}", growing.replay.height()));
            let is_stopped = tokio::select! {
                biased;
                // Lines are written without an await, so a signal never leaves a partial line.
                _ = signals.next() => true,
                followed = growing.follow(client) => followed.map(|()| false)?,
            };
            if growing.is_in_place() && is_stopped {
                break;
            }
            let lost = format!("{shown} was deleted, replaced or changed by another process");
            if is_stopped {
                return Err(CommandFailure::usage(format!("{lost}; start this command again")));
            }
            remark(format_args!("{lost}; opening it again"));
            // The lock must be free, and the bank may have been restored since the start.
            drop(growing);
            client = self.nodes.client()?;
            growing = GrowingFile::open(&self.file, &client, self.deadline.deadline).await?;
        }
        let height = growing.replay.height();
        let tip = growing.replay.tip();
        let entries = growing.entries;
        let anchor = Anchor { height, hash: tip }.to_string();
        let human = format!("{shown}: {height} blocks with {entries} entries, tip {}\nanchor {anchor}", tip.short());
        let json = json!({
            "file": shown.to_string(), "height": height, "tip": tip, "anchor": anchor, "entries": entries,
        });
        Ok(Report { human, json }.into())
    }

    /// Calls `write` with all lines of the file, in their order, and compares the `earlier` file with them.
    async fn write(
        &self,
        client: &Client,
        mut earlier: Option<&mut EarlierFile<'_>>,
        mut write: impl FnMut(&str) -> Result<(), CommandFailure>,
    ) -> Result<ExportedChain, CommandFailure> {
        let within = self.deadline.deadline;
        let genesis = client.genesis(None, within).await?.told;
        let bank = ReadyBank::wait(client, within).await?;
        let last = bank.longest.height;
        let level = bank.longest.levels.as_ref().map_or(LEVEL_FIRST, |levels| levels.chain);

        if let Some(earlier) = &mut earlier {
            if bank.is_cut_off() {
                earlier.check_not_longer(last)?;
            }
            earlier.compare(genesis.id());
        }

        // Counts the entries that the nodes have approved and that the exported blocks lack.
        let mut approved = ApprovalCounts::new(genesis.nodes(), &bank.report);
        write(&genesis_line(&genesis, last, level))?;
        let mut feed = ChainFollower::new(client.clone(), Height(1), Some(genesis.id()));
        let mut replay = VerifiedBank::new(&genesis);
        let mut progress = ChainProgress::if_long(Some(last));
        let mut entries = 0;
        approved.observe(replay.bank());

        while replay.height() < last {
            let blocks = next_blocks(&mut feed, last, within).await?;
            for block in &blocks {
                // Each block is verified before it is written, so that the file contains no damaged block.
                feed.step(block)?;
                replay
                    .advance(block)
                    .map_err(|what| CommandFailure::damage(format!("block {}: {what}", block.height())))?;
                approved.observe(replay.bank());
                entries += block.entry_count();

                write(&block_line(block))?;
                if let Some(earlier) = &mut earlier {
                    earlier.compare(block.hash());
                }
                if let Some(progress) = progress.note(block) {
                    remark(format_args!("exporting {progress}"));
                }
            }
        }

        replay.check_all_balances().map_err(|what| CommandFailure::damage(format!("block {last}: {what}")))?;
        let unsettled = approved.beyond(replay.bank());
        Ok(ExportedChain { replay, genesis, entries, unsettled, gaps: bank.report.chain_gaps(), kept: None })
    }
}

/// Polls for the next blocks up to `last`. Fails if none has arrived `within` this time.
async fn next_blocks(
    feed: &mut ChainFollower,
    last: Height,
    within: Duration,
) -> Result<Vec<Arc<Block>>, CommandFailure> {
    let began = Instant::now();
    let mut pause = PAUSE_MIN;
    loop {
        let polled = feed.poll(Some(last)).await;
        let is_late = began.elapsed() >= within;
        match polled {
            Ok(blocks) if !blocks.is_empty() => return Ok(blocks),
            Ok(_) if is_late => return Err(block_unavailable(feed.next())),
            Err(FollowError::Permanent(failure)) => return Err(failure),
            Err(FollowError::Transient(error)) if is_late => return Err(error.into()),
            Ok(_) | Err(FollowError::Transient(_)) => {}
        }

        sleep(pause).await;
        pause = (pause * 2).min(PAUSE_MAX);
    }
}

/// Prints a line of the chain.
fn print_line(line: &str) -> Result<(), CommandFailure> {
    let status = match conclude(line) {
        Printed::Yes => return Ok(()),
        // The status of the pipeline is the reader's: `head` has what it wanted, and `gzip` has failed.
        Printed::Unread => 0,
        Printed::Failed if signals::has_arrived() => 130,
        Printed::Failed => 2,
    };
    Err(CommandFailure { code: "usage", status, message: "The export is incomplete.".to_owned() })
}

fn block_unavailable(height: Height) -> CommandFailure {
    let message = format!("No responding node has block {height} any more. Try again when all nodes are up.");
    CommandFailure { code: "no_node", status: 3, message }
}

impl ExportedChain {
    fn report(&self, file: &Path) -> Report {
        let Self { replay, genesis, entries, unsettled, gaps, kept } = self;
        let cluster = replay.bank().members().lineage().map_or(genesis.id(), Lineage::cluster);
        let height = replay.height();
        let tip = replay.tip();
        let shown = file.display();
        let missing = unsettled.lines();
        let anchor = Anchor { height, hash: tip }.to_string();
        let human =
            format!("{shown}: {height} blocks with {entries} entries, tip {}{missing}\nanchor {anchor}", tip.short());
        let mut json = json!({
            "file": file.display().to_string(), "cluster": cluster, "height": height, "tip": tip,
            "anchor": anchor, "entries": entries, "unsettled": unsettled.json(),
        });
        if let Some(kept) = kept {
            json["kept"] = json!(kept.display().to_string());
        }
        Report { human, json }.with_gaps(gaps.clone())
    }
}

fn write_error(file: &Path, error: &std::io::Error) -> CommandFailure {
    let message = format!(
        "{} cannot be written: {error}. Check that its directory exists, is writable and has free space.",
        file.display()
    );
    CommandFailure::usage(message)
}
