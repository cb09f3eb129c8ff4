//! Decides how much each payer of an order pays (L6, L14 to L18).
//!
//! For example, a card has 30 and Alice has 90. A group first takes 10 from the card, and then 100 from the card and
//! Alice in turn. The second payment must see the first, or the card would spend 40 of its 30. So the card pays 10 and
//! 20, and Alice pays 80.
//!
//! 1. Each *leg*, which is one payment, hold, charge, release or refund, gets a *bill*: its price, and the payers that
//!    the rules allow.
//! 2. A *division* goes through the bills in their order, and takes from each payer what it still has. `attempt.rs`
//!    divides the same bills by the money at this site and by that at all sites, and compares the results.
//! 3. The amounts become entries. A payer that pays nothing gets an entry of 0, or a second request with that reference
//!    could name only this payer, and be paid too.

use std::collections::BTreeMap;

use super::AdmittedOrder;
use super::attempt::{Attempt, PlannedEntry};
use super::debtors::Debtors;
use super::rules::{GroupTrial, Judge, Objection};
use crate::ledger::node::home::{LocalBank, successors};
use crate::ledger::refusal::Refusal;
use crate::ledger::requests::payment_entries::position_note;
use crate::ledger::{
    AccountState, Action, Described, Details, Grounds, LEVEL_WITH_PAYMENTS_OF_NOTHING, Leg, Metadata, Price, Request,
};
use crate::types::{AccountId, Amount, Hasher, TransferId, sum};

/// A payer of a bill.
pub(in crate::ledger::node::home) struct BillShare {
    /// The request, with the largest amount that the payer may pay.
    pub(in crate::ledger::node::home) request: Request,
    pub(in crate::ledger::node::home) details: Details,
    /// The money of the hold that the entry ends.
    pub(super) held: Amount,
    /// True if the payer may pay only what its debts leave (A12).
    pub(super) is_limited_by_debts: bool,
}

/// The price of a leg, and the accounts that may pay it, in their order.
pub(in crate::ledger::node::home) struct Bill<'a> {
    pub(in crate::ledger::node::home) leg: &'a Leg,
    pub(in crate::ledger::node::home) shares: Vec<BillShare>,
    price: BillPrice,
    /// The payers of a charge that have no money in its hold, but that the hold has named.
    named_by_hold: Vec<AccountId>,
}

#[derive(Clone, Copy)]
enum BillPrice {
    Known(Amount),
    /// The amount that the payee lacks of `total` (L17). `payee_has` is its money before the order.
    FillTo {
        total: Amount,
        payee_has: Amount,
    },
}

/// The support of the chain's format level for transfers of 0.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum ZeroTransfers {
    Allowed,
    Unsupported,
}

impl ZeroTransfers {
    pub(super) fn at_level(level: u8) -> Self {
        if level >= LEVEL_WITH_PAYMENTS_OF_NOTHING { Self::Allowed } else { Self::Unsupported }
    }
}

/// The amounts that the payers of some bills pay.
#[derive(Clone, Default)]
pub(in crate::ledger::node::home) struct Division {
    /// For each bill, the amount of each part.
    pub(in crate::ledger::node::home) amounts: Vec<Vec<Amount>>,
    /// The first bill whose payers have insufficient funds. Later bills are not divided.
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

impl FreeMoney {
    fn set(&mut self, amount: Amount) {
        self.now = amount;
        self.lowest = self.lowest.min(amount);
    }
}

/// The sums that the earlier bills of a division have paid into an account, and out of it.
#[derive(Clone, Copy, Default)]
struct Turnover {
    credited: Amount,
    debited: Amount,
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
    pub(in crate::ledger::node::home) fn total(&self, bill: usize) -> Amount {
        sum(self.amounts.get(bill).into_iter().flatten().copied())
    }

    /// Returns the short division of a single bill, after the payer at this position has added the missing amount.
    pub(in crate::ledger::node::home) fn completed_by(&self, payer: usize, missing: Amount) -> Self {
        let mut amounts = self.amounts.clone();
        amounts[0][payer] = sum([amounts[0][payer], missing]);
        Self { amounts, ..Self::default() }
    }

    /// Returns the smallest starting balance with which each account can pay its amounts.
    pub(super) fn needs(&self) -> Vec<Need> {
        let need = |(account, balance): (&AccountId, &FreeMoney)| Need {
            account: *account,
            id: balance.id,
            amount: balance.start.saturating_sub(balance.lowest),
        };
        self.accounts.iter().map(need).filter(|need| need.amount > Amount::ZERO).collect()
    }

    /// Returns the free money of an account, which starts with what the account `has`.
    fn money_of(
        &mut self,
        account: AccountId,
        id: TransferId,
        has: impl FnOnce(AccountId) -> Amount,
    ) -> &mut FreeMoney {
        self.accounts.entry(account).or_insert_with(|| {
            let start = has(account);
            FreeMoney { id, start, now: start, lowest: start }
        })
    }
}

impl Bill<'_> {
    /// Returns the amount to pay. If the leg fills an account up to a total, that depends on the payee's turnover.
    fn price(&self, Turnover { credited, debited }: Turnover) -> Amount {
        match self.price {
            BillPrice::Known(amount) => amount,
            BillPrice::FillTo { total, payee_has } => {
                total.saturating_sub(sum([payee_has, credited]).saturating_sub(debited))
            }
        }
    }

    /// Returns the entries for these amounts. Those that move or hold money come first.
    ///
    /// If the chain allows it, each payer that pays nothing gets an entry of 0, so that every site sees the id and the
    /// reference as used for the whole list (L15). Otherwise there is such an entry only if the whole payment is 0.
    pub(super) fn entries(&self, amounts: &[Amount], zeros: ZeroTransfers) -> Vec<PlannedEntry> {
        let is_nothing = amounts.iter().all(|amount| *amount == Amount::ZERO);
        let mut entries = Vec::with_capacity(self.leg.others.len() + 1);
        for (index, (share, &amount)) in self.shares.iter().zip(amounts).enumerate() {
            let request = Request { amount, ..share.request };
            if amount > Amount::ZERO || is_nothing && (index == 0 || share.details.ends_hold()) {
                entries.push(PlannedEntry::new(request, share.details.clone()));
            } else if share.details.ends_hold() {
                entries.push(end_of_unneeded_hold(request, &share.details, zeros));
            }
        }
        entries.sort_by_key(|entry| entry.request.amount == Amount::ZERO);
        if zeros == ZeroTransfers::Unsupported {
            return entries;
        }

        for (position, payer) in self.leg.shares().enumerate() {
            if entries.iter().all(|entry| entry.request.from != payer.request.from) {
                entries.push(self.entry_that_names(payer, position));
            }
        }
        entries
    }

    /// Returns the transfer of 0 for a payer that neither pays, nor begins or ends a hold.
    fn entry_that_names(&self, Described { request, details, .. }: &Described, position: usize) -> PlannedEntry {
        let has_reference = match details {
            // Without its kind, the reference of a hold is only a text (K2), but would be a payment's on a transfer.
            Details { until_ms: Some(_), reference_kind, .. } => !reference_kind.is_payment(),
            // The payee can charge a hold, and must not use up the references of other accounts.
            Details { from_hold: Some(_), .. } => self.named_by_hold.contains(&request.from),
            _ => true,
        };
        let reference = if has_reference { details.reference.clone() } else { None };

        // An empty account is replaced like the others (L18).
        let own = self.shares.iter().find(|share| share.request.from == request.from);
        let replaces = own.and_then(|share| share.details.replaces.clone());
        let note = details.until_ms.map(|_| position_note(position));
        let details = Details { reference, note, replaces, ..Details::default() }.naming(details.reference_kind);
        let mut entry = PlannedEntry::new(Request { amount: Amount::ZERO, ..*request }, details);

        // Nothing else would show that a charge has listed only payers without money in its hold (Q9).
        let lists_no_holder = self.leg.hold_end.shared().is_some_and(|hold| !hold.lists_holder());
        if lists_no_holder && self.named_by_hold.contains(&request.from) {
            entry.details.from_hold = self.leg.payment.details.from_hold;
        }
        entry
    }
}

/// Returns the smallest portion of the price for which the leg is approved.
pub(super) fn least_accepted(leg: &Leg, price: Amount) -> Amount {
    let least = match leg.price {
        Price::All => Amount::ZERO,
        // A partial payment accepts any positive amount, but a refund never shrinks for lack of funds.
        _ if leg.manner.is_up_to && !leg.payment.details.is_refund() => price.min(Amount::new(1)),
        _ => price,
    };

    let is_hold = leg.payment.details.begins_hold();
    if is_hold { least.max(Amount::new(1)) } else { least }
}

/// Returns the entry with which a charge frees the money of a payer that it does not need.
///
/// Only a transfer can use the reference of a payment (K2). So the entry is a transfer of 0 out of the hold if the charge
/// has a reference and the chain allows that, and otherwise a release.
fn end_of_unneeded_hold(request: Request, details: &Details, zeros: ZeroTransfers) -> PlannedEntry {
    let reference = if zeros == ZeroTransfers::Allowed { details.reference.clone() } else { None };
    let is_transfer = reference.is_some();
    let entry = PlannedEntry::new(request, Details { reference, metadata: Metadata::default(), ..details.clone() });

    let Request { from, to, amount, .. } = request;
    if is_transfer { PlannedEntry { action: Action::Transfer { from, to, amount }, ..entry } } else { entry }
}

impl Judge<'_> {
    /// Returns the bill for each leg, or the decision if a rule speaks against one.
    pub(super) fn make_bills<'a>(&self, order: &'a AdmittedOrder<'_>) -> Result<Vec<Bill<'a>>, Attempt> {
        let mut trial = GroupTrial::default();
        let bill = |(position, leg)| {
            self.make_bill(&mut trial, leg, order.shares_of(position)).map_err(|objection| objection.against(position))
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
        if let Some(grounds) = successors::grounds_against_pay_out(self.local, leg) {
            return Err(Objection::Refused(grounds));
        }

        let mut shares = Vec::new();
        let mut passed_over = None;
        let mut capped_by = None;
        let mut uncharged = leg.payment.request.amount;
        for described in requests {
            let mut share = self.bill_share(leg, described);
            capped_by = capped_by.or(self.cap_renewed_hold(trial, &mut share));
            let accounts = self.local.find_accounts(share.request.from, share.request.to);
            match self.check_rules(trial, &share.request, Some(&share.details), accounts) {
                Ok(()) => {
                    // The payers of a charge pay in their order, so a later one may pay less than it could.
                    let mut amount = share.request.amount;
                    if share.details.ends_hold() {
                        amount = amount.min(uncharged);
                        uncharged = uncharged.saturating_sub(amount);
                    }
                    trial.add(&Request { amount, ..share.request }, &share.details);
                    shares.push(share);
                }
                Err(Objection::Refused(grounds)) if leg.is_split_refund() => {
                    return Err(Objection::Refused(name_closed_payee(self.local, &share.request, grounds)));
                }
                Err(Objection::Refused(grounds)) if is_passed_over(leg, &grounds) => {
                    passed_over.get_or_insert(grounds);
                }
                Err(objection) => return Err(objection),
            }
        }

        // If every payer was passed over, the refusal of the first one counts for the leg.
        if shares.is_empty()
            && let Some(grounds) = passed_over
        {
            return Err(Objection::Refused(grounds));
        }

        let Described { request, details, .. } = &leg.payment;
        let most = sum(shares.iter().map(|share| share.request.amount));
        if details.ends_hold() && most < request.amount {
            return Err(Objection::Refused(self.local.grounds(request.from, Refusal::MoreThanHeld)));
        }

        // All payers of this hold are capped at what they have freed. Without other grounds, they are replaced cards.
        if details.begins_hold() && most < request.amount && !leg.may_pay_less() {
            let grounds = capped_by.unwrap_or_else(|| self.local.grounds(request.from, Refusal::Frozen));
            return Err(Objection::Refused(grounds));
        }

        // A refund is smaller if it has passed over a closed account.
        let amount = request.amount.min(most);
        let price = match leg.price {
            Price::Fixed | Price::All => BillPrice::Known(amount),
            Price::FillTo => BillPrice::FillTo { total: amount, payee_has: self.local.total_with_credits(request.to) },
        };
        let named_by_hold = self.named_by_hold(leg, &shares);
        self.add_releases(trial, leg, &mut shares)?;
        Ok(Bill { leg, shares, price, named_by_hold })
    }

    /// Caps a payer's share of a hold at what its group has freed, if the payer may reserve no other money. Returns the
    /// grounds against a larger share, if an account is frozen or has expired.
    fn cap_renewed_hold(&self, trial: &GroupTrial, share: &mut BillShare) -> Option<Grounds> {
        let BillShare { request, details, .. } = share;
        let renewed = self.renewed_hold(trial, request, details)?;

        // A larger hold needs the successor as a payer, because a thief may have made the first one (C13).
        if successors::receiver_for(self.local, request.from).is_some() {
            request.amount = request.amount.min(renewed.freed);
        }

        let accounts = self.local.find_accounts(request.from, request.to);
        let Err(Objection::Refused(grounds)) = self.check_rules(trial, request, Some(details), accounts) else {
            return None;
        };
        let is_restricted = matches!(grounds.refusal(), Refusal::Frozen | Refusal::AccountExpired { .. });
        if !is_restricted || renewed.continued == Amount::ZERO {
            return None;
        }

        request.amount = renewed.continued;
        Some(grounds)
    }

    /// Adds a release for each payer that a leg leaves out of its hold, and that still has money in it (Q9).
    ///
    /// The release has its own id and no reference, because the request was not that payer's, who can still use both.
    fn add_releases(&self, trial: &mut GroupTrial, leg: &Leg, shares: &mut Vec<BillShare>) -> Result<(), Objection> {
        let Some(hold) = leg.payment.details.from_hold else { return Ok(()) };
        for payer in leg.hold_end.unlisted_holders() {
            let Request { id, from, to, .. } = payer.share.request;
            let id = id.derive(Hasher::new("paxbank unlisted payer 1").bytes(&id.to_bytes()).bytes(&hold.to_bytes()));
            let request = Request { id, amount: Amount::ZERO, ..payer.share.request };
            let details = Details::default().out_of(hold);

            match self.check_rules(trial, &request, Some(&details), self.local.find_accounts(from, to)) {
                Ok(()) => trial.add(&request, &details),
                Err(Objection::Refused(grounds)) if *grounds.refusal() == Refusal::NotHeld => continue,
                Err(objection) => return Err(objection),
            }
            shares.push(self.bill_share(leg, &Described { request, details, ..payer.share.clone() }));
        }
        Ok(())
    }

    /// Returns one payer's row of a bill. A charge is capped at the amount that this payer holds.
    fn bill_share(&self, leg: &Leg, Described { request, details, .. }: &Described) -> BillShare {
        let local = self.local;
        let mut details = details.clone();
        let may_empty = leg.allowance.may_empty.contains(&request.from) && !details.begins_hold();
        if may_empty && local.state_of(request.from) == AccountState::Frozen {
            details.replaces = Some(Box::new(local.bank.whole_of(request.from)));
        }

        let held = details.from_hold.and_then(|id| local.open_hold((request.from, id))).map(|held| held.amount);
        let amount = held.map_or(request.amount, |held| held.min(request.amount));
        BillShare {
            request: Request { amount, ..*request },
            held: held.unwrap_or_default(),
            is_limited_by_debts: self.is_limited_by_debts(request, Some(&details)),
            details,
        }
    }

    /// Returns the payers of a charge that its hold has named, apart from the `holders`.
    ///
    /// A payer counts as named if the leg or the home has the hold's list (Q9, Q4), or else if the home remembers that
    /// payer's entry (R10).
    fn named_by_hold(&self, leg: &Leg, holders: &[BillShare]) -> Vec<AccountId> {
        let Described { request, details, .. } = &leg.payment;
        if request.amount == Amount::ZERO {
            return Vec::new();
        }
        let (Some(id), Some(holder)) = (details.from_hold, holders.first()) else { return Vec::new() };

        let hold = (holder.request.from, id);
        let is_named = |payer: &AccountId| match leg.hold_end.shared() {
            Some(shared) => shared.listed.iter().any(|listed| listed.account == *payer),
            None => self.hold_lists.names(hold, *payer).unwrap_or_else(|| self.ids.is_remembered_with(hold, *payer)),
        };
        let payers = leg.shares().map(|share| share.request.from);
        payers.filter(|payer| holders.iter().all(|holder| holder.request.from != *payer)).filter(is_named).collect()
    }
}

/// Adds the name of the closed account to the refusal of a refund to several payers. Other refusals stay as they are.
pub(in crate::ledger::node::home) fn name_closed_payee(
    local: &LocalBank,
    refund: &Request,
    grounds: Grounds,
) -> Grounds {
    if !matches!(grounds.refusal(), Refusal::Closed { .. }) || local.state_of(refund.to) != AccountState::Closed {
        return grounds;
    }
    local.grounds(refund.from, Refusal::Closed { account: Some(refund.to.whole()) })
}

/// Divides the prices of bills, one after the other. Each payer pays what it `has` and does not owe, until the price is
/// paid. Later bills can spend what earlier ones bring.
pub(in crate::ledger::node::home) fn divide(
    local: &LocalBank,
    bills: &[Bill<'_>],
    mut has: impl FnMut(AccountId) -> Amount,
) -> Division {
    let mut division = Division::default();
    let mut turnover: BTreeMap<AccountId, Turnover> = BTreeMap::new();
    let mut debtors = Debtors::default();
    let card_of = |part| successors::receiver_for(local, part).unwrap_or_else(|| local.bank.whole_of(part));

    for (position, bill) in bills.iter().enumerate() {
        let payee = card_of(bill.leg.payment.request.to);
        let price = bill.price(turnover.get(&payee).copied().unwrap_or_default());
        let mut left = price;
        let mut amounts = Vec::with_capacity(bill.shares.len());

        for share in &bill.shares {
            let BillShare { request: Request { id, from, to, amount: most, .. }, details, held, .. } = share;
            let payer = division.money_of(*from, *id, &mut has);
            let available = sum([payer.now, *held]);
            let amount = debtors.limit(local, share, left.min(*most).min(available));
            debtors.debit(local, share, amount);
            payer.set(available.saturating_sub(amount));
            left = left.saturating_sub(amount);
            amounts.push(amount);

            // Later bills see this payment, unless it is a hold. They can spend it only if the payee is at this home.
            if !details.begins_hold() && position + 1 < bills.len() {
                if local.is_home_of(*to) {
                    let receiver = division.money_of(*to, *id, &mut has);
                    receiver.set(sum([receiver.now, amount]));
                }
                debtors.credit(local, &share.request, amount);
                let of_payee = turnover.entry(card_of(*to)).or_default();
                of_payee.credited = sum([of_payee.credited, amount]);
                let of_payer = turnover.entry(card_of(*from)).or_default();
                of_payer.debited = sum([of_payer.debited, amount]);
            }
        }

        division.amounts.push(amounts);
        division.is_partial |= left > Amount::ZERO;
        if price.saturating_sub(left) < least_accepted(bill.leg, price) {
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
        // A pay-out must empty all its payers, so it cannot skip a frozen one.
        Refusal::Frozen => leg.price != Price::All,
        _ => false,
    }
}

#[cfg(test)]
mod tests;
