//! Measures the streaming calls of customers whose region has died, with `--advance-also` and without.
//!
//! A *call* is a hold and its charge, which a till orders with two payers: a plan and a pack account. All credits are
//! at the first site, which is killed, and the calls move to the second. Credits and the limit cover every call.

use std::cell::Cell;
use std::time::Duration;

use futures_util::future::try_join_all;
use futures_util::stream::iter;
use futures_util::{StreamExt as _, TryStreamExt as _};
use hdrhistogram::Histogram;
use serde_json::json;
use tokio::time::{Instant, sleep, sleep_until};

use crate::cli::CommandFailure;
use crate::cli::bench::RunBench;
use crate::cli::bench::accounts::{LoadAccounts, OPENING, float};
use crate::cli::bench::bank::{BankSettings, LocalBank};
use crate::cli::bench::expiry::{ORDERS_IN_FLIGHT, check};
use crate::cli::bench::report::{BenchReport, grouped, micros, time};
use crate::cli::bench::shared::{ROUND_TRIP, TIMEOUT};
use crate::cli::bench::usage::Usage;
use crate::cli::bench::verify::replay;
use crate::client::{Client, Order, OrderResult};
use crate::ledger::{ExpiryRule, Period, Term};
use crate::types::{AccountId, AccountList, Amount, NodeId};

/// The indexes of the site that dies, and of the site that serves its customers then.
const HOME: usize = 0;
const SURVIVOR: usize = 1;

/// The credits of a pack and of a full plan, and the limit of a debt. No run uses that much.
const CREDITS: u64 = 100_000;
/// The amounts that a call holds, and that it is charged.
const ESTIMATE: u64 = 5;
const USED: u64 = 3;

/// Number of customers whose calls are timed, and the pause between two calls of each.
const REGULARS: u32 = 100;
const PAUSE: Duration = Duration::from_millis(500);
/// Number of further customers who call at a time, to become debtors.
const DEBTORS_IN_FLIGHT: usize = 64;

/// Time limit for collecting all debts, and the pause between two looks at them.
const COLLECT_WITHIN: Duration = Duration::from_secs(600);
const POLL: Duration = Duration::from_millis(20);

struct Customer {
    plan: AccountId,
    packs: AccountId,
    /// The credits in the plan at first. Every second customer has none, and so pays with her pack.
    in_plan: u64,
    calls: Cell<u64>,
    charged: Cell<u64>,
}

struct Call {
    began: Instant,
    took: Duration,
    is_served: bool,
}

/// A client of a site, and the account to which its calls are paid.
struct Region {
    till: Client,
    revenue: AccountId,
}

/// A bank that sells credits. The first [`REGULARS`] of its customers are the regular ones.
struct Service {
    bank: LocalBank,
    has_setting: bool,
    customers: Vec<Customer>,
    calls_per_phase: u32,
}

pub(super) async fn measure(bench: &RunBench, report: &mut BenchReport) -> Result<(), CommandFailure> {
    for has_setting in [false, true] {
        let mut service = Service::start(bench, has_setting).await?;
        service.run(report).await?;
    }
    Ok(())
}

impl Service {
    /// Starts a bank, and waits until all its sites know the customers' credits.
    async fn start(bench: &RunBench, has_setting: bool) -> Result<Self, CommandFailure> {
        let settings = BankSettings {
            accounts: LoadAccounts::FEW,
            round_trip: ROUND_TRIP,
            advance: Some(CREDITS),
            advances_to_calls: has_setting,
            ..bench.bank_settings(bench.processes.unwrap_or(3))
        };
        let mut bank = LocalBank::start(settings).await?;
        let client = bank.client_of(HOME)?;
        let treasury = AccountId::of_node(bank.id(HOME));

        let rule = ExpiryRule::new("packs-", treasury);
        client
            .set_expiry_rule(ExpiryRule { after: Some(Term::new(1, Period::Year)), packs: true, ..rule }, TIMEOUT)
            .await?;

        let count = REGULARS as usize + if has_setting { bench.accounts.get() } else { 0 };
        let customers: Vec<_> = (0..count).map(|number| Customer::new(number, treasury.home())).collect();
        let sign_up = |customer| Customer::sign_up(customer, &client, treasury);
        iter(&customers).map(Ok).try_for_each_concurrent(ORDERS_IN_FLIGHT, sign_up).await?;
        settle(&mut bank).await?;

        let calls_per_phase = bench.seconds().div_duration_f64(PAUSE) as u32;
        Ok(Self { bank, has_setting, customers, calls_per_phase })
    }

    /// Takes the service through an outage, and reports each phase.
    async fn run(&mut self, report: &mut BenchReport) -> Result<(), CommandFailure> {
        let home = Region::of(&self.bank, HOME)?;
        let survivor = Region::of(&self.bank, SURVIVOR)?;
        let (regulars, others) = self.customers.split_at(REGULARS as usize);
        let mut rows = Rows { report, sites: self.bank.len(), has_setting: self.has_setting, ordinary: None };

        if self.has_setting {
            let phase = Phase::begin(&self.bank);
            let calls = home.serve_regularly(regulars, self.calls_per_phase).await?;
            rows.ordinary = Some(rows.add("ordinary", "at the customers' own region", &phase, &calls));
        }

        // The calls begin before the survivor can know of the death.
        self.bank.kill(HOME);
        let mut phase = Phase::begin(&self.bank);
        let dead = self.bank.id(HOME);
        let notice = async {
            self.bank.until(SURVIVOR, |status| !status.peers_up.contains(&dead)).await?;
            Ok(Instant::now())
        };
        let (calls, noticed) = tokio::try_join!(survivor.serve_regularly(regulars, self.calls_per_phase), notice)?;
        phase.timed_from = noticed;
        let setting = if self.has_setting { "with" } else { "without" };
        rows.add("region_down", &format!("their region is down, {setting} --advance-also"), &phase, &calls);
        if !self.has_setting {
            return Ok(());
        }

        let phase = Phase::begin(&self.bank);
        let first_calls = iter(others).map(|customer| survivor.serve(customer));
        let calls: Vec<_> = first_calls.buffer_unordered(DEBTORS_IN_FLIGHT).try_collect().await?;
        rows.add(
            "new_debtors",
            &format!("first calls of more customers, {DEBTORS_IN_FLIGHT} at a time"),
            &phase,
            &calls,
        );

        let debtors = survivor.count_debtors().await?;
        let phase = Phase::begin(&self.bank);
        let calls = survivor.serve_regularly(regulars, self.calls_per_phase).await?;
        rows.add("many_debtors", &format!("with {} debtors", grouped(debtors)), &phase, &calls);

        self.collect(&survivor, report).await
    }

    /// Restarts the dead site, and reports the time until nobody owes anything.
    async fn collect(&mut self, survivor: &Region, report: &mut BenchReport) -> Result<(), CommandFailure> {
        let debtors = survivor.count_debtors().await?;
        let began = Instant::now();
        self.bank.launch(HOME)?;
        while let left @ 1.. = survivor.count_debtors().await? {
            if began.elapsed() > COLLECT_WITHIN {
                return Err(CommandFailure::damage(format!("{left} of {debtors} debts were not collected")));
            }
            sleep(POLL).await;
        }
        let took = began.elapsed();

        let charged = self.check_books().await?;
        let text = format!(
            "failover  collected from {} debtors {} after their region's restart; the float is whole, and the books are right",
            grouped(debtors),
            time(took),
        );
        let json = json!({
            "workload": "failover", "phase": "collection", "sites": self.bank.len(), "advance_also": true,
            "debtors": debtors, "seconds": took.as_secs_f64(), "charged": charged, "verified": true,
        });
        report.add_result(&text, json);
        Ok(())
    }

    /// Checks that the chain conserves money, that the float is whole, and that each customer has paid exactly for her
    /// calls. Returns the sum of all charges.
    async fn check_books(&mut self) -> Result<u64, CommandFailure> {
        settle(&mut self.bank).await?;
        let chain = replay(&self.bank.client_of(HOME)?, self.bank.id(HOME), &mut |_| Ok(())).await?;
        let books = chain.bank();

        let expect = |accounts: &[AccountId], expected: u64| {
            let parts = accounts.iter().flat_map(|account| books.parts_of(*account));
            match parts.filter_map(|(part, _)| books.balance(part)).map(Amount::units).sum::<u64>() {
                total if total == expected => Ok(()),
                total => Err(CommandFailure::damage(format!("{accounts:?} should have {expected}, not {total}"))),
            }
        };
        expect(&[float(self.bank.id(SURVIVOR))], OPENING)?;
        for Customer { plan, packs, in_plan, charged, .. } in &self.customers {
            expect(&[*plan, *packs], in_plan + CREDITS - charged.get())?;
        }
        Ok(self.customers.iter().map(|customer| customer.charged.get()).sum())
    }
}

/// Waits until all logs are empty, and all sites have the last block.
async fn settle(bank: &mut LocalBank) -> Result<(), CommandFailure> {
    bank.client_of(HOME)?.settle(None, TIMEOUT).await?;
    let statuses = bank.wait_for_all(|status| status.log == Some(0)).await?;
    let height = statuses.iter().map(|status| status.height).max();
    bank.wait_for_all(|status| Some(status.height) >= height).await?;
    Ok(())
}

impl Customer {
    fn new(number: usize, home: NodeId) -> Self {
        let account = |kind| AccountId::new(&format!("{kind}-{number}"), home).expect("this name is valid");
        Self {
            plan: account("plan"),
            packs: account("packs"),
            in_plan: if number.is_multiple_of(2) { CREDITS } else { 0 },
            calls: Cell::new(0),
            charged: Cell::new(0),
        }
    }

    async fn sign_up(&self, client: &Client, treasury: AccountId) -> Result<(), CommandFailure> {
        for (account, credits) in [(self.plan, self.in_plan), (self.packs, CREDITS)] {
            check(client.send(&Order::open(account).within(TIMEOUT)).await)?;
            if credits > 0 {
                check(client.send(&Order::pay(treasury, account, Amount::new(credits)).within(TIMEOUT)).await)?;
            }
        }
        Ok(())
    }
}

impl Region {
    fn of(bank: &LocalBank, site: usize) -> Result<Self, CommandFailure> {
        Ok(Self { till: bank.client_of(site)?.till_at(bank.id(site)), revenue: AccountId::of_node(bank.id(site)) })
    }

    /// Serves `count` calls of each customer, which are spread evenly over time.
    async fn serve_regularly(&self, customers: &[Customer], count: u32) -> Result<Vec<Call>, CommandFailure> {
        let began = Instant::now();
        let serve_one = async |(customer, position): (&Customer, u32)| {
            let mut calls = Vec::new();
            for call in 0..count {
                sleep_until(began + PAUSE * position / REGULARS + PAUSE * call).await;
                calls.push(self.serve(customer).await?);
            }
            Ok::<_, CommandFailure>(calls)
        };
        Ok(try_join_all(customers.iter().zip(0..).map(serve_one)).await?.into_iter().flatten().collect())
    }

    /// Holds the estimate of a call, and charges the hold at once.
    async fn serve(&self, customer: &Customer) -> Result<Call, CommandFailure> {
        customer.calls.update(|calls| calls + 1);
        let reference = format!("call {}", customer.calls.get());
        let payers = AccountList::new([customer.plan, customer.packs]).expect("two accounts are a list");
        let hold = Order::hold(payers, self.revenue, Amount::new(ESTIMATE));

        let began = Instant::now();
        let hold = self.till.send(&hold.reference(&reference).within(TIMEOUT)).await?;
        let (OrderResult::Paid { .. }, Some(id)) = (hold.result(), hold.id) else {
            return Ok(Call { began, took: began.elapsed(), is_served: false });
        };

        let charge = Order::charge_hold(id, Amount::new(USED));
        check(self.till.send(&charge.reference(&reference).within(TIMEOUT)).await)?;
        customer.charged.update(|charged| charged + USED);
        Ok(Call { began, took: began.elapsed(), is_served: true })
    }

    async fn count_debtors(&self) -> Result<u64, CommandFailure> {
        Ok(self.till.debts(float(self.revenue.home()), None, 1, TIMEOUT).await?.told.debtors)
    }
}

/// The report of one bank's calls.
struct Rows<'a> {
    report: &'a mut BenchReport,
    sites: usize,
    has_setting: bool,
    /// The median of an ordinary call, once it is measured.
    ordinary: Option<Duration>,
}

/// The start of the calls of one row.
struct Phase {
    /// Calls that begin earlier count as served or not, but are not timed.
    timed_from: Instant,
    nodes: Vec<u32>,
    usage: Usage,
}

impl Phase {
    fn begin(bank: &LocalBank) -> Self {
        let nodes = bank.processes();
        Self { timed_from: Instant::now(), usage: Usage::of(&nodes), nodes }
    }
}

impl Rows<'_> {
    /// Reports the calls of a phase that has just ended. Returns their median.
    #[allow(clippy::cast_precision_loss, reason = "figures for people")]
    fn add(&mut self, name: &str, title: &str, phase: &Phase, calls: &[Call]) -> Duration {
        let covered = calls.len() as u64;
        let approved = calls.iter().filter(|call| call.is_served).count() as u64;
        let served = approved as f64 / covered as f64;
        let cpu_us = micros(Usage::of(&phase.nodes).since(&phase.usage).cpu) / covered;

        let mut times = Histogram::<u64>::new(3).expect("three digits are allowed");
        for call in calls.iter().filter(|call| call.began >= phase.timed_from) {
            times.record(micros(call.took)).expect("the histogram grows");
        }
        let [p50, p99] = [0.5, 0.99].map(|quantile| Duration::from_micros(times.value_at_quantile(quantile)));
        let ratio = self.ordinary.map(|ordinary| p50.div_duration_f64(ordinary));

        let text = format!(
            "failover  {title}: served {} of {} calls ({:.2} %), p50 {}{}, p99 {}",
            grouped(approved),
            grouped(covered),
            100.0 * served,
            time(p50),
            ratio.map_or_default(|ratio| format!(" ({ratio:.2} times the ordinary)")),
            time(p99),
        );
        let json = json!({
            "workload": "failover", "phase": name, "sites": self.sites, "advance_also": self.has_setting,
            "covered": covered, "approved": approved, "served": served,
            "call_us": { "p50": micros(p50), "p99": micros(p99) }, "p50_ratio": ratio, "cpu_us_per_call": cpu_us,
        });
        self.report.add_result(&text, json);
        p50
    }
}
