//! Parses the commands in a line.

use std::fmt::Display;
use std::str::FromStr;

use super::words::{Word, find_word, in_unit};
use super::{Command, Grammar};
use crate::input::triplets::{Triplet, TripletFault, parse_line};
use crate::types::{Height, NodeId, Unit};

/// Errors in a line, with advice.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ParseError {
    /// The first word is not a command.
    #[error("Unknown command {word:?}.{} Type help for a list, or a transfer as FROM TO AMOUNT, such as{}",
            .suggestion.map_or_default(|suggestion| format!(" Did you mean {suggestion}?")),
            in_unit(" A B 30"))]
    Unknown {
        /// The first word.
        word: String,
        /// The most similar command, if there is one.
        suggestion: Option<&'static str>,
    },
    /// A command has wrong arguments.
    #[error("{fault}; write {usage}, such as: {}", in_unit(.example))]
    Arguments {
        /// Description of the error.
        fault: String,
        /// The syntax of the command.
        usage: &'static str,
        /// An example that can be typed.
        example: &'static str,
    },
    /// An invalid transfer in brackets.
    #[error(transparent)]
    Triplet(#[from] TripletFault),
    /// The command only works for nodes in this process.
    #[error("{0} works only in paxbank demo. In this bank, stop and start the processes of the nodes instead.")]
    NotHere(&'static str),
}

impl ParseError {
    /// Adds a hint that the first word may be a misspelt command, because a command can look like a transfer.
    fn suggest_command(self, command: Option<&'static str>) -> Self {
        match (self, command) {
            (Self::Arguments { fault, usage, example }, Some(command)) => {
                Self::Arguments { fault: format!("{fault}; or did you mean the command {command}?"), usage, example }
            }
            (other, _) => other,
        }
    }
}

/// Parses the commands in a line.
///
/// # Errors
/// The first command that is invalid.
pub fn parse(line: &str, grammar: Grammar) -> Result<Vec<Command>, ParseError> {
    parse_each(line, grammar).into_iter().collect()
}

/// Parses the commands in a line, and returns a result for each of them.
pub fn parse_each(line: &str, grammar: Grammar) -> Vec<Result<Command, ParseError>> {
    let content = line.split('#').next().unwrap_or_default();
    content.split(';').map(str::trim).filter(|one| !one.is_empty()).map(|one| command(one, grammar)).collect()
}

/// Returns a sentence for the user if the amount of a command in this line was read as thousands.
pub(crate) fn thousands_warning(line: &str, command: &Command) -> Option<String> {
    let Command::Transfer { transfer: Triplet { from, amount, .. }, .. } = command else { return None };
    let mut words = line.split(|c: char| c.is_whitespace() || "();#".contains(c));
    words.find_map(|word| Unit::of(*from).thousands_warning(word, *amount))
}

fn command(text: &str, grammar: Grammar) -> Result<Command, ParseError> {
    if text.starts_with('(') {
        return in_brackets(text);
    }
    let words: Vec<&str> = text.split_whitespace().collect();
    let Some((first, rest)) = words.split_first() else { return Err(unknown("", grammar)) };

    // A site may have the name of the alias `pay`, and then `pay B 30` is its payment.
    if matches!(words[..], ["pay", _, _] | ["pay", _, _, "settled"]) && is_bare_triplet(&words) {
        return transfer(CommandArguments::new("transfer", &words));
    }

    let first = if *first == "exit" { "quit" } else { first };
    let Some(word) = grammar.word(first) else {
        return match find_word(first) {
            Some(word) => Err(ParseError::NotHere(word.name)),
            None if is_bare_triplet(&words) => transfer(CommandArguments::new("transfer", &words))
                .map_err(|error| error.suggest_command(nearest(first, grammar))),
            None => Err(unknown(first, grammar)),
        };
    };
    with_word(word, rest, text, grammar)
}

fn with_word(word: &'static Word, words: &[&str], text: &str, grammar: Grammar) -> Result<Command, ParseError> {
    let mut rest = CommandArguments { word, words, at: 0 };
    let command = match word.name {
        "transfer" => return transfer(rest),
        "partition" => return rest.partition(text.strip_prefix(word.name).unwrap_or_default()),
        "open" => Command::Open(rest.required("the new account")?),
        "balance" => Command::Balance(rest.required("the account")?),
        "log" => Command::Log(rest.required("the node")?),
        "chain" => rest.chain()?,
        "outcome" => Command::Outcome(rest.required("the id")?),
        "settle" => Command::Settle,
        "status" => Command::Status,
        "verify" => Command::Verify,
        "kill" => Command::Kill(rest.required("the node")?),
        "revive" => Command::Revive(rest.required("the node")?),
        "heal" => Command::Heal,
        "help" => match rest.next() {
            Some(name) => Command::Help(Some(grammar.word(name).ok_or_else(|| unknown(name, grammar))?)),
            None => Command::Help(None),
        },
        _ => Command::Quit,
    };
    rest.end()?;
    Ok(command)
}

/// Returns true if the words look like a transfer without a command: the third one begins like a number, or is one
/// such as `$5` or `.50`.
fn is_bare_triplet(words: &[&str]) -> bool {
    let number = |text: &&str| text.trim_start_matches(['-', '+']).starts_with(|c: char| c.is_ascii_digit());
    let is_amount = |text: &&str| number(text) || (!text.starts_with(char::is_alphabetic) && Unit::may_read(text));
    words.len() >= 3 && words.get(2).is_some_and(is_amount)
}

fn transfer(mut rest: CommandArguments<'_>) -> Result<Command, ParseError> {
    let from = rest.required("the account to debit")?;
    let to = rest.required("the account to credit")?;
    let amount: String = rest.required("the amount")?;
    let amount = Unit::of(from).read_typed(&amount).map_err(|error| rest.wrong(error.to_string()))?;
    let settled = rest.settled();
    rest.end()?;
    Ok(Command::Transfer { transfer: Triplet { from, to, amount }, settled })
}

/// Parses `(A, B, 30)`, the form in files of transfers, which `settled` can follow.
fn in_brackets(text: &str) -> Result<Command, ParseError> {
    let (triplet, settled) = match text.strip_suffix("settled") {
        Some(before) if before.trim_end().ends_with(')') => (before.trim_end(), true),
        _ => (text, false),
    };
    Ok(Command::Transfer { transfer: parse_line(triplet)?, settled })
}

/// The arguments of a command.
struct CommandArguments<'a> {
    word: &'static Word,
    words: &'a [&'a str],
    at: usize,
}

impl<'a> CommandArguments<'a> {
    fn new(word: &str, words: &'a [&'a str]) -> Self {
        let word = find_word(word).expect("it is one of the words");
        Self { word, words, at: 0 }
    }

    fn next(&mut self) -> Option<&'a str> {
        let next = self.words.get(self.at).copied();
        self.at += 1;
        next
    }

    fn required<T: FromStr<Err: Display>>(&mut self, what: &str) -> Result<T, ParseError> {
        let Some(text) = self.next() else { return Err(self.wrong(format!("{what} is missing"))) };
        text.parse().map_err(|error: T::Err| self.wrong(error.to_string()))
    }

    /// Takes the next word if it is `settled`, and returns true then.
    fn settled(&mut self) -> bool {
        let settled = self.words.get(self.at) == Some(&"settled");
        if settled {
            self.at += 1;
        }
        settled
    }

    fn height(&mut self) -> Result<Option<Height>, ParseError> {
        let Some(text) = self.next() else { return Ok(None) };
        let wrong = |_| self.wrong(format!("{text:?} is not a height: blocks are numbered from 0"));
        text.parse().map(|height| Some(Height(height))).map_err(wrong)
    }

    fn chain(&mut self) -> Result<Command, ParseError> {
        let from = self.height()?.unwrap_or_default();
        let to = self.height()?;
        match to {
            Some(to) if to < from => Err(self.wrong(format!("{from} is above {to}: the lower height comes first"))),
            to => Ok(Command::Chain { from, to }),
        }
    }

    fn partition(&self, text: &str) -> Result<Command, ParseError> {
        let mut named: Vec<NodeId> = Vec::new();
        let mut groups = Vec::new();
        for group in text.split('|') {
            let mut nodes = Vec::new();
            for word in group.split_whitespace() {
                let node = word.parse().map_err(|error| self.wrong(format!("{error}")))?;
                if named.contains(&node) {
                    return Err(self.wrong(format!("{node} is named twice")));
                }
                named.push(node);
                nodes.push(node);
            }
            if nodes.is_empty() {
                return Err(self.wrong("a group has no node".to_owned()));
            }
            groups.push(nodes);
        }
        Ok(Command::Partition(groups))
    }

    fn end(&self) -> Result<(), ParseError> {
        match self.words.get(self.at) {
            Some(more) => Err(self.wrong(format!("{} does not take {more:?} here", self.word.name))),
            None => Ok(()),
        }
    }

    fn wrong(&self, fault: String) -> ParseError {
        let example = self.word.examples.first().copied().unwrap_or_default();
        // Remove the comment of the example, which explains something else.
        let example = example.split('#').next().unwrap_or_default().trim_end();
        ParseError::Arguments { fault, usage: self.word.usage, example }
    }
}

fn unknown(word: &str, grammar: Grammar) -> ParseError {
    let begins = grammar.words().map(|known| known.name).find(|known| !word.is_empty() && known.starts_with(word));
    let suggestion = begins.or_else(|| nearest(word, grammar));
    ParseError::Unknown { word: word.chars().take(40).collect(), suggestion }
}

/// Returns the command with a similar name, if there is one. Allows two missing, wrong, additional or swapped
/// characters.
pub(crate) fn nearest(word: &str, grammar: Grammar) -> Option<&'static str> {
    let word: String = word.chars().take(20).collect();
    let near = grammar.words().map(|known| (strsim::osa_distance(&word, known.name), known.name));
    // Ignore commands if more than half of the word would have to change.
    near.filter(|(distance, _)| *distance <= 2 && 2 * distance <= word.len()).min().map(|(_, name)| name)
}

#[cfg(test)]
mod tests;
