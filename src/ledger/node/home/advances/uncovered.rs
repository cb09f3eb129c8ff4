//! Finds the debts that no site will collect by itself (A6). Changes nothing.
//!
//! For example, a signup bonus of 15 is spent at its home, and also borrowed at an offline site. That account gets no
//! more money, and the customer's other accounts do not pay its debts.

use crate::ledger::node::home::{LocalBank, successors};
use crate::types::{AccountId, Amount, sum};

/// Returns how much of the debt of a part its account cannot cover, or `None` if its funds, its successor or a refill will.
pub(super) fn amount(local: &LocalBank, part: AccountId, debt: Amount) -> Option<Amount> {
    let debtor = local.bank.whole_of(part);
    let successor = successors::receiver_for(local, debtor).filter(|new| local.state_of(*new).is_open());
    if will_be_refilled(local, successor.unwrap_or(debtor)) {
        return None;
    }

    let successors_funds = successor.map_or(Amount::ZERO, |new| local.whole_balance(new).total_less_debts());
    let uncovered = local.whole_balance(debtor).uncovered_debt(part, debt, successors_funds);
    (uncovered > Amount::ZERO).then_some(uncovered)
}

/// Returns the sum of the uncovered debts of an account at all sites.
pub(in crate::ledger::node::home) fn uncovered_debts(local: &LocalBank, account: AccountId) -> Amount {
    if !local.may_owe(account) {
        return Amount::ZERO;
    }
    sum(local.usable_parts(account).filter_map(|(part, _)| amount(local, part, local.owed_by(part))))
}

/// Returns true if an account has a refill that comes before it expires, from a payer that has or gets funds.
fn will_be_refilled(local: &LocalBank, account: AccountId) -> bool {
    let next_refill = |account| {
        let refill = local.refill_of(account).filter(|refill| !refill.is_stopped)?;
        let is_valid_then = local.expires_ms(account).is_none_or(|end_ms| end_ms > refill.next_ms.max(local.wall_ms));
        (is_valid_then && local.state_of(account).is_open()).then_some(refill)
    };

    let Some(refill) = next_refill(account) else { return false };
    local.whole_balance(refill.source).available() > Amount::ZERO || next_refill(refill.source).is_some()
}
