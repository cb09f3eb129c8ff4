//! Tests `open FILE --prefix`, and that no card is loaded under two names.

use super::bank;

const LOAD: &str = "open file --home A --from A";

#[tokio::test]
async fn a_prefix_goes_before_card_numbers_only_and_after_the_check_for_totals() {
    let (_bank, desk) = bank().await;
    let command = format!("{LOAD} --prefix gift-");
    desk.assert_refuses_text(&command, "card,balance\n1001,25.00\n1002,25.00\n2 cards,50.00", "is this the sum").await;

    let file = "card,balance\n1001,1.00\n1002@B,1.00\n6004 7110,1.00\nGC-7,1.00\ngift-8,1.00\nsales,1.00\nB,0.00";
    let answer = desk.read(&command, file).await;
    let accounts: Vec<_> = answer.rows().iter().map(|row| row["account"].as_str().unwrap()).collect();
    assert_eq!(accounts, ["gift-1001@A", "gift-1002@B", "gift-6004-7110@A", "gift-GC-7@A", "gift-8@A", "sales@A", "B"]);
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
