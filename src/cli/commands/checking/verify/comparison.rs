//! Computes one chain, and compares the chains of all other nodes with it, page by page.
//!
//! The *leader* is the node from which the next page is computed. When its chain ends, or it stops answering, another
//! node leads. Equal hashes mean equal blocks and equal states, so no block is computed twice.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;
use std::sync::Arc;
use std::time::Duration;

use futures_util::{StreamExt as _, stream};

use super::VerifyError;
use crate::cli::commands::whole_chain::anchor::PastRestore;
use crate::cli::commands::whole_chain::progress::ChainProgress;
use crate::cli::commands::whole_chain::unsettled::{ApprovalCounts, UnsettledCounts};
use crate::cli::{CommandFailure, remark};
use crate::client::{Client, ClientError};
use crate::ledger::{Block, Genesis, Totals, VerifiedBank};
use crate::output::render::{ChainEnd, two_histories_at};
use crate::types::{Hash, Height, NodeId};

/// Number of nodes whose pages are fetched at the same time, and are in memory.
const NODES_AT_ONCE: usize = 16;

/// Bytes over the connections of all shops from which the command points to `--quick`.
const MUCH_BYTES: u64 = 100_000_000;

/// The blocks to fetch from one node.
#[derive(Clone, Copy)]
pub(super) struct NodeChain {
    pub(super) node: NodeId,
    /// The node's height when the command began. Later blocks are ignored, so that a busy bank has an end.
    pub(super) last: Height,
    pub(super) is_shop: bool,
    /// False if only the last block is compared.
    pub(super) is_whole: bool,
}

impl NodeChain {
    /// Returns those of `heights` at which this chain is compared.
    fn compared_among(&self, heights: &RangeInclusive<Height>) -> RangeInclusive<Height> {
        let first = if self.is_whole { Height(1) } else { self.last };
        first.max(*heights.start())..=self.last.min(*heights.end())
    }
}

/// The result for each node.
#[derive(Default)]
pub(super) struct NodeResults {
    pub(super) sound: BTreeMap<NodeId, ChainEnd>,
    pub(super) not_heard: BTreeMap<NodeId, ClientError>,
    /// The restores in the longest chain.
    pub(super) restores: Vec<PastRestore>,
}

impl NodeResults {
    /// Records that a node was not heard. Fails if its answer shows that its chain is damaged.
    pub(super) fn record_failure(&mut self, node: NodeId, error: ClientError) -> Result<(), CommandFailure> {
        self.not_heard.insert(node, VerifyError::of(node, error).or_not_heard()?);
        Ok(())
    }
}

/// A comparison in progress.
pub(super) struct Comparison<'a> {
    client: &'a Client,
    within: Duration,
    /// The chains that are equal to the computed one so far, and go on. The first one leads.
    open: Vec<NodeChain>,
    results: &'a mut NodeResults,
    computed: VerifiedBank,
    /// The hashes of the blocks of the last page, or that of the genesis.
    page: BTreeMap<Height, Hash>,
    /// The totals at the genesis, and after each block that has changed them.
    totals: BTreeMap<Height, Totals>,
    approved: ApprovalCounts,
    progress: ChainProgress,
    /// Bytes of the computed blocks. `None` once the command has pointed to `--quick`.
    bytes: Option<u64>,
}

impl<'a> Comparison<'a> {
    pub(super) fn new(
        client: &'a Client,
        within: Duration,
        genesis: &Genesis,
        mut chains: Vec<NodeChain>,
        mut approved: ApprovalCounts,
        results: &'a mut NodeResults,
    ) -> Self {
        chains.sort_by_key(|chain| (chain.is_shop, chain.node));
        let computed = VerifiedBank::new(genesis);
        approved.observe(computed.bank());
        Self {
            client,
            within,
            progress: ChainProgress::if_long(chains.iter().map(|chain| chain.last).max()),
            open: chains,
            results,
            computed,
            page: [(Height(0), genesis.id())].into(),
            totals: [(Height(0), genesis.totals().clone())].into(),
            approved,
            bytes: Some(0),
        }
    }

    /// Verifies all chains. Returns the approvals that the longest one lacks.
    pub(super) async fn run(mut self) -> Result<UnsettledCounts, CommandFailure> {
        self.close_ended();
        while let Some(leader) = self.leader() {
            let first = self.computed.height().next();
            match self.client.chain(Some(leader.node), first, Some(leader.last), self.within).next().await {
                Ok(Some(blocks)) => {
                    self.compute(leader.node, &blocks)?;
                    self.compare(leader.node, first..=self.computed.height()).await?;
                    self.close_ended();
                    self.point_to_quick();
                }
                Ok(None) => return Err(lost_blocks(leader, first)),
                Err(error) => self.close_failed(leader.node, error)?,
            }
        }
        let height = self.computed.height();
        self.computed.check_all_balances().map_err(|what| CommandFailure::damage(format!("block {height}: {what}")))?;
        Ok(self.approved.beyond(self.computed.bank()))
    }

    /// Returns the node that leads. A shop whose last block alone is wanted may be some blocks ahead of the voters, but
    /// does not send the chain in their place.
    fn leader(&self) -> Option<NodeChain> {
        self.open.first().copied().filter(|chain| chain.is_whole || self.has_sound_whole_chain())
    }

    fn has_sound_whole_chain(&self) -> bool {
        self.results.sound.values().any(|end| end.is_whole)
    }

    fn compute(&mut self, leader: NodeId, blocks: &[Arc<Block>]) -> Result<(), CommandFailure> {
        self.page.clear();
        for block in blocks {
            let height = block.height();
            let fault = |what| CommandFailure::damage(format!("block {height} of node {leader}: {what}"));
            self.computed.advance(block).map_err(fault)?;
            self.approved.observe(self.computed.bank());
            self.page.insert(height, block.hash());
            self.results.restores.extend(PastRestore::of(block));
            let totals = self.computed.bank().totals();
            if self.totals.values().next_back() != Some(totals) {
                self.totals.insert(height, totals.clone());
            }
            self.bytes = self.bytes.map(|bytes| bytes + block.bytes().len() as u64);
            if let Some(progress) = self.progress.note(block) {
                remark(format_args!("verifying {progress}"));
            }
        }
        Ok(())
    }

    /// Compares the blocks of all other nodes at `heights` with the page of the leader.
    async fn compare(&mut self, leader: NodeId, heights: RangeInclusive<Height>) -> Result<(), CommandFailure> {
        let others = self.open.iter().copied().filter(|chain| chain.node != leader);
        let comparisons = others.map(async |chain| (chain.node, self.compare_one(leader, chain, &heights).await));
        let compared: Vec<_> = stream::iter(comparisons).buffered(NODES_AT_ONCE).collect().await;
        for (node, result) in compared {
            if let Err(error) = result {
                self.close_failed(node, error.or_not_heard()?)?;
            }
        }
        Ok(())
    }

    async fn compare_one(
        &self,
        leader: NodeId,
        chain: NodeChain,
        heights: &RangeInclusive<Height>,
    ) -> Result<(), VerifyError> {
        let (mut next, last) = chain.compared_among(heights).into_inner();
        let mut pages = self.client.chain(Some(chain.node), next, Some(last), self.within);
        while let Some(blocks) = pages.next().await.map_err(|error| VerifyError::of(chain.node, error))? {
            for block in blocks {
                if self.page.get(&block.height()) != Some(&block.hash()) {
                    return Err(VerifyError::damage(two_histories_at(leader, chain.node, block.height())));
                }
                next = block.height().next();
            }
        }
        if next > last { Ok(()) } else { Err(VerifyError::Damage(lost_blocks(chain, next))) }
    }

    /// Records the chains that end within the last page as sound.
    fn close_ended(&mut self) {
        let height = self.computed.height();
        for NodeChain { node, last, is_whole, .. } in self.open.extract_if(.., |chain| chain.last <= height) {
            let (_, totals) = self.totals.range(..=last).next_back().expect("the genesis has totals");
            let end = ChainEnd { height: last, tip: self.page[&last], totals: totals.clone(), is_whole };
            self.results.sound.insert(node, end);
        }
    }

    fn close_failed(&mut self, node: NodeId, error: ClientError) -> Result<(), CommandFailure> {
        self.open.retain(|chain| chain.node != node);
        self.results.record_failure(node, error)
    }

    /// Says once that the shops will upload much, if their blocks are as large as those so far.
    fn point_to_quick(&mut self) {
        let Some(bytes) = self.bytes else { return };
        let of_shops = self.open.iter().filter(|chain| chain.is_shop && chain.is_whole);
        let blocks = of_shops.fold(0_u64, |sum, chain| sum.saturating_add(chain.last.0));
        let expected = blocks.saturating_mul(bytes / self.computed.height().0);
        if expected >= MUCH_BYTES {
            self.bytes = None;
            remark(format_args!(
                "This downloads about {} MB over the shops' connections. paxbank verify --quick fetches only the last \
                 block of each.",
                expected / 1_000_000
            ));
        }
    }
}

/// Returns the failure for a node that lacks a block below the height that it has reported.
fn lost_blocks(chain: NodeChain, missing: Height) -> CommandFailure {
    let NodeChain { node, last, .. } = chain;
    CommandFailure::damage(format!(
        "the chain of node {node}: it had {last} blocks, but now lacks block {missing}. Its store may have been \
         replaced"
    ))
}
