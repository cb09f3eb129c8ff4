//! Tests that any node gives one answer for an account that several sites spend (S12), with real nodes.

use std::slice::from_ref;

use serde_json::{Value, json};

use crate::common::bank::{Bank, Stores};
use crate::common::commands::{ends, succeeds};
use crate::http::requests::Http;

async fn text(bank: &Bank, command: &str) -> String {
    String::from_utf8(bank.paxbank(&command.split(' ').collect::<Vec<_>>()).await.stdout).unwrap()
}

/// Returns one field of each element of a list.
fn column(list: &Value, field: &str) -> Value {
    list.as_array().unwrap().iter().map(|element| element[field].clone()).collect()
}

/// Starts a bank whose nodes serve HTTP. A customer of A has 1,000, 400 of it at B, so neither site asks for more.
async fn bank() -> (Bank, Http) {
    let mut bank = Bank::prepared(Stores::Redb, 0).await;
    for name in ["A", "B", "C"] {
        let mut arguments = bank.arguments_with(name, &[("alice@A", 600), ("alice..A@B", 400), ("inn@C", 0)]);
        arguments.extend(["--http-listen", "127.0.0.1:0"].map(str::to_owned));
        bank.run_with(name, &arguments).await;
    }
    bank.all_ready().await;
    let http = Http::of(&bank, "B").await;
    (bank, http)
}

#[tokio::test]
async fn s12_balance_holds_and_statement_cover_all_sites_also_while_the_home_is_down() {
    let (mut bank, http) = bank().await;
    succeeds(&bank, "transfer alice@A inn@C 7 --wait settled").await;
    succeeds(&bank, "transfer alice@A alice..A@B 3 --wait settled").await;
    let paid = text(&bank, "transfer alice@A inn@C 5 --at B --wait settled").await;
    assert!(paid.starts_with("alice@A→inn@C 5 at B  approved"), "{paid}");
    let mut holds = vec![succeeds(&bank, "hold alice@A inn@C 10").await["id"].clone()];
    for _ in 0..2 {
        holds.push(succeeds(&bank, "hold alice@A inn@C 2 --at B --wait local").await["id"].clone());
    }
    let balance = succeeds(&bank, "balance alice@A").await;
    assert_eq!(["total", "held", "can_spend"].map(|field| &balance[field]), [988, 14, 974], "{balance}");
    assert_eq!(column(&balance["sites"], "as_of"), json!([null, null]), "{balance}");
    let released = [&balance["spendable"], &balance["settled"], &balance["elsewhere"]["B"]];
    assert_eq!(released, [580, 590, 394], "{balance}");
    for account in ["alice@A", "inn@C"] {
        assert_eq!(column(&succeeds(&bank, &format!("holds {account}")).await["holds"], "id"), json!(holds));
    }
    holds_come_in_pages(&http, &holds).await;

    succeeds(&bank, "freeze alice@A").await;
    succeeds(&bank, "settle").await;
    let frozen = text(&bank, "balance alice@A").await;
    assert!(frozen.ends_with("; frozen; 988 in all, 14 of it held: 590 at A, 398 at B\n"), "{frozen}");
    assert!(!frozen.contains("can spend"), "{frozen}");
    succeeds(&bank, "reopen alice@A").await;
    let height = bank.settled().await;

    bank.kill("A").await;
    let balance = succeeds(&bank, "balance alice@A").await;
    assert_eq!(["total", "held", "can_spend"].map(|field| &balance[field]), [988, 14, 394], "{balance}");
    assert_eq!((column(&balance["sites"], "as_of"), &balance["spendable"]), (json!([height, null]), &Value::Null));
    assert_eq!(http.get("/v1/accounts/alice@A").await, (200, balance));
    let outdated = text(&bank, "balance alice@A").await;
    assert!(outdated.ends_with(&format!(": 590 at A as of block {height}, 398 at B\n")), "{outdated}");
    let listed = succeeds(&bank, "holds alice@A").await;
    assert_eq!((column(&listed["holds"], "id"), &listed["not_heard"]), (json!(holds), &json!(["A"])));
    assert_eq!(listed["height"], json!(height));
    the_past_is_read_without_the_home(&bank, &http).await;
}

async fn holds_come_in_pages(http: &Http, holds: &[Value]) {
    let mut after = String::new();
    for hold in holds {
        let (_, page) = http.get(&format!("/v1/accounts/alice@A/holds?count=1{after}")).await;
        assert_eq!(column(&page["holds"], "id"), json!(from_ref(hold)), "{page}");
        assert_eq!(page["next"].is_null(), Some(hold) == holds.last(), "{page}");
        after = format!("&after={}", page["next"].as_str().unwrap_or_default());
    }
    for wrong in ["after=alice@A", "count=0"] {
        assert_eq!(http.get(&format!("/v1/accounts/alice@A/holds?{wrong}")).await.0, 400, "{wrong}");
    }
}

async fn the_past_is_read_without_the_home(bank: &Bank, http: &Http) {
    let statement = succeeds(bank, "statement alice@A").await;
    let entries = &statement["entries"];
    assert_eq!(column(entries, "balance"), json!([988, 993, 1000, 600]), "{statement}");
    assert_eq!(column(entries, "at"), json!(["B", null, "B", null]), "{statement}");
    assert_eq!(&http.get("/v1/accounts/alice@A/statement").await.1["entries"], entries);
    let (_, at_home) = http.get("/v1/accounts/alice@A/entries").await;
    assert_eq!(column(&at_home["entries"], "balance"), json!([590, 593, 600]), "{at_home}");
    assert_eq!(succeeds(bank, "balance alice@A --at 2100-01-01").await["settled"], 988);
    let report = ends(bank, 4, "report --from 2020-01-01 --to 2100-01-01").await;
    assert_eq!(column(&report["lines"], "after"), json!([988, 12]), "{report}");
}
