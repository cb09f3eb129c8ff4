//! Runs a command of `paxbank` with a [`Bank`], and checks its exit status. Blanks separate the arguments.

use serde_json::Value;

use super::bank::Bank;

/// Runs a command with JSON output. Returns its exit status and the JSON value.
pub async fn run_json(bank: &Bank, command: &str) -> (i32, Value) {
    bank.json(&command.split(' ').collect::<Vec<_>>()).await
}

/// Runs a command that must end with this exit status, and returns its JSON value.
pub async fn ends(bank: &Bank, status: i32, command: &str) -> Value {
    let (actual, answer) = run_json(bank, command).await;
    assert_eq!(actual, status, "{command}: {answer}");
    answer
}

/// Runs a command that must succeed, and returns its JSON value.
pub async fn succeeds(bank: &Bank, command: &str) -> Value {
    ends(bank, 0, command).await
}
