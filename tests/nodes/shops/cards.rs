//! Tests of cards that pay at several sites: frozen at any of them, with deposits that change, and with order numbers.
//!
//! A site is a node that can spend a share of another node's account.

use futures_util::future::join_all;
use paxos_banking::client::ReadLevel;
use serde_json::{Value, json};

use crate::common::bank::{Bank, NAMES};
use crate::common::commands::ends;
use crate::common::process::PATIENCE;
use crate::common::proxy::Way;
use crate::http::requests::{self as http, Http};

/// Returns what a command prints for people: its output, then its remarks.
async fn text(bank: &Bank, command: &str) -> String {
    let output = bank.paxbank(&command.split(' ').collect::<Vec<_>>()).await;
    String::from_utf8([output.stdout, output.stderr].concat()).unwrap()
}

/// Starts a bank in which `card@A` has 40 at A, and 30 at each of B and C. B serves HTTP.
pub async fn bank() -> Bank {
    let bank = http::bank(1_000, &["B"]).await;
    for (part, amount) in [("card@A", 40), ("card..A@B", 30), ("card..A@C", 30)] {
        ends(&bank, 0, &format!("open {part}")).await;
        bank.settled().await;
        ends(&bank, 0, &format!("transfer A {part} {amount}")).await;
    }
    ends(&bank, 0, "upgrade").await;
    bank.settled().await;
    bank
}

#[tokio::test]
async fn a_card_is_frozen_while_its_node_is_down_and_reopened_by_the_sites_that_froze_it() {
    let mut bank = bank().await;
    let http = Http::of(&bank, "B").await;
    bank.kill("A").await;
    let frozen = ends(&bank, 0, "freeze card@A").await;
    assert_eq!(
        [&frozen["origin"], &frozen["not_heard"], &frozen["can_still_pay"]],
        [&json!("B"), &json!(["A"]), &json!(40)]
    );
    for site in ["B", "C"] {
        assert_eq!(ends(&bank, 1, &format!("transfer card@A B 1 --at {site}")).await["reason"]["code"], "frozen");
    }
    let (status, again) = http.post("/v1/accounts/card@A/state", &json!({ "state": "frozen", "at": "C" })).await;
    assert_eq!((status, &again["origin"], &again["account"]), (200, &json!("C"), &json!("card@A")), "{again}");

    bank.run("A").await;
    bank.all_ready().await;
    assert_eq!(ends(&bank, 1, "transfer card@A B 1").await["reason"]["code"], "frozen");
    bank.client_way("C").set(Way::Cut);
    let id = bank.client().new_id();
    for wait in ["local", "settled"] {
        let partly = ends(&bank, 4, &format!("reopen card@A --id {id} --wait {wait}")).await;
        assert_eq!([&partly["still_frozen"], &partly["not_heard"]], [&json!(true), &json!(["C"])], "{partly}");
    }
    bank.client_way("C").set(Way::Open);
    let reopened = ends(&bank, 0, &format!("reopen card@A --id {id}")).await;
    assert_eq!([&reopened["still_frozen"], &reopened["not_heard"]], [&Value::Null; 2], "{reopened}");
    ends(&bank, 0, "transfer card@A B 1").await;
}

#[tokio::test]
async fn a_freeze_that_does_not_wait_for_its_block_lists_the_sites_beyond_a_partition() {
    let bank = bank().await;
    let http = Http::of(&bank, "B").await;
    // Only the connections between the nodes fail, so clients still reach C.
    bank.set_around("C", Way::Cut);
    bank.until("C", |status| status.peers_up.is_empty()).await;
    let reach = |frozen: &Value| json!([frozen["not_heard"], frozen["can_still_pay"]]);

    let body = json!({ "state": "frozen", "at": "B" });
    let (_, at_b) = http.post("/v1/accounts/card@A/state?wait=local", &body).await;
    assert_eq!(reach(&at_b), json!([["C"], 30]), "{at_b}");
    let at_c = ends(&bank, 0, "freeze card@A --at C --wait local").await;
    assert_eq!(reach(&at_c), json!([["A", "B"], 70]), "{at_c}");
}

#[tokio::test]
async fn a_card_that_an_offline_site_has_sold_is_found_by_a_client_that_has_seen_a_longer_chain() {
    let bank = bank().await;
    bank.set_around("C", Way::Cut);
    bank.until("C", |status| status.peers_up.is_empty()).await;
    ends(&bank, 0, "open new@C --wait local").await;
    ends(&bank, 0, "transfer C new@C 7").await;
    ends(&bank, 0, "transfer A B 1 --wait settled").await;

    let client = bank.client();
    let read = async |account: &str| client.whole_balance(account.parse().unwrap(), ReadLevel::Local, PATIENCE).await;
    read("A").await.unwrap();
    assert!(client.seen() > bank.until("C", |_| true).await.height);
    assert_eq!(read("new@C").await.unwrap().total.units(), 7);
    assert_eq!(read("none@C").await.unwrap_err().code(), "unknown_account");
}

#[tokio::test]
async fn a_deposit_is_raised_extended_and_lowered_at_the_site_that_keeps_it() {
    let mut bank = bank().await;
    let http = Http::of(&bank, "B").await;
    let id_of = |answer: &Value| answer["id"].as_str().unwrap().to_owned();
    let until_ms = bank.client().new_id().unix_ms() + 30 * 24 * 3_600_000;
    let first = json!({ "from": "card@A", "at": "C", "to": "B", "amount": 20, "until_ms": until_ms, "note": "room 7" });
    let first = id_of(&http.post("/v1/holds", &first).await.1);
    let holds = async |bank: &Bank| {
        let holds = ends(bank, 0, "holds B").await;
        let terms = |hold: &Value| json!([hold["id"], hold["amount"], hold["until_ms"], hold["note"]]);
        holds["holds"].as_array().unwrap().iter().map(terms).collect::<Vec<_>>()
    };

    let too_much = ends(&bank, 1, &format!("hold card@A B 101 --instead-of {first}")).await;
    assert_eq!(too_much["reason"]["spendable"], 100, "the money of the old hold counts: {too_much}");
    // C needs money of the other sites. After its restart, it repeats its answer.
    let second = bank.client().new_id();
    let raise = format!("hold card@A B 90 --instead-of {first} --id {second}");
    let raised = ends(&bank, 0, &raise).await;
    bank.kill("C").await;
    bank.run("C").await;
    bank.all_ready().await;
    let again = ends(&bank, 0, &raise).await;
    assert_eq!([&again["origin"], &again["seq"]], [&json!("C"), &raised["seq"]]);
    let printed = text(&bank, &raise).await;
    assert!(printed.starts_with("hold card@A→B 90 at C "), "{printed}");
    assert_eq!(holds(&bank).await, [json!([second, 90, until_ms, "room 7"])]);
    let ended = ends(&bank, 1, &format!("hold card@A B 5 --instead-of {first}")).await;
    assert_eq!(ended["reason"]["code"], "not_held");

    let lower = json!({ "from": "card@A", "to": "B", "amount": 10, "until_ms": until_ms + 1, "instead_of": second });
    let (status, third) = http.post("/v1/holds", &lower).await;
    assert_eq!((status, &third["origin"]), (200, &json!("C")), "{third}");
    bank.settled().await;
    assert_eq!(holds(&bank).await, [json!([third["id"], 10, until_ms + 1, "room 7"])]);
}

#[tokio::test]
async fn an_order_is_paid_once_while_its_home_is_up_or_down_and_reported_if_two_sites_took_it() {
    let mut bank = bank().await;
    let http = Http::of(&bank, "B").await;
    let order = |number: u8, site: &str| format!("transfer card@A B 5 --reference order-{number} --at {site}");
    // Returns the sites that have paid an order which all sites get at the same time.
    let paid_by = async |bank: &Bank, number: u8| {
        let answers = join_all(NAMES.map(async |site| ends(bank, 0, &order(number, site)).await)).await;
        assert!(answers.iter().all(|answer| answer["id"] == answers[0]["id"]), "{answers:?}");
        let paid = answers.iter().filter(|answer| answer["paid_before"].is_null());
        paid.map(|answer| answer["origin"].clone()).collect::<Vec<_>>()
    };
    assert_eq!(paid_by(&bank, 1).await, ["A"]);
    bank.settled().await;
    bank.kill("A").await;
    let again = ends(&bank, 0, &order(1, "C")).await;
    assert_eq!((&again["paid_before"], &again["origin"]), (&again["id"], &json!("A")), "{again}");

    bank.run("A").await;
    bank.all_ready().await;
    ends(&bank, 0, "drain A").await;
    let (status, paid) = http
        .post_with(
            "/v1/transfers?wait=settled",
            &json!({ "from": "card@A", "at": "C", "to": "B", "amount": 5 }),
            &["Idempotency-Key: order-2"],
        )
        .await;
    assert_eq!((status, &paid["origin"]), (200, &json!("B")), "the first site by name decides: {paid}");
    assert_eq!(ends(&bank, 0, &order(2, "B")).await["paid_before"], paid["id"]);

    // B and C cannot reach each other, and each approves the order locally.
    bank.kill("A").await;
    bank.set_between("B", "C", Way::Cut);
    let first = ends(&bank, 0, &format!("{} --alone", order(3, "B"))).await;
    let second = ends(&bank, 0, &format!("{} --alone", order(3, "C"))).await;
    assert_eq!([&first["origin"], &second["origin"]], ["B", "C"]);
    bank.set_between("B", "C", Way::Open);
    bank.run("A").await;
    bank.all_ready().await;
    bank.settled().await;
    let again = ends(&bank, 0, "transfer card@A B 5 --reference order-2").await;
    assert_eq!((&again["paid_before"], &again["origin"]), (&paid["id"], &json!("B")), "{again}");

    let find = async || String::from_utf8(bank.paxbank(&["find", "--reference", "order-3"]).await.stdout).unwrap();
    let found = find().await;
    let refund = format!("transfer B card@A 5 --for {}", second["id"].as_str().unwrap());
    assert!(found.contains(&refund) && found.matches("--for").count() == 1, "{found}");
    let (_, found) = http.get("/v1/transfers?reference=order-3").await;
    let marks: Vec<_> = found["payments"].as_array().unwrap().iter().map(|one| &one["duplicate_of"]).collect();
    assert_eq!(marks, [&first["id"], &Value::Null], "{found}");
    let (_, metrics) = http.get("/metrics").await;
    assert!(metrics.as_str().unwrap().contains("\npaxbank_paid_twice_total 1\n"), "{metrics}");
    let doctor = text(&bank, "doctor").await;
    assert!(doctor.contains("has found 1 duplicate payment since") && doctor.contains("paxbank find"), "{doctor}");
    ends(&bank, 0, &format!("{refund} --wait settled")).await;
    assert!(!find().await.contains("--for"));
    for site in ["A", "C"] {
        assert_eq!(ends(&bank, 0, &order(3, site)).await["paid_before"], first["id"], "this payment remains");
    }
}

#[tokio::test]
async fn the_id_of_an_order_stays_with_the_site_that_paid_it() {
    let bank = bank().await;
    let http = Http::of(&bank, "B").await;
    let order = |number: u8| format!("transfer card@A B 5 --reference order-{number} --at C");
    let id = bank.client().new_id();
    assert_eq!(ends(&bank, 0, &format!("{} --id {id}", order(1))).await["origin"], "A");
    assert_eq!(ends(&bank, 1, &format!("cancel {id} card@A --at C")).await["origin"], "A");
    let (_, late) = http.post(&format!("/v1/transfers/{id}/cancel"), &json!({ "from": "card@A", "at": "C" })).await;
    assert_eq!([&late["outcome"], &late["from"]], ["approved", "card@A"], "{late}");
    bank.settled().await;
    assert_eq!(ends(&bank, 0, &format!("outcome {id} card@A --at C")).await["origin"], "A");

    let no_site = ends(&bank, 2, "transfer card@A B 5 --reference order-9 --at Z").await;
    assert!(no_site.to_string().contains("Unknown site: Z"), "{no_site}");

    // A is the first home of these payers, so it stands in for nobody.
    let printed = text(&bank, "transfer C,card@A B 1 --reference order-8 --at B").await;
    assert!(printed.contains("approved as entry A:") && !printed.contains("in place of"), "{printed}");

    // For all that a client knows, a silent A has approved the order.
    bank.client_way("A").set(Way::Cut);
    let id = bank.client().new_id();
    ends(&bank, 3, &format!("{} --id {id} --deadline 3s", order(2))).await;
    ends(&bank, 3, &format!("{} --deadline 3s", order(2))).await;

    bank.client_way("A").set(Way::Open);
    ends(&bank, 0, "drain A").await;
    let paid = ends(&bank, 0, &order(2)).await;
    assert_eq!([&paid["origin"], &paid["paid_before"]], [&json!("B"), &Value::Null], "{paid}");
    let again = ends(&bank, 0, &format!("{} --id {}", order(2), paid["id"].as_str().unwrap())).await;
    assert_eq!([&again["origin"], &again["seq"]], [&paid["origin"], &paid["seq"]], "{again}");
    let printed = text(&bank, &order(3)).await;
    assert!(
        printed.starts_with("card@A→B 5 at B for order-3") && printed.contains("B approved this payment in place of A"),
        "{printed}"
    );
}

#[tokio::test]
async fn lists_take_a_pattern_and_warn_of_an_account_that_does_not_exist() {
    let bank = bank().await;
    assert!(text(&bank, "accounts car*").await.contains("card@A"));
    for account in ["crad@A", "card"] {
        let printed = text(&bank, &format!("payments --payer {account}")).await;
        assert!(printed.contains(&format!("Unknown account: {account}")), "{printed}");
    }
    assert!(!text(&bank, "payments --payer card@A").await.contains("Unknown account"));
    let (status, wrong) = Http::of(&bank, "B").await.get("/v1/payments?min_amount=1.50").await;
    assert!(status == 400 && wrong.to_string().contains("numbers must be whole"), "{wrong}");
}
