//! Queries about a node in this process for monitoring. They can be sent from any thread.

use std::sync::Arc;

use actix::{Addr, Recipient};
use tokio::sync::oneshot;

use super::{Node, NotRunning};
use crate::actors::board::{Board, ReadStatus};
use crate::actors::index::IndexHealth;
use crate::actors::ledger::ReadFloats;
use crate::actors::message::{IsHindered, ReadClock, ReadUnsettled};
use crate::actors::shared::advice::join_reasons;
use crate::actors::shared::counts::Counts;
use crate::ledger::{DebtsPage, Fork};
use crate::service::Service;
use crate::service::listener::{ListenerActor, ReadPlaces};
use crate::types::{Hash, NodeId};
use crate::wire::client::{CallBody, ReplyBody, Status};

/// Sends queries to a node.
#[derive(Clone)]
pub struct Monitor {
    pub(super) service: Service,
    pub(super) counts: Arc<Counts>,
    pub(super) status: Recipient<ReadStatus>,
    /// `None` in a simulation, which has no client port.
    pub(super) listener: Option<Addr<ListenerActor>>,
    pub(super) unsettled: Recipient<ReadUnsettled>,
    pub(super) floats: Recipient<ReadFloats>,
    pub(super) clock: Recipient<ReadClock>,
    pub(super) persistence: Recipient<IsHindered>,
    pub(super) ledger: Recipient<IsHindered>,
    /// `None` if the node keeps no index.
    pub(super) index: Option<IndexHealth>,
}

/// The name for monitors of a node that makes no payments with a reference, because its index is not usable.
pub(crate) const NO_INDEX: &str = "no_index";

/// The name for monitors of a voter that takes no new orders, because it has heard of a restore (B11).
pub(crate) const SUSPENDED_STATE: &str = "suspended";

/// Reasons why a node does not serve all of its customers, although it has caught up.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Hindrance {
    /// The node approves nothing, because its store accepts no writes.
    Store,
    /// The node has given the money of remote parts to other sites, and was not stopped afterwards.
    Drained,
}

impl Hindrance {
    /// All reasons.
    pub const ALL: [Self; 2] = [Self::Store, Self::Drained];

    /// Returns the name for monitors. It differs from the names of [`State`](crate::wire::client::State).
    pub fn name(self) -> &'static str {
        match self {
            Self::Store => "cannot_write",
            Self::Drained => "drained",
        }
    }
}

impl Monitor {
    /// Returns a monitor that knows no client port and no index, and whose counts stay at zero.
    pub(crate) fn new(node: &Node, service: Service, board: &Addr<Board>) -> Self {
        Self {
            service,
            counts: Arc::default(),
            status: board.clone().recipient(),
            listener: None,
            unsettled: node.ledger.clone().recipient(),
            floats: node.ledger.clone().recipient(),
            clock: node.clock(),
            persistence: node.persistence.clone().recipient(),
            ledger: node.ledger.clone().recipient(),
            index: None,
        }
    }

    /// Returns the name of the node.
    pub fn node(&self) -> NodeId {
        self.service.node
    }

    /// Returns the id of the node's bank.
    pub fn cluster(&self) -> Hash {
        self.service.genesis.cluster()
    }

    /// Returns the earlier ids of the node's bank, or `None` until the node has the block that restored it.
    pub fn earlier(&self) -> Option<&[Fork]> {
        self.service.ports.earlier.as_deref()
    }

    /// Returns what the node has done since its monitor was created.
    pub fn counts(&self) -> &Counts {
        &self.counts
    }

    /// Returns the number of duplicate payments that the node has found since it started.
    pub(crate) fn paid_twice(&self) -> u64 {
        self.index.as_ref().map_or(0, IndexHealth::paid_twice)
    }

    /// Returns the node's status without its log and its ballot. Works in every state of the node.
    ///
    /// # Errors
    /// [`NotRunning`] if the node has ended.
    pub async fn status(&self) -> Result<Status, NotRunning> {
        self.status.send(ReadStatus).await.map_err(|_| NotRunning(self.node()))
    }

    /// Returns the complete status, or `None` if the store does not respond.
    pub async fn whole_status(&self) -> Option<Status> {
        let Ok(ReplyBody::Status(status)) = self.service.answer(CallBody::Status).await else { return None };
        let reason = join_reasons([status.reason, self.clock.send(ReadClock).await.unwrap_or_default().trouble]);
        Some(Status { reason, ..status })
    }

    /// Returns what keeps a node in the state `ready` from serving all of its customers.
    pub async fn hindrance(&self) -> Option<Hindrance> {
        if self.persistence.send(IsHindered).await.ok()? {
            return Some(Hindrance::Store);
        }
        self.ledger.send(IsHindered).await.ok()?.then_some(Hindrance::Drained)
    }

    /// Returns the name of the [`Hindrance`], or else [`SUSPENDED_STATE`] or [`NO_INDEX`] if one applies.
    pub(crate) async fn hindrance_name(&self) -> Option<&'static str> {
        match self.hindrance().await {
            Some(hindrance) => Some(hindrance.name()),
            None if self.service.ports.suspension.is_active() => Some(SUSPENDED_STATE),
            None => (!self.index.as_ref()?.is_usable().await).then_some(NO_INDEX),
        }
    }

    pub(crate) fn service(&self) -> &Service {
        &self.service
    }

    /// Adds a shortcut to a connection with `node`. Returns false if that is no connection of this node.
    pub(crate) async fn take_shortcut(self, node: NodeId, shortcut: crate::wire::shortcut::Shortcut) -> bool {
        let Some(listener) = &self.listener else { return false };
        node == self.node() && listener.send(shortcut).await.unwrap_or(false)
    }

    /// Returns the number of connected clients, and its limit.
    pub async fn places(&self) -> Option<(usize, usize)> {
        self.listener.as_ref()?.send(ReadPlaces).await.ok()
    }

    /// Returns the floats of the node, and its other accounts that are owed money. The pages have no rows.
    pub async fn floats(&self) -> Option<Vec<DebtsPage>> {
        let (reply_to, floats) = oneshot::channel();
        self.floats.send(ReadFloats(reply_to)).await.ok()?;
        floats.await.ok()
    }

    /// Returns the sum of the node's unsettled payments in the bank's own unit.
    pub async fn unsettled(&self) -> Option<u128> {
        let (reply_to, sum) = oneshot::channel();
        self.unsettled.send(ReadUnsettled(reply_to)).await.ok()?;
        sum.await.ok()
    }
}
