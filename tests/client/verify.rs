//! Tests of `paxbank verify` in a chain of shops: what it finds, and how many blocks it fetches for that.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use paxos_banking::ledger::Block;
use paxos_banking::types::Height;
use paxos_banking::wire::client::{CallBody, FailureCode, Levels, ReplyBody, Status};
use serde_json::{Value, json};

use crate::commands::json_of;
use crate::export::answer;
use crate::node::{Act, Bank, failed, node, status};
use crate::reads::{chain, chain_from};

/// A node of a bank in which only A votes.
#[derive(Clone, Default)]
struct Scripted {
    blocks: Vec<Arc<Block>>,
    reason: Option<&'static str>,
    /// The node stops when it is asked for a block from this height on.
    stops_at: Option<u64>,
}

fn with(blocks: &[Arc<Block>]) -> Scripted {
    Scripted { blocks: blocks.to_vec(), ..Scripted::default() }
}

/// Runs a command against A, B and C. Returns its exit status, its output, and the number of blocks that each has sent.
async fn run(command: &[&str], scripts: [Scripted; 3]) -> (i32, Value, [usize; 3]) {
    let mut bank = Bank::new().await;
    let sent = Arc::new([const { AtomicUsize::new(0) }; 3]);
    let mut nodes = Vec::new();
    for (index, (name, script)) in ["A", "B", "C"].into_iter().zip(scripts).enumerate() {
        let (welcome, genesis, sent) = (bank.welcome(name), bank.genesis.clone(), sent.clone());
        let mut levels = Levels::new(1, [].into());
        levels.voters = [node("A")].into();
        let height = Height(script.blocks.len() as u64);
        let reason = script.reason.map(str::to_owned);
        let status = Status { levels: Some(levels), height, reason, ..status(node(name), &welcome) };
        nodes.push(bank.start_bare(name, move |call| {
            let acts = match call.ask {
                CallBody::Status => vec![Act::Send(ReplyBody::Status(status.clone()))],
                CallBody::Chain { from, .. } if script.stops_at.is_some_and(|height| from.0 >= height) => {
                    vec![failed(FailureCode::Stopped)]
                }
                _ => answer(&welcome, &genesis, &script.blocks, call),
            };
            if let [Act::Send(ReplyBody::Chain { blocks, .. })] = &acts[..] {
                sent[index].fetch_add(blocks.len(), Ordering::Relaxed);
            }
            acts
        }));
    }
    let (status, output) = json_of(&[command, &["--nodes", &nodes[0].address, "--deadline", "2s"]].concat()).await;
    (status, output, sent.each_ref().map(|sent| sent.load(Ordering::Relaxed)))
}

const QUICK: &[&str] = &["verify", "--quick"];

#[tokio::test]
async fn each_block_is_fetched_once_and_a_quick_run_takes_one_from_a_shop_at_any_age() {
    for length in [9, 90] {
        let blocks = chain(length as u64);
        let scripts = [with(&blocks), with(&blocks), with(&blocks[..length - 4])];
        let (status, whole, sent) = run(&["verify"], scripts.clone()).await;
        assert_eq!((status, sent), (0, [length, length, length - 4]), "{whole}");
        assert_eq!(
            (&whole["height"], &whole["nodes"]["C"]["tip"]),
            (&json!(length - 4), &json!(blocks[length - 5].hash()))
        );

        let (status, mut quick, sent) = run(QUICK, scripts.clone()).await;
        assert_eq!((status, sent), (0, [length, 1, 1]), "{quick}");
        for shop in ["B", "C"] {
            assert_eq!(quick["nodes"][shop].as_object_mut().unwrap().remove("last_block_only"), Some(json!(true)));
        }
        assert_eq!(quick, whole);

        let directory = tempfile::tempdir().unwrap();
        let (status, _, sent) = run(&["export", directory.path().join("bank.jsonl").to_str().unwrap()], scripts).await;
        assert_eq!((status, sent.iter().sum()), (0, length));
    }
}

#[tokio::test]
async fn a_quick_run_finds_another_history_and_the_damage_that_a_shop_reports() {
    let blocks = chain(6);
    let (status, output, _) = run(QUICK, [with(&blocks), with(&blocks), with(&chain_from(2, 5))]).await;
    assert_eq!(
        (status, &output["error"]["message"]),
        (5, &json!("A and C hold different blocks at height 5: two histories"))
    );

    let (status, output, _) = run(QUICK, [with(&blocks), with(&chain_from(2, 7)), with(&blocks)]).await;
    let message = output["error"]["message"].as_str().unwrap();
    assert!(status == 5 && message.starts_with("block 7 of node B: its parent is"), "{message}");

    let damaged = Scripted { reason: Some("chain/2 is damaged here (checksum)"), ..with(&blocks) };
    let (status, output, _) = run(QUICK, [with(&blocks), damaged, with(&blocks)]).await;
    assert_eq!(
        (status, &output["error"]["message"]),
        (5, &json!("the chain of node B: chain/2 is damaged here (checksum)"))
    );
}

#[tokio::test]
async fn a_shop_may_be_empty_or_ahead_of_the_voter() {
    let blocks = chain(9);
    let (status, output, sent) = run(QUICK, [with(&blocks[..6]), with(&[]), with(&blocks)]).await;
    assert_eq!((status, sent), (0, [6, 0, 3]), "{output}");
    assert_eq!((&output["nodes"]["B"]["height"], &output["nodes"]["C"]["tip"]), (&json!(0), &json!(blocks[8].hash())));
}

#[tokio::test]
async fn another_node_goes_on_if_the_first_stops_but_no_shop_in_a_quick_run() {
    let blocks = chain(9);
    let scripts = [Scripted { stops_at: Some(5), ..with(&blocks) }, with(&blocks), with(&blocks)];
    let (status, output, sent) = run(&["verify"], scripts.clone()).await;
    assert_eq!((status, sent, &output["height"]), (0, [4, 9, 9], &json!(9)), "{output}");
    assert!(output["not_heard"]["A"].is_string() && output["nodes"]["A"].is_null(), "{output}");

    let (status, output, sent) = run(QUICK, scripts).await;
    assert_eq!((status, sent), (3, [4, 0, 0]), "{output}");
}
