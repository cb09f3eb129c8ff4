//! Compares the spelling of the accounts in `paxbank open FILE` with that in the ledger.

use std::collections::BTreeSet;

use futures_util::stream::iter;
use futures_util::{StreamExt as _, TryStreamExt as _};

use super::table::{ACCOUNTS_IN_FLIGHT, TableOpener, load_reference};
use crate::cli::CommandFailure;
use crate::cli::commands::files::respelling::{PaymentReading, RespelledPayment, SpellingGuard};
use crate::client::{ClientError, ReadLevel};
use crate::input::account_sheet::AccountSheet;
use crate::types::{AccountId, Amount};

impl TableOpener {
    /// Fails if the ledger has the account of a row under another spelling.
    pub(super) async fn check_respelled(&self, table: &AccountSheet, file: &str) -> Result<(), CommandFailure> {
        if self.are_spellings_distinct {
            return Ok(());
        }
        let guard = SpellingGuard { client: &self.client, within: self.within, file };
        table.check_not_garbled().map_err(|error| guard.stop(error.line, error.what))?;

        // A client that may not read the former account still finds its load among the payments of the payer.
        let load = |to| self.load_reading(to);
        let loaded: BTreeSet<_> =
            table.accounts().iter().filter(|(_, balance)| *balance > Amount::ZERO).map(|(to, _)| to).collect();
        let payments = table.respelled.iter().filter(|row| loaded.contains(&row.account));
        let payments =
            payments.map(|row| RespelledPayment { line: row.line, now: load(row.account), former: load(row.former) });
        guard.check_readings(&payments.collect::<Vec<_>>()).await?;

        guard.check_accounts(table).await
    }

    /// Describes the payment with which any payer would have loaded an account.
    pub(super) fn load_reading(&self, to: AccountId) -> PaymentReading {
        let home = self.from.map(|from| from.home());
        PaymentReading { from: None, to, amount: Amount::ZERO, reference: load_reference(to), home }
    }

    /// Fails if the table has only names such as `6.004.711`, and the ledger lacks one of them.
    pub(super) async fn check_dotted_numbers(&self, table: &AccountSheet, file: &str) -> Result<(), CommandFailure> {
        if !table.has_dotted_numbers {
            return Ok(());
        }

        let check = async |account: AccountId| match self.is_in_ledger(account).await? {
            true => Ok(()),
            false => Err(CommandFailure::usage(format!("{file}, {}", table.dotted_number_error(account)))),
        };
        iter(table.accounts()).map(|(account, _)| check(*account)).buffered(ACCOUNTS_IN_FLIGHT).try_collect().await
    }

    /// Returns true if an account or its load exists.
    pub(super) async fn is_in_ledger(&self, account: AccountId) -> Result<bool, CommandFailure> {
        match self.client.whole_balance(account, ReadLevel::Local, self.within).await {
            Ok(_) => Ok(true),
            Err(error) if error.is_unknown_account() => Ok(false),
            // A client that may not read the account still finds its load among the payments of the payer.
            Err(ClientError::Failed(_)) => self.has_load(account).await,
            Err(error) => Err(error.into()),
        }
    }
}
