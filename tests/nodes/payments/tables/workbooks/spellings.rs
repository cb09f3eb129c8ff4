//! Tests that a number has one spelling, and that the ledger's other spellings of it stop a file.

use serde_json::json;

use super::writer::{Sheet, formatted, text, texts};
use super::{OPEN, RUN, bank, invoice};

fn payment(to: &str, reference: &str) -> String {
    format!("from;to;amount;reference\nA;{to};12.50;{reference}")
}

#[tokio::test]
async fn a_number_keeps_its_padding_and_its_text_in_every_layout() {
    let (_bank, desk) = bank().await;
    for (format, shown, expected) in [
        ("#,##0", "100.123", "100123"),
        ("#,##0.00", "100\u{a0}123,00", "100123"),
        ("\"gift-\"0,000,000", "gift-0’100’123", "gift-0100123"),
    ] {
        let cell = formatted(100_123.0, format, shown);
        desk.assert_reads(RUN, &invoice(cell.clone()), "reference", json!([expected]), "").await;

        for header in [&["Card"][..], &["Card", "Note"]] {
            let sheet = Sheet::new([texts(header), vec![cell.clone()]]);
            desk.assert_reads(OPEN, &sheet, "account", json!([format!("{expected}@A")]), "").await;
        }
    }
}

#[tokio::test]
async fn an_invoice_is_not_paid_again_under_another_spelling() {
    let (mut bank, desk) = bank().await;
    desk.assert_accepts_text("run file", &payment("B", "'100,123")).await;
    desk.assert_accepts_text("run file", &payment("B", "R-1,001")).await;
    bank.settled().await;

    let said = "line 2: this row was already paid to B with the reference \"100,123\"";
    for spelling in ["100123", "00100123", "100.123"] {
        desk.assert_refuses_text("run file", &payment("B", spelling), said).await;
    }
    desk.assert_refuses("run file", &invoice(formatted(100_123.0, "#,##0", "100,123")), said).await;
    desk.assert_refuses("run file", &invoice(formatted(1_001.0, "\"R-\"#,##0", "R-1,001")), "R-1,001").await;
    desk.assert_accepts_text("run file", &payment("B", "'100,123")).await;
    assert_eq!(desk.balance("A").await, 10_000_000 - 2_500);

    desk.assert_accepts_text("run file", &payment("C", "0100123")).await;
    desk.assert_accepts_text("run file --distinct-spellings", &payment("B", "100123")).await;
    desk.assert_accepts_text("run file", &payment("B", "100123")).await;
    assert_eq!(desk.balance("A").await, 10_000_000 - 5_000);

    // Without a quorum, the first payment stays unsettled.
    bank.kill("B").await;
    bank.kill("C").await;
    desk.assert_accepts_text("run file", &payment("B", "000571")).await;
    desk.assert_refuses_text("run file", &payment("B", "571"), "with the reference \"000571\"").await;
}

#[tokio::test]
async fn a_card_gets_no_twin_even_from_a_row_that_only_has_a_date() {
    let (bank, desk) = bank().await;
    let open = "open file --home A --from A --update";
    let loaded = "card;balance\n600012345678;1.50\n100,123;1.50\n200.123;1.50\ngift-1,001;1.50\n007;1.50\n7;1.50";
    for _ in 0..2 {
        desk.assert_accepts_text(open, loaded).await;
    }
    bank.settled().await;

    for (cell, twin) in [
        (formatted(600_012_345_678.0, "0000 0000 0000", "6000 1234 5678"), "600012345678@A"),
        (formatted(1_001.0, "\"gift-\"#,##0", "gift-1,001"), "gift-1-001@A"),
        (text("100123"), "100-123@A"),
        (text("200123"), "200.123@A"),
        (text("7"), "007@A"),
    ] {
        let dates = Sheet::new([texts(&["Card", "Expires"]), vec![cell, text("2088-03-30")]]);
        desk.assert_refuses(open, &dates, &format!("the ledger already has {twin}")).await;
    }
    let many: String = (100_000..100_200).map(|card| format!("{card};1.50\n")).collect();
    desk.assert_refuses_text(open, &many, "line 124: this row names 100123@A").await;

    // An empty twin does not block the real card.
    desk.assert_accepts_text(&format!("{open} --distinct-spellings"), "100123;0").await;
    desk.assert_accepts_text(open, "'100-123;1.50").await;
    assert_eq!(desk.balance("A").await, 10_000_000 - 900);
}

#[tokio::test]
async fn a_card_is_not_loaded_without_its_full_number() {
    let desk = super::Desk::without_bank();
    let genesis = "genesis file --nodes A";
    let untitled = ",customer,balance\n6004711,Anna,25\n6009920,Bert,12";
    for (file, said) in [
        (untitled, "line 2: column 1 has no title, and \"6004711\" does not count the rows"),
        ("Unnamed: 0,customer,balance\n1,Anna,25\n17,Bert,12", "line 3: column 1 has no title"),
        (",customer,balance\n6004711600471160,Anna,25", "Give that column a title"),
        ("card,balance\n****1234,25", "line 2: \"****1234\" is a masked number"),
        ("XXXX-XXXX-5678@A,25", "line 1: \"XXXX-XXXX-5678@A\" is a masked number"),
    ] {
        desk.assert_refuses_text(genesis, file, said).await;
    }

    for (flags, file, expected) in [
        ("", ",customer,balance\n0,Anna,25\n1,Bert,12", "\"Bert@A\" = 12"),
        ("", ",customer,balance\n1,Anna,25\n2,Subtotal,25\n3,Bert,12\n4,Total,37", "\"Bert@A\" = 12"),
        ("", ",card,balance\n6004711,gift-1,25", "\"gift-1@A\" = 25"),
        (" --column account=customer", untitled, "\"Bert@A\" = 12"),
        ("", &format!("card{untitled}"), "\"6009920@A\" = 12"),
        ("", "card,balance\n'XXXX-5678,25", "\"XXXX-5678@A\" = 25"),
    ] {
        let answer = desk.read(&format!("{genesis}{flags}"), file).await;
        assert!(answer.json["genesis"].as_str().is_some_and(|text| text.contains(expected)), "{file}: {answer:?}");
    }
}

#[tokio::test]
async fn card_numbers_with_thousands_points_are_accepted_only_if_the_ledger_has_them() {
    let (_bank, desk) = bank().await;
    let load = "open file --home A --from A";
    let cards = "card;balance\n6.004.711;12,00\n6.004.712;20,00";
    desk.assert_refuses_text(load, cards, "Write 6004711 in").await;

    desk.assert_accepts_text(load, &cards.replace('\n', "\n'")).await;
    desk.assert_accepts_text(load, cards).await;
    desk.assert_refuses_text(load, &format!("{cards}\n6.004.713;1,00"), "line 4: \"6.004.713\" has points").await;
    assert_eq!(desk.balance("6.004.711@A").await, 1_200);
}
