//! Rules for the results of queries.

use super::*;

/// R3: the height that a node reports never falls.
pub fn r3_heights_never_go_back(node: NodeId, floor: Height, height: Height) -> CheckResult {
    ensure(height >= floor, || format!("R3: {node} told of height {floor}, and then of {height}"))
}

/// R3: a balance is reported at a durable height.
pub fn r3_a_balance_is_durable(record: &Record, node: NodeId, balance: &Balance) -> CheckResult {
    let reached = record.reached.get(&node).cloned().unwrap_or_default();
    ensure(balance.height <= reached.height || record.exempt.destroyed.contains(&node), || {
        format!("R3: {node} tells {balance:?}; its disk never held more than {reached:?}")
    })
}

/// R3: the status of a node only contains durable values, and agrees with the chain.
pub fn r3_a_status_is_durable(record: &Record, node: NodeId, status: &Status) -> CheckResult {
    let reached = record.reached.get(&node).cloned().unwrap_or_default();
    let durable = status.height <= reached.height && status.ballot <= reached.promise;
    let of_chain = record.chain.at(status.height).is_none_or(|bank| bank.hashes().0 == status.tip);
    ensure((durable || record.exempt.destroyed.contains(&node)) && of_chain, || {
        format!("R3: {node} is as {status:?}; its disk never held more than {reached:?}")
    })
}

/// R3, R5: the blocks that a node returns are those of the chain, beginning at the requested height.
pub fn r5_blocks_shown_are_the_chain(
    record: &Record,
    node: NodeId,
    from: Height,
    blocks: &[Arc<Block>],
) -> CheckResult {
    for (block, height) in blocks.iter().zip(from.0..) {
        let known = record.chain.block(Height(height)).map(|block| block.hash());
        ensure(known == Some(block.hash()), || format!("R5: {node} shows {block:?} at {height}, of {known:?}"))?;
    }
    Ok(())
}

/// R3, R7: the log entries that a home returns are durable, in order, and equal to those in the chain.
pub fn r7_entries_shown_are_the_log(record: &Record, node: NodeId, from: Seq, log: &[LogEntry]) -> CheckResult {
    let reached = record.reached.get(&node).cloned().unwrap_or_default();
    let first = log.first().map_or(from, |entry| entry.0);
    for (entry, seq) in log.iter().zip(first.0..) {
        let settled = record.chain.entry(node, entry.0);
        let same = settled.as_ref().is_none_or(|(_, known)| known.operation == entry.1);
        let exempt = record.exempt.destroyed.contains(&node);
        ensure(exempt || (entry.0 == Seq(seq) && first >= from && entry.0 <= reached.seq && same), || {
            format!("R3, R7: {node} shows {entry:?} from {from} on; its disk holds {reached:?}, the chain {settled:?}")
        })?;
    }
    Ok(())
}

/// R10: the home finds a request if a client has received its approval.
pub fn r10_approved_requests_are_found(
    record: &Record,
    request: &Request,
    (called, returned): (u64, u64),
    found: &[Found],
) -> CheckResult {
    let home = request.from.home();
    let exempt = record.was_doubled(home, called, returned) || record.exempt.destroyed.contains(&home);
    let approved = |found: &Found| found.from == request.from && matches!(found.verdict, Verdict::Approved(_));
    let due = !exempt && record.answers.entry_approved_before(request, called).is_some();
    ensure(!due || found.iter().any(approved), || format!("R10: {request:?} was approved; its home finds {found:?}"))
}
