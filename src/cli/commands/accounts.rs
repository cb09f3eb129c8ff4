//! `paxbank accounts`: lists accounts with their states and balances.

use clap::Args;

use super::listing::{Limit, ListPage, PagedList};
use super::{DeadlineArgs, NodesArgs};
use crate::cli::{Failure, Finished, Output};
use crate::client::json;
use crate::client::{AccountsQuery, FromNode, ListedAccount};
use crate::types::{AccountId, Unit, UnitTable};

const EXAMPLES: &str = "Examples:
  paxbank accounts
  paxbank accounts card-                 all accounts whose name begins with card-
  paxbank accounts card- --limit 100 --after card-1100@A";

const NOTES: &str = "\
The accounts are ordered by home, and then by name. The list has the settled state: each total is the money at all
sites, including what is held. It has only accounts that the client may read.

Exit status: 0 answered, also without any account, 2 wrong use, or no node keeps an index, 3 no node could answer.";

/// Lists accounts with their states and balances.
#[derive(Args)]
#[command(before_long_help = EXAMPLES, after_long_help = NOTES)]
pub(in crate::cli) struct ListAccounts {
    /// The beginning of the name, which is the part before the @ [default: all names].
    #[arg(default_value = "", hide_default_value = true)]
    prefix: String,
    /// Begin after this account.
    #[arg(long, value_name = "ACCOUNT")]
    after: Option<AccountId>,
    #[command(flatten)]
    limit: Limit,
    #[command(flatten)]
    deadline: DeadlineArgs,
    #[command(flatten)]
    nodes: NodesArgs,
}

impl ListAccounts {
    pub(super) async fn run(self, output: Output) -> Result<Finished, Failure> {
        // Other commands take patterns, such as `card-*`.
        let prefix = self.prefix.strip_suffix('*').unwrap_or(&self.prefix);
        let all = AccountsQuery::with_prefix(prefix).map_err(|error| Failure::usage(error.to_string()))?;
        let client = self.nodes.client()?;
        let fetch = async |next: Option<AccountId>, count| {
            let seen = next.map_or(all.seen, |_| client.seen());
            let query = AccountsQuery { after: next.or(self.after), count, seen, ..all.clone() };
            let FromNode { node, told: page } = client.list_accounts(&query, self.deadline.deadline).await?;
            Ok(ListPage { node, height: page.height, rows: page.accounts, next: page.next })
        };
        let list = PagedList {
            items: "accounts",
            header: Some(row(["account", "state", "total", "held"])),
            more_text: "there are more; to continue: --after",
            empty_text: "No account was found.",
        };
        let json = |listed: &ListedAccount| json::value(&json::ListedAccountJson::from(listed));
        list.print((output.into(), self.limit), fetch, line, json).await
    }
}

fn line(ListedAccount { account, state, total, held }: &ListedAccount) -> String {
    let [total, held] = [total, held].map(|amount| Unit::of(*account).digits(*amount).to_string());
    let row = row([&account.to_string(), state.name(), &total, &held]);
    match UnitTable::spoken(|units| units.further_of(*account)) {
        Some(unit) => format!("{row}  {}", unit.name()),
        None => row,
    }
}

fn row([account, state, total, held]: [&str; 4]) -> String {
    format!("{account:<24}  {state:<6}  {total:>14}  {held:>14}")
}
