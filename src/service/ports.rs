//! The interface between a node and the connections of its clients.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use actix::Recipient;

use super::{ChainSearches, GivenUpOrders, OwnClient, SlowOrders};
use crate::actors::board::{LogsSettled, ReadPeerFloats, ReadSiteNews, ReadStatus};
use crate::actors::ledger::{
    AddUnit, CheckExpiryRule, FindAccountOf, ProposeChange, ReadAllowances, ReadDebts, ReadLeftBehind, ReadSchedules,
    SetExpiryRule, SubmitChecked, TurnsAway, UseLevel, UseSearcher,
};
use crate::actors::message::{
    AddConditions, ChangeBank, Collect, FindUse, HaveOtherSites, IsHindered, ReadAccount, ReadBlocks, ReadHead,
    ReadHoldPayers, ReadHoldTrace, ReadHolds, ReadHoldsAfter, ReadListed, ReadLog, ReadMembers, ReadPredecessors,
    ReadReplacements, ReadTrace, ReadWholeBalance, Recall, SearchLog, StopWaiting,
};
use crate::actors::network::{CallShop, ReadNewcomer, ReadSent};
use crate::actors::shared::steady::SteadyClock;
use crate::actors::shared::store_health::StoreHealth;
use crate::actors::shared::suspension::Suspension;
use crate::ledger::{Fork, Genesis};
use crate::types::{Incarnation, NodeId};
use crate::wire::access::BankFacts;
use crate::wire::access::settings::FloatSources;
use crate::wire::reach::ReachSignal;

/// Addresses of the roles (actors) of a node, and its constants.
#[expect(missing_docs, reason = "each field takes the message of its type")]
pub struct ClientPorts {
    pub orders: Recipient<SubmitChecked>,
    pub holds: Recipient<ReadHolds>,
    pub listed: Recipient<ReadListed>,
    pub holds_after: Recipient<ReadHoldsAfter>,
    pub(crate) debts: Recipient<ReadDebts>,
    pub(crate) allowances: Recipient<ReadAllowances>,
    pub(crate) left_behind: Recipient<ReadLeftBehind>,
    pub(crate) schedules: Recipient<ReadSchedules>,
    pub(crate) conditions: Recipient<AddConditions>,
    pub(crate) expiry_rule: Recipient<SetExpiryRule>,
    pub(crate) check_expiry_rule: Recipient<CheckExpiryRule>,
    pub stop_waiting: Recipient<StopWaiting>,
    pub account: Recipient<ReadAccount>,
    pub whole_balance: Recipient<ReadWholeBalance>,
    pub log: Recipient<ReadLog>,
    pub trace: Recipient<ReadTrace>,
    pub(crate) trace_hold: Recipient<ReadHoldTrace>,
    pub(crate) hold_payers: Recipient<ReadHoldPayers>,
    pub(crate) search_log: Recipient<SearchLog>,
    pub(crate) other_sites: Recipient<HaveOtherSites>,
    pub(crate) recall: Recipient<Recall>,
    pub(crate) find_use: Recipient<FindUse>,
    pub(crate) predecessors: Recipient<ReadPredecessors>,
    pub(crate) replacements: Recipient<ReadReplacements>,
    pub(crate) use_searcher: Recipient<UseSearcher>,
    /// Persistence, which knows whether the store accepts writes.
    pub(crate) cannot_write: Recipient<IsHindered>,
    pub(crate) turns_away: Recipient<TurnsAway>,
    pub(crate) store_health: StoreHealth,
    pub(crate) suspension: Suspension,
    pub(crate) reach: Arc<ReachSignal>,
    pub collect: Recipient<Collect>,
    pub change: Recipient<ChangeBank>,
    pub(crate) propose: Recipient<ProposeChange>,
    pub add_unit: Recipient<AddUnit>,
    pub(crate) account_of_unit: Recipient<FindAccountOf>,
    pub use_level: Recipient<UseLevel>,
    /// The facts about the bank with which calls are checked.
    pub ordinary: BankFacts,
    /// The Ledger, which knows the nodes of the bank.
    pub members: Recipient<ReadMembers>,
    /// Incarnation (identity) of the node's own store.
    pub store: Incarnation,
    /// The stores with which peers had connected before this start.
    pub(crate) peer_stores: BTreeMap<NodeId, Incarnation>,
    pub(crate) floats: FloatSources,
    /// The settings of `--overdraft`, for the status.
    pub(crate) overdrafts: Vec<String>,
    pub(crate) peer_floats: Option<Recipient<ReadPeerFloats>>,
    pub(crate) site_news: Option<Recipient<ReadSiteNews>>,
    pub(crate) settled_logs: Option<Recipient<LogsSettled>>,
    /// The earlier cluster ids of the bank (B5). `None` until the node has the block that restored it.
    pub(crate) earlier: Option<Arc<[Fork]>>,
    pub blocks: Recipient<ReadBlocks>,
    pub head: Recipient<ReadHead>,
    pub status: Recipient<ReadStatus>,
    /// The network, if it remembers sent messages.
    pub network: Option<Recipient<ReadSent>>,
    /// The network, if it knows where new nodes accept their peers.
    pub(crate) newcomers: Option<Recipient<ReadNewcomer>>,
    /// The network, if it can ask shops for connections.
    pub(crate) calls: Option<Recipient<CallShop>>,
    /// Empty unless a block has named the voters.
    pub(crate) voters: BTreeSet<NodeId>,
    /// True at a limited site.
    pub(crate) is_limited: bool,
    pub(crate) own_client: Option<Arc<OwnClient>>,
    pub(crate) given_up: GivenUpOrders,
    pub(crate) slow_orders: SlowOrders,
    /// The monotonic clock on which deadlines of payments are measured.
    pub steady: SteadyClock,
}

impl ClientPorts {
    /// Returns the level and the units of the bank, which the Ledger keeps up to date.
    pub(crate) fn facts(&self) -> &BankFacts {
        &self.ordinary
    }
}

/// State that all connections of a node share.
#[derive(Clone)]
pub struct Service {
    /// The node.
    pub node: NodeId,
    /// The genesis of its bank.
    pub genesis: Arc<Genesis>,
    /// The interface to its roles.
    pub ports: Arc<ClientPorts>,
    /// The searches of the chain for an id.
    pub searches: Arc<ChainSearches>,
}
