//! The language of the prompt and of scripts. It has the words of the command line, and is parsed without any IO.
//!
//! - [`parse()`] and [`parse_each`] turn text into [`Command`]s of a [`Grammar`], or return a [`ParseError`].
//! - [`complete()`] proposes words and [`Names`] for an unfinished line.
//! - [`help`] describes each [`Word`].
//!
//! ```
//! use paxos_banking::cli::shell::{Command, Grammar, parse};
//!
//! let commands = parse("(A, B, 30)  # a bare triplet is a transfer\n", Grammar::Bank)?;
//! assert!(matches!(commands[..], [Command::Transfer { settled: false, .. }]));
//! assert!(parse("transfre A B 30", Grammar::Bank).unwrap_err().to_string().contains("Did you mean transfer?"));
//! # Ok::<(), paxos_banking::cli::shell::ParseError>(())
//! ```

mod complete;
mod parse;
mod words;

pub use complete::{Names, complete};
pub use parse::{ParseError, parse, parse_each};
pub(crate) use parse::{nearest, thousands_warning};
pub use words::{Word, help};

use crate::input::triplets::Triplet;
use crate::types::{AccountId, Height, NodeId, TransferId};

/// Set of commands that a session accepts.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Grammar {
    /// Commands for clients of a bank.
    Bank,
    /// Also commands that kill and separate nodes, which must run in this process.
    Cluster,
}

/// A parsed command.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Command {
    /// Moves money.
    Transfer {
        /// Accounts and amount.
        transfer: Triplet,
        /// True to wait until the transfer is settled.
        settled: bool,
    },
    /// Opens an account.
    Open(AccountId),
    /// Shows the balance of an account.
    Balance(AccountId),
    /// Shows the unsettled entries of a home.
    Log(NodeId),
    /// Shows blocks.
    Chain {
        /// The first height. The genesis has height 0.
        from: Height,
        /// The last height, or `None` for the end of the chain.
        to: Option<Height>,
    },
    /// Shows the outcome of a transfer or an opening.
    Outcome(TransferId),
    /// Settles all logs.
    Settle,
    /// Shows the state of all nodes.
    Status,
    /// Computes the chain of each node again, and compares them.
    Verify,
    /// Explains a command, or lists all.
    Help(Option<&'static Word>),
    /// Ends the session.
    Quit,
    /// Crashes a node.
    Kill(NodeId),
    /// Starts a killed node with its store.
    Revive(NodeId),
    /// Separates the network into groups of nodes.
    Partition(Vec<Vec<NodeId>>),
    /// Connects all nodes again.
    Heal,
}

impl Command {
    /// Returns true if the command only reports.
    pub(super) fn is_read_only(&self) -> bool {
        use Command::{Balance, Chain, Help, Log, Outcome, Status, Verify};
        matches!(self, Balance(_) | Log(_) | Chain { .. } | Outcome(_) | Status | Verify | Help(_))
    }

    /// Returns the account that the command debits.
    pub(crate) fn debit(&self) -> Option<AccountId> {
        match self {
            Self::Transfer { transfer, .. } => Some(transfer.from),
            _ => None,
        }
    }

    /// Returns the accounts that the command names.
    pub(crate) fn accounts(&self) -> Vec<AccountId> {
        match self {
            Self::Transfer { transfer, .. } => vec![transfer.from, transfer.to],
            Self::Open(account) | Self::Balance(account) => vec![*account],
            _ => Vec::new(),
        }
    }
}
