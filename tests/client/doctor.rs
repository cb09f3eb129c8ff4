//! Tests of `paxbank doctor`, with scripted nodes and on this machine.

use paxos_banking::types::{Hash, Height};
use paxos_banking::wire::client::{CLIENT_PROTOCOL_NEWEST, CallBody, Failure, FailureCode, ReplyBody, State, Status};
use serde_json::{Value, json};

use crate::commands::{json_of, text_of};
use crate::common::ports::free_address;
use crate::node::{Act, Bank, Node, node, status};

/// Starts a node that reports a good status, modified by `change`.
fn start(bank: &mut Bank, name: &str, change: impl Fn(&mut Status) + Send + 'static) -> Node {
    let welcome = bank.welcome(name);
    let peers = ["A", "B", "C"].map(node).into_iter().filter(|peer| *peer != welcome.node).collect();
    let mut good = Status { height: Height(3), peers_up: peers, ..status(welcome.node, &welcome) };
    "redb:A/A.redb".clone_into(&mut good.store);
    bank.start_bare(name, move |call| match call.ask {
        CallBody::Hello { .. } => vec![Act::Send(ReplyBody::Welcome(welcome.clone()))],
        CallBody::Status => {
            let mut status = good.clone();
            change(&mut status);
            vec![Act::Send(ReplyBody::Status(status))]
        }
        _ => panic!("{call:?}"),
    })
}

/// Returns the findings about a subject. Each has a level, and a message with advice.
fn findings<'a>(value: &'a Value, subject: &str) -> Vec<(&'a str, String)> {
    let checks = value["checks"].as_array().unwrap().iter().filter(|check| check["subject"] == subject);
    let text = |check: &Value| format!("{}; {}", check["message"], check["advice"]);
    checks.map(|check| (check["level"].as_str().unwrap(), text(check))).collect()
}

#[tokio::test]
async fn a_bank_in_order_is_ok_line_by_line() {
    let mut bank = Bank::new().await;
    let nodes = ["A", "B", "C"].map(|name| start(&mut bank, name, |_| {}));
    let (status, text) = text_of(&["doctor", "--nodes", &nodes[0].address]).await;
    assert_eq!(status, 0, "{text}");
    let version = env!("CARGO_PKG_VERSION");
    let expected = format!(
        "ok       paxbank: version {version}, client protocol {CLIENT_PROTOCOL_NEWEST}\n\
         ok       node A: ready at height 3\n\
         ok       node B: ready at height 3\n\
         ok       node C: ready at height 3\n\
         ok       bank: 3 of 3 nodes are ready\n\
         problems: 0, warnings: 0\n"
    );
    assert_eq!(text, expected);
}

#[tokio::test]
async fn problems_of_nodes_are_reported_with_advice() {
    let mut bank = Bank::new().await;
    bank.close("C");
    let c = bank.address("C");
    let a = start(&mut bank, "A", |status| {
        status.behind = 4;
        status.peers_up = [node("B")].into();
    });
    let b = start(&mut bank, "B", |status| {
        status.tip = Hash::from_bytes([9; 32]);
        status.peers_up = [].into();
        "memory".clone_into(&mut status.store);
    });
    let (status, value) = json_of(&["doctor", "--nodes", &a.address]).await;
    assert_eq!(status, 1, "{value}");
    let of_a = findings(&value, "node A");
    assert_eq!(of_a.iter().map(|(level, _)| *level).collect::<Vec<_>>(), ["ok", "warning", "warning"]);
    assert!(of_a[1].1.contains("4 blocks behind") && of_a[2].1.contains("not connected to C"), "{of_a:?}");
    let of_b = findings(&value, "node B");
    assert_eq!(of_b.iter().map(|(level, _)| *level).collect::<Vec<_>>(), ["ok", "problem", "warning"]);
    assert!(of_b[1].1.contains("has no quorum") && of_b[2].1.contains("in memory"), "{of_b:?}");
    let of_c = findings(&value, "node C");
    assert!(of_c.len() == 1 && of_c[0].0 == "problem" && of_c[0].1.contains(&c), "{of_c:?}");
    assert!(of_c[0].1.contains("Start the node"), "{of_c:?}");
    let of_bank = findings(&value, "bank");
    assert!(of_bank[0].1.contains("2 of 3 nodes are ready"), "{of_bank:?}");
    assert!(of_bank[1].0 == "problem" && of_bank[1].1.contains("A and B hold different blocks at height 3"));
    drop((a, b));

    let mut bank = Bank::new().await;
    let stopped = start(&mut bank, "A", |status| {
        (status.state, status.reason) = (State::Stopped, Some("the store went back".to_owned()));
    });
    let failing = start(&mut bank, "C", |status| {
        status.behind = 1;
        status.reason = Some("this node cannot write to its store (full): it approves nothing".to_owned());
    });
    let other = bank.start_bare("B", |_| {
        let message = "this node speaks 7".to_owned();
        vec![Act::Send(ReplyBody::Failed(Failure::new(FailureCode::Version, message)))]
    });
    let nodes = format!("{},{},{}", stopped.address, other.address, failing.address);
    let (status, value) = json_of(&["doctor", "--nodes", &nodes]).await;
    assert_eq!(status, 1, "{value}");
    let found = findings(&value, "node A").remove(0);
    assert!(found.0 == "problem" && found.1.contains("the store went back"), "{found:?}");
    let found = findings(&value, "node B").remove(0);
    assert!(found.0 == "problem" && found.1.contains("same version of paxbank as the nodes"), "{found:?}");
    let of_c = findings(&value, "node C");
    assert!(of_c[0].0 == "problem" && of_c[0].1.contains("cannot write to its store (full)"), "{of_c:?}");
    assert!(of_c[1].0 == "warning" && of_c[1].1.contains("1 block behind"), "{of_c:?}");
    drop((stopped, other, failing));
    let (status, value) = json_of(&["doctor", "--nodes", &nodes]).await;
    assert_eq!((status, &value["problems"]), (1, &json!(3)), "{value}");
}

fn now_ms() -> u64 {
    paxos_banking::wire::wall_clock_ms()
}

#[tokio::test]
async fn nodes_of_different_versions_and_clocks_that_are_apart_are_warned_of() {
    let reporting = |program: &str, ahead_ms: i64| {
        let program = program.to_owned();
        move |status: &mut Status| {
            status.program = Some(program.clone());
            status.clock_ms = Some(now_ms().saturating_add_signed(ahead_ms));
        }
    };
    let mut bank = Bank::new().await;
    let nodes = [start(&mut bank, "A", reporting("0.1.0", 0)), start(&mut bank, "B", reporting("0.1.0", 0))];
    let old = start(&mut bank, "C", reporting("0.0.9", 0));
    let (status, value) = json_of(&["doctor", "--nodes", &nodes[0].address]).await;
    assert_eq!((status, &value["warnings"]), (0, &json!(1)), "{value}");
    let of_bank = findings(&value, "bank");
    assert!(of_bank[1].0 == "warning", "{of_bank:?}");
    assert!(of_bank[1].1.contains("C: 0.0.9; A, B: 0.1.0"), "{of_bank:?}");
    assert!(of_bank[1].1.contains("restarting the older nodes with the new version, one at a time"), "{of_bank:?}");
    assert!(of_bank[2].0 == "ok" && of_bank[2].1.contains("clocks"), "{of_bank:?}");
    drop((nodes, old));

    let mut bank = Bank::new().await;
    let nodes = [
        start(&mut bank, "A", reporting("0.1.0", 100_000)),
        start(&mut bank, "B", reporting("0.1.0", -50_000)),
        start(&mut bank, "C", reporting("0.1.0", 0)),
    ];
    let (status, value) = json_of(&["doctor", "--nodes", &nodes[0].address]).await;
    assert_eq!((status, &value["warnings"]), (0, &json!(3)), "{value}");
    let of_a = findings(&value, "node A").remove(1);
    assert!(of_a.0 == "warning" && of_a.1.contains("s ahead of this machine's"), "{of_a:?}");
    assert!(of_a.1.contains("rejects ids that are more than a minute ahead"), "{of_a:?}");
    let of_b = findings(&value, "node B").remove(1);
    assert!(of_b.0 == "warning" && of_b.1.contains("s behind this machine's"), "{of_b:?}");
    let of_bank = findings(&value, "bank");
    assert!(of_bank[1].0 == "ok" && of_bank[1].1.contains("run the same version"), "{of_bank:?}");
    assert!(of_bank[2].0 == "warning" && of_bank[2].1.contains("the clock of A is at least"), "{of_bank:?}");
    assert!(of_bank[2].1.contains("s ahead of that of B"), "{of_bank:?}");
    drop(nodes);

    let mut bank = Bank::new().await;
    let nodes = ["A", "B", "C"].map(|name| start(&mut bank, name, reporting("0.1.0", 300_000)));
    let (status, value) = json_of(&["doctor", "--nodes", &nodes[0].address]).await;
    assert_eq!((status, &value["warnings"]), (0, &json!(1)), "one clock is wrong: {value}");
    let here = findings(&value, "this machine").remove(0);
    assert!(here.1.contains("s behind those of the nodes A, B, C"), "{here:?}");
}

#[tokio::test]
async fn ports_and_stores_are_checked_without_a_bank() {
    let busy = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let address = busy.local_addr().unwrap().to_string();
    let (status, value) = json_of(&["doctor", "--listen", &address]).await;
    let found = findings(&value, &address).remove(0);
    assert!(status == 1 && found.0 == "problem" && found.1.contains("another process uses it"), "{found:?}");
    let address = free_address();
    let (status, value) = json_of(&["doctor", "--listen", &address, "--store", "memory"]).await;
    assert_eq!((status, findings(&value, &address).remove(0).0), (0, "ok"));
    assert_eq!((findings(&value, "memory").remove(0).0, &value["warnings"]), ("warning", &json!(1)));
    let (status, value) = json_of(&["doctor", "--store", "redb:/nowhere/at/all"]).await;
    assert_eq!((status, findings(&value, "redb:/nowhere/at/all").remove(0).0), (1, "problem"));
    let (status, value) = json_of(&["doctor"]).await;
    assert!(status == 0 && value["warnings"] == 1, "{value}");
    assert_eq!(json_of(&["doctor", "--store", "floppy"]).await.0, 2);
}
