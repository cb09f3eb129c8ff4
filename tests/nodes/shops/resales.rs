//! Tests of cards that are sold again after a refusal or a void (Q5).

use futures_util::future::join_all;
use paxos_banking::client::{Order, ReadLevel};
use paxos_banking::types::Amount;
use serde_json::json;

use super::tills::{assert_has, payment, with_header};
use crate::access::identities::{SecuredBank, all_ready};
use crate::common::bank::{Bank, NAMES, account};
use crate::common::commands::ends;
use crate::common::process::PATIENCE;
use crate::common::proxy::Way;
use crate::http::requests::{Http, Response, bank};

/// Returns a bank that knows the prefix of the cards, and a till at C.
async fn shop() -> (Bank, Http) {
    let bank = bank(1_000, &["C"]).await;
    ends(&bank, 0, "transfer C card-0@C 1 --open --reference first --wait settled").await;
    let till = with_header(&bank, "C", "Paxbank-Till: C").await;
    (bank, till)
}

async fn sell(till: &Http, card: &str, amount: u64, reference: &str) -> Response {
    let sale = json!({ "from": "C", "to": card, "amount": amount, "reference": reference, "open": true });
    till.post("/v1/transfers", &sale).await
}

async fn void(till: &Http, sale: &str) {
    let void = json!({ "of": sale, "reference": format!("void of {sale}") });
    assert_has(&till.post("/v1/refunds", &void).await, 200, &json!({ "outcome": "approved" }));
}

#[track_caller]
fn assert_not_for_sale(answer: &Response) {
    assert_has(answer, 409, &json!({ "reason/code": "account_exists", "reason/obstacle": null }));
}

#[tokio::test]
async fn q5_a_card_is_sold_again_and_its_earlier_orders_move_nothing() {
    let (mut bank, till) = shop().await;
    assert_has(&sell(&till, "card-1", 5_000, "refused").await, 409, &json!({ "reason/code": "insufficient_funds" }));
    assert_has(&sell(&till, "card-1", 500, "voided").await, 200, &json!({ "to_balance": 500 }));
    void(&till, "voided").await;
    assert_has(&sell(&till, "card-1", 50, "kept").await, 200, &json!({ "to_balance": 50 }));

    void(&till, "voided").await;
    assert_has(&sell(&till, "card-1", 500, "voided").await, 200, &json!({ "kept": 0, "to_balance": 50 }));
    assert_has(&sell(&till, "card-1", 50, "kept").await, 200, &json!({ "kept": 50, "to_balance": 50 }));
    assert_not_for_sale(&sell(&till, "card-1", 5, "refused").await);

    // A card that is used up still belongs to its customer, also after a restart.
    assert_eq!(till.post("/v1/transfers", &payment("card-1", "C", 50, "spent")).await.0, 200);
    assert_not_for_sale(&sell(&till, "card-1", 5, "refused").await);
    bank.kill("C").await;
    bank.run("C").await;
    bank.all_ready().await;
    let refused = ends(&bank, 1, "transfer C card-1@C 5 --open").await;
    assert_eq!(refused["reason"]["code"], "account_exists");

    ends(&bank, 0, "open card-2@C").await;
    assert_eq!(ends(&bank, 1, "transfer C card-2@C 5 --open").await["reason"]["code"], "account_exists");
}

#[tokio::test]
async fn q5_a_voided_card_is_sold_again_after_its_money_was_at_another_site() {
    let (mut bank, till) = shop().await;
    for card in ["card-1", "card-2"] {
        assert_eq!(sell(&till, card, 50, card).await.0, 200);
    }
    ends(&bank, 0, "drain C").await;
    bank.kill("C").await;
    bank.run("C").await;
    bank.all_ready().await;

    // The second card is spent at the site that has its money now.
    for command in ["refund card-1 --reference void --till C", "transfer card-2@C A 50 --at A"] {
        ends(&bank, 0, &format!("{command} --wait settled")).await;
    }
    let resale = |card: &str| format!("transfer C {card} 20 --open --reference again-{card} --till C");
    assert_eq!(ends(&bank, 0, &resale("card-1")).await["to_balance"], 20);
    assert_eq!(ends(&bank, 1, &resale("card-2")).await["reason"]["code"], "account_exists");
}

#[tokio::test]
async fn q5_one_of_several_concurrent_sales_gets_the_card() {
    let (_bank, till) = shop().await;
    for round in 0..4 {
        let orders: Vec<_> = (0..6).map(|number| format!("C-{round}-{number}")).collect();
        let answers = join_all(orders.iter().map(|order| sell(&till, "card-1", 10, order))).await;
        let sold: Vec<_> = orders.iter().zip(&answers).filter(|(_, answer)| answer.0 == 200).collect();
        assert_eq!(sold.len(), 1, "{answers:?}");
        assert_has(&till.get("/v1/accounts/card-1").await, 200, &json!({ "available": 10 }));
        void(&till, sold[0].0).await;
    }
}

#[tokio::test]
async fn q5_an_offline_site_resells_only_cards_that_no_other_site_knows() {
    let (bank, till) = shop().await;
    assert_eq!(sell(&till, "card-1", 10, "known").await.0, 200);
    void(&till, "known").await;
    ends(&bank, 0, "settle").await;
    bank.settled().await;
    bank.set_around("C", Way::Cut);
    bank.until("C", |status| status.peers_up.is_empty()).await;

    let in_doubt = json!({ "reason/obstacle": "may_be_in_use", "reason/not_heard": ["A", "B"] });
    assert_has(&sell(&till, "card-1", 20, "C-1").await, 409, &in_doubt);

    assert_eq!(sell(&till, "card-2", 10, "new").await.0, 200);
    void(&till, "new").await;
    assert_has(&sell(&till, "card-2", 20, "C-2").await, 200, &json!({ "to_balance": 20 }));
}

#[tokio::test]
async fn a3_the_first_card_of_a_prefix_says_why_it_needs_a_connection() {
    let (bank, till) = shop().await;
    bank.set_around("C", Way::Cut);
    bank.until("C", |status| status.peers_up.is_empty()).await;

    let refused = sell(&till, "gift-1", 20, "C-1").await;
    assert_has(&refused, 409, &json!({ "reason/code": "unknown_account", "reason/obstacle": "new_prefix" }));
    let message = refused.1["reason"]["message"].as_str().unwrap();
    assert!(message.starts_with("gift-1@C cannot be used yet. It is the first account with its prefix"), "{message}");

    // The advice is to try again, which works with the same order number or a new one.
    assert_eq!(sell(&till, "gift-2", 30, "C-2").await.0, 409);
    bank.set_around("C", Way::Open);
    bank.until("C", |status| status.peers_up.len() == 2).await;
    bank.settled().await;
    assert_has(&sell(&till, "gift-1", 20, "C-1").await, 200, &json!({ "to_balance": 20 }));
    assert_has(&sell(&till, "gift-2", 30, "C-3").await, 200, &json!({ "to_balance": 30 }));
}

#[tokio::test]
async fn q3_only_the_site_that_sold_a_card_takes_it_back() {
    let (bank, till) = shop().await;
    for order in ["sale", "resale"] {
        assert_eq!(sell(&till, "card-1", 10, order).await.0, 200);
        ends(&bank, 0, "settle").await;
        bank.settled().await;
        let elsewhere = ends(&bank, 1, &format!("refund {order} --reference B-1 --till B")).await;
        assert_eq!(elsewhere["error"]["code"], "refund_elsewhere");
        void(&till, order).await;
    }
}

#[tokio::test]
async fn q5_a_sale_or_a_group_that_lacks_a_permission_opens_no_card() {
    let mut known = SecuredBank::prepared().await;
    known.write_access(
        "[client.admin]\nread = ['*@*']\n\n[client.shop]\nnotes = false\nmost = 50\ndebit = ['C']\nopen = ['card*@C']\n",
    );
    for name in NAMES {
        known.run(name).await;
    }
    let admin = known.client("admin");
    known.until(&admin, all_ready).await;

    let shop = known.client("shop");
    let sale =
        |from: &str, card: &str, amount| Order::pay(account(from), account(card), Amount::new(amount)).open_payee();
    let allowed = || sale("C", "card1@C", 5).reference("allowed");
    for denied in [
        sale("C", "card2@C", 51),
        sale("C", "card2@C", 5).note("for Ann"),
        sale("C", "card2@C", 5).metadata("cashier", "7"),
        sale("drawer@C", "card2@C", 5),
        sale("C", "other@C", 5),
    ] {
        let denied = denied.reference("denied");
        let error = shop.send(&denied).await.unwrap_err();
        assert!(error.to_string().contains("Permission denied"), "{error}");
        let group = shop.send(&Order::group([allowed(), denied])).await.unwrap();
        assert!(group.iter().all(Result::is_err), "{group:?}");

        for card in ["card1@C", "card2@C"] {
            let balance = admin.whole_balance(account(card), ReadLevel::Local, PATIENCE).await;
            assert_eq!(balance.unwrap_err().code(), "unknown_account", "{card} after {error}");
        }
    }
    assert_eq!(shop.send(&allowed()).await.unwrap().code(), None);
}
