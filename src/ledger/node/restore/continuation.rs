//! Continues the chain of a lost bank with the votes and logs that survive, and ends it with the restore block (B1).
//!
//! The *fork* is the height of the longest surviving chain. A *seq* is the number of an entry in the log of its home.
//! No block is kept, so memory does not grow with the chain.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use super::SurvivingLog;
use crate::ledger::chain::bank::{Bank, BlockFault, EntryFault};
use crate::ledger::chain::block::{Block, Genesis};
use crate::ledger::chain::change::Change;
use crate::ledger::chain::compose::{Candidate, Value, compose};
use crate::ledger::chain::lineage::{Lineage, may_descend_from, stream_mark};
use crate::ledger::chain::members::Restoration;
use crate::ledger::entries::entry::{Entry, LogOffer};
use crate::ledger::entries::level::LEVEL_WITH_RESTORES;
use crate::ledger::node::effect::Slot;
use crate::ledger::node::home::{HORIZON_AHEAD, HomeLimits, IDS_AHEAD_MAX};
use crate::types::entropy::Entropy;
use crate::types::{Hash, Height, NodeId, Seq, TransferId};

/// A chain that is being verified, and the logs that may continue it.
pub(crate) struct Continuation {
    genesis: Hash,
    bank: Bank,
    logs: Vec<ComparedLog>,
    last_entries: BTreeMap<NodeId, LastEntry>,
}

struct ComparedLog {
    log: SurvivingLog,
    /// The first seq at which the log and the chain have different entries.
    contradiction: Option<Seq>,
}

/// The last entry of a node in the chain.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct LastEntry {
    pub(crate) seq: Seq,
    /// The time of its approval. Chains of format level 1 have only the time in its id.
    pub(crate) time_ms: u64,
}

/// The end of a surviving log that the restored bank lacks.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct LostLogEnd {
    pub(crate) entries: Vec<Entry>,
    pub(crate) reason: LeftOutReason,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum LeftOutReason {
    /// The chain has another entry with this seq.
    Contradicts(Seq),
    /// This entry fails, because it needs an entry that no source has.
    Fails(Seq, EntryFault),
}

/// The blocks above the fork, and their origin.
pub(crate) struct Ending {
    /// All blocks above the fork. The last one is the restore block.
    pub(crate) blocks: Vec<Arc<Block>>,
    /// The state after them.
    pub(crate) bank: Bank,
    pub(crate) fork: Height,
    /// The time of the newest entry up to the fork.
    pub(crate) fork_time_ms: Option<u64>,
    /// Number of entries from the highest vote.
    pub(crate) voted: usize,
    /// Number of entries from logs.
    pub(crate) logged: usize,
    pub(crate) last_entries: BTreeMap<NodeId, LastEntry>,
    /// The height of the newest store of each node that has one.
    pub(crate) stores: BTreeMap<NodeId, Height>,
    pub(crate) left_out: BTreeMap<NodeId, LostLogEnd>,
    /// The sites without a vote in the lost bank, which return with their own approvals (B8).
    pub(crate) shops: BTreeSet<NodeId>,
}

impl Continuation {
    pub(crate) fn new(genesis: &Genesis, logs: Vec<SurvivingLog>) -> Self {
        let logs = logs.into_iter().map(|log| ComparedLog { log, contradiction: None }).collect();
        Self { genesis: genesis.id(), bank: Bank::new(genesis), logs, last_entries: BTreeMap::new() }
    }

    /// Returns the state after the blocks so far.
    pub(crate) fn bank(&self) -> &Bank {
        &self.bank
    }

    /// Returns the cluster id after the blocks so far.
    pub(crate) fn cluster(&self) -> Hash {
        self.bank.members().lineage().map_or(self.genesis, Lineage::cluster)
    }

    /// Verifies and applies the next block.
    pub(crate) fn advance(&mut self, block: &Block) -> Result<(), BlockFault> {
        self.bank.advance(self.bank.check(block)?);
        self.bank.learn_ids(block);
        for run in block.runs() {
            let last = run.operations.len() - 1;
            let time_ms = block.extras_of(run.origin).time_ms(last).unwrap_or(run.operations[last].id.unix_ms());
            self.last_entries.insert(run.origin, LastEntry { seq: run.last(), time_ms });
            for ComparedLog { log, contradiction } in
                self.logs.iter_mut().filter(|compared| compared.log.node == run.origin)
            {
                let differs = |settled: &Entry| log.entry(settled.seq).is_some_and(|logged| logged != settled);
                *contradiction = contradiction.or_else(|| run.entries().find(differs).map(|entry| entry.seq));
            }
        }
        Ok(())
    }

    /// Ends the chain, whose last block so far is the fork. `voters` must be 1, 3, 5 or 7 nodes of the bank.
    pub(crate) fn end(mut self, votes: &[Slot], voters: BTreeSet<NodeId>, now_ms: u64, entropy: Entropy) -> Ending {
        let fork = self.bank.height();
        let fork_time_ms = self.last_entries.values().map(|last| last.time_ms).max();
        let mut blocks = Vec::new();

        // The block of the highest vote may have been chosen and reported as settled, although no survivor applied it.
        let fitting = votes.iter().filter(|vote| self.bank.check(&vote.block).is_ok());
        let vote = fitting.max_by_key(|vote| vote.ballot).filter(|vote| vote.block.entry_count() > 0);
        if let Some(vote) = vote {
            self.append(vote.block.clone(), &mut blocks);
        }
        let voted = vote.map_or(0, |vote| vote.block.entry_count());

        // The restore block needs level 5 (B1).
        if self.bank.level() < LEVEL_WITH_RESTORES {
            self.append(self.block_of(Change::Level(LEVEL_WITH_RESTORES)), &mut blocks);
        }

        let logs = self.take_newest_logs();
        let left_out = self.settle(&logs, &mut blocks);
        let logged = blocks.iter().map(|block| block.entry_count()).sum::<usize>() - voted;

        let lost_voters = self.bank.voters();
        let shops = self.bank.nodes().filter(|node| lost_voters.is_shop(*node)).collect();
        self.append(self.restore_block(fork, voters, now_ms, entropy), &mut blocks);

        let stores = logs.iter().map(|(node, compared)| (*node, compared.log.height)).collect();
        let Self { bank, last_entries, .. } = self;
        Ending { blocks, bank, fork, fork_time_ms, voted, logged, last_entries, stores, left_out, shops }
    }

    fn append(&mut self, block: Arc<Block>, blocks: &mut Vec<Arc<Block>>) {
        self.advance(&block).expect("the block was made for this state, or checked on it");
        blocks.push(block);
    }

    fn block_of(&self, change: Change) -> Arc<Block> {
        let block = Block::of_change(self.bank.height().next(), self.bank.tip(), self.bank.state(), change);
        Arc::new(block.expect("a change alone is a valid block"))
    }

    /// Returns the newest log of each node, preferably one that agrees with the chain. The log of a node that has left
    /// was given up (R18).
    fn take_newest_logs(&mut self) -> BTreeMap<NodeId, ComparedLog> {
        let mut logs = std::mem::take(&mut self.logs);
        logs.retain(|compared| self.bank.nodes().any(|node| node == compared.log.node));
        logs.sort_by_key(|ComparedLog { log, contradiction }| (contradiction.is_none(), log.last, log.height));
        // The best log of each node comes last, and replaces the others.
        logs.into_iter().fold(BTreeMap::new(), |mut newest, compared| {
            newest.insert(compared.log.node, compared);
            newest
        })
    }

    /// Composes blocks from the logs as a proposer does, until no further entry passes. Returns the entries that
    /// remain in each log.
    fn settle(
        &mut self,
        logs: &BTreeMap<NodeId, ComparedLog>,
        blocks: &mut Vec<Arc<Block>>,
    ) -> BTreeMap<NodeId, LostLogEnd> {
        let agreeing = logs.iter().filter(|(_, compared)| compared.contradiction.is_none());
        let candidates = agreeing.map(|(node, compared)| (*node, Arc::new(compared.log.candidate()))).collect();

        // No running node composes these blocks, and any number of logs is enough.
        let own_log = None;
        let majority: usize = 0;
        let block_bytes_max = HomeLimits::default().block_bytes_max;
        let rejected = loop {
            let (composition, _) = compose(&self.bank, &candidates, own_log, majority, block_bytes_max);
            match composition.value {
                // A home uses a new level at once, so its log may be ahead of the chain (L12).
                Value::Built(block) if block.level() > self.bank.level() => {
                    self.append(self.block_of(Change::Level(block.level())), blocks);
                }
                Value::Built(block) => self.append(block, blocks),
                _ => break composition.rejected,
            }
        };

        let rest = |(node, ComparedLog { log, contradiction }): (&NodeId, &ComparedLog)| {
            let (first, reason) = match (*contradiction, rejected.get(node)) {
                (Some(seq), _) => (seq, LeftOutReason::Contradicts(seq)),
                (None, Some((seq, fault))) => (self.bank.watermark(*node).next(), LeftOutReason::Fails(*seq, *fault)),
                (None, None) => return None,
            };
            let entries = log.entries.iter().filter(|entry| entry.seq >= first).copied().collect();
            Some((*node, LostLogEnd { entries, reason }))
        };
        logs.iter().filter_map(rest).collect()
    }

    /// Returns the restore block, whose hash is the new cluster id.
    fn restore_block(&self, fork: Height, voters: BTreeSet<NodeId>, now_ms: u64, mut entropy: Entropy) -> Arc<Block> {
        let earlier = self.cluster();
        let nodes = self.bank.nodes().collect();
        let horizon = self.horizon(now_ms);
        let change = Restoration { earlier, fork, nodes, voters, horizon, random: 0 };
        let forks = self.bank.members().lineage().map_or(&[][..], Lineage::earlier);
        let used_marks: BTreeSet<_> = forks.iter().map(|fork| fork.cluster).chain([earlier]).map(stream_mark).collect();
        // Try random numbers until the hash fits, which takes about 4,096 tries. It must end with the same three hex
        // digits as the genesis. And its stream mark, which names the bank in positions of event streams, must be new.
        loop {
            let block = self.block_of(Change::Restore(Restoration { random: entropy.number(), ..change.clone() }));
            if may_descend_from(block.hash(), self.genesis) && !used_marks.contains(&stream_mark(block.hash())) {
                return block;
            }
        }
    }

    /// Returns the last id that a lost store may have refused or cancelled (R16). A settled id that is far ahead of the
    /// clock does not count, because it would lock out all clients whose clocks are right.
    fn horizon(&self, now_ms: u64) -> TransferId {
        let last_id_after =
            |ahead: Duration| TransferId::from_parts(now_ms.saturating_add(ahead.as_secs() * 1_000), u128::MAX);
        let lowest_horizon = last_id_after(HORIZON_AHEAD);
        let highest_horizon = last_id_after(IDS_AHEAD_MAX);
        let settled = self.bank.nodes().filter_map(|node| self.bank.newest_id_of(node));
        settled.filter(|id| *id <= highest_horizon).fold(lowest_horizon, Ord::max)
    }
}

impl SurvivingLog {
    fn entry(&self, seq: Seq) -> Option<&Entry> {
        let place = seq.0.checked_sub(self.entries.first()?.seq.0)?;
        self.entries.get(usize::try_from(place).ok()?)
    }

    /// Returns the log as its node would offer it in a PROMISE.
    fn candidate(&self) -> Candidate {
        let first = self.entries.first().map_or(self.last.next(), |entry| entry.seq);
        let operations = self.entries.iter().map(|entry| entry.operation).collect();
        let log = LogOffer { first, operations, truncated: false, extras: self.extras.clone() };
        Candidate { accepted: None, log }
    }
}

#[cfg(test)]
mod tests;
