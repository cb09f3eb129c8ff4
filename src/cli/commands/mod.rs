//! Commands that send requests to a running bank, one file each.
//!
//! The client library does the communication. These modules define the arguments, and format the answers.
//!
//! - [`BankCommand::run`] runs a command, and [`converse`] a prompt or a script
//! - [`NodesArgs`] has the flags that name the nodes, and [`KnownBy`] those for the client's identity
//! - [`check_export`] verifies an exported chain

mod accounts;
mod again;
mod archive;
mod balance;
mod cancel;
mod chain;
mod check_history;
mod clocks;
mod confirm;
mod debts;
mod doctor;
mod drain;
mod expiry;
mod export;
mod feed;
mod find;
mod follow;
mod forks;
mod hold;
mod import;
mod invite;
mod listing;
mod log;
mod long_reference;
mod members;
mod open;
mod outcome;
mod payments;
mod report;
mod restore;
mod run;
mod schedule;
mod sending;
mod settle;
mod shell;
mod short;
mod state;
mod statement;
mod status;
mod supply;
mod survivors;
mod transfer;
mod unit;
mod unsettled;
mod upgrade;
mod verify;

use std::io::BufRead;
use std::path::PathBuf;
use std::time::Duration;

use clap::{Args, Subcommand, ValueEnum};
use futures_util::future::LocalBoxFuture;

pub(super) use shell::converse;

pub(super) use self::members::own_lost_approvals;
pub(super) use self::restore::{ChainProgress, RestoredFile};
pub(super) use self::run::repeat_approvals;
use super::{CommandFailure, Finished, Output, remark};
use crate::client::{Client, ClientError, ClientOptions, OrderError};
use crate::ledger::{AccountState, Wait};
use crate::types::NodeId;
use crate::wire::access::{Identity, Party};

/// Commands that need nodes.
#[derive(Subcommand)]
pub(super) enum BankCommand {
    Transfer(transfer::MakeTransfer),
    Refund(short::Refund),
    Hold(hold::HoldMoney),
    Charge(short::Charge),
    Adjust(short::Adjust),
    Release(hold::Release),
    Holds(hold::ShowHolds),
    Open(open::OpenAccount),
    /// Freezes an account: it can receive money, and pay nothing.
    Freeze(state::SetState),
    /// Replaces a lost card: freezes it, pays its debts, and moves the rest.
    Replace(state::ReplaceAccount),
    /// Closes an empty account: it can neither pay nor receive money.
    Close(state::SetState),
    /// Opens a frozen or closed account again.
    #[command(alias = "unfreeze")]
    Reopen(state::SetState),
    Expiry(expiry::SetRule),
    Expire(schedule::SetEnd),
    Refill(schedule::SetRefill),
    Outcome(outcome::ShowOutcome),
    Cancel(cancel::CancelTransfer),
    Balance(balance::ShowBalance),
    Debts(debts::ShowDebts),
    Accounts(accounts::ListAccounts),
    Payments(payments::ListPayments),
    Statement(statement::ShowStatement),
    Report(report::MakeReport),
    Find(find::Find),
    Log(log::ShowLog),
    Chain(chain::ShowChain),
    Follow(follow::Follow),
    Settle(settle::SettleCommand),
    Drain(drain::DrainCommand),
    Upgrade(upgrade::Upgrade),
    Unit(unit::NameUnit),
    Supply(supply::MakeMoney),
    Members(members::MembersArgs),
    Invite(invite::Invite),
    Status(status::ShowStatus),
    Run(run::RunFile),
    Verify(verify::Verify),
    Shell(shell::RunShell),
    Export(export::Export),
    Import(import::Import),
    Restore(restore::Restore),
    CheckHistory(check_history::CheckHistory),
    Doctor(doctor::Doctor),
}

impl BankCommand {
    /// Returns true if the command only reports, so that it fails if its report cannot be printed.
    ///
    /// A shell does not: it has reported the result of each of its commands.
    pub(super) fn is_read_only(&self) -> bool {
        use BankCommand::{
            Cancel, Close, Drain, Export, Freeze, Hold, Members, Open, Release, Reopen, Restore, Run, Settle, Shell,
            Supply, Transfer, Unit, Upgrade,
        };
        match self {
            Self::Refund(_) | Self::Charge(_) | Self::Adjust(_) => false,
            Hold(_) | Release(_) | Freeze(_) | Self::Replace(_) | Close(_) | Reopen(_) | Self::Invite(_) => false,
            Transfer(_) | Cancel(_) | Open(_) | Settle(_) | Drain(_) | Upgrade(_) | Unit(_) | Supply(_) | Run(_)
            | Shell(_) | Export(_) | Restore(_) => false,
            Self::Expiry(_) | Self::Expire(_) | Self::Refill(_) => false,
            Members(members) => members.is_read_only(),
            _ => true,
        }
    }

    pub(super) fn run(self, output: Output) -> Result<Finished, CommandFailure> {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
        let runtime =
            runtime.map_err(|error| CommandFailure::usage(format!("this process cannot use the network: {error}")))?;
        let finished = runtime.block_on(self.into_future(output));
        // Does not wait for name lookups that are still in progress.
        runtime.shutdown_background();
        finished
    }

    /// Returns the work of the command. Each has a future of its own: one for all would be a huge function, which is
    /// slow to compile.
    fn into_future(self, output: Output) -> LocalBoxFuture<'static, Result<Finished, CommandFailure>> {
        match self {
            Self::Transfer(command) => Box::pin(command.run()),
            Self::Refund(command) => Box::pin(command.run()),
            Self::Hold(command) => Box::pin(command.run()),
            Self::Charge(command) => Box::pin(command.run()),
            Self::Adjust(command) => Box::pin(command.run()),
            Self::Release(command) => Box::pin(command.run()),
            Self::Holds(command) => Box::pin(command.run(output)),
            Self::Open(command) => Box::pin(command.run()),
            Self::Replace(command) => Box::pin(command.run()),
            Self::Freeze(command) => Box::pin(command.run(AccountState::Frozen)),
            Self::Close(command) => Box::pin(command.run(AccountState::Closed)),
            Self::Reopen(command) => Box::pin(command.run(AccountState::Open)),
            Self::Expiry(command) => Box::pin(command.run()),
            Self::Expire(command) => Box::pin(command.run()),
            Self::Refill(command) => Box::pin(command.run()),
            Self::Outcome(command) => Box::pin(command.run()),
            Self::Cancel(command) => Box::pin(command.run()),
            Self::Balance(command) => Box::pin(command.run()),
            Self::Debts(command) => Box::pin(command.run(output)),
            Self::Accounts(command) => Box::pin(command.run(output)),
            Self::Payments(command) => Box::pin(command.run(output)),
            Self::Statement(command) => Box::pin(command.run(output)),
            Self::Report(command) => Box::pin(command.run(output)),
            Self::Find(command) => Box::pin(command.run()),
            Self::Log(command) => Box::pin(command.run(output)),
            Self::Chain(command) => Box::pin(command.run(output)),
            Self::Follow(command) => Box::pin(command.run()),
            Self::Settle(command) => Box::pin(command.run()),
            Self::Drain(command) => Box::pin(command.run()),
            Self::Upgrade(command) => Box::pin(command.run()),
            Self::Unit(command) => Box::pin(command.run()),
            Self::Supply(command) => Box::pin(command.run()),
            Self::Members(command) => Box::pin(command.run()),
            Self::Invite(command) => Box::pin(command.run()),
            Self::Status(command) => Box::pin(command.run()),
            Self::Run(command) => Box::pin(command.run(output)),
            Self::Verify(command) => Box::pin(command.run()),
            Self::Shell(command) => Box::pin(command.run(output)),
            Self::Export(command) => Box::pin(command.run(output)),
            Self::Import(command) => Box::pin(command.run()),
            Self::Restore(command) => Box::pin(command.run()),
            Self::CheckHistory(command) => Box::pin(command.run()),
            Self::Doctor(command) => Box::pin(command.run()),
        }
    }
}

/// Verifies an exported chain. Returns a message for the user if it is damaged or incomplete.
pub(super) fn check_export(input: impl BufRead) -> Result<(), String> {
    archive::VerifiedArchive::read("the file", input).map(drop).map_err(|failure| failure.message)
}

/// Addresses of the bank, and the identity to show there.
#[derive(Args)]
pub(super) struct NodesArgs {
    /// Client addresses of any nodes of the bank, HOST:PORT each, with commas between them. One is enough, because each
    /// node knows the others. More addresses help while nodes are down.
    #[arg(long, value_name = "HOST:PORT,...", env = "PAXBANK_NODES", value_parser = addresses)]
    nodes: Option<String>,
    /// Act as a till of this site: it decides the orders alone, and its accounts need no @SITE. The token of a till makes
    /// this needless.
    #[arg(long, value_name = "SITE", env = "PAXBANK_TILL")]
    till: Option<NodeId>,
    #[command(flatten)]
    known: KnownBy,
}

/// Identity that a command shows to the nodes.
#[derive(Args)]
pub(super) struct KnownBy {
    /// File with the client's key, its certificate and the authorities that it trusts, as paxbank certs writes it, for
    /// a bank that authenticates its clients. With a token in PAXBANK_TOKEN or PAXBANK_TOKEN_FILE, the authorities are
    /// enough.
    #[arg(long, value_name = "FILE", env = "PAXBANK_IDENTITY")]
    identity: Option<PathBuf>,
}

impl KnownBy {
    pub(super) fn identity(&self) -> Result<Option<Identity>, CommandFailure> {
        let Some(file) = &self.identity else { return Ok(None) };
        let identity = Identity::read(file).map_err(|error| CommandFailure::usage(error.to_string()))?;
        if let Some(Party::Node(name)) = identity.party() {
            let message = format!("{} is node {name}'s; a command needs a client's", file.display());
            return Err(CommandFailure::usage(message));
        }
        if let Some(reminder) = identity.reminder() {
            remark(reminder);
        }
        match super::certs::token::given_token().map_err(CommandFailure::usage)? {
            Some(_) if identity.party().is_some() => {
                remark(format_args!("PAXBANK_TOKEN is not used: {} shows a certificate", file.display()));
                Ok(Some(identity))
            }
            Some(token) => Ok(Some(identity.with_token(&token))),
            None if identity.party().is_none() => Err(CommandFailure::usage(format!(
                "{} holds no certificate to show; give the file of a client, or its token in PAXBANK_TOKEN",
                file.display()
            ))),
            None => Ok(Some(identity)),
        }
    }
}

impl NodesArgs {
    /// Returns true if the user gave addresses.
    fn is_given(&self) -> bool {
        self.nodes.is_some()
    }

    fn client(&self) -> Result<Client, CommandFailure> {
        self.client_with(ClientOptions::default())
    }

    fn client_with(&self, options: ClientOptions) -> Result<Client, CommandFailure> {
        let given = self.nodes.iter().flat_map(|nodes| nodes.split(',')).map(str::trim);
        let addresses: Vec<&str> = given.filter(|address| !address.is_empty()).collect();
        if let Some(wrong) = addresses.iter().find(|address| !is_address(address)) {
            return Err(CommandFailure::usage(format!(
                "{wrong:?} is no address; give HOST:PORT, such as 127.0.0.1:8001, with commas between several"
            )));
        }
        let client = Client::with_optional_identity(addresses, options, self.known.identity()?);
        let client = client.map(|client| self.till.into_iter().fold(client, Client::till_at));
        client.map(Client::adopting_bank_unit).map_err(|_| {
            CommandFailure::usage(
                "no node is given; say where nodes listen for clients, such as --nodes 127.0.0.1:8001,127.0.0.1:8002, \
                 or export PAXBANK_NODES=127.0.0.1:8001,127.0.0.1:8002",
            )
        })
    }
}

/// Rejects an empty list. An empty variable PAXBANK_NODES counts as not set, so the user has typed the empty text.
fn addresses(text: &str) -> Result<String, String> {
    match text.trim() {
        "" => Err("give HOST:PORT, such as 127.0.0.1:8001, with commas between several".to_owned()),
        _ => Ok(text.to_owned()),
    }
}

/// Returns true if the text has the form HOST:PORT. The host is not looked up: the check is for lists with blanks, and
/// for URLs.
fn is_address(text: &str) -> bool {
    let is_forbidden = |c: char| c.is_whitespace() || c == '/';
    text.rsplit_once(':').is_some_and(|(host, port)| {
        !host.is_empty()
            && !host.contains(is_forbidden)
            && port.bytes().all(|b| b.is_ascii_digit())
            && port.parse::<u16>().is_ok()
    })
}

/// Time limit of a command.
#[derive(Args)]
pub(super) struct DeadlineArgs {
    /// How long to try before giving up: 500ms, 10s, 2m.
    #[arg(long, value_name = "TIME", default_value = "10s", value_parser = duration)]
    deadline: Duration,
}

/// Longest deadline: one day.
const DEADLINE_MAX: Duration = Duration::from_secs(24 * 60 * 60);

fn duration(text: &str) -> Result<Duration, String> {
    match parse_duration(text)? {
        Duration::ZERO => Err("that leaves no time to ask; give 1ms or more".to_owned()),
        duration if duration > DEADLINE_MAX => Err("nobody waits for more than 24h".to_owned()),
        duration => Ok(duration),
    }
}

fn parse_duration(text: &str) -> Result<Duration, String> {
    let wrong = || "write a whole number and ms, s, m or h, such as 500ms or 10s".to_owned();
    let digits = text.find(|c: char| !c.is_ascii_digit()).ok_or_else(wrong)?;
    let (number, unit) = text.split_at(digits);
    let number: u64 = number.parse().map_err(|_| wrong())?;
    let unit_ms = match unit {
        "ms" => 1,
        "s" => 1_000,
        "m" => 60_000,
        "h" => 3_600_000,
        _ => return Err(wrong()),
    };
    Ok(Duration::from_millis(number.checked_mul(unit_ms).ok_or_else(wrong)?))
}

/// Event that a command waits for.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, ValueEnum)]
pub(super) enum WaitArg {
    /// Until the payment is durable at its home.
    #[default]
    Local,
    /// Until the block with the payment is durable at a majority, and known at its home.
    Settled,
}

impl From<WaitArg> for Wait {
    fn from(until: WaitArg) -> Self {
        match until {
            WaitArg::Local => Self::Local,
            WaitArg::Settled => Self::Settled,
        }
    }
}

impl From<ClientError> for CommandFailure {
    fn from(error: ClientError) -> Self {
        let status = match &error {
            ClientError::NoAddress
            | ClientError::WrongPlace(_)
            | ClientError::UnknownNode(_)
            | ClientError::Conflict(_) => 2,
            ClientError::Failed(_) if error.code() == "unknown_account" => 1,
            ClientError::Failed(_) => 2,
            ClientError::NoNode(_) | ClientError::NotReady(_) | ClientError::Late(_) => 3,
        };
        Self { code: error.code(), status, message: error.to_string() }
    }
}

impl From<OrderError> for CommandFailure {
    fn from(error: OrderError) -> Self {
        let message = error.to_string();
        match error {
            OrderError::Client(error) => sending::nothing_sent(error),
            OrderError::UnknownPayment(_) => Self { code: "unknown_payment", status: 1, message },
            OrderError::RefundedElsewhere(..) => Self { code: "conflict", status: 2, message },
            OrderError::UnknownHold => Self { code: "not_held", status: 1, message },
            OrderError::SeveralPayments(_) | OrderError::SeveralHolds => Self { code: "several", status: 2, message },
            OrderError::NotAllHeard(_) => Self { code: "not_all_heard", status: 3, message },
            _ => Self::usage(message),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn addresses_are_a_host_and_a_port() {
        for right in ["127.0.0.1:8001", "localhost:1", "bank-a.example:65535", "[::1]:8001"] {
            assert!(is_address(right), "{right:?}");
        }
        let wrong = ["", "localhost", ":8001", "a:", "a:+1", "a:65536", "a:1 b:2", "a:1;b:2 ", "http://a:1", "a:1/"];
        for wrong in wrong {
            assert!(!is_address(wrong), "{wrong:?}");
        }
    }

    #[test]
    fn times_are_read_as_people_write_them() {
        assert_eq!(duration("500ms"), Ok(Duration::from_millis(500)));
        assert_eq!(duration("10s"), Ok(Duration::from_secs(10)));
        assert_eq!(duration("2m"), Ok(Duration::from_secs(120)));
        for wrong in ["", "10", "s", "-1s", "1.5s", "10 s", "10d", "99999999999999999999s", "18446744073709551615h"] {
            assert!(duration(wrong).unwrap_err().contains("write a whole number and ms"), "{wrong:?}");
        }
        assert!(duration("0s").is_err() && duration("25h").is_err());
    }
}
