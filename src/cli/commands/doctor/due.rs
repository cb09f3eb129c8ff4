//! Checks that each home sweeps its expired accounts, and makes its refills.

use super::CheckResults;
use crate::client::Status;
use crate::types::nodes_text;

/// Time after which work that is due has waited too long. Many accounts at one midnight take some minutes.
const LATE_MS_MAX: u64 = 10 * 60_000;

pub(super) fn check(subject: &str, status: &Status, findings: &mut CheckResults) {
    let Some(due) = status.levels.as_ref().map(|levels| &levels.due) else { return };
    if due.late_ms > LATE_MS_MAX {
        let message = format!("sweeps and refills that wait: {}, for {} minutes", due.waiting, due.late_ms / 60_000);
        findings.warning(subject, message, "they need a majority of the voters, with the right time");
    }
    for (what, overdue) in [("expired accounts that keep money", &due.sweeps), ("refills not paid", &due.refills)] {
        if overdue.count > 0 {
            let example = overdue.example.map(|(account, why)| format!(", such as {account}: {why}"));
            let message = format!("{what}: {}{}", overdue.count, example.unwrap_or_default());
            findings.warning(subject, message, "remove the cause, and the node tries again by itself");
        }
    }
    if !due.not_heard.is_empty() {
        let message = format!("has made refills without hearing {}", nodes_text(&due.not_heard));
        findings.warning(subject, message, "what was spent there since the last block is refilled in the next period");
    }
}
