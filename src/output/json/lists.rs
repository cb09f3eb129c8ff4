//! Rows of the lists of accounts and of payments.

use serde::Serialize;

use super::fields::DetailsJson;
use super::{AccountScheduleJson, Digits, UnitJson, time};
use crate::client::{ListedAccount, ListedPayment};
use crate::ledger::{AccountState, DueMark};
use crate::types::{AccountId, Amount, Height, NodeId, TransferId, UnitTable};

/// An account with its money at all sites, as the chain has it.
#[derive(Clone, Debug, Serialize)]
#[cfg_attr(feature = "http", derive(utoipa::ToSchema), schema(as = ListedAccount))]
pub(crate) struct ListedAccountJson {
    /// The account.
    account: AccountId,
    /// Its state.
    state: AccountState,
    /// Its money at all sites, including the held money.
    total: Amount,
    /// `total` as a text.
    total_text: Digits,
    /// The sum of its open holds.
    held: Amount,
    /// `held` as a text.
    held_text: Digits,
    /// The sum of its open advances.
    owed: Amount,
    /// `owed` as a text.
    owed_text: Digits,
    /// The unit of the amounts. Absent for the bank's own unit.
    #[serde(skip_serializing_if = "Option::is_none")]
    unit: Option<UnitJson>,
    #[serde(flatten)]
    schedule: AccountScheduleJson,
}

impl ListedAccountJson {
    pub(crate) fn new(listed: &ListedAccount, units: &UnitTable) -> Self {
        let ListedAccount { account, state, total, held, owed, .. } = *listed;
        Self {
            account,
            state,
            total,
            total_text: Digits(total),
            held,
            held_text: Digits(held),
            owed,
            owed_text: Digits(owed),
            unit: UnitJson::further_of(account, units),
            schedule: AccountScheduleJson::new(listed.expires_ms, listed.is_expired, listed.refill.as_ref())
                .with_packs(listed.packs.as_deref(), listed.zone.as_ref()),
        }
    }
}

/// A payment between two accounts.
#[derive(Clone, Debug, Serialize)]
#[cfg_attr(feature = "http", derive(utoipa::ToSchema), schema(as = ListedPayment))]
pub(crate) struct ListedPaymentJson {
    /// Id of the payment.
    id: TransferId,
    /// The account that paid.
    from: AccountId,
    /// The site that paid. Absent if it is the account's own node.
    #[serde(skip_serializing_if = "Option::is_none")]
    at: Option<NodeId>,
    /// The account that was paid.
    to: AccountId,
    /// The amount.
    amount: Amount,
    /// `amount` as a text.
    amount_text: Digits,
    /// The unit of the amounts. Absent for the bank's own unit.
    #[serde(skip_serializing_if = "Option::is_none")]
    unit: Option<UnitJson>,
    /// Height of the block that contains the payment; 0 if it is unsettled.
    height: Height,
    /// Time of approval, to the second, in UTC.
    time: String,
    /// Time of approval, in milliseconds since 1970.
    time_ms: u64,
    #[serde(flatten)]
    details: DetailsJson,
    /// Present if the payment is no sale, but a sweep or a refill.
    #[serde(skip_serializing_if = "Option::is_none")]
    due: Option<DueMark>,
    /// Present if the payment is the refund of a sweep, and so negative breakage.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    #[cfg_attr(feature = "http", schema(required = false))]
    returns_sweep: bool,
    /// The sum of its refunds. Absent if there is none.
    #[serde(skip_serializing_if = "Option::is_none")]
    refunded: Option<Amount>,
    /// `refunded` as a text.
    #[serde(skip_serializing_if = "Option::is_none")]
    refunded_text: Option<Digits>,
    /// Present if the payment is approved and final, and the chain of the list does not have it yet.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    unsettled: bool,
}

impl ListedPaymentJson {
    pub(crate) fn new(listed: &ListedPayment, units: &UnitTable) -> Self {
        let ListedPayment { id, from, at, to, amount, height, time_ms, .. } = *listed;
        let amount_text = Digits(amount);
        let details = DetailsJson::of(Some(&listed.details));
        let refunded = listed.refunded.filter(|refunded| *refunded > Amount::ZERO);
        Self {
            id,
            from,
            at,
            to,
            amount,
            amount_text,
            unit: UnitJson::further_of(from, units),
            height,
            time: time(time_ms),
            time_ms,
            details,
            due: listed.details.due,
            returns_sweep: listed.returns_sweep,
            refunded,
            refunded_text: refunded.map(Digits),
            unsettled: listed.is_unsettled,
        }
    }
}
