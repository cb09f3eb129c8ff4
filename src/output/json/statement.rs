//! Entries of statements, and the payments with a reference.

use std::collections::BTreeSet;

use serde::Serialize;

use super::fields::DetailsJson;
use super::parties::{PartiesJson, split_part};
use super::{Digits, MetadataJson, UnitJson, time};
use crate::client::{self, Findings, Referred};
use crate::ledger::{DebtMark, DueMark, ReferenceKind};
use crate::types::{AccountId, Amount, Height, NodeId, TransferId, UnitTable};

/// An entry in the statement of an account.
#[derive(Clone, Debug, Serialize)]
#[cfg_attr(feature = "http", derive(utoipa::ToSchema), schema(as = StatementEntry))]
pub(crate) struct StatementEntryJson {
    /// Number of the entry on this account. All nodes use the same numbers.
    pub(crate) number: u64,
    /// Height of the block that contains the entry; 0 for the opening balance of the account.
    pub(crate) height: Height,
    /// Time of approval, to the second, in UTC.
    #[cfg_attr(feature = "http", schema(required))]
    pub(crate) time: Option<String>,
    /// Time of approval, in milliseconds since 1970.
    #[cfg_attr(feature = "http", schema(required))]
    pub(crate) time_ms: Option<u64>,
    /// Id of the payment.
    #[cfg_attr(feature = "http", schema(required))]
    pub(crate) id: Option<TransferId>,
    /// The other account of the payment.
    #[cfg_attr(feature = "http", schema(required))]
    pub(crate) other: Option<AccountId>,
    /// If `other` is a site balance, such as `alice..A@B`: its account, `alice@A`.
    #[serde(skip_serializing_if = "Option::is_none")]
    other_account: Option<AccountId>,
    /// If `other` is a site balance: its site, `B`.
    #[serde(skip_serializing_if = "Option::is_none")]
    other_at: Option<NodeId>,
    /// In a statement of all sites: the site that paid or got the amount, unless that is the home site.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) at: Option<NodeId>,
    /// The amount that came in.
    pub(crate) credit: Amount,
    /// `credit` as a text.
    pub(crate) credit_text: Digits,
    /// The amount that went out.
    pub(crate) debit: Amount,
    /// `debit` as a text.
    pub(crate) debit_text: Digits,
    /// The balance after this entry, in the order of the chain.
    pub(crate) balance: Amount,
    /// `balance` as a text.
    pub(crate) balance_text: Digits,
    /// The unit of the amounts. Absent for the bank's own unit.
    #[serde(skip_serializing_if = "Option::is_none")]
    unit: Option<UnitJson>,
    /// The purpose, such as the number of an invoice.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) reference: Option<Box<str>>,
    /// A note of the payer.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) note: Option<Box<str>>,
    /// The keys and values that the caller attached. Absent if there are none.
    #[serde(skip_serializing_if = "Option::is_none")]
    metadata: Option<MetadataJson>,
    /// The payment that this entry refunds, wholly or in part.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) refund_of: Option<TransferId>,
    /// Present if the entry is no payment, but an advance of a site or its repayment.
    #[serde(skip_serializing_if = "Option::is_none")]
    debt: Option<DebtMark>,
    /// Present if the payment is no sale, but a sweep or a refill.
    #[serde(skip_serializing_if = "Option::is_none")]
    due: Option<DueMark>,
    /// Present if the payment is the refund of a sweep, and so negative breakage.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    #[cfg_attr(feature = "http", schema(required = false))]
    returns_sweep: bool,
    /// Present if the entry is approved and final, and the chain of the statement does not have it yet. `number` and
    /// `height` are 0 then.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    unsettled: bool,
}

impl StatementEntryJson {
    pub(crate) fn new(account: AccountId, entry: &client::StatementEntry, units: &UnitTable) -> Self {
        let DetailsJson { reference, note, refund_of, metadata } = DetailsJson::of(entry.details.as_ref());
        let (other_account, other_at) = split_part(entry.other);
        Self {
            number: entry.number,
            height: entry.height,
            time: entry.time_ms.map(time),
            time_ms: entry.time_ms,
            id: entry.id,
            other: entry.other,
            other_account,
            other_at,
            at: entry.site,
            credit: entry.credit,
            credit_text: Digits(entry.credit),
            debit: entry.debit,
            debit_text: Digits(entry.debit),
            balance: entry.balance,
            balance_text: Digits(entry.balance),
            unit: UnitJson::further_of(account, units),
            reference,
            note,
            metadata,
            refund_of,
            debt: entry.details.as_ref().and_then(|details| details.debt),
            due: entry.details.as_ref().and_then(|details| details.due),
            returns_sweep: entry.returns_sweep,
            unsettled: entry.is_unsettled,
        }
    }
}

/// All payments with a reference, from the answers of all nodes.
#[derive(Clone, Debug, Serialize)]
#[cfg_attr(feature = "http", derive(utoipa::ToSchema), schema(as = Payments))]
pub(crate) struct PaymentsJson {
    /// Payments with the reference or key, and charges of holds with it, the newest first. About 1,000 at most.
    payments: Vec<PaymentJson>,
    /// Other requests with the reference or key, such as holds. Absent if there is none.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    #[cfg_attr(feature = "http", schema(required = false))]
    requests: Vec<RequestJson>,
    /// True if there may be more results. Absent otherwise.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    #[cfg_attr(feature = "http", schema(required = false))]
    cut_short: bool,
    /// The value of `before` for the next page. Absent on the last page, or if the search cannot be continued.
    #[serde(skip_serializing_if = "Option::is_none")]
    next: Option<String>,
    /// Nodes that did not respond. They may have approved payments with the reference that no block contains yet.
    not_heard: BTreeSet<NodeId>,
}

impl PaymentsJson {
    pub(crate) fn new(findings: &Findings<Referred>, units: &UnitTable) -> Self {
        let payment = |paid| PaymentJson {
            duplicate_of: findings.duplicate_of(paid).map(|first| first.id),
            ..PaymentJson::new(paid, units)
        };
        Self {
            payments: findings.found.iter().filter(|entry| entry.is_payment()).map(payment).collect(),
            requests: RequestJson::all_in(findings),
            cut_short: findings.is_cut_short,
            next: findings.next.map(|next| next.to_string()),
            not_heard: findings.not_heard.keys().copied().collect(),
        }
    }
}

/// An approved request that is no payment. Its outcome has the details.
#[derive(Clone, Debug, PartialEq, Serialize)]
#[cfg_attr(feature = "http", derive(utoipa::ToSchema), schema(as = NamedRequest))]
pub(crate) struct RequestJson {
    /// Id of the request.
    pub(crate) id: TransferId,
    /// `hold`, `release`, `opening`, `state` or `schedule`.
    #[cfg_attr(feature = "http", schema(value_type = String))]
    pub(crate) kind: ReferenceKind,
    /// The account whose money is held, or that was opened or changed.
    pub(crate) account: AccountId,
}

impl RequestJson {
    pub(crate) fn all_in(findings: &Findings<Referred>) -> Vec<Self> {
        let request = |entry: &Referred| Self { id: entry.id, kind: entry.kind, account: entry.from.whole() };
        findings.found.iter().filter(|entry| !entry.is_payment()).map(request).collect()
    }
}

/// A payment that was found by its reference.
#[derive(Clone, Debug, Serialize)]
#[cfg_attr(feature = "http", derive(utoipa::ToSchema), schema(as = Payment))]
pub(crate) struct PaymentJson {
    /// Id of the payment.
    pub(crate) id: TransferId,
    /// The account that paid.
    pub(crate) from: AccountId,
    /// The account that was paid.
    pub(crate) to: AccountId,
    #[serde(flatten)]
    parties: PartiesJson,
    /// The amount.
    pub(crate) amount: Amount,
    /// `amount` as a text.
    pub(crate) amount_text: Digits,
    /// The unit of the amounts. Absent for the bank's own unit.
    #[serde(skip_serializing_if = "Option::is_none")]
    unit: Option<UnitJson>,
    /// Height of the block that contains the payment; 0 if it is not settled yet.
    pub(crate) height: Height,
    /// Time of approval, to the second, in UTC.
    pub(crate) time: String,
    /// Time of approval, in milliseconds since 1970.
    pub(crate) time_ms: u64,
    #[serde(flatten)]
    details: DetailsJson,
    /// The sum of its refunds. Absent if there is none.
    #[serde(skip_serializing_if = "Option::is_none")]
    refunded: Option<Amount>,
    /// `refunded` as a text.
    #[serde(skip_serializing_if = "Option::is_none")]
    refunded_text: Option<Digits>,
    /// An earlier payment with this reference, by the same account at another site, or by a card that replaced it or
    /// that it replaced. The order is paid twice: refund this payment.
    #[serde(skip_serializing_if = "Option::is_none")]
    duplicate_of: Option<TransferId>,
}

impl PaymentJson {
    fn new(referred: &Referred, units: &UnitTable) -> Self {
        let Referred { id, from, to, amount, height, time_ms, .. } = *referred;
        let amount_text = Digits(amount);
        let details = DetailsJson::of(Some(&referred.details));
        let refunded = referred.refunded.filter(|refunded| *refunded > Amount::ZERO);
        Self {
            id,
            from,
            to,
            parties: PartiesJson::new(Some(from), Some(to)),
            amount,
            amount_text,
            unit: UnitJson::further_of(from, units),
            height,
            time: time(time_ms),
            time_ms,
            details,
            refunded,
            refunded_text: refunded.map(Digits),
            duplicate_of: None,
        }
    }
}
