//! Lists the unsettled entries of this node, as payments and as entries of a statement (A7).
//!
//! A list is about one height: it has the chain up to there, and the later entries of this node. Blocks may settle some
//! of these between two pages. They are read from their blocks then, so that the pages skip and repeat nothing.
//!
//! The log can have a whole day of sales. So a page reads only its own range of the log and of the blocks, and yields
//! the node's thread between two reads.

use std::collections::BTreeMap;
use std::ops::{ControlFlow, Range};

use tokio::task::yield_now;

use super::questions::Answerer;
use crate::ledger::details::canonical;
use crate::ledger::log_search::{LogKey, LogQuery, ShownEntry};
use crate::ledger::payment_entries::RefundRelabeler;
use crate::ledger::{Action, Details, Entry, Operation};
use crate::service::callers::caller::Reads;
use crate::service::{Service, failure};
use crate::store::index::{PaymentCandidate, PaymentFilter};
use crate::types::{AccountId, Amount, Height, Seq};
use crate::wire::client::{
    Failure, FailureCode, LOG_PAGE_MAX, ListedPayment, PaymentCursor, PaymentsPage, PaymentsQuery, StatementEntry,
    StatementPage, StatementQuery,
};
use crate::wire::lists::{CursorPoint, page_len};

/// Maximum number of blocks that may be settled between the first page of a list and a later one.
const LATER_BLOCKS_MAX: u64 = 4_096;

/// A page of this node's entries.
struct LogWindow {
    /// Keys of which each wanted entry has one, or `None` if any entry may be wanted.
    keys: Option<Vec<LogKey<'static>>>,
    /// Entries that the chain has at this height are left out.
    height: Height,
    /// The page has only earlier entries.
    before: Seq,
    count: usize,
}

/// The entries that a page still has to visit.
struct PageRest {
    first: Seq,
    count: usize,
}

impl Answerer {
    /// Returns a page that begins with unsettled payments, and continues with settled ones if it has room.
    pub(super) async fn unsettled_payments(
        &self,
        query: &PaymentsQuery,
        reads: Reads,
    ) -> Result<PaymentsPage, Failure> {
        let node = self.service.node;
        let facts = self.service.ports.facts();
        let (height, before) = match query.before {
            Some(PaymentCursor { point: CursorPoint::InLog { node: site, .. }, .. }) if site != node => {
                return Err(failure(
                    FailureCode::NotHome,
                    format!("the position is in the log of {site}. Ask that node"),
                ));
            }
            Some(PaymentCursor { height, point: CursorPoint::InLog { seq, .. } }) => (height, seq),
            Some(PaymentCursor { point: CursorPoint::InBlock { .. }, .. }) => {
                return self.settled_payments(Box::new(query.clone()), reads).await;
            }
            None => (self.service.chain_height().await?, Seq(u64::MAX)),
        };

        let filter = PaymentFilter::new(query);
        let count = page_len(query.count);
        let pick = |Operation { id, action }: Operation, time_ms, details: Option<&Details>| {
            let Action::Transfer { from: debited, to: credited, amount } = action else { return None };
            let details = filter.covers(time_ms, amount).then(|| details.cloned().unwrap_or_default());
            let details = details.filter(|details| filter.accepts(details))?;
            let candidate = PaymentCandidate { id, debited, credited, amount, time_ms };
            let payment = filter.payment(candidate, |part| facts.whole_of(part), &reads)?;
            Some(ListedPayment { details, ..payment.unsettled() })
        };
        let keys = log_keys(query);
        let found = self.service.newest_own_entries(LogWindow { keys, height, before, count }, pick).await?;

        let seq = *found.keys().next().unwrap_or(&before);
        let cursor = PaymentCursor { height, point: CursorPoint::InLog { node, seq } };
        let mut payments: Vec<_> = found.into_values().rev().collect();
        let mut next = Some(cursor);

        if payments.len() < count {
            let count = (count - payments.len()) as u64;
            let rest = PaymentsQuery { before: Some(cursor), count, ..query.clone() };
            let settled = self.settled_payments(Box::new(rest), reads).await?;
            payments.extend(settled.payments);
            next = settled.next;
        }
        Ok(PaymentsPage { height, payments, next, gaps: None })
    }
}

impl Service {
    /// Returns a page of the entries of an account that this node has approved, and that the chain lacks at `height`.
    pub(super) async fn unsettled_statement(
        &self,
        query: &StatementQuery,
        height: Height,
    ) -> Result<StatementPage, Failure> {
        let account = query.account;
        let is_part =
            |part: AccountId| part == account || query.is_whole && self.ports.facts().whole_of(part) == account;
        let pick = |Operation { id, action }: Operation, time_ms, details: Option<&Details>| {
            let new = StatementEntry::new(0);
            let (part, entry) = match action {
                _ if !(query.from_ms..query.to_ms).contains(&time_ms) => return None,
                Action::Open { account: opened } if opened == account => (account, new),
                // A transfer of 0 only records a request (L17).
                Action::Transfer { from, to, amount } if amount > Amount::ZERO => match (is_part(from), is_part(to)) {
                    (true, false) => (from, StatementEntry { other: Some(to), debit: amount, ..new }),
                    (false, true) => (to, StatementEntry { other: Some(from), credit: amount, ..new }),
                    _ => return None,
                },
                _ => return None,
            };
            let site = (part != account).then(|| part.home());
            let details = details.cloned();
            Some(StatementEntry { time_ms: Some(time_ms), id: Some(id), details, site, is_unsettled: true, ..entry })
        };

        let before = Seq(query.before.unwrap_or(u64::MAX));
        let count = page_len(query.count);
        let keys = Some(vec![LogKey::Account(account.whole())]);
        let found = self.newest_own_entries(LogWindow { keys, height, before, count }, pick).await?;
        let next = if found.len() == count { found.keys().next().map(|seq| seq.0) } else { None };
        Ok(StatementPage { entries: found.into_values().rev().collect(), next, ..StatementPage::new(account, height) })
    }

    /// Returns the newest entries of a window that `pick` accepts, in the form that it gives them.
    async fn newest_own_entries<T>(
        &self,
        LogWindow { keys, height, mut before, count }: LogWindow,
        pick: impl Fn(Operation, u64, Option<&Details>) -> Option<T>,
    ) -> Result<BTreeMap<Seq, T>, Failure> {
        let mut found = BTreeMap::new();
        let add = |found: &mut BTreeMap<Seq, T>, seq, operation, time_ms, details: Option<&Details>| {
            found.extend(pick(operation, time_ms, details).map(|picked| (seq, picked)));
            if found.len() > count {
                found.pop_first();
            }
        };

        // The log is read from its end, in growing pages, because `pick` accepts most entries of most lists.
        let mut read_len = count.max(1);
        let mut end = loop {
            let query = LogQuery { keys: keys.clone(), before, count: read_len, with_refunds: false };
            let log = self.search_log(query).await?;
            check_distance(height, log.height)?;
            for ShownEntry { seq, operation, time_ms, details } in &log.entries {
                add(&mut found, *seq, *operation, *time_ms, details.as_ref());
            }

            if found.len() == count {
                return Ok(found);
            }
            match log.entries.first() {
                Some(oldest) if log.entries.len() == read_len => before = oldest.seq,
                _ => break log.last_block.unwrap_or(log.height),
            }
            read_len = LOG_PAGE_MAX.min(2 * read_len);
            yield_now().await;
        };

        // The blocks up to `end` have all wanted entries that had left the log when it was last read. They are also
        // read from the end, in growing ranges.
        let mut blocks_len = 1;
        while end > height && found.len() < count {
            let passed = height.max(Height(end.0.saturating_sub(blocks_len)));
            let visitor =
                |seq, operation, time_ms, details: Option<&Details>| add(&mut found, seq, operation, time_ms, details);
            let mut visit = self.as_shown(Seq(0)..before, visitor);
            self.visit_blocks(passed, end, |entry, time_ms, details| {
                visit(entry, time_ms, details);
                ControlFlow::Continue(())
            })
            .await?;

            end = passed;
            blocks_len *= 2;
        }
        Ok(found)
    }

    /// Visits each entry of this node that the chain lacks at `height` once, in order, with its time and details.
    pub(super) async fn visit_own_entries(
        &self,
        height: Height,
        visitor: impl FnMut(Seq, Operation, u64, Option<&Details>),
    ) -> Result<(), Failure> {
        self.visit_own_page(height, Seq(0), usize::MAX, visitor).await.map(drop)
    }

    /// Like [`Self::visit_own_entries`], for up to `count` entries from `first` on. Returns the first entry of the next
    /// page, unless this page is known to be the last.
    pub(super) async fn visit_own_page(
        &self,
        height: Height,
        first: Seq,
        count: usize,
        visitor: impl FnMut(Seq, Operation, u64, Option<&Details>),
    ) -> Result<Option<Seq>, Failure> {
        let mut show = self.as_shown(first..Seq(u64::MAX), visitor);
        let mut visit = |rest: &mut PageRest, entry: Entry, time_ms, details: Option<&Details>| {
            if rest.count > 0 && entry.origin == self.node && entry.seq >= rest.first {
                *rest = PageRest { first: entry.seq.next(), count: rest.count - 1 };
                show(entry, time_ms, details);
            }
            if rest.count == 0 { ControlFlow::Break(()) } else { ControlFlow::Continue(()) }
        };

        let mut rest = PageRest { first, count };
        loop {
            // The log is read first, so that the entries which it lacks are in blocks by now.
            let (entries, extras) = self.log_page(rest.first).await?;
            if entries.first().is_none_or(|entry| entry.seq != rest.first) {
                let (passed, end) = self.blocks_from(rest.first, height).await?;
                self.visit_blocks(passed, end, |entry, time_ms, details| visit(&mut rest, entry, time_ms, details))
                    .await?;
            }

            for (entry, time_ms) in entries.iter().zip(extras.times_ms()) {
                if visit(&mut rest, *entry, time_ms, extras.details(entry.seq)).is_break() {
                    break;
                }
            }

            // A short read has reached the end of the log. Waiting for an empty one could take for ever at a busy site.
            if rest.count == 0 || entries.len() < LOG_PAGE_MAX {
                return Ok((rest.count == 0).then_some(rest.first));
            }
            yield_now().await;
        }
    }

    /// Finds the blocks above `height` that may have this node's entries from `first` on. Returns the height before
    /// them, and that of the last one.
    async fn blocks_from(&self, first: Seq, height: Height) -> Result<(Height, Height), Failure> {
        let before = Seq(first.0.saturating_add(1));
        let log = self.search_log(LogQuery { keys: None, before, count: 0, with_refunds: false }).await?;
        check_distance(height, log.height)?;

        let passed = match log.last_block {
            Some(block) => height.max(Height(block.0 - 1)),
            None if first >= log.log_first => log.height,
            None => height,
        };
        Ok((passed, log.height))
    }

    /// Visits the entries of the blocks after `passed`, up to `end` or until `visit` breaks.
    async fn visit_blocks(
        &self,
        mut passed: Height,
        end: Height,
        mut visit: impl FnMut(Entry, Option<u64>, Option<&Details>) -> ControlFlow<()>,
    ) -> Result<(), Failure> {
        while passed < end {
            let blocks = self.blocks(passed.next(), end).await?;
            passed = blocks.last().map_or(end, |block| block.height());
            for (entry, time_ms, details) in blocks.iter().flat_map(|block| block.entries()) {
                if visit(entry, time_ms, details).is_break() {
                    return Ok(());
                }
            }
            yield_now().await;
        }
        Ok(())
    }

    /// Returns a function that takes entries in their order, and passes on the wanted ones of this node as lists show them.
    fn as_shown(
        &self,
        wanted: Range<Seq>,
        mut visitor: impl FnMut(Seq, Operation, u64, Option<&Details>),
    ) -> impl FnMut(Entry, Option<u64>, Option<&Details>) {
        let mut refunds = RefundRelabeler::default();
        move |Entry { origin, seq, operation }, time_ms, details| {
            if origin == self.node && wanted.contains(&seq) {
                let time_ms = time_ms.unwrap_or_else(|| operation.id.unix_ms());
                // The entries of a refund to several payers have an id each. Lists show them under the refund's id.
                match refunds.relabel(&operation, details) {
                    Some((id, details)) => visitor(seq, Operation { id, ..operation }, time_ms, Some(&details)),
                    None => visitor(seq, operation, time_ms, details),
                }
            }
        }
    }

    pub(super) async fn chain_height(&self) -> Result<Height, Failure> {
        Ok(self.account(AccountId::of_node(self.node)).await?.height)
    }
}

/// Returns keys of which each payment of a list has one, if the query has any.
fn log_keys(query: &PaymentsQuery) -> Option<Vec<LogKey<'static>>> {
    if let Some(reference) = &query.reference {
        return Some(vec![LogKey::Name(canonical(reference).into_owned().into())]);
    }

    let named = query.payer.or(query.account).or(query.payee);
    let accounts = if named.is_some() { named.as_slice() } else { &query.accounts };
    (!accounts.is_empty()).then(|| accounts.iter().map(|account| LogKey::Account(account.whole())).collect())
}

/// Checks that a list that began at `height` can continue now that the chain ends with the block `end`.
fn check_distance(height: Height, end: Height) -> Result<(), Failure> {
    match end.0.checked_sub(height.0) {
        Some(0..=LATER_BLOCKS_MAX) => Ok(()),
        Some(_) => Err(failure(
            FailureCode::BadCall,
            "This list of unsettled entries is outdated. Start it again from the first page.",
        )),
        None => {
            Err(failure(FailureCode::NotReady, format!("this node is at height {end}, but the list is at {height}")))
        }
    }
}
