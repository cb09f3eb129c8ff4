//! `paxbank follow`: prints new blocks or their payments as they are settled, or sends the payments to a URL
//! or a command.

mod endpoint;
mod headers;
mod lines;
mod outlet;
mod position;
mod secrets;
mod stdout;
mod webhook;

use std::num::NonZeroU64;
use std::ops::ControlFlow;
use std::sync::Arc;
use std::time::Duration;

use clap::Args;
use tokio::task::yield_now;
use tokio::time::sleep;

use self::lines::{LinesArgs, LinesSetup, PaymentLines};
use self::webhook::{Webhook, WebhookArgs, WebhookSetup};
use super::balance::warn_of_unknown;
use crate::cli::commands::NodesArgs;
use crate::cli::commands::whole_chain::feed::{ChainFollower, FollowError};
use crate::cli::commands::whole_chain::ready::ReadyBank;
use crate::cli::signals::Signals;
use crate::cli::{CommandFailure, Finished, count, remark, say};
use crate::client::{Client, Status};
use crate::ledger::{Block, Lineage};
use crate::output::json::event::PaymentFeed;
use crate::output::render::block_json;
use crate::types::Height;
use crate::types::time::parse_duration;

const EXAMPLES: &str = "Examples:
  paxbank follow                       from now on, until Ctrl-C
  paxbank follow --from 1              everything
  paxbank follow --from 1 --count 10 | jq .entries
  paxbank follow --payments --from 1 --position feed.position >> payments.jsonl
  paxbank follow --payments --after msg_23016ec9a41b77d0_12_0
  paxbank follow --payments --from 1 --position feed.position --exec ./store-payments
  paxbank follow --post https://shop.example/paid --secret-file secret --position shop.position
  paxbank follow --payments --balances | jq 'select(.data.from_balance < 500)'
  paxbank follow --position shop.position --skip msg_23016ec9a41b77d0_12_0";

const NOTES: &str = "\
Each block is printed as one line of JSON, in the format of paxbank chain --output json. No block is skipped or
repeated, and each is checked against the previous one. If a node fails, the command switches to another. If all nodes
are down, or the responding ones are offline or behind, it warns on stderr, and resumes when they are back.

With --payments, each line is a payment. Moves between the sites of one account are omitted. For exactly-once
processing, store each line's position together with the line, and continue with --after. The file in --position
records what was printed, so after a kill some lines may be repeated. If the output is a file, it is synced before the
position advances. A pipe cannot confirm its lines, so pass its reader in --exec instead.

With --exec, a command receives up to 1,000 lines at a time, and the position advances when it exits with status 0. If
it fails, it receives the same lines again. With --after, a failure ends paxbank follow instead, so that a script can
ask the consumer for its position. PAXBANK_AFTER contains the position before the batch, if it is known. A command
that runs for 10 seconds is reported, and one that is still running when follow ends is killed with its children.

With --post, each payment is sent as a webhook, in chain order. The request is retried until the receiver answers 2xx,
even across restarts, so it can arrive twice with the same webhook-id header. A rejected payment blocks all later ones
until it is accepted, or skipped with --skip. docs/guides/webhooks.md has an example receiver.

Exit status: 0 after Ctrl-C, SIGTERM or --count, or when the output is closed; 1 the receiver answered 410, or --exec
failed with --after; 2 usage error, or the output file was deleted; 3 no node reachable at the start; 5 a block does
not match the previous one, or the nodes have lost blocks; 130 interrupted while the output was blocked.";

/// Longest pause between two requests while no node answers.
const PAUSE_MAX: Duration = Duration::from_secs(5);
/// Bounds of `--every`.
const EVERY_MIN: Duration = Duration::from_millis(10);
const EVERY_MAX: Duration = Duration::from_secs(60);
/// How long to look for a node at the start.
const START_WITHIN: Duration = Duration::from_secs(10);
/// Time limit for reading the opening balances, of which there may be millions.
const GENESIS_WITHIN: Duration = Duration::from_secs(60);

/// Streams settled blocks or payments as JSON lines, or sends payments as webhooks.
#[derive(Args)]
#[command(before_long_help = EXAMPLES, after_long_help = NOTES)]
pub(in crate::cli) struct Follow {
    /// The first block [default: the next block that is settled].
    #[arg(long, value_name = "HEIGHT", value_parser = count::<NonZeroU64>)]
    from: Option<NonZeroU64>,
    /// Stop after this many blocks, or this many payments with --payments [default: never stop].
    #[arg(long, value_name = "COUNT", value_parser = count::<NonZeroU64>)]
    count: Option<NonZeroU64>,
    /// The polling interval while there is no new block, from 10ms to 1m.
    #[arg(long, value_name = "TIME", default_value = "200ms", value_parser = every)]
    every: Duration,
    #[command(flatten)]
    lines: LinesArgs,
    #[command(flatten)]
    webhook: WebhookArgs,
    #[command(flatten)]
    nodes: NodesArgs,
}

fn every(text: &str) -> Result<Duration, String> {
    let every = parse_duration(text)?;
    match every {
        every if every < EVERY_MIN => Err("the interval must be at least 10ms".to_owned()),
        every if every > EVERY_MAX => Err("the interval must be at most 1m".to_owned()),
        every => Ok(every),
    }
}

/// The destination of the blocks.
enum Destination {
    BlockLines,
    PaymentLines(Box<PaymentLines>),
    Webhook(Box<Webhook>),
}

impl Destination {
    /// Fails unless the position is valid in this bank, which may have been restored since the last block.
    fn move_to_bank(&mut self, lineage: &Lineage) -> Result<(), CommandFailure> {
        match self {
            Self::BlockLines => Ok(()),
            Self::PaymentLines(lines) => lines.position.move_to_bank(lineage),
            Self::Webhook(webhook) => webhook.position.move_to_bank(lineage),
        }
    }

    /// Fails if the position comes from a block after `end`, the last block that any node has.
    fn check_end(&self, end: Height) -> Result<(), CommandFailure> {
        match self {
            Self::BlockLines => Ok(()),
            Self::PaymentLines(lines) => lines.check_end(end),
            Self::Webhook(webhook) => webhook.check_end(end),
        }
    }

    /// Writes the position file anew if it was deleted while no block came.
    fn keep_position(&mut self) -> Result<(), CommandFailure> {
        match self {
            Self::BlockLines => Ok(()),
            Self::PaymentLines(lines) => lines.keep_position(),
            Self::Webhook(webhook) => webhook.keep_position(),
        }
    }

    /// Passes a block on. Blocks before `first` are only counted, and compared with the position.
    ///
    /// `left` counts down the blocks or payments of `--count`, and the result is `Break` when it reaches 0.
    async fn take(
        &mut self,
        block: &Block,
        first: Height,
        left: &mut Option<u64>,
    ) -> Result<ControlFlow<()>, CommandFailure> {
        match self {
            Self::PaymentLines(lines) => return lines.add_block(block, left).await,
            Self::Webhook(webhook) => webhook.deliver_block(block).await?,
            Self::BlockLines if block.height() >= first => say(&block_json(block).to_string()),
            Self::BlockLines => {}
        }
        if block.height() >= first {
            *left = left.map(|left| left - 1);
        }
        Ok(if *left == Some(0) { ControlFlow::Break(()) } else { ControlFlow::Continue(()) })
    }

    /// Calls [`Self::take`] for a page of blocks, and then delivers the lines that still wait for their batch.
    async fn take_page(
        &mut self,
        feed: &mut ChainFollower,
        blocks: &[Arc<Block>],
        first: Height,
        left: &mut Option<u64>,
    ) -> Result<ControlFlow<()>, CommandFailure> {
        let mut flow = ControlFlow::Continue(());
        for block in blocks {
            feed.step(block)?;
            flow = self.take(block, first, left).await?;
            if flow.is_break() {
                break;
            }
            // Lets the task notice a signal between two lines, even if there are many blocks.
            yield_now().await;
        }
        if let Self::PaymentLines(lines) = self {
            lines.flush().await?;
        }
        Ok(flow)
    }
}

impl Follow {
    pub(in crate::cli::commands) async fn run(self) -> Result<Finished, CommandFailure> {
        if let Some(report) = self.webhook.skip()? {
            return Ok(report.into());
        }
        let client = self.nodes.client()?;
        let mut signals = Signals::new()?;
        tokio::select! {
            biased;
            // Lines are written without an await, so a signal never leaves a partial line.
            _ = signals.next() => {}
            closed = stdout::closed(), if !self.webhook.has_url() && !self.lines.has_command() => closed?,
            followed = self.follow(client) => followed?,
        }
        Ok(Finished { report: None, status: 0 })
    }

    async fn follow(&self, client: Client) -> Result<(), CommandFailure> {
        let (mut feed, first, mut destination) = self.begin(client).await?;
        let mut left = self.count.map(NonZeroU64::get);
        let mut pause = self.every;
        let mut is_disconnected = false;
        let mut is_wait_reported = false;

        loop {
            destination.keep_position()?;
            let blocks = match feed.poll(None).await {
                Ok(blocks) => blocks,
                Err(FollowError::Permanent(failure)) => return Err(failure),
                Err(FollowError::Transient(error)) => {
                    if !std::mem::replace(&mut is_disconnected, true) {
                        remark(format_args!("waiting for a node to provide block {}: {error}", feed.next()));
                    }
                    sleep(pause).await;
                    pause = (pause * 2).min(PAUSE_MAX.max(self.every));
                    continue;
                }
            };

            pause = self.every;
            if std::mem::replace(&mut is_disconnected, false) {
                remark(format_args!("resuming with block {}", feed.next()));
            }

            if let Some(lineage) = feed.lineage() {
                destination.move_to_bank(&lineage)?;
            }

            if blocks.is_empty() {
                if let Some(end) = feed.certain_end() {
                    destination.check_end(end)?;
                }
                if let Some(end) = feed.end().filter(|end| end.next() < first && !is_wait_reported) {
                    is_wait_reported = true;
                    remark(format_args!(
                        "waiting for block {first}: the chain ends with block {end}. If the bank was restored without \
                         --continue, its block numbers start again, so use --from 1"
                    ));
                }
                sleep(pause).await;
            } else if destination.take_page(&mut feed, &blocks, first, &mut left).await?.is_break() {
                return Ok(());
            }
        }
    }

    /// Returns a reader of the chain, the height of the first block to print, and its destination.
    async fn begin(&self, client: Client) -> Result<(ChainFollower, Height, Destination), CommandFailure> {
        let webhook_setup = self.webhook.open()?;
        let lines = self.lines.open(self.webhook.position.as_deref())?;
        let resumed = webhook_setup.as_ref().and_then(WebhookSetup::resumes_at);
        let resumed = resumed.or(lines.as_ref().and_then(LinesSetup::resumes_at)).map(|height| height.0);
        let (next, tip, first) = match resumed.or(self.from.map(NonZeroU64::get)) {
            Some(first) => {
                client.nodes(START_WITHIN).await?;
                // Reading begins with the parent of the first block, to check that the two belong together.
                (Height((first - 1).max(1)), None, Height(first))
            }
            None => {
                let Status { height, tip, .. } = ReadyBank::wait(&client, Duration::MAX).await?.longest;
                let next = Height(height.0.saturating_add(1));
                (next, Some(tip), next)
            }
        };

        let genesis = if self.webhook.balances { Some(client.genesis(None, GENESIS_WITHIN).await?.told) } else { None };
        let payments = PaymentFeed::new(&self.webhook.accounts, genesis.as_ref());
        let destination = match (webhook_setup, lines) {
            (Some(setup), _) => Destination::Webhook(Box::new(setup.begin(&client, first, tip, payments).await?)),
            (None, Some(setup)) => {
                Destination::PaymentLines(Box::new(setup.begin(&client, first, tip, payments).await?))
            }
            (None, None) => Destination::BlockLines,
        };
        warn_of_unknown(&client, self.webhook.accounts.iter().copied()).await;

        // Balances need every payment since the genesis. The hashes of the blocks prove that none is missing.
        let feed = match genesis {
            Some(genesis) => ChainFollower::new(client, Height(1), Some(genesis.id())),
            None => ChainFollower::new(client, next, tip),
        };
        Ok((feed, first, destination))
    }
}
