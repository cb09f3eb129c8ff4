//! `paxbank expire` and `paxbank refill`: set the end and the refill of an account.

use std::future::pending;
use std::time::Duration;

use clap::Args;
use tokio::time::timeout;

use super::state::ChangeArgs;
use crate::cli::commands::money::transfer::finished;
use crate::cli::commands::shared::sending::{Typed, TypedAmount, nothing_sent, parse_amount, send_change};
use crate::cli::moment::{Moment, OtherZone, Zone, moment};
use crate::cli::signals::Signals;
use crate::cli::{CommandFailure, Finished, remark};
use crate::client::{AccountChange, Client, Order, Outcome, ReadLevel, Receipt, Sweep};
use crate::ledger::{End, ExpiryRule, Period, Refill};
use crate::output::json::{self, ScheduleNotesJson};
use crate::output::render::{account_text, refill_text};
use crate::types::shell::paxbank;
use crate::types::{AccountId, NodeId, ShortName, Unit, UnitTable};

const EXPIRE_EXAMPLES: &str = "Examples:
  paxbank expire promo-7@A --on 2027-03-31          it can pay until the end of that day
  paxbank expire promo-7@A --on 2027-03-31T12:00
  paxbank expire gift-7@A --never";

const EXPIRE_NOTES: &str = "\
An expiry rule must cover the account (see paxbank expiry). Dates are in the time zone of that rule, unless you give
--zone. Setting a later date makes an expired account valid again. If its funds were already swept, the output shows
the command that refunds them.

Exit status: 0 success, 1 refused, 2 usage error, 3 no node reachable and nothing sent, 4 outcome unknown or not
settled in time: retry with the printed id in --id.";

const REFILL_EXAMPLES: &str = "Examples:
  paxbank refill plan-7@A --to 100 --from plans@A --every month                       from today on
  paxbank refill plan-7@A --to 100 --from plans@A --every month --start 2027-01-01    on the first of each month
  paxbank refill plan-7@A --to 1200 --from plans@A --every year --next 2027-02-01     nothing before that day
  paxbank refill today-7@A --to 20 --from credits-7@A --every day --up-to --zone Asia/Tokyo
  paxbank refill plan-7@A --stop";

const REFILL_NOTES: &str = "\
The first refill is made immediately. A change takes effect in the next period, because no period is paid twice. Use
--next to choose another time in either case. A changed refill keeps its time zone, its start and --up-to, unless
you give new ones. The next due time is printed on stderr, and by paxbank balance.

A monthly or yearly refill needs --zone if the offset in --start or --next puts that time on another date.

Exit status: 0 success, 1 refused, 2 usage error, 3 no node reachable and nothing sent, 4 outcome unknown or not
settled in time: retry with the printed id in --id.";

/// Sets, changes or removes the expiry date of an account.
#[derive(Args)]
#[command(before_long_help = EXPIRE_EXAMPLES, after_long_help = EXPIRE_NOTES)]
pub(in crate::cli) struct SetEnd {
    /// The account.
    pub(in crate::cli::commands) account: ShortName,
    /// The last date on which the account can pay, such as 2027-03-31, or the time at which it expires.
    #[arg(long, value_name = "DAY", value_parser = moment, required_unless_present = "never")]
    on: Option<Moment>,
    /// Remove the expiry date.
    #[arg(long, conflicts_with = "on")]
    never: bool,
    #[command(flatten)]
    zone: OtherZone,
    /// Ask only this site [default: the account's home site, or another if that is unavailable].
    #[arg(long, value_name = "NODE")]
    at: Option<NodeId>,
    #[command(flatten)]
    pub(in crate::cli::commands) change: ChangeArgs,
}

/// Tops an account up automatically every day, week, month or year.
#[derive(Args)]
#[command(before_long_help = REFILL_EXAMPLES, after_long_help = REFILL_NOTES)]
pub(in crate::cli) struct SetRefill {
    /// The account.
    pub(in crate::cli::commands) account: ShortName,
    /// The balance to which the account is topped up.
    #[arg(long, value_name = "TOTAL", value_parser = parse_amount, required_unless_present = "stop")]
    to: Option<TypedAmount>,
    /// The account that pays for the refills. It must have the same home site.
    #[arg(long, value_name = "ACCOUNT", required_unless_present = "stop")]
    from: Option<ShortName>,
    /// The period: day, week, month or year.
    #[arg(long, value_name = "PERIOD", required_unless_present = "stop")]
    every: Option<Period>,
    /// The start of any one period, such as 2027-01-01 or 2027-01-01T06:00 [default: today].
    #[arg(long, value_name = "DAY", value_parser = moment)]
    start: Option<Moment>,
    /// The date or time of the next refill, at most one period ahead. Without --start, a period starts then.
    #[arg(long, value_name = "DAY", value_parser = moment)]
    next: Option<Moment>,
    /// If the payer has insufficient funds, pay as much as it has. --up-to=false ends that.
    #[arg(long, value_name = "BOOL", num_args = 0..=1, require_equals = true, default_missing_value = "true")]
    up_to: Option<bool>,
    /// Stop the refills. The account keeps its balance.
    #[arg(long, conflicts_with_all = ["to", "from", "every", "start", "next", "up_to"])]
    stop: bool,
    #[command(flatten)]
    zone: OtherZone,
    #[command(flatten)]
    pub(in crate::cli::commands) change: ChangeArgs,
}

impl SetEnd {
    pub(in crate::cli::commands) async fn run(self) -> Result<Finished, CommandFailure> {
        let change = &self.change;
        let client = change.nodes.client()?;
        let left = change.deadline.start();
        let account = client.full_name(self.account, left()).await?;
        let (end, text) = end_of(&client, account, self.on.as_ref(), &self.zone, left()).await?;
        let old_day = last_day_of(&client, account, left()).await;

        let order = self.at.into_iter().fold(Order::expire(account, end), Order::<AccountChange>::at).within(left());
        let (finished, notes) = change.send(&client, order, &format!("{} {text}", account_text(account))).await?;
        if let (0, Some(day)) = (finished.status, old_day) {
            remark(format_args!("Before this command, {account} was valid through {day}."));
        }
        if notes.may_be_swept {
            remark(format_args!(
                "Until this change is settled, the home site of {account} may sweep it by its old expiry date. When \
                 the site is reachable again, repeat the command without --id and --reference to list any sweeps and \
                 how to refund them."
            ));
        }
        Ok(finished)
    }
}

/// Returns the last valid day of an account, if it has one and the caller can read it without delaying the change.
async fn last_day_of(client: &Client, account: AccountId, left: Duration) -> Option<String> {
    let within = (left / 4).min(Duration::from_secs(1));
    let balance = timeout(within, client.whole_balance(account, ReadLevel::Local, within)).await.ok()?.ok()?;
    balance.told.valid_through()
}

/// Returns the end for the last day or the time of an account, and its text. Without a `moment`, there is none.
pub(in crate::cli::commands) async fn end_of(
    client: &Client,
    account: AccountId,
    moment: Option<&Moment>,
    zone: &OtherZone,
    within: Duration,
) -> Result<(End, String), CommandFailure> {
    let Some(moment) = moment else { return Ok((End::Never, "never expires".to_owned())) };
    let rules = client.expiry_rules(within).await.map_err(nothing_sent)?;
    let zone = zone.or(&rule_of(&rules, account).map_or_default(|rule| rule.zone.clone()));
    let end_ms = zone.end(moment);
    Ok((End::At(end_ms), format!("expires {}", zone.end_text(end_ms))))
}

/// Returns the rule that covers an account.
pub(in crate::cli::commands) fn rule_of(rules: &[ExpiryRule], account: AccountId) -> Option<&ExpiryRule> {
    UnitTable::with_current(|units| ExpiryRule::covering(rules, units, account))
}

impl SetRefill {
    pub(in crate::cli::commands) async fn run(self) -> Result<Finished, CommandFailure> {
        let change = &self.change;
        let client = change.nodes.client()?;
        let left = change.deadline.start();
        let account = client.full_name(self.account, left()).await?;

        // These flags are absent only with `--stop`.
        let (Some(total), Some(source), Some(every)) = (&self.to, self.from, self.every) else {
            let what = format!("stop refilling {account}");
            let (finished, notes) = change.send(&client, Order::stop_refill(account).within(left()), &what).await?;
            if let Some(new) = notes.refill_moved_to {
                let stop = paxbank("refill").arg(new);
                remark(format_args!(
                    "{new} has replaced {account}, and is still refilled. To stop that: {stop} --stop"
                ));
            }
            return Ok(finished);
        };

        let source = client.full_name(source, left()).await?;
        let mut refill = Refill::new(source, total.read(&client, account, left(), pending::<()>()).await?, every);
        // This read waits for hung sites, and must leave time for the order.
        let old = client.refill_of(account, left() / 2).await.map_err(nothing_sent)?;
        let zone = self.zone.or(&old.as_ref().map_or_default(|old| old.zone.clone()));
        refill.zone = zone.bank_name()?;
        refill.start_ms = self.start.as_ref().map(|start| zone.of(start).0);
        refill.wanted_next_ms = self.next.as_ref().map(|next| zone.of(next).0);
        refill.up_to = self.up_to.unwrap_or(old.as_ref().is_some_and(|old| old.up_to));
        if matches!(every, Period::Month | Period::Year) {
            check_date("start", self.start.as_ref(), &zone, self.zone.is_given())?;
            check_date("next", self.next.as_ref(), &zone, self.zone.is_given())?;
        }

        let what = format!("refill {account} {}", refill_text(&refill));
        let (finished, notes) =
            change.send(&client, Order::refill(account, refill.clone()).within(left()), &what).await?;

        if finished.status == 0
            && let Some(old) = old.as_ref().map(refill_text).filter(|old| *old != refill_text(&refill))
        {
            remark(format_args!("The previous refill was {old}."));
        }
        if let Some(next_ms) = notes.next_refill_ms {
            let other_period = old.filter(|old| old.every != every && self.next.is_none() && old.next_ms < next_ms);
            let advice = other_period.map(|old| earlier_refill_text(account, &refill, old.next_ms, &zone));
            let next = zone.text(next_ms);
            remark(format_args!("the next refill is due at {next} ({}){}", zone.name(), advice.unwrap_or_default()));
        }
        Ok(finished)
    }
}

/// Returns the date in `zone` of a time with its own zone or offset, if that is not the date which the user has written.
pub(in crate::cli::commands) fn other_date(moment: &Moment, zone: &Zone) -> Option<String> {
    let time = zone.text(zone.of(moment).0);
    time.split(' ').next().filter(|date| !moment.text.starts_with(date)).map(str::to_owned)
}

/// Fails if a time falls on another date in the refill's zone, whose calendar counts, and the user has not named a zone.
fn check_date(flag: &str, moment: Option<&Moment>, zone: &Zone, is_zone_given: bool) -> Result<(), CommandFailure> {
    let Some((moment, date)) = moment.and_then(|moment| Some((moment, other_date(moment, zone)?))) else {
        return Ok(());
    };

    let name = zone.name();
    let fact = format!("--{flag} {} is on {date} in {name}, the time zone of this refill", moment.text);
    if is_zone_given {
        remark(format_args!("{fact}, so its periods follow that date."));
        return Ok(());
    }
    Err(CommandFailure::usage(format!(
        "{fact}, so its periods would follow that date. Add the zone of your calendar, such as --zone Europe/Berlin, \
         or confirm the date with --zone {name}."
    )))
}

/// Returns the advice for a refill with a new period, whose old one was paid until `paid_until_ms`.
fn earlier_refill_text(account: AccountId, refill: &Refill, paid_until_ms: u64, zone: &Zone) -> String {
    let command = paxbank("refill").arg(account).option("to", Unit::of(account).typed(refill.total));
    let command = command.option("from", refill.source).option("every", refill.every.name());
    let paid_until = zone.text(paid_until_ms);
    let day = paid_until.trim_end_matches(" 00:00:00");
    format!(". The old period is paid until {day}. To go on from there: {}", command.option("next", day))
}

impl ChangeArgs {
    async fn send(
        &self,
        client: &Client,
        order: Order<AccountChange>,
        what: &str,
    ) -> Result<(Finished, ScheduleNotesJson), CommandFailure> {
        let order = self.apply(order);
        let account = order.legs.account.whole();
        let mut signals = Signals::new()?;
        let (id, result) = send_change(client, &order, Typed::CommandLine, signals.next()).await?;

        let sweeps = result.iter().flat_map(|receipt| &receipt.swept);
        let advice: String = sweeps.map(|sweep| "\n".to_owned() + &sweep_text(account, sweep)).collect();
        let notes = match &result {
            Ok(Receipt { outcome: Outcome::Approved(approval), .. }) => {
                ScheduleNotesJson::read(client, &order, approval.height.is_some()).await
            }
            _ => ScheduleNotesJson::default(),
        };
        let mut finished = finished(what, id, account, order.wait, result, Typed::CommandLine)?;
        if let Some(report) = &mut finished.report {
            report.human.push_str(&advice);
            for (name, note) in json::value(&notes).as_object().into_iter().flatten() {
                report.json[name] = note.clone();
            }
        }
        Ok((finished, notes))
    }
}

/// Returns a line about money that was taken from an expired account.
pub(in crate::cli::commands) fn sweep_text(account: AccountId, &Sweep { id, to, amount, .. }: &Sweep) -> String {
    let amount = Unit::of(account).show(amount);
    let refund = paxbank("refund").arg(id).option("reference", format_args!("back-{id}"));
    format!("{amount} went to {to} when the account expired. To refund it: {refund}")
}
