//! Turns the legs of an order into *bills*, and divides their prices among the payers (L6, L14 to L18).
//!
//! A *leg* is one payment, hold or refund. Its bill has the payers that the rules allow. A division says what each of
//! them pays if it has a certain amount. The home divides the same bills several times: by what the payers have at this
//! site, and by what they have at others.

use std::collections::BTreeMap;

use super::AdmittedOrder;
use super::attempt::Attempt;
use super::rules::{GroupTrial, Judge, Objection};
use crate::ledger::node::home::LocalBank;
use crate::ledger::refusal::Refusal;
use crate::ledger::requests::payment_parts::position_note;
use crate::ledger::{AccountState, Described, Details, Grounds, Leg, Metadata, Price, Request};
use crate::types::{AccountId, Amount, TransferId, sum};

/// A payer of a bill.
pub(in crate::ledger::node::home) struct BillPart {
    /// The request, with the largest amount that the payer may pay.
    pub(in crate::ledger::node::home) request: Request,
    pub(in crate::ledger::node::home) details: Details,
    /// The money of the hold that the entry ends.
    pub(super) held: Amount,
}

/// The price of a leg, and the accounts that may pay it, in their order.
pub(in crate::ledger::node::home) struct Bill<'a> {
    pub(in crate::ledger::node::home) leg: &'a Leg,
    pub(in crate::ledger::node::home) parts: Vec<BillPart>,
    /// The price, or the total to fill up to.
    amount: Amount,
    /// The money of an account to fill, before the order.
    payee_has: Amount,
}

/// The amounts that the payers of some bills pay.
#[derive(Default)]
pub(in crate::ledger::node::home) struct Division {
    /// For each bill, the amount of each part.
    pub(in crate::ledger::node::home) amounts: Vec<Vec<Amount>>,
    /// The first bill whose payers have too little. The division ends with it.
    pub(in crate::ledger::node::home) short: Option<usize>,
    /// True if some bill gets less than its price.
    pub(super) is_partial: bool,
    accounts: BTreeMap<AccountId, FreeMoney>,
}

/// The free money of an account in the course of a division.
#[derive(Clone, Copy)]
struct FreeMoney {
    /// The id of the first leg that names the account.
    id: TransferId,
    start: Amount,
    now: Amount,
    lowest: Amount,
}

/// Money that an order needs to have at this site.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(in crate::ledger::node::home) struct Need {
    pub(in crate::ledger::node::home) account: AccountId,
    pub(in crate::ledger::node::home) id: TransferId,
    pub(in crate::ledger::node::home) amount: Amount,
}

impl Division {
    /// Returns the sum for one bill.
    pub(super) fn total(&self, bill: usize) -> Amount {
        sum(self.amounts.get(bill).into_iter().flatten().copied())
    }

    /// Returns the least that each account must have at the beginning for these amounts.
    pub(super) fn needs(&self) -> Vec<Need> {
        let need = |(account, balance): (&AccountId, &FreeMoney)| Need {
            account: *account,
            id: balance.id,
            amount: balance.start.saturating_sub(balance.lowest),
        };
        self.accounts.iter().map(need).filter(|need| need.amount > Amount::ZERO).collect()
    }
}

impl Bill<'_> {
    /// Returns the price, and the smallest sum for which the leg is made. `credited` is the sum that earlier legs have
    /// paid to an account to fill, and `debited` the sum that they have taken out of it.
    fn price(&self, [credited, debited]: [Amount; 2]) -> [Amount; 2] {
        let price = match self.leg.price {
            Price::Fixed | Price::All => self.amount,
            Price::FillTo => self.amount.saturating_sub(sum([self.payee_has, credited]).saturating_sub(debited)),
        };
        let least = match self.leg.price {
            Price::All => Amount::ZERO,
            // A refund gives back all that it can.
            _ if self.leg.manner.pays_part && self.leg.payment.details.refund_of.is_none() => price.min(Amount::new(1)),
            _ => price,
        };
        let is_hold = self.leg.payment.details.until_ms.is_some();
        [price, if is_hold { least.max(Amount::new(1)) } else { least }]
    }

    /// Returns the entries for these amounts. Those that move or hold money come first.
    ///
    /// With `names_all`, each other payer gets an entry of 0. So id and reference count as used for the whole list, at
    /// every site (L15). Otherwise only a payment of nothing has such an entry.
    pub(in crate::ledger::node::home) fn entries(
        &self,
        amounts: &[Amount],
        names_all: bool,
    ) -> Vec<(Request, Details)> {
        let is_nothing = amounts.iter().all(|amount| *amount == Amount::ZERO);
        let is_entry = |index: usize, (request, details): &(Request, Details)| {
            request.amount > Amount::ZERO || details.from_hold.is_some() || is_nothing && index == 0
        };
        let parts = self.parts.iter().zip(amounts);
        let parts = parts.map(|(part, amount)| (Request { amount: *amount, ..part.request }, part.details.clone()));
        let mut entries: Vec<_> =
            parts.enumerate().filter(|(at, one)| is_entry(*at, one)).map(|(_, one)| one).collect();
        // The holds that a charge does not need end with releases, after its payments.
        entries.sort_by_key(|(request, _)| request.amount == Amount::ZERO);
        if !is_nothing {
            for (_, release) in entries.iter_mut().filter(|(request, _)| request.amount == Amount::ZERO) {
                release.reference = None;
                release.metadata = Metadata::default();
            }
        }
        for (position, Described { request, details, .. }) in self.leg.parts().enumerate().filter(|_| names_all) {
            if entries.iter().all(|(entry, _)| entry.from != request.from) {
                // The payee can charge and release a hold, and must not use up the references of other accounts.
                let reference = details.reference.clone().filter(|_| !details.has_terms());
                // An empty account is replaced like the others (L18).
                let own = self.parts.iter().find(|part| part.request.from == request.from);
                let replaces = own.and_then(|part| part.details.replaces.clone());
                let note = details.until_ms.map(|_| position_note(position));
                let details = Details { reference, note, replaces, ..Details::default() };
                entries.push((Request { amount: Amount::ZERO, ..*request }, details));
            }
        }
        entries
    }
}

impl Judge<'_> {
    /// Returns the bill for each leg, or the decision if a rule speaks against one.
    pub(super) fn make_bills<'a>(&self, order: &'a AdmittedOrder<'_>) -> Result<Vec<Bill<'a>>, Attempt> {
        let mut trial = GroupTrial::default();
        let bill = |(position, leg)| {
            self.make_bill(&mut trial, leg, order.parts_of(position)).map_err(|objection| objection.against(position))
        };
        order.legs.iter().enumerate().map(bill).collect()
    }

    /// Finds the payers that the rules allow. One that is frozen, closed or expired, or lacks the hold, is passed over.
    fn make_bill<'a, 'p>(
        &self,
        trial: &mut GroupTrial,
        leg: &'a Leg,
        requests: impl Iterator<Item = &'p Described>,
    ) -> Result<Bill<'a>, Objection> {
        let mut parts = Vec::new();
        let mut passed_over = None;
        for described in requests {
            let part = bill_part(self.local, leg, described);
            let accounts = self.local.find_accounts(part.request.from, part.request.to);
            match self.check_rules(trial, &part.request, Some(&part.details), accounts) {
                Ok(()) => {
                    trial.add(&part.request, &part.details);
                    parts.push(part);
                }
                Err(Objection::Refused(grounds)) if leg.is_split_refund() => {
                    return Err(Objection::Refused(naming_closed_payee(self.local, &part.request, grounds)));
                }
                Err(Objection::Refused(grounds)) if is_passed_over(leg, &grounds) => {
                    passed_over.get_or_insert(grounds);
                }
                Err(objection) => return Err(objection),
            }
        }
        if let Some(grounds) = passed_over.filter(|_| parts.is_empty()) {
            return Err(Objection::Refused(grounds));
        }
        let Described { request, details, .. } = &leg.payment;
        let most = sum(parts.iter().map(|part| part.request.amount));
        if details.from_hold.is_some() && most < request.amount {
            return Err(Objection::Refused(self.local.grounds(request.from, Refusal::MoreThanHeld)));
        }
        let payee_has =
            if leg.price == Price::FillTo { self.local.total_with_credits(request.to) } else { Amount::ZERO };
        // A refund is smaller if it has passed over a closed account.
        Ok(Bill { leg, parts, amount: request.amount.min(most), payee_has })
    }
}

fn bill_part(local: &LocalBank, leg: &Leg, Described { request, details, .. }: &Described) -> BillPart {
    let mut details = details.clone();
    let may_empty = leg.allowance.may_empty.contains(&request.from) && details.until_ms.is_none();
    if may_empty && local.state_of(request.from) == AccountState::Frozen {
        details.replaces = Some(Box::new(local.bank.whole_of(request.from)));
    }
    let held = details.from_hold.and_then(|id| local.open_hold((request.from, id))).map(|held| held.amount);
    let amount = held.map_or(request.amount, |held| held.min(request.amount));
    BillPart { request: Request { amount, ..*request }, details, held: held.unwrap_or_default() }
}

/// Returns grounds that say which account of a refund's list is closed.
pub(in crate::ledger::node::home) fn naming_closed_payee(
    local: &LocalBank,
    refund: &Request,
    grounds: Grounds,
) -> Grounds {
    if !matches!(grounds.refusal(), Refusal::Closed { .. }) || local.state_of(refund.to) != AccountState::Closed {
        return grounds;
    }
    local.grounds(refund.from, Refusal::Closed { account: Some(refund.to.whole()) })
}

/// Divides the prices of bills, one after the other. Each payer pays what it `has`, until the price is paid. Later
/// bills can spend what earlier ones bring.
pub(in crate::ledger::node::home) fn divide(
    local: &LocalBank,
    bills: &[Bill<'_>],
    mut has: impl FnMut(AccountId) -> Amount,
) -> Division {
    let mut division = Division::default();
    // The credits and the debits of each account, for later bills that fill it.
    let mut turnover: BTreeMap<AccountId, [Amount; 2]> = BTreeMap::new();
    for (position, bill) in bills.iter().enumerate() {
        let filled = turnover.get(&local.bank.whole_of(bill.leg.payment.request.to));
        let [price, least] = bill.price(filled.copied().unwrap_or_default());
        let mut left = price;
        let mut amounts = Vec::with_capacity(bill.parts.len());
        for BillPart { request: Request { id, from, to, amount: most, .. }, details, held } in &bill.parts {
            let mut update = |account: AccountId, change: &mut dyn FnMut(Amount) -> Amount| {
                let balance = division.accounts.entry(account).or_insert_with(|| {
                    let start = has(account);
                    FreeMoney { id: *id, start, now: start, lowest: start }
                });
                balance.now = change(balance.now);
                balance.lowest = balance.lowest.min(balance.now);
            };
            let mut amount = left.min(*most);
            update(*from, &mut |free| {
                amount = amount.min(sum([free, *held]));
                sum([free, *held]).saturating_sub(amount)
            });
            if details.until_ms.is_none() && position + 1 < bills.len() {
                if local.is_home_of(*to) {
                    update(*to, &mut |free| sum([free, amount]));
                }
                for (side, account) in [*to, *from].into_iter().enumerate() {
                    let sums = turnover.entry(local.bank.whole_of(account)).or_default();
                    sums[side] = sum([sums[side], amount]);
                }
            }
            left = left.saturating_sub(amount);
            amounts.push(amount);
        }
        division.amounts.push(amounts);
        division.is_partial |= left > Amount::ZERO;
        if price.saturating_sub(left) < least {
            division.short = Some(position);
            break;
        }
    }
    division
}

/// Returns true if a payer that is refused on these grounds leaves the price to the next one.
fn is_passed_over(leg: &Leg, grounds: &Grounds) -> bool {
    match grounds.refusal() {
        Refusal::Closed { .. } | Refusal::AccountExpired { .. } | Refusal::NotHeld => true,
        // To pass over a frozen account would leave money behind, of which the caller wants all.
        Refusal::Frozen => leg.price != Price::All,
        _ => false,
    }
}

#[cfg(test)]
#[path = "bill_tests.rs"]
mod tests;
