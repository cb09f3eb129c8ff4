//! Rules for blocks, and for a node's view of the bank.

use super::*;

/// Checks a block that a node has applied against all rules.
pub fn blocks(record: &mut Record, node: NodeId, before: Height, block: &Arc<Block>) -> CheckResult {
    r5_in_order_of_heights(node, before, block)?;
    let reached = record.reached.get(&node).map(|reached| reached.height);
    ensure(reached >= Some(block.height()), || format!("R3: {node} tells of {block:?} before it is durable"))?;
    r1_r6_one_block_per_height(&mut record.chain, node, block)?;
    r12_money_is_conserved(record)
}

/// R5: each node applies every height once, in order.
fn r5_in_order_of_heights(node: NodeId, before: Height, block: &Block) -> CheckResult {
    ensure(block.height() == before.next(), || format!("R5: {node} applied {} after {before}", block.height()))
}

/// R3, R6: a block is applied only after a majority has voted for it, durably and under one ballot.
pub fn a_block_is_applied_once_a_majority_has_chosen_it(
    record: &Record,
    node: NodeId,
    block: &Arc<Block>,
) -> CheckResult {
    let (height, hash) = (block.height(), block.hash());
    ensure(has_majority(record, height, hash), || {
        let votes = record.votes.get(&(height, hash));
        format!("R3, R6: {node} has applied {block:?}, which has no majority under one ballot: {votes:?}")
    })
}

/// Returns true if a majority has voted for the block, durably and under one ballot.
fn has_majority(record: &Record, height: Height, hash: Hash) -> bool {
    let votes = record.votes.get(&(height, hash));
    votes.is_some_and(|votes| votes.values().any(|voters| are_a_majority(record, height, voters)))
}

/// Returns true if the block is chosen, whether or not a node has applied it.
pub fn is_chosen(record: &Record, height: Height, hash: Hash) -> bool {
    has_majority(record, height, hash) || record.chain.block(height).is_some_and(|block| block.hash() == hash)
}

/// Returns the greatest height at which a block is chosen.
pub fn chosen_height(record: &Record) -> Height {
    let chosen = record.votes.keys().filter(|(height, hash)| has_majority(record, *height, *hash));
    chosen.map(|(height, _)| *height).max().unwrap_or_default().max(record.chain.height())
}

/// R1, R5, R6: no two nodes apply different blocks at one height, and each block extends the chain.
pub fn r1_r6_one_block_per_height(chain: &mut Chain, node: NodeId, block: &Arc<Block>) -> CheckResult {
    match chain.block(block.height()) {
        Some(known) => ensure(known.hash() == block.hash(), || {
            format!("R1, R6: {node} applied {block:?} where another node has {known:?}")
        }),
        None => {
            chain.append(block).map_err(|fault| format!("R5: {node} applied {block:?}: {fault}"))?;
            p2_each_credit_has_a_date(chain, block)
        }
    }
}

/// R12: the sum of the settled balances never changes. Their type ensures that none is negative.
pub fn r12_money_is_conserved(record: &Record) -> CheckResult {
    ensure(record.chain.is_conserved(), || format!("R12: the balances are {:?}", record.chain.tip().balances()))
}

// ---- Views

/// Checks a node's view of the bank against all rules.
pub fn views(record: &Record, node: NodeId, view: &BankView) -> CheckResult {
    let reached = record.reached.get(&node).cloned().unwrap_or_default();
    let last = Seq(view.log.last().map_or(0, |entry| entry.seq.0));
    ensure(view.height <= reached.height && last <= reached.seq, || {
        format!("R3: {node} shows height {}, seq {last}; its disk holds {reached:?}", view.height)
    })?;
    bounds_are_kept(record, node, view)?;
    let Some(bank) = record.chain.at(view.height) else { return Ok(()) };
    r5_equal_heights_have_equal_states(node, view, bank)?;
    r7_a_log_is_contiguous(node, view, bank)?;
    r12_no_overdraft_at_home(node, view, bank)
}

/// R5: nodes at the same height have the same block and the same state.
fn r5_equal_heights_have_equal_states(node: NodeId, view: &BankView, bank: ChainState<'_>) -> CheckResult {
    let equal = (view.tip, view.state) == bank.hashes() && view.settled == bank.balances();
    ensure(equal, || format!("R5: {node} at height {} differs from the others there", view.height))
}

/// R7: a log begins directly after the watermark, the node's last settled entry, and has no gap.
fn r7_a_log_is_contiguous(node: NodeId, view: &BankView, bank: ChainState<'_>) -> CheckResult {
    let first = bank.watermark(node).next();
    let in_order = view.log.iter().zip(first.0..).all(|(entry, seq)| entry.seq == Seq(seq) && entry.origin == node);
    ensure(in_order, || format!("R7: the log of {node} does not go on at {first}: {:?}", view.log))
}

/// R12: an account can spend its settled balance, minus its unsettled debits, plus unsettled credits from the same
/// home.
///
/// The result is never negative, and contains no unsettled money from other homes.
fn r12_no_overdraft_at_home(node: NodeId, view: &BankView, bank: ChainState<'_>) -> CheckResult {
    for (account, shown) in &view.spendable {
        let computed = bank.spendable(*account, view.log.iter().copied());
        ensure(computed == Some(*shown), || {
            format!("R12: {account} can spend {shown} at {node}, of {computed:?} by chain and log at {}", view.height)
        })?;
    }
    Ok(())
}

/// Checks that the log, the pending requests and the remembered ids of a node are within their limits.
fn bounds_are_kept(record: &Record, node: NodeId, view: &BankView) -> CheckResult {
    let limits = &record.limits;
    let ids_max = limits.ids_remembered_max.max(16) + limits.log_entries_max;
    let waiting_max = limits.waiting_max + limits.settling_max;
    let within = view.log.len() <= limits.log_entries_max && view.waiting <= waiting_max && view.remembered <= ids_max;
    ensure(within, || {
        let (log, waiting, remembered) = (view.log.len(), view.waiting, view.remembered);
        format!("bounds: {node} has a log of {log}, {waiting} waiting, {remembered} ids remembered; {limits:?}")
    })
}

/// Checks that the log and the refusals in a node's store are limited like those in its memory. Refusals that are still
/// needed must not prevent the removal of others.
pub fn stores_are_bounded(record: &Record, node: NodeId) -> CheckResult {
    let image = record.disks[&node].durable();
    let count = |stream| image.streams.get(&stream).map_or(0, |records| records.len());
    let (log, refused) = (count(Stream::Log), count(Stream::Refused));
    let limits = &record.limits;
    let within = log <= limits.log_entries_max && refused <= 64.max(2 * limits.ids_remembered_max) + 1;
    ensure(within, || format!("bounds: the store of {node} holds {log} records of its log, {refused} of refusals"))
}
