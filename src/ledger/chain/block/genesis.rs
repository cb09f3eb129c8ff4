//! The genesis that a chain begins with.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, OnceLock};

use serde::{Deserialize, Serialize};

use crate::ledger::chain::accounts::Accounts;
use crate::ledger::chain::totals::Totals;
use crate::ledger::chain::voters::NODES_MAX;
use crate::ledger::entries::level::{
    LEVEL_FIRST, LEVEL_WITH_EXTENDED_NAMES, LEVEL_WITH_EXTENDED_UNITS, LEVEL_WITH_FURTHER_UNITS, LEVEL_WITH_UNIT,
};
use crate::ledger::ignored_in_eq::IgnoredInEq;
use crate::types::{AccountId, Amount, FurtherUnit, Hash, Hasher, NodeId, Unit, UnitTable};

/// The beginning of a bank: its nodes and opening balances. Its hash is the cluster id, until a restore.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(try_from = "GenesisRecord", into = "GenesisRecord")]
pub struct Genesis {
    nodes: BTreeSet<NodeId>,
    /// The opening balances, whose positions are in account order. Clones share them.
    balances: Arc<Accounts<Amount>>,
    /// A copy of `balances` as a map, made when a caller first asks for it. Nodes never do.
    opening: IgnoredInEq<Arc<OnceLock<BTreeMap<AccountId, Amount>>>>,
    has_extended_names: bool,
    totals: Totals,
    id: Hash,
    /// The hash of the last restore block, or else `id`. It is no part of the encoded genesis.
    cluster: Hash,
}

/// Why a bank cannot begin with these nodes and balances.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum GenesisError {
    /// An even number of nodes, or none.
    #[error(
        "a cluster has an odd number of nodes, since an even number tolerates no additional failure; this one has {0}"
    )]
    EvenNodes(usize),
    /// More nodes than the protocol's messages are sized for.
    #[error("a cluster has at most {NODES_MAX} nodes; this one has {0}")]
    TooManyNodes(usize),
    /// An account at a node that is not in the cluster.
    #[error("the account {0} has a home that is not a node of the cluster")]
    UnknownHome(AccountId),
    /// The sum of the opening balances does not fit.
    #[error("the opening balances add up to more than {max}, the maximum", max = u64::MAX)]
    TotalTooLarge,
}

impl Genesis {
    /// Creates the genesis of a bank with an odd number of nodes.
    ///
    /// The sum of all balances must fit an [`Amount`]. Then no later balance can overflow, because transfers only move
    /// money (R12).
    pub fn new(
        nodes: impl IntoIterator<Item = NodeId>,
        opening: impl IntoIterator<Item = (AccountId, Amount)>,
    ) -> Result<Self, GenesisError> {
        Self::with_units(nodes, opening, &UnitTable::default())
    }

    /// Creates the genesis of a bank with these units. The sum of the balances in each must fit an [`Amount`] (U3).
    #[doc(hidden)]
    pub fn with_units(
        nodes: impl IntoIterator<Item = NodeId>,
        opening: impl IntoIterator<Item = (AccountId, Amount)>,
        units: &UnitTable,
    ) -> Result<Self, GenesisError> {
        Self::of_table(nodes.into_iter().collect(), Arc::new(opening.into_iter().collect()), units)
    }

    /// Like [`Genesis::with_units`], for a table whose positions are in account order.
    pub(crate) fn of_table(
        nodes: BTreeSet<NodeId>,
        balances: Arc<Accounts<Amount>>,
        units: &UnitTable,
    ) -> Result<Self, GenesisError> {
        if nodes.len().is_multiple_of(2) {
            return Err(GenesisError::EvenNodes(nodes.len()));
        }
        if nodes.len() > NODES_MAX {
            return Err(GenesisError::TooManyNodes(nodes.len()));
        }
        if let Some(account) = balances.names().find(|account| !nodes.contains(&account.home())) {
            return Err(GenesisError::UnknownHome(account));
        }
        let totals = Totals::add_up(units.sorted(), balances.entries()).ok_or(GenesisError::TotalTooLarge)?;
        let id = Self::hash(&nodes, &balances, totals.units());
        let has_extended_names = balances.names().any(|account| account.is_extended());
        Ok(Self { nodes, balances, opening: IgnoredInEq::default(), has_extended_names, totals, id, cluster: id })
    }

    /// Sets the bank's own unit. Without effect if a further unit has that name.
    #[must_use]
    #[doc(hidden)]
    pub fn in_unit(self, unit: Unit) -> Self {
        let further: Vec<_> = self.totals.further().collect();
        let Ok(totals) = Totals::stated((unit, self.total()), &further) else { return self };
        let id = Self::hash(&self.nodes, &self.balances, totals.units());
        Self { totals, id, cluster: id, ..self }
    }

    /// Creates the genesis of a bank where each node has one account, all with the same opening balance.
    pub fn with_equal_openings(nodes: impl IntoIterator<Item = NodeId>, opening: Amount) -> Result<Self, GenesisError> {
        let nodes: Vec<_> = nodes.into_iter().collect();
        Self::new(nodes.iter().copied(), nodes.iter().map(|node| (AccountId::of_node(*node), opening)))
    }

    /// Returns the nodes, sorted by name.
    pub fn nodes(&self) -> &BTreeSet<NodeId> {
        &self.nodes
    }

    /// Returns the opening balances. From the first call on, an account takes some 100 bytes more.
    pub fn opening(&self) -> &BTreeMap<AccountId, Amount> {
        self.opening.0.get_or_init(|| self.balances_after(None).collect())
    }

    /// Returns the opening balances as a table, whose positions are in account order.
    pub(crate) fn balances(&self) -> &Accounts<Amount> {
        &self.balances
    }

    /// Iterates over the opening balances in account order: all of them, or those after an account.
    pub(crate) fn balances_after(&self, after: Option<AccountId>) -> impl Iterator<Item = (AccountId, Amount)> {
        let first = after.map_or(0, |after| self.balances.count_up_to(after));
        (first..).map_while(|number| self.balances.nth(number)).map(|(account, amount)| (account, *amount))
    }

    /// Returns the sum of all balances in the bank's own unit, which only a block with new money changes (R12).
    #[doc(hidden)]
    pub fn total(&self) -> Amount {
        self.totals.own()
    }

    /// Returns the sum of all balances in each unit.
    #[doc(hidden)]
    pub fn totals(&self) -> &Totals {
        &self.totals
    }

    /// Returns the bank's own unit.
    #[doc(hidden)]
    pub fn unit(&self) -> Unit {
        self.units().own()
    }

    /// Returns all units. The further ones are sorted by their words.
    #[doc(hidden)]
    pub fn units(&self) -> &UnitTable {
        self.totals.units()
    }

    /// Returns the format level that the chain begins with.
    #[doc(hidden)]
    pub fn level(&self) -> u8 {
        match self.units().further() {
            _ if self.units().iter().any(Unit::is_extended) => LEVEL_WITH_EXTENDED_UNITS,
            _ if self.has_extended_names => LEVEL_WITH_EXTENDED_NAMES,
            [] if self.unit().is_none() => LEVEL_FIRST,
            [] => LEVEL_WITH_UNIT,
            _ => LEVEL_WITH_FURTHER_UNITS,
        }
    }

    /// Returns the number of nodes that are a majority.
    #[doc(hidden)]
    pub fn majority(&self) -> usize {
        self.nodes.len() / 2 + 1
    }

    /// Returns the hash of the genesis: the first cluster id, and the parent hash of block 1.
    pub fn id(&self) -> Hash {
        self.id
    }

    /// Returns this genesis for the nodes and stores of the restored bank with the id `cluster` (B2).
    #[must_use]
    #[doc(hidden)]
    pub fn restored_as(&self, cluster: Hash) -> Self {
        Self { cluster, ..self.clone() }
    }

    /// Returns the id by which nodes, stores and clients recognize the bank; see [`Genesis::restored_as`].
    #[doc(hidden)]
    pub fn cluster(&self) -> Hash {
        self.cluster
    }

    fn hash(nodes: &BTreeSet<NodeId>, opening: &Accounts<Amount>, units: &UnitTable) -> Hash {
        let own = units.own();
        let further = units.further();
        let mut hasher = match (own, further) {
            (Unit::NONE, []) => Hasher::new("paxos-banking genesis 1"),
            (_, []) => Hasher::new("paxos-banking genesis 2"),
            _ => Hasher::new("paxos-banking genesis 3"),
        };

        if !own.is_none() || !further.is_empty() {
            own.hash_into(&mut hasher);
        }
        if !further.is_empty() {
            hasher.number(further.len() as u64);
            for unit in further {
                unit.hash_into(&mut hasher);
            }
        }

        hasher.number(nodes.len() as u64);
        for node in nodes {
            hasher.text(node.as_str());
        }

        hasher.number(opening.len() as u64);
        for (account, amount) in opening.entries() {
            account.hash_into(&mut hasher);
            hasher.number(amount.units());
        }
        hasher.finish()
    }

    /// Returns the hash of the state before the first block.
    pub fn state_hash(&self) -> Hash {
        Hasher::new("paxos-banking state 1").hash(&self.id()).finish()
    }
}

#[derive(Serialize, Deserialize)]
struct GenesisRecord {
    nodes: Vec<NodeId>,
    opening: Arc<Accounts<Amount>>,
    #[serde(default, skip_serializing_if = "Unit::is_none")]
    unit: Unit,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    further_units: Vec<FurtherUnit>,
}

impl From<Genesis> for GenesisRecord {
    fn from(genesis: Genesis) -> Self {
        let unit = genesis.unit();
        let further_units = genesis.units().further().to_vec();
        Self { nodes: genesis.nodes.into_iter().collect(), opening: genesis.balances, unit, further_units }
    }
}

impl TryFrom<GenesisRecord> for Genesis {
    type Error = Box<dyn std::error::Error>;

    fn try_from(record: GenesisRecord) -> Result<Self, Self::Error> {
        let units = UnitTable::new(record.unit).with(record.further_units)?;
        Ok(Self::of_table(record.nodes.into_iter().collect(), record.opening, &units)?)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_majority_is_more_than_half_of_the_nodes() {
        for (nodes, majority) in [(1, 1), (3, 2), (5, 3), (15, 8)] {
            let nodes = (0..nodes).map(|node| format!("n{node}").parse().unwrap());
            assert_eq!(Genesis::with_equal_openings(nodes, Amount::new(1)).unwrap().majority(), majority);
        }
    }

    #[test]
    fn the_cluster_id_depends_on_every_node_and_balance() {
        let nodes = |names: &[&str]| names.iter().map(|name| name.parse().unwrap()).collect::<Vec<_>>();
        let genesis = |names: &[&str], opening| Genesis::with_equal_openings(nodes(names), Amount::new(opening));
        let abc = genesis(&["A", "B", "C"], 100).unwrap();
        assert_eq!(abc.id(), genesis(&["C", "A", "B"], 100).unwrap().id(), "the order of the flags is no matter");
        assert_ne!(abc.id(), genesis(&["A", "B", "C"], 101).unwrap().id());
        assert_ne!(abc.id(), genesis(&["A", "B", "D"], 100).unwrap().id());
        assert_eq!(genesis(&["A", "B"], 1), Err(GenesisError::EvenNodes(2)));
        assert_eq!(genesis(&["A", "B", "C"], u64::MAX), Err(GenesisError::TotalTooLarge));
    }
}
