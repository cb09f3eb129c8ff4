//! Measures payments of customers who shop at several sites, 40 ms apart. How often can a site approve a payment alone?
//!
//! For comparison, the same payments are decided by a single home that all sites ask, and by a counter in a Redis at
//! the first site.
//!
//! Each customer gets a wage at the first site and spends it gradually: mostly there, and sometimes for several days at
//! another site. An answer that needs another site takes at least one round trip. So each faster answer comes from one
//! site alone.

use std::cell::RefCell;
use std::f64::consts::TAU;
use std::path::PathBuf;
use std::rc::Rc;
use std::time::Duration;

use futures_util::future::join_all;
use hdrhistogram::Histogram;
use serde_json::json;
use tokio::io::{AsyncBufReadExt as _, AsyncWriteExt as _, BufReader};
use tokio::task::spawn_local;
use tokio::time::{Instant, sleep};

use super::accounts::LoadAccounts;
use super::bank::{BankSettings, LocalBank};
use super::report::{BenchReport, grouped, time};
use super::workloads::extend_while;
use super::{BenchStore, RunBench};
use crate::cli::{CommandFailure, remark};
use crate::client::{Client, Order};
use crate::platform::sockets::{LocalStream, connect_local};
use crate::types::entropy::Entropy;
use crate::types::{AccountId, Amount};

pub(super) const ROUND_TRIP: Duration = Duration::from_millis(40);
const CUSTOMERS: usize = 300;
/// Pause between two payments of a customer. It represents some hours, and leaves time for transfers between sites.
const PAUSE: Duration = Duration::from_millis(250);
/// Number of payments in a month. After the first month, the money is at the sites where it is spent.
const PAYMENTS_A_MONTH: u32 = 48;
const WAGE: u64 = 3_000;
/// Average number of consecutive payments at the first site, and then at another one.
const STAYS_AT_HOME: f64 = 30.0;
const STAYS_AWAY: f64 = 5.0;
pub(super) const TIMEOUT: Duration = Duration::from_secs(30);

/// The system that decides payments.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Decider {
    Sites,
    OneHome,
    Redis,
}

/// Results of the measured payments.
struct PaymentTally {
    /// Latencies of the approved payments, in nanoseconds.
    answers: Histogram<u64>,
    refused: u64,
}

/// The shops at all sites, which the simulated customers share.
struct Shop {
    by: Decider,
    /// For each site, a client that only uses the site's node, and the account of the shop there.
    sites: Vec<(Client, AccountId)>,
    redis: Option<PathBuf>,
    /// `None` outside the measured time.
    tally: RefCell<Option<PaymentTally>>,
}

pub(super) async fn customers(bench: &RunBench, report: &mut BenchReport) -> Result<(), CommandFailure> {
    if bench.nodes.is_some() {
        return Err(CommandFailure::usage("shared starts nodes of its own, some way apart; leave out --nodes"));
    }
    let sites = bench.processes.unwrap_or(3);
    if sites < 3 {
        return Err(CommandFailure::usage("shared needs --processes 3 or 5"));
    }
    let mut deciders = vec![Decider::Sites, Decider::OneHome];
    match std::process::Command::new("redis-server").arg("--version").output() {
        Ok(_) => deciders.push(Decider::Redis),
        Err(_) => remark("there is no redis-server here to compare with"),
    }
    for by in deciders {
        let store = if by == Decider::Redis { BenchStore::Redis } else { bench.store };
        let settings =
            BankSettings { accounts: LoadAccounts::FEW, store, round_trip: ROUND_TRIP, ..bench.bank_settings(sites) };
        let bank = LocalBank::start(settings).await?;
        let tally = measure(bench, &bank, by).await?;
        report_tally(report, by, sites, &tally);
    }
    Ok(())
}

/// Opens the customers' accounts, lets them shop for a month as a warm-up, and then measures their payments.
async fn measure(bench: &RunBench, bank: &LocalBank, by: Decider) -> Result<PaymentTally, CommandFailure> {
    let site = |index| Ok((bank.client_of(index)?, AccountId::of_node(bank.id(index))));
    let sites = (0..bank.len()).map(site).collect::<Result<Vec<_>, CommandFailure>>()?;
    let (client, treasury) = sites[0].clone();

    let accounts = (0..CUSTOMERS).filter_map(|number| AccountId::new(&format!("c{number}"), treasury.home()).ok());
    let accounts: Vec<_> = accounts.collect();
    let open = async |account: &AccountId| client.send(&Order::open(*account).settled().within(TIMEOUT)).await;
    for opened in join_all(accounts.iter().map(open)).await {
        opened?;
    }

    let shop = Rc::new(Shop { by, sites, redis: bank.redis_socket(), tally: RefCell::new(None) });
    let mut entropy = Entropy::from_seed(1);
    let customers: Vec<_> =
        accounts.into_iter().map(|account| spawn_local(run_customer(shop.clone(), account, entropy.split()))).collect();
    sleep(PAUSE * PAYMENTS_A_MONTH).await;

    // The customers record their payments only while there is a tally, so the warm-up is not counted.
    let answers = super::load::latency_histogram();
    *shop.tally.borrow_mut() = Some(PaymentTally { answers, refused: 0 });
    sleep(bench.seconds()).await;
    let is_empty = || shop.tally.borrow().as_ref().is_some_and(|tally| tally.answers.is_empty());
    extend_while(|| is_empty() && customers.iter().all(|customer| !customer.is_finished())).await;
    let tally = shop.tally.borrow_mut().take();

    // A customer ends by itself only with an error.
    for customer in customers {
        match customer.is_finished() {
            true => {
                customer.await.map_err(|error| CommandFailure::usage(format!("a customer ended badly: {error}")))??
            }
            false => customer.abort(),
        }
    }

    tally
        .filter(|tally| !tally.answers.is_empty())
        .ok_or_else(|| CommandFailure::usage("no payment was answered in the time measured"))
}

/// Simulates a customer until the task is aborted.
async fn run_customer(shop: Rc<Shop>, account: AccountId, mut entropy: Entropy) -> Result<(), CommandFailure> {
    let mut redis = match &shop.redis {
        Some(socket) if shop.by == Decider::Redis => {
            Some(BufReader::new(connect_local(socket).await.map_err(redis_failure)?))
        }
        _ => None,
    };

    let mut site_index = 0;
    let mut payments_left_here = exponential(&mut entropy, STAYS_AT_HOME);
    // Customers begin at different days of the month.
    let mut day_of_month = u32::try_from(entropy.below(PAYMENTS_A_MONTH.into())).unwrap_or_default();
    let rest_of_wage = WAGE * u64::from(PAYMENTS_A_MONTH - day_of_month) / u64::from(PAYMENTS_A_MONTH);
    shop.pay_wage(account, rest_of_wage, &mut redis).await?;
    sleep(PAUSE.mul_f64(fraction(&mut entropy))).await;

    loop {
        day_of_month += 1;
        if day_of_month == PAYMENTS_A_MONTH {
            day_of_month = 0;
            shop.pay_wage(account, WAGE, &mut redis).await?;
        }

        // A stay at home is followed by one at a random other site, and then the customer returns.
        payments_left_here -= 1.0;
        if payments_left_here < 0.0 {
            let others = shop.sites.len() as u64 - 1;
            site_index =
                if site_index == 0 { 1 + usize::try_from(entropy.below(others)).unwrap_or_default() } else { 0 };
            payments_left_here = exponential(&mut entropy, if site_index == 0 { STAYS_AT_HOME } else { STAYS_AWAY });
        }

        let began = Instant::now();
        let approved = shop.pay(account, site_index, price(&mut entropy), &mut redis).await?;
        let took = began.elapsed();

        if let Some(tally) = shop.tally.borrow_mut().as_mut() {
            match approved {
                true => tally.answers.saturating_record(u64::try_from(took.as_nanos()).unwrap_or(u64::MAX)),
                false => tally.refused += 1,
            }
        }

        sleep(PAUSE.saturating_sub(took)).await;
    }
}

/// A customer's connection to the Redis; `None` if the bank decides.
type Redis = Option<BufReader<LocalStream>>;

impl Shop {
    async fn pay_wage(&self, account: AccountId, amount: u64, redis: &mut Redis) -> Result<(), CommandFailure> {
        if redis.is_some() {
            return change_counter(redis, &format!("INCRBY {account} {amount}\r\n")).await.map(drop);
        }
        let (client, treasury) = &self.sites[0];
        client.send(&Order::pay(*treasury, account, Amount::new(amount)).within(TIMEOUT)).await?;
        Ok(())
    }

    /// Pays in a shop. Returns true if the payment was approved. If another site decides, this simulates the time for
    /// the way there and back.
    async fn pay(
        &self,
        account: AccountId,
        site_index: usize,
        amount: u64,
        redis: &mut Redis,
    ) -> Result<bool, CommandFailure> {
        let (client, shop) = &self.sites[if self.by == Decider::Sites { site_index } else { 0 }];
        let one_way = if self.by == Decider::Sites || site_index == 0 { Duration::ZERO } else { ROUND_TRIP / 2 };
        travel(one_way).await;
        let approved = if redis.is_some() {
            let covers = change_counter(redis, &format!("DECRBY {account} {amount}\r\n")).await? >= 0;
            if !covers {
                change_counter(redis, &format!("INCRBY {account} {amount}\r\n")).await?;
            }
            covers
        } else {
            let sale = Order::pay(account, *shop, Amount::new(amount)).at(shop.home()).within(TIMEOUT);
            client.send(&sale).await?.is_approved()
        };
        travel(one_way).await;
        Ok(approved)
    }
}

/// Waits for the way between two sites. A timer of zero would wait for the next millisecond.
async fn travel(one_way: Duration) {
    if !one_way.is_zero() {
        sleep(one_way).await;
    }
}

/// Changes a counter in the Redis, and returns its new value.
async fn change_counter(redis: &mut Redis, command: &str) -> Result<i64, CommandFailure> {
    let Some(stream) = redis else { return Ok(0) };
    stream.write_all(command.as_bytes()).await.map_err(redis_failure)?;
    let mut line = String::new();
    stream.read_line(&mut line).await.map_err(redis_failure)?;
    line.trim_start_matches(':').trim().parse().map_err(|_| CommandFailure::usage(format!("the Redis says {line:?}")))
}

fn redis_failure(error: std::io::Error) -> CommandFailure {
    CommandFailure::usage(format!("the Redis is gone: {error}"))
}

#[allow(clippy::cast_precision_loss, reason = "a random number for a load")]
pub(super) fn fraction(entropy: &mut Entropy) -> f64 {
    (entropy.below(1 << 52) + 1) as f64 / (1_u64 << 52) as f64
}

fn exponential(entropy: &mut Entropy, mean: f64) -> f64 {
    -mean * fraction(entropy).ln()
}

/// Returns a random price. Most prices are small and a few are large: log-normal with an average of 60.
#[allow(clippy::cast_possible_truncation, clippy::cast_sign_loss, reason = "a price")]
pub(super) fn price(entropy: &mut Entropy) -> u64 {
    // The Box-Muller transform makes a normally distributed number of two uniform ones.
    let normal = (-2.0 * fraction(entropy).ln()).sqrt() * (TAU * fraction(entropy)).cos();
    (3.6 + normal).exp().max(1.0) as u64
}

#[allow(clippy::cast_precision_loss, reason = "figures for people")]
fn report_tally(report: &mut BenchReport, by: Decider, sites: usize, PaymentTally { answers, refused }: &PaymentTally) {
    let limit = u64::try_from(ROUND_TRIP.as_nanos()).unwrap_or(u64::MAX);
    let alone = answers.count_between(0, limit - 1) as f64 / answers.len() as f64;
    let at = |quantile| Duration::from_nanos(answers.value_at_quantile(quantile));
    let (name, how) = match by {
        Decider::Sites => ("sites", "each site has a part of the money"),
        Decider::OneHome => ("one home", "all sites ask the first"),
        Decider::Redis => ("redis", "all sites ask a Redis at the first"),
    };
    let text = format!(
        "shared    {sites} sites, {} apart; {how}: {:.1} % of {} payments approved without another site, p50 {}, p90 {}, p99 {}; {refused} refused",
        time(ROUND_TRIP),
        100.0 * alone,
        grouped(answers.len()),
        time(at(0.5)),
        time(at(0.9)),
        time(at(0.99)),
    );
    let micros = |quantile| answers.value_at_quantile(quantile) / 1_000;
    let json = json!({
        "workload": "shared", "by": name, "sites": sites, "round_trip_ms": ROUND_TRIP.as_millis(), "approved": answers.len(),
        "refused": refused, "alone": alone, "call_us": { "p50": micros(0.5), "p90": micros(0.9), "p99": micros(0.99) },
    });
    report.add_result(&text, json);
}
