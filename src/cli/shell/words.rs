//! The words of the language, and their help texts.

use super::Grammar;
use crate::types::Unit;

/// A command's name and its help texts.
#[derive(Debug, PartialEq, Eq)]
pub struct Word {
    /// The name of the command.
    pub name: &'static str,
    /// The syntax of the command.
    pub usage: &'static str,
    /// A short description.
    pub about: &'static str,
    /// Examples that can be typed, with comments.
    pub examples: &'static [&'static str],
    /// True if the command needs nodes in this process.
    pub(super) cluster: bool,
}

const fn word(name: &'static str, usage: &'static str, about: &'static str, examples: &'static [&'static str]) -> Word {
    Word { name, usage, about, examples, cluster: false }
}

const fn of_cluster(
    name: &'static str,
    usage: &'static str,
    about: &'static str,
    examples: &'static [&'static str],
) -> Word {
    Word { cluster: true, ..word(name, usage, about, examples) }
}

/// All words in the order of the help text.
static WORDS: [Word; 15] = [
    word(
        "transfer",
        "transfer FROM TO AMOUNT [settled]",
        "makes a payment (alias: pay)",
        &[
            "transfer A B 30             # an account is NAME@SITE; A stands for A@A",
            "transfer A B 30 settled     # and waits for the block that holds it",
            "A B 30                      # the same as the first",
            "(A, B, 30)                  # the same, as files of transfers have it",
        ],
    ),
    word("open", "open NAME@SITE", "opens an empty account, and waits for its block", &["open alice@A"]),
    word("balance", "balance ACCOUNT", "shows the balance of an account", &["balance A", "balance alice@A"]),
    word("log", "log NODE", "shows the unsettled entries of a node", &["log A"]),
    word(
        "chain",
        "chain [FROM [TO]]",
        "shows blocks, from one height to another (alias: blockchain)",
        &["chain           # all blocks", "chain 3         # from block 3 on", "chain 3 5       # blocks 3 to 5"],
    ),
    word(
        "outcome",
        "outcome ID",
        "shows the outcome of a transfer or an opening, by its id",
        &["outcome 01ARZ3NDEKTSV4RRFFQ69G5FAV"],
    ),
    word("settle", "settle", "settles all unsettled entries now", &["settle"]),
    word("status", "status", "shows the state of all nodes", &["status"]),
    word("verify", "verify", "verifies and compares the chains of all nodes", &["verify"]),
    of_cluster("kill", "kill NODE", "crashes a node: only its store is left", &["kill C"]),
    of_cluster("revive", "revive NODE", "starts a killed node on its store", &["revive C"]),
    of_cluster(
        "partition",
        "partition NODE ... | NODE ... [| ...]",
        "splits the nodes into groups that cannot reach each other",
        &[
            "partition A | B C       # nodes that are not named are a group of their own",
            "partition A             # the same",
        ],
    ),
    of_cluster("heal", "heal", "ends the partition", &["heal"]),
    word("help", "help [COMMAND]", "explains a command, or lists all", &["help", "help transfer"]),
    word("quit", "quit", "ends the session, as Ctrl-D and exit do", &["quit"]),
];

impl Grammar {
    /// Returns the words of this grammar.
    pub fn words(self) -> impl Iterator<Item = &'static Word> {
        WORDS.iter().filter(move |word| self == Self::Cluster || !word.cluster)
    }

    /// Returns the word with a name or an alias, if this grammar has it.
    pub(crate) fn word(self, name: &str) -> Option<&'static Word> {
        let name = match name {
            "blockchain" => "chain",
            "pay" => "transfer",
            name => name,
        };
        self.words().find(|word| word.name == name)
    }
}

/// Returns the word with a name from any grammar.
pub(super) fn find_word(name: &str) -> Option<&'static Word> {
    Grammar::Cluster.word(name)
}

/// Returns the help text for a word, or for all words.
pub fn help(word: Option<&Word>, grammar: Grammar) -> String {
    let Some(word) = word else { return in_unit(&overview(grammar)) };
    let examples: String = word.examples.iter().map(|example| format!("\n  {example}")).collect();
    format!("{}: {}\nExamples:{}", word.usage, word.about, in_unit(&examples))
}

/// Changes the amount in examples to the unit of this bank, such as `30.00`.
pub(super) fn in_unit(examples: &str) -> String {
    examples.replace(" 30", &format!(" 30{}", Unit::current().fraction()))
}

fn overview(grammar: Grammar) -> String {
    let width = grammar.words().map(|word| word.usage.len()).max().unwrap_or_default();
    let line = |word: &Word| format!("{:<width$}  {}", word.usage, word.about);
    let mut lines: Vec<_> = grammar.words().map(line).collect();
    lines.push("The word transfer is optional: A B 30, or (A, B, 30).".to_owned());
    lines.push("Separate several commands with ; and start a comment with #.".to_owned());
    lines.push("Examples:".to_owned());
    let examples = ["transfer A B 30; balance B", "open alice@A", "A alice@A 30 settled", "chain", "help transfer"];
    lines.extend(examples.map(|example| format!("  {example}")));
    lines.join("\n")
}
