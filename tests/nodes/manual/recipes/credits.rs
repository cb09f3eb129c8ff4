//! Tests the recipe for a streaming call over HTTP. The page's markers run its Python programs.

use super::shell;
use crate::common::commands::run_json;
use crate::http::requests::{Http, bank};
use crate::manual::markdown::{blocks_of, page};

const PAGE: &str = "docs/guides/credits.md";

#[tokio::test]
async fn a_streaming_call_is_held_and_charged_once_also_while_the_home_is_down() {
    let (mut bank, directory) = (bank(1_000, &["B"]).await, tempfile::tempdir().unwrap());
    for (account, credits) in [("plan-ann@A", 10), ("packs-ann@A", 200)] {
        assert_eq!(run_json(&bank, &format!("open {account}")).await.0, 0);
        assert_eq!(run_json(&bank, &format!("transfer A {account} {credits} --wait settled")).await.0, 0);
    }
    assert_eq!(run_json(&bank, "open used@B").await.0, 0);
    bank.settled().await;

    let region = Http::of(&bank, "B").await;
    let mut blocks = blocks_of(page(PAGE), "Charge for a streaming call");
    let (_, script) = blocks.find(|(language, _)| *language == "sh").unwrap();
    let now_ms = bank.client().new_id().unix_ms();
    let call = async |number: u8, balance: u64| {
        // Keys of version 7 become the ids of their holds, and the others their references.
        let time = if number % 2 == 1 {
            format!("{:08x}-{:04x}-7", now_ms >> 16, now_ms & 0xffff)
        } else {
            "919108f7-52d1-4".to_owned()
        };
        let id = format!("{time}320-9bac-f847db4148a{number}");
        let output = shell(script, directory.path(), &[("BANK", &region.at), ("CALL", &id)]).await;
        let expected = format!("{{\"outcome\":\"approved\",\"kept\":12,\"balance\":{balance}}}\n");
        assert_eq!(String::from_utf8_lossy(&output.stdout), expected, "{output:?}");
    };
    call(1, 198).await;
    bank.settled().await;
    bank.kill("A").await;
    for (number, balance) in [(1, 198), (2, 186), (2, 186), (3, 174)] {
        call(number, balance).await;
    }
    bank.run("A").await;
    bank.all_ready().await;
    call(3, 174).await;
    bank.settled().await;
    let ann = run_json(&bank, "balance packs-ann@A").await.1;
    assert_eq!((ann["total"].as_u64(), ann["held"].as_u64().unwrap_or(0)), (Some(174), 0), "{ann}");
}
