//! Counts the rows that `--only` leaves out, because they belong to another part of the list.
//!
//! The import changes nothing about their accounts. It counts those that can pay, so that the user sees how much of the
//! list is imported, and notices if the filtered column is really one of states.

use futures_util::stream::iter;
use futures_util::{StreamExt as _, TryStreamExt as _};
use serde_json::{Value, json};

use super::dead_cards::can_pay;
use super::table::{ACCOUNTS_IN_FLIGHT, TableOpener};
use crate::client::{ClientError, ReadLevel};
use crate::input::account_sheet::AccountSheet;
use crate::types::AccountId;

/// The rows of a table that are left out.
pub(super) struct LeftOutRows<'a> {
    table: &'a AccountSheet,
    /// The number of their accounts that can pay.
    paying: Result<usize, ClientError>,
}

impl TableOpener {
    /// Reads the accounts of the rows that are left out. A failure stops only this count, and not the import.
    pub(super) async fn count_left_out<'a>(&self, table: &'a AccountSheet) -> LeftOutRows<'a> {
        let read = async |account: AccountId| match self.present(account, ReadLevel::Settled).await {
            Ok(present) => Ok(can_pay(&present)),
            Err(error) if error.is_unknown_account() => Ok(false),
            Err(error) => Err(error),
        };

        let answers = iter(table.inactive.left_out.iter().copied()).map(read).buffer_unordered(ACCOUNTS_IN_FLIGHT);
        let paying = answers.try_fold(0, async |count, can_pay| Ok(count + usize::from(can_pay))).await;
        LeftOutRows { table, paying }
    }
}

impl LeftOutRows<'_> {
    /// Returns a sentence for people, unless no row is left out.
    pub(super) fn line(&self) -> Option<String> {
        let rows = self.table.inactive.left_out_text()?;
        Some(match &self.paying {
            Ok(0) => format!("{rows}, and none of those cards can pay."),
            Ok(count) => format!(
                "{rows}, and {count} of those cards can pay. If the column shows which cards are dead, rename it to \
                 Status."
            ),
            Err(error) => format!("{rows}. It is unknown which of those cards can pay: {error}"),
        })
    }

    pub(super) fn add_to(&self, json: &mut Value) {
        json["left_out"] = json!(self.table.inactive.left_out.len());
        json["left_out_can_pay"] = json!(self.paying.as_ref().ok());
    }
}
