//! Runs all commands of `docs/operations/chain.md` in one shell. The till must print what the page says.

use crate::manual::markdown::page;
use crate::manual::recipes::shell;

const TRIAL: &str = "docs/operations/chain.md";

/// Ends the script at the first failure, or when a loop has waited for too long. No node outlives it.
const PRELUDE: &str = "set -e\ntrap 'kill -KILL $(jobs -p) || true' EXIT\nexport no_proxy='*'\n\
    sleep() { [ $SECONDS -lt 200 ] || exit 1; command sleep \"$@\"; }\n";

#[tokio::test]
async fn a_chain_of_two_shops_sells_lends_and_lets_a_card_expire() {
    let directory = tempfile::tempdir().unwrap();
    // The ports are fixed, so each run takes a loopback address of its own.
    let [.., high, low] = std::process::id().to_be_bytes();
    let page = page(TRIAL).replace("127.0.0.1", &format!("127.{high}.{low}.80"));
    let blocks = |language| page.split("```").skip(1).step_by(2).filter_map(move |block| block.strip_prefix(language));
    std::fs::write(directory.path().join("till.py"), blocks("python\n").collect::<String>()).unwrap();
    let script: String = blocks("sh\n").collect();

    let output = shell(&format!("{PRELUDE}{script}"), directory.path(), &[]).await;
    let printed = String::from_utf8_lossy(&output.stdout);
    let remarks = String::from_utf8_lossy(&output.stderr);
    assert!(output.status.success(), "{printed}{remarks}");
    assert!(!remarks.contains("guess of the time"), "a shop that has just joined knows the voter's clock: {remarks}");

    let payments = script.lines().filter(|line| line.starts_with("python3 till.py"));
    let shown: Vec<_> = payments.map(|line| line.rsplit("# ").next().unwrap()).collect();
    let is_code = |line: &&str| line.starts_with(char::is_lowercase) && !line.contains(' ');
    let answers: Vec<_> = printed.lines().filter(is_code).collect();
    assert_eq!(answers, shown, "{printed}");
    assert!(printed.contains("can spend 45.50 EUR") && printed.contains("is owed 4.00 EUR"), "{printed}");
}
