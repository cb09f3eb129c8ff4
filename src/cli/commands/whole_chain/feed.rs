//! Reads the blocks of the chain in their order, each once, from any node that has the next one.
//!
//! The caller gets a page of blocks from [`ChainFollower::poll`], and confirms each with [`ChainFollower::step`]. If
//! the bank is restored meanwhile, the reader goes on with the restored bank. It says on stderr when all nodes that
//! answer are cut off or behind, because their lack of new blocks means nothing then.

use std::sync::Arc;
use std::time::Duration;

use tokio::sync::watch;
use tokio::task::JoinHandle;
use tokio::time::{Instant, sleep};

use super::forks::{beyond_fork, successor};
use crate::cli::{CommandFailure, remark};
use crate::client::{Client, ClientError, NodeError, State, Status, StatusReport};
use crate::ledger::{Block, Lineage};
use crate::types::{Hash, Height, NodeId};

/// Time limit for the node that answered last, before the others are asked.
const LAST_NODE_TIMEOUT: Duration = Duration::from_secs(1);
/// Time limit for all nodes together: enough for a node that hangs, and another one after it.
const ANY_NODE_TIMEOUT: Duration = Duration::from_secs(10);
/// Interval at which all nodes are asked for their height. A node that is cut off from the others answers, but has no
/// new blocks.
const HEIGHT_POLL_INTERVAL: Duration = Duration::from_secs(3);

/// A reader that follows the chain from any node.
pub(in crate::cli::commands) struct ChainFollower {
    client: Client,
    next: Height,
    /// Hash of the block before `next`, if known.
    tip: Option<Hash>,
    /// Node to ask first: the one that answered last, or one with a longer chain.
    node: Option<NodeId>,
    prefers_voters: bool,
    /// The time at which `next` has last changed.
    stepped_at: Instant,
    longest: watch::Receiver<Option<LongestChain>>,
    height_poller: JoinHandle<()>,
}

/// The result of asking all nodes for their height.
#[derive(Clone, Copy)]
struct LongestChain {
    node: NodeId,
    height: Height,
    tip: Hash,
    /// The voter with the longest chain, among those that reach a quorum.
    voter: Option<NodeId>,
    asked_at: Instant,
    are_all_ready: bool,
    are_voters_ready: bool,
    /// True if all nodes that have answered are cut off or behind.
    has_gaps: bool,
}

/// Reason why there are no blocks.
pub(in crate::cli::commands) enum FollowError {
    /// No node could answer. A retry may succeed.
    Transient(ClientError),
    /// A retry cannot succeed.
    Permanent(CommandFailure),
}

impl ChainFollower {
    /// Returns a reader that begins with the block `next`. `tip` is the hash of its parent, if known.
    pub(in crate::cli::commands) fn new(client: Client, next: Height, tip: Option<Hash>) -> Self {
        let (sender, longest) = watch::channel(None);
        let height_poller = tokio::spawn(poll_heights(client.clone(), sender));
        Self {
            client,
            next,
            tip,
            node: None,
            prefers_voters: false,
            stepped_at: Instant::now(),
            longest,
            height_poller,
        }
    }

    /// Makes the reader wait for new blocks at a voter. Monitors see a backup's progress only at the node that it reads
    /// from, and they may watch only the voters.
    pub(in crate::cli::commands) fn prefer_voters(&mut self) {
        self.prefers_voters = true;
    }

    /// Returns the height of the next block.
    pub(in crate::cli::commands) fn next(&self) -> Height {
        self.next
    }

    /// Returns the height of the longest chain, some seconds ago. `None` until all nodes were asked.
    pub(in crate::cli::commands) fn end(&self) -> Option<Height> {
        self.longest.borrow().map(|longest| longest.height)
    }

    /// Like [`Self::end`], but only if all nodes have answered since the last block was read.
    pub(in crate::cli::commands) fn certain_end(&self) -> Option<Height> {
        let longest = self.longest.borrow().filter(|longest| longest.are_all_ready)?;
        (longest.asked_at > self.stepped_at).then_some(longest.height)
    }

    /// Returns true if a node that knows the end of the chain had no further block, some seconds ago.
    pub(in crate::cli::commands) fn is_up_to_date(&self) -> bool {
        self.longest.borrow().is_some_and(|longest| {
            let is_same_chain = Some(longest.tip) == self.tip || longest.asked_at < self.stepped_at;
            !longest.has_gaps && longest.height < self.next && is_same_chain
        })
    }

    /// Fails if no voter has the last block that was read, although all have had time to learn it.
    fn check_not_lost(&self) -> Result<(), CommandFailure> {
        let Some((longest, tip)) = self.longest.borrow().zip(self.tip) else { return Ok(()) };
        let is_certain = longest.are_voters_ready && longest.asked_at > self.stepped_at + HEIGHT_POLL_INTERVAL;
        if !is_certain || longest.height >= self.next || longest.tip == tip {
            return Ok(());
        }
        Err(CommandFailure::damage(format!(
            "the chain of the nodes ends with block {}, but block {} was read earlier, so the nodes have lost their \
             stores or started a new chain. Keep all exports for paxbank restore",
            longest.height,
            self.next.0 - 1
        )))
    }

    /// Returns the next page of blocks. The page is empty if the node has no new block.
    pub(in crate::cli::commands) async fn poll(&mut self, to: Option<Height>) -> Result<Vec<Arc<Block>>, FollowError> {
        self.check_not_lost().map_err(FollowError::Permanent)?;
        match *self.longest.borrow_and_update() {
            Some(longest) if longest.height >= self.next => self.node = Some(longest.node),
            Some(LongestChain { voter: Some(voter), .. }) if self.prefers_voters => self.node = Some(voter),
            _ => {}
        }

        if let Some(node) = self.node.take() {
            match self.ask(Some(node), to, LAST_NODE_TIMEOUT).await {
                // The node may be down, so the others are asked at once.
                Err(FollowError::Transient(_)) => {}
                result => return result,
            }
        }
        self.ask(None, to, ANY_NODE_TIMEOUT).await
    }

    async fn ask(
        &mut self,
        node: Option<NodeId>,
        to: Option<Height>,
        within: Duration,
    ) -> Result<Vec<Arc<Block>>, FollowError> {
        let mut pages = self.client.chain(node, self.next, to, within);
        match pages.next().await {
            Ok(page) => {
                self.node = pages.node();
                Ok(page.unwrap_or_default())
            }
            Err(error) => self.follow_restored(error).await.map(|()| Vec::new()),
        }
    }

    /// Switches to the restored bank if `error` comes from a restore, and that bank has all blocks that were read so
    /// far (B6). Otherwise returns an error.
    async fn follow_restored(&mut self, error: ClientError) -> Result<(), FollowError> {
        if let Some(NodeError::WrongCluster { found, .. }) = error.node_error().as_deref()
            && self.lineage().is_some_and(|lineage| lineage.fork_of(*found).is_some())
        {
            // A node of the lost bank was switched on.
            return Err(FollowError::Transient(error));
        }
        let Some((client, fork)) = successor(&self.client, &error).await else { return Err(FollowError::of(error)) };
        let last_read = Height(self.next.0.saturating_sub(1));
        if last_read > fork {
            let advice = format!("Check those payments, and then follow from block {} with a new file", fork.next());
            return Err(FollowError::Permanent(beyond_fork("This command", last_read, fork, &advice)));
        }
        remark(format_args!("The bank was restored at block {fork}. Continuing with block {}.", self.next));
        let mut restored = Self::new(client, self.next, self.tip);
        restored.prefers_voters = self.prefers_voters;
        *self = restored;
        Ok(())
    }

    /// Returns the cluster ids of the bank that is followed, or `None` until a node has answered.
    pub(in crate::cli::commands) fn lineage(&self) -> Option<Lineage> {
        self.client.lineage()
    }

    /// Accepts `block` as the next one. Fails if its parent is another block than the last one: then there are two
    /// histories.
    pub(in crate::cli::commands) fn step(&mut self, block: &Block) -> Result<(), CommandFailure> {
        let height = block.height();
        // The parent of block 1 is the genesis. The client knows its hash from the node that has sent the block.
        let tip = if height == Height(1) { self.lineage().map(|lineage| lineage.genesis()) } else { self.tip };
        if let Some(tip) = tip.filter(|tip| *tip != block.parent()) {
            let node = self.node.map_or_else(|| "a node".to_owned(), |node| format!("node {node}"));
            return Err(CommandFailure::damage(format!(
                "Block {height} of {node} does not match the previous block: its parent is {}, but that block has the \
                 hash {tip}. Compare all chains with paxbank verify.",
                block.parent()
            )));
        }
        self.next = height.next();
        self.tip = Some(block.hash());
        self.stepped_at = Instant::now();
        Ok(())
    }
}

impl Drop for ChainFollower {
    fn drop(&mut self) {
        self.height_poller.abort();
    }
}

/// Reports every few seconds which node has the longest chain.
async fn poll_heights(client: Client, sender: watch::Sender<Option<LongestChain>>) {
    let mut had_gaps = false;
    let mut is_first_round = true;
    loop {
        let asked_at = Instant::now();
        // If no node answers, the requests for blocks report that.
        if let Ok(report) = client.status().await {
            let gaps = report.chain_gaps();
            match &gaps {
                Some(gaps) if !had_gaps => remark(format_args!("{}; waiting for further blocks", gaps.text(gaps.node))),
                None if had_gaps => remark("a reachable node has the newest blocks again"),
                _ => {}
            }
            had_gaps = gaps.is_some();
            // The first node that answers has some seconds before it is compared with the others.
            if !is_first_round {
                sender.send_replace(LongestChain::of(&report, asked_at, had_gaps));
            }
        }
        is_first_round = false;
        sleep(HEIGHT_POLL_INTERVAL).await;
    }
}

impl LongestChain {
    /// Returns `None` if no node is ready.
    fn of(report: &StatusReport, asked_at: Instant, has_gaps: bool) -> Option<Self> {
        let is_ready = |status: &Status| status.state == State::Ready;
        let ready = report.nodes.values().flatten().filter(|status| is_ready(status));
        let has_vote = |status: &Status| !report.is_shop(status.node) && status.voteless != Some(status.node);
        let voters = ready.clone().filter(|status| has_vote(status) && status.reaches_majority());
        let voter = voters.max_by_key(|status| status.height).map(|status| status.node);

        // A limited site, which is a shop that the bank does not fully trust, is chosen only if no other node is ready.
        let &Status { node, height, tip, .. } =
            ready.max_by_key(|status| (!status.is_limited(), status.height, has_vote(status)))?;

        let mut unready = report.nodes.iter().filter(|(_, status)| !status.as_ref().is_some_and(is_ready));
        let are_all_ready = unready.clone().next().is_none();
        let are_voters_ready = unready.all(|(node, _)| report.is_shop(*node));
        Some(Self { node, height, tip, voter, asked_at, are_all_ready, are_voters_ready, has_gaps })
    }
}

impl FollowError {
    fn of(error: ClientError) -> Self {
        match error.node_error().as_deref() {
            Some(NodeError::Garbled { node, why }) => {
                Self::Permanent(CommandFailure::damage(format!("the chain of node {node}: {why}")))
            }
            Some(NodeError::WrongCluster { .. }) => {
                let failure = CommandFailure::from(error);
                let message = format!(
                    "{}. A bank that was restored without --continue is a new bank with its own chain",
                    failure.message
                );
                Self::Permanent(CommandFailure { message, ..failure })
            }
            _ if matches!(error, ClientError::NoNode(_) | ClientError::Late(_)) => Self::Transient(error),
            _ => Self::Permanent(error.into()),
        }
    }
}
