//! Tests of pack accounts, in which each load expires on its own date (P1 to P10).

use paxos_banking::client::{Client, ClientOptions, ReadLevel};
use paxos_banking::wire::wall_clock_ms;
use tempfile::TempDir;

use super::*;
use crate::common::bank::account;
use crate::common::commands::{ends, succeeds};
use crate::http::requests::{Http, bank};
use crate::manual::demo::Demo;
use crate::manual::markdown::{blocks_of, page};
use crate::manual::recipes::shell;

/// 1 January 2101, 00:00 in UTC.
const NEW_YEAR_MS: u64 = 4_133_980_800_000;
const DAY_MS: u64 = 86_400_000;

/// A demo whose clock starts at noon on 1 January 2101, so that all dates are known.
struct DatedDemo {
    demo: Demo,
    directory: TempDir,
}

impl DatedDemo {
    async fn start() -> Self {
        Self::start_with(&[]).await
    }

    async fn start_with(flags: &[&str]) -> Self {
        let directory = tempfile::tempdir().unwrap();
        let mut demo = Demo::start(directory.path(), &[&["--opening", "1000"], flags].concat()).await;
        demo.run(&format!("advance {}ms", NEW_YEAR_MS + DAY_MS / 2 - wall_clock_ms())).await.unwrap();
        Self { demo, directory }
    }

    /// Runs commands at the demo's prompt.
    async fn prompt(&mut self, commands: &str) {
        self.demo.run(commands).await.unwrap();
    }

    /// Runs a script in another terminal, and returns its output.
    async fn text(&self, script: &str) -> String {
        let script = format!("set -e\n{script}");
        let output = shell(&script, self.directory.path(), &[("PAXBANK_NODES", &self.demo.nodes)]).await;
        assert!(output.status.success(), "{script}: {output:?}");
        String::from_utf8(output.stdout).unwrap()
    }

    async fn json(&self, command: &str) -> Value {
        serde_json::from_str(&self.text(&format!("paxbank {command} --output json")).await).unwrap()
    }
}

/// Returns one field of each pack in a balance.
fn of_packs(balance: &Value, field: &str) -> Value {
    balance["packs"].as_array().unwrap().iter().map(|pack| pack[field].clone()).collect()
}

#[tokio::test]
async fn each_entrance_shows_the_packs_and_only_the_expired_one_becomes_breakage() {
    let mut demo = DatedDemo::start().await;
    let http = Http { at: demo.demo.url.clone(), more: Vec::new() };
    let rule = json!({ "accounts": "packs-*", "rest_to": "C", "after": "30d", "packs": true });
    assert_eq!(http.post("/v1/expiry", &rule).await.0, 200);
    assert_eq!(http.get("/v1/expiry").await.1["rules"][0]["packs"], true);

    // Bob has spent all of his first pack, so he needs no reminder.
    let first_day = "transfer A packs-ann@A 500 --open; transfer A packs-bob@A 20 --open; transfer packs-bob@A B 20";
    let later = "transfer A packs-ann@A 300; transfer A packs-bob@A 9; transfer packs-ann@A B 150 --at B";
    demo.prompt(&format!("{first_day}; advance 10d; {later}; advance 0s")).await;

    let [first_ms, second_ms] = [31, 41].map(|days| NEW_YEAR_MS + days * DAY_MS);
    let packs = json!([
        { "expires_ms": first_ms, "valid_through": "2101-01-31", "left": 350, "left_text": "350" },
        { "expires_ms": second_ms, "valid_through": "2101-02-10", "left": 300, "left_text": "300" },
    ]);
    let text = demo.text("paxbank balance packs-ann@A").await;
    assert!(text.ends_with("\nPacks: 350 through 2101-01-31, 300 through 2101-02-10.\n"), "{text}");
    assert_eq!(demo.json("balance packs-ann@A").await["packs"], packs);
    assert_eq!(http.get("/v1/accounts/packs-ann@A").await.1["packs"], packs);

    let client = Client::new(demo.demo.nodes.split(','), ClientOptions::default()).unwrap();
    let balance = client.whole_balance(account("packs-ann@A"), ReadLevel::Local, PATIENCE).await.unwrap().told;
    let typed: Vec<_> = balance.packs.unwrap().iter().map(|pack| (pack.expires_ms, pack.left.units())).collect();
    assert_eq!((balance.expires_ms, typed), (None, vec![(Some(first_ms), 350), (Some(second_ms), 300)]));

    // No form of the reminder may suggest that the whole account expires.
    let reminders = "accounts --expires-before 2101-02-05";
    let listed = demo.json(reminders).await["accounts"].take();
    assert_eq!((&listed[0]["packs"], &listed[0]["expires_ms"], &listed[1]), (&packs, &Value::Null, &Value::Null));
    let text = demo.text(&format!("paxbank {reminders}")).await;
    assert!(text.contains("packs: 350 through 2101-01-31, 300 through") && !text.contains("expires"), "{text}");

    // Pack accounts outlast the rule that has opened them.
    for term in ["--after 30d --packs", "--yes"] {
        demo.text(&format!("paxbank expiry --for 'packs-*' --rest-to C {term}")).await;
        let csv = demo.text(&format!("paxbank {reminders} --csv")).await;
        let download = http.get(&format!("/v1/accounts.csv?expires_before_ms={first_ms}")).await.1;
        for table in [&csv, download.as_str().unwrap()] {
            let rows: Vec<_> = table.lines().skip(1).collect();
            assert_eq!(rows, ["packs-ann@A,open,650,0,,0,,350,2101-01-31 23:59:59+00:00"]);
        }
    }

    demo.prompt("advance 21d").await;
    assert_eq!(of_packs(&demo.json("balance packs-ann@A").await, "expired"), json!([true, null]));
    assert_eq!(demo.json(reminders).await["accounts"], json!([]));

    demo.prompt("advance 1d").await;
    assert_eq!(demo.json("balance packs-ann@A").await["packs"], json!([packs[1]]));
    let period = "--from 2101-01-01 --to 2101-12-31";
    let line = demo.json(&format!("report {period} --contains packs-ann")).await["lines"][0].take();
    assert_eq!([&line["credits"], &line["debits"], &line["breakage"]], [800, 150, -350]);
    let journal = demo.text(&format!("paxbank journal {period}")).await;
    assert!(journal.contains(",sweep,packs-ann@A,A,350,"), "{journal}");
    let event = demo.text("paxbank follow --payments --from 1 --count 1 --account C").await;
    let event: Value = serde_json::from_str(&event).unwrap();
    assert_eq!((&event["data"]["due"], &event["data"]["amount"]), (&json!("expired"), &json!(350)));
}

#[tokio::test]
async fn the_recipe_imports_packs_with_their_months_and_leaves_the_real_term() {
    let demo = DatedDemo::start().await;
    let (_, recipe) = blocks_of(page("docs/reference/schedules.md"), "Packs").next().unwrap();
    demo.text(&format!("{recipe}paxbank transfer A packs-ann@A 7")).await;

    let balance = demo.json("balance packs-ann@A").await;
    assert_eq!(of_packs(&balance, "valid_through"), json!(["2101-01-31", "2101-03-31", "2102-01-01"]));
    assert_eq!(of_packs(&balance, "left"), json!([120, 300, 7]));
}

#[tokio::test]
async fn packs_that_are_imported_on_their_last_day_get_one_more() {
    let mut demo = DatedDemo::start().await;
    demo.prompt("advance 30d").await;
    let rule = "paxbank expiry --for 'packs-*' --packs --rest-to B --after";
    demo.text(&format!("{rule} 0d && exit 1\n{rule} 1d\npaxbank transfer A packs-ann@A 7 --open --wait settled")).await;

    assert_eq!(of_packs(&demo.json("balance packs-ann@A").await, "valid_through"), json!(["2101-02-01"]));
}

#[tokio::test]
async fn p9_a_new_card_keeps_the_last_date_of_a_replaced_or_emptied_card() {
    let mut demo = DatedDemo::start().await;
    let rule = |term| format!("paxbank expiry --for 'packs-*' --rest-to C --after {term} --packs --yes");
    demo.text(&rule("3y")).await;
    demo.prompt("transfer A packs-ann@A 500 --open; transfer A packs-bob@A 40 --open; advance 0s").await;
    let sale = demo.json("transfer packs-ann@A B 100 --at B --wait settled").await;

    demo.text(&rule("1y")).await;
    demo.prompt("open packs-new@C; advance 0s; replace packs-ann@A packs-new@C").await;
    demo.prompt("freeze packs-bob@A; transfer packs-bob@A packs-new@C --all; transfer A packs-new@C 7").await;
    demo.text(&format!("paxbank transfer B packs-new@C 60 --for {} --wait settled", sale["id"])).await;

    demo.prompt("advance 0s; advance 400d").await;
    let balance = demo.json("balance packs-new@C").await;
    assert_eq!(
        [of_packs(&balance, "valid_through"), of_packs(&balance, "left")],
        [json!(["2104-01-01"]), json!([500])]
    );
}

#[tokio::test]
async fn p10_a_rule_without_a_term_warns_that_new_loads_never_expire() {
    let bank = Bank::start(Stores::Redb, 1_000).await;
    let warning = async |flags: &str| {
        let output = bank.shell(&format!("paxbank expiry --rest-to C {flags}")).await;
        assert!(output.status.success(), "{output:?}");
        String::from_utf8(output.stderr).unwrap().lines().find(|line| line.contains("no term")).map(str::to_owned)
    };
    for harmless in ["--for 'packs-*' --after 1y --packs", "--for 'pa*'", "--for 'pa*' --grace 2d"] {
        assert_eq!(warning(harmless).await, None, "{harmless}");
    }

    for (accounts, consent) in [("packs-vip-*", ""), ("packs-*", "--yes")] {
        let text = warning(&format!("--for '{accounts}' --grace 1h {consent}")).await.unwrap();
        assert!(text.contains(&format!("new loads into {accounts} will never expire")), "{text}");

        let (_, advice) = text.trim_end_matches('.').split_once("now with ").unwrap();
        assert_eq!(warning(&format!("--for '{accounts}' {advice}")).await, None);
    }
}

#[tokio::test]
async fn e8_the_debt_of_a_swept_pack_account_is_paid_only_out_of_the_sweeps_during_the_loan() {
    let mut demo = DatedDemo::start_with(&["--advance-also", "packs"]).await;
    demo.text("paxbank open rest@A; paxbank expiry --for 'packs-*' --rest-to rest@A --after 10d --packs").await;
    demo.prompt("transfer A packs-ann@A 50 --open; advance 0s; advance 20d").await;

    // Ann borrows 15 against her second pack. She spends 22 of it at her home, which sweeps the other 8.
    demo.prompt("transfer A packs-ann@A 30; advance 0s; partition B").await;
    demo.text("paxbank transfer packs-ann@A B 15 --till B; paxbank transfer packs-ann@A A 22 --till A").await;
    demo.prompt("advance 20d; heal; advance 0s; advance 0s").await;

    let doctor = demo.text("paxbank doctor || true").await;
    assert!(doctor.contains("owe an advance: 1, such as packs-ann@A"), "{doctor}");
    assert_eq!(doctor.matches("wrong clock").count(), 1, "an advance is no wrongly dated pack: {doctor}");
    let repairs = demo.json("expiry --repair --yes").await["repairs"].take();
    assert_eq!([&repairs[0]["finding"], &repairs[1]["finding"]], ["swept_debt", "bad_debt"], "{repairs}");

    demo.prompt("advance 0s").await;
    assert_eq!(demo.json("expiry --repair --yes").await["repaired"], 0);
    assert_eq!(demo.json("balance packs-ann@A").await["owed"], 7);
    assert_eq!(demo.json("balance rest@A").await["total"], 50);
    let doctor = demo.text("paxbank doctor || true").await;
    assert!(doctor.contains("7 that it cannot cover") && !doctor.contains("wrong clock"), "{doctor}");

    demo.prompt("transfer A packs-ann@A 10; advance 0s; advance 0s").await;
    assert!(!demo.text("paxbank doctor || true").await.contains("--repair"));
}

#[tokio::test]
async fn e8_a_second_repair_pays_a_charged_hold_out_of_the_same_sweep() {
    let mut demo = DatedDemo::start_with(&["--advance-also", "holds,packs"]).await;
    demo.text("paxbank open rest@A; paxbank expiry --for 'packs-*' --rest-to rest@A --after 10d --packs").await;
    demo.prompt("transfer A packs-ann@A 30 --open; advance 0s; partition B").await;

    demo.text("paxbank transfer packs-ann@A B 10 --till B").await;
    let hold = demo.json("hold packs-ann@A B 10 --till B --until 2101-06-01").await["id"].take();
    demo.prompt("advance 20d; heal; advance 0s; advance 0s").await;
    assert_eq!(demo.json("expiry --repair --yes").await["repaired"], 1);

    demo.text(&format!("paxbank charge {hold} 10 --till B --wait settled")).await;
    demo.prompt("advance 0s; advance 0s").await;
    assert_eq!(demo.json("expiry --repair --yes").await["repaired"], 1);

    demo.prompt("advance 0s").await;
    assert_eq!(demo.json("balance packs-ann@A").await["owed"], 0);
    assert_eq!(demo.json("balance rest@A").await["total"], 10);
}

#[tokio::test]
async fn e8_a_released_hold_hides_no_sweep_from_the_repair() {
    let mut demo = DatedDemo::start_with(&["--advance-also", "holds,packs"]).await;
    demo.text("paxbank open rest@A; paxbank expiry --for 'packs-*' --rest-to rest@A --after 10d --packs").await;
    demo.prompt("transfer A packs-ann@A 10 --open; advance 0s; advance 8d").await;
    demo.prompt("transfer A packs-ann@A 30; advance 0s; partition B").await;

    // The loan comes before the sweep of the first pack, and the hold after it.
    demo.text("paxbank transfer packs-ann@A B 10 --till B").await;
    demo.prompt("advance 5d").await;
    let hold = demo.json("hold packs-ann@A B 10 --till B").await["id"].take();
    demo.text(&format!("paxbank release {hold} --till B; paxbank transfer packs-ann@A A 30 --till A")).await;
    demo.prompt("heal; advance 0s; advance 0s").await;

    let repairs = demo.json("expiry --repair --yes").await;
    assert_eq!([&repairs["repaired"], &repairs["left"]], [1, 0], "{repairs}");
}

#[tokio::test]
async fn p6_the_sweep_of_a_frozen_pack_account_repays_its_debt() {
    let mut demo = DatedDemo::start_with(&["--advance-also", "packs"]).await;
    demo.text("paxbank open rest@A; paxbank expiry --for 'packs-*' --rest-to rest@A --after 10d --packs").await;
    demo.prompt("transfer A packs-ann@A 50 --open; advance 0s; partition B").await;
    demo.text("paxbank transfer packs-ann@A B 15 --till B; paxbank freeze packs-ann@A --at B --wait local").await;
    demo.prompt("heal; advance 0s; advance 0s").await;
    assert_eq!(demo.json("balance packs-ann@A").await["owed"], 15, "nobody collects from a frozen account");

    demo.prompt("advance 20d; advance 0s; advance 0s").await;
    let ann = demo.json("balance packs-ann@A").await;
    assert_eq!([&ann["total"], &ann["owed"]], [0, 0], "{ann}");
    assert_eq!(demo.json("balance rest@A").await["total"], 35);
}

#[tokio::test]
async fn p10_bad_combinations_are_rejected_and_change_nothing() {
    let bank = bank(1_000, &["A"]).await;
    let http = Http::of(&bank, "A").await;
    run_all(&bank, &["open packs-old@A", "expiry --for gift-* --rest-to C --after 5y --renew"]).await;

    let set = bank.shell("paxbank expiry --for 'packs-*' --rest-to C --after 1y --packs").await;
    let remarks = String::from_utf8(set.stderr).unwrap();
    assert!(remarks.contains("such as packs-old@A, get no packs") && remarks.contains("new prefix"), "{remarks}");

    run_all(&bank, &["transfer A packs-ann@A 50 --open", "transfer A packs-old@A 5"]).await;
    bank.settled().await;
    let state = async || {
        let accounts = succeeds(&bank, "accounts packs-").await["accounts"].take();
        (succeeds(&bank, "expiry").await["rules"].take(), accounts)
    };
    let before = state().await;
    assert_eq!((of_packs(&before.1[0], "left"), &before.1[1]["packs"]), (json!([50]), &Value::Null));

    for (command, reason) in [
        ("expiry --for new-* --rest-to C --packs", "--after"),
        ("expiry --for new-* --rest-to C --after 1y --packs --renew", "--renew"),
        ("expiry --for packs-* --rest-to C --after 2y", "keep packs"),
        ("expiry --for packs-* --rest-to C --after 2y --yes", "keep packs"),
        ("expiry --for gift-new-* --rest-to C --after 1y --packs", "new prefix"),
        ("expiry --for new-* --rest-to packs-ann@A", "has packs"),
        ("supply 5 --at packs-ann@A", "has packs"),
    ] {
        let output = bank.paxbank(&command.split(' ').collect::<Vec<_>>()).await;
        let error = String::from_utf8(output.stderr).unwrap();
        assert!(output.status.code() == Some(2) && error.contains(reason), "{command}: {error}");
    }
    for command in ["expire packs-ann@A --on 2099-01-01", "refill packs-ann@A --to 90 --from A --every day"] {
        assert_eq!(ends(&bank, 1, command).await["reason"]["code"], "has_packs");
    }
    for (rule, reason) in [
        (json!({ "accounts": "new-*", "rest_to": "C", "packs": true }), "needs a term"),
        (json!({ "accounts": "new-*", "rest_to": "C", "after": "1y", "packs": true, "renew": true }), "both"),
    ] {
        let (status, answer) = http.post("/v1/expiry", &rule).await;
        assert!(status == 400 && answer.to_string().contains(reason), "{rule}: {status} {answer}");
    }

    bank.settled().await;
    assert_eq!(state().await, before);
}

#[tokio::test]
async fn p12_a_rejected_rule_leaves_the_format_level_as_it_is() {
    let bank = Bank::start(Stores::Redb, 1_000).await;
    let level = async || succeeds(&bank, "status").await["nodes"]["A"]["level"].as_u64().unwrap();
    let before = level().await;
    assert!(before < 10, "{before}");

    let rejected = bank.shell("paxbank expiry --for 'gift-*' --rest-to nobody@C --after 1y --packs --yes").await;
    assert_eq!(rejected.status.code(), Some(1));

    bank.settled().await;
    assert_eq!(level().await, before);
}

#[tokio::test]
async fn p5_a_refund_takes_back_its_own_pack_after_a_restart_and_at_another_site() {
    let mut bank = Bank::start(Stores::Redb, 1_000).await;
    for (term, amount) in [("1y", 100), ("2y", 200), ("3y", 300)] {
        let rule = format!("expiry --for packs-* --rest-to C --after {term} --packs");
        let load = format!("transfer A packs-ann@A {amount} --reference pack-{term} --wait settled");
        run_all(&bank, &[&rule, "open packs-ann@A --reference sign-up", &load]).await;
    }
    bank.settled().await;
    bank.kill("A").await;
    bank.run("A").await;
    bank.all_ready().await;

    // An ordinary payment would use the first pack. Site B has seen the loads only in its index.
    for (refund, left) in [
        ("refund pack-2y 10 --reference back-1", [100, 190, 300]),
        ("refund pack-3y 20 --reference back-2 --till B", [100, 190, 280]),
    ] {
        succeeds(&bank, &format!("{refund} --wait settled")).await;
        let balance = succeeds(&bank, "balance packs-ann@A --read fresh").await;
        assert_eq!(of_packs(&balance, "left"), json!(left), "{refund}");
    }
}
