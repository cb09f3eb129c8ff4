//! Prints the result of each command with its position in the input, and keeps the session's exit status.

use serde_json::json;

use super::{Flow, Session};
use crate::cli::{CommandFailure, Finished, Output, Printed, conclude, remark_at};

/// Position of a session in its input.
pub(super) struct Position {
    /// True at a prompt, where errors do not end the session.
    pub(super) prompt: bool,
    /// True if there can be several lines.
    has_several_lines: bool,
    /// The number of the line.
    pub(super) line: usize,
    /// Number of the command in its line, if the line has several.
    pub(super) command: Option<usize>,
    /// True if the command changes nothing, so that it has failed if its result cannot be written.
    pub(super) is_read_only: bool,
    /// The exit status of the last command that failed.
    pub(super) status: u8,
    /// True if a command in the current line has failed or was interrupted.
    pub(super) has_failed: bool,
}

impl Position {
    pub(super) fn new(prompt: bool, has_several_lines: bool) -> Self {
        Self { prompt, has_several_lines, line: 0, command: None, is_read_only: false, status: 0, has_failed: false }
    }

    /// Returns the number of the line if errors should contain it. At a prompt, the user sees the last line.
    fn named_line(&self) -> Option<usize> {
        (self.has_several_lines || (self.command.is_some() && !self.prompt)).then_some(self.line)
    }

    /// Returns the position of a command as the beginning of an error message, if it is not obvious.
    fn place(&self) -> String {
        match (self.named_line(), self.command) {
            (Some(line), Some(command)) => format!("line {line}, command {command}: "),
            (Some(line), None) => format!("line {line}: "),
            (None, Some(command)) => format!("command {command}: "),
            (None, None) => String::new(),
        }
    }
}

impl Session {
    /// Prints the result of a command, and decides if the session continues.
    pub(super) fn print_result(&self, result: Result<Finished, CommandFailure>, position: &mut Position) -> Flow {
        let failed = result.is_err();
        let status = match result {
            Ok(Finished { report, status }) => {
                let printed = report.map_or(Printed::Yes, |report| report.print(self.output));
                if status == 0 && position.is_read_only && printed == Printed::Failed { 2 } else { status }
            }
            Err(failure) => {
                self.print_failure(&failure, position);
                failure.status
            }
        };
        if status != 0 {
            position.status = status;
        }
        // A refusal by the bank is a result. After an error, the rest of a script may lack what it needs.
        let is_error = failed || status > 1;
        position.has_failed |= is_error;
        if !is_error || position.prompt || self.arguments.keep_going {
            return Flow::Continue;
        }
        if !failed && self.output == Output::Human {
            remark_at(self.place(position), "The script stops here. Use --keep-going to continue after failures.");
        }
        Flow::End
    }

    fn print_failure(&self, failure: &CommandFailure, position: &Position) {
        if self.output == Output::Human {
            return remark_at(self.place(position), &failure.message);
        }
        let mut error = failure.to_json();
        for (key, number) in [("line", position.named_line()), ("command", position.command)] {
            if let Some(number) = number {
                error[key] = json!(number);
            }
        }
        conclude(&json!({ "error": error }).to_string());
    }

    /// Returns the beginning of an error message on stderr.
    pub(super) fn place(&self, position: &Position) -> String {
        let program = if position.prompt { String::new() } else { format!("{}: ", self.program) };
        program + &position.place()
    }
}
