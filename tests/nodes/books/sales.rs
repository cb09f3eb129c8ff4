//! Tests of lists, statements and reports: as tables, and at a site that is cut off (A7).

use std::time::Duration;

use paxos_banking::client::{Client, ClientOptions, PaymentsQuery, ReportQuery};
use serde_json::{Value, json};

use crate::access::rights;
use crate::common::bank::{Bank, node};
use crate::common::commands::succeeds;
use crate::common::process::PATIENCE;
use crate::common::proxy::Way;
use crate::http::requests::{self as http, Http};

const ALWAYS: &str = "--from 2020-01-01 --to 2099-12-31";
const ALWAYS_MS: &str = "from_ms=1577836800000&to_ms=4102444800000";

/// Returns stdout and stderr of a command that must succeed.
async fn prints(bank: &Bank, command: &str) -> (String, String) {
    let output = bank.paxbank(&command.split(' ').collect::<Vec<_>>()).await;
    assert!(output.status.success(), "{command}: {output:?}");
    (String::from_utf8(output.stdout).unwrap(), String::from_utf8(output.stderr).unwrap())
}

/// Returns these fields of each element.
fn columns(list: &Value, fields: &[&str]) -> Value {
    let row = |element: &Value| fields.iter().map(|field| element[field].clone()).collect::<Value>();
    list.as_array().unwrap_or_else(|| panic!("{list}")).iter().map(row).collect()
}

#[tokio::test]
async fn lists_and_reports_are_the_same_tables_on_the_command_line_and_over_http() {
    let bank = http::bank(100, &["A"]).await;
    let (http, long) = (Http::of(&bank, "A").await, format!("{}@A", "x".repeat(46)));
    for command in [
        "open ann@A --wait settled".to_owned(),
        format!("open {long} --wait settled"),
        "transfer A ann@A 40 --reference 007 --note =1+1,ü --wait settled".to_owned(),
        format!("freeze {long} --wait settled"),
    ] {
        succeeds(&bank, &command).await;
    }
    let sale = json!({ "from": "ann@A", "to": "B", "amount": 5, "at": "B" });
    let (_, paid) = http.post("/v1/transfers?wait=settled", &sale).await;
    bank.settled().await;
    let (_, found) = http.get(&format!("/v1/transfers/{}", paid["id"].as_str().unwrap())).await;
    let names = columns(&json!([paid, found]), &["from", "from_account", "at", "to_account"]);
    assert_eq!(names, json!([["ann..A@B", "ann@A", "B", null], ["ann..A@B", "ann@A", "B", null]]));
    let (_, statement) = http.get("/v1/accounts/B/statement?count=1").await;
    assert_eq!(columns(&statement["entries"], &["other_account", "other_at"]), json!([["ann@A", "B"]]));
    assert_eq!(statement["incomplete"], Value::Null);

    let mut tables = Vec::new();
    for (command, path) in [
        ("accounts --contains NN@ --csv", "accounts.csv?contains=NN@"),
        ("accounts --state closed --csv", "accounts.csv?state=closed"),
        ("payments --csv", "payments.csv"),
        ("payments --csv=excel-semicolon --zone Asia/Tokyo", "payments.csv?for=excel-semicolon&zone=Asia/Tokyo"),
        (&format!("report {ALWAYS} --by site --csv"), &format!("report.csv?{ALWAYS_MS}&by=site")),
        ("statement ann@A --csv", "accounts/ann@A/statement.csv"),
        (&format!("statement ann@A {ALWAYS} --csv"), &format!("accounts/ann@A/statement.csv?{ALWAYS_MS}")),
        (
            "statement ann@A --csv=excel-semicolon --zone Asia/Tokyo",
            "accounts/ann@A/statement.csv?for=excel-semicolon&zone=Asia/Tokyo",
        ),
    ] {
        let (table, _) = prints(&bank, command).await;
        assert_eq!(http.get(&format!("/v1/{path}")).await, (200, json!(table)), "{path}");
        tables.push(table);
    }
    assert_eq!(
        tables[..2],
        ["account,state,total,held,unit,owed\nann@A,open,35,0,,0\n", "account,state,total,held,unit,owed\n"]
    );
    assert!(
        tables[2].starts_with("time_utc,from,at,to,amount,unit,reference,note,refund_of,refunded,id,height,status")
    );
    assert!(tables[2].contains(",ann@A,B,B@B,5,") && tables[2].contains(",A@A,A,ann@A,40,,'007,\"'=1+1,ü\",,0,"));
    assert!(
        tables[3].starts_with("\u{feff}time;from;") && tables[3].ends_with(";settled;payment\r\n"),
        "{}",
        tables[3]
    );
    assert_eq!(tables[4], "site,before,credits,debits,after\nA,100,40,45,95\nB,100,5,0,105\nC,100,0,0,100\n");
    assert!(tables[5].contains(",40,0,40,A@A,") && tables[5].contains(",'007,\"'=1+1,ü\","), "{}", tables[5]);
    assert_eq!(http.get("/v1/accounts/nobody@A/statement.csv").await.0, 404);

    let (report, (_, served)) =
        (succeeds(&bank, &format!("report {ALWAYS}")).await, http.get(&format!("/v1/report?{ALWAYS_MS}")).await);
    assert_eq!((&report["lines"], &report["totals"]), (&served["lines"], &served["totals"]));
    assert_eq!(columns(&served["totals"], &["before", "credits", "debits", "after"]), json!([[300, 45, 45, 300]]));
    let (_, frozen) = http.get("/v1/accounts?state=frozen&count=1").await;
    assert_eq!(columns(&frozen["accounts"], &["account"]), json!([[long]]));
    for wrong in ["report?from_ms=2&to_ms=1", "report?to_ms=1", "payments.csv?zone=Berlin", "accounts.csv?count=1"] {
        assert_eq!(http.get(&format!("/v1/{wrong}")).await.0, 400, "{wrong}");
    }

    succeeds(&bank, &format!("transfer A {long} 1 --wait settled")).await;
    for (command, title_lines) in [("accounts".to_owned(), 0), (format!("report {ALWAYS}"), 1)] {
        let (table, _) = prints(&bank, &command).await;
        let lengths: Vec<_> = table.lines().skip(title_lines).map(str::len).collect();
        assert!(table.contains(&long) && lengths.iter().all(|length| *length == lengths[0]), "{table}");
    }
}

#[tokio::test]
async fn a_download_has_all_pages_of_a_statement() {
    let bank = http::bank(2_000, &["A"]).await;
    let file = bank.store_directory("many.csv");
    let rows: Vec<_> = (0..1_001).map(|number| format!("A,B,1,R-{number}")).collect();
    std::fs::write(&file, format!("from,to,amount,reference\n{}\n", rows.join("\n"))).unwrap();
    prints(&bank, &format!("run {}", file.display())).await;
    bank.settled().await;

    let (table, _) = prints(&bank, "statement A --csv").await;
    assert_eq!(table.lines().count(), 1_003);
    assert_eq!(Http::of(&bank, "A").await.get("/v1/accounts/A/statement.csv").await, (200, json!(table)));
}

#[tokio::test]
async fn a7_a_site_that_is_cut_off_names_the_missing_sites_and_lists_its_own_sales() {
    let bank = http::bank(100, &["C"]).await;
    let (http, at_c) = (Http::of(&bank, "C").await, format!("--nodes {}", bank.client_address("C")));
    for command in ["open ann@A", "open ann..A@C", "transfer A ann..A@C 40", "transfer ann@A C 1 --at C --alone"] {
        succeeds(&bank, &format!("{command} --wait settled")).await;
    }
    bank.settled().await;
    bank.set_around("C", Way::Cut);
    bank.until("C", |status| status.peers_up.is_empty()).await;
    bank.until("A", |status| status.peers_up.len() == 1).await;
    for amount in 2..=4 {
        succeeds(&bank, &format!("transfer ann@A C {amount} --at C --alone --reference R-{amount}")).await;
    }
    let elsewhere = succeeds(&bank, &format!("payments --nodes {}", bank.client_address("A"))).await;
    assert_eq!(columns(&json!([elsewhere["incomplete"]]), &["not_heard", "cut_off"]), json!([[["C"], false]]));
    for name in ["A", "B"] {
        bank.client_way(name).set(Way::Frozen);
    }

    let report = format!("report?{ALWAYS_MS}");
    for path in ["accounts", "payments", "accounts/ann@A/statement", "accounts/ann@A/statement?before=3", &report] {
        let (status, answer) = http.get(&format!("/v1/{path}")).await;
        let gaps = columns(&json!([answer["incomplete"]]), &["not_heard", "cut_off"]);
        assert_eq!((status, gaps), (200, json!([[["A", "B"], true]])), "{path}: {answer}");
    }
    let books = format!("report {ALWAYS}");
    for (command, status) in
        [("accounts", 0), ("payments --payer A --amount 9", 0), ("statement ann@A", 0), (&books, 4)]
    {
        let output = bank.shell(&format!("paxbank {command} {at_c}")).await;
        assert_eq!(output.status.code(), Some(status), "{command}: {output:?}");
        let [text, warning] = [output.stdout, output.stderr].map(|bytes| String::from_utf8(bytes).unwrap());
        assert!(warning.contains("node C is offline, so entries of A, B may be missing"), "{command}: {warning}");
        assert!(!text.contains("unsettled"), "{text}");
    }
    assert_waits_for_no_dead_line(&bank).await;

    let listed = succeeds(&bank, &format!("payments --payee C --unsettled {at_c}")).await;
    let expected = json!([[4, "C", true], [3, "C", true], [2, "C", true], [1, "C", null]]);
    assert_eq!(columns(&listed["payments"], &["amount", "at", "unsettled"]), expected);
    let (table, _) = prints(&bank, &format!("payments --reference R-3 --unsettled --csv {at_c}")).await;
    assert!(table.lines().count() == 2 && table.ends_with(",,unsettled,payment\n"), "{table}");
    let statement = succeeds(&bank, &format!("statement ann@A --unsettled {at_c}")).await;
    let rows = columns(&statement["entries"], &["debit", "balance", "unsettled"]);
    let (_, served) = http.get("/v1/accounts/ann@A/statement?unsettled=true").await;
    assert_eq!(columns(&served["unsettled"], &["debit", "balance"]), json!([[4, 30], [3, 34], [2, 37]]));
    assert_eq!([&rows[0], &rows[3]], [&json!([4, 30, true]), &json!([1, 39, null])]);
    assert_eq!((&statement["settled"], &statement["opening"]), (&json!(39), &json!(0)));
    let (table, _) = prints(&bank, &format!("statement ann@A --unsettled --csv {at_c}")).await;
    assert_eq!(table.matches(",unsettled,").count(), 3, "{table}");
    assert_eq!(http.get("/v1/accounts/ann@A/statement.csv?unsettled=true").await, (200, json!(table)));
    let (_, report) = http.get(&format!("/v1/{report}&unsettled=true&by=site")).await;
    let sums = columns(&report["lines"], &["site", "credits", "unsettled_credits", "unsettled_debits", "after"]);
    assert_eq!(sums, json!([["A", 40, 0, 9, 90], ["B", 0, 0, 0, 100], ["C", 10, 9, 0, 110]]));

    let turnover = async |more: &str| {
        let (_, told) = http.get(&format!("/v1/turnover?{ALWAYS_MS}&by=site{more}")).await;
        columns(&told["lines"], &["site", "payments", "amount", "unsettled"])
    };
    assert_eq!(turnover("").await, json!([["A", 1, 40, 0], ["C", 1, 1, 0]]));
    assert_eq!(turnover("&unsettled=true&account=C").await, json!([["C", 4, 10, 3]]));

    succeeds(&bank, &format!("open new@C --wait local {at_c}")).await;
    succeeds(&bank, &format!("transfer C new@C 7 {at_c}")).await;
    let statement = succeeds(&bank, &format!("statement new@C --unsettled {at_c}")).await;
    assert_eq!(
        columns(&statement["entries"], &["credit", "balance", "unsettled"]),
        json!([[7, 7, true], [0, 0, true]])
    );
    assert_eq!(http.get("/v1/accounts/nobody@C/statement?unsettled=true").await.0, 404);

    // Blocks settle the sales between two pages of a list.
    let page = async |before: &str| http.get(&format!("/v1/payments?payee=C&unsettled=true&count=2{before}")).await.1;
    let first = page("").await;
    for name in ["A", "B"] {
        bank.client_way(name).set(Way::Open);
    }
    bank.set_around("C", Way::Open);
    bank.all_ready().await;
    bank.settled().await;
    let second = page(&format!("&before={}", first["next"].as_str().unwrap())).await;
    let amounts = [&first, &second].map(|page| columns(&page["payments"], &["amount"]));
    assert_eq!((amounts, &second["next"]), ([json!([[4], [3]]), json!([[2], [1]])], &Value::Null), "{second}");
    assert_eq!(columns(&page("").await["payments"], &["amount", "unsettled"]), json!([[4, null], [3, null]]));
}

/// Checks that reads at C succeed long before an attempt to connect with another node would end.
async fn assert_waits_for_no_dead_line(bank: &Bank) {
    let patient = 10 * PATIENCE;
    let options = ClientOptions { connect_within: patient, ..ClientOptions::default() };
    let client = Client::new([bank.client_address("C")], options).unwrap();
    let reads = async {
        let statement = client.whole_statement("ann@A".parse().unwrap(), 0..u64::MAX, patient).await.unwrap();
        let report = client.report(&ReportQuery::new(0..u64::MAX), patient).await.unwrap();
        let payments = client.list_payments(&PaymentsQuery::default(), patient).await.unwrap();
        [statement.head.node, report.node, payments.node]
    };
    // Programs run these calls in tasks of their own.
    let reads: std::pin::Pin<Box<dyn Future<Output = _> + Send + '_>> = Box::pin(reads);
    assert_eq!(tokio::time::timeout(Duration::from_secs(30), reads).await.unwrap(), [node("C"); 3]);
}

#[tokio::test]
async fn a7_a_client_gets_only_the_unsettled_entries_that_it_may_read() {
    let known = rights::bank().await;
    known.bank.set_around("A", Way::Cut);
    let ask = async |client, command: &str| {
        let output = rights::paxbank(&known, client, &format!("{command} --output json"), "").await;
        serde_json::from_slice::<Value>(&output.stdout).unwrap()
    };
    assert_eq!(ask("payer", "transfer A B 3").await["outcome"], "approved");
    for (client, expected) in [("reader", json!([[3, true]])), ("nobody", json!([]))] {
        assert_eq!(columns(&ask(client, "payments --unsettled").await["payments"], &["amount", "unsettled"]), expected);
    }
    assert_eq!(ask("reader", "statement A --unsettled").await["entries"][0]["debit"], 3);
    assert!(ask("reader", "statement B --unsettled").await.to_string().contains("may not read"));
    for (client, expected) in [("reader", json!([["A@A", 3]])), ("nobody", json!([]))] {
        let report = ask(client, &format!("report {ALWAYS} --unsettled")).await;
        assert_eq!(columns(&report["lines"], &["account", "debits"]), expected);
    }
}

#[tokio::test]
async fn turnover_counts_several_payers_once_and_a_report_selects_its_lines() {
    let bank = http::bank(100, &["A"]).await;
    let http = Http::of(&bank, "A").await;
    for command in ["open ann@A", "open sales@A", "transfer A ann@A 10"] {
        succeeds(&bank, &format!("{command} --wait settled")).await;
    }
    let pay = async |body| http.post("/v1/transfers?wait=settled", &body).await.1;
    let sale = pay(json!({ "from": ["ann@A", "A"], "to": "sales@A", "amount": 30 })).await;
    pay(json!({ "from": "sales@A", "to": ["ann@A", "A"], "amount": 25, "refund_of": sale["id"] })).await;

    // Days in Nepal begin at 18:15 UTC.
    let (day_ms, midnight_ms) = (86_400_000, 65_700_000);
    let today_ms = paxos_banking::wire::wall_clock_ms() / day_ms * day_ms;
    let days = format!("from_ms={}&to_ms={}", today_ms - 2 * day_ms, today_ms + 2 * day_ms);
    let (_, told) = http.get(&format!("/v1/turnover?{days}&zone=Asia/Kathmandu&name=sales")).await;
    assert_eq!(columns(&told["totals"], &["payments", "amount", "refunds", "refunded"]), json!([[1, 30, 1, 25]]));
    assert_eq!(told["lines"][0]["from_ms"].as_u64().unwrap() % day_ms, midnight_ms);
    for wrong in ["from_ms=1&to_ms=900000", "from_ms=900000&to_ms=0", ALWAYS_MS, &format!("{days}&name=a@A")] {
        assert_eq!(http.get(&format!("/v1/turnover?{wrong}")).await.0, 400, "{wrong}");
    }
    for (flags, names) in [
        ("--site B", json!([["B@B"]])),
        ("--contains NN@", json!([["ann@A"]])),
        ("--moved", json!([["A@A"], ["ann@A"], ["sales@A"]])),
    ] {
        assert_eq!(columns(&succeeds(&bank, &format!("report {ALWAYS} {flags}")).await["lines"], &["account"]), names);
    }
}
