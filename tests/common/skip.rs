//! Reports a test that cannot run on this machine, and would otherwise count as passed.

use std::io::Write as _;

/// Prints that the current test is skipped. `tests/all.sh` lists these lines at its end.
///
/// Panics if `NO_SKIPS` is set, as it is in `.ci/full`.
pub fn skip(reason: &str) {
    let thread = std::thread::current();
    let line = format!("SKIPPED {}: {reason}\n", thread.name().unwrap_or("a test"));
    assert!(std::env::var_os("NO_SKIPS").is_none(), "{line}");
    // The test harness would hide the output of `eprintln`.
    std::io::stderr().write_all(line.as_bytes()).unwrap();
}
