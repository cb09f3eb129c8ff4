//! Checks that each home sweeps its expired accounts, and makes its refills.

use std::collections::{BTreeMap, BTreeSet};

use super::CheckResults;
use crate::cli::commands::changing::expiry::findings::{Finding, Harm, Search, SweepLimit};
use crate::client::{Client, Fault, STATUS_WITHIN, Status, StatusReport};
use crate::ledger::OverdueReason;
use crate::types::nodes_text;

/// Number of early sweeps at which the search for them ends.
const SWEEPS_MAX: usize = 100;

const REPAIR_ADVICE: &str = "Correct any wrong clock, and then run paxbank expiry --repair.";

/// Time after which work that is due has waited too long. Many accounts at one midnight take some minutes.
const LATE_MS_MAX: u64 = 10 * 60_000;

pub(super) fn check(status: &Status, findings: &mut CheckResults) {
    let subject = status.node;
    let Some(due) = status.levels.as_ref().map(|levels| &levels.due) else { return };
    if due.late_ms > LATE_MS_MAX {
        let message =
            format!("overdue sweeps and refills: {}, waiting for {} minutes", due.waiting, due.late_ms / 60_000);
        findings.warning(
            Fault::DueWorkLate,
            subject,
            message,
            "Check that a majority of the voters is up, and that their clocks are correct.",
        );
    }

    let failures =
        [("accounts whose expired funds could not be swept", &due.sweeps), ("refills not paid", &due.refills)];
    for (what, overdue) in failures {
        // Mistimed and unconfirmed accounts have their own findings, and are the example only if there is no other.
        let has_own_finding = |why: OverdueReason| match why {
            OverdueReason::Unconfirmed => !due.unconfirmed.is_empty(),
            OverdueReason::Replaced => due.stranded.len() as u64 == overdue.count,
            _ => why.is_mistimed(),
        };
        if overdue.count > 0 && !overdue.example.is_some_and(|(_, why)| has_own_finding(why)) {
            let example = overdue.example.map(|(account, why)| format!(", such as {account}: {why}"));
            let message = format!("{what}: {}{}", overdue.count, example.unwrap_or_default());
            let advice = match overdue.example {
                // A limited site is not believed about the old card, because a thief could name any (T4).
                Some((_, OverdueReason::Unconfirmed)) => {
                    "Find the replaced card in that account's statement, and repeat its paxbank replace at head office."
                }
                _ => "Fix the cause, and the node will retry automatically.",
            };
            findings.warning(Fault::DueWorkFails, subject, message, advice);
        }
    }

    if !due.sweeps_wait_for.is_empty() {
        let message = format!("sweeps wait for {}", nodes_text(&due.sweeps_wait_for));
        let advice = "Bring each of these sites online, or remove it if it is gone for good.";
        findings.warning(Fault::DueWorkFails, subject, message, advice);
    }

    if due.spent_sources.count > 0 {
        let example = due.spent_sources.example.map(|(account, _)| format!(", such as {account}"));
        let count = due.spent_sources.count;
        findings
            .ok(subject, format!("refills with --up-to whose payer is empty: {count}{}", example.unwrap_or_default()));
    }

    if !due.not_heard.is_empty() {
        let message = format!("made refills while it could not reach {}", nodes_text(&due.not_heard));
        findings.warning(
            Fault::RefilledWithoutSite,
            subject,
            message,
            "Spending there since the last block is refilled in the next period.",
        );
    }
}

/// Names the accounts that a wrong clock or a long outage has harmed (E8).
pub(super) async fn check_bank(client: &Client, report: &StatusReport, findings: &mut CheckResults) {
    let search = Search::new(client, report, STATUS_WITHIN);
    match (search.find(SweepLimit::About(SWEEPS_MAX)).await, search.reported_accounts().next()) {
        (Ok(found), _) => report_harm(&found, findings),
        // Without the history, nothing shows that the account was swept.
        (Err(_), Some((account, why @ OverdueReason::OwesAdvance))) => {
            findings.warning(Fault::BadDebts, "bank", format!("{account}: {why}"), "Run paxbank expiry --repair.")
        }
        (Err(_), Some((account, why))) => {
            findings.warning(Fault::MistimedAccounts, "bank", format!("{account}: {why}"), REPAIR_ADVICE)
        }
        // The other checks say why the bank cannot be read.
        (Err(_), None) => {}
    }
}

/// Adds one line for each kind of harm.
fn report_harm(found: &[Finding], findings: &mut CheckResults) {
    let mut by_kind: BTreeMap<&str, BTreeSet<_>> = BTreeMap::new();
    for Finding { account, harm } in found {
        let kind = match harm {
            Harm::EarlySweep(_) => "valid accounts that a wrong clock has swept",
            Harm::LateRefill(_) => "refills that are scheduled more than two periods ahead",
            Harm::WrongTerm { .. } => "accounts whose term was counted from a wrong date",
            Harm::SweptPack(_) | Harm::DoubtfulPack { .. } | Harm::WrongPack { .. } => {
                "accounts with a pack that a wrong clock has dated"
            }
            Harm::SweptDebt { .. } => "accounts with expired funds that owe an advance",
            // `lending` lists each of these debts.
            Harm::BadDebt { .. } => continue,
        };
        by_kind.entry(kind).or_default().insert(account);
    }

    for (kind, accounts) in by_kind {
        let at_least = if found.len() >= SWEEPS_MAX { "at least " } else { "" };
        let example = accounts.first().map_or_default(|account| format!(", such as {account}"));
        let message = format!("{kind}: {at_least}{}{example}", accounts.len());
        findings.warning(Fault::MistimedAccounts, "bank", message, REPAIR_ADVICE);
    }
}
