//! The JSON forms of floats, and of the debts to them.
//!
//! A *float* is an account out of which a site advances money to its customers.

use serde::Serialize;

use super::{Digits, UnitJson};
use crate::client::{Debt, DebtsPage, FromNode};
use crate::types::{AccountId, Amount, Height, NodeId, UnitTable};

/// An account that makes advances, and the sum of the debts to it.
#[derive(Clone, Debug, Serialize)]
#[cfg_attr(feature = "http", derive(utoipa::ToSchema), schema(as = Float))]
pub(crate) struct FloatJson {
    /// The account that is owed.
    float: AccountId,
    /// The node that answered.
    node: NodeId,
    /// Height of its chain.
    height: Height,
    /// Present if the float's home site is unreachable, so that all amounts are as of the block with this height.
    #[serde(skip_serializing_if = "Option::is_none")]
    as_of: Option<Height>,
    /// The money that the float has left for advances.
    balance: Amount,
    /// `balance` as a text.
    balance_text: Digits,
    /// The most that one customer may owe. Absent unless the node that answered advances out of this float.
    #[serde(skip_serializing_if = "Option::is_none")]
    limit: Option<Amount>,
    /// `limit` as a text.
    #[serde(skip_serializing_if = "Option::is_none")]
    limit_text: Option<Digits>,
    /// The sum of all debts to the float.
    owed: Amount,
    /// `owed` as a text.
    owed_text: Digits,
    /// The portion of `owed` that is within overdrafts. Only the first page has it, and only if it is not 0.
    #[serde(skip_serializing_if = "Option::is_none")]
    overdrawn: Option<Amount>,
    /// `overdrawn` as a text.
    #[serde(skip_serializing_if = "Option::is_none")]
    overdrawn_text: Option<Digits>,
    /// The number of all debts to the float.
    debtors: u64,
    /// The unit of the amounts. Absent for the bank's own unit.
    #[serde(skip_serializing_if = "Option::is_none")]
    unit: Option<UnitJson>,
}

impl FloatJson {
    pub(crate) fn new(FromNode { node, told }: &FromNode<DebtsPage>, units: &UnitTable) -> Self {
        let DebtsPage { float, height, is_current, balance, limit, owed, debtors, .. } = *told;
        let overdrawn = (told.overdrawn > Amount::ZERO).then_some(told.overdrawn);
        Self {
            float,
            node: *node,
            height,
            as_of: (!is_current).then_some(height),
            balance,
            balance_text: Digits(balance),
            limit,
            limit_text: limit.map(Digits),
            owed,
            owed_text: Digits(owed),
            overdrawn,
            overdrawn_text: overdrawn.map(Digits),
            debtors,
            unit: UnitJson::further_of(float, units),
        }
    }
}

/// The money that one account owes a float.
#[derive(Clone, Debug, Serialize)]
#[cfg_attr(feature = "http", derive(utoipa::ToSchema), schema(as = Debt))]
pub(crate) struct DebtJson {
    /// The account that owes.
    account: AccountId,
    /// Its site balance at the float's site. Money that is paid into it repays the debt immediately.
    part: AccountId,
    /// The advances, less the repayments.
    amount: Amount,
    /// `amount` as a text.
    amount_text: Digits,
    /// The amount that the account cannot cover, and that no refill will. Absent if the site will collect the debt.
    #[serde(skip_serializing_if = "Option::is_none")]
    uncovered: Option<Amount>,
    /// `uncovered` as a text.
    #[serde(skip_serializing_if = "Option::is_none")]
    uncovered_text: Option<Digits>,
}

impl DebtJson {
    /// Returns one of the debts of a page.
    pub(crate) fn new(&Debt { account, amount, .. }: &Debt, page: &DebtsPage) -> Self {
        let uncovered = page.uncovered.get(&account).copied();
        Self {
            account: account.whole(),
            part: account,
            amount,
            amount_text: Digits(amount),
            uncovered,
            uncovered_text: uncovered.map(Digits),
        }
    }
}
