//! Runs `paxbank run` in a simulation, without files, signals or output.

use clap::{CommandFactory as _, Parser};
use serde_json::Value;

use super::RunFile;
use super::book::CallTimes;
use super::end::End;
use super::lines::TransferLine;
use super::sender::{ResultSink, Sender};
use super::together;
use crate::cli::{Arguments, CommandFailure};
use crate::client::{Client, ClientOptions, Transfer};
use crate::types::TransferId;

#[derive(Parser)]
struct SimulatedArguments {
    #[command(flatten)]
    command: RunFile,
}

/// The output of one process.
#[derive(Debug)]
pub struct RunOutput {
    /// The id with which the run can be resumed.
    pub run_id: TransferId,
    /// The result of each line, as in the output of `--output json`.
    pub lines: Vec<Value>,
}

impl ResultSink for RunOutput {
    fn record(&mut self, transfer: Transfer, line: &TransferLine, end: &End, _: CallTimes) {
        self.lines.push(end.json(transfer, line.balancing.as_deref()));
    }
}

/// Returns the names of all flags of `paxbank run`, with the global ones.
pub fn flag_names() -> Vec<String> {
    let paxbank = Arguments::command();
    let own = paxbank.find_subcommand("run").into_iter().flat_map(|run| run.get_arguments());
    let global = paxbank.get_arguments().filter(|flag| flag.is_global_set());
    own.chain(global).filter_map(|flag| flag.get_long()).map(str::to_owned).collect()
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
    let (checked, report) = command.check(&client, text.as_bytes(), options, "the file").await?;

    let (homes, mut lines) = command.begin(client, checked, &report)?;
    Box::pin(command.check_resume(&homes, &mut lines, None, "the file")).await?;

    let mut output = RunOutput { run_id: homes.ids.run(), lines: Vec::new() };
    if command.together {
        let lines = together::all(&homes.client, &mut lines, homes.within).await?;
        homes.send_group(lines, interruption, &mut output).await?;
    } else {
        let sent = Sender::new(&homes, lines, command.window.get()).send(interruption, &mut output).await;
        sent.map_err(|error| CommandFailure::usage(format!("the lines cannot be read back: {error}")))?;
    }
    Ok(output)
}
