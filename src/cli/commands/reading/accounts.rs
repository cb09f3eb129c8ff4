//! `paxbank accounts`: lists accounts with their states and balances.

use clap::{Args, ValueEnum};
use serde_json::Value;

use super::balance::schedule_text;
use crate::cli::commands::shared::listing::{ListLimit, ListPage, PagedList, RowForm};
use crate::cli::commands::{DeadlineArgs, NodesArgs};
use crate::cli::csv::{CsvArgs, Dialect};
use crate::cli::moment::{Moment, Zone, moment};
use crate::cli::{CommandFailure, Finished, Output, remark};
use crate::client::{AccountsQuery, FromNode, ListedAccount};
use crate::ledger::{AccountState, ExpiryRule};
use crate::output::csv::ExpiryColumns;
use crate::output::json;
use crate::output::render::packs_text;
use crate::types::{AccountId, Amount, Unit, UnitTable};

const EXAMPLES: &str = "Examples:
  paxbank accounts
  paxbank accounts card-                 all accounts whose name begins with card-
  paxbank accounts card- --limit 100 --after card-1100@A
  paxbank accounts --state frozen --csv=excel > frozen.csv
  paxbank accounts gift- --expires-before 2027-04-01     the customers to remind";

const NOTES: &str = "\
Accounts are sorted by home site, then by name. Each total is the settled balance across all sites, including held
funds. The line of a debtor ends with the amount that it owes. Only accounts that the client may read are listed.

If the list may be incomplete, a warning on stderr says why and names the sites (incomplete in JSON).

Exit status: 0 success (even if no account matches), 2 usage error or no node has an index, 3 no node could answer.";

/// Narrowest column of accounts, and the width of the longest `NAME@SITE`.
const WIDTH_MIN: usize = 24;
const WIDTH_MAX: usize = 46 + 1 + 16;

/// Lists accounts with their states and balances.
#[derive(Args)]
#[command(before_long_help = EXAMPLES, after_long_help = NOTES)]
pub(in crate::cli) struct ListAccounts {
    /// Only accounts whose name (before the @) starts with this prefix [default: all accounts].
    #[arg(default_value = "", hide_default_value = true)]
    prefix: String,
    /// Only accounts whose NAME@SITE contains this text, ignoring case.
    #[arg(long, value_name = "TEXT", allow_hyphen_values = true)]
    contains: Option<String>,
    /// Only accounts in this state.
    #[arg(long, value_enum)]
    state: Option<StateArg>,
    /// Only accounts that are still valid, but expire before this date or time, or have such a pack.
    #[arg(long, value_name = "DAY", value_parser = moment)]
    expires_before: Option<Moment>,
    #[command(flatten)]
    zone: Zone,
    /// Continue the list after this account.
    #[arg(long, value_name = "ACCOUNT")]
    after: Option<AccountId>,
    #[command(flatten)]
    limit: ListLimit,
    #[command(flatten)]
    csv: CsvArgs,
    #[command(flatten)]
    deadline: DeadlineArgs,
    #[command(flatten)]
    nodes: NodesArgs,
}

#[derive(Clone, Copy, ValueEnum)]
enum StateArg {
    Open,
    Frozen,
    Closed,
}

impl From<StateArg> for AccountState {
    fn from(state: StateArg) -> Self {
        match state {
            StateArg::Open => Self::Open,
            StateArg::Frozen => Self::Frozen,
            StateArg::Closed => Self::Closed,
        }
    }
}

impl ListAccounts {
    pub(in crate::cli::commands) async fn run(self, output: Output) -> Result<Finished, CommandFailure> {
        let csv = self.csv.dialect(output)?;
        // Other commands take patterns, such as `card-*`.
        let prefix = self.prefix.strip_suffix('*').unwrap_or(&self.prefix);
        let all = AccountsQuery::with_prefix(prefix).map_err(|error| CommandFailure::usage(error.to_string()))?;
        let all = AccountsQuery {
            contains: self.contains.as_deref().map(Into::into),
            state: self.state.map(Into::into),
            expires_before_ms: self.expires_before.as_ref().map(|moment| self.zone.of(moment).0),
            ..all
        };
        let client = self.nodes.client()?;
        let mut expiry = None;
        if let Some(before_ms) = all.expires_before_ms {
            // A table cannot do without the levels, because they decide its columns.
            let levels = client.ready_levels(self.deadline.deadline).await;
            let levels = if csv.is_some() { Some(levels?) } else { levels.ok() };

            let (rules, has_packs) = levels.map_or_default(|levels| (levels.expiry_rules, levels.has_packs));
            self.warn_of_other_zone(&rules, prefix);
            expiry = Some(ExpiryColumns { before_ms, zone: self.zone.rules().clone(), has_packs });
        }

        let fetch = async |next: Option<AccountId>, count| {
            // A later page must not come from a node that is behind the node of the page before.
            let seen = if next.is_some() { client.seen() } else { all.seen };
            let query = AccountsQuery { after: next.or(self.after), count, seen, ..all.clone() };
            let FromNode { node, told: page } = client.list_accounts(&query, self.deadline.deadline).await?;
            Ok(ListPage { node, height: page.height, rows: page.accounts, next: page.next, gaps: page.gaps })
        };
        let list = PagedList {
            items: "accounts",
            more_text: "there are more; to continue: --after",
            empty_text: csv.is_none().then_some("No account was found."),
            unsettled: None,
        };
        let rows = AccountRows { csv, width: WIDTH_MAX, zone: &self.zone, expiry };
        list.print(output.into(), self.limit, fetch, rows).await
    }

    /// Names the zone of `--expires-before` if a rule for these accounts has another, because the list may be a day off.
    fn warn_of_other_zone(&self, rules: &[ExpiryRule], prefix: &str) {
        let mut fitting =
            rules.iter().filter(|rule| rule.prefix.starts_with(prefix) || prefix.starts_with(&*rule.prefix));
        let zone = self.zone.name();
        if let Some(rule) = fitting.find(|rule| rule.zone.as_str() != zone) {
            let ExpiryRule { prefix: accounts, zone: other, .. } = rule;
            remark(format_args!(
                "Dates are in {zone} here, but in {other} for {accounts}*. To match that, add --zone {other}"
            ));
        }
    }
}

struct AccountRows<'a> {
    csv: Option<Dialect>,
    /// Width of the column of accounts.
    width: usize,
    zone: &'a Zone,
    expiry: Option<ExpiryColumns>,
}

impl AccountRows<'_> {
    fn columns(&self, [account, state, total, held]: [&str; 4]) -> String {
        format!("{account:<width$}  {state:<6}  {total:>14}  {held:>14}", width = self.width)
    }
}

impl RowForm for AccountRows<'_> {
    type Row = ListedAccount;

    fn header(&mut self, first: &[ListedAccount], is_all: bool) -> Option<String> {
        // A later page may have the longest name.
        if is_all {
            self.width = first.iter().map(|listed| listed.account.to_string().len()).fold(WIDTH_MIN, usize::max);
        }
        let table = self.csv.map(|dialect| dialect.accounts_header(self.expiry.as_ref()));
        Some(table.unwrap_or_else(|| self.columns(["account", "state", "total", "held"])))
    }

    fn line(&self, listed: &ListedAccount) -> String {
        if let Some(dialect) = self.csv {
            return dialect.account_row(listed, self.expiry.as_ref(), &UnitTable::current());
        }
        let ListedAccount { account, state, total, held, owed, .. } = *listed;
        let [total, held] = [total, held].map(|amount| Unit::of(account).digits(amount).to_string());
        let row = self.columns([&account.to_string(), state.name(), &total, &held]);
        let unit = UnitTable::with_current(|units| units.further_of(account)).map(|unit| format!("  {}", unit.name()));
        let schedule = schedule_text(listed.expires_ms, listed.is_expired, listed.refill.as_ref(), self.zone);
        let packs = listed.packs.as_ref().map(|packs| packs_text(account, packs, listed.zone.as_ref()));
        let packs = packs.map(|text| format!("  packs: {text}"));
        let debt = (owed > Amount::ZERO).then(|| format!("  owed: {}", Unit::of(account).show(owed)));
        [Some(row), unit, Some(schedule.replacen(';', " ", 1)), packs, debt].into_iter().flatten().collect()
    }

    fn json(listed: &ListedAccount) -> Value {
        json::value(&json::ListedAccountJson::new(listed, &UnitTable::current()))
    }
}
