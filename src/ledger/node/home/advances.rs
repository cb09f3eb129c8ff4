//! Advances: small loans that let an offline site approve a sale (A5). If the site's chain shows that the customer has
//! the money at another site, the site pays the missing amount out of its *float*, an account that it keeps for this
//! purpose. The customer then owes that amount to the float, and `repay.rs` collects the debt. A site can choose to
//! lend to holds and to pack accounts too. `obstacles.rs` explains why an order gets no advance, and `overdraft.rs`
//! lends to customers who have no funds elsewhere.
//!
//! A *part* is the money of an account at one site, and the *whole* is the account that it belongs to. A *leg* is one
//! payment, hold, charge, release or refund, and its *bill* lists the accounts that may pay it. A *unit* is a currency.

mod obstacles;
mod overdraft;
mod repay;
mod standing;
mod survey;
mod uncovered;

use std::collections::{BTreeMap, BTreeSet};

use super::LocalBank;
use super::own_entry::OwnEntry;
use super::paying::bill::{Bill, Division, divide};
use super::schedules::valid_credits;
use crate::ledger::node::home::successors::CardLineage;
use crate::ledger::{AdvanceAlso, DebtMark, DebtsPage, Details, Float, LEVEL_WITH_ADVANCES, Leg, Obstacle, Overdraft};
use crate::types::{AccountId, Amount, SumError, TransferId, sum};
pub(crate) use overdraft::OverdraftFault;
pub(super) use overdraft::OverdraftVerdict;
pub(super) use repay::{DebtCover, Repayments};
pub(super) use standing::empty_card;
pub(super) use survey::DebtSurvey;
pub(super) use uncovered::uncovered_debts;

/// The money that one payer of a payment borrows.
pub(super) struct Advance {
    payment: TransferId,
    float: AccountId,
    pub(super) payer: AccountId,
    pub(super) amount: Amount,
}

impl Advance {
    /// Returns the entry of this advance. An advance and its payment are settled as one group, whose first entry
    /// carries the group's size in `together`.
    pub(super) fn entry(&self, together: Option<u32>) -> OwnEntry {
        let together = together.unwrap_or_default();
        let mark = Details { together, debt: Some(DebtMark::Advance), ..Details::default() };
        OwnEntry::transfer(self.float, self.payer, self.amount).for_payment(self.payment).with_details(mark)
    }
}

/// The amounts that the payers of an order pay, and the advances that they need for them.
pub(super) struct Funding {
    pub(super) division: Division,
    pub(super) advances: Vec<Advance>,
}

impl From<Division> for Funding {
    fn from(division: Division) -> Self {
        Self { division, advances: Vec::new() }
    }
}

/// The funds of a payer at this site: now, or after other sites have sent theirs.
#[derive(Clone, Copy)]
pub(super) struct LocalFunds {
    pub(super) free: Amount,
    /// The portion of its present debts at this site that it has repaid by then.
    pub(super) repaid: Amount,
}

impl LocalFunds {
    pub(super) fn now(local: &LocalBank, payer: AccountId) -> Self {
        Self { free: local.spendable(payer).unwrap_or_default(), repaid: Amount::ZERO }
    }
}

/// A float that can make advances.
#[derive(Clone, Copy)]
struct Lender {
    float: AccountId,
    /// The most that one account may owe it.
    limit: Amount,
}

/// The reason why a float makes no advances at all.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum FloatFault {
    #[error("this node has no such account; open it, and pay money into it")]
    Missing,
    #[error("it is a site balance of another account; use an account of this node")]
    RemotePart,
    #[error("it is frozen or closed; reopen it")]
    NotOpen,
    #[error("{0} is already the float for this unit; pass --advance once for each unit")]
    Second(AccountId),
    #[error("its limit is not an amount in its unit: {0}")]
    Limit(SumError),
    #[error("the chain needs a higher format level, which it gets as soon as this site reaches a quorum")]
    Level,
}

/// The floats of this node, and the sums that have left and reached floats since its start.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(super) struct Floats {
    configured: Vec<Float>,
    pub(super) also: AdvanceAlso,
    /// The first one that matches an account counts.
    pub(super) overdrafts: Vec<Overdraft>,
    advanced: BTreeMap<AccountId, Amount>,
    repaid: BTreeMap<AccountId, Amount>,
}

impl Floats {
    pub(super) fn configure(&mut self, floats: Vec<Float>) {
        self.configured = floats;
    }

    pub(super) fn includes(&self, account: AccountId) -> bool {
        self.configured.iter().any(|float| float.account() == account)
    }

    /// Counts an advance or a repayment that this node has approved.
    pub(super) fn count(&mut self, mark: DebtMark, float: AccountId, amount: Amount) {
        let sums = match mark {
            DebtMark::Advance => &mut self.advanced,
            DebtMark::Repayment => &mut self.repaid,
        };
        let total = sums.entry(float).or_default();
        *total = sum([*total, amount]);
    }

    /// Lends as much as possible of what the payers of an order lack together. The `funds` of all of them come first,
    /// because the float risks whatever it lends (A5).
    ///
    /// Returns `None` if the order gets no advance. The result may still be too little for its price.
    pub(super) fn lend_shortfall(
        &self,
        local: &LocalBank,
        bills: &[Bill<'_>],
        funds: impl Fn(AccountId) -> LocalFunds,
    ) -> Option<Funding> {
        let (bill, lender) = self.lender_for_order(local, bills)?;
        let own = divide(local, bills, |payer| funds(payer).free).total(0);
        let missing = bill.leg.payment.request.amount.saturating_sub(own);

        let mut unlent = missing;
        self.lend(local, bill, lender, &funds, |_, credit| {
            let loan = credit.min(unlent);
            unlent = unlent.saturating_sub(loan);
            loan
        })
    }

    /// Lends each payer of an order up to its `backing`, before the next payer pays anything (A13). The result is like
    /// that of [`Self::lend_shortfall`].
    pub(super) fn lend_in_turn(
        &self,
        local: &LocalBank,
        bills: &[Bill<'_>],
        backing: impl Fn(AccountId) -> Amount,
    ) -> Option<Funding> {
        let (bill, lender) = self.lender_for_order(local, bills)?;
        self.lend(
            local,
            bill,
            lender,
            |payer| LocalFunds::now(local, payer),
            |payer, credit| credit.min(backing(payer)),
        )
    }

    /// Divides a price as if the payers, in their order, had already borrowed. `choose_loan` gets each payer with the
    /// most that it may borrow.
    fn lend(
        &self,
        local: &LocalBank,
        bill: &Bill<'_>,
        lender: Lender,
        funds: impl Fn(AccountId) -> LocalFunds,
        mut choose_loan: impl FnMut(AccountId, Amount) -> Amount,
    ) -> Option<Funding> {
        let float = lender.float;
        let payers = || bill.shares.iter().map(|share| share.request.from);
        let repaid = sum(payers().map(|payer| funds(payer).repaid.min(local.own_debts().between(payer, float))));

        let mut in_float = sum([local.spendable(float)?, repaid]);
        let division = divide(local, std::slice::from_ref(bill), |payer| {
            let own = funds(payer);
            let loan = choose_loan(payer, self.credit_of(local, payer, lender, own).min(in_float));
            in_float = in_float.saturating_sub(loan);
            sum([own.free, loan])
        });

        // Each payer borrows the amount by which its share exceeds its own funds.
        let payment = bill.leg.payment.request.id;
        let borrowed = payers().zip(&division.amounts[0]).filter_map(|(payer, share)| {
            let amount = share.saturating_sub(funds(payer).free);
            (amount > Amount::ZERO).then_some(Advance { payment, float, payer, amount })
        });
        let advances: Vec<_> = borrowed.collect();

        (!advances.is_empty()).then_some(Funding { division, advances })
    }

    /// Returns the only bill of an order, and the float that may lend to it. An order of several legs gets no advance.
    fn lender_for_order<'b, 'l>(&self, local: &LocalBank, bills: &'b [Bill<'l>]) -> Option<(&'b Bill<'l>, Lender)> {
        let [bill] = bills else { return None };
        Some((bill, self.lender_for(local, bill.leg, bill.shares.iter().map(|share| share.request.from)).ok()?))
    }

    /// Returns the float that may advance money to these payers of a leg.
    fn lender_for(
        &self,
        local: &LocalBank,
        leg: &Leg,
        payers: impl Iterator<Item = AccountId>,
    ) -> Result<Lender, Obstacle> {
        let setting = self.float_of(local, leg.payment.request.from).ok_or(Obstacle::NoFloat)?;
        let float = setting.account();

        if !self.is_eligible(local, leg, payers, Some(float)) {
            return Err(Obstacle::NotASale);
        }
        if !leg.allowance.may_borrow {
            return Err(Obstacle::AdvanceRight);
        }

        Ok(Lender { float, limit: self.check_float(local, setting).map_err(|_| Obstacle::FloatUnusable)? })
    }

    /// Returns true if a leg is of a kind that gets advances at this site.
    fn is_eligible(
        &self,
        local: &LocalBank,
        leg: &Leg,
        payers: impl Iterator<Item = AccountId>,
        float: Option<AccountId>,
    ) -> bool {
        let details = &leg.payment.details;
        let is_wanted_kind = details.is_ordinary_payment() || self.also.holds && details.is_ordinary_hold();

        // A payment out of the float itself, or between two parts of one account, is no sale.
        let mut wholes = payers.map(|payer| local.bank.whole_of(payer));
        let payee = local.bank.whole_of(leg.payment.request.to);
        leg.price.is_fixed() && is_wanted_kind && !wholes.any(|whole| Some(whole) == float || whole == payee)
    }

    /// Returns how much a payer with these `funds` may borrow: the funds that back a loan, within the limit.
    fn credit_of(&self, local: &LocalBank, payer: AccountId, lender: Lender, funds: LocalFunds) -> Amount {
        // The credits at other sites may expire during the outage, and valid ones would then repay the advance (P8).
        if !self.also.packs && local.has_packs(payer) {
            return Amount::ZERO;
        }

        backing_of(local, payer, funds).min(room_within_limit(local, payer, lender, funds.repaid))
    }

    /// Returns the float for the unit of an account.
    fn float_of(&self, local: &LocalBank, account: AccountId) -> Option<&Float> {
        self.configured.iter().find(|float| local.bank.units().is_one_unit(float.account(), account))
    }

    /// Returns the limit of a float that can make advances.
    fn check_float(&self, local: &LocalBank, float: &Float) -> Result<Amount, FloatFault> {
        let account = float.account();
        match self.float_of(local, account).filter(|first| *first != float) {
            _ if local.spendable(account).is_none() => Err(FloatFault::Missing),
            _ if local.bank.whole_of_remote_part(account).is_some() => Err(FloatFault::RemotePart),
            _ if !local.state_of(account).is_open() || local.has_expired(account) => Err(FloatFault::NotOpen),
            Some(first) => Err(FloatFault::Second(first.account())),
            None => {
                let limit = float.limit(local.bank.units()).map_err(FloatFault::Limit)?;
                // The chain itself must have the level, so that other nodes can settle the sales when this site
                // reconnects.
                if local.bank.level() < LEVEL_WITH_ADVANCES { Err(FloatFault::Level) } else { Ok(limit) }
            }
        }
    }

    /// Returns the floats that can make no advances.
    pub(super) fn faults(&self, local: &LocalBank) -> impl Iterator<Item = (AccountId, FloatFault)> {
        self.configured.iter().filter_map(|float| Some((float.account(), self.check_float(local, float).err()?)))
    }

    /// Returns the floats, and the other accounts of this node that are owed money, such as the floats of a node that
    /// has left.
    pub(super) fn creditors(&self, local: &LocalBank) -> BTreeSet<AccountId> {
        self.configured.iter().map(Float::account).chain(local.own_debts().floats()).collect()
    }

    /// Returns up to `count` debts to a float, continuing behind the debtor `after`. Returns `None` if the float does
    /// not exist.
    pub(super) fn debts_page(
        &self,
        local: &LocalBank,
        survey: &DebtSurvey,
        float: AccountId,
        after: Option<AccountId>,
        count: usize,
    ) -> Option<DebtsPage> {
        // Only the float's home has current figures, and other nodes answer from the chain.
        let current = if local.mode.knows_own_balances() { local.spendable(float) } else { None };
        let in_chain = || local.bank.balance(float)?.checked_sub(local.bank.marks().held_of(float));
        let page = DebtsPage::new(float, local.bank.height(), current.or_else(in_chain)?);
        let all = if current.is_some() { local.own_debts() } else { local.bank.marks().debts() };

        let mut rest = all.to(float, after);
        let debts: Vec<_> = rest.by_ref().take(count).collect();
        let next = rest.next().and(debts.last()).map(|debt| debt.account);

        let setting = self.configured.iter().find(|setting| setting.account() == float);
        let since_start = |sums: &BTreeMap<AccountId, Amount>| sums.get(&float).copied().unwrap_or_default();
        let (owed, debtors) = all.total_to(float);
        Some(DebtsPage {
            is_current: current.is_some(),
            limit: setting.and_then(|setting| setting.limit(local.bank.units()).ok()),
            owed,
            overdrawn: if after.is_none() { survey.overdrawn(local, self, all, float) } else { Amount::ZERO },
            debtors: debtors as u64,
            advanced: since_start(&self.advanced),
            repaid: since_start(&self.repaid),
            uncovered: debts
                .iter()
                .filter(|debt| !self.is_within_overdraft(local, debt.account))
                .filter_map(|debt| Some((debt.account, uncovered::amount(local, debt.account, debt.amount)?)))
                .collect(),
            debts,
            next,
            ..page
        })
    }
}

/// Returns how much more a payer may owe a float, once it has `repaid` some of its debts.
fn room_within_limit(local: &LocalBank, payer: AccountId, lender: Lender, repaid: Amount) -> Amount {
    // A node that has taken over another node's accounts can have several parts of one account (R18).
    let lineage = CardLineage::of(local, payer);
    let parts = local.usable_parts(local.bank.whole_of(payer)).chain(lineage.earlier_parts(local));
    let owed = sum(parts.map(|(part, _)| local.own_debts().between(part, lender.float)));
    lender.limit.saturating_sub(owed.saturating_sub(repaid))
}

/// Returns the funds that back a loan to a payer. For a pack account, these are at most its valid credits, because the
/// others are about to be swept (P8).
fn backing_of(local: &LocalBank, payer: AccountId, funds: LocalFunds) -> Amount {
    let elsewhere = funds_elsewhere(local, payer, funds);
    let debts = || local.known_debts(payer).saturating_sub(funds.repaid);
    valid_credits(local, payer).map_or(elsewhere, |valid| elsewhere.min(valid.saturating_sub(debts())))
}

/// Returns what a payer has besides its `funds` here, by this site's chain and less its debts. An account that is in no
/// block yet has nothing elsewhere.
fn funds_elsewhere(local: &LocalBank, payer: AccountId, funds: LocalFunds) -> Amount {
    let whole = local.bank.whole_of(payer);
    if local.bank.balance(whole).is_none() {
        return Amount::ZERO;
    }
    local.whole_spendable(whole, &BTreeSet::new()).saturating_sub(funds.free)
}

/// Returns the payers of a leg that are neither frozen, closed nor expired.
pub(super) fn usable_payers(local: &LocalBank, leg: &Leg) -> impl Iterator<Item = AccountId> {
    let payers = leg.payers().map(|share| share.request.from);
    payers.filter(move |payer| local.state_of(*payer).is_open() && !local.has_expired(*payer))
}

#[cfg(test)]
mod tests;
