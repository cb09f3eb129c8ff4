//! Changes of the bank in the line of an exported block.
//!
//! Each type here has the fields of one kind of [`Change`], and the ledger's type explains them. Ids of stores are
//! written as hexadecimal texts.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use super::{BlockLine, StoreId};
use crate::ledger::{Addition, Change, Election, Removal, Replacement, Restoration, Supply};
use crate::types::{AccountId, Amount, Hash, Height, Incarnation, NodeId, TransferId};

#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct RestoreLine {
    earlier: Hash,
    fork: Height,
    nodes: BTreeSet<NodeId>,
    voters: BTreeSet<NodeId>,
    horizon: TransferId,
    /// Written like the id of a store, because many programs round long numbers.
    random: StoreId,
}

#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct SupplyLine {
    id: TransferId,
    to: AccountId,
    before: Amount,
    after: Amount,
}

#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct ReplaceLine {
    node: NodeId,
    store: StoreId,
    horizon: TransferId,
    known: BTreeMap<NodeId, StoreId>,
}

#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct AddLine {
    node: NodeId,
    store: StoreId,
    known: BTreeMap<NodeId, StoreId>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    address: Option<String>,
}

#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct VotersLine {
    nodes: BTreeSet<NodeId>,
    known: BTreeMap<NodeId, StoreId>,
}

#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct RemoveLine {
    node: NodeId,
    heir: NodeId,
    horizon: TransferId,
    known: BTreeMap<NodeId, StoreId>,
}

impl BlockLine {
    pub(super) fn set_change(&mut self, change: &Change) {
        match *change {
            Change::Level(level) => self.level = Some(level),
            Change::Replace(Replacement { node, incarnation, horizon, ref known }) => {
                self.replace =
                    Some(ReplaceLine { node, store: StoreId(incarnation), horizon, known: store_ids(known) });
            }
            Change::Add(Addition { node, incarnation, ref known, ref address }) => {
                let known = store_ids(known);
                let address = address.clone();
                self.add = Some(AddLine { node, store: StoreId(incarnation), known, address });
            }
            Change::Voters(Election { ref voters, ref known }) => {
                self.voters = Some(VotersLine { nodes: voters.clone(), known: store_ids(known) });
            }
            Change::Remove(Removal { node, heir, horizon, ref known }) => {
                self.remove = Some(RemoveLine { node, heir, horizon, known: store_ids(known) });
            }
            Change::Restore(ref restoration) => {
                let Restoration { earlier, fork, nodes, voters, horizon, random } = restoration.clone();
                let random = StoreId(Incarnation(random));
                self.restore = Some(RestoreLine { earlier, fork, nodes, voters, horizon, random });
            }
            Change::Unit(unit) => self.unit = Some(unit),
            Change::FurtherUnit(further) => self.further_unit = Some(further),
            Change::Expiry(ref rule) => self.expiry = Some(rule.clone()),
            Change::Supply(Supply { id, to, before, after }) => {
                self.supply = Some(SupplyLine { id, to, before, after })
            }
        }
    }

    pub(super) fn change(&self) -> Result<Option<Change>, String> {
        let replace = |line: &ReplaceLine| Replacement::new(line.node, line.store.0, line.horizon, stores(&line.known));
        let add = |line: &AddLine| Addition::new(line.node, line.store.0, stores(&line.known)).at(line.address.clone());
        let voters = |line: &VotersLine| Election::new(line.nodes.clone(), stores(&line.known));
        let remove = |line: &RemoveLine| Removal::new(line.node, line.heir, line.horizon, stores(&line.known));
        let supply = |line: &SupplyLine| Supply::new(line.id, line.to, [line.before, line.after]);
        let restore = |line: &RestoreLine| {
            let RestoreLine { earlier, fork, horizon, random: StoreId(Incarnation(random)), .. } = *line;
            Restoration { earlier, fork, nodes: line.nodes.clone(), voters: line.voters.clone(), horizon, random }
        };

        let changes = [
            self.restore.as_ref().map(restore).map(Change::Restore),
            self.level.map(Change::Level),
            self.replace.as_ref().map(replace).map(Change::Replace),
            self.add.as_ref().map(add).map(Change::Add),
            self.remove.as_ref().map(remove).map(Change::Remove),
            self.voters.as_ref().map(voters).map(Change::Voters),
            self.unit.map(Change::Unit),
            self.further_unit.map(Change::FurtherUnit),
            self.supply.as_ref().map(supply).map(Change::Supply),
            self.expiry.clone().map(Change::Expiry),
        ];

        let mut changes = changes.into_iter().flatten();
        let Some(change) = changes.next() else { return Ok(None) };
        if changes.next().is_some() {
            return Err(format!("block {} changes two things at once", self.height));
        }
        match self.entries.is_empty() {
            true => Ok(Some(change)),
            false => Err(format!("block {} changes the bank itself, and has entries", self.height)),
        }
    }
}

fn store_ids(stores: &BTreeMap<NodeId, Incarnation>) -> BTreeMap<NodeId, StoreId> {
    stores.iter().map(|(node, store)| (*node, StoreId(*store))).collect()
}

fn stores(ids: &BTreeMap<NodeId, StoreId>) -> BTreeMap<NodeId, Incarnation> {
    ids.iter().map(|(node, id)| (*node, id.0)).collect()
}
