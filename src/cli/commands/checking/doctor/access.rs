//! The checks of `paxbank doctor` for access: who can connect to the nodes, and whether their access files agree.
//!
//! It also checks the *limited* sites: shops that may settle only a certain amount a day, which is their *allowance*.
//! And it checks that the clients whose names start with `backup` keep copying the history.

use std::collections::{BTreeMap, BTreeSet};

use super::CheckResults;
use crate::client::{Fault, Status, StatusReport};
use crate::types::{Height, NodeId, nodes_text};
use crate::wire::access_status::BackupProgress;

const OPEN_ACCESS_ADVICE: &str =
    "Restrict its ports to nodes and clients, or start it with --identity and --access (see paxbank certs).";

pub(super) fn check_all(statuses: &[&Status], findings: &mut CheckResults) {
    check_parts(statuses, findings);

    let mut files: BTreeMap<&str, Vec<NodeId>> = BTreeMap::new();
    for status in statuses {
        let Some(access) = &status.access else { continue };
        let subject = status.node;
        if access.open {
            let message = "other machines can reach it without authentication, so anyone could spend from any account \
                           or pose as a node";
            findings.warning(Fault::OpenAccess, subject, message, OPEN_ACCESS_ADVICE);
        }
        if let Some(trouble) = &access.trouble {
            findings.warning(Fault::NodeWarning, subject, trouble.as_str(), None);
        }
        if access.plain_nodes {
            let plain: Vec<_> = status.peers_up.iter().filter(|peer| !is_secured(status, peer)).collect();
            match plain.is_empty() {
                true => {
                    let advice = "Delete plain-nodes from its access file.";
                    findings.warning(
                        Fault::OpenAccess,
                        subject,
                        "nodes may connect without TLS, but none does",
                        advice,
                    );
                }
                false => {
                    let message = format!("is connected without TLS to {}", nodes_text(plain));
                    findings.warning(
                        Fault::OpenAccess,
                        subject,
                        message,
                        "Start those nodes with --identity and --access, too.",
                    );
                }
            }
        }
        if access.plain_clients {
            let advice = "Delete [client.plain] from its access file once all clients have an identity.";
            findings.warning(Fault::OpenAccess, subject, "clients may connect without TLS", advice);
        }

        if let Some(file) = &access.file {
            files.entry(file).or_default().push(status.node);
        }
    }

    if files.len() > 1 {
        let groups: Vec<_> = files.values().map(nodes_text).collect();
        let message = format!("the access files differ: {}", groups.join(" / "));
        findings.warning(
            Fault::AccessFilesDiffer,
            "bank",
            message,
            "Copy the same file to all nodes, or permissions will depend on which node is asked.",
        );
    }
}

fn check_parts(statuses: &[&Status], findings: &mut CheckResults) {
    let accesses = statuses.iter().filter_map(|status| status.access.as_ref());
    for site in accesses.flat_map(|access| &access.lack_parts).collect::<BTreeSet<_>>() {
        let message = "its till cannot tell cards from the shop's own accounts, so it may refund another site's \
                       top-up from the wrong card";
        let advice =
            "List the cards in `parts` in the site's section of the access file, or narrow the till's `debit`.";
        findings.warning(Fault::ShopSettings, *site, message, advice);
    }
}

/// Warns about each backup that has stopped or never started.
pub(super) fn check_backups(report: &StatusReport, findings: &mut CheckResults) {
    const ADVICE: &str = "Start paxbank export --follow, or read its log, because its certificate may have expired. If \
                          the client only exports periodically, give it a name that does not start with backup.";

    let voters: BTreeSet<NodeId> = report.nodes.keys().copied().filter(|node| !report.is_shop(*node)).collect();
    let statuses = || report.believed().filter(|status| voters.contains(&status.node));
    let newest = statuses().map(|status| status.height).max().unwrap_or_default();
    let mut by_client: BTreeMap<&str, BTreeMap<NodeId, &BackupProgress>> = BTreeMap::new();
    for status in statuses() {
        for progress in status.access.iter().flat_map(|access| &access.backups) {
            by_client.entry(&progress.client).or_default().insert(status.node, progress);
        }
    }

    for (client, by_voter) in by_client {
        let subject = format!("client {client}");
        let copied = by_voter.values().map(|progress| progress.height).max().unwrap_or_default();
        let due = by_voter.values().filter_map(|progress| progress.due).max().unwrap_or(newest);
        // A backup reads from one voter, so only all of them together can tell that it has stopped.
        let can_tell = |voter: &NodeId| by_voter.get(voter).is_some_and(|progress| progress.due.is_some());
        let unsure: Vec<_> = voters.iter().filter(|voter| !can_tell(voter)).collect();

        if copied >= due {
            findings.ok(&subject, format!("has copied {copied} of {} blocks", newest.max(copied)));
        } else if !unsure.is_empty() {
            let message = format!(
                "its progress is unknown, because {} cannot report it. A voter does so from a minute after its start",
                nodes_text(unsure)
            );
            findings.ok(&subject, message);
        } else if copied == Height(0) {
            let message = "the backup is not running, and has copied nothing since the voters started";
            findings.warning(Fault::BackupStale, &subject, message, ADVICE);
        } else {
            let message = format!("the backup has stopped or is far behind, with {copied} of {newest} blocks");
            findings.warning(Fault::BackupStale, &subject, message, ADVICE);
        }
    }
}

/// The use of an allowance from which the operator is warned, in percent.
const WARNING_PERCENT: u8 = 80;

/// Checks the allowances of the limited sites (T3).
pub(super) fn check_allowances(report: &StatusReport, findings: &mut CheckResults) {
    const ADVICE: &str = "Raise its limits in the voters' access file, or run paxbank members remove --stolen.";
    const DAILY_ADVICE: &str = "Set a limit with paxbank invite --daily, and copy the access file to the voters.";

    let newest = report.believed().max_by_key(|status| status.height);
    let own_unit = newest.and_then(|status| status.levels.as_ref()).map(|levels| levels.unit);

    // Sites that need no warning get one line, for the site that has used most of its allowance.
    let mut fullest = None;
    for (site, status) in &report.nodes {
        let Some(allowance) = report.allowance_of(*site) else { continue };
        let subject = format!("site {site}");
        if allowance.waiting > 0 {
            findings.problem(Fault::LimitReached, &subject, allowance.to_string(), ADVICE);
        } else if status.as_ref().is_some_and(|status| !status.is_limited()) {
            let message = "its limits do not apply, because it has the certificate of a full node";
            findings.warning(
                Fault::ShopSettings,
                &subject,
                message,
                "Revoke that certificate with paxbank certs withdraw, and run paxbank invite again.",
            );
        } else if allowance.entries.limit == 0 {
            findings.problem(
                Fault::LimitsMissing,
                &subject,
                "is not allowed to settle anything",
                "Copy the access file with its limits to the voters.",
            );
        } else if allowance.moves_no_money {
            findings.problem(
                Fault::ShopSettings,
                &subject,
                "refuses every sale, because its daily limit is 0",
                DAILY_ADVICE,
            );
        } else if allowance.daily.first().is_some_and(|(unit, _)| Some(*unit) != own_unit) {
            findings.warning(
                Fault::ShopSettings,
                &subject,
                "refuses every sale in the bank's own unit, whose daily limit is 0",
                DAILY_ADVICE,
            );
        } else if allowance.percent() >= WARNING_PERCENT {
            findings.warning(Fault::LimitNear, &subject, allowance.to_string(), ADVICE);
        } else {
            fullest = fullest.max(Some((allowance.percent(), subject, allowance.to_string())));
        }
    }

    if let Some((_, subject, usage)) = fullest {
        findings.ok(
            &subject,
            format!("{usage}, which is the highest use among the sites that are well within their limits"),
        );
    }
}

fn is_secured(status: &Status, peer: &NodeId) -> bool {
    status.peers.get(peer).is_some_and(|peer| peer.secured || peer.through.is_some())
}
