//! Passes the rows of `paxbank open FILE` to the [`SpellingGuard`].

use std::collections::BTreeSet;

use super::table::{TableOpener, load_reference};
use crate::cli::CommandFailure;
use crate::cli::commands::respelling::{PaymentReading, RespelledPayment, SpellingGuard};
use crate::input::genesis_table::GenesisTable;
use crate::types::{AccountId, Amount};

impl TableOpener {
    /// Fails if the ledger has the account of a row under another spelling.
    pub(super) async fn check_respelled(&self, table: &GenesisTable, file: &str) -> Result<(), CommandFailure> {
        if self.are_spellings_distinct {
            return Ok(());
        }
        let guard = SpellingGuard { client: &self.client, within: self.within, file };

        // A client that may not read the former account still finds its load among the payments of the payer.
        let load = |to: AccountId| PaymentReading {
            from: None,
            to,
            amount: Amount::ZERO,
            reference: load_reference(to),
            home: self.from.map(|from| from.home()),
        };
        let loaded: BTreeSet<_> =
            table.accounts().iter().filter(|(_, balance)| *balance > Amount::ZERO).map(|(to, _)| to).collect();
        let payments = table.respelled.iter().filter(|row| loaded.contains(&row.account));
        let payments =
            payments.map(|row| RespelledPayment { line: row.line, now: load(row.account), former: load(row.former) });
        guard.check_readings(&payments.collect::<Vec<_>>()).await?;

        guard.check_accounts(table).await
    }
}
