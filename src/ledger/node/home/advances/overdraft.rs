//! Overdrafts: advances that no funds back, to the accounts that the node's setting names (A15). Changes nothing.
//!
//! For example, a card has 4, and pays 9. The site fetches the 4, and lends 5 out of its *float*. That is an ordinary
//! advance, which her next top-up repays (A6). `standing.rs` decides which payers qualify.
//!
//! A *bill* lists the accounts that may pay an order, and a *division* has the amount of each.

use super::standing::Standing;
use super::{Advance, Floats, Funding, Lender, room_within_limit};
use crate::ledger::node::home::LocalBank;
use crate::ledger::node::home::paying::bill::{Bill, Division};
use crate::ledger::node::home::successors::{self, CardLineage};
use crate::ledger::{Obstacle, Overdraft};
use crate::types::{AccountId, Amount, SumError, sum};

/// The number of full advances for which overdrafts leave money in a float, so that it can still lend in an outage.
const ADVANCES_IN_RESERVE: u64 = 5;

/// The name of the account to which a site pays out cards.
const CASH: &str = "cash";

/// The reason why a site grants no overdraft.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum OverdraftFault {
    #[error("its limit is not an amount in its unit: {0}")]
    Limit(SumError),
    #[error("{0} keeps {ADVANCES_IN_RESERVE} times its limit for outages, and has little more; pay money into it")]
    FloatLow(AccountId),
    #[error("it includes sales, so no payment to sales can overdraw; put --overdraft 'sales@*=0' first")]
    IncludesSales,
}

/// The decision about an order that lacks funds.
pub(in crate::ledger::node::home) enum OverdraftVerdict {
    Granted(Funding),
    /// The decision depends on the last debits of empty payers, which only the index has.
    NeedsLastDebits,
    /// The order gets no overdraft. It has an obstacle if the limits would have allowed the loan.
    Denied(Option<Obstacle>),
}

impl OverdraftVerdict {
    pub(in crate::ledger::node::home) fn is_denied(&self) -> bool {
        matches!(self, Self::Denied(_))
    }
}

impl Floats {
    /// Returns the overdraft of the account that a part belongs to, if it has one above 0.
    pub(in crate::ledger::node::home) fn overdraft_of(&self, local: &LocalBank, part: AccountId) -> Option<Amount> {
        if self.overdrafts.is_empty() {
            return None;
        }
        Overdraft::of_account(&self.overdrafts, local.bank.units(), local.bank.whole_of(part))
    }

    /// Returns true if a payment to this payee is a purchase. Any other payment could turn a loan into cash, either
    /// directly or through a second card.
    pub(super) fn is_purchase(&self, local: &LocalBank, payee: AccountId) -> bool {
        // The payee's account may not be settled yet, so only its name shows what a part belongs to.
        let payee = payee.whole();
        payee.name() != CASH && self.overdraft_of(local, payee).is_none()
    }

    /// Lends the amount that the `short` division of an order lacks. The borrower is the last payer that has an
    /// overdraft and qualifies for it. `repaid` returns how much of its debts at this site a payer has repaid by then.
    /// `is_repeated` is true if a lost store has approved the order.
    pub(in crate::ledger::node::home) fn overdraw(
        &self,
        local: &LocalBank,
        bills: &[Bill<'_>],
        short: &Division,
        is_repeated: bool,
        repaid: impl Fn(AccountId) -> Amount,
    ) -> OverdraftVerdict {
        let Some((bill, lender)) = self.lender_for_order(local, bills) else { return OverdraftVerdict::Denied(None) };

        // A partial payment takes only what is there, because callers also use it to take credits back.
        if bill.leg.may_pay_less() {
            return OverdraftVerdict::Denied(None);
        }

        let request = bill.leg.payment.request;
        let loan = request.amount.saturating_sub(short.total(0));
        let mut obstacle = None;
        let mut is_borrower_known = true;

        for (position, share) in bill.shares.iter().enumerate().rev() {
            let payer = share.request.from;
            let Some(overdraft) = self.overdraft_of(local, payer) else { continue };
            let fits = loan <= largest_loan(local, lender, payer, overdraft, is_repeated, repaid(payer));

            // An approval of a lost store was final, whatever the card has done since (R19).
            let standing = if is_repeated { Standing::Qualified } else { self.standing(local, bill, position) };
            match standing {
                Standing::Barred(why) => obstacle = obstacle.or(fits.then_some(why)),
                Standing::Unsearched if !fits => is_borrower_known = false,
                Standing::Qualified if !fits => break,
                Standing::Qualified if is_borrower_known => {
                    let advances = vec![Advance { payment: request.id, float: lender.float, payer, amount: loan }];
                    return OverdraftVerdict::Granted(Funding {
                        division: short.completed_by(position, loan),
                        advances,
                    });
                }
                Standing::Qualified | Standing::Unsearched => return OverdraftVerdict::NeedsLastDebits,
            }
        }
        OverdraftVerdict::Denied(obstacle)
    }

    /// Returns true if a debtor, or the card that has replaced it, can pay and owes no more than its overdraft.
    pub(in crate::ledger::node::home) fn is_within_overdraft(&self, local: &LocalBank, debtor: AccountId) -> bool {
        let card = successors::last_successor(local, debtor).unwrap_or_else(|| local.bank.whole_of(debtor));
        self.overdraft_of(local, card).is_some_and(|overdraft| {
            local.state_of(card).is_open() && !local.has_expired(card) && debts_of_lineage(local, card) <= overdraft
        })
    }

    /// Returns the overdrafts that no sale can use, or that a usable float of this site cannot grant in full.
    pub(in crate::ledger::node::home) fn overdraft_faults(
        &self,
        local: &LocalBank,
    ) -> impl Iterator<Item = (&Overdraft, OverdraftFault)> {
        let of_sales = self.overdraft_of_sales(local).map(|overdraft| (overdraft, OverdraftFault::IncludesSales));
        let of_floats = self.overdrafts.iter().filter_map(move |overdraft| {
            let account = overdraft.example()?;
            let float = self.float_of(local, account)?;
            let lender = Lender { float: float.account(), limit: self.check_float(local, float).ok()? };

            let fault = match overdraft.limit(local.bank.units(), account) {
                Err(error) => OverdraftFault::Limit(error),
                Ok(limit) if spare_funds(local, lender) >= limit.min(lender.limit) => return None,
                Ok(_) => OverdraftFault::FloatLow(lender.float),
            };
            Some((overdraft, fault))
        });
        of_sales.into_iter().chain(of_floats)
    }

    /// Returns the setting that gives the account `sales` of any site an overdraft.
    fn overdraft_of_sales(&self, local: &LocalBank) -> Option<&Overdraft> {
        let mut all_sales = local.bank.nodes().filter_map(|site| AccountId::new("sales", site).ok());
        let sales = all_sales.find(|sales| !self.is_purchase(local, *sales))?;
        self.overdrafts.iter().find(|overdraft| overdraft.matches(sales))
    }
}

/// Returns the most that a payer with this `overdraft` may borrow, once it has `repaid` some of its debts.
fn largest_loan(
    local: &LocalBank,
    lender: Lender,
    payer: AccountId,
    overdraft: Amount,
    is_repeated: bool,
    repaid: Amount,
) -> Amount {
    if local.bank.balance(local.bank.whole_of(payer)).is_none() {
        return Amount::ZERO;
    }

    // The site of a lost store may not have known the debts at other sites (R19).
    let debts = if is_repeated { debts_at_site(local, payer) } else { debts_of_lineage(local, payer) };
    let unused = overdraft.saturating_sub(debts.saturating_sub(repaid));
    unused.min(room_within_limit(local, payer, lender, repaid)).min(spare_funds(local, lender))
}

/// Returns the known debts of a card and of all cards that it has replaced, at all sites.
pub(super) fn debts_of_lineage(local: &LocalBank, part: AccountId) -> Amount {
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
