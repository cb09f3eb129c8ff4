//! A shop whose sales wait for its limit, as head office and its till see it (T7).

use super::{Office, VOTERS};

const REPORT: &str = "report --from 2026-01-01 --to 2099-01-01 --output json";

#[tokio::test]
async fn t7_reports_refusals_and_freezes_know_that_the_sales_of_a_shop_wait() {
    let office = Office::start().await;
    let day = "paxbank open card-4@north --wait settled; paxbank transfer A card-4@north 50 --wait settled
        till transfer card-1@A sales@north 150 --at north --alone --wait settled
        till transfer card-2@A sales@north 150 --at north --alone";
    office.ok(day).await;
    let names_north = r#"jq -e '.incomplete | .waiting == ["north"] and .not_heard == ["north"]'"#;
    for voter in VOTERS {
        let address = &office.nodes[voter].client_address;
        office.until(&format!("paxbank payments --unsettled --nodes {address} --output json | {names_north}")).await;
    }
    office.until(&format!("paxbank {REPORT} | {names_north}")).await;
    office.until("till payments --unsettled 2>&1 | grep 'entries of north wait for its limits'").await;

    let why = "entries of north wait for its limits";
    office.until(&format!("till transfer card-3@A sales@north 10 --at north --alone 2>&1 | grep '{why}'")).await;
    office.fails("paxbank transfer card-4@north B 10 --at B --alone", why).await;

    // The till's freeze stays in the log of its shop, and says so. That of head office does not.
    office.ok("till freeze card-3@A --wait local --output json | jq -e '.not_heard == [\"A\", \"B\", \"C\"]'").await;
    office.ok("paxbank freeze card-4@north --deadline 30s --output json | jq -e '.height > 0'").await;
    office.until("till transfer card-4@north sales@north 1 2>&1 | grep frozen").await;

    office.edit("daily = [\"200\"]", "daily = 500");
    office.until(&format!("paxbank {REPORT} | jq -e '.incomplete == null'")).await;
}

const SHOP: &str = "--config north.toml --client-listen 127.0.0.1:0";

/// Starts the only voter A, and a shop with 90 that sells for 80 and may settle 50. Returns the flags of A that a
/// restore keeps. The backup is older than the sales.
async fn sell_above_the_limit(office: &mut Office) -> String {
    let voter = format!(
        "--id A --peer-listen 127.0.0.1:{} --client-listen 127.0.0.1:0 --identity keys/A.pem --access keys/access.toml
        --store redb:A",
        crate::common::ports::free_port()
    );
    office.run("A", &format!("{voter} --opening 100")).await;
    office.until("paxbank members voters A").await;
    office.ok("paxbank invite keys north --daily 50").await;
    office.run("north", SHOP).await;
    let day = "paxbank members add north --deadline 50s; paxbank open north; paxbank transfer A north 90 --wait settled
        paxbank export bank.jsonl; paxbank transfer north A 40; paxbank transfer north A 40";
    office.ok(day).await;
    office.until("paxbank status | grep '1 waiting'").await;
    voter
}

#[tokio::test]
async fn t7_a_single_voter_remembers_the_waiting_sales_of_a_shop_that_is_off() {
    let mut office = Office::with_keys().await;
    let voter = sell_above_the_limit(&mut office).await;
    office.nodes.remove("north").unwrap().terminate().await;
    office.nodes.remove("A").unwrap().terminate().await;
    office.run("A", &format!("{voter} --opening 100")).await;
    office.until("paxbank settle").await;
    office.fails("paxbank members remove north --heir A --yes", "wait for its limits").await;
    office.ok("paxbank members remove north --heir A --stolen --yes --deadline 50s").await;
    office.until(&format!("paxbank {REPORT} | jq -e '.incomplete == null'")).await;
}

#[tokio::test]
async fn b8_a_returning_shop_sells_after_a_restart_while_its_entries_wait() {
    let mut office = Office::with_keys().await;
    let voter = sell_above_the_limit(&mut office).await;
    office.nodes.remove("A").unwrap().kill().await;
    office.ok("rm -r A; paxbank restore bank.jsonl --continue --voters A --out restored.jsonl").await;
    office.run("A", &format!("{voter} --restored restored.jsonl")).await;
    office.until("paxbank members replace north --yes --deadline 2s || true; paxbank status | grep '1 waiting'").await;
    office.nodes.remove("north").unwrap().kill().await;
    office.run("north", SHOP).await;
    office.until("paxbank transfer north A 10 --reference after --deadline 3s").await;
}

#[tokio::test]
async fn v11_a_period_that_has_ended_is_complete_while_a_limited_site_is_connected() {
    let office = Office::start().await;
    office.ok("till transfer card-1@A sales@north 5 --wait settled").await;

    // The period must end after the shop's admission, which gives it a first mark.
    office.ok("sleep 1; date -u +%FT%TZ > end").await;
    office.until("paxbank report --from 2020-01-01 --to $(cat end)").await;
}

#[tokio::test]
async fn q3_head_office_refunds_a_sale_that_a_voter_has_paid_to_a_limited_site() {
    let office = Office::start().await;
    office.ok("paxbank transfer card-1@A sales@north 5 --reference web-1").await;
    office.ok("paxbank refund web-1 --reference back-1 --deadline 30s").await;
}

#[tokio::test]
async fn t4_a_retry_at_head_office_reports_the_refund_of_a_limited_site() {
    let office = Office::start().await;
    let sale = "paxbank transfer card-1@A sales@north 5 --output json";

    for (reference, id) in [("--reference web-1", ""), ("", "--id $(cat id)")] {
        office.ok(&format!("{sale} {reference} --wait settled | jq -r .id > id")).await;
        office.ok("paxbank refund $(cat id) 2 --reference back-$(cat id) --deadline 30s").await;
        office.until(&format!("{sale} {reference} {id} > retry; jq -e '.kept_may_be_outdated != true' retry")).await;
        office.ok("jq -e '.kept == 3' retry").await;
    }
}
