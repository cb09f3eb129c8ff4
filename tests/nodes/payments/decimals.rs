//! Tests of units with more than two decimals.

use serde_json::json;

use crate::common::bank::{Bank, Stores};
use crate::common::commands::run_json;
use crate::payments::units::assert_prints;

#[tokio::test]
async fn u8_a_call_costs_a_fraction_of_a_cent_and_doubtful_amounts_are_rejected() {
    let bank = Bank::start(Stores::Redb, 10_000_000).await;
    assert_prints(&bank, "unit USD:6 --yes", &["The total can be at most 18446744073709.551615 USD."]).await;
    assert_prints(&bank, "balance A", &["can spend 10.00 USD"]).await;
    assert_prints(&bank, "transfer A B 0.000015", &["0.000015 USD"]).await;
    assert_prints(&bank, "balance A", &["can spend 9.999985 USD"]).await;
    for amount in ["1.000", "1,000"] {
        let (status, answer) = run_json(&bank, &format!("transfer B C {amount}")).await;
        assert!(status == 2 && answer.to_string().contains("could mean 1000.00 or 1.00. "), "{answer}");
    }
    assert_prints(&bank, "transfer B C 1,000 --decimal-mark comma", &["B→C 1.00 USD"]).await;

    assert_prints(&bank, "unit KWD --for kw-* --yes", &["KWD:3 for kw-*"]).await;
    assert_prints(&bank, "open kw-shop@A", &["approved"]).await;
    let (status, supplied) = run_json(&bank, "supply 1.25 --at kw-shop@A").await;
    assert_eq!((status, &supplied["total"]), (0, &json!(1_250)), "{supplied}");
    assert_prints(&bank, "balance kw-shop@A", &["1.250 KWD"]).await;

    let file = bank.store_directory("A").join("table.csv").display().to_string();
    std::fs::write(&file, "account;balance\nkw-a@A;1,125\n").unwrap();
    let (status, doubtful) = run_json(&bank, &format!("open {file} --from kw-shop@A")).await;
    assert!(status == 2 && doubtful.to_string().contains("could mean 1125.000 or 1.1250. "), "{doubtful}");
    std::fs::write(&file, "account;balance\nkw-a@A;1,125\nkw-b@A;0,125\n").unwrap();
    assert_eq!(run_json(&bank, &format!("open {file} --from kw-shop@A")).await.0, 0);
    assert_prints(&bank, "balance kw-a@A", &["can spend 1.125 KWD"]).await;
    // The proof stands below the amount that it settles.
    std::fs::write(&file, "from;to;amount\nC;A;1,000\nC;A;1.000\nC;A;0.5\n").unwrap();
    let (_, ran) = run_json(&bank, &format!("run {file} --no-reference")).await;
    let amounts = [0, 1].map(|line| ran["transfers"][line]["amount"].as_u64());
    assert_eq!(amounts, [Some(1_000_000_000), Some(1_000_000)], "{ran}");
    assert_eq!(run_json(&bank, "verify").await.0, 0);
}
