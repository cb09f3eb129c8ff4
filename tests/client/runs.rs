//! Tests of `paxbank run` with scripted homes. Tests with real ones are in `tests/sockets/runs.rs`.
//!
//! A home's horizon is the id up to which it has forgotten its decisions. It answers `Expired` for such ids.

use std::process::Stdio;

use paxos_banking::client::Refusal;
use paxos_banking::ledger::{AccountState, Action, Answer, Grounds, Operation, PaymentPart, Split};
use paxos_banking::types::{Amount, Height, Seq, TransferId};
use paxos_banking::wire::client::{
    Balance, Call, CallBody, FailureCode, LogEntry, ReplyBody, Transfer, TransferOutcome,
};
use serde_json::json;
use tokio::io::AsyncWriteExt as _;

use crate::commands::{json_of, text_of};
use crate::node::{Act, Bank, all, approved, each, failed, transfers_in};

const ID: &str = "01ARZ3NDEKTSV4RRFFQ69G5FAV";

/// Answers like a home without unsettled entries and without blocks.
fn nothing_paid(call: &Call) -> Act {
    Act::Send(match call.ask {
        CallBody::Settle { .. } => ReplyBody::Settled { height: Height(0), not_heard: [].into() },
        CallBody::Log { .. } => ReplyBody::Log(Vec::new()),
        CallBody::Chain { .. } => ReplyBody::Chain { height: Height(0), blocks: Vec::new() },
        // Without balances, `run` sends each line alone.
        CallBody::Balance { .. } => return failed(FailureCode::BadCall),
        // A resumed run looks for rows that it has paid.
        CallBody::Payments(_) => return failed(FailureCode::BadCall),
        _ => panic!("{call:?}"),
    })
}

#[tokio::test]
async fn r10_a_line_whose_id_has_expired_is_sent_under_its_next_one_once_nothing_of_it_is_found() {
    let mut bank = Bank::new().await;
    let home = bank.start("A", move |call| {
        let Some(transfers) = transfers_in(&call.ask) else { return vec![nothing_paid(call)] };
        let expired = transfers[0].3.units() == 1 && transfers[0].0.to_string().starts_with(&ID[..10]);
        vec![all(call, &if expired { Answer::Expired } else { approved("A", 1, None) })]
    });
    let directory = tempfile::tempdir().unwrap();
    let file = directory.path().join("transfers.txt");
    std::fs::write(&file, "(A, B, 1)\n(A, B, 2)\n").unwrap();
    let (status, text) = text_of(&["run", file.to_str().unwrap(), "--nodes", &home.address, "--run-id", ID]).await;
    assert!(status == 0 && text.contains("2 approved, 0 refused, 0 unknown in "), "{text}");
    let calls = home.calls.lock().unwrap();
    let position = |wanted: fn(&CallBody) -> bool| calls.iter().position(wanted).unwrap();
    let settled = position(|ask| matches!(ask, CallBody::Settle { .. }));
    let read =
        [position(|ask| matches!(ask, CallBody::Log { .. })), position(|ask| matches!(ask, CallBody::Chain { .. }))];
    let transfers = |ask: &CallBody| transfers_in(ask).is_some();
    let next = calls[settled..].iter().position(transfers).unwrap() + settled;
    assert!(position(|ask| transfers_in(ask).is_some()) < settled && settled < read[0]);
    assert!(read[0] < read[1] && read[1] < next, "first the log, then the chain, then the next id");
}

/// Homes repeatedly forget ids of lines in progress if a file has more than a million lines.
#[tokio::test]
async fn homes_are_searched_once_for_all_lines_that_are_under_way() {
    let run_ms = ID.parse::<TransferId>().unwrap().unix_ms();
    let horizon = TransferId::from_parts(run_ms, 1 << 79);
    let mut bank = Bank::new().await;
    let home = bank.start("A", move |call| {
        let Some(transfers) = transfers_in(&call.ask) else { return vec![nothing_paid(call)] };
        let answer = |id| if id <= horizon { Answer::Expired } else { approved("A", 1, None) };
        let outcomes = (0..).zip(&transfers).map(|(index, transfer)| TransferOutcome::new(index, answer(transfer.0)));
        vec![Act::Send(ReplyBody::Outcomes(outcomes.collect()))]
    });
    let directory = tempfile::tempdir().unwrap();
    let file = directory.path().join("transfers.txt");
    std::fs::write(&file, (1..=50_000).map(|n| format!("(A, B, {n})\n")).collect::<String>()).unwrap();
    let run = ["run", file.to_str().unwrap(), "--nodes", &home.address, "--run-id", ID, "--window", "50000"];
    let (status, text) = text_of(&run).await;
    assert!(status == 0 && text.contains("50000 approved, "), "{}", &text[text.len().saturating_sub(200)..]);
    let calls = home.calls.lock().unwrap();
    let read = calls.iter().filter(|ask| matches!(ask, CallBody::Log { .. })).count();
    assert!((1..=4).contains(&read), "the log of the home was read {read} times");
}

#[tokio::test]
async fn an_unfinished_run_must_be_resumed_and_cannot_be_started_again() {
    let mut bank = Bank::new().await;
    let silent = std::sync::Arc::new(std::sync::atomic::AtomicBool::new(true));
    let is_silent = silent.clone();
    let home = bank.start("A", move |call| {
        let Some(transfers) = transfers_in(&call.ask) else { return vec![nothing_paid(call)] };
        let is_lost = transfers[0].3.units() == 2 && is_silent.load(std::sync::atomic::Ordering::Relaxed);
        if is_lost { vec![] } else { vec![all(call, &approved("A", 1, None))] }
    });
    let directory = tempfile::tempdir().unwrap();
    let (file, kept) = (directory.path().join("pay.txt"), directory.path().join("pay.txt.run-id"));
    std::fs::write(&file, "(A, B, 1)\n(A, B, 2)\n").unwrap();
    let run = ["run", file.to_str().unwrap(), "--nodes", &home.address, "--deadline", "1s"];
    let (status, output) = json_of(&run).await;
    let id = output["run_id"].as_str().unwrap();
    assert_eq!((status, std::fs::read_to_string(&kept).unwrap().trim()), (4, id));
    silent.store(false, std::sync::atomic::Ordering::Relaxed);
    let sent = home.transfers().len();
    for other in [&[][..], &["--run-id", ID]] {
        let (status, output) = json_of(&[&run, other].concat()).await;
        let message = output["error"]["message"].as_str().unwrap();
        assert!(status == 2 && message.contains(&format!("To resume it, pass --run-id {id}")), "{message}");
    }
    assert_eq!(home.transfers().len(), sent, "nothing is sent");
    let (status, output) = json_of(&[&run[..], &["--run-id", id]].concat()).await;
    assert_eq!((status, &output["approved"], kept.exists()), (0, &json!(2), false));
    assert_eq!(json_of(&run).await.0, 0, "once it has ended, the file may be begun again");
}

/// A home with a new store has forgotten all earlier ids.
#[tokio::test]
async fn r10_lines_that_are_paid_together_go_on_after_their_ids_have_expired() {
    for was_paid in [true, false] {
        let (mut bank, mut first) = (Bank::new().await, Vec::new());
        let home = bank.start("A", move |call| {
            let CallBody::Pay { transfers, .. } = &call.ask else {
                let paid = if was_paid { first.as_slice() } else { &[] };
                let logged = paid.iter().zip(1..).map(|(Transfer(id, from, to, amount), seq)| {
                    let action = Action::Transfer { from: *from, to: *to, amount: *amount };
                    LogEntry(Seq(seq), Operation { id: *id, action })
                });
                return match call.ask {
                    CallBody::Log { from } => {
                        vec![Act::Send(ReplyBody::Log(logged.filter(|entry| entry.0 >= from).collect()))]
                    }
                    // The probes that use up the first ids.
                    CallBody::Transfers { .. } => vec![all(call, &Answer::Expired)],
                    _ => vec![nothing_paid(call)],
                };
            };
            if first.is_empty() {
                first.clone_from(transfers);
            }
            // The home still knows the id of one line, but the group is forgotten.
            let has_expired = transfers[0].0 <= first[0].0;
            vec![all(call, &if has_expired { Answer::Expired } else { approved("A", 1, None) })]
        });
        let directory = tempfile::tempdir().unwrap();
        let file = directory.path().join("order.csv");
        std::fs::write(&file, "from,to,amount\nA,B,1\nx@A,B,2\n").unwrap();
        let run = ["run", file.to_str().unwrap(), "--nodes", &home.address, "--run-id", ID, "--together"];
        let (status, reply) = json_of(&run).await;
        assert_eq!((status, &reply["approved"]), (0, &json!(2)), "{reply}");
        let calls = home.calls.lock().unwrap();
        let sent = calls.iter().filter_map(|ask| match ask {
            CallBody::Pay { transfers, .. } => {
                Some(transfers.iter().map(|transfer| transfer.0.unix_ms()).collect::<Vec<_>>())
            }
            _ => None,
        });
        let first_ms = ID.parse::<TransferId>().unwrap().unix_ms();
        let expected = [vec![first_ms; 2], vec![first_ms + 1_000; 2]];
        assert_eq!(
            sent.collect::<Vec<_>>(),
            expected[..if was_paid { 1 } else { 2 }],
            "all lines get the next id, or none"
        );
    }
}

#[tokio::test]
async fn r10_a_group_skips_the_ids_that_have_expired_for_a_later_payer_of_a_line() {
    let horizon = TransferId::from_parts(ID.parse::<TransferId>().unwrap().unix_ms() + 100_000, 0);
    let has_expired = move |Transfer(id, from, ..): &Transfer| *id <= horizon && from.to_string() == "second@A";
    let mut bank = Bank::new().await;
    let home = bank.start("A", move |call| match &call.ask {
        CallBody::Order { legs, .. } if legs[0].transfers.iter().any(has_expired) => vec![all(call, &Answer::Expired)],
        CallBody::Order { legs, .. } => {
            let Transfer(_, from, to, amount) = legs[0].transfers[0];
            let mut of_list = TransferOutcome::new(0, approved("A", 1, None));
            of_list.set_split(Split { parts: vec![PaymentPart::new(from, to, amount)], ..Split::default() });
            vec![Act::Send(ReplyBody::Outcomes(vec![of_list, TransferOutcome::new(1, approved("A", 2, None))]))]
        }
        // Probes for expired ids.
        CallBody::Transfers { transfers, .. } | CallBody::Pay { transfers, .. } => {
            let unknown = |account| Answer::Refused(Grounds::new(Refusal::UnknownAccount { account }, Height(0)));
            let answer = |probe: &Transfer| if has_expired(probe) { Answer::Expired } else { unknown(probe.2) };
            let outcomes = (0..).zip(transfers).map(|(index, probe)| TransferOutcome::new(index, answer(probe)));
            vec![Act::Send(ReplyBody::Outcomes(outcomes.collect()))]
        }
        CallBody::Trace { .. } => vec![Act::Send(ReplyBody::Traces { height: Height(0), traces: Vec::new() })],
        _ => vec![nothing_paid(call)],
    });
    let directory = tempfile::tempdir().unwrap();
    let file = directory.path().join("order.csv");
    std::fs::write(&file, "from,to,amount\n\"first@A,second@A\",B,1\nx@A,B,2\n").unwrap();
    let run = ["run", file.to_str().unwrap(), "--nodes", &home.address, "--run-id", ID, "--together"];
    let (status, reply) = json_of(&run).await;
    assert_eq!((status, &reply["approved"]), (0, &json!(2)), "{reply}");
    let attempts = home.calls.lock().unwrap().iter().filter(|ask| matches!(ask, CallBody::Order { .. })).count();
    assert_eq!(attempts, 3, "two steps are tried, and the first valid one is searched for");
}

/// Only the probes keep a later process from paying a line of the group again, under its first id.
#[tokio::test]
async fn r10_a_group_takes_no_later_ids_while_its_probes_fail() {
    let run_ms = ID.parse::<TransferId>().unwrap().unix_ms();
    let mut bank = Bank::new().await;
    let home = bank.start("A", move |call| match &call.ask {
        CallBody::Pay { transfers, .. } if transfers[0].0.unix_ms() == run_ms => vec![all(call, &Answer::Expired)],
        CallBody::Pay { .. } => vec![all(call, &approved("A", 1, None))],
        CallBody::Transfers { .. } => vec![failed(FailureCode::BadCall)],
        _ => vec![nothing_paid(call)],
    });
    let directory = tempfile::tempdir().unwrap();
    let file = directory.path().join("order.csv");
    std::fs::write(&file, "from,to,amount\nquiet@A,B,1\nbusy@A,B,2\n").unwrap();

    let run = ["run", file.to_str().unwrap(), "--nodes", &home.address, "--run-id", ID, "--together"];
    let (status, reply) = json_of(&run).await;

    assert_eq!((status, &reply["unknown"]), (4, &json!(2)), "{reply}");
    assert_eq!(home.calls.lock().unwrap().iter().filter(|ask| matches!(ask, CallBody::Pay { .. })).count(), 1);
}

/// A home of a bank with three nodes may ask for the money of a line seven times, after it has opened a part (S7).
#[tokio::test]
async fn r10_a_line_that_waits_through_many_settlements_gets_no_further_id() {
    let run_ms = ID.parse::<TransferId>().unwrap().unix_ms();
    let mut bank = Bank::new().await;
    let mut waiting = None;
    let mut settlements = 0;
    let home = bank.start("A", move |call| {
        settlements += usize::from(matches!(call.ask, CallBody::Settle { .. }));
        vec![match &call.ask {
            CallBody::Transfers { transfers, .. } | CallBody::Pay { transfers, .. } => {
                // An earlier process has left the line waiting under its third id.
                let Transfer(id, from, to, amount) = transfers[0];
                let third = TransferId::from_parts(run_ms + 2_000, id.into());
                waiting.get_or_insert(Operation { id: third, action: Action::Transfer { from, to, amount } });
                all(call, &if id.unix_ms() == run_ms { Answer::Expired } else { approved("A", 2, None) })
            }
            CallBody::Log { from: Seq(1) } if settlements >= 9 => {
                Act::Send(ReplyBody::Log(vec![LogEntry(Seq(1), waiting.unwrap())]))
            }
            _ => nothing_paid(call),
        }]
    });
    let directory = tempfile::tempdir().unwrap();
    let file = directory.path().join("transfers.txt");
    std::fs::write(&file, "(A, B, 1)\n").unwrap();

    let (status, reply) = json_of(&["run", file.to_str().unwrap(), "--nodes", &home.address, "--run-id", ID]).await;

    assert_eq!((status, &reply["transfers"][0]["seq"], home.transfers().len()), (0, &json!(1), 1), "{reply}");
}

#[cfg(unix)]
#[tokio::test]
async fn a_signal_ends_the_wait_for_a_group_and_the_run_keeps_its_id() {
    let mut bank = Bank::new().await;
    let (arrived, mut arrivals) = tokio::sync::mpsc::unbounded_channel();
    let home = bank.start("A", move |call| {
        let CallBody::Pay { .. } = call.ask else { return vec![nothing_paid(call)] };
        arrived.send(()).unwrap();
        Vec::new()
    });
    let directory = tempfile::tempdir().unwrap();
    let file = directory.path().join("order.csv");
    std::fs::write(&file, "from,to,amount\nA,B,1\nx@A,B,2\n").unwrap();
    let mut command = tokio::process::Command::new(env!("CARGO_BIN_EXE_paxbank"));
    command.arg("run").arg(&file).args(["--nodes", &home.address, "--together", "--deadline=60s", "--output=json"]);
    let child = command.stdout(Stdio::piped()).stderr(Stdio::null()).kill_on_drop(true).spawn().unwrap();
    tokio::time::timeout(std::time::Duration::from_secs(60), arrivals.recv()).await.unwrap();
    crate::common::signal::send("INT", child.id().unwrap());
    let output = child.wait_with_output().await.unwrap();
    let reply: serde_json::Value = serde_json::from_slice(&output.stdout).unwrap();
    assert_eq!((output.status.code(), &reply["unknown"]), (Some(4), &json!(2)), "{reply}");
    assert_eq!(reply["transfers"][0]["reason"]["code"], "interrupted");
    assert!(directory.path().join("order.csv.run-id").exists());
}

/// So two consecutive runs use the same id for a line, unless the id of the first run has expired.
#[tokio::test]
async fn r10_each_line_is_sent_under_the_smallest_of_its_ids_that_has_not_expired() {
    /// The bits of an id after its time.
    const REST: u128 = (1 << 80) - 1;
    // The horizon is in the middle of the ids that the lines get five days after their first ones.
    let run_ms = (u128::from(ID.parse::<TransferId>().unwrap()) >> 80) as u64;
    let horizon = TransferId::from_parts(run_ms + 5 * 86_400_000, REST / 2);
    let mut bank = Bank::new().await;
    let home = bank.start("A", move |call| {
        if transfers_in(&call.ask).is_none() {
            return vec![nothing_paid(call)];
        }
        each(call, |&Transfer(id, _, to, _)| {
            Some(match (id <= horizon, to.home().as_str()) {
                (true, _) => Answer::Expired,
                (false, "B") => approved("A", 1, None),
                (false, _) => Answer::Refused(Grounds::new(Refusal::UnknownAccount { account: to }, Height(0))),
            })
        })
    });
    let directory = tempfile::tempdir().unwrap();
    let file = directory.path().join("transfers.txt");
    std::fs::write(&file, (1..=40).map(|n| format!("(A, B, {n})\n")).collect::<String>()).unwrap();
    let (status, output) = json_of(&["run", file.to_str().unwrap(), "--nodes", &home.address, "--run-id", ID]).await;
    assert_eq!((status, &output["approved"]), (0, &json!(40)));
    for line in output["transfers"].as_array().unwrap() {
        let id: TransferId = line["id"].as_str().unwrap().parse().unwrap();
        let rest = u128::from(id) & REST;
        let days_ms = 5 * 86_400_000 + if rest > REST / 2 { 0 } else { 1_000 };
        assert_eq!(id, TransferId::from_parts(run_ms + days_ms, rest), "{line}");
    }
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
        let (status, value) = json_of(&run).await;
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
