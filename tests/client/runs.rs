//! Tests of `paxbank run` with scripted homes. Tests with real ones are in `tests/sockets/runs.rs`.

use std::process::Stdio;

use paxos_banking::ledger::{AccountState, Answer, Approval, Found, Verdict};
use paxos_banking::types::{Amount, Height, Seq};
use paxos_banking::wire::client::{
    Balance, Call, CallBody, Failure, FailureCode, ReplyBody, Transfer, TransferOutcome,
};
use serde_json::json;
use tokio::io::AsyncWriteExt as _;

use crate::commands::json_of;
use crate::node::{Act, Bank, all, approved, failed, node, transfers_in};

/// Answers like a home without unsettled entries and without blocks.
fn nothing_paid(call: &Call) -> Act {
    Act::Send(match call.ask {
        CallBody::Settle { .. } => ReplyBody::Settled { height: Height(0), not_heard: [].into() },
        // Without balances, `run` sends each line alone.
        CallBody::Balance { .. } => return failed(FailureCode::BadCall),
        _ => panic!("{call:?}"),
    })
}

/// Runs a line whose first call gets no answer, and whose id has expired at the next call. The history has the id if
/// `is_in_history`. Returns the exit status, and the number of ids that were sent.
async fn run_until_expired(flags: &[&str], is_in_history: bool) -> (i32, usize) {
    let mut bank = Bank::new().await;
    let mut first = None;
    let home = bank.start("A", move |call| match (transfers_in(&call.ask), first) {
        (Some(transfers), None) => {
            first = Some(transfers[0]);
            vec![all(call, &Answer::Pending)]
        }
        (Some(transfers), Some(Transfer(id, ..))) => {
            vec![all(call, &if transfers[0].0 == id { Answer::Expired } else { approved("A", 1, None) })]
        }
        (None, Some(Transfer(id, from, to, amount))) if is_in_history && matches!(call.ask, CallBody::Trace { .. }) => {
            let approval = Approval { origin: node("A"), seq: Seq(1), height: Some(Height(1)) };
            let traces = vec![Found::of_triplet(id, from, to, amount, Verdict::Approved(approval))];
            vec![Act::Send(ReplyBody::Traces { height: Height(1), traces })]
        }
        _ => vec![failed(FailureCode::BadCall)],
    });
    let directory = tempfile::tempdir().unwrap();
    let file = directory.path().join("transfers.txt");
    std::fs::write(&file, "(A, B, 1)\n").unwrap();

    let (status, _) = json_of(&[&["run", file.to_str().unwrap(), "--nodes", &home.address], flags].concat()).await;
    let ids: std::collections::BTreeSet<_> = home.transfers().concat().iter().map(|transfer| transfer.0).collect();
    (status, ids.len())
}

#[tokio::test]
async fn r10_after_expired_only_a_line_with_a_reference_gets_a_new_id() {
    for way in ["--window=1", "--together"] {
        assert_eq!(run_until_expired(&[way, "--reference=march"], false).await, (0, 2), "{way}");
        assert_eq!(run_until_expired(&[way], true).await, (0, 1), "{way}");
        assert_eq!(run_until_expired(&[way], false).await, (4, 1), "{way}");
    }
}

#[tokio::test]
async fn c12_a_named_run_sends_nothing_while_the_index_cannot_tell_which_cards_were_replaced() {
    let mut bank = Bank::new().await;
    bank.close("B");
    bank.close("C");
    let home = bank.start("A", |call| match call.ask {
        CallBody::Accounts(_) => vec![Act::Send(ReplyBody::Failed(Failure::index_is("being built. Try again.")))],
        ref ask if transfers_in(ask).is_some() => vec![all(call, &approved("A", 1, None))],
        _ => vec![failed(FailureCode::BadCall)],
    });
    let directory = tempfile::tempdir().unwrap();
    let file = directory.path().join("transfers.txt");
    std::fs::write(&file, "(A, new@A, 1)\n").unwrap();

    let run = ["run", file.to_str().unwrap(), "--nodes", &home.address, "--reference=march", "--deadline=3s"];
    let (status, value) = json_of(&run).await;
    assert_eq!((status, home.transfers().len()), (3, 0), "{value}");
    assert!(value.to_string().contains("The index is being built"), "{value}");
}

#[cfg(unix)]
#[tokio::test]
async fn a_signal_ends_the_wait_for_a_group() {
    let mut bank = Bank::new().await;
    let (arrived, mut arrivals) = tokio::sync::mpsc::unbounded_channel();
    let home = bank.start("A", move |call| {
        let CallBody::Pay { .. } = call.ask else { return vec![nothing_paid(call)] };
        arrived.send(()).unwrap();
        Vec::new()
    });
    let directory = tempfile::tempdir().unwrap();
    let file = directory.path().join("order.csv");
    std::fs::write(&file, "(A, B, 1)\n(x@A, B, 2)\n").unwrap();
    let mut command = tokio::process::Command::new(env!("CARGO_BIN_EXE_paxbank"));
    command.arg("run").arg(&file).args(["--nodes", &home.address, "--together", "--deadline=60s", "--output=json"]);
    command.arg("--no-reference");
    let child = command.stdout(Stdio::piped()).stderr(Stdio::null()).kill_on_drop(true).spawn().unwrap();
    tokio::time::timeout(std::time::Duration::from_secs(60), arrivals.recv()).await.unwrap();
    crate::common::signal::send("INT", child.id().unwrap());
    let output = child.wait_with_output().await.unwrap();
    let reply: serde_json::Value = serde_json::from_slice(&output.stdout).unwrap();
    assert_eq!((output.status.code(), &reply["unknown"]), (Some(4), &json!(2)), "{reply}");
    assert_eq!(reply["transfers"][0]["reason"]["code"], "interrupted");
}

#[tokio::test]
async fn a_home_that_is_away_stops_only_its_own_lines_and_those_that_need_their_money() {
    let mut bank = Bank::new().await;
    bank.close("A");
    let b = bank.start("B", |call| vec![all(call, &approved("B", 1, None))]);
    let _c = bank.start("C", |call| vec![all(call, &approved("C", 1, None))]);
    let lines = ["A, x@B, 1", "B, C, 2", "x@B, y@B, 3", "B, x@B, 4", "y@B, C, 5", "C, B, 6", "A, C, 7", "z@B, A, 8"];
    // In order, the credits to x@B and to A must not overtake the undecided debits of these accounts.
    for (window, credits_pass) in [("1", false), ("1000", true)] {
        let approved = [false, true, false, credits_pass, false, false, false, credits_pass];
        let directory = tempfile::tempdir().unwrap();
        let file = directory.path().join(window);
        std::fs::write(&file, lines.map(|line| format!("({line})\n")).concat()).unwrap();
        let run = ["run", file.to_str().unwrap(), "--nodes", &b.address, "--deadline", "3s", "--window", window];
        let (status, value) = json_of(&[&run[..], &["--no-reference"]].concat()).await;
        let output: Vec<_> =
            value["transfers"].as_array().unwrap().iter().map(|t| t["outcome"] == "approved").collect();
        assert_eq!((status, output), (3, approved.to_vec()), "{value}");
        assert_eq!(
            [&value["approved"], &value["unknown"], &value["not_sent"]],
            if credits_pass { [3, 0, 5] } else { [1, 0, 7] }
        );
    }
}

#[tokio::test]
async fn lines_keep_their_order_if_their_home_rejects_a_call_because_of_one() {
    let is_denied = |transfers: &[Transfer]| transfers.iter().any(|transfer| transfer.3.units() == 5);
    let mut bank = Bank::new().await;
    let home = bank.start("A", move |call| match call.ask {
        CallBody::Balance { account, .. } => vec![Act::Send(ReplyBody::Balance(Balance {
            account,
            spendable: Some(Amount::new(1_000)),
            settled: Amount::new(1_000),
            height: Height(0),
            not_heard: [].into(),
            state: AccountState::Open,
        }))],
        ref ask if transfers_in(ask).is_some_and(|transfers| is_denied(&transfers)) => {
            vec![failed(FailureCode::BadCall)]
        }
        _ => vec![all(call, &approved("A", 1, None))],
    });
    let directory = tempfile::tempdir().unwrap();
    let file = directory.path().join("transfers.txt");
    std::fs::write(&file, (1..=40).map(|n| format!("(A, B, {n})\n")).collect::<String>()).unwrap();
    let (status, value) = json_of(&["run", file.to_str().unwrap(), "--nodes", &home.address]).await;
    assert_eq!((status, &value["approved"], &value["not_sent"]), (3, &json!(39), &json!(1)), "{value}");
    let calls = home.transfers();
    assert_eq!(calls[1].len(), 39, "all lines after the first are sent together");
    let paid = calls.iter().filter(|transfers| !is_denied(transfers)).flatten();
    assert!(paid.map(|transfer| transfer.3.units()).is_sorted(), "{calls:?}");
}

#[tokio::test]
async fn a_line_that_may_have_arrived_stays_unknown_if_its_home_is_not_ready_later() {
    let mut bank = Bank::new().await;
    let mut count = 0;
    let home = bank.start("A", move |call| {
        count += 1;
        match count {
            1 => vec![all(call, &approved("A", 1, None))],
            // The home decides one of three transfers in time. Then it answers like a process that has just started.
            2 => vec![Act::Send(ReplyBody::Outcomes(vec![TransferOutcome::new(0, approved("A", 2, None))]))],
            _ => vec![all(call, &Answer::NotReady)],
        }
    });
    let directory = tempfile::tempdir().unwrap();
    let file = directory.path().join("transfers.txt");
    std::fs::write(&file, "(A, B, 1)\n(A, B, 2)\n(A, B, 3)\n(A, B, 4)\n").unwrap();
    let run = ["run", file.to_str().unwrap(), "--nodes", &home.address, "--deadline", "1s", "--window", "16"];
    let (status, value) = json_of(&run).await;
    assert_eq!((status, &value["approved"], &value["unknown"]), (4, &json!(2), &json!(2)), "{value}");
}

#[cfg(target_os = "linux")]
#[tokio::test]
async fn lines_from_a_pipe_are_all_paid_though_no_result_can_be_written() {
    for form in ["human", "json"] {
        let mut bank = Bank::new().await;
        let home = bank.start("A", |call| match call.ask {
            CallBody::Balance { .. } => vec![nothing_paid(call)],
            _ => vec![all(call, &approved("A", 1, None))],
        });
        let mut command = tokio::process::Command::new(env!("CARGO_BIN_EXE_paxbank"));
        command.args(["run", "-", "--nodes", &home.address, "--output", form]).stdin(Stdio::piped());
        let full = std::fs::File::create("/dev/full").unwrap();
        let mut child = command.stdout(full).stderr(Stdio::piped()).kill_on_drop(true).spawn().unwrap();
        child.stdin.take().unwrap().write_all("(A, B, 1)\n".repeat(1_000).as_bytes()).await.unwrap();
        let output = child.wait_with_output().await.unwrap();
        let reply = String::from_utf8(output.stderr).unwrap();
        assert!(output.status.code() == Some(0) && reply.contains("the result cannot be written"), "{reply}");
        assert_eq!(home.transfers().concat().len(), 1_000);
    }
}
