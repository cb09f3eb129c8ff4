//! `paxbank balance`: shows the balance of an account.

use std::time::Duration;

use clap::{Args, ValueEnum};
use futures_util::future::join_all;

use crate::cli::commands::shared::columns;
use crate::cli::commands::shared::debt_history::owed_at;
use crate::cli::commands::{DeadlineArgs, NodesArgs};
use crate::cli::moment::{Moment, Zone, moment};
use crate::cli::{CommandFailure, Finished, Report, remark};
use crate::client::{Client, ClientError, FromNode, PastBalance, ReadLevel, WholeBalance};
use crate::ledger::Refill;
use crate::output::json;
use crate::output::render::wording::{UNREACHABLE, is_for_terminal};
use crate::output::render::{balance_text, packs_text, refill_text};
use crate::types::{AccountId, Amount, ShortName, Unit, UnitTable, nodes_text};

const EXAMPLES: &str = "Examples:
  paxbank balance A                   the funds that are available, held and owed, and each site balance
  paxbank balance A --read settled    the settled balance, from the chain of one node
  paxbank balance A --read fresh      like the default, after asking all nodes for unsettled entries
  paxbank balance A --at 2026-11-30   the settled balance at the end of that day";

const NOTES: &str = "\
Any node can answer. The funds at an unreachable site are shown as of the last block.

Exit status: 0 success, 1 unknown account, 2 usage error or (with --at) no node has an index, 3 no node could answer.";

/// Longest time that a command spends on a warning about unknown accounts.
const WARN_WITHIN: Duration = Duration::from_secs(3);

/// Shows the balance of an account.
#[derive(Args)]
#[command(before_long_help = EXAMPLES, after_long_help = NOTES)]
pub(in crate::cli) struct ShowBalance {
    /// The account, as NAME@SITE. A is short for A@A, the account of node A itself.
    pub(in crate::cli::commands) account: ShortName,
    /// The consistency level of the read.
    #[arg(long, value_enum, default_value_t)]
    read: ReadLevelArg,
    /// Show the settled balance at the end of a date, such as 2026-11-30, or at a time, such as 2026-11-30T17:00:00.
    #[arg(long, value_name = "DAY", value_parser = moment, conflicts_with = "read")]
    at: Option<Moment>,
    #[command(flatten)]
    zone: Zone,
    #[command(flatten)]
    deadline: DeadlineArgs,
    #[command(flatten)]
    pub(in crate::cli::commands) nodes: NodesArgs,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, ValueEnum)]
enum ReadLevelArg {
    /// The funds that the account can spend now. Credits from other sites are included after the next block.
    #[default]
    Local,
    /// The settled balance, according to the chain of one node.
    Settled,
    /// Like local, but first collects the unsettled entries of all reachable nodes.
    Fresh,
}

impl ShowBalance {
    pub(in crate::cli::commands) async fn run(self) -> Result<Finished, CommandFailure> {
        let client = self.nodes.client()?;
        let account = client.full_name(self.account, self.deadline.deadline).await?;
        if let Some(at) = self.at {
            let end_ms = self.zone.of(&at).1;
            let check = client.check_period(end_ms, false, self.deadline.deadline).await?;
            let heard = client.whole_balance_at(account, end_ms, self.deadline.deadline).await?;
            let owed = owed_at(&client, account, end_ms, self.deadline.deadline).await?;

            let mut gaps = client.settled_gaps(heard.node).await.map(|gaps| gaps.told);
            check.correct(&mut gaps, heard.told.height);
            let report = past_report(&heard, owed, &at);
            return Ok(report.with_gaps(gaps.map(|told| FromNode { node: heard.node, told })).into());
        }
        let read = match self.read {
            ReadLevelArg::Local => ReadLevel::Local,
            ReadLevelArg::Settled => ReadLevel::Settled,
            ReadLevelArg::Fresh => ReadLevel::Fresh,
        };
        ask(&client, account, read, &self.zone, self.deadline.deadline).await
    }
}

/// Asks the nodes for the balance of an account.
pub(in crate::cli::commands) async fn ask(
    client: &Client,
    account: AccountId,
    read: ReadLevel,
    zone: &Zone,
    within: Duration,
) -> Result<Finished, CommandFailure> {
    let (mut heard, gaps) = client.balance_with_gaps(account, read, within).await?;

    let form = json::BalanceJson::whole(&heard, read, &UnitTable::current());
    heard.told = heard.told.with_earlier_cards();
    let told = &heard.told;
    let schedule = schedule_text(told.expires_ms, told.is_expired, told.refill.as_ref(), zone);
    let human = match is_for_terminal() {
        true => tables(&heard, &form, &schedule, gaps.is_some()),
        false => {
            let first_line =
                text(&heard, read, client.known_till().is_some()) + &total_text(told, read, &form) + &schedule;
            std::iter::once(first_line).chain(packs_line(told)).collect::<Vec<_>>().join("\n")
        }
    };
    Ok(Report { human, json: json::value(&form) }.with_gaps(gaps).into())
}

/// Formats a balance for a terminal: the account, its site balances if they add something, and notes.
fn tables(heard: &FromNode<WholeBalance>, form: &json::BalanceJson, schedule: &str, has_gaps: bool) -> String {
    let FromNode { node, told: balance } = heard;
    let show = |amount: Amount| Unit::of(balance.account).show(amount).to_string();
    let state = if balance.is_expired && balance.state.is_open() { "expired" } else { balance.state.name() };
    let labels = ["account", "available", "held", "owed", "total", "settled", "state", "height", "from node"];
    let row = [
        balance.account.to_string(),
        show(balance.available()),
        show(balance.held),
        show(balance.owed),
        show(balance.total),
        show(balance.settled()),
        state.to_owned(),
        balance.height.to_string(),
        node.to_string(),
    ];
    let mut lines = vec![columns::table(labels, [row])];

    let is_outdated = form.sites.iter().any(|site| site.as_of.is_some());
    if form.sites.len() > 1 || is_outdated {
        let rows = form.sites.iter().map(|site| {
            let as_of = site.as_of.map_or_else(|| "now".to_owned(), |height| format!("block {height}"));
            [site.site.to_string(), show(site.amount), show(site.owed), as_of]
        });
        lines.push(format!("\n{}", columns::table(["site", "site balance", "owed", "as of"], rows)));
    }

    lines.extend(schedule.strip_prefix("; ").map(|schedule| format!("Schedule: {schedule}.")));
    lines.extend(packs_line(balance));
    if !balance.not_heard.is_empty() {
        lines.push(format!("Unreachable: {}.", nodes_text(&balance.not_heard)));
    }
    if has_gaps || is_outdated || !balance.not_heard.is_empty() {
        lines.push("These figures may lack recent payments at other sites.".to_owned());
    }
    lines.join("\n")
}

fn packs_line(balance: &WholeBalance) -> Option<String> {
    Some(format!("Packs: {}.", packs_text(balance.account, balance.packs.as_ref()?, balance.zone.as_ref())))
}

/// Returns the end and the refill of an account, each after a semicolon.
pub(super) fn schedule_text(end_ms: Option<u64>, is_expired: bool, refill: Option<&Refill>, zone: &Zone) -> String {
    let verb = if is_expired { "expired" } else { "expires" };
    let end = end_ms.map(|end_ms| format!("; {verb} {}", zone.end_text(end_ms)));
    let refill = refill.map(|refill| {
        format!("; refilled {}, next at {} ({})", refill_text(refill), zone.text(refill.next_ms), zone.name())
    });
    end.into_iter().chain(refill).collect()
}

/// Warns about accounts that the bank lacks. A filter with a mistyped account would find nothing, without an error.
pub(super) async fn warn_of_unknown(client: &Client, accounts: impl Iterator<Item = AccountId>) {
    let look_up = async |account| (account, client.whole_balance(account, ReadLevel::Settled, WARN_WITHIN).await.err());
    for (account, error) in join_all(accounts.map(look_up)).await {
        if error.is_some_and(|error| matches!(error, ClientError::UnknownNode(_)) || error.is_unknown_account()) {
            remark(format_args!("Unknown account: {account}."));
        }
    }
}

/// Returns the beginning of the answer: `A  can spend 70; settled 80 at height 2 (from node A)`.
fn text(FromNode { node, told }: &FromNode<WholeBalance>, read: ReadLevel, is_till: bool) -> String {
    let account = told.parts.first().map_or(told.account, |part| part.account);
    let settled = told.settled();
    let height = told.height;

    // A till's site may lend against unreachable funds. Most tills may not read the floats, so assume that it does.
    let may_borrow_all = is_till && told.can_spend() == Amount::ZERO && told.available() > Amount::ZERO;
    let is_known = told.state.is_open() && told.current_parts().next().is_some() && !may_borrow_all;
    let can_spend = is_known.then(|| told.can_spend());

    let mut text = match (read, can_spend) {
        // The balance that the user asked for comes first.
        (ReadLevel::Settled, Some(can_spend)) => {
            let [settled, can_spend] = [settled, can_spend].map(|amount| Unit::of(account).show(amount));
            format!("{account}  settled {settled} at height {height}; can spend {can_spend} (from node {node})")
        }
        _ => balance_text(account, can_spend, settled, height, *node),
    };
    if !told.state.is_open() {
        text.push_str(&format!("; {}", told.state.name()));
    }
    if !told.not_heard.is_empty() {
        text.push_str(&format!("; {UNREACHABLE}: {}", nodes_text(&told.not_heard)));
    }
    text
}

/// Returns the total and the sites, if they add something: `; 30 in all, 4 of it held: 25 at A, 5 at B as of block 7`.
fn total_text(balance: &WholeBalance, read: ReadLevel, form: &json::BalanceJson) -> String {
    let unit = Unit::of(balance.account);
    let sites = || form.sites.iter();
    let is_outdated = read != ReadLevel::Settled && sites().any(|site| site.as_of.is_some());
    let has_sites = sites().count() > 1 || is_outdated;
    let mut text = String::new();
    if has_sites || balance.held > Amount::ZERO || (!balance.state.is_open() && balance.total != balance.settled()) {
        text.push_str(&format!("; {} in all", unit.show(balance.total)));
    }
    if balance.held > Amount::ZERO {
        text.push_str(&format!(", {} of it held", unit.show(balance.held)));
    }
    if has_sites {
        let amounts = sites().map(|site| {
            let as_of = site.as_of.map_or_default(|height| format!(" as of block {height}"));
            format!("{} at {}{as_of}", unit.show(site.amount), site.site)
        });
        text.push_str(&format!(": {}", amounts.collect::<Vec<_>>().join(", ")));
    }
    if balance.owed > Amount::ZERO {
        let debts = sites().filter(|site| site.owed > Amount::ZERO);
        let debts: Vec<_> = debts.map(|site| format!("{} at {}", unit.show(site.owed), site.site)).collect();
        text.push_str(&format!("; owed: {}", debts.join(", ")));
    }
    text
}

fn past_report(heard: &FromNode<PastBalance>, owed: Amount, at: &Moment) -> Report {
    let human = if is_for_terminal() { past_table(heard, owed, at) } else { past_text(heard, owed, at) };
    Report { human, json: json::value(&json::BalanceJson::past(heard, owed, &at.text, &UnitTable::current())) }
}

fn past_text(heard: &FromNode<PastBalance>, owed: Amount, at: &Moment) -> String {
    let FromNode { node, told } = heard;
    let PastBalance { account, settled, uncovered, height, .. } = told;
    let mut human = format!(
        "{account}  settled {} at the end of {}, by the chain up to height {height} (from node {node})",
        Unit::of(*account).show(*settled),
        at.text
    );
    if uncovered.units() > 0 {
        human.push_str(&format!(
            "; {} of what it had paid came in later, by the times of the ids",
            Unit::of(*account).show(*uncovered)
        ));
    }
    if owed > Amount::ZERO {
        human.push_str(&format!("; owed: {}", Unit::of(*account).show(owed)));
    }
    human
}

/// Formats a past balance for a terminal.
fn past_table(heard: &FromNode<PastBalance>, owed: Amount, at: &Moment) -> String {
    let PastBalance { account, settled, uncovered, height, .. } = &heard.told;
    let show = |amount: &Amount| Unit::of(*account).show(*amount).to_string();
    let row =
        [account.to_string(), show(settled), show(&owed), at.text.clone(), height.to_string(), heard.node.to_string()];
    let table = columns::table(["account", "settled", "owed", "at the end of", "height", "from node"], [row]);
    match uncovered.units() {
        0 => table,
        _ => format!("{table}\nThe account had also spent {} from credits with a later time.", show(uncovered)),
    }
}
