//! Reconciliation: how a node gets missing blocks and is admitted to the bank. Rules R2, R11, R13.
//!
//! A node with a new store starts as a baby. A node with stored data starts as a zombie. A running node also reconciles
//! when it notices that blocks are missing.
//!
//! An incarnation is the random number that identifies a store. It shows peers that a store was lost or replaced.
//!
//! A *baby* may not vote until it is admitted, normally when its peers have confirmed (*cleared*) its store. It then
//! becomes a *zombie*, which votes but serves no clients yet. To catch up, a node asks all peers for their heights (the
//! answer is R_ACK), and fetches blocks from the peer with the longest chain, one *frame* (a message with several
//! blocks) at a time.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use crate::ledger::effect::{Effect, HaltReason, Record};
use crate::ledger::{Bank, Block, Voters};
use crate::paxos::{BlocksRequest, BlocksResponse, Message, ReconcileAck, ReconcileRequest, SentBlock};
use crate::types::{Hash, Height, Incarnation, NodeId};

/// Progress of a node since its start.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Standing {
    /// The store is new, and not every peer has confirmed that it knows this store (R11).
    Baby,
    /// The node votes, and is still fetching missing blocks.
    Zombie,
    /// The node serves clients.
    Ready,
}

/// A timer of the reconciliation.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum ReconcileTimer {
    /// Time for an answer. When it ends, the node asks another peer.
    Retry,
    /// Time after which the node serves clients with the blocks that it has. An old chain only underestimates what can
    /// be spent.
    GiveUp,
}

/// An action that a [`Reconcile`] requests.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum ReconcileAction {
    /// Sends a message to a peer.
    Send(NodeId, Message),
    /// Reads blocks from the store and sends them to a peer, as many as fit in a frame.
    Serve(NodeId, BlocksRequest),
    /// Hands fetched blocks to the learner.
    Deliver(Vec<Arc<Block>>),
    /// Lets the learner compare a peer's last block with this node's tip.
    Compare(NodeId, Height, Hash),
    /// Reports that the node may vote. This is already durable.
    Admitted,
    /// Reports that the node serves clients from now on.
    Ready,
    /// Starts a timer, which replaces the previous one of the same kind.
    Start(ReconcileTimer),
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
struct PeerProgress {
    up: bool,
    /// True if the peer's HELLO has named the incarnation of this node's store.
    cleared: bool,
    /// The height in the peer's R_ACK, since this node last asked all peers.
    ack: Option<Height>,
    /// True if the peer has failed to deliver blocks since this node last asked all peers.
    failed: bool,
    /// True if the peer has not answered a request for blocks.
    has_open_request: bool,
}

/// A download of the blocks up to the height `target` from one peer.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct Fetch {
    from: NodeId,
    target: Height,
    /// True if a frame was requested and has not arrived.
    awaited: bool,
    /// Number of times that a chunk of a long message has arrived since the frame was requested. Each counts as
    /// progress, so that a slow link is not taken for a dead one.
    chunks: u32,
    /// The last heights of delivered frames that are not applied yet. There are at most two, so that one can be sent
    /// while the other is applied.
    delivered: Vec<Height>,
}

/// Limit of [`Fetch::chunks`], for peers that only send other data. Chunks are reported five times a second, so this is
/// two minutes.
const CHUNKS_MAX: u32 = 600;

/// State of the reconciliation.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Reconcile {
    /// The incarnation of this node's store.
    own: Incarnation,
    voters: Voters,
    has_vote: bool,
    standing: Standing,
    /// True if a waiting baby may be admitted without the answers of a few peers: with these alone, a lost store of
    /// this node cannot have settled anything. A contrary answer always counts.
    force: bool,
    /// Peers that have never taken part in the bank. A waiting baby can be admitted without their answers, too.
    never_came: BTreeSet<NodeId>,
    /// True if the `GiveUp` timer has ended while this node was a baby. Only then do `force` and `never_came` apply.
    waited: bool,
    height: Height,
    tip: Hash,
    /// Like `height`, but includes the blocks that came without a fetch and are not durable yet.
    learned: Height,
    peers: BTreeMap<NodeId, PeerProgress>,
    /// The greatest height that a peer has reported. If it is above this node's height, the node fetches blocks.
    wanted: Height,
    fetch: Option<Fetch>,
    /// True if blocks or parts of them have arrived, or a block was applied, since the `Retry` timer last checked. The
    /// timer then starts again instead of abandoning the fetch.
    progress: bool,
    /// Height of the last change of the bank's nodes that confirms this node's store. Peers with an older list of nodes
    /// are behind (R16).
    named: Option<Height>,
    /// True if this node does not belong to the bank. Then only a block can admit it (R17).
    joins: bool,
    /// True if a block has removed this node.
    has_left: bool,
    /// False if the answers of peers do not admit a new store, but only a block (V7).
    may_begin_bank: bool,
    /// Height of the last change of the bank's nodes that a peer has reported.
    reported_change: Height,
    /// True if the bank was restored, and this node is none of its founders or lacks the restore block. Then only a
    /// block can admit it (B3, B4).
    returns: bool,
    /// Peers whose stores a restore has ended. Its founders do not wait for them.
    ended: BTreeSet<NodeId>,
}

type Effects = Vec<Effect<ReconcileAction>>;

fn act(action: ReconcileAction) -> Effect<ReconcileAction> {
    Effect::Act(action)
}

impl Reconcile {
    /// Creates the reconciliation of a node. Its store has the incarnation `own`, the flag `admitted`, and a chain that
    /// ends at `height` with `tip`.
    pub fn new(
        own: Incarnation,
        peers: impl IntoIterator<Item = NodeId>,
        voters: impl Into<Voters>,
        admitted: bool,
        force: bool,
        (height, tip): (Height, Hash),
    ) -> Self {
        Self {
            own,
            voters: voters.into(),
            has_vote: true,
            standing: if admitted { Standing::Zombie } else { Standing::Baby },
            force,
            never_came: BTreeSet::new(),
            waited: false,
            height,
            tip,
            learned: height,
            peers: peers.into_iter().map(|peer| (peer, PeerProgress::default())).collect(),
            wanted: height,
            fetch: None,
            progress: false,
            named: None,
            joins: false,
            has_left: false,
            may_begin_bank: true,
            reported_change: Height(0),
            returns: false,
            ended: BTreeSet::new(),
        }
    }

    /// Sets what the chain says about the node `me` and the other nodes (R16, R17).
    #[must_use]
    pub fn of_bank(mut self, me: NodeId, bank: &Bank) -> Self {
        let members = bank.members();
        self.named = (members.store_of(me) == Some(self.own)).then_some(members.changed());
        self.joins = !bank.nodes().any(|node| node == me);
        self.has_left = members.heirs().contains_key(&me);
        if self.joins {
            // The store may be from a time when this node belonged to the bank. It has no vote now, so one answer is
            // enough to fetch the chain.
            self.standing = Standing::Baby;
            self.named = None;
            self.voters = 1.into();
        }

        self.voters = match members.voters() {
            Some(named) if !self.joins => Voters::named(named),
            _ => Voters::new(self.voters.majority(), bank.voteless()),
        };
        self.has_vote = !self.joins && self.voters.include(me);
        self
    }

    /// Sets what the chain says about the start of a restored bank. `lacks_restore` is true if it ends before that.
    #[must_use]
    pub(crate) fn after_restore(mut self, me: NodeId, bank: &Bank, lacks_restore: bool) -> Self {
        let founders = bank.members().founders_after_restore();
        self.returns = lacks_restore || founders.is_some_and(|founders| !founders.contains(&me));
        self.ended = bank.nodes().filter(|node| founders.is_some_and(|founders| !founders.contains(node))).collect();
        self
    }

    /// Sets the peers that have never taken part in the bank.
    #[must_use]
    pub fn with_absent_peers(self, never_came: BTreeSet<NodeId>) -> Self {
        Self { never_came, ..self }
    }

    /// Sets whether only a block admits a new store (V7).
    #[must_use]
    pub fn only_by_block(self, only_by_block: bool) -> Self {
        Self { may_begin_bank: !only_by_block, ..self }
    }

    /// Returns true if this is a new store that only a block admits, because the node must begin no bank (V7).
    pub fn waits_for_block(&self) -> bool {
        self.standing == Standing::Baby && !self.may_begin_bank && !self.joins
    }

    pub(crate) fn has_left(&self) -> bool {
        self.has_left
    }

    /// Returns true if the operator has asked to admit the store without some peers.
    pub(crate) fn is_forced(&self) -> bool {
        self.force || !self.never_came.is_empty()
    }

    /// Returns true if this node does not belong to the bank yet (R17).
    pub(crate) fn is_joining(&self) -> bool {
        self.joins
    }

    /// Returns true if a block is known to name this node's store. A baby then needs that block, and cannot be admitted
    /// without the answers of silent peers.
    pub(crate) fn is_store_named_in_block(&self) -> bool {
        self.named.is_some()
    }

    /// Adds a site without a vote to the peers (V6).
    pub(crate) fn add_site(&mut self, site: NodeId) {
        self.peers.entry(site).or_default();
    }

    /// Returns the progress of the node.
    pub fn standing(&self) -> Standing {
        self.standing
    }

    /// Starts the reconciliation. A single node has no peers to ask.
    pub fn start(&mut self) -> Effects {
        let mut effects = vec![act(ReconcileAction::Start(ReconcileTimer::GiveUp))];
        effects.extend(match (self.standing, self.named) {
            // A block of this chain has admitted the node, but the process crashed before it stored this. If only a
            // peer has named the block, the node still lacks it, and is admitted when it arrives.
            (Standing::Baby, Some(named)) if named <= self.height => self.admit(),
            _ => self.admit_if_cleared(),
        });
        effects.extend(self.request_heights());
        effects.extend(self.review());
        effects
    }

    /// Handles a peer's HELLO, with the incarnation that the peer knows of this node, and the peer's height (R11).
    pub fn on_hello(&mut self, from: NodeId, knows: Option<Incarnation>, height: Height) -> Effects {
        self.on_hello_after(from, knows, height, Height(0))
    }

    /// Like [`Reconcile::on_hello`], with `members`: the height of the last change of nodes in the peer's chain, or
    /// 0 if there was none.
    pub fn on_hello_after(
        &mut self,
        from: NodeId,
        knows: Option<Incarnation>,
        height: Height,
        members: Height,
    ) -> Effects {
        let Some(peer) = self.peers.get_mut(&from) else { return Vec::new() };
        self.reported_change = self.reported_change.max(members);

        if let Some(known) = knows.filter(|known| *known != self.own) {
            // The peer knows another store of this node. That is harmless if it only lacks the block that admitted this
            // one. Otherwise the store was lost.
            if self.named > Some(members) {
                return self.on_gap(height);
            }
            let nothing_settled = height == Height(0) && self.height == Height(0);
            let reason = HaltReason::LostDisk { peer: from, known, own: self.own, nothing_settled };
            return vec![Effect::Halt(reason)];
        }

        // A peer that does not know this node confirms nothing: it could not object later. If a store was replaced
        // before, the new one must first have the block that admits it. Otherwise another store could already have
        // voted as this node.
        peer.cleared |= knows.is_some() && members == Height(0);
        if knows.is_some() && members > Height(0) && !self.joins {
            self.named = self.named.max(Some(members));
        }

        let mut effects = self.admit_if_cleared();
        effects.extend(self.on_gap(height));
        effects
    }

    /// Handles a change of a connection.
    pub fn on_link(&mut self, from: NodeId, up: bool) -> Effects {
        let needs_answers = self.needs_answers();
        let Some(peer) = self.peers.get_mut(&from) else { return Vec::new() };
        peer.up = up;
        peer.ack = None;
        peer.failed = false;
        if up {
            return if needs_answers { vec![self.request(from)] } else { Vec::new() };
        }
        self.abandon_fetch(from)
    }

    /// Handles the news that a peer has blocks up to `height`.
    pub fn on_gap(&mut self, height: Height) -> Effects {
        if height <= self.wanted {
            return Vec::new();
        }
        let asked_already = self.needs_answers();
        self.wanted = height;
        if asked_already { Vec::new() } else { self.request_heights() }
    }

    /// Handles RECONCILE_REQUEST. Babies and zombies answer it too.
    pub fn on_request(&self, from: NodeId) -> Effects {
        let ack = ReconcileAck { held: vec![(Height(0), self.height)], tip: self.tip };
        vec![act(ReconcileAction::Send(from, Message::ReconcileAck(ack)))]
    }

    /// Handles R_ACK.
    pub fn on_ack(&mut self, from: NodeId, ack: &ReconcileAck) -> Effects {
        let (Some(height), Some(peer)) = (ack.height(), self.peers.get_mut(&from)) else { return Vec::new() };
        peer.ack = Some(height);
        self.wanted = self.wanted.max(height);
        let mut effects = vec![act(ReconcileAction::Compare(from, height, ack.tip))];
        effects.extend(self.review());
        effects
    }

    /// Handles R_BLOCKS_REQ.
    pub fn on_blocks_request(&self, from: NodeId, request: BlocksRequest) -> Effects {
        // R3: only send durable blocks. A peer that asks for more gets those that exist.
        let to = request.to.min(self.height);
        if request.from == Height(0) || request.from > to {
            return Vec::new();
        }
        vec![act(ReconcileAction::Serve(from, BlocksRequest { to, ..request }))]
    }

    /// Notes that a chunk of a long message has arrived. It may contain the requested blocks.
    pub fn on_bytes(&mut self, from: NodeId) {
        let fetch = self.fetch.as_mut().filter(|fetch| fetch.from == from && fetch.awaited);
        if let Some(fetch) = fetch.filter(|fetch| fetch.chunks < CHUNKS_MAX) {
            fetch.chunks += 1;
            self.progress = true;
        }
    }

    /// Handles R_BLOCKS_RESP. Ignores all of its blocks if one of them is invalid.
    pub fn on_blocks(&mut self, from: NodeId, response: BlocksResponse) -> Effects {
        let Some(peer) = self.peers.get_mut(&from) else { return Vec::new() };
        let was_requested = std::mem::take(&mut peer.has_open_request);
        let ack = peer.ack;

        let awaited = self.fetch.as_ref().is_some_and(|fetch| fetch.from == from && fetch.awaited);
        // A requested frame counts while this node is catching up, even if it no longer waits for that peer.
        let late = was_requested && self.needs_answers();
        if !awaited && !late {
            return Vec::new();
        }

        // Blocks of the requested peer continue the previous frame. Late blocks of another peer continue the chain.
        let last = match &self.fetch {
            Some(fetch) if awaited => fetch.delivered.last().copied(),
            _ => None,
        };
        let known = last.unwrap_or(self.height).max(self.height);
        let blocks = blocks_after(known, &response);
        let Some(delivered) = blocks.last().map(|block| block.height()) else {
            return if awaited { self.mark_failed(from) } else { Vec::new() };
        };

        // A late frame resumes the fetch from its sender. On a slow link, blocks of another peer would be late as well.
        let target = ack.unwrap_or(delivered).max(delivered);
        let fetch = self.fetch.get_or_insert(Fetch { from, target, awaited: true, chunks: 0, delivered: Vec::new() });
        if fetch.from == from {
            fetch.awaited = false;
            fetch.delivered.push(delivered);
        }
        self.progress = true;

        let mut effects = vec![act(ReconcileAction::Deliver(blocks))];
        effects.extend(self.fetch_more());
        effects
    }

    /// Notes that the node has the blocks up to `height` in memory, so that they are not fetched.
    pub(crate) fn on_learned(&mut self, height: Height) {
        self.learned = self.learned.max(height);
    }

    /// Handles a new durable block, which can come from any source.
    pub fn on_applied(&mut self, height: Height, tip: Hash) -> Effects {
        self.height = height;
        self.tip = tip;
        self.learned = self.learned.max(height);
        self.wanted = self.wanted.max(height);
        self.progress = true;

        match &mut self.fetch {
            Some(fetch) if fetch.target <= height => {
                self.fetch = None;
                let effects = self.review();
                // The chain may have grown meanwhile, and no answer shows the newest blocks yet.
                if effects.is_empty() { self.request_heights() } else { effects }
            }
            Some(fetch) => {
                fetch.delivered.retain(|delivered| *delivered > height);
                self.fetch_more().into_iter().collect()
            }
            None => self.review(),
        }
    }

    /// Handles a durable block that admits this node's store.
    pub fn on_named(&mut self, height: Height) -> Effects {
        self.named = self.named.max(Some(height));
        match self.standing {
            Standing::Baby => self.admit().into_iter().chain(self.request_heights()).collect(),
            _ => Vec::new(),
        }
    }

    /// Returns the incarnation of this node's store.
    pub fn incarnation(&self) -> Incarnation {
        self.own
    }

    /// Requests the next frame. Returns `None` if a frame is already requested, two are not applied yet, or nothing is
    /// missing.
    fn fetch_more(&mut self) -> Option<Effect<ReconcileAction>> {
        let fetch = self.fetch.as_mut().filter(|fetch| !fetch.awaited && fetch.delivered.len() < 2)?;
        let known = fetch.delivered.last().copied().unwrap_or(self.height);
        if known >= fetch.target {
            return None;
        }

        let request = BlocksRequest { from: known.next(), to: fetch.target };
        fetch.awaited = true;
        fetch.chunks = 0;
        let from = fetch.from;
        if let Some(peer) = self.peers.get_mut(&from) {
            peer.has_open_request = true;
        }
        Some(act(ReconcileAction::Send(from, Message::BlocksRequest(request))))
    }

    /// Handles the end of a timer.
    pub fn on_timer(&mut self, timer: ReconcileTimer) -> Effects {
        match timer {
            ReconcileTimer::Retry if !self.needs_answers() => Vec::new(),
            ReconcileTimer::Retry if std::mem::take(&mut self.progress) => {
                vec![act(ReconcileAction::Start(ReconcileTimer::Retry))]
            }
            ReconcileTimer::Retry => {
                self.fetch = None;
                self.request_heights_of(|_| true)
            }
            ReconcileTimer::GiveUp => match self.standing {
                Standing::Baby => {
                    self.waited = true;
                    self.admit_if_cleared()
                }
                Standing::Ready => Vec::new(),
                Standing::Zombie => self.become_ready(),
            },
        }
    }

    /// Returns the connected peers, which can be asked for an old block. Returns none while this node is reconciling.
    pub fn peers_for_old_blocks(&self) -> Vec<NodeId> {
        let up = self.peers.iter().filter(|(_, peer)| peer.up && !self.needs_answers());
        up.map(|(node, _)| *node).collect()
    }

    /// Returns true while this node is catching up: it is a zombie, or a peer has reported a greater height.
    fn needs_answers(&self) -> bool {
        self.standing == Standing::Zombie || self.wanted > self.height
    }

    fn request(&self, peer: NodeId) -> Effect<ReconcileAction> {
        act(ReconcileAction::Send(peer, Message::ReconcileRequest(ReconcileRequest {})))
    }

    /// Asks the connected peers for their heights.
    ///
    /// A node that serves clients asks sites without a vote only when it tries again. Otherwise each block that reaches
    /// one site late would cost all others a message (V5).
    fn request_heights(&mut self) -> Effects {
        let voters = self.voters;
        let is_ready = self.standing == Standing::Ready;
        self.request_heights_of(|peer| !is_ready || !voters.is_shop(peer))
    }

    /// Asks the connected peers that match for their heights. Earlier answers and failures no longer count.
    fn request_heights_of(&mut self, matches: impl Fn(NodeId) -> bool) -> Effects {
        if !self.needs_answers() {
            return Vec::new();
        }
        for peer in self.peers.values_mut() {
            peer.ack = None;
            peer.failed = false;
        }
        let up = self.peers.iter().filter(|(node, peer)| peer.up && matches(**node));
        let mut effects: Effects = up.map(|(node, _)| self.request(*node)).collect();
        effects.push(act(ReconcileAction::Start(ReconcileTimer::Retry)));
        effects
    }

    /// Checks the answers. If there are enough, fetches blocks from the peer with the longest chain, or ends the
    /// reconciliation.
    fn review(&mut self) -> Effects {
        let heard = self.peers.iter().filter(|(_, peer)| peer.ack.is_some()).map(|(node, _)| node);
        let heard = self.voters.count(heard);
        let own = usize::from(self.has_vote);

        // A baby has no vote and can read any chain. At its height, the bank may have nodes that have left since.
        let is_enough = heard + own >= self.voters.majority() || self.standing == Standing::Baby && heard > 0;
        // V5: the voters that this node knows may be gone. A block is chosen, whoever sends it.
        let fetches_from_any = self.voters.is_named() || self.reported_change > self.height;
        if self.fetch.is_some() || !(is_enough || fetches_from_any) {
            return Vec::new();
        }

        let candidates = self.peers.iter().filter(|(_, peer)| peer.up && !peer.failed);
        // If several chains have the same length, take the first node. `max_by_key` alone would take the last one.
        let longest =
            candidates.filter_map(|(node, peer)| Some((peer.ack?, *node))).rev().max_by_key(|(height, _)| *height);

        match longest {
            Some((target, from)) if target > self.height => {
                // Blocks that only wait for their write count as a delivered frame. A peer's HELLO often follows right
                // behind a large block, which would otherwise cross a slow connection twice.
                let delivered = Vec::from_iter((self.learned > self.height).then_some(self.learned));
                self.fetch = Some(Fetch { from, target, awaited: false, chunks: 0, delivered });
                let retry = act(ReconcileAction::Start(ReconcileTimer::Retry));
                self.fetch_more().into_iter().chain([retry]).collect()
            }
            _ if is_enough && self.peers.values().all(|peer| peer.ack <= Some(self.height)) => self.become_ready(),
            // A peer with more blocks has failed to deliver them. The retry timer asks again.
            _ => Vec::new(),
        }
    }

    fn abandon_fetch(&mut self, from: NodeId) -> Effects {
        if self.fetch.as_ref().is_some_and(|fetch| fetch.from == from) {
            self.fetch = None;
        }
        self.review()
    }

    fn mark_failed(&mut self, from: NodeId) -> Effects {
        if let Some(peer) = self.peers.get_mut(&from) {
            peer.failed = true;
        }
        self.abandon_fetch(from)
    }

    fn admit_if_cleared(&mut self) -> Effects {
        let needs_block = self.joins || self.returns || !self.may_begin_bank;
        if self.standing != Standing::Baby || needs_block || !self.is_cleared() {
            return Vec::new();
        }
        let mut effects = self.admit();
        effects.extend(self.request_heights());
        effects
    }

    /// Returns true if all peers that could know another store of this node have confirmed this one, or if the node may
    /// do without the silent ones.
    fn is_cleared(&self) -> bool {
        let mut silent = self.not_cleared();
        // The founders of a restored bank do not wait for the nodes whose stores the restore has ended.
        silent.retain(|peer| self.named.is_some() || !self.ended.contains(peer));
        // A lost store of this node could have settled blocks with the silent peers, if together they are a majority.
        let are_few = self.force && silent.len() + 1 < self.voters.majority();
        let may_be_ignored = are_few || silent.is_subset(&self.never_came);
        // A store that a block names waits for that block instead.
        silent.is_empty() || self.waited && self.named.is_none() && may_be_ignored
    }

    fn admit(&mut self) -> Effects {
        self.standing = Standing::Zombie;
        vec![
            Effect::Persist(Record::Admitted),
            act(ReconcileAction::Admitted),
            act(ReconcileAction::Start(ReconcileTimer::GiveUp)),
        ]
    }

    fn become_ready(&mut self) -> Effects {
        if self.standing != Standing::Zombie {
            return Vec::new();
        }
        self.standing = Standing::Ready;
        vec![act(ReconcileAction::Ready)]
    }

    /// Returns the voters to which this node has no link.
    pub(crate) fn absent_voters(&self) -> BTreeSet<NodeId> {
        let absent = self.peers.iter().filter(|(node, peer)| !peer.up && self.voters.include(**node));
        absent.map(|(node, _)| *node).collect()
    }

    /// Returns the peers whose HELLO has not yet confirmed this node's store.
    pub fn not_cleared(&self) -> BTreeSet<NodeId> {
        self.peers.iter().filter(|(_, peer)| !peer.cleared).map(|(node, _)| *node).collect()
    }
}

/// Returns the blocks of a response above the height `known`. Returns none if one is invalid, or if there is a gap.
fn blocks_after(known: Height, response: &BlocksResponse) -> Vec<Arc<Block>> {
    let decoded = response.blocks.iter().filter(|block| block.height() > known).map(SentBlock::block);
    let blocks: Vec<Arc<Block>> = decoded.collect::<Result<_, _>>().unwrap_or_default();

    let heights = (known.0 + 1..).map(Height);
    let are_consecutive = blocks.iter().zip(heights).all(|(block, height)| block.height() == height);
    if are_consecutive { blocks } else { Vec::new() }
}

#[cfg(test)]
mod tests;
