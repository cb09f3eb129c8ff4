//! The replacement of a retail chain's certificate authority, by the manual's steps.

use std::cell::Cell;

use super::Office;
use crate::common::ports::free_address;

#[tokio::test]
async fn a_till_keeps_selling_over_https_while_the_authority_is_replaced() {
    let mut office = Office::with_keys().await;
    let http = free_address();
    office.run_voter("--opening 100000").await;
    office.until("paxbank members voters A").await;
    office.ok(&format!("paxbank invite keys north --http-listen {http}; cp north.toml box.toml")).await;
    office.run_shop("north", "box.toml").await;
    let open = "paxbank members add north --deadline 50s; paxbank open sales@north
        paxbank transfer A card-1@north 10000 --open --wait settled
        cp keys/bank.pem till.pem; cp keys/bank.pem old.pem";
    office.ok(open).await;
    office.until("till balance card-1@north --output json | jq -e '.spendable == 10000'").await;

    let curl = |trusted| format!("curl -sS --fail-with-body --noproxy '*' --cacert {trusted} https://{http}");
    let sales = Cell::new(0);
    let sell = async || {
        sales.set(sales.get() + 1);
        let sale = format!(r#"{{"from": "card-1", "to": "sales", "amount": 1, "reference": "N-{}"}}"#, sales.get());
        let till = "--oauth2-bearer $(cat north.token) --header 'Paxbank-Till: north'";
        office.ok(&format!("{}/v1/transfers {till} --json '{sale}'", curl("till.pem"))).await;
    };
    let sell_until_node_has_its_file = async |node: &str| {
        let at = &office.nodes[node].client_address;
        let shown = format!("openssl s_client -connect {at} < /dev/null 2> /dev/null | openssl x509");
        let is_loaded = format!(r#"test "$({shown})" = "$(openssl x509 < keys/{node}.pem)""#);
        let is_done = Cell::new(false);
        let wait = async {
            office.until(&is_loaded).await;
            is_done.set(true);
        };
        let keep_selling = async {
            while !is_done.get() {
                sell().await;
            }
        };
        futures_util::future::join(wait, keep_selling).await;
    };

    for step in 1..=3 {
        let advice = office.ok("paxbank certs renew keys --authority").await;
        if advice.contains("copy keys/bank.pem") {
            office.ok("cp keys/bank.pem till.pem").await;
        }
        sell_until_node_has_its_file("A").await;
        office.ok("paxbank invite keys --all; cp north.toml box.toml").await;
        sell_until_node_has_its_file("north").await;
        sell().await;

        let (is_old_file_enough, output) = office.shell(&format!("{}/livez", curl("old.pem"))).await;
        assert_eq!(is_old_file_enough, step == 1, "{output}");
    }

    office.ok("test $(grep -c BEGIN till.pem) = 1").await;
    office.until(&format!("paxbank balance sales@north --output json | jq -e '.settled == {}'", sales.get())).await;
}
