//! Tests of accounts whose money can be spent at every site, with the command line and real nodes.
//!
//! A site is a node where customers pay. A share, such as `alice..A@B`, is the part of `alice@A` that site B can spend.

use futures_util::future::join;
use serde_json::{Value, json};

use crate::common::bank::{Bank, NAMES, Stores};
use crate::common::commands::run_json;
use crate::http::requests::Http;

/// Starts a bank with a customer of A, who got 50 and has paid 5 at B.
async fn bank() -> Bank {
    let bank = Bank::start(Stores::Redb, 1_000).await;
    for (command, status) in [
        ("open alice@A --wait settled", 0),
        ("transfer A alice@A 50 --wait settled", 0),
        ("transfer alice@A B 5 --at B --wait settled", 0),
    ] {
        let (code, answer) = run_json(&bank, command).await;
        assert_eq!(code, status, "{command}: {answer}");
    }
    bank
}

#[tokio::test]
async fn a_site_pays_what_it_has_while_the_home_of_the_account_is_away() {
    let mut bank = bank().await;
    let (_, balance) = run_json(&bank, "balance alice@A --read fresh").await;
    let there = balance["elsewhere"]["B"].as_u64().unwrap();
    assert_eq!(balance["elsewhere_text"]["B"], there.to_string());
    assert_eq!(balance["spendable"].as_u64().unwrap() + there, 45, "{balance}");
    bank.kill("A").await;
    bank.kill("C").await;
    let (status, paid) = run_json(&bank, &format!("transfer alice@A B {there} --at B")).await;
    assert_eq!((status, &paid["outcome"]), (0, &json!("approved")), "{paid}");
    let (status, refused) = run_json(&bank, "transfer alice@A B 1 --at B --deadline 1s").await;
    assert_eq!((status, &refused["reason"]["code"]), (1, &json!("too_late")), "{refused}");
}

#[tokio::test]
async fn a_statement_lists_payments_at_all_sites_and_no_rebalancing() {
    let bank = bank().await;
    assert_eq!(run_json(&bank, "transfer alice@A C 7 --at C --wait settled").await.0, 0);
    let (_, statement) = run_json(&bank, "statement alice@A").await;
    let entries = statement["entries"].as_array().unwrap().iter();
    let paid: Vec<_> = entries.map(|entry| (entry["other"].clone(), entry["balance"].clone())).collect();
    let expected = [(json!("C"), json!(38)), (json!("B"), json!(45)), (json!("A"), json!(50)), (Value::Null, json!(0))];
    assert_eq!((&statement["settled"], &paid[..4]), (&json!(38), &expected[..]), "{statement}");
    let (_, at_b) = run_json(&bank, "statement alice..A@B").await;
    assert!(at_b["entries"].as_array().unwrap().len() > 1, "{at_b}");
}

#[tokio::test]
async fn a_site_that_is_drained_leaves_nothing_behind_and_takes_none_until_it_starts_again() {
    let mut bank = bank().await;
    let (status, drained) = run_json(&bank, "drain B").await;
    assert_eq!(status, 0, "{drained}");
    let (_, balance) = run_json(&bank, "balance alice@A --read fresh").await;
    assert_eq!((&balance["spendable"], &balance["elsewhere"]), (&json!(45), &Value::Null), "{balance}");
    let (status, paid) = run_json(&bank, "transfer alice@A B 1 --at B --deadline 1s").await;
    assert_eq!(status, 3, "{paid}");
    bank.kill("B").await;
    bank.run("B").await;
    bank.ready("B").await;
    bank.until("B", |status| status.peers_up.len() == 2).await;
    let (status, paid) = run_json(&bank, "transfer alice@A B 1 --at B").await;
    assert_eq!(status, 0, "{paid}");
}

#[tokio::test]
async fn a_drained_site_gives_nothing_to_one_that_is_off_and_a_restored_bank_has_all_in_one_account() {
    let mut bank = bank().await;
    assert_eq!(run_json(&bank, "transfer alice@A C 5 --at C --wait settled").await.0, 0);
    let (_, balance) = run_json(&bank, "balance alice@A --read fresh").await;
    let at_c = balance["elsewhere"]["C"].as_u64().unwrap_or(0);
    bank.kill("C").await;
    let (status, drained) = run_json(&bank, "drain B").await;
    assert_eq!(status, 0, "{drained}");
    let (_, balance) = run_json(&bank, "balance alice@A --read fresh").await;
    assert_eq!(balance["spendable"], json!(40 - at_c), "{balance}");
    let directory = tempfile::tempdir().unwrap();
    let [file, genesis] = ["bank.jsonl", "genesis.toml"].map(|name| directory.path().join(name).display().to_string());
    for command in [format!("export {file}"), format!("restore {file} --out {genesis} --yes")] {
        let (status, answer) = run_json(&bank, &command).await;
        assert_eq!(status, 0, "{command}: {answer}");
    }
    let genesis = std::fs::read_to_string(genesis).unwrap();
    assert!(genesis.contains("\"alice@A\" = 40") && !genesis.contains(".."), "{genesis}");
}

#[tokio::test]
async fn many_pay_together_at_a_site_where_they_never_were() {
    let bank = Bank::start(Stores::Redb, 1_000).await;
    let payers: Vec<_> = (0..12).map(|number| format!("p{number}@A")).collect();
    for payer in &payers {
        assert_eq!(run_json(&bank, &format!("open {payer}")).await.0, 0);
    }
    let directory = tempfile::tempdir().unwrap();
    let file = directory.path().join("list.csv").display().to_string();
    for at in ["", "C"] {
        let line =
            |payer: &String| if at.is_empty() { format!("A,{payer},10,\n") } else { format!("{payer},B,6,{at}\n") };
        let lines: String = payers.iter().map(line).collect();
        std::fs::write(&file, format!("from,to,amount,at\n{lines}")).unwrap();
        let (status, paid) = run_json(&bank, &format!("run {file} --together --no-reference")).await;
        assert_eq!((status, &paid["approved"]), (0, &json!(12)), "at {at:?}: {paid}");
        assert_eq!(run_json(&bank, "settle").await.0, 0);
    }
}

#[tokio::test]
async fn of_two_orders_at_two_sites_that_need_the_same_money_one_is_paid() {
    let bank = bank().await;
    let directory = tempfile::tempdir().unwrap();
    let order = |site: &str| {
        // In one folder, the second run would stop, because the unfinished one may have paid its rows.
        let folder = directory.path().join(site);
        std::fs::create_dir_all(&folder).unwrap();
        let file = folder.join("order").display().to_string();
        std::fs::write(&file, format!("from,to,amount,at\nalice@A,A,18,{site}\nalice@A,B,18,{site}\n")).unwrap();
        file
    };
    for round in 0..3 {
        let runs = [order("B"), order("C")].map(|file| format!("run {file} --together --no-reference"));
        let (one, other) = join(run_json(&bank, &runs[0]), run_json(&bank, &runs[1])).await;
        assert_eq!(one.0 + other.0, 1, "{round}: one is paid, and the other refused: {one:?} {other:?}");
        assert_eq!(run_json(&bank, "transfer A alice@A 36 --wait settled").await.0, 0);
    }
}

#[tokio::test]
async fn over_http_a_payment_at_a_site_is_asked_for_and_cancelled_there() {
    let mut bank = Bank::prepared(Stores::Redb, 100).await;
    let arguments = [bank.arguments("A"), ["--http-listen", "127.0.0.1:0"].map(str::to_owned).to_vec()].concat();
    bank.run_with("A", &arguments).await;
    for name in ["B", "C"] {
        bank.run(name).await;
    }
    bank.all_ready().await;
    let http = Http::of(&bank, "A").await;
    let pay = json!({ "from": "A", "at": "B", "to": "C", "amount": 5, "id": bank.client().new_id().to_string() });
    let (status, paid) = http.post("/v1/transfers", &pay).await;
    assert_eq!((status, &paid["origin"], &paid["from"]), (200, &json!("B"), &json!("A..A@B")), "{paid}");
    let path = format!("/v1/transfers/{}", pay["id"].as_str().unwrap());
    let (_, found) = http.get(&format!("{path}?from=A&at=B")).await;
    assert_eq!(found["outcome"], "approved", "{found}");
    // The client may not know the site of the payment.
    for payer in [json!({ "from": "A", "at": "B" }), json!({ "from": "A" })] {
        let (_, cancelled) = http.post(&format!("{path}/cancel"), &payer).await;
        assert_eq!(cancelled["outcome"], "approved", "it was too late: {cancelled}");
    }
    let order = json!({ "from": "A", "at": "B", "to": "C", "amount": 5, "reference": "R-1" });
    let (status, group) = http.post("/v1/batches", &json!({ "together": true, "transfers": [order] })).await;
    assert_eq!((status, &group["outcomes"][0]["origin"]), (200, &json!("A")), "{group}");
    let (status, paid) = http.post("/v1/transfers", &order).await;
    assert_eq!((status, &paid["origin"], &paid["from"]), (200, &json!("A"), &json!("A")), "the home pays: {paid}");
}

#[tokio::test]
async fn a_share_that_a_client_opened_is_found_by_the_doctor() {
    let mut bank = bank().await;
    for (command, status) in
        [("open bob..A@B", 1), ("open bob@A --wait settled", 0), ("open bob..A@B --wait settled", 0)]
    {
        let (code, answer) = run_json(&bank, command).await;
        assert_eq!(code, status, "{command}: {answer}");
        if status == 1 {
            let message = answer["reason"]["message"].as_str().unwrap();
            assert_eq!(
                (&answer["reason"]["code"], &answer["reason"]["account"]),
                (&json!("name_of_share"), &json!("bob@A"))
            );
            assert!(message.contains("Choose a name without two dots"), "{message}");
        }
    }
    // This approval is written after the previous block, so B has stored that block.
    assert_eq!(run_json(&bank, "transfer B A 1").await.0, 0);
    bank.kill("B").await;
    let (_, found) = run_json(&bank, &format!("doctor --store redb:{}", bank.store_directory("B").display())).await;
    let found = found.to_string();
    assert!(found.contains("bob..A@B is what B can spend of bob@A") && !found.contains("alice..A@B"), "{found}");
}

#[tokio::test]
async fn s1_ordinary_accounts_of_an_earlier_release_share_nothing_and_stay_ordinary() {
    let mut bank = Bank::prepared(Stores::Redb, 0).await;
    for name in NAMES {
        let accounts = [("B", 0), ("tips..eu@A", 60), ("tips..eu@B", 5), ("bob..A@B", 60)];
        bank.run_with(name, &bank.arguments_with(name, &accounts)).await;
    }
    bank.all_ready().await;
    for (command, code) in [("transfer tips..eu@B B 50", "insufficient_funds"), ("open bob@A", "name_taken")] {
        let (status, refused) = run_json(&bank, command).await;
        assert_eq!((status, &refused["reason"]["code"]), (1, &json!(code)), "{command}: {refused}");
    }
    assert_eq!(run_json(&bank, "transfer tips..eu@A tips..eu@B 10 --wait settled").await.0, 0);
    let (_, balance) = run_json(&bank, "balance tips..eu@A").await;
    assert_eq!((&balance["settled"], &balance["elsewhere"]), (&json!(50), &Value::Null), "{balance}");
    let (_, report) = run_json(&bank, "report --from 2020-01-01 --to 2100-01-01").await;
    let line = json!({
        "account": "tips..eu@B", "before": 5, "credits": 10, "debits": 0, "after": 15,
        "before_text": "5", "credits_text": "10", "debits_text": "0", "after_text": "15",
    });
    assert!(report["lines"].as_array().unwrap().contains(&line), "{report}");
}

#[tokio::test]
async fn a_payment_that_cannot_use_a_share_is_rejected_with_a_reason() {
    let bank = bank().await;
    for (command, reason) in [
        ("transfer alice..A@B C 1 --at C", "it is already a site balance"),
        ("transfer alice@A B 1 --at B --for 01MAEH00MP7ME4M38RDFRV3HMW", "Leave out the site"),
        ("transfer alice@.A B 1 --at B", "a dot at the joint"),
    ] {
        let (status, answer) = run_json(&bank, command).await;
        let message = answer["error"]["message"].as_str().unwrap_or_default();
        assert!(status == 2 && message.contains(reason), "{command}: {answer}");
    }
    let (status, answer) = run_json(&bank, "transfer nobody@A B 1 --at B").await;
    assert_eq!((status, &answer["reason"]["account"]), (1, &json!("nobody@A")), "{answer}");
}

#[tokio::test]
async fn a_cancelled_payment_is_refused_at_sites_where_the_payer_never_was() {
    let mut bank = bank().await;
    let client = bank.client();
    let id = client.new_id();
    let (status, cancelled) = run_json(&bank, &format!("cancel {id} alice@A")).await;
    assert_eq!((status, &cancelled["outcome"]), (0, &json!("refused")), "{cancelled}");
    // The customer has paid at B before, but not at C.
    for site in ["A", "B", "C"] {
        let (status, late) = run_json(&bank, &format!("transfer alice@A A 1 --at {site} --id {id}")).await;
        assert_eq!((status, &late["reason"]["code"]), (1, &json!("cancelled")), "at {site}: {late}");
    }
    // C remembers the cancellation once it has a share of the account.
    assert_eq!(run_json(&bank, "transfer alice@A A 1 --at C --wait settled").await.0, 0);
    bank.kill("C").await;
    let other = client.new_id();
    for command in ["cancel", "outcome"] {
        let (status, unknown) = run_json(&bank, &format!("{command} {other} alice@A")).await;
        assert_eq!((status, &unknown["outcome"]), (4, &json!("unknown")), "{command}: {unknown}");
        assert_eq!(unknown["reason"]["not_heard"], json!(["C"]), "{command}: {unknown}");
        let (status, refused) = run_json(&bank, &format!("{command} {other} alice@A --at B")).await;
        assert_eq!(
            (status > 0, &refused["outcome"]),
            (command == "outcome", &json!("refused")),
            "{command}: {refused}"
        );
    }
    bank.run("C").await;
    bank.ready("C").await;
    let (status, late) = run_json(&bank, &format!("transfer alice@A A 1 --at C --id {id}")).await;
    assert_eq!((status, &late["reason"]["code"]), (1, &json!("cancelled")), "{late}");
}

#[tokio::test]
async fn a_payment_of_another_site_is_approved_in_every_form_of_the_answer() {
    let bank = bank().await;
    let id = bank.client().new_id();
    assert_eq!(run_json(&bank, &format!("transfer alice@A B 3 --at C --id {id} --wait settled")).await.0, 0);
    let (status, cancelled) = run_json(&bank, &format!("cancel {id} alice@A")).await;
    assert_eq!(
        (status, &cancelled["outcome"], &cancelled["amount"]),
        (1, &json!("approved"), &json!(3)),
        "{cancelled}"
    );
    let text = String::from_utf8(bank.paxbank(&["cancel", &id.to_string(), "alice@A"]).await.stdout).unwrap();
    assert!(text.contains("approved as entry C:") && text.contains("too late"), "{text}");
    // The account's home refuses the id from now on, but the payment at C stays approved.
    assert_eq!(run_json(&bank, &format!("cancel {id} alice@A --at A")).await.0, 0);
    for command in ["outcome", "cancel"] {
        let (_, again) = run_json(&bank, &format!("{command} {id} alice@A")).await;
        assert_eq!((&again["outcome"], &again["from"]), (&json!("approved"), &json!("alice..A@C")), "{again}");
    }
}
