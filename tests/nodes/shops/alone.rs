//! Tests of payments that one site decides alone (A1 to A4).

use serde_json::{Value, json};
use tokio::process::Command;
use tokio::time::timeout;

use crate::common::bank::{Bank, NAMES, Stores};
use crate::common::commands::ends;
use crate::common::process::PATIENCE;
use crate::common::proxy::Way;
use crate::http::requests::{Http, bank};
use crate::manual::recipes::{TILL_OUTPUT, blocks, python_path};

const KEY: &str = "Idempotency-Key: 919108f7-52d1-4320-9bac-f847db4148a8";

/// Returns a bank in which ann and bob have 40 each at A.
async fn with_cards() -> Bank {
    let bank = bank(100, &["C"]).await;
    for card in ["ann@A", "bob@A"] {
        ends(&bank, 0, &format!("open {card} --wait settled")).await;
        ends(&bank, 0, &format!("transfer A {card} 40 --wait settled")).await;
    }
    bank.settled().await;
    bank
}

fn sale(card: &str, amount: u64) -> Value {
    json!({ "from": card, "to": "C", "amount": amount, "at": "C", "alone": true })
}

#[tokio::test]
async fn a1_a_till_sells_with_order_numbers_and_keys_through_an_outage() {
    let mut bank = with_cards().await;
    let till = Http::of(&bank, "C").await;
    // The site decides although the home is up, and gets half of the card's money.
    let (_, first) = till.post("/v1/transfers?wait=settled", &sale("ann@A", 1)).await;
    assert_eq!(
        (&first["origin"], first["height"].is_u64(), &first["rest"]),
        (&json!("C"), true, &Value::Null),
        "{first}"
    );
    bank.settled().await;
    bank.set_around("C", Way::Cut);
    bank.until("C", |status| status.peers_up.is_empty()).await;

    let (status, keyed) = till.post_with("/v1/transfers", &sale("ann@A", 4), &[KEY]).await;
    assert_eq!((status, &keyed["origin"]), (200, &json!("C")), "{keyed}");
    assert_eq!(till.post_with("/v1/transfers", &sale("ann@A", 4), &[KEY]).await.1["id"], keyed["id"]);
    let order = "transfer ann@A C 5 --at C --alone --reference R-1";
    let paid = ends(&bank, 0, order).await;
    assert_eq!(paid["origin"], "C");

    let refused = ends(&bank, 1, "transfer ann@A C 25 --at C --alone").await;
    let of = |answer: &Value| ["code", "spendable", "total", "not_heard"].map(|field| answer["reason"][field].clone());
    assert_eq!(of(&refused), [json!("cut_off"), json!(10), json!(30), json!(["A", "B"])], "{refused}");
    let (status, stranger) = till.post("/v1/transfers", &sale("bob@A", 1)).await;
    assert_eq!((status, of(&stranger)), (409, [json!("cut_off"), json!(0), json!(40), json!(["A", "B"])]));
    let part = ends(&bank, 0, "transfer ann@A C 25 --at C --alone --up-to").await;
    assert_eq!((&part["amount"], &part["rest"]), (&json!(10), &json!(15)));
    assert_eq!(ends(&bank, 1, "transfer ann@A C 1 --at C --alone --up-to").await["reason"]["code"], "cut_off");
    assert_eq!(ends(&bank, 1, "transfer eve@A C 1 --at C --alone").await["reason"]["code"], "unknown_account");

    bank.kill("C").await;
    bank.set_around("C", Way::Open);
    bank.run("C").await;
    bank.all_ready().await;
    bank.settled().await;
    assert_eq!(ends(&bank, 0, order).await["id"], paid["id"]);
    let again = format!("transfer ann@A C 25 --at C --alone --id {}", refused["id"].as_str().unwrap());
    assert_eq!(of(&ends(&bank, 1, &again).await), of(&refused));
    assert_eq!(ends(&bank, 0, "balance ann@A").await["total"], 20);
    ends(&bank, 0, "verify").await;
}

#[tokio::test]
async fn a2_a_site_refuses_as_usual_if_it_hears_all_and_decides_before_it_notices_a_cut() {
    let bank = with_cards().await;
    let till = Http::of(&bank, "C").await;
    let refused = ends(&bank, 1, "transfer ann@A C 41 --at C --alone").await;
    assert_eq!(
        (&refused["reason"]["code"], &refused["reason"]["spendable"]),
        (&json!("insufficient_funds"), &json!(40))
    );
    let (status, nowhere) =
        till.post("/v1/transfers", &json!({ "from": "A", "to": "C", "amount": 1, "alone": true })).await;
    assert_eq!((status, &nowhere["outcome"]), (409, &json!("not_sent")), "{nowhere}");
    bank.set_around("C", Way::Frozen);
    assert_eq!(ends(&bank, 1, "transfer bob@A C 5 --at C --alone").await["reason"]["code"], "cut_off");
}

#[tokio::test]
async fn a3_a4_a_cut_off_site_opens_loads_sells_tops_up_and_refunds_each_once() {
    let mut bank = with_cards().await;
    let elsewhere = ends(&bank, 0, "transfer bob@A C 3 --reference S-0 --wait settled").await;
    bank.settled().await;
    bank.set_around("C", Way::Cut);
    bank.until("C", |status| status.peers_up.is_empty()).await;
    let id = |answer: &Value| answer["id"].as_str().unwrap().to_owned();

    ends(&bank, 0, "open new@C --wait local").await;
    let till = Http::of(&bank, "C").await;
    assert_eq!(till.post("/v1/accounts?wait=local", &json!({ "account": "other@C" })).await.0, 200);
    let mut orders = Vec::new();
    for card in ["new@C", "ann@A"] {
        let load = format!("transfer C {card} 20 --at C --to-at C --alone --reference L-{card}");
        let sell = format!("transfer {card} C 15 --at C --alone --reference S-1");
        let (loaded, sold) = (ends(&bank, 0, &load).await, ends(&bank, 0, &sell).await);
        let refund = format!("transfer C {card} 10 --at C --to-at C --alone --for {} --reference", id(&sold));
        let refunded = ends(&bank, 0, &format!("{refund} R-{card}")).await;
        orders.extend([(load, loaded), (format!("{refund} R-{card}"), refunded)]);
        assert_eq!(ends(&bank, 1, &format!("{refund} again")).await["reason"]["code"], "refund_too_large");
        assert_eq!(ends(&bank, 0, &sell).await["refunded"], 10);
        // Without `alone`, a site needs no other one either for a payment that it has approved.
        ends(&bank, 0, &format!("transfer C {card} 1 --to-at C --for {}", id(&sold))).await;
        orders.push((sell, sold));
    }
    let back = |payment: &str| json!({ "from": "C", "to": "bob@A", "to_at": "C", "amount": 3, "refund_of": payment });
    let alone = |mut refund: Value| {
        (refund["at"], refund["alone"]) = (json!("C"), json!(true));
        refund
    };
    let (status, refunded) = till.post("/v1/transfers", &alone(back(&id(&elsewhere)))).await;
    assert_eq!(status, 200, "{refunded}");
    assert_eq!(till.post("/v1/transfers", &sale("bob@A", 3)).await.0, 200);
    let unknown = back("01MAEH00MP7ME4M38RDFRV3HMW");
    assert_eq!(till.post("/v1/transfers", &alone(unknown.clone())).await.1["reason"]["code"], "unknown_payment");
    let (status, late) = till.post("/v1/transfers?within_ms=500", &unknown).await;
    assert_eq!((status, &late["reason"]["code"]), (409, &json!("too_late")), "{late}");
    // The shop's account may have another home. Without a line, its part here refunds only what it was paid itself.
    let sold = ends(&bank, 0, "transfer C B 4 --at C --to-at C --alone").await;
    let paid_home = ends(&bank, 0, "transfer C B 4 --at C --alone").await;
    let refund = |sale: &Value, amount| format!("transfer B C {amount} --at C --to-at C --alone --for {}", id(sale));
    assert_eq!(ends(&bank, 1, &refund(&paid_home, 1)).await["reason"]["code"], "refund_elsewhere");
    ends(&bank, 0, &refund(&sold, 3)).await;
    assert_eq!(ends(&bank, 1, &refund(&sold, 2)).await["reason"]["code"], "refund_too_large");
    let stranger = ends(&bank, 1, "transfer C eve@A 1 --at C --to-at C --alone").await;
    assert_eq!(stranger["reason"]["account"], "eve@A", "{stranger}");

    for is_restarted in [false, true] {
        for (order, first) in &orders {
            assert_eq!(ends(&bank, 0, order).await["id"], first["id"], "{order}");
        }
        assert_eq!(ends(&bank, 0, "balance new@C").await["total"], 16);
        if !is_restarted {
            bank.kill("C").await;
            bank.set_around("C", Way::Open);
            bank.run("C").await;
            bank.all_ready().await;
            bank.settled().await;
        }
    }
    assert_eq!(ends(&bank, 0, "balance ann@A").await["total"], 56);
    ends(&bank, 0, "verify").await;
}

/// Runs the code of the recipe against the node C, and checks what it prints.
async fn run_the_recipe(bank: &Bank, expected: &str) {
    let code: String =
        blocks("Write a till in Python").filter(|(language, _)| *language == "python").map(|(_, code)| code).collect();
    let code = code.replace("127.0.0.1:8080", Http::of(bank, "C").await.at.trim_start_matches("http://"));
    let mut python = Command::new("python3");
    python.env("PYTHONPATH", python_path());
    let output = timeout(2 * PATIENCE, python.args(["-c", &code]).kill_on_drop(true).output()).await.unwrap().unwrap();
    assert_eq!(String::from_utf8_lossy(&output.stdout), expected, "{output:?}");
}

#[tokio::test]
async fn the_recipe_of_a_till_pays_each_order_once_through_an_outage_and_a_crash() {
    let mut bank = Bank::prepared(Stores::Redb, 0).await;
    let accounts = [("alice@A", 5_000), ("cash@C", 10_000), ("sales@C", 0), ("float@C", 10_000)];
    let with_till = |bank: &Bank, name: &'static str| {
        let mut arguments = bank.arguments_with(name, &accounts);
        if name == "C" {
            arguments.extend(["--advance=float@C=2000", "--http-listen=127.0.0.1:0"].map(str::to_owned));
        }
        arguments
    };
    for name in NAMES {
        let arguments = with_till(&bank, name);
        bank.run_with(name, &arguments).await;
    }
    bank.all_ready().await;
    bank.until("C", |status| status.levels.as_ref().is_some_and(|levels| levels.chain >= 5)).await;
    bank.set_around("C", Way::Cut);
    run_the_recipe(&bank, TILL_OUTPUT[0]).await;

    bank.kill("C").await;
    let arguments = with_till(&bank, "C");
    bank.run_with("C", &arguments).await;
    run_the_recipe(&bank, TILL_OUTPUT[1]).await;

    bank.set_around("C", Way::Open);
    bank.all_ready().await;
    bank.until("C", |status| status.peers_up.len() == 2).await;
    bank.settled().await;
    run_the_recipe(&bank, TILL_OUTPUT[1]).await;
    let totals = [("card7@C", 3_500), ("alice@A", 5_000), ("cash@C", 5_000), ("sales@C", 1_500), ("float@C", 10_000)];
    for (account, total) in totals {
        assert_eq!(ends(&bank, 0, &format!("balance {account}")).await["total"], total, "{account}");
    }
    ends(&bank, 0, "verify").await;
}
