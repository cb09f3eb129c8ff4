//! Questions of readers to the roles of a node. All answers about the bank contain durable data only.
//!
//! A *collection* is the first phase of Paxos, which gets the unsettled logs of all nodes for the next block. An
//! *incarnation* is the id of a node's store.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use actix::Message as ActixMessage;
use tokio::sync::oneshot;

use crate::ledger::hold_end::HoldLookup;
use crate::ledger::log_search::{LogExcerpt, LogQuery};
use crate::ledger::{
    AccountState, Answer, Block, Details, Entry, Extras, Found, Held, HoldId, Members, Past, Used, WholeBalance,
};
use crate::paxos::{BlocksRequest, SentBlock};
use crate::store::{Head, StoreError};
use crate::types::{AccountId, Amount, Hash, Height, Incarnation, NodeId, Seq, TransferId, Unit};
use crate::wire::client::{AccountsPage, Condition};
use crate::wire::remarks::Conditions;

// ---- At the Ledger

/// The state of the bank as one node knows it. All of it is durable.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BankView {
    /// Height of the node's chain.
    pub height: Height,
    /// Hash of the last block.
    pub tip: Hash,
    /// The state hash at that height.
    pub state: Hash,
    /// All settled balances.
    pub settled: BTreeMap<AccountId, Amount>,
    /// Amounts that the accounts of this node can spend.
    pub spendable: BTreeMap<AccountId, Amount>,
    /// The unsettled entries of this node.
    pub log: Vec<Entry>,
    /// Number of requests and clients that wait for a settlement, as limited by `waiting_max`.
    pub waiting: usize,
    /// Number of remembered outcomes.
    pub remembered: usize,
}

/// Asks the Ledger for a [`BankView`].
#[derive(Debug, ActixMessage)]
#[rtype(result = "()")]
pub struct ReadBank(pub oneshot::Sender<BankView>);

/// The durable state of one account as one node knows it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct AccountView {
    /// Height of the node's chain.
    pub height: Height,
    /// The settled balance, or `None` if the account does not exist.
    pub settled: Option<Amount>,
    /// The amount that the account can spend, or `None` if it has another home.
    pub spendable: Option<Amount>,
    /// The state of the account: whether it is frozen, for example.
    pub state: AccountState,
}

/// Asks the Ledger for an [`AccountView`]. A busy Ledger drops the sender.
#[derive(Debug, ActixMessage)]
#[rtype(result = "()")]
pub struct ReadAccount {
    /// The account.
    pub account: AccountId,
    /// Receives the answer.
    pub reply_to: oneshot::Sender<AccountView>,
}

/// Asks the Ledger for the holds on an account and in favour of it. A busy Ledger drops the sender.
#[derive(Debug, ActixMessage)]
#[rtype(result = "()")]
pub struct ReadHolds {
    /// The account.
    pub account: AccountId,
    /// Receives the answer.
    pub reply_to: oneshot::Sender<Vec<(HoldId, Held)>>,
}

/// Asks the Ledger for the rows of these accounts in a list, all at one height. A busy Ledger drops the sender.
#[derive(ActixMessage)]
#[rtype(result = "()")]
pub struct ReadListed {
    /// The accounts, which are no remote parts.
    pub accounts: Vec<AccountId>,
    /// Returns true if the client may read a remote part. The sums leave out the others.
    pub may_read: Box<dyn Fn(AccountId) -> bool + Send>,
    /// Receives the answer, without the beginning of the next page.
    pub reply_to: oneshot::Sender<AccountsPage>,
}

/// Asks the Ledger for the balance of an account at all sites. A busy Ledger drops the sender.
#[derive(Debug, ActixMessage)]
#[rtype(result = "()")]
pub struct ReadWholeBalance {
    /// The account.
    pub account: AccountId,
    /// Receives the answer, which has no parts if the account does not exist.
    pub reply_to: oneshot::Sender<WholeBalance>,
}

/// Like [`ReadHolds`], for some of the holds, by payer and id.
#[derive(Debug, ActixMessage)]
#[rtype(result = "()")]
pub struct ReadHoldsAfter {
    /// The account.
    pub account: AccountId,
    /// The hold before the first one to return.
    pub after: Option<HoldId>,
    /// The largest number of holds to return.
    pub count: usize,
    /// Receives the answer.
    pub reply_to: oneshot::Sender<Vec<(HoldId, Held)>>,
}

/// Asks the Ledger for unsettled entries of this node and their details, in seq order. A busy Ledger drops the sender.
#[derive(Debug, ActixMessage)]
#[rtype(result = "()")]
pub struct ReadLog {
    /// The first entry to return. Entries that are settled are left out.
    pub from: Seq,
    /// The largest number of entries to return.
    pub count: usize,
    /// Receives the answer.
    pub reply_to: oneshot::Sender<(Vec<Entry>, Extras)>,
}

/// Asks the Ledger for the sum of this node's unsettled payments in the bank's own unit. A busy Ledger drops the
/// sender.
#[derive(Debug, ActixMessage)]
#[rtype(result = "()")]
pub struct ReadUnsettled(pub oneshot::Sender<u128>);

/// Asks the Ledger for everything that this node knows of an id. A busy Ledger drops the sender.
#[derive(Debug, ActixMessage)]
#[rtype(result = "()")]
pub struct ReadTrace {
    /// The id.
    pub id: TransferId,
    /// Receives the answer.
    pub reply_to: oneshot::Sender<Vec<Found>>,
}

/// Like [`ReadTrace`], for approved holds only, which need no search. The answer also has the height of the chain.
#[derive(Debug, ActixMessage)]
#[rtype(result = "()")]
pub(crate) struct ReadHoldTrace {
    pub(crate) id: TransferId,
    pub(crate) reply_to: oneshot::Sender<(Height, Vec<Found>)>,
}

/// Asks the Ledger for the payers of holds, given the id of each and some of its payers. It answers at once.
#[derive(Debug, ActixMessage)]
#[rtype(result = "Vec<HoldLookup>")]
pub(crate) struct ReadHoldPayers(pub(crate) Vec<(TransferId, Vec<AccountId>)>);

/// Asks the Ledger for some entries of its log. The blocks up to the height in the answer are durable.
#[derive(Debug, ActixMessage)]
#[rtype(result = "()")]
pub(crate) struct SearchLog {
    pub(crate) query: LogQuery,
    pub(crate) reply_to: oneshot::Sender<LogExcerpt>,
}

/// Asks the Ledger whether the account of one of these parts has a balance at several sites. It answers at once.
#[derive(Debug, ActixMessage)]
#[rtype(result = "bool")]
pub(crate) struct HaveOtherSites(pub(crate) Vec<AccountId>);

/// Asks the Ledger for the clock that new ids are based on. The answer does not wait for writes, because it says
/// nothing about the bank.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ActixMessage)]
#[rtype(result = "ClockView")]
pub struct ReadClock;

/// The clock of a node.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ClockView {
    /// The time in milliseconds since 1970, or `None` if the node has no clock.
    pub now_ms: Option<u64>,
    /// The Ledger's warning for the operator, such as that it has rejected ids that were far ahead of its clock.
    pub trouble: Option<String>,
}

/// Asks the Ledger to add its own conditions to those of the node.
#[derive(ActixMessage)]
#[rtype(result = "Conditions")]
pub(crate) struct AddConditions(pub(crate) Conditions);

/// Asks the Ledger or Persistence whether it keeps the node from serving customers: the Ledger if it is drained, and
/// Persistence if the store accepts no writes.
#[derive(Clone, Copy, Debug, ActixMessage)]
#[rtype(result = "bool")]
pub(crate) struct IsHindered;

/// Asks the Ledger for its condition, and for its memory of these ids. It answers at once, without waiting for a write.
#[derive(Clone, Debug, ActixMessage)]
#[rtype(result = "(Condition, Vec<Option<Found>>)")]
pub(crate) struct Recall(pub(crate) Vec<(TransferId, AccountId)>);

/// Asks the Ledger for the entry for which an account has used a key. The entry may not be durable yet.
#[derive(Debug, ActixMessage)]
#[rtype(result = "Result<Option<Used>, Answer>")]
pub(crate) struct FindUse {
    pub(crate) account: AccountId,
    pub(crate) key: Details,
    pub(crate) past: Past,
    /// True if the answer is to be [`Answer::Pending`] while a waiting order has the key.
    pub(crate) or_waiting: bool,
}

/// Asks the Ledger for its height, and for the accounts that its log replaces, each with the new one.
#[derive(Debug, ActixMessage)]
#[rtype(result = "(Height, Vec<(AccountId, AccountId)>)")]
pub(crate) struct ReadReplacements;

/// Asks the Ledger for the cards that an account has replaced, or that its last successor has.
#[derive(Debug, ActixMessage)]
#[rtype(result = "Vec<crate::ledger::Predecessor>")]
pub(crate) struct ReadPredecessors {
    pub(crate) account: AccountId,
    pub(crate) of_last_successor: bool,
}

/// Asks the Ledger for a new collection. A busy Ledger drops the sender.
#[derive(Debug, ActixMessage)]
#[rtype(result = "()")]
pub struct Collect(pub oneshot::Sender<Collected>);

/// A change of the bank itself that an operator asks for.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum AdminCommand {
    /// Moves the money that this site has of shared accounts to the other sites.
    Drain,
    /// Raises the format level of the chain. All nodes must be able to read the level.
    Level(u8),
    /// Sets the unit in which amounts are shown.
    Unit(Unit),
    /// Creates money until the total is this amount, and credits it to the account.
    Supply(AccountId, Amount),
    /// Replaces the lost store of a node by a new one.
    Store {
        /// The node.
        node: NodeId,
        /// Incarnation of the new store.
        incarnation: Incarnation,
        /// The incarnations of all nodes that are known here.
        known: BTreeMap<NodeId, Incarnation>,
    },
    /// Adds a node to the bank.
    Node {
        /// The node.
        node: NodeId,
        /// Incarnation of the new node's store.
        incarnation: Incarnation,
        /// The incarnations of the other nodes that are known here.
        known: BTreeMap<NodeId, Incarnation>,
    },
    /// Removes a node from the bank.
    Leave {
        /// The node.
        node: NodeId,
        /// The node that takes over its accounts.
        heir: NodeId,
        /// The incarnations of all nodes that are known here.
        known: BTreeMap<NodeId, Incarnation>,
    },
}

/// Asks the Ledger for a change of the bank, which starts a collection as [`Collect`] does.
///
/// When the end of the collection is reported, the chain contains the change, or this request will never add it.
#[derive(Debug, ActixMessage)]
#[rtype(result = "()")]
pub struct ChangeBank {
    /// The change.
    pub wish: AdminCommand,
    /// Time after which the node gives up.
    pub within: Duration,
    /// Receives the answer.
    pub reply_to: oneshot::Sender<Collected>,
}

/// Asks the Ledger which stores the nodes have, as far as the chain contains them. A busy Ledger drops the sender.
#[derive(Debug, ActixMessage)]
#[rtype(result = "()")]
pub struct ReadMembers(pub oneshot::Sender<Members>);

/// The result of a collection. Its blocks are applied on this node, and durable.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Collected {
    /// Height of the chain after the collection.
    pub height: Height,
    /// Nodes whose logs were not collected.
    pub not_heard: BTreeSet<NodeId>,
}

// ---- At Persistence

/// Decoded blocks, or the error of the store.
pub type BlocksRead = Result<Vec<Arc<Block>>, StoreError>;

/// Blocks as the store holds them, or the error of the store.
pub type StoredRead = Result<Vec<SentBlock>, StoreError>;

/// Receives blocks in the form that the reader needs.
#[derive(Debug)]
pub enum BlocksReader {
    /// Decoded blocks, for readers that use their content.
    Blocks(oneshot::Sender<BlocksRead>),
    /// Stored blocks, for readers that send them to other nodes.
    Stored(oneshot::Sender<StoredRead>),
}

/// Asks Persistence for blocks of the stored chain. Returns the first ones of the range, up to a size.
#[derive(Debug, ActixMessage)]
#[rtype(result = "()")]
pub struct ReadBlocks {
    /// The heights to read.
    pub request: BlocksRequest,
    /// Approximate limit of the size in bytes. At least one block is returned.
    pub bytes_max: usize,
    /// Receives the answer.
    pub reader: BlocksReader,
}

/// The durable head of the store, and its condition.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StoreView {
    /// The durable head.
    pub head: Head,
    /// The reason why the store accepts no writes, or else a message about damaged blocks, if there are any.
    pub trouble: Option<String>,
}

/// Asks Persistence for a [`StoreView`] that has the blocks which the node has applied, unless its store is slow.
#[derive(Debug, ActixMessage)]
#[rtype(result = "()")]
pub struct ReadHead(pub oneshot::Sender<StoreView>);
