//! The status of a node.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use serde::{Deserialize, Deserializer, Serialize};

use super::access_status::AccessStatus;
use super::last_heard::LastHeard;
use super::members::PeerStatuses;
use super::remarks::Conditions;
use super::welcome::homes;
use crate::ledger::{DueWork, ExpiryRule, SiteAllowance, Totals, Unresolved, Voters};
use crate::types::text;
use crate::types::{AccountId, Amount, Ballot, FurtherUnit, Hash, Height, NodeId, Unit, UnitTable};

/// State of a node. An unknown state of a later version is read as [`State::Zombie`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum State {
    /// The store is new, and not every peer has confirmed it. The node neither votes nor approves (R11).
    Baby,
    /// The node votes and catches up. Clients have to wait.
    Zombie,
    /// The node serves clients.
    Ready,
    /// The node has stopped for good, and only reports its status.
    Stopped,
}

impl State {
    /// Returns the name on the wire and for people.
    pub fn name(self) -> &'static str {
        match self {
            Self::Baby => "baby",
            Self::Zombie => "zombie",
            Self::Ready => "ready",
            Self::Stopped => "stopped",
        }
    }
}

impl<'de> Deserialize<'de> for State {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let name = String::deserialize(deserializer)?;
        let known =
            [Self::Baby, Self::Zombie, Self::Ready, Self::Stopped].into_iter().find(|state| state.name() == name);
        Ok(known.unwrap_or(Self::Zombie))
    }
}

/// Status of a node. What it reports of chain and log is durable there.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Status {
    /// The node.
    pub node: NodeId,
    /// State of the node.
    pub state: State,
    /// Reason why the node has stopped, or cannot work as its state promises.
    #[serde(default, deserialize_with = "text::deserialize_option")]
    pub reason: Option<String>,
    /// Height of its chain.
    pub height: Height,
    /// Hash of its last block.
    pub tip: Hash,
    /// Number of unsettled entries in its log; `None` if the node has stopped.
    pub log: Option<u64>,
    /// Highest ballot that the node has promised.
    pub ballot: Option<Ballot>,
    /// Peers with a working link.
    pub peers_up: BTreeSet<NodeId>,
    /// Location of its data.
    #[serde(deserialize_with = "text::deserialize")]
    pub store: String,
    /// Number of blocks that the node lacks, compared with the longest chain that it knows of.
    pub behind: u64,
    /// All nodes of the bank, each with the address of its client port if that is known.
    #[serde(deserialize_with = "homes")]
    pub homes: BTreeMap<NodeId, Option<String>>,
    /// Version of its program.
    pub program: Option<String>,
    /// Time for new ids, in milliseconds since 1970: the wall clock of the node, or a later time after an answer
    /// `expired`. It never determines an order.
    pub clock_ms: Option<u64>,
    /// Number of synced writes since its store was created.
    pub writes: Option<u64>,
    /// Format levels of the chain and of the nodes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub levels: Option<Levels>,
    /// State of each peer, as this node sees it.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub peers: PeerStatuses,
    /// Heir of each node that has left: the node that serves its customers now.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub heirs: BTreeMap<NodeId, NodeId>,
    /// The node without a vote, if there is one, in a bank without `Status::named_voters`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub voteless: Option<NodeId>,
    /// Access settings of the node.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub access: Option<AccessStatus>,
}

impl Status {
    fn voters(&self) -> Voters {
        self.named_voters().map_or_else(|| Voters::among(self.homes.len(), self.voteless), Voters::named)
    }

    /// Returns the voters, if a block has named them. A node that has stopped for good does not report them.
    pub(crate) fn named_voters(&self) -> Option<&BTreeSet<NodeId>> {
        self.levels.as_ref().map(|levels| &levels.voters).filter(|voters| !voters.is_empty())
    }

    /// Returns true if a node is a shop, that is, a site without a vote.
    #[doc(hidden)]
    pub fn is_shop(&self, node: NodeId) -> bool {
        self.named_voters().is_some_and(|voters| !voters.contains(&node))
    }

    /// Returns true if the node is a limited site.
    #[doc(hidden)]
    pub fn is_limited(&self) -> bool {
        self.access.as_ref().is_some_and(|access| access.limited)
    }

    /// Returns the allowances of a limited site, if this node is a voter.
    pub(crate) fn allowance_of(&self, site: NodeId) -> Option<&SiteAllowance> {
        self.access.as_ref()?.allowances.get(&site)
    }

    /// Returns the other nodes of the bank to which the node has no link.
    pub(crate) fn unlinked_sites(&self) -> BTreeSet<NodeId> {
        let is_other = |site: &NodeId| *site != self.node && !self.heirs.contains_key(site);
        self.homes.keys().copied().filter(|site| is_other(site) && !self.peers_up.contains(site)).collect()
    }

    /// Returns the limited sites whose entries wait for their limits. They are not heard, even with a link.
    pub(crate) fn waiting_sites(&self) -> BTreeSet<NodeId> {
        self.access.as_ref().map_or_default(|access| access.waiting.clone())
    }

    /// Returns the sites whose guesses of the time affect a report of this period (D7).
    pub(crate) fn sites_that_guessed(&self, period_ms: &Range<u64>) -> BTreeSet<NodeId> {
        let Some(access) = &self.access else { return BTreeSet::new() };
        let reported = access.site_news.iter().filter_map(|(site, news)| Some((*site, &news.report.as_ref()?.guesses)));
        let all = reported.chain([(self.node, &access.guesses)]);
        all.filter(|(_, guesses)| guesses.affect(period_ms)).map(|(site, _)| site).collect()
    }

    /// Returns the sites without a vote whose new stores wait to be let in.
    pub(crate) fn waiting_servers(&self) -> impl Iterator<Item = NodeId> {
        let newcomers = self.peers.iter().filter(|(_, peer)| peer.newcomer.is_some()).map(|(site, _)| *site);
        newcomers.filter(|site| self.is_shop(*site) && !self.heirs.contains_key(site))
    }

    /// Returns true if the node's own entries wait for its limits.
    pub(crate) fn has_backlog(&self) -> bool {
        self.access.as_ref().is_some_and(|access| access.waiting.contains(&self.node))
    }

    /// Returns true if the node reaches a majority, and its limits do not hold its entries back.
    pub(crate) fn can_settle(&self) -> bool {
        !self.has_backlog() && self.reaches_majority()
    }

    /// Returns true if the node and its connected peers include a majority of the voters.
    pub(crate) fn reaches_majority(&self) -> bool {
        self.are_a_majority(self.peers_up.iter().chain([&self.node]))
    }

    /// Returns the last contact with a peer to which the node has no link, if it remembers any.
    pub(crate) fn last_heard(&self, peer: NodeId) -> Option<LastHeard> {
        self.peers.get(&peer)?.last_heard
    }

    /// Returns how many nodes must take part in a settlement.
    #[doc(hidden)]
    pub fn majority(&self) -> usize {
        self.voters().majority()
    }

    /// Returns true if these nodes are enough for a settlement.
    pub(crate) fn are_a_majority<'a>(&self, nodes: impl IntoIterator<Item = &'a NodeId>) -> bool {
        let there: BTreeSet<_> = nodes.into_iter().collect();
        self.voters().are_enough(self.homes.keys().filter(|node| there.contains(node)))
    }
}

/// Format levels, units, totals and voters of the bank.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Levels {
    /// The format level of the chain.
    pub chain: u8,
    /// The newest format level that this node and each peer can read. For a peer that is not connected, the level that
    /// it reported last, and at least the baseline.
    pub read: BTreeMap<NodeId, u8>,
    /// Level up to which the node raises the chain by itself; 0 if only an operator raises it.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub rises_to: u8,
    /// The bank's own unit.
    #[serde(default, skip_serializing_if = "Unit::is_none")]
    pub unit: Unit,
    /// Sum of all balances in that unit.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub total: Option<Amount>,
    /// The further units, each with the sum of its balances if the client may know that.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub further_units: Vec<(FurtherUnit, Option<Amount>)>,
    /// The accounts out of which the node advances money, as far as the client may read them.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub floats: Vec<AccountId>,
    /// The node's settings of `--overdraft`. `None` if it does not report them, or if the client may not read all accounts.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) overdrafts: Option<Vec<String>>,
    /// The voters. Empty unless a block has named them.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub voters: BTreeSet<NodeId>,
    /// The rules for accounts that can expire.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub expiry_rules: Vec<ExpiryRule>,
    /// The sweeps and refills that the node has to make.
    #[serde(default, skip_serializing_if = "DueWork::is_empty")]
    pub due: DueWork,
    /// True if the bank has a rule for packs, or a pack account.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) has_packs: bool,
    #[serde(default, skip_serializing_if = "Unresolved::is_empty")]
    pub(crate) unresolved: Unresolved,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) conditions: Option<Conditions>,
    /// The time before which the node's chain has all entries of a site, for each site where that is known (V11).
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub(crate) settled_before_ms: BTreeMap<NodeId, u64>,
}

#[expect(clippy::trivially_copy_pass_by_ref, reason = "serde asks with a reference")]
fn is_zero(level: &u8) -> bool {
    *level == 0
}

impl Levels {
    /// Returns the levels of a chain with this format level.
    pub fn new(chain: u8, read: BTreeMap<NodeId, u8>) -> Self {
        Self {
            chain,
            read,
            rises_to: 0,
            unit: Unit::NONE,
            total: None,
            further_units: Vec::new(),
            floats: Vec::new(),
            overdrafts: None,
            voters: BTreeSet::new(),
            expiry_rules: Vec::new(),
            due: DueWork::default(),
            has_packs: false,
            unresolved: Unresolved::default(),
            conditions: None,
            settled_before_ms: BTreeMap::new(),
        }
    }

    /// Sets the units and their totals.
    pub fn set_totals(&mut self, totals: &Totals) {
        self.unit = totals.units().own();
        self.total = Some(totals.own());
        self.further_units = totals.further().map(|(further, total)| (further, Some(total))).collect();
    }

    /// Returns all units of the bank.
    pub fn units(&self) -> UnitTable {
        let further = self.further_units.iter().map(|(further, _)| *further);
        UnitTable::new(self.unit).with(further).unwrap_or(UnitTable::new(self.unit))
    }

    /// Returns the sum of all balances in the unit of an account.
    pub fn total_for(&self, account: AccountId) -> Option<Amount> {
        let further = self.further_units.iter().find(|(further, _)| further.covers(account));
        further.map_or(self.total, |(_, total)| *total)
    }

    /// Returns true if the chain has this level, or gets it at the first use of a feature.
    pub fn may_hold(&self, level: u8) -> bool {
        self.chain.max(self.rises_to) >= level
    }
}
