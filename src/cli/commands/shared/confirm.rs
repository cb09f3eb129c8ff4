//! Asks for confirmation before a change that cannot be undone.

use std::io::{IsTerminal as _, stderr, stdin, stdout};

use crate::cli::{CommandFailure, Output, remark, say, typed_ahead};

/// Shows the effect of a command, and fails unless the user confirms it by typing `yes`.
///
/// Also fails if stdin is no terminal: scripts must confirm with `--yes`.
pub(in crate::cli::commands) fn confirm(what: &str, question: &str) -> Result<(), CommandFailure> {
    if !stdin().is_terminal() {
        return Err(CommandFailure::usage(format!("{what} {question} If so, add --yes")));
    }
    discard_early_input();
    say(&format!("{what} {question} Type yes:"));
    read_yes()
}

/// Asks a user at a terminal whether the hidden cells of a workbook are meant. A script gets only the warning.
pub(in crate::cli) fn confirm_hidden_cells() -> Result<(), CommandFailure> {
    if !stdin().is_terminal() || !stderr().is_terminal() {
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

/// Asks whether to send a file that may pay something again. Fails with `advice` unless the user types `yes`.
pub(in crate::cli::commands) fn confirm_sending(question: &str, advice: &str) -> Result<(), CommandFailure> {
    discard_early_input();
    remark(format_args!("{question} Type yes, or press Enter to cancel:"));
    read_yes().map_err(|_| CommandFailure::usage(format!("Cancelled. Nothing was sent. {advice}")))
}

/// Discards the input from before a question, because its author had not read that question.
fn discard_early_input() {
    if let Some(discarded) = typed_ahead::discarded_text(typed_ahead::discard_until_pause()) {
        remark(format_args!("{discarded}, because you must type the answer to this question."));
    }
}

fn read_yes() -> Result<(), CommandFailure> {
    let mut answer = String::new();
    match stdin().read_line(&mut answer) {
        Ok(_) if answer.trim() == "yes" => Ok(()),
        _ => Err(CommandFailure::usage("Cancelled. Nothing was changed.")),
    }
}
