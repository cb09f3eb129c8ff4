//! The checks of `paxbank doctor` for a running bank: which nodes answer, their state, and whether they agree.
//!
//! Here, a *site* is a node without a vote. Such a node may be off, which is no problem for the bank.

use std::collections::{BTreeMap, BTreeSet};

use super::{CheckResults, Subject, access, cards, due, lending, lost_blocks};
use crate::cli::commands::shared::clocks::{SKEW_MAX_MS, local_clock_error, seconds};
use crate::client::{
    Client, Concern, Fault, LastHeard, NodeError, RejectionCause, STATUS_WITHIN, State, Status, StatusReport,
};
use crate::ledger::LEVEL_NEWEST;
use crate::ledger::members::ENDED_STORE;
use crate::types::shell::paxbank;
use crate::types::{Height, NodeId, nodes_text};
use crate::wire::remarks;

const DUPLICATES_ADVICE: &str = "Search that node's log for \"two sites have paid\". For each reference there, \
                                 paxbank find --reference shows both payments, and prints the refund that is due. If a \
                                 reference is masked, paxbank outcome shows it for one of the ids in that line.";
const UNREACHABLE_ADVICE: &str = "Start the node, or check that its client port is reachable from here.";
const VERSION_ADVICE: &str = "Use the same version of paxbank as the nodes.";
const OTHER_BANK_ADVICE: &str = "Correct the addresses in --nodes. If it should be the same bank, compare its \
                                 --genesis, --opening and --peer with those of the other nodes.";

pub(super) async fn check_all(client: &Client, findings: &mut CheckResults) {
    match client.status().await {
        Ok(report) => {
            check_bank(&report, findings);
            let of_lost_bank = check_sites_of_lost_bank(client, &report, findings).await;
            check_shops(&report, &of_lost_bank, findings);

            // A shop may have begun to wait since the report, and its readmission must not be advised without its claim.
            let newer = if of_lost_bank.is_empty() { None } else { client.status().await.ok() };
            lost_blocks::check_all(client, newer.as_ref().unwrap_or(&report), findings).await;
            due::check_bank(client, &report, findings).await;
            lending::check_all(client, &report, findings).await;
            cards::check_all(&report, findings);
        }
        Err(error) => match error.node_error().as_deref() {
            Some(NodeError::Nobody { failed }) => {
                for error in failed {
                    report_unreachable("node", error, findings);
                }
            }
            Some(error) => report_unreachable("node", error, findings),
            None => findings.problem(Fault::CheckIncomplete, "nodes", error.to_string(), None),
        },
    }
}

fn check_bank(report: &StatusReport, findings: &mut CheckResults) {
    let statuses: Vec<&Status> = report.nodes.values().flatten().collect();
    let mut failed = report.unexpected_failures();
    let off = report.sites_off();
    let of_another_bank = failed.values().any(|error| matches!(error, NodeError::WrongCluster { .. }));
    let no_address_advice =
        if of_another_bank { "See below for the node that belongs to another bank." } else { UNREACHABLE_ADVICE };

    for (node, status) in report.nodes.iter().filter(|(node, _)| !off.contains(node)) {
        match status {
            Some(status) => check_node(status, &off, findings),
            // The error of an unreachable node is found by its client address, which the other nodes know.
            None => match statuses.iter().find_map(|status| failed.remove(status.homes.get(node)?.as_ref()?)) {
                Some(error) => report_unreachable(*node, &error, findings),
                None => {
                    findings.problem(Fault::NodeUnreachable, *node, "its client address is unknown", no_address_advice)
                }
            },
        }
    }

    // The remaining errors could not be matched to a node, so they are reported by address.
    for (address, error) in &failed {
        report_unreachable(address, error, findings);
    }

    let is_ready_voter = |status: &&&Status| status.state == State::Ready && !report.is_shop(status.node);
    let ready_nodes = || statuses.iter().filter(is_ready_voter).map(|status| &status.node);
    // The node with the longest chain knows the members of the bank best.
    let newest = statuses.iter().max_by_key(|status| status.height);
    let majority = newest.map_or(report.nodes.len() / 2 + 1, |status| status.majority());
    if newest.is_some_and(|status| status.are_a_majority(ready_nodes())) {
        findings.ok("bank", ready_text(ready_nodes().count(), report));
    } else {
        let verb = if majority == 1 { "is" } else { "are" };
        let message = format!("{}, {majority} {verb} needed", ready_text(ready_nodes().count(), report));
        // If the only voter has responded, its own finding has the advice.
        let is_alone = majority == 1 && statuses.iter().any(|status| !report.is_shop(status.node));
        let advice = (!is_alone).then_some("Start more nodes, because nothing is settled without a quorum.");
        findings.problem(Fault::NoQuorum, "bank", message, advice);
    }

    check_tips(&statuses, findings);
    check_duplicates(&statuses, findings);
    check_versions(&statuses, findings);
    check_level(&statuses, findings);
    check_clocks(report, findings);
    access::check_all(&statuses, findings);
    access::check_backups(report, findings);

    if report.voters().is_some() {
        check_founders(&statuses, findings);
        access::check_allowances(report, findings);
        findings.merge_nodes();
    }
}

/// Reports what the voters know of the shops (D6), except for those that are `named` already.
fn check_shops(report: &StatusReport, named: &BTreeSet<NodeId>, findings: &mut CheckResults) {
    let mut off = &report.sites_off() - named;
    for Concern { site, fault, is_problem, text } in
        report.concerns().into_iter().filter(|one| !named.contains(&one.site))
    {
        let subject = format!("site {site}");
        if is_problem {
            findings.problem(fault, &subject, text, None);
            // The problem explains why the shop has no link.
            off.remove(&site);
        } else {
            findings.warning(fault, &subject, text, None);
        }
    }

    for site in off {
        check_site_off(site, report, findings);
    }
}

/// Names a site without a vote that is off (V8).
fn check_site_off(site: NodeId, report: &StatusReport, findings: &mut CheckResults) {
    let last = report.last_heard(site);
    let last_report = report.report_text(site).map_or_default(|text| format!("; {text}"));
    let message = format!("site {site} is offline: {}{last_report}", LastHeard::text(last));
    match last.is_some_and(|last| last.is_closed) {
        true => findings.ok("bank", message),
        false => findings.warning(
            Fault::ShopUnreachable,
            "bank",
            message,
            "Start it, or repair its connection. Until then, reports may lack its latest sales.",
        ),
    }
}

/// Checks that the absence of sites cannot lead to a second bank (V7).
fn check_founders(statuses: &[&Status], findings: &mut CheckResults) {
    for status in statuses.iter().filter(|status| status.access.as_ref().is_some_and(|access| access.may_begin_anew)) {
        let message =
            "if the founders lost their stores while the other sites are offline, they would create the bank again";
        findings.warning(
            Fault::MayBeginAnew,
            status.node,
            message,
            "Add --no-new-bank to the settings of each founder.",
        );
    }
}

/// Names and returns the sites that have not come back since the bank was restored. They look as if they were off, but
/// one that is cut off still approves payments (B4, B8).
async fn check_sites_of_lost_bank(
    client: &Client,
    report: &StatusReport,
    findings: &mut CheckResults,
) -> BTreeSet<NodeId> {
    let off = report.sites_off();
    let mut named = BTreeSet::new();
    if client.lineage().is_none_or(|lineage| lineage.earlier().is_empty()) {
        return named;
    }

    for site in client.members(STATUS_WITHIN).await.map_or_default(|members| members.told) {
        let replace = paxbank("members replace").arg(site.node);
        if site.peer.returns && site.heir.is_none() {
            let message =
                format!("has stopped, because the bank was restored: {replace} brings it back with its sales");
            findings.problem(Fault::ServerWaits, site.node, message, None);
        } else if off.contains(&site.node) && site.peer.store == Some(ENDED_STORE) {
            let message = "has not come back since the restore, and may be approving payments on its old store that \
                           this bank lacks";
            let advice = "Start it with its store, and run paxbank members replace. If the voters have new addresses, \
                          give it a new file from paxbank invite --peer. For a former voter or a node on Redis, save \
                          its approvals with paxbank members lost, and then start it with an empty store, and with a \
                          new file from paxbank invite, or with --bank.";

            // Such a shop has come back, and the voter has forgotten that.
            match lost_blocks::is_ahead_of_voter(site.node, report) {
                true => {
                    findings.problem(Fault::ShopUnreachable, site.node, "cannot connect to the voter's store", None)
                }
                false => findings.problem(Fault::ShopUnreachable, site.node, message, advice),
            }
        } else {
            continue;
        }
        named.insert(site.node);
    }
    named
}

fn ready_text(ready: usize, report: &StatusReport) -> String {
    match report.voters().map_or((report.nodes.len(), "node"), |voters| (voters.len(), "voter")) {
        (1, kind) => format!("{ready} of 1 {kind} is ready"),
        (all, kind) => format!("{ready} of {all} {kind}s are ready"),
    }
}

fn blocks_behind(behind: u64) -> String {
    if behind == 1 { "1 block behind".to_owned() } else { format!("{behind} blocks behind") }
}

/// Reports a node that gave no answer.
fn report_unreachable(subject: impl Into<Subject>, error: &NodeError, findings: &mut CheckResults) {
    let (fault, advice) = match error {
        // The messages about credentials have their own advice.
        NodeError::Version { cause: RejectionCause::Tls | RejectionCause::Clock, .. } => (Fault::CheckIncomplete, None),
        NodeError::Version { why, .. } if remarks::is_about_credentials(why) => (Fault::CheckIncomplete, None),
        NodeError::Unreachable { why, .. } if remarks::lacks_access_file(why) => (Fault::AccessFileInvalid, None),
        NodeError::Version { .. } => (Fault::CheckIncomplete, Some(VERSION_ADVICE)),
        NodeError::WrongNode { .. } => (Fault::CheckIncomplete, Some("Correct the addresses in --nodes.")),
        NodeError::WrongCluster { .. } => (Fault::NodeUnreachable, Some(OTHER_BANK_ADVICE)),
        _ => (Fault::NodeUnreachable, Some(UNREACHABLE_ADVICE)),
    };
    findings.problem(fault, subject, error.to_string(), advice);
}

fn check_node(status: &Status, off: &BTreeSet<NodeId>, findings: &mut CheckResults) {
    let Status { state, height, behind, reason, .. } = status;
    let subject = status.node;
    let reason = reason.as_deref();
    match state {
        State::Stopped => {
            // After a restore, the reason has its own advice.
            let advice =
                (!status.has_stopped_for_restore()).then_some("Check that it was started with the correct store.");
            return findings.problem(
                Fault::NodeNotReady,
                subject,
                format!("stopped permanently: {}", reason.unwrap_or("no reason")),
                advice,
            );
        }
        State::Baby | State::Zombie if status.heirs.contains_key(&status.node) => {
            findings.warning(Fault::NodeNotReady, subject, reason.unwrap_or("has left the bank. Stop this node"), None);
        }
        State::Baby => {
            let message = reason.unwrap_or("it is new, and is waiting for its peers");
            let advice = (status.homes.len() > 1)
                .then_some("Start all nodes of the bank, and check the connections between them.");
            findings.warning(Fault::NodeNotReady, subject, message, advice);
        }
        State::Zombie => {
            let why = reason.map_or_default(|reason| format!(": {reason}"));
            let message = format!("is catching up from height {height}, {}{why}", blocks_behind(*behind));
            findings.warning(
                Fault::NodeNotReady,
                subject,
                message,
                "Wait. If it makes no progress, check its connections.",
            );
        }
        State::Ready => match reason {
            // A ready node gives a reason if it is limited: its store takes no writes, or there is no majority.
            Some(reason) => findings.problem(Fault::NodeHindered, subject, reason, None),
            None => findings.ok(subject, format!("ready at height {height}")),
        },
    }

    if *behind > 0 && *state == State::Ready {
        let message = format!("{} the longest chain", blocks_behind(*behind));
        findings.warning(Fault::NodeBehind, subject, message, "Wait. If it makes no progress, check its connections.");
    }

    check_links(status, off, findings);
    due::check(status, findings);
    if status.has_store_in_memory() {
        findings.warning(
            Fault::StoreSettings,
            subject,
            "keeps everything in memory",
            "Give it a --store, or its data is lost when it stops.",
        );
    }
}

/// Checks that a node has links with all others, except for the sites that are `off`.
fn check_links(status: &Status, off: &BTreeSet<NodeId>, findings: &mut CheckResults) {
    let expected = status.homes.keys().filter(|peer| **peer != status.node && !off.contains(*peer));
    let missing: Vec<&NodeId> = expected.filter(|peer| !status.peers_up.contains(*peer)).collect();
    if missing.is_empty() {
        return;
    }
    let message = format!("is not connected to {}", nodes_text(missing.iter().copied()));
    let advice = "Check that they are running. Of any two nodes, the one that was added later (or, among founders, \
                  the one with the smaller name) must reach the other's peer port.";
    if status.are_a_majority(status.peers_up.iter().chain([&status.node])) {
        findings.warning(Fault::LinkDown, status.node, message, advice);
    } else {
        findings.problem(Fault::NoQuorum, status.node, format!("{message}, so it has no quorum"), advice);
    }
}

/// Checks that nodes with the same height have the same tip.
fn check_tips(statuses: &[&Status], findings: &mut CheckResults) {
    let mut tips: BTreeMap<Height, &Status> = BTreeMap::new();
    for status in statuses {
        let other = tips.entry(status.height).or_insert(status);
        if other.tip != status.tip {
            let message =
                format!("{} and {} hold different blocks at height {}", other.node, status.node, status.height);
            findings.problem(
                Fault::ChainsDiffer,
                "bank",
                message,
                "The history has forked. Stop the nodes, and see paxbank verify.",
            );
        }
    }
}

/// Checks that all nodes run the same version. If not, an update was begun and not finished.
fn check_versions(statuses: &[&Status], findings: &mut CheckResults) {
    let mut nodes: BTreeMap<&str, Vec<NodeId>> = BTreeMap::new();
    for status in statuses {
        if let Some(program) = &status.program {
            nodes.entry(program).or_default().push(status.node);
        }
    }
    match nodes.len() {
        0 => {}
        1 => findings.ok("bank", "all responding nodes run the same version"),
        _ => {
            let each = |(program, nodes): (&&str, &Vec<NodeId>)| format!("{}: {program}", nodes_text(nodes));
            let message = format!(
                "not all nodes run the same version; {}",
                nodes.iter().map(each).collect::<Vec<_>>().join("; ")
            );
            let advice = "Finish the update by restarting the older nodes with the new version, one at a time.";
            findings.warning(Fault::UpgradeUnfinished, "bank", message, advice);
        }
    }
}

/// Checks that the chain has the newest format level, or gets it without an operator.
fn check_level(statuses: &[&Status], findings: &mut CheckResults) {
    let levels = || statuses.iter().filter_map(|status| status.levels.as_ref());
    let Some(level) = levels().map(|levels| levels.chain).max() else { return };

    let message = format!("its chain has the format level {level}");
    if levels().any(|levels| levels.may_hold(LEVEL_NEWEST)) {
        findings.ok("bank", message);
    } else {
        let advice = "To use all features, run paxbank upgrade once all nodes run this version.";
        findings.warning(Fault::UpgradeUnfinished, "bank", message, advice);
    }
}

const CLOCK_ADVICE: &str = "Synchronize the clocks (NTP), because a site rejects ids that are more than a minute \
                            ahead of its clock, or older than those that it has forgotten.";

fn check_clocks(report: &StatusReport, findings: &mut CheckResults) {
    let findings_before = findings.0.len();
    let local_error = local_clock_error(&report.clocks);
    if let Some(wrong) = &local_error {
        findings.warning(
            Fault::LocalClockWrong,
            "this machine",
            format!("its clock is {}", wrong.sentence()),
            CLOCK_ADVICE,
        );
    }

    // If this machine's clock is wrong, the nodes that contradict it are right.
    let correct_nodes = local_error.map_or_default(|wrong| wrong.nodes);
    for (node, clock) in report.clocks.iter().filter(|(node, _)| !correct_nodes.contains(node)) {
        if clock.apart_ms() > SKEW_MAX_MS {
            let side = if clock.least_ms > 0 { "ahead of" } else { "behind" };
            let message = format!("its clock is {} {side} this machine's", seconds(clock.apart_ms()));
            findings.warning(Fault::ClockWrong, *node, message, CLOCK_ADVICE);
        }
    }

    // Network delays make each lead a range. Only the gap between the ranges of two nodes is certain.
    let first = report.clocks.iter().min_by_key(|(_, clock)| clock.most_ms);
    let last = report.clocks.iter().max_by_key(|(_, clock)| clock.least_ms);
    let (Some((slow, behind)), Some((fast, ahead))) = (first, last) else { return };
    let apart = ahead.least_ms.saturating_sub(behind.most_ms).max(0).unsigned_abs();
    if apart > SKEW_MAX_MS {
        let message = format!("the clock of {fast} is {} ahead of that of {slow}", seconds(apart));
        findings.warning(Fault::ClockWrong, "bank", message, CLOCK_ADVICE);
    }

    if findings.0.len() == findings_before {
        findings.ok("bank", "the clocks of the nodes that report them agree with this machine's");
    }
}

/// Reports the orders that were paid twice (S11, C20). All nodes find the same ones, but each counts since its start.
fn check_duplicates(statuses: &[&Status], findings: &mut CheckResults) {
    let counts = statuses.iter().filter_map(|status| Some((status.conditions().paid_twice?, status.node)));
    let Some((count, node)) = counts.max() else { return };

    let payments = if count.get() == 1 { "payment" } else { "payments" };
    let message = format!("node {node} has found {count} duplicate {payments} since it started");
    findings.warning(Fault::PaidTwice, "bank", message, DUPLICATES_ADVICE);
}
