//! `paxbank open`: opens an account, once. `table` does the same for all accounts of a file.

mod changes;
mod customers;
mod dead_cards;
mod doubts;
mod earlier_money;
mod funds;
mod left_out;
mod outlook;
mod packs;
mod plan;
mod prefixes;
mod renewals;
mod respelled;
mod schedules;
mod spelling;
mod summary;
mod sums;
mod table;
mod twins;

use std::cell::{Cell, RefCell};
use std::path::{Path, PathBuf};
use std::time::Duration;

use clap::Args;
use tokio::sync::Semaphore;

use self::schedules::Schedules;
use self::table::{SEARCHES_IN_FLIGHT, TableOpener};
use crate::cli::commands::changing::schedule::{end_of, rule_of};
use crate::cli::commands::money::transfer::{checked_reference, finished, parse_text};
use crate::cli::commands::shared::sending::{Typed, nothing_sent, send_change};
use crate::cli::commands::{DeadlineArgs, NodesArgs, WaitArg};
use crate::cli::consent::Consent;
use crate::cli::moment::{Moment, OtherZone, moment};
use crate::cli::signals::Signals;
use crate::cli::{CommandFailure, Finished, Output, remark};
use crate::client::{AccountChange, Client, Order, OrderError, Outcome, ReadLevel, Receipt, STATUS_WITHIN};
use crate::input::table::{DateOrder, TableOptions, parse_only};
use crate::output::render::opening_text;
use crate::types::names::nodes_text;
use crate::types::shell::paxbank;
use crate::types::{AccountId, NameError, NodeId, ShortName, TransferId};

const EXAMPLES: &str = "Examples:
  export PAXBANK_NODES=127.0.0.1:8001,127.0.0.1:8002,127.0.0.1:8003
  paxbank open alice@A                 at node A, with nothing on it
  paxbank open alice@A --id ID         retries with the printed id
  paxbank transfer A alice@A 250       from then on
  paxbank open card@B --wait local     B can use it immediately, even while offline
  paxbank open promo-7@A --expires 2027-03-31      it can pay until the end of that day
  paxbank open cards.csv --from A      rows such as card-1@A,50: opens each card, and A loads it
  paxbank open cards.csv --from A --expect-total 77.50 --expect-rows 3      sends nothing unless both match
  paxbank open old.csv --from A --home A --prefix card-      loads the row 1001,50 into card-1001@A
  paxbank open cards.csv --from A --only 'Status=active,on hold'      the cards with other values get no money
  paxbank open cards.csv --from B --home B --only Store=south      leaves out the rows of the other stores
  paxbank open cards.xlsx --from A --update        also updates expiry dates and refills of existing cards
  paxbank open export.csv --from A --home A --column account=Id --amounts-in EUR --dry-run
                                       shows how a shop's export is read, and sends nothing";

const NOTES: &str = "\
The opening's id is printed on stderr before anything is sent. If the command is interrupted, paxbank outcome ID shows
whether the account was opened.

FILE is a CSV file or spreadsheet of accounts and balances, as for paxbank genesis. Without a balance column, the
command only opens accounts or updates their dates. All rows are validated before the first is sent.

You can repeat the command after any failure, because each account is loaded once, with the reference `load ACCOUNT`.
An existing account without such a payment is loaded too, unless it may belong to another customer whose name is the
same in ASCII. An account that has already had money gets no balance, unless you add --load-anyway.

A file is rejected if its cards were already loaded under other names: at another home site, or with another prefix,
letter case or separators. If they could also be new cards, the command asks before it sends anything. It also asks
if it would override the file's dates, or if no till could charge the cards. A script stops with status 2 instead,
unless it passes --yes. A dry run reports these questions.

A card that has expired, or whose status is not known to be good, is opened without its balance, and the other rows are
loaded. An unknown status gives the exit status 1. So does a dead card that can still pay and has an import's load,
money from the genesis or a refill, and the command prints how to freeze it. Other dead cards that can pay are only
listed. A column such as Wallet status that seems to show dead cards rejects the file, unless --only or --ignore-column
names it, or the file also has a plain status column.

With --only, you say which values of a column are good. Letter case does not matter, a value may be empty, and one with
a comma needs double quotes. Under a title such as Status or Blocked, all other cards count as dead. Under a title such
as Store or Currency, their rows are left out, and their accounts are not opened. Dead and left-out rows may have an
empty or negative balance, or another currency. --expect-rows and --expect-total still count them.

The column note becomes the note of the payment, and expires becomes the expiry date of a new or blank account. The
columns refill to, refill every, refill from, refill start and refill next work like the flags of paxbank refill, but
in a file with balances, refills begin with the next period. Existing accounts with another expiry date or refill are
listed on stderr. The exit status is the highest of all rows.

Under an expiry rule with --packs, each balance becomes a pack with the rule's term. A column expires would open
ordinary accounts that never get packs, so the command asks first. To keep the dates of old balances, follow the recipe
for packs in docs/reference/schedules.md, or use another prefix with a rule without --packs.

Exit status: 0 opened, 1 refused (the account exists), 2 usage error, 3 no node reachable and nothing sent, 4 outcome
unknown (also after Ctrl-C) or not settled in time: retry with the same id, or use paxbank outcome.";

/// Opens an empty account, or opens and loads the accounts in a CSV file or spreadsheet.
#[derive(Args)]
#[command(before_long_help = EXAMPLES, after_long_help = NOTES)]
pub(in crate::cli) struct OpenAccount {
    /// The new account, as NAME@SITE; or a CSV, TSV, text or spreadsheet file of accounts and balances. Use - for
    /// stdin.
    #[arg(value_name = "ACCOUNT|FILE", value_parser = account_or_table)]
    target: AccountOrTable,
    /// The last date on which the account can pay, or the time at which it expires [default: set by the expiry rule].
    #[arg(long, value_name = "DAY", value_parser = moment)]
    expires: Option<Moment>,
    /// Give the account no expiry date, regardless of the expiry rule.
    #[arg(long, conflicts_with = "expires")]
    never_expires: bool,
    #[command(flatten)]
    zone: OtherZone,
    /// With a FILE: the order of day and month in dates such as 03/04/2027 [default: inferred from other rows].
    #[arg(long, value_enum, value_name = "ORDER")]
    date_order: Option<DateOrder>,
    /// With a FILE: the account that pays the balances.
    #[arg(long, value_name = "ACCOUNT")]
    from: Option<AccountId>,
    /// With a FILE: the home site of accounts for which the file gives none.
    #[arg(long, value_name = "NODE")]
    home: Option<NodeId>,
    /// With a FILE: put this before each bare card number, so that 1001 becomes card-1001, as tills may require.
    #[arg(long, value_name = "TEXT", value_parser = prefixes::parse_prefix)]
    prefix: Option<String>,
    /// With a FILE: give money only to the rows that have one of these values in this column, such as Status=active.
    /// May be repeated.
    #[arg(long, value_name = "TITLE=VALUE,...", value_parser = parse_only)]
    only: Vec<String>,
    /// With a FILE: shows how each column is read, the first rows and the sum, and sends nothing.
    #[arg(long)]
    pub(in crate::cli::commands) dry_run: bool,
    /// With a FILE: confirm that existing accounts belong to the customers in the rows, however their names were
    /// spelled.
    #[arg(long)]
    same_customers: bool,
    /// With a FILE: confirm that similar names, such as 571, 000571, card-571 and 571 at another site, are other
    /// accounts.
    #[arg(long, hide_short_help = true)]
    distinct_spellings: bool,
    /// With a FILE: update the expiry dates and refills of existing accounts from their rows.
    #[arg(long)]
    update: bool,
    /// With a FILE: also pay the balances of accounts that have already had money from another source.
    #[arg(long)]
    load_anyway: bool,
    /// With a FILE: answer all questions with yes. A rejected file stays rejected, and no balance is paid on top.
    #[arg(long)]
    yes: bool,
    #[command(flatten)]
    table: TableOptions,
    /// The id of the opening, a ULID. To retry an earlier request safely, pass its id [default: a new id].
    #[arg(long, value_name = "ULID")]
    id: Option<TransferId>,
    /// An idempotency key of up to 64 bytes. A retry with the same reference returns the first answer.
    #[arg(long, value_name = "TEXT", default_value = "", hide_default_value = true)]
    #[arg(allow_hyphen_values = true, value_parser = parse_text)]
    reference: String,
    /// How long to wait. If an approved opening is not settled in time, the exit status is 4.
    #[arg(long, value_enum, default_value_t = WaitArg::Settled)]
    wait: WaitArg,
    #[command(flatten)]
    pub(in crate::cli::commands) deadline: DeadlineArgs,
    #[command(flatten)]
    pub(in crate::cli::commands) nodes: NodesArgs,
}

#[derive(Clone, Debug, PartialEq, Eq)]
enum AccountOrTable {
    Account(ShortName),
    Table(PathBuf),
}

/// Tells files from accounts. A file whose name has an @ needs its directory: `./cards@A.csv`.
fn account_or_table(text: &str) -> Result<AccountOrTable, NameError> {
    let is_table = match text.split_once('@') {
        Some(_) => text.contains('/') && Path::new(text).exists(),
        // Any other bare name is an account of a till.
        None => text == "-" || text.contains(['.', '/']) || Path::new(text).is_file(),
    };
    if is_table { Ok(AccountOrTable::Table(text.into())) } else { text.parse().map(AccountOrTable::Account) }
}

impl OpenAccount {
    pub(in crate::cli::commands) async fn run(self, output: Output) -> Result<Finished, CommandFailure> {
        let Self { target, from, home, dry_run, same_customers, table, id, reference, wait, deadline, nodes, .. } =
            self;
        let has_end = self.expires.is_some() || self.never_expires;
        let reference = checked_reference(&reference)?;
        let within = deadline.deadline;
        match target {
            AccountOrTable::Account(_) if from.is_some() || home.is_some() => Err(CommandFailure::usage(
                "--from and --home apply only to a FILE. Write one account as NAME@SITE, and load it with \
                 paxbank transfer.",
            )),
            AccountOrTable::Account(_)
                if dry_run
                    || same_customers
                    || self.update
                    || self.load_anyway
                    || self.prefix.is_some()
                    || !self.only.is_empty()
                    || self.distinct_spellings
                    || table != TableOptions::default() =>
            {
                Err(CommandFailure::usage(
                    "--dry-run, --update, --load-anyway, --prefix, --only, --same-customers and the flags for columns \
                     and amounts are for a FILE; nothing was sent",
                ))
            }
            AccountOrTable::Account(account) => {
                let client = nodes.client()?;
                let left = deadline.start();
                let account = new_account(&client, account, left()).await?;
                let mut order =
                    Order::open(account).reference(reference.as_deref().unwrap_or_default()).waiting(wait.into());
                order.legs.id = id;
                let mut terms = String::new();
                if has_end {
                    let (end, text) = end_of(&client, account, self.expires.as_ref(), &self.zone, left()).await?;
                    order = order.expires(end);
                    terms = format!(", which {text}");
                }

                let order = order.within(left());
                let mut signals = Signals::new()?;
                let sent = ask(&client, &order, &terms, signals.next(), Typed::CommandLine);
                let mut finished = sent.await?;
                if finished.status == 0
                    && !has_end
                    && let Some(report) = &mut finished.report
                    && let Some(end_ms) = name_end_of_rule(&client, account, &self.zone).await
                {
                    report.json["expires_ms"] = end_ms.into();
                }
                Ok(finished)
            }
            AccountOrTable::Table(_) if has_end => Err(CommandFailure::usage(
                "--expires and --never-expires apply only to one account. For the dates of a FILE, see paxbank open --help.",
            )),
            AccountOrTable::Table(_) if id.is_some() => {
                Err(CommandFailure::usage("--id applies only to one account. A FILE is safe to repeat without it."))
            }
            AccountOrTable::Table(_) if reference.is_some() => Err(CommandFailure::usage(
                "--reference applies only to one account. A FILE is safe to repeat without it.",
            )),
            AccountOrTable::Table(file) => {
                let client = nodes.client()?;
                let searches = Semaphore::new(SEARCHES_IN_FLIGHT);
                let wait = wait.into();
                let are_same_customers = same_customers;
                let mut opener = TableOpener {
                    client,
                    from,
                    home,
                    wait,
                    within,
                    are_same_customers,
                    are_spellings_distinct: self.distinct_spellings,
                    updates: self.update,
                    loads_anyway: self.load_anyway,
                    consent: Consent::new(self.yes, output).with_dry_run(dry_run),
                    has_unread_accounts: Cell::new(false),
                    silent_homes: RefCell::default(),
                    searches,
                    zone: self.zone,
                    date_order: self.date_order,
                    rules: Vec::new(),
                    schedules: Schedules::new(),
                };
                let options = TableOptions {
                    allows_schedules: true,
                    may_omit_amounts: true,
                    may_name_existing_accounts: true,
                    prefix: self.prefix.unwrap_or_default(),
                    only: self.only,
                    date_order: self.date_order,
                    ..table
                };
                let table = opener.read(&file, &options, dry_run).await?;
                let left_out = opener.count_left_out(&table).await;
                if dry_run {
                    let effects = opener.foresee(&table).await;
                    opener.warn_of_funds(&table, &effects).await;
                    Ok(plan::preview(&table, &opener.schedules, &effects, &left_out, from).into())
                } else {
                    Ok(opener.run(&table, &left_out).await)
                }
            }
        }
    }
}

/// Returns the account to open. A name without `@` must be that of a site, unless the client is a till.
pub(in crate::cli::commands) async fn new_account(
    client: &Client,
    name: ShortName,
    within: Duration,
) -> Result<AccountId, CommandFailure> {
    let code = match client.full_name(name, within).await {
        Ok(account) if !account.is_short() => return Ok(account),
        Ok(_) => "unknown_node",
        Err(OrderError::Name(_)) => "usage",
        Err(error) => return Err(error.into()),
    };

    let sites = client.nodes(within).await.map_err(nothing_sent)?;
    let is_site = sites.contains_key(&name.0.home()) || client.heirs().contains_key(&name.0.home());
    if is_site {
        return Ok(name.0);
    }

    let name = name.0.name();
    let example = sites.keys().next().map_or("A", NodeId::as_str);
    let message = format!(
        "The account {name} needs a site. Write it as NAME@SITE, such as {name}@{example}. This bank has {}.",
        nodes_text(sites.keys())
    );
    Err(CommandFailure { code, status: 2, message })
}

/// Says on stderr that a rule has given a new account an end, and returns that end.
async fn name_end_of_rule(client: &Client, account: AccountId, zone: &OtherZone) -> Option<u64> {
    let end_ms = client.whole_balance(account, ReadLevel::Local, STATUS_WITHIN).await.ok()?.told.expires_ms?;
    let rules = client.expiry_rules(STATUS_WITHIN).await.ok()?;
    let end = zone.or(&rule_of(&rules, account)?.zone).end_text(end_ms);
    let never = paxbank("expire").arg(account);
    remark(format_args!("by its rule, {account} expires {end}. If it should not: {never} --never"));
    Some(end_ms)
}

/// Opens an account at its home, and stops waiting after `stop`. Generates an id if none is given. `terms` follows the
/// account in the messages.
pub(in crate::cli::commands) async fn ask<T>(
    client: &Client,
    order: &Order<AccountChange>,
    terms: &str,
    stop: impl Future<Output = T>,
    typed: Typed,
) -> Result<Finished, CommandFailure> {
    let account = order.legs.account;
    let what = opening_text(account) + terms;
    let (id, result) = send_change(client, order, typed, stop).await?;
    let is_unsettled =
        matches!(&result, Ok(Receipt { outcome: Outcome::Approved(approval), .. }) if approval.height.is_none());

    let mut finished = finished(&what, id, account, order.wait, result, typed)?;
    if is_unsettled && let Some(report) = &mut finished.report {
        report.human.push_str("\nOther nodes can use it once a block has settled it.");
    }
    Ok(finished)
}
