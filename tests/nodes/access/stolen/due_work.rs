//! Ends and refills at a limited site (E2, E6, E7).

use super::{Duration, Instant, Office, PATIENCE, sleep};

pub(super) fn has(account: &str, total: u64) -> String {
    format!("paxbank balance {account} --output json | jq -e '.total == {total}'")
}

#[tokio::test]
async fn e7_a_limited_shop_sweeps_beyond_its_limit_and_diverts_no_refill() {
    let office = Office::start().await;
    office.edit("\"supply\"]", "\"supply\", \"schedule\"]");
    let cards = "paxbank open rest@B --wait settled; paxbank expiry --for 'card-*' --rest-to rest@B --grace 0s
        paxbank open card-4@north --wait settled; paxbank transfer A card-4@north 900 --wait settled
        till transfer card-1@A sales@north 10 --at north --wait settled";
    office.ok(cards).await;
    office.until("paxbank expire card-1@A --on 2020-01-01").await;
    office.until("{ paxbank expire card-4@north --never --at north || true; } | grep 'limits of this site'").await;
    office.ok("paxbank expire card-4@north --on 2020-01-01").await;
    office.until(&has("rest@B", 290 + 900)).await;
    for card in ["card-1@A", "card-4@north"] {
        office.fails(&format!("till transfer {card} sales@north 1 --at north --alone"), "expired").await;
    }
    office.ok("till transfer card-2@A sales@north 20 --at north --wait settled").await;
    office.until("paxbank status | grep 'north has used 30 of 200'").await;

    let plan = "paxbank open card-5@A --wait settled; paxbank open card-6@A --wait settled
        paxbank refill card-5@A --to 40 --from A --every year; paxbank settle";
    office.ok(plan).await;
    office.until("{ till replace card-5@A card-6@A || true; } | grep 'repeat this replacement at head office'").await;
    office
        .until("paxbank doctor | grep 'The refill of card-5@A does not follow the card, because only a limited'")
        .await;
    office.ok("paxbank replace card-5@A card-6@A").await;
    office.until("paxbank balance card-6@A --output json | jq -e '.total == 40 and .refill.total == 40'").await;
}

/// Has the limited shop replace a card that never expires by one that lasts two months.
async fn replace_at_the_shop(office: &Office) {
    office.edit("\"supply\"]", "\"supply\", \"schedule\"]");
    let cards = "paxbank open rest@B --wait settled
        paxbank open card-4@north --wait settled; paxbank transfer A card-4@north 30 --wait settled
        paxbank expiry --for 'card-*' --rest-to rest@B --after 2mo --grace 0s; paxbank settle";
    office.ok(cards).await;
    // The block of this sale follows that of the rule, which the shop must know before it opens the new card.
    office.ok("till transfer card-2@A sales@north 1 --at north --wait settled").await;
    office.ok("till open card-5@north --wait settled; till replace card-4@north card-5@north").await;
    office.until(&has("card-5@north", 30)).await;
}

const NEVER_EXPIRES: &str = "paxbank balance card-5@north --output json | jq -e '.total == 30 and .expires_ms == null'";

#[tokio::test]
async fn c10_a_voter_passes_on_the_date_of_a_card_that_a_limited_shop_has_replaced() {
    let office = Office::start().await;
    replace_at_the_shop(&office).await;
    office.until(NEVER_EXPIRES).await;
    office.until("! paxbank doctor | grep card-5").await;

    // The shop's log is not blocked. After a later change, the expired card keeps its money until a person decides.
    office.ok("till transfer card-1@A sales@north 10 --at north --wait settled").await;
    office.until("paxbank expire card-5@north --on 2020-01-01").await;
    office.until("paxbank doctor | grep 'head office: paxbank replace card-4@north card-5@north'").await;
    office.ok("paxbank settle; paxbank replace card-4@north card-5@north").await;
    office.until(NEVER_EXPIRES).await;
    office.until("! paxbank doctor | grep card-5").await;
}

/// Makes the voters forget the limits of the north, and waits until A has read that.
async fn delete_section(office: &Office) {
    let reloads = || office.nodes["A"].log().matches("new credentials are in force").count();
    let (before, began) = (reloads(), Instant::now());
    office.edit("[site.north]", "[site.south]");
    while reloads() == before {
        assert!(began.elapsed() < PATIENCE, "{}", office.nodes["A"].log());
        sleep(Duration::from_millis(50)).await;
    }
}

#[tokio::test]
async fn t6_an_orderly_removal_of_a_limited_shop_lists_its_unconfirmed_replacements_and_a_flag_confirms_them() {
    const REMOVE: &str = "paxbank members remove north --heir A --yes --deadline 50s";
    let mut office = Office::start().await;
    replace_at_the_shop(&office).await;
    office.ok("till open card-6@north --wait settled; till replace card-1@A card-6@north --wait settled").await;
    office.ok("till open card-7@north --wait settled; till replace card-3@A card-7@north --wait settled").await;
    office.ok("paxbank replace card-3@A card-7@north --at B").await;

    // Card 4 is empty, and money waits on card 1.
    office.nodes.remove("north").unwrap().terminate().await;
    let removal = office.ok(REMOVE).await;
    let confirm = "paxbank replace card-1@A card-6@north";
    assert!(removal.contains(confirm) && removal.contains("paxbank replace card-4@north card-5@north"), "{removal}");
    assert!(removal.contains("--heir A --confirm-replacements") && !removal.contains("card-3"), "{removal}");
    office.until(&format!("paxbank doctor | grep 'confirm it: {confirm}'")).await;
    office.ok("paxbank balance card-6@north --output json | jq -e '.total <= 100'").await;

    office.until(confirm).await;
    office.until(&has("card-6@north", 300)).await;

    office.fails(&format!("{REMOVE} --confirm-replacements --stolen"), "cannot be used with").await;
    office.fails("paxbank members remove north --heir A --confirm-replacements", "will be confirmed").await;
    office.ok("paxbank transfer B card-4@north 500 --wait settled; paxbank settle").await;
    office.ok(&has("card-5@north", 30)).await;

    office.ok(&format!("{REMOVE} --confirm-replacements | grep 'replacements: 1 of 1'")).await;
    office.until(&has("card-5@north", 530)).await;
    office.ok(&format!("{REMOVE} --output json | jq -e '.waiting == []'")).await;
}

#[tokio::test]
async fn c19_a_card_with_a_hold_is_reopened_once_the_shop_that_replaced_it_is_removed() {
    let office = Office::start().await;
    let theft = "paxbank hold card-1@A B 5 --wait settled; paxbank hold card-2@A B 5 --wait settled
        till open card-5@north --wait settled; till replace card-1@A card-5@north; till replace card-2@A card-5@north";
    office.ok(theft).await;
    office.ok("paxbank replace card-2@A card-5@north --at B").await;
    office.fails("paxbank reopen card-1@A --yes", "still has debts or holds").await;

    office.ok("paxbank members remove north --heir A --stolen --yes --deadline 50s").await;
    office.until("paxbank reopen card-1@A --yes").await;
    office.fails("paxbank reopen card-2@A --yes", "still has debts or holds").await;
}

#[tokio::test]
async fn t6_no_money_follows_the_replacement_of_a_stolen_shop_whose_section_is_deleted() {
    let mut office = Office::start().await;
    replace_at_the_shop(&office).await;

    // The second removal must not pass for an orderly one.
    office.nodes.remove("north").unwrap().terminate().await;
    office.ok("paxbank members remove north --heir A --stolen --yes --deadline 50s").await;
    office.until("paxbank members remove north --heir A --yes --deadline 50s").await;
    delete_section(&office).await;

    office.ok("paxbank transfer B card-4@north 500 --wait settled; paxbank settle").await;
    let confirm = "paxbank replace card-4@north card-5@north";
    office.until(&format!("paxbank doctor | grep 'confirm it: {confirm}'")).await;
    office.ok(&has("card-5@north", 30)).await;

    office.until(confirm).await;
    office.until(&has("card-5@north", 530)).await;
    office.until("! paxbank doctor | grep card-4").await;
}

#[tokio::test]
async fn reopening_a_replaced_card_asks_without_naming_a_successor_that_the_client_may_not_read() {
    let office = Office::start().await;
    office.ok("paxbank open secret@B --wait settled; paxbank replace card-1@A secret@B --at A; paxbank settle").await;
    office.until("{ till reopen card-1@A 2>&1 || true; } | grep 'card-1@A was replaced by another card'").await;
}

#[tokio::test]
async fn c15_a_client_that_may_not_read_the_new_card_never_gets_its_number() {
    let office = Office::start().await;
    office.ok("paxbank open secret@B --wait settled; paxbank replace card-1@A secret@B --at A; paxbank settle").await;
    let for_office = office.ok("paxbank transfer card-1@A A --all 2>&1 || true").await;
    assert!(for_office.contains("The card was replaced. ") && for_office.contains("is secret@B."), "{for_office}");

    office.until("till balance card-1@A | grep frozen").await;
    let refused = office.ok("till transfer card-1@A sales@north --all --output json || true").await;
    assert!(refused.contains("\"replaced\"") && refused.contains("The card was replaced."), "{refused}");
    let read = office.ok("till balance card-1@A --output json; till statement card-1@A; till payments").await;
    assert!(!refused.contains("secret") && !read.contains("secret"), "{refused} {read}");
}
