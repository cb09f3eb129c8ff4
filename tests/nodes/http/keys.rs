//! Tests that every request which changes something is made once under a reference or any `Idempotency-Key`.
//!
//! A site is a node that can spend a share of another node's account. `card@A` has 40 at A, and 30 at each of B and C.

use std::time::Duration;

use futures_util::future::join_all;
use paxos_banking::client::{ClientError, Order};
use paxos_banking::ledger::AccountState;
use paxos_banking::types::Amount;
use serde_json::{Value, json};

use crate::common::bank::account;
use crate::common::commands::ends;
use crate::common::proxy::Way;
use crate::http::requests::{self, Http, Response, new_id, transfer};
use crate::shops::cards::bank;

const UUID: &str = "3f2b8c1e-5a47-4d09-9c6e-71d0a4b5e8f2";

async fn post(http: &Http, path: &str, key: &str, body: &Value) -> Response {
    http.post_with(path, body, &[&format!("Idempotency-Key: {key}")]).await
}

/// Sends a request twice, and returns the first answer. The second one must name the same entry.
async fn twice(http: &Http, path: &str, key: &str, body: &Value) -> Value {
    let ((status, first), (_, again)) = (post(http, path, key, body).await, post(http, path, key, body).await);
    assert_eq!(status, 200, "{path} {body}: {first}");
    for field in ["outcome", "id", "origin", "seq"] {
        assert_eq!(again[field], first[field], "{path} {body}: {first} {again}");
    }
    first
}

async fn card(http: &Http, field: &str) -> Value {
    http.get("/v1/accounts/card@A?read=fresh").await.1[field].clone()
}

#[tokio::test]
async fn k1_one_key_serves_for_each_kind_of_request_once() {
    let bank = bank().await;
    let http = Http::of(&bank, "B").await;
    // The second key has the form of an id of the year 4199.
    for (key, name) in [(UUID, "ann@A"), ("20261221000000000000000017", "bob@A")] {
        twice(&http, "/v1/accounts", key, &json!({ "account": name })).await;
        assert_eq!(post(&http, "/v1/accounts", "another", &json!({ "account": name })).await.0, 409);
        let state = format!("/v1/accounts/{name}/state");
        twice(&http, &state, key, &json!({ "state": "frozen" })).await;
        assert_eq!(post(&http, &state, key, &json!({ "state": "open" })).await.1["reason"]["code"], "conflict");

        let hold = json!({ "from": "card@A", "to": name, "amount": 9, "at": "C" });
        let old = twice(&http, "/v1/holds", key, &hold).await;
        let raise = json!({ "from": "card@A", "to": name, "amount": 10, "instead_of": old["id"] });
        let held = twice(&http, "/v1/holds", &format!("{key}-2"), &raise).await;
        let charge = json!({ "from": "card@A", "to": name, "amount": 5, "from_hold": held["id"] });
        assert_eq!(twice(&http, "/v1/transfers", key, &charge).await["origin"], "C");

        let held = twice(&http, "/v1/holds", &format!("{key}-3"), &hold).await;
        let release = format!("/v1/holds/{}/release", held["id"].as_str().unwrap());
        twice(&http, &release, key, &json!({ "from": "card@A", "to": name })).await;
    }
    assert_eq!([card(&http, "total").await, card(&http, "held").await], [90, 0]);

    // With a reference of its own, a payment still uses up its key.
    let invoice = |reference| json!({ "from": "B", "to": "C", "amount": 1, "reference": reference });
    twice(&http, "/v1/transfers", UUID, &invoice("R-1")).await;
    assert_eq!(post(&http, "/v1/transfers", UUID, &invoice("R-2")).await.1["reason"]["code"], "conflict");

    bank.settled().await;
    let directory = tempfile::tempdir().unwrap();
    let file = directory.path().join("chain.jsonl");
    ends(&bank, 0, &format!("export {}", file.display())).await;
    let export = std::fs::read_to_string(&file).unwrap();
    assert!(export.starts_with("{\"format\":18,") && !export.contains("\"amount\":0,"), "{export}");
    ends(&bank, 0, &format!("import {} --compare", file.display())).await;
}

#[tokio::test]
async fn k3_a_reference_makes_one_hold_at_all_sites_while_the_home_fails_and_returns() {
    let mut bank = bank().await;
    let http = Http::of(&bank, "B").await;
    let hold = |site| json!({ "from": "card@A", "to": "B", "amount": 7, "at": site });
    bank.set_around("A", Way::Cut);
    let first = twice(&http, "/v1/holds", UUID, &hold("B")).await;
    bank.kill("A").await;
    for site in ["B", "C"] {
        let (_, again) = post(&http, "/v1/holds", UUID, &hold(site)).await;
        assert_eq!([&again["paid_before"], &again["at"]], [&first["id"], &json!("B")], "{again}");
    }
    bank.set_around("A", Way::Open);
    bank.run("A").await;
    bank.all_ready().await;
    assert_eq!(post(&http, "/v1/holds", UUID, &hold("A")).await.1["id"], first["id"]);

    // No block has this hold when another site gets the retry, with another end.
    let unsettled = ends(&bank, 0, "hold card@A B 3 --reference order-7 --wait local").await;
    let again = ends(&bank, 0, "hold card@A B 3 --reference order-7 --at C").await;
    assert_eq!(again["paid_before"], unsettled["id"]);
    assert_eq!(ends(&bank, 2, "hold card@A B 4 --reference order-7").await["error"]["code"], "conflict");

    // After a restart, only the index has the references.
    bank.settled().await;
    bank.kill("A").await;
    bank.run("A").await;
    bank.all_ready().await;
    assert_eq!(ends(&bank, 0, "hold card@A B 3 --reference order-7").await["id"], unsettled["id"]);
    assert_eq!(card(&http, "held").await, 10);
    let release = format!("release {} card@A --reference order-7", unsettled["id"].as_str().unwrap());
    assert_eq!(ends(&bank, 0, &release).await["id"], ends(&bank, 0, &release).await["id"]);
}

#[tokio::test]
async fn k1_a_repeated_change_of_state_changes_nothing_and_reports_the_present_one() {
    let bank = bank().await;
    let frozen = ends(&bank, 0, "freeze card@A --at B --reference lost-1").await;
    let reopened = ends(&bank, 0, "reopen card@A --reference found-1").await;
    let again = ends(&bank, 0, "freeze card@A --reference lost-1").await;
    assert_eq!(
        [&again["paid_before"], &again["origin"], &again["state"]],
        [&frozen["id"], &json!("B"), &json!("open")]
    );
    ends(&bank, 0, "transfer card@A B 1 --at B").await;

    // C had nothing to reopen the first time, and must not undo its later freeze.
    ends(&bank, 0, "freeze card@A --at C --reference lost-2").await;
    let order = Order::set_state(account("card@A"), AccountState::Open).reference("found-1").settled();
    let again = bank.client().send(&order).await.unwrap();
    assert_eq!((json!(again.id), again.state), (reopened["id"].clone(), Some(AccountState::Frozen)));
    ends(&bank, 1, "transfer card@A B 1 --at C").await;

    // The first try reached only A.
    ends(&bank, 0, "reopen card@A --at A --reference found-2").await;
    bank.settled().await;
    assert_eq!(ends(&bank, 0, "reopen card@A --reference found-2").await["state"], "open");

    let opened = ends(&bank, 0, "open ann@B --reference sign-up").await;
    let again = bank.client().send(&Order::open(account("ann@B")).reference("sign-up")).await.unwrap();
    assert_eq!(json!(again.id), opened["id"]);
}

#[tokio::test]
async fn k4_the_key_of_a_batch_is_valid_for_no_other_payments() {
    let bank = bank().await;
    let http = Http::of(&bank, "B").await;
    let invoice = json!({ "from": "card@A", "to": "B", "amount": 2, "reference": "R-1" });
    let (refused, more) = (transfer("card@A", "B", 1_000), transfer("C", "B", 4));
    for key in [UUID, &bank.client().new_id().to_string()] {
        let legs = [refused.clone(), transfer("card@A", "B", 1), invoice.clone()];
        for _ in 0..2 {
            assert_eq!(post(&http, "/v1/batches", key, &json!({ "transfers": legs })).await.0, 200);
        }
        for others in
            [[&legs[..], std::slice::from_ref(&more)].concat(), legs[..2].to_vec(), vec![more.clone(), invoice.clone()]]
        {
            let (status, answer) = post(&http, "/v1/batches", key, &json!({ "transfers": others })).await;
            assert_eq!((status, &answer["outcomes"][0]["reason"]["code"]), (409, &json!("conflict")), "{answer}");
        }
    }
    assert_eq!(card(&http, "total").await, 96);

    let pay = |amount| Order::pay(account("card@A"), account("B"), Amount::new(amount));
    let client = bank.client();
    let first = client.send(&Order::group([pay(1), pay(2)]).reference("run-1").settled()).await.unwrap();
    let (_, again) = http
        .post(
            "/v1/batches",
            &json!({ "reference": "run-1", "transfers": [transfer("card@A", "B", 1), transfer("card@A", "B", 2)] }),
        )
        .await;
    assert_eq!(again["outcomes"][1]["paid_before"], json!(first[1].as_ref().unwrap().id.unwrap()), "{again}");
    let longer = client.send(&Order::batch([pay(1), pay(2), pay(3)]).reference("run-1")).await.unwrap();
    assert!(longer.iter().all(|result| matches!(result, Err(ClientError::Conflict(_)))), "{longer:?}");
}

/// Sends a batch that must be a conflict, and returns the payments that its message leads to.
async fn paid_before_conflict(http: &Http, key: &str, batch: &Value) -> Vec<Value> {
    let (status, answer) = post(http, "/v1/batches?within_ms=40000", key, batch).await;
    let reason = &answer["outcomes"][0]["reason"];
    assert_eq!((status, &reason["code"]), (409, &json!("conflict")), "{batch} {answer}");

    let path = reason["message"].as_str().unwrap().split(' ').find(|word| word.starts_with("/v1/")).unwrap();
    let (_, found) = http.get(path).await;
    assert_eq!(found["cut_short"], Value::Null, "{found}");
    found["payments"].as_array().unwrap().clone()
}

#[tokio::test]
async fn k4_the_conflict_of_an_edited_batch_leads_to_the_rows_that_are_paid() {
    let bank = bank().await;
    let http = Http::of(&bank, "B").await;
    let id = || bank.client().new_id().to_string();
    let paid = vec![transfer("card@A", "B", 1); 20];

    // The refused rows have more payers than a site is asked about at once.
    let strangers = Vec::from_iter((0..600).map(|number| transfer(&format!("a{number}@A"), "B", 1)));
    // Its own id contradicts the key, so this row is not even sent.
    let invalid = vec![json!({ "from": "A", "to": "B", "amount": 1, "id": id() })];
    for (key, unpaid) in [("a & b".to_owned(), strangers), (id(), invalid)] {
        let first = json!({ "transfers": ([&unpaid[..], &paid].concat()) });
        assert_eq!(post(&http, "/v1/batches?within_ms=40000", &key, &first).await.0, 200);

        for kept in [&unpaid[1..], &[]] {
            let edited = json!({ "transfers": ([kept, &paid].concat()) });
            assert_eq!(paid_before_conflict(&http, &key, &edited).await.len(), paid.len());
        }
    }
    assert_eq!(card(&http, "total").await, 60);
}

#[tokio::test]
async fn k4_both_keys_of_a_batch_count_even_if_only_one_row_is_paid() {
    let bank = bank().await;
    let http = Http::of(&bank, "B").await;
    let rows = [transfer("card@A", "nobody@A", 1), transfer("card@A", "B", 1)];
    let batch = |reference: &str, rows: &[Value]| json!({ "reference": reference, "transfers": rows });

    for key in ["first", "first", "second"] {
        let (status, answer) = post(&http, "/v1/batches", key, &batch("march", &rows)).await;
        assert_eq!((status, &answer["outcomes"][1]["outcome"]), (200, &json!("approved")), "{answer}");
    }
    let by_reference = paid_before_conflict(&http, "third", &batch("march", &rows[1..])).await;
    assert_eq!(Vec::from_iter(by_reference.iter().map(|payment| &payment["reference"])), ["march#1"]);

    // The record of the header shows the reference under which the rows were paid.
    let by_header = paid_before_conflict(&http, "first", &batch("april", &rows)).await;
    assert!(by_header[0]["reference"].as_str().unwrap().starts_with("march#"), "{by_header:?}");

    bank.settled().await;
    assert_eq!(card(&http, "total").await, 99);
    let (_, listed) = http.get("/v1/payments?payee=B").await;
    assert_eq!(listed["payments"].as_array().unwrap().len(), 1, "the record of a key is no payment: {listed}");
}

#[tokio::test]
async fn k4_every_payer_of_a_batch_with_a_reference_has_its_header() {
    let bank = bank().await;
    let http = Http::of(&bank, "B").await;
    let rows = [transfer("A", "B", 1), transfer("C", "nobody@A", 1), transfer("C", "B", 1), transfer("card@A", "B", 1)];
    let batch = |reference: &str, rows: &[Value]| json!({ "reference": reference, "transfers": rows });
    assert_eq!(post(&http, "/v1/batches", UUID, &batch("march", &rows)).await.0, 200);

    for kept in [&rows[2..3], &rows[3..]] {
        let records = paid_before_conflict(&http, UUID, &batch("april", kept)).await;
        assert_eq!(records.len(), 3, "{records:?}");
    }
    assert_eq!(card(&http, "total").await, 99);
}

#[tokio::test]
async fn k4_a_retry_may_change_the_fields_of_a_row_unless_they_tell_it_from_an_equal_one() {
    let bank = bank().await;
    let http = Http::of(&bank, "B").await;
    for payer in ["card@A", "C"] {
        ends(&bank, 0, &format!("transfer {payer} B 10 --reference sale --wait settled")).await;
    }
    let with = |mut row: Value, field: &str, value: &Value| {
        row[field] = value.clone();
        row
    };

    for (row, field, values) in [
        (transfer("card@A", "B", 1), "note", [json!("rent"), json!("fee")]),
        (transfer("card@A", "B", 1), "metadata", [json!({ "invoice": "1" }), json!({ "invoice": "2" })]),
        (transfer("card@A", "B", 1), "at", [json!("B"), json!("C")]),
        (json!({ "of": "sale", "amount": 1 }), "from", [json!("card@A"), json!("C")]),
    ] {
        let twins = |order: [usize; 2]| json!({ "transfers": order.map(|at| with(row.clone(), field, &values[at])) });
        for _ in 0..2 {
            assert_eq!(post(&http, "/v1/batches", field, &twins([0, 1])).await.0, 200, "{field}");
        }
        assert_eq!(paid_before_conflict(&http, field, &twins([1, 0])).await.len(), 2, "{field}");
    }

    for attempt in ["first", "second"] {
        let rows = [1, 1, 2].map(|amount| with(transfer("card@A", "B", amount), "note", &json!(attempt)));
        assert_eq!(post(&http, "/v1/batches", UUID, &json!({ "transfers": rows })).await.0, 200);
    }
    assert_eq!(card(&http, "total").await, 100 - 10 - 6 + 1 - 4);
}

#[tokio::test]
async fn k4_a_key_is_used_once_with_a_reference_beside_it_or_without() {
    let mut bank = bank().await;
    ends(&bank, 0, "open empty@A").await;
    let payment = json!({ "from": ["empty@A", "card@A"], "to": "B", "amount": 1 });
    let requests = [
        ("/v1/transfers", payment.clone()),
        ("/v1/holds", json!({ "from": "card@A", "to": "B", "amount": 1, "at": "C" })),
        ("/v1/batches", json!({ "transfers": [payment] })),
    ];
    let orders = [(None, Some("R")), (Some("S"), None), (Some("T"), Some("U"))];
    // After a restart, only the index has the keys. After the second one, that index is built again.
    for restarts in 0..3 {
        let http = Http::of(&bank, "B").await;
        for (path, body) in &requests {
            for (number, (first, second)) in orders.into_iter().enumerate() {
                let key = format!("key {number} of {path}");
                let with = |reference: Option<&str>| {
                    let mut body = body.clone();
                    body["reference"] = json!(reference.map(|text| format!("{text} {path}")));
                    body
                };
                twice(&http, path, &key, &with(first)).await;
                let (status, answer) = post(&http, path, &key, &with(second)).await;
                assert!(status == 409 && answer.to_string().contains("conflict"), "{key} {restarts}: {answer}");
            }
        }
        assert_eq!([card(&http, "total").await, card(&http, "held").await], [94, 3]);
        if restarts < 2 {
            bank.settled().await;
            for node in ["A", "C"] {
                bank.kill(node).await;
                if restarts == 1 {
                    std::fs::remove_file(bank.store_directory(node).join(format!("{node}.redb.index"))).unwrap();
                }
                bank.run(node).await;
                bank.all_ready().await;
            }
        }
    }
}

fn with_reference(body: &Value, reference: &str) -> Value {
    let mut body = body.clone();
    body["reference"] = json!(reference);
    body
}

#[tokio::test]
async fn k6_a_sale_that_carries_the_questions_about_its_key_is_answered_like_one_that_asks_first() {
    // A is the payer's home, so only its server lets the sales carry their questions.
    let mut bank = requests::bank(100, &["A", "B"]).await;
    let sale = |reference: Option<&str>, amount: u64| json!({ "from": "A", "to": "C", "amount": amount, "reference": reference });
    let keys = ["A", "B"].map(|node| (node, ["beside", "alone"].map(|form| format!("{form}-{node}")), new_id()));

    for round in 0..3 {
        for (node, [beside, alone], id) in &keys {
            let http = Http::of(&bank, node).await;
            let id = id.to_string();
            let reference = format!("R-{node}");
            let other = format!("S-{node}");

            // The first request also opens the way to the node of the server.
            twice(&http, "/v1/transfers", alone, &sale(None, 1)).await;
            twice(&http, "/v1/transfers", beside, &sale(Some(&reference), 1)).await;
            for (key, reference, amount) in [(alone, &other, 1), (beside, &other, 1), (beside, &reference, 2)] {
                let (status, answer) = post(&http, "/v1/transfers", key, &sale(Some(reference), amount)).await;
                assert_eq!((status, &answer["reason"]["code"]), (409, &json!("conflict")), "{key} {round}: {answer}");
            }

            // A clock that was behind has read this key as a reference, so its sale is paid, and is no conflict.
            let (_, paid) = http.post("/v1/transfers", &sale(Some(&id), 1)).await;
            let (status, again) = post(&http, "/v1/transfers", &id, &sale(None, 1)).await;
            assert_eq!((status, &again["paid_before"]), (200, &paid["id"]), "{node} {round}: {again}");
        }
        let (_, payer) = Http::of(&bank, "A").await.get("/v1/accounts/A?read=fresh").await;
        assert_eq!(payer["total"], 94, "{round}");

        // In the second round the keys are settled, and in the third only the index has them.
        bank.settled().await;
        if round == 1 {
            bank.kill("A").await;
            let arguments = [bank.arguments("A"), vec!["--http-listen".to_owned(), "127.0.0.1:0".to_owned()]].concat();
            bank.run_with("A", &arguments).await;
            bank.all_ready().await;
        }
    }
}

#[tokio::test]
async fn k4_a_key_is_checked_at_the_restarting_site_for_which_its_order_waits() {
    let mut bank = bank().await;
    let http = Http::of(&bank, "B").await;
    let sale = ends(&bank, 0, "transfer B card@A 10 --wait settled").await;
    let orders = [
        ("transfers", json!({ "from": "card@A", "to": "B", "amount": 1 })),
        ("transfers", json!({ "from": ["card@A", "A"], "to": "B", "amount": 1, "at": "A" })),
        ("transfers", json!({ "from": "card@A", "to": "B", "amount": 1, "at": "C", "alone": true })),
        ("transfers", json!({ "from": "card@A", "to": "B", "amount": 1, "refund_of": sale["id"] })),
        ("holds", json!({ "from": "card@A", "to": "B", "amount": 1 })),
        ("holds", json!({ "from": "card@A", "to": "B", "amount": 1, "at": "C" })),
    ];
    let send = async |number: usize, attempt: &str| {
        let (route, body) = &orders[number];
        let body = with_reference(body, &format!("{attempt} {number}"));
        post(&http, &format!("/v1/{route}?within_ms=40000"), &format!("key-{number}"), &body).await
    };
    for number in 0..orders.len() {
        let (status, answer) = send(number, "first").await;
        assert_eq!(status, 200, "{answer}");
    }
    bank.settled().await;

    for site in ["A", "C"] {
        bank.kill(site).await;
    }
    let restart = async {
        // This is the length of the outage, in which the retries arrive.
        tokio::time::sleep(Duration::from_secs(1)).await;
        for site in ["A", "C"] {
            bank.run(site).await;
        }
    };
    let (retries, ()) =
        futures_util::future::join(join_all((0..orders.len()).map(|number| send(number, "second"))), restart).await;

    for (order, (status, answer)) in orders.iter().zip(retries) {
        assert_eq!((status, &answer["reason"]["code"]), (409, &json!("conflict")), "{order:?}: {answer}");
    }
    bank.all_ready().await;
    assert_eq!([card(&http, "total").await, card(&http, "held").await], [106, 2]);
}

#[tokio::test]
async fn k4_tills_local_orders_and_batches_with_a_key_do_not_need_the_home() {
    let mut bank = bank().await;
    let http = Http::of(&bank, "B").await;
    let sale = |reference| with_reference(&transfer("card@A", "B", 1), reference);
    let at_c = |reference| with_reference(&json!({ "from": "card@A", "to": "B", "amount": 1, "at": "C" }), reference);
    let alone = |reference| {
        with_reference(&json!({ "from": "card@A", "to": "B", "amount": 1, "at": "C", "alone": true }), reference)
    };
    bank.kill("A").await;

    let of_till = http.post_with("/v1/transfers", &sale("R-1"), &["Idempotency-Key: key-1", "Paxbank-Till: B"]).await;
    let local = post(&http, "/v1/transfers", "key-2", &alone("R-2")).await;
    let hold = post(&http, "/v1/holds?wait=local", "key-3", &at_c("R-3")).await;
    let (_, batch) = post(&http, "/v1/batches", "key-4", &json!({ "transfers": [alone("R-4")] })).await;
    for answer in [&of_till.1, &local.1, &hold.1, &batch["outcomes"][0]] {
        assert_eq!(answer["outcome"], "approved", "{answer} {batch}");
    }

    let (status, answer) = post(&http, "/v1/transfers?within_ms=500", "key-5", &sale("R-5")).await;
    assert_eq!((status, &answer["next_step"]), (503, &json!("repeat")), "{answer}");
}

#[tokio::test]
async fn k4_the_retry_of_settled_refunds_without_references_is_no_conflict() {
    let bank = bank().await;
    let http = Http::of(&bank, "B").await;
    let sale = ends(&bank, 0, "transfer card@A B 10 --wait settled").await;

    // The rows get their ids from this key, and no references.
    let key = bank.client().new_id().to_string();
    let refund = |amount: u64| json!({ "from": "B", "to": "card@A", "amount": amount, "refund_of": sale["id"] });
    let refunds = json!({ "transfers": [refund(2), refund(3)] });
    for _ in 0..2 {
        let (_, answer) = post(&http, "/v1/batches?wait=settled", &key, &refunds).await;
        assert_eq!([0, 1].map(|row| answer["outcomes"][row]["outcome"].as_str()), [Some("approved"); 2], "{answer}");
    }
    assert_eq!(card(&http, "total").await, 95);
}

#[tokio::test]
async fn k4_a_batch_of_refunds_records_its_key_and_a_key_counts_for_each_payer() {
    let bank = bank().await;
    let http = Http::of(&bank, "B").await;
    ends(&bank, 0, "transfer card@A B 10 --reference sale --wait settled").await;

    for (reference, outcome) in [("R-1", "approved"), ("R-1", "approved"), ("R-2", "refused")] {
        let refunds = json!({ "transfers": [{ "of": "sale", "amount": 2, "reference": reference }] });
        let (_, answer) = post(&http, "/v1/batches?wait=settled", UUID, &refunds).await;
        assert_eq!(answer["outcomes"][0]["outcome"], outcome, "{answer}");
    }
    assert_eq!(card(&http, "total").await, 92);

    for (payer, reference) in [("A", "R-3"), ("C", "R-4")] {
        let payment = with_reference(&transfer(payer, "B", 1), reference);
        assert_eq!(post(&http, "/v1/transfers", "key", &payment).await.0, 200);
    }
}
