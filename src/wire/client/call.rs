//! The questions and requests of clients.
//!
//! A *leg* is one payment, hold, charge, release or refund.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

use super::{
    AccountsQuery, CallLeg, JournalCall, PaymentsQuery, ReadLevel, ReferOptions, ReportCall, StatementQuery, Transfer,
    TurnoverQuery,
};
use crate::ledger::{AccountState, Details, ExpiryRule, Schedule, Wait};
use crate::types::{AccountId, Amount, FurtherUnit, Height, Incarnation, NodeId, Seq, TransferId, Unit};

/// The questions and requests of clients.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum CallBody {
    /// The first call on a connection. Answered by [`ReplyBody::Welcome`](super::ReplyBody::Welcome).
    Hello {
        /// Lowest version that the client speaks.
        version: u32,
        /// Newest version that the client speaks. If it is missing, the lowest one.
        #[serde(default)]
        newest: u32,
        /// Token of a client without a certificate.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        token: Option<String>,
    },
    /// Transfers out of accounts of this home, at most [`TRANSFERS_MAX`](super::TRANSFERS_MAX). Answered by [`ReplyBody::Outcomes`](super::ReplyBody::Outcomes).
    Transfers {
        /// Event to wait for.
        wait: Wait,
        /// Waiting time in milliseconds. Then the node reports the present state.
        within_ms: u64,
        /// The transfers, which are decided in this order.
        transfers: Vec<Transfer>,
    },
    /// Transfers with a deadline, after which the home refuses them for good. Otherwise like [`CallBody::Transfers`].
    Pay {
        /// Event to wait for.
        wait: Wait,
        /// Waiting time in milliseconds. Then the node reports the present state.
        within_ms: u64,
        /// Deadline on the steady (monotonic) clock of the node: see [`Welcome::steady_ms`](super::Welcome::steady_ms).
        until_ms: u64,
        /// The transfers, which are decided in this order.
        transfers: Vec<Transfer>,
        /// Details of some transfers, by their index. A call with any has at most [`DESCRIBED_MAX`](super::DESCRIBED_MAX) transfers.
        #[serde(default, skip_serializing_if = "Vec::is_empty")]
        details: Vec<(u32, Details)>,
    },
    /// Refuses the request with this id for good, unless it is approved. Answered by [`ReplyBody::Outcomes`](super::ReplyBody::Outcomes) with one
    /// outcome, whose index is 0.
    Cancel {
        /// Id of the request.
        id: TransferId,
        /// The debit account, or the account to open.
        account: AccountId,
    },
    /// Opens an account at this home. Answered by [`ReplyBody::Outcomes`](super::ReplyBody::Outcomes) with one outcome, whose index is 0.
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
    /// Freezes, closes or reopens an account of this home. Answered by [`ReplyBody::Outcomes`](super::ReplyBody::Outcomes) with one outcome, whose index
    /// is 0. A node also freezes and reopens its remote part of another node's account.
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
    /// The holds on an account, and those for it. Answered by [`ReplyBody::Holds`](super::ReplyBody::Holds).
    Holds {
        /// The account.
        account: AccountId,
    },
    /// Reads a page of the holds on an account and for it. Answered by [`ReplyBody::HoldPage`](super::ReplyBody::HoldPage).
    HoldPage {
        /// The account.
        account: AccountId,
        /// [`HoldPage::next`](super::HoldPage::next) of the previous page, or `None` for the first one.
        after: Option<(AccountId, TransferId)>,
        /// Maximum number of holds. No reply has more than [`HOLDS_TOLD_MAX`](super::HOLDS_TOLD_MAX).
        count: u64,
        /// Greatest height that the client has seen. A node below it answers `not_ready`.
        seen: Height,
    },
    /// Reads a page of the debts to a float. Answered by [`ReplyBody::Debts`](super::ReplyBody::Debts).
    Debts {
        /// The account that is owed.
        float: AccountId,
        /// [`DebtsPage::next`](crate::ledger::DebtsPage::next) of the previous page, or `None` for the first one.
        after: Option<AccountId>,
        /// Maximum number of debts. No reply has more than [`LIST_PAGE_MAX`](super::LIST_PAGE_MAX).
        count: u64,
        /// Greatest height that the client has seen. A node below it answers `not_ready`.
        seen: Height,
    },
    /// Looks up an id. Answered by [`ReplyBody::Traces`](super::ReplyBody::Traces).
    Trace {
        /// The id.
        id: TransferId,
    },
    /// Like [`CallBody::Trace`], for an approved hold. The node does not search its accounts.
    TraceHold {
        /// The id of the hold.
        id: TransferId,
        /// True if the node searches its chain, unless it remembers such a hold of its own.
        in_chain: bool,
        /// True if the node adds what has become of the hold.
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        state: bool,
    },
    /// Asks whether the node can decide requests now, and what it remembers of some ids. Answered by
    /// [`ReplyBody::Recalled`](super::ReplyBody::Recalled) in every state, without waiting for earlier questions.
    Recall {
        /// At most [`RECALLED_MAX`](super::RECALLED_MAX) ids, each with an account of this node.
        ids: Vec<(TransferId, AccountId)>,
    },
    /// Reads a balance. Answered by [`ReplyBody::Balance`](super::ReplyBody::Balance).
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
    /// Reads the balance of an account at all sites, at any node. Answered by [`ReplyBody::WholeBalance`](super::ReplyBody::WholeBalance).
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
    /// Reads unsettled entries of this home. Answered by [`ReplyBody::Log`](super::ReplyBody::Log).
    Log {
        /// Seq of the first entry.
        from: Seq,
    },
    /// Reads blocks of this node's chain. Answered by [`ReplyBody::Chain`](super::ReplyBody::Chain).
    Chain {
        /// Height of the first block. Genesis is not a block.
        from: Height,
        /// Height of the last block.
        to: Height,
    },
    /// Reads the genesis of the bank. Answered by [`ReplyBody::Genesis`](super::ReplyBody::Genesis).
    Genesis {
        /// Account after which the page begins; `None` for the first page.
        after: Option<AccountId>,
    },
    /// Starts a settlement. Answered by [`ReplyBody::Settled`](super::ReplyBody::Settled).
    Settle {
        /// Time limit in milliseconds.
        within_ms: u64,
    },
    /// Moves the money that this node can spend of shared accounts to the other nodes, because this one will be
    /// stopped. Answered by [`ReplyBody::Settled`](super::ReplyBody::Settled).
    Drain {
        /// Time limit in milliseconds.
        within_ms: u64,
    },
    /// Reads the status of the node, in every state. Answered by [`ReplyBody::Status`](super::ReplyBody::Status).
    Status,
    /// Reads settled entries of an account. Answered by [`ReplyBody::Statement`](super::ReplyBody::Statement).
    Statement(StatementQuery),
    /// Finds the payments with a reference, out of any account: settled ones, and those in the node's log.
    Refer {
        /// The reference.
        reference: Box<str>,
        /// With options, the answer is [`ReplyBody::ReferredPage`](super::ReplyBody::ReferredPage), and otherwise
        /// [`ReplyBody::Referred`](super::ReplyBody::Referred).
        #[serde(default, skip_serializing_if = "Option::is_none")]
        options: Option<ReferOptions>,
    },
    /// Asks which payments have no refunds. Answered by [`ReplyBody::Unrefunded`](super::ReplyBody::Unrefunded).
    Unrefunded {
        /// At most [`DESCRIBED_MAX`](super::DESCRIBED_MAX) payments. Their amounts are ignored.
        payments: Vec<Transfer>,
    },
    /// Lists the settled accounts that the client may read. Answered by [`ReplyBody::Accounts`](super::ReplyBody::Accounts).
    Accounts(AccountsQuery),
    /// Lists the settled payments that the client may read. Answered by [`ReplyBody::Payments`](super::ReplyBody::Payments).
    Payments(Box<PaymentsQuery>),
    /// Reads a page of a report. Answered by [`ReplyBody::Report`](super::ReplyBody::Report).
    Report(ReportCall),
    /// Reads the turnover of periods. Answered by [`ReplyBody::Turnover`](super::ReplyBody::Turnover).
    Turnover(TurnoverQuery),
    /// Reads a page of the movements of a period. Answered by [`ReplyBody::Journal`](super::ReplyBody::Journal).
    Journal(JournalCall),
    /// Raises the chain to the newest format level that this node reads. Answered by [`ReplyBody::Upgraded`](super::ReplyBody::Upgraded) when that level
    /// is in force.
    Upgrade {
        /// Nodes that are off for good, and need not take part.
        without: BTreeSet<NodeId>,
        /// Time limit in milliseconds.
        within_ms: u64,
    },
    /// Names the unit of the bank, once and for ever. Answered by [`ReplyBody::Settled`](super::ReplyBody::Settled).
    Unit {
        /// The unit.
        unit: Unit,
        /// Time limit in milliseconds.
        within_ms: u64,
    },
    /// Adds a unit besides the bank's own, once and for ever. Answered by [`ReplyBody::Settled`](super::ReplyBody::Settled).
    FurtherUnit {
        /// The unit, and the word with which the names of its accounts begin.
        further: FurtherUnit,
        /// Time limit in milliseconds.
        within_ms: u64,
    },
    /// Creates money until the bank has a total. Answered by [`ReplyBody::Settled`](super::ReplyBody::Settled).
    Supply {
        /// Account that gets the new money.
        to: AccountId,
        /// Sum of all balances in the unit of the account afterwards.
        total: Amount,
        /// Time limit in milliseconds.
        within_ms: u64,
    },
    /// Lists the nodes of the bank. Answered by [`ReplyBody::Members`](super::ReplyBody::Members).
    Members,
    /// Lists the last messages that the node has sent to others. Answered by [`ReplyBody::Sent`](super::ReplyBody::Sent).
    Sent {
        /// Number of the last message that the client knows. The reply has later messages.
        after: u64,
    },
    /// Gives a node a new store in place of its lost one. Answered by [`ReplyBody::Replaced`](super::ReplyBody::Replaced) when the chain has the change.
    Replace {
        /// The node.
        node: NodeId,
        /// Its new store, as [`CallBody::Members`] reports it.
        store: Incarnation,
        /// Time limit in milliseconds.
        within_ms: u64,
    },
    /// Removes a node: the one that gets the call, or one that is off for good. Answered by [`ReplyBody::Removed`](super::ReplyBody::Removed) when the
    /// chain has the change.
    Remove {
        /// The node.
        node: NodeId,
        /// Node that becomes the home of its accounts.
        heir: NodeId,
        /// Time limit in milliseconds.
        within_ms: u64,
    },
    /// Like `Remove`, for a site without a vote that may still run. Answered by
    /// [`ReplyBody::ShutOut`](super::ReplyBody::ShutOut).
    ShutOut {
        /// The site.
        node: NodeId,
        /// Node that becomes the home of its accounts.
        heir: NodeId,
        /// Time limit in milliseconds.
        within_ms: u64,
    },
    /// Names all voters of the bank. Answered by [`ReplyBody::Settled`](super::ReplyBody::Settled) when the chain has the change.
    Voters {
        /// The voters: 1, 3, 5 or 7 nodes.
        voters: BTreeSet<NodeId>,
        /// Time limit in milliseconds.
        within_ms: u64,
    },
    /// Adds a new node to the bank. Answered by [`ReplyBody::Added`](super::ReplyBody::Added) when the chain has the change.
    Add {
        /// The node.
        node: NodeId,
        /// Its store, as [`CallBody::Members`] reports it.
        store: Incarnation,
        /// Time limit in milliseconds.
        within_ms: u64,
    },
    /// Makes payments, holds, charges, releases and refunds, with any options. Answered by [`ReplyBody::Outcomes`](super::ReplyBody::Outcomes) with one
    /// outcome for each leg. [`CallBody::Pay`] is its compact form for legs with one payer and a fixed amount.
    Order {
        /// Event to wait for.
        wait: Wait,
        /// Waiting time in milliseconds, as for transfers.
        within_ms: u64,
        /// Deadline, as for [`CallBody::Pay`].
        until_ms: u64,
        /// The legs, which are decided in this order. They have at most [`DESCRIBED_MAX`](super::DESCRIBED_MAX) transfers in all.
        legs: Vec<CallLeg>,
        /// True if all legs are made, or none.
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        together: bool,
        /// True if approvals have the balance of their payers, as far as the client may read these.
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        balance: bool,
    },
    /// Like [`CallBody::Set`], or without a state like [`CallBody::Open`], with a reference.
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
        /// With the state frozen: the account that gets all money of this one, now and later.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        successor: Option<AccountId>,
        /// Event to wait for.
        wait: Wait,
        /// Waiting time in milliseconds, as for transfers.
        within_ms: u64,
    },
    /// Asks whether an account of this home has used a key. Answered by [`ReplyBody::Used`](super::ReplyBody::Used).
    Used {
        /// The account, or its part at this site.
        account: AccountId,
        /// A reference with its kind, or the key of an order.
        key: Details,
        /// True if waiting orders count too. A node that has checked them answers
        /// [`ReplyBody::Unused`](super::ReplyBody::Unused) for a new key.
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        or_waiting: bool,
        /// More accounts to ask about. The node answers [`ReplyBody::Unused`](super::ReplyBody::Unused) if the key is new
        /// for all. Any other answer says nothing about them.
        #[serde(default, skip_serializing_if = "Vec::is_empty")]
        others: Vec<AccountId>,
    },
    /// Asks how much the node's peers advance to an account. Answered by [`ReplyBody::Lenders`](super::ReplyBody::Lenders).
    Lenders {
        /// The account.
        account: AccountId,
    },
    /// Adds an expiry rule, or replaces the one with the same prefix. Answered by
    /// [`ReplyBody::Settled`](super::ReplyBody::Settled).
    Expiry {
        /// The rule.
        rule: ExpiryRule,
        /// Time limit in milliseconds.
        within_ms: u64,
    },
    /// Changes the end or the refill of an account, or opens it with an end. Answered as [`CallBody::Open`].
    Schedule {
        /// Id of the request.
        id: TransferId,
        /// The account. A site other than its home can change the end, too: the call then names the part at that site.
        account: AccountId,
        /// The change.
        schedule: Schedule,
        /// True if the account is to be opened.
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        opens: bool,
        /// A name of the request, which the account uses once, or an empty text.
        reference: Box<str>,
        /// Event to wait for.
        wait: Wait,
        /// Waiting time in milliseconds, as for transfers.
        within_ms: u64,
    },
}
