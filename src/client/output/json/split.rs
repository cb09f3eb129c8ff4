//! The parts of a payment with several payers, the balance for its receipt, and the money that was out of a payment's reach.

use serde::Serialize;

use super::Digits;
use crate::client::{PaymentPart, Receipt};
use crate::types::{AccountId, Amount, NodeId, sum};

/// The amounts that the deciding site reports.
#[derive(Clone, Debug, Default, Serialize)]
#[cfg_attr(feature = "http", derive(utoipa::ToSchema), schema(as = Split))]
pub(crate) struct SplitJson {
    /// The entries of a payment that named several payers, or of a refund to them. Each is an ordinary payment.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(crate) parts: Vec<PartJson>,
    /// Money that would have counted, at sites that could not be reached: that of the payers, and that of an account
    /// to fill. After a retry, the money at the sites that are down now.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) out_of_reach: Option<Amount>,
    /// `out_of_reach` as a text.
    #[serde(skip_serializing_if = "Option::is_none")]
    out_of_reach_text: Option<Digits>,
    /// The sites that have this money.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(crate) out_of_reach_at: Vec<NodeId>,
    /// After a pay-out or a replacement: the money that stays because it is held.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) held: Option<Amount>,
    /// `held` as a text.
    #[serde(skip_serializing_if = "Option::is_none")]
    held_text: Option<Digits>,
    /// After a pay-out or a replacement: the debts that other sites have not collected yet. They are paid first.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) owed: Option<Amount>,
    /// `owed` as a text.
    #[serde(skip_serializing_if = "Option::is_none")]
    owed_text: Option<Digits>,
    /// Only for a single approved payment, if the caller may read its payers: their money at all sites as the deciding
    /// site knows it now, with held money, and less debts. After a replacement, the money of the new account.
    #[serde(skip_serializing_if = "Option::is_none")]
    balance: Option<Amount>,
    /// `balance` as a text.
    #[serde(skip_serializing_if = "Option::is_none")]
    balance_text: Option<Digits>,
    /// True if the deciding site has no link with another site of these accounts, which may have paid since.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    #[cfg_attr(feature = "http", schema(required = false))]
    balance_incomplete: bool,
    /// Like `balance`, for the payee of a top-up or a refund: a payment with `open` or `to_at`, or one of a till to a
    /// customer.
    #[serde(skip_serializing_if = "Option::is_none")]
    to_balance: Option<Amount>,
    /// `to_balance` as a text.
    #[serde(skip_serializing_if = "Option::is_none")]
    to_balance_text: Option<Digits>,
}

/// An entry of a payment with several payers.
#[derive(Clone, Debug, Serialize)]
#[cfg_attr(feature = "http", derive(utoipa::ToSchema), schema(as = PaymentPart))]
pub(crate) struct PartJson {
    /// The account that pays.
    pub(crate) from: AccountId,
    /// The account that is paid.
    pub(crate) to: AccountId,
    /// The amount of the entry.
    pub(crate) amount: Amount,
    /// `amount` as a text.
    amount_text: Digits,
    /// The present balance of this account, if the answer has `balance`, or `to_balance` after a refund.
    #[serde(skip_serializing_if = "Option::is_none")]
    balance: Option<Amount>,
    /// `balance` as a text.
    #[serde(skip_serializing_if = "Option::is_none")]
    balance_text: Option<Digits>,
}

impl SplitJson {
    pub(super) fn of(receipt: &Receipt) -> Self {
        let Receipt { parts, out_of_reach: by_site, balance, payee_balance, balances, left_behind, .. } = receipt;
        let part = |&PaymentPart { from, to, amount }: &PaymentPart| {
            let balance = balances.get(&from.whole()).or(balances.get(&to.whole())).copied();
            PartJson { from, to, amount, amount_text: Digits(amount), balance, balance_text: balance.map(Digits) }
        };
        let out_of_reach = (!by_site.is_empty()).then(|| sum(by_site.values().copied()));
        let left = left_behind.unwrap_or_default();
        let [held, owed] = [left.held, left.owed].map(|amount| (amount > Amount::ZERO).then_some(amount));
        Self {
            held,
            held_text: held.map(Digits),
            owed,
            owed_text: owed.map(Digits),
            parts: parts.iter().map(part).collect(),
            out_of_reach,
            out_of_reach_text: out_of_reach.map(Digits),
            out_of_reach_at: by_site.keys().copied().collect(),
            balance: balance.map(|balance| balance.amount),
            balance_text: balance.map(|balance| Digits(balance.amount)),
            balance_incomplete: balance.iter().chain(payee_balance).any(|balance| balance.is_incomplete),
            to_balance: payee_balance.map(|balance| balance.amount),
            to_balance_text: payee_balance.map(|balance| Digits(balance.amount)),
        }
    }
}
