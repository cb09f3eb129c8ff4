//! Overdrafts: advances that no funds back, to the accounts that the node's setting names (A15). Changes nothing.
//!
//! For example, a card has 4, and pays 9. The site fetches the 4, and lends 5 out of its *float*. That is an ordinary
//! advance, which her next top-up repays (A6).
//!
//! A *bill* lists the accounts that may pay an order, and a *division* has the amount of each.

use super::{Advance, Floats, Funding, Lender, room_within_limit};
use crate::ledger::node::home::LocalBank;
use crate::ledger::node::home::paying::bill::{Bill, Division};
use crate::ledger::node::home::successors::{self, CardLineage};
use crate::ledger::{Debts, Overdraft};
use crate::types::{AccountId, Amount, SumError, sum};

/// The number of full advances for which overdrafts leave money in a float, so that it can still lend in an outage.
const ADVANCES_IN_RESERVE: u64 = 5;

/// The reason why a site with a float grants no overdraft.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum OverdraftFault {
    #[error("its limit is not an amount in its unit: {0}")]
    Limit(SumError),
    #[error("{0} keeps {ADVANCES_IN_RESERVE} times its limit for outages, and has little more; pay money into it")]
    FloatLow(AccountId),
}

impl Floats {
    /// Returns the overdraft of the account that a part belongs to, if it has one.
    pub(in crate::ledger::node::home) fn overdraft_of(&self, local: &LocalBank, part: AccountId) -> Option<Amount> {
        if self.overdrafts.is_empty() {
            return None;
        }

        let account = local.bank.whole_of(part);
        let setting = self.overdrafts.iter().find(|setting| setting.matches(account))?;
        if local.has_packs(account) {
            return None;
        }
        setting.limit(local.bank.units(), account).ok()
    }

    /// Lends the amount that the `short` division of an order lacks. The borrower is the last payer that has an
    /// overdraft. `repaid` returns how much of its debts at this site a payer has repaid by then. `is_repeated` is
    /// true if a lost store has approved the order.
    pub(in crate::ledger::node::home) fn overdraw(
        &self,
        local: &LocalBank,
        bills: &[Bill<'_>],
        short: &Division,
        is_repeated: bool,
        repaid: impl FnOnce(AccountId) -> Amount,
    ) -> Option<Funding> {
        let payers = bills.first()?.shares.iter().map(|share| share.request.from);
        let mut with_overdraft =
            payers.enumerate().filter_map(|(at, payer)| Some((at, payer, self.overdraft_of(local, payer)?)));
        let (position, payer, overdraft) = with_overdraft.next_back()?;

        // A partial payment takes only what is there, because callers also use it to take credits back.
        let (bill, lender) = self.lender_for_order(local, bills)?;
        let is_settled = local.bank.balance(local.bank.whole_of(payer)).is_some();
        if bill.leg.may_pay_less() || !is_settled {
            return None;
        }

        // An approval of a lost store was final, and its site may not have known the debts at other sites (R19).
        let debts = if is_repeated { debts_at_site(local, payer) } else { debts_of_lineage(local, payer) };

        let request = bill.leg.payment.request;
        let loan = request.amount.saturating_sub(short.total(0));
        let repaid = repaid(payer);
        let unused = overdraft.saturating_sub(debts.saturating_sub(repaid));
        let most = unused.min(room_within_limit(local, payer, lender, repaid)).min(spare_funds(local, lender));

        let advance = Advance { payment: request.id, float: lender.float, payer, amount: loan };
        (loan <= most).then(|| Funding { division: short.completed_by(position, loan), advances: vec![advance] })
    }

    /// Returns true if a debtor, or the card that has replaced it, can pay and owes no more than its overdraft.
    pub(super) fn is_within_overdraft(&self, local: &LocalBank, debtor: AccountId) -> bool {
        let card = successors::last_successor(local, debtor).unwrap_or_else(|| local.bank.whole_of(debtor));
        self.overdraft_of(local, card).is_some_and(|overdraft| {
            local.state_of(card).is_open() && !local.has_expired(card) && debts_of_lineage(local, card) <= overdraft
        })
    }

    /// Returns the sum of those `debts` to a float that are within overdrafts.
    pub(super) fn overdrawn(&self, local: &LocalBank, debts: &Debts, float: AccountId) -> Amount {
        if self.overdrafts.is_empty() {
            return Amount::ZERO;
        }
        sum(debts.to(float, None).filter(|debt| self.is_within_overdraft(local, debt.account)).map(|debt| debt.amount))
    }

    /// Returns the overdrafts that a usable float of this site cannot grant in full.
    pub(in crate::ledger::node::home) fn overdraft_faults(
        &self,
        local: &LocalBank,
    ) -> impl Iterator<Item = (&Overdraft, OverdraftFault)> {
        self.overdrafts.iter().filter_map(move |overdraft| {
            let account = overdraft.example()?;
            let float = self.float_of(local, account)?;
            let lender = Lender { float: float.account(), limit: self.check_float(local, float).ok()? };

            let fault = match overdraft.limit(local.bank.units(), account) {
                Err(error) => OverdraftFault::Limit(error),
                Ok(limit) if spare_funds(local, lender) >= limit.min(lender.limit) => return None,
                Ok(_) => OverdraftFault::FloatLow(lender.float),
            };
            Some((overdraft, fault))
        })
    }
}

/// Returns the known debts of a card and of all cards that it has replaced, at all sites.
fn debts_of_lineage(local: &LocalBank, part: AccountId) -> Amount {
    let lineage = CardLineage::of(local, local.bank.whole_of(part));
    sum(lineage.cards().flat_map(|card| local.usable_parts(card)).map(|(part, _)| local.owed_by(part)))
}

/// Like [`debts_of_lineage`], but only at the site of this part.
fn debts_at_site(local: &LocalBank, part: AccountId) -> Amount {
    let lineage = CardLineage::of(local, local.bank.whole_of(part));
    let parts = lineage.cards().flat_map(|card| local.usable_parts(card)).map(|(other, _)| other);
    sum(parts.filter(|other| other.home() == part.home()).map(|other| local.owed_by(other)))
}

/// Returns the money of a float that overdrafts may use.
fn spare_funds(local: &LocalBank, lender: Lender) -> Amount {
    let reserve = Amount::new(lender.limit.units().saturating_mul(ADVANCES_IN_RESERVE));
    local.spendable(lender.float).unwrap_or_default().saturating_sub(reserve)
}
