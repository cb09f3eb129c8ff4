//! The log of a process. It goes to stderr, because results go to stdout.

mod writer;

use std::ffi::OsString;
use std::io::{IsTerminal as _, Write as _};

use tracing::Level;
use tracing_subscriber::filter::{LevelFilter, Targets};
use tracing_subscriber::fmt;
use tracing_subscriber::layer::{Layer as _, SubscriberExt as _};
use tracing_subscriber::util::SubscriberInitExt as _;

use super::CommandFailure;
use crate::actors::narration;
use crate::service::callers::audit::TARGET as AUDIT;
pub use writer::LogWriter;

/// Target of the messages about malformed requests.
const HTTP: &str = "actix_http";

/// Starts the log as lines of text or as JSON.
///
/// `RUST_LOG` contains a level such as `debug`, or targets with levels such as `paxos_banking::actors=debug`. Other
/// targets have the level `level`.
pub(super) fn to_stderr(json: bool, level: Level) -> Result<(), CommandFailure> {
    let text = std::env::var("RUST_LOG").unwrap_or_default();
    let wrong = |error| {
        CommandFailure::usage(format!("RUST_LOG={text} is not a valid filter ({error}). Use a level, such as debug"))
    };
    // An empty filter would suppress all messages.
    let targets: Targets = if text.trim().is_empty() { Targets::new() } else { text.parse().map_err(wrong)? };
    let filter = if targets.default_level().is_some() { targets } else { targets.with_default(level) };
    // The client that sends a malformed request gets an answer. The log is for the operator.
    let filter = match text.contains("actix") {
        true => filter,
        false => filter.with_target(HTTP, LevelFilter::OFF),
    };
    // The audit log cannot be switched off.
    let filter = filter.with_target(AUDIT, Level::INFO);
    // Create the writer first, because it also reports panics.
    let writer = LogWriter::stderr();
    let layer = fmt::layer().with_writer(move || writer);
    let layer = match json {
        true => layer.json().flatten_event(true).boxed(),
        false => layer.with_ansi(has_colours()).with_target(false).boxed(),
    };
    tracing_subscriber::registry().with(layer).with(filter).init();
    Ok(())
}

/// Starts the narration of a node. It has its own queue, so that it cannot displace lines of the log.
pub(super) fn narrate_to_stdout() {
    narration::start(|line| drop(LogWriter::stdout().write_all(format!("{line}\n").as_bytes())));
}

/// Writes a line after those of the log. Returns false if this process has no log.
pub(super) fn say(line: &str) -> bool {
    let Some(mut log) = LogWriter::in_use() else { return false };
    // This cannot fail, because another thread writes the line.
    let _ = log.write_all(line.as_bytes());
    finish();
    true
}

/// Waits until the last lines of the log are written, for a bounded time.
pub(super) fn finish() {
    if narration::is_on() {
        LogWriter::stdout().finish();
    }
    LogWriter::in_use().map(LogWriter::finish);
}

/// Returns true if stderr is a terminal and `NO_COLOR` (<https://no-color.org>) is not set.
fn has_colours() -> bool {
    std::io::stderr().is_terminal() && !refuses_colours(std::env::var_os("NO_COLOR"))
}

/// Returns true if the variable has any value. An empty variable counts as not set.
fn refuses_colours(no_color: Option<OsString>) -> bool {
    no_color.is_some_and(|value| !value.is_empty())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn any_value_except_an_empty_one_switches_colours_off() {
        assert!(refuses_colours(Some("1".into())) && refuses_colours(Some("0".into())));
        assert!(!refuses_colours(Some("".into())) && !refuses_colours(None));
    }
}
