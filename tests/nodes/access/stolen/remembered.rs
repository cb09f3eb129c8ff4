//! A shop stays limited although its section of the access file is deleted (T8).

use super::due_work::has;
use super::{Office, VOTERS};
use crate::common::ports::free_address;

const SHOP: &str = "--config north.toml --client-listen 127.0.0.1:0";

/// Starts the only voter A, and lets the shop north replace an empty card. Returns the flags of A.
async fn replace_at_the_shop(office: &mut Office, limits: &str) -> String {
    let voter = format!(
        "--id A --opening 1000 --peer-listen 127.0.0.1:{} --client-listen 127.0.0.1:0 --identity keys/A.pem
        --access keys/access.toml --store redb:A",
        crate::common::ports::free_port()
    );
    office.edit("\"supply\"]", "\"supply\", \"schedule\"]");
    office.run("A", &voter).await;
    office.until("paxbank members voters A").await;
    office.ok(&format!("paxbank invite keys north {limits}")).await;
    office.run("north", SHOP).await;

    let card = "paxbank members add north --deadline 50s; paxbank open rest@A --wait settled
        paxbank expiry --for 'card-*' --rest-to rest@A --after 3y; paxbank open card-1@A --wait settled";
    office.ok(card).await;
    office.ok("paxbank open card-2@north --wait settled").await;
    office.until("paxbank replace card-1@A card-2@north --at north --wait settled").await;
    voter
}

#[tokio::test]
async fn t8_a_shop_stays_limited_after_a_restart_until_it_shows_an_unlimited_certificate() {
    let mut office = Office::with_keys().await;
    let voter = replace_at_the_shop(&mut office, "--daily 200").await;
    office.nodes.remove("north").unwrap().terminate().await;
    office.nodes.remove("A").unwrap().terminate().await;
    office.edit("[site.north]", "[site.south]");
    office.run("A", &voter).await;

    office.until("paxbank transfer A card-1@A 500 --reference top-up --wait settled").await;
    office.until("paxbank doctor | grep 'cards that it replaced: card-1@A'").await;
    office.ok(&has("card-1@A", 500)).await;

    office.ok("paxbank invite keys north --unlimited").await;
    office.run("north", SHOP).await;
    office.until(&has("card-2@north", 500)).await;
}

#[tokio::test]
async fn t8_a_voter_with_a_new_disk_learns_of_a_limited_shop_before_it_forwards_anything() {
    let mut office = Office::with_keys().await;
    let ports = VOTERS.map(|_| free_address());
    let peers = format!("A={},B={},C={}", ports[0], ports[1], ports[2]);
    let [a, b, c] = std::array::from_fn(|index| {
        let (name, port) = (VOTERS[index], &ports[index]);
        format!(
            "--id {name} --opening 1000 --peer {peers} --peer-listen {port} --client-listen 127.0.0.1:0
            --identity keys/{name}.pem --access keys/access.toml --store redb:{name}"
        )
    });
    for (name, flags) in VOTERS.into_iter().zip([&a, &b, &c]) {
        office.run(name, flags).await;
    }
    office.until("paxbank members voters A B C").await;
    office.until("paxbank invite keys north --daily 200").await;
    office.run("north", SHOP).await;
    office.ok("paxbank members add north --deadline 50s; paxbank open card-1@B --wait settled").await;
    office.ok("paxbank open card-2@north --wait settled").await;
    office.until("paxbank replace card-1@B card-2@north --at north --wait settled").await;

    // The money waits at B. With the shop off and its section gone, only the other voters know of its limit.
    office.nodes.remove("north").unwrap().terminate().await;
    office.until("paxbank transfer A card-1@B 500 --reference top-up --wait settled").await;
    office.until(&has("card-1@B", 400)).await;
    office.edit("[site.north]", "[site.south]");
    office.nodes.remove("A").unwrap().terminate().await;
    office.run("A", &a).await;
    office.until("paxbank transfer A C 1 --reference is-back --wait settled").await;

    office.nodes.remove("B").unwrap().kill().await;
    office.run("B", &b.replace("redb:B", "redb:new")).await;
    office.until("paxbank members replace B --yes --deadline 30s").await;
    office.until("paxbank transfer B C 1 --reference is-back --wait settled").await;
    office.ok(&has("card-1@B", 400)).await;
    office.until("paxbank doctor | grep 'cards that it replaced: card-1@B'").await;
}

#[tokio::test]
async fn t8_a_limited_shop_gives_its_part_to_a_voter_if_another_shop_has_replaced_the_card() {
    let mut office = Office::with_keys().await;
    replace_at_the_shop(&mut office, "--unlimited").await;
    office.ok("paxbank invite keys south --daily 5000").await;
    office.run("south", &SHOP.replace("north", "south")).await;
    office.ok("paxbank members add south --deadline 50s; paxbank open sales@south --wait settled").await;

    // The sale brings some of the card's money to the south, which cannot tell that the north has no limits.
    office.ok("paxbank open card-3@A; paxbank transfer A card-3@A 800 --wait settled").await;
    office.until("paxbank transfer card-3@A sales@south 10 --at south --alone --reference sale --wait settled").await;
    office.until("paxbank replace card-3@A card-2@north --at north --wait settled").await;
    office.until(&has("card-2@north", 790)).await;

    let of_south = r#"[.blocks[].entries[] | select(.origin == "south" and .amount > 0) | .to] | unique"#;
    let payees = office.ok(&format!("paxbank chain --output json 2> /dev/null | jq -c '{of_south}'")).await;
    assert_eq!(payees.trim(), r#"["card-3@A","sales@south"]"#);
}

#[tokio::test]
async fn t6_an_orderly_removal_confirms_the_replacements_of_a_shop_that_never_was_limited() {
    let mut office = Office::with_keys().await;
    replace_at_the_shop(&mut office, "--unlimited").await;
    office.ok("paxbank expire card-2@north --on $(date -d '+10 days' +%F) --wait settled").await;
    let date = "paxbank balance card-2@north --output json | jq -e .expires_ms";
    let shortened = office.ok(date).await;
    office.nodes.remove("north").unwrap().terminate().await;

    office.until("{ paxbank members remove north --heir A 2>&1 || true; } | grep 'will be confirmed.*--stolen'").await;
    office.ok("paxbank members remove north --heir A --yes --deadline 50s").await;
    office.ok("paxbank transfer A card-1@A 500 --wait settled").await;
    office.until(&has("card-2@north", 500)).await;
    assert_eq!(office.ok(date).await, shortened, "the confirmation has undone a later change");
}

/// Restores A with an access file that has no section for the north, and pays 500 to the card that the north has
/// replaced. Returns the flags of the restored A.
async fn restore_and_top_up(office: &mut Office, voter: &str) -> String {
    office.ok("paxbank export bank.jsonl").await;
    office.nodes.remove("north").unwrap().terminate().await;
    office.nodes.remove("A").unwrap().kill().await;
    office.ok("sed -i 's/^\\[site.north]/[site.south]/' keys/access.toml").await;
    office.ok("rm -r A; paxbank restore bank.jsonl --continue --voters A --out restored.jsonl").await;

    let restored = voter.replace("--opening 1000", "--restored restored.jsonl");
    office.run("A", &restored).await;
    office.until("paxbank transfer A card-1@A 500 --reference top-up --wait settled").await;
    office.until("paxbank doctor | grep 'cards that it replaced: card-1@A'").await;
    office.ok(&has("card-1@A", 500)).await;
    restored
}

async fn restart_voter(office: &mut Office, flags: &str) {
    office.nodes.remove("A").unwrap().terminate().await;
    office.run("A", flags).await;
    office.until("paxbank transfer A card-1@A 1 --reference after-restart --wait settled").await;
}

#[tokio::test]
async fn t8_a_shop_stays_limited_after_a_restore_with_an_access_file_that_lacks_it() {
    let mut office = Office::with_keys().await;
    let voter = replace_at_the_shop(&mut office, "--daily 200").await;
    let restored = restore_and_top_up(&mut office, &voter).await;
    restart_voter(&mut office, &restored).await;
    office.ok(&format!("paxbank settle; {}", has("card-1@A", 501))).await;

    // With its limits, the shop can return, and half of them is forwarded.
    office.ok("paxbank invite keys north --daily 200").await;
    office.run("north", SHOP).await;
    office.until("paxbank members replace --waiting --yes --deadline 30s | grep 'north is back'").await;
    office.until("paxbank balance card-2@north --output json | jq -e '.total >= 100'").await;
    office.ok("paxbank settle; paxbank balance card-1@A --output json | jq -e '.total >= 300'").await;
}

#[tokio::test]
async fn t8_a_shop_without_limits_counts_as_limited_only_until_it_returns_from_a_restore() {
    let mut office = Office::with_keys().await;
    let voter = replace_at_the_shop(&mut office, "--unlimited").await;
    let restored = restore_and_top_up(&mut office, &voter).await;

    office.run("north", SHOP).await;
    office.until("paxbank members replace --waiting --yes --deadline 30s | grep 'north is back'").await;
    office.until(&has("card-2@north", 500)).await;

    office.nodes.remove("north").unwrap().terminate().await;
    restart_voter(&mut office, &restored).await;
    office.until(&has("card-2@north", 501)).await;
}
