//! Imported cards at a shop whose till accepts only names with a prefix.

use paxos_banking::access::identity::Fingerprint;

use super::Office;

#[tokio::test]
async fn bare_card_numbers_stop_an_import_and_pay_with_the_prefix_that_it_names() {
    let office = Office::start().await;
    let import = |row: &str, flags: &str| format!("echo {row} | paxbank open - --from A {flags}");
    office.fails(&import("1001@A,20", ""), "no till can charge 1 of").await;
    for flags in ["--dry-run", "--dry-run --prefix gift-", "--yes"] {
        let said = office.ok(&import("1001@A,20", flags)).await;
        assert!(said.contains("no till can charge 1 of") && said.contains("with --prefix card-"), "{said}");
    }
    office.ok(&import("1001@A,20", "")).await;
    office.fails(&import("card-1001@A,15", ""), "already loaded as 1001@A").await;

    let said = office.ok(&import("1002@A,20", "--prefix card-")).await;
    assert!(!said.contains("prefix"), "{said}");
    office.until("till transfer card-1002@A sales 5 --reference N-1").await;
}

#[tokio::test]
async fn a_second_series_loads_beside_the_prefix_of_the_tills_unless_most_amounts_match() {
    let office = Office::start().await;
    let import = |rows: &str, flags: &str| format!("printf '%s\\n' {rows} | paxbank open - --from A --home A {flags}");
    // The office has already sold these three cards.
    office.ok(&import("1,11 2,23 3,37", "--prefix card- --load-anyway")).await;

    office.fails(&import("1,11 2,23 3,38", "--prefix card-south-"), "already loaded as card-1@A").await;
    office.fails(&import("1,12 2,24 3,38", ""), "already loaded as card-1@A").await;

    office.fails(&import("1,11 2,24 3,38", "--prefix card-south-"), "may be the same card").await;
    let said = office.ok(&import("1,11 2,24 3,38", "--prefix card-south- --yes")).await;
    assert!(said.contains("may be the same card") && said.contains("3 loaded with 73"), "{said}");
}

/// Starts the node A alone, with a client that may open and load all accounts, but read only their payer.
async fn office_with_importer() -> Office {
    let fingerprint = Fingerprint::of(b"pxb_of_the_importer");
    let mut office = Office::with_keys().await;
    let rights = format!(
        "'[client.importer]' 'tokens = [\"{fingerprint}\"]' 'debit = [\"A\"]' 'open = [\"*@*\"]' \
         'schedule = [\"gift-*@*\"]'"
    );
    office.ok(&format!("printf '%s\\n' {rights} >> keys/access.toml")).await;
    let flags = "--id A --opening 10000 --peer-listen 127.0.0.1:0 --client-listen 127.0.0.1:0 --identity keys/A.pem \
                 --access keys/access.toml --store redb:A";
    office.run("A", flags).await;
    office
}

#[tokio::test]
async fn a_client_that_may_not_read_a_dead_card_is_told_to_check_it() {
    let office = office_with_importer().await;
    office.until("paxbank open card-1@A --wait settled").await;

    let import = "printf '%s\\n' card,balance,status card-1,50,blocked card-2,7,active \
                  | PAXBANK_TOKEN=pxb_of_the_importer paxbank open - --from A 2> warnings \
                  && grep 'cannot check 1 account (card-1@A)' warnings";
    office.ok(import).await;
}

#[tokio::test]
async fn a_blank_card_is_not_loaded_if_its_date_cannot_be_set() {
    let office = office_with_importer().await;
    office.until("paxbank open rest@A --wait settled").await;
    let blank_card = "paxbank expiry --for 'gift-*' --rest-to rest@A --after 30d --packs
        paxbank open gift-blank@A --wait settled";
    office.ok(blank_card).await;

    // This client cannot see that the card has packs, so it sends a date, which the bank refuses.
    let import = "printf '%s\\n' card,balance,expires gift-blank,50,2099-03-31 gift-new,7,2099-03-31 \
                  | PAXBANK_TOKEN=pxb_of_the_importer paxbank open - --from A --yes";
    office.fails(import, "gift-blank@A  not loaded, because its expiry date could not be set").await;
    for (card, total) in [("gift-blank@A", 0), ("gift-new@A", 7)] {
        office.ok(&format!("paxbank balance {card} --read fresh --output json | jq -e '.total == {total}'")).await;
    }
}

#[tokio::test]
async fn a_client_that_may_read_only_the_payer_is_warned_and_still_finds_earlier_loads() {
    let office = office_with_importer().await;
    office.until("echo wiatsxpy,7 | paxbank open - --from A").await;
    office.ok("paxbank transfer A sold@A 3 --open --wait settled").await;

    let import = |rows: &str, flags: &str| {
        format!("printf '%s\\n' {rows} | PAXBANK_TOKEN=pxb_of_the_importer paxbank open - --from A {flags}")
    };
    let said = office.ok(&import("wiatsxpy,7 4h7c9e2b,20 zszojugq,11", "--prefix card-")).await;
    assert!(said.contains("you may not read all accounts"), "{said}");
    assert!(said.contains("2 loaded with 31 in all, 1 loaded before"), "{said}");

    // This client cannot see the money of an account.
    assert!(office.ok(&import("sold,3", "")).await.contains("1 loaded with 3"));

    office.ok(&import("1001,5", "")).await;
    office.fails(&import("1001,5", "--prefix card-"), "already loaded as 1001@A").await;
}
