//! Tests that a void finds its sale (Q3), and that no request waits for a site that it does not need.

use std::time::Duration;

use paxos_banking::client::{Client, ClientOptions, Order, OrderResult};
use paxos_banking::types::Amount;
use serde_json::{Value, json};
use tokio::time::timeout;

use super::tills::{assert_has, payment, with_header};
use crate::common::bank::{account, node};
use crate::common::commands::ends;
use crate::common::process::PATIENCE;
use crate::common::proxy::Way;
use crate::http::requests::{Http, bank};

#[tokio::test]
async fn q3_a_void_may_name_the_card_that_has_replaced_the_payer() {
    let bank = bank(1_000, &["A"]).await;
    let till = with_header(&bank, "A", "Paxbank-Till: A").await;
    ends(&bank, 0, "transfer A card-1@A 100 --open --reference sold --wait settled").await;
    for reference in ["A-1", "A-2"] {
        assert_eq!(till.post("/v1/transfers", &payment("card-1", "A", 40, reference)).await.0, 200);
    }
    for card in ["card-2", "card-3", "stranger"] {
        ends(&bank, 0, &format!("open {card}@A --wait settled")).await;
    }
    for (old, new) in [("card-1", "card-2"), ("card-2", "card-3")] {
        let replacement = json!({ "to": new, "reference": old });
        assert_eq!(till.post(&format!("/v1/accounts/{old}/replace?wait=settled"), &replacement).await.0, 200);
    }

    let void = |card: &str| json!({ "of": "A-1", "from": card, "reference": "A-3" });
    let not_found = till.post("/v1/refunds", &void("stranger")).await;
    assert_has(&not_found, 409, &json!({ "reason/code": "unknown_payment" }));
    assert!(not_found.1["reason"]["message"].as_str().unwrap().ends_with("give up on it."), "{not_found:?}");
    let (_, first) = till.post("/v1/refunds", &void("card-3")).await;
    let repeated = json!({ "amount": 40, "paid_before": first["id"].as_str().unwrap() });
    for successor in ["card-3", "card-2"] {
        assert_has(&till.post("/v1/refunds", &void(successor)).await, 200, &repeated);
    }
    ends(&bank, 0, "refund A-2 --from card-3@A --reference A-4 --wait settled").await;

    bank.settled().await;
    assert_has(&till.get("/v1/accounts/card-3").await, 200, &json!({ "available": 100 }));
}

#[tokio::test]
async fn q3_a_void_is_not_sent_until_its_site_knows_the_sale() {
    let bank = bank(1_000, &["A", "B"]).await;
    let http = Http::of(&bank, "A").await;
    let till = with_header(&bank, "B", "Paxbank-Till: B").await;
    ends(&bank, 0, "upgrade").await;
    bank.settled().await;
    bank.set_around("B", Way::Cut);
    bank.until("B", |status| status.peers_up.is_empty()).await;
    assert_eq!(http.post("/v1/transfers", &payment("C", "B", 9, "sale")).await.0, 200);

    // The offline till asks no other site, and does not use up its minute (A10).
    let at_till = json!({ "of": "sale", "reference": "at the till" });
    let unknown = json!({ "reason/code": "unknown_payment", "reason/not_heard": ["A", "C"] });
    assert_has(&timeout(PATIENCE, till.post("/v1/refunds?within_ms=60000", &at_till)).await.unwrap(), 409, &unknown);

    let id = bank.client().new_id();
    let void = json!({ "of": "sale", "reference": "void", "id": id });
    let not_all_heard = json!({ "error/code": "not_all_heard" });
    assert_has(&http.post("/v1/refunds?within_ms=1000", &void).await, 503, &not_all_heard);

    let given_up = json!({ "of": "sale", "reference": "other", "id": bank.client().new_id() });
    assert_has(&http.post("/v1/refunds?give_up=true", &given_up).await, 409, &json!({ "reason/code": "too_late" }));

    // No site has refused the id.
    bank.set_around("B", Way::Open);
    assert_has(&http.post("/v1/refunds?within_ms=30000", &void).await, 200, &json!({ "id": id, "amount": 9 }));
}

#[tokio::test]
async fn q8_a_stalled_site_is_awaited_only_by_requests_that_need_it() {
    let bank = bank(1_000, &[]).await;

    // This client would never give up on a site by itself.
    let forever = Duration::from_secs(3_600);
    let options = ClientOptions { connect_within: forever, try_within: forever, ..ClientOptions::default() };
    let client = Client::new([bank.client_address("A")], options).unwrap();
    for (payee, reference) in [("B", "unrelated"), ("C", "related")] {
        ends(&bank, 0, &format!("transfer A {payee} 9 --reference {reference} --wait settled")).await;
    }
    bank.settled().await;

    // Only the first search waits until its deadline.
    bank.client_way("C").set(Way::HeldBack);
    for within in [Duration::from_secs(2), forever] {
        let findings = timeout(PATIENCE, client.find_referred("unrelated", within)).await.unwrap().unwrap();
        assert_eq!((findings.found.len(), Vec::from_iter(findings.not_heard.into_keys())), (1, vec![node("C")]));
    }
    let void = Order::refund_of("unrelated", None).paid_by(account("A")).reference("void").within(forever);
    let receipt = timeout(PATIENCE, client.send(&void)).await.unwrap().unwrap();
    assert_eq!(receipt.result(), OrderResult::Paid { amount: Amount::new(9) });

    // The payee's home may have refunds, so this search waits for it.
    let search = client.find_referred("related", PATIENCE);
    let recover = async {
        client.find_referred("unrelated", forever).await.unwrap();
        bank.client_way("C").set(Way::Open);
    };
    let (findings, ()) = futures_util::future::join(search, recover).await;
    assert!(findings.unwrap().heard.contains(&node("C")));
}

#[tokio::test]
async fn q3_a_void_under_the_reference_of_a_partial_refund_is_a_conflict() {
    let bank = bank(1_000, &["A"]).await;
    let http = Http::of(&bank, "A").await;
    let till = with_header(&bank, "A", "Paxbank-Till: A").await;
    let conflict = json!({ "reason/code": "conflict" });

    for (sale, http) in [("online", &http), ("counter", &till)] {
        assert_eq!(http.post("/v1/transfers?wait=settled", &payment("B", "A", 50, sale)).await.0, 200);
        let void = |reference: &str| json!({ "of": sale, "reference": format!("{reference} {sale}") });
        let with = |field: &str, value: Value| {
            let mut refund = void("part");
            refund[field] = value;
            refund
        };

        // The refund equals what it leaves, so no amount can tell it from a void.
        let (_, partial) = http.post("/v1/refunds", &with("amount", json!(25))).await;
        assert_has(&http.post("/v1/refunds", &void("part")).await, 409, &conflict);
        assert_has(&http.post("/v1/refunds", &with("id", partial["id"].clone())).await, 409, &conflict);
        assert_has(&http.post("/v1/refunds", &with("up_to", json!(true))).await, 200, &json!({ "rest": 25 }));
        let batch = http.post("/v1/batches", &json!({ "transfers": [void("part")] })).await;
        assert_has(&batch, 200, &json!({ "outcomes/0/reason/code": "conflict" }));

        for _ in 0..2 {
            assert_has(&http.post("/v1/refunds", &void("rest")).await, 200, &json!({ "amount": 25 }));
        }
    }
}
