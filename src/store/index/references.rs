//! References and refunds of settled payments.
//!
//! Each payment has up to four [`SearchKey`]s in the key table. That table has only hashes, so a search compares the
//! rows. A *position* is the number of a row in the index. The *canonical* form of a reference is the one that all its
//! spellings share.

use std::collections::BTreeMap;
use std::io;
use std::ops::ControlFlow;

use xxhash_rust::xxh3::xxh3_64_with_seed;

use super::book::ChainIndex;
use super::key_table::KeyHash;
use super::row::{DetailsRow, Row, TransferSide};
use crate::ledger::answers::RepeatedEntry;
use crate::ledger::details::canonical;
use crate::ledger::order_history::Debit;
use crate::ledger::{Details, DueMark, PackMark, Paid, Used};
use crate::types::{AccountId, Amount, Height, TransferId, sum};
use crate::wire::client::Referred;

/// Refunds by the payment that they give back. Each is listed under the account that made it and its id, so a refund that
/// is in both a log and the chain counts once.
pub(crate) type RefundsByPayment = BTreeMap<RefundedPayment, BTreeMap<(AccountId, TransferId), Amount>>;

/// A payment, as a refund names it.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct RefundedPayment {
    pub(crate) id: TransferId,
    payer: AccountId,
    payee: AccountId,
}

impl RefundedPayment {
    pub(crate) fn new(id: TransferId, payer: AccountId, payee: AccountId) -> Self {
        Self { id, payer: payer.whole(), payee }
    }

    pub(crate) fn of(entry: &Referred) -> Self {
        Self::new(entry.id, entry.from, entry.to)
    }

    /// Returns the same payment without the site at which the payee received it.
    pub(crate) fn at_any_site(self) -> Self {
        Self { payee: self.payee.whole(), ..self }
    }
}

/// A key by which payments are found.
#[derive(Clone, Copy)]
pub(super) enum SearchKey<'a> {
    /// A payer, whose parts count as one, and a canonical reference.
    Use(AccountId, &'a str),
    /// A canonical reference of any payer.
    Reference(&'a str),
    /// The number of a payee, and the id of its payment.
    Payment(u32, TransferId),
    /// Like `Payment`, for the refunds of that payment.
    Refund(u32, TransferId),
    /// The hash in a row of `keys`.
    Row(u128),
    /// The tag in such a row.
    Tag(u16),
}

impl SearchKey<'_> {
    #[inline]
    pub(super) fn hash(self) -> KeyHash {
        let of_texts = |texts: &[&str]| texts.iter().fold(0, |seed, text| xxh3_64_with_seed(text.as_bytes(), seed));
        let of_id = |account: u32, id: TransferId| xxh3_64_with_seed(&id.to_bytes(), account.into());
        match self {
            Self::Use(payer, reference) => {
                let account = payer.whole();
                KeyHash::filtered(of_texts(&[account.home().as_str(), account.name(), reference]))
            }
            Self::Reference(reference) => KeyHash::unfiltered(of_texts(&[reference])),
            Self::Payment(payee, id) => KeyHash::unfiltered(of_id(payee, id)),
            Self::Refund(account, payment) => KeyHash::filtered(of_id(account, payment)),
            Self::Row(hash) => KeyHash::filtered(hash as u64),
            Self::Tag(tag) => KeyHash::unfiltered(xxh3_64_with_seed(b"tag", tag.into())),
        }
    }
}

/// Two payments with one reference, by two sites for the same account (S11), or by two cards of one customer (C20).
#[derive(Debug, PartialEq, Eq)]
pub(super) struct PaidTwice {
    pub(super) account: AccountId,
    pub(super) reference: Box<str>,
    pub(super) ids: [TransferId; 2],
}

/// A payment with details.
struct DetailedPayment {
    id: TransferId,
    height: Height,
    time_ms: u64,
    amount: Amount,
    sides: [TransferSide; 2],
    row: DetailsRow,
    details: Details,
    continues_refund: bool,
}

/// The entry of one payer in a payment.
#[derive(Clone, Copy)]
struct PayerEntry {
    amount: Amount,
    height: Height,
    pack_mark: Option<PackMark>,
}

impl DetailedPayment {
    fn has_reference(&self, key: &str) -> bool {
        self.details.reference_key().as_deref() == Some(key)
    }
}

impl ChainIndex {
    /// Adds the keys that the details give to the transfer at a position.
    pub(super) fn add_keys_of_details(
        &mut self,
        position: u64,
        debit: u32,
        payer: AccountId,
        details: &Details,
    ) -> io::Result<()> {
        if let Some(reference) = details.reference_key() {
            self.has_references_of_remote_parts |= payer.is_remote_part();
            self.keys.add(SearchKey::Use(payer, &reference).hash(), position);
            self.keys.add(SearchKey::Reference(&reference).hash(), position);
        }
        let Some(payment) = details.refund_of else { return Ok(()) };
        let refund = self.detailed_payment(position)?;
        let payee = refund.as_ref().and_then(|refund| refund.row.sale.payee).unwrap_or(debit);
        self.keys.add(SearchKey::Refund(payee, payment).hash(), position);
        if let Some(refund) = refund.filter(|refund| refund.continues_refund) {
            self.keys.add(SearchKey::Payment(refund.sides[1].account, refund.id).hash(), position);
            if let Some(reference) = refund.details.reference_key() {
                self.keys.add(SearchKey::Reference(&reference).hash(), position);
            }
        }
        Ok(())
    }

    fn detailed_payment(&self, position: u64) -> io::Result<Option<DetailedPayment>> {
        let rows = self.read_entry(position, false)?;
        let Row::Transfer { id, height, amount, sides, time_ms } = rows.entry() else { return Ok(None) };
        let Some((row, details)) = rows.details_with_row() else { return Ok(None) };
        let continues_refund = rows.continues_refund();
        Ok(Some(DetailedPayment { id, height, time_ms, amount, sides, row, details, continues_refund }))
    }

    /// Reads the payments with details that may have a key, the newest first, while `visit` returns true.
    fn visit_payments(
        &self,
        search_key: SearchKey<'_>,
        mut visit: impl FnMut(DetailedPayment) -> bool,
    ) -> io::Result<()> {
        let mut read = |position| match self.detailed_payment(position)?.is_none_or(&mut visit) {
            true => Ok(ControlFlow::Continue(())),
            false => Ok(ControlFlow::Break(())),
        };
        self.keys.search(search_key.hash(), u64::MAX, &mut read).map(drop)
    }

    /// Returns the payment for which an account used a reference, or else the first of another of its parts (S10).
    pub(super) fn find_use(&self, account: AccountId, reference: &str) -> io::Result<Option<Used>> {
        // If two sites have used the reference, each payer of a payment with several payers must get the same site.
        let uses = self.uses(account, reference)?;
        let Some(used) = uses.min_by_key(|used| (used.from != account, used.height, used.from.home())) else {
            return Ok(None);
        };
        let entries = self.payers_of(used.to, used.id)?.into_iter().filter(|(part, _)| part.home() == used.from.home());
        Ok(Some(Used { total: sum(entries.map(|(_, entry)| entry.amount)), ..used }))
    }

    /// Adds an entry to `paid_twice` if another site has used its reference for the same account. Call it before the
    /// entry's own keys are added.
    pub(super) fn check_paid_twice(&mut self, id: TransferId, from: AccountId, details: &Details) -> io::Result<()> {
        let has_other_sites = self.has_references_of_remote_parts || from.is_remote_part();
        if !has_other_sites {
            return Ok(());
        }
        let Some(reference) = &details.reference else { return Ok(()) };

        let others =
            self.uses(from, reference)?.filter(|used| Debit::of_part(used.from).duplicates(Debit::of_part(from)));
        let Some(other) = others.min_by_key(|used| used.height) else { return Ok(()) };
        self.report_paid_twice(PaidTwice { account: from.whole(), reference: reference.clone(), ids: [other.id, id] });
        Ok(())
    }

    /// Adds a duplicate to `paid_twice`. A payment with several payers is recorded once.
    pub(super) fn report_paid_twice(&mut self, twice: PaidTwice) {
        let is_same_payment = |last: &PaidTwice| (last.ids[1], &last.reference) == (twice.ids[1], &twice.reference);
        if !self.paid_twice.last().is_some_and(is_same_payment) {
            self.paid_twice.push(twice);
        }
    }

    /// Returns the payment for which each part of an account used a reference. Old banks may have used several spellings
    /// of it. Then the payment with exactly this spelling is preferred, and otherwise the first.
    fn uses(&self, account: AccountId, reference: &str) -> io::Result<impl Iterator<Item = Used> + use<>> {
        let key = canonical(reference);
        let mut by_part = BTreeMap::new();
        let mut exact = Vec::new();
        self.visit_payments(SearchKey::Use(account, &key), |entry| {
            if let Some(used @ Used { from, .. }) = self.use_by(&entry)
                && self.whole_of(from) == self.whole_of(account)
                && entry.has_reference(&key)
                && !exact.contains(&from)
            {
                by_part.insert(from, used);
                exact.extend((entry.details.reference.as_deref() == Some(reference)).then_some(from));
            }
            true
        })?;
        Ok(by_part.into_values())
    }

    /// Returns the refund of a payment that has this reference, whichever account has made it (C7).
    pub(super) fn find_refund(&self, payee: AccountId, payment: TransferId, key: &str) -> io::Result<Option<Used>> {
        let Some(payee) = self.accounts.number(payee) else { return Ok(None) };
        let refunds = self.refunds_to_all(payee, payment)?;
        let first = refunds.iter().find(|refund| !refund.continues_refund && refund.has_reference(key));
        Ok(first.and_then(|refund| self.use_by(refund)))
    }

    fn use_by(&self, entry: &DetailedPayment) -> Option<Used> {
        let &DetailedPayment { id, height, amount, sides: [debit, credit], .. } = entry;
        let DetailsRow { seq, refund_of, source, .. } = entry.row;
        let (from, _) = self.accounts.nth(debit.account as usize)?;
        let (to, _) = self.accounts.nth(credit.account as usize)?;
        Some(Used { id, from, to, amount, seq, height: Some(height), total: amount, refund_of, source })
    }

    /// Returns how much all parts of `payer` have paid to an account under this id.
    pub(super) fn amount_paid(&self, payer: AccountId, account: AccountId, id: TransferId) -> io::Result<Amount> {
        Ok(sum(self.entries_of_payer(payer, account, id)?.iter().map(|entry| entry.amount)))
    }

    /// Returns the height of a block in which one of the payers has paid one of the payees under this id, at any site.
    pub(super) fn height_of_payment(
        &self,
        id: TransferId,
        payers: &[AccountId],
        payees: &[AccountId],
    ) -> io::Result<Option<Height>> {
        for payee in payees.iter().flat_map(|payee| self.parts_of(*payee)) {
            if let Some((_, entry)) = self.payers_of(payee, id)?.iter().find(|(part, _)| payers.contains(&part.whole()))
            {
                return Ok(Some(entry.height));
            }
        }
        Ok(None)
    }

    /// Returns the entries with which the parts of `payer` have paid an account under this id.
    fn entries_of_payer(&self, payer: AccountId, account: AccountId, id: TransferId) -> io::Result<Vec<PayerEntry>> {
        let own =
            self.payers_of(account, id)?.into_iter().filter(|(part, _)| self.whole_of(*part) == self.whole_of(payer));
        Ok(own.map(|(_, entry)| entry).collect())
    }

    /// Returns true if an account got a sweep with this id.
    pub(super) fn is_sweep(&self, payee: AccountId, id: TransferId) -> io::Result<bool> {
        let Some(payee) = self.accounts.number(payee) else { return Ok(false) };
        let mut is_sweep = false;
        self.visit_payments(SearchKey::Payment(payee, id), |entry| {
            is_sweep = (entry.id, entry.sides[1].account, entry.details.due) == (id, payee, Some(DueMark::Expired));
            !is_sweep
        })?;
        Ok(is_sweep)
    }

    /// Returns the details with the mark of a sweep, if a payment out of `from` refunds one. The stored entry lacks it.
    pub(super) fn mark_sweep_refund(&self, from: AccountId, details: &Details) -> io::Result<Option<Details>> {
        let Some(payment) = details.refund_of else { return Ok(None) };
        let is_sweep = self.is_sweep(details.refunded_payee(from), payment)?;
        Ok(is_sweep.then(|| Details { due: Some(DueMark::Expired), ..details.clone() }))
    }

    /// Returns the entry of each account or remote part that has paid an account under this id.
    fn payers_of(&self, account: AccountId, id: TransferId) -> io::Result<BTreeMap<AccountId, PayerEntry>> {
        let mut by_part = BTreeMap::new();
        let Some(payee) = self.accounts.number(account) else { return Ok(by_part) };
        let _ = self.keys.search(SearchKey::Payment(payee, id).hash(), u64::MAX, &mut |position| {
            let rows = self.read_entry(position, false)?;
            let details = rows.details_with_row().map(|(row, _)| row);
            if let Row::Transfer { id: found, height, amount, sides: [debit, credit], .. } = rows.entry()
                && (found, credit.account) == (id, payee)
                && amount > Amount::ZERO
                && let Some((part, _)) = self.accounts.nth(debit.account as usize)
                // Advances and repayments cannot be refunded (A6).
                && !details.is_some_and(|row| row.kind().changes_debt())
            {
                let pack_mark = details.and_then(|row| row.pack_mark);
                by_part.entry(part).or_insert(PayerEntry { amount, height, pack_mark });
            }
            Ok(ControlFlow::Continue(()))
        })?;
        Ok(by_part)
    }

    /// Returns the sum that an account refunded to `payer` for the payments with this id, and whether the transfer
    /// `id` is one of these refunds.
    fn refunded(
        &self,
        account: u32,
        payer: AccountId,
        payment: TransferId,
        id: TransferId,
    ) -> io::Result<(Amount, bool)> {
        let refunds = self.refunds(account, payer, payment)?;
        Ok((sum(refunds.iter().map(|refund| refund.amount)), refunds.iter().any(|refund| refund.id == id)))
    }

    /// Returns the refunds of an account to `payer` for the payments with this id.
    fn refunds(&self, account: u32, payer: AccountId, payment: TransferId) -> io::Result<Vec<DetailedPayment>> {
        let to_all = self.refunds_to_all(account, payment)?;
        if to_all.is_empty() {
            return Ok(to_all);
        }

        let mut refunds = Vec::new();
        // The refund may go to another of the payer's accounts (the main account or a remote part) than the one that
        // paid.
        let payers: Vec<_> = self.parts_of(payer).into_iter().filter_map(|part| self.accounts.number(part)).collect();
        for entry in to_all {
            let to = entry.sides[1].account;
            let refunded = match entry.row.sale.payer {
                None if entry.row.replaces => self.first_replaced_payer(to, account, payment)?,
                named => named,
            };
            refunds.extend(payers.contains(&refunded.unwrap_or(to)).then_some(entry));
        }
        Ok(refunds)
    }

    /// Like [`ChainIndex::refunds`], to any payer.
    fn refunds_to_all(&self, account: u32, payment: TransferId) -> io::Result<Vec<DetailedPayment>> {
        let mut all = Vec::new();
        self.visit_payments(SearchKey::Refund(account, payment), |entry| {
            let payee = entry.row.sale.payee.unwrap_or(entry.sides[0].account);
            all.extend((payee == account && entry.details.refund_of == Some(payment)).then_some(entry));
            true
        })?;
        Ok(all)
    }

    /// Returns the sum of the refunds of an entry, with those that only its home has so far.
    ///
    /// If several sites have paid under its id, the refunds count against the other payments first: the order stays
    /// paid.
    pub(super) fn refunded_of(&self, RepeatedEntry { id, part, recent_refunds }: &RepeatedEntry) -> io::Result<Amount> {
        let settled = self.accounts.number(part.to).map(|payee| self.refunds(payee, part.from, *id)).transpose()?;
        let is_recent = |refund: &DetailedPayment| {
            let from = self.accounts.nth(refund.sides[0].account as usize);
            from.is_some_and(|(from, _)| recent_refunds.contains_key(&(from, refund.row.seq)))
        };
        let settled = settled.into_iter().flatten().filter(|refund| !is_recent(refund));
        let refunded = sum(settled.map(|refund| refund.amount).chain(recent_refunds.values().copied()));
        if refunded == Amount::ZERO || self.parts_of(part.from).len() < 2 {
            return Ok(refunded);
        }
        let by_others = self.amount_paid(part.from, part.to, *id)?.checked_sub(part.amount).unwrap_or_default();
        Ok(refunded.checked_sub(by_others).unwrap_or_default())
    }

    /// Returns the sum that all parts of `payee` refunded to `payer` for the payments with this id.
    pub(super) fn refunded_by(&self, payee: AccountId, payer: AccountId, payment: TransferId) -> io::Result<Amount> {
        let parts = self.parts_of(payee).into_iter().filter_map(|part| self.accounts.number(part));
        let sums = parts.map(|part| Ok(self.refunded(part, payer, payment, payment)?.0));
        Ok(sum(sums.collect::<io::Result<Vec<_>>>()?))
    }

    /// Returns the payments that an account got from `payer` under one id, and the sum of its refunds.
    ///
    /// There is more than one payment if several sites (nodes with a remote part of the payer) approved the same id.
    pub(super) fn find_payment(
        &self,
        account: AccountId,
        payer: AccountId,
        payment: TransferId,
        refund: TransferId,
    ) -> io::Result<Option<Paid>> {
        let Some(number) = self.accounts.number(account) else { return Ok(None) };
        let entries = self.entries_of_payer(payer, account, payment)?;
        if entries.is_empty() {
            return Ok(None);
        }

        let amount = sum(entries.iter().map(|entry| entry.amount));
        let pack_mark = entries.iter().find_map(|entry| entry.pack_mark);
        let (refunded, by_this) = self.refunded(number, payer, payment, refund)?;
        Ok(Some(Paid { by: payer, amount, refunded, by_this, pack_mark }))
    }

    /// Returns for each payment whether any part of its payee has refunded some of it.
    pub(super) fn have_refunds(&self, payments: &[RefundedPayment]) -> io::Result<Vec<bool>> {
        payments.iter().map(|one| Ok(self.refunded_by(one.payee, one.payer, one.id)? > Amount::ZERO)).collect()
    }

    /// Adds the settled refunds to those of each payment.
    pub(super) fn add_settled_refunds(&self, mut payments: RefundsByPayment) -> io::Result<RefundsByPayment> {
        for (payment, refunds) in &mut payments {
            let Some(payee) = self.accounts.number(payment.payee) else { continue };
            let settled = self.refunds(payee, payment.payer, payment.id)?;
            let settled = settled.iter().filter_map(|refund| self.use_by(refund));
            refunds.extend(settled.map(|refund| ((refund.from, refund.id), refund.amount)));
        }
        Ok(payments)
    }

    /// Returns the payment at a position, without its refunds. `None` if the row is no payment with details.
    pub(super) fn payment_at(&self, position: u64) -> io::Result<Option<Referred>> {
        let Some(entry) = self.detailed_payment(position)? else { return Ok(None) };
        let Some(Used { from, to, .. }) = self.use_by(&entry) else { return Ok(None) };
        let DetailedPayment { id, height, time_ms, amount, details, .. } = entry;
        Ok(Some(Referred { height, time_ms, ..Referred::new(id, from, to, amount, details) }))
    }
}
