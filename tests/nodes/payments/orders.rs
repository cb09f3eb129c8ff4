//! Tests of the options of an order in combination: in holds, batches, groups and files, at a site that is cut off.

use std::assert_matches;

use paxos_banking::client::{Order, Outcome};
use paxos_banking::types::{AccountList, Amount};
use serde_json::{Value, json};

use crate::common::bank::{Bank, NAMES, Stores, account, node};
use crate::common::commands::{ends, succeeds};
use crate::common::proxy::Way;
use crate::http::requests::{Http, bank};

/// Returns a bank whose shop C is cut off. It has the money of one and two, and may advance 20 to ann and bob.
async fn with_shop_cut_off() -> (Bank, Http) {
    let mut bank = Bank::prepared(Stores::Redb, 0).await;
    let accounts = [("C", 0), ("one@C", 30), ("two@C", 100), ("ann@A", 15), ("bob@B", 50), ("float@C", 100)];
    for name in NAMES {
        let mut arguments = bank.arguments_with(name, &accounts);
        if name == "C" {
            arguments.extend(["--advance=float@C=20", "--http-listen=127.0.0.1:0"].map(str::to_owned));
        }
        bank.run_with(name, &arguments).await;
    }
    bank.all_ready().await;
    bank.until("C", |status| status.levels.as_ref().is_some_and(|levels| levels.chain >= 5)).await;
    bank.set_around("C", Way::Cut);
    bank.until("C", |status| status.peers_up.is_empty()).await;
    let till = Http::of(&bank, "C").await;
    (bank, till)
}

/// Connects the shop again, and returns what these accounts have after all is settled.
async fn totals_when_back<const N: usize>(bank: &Bank, accounts: [&str; N]) -> Vec<Value> {
    bank.set_around("C", Way::Open);
    bank.all_ready().await;
    bank.settled().await;
    succeeds(bank, "verify").await;
    let mut totals = Vec::new();
    for account in accounts {
        totals.push(succeeds(bank, &format!("balance {account}")).await["total"].clone());
    }
    totals
}

/// Returns the paid amount of each outcome, or the code of its refusal.
fn results(outcomes: &Value) -> Value {
    let result =
        |one: &Value| if one["outcome"] == "approved" { &one["amount"] } else { &one["reason"]["code"] }.clone();
    outcomes.as_array().unwrap_or_else(|| panic!("{outcomes}")).iter().map(result).collect()
}

#[tokio::test]
async fn a_shop_that_is_cut_off_decides_batches_groups_holds_and_files_alone_and_each_once() {
    let (bank, till) = with_shop_cut_off().await;
    let sale = |from: Value, amount: u64| json!({ "from": from, "to": "C", "at": "C", "amount": amount });
    let mut rest = sale(json!("one@C"), 25);
    rest["up_to"] = json!(true);
    let both = json!(["one@C", "two@C"]);
    let batch = [sale(json!("one@C"), 20), sale(json!("one@C"), 20), rest, sale(both.clone(), 5)];
    let batch = json!({ "transfers": batch, "alone": true });
    let (_, answer) = till.post_with("/v1/batches", &batch, &["Idempotency-Key: day 1"]).await;
    assert_eq!(results(&answer["outcomes"]), json!([20, "cut_off", 10, 5]), "{answer}");

    let group = |last| json!({ "transfers": [sale(both.clone(), 5), sale(json!("two@C"), last)], "together": true, "alone": true });
    let (status, answer) = till.post("/v1/batches", &group(91)).await;
    assert_eq!((status, results(&answer["outcomes"])), (409, json!(["together", "cut_off"])), "{answer}");
    for _ in 0..2 {
        let (status, answer) = till.post_with("/v1/batches", &group(10), &["Idempotency-Key: basket"]).await;
        assert_eq!((status, results(&answer["outcomes"])), (200, json!([5, 10])), "{answer}");
    }

    let hold = succeeds(&bank, "hold one@C,two@C C 500 --up-to --at C --alone").await;
    assert_eq!(hold["amount"], 80, "{hold}");
    let hold = hold["id"].as_str().unwrap();
    let charge = format!("transfer one@C,two@C C 30 --from-hold {hold} --at C --alone --reference stay");
    let [first, again] = [succeeds(&bank, &charge).await, succeeds(&bank, &charge).await];
    assert_eq!((&first["balance"], &again["id"]), (&json!(50), &first["id"]), "{first} {again}");

    let file = bank.store_directory("sales.csv");
    std::fs::write(&file, "from,to,amount,reference\n\"one@C,two@C\",C,7,R-1\ntwo@C,C,99,R-2\n").unwrap();
    for _ in 0..2 {
        let run = ends(&bank, 1, &format!("run {} --at C --alone", file.display())).await;
        assert_eq!(results(&run["transfers"]), json!([7, "cut_off"]), "{run}");
    }
    assert_eq!(totals_when_back(&bank, ["one@C", "two@C", "C"]).await, [0, 43, 87]);
}

#[tokio::test]
async fn a5_gift_cards_and_lists_borrow_what_they_have_elsewhere_within_the_limit() {
    let (bank, _) = with_shop_cut_off().await;
    let (client, shop) = (bank.client_of("C"), account("C"));
    let at_shop = |order: Order, reference| order.reference(reference).at(node("C")).alone();
    let cards: AccountList = "ann@A,bob@B".parse().unwrap();

    let too_much = client.send(&at_shop(Order::pay(cards.clone(), shop, Amount::new(36)), "R-1")).await.unwrap();
    assert_matches!(too_much.outcome, Outcome::Refused(_), "ann has 15, and bob may borrow 20: {too_much:?}");
    let list = at_shop(Order::pay(cards, shop, Amount::new(22)), "R-1");
    let gift = at_shop(Order::pay(account("bob@B"), shop, Amount::new(40)).up_to(), "R-2");
    for _ in 0..2 {
        let parts = client.send(&list).await.unwrap().parts;
        assert_eq!(parts.iter().map(|part| part.amount.units()).collect::<Vec<_>>(), [15, 7]);
        let paid = client.send(&gift).await.unwrap();
        let balance = paid.balance.map(|balance| (balance.amount.units(), balance.is_incomplete));
        assert_eq!((paid.amount, balance), (Some(Amount::new(13)), Some((30, true))), "{paid:?}");
    }
    assert_eq!(totals_when_back(&bank, ["C"]).await, [35]);
}

#[tokio::test]
async fn a_batch_is_decided_in_its_order_whichever_rows_have_a_reference() {
    let bank = bank(1_024, &["A"]).await;
    let mut rows = vec![json!({ "from": "A", "to": "B", "amount": 1 }); 1_100];
    rows[0]["reference"] = json!("R-1");
    let (_, answer) = Http::of(&bank, "A").await.post("/v1/batches", &json!({ "transfers": rows })).await;
    let outcomes = answer["outcomes"].as_array().unwrap_or_else(|| panic!("{answer}"));
    let refused: Vec<_> = (0..rows.len()).filter(|row| outcomes[*row]["outcome"] != "approved").collect();
    assert_eq!(refused, (1_024..1_100).collect::<Vec<_>>());
}
