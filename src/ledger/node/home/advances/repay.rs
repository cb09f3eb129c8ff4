//! Repayments (A6). The home of a part pays the part's free money to the floats that it owes, before it decides
//! anything else. It asks the other sites for the rest until the debt is gone.
//!
//! For example, Ann owes 12 to the float of A, tops up 5 there, and buys for 1 in the same batch. If the sale came
//! first, she could keep spending while the loan stays open. So the 5 go to the float, and the sale waits while A asks
//! B for 8: the remaining debt and the price.
//!
//! A *part* is the money of an account at one site. A *float* is an account that has made advances. A *successor* is
//! the account that has replaced a lost card.

use std::collections::BTreeSet;

use crate::ledger::chain::accounts::Place;
use crate::ledger::node::home::limited::LimitedSites;
use crate::ledger::node::home::own_entry::OwnEntry;
use crate::ledger::node::home::{LACKS_MAX, LocalBank};
use crate::ledger::{Deadline, DebtMark, Details};
use crate::types::{AccountId, Amount};

/// Pause between two requests for the money that a part owes, in milliseconds.
const ASK_EVERY_MS: u64 = 2_000;

/// Shorter pause, in milliseconds, after a request that had no room for all indebted parts.
const ASK_FOR_REST_MS: u64 = 100;

/// The note with which a successor pays a debt (C3).
const SUCCESSOR_NOTE: &str = "debt of the replaced account";

/// Tracks which debts can be repaid now, and when to ask other sites for the rest.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(in crate::ledger::node::home) struct Repayments {
    /// Indebted parts that may have received money. They stay here only while the home cannot append a repayment.
    due: BTreeSet<AccountId>,
    /// The time of the next request to other sites, on the steady clock.
    ask_at_ms: u64,
    /// The part with which that request begins, if the last one had no room for all.
    ask_from: Option<AccountId>,
}

impl Repayments {
    /// Records that an account of this home may have got free money.
    #[inline]
    pub(in crate::ledger::node::home) fn note_credit(&mut self, local: &LocalBank, account: AccountId) {
        if !local.own_debts().is_empty() && local.own_debts().of(account).next().is_some() {
            self.due.insert(account);
        }
    }

    /// Records that any part that owes may have free money, because the state was computed again.
    pub(in crate::ledger::node::home) fn note_all_debts(&mut self, local: &LocalBank) {
        self.due = local.own_debts().iter().map(|debt| debt.account).collect();
    }

    /// Returns true if a part may have money for its debts, and no group is incomplete: no entry may come between the
    /// entries of a group (L6).
    #[inline]
    pub(in crate::ledger::node::home) fn is_due(&self, local: &LocalBank) -> bool {
        !self.due.is_empty() && local.book.extras().group_cut_at(local.last_seq().next()).is_none()
    }

    /// Returns the next payment of a part's free money to a float that it owes, if the log has room.
    ///
    /// The state of an account does not matter: the debt of a stolen card is written off by paying into it.
    pub(in crate::ledger::node::home) fn next_repayment(
        &mut self,
        local: &LocalBank,
        limited: &LimitedSites,
    ) -> Option<OwnEntry> {
        while local.has_room()
            && let Some(part) = self.due.pop_first()
        {
            let free = local.spendable(part).unwrap_or_default();
            if free == Amount::ZERO {
                continue;
            }
            let Some(debt) = local.own_debts().of(part).next() else { continue };

            let amount = limited.portion_of(local, part, free.min(debt.amount));
            let mark = Details { debt: Some(DebtMark::Repayment), ..Details::default() };
            return Some(OwnEntry::transfer(part, debt.float, amount).with_details(mark));
        }
        None
    }

    /// Returns when other sites are asked for the money that parts owe, or `None` if no part owes.
    pub(in crate::ledger::node::home) fn next_request(&self, local: &LocalBank) -> Option<Deadline> {
        (!local.own_debts().is_empty()).then_some(Deadline(self.ask_at_ms))
    }

    /// Returns the parts for whose debts other sites are asked now, and sets the time of the next request.
    pub(in crate::ledger::node::home) fn take_parts_to_ask_for(
        &mut self,
        local: &LocalBank,
        now: Deadline,
    ) -> BTreeSet<AccountId> {
        let first = self.ask_from.unwrap_or(AccountId::FIRST);
        let mut debtors = local.own_debts().starting_at(first).map(|debt| debt.account);
        let mut parts: BTreeSet<_> = debtors.by_ref().take(LACKS_MAX).collect();
        self.ask_from = debtors.find(|part| !parts.contains(part));

        let pause_ms = if self.ask_from.is_some() { ASK_FOR_REST_MS } else { ASK_EVERY_MS };
        self.ask_at_ms = now.0.saturating_add(pause_ms);

        // Skip parts that are in no block yet, because other sites give nothing to them. Also skip frozen and closed
        // cards, because a thief may have caused their debts.
        parts.retain(|part| local.own_place(*part).is_some() && local.state_of(*part).is_open());
        parts
    }
}

/// Payments out of one part into the parts of an account that owe, whose sites then repay (L18, C2).
pub(in crate::ledger::node::home) struct DebtCover {
    from: AccountId,
    owing: std::vec::IntoIter<(AccountId, Place)>,
    /// The portion of the debts that other sites are expected to pay.
    by_others: Amount,
    /// The money that stays in `from`.
    kept: Amount,
    is_paid_by_successor: bool,
}

impl DebtCover {
    /// Finds the parts of `debtor` that owe. Other sites pay the first `by_others` of their debts.
    pub(in crate::ledger::node::home) fn new(
        local: &LocalBank,
        from: AccountId,
        debtor: AccountId,
        by_others: Amount,
    ) -> Self {
        let owing = local.usable_parts(debtor).filter(|(part, _)| *part != from && local.owed_by(*part) > Amount::ZERO);
        Self {
            from,
            owing: owing.collect::<Vec<_>>().into_iter(),
            by_others,
            kept: Amount::ZERO,
            is_paid_by_successor: local.bank.whole_of(from) != local.bank.whole_of(debtor),
        }
    }

    /// Leaves this much money in the paying part.
    pub(in crate::ledger::node::home) fn keeping(self, kept: Amount) -> Self {
        Self { kept, ..self }
    }

    /// Returns the next payment. The caller must have appended the previous one, because the amount depends on it.
    pub(in crate::ledger::node::home) fn next_payment(
        &mut self,
        local: &LocalBank,
        limited: &LimitedSites,
    ) -> Option<OwnEntry> {
        while local.has_room()
            && let Some(&(part, at)) = self.owing.as_slice().first()
        {
            let open = local.unfunded_debt(part, at);
            let free = local.spendable(self.from).unwrap_or_default().saturating_sub(self.kept);
            let due = open.saturating_sub(self.by_others).min(free);

            // Only a payment from another account counts towards a site's limit, and may need several entries (T3).
            let amount = if self.is_paid_by_successor { limited.portion_of(local, self.from, due) } else { due };
            if amount == due {
                self.owing.next();
                self.by_others = self.by_others.saturating_sub(open);
            }

            if amount > Amount::ZERO {
                let payment = OwnEntry::transfer(self.from, part, amount);
                let note = || Details { note: Some(SUCCESSOR_NOTE.into()), ..Details::default() };
                return Some(if self.is_paid_by_successor { payment.with_details(note()) } else { payment });
            }
        }
        None
    }
}
