//! The facts that a site adds to its decision for a till: the accounts of an order, and the state of a hold (Q6, Q7).

use serde::{Deserialize, Serialize};

use super::whole_balance::{WholeBalance, is_zero};
use crate::ledger::entries::calendar::ZoneName;
use crate::ledger::entries::details::Details;
use crate::ledger::entries::encumbrances::HoldId;
use crate::ledger::entries::entry::{AccountState, Action, Operation};
use crate::types::{AccountId, Amount, TransferId};

/// A payer or a payee of an order, as the deciding site knows it after its decision.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[non_exhaustive]
pub struct ReceiptAccount {
    /// The whole account, whichever of its sites the order has used.
    pub account: AccountId,
    /// True if the order takes or holds money of the account, and false if the account gets it.
    pub is_payer: bool,
    /// Whether the name matches the `parts` of the till's site. `None` if the access file has none.
    #[serde(skip)]
    pub is_customer: Option<bool>,
    /// The sum that the order has moved or held for the account. It is 0 in a refusal.
    #[serde(skip)]
    pub amount: Amount,
    /// See [`WholeBalance::available`].
    pub available: Amount,
    /// The debts of the account and of the cards that it has replaced, as far as their funds do not cover them.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub owed: Amount,
    /// True if the deciding site has no link with another site, at which the account may have paid since.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_incomplete: bool,
    /// State of the account.
    pub state: AccountState,
    /// True if the end of the account has come.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_expired: bool,
    /// The first moment at which the account has expired, in milliseconds since 1970.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub expires_ms: Option<u64>,
    /// The time zone of the rule by which the account expires.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub zone: Option<ZoneName>,
    /// The last account that has taken the place of this one, if the client may read it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub replaced_by: Option<AccountId>,
}

impl ReceiptAccount {
    pub(crate) fn new(balance: &WholeBalance, is_payer: bool, is_incomplete: bool) -> Self {
        let &WholeBalance { account, state, is_expired, expires_ms, replaced_by, .. } = balance;
        Self {
            account,
            is_payer,
            is_customer: None,
            amount: Amount::ZERO,
            available: balance.available(),
            owed: balance.net_debt(),
            is_incomplete,
            state,
            is_expired,
            expires_ms,
            zone: balance.zone.clone(),
            replaced_by,
        }
    }

    /// Returns the last day on which the account is valid, as `YYYY-MM-DD`, or `None` if it has no end.
    pub fn valid_through(&self) -> Option<String> {
        self.zone.as_ref()?.last_day_before(self.expires_ms?)
    }
}

/// The state of a hold.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum HoldState {
    /// The money is held.
    Open,
    /// The payee was paid out of the hold. The rest of the money is free.
    Charged {
        /// The id of that payment.
        payment: TransferId,
        /// Its amount.
        amount: Amount,
    },
    /// The hold was released or replaced, or its time is over.
    Ended,
}

impl HoldState {
    /// Returns the state of a hold after an entry, or `None` if the entry does not end it.
    #[doc(hidden)]
    pub fn after((payer, hold): HoldId, operation: &Operation, details: Option<&Details>) -> Option<Self> {
        let ends_hold = operation.account() == payer && details?.from_hold == Some(hold);
        ends_hold.then_some(match operation.action {
            Action::Transfer { amount, .. } if amount > Amount::ZERO => Self::Charged { payment: operation.id, amount },
            Action::Transfer { .. } | Action::Open { .. } | Action::Hold { .. } | Action::Set { .. } => Self::Ended,
        })
    }
}
