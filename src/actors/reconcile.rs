//! The Reconcile actor fetches the blocks that this node has missed, and serves blocks to peers that do the same.
//!
//! To catch up, a node asks its peers how long their chains are (RECONCILE_REQUEST), downloads the missing blocks from
//! the longest chain (R_BLOCKS_REQ), and passes them to the Learner actor. This happens at each start, and whenever
//! another actor notices a gap. The actor also replaces blocks that are damaged on disk with copies from peers.
//!
//! A starting node goes through up to three states:
//!
//! 1. A *baby* has a new, empty store. It may have lost its promises with an earlier store, so it does not vote until
//!    its peers or a block have accepted the new store. This actor then announces [`RoleMessage::Admitted`].
//! 2. A *zombie* votes, but serves no clients while it catches up. A node that restarts with its store begins here.
//! 3. A *ready* node serves clients, which this actor announces with [`RoleMessage::Ready`].
//!
//! The *core*, [`crate::paxos::reconcile::Reconcile`], makes the decisions without I/O, and upholds rules R2, R11 and
//! R13 of `docs/internals/protocol.md`. This actor runs its timers, and reads and writes through the Persistence actor.

mod repair;
mod request_size;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use actix::{Actor, ActorContext, ActorFutureExt, AsyncContext, Context, Handler, Recipient, SpawnHandle, WrapFuture};
use tokio::sync::oneshot;
use tracing::{info, warn};

use self::repair::{BlockRepair, REPAIR_INTERVAL};
use self::request_size::RequestSize;
use super::message::{BlocksReader, Durable, LinkChanged, ROLE_MAILBOX, ReadBlocks, RoleMessage, Stop, StoredRead};
use super::shared::distance::Distances;
use super::shared::lasting::LastingWarning;
use super::shared::neighbours::Neighbours;
use super::shared::outbox::Outbox;
use crate::actors::shared::advice::store_error_text;
use crate::ledger::effect::Effect;
use crate::paxos::reconcile::{Reconcile, ReconcileAction, ReconcileTimer, Standing};
use crate::paxos::roles::{ReconcileTask, RoleStep, ToReconcile};
use crate::paxos::{BlocksRequest, BlocksResponse, Message, SentBlock};
use crate::store::DamagedBlocks;
use crate::types::{Height, NodeId};

/// Timeouts of a reconciliation, and the size of its responses.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ReconcileTiming {
    /// Time to wait for an answer before another peer is asked. Distant peers get more time, and so do peers whose
    /// answer is arriving.
    pub retry: Duration,
    /// Time to wait for a majority at the start. Afterwards the node serves clients with the data that it has.
    pub give_up: Duration,
    /// Approximate size of the blocks in one response, in bytes.
    pub frame_bytes_max: usize,
}

/// Maximum number of actions that wait for the store.
const HELD_MAX: usize = 256;

/// The actor that keeps this node's chain complete.
pub struct ReconcileActor {
    core: Reconcile,
    /// The other actors of this node. Messages for peers go through them, too.
    neighbours: Arc<dyn Neighbours>,
    /// Actions that wait until the records before them are durable.
    outbox: Outbox<ReconcileAction>,

    /// The number of blocks to request at once, which adapts to the speed of the connection.
    request_size: RequestSize,
    repair: BlockRepair,
    read_ahead: Option<ReadAhead>,
    read_warning: LastingWarning,

    timing: ReconcileTiming,
    start_delay: Duration,
    timers: BTreeMap<ReconcileTimer, SpawnHandle>,
    /// The measured response times of the peers, which lengthen the timeouts.
    distances: Distances,
}

/// The blocks that a peer will request next. The store reads them while the previous response is on its way.
struct ReadAhead {
    peer: NodeId,
    /// The number of the first block.
    from: Height,
    blocks: oneshot::Receiver<StoredRead>,
}

impl ReconcileActor {
    /// Creates the actor. Persistence confirms its writes to `own_address`.
    pub(crate) fn new(
        core: Reconcile,
        neighbours: Arc<dyn Neighbours>,
        own_address: Recipient<Durable>,
        timing: ReconcileTiming,
    ) -> Self {
        let outbox = Outbox::new(neighbours.clone(), own_address);
        Self {
            core,
            neighbours,
            outbox,
            request_size: RequestSize::default(),
            repair: BlockRepair::default(),
            read_ahead: None,
            read_warning: LastingWarning::default(),
            timing,
            start_delay: Duration::ZERO,
            timers: BTreeMap::new(),
            distances: Distances::default(),
        }
    }

    /// Makes the actor ask peers for copies of the blocks that are damaged in this node's store.
    #[must_use]
    pub(crate) fn mending(mut self, damaged: DamagedBlocks) -> Self {
        self.repair.damaged = damaged;
        self
    }

    /// Delays the start, so that an existing cluster has time to contact a new node that would otherwise begin alone.
    #[must_use]
    pub(crate) fn with_start_delay(self, start_delay: Duration) -> Self {
        Self { start_delay, ..self }
    }
}

impl Actor for ReconcileActor {
    type Context = Context<Self>;

    fn started(&mut self, ctx: &mut Context<Self>) {
        ctx.set_mailbox_capacity(ROLE_MAILBOX);

        if self.start_delay.is_zero() {
            self.start_core(ctx);
        } else {
            ctx.run_later(self.start_delay, Self::start_core);
        }

        ctx.run_interval(REPAIR_INTERVAL, |actor, _| actor.request_damaged_block());
    }
}

impl Handler<ToReconcile> for ReconcileActor {
    type Result = ();

    fn handle(&mut self, message: ToReconcile, ctx: &mut Context<Self>) {
        match &message {
            ToReconcile::Distance(distance) => return self.distances.learn(*distance),

            // Dropping a request is safe, because peers repeat unanswered requests.
            ToReconcile::ReconcileRequest(_) | ToReconcile::BlocksRequest(..) if self.outbox.len() >= HELD_MAX => {
                return;
            }

            ToReconcile::BlocksResponse(_, response) => {
                // The core has not asked for the copy of a damaged block, so it does not get that response.
                if self.repair.try_repair_from(response) {
                    return;
                }
                self.request_size.on_response(response.blocks.len(), self.distances.all_answer_within());
            }

            // Free the blocks that were read for a peer that has disconnected.
            ToReconcile::LinkChanged(LinkChanged { peer, up: false, .. }) => {
                self.read_ahead.take_if(|ahead| ahead.peer == *peer);
            }
            _ => {}
        }

        let effects = self.core.handle(message);
        self.enqueue(effects, ctx);
    }
}

/// Persistence confirms a write.
impl Handler<Durable> for ReconcileActor {
    type Result = ();

    fn handle(&mut self, durable: Durable, ctx: &mut Context<Self>) {
        let released = self.outbox.on_durable(durable);
        self.perform(released, ctx);
    }
}

impl Handler<Stop> for ReconcileActor {
    type Result = ();

    fn handle(&mut self, _: Stop, ctx: &mut Context<Self>) {
        ctx.stop();
    }
}

// ---- Catching up

impl ReconcileActor {
    fn start_core(&mut self, ctx: &mut Context<Self>) {
        let effects = self.core.start();
        self.enqueue(effects, ctx);
    }

    /// Sends the core's records to Persistence, and performs each action once the records before it are durable.
    fn enqueue(&mut self, effects: Vec<Effect<ReconcileAction>>, ctx: &mut Context<Self>) {
        let released = self.outbox.push(effects);
        self.perform(released, ctx);
    }

    /// Performs actions that the outbox has released. Each is a message to send, or a task for this actor.
    fn perform(&mut self, actions: Vec<ReconcileAction>, ctx: &mut Context<Self>) {
        for mut action in actions {
            match &mut action {
                // Shortening the request loses nothing, because the core asks for the rest after each response.
                ReconcileAction::Send(_, Message::BlocksRequest(request)) => {
                    *request = self.request_size.limit(*request);
                }
                ReconcileAction::Admitted => info!("admitted: the bank accepts the store of this node"),
                ReconcileAction::Ready => info!("ready"),
                _ => {}
            }

            match action.into_step() {
                RoleStep::Send(message) => self.neighbours.send(message),
                RoleStep::Own(ReconcileTask::Serve(peer, request)) => self.serve(peer, request, ctx),
                RoleStep::Own(ReconcileTask::Start(timer)) => self.start_timer(timer, ctx),
            }
        }
    }

    /// Starts a timer for the core, and cancels the running timer of the same kind.
    fn start_timer(&mut self, timer: ReconcileTimer, ctx: &mut Context<Self>) {
        let delay = match timer {
            ReconcileTimer::Retry => self.timing.retry.max(self.distances.all_answer_within()),
            ReconcileTimer::GiveUp => self.timing.give_up,
        };

        let handle = ctx.run_later(delay, move |actor, ctx| actor.on_timeout(timer, ctx));
        if let Some(previous) = self.timers.insert(timer, handle) {
            ctx.cancel_future(previous);
        }
    }

    fn on_timeout(&mut self, timer: ReconcileTimer, ctx: &mut Context<Self>) {
        // Log first, because the timeout may move the node to its next state.
        if timer == ReconcileTimer::GiveUp {
            match self.core.standing() {
                Standing::Baby => self.log_why_not_admitted(),
                Standing::Zombie => self.log_unreachable_voters(),
                Standing::Ready => {}
            }
        }

        let effects = self.core.on_timer(timer);
        self.enqueue(effects, ctx);
    }

    fn log_why_not_admitted(&self) {
        if self.core.has_left() {
            warn!("this node was removed from the bank, and cannot rejoin under its name. Stop this node");
            return;
        }
        if self.core.is_joining() {
            info!("waiting for the block that adds this node (paxbank members add)");
            return;
        }
        if self.core.waits_for_block() {
            warn!(
                "the store is new and --no-new-bank is set, or implied by a shop in the access file, so the node \
                 waits. If it was the only voter, stop it, and run paxbank restore. paxbank doctor has the advice for \
                 other cases"
            );
            return;
        }

        let unconfirmed_by = self.core.not_cleared();
        if unconfirmed_by.is_empty() {
            return;
        }

        if self.core.is_store_named_in_block() {
            info!("waiting for the block that admits this store");
        } else if self.core.is_forced() {
            warn!(
                peers = ?unconfirmed_by,
                "these peers have not responded yet: a new store votes only after all its peers know it; to skip a \
                 node that never took part in this bank, use --force-admission=NAME"
            );
        } else {
            info!(peers = ?unconfirmed_by, "waiting for these peers to start, because all must know a new store");
        }
    }

    fn log_unreachable_voters(&self) {
        let peers = self.core.absent_voters();
        if !peers.is_empty() {
            warn!(?peers, "these peers did not respond; continuing without them");
        }
    }

    /// Asks the next peer in turn for a copy of a damaged block, if there is such a block.
    fn request_damaged_block(&mut self) {
        if let Some((peer, request)) = self.repair.next_request(&self.core.peers_for_old_blocks()) {
            self.send_to_peer(peer, request);
        }
    }

    fn send_to_peer(&self, peer: NodeId, message: impl Into<Message>) {
        self.neighbours.send(RoleMessage::Transmit(peer, message.into()));
    }
}

// ---- Serving blocks to peers

impl ReconcileActor {
    /// Reads the requested blocks, and sends them to the peer. If Persistence is too busy, the peer gets no response,
    /// and tries again after its timeout.
    fn serve(&mut self, peer: NodeId, request: BlocksRequest, ctx: &mut Context<Self>) {
        let read = match self.read_ahead.take_if(|ahead| ahead.peer == peer && ahead.from == request.from) {
            Some(ahead) => Some(ahead.blocks),
            None => self.start_read(request),
        };
        let Some(read) = read else { return };

        let respond = read.into_actor(self).map(move |reply, actor, _| {
            if let Ok(result) = reply {
                actor.on_blocks_read(peer, request, result);
            }
        });
        ctx.spawn(respond);
    }

    fn on_blocks_read(&mut self, peer: NodeId, request: BlocksRequest, result: StoredRead) {
        match result {
            Ok(mut blocks) => {
                self.read_warning.clear("blocks can be served again");

                // Blocks that were read ahead may go beyond the end of this request.
                blocks.retain(|block| block.height() <= request.to);

                self.start_read_ahead(peer, request, &blocks);
                self.send_to_peer(peer, BlocksResponse { blocks });
            }
            Err(error) => {
                self.read_warning.raise(format_args!("cannot serve blocks to {peer}: {}", store_error_text(&error)));

                // An empty response makes the peer turn to another node.
                if !error.may_be_retried() {
                    self.send_to_peer(peer, BlocksResponse { blocks: Vec::new() });
                }
            }
        }
    }

    /// Starts to read the rest of a request, if only the blocks in `served` fit into the response.
    fn start_read_ahead(&mut self, peer: NodeId, request: BlocksRequest, served: &[SentBlock]) {
        let Some(last_served) = served.last() else { return };
        let from = last_served.height().next();
        if from > request.to {
            return;
        }

        if let Some(blocks) = self.start_read(BlocksRequest { from, ..request }) {
            self.read_ahead = Some(ReadAhead { peer, from, blocks });
        }
    }

    /// Asks Persistence for as many of the blocks as fit into one response. Returns `None` if its mailbox is full.
    fn start_read(&self, request: BlocksRequest) -> Option<oneshot::Receiver<StoredRead>> {
        let (reply_to, blocks) = oneshot::channel();
        let reader = BlocksReader::Stored(reply_to);
        let read = ReadBlocks { request, bytes_max: self.timing.frame_bytes_max, reader };
        self.neighbours.read_blocks(read).then_some(blocks)
    }
}

#[cfg(test)]
mod tests;
