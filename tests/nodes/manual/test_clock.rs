//! Tests of the demo's test clock.

use paxos_banking::client::{Client, ClientOptions, Order};
use paxos_banking::types::Amount;
use paxos_banking::wire::wall_clock_ms;
use serde_json::{Value, json};

use crate::common::bank::account;
use crate::common::process::PATIENCE;
use crate::http::requests::Http;
use crate::manual::demo::{Demo, results_ending_with, results_of, results_with};
use crate::manual::recipes::shell;

const DAY_MS: u64 = 24 * 3_600 * 1_000;

/// Returns the results of the commands that follow the `setup`.
async fn results_after(setup: &str, script: &str) -> Vec<Value> {
    let mut results = results_of(&format!("{setup}; {script}")).await;
    results.split_off(setup.split(';').count())
}

#[tokio::test]
async fn a_jump_ends_holds_and_sweeps_cards_before_it_returns() {
    let setup = "open breakage@A; expiry --for 'gift-*' --after 20d --grace 1d --rest-to breakage@A; A B 1 settled; \
        transfer A gift-7@A 50 --open --wait settled; transfer gift-7@A B 5 --at B; hold gift-7@A C 10 --at C";
    let script = "advance 19d; balance breakage@A; holds C; advance 3d; balance breakage@A";
    let [early, before, holds, late, after] = &results_after(setup, script).await[..] else { panic!() };

    assert_eq!((&early["offset_ms"], &late["offset_ms"]), (&json!(19 * DAY_MS), &json!(22 * DAY_MS)));
    assert_eq!((&before["settled"], &holds["holds"]), (&json!(0), &json!([])));
    assert_eq!((&after["settled"], &late["blocked"]), (&json!(45), &json!([])));
}

#[tokio::test]
async fn a_card_that_an_offline_site_has_extended_keeps_its_money_through_a_weekend() {
    let setup = "open breakage@A; expiry --for 'gift-*' --after 1d --rest-to breakage@A; \
        transfer A gift-7@A 50 --open --wait settled; settle; partition C; \
        expire gift-7@A --on 2999-03-31 --at C --wait local; advance 4d; heal; advance 40d";
    let [card] = &results_after(setup, "balance gift-7@A --read fresh").await[..] else { panic!() };
    assert_eq!(card["can_spend"], 50, "{card}");
}

#[tokio::test]
async fn one_jump_makes_one_refill_and_lists_those_that_are_blocked() {
    let setup = "open plan@B; open plans@B; B plans@B 10; refill plan@B --to 10 --from plans@B --every day; plan@B C 4";
    let script = "advance 5d; B plans@B 50; advance 0s; balance plan@B; plan@B C 7; advance 1mo; balance plans@B";
    let [empty, _, funded, plan, _, _, source] = &results_after(setup, script).await[..] else { panic!() };

    let reason = "its payer has insufficient funds";
    let blocked = json!([{ "account": "plan@B", "due": "refill", "code": "source_empty", "message": reason }]);
    assert_eq!((&empty["blocked"], &funded["blocked"]), (&blocked, &json!([])));
    assert_eq!((&plan["settled"], &source["settled"]), (&json!(10), &json!(50 - 4 - 7)));
}

#[tokio::test]
async fn twelve_jumps_of_a_month_make_twelve_refills_from_31_january() {
    let temporary = tempfile::tempdir().unwrap();
    let keep = ["--keep", temporary.path().to_str().unwrap()];
    let start: jiff::Timestamp = "2101-01-31T12:00:00Z".parse().unwrap();
    let ahead_ms = start.as_millisecond().cast_unsigned() - wall_clock_ms();
    let month = "plan@B C 1; advance 1mo; advance 1m;";

    // The demo restarts on 28 February.
    let setup = format!("advance {ahead_ms}ms; open plan@B; refill plan@B --to 10 --from B --every month; {month}");
    results_with(&keep, &setup).await;
    let results = results_with(&keep, &format!("{} balance B; advance 1d; advance 1mo", month.repeat(11))).await;

    let [.., source, _, later] = &results[..] else { panic!() };
    assert_eq!(source["settled"], 100 - 10 - 12);
    for (jump, date) in [(&results[1], "2101-03-31"), (&results[31], "2102-01-31"), (later, "2102-03-01")] {
        assert!(jump["now"].as_str().unwrap().starts_with(date), "{jump}");
    }
}

#[tokio::test]
async fn without_a_quorum_only_the_time_moves() {
    let setup = "open plan@C; refill plan@C --to 10 --from C --every day; plan@C A 4; partition C";
    let script = "advance 2d; balance plan@C; kill A; advance 1d; revive A; heal; advance 0s; balance plan@C";
    let [offline, before, _, stalled, _, _, healed, after] = &results_after(setup, script).await[..] else { panic!() };

    assert_eq!((&offline["not_heard"], &before["spendable"]), (&json!(["C"]), &json!(6)));
    assert_eq!((&stalled["not_heard"], &stalled["offset_ms"]), (&json!(["A", "B", "C"]), &json!(3 * DAY_MS)));
    assert_eq!((&healed["not_heard"], &after["settled"]), (&json!([]), &json!(10)));
}

#[tokio::test]
async fn a_sweep_that_has_waited_for_a_site_is_made_right_after_it_is_back() {
    let setup = "open rest@A; expiry --for 'gift-*' --after 30d --renew --grace 1d --rest-to rest@A; \
        transfer A gift-7@A 50 --open --wait settled; partition C";
    let script = "advance 40d; heal; advance 0s; balance rest@A";
    let [offline, _, healed, rest] = &results_after(setup, script).await[..] else { panic!() };

    assert_eq!(offline["blocked"][0]["code"], "site_not_heard");
    assert_eq!((&healed["blocked"], &rest["settled"]), (&json!([]), &json!(50)));
}

#[tokio::test]
async fn a_site_without_a_vote_follows_the_jump_at_once() {
    let setup = "open plan@C; refill plan@C --to 10 --from C --every day; members voters A --deadline 30s; \
        transfer plan@C B 4 --wait settled --deadline 30s";
    let results = results_after(setup, "advance 2d; balance plan@C").await;
    assert_eq!(results[1]["settled"], 10, "{results:?}");
}

#[tokio::test]
async fn kept_stores_continue_from_their_time() {
    let temporary = tempfile::tempdir().unwrap();
    let keep = ["--keep", temporary.path().to_str().unwrap()];

    results_with(&keep, "advance 31d").await;
    assert_eq!(results_with(&keep, "advance 1day").await[0]["offset_ms"], json!(32 * DAY_MS));
}

#[tokio::test]
async fn clients_in_other_processes_use_the_time_of_the_demo() {
    let temporary = tempfile::tempdir().unwrap();
    let demo = Demo::start(temporary.path(), &[]).await;
    let http = Http { at: demo.url.clone(), more: Vec::new() };
    let connect = || Client::new(demo.nodes.split(','), ClientOptions::default()).unwrap();
    let connected = connect();
    connected.status().await.unwrap();

    let later_ms = wall_clock_ms() + 31 * DAY_MS;
    assert_eq!(http.post("/v1/demo/advance", &json!({ "by": "31d" })).await.0, 200);

    // By the machine's clock, the default end of each hold would be over, and the site would refuse it.
    let hold = Order::hold(account("A"), account("B"), Amount::new(1)).within(PATIENCE);
    for client in [connected, connect()] {
        let receipt = client.send(&hold).await.unwrap();
        assert_eq!(receipt.code(), None);
        assert!(client.new_id().unix_ms() >= later_ms);
    }

    let script = "paxbank hold A B 1 && paxbank doctor";
    let output = shell(script, temporary.path(), &[("PAXBANK_NODES", &demo.nodes)]).await;
    assert!(String::from_utf8_lossy(&output.stdout).contains("problems: 0, warnings: 0"), "{output:?}");

    let (status, held) =
        http.post("/v1/holds", &json!({ "from": "A", "to": "B", "amount": 1, "reference": "R-1" })).await;
    assert!(status == 200 && held["until_ms"].as_u64() > Some(later_ms), "{held}");
}

#[tokio::test]
async fn the_route_only_moves_forward_and_responses_report_the_offset() {
    let temporary = tempfile::tempdir().unwrap();
    let demo = Demo::start(temporary.path(), &[]).await;
    let http = Http { at: demo.url.clone(), more: Vec::new() };
    let headers = async || http.ask("/readyz", &["--head"]).await.1.as_str().unwrap().to_lowercase();

    for by in ["-1d", "31", "1.5d", "d", "1001y", "99999999999999999999s"] {
        let (status, response) = http.post("/v1/demo/advance", &json!({ "by": by })).await;
        assert_eq!((status, &response["error"]["code"]), (400, &json!("usage")), "{by}");
    }
    assert!(!headers().await.contains("paxbank-clock-offset"));

    let (_, advanced) = http.post("/v1/demo/advance", &json!({ "by": "100y" })).await;
    let year = &advanced["now"].as_str().unwrap()[..4];
    let headers = headers().await;
    assert!(headers.contains(&format!("paxbank-clock-offset: {}\r", advanced["offset_ms"])), "{headers}");
    assert!(headers.lines().any(|line| line.starts_with("date:") && line.contains(year)), "{headers}");
}

#[tokio::test]
async fn a_demo_grants_overdrafts_and_lends_in_any_unit() {
    let flags = ["--overdraft", "card:*@*=300", "--advance", "float=500", "--advance", "pts-float=40"];
    let points = "unit PTS:0 --for pts-* --yes; open pts-float@C; open pts-bob@A; open pts-shop@C; \
                  supply 1000 --at pts-float@C; transfer pts-float@C pts-bob@A 100 --wait settled; settle";
    let script = format!(
        "{points}; transfer card:ann@A A 350 --till A; partition C; transfer pts-bob@A pts-shop@C 40 --till C; \
         heal; debts float@A"
    );
    let results = results_with(&flags, &script).await;

    let debts = results.last().unwrap();
    assert_eq!([&debts["owed"], &debts["limit"]], [300, 500], "{debts}");
}

#[tokio::test]
async fn a_kept_demo_continues_with_other_limits() {
    let directory = tempfile::tempdir().unwrap();
    let keep = ["--keep", directory.path().to_str().unwrap()];
    results_with(&[&keep[..], &["--overdraft", "card:*@*=10"]].concat(), "A B 5 settled").await;

    assert_eq!(results_with(&keep, "balance B").await[0]["total"], 105);
}

#[tokio::test]
async fn a_refund_to_an_expired_lost_card_advises_extending_its_replacement_without_naming_it() {
    let setup = "open breakage@A; expiry --for 'gift-*' --after 20d --grace 30d --rest-to breakage@A; A B 1 settled; \
        transfer A gift-1@A 50 --open --wait settled; transfer gift-1@A B 20 --reference order --wait settled; \
        open gift-2@A; open gift-3@A; replace gift-1@A gift-2@A; replace gift-2@A gift-3@A; advance 25d";
    let script = "refund order --reference 1; transfer B gift-1@A 5; transfer B gift-3@A 5; \
        expire gift-3@A --on 2999-01-01; replace gift-1@A gift-2@A; refund order --reference 2 --wait settled";
    let results = results_ending_with(1, &[], &format!("{setup}; {script}")).await;
    let [.., refund, load, of_new, _, repeat, later] = &results[..] else { panic!() };

    let advice = "gift-1@A has expired, and so has the card that replaced it. Extend the card that replaced it with \
        paxbank expire.";
    assert_eq!([&refund["reason"]["message"], &load["reason"]["message"]], [advice; 2]);
    assert!(!refund.to_string().contains("gift-3"), "{refund}");
    assert_eq!(of_new["reason"]["message"], "gift-3@A has expired. Extend it with paxbank expire.");
    assert_eq!([&repeat["outcome"], &later["outcome"]], ["approved"; 2], "{repeat} {later}");
}
