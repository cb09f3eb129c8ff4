//! Finds the debts that no site will collect by itself (A6). Changes nothing.
//!
//! For example, a signup bonus of 15 is spent at its home, and also borrowed at an offline site. That account gets no
//! more money, and the customer's other accounts do not pay its debts.

use crate::ledger::Debt;
use crate::ledger::node::home::{LocalBank, successors};
use crate::types::{AccountId, Amount, sum};

/// Returns how much of a debt its account cannot cover, or `None` if its funds, its successor or a refill will.
pub(super) fn amount(local: &LocalBank, debt: &Debt) -> Option<Amount> {
    let debtor = local.bank.whole_of(debt.account);
    let successor = successors::receiver_for(local, debtor).filter(|new| local.state_of(*new).is_open());
    if will_be_refilled(local, successor.unwrap_or(debtor)) {
        return None;
    }

    // The funds count for the account's debts in the order of its parts, so that they count only once.
    let balance = local.whole_balance(debtor);
    let funds = sum([balance.total, successor.map_or(Amount::ZERO, |new| local.whole_balance(new).total_less_debts())]);
    let earlier_debts = balance.parts.iter().take_while(|part| part.account != debt.account).map(|part| part.owed);
    let uncovered = debt.amount.saturating_sub(funds.saturating_sub(sum(earlier_debts)));
    (uncovered > Amount::ZERO).then_some(uncovered)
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
