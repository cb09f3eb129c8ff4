//! The `paxbank` command, one file per subcommand.
//!
//! - [`main`] reads the arguments, runs a command, and prints its result in the [`Output`] that was asked for
//! - A command ends as [`Finished`], with a [`Report`] for people and programs, or as a [`CommandFailure`] with an exit
//!   status
//! - [`session`] runs prompts and scripts, and [`show_page`] the demo, also for the examples
//! - `commands` has the commands for a running bank and for files, and [`shell`] the language of prompts
//! - [`say`] and [`LogWriter`] write to stdout and stderr; [`RedisLogin`] has the flags for a Redis
#![deny(clippy::print_stderr, clippy::print_stdout)]

mod bench;
mod certs;
mod check;
mod commands;
mod config;
mod consent;
mod csv;
mod demo;
mod help;
mod init;
mod log;
mod manual;
mod moment;
mod node;
mod redis_login;
mod servers;
pub mod session;
pub mod shell;
mod signals;
mod streams;
mod typed_ahead;

// For the examples.
pub use crate::platform::process::with_large_stack;

// For the simulation.
pub use commands::simulated_run;

use std::fmt::Display;
use std::io::{ErrorKind, IsTerminal as _};
use std::num::{IntErrorKind, ParseIntError};
use std::process::ExitCode;
use std::str::FromStr;

use clap::error::{ContextKind, ContextValue};
use clap::{Parser, Subcommand, ValueEnum};

use crate::client::{FromNode, Gaps};
use crate::output::json::{Code, GapsJson};
use crate::output::render::wording;
use crate::platform::signals::catch_file_size_signal;
use crate::types::number::DecimalMark;
use crate::wire::client::FailureCode;
pub use config::settings;
pub use demo::show_page;
pub use log::LogWriter;
pub use node::check_stores_are_free;
pub use redis_login::RedisLogin;

const EXAMPLES: &str = "Examples:
  paxbank demo                                 start a bank of three sites to experiment with
  paxbank node --help                          how to start the nodes of a bank
  export PAXBANK_NODES=127.0.0.1:8001,127.0.0.1:8002,127.0.0.1:8003
  paxbank status
  paxbank transfer A B 20
  paxbank doctor                               find problems, and see how to fix them";

/// A distributed ledger that keeps accepting payments while a site is offline.
#[derive(Parser)]
#[command(name = "paxbank", version, arg_required_else_help = true, after_long_help = EXAMPLES)]
struct Arguments {
    #[command(subcommand)]
    command: CliCommand,
    /// Output format on stdout: text for people, or exactly one JSON value.
    #[arg(long, global = true, value_enum, default_value_t = Output::Human)]
    output: Output,
    /// Decimal separator in amounts. With point, 1.000 is one and 1,000 is a thousand.
    #[arg(long, global = true, value_name = "point|comma")]
    decimal_mark: Option<DecimalMark>,
}

#[derive(Subcommand)]
enum CliCommand {
    Node(node::RunNode),
    Init(init::Init),
    Config(config::ShowConfig),
    Genesis(commands::MakeGenesis),
    #[command(flatten)]
    Bank(commands::BankCommand),
    Certs(certs::Certificates),
    Check(check::Check),
    Demo(demo::RunDemo),
    Bench(bench::RunBench),
    Completions(manual::Completions),
    Man(manual::Manual),
}

impl CliCommand {
    /// Returns true if the command changes nothing, so that it has failed if its result cannot be written.
    fn is_read_only(&self) -> bool {
        match self {
            Self::Bank(ask) => ask.is_read_only(),
            Self::Man(manual) => manual.is_read_only(),
            Self::Certs(certs) => certs.is_read_only(),
            Self::Node(_) | Self::Init(_) | Self::Demo(_) => false,
            Self::Config(_) | Self::Genesis(_) | Self::Check(_) | Self::Bench(_) | Self::Completions(_) => true,
        }
    }
}

/// Output formats.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum Output {
    /// Text for people.
    Human,
    /// One JSON value.
    Json,
}

impl Output {
    /// Selects tables and the terms of the manual if a person reads the results, and the released lines otherwise.
    fn choose_wording(self) {
        wording::set_for_terminal(self == Self::Human && std::io::stdout().is_terminal());
    }
}

/// The error of a failed command.
#[derive(Clone, Debug)]
pub struct CommandFailure {
    /// The error code for programs.
    pub code: &'static str,
    /// The exit status of the command.
    pub status: u8,
    /// The error message, with advice.
    pub message: String,
}

impl CommandFailure {
    /// Returns the field `error` of the JSON output.
    fn to_json(&self) -> serde_json::Value {
        let mut error = serde_json::json!({ "code": self.code, "message": self.message });
        // Only an account whose home is unreachable has this status.
        if self.has_code(FailureCode::UnknownAccount) && self.status == 3 {
            error["obstacle"] = "may_be_new".into();
        }
        error
    }

    fn has_code<'a>(&self, code: impl Into<Code<'a>>) -> bool {
        self.code == code.into().name()
    }

    const DAMAGE_STATUS: u8 = 5;

    /// Creates an error for wrong use or configuration.
    pub fn usage(message: impl Into<String>) -> Self {
        Self { code: "usage", status: 2, message: message.into() }
    }

    /// Creates an error for data that is damaged, lost or contradictory.
    pub fn damage(message: impl Into<String>) -> Self {
        Self { code: "damaged", status: Self::DAMAGE_STATUS, message: message.into() }
    }

    fn is_damage(&self) -> bool {
        self.status == Self::DAMAGE_STATUS
    }
}

/// Reads an exported chain as `paxbank import` does, for tests.
///
/// # Errors
/// Returns the error message of `paxbank import`.
#[doc(hidden)]
pub fn check_export(input: impl std::io::BufRead) -> Result<(), String> {
    commands::check_export(input)
}

/// Parses an argument that must be a number of 1 or more.
fn count<T: FromStr<Err = ParseIntError>>(text: &str) -> Result<T, String> {
    text.parse().map_err(|error: ParseIntError| match error.kind() {
        IntErrorKind::PosOverflow => "the number is too large".to_owned(),
        _ => "expected a whole number of at least 1".to_owned(),
    })
}

/// Prints a line of a result that changes nothing. Ends the process if the reader has closed the pipe, as `head` does.
pub fn say(text: &str) {
    if let Err(error) = write(text) {
        exit_on_write_error(&error);
    }
}

/// Ends the process because its output cannot be written. No destructor runs.
fn exit_on_write_error(error: &std::io::Error) -> ! {
    if error.kind() == ErrorKind::BrokenPipe {
        std::process::exit(0);
    }

    report_write_error(error);
    std::process::exit(if signals::has_arrived() { 130 } else { 2 })
}

/// The result of printing something.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Printed {
    Yes,
    /// The reader has closed the pipe.
    Unread,
    /// The output could not be written. An error was printed on stderr.
    Failed,
}

impl From<std::io::Result<()>> for Printed {
    fn from(result: std::io::Result<()>) -> Self {
        match result {
            Ok(()) => Self::Yes,
            Err(error) if error.kind() == ErrorKind::BrokenPipe => Self::Unread,
            Err(error) => {
                report_write_error(&error);
                Self::Failed
            }
        }
    }
}

/// Prints the last line of a result. Errors do not end the process, because the command is already done.
fn conclude(text: &str) -> Printed {
    write(text).into()
}

/// Prints a part of a result.
fn print(text: &str) -> Printed {
    streams::to_stdout(text).into()
}

fn write(text: &str) -> std::io::Result<()> {
    streams::to_stdout(&format!("{text}\n"))
}

fn report_write_error(error: &std::io::Error) {
    remark(format_args!("the result cannot be written: {error}"));
}

/// Prints a message on stderr that is not part of a result.
fn remark(what: impl Display) {
    remark_at("paxbank: ", what);
}

/// Like [`remark`], with a position in a script before the message. Ignores errors, so that the command continues.
fn remark_at(place: impl Display, what: impl Display) {
    let line = format!("{place}{what}\n");
    if !log::say(&line) {
        // The disk may be full, or the reader gone. `eprintln` would panic then.
        let _ = streams::to_stderr(&line);
    }
}

/// Reads the arguments of this process, and runs their command.
///
/// Exit status 0: done, 1: refused by the bank, 2: wrong use or configuration, 3: no node reachable, 4: outcome
/// unknown, 5: data damaged, lost or contradictory.
pub fn main() -> ExitCode {
    catch_file_size_signal();
    with_large_stack(parse_and_run)
}

fn parse_and_run() -> ExitCode {
    let wrong = match config::parse(std::env::args_os().collect()) {
        Ok(arguments) => return run(arguments),
        Err(ArgumentsError::Arguments(error)) => {
            let command = std::env::args_os().nth(1).unwrap_or_default();
            let error = help::with_advice(help::fit_help(error), &command.to_string_lossy());
            without_secrets(config::of_environment(error, std::env::args_os().collect()))
        }
        Err(ArgumentsError::File(failure)) => {
            let json = asks_for_json(std::env::args().skip(1));
            return fail(failure, if json { Output::Json } else { Output::Human });
        }
    };
    // Help and version are not errors. If an error occurs, programs get the JSON value that they asked for.
    if wrong.use_stderr() && asks_for_json(std::env::args().skip(1)) {
        let text = wrong.to_string();
        let message = text.trim().strip_prefix("error: ").unwrap_or(text.trim());
        return fail(CommandFailure::usage(message), Output::Json);
    }
    match wrong.use_stderr() {
        true => wrong.exit(),
        false => ExitCode::from(if Printed::from(wrong.print()) == Printed::Failed { 2 } else { 0 }),
    }
}

/// An error that occurred before there were arguments to run with.
enum ArgumentsError {
    Arguments(clap::Error),
    File(CommandFailure),
}

impl From<clap::Error> for ArgumentsError {
    fn from(error: clap::Error) -> Self {
        Self::Arguments(error)
    }
}

/// Removes arguments that may contain a password from an error message: addresses with a user.
///
/// Such addresses are refused, but the message would repeat them, and it may be kept in logs.
#[must_use]
pub fn without_secrets(mut error: clap::Error) -> clap::Error {
    for kind in [ContextKind::InvalidValue, ContextKind::InvalidArg] {
        if let Some(ContextValue::String(text)) = error.get(kind)
            && text.contains("://")
            && text.contains('@')
        {
            error.insert(kind, ContextValue::String("(an address with a user, not repeated here)".to_owned()));
        }
    }
    error
}

/// Returns true if arguments that cannot be parsed ask for JSON.
fn asks_for_json(arguments: impl Iterator<Item = String>) -> bool {
    let mut before = String::new();
    for argument in arguments {
        if argument == "--output=json" || (argument == "json" && before == "--output") {
            return true;
        }
        before = argument;
    }
    false
}

/// Runs the command, and flushes the log.
fn run(arguments: Arguments) -> ExitCode {
    let status = execute(arguments);
    log::finish();
    status
}

fn execute(Arguments { command, output, decimal_mark }: Arguments) -> ExitCode {
    if let Some(mark) = decimal_mark {
        mark.make_current();
    }
    output.choose_wording();

    let is_read_only = command.is_read_only();
    let result = match command {
        CliCommand::Node(node) => node.run(output).map(Finished::from),
        CliCommand::Init(init) => init.run().map(Finished::from),
        CliCommand::Config(config) => config.run(),
        CliCommand::Genesis(genesis) => genesis.run(output),
        CliCommand::Bank(ask) => ask.run(output),
        CliCommand::Certs(certs) => certs.run().map(Finished::from),
        CliCommand::Check(check) => check.run().map(Finished::from),
        CliCommand::Demo(demo) => demo.run(output),
        CliCommand::Bench(bench) => bench.run(output),
        CliCommand::Completions(completions) => Ok(completions.run().into()),
        CliCommand::Man(manual) => manual.run().map(Finished::from),
    };
    let Finished { report, status } = match result {
        Ok(finished) => finished,
        Err(failure) => return fail(failure, output),
    };
    let printed = report.map_or(Printed::Yes, |report| report.print(output));
    ExitCode::from(if status == 0 && is_read_only && printed == Printed::Failed { 2 } else { status })
}

fn fail(failure: CommandFailure, output: Output) -> ExitCode {
    match output {
        Output::Human => remark(failure.message),
        Output::Json => {
            conclude(&serde_json::json!({ "error": failure.to_json() }).to_string());
        }
    }
    ExitCode::from(failure.status)
}

/// The result of a command, in both forms.
#[derive(Debug)]
pub struct Report {
    /// For people.
    pub human: String,
    /// For programs.
    pub json: serde_json::Value,
}

impl Report {
    fn print(&self, output: Output) -> Printed {
        match output {
            Output::Human if self.human.is_empty() => Printed::Yes,
            Output::Human => conclude(self.human.trim_end()),
            Output::Json => conclude(&self.json.to_string()),
        }
    }

    /// Adds why the chain behind this report may lack blocks: as a note on stderr, and as the field `incomplete`.
    fn with_gaps(mut self, gaps: Option<FromNode<Gaps>>) -> Self {
        if let Some(FromNode { node, told }) = gaps {
            remark(told.text(node));
            self.json["incomplete"] = serde_json::json!(GapsJson::of(node, Some(&told)));
        }
        self
    }
}

/// The result of a command that did not fail.
#[derive(Debug)]
pub struct Finished {
    /// The report to print, if the command has not printed it yet.
    pub report: Option<Report>,
    /// The exit status of the command.
    pub status: u8,
}

impl From<Report> for Finished {
    fn from(report: Report) -> Self {
        Self { report: Some(report), status: 0 }
    }
}
