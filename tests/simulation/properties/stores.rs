//! Rules for the stores of nodes, and for the reasons to halt.
//!
//! A head is the summary record of a store. A horizon is the largest id that an account has forgotten. An incarnation
//! is the identity of a store. A node is admitted once its peers know its incarnation; only then does it vote.

use super::*;

/// Checks a durable write against all rules. `head` describes the store after the write.
pub fn writes(record: &Record, node: NodeId, head: &Head) -> CheckResult {
    r3_a_disk_never_goes_back(record.heads.get(&node), node, head)?;
    r10_an_opened_account_inherits_the_horizon(record, node, head)?;
    r11_all_peers_know_an_admitted_node(record, node, head)?;
    r11_a_lost_store_is_not_replaced(record, node, head)
}

/// R3, R5, R7: the promise, the height, the log and the horizons in a store never fall.
fn r3_a_disk_never_goes_back(before: Option<&Head>, node: NodeId, head: &Head) -> CheckResult {
    let Some(before) = before else { return Ok(()) };
    let ascends = head.promise >= before.promise
        && head.height >= before.height
        && head.log_last >= before.log_last
        && head.log_first >= before.log_first
        && head.horizons >= before.horizons
        && (head.admitted || !before.admitted);
    ensure(ascends, || format!("R3: the store of {node} held {before:?}, then {head:?}"))
}

/// R10: a new account gets the horizon that all missing accounts share, in the write that settles its opening.
fn r10_an_opened_account_inherits_the_horizon(record: &Record, node: NodeId, head: &Head) -> CheckResult {
    let before = record.heads.get(&node).map_or(Height(0), |before| before.height);
    let shared = record.shared_horizons.get(&node).copied();
    let blocks = (before.0 + 1..=head.height.0).filter_map(|height| record.chain.block(Height(height)));
    for operation in blocks.flat_map(|block| block.runs()).flat_map(|run| &run.operations) {
        let Action::Open { account } = operation.action else { continue };
        let own = durable_horizon(record, node, Some(account));
        // An older copy of a store has the shared horizon of its time.
        let exempt = account.home() != node || record.rolled_back.contains(&node);
        ensure(exempt || own >= shared, || {
            format!("R10: {account} is open at {head:?}, with the horizon {own:?}; those of no account have {shared:?}")
        })?;
    }
    Ok(())
}

/// Returns a horizon from a node's disk: that of an account, or the one that all missing accounts share.
pub fn durable_horizon(record: &Record, node: NodeId, owner: Option<AccountId>) -> Option<TransferId> {
    let name = paxos_banking::store::field::HORIZON;
    let name = owner.map_or_else(|| name.to_owned(), |account| format!("{name}{account}"));
    let bytes = record.disks[&node].durable_field(&name)?;
    record::decode::<Horizon>(&name, Kind::Horizon, &bytes).ok().map(|horizon| horizon.id)
}

/// R16: returns true if a node has the store that the chain names.
pub fn is_named_by_the_chain(record: &Record, node: NodeId) -> bool {
    let store = record.chain.tip().members().store_of(node);
    store.is_some() && store == incarnation(record, node)
}

/// R11: a node is admitted only after every peer has stored its current incarnation, or after the node has the block
/// that names it.
fn r11_all_peers_know_an_admitted_node(record: &Record, node: NodeId, head: &Head) -> CheckResult {
    if !head.admitted || record.heads.get(&node).is_some_and(|before| before.admitted) {
        return Ok(());
    }
    let Some(own) = incarnation(record, node) else { return Err(format!("R11: {node} has no identity")) };
    if let Some(member) = record.chain.tip().members().nodes().get(&node).filter(|member| member.incarnation == own) {
        return ensure(head.height >= member.since, || {
            format!("R16: {node} is admitted at {head:?}, before {member:?}")
        });
    }
    // A lost store that is found again may not have reached the block that replaced it. An earlier block admits it.
    let is_replaced = record.chain.tip().members().store_of(node).is_some_and(|store| store != own);
    if is_replaced && record.rolled_back.contains(&node) {
        return Ok(());
    }
    // A peer that has lost its store since its answer no longer knows any node.
    let peers = record.genesis.nodes().iter().filter(|peer| **peer != node && !record.emptied.contains(peer));
    for peer in peers {
        let known = known_incarnation(record, *peer, node);
        ensure(known == Some(own), || format!("R11: {node} is admitted as {own}; {peer} knows {known:?}"))?;
    }
    Ok(())
}

/// R11: a node that was admitted and has lost its store is not admitted again while any other node has its store.
fn r11_a_lost_store_is_not_replaced(record: &Record, node: NodeId, head: &Head) -> CheckResult {
    let somebody_knows = record.genesis.nodes().iter().any(|peer| !record.emptied.contains(peer));
    // The lost store may be found again.
    let is_known = is_named_by_the_chain(record, node)
        || !record.exempt.destroyed.contains(&node)
        || record.rolled_back.contains(&node);
    ensure(!head.admitted || is_known || !somebody_knows, || {
        format!("R11: {node} had lost its store, and is admitted with a new one")
    })
}

/// Returns the incarnation of a node's store.
pub fn incarnation(record: &Record, node: NodeId) -> Option<Incarnation> {
    let name = paxos_banking::store::field::IDENTITY;
    let bytes = record.disks[&node].durable_field(name)?;
    let identity: record::StoreIdentity = record::decode(name, Kind::Identity, &bytes).ok()?;
    Some(identity.incarnation)
}

/// R13: only the process that took over the store last writes to it.
pub fn r13_only_the_owner_writes(node: NodeId, process: u32, owner: u32) -> CheckResult {
    ensure(process == owner, || format!("R13: process {process} of {node} wrote to the store that {owner} has taken"))
}

/// R13: a start reports the damage that it detects.
pub fn r13_damage_is_reported(node: NodeId, key: &str, found: Option<&str>) -> CheckResult {
    let named = found.is_some_and(|error| error.contains(key));
    ensure(named, || format!("R13: {key} in the store of {node} is damaged; its start says {found:?}"))
}

/// R13: a node halts if a peer reports newer state of it than its store contains.
pub fn r13_a_rolled_back_store_is_noticed(node: NodeId, witnessed: bool, stopped: bool) -> CheckResult {
    ensure(stopped || !witnessed, || format!("R13: the store of {node} went back, a peer told it so, and it goes on"))
}

/// R13: a process halts only if there is a reason.
pub fn r13_a_process_halts_only_with_a_reason(
    node: NodeId,
    excuses: &BTreeSet<Excuse>,
    reason: &HaltReason,
) -> CheckResult {
    let fits = excuses.iter().any(|excuse| {
        matches!(
            (excuse, reason),
            (Excuse::Replaced | Excuse::Damaged, HaltReason::Store(_))
                | (Excuse::LostDisk, HaltReason::LostDisk { .. } | HaltReason::WentBack { .. } | HaltReason::Removed)
                // For the older of two processes, the effects of the newer one look like those of an older copy of the
                // store.
                | (Excuse::WentBack | Excuse::Replaced, HaltReason::WentBack { .. } | HaltReason::ForeignOwnEntry(_))
                | (Excuse::WentBack | Excuse::Replaced, HaltReason::Overtaken { .. })
                // An old store is found after another one has replaced it.
                | (Excuse::WentBack, HaltReason::LostDisk { .. })
        )
    });
    ensure(fits, || format!("R5, R13: {node} stopped, though nothing was done to it but {excuses:?}: {reason}"))
}

/// R13: the store that a process starts with agrees with the chain.
pub fn r13_a_start_finds_the_chain(chain: &Chain, node: NodeId, height: Height, tip: Hash) -> CheckResult {
    let agrees = chain.at(height).is_none_or(|bank| bank.hashes().0 == tip);
    ensure(agrees, || format!("R13: {node} starts at height {height} with {tip}, which is not the chain's"))
}
