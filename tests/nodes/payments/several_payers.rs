//! Tests that all ways of asking tell the same about a payment with several payers (L15, L16), and about its refunds.

use std::time::Duration;

use futures_util::future::{join, join_all};
use paxos_banking::client::{ClientError, Order, Outcome};
use paxos_banking::types::{AccountList, Amount, TransferId};
use serde_json::{Value, json};
use tokio::time::sleep;

use crate::common::bank::{Bank, NAMES, Stores, account};
use crate::common::commands::{ends, run_json};
use crate::common::process::PATIENCE;
use crate::common::proxy::Way;
use crate::http::requests::Http;

const PAYERS: [&str; 3] = ["promo@A", "ann@A", "line@A"];
const LIST: &str = "promo@A,ann@A,line@A";
const SHOP: [(&str, u64); 5] = [("promo@A", 0), ("ann@A", 30), ("line@A", 100), ("shop@B", 0), ("till@A", 0)];

/// Returns a bank with these opening balances, whose node A serves HTTP. B has `flags` besides.
async fn bank_with(accounts: &[(&str, u64)], flags: &[&str]) -> (Bank, Http) {
    bank_with_genesis("", accounts, flags).await
}

/// Like [`bank_with`], with further settings at the top of the genesis file.
async fn bank_with_genesis(settings: &str, accounts: &[(&str, u64)], flags: &[&str]) -> (Bank, Http) {
    let mut bank = Bank::prepared(Stores::Redb, 0).await;
    let all_arguments = NAMES.map(|name| bank.arguments_with(name, accounts));
    let genesis = bank.store_directory("genesis.toml");
    std::fs::write(&genesis, format!("{settings}\n{}", std::fs::read_to_string(&genesis).unwrap())).unwrap();

    for (name, mut arguments) in NAMES.into_iter().zip(all_arguments) {
        let more: &[&str] = match name {
            "A" => &["--http-listen", "127.0.0.1:0"],
            "B" => flags,
            _ => &[],
        };
        arguments.extend(more.iter().map(ToString::to_string));
        bank.run_with(name, &arguments).await;
    }
    bank.all_ready().await;
    let http = Http::of(&bank, "A").await;
    (bank, http)
}

async fn shop() -> (Bank, Http) {
    bank_with(&SHOP, &[]).await
}

fn id(answer: &Value) -> TransferId {
    answer["id"].as_str().unwrap().parse().unwrap()
}

/// Returns the fields that all answers about one payment share.
fn story(answer: &Value) -> Value {
    let fields = ["outcome", "id", "origin", "seq", "amount", "refunded"].map(|field| &answer[field]);
    json!([fields, parts(answer)])
}

/// Returns the parts of an answer without the balances, which only its site reports, and which change.
fn parts(answer: &Value) -> Vec<[&Value; 3]> {
    let parts = answer["parts"].as_array().into_iter().flatten();
    parts.map(|part| ["from", "to", "amount"].map(|field| &part[field])).collect()
}

/// Returns some fields of each row, sorted.
fn rows(rows: &Value, fields: &[&str]) -> Value {
    let row = |row: &Value| fields.iter().map(|field| row[field].clone()).collect::<Value>();
    let mut rows: Vec<_> = rows.as_array().unwrap_or_else(|| panic!("{rows}")).iter().map(row).collect();
    rows.sort_by_key(Value::to_string);
    rows.into()
}

/// Asks for the outcome of a payment, and cancels it, in each way and with each of these payers.
async fn assert_story((bank, http): (&Bank, &Http), payers: &[&str], expected: &Value) {
    let id = id(expected);
    let mut answers = vec![ends(bank, 0, &format!("outcome {id}")).await];
    for from in payers {
        let list: AccountList = from.parse().unwrap();
        answers.push(ends(bank, 0, &format!("outcome {id} {from}")).await);
        answers.push(ends(bank, 1, &format!("cancel {id} {from}")).await);
        answers.push(http.get(&format!("/v1/transfers/{id}?from={from}")).await.1);
        let body = json!({ "from": list.iter().collect::<Vec<_>>() });
        answers.push(http.post(&format!("/v1/transfers/{id}/cancel"), &body).await.1);
        let findings = bank.client().find_from_list(id, &list, PATIENCE).await.unwrap();
        assert!(
            findings.found.iter().all(|found| found.amount > Amount::ZERO || found.was_never_seen()),
            "{findings:?}"
        );
        for receipt in [findings.receipt().unwrap(), bank.client().cancel_list(id, &list, PATIENCE).await.unwrap()] {
            let told = json!([receipt.amount, receipt.refunded, receipt.parts.len()]);
            let parts = expected["parts"].as_array().unwrap().len();
            assert_eq!(told, json!([expected["amount"], expected["refunded"], parts]), "{from}");
        }
    }
    assert!(answers[1..].iter().all(|answer| answer["others"].is_null()), "{answers:?}");
    for answer in &answers {
        assert_eq!(story(answer), story(expected), "{answer}");
    }
}

#[tokio::test]
async fn l15_l16_a_payment_and_its_refund_are_found_whole_before_and_after_their_block() {
    let (bank, http) = shop().await;
    ends(&bank, 0, "upgrade").await;
    bank.set_around("A", Way::Cut);
    let order = format!("transfer {LIST} till@A 50 --reference R-1");
    let paid = ends(&bank, 0, &order).await;
    assert_eq!(rows(&paid["parts"], &["from", "amount"]), json!([["ann@A", 30], ["line@A", 20]]));
    assert_story((&bank, &http), &["promo@A"], &paid).await;
    let refund = format!("transfer till@A {LIST} 45 --for {} --reference G-1 --at A --alone", id(&paid));
    let back = ends(&bank, 0, &refund).await;
    let mut refunded = paid.clone();
    refunded["refunded"] = json!(45);

    for flag in ["--unsettled", ""] {
        assert_story((&bank, &http), &["till@A"], &back).await;
        assert_eq!(story(&ends(&bank, 0, &format!("{order} --id {}", id(&paid))).await), story(&refunded));
        assert_eq!(story(&ends(&bank, 0, &refund).await), story(&back));
        for command in ["find".to_owned(), format!("payments {flag}")] {
            let found = async |reference| ends(&bank, 0, &format!("{} --reference {reference}", command.trim())).await;
            let sale = json!([[paid["id"], "ann@A", 30], [paid["id"], "line@A", 20]]);
            assert_eq!(rows(&found("R-1").await["payments"], &["id", "from", "amount"]), sale, "{command}");
            let refund = json!([[back["id"], "ann@A", 25], [back["id"], "line@A", 20]]);
            assert_eq!(rows(&found("G-1").await["payments"], &["id", "to", "amount"]), refund, "{command}");
        }
        bank.set_around("A", Way::Open);
        bank.all_ready().await;
        bank.settled().await;
    }
    assert_story((&bank, &http), &[LIST, "promo@A", "line@A"], &refunded).await;
    let expected = json!([[paid["id"], "R-1"], [paid["id"], "R-1"], [back["id"], "G-1"], [back["id"], "G-1"]]);
    let statement = http.get("/v1/accounts/till@A/statement").await.1;
    let entries = statement["entries"].as_array().unwrap().iter().filter(|entry| entry["id"].is_string());
    assert_eq!(rows(&entries.cloned().collect(), &["id", "reference"]), expected, "{statement}");
    let feed = bank.paxbank(&["follow", "--payments", "--from", "1", "--count", "4"]).await.stdout;
    let event = |line| serde_json::from_str::<Value>(line).unwrap()["data"].take();
    let events = std::str::from_utf8(&feed).unwrap().lines().map(event).collect();
    assert_eq!(rows(&events, &["id", "reference"]), expected);

    // A payment of nothing is one row.
    let nothing = ends(&bank, 0, &format!("transfer {LIST} till@A --fill-to 1 --reference F-1")).await;
    let found = ends(&bank, 0, "find --reference F-1").await;
    assert_eq!(rows(&found["payments"], &["from", "amount"]), json!([["promo@A", 0]]));
    assert_eq!(story(&ends(&bank, 0, &format!("outcome {} line@A", id(&nothing))).await), story(&nothing));
}

#[tokio::test]
async fn l15_below_level_5_a_payer_that_paid_nothing_does_not_make_the_list_refused() {
    let (bank, http) = bank_with_genesis("unit = 'PTS:0'", &SHOP, &[]).await;
    // The unit gives the chain level 3, which a list would raise. This group has the entries that a list has below
    // level 5.
    let paid = bank.client().new_id();
    let body = json!({ "together": true, "transfers": [
        { "id": paid, "from": "ann@A", "to": "shop@B", "amount": 30 },
        { "id": paid, "from": "line@A", "to": "shop@B", "amount": 5 },
    ] });
    assert_eq!(http.post("/v1/batches", &body).await.0, 200);

    let (status, cancelled) = http.post(&format!("/v1/transfers/{paid}/cancel"), &json!({ "from": "promo@A" })).await;
    assert_eq!(
        (status, &cancelled["outcome"], &cancelled["others"][0]["amount"]),
        (409, &json!("unknown"), &json!(35))
    );
    assert_eq!(bank.shell(&format!("paxbank cancel {paid} promo@A")).await.status.code(), Some(2));
    assert_eq!(bank.client().cancel(paid, account("promo@A"), PATIENCE).await, Err(ClientError::Conflict(paid)));
    assert_eq!(ends(&bank, 4, &format!("outcome {paid} promo@A")).await["reason"]["code"], "several");
    let whole = ends(&bank, 0, &format!("outcome {paid} {LIST}")).await;
    assert_eq!(whole["amount"], 35);
    assert_story((&bank, &http), &[LIST], &whole).await;

    let unused = bank.client().new_id();
    assert_eq!(ends(&bank, 0, &format!("cancel {unused} {LIST}")).await["outcome"], "refused");
    assert_eq!(ends(&bank, 1, &format!("outcome {unused} {LIST}")).await["others"], Value::Null);
    ends(&bank, 1, &format!("transfer {LIST} shop@B 1 --id {unused}")).await;
}

#[tokio::test]
async fn s11_a_list_that_two_sites_paid_out_of_different_payers_is_one_duplicate() {
    let accounts = [("promo@A", 10), ("ann@A", 0), ("ann..A@B", 3), ("line@A", 0), ("line..A@B", 9), ("shop@C", 0)];
    let (bank, http) = bank_with(&accounts, &[]).await;
    ends(&bank, 0, "upgrade").await;
    bank.settled().await;
    bank.set_around("B", Way::Cut);
    let order = format!("transfer {LIST} shop@C 5 --reference R-1");
    let first = ends(&bank, 0, &order).await;
    let second = ends(&bank, 0, &format!("{order} --at B --alone")).await;
    bank.set_around("B", Way::Open);
    bank.all_ready().await;
    bank.settled().await;

    let found = http.get("/v1/transfers?reference=R-1").await.1;
    let expected = json!([["ann..A@B", 3, first["id"]], ["line..A@B", 2, first["id"]], ["promo@A", 5, null]]);
    assert_eq!(rows(&found["payments"], &["from", "amount", "duplicate_of"]), expected);
    let metrics = http.curl("/metrics", &[]).output().await.unwrap().stdout;
    assert!(String::from_utf8(metrics).unwrap().lines().any(|line| line == "paxbank_paid_twice_total 1"));

    ends(&bank, 0, &format!("transfer shop@C {LIST} 5 --for {} --wait settled", id(&first))).await;
    let again = ends(&bank, 0, &order).await;
    assert_eq!((&again["id"], parts(&again), &again["refunded"]), (&second["id"], parts(&second), &Value::Null));
}

#[tokio::test]
async fn r10_a_retry_by_id_has_the_refunds_alone_in_a_batch_and_in_a_run() {
    let (bank, http) = shop().await;
    let [plain, referred, kept] = [(); 3].map(|()| bank.client().new_id());
    let body = json!({ "transfers": [
        { "id": plain, "from": "line@A", "to": "shop@B", "amount": 10 },
        { "id": kept, "from": "line@A", "to": "shop@B", "amount": 10 },
        { "id": referred, "from": "line@A", "to": "shop@B", "amount": 10, "reference": "R-1" },
    ] });
    assert_eq!(http.post("/v1/batches?wait=settled", &body).await.0, 200);
    let directory = tempfile::tempdir().unwrap();
    let file = directory.path().join("lines.txt");
    std::fs::write(&file, "(ann@A, shop@B, 7)\n").unwrap();
    let command = format!("run {} --reference may", file.display());
    let run = ends(&bank, 0, &command).await;
    let refunds = [("line@A", 4, plain), ("line@A", 10, referred), ("ann@A", 7, id(&run["transfers"][0]))];
    for (payer, amount, id) in refunds {
        ends(&bank, 0, &format!("transfer shop@B {payer} {amount} --for {id}")).await;
    }
    bank.settled().await;

    let again = http.post("/v1/batches", &body).await.1;
    let refunded: Vec<_> = again["outcomes"].as_array().unwrap().iter().map(|one| one["refunded"].as_u64()).collect();
    assert_eq!(refunded, [Some(4), None, Some(10)]);
    let single = http.post("/v1/transfers", &body["transfers"][2]).await.1;
    assert_eq!(json!(["amount", "refunded", "balance"].map(|field| &single[field])), json!([10, 10, 84]));
    let mut typed = ends(&bank, 0, &format!("transfer line@A shop@B 10 --reference R-1 --id {referred}")).await;
    typed["next_step"] = json!("final");
    assert_eq!(typed, single, "HTTP has the fields of the command line, and a step");
    let order = Order::pay(account("line@A"), account("shop@B"), Amount::new(10)).id(plain);
    let receipt = bank.client().send(&order).await.unwrap();
    assert!(matches!(receipt.outcome, Outcome::Approved(_)) && receipt.refunded == Some(Amount::new(4)), "{receipt:?}");
    let rerun = ends(&bank, 0, &command).await;
    assert_eq!(rerun["transfers"][0]["refunded"], 7, "{rerun}");
}

#[tokio::test]
async fn l15_a_hold_over_a_list_is_found_and_released_through_any_of_its_accounts() {
    let (bank, http) = shop().await;
    let state = async |hold| {
        let found = ends(&bank, 0, &format!("outcome {hold} promo@A")).await;
        json!(["hold", "hold_state", "charged"].map(|field| &found[field]))
    };
    for account in ["promo@A", "line@A", "shop@B", "over HTTP"] {
        let hold = id(&ends(&bank, 0, &format!("hold {LIST} shop@B 50")).await);
        assert_eq!(state(hold).await, json!([50, "open", null]));
        if account == "over HTTP" {
            let body = json!({ "from": "ann@A", "to": "shop@B" });
            assert_eq!(http.post(&format!("/v1/holds/{hold}/release"), &body).await.0, 200);
        } else {
            ends(&bank, 0, &format!("release {hold} {account}")).await;
        }
        let held = join_all(PAYERS.map(async |payer| ends(&bank, 0, &format!("holds {payer}")).await["holds"].take()));
        assert_eq!(json!(held.await), json!([[], [], []]), "{account}");
    }
    let hold = id(&ends(&bank, 0, &format!("hold {LIST} shop@B 50")).await);
    ends(&bank, 0, &format!("transfer {LIST} shop@B 40 --from-hold {hold} --wait settled")).await;
    assert_eq!(state(hold).await, json!([50, "charged", 40]));
}

#[tokio::test]
async fn q4_a_charge_that_lists_one_payer_ends_the_whole_hold_although_its_site_stalls() {
    let (bank, _) = shop().await;
    let hold = id(&ends(&bank, 0, &format!("hold {LIST} shop@B 50")).await);
    let charge = format!("transfer ann@A shop@B 20 --from-hold {hold} --at A --alone --reference stay");

    // The stall ends before the deadline of the charge.
    bank.client_way("A").set(Way::HeldThere);
    let recover = async {
        sleep(Duration::from_secs(5)).await;
        bank.client_way("A").set(Way::Open);
    };
    let ((status, first), ()) = join(run_json(&bank, &charge), recover).await;
    assert!([0, 3].contains(&status), "{status}: {first}");

    ends(&bank, 0, &charge).await;
    assert_eq!(ends(&bank, 0, "holds line@A").await["holds"], json!([]));
}

#[tokio::test]
async fn q4_a_charge_that_lists_one_payer_ends_the_whole_hold_on_a_slow_connection() {
    let (bank, _) = shop().await;
    let hold = id(&ends(&bank, 0, &format!("hold {LIST} shop@B 50")).await);

    bank.client_way("A").set(Way::Slow(Duration::from_millis(550)));
    ends(&bank, 0, &format!("transfer ann@A shop@B 20 --from-hold {hold} --at A --alone --deadline 60s")).await;

    bank.client_way("A").set(Way::Open);
    assert_eq!(ends(&bank, 0, "holds line@A").await["holds"], json!([]));
}

#[tokio::test]
async fn l15_a_hold_and_its_charge_use_one_reference_for_their_whole_list() {
    let accounts = [("promo@A", 0), ("ann@A", 30), ("line@A", 100), ("new@A", 100), ("till@A", 0)];
    let (mut bank, mut http) = bank_with(&accounts, &[]).await;
    let order =
        |payers: &[&str], reference| json!({ "from": payers, "to": "till@A", "amount": 40, "reference": reference });

    // The hold is in the log, in the table of lists, or after a restart only in its block.
    for reference in ["unsettled", "settled", "restarted"] {
        let (status, hold) = http.post("/v1/holds?wait=local", &order(&PAYERS, reference)).await;
        assert_eq!(status, 200, "{hold}");
        if reference != "unsettled" {
            bank.settled().await;
        }
        if reference == "restarted" {
            bank.kill("A").await;
            let mut arguments = bank.arguments_with("A", &accounts);
            arguments.extend(["--http-listen", "127.0.0.1:0"].map(String::from));
            bank.run_with("A", &arguments).await;
            bank.all_ready().await;
            http = Http::of(&bank, "A").await;
        }

        // The charge needs neither the first payer, which holds nothing, nor the last.
        let path = format!("/v1/holds/{}/charge", id(&hold));
        let charge = json!({ "amount": 20, "reference": reference });
        let (status, paid) = http.post(&path, &charge).await;
        assert_eq!((status, rows(&paid["parts"], &["from", "amount"])), (200, json!([["ann@A", 20]])), "{paid}");
        assert_eq!(http.get("/v1/accounts/till@A/holds").await.1["holds"], json!([]));

        assert_eq!(http.post(&path, &charge).await.1["id"], paid["id"]);
        let (_, again) = http.post("/v1/holds", &order(&PAYERS, reference)).await;
        assert_eq!((&again["id"], &again["charged"]), (&hold["id"], &json!(20)), "{again}");
        for (route, payer) in [("holds", "promo@A"), ("transfers", "promo@A"), ("transfers", "line@A")] {
            let (_, changed) = http.post(&format!("/v1/{route}"), &order(&[payer, "new@A"], reference)).await;
            assert!(changed.to_string().contains("\"conflict\""), "{route} of {payer}: {changed}");
        }

        for payer in ["promo@A", "line@A"] {
            let refund =
                json!({ "of": reference, "from": payer, "amount": 10, "reference": format!("{reference} {payer}") });
            let (status, refunded) = http.post("/v1/refunds", &refund).await;
            assert_eq!((status, &refunded["to"]), (200, &json!("ann@A")), "{payer}: {refunded}");
        }
    }

    for (account, available) in [("ann@A", 30), ("line@A", 100), ("new@A", 100)] {
        assert_eq!(http.get(&format!("/v1/accounts/{account}")).await.1["available"], available, "{account}");
    }
}

#[tokio::test]
async fn s12_a_balance_has_the_sale_of_a_site_whose_share_is_in_no_block() {
    let accounts = [("card@A", 50), ("float@B", 100), ("shop@B", 0)];
    let (mut bank, _) = bank_with(&accounts, &["--advance", "float@B=20"]).await;
    ends(&bank, 0, "members voters C").await;
    ends(&bank, 0, "upgrade").await;
    bank.settled().await;
    bank.kill("C").await;
    assert_eq!(ends(&bank, 0, "transfer card@A shop@B 3 --at B --alone --reference R-1").await["balance"], 47);
    let read = ends(&bank, 0, &format!("balance card@A --nodes {}", bank.client_address("B"))).await;
    assert_eq!(json!(["total", "owed", "can_spend"].map(|field| &read[field])), json!([50, 3, 47]), "{read}");
}
