//! The parts of a payment with several payers, the accounts and balances for its receipt, and the money that was out of a payment's reach.

use serde::Serialize;

use super::Digits;
use crate::client::{PaymentPart, Receipt, ReceiptAccount};
use crate::ledger::AccountState;
use crate::types::{AccountId, Amount, NodeId, TransferId, sum};

/// The amounts that the deciding site reports.
#[derive(Clone, Debug, Default, Serialize)]
#[cfg_attr(feature = "http", derive(utoipa::ToSchema), schema(as = Split))]
pub(crate) struct SplitJson {
    /// For the receipt of a single order of a till or with `alone`, approved or refused: the payers and then the payees, as
    /// far as they exist and the caller may read them. A retry has their present money.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(crate) accounts: Vec<ReceiptAccountJson>,
    /// The amount of an approved payment, less the refunds that its site knows. Absent if these could not be read.
    #[serde(skip_serializing_if = "Option::is_none")]
    kept: Option<Amount>,
    /// `kept` as a text.
    #[serde(skip_serializing_if = "Option::is_none")]
    kept_text: Option<Digits>,
    /// Present if an earlier attempt made the payment, and its refunds could not all be asked for, for example because the
    /// payee's site is unreachable. Less than `kept` may be left, so repeat the request later before you deliver.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    #[cfg_attr(feature = "http", schema(required = false))]
    pub(crate) kept_may_be_outdated: bool,
    /// After a charge with `keep`: the id of the hold that reserves the rest, which the next step, charge or release must
    /// name. Absent if nothing is left.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) rest_hold: Option<TransferId>,
    /// The amount of `rest_hold`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) rest_held: Option<Amount>,
    /// `rest_held` as a text.
    #[serde(skip_serializing_if = "Option::is_none")]
    rest_held_text: Option<Digits>,
    /// After a refund by reference: the other payments with that reference of which something is left to refund.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(crate) other_payments: Vec<TransferId>,
    /// The entries of a payment that named several payers, or of a refund to them. Each is an ordinary payment.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(crate) parts: Vec<PaymentPartJson>,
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
    /// After a pay-out or a replacement: the debts that other sites have not collected yet. Money stays behind
    /// for them. If one payer of a list cannot cover its debt, `paxbank doctor` prints the repayment.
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
pub(crate) struct PaymentPartJson {
    /// The account that pays.
    pub(crate) from: AccountId,
    /// The account that is paid.
    pub(crate) to: AccountId,
    /// The whole account of `from`, such as `alice@A` for `alice..A@B`.
    #[cfg_attr(feature = "http", schema(required = false))]
    from_account: AccountId,
    /// The whole account of `to`.
    #[cfg_attr(feature = "http", schema(required = false))]
    to_account: AccountId,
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

/// The side of an order on which an account stands.
#[derive(Clone, Copy, Debug, Serialize)]
#[cfg_attr(feature = "http", derive(utoipa::ToSchema))]
#[serde(rename_all = "snake_case")]
enum Side {
    /// The order takes or holds money of the account.
    From,
    /// The account gets the money.
    To,
}

/// A payer or a payee of an order, as the deciding site knows it after its decision.
#[derive(Clone, Debug, Serialize)]
#[cfg_attr(feature = "http", derive(utoipa::ToSchema), schema(as = ReceiptAccount))]
pub(crate) struct ReceiptAccountJson {
    /// The whole account.
    pub(crate) account: AccountId,
    side: Side,
    /// Whether the name matches the `parts` of the till's site. Absent if the access file has none.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) customer: Option<bool>,
    /// The sum that the order has moved or held for the account. It is 0 in a refusal.
    amount: Amount,
    /// `amount` as a text.
    amount_text: Digits,
    /// The money at all sites, less holds and debts; 0 if the account is frozen, closed or expired.
    pub(crate) available: Amount,
    /// `available` as a text.
    available_text: Digits,
    /// The debts that the funds of the account do not cover, such as its overdraft. Absent if there are none.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) owed: Option<Amount>,
    /// `owed` as a text.
    #[serde(skip_serializing_if = "Option::is_none")]
    owed_text: Option<Digits>,
    /// Present if a site is unreachable, at which the account may have paid since.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub(crate) incomplete: bool,
    /// `frozen` or `closed`. Absent for open accounts.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) state: Option<AccountState>,
    /// Present if the account has expired.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub(crate) expired: bool,
    /// Expiry time of the account, in milliseconds since 1970.
    #[serde(skip_serializing_if = "Option::is_none")]
    expires_ms: Option<u64>,
    /// The last valid date, as `YYYY-MM-DD` in the time zone of the expiry rule. Absent if the account never expires.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) valid_through: Option<String>,
    /// The last account that has taken the place of this one, if the caller may read it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) replaced_by: Option<AccountId>,
}

impl From<&ReceiptAccount> for ReceiptAccountJson {
    fn from(row: &ReceiptAccount) -> Self {
        let &ReceiptAccount { account, amount, available, expires_ms, replaced_by, .. } = row;
        let owed = (row.owed > Amount::ZERO).then_some(row.owed);
        Self {
            account,
            side: if row.is_payer { Side::From } else { Side::To },
            customer: row.is_customer,
            amount,
            amount_text: Digits(amount),
            available,
            available_text: Digits(available),
            owed,
            owed_text: owed.map(Digits),
            incomplete: row.is_incomplete,
            state: Some(row.state).filter(|state| !state.is_open()),
            expired: row.is_expired,
            expires_ms,
            valid_through: row.valid_through(),
            replaced_by,
        }
    }
}

impl SplitJson {
    pub(super) fn of(receipt: &Receipt) -> Self {
        let Receipt { parts, out_of_reach: by_site, balance, payee_balance, balances, left_behind, .. } = receipt;
        let part = |&PaymentPart { from, to, amount }: &PaymentPart| {
            let balance = balances.get(&from.whole()).or(balances.get(&to.whole())).copied();
            PaymentPartJson {
                from,
                to,
                from_account: from.whole(),
                to_account: to.whole(),
                amount,
                amount_text: Digits(amount),
                balance,
                balance_text: balance.map(Digits),
            }
        };

        let out_of_reach = (!by_site.is_empty()).then(|| sum(by_site.values().copied()));
        let left = left_behind.unwrap_or_default();
        let [held, owed] = [left.held, left.owed].map(|amount| (amount > Amount::ZERO).then_some(amount));

        Self {
            accounts: receipt.accounts.iter().map(Into::into).collect(),
            kept: receipt.kept,
            kept_text: receipt.kept.map(Digits),
            kept_may_be_outdated: receipt.kept_may_be_outdated,
            rest_hold: receipt.rest_hold,
            rest_held: receipt.rest_held,
            rest_held_text: receipt.rest_held.map(Digits),
            other_payments: receipt.other_payments.clone(),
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
