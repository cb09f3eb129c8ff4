//! Tests of metadata on payments: what is stored, who shows it, what is rejected, and the totals (R21).

use std::assert_matches;
use std::collections::BTreeMap;

use paxos_banking::client::{Metadata, Order, PaymentsQuery};
use paxos_banking::ledger::Wait;
use paxos_banking::types::Amount;
use paxos_banking::wire::client::{CallBody, CallLeg, ReplyBody, Transfer};
use serde_json::{Value, json};

use crate::common::bank::{Bank, account};
use crate::common::commands::{ends, succeeds};
use crate::common::process::PATIENCE;
use crate::common::proxy::Way;
use crate::common::raw_client;
use crate::http::requests::{Http, bank};

const ALWAYS: &str = "--from 2000-01-01 --to 2099-12-31";

/// The rows that [`pay_in_every_way`] adds to a list, each with its reference and whether it has metadata.
const ROWS: [(&str, bool); 7] =
    [("sale", true), ("sale", true), ("back", true), ("back", true), ("bare", false), ("bill", true), ("card", true)];

/// Returns 16 pairs with 256 bytes, which contain a reference of four letters, and signs that formats must escape.
fn largest(reference: &str) -> BTreeMap<String, String> {
    (10..26).map(|key| (format!("k{key}"), format!("=\"é\\;#<,{reference}"))).collect()
}

async fn pay_with_largest(bank: &Bank, command: &str, reference: &str) {
    let flags: String = largest(reference).iter().map(|(key, value)| format!(" --metadata {key}={value}")).collect();
    succeeds(bank, &format!("{command} --reference {reference} --note {}{flags}", "n".repeat(140))).await;
}

pub async fn open_accounts(bank: &Bank) {
    for command in ["open plan@C", "open ann@C", "open api@C", "transfer C plan@C 10", "transfer C ann@C 100"] {
        succeeds(bank, command).await;
    }
}

/// Makes a payment and a refund with two payers, a charge that releases its second payer, and a card sale, all at C.
pub async fn pay_in_every_way(bank: &Bank) {
    pay_with_largest(bank, "transfer plan,ann api 30 --till C", "sale").await;
    pay_with_largest(bank, "refund sale 25 --till C", "back").await;
    succeeds(bank, "refund sale 1 --till C --reference bare").await;

    let hold = succeeds(bank, "hold plan,ann api 20 --till C").await;
    pay_with_largest(bank, &format!("charge {} 4 --till C", hold["id"].as_str().unwrap()), "bill").await;
    pay_with_largest(bank, "transfer api gift 2 --open --till C", "card").await;
}

/// Asserts that the rows with a reference are those of [`pay_in_every_way`], in any order, and no other has metadata.
fn assert_rows<'a>(reader: &str, rows: impl IntoIterator<Item = &'a Value>) {
    let mut found = Vec::new();
    for row in rows.into_iter().filter(|row| row["reference"].is_string() || row.get("metadata").is_some()) {
        let reference = row["reference"].as_str().unwrap_or_default();
        assert!(row.get("metadata").is_none_or(|pairs| *pairs == json!(largest(reference))), "{reader}: {row}");
        found.push((reference, row.get("metadata").is_some()));
    }

    let mut expected = ROWS;
    expected.sort_unstable();
    found.sort_unstable();
    assert_eq!(found, expected, "{reader}");
}

async fn assert_lookups_agree(bank: &Bank) {
    let at_c = format!("--nodes {}", bank.client_address("C"));
    for (command, list) in
        [("payments", "payments"), ("payments --account api@C", "payments"), ("statement api@C", "entries")]
    {
        let answer = succeeds(bank, &format!("{command} --unsettled {at_c}")).await;
        assert_rows(command, answer[list].as_array().unwrap());
    }

    let filter = format!("payments --metadata k25={} --unsettled {at_c}", largest("bill")["k25"]);
    assert_eq!(column(&succeeds(bank, &filter).await["payments"], "amount"), json!([4]));

    for reference in ["sale", "back", "bill"] {
        let found = succeeds(bank, &format!("find --reference {reference}")).await["payments"][0].take();
        let outcome = succeeds(bank, &format!("outcome {}", found["id"].as_str().unwrap())).await;
        assert_eq!([&found["metadata"], &outcome["metadata"]], [&json!(largest(reference)); 2], "{reference}");
    }
}

/// Asserts that each reader of settled payments has the metadata of [`pay_in_every_way`].
pub async fn assert_all_readers_agree(bank: &Bank) {
    assert_lookups_agree(bank).await;
    assert_rows("journal", succeeds(bank, &format!("journal {ALWAYS}")).await["entries"].as_array().unwrap());

    let feed = text(bank, &format!("follow --payments --from 1 --account api@C --count {}", ROWS.len())).await;
    let events: Vec<Value> = feed.lines().map(|line| serde_json::from_str(line).unwrap()).collect();
    assert_rows("feed", events.iter().map(|event| &event["data"]));

    let file = bank.store_directory("metadata.jsonl").display().to_string();
    succeeds(bank, &format!("export {file}")).await;
    succeeds(bank, &format!("import {file} --compare")).await;
    let with_metadata = std::fs::read_to_string(&file).unwrap().matches("\"metadata\":").count();
    assert_eq!(with_metadata, ROWS.len() - 1, "holds, releases and openings have none");
}

async fn text(bank: &Bank, command: &str) -> String {
    let output = bank.paxbank(&command.split(' ').collect::<Vec<_>>()).await;
    assert!(output.status.success(), "{command}: {output:?}");
    String::from_utf8(output.stdout).unwrap()
}

fn column(rows: &Value, name: &str) -> Value {
    rows.as_array().unwrap().iter().map(|row| row[name].clone()).collect()
}

async fn assert_rejected(bank: &Bank, command: &str, reason: &str) {
    let answer = ends(bank, 2, command).await;
    assert!(answer.to_string().contains(reason), "{command}: {answer}");
}

fn write_file(bank: &Bank, content: &str) -> String {
    let file = bank.store_directory("payments.csv");
    std::fs::write(&file, content).unwrap();
    file.display().to_string()
}

#[tokio::test]
async fn r21_the_largest_metadata_reads_back_offline_after_settling_and_from_a_rebuilt_index() {
    let mut bank = bank(1_000, &[]).await;
    open_accounts(&bank).await;
    succeeds(&bank, "upgrade").await;
    bank.settled().await;

    bank.set_around("C", Way::Cut);
    bank.until("C", |status| status.peers_up.is_empty()).await;
    bank.until("A", |status| status.peers_up.len() == 1).await;
    pay_in_every_way(&bank).await;
    assert_lookups_agree(&bank).await;
    let totals = ends(&bank, 4, &format!("payments --group-by k10 --nodes {}", bank.client_address("A"))).await;
    assert_eq!(totals["incomplete"]["not_heard"], json!(["C"]), "{totals}");

    bank.set_around("C", Way::Open);
    bank.all_ready().await;
    bank.settled().await;
    assert_all_readers_agree(&bank).await;

    bank.kill("C").await;
    std::fs::remove_file(bank.store_directory("C").join("C.redb.index")).unwrap();
    bank.run("C").await;
    bank.all_ready().await;
    assert_lookups_agree(&bank).await;
}

#[tokio::test]
async fn r21_a_request_that_cannot_keep_its_metadata_pays_nothing() {
    let bank = bank(1_000, &["A"]).await;
    let http = Http::of(&bank, "A").await;
    let hold = succeeds(&bank, "hold A B 5").await["id"].as_str().unwrap().to_owned();

    assert_rejected(&bank, "transfer A B 1 --metadata a=1 --metadata a=2", "given twice").await;
    assert_rejected(&bank, "transfer A B 1 --metadata a=1,b=2", "repeat --metadata").await;
    assert_rejected(&bank, "hold A B 1 --metadata a=1", "with a charge").await;
    assert_rejected(&bank, &format!("adjust {hold} 6 --metadata a=1"), "with a charge").await;

    let too_long = "x".repeat(256);
    for (last_row, reason) in [("A,B,2,,x", "has no reference"), (&format!("A,B,2,R-2,{too_long}"), "257 bytes")] {
        let file = write_file(&bank, &format!("from,to,amount,reference,metadata.a\nA,B,1,R-1,x\n{last_row}\n"));
        assert_rejected(&bank, &format!("run {file}"), reason).await;
    }

    for metadata in
        [r#"{"a":1}"#, r#"{"a":"1","a":"2"}"#, r#"["a"]"#, r#""a=1""#, r#"{"a b":"1"}"#, r#"{"a":"1\nb=2"}"#]
    {
        let payment = format!(r#"{{"from":"A","to":"B","amount":1,"metadata":{metadata}}}"#);
        let batch = format!(r#"{{"transfers":[{{"from":"A","to":"B","amount":1}},{payment}]}}"#);
        for (route, body) in [("/v1/transfers", payment), ("/v1/batches", batch)] {
            assert_eq!(http.ask(route, &["--json", &body]).await.0, 400, "{body}");
        }
    }
    let held = http.post("/v1/holds", &json!({ "from": "A", "to": "B", "amount": 1, "metadata": { "a": "1" } })).await;
    assert!(held.0 == 400 && held.1.to_string().contains("with the charge"), "{held:?}");

    // The node does not rely on the checks of its clients.
    let mut release = CallLeg::new(vec![Transfer(bank.client().new_id(), account("A"), account("B"), Amount::ZERO)]);
    release.details.from_hold = hold.parse().ok();
    release.details.metadata = Metadata::new([("a", "1")]).unwrap();
    let call = CallBody::Order {
        wait: Wait::Local,
        within_ms: 20_000,
        until_ms: u64::MAX,
        legs: vec![release],
        together: false,
        balance: false,
    };
    let reply = raw_client::Client::greeted(bank.client_address("A")).await.ask(call).await;
    assert_matches!(&reply, ReplyBody::Failed(failure) if failure.message.contains("metadata"));

    let empty = json!({ "from": "A", "to": "B", "amount": 7, "metadata": { "a": " ", "b": null } });
    assert_eq!(http.post("/v1/transfers", &empty).await.0, 200);
    bank.settled().await;
    assert_eq!(column(&succeeds(&bank, "payments").await["payments"], "amount"), json!([7]));
}

#[tokio::test]
async fn r21_a_charge_of_0_releases_its_hold_at_every_entrance_and_stores_no_metadata() {
    let bank = bank(1_000, &["A"]).await;
    let http = Http::of(&bank, "A").await;
    let client = bank.client();
    let new_hold = async || succeeds(&bank, "hold A B 5").await["id"].as_str().unwrap().to_owned();
    let post = async |route: &str, body: Value| {
        let (status, answer) = http.post(route, &body).await;
        assert_eq!(status, 200, "{route} {body}: {answer}");
    };

    succeeds(&bank, &format!("charge {} 0 --metadata a=1", new_hold().await)).await;
    succeeds(&bank, &format!("transfer A B 0 --from-hold {} --metadata a=1", new_hold().await)).await;

    let charge = json!({ "amount": 0, "reference": "call-1", "metadata": { "a": "1" } });
    let route = format!("/v1/holds/{}/charge", new_hold().await);
    post(&route, charge.clone()).await;
    post(&route, charge).await;

    let short = async || json!({ "from_hold": new_hold().await, "amount": 0, "metadata": { "a": "1" } });
    let long = async || json!({ "from": "A", "to": "B", "from_hold": new_hold().await, "amount": 0, "metadata": { "a": "1" } });
    post("/v1/transfers", short().await).await;
    post("/v1/transfers", long().await).await;
    for together in [false, true] {
        post("/v1/batches", json!({ "transfers": [short().await, long().await], "together": together })).await;
    }

    let order = Order::charge_hold(new_hold().await.parse().unwrap(), Amount::ZERO).metadata("a", "1");
    client.send(&order).await.unwrap();

    let order = Order::charge(new_hold().await.parse().unwrap(), account("A"), account("B"), Amount::ZERO);
    client.send(&order.metadata("a", "1")).await.unwrap();

    bank.settled().await;
    let (_, balance) = http.get("/v1/accounts/A").await;
    assert_eq!((&balance["held"], &balance["spendable"]), (&json!(0), &json!(1_000)), "{balance}");
}

#[tokio::test]
async fn an_empty_list_means_no_metadata_on_every_route() {
    let bank = bank(1_000, &["A"]).await;
    let http = Http::of(&bank, "A").await;
    let hold = succeeds(&bank, "hold A B 5").await["id"].as_str().unwrap().to_owned();

    for (route, body) in [
        ("transfers?wait=settled", json!({ "from": "A", "to": "B", "amount": 1, "reference": "R-1", "metadata": [] })),
        ("batches", json!({ "transfers": [{ "from": "A", "to": "B", "amount": 2, "metadata": [] }] })),
        ("refunds", json!({ "of": "R-1", "reference": "R-2", "metadata": [] })),
        (&format!("holds/{hold}/charge"), json!({ "amount": 3, "metadata": [] })),
    ] {
        let (status, answer) = http.post(&format!("/v1/{route}"), &body).await;
        assert_eq!(status, 200, "{route}: {answer}");
    }
}

#[tokio::test]
async fn r21_a_retry_keeps_the_first_metadata_which_logs_do_not_get() {
    let mut bank = bank(1_000, &[]).await;
    bank.kill("A").await;
    bank.level = "debug";
    bank.run("A").await;
    bank.all_ready().await;

    let first = succeeds(&bank, "transfer A B 5 --reference R-1 --metadata model=first-model").await;
    let id = first["id"].as_str().unwrap();
    for name in ["--reference R-1".to_owned(), format!("--id {id}"), "--reference R-1 --give-up".to_owned()] {
        let retry = succeeds(&bank, &format!("transfer A B 5 {name} --metadata model=other")).await;
        assert_eq!(retry["id"], first["id"], "{name}");
    }
    bank.settled().await;
    let listed = succeeds(&bank, "payments").await;
    assert_eq!(column(&listed["payments"], "metadata"), json!([{ "model": "first-model" }]));
    bank.nodes["A"].line_with("R-1").await;
    let log = bank.nodes["A"].log();
    assert!(log.contains("R-1") && !log.contains("first-model"), "{log}");
}

#[tokio::test]
async fn totals_agree_with_the_list_and_count_a_refund_under_its_sale() {
    let bank = bank(1_000, &["A"]).await;
    let http = Http::of(&bank, "A").await;
    open_accounts(&bank).await;
    let file = write_file(
        &bank,
        "from,to,amount,reference,metadata.model,Team\n\
         \"plan@C,ann@C\",api@C,30,R-1,large,'=1+1\n\
         ann@C,api@C,8,R-2,large,'=1+1\n\
         ann@C,api@C,4,R-3,Large,\n\
         ann@C,api@C,2,R-4,,\n",
    );
    assert_rejected(&bank, &format!("run {file} --column note=Team --column metadata.team=Team"), "both").await;
    succeeds(&bank, &format!("run {file} --column metadata.team=Team")).await;
    bank.settled().await;
    let refund = json!({ "of": "R-1", "amount": 25, "reference": "R-5", "metadata": { "model": "refund" } });
    assert_eq!(http.post("/v1/refunds", &refund).await.0, 200);
    bank.settled().await;

    let totals = "payments --account api@C --group-by model,team";
    let table = "metadata.model,metadata.team,payments,paid,refunded,net,unit\n\
                 ,,1,2,0,2,\n\
                 Large,,1,4,0,4,\n\
                 large,'=1+1,2,38,25,13,\n";
    assert_eq!(text(&bank, &format!("{totals} --csv")).await, table);
    let totals = succeeds(&bank, totals).await;
    assert_eq!(totals["lines"][1]["metadata"], json!({ "model": "Large", "team": null }));
    assert_eq!((&totals["skipped_refunds"], totals.get("incomplete")), (&json!(1), None));
    assert_eq!(http.get("/v1/payments/totals?account=api@C&group_by=model,team").await.1["lines"], totals["lines"]);

    let large = "metadata%5Bmodel%5D=large&metadata%5Bteam%5D=%3D1%2B1";
    assert_eq!(column(&http.get(&format!("/v1/payments?{large}")).await.1["payments"], "amount"), json!([8, 20, 10]));
    let pairs = "metadata=model%3Dlarge&metadata=team%3D%3D1%2B1";
    assert_eq!(column(&http.get(&format!("/v1/payments?{pairs}")).await.1["payments"], "amount"), json!([8, 20, 10]));
    let refunded_ms = http.get("/v1/payments?metadata%5Bmodel%5D=refund").await.1["payments"][0]["time_ms"].take();
    for (period, net) in [("to_ms", json!([19])), ("from_ms", json!([]))] {
        let (_, totals) = http.get(&format!("/v1/payments/totals?account=api@C&{period}={refunded_ms}")).await;
        assert_eq!(column(&totals["lines"], "net"), net, "{period}");
    }

    let journal = (format!("journal {ALWAYS}"), "journal?from_ms=946684800000&to_ms=4102444800000&");
    let statement = ("statement api@C --csv".to_owned(), "accounts/api@C/statement.csv?");
    for (command, route) in [("payments --csv".to_owned(), "payments.csv?"), journal, statement] {
        assert!(!text(&bank, &command).await.contains("large"), "{command} keeps its columns");
        let extended = text(&bank, &format!("{command} --metadata-columns team,model")).await;
        let (title, cell) = if route == "payments.csv?" { (",kind", ",payment") } else { ("", "") };
        assert!(extended.contains(&format!(",metadata.team,metadata.model{title}\n")), "{extended}");
        assert!(extended.contains(&format!(",'=1+1,large{cell}\n")), "{extended}");
        assert_eq!(http.get(&format!("/v1/{route}metadata_columns=team,model")).await, (200, json!(extended)));
    }

    let statement = text(&bank, "statement api@C --csv --metadata-columns team,model").await;
    assert!(statement.contains(",refund_of,metadata.team,metadata.model\n") && statement.contains(",'=1+1,large\n"));

    // These queries must not be answered with a sum or a list that the caller did not mean.
    for flags in ["--group-by a,b,c,d", "--group-by a --unsettled", "--group-by a --limit 1", "--metadata model="] {
        ends(&bank, 2, &format!("payments {flags}")).await;
    }
    for query in ["/totals?unsettled=true", "/totals?count=1", "?metadata%5Bmodel%5D=", "?metadata.model=large"] {
        assert_eq!(http.get(&format!("/v1/payments{query}")).await.0, 400, "{query}");
    }
}

#[tokio::test]
async fn the_largest_batch_keeps_the_metadata_of_each_row_and_is_totalled_across_pages() {
    let bank = bank(10_000, &[]).await;
    let client = bank.client();
    let row = |number: u64| {
        let order = Order::pay(account("A"), account("B"), Amount::new(1 + number % 2)).note(&"n".repeat(140));
        order.reference(&format!("{number:064}")).metadata("k", &format!("{:0255}", number % 2))
    };
    let results = client.send(&Order::batch((0..2_048).map(row)).settled().within(PATIENCE)).await.unwrap();
    assert!(results.iter().all(|result| result.as_ref().unwrap().code().is_none()));

    // Without an account the index is scanned, and with one it is followed backwards.
    for payee in [None, Some(account("B"))] {
        let mut query = PaymentsQuery::default();
        query.payee = payee;
        let totals = client.payment_totals(&query, &["k"], PATIENCE).await.unwrap().told;
        let figures: Vec<_> = totals.lines.iter().map(|line| (line.payments, line.paid)).collect();
        assert_eq!(figures, [(1_024, 1_024), (1_024, 2_048)]);
    }
}
