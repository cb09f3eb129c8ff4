//! Opens and funds the accounts of the shops that `paxbank members add` has added.
//!
//! The accounts go through `paxbank open FILE`, so each is funded once, whichever of the two commands is repeated.

use std::collections::BTreeSet;
use std::io::Write as _;
use std::time::Duration;

use clap::{Args, FromArgMatches as _};
use serde_json::Value;
use tempfile::NamedTempFile;

use crate::cli::commands::files::open::OpenAccount;
use crate::cli::commands::shared::sending::{TypedAmount, parse_amount};
use crate::cli::commands::{DeadlineArgs, NodesArgs};
use crate::cli::{CommandFailure, Finished, Output};
use crate::client::{Client, ReadLevel};
use crate::output::json::Code;
use crate::types::{AccountId, Amount, NodeId, Unit};

#[derive(Args)]
pub(super) struct FundingFlags {
    /// Also open the accounts sales, cash and float of each shop, and fund them once from this account.
    #[arg(long, value_name = "ACCOUNT", requires = "cash")]
    from: Option<AccountId>,
    /// The amount for cash, which funds the cards and top-ups that the shop sells.
    #[arg(long, value_name = "AMOUNT", requires = "from", value_parser = parse_amount)]
    cash: Option<TypedAmount>,
    /// The amount for float, from which the shop lends to customers [default: 0].
    #[arg(long, value_name = "AMOUNT", requires = "from", value_parser = parse_amount)]
    float: Option<TypedAmount>,
}

/// The checked payer, and the accounts that it funds.
pub(super) struct ShopFunding {
    from: AccountId,
    unit: Unit,
    accounts: Vec<(String, Amount)>,
}

impl FundingFlags {
    /// Checks the flags before any shop is added. Returns `None` if they ask for no accounts.
    pub(super) async fn check(
        &self,
        client: &Client,
        shops: &[NodeId],
        within: Duration,
    ) -> Result<Option<ShopFunding>, CommandFailure> {
        let Some(from) = self.from else { return Ok(None) };
        let units = client.units(within).await?;
        let unit = units.own();
        if units.of(from) != unit {
            let message = format!("{from} has another unit than a shop's accounts. Pass another account in --from.");
            return Err(CommandFailure::usage(message));
        }

        let read = |typed: Option<&TypedAmount>| typed.map_or(Ok(Amount::ZERO), |typed| typed.in_unit(unit));
        let amounts =
            [("sales", Amount::ZERO), ("cash", read(self.cash.as_ref())?), ("float", read(self.float.as_ref())?)];
        // The payer must exist. It may be empty, because an earlier run may have paid.
        client.whole_balance(from, ReadLevel::Local, within).await?;

        let shops = BTreeSet::from_iter(shops);
        let accounts = shops.iter().flat_map(|shop| amounts.map(|(name, amount)| (format!("{name}@{shop}"), amount)));
        Ok(Some(ShopFunding { from, unit, accounts: accounts.collect() }))
    }
}

impl ShopFunding {
    /// Returns the result of `open FILE`, with one line of text for each account.
    pub(super) async fn run(self, nodes: NodesArgs, deadline: DeadlineArgs) -> Result<Finished, CommandFailure> {
        let cannot_write = |error| CommandFailure::usage(format!("No temporary file: {error}. Check TMPDIR."));
        let file = self.write_table().map_err(cannot_write)?;

        // With --update, a client that cannot see an account's earlier money pays nothing. The questions about a
        // user's cards do not apply to this generated file.
        let arguments = ["open", "--update", "--yes", &format!("--from={}", self.from), &file.path().to_string_lossy()];
        let matches = OpenAccount::augment_args(clap::Command::new("open"))
            .mut_args(|arg| arg.env(None))
            .try_get_matches_from(arguments);
        let open = matches.and_then(|matches| OpenAccount::from_arg_matches(&matches));
        let mut open = open.map_err(|error| CommandFailure::usage(error.to_string()))?;
        open.nodes = nodes;
        open.deadline = deadline;

        let mut finished = Box::pin(open.run(Output::Json)).await?;
        if let Some(report) = &mut finished.report {
            let rows = report.json["accounts"].as_array().into_iter().flatten();
            let lines = self.accounts.iter().zip(rows).map(|((name, amount), row)| self.describe(name, *amount, row));
            report.human = lines.collect::<Vec<_>>().join("\n");
        }
        Ok(finished)
    }

    fn write_table(&self) -> std::io::Result<NamedTempFile> {
        let mut file = NamedTempFile::with_suffix(".csv")?;
        for (account, amount) in &self.accounts {
            writeln!(file, "{account},\"{}\"", self.unit.typed(*amount))?;
        }
        Ok(file)
    }

    fn describe(&self, account: &str, amount: Amount, row: &Value) -> String {
        let amount = self.unit.show(amount);
        match (row["error"]["message"].as_str(), row["loaded"].as_str()) {
            _ if row["error"]["code"] == Code::CONFLICT.name() => {
                format!("{account} has had money before, and got no more. To refill it, use paxbank transfer.")
            }
            (Some(failure), _) => format!("{account} is not ready, so repeat the command. The cause: {failure}"),
            (None, Some("now")) => format!("{account} is open, and got {amount} from {}.", self.from),
            (None, Some(_)) => format!("{account} got its {amount} earlier."),
            (None, None) => format!("{account} is open."),
        }
    }
}
