//! Sends the same orders through Rust, both HTTP routes and the command line, and requires equal results.

use std::assert_matches;

use futures_util::future::join_all;
use paxos_banking::client::{Order, OrderError, OrderResult, Outcome, Receipt};
use paxos_banking::types::{Amount, TransferId};
use serde_json::{Value, json};

use crate::common::bank::{Bank, account};
use crate::common::commands::{ends, run_json};
use crate::http::requests::{Http, bank};

#[derive(Clone, Copy, Debug)]
enum FrontEnd {
    Rust,
    RustBatch,
    Transfers,
    Batches,
    Command,
}

const FRONT_ENDS: [FrontEnd; 5] =
    [FrontEnd::Rust, FrontEnd::RustBatch, FrontEnd::Transfers, FrontEnd::Batches, FrontEnd::Command];

/// A payment to B. Each front end sends its own, with a reference or an id that is derived from this one.
#[derive(Clone, Copy, Debug)]
struct Sale {
    from: &'static str,
    amount: u64,
    reference: Option<&'static str>,
    id: Option<TransferId>,
    gives_up: bool,
}

fn sale(reference: &'static str, amount: u64) -> Sale {
    Sale { from: "A", amount, reference: Some(reference), id: None, gives_up: false }
}

impl FrontEnd {
    /// Sends a sale, and returns its result in words.
    async fn send(self, bank: &Bank, sale: Sale) -> String {
        let Sale { from, amount, gives_up, .. } = sale;
        let reference = sale.reference.map_or_default(|text| format!("{text}-{self:?}"));
        let id = sale.id.map(|id| TransferId::from(u128::from(id) + self as u128));

        let order = Order::pay(account(from), account("B"), Amount::new(amount)).reference(&reference);
        let order = id.into_iter().fold(if gives_up { order.give_up() } else { order }, |order, id| order.id(id));
        let row = json!({ "from": from, "to": "B", "amount": amount, "reference": reference, "id": id });
        let http = Http::of(bank, "A").await;
        let post =
            async |route: &str, body: Value| http.post(&format!("/v1/{route}?give_up={gives_up}"), &body).await.1;

        match self {
            Self::Rust => receipt_in_words(bank.client().send(&order).await),
            Self::RustBatch => {
                let mut results = bank.client().send(&Order::batch([order])).await.unwrap();
                receipt_in_words(results.remove(0).map_err(OrderError::from))
            }
            Self::Transfers => json_in_words(&post("transfers", row).await),
            Self::Batches => json_in_words(&post("batches", json!({ "transfers": [row] })).await["outcomes"][0]),
            Self::Command => {
                let name = id.map_or(format!("--reference {reference}"), |id| format!("--id {id}"));
                let flag = if gives_up { " --give-up" } else { "" };
                json_in_words(&run_json(bank, &format!("transfer {from} B {amount} {name}{flag}")).await.1)
            }
        }
    }
}

fn receipt_in_words(result: Result<Receipt, OrderError>) -> String {
    match result.as_ref().map(Receipt::result) {
        Ok(OrderResult::Paid { amount }) => format!("kept {}", amount.units()),
        Ok(OrderResult::Refunded { .. }) => "kept 0".to_owned(),
        Ok(OrderResult::Refused(refusal)) => refusal.code().to_owned(),
        Ok(OrderResult::Unknown(_)) => "unknown".to_owned(),
        Err(error) => error.code().to_owned(),
    }
}

fn json_in_words(answer: &Value) -> String {
    match answer["outcome"].as_str() {
        Some("approved") => format!("kept {}", answer["kept"]),
        Some("refused") => answer["reason"]["code"].as_str().unwrap().to_owned(),
        Some(other) => other.to_owned(),
        None => answer["error"]["code"].as_str().unwrap().to_owned(),
    }
}

async fn expect(bank: &Bank, table: &[(Sale, &str)]) {
    for &(sale, expected) in table {
        let results = join_all(FRONT_ENDS.map(|front_end| front_end.send(bank, sale))).await;
        assert_eq!(results, FRONT_ENDS.map(|_| expected), "{sale:?} through {FRONT_ENDS:?}");
    }
}

#[tokio::test]
async fn all_front_ends_agree_on_new_repeated_and_voided_orders_even_while_the_payee_hangs() {
    let bank = bank(1_000, &["A"]).await;
    let given_up = |sale| Sale { gives_up: true, ..sale };
    let new =
        [(sale("paid", 7), "kept 7"), (sale("voided", 9), "kept 9"), (sale("large", 1_001), "insufficient_funds")];
    expect(&bank, &new).await;

    for front_end in FRONT_ENDS {
        ends(&bank, 0, &format!("refund voided-{front_end:?} --from A --reference void-{front_end:?}")).await;
    }
    let repeated = [
        (sale("voided", 9), "kept 0"),
        (sale("paid", 7), "kept 7"),
        (sale("paid", 8), "conflict"),
        (given_up(sale("voided", 9)), "kept 0"),
        (given_up(sale("unsent", 7)), "too_late"),
    ];
    expect(&bank, &repeated).await;

    bank.settled().await;
    bank.nodes["B"].signal("-STOP");
    expect(&bank, &repeated).await;
    expect(&bank, &[(sale("later", 1), "kept 1")]).await;
    bank.nodes["B"].signal("-CONT");
    assert_eq!(ends(&bank, 0, "balance A").await["total"], 1_000 - 5 * (7 + 1));
}

#[tokio::test]
async fn all_front_ends_find_the_result_of_a_forgotten_id() {
    let mut bank = bank(1_000, &["A"]).await;
    let by_id = |id| Sale { from: "C", reference: None, id: Some(id), ..sale("", 7) };
    let paid = bank.client().new_id();
    let unsent = TransferId::from_parts(paid.unix_ms() - 1_000, 0);
    expect(&bank, &[(by_id(paid), "kept 7")]).await;

    // A successor does not remember the ids of the node that it replaces. A is restarted, so that its log has only
    // its present HTTP port.
    ends(&bank, 0, "members remove C --heir B --yes --deadline 50s").await;
    bank.kill("A").await;
    bank.run_with("A", &[bank.arguments("A"), vec!["--http-listen=127.0.0.1:0".to_owned()]].concat()).await;
    bank.ready("A").await;
    bank.ready("B").await;
    expect(&bank, &[(by_id(paid), "kept 7"), (by_id(unsent), "expired")]).await;
}

#[tokio::test]
async fn a_retried_batch_waits_only_once_for_a_hung_payee() {
    let bank = bank(1_000, &[]).await;
    let pay = |number: u32| Order::pay(account("A"), account("B"), Amount::new(1)).reference(&number.to_string());
    let batch = Order::batch((1..400).map(pay).chain([pay(400).settled()]));
    for result in bank.client().send(&batch).await.unwrap() {
        let outcome = result.unwrap().outcome;
        assert_matches!(outcome, Outcome::Approved(approval) if approval.height.is_some(), "one leg asks for that");
    }
    ends(&bank, 0, "refund 400 --reference void").await;
    bank.settled().await;

    // If each search waited for B, the order would run out of time, and its last legs would be unknown.
    bank.nodes["B"].signal("-STOP");
    let results = bank.client().send(&batch).await.unwrap();
    bank.nodes["B"].signal("-CONT");
    let kept: Vec<_> = results.into_iter().map(|result| result.unwrap().kept.map(Amount::units)).collect();
    assert_eq!(kept, [vec![Some(1); 399], vec![Some(0)]].concat());
}
