//! Stops a command that could pay twice, lose data, or book something other than its input says.
//!
//! A person at a terminal is asked. Everything else exits with status 2 unless it has passed `--yes`, so that a script
//! is as safe as a person, and never waits for an answer.

use std::io::{IsTerminal as _, stderr, stdin, stdout};

use crate::cli::{CommandFailure, Output, remark, say, signals, typed_ahead};
use crate::platform::streams::{is_in_background, read_typed_line};

/// The way in which a command gets the answers to its questions.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::cli) enum Consent {
    /// `--yes` has answered all questions.
    Given,
    /// The user is asked if she is at a terminal. This is the command's output format.
    Required(Output),
    /// Nothing will be changed, so the command only reports what would stop a real run.
    DryRun,
}

impl Consent {
    /// Returns the consent of a command whose flag `--yes` has the value `yes`.
    pub(in crate::cli) fn new(yes: bool, output: Output) -> Self {
        if yes { Self::Given } else { Self::Required(output) }
    }

    /// Returns the consent of the same command with the flag `--dry-run`, if that is set.
    pub(in crate::cli) fn with_dry_run(self, dry_run: bool) -> Self {
        if dry_run && self != Self::Given { Self::DryRun } else { self }
    }

    /// Fails with status 2 unless the user answers `question` with yes. Call it before anything is changed.
    ///
    /// `cause` has whole sentences, which state the danger and any safer way to continue.
    pub(in crate::cli) fn confirm(self, cause: &str, question: &str) -> Result<(), CommandFailure> {
        match self {
            Self::Given => Ok(()),
            Self::DryRun => {
                remark(format_args!("{cause} A real run stops here, and asks: {question} If so, add --yes."));
                Ok(())
            }
            Self::Required(output) if can_ask(output) => ask(&format!("{cause} {question}")),
            Self::Required(_) => Err(CommandFailure::usage(format!("{cause} {question} If so, add --yes."))),
        }
    }

    /// Like [`Self::confirm`], for the doubts about how a file is read. `--yes` does not hide them.
    pub(in crate::cli) fn confirm_reading(self, doubts: &[String]) -> Result<(), CommandFailure> {
        if doubts.is_empty() {
            return Ok(());
        }

        let cause = doubts.join(" ");
        if self == Self::Given {
            remark(&cause);
        }
        self.confirm(&cause, "Continue anyway?")
    }
}

/// Returns true if a person types the command and reads its output.
///
/// A process in the background of its terminal, as under `timeout`, cannot ask, because the system would stop it.
fn can_ask(output: Output) -> bool {
    let is_at_terminal = stdin().is_terminal() && stdout().is_terminal() && stderr().is_terminal();
    output == Output::Human && is_at_terminal && !is_in_background()
}

fn ask(question: &str) -> Result<(), CommandFailure> {
    // Earlier input is no answer, because its author had not read the question.
    if let Some(discarded) = typed_ahead::discarded_text(typed_ahead::discard_until_pause()) {
        remark(format_args!("{discarded}, because you must type the answer to this question."));
    }
    say(&format!("{question} Type yes:"));

    // The prompt catches Ctrl-C and the other signals, each of which means no.
    match read_typed_line(signals::watch()) {
        Some(answer) if answer.trim() == "yes" => Ok(()),
        _ => Err(CommandFailure::usage("Cancelled. Nothing was changed.")),
    }
}
