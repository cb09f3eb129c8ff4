//! The layout of the help: the lists of commands in `paxbank -h` and `--help`, and the parts of each command's help.

mod wrap;

use std::fmt::Display;

use clap::Command;
use clap::error::{ContextKind, ContextValue, ErrorKind};

pub(super) use self::wrap::{fit_help, fit_text};

/// The commands of each group, which `docs/generate` also uses for `docs/reference/cli.md`.
const GROUPS: [(&str, &[&str]); 6] = [
    ("Running a bank", &["demo", "init", "node"]),
    (
        "Money",
        &[
            "transfer", "refund", "cancel", "run", "outcome", "hold", "holds", "charge", "adjust", "release", "supply",
            "unit", "settle", "drain",
        ],
    ),
    ("Accounts", &["open", "freeze", "replace", "close", "reopen", "expiry", "expire", "refill"]),
    (
        "Reading",
        &[
            "balance",
            "debts",
            "accounts",
            "payments",
            "statement",
            "report",
            "journal",
            "clearing",
            "find",
            "log",
            "chain",
            "follow",
            "status",
        ],
    ),
    ("Checking", &["verify", "doctor", "check", "export", "import", "restore", "check-history"]),
    (
        "Administration",
        &["members", "invite", "upgrade", "certs", "config", "genesis", "shell", "bench", "completions", "man", "help"],
    ),
];

/// The commands in `paxbank -h`, with summaries that fit into 80 columns.
const EVERYDAY: [(&str, &str); 10] = [
    ("demo", "Starts a bank of three sites to experiment with"),
    ("pay", "Pays from one account to another (also: transfer)"),
    ("refund", "Refunds a payment, in full or in part"),
    ("hold", "Reserves funds for a payee, who can charge them later"),
    ("open", "Opens an account, or all accounts in a CSV file or spreadsheet"),
    ("balance", "Shows the balance of an account"),
    ("statement", "Lists the entries of an account"),
    ("status", "Shows the state of all nodes"),
    ("doctor", "Finds problems, and says how to fix them"),
    ("node", "Runs the node of a site"),
];

/// Returns advice for a user who may have confused a command with another one.
fn instead(command: &str) -> Option<&'static str> {
    Some(match command {
        "import" => "To load accounts and balances from a CSV file or spreadsheet, use paxbank open.",
        "open" => "To verify a file that paxbank export wrote, use paxbank import.",
        "expire" => "The date goes after --on. To set the rule for all accounts with a prefix, use paxbank expiry.",
        "expiry" => "To set the expiry date of one account, use paxbank expire.",
        "check" => {
            "For running nodes, use paxbank verify. To find out why something does not work, use paxbank doctor."
        }
        "verify" => {
            "For stopped nodes, use paxbank check. To find out why something does not work, use paxbank doctor."
        }
        "doctor" => "To verify every block, use paxbank verify for running nodes, or paxbank check for stopped ones.",
        _ => return None,
    })
}

/// Returns our command for a word that other programs use.
pub(super) fn command_for(word: &str) -> Option<&'static str> {
    Some(match word {
        "history" => "statement",
        "create" | "new" => "open",
        "send" => "transfer",
        "transactions" => "payments",
        _ => return None,
    })
}

/// Returns the flag of a command for one that other programs use.
fn flag_for(command: &str, flag: &str) -> Option<&'static str> {
    match (command, flag) {
        ("node" | "config" | "demo" | "chain" | "log" | "check" | "doctor", "--redis" | "--redis-url") => {
            Some("--store")
        }
        ("node" | "config", "--listen") => Some("--peer-listen"),
        _ => None,
    }
}

/// Replaces the flat list of commands: `-h` gets the everyday commands, and `--help` one list for each group.
pub(super) fn grouped(command: Command) -> Command {
    let everyday = list("Everyday commands (paxbank --help lists all)", EVERYDAY.into_iter());

    let about = |name: &str| match command.find_subcommand(name).and_then(Command::get_about) {
        Some(about) => about.to_string(),
        None => "Prints the help of a command".to_owned(),
    };
    let groups = GROUPS.map(|(group, names)| list(group, names.iter().map(|name| (*name, about(name)))));

    summaries_first(command)
        .before_help(everyday)
        .before_long_help(groups.join("\n\n"))
        .help_template("{about-with-newline}\n{usage-heading} {usage}\n\n{before-help}Options:\n{options}{after-help}")
}

fn list<'a>(heading: &str, commands: impl Iterator<Item = (&'a str, impl Display)>) -> String {
    let width = GROUPS.iter().flat_map(|(_, names)| *names).map(|name| name.len()).max().unwrap_or_default();
    let rows: Vec<_> = commands.map(|(name, about)| format!("  {name:width$}  {about}")).collect();
    format!("{heading}:\n{}", rows.join("\n"))
}

/// Starts the help of each subcommand with its summary. By default, clap would print the examples first.
pub(super) fn summaries_first(command: Command) -> Command {
    const REST: &str = "{usage-heading} {usage}\n\n{before-help}{all-args}{after-help}";
    command.mut_subcommands(|subcommand| {
        let advice = instead(subcommand.get_name()).map_or_default(|advice| format!("{advice}\n"));
        summaries_first(subcommand).help_template(format!("{{about-with-newline}}{advice}\n{REST}"))
    })
}

/// Adds advice to the error about an unknown `command`, flag or surplus argument, if another one may have been meant.
pub(super) fn with_advice(mut error: clap::Error, command: &str) -> clap::Error {
    if let Some(ContextValue::String(word)) = error.get(ContextKind::InvalidSubcommand)
        && (word == command || command == "help" || command.starts_with('-'))
        && let Some(meant) = command_for(word).or(matches!(word.as_str(), "server" | "serve").then_some("node"))
    {
        error.insert(ContextKind::SuggestedSubcommand, ContextValue::String(meant.to_owned()));
    }

    if let Some(ContextValue::String(flag)) = error.get(ContextKind::InvalidArg)
        && error.kind() == ErrorKind::UnknownArgument
        && let Some(meant) = flag_for(command, flag)
    {
        error.insert(ContextKind::SuggestedArg, ContextValue::String(meant.to_owned()));
        // The usage line would repeat the parser's own guess.
        error.remove(ContextKind::Usage);
    }

    let is_surplus = error.kind() == ErrorKind::UnknownArgument
        && matches!(error.get(ContextKind::InvalidArg), Some(ContextValue::String(word)) if !word.starts_with('-'));
    let takes_file = matches!(command, "open" | "import");
    if is_surplus
        && !takes_file
        && let Some(advice) = instead(command)
    {
        error.insert(ContextKind::Suggested, ContextValue::StyledStrs(vec![advice.into()]));
    }
    error
}

#[cfg(test)]
mod tests {
    use clap::CommandFactory as _;

    use super::*;
    use crate::cli::Arguments;

    #[test]
    fn each_command_is_in_one_group() {
        let mut grouped: Vec<_> = GROUPS.iter().flat_map(|(_, names)| names.iter().copied()).collect();
        let command = Arguments::command();
        let mut known: Vec<_> = command.get_subcommands().map(Command::get_name).chain(["help"]).collect();
        grouped.sort_unstable();
        known.sort_unstable();
        assert_eq!(grouped, known);
    }
}
