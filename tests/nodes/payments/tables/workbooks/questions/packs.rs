//! Tests the dates in a file of accounts under a rule with packs.

use super::*;

const IMPORT: &str = "open file --from A --home A --prefix packs-";
const DATED: &str = "card,balance,expires\n1001,5.00,2099-03-31\n";
const WAYS: [&str; 2] = ["Import existing packs", "another prefix, with its own rule without --packs"];

async fn bank_with_packs() -> (Bank, Desk) {
    let (bank, desk) = bank().await;
    succeeds(&bank, "expiry --for packs-* --rest-to B --after 1y --packs").await;
    bank.settled().await;
    (bank, desk)
}

#[track_caller]
fn assert_advises_both_ways(text: &str) {
    assert!(WAYS.iter().all(|way| text.contains(way)), "{text}");
    assert!(!["remove", "expires=", "--update"].iter().any(|advice| text.contains(advice)), "{text}");
}

#[tokio::test]
async fn an_expiry_column_opens_accounts_without_packs_only_after_a_yes() {
    let (_bank, desk) = bank_with_packs().await;
    for file in [DATED, "card,balance,expires\n1001,5.00,\n", "card,expires\n1001,2001-03-31\n"] {
        let declined = desk.type_command(IMPORT, file, "\n").await;
        declined.assert_ends(2, 1);
        assert_advises_both_ways(&declined.screen);
    }
    let preview = desk.type_command(&format!("{IMPORT} --dry-run"), DATED, "\n").await;
    preview.assert_ends(0, 0);
    preview.assert_shows("packs-1001@A will never get packs");
    assert_eq!(desk.run("balance packs-1001@A").await.json["error"]["code"], "unknown_account");

    desk.type_command(IMPORT, DATED, "yes\n").await.assert_ends(0, 1);
    assert_eq!(desk.run("balance packs-1001@A").await.json["packs"], Value::Null);

    // No account is opened now, so there is nothing to ask.
    desk.type_command(IMPORT, DATED, "\n").await.assert_ends(0, 0);

    // Two reasons make one question.
    let declined = desk.type_command("open file --from A --home B --prefix packs-", DATED, "\n").await;
    declined.assert_ends(2, 1);
    declined.assert_shows("may be the same card");
    declined.assert_shows("will never get packs");

    let script = desk.read(IMPORT, format!("{DATED}1002,7.00,2099-03-31\n")).await;
    assert!(script.status == 2 && script.said.contains("packs-1002@A will never get packs"), "{script:?}");
    assert_advises_both_ways(&script.said);
}

#[tokio::test]
async fn a_dated_balance_gets_the_term_of_a_pack_account_only_after_a_yes() {
    let (bank, desk) = bank_with_packs().await;
    succeeds(&bank, "open packs-1001@A").await;

    desk.assert_refuses_text(IMPORT, DATED, "get the term of their rule instead").await;
    desk.assert_accepts_text(&format!("{IMPORT} --yes"), DATED).await;
    assert_eq!(desk.balance("packs-1001@A").await, 500);
}

#[tokio::test]
async fn old_balances_keep_their_dates_under_another_prefix_without_a_question() {
    let (bank, desk) = bank_with_packs().await;
    succeeds(&bank, "expiry --for packs-old-* --rest-to B").await;
    bank.settled().await;

    desk.type_command(&format!("{IMPORT}old-"), DATED, "\n").await.assert_ends(0, 0);
    assert_eq!(desk.run("balance packs-old-1001@A").await.json["expires_ms"], 4_078_684_800_000_u64);
}

#[tokio::test]
async fn no_hint_suggests_an_expiry_column_under_a_rule_with_packs() {
    let (_bank, desk) = bank_with_packs().await;
    let unknown_title = DATED.replace("expires", "Ablauf");
    let ordinary = desk.read("open file --from A --home A --prefix gift- --dry-run", &unknown_title).await;
    assert!(ordinary.said.contains("add --column expires=Ablauf"), "{ordinary:?}");

    assert_advises_both_ways(&desk.read(IMPORT, &unknown_title).await.said);

    // The account has packs now, so --update could not give it a date.
    assert_advises_both_ways(&desk.read(IMPORT, DATED).await.said);
    assert_advises_both_ways(&desk.read(&format!("{IMPORT} --dry-run"), DATED).await.said);

    let flag = desk.run(&format!("{IMPORT} --expires 2099-03-31")).await;
    assert!(flag.status == 2 && !flag.said.contains("column"), "{flag:?}");
}

#[tokio::test]
async fn a_dry_run_shows_the_date_that_packs_get() {
    let (bank, desk) = bank_with_packs().await;
    succeeds(&bank, "open packs-1002@A").await;
    let file = "card,balance\n1001,5.00\n1002,7.00\n1003,0\n";
    let dry_run = format!("{IMPORT} --dry-run");
    let dates = |answer: &Answer| answer.rows().iter().map(|row| row["pack_expires_ms"].clone()).collect::<Value>();

    let shown = desk.type_command(&dry_run, file, "\n").await;
    let foreseen = dates(&desk.run(&dry_run).await);
    desk.assert_accepts_text(IMPORT, file).await;

    let pack = desk.run("balance packs-1001@A").await.json["packs"][0].take();
    assert_eq!(foreseen, json!([pack["expires_ms"], pack["expires_ms"], null]));
    let date = format!("a pack that expires at the end of {} (UTC)", pack["valid_through"].as_str().unwrap());
    shown.assert_shows(&format!("packs-1001@A  5.00 EUR  {date}"));
    shown.assert_shows(&format!("By their rule, 2 accounts such as packs-1001@A get {date}."));

    // A row that is loaded gets no further pack.
    assert_eq!(dates(&desk.run(&dry_run).await), json!([null, null, null]));
}
