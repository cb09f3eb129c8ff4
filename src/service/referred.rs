//! Finds requests by their reference, and adds up the refunds of payments.
//!
//! The log of this home has its unsettled entries, and the index has the settled ones of all homes. The log is always
//! read first, so an entry that is settled between the two reads is found twice, and never missed. Entries are merged by
//! their ids, so none counts twice.

use std::collections::BTreeSet;
use std::sync::Arc;

use tokio::sync::oneshot;

use super::caller::Reads;
use super::patience::{PATIENCE, SEARCH, await_reply};
use super::questions::Answerer;
use super::{Service, failure};
use crate::ledger::payment_parts::RefundRelabeler;
use crate::ledger::{Action, Entry, Found, Verdict};
use crate::store::index::{Question, ReferenceSearch, RefundedPayment, RefundsByPayment, SearchPage};
use crate::types::{Amount, Height, Seq, sum};
use crate::wire::client::{
    DESCRIBED_MAX, Failure, FailureCode, ORDERS, PaymentCursor, REFERRED_MAX, REFERS_TO_LOGS, ReferOptions, Referred,
    ReplyBody, Transfer,
};
use crate::wire::lists::{CursorPoint, QUERY_ACCOUNTS_MAX};

/// The results of one pass over the log of this home.
#[derive(Default)]
struct LogScan {
    /// The entries that match the search, the oldest first.
    found: Vec<(Seq, Referred)>,
    /// All refunds in the log.
    refunds: RefundsByPayment,
}

impl Answerer {
    /// Answers a search without options, whose reply has no room for a cursor.
    pub(super) async fn referred(&self, reference: &str, reads: &Reads, version: u32) -> Result<ReplyBody, Failure> {
        let search = ReferenceSearch::new(reference, ReferOptions::default());
        let log =
            if version >= REFERS_TO_LOGS { self.service.scan_log(Some(&search)).await? } else { LogScan::default() };
        let mut entries = self.complete_search(search, &log, reads).await?.entries;
        if version < ORDERS {
            Referred::join_payers(&mut entries);
        }
        entries.truncate(REFERRED_MAX);
        Ok(ReplyBody::Referred(entries))
    }

    pub(super) async fn referred_page(
        &self,
        reference: &str,
        options: ReferOptions,
        reads: &Reads,
    ) -> Result<ReplyBody, Failure> {
        if options.payers.len() > QUERY_ACCOUNTS_MAX {
            return Err(failure(FailureCode::BadCall, format!("a search names at most {QUERY_ACCOUNTS_MAX} payers")));
        }
        let search = ReferenceSearch::new(reference, options);
        let log = self.service.scan_log(Some(&search)).await?;
        let SearchPage { entries, next } = self.complete_search(search, &log, reads).await?;
        Ok(ReplyBody::ReferredPage { entries, next })
    }

    /// Returns a page that begins with the results of the log, and is filled from the index.
    async fn complete_search(
        &self,
        search: ReferenceSearch,
        log: &LogScan,
        reads: &Reads,
    ) -> Result<SearchPage, Failure> {
        let mut page = self.service.page_of_log(&search, log, reads);
        if page.next.is_none() {
            let count = REFERRED_MAX.saturating_sub(page.entries.len()).max(1);
            let settled = match self.search_index(search, count, log, reads.clone()).await {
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
        log: &LogScan,
        reads: Reads,
    ) -> Result<SearchPage, Failure> {
        let (reply_to, page) = oneshot::channel();
        let may_read = Box::new(move |account| reads.has_right_to(account));
        self.ask_index(Question::Referred(Arc::new(search), count, may_read, reply_to)).await?;
        let mut page = await_reply(page, SEARCH).await??;
        let payments = page.entries.iter().filter(|entry| entry.is_payment()).map(refunded_payment);
        let refunds = self.all_refunds(payments.collect(), log).await?;
        page.entries.iter_mut().for_each(|entry| entry.refunded = total(&refunds, refunded_payment(entry)));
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
        let log = self.service.scan_log(None).await?;
        // A payment may have been settled since it was traced, together with its refunds.
        let log_first = self.service.head().await?.log_first;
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

        let log = self.service.scan_log(None).await?;
        let in_log: BTreeSet<_> = log.refunds.into_keys().map(RefundedPayment::at_any_site).collect();
        let (reply_to, in_chain) = oneshot::channel();
        self.ask_index(Question::HaveRefunds(payments.iter().map(payment_of).collect(), reply_to)).await?;
        let in_chain = await_reply(in_chain, PATIENCE).await??;

        let is_unrefunded = |(payment @ Transfer(_, from, to, _), is_in_chain): (&Transfer, bool)| {
            let may_read = reads.has_right_to(*from) || reads.has_right_to(*to);
            may_read && !is_in_chain && !in_log.contains(&payment_of(payment))
        };
        Ok(ReplyBody::Unrefunded(payments.iter().zip(in_chain).map(is_unrefunded).collect()))
    }

    /// Returns the refunds of settled payments: those in the log, and those in the index.
    async fn all_refunds(&self, payments: Vec<RefundedPayment>, log: &LogScan) -> Result<RefundsByPayment, Failure> {
        if payments.is_empty() {
            return Ok(RefundsByPayment::new());
        }
        let in_log = |payment| (payment, log.refunds.get(&payment).cloned().unwrap_or_default());
        let (reply_to, refunds) = oneshot::channel();
        self.ask_index(Question::Refunds(payments.into_iter().map(in_log).collect(), reply_to)).await?;
        await_reply(refunds, PATIENCE).await?
    }
}

fn refunded_payment(entry: &Referred) -> RefundedPayment {
    RefundedPayment::new(entry.id, entry.from, entry.to)
}

fn total(refunds: &RefundsByPayment, payment: RefundedPayment) -> Option<Amount> {
    refunds.get(&payment).map(|refunds| sum(refunds.values().copied()))
}

impl Service {
    async fn scan_log(&self, search: Option<&ReferenceSearch>) -> Result<LogScan, Failure> {
        let mut scan = LogScan::default();
        let mut relabeler = RefundRelabeler::default();
        let mut next = Seq(0);
        loop {
            let (entries, extras) = self.log_page(next).await?;
            let Some(last) = entries.last() else { return Ok(scan) };
            next = last.seq.next();
            for (Entry { seq, operation, .. }, time_ms) in entries.iter().zip(extras.times_ms()) {
                let Some(details) = extras.details(*seq) else { continue };
                let (from, to, amount) = operation.parts();
                let is_transfer = matches!(operation.action, Action::Transfer { .. });
                let relabeled = is_transfer.then(|| relabeler.relabel(operation, Some(details))).flatten();
                let (id, details) = relabeled.as_ref().map_or((operation.id, details), |(id, details)| (*id, details));
                if let Some(payment) = details.refund_of.filter(|_| is_transfer) {
                    let payment =
                        RefundedPayment::new(payment, details.refunded_payer(to), details.refunded_payee(from));
                    scan.refunds.entry(payment).or_default().insert((from, id), amount);
                }
                let time_ms = time_ms.unwrap_or(id.unix_ms());
                let entry = || Referred { time_ms, ..Referred::new(id, from, to, amount, details.clone()) };
                let result = search.and_then(|search| search.result_for(details, is_transfer, entry));
                scan.found.extend(result.map(|result| (*seq, result)));
            }
        }
    }

    /// Returns the results in the log that belong on the requested page, with their refunds. A list has the logs of all
    /// nodes in the order of their names, and then the chain.
    fn page_of_log(&self, search: &ReferenceSearch, log: &LogScan, reads: &Reads) -> SearchPage {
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
            page.entries.extend(search.select(&entries, &|account| reads.has_right_to(account)));
        }
        for entry in &mut page.entries {
            entry.refunded = total(&log.refunds, refunded_payment(entry)).or(entry.refunded);
        }
        page
    }
}
