//! The Board: keeps the last known state of the node, and returns its status, also after its roles have stopped. It
//! waits on no other actor.
//!
//! - [`Board`] takes the node's [events](super::message::NodeEvent), and [`PeerTrouble`] and [`StoreShown`] from the
//!   network.
//! - [`ReadStatus`] returns the status, and [`HadLink`] whether a peer was ever connected.
//! - [`WhenHalted`] and [`Serve`] subscribe to the node's halt.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use actix::{Actor, Context, Handler, Message as ActixMessage, Recipient};
use tokio::sync::oneshot;
use tokio::time::Instant;

pub(crate) use absences::{
    Absences, FloatsHeard, LimitsKnown, LogsSettled, ReadPeerFloats, ReadSiteNews, SiteClosed, SiteEvent,
};
use backups::BackupDeadlines;
pub(crate) use claims::ChainClaim;
use claims::Claims;
use replays::Replays;
pub(crate) use replays::{ReplaysKnown, WhenReplaysKnown};
pub(crate) use room::Room;
pub(crate) use shops::{BankGrown, Relayed, WhenGrown};
pub(crate) use status::{LossWarning, Remark};
pub(crate) use stores::ReturnShown;
pub use stores::StoreShown;
use stores::Stores;
pub(crate) use time::{TimeKeeper, TimeKnown};

use super::index::IndexHealth;
use super::message::Applied;
use super::shared::suspension::Suspension;
use super::shared::time_left::BlockProgress;
use crate::ledger::Totals;
use crate::ledger::effect::HaltReason;
use crate::paxos::liaison::SiteState;
use crate::store::id_ranges::SharedIdRanges;
use crate::types::text::brief;
use crate::types::{AccountId, Hash, Height, NodeId};
use crate::wire::access::Access;
use crate::wire::client::{PeerStatuses, State, Status};

mod absences;
mod backups;
mod claims;
mod events;
mod replays;
mod room;
mod shops;
mod status;
mod stores;
mod time;

/// Asks for the node's status as the Board knows it, without log and ballot.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ActixMessage)]
#[rtype(result = "Status")]
pub struct ReadStatus;

/// Asks for a notice when the node stops for good, or at once if it has.
#[derive(Debug, ActixMessage)]
#[rtype(result = "()")]
pub struct WhenHalted(pub oneshot::Sender<HaltReason>);

/// Asks if this process ever had a link to this peer.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ActixMessage)]
#[rtype(result = "bool")]
pub struct HadLink(pub NodeId);

/// Tells the actors that serve clients that the node has stopped for good.
#[derive(Clone, Debug, PartialEq, Eq, ActixMessage)]
#[rtype(result = "()")]
pub struct Halted(pub HaltReason);

/// Tells why a peer cannot be reached, or that its connection works again.
#[derive(Clone, Debug, PartialEq, Eq, ActixMessage)]
#[rtype(result = "()")]
pub struct PeerTrouble {
    /// The peer.
    pub peer: NodeId,
    /// The problem in words. `None` if the connection works.
    pub what: Option<String>,
}

/// The nodes and the money of the bank at the start of this node, and the peers that it dials.
#[derive(Clone, Debug, PartialEq, Eq, ActixMessage)]
#[rtype(result = "()")]
pub(crate) struct BankSummary {
    pub(crate) nodes: BTreeSet<NodeId>,
    pub(crate) dials: BTreeSet<NodeId>,
    /// The node without a vote (R17).
    pub(crate) voteless: Option<NodeId>,
    /// The voters. Empty unless a block has named them (V1).
    pub(crate) voters: BTreeSet<NodeId>,
    /// The addresses of nodes that the chain has (V6).
    pub(crate) addresses: BTreeMap<NodeId, String>,
    /// False if this node has not been added yet.
    pub(crate) has_joined: bool,
    /// The voters are named, and this node is among founders that would begin the bank without its other sites (V7).
    pub(crate) founds_alone: bool,
    /// The nodes that were added, in this order.
    pub(crate) added: Vec<NodeId>,
    /// For each node that has left, its heir: the node that took over its accounts.
    pub(crate) heirs: BTreeMap<NodeId, NodeId>,
    /// The height of the last block that changed the nodes.
    pub(crate) changed: Height,
    /// The units, and how much there is of each.
    pub(crate) money: Totals,
    /// The newest version of the protocol that each peer spoke when it was last connected.
    pub(crate) newest: BTreeMap<NodeId, u32>,
    /// Each replaced part with its successor.
    pub(crate) replacements: Arc<[(AccountId, AccountId)]>,
}

impl Handler<BankSummary> for Board {
    type Result = ();

    fn handle(&mut self, summary: BankSummary, _: &mut Context<Self>) {
        let BankSummary { nodes, dials, voteless, voters, founds_alone, heirs, money, newest, .. } = summary;
        self.founds_alone = founds_alone;
        self.voters = voters;
        for (node, newest) in newest {
            self.peer_versions.entry(node).or_insert(newest);
        }
        self.dials = dials;
        self.status.voteless = voteless;
        self.money = Some(money);
        self.status.homes.retain(|node, _| !heirs.contains_key(node) || *node == self.status.node);
        self.down_since.retain(|node, _| !heirs.contains_key(node));
        self.status.heirs = heirs;
        for node in nodes.into_iter().filter(|node| *node != self.status.node) {
            self.status.homes.entry(node).or_default();
            if !self.status.peers_up.contains(&node) {
                self.down_since.entry(node).or_insert_with(Instant::now);
            }
        }
    }
}

/// The longest problem that is shown for a peer.
const TROUBLE_MAX: usize = 240;
/// The mailbox has room for the events of many rounds.
const MAILBOX: usize = 4_096;

/// The Board of one node.
pub struct Board {
    status: Status,
    /// The greatest height that each peer has reported, to tell how far this node is behind.
    heights: BTreeMap<NodeId, Height>,
    /// The greatest height that a voter has reported.
    voters_height: Height,
    /// Set while the node is far behind the voters.
    fetching: Option<BlockProgress>,
    /// The newest version of the protocol that each peer speaks, or spoke when it was last connected.
    peer_versions: BTreeMap<NodeId, u32>,
    /// The peers that have confirmed that they know this node.
    confirmed_by: BTreeSet<NodeId>,
    /// Why each peer cannot be reached, as the network has last reported it.
    troubles: BTreeMap<NodeId, String>,
    /// The peers to which this process ever had a link.
    linked: BTreeSet<NodeId>,
    /// The peers to which it has one now.
    links_up: BTreeSet<NodeId>,
    /// The sites that a voter has described to this shop, each with that voter.
    relayed: BTreeMap<NodeId, (NodeId, SiteState)>,
    grown: Option<Recipient<BankGrown>>,
    /// The time since which each other peer has no link.
    down_since: BTreeMap<NodeId, Instant>,
    /// The peers that this node dials. The others dial it.
    dials: BTreeSet<NodeId>,
    stores: Stores,
    absences: Option<Absences>,
    backup_deadlines: BackupDeadlines,
    time: TimeKeeper,
    /// The sites whose entries wait for their limits (T7).
    waiting_sites: BTreeSet<NodeId>,
    halted: Option<HaltReason>,
    suspension: Suspension,
    /// The client addresses of the nodes that know this node with another store.
    witnesses: BTreeMap<NodeId, String>,
    remark: Remark,
    /// See [`LossWarning`].
    loss_warning: Option<String>,
    claims: Claims,
    replays: Replays,
    /// Senders of `WhenHalted` that wait for the halt.
    waiting: Vec<oneshot::Sender<HaltReason>>,
    listener: Option<Recipient<Halted>>,
    /// The role that writes the index.
    indexes: Option<Recipient<Applied>>,
    index_health: Option<IndexHealth>,
    /// Advice for the operator, if the node has found no place for an index.
    missing_index: Option<String>,
    id_ranges: SharedIdRanges,
    /// Credentials to check others.
    access: Option<Access>,
    /// Other machines can reach the node's ports.
    is_reachable: bool,
    /// The address at which this node accepts peers. Operators give it to the others.
    peers_at: Option<String>,
    /// The node is in the genesis.
    is_founder: bool,
    /// The node's settings name no peer, so with an empty store it would begin a new bank.
    begins_alone: bool,
    /// Only a block admits an empty store of this node (V7).
    no_new_bank: bool,
    /// The founders, if a section for any other site in the access file implies `no_new_bank` at the next start.
    guarded_founders: Option<BTreeSet<NodeId>>,
    /// The voters. Empty unless a block has named them.
    voters: BTreeSet<NodeId>,
    /// See [`BankSummary::founds_alone`].
    founds_alone: bool,
    /// The free space on the disk of the store, for warnings.
    room: Room,
    /// The units, and how much there is of each.
    money: Option<Totals>,
}

impl Board {
    /// The Board of `node`, one of `nodes`, whose store is called `store` and which serves clients at `client_address`.
    pub fn new(node: NodeId, nodes: &BTreeSet<NodeId>, store: String, client_address: Option<String>) -> Self {
        let mut homes: BTreeMap<_, _> = nodes.iter().map(|node| (*node, None)).collect();
        homes.insert(node, client_address);
        let status = Status {
            node,
            state: State::Baby,
            reason: None,
            height: Height(0),
            tip: Hash::ZERO,
            log: None,
            ballot: None,
            peers_up: BTreeSet::new(),
            store,
            behind: 0,
            homes,
            program: Some(env!("CARGO_PKG_VERSION").to_owned()),
            // The connection that sends the status adds it.
            clock_ms: None,
            writes: None,
            levels: None,
            peers: PeerStatuses::new(),
            heirs: BTreeMap::new(),
            voteless: None,
            access: None,
        };

        let now = Instant::now();
        let down_since = nodes.iter().filter(|peer| **peer != node).map(|peer| (*peer, now)).collect();
        let dials = nodes.iter().filter(|peer| **peer > node).copied().collect();

        Self {
            status,
            heights: BTreeMap::new(),
            voters_height: Height(0),
            fetching: None,
            peer_versions: BTreeMap::new(),
            confirmed_by: BTreeSet::new(),
            troubles: BTreeMap::new(),
            linked: BTreeSet::new(),
            links_up: BTreeSet::new(),
            relayed: BTreeMap::new(),
            grown: None,
            down_since,
            dials,
            stores: Stores::default(),
            absences: None,
            backup_deadlines: BackupDeadlines::default(),
            time: TimeKeeper::default(),
            waiting_sites: BTreeSet::new(),
            halted: None,
            suspension: Suspension::default(),
            witnesses: BTreeMap::new(),
            remark: Remark::Done,
            loss_warning: None,
            claims: Claims::default(),
            replays: Replays::default(),
            waiting: Vec::new(),
            listener: None,
            indexes: None,
            index_health: None,
            missing_index: None,
            id_ranges: SharedIdRanges::default(),
            access: None,
            is_reachable: false,
            peers_at: None,
            is_founder: nodes.contains(&node),
            begins_alone: false,
            no_new_bank: false,
            guarded_founders: None,
            voters: BTreeSet::new(),
            founds_alone: false,
            room: Room::default(),
            money: None,
        }
    }

    /// Sets the address at which the node accepts peers, for the settings of the others. `begins_alone`
    /// says that the node's own settings name no other node, so that it would begin a new bank with an empty store.
    #[must_use]
    pub(crate) fn with_settings(self, peers_at: Option<String>, begins_alone: bool) -> Self {
        Self { peers_at, begins_alone, ..self }
    }

    /// Sets whether only a block admits an empty store of this node.
    #[must_use]
    pub(crate) fn with_no_new_bank(self, no_new_bank: bool, guarded_founders: Option<BTreeSet<NodeId>>) -> Self {
        Self { no_new_bank, guarded_founders, ..self }
    }

    /// Adds a warning to the status if the disk or the memory of the store fills up.
    #[must_use]
    pub(crate) fn with_room(self, room: Room) -> Self {
        Self { room, ..self }
    }

    /// Adds a warning to the status if the node has no index.
    #[must_use]
    pub(crate) fn with_missing_index(self, missing_index: Option<String>) -> Self {
        Self { missing_index, ..self }
    }

    /// Sets the credentials to check others, and if other machines can reach the node's ports.
    #[must_use]
    pub fn with_access(self, access: Option<Access>, is_reachable: bool) -> Self {
        Self { access, is_reachable, ..self }
    }

    /// Sends each applied block to the role that writes the index. The status reports if the index is not usable.
    #[must_use]
    pub(crate) fn indexed_by(self, indexes: Option<Recipient<Applied>>, index_health: Option<IndexHealth>) -> Self {
        Self { indexes, index_health, ..self }
    }

    /// Makes the status report if the node is suspended (B11).
    #[must_use]
    pub(crate) fn with_suspension(self, suspension: Suspension) -> Self {
        Self { suspension, ..self }
    }

    /// Adds each applied block to the ranges by which searches find an id.
    #[must_use]
    pub(crate) fn with_id_ranges(self, id_ranges: SharedIdRanges) -> Self {
        Self { id_ranges, ..self }
    }
}

impl Actor for Board {
    type Context = Context<Self>;

    fn started(&mut self, ctx: &mut Context<Self>) {
        ctx.set_mailbox_capacity(MAILBOX);
    }
}

impl Handler<PeerTrouble> for Board {
    type Result = ();

    fn handle(&mut self, PeerTrouble { peer, what }: PeerTrouble, _: &mut Context<Self>) {
        match what {
            Some(what) => drop(self.troubles.insert(peer, brief(&what, TROUBLE_MAX))),
            None => drop(self.troubles.remove(&peer)),
        }
    }
}

impl Handler<StoreShown> for Board {
    type Result = ();

    fn handle(&mut self, shown: StoreShown, _: &mut Context<Self>) {
        if self.stores.ends_return(shown) {
            self.replays.unreported.insert(shown.peer);
            self.announce_replays();
        }
        self.stores.record(shown, self.status.peers_up.contains(&shown.peer));
    }
}

impl Handler<ReturnShown> for Board {
    type Result = ();

    fn handle(&mut self, shown: ReturnShown, _: &mut Context<Self>) {
        self.stores.record_return(shown, self.status.peers_up.contains(&shown.0));
    }
}

impl Handler<WhenHalted> for Board {
    type Result = ();

    fn handle(&mut self, WhenHalted(reply_to): WhenHalted, _: &mut Context<Self>) {
        match &self.halted {
            Some(reason) => drop(reply_to.send(reason.clone())),
            None => self.waiting.push(reply_to),
        }
    }
}

impl Handler<HadLink> for Board {
    type Result = bool;

    fn handle(&mut self, HadLink(peer): HadLink, _: &mut Context<Self>) -> bool {
        self.linked.contains(&peer)
    }
}

/// Sets the actor that serves clients. It is informed when the node stops.
#[derive(ActixMessage)]
#[rtype(result = "()")]
pub struct Serve(pub Recipient<Halted>);

impl Handler<Serve> for Board {
    type Result = ();

    fn handle(&mut self, Serve(listener): Serve, _: &mut Context<Self>) {
        if let Some(reason) = &self.halted {
            listener.do_send(Halted(reason.clone()));
        }
        self.listener = Some(listener);
    }
}

#[cfg(test)]
mod tests;
