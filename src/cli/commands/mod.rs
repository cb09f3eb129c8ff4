//! Commands that send requests to a running bank, one file each.
//!
//! The client library does the communication. These modules define the arguments, and format the answers.
//!
//! - [`BankCommand::run`] runs a command, and [`converse`] a prompt or a script
//! - [`NodesArgs`] has the flags that name the nodes, and [`KnownBy`] those for the client's identity
//! - `files` has the commands that read a CSV file or spreadsheet, including [`MakeGenesis`], which needs no bank
//! - [`check_export`] verifies an exported chain

mod administration;
mod changing;
mod checking;
mod files;
mod money;
mod reading;
mod shared;
mod shell;
mod whole_chain;

use std::io::BufRead;

use clap::Subcommand;
use futures_util::future::LocalBoxFuture;

pub(super) use shell::converse;

pub(super) use self::administration::members::{MissingLosses, ShopLosses};
use self::administration::{invite, members, upgrade};
use self::changing::{expiry, schedule, state};
pub(super) use self::checking::restore::RestoredFile;
use self::checking::{check_history, doctor, export, import, restore, verify};
pub(super) use self::files::genesis::MakeGenesis;
pub(super) use self::files::run::repeat_approvals;
pub use self::files::run::simulated as simulated_run;
use self::files::{open, run};
use self::money::{cancel, drain, hold, outcome, settle, short, supply, transfer, unit};
use self::reading::{
    accounts, balance, chain, clearing, debts, find, follow, journal, log, payments, report, statement, status,
};
pub(super) use self::shared::flags::{DeadlineArgs, KnownBy, NodesArgs, WaitArg};
pub(super) use self::shared::giving_up::set_typed_words;
use self::shared::{sending, suggestions};
use self::whole_chain::archive;
pub(super) use self::whole_chain::progress::ChainProgress;
use super::{CommandFailure, Finished, Output};
use crate::client::{ClientError, OrderError};
use crate::ledger::AccountState;
use crate::types::AccountId;

/// Commands that need nodes.
#[derive(Subcommand)]
pub(super) enum BankCommand {
    #[command(alias = "pay")]
    Transfer(transfer::MakeTransfer),
    Refund(short::Refund),
    Hold(hold::HoldMoney),
    Charge(short::Charge),
    Adjust(short::Adjust),
    Release(hold::Release),
    Holds(hold::ShowHolds),
    Open(open::OpenAccount),
    /// Freezes an account, so that it can receive money but cannot pay.
    #[command(before_long_help = state::FREEZE_EXAMPLES, after_long_help = state::FREEZE_NOTES)]
    Freeze(state::SetState),
    /// Replaces a lost card and moves its balance to a new one.
    Replace(state::ReplaceAccount),
    /// Closes an empty account, so that it can neither pay nor receive money.
    #[command(before_long_help = state::CLOSE_EXAMPLES, after_long_help = state::CLOSE_NOTES)]
    Close(state::SetState),
    /// Reopens a frozen or closed account (alias: unfreeze).
    #[command(alias = "unfreeze")]
    #[command(before_long_help = state::REOPEN_EXAMPLES, after_long_help = state::REOPEN_NOTES)]
    Reopen(state::ReopenAccount),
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
    Journal(journal::WriteJournal),
    Clearing(clearing::ShowClearing),
    Find(find::Find),
    Log(log::ShowLog),
    #[command(alias = "blockchain")]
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
    /// A shell does not: it decides that for each of its commands.
    pub(super) fn is_read_only(&self) -> bool {
        use BankCommand::{
            Cancel, Close, Drain, Export, Freeze, Hold, Members, Open, Release, Reopen, Restore, Run, Settle, Shell,
            Supply, Transfer, Unit, Upgrade,
        };
        match self {
            Self::Refund(_) | Self::Charge(_) | Self::Adjust(_) => false,
            Hold(_) | Release(_) | Freeze(_) | Self::Replace(_) | Close(_) | Reopen(_) | Self::Invite(_) => false,
            Transfer(_) | Cancel(_) | Settle(_) | Drain(_) | Upgrade(_) | Supply(_) | Shell(_) | Export(_)
            | Restore(_) => false,
            Self::Expire(_) | Self::Refill(_) => false,
            Self::Expiry(expiry) => expiry.is_read_only(),
            Open(open) => open.dry_run,
            Run(run) => run.dry_run,
            Unit(unit) => unit.is_read_only(),
            Members(members) => members.is_read_only(),
            _ => true,
        }
    }

    pub(super) fn run(self, output: Output) -> Result<Finished, CommandFailure> {
        self.run_until(output, std::future::pending())
    }

    /// Like [`Self::run`], but gives up when `abandoned` completes.
    pub(super) fn run_until(
        self,
        output: Output,
        abandoned: impl Future<Output = ()>,
    ) -> Result<Finished, CommandFailure> {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
        let runtime =
            runtime.map_err(|error| CommandFailure::usage(format!("this process cannot use the network: {error}")))?;
        let named = self.named_accounts().map(|(nodes, accounts)| (nodes.clone(), accounts));
        let work = async {
            let failure = match self.into_future(output).await {
                Err(failure) => failure,
                finished => return finished,
            };
            let Some((nodes, accounts)) = named else { return Err(failure) };
            let Ok(client) = nodes.client() else { return Err(failure) };
            Err(suggestions::explain(&client, &accounts, failure).await)
        };

        let finished = runtime.block_on(async {
            tokio::select! {
                biased;
                () = abandoned => Err(super::session::interrupted()),
                finished = work => finished,
            }
        });
        // Does not wait for name lookups that are still in progress.
        runtime.shutdown_background();
        finished
    }

    /// Returns the existing accounts that the arguments name, and the nodes that know them.
    fn named_accounts(&self) -> Option<(&NodesArgs, Vec<AccountId>)> {
        Some(match self {
            Self::Transfer(command) => (&command.nodes, command.from.0.iter().chain(command.to.0.iter()).collect()),
            Self::Hold(command) => (&command.nodes, command.from.0.iter().chain([command.to.0]).collect()),
            Self::Balance(command) => (&command.nodes, vec![command.account.0]),
            Self::Statement(command) => (&command.nodes, vec![command.account]),
            Self::Holds(command) => (&command.nodes, vec![command.account.0]),
            Self::Debts(command) => (&command.nodes, vec![command.float.0]),
            Self::Expire(command) => (&command.change.nodes, vec![command.account.0]),
            Self::Refill(command) => (&command.change.nodes, vec![command.account.0]),
            Self::Replace(command) => (command.nodes(), vec![command.old.0, command.new.0]),
            Self::Freeze(command) | Self::Close(command) => (command.nodes(), vec![command.account.0]),
            Self::Reopen(command) => (command.state.nodes(), vec![command.state.account.0]),
            _ => return None,
        })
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
            Self::Open(command) => Box::pin(command.run(output)),
            Self::Replace(command) => Box::pin(command.run()),
            Self::Freeze(command) => Box::pin(command.run(AccountState::Frozen)),
            Self::Close(command) => Box::pin(command.run(AccountState::Closed)),
            Self::Reopen(command) => Box::pin(command.run(output)),
            Self::Expiry(command) => Box::pin(command.run(output)),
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
            Self::Journal(command) => Box::pin(command.run(output)),
            Self::Clearing(command) => Box::pin(command.run(output)),
            Self::Find(command) => Box::pin(command.run()),
            Self::Log(command) => Box::pin(command.run(output)),
            Self::Chain(command) => Box::pin(command.run(output)),
            Self::Follow(command) => Box::pin(command.run()),
            Self::Settle(command) => Box::pin(command.run()),
            Self::Drain(command) => Box::pin(command.run()),
            Self::Upgrade(command) => Box::pin(command.run()),
            Self::Unit(command) => Box::pin(command.run(output)),
            Self::Supply(command) => Box::pin(command.run()),
            Self::Members(command) => Box::pin(command.run(output)),
            Self::Invite(command) => Box::pin(command.run(output)),
            Self::Status(command) => Box::pin(command.run()),
            Self::Run(command) => Box::pin(command.run(output)),
            Self::Verify(command) => Box::pin(command.run()),
            Self::Shell(command) => Box::pin(command.run(output)),
            Self::Export(command) => Box::pin(command.run(output)),
            Self::Import(command) => Box::pin(command.run()),
            Self::Restore(command) => Box::pin(command.run(output)),
            Self::CheckHistory(command) => Box::pin(command.run()),
            Self::Doctor(command) => Box::pin(command.run()),
        }
    }
}

/// Verifies an exported chain. Returns a message for the user if it is damaged or incomplete.
pub(super) fn check_export(input: impl BufRead) -> Result<(), String> {
    archive::VerifiedArchive::read("the file", input).map(drop).map_err(|failure| failure.message)
}

impl From<ClientError> for CommandFailure {
    fn from(error: ClientError) -> Self {
        let status = match &error {
            ClientError::NoAddress
            | ClientError::WrongPlace(_)
            | ClientError::UnknownNode(_)
            | ClientError::Conflict(_) => 2,
            ClientError::Failed(_) if error.may_be_new() => 3,
            ClientError::Failed(_) if error.is_unknown_account() => 1,
            ClientError::Failed(_) => 2,
            ClientError::NoNode(_) | ClientError::NotReady(_) | ClientError::Late(_) => 3,
        };
        Self { code: error.code(), status, message: error.to_string() }
    }
}

impl From<OrderError> for CommandFailure {
    fn from(error: OrderError) -> Self {
        let status = match error {
            OrderError::Client(error) => return sending::nothing_sent(error),
            OrderError::UnknownPayment(_)
            | OrderError::NotRefundable { .. }
            | OrderError::SoldElsewhere(..)
            | OrderError::UnknownHold => 1,
            OrderError::RefundedElsewhere(..) | OrderError::HiddenPayers => 2,
            OrderError::SeveralPayments(_) | OrderError::WholeBatch(_) | OrderError::SeveralHolds => 2,
            OrderError::NotAllHeard(_) => 3,
            OrderError::MayBeLost => 4,
            OrderError::NoReference => {
                return Self::usage(format!(
                    "{error} Add --reference with a new one, such as the number of the return."
                ));
            }
            _ => return Self::usage(error.to_string()),
        };
        Self { code: error.code(), status, message: error.to_string() }
    }
}
