//! Finds requests by their reference, and adds up the refunds of payments.
//!
//! The log of this home has its unsettled entries, and the index has the settled ones of all homes. The log is always
//! read first, so an entry that is settled between the two reads is found twice, and never missed. Entries are merged by
//! their ids, so none counts twice.

use std::collections::BTreeSet;
use std::sync::Arc;

use tokio::sync::oneshot;

use super::questions::Answerer;
use crate::ledger::log_search::{LogExcerpt, LogKey, LogQuery, ShownEntry};
use crate::ledger::{Action, Found, Verdict};
use crate::service::callers::caller::Reads;
use crate::service::patience::{PATIENCE, SEARCH, await_reply};
use crate::service::{Service, failure};
use crate::store::index::{Question, ReferenceSearch, RefundedPayment, RefundsByPayment, SearchPage};
use crate::types::{Amount, Height, Seq, TransferId, sum};
use crate::wire::client::{
    DESCRIBED_MAX, Failure, FailureCode, PaymentCursor, REFERRED_MAX, ReferOptions, Referred, ReplyBody, Transfer,
};
use crate::wire::lists::{CursorPoint, QUERY_ACCOUNTS_MAX};

/// The results of a search in the log of this home.
struct LogResults {
    /// The height of the chain at that moment. An index that has reached it has all entries that the log lacked.
    height: Height,
    log_first: Seq,
    /// The entries that match the search, the oldest first.
    found: Vec<(Seq, Referred)>,
    /// The refunds in the log of the payments that were asked for, or found.
    refunds: RefundsByPayment,
}

impl Answerer {
    /// Answers a search by reference. Without options, the reply has no cursor.
    pub(super) async fn referred(
        &self,
        reference: &str,
        options: Option<ReferOptions>,
        reads: &Reads,
    ) -> Result<ReplyBody, Failure> {
        let is_paged = options.is_some();
        let options = options.unwrap_or_default();
        if options.payers.len() > QUERY_ACCOUNTS_MAX {
            return Err(failure(FailureCode::BadCall, format!("a search names at most {QUERY_ACCOUNTS_MAX} payers")));
        }
        let search = ReferenceSearch::new(reference, options);
        let log = self.service.matches_in_log(&search).await?;

        let SearchPage { mut entries, next } = self.complete_search(search, &log, reads).await?;
        if is_paged {
            return Ok(ReplyBody::ReferredPage { entries, next });
        }
        entries.truncate(REFERRED_MAX);
        Ok(ReplyBody::Referred(entries))
    }

    /// Returns a page that begins with the results of the log, and is filled from the index.
    async fn complete_search(
        &self,
        search: ReferenceSearch,
        log: &LogResults,
        reads: &Reads,
    ) -> Result<SearchPage, Failure> {
        let mut page = self.service.page_of_log(&search, log, reads);
        if page.next.is_none() {
            let count = REFERRED_MAX.saturating_sub(page.entries.len()).max(1);
            let settled = match self.search_index(search, count, log.height, reads.clone()).await {
                // Other nodes also have the chain, but only this one has its log.
                Err(failure) if failure.code == FailureCode::Store && !page.entries.is_empty() => SearchPage::default(),
                settled => settled?,
            };
            page.entries.retain(|one| settled.entries.iter().all(|other| (other.id, other.from) != (one.id, one.from)));
            page.entries.extend(settled.entries);
            page.next = settled.next;
        }
        Ok(page)
    }

    async fn search_index(
        &self,
        search: ReferenceSearch,
        count: usize,
        height: Height,
        reads: Reads,
    ) -> Result<SearchPage, Failure> {
        let (reply_to, page) = oneshot::channel();
        let may_read = Box::new(move |account| reads.may_read(account));
        self.ask_index_at(height, Question::Referred(Arc::new(search), count, may_read, reply_to)).await?;
        let (mut page, mut refunds) = await_reply(page, SEARCH).await??;

        if !refunds.is_empty() {
            let log = self.service.refunds_in_log(refunds.keys().map(|payment| payment.id)).await?;
            if log.height == height {
                for (payment, settled) in &mut refunds {
                    settled.extend(log.refunds.get(payment).into_iter().flatten());
                }
            } else {
                // A block may have taken refunds out of the log after the index had answered.
                refunds = self.all_refunds(refunds.into_keys().collect(), &log).await?;
            }
        }

        for entry in &mut page.entries {
            entry.refunded = total(&refunds, RefundedPayment::of(entry));
        }
        Ok(page)
    }

    /// Adds the sum of its refunds to each approved payment. A settled payment gets none if the index does not answer,
    /// because the refunds in the log alone may be too few.
    pub(super) async fn add_refunds(&self, traces: &mut [Found]) -> Result<(), Failure> {
        let is_payment = |found: &&mut Found| {
            let is_transfer = matches!(found.action(), Action::Transfer { amount, .. } if amount > Amount::ZERO);
            is_transfer && matches!(found.verdict, Verdict::Approved(_))
        };
        let payments: Vec<_> = traces.iter_mut().filter(is_payment).collect();
        if payments.is_empty() || self.statements.is_err() {
            return Ok(());
        }
        let log = self.service.refunds_in_log(payments.iter().map(|found| found.id)).await?;

        // A payment may have been settled since it was traced, together with its refunds.
        let log_first = log.log_first;
        let is_settled = |found: &Found| matches!(found.verdict, Verdict::Approved(approval) if approval.height.is_some() || approval.seq < log_first);
        let payment_of = |found: &Found| RefundedPayment::new(found.id, found.from, found.to);
        let settled = payments.iter().filter(|found| is_settled(found)).map(|found| payment_of(found));
        let all = self.all_refunds(settled.collect(), &log).await.unwrap_or_default();
        for found in payments {
            found.refunded = total(if is_settled(found) { &all } else { &log.refunds }, payment_of(found));
        }
        Ok(())
    }

    /// Finds out which payments have no refund in the log or the chain, at whichever sites they were made and received.
    pub(super) async fn unrefunded(&self, payments: &[Transfer], reads: &Reads) -> Result<ReplyBody, Failure> {
        if payments.len() > DESCRIBED_MAX {
            return Err(failure(FailureCode::BadCall, format!("a call names at most {DESCRIBED_MAX} payments")));
        }
        let payment_of = |&Transfer(id, from, to, _): &Transfer| RefundedPayment::new(id, from, to.whole());

        let log = self.service.refunds_in_log(payments.iter().map(|&Transfer(id, ..)| id)).await?;
        let in_log: BTreeSet<_> = log.refunds.into_keys().map(RefundedPayment::at_any_site).collect();
        let (reply_to, in_chain) = oneshot::channel();
        self.ask_index_at(log.height, Question::HaveRefunds(payments.iter().map(payment_of).collect(), reply_to))
            .await?;
        let in_chain = await_reply(in_chain, PATIENCE).await??;

        let is_unrefunded = |(payment @ Transfer(_, from, to, _), is_in_chain): (&Transfer, bool)| {
            let may_read = reads.may_read(*from) || reads.may_read(*to);
            may_read && !is_in_chain && !in_log.contains(&payment_of(payment))
        };
        Ok(ReplyBody::Unrefunded(payments.iter().zip(in_chain).map(is_unrefunded).collect()))
    }

    /// Returns the refunds of settled payments: those in the log, and those in the index.
    async fn all_refunds(&self, payments: Vec<RefundedPayment>, log: &LogResults) -> Result<RefundsByPayment, Failure> {
        if payments.is_empty() {
            return Ok(RefundsByPayment::new());
        }
        let in_log = |payment| (payment, log.refunds.get(&payment).cloned().unwrap_or_default());
        let (reply_to, refunds) = oneshot::channel();
        self.ask_index_at(log.height, Question::Refunds(payments.into_iter().map(in_log).collect(), reply_to)).await?;
        await_reply(refunds, PATIENCE).await?
    }
}

fn total(refunds: &RefundsByPayment, payment: RefundedPayment) -> Option<Amount> {
    refunds.get(&payment).map(|refunds| sum(refunds.values().copied()))
}

impl LogResults {
    fn new(LogExcerpt { height, log_first, entries, .. }: LogExcerpt, search: Option<&ReferenceSearch>) -> Self {
        let mut results = Self { height, log_first, found: Vec::new(), refunds: RefundsByPayment::new() };
        for ShownEntry { seq, operation, time_ms, details } in entries {
            let Some(details) = details else { continue };
            let id = operation.id;
            let (from, to, amount) = operation.triplet();
            let is_transfer = matches!(operation.action, Action::Transfer { .. });

            if let Some(payment) = details.refund_of
                && is_transfer
            {
                let payment = RefundedPayment::new(payment, details.refunded_payer(to), details.refunded_payee(from));
                results.refunds.entry(payment).or_default().insert((from, id), amount);
            }

            let entry = || Referred { time_ms, ..Referred::new(id, from, to, amount, details.clone()) };
            let result = search.and_then(|search| search.result_for(&details, is_transfer, entry));
            results.found.extend(result.map(|result| (seq, result)));
        }
        results
    }
}

impl Service {
    async fn matches_in_log(&self, search: &ReferenceSearch) -> Result<LogResults, Failure> {
        let query = LogQuery { with_refunds: true, ..LogQuery::any_of(search.log_keys()) };
        Ok(LogResults::new(self.search_log(query).await?, Some(search)))
    }

    async fn refunds_in_log(&self, payments: impl Iterator<Item = TransferId>) -> Result<LogResults, Failure> {
        let query = LogQuery::any_of(payments.map(LogKey::RefundOf));
        Ok(LogResults::new(self.search_log(query).await?, None))
    }

    /// Returns the results in the log that belong on the requested page, with their refunds. A list has the logs of all
    /// nodes in the order of their names, and then the chain.
    fn page_of_log(&self, search: &ReferenceSearch, log: &LogResults, reads: &Reads) -> SearchPage {
        let is_on_page = |seq: Seq| match search.options.before.map(|before| before.point) {
            None => true,
            Some(CursorPoint::InLog { node, seq: end }) => node < self.node || node == self.node && seq < end,
            Some(CursorPoint::InBlock { .. }) => false,
        };
        let mut page = SearchPage::default();
        for payment in log.found.chunk_by(|(_, one), (_, other)| one.is_same_payment(other)).rev() {
            let Some((last, _)) = payment.last().filter(|(seq, _)| is_on_page(*seq)) else { continue };
            if page.entries.len() >= REFERRED_MAX {
                let point = CursorPoint::InLog { node: self.node, seq: last.next() };
                page.next = Some(PaymentCursor { height: Height(0), point });
                break;
            }
            let entries: Vec<_> = payment.iter().rev().map(|(_, entry)| entry.clone()).collect();
            page.entries.extend(search.select(&entries, &|account| reads.may_read(account)));
        }
        for entry in &mut page.entries {
            entry.refunded = total(&log.refunds, RefundedPayment::of(entry)).or(entry.refunded);
        }
        page
    }
}
