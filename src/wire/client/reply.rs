//! The answers of nodes.

use std::collections::BTreeSet;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use super::{
    AccountsPage, Balance, Condition, Failure, GenesisPage, Hold, HoldPage, JournalPage, Known, MemberStatus,
    PaymentsPage, Referred, ReportPage, SentMessage, SiteRemains, StatementPage, Status, TransferOutcome, TurnoverPage,
    Welcome,
};
use crate::ledger::{Block, DebtsPage, Entry, Extras, Found, Operation, WholeBalance};
use crate::types::{Amount, Height, NodeId, Seq, TransferId};

/// The answers of nodes.
#[expect(clippy::large_enum_variant, reason = "an answer is built once, and encoded")]
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum ReplyBody {
    /// Answer to [`CallBody::Hello`](super::CallBody::Hello).
    Welcome(Welcome),
    /// Answer to [`CallBody::Transfers`](super::CallBody::Transfers) and similar calls: some outcomes.
    Outcomes(Vec<TransferOutcome>),
    /// Answer to [`CallBody::Trace`](super::CallBody::Trace): a trace for each debit account that has used the id, as far as this node knows. For
    /// accounts of other homes, it knows the settled ones.
    Traces {
        /// Height up to which the chain was searched.
        height: Height,
        /// The traces.
        traces: Vec<Found>,
    },
    /// Answer to [`CallBody::Recall`](super::CallBody::Recall).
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
    /// Answer to [`CallBody::Used`](super::CallBody::Used): the id and the amount of the entry. For the key of an order, the hash of its legs
    /// replaces the amount.
    Used(Option<(TransferId, Amount)>),
    /// Answer to [`CallBody::Used`](super::CallBody::Used) with `or_waiting` or `others`: the key is new.
    Unused {},
    /// Answer to [`CallBody::Unrefunded`](super::CallBody::Unrefunded): true for each payment that the client may read, and
    /// of which the node knows no refund.
    Unrefunded(Vec<bool>),
    /// Answer to [`CallBody::Lenders`](super::CallBody::Lenders): each peer with a float, and its limit.
    Lenders(Vec<(NodeId, Amount)>),
    /// Answer to [`CallBody::Balance`](super::CallBody::Balance).
    Balance(Balance),
    /// Answer to [`CallBody::WholeBalance`](super::CallBody::WholeBalance).
    WholeBalance {
        /// The balance in this node's chain, with its own unsettled entries.
        balance: WholeBalance,
        /// Nodes to which this node has a link.
        peers_up: BTreeSet<NodeId>,
    },
    /// Answer to [`CallBody::Log`](super::CallBody::Log): at most [`LOG_PAGE_MAX`](super::LOG_PAGE_MAX) entries in seq order.
    Log(Vec<LogEntry>),
    /// Answer to [`CallBody::Log`](super::CallBody::Log) if some of the entries have times or details.
    Entries {
        /// At most [`LOG_PAGE_MAX`](super::LOG_PAGE_MAX) entries in seq order.
        entries: Vec<LogEntry>,
        /// Times and details of the entries.
        extras: Extras,
    },
    /// Answer to [`CallBody::Chain`](super::CallBody::Chain): as many blocks as fit into a reply, or none if the chain has none.
    Chain {
        /// Height of the node.
        height: Height,
        /// The blocks in height order, without a gap.
        blocks: Vec<Arc<Block>>,
    },
    /// Answer to [`CallBody::Genesis`](super::CallBody::Genesis): at most [`GENESIS_PAGE_MAX`](super::GENESIS_PAGE_MAX) accounts.
    Genesis(GenesisPage),
    /// Answer to [`CallBody::Settle`](super::CallBody::Settle).
    Settled {
        /// Height after the settlement.
        height: Height,
        /// Nodes whose unsettled entries the settlement does not include.
        not_heard: BTreeSet<NodeId>,
    },
    /// Answer to [`CallBody::Status`](super::CallBody::Status).
    Status(Status),
    /// Answer to [`CallBody::Statement`](super::CallBody::Statement): at most [`STATEMENT_PAGE_MAX`](super::STATEMENT_PAGE_MAX) entries.
    Statement(StatementPage),
    /// Answer to [`CallBody::Refer`](super::CallBody::Refer): at most [`REFERRED_MAX`](super::REFERRED_MAX) payments, the newest first.
    Referred(Vec<Referred>),
    /// Answer to [`CallBody::Refer`](super::CallBody::Refer) with options.
    ReferredPage {
        /// The entries, the newest first.
        entries: Vec<Referred>,
        /// Point before which the next page begins; `None` on the last page.
        next: Option<super::PaymentCursor>,
    },
    /// Answer to [`CallBody::Holds`](super::CallBody::Holds): at most [`HOLDS_TOLD_MAX`](super::HOLDS_TOLD_MAX) holds.
    Holds(Vec<Hold>),
    /// Answer to [`CallBody::Accounts`](super::CallBody::Accounts): at most [`LIST_PAGE_MAX`](super::LIST_PAGE_MAX) accounts.
    Accounts(AccountsPage),
    /// Answer to [`CallBody::Payments`](super::CallBody::Payments): at most [`LIST_PAGE_MAX`](super::LIST_PAGE_MAX) payments.
    Payments(PaymentsPage),
    /// Answer to [`CallBody::Report`](super::CallBody::Report).
    Report(ReportPage),
    /// Answer to [`CallBody::Turnover`](super::CallBody::Turnover).
    Turnover(TurnoverPage),
    /// Answer to [`CallBody::Journal`](super::CallBody::Journal).
    Journal(JournalPage),
    /// Answer to [`CallBody::HoldPage`](super::CallBody::HoldPage).
    HoldPage {
        /// The holds of this node, and the settled ones of all others.
        page: HoldPage,
        /// Nodes to which this node has a link.
        peers_up: BTreeSet<NodeId>,
    },
    /// Answer to [`CallBody::Debts`](super::CallBody::Debts).
    Debts(DebtsPage),
    /// Answer to [`CallBody::Upgrade`](super::CallBody::Upgrade).
    Upgraded {
        /// Format level in force.
        level: u8,
        /// Height from which on the level is in force.
        height: Height,
    },
    /// Answer to [`CallBody::Members`](super::CallBody::Members): all nodes by name.
    Members(Vec<MemberStatus>),
    /// Answer to [`CallBody::Sent`](super::CallBody::Sent): the last messages in their order, at most [`SENT_MAX`](super::SENT_MAX).
    Sent(Vec<SentMessage>),
    /// Answer to [`CallBody::Replace`](super::CallBody::Replace).
    Replaced {
        /// Height from which on the new store counts.
        height: Height,
    },
    /// Answer to [`CallBody::Remove`](super::CallBody::Remove).
    Removed {
        /// Height from which on the heir is the home.
        height: Height,
    },
    /// Answer to [`CallBody::ShutOut`](super::CallBody::ShutOut).
    ShutOut(SiteRemains),
    /// Answer to [`CallBody::Add`](super::CallBody::Add).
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
