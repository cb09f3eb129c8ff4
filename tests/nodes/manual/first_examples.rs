//! Runs the examples with which the pages of the manual start. Each must work in a new demo.

use std::collections::BTreeMap;
use std::path::Path;

use crate::manual::demo::Demo;
use crate::manual::recipes::{run_examples, shell};

/// Each page whose first `sh` block runs in the demo, with the opening balance that the page asks for.
const PAGES: [(&str, &str); 8] = [
    ("accounts.md", "100"),
    ("client.md", "20000"),
    ("files.md", "100"),
    ("guarantees.md", "100"),
    ("imports.md", "100"),
    ("modelling.md", "100"),
    ("reports.md", "100"),
    ("sites.md", "100"),
];

fn first_block<'a>(page: &'a str, language: &str) -> &'a str {
    let (_, rest) = page.split_once(&format!("```{language}\n")).expect("the page has such a block");
    rest.split("```").next().unwrap()
}

#[tokio::test]
async fn the_first_commands_of_each_page_succeed() {
    for (name, opening) in PAGES {
        let page = std::fs::read_to_string(Path::new(env!("CARGO_MANIFEST_DIR")).join("docs").join(name)).unwrap();
        let directory = tempfile::tempdir().unwrap();
        let demo = Demo::start(directory.path(), &["--opening", opening]).await;
        let script = format!("set -e\n{}", first_block(&page, "sh"));
        let output = shell(&script, directory.path(), &[("PAXBANK_NODES", &demo.nodes)]).await;
        assert!(output.status.success(), "{name}: {output:?}");
    }
}

#[tokio::test]
async fn a_hold_is_raised_and_charged_as_shown() {
    let directory = tempfile::tempdir().unwrap();
    let demo = Demo::start(directory.path(), &["--opening", "1000"]).await;
    let block = first_block(include_str!("../../../docs/holds.md"), "console");
    run_examples(block, directory.path(), &demo.nodes, &mut BTreeMap::new()).await;
}

#[tokio::test]
async fn each_http_request_gets_the_response_that_is_shown() {
    let script = "python3 tests/nodes/manual/responses.py paxbank docs/http.md";
    let output = shell(script, Path::new(env!("CARGO_MANIFEST_DIR")), &[]).await;

    let checked = String::from_utf8_lossy(&output.stdout).trim().parse::<usize>();
    assert!(checked.is_ok_and(|requests| requests >= 10), "{output:?}");
}
