//! Tests of lists whose later pages are asked of a node that is behind, and of positions beyond the chain.

use paxos_banking::ledger::Wait;
use serde_json::{Value, json};

use crate::common::bank::Bank;
use crate::common::commands::{run_json, succeeds};
use crate::common::proxy::Way;
use crate::http::requests::{self as http, Http};

fn column(list: &Value, field: &str) -> Value {
    list.as_array().unwrap_or_else(|| panic!("{list}")).iter().map(|element| element[field].clone()).collect()
}

#[tokio::test]
async fn a_node_that_is_behind_does_not_end_a_list_early() {
    let bank = http::bank(100, &["A", "C"]).await;
    let (at_a, at_c) = (Http::of(&bank, "A").await, Http::of(&bank, "C").await);
    succeeds(&bank, "open card-0@A").await;
    succeeds(&bank, "open card-1@A").await;
    bank.settled().await;
    bank.set_around("C", Way::Cut);
    succeeds(&bank, "open card-2@A").await;
    for _ in 0..2 {
        succeeds(&bank, "transfer A C 1 --wait settled").await;
    }
    let (_, first) = at_a.get("/v1/accounts?prefix=card-&count=1").await;
    assert_eq!(first["next"], "card-0@A", "{first}");

    // The site reaches no other node at all. It continues only lists that may be its own.
    for name in ["A", "B"] {
        bank.client_way(name).set(Way::Cut);
    }
    let page_at_c = async |query: &str| at_c.get(&format!("/v1/accounts?prefix=card-&{query}")).await;
    for query in ["after=card-2@A".to_owned(), format!("after=card-0@A&seen={}&within_ms=500", first["height"])] {
        let (status, page) = page_at_c(&query).await;
        assert_eq!(status, 503, "{query}: {page}");
    }
    assert_eq!(column(&page_at_c("after=card-0@A").await.1["accounts"], "account"), json!(["card-1@A"]));
    for name in ["A", "B"] {
        bank.client_way(name).set(Way::Open);
    }

    let (_, newest) = at_a.get("/v1/accounts/C/statement?count=1").await;
    let (_, older) = at_c.get(&format!("/v1/accounts/C/statement?before={}", newest["next"])).await;
    assert_eq!([&newest, &older].map(|page| column(&page["entries"], "balance")), [json!([102]), json!([101, 100])]);

    // The node knows the last account of the first page, but not all that follow it.
    succeeds(&bank, "open card-3@A").await;
    let rest = json!(["card-1@A", "card-2@A", "card-3@A"]);
    assert_eq!(column(&page_at_c("after=card-0@A").await.1["accounts"], "account"), rest);
    let command = format!("accounts card- --after card-0@A --nodes {}", bank.client_address("C"));
    assert_eq!(column(&succeeds(&bank, &command).await["accounts"], "account"), rest);
}

#[tokio::test]
async fn a_position_beyond_the_chain_is_an_error_at_once_also_while_a_node_is_down() {
    let mut bank = http::bank(100, &["A"]).await;
    let at_a = Http::of(&bank, "A").await;
    bank.approved(&bank.client(), "A", "B", 1, Wait::Settled).await;
    let next = bank.settled().await.next();
    let assert_rejected = async |bank: &Bank, block: u64| {
        let (status, output) = run_json(bank, &format!("payments --before {block}-0")).await;
        assert!(status == 2 && output.to_string().contains(&format!("there is no block {block}")), "{output}");
        for path in [format!("/v1/payments?before={block}-0"), format!("/v1/accounts?after=A&seen={block}")] {
            let (status, page) = at_a.get(&path).await;
            assert_eq!((status, &page["error"]["code"]), (404, &json!("unknown_block")), "{path}: {page}");
        }
    };
    assert_rejected(&bank, next.0).await;
    bank.kill("C").await;
    assert_rejected(&bank, 999).await;
    let (status, output) = run_json(&bank, &format!("payments --before {next}-0 --deadline 1s")).await;
    assert_eq!(status, 3, "the node that is down may have the next block: {output}");
}
