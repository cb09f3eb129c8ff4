//! Tests of tills, and of the short forms of refunds and holds (Q1 to Q6).

use paxos_banking::access::identity::Fingerprint;
use serde_json::{Value, json};

use crate::access::identities::{SecuredBank, all_ready};
use crate::common::bank::{Bank, NAMES};
use crate::common::commands::ends;
use crate::common::proxy::Way;
use crate::http::requests::{Http, Response, bank};

const CARD: &str = "card-919108f7-52d1-4320-9bac-f847db4148a8";

pub async fn with_header(bank: &Bank, node: &str, header: &str) -> Http {
    Http { more: vec!["--header".to_owned(), header.to_owned()], ..Http::of(bank, node).await }
}

/// Checks that an answer has these fields, which are JSON pointers without their first slash.
#[track_caller]
pub fn assert_has((status, answer): &Response, expected_status: u16, fields: &Value) {
    assert_eq!(*status, expected_status, "{answer}");
    for (field, value) in fields.as_object().unwrap() {
        assert_eq!(answer.pointer(&format!("/{field}")).unwrap_or(&Value::Null), value, "{field} of {answer}");
    }
}

pub fn payment(from: impl Into<Value>, to: &str, amount: u64, reference: &str) -> Value {
    json!({ "from": from.into(), "to": to, "amount": amount, "reference": reference })
}

fn new_card(card: &str, amount: u64, reference: &str) -> Value {
    json!({ "from": "C", "to": card, "amount": amount, "reference": reference, "open": true })
}

#[tokio::test]
async fn a_till_sells_cards_and_refunds_by_order_number_while_it_is_cut_off() {
    let bank = bank(1_000, &["C"]).await;
    ends(&bank, 0, "transfer A ann@A 40 --open --wait settled").await;
    ends(&bank, 0, "transfer C card-1 10 --till C --open --wait settled").await;
    let till = with_header(&bank, "C", "Paxbank-Till: C").await;
    let pay = async |body: Value| till.post("/v1/transfers", &body).await;
    let refund = async |body: Value| till.post("/v1/refunds", &body).await;
    bank.set_around("C", Way::Cut);
    bank.until("C", |status| status.peers_up.is_empty()).await;

    let sold = pay(new_card(CARD, 50, "C-1")).await;
    assert_has(&sold, 200, &json!({ "to": format!("{CARD}@C"), "to_balance": 50 }));
    assert_has(&pay(new_card(CARD, 50, "C-1")).await, 200, &json!({ "paid_before": sold.1["id"], "to_balance": 50 }));
    assert_has(&pay(new_card(CARD, 50, "C-2")).await, 409, &json!({ "reason/code": "account_exists" }));
    let by_other = json!({ "from": "card-1", "to": CARD, "amount": 1, "reference": "C-1", "open": true });
    assert_has(&pay(by_other).await, 409, &json!({ "reason/code": "account_exists" }));
    assert_has(&till.get(&format!("/v1/accounts/{CARD}")).await, 200, &json!({ "total": 50 }));
    assert_has(&pay(payment("C", "ann@A", 5, "C-3")).await, 200, &json!({ "to": "ann..A@C", "to_balance": 45 }));
    for (amount, enough) in [(45, true), (46, false)] {
        let refused = pay(payment("ann@A", "C", amount, "C-4")).await;
        assert_has(&refused, 409, &json!({ "reason/code": "cut_off", "reason/enough": enough }));
    }

    let sale = pay(payment(json!(["card-1", CARD]), "C", 30, "C-5")).await;
    assert_has(&sale, 200, &json!({ "parts/0/balance": 0, "parts/1/balance": 30, "to_balance": null }));
    let some = refund(json!({ "of": "C-5", "amount": 4, "reference": "C-6" })).await;
    assert_has(&some, 200, &json!({ "parts/0/to": format!("{CARD}@C"), "parts/0/balance": 34 }));
    for of in [&sale.1["id"], &json!("C-5")] {
        assert_has(
            &refund(json!({ "of": of, "reference": "C-7" })).await,
            200,
            &json!({ "amount": 26, "to_balance": 60 }),
        );
    }
    for (of, code) in [("C-5", "refund_too_large"), ("C-6", "unknown_payment"), ("C-9", "unknown_payment")] {
        assert_has(&refund(json!({ "of": of, "reference": "C-8" })).await, 409, &json!({ "reason/code": code }));
    }
    assert_eq!(refund(json!({ "of": "C-1" })).await.0, 400);

    assert_has(&pay(payment(json!(["card-1", CARD]), "C", 15, "C-10")).await, 200, &json!({ "balance": 45 }));
    let frozen = till.post("/v1/accounts/card-1/state?wait=local", &json!({ "state": "frozen" })).await.1;
    assert_eq!(frozen["outcome"], "approved", "{frozen}");
    for _ in 0..2 {
        let body = json!({ "of": "C-10", "reference": "C-11" });
        let keyed = till.post_with("/v1/refunds", &body, &["Idempotency-Key: beside"]).await;
        assert_has(&keyed, 200, &json!({ "amount": 15, "to_balance": null }));
    }

    // The clients of the HTTP server are shared, and other callers must not become tills.
    let other = Http::of(&bank, "C").await;
    assert_eq!(other.post("/v1/transfers", &payment(CARD, "C", 1, "D-1")).await.0, 400);
    assert_eq!(other.post("/v1/transfers", &payment("card-1", "C", 1, "D-1")).await.0, 404);
}

#[tokio::test]
async fn a_reference_of_several_payments_is_refunded_at_the_site_of_one_or_by_id() {
    let mut bank = bank(100, &["A"]).await;
    let http = Http::of(&bank, "A").await;
    let at_b = ends(&bank, 0, "transfer A B 10 --reference 7 --wait settled").await;
    let at_c = ends(&bank, 0, "transfer B C 20 --reference 7 --wait settled").await;
    bank.settled().await;
    let several = http.post("/v1/refunds", &json!({ "of": "7", "reference": "8" })).await;
    assert_has(&several, 409, &json!({ "reason/code": "several", "reason/ids": [at_b["id"], at_c["id"]] }));
    assert_eq!(ends(&bank, 0, "refund 7 5 --reference 8 --till C --wait settled").await["from"], "C");
    bank.settled().await;
    // The reference of the refund now says which payment is meant. A void is another request, because 15 are left.
    assert_eq!(ends(&bank, 0, "refund 7 5 --reference 8").await["amount"], 5);
    assert_eq!(ends(&bank, 2, "refund 7 --reference 8").await["error"]["code"], "conflict");

    let rows = json!([{ "of": at_b["id"] }, { "of": "9" }, { "from": "A", "to": "C", "amount": 1, "reference": "9" }]);
    let batch = json!({ "transfers": rows, "reference": "day" });
    let first = http.post("/v1/batches", &batch).await;
    assert_has(&first, 200, &json!({ "outcomes/0/amount": 10, "outcomes/1/reason/code": "unknown_payment" }));
    let again = http.post("/v1/batches", &batch).await;
    assert_has(&again, 200, &json!({ "outcomes/0/paid_before": first.1["outcomes"][0]["id"] }));

    // Another site is asked for a refund that the seller has not settled yet.
    ends(&bank, 0, "transfer A B 10 --reference 12 --wait settled").await;
    let first = ends(&bank, 0, "refund 12 3 --reference 13 --till B").await;
    assert_eq!(ends(&bank, 0, "refund 12 3 --reference 13 --till C").await["paid_before"], first["id"]);

    bank.kill("C").await;
    assert_eq!(ends(&bank, 3, "refund 10 --reference 11").await["error"]["code"], "not_all_heard");
}

#[tokio::test]
async fn the_id_and_the_key_of_a_hold_serve_all_its_ends_for_all_its_payers() {
    let bank = bank(1_000, &["B"]).await;
    ends(&bank, 0, "transfer A promo@A 30 --open").await;
    ends(&bank, 0, "transfer A ann@A 100 --open").await;
    let held = async |account: &str| ends(&bank, 0, &format!("balance {account}")).await["held"].as_u64().unwrap_or(0);
    let hold = json!({ "from": ["promo@A", "ann@A"], "to": "B", "amount": 50 });
    let path = |answer: &Response, end: &str| format!("/v1/holds/{}/{end}", answer.1["id"].as_str().unwrap());
    for key in [bank.client().new_id().to_string(), "call 1".to_owned()] {
        let http = with_header(&bank, "B", &format!("Idempotency-Key: {key}")).await;
        let first = http.post("/v1/holds", &hold).await;
        assert_has(&http.post("/v1/holds", &hold).await, 200, &json!({ "hold_state": "open" }));
        let raised = http.post(&path(&first, "replace"), &json!({ "amount": 60 })).await;
        let again = http.post(&path(&first, "replace"), &json!({ "amount": 60 })).await;
        assert_has(&again, 200, &json!({ "id": raised.1["id"], "amount": 60 }));
        assert_has(&http.post("/v1/holds", &hold).await, 200, &json!({ "hold_state": "ended" }));
        let too_much = http.post(&path(&raised, "charge"), &json!({ "amount": 61 })).await;
        assert_has(&too_much, 409, &json!({ "reason/code": "more_than_held" }));
        let charge = http.post(&path(&raised, "charge"), &json!({ "amount": 5 })).await;
        let again = http.post(&path(&raised, "charge"), &json!({ "amount": 5 })).await;
        assert_has(&again, 200, &json!({ "id": charge.1["id"], "amount": 5 }));
        let late = http.ask(&path(&raised, "release"), &["--request", "POST"]).await;
        assert_has(&late, 409, &json!({ "reason/code": "not_held" }));
        assert_eq!([held("promo@A").await, held("ann@A").await], [0, 0]);
    }

    let id_of = async |command: &str| ends(&bank, 0, command).await["id"].as_str().unwrap().to_owned();
    let old = id_of("hold promo@A,ann@A B 50").await;
    let lowered = id_of(&format!("hold ann@A B 10 --instead-of {old}")).await;
    assert_eq!([held("promo@A").await, held("ann@A").await], [0, 10]);
    let raised = id_of(&format!("adjust {lowered} 20 --reference r")).await;
    ends(&bank, 0, &format!("charge {raised} 7")).await;
    let repeated = ends(&bank, 0, &format!("adjust {lowered} 20 --reference r")).await;
    assert_eq!((&repeated["hold_state"], &repeated["charged"]), (&json!("charged"), &json!(7)));

    // A payer that was empty keeps its place in the list, in the log and in a block.
    for (plan, wait) in [("plan1@A", "local"), ("plan2@A", "settled")] {
        ends(&bank, 0, &format!("open {plan}")).await;
        let first = id_of(&format!("hold {plan},ann@A,A B 5 --wait {wait}")).await;
        ends(&bank, 0, &format!("transfer A {plan} 4")).await;
        let second = id_of(&format!("adjust {first} 6")).await;
        assert_eq!([held(plan).await, held("ann@A").await], [4, 2]);
        ends(&bank, 0, &format!("release {second}")).await;
    }

    let unsettled = id_of("hold C A 5 --till C").await;
    assert_eq!(ends(&bank, 0, &format!("charge {unsettled} 2 --till B")).await["origin"], "C");

    let shared = id_of("hold ann@A B 1").await;
    ends(&bank, 0, &format!("hold C B 1 --id {shared}")).await;
    assert_eq!(ends(&bank, 2, &format!("release {shared}")).await["error"]["code"], "several");
}

#[tokio::test]
async fn a_token_names_the_site_and_short_forms_have_the_rights_of_long_ones() {
    let mut secured = SecuredBank::prepared().await;
    let till = |site: &str| {
        let token = Fingerprint::of(format!("pxb_{site}").as_bytes());
        format!(
            "[site.{site}]\nparts = ['card-*@*']\n[client.till-{site}]\nat = '{site}'\ntill = true\ntokens = ['{token}']\n\
             debit = ['card-*@*', 'sales@{site}']\n"
        )
    };
    secured.write_access(&format!(
        "[client.admin]\ndebit = ['*@*']\nopen = ['*@*']\nmay = ['settle']\n{}{}",
        till("B"),
        till("C")
    ));
    for name in NAMES {
        secured.run_with(name, &["--http-listen=127.0.0.1:0".to_owned()]).await;
    }
    secured.until(&secured.client("admin"), all_ready).await;
    for account in ["card-1@A", "sales@B", "sales@C", "secret@C"] {
        let output = secured
            .paxbank("admin", &["transfer", "A", account, "100", "--open", "--reference", account, "--wait=settled"])
            .await;
        assert!(output.status.success(), "{output:?}");
    }
    let till = async |site: &str| {
        let mut http = with_header(&secured.bank, site, &format!("Authorization: Bearer pxb_{site}")).await;
        http.more.extend(["--cacert".to_owned(), secured.file("bank.pem")]);
        http
    };
    let (b, c) = (till("B").await, till("C").await);
    let sale = b.post("/v1/transfers?wait=settled", &payment("card-1@A", "sales", 9, "B-1")).await;
    assert_has(&sale, 200, &json!({ "origin": "B", "to": "sales@B", "balance": 91 }));
    let elsewhere = c.post("/v1/refunds", &json!({ "of": "B-1", "reference": "C-1" })).await;
    assert_has(&elsewhere, 200, &json!({ "from": "sales@C", "to": "card-1..A@C", "amount": 9, "to_balance": 100 }));

    // The reference is new for the account that was paid, which these two would choose.
    let repeated =
        secured.paxbank("admin", &["refund", "B-1", "--reference", "C-1", "--at", "C", "--wait=settled"]).await;
    assert!(String::from_utf8_lossy(&repeated.stdout).contains("paid before"), "{repeated:?}");
    assert!(secured.paxbank("admin", &["settle"]).await.status.success());
    let at_seller = b.post("/v1/refunds", &json!({ "of": "B-1", "reference": "C-1" })).await;
    assert_has(&at_seller, 409, &json!({ "reason/code": "conflict" }));

    // The till at C may read neither the payee nor the second payer.
    let by_admin = async |command: &str, reference: &str| -> Value {
        let arguments =
            [command, "card-1@A,A", "sales@B", "105", "--reference", reference, "--wait=settled", "--output=json"];
        serde_json::from_slice(&secured.paxbank("admin", &arguments).await.stdout).unwrap()
    };
    let hidden = json!({ "outcome": "not_sent", "reason/code": "hidden_payers" });
    let hold = by_admin("hold", "B-2").await;
    let hold = hold["id"].as_str().unwrap();
    assert_has(&c.ask(&format!("/v1/holds/{hold}/release"), &["--request", "POST"]).await, 409, &hidden);
    assert!(secured.paxbank("admin", &["release", hold]).await.status.success());
    let sale = by_admin("transfer", "B-2").await;
    assert!(secured.paxbank("admin", &["settle"]).await.status.success());
    for of in [&sale["id"], &json!("B-2")] {
        assert_has(&c.post("/v1/refunds", &json!({ "of": of, "reference": "C-3" })).await, 409, &hidden);
    }
    let some = json!({ "of": "B-2", "amount": 5, "reference": "C-3" });
    assert_has(&c.post("/v1/refunds", &some).await, 200, &json!({ "amount": 5 }));

    let unread = c.post("/v1/refunds", &json!({ "of": "secret@C", "reference": "C-2" })).await;
    assert_has(&unread, 409, &json!({ "reason/code": "unknown_payment", "from": null }));
    let body = json!({ "from": "sales", "to": "secret", "to_at": "C", "amount": 1 });
    assert_has(&c.post("/v1/transfers", &body).await, 200, &json!({ "to_balance": null }));
    let body = json!({ "from": "sales", "to": "card-2", "amount": 1, "open": true });
    assert_eq!(c.post("/v1/transfers", &body).await.0, 403);

    // The other sites deny the till's token, which neither blocks its cancellation nor hides their payments.
    let cancel = async |id: &str| c.post(&format!("/v1/transfers/{id}/cancel"), &json!({ "from": "card-1@A" })).await;
    let unsent = secured.client("admin").new_id().to_string();
    assert_has(&cancel(&unsent).await, 200, &json!({ "outcome": "refused", "reason/code": "cancelled" }));
    assert_has(&cancel(sale["id"].as_str().unwrap()).await, 200, &json!({ "outcome": "approved" }));
    let denied = payment("secret", "sales", 1, "C-4");
    assert_eq!(c.post("/v1/transfers?give_up=true", &denied).await.0, 403);
    assert_eq!(c.post("/v1/batches?give_up=true", &json!({ "transfers": [denied] })).await.0, 403);
}

#[tokio::test]
async fn a_till_decides_groups_and_payments_to_the_same_card_as_the_home_does() {
    let bank = bank(1_000, &["B"]).await;
    for card in ["old@A", "new@A"] {
        ends(&bank, 0, &format!("transfer A {card} 50 --open --wait settled")).await;
    }
    bank.settled().await;
    let till = with_header(&bank, "B", "Paxbank-Till: B").await;
    let same_account = json!({ "outcome": "refused", "reason/code": "same_account" });
    let to_itself = payment("new@A", "new@A", 5, "B-1");
    assert_has(&till.post("/v1/transfers", &to_itself).await, 409, &same_account);
    assert_has(&till.post("/v1/holds", &to_itself).await, 409, &same_account);
    let waiting = json!({ "from": "new@A", "to": "new@A", "amount": 5, "alone": false });
    assert_has(&till.post("/v1/transfers", &waiting).await, 409, &same_account);
    for site in ["A", "B"] {
        let refused = ends(&bank, 1, &format!("transfer new@A new@A 5 --till {site}")).await;
        assert_eq!(refused["reason"]["code"], "same_account");
    }

    let payments = [payment("old@A", "new@A", 50, "B-2"), payment("new@A", "B", 100, "B-2")];
    let group = json!({ "together": true, "transfers": payments });
    let first = till.post("/v1/batches", &group).await;
    assert_has(&first, 200, &json!({ "outcomes/0/outcome": "approved", "outcomes/1/amount": 100 }));
    let again = till.post("/v1/batches", &group).await;
    assert_has(&again, 200, &json!({ "outcomes/0/paid_before": first.1["outcomes"][0]["id"] }));

    ends(&bank, 0, "transfer A old@A 20 --wait settled").await;
    let directory = tempfile::tempdir().unwrap();
    let file = directory.path().join("order.txt");
    std::fs::write(&file, "(old@A, new@A, 20)\n(new@A, B, 20)\n").unwrap();
    ends(&bank, 0, &format!("run {} --together --till B --no-reference", file.display())).await;
}

#[tokio::test]
async fn a_till_voids_the_last_payment_of_an_order_that_two_cards_paid_in_turn() {
    let bank = bank(1_000, &["C"]).await;
    let till = with_header(&bank, "C", "Paxbank-Till: C").await;
    let mut paid = Vec::new();
    for (card, amount) in [("card-1", 30), ("card-2", 20)] {
        assert_eq!(till.post("/v1/transfers", &new_card(card, amount, card)).await.0, 200);
        paid.push(till.post("/v1/transfers", &payment(card, "C", amount, "C-1")).await.1["id"].take());
    }
    let void = async |reference: &str| till.post("/v1/refunds", &json!({ "of": "C-1", "reference": reference })).await;
    for _ in ["first try", "retry"] {
        assert_has(&void("C-2").await, 200, &json!({ "to": "card-2@C", "amount": 20, "other_payments": [paid[0]] }));
    }
    assert_has(&void("C-3").await, 200, &json!({ "to": "card-1@C", "amount": 30, "other_payments": null }));
    assert_has(&void("C-4").await, 409, &json!({ "reason/code": "refund_too_large" }));
}
