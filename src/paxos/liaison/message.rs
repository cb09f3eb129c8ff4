//! Messages between a shop and a voter. They share a link with those of [`Message`](crate::paxos::Message), and may be
//! lost, late and duplicated like them.
//!
//! A *shop* is a site without a vote. It asks a voter for a *collection*: the first phase of Paxos, which gets the
//! unsettled logs of all nodes for the next block. A voter's *roster* tells the shops which sites are on.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use crate::ledger::{AllowanceNotice, Lack};
use crate::types::{Epoch, Height, NodeId, text};

/// A message between a shop and a voter.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "SCREAMING_SNAKE_CASE")]
pub enum ShopMessage {
    /// From a shop: asks for a collection.
    Settle(Settle),
    /// From a voter: answers SETTLE.
    Settled(Settled),
    /// From a shop: asks to have its log collected on the next beat. There is no answer.
    Routine {},
    /// Asks another site for money.
    Pull(Pull),
    /// Asks for the changes of the roster, unless the sender has its newest version.
    RosterRequest { has: Option<Serial> },
    /// From a voter: the changes of its roster.
    Roster(Roster),
    /// From a voter: the state of the limits that it enforces on this shop.
    Allowance(AllowanceNotice),
}

/// A number that a process counts up. No other process has the same one, not even on another store.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Serial {
    pub epoch: Epoch,
    pub count: u64,
}

/// SETTLE: asks a voter for a collection that begins after this message has arrived.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Settle {
    pub number: Serial,
    /// The sites whose logs are enough besides the sender's. `None` asks for the logs of all nodes.
    pub only: Option<BTreeSet<NodeId>>,
}

/// SETTLED: the collection for a SETTLE has ended.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Settled {
    pub number: Serial,
    /// A chosen height, up to which the chain has all that the collection has settled.
    pub height: Height,
    /// The nodes whose logs were not collected. `None` if no refusal may rest on the collection (R9).
    pub not_heard: Option<BTreeSet<NodeId>>,
}

/// PULL: a shop asks another site for money from its parts of some accounts. A voter passes it on (S5).
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Pull {
    /// The shop that is short of money.
    pub by: NodeId,
    /// The site that has the money.
    pub giver: NodeId,
    /// The accounts that are short of money.
    pub lacks: Vec<Lack>,
}

/// ROSTER: the sites to which a voter has links.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Roster {
    pub version: Serial,
    /// `sites` has the changes after the version with this count. With 0, the roster is complete.
    pub since: u64,
    /// True if the sender and the voters to which it has links are a majority.
    pub has_majority: bool,
    pub sites: BTreeMap<NodeId, SiteState>,
}

/// The state of a site, as a voter knows it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct SiteState {
    pub is_on: bool,
    #[serde(deserialize_with = "text::deserialize_option")]
    pub client_address: Option<String>,
    /// The newest version of the peer protocol that the site speaks.
    pub newest: u32,
}
