//! Advances: small loans that let an offline site approve a sale (A5). If the site's chain shows that the customer has
//! the money at another site, the site pays the missing amount out of its *float*, an account that it keeps for this
//! purpose. The customer then owes that amount to the float, and `repay.rs` collects the debt. A site can choose to
//! lend to holds and to pack accounts too. `obstacles.rs` explains why an order gets no advance.
//!
//! A *part* is the money of an account at one site, and the *whole* is the account that it belongs to. A *leg* is one
//! payment, hold, charge, release or refund, and its *bill* lists the accounts that may pay it. A *unit* is a currency.

mod obstacles;
mod repay;

use std::collections::{BTreeMap, BTreeSet};

use super::LocalBank;
use super::own_entry::OwnEntry;
use super::paying::bill::{Bill, Division, divide};
use super::schedules::valid_credits;
use crate::ledger::{AdvanceAlso, DebtMark, DebtsPage, Details, Float, LEVEL_WITH_ADVANCES, Leg, Obstacle};
use crate::types::{AccountId, Amount, SumError, TransferId, sum};
pub(super) use repay::{DebtCover, Repayments};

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
    #[error("the chain needs format level 5, which requires all nodes; run paxbank upgrade if this persists")]
    Level,
}

/// The floats of this node, and the sums that have left and reached floats since its start.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(super) struct Floats {
    configured: Vec<Float>,
    pub(super) also: AdvanceAlso,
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

    /// Finds the advances that let a sale pass, and the resulting division of its price among the payers. Returns
    /// `None` if the order is not eligible for an advance, needs none, or lacks money even with advances.
    pub(super) fn find_advances(&self, local: &LocalBank, bills: &[Bill<'_>]) -> Option<(Division, Vec<Advance>)> {
        // An order of several legs gets no advance.
        let [Bill { leg, parts, .. }] = bills else { return None };
        let (float, limit) = self.lender_for(local, leg, parts.iter().map(|part| part.request.from)).ok()?;
        let request = &leg.payment.request;

        // The money here of all payers comes first, because the float risks whatever it lends.
        let here = |payer| local.spendable(payer).unwrap_or_default();
        let missing = request.amount.saturating_sub(divide(local, bills, here).total(0));

        // Divide the price as if the payers, in their order, had already borrowed the rest.
        let mut to_lend = local.spendable(float)?.min(missing);
        let division = divide(local, bills, |payer| {
            let credit = self.credit_of(local, payer, float, limit).min(to_lend);
            to_lend = to_lend.saturating_sub(credit);
            sum([here(payer), credit])
        });

        // Each payer borrows the amount by which its share exceeds its money here.
        let borrowed = parts.iter().zip(&division.amounts[0]).filter_map(|(part, amount)| {
            let payer = part.request.from;
            let amount = amount.checked_sub(here(part.request.from))?;
            (amount > Amount::ZERO).then_some(Advance { payment: request.id, float, payer, amount })
        });
        let advances: Vec<_> = borrowed.collect();

        (division.short.is_none() && !advances.is_empty()).then_some((division, advances))
    }

    /// Returns the float that may advance money to these payers of a leg, and its limit.
    fn lender_for(
        &self,
        local: &LocalBank,
        leg: &Leg,
        payers: impl Iterator<Item = AccountId>,
    ) -> Result<(AccountId, Amount), Obstacle> {
        let setting = self.float_of(local, leg.payment.request.from).ok_or(Obstacle::NoFloat)?;
        let float = setting.account();

        if !self.is_eligible(local, leg, payers, Some(float)) {
            return Err(Obstacle::NotASale);
        }
        if !leg.allowance.may_borrow {
            return Err(Obstacle::AdvanceRight);
        }

        Ok((float, self.check_float(local, setting).map_err(|_| Obstacle::FloatUnusable)?))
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

    /// Returns how much a payer may borrow: the funds that back a loan, within the limit.
    fn credit_of(&self, local: &LocalBank, payer: AccountId, float: AccountId, limit: Amount) -> Amount {
        self.gain_of(local, payer, float, limit, Amount::ZERO)
    }

    /// Returns how much a payer can gain from funds that are `incoming` from other sites, and from a loan on top of them.
    /// Her debt counts only once, because whatever she repays of it she may borrow again.
    fn gain_of(
        &self,
        local: &LocalBank,
        payer: AccountId,
        float: AccountId,
        limit: Amount,
        incoming: Amount,
    ) -> Amount {
        // The credits at other sites may expire during the outage, and valid ones would then repay the advance (P8).
        let limit = if !self.also.packs && local.has_packs(payer) { Amount::ZERO } else { limit };

        // A node that has taken over another node's accounts can have several parts of one account (R18).
        let parts = local.usable_parts(local.bank.whole_of(payer));
        let owed = sum(parts.map(|(part, _)| local.own_debts().between(part, float)));
        backing_of(local, payer).min(sum([incoming, limit]).saturating_sub(owed))
    }

    /// Returns the most that the payers of a leg can pay without other sites: their money here, and what they may still
    /// borrow.
    pub(super) fn payable_alone(&self, local: &LocalBank, leg: &Leg) -> Amount {
        self.payable_with(local, leg, |_| Amount::ZERO)
    }

    /// Like `payable_alone`, once each payer has got the funds that are `incoming` from other sites. Those count only
    /// for a leg that may borrow.
    pub(super) fn payable_with(&self, local: &LocalBank, leg: &Leg, incoming: impl Fn(AccountId) -> Amount) -> Amount {
        let payers = || usable_payers(local, leg);
        let here = sum(payers().filter_map(|payer| local.spendable(payer)));
        let Ok((float, limit)) = self.lender_for(local, leg, payers()) else { return here };

        let gain = sum(payers().map(|payer| self.gain_of(local, payer, float, limit, incoming(payer))));
        let at_hand = sum(payers().map(&incoming).chain(local.spendable(float)));
        sum([here, gain.min(at_hand)])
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
            debtors: debtors as u64,
            advanced: since_start(&self.advanced),
            repaid: since_start(&self.repaid),
            debts,
            next,
            ..page
        })
    }
}

/// Returns the funds that back a loan to a payer. For a pack account, these are at most its valid credits, because the
/// others are about to be swept (P8).
fn backing_of(local: &LocalBank, payer: AccountId) -> Amount {
    let elsewhere = funds_elsewhere(local, payer);
    valid_credits(local, payer).map_or(elsewhere, |valid| elsewhere.min(valid.saturating_sub(local.known_debts(payer))))
}

/// Returns what a payer has at other sites by this site's chain, less its debts. An account that is in no block yet has
/// nothing there.
fn funds_elsewhere(local: &LocalBank, payer: AccountId) -> Amount {
    let whole = local.bank.whole_of(payer);
    if local.bank.balance(whole).is_none() {
        return Amount::ZERO;
    }
    local.whole_spendable(whole, &BTreeSet::new()).saturating_sub(local.spendable(payer).unwrap_or_default())
}

/// Returns the payers of a leg that are neither frozen, closed nor expired.
pub(super) fn usable_payers(local: &LocalBank, leg: &Leg) -> impl Iterator<Item = AccountId> {
    let payers = leg.payers().map(|part| part.request.from);
    payers.filter(move |payer| local.state_of(*payer).is_open() && !local.has_expired(*payer))
}

#[cfg(test)]
mod tests;
