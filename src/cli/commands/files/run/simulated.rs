//! Runs `paxbank run` in a simulation, without files, signals or output.

use clap::Parser;
use serde_json::Value;

use super::RunFile;
use super::book::CallTimes;
use super::end::End;
use super::lines::TransferLine;
use super::replay::repeat_approvals;
use super::sender::{ResultSink, Sender};
use super::together;
use crate::cli::CommandFailure;
use crate::client::{Client, ClientOptions, DEFAULT_DEADLINE, Transfer};
use crate::input::approvals;
use crate::input::table::TableOptions;

#[derive(Parser)]
struct SimulatedArguments {
    #[command(flatten)]
    command: RunFile,
}

/// The output of one process.
#[derive(Debug)]
pub struct RunOutput {
    /// The result of each line, as in the output of `--output json`.
    pub lines: Vec<Value>,
}

impl ResultSink for RunOutput {
    fn record(&mut self, transfer: Transfer, line: &TransferLine, end: &End, _: CallTimes) {
        self.lines.push(end.json(transfer, line.balancing.as_deref()));
    }
}

/// Checks the text of a file, and sends it with these flags until `interruption` ends.
///
/// # Errors
/// Those of the command.
pub async fn run_file(
    text: &str,
    flags: &[String],
    connect: impl FnOnce(ClientOptions) -> Client,
    interruption: impl Future,
) -> Result<RunOutput, CommandFailure> {
    let arguments = ["run", "-"].into_iter().chain(flags.iter().map(String::as_str));
    let parsed = SimulatedArguments::try_parse_from(arguments);
    let mut command = parsed.map_err(|error| CommandFailure::usage(error.to_string()))?.command;

    let client = command.nodes.till.into_iter().fold(connect(command.client_options()), Client::till_at);
    let options = command.table.clone();
    let (checked, search) = command.check(&client, text.as_bytes(), options, "the file").await?;
    let mut lines = checked.into_lines("the file")?;
    let homes = command.homes(client, search);
    command.recognize_lost_cards(&homes, &mut lines).await?;

    let mut output = RunOutput { lines: Vec::new() };
    if command.together {
        let lines = together::all(&homes.client, &mut lines, homes.within).await?;
        homes.send_group(lines, interruption, &mut output).await;
    } else {
        let sent = Sender::new(&homes, lines, command.window.get()).send(interruption, &mut output).await;
        sent.map_err(|error| CommandFailure::usage(format!("the lines cannot be read back: {error}")))?;
    }
    Ok(output)
}

/// Replays the text of a table of lost approvals. Returns a line for each row that the bank still lacks.
///
/// # Errors
/// Those of the command.
pub async fn replay_table(text: &str, client: &Client) -> Result<Vec<String>, CommandFailure> {
    let lost = approvals::read(text.as_bytes(), &TableOptions::default()).map_err(CommandFailure::usage)?;
    repeat_approvals(client, &lost.approvals, DEFAULT_DEADLINE).await
}
