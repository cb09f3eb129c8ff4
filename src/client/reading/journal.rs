//! Reads the movements of a period page by page, and the balances that belong to them.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::time::Duration;

use super::heights::Heights;
use crate::client::{Client, ClientError, Gaps, LastHeard, Metadata, Status};
use crate::types::{Height, NodeId, UnitTable};
use crate::wire::client::{
    CallBody, JournalCall, JournalPage, Movement, ReplyBody, ReportCall, ReportCursor, ReportPage,
};

/// The warning about a site that has sold without a trusted clock.
pub(crate) const GUESSED_TIME: &str = "had to guess the time of some sales, so they may be dated into another period";

/// The part of the bank's history that a journal covers, and the reasons why entries may be missing.
#[derive(Clone, Debug)]
pub(crate) struct Coverage {
    pub(crate) period_ms: Range<u64>,
    /// The node that answers.
    pub(crate) node: NodeId,
    pub(crate) height: Height,
    pub(crate) gaps: Option<Gaps>,
    /// The sites to which the node has no link, each with the last contact.
    pub(crate) sites_off: BTreeMap<NodeId, Option<LastHeard>>,
    /// The sites that had to guess the time of some entries.
    pub(crate) guessed_time: BTreeSet<NodeId>,
}

impl Coverage {
    /// Returns a sentence for each reason why entries may be missing, or dated into another period.
    pub(crate) fn warnings(&self) -> Vec<String> {
        let gaps = self.gaps.iter().map(|gaps| gaps.text(self.node));
        let off = self.sites_off.iter().map(|(site, last)| format!("{site}: {}", LastHeard::text(*last)));
        let guessed = self.guessed_time.iter().map(|site| format!("{site}: {GUESSED_TIME}"));
        gaps.chain(off).chain(guessed).collect()
    }
}

/// The movements of a period, oldest first. All pages come from one node, and cover the same height.
///
/// Each method takes a client, so that a slow reader of an HTTP response occupies none between two pages.
pub(crate) struct MovementPages {
    pub(crate) coverage: Coverage,
    pub(crate) units: UnitTable,
    /// The first page, until the caller takes it.
    first: Option<Vec<(Movement, Metadata)>>,
    next: Option<JournalCall>,
    page_within: Duration,
}

impl Client {
    /// Begins to read the movements of a period. Needs the permission to read all accounts.
    ///
    /// Asks the node with the longest chain, or another one if that node has no index.
    pub(crate) async fn movements(
        &self,
        period_ms: Range<u64>,
        page_within: Duration,
    ) -> Result<MovementPages, ClientError> {
        let (longest, heights) = self.node_with_longest_chain(page_within).await?;
        let seen = self.status_of(longest, page_within).await?.height;
        let empty_period = || CallBody::Journal(JournalCall { seen, ..JournalCall::default() });
        let node = self.ask_any(Some(longest), empty_period, page_within).await?.node;
        let call = JournalCall { from_ms: period_ms.start, to_ms: period_ms.end, seen, after: None };
        let status = self.status_for_books(node, &heights, period_ms.end, page_within).await?;
        self.movements_at(&status, &heights, call, page_within).await
    }

    /// Reads the first page at the node of `status`.
    async fn movements_at(
        &self,
        status: &Status,
        heights: &Heights,
        call: JournalCall,
        page_within: Duration,
    ) -> Result<MovementPages, ClientError> {
        let page = self.journal_page(status.node, call, page_within).await?;
        let period_ms = call.from_ms..call.to_ms;
        let coverage = Coverage {
            node: status.node,
            height: page.height,
            gaps: Gaps::until(status, period_ms.end),
            sites_off: status.unlinked_sites().into_iter().map(|site| (site, status.last_heard(site))).collect(),
            guessed_time: heights.sites_that_guessed(status, &period_ms),
            period_ms,
        };
        let next = page.next.map(|next| JournalCall { after: Some(next), ..call });
        let units = self.known_units();
        Ok(MovementPages { coverage, units, first: Some(page.into_movements()), next, page_within })
    }

    async fn journal_page(
        &self,
        node: NodeId,
        call: JournalCall,
        within: Duration,
    ) -> Result<JournalPage, ClientError> {
        let ask = |_| CallBody::Journal(call);
        match self.ask_with_attempt_limit(Some(node), false, within, within, ask).await? {
            (_, ReplyBody::Journal(page)) if page.next.is_none() || page.next > call.after => Ok(page),
            _ => Err(self.unexpected_response(node, "the next page of the journal")),
        }
    }
}

impl MovementPages {
    /// Returns the next page, or `None` after the last one.
    pub(crate) async fn next(&mut self, client: &Client) -> Result<Option<Vec<(Movement, Metadata)>>, ClientError> {
        if let Some(first) = self.first.take() {
            return Ok(Some(first));
        }
        let Some(call) = self.next else { return Ok(None) };
        let page = client.journal_page(self.coverage.node, call, self.page_within).await?;
        self.next = page.next.map(|next| JournalCall { after: Some(next), ..call });
        Ok(Some(page.into_movements()))
    }

    /// Adds the pages of the period's report to `sums`, at the height of the movements. An account may have several
    /// lines, which add up.
    pub(crate) async fn fold_report<Sums: Send + 'static>(
        &self,
        client: &Client,
        sums: Sums,
        add_page: fn(&mut Sums, &ReportPage),
    ) -> Result<Sums, ClientError> {
        let Coverage { node, height, period_ms: Range { start: from_ms, end: to_ms }, .. } = self.coverage;
        let after = Some(ReportCursor { height, ..ReportCursor::default() });
        let call = ReportCall { from_ms, to_ms, after, ..ReportCall::default() };
        client.fold_report_pages(node, call, self.page_within, sums, add_page).await
    }
}
