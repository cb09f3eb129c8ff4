//! The flags of the example, and its help.

use std::path::PathBuf;

use clap::Parser;
use paxos_banking::cli::session::SessionArgs;
use paxos_banking::cli::{Output, RedisLogin};
use paxos_banking::store::StoreAddress;
use paxos_banking::types::Amount;

/// Runs the nodes A, B and C in one process. Each is the home site of an account with the same name.
///
/// Without FILE, it plays a worked example with 100 on each account, step by step. At the end, a node is killed in the
/// middle of a round, and recovers.
#[derive(Parser)]
#[command(version, before_long_help = EXAMPLES, after_long_help = NOTES)]
pub struct Arguments {
    /// Transfers to run, one per line: (A, B, 4), A B 4, or a CSV or TSV file. # begins a comment.
    #[arg(conflicts_with_all = ["interactive", "commands", "keep_going"])]
    pub file: Option<PathBuf>,
    /// The opening balance of each account, in the smallest unit.
    #[arg(long, default_value = "100", allow_hyphen_values = true, value_name = "AMOUNT")]
    pub opening: Amount,
    /// The store of the nodes: redb:DIR, redis://HOST:PORT/DATABASE (rediss:// for TLS), unix:SOCKET (also a Redis), or
    /// memory [default: redb in a temporary directory].
    #[arg(long, value_name = "STORE")]
    pub store: Option<StoreAddress>,
    #[command(flatten)]
    pub redis: RedisLogin,
    /// Accept a Redis whose settings allow it to lose acknowledged writes.
    #[arg(long)]
    pub accept_unsafe_store: bool,
    /// Read commands from a prompt, or from stdin if it is not a terminal. These are the commands of paxbank
    /// shell, and kill C, revive C, partition A | B C and heal.
    #[arg(long)]
    pub interactive: bool,
    /// Serve the web console, where you can watch, kill and partition the nodes. It needs --features http.
    /// Without any input, as in a container, it runs until Ctrl-C or SIGTERM.
    #[arg(long, conflicts_with_all = ["file", "store", "interactive"])]
    pub page: bool,
    #[command(flatten)]
    pub session: SessionArgs,
    /// Print text for people, or one JSON object at the end. With --interactive, print one object for each command.
    #[arg(long, value_enum, default_value_t = Output::Human)]
    pub output: Output,
}

const EXAMPLES: &str = "Examples:
  three_nodes                                    the worked example
  three_nodes transfers.txt --opening 10         a file of transfers, 10 on each account
  three_nodes transfers.txt --store redb:bank    the same, kept in the directory bank for the next run
  three_nodes --store redis://127.0.0.1:6379/0   kept in the Redis that `redis-server redis.conf` starts
  three_nodes --output json                      one JSON object for programs
  three_nodes --interactive                      a prompt, where help lists the commands
  three_nodes --page                             the same in a browser
  three_nodes --interactive -c 'kill C; A B 150; A B 30; revive C; status'";

const NOTES: &str = "\
RUST_LOG=info shows what the nodes log, on stderr.";
