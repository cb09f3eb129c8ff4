//! Looks up what a home remembers about the ids of requests (R10). Changes nothing.
//!
//! The *memory* keeps the outcomes of recent ids. The *horizon* of an account is the id up to which it has forgotten
//! them, so that unknown ids count as expired. A *leg* is one payment, hold, charge, release or refund, which has an
//! entry for each of its payers.

use crate::ledger::kind::RequestKind;
use crate::ledger::node::home::repeating::Repetitions;
use crate::ledger::node::home::{LocalBank, TransferAccounts};
use crate::ledger::node::outcome::{Content, Lookup};
use crate::ledger::requests::split::refund_entry_id;
use crate::ledger::{Answer, Described, Details, HoldId, Leg, Memory, PaymentPart, Price, Request};
use crate::types::{AccountId, Amount, PAYERS_MAX, Seq, TransferId, sum};

/// A read-only view of the remembered ids, which also applies inherited horizons and their exemptions (R18, R19).
#[derive(Clone, Copy)]
pub(in crate::ledger::node::home) struct KnownIds<'a> {
    pub(super) local: &'a LocalBank,
    pub(super) memory: &'a Memory,
    pub(super) repetitions: &'a Repetitions,
}

impl KnownIds<'_> {
    /// Looks up the outcome of an earlier request with the same id.
    pub(in crate::ledger::node::home) fn look_up(
        &self,
        request: &Request,
        details: Option<&Details>,
        accounts: TransferAccounts,
    ) -> Lookup {
        let owner = self.local.owner(request.from, accounts);
        let identity = (request.id, request.from);
        let content = || Some(Content::of_request(request, details));
        let known =
            self.memory.look_up_at(self.local.bank.balances(), owner, self.local.shelf(accounts), identity, content);
        self.repetitions.with_exemption(self.local, known, request.from, request.id)
    }

    /// Returns true if a node that has left the bank may have refused this id, when it was the home of the account.
    pub(in crate::ledger::node::home) fn may_be_refused_by_previous_home(
        &self,
        account: AccountId,
        id: TransferId,
    ) -> bool {
        self.local.inherited_above(account).is_some_and(|last| id <= last)
            && !self.repetitions.is_exempt_from_horizon(self.local, account, id)
    }

    /// Returns the amount under which the refusal of a leg is stored for one payer. A retry must arrive at the same
    /// amount, or it would count as a conflict. So a pay-out, which names no amount, reuses the stored one.
    pub(super) fn refused_amount(&self, leg: &Leg, Described { request, .. }: &Described) -> Amount {
        let remembered = || self.memory.find_own(self.local.bank.balances(), (request.id, request.from));
        let spendable = || self.local.whole_spendable(request.from, &[].into()).max(Amount::new(1));
        match leg.price {
            Price::Fixed if !leg.is_record => request.amount,
            Price::Fixed | Price::FillTo => request.amount.max(Amount::new(1)),
            Price::All => remembered().map_or_else(spendable, |(content, _)| content.amount()),
        }
    }

    /// Returns the entries that were made under the id of a leg, in the order of their log.
    ///
    /// # Errors
    /// The answer to the client, if these entries are another payment, or if the home may not know all of them.
    pub(super) fn find_entries(&self, leg: &Leg) -> Result<Vec<PaymentPart>, Answer> {
        let Request { id, from, amount: price, .. } = leg.payment.request;
        let payers = || leg.payers().map(|share| &share.request);
        let entries = if leg.is_split_refund() {
            self.refund_entries(id, from)
        } else {
            let mut entries: Vec<_> = payers().filter_map(|one| self.approved_entry(id, one.from)).collect();
            entries.sort_by_key(|(seq, _)| *seq);
            entries.into_iter().map(|(_, entry)| entry).collect()
        };

        let has_forgotten =
            |one: &Request| self.look_up(one, None, self.local.find_accounts(one.from, one.to)) == Lookup::Expired;
        // A release pays nothing, so its sum does not show whether the entry that ended the hold is missing.
        let is_release = RequestKind::of(&leg.payment.details, price).is_release();
        match sum(entries.iter().map(|entry| entry.amount)) {
            _ if entries.is_empty() => Ok(entries),
            // Each account forgets its ids separately, so a payer that has forgotten this id may have paid the rest.
            paid if (paid < price || is_release) && payers().any(has_forgotten) => Err(Answer::Expired),
            _ if leg.is_paid_by(&entries) => Ok(entries),
            _ => Err(Answer::Conflict),
        }
    }

    /// Returns the part of the payee that an approved leg has credited, if its retry names another one. `entries` may be
    /// empty if the leg was recognized by its id.
    pub(super) fn other_credited_part(&self, leg: &Leg, entries: &[PaymentPart]) -> Option<AccountId> {
        let Request { id, from, to, .. } = leg.payment.request;
        let credited = entries.first().copied().or_else(|| Some(self.approved_entry(id, from)?.1))?.to;
        (credited != to && credited.whole() == to.whole()).then_some(credited)
    }

    /// Returns the remembered entries of the refund with this id, which may go to several payers (L16).
    pub(super) fn refund_entries(&self, id: TransferId, from: AccountId) -> Vec<PaymentPart> {
        let ids = (0..=usize::MAX).map(|index| refund_entry_id(id, index));
        ids.map_while(|id| self.approved_entry(id, from)).map(|(_, entry)| entry).collect()
    }

    /// Returns true if the memory has the entry of 0 by which the hold of one payer has named `other` (L15).
    ///
    /// Anybody can use an id for an account of their own, so the entry must also follow that of the hold in the log.
    pub(super) fn is_remembered_with(&self, (holder, id): HoldId, other: AccountId) -> bool {
        let entries = self.approved_entry(id, holder).zip(self.approved_entry(id, other));
        entries.is_some_and(|((held_at, held), (named_at, named))| {
            (named.to, named.amount) == (held.to, Amount::ZERO)
                && (held_at..held_at.plus(PAYERS_MAX as u64)).contains(&named_at)
        })
    }

    /// Returns the entry that was approved under this id, if the home remembers one.
    fn approved_entry(&self, id: TransferId, from: AccountId) -> Option<(Seq, PaymentPart)> {
        let (content, outcome) = self.memory.find_own(self.local.bank.balances(), (id, from))?;
        Some((outcome.seq()?, PaymentPart::new(from, content.to(), content.amount())))
    }
}
