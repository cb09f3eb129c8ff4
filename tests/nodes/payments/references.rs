//! Tests of payments with references and notes, through kills and restarts, and of the format level that they need.

use std::assert_matches;
use std::time::Duration;

use paxos_banking::client::{ClientError, DetailsError, Order, OrderError, Outcome};
use paxos_banking::types::{Amount, Height};
use serde_json::json;

use crate::common::bank::{Bank, NAMES, Stores, account};
use crate::common::commands::{ends, succeeds};
use crate::common::process::PATIENCE;
use crate::common::proxy::Way;
use crate::http::requests::{self as http, Http, transfer};
use crate::shops::tills::{assert_has, payment};

#[tokio::test]
async fn a_reference_is_paid_once_also_after_all_nodes_were_killed() {
    let mut bank = Bank::start(Stores::Redb, 1_000).await;
    let client = bank.client();
    let payment = |number: usize, amount| {
        Order::pay(account("A"), account("B"), Amount::new(amount)).reference(&format!("R-{number}"))
    };
    let ids: Vec<_> = (0..50).map(|_| client.new_id()).collect();
    let payments = Order::batch(ids.iter().enumerate().map(|(number, id)| payment(number, 1).id(*id)));
    let reply = client.send(&payments.within(PATIENCE)).await.unwrap();
    assert!(reply.iter().all(|reply| reply.as_ref().is_ok_and(|receipt| receipt.paid_before.is_none())), "{reply:?}");
    for round in 0..2 {
        // In the first round most payments are unsettled. In the second one, only the index has them.
        for name in NAMES {
            bank.kill(name).await;
        }
        for name in NAMES {
            bank.run(name).await;
        }
        bank.all_ready().await;
        let again = Order::batch((0..50).map(|number| payment(number, 1))).settled().within(PATIENCE);
        for (receipt, first) in client.send(&again).await.unwrap().into_iter().zip(&ids) {
            let receipt = receipt.unwrap();
            assert_matches!(receipt.outcome, Outcome::Approved(_), "{round}: {receipt:?}");
            assert_eq!(receipt.paid_before, Some(*first));
        }
        let other = client.send(&payment(7, 2).within(PATIENCE)).await;
        assert_matches!(other, Err(OrderError::Client(ClientError::Conflict(_))));
        bank.settled().await;
    }
    let (_, reply) = bank.json(&["balance", "B", "--read", "settled"]).await;
    assert_eq!(reply["settled"], json!(1_050), "{reply}");
    let found = client.referred("R-7", PATIENCE).await.unwrap().told;
    assert!(found.len() == 1 && found[0].id == ids[7], "{found:?}");
    let (_, reply) = bank.json(&["outcome", &ids[7].to_string()]).await;
    assert!(reply["reference"] == json!("R-7") && reply["time_ms"].as_u64() > Some(1_700_000_000_000), "{reply}");
}

#[tokio::test]
async fn the_retry_of_a_payment_that_its_payee_does_not_know_yet_says_how_much_is_kept() {
    let bank = Bank::start(Stores::Redb, 100).await;
    succeeds(&bank, "transfer A B 1 --reference R-0 --wait settled").await;
    bank.set_around("A", Way::Cut);
    succeeds(&bank, "transfer A B 50 --reference R-1").await;
    let again = succeeds(&bank, "transfer A B 50 --reference R-1").await;
    assert!(again["paid_before"].is_string() && again["height"].is_null(), "{again}");
    assert_eq!(again["kept"], 50, "{again}");
}

#[tokio::test]
async fn a_node_without_an_index_accepts_no_references_and_searches_do_not_need_it() {
    let mut bank = Bank::prepared(Stores::Redb, 100).await;
    std::fs::create_dir_all(bank.store_directory("C").join("C.redb.index")).unwrap();
    for name in NAMES {
        bank.run(name).await;
    }
    bank.all_ready().await;
    assert_eq!(bank.json(&["upgrade"]).await.0, 0);
    assert_eq!(bank.json(&["transfer", "A", "B", "1", "--reference", "R-1"]).await.0, 0);
    for (reference, expected, count) in [("R-1", 0, 1), ("R-2", 1, 0)] {
        let (status, output) = bank.json(&["find", "--reference", reference]).await;
        assert_eq!((status, &output["not_heard"]), (expected, &json!([])), "{output}");
        assert_eq!(output["payments"].as_array().unwrap().len(), count, "{output}");
    }
    let nodes = bank.client_address("C");
    let alone =
        bank.json(&["transfer", "C", "B", "1", "--reference", "R-3", "--nodes", &nodes, "--deadline", "2s"]).await;
    assert_ne!(alone.0, 0, "{}", alone.1);
}

#[tokio::test]
async fn refunds_go_back_to_the_payer_and_are_never_more_than_the_payment() {
    let bank = Bank::start(Stores::Redb, 1_000).await;
    let client = bank.client();
    let paid = client.new_id();
    client.send(&Order::pay(account("A"), account("B"), Amount::new(20)).id(paid).within(PATIENCE)).await.unwrap();
    let refund = async |amount: u64, to: &str| {
        let refund = Order::refund(paid, account("B"), account(to), Amount::new(amount));
        let receipt = client.send(&refund.within(PATIENCE)).await.unwrap();
        receipt.code().map(str::to_owned)
    };
    // The payment is not settled yet. The refund causes its settlement.
    assert_eq!(refund(15, "A").await, None);
    assert_eq!(refund(6, "A").await.as_deref(), Some("refund_too_large"));
    assert_eq!(refund(5, "C").await.as_deref(), Some("unknown_payment"));
    assert_eq!(refund(5, "A").await, None);
    assert_eq!(refund(1, "A").await.as_deref(), Some("refund_too_large"));
    bank.settled().await;
    let (status, reply) = bank.json(&["statement", "B"]).await;
    let (refunds, id) = (reply["entries"].as_array().unwrap(), json!(paid));
    assert_eq!((status, refunds.iter().filter(|entry| entry["refund_of"] == id).count()), (0, 2), "{reply}");
    let directory = tempfile::tempdir().unwrap();
    let file = directory.path().join("chain.jsonl");
    let file = file.to_str().unwrap();
    assert_eq!(bank.json(&["export", file]).await.0, 0);
    assert!(std::fs::read_to_string(file).unwrap().contains(&format!("\"refund_of\":{id}")));
    let (status, reply) = bank.json(&["import", file, "--compare"]).await;
    assert!(status == 0 && reply["nodes"]["C"]["chain"] == json!("equal"), "{reply}");
}

#[tokio::test]
async fn payments_with_one_id_at_two_sites_can_both_be_refunded_and_no_more_than_that() {
    let bank = Bank::start(Stores::Redb, 100).await;
    let id = bank.client().new_id();
    let ask = async |command: String| bank.json(&command.split(' ').collect::<Vec<_>>()).await;
    let (pay, back) = (format!("transfer A B 5 --id {id} --wait settled"), format!("transfer B A 4 --for {id}"));
    for (command, expected) in [(format!("{pay} --at C"), 0), (pay, 0), (back.clone(), 0), (back.clone(), 0), (back, 1)]
    {
        let (status, output) = ask(command.clone()).await;
        assert_eq!(status, expected, "{command}: {output}");
    }
    let (status, output) = ask(format!("transfer B A 2 --for {id}")).await;
    assert_eq!(status, 0, "all of both payments: {output}");
}

#[tokio::test]
async fn a_file_that_is_run_again_does_not_pay_its_references_again() {
    let bank = Bank::start(Stores::Redb, 1_000).await;
    let directory = tempfile::tempdir().unwrap();
    let file = directory.path().join("pay.csv");
    std::fs::write(&file, "Reference;From;To;Amount;Note\nR-1;A;B;5;\"rent; May\"\nR-2;A;C;6;\n;B;C;7;\n").unwrap();
    let file = file.to_str().unwrap();
    for (paid_before, of_c) in [(0, 1_013), (2, 1_020)] {
        let (status, output) = bank.json(&["run", file, "--no-reference"]).await;
        assert_eq!(
            (status, &output["approved"], &output["paid_before"]),
            (0, &json!(3), &json!(paid_before)),
            "{output}"
        );
        bank.settled().await;
        // A line without a reference is paid again.
        let (_, output) = bank.json(&["balance", "C", "--read", "settled"]).await;
        assert_eq!(output["settled"], json!(of_c), "{output}");
    }
    let found = bank.paxbank(&["find", "--reference", "R-1"]).await;
    let text = String::from_utf8(found.stdout).unwrap();
    assert!(found.status.success() && text.contains("A→B 5 for R-1 (rent; May)"), "{text}");
    // The first amount was wrong. Taking back the difference corrects it.
    std::fs::write(file, "from,to,amount,reference\nA,B,2,R-1\nA,B,6,R-3\n").unwrap();
    let (status, output) = bank.json(&["run", file]).await;
    let message = output["transfers"][0]["reason"]["message"].as_str().unwrap();
    assert!(status == 1 && message.starts_with("paid as 5; take 3 back with --for "), "{output}");
    assert_eq!(output["transfers"][1]["outcome"], json!("approved"), "{output}");
    let command: Vec<&str> = message.split("paxbank ").nth(1).unwrap().split(' ').collect();
    assert_eq!(bank.json(&command).await.0, 0, "{message}");
    let (status, output) = bank.json(&["run", file]).await;
    assert_eq!((status, &output["paid_before"]), (0, &json!(2)), "{output}");
}

#[tokio::test]
async fn the_first_reference_raises_the_format_level_while_a_node_is_down() {
    let mut bank = Bank::start(Stores::Redb, 100).await;
    let (status, reply) = bank.json(&["upgrade", "--without", "X"]).await;
    assert_eq!((status, &reply["error"]["code"]), (2, &json!("unknown_node")), "{reply}");
    for name in ["A", "B", "C"] {
        bank.kill(name).await;
    }
    for name in ["A", "B"] {
        bank.run(name).await;
    }
    let (status, reply) = bank.json(&["transfer", "A", "B", "1", "--reference", "R-1"]).await;
    assert_eq!((status, &reply["outcome"]), (0, &json!("approved")), "{reply}");
    bank.until("A", |status| status.levels.as_ref().is_some_and(|levels| levels.chain == 10)).await;
    bank.run("C").await;
    bank.until("C", |status| status.levels.as_ref().is_some_and(|levels| levels.chain == 10)).await;
    bank.all_ready().await;
    assert_eq!(bank.settled().await, Height(2), "the level is raised once");
    let (status, reply) = bank.json(&["upgrade"]).await;
    assert_eq!((status, &reply["level"], &reply["height"]), (0, &json!(10), &json!(2)), "{reply}");
    tokio::time::timeout(Duration::from_secs(60), bank.json(&["verify"])).await.unwrap();
}

#[tokio::test]
async fn an_order_that_is_charged_again_is_answered_with_the_first_payment_and_its_refunds() {
    let bank = Bank::start(Stores::Redb, 1_000).await;
    let (_, first) = bank.json(&["transfer", "A", "B", "20", "--reference", "order 7", "--wait", "settled"]).await;
    let id = first["id"].as_str().unwrap();
    let charge = ["transfer", "A", "B", "20", "--reference", "order 7"];
    let (status, again) = bank.json(&charge).await;
    assert_eq!((status, &again["id"], &again["refunded"]), (0, &first["id"], &json!(null)), "{again}");
    // The id in the answer belongs to a payment, which can be refunded, but not cancelled.
    let back = ["transfer", "B", "A", "15", "--for", again["id"].as_str().unwrap(), "--wait", "settled"];
    assert_eq!(bank.json(&back).await.0, 0);
    assert_eq!(bank.json(&["cancel", again["id"].as_str().unwrap(), "A"]).await.0, 1);
    let (_, again) = bank.json(&charge).await;
    assert_eq!((&again["id"], &again["refunded"], &again["refunded_text"]), (&first["id"], &json!(15), &json!("15")));
    let text = String::from_utf8(bank.paxbank(&charge).await.stdout).unwrap();
    assert!(text.contains("paid before") && text.contains("; 15 of it came back") && text.contains(id), "{text}");
    let client = bank.client();
    let order = Order::pay(account("A"), account("B"), Amount::new(20)).reference("order 7");
    let receipt = client.send(&order.within(PATIENCE)).await.unwrap();
    assert_eq!((receipt.id.map(|id| id.to_string()).as_deref(), receipt.refunded), (Some(id), Some(Amount::new(15))));
    let directory = tempfile::tempdir().unwrap();
    let file = directory.path().join("orders.csv");
    std::fs::write(&file, "from,to,amount,reference\nA,B,20,order 7\n").unwrap();
    let (status, ran) = bank.json(&["run", file.to_str().unwrap()]).await;
    let line = &ran["transfers"][0];
    assert_eq!((status, &line["id"], &line["refunded"]), (0, &first["id"], &json!(15)), "{ran}");
}

#[tokio::test]
async fn an_invisible_reference_is_rejected_by_every_interface() {
    const INVISIBLE: &str = "\u{200b}";
    let bank = http::bank(100, &["A"]).await;
    let file = bank.store_directory("payments.csv");
    let run = format!("run {}", file.display());
    std::fs::write(&file, format!("from,to,amount,reference\nA,B,1,\nA,B,1,{INVISIBLE}\n")).unwrap();
    let flagged =
        ["transfer A B 1", "hold A B 1", "open x@A", "freeze A"].map(|line| format!("{line} --reference {INVISIBLE}"));
    for command in flagged.iter().chain([&run]) {
        let error = ends(&bank, 2, command).await.to_string();
        assert!(error.contains("invisible"), "{command}: {error}");
    }
    std::fs::write(&file, "from,to,amount,reference\nA,B,1,\n").unwrap();
    ends(&bank, 2, &format!("{run} --reference {INVISIBLE}")).await;

    let http = Http::of(&bank, "A").await;
    for headers in [&[][..], &["Idempotency-Key: beside"]] {
        let answer = http.post_with("/v1/transfers", &payment("A", "B", 1, INVISIBLE), headers).await;
        assert_has(&answer, 409, &json!({ "reason/code": "details" }));
    }
    let header = format!("Idempotency-Key: {INVISIBLE}");
    assert_eq!(http.post_with("/v1/transfers", &transfer("A", "B", 1), &[&header]).await.0, 400);
    let batch = json!({ "reference": INVISIBLE, "transfers": [transfer("A", "B", 1)] });
    assert_eq!(http.post("/v1/batches", &batch).await.0, 400);

    let client = bank.client();
    let pay = || Order::pay(account("A"), account("B"), Amount::new(1));
    for error in [
        client.send(&pay().reference(INVISIBLE)).await.err(),
        client.send(&Order::batch([pay()]).reference(INVISIBLE)).await.err(),
        client.send(&Order::open(account("x@A")).reference(INVISIBLE)).await.err(),
    ] {
        assert_matches!(error, Some(OrderError::Details(DetailsError::Control("reference"))));
    }

    // An empty cell is no reference, and its row is the only one that is paid.
    succeeds(&bank, &format!("{run} --no-reference")).await;
    assert_eq!(succeeds(&bank, "balance A").await["can_spend"], 99);
}
