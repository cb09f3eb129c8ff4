//! Lets a session run all client commands of the command line, in addition to the short forms of [`crate::cli::shell`].

use clap::{CommandFactory as _, FromArgMatches as _, Parser};
use serde_json::json;
use tokio::sync::{Notify, oneshot};

use super::interrupted;
use crate::cli::commands::{BankCommand, set_typed_words};
use crate::cli::demo::Advance;
use crate::cli::shell::{Command, Grammar, ParseError, parse_each};
use crate::cli::{CommandFailure, Finished, Output, Report, help, streams, without_secrets};
use crate::node::demo::Orders;

/// The stack size of a main thread, on which these commands normally run.
const STACK_BYTES: usize = 8 << 20;

/// A client command, as it is typed after `paxbank`.
#[derive(Parser)]
#[command(name = "paxbank", no_binary_name = true, disable_help_subcommand = true)]
pub(super) struct ClientCommand {
    #[command(subcommand)]
    command: BankCommand,
    /// Output format of this command.
    #[arg(long, global = true, value_enum)]
    output: Option<Output>,
    #[arg(skip)]
    words: Vec<String>,
}

/// A single command of an input line.
pub(super) enum Statement {
    Short(Result<Command, ParseError>),
    Client(Box<ClientCommand>),
    Advance(Box<Advance>, Orders),
    /// A result that needs no node: the help of a client command, or the error in its arguments.
    Answered(Result<Finished, CommandFailure>),
}

impl Statement {
    pub(super) fn is_read_only(&self) -> bool {
        match self {
            Self::Short(command) => command.as_ref().is_ok_and(Command::is_read_only),
            Self::Client(client) => client.command.is_read_only(),
            Self::Advance(..) => false,
            Self::Answered(_) => true,
        }
    }

    /// Returns true if this may be a short transfer, whose amount is parsed in the bank's unit.
    pub(super) fn needs_unit(&self) -> bool {
        match self {
            Self::Short(command) => matches!(command, Ok(Command::Transfer { .. }) | Err(_)),
            Self::Client(client) => matches!(client.command, BankCommand::Transfer(_)),
            Self::Advance(..) | Self::Answered(_) => false,
        }
    }

    pub(super) fn may_set_unit(&self) -> bool {
        matches!(self, Self::Client(client) if matches!(client.command, BankCommand::Unit(_)))
    }
}

/// The parser for client commands. The default one knows none, so that a session has only the short forms.
#[derive(Default)]
pub(in crate::cli) struct ClientCommands {
    parser: clap::Command,
    /// Control of the demo, if the session is at its prompt.
    demo: Option<Orders>,
}

impl ClientCommands {
    /// Creates the parser. `settings` are the ids of flags with the session's values, which replace the environment.
    pub(in crate::cli) fn new(settings: &[(&str, Option<String>)]) -> Self {
        Self { parser: with_settings(help::summaries_first(ClientCommand::command()), settings), demo: None }
    }

    /// Adds the command `advance`, which only a demo has.
    pub(in crate::cli) fn with_demo(self, orders: Orders) -> Self {
        Self { parser: self.parser.subcommand(Advance::command()), demo: Some(orders) }
    }

    pub(super) fn names(&self) -> impl Iterator<Item = &str> {
        self.parser.get_subcommands().map(clap::Command::get_name).filter(|name| *name != "shell")
    }

    /// Returns the paragraph about these commands that follows the help of the short forms.
    pub(super) fn overview(&self) -> String {
        let names: Vec<_> = self.names().collect();
        let rows: String = names.chunks(8).map(|row| format!("\n  {}", row.join(" "))).collect();
        let heading = "\nAll client commands also work with their usual flags (see COMMAND --help):";
        if names.is_empty() { String::new() } else { format!("{heading}{rows}") }
    }

    /// Parses the commands in a line.
    pub(super) fn parse(&self, mut line: &str, grammar: Grammar) -> Vec<Statement> {
        let mut statements = Vec::new();
        while !line.is_empty() {
            let (short, after) = line.split_at(line.find([';', '#']).unwrap_or(line.len()));
            let short = parse_each(short, grammar).pop();
            let (words, after_words) = split_words(line);
            if let Some(statement) = self.parse_words(words, after_words.is_some(), short.as_ref(), grammar) {
                statements.push(statement);
                line = after_words.unwrap_or_default();
            } else {
                statements.extend(short.map(Statement::Short));
                line = after.strip_prefix(';').unwrap_or_default();
            }
        }
        statements
    }

    /// Returns `None` if the `short` form applies instead.
    fn parse_words(
        &self,
        mut words: Vec<String>,
        are_quotes_closed: bool,
        short: Option<&Result<Command, ParseError>>,
        grammar: Grammar,
    ) -> Option<Statement> {
        let has_short_form = grammar.word(words.first()?).is_some();
        let is_valid_short = has_short_form && matches!(short, Some(Ok(_)));
        let has_flag = words.iter().any(|word| word.starts_with("--") || word == "-h");
        // The short form of `open` would read the name of a file as that of a site.
        let opens_file = matches!(&words[..], [command, file] if command == "open" && is_file_name(file));
        if is_valid_short && !has_flag && !opens_file {
            return None;
        }
        if words.first()? == "paxbank" {
            words.remove(0);
        }
        if words.first()? == "help" {
            words.remove(0);
            words.push("--help".to_owned());
        }
        if let Some(Err(ParseError::Unknown { .. })) = short
            && let Some(meant) = help::command_for(words.first()?)
            && self.parser.find_subcommand(meant).is_some()
        {
            return Some(Statement::Short(Err(ParseError::Unknown { word: words.remove(0), suggestion: Some(meant) })));
        }

        let name = self.parser.find_subcommand(words.first()?)?.get_name();
        let usage = |message: &str| Some(Statement::Answered(Err(CommandFailure::usage(message))));
        if !are_quotes_closed {
            return usage("A closing quote is missing.");
        }
        if name != "export" && words.iter().any(|word| word == "-") {
            return usage("A command in a session cannot read stdin. Give it a file instead.");
        }

        let found = self.parser.clone().try_get_matches_from(&words);
        if let Some((advance, orders)) = found.as_ref().ok().and_then(Advance::of).zip(self.demo.clone()) {
            return Some(Statement::Advance(Box::new(advance), orders));
        }
        match found.and_then(|found| ClientCommand::from_arg_matches(&found)) {
            Ok(ClientCommand { command: BankCommand::Shell(_), .. }) => usage("You are already in a shell."),
            Ok(command) => Some(Statement::Client(Box::new(ClientCommand { words, ..command }))),
            Err(help) if !help.use_stderr() => {
                let human = help::fit_text(help.to_string());
                Some(Statement::Answered(Ok(Report { json: json!({ "help": human }), human }.into())))
            }
            Err(_) if has_short_form && !has_flag => None,
            Err(error) => {
                let error = without_secrets(help::with_advice(error, name));
                usage(error.to_string().trim().trim_start_matches("error: "))
            }
        }
    }
}

fn is_file_name(word: &str) -> bool {
    word.contains('.') && !word.contains('@')
}

fn with_settings(command: clap::Command, settings: &[(&str, Option<String>)]) -> clap::Command {
    let with_setting = |arg: clap::Arg| match settings.iter().find(|(id, _)| arg.get_id() == id) {
        Some((_, Some(value))) => arg.env(None).default_value(value),
        Some((_, None)) => arg.env(None),
        None => arg,
    };
    command.mut_args(with_setting).mut_subcommands(|command| with_settings(command, settings))
}

/// Splits the first command of a line into words, with the quoting rules of a POSIX shell. Also returns the rest of the
/// line, or `None` if a quote is not closed.
fn split_words(line: &str) -> (Vec<String>, Option<&str>) {
    let mut words = Vec::new();
    let mut word: Option<String> = None;
    let mut quote = None;
    let mut characters = line.chars();
    while let Some(character) = characters.next() {
        match (quote, character) {
            (None, ';') => break,
            (None, '#') if word.is_none() => return (words, Some("")),
            (None, space) if space.is_whitespace() => words.extend(word.take()),
            (None, '\'' | '"') => {
                quote = Some(character);
                word.get_or_insert_default();
            }
            (Some(open), _) if open == character => quote = None,
            (None, '\\') => word.get_or_insert_default().extend(characters.next()),
            (Some('"'), '\\') if characters.as_str().starts_with(['"', '\\']) => {
                word.get_or_insert_default().extend(characters.next());
            }
            _ => word.get_or_insert_default().push(character),
        }
    }
    words.extend(word);
    (words, quote.is_none().then_some(characters.as_str()))
}

impl ClientCommand {
    /// Runs the command in a session whose format is `output`.
    ///
    /// The command gets its own thread, so that the demo's nodes keep running while it waits for a confirmation.
    pub(super) async fn run(self, output: Output, stop: &Notify) -> Result<Finished, CommandFailure> {
        let is_read_only = self.command.is_read_only();
        let is_json = output == Output::Json || self.output == Some(Output::Json);
        let is_one_line = output == Output::Json && !matches!(self.command, BankCommand::Follow(_));
        let (mut sender, receiver) = oneshot::channel();
        let work = move || {
            set_typed_words(self.words);
            let format = if is_json { Output::Json } else { Output::Human };
            let run = || self.command.run_until(format, sender.closed());
            let result = if is_one_line { streams::on_one_line(run) } else { run() };
            drop(sender.send(result));
        };
        #[allow(clippy::disallowed_methods, reason = "the thread runs a client, and nothing of a node")]
        let thread = std::thread::Builder::new().stack_size(STACK_BYTES).spawn(work);
        thread.map_err(|error| CommandFailure::usage(format!("The command cannot be started: {error}")))?;
        let mut finished = tokio::select! {
            biased;
            result = receiver => result.map_err(|_| interrupted())??,
            // The other commands catch the signal themselves, and report what they have begun.
            () = stop.notified(), if is_read_only => return Err(interrupted()),
        };
        if is_json && let Some(report) = &mut finished.report {
            report.human = report.json.to_string();
        }
        Ok(finished)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the kind of each command in a line.
    fn kinds(line: &str) -> Vec<&'static str> {
        let kind = |statement| match statement {
            Statement::Short(Ok(_)) => "short",
            Statement::Short(Err(_)) => "wrong short",
            Statement::Client(_) | Statement::Advance(..) => "client",
            Statement::Answered(Ok(_)) => "help",
            Statement::Answered(Err(_)) => "wrong client",
        };
        ClientCommands::new(&[]).parse(line, Grammar::Cluster).into_iter().map(kind).collect()
    }

    #[test]
    fn short_forms_come_first_and_the_command_line_parses_the_rest() {
        for (line, expected) in [
            ("transfer A B 5; A B 5; chain 3;; help chain # accounts", &["short"; 4][..]),
            ("A B 5#; accounts", &["short"]),
            ("transfer A B; balnce A; node", &["wrong short"; 3]),
            ("refund S-2 5; transfer A,B C 5; balance A --read fresh; paxbank status; unfreeze x@A", &["client"; 5]),
            ("transfer A B 5 --note 'a; b # c'; kill C", &["client", "short"]),
            ("help refund; balance --help; help members add", &["help"; 3]),
            ("refund; balance A --fast; shell; run -; find --reference 'R-1", &["wrong client"; 5]),
        ] {
            assert_eq!(kinds(line), expected, "{line}");
        }
    }

    #[test]
    fn words_are_quoted_as_in_a_shell() {
        let (words, rest) = split_words(r#"find order#1 'it'\''s' "a \"b\" \c" '' x\ y; status"#);
        assert_eq!(words, ["find", "order#1", "it's", r#"a "b" \c"#, "", "x y"]);
        assert_eq!(rest, Some(" status"));
    }
}
