//! Tests that a question without an answer is never taken for a "no".

use std::assert_matches;
use std::collections::BTreeMap;
use std::time::Duration;

use paxos_banking::client::{ClientError, ExpiryRule};
use paxos_banking::wire::client::{Call, CallBody, FailureCode, Levels, ReplyBody, Status, TransferOutcome};
use serde_json::json;

use crate::commands::json_of;
use crate::node::{Act, Bank, approved, client, failed, node, status};

#[tokio::test]
async fn a_node_whose_store_does_not_respond_has_not_said_that_there_are_no_expiry_rules() {
    let mut bank = Bank::new().await;
    bank.close("B");
    bank.close("C");
    let home = bank.start("A", |_| vec![failed(FailureCode::BadCall)]);

    let rules = client([&home.address]).expiry_rules(Duration::from_secs(10)).await;
    assert_matches!(rules, Err(ClientError::NotReady(_)));
}

#[tokio::test]
async fn a_rule_is_not_set_while_it_is_unknown_whether_it_takes_the_term_from_packs() {
    let mut bank = Bank::new().await;
    bank.close("B");
    bank.close("C");

    let mut packs = ExpiryRule::new("packs-", "A".parse().unwrap());
    packs.after = Some("1y".parse().unwrap());
    packs.packs = true;
    let mut levels = Levels::new(10, BTreeMap::new());
    levels.expiry_rules.push(packs);

    let welcome = bank.welcome("A");
    let status = Status { levels: Some(levels), ..status(node("A"), &welcome) };
    let home = bank.start_bare("A", move |call: &Call| match call.ask {
        CallBody::Hello { .. } => vec![Act::Send(ReplyBody::Welcome(welcome.clone()))],
        CallBody::Status => vec![Act::Send(ReplyBody::Status(status.clone()))],
        CallBody::Accounts(_) => vec![failed(FailureCode::NotReady)],
        _ => vec![failed(FailureCode::BadCall)],
    });

    let rule = ["expiry", "--for", "packs-x*", "--rest-to", "A", "--nodes", &home.address, "--deadline", "4s"];
    let (exit_status, answer) = json_of(&rule).await;
    assert_eq!(exit_status, 3, "{answer}");
    assert_matches!(home.calls.lock().unwrap().last(), Some(CallBody::Accounts(_) | CallBody::Status));
}

#[tokio::test]
async fn a_reopened_account_may_still_be_frozen_if_its_site_does_not_tell() {
    let mut bank = Bank::new().await;
    let home = bank.start("A", |call| match call.ask {
        CallBody::Set { .. } => {
            vec![Act::Send(ReplyBody::Outcomes(vec![TransferOutcome::new(0, approved("A", 1, Some(0)))]))]
        }
        CallBody::Balance { .. } => vec![failed(FailureCode::NotReady)],
        _ => vec![failed(FailureCode::BadCall)],
    });

    let (_, answer) = json_of(&["reopen", "card@A", "--at", "A", "--nodes", &home.address]).await;
    let facts = json!([answer["outcome"], answer["still_frozen"], answer["not_heard"]]);
    assert_eq!(facts, json!(["approved", true, ["A"]]), "{answer}");
}
