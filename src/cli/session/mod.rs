//! A session of commands in the language of [`crate::cli::shell`]. They come from a prompt, an argument or a pipe.
//!
//! An [`Executor`] executes the commands. This module reads them, prints their results, and decides when the session
//! ends.
//!
//! - [`SessionArgs`] has the flags, and [`Session::run`] runs the commands
//! - [`KnownNames`] has the names that a prompt completes

mod client_commands;
mod history;
mod lines;
mod prompt;
mod results;

use std::collections::VecDeque;
use std::io::IsTerminal as _;
use std::pin::pin;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use clap::Args;
use futures_util::FutureExt as _;
use serde_json::json;
use tokio::sync::Notify;

use super::help::{command_for, fit_text};
use super::signals::{self, Signals};
use super::{CommandFailure, Finished, Output, Report, conclude, remark_at, typed_ahead};
use crate::cli::shell::{Command, Grammar, Names, help, nearest, thousands_warning};
use crate::output::json::Code;
use crate::types::AccountId;
use crate::types::text::printable;
pub(super) use client_commands::ClientCommands;
use client_commands::Statement;
use lines::{LineSource, ReadLine};
use prompt::Completion;
use results::Position;

/// The source of a session's commands, and what happens after an error.
#[derive(Args, Clone, Debug, Default)]
pub struct SessionArgs {
    /// Commands to run instead of those from stdin, separated by ; or line breaks.
    #[arg(short = 'c', long = "commands", value_name = "COMMANDS")]
    pub commands: Option<String>,
    /// In a script, continue after a command that failed.
    #[arg(long)]
    pub keep_going: bool,
}

/// Executes the commands of a session.
pub trait Executor {
    /// Executes a command and returns its result. The session handles `help` and `quit` itself.
    ///
    /// When `stop` is notified, the user has stopped waiting. Then this function returns soon, and its result still
    /// names what was begun.
    fn execute(&mut self, command: Command, stop: &Notify) -> impl Future<Output = Result<Finished, CommandFailure>>;

    /// Learns the unit of the bank, because a command with an amount follows.
    ///
    /// # Errors
    /// If the unit is unknown. The session then makes no payment.
    fn learn_unit(&mut self) -> impl Future<Output = Result<(), CommandFailure>> {
        std::future::ready(Ok(()))
    }

    /// Forgets cached units, because a command may have set one.
    #[doc(hidden)]
    fn expect_new_units(&mut self) {}

    /// Learns names for completion, because a prompt follows.
    fn prepare(&mut self) {}

    /// Returns true if the program also serves others, so that a session with an empty stdin lasts until a signal.
    fn runs_without_input(&self) -> bool {
        false
    }
}

/// Names that a prompt completes. All clones share them.
#[derive(Clone, Debug, Default)]
pub struct KnownNames(Arc<Mutex<Names>>);

impl KnownNames {
    /// Locks the names for reading or adding.
    pub fn lock(&self) -> MutexGuard<'_, Names> {
        // A panic of another thread cannot leave a set of names in an invalid state.
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// A session of commands.
pub struct Session {
    /// The program's name, which appears in errors and in the prompt. Each program has a history of its own.
    pub program: &'static str,
    /// The commands that the session accepts.
    pub grammar: Grammar,
    /// The output format. With JSON, each command prints one line.
    pub output: Output,
    /// Names that a prompt completes.
    pub names: KnownNames,
    /// The source of the commands.
    pub arguments: SessionArgs,
}

/// Tells if the session continues after a command.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Flow {
    Continue,
    End,
}

/// Returns the error for a command whose user has stopped waiting.
pub fn interrupted() -> CommandFailure {
    let message = "Interrupted before the answer arrived.".to_owned();
    CommandFailure { code: "interrupted", status: 4, message }
}

/// Waits for a command, and notifies `stop` at the first signal. Also returns the name of that signal.
async fn wait_for(
    command: impl Future<Output = Result<Finished, CommandFailure>>,
    stop: &Notify,
    signals: &mut Signals,
) -> (Result<Finished, CommandFailure>, Option<&'static str>) {
    let mut command = pin!(command);
    let mut signal = None;
    let result = loop {
        tokio::select! {
            biased;
            result = &mut command => break result,
            name = signals.next() => {
                // A second signal ends the command without a report.
                if signal.replace(name).is_some() {
                    return (Err(interrupted()), signal);
                }
                stop.notify_one();
            }
        }
    };

    // A signal may end a question before this runtime has received it. The next prompt would then end the session.
    if signal.is_none() && signals::has_arrived() {
        tokio::task::yield_now().await;
        signal = signals.next().now_or_never();
    }
    (result, signal)
}

impl Session {
    /// Returns true if a person types the commands at a terminal.
    pub fn at_terminal(&self) -> bool {
        self.arguments.commands.is_none() && std::io::stdin().is_terminal() && std::io::stdout().is_terminal()
    }

    /// Runs all commands. Returns the exit status of the last one that failed, or always 0 after a prompt.
    ///
    /// # Errors
    /// If the session cannot begin.
    pub async fn run(self, executor: &mut impl Executor) -> Result<u8, CommandFailure> {
        self.output.choose_wording();
        self.run_with(executor, &ClientCommands::default()).await
    }

    /// Like [`Self::run`], but also accepts `client_commands`.
    pub(super) async fn run_with(
        self,
        executor: &mut impl Executor,
        client_commands: &ClientCommands,
    ) -> Result<u8, CommandFailure> {
        // From now on, a signal ends the session and not the process.
        let mut signals = Signals::new()?;
        let prompt = self.at_terminal();
        let (mut lines, has_several_lines) = match &self.arguments.commands {
            Some(text) => (LineSource::given(text), text.trim_end().contains(['\n', '\r'])),
            None if prompt => {
                let commands = client_commands.names().map(str::to_owned).collect();
                let completion = Completion { grammar: self.grammar, names: self.names.clone(), commands };
                (LineSource::typed(self.program, completion)?, false)
            }
            None => (LineSource::piped()?, true),
        };
        let mut position = Position::new(prompt, has_several_lines);
        let is_piped = !prompt && self.arguments.commands.is_none();

        loop {
            if position.prompt {
                signals::forget();
                executor.prepare();
            }
            let may_stay = is_piped && position.line == 0 && executor.runs_without_input();
            let read = tokio::select! {
                biased;
                _ = signals.next() => break,
                read = lines.next() => read,
            };

            position.line += 1;
            position.command = None;
            let then = match read {
                ReadLine::Line(line) if prompt => {
                    self.typed_lines(&[line], false, client_commands, &mut position, executor, &mut signals).await
                }
                ReadLine::Pasted(pasted) => {
                    self.typed_lines(&pasted, true, client_commands, &mut position, executor, &mut signals).await
                }
                ReadLine::Line(line) => self.line(&line, client_commands, &mut position, executor, &mut signals).await,
                ReadLine::Cleared => Flow::Continue,
                ReadLine::End if may_stay => {
                    signals.next().await;
                    Flow::End
                }
                ReadLine::End => Flow::End,
                ReadLine::Failed(message) => {
                    // The input has failed. This is also an error at a prompt.
                    position.prompt = false;
                    self.print_result(Err(CommandFailure::usage(message)), &mut position);
                    Flow::End
                }
            };
            if then == Flow::End {
                break;
            }
        }

        lines.leave();
        Ok(if position.prompt { 0 } else { position.status })
    }

    /// Runs lines from the prompt. After a line that fails, it discards all further input, which may depend on that
    /// line. With `echoes`, each line is shown before its result.
    async fn typed_lines(
        &self,
        mut lines: &[String],
        echoes: bool,
        client_commands: &ClientCommands,
        position: &mut Position,
        executor: &mut impl Executor,
        signals: &mut Signals,
    ) -> Flow {
        let mut then = Flow::Continue;
        position.has_failed = false;
        while let [line, rest @ ..] = lines
            && then == Flow::Continue
            && !position.has_failed
        {
            if echoes {
                conclude(&format!("{}> {}", self.program, printable(&line.replace('\t', " "))));
            }
            then = self.line(line, client_commands, position, executor, signals).await;
            lines = rest;

            // A quick command may have finished without seeing a signal.
            if let Some(signal) = signals.next().now_or_never() {
                position.has_failed = true;
                then = if signal == "Ctrl-C" { then } else { Flow::End };
            }
        }

        if position.has_failed
            && let Some(discarded) = typed_ahead::discarded_text(lines.len() + typed_ahead::discard())
        {
            remark_at("", format_args!("{discarded}, because the line before failed or was interrupted."));
        }
        then
    }

    /// Runs the commands in a line.
    async fn line(
        &self,
        line: &str,
        client_commands: &ClientCommands,
        position: &mut Position,
        executor: &mut impl Executor,
        signals: &mut Signals,
    ) -> Flow {
        let mut commands = VecDeque::from(client_commands.parse(line, self.grammar));
        let several = commands.len() > 1;
        let mut unit = Ok(());
        let mut may_have_new_unit = true;
        for index in 0.. {
            // Amounts are read in the bank's unit, so the rest of the line is parsed again once that is known.
            if may_have_new_unit && commands.iter().any(Statement::needs_unit) {
                unit = tokio::select! {
                    biased;
                    unit = executor.learn_unit() => unit,
                    _ = signals.next() => {
                        position.has_failed = true;
                        Err(interrupted())
                    }
                };
                commands = client_commands.parse(line, self.grammar).into_iter().skip(index).collect();
            }

            let Some(command) = commands.pop_front() else { break };
            may_have_new_unit = command.may_set_unit();
            position.command = several.then_some(index + 1);
            position.is_read_only = command.is_read_only();

            let then = match command {
                Statement::Answered(result) => self.print_result(result, position),
                Statement::Client(command) => {
                    let stop = Notify::new();
                    let (result, signal) = wait_for(command.run(self.output, &stop), &stop, signals).await;
                    self.finish(result, signal, position)
                }
                Statement::Advance(advance, demo) => {
                    let (result, signal) = wait_for(advance.run(&demo), &Notify::new(), signals).await;
                    self.finish(result, signal, position)
                }
                Statement::Short(Err(error)) => {
                    self.print_result(Err(CommandFailure::usage(error.to_string())), position)
                }
                Statement::Short(Ok(Command::Quit)) => Flow::End,
                Statement::Short(Ok(Command::Help(word))) => {
                    let others = if word.is_none() { client_commands.overview() } else { String::new() };
                    let human = fit_text(help(word, self.grammar) + &others);
                    let json = json!({ "help": human });
                    self.print_result(Ok(Report { human, json }.into()), position)
                }
                Statement::Short(Ok(command)) => match (&unit, &command) {
                    (Err(failure), Command::Transfer { .. }) => self.print_result(Err(failure.clone()), position),
                    _ => {
                        if let Some(warning) = thousands_warning(line, &command) {
                            remark_at(self.place(position), warning);
                        }
                        self.execute(command, position, executor, signals).await
                    }
                },
            };

            if then == Flow::End {
                return Flow::End;
            }
            if may_have_new_unit {
                executor.expect_new_units();
            }
        }
        Flow::Continue
    }

    async fn execute(
        &self,
        command: Command,
        position: &mut Position,
        executor: &mut impl Executor,
        signals: &mut Signals,
    ) -> Flow {
        let stop = Notify::new();
        let named = command.accounts();
        let debit = command.debit();
        let (mut result, signal) = wait_for(executor.execute(command, &stop), &stop, signals).await;
        match (&mut result, debit) {
            // The account exists, so the prompt can complete its name from now on.
            (Ok(Finished { status: 0, .. }), _) if position.prompt => self.names.lock().accounts.extend(named),
            (Err(failure), Some(debit)) => self.suggest_command(failure, debit),
            _ => {}
        }
        self.finish(result, signal, position)
    }

    /// Prints the result of a command that `signal` may have interrupted, and decides if the session continues.
    fn finish(&self, result: Result<Finished, CommandFailure>, signal: Option<&str>, position: &mut Position) -> Flow {
        let then = self.print_result(result, position);
        position.has_failed |= signal.is_some();
        match signal {
            // At a prompt, Ctrl-C only ends the command.
            None => then,
            Some("Ctrl-C") if position.prompt => {
                signals::forget();
                then
            }
            Some(_) => Flow::End,
        }
    }

    /// Adds a hint if a command was misspelt: `chian 3 5` is parsed as a transfer of an account at a missing home.
    fn suggest_command(&self, failure: &mut CommandFailure, debit: AccountId) {
        let word = debit.home();
        if failure.has_code(Code::UNKNOWN_NODE)
            && let Some(command) = command_for(word.as_str()).or_else(|| nearest(word.as_str(), self.grammar))
        {
            failure.message.push_str(&format!(" Did you mean the command {command}?"));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A bank that has all accounts except those of C.
    struct Bank;

    impl Executor for Bank {
        async fn execute(&mut self, command: Command, _: &Notify) -> Result<Finished, CommandFailure> {
            let Command::Balance(account) = command else { panic!("{command:?}") };
            match account.home().as_str() {
                "C" => Err(CommandFailure::usage("there is none")),
                _ => Ok(Finished { report: None, status: 0 }),
            }
        }
    }

    #[actix_rt::test]
    async fn a_prompt_completes_accounts_that_were_typed_and_exist() {
        let names = KnownNames::default();
        let (program, grammar, output) = ("paxbank", Grammar::Bank, Output::Human);
        let session = Session { program, grammar, output, names: names.clone(), arguments: SessionArgs::default() };
        let mut signals = Signals::new().unwrap();
        for (prompt, line) in [(true, "balance x@A; balance y@C"), (false, "balance z@A")] {
            let mut position = Position::new(prompt, false);
            session.line(line, &ClientCommands::default(), &mut position, &mut Bank, &mut signals).await;
        }
        let known: Vec<_> = names.lock().accounts.iter().map(AccountId::to_string).collect();
        assert_eq!(known, ["x@A"]);
    }
}
