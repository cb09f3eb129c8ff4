//! Tests that a retry gets the answer of the site that decided its id, whichever site the client would choose now.
//!
//! A site is a node that can spend a share of another node's account. `card@A` has 40 at A, and 30 at each of B and C.

use std::assert_matches;
use std::time::Duration;

use paxos_banking::client::{Details, Order, Outcome, Transfer};
use paxos_banking::ledger::{AccountState, Wait};
use paxos_banking::types::{Amount, TransferId};
use serde_json::{Value, json};

use crate::common::bank::{Bank, account, node};
use crate::common::commands::{ends, run_json};
use crate::common::process::PATIENCE;
use crate::common::proxy::Way;
use crate::http::requests::Http;
use crate::shops::cards::bank;

fn id(answer: &Value) -> &str {
    answer["id"].as_str().unwrap()
}

fn entry(answer: &Value) -> [&Value; 2] {
    [&answer["origin"], &answer["seq"]]
}

/// Runs a command whose outcome must be unknown, because this site is silent.
async fn is_unknown(bank: &Bank, command: &str, site: &str) {
    let answer = ends(bank, 4, command).await;
    assert_eq!(answer["reason"]["not_heard"], json!([site]), "{command}: {answer}");
}

async fn heal(bank: &Bank, site: &'static str) {
    bank.client_way(site).set(Way::Open);
    bank.set_around(site, Way::Open);
    bank.all_ready().await;
    bank.settled().await;
}

/// Moves the funds that an account has at A to C, and drains A, so that B stands in for it.
async fn drain_home(bank: &Bank, name: &str, amount: u64) {
    ends(bank, 0, &format!("transfer {name}@A {name}..A@C {amount} --wait settled")).await;
    ends(bank, 0, "drain A").await;
    bank.settled().await;
}

#[tokio::test]
async fn s10_no_site_pays_a_reference_that_a_silent_home_or_stand_in_may_have_paid() {
    let mut bank = bank().await;
    let http = Http::of(&bank, "B").await;
    let order = json!({ "from": "card@A", "at": "C", "to": "B", "amount": 5, "reference": "at the home" });
    bank.set_around("A", Way::Cut);
    let (_, first) = http.post("/v1/transfers", &order).await;
    assert_eq!(first["origin"], "A", "{first}");
    bank.kill("A").await;
    let (status, retry) = http.post("/v1/transfers?within_ms=2000", &order).await;
    assert!(status == 503 && retry.to_string().contains("from a till, or with `alone`"), "{status}: {retry}");
    ends(&bank, 0, "transfer card@A B 1 --reference next --at C --alone").await;

    bank.run("A").await;
    heal(&bank, "A").await;
    assert_eq!(http.post("/v1/transfers", &order).await.1["paid_before"], first["id"]);

    drain_home(&bank, "card", 35).await;
    let order = "transfer card@A B 5 --reference stand-in --at C --deadline 3s";
    bank.set_around("B", Way::Cut);
    let first = ends(&bank, 0, order).await;
    assert_eq!(first["origin"], "B");
    bank.client_way("B").set(Way::Cut);
    let (_, retry) = run_json(&bank, order).await;
    assert_ne!(retry["outcome"], "approved", "{retry}");

    // Only B's log has the payment, and the home is down.
    bank.kill("A").await;
    bank.client_way("B").set(Way::Open);
    assert_eq!(ends(&bank, 0, order).await["paid_before"], first["id"]);
    bank.run("A").await;
    heal(&bank, "B").await;
    assert_eq!(ends(&bank, 0, "balance B").await["settled"], 1_000 + 5 + 1 + 5);
}

#[tokio::test]
async fn s10_an_order_that_a_site_decided_in_place_of_the_home_stays_with_that_site() {
    let mut bank = bank().await;
    let http = Http::of(&bank, "B").await;
    drain_home(&bank, "card", 40).await;
    bank.set_around("B", Way::Cut);
    let (paid, part) = ("transfer card@A B 25 --reference paid", "transfer card@A B 9 --up-to --reference part");
    let refused = "transfer card@A B 35 --reference refused";
    let first = ends(&bank, 4, &format!("{paid} --at C --wait settled --deadline 2s")).await;
    let advice = first["reason"]["message"].as_str().unwrap();
    assert!(first["origin"] == "B" && advice.contains("--at B and --id"), "{first}");
    let (paid, first_part) = (format!("{paid} --id {}", id(&first)), ends(&bank, 0, &format!("{part} --at C")).await);
    let refusal = ends(&bank, 1, &format!("{refused} --at C --deadline 2s")).await;
    let refused = format!("{refused} --id {} --at C", id(&refusal));
    // The home may have paid an attempt in between, so a repeated refusal is in doubt while the home is down.
    assert_eq!(refusal["reason"]["code"], "too_late");
    bank.kill("A").await;
    is_unknown(&bank, &refused, "A").await;

    // The home is back, and can fetch the money. Only B knows the three ids.
    bank.run("A").await;
    bank.ready("A").await;
    assert_eq!(entry(&ends(&bank, 0, &format!("{paid} --at C")).await), entry(&first));
    let again = ends(&bank, 0, &format!("{part} --at C --id {}", id(&first_part))).await;
    assert_eq!((entry(&again), &again["rest"]), (entry(&first_part), &json!(4)));
    assert_eq!(ends(&bank, 1, &refused).await["reason"]["code"], "too_late");
    let order = json!({ "from": "card@A", "at": "C", "to": "B", "amount": 25, "reference": "paid", "id": id(&first) });
    assert_eq!(entry(&http.post("/v1/transfers", &order).await.1), entry(&first));
    let (_, batch) = http.post("/v1/batches", &json!({ "transfers": [order] })).await;
    assert_eq!(entry(&batch["outcomes"][0]), entry(&first), "{batch}");
    let order = Order::pay(account("card..A@C"), account("B"), Amount::new(25)).id(id(&first).parse().unwrap());
    let receipt = bank.client().send(&order.reference("paid").within(PATIENCE)).await.unwrap();
    assert_eq!(receipt.payer, Some(account("card..A@B")), "{receipt:?}");

    // B is silent. The advice pays nothing again, a refusal of the home is no answer, and other orders are paid.
    bank.client_way("B").set(Way::Cut);
    is_unknown(&bank, &format!("{paid} --at B"), "B").await;
    let other = bank.client().new_id();
    assert_eq!(
        ends(&bank, 0, &format!("transfer card@A B 60 --reference other --at C --id {other}")).await["origin"],
        "A"
    );
    let own = TransferId::from_parts(other.unix_ms(), 7);
    let order = format!("transfer card@A C 1 --reference own --at B --id {own}");
    assert_eq!(ends(&bank, 0, &order).await["origin"], "A", "a shop with ids of its own sells on");
    for _ in 0..2 {
        is_unknown(&bank, &format!("{paid} --at C"), "B").await;
    }
    heal(&bank, "B").await;
    assert_eq!(entry(&ends(&bank, 0, &format!("{paid} --at C")).await), entry(&first));
    assert_eq!(ends(&bank, 0, "balance B").await["settled"], 1_000 + 25 + 5 + 60);
    // A block has the approval of a silent site.
    bank.kill("B").await;
    assert_eq!(entry(&ends(&bank, 0, &format!("{paid} --at B")).await), entry(&first));
}

#[tokio::test]
async fn s10_a_home_that_lacks_the_block_with_a_new_share_does_not_pay_its_order_again() {
    let mut bank = bank().await;
    for part in ["new@A", "new..A@C"] {
        ends(&bank, 0, &format!("open {part}")).await;
        bank.settled().await;
        ends(&bank, 0, &format!("transfer A {part} 50")).await;
    }
    bank.settled().await;
    drain_home(&bank, "new", 50).await;
    bank.set_around("A", Way::Cut);
    let order = "transfer new@A B 25 --at B --reference first";
    let first = ends(&bank, 0, order).await;
    assert_eq!(first["origin"], "B");
    for name in ["A", "B", "C"] {
        bank.kill(name).await;
    }
    bank.run("A").await;
    bank.ready("A").await;
    is_unknown(&bank, &format!("{order} --id {}", id(&first)), "B").await;
}

#[tokio::test]
async fn s10_a_hold_and_its_end_stay_with_the_site_that_made_them() {
    let bank = bank().await;
    let (http, client) = (Http::of(&bank, "B").await, bank.client());
    bank.set_around("C", Way::Cut);
    let held = ends(&bank, 0, "hold card@A B 5 --at C --wait local").await;
    let again = ends(&bank, 0, &format!("hold card@A B 5 --wait local --id {}", id(&held))).await;
    assert_eq!(entry(&again), entry(&held), "no block has the hold");

    // Each of two holds was made at the home and at C, and has ended at the home.
    let holds = [(); 2].map(|()| client.new_id());
    for hold in holds {
        for part in ["card@A", "card..A@C"] {
            let held = Transfer(hold, account(part), account("B"), Amount::new(5));
            bank.approved_at_site(held, Details::default().held_until(hold.unix_ms() + 600_000), Wait::Local).await;
        }
        let release = Transfer(client.new_id(), account("card@A"), account("B"), Amount::ZERO);
        bank.approved_at_site(release, Details::default().out_of(hold), Wait::Local).await;
    }
    let charged = ends(&bank, 0, &format!("transfer card..A@C B 4 --from-hold {}", holds[0])).await;
    let released = ends(&bank, 0, &format!("release {} card..A@C", holds[1])).await;
    let charge = format!("transfer card@A B 4 --from-hold {} --id {}", holds[0], id(&charged));
    let (path, key) = (format!("/v1/holds/{}/release", holds[1]), format!("Idempotency-Key: {}", id(&released)));
    let release = async || http.post_with(&path, &json!({ "from": "card@A", "to": "B" }), &[&key]).await;
    // A retry that comes too late is not refused by the home.
    let late = Order::charge(holds[0], account("card@A"), account("B"), Amount::new(4));
    let late = client.send(&late.id(id(&charged).parse().unwrap()).within(Duration::ZERO)).await.unwrap();
    assert_matches!(late.outcome, Outcome::Approved(approval) if approval.origin == node("C"), "{late:?}");

    bank.client_way("C").set(Way::Cut);
    is_unknown(&bank, &charge, "C").await;
    let (status, unknown) = release().await;
    assert_eq!((status, &unknown["reason"]["not_heard"]), (504, &json!(["C"])), "{unknown}");
    heal(&bank, "C").await;
    assert_eq!(entry(&ends(&bank, 0, &charge).await), entry(&charged));
    assert_eq!(entry(&release().await.1), entry(&released));
}

#[tokio::test]
async fn s10_the_settled_approval_of_a_silent_home_counts_more_than_the_refusal_of_a_site() {
    let mut bank = bank().await;
    ends(&bank, 0, "transfer card@A A 40").await;
    ends(&bank, 0, "drain A").await;
    let order = "transfer card@A B 70 --at C --reference order";
    let again = format!("{order} --id {}", id(&ends(&bank, 1, order).await));
    bank.kill("A").await;
    bank.run("A").await;
    bank.all_ready().await;
    ends(&bank, 0, "transfer A card@A 70").await;
    bank.kill("B").await;
    let paid = ends(&bank, 0, &again).await;
    bank.run("B").await;
    bank.all_ready().await;
    bank.settled().await;
    bank.kill("A").await;
    assert_eq!(entry(&ends(&bank, 0, &again).await), entry(&paid));
}

#[tokio::test]
async fn l9_a_repeated_freeze_does_not_freeze_a_card_that_was_reopened() {
    let mut bank = bank().await;
    let http = Http::of(&bank, "B").await;
    let at_home = ends(&bank, 0, "freeze card@A").await;
    ends(&bank, 0, "reopen card@A").await;
    bank.settled().await;
    bank.kill("A").await;
    let (_, again) = http.post("/v1/accounts/card@A/state", &json!({ "state": "frozen", "id": id(&at_home) })).await;
    assert_eq!(entry(&again), entry(&at_home), "a block has the freeze of the silent home: {again}");
    ends(&bank, 0, "transfer card@A B 1 --at B").await;

    // A silent home does not stop a freeze with an id that no site knows.
    let own = bank.client().new_id();
    let at_site = ends(&bank, 0, &format!("freeze card@A --id {own}")).await;
    assert_eq!(at_site["origin"], "B");
    bank.run("A").await;
    bank.all_ready().await;
    ends(&bank, 0, "reopen card@A").await;
    assert_eq!(entry(&ends(&bank, 0, &format!("freeze card@A --id {own}")).await), entry(&at_site));
    let freeze = Order::set_state(account("card@A"), AccountState::Frozen).id(own).within(PATIENCE);
    let receipt = bank.client().send(&freeze).await;
    assert_matches!(receipt.unwrap().outcome, Outcome::Approved(approval) if approval.origin == node("B"));
    bank.settled().await;
    ends(&bank, 0, "transfer card@A B 1").await;
}

#[tokio::test]
async fn the_outcome_of_a_refusal_at_any_site_is_final_if_all_sites_respond() {
    let bank = bank().await;
    let http = Http::of(&bank, "B").await;
    let no_hold = format!("transfer card@A B 5 --from-hold {}", bank.client().new_id());
    let mut ids = Vec::new();
    for command in ["transfer card@A B 101 --at B", "hold card@A B 101 --at C", &no_hold] {
        let refusal = ends(&bank, 1, command).await;
        let outcome = ends(&bank, 1, &format!("outcome {} card@A", id(&refusal))).await;
        assert_eq!(outcome["reason"]["code"], refusal["reason"]["code"], "{command}: {outcome}");
        let (_, outcome) = http.get(&format!("/v1/transfers/{}", id(&refusal))).await;
        assert_eq!(outcome["outcome"], "refused", "{command}: {outcome}");
        ids.push(id(&refusal).to_owned());
    }
    for (payer, arguments) in [(json!({ "from": "card@Z" }), ""), (json!({ "from": "card@Z", "at": "B" }), " --at B")] {
        let (status, wrong) = http.post(&format!("/v1/transfers/{}/cancel", ids[0]), &payer).await;
        assert!(status == 400 && wrong.to_string().contains("Unknown site: Z"), "{status}: {wrong}");
        let wrong = ends(&bank, 2, &format!("cancel {} card@Z{arguments}", ids[0])).await;
        assert_eq!(wrong["error"]["message"], "Unknown site: Z. This bank has A, B, C.");
    }
    // No retry helps with a node that the bank lacks, or with an id that is centuries ahead.
    let (far, release) = ("40000000000000000000000000", format!("/v1/holds/{}/release", ids[1]));
    assert_eq!(http.post(&format!("/v1/transfers/{far}/cancel"), &json!({ "from": "card@A" })).await.0, 400);
    let unknown = http.post(&release, &json!({ "from": "card@Z", "to": "B" })).await;
    assert_eq!(unknown.0, 404, "{unknown:?}");
    for (from, id, expected) in [("card@Z", bank.client().new_id().to_string(), 404), ("card@A", far.to_owned(), 409)] {
        for (path, mut body) in [
            ("/v1/holds".to_owned(), json!({ "from": from, "to": "B", "amount": 1, "instead_of": ids[1] })),
            (format!("/v1/accounts/{from}/state"), json!({ "state": "frozen" })),
            (format!("/v1/accounts/{from}/state"), json!({ "state": "open" })),
        ] {
            body["id"] = json!(id);
            let (status, answer) = http.post(&path, &body).await;
            assert_eq!(status, expected, "{path} {body}: {answer}");
        }
    }
    bank.client_way("A").set(Way::Cut);
    is_unknown(&bank, &format!("outcome {} card@A", ids[0]), "A").await;
}

/// Programs spawn these calls on runtimes with several threads.
#[test]
fn requests_that_choose_a_site_can_move_between_threads() {
    fn assert_send(_: impl Send) {}
    let client = paxos_banking::client::Client::new(["127.0.0.1:1"], Default::default()).unwrap();
    let payment = Order::pay(account("A"), account("B"), Amount::new(1));
    assert_send(client.send(&payment));
    assert_send(client.send(&Order::group([payment.clone()])));
    assert_send(client.send(&Order::set_state(account("A"), AccountState::Frozen)));
}
