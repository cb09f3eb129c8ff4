//! Asks for confirmation before a change that cannot be undone.
//!
//! A process in the background of its terminal, as under `timeout`, is never asked, because the system would stop it.

use std::io::{IsTerminal as _, stderr, stdin, stdout};

use crate::cli::{CommandFailure, Output, remark, say, signals, typed_ahead};
use crate::platform::streams::{is_in_background, read_typed_line};

/// Shows the effect of a command, and fails unless the user confirms it by typing `yes`.
///
/// Also fails if nobody can answer: scripts must confirm with `--yes`.
pub(in crate::cli::commands) fn confirm(what: &str, question: &str) -> Result<(), CommandFailure> {
    if !stdin().is_terminal() || is_in_background() {
        return Err(CommandFailure::usage(format!("{what} {question} If so, add --yes")));
    }
    discard_early_input();

    // A script that captures stdout would wait for the answer to a question that nobody sees.
    let question = format!("{what} {question} Type yes:");
    if !stdout().is_terminal() && stderr().is_terminal() {
        remark(question);
    } else {
        say(&question);
    }
    read_yes()
}

/// Asks a user at a terminal whether the hidden cells of a workbook are meant. A script gets only the warning.
pub(in crate::cli) fn confirm_hidden_cells() -> Result<(), CommandFailure> {
    if !stdin().is_terminal() || !stderr().is_terminal() || is_in_background() {
        return Ok(());
    }
    discard_early_input();
    // The question is not on stdout, which may go into a file.
    remark("Continue with the hidden cells? Type yes:");
    read_yes()
}

/// Returns true if a person types the command and reads its output. A script must never wait for an answer.
pub(in crate::cli::commands) fn can_ask(output: Output) -> bool {
    output == Output::Human && stdin().is_terminal() && stdout().is_terminal() && stderr().is_terminal()
}

/// Asks whether to send a file despite a warning. Fails with `advice` unless the user types `yes`.
///
/// In the background, the file is sent as a script's would be, and the result is false.
pub(in crate::cli::commands) fn confirm_sending(question: &str, advice: &str) -> Result<bool, CommandFailure> {
    if is_in_background() {
        remark("Continuing without a question, because this command runs in the background of its terminal.");
        return Ok(false);
    }

    discard_early_input();
    remark(format_args!("{question} Type yes, or press Enter to cancel:"));
    read_yes().map_err(|_| CommandFailure::usage(format!("Cancelled. Nothing was sent. {advice}")))?;
    Ok(true)
}

/// Discards the input from before a question, because its author had not read that question.
fn discard_early_input() {
    if let Some(discarded) = typed_ahead::discarded_text(typed_ahead::discard_until_pause()) {
        remark(format_args!("{discarded}, because you must type the answer to this question."));
    }
}

/// Reads an answer. In a session, which catches Ctrl-C and the other signals, each of them means no.
fn read_yes() -> Result<(), CommandFailure> {
    match read_typed_line(signals::watch()) {
        Some(answer) if answer.trim() == "yes" => Ok(()),
        _ => Err(CommandFailure::usage("Cancelled. Nothing was changed.")),
    }
}
