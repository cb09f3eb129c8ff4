//! Tests of rules by which a top-up renews a card (G1, G2).

use super::*;
use crate::common::commands::succeeds;

async fn expires_ms(bank: &Bank, card: &str) -> u64 {
    succeeds(bank, &format!("balance {card} --read fresh")).await["expires_ms"].as_u64().unwrap()
}

/// Starts a bank whose cards renew. Returns it with the command that imports three cards, which expire in 2099.
async fn bank_with_import() -> (Bank, String) {
    let bank = Bank::start(Stores::Redb, 1_000).await;
    run_all(&bank, &["expiry --for gift-* --rest-to C --after 100y --renew --zone Europe/Berlin"]).await;
    let file = bank.store_directory("cards.csv");
    let rows = "gift-1@A,50,2099-03-31\ngift-2@A,30,2099-03-31\ngift-3@A,7,2099-03-31\n";
    std::fs::write(&file, format!("account,balance,expires\n{rows}")).unwrap();
    (bank, format!("open {} --from B", file.display()))
}

#[tokio::test]
async fn neither_an_import_nor_a_refund_renews_a_card() {
    let (bank, import) = bank_with_import().await;
    run_all(&bank, &["open gift-2@A"]).await;
    assert_eq!(succeeds(&bank, &format!("{import} --wait local")).await["differing"], 0);

    let sale = "transfer gift-1@A B 5 --at B --reference sale-1 --wait settled";
    run_all(&bank, &[sale, "refund sale-1 --reference back-1 --wait settled"]).await;
    for card in ["gift-1@A", "gift-2@A", "gift-3@A"] {
        assert_eq!(expires_ms(&bank, card).await, APRIL_2099_MS, "{card}");
    }
}

#[tokio::test]
async fn a_repeated_import_undoes_no_later_renewal_or_extension() {
    let (bank, import) = bank_with_import().await;
    run_all(&bank, &[&import, "expire gift-2@A --on 2100-01-01", "transfer C gift-1@A 5", &import]).await;

    assert!(expires_ms(&bank, "gift-1@A").await > APRIL_2099_MS);
    assert!(expires_ms(&bank, "gift-2@A").await > APRIL_2099_MS);
    assert_eq!(expires_ms(&bank, "gift-3@A").await, APRIL_2099_MS);
}

#[tokio::test]
async fn a_repeat_dates_the_untouched_cards_of_an_import_that_was_interrupted_after_their_loads() {
    let (bank, import) = bank_with_import().await;
    for (card, amount) in [("gift-1@A", "50"), ("gift-2@A", "30")] {
        run_all(&bank, &[&format!("open {card} --expires 2099-03-31")]).await;
        let reference = format!("load {card}");
        let load = ["transfer", "B", card, amount, "--reference", &reference, "--wait", "settled"];
        assert_eq!(bank.json(&load).await.0, 0);
    }

    run_all(&bank, &["transfer C gift-2@A 5", &import]).await;
    assert_eq!(expires_ms(&bank, "gift-1@A").await, APRIL_2099_MS);
    assert!(expires_ms(&bank, "gift-2@A").await > APRIL_2099_MS);
}

#[tokio::test]
async fn a_balance_that_is_paid_on_top_shortens_no_date_without_an_update() {
    let (bank, import) = bank_with_import().await;
    run_all(&bank, &["transfer A gift-1@A 5 --open --wait settled", &format!("{import} --load-anyway")]).await;
    assert!(expires_ms(&bank, "gift-1@A").await > APRIL_2099_MS);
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
