//! The calls of clients, and the replies of nodes, on the client port.
//!
//! A client sends [`Call`]s, each with a tag of its own, without waiting for replies. Each [`Reply`] repeats the tag of
//! its call, and replies come in any order. A call of transfers gets replies until each transfer has its outcome. Any
//! other call gets one reply. The first call on a connection is [`CallBody::Hello`].

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use serde::de::value::{self, StrDeserializer};
use serde::{Deserialize, Serialize};

#[doc(hidden)]
pub use self::{CallBody as Ask, ReplyBody as Told};
pub use super::access_status::AccessStatus;
pub use super::account::{Balance, Hold, HoldPage};
pub use super::envelope::{CallFrame, ReplyFrame};
pub use super::failure::{Failure, FailureCode};
use super::frame::FrameLimits;
pub use super::gaps::Gaps;
pub use super::genesis::{GENESIS_PAGE_MAX, GenesisPage};
pub use super::last_heard::LastHeard;
pub use super::leg::CallLeg;
pub use super::lists::{
    AccountsPage, AccountsQuery, CursorError, LIST_PAGE_MAX, ListedAccount, ListedPayment, PaymentCursor, PaymentsPage,
    PaymentsQuery,
};
pub use super::members::{MemberStatus, PeerStatus, PeerStatuses};
pub use super::outcome::Outcome;
pub use super::recall::{Condition, Known, RECALLED_MAX};
pub use super::report::{PeriodSums, ReportCall, ReportCursor, ReportPage};
pub use super::sent::{SENT_MAX, SentMessage};
pub use super::statement::{Referred, STATEMENT_PAGE_MAX, StatementEntry, StatementPage, StatementQuery};
pub use super::status::{Levels, State, Status};
pub use super::turnover::{Sellers, Turnover, TurnoverLine, TurnoverPage, TurnoverQuery};
pub(crate) use super::version::{
    BALANCES, DECIDES_ALONE, KNOWS_FURTHER_UNITS, ORDERS, READS_EXTENDED, RECALLS, STANDS_IN,
};
pub use super::version::{
    CLIENT_PROTOCOL_NEWEST, CLIENT_PROTOCOL_VERSION, KEEPS_DEADLINES, KNOWS_ALL_SITES, REFERS_TO_LOGS,
    TELLS_WALL_CLOCK, client_protocol_for, common_version, newest_in, token_in,
};
pub use super::welcome::Welcome;
use crate::ledger::{
    AccountState, Block, DebtsPage, Details, Entry, Extras, Found, Operation, Price, Request, Wait, WholeBalance,
};
use crate::types::codec::{DecodeError, Reader};
use crate::types::{AccountId, Amount, FurtherUnit, Height, Incarnation, NodeId, Seq, TransferId, Unit};

/// Limits for the frames of clients.
pub const CALL_LIMITS: FrameLimits =
    FrameLimits { bytes_max: 7 << 18, idle: Duration::from_secs(300), finish: Duration::from_secs(10) };

/// Maximum length of a reply in bytes: a page of blocks that ends with the largest one.
pub const REPLY_BYTES_MAX: usize = 16 << 20;

/// Maximum number of transfers in a call. With the longest names they fit into the frame.
pub const TRANSFERS_MAX: usize = 8_192;

/// Maximum number of transfers in a call with details, which are longer than transfers.
pub const DESCRIBED_MAX: usize = 2_048;

/// Maximum number of payments in the reply to a search by reference.
pub const REFERRED_MAX: usize = 1_000;
/// Maximum number of holds in a reply, which fit into [`REPLY_BYTES_MAX`] with the longest names and notes.
pub const HOLDS_TOLD_MAX: usize = 40_000;

/// Maximum number of log entries in a reply.
pub const LOG_PAGE_MAX: usize = 4_096;

/// Approximate size of the blocks in a reply, which has at least one block.
pub const CHAIN_PAGE_BYTES: usize = 1 << 20;

/// A call of a client.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Call {
    /// Number that the client has chosen for the call.
    pub tag: u64,
    /// The question or request.
    pub ask: CallBody,
}

impl Call {
    /// Reads the call in a frame, whose content is not trusted.
    ///
    /// # Errors
    /// The errors of [`crate::types::codec::decode`].
    pub fn from_bytes(frame: &[u8]) -> Result<Self, DecodeError> {
        let CallFrame { tag, ask, .. } = CallFrame::from_bytes(frame)?;
        Ok(Self { tag, ask })
    }
}

impl CallBody {
    /// Reads [`CallBody::Transfers`] or [`CallBody::Pay`] without serde, which is faster.
    pub(super) fn read_transfers(from: &mut Reader<'_>) -> Option<Self> {
        from.begin(1)?;
        let has_deadline = match from.text()? {
            b"transfers" => false,
            b"pay" => true,
            _ => return None,
        };
        let fields = from.fields()?;
        let has_details = has_deadline && fields == 5;
        if !has_details && fields != if has_deadline { 4 } else { 3 } {
            return None;
        }
        from.name("wait")?;
        let wait = std::str::from_utf8(from.text()?).ok()?;
        let wait = Wait::deserialize(StrDeserializer::<value::Error>::new(wait)).ok()?;
        from.name("within_ms")?;
        let within_ms = from.number()?;
        let until_ms = if has_deadline { Some(from.name("until_ms").and_then(|()| from.number())?) } else { None };
        from.name("transfers")?;
        let transfers = from.rows(Transfer::BYTES_MIN, Transfer::read)?;
        let detail = |from: &mut Reader<'_>| {
            from.row(2)?;
            Some((u32::try_from(from.number()?).ok()?, Details::read(from)?))
        };
        let details = match has_details {
            true => from.name("details").and_then(|()| from.rows(6, detail))?,
            false => Vec::new(),
        };
        Some(match until_ms {
            Some(until_ms) => Self::Pay { wait, within_ms, until_ms, transfers, details },
            None => Self::Transfers { wait, within_ms, transfers },
        })
    }
}

/// The questions and requests of clients.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum CallBody {
    /// The first call on a connection. Answered by [`ReplyBody::Welcome`].
    Hello {
        /// Lowest version that the client speaks.
        version: u32,
    },
    /// The first call, with all its fields. A node reads it as [`CallBody::Hello`], and the other fields with [`newest_in`]
    /// and [`token_in`].
    #[serde(rename = "hello", skip_deserializing)]
    Greet {
        /// Lowest version that the client speaks.
        version: u32,
        /// Newest version that the client speaks.
        newest: u32,
        /// Token of a client without a certificate.
        #[serde(skip_serializing_if = "Option::is_none")]
        token: Option<String>,
    },
    /// Transfers out of accounts of this home, at most [`TRANSFERS_MAX`]. Answered by [`ReplyBody::Outcomes`].
    Transfers {
        /// Event to wait for.
        wait: Wait,
        /// Waiting time in milliseconds. Then the node reports the present state.
        within_ms: u64,
        /// The transfers, which are decided in this order.
        transfers: Vec<Transfer>,
    },
    /// Transfers with a deadline, after which the home refuses them for good. Otherwise like [`CallBody::Transfers`].
    /// Version 3.
    Pay {
        /// Event to wait for.
        wait: Wait,
        /// Waiting time in milliseconds. Then the node reports the present state.
        within_ms: u64,
        /// Deadline on the steady (monotonic) clock of the node: see [`Welcome::steady_ms`].
        until_ms: u64,
        /// The transfers, which are decided in this order.
        transfers: Vec<Transfer>,
        /// Details of some transfers, by their index. A call with any has at most [`DESCRIBED_MAX`] transfers. Version
        /// 4.
        #[serde(default, skip_serializing_if = "Vec::is_empty")]
        details: Vec<(u32, Details)>,
    },
    /// The earlier form of [`CallBody::Order`] with one leg up to a price. It waits for no settlement. Version 6.
    #[doc(hidden)]
    PayUpTo {
        /// Waiting time in milliseconds, as for transfers.
        within_ms: u64,
        /// Deadline, as for [`CallBody::Pay`].
        until_ms: u64,
        /// The transfer, with the price as its amount.
        transfer: Transfer,
        /// Reference and note.
        #[serde(default, skip_serializing_if = "Details::is_empty")]
        details: Details,
    },
    /// Refuses the request with this id for good, unless it is approved. Answered by [`ReplyBody::Outcomes`] with one
    /// outcome, whose index is 0. Version 3.
    Cancel {
        /// Id of the request.
        id: TransferId,
        /// The debit account, or the account to open.
        account: AccountId,
    },
    /// Opens an account at this home. Answered by [`ReplyBody::Outcomes`] with one outcome, whose index is 0.
    Open {
        /// Id of the opening, kept through retries. Id and account identify the request (R10).
        id: TransferId,
        /// The new account. This node is its home.
        account: AccountId,
        /// Event to wait for. All nodes know the account once the opening is settled.
        wait: Wait,
        /// Waiting time in milliseconds, as for transfers.
        within_ms: u64,
    },
    /// Freezes, closes or reopens an account of this home. Answered by [`ReplyBody::Outcomes`] with one outcome, whose index
    /// is 0. Version 5. From version 6 on, a node also freezes and reopens its share of another node's account.
    Set {
        /// Id of the request, kept through retries.
        id: TransferId,
        /// The account.
        account: AccountId,
        /// The new state.
        state: AccountState,
        /// Event to wait for. All homes know the state once it is settled.
        wait: Wait,
        /// Waiting time in milliseconds, as for transfers.
        within_ms: u64,
    },
    /// The holds on an account, and those for it. Answered by [`ReplyBody::Holds`]. Version 5.
    Holds {
        /// The account.
        account: AccountId,
    },
    /// Reads a page of the holds on an account and for it. Answered by [`ReplyBody::HoldPage`]. Version 6.
    HoldPage {
        /// The account.
        account: AccountId,
        /// [`HoldPage::next`] of the previous page, or `None` for the first one.
        after: Option<(AccountId, TransferId)>,
        /// Maximum number of holds. No reply has more than [`HOLDS_TOLD_MAX`].
        count: u64,
        /// Greatest height that the client has seen. A node below it answers `not_ready`.
        seen: Height,
    },
    /// Reads a page of the debts to a float. Answered by [`ReplyBody::Debts`]. Version 7.
    Debts {
        /// The account that is owed.
        float: AccountId,
        /// [`DebtsPage::next`] of the previous page, or `None` for the first one.
        after: Option<AccountId>,
        /// Maximum number of debts. No reply has more than [`LIST_PAGE_MAX`].
        count: u64,
        /// Greatest height that the client has seen. A node below it answers `not_ready`.
        seen: Height,
    },
    /// Looks up an id. Answered by [`ReplyBody::Traces`].
    Trace {
        /// The id.
        id: TransferId,
    },
    /// Asks whether the node can decide requests now, and what it remembers of some ids. Answered by
    /// [`ReplyBody::Recalled`] in every state, without waiting for earlier questions. Version 7.
    Recall {
        /// At most [`RECALLED_MAX`] ids, each with an account of this node.
        ids: Vec<(TransferId, AccountId)>,
    },
    /// Reads a balance. Answered by [`ReplyBody::Balance`].
    Balance {
        /// The account.
        account: AccountId,
        /// How current the balance must be.
        read: ReadLevel,
        /// Greatest height that the client has seen. A node below it answers `not_ready`.
        seen: Height,
        /// Time limit for a fresh read, in milliseconds.
        within_ms: u64,
    },
    /// Reads the balance of an account at all sites, at any node. Answered by [`ReplyBody::WholeBalance`]. Version 6.
    WholeBalance {
        /// The account.
        account: AccountId,
        /// How current the balance must be.
        read: ReadLevel,
        /// Greatest height that the client has seen. A node below it answers `not_ready`.
        seen: Height,
        /// Time limit for a fresh read, in milliseconds.
        within_ms: u64,
    },
    /// Reads unsettled entries of this home. Answered by [`ReplyBody::Log`].
    Log {
        /// Seq of the first entry.
        from: Seq,
    },
    /// Reads blocks of this node's chain. Answered by [`ReplyBody::Chain`].
    Chain {
        /// Height of the first block. Genesis is not a block.
        from: Height,
        /// Height of the last block.
        to: Height,
    },
    /// Reads the genesis of the bank. Answered by [`ReplyBody::Genesis`].
    Genesis {
        /// Account after which the page begins; `None` for the first page.
        after: Option<AccountId>,
    },
    /// Starts a settlement. Answered by [`ReplyBody::Settled`].
    Settle {
        /// Time limit in milliseconds.
        within_ms: u64,
    },
    /// Moves the money that this node can spend of shared accounts to the other nodes, because this one will be
    /// stopped. Answered by [`ReplyBody::Settled`]. Version 5.
    Drain {
        /// Time limit in milliseconds.
        within_ms: u64,
    },
    /// Reads the status of the node, in every state. Answered by [`ReplyBody::Status`].
    Status,
    /// Reads settled entries of an account. Answered by [`ReplyBody::Statement`].
    Statement(StatementQuery),
    /// Finds the payments with a reference, out of any account: settled ones, and from version 5 on those in the node's
    /// log. Answered by [`ReplyBody::Referred`]. Version 4.
    Refer {
        /// The reference.
        reference: Box<str>,
    },
    /// Lists the settled accounts that the client may read. Answered by [`ReplyBody::Accounts`]. Version 6.
    Accounts(AccountsQuery),
    /// Lists the settled payments that the client may read. Answered by [`ReplyBody::Payments`]. Version 6.
    Payments(Box<PaymentsQuery>),
    /// Reads a page of a report. Answered by [`ReplyBody::Report`]. Version 8.
    Report(ReportCall),
    /// Reads the turnover of periods. Answered by [`ReplyBody::Turnover`]. Version 8.
    Turnover(TurnoverQuery),
    /// Raises the chain to the newest format level that this node reads. Answered by [`ReplyBody::Upgraded`] when that level
    /// is in force. Version 4.
    Upgrade {
        /// Nodes that are off for good, and need not take part.
        without: BTreeSet<NodeId>,
        /// Time limit in milliseconds.
        within_ms: u64,
    },
    /// Names the unit of the bank, once and for ever. Answered by [`ReplyBody::Settled`]. Version 5.
    Unit {
        /// The unit.
        unit: Unit,
        /// Time limit in milliseconds.
        within_ms: u64,
    },
    /// Adds a unit besides the bank's own, once and for ever. Answered by [`ReplyBody::Settled`]. Version 6.
    FurtherUnit {
        /// The unit, and the word of its accounts.
        further: FurtherUnit,
        /// Time limit in milliseconds.
        within_ms: u64,
    },
    /// Creates money until the bank has a total. Answered by [`ReplyBody::Settled`]. Version 5.
    Supply {
        /// Account that gets the new money.
        to: AccountId,
        /// Sum of all balances in the unit of the account afterwards.
        total: Amount,
        /// Time limit in milliseconds.
        within_ms: u64,
    },
    /// Lists the nodes of the bank. Answered by [`ReplyBody::Members`]. Version 4.
    Members,
    /// Lists the last messages that the node has sent to others. Answered by [`ReplyBody::Sent`]. Version 4.
    Sent {
        /// Greatest number that the client knows. The reply has later messages.
        after: u64,
    },
    /// Gives a node a new store in place of its lost one. Answered by [`ReplyBody::Replaced`] when the chain has the change.
    /// Version 4.
    Replace {
        /// The node.
        node: NodeId,
        /// Its new store, as [`CallBody::Members`] reports it.
        store: Incarnation,
        /// Time limit in milliseconds.
        within_ms: u64,
    },
    /// Removes a node: the one that gets the call, or one that is off for good. Answered by [`ReplyBody::Removed`] when the
    /// chain has the change. Version 4.
    Remove {
        /// The node.
        node: NodeId,
        /// Node that becomes the home of its accounts.
        heir: NodeId,
        /// Time limit in milliseconds.
        within_ms: u64,
    },
    /// Names all voters of the bank. Answered by [`ReplyBody::Settled`] when the chain has the change. Version 7.
    Voters {
        /// The voters: 1, 3, 5 or 7 nodes.
        voters: BTreeSet<NodeId>,
        /// Time limit in milliseconds.
        within_ms: u64,
    },
    /// Adds a new node to the bank. Answered by [`ReplyBody::Added`] when the chain has the change. Version 4.
    Add {
        /// The node.
        node: NodeId,
        /// Its store, as [`CallBody::Members`] reports it.
        store: Incarnation,
        /// Time limit in milliseconds.
        within_ms: u64,
    },
    /// The earlier form of [`CallBody::Order`] with one leg that this site decides alone. It waits for no settlement.
    /// Version 7.
    #[doc(hidden)]
    PayAlone {
        /// Waiting time in milliseconds, as for transfers.
        within_ms: u64,
        /// Deadline, as for [`CallBody::Pay`].
        until_ms: u64,
        /// The transfer.
        transfer: Transfer,
        /// Reference and note.
        #[serde(default, skip_serializing_if = "Details::is_empty")]
        details: Details,
        /// True if the amount is a price, of which the payer pays as much as it has.
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        up_to: bool,
    },
    /// The earlier form of [`CallBody::Order`] with one leg. Version 7.
    #[doc(hidden)]
    PayBalancing {
        /// Event to wait for. A node of version 7 reports the amounts only if this is [`Wait::Local`].
        wait: Wait,
        /// Waiting time in milliseconds, as for transfers.
        within_ms: u64,
        /// Deadline, as for [`CallBody::Pay`].
        until_ms: u64,
        /// A transfer out of each payer, in their order, with the whole amount. A refund has one to each payer.
        transfers: Vec<Transfer>,
        /// Reference, note, and the payment to refund.
        #[serde(default, skip_serializing_if = "Details::is_empty")]
        details: Details,
        /// The meaning of the amount.
        #[serde(default, skip_serializing_if = "Price::is_fixed")]
        price: Price,
        /// True if the payers pay as much of the price as they have.
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        up_to: bool,
        /// True if this site decides, as for [`CallBody::PayAlone`].
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        alone: bool,
    },
    /// Makes payments, holds, charges, releases and refunds, with any options. Answered by [`ReplyBody::Outcomes`] with one
    /// outcome for each leg. [`CallBody::Pay`] is its compact form for legs with one payer and a fixed amount. Version 8.
    Order {
        /// Event to wait for.
        wait: Wait,
        /// Waiting time in milliseconds, as for transfers.
        within_ms: u64,
        /// Deadline, as for [`CallBody::Pay`].
        until_ms: u64,
        /// The legs, which are decided in this order. They have at most [`DESCRIBED_MAX`] transfers in all.
        legs: Vec<CallLeg>,
        /// True if all legs are made, or none.
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        together: bool,
        /// True if approvals have the balance of their payers, as far as the client may read these.
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        balance: bool,
    },
    /// Like [`CallBody::Set`], or without a state like [`CallBody::Open`], with a reference. Version 8.
    Account {
        /// Id of the request.
        id: TransferId,
        /// The account.
        account: AccountId,
        /// The new state.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        state: Option<AccountState>,
        /// A name of the request, which the account uses once.
        reference: Box<str>,
        /// Event to wait for.
        wait: Wait,
        /// Waiting time in milliseconds, as for transfers.
        within_ms: u64,
    },
    /// Asks whether an account of this home has used a key. Answered by [`ReplyBody::Used`]. Version 8.
    Used {
        /// The account, or its share at this site.
        account: AccountId,
        /// A reference with its kind, or the key of an order.
        key: Details,
    },
}

/// A transfer in a call: an array, because a call has thousands.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Transfer(
    /// Id of the transfer, kept through retries (R10).
    pub TransferId,
    /// The debit account. This node is its home.
    pub AccountId,
    /// The credit account.
    pub AccountId,
    /// The amount in the smallest unit.
    pub Amount,
);

impl Transfer {
    /// Minimum size in bytes: framing, id, two names, amount.
    const BYTES_MIN: usize = 24;

    #[inline]
    fn read(from: &mut Reader<'_>) -> Option<Self> {
        from.row(4)?;
        let id = u128::from_be_bytes(from.bytes()?).into();
        let (debited, credited) = (AccountId::from_text(from.text()?)?, AccountId::from_text(from.text()?)?);
        Some(Self(id, debited, credited, Amount::new(from.number()?)))
    }

    /// Returns the transfer as a request to the home.
    pub fn request(self, wait: Wait) -> Request {
        let Self(id, from, to, amount) = self;
        Request { id, from, to, amount, wait }
    }
}

/// How current a balance must be.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum ReadLevel {
    /// The amount that the home can spend now. Only the home reports it.
    #[default]
    Local,
    /// The balance in this node's chain.
    Settled,
    /// Like `local`, after the node has collected the logs of all homes for this call.
    Fresh,
}

/// A reply of a node.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Reply {
    /// Tag of the call; 0 if the call could not be read. The node closes the connection then.
    pub tag: u64,
    /// The answer.
    pub told: ReplyBody,
}

/// The answers of nodes.
#[expect(clippy::large_enum_variant, reason = "an answer is built once, and encoded")]
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum ReplyBody {
    /// Answer to [`CallBody::Hello`].
    Welcome(Welcome),
    /// Answer to [`CallBody::Transfers`] and similar calls: some outcomes.
    Outcomes(Vec<Outcome>),
    /// Answer to [`CallBody::Trace`]: a trace for each debit account that has used the id, as far as this node knows. For
    /// accounts of other homes, it knows the settled ones.
    Traces {
        /// Height up to which the chain was searched.
        height: Height,
        /// The traces.
        traces: Vec<Found>,
    },
    /// Answer to [`CallBody::Recall`].
    Recalled {
        /// The node's ability to decide new requests.
        condition: Condition,
        /// Nodes to which this node has a link.
        peers_up: BTreeSet<NodeId>,
        /// The voters. Empty unless a block has named them.
        #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
        voters: BTreeSet<NodeId>,
        /// The node's memory of each id, in the order of the call. Empty if the node cannot tell.
        known: Vec<Known>,
    },
    /// Answer to [`CallBody::Used`]: the id and the amount of the entry. For the key of an order, the hash of its legs
    /// replaces the amount.
    Used(Option<(TransferId, Amount)>),
    /// Answer to [`CallBody::Balance`].
    Balance(Balance),
    /// Answer to [`CallBody::WholeBalance`].
    WholeBalance {
        /// The balance in this node's chain, with its own unsettled entries.
        balance: WholeBalance,
        /// Nodes to which this node has a link.
        peers_up: BTreeSet<NodeId>,
    },
    /// Answer to [`CallBody::Log`]: at most [`LOG_PAGE_MAX`] entries in seq order.
    Log(Vec<LogEntry>),
    /// Answer to [`CallBody::Log`] if some of the entries have times or details.
    Entries {
        /// At most [`LOG_PAGE_MAX`] entries in seq order.
        entries: Vec<LogEntry>,
        /// Times and details of the entries.
        extras: Extras,
    },
    /// Answer to [`CallBody::Chain`]: as many blocks as fit into a reply, or none if the chain has none.
    Chain {
        /// Height of the node.
        height: Height,
        /// The blocks in height order, without a gap.
        blocks: Vec<Arc<Block>>,
    },
    /// Answer to [`CallBody::Genesis`]: at most [`GENESIS_PAGE_MAX`] accounts.
    Genesis(GenesisPage),
    /// Answer to [`CallBody::Settle`].
    Settled {
        /// Height after the settlement.
        height: Height,
        /// Nodes whose unsettled entries the settlement does not include.
        not_heard: BTreeSet<NodeId>,
    },
    /// Answer to [`CallBody::Status`].
    Status(Status),
    /// Answer to [`CallBody::Statement`]: at most [`STATEMENT_PAGE_MAX`] entries.
    Statement(StatementPage),
    /// Answer to [`CallBody::Refer`]: at most [`REFERRED_MAX`] payments, the newest first.
    Referred(Vec<Referred>),
    /// Answer to [`CallBody::Holds`]: at most [`HOLDS_TOLD_MAX`] holds.
    Holds(Vec<Hold>),
    /// Answer to [`CallBody::Accounts`]: at most [`LIST_PAGE_MAX`] accounts.
    Accounts(AccountsPage),
    /// Answer to [`CallBody::Payments`]: at most [`LIST_PAGE_MAX`] payments.
    Payments(PaymentsPage),
    /// Answer to [`CallBody::Report`].
    Report(ReportPage),
    /// Answer to [`CallBody::Turnover`].
    Turnover(TurnoverPage),
    /// Answer to [`CallBody::HoldPage`].
    HoldPage {
        /// The holds of this node, and the settled ones of all others.
        page: HoldPage,
        /// Nodes to which this node has a link.
        peers_up: BTreeSet<NodeId>,
    },
    /// Answer to [`CallBody::Debts`].
    Debts(DebtsPage),
    /// Answer to [`CallBody::Upgrade`].
    Upgraded {
        /// Format level in force.
        level: u8,
        /// Height from which on the level is in force.
        height: Height,
    },
    /// Answer to [`CallBody::Members`]: all nodes by name.
    Members(Vec<MemberStatus>),
    /// Answer to [`CallBody::Sent`]: the last messages in their order, at most [`SENT_MAX`].
    Sent(Vec<SentMessage>),
    /// Answer to [`CallBody::Replace`].
    Replaced {
        /// Height from which on the new store counts.
        height: Height,
    },
    /// Answer to [`CallBody::Remove`].
    Removed {
        /// Height from which on the heir is the home.
        height: Height,
    },
    /// Answer to [`CallBody::Add`].
    Added {
        /// Height from which on the node takes part.
        height: Height,
    },
    /// Answer to any call that failed.
    Failed(Failure),
}

/// An entry of a log: an array of its seq and its operation.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LogEntry(pub Seq, pub Operation);

impl LogEntry {
    /// Returns the entry as one of `home`.
    pub fn entry(self, home: NodeId) -> Entry {
        Entry { origin: home, seq: self.0, operation: self.1 }
    }
}

#[cfg(test)]
#[path = "client_tests.rs"]
mod tests;
