//! Advances (A5). A site that decides alone pays what a customer lacks out of its *float*, if its chain shows that she
//! has the money elsewhere. She owes it to the float from then on, and `repay.rs` collects it.
//!
//! A *purse* is an account with its shares, and each of these is a *part*.

use std::collections::{BTreeMap, BTreeSet};

use super::decide::IncomingRequest;
use super::{Home, Step, UpTo, sum};
use crate::ledger::{Answer, DebtMark, DebtsPage, Details, Float, LEVEL_FIFTH, Request};
use crate::types::{AccountId, Amount, SumError};

/// The floats of this node, and what it has moved out of floats and into them since its start.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(super) struct Floats {
    configured: Vec<Float>,
    advanced: BTreeMap<AccountId, Amount>,
    repaid: BTreeMap<AccountId, Amount>,
}

impl Floats {
    /// Counts an advance or a repayment that this node has approved.
    pub(super) fn count(&mut self, mark: DebtMark, float: AccountId, amount: Amount) {
        let sums = match mark {
            DebtMark::Advance => &mut self.advanced,
            DebtMark::Repayment => &mut self.repaid,
        };
        let total = sums.entry(float).or_default();
        *total = sum([*total, amount]);
    }
}

/// The reason why a float makes no advances at all.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum FloatFault {
    #[error("this node has no such account; open it, and pay money into it")]
    Missing,
    #[error("it is a share; name an account of this node")]
    Share,
    #[error("it is frozen or closed; reopen it")]
    NotOpen,
    #[error("{0} is the float of the same unit; give --advance once for each unit")]
    Second(AccountId),
    #[error("its limit is no amount in its unit: {0}")]
    Limit(SumError),
    #[error("the chain lacks format level 5, which needs all nodes; run paxbank upgrade if this lasts")]
    Level,
}

impl Home {
    /// Sets the floats out of which this node advances money, one for each unit.
    pub fn set_floats(&mut self, floats: Vec<Float>) {
        self.floats.configured = floats;
    }

    /// Advances what the payer lacks here, and approves the payment. Returns false if the payment gets no advance.
    pub(super) fn advance(
        &mut self,
        step: &mut Step,
        incoming: &IncomingRequest<'_>,
        details: Option<&Details>,
        up_to: &UpTo,
    ) -> bool {
        let IncomingRequest { ticket, request, accounts, .. } = *incoming;
        let Request { id, from, to, .. } = *request;
        let is_sale = !up_to.may_pay_less()
            && up_to.others.is_empty()
            && details.is_none_or(|details| details.refund_of.is_none())
            && accounts.to.is_some()
            && self.bank.purse_of(from) != self.bank.purse_of(to);
        let loan = if up_to.allowance.may_borrow && is_sale { self.find_advance(request) } else { None };
        let Some((float, missing)) = loan else { return false };
        // The share may have to be opened, and the group follows.
        if self.book.len() + 2 + usize::from(accounts.from.is_none()) > self.limits.log_entries_max {
            step.settle = true;
            step.actions.reply(ticket, Answer::Busy);
            return true;
        }
        if accounts.from.is_none() && !self.open_share(step, id, from) {
            return false;
        }
        let mark = Details { together: 2, debt: Some(DebtMark::Advance), ..Details::default() };
        self.append_own_transfer(step, id, (float, from, missing), Some(&mark));
        self.approve(step, (request, details), self.find_accounts(from, to), &[(ticket, request.wait)]);
        true
    }

    /// Returns the float that covers a payment, and the missing amount. The payer is known to be open.
    fn find_advance(&self, &Request { from, amount, .. }: &Request) -> Option<(AccountId, Amount)> {
        let purse = self.bank.purse_of(from);
        let setting = self.float_of(purse)?;
        let (float, limit) = (setting.account(), self.check_float(setting).ok()?);
        let missing = amount.checked_sub(self.spendable(from).unwrap_or_default())?;
        // An heir is the home of several parts.
        let owed = sum(self.usable_parts(purse).map(|(part, _)| self.own_debts().between(part, float)));
        let is_allowed = self.bank.balance(purse).is_some()
            && purse != float
            && self.purse_spendable(purse, &BTreeSet::new()) >= amount
            && sum([owed, missing]) <= limit
            && self.spendable(float)? >= missing;
        is_allowed.then_some((float, missing))
    }

    /// Returns the float for the unit of an account.
    fn float_of(&self, account: AccountId) -> Option<&Float> {
        self.floats.configured.iter().find(|float| self.bank.units().is_one_unit(float.account(), account))
    }

    /// Returns the limit of a float that can make advances.
    fn check_float(&self, float: &Float) -> Result<Amount, FloatFault> {
        let account = float.account();
        match self.float_of(account).filter(|first| *first != float) {
            _ if self.spendable(account).is_none() => Err(FloatFault::Missing),
            _ if self.bank.share_of(account).is_some() => Err(FloatFault::Share),
            _ if !self.state_of(account).is_open() => Err(FloatFault::NotOpen),
            Some(first) => Err(FloatFault::Second(first.account())),
            None => {
                let limit = float.limit(self.bank.units()).map_err(FloatFault::Limit)?;
                // The level of the log is not enough: other nodes must be able to settle the sales when the line is back.
                if self.bank.level() < LEVEL_FIFTH { Err(FloatFault::Level) } else { Ok(limit) }
            }
        }
    }

    /// Returns the floats of this node that can make no advances.
    pub(crate) fn float_faults(&self) -> impl Iterator<Item = (AccountId, FloatFault)> {
        let floats = self.floats.configured.iter().filter(|_| self.is_ready());
        floats.filter_map(|float| Some((float.account(), self.check_float(float).err()?)))
    }

    /// Returns the floats of this node, and its other accounts that are owed money, such as the floats of a node that
    /// has left. The pages have no rows.
    pub(crate) fn floats(&self) -> Vec<DebtsPage> {
        let configured = self.floats.configured.iter().map(Float::account);
        let all: BTreeSet<_> = configured.chain(self.own_debts().floats()).collect();
        all.into_iter().filter_map(|float| self.debts_page(float, None, 0)).collect()
    }

    /// Returns up to `count` debts to an account, from the one after `after` on. `None` if the account does not exist.
    pub fn debts_page(&self, float: AccountId, after: Option<AccountId>, count: usize) -> Option<DebtsPage> {
        // An heir knows its new accounts only after its restart, when it is ready again (R18).
        let own = self.spendable(float).filter(|_| self.is_ready());
        let in_chain = || self.bank.balance(float)?.checked_sub(self.bank.marks().held_of(float));
        let page = DebtsPage::new(float, self.bank.height(), own.or_else(in_chain)?);
        let all = if own.is_some() { self.own_debts() } else { self.bank.marks().debts() };
        let mut rest = all.to(float, after);
        let debts: Vec<_> = rest.by_ref().take(count).collect();
        let next = rest.next().and(debts.last()).map(|debt| debt.account);
        let setting = self.floats.configured.iter().find(|setting| setting.account() == float);
        let since_start = |sums: &BTreeMap<AccountId, Amount>| sums.get(&float).copied().unwrap_or_default();
        let (owed, debtors) = all.total_to(float);
        Some(DebtsPage {
            is_current: own.is_some(),
            limit: setting.and_then(|setting| setting.limit(self.bank.units()).ok()),
            owed,
            debtors: debtors as u64,
            advanced: since_start(&self.floats.advanced),
            repaid: since_start(&self.floats.repaid),
            debts,
            next,
            ..page
        })
    }
}

#[cfg(test)]
#[path = "advance_tests.rs"]
mod tests;
