//! Explains to operators why a node stops, or rejects a store or a peer, with the commands that help.

use crate::ledger::effect::HaltReason;
use crate::ledger::members::ENDED_STORE;
use crate::paxos::handshake::LinkRefusal;
use crate::store::{StoreError, list_settings};
use crate::types::NodeId;
use crate::types::shell::paxbank;
use crate::wire::remarks::is_about_restore;

/// The command that lets the bank accept a node with a new store.
const REPLACE_HINT: &str = " (paxbank members replace, or paxbank restore for the only voter)";

/// Returns a store error as text, with the command that helps.
pub(crate) fn store_error_text(error: &StoreError) -> String {
    use StoreError::{Corrupt, Gap, OtherArchive, Unsafe, WentBack};
    match error {
        Corrupt { .. } | Gap { archive: Some(_), .. } | OtherArchive { .. } | WentBack { .. } => {
            format!("{error}{REPLACE_HINT}")
        }
        Unsafe { address, .. } => format!("{error}; for details, run `{}`", paxbank("doctor").option("store", address)),
        _ => error.to_string(),
    }
}

/// Like [`store_error_text`], for a command that fails. If a Redis is unreachable or unsafe, the first line has only
/// that finding, and each step of the advice follows on a line of its own.
pub(crate) fn store_error_lines(error: &StoreError) -> String {
    if let StoreError::Unreachable { finding, advice } = error {
        return format!("{finding}\n{}.", advice.replace(". ", ".\n"));
    }

    let StoreError::Unsafe { address, settings, fix: Some(fix) } = error else { return store_error_text(error) };
    let finding = format!("{address} is not a safe store: {}", list_settings(settings));
    let steps = fix.replace(": (1) `", ":\n  (1) `").replace("`, (", "`\n  (").replace("` with", "`\n      with");
    format!("{finding}.\nWith these settings, Redis can lose approved payments; {steps}.\nThen start the node again.")
}

/// Returns the reason why `node` stops for good, with the commands that help.
pub(crate) fn halt_text(node: NodeId, reason: &HaltReason) -> String {
    match halt_finding_and_advice(node, reason) {
        (finding, Some(advice)) => format!("{finding}. {advice}"),
        (finding, None) => finding,
    }
}

/// Like [`halt_text`], with separate advice if the node may only have been started with the wrong store.
pub(crate) fn halt_finding_and_advice(node: NodeId, reason: &HaltReason) -> (String, Option<String>) {
    use HaltReason::{ForeignOwnEntry, LostDisk, Overtaken, WentBack};
    let replace = paxbank("members replace").arg(node);

    match reason {
        ForeignOwnEntry(_) | WentBack { .. } | Overtaken { .. } => (format!("{reason}{REPLACE_HINT}"), None),

        LostDisk { known: ENDED_STORE, .. } => {
            let advice = format!(
                "To admit it, run {replace}. To list the missing approvals of its old store, run paxbank members lost"
            );
            ("the bank was restored, and this site has a new store".to_owned(), Some(advice))
        }

        LostDisk { peer, nothing_settled, .. } => {
            let finding =
                format!("{peer} knows this node with another store, so the store was lost, or this is the wrong one");
            let last_resort = match nothing_settled {
                true => format!(
                    "No block is settled yet, as far as {peer} has reported, so if no approval is worth keeping, you can \
                     also stop all nodes, wipe their stores and start afresh"
                ),
                false => format!(
                    "Only if that store is permanently lost, run {replace}, which gives up its unsettled payments. If \
                     {node} was the only voter, run paxbank restore instead"
                ),
            };
            let advice = format!(
                "Restart {node} with the same --store and working directory as before, unless another machine runs this \
                 node now. {last_resort}"
            );
            (finding, Some(advice))
        }
        HaltReason::Store(why) if is_about_restore(why) => (why.clone(), None),
        _ => (reason.to_string(), None),
    }
}

/// Returns true if a connection has ended, as `report` says, because `node` has another store than its peers know.
pub(crate) fn is_about_new_store(report: &str, node: NodeId) -> bool {
    ["new store", "new or replaced store"].iter().any(|store| report.contains(&format!(": {node} has a {store}")))
}

/// Returns the reason why a link rejects its peer, with the command that lets the bank accept it.
pub(crate) fn link_refusal_text(refusal: &LinkRefusal) -> String {
    match refusal {
        LinkRefusal::Incarnation { peer, known: ENDED_STORE, .. } => {
            format!("{peer} has a store that the bank does not know: run {}", paxbank("members replace").arg(peer))
        }
        LinkRefusal::Incarnation { peer, .. } => {
            format!(
                "{refusal}. Check its --store first, because admitting a new store gives up the unsettled payments of \
                 the old one. To admit the new store, run {} (or paxbank restore, if it was the only voter)",
                paxbank("members replace").arg(peer)
            )
        }
        LinkRefusal::Outside { own } => {
            format!("{refusal}. If its old store is lost, run {}", paxbank("members replace").arg(own))
        }
        _ => refusal.to_string(),
    }
}

/// Returns all reasons for a status as one text, so that none hides another.
pub(crate) fn join_reasons(reasons: [Option<String>; 2]) -> Option<String> {
    reasons.into_iter().flatten().reduce(|first, second| format!("{first}; {second}"))
}
