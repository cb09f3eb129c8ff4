//! Tests of rules by which a top-up renews a card (G1, G2).

use super::*;
use crate::common::commands::succeeds;

async fn expires_ms(bank: &Bank, card: &str) -> u64 {
    succeeds(bank, &format!("balance {card} --read fresh")).await["expires_ms"].as_u64().unwrap()
}

#[tokio::test]
async fn a_refund_renews_no_card_and_an_import_warns_that_its_balances_do() {
    let bank = Bank::start(Stores::Redb, 1_000).await;
    run_all(&bank, &["expiry --for gift-* --rest-to C --after 100y --renew --zone Europe/Berlin"]).await;
    let file = bank.store_directory("cards.csv");
    std::fs::write(&file, "account,balance,expires\ngift-1@A,50,2099-03-31\n").unwrap();

    let import = format!("open {} --from A", file.display());
    let remarks = String::from_utf8(bank.shell(&format!("paxbank {import}")).await.stderr).unwrap();
    assert!(remarks.contains("run it a second time with --update"), "{remarks}");
    assert!(expires_ms(&bank, "gift-1@A").await > APRIL_2099_MS);

    let sale = "transfer gift-1@A B 5 --at B --reference sale-1 --wait settled";
    run_all(&bank, &[&format!("{import} --update"), sale, "refund sale-1 --reference back-1 --wait settled"]).await;
    assert_eq!(expires_ms(&bank, "gift-1@A").await, APRIL_2099_MS);
}

#[cfg(feature = "http")]
#[tokio::test]
async fn a_rule_that_is_set_over_http_renews_a_card_at_an_offline_site() {
    use crate::http::requests::{Http, bank};

    let bank = bank(1_000, &["B"]).await;
    let http = Http::of(&bank, "B").await;
    let mut rule = json!({ "accounts": "gift-*", "rest_to": "A", "renew": true });
    let (status, answer) = http.post("/v1/expiry", &rule).await;
    assert!(status == 400 && answer.to_string().contains("needs a term"), "{status} {answer}");
    rule["after"] = json!("100y");
    assert_eq!(http.post("/v1/expiry", &rule).await.0, 200);
    assert_eq!(http.get("/v1/expiry").await.1["rules"][0]["renew"], true);

    run_all(&bank, &["open gift-1@A --expires 2099-01-01"]).await;
    bank.settled().await;
    bank.set_around("B", Way::Cut);
    let load =
        json!({ "from": "B", "to": "gift-1@A", "amount": 5, "reference": "load-1", "metadata": { "till": "2" } });
    assert_eq!(http.post("/v1/transfers", &load).await.1["outcome"], "approved");

    bank.set_around("B", Way::Open);
    until(&bank, "balance gift-1@A", |balance| balance["expires_ms"].as_u64() > Some(APRIL_2099_MS)).await;
}
