//! Tests of the HTTP interface with curl, as programs in other languages use it.

use std::assert_matches;
use std::process::{Output, Stdio};
use std::sync::atomic::{AtomicU64, Ordering};

use paxos_banking::client::{Client, Outcome};
use paxos_banking::ledger::{Request, Wait};
use paxos_banking::types::{Amount, TransferId};
use paxos_banking::wire::wall_clock_ms;
use serde_json::{Value, json};
use tokio::io::{AsyncBufReadExt as _, BufReader, Lines};
use tokio::process::{Child, ChildStdout, Command};
use tokio::time::{Instant, timeout};

use crate::common::bank::{Bank, NAMES, Stores, account};
use crate::common::orders::send_request;
use crate::common::process::PATIENCE;

/// The HTTP address of a node, and additional arguments for curl, such as credentials.
pub struct Http {
    pub at: String,
    pub more: Vec<String>,
}

/// The status and the body of a response.
pub type Response = (u16, Value);

impl Http {
    /// Waits until a node serves HTTP, and returns its address.
    pub async fn of(bank: &Bank, name: &str) -> Self {
        let served = bank.nodes[name].logged("HTTP is served at").await;
        let at = served["message"].as_str().unwrap().rsplit(' ').next().unwrap().to_owned();
        Self { at, more: Vec::new() }
    }

    pub fn curl(&self, path: &str, arguments: &[&str]) -> Command {
        let mut command = Command::new("curl");
        command.args(["--silent", "--show-error", "--max-time", "60"]).args(&self.more).args(arguments);
        command.arg(format!("{}{path}", self.at)).stdin(Stdio::null()).kill_on_drop(true);
        command
    }

    async fn run(&self, path: &str, arguments: &[&str]) -> Output {
        let output = self.curl(path, &[&["--write-out", "\n%{http_code}"], arguments].concat()).output().await;
        output.expect("curl is there")
    }

    pub async fn ask(&self, path: &str, arguments: &[&str]) -> Response {
        let output = self.run(path, arguments).await;
        let text = String::from_utf8(output.stdout).unwrap();
        let (body, status) = text.rsplit_once('\n').unwrap();
        (status.parse().unwrap(), serde_json::from_str(body).unwrap_or_else(|_| json!(body)))
    }

    pub async fn get(&self, path: &str) -> Response {
        self.ask(path, &[]).await
    }

    pub async fn post(&self, path: &str, body: &Value) -> Response {
        self.post_with(path, body, &[]).await
    }

    /// Sends a body with these headers. An order that nothing identifies gets a new id, because the node requires one.
    pub async fn post_with(&self, path: &str, body: &Value, headers: &[&str]) -> Response {
        let mut body = body.clone();
        let is_order = ["/v1/transfers", "/v1/holds", "/v1/batches"].contains(&path.split('?').next().unwrap());
        let mut all_headers = self.more.iter().map(String::as_str).chain(headers.iter().copied());
        let has_key = all_headers.any(|header| header.starts_with("Idempotency-Key"));
        if is_order && !has_key && !path.contains("give_up=true") {
            add_missing_ids(&mut body);
        }

        let body = body.to_string();
        let mut arguments = vec!["--header", "Content-Type: application/json", "--data", &body];
        for header in headers {
            arguments.extend(["--header", header]);
        }
        self.ask(path, &arguments).await
    }
}

fn add_missing_ids(order: &mut Value) {
    let Some(fields) = order.as_object_mut() else { return };
    if ["id", "reference", "of", "from_hold", "instead_of"].iter().any(|name| fields.contains_key(*name)) {
        return;
    }
    match fields.get_mut("transfers").and_then(Value::as_array_mut) {
        Some(rows) => rows.iter_mut().for_each(add_missing_ids),
        None => order["id"] = json!(new_id()),
    }
}

/// Returns an id that is greater than all earlier ones of this process.
pub fn new_id() -> TransferId {
    static COUNT: AtomicU64 = AtomicU64::new(1);
    TransferId::from_parts(wall_clock_ms(), COUNT.fetch_add(1, Ordering::Relaxed).into())
}

/// Starts three nodes. Those in `serving` serve HTTP, each at its own port.
pub async fn bank(opening: u64, serving: &[&'static str]) -> Bank {
    let mut bank = Bank::prepared(Stores::Redb, opening).await;
    for name in NAMES {
        let mut arguments = bank.arguments(name);
        if serving.contains(&name) {
            arguments.extend(["--http-listen".to_owned(), "127.0.0.1:0".to_owned()]);
        }
        bank.run_with(name, &arguments).await;
    }
    bank.all_ready().await;
    bank
}

pub fn transfer(from: &str, to: &str, amount: impl Into<Value>) -> Value {
    json!({ "from": from, "to": to, "amount": amount.into() })
}

/// Returns the text of a payment with a new id, for tests that send it without [`Http::post`].
pub fn new_transfer(from: &str, to: &str, amount: u64) -> String {
    json!({ "from": from, "to": to, "amount": amount, "id": new_id() }).to_string()
}

#[tokio::test]
async fn any_node_accepts_payments_of_all_accounts_and_reports_their_outcomes() {
    let bank = bank(100, &["A"]).await;
    let http = Http::of(&bank, "A").await;
    // The account of the payer is at another node.
    let (status, paid) = http.post("/v1/transfers?wait=settled", &transfer("B", "A", 30)).await;
    assert_eq!(
        (status, &paid["outcome"], &paid["origin"], &paid["seq"]),
        (200, &json!("approved"), &json!("B"), &json!(1))
    );
    let (status, refused) = http.post("/v1/transfers", &transfer("B", "C", 71)).await;
    assert_eq!(
        (status, &refused["outcome"], &refused["reason"]["code"]),
        (409, &json!("refused"), &json!("insufficient_funds"))
    );
    assert_eq!(refused["reason"]["spendable"], 70);

    for read in ["local", "settled", "fresh"] {
        let (status, balance) = http.get(&format!("/v1/accounts/A?read={read}")).await;
        assert_eq!((status, &balance["settled"]), (200, &json!(130)), "{read}: {balance}");
    }
    let id = paid["id"].as_str().unwrap();
    let (status, found) = http.get(&format!("/v1/transfers/{id}")).await;
    assert_eq!((status, &found["outcome"], &found["amount_text"]), (200, &json!("approved"), &json!("30")));
    let (_, block) = http.get(&format!("/v1/blocks/{}", paid["height"])).await;
    assert_eq!(block["entries"][0]["id"], paid["id"]);
    let (_, statement) = http.get("/v1/accounts/A/entries").await;
    assert_eq!((&statement["entries"][0]["credit"], &statement["settled"]), (&json!(30), &json!(130)));
    let (_, nodes) = http.get("/v1/status").await;
    assert_eq!(NAMES.map(|name| nodes["nodes"][name]["state"].clone()), ["ready"; 3].map(Value::from));

    let (status, opened) = http.post("/v1/accounts", &json!({ "account": "alice@C" })).await;
    assert_eq!((status, &opened["outcome"], &opened["open"]), (200, &json!("approved"), &json!("alice@C")));
    let (status, _) = http.get("/v1/accounts/nobody@C").await;
    assert_eq!(status, 404);
    let (status, missing) = http.get("/v1/accounts/nobody@D").await;
    assert_eq!((status, &missing["error"]["code"]), (404, &json!("unknown_node")));

    let (_, metrics) = http.get("/metrics").await;
    let metrics = metrics.as_str().unwrap();
    for line in ["paxbank_state{state=\"ready\"} 1", "paxbank_peer_up{peer=\"B\"} 1"] {
        assert!(metrics.contains(line), "{line} is not in {metrics}");
    }
    assert_eq!(http.get("/readyz").await, (200, json!("ready\n")));
}

#[tokio::test]
async fn a_payment_is_made_once_however_often_it_is_sent_and_no_program_rounds_its_amount() {
    /// The smallest integer that JavaScript cannot represent.
    const ROUNDED: u64 = (1 << 53) + 1;
    let bank = bank(2 * ROUNDED, &["A"]).await;
    let http = Http::of(&bank, "A").await;
    let digits = ROUNDED.to_string();
    // A UUID of version 7 with the current time.
    let now_ms = bank.client().new_id().unix_ms();
    let (high, low) = (now_ms >> 16, now_ms & 0xffff);
    let key = format!("Idempotency-Key: {high:08x}-{low:04x}-7cc3-98c4-dc0c0c07398f");
    let first = http.post_with("/v1/transfers", &transfer("A", "B", digits.as_str()), &[&key]).await;
    assert_eq!((first.0, &first.1["amount_text"]), (200, &json!(digits)), "{first:?}");
    let again = http.post_with("/v1/transfers", &transfer("A", "B", ROUNDED), &[&key]).await;
    assert_eq!((again.0, &again.1["id"], &again.1["seq"]), (200, &first.1["id"], &json!(1)));
    let (status, other) = http.post_with("/v1/transfers", &transfer("A", "B", 1), &[&key]).await;
    assert_eq!((status, &other["reason"]["code"]), (409, &json!("conflict")));
    let (_, balance) = http.get("/v1/accounts/A").await;
    assert_eq!(balance["spendable_text"], json!(digits));

    // Any other key is a reference.
    let words = ["Idempotency-Key: order-17"];
    let (_, first) = http.post_with("/v1/transfers", &transfer("A", "B", 5), &words).await;
    let (status, again) = http.post_with("/v1/transfers", &transfer("A", "B", 5), &words).await;
    assert_eq!((status, &again["id"], &again["paid_before"]), (200, &first["id"], &first["id"]));
    let named = json!({ "from": "A", "to": "B", "amount": 5, "reference": "inv-7" });
    let (status, reply) = http.post_with("/v1/transfers", &named, &words).await;
    assert_eq!((status, &reply["reason"]["code"]), (409, &json!("conflict")), "the key has paid");
    let (status, reply) = http.post_with("/v1/transfers", &named, &["Idempotency-Key: order-18"]).await;
    assert_eq!((status, &reply["reason"]["code"]), (200, &Value::Null), "the reference of the body comes first");
    let blank = json!({ "from": "A", "to": "B", "amount": 5, "reference": " " });
    assert_eq!(http.post_with("/v1/transfers", &blank, &words).await.1["id"], first["id"]);

    let list = json!({ "transfers": [transfer("A", "B", 1), transfer("B", "A", 2), transfer("A", "A", 3)] });
    let (status, first) = http.post_with("/v1/batches", &list, &[&key.replace("98c4", "98c5")]).await;
    let outcomes: Vec<_> = first["outcomes"].as_array().unwrap().iter().map(|reply| reply["outcome"].clone()).collect();
    assert_eq!((status, outcomes), (200, ["approved", "approved", "refused"].map(Value::from).to_vec()));
    let again = http.post_with("/v1/batches", &list, &[&key.replace("98c4", "98c5")]).await;
    assert_eq!(again.1["outcomes"][1]["seq"], first["outcomes"][1]["seq"]);
    let (_, balance) = http.get("/v1/accounts/B?read=fresh").await;
    assert_eq!(balance["spendable_text"], json!((3 * ROUNDED + 2 * 5 - 1).to_string()));
}

/// Pays an amount to C. Returns the id of the payment.
async fn pay(client: &Client, from: &str, amount: u64) -> TransferId {
    let (from, to, amount) = (account(from), account("C"), Amount::new(amount));
    let request = Request { id: client.new_id_for(from), from, to, amount, wait: Wait::Local };
    let outcome = send_request(client, request, PATIENCE).await.unwrap();
    assert_matches!(outcome, Outcome::Approved(_));
    request.id
}

/// A stream of events.
pub struct Stream {
    _curl: Child,
    lines: Lines<BufReader<ChildStdout>>,
}

impl Stream {
    pub fn open(http: &Http, path: &str, arguments: &[&str]) -> Self {
        let mut curl = http.curl(path, &[&["--no-buffer"], arguments].concat()).stdout(Stdio::piped()).spawn().unwrap();
        let lines = BufReader::new(curl.stdout.take().unwrap()).lines();
        Self { _curl: curl, lines }
    }

    /// Returns the number and the content of the next block or entry, or `None` at the end of the stream.
    pub async fn next(&mut self) -> Option<(u64, Value)> {
        let (mut id, mut is_position) = (None, false);
        loop {
            let line = timeout(PATIENCE, self.lines.next_line()).await.expect("an event comes").unwrap()?;
            if let Some(number) = line.strip_prefix("id: ") {
                id = Some(number.parse().unwrap());
            }
            if let Some(name) = line.strip_prefix("event: ") {
                is_position = name == "position";
            }
            if !is_position && let Some(data) = line.strip_prefix("data: ") {
                return Some((id.unwrap(), serde_json::from_str(data).unwrap()));
            }
        }
    }
}

#[tokio::test]
async fn a_stream_resumes_after_a_break_without_gaps_or_duplicates() {
    let mut bank = bank(1_000, &["A"]).await;
    let http = Http::of(&bank, "A").await;
    let client = bank.client();
    let mut paid = Vec::new();
    // The numbers of the events, and the ids of their payments.
    let (mut blocks, mut entries) = (Vec::new(), Vec::new());
    let (mut settled, mut streamed): (Vec<TransferId>, Vec<TransferId>) = Default::default();
    for round in 0..3 {
        // The stream breaks because the node is killed. It comes back with another address.
        let http = match round {
            0 => Http { at: http.at.clone(), more: Vec::new() },
            _ => {
                bank.kill("A").await;
                paid.push(pay(&client, "B", 1).await);
                let mut arguments = bank.arguments("A");
                arguments.extend(["--http-listen".to_owned(), "127.0.0.1:0".to_owned()]);
                bank.run_with("A", &arguments).await;
                bank.all_ready().await;
                Http::of(&bank, "A").await
            }
        };
        let last = |seen: &[u64]| format!("Last-Event-ID: {}", seen.last().copied().unwrap_or(0));
        let mut of_blocks = Stream::open(&http, "/v1/events", &["--header", &last(&blocks)]);
        let mut of_account = Stream::open(&http, "/v1/accounts/C/events", &["--header", &last(&entries)]);
        paid.push(pay(&client, "A", 2).await);
        for (stream, seen, reply) in
            [(&mut of_blocks, &mut blocks, &mut settled), (&mut of_account, &mut entries, &mut streamed)]
        {
            while !paid.iter().all(|id| reply.contains(id)) {
                let (id, event) = stream.next().await.expect("the node runs");
                seen.push(id);
                let one = [event.clone()];
                let entries = event["entries"].as_array().map_or(&one[..], Vec::as_slice);
                reply.extend(entries.iter().filter_map(|entry| entry["id"].as_str()?.parse::<TransferId>().ok()));
            }
        }
    }
    let counted = |seen: &[u64]| seen.iter().copied().eq(1..=seen.len() as u64);
    assert!(counted(&blocks) && blocks.len() >= 3, "{blocks:?}");
    // The first entry of the account is its opening balance.
    assert!(counted(&entries) && entries.len() == paid.len() + 1, "{entries:?}");
    assert_eq!((settled.len(), streamed.len()), (paid.len(), paid.len()), "none twice");
}

#[tokio::test]
async fn a_node_that_cannot_know_the_unit_reports_no_rights() {
    let mut bank = Bank::prepared(Stores::Redb, 100).await;
    let arguments = [bank.arguments("A"), vec!["--http-listen=127.0.0.1:0".to_owned()]].concat();
    bank.run_with("A", &arguments).await;
    let http = Http::of(&bank, "A").await;

    let (status, reply) = http.get("/v1/rights").await;
    assert_eq!((status, &reply["next_step"]), (503, &json!("repeat")), "{reply}");

    bank.run("B").await;
    bank.run("C").await;
    bank.all_ready().await;
    bank.kill("B").await;
    bank.kill("C").await;
    let (status, reply) = http.get("/v1/rights").await;
    assert_eq!((status, &reply["unit"]), (200, &Value::Null), "an offline node still answers: {reply}");
}

#[tokio::test]
async fn protocol_messages_are_listed_and_the_page_loads_nothing_from_other_hosts() {
    let bank = bank(100, &["A"]).await;
    let http = Http::of(&bank, "A").await;
    let (_, paid) = http.post("/v1/transfers?wait=settled", &transfer("A", "B", 30)).await;
    http.post("/v1/transfers?wait=settled", &transfer("A", "B", 1)).await;
    let mut names = std::collections::BTreeSet::new();
    for node in NAMES {
        let (status, reply) = http.get(&format!("/v1/nodes/{node}/messages")).await;
        let messages = reply["messages"].as_array().unwrap();
        assert!(status == 200 && messages.iter().all(|one| one["from"] == node), "{reply}");
        let of_block = messages.iter().filter(|one| one["height"] == paid["height"]);
        names.extend(of_block.map(|one| one["name"].as_str().unwrap().to_owned()));
        let last = &messages.last().unwrap()["number"];
        let (_, later) = http.get(&format!("/v1/nodes/{node}/messages?after={last}")).await;
        assert!(later["messages"].as_array().unwrap().len() < messages.len(), "{node} repeats none");
    }
    assert!(["PROMISE", "ACCEPT", "ACCEPTED", "COMMIT"].iter().all(|name| names.contains(*name)), "{names:?}");

    let (_, now) = http.get("/page/now.json").await;
    assert_eq!((&now["balances"]["B"]["spendable"], &now["blocks"][1]["more"]), (&json!(131), &json!(0)), "{now}");
    let (_, rights) = http.get("/v1/rights").await;
    assert_eq!((&rights["client"], &rights["debit"]), (&Value::Null, &json!(["*@*"])));
    assert_eq!((&rights["freeze"], &rights["unit"]), (&json!(true), &Value::Null));

    let (status, page) = http.ask("/", &["--include"]).await;
    let page = page.as_str().unwrap();
    assert!(status == 200 && page.contains("default-src 'none'; script-src 'self'"), "{page}");
    // All files that the page refers to are served.
    for link in page.split(['"', '\'']).filter(|text| text.starts_with("page/")) {
        assert_eq!(http.get(&format!("/{link}")).await.0, 200, "{link}");
    }
    assert_eq!(http.post("/demo/nodes/B/kill", &Value::Null).await.0, 404, "this is no demo");
}

#[tokio::test]
async fn a_wrong_proxy_gets_the_files_of_the_console_and_nothing_else() {
    let bank = bank(100, &["A"]).await;
    let http = Http::of(&bank, "A").await;
    let text = async |path: &str, arguments: &[&str]| {
        String::from_utf8(http.curl(path, arguments).output().await.unwrap().stdout).unwrap()
    };
    assert!(text("/", &[]).await.contains("<body data-site=\"A\">"));

    for (header, code, advice) in
        [("Host: shop.example", "host", "certificate"), ("Origin: http://localhost:1", "origin", "proxy_set_header")]
    {
        let arguments = ["--header", header];
        assert!(text("/", &arguments).await.contains("<body>"), "the name of the site is not revealed");
        assert!(text("/page/page.js", &arguments).await.contains("import "));

        let data = ["/page/now.json", "/page/tour.json", "/page/other.js", "/openapi.json", "/v1/rights"];
        let others = ["/", "/page/page.js", "/page/origin"].map(|path| (path, "POST"));
        for (path, method) in data.map(|path| (path, "GET")).into_iter().chain(others) {
            let (status, body) = http.ask(path, &["--header", header, "--request", method]).await;
            assert_eq!((status, &body["error"]["code"]), (403, &json!(code)), "{method} {path}");
            assert!(body["error"]["message"].as_str().unwrap().contains(advice), "{body}");
        }
    }
}

#[tokio::test]
async fn cross_origin_and_malformed_requests_are_rejected() {
    let bank = bank(100, &["A"]).await;
    let http = Http::of(&bank, "A").await;
    let own = format!("Origin: {}", http.at);
    for (headers, expected) in [
        (vec!["Host: evil.example"], 403),
        (vec!["Origin: https://evil.example"], 403),
        (vec!["Origin: null"], 403),
        (vec![own.as_str()], 200),
        (vec!["Host: localhost:80"], 200),
        (vec!["Host: LocalHost:80", "Origin: http://localhost:80"], 200),
        (vec!["Host: localhost.:80"], 200),
        (vec!["Host: localhost.example"], 403),
    ] {
        let headers: Vec<_> = headers.into_iter().flat_map(|header| ["--header", header]).collect();
        assert_eq!(http.ask("/v1/status", &headers).await.0, expected, "{headers:?}");
    }
    let body = transfer("A", "B", 1).to_string();
    assert_eq!(http.ask("/v1/transfers", &["--data", &body]).await.0, 415, "a form of a page can send that");
    for wrong in [
        json!({ "from": "A", "to": "B" }),
        json!({ "from": "A", "to": "B", "amount": 0 }),
        json!({ "from": "A", "to": "B", "amount": 1.5 }),
        json!({ "from": "A", "to": "B", "amount": "1e3" }),
        json!({ "from": "A", "to": "B", "amount": 1, "waits": "settled" }),
        json!({ "from": "A b", "to": "B", "amount": 1 }),
        json!(["A", "B", 1]),
    ] {
        let (status, reply) = http.post("/v1/transfers", &wrong).await;
        assert_eq!((status, &reply["error"]["code"]), (400, &json!("usage")), "{wrong}");
        assert!(!reply.to_string().contains("column"), "{reply}");
    }
    let batch = json!({ "transfers": [transfer("A", "B", 1), { "from": "A", "amount": 1 }] });
    let (_, reply) = http.post("/v1/batches", &batch).await;
    assert_eq!(reply["error"]["message"], "missing field `to` (in `transfers[1]`)");
    assert_eq!(http.get("/v1/accounts/B").await.1["spendable"], 100, "nobody paid");
    assert_eq!(http.ask("/v1/transfers", &["--request", "DELETE"]).await.0, 405);
}

#[tokio::test]
async fn other_machines_are_served_over_tls_alone_and_each_token_does_what_the_access_file_grants() {
    let mut bank = Bank::prepared(Stores::Redb, 100).await;
    let mut open = bank.arguments("A");
    open.extend(["--http-listen".to_owned(), "0.0.0.0:0".to_owned()]);
    let refused = Command::new(env!("CARGO_BIN_EXE_paxbank")).arg("node").args(&open).output().await.unwrap();
    let why = String::from_utf8_lossy(&refused.stderr).into_owned();
    assert!(refused.status.code() == Some(2) && why.contains("--identity and --access"), "{why}");

    let keys = tempfile::tempdir().unwrap();
    let folder = keys.path().to_str().unwrap().to_owned();
    let nodes = NAMES.map(|name| format!("{name}=127.0.0.1"));
    let [a, b, c] = nodes.each_ref().map(String::as_str);
    let made = bank.paxbank(&["certs", "new", &folder, a, b, c, "--client", "admin"]).await;
    assert!(made.status.success(), "{made:?}");
    let (_, generated) = bank.json(&["certs", "token"]).await;
    let [token, shown] = ["token", "fingerprint"].map(|name| generated[name].as_str().unwrap());
    let access = format!("{folder}/access.toml");
    let granted = std::fs::read_to_string(&access).unwrap();
    std::fs::write(&access, format!("{granted}\n[client.web]\ntokens = [\"{shown}\"]\ndebit = [\"A\"]\n")).unwrap();
    for name in NAMES {
        let mut arguments = bank.arguments(name);
        arguments.extend(["--http-listen".to_owned(), "127.0.0.1:0".to_owned()]);
        arguments.extend([
            "--identity".to_owned(),
            format!("{folder}/{name}.pem"),
            "--access".to_owned(),
            access.clone(),
        ]);
        bank.run_with(name, &arguments).await;
    }
    let (began, mut http) = (Instant::now(), Http::of(&bank, "B").await);
    assert!(http.at.starts_with("https://"), "{}", http.at);
    assert!(!http.run("/v1/status", &[]).await.status.success(), "curl does not know this authority");
    http.more = ["--cacert".to_owned(), format!("{folder}/authority.pem")].into();
    assert_eq!(http.get("/v1/status").await.0, 401);
    http.more.extend(["--header".to_owned(), "Authorization: Bearer pxb_wrong".to_owned()]);
    assert_eq!(http.get("/v1/accounts/A").await.0, 401);
    *http.more.last_mut().unwrap() = format!("Authorization: Bearer {token}");
    // Node B receives the payment, and node A decides it.
    let (status, paid) = http.post("/v1/transfers", &transfer("A", "B", 5)).await;
    assert_eq!((status, &paid["outcome"]), (200, &json!("approved")), "{paid}");
    let (status, reply) = http.post("/v1/transfers", &transfer("B", "A", 5)).await;
    assert_eq!((status, &reply["error"]["code"]), (403, &json!("bad_call")), "{reply}");
    assert_eq!(http.get("/v1/accounts/B").await.0, 403);
    assert_eq!(http.get("/v1/events").await.0, 403, "the chain is for those who may read everything");
    assert_eq!(http.get("/metrics").await.0, 200);

    // Without its line in the file, the token is invalid, even where it was used before.
    std::fs::write(&access, granted).unwrap();
    while http.get("/metrics").await.0 != 401 {
        assert!(began.elapsed() < PATIENCE, "{}", bank.nodes["B"].log());
    }
    assert_eq!(http.get("/v1/accounts/A").await.0, 401);
    // The audit has each request.
    bank.nodes["B"].line_with("GET /v1/accounts/A").await;
}
