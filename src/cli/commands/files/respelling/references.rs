//! Searches the ledger for payments that have the payer, the payee and the number of a row, in another spelling.
//!
//! The index finds only exact references, and a number has dozens of spellings. So the search reads the payments between
//! the accounts of the file. If those are too many for the size of the file, it looks up the usual spellings instead.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::hash::{BuildHasher as _, Hash};

use foldhash::quality::FixedState;
use futures_util::future::join_all;
use futures_util::stream::iter;
use futures_util::{StreamExt as _, TryStreamExt as _};

use super::{SEARCHES_IN_FLIGHT, SpellingGuard};
use crate::cli::{CommandFailure, remark};
use crate::client::{ClientError, Details, ListedPayment, PaymentsQuery, STATUS_WITHIN};
use crate::input::table::{number_spelled_by, usual_spellings};
use crate::ledger::details::canonical;
use crate::types::{AccountId, NodeId};
use crate::wire::client::LIST_PAGE_MAX;

/// Maximum number of pairs of accounts whose payments are listed separately. With more, one list has all payments.
const PAIRS_MAX: usize = 1_000;

/// Number of further pages that the lists may have in all, and the number of rows that allow one more.
const PAGES_MIN: usize = 100;
const ROWS_PER_PAGE: usize = 20;

/// The rows of a file whose references are numbers.
#[derive(Default)]
pub(in crate::cli::commands) struct NumberedPayments {
    /// Sorted by key during the search.
    rows: Vec<NumberedRow>,
    /// The first payers with their payees.
    pairs: BTreeSet<(AccountId, AccountId)>,
    /// The sites that decide the rows.
    sites: BTreeSet<NodeId>,
    /// Number of rows that were found in their own spelling.
    paid: usize,
    /// The payee and the other spelling of the rows that were found only in that spelling, by line.
    respelled: BTreeMap<u64, (AccountId, Box<str>)>,
}

/// A row, with hashes instead of its texts, because a file may have millions.
struct NumberedRow {
    /// The number, and the hash of the accounts.
    key: (u64, u64),
    spelling: u32,
    line: u64,
    is_paid: bool,
}

impl NumberedRow {
    fn new(line: u64, from: AccountId, to: AccountId, reference: &str) -> Option<Self> {
        let key = (number_spelled_by(reference)?, hash((from.whole(), to.whole())));
        Some(Self { key, spelling: hash(canonical(reference)) as u32, line, is_paid: false })
    }
}

fn hash(value: impl Hash) -> u64 {
    FixedState::default().hash_one(value)
}

impl NumberedPayments {
    /// Adds a row if its reference is a number.
    pub(in crate::cli::commands) fn add(&mut self, line: u64, from: AccountId, to: AccountId, reference: &str) {
        let Some(row) = NumberedRow::new(line, from, to, reference) else { return };
        self.rows.push(row);
        self.sites.insert(from.home());
        if self.pairs.len() <= PAIRS_MAX {
            self.pairs.insert((from.whole(), to.whole()));
        }
    }

    /// Compares a payment of the ledger with the rows.
    fn compare(&mut self, from: AccountId, to: AccountId, details: &Details) {
        let Some(reference) = &details.reference else { return };
        let Some(payment) = NumberedRow::new(0, from, to, reference) else { return };

        let first = self.rows.partition_point(|row| row.key < payment.key);
        for row in self.rows[first..].iter_mut().take_while(|row| row.key == payment.key).filter(|row| !row.is_paid) {
            if row.spelling == payment.spelling {
                row.is_paid = true;
                self.paid += 1;
                self.respelled.remove(&row.line);
            } else {
                self.respelled.insert(row.line, (to, reference.clone()));
            }
        }
    }

    fn compare_all(&mut self, payments: &[ListedPayment]) {
        for payment in payments {
            self.compare(payment.from, payment.to, &payment.details);
        }
    }

    /// Returns the queries for the payments that may concern the rows.
    fn queries(&self) -> VecDeque<PaymentsQuery> {
        let all = PaymentsQuery { count: LIST_PAGE_MAX as u64, ..PaymentsQuery::default() };
        if self.pairs.len() > PAIRS_MAX {
            return [all].into();
        }
        self.pairs
            .iter()
            .map(|&(from, to)| PaymentsQuery { payer: Some(from), payee: Some(to), ..all.clone() })
            .collect()
    }
}

impl SpellingGuard<'_> {
    /// Fails if a row was paid only under another spelling of its reference.
    pub(in crate::cli::commands) async fn check_references(
        &self,
        mut file: NumberedPayments,
    ) -> Result<(), CommandFailure> {
        file.rows.sort_unstable_by_key(|row| row.key);

        // The logs come first, so that a payment which is settled meanwhile is found in the chain.
        for payments in join_all(file.sites.iter().map(|site| self.unsettled_payments(*site))).await {
            file.compare_all(&payments);
        }
        if let Err(error) = self.search_chain(&mut file).await {
            self.tolerate_missing_list(error)?;
        }

        match file.respelled.first_key_value() {
            Some((line, (to, reference))) => Err(self.already_paid(*line, *to, reference)),
            None => Ok(()),
        }
    }

    /// Returns the unsettled payments of a site. An unreachable site must not keep the others from paying their rows.
    async fn unsettled_payments(&self, site: NodeId) -> Vec<ListedPayment> {
        let mut payments = Vec::new();
        let mut before = None;
        while let Ok(page) = self.client.unsettled_payments_at(site, before, self.within.min(STATUS_WITHIN)).await {
            payments.extend(page.payments);
            before = page.next;
            if before.is_none() {
                return payments;
            }
        }
        remark(format_args!("the unsettled payments of {site} cannot be searched for other spellings of references"));
        payments
    }

    async fn search_chain(&self, file: &mut NumberedPayments) -> Result<(), ClientError> {
        let mut queries = file.queries();
        let mut pages_left = queries.len() + PAGES_MIN + file.rows.len() / ROWS_PER_PAGE;

        // Lists begin with the newest payments, so the search for a file that was just paid ends early.
        while !queries.is_empty() && file.paid < file.rows.len() {
            if pages_left == 0 {
                return self.look_up_usual_spellings(file).await;
            }
            let round: Vec<_> = queries.drain(..queries.len().min(SEARCHES_IN_FLIGHT)).collect();
            pages_left = pages_left.saturating_sub(round.len());

            let pages = join_all(round.iter().map(|query| self.client.list_payments(query, self.within))).await;
            for (query, page) in round.into_iter().zip(pages) {
                let page = page?.told;
                file.compare_all(&page.payments);
                queries.extend(page.next.map(|next| PaymentsQuery { before: Some(next), ..query }));
            }
        }
        Ok(())
    }

    async fn look_up_usual_spellings(&self, file: &mut NumberedPayments) -> Result<(), ClientError> {
        let numbers: BTreeSet<_> = file.rows.iter().filter(|row| !row.is_paid).map(|row| row.key.0).collect();
        let search = |spelling: String| async move { self.client.referred_at(None, &spelling, self.within).await };
        let mut answers = iter(numbers.into_iter().flat_map(usual_spellings)).map(search).buffered(SEARCHES_IN_FLIGHT);
        while let Some(found) = answers.try_next().await? {
            for payment in &found.told {
                file.compare(payment.from, payment.to, &payment.details);
            }
        }
        Ok(())
    }
}
