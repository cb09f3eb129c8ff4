//! Blocks, and entries of blocks and logs.

use serde::Serialize;

use super::Digits;
use super::fields::{ActionFields, DetailsJson, TermsJson};
use crate::ledger::{self, Change, Details, Genesis, Operation};
use crate::types::{self, AccountId, Amount, Hash, Height, NodeId, Seq, TransferId};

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
    pub(crate) fn new(entry: &ledger::Entry, time_ms: Option<u64>, details: Option<&Details>) -> Self {
        let ledger::Entry { origin, seq, operation: Operation { id, action } } = *entry;
        let ActionFields { from, to, amount, open, .. } = (&action).into();
        let (amount_text, terms) = (amount.map(Digits), TermsJson::of(&action, details));
        Self { origin, seq, id, from, to, amount, amount_text, open, time_ms, details: DetailsJson::of(details), terms }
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

/// The currency unit of the bank. All amounts are whole numbers of its smallest part.
#[derive(Clone, Debug, Serialize)]
#[cfg_attr(feature = "http", derive(utoipa::ToSchema), schema(as = Unit))]
pub(crate) struct UnitJson {
    /// Name of the unit, such as EUR.
    name: String,
    /// Number of decimals in amounts that people read and write.
    decimals: u8,
}

impl UnitJson {
    /// Returns the unit, or `None` if the bank has none.
    pub(crate) fn new(unit: types::Unit) -> Option<Self> {
        (!unit.is_none()).then(|| Self { name: unit.name().to_owned(), decimals: unit.decimals() })
    }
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
    /// Total amount of money in the bank afterwards.
    total: Amount,
    /// `total` as a text.
    total_text: Digits,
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
    /// The currency unit from this block on.
    #[serde(skip_serializing_if = "Option::is_none")]
    unit: Option<UnitJson>,
    /// Money that this block creates.
    #[serde(skip_serializing_if = "Option::is_none")]
    supplied: Option<Supplied>,
}

impl From<&ledger::Block> for BlockJson {
    fn from(block: &ledger::Block) -> Self {
        Self::with_first(block, usize::MAX)
    }
}

impl BlockJson {
    /// Returns a block with at most `most` of its entries.
    pub(crate) fn with_first(block: &ledger::Block, most: usize) -> Self {
        let entry = |(entry, time_ms, details)| EntryJson::new(&entry, time_ms, details);
        let (mut level, mut replaced, mut added, mut removed, mut unit, mut supplied) = Default::default();
        match block.change() {
            Some(Change::Level(raised)) => level = Some(*raised),
            Some(Change::Replace(change)) => {
                replaced = Some(NewStore { node: change.node, store: change.incarnation.to_string() });
            }
            Some(Change::Add(change)) => {
                added = Some(NewStore { node: change.node, store: change.incarnation.to_string() });
            }
            Some(Change::Remove(change)) => removed = Some(Removed { node: change.node, heir: change.heir }),
            Some(Change::Unit(named)) => unit = UnitJson::new(*named),
            Some(Change::Supply(more)) => {
                let (amount, total) = (more.added(), more.after);
                let (amount_text, total_text) = (Digits(amount), Digits(total));
                supplied = Some(Supplied { id: more.id, to: more.to, amount, amount_text, total, total_text });
            }
            None => {}
        }
        let (height, hash, parent) = (block.height(), block.hash(), block.parent());
        Self {
            height,
            hash,
            parent,
            entries: block.entries().take(most).map(entry).collect(),
            level,
            replaced,
            added,
            removed,
            unit,
            supplied,
        }
    }
}

/// Returns block 0, which stands for the genesis.
impl From<&Genesis> for BlockJson {
    fn from(genesis: &Genesis) -> Self {
        Self { unit: UnitJson::new(genesis.unit()), ..Self::first(genesis.id()) }
    }
}

impl BlockJson {
    /// Returns block 0 of the bank with this id.
    pub(crate) fn first(hash: Hash) -> Self {
        let (level, replaced, added, removed, unit, supplied) = Default::default();
        let (height, parent, entries) = (Height(0), Hash::ZERO, Vec::new());
        Self { height, hash, parent, entries, level, replaced, added, removed, unit, supplied }
    }
}
