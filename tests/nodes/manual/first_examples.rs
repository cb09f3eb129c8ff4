//! Runs the examples with which the pages of the manual start. Each must work in a new demo.

use std::collections::BTreeMap;
use std::path::Path;

use crate::manual::demo::Demo;
use crate::manual::recipes::{run_examples, shell};

/// Each page whose first `sh` block runs in the demo, with the opening balance that the page asks for.
const PAGES: [(&str, &str); 7] = [
    ("guides/accounts.md", "100"),
    ("reference/client.md", "20000"),
    ("guides/files.md", "100"),
    ("reference/guarantees.md", "100"),
    ("start/modelling.md", "100"),
    ("guides/reports.md", "100"),
    ("guides/sites.md", "100"),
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
    let block = first_block(include_str!("../../../docs/guides/holds.md"), "console");
    run_examples(block, directory.path(), &demo.nodes, &mut BTreeMap::new()).await;
}

#[tokio::test]
async fn each_http_request_gets_the_response_that_is_shown() {
    let script = "python3 tests/nodes/manual/responses.py paxbank docs/reference/http.md";
    let output = shell(script, Path::new(env!("CARGO_MANIFEST_DIR")), &[]).await;

    let checked = String::from_utf8_lossy(&output.stdout).trim().parse::<usize>();
    assert!(checked.is_ok_and(|requests| requests >= 10), "{output:?}");
}
