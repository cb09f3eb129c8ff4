//! `paxbank bench everyday` and `paxbank bench streaming`: the requests that surround a plain payment, over HTTP.

use std::cell::{Cell, OnceCell, RefCell};
use std::collections::VecDeque;
use std::io;
use std::time::Duration;

use futures_util::future::try_join_all;
use serde_json::json;
use tokio::io::AsyncWriteExt as _;
use tokio::time::Instant;

use super::accounts::uuid;
use super::bank::{BankSettings, LocalBank};
use super::http_callers::read_response;
use super::load::{Stream, connect, unreachable};
use super::report::{BenchReport, grouped, micros, time};
use super::threads::{ThreadCosts, ThreadTimes};
use super::usage::Usage;
use super::workloads::WARM_UP;
use super::{RunBench, Workload};
use crate::cli::CommandFailure;
use crate::client::Client;
use crate::types::AccountId;
use crate::types::entropy::Entropy;
use crate::types::text::brief;

/// Default number of callers.
const CALLERS: usize = 16;

/// Largest number of requests of each kind. With it, the entries of the offline run still fit into the log.
const REQUESTS_MAX: usize = 5_000;

/// Number of holds that a caller of `streaming` keeps open, so that each charge ends a hold of an earlier block.
const OPEN_HOLDS: usize = 200;

/// Time limit for the settlement after each kind of request.
const SETTLED_WITHIN: Duration = Duration::from_secs(60);

/// A request to the first node. Without a body, it is a `GET`.
#[derive(Clone)]
struct HttpRequest {
    path: String,
    body: String,
    is_of_till: bool,
}

impl HttpRequest {
    fn get(path: String) -> Self {
        Self { path, body: String::new(), is_of_till: false }
    }

    /// Returns a request with these JSON fields and a reference.
    fn post(path: &str, fields: &str, reference: &str) -> Self {
        Self { body: format!(r#"{{{fields},"reference":"{reference}"}}"#), ..Self::get(path.to_owned()) }
    }

    fn of_till(self, is_of_till: bool) -> Self {
        Self { is_of_till, ..self }
    }
}

/// A connection with one request at a time.
struct HttpCaller {
    address: String,
    stream: Stream,
    response: Vec<u8>,
}

impl HttpCaller {
    /// Returns the first id in the response, if it has one. Fails unless the status is a success.
    async fn send(&mut self, HttpRequest { path, body, is_of_till }: &HttpRequest) -> io::Result<String> {
        let method = if body.is_empty() { "GET" } else { "POST" };
        let till = if *is_of_till { "Paxbank-Till: A\r\n" } else { "" };
        let head = format!("{method} /v1/{path} HTTP/1.1\r\nHost: {}\r\nContent-Type: application/json", self.address);
        let text = format!("{head}\r\n{till}Content-Length: {}\r\n\r\n{body}", body.len());
        self.stream.write_all(text.as_bytes()).await?;
        read_response(&mut self.stream, &mut self.response).await?;

        let response = String::from_utf8_lossy(&self.response);
        if !response.starts_with("HTTP/1.1 20") {
            return Err(io::Error::other(format!("{method} /v1/{path} has failed: {}", brief(&response, 800))));
        }
        let id = response.split_once(r#""id":""#).and_then(|(_, rest)| rest.split('"').next());
        Ok(id.unwrap_or_default().to_owned())
    }
}

/// A bank whose first node, A, serves HTTP to some callers.
struct HttpBank {
    bank: LocalBank,
    client: Client,
    address: String,
    callers: Vec<HttpCaller>,
    cards: Vec<AccountId>,
}

impl HttpBank {
    async fn start(bench: &RunBench, workload: Workload, processes: usize) -> Result<Self, CommandFailure> {
        if !cfg!(feature = "http") {
            return Err(CommandFailure::usage("this program has no HTTP; build it with --features http"));
        }
        if bench.tls || bench.nodes.is_some() {
            let name = workload.name();
            return Err(CommandFailure::usage(format!("{name} starts nodes of its own; leave out --nodes and --tls")));
        }

        let settings = bench.bank_settings(bench.processes.unwrap_or(processes));
        let bank = LocalBank::start(BankSettings { serves_http: true, ..settings }).await?;
        let address = bank.http().unwrap_or_default();
        let mut callers = Vec::new();
        for _ in 0..bench.connections.map_or(CALLERS, std::num::NonZeroUsize::get) {
            let stream = connect(&address, None).await.map_err(|error| unreachable(&address, &error))?;
            callers.push(HttpCaller { address: address.clone(), stream, response: Vec::new() });
        }
        Ok(Self { client: bank.client_of(0)?, cards: bank.accounts_at(0), bank, address, callers })
    }

    /// Sends each request once. Returns the ids in their responses.
    async fn send_all(&mut self, requests: &[HttpRequest]) -> Result<Vec<String>, CommandFailure> {
        let waiting = &RefCell::new(requests.iter().enumerate());
        let ids = &RefCell::new(vec![String::new(); requests.len()]);
        let next = || waiting.borrow_mut().next();
        let calls = self.callers.iter_mut().map(|caller| async move {
            while let Some((number, request)) = next() {
                let id = caller.send(request).await?;
                ids.borrow_mut()[number] = id;
            }
            Ok::<_, io::Error>(())
        });
        try_join_all(calls).await.map_err(|error| unreachable(&self.address, &error))?;
        Ok(ids.take())
    }
}

/// Returns the fields of a sale of 5. A list begins with an empty account, and the first card in it pays.
fn sale_fields(cards: &[AccountId], number: usize, payers: usize) -> String {
    let card = |offset: usize| cards[(number + offset) % cards.len()];
    let from = match payers {
        1 => format!(r#""{}""#, card(0)),
        2 => format!(r#"["empty@A","{}"]"#, card(0)),
        _ => format!(r#"["empty@A","{}","{}"]"#, card(0), card(1)),
    };
    format!(r#""from":{from},"to":"A","amount":5"#)
}

fn new_reference(entropy: &mut Entropy) -> String {
    String::from_utf8_lossy(&uuid(entropy.wide())).into_owned()
}

fn charge(hold: &str, entropy: &mut Entropy) -> HttpRequest {
    HttpRequest::post(&format!("holds/{hold}/charge"), r#""amount":3"#, &new_reference(entropy))
}

/// One measurement of each kind of request.
struct EverydayRun<'a> {
    site: &'a mut HttpBank,
    report: &'a mut BenchReport,
    /// Number of unsettled payments before the run if the site is offline, and otherwise 0.
    unsettled: usize,
    /// The processor time of the plain payment, which is measured first.
    payment_cpu: Option<Duration>,
}

impl EverydayRun<'_> {
    async fn measure_all(&mut self, count: usize) -> Result<(), CommandFailure> {
        let mut entropy = Entropy::from_os();
        let cards = self.site.cards.clone();
        let client = self.site.bank.client_of(0)?;
        let card = |number: usize| cards[number % cards.len()];
        let each = |request: &mut dyn FnMut(usize) -> HttpRequest| (0..count).map(request).collect::<Vec<_>>();
        let sale = |number, more: &str, reference: &str| {
            HttpRequest::post("transfers", &(sale_fields(&cards, number, 1) + more), reference)
        };
        let [references, till_references] =
            [(); 2].map(|()| (0..count).map(|_| new_reference(&mut entropy)).collect::<Vec<_>>());
        let new_id = || format!(r#","id":"{}""#, client.new_id());

        let sales = each(&mut |number| sale(number, "", &references[number]));
        self.measure("payment", &sales).await?;
        let till_sales = each(&mut |number| sale(number, "", &till_references[number]).of_till(true));
        self.measure("payment of a till", &till_sales).await?;
        let lists = each(&mut |number| {
            let fields = sale_fields(&cards, number, 3) + r#","metadata":{"model":"large"}"#;
            HttpRequest::post("transfers", &fields, &new_reference(&mut entropy))
        });
        self.measure("three payers and metadata", &lists).await?;

        self.measure("retry of a payment", &sales).await?;
        let sales_with_ids = each(&mut |number| sale(number, &new_id(), &new_reference(&mut entropy)));
        self.measure("payment with an id", &sales_with_ids).await?;
        self.measure("retry with its id", &sales_with_ids).await?;
        self.measure("balance", &each(&mut |number| HttpRequest::get(format!("accounts/{}", card(number))))).await?;

        for (suffix, is_of_till, sold) in [("", false, &references), (" of a till", true, &till_references)] {
            let holds = each(&mut |number| {
                let fields = sale_fields(&cards, number, 3);
                HttpRequest::post("holds?wait=local", &fields, &new_reference(&mut entropy)).of_till(is_of_till)
            });
            let holds = self.measure(&format!("hold{suffix}"), &holds).await?;
            let charges = each(&mut |number| charge(&holds[number], &mut entropy).of_till(is_of_till));
            self.measure(&format!("charge{suffix}"), &charges).await?;

            let voids = each(&mut |number| {
                let fields = format!(r#""of":"{}","from":"{}""#, sold[number], card(number));
                HttpRequest::post("refunds", &fields, &new_reference(&mut entropy)).of_till(is_of_till)
            });
            self.measure(&format!("void{suffix}"), &voids).await?;
        }

        let card_sales = each(&mut |number| {
            let new_card = format!("gift-{}-{number}@A", self.unsettled);
            let fields = format!(r#""from":"A","to":"{new_card}","amount":5,"open":true{}"#, new_id());
            HttpRequest::post("transfers", &fields, &new_reference(&mut entropy)).of_till(true)
        });
        self.measure("card sale of a till", &card_sales).await?;

        let searches = each(&mut |number| HttpRequest::get(format!("transfers?reference={}", references[number])));
        self.measure("search by reference", &searches).await?;
        let statements = each(&mut |number| HttpRequest::get(format!("accounts/{}/statement", card(number))));
        self.measure("statement", &statements).await.map(drop)
    }

    /// Sends requests of one kind, and reports their cost. Returns the ids in their responses.
    #[expect(clippy::cast_precision_loss, clippy::cast_possible_truncation, clippy::cast_sign_loss, reason = "figures")]
    async fn measure(&mut self, name: &str, requests: &[HttpRequest]) -> Result<Vec<String>, CommandFailure> {
        let before = Usage::of(&self.site.bank.processes());
        let began = Instant::now();
        let ids = self.site.send_all(requests).await?;
        let rate = (requests.len() as f64 / began.elapsed().as_secs_f64()) as u64;

        // The settlement belongs to the cost.
        let unsettled = self.unsettled;
        if unsettled == 0 {
            self.site.client.settle(None, SETTLED_WITHIN).await?;
        }
        let cpu = Usage::of(&self.site.bank.processes()).since(&before).cpu.div_f64(requests.len() as f64);
        let payment_cpu = *self.payment_cpu.get_or_insert(cpu);
        let ratio = cpu.div_duration_f64(payment_cpu.max(Duration::from_micros(1)));

        let state = if unsettled == 0 { "online" } else { "offline" };
        self.report.add_result(
            &format!(
                "everyday  {state:<7} {name:<26} {:>7} requests/s, {:>7} of CPU each, {ratio:>4.1} times a payment",
                grouped(rate),
                time(cpu)
            ),
            json!({
                "workload": "everyday", "request": name, "unsettled": unsettled, "requests": requests.len(),
                "requests_per_second": rate, "cpu_us_each": micros(cpu), "ratio_to_payment": ratio,
            }),
        );
        Ok(ids)
    }
}

/// Measures each kind of request at one of three nodes, and again while that node is offline with a long log.
pub(super) async fn compare(bench: &RunBench, report: &mut BenchReport) -> Result<(), CommandFailure> {
    let count = bench.transfers.get().min(REQUESTS_MAX);
    let mut site = HttpBank::start(bench, Workload::Everyday, 3).await?;
    let mut entropy = Entropy::from_os();
    let cards = site.cards.clone();
    let mut sales = |count: usize, more: &str| -> Vec<_> {
        let fields = (0..count).map(|number| sale_fields(&cards, number, 1) + more);
        fields.map(|fields| HttpRequest::post("transfers", &fields, &new_reference(&mut entropy))).collect()
    };

    // These sales fill the caches, and raise the format level to that of metadata.
    site.send_all(&sales(count.div_ceil(5), r#","metadata":{"warm":"up"}"#)).await?;
    site.client.settle(None, SETTLED_WITHIN).await?;
    EverydayRun { site: &mut site, report, unsettled: 0, payment_cpu: None }.measure_all(count).await?;

    if site.bank.len() > 1 {
        for index in 1..site.bank.len() {
            site.bank.stop(index).await?;
        }
        site.bank.until(0, |status| status.peers_up.is_empty()).await?;

        let unsettled = 4 * count;
        site.send_all(&sales(unsettled, "")).await?;
        EverydayRun { site: &mut site, report, unsettled, payment_cpu: None }.measure_all(count.div_ceil(5)).await?;
    }
    Ok(())
}

/// Measures calls that consist of a till's hold and its later charge, with one payer and with two.
#[expect(clippy::cast_precision_loss, clippy::cast_possible_truncation, clippy::cast_sign_loss, reason = "a figure")]
pub(super) async fn streaming(bench: &RunBench, report: &mut BenchReport) -> Result<(), CommandFailure> {
    for payers in [1, 2] {
        let mut site = HttpBank::start(bench, Workload::Streaming, 1).await?;
        let open_holds = OPEN_HOLDS.min(bench.transfers.get());
        let cards = &site.cards;
        let processes = &site.bank.processes();
        let since = &Cell::new(None);
        let threads_before = &OnceCell::new();
        let calls = &Cell::new(0_u64);
        let began = Instant::now();

        let callers = site.callers.iter_mut().map(|caller| async move {
            let mut entropy = Entropy::from_os();
            let mut holds = VecDeque::new();
            while since.get().is_none_or(|since: Instant| since.elapsed() < bench.seconds()) {
                let fields = sale_fields(cards, entropy.below(cards.len() as u64) as usize, payers);
                let hold = HttpRequest::post("holds", &fields, &new_reference(&mut entropy));
                holds.push_back(caller.send(&hold.of_till(true)).await?);
                let Some(oldest) = (holds.len() > open_holds).then(|| holds.pop_front()).flatten() else { continue };
                caller.send(&charge(&oldest, &mut entropy).of_till(true)).await?;

                // The measurement begins with the first charge after the warm-up.
                if began.elapsed() >= WARM_UP {
                    since.set(since.get().or_else(|| Some(Instant::now())));
                    threads_before.get_or_init(|| ThreadTimes::of(processes));
                    calls.set(calls.get() + 1);
                }
            }
            Ok::<_, io::Error>(())
        });
        try_join_all(callers).await.map_err(|error| unreachable(&site.address, &error))?;

        let rate = (calls.get() as f64 / since.get().unwrap_or(began).elapsed().as_secs_f64()) as u64;
        let threads =
            threads_before.get().and_then(|before| ThreadTimes::of(processes).since(before).per_payment(calls.get()));

        let list = if payers == 1 { "one payer" } else { "two payers" };
        let row =
            format!("streaming {:<7} {list}: {} holds with their charges a second", bench.store.name(), grouped(rate));
        let by_thread =
            threads.as_ref().map_or_default(|threads| format!("\n{}", threads.line("a hold and its charge")));
        report.add_result(
            &format!("{row}{by_thread}"),
            json!({
                "workload": "streaming", "store": bench.store.name(), "payers": payers, "callers": site.callers.len(),
                "calls": calls.get(), "calls_per_second": rate, "threads": threads.as_ref().map(ThreadCosts::json),
            }),
        );
    }
    Ok(())
}
