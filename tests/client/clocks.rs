//! Tests of wrong clocks. They must not stop a payment, nor cause a second one.

use std::assert_matches;
use std::process::Output;
use std::time::Duration;

use paxos_banking::client::{ClientError, Outcome, Why};
use paxos_banking::ledger::{Answer, Request, Wait};
use paxos_banking::types::{Amount, Height, TransferId};
use paxos_banking::wire::client::{Call, CallBody, FailureCode, ReplyBody, State, Status};
use paxos_banking::wire::wall_clock_ms;
use serde_json::{Value, json};

use crate::commands::{json_of, paxbank};
use crate::common::orders::WithoutDeadline as _;
use crate::node::{Act, Bank, Node, all, approved, client, failed, node, request, status, transfers_in};

const HOUR: i64 = 3_600;

/// A time limit that no test reaches.
const LONG: Duration = Duration::from_secs(30);

/// Starts a busy home whose clock is ahead by this number of seconds. It accepts ids from 30 seconds before its time to
/// 60 seconds after it. The first `lost` transfers close the connection.
fn start(bank: &mut Bank, name: &'static str, ahead: i64, mut lost: usize) -> Node {
    let welcome = bank.welcome(name);
    let good = status(welcome.node, &welcome);
    let take = move |call: &Call, id: TransferId| {
        let now_ms = wall_clock_ms().saturating_add_signed(ahead * 1_000);
        match id.unix_ms() {
            ms if ms < now_ms - 30_000 => all(call, &Answer::Expired),
            ms if ms > now_ms + 60_000 => all(call, &Answer::NotReady),
            _ => all(call, &approved(name, 1, Some(1))),
        }
    };
    bank.start_bare(name, move |call| match &call.ask {
        CallBody::Hello { .. } => vec![Act::Send(ReplyBody::Welcome(welcome.clone()))],
        CallBody::Status => {
            let clock_ms = Some(wall_clock_ms().saturating_add_signed(ahead * 1_000));
            vec![Act::Send(ReplyBody::Status(Status { clock_ms, ..good.clone() }))]
        }
        ask if transfers_in(ask).is_some() && lost > 0 => {
            lost -= 1;
            vec![Act::Close]
        }
        CallBody::Open { id, .. } => vec![take(call, *id)],
        CallBody::Trace { .. } => vec![Act::Send(ReplyBody::Traces { height: Height(1), traces: Vec::new() })],
        CallBody::WholeBalance { .. } => vec![failed(FailureCode::BadCall)],
        ask => vec![take(call, transfers_in(ask).unwrap_or_else(|| panic!("{call:?}"))[0].0)],
    })
}

fn text(bytes: &[u8]) -> &str {
    std::str::from_utf8(bytes).unwrap()
}

/// Returns the ids that stderr announces before they are used, in their order.
fn announced_ids(output: &Output) -> Vec<TransferId> {
    let lines = text(&output.stderr).lines().filter(|line| line.starts_with("paxbank: sending "));
    lines.map(|line| line.rsplit(' ').next().unwrap().parse().unwrap()).collect()
}

#[tokio::test]
async fn r10_a_payment_goes_on_with_a_new_id_whichever_clock_is_wrong() {
    let here = "this machine's clock is wrong, at least ";
    let of_a = "the clock of node A is wrong or was, at least ";
    for (ahead, clock, side) in [
        ([300, 300, 300], here, " s behind those of the nodes A, B, C; nothing is executed under the id "),
        ([-HOUR, -HOUR, -HOUR], here, " s ahead of those of the nodes A, B, C; nothing is executed under the id "),
        ([300, 0, 0], of_a, " s ahead of this machine's and other nodes'; nothing is executed under the id "),
        ([-300, 0, 0], of_a, " s behind this machine's and other nodes'; nothing is executed under the id "),
    ] {
        let mut bank = Bank::new().await;
        let [a, b, c] = [("A", 0), ("B", 1), ("C", 2)].map(|(name, index)| start(&mut bank, name, ahead[index], 0));
        let asked = [&["transfer", "A", "B", "5"][..], &["open", "x@A"]];
        for command in asked {
            let output = paxbank(&[command, &["--nodes", &a.address, "--output", "json"]].concat()).await;
            let (reply, value): (_, Value) = (text(&output.stderr), serde_json::from_slice(&output.stdout).unwrap());
            assert_eq!((output.status.code(), &value["outcome"]), (Some(0), &json!("approved")), "{reply}");
            let ids = announced_ids(&output);
            assert_eq!((ids.len(), &value["id"]), (2, &json!(ids[1])), "{reply}");
            assert!(reply.contains(clock) && reply.contains(&format!("{side}{}", ids[0])), "{reply}");
        }
        drop((b, c));
    }
}

#[tokio::test]
async fn r10_an_id_that_may_have_been_used_before_is_never_replaced() {
    let mut bank = Bank::new().await;
    let home = start(&mut bank, "A", 300, 0);
    let given = TransferId::from_parts(wall_clock_ms(), 7).to_string();
    let transfer = ["transfer", "A", "B", "5", "--nodes", &home.address, "--deadline", "20s"];
    let (status, value) = json_of(&[&transfer[..], &["--id", &given]].concat()).await;
    let reason = &value["reason"]["code"];
    assert_eq!((status, &value["id"], reason), (1, &json!(given), &json!("expired")), "no block holds it");
    assert_eq!(home.transfers().len(), 1);
    let late = TransferId::from_parts(wall_clock_ms() + 3_600_000, 7).to_string();
    let (status, value) = json_of(&[&transfer[..], &["--id", &late]].concat()).await;
    let message = value["error"]["message"].as_str().unwrap();
    assert!(status == 3 && message.contains("more than a minute ahead of this node's clock"), "{value}");
    assert!(!message.contains("new id"), "an earlier process may have sent it: {message}");
    drop(home);

    // The first attempt may have arrived.
    let mut bank = Bank::new().await;
    let home = start(&mut bank, "A", 300, 1);
    let transfer = ["transfer", "A", "B", "5", "--nodes", &home.address, "--deadline", "20s"];
    let (status, value) = json_of(&transfer).await;
    assert_eq!((status, &value["outcome"], &value["reason"]["code"]), (1, &json!("refused"), &json!("expired")));
    let sent = home.transfers();
    assert_eq!((sent.len(), sent[0][0].0), (2, sent[1][0].0));
}

#[tokio::test]
async fn r10_the_library_reports_an_id_out_of_range_and_then_uses_the_clock_of_the_home() {
    for ahead in [300, -300] {
        let mut bank = Bank::new().await;
        let home = start(&mut bank, "A", ahead, 0);
        let client = client([&home.address]);
        let first = request(&client, "A", "B", 5);
        let error = client.transfer(first, LONG).await.unwrap_err();
        assert!(matches!(error, ClientError::NotReady(_)) && !error.may_have_been_sent(), "{error}");
        assert!(error.to_string().contains("generate a new id"), "{error}");
        let outcome = client.transfer(request(&client, "A", "B", 5), LONG).await.unwrap();
        assert_matches!(outcome, Outcome::Approved(_));
        if ahead > 0 {
            let Outcome::Unknown(unknown) = client.transfer(first, LONG).await.unwrap() else { panic!("sent twice") };
            assert_eq!(unknown.why, Why::Expired);
        }
    }
    // The client also learns the home's clock from a status response.
    let mut bank = Bank::new().await;
    let home = start(&mut bank, "A", 300, 0);
    let client = client([&home.address]);
    client.status().await.unwrap();
    let request = Request { wait: Wait::Settled, ..request(&client, "A", "B", 5) };
    assert_matches!(client.transfer(request, LONG).await, Ok(Outcome::Approved(_)));
    assert_eq!((home.transfers().len(), request.amount), (1, Amount::new(5)));
}

#[tokio::test]
async fn the_exit_status_is_5_only_if_a_node_given_in_nodes_has_stopped() {
    let mut bank = Bank::new().await;
    let mut of = |name: &'static str, state: State| {
        let welcome = bank.welcome(name);
        let reply = Status { state, ..status(node(name), &welcome) };
        bank.start_bare(name, move |call| match call.ask {
            CallBody::Hello { .. } => vec![Act::Send(ReplyBody::Welcome(welcome.clone()))],
            _ => vec![Act::Send(ReplyBody::Status(reply.clone()))],
        })
    };
    let (a, b) = (of("A", State::Stopped), of("B", State::Ready));
    bank.close("C");
    for (nodes, expected) in
        [(a.address.clone(), 5), (b.address.clone(), 0), (format!("{},{}", b.address, a.address), 5)]
    {
        let (status, value) = json_of(&["status", "--nodes", &nodes]).await;
        assert_eq!((status, &value["nodes"]["A"]["state"]), (expected, &json!("stopped")), "{nodes}");
    }
}
