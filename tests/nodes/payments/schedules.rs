//! Tests of ends and refills as users see them: in commands, over HTTP, in the books, and in `doctor`.

mod answers;
mod carry_over;
mod packs;
mod renewals;
mod repair;
mod resets;
mod tables;
mod unresolved;

use std::time::Duration;

use serde_json::{Value, json};
use tokio::time::{Instant, sleep};

use crate::common::bank::{Bank, NAMES, Stores};
use crate::common::commands::run_json;
use crate::common::process::PATIENCE;
use crate::common::proxy::Way;

/// 1 April 2099, 00:00 in Berlin.
const APRIL_2099_MS: u64 = 4_078_677_600_000;

/// Runs commands that must succeed.
async fn run_all(bank: &Bank, commands: &[&str]) {
    for command in commands {
        let (status, answer) = run_json(bank, command).await;
        assert_eq!(status, 0, "{command}: {answer}");
    }
}

/// Repeats a command until its answer is the wanted one, and returns that.
async fn until(bank: &Bank, command: &str, is_wanted: impl Fn(&Value) -> bool) -> Value {
    let began = Instant::now();
    loop {
        let (_, answer) = run_json(bank, command).await;
        if is_wanted(&answer) {
            return answer;
        }
        assert!(began.elapsed() < PATIENCE, "{command}: {answer}");
        sleep(Duration::from_millis(100)).await;
    }
}

#[tokio::test]
async fn an_expired_card_is_swept_from_all_sites_booked_as_breakage_and_revived() {
    let bank = Bank::start(Stores::Redb, 1_000).await;
    let setup = [
        "open breakage@C",
        "expiry --for gift-* --rest-to breakage@C --grace 0s",
        "open gift-1@A",
        "open plan-1@A",
        "refill plan-1@A --to 100 --from A --every year",
        "transfer A gift-1@A 50 --wait settled",
        "transfer gift-1@A B 5 --at B --wait settled",
        "expire gift-1@A --on 2020-01-01",
    ];
    run_all(&bank, &setup).await;
    let (status, refusal) = run_json(&bank, "transfer gift-1@A B 1").await;
    assert_eq!((status, &refusal["reason"]["code"]), (1, &json!("account_expired")), "{refusal}");
    until(&bank, "balance breakage@C", |balance| balance["total"] == 45).await;
    bank.settled().await;

    let (_, report) = run_json(&bank, "report --from 2000-01-01 --to 2099-01-01").await;
    let figures = |account: &str| {
        let line = report["lines"].as_array().unwrap().iter().find(|line| line["account"] == account).unwrap();
        ["credits", "debits", "refills", "breakage", "after"].map(|column| line[column].as_i64().unwrap())
    };
    assert_eq!(figures("gift-1@A"), [50, 5, 0, -45, 0]);
    assert_eq!(figures("breakage@C"), [0, 0, 0, 45, 45]);
    assert_eq!(figures("plan-1@A"), [0, 0, 100, 0, 100]);
    assert_eq!(run_json(&bank, "statement breakage@C").await.1["entries"][0]["due"], "expired");
    assert_eq!(run_json(&bank, "payments --payee plan-1@A").await.1["payments"][0]["due"], "refill");
    let feed = bank.shell("paxbank follow --payments --from 1 --count 1 --account breakage@C").await;
    assert_eq!(serde_json::from_slice::<Value>(&feed.stdout).unwrap()["data"]["due"], "expired");

    let revived = String::from_utf8(bank.shell("paxbank expire gift-1@A --never").await.stdout).unwrap();
    for (_, refund) in revived.lines().filter_map(|line| line.split_once("To refund it: ")) {
        let output = bank.shell(&format!("{refund} --wait settled")).await;
        assert!(output.status.success(), "{output:?}");
    }
    let (_, balance) = run_json(&bank, "balance gift-1@A --read fresh").await;
    assert_eq!((&balance["can_spend"], &balance["expires_ms"]), (&json!(45), &Value::Null), "{revived}{balance}");

    bank.settled().await;
    let (_, report) = run_json(&bank, "report --from 2000-01-01 --to 2099-01-01 --contains breakage").await;
    assert!(report["lines"].as_array().unwrap().iter().all(|line| line["debits"] == 0), "{report}");
    for (command, rows) in [("payments --payer breakage@C", "payments"), ("statement breakage@C", "entries")] {
        let refund = &run_json(&bank, command).await.1[rows][0];
        assert_eq!((&refund["returns_sweep"], &refund["due"]), (&json!(true), &Value::Null), "{refund}");
    }
}

#[tokio::test]
async fn a_site_that_is_cut_off_refuses_an_expired_card_and_its_part_is_swept_later() {
    let bank = Bank::start(Stores::Redb, 1_000).await;
    let setup = [
        "expiry --for gift-* --rest-to C --grace 1d",
        "open gift-1@A",
        "transfer A gift-1@A 50 --wait settled",
        "transfer gift-1@A B 5 --at B --wait settled",
        "expire gift-1@A --on 2020-01-01",
    ];
    run_all(&bank, &setup).await;
    bank.settled().await;
    bank.set_around("B", Way::Cut);
    let (_, refusal) = run_json(&bank, "transfer gift-1@A B 1 --at B --alone").await;
    assert_eq!(refusal["reason"]["code"], "account_expired", "{refusal}");
    // Until B notices the partition, a command may ask it for a change that it cannot make.
    bank.until("B", |status| status.peers_up.is_empty()).await;
    run_all(&bank, &["expiry --for gift-* --rest-to C --grace 0s"]).await;
    until(&bank, "doctor", |doctor| doctor.to_string().contains("could not be swept: 1, such as gift-1@A")).await;
    bank.set_around("B", Way::Open);
    until(&bank, "balance C", |balance| balance["total"] == 1_045).await;
}

#[tokio::test]
async fn a_changed_rule_date_or_refill_names_its_old_values_on_stderr() {
    let bank = Bank::start(Stores::Redb, 1_000).await;
    let first = [
        "expiry --for gift-* --rest-to C --after 3y --grace 30d",
        "open gift-1@A --expires 2099-03-31",
        "refill gift-1@A --to 100 --from A --every year",
    ];
    run_all(&bank, &first).await;

    for (command, old) in [
        (
            "expiry --for gift-* --rest-to C --after 5y --grace 30d",
            "after 3 years; their money goes to C, 30 days after",
        ),
        ("expire gift-1@A --never", "was valid through 2099-03-31"),
        ("refill gift-1@A --to 200 --from A --every month", "was to 100 from A every year"),
    ] {
        let output = bank.paxbank(&command.split(' ').collect::<Vec<_>>()).await;
        let remarks = String::from_utf8(output.stderr).unwrap();
        assert!(output.status.success() && remarks.contains(old), "{command}: {remarks}");
    }
}

#[tokio::test]
async fn a_refill_out_of_an_empty_account_is_reported_and_paid_when_money_comes() {
    let bank = Bank::start(Stores::Redb, 1_000).await;
    let refill = "refill plan-1@A --to 100 --from plans@A --every year --zone Asia/Tokyo --start 2020-02-29";
    run_all(&bank, &["open plans@A", "open plan-1@A", refill]).await;
    until(&bank, "doctor", |doctor| doctor.to_string().contains("refills not paid: 1, such as plan-1@A")).await;
    let overdue = json!([{ "work": "refill", "count": 1, "account": "plan-1@A", "reason": "source_empty" }]);
    until(&bank, "status", |status| status["nodes"]["A"]["overdue"] == overdue).await;
    run_all(&bank, &["transfer A plans@A 500"]).await;
    let first = until(&bank, "balance plan-1@A", |balance| balance["total"] == 100).await;

    run_all(&bank, &["refill plan-1@A --to 200 --from plans@A --every year"]).await;
    let (_, changed) = run_json(&bank, "balance plan-1@A --read fresh").await;
    assert_eq!((&changed["total"], &changed["refill"]["total"]), (&json!(100), &json!(200)));
    for kept in ["zone", "start_ms", "next_ms"] {
        assert_eq!(changed["refill"][kept], first["refill"][kept], "{kept}");
    }
    run_all(&bank, &["refill plan-1@A --stop"]).await;
    assert_eq!(run_json(&bank, "balance plan-1@A").await.1["refill"], Value::Null);
}

#[tokio::test]
async fn r10_a_retry_with_another_end_or_refill_is_a_conflict_and_a_late_one_is_not() {
    let mut bank = Bank::start(Stores::Redb, 1_000).await;
    run_all(&bank, &["expiry --for gift-* --rest-to C"]).await;
    bank.settled().await;
    let client = bank.client();
    let refill = "refill gift-1@A --from A --every year";
    let orders = [
        (format!("open gift-1@A --id {}", client.new_id()), "--expires 2090-03-31", "--expires 2099-03-31"),
        ("open gift-2@A --reference first".to_owned(), "--never-expires", "--expires 2099-03-31"),
        (format!("expire gift-1@A --id {}", client.new_id()), "--on 2091-03-31", "--on 2099-03-31"),
        ("expire gift-2@A --reference second".to_owned(), "--on 2091-03-31", "--never"),
        (format!("{refill} --id {}", client.new_id()), "--to 10", "--to 50"),
    ];
    let send_all = async |bank: &Bank| {
        for (order, first, other) in &orders {
            run_all(bank, &[&format!("{order} {first}")]).await;
            let (status, answer) = run_json(bank, &format!("{order} {other}")).await;
            assert_eq!((status, &answer["error"]["code"]), (2, &json!("conflict")), "{order} {other}: {answer}");
        }
    };
    send_all(&bank).await;

    run_all(&bank, &["expire gift-1@A --never", &format!("{refill} --to 20 --zone Asia/Tokyo")]).await;
    bank.settled().await;
    bank.kill("A").await;
    bank.run("A").await;
    bank.all_ready().await;
    send_all(&bank).await;

    let (_, balance) = run_json(&bank, "balance gift-1@A").await;
    assert_eq!((&balance["expires_ms"], &balance["refill"]["total"]), (&Value::Null, &json!(20)));
}

#[tokio::test]
async fn a_retried_end_does_not_undo_a_later_one_while_the_home_is_silent() {
    let mut bank = Bank::start(Stores::Redb, 1_000).await;
    run_all(&bank, &["expiry --for gift-* --rest-to C", "open gift-1@A --wait settled"]).await;
    let client = bank.client();
    let expire = |id| format!("expire gift-1@A --on 2099-03-31 --id {id}");
    let settled = expire(client.new_id());
    run_all(&bank, &[&settled, "expire gift-1@A --never"]).await;
    bank.settled().await;
    bank.set_around("A", Way::Cut);
    let unsettled = expire(client.new_id());
    run_all(&bank, &[&format!("{unsettled} --at A --wait local")]).await;
    bank.kill("A").await;

    let (status, answer) = run_json(&bank, &settled).await;
    assert_eq!((status, &answer["origin"]), (0, &json!("A")), "{answer}");
    let (status, answer) = run_json(&bank, &format!("{unsettled} --deadline 2s")).await;
    assert_eq!((status, &answer["error"]["code"]), (3, &json!("no_node")), "only the home knows the outcome: {answer}");
    assert_eq!(run_json(&bank, "balance gift-1@A").await.1["expires_ms"], Value::Null);
    let (status, answer) = run_json(&bank, "expire gift-1@A --never").await;
    assert!(status == 0 && answer["origin"] != "A", "another site decides a new order: {answer}");

    bank.set_around("A", Way::Open);
    bank.run("A").await;
    bank.all_ready().await;
    bank.settled().await;
    run_all(&bank, &["expire gift-1@A --never", &unsettled]).await;
    assert_eq!(run_json(&bank, "balance gift-1@A --read fresh").await.1["expires_ms"], Value::Null);
}

#[tokio::test]
async fn a_restored_bank_does_the_work_that_is_due_and_pays_no_period_twice() {
    let mut bank = Bank::start(Stores::Redb, 1_000).await;
    let [export, restored] = ["bank.jsonl", "restored.jsonl"].map(|name| bank.store_directory(name));
    let [export, restored] = [export.display().to_string(), restored.display().to_string()];
    let setup = [
        "open rest@C",
        "open plans@A",
        "open paid@A",
        "open unpaid@A",
        "open gift-1@A",
        "expiry --for gift-* --rest-to rest@C --grace 0s",
        "refill paid@A --to 100 --from A --every year",
        "transfer paid@A B 60",
        "refill unpaid@A --to 70 --from plans@A --every year",
        "transfer A gift-1@A 50 --wait settled",
        "transfer gift-1@A B 5 --at B --wait settled",
        "close rest@C",
        "expire gift-1@A --on 2020-01-01",
    ];
    run_all(&bank, &setup).await;
    bank.settled().await;
    run_all(&bank, &[&format!("export {export}")]).await;
    for name in NAMES {
        bank.kill(name).await;
        std::fs::remove_dir_all(bank.store_directory(name)).unwrap();
    }
    run_all(&bank, &[&format!("restore {export} --continue --voters A,B,C --out {restored}")]).await;
    for name in NAMES {
        let arguments = [bank.arguments(name), vec!["--restored".to_owned(), restored.clone()]].concat();
        bank.run_with(name, &arguments).await;
    }
    bank.all_ready().await;

    run_all(&bank, &["reopen rest@C", "transfer A plans@A 500"]).await;
    until(&bank, "balance rest@C", |balance| balance["total"] == 45).await;
    until(&bank, "balance unpaid@A", |balance| balance["total"] == 70).await;
    assert_eq!(run_json(&bank, "balance paid@A --read fresh").await.1["total"], 40);
}

#[tokio::test]
async fn rules_ends_and_refills_are_set_and_read_over_http() {
    use crate::http::requests::{Http, bank};

    let bank = bank(1_000, &["A"]).await;
    let http = Http::of(&bank, "A").await;
    let rule = json!({ "accounts": "gift-*", "rest_to": "A", "after": "18 months", "zone": "Europe/Berlin" });
    for (path, body, expected) in [
        ("expiry", json!({ "accounts": "gift-", "rest_to": "A" }), 400),
        ("expiry", json!({ "accounts": "gift-*", "rest_to": "A", "after": "18m" }), 400),
        ("expiry", rule, 200),
        ("accounts", json!({ "account": "gift-1@A", "expires_ms": APRIL_2099_MS / 1_000 }), 400),
        ("accounts", json!({ "account": "gift-1@A", "expires_ms": APRIL_2099_MS }), 200),
        ("accounts", json!({ "account": "gift-2@A", "never_expires": true }), 200),
        ("accounts", json!({ "account": "gift-3@A" }), 200),
        ("accounts/gift-3@A/expiry", json!({}), 400),
        ("accounts/gift-3@A/expiry", json!({ "expires_ms": APRIL_2099_MS + 1 }), 200),
        ("accounts/B/expiry", json!({ "expires_ms": APRIL_2099_MS }), 409),
        ("accounts/gift-2@A/refill", json!({ "total": 30, "from": "A" }), 400),
        ("accounts/gift-2@A/refill", json!({ "total": 30, "from": "B", "every": "week" }), 409),
        ("accounts/gift-2@A/refill", json!({ "total": 30, "from": "A", "every": "week" }), 200),
    ] {
        let (status, answer) = http.post(&format!("/v1/{path}"), &body).await;
        assert_eq!(status, expected, "{path} {body}: {answer}");
    }
    let next_ms = paxos_banking::wire::wall_clock_ms() + 86_400_000;
    for (next_ms, expected) in [(APRIL_2099_MS, 403), (next_ms, 200)] {
        let refill = json!({ "total": 30, "from": "A", "every": "week", "next_ms": next_ms });
        let (status, answer) = http.post("/v1/accounts/gift-2@A/refill", &refill).await;
        assert!(status == expected && (status == 403 || answer["next_refill_ms"] == next_ms), "{answer}");
    }
    assert_eq!(http.get("/v1/expiry").await.1["rules"][0]["after"], "18 months");
    let (_, balance) = http.get("/v1/accounts/gift-2@A?read=fresh").await;
    assert_eq!((&balance["total"], &balance["refill"]["every"]), (&json!(30), &json!("week")), "{balance}");
    bank.settled().await;
    let (_, list) = http.get(&format!("/v1/accounts?expires_before_ms={APRIL_2099_MS}")).await;
    let ends: Vec<_> = list["accounts"].as_array().unwrap().iter().map(|account| &account["expires"]).collect();
    assert_eq!(ends, ["2099-03-31T22:00:00Z"], "{list}");
    let now_ms = paxos_banking::wire::wall_clock_ms();
    let hour_ms = now_ms - now_ms % 3_600_000;
    let period = format!("from_ms={}&to_ms={}", hour_ms - 3_600_000, hour_ms + 3_600_000);
    let (status, turnover) = http.get(&format!("/v1/turnover?{period}")).await;
    assert_eq!((status, &turnover["lines"]), (200, &json!([])), "a refill is no sale: {turnover}");
    let metrics = String::from_utf8(http.curl("/metrics", &[]).output().await.unwrap().stdout).unwrap();
    assert!(metrics.contains("paxbank_overdue_accounts{work=\"refill\"} 0"), "{metrics}");
}
