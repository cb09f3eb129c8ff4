//! Runs the recipes with regions as the names of nodes, and with a UUID in the name of each account.

use std::collections::{BTreeMap, BTreeSet};

use paxos_banking::client::State;
use tokio::time::Instant;

use super::{CARDS, IN_ONE_BANK, TILL_OUTPUT, TILLS, blocks_of, credits, python_path, run_examples, shell};
use crate::common::bank::{Bank, NAMES, Stores};
use crate::common::process::PATIENCE;
use crate::common::proxy::Way;
use crate::http::requests::Http;

const REGIONS: [&str; 3] = ["eu-central-1", "eu-north-1", "us-east-1"];

/// The accounts with which `paxbank demo --opening 1000` begins.
const GENESIS: &str = r#"nodes = ["A", "B", "C"]
[accounts]
"A" = 1000
"B" = 1000
"C" = 1000
"card:ann@A" = 50
"float@A" = 100
"float@B" = 100
"float@C" = 100
"#;

fn is_in_name(character: char) -> bool {
    character.is_ascii_alphanumeric() || character == '-'
}

/// Returns a name whose last word is a UUID, which is made of the letters of that word.
fn with_uuid(name: &str) -> String {
    let (prefix, word) = name.split_at(name.rfind('-').map_or(0, |at| at + 1));
    let digits = word.bytes().fold(0_u64, |digits, byte| digits << 8 | u64::from(byte));
    format!("{prefix}3f1c9a52-7b1e-4c0a-9d55-{digits:012x}")
}

/// Returns a text with the long names of its nodes and accounts.
fn renamed(text: &str) -> &'static str {
    // In the format of printf, the n of a line feed is no part of a name.
    let text = text.replace("\\n", "\0");
    let names =
        text.split_inclusive('@').filter_map(|before| before.strip_suffix('@')?.rsplit(|c| !is_in_name(c)).next());
    let accounts: BTreeSet<_> = names.filter(|name| !["", "name", "float"].contains(name)).collect();
    let rename = |piece: &str| {
        let (word, end) = piece.split_at(piece.trim_end_matches(|c| !is_in_name(c)).len());
        match NAMES.iter().position(|name| *name == word) {
            Some(node) => format!("{}{end}", REGIONS[node]),
            None if accounts.contains(word) || word.starts_with("xmas-") => with_uuid(word) + end,
            None => piece.to_owned(),
        }
    };
    text.split_inclusive(|c| !is_in_name(c)).map(rename).collect::<String>().replace('\0', "\\n").leak()
}

/// Returns a block with the rows of its report in the order of their new names.
fn with_sorted_report(block: &str) -> &'static str {
    let mut lines: Vec<_> = block.split_inclusive('\n').collect();
    let is_row = |line: &&str| line.contains('@') && line.contains("     ") && !line.starts_with('$');
    for rows in lines.chunk_by_mut(|one, next| is_row(one) && is_row(next)) {
        rows.sort_by_key(|row| row.split(' ').next().and_then(|account| account.split_once('@')));
    }
    lines.concat().leak()
}

async fn wait_for_all_links(bank: &Bank) {
    let (client, began) = (bank.client(), Instant::now());
    loop {
        let report = client.status().await.unwrap_or_default();
        let ready =
            report.nodes.values().flatten().filter(|node| node.state == State::Ready && node.peers_up.len() == 2);
        if ready.count() == NAMES.len() {
            return;
        }
        assert!(began.elapsed() < PATIENCE, "{report:?}");
        tokio::task::yield_now().await;
    }
}

/// Starts a bank like that of the demo. The harness still calls its nodes A, B and C.
async fn bank_in_regions(genesis: &str) -> Bank {
    let mut bank = Bank::prepared(Stores::Redb, 0).await;
    for (name, region) in NAMES.into_iter().zip(REGIONS) {
        let mut arguments = bank.arguments_with(name, &[]);
        for at in 1..arguments.len() {
            match arguments[at - 1].as_str() {
                "--id" | "--peer" => arguments[at] = renamed(&arguments[at]).to_owned(),
                "--genesis" => {
                    arguments[at].push_str(region);
                    std::fs::write(&arguments[at], renamed(genesis)).unwrap();
                }
                _ => {}
            }
        }
        arguments.extend([format!("--advance=float@{region}=20"), "--http-listen=127.0.0.1:0".to_owned()]);
        bank.run_with(name, &arguments).await;
    }
    wait_for_all_links(&bank).await;
    bank
}

#[tokio::test]
async fn the_recipes_for_cards() {
    let (bank, directory) = (bank_in_regions(GENESIS).await, tempfile::tempdir().unwrap());
    let (page, http, mut ids) = (renamed(CARDS), Http::of(&bank, "A").await, BTreeMap::new());
    for (language, block) in IN_ONE_BANK.into_iter().flat_map(|heading| blocks_of(page, renamed(heading))) {
        match language {
            "console" => run_examples(with_sorted_report(block), directory.path(), &bank.addresses(), &mut ids).await,
            "demo" if block.starts_with("partition") => bank.set_around("B", Way::Cut),
            "demo" => {
                bank.set_around("B", Way::Open);
                wait_for_all_links(&bank).await;
            }
            _ if block.contains("curl") => {
                let output = shell(&block.replace("http://127.0.0.1:8080", &http.at), directory.path(), &[]).await;
                assert_eq!(String::from_utf8_lossy(&output.stdout), "35\n15\n25\n4\n20\n", "{output:?}");
            }
            _ => {}
        }
    }
}

#[tokio::test]
async fn the_recipe_for_credits() {
    let (bank, directory) = (bank_in_regions(GENESIS).await, tempfile::tempdir().unwrap());
    credits::follow(renamed(credits::PAGE), directory.path(), &bank.addresses()).await;
}

#[tokio::test]
async fn the_recipe_of_a_till() {
    let (bank, directory) = (bank_in_regions(&GENESIS.replace("1000", "20000")).await, tempfile::tempdir().unwrap());
    let blocks = |wanted| {
        blocks_of(renamed(TILLS), renamed("Write a till in Python")).filter(move |(language, _)| *language == wanted)
    };
    let node = Http::of(&bank, "C").await.at.replace("http://", "");
    let code: String = blocks("python").map(|(_, code)| code.replace("127.0.0.1:8080", &node)).collect();
    // Orders have UUIDs, too.
    let code = code.replace("\"C-", "\"919108f7-52d1-4320-9bac-f847db4148a");
    std::fs::write(directory.path().join("till.py"), code).unwrap();
    let script = blocks("sh").map(|(_, script)| script).collect::<String>() + "python3 till.py && python3 till.py";
    let output = shell(
        &script,
        directory.path(),
        &[("PAXBANK_NODES", bank.addresses().as_str()), ("PYTHONPATH", python_path().as_str())],
    )
    .await;
    assert!(String::from_utf8_lossy(&output.stdout).ends_with(&TILL_OUTPUT.concat()), "{output:?}");
    assert_eq!(bank.json(&["balance", renamed("card7@C"), "--read", "fresh"]).await.1["total"], 3_500);
}
