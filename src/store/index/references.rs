//! References and refunds of settled payments.
//!
//! Each payment with details is in up to three hash chains, which are linked lists in the file: by account and
//! canonical reference, by reference, and by account and refunded payment. The position (row number) of each chain's
//! newest payment is kept in memory, by the hash of its key.

use std::collections::BTreeSet;
use std::io;

use highway::{HighwayHash as _, HighwayHasher, Key};

use super::book::ChainIndex;
use super::past::PAGE_READS;
use super::replacements::Replacements;
use super::row::{DETAILS_ROWS_MAX, DetailsRow, Row, Side, decode_details};
use crate::ledger::answers::RepeatedEntry;
use crate::ledger::details::canonical;
use crate::ledger::home::sum;
use crate::ledger::{Details, Paid, Used};
use crate::types::{AccountId, Amount, Height, TransferId};
use crate::wire::client::Referred;

/// Number of chains of each kind. With ten million references, a chain has about ten payments.
const CHAINS: usize = 1 << 20;

/// Number of replaced accounts in which the payment of a refund is searched.
const REPLACED_SEARCHED_MAX: usize = 16;

/// A key by which payments are found.
#[derive(Clone, Copy)]
enum SearchKey<'a> {
    Use(u32, &'a str),
    Reference(&'a str),
    Refund(u32, TransferId),
}

impl SearchKey<'_> {
    fn kind(self) -> usize {
        match self {
            Self::Use(..) => 0,
            Self::Reference(_) => 1,
            Self::Refund(..) => 2,
        }
    }

    fn chain(self) -> usize {
        let mut hasher = HighwayHasher::new(Key([self.kind() as u64, 0, 0, 0]));
        match self {
            Self::Use(account, reference) => {
                hasher.append(&account.to_le_bytes());
                hasher.append(reference.as_bytes());
            }
            Self::Reference(reference) => hasher.append(reference.as_bytes()),
            Self::Refund(account, payment) => {
                hasher.append(&account.to_le_bytes());
                hasher.append(&payment.to_bytes());
            }
        }
        usize::try_from(hasher.finalize64() % CHAINS as u64).unwrap_or_default()
    }

    /// Returns all keys of a payment out of `account` with this canonical reference and this refunded payment.
    fn all(
        account: u32,
        reference: Option<&str>,
        refund_of: Option<TransferId>,
    ) -> impl Iterator<Item = SearchKey<'_>> {
        let uses = reference.map(|reference| SearchKey::Use(account, reference));
        let refund = refund_of.map(|payment| SearchKey::Refund(account, payment));
        uses.into_iter().chain(reference.map(SearchKey::Reference)).chain(refund)
    }
}

/// The places where searches begin.
#[derive(Default)]
pub(super) struct ChainEnds {
    /// The position of the newest payment in each chain, or 0. Empty for kinds that never occurred.
    positions: [Vec<u64>; 3],
    /// The accounts whose shares have used references. A search for any other account needs only one chain.
    paid_by_shares: BTreeSet<AccountId>,
    pub(super) replacements: Replacements,
}

/// Two payments of different sites for which an account has used the same reference (S11).
#[derive(Debug, PartialEq, Eq)]
pub(super) struct PaidTwice {
    pub(super) account: AccountId,
    pub(super) reference: Box<str>,
    pub(super) ids: [TransferId; 2],
}

impl ChainEnds {
    /// Adds a payment to its chains. Returns the previous end of each chain.
    pub(super) fn add(&mut self, position: u64, (account, name): (u32, AccountId), details: &Details) -> [u64; 3] {
        let (mut before, reference) = ([0; 3], details.reference_key());
        if reference.is_some() && name.is_share() {
            self.paid_by_shares.insert(name.purse());
        }
        for search_key in SearchKey::all(account, reference.as_deref(), details.refund_of) {
            let ends = &mut self.positions[search_key.kind()];
            if ends.is_empty() {
                ends.resize(CHAINS, 0);
            }
            before[search_key.kind()] = std::mem::replace(&mut ends[search_key.chain()], position);
        }
        before
    }

    fn of(&self, search_key: SearchKey<'_>) -> u64 {
        self.positions[search_key.kind()].get(search_key.chain()).copied().unwrap_or_default()
    }
}

/// A payment with details.
struct DetailedPayment {
    id: TransferId,
    height: Height,
    time_ms: u64,
    amount: Amount,
    sides: [Side; 2],
    row: DetailsRow,
    details: Details,
}

impl DetailedPayment {
    fn has_reference(&self, key: &str) -> bool {
        self.details.reference_key().as_deref() == Some(key)
    }
}

impl ChainIndex {
    /// Reads a chain from its end while `visit` returns true.
    fn follow(&self, search_key: SearchKey<'_>, mut visit: impl FnMut(DetailedPayment) -> bool) -> io::Result<()> {
        let mut position = self.chain_ends.of(search_key);
        while position > 0 {
            let rows = self.rows_at(position, 1 + DETAILS_ROWS_MAX)?;
            let mismatch =
                || io::Error::new(io::ErrorKind::InvalidData, "the index points to an entry without details");
            let Row::Transfer { id, height, amount, sides, time_ms } = rows[0] else { return Err(mismatch()) };
            let (row, details) = decode_details(&rows[1..]).ok_or_else(mismatch)?;
            position = row.before[search_key.kind()];
            if !visit(DetailedPayment { id, height, time_ms, amount, sides, row, details }) {
                break;
            }
        }
        Ok(())
    }

    /// Returns the position of the newest payment in the hash chain of a canonical reference, or of the one before the
    /// payment at `end`. That is 0 if there is none, and `None` if the row at `end` is not in this chain.
    pub(super) fn in_chain_before(&self, reference: &str, end: Option<u64>) -> io::Result<Option<u64>> {
        let search_key = SearchKey::Reference(reference);
        let Some(end) = end.filter(|end| *end < self.rows.len()) else {
            return Ok(Some(self.chain_ends.of(search_key)));
        };
        let is_in_chain = |details: &Details| {
            details.reference_key().is_some_and(|other| SearchKey::Reference(&other).chain() == search_key.chain())
        };
        let details = decode_details(&self.rows_at(end, 1 + DETAILS_ROWS_MAX)?[1..]);
        Ok(details.filter(|(_, details)| is_in_chain(details)).map(|(row, _)| row.before_with_reference()))
    }

    /// Returns the payment for which an account used a reference, or else another part of its purse (S10).
    pub(super) fn find_use(&self, account: AccountId, reference: &str) -> io::Result<Option<Used>> {
        match self.use_by(account, reference)? {
            None => self.use_by_other_parts(account, reference),
            used => Ok(used),
        }
    }

    /// Records a new entry in `paid_twice` if another site has used its reference for the same account. A payment with
    /// several payers is recorded once.
    pub(super) fn check_paid_twice(&mut self, id: TransferId, from: AccountId, details: &Details) -> io::Result<()> {
        let Some(reference) = &details.reference else { return Ok(()) };
        let Some(other) = self.use_by_other_parts(from, reference)? else { return Ok(()) };
        let twice = PaidTwice { account: from.purse(), reference: reference.clone(), ids: [other.id, id] };
        let is_same_payment = |last: &PaidTwice| (last.ids[1], &last.reference) == (id, reference);
        if !self.paid_twice.last().is_some_and(is_same_payment) {
            self.paid_twice.push(twice);
        }
        Ok(())
    }

    /// Returns the first settled payment for which the other parts of a purse used a reference.
    fn use_by_other_parts(&self, account: AccountId, reference: &str) -> io::Result<Option<Used>> {
        if !account.is_share() && !self.chain_ends.paid_by_shares.contains(&account) {
            return Ok(None);
        }
        let others = self.purse_accounts(account).into_iter().filter(|part| *part != account);
        let uses = others.map(|part| self.use_by(part, reference)).collect::<io::Result<Vec<_>>>()?;
        Ok(uses.into_iter().flatten().min_by_key(|used| used.height))
    }

    /// Returns the payment for which an account used a reference. Old banks may have used several spellings of
    /// it. Then the payment with exactly this spelling is preferred.
    fn use_by(&self, account: AccountId, reference: &str) -> io::Result<Option<Used>> {
        let Some(number) = self.accounts.number(account) else { return Ok(None) };
        let (key, mut used) = (canonical(reference), None);
        self.follow(SearchKey::Use(number, &key), |entry| {
            if entry.sides[0].account != number || !entry.has_reference(&key) || entry.row.continues_refund {
                return true;
            }
            let DetailedPayment { id, height, amount, sides, row, details, .. } = entry;
            let to = self.accounts.nth(sides[1].account as usize).map(|(to, _)| to);
            used = to.map(|to| Used { id, from: account, to, amount, seq: row.seq, height: Some(height) });
            details.reference.as_deref() != Some(reference)
        })?;
        Ok(used)
    }

    /// Returns the sum that an account refunded to `payer` for the payments with this id, and whether the transfer
    /// `id` is one of these refunds.
    fn refunded(
        &self,
        account: u32,
        (payer, payment): (AccountId, TransferId),
        id: TransferId,
    ) -> io::Result<(Amount, bool)> {
        let refunds = self.refunds(account, (payer, payment))?;
        Ok((sum(refunds.iter().map(|refund| refund.amount)), refunds.iter().any(|refund| refund.id == id)))
    }

    /// Returns the refunds of an account to `payer` for the payments with this id.
    fn refunds(&self, account: u32, (payer, payment): (AccountId, TransferId)) -> io::Result<Vec<DetailedPayment>> {
        let mut refunds = Vec::new();
        // The refund may go to another of the payer's accounts (the main account or a share) than the one that paid.
        let payers: Vec<_> =
            self.purse_accounts(payer).into_iter().filter_map(|part| self.accounts.number(part)).collect();
        self.follow(SearchKey::Refund(account, payment), |entry| {
            let [from, to] = entry.sides.map(|side| side.account);
            let has_replaced = |(new, _)| self.chain_ends.replacements.replaced_by(new).contains(&payer.purse());
            let is_for_payer = || match entry.row.replaces {
                true => self.accounts.nth(to as usize).is_some_and(has_replaced),
                false => payers.contains(&to),
            };
            if from == account && entry.details.refund_of == Some(payment) && is_for_payer() {
                refunds.push(entry);
            }
            true
        })?;
        Ok(refunds)
    }

    /// Returns the sum of the refunds of an entry, with those that only its home has so far.
    ///
    /// If several sites have paid under its id, the refunds count against the other payments first: the order stays
    /// paid.
    pub(super) fn refunded_of(&self, RepeatedEntry { id, part, recent_refunds }: &RepeatedEntry) -> io::Result<Amount> {
        let settled = self.accounts.number(part.to).map(|payee| self.refunds(payee, (part.from, *id))).transpose()?;
        let settled = settled.into_iter().flatten().filter(|refund| !recent_refunds.contains_key(&refund.row.seq));
        let refunded = sum(settled.map(|refund| refund.amount).chain(recent_refunds.values().copied()));
        if refunded == Amount::ZERO || self.purse_accounts(part.from).len() < 2 {
            return Ok(refunded);
        }
        let by_others = self.amount_paid(part.from, part.to, *id)?.checked_sub(part.amount).unwrap_or_default();
        Ok(refunded.checked_sub(by_others).unwrap_or_default())
    }

    /// Returns the sum that all parts of `payee` refunded to `payer` for the payments with this id.
    pub(super) fn refunded_by(&self, payee: AccountId, payer: AccountId, payment: TransferId) -> io::Result<Amount> {
        let parts = self.purse_accounts(payee).into_iter().filter_map(|part| self.accounts.number(part));
        let sums = parts.map(|part| Ok(self.refunded(part, (payer, payment), payment)?.0));
        Ok(sum(sums.collect::<io::Result<Vec<_>>>()?))
    }

    /// Returns the payments that an account got from `payer` under one id, and the sum of its refunds. If there are
    /// none, returns those of an account that `payer` has replaced.
    ///
    /// There is more than one payment if several sites (nodes with a share of the payer) approved the same id.
    pub(super) fn find_payment(
        &self,
        account: AccountId,
        (payer, payment): (AccountId, TransferId),
        refund: TransferId,
    ) -> io::Result<Option<Paid>> {
        let Some(number) = self.accounts.number(account) else { return Ok(None) };
        let replaced = self.chain_ends.replacements.replaced_by(payer).into_iter().take(REPLACED_SEARCHED_MAX);
        for by in std::iter::once(payer).chain(replaced) {
            let amount = self.amount_paid(by, account, payment)?;
            if amount > Amount::ZERO {
                let (refunded, by_this) = self.refunded(number, (by, payment), refund)?;
                return Ok(Some(Paid { by, amount, refunded, by_this }));
            }
        }
        Ok(None)
    }

    /// Returns the payments of all accounts with a reference, the newest first.
    pub(super) fn find_by_reference(
        &self,
        reference: &str,
        count: usize,
        may_read: &dyn Fn(AccountId) -> bool,
    ) -> io::Result<Vec<Referred>> {
        let (key, mut found, mut reads) = (canonical(reference), Vec::<Referred>::new(), 0);
        self.follow(SearchKey::Reference(&key), |entry| {
            reads += 1;
            if entry.has_reference(&key) {
                let name = |side: Side| self.accounts.nth(side.account as usize).map(|(name, _)| name);
                let DetailedPayment { id, height, time_ms, amount, sides: [from, to], details, .. } = entry;
                if let (Some(from), Some(to)) = (name(from), name(to)) {
                    let (refunded, named) = Default::default();
                    let entry = Referred { id, from, to, amount, height, time_ms, details, refunded, named };
                    if may_read(from) || may_read(to) {
                        found.push(entry);
                    } else {
                        while found.pop_if(|later| later.only_names_payer_of(&entry)).is_some() {}
                    }
                }
            }
            found.len() < count && reads < PAGE_READS
        })?;
        for paid in &mut found {
            let payee = self.accounts.number(paid.to);
            let refunded = payee.map(|payee| self.refunded(payee, (paid.from, paid.id), paid.id)).transpose()?;
            paid.refunded = refunded.map(|(sum, _)| sum);
        }
        Ok(found)
    }
}
