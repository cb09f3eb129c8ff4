//! Lines of an exported chain as JSON, and their conversion from and to blocks.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use super::fields::ActionFields;
use crate::ledger::level::{LEVELS, versions_of};
use crate::ledger::{
    AccountState, Addition, Block, BlockError, Change, DebtMark, Details, Election, Entry, Extras, Genesis,
    LEVEL_NEWEST, Operation, OrderKey, ReferenceKind, Removal, Replacement, Restoration, Run, Supply,
};
use crate::types::{
    AccountId, Amount, FurtherUnit, Hash, Height, Incarnation, NodeId, Seq, TransferId, Unit, UnitTable,
};

/// The newest format of an export. [`LEVELS`] lists all.
pub(crate) const NEWEST: u32 = versions_of(LEVEL_NEWEST).growing_export;

#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct GenesisLine {
    format: u32,
    cluster: Hash,
    /// Number of blocks in the file, so that a cut file is not taken for a shorter chain. `None` if the file grows.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) height: Option<Height>,
    nodes: Vec<NodeId>,
    opening: BTreeMap<AccountId, Amount>,
    #[serde(default, skip_serializing_if = "Unit::is_none")]
    unit: Unit,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    further_units: Vec<FurtherUnit>,
}

/// A block as `paxbank chain` shows it, with the hash of the state, which is needed to compute the hash of the block.
#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct BlockLine {
    height: Height,
    hash: Hash,
    parent: Hash,
    state: Hash,
    /// New format level of the chain.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    level: Option<u8>,
    /// Node that continues with a new store.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    replace: Option<ReplaceLine>,
    /// Node that joins the bank.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    add: Option<AddLine>,
    /// Node that leaves the bank.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    remove: Option<RemoveLine>,
    /// The new voters.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    voters: Option<VotersLine>,
    /// End of all stores of a lost bank.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    restore: Option<RestoreLine>,
    /// New unit of the bank.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    unit: Option<Unit>,
    /// New unit besides the bank's own.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    further_unit: Option<FurtherUnit>,
    /// Creation of money.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    supply: Option<SupplyLine>,
    entries: Vec<EntryLine>,
}

#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct RestoreLine {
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
struct SupplyLine {
    id: TransferId,
    to: AccountId,
    before: Amount,
    after: Amount,
}

#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct ReplaceLine {
    node: NodeId,
    store: StoreId,
    horizon: TransferId,
    known: BTreeMap<NodeId, StoreId>,
}

#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct AddLine {
    node: NodeId,
    store: StoreId,
    known: BTreeMap<NodeId, StoreId>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    address: Option<String>,
}

#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct VotersLine {
    nodes: BTreeSet<NodeId>,
    known: BTreeMap<NodeId, StoreId>,
}

#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct RemoveLine {
    node: NodeId,
    heir: NodeId,
    horizon: TransferId,
    known: BTreeMap<NodeId, StoreId>,
}

#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct EntryLine {
    origin: NodeId,
    seq: Seq,
    id: TransferId,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    from: Option<AccountId>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    to: Option<AccountId>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    amount: Option<Amount>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    open: Option<AccountId>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    time_ms: Option<u64>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    reference: Option<Box<str>>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    note: Option<Box<str>>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    refund_of: Option<TransferId>,
    /// Amount of a hold, which replaces `amount`. 0 if the entry ends a hold.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    hold: Option<Amount>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    until_ms: Option<u64>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    from_hold: Option<TransferId>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    together: Option<u32>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    debt: Option<DebtMark>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    replaces: Option<Box<AccountId>>,
    #[serde(default, skip_serializing_if = "ReferenceKind::is_payment")]
    reference_kind: ReferenceKind,
    /// Written like the ids of stores, because many programs round long numbers.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    order_key: Option<[StoreId; 2]>,
    /// An account and its new state.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    set: Option<(AccountId, AccountState)>,
}

/// Returns the first line of a file with the chain up to `height`. `level` is the format level of the chain at that
/// height.
pub(crate) fn genesis_line(genesis: &Genesis, height: Height, level: u8) -> String {
    text(&GenesisLine::new(genesis, versions_of(level).export, Some(height)))
}

fn growing(genesis: &Genesis) -> u32 {
    versions_of(genesis.level()).growing_export
}

/// Returns the first bytes of a file that grows with the chain.
pub(crate) fn growing_header(genesis: &Genesis) -> String {
    format!("{{\"format\":{},", growing(genesis))
}

/// Returns the first line of a file that grows with the chain.
pub(crate) fn growing_line(genesis: &Genesis) -> String {
    text(&GenesisLine::new(genesis, growing(genesis), None))
}

/// Returns the line of a block.
pub(crate) fn block_line(block: &Block) -> String {
    let entries = block.entries().map(|(entry, time_ms, details)| EntryLine::of(&entry, time_ms, details)).collect();
    let (height, hash, parent, state) = (block.height(), block.hash(), block.parent(), block.state());
    let (level, replace, add, remove, voters, unit, further_unit, supply) = Default::default();
    let mut line = BlockLine {
        height,
        hash,
        parent,
        state,
        level,
        replace,
        add,
        remove,
        voters,
        restore: None,
        unit,
        further_unit,
        supply,
        entries,
    };
    if let Some(change) = block.change() {
        line.set_change(change);
    }
    text(&line)
}

fn text(line: &impl Serialize) -> String {
    serde_json::to_string(line).expect("these lines have texts for names, and no value that can fail")
}

impl GenesisLine {
    fn new(genesis: &Genesis, format: u32, height: Option<Height>) -> Self {
        let (cluster, nodes) = (genesis.id(), genesis.nodes().iter().copied().collect());
        let (unit, further_units) = (genesis.unit(), genesis.units().further().to_vec());
        Self { format, cluster, height, nodes, opening: genesis.balances_after(None).collect(), unit, further_units }
    }

    /// Converts the line to a genesis. Fails if its hash differs from the id in the line.
    pub(crate) fn genesis(self) -> Result<Genesis, String> {
        if LEVELS.iter().any(|level| level.growing_export == self.format) == self.height.is_some() {
            return Err("the number of blocks is missing, or is given in a file that grows".to_owned());
        }
        let units = UnitTable::new(self.unit).with(self.further_units).map_err(|error| error.to_string())?;
        let genesis = Genesis::with_units(self.nodes, self.opening, &units).map_err(|error| error.to_string())?;
        if genesis.id() != self.cluster {
            return Err(format!("it names the bank {}, its nodes and balances make {}", self.cluster, genesis.id()));
        }
        Ok(genesis)
    }
}

impl EntryLine {
    fn of(entry: &Entry, time_ms: Option<u64>, details: Option<&Details>) -> Self {
        let Entry { origin, seq, operation: Operation { id, action } } = *entry;
        let ActionFields { from, to, amount, open, hold, set } = (&action).into();
        let Details {
            reference,
            note,
            refund_of,
            until_ms,
            from_hold,
            together,
            debt,
            replaces,
            reference_kind,
            order_key,
        } = details.cloned().unwrap_or_default();
        let together = (together > 0).then_some(together);
        Self {
            origin,
            seq,
            id,
            from,
            to,
            amount,
            open,
            time_ms,
            reference,
            note,
            refund_of,
            hold,
            until_ms,
            from_hold,
            together,
            debt,
            replaces,
            reference_kind,
            order_key: order_key.map(|OrderKey(key, legs)| [key, legs].map(|hash| StoreId(Incarnation(hash)))),
            set,
        }
    }

    fn details(&self) -> Result<Details, String> {
        let [reference, note] = [&self.reference, &self.note].map(|text| text.as_deref().unwrap_or_default());
        let details = Details::as_stored(reference, note, self.refund_of).map_err(|error| error.to_string())?;
        let together = self.together.unwrap_or_default();
        if self.debt.is_some() && self.replaces.is_some() {
            return Err("an entry has `debt` or `replaces`, and not both".to_owned());
        }
        let (debt, replaces) = (self.debt, self.replaces.clone());
        if reference.is_empty() && !self.reference_kind.is_payment() {
            return Err("an entry has `reference_kind` without a `reference`".to_owned());
        }
        let order_key = self.order_key.map(|[StoreId(key), StoreId(legs)]| OrderKey(key.0, legs.0));
        let details = Details { order_key, ..details.naming(self.reference_kind) };
        Ok(Details { until_ms: self.until_ms, from_hold: self.from_hold, together, debt, replaces, ..details })
    }

    fn operation(&self) -> Result<Operation, String> {
        let Self { origin, seq, id, from, to, amount, open, hold, set, .. } = *self;
        let fields = ActionFields { from, to, amount, open, hold, set };
        // No hash would cover a further field.
        let action = fields.action().filter(|action| ActionFields::from(action) == fields);
        action.map(|action| Operation { id, action }).ok_or_else(|| {
            format!(
                "entry {origin}:{seq} is none of these: a transfer (from, to, amount), a hold (from, to, hold), an \
                 opening (open), a state (set)"
            )
        })
    }
}

/// The id of a store, in hexadecimal digits.
#[derive(Clone, Copy, Serialize, Deserialize)]
#[serde(into = "String", try_from = "String")]
struct StoreId(Incarnation);

impl From<StoreId> for String {
    fn from(store: StoreId) -> Self {
        store.0.to_string()
    }
}

impl TryFrom<String> for StoreId {
    type Error = String;

    fn try_from(text: String) -> Result<Self, String> {
        u64::from_str_radix(&text, 16)
            .map(|bits| Self(Incarnation(bits)))
            .map_err(|_| format!("{text:?} is not the id of a store"))
    }
}

fn store_ids(stores: &BTreeMap<NodeId, Incarnation>) -> BTreeMap<NodeId, StoreId> {
    stores.iter().map(|(node, store)| (*node, StoreId(*store))).collect()
}

fn stores(ids: &BTreeMap<NodeId, StoreId>) -> BTreeMap<NodeId, Incarnation> {
    ids.iter().map(|(node, id)| (*node, id.0)).collect()
}

impl BlockLine {
    fn set_change(&mut self, change: &Change) {
        match *change {
            Change::Level(level) => self.level = Some(level),
            Change::Replace(Replacement { node, incarnation, horizon, ref known }) => {
                self.replace =
                    Some(ReplaceLine { node, store: StoreId(incarnation), horizon, known: store_ids(known) });
            }
            Change::Add(Addition { node, incarnation, ref known, ref address }) => {
                let (known, address) = (store_ids(known), address.clone());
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
            Change::Supply(Supply { id, to, before, after }) => {
                self.supply = Some(SupplyLine { id, to, before, after })
            }
        }
    }

    fn change(&self) -> Result<Option<Change>, String> {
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

    /// Converts the line to a block. Fails if the computed hash differs from the hash in the line.
    pub(crate) fn block(self) -> Result<Block, String> {
        if let Some(change) = self.change()? {
            return self.checked(Block::of_change(self.height, self.parent, self.state, change));
        }
        let (mut runs, mut extras) = (Vec::<Run>::new(), Vec::<Extras>::new());
        for entry in &self.entries {
            let (origin, seq, operation) = (entry.origin, entry.seq, entry.operation()?);
            match runs.last_mut().filter(|run| run.origin == origin) {
                Some(run) if seq.0.checked_sub(run.first.0) == Some(run.operations.len() as u64) => {
                    run.operations.push(operation);
                }
                Some(_) => return Err(format!("entry {origin}:{seq} does not directly follow the previous entry")),
                None => {
                    runs.push(Run { origin, first: seq, operations: vec![operation] });
                    extras.push(Extras::default());
                }
            }
            if let (Some(run), Some(extras)) = (runs.last(), extras.last_mut()) {
                extras.push(run.operations.len() - 1, 1, entry.time_ms.unwrap_or_default());
                extras.put(seq, entry.details()?);
            }
        }
        self.checked(Block::with_extras(self.height, self.parent, self.state, runs, extras))
    }

    /// Returns the block if it has the hash in the line.
    fn checked(&self, block: Result<Block, BlockError>) -> Result<Block, String> {
        let block = block.map_err(|error| error.to_string())?;
        if block.hash() != self.hash {
            return Err(format!(
                "block {} carries the hash {}, its content has {}",
                self.height,
                self.hash,
                block.hash()
            ));
        }
        Ok(block)
    }
}
