//! Answers calls for reports, turnover and journals. The index has the settled entries, and the log has the others (A7).
//!
//! The index computes sums with a [`Scan`], which works in short *turns* so that look-ups for payments get in between.
//! *Gaps* say which sites may have payments that an answer lacks.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::ControlFlow;

use tokio::sync::oneshot;

use super::questions::Answerer;
use crate::actors::index::ReadPast;
use crate::ledger::{Action, Details, Operation};
use crate::service::callers::caller::Reads;
use crate::service::patience::{SEARCH, await_reply};
use crate::service::{Service, failure, stopped};
use crate::store::index::{IdleAccounts, Question, Scan};
use crate::types::{AccountId, Amount, Height, Seq, UnitWord};
use crate::wire::client::{
    Failure, FailureCode, Gaps, JournalCall, PeriodSums, ReplyBody, ReportCall, ReportCursor, ReportPage, Sellers,
    Turnover, TurnoverPage, TurnoverQuery,
};
use crate::wire::report::{Booking, REPORT_PAGE_MAX};
use crate::wire::turnover::PaymentCounter;

impl Answerer {
    pub(in crate::service) async fn report(&self, call: ReportCall, reads: &Reads) -> Result<ReplyBody, Failure> {
        let height = self.service.chain_height().await?;
        let first = ReportCursor { height, log: call.unsettled.then_some(Seq(0)), ..ReportCursor::default() };
        match call.after.unwrap_or(first) {
            cursor if cursor.height > height => {
                let message = format!("this node is at height {height}, but the report is at {}", cursor.height);
                Err(failure(FailureCode::NotReady, message))
            }
            ReportCursor { height, log: Some(first), .. } => {
                self.service.unsettled_report(&call, height, first, reads).await.map(ReplyBody::Report)
            }
            cursor => {
                let idle = self.service.idle_accounts(&call, cursor.height).await;
                self.scan(Scan::report(call, cursor, idle, Box::new(reads.clone())), height).await
            }
        }
    }

    pub(super) async fn turnover(&self, query: TurnoverQuery, reads: &Reads) -> Result<ReplyBody, Failure> {
        if let Some(mistake) = query.mistake() {
            return Err(failure(FailureCode::BadCall, mistake));
        }
        if let Sellers::Account(account) = query.of {
            self.service.check_reads_parts(account, reads).await?;
        }
        let gaps = Gaps::until(&self.service.board_status().await?, query.period_ms().end);
        let height = self.service.chain_height().await?;
        let units = self.service.ports.facts().units().clone();
        let mut response = self.scan(Scan::turnover(query.clone(), units, Box::new(reads.clone())), height).await?;
        if let ReplyBody::Turnover(page) = &mut response {
            page.gaps = gaps;
            if query.unsettled {
                self.service.add_unsettled_turnover(page, &query, reads).await?;
            }
        }
        Ok(response)
    }

    pub(super) async fn journal(&self, call: JournalCall) -> Result<ReplyBody, Failure> {
        let own = self.service.chain_height().await?;
        let height = call.after.map_or(own.max(call.seen), |cursor| cursor.height);
        if height > own {
            let message = format!("this node is at height {own}, but the journal needs height {height}");
            return Err(failure(FailureCode::NotReady, message));
        }
        self.scan(Scan::journal(call, height), height).await
    }

    /// Gives a scan its turns, once the index has this height.
    async fn scan(&self, mut scan: Scan, height: Height) -> Result<ReplyBody, Failure> {
        let index = self.statements.as_ref().map_err(|reason| failure(FailureCode::Store, *reason))?;
        let mut durable = Some(height);
        loop {
            let (reply_to, turn) = oneshot::channel();
            let read = ReadPast { question: Question::Scan(scan, reply_to), durable: durable.take() };
            index.questions.send(read).await.map_err(|_| stopped())?;
            match await_reply(turn, SEARCH).await?? {
                ControlFlow::Continue(unfinished) => scan = unfinished,
                ControlFlow::Break(response) => return Ok(response),
            }
        }
    }
}

impl Service {
    /// Returns how a page of the report at `height` treats the accounts that have not moved.
    async fn idle_accounts(&self, call: &ReportCall, height: Height) -> IdleAccounts {
        let mut unsettled = BTreeSet::<AccountId>::new();
        let visit = |_, operation: Operation, _, _: Option<&Details>| unsettled.extend(operation.action.accounts());
        // The chain may have grown too far to tell which entries were unsettled. All lines are always right.
        if call.unsettled && call.moved && !call.by_site && self.visit_own_entries(height, visit).await.is_err() {
            return IdleAccounts::Listed;
        }
        IdleAccounts::of(call, self.ports.facts().units().clone(), unsettled)
    }

    /// Returns a page with the entries of this node from `first` on that the chain lacks at `height`.
    async fn unsettled_report(
        &self,
        call: &ReportCall,
        height: Height,
        first: Seq,
        reads: &Reads,
    ) -> Result<ReportPage, Failure> {
        let mut lines = BTreeMap::<_, PeriodSums>::new();
        let mut has_advances = false;
        let visit = |_, operation: Operation, time_ms, details: Option<&Details>| {
            let Action::Transfer { from, to, amount } = operation.action else { return };
            let booking = call.booking(Booking::special(details), Booking::Unsettled);
            let [payer, payee] = [from, to].map(|part| self.ports.facts().whole_of(part));
            let amount = i128::from(amount.units());
            has_advances |= booking == Booking::Debt;
            for (whole, part, amount) in [(payer, from, -amount), (payee, to, amount)] {
                if payer != payee && call.covers(whole) && reads.may_read(whole) && reads.may_read(part) {
                    lines.entry(whole).or_default().book(&(call.from_ms..call.to_ms), time_ms, amount, booking);
                }
            }
        };

        // Each entry has two lines at most.
        let log = self.visit_own_page(height, first, REPORT_PAGE_MAX / 2, visit).await?;
        let next = ReportCursor { height, log, ..ReportCursor::default() };

        Ok(ReportPage {
            height,
            lines: lines.into_iter().collect(),
            created: Vec::new(),
            has_advances,
            next: Some(next),
        })
    }

    async fn add_unsettled_turnover(
        &self,
        page: &mut TurnoverPage,
        query: &TurnoverQuery,
        reads: &Reads,
    ) -> Result<(), Failure> {
        let height = page.height;
        let facts = self.ports.facts();
        let mut counter = PaymentCounter::default();
        let visit = |_, Operation { id, action }, time_ms, details: Option<&Details>| {
            let (Action::Transfer { from, to, amount }, Some(period)) = (action, query.period_of(time_ms)) else {
                return;
            };
            let [payer, payee] = [from, to].map(|part| facts.whole_of(part));
            let is_refund = details.is_some_and(Details::is_refund);
            let is_payment = payer != payee && amount > Amount::ZERO && Booking::special(details).is_none();
            let seller = if is_refund { payer } else { payee };
            let is_counted = query.of.counts_namesakes() || payer.name() != payee.name();
            if is_payment && is_counted && query.of.include(seller) && reads.may_read(seller) {
                let sums = Turnover::from(counter.count(id, seller, amount, is_refund));
                let word = facts.units().further_of(seller).and(UnitWord::of(seller));
                page.add(
                    period,
                    query.by_site.then(|| seller.home()),
                    word,
                    Turnover { unsettled: sums.payments, ..sums },
                );
            }
        };
        self.visit_own_entries(height, visit).await
    }
}
