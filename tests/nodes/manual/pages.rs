//! Runs the examples of all pages for users, following the markers that `CONTRIBUTING.md` describes.
//!
//! `PAGE=guides/holds.md` runs only that page.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use tokio::sync::Semaphore;

use crate::common::process::PATIENCE;
use crate::manual::demo::Demo;
use crate::manual::markdown::{Examples, Step, Walkthrough, page, user_pages};
use crate::manual::recipes::shell;
use crate::manual::terminal::Terminal;

/// The pages whose `console` blocks need no demo, because another test runs them.
const WITH_OWN_TEST: [&str; 8] = [
    "docs/operations/redis.md",       // manual/processes.rs
    "docs/operations/backup.md",      // manual/trial.rs
    "docs/operations/chain.md",       // shops/nat/guide.rs
    "docs/operations/deployment.md",  // shops/nat/deployment.rs
    "docs/operations/head-office.md", // access/stolen/later.rs
    "docs/operations/members.md",     // shops/nat/second_year/voters.rs
    "docs/reference/http.md",         // manual/responses.py
    "docs/start/tutorial.md",         // manual/processes.rs
];

const PAGES_AT_ONCE: usize = 3;

/// Somebody who runs a single page is editing it, and should not wait long to see a wrong line.
const PATIENCE_FOR_ONE_PAGE: Duration = Duration::from_secs(8);

#[tokio::test]
async fn each_page_works_as_shown() {
    let docs = Path::new(env!("CARGO_MANIFEST_DIR")).join("docs");
    let (paths, patience) = match std::env::var_os("PAGE") {
        Some(name) => (vec![docs.join(name)], PATIENCE_FOR_ONE_PAGE),
        None => (user_pages(), PATIENCE),
    };

    let slots = Arc::new(Semaphore::new(PAGES_AT_ONCE));
    let mut runs = Vec::new();
    for path in &paths {
        let (path, slots) = (path.clone(), Arc::clone(&slots));
        runs.push(tokio::spawn(async move {
            let _slot = slots.acquire().await.unwrap();
            failures_of(path, patience).await
        }));
    }

    let mut report = Vec::new();
    for (path, run) in paths.iter().zip(runs) {
        let name = path.strip_prefix(&docs).unwrap_or(path).display();
        let failures = run.await.unwrap_or_else(|panic| vec![panic.to_string()]);
        report.extend(failures.iter().map(|failure| format!("=== PAGE={name}\n{failure}")));
    }
    assert!(report.is_empty(), "\n{}", report.join("\n"));
}

/// Returns the first failure in each demo of a page, and its `console` blocks that nothing runs.
async fn failures_of(path: PathBuf, patience: Duration) -> Vec<String> {
    let examples = Examples::of(page(&path));
    let mut failures = Vec::new();

    if !WITH_OWN_TEST.iter().any(|name| path.ends_with(name)) {
        let advice = "Nothing runs this console block. Put <!-- demo: --> or <!-- not run --> before it";
        failures.extend(examples.unmarked.iter().map(|block| format!("{advice}:\n{block}")));
    }

    for walkthrough in &examples.walkthroughs {
        failures.extend(follow(walkthrough, patience).await.err());
    }
    failures
}

async fn follow(walkthrough: &Walkthrough, patience: Duration) -> Result<(), String> {
    let stores = tempfile::tempdir().unwrap();
    let directory = tempfile::tempdir().unwrap();
    let flags: Vec<_> = walkthrough.flags.iter().map(String::as_str).collect();
    let mut demo = Demo::start_in(directory.path(), stores.path(), &flags).await;
    let mut terminal = Terminal::open(directory.path(), &demo.nodes).with_http(&demo.url);
    terminal.patience = patience;

    for step in &walkthrough.steps {
        match step {
            Step::Console(block) => terminal.run_console(block).await?,
            Step::Script(script) => drop(terminal.run_script(script).await?),
            Step::Prompt(commands) => demo.run(&terminal.adapt(commands)).await?,
            Step::File { name, content } => terminal.save(name, content).await?,
        }
    }
    Ok(())
}

#[tokio::test]
async fn each_http_request_gets_the_response_that_is_shown() {
    let script = "python3 tests/nodes/manual/responses.py paxbank docs/reference/http.md";
    let output = shell(script, Path::new(env!("CARGO_MANIFEST_DIR")), &[]).await;

    let checked = String::from_utf8_lossy(&output.stdout).trim().parse::<usize>();
    assert!(checked.is_ok_and(|requests| requests >= 10), "{output:?}");
}
