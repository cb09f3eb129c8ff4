//! Runs the commands of the README. They must print what it shows.

use std::path::Path;

use crate::manual::demo::Demo;
use crate::manual::markdown::{blocks_of, page};
use crate::manual::recipes::{python_path, shell};
use crate::manual::terminal::Terminal;

pub const README: &str = "README.md";

/// Returns a block without the balance of `sales`, which depends on the order of the examples.
fn without_sales_balance(block: &str) -> String {
    const LEAD: &str = "sales@C has ";
    let Some((before, rest)) = block.split_once(LEAD) else { return block.to_owned() };
    format!("{before}{LEAD}... {}", rest.split_once(' ').unwrap().1)
}

/// Runs the Python example, which must print what the README says.
async fn run_python_example(demo: &Demo, directory: &Path) {
    let (_, program) = blocks_of(page(README), "Take a payment from Python").next().unwrap();
    let (_, shown) = page(README).split_once("The program prints `").unwrap();
    std::fs::write(directory.join("till.py"), program).unwrap();

    let output =
        shell("python3 till.py", directory, &[("PAXBANK_URL", &demo.url), ("PYTHONPATH", &python_path())]).await;
    assert_eq!(String::from_utf8_lossy(&output.stdout).trim(), shown.split('`').next().unwrap(), "{output:?}");
}

/// Follows the till example in the demo of the README's first command, and runs the Python example after a number of
/// its steps.
async fn follow_examples(steps_before_python: usize) {
    let (_, flags) = page(README).split_once("cargo run --features demo -- demo ").unwrap();
    let flags: Vec<_> = flags.split('#').next().unwrap().split_whitespace().collect();
    let directory = tempfile::tempdir().unwrap();
    let mut demo = Demo::start(directory.path(), &flags).await;
    let mut terminal = Terminal::open(directory.path(), &demo.nodes);

    let mut steps: Vec<_> = blocks_of(page(README), "Accept a payment while a site is offline").collect();
    assert!(steps.iter().map(|(language, _)| *language).eq(["demo", "console", "demo", "console"]));
    steps.insert(steps_before_python, ("python", ""));

    // The Python example is safe to repeat.
    steps.push(("python", ""));
    for (language, block) in steps {
        let result = match language {
            "demo" => demo.run(block).await,
            "console" => terminal.run_console(&without_sales_balance(block)).await,
            _ => {
                run_python_example(&demo, directory.path()).await;
                Ok(())
            }
        };
        result.unwrap_or_else(|failure| panic!("{failure}"));
    }
}

#[tokio::test]
async fn the_python_example_works_before_the_till_example() {
    follow_examples(0).await;
}

#[tokio::test]
async fn the_python_example_works_while_the_site_is_offline() {
    follow_examples(2).await;
}

#[tokio::test]
async fn the_python_example_works_after_the_till_example() {
    follow_examples(4).await;
}
