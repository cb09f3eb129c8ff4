//! Decides about the rows of `paxbank open FILE` that look like sums of other rows.

use super::table::{TableOpener, load_reference};
use crate::cli::{CommandFailure, remark};
use crate::client::ClientError;
use crate::input::account_sheet::{AccountSheet, SuspectedSum};

impl TableOpener {
    /// Fails if the table has such a row. A row that is already loaded moves no more money, so it only gets a warning,
    /// and the import that has loaded it can be repeated.
    pub(super) async fn check_sums(&self, table: &AccountSheet, file: &str) -> Result<(), CommandFailure> {
        let mut suspects = &table.suspected_sums[..];
        while let [row, rest @ ..] = suspects
            && self.was_loaded(row).await?
        {
            remark(format_args!(
                "{}, but an earlier import has loaded it. If it is no account, transfer its money back",
                row.text()
            ));
            suspects = rest;
        }

        table.sums_error(suspects).map_or(Ok(()), |error| Err(CommandFailure::usage(format!("{file}, {error}"))))
    }

    async fn was_loaded(&self, row: &SuspectedSum) -> Result<bool, ClientError> {
        let Some((account, balance)) = row.reading else { return Ok(false) };
        let home = self.from.map(|from| from.home());
        match self.client.referred_at(home, &load_reference(account), self.within).await {
            Ok(found) => Ok(found.told.iter().any(|paid| paid.to == account && paid.amount == balance)),
            Err(ClientError::Failed(_)) => Ok(false),
            Err(error) => Err(error),
        }
    }
}
