//! `paxbank follow --payments`: prints each settled payment as a line of JSON, or hands the lines to a command.
//!
//! Each line has its position in the chain, `msg_HASH_HEIGHT_ENTRY`, which is also the `webhook-id` of the payment. A
//! reader that stores the position together with the payment, and continues `--after` it, gets each payment once. A
//! position file is written after the delivery, so a crash between the two repeats lines.

use std::ops::ControlFlow;
use std::path::Path;

use clap::Args;

use super::outlet::{BatchCommand, Outlet};
use super::position::{ChainPosition, PositionFile};
use super::stdout::OutputFile;
use crate::cli::CommandFailure;
use crate::cli::commands::whole_chain::forks::beyond_fork;
use crate::client::Client;
use crate::ledger::Block;
use crate::output::json::event::PaymentFeed;
use crate::platform::streams::is_stdout_pipe;
use crate::types::{Hash, Height, UnitTable};

/// The flags for lines of payments.
#[derive(Args)]
pub(super) struct LinesArgs {
    /// Print one line for each settled payment instead, in the webhook format and with its position.
    #[arg(long)]
    payments: bool,
    /// Continue after the line with this position. Overrides --from. An empty value means no position.
    #[arg(long, value_name = "POSITION", value_parser = parse_after, requires = "payments", conflicts_with = "position")]
    after: Option<After>,
    /// Instead of printing, pipe each batch of lines to this shell command. Exit status 0 accepts the batch.
    #[arg(long, value_name = "COMMAND", value_parser = parse_command, requires = "payments")]
    exec: Option<String>,
}

/// The value of `--after`. It is empty when a script asks a new table for its last position.
#[derive(Clone, Debug, PartialEq, Eq)]
struct After(Option<PrintedLine>);

/// The position of a line that an earlier run has printed.
#[derive(Clone, Debug, PartialEq, Eq)]
struct PrintedLine {
    text: String,
    height: Height,
    entry: u32,
}

fn parse_after(text: &str) -> Result<After, String> {
    let read = |text: &str| {
        let ["msg", hash, height, entry] = text.split('_').collect::<Vec<_>>()[..] else { return None };
        let height = height.parse().ok().filter(|height| (1..u64::MAX).contains(height))?;
        let entry = entry.parse().ok()?;
        let is_hash = hash.len() == 16 && hash.bytes().all(|byte| byte.is_ascii_hexdigit());
        is_hash.then(|| PrintedLine { text: text.to_owned(), height: Height(height), entry })
    };
    match text.trim() {
        "" => Ok(After(None)),
        text => read(text)
            .map(|line| After(Some(line)))
            .ok_or_else(|| "use the position of a line, such as msg_23016ec9a41b77d0_12_0".to_owned()),
    }
}

/// Rejects an empty command, such as an unset variable. It would accept all payments, and store none.
fn parse_command(text: &str) -> Result<String, &'static str> {
    if text.trim().is_empty() { Err("pass a command that stores the lines of its input") } else { Ok(text.to_owned()) }
}

/// The opened files and the flags of a [`PaymentLines`], before any node was asked.
pub(super) struct LinesSetup {
    outlet: Outlet,
    file: Option<PositionFile>,
    stored: Option<ChainPosition>,
    after: Option<PrintedLine>,
}

/// The printer of payments.
pub(super) struct PaymentLines {
    payments: PaymentFeed,
    outlet: Outlet,
    file: Option<PositionFile>,
    /// The position after `batch`.
    pub(super) position: ChainPosition,
    /// Lines that are not delivered yet.
    batch: Vec<String>,
    /// The position of the newest line.
    newest_line: Option<String>,
    /// The position of the last line before `batch`.
    delivered_line: Option<String>,
    /// The line of `--after`, until its block has been compared with it.
    unchecked: Option<PrintedLine>,
}

impl LinesArgs {
    /// Opens the position file. Returns `None` without `--payments`.
    pub(super) fn open(&self, position: Option<&Path>) -> Result<Option<LinesSetup>, CommandFailure> {
        if !self.payments {
            return Ok(None);
        }
        if position.is_some() && self.exec.is_none() && is_stdout_pipe() {
            return Err(CommandFailure::usage(
                "--position cannot be used with a pipe, because the payments in the pipe are lost if its reader ends. \
                 Pass the reader in --exec, or append the output to a file.",
            ));
        }

        let (file, stored) = position.map(PositionFile::open).transpose()?.unzip();
        let outlet = match (self.exec.clone(), &file) {
            (Some(script), _) => Outlet::Command(BatchCommand { script, retries: self.after.is_none() }),
            (None, Some(_)) => OutputFile::open()
                .map_err(|error| CommandFailure::usage(format!("the output cannot be written: {error}")))?
                .map_or(Outlet::Stream, Outlet::File),
            (None, None) => Outlet::Stream,
        };
        let after = self.after.clone().and_then(|after| after.0);
        Ok(Some(LinesSetup { outlet, file, stored: stored.flatten(), after }))
    }

    /// Returns true if the lines go to a command, and not to stdout.
    pub(super) fn has_command(&self) -> bool {
        self.exec.is_some()
    }
}

impl LinesSetup {
    /// Returns the block at which an earlier run has stopped.
    pub(super) fn resumes_at(&self) -> Option<Height> {
        self.after.as_ref().map(|line| line.height).or(self.stored.as_ref().map(|position| position.height))
    }

    /// Begins at the position of an earlier run, or else at the block `first`, whose parent may be known.
    pub(super) async fn begin(
        self,
        client: &Client,
        first: Height,
        parent: Option<Hash>,
        payments: PaymentFeed,
    ) -> Result<PaymentLines, CommandFailure> {
        let mut position = ChainPosition::resume(self.stored, client, first, parent).await?;
        if let Some(line) = &self.after {
            position.entry = (line.entry as usize).saturating_add(1);
            position.hash = None;
        }
        let last_line = self.after.as_ref().map(|line| line.text.clone());
        let mut lines = PaymentLines {
            payments,
            outlet: self.outlet,
            file: self.file,
            position,
            batch: Vec::new(),
            newest_line: last_line.clone(),
            delivered_line: last_line,
            unchecked: self.after,
        };
        lines.flush().await?;
        // Without its first position, a restart would begin at the end of the chain, and skip payments.
        lines.file.as_ref().map_or(Ok(()), PositionFile::sync)?;
        Ok(lines)
    }
}

impl PaymentLines {
    pub(super) fn keep_position(&mut self) -> Result<(), CommandFailure> {
        self.file.as_mut().map_or(Ok(()), |file| file.keep_in_place(&self.position))
    }

    /// Fails if the position comes from a block after `end`, the last block that any node has.
    pub(super) fn check_end(&self, end: Height) -> Result<(), CommandFailure> {
        match &self.unchecked {
            Some(line) if line.height > end => {
                Err(line.foreign_error(&self.position, &format!("their chain ends with block {end}")))
            }
            _ => self.position.check_end(end),
        }
    }

    /// Adds the payments of the next block that an earlier run has not delivered, and delivers full batches. Counts
    /// them down in `left`, and breaks after the last one.
    pub(super) async fn add_block(
        &mut self,
        block: &Block,
        left: &mut Option<u64>,
    ) -> Result<ControlFlow<()>, CommandFailure> {
        if let Some(line) = self.unchecked.take_if(|line| line.height == block.height())
            && self.position.webhook_id(block, line.entry as usize) != line.text
        {
            return Err(line.foreign_error(&self.position, &format!("their block {} is different", line.height)));
        }

        let events = self.payments.read(block, self.position.first_entry_in(block));
        if self.position.check_block(block)? {
            for event in events {
                let id = self.position.webhook_id(block, event.index);
                let mut line = event.to_json(&UnitTable::current());
                line["position"] = id.as_str().into();
                self.batch.push(line.to_string());
                self.newest_line = Some(id);

                self.position.move_to(block, event.index + 1);
                if self.batch.len() >= self.outlet.batch_max() {
                    self.flush().await?;
                }
                *left = left.map(|left| left - 1);
                if *left == Some(0) {
                    return Ok(ControlFlow::Break(()));
                }
            }
            self.position.move_past(block);
        }
        Ok(ControlFlow::Continue(()))
    }

    /// Delivers the waiting lines, and only then records the position after them.
    pub(super) async fn flush(&mut self) -> Result<(), CommandFailure> {
        if !self.batch.is_empty() {
            self.outlet.deliver(&self.batch, self.delivered_line.as_deref()).await?;
            self.batch.clear();
            self.delivered_line.clone_from(&self.newest_line);
        }
        self.file.as_mut().map_or(Ok(()), |file| file.write(&self.position))
    }
}

impl PrintedLine {
    /// Returns the error for a position that is not in the chain of these nodes.
    fn foreign_error(&self, position: &ChainPosition, evidence: &str) -> CommandFailure {
        if let Some(fork) = position.fork_below(self.height) {
            let advice = format!("Check those payments, and then replace --after with --from {}", fork.next());
            return beyond_fork(&format!("The position {}", self.text), self.height, fork, &advice);
        }
        CommandFailure::usage(format!(
            "the position {} belongs to another bank than these nodes: {evidence}. Block numbers start again in a bank \
             that is new, or was restored without --continue, so replace --after with --from 1",
            self.text
        ))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_position_is_the_id_of_a_line_or_empty() {
        let text = "msg_23016ec9a41b77d0_12_3";
        let line = PrintedLine { text: text.to_owned(), height: Height(12), entry: 3 };
        assert_eq!([parse_after(text), parse_after(" \n")], [Ok(After(Some(line))), Ok(After(None))]);
        for end in ["12", "0_0", "12_-1", "12_3_4", "18446744073709551615_0", "1_4294967296"] {
            assert!(parse_after(&format!("msg_23016ec9a41b77d0_{end}")).is_err(), "{end}");
        }
        assert!(parse_after("msg_2301_12_3").is_err() && parse_after("null").is_err());
    }
}
