//! The JSON forms of blocks, and of the entries of blocks and logs.

use serde::Serialize;

use super::fields::{ActionFields, DetailsJson, TermsJson};
use super::parties::PartiesJson;
use super::{Digits, FurtherUnitJson, RuleJson, UnitJson};
use crate::ledger::{self, Change, Details, Genesis, Operation};
use crate::types::{AccountId, Amount, Hash, Height, NodeId, Seq, TransferId, UnitTable};

/// An entry of a log or a block: a payment, a hold, the opening of an account, or a change of its state.
#[derive(Clone, Debug, Serialize)]
#[cfg_attr(feature = "http", derive(utoipa::ToSchema), schema(as = Entry))]
pub(crate) struct EntryJson {
    /// The node that approved the entry.
    pub(crate) origin: NodeId,
    /// Number of the entry at that node.
    pub(crate) seq: Seq,
    /// Id of the request.
    pub(crate) id: TransferId,
    /// The account that pays.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) from: Option<AccountId>,
    /// The account that is paid.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) to: Option<AccountId>,
    #[serde(flatten)]
    parties: PartiesJson,
    /// The amount of a payment.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) amount: Option<Amount>,
    /// `amount` as a text.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) amount_text: Option<Digits>,
    /// The account that is opened.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) open: Option<AccountId>,
    /// Time of approval, in milliseconds since 1970.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) time_ms: Option<u64>,
    #[serde(flatten)]
    details: DetailsJson,
    /// Fields of holds, of groups of payments, and of changes of an account's state.
    #[serde(flatten)]
    terms: TermsJson,
}

impl EntryJson {
    pub(crate) fn new(
        entry: &ledger::Entry,
        time_ms: Option<u64>,
        details: Option<&Details>,
        units: &UnitTable,
    ) -> Self {
        let ledger::Entry { origin, seq, operation: Operation { id, action } } = *entry;
        let ActionFields { from, to, amount, open, .. } = (&action).into();
        let amount_text = amount.map(Digits);
        let terms = TermsJson::of(&action, details, units);
        let parties = PartiesJson::new(from, to);
        Self {
            origin,
            seq,
            id,
            from,
            to,
            parties,
            amount,
            amount_text,
            open,
            time_ms,
            details: DetailsJson::of(details),
            terms,
        }
    }
}

/// The store that a node uses from this block on.
#[derive(Clone, Debug, Serialize)]
#[cfg_attr(feature = "http", derive(utoipa::ToSchema))]
pub(crate) struct NewStore {
    /// The node.
    node: NodeId,
    /// Id of the store.
    store: String,
}

/// A node that has left the bank.
#[derive(Clone, Debug, Serialize)]
#[cfg_attr(feature = "http", derive(utoipa::ToSchema))]
pub(crate) struct Removed {
    /// The node.
    node: NodeId,
    /// The node that serves its customers now.
    heir: NodeId,
}

/// A lost bank that continues. The hash of this block is its new cluster id.
#[derive(Clone, Debug, Serialize)]
#[cfg_attr(feature = "http", derive(utoipa::ToSchema), schema(as = Restored))]
pub(crate) struct RestoredJson {
    /// The cluster id of the lost bank.
    earlier: Hash,
    /// The last block that both banks have. The lost one may have had other blocks above it.
    fork: Height,
    /// The nodes that vote from the next block on.
    voters: Vec<NodeId>,
}

/// Money that was created on an account.
#[derive(Clone, Debug, Serialize)]
#[cfg_attr(feature = "http", derive(utoipa::ToSchema))]
pub(crate) struct Supplied {
    /// Id of the request.
    id: TransferId,
    /// The account that gets the money.
    to: AccountId,
    /// The created amount.
    amount: Amount,
    /// `amount` as a text.
    amount_text: Digits,
    /// Sum of all balances in this unit afterwards.
    total: Amount,
    /// `total` as a text.
    total_text: Digits,
    /// The unit of the amounts. Absent for the bank's own unit.
    #[serde(skip_serializing_if = "Option::is_none")]
    unit: Option<UnitJson>,
}

/// A block with all its entries.
#[derive(Clone, Debug, Serialize)]
#[cfg_attr(feature = "http", derive(utoipa::ToSchema), schema(as = Block))]
pub(crate) struct BlockJson {
    /// Position of the block in the chain.
    pub(crate) height: Height,
    /// Hash of the block.
    pub(crate) hash: Hash,
    /// Hash of the previous block.
    pub(crate) parent: Hash,
    /// The entries that this block settles.
    pub(crate) entries: Vec<EntryJson>,
    /// The new format level, if the block raises it.
    #[serde(skip_serializing_if = "Option::is_none")]
    level: Option<u8>,
    /// A node that continues with a new store from this block on.
    #[serde(skip_serializing_if = "Option::is_none")]
    replaced: Option<NewStore>,
    /// A node that joins the bank with this block.
    #[serde(skip_serializing_if = "Option::is_none")]
    added: Option<NewStore>,
    /// A node that leaves the bank with this block.
    #[serde(skip_serializing_if = "Option::is_none")]
    removed: Option<Removed>,
    /// The voters from this block on, if the block names them.
    #[serde(skip_serializing_if = "Option::is_none")]
    voters: Option<Vec<NodeId>>,
    /// Present if this block restores a lost bank.
    #[serde(skip_serializing_if = "Option::is_none")]
    restored: Option<RestoredJson>,
    /// The currency unit from this block on.
    #[serde(skip_serializing_if = "Option::is_none")]
    unit: Option<UnitJson>,
    /// The further units that this block adds.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    #[cfg_attr(feature = "http", schema(required = false))]
    further_units: Vec<FurtherUnitJson>,
    /// Money that this block creates.
    #[serde(skip_serializing_if = "Option::is_none")]
    supplied: Option<Supplied>,
    /// The rule of expiry that this block sets.
    #[serde(skip_serializing_if = "Option::is_none")]
    expiry: Option<RuleJson>,
}

impl BlockJson {
    pub(crate) fn new(block: &ledger::Block, units: &UnitTable) -> Self {
        Self::with_first(block, usize::MAX, units)
    }

    /// Returns a block with at most `most` of its entries.
    pub(crate) fn with_first(block: &ledger::Block, most: usize, units: &UnitTable) -> Self {
        let entry = |(entry, time_ms, details)| EntryJson::new(&entry, time_ms, details, units);

        // A block has at most one change, so at most one of these fields is set.
        let mut level = None;
        let mut replaced = None;
        let mut added = None;
        let mut removed = None;
        let mut unit = None;
        let mut supplied = None;
        let mut further_units = Vec::new();
        let mut expiry = None;
        let mut voters = None;
        let mut restored = None;
        match block.change() {
            Some(Change::Restore(change)) => {
                let voters = change.voters.iter().copied().collect();
                restored = Some(RestoredJson { earlier: change.earlier, fork: change.fork, voters });
            }
            Some(Change::Level(raised)) => level = Some(*raised),
            Some(Change::Replace(change)) => {
                replaced = Some(NewStore { node: change.node, store: change.incarnation.to_string() });
            }
            Some(Change::Add(change)) => {
                added = Some(NewStore { node: change.node, store: change.incarnation.to_string() });
            }
            Some(Change::Remove(change)) => removed = Some(Removed { node: change.node, heir: change.heir }),
            Some(Change::Voters(change)) => voters = Some(change.voters.iter().copied().collect()),
            Some(Change::Unit(named)) => unit = UnitJson::new(*named),
            Some(Change::FurtherUnit(further)) => further_units.push(FurtherUnitJson::new(*further, None)),
            Some(Change::Supply(more)) => {
                let amount = more.added();
                let total = more.after;
                let amount_text = Digits(amount);
                let total_text = Digits(total);
                let unit = UnitJson::further_of(more.to, units);
                supplied = Some(Supplied { id: more.id, to: more.to, amount, amount_text, total, total_text, unit });
            }
            Some(Change::Expiry(rule)) => expiry = Some(RuleJson::from(rule)),
            None => {}
        }

        let height = block.height();
        let hash = block.hash();
        let parent = block.parent();
        Self {
            height,
            hash,
            parent,
            entries: block.entries().take(most).map(entry).collect(),
            level,
            replaced,
            added,
            removed,
            voters,
            restored,
            unit,
            further_units,
            supplied,
            expiry,
        }
    }
}

/// Returns block 0, which stands for the genesis.
impl From<&Genesis> for BlockJson {
    fn from(genesis: &Genesis) -> Self {
        Self {
            unit: UnitJson::new(genesis.unit()),
            further_units: FurtherUnitJson::all(genesis.units()),
            ..Self::first(genesis.id())
        }
    }
}

impl BlockJson {
    /// Returns block 0 of the bank with this id.
    pub(crate) fn first(hash: Hash) -> Self {
        Self {
            height: Height(0),
            hash,
            parent: Hash::ZERO,
            entries: Vec::new(),
            level: None,
            replaced: None,
            added: None,
            removed: None,
            voters: None,
            restored: None,
            unit: None,
            further_units: Vec::new(),
            supplied: None,
            expiry: None,
        }
    }
}
