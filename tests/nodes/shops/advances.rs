//! Tests of advances and debts (A5, A6).

use std::time::Duration;

use paxos_banking::client::Status;
use paxos_banking::types::Amount;
use serde_json::{Value, json};
use tokio::time::{sleep, timeout};

use crate::access::identities::{SecuredBank, all_ready};
use crate::common::bank::{Bank, NAMES, Stores, account};
use crate::common::commands::ends;
use crate::common::process::PATIENCE;
use crate::common::proxy::Way;
use crate::http::requests::Http;

fn has_level_5(status: &Status) -> bool {
    status.levels.as_ref().is_some_and(|levels| levels.chain >= 5)
}

fn sale(card: &str, amount: u64, order: &str) -> Value {
    json!({ "from": card, "to": "C", "amount": amount, "at": "C", "alone": true, "reference": order })
}

/// Returns the value of a metric of the float.
async fn metric(till: &Http, name: &str) -> Option<f64> {
    let text = String::from_utf8(till.curl("/metrics", &[]).output().await.unwrap().stdout).unwrap();
    let prefix = format!("paxbank_float_{name}{{float=\"float@C\"}} ");
    text.lines().find_map(|line| line.strip_prefix(&prefix)?.parse().ok())
}

/// Waits until the float is owed this much.
async fn until_owed(bank: &Bank, owed: u64) {
    let client = bank.client();
    let is_owed = async {
        while client.debts(account("float@C"), None, 1, PATIENCE).await.unwrap().told.owed != Amount::new(owed) {
            sleep(Duration::from_millis(100)).await;
        }
    };
    timeout(PATIENCE, is_owed).await.expect("the site collects in bounded time");
}

#[tokio::test]
async fn a_refusal_that_is_repeated_after_the_float_is_filled_offers_less_than_the_price() {
    let mut bank = Bank::prepared(Stores::Redb, 0).await;
    for name in NAMES {
        let mut arguments = bank.arguments_with(name, &[("C", 100), ("ann@A", 50), ("float@C", 0)]);
        arguments.extend((name == "C").then(|| "--advance=float@C=20".to_owned()));
        bank.run_with(name, &arguments).await;
    }
    bank.all_ready().await;
    bank.until("C", |status| has_level_5(status) && status.reason.is_none()).await;
    bank.set_around("C", Way::Cut);
    bank.until("C", |status| status.peers_up.is_empty()).await;

    let sale = "transfer ann@A C 9 --at C --alone";
    let refused = ends(&bank, 1, sale).await;
    assert_eq!(refused["reason"]["payable"], 0, "{refused}");

    ends(&bank, 0, "transfer C float@C 100").await;
    let repeated = ends(&bank, 1, &format!("{sale} --id {}", refused["id"].as_str().unwrap())).await;
    assert_eq!(repeated["reason"]["payable"], 0, "{repeated}");
    ends(&bank, 0, sale).await;
}

#[tokio::test]
async fn a5_strangers_pay_at_a_site_that_is_cut_off_and_it_collects_by_itself() {
    let mut bank = Bank::prepared(Stores::Redb, 0).await;
    let accounts = [("A", 100), ("C", 0), ("ann@A", 50), ("bob@B", 50), ("float@C", 100)];
    let config = bank.store_directory("c.toml");
    std::fs::write(&config, "advance = [\"float@C=20\"]\nhttp-listen = \"127.0.0.1:0\"\n").unwrap();
    for name in NAMES {
        let mut arguments = bank.arguments_with(name, &accounts);
        arguments.extend((name == "C").then(|| format!("--config={}", config.display())));
        bank.run_with(name, &arguments).await;
    }
    bank.all_ready().await;
    bank.until("C", |status| has_level_5(status) && status.reason.is_none()).await;
    let till = Http::of(&bank, "C").await;
    assert_eq!(till.get("/v1/status").await.1["nodes"]["C"]["floats"], json!([{ "float": "float@C" }]));
    bank.set_around("C", Way::Cut);
    bank.until("C", |status| status.peers_up.is_empty()).await;

    let (status, paid) = till.post("/v1/transfers", &sale("ann@A", 12, "R-1")).await;
    assert_eq!((status, &paid["origin"]), (200, &json!("C")), "{paid}");
    assert_eq!(till.post("/v1/transfers", &sale("ann@A", 12, "R-1")).await.1["id"], paid["id"]);
    let (status, refused) = till.post("/v1/transfers", &sale("ann@A", 9, "R-2")).await;
    assert_eq!((status, &refused["reason"]["code"], &refused["reason"]["total"]), (409, &json!("cut_off"), &json!(38)));
    assert_eq!(refused["reason"]["payable"], 8, "the rest of the advance");
    assert!(refused["reason"]["message"].as_str().unwrap().starts_with("Only 8 is available here"), "{refused}");

    // The till's balance includes the sale. Any other reader learns that it may be missing.
    bank.until("A", |status| status.peers_up.len() == 1).await;
    assert_eq!(ends(&bank, 0, "balance ann@A --till C").await["available"], 38);
    assert_eq!(ends(&bank, 0, "balance ann@A").await["incomplete"]["not_heard"], json!(["C"]));

    ends(&bank, 0, "transfer bob@B C 7 --at C --alone").await;
    let (_, debts) = till.get("/v1/accounts/float@C/debts?count=1").await;
    let sums = ["balance", "limit", "owed", "debtors", "next"].map(|field| debts[field].clone());
    assert_eq!(sums, [json!(81), json!(20), json!(19), json!(2), json!("ann..A@C")], "{debts}");
    let row = json!({ "account": "ann@A", "part": "ann..A@C", "amount": 12, "amount_text": "12" });
    assert_eq!(debts["debts"], json!([row]));
    assert_eq!(ends(&bank, 0, "debts float@C").await["debts"][1]["amount"], 7);
    assert_eq!(metric(&till, "owed_amount").await, Some(19.0));
    assert_eq!(metric(&till, "advanced_amount_total").await, Some(19.0));

    // A thief has bob's card. The site collects after a crash, and without --advance.
    ends(&bank, 0, "freeze bob@B --wait settled").await;
    bank.kill("C").await;
    bank.set_around("C", Way::Open);
    bank.run_with("C", &bank.arguments_with("C", &accounts)).await;
    bank.all_ready().await;
    until_owed(&bank, 7).await;
    bank.settled().await;
    let of = |balance: Value| ["total", "owed", "can_spend"].map(|field| balance[field].as_u64().unwrap());
    assert_eq!(of(ends(&bank, 0, "balance ann@A").await), [38, 0, 38]);
    assert_eq!(of(ends(&bank, 0, "balance bob@B").await), [50, 7, 0]);
    let text = String::from_utf8(bank.paxbank(&["balance", "bob@B"]).await.stdout).unwrap();
    assert!(text.ends_with("; owed: 7 at C\n"), "{text}");

    let [export, restored] =
        ["chain.jsonl", "restored.toml"].map(|file| bank.store_directory(file).display().to_string());
    ends(&bank, 0, &format!("export {export}")).await;
    let lines = std::fs::read_to_string(&export).unwrap();
    assert!(lines.contains(r#""debt":"advance""#) && lines.contains(r#""debt":"repayment""#), "{lines}");
    ends(&bank, 0, &format!("restore {export} --out {restored} --yes")).await;
    assert!(std::fs::read_to_string(restored).unwrap().contains("run: paxbank transfer bob@B float@C 7"));

    // Advances and repayments are no sales, and cannot be refunded.
    assert_eq!(ends(&bank, 0, "payments").await["payments"].as_array().unwrap().len(), 2);
    let report = ends(&bank, 0, "report --from 2000-01-01 --to 2099-12-31").await;
    let float = report["lines"].as_array().unwrap().iter().find(|row| row["account"] == "float@C").unwrap();
    assert_eq!((&float["debits"], &float["advances"]), (&json!(0), &json!(-7)), "{report}");
    let statement = ends(&bank, 0, "statement float@C").await;
    let repayment = statement["entries"].as_array().unwrap().iter().find(|entry| entry["debt"] == "repayment").unwrap();
    let refund = format!("transfer float@C ann@A 1 --for {}", repayment["id"].as_str().unwrap());
    assert_eq!(ends(&bank, 1, &refund).await["reason"]["code"], "unknown_payment");

    // The debt goes on in a bank that is restored with its history (B5).
    ends(&bank, 0, &format!("restore {export} --continue --voters A,B,C --out {export}.restored")).await;
    for name in NAMES {
        bank.kill(name).await;
        std::fs::remove_dir_all(bank.store_directory(name)).unwrap();
    }
    for name in NAMES {
        bank.run_with(name, &[bank.arguments(name), vec![format!("--restored={export}.restored")]].concat()).await;
    }
    bank.all_ready().await;
    until_owed(&bank, 7).await;

    ends(&bank, 0, "transfer A bob..B@C 7").await;
    until_owed(&bank, 0).await;
    ends(&bank, 0, "verify").await;
}

#[tokio::test]
async fn a5_a_node_warns_of_a_float_that_cannot_advance_and_only_clients_with_the_right_get_advances() {
    let mut secured = SecuredBank::prepared().await;
    let rights = "debit = ['*@*']\nread = ['*@*']\nopen = ['*@*']";
    secured.write_access(&format!("[client.admin]\n{rights}\n[client.shop]\n{rights}\nmay = ['advance']\n"));
    for name in NAMES {
        secured.run_with(name, &[format!("--advance=float@{name}=20")]).await;
    }
    let admin = secured.client("admin");
    secured.until(&admin, all_ready).await;
    let status = String::from_utf8(secured.paxbank("admin", &["status"]).await.stdout).unwrap();
    assert!(status.contains("float@C advances nothing: this node has no such account"), "{status}");
    for command in ["open float@C", "transfer C float@C 50 --wait settled"] {
        assert!(secured.paxbank("admin", &command.split(' ').collect::<Vec<_>>()).await.status.success(), "{command}");
    }
    secured.until(&admin, |report| report.nodes.values().flatten().all(has_level_5)).await;
    secured.bank.set_around("C", Way::Cut);
    for (client, status) in [("admin", 1), ("shop", 0)] {
        let output = secured.paxbank(client, &["transfer", "A", "C", "5", "--at", "C", "--alone"]).await;
        assert_eq!(output.status.code(), Some(status), "{client}: {output:?}");
        assert_eq!(String::from_utf8_lossy(&output.stdout).contains("lacks the `advance` permission"), status == 1);
    }
}

#[tokio::test]
async fn doctor_names_the_floats_that_would_not_lend() {
    let mut secured = SecuredBank::prepared().await;
    let admin = "debit = ['*@*']\nread = ['*@*']\nopen = ['*@*']\nmay = ['advance', 'members']";
    let till = "at = 'C'\ntill = true\ndebit = ['gift-*@*']";
    secured.write_access(&format!("[client.admin]\n{admin}\n[client.shop]\n{till}\n"));
    for name in NAMES {
        secured.run_with(name, &[format!("--advance=pool-1@{name}=20")]).await;
    }
    secured.until(&secured.client("admin"), all_ready).await;

    let paxbank = async |command: &str| secured.paxbank("admin", &command.split(' ').collect::<Vec<_>>()).await;
    for command in [
        "transfer A pool-1@A 19 --open --wait settled",
        "transfer C pool-1@C 20 --open --wait settled",
        "expiry --for pool-* --after 1y --packs --rest-to A",
        "transfer B pool-1@B 20 --open --wait settled",
    ] {
        let output = paxbank(command).await;
        assert!(output.status.success(), "{command}: {output:?}");
    }
    let findings = async || {
        let doctor: Value = serde_json::from_slice(&paxbank("doctor --output json").await.stdout).unwrap();
        let checks = doctor["checks"].as_array().unwrap().iter();
        let of_floats = checks.filter_map(|check| {
            let float = check["message"].as_str()?.split([' ', ',']).find(|word| word.starts_with("pool-1@"))?;
            Some(format!("{} {float}", check["code"].as_str().filter(|code| code.starts_with("float_"))?))
        });
        of_floats.collect::<Vec<_>>()
    };
    assert_eq!(findings().await, ["float_low pool-1@A", "float_expires pool-1@B", "float_unused pool-1@C"]);

    secured.write_access(&format!("[client.admin]\n{admin}\n[client.shop]\n{till}\nmay = ['advance']\n"));
    secured.wait_for_reloads(1).await;
    assert_eq!(findings().await, ["float_low pool-1@A", "float_expires pool-1@B"]);
}

#[tokio::test]
async fn a_node_does_not_start_with_a_float_that_cannot_work() {
    let bank = Bank::prepared(Stores::Redb, 100).await;
    for (floats, advice) in [
        ("float@B=20", "such as float@C"),
        ("float@C=20,other@C=5", "each unit can have only one"),
        ("float@C=20,00", "with a point before the decimals"),
        ("float@C", "ACCOUNT=LIMIT"),
    ] {
        let mut config = tokio::process::Command::new(env!("CARGO_BIN_EXE_paxbank"));
        let output = config.arg("config").args(bank.arguments("C")).args(["--advance", floats]).output().await.unwrap();
        let printed = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
        assert!(output.status.code() == Some(2) && printed.contains(advice), "{floats}: {printed}");
    }
}
