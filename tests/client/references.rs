//! Tests of payments and files with references, with a scripted home.

use std::assert_matches;
use std::collections::BTreeMap;
use std::time::Duration;

use paxos_banking::client::{Order, OrderResult};
use paxos_banking::ledger::{Answer, Approval, Details, Found, Verdict};
use paxos_banking::types::codec;
use paxos_banking::types::{AccountId, Amount, Height, Seq, TransferId};
use paxos_banking::wire::client::{Call, CallBody, Levels, Referred, ReplyBody, TransferOutcome};
use serde_json::{Value, json};

use crate::commands::json_of;
use crate::node::{Act, Bank, Node, approved, client, node, status};

const PAID: &str = "01ARZ3NDEKTSV4RRFFQ69G5FAV";

/// Starts A.
fn home(bank: &mut Bank, mut script: impl FnMut(&Call) -> Vec<Act> + Send + 'static) -> Node {
    let welcome = bank.welcome("A");
    let mut status = status(node("A"), &welcome);
    status.levels = Some(Levels::new(paxos_banking::ledger::LEVEL_BASELINE, BTreeMap::new()));
    bank.start_bare("A", move |call| match &call.ask {
        CallBody::Hello { .. } => vec![Act::Send(ReplyBody::Welcome(welcome.clone()))],
        CallBody::Status => vec![Act::Send(ReplyBody::Status(status.clone()))],
        _ => script(call),
    })
}

fn account(name: &str) -> AccountId {
    name.parse().unwrap()
}

/// Creates the value by decoding it, because only nodes can construct it.
fn referred(amount: u64, refunded: Option<u64>) -> Referred {
    #[derive(serde::Serialize)]
    struct Fields {
        id: TransferId,
        from: AccountId,
        to: AccountId,
        amount: Amount,
        height: Height,
        time_ms: u64,
        details: Details,
        refunded: Option<Amount>,
    }
    let (id, details) = (PAID.parse().unwrap(), Details::new("w-1", "", None).unwrap());
    let (from, to, height, time_ms) = (account("A"), account("B"), Height(1), 1);
    let (amount, refunded) = (Amount::new(amount), refunded.map(Amount::new));
    let mut bytes = Vec::new();
    codec::encode_into(&mut bytes, &Fields { id, from, to, amount, height, time_ms, details, refunded });
    codec::decode(&bytes).unwrap()
}

/// Runs a file with this first line, after A has paid 1000 to B for the reference w-1.
async fn corrected(first: &str, refunded: Option<u64>) -> (i32, Value) {
    let mut bank = Bank::new().await;
    let home = home(&mut bank, move |call| {
        let approval = Approval { origin: node("A"), seq: Seq(1), height: Some(Height(1)) };
        vec![Act::Send(match &call.ask {
            CallBody::Pay { transfers, details, .. } => {
                let is_first =
                    |index| details.iter().any(|(at, said)| *at == index && said.reference.as_deref() == Some("w-1"));
                let answer = |index| if is_first(index) { Answer::Conflict } else { approved("A", 2, None) };
                ReplyBody::Outcomes(
                    (0..).zip(transfers).map(|(index, _)| TransferOutcome::new(index, answer(index))).collect(),
                )
            }
            CallBody::Settle { .. } => ReplyBody::Settled { height: Height(1), not_heard: [].into() },
            CallBody::Refer { .. } => ReplyBody::ReferredPage { entries: vec![referred(1_000, refunded)], next: None },
            CallBody::Trace { id } => {
                let (from, to, amount) = (account("A"), account("B"), Amount::new(1_000));
                let trace = Found::of_triplet(*id, from, to, amount, Verdict::Approved(approval));
                ReplyBody::Traces { height: Height(1), traces: vec![trace] }
            }
            _ => panic!("{call:?}"),
        })]
    });
    let directory = tempfile::tempdir().unwrap();
    let file = directory.path().join("wages.csv");
    std::fs::write(&file, format!("from,to,amount,reference\n{first},w-1\nA,C,5,w-2\nA,B,7,w-3\n")).unwrap();
    json_of(&["run", file.to_str().unwrap(), "--nodes", &home.address, "--deadline", "2s"]).await
}

#[tokio::test]
async fn a_corrected_line_names_the_amount_to_take_back_and_all_others_are_paid() {
    let back =
        |amount: u64| format!("; take {amount} back with --for {PAID}: paxbank transfer B A {amount} --for {PAID}");
    let nothing = format!(", with the id {PAID}; nothing more is paid for this reference");
    let cases = [
        ("A,B,100", Some(0), format!("paid as 1000{}", back(900))),
        ("A,B,100", Some(400), format!("paid as 1000, of which 400 came back{}", back(500))),
        ("A,B,1200", Some(0), format!("paid as 1000{nothing}")),
        ("A,C,1000", Some(0), format!("paid as 1000 to B{nothing}")),
        ("A,B,100", None, format!("paid as 1000{nothing}")),
    ];
    for (line, refunded, expected) in cases {
        let (status, output) = corrected(line, refunded).await;
        let outcomes: Vec<_> =
            output["transfers"].as_array().unwrap().iter().map(|line| line["outcome"].as_str().unwrap()).collect();
        assert_eq!((status, outcomes), (1, vec!["not_sent", "approved", "approved"]), "{output}");
        let reason = &output["transfers"][0]["reason"];
        assert_eq!((&reason["code"], &reason["message"]), (&json!("conflict"), &json!(expected)), "{line}");
    }
    let (status, output) = corrected("A,B,100", Some(900)).await;
    assert_eq!((status, &output["approved"], &output["paid_before"]), (0, &json!(3), &json!(1)), "{output}");
}

#[tokio::test]
async fn a_file_that_would_be_paid_twice_or_in_part_is_not_begun() {
    let cases = [
        ("A,B,5,R-1\nA,C,5,R-1\n", "line 3: A already pays the reference R-1 in line 2"),
        ("A,B,5,1.23457E+15\n", "line 2: a spreadsheet shortened the reference \"1.23457E+15\""),
    ];
    for (lines, expected) in cases {
        let mut bank = Bank::new().await;
        let home = home(&mut bank, |call| panic!("{call:?}"));
        let directory = tempfile::tempdir().unwrap();
        let (file, history) = (directory.path().join("pay.csv"), directory.path().join("history"));
        std::fs::write(&file, format!("from,to,amount,reference\n{lines}")).unwrap();
        let run = ["run", file.to_str().unwrap(), "--nodes", &home.address, "--history", history.to_str().unwrap()];
        let (status, output) = json_of(&run).await;
        let message = output["error"]["message"].as_str().unwrap();
        assert!(status == 2 && message.contains(expected), "{message}");
        assert!(!history.exists() && home.transfers().is_empty());
    }
}

#[tokio::test]
async fn a_retry_whose_search_for_refunds_is_cut_short_is_unknown_and_not_paid() {
    let mut bank = Bank::new().await;
    let home = home(&mut bank, |call| match call.ask {
        CallBody::Order { .. } => {
            let earlier_id = Some(PAID.parse().unwrap());
            let outcome = TransferOutcome::with_earlier_id(0, approved("A", 1, Some(1)), earlier_id);
            vec![Act::Send(ReplyBody::Outcomes(vec![outcome]))]
        }
        _ => Vec::new(),
    });

    let retry = Order::pay(account("A"), account("sales@A"), Amount::new(5)).reference("w-1");
    let receipt = client([&home.address]).send(&retry.within(Duration::from_secs(3))).await.unwrap();
    assert_matches!(receipt.result(), OrderResult::Unknown(_), "{receipt:?}");
    assert!(home.calls.lock().unwrap().iter().any(|call| matches!(call, CallBody::Refer { .. })));
}
