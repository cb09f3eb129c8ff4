//! Checks of a finished simulation run. The library's [`Witness`] compares the answers that clients got with the chain
//! and the logs. This module adds checks that need the disks, or the time at which a client stopped waiting.
//!
//! The home of an account is the node that approves or refuses its payments. `docs/internals/protocol.md` has the
//! rules.

use std::collections::{BTreeMap, BTreeSet};

use paxos_banking::history::{Evidence, FinalDecision, Witness};
use paxos_banking::ledger::Entry;
use paxos_banking::store::record::{self, Kind, RefusedBatch};
use paxos_banking::store::{Store, Stream};
use paxos_banking::types::{AccountId, NodeId, TransferId};

use crate::properties;
use crate::record::Record;

type CheckResult = Result<(), String>;

/// Checks a finished run. `logs` has the entries of each node that are not in the chain yet.
pub fn check(record: &Record, logs: BTreeMap<NodeId, Vec<Entry>>) -> CheckResult {
    // `not_heard` is empty, although halted nodes have no log here: they have no entries that the other nodes lack.
    let evidence = Evidence { chain: &record.chain, logs, not_heard: BTreeSet::new() };
    let witness = Witness::new(&record.answers.history, evidence, &record.exempt);
    if let Some(violation) = witness.judge().violations.first() {
        return Err(format!(
            "{violation}; {:?}",
            violation.about.and_then(|id| record.answers.history.stories.get(&id))
        ));
    }
    r10_pending_requests_are_not_approved_yet(record, &witness)?;
    r10_refusals_are_remembered(record)
}

/// R10: if a client stopped waiting and was told that its request is pending, the home had not approved it by then.
///
/// A home that ever ran two processes at once is exempt, because the older process does not know what the newer one has
/// approved.
fn r10_pending_requests_are_not_approved_yet(record: &Record, witness: &Witness<'_>) -> CheckResult {
    for (identity, last) in &record.answers.pending {
        let home = identity.0.home();
        let exempt = record.was_doubled(home, 0, u64::MAX) || record.exempt.destroyed.contains(&home);
        let entries = witness.executed(identity);
        if !exempt && entries.iter().any(|(_, seq, ..)| seq <= last) {
            return Err(format!("R10: {identity:?} was pending when {last} was durable; it is {entries:?}"));
        }
    }
    Ok(())
}

/// R10: the store of a home contains each refusal that depends on the state of the bank, until the home has forgotten
/// its id. The horizon is the largest forgotten id.
fn r10_refusals_are_remembered(record: &Record) -> CheckResult {
    let mut stored: BTreeSet<(AccountId, TransferId)> = BTreeSet::new();
    for (node, disk) in record.disks.iter().filter(|(node, _)| !record.damaged.contains(*node)) {
        let records = disk.open().read(Stream::Refused, 0, u64::MAX, usize::MAX);
        for (id, bytes) in records.map_err(|error| format!("{node}: {error}"))? {
            let batch = record::decode::<RefusedBatch>(&Stream::Refused.key(id), Kind::Refused, &bytes);
            let refusals = batch.map_err(|error| format!("{node}: {error}"))?.refusals;
            stored.extend(refusals.iter().map(|refusal| (refusal.action.account(), refusal.id)));
        }
    }
    for (identity, story) in &record.answers.history.stories {
        let (account, id) = *identity;
        let home = account.home();
        let refused = matches!(story.outcome, Some((FinalDecision::Refused(_), ..)));
        let exempt = record.exempt.destroyed.contains(&home) || record.damaged.contains(&home);
        if !refused || exempt || stored.contains(identity) {
            continue;
        }
        let horizon = |owner| properties::durable_horizon(record, home, owner);
        if horizon(Some(account)).max(horizon(None)) < Some(id) {
            return Err(format!("R10: {identity:?}, {story:?}, is neither in its home's store nor forgotten"));
        }
    }
    Ok(())
}
