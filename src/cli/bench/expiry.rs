//! Measures how long a home takes for many accounts that are due at one moment, and what that does to its sales.

use std::time::Duration;

use futures_util::stream::iter;
use futures_util::{StreamExt as _, TryStreamExt as _};
use serde_json::json;
use tokio::time::{Instant, sleep, sleep_until};

use super::accounts::{GIFT_BALANCE, GIFT_PREFIX, LoadAccounts};
use super::bank::{BankSettings, LocalBank};
use super::load::Tally;
use super::report::{BenchReport, grouped, micros, time};
use super::target::Target;
use super::workloads::Callers;
use super::{RunBench, Workload};
use crate::cli::{CommandFailure, remark};
use crate::client::{AccountChange, Order, OrderError, ReadLevel, Receipt, millis};
use crate::ledger::{End, ExpiryRule, Period, Refill, Wait};
use crate::types::{AccountId, Amount};
use crate::wire::wall_clock_ms;

/// Number of orders that prepare a measurement at a time.
pub(super) const ORDERS_IN_FLIGHT: usize = 1_000;

/// Time limit for a request, and for all work. It is also the grace while the ends are set.
const WITHIN: Duration = Duration::from_hours(6);

/// Pause between two looks at the moved money.
const POLL: Duration = Duration::from_millis(100);

/// A bank whose gift cards are refilled, and then expire.
struct DueBank<'a> {
    bench: &'a RunBench,
    target: Target,
    accounts: LoadAccounts,
    /// The account that pays the refills, and gets the rest. It begins empty.
    pool: AccountId,
}

pub(super) async fn refill_and_sweep(bench: &RunBench, report: &mut BenchReport) -> Result<(), CommandFailure> {
    if bench.nodes.is_some() {
        return Err(CommandFailure::usage("expiry starts nodes of its own; leave out --nodes"));
    }
    let settings = bench.bank_settings(bench.processes.unwrap_or(3));
    let accounts = LoadAccounts { gifts: bench.due.get(), ..settings.accounts };
    let nodes = LocalBank::start(BankSettings { accounts, ..settings }).await?;
    let home = nodes.id(0);
    let pool = AccountId::new("empty", home).expect("each home has this account");
    let bank = DueBank { bench, target: Target::own(nodes, 1)?, accounts, pool };
    let refilled = accounts.gifts as u64 * GIFT_BALANCE;

    // The refills wait for the money of the pool. A new rule has the home look at all of them at once.
    let refill = Refill::new(pool, Amount::new(2 * GIFT_BALANCE), Period::Year);
    bank.set_all("refills", |gift| Order::refill(gift, refill.clone())).await?;
    let refill_all = async {
        let funds = Order::pay(AccountId::of_node(home), pool, Amount::new(refilled)).settled().within(WITHIN);
        check(bank.target.client.send(&funds).await)?;
        bank.set_rule_and_wait(WITHIN, 0).await
    };
    bank.measure("refilled", refill_all, report).await?;

    // Without the grace, all accounts are due at once.
    let end = End::At(wall_clock_ms().saturating_sub(60_000));
    bank.set_all("ends", |gift| Order::expire(gift, end).at(home)).await?;
    bank.measure("swept", bank.set_rule_and_wait(Duration::ZERO, 2 * refilled), report).await
}

impl DueBank<'_> {
    /// Sends an order for each gift card, and settles them.
    async fn set_all(
        &self,
        what: &str,
        order: impl Fn(AccountId) -> Order<AccountChange>,
    ) -> Result<(), CommandFailure> {
        remark(format_args!("setting the {what} of {} accounts", grouped(self.accounts.gifts as u64)));
        let client = &self.target.client;
        let orders = self.accounts.gifts_at(self.pool.home()).map(|gift| order(gift).within(WITHIN));
        let send = |order: Order<AccountChange>| async move { check(client.send(&order).await) };
        iter(orders).map(Ok).try_for_each_concurrent(ORDERS_IN_FLIGHT, send).await?;
        client.settle(None, WITHIN).await?;
        Ok(())
    }

    /// Sets the expiry rule, and waits until the pool has this settled balance.
    async fn set_rule_and_wait(&self, grace: Duration, balance: u64) -> Result<(), CommandFailure> {
        let client = &self.target.client;
        let began = Instant::now();
        let rule = ExpiryRule { grace_ms: millis(grace), ..ExpiryRule::new(GIFT_PREFIX, self.pool) };
        client.set_expiry_rule(rule, WITHIN).await?;
        while client.whole_balance(self.pool, ReadLevel::Settled, WITHIN).await?.told.settled().units() != balance {
            if began.elapsed() > WITHIN {
                return Err(CommandFailure::usage("the work that is due was not done in time"));
            }
            sleep(POLL).await;
        }
        Ok(())
    }

    /// Measures sales before and during the `work`, and reports both.
    async fn measure(
        &self,
        done: &str,
        work: impl Future<Output = Result<(), CommandFailure>>,
        report: &mut BenchReport,
    ) -> Result<(), CommandFailure> {
        let Self { bench, target, accounts, .. } = self;
        let size = bench.sizes(Workload::Expiry)[0];
        let callers = Callers::start(bench, target, Wait::Local, size);
        callers.measure(target, async { sleep(bench.seconds()).await }).await;
        let (before, _) = callers.stop().await?;

        let mut took = Ok(Duration::ZERO);
        let timed_work = async {
            let began = Instant::now();
            took = work.await.map(|()| began.elapsed());
            // Little work may be done before a single sale is.
            sleep_until(began + bench.seconds()).await;
        };
        let callers = Callers::start(bench, target, Wait::Local, size);
        callers.measure(target, timed_work).await;
        let (during, _) = callers.stop().await?;
        let took = took?;

        let p99 = |tally: &Tally| Duration::from_nanos(tally.calls.value_at_quantile(0.99));
        let ratio = p99(&during).div_duration_f64(p99(&before));
        let text = format!(
            "expiry    {:<7} {} accounts {done} in {}; p99 of sales {} before, {} meanwhile: {ratio:.2} times",
            bench.store.name(),
            grouped(accounts.gifts as u64),
            time(took),
            time(p99(&before)),
            time(p99(&during)),
        );
        let json = json!({
            "workload": "expiry", "work": done, "store": bench.store.name(), "accounts": accounts.gifts,
            "seconds": took.as_secs_f64(), "p99_before_us": micros(p99(&before)), "p99_during_us": micros(p99(&during)),
            "p99_ratio": ratio, "sales_before": before.approved, "sales_during": during.approved,
        });
        report.add_result(&text, json);
        Ok(())
    }
}

pub(super) fn check(result: Result<Receipt, OrderError>) -> Result<(), CommandFailure> {
    match result {
        Ok(receipt) if receipt.is_approved() => Ok(()),
        other => Err(CommandFailure::usage(format!("an order for the measurement has failed: {other:?}"))),
    }
}
