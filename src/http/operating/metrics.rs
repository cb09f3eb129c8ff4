//! The metrics of a node for Prometheus.

mod due;
mod shops;
mod warnings;

use std::fmt;
use std::path::PathBuf;
use std::time::Duration;

use actix_web::http::header::ContentType;
use actix_web::{HttpResponse, get, web};
use futures_util::future::join3;
use prometheus_client::collector::Collector;
use prometheus_client::encoding::{DescriptorEncoder, MetricEncoder, NoLabelSet, text};
use prometheus_client::metrics::MetricType;
use prometheus_client::registry::Registry;
use tokio::sync::Mutex;
use tokio::time::{Instant, timeout};

use crate::actors::shared::counts::{Buckets, ENDS, HistogramValues, LATENCIES_MS, SYNCS_US};
use crate::http::ServerState;
use crate::http::Watched;
use crate::http::callers::clients::HttpCaller;
use crate::http::requests::answer::{Problem, Problems};
use crate::ledger::{DebtsPage, LimitUse, SiteAllowance};
use crate::node::monitor::{Hindrance, Monitor, NO_INDEX, SUSPENDED_STATE};
use crate::store::room::free_bytes;
use crate::types::{ClientName, Height};
use crate::wire::access::Access;
use crate::wire::client::{State, Status};
use crate::wire::wall_clock_ms;

/// Returns the metrics of the node for Prometheus.
#[utoipa::path(
    tag = "monitoring",
    responses(
        (status = 200, description = "The metrics in the OpenMetrics format.", body = String, content_type = "application/openmetrics-text"),
        Problems,
    )
)]
#[get("/metrics")]
pub(in crate::http) async fn get_metrics(
    caller: HttpCaller,
    server_state: web::Data<ServerState>,
) -> Result<HttpResponse, Problem> {
    let mut numbers = server_state.metrics.read().await.map_err(|error| Problem::busy(error.to_string()))?;
    if !caller.can_read_all() {
        // If a single payment is unsettled, or one more than before, this is its amount.
        let is_public = |line: &&str| {
            ![UNSETTLED_AMOUNT, SUPPLY, FLOATS, SITE_FLOATS, SITE_DAILY, SITE_CASH]
                .iter()
                .any(|name| line.contains(name))
        };
        numbers = numbers.split_inclusive('\n').filter(is_public).collect();
    }
    let kind = ContentType("application/openmetrics-text; version=1.0.0; charset=utf-8".parse().expect("a media type"));
    Ok(HttpResponse::Ok().content_type(kind).body(numbers))
}

/// The metric that reveals amounts of accounts.
const UNSETTLED_AMOUNT: &str = "unsettled_amount";

/// The metric that reveals the totals of the bank.
const SUPPLY: &str = "supply_amount";

/// The beginnings of the metrics that reveal the balances of floats.
const FLOATS: &str = "paxbank_float_";
const SITE_FLOATS: &str = "paxbank_site_float_";

/// The beginning of the metrics that reveal the turnover of limited sites.
const SITE_DAILY: &str = "paxbank_site_daily_";

/// The metric that reveals a bound of a shop's account `cash`.
const SITE_CASH: &str = "site_cash_low";

/// The time for which metrics are cached: any number of monitors cause one request to the node.
const CACHE_TIME: Duration = Duration::from_secs(1);

/// The timeout for metrics that need the store. They are left out if it does not answer, for example because its disk
/// is full, which monitors must still be able to see.
const STORE_TIMEOUT: Duration = Duration::from_secs(2);

/// Reads the metrics of a node, and caches them.
pub(in crate::http) struct Metrics {
    pub(in crate::http) monitor: Watched,
    disks: Vec<PathBuf>,
    access: Option<Access>,
    last: Mutex<Option<(Instant, String)>>,
}

impl Metrics {
    pub(in crate::http) fn new(monitor: Watched, disks: Vec<PathBuf>, access: Option<Access>) -> Self {
        Self { monitor, disks, access, last: Mutex::default() }
    }

    async fn read(&self) -> Result<String, fmt::Error> {
        let mut last = self.last.lock().await;
        if let Some((_, numbers)) = last.as_ref().filter(|(since, _)| since.elapsed() < CACHE_TIME) {
            return Ok(numbers.clone());
        }
        let mut registry = Registry::with_prefix("paxbank");
        registry
            .register_collector(Box::new(Numbers::read(&(self.monitor)(), &self.disks, self.chain_readers()).await));
        let mut numbers = String::new();
        text::encode(&mut numbers, &registry)?;
        *last = Some((Instant::now(), numbers.clone()));
        Ok(numbers)
    }

    /// Returns the clients that the access file allows to read the chain, each with the last block that it has.
    fn chain_readers(&self) -> Vec<(ClientName, Height)> {
        let Some(access) = &self.access else { return Vec::new() };
        let credentials = access.now();
        let clients = credentials.rights().into_iter().flat_map(|rights| &rights.clients);
        let readers = clients.filter(|(_, grants)| grants.may_read_all());
        readers.map(|(name, _)| (*name, access.followers().height(*name))).collect()
    }
}

/// The metrics of a node at one moment.
struct Numbers {
    monitor: Monitor,
    status: Option<Status>,
    hindrance: Option<&'static str>,
    unsettled: Option<u128>,
    floats: Vec<DebtsPage>,
    places: Option<(usize, usize)>,
    chain_readers: Vec<(ClientName, Height)>,
    /// Free bytes, by directory.
    disks: Vec<(String, u64)>,
    memory: Option<u64>,
    files: Option<(u64, u64)>,
}

impl Numbers {
    async fn read(monitor: &Monitor, disks: &[PathBuf], chain_readers: Vec<(ClientName, Height)>) -> Self {
        let free = |disk: &PathBuf| Some((disk.display().to_string(), free_bytes(disk)?));
        let (status, unsettled, floats) = join3(
            timeout(STORE_TIMEOUT, monitor.whole_status()),
            timeout(STORE_TIMEOUT, monitor.unsettled()),
            timeout(STORE_TIMEOUT, monitor.floats()),
        )
        .await;
        let status = match status {
            Ok(status) => status,
            Err(_) => monitor.status().await.ok(),
        };
        Self {
            status,
            hindrance: monitor.hindrance_name().await,
            unsettled: unsettled.ok().flatten(),
            floats: floats.ok().flatten().unwrap_or_default(),
            places: monitor.places().await,
            chain_readers,
            disks: disks.iter().filter_map(free).collect(),
            memory: memory_bytes(),
            files: open_files(),
            monitor: monitor.clone(),
        }
    }
}

impl fmt::Debug for Numbers {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Numbers").finish_non_exhaustive()
    }
}

/// Encodes a gauge without labels, if it has a value.
fn gauge(encoder: &mut DescriptorEncoder<'_>, name: &str, help: &str, value: Option<f64>) -> fmt::Result {
    match value {
        Some(value) => encoder.encode_descriptor(name, help, None, MetricType::Gauge)?.encode_gauge(&value),
        None => Ok(()),
    }
}

fn counter(encoder: &mut DescriptorEncoder<'_>, name: &str, help: &str, value: Option<u64>) -> fmt::Result {
    let Some(value) = value else { return Ok(()) };
    let mut encoder = encoder.encode_descriptor(name, help, None, MetricType::Counter)?;
    encoder.encode_counter::<NoLabelSet, _, u64>(&value, None)
}

fn histogram(mut encoder: MetricEncoder<'_>, bounds_us: Buckets, values: HistogramValues) -> fmt::Result {
    let (within, longer, sum) = values;
    let mut buckets: Vec<_> = bounds_us.into_iter().map(|bound| to_f64(bound) / 1e6).zip(within).collect();
    buckets.push((f64::INFINITY, longer));
    let count = buckets.iter().map(|(_, count)| count).sum();
    encoder.encode_histogram::<NoLabelSet>(sum, count, &buckets, None)
}

#[expect(clippy::cast_precision_loss, reason = "graphs do not need exact values")]
fn to_f64(number: impl Into<u128>) -> f64 {
    number.into() as f64
}

impl Collector for Numbers {
    fn encode(&self, mut encoder: DescriptorEncoder<'_>) -> fmt::Result {
        self.payments(&mut encoder)?;
        self.settled_payments(&mut encoder)?;
        self.bank(&mut encoder)?;
        self.followers(&mut encoder)?;
        self.totals(&mut encoder)?;
        self.floats(&mut encoder)?;
        self.machine(&mut encoder)
    }
}

/// The values of the label `wait`.
const WAITS: [&str; 2] = ["local", "settled"];

impl Numbers {
    fn payments(&self, encoder: &mut DescriptorEncoder<'_>) -> fmt::Result {
        let counts = self.monitor.counts();
        let help = "Payments that this node decided as the home of the payer, by wait mode and outcome";
        let mut payments = encoder.encode_descriptor("payments", help, None, MetricType::Counter)?;
        for (wait, ends) in WAITS.iter().zip(counts.payments()) {
            for (outcome, count) in ENDS.iter().zip(ends) {
                let labels = [("wait", *wait), ("outcome", *outcome)];
                payments.encode_family(&labels)?.encode_counter::<NoLabelSet, _, u64>(&count, None)?;
            }
        }
        let help = "Latency of the payment requests that were answered";
        let mut latencies = encoder.encode_descriptor("payment_seconds", help, None, MetricType::Histogram)?;
        for (wait, values) in WAITS.iter().zip(counts.latencies()) {
            histogram(latencies.encode_family(&[("wait", *wait)])?, LATENCIES_MS.map(|ms| ms * 1_000), values)?;
        }
        let help =
            "Settled payments whose reference another site or another card had already paid for the same customer";
        counter(encoder, "paid_twice", help, Some(self.monitor.paid_twice()))?;
        let help = "Orders that took over a second, or over five if they waited for settlement";
        counter(encoder, "slow_orders", help, Some(self.monitor.service().ports.slow_orders.total()))?;
        let [rounds, lost] = counts.rounds();
        counter(encoder, "rounds", "Rounds of Paxos that this node began", Some(rounds))?;
        counter(encoder, "ballots_lost", "Ballots of this node that lost to a higher one", Some(lost))
    }

    /// Encodes 0 for a site without payments, because a rate would otherwise miss its first ones.
    fn settled_payments(&self, encoder: &mut DescriptorEncoder<'_>) -> fmt::Result {
        let help = "Payments that were settled while this node took part, by the site that approved them";
        let mut payments = encoder.encode_descriptor("settled_payments", help, None, MetricType::Counter)?;
        for site in self.status.iter().flat_map(|status| status.homes.keys()) {
            let count = self.monitor.counts().settled(*site);
            payments.encode_family(&[("site", site.as_str())])?.encode_counter::<NoLabelSet, _, u64>(&count, None)?;
        }
        Ok(())
    }

    fn bank(&self, encoder: &mut DescriptorEncoder<'_>) -> fmt::Result {
        let Some(status) = &self.status else { return Ok(()) };

        let mut states = encoder.encode_descriptor("state", "1 for the state of this node", None, MetricType::Gauge)?;
        let state = match self.hindrance {
            Some(hindrance) if status.state == State::Ready => hindrance,
            _ => status.state.name(),
        };
        let names = [State::Baby, State::Zombie, State::Ready, State::Stopped].map(State::name);
        for name in names.into_iter().chain(Hindrance::ALL.map(Hindrance::name)).chain([NO_INDEX, SUSPENDED_STATE]) {
            states.encode_family(&[("state", name)])?.encode_gauge(&i64::from(name == state))?;
        }
        if let Some(reason) = &status.reason {
            let help = "1 for the reason why this node does not do all of its work, as paxbank status shows it";
            let mut reasons = encoder.encode_descriptor("reason", help, None, MetricType::Gauge)?;
            reasons.encode_family(&[("reason", reason.as_str())])?.encode_gauge(&1_i64)?;
        }

        links(encoder, status)?;
        allowances(encoder, status)?;
        shops::encode(encoder, status)?;
        due::encode(encoder, status)?;
        warnings::encode(encoder, status)?;

        let height = Some(to_f64(status.height.0));
        gauge(encoder, "height", "The height of this node's chain", height)?;
        gauge(encoder, "blocks_behind", "Blocks that this node is known to be missing", Some(to_f64(status.behind)))?;
        gauge(encoder, "unsettled_entries", "Entries that are approved here and not settled", status.log.map(to_f64))?;
        let help = "Total amount of the unsettled payments in the bank's own unit";
        gauge(encoder, UNSETTLED_AMOUNT, help, self.unsettled.map(to_f64))?;
        counter(encoder, "store_writes", "Synced writes since the store was created", status.writes)?;

        let ends = status.access.as_ref().and_then(|access| access.ends_s);
        let help = "Expiry time of this node's certificate, in seconds since 1970";
        gauge(encoder, "certificate_end_seconds", help, ends.map(to_f64))
    }

    /// Encodes 0 for a client that has not asked this node, so that a backup that never runs is noticed, too.
    fn followers(&self, encoder: &mut DescriptorEncoder<'_>) -> fmt::Result {
        let help = "The last block that a client had when it asked this node for all later ones";
        let mut heights = encoder.encode_descriptor("follower_height", help, None, MetricType::Gauge)?;
        for (client, height) in &self.chain_readers {
            heights.encode_family(&[("client", client.as_str())])?.encode_gauge(&to_f64(height.0))?;
        }
        Ok(())
    }

    fn totals(&self, encoder: &mut DescriptorEncoder<'_>) -> fmt::Result {
        let Some(levels) = self.status.as_ref().and_then(|status| status.levels.as_ref()) else { return Ok(()) };
        let help = "Sum of all balances in a unit, in its smallest part";
        let mut totals = encoder.encode_descriptor(SUPPLY, help, None, MetricType::Gauge)?;
        let further = levels.further_units.iter().map(|(further, total)| (further.unit, *total));
        for (unit, total) in [(levels.unit, levels.total)].into_iter().chain(further) {
            let Some(total) = total else { continue };
            totals.encode_family(&[("unit", unit.name())])?.encode_gauge(&to_f64(total.units()))?;
        }
        Ok(())
    }

    fn floats(&self, encoder: &mut DescriptorEncoder<'_>) -> fmt::Result {
        type Read = fn(&DebtsPage) -> Option<u64>;
        const GAUGES: [(&str, &str, Read); 5] = [
            ("float_balance_amount", "Money that a float has left for advances", |float| Some(float.balance.units())),
            ("float_limit_amount", "The most that one customer may owe a float", |float| Some(float.limit?.units())),
            ("float_owed_amount", "Sum of the open advances of a float", |float| Some(float.owed.units())),
            ("float_overdrawn_amount", "Open advances within overdrafts", |float| Some(float.overdrawn.units())),
            ("float_debtors", "Accounts that owe a float money", |float| Some(float.debtors)),
        ];
        const COUNTERS: [(&str, &str, Read); 2] = [
            ("float_advanced_amount", "Money that this node has advanced", |float| Some(float.advanced.units())),
            ("float_repaid_amount", "Money that this node has collected", |float| Some(float.repaid.units())),
        ];

        if self.floats.is_empty() {
            return Ok(());
        }

        let values = |read: Read| {
            self.floats.iter().filter_map(move |float| Some(([("float", float.float.to_string())], read(float)?)))
        };
        for (name, help, read) in GAUGES {
            let mut family = encoder.encode_descriptor(name, help, None, MetricType::Gauge)?;
            for (labels, value) in values(read) {
                family.encode_family(&labels)?.encode_gauge(&to_f64(value))?;
            }
        }
        for (name, help, read) in COUNTERS {
            let mut family = encoder.encode_descriptor(name, help, None, MetricType::Counter)?;
            for (labels, value) in values(read) {
                family.encode_family(&labels)?.encode_counter::<NoLabelSet, _, u64>(&value, None)?;
            }
        }
        Ok(())
    }

    fn machine(&self, encoder: &mut DescriptorEncoder<'_>) -> fmt::Result {
        let help = "Time from the start of a write to the store until it is durable";
        let syncs = encoder.encode_descriptor("store_sync_seconds", help, None, MetricType::Histogram)?;
        histogram(syncs, SYNCS_US, self.monitor.counts().syncs())?;

        let now = to_f64(wall_clock_ms()) / 1_000.0;
        gauge(encoder, "clock_seconds", "The clock of this node, in seconds since 1970", Some(now))?;

        let (clients, places) = self.places.unzip();
        gauge(encoder, "clients", "Clients that are connected", clients.map(|clients| to_f64(clients as u64)))?;
        gauge(encoder, "clients_max", "Maximum number of clients", places.map(|places| to_f64(places as u64)))?;
        gauge(encoder, "memory_bytes", "Resident memory of the process", self.memory.map(to_f64))?;
        let (files, files_max) = self.files.unzip();
        gauge(encoder, "open_files", "Files and sockets that the process has open", files.map(to_f64))?;
        gauge(encoder, "open_files_max", "Maximum number of open files", files_max.map(to_f64))?;
        let help = "Free space in the directories with this node's durable data";
        let mut disks = encoder.encode_descriptor("disk_free_bytes", help, None, MetricType::Gauge)?;
        for (path, free) in &self.disks {
            disks.encode_family(&[("path", path.as_str())])?.encode_gauge(&to_f64(*free))?;
        }
        Ok(())
    }
}

/// Encodes the links of a node, and its vote. Sites without a vote have a metric of their own, because their absence is
/// no fault (V8).
fn links(encoder: &mut DescriptorEncoder<'_>, status: &Status) -> fmt::Result {
    let kinds = [
        (false, "peer_up", "Whether the link to a peer is up, except for sites without a vote"),
        (true, "site_up", "Whether the link to a site without a vote is up"),
    ];
    for (is_shop, name, help) in kinds {
        let mut links = encoder.encode_descriptor(name, help, None, MetricType::Gauge)?;
        for peer in status.homes.keys().filter(|peer| **peer != status.node && status.is_shop(**peer) == is_shop) {
            let up = i64::from(status.peers_up.contains(peer));
            links.encode_family(&[("peer", peer.as_str())])?.encode_gauge(&up)?;
        }
    }
    let may_be_off = Some(to_f64(status.is_shop(status.node)));
    gauge(encoder, "may_be_off", "1 if the voters are named, and this node is none of them", may_be_off)
}

/// Encodes the allowances of the limited sites, at a voter (T3).
fn allowances(encoder: &mut DescriptorEncoder<'_>, status: &Status) -> fmt::Result {
    type Gauge<T> = (&'static str, &'static str, fn(&T) -> u64);
    const BY_SITE: [Gauge<SiteAllowance>; 5] = [
        ("site_entries_used", "The used part of a site's daily entries", |site| site.entries.used),
        ("site_entries_limit", "Entries that a site may settle in a day", |site| site.entries.limit),
        ("site_entries_waiting", "Entries of a site that its limits keep out of the chain", |site| site.waiting),
        ("site_unforwarded_accounts", "Cards that a site has replaced, and whose funds wait", |site| {
            site.unforwarded.len() as u64
        }),
        (SITE_CASH, "1 if the account cash of a site is nearly empty", |site| site.low_cash.is_some().into()),
    ];
    const MONEY: [Gauge<LimitUse>; 2] = [
        ("site_daily_used_amount", "The used part of a site's daily money", |money| money.used),
        ("site_daily_limit_amount", "Money that a site may move in a day", |money| money.limit),
    ];

    let sites = status.access.as_ref().map(|access| &access.allowances);
    let Some(sites) = sites.filter(|sites| !sites.is_empty()) else { return Ok(()) };

    for (name, help, read) in BY_SITE {
        let mut family = encoder.encode_descriptor(name, help, None, MetricType::Gauge)?;
        for (site, allowance) in sites {
            family.encode_family(&[("site", site.as_str())])?.encode_gauge(&to_f64(read(allowance)))?;
        }
    }

    for (name, help, read) in MONEY {
        let mut family = encoder.encode_descriptor(name, help, None, MetricType::Gauge)?;
        for (site, allowance) in sites {
            for (unit, money) in &allowance.daily {
                let labels = [("site", site.as_str()), ("unit", unit.name())];
                family.encode_family(&labels)?.encode_gauge(&to_f64(read(money)))?;
            }
        }
    }
    Ok(())
}

/// Returns the resident memory of this process. `None` if the system is not Linux.
fn memory_bytes() -> Option<u64> {
    let status = std::fs::read_to_string("/proc/self/status").ok()?;
    let line = status.lines().find_map(|line| line.strip_prefix("VmRSS:"))?;
    line.trim().strip_suffix(" kB")?.parse::<u64>().ok().map(|kilobytes| kilobytes * 1_024)
}

fn open_files() -> Option<(u64, u64)> {
    let open = std::fs::read_dir("/proc/self/fd").ok()?.count();
    Some((open as u64, crate::platform::process::files_max()?))
}

#[cfg(test)]
mod tests {
    #[test]
    fn rates_are_taken_over_several_scrapes_of_a_minute() {
        let files = [include_str!("../../../deploy/grafana.json"), include_str!("../../../deploy/alerts.yml")];
        let windows =
            files.into_iter().flat_map(|file| file.split("}[").skip(1)).filter_map(|rest| rest.split_once(']'));
        let minutes: Vec<u64> = windows.filter_map(|(window, _)| window.strip_suffix('m')?.parse().ok()).collect();
        assert!(minutes.len() >= 9 && minutes.iter().all(|minutes| *minutes >= 4), "{minutes:?}");
    }
}
