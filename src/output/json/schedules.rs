//! The ends, refills and packs of accounts, and the bank's rules of expiry.

use serde::Serialize;

use super::{Digits, time};
use crate::client::Sweep;
use crate::client::{AccountChange, Client, Order, ReadLevel};
use crate::ledger::Schedule;
use crate::ledger::{ExpiryRule, Pack, Refill, ZoneName};
use crate::types::{AccountId, Amount, TransferId};

/// The expiry date, the refill and the packs of an account.
#[derive(Clone, Debug, Default, Serialize)]
#[cfg_attr(feature = "http", derive(utoipa::ToSchema), schema(as = AccountSchedule))]
pub(crate) struct AccountScheduleJson {
    /// Expiry time of the account, in milliseconds since 1970. Absent if it never expires.
    #[serde(skip_serializing_if = "Option::is_none")]
    expires_ms: Option<u64>,
    /// `expires_ms` to the second, in UTC.
    #[serde(skip_serializing_if = "Option::is_none")]
    expires: Option<String>,
    /// Present if the account has expired, by the clock of the node that answered.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    #[cfg_attr(feature = "http", schema(required = false))]
    expired: bool,
    /// The refill of the account, if it has one.
    #[serde(skip_serializing_if = "Option::is_none")]
    refill: Option<AccountRefillJson>,
    /// Present only for a pack account: its packs that have credits left, the earliest first.
    #[serde(skip_serializing_if = "Option::is_none")]
    packs: Option<Vec<PackJson>>,
}

impl AccountScheduleJson {
    pub(crate) fn new(expires_ms: Option<u64>, expired: bool, refill: Option<&Refill>) -> Self {
        let refill = refill.map(|refill| AccountRefillJson {
            total: refill.total,
            total_text: Digits(refill.total),
            from: refill.source,
            every: refill.every.name(),
            zone: refill.zone.to_string(),
            start_ms: refill.start_ms,
            up_to: refill.up_to,
            next_ms: refill.next_ms,
        });
        Self { expires_ms, expires: expires_ms.map(time), expired, refill, packs: None }
    }

    /// Adds the packs of a pack account, with their dates in the time zone of its rule.
    pub(crate) fn with_packs(self, packs: Option<&[Pack]>, zone: Option<&ZoneName>) -> Self {
        let Some(packs) = packs else { return self };
        let zone = zone.cloned().unwrap_or_default();
        let json = |pack: &Pack| PackJson {
            expires_ms: pack.expires_ms,
            valid_through: pack.valid_through(&zone),
            left: pack.left,
            left_text: Digits(pack.left),
            expired: pack.is_expired,
        };
        Self { packs: Some(packs.iter().map(json).collect()), ..self }
    }
}

/// The credits of a pack account that expire on one date.
#[derive(Clone, Debug, Serialize)]
#[cfg_attr(feature = "http", derive(utoipa::ToSchema), schema(as = Pack))]
struct PackJson {
    /// Expiry time of the credits, in milliseconds since 1970; `null` if they never expire.
    expires_ms: Option<u64>,
    /// The last day on which they are valid, as `YYYY-MM-DD` in the time zone of the expiry rule.
    valid_through: Option<String>,
    /// The credits that are left, including held ones.
    left: Amount,
    /// `left` as a text.
    left_text: Digits,
    /// Present if the date has passed, by the clock of the node that answered. The credits can be spent until they are
    /// swept.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    #[cfg_attr(feature = "http", schema(required = false))]
    expired: bool,
}

/// A payment that fills an account up once in each period.
#[derive(Clone, Debug, Serialize)]
#[cfg_attr(feature = "http", derive(utoipa::ToSchema), schema(as = AccountRefill))]
struct AccountRefillJson {
    /// The total to which the account is filled.
    total: Amount,
    /// `total` as a text.
    total_text: Digits,
    /// The account that pays.
    from: AccountId,
    /// `day`, `week`, `month` or `year`.
    every: &'static str,
    /// The time zone of the periods.
    zone: String,
    /// The beginning of any one period, in milliseconds since 1970.
    start_ms: Option<u64>,
    /// True if a payer with insufficient funds pays as much as it has.
    up_to: bool,
    /// The time at which the next refill is due. It is in the past while that cannot be paid.
    next_ms: u64,
}

/// Consequences of a new expiry date or refill that the caller may not expect.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize)]
#[cfg_attr(feature = "http", derive(utoipa::ToSchema), schema(as = ScheduleNotes))]
pub(crate) struct ScheduleNotesJson {
    /// After a new refill: the time at which the next one is due, in milliseconds since 1970.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) next_refill_ms: Option<u64>,
    /// After the stop of a refill: the account that has replaced this one, and is still refilled.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) refill_moved_to: Option<AccountId>,
    /// Present if a new expiry date is not settled yet, so the home site may still sweep the account by the old one.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    #[cfg_attr(feature = "http", schema(required = false))]
    pub(crate) may_be_swept: bool,
}

impl ScheduleNotesJson {
    /// Time limit for reading the account after the change.
    const READ_WITHIN: std::time::Duration = std::time::Duration::from_secs(3);

    /// Returns the facts that the sender of an approved change may not expect, as far as the client can read them.
    pub(crate) async fn read(client: &Client, order: &Order<AccountChange>, is_settled: bool) -> Self {
        if let Some(Schedule::End(_)) = order.legs.schedule {
            return Self { may_be_swept: !is_settled, ..Self::default() };
        }
        let Ok(balance) = client.whole_balance(order.legs.account, ReadLevel::Local, Self::READ_WITHIN).await else {
            return Self::default();
        };
        let next_refill_ms = balance.told.refill.map(|refill| refill.next_ms);
        Self { next_refill_ms, refill_moved_to: balance.told.refill_moved_to, ..Self::default() }
    }
}

/// A rule by which accounts expire.
#[derive(Clone, Debug, Serialize)]
#[cfg_attr(feature = "http", derive(utoipa::ToSchema), schema(as = ExpiryRule))]
pub(crate) struct RuleJson {
    /// The accounts that can expire, such as `gift-*`.
    accounts: String,
    /// The account that gets their money when they have expired.
    rest_to: AccountId,
    /// The term of new accounts, such as `3 years`; `null` if they get no expiry date automatically.
    after: Option<String>,
    /// The time zone in which their last day ends.
    zone: String,
    /// The grace period between an account's expiry and the sweep of its funds, in milliseconds.
    grace_ms: u64,
    /// Present if each top-up extends its account's expiry date to `after` from that day.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    #[cfg_attr(feature = "http", schema(required = false))]
    renew: bool,
    /// Present if new accounts do not expire as a whole, but each load expires `after` its own day.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    #[cfg_attr(feature = "http", schema(required = false))]
    packs: bool,
}

impl From<&ExpiryRule> for RuleJson {
    fn from(rule: &ExpiryRule) -> Self {
        Self {
            accounts: format!("{}*", rule.prefix),
            rest_to: rule.rest_to,
            after: rule.after.map(|term| term.to_string()),
            zone: rule.zone.to_string(),
            grace_ms: rule.grace_ms,
            renew: rule.renew,
            packs: rule.packs,
        }
    }
}

/// A payment that has taken money from an expired account. Its refund gives the money back.
#[derive(Clone, Debug, Serialize)]
#[cfg_attr(feature = "http", derive(utoipa::ToSchema), schema(as = Sweep))]
pub(crate) struct SweepJson {
    /// Id of the payment.
    id: TransferId,
    /// The account that got the money.
    to: AccountId,
    /// The amount.
    amount: Amount,
    /// `amount` as a text.
    amount_text: Digits,
}

impl From<&Sweep> for SweepJson {
    fn from(&Sweep { id, to, amount, .. }: &Sweep) -> Self {
        Self { id, to, amount, amount_text: Digits(amount) }
    }
}
