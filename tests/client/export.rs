//! Tests of exported chains. A file is complete or does not exist, is verified whenever it is read, and can be compared
//! with nodes.

use std::assert_matches;
use std::path::Path;
use std::sync::Arc;

use futures_util::future::join_all;
use paxos_banking::ledger::{Block, Genesis};
use paxos_banking::types::Height;
use paxos_banking::wire::client::{Call, CallBody, FailureCode, GenesisPage, ReplyBody, State, Status};
use serde_json::json;

use crate::commands::{json_of, paxbank, text_of};
use crate::node::{Act, Bank, Node, failed, other_cluster, status};
use crate::reads::{chain, chain_from, page};

/// Starts a node with this chain. Its status reports the height.
fn start(bank: &mut Bank, name: &str, blocks: &[Arc<Block>]) -> Node {
    let (welcome, genesis, blocks) = (bank.welcome(name), bank.genesis.clone(), blocks.to_vec());
    bank.start_bare(name, move |call| answer(&welcome, &genesis, &blocks, call))
}

pub fn answer(
    welcome: &paxos_banking::wire::client::Welcome,
    genesis: &Genesis,
    blocks: &[Arc<Block>],
    call: &Call,
) -> Vec<Act> {
    match call.ask {
        CallBody::Hello { .. } => vec![Act::Send(ReplyBody::Welcome(welcome.clone()))],
        CallBody::Status => {
            let mut status = status(welcome.node, welcome);
            status.height = Height(blocks.len() as u64);
            status.log = Some(2);
            vec![Act::Send(ReplyBody::Status(status))]
        }
        CallBody::Genesis { after } => vec![Act::Send(ReplyBody::Genesis(GenesisPage::of(genesis, after)))],
        _ => vec![page(blocks, call)],
    }
}

fn files(directory: &Path) -> Vec<String> {
    let mut names: Vec<String> =
        directory.read_dir().unwrap().map(|entry| entry.unwrap().file_name().into_string().unwrap()).collect();
    names.sort();
    names
}

#[tokio::test]
async fn an_export_waits_for_a_ready_node_and_keeps_the_old_file_without_one() {
    for (unready_answers, deadline, exit_status, lines) in [(usize::MAX, "2s", 3, 1), (2, "60s", 0, 6)] {
        let blocks = chain(5);
        let mut bank = Bank::new().await;
        let welcome = bank.welcome("A");
        let genesis = bank.genesis.clone();
        let mut unready = 0..unready_answers;
        let node = bank.start_bare("A", move |call| match call.ask {
            CallBody::Status if unready.next().is_some() => {
                vec![Act::Send(ReplyBody::Status(Status { state: State::Zombie, ..status(welcome.node, &welcome) }))]
            }
            _ => answer(&welcome, &genesis, &blocks, call),
        });
        bank.close("B");
        bank.close("C");
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("bank.jsonl");
        std::fs::write(&path, "yesterday\n").unwrap();
        let export = ["export", path.to_str().unwrap(), "--force", "--nodes", &node.address, "--deadline", deadline];
        let (status, value) = json_of(&export).await;
        let text = std::fs::read_to_string(&path).unwrap();
        assert_eq!((status, text.lines().count()), (exit_status, lines), "{value}");
        assert_eq!(text == "yesterday\n", exit_status == 3);
    }
}

#[tokio::test]
async fn a_node_that_is_cut_off_does_not_shorten_a_backup() {
    let blocks = chain(5);
    let mut bank = Bank::new().await;
    let behind = start(&mut bank, "A", &blocks[..4]);
    let ahead = start(&mut bank, "B", &blocks);
    bank.close("C");
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join("bank.jsonl");
    let export = ["export", path.to_str().unwrap(), "--force", "--nodes", &behind.address];
    for _ in 0..2 {
        assert_eq!(json_of(&export).await.1["height"], 5);
    }
    let backup = std::fs::read(&path).unwrap();
    drop(ahead);
    let (status, value) = json_of(&export).await;
    assert!(status == 3 && value["error"]["message"].as_str().unwrap().contains("offline at block 4"), "{value}");
    assert_eq!(std::fs::read(&path).unwrap(), backup);
}

#[tokio::test]
async fn a_chain_is_written_by_one_command_and_read_by_the_other() {
    let blocks = chain(5);
    let mut bank = Bank::new().await;
    let (a, b) = (start(&mut bank, "A", &blocks[..3]), start(&mut bank, "B", &blocks));
    bank.close("C");
    let nodes = [a.address.as_str(), &b.address].join(",");
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join("bank.jsonl");
    let file = path.to_str().unwrap();
    let export = ["export", file, "--nodes", &nodes, "--deadline", "20s"];
    let (status, value) = json_of(&export).await;
    assert_eq!((status, &value["height"], &value["entries"]), (0, &json!(5), &json!(5)), "the longest: {value}");
    assert_eq!((&value["tip"], &value["cluster"]), (&json!(blocks[4].hash()), &json!(bank.genesis.id())));
    // A reported two unsettled entries, but the two later blocks contain them.
    assert_eq!(value["unsettled"], json!({ "A": 0, "B": 2, "C": null }));
    let (status, value) = json_of(&["verify", "--nodes", &nodes, "--deadline", "3s"]).await;
    assert_eq!((status, &value["unsettled"]), (0, &json!({ "A": 0, "B": 2, "C": null })));
    let (_, text) = text_of(&["verify", "--nodes", &nodes, "--deadline", "3s"]).await;
    assert!(
        text.contains("unsettled approvals, 2 of B. To settle them") && text.contains("of C (unreachable)"),
        "{text}"
    );
    assert_eq!(files(directory.path()), ["bank.jsonl"]);
    let text = std::fs::read_to_string(&path).unwrap();
    let first: serde_json::Value = serde_json::from_str(text.lines().next().unwrap()).unwrap();
    let opening = json!({ "A": 100, "B": 100, "C": 100 });
    let expected = json!({
        "format": 1, "cluster": bank.genesis.id(), "height": 5, "nodes": ["A", "B", "C"], "opening": opening,
    });
    assert_eq!((first, text.lines().count()), (expected, 6));
    let output = paxbank(&["export", "-", "--nodes", &nodes]).await;
    assert_eq!((output.status.code(), String::from_utf8(output.stdout).unwrap()), (Some(0), text));

    let (status, value) = json_of(&["import", file]).await;
    assert_eq!((status, &value["height"], &value["entries"], &value["total"]), (0, &json!(5), &json!(5), &json!(300)));
    assert_eq!(value["settled"], json!({ "A": 95, "B": 105, "C": 100 }));
    let (status, value) = json_of(&["import", file, "--compare", "--nodes", &nodes, "--deadline", "3s"]).await;
    assert_eq!((status, &value["nodes"]["B"]), (0, &json!({ "chain": "equal" })), "{value}");
    assert_eq!(value["nodes"]["A"], json!({ "chain": "prefix", "blocks": 2 }));
    assert_eq!(value["not_heard"].as_object().unwrap().len(), 1, "C is away");
}

#[tokio::test]
async fn an_export_overwrites_no_file_and_leaves_no_partial_one() {
    let blocks = chain(5);
    let mut bank = Bank::new().await;
    let a = start(&mut bank, "A", &blocks);
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join("bank.jsonl");
    let file = path.to_str().unwrap();
    std::fs::write(&path, "mine").unwrap();
    let (status, value) = json_of(&["export", file, "--nodes", &a.address]).await;
    assert!(status == 2 && value["error"]["message"].as_str().unwrap().contains("--force"), "{value}");
    assert_eq!(std::fs::read_to_string(&path).unwrap(), "mine");
    assert_eq!(json_of(&["export", file, "--force", "--nodes", &a.address]).await.0, 0);
    assert_eq!(json_of(&["import", file]).await.0, 0);
    // Only regular files are replaced. Anything else may belong to somebody else.
    let link = directory.path().join("link");
    std::os::unix::fs::symlink(&path, &link).unwrap();
    let (status, value) = json_of(&["export", link.to_str().unwrap(), "--force", "--nodes", &a.address]).await;
    assert!(status == 2 && value["error"]["message"].as_str().unwrap().contains("is not a regular file"), "{value}");
    assert!(link.is_symlink());
    std::fs::remove_file(&link).unwrap();
    let (status, value) = json_of(&["export", "-", "--nodes", &a.address]).await;
    assert!(status == 2 && value["error"]["message"].as_str().unwrap().contains("cannot both use stdout"), "{value}");
    let (status, value) = json_of(&["export", directory.path().to_str().unwrap(), "--nodes", &a.address]).await;
    assert!(status == 2 && value["error"]["message"].as_str().unwrap().contains("is a directory"), "{value}");

    // B fails after block 2, and C has another history from block 3 on.
    let (welcome, genesis, served) = (bank.welcome("B"), bank.genesis.clone(), blocks.clone());
    let b = bank.start_bare("B", move |call| match call.ask {
        CallBody::Chain { from, .. } if from > Height(2) => vec![failed(FailureCode::Store)],
        _ => answer(&welcome, &genesis, &served, call),
    });
    let forged = [&blocks[..2], &chain_from(9, 5)[2..]].concat();
    let c = start(&mut bank, "C", &forged);
    drop(a);
    std::fs::remove_file(&path).unwrap();
    let (status, value) = json_of(&["export", file, "--nodes", &b.address, "--deadline", "2s"]).await;
    assert_matches!(status, 3 | 5, "B fails, C forges: {value}");
    assert_eq!(files(directory.path()), Vec::<String>::new());
    drop(b);
    let (status, value) = json_of(&["export", file, "--nodes", &c.address, "--deadline", "2s"]).await;
    assert!(status == 5 && value["error"]["message"].as_str().unwrap().contains("Block 3 of node C"), "{value}");
    assert_eq!(files(directory.path()), Vec::<String>::new());
}

#[tokio::test]
async fn a_damaged_file_is_named_by_its_line_and_another_history_by_its_height() {
    let blocks = chain(4);
    let mut bank = Bank::new().await;
    let a = start(&mut bank, "A", &blocks);
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join("bank.jsonl");
    let file = path.to_str().unwrap();
    assert_eq!(json_of(&["export", file, "--nodes", &a.address]).await.0, 0);
    drop(a);
    let text = std::fs::read_to_string(&path).unwrap();

    let mut bank = Bank::new().await;
    let other = start(&mut bank, "A", &[&blocks[..2], &chain_from(9, 6)[2..]].concat());
    let same = start(&mut bank, "B", &[&blocks[..], &chain(6)[4..]].concat());
    bank.close("C");
    let nodes = [other.address.as_str(), &same.address].join(",");
    let compare = ["import", file, "--compare", "--nodes", &nodes, "--deadline", "3s"];
    let (status, value) = json_of(&compare).await;
    assert_eq!((status, &value["nodes"]["A"]), (5, &json!({ "chain": "different", "height": 3 })), "{value}");
    assert_eq!(value["nodes"]["B"], json!({ "chain": "longer", "blocks": 2 }));
    let (status, output) = text_of(&compare).await;
    assert!(status == 5 && output.contains("A  holds another block at height 3: two histories"), "{output}");

    std::fs::write(&path, text.replacen("\"amount\":1}", "\"amount\":7}", 3)).unwrap();
    let (status, value) = json_of(&["import", file]).await;
    let message = value["error"]["message"].as_str().unwrap();
    assert!(status == 5 && message.contains("bank.jsonl, line 2: block 1 carries the hash"), "{message}");
    let whole: Vec<&str> = text.lines().collect();
    std::fs::write(&path, whole[..3].join("\n")).unwrap();
    let (status, value) = json_of(&["import", file]).await;
    let message = value["error"]["message"].as_str().unwrap();
    assert!(status == 5 && message.contains("line 4: the file is truncated after block 2"), "{message}");
    assert_eq!(json_of(&["import", "/nowhere/bank.jsonl"]).await.0, 2);
}

/// Writes a chain to a file, and returns the anchor on which `export`, `import` and `verify` agree.
async fn export_with_anchor(blocks: &[Arc<Block>], file: &str) -> String {
    let mut bank = Bank::new().await;
    let nodes = ["A", "B", "C"].map(|name| start(&mut bank, name, blocks));
    let anchor = format!("{}:{}", blocks.len(), blocks.last().unwrap().hash());
    for command in [&["export", file, "--force"][..], &["import", file], &["verify"]] {
        let command = [command, &["--nodes", &nodes[0].address]].concat();
        assert_eq!(json_of(&command).await.1["anchor"], anchor, "{command:?}");
        assert!(text_of(&command).await.1.contains(&format!("\nanchor {anchor}")), "{command:?}");
    }
    anchor
}

#[tokio::test]
async fn an_anchor_reveals_a_valid_chain_that_was_rewritten_or_shortened() {
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join("bank.jsonl");
    let file = path.to_str().unwrap();
    let anchor = export_with_anchor(&chain(3), file).await;

    for (blocks, expected, words) in [
        (chain(5), 0, r#""anchored_height":3"#),
        (chain(2), 5, "It ends at block 2"),
        (chain_from(9, 5), 5, "a different history"),
    ] {
        std::fs::remove_file(file).unwrap();
        export_with_anchor(&blocks, file).await;
        let genesis = format!("0:{}", blocks[0].parent());
        let (status, value) = json_of(&["import", file, "--anchor", &genesis, "--anchor", &anchor]).await;
        assert!(status == expected && value.to_string().contains(words), "{value}");
    }
    for malformed in [&anchor[..10], &anchor[2..], ""] {
        assert_eq!(paxbank(&["import", file, "--anchor", malformed]).await.status.code(), Some(2), "{malformed}");
    }
}

#[tokio::test]
async fn an_anchor_vouches_for_nothing_that_its_hash_does_not_cover() {
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join("bank.jsonl");
    let file = path.to_str().unwrap();
    let anchor = export_with_anchor(&chain(3), file).await;
    let exported = std::fs::read_to_string(file).unwrap();
    let import = async |text: String| {
        std::fs::write(file, text).unwrap();
        json_of(&["import", file, "--anchor", &anchor]).await
    };

    for (text, edited, reason) in [
        (r#""opening":{"#, r#""opening":{"A@A":900,"#, "two opening balances"),
        (r#""opening":{"#, r#""opening":{"A":900,"#, "two opening balances"),
        (r#""from":"A""#, r#""from":"A@A""#, "a spelling that its hash does not cover"),
    ] {
        let (status, value) = import(exported.replacen(text, edited, 1)).await;
        assert!(status == 5 && value.to_string().contains(reason), "{edited}: {value}");
    }

    let (status, reformatted) = import(exported.replace(",\"", ", \"").replace('\n', "\r\n")).await;
    assert_eq!((status, reformatted.get("incomplete_line")), (0, None), "{reformatted}");

    // A file that is still growing may end within a line, even after its last brace.
    let growing = exported.replacen(r#""format":1"#, r#""format":3"#, 1).replacen(r#""height":3,"#, "", 1);
    let (status, value) = import(growing + exported.lines().last().unwrap()).await;
    assert_eq!((status, value["incomplete_line"].as_u64()), (0, Some(5)), "{value}");
    assert!(text_of(&["import", file, "--anchor", &anchor]).await.1.contains("Line 5 is incomplete"));
}

#[tokio::test]
async fn a_comparison_fails_if_the_voters_have_lost_blocks_but_not_if_some_are_behind() {
    let blocks = chain(5);
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join("bank.jsonl");
    let file = path.to_str().unwrap();
    export_with_anchor(&blocks, file).await;

    let compare = async |(heights, lost): (&[usize], Option<u64>)| {
        let mut bank = Bank::new().await;
        let (up, down) = ["A", "B", "C"].split_at(heights.len());
        let nodes: Vec<_> = up.iter().zip(heights).map(|(name, at)| start(&mut bank, name, &blocks[..*at])).collect();
        for name in down {
            bank.close(name);
        }
        let (status, value) =
            json_of(&["import", file, "--compare", "--nodes", &nodes[0].address, "--deadline", "5s"]).await;
        assert_eq!((status, value["lost_blocks"].as_u64()), (lost.map_or(0, |_| 5), lost), "{heights:?}: {value}");
    };
    let cases: [(&[usize], _); 5] =
        [(&[3, 4, 3], Some(1)), (&[0, 0, 0], Some(5)), (&[3, 3], Some(2)), (&[3, 3, 5], None), (&[3], None)];
    join_all(cases.map(compare)).await;
}

#[tokio::test]
async fn a_file_of_another_bank_is_compared_with_nothing() {
    let mut bank = Bank::new().await;
    let a = start(&mut bank, "A", &chain(2));
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join("bank.jsonl");
    let file = path.to_str().unwrap();
    assert_eq!(json_of(&["export", file, "--nodes", &a.address]).await.0, 0);
    let mut welcome = bank.welcome("B");
    welcome.cluster = other_cluster();
    let b = bank.start_as("B", welcome, |_| vec![]);
    let (status, value) = json_of(&["import", file, "--compare", "--nodes", &b.address]).await;
    assert_eq!((status, &value["error"]["code"]), (2, &json!("wrong_cluster")), "{value}");
}

#[cfg(unix)]
#[tokio::test]
async fn an_interrupted_export_leaves_nothing_behind() {
    let mut bank = Bank::new().await;
    let (welcome, genesis, blocks) = (bank.welcome("A"), bank.genesis.clone(), chain(5));
    let a = bank.start_bare("A", move |call| match call.ask {
        CallBody::Chain { from, .. } if from > Height(2) => vec![],
        _ => answer(&welcome, &genesis, &blocks, call),
    });
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join("bank.jsonl");
    let mut command = tokio::process::Command::new(env!("CARGO_BIN_EXE_paxbank"));
    command.arg("export").arg(&path).args(["--nodes", &a.address, "--deadline", "60s"]).kill_on_drop(true);
    let mut child = command.stderr(std::process::Stdio::null()).spawn().unwrap();
    let calls = a.calls.clone();
    let waits = |ask: &CallBody| matches!(ask, CallBody::Chain { from, .. } if *from > Height(2));
    while !calls.lock().unwrap().iter().any(waits) {
        tokio::time::sleep(std::time::Duration::from_millis(5)).await;
    }
    assert_eq!(files(directory.path()).len(), 1, "it is under way, under another name");
    assert!(!path.exists());
    crate::common::signal::send("TERM", child.id().unwrap());
    assert_eq!(child.wait().await.unwrap().code(), Some(130));
    assert_eq!(files(directory.path()), Vec::<String>::new());
}
