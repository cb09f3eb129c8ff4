//! Imported cards at a shop whose till accepts only names with a prefix.

use super::Office;

#[tokio::test]
async fn bare_card_numbers_get_a_warning_and_pay_with_the_prefix_that_it_names() {
    let office = Office::start().await;
    let import = |row: &str, flags: &str| format!("echo {row} | paxbank open - --from A {flags}");
    for flags in ["--dry-run", "--dry-run --prefix gift-", ""] {
        let said = office.ok(&import("1001@A,20", flags)).await;
        assert!(said.contains("no till can charge 1 of") && said.contains("with --prefix card-"), "{said}");
    }
    office.fails(&import("card-1001@A,15", ""), "already loaded as 1001@A").await;

    let said = office.ok(&import("1002@A,20", "--prefix card-")).await;
    assert!(!said.contains("prefix"), "{said}");
    office.until("till transfer card-1002@A sales 5 --reference N-1").await;
}
