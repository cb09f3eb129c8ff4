//! Measures how long a home takes for many accounts that are due at one moment, and what that does to its sales.

use std::time::Duration;

use futures_util::stream::iter;
use futures_util::{StreamExt as _, TryStreamExt as _};
use serde_json::json;
use tokio::time::{Instant, sleep};

use super::accounts::{GIFT_BALANCE, GIFT_PREFIX, LoadAccounts};
use super::bank::{BankSettings, LocalBank};
use super::load::Tally;
use super::report::{BenchReport, grouped, micros, time};
use super::target::Target;
use super::workloads::Callers;
use super::{RunBench, Workload};
use crate::cli::{CommandFailure, remark};
use crate::client::{Client, Order, ReadLevel};
use crate::ledger::{End, ExpiryRule, Wait};
use crate::types::AccountId;
use crate::wire::wall_clock_ms;

/// Number of ends that are being set at a time.
const ENDS_IN_FLIGHT: usize = 512;

/// Time limit for a request, and for all sweeps. It is also the grace while the ends are set.
const WITHIN: Duration = Duration::from_secs(6 * 3_600);

/// Pause between two looks at the swept money.
const POLL: Duration = Duration::from_millis(100);

pub(super) async fn sweep(bench: &RunBench, report: &mut BenchReport) -> Result<(), CommandFailure> {
    if bench.nodes.is_some() {
        return Err(CommandFailure::usage("expiry starts nodes of its own; leave out --nodes"));
    }
    let settings = bench.bank_settings(bench.processes.unwrap_or(3));
    let accounts = LoadAccounts { gifts: bench.due.get(), ..settings.accounts };
    let bank = LocalBank::start(BankSettings { accounts, ..settings }).await?;
    let home = bank.id(0);
    let target = Target::own(bank, 1)?;
    let client = &target.client;
    let rest = AccountId::new("empty", home).expect("each home has this account");
    let mut rule = ExpiryRule::new(GIFT_PREFIX, rest);
    rule.grace_ms = crate::client::millis(WITHIN);
    client.set_expiry_rule(rule.clone(), WITHIN).await?;
    remark(format_args!("setting the ends of {} accounts", grouped(accounts.gifts as u64)));
    iter(accounts.gifts_at(home)).map(Ok).try_for_each_concurrent(ENDS_IN_FLIGHT, |gift| expire(client, gift)).await?;
    client.settle(None, WITHIN).await?;

    let size = bench.sizes(Workload::Expiry)[0];
    let callers = Callers::start(bench, &target, Wait::Local, size);
    callers.measure(&target, async { sleep(bench.seconds()).await }).await;
    let (before, _) = callers.stop().await?;

    // Without the grace, all accounts are due at once.
    rule.grace_ms = 0;
    let mut swept = Ok(());
    let callers = Callers::start(bench, &target, Wait::Local, size);
    let sweep_all = async { swept = wait_for_sweeps(client, rule, accounts.gifts as u64 * GIFT_BALANCE).await };
    let (_, _, took) = callers.measure(&target, sweep_all).await;
    let (during, _) = callers.stop().await?;
    swept?;

    let p99 = |tally: &Tally| Duration::from_nanos(tally.calls.value_at_quantile(0.99));
    let ratio = p99(&during).div_duration_f64(p99(&before));
    let text = format!(
        "expiry    {:<7} {} accounts swept in {}; p99 of sales {} before, {} meanwhile: {ratio:.2} times",
        bench.store.name(),
        grouped(accounts.gifts as u64),
        time(took),
        time(p99(&before)),
        time(p99(&during)),
    );
    let json = json!({
        "workload": "expiry", "store": bench.store.name(), "accounts": accounts.gifts, "seconds": took.as_secs_f64(),
        "p99_before_us": micros(p99(&before)), "p99_during_us": micros(p99(&during)), "p99_ratio": ratio,
        "sales_before": before.approved, "sales_during": during.approved,
    });
    report.add_result(&text, json);
    Ok(())
}

async fn expire(client: &Client, gift: AccountId) -> Result<(), CommandFailure> {
    match client.send(&Order::expire(gift, End::At(wall_clock_ms())).at(gift.home()).within(WITHIN)).await {
        Ok(receipt) if receipt.is_approved() => Ok(()),
        other => Err(CommandFailure::usage(format!("{gift} got no end: {other:?}"))),
    }
}

/// Sets the rule, and waits until the chain has all money of the expired accounts in its account.
async fn wait_for_sweeps(client: &Client, rule: ExpiryRule, total: u64) -> Result<(), CommandFailure> {
    let rest = rule.rest_to;
    let began = Instant::now();
    client.set_expiry_rule(rule, WITHIN).await?;
    while client.whole_balance(rest, ReadLevel::Settled, WITHIN).await?.told.settled().units() < total {
        if began.elapsed() > WITHIN {
            return Err(CommandFailure::usage("the accounts were not swept in time"));
        }
        sleep(POLL).await;
    }
    Ok(())
}
