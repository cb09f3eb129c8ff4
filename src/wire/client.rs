//! The calls of clients, and the replies of nodes, on the client port.
//!
//! A client sends [`Call`]s, each with a tag of its own, without waiting for replies. Each [`Reply`] repeats the tag of
//! its call, and replies come in any order. A call of transfers gets replies until each transfer has its outcome. Any
//! other call gets one reply. The first call on a connection is [`CallBody::Hello`].

mod call;
mod reply;

use std::time::Duration;

use serde::de::value::{self, StrDeserializer};
use serde::{Deserialize, Serialize};

pub use super::access_status::AccessStatus;
pub use super::account::{Balance, Hold, HoldPage};
pub use super::envelope::{Call, Reply};
pub(crate) use super::failure::FailureFact;
pub use super::failure::{Failure, FailureCode};
use super::frame::FrameLimits;
pub(crate) use super::gaps::ClosedAdvice;
pub use super::gaps::Gaps;
pub use super::genesis::{GENESIS_PAGE_MAX, GenesisPage};
pub use super::journal::{JournalCall, JournalCursor, JournalPage, Movement, MovementKind};
pub use super::last_heard::LastHeard;
pub use super::left_behind::SiteRemains;
pub use super::leg::CallLeg;
pub use super::lists::{
    AccountsPage, AccountsQuery, CursorError, LIST_PAGE_MAX, ListedAccount, ListedPayment, PaymentCursor, PaymentsPage,
    PaymentsQuery,
};
pub use super::members::{MemberStatus, PeerStatus, PeerStatuses};
pub use super::outcome::TransferOutcome;
pub use super::recall::{Condition, Known, RECALLED_MAX};
pub use super::report::{PeriodSums, ReportCall, ReportCursor, ReportPage};
pub use super::sent::{SENT_MAX, SentMessage};
pub use super::site_report::{FloatReport, SiteNews, SiteReport};
pub use super::statement::{ReferOptions, Referred, STATEMENT_PAGE_MAX, StatementEntry, StatementPage, StatementQuery};
pub use super::status::{Levels, State, Status};
pub use super::turnover::{Sellers, Turnover, TurnoverLine, TurnoverPage, TurnoverQuery};
pub use super::version::{CLIENT_PROTOCOL_NEWEST, CLIENT_PROTOCOL_VERSION, client_protocol_for};
pub use super::welcome::Welcome;
use crate::ledger::{Details, OPERATION_BYTES_MAX, Request, Wait};
use crate::types::codec::ValueReader;
use crate::types::{AccountId, Amount, TransferId};
pub use call::CallBody;
pub use reply::{LogEntry, ReplyBody};

/// Limits for the frames of clients.
pub const CALL_LIMITS: FrameLimits =
    FrameLimits { bytes_max: 7 << 18, idle: Duration::from_secs(300), finish: Duration::from_secs(10) };

/// Maximum length of a reply in bytes: a page of blocks that ends with the largest one.
pub const REPLY_BYTES_MAX: usize = 16 << 20;

/// Maximum number of transfers in a call.
pub const TRANSFERS_MAX: usize = 8_192;
const _: () = assert!(TRANSFERS_MAX * OPERATION_BYTES_MAX < CALL_LIMITS.bytes_max);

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

impl CallBody {
    /// Reads [`CallBody::Transfers`] or [`CallBody::Pay`] without serde, which is faster.
    pub(super) fn read_transfers(from: &mut ValueReader<'_>) -> Option<Self> {
        from.begin(1)?;
        let has_deadline = match from.text()? {
            b"transfers" => false,
            b"pay" => true,
            _ => return None,
        };

        // `Pay` has the further field `until_ms`, and may have `details` as a fifth.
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
        let detail = |from: &mut ValueReader<'_>| {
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
    fn read(from: &mut ValueReader<'_>) -> Option<Self> {
        from.row(4)?;
        let id = u128::from_be_bytes(from.bytes()?).into();
        let debited = AccountId::from_text(from.text()?)?;
        let credited = AccountId::from_text(from.text()?)?;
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

#[cfg(test)]
mod tests;
