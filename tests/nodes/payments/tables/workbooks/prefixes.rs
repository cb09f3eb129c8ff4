//! Tests `open FILE --prefix`, and that no card is loaded under two names.

use serde_json::json;

use super::writer::{Sheet, formatted, texts};
use super::{Answer, bank};

const LOAD: &str = "open file --home A --from A";

#[tokio::test]
async fn a_prefix_goes_before_card_numbers_only_and_after_the_check_for_totals() {
    let (_bank, desk) = bank().await;
    let command = format!("{LOAD} --prefix gift-");
    desk.assert_refuses_text(&command, "card,balance\n1001,25.00\n1002,25.00\n2 cards,50.00", "is this the sum").await;

    let file = "card,balance\n1001,1.00\n1002@B,1.00\n6004 7110,1.00\nGC-7,1.00\ngift-8,1.00\nsales,1.00\nB,0.00";
    let answer = desk.read(&command, file).await;
    let accounts: Vec<_> = answer.rows().iter().map(|row| row["account"].as_str().unwrap()).collect();
    assert_eq!(accounts, ["gift-1001@A", "gift-1002@B", "gift-60047110@A", "gift-GC-7@A", "gift-8@A", "sales@A", "B"]);
    assert!(answer.said.contains("not to 2 of these accounts, such as sales@A"), "{answer:?}");

    desk.assert_accepts_text(&command, file).await;
    desk.assert_accepts_text(LOAD, "card,balance\ngift-1001,1.00").await;
    assert_eq!(desk.balance("A").await, 10_000_000 - 600);
}

#[tokio::test]
async fn a_card_is_not_loaded_again_under_its_other_name() {
    let (_bank, desk) = bank().await;
    let with_prefix = format!("{LOAD} --prefix gift-");
    let file = |row: &str| format!("card,balance\n{row}");
    desk.assert_accepts_text(LOAD, &file("1001,25.00")).await;
    desk.assert_accepts_text(&with_prefix, &file("2001,30.00")).await;

    let advice = "run paxbank open gift-1001@A and paxbank transfer 1001@A gift-1001@A --all";
    for (command, row, said) in [
        (with_prefix.as_str(), "1001,20.00", advice),
        (&with_prefix, "02001,30.00", "gift-02001@A was already loaded as gift-2001@A"),
        (LOAD, "2001,30.00", "To keep that name, pass --prefix gift-"),
        (&format!("{LOAD} --prefix card- --dry-run"), "2001,30.00", "already loaded as gift-2001@A"),
    ] {
        desk.assert_refuses_text(command, &file(row), said).await;
    }

    // The old account is empty after the move, but its card has had its money.
    for command in ["open gift-1001@A", "transfer 1001@A gift-1001@A --all --wait settled"] {
        assert_eq!(desk.run(command).await.status, 0, "{command}");
    }
    desk.assert_refuses_text(&with_prefix, &file("1001,25.00"), "already loaded as 1001@A").await;
    assert_eq!(desk.balance("gift-1001@A").await, 2_500);
    assert_eq!(desk.balance("A").await, 10_000_000 - 5_500);

    desk.assert_accepts_text(&format!("{LOAD} --distinct-spellings"), &file("2001,30.00")).await;
}

fn accounts(answer: &Answer) -> Vec<&str> {
    answer.rows().iter().map(|row| row["account"].as_str().unwrap()).collect()
}

#[tokio::test]
async fn all_codes_of_a_file_get_the_prefix_and_a_number_loses_its_blanks() {
    let (_bank, desk) = bank().await;
    let command = format!("{LOAD} --prefix gift-");
    assert_eq!(desk.run("open breakage@A").await.status, 0);

    let file = "card,balance,expires\n4h7c9e2b,1.00,\nwiatsxpy,2.00,2088-03-30\nyith-zszo-jugq,4.10,\nxmas-1001,8.00,\n\
                sales,0.00,\nbreakage,0.00,\n6006 4912\u{a0}3456 7890,1.60,\nGC 7K2M,3.20,";
    let answer = desk.read(&command, file).await;
    let expected = "gift-4h7c9e2b@A gift-wiatsxpy@A gift-yith-zszo-jugq@A xmas-1001@A sales@A breakage@A \
                    gift-6006491234567890@A gift-GC-7K2M@A";
    assert_eq!((answer.status, accounts(&answer).join(" ")), (0, expected.to_owned()), "{answer:?}");
    assert!(answer.rows()[1]["expires_ms"].is_u64(), "{answer:?}");
    for said in ["as card codes: gift-wiatsxpy@A, gift-yith-zszo-jugq@A.", "line 9: a scanner will find"] {
        assert!(answer.said.contains(said), "{said:?} is not in {answer:?}");
    }

    // These rows do not show that the file has codes, but the ledger has their cards.
    let answer = desk.read(&command, "card,balance\nwiatsxpy,2.00\n6006491234567890,1.60\nmarketing,0.00").await;
    assert_eq!(accounts(&answer), ["gift-wiatsxpy@A", "gift-6006491234567890@A", "marketing@A"]);
    assert_eq!((answer.status, &answer.json["paid"]), (0, &json!(0)), "{answer:?}");

    let twice = "card,balance\n6006 4913,1.00\n60064913,2.00";
    desk.assert_refuses_text(&command, twice, "line 3: this row is the account gift-60064913@A, as line 2 is").await;

    let sheet = Sheet::new([texts(&["Card"]), vec![formatted(600_012_345_678.0, "0000 0000 0000", "6000 1234 5678")]]);
    desk.assert_reads(&format!("{command} --update"), &sheet, "account", json!(["gift-600012345678@A"]), "").await;
}

#[tokio::test]
async fn a_card_keeps_the_name_under_which_release_0_13_0_has_loaded_it() {
    let (_bank, desk) = bank().await;
    // Release 0.13.0 made these accounts of the first two rows below.
    desk.assert_accepts_text(LOAD, "card,balance\nwiatsxpy,1.00\ncard-6006 4912,2.00").await;

    let file = "card,balance\nwiatsxpy,1.00\n6006 4912,2.00\n4h7c9e2b,4.00\nzszojugq,8.00\n6006 4913,16.00";
    for flags in ["", " --distinct-spellings", " --update"] {
        let answer = desk.read(&format!("{LOAD} --prefix card-{flags}"), file).await;
        let expected = ["wiatsxpy@A", "card-6006-4912@A", "card-4h7c9e2b@A", "card-zszojugq@A", "card-60064913@A"];
        assert_eq!((answer.status, accounts(&answer)), (0, expected.to_vec()), "{answer:?}");
        assert!(answer.said.contains("paxbank transfer wiatsxpy@A card-wiatsxpy@A --all"), "{answer:?}");
    }
    assert_eq!(desk.balance("A").await, 10_000_000 - 3_100);
}

#[tokio::test]
async fn a_card_keeps_its_earlier_name_while_its_home_is_down() {
    let (mut bank, desk) = bank().await;
    desk.assert_accepts_text(LOAD, "card,balance\ncard-6006 4912@C,2.00").await;
    bank.settled().await;
    bank.kill("C").await;

    let answer = desk.read(&format!("{LOAD} --prefix card- --deadline 2s"), "card,balance\n6006 4912@C,2.00").await;
    assert_eq!((answer.status, accounts(&answer)), (3, vec!["card-6006-4912@C"]), "{answer:?}");
    assert_eq!(desk.run("balance A").await.json["total"], 10_000_000 - 200);
}
