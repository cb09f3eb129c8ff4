//! Composes the block to propose from the results of a collection (R4).
//!
//! In a *collection*, the proposer gets the unsettled log of each node with its PROMISE. The *origin* of an entry is
//! the home that approved it, a *run* is a sequence of entries of one origin, and an origin's *watermark* is the number
//! (seq) of its last settled entry.
//!
//! A block has a limited size. *Room* is space in the block, counted in operations without details; an operation with
//! details needs more. A node is *not heard* if its log is missing from the block, or only partly in it. Its entries
//! may bring money, so a refusal for lack of funds names such nodes (R9).

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;

use super::accounts::Place;
use super::bank::{Bank, BlockFault, Delta, EntryFault, Trial};
use super::block::Block;
use super::voters::Voters;
use crate::ledger::entries::entry::{LogOffer, OPERATION_BYTES_MAX, Operation, Run};
use crate::ledger::entries::extras::Extras;
use crate::types::{Ballot, NodeId, Seq};

/// The content of a PROMISE.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Candidate {
    /// The block that the acceptor had accepted, and its ballot.
    pub accepted: Option<(Ballot, Arc<Block>)>,
    /// The unsettled log of the acceptor's node.
    pub log: LogOffer,
}

/// The logs from which a block is composed.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum Logs {
    /// The content of the PROMISEs of a collection, by node.
    Collected(BTreeMap<NodeId, Arc<Candidate>>),
    /// Logs that other nodes offered. The node adds its own log, which may not be durable yet.
    Offered(BTreeMap<NodeId, Arc<LogOffer>>),
}

/// The value for the next height.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum Value {
    /// A block that may be chosen already. It is proposed again, unchanged.
    Adopted(Arc<Block>),
    /// A new block from the collected logs.
    Built(Arc<Block>),
    /// No entry can be settled now, so nothing is proposed.
    Nothing,
    /// Too few of the PROMISEs count.
    Undecided,
}

/// The result of a collection.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Composition {
    /// The value to propose.
    pub value: Value,
    /// Nodes whose accepted block does not fit this node's state. Their PROMISE does not count (R5).
    pub excluded: BTreeMap<NodeId, BlockFault>,
    /// For each origin, its first invalid entry and the fault. The block takes nothing of that origin from this entry
    /// on, so the origin counts as not heard.
    pub rejected: BTreeMap<NodeId, (Seq, EntryFault)>,
    /// Nodes with entries that must wait for the next block. These entries may bring money, so this collection alone
    /// cannot justify a refusal for lack of funds (R9).
    pub left_out: BTreeSet<NodeId>,
}

/// The log of the node that composes the block, with the positions of its accounts.
#[derive(Clone, Copy, Debug)]
pub struct OwnLog<'a> {
    /// The node.
    pub origin: NodeId,
    /// The positions of the two accounts of each unsettled transfer in the table of balances.
    pub places: &'a VecDeque<Option<[Place; 2]>>,
    /// Times and details of the entries.
    pub extras: &'a Extras,
}

/// The entries of one log that the next block can take: those directly after the watermark of its origin.
#[derive(Clone, Copy)]
struct Offer<'a> {
    origin: NodeId,
    first: Seq,
    operations: &'a [Operation],
    /// Times and details of the whole log, including the skipped entries.
    extras: &'a Extras,
    /// Number of entries at the start of the log that are settled already, and so are not in `operations`.
    skipped: usize,
}

impl Offer<'_> {
    /// Returns how many operations fit into `room`, which is space in the block.
    fn count_fitting(&self, room: usize) -> usize {
        self.extras.within(self.first, self.operations.len(), room)
    }

    /// Returns the space in the block that the first `count` operations need.
    fn room(&self, count: usize) -> usize {
        self.extras.room(self.first, count)
    }

    /// Rounds `count` down so that the first `count` operations do not end inside a group: payments that must be
    /// settled together or not at all (L6).
    fn count_without_cut_group(&self, count: usize) -> usize {
        let cut = self.extras.group_cut_at(self.first.plus(count as u64));
        cut.map_or(count, |(begin, _)| {
            usize::try_from(begin.0.saturating_sub(self.first.0)).unwrap_or(count).min(count)
        })
    }

    fn extras(&self, count: usize) -> Extras {
        let log_first = Seq(self.first.0 - self.skipped as u64);
        self.extras.of(log_first, self.skipped..self.skipped + count)
    }
}

/// Chooses the value for the next height, from the PROMISEs of enough `voters`.
///
/// Returns the effects of the block as well, because it has been checked.
pub fn compose(
    bank: &Bank,
    candidates: &BTreeMap<NodeId, Arc<Candidate>>,
    own: Option<OwnLog<'_>>,
    voters: impl Into<Voters>,
    block_bytes_max: usize,
) -> (Composition, Option<Delta>) {
    // Find the valid block with the highest vote. A PROMISE with an invalid block does not count for the majority (R5).
    let mut excluded = BTreeMap::new();
    let mut highest: Option<(Ballot, &Arc<Block>, Delta)> = None;
    for (node, candidate) in candidates {
        let Some((ballot, block)) = &candidate.accepted else { continue };
        match bank.check(block) {
            Ok(delta) if highest.as_ref().is_none_or(|(best, ..)| ballot > best) => {
                highest = Some((*ballot, block, delta));
            }
            Ok(_) => {}
            Err(fault) => {
                excluded.insert(*node, fault);
            }
        }
    }

    let decided =
        |value, excluded| Composition { value, excluded, rejected: BTreeMap::new(), left_out: BTreeSet::new() };
    if !voters.into().are_enough(candidates.keys().filter(|node| !excluded.contains_key(*node))) {
        return (decided(Value::Undecided, excluded), None);
    }

    // A block with a vote may already be chosen, so it must be proposed again instead of a new one (R4).
    if let Some((_, block, delta)) = highest {
        return (decided(Value::Adopted(block.clone()), excluded), Some(delta));
    }

    let counted = candidates.iter().filter(|(node, _)| !excluded.contains_key(node));
    let logs = counted.map(|(node, candidate)| (*node, &candidate.log));
    let (offers, left_out) = offers(bank, logs);
    let (mut built, delta) = build(bank, offers, own, block_bytes_max);
    built.left_out.extend(left_out);
    built.excluded = excluded;
    (built, delta)
}

/// Composes a block without a collection, from the node's own log and the logs that others offered. `log` begins after
/// the node's watermark.
pub fn compose_offered(
    bank: &Bank,
    offered: &BTreeMap<NodeId, Arc<LogOffer>>,
    log: &[Operation],
    own: OwnLog<'_>,
    block_bytes_max: usize,
) -> (Composition, Option<Delta>) {
    let (mut offers, _) = offers(bank, offered.iter().map(|(node, log)| (*node, &**log)));
    let first = bank.watermark(own.origin).next();
    offers.push(Offer { origin: own.origin, first, operations: log, extras: own.extras, skipped: 0 });
    offers.sort_unstable_by_key(|offer| offer.origin);
    build(bank, offers, Some(own), block_bytes_max)
}

/// Returns the unsettled part of each log. Also returns the nodes with entries that this block cannot take: their log
/// was truncated, or begins after a gap.
fn offers<'a>(bank: &Bank, logs: impl Iterator<Item = (NodeId, &'a LogOffer)>) -> (Vec<Offer<'a>>, BTreeSet<NodeId>) {
    let mut left_out = BTreeSet::new();
    let mut offers = Vec::new();
    for (origin, log) in logs {
        let next = bank.watermark(origin).next();
        // An offer may begin below the watermark: its sender has not applied the tip yet. An offer that begins above
        // the watermark comes from a node that is ahead, and nothing in it fits here.
        let settled = next.0.checked_sub(log.first.0).map(|count| usize::try_from(count).unwrap_or(usize::MAX));
        let operations = settled.and_then(|settled| log.operations.get(settled..)).unwrap_or_default();
        if log.truncated || (settled.is_none() && !log.operations.is_empty()) {
            left_out.insert(origin);
        }
        let skipped = if operations.is_empty() { 0 } else { settled.unwrap_or_default() };
        offers.push(Offer { origin, first: next, operations, extras: &log.extras, skipped });
    }
    (offers, left_out)
}

/// Builds a block from the offers. Calls `try_build` until no group fails in the middle, and each time cuts the offer
/// before the group that failed.
fn build(
    bank: &Bank,
    mut offers: Vec<Offer<'_>>,
    own: Option<OwnLog<'_>>,
    block_bytes_max: usize,
) -> (Composition, Option<Delta>) {
    let mut failed_groups = BTreeMap::new();
    loop {
        match try_build(bank, &offers, own, block_bytes_max) {
            Ok((mut composition, delta)) => {
                composition.rejected.extend(failed_groups);
                return (composition, delta);
            }
            // A group is settled as a whole (L6), so the block is composed again without it.
            Err(FailedGroup { origin, entries_before, rejection }) => {
                failed_groups.insert(origin, rejection);
                if let Some(offer) = offers.iter_mut().find(|offer| offer.origin == origin) {
                    offer.operations = &offer.operations[..entries_before];
                }
            }
        }
    }
}

/// A group that fails in the middle.
struct FailedGroup {
    origin: NodeId,
    entries_before: usize,
    rejection: (Seq, EntryFault),
}

/// Makes one attempt at a block: applies each origin's quota of entries to a trial state, and ends its run before the
/// first invalid entry.
///
/// Fails if that entry is in the middle of a group. The trial then contains the group's earlier payments and cannot
/// undo them, so the caller must start again.
fn try_build(
    bank: &Bank,
    offers: &[Offer<'_>],
    own: Option<OwnLog<'_>>,
    block_bytes_max: usize,
) -> Result<(Composition, Option<Delta>), FailedGroup> {
    let mut left_out = BTreeSet::new();
    let quotas = quotas(bank, offers, block_bytes_max);
    let mut trial = Trial::new(bank, quotas.iter().sum());
    let mut rejected = BTreeMap::new();
    let mut runs = Vec::new();
    let mut extras = Vec::new();

    for (offer, quota) in offers.iter().zip(quotas) {
        let Offer { origin, first, operations, .. } = *offer;
        if quota < operations.len() {
            left_out.insert(origin);
        }

        let mut operations = &operations[..quota];
        let places = own.filter(|own| own.origin == origin).into_iter().flat_map(|own| own.places).copied();
        if let Err((passed, fault)) = trial.apply_operations(origin, operations, places) {
            let rejection = (first.plus(passed as u64), fault);
            let whole = offer.count_without_cut_group(passed);
            if whole < passed {
                return Err(FailedGroup { origin, entries_before: whole, rejection });
            }
            operations = &operations[..passed];
            rejected.insert(origin, rejection);
        }

        if !operations.is_empty() {
            let run = Run { origin, first, operations: operations.to_vec() };
            trial.advance_watermark(&run);
            extras.push(offer.extras(run.operations.len()));
            runs.push(run);
        }
    }

    let (value, delta) = match Block::with_extras(bank.height().next(), bank.tip(), bank.state(), runs, extras) {
        Ok(block) => {
            let delta = trial.finish(&block);
            (Value::Built(Arc::new(block)), Some(delta))
        }
        // There are no runs.
        Err(_) => (Value::Nothing, None),
    };
    Ok((Composition { value, excluded: BTreeMap::new(), rejected, left_out }, delta))
}

/// Returns how many operations of each offer the block takes.
///
/// Each origin has an equal part of the block. Unused room goes to the others in turn, beginning with another origin at
/// each height (R4). A group counts whole or not at all (L6).
fn quotas(bank: &Bank, offers: &[Offer<'_>], block_bytes_max: usize) -> Vec<usize> {
    let nodes: BTreeSet<_> = bank.nodes().collect();
    let capacity = (block_bytes_max / OPERATION_BYTES_MAX).max(nodes.len());
    let room_of_each = capacity / nodes.len();
    let mut counts: Vec<_> = offers.iter().map(|offer| offer.count_fitting(room_of_each)).collect();
    let taken: usize = offers.iter().zip(&counts).map(|(offer, count)| offer.room(*count)).sum();
    let mut unused = capacity.saturating_sub(taken);
    let start = usize::try_from(bank.height().next().0 % nodes.len() as u64).unwrap_or(0);
    for index in (0..offers.len()).cycle().skip(start).take(offers.len()) {
        let room = offers[index].room(counts[index]) + unused;
        counts[index] = offers[index].count_fitting(room).max(counts[index]);
        unused = room.saturating_sub(offers[index].room(counts[index]));
    }
    counts
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ledger::{Action, Details, Genesis};
    use crate::types::{Amount, Height};

    fn bank() -> Bank {
        let nodes = ["A", "B", "C"].map(|name| name.parse().unwrap());
        Bank::new(&Genesis::with_equal_openings(nodes, Amount::new(100)).unwrap())
    }

    fn candidate(from: &str, amounts: &[u64]) -> (NodeId, Arc<Candidate>) {
        let origin: NodeId = from.parse().unwrap();
        let to = if from == "A" { "B" } else { "A" };
        let operations = amounts.iter().map(|amount| Operation {
            id: 1.into(),
            action: Action::Transfer {
                from: from.parse().unwrap(),
                to: to.parse().unwrap(),
                amount: Amount::new(*amount),
            },
        });
        let log = LogOffer { first: Seq(1), operations: operations.collect(), ..LogOffer::default() };
        (origin, Arc::new(Candidate { accepted: None, log }))
    }

    /// Returns the candidate with an accepted block.
    fn voted(
        (node, candidate): (NodeId, Arc<Candidate>),
        accepted: Option<(Ballot, Arc<Block>)>,
    ) -> (NodeId, Arc<Candidate>) {
        (node, Arc::new(Candidate { accepted, log: candidate.log.clone() }))
    }

    fn built(bank: &Bank, candidates: &[(NodeId, Arc<Candidate>)]) -> Arc<Block> {
        match compose(bank, &candidates.iter().cloned().collect(), None, 2, 1 << 20).0.value {
            Value::Built(block) => block,
            other => panic!("{other:?}"),
        }
    }

    #[test]
    fn r4_the_accepted_block_with_the_highest_ballot_is_proposed_again_as_it_is() {
        let bank = bank();
        let older = built(&bank, &[candidate("A", &[1]), candidate("B", &[])]);
        let newer = built(&bank, &[candidate("A", &[]), candidate("B", &[2])]);
        let vote = |round, block: &Arc<Block>| Some((Ballot { round, node: "C".parse().unwrap() }, block.clone()));
        for [of_a, of_b] in [[vote(1, &older), vote(2, &newer)], [vote(2, &newer), vote(1, &older)]] {
            let (of_a, of_b) = (voted(candidate("A", &[5]), of_a), voted(candidate("B", &[6]), of_b));
            let candidates = BTreeMap::from([of_a, of_b, candidate("C", &[7])]);
            assert_eq!(compose(&bank, &candidates, None, 2, 1 << 20).0.value, Value::Adopted(newer.clone()));
        }
    }

    #[test]
    fn l6_a_group_whose_second_payment_fails_is_left_out_entirely() {
        let (a, of_a) = candidate("A", &[1, 50, 60, 2]);
        let mut log = of_a.log.clone();
        log.extras.put(Seq(2), Details { together: 2, ..Details::default() });
        let of_a = (a, Arc::new(Candidate { accepted: None, log }));
        let (composition, _) = compose(&bank(), &[of_a, candidate("B", &[3])].into(), None, 2, 1 << 20);
        assert_eq!(composition.rejected, [(a, (Seq(3), EntryFault::Overdraft))].into());
        let Value::Built(block) = composition.value else { panic!("{composition:?}") };
        assert_eq!((block.entry_count(), block.run_of(a).unwrap().operations.len()), (2, 1));
    }

    #[test]
    fn r5_a_promise_whose_block_does_not_fit_is_not_counted() {
        let bank = bank();
        let foreign = Block::new(
            Height(1),
            bank.state(),
            bank.state(),
            built(&bank, &[candidate("A", &[1]), candidate("B", &[])]).runs().to_vec(),
        );
        let ballot = Ballot { round: 1, node: "C".parse().unwrap() };
        let of_a = voted(candidate("A", &[5]), Some((ballot, Arc::new(foreign.unwrap()))));
        let candidates = BTreeMap::from([of_a, candidate("B", &[6])]);
        let (composition, _) = compose(&bank, &candidates, None, 2, 1 << 20);
        assert_eq!(composition.value, Value::Undecided);
        assert!(composition.excluded.contains_key(&"A".parse().unwrap()));
    }

    #[test]
    fn r4_each_origin_gets_an_equal_quota_and_unused_room_goes_to_the_others() {
        let counts = |[a, b, c]: [usize; 3]| {
            let candidates = [candidate("A", &vec![1; a]), candidate("B", &vec![1; b]), candidate("C", &vec![1; c])];
            let (composition, _) = compose(&bank(), &candidates.into(), None, 2, 12 * OPERATION_BYTES_MAX);
            let Value::Built(block) = composition.value else { panic!("{composition:?}") };
            (block.runs().iter().map(|run| run.operations.len()).collect::<Vec<_>>(), composition.left_out.len())
        };
        assert_eq!(counts([9, 9, 1]), (vec![4, 7, 1], 2), "at height 1 B is the first to get what C leaves");
        assert_eq!(counts([9, 1, 9]), (vec![4, 1, 7], 2), "B has no more, so that C is next");
        assert_eq!(counts([6, 5, 1]), (vec![6, 5, 1], 0), "all of it");
    }

    #[test]
    fn an_entry_that_does_not_pass_ends_its_origins_run_only() {
        let candidates = BTreeMap::from([candidate("A", &[60, 50, 1]), candidate("B", &[5])]);
        let (composition, _) = compose(&bank(), &candidates, None, 2, 1 << 20);
        let Value::Built(block) = composition.value else { panic!("{composition:?}") };
        assert_eq!(block.entry_count(), 2);
        assert_eq!(composition.rejected[&"A".parse().unwrap()], (Seq(2), EntryFault::Overdraft));
        assert!(composition.left_out.is_empty());
    }

    #[test]
    fn r5_the_delta_of_a_composition_equals_that_of_a_block_check() {
        let bank = bank();
        let mut candidates = BTreeMap::from([candidate("A", &[60, 50, 1]), candidate("B", &[5]), candidate("C", &[])]);
        let (composition, delta) = compose(&bank, &candidates, None, 2, 1 << 20);
        let Value::Built(block) = composition.value else { panic!("{composition:?}") };
        assert_eq!(delta, Some(bank.check(&block).unwrap()));
        let ballot = Ballot { round: 1, node: "C".parse().unwrap() };
        let other = built(&bank, &[candidate("A", &[]), candidate("B", &[9])]);
        candidates.extend([voted(candidate("C", &[]), Some((ballot, other)))]);
        let (composition, delta) = compose(&bank, &candidates, None, 2, 1 << 20);
        let Value::Adopted(block) = composition.value else { panic!("{composition:?}") };
        assert_eq!(delta, Some(bank.check(&block).unwrap()));
    }

    #[test]
    fn r9_no_empty_block_is_proposed() {
        let candidates = BTreeMap::from([candidate("A", &[]), candidate("B", &[])]);
        assert_eq!(compose(&bank(), &candidates, None, 2, 1 << 20).0.value, Value::Nothing);
    }

    #[test]
    fn an_offer_of_a_node_that_is_ahead_is_left_out_and_one_of_a_node_behind_is_cut() {
        let (node, mut ahead) = candidate("A", &[1]);
        Arc::make_mut(&mut ahead).log.first = Seq(3);
        let candidates = BTreeMap::from([(node, ahead), candidate("B", &[])]);
        let (composition, _) = compose(&bank(), &candidates, None, 2, 1 << 20);
        assert_eq!((composition.value, composition.left_out), (Value::Nothing, BTreeSet::from([node])));
        let mut bank = bank();
        let first = built(&bank, &[candidate("A", &[1]), candidate("B", &[])]);
        bank.advance(bank.check(&first).unwrap());
        let second = built(&bank, &[candidate("A", &[1, 2]), candidate("B", &[])]);
        assert_eq!((second.runs()[0].first, second.entry_count()), (Seq(2), 1));
    }
}
