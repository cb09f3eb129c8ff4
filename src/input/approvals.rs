//! The table of lost approvals, which `paxbank members lost` writes and `paxbank run` reads.
//!
//! A *lost approval* is something that a node had approved, and that was lost with its store before a block had it. The
//! table is CSV, and begins with the columns of a table of payments.

mod reader;

use std::borrow::Cow;

pub(crate) use self::reader::{peek, read};
use crate::input::read_back::to_read_back;
use crate::ledger::{AccountState, Details, End, PaymentPart, Refill, Schedule};
use crate::output::csv::{Dialect, marked};
use crate::output::json::{self, MetadataJson};
use crate::types::time::timestamp;
use crate::types::{AccountId, Amount, Height, TransferId, Unit, sum};

/// The cell `until` of an account that does not expire.
const NEVER: &str = "never";

/// An approval that a store had, and the bank lacks.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct LostApproval {
    pub kind: ApprovalKind,
    /// The id that it had, and gets again.
    pub id: TransferId,
    /// The time of the approval, in milliseconds since 1970.
    pub time_ms: u64,
    /// The part of each payer, in their order, and at least one. A row about one account has it on both sides.
    pub parts: Vec<PaymentPart>,
    pub details: Details,
    /// The name of its group. Consecutive rows with the same name are made together.
    pub group: Option<Box<str>>,
    /// The block that ended the store. An approval that was made again is above it.
    pub lost_at: Height,
}

/// The values of the column `action`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ApprovalKind {
    /// A payment, a refund, or the charge of a hold.
    Pay,
    /// A payment of all money out of a frozen account (L18).
    PayOut,
    Hold,
    Release,
    Open,
    Set(AccountState),
    /// A freeze of a lost card. The row's payee is the card that replaces it (C1).
    Replace,
    /// A new end of an account (E2).
    Expire,
    /// A new refill, whose payee is the source, and whose amount is the total (F1).
    Refill,
    StopRefill,
    /// The payment of a refill. It is repeated as far as the new store has not made it, and the account lacks it.
    Fill,
    /// New money. The amount is the new total.
    Supply,
}

impl ApprovalKind {
    const ALL: [Self; 14] = [
        Self::Pay,
        Self::PayOut,
        Self::Hold,
        Self::Release,
        Self::Open,
        Self::Set(AccountState::Frozen),
        Self::Set(AccountState::Closed),
        Self::Set(AccountState::Open),
        Self::Replace,
        Self::Expire,
        Self::Refill,
        Self::StopRefill,
        Self::Fill,
        Self::Supply,
    ];

    pub(crate) fn name(self) -> &'static str {
        match self {
            Self::Pay => "pay",
            Self::PayOut => "pay-out",
            Self::Hold => "hold",
            Self::Release => "release",
            Self::Open => "open",
            Self::Set(AccountState::Frozen) => "freeze",
            Self::Set(AccountState::Closed) => "close",
            Self::Set(AccountState::Open) => "reopen",
            Self::Replace => "replace",
            Self::Expire => "expire",
            Self::Refill => "refill",
            Self::StopRefill => "stop-refill",
            Self::Fill => "fill",
            Self::Supply => "supply",
        }
    }

    fn has_payee(self) -> bool {
        matches!(
            self,
            Self::Pay | Self::PayOut | Self::Hold | Self::Release | Self::Replace | Self::Refill | Self::Fill
        )
    }

    fn has_amount(self) -> bool {
        matches!(self, Self::Pay | Self::PayOut | Self::Hold | Self::Refill | Self::Fill | Self::Supply)
    }
}

/// The columns, in their order.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Field {
    From,
    To,
    Amount,
    Reference,
    Note,
    Refund,
    Action,
    Id,
    LostAt,
    Parts,
    Group,
    Hold,
    Until,
    PaidTo,
    Time,
    Metadata,
}

impl LostApproval {
    /// Returns the first debit account, or the account that the row is about.
    pub(crate) fn from(&self) -> AccountId {
        self.parts[0].from
    }

    pub(crate) fn to(&self) -> AccountId {
        self.parts[0].to
    }

    pub(crate) fn amount(&self) -> Amount {
        sum(self.parts.iter().map(|part| part.amount))
    }

    fn cell(&self, field: Field) -> Cow<'_, str> {
        let Details { reference, note, refund_of, until_ms, from_hold, paid_to, .. } = &self.details;
        let texts = || to_read_back(reference.as_deref().unwrap_or_default(), note.as_deref().unwrap_or_default());
        let typed = |amount| Unit::of(self.from()).typed(amount);
        let id = |id: Option<TransferId>| id.map_or_default(|id| id.to_string()).into();
        let schedule = self.details.schedule.as_deref();
        let refill = schedule.and_then(Schedule::refill);
        let until_ms = match schedule {
            Some(Schedule::End(end)) => end.ms(),
            _ => until_ms.or_else(|| refill?.start_ms),
        };

        match field {
            Field::Note if self.kind == ApprovalKind::Refill => refill.map_or_default(periods_text).into(),
            Field::Until if schedule == Some(&Schedule::End(End::Never)) => NEVER.into(),
            Field::From => self.accounts(|part| part.from),
            Field::To if self.kind.has_payee() => self.accounts(|part| part.to),
            Field::Amount if self.kind.has_amount() => typed(self.amount()).into(),
            Field::Reference => texts()[0].clone(),
            Field::Note => texts()[1].clone(),
            Field::Refund => id(*refund_of),
            Field::Action => self.kind.name().into(),
            Field::Id => id(Some(self.id)),
            Field::LostAt => self.lost_at.to_string().into(),
            Field::Parts if self.parts.len() > 1 => {
                self.parts.iter().map(|part| typed(part.amount)).collect::<Vec<_>>().join(" + ").into()
            }
            Field::Group => self.group.as_deref().unwrap_or_default().into(),
            Field::Hold => id(*from_hold),
            Field::Until => until_ms.map_or_default(time_text).into(),
            Field::PaidTo => paid_to.as_ref().map_or_default(ToString::to_string).into(),
            Field::Time => time_text(self.time_ms).into(),
            Field::Metadata => self.metadata_cell().into(),
            Field::To | Field::Amount | Field::Parts => "".into(),
        }
    }

    /// Returns the metadata as a JSON object, which keeps each value exactly, or an empty cell.
    fn metadata_cell(&self) -> String {
        let object = MetadataJson::of(&self.details.metadata).map(|metadata| json::value(&metadata).to_string());
        marked(&object.unwrap_or_default(), false).into_owned()
    }

    /// Returns the cell of one side of the parts: an account, or a list.
    fn accounts(&self, side: fn(&PaymentPart) -> AccountId) -> Cow<'static, str> {
        let mut names: Vec<_> = self.parts.iter().map(|part| side(part).to_string()).collect();
        names.dedup();
        if names.len() == 1 { names.concat().into() } else { format!("\"{}\"", names.join(",")).into() }
    }
}

/// Returns the note of a refill's row, such as `month Europe/Berlin up-to next 2027-01-31T23:00:00Z`.
fn periods_text(refill: &Refill) -> String {
    let up_to = if refill.up_to { " up-to" } else { "" };
    let next = refill.wanted_next_ms.map_or_default(|ms| format!(" next {}", time_text(ms)));
    format!("{} {}{up_to}{next}", refill.every.name(), refill.zone)
}

fn time_text(unix_ms: u64) -> String {
    format!("{:.3}", timestamp(unix_ms)).replace(".000", "")
}

/// Formats the table, without a last line feed. It has the column `metadata` only if a row needs it.
pub(crate) fn write(approvals: &[LostApproval]) -> String {
    let has_metadata = approvals.iter().any(|approval| !approval.details.metadata.is_empty());
    let columns: Vec<_> =
        reader::COLUMNS.iter().filter(|column| has_metadata || column.kind != Field::Metadata).collect();

    let header = Dialect::Programs.header(columns.iter().map(|column| column.names[0]));
    let row = |approval: &LostApproval| Dialect::Programs.row(columns.iter().map(|column| approval.cell(column.kind)));
    std::iter::once(header).chain(approvals.iter().map(row)).collect::<Vec<_>>().join("\n")
}
