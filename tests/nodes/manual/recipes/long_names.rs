//! Runs the recipes with regions as the names of nodes, and with a UUID in the name of each account.

use std::collections::BTreeSet;

use paxos_banking::client::State;
use tokio::time::Instant;

use super::{CARDS, TILL_OUTPUT, TILLS, python_path, shell};
use crate::common::bank::{Bank, NAMES, Stores};
use crate::common::process::PATIENCE;
use crate::common::proxy::Way;
use crate::http::requests::Http;
use crate::manual::markdown::{Examples, Step, Walkthrough, blocks_of, page};
use crate::manual::terminal::Terminal;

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
    let rename = |piece: &str, is_python: bool| {
        let (word, end) = piece.split_at(piece.trim_end_matches(|c| !is_in_name(c)).len());
        // In a program, a variable may have the name of an account, and a string may be a customer's part of a name.
        let is_customer = end == "\"" && accounts.iter().any(|name| name.ends_with(&format!("-{word}")));
        let may_be_variable = !word.contains('-') && !["@", "\""].contains(&end);
        match NAMES.iter().position(|name| *name == word) {
            Some(node) => format!("{}{end}", REGIONS[node]),
            None if is_python && may_be_variable => piece.to_owned(),
            None if is_python && is_customer => with_uuid(word) + end,
            None if accounts.contains(word) || word.starts_with("xmas-") => with_uuid(word) + end,
            None => piece.to_owned(),
        }
    };

    let mut renamed = String::new();
    for block in text.split_inclusive("```") {
        let pieces = block.split_inclusive(|c| !is_in_name(c));
        renamed.extend(pieces.map(|piece| rename(piece, block.starts_with("python"))));
    }
    renamed.replace('\0', "\\n").leak()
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

/// Does to the bank what a command does at the demo's prompt. Returns false if only the demo can do that.
async fn imitate_prompt(bank: &Bank, command: &str) -> bool {
    if command == "heal" {
        for name in NAMES {
            bank.set_around(name, Way::Open);
        }
        wait_for_all_links(bank).await;
        return true;
    }

    let Some(groups) = command.strip_prefix("partition ") else { return false };
    let alone = groups.split('|').find_map(|group| REGIONS.iter().position(|region| *region == group.trim()));
    bank.set_around(NAMES[alone.expect("one node is cut off")], Way::Cut);
    true
}

/// Follows the steps of one demo, as far as a bank can. Returns the output of each block, or nothing for `--retail`.
async fn follow(walkthrough: &Walkthrough) -> Result<Vec<String>, String> {
    let opening = match &walkthrough.flags[..] {
        [] => "100",
        [flag, amount] if flag == "--opening" => amount,
        _ => return Ok(Vec::new()),
    };
    let bank = bank_in_regions(&GENESIS.replace("1000", opening)).await;
    let directory = tempfile::tempdir().unwrap();
    let mut terminal = Terminal::open(directory.path(), &bank.addresses()).with_http(&Http::of(&bank, "A").await.at);

    let mut outputs = Vec::new();
    for step in &walkthrough.steps {
        match step {
            Step::Console(block) => {
                terminal.run_console(with_sorted_report(block)).await?;
                outputs.push(block.clone());
            }
            Step::Script(script) => outputs.push(terminal.run_script(script).await?),
            Step::File { name, content } => terminal.save(name, content).await?,
            Step::Prompt(command) => {
                if !imitate_prompt(&bank, command.trim()).await {
                    break;
                }
            }
        }
    }
    Ok(outputs)
}

/// Follows the markers of a page like `pages.rs`, and returns the output of each block.
async fn follow_page(path: &str) -> Vec<String> {
    let mut outputs = Vec::new();
    for walkthrough in &Examples::of(renamed(page(path))).walkthroughs {
        outputs.extend(follow(walkthrough).await.unwrap_or_else(|failure| panic!("{path}\n{failure}")));
    }
    assert!(!outputs.is_empty(), "{path} has no examples for a plain demo");
    outputs
}

#[tokio::test]
async fn the_recipes_for_cards() {
    let outputs = follow_page(CARDS).await;
    let payments_to_b = "13\n15\n25\n20\n";
    assert!(outputs.iter().any(|output| output == payments_to_b), "the loop lists each payment once: {outputs:#?}");
}

#[tokio::test]
async fn the_recipe_for_credits() {
    follow_page("docs/reference/credits.md").await;
}

#[tokio::test]
async fn the_recipe_of_a_till() {
    let (bank, directory) = (bank_in_regions(&GENESIS.replace("1000", "20000")).await, tempfile::tempdir().unwrap());
    let blocks = |wanted| {
        blocks_of(renamed(page(TILLS)), renamed("Write a till in Python"))
            .filter(move |(language, _)| *language == wanted)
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
