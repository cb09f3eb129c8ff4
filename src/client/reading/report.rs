//! Reports: the credits and debits of all accounts in a period. A node sums them up from its index.

mod tally;

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::time::Duration;

use tokio::time::Instant;

use self::tally::{NameFilter, PeriodTally};
use super::heights::Heights;
use super::statements::is_without_index;
use crate::client::{Client, ClientError, FromNode, Gaps, LastHeard, PeriodSums, moment_after};
use crate::types::{Height, NodeId, Unit, UnitTable};
use crate::wire::client::{CallBody, ReplyBody, ReportCall, ReportCursor, ReportPage};
use crate::wire::offload::offload;

/// A request for a report.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct ReportQuery {
    /// The period, in milliseconds since 1970.
    pub period_ms: Range<u64>,
    /// Sums up all accounts of each home in one line.
    pub by_site: bool,
    /// Asks the node at the client's first address, and adds the unsettled entries of that node.
    pub unsettled: bool,
    /// Only the accounts of this home.
    pub site: Option<NodeId>,
    /// Only the lines whose name contains this text. Case does not matter. With `by_site`, a text that is in no site's
    /// name selects the accounts that are added up.
    pub contains: Option<Box<str>>,
    /// Only the lines with money that came in or went out.
    pub moved: bool,
}

impl ReportQuery {
    /// Returns a query for the settled entries of a period, with a line for each account.
    pub fn new(period_ms: Range<u64>) -> Self {
        Self { period_ms, by_site: false, unsettled: false, site: None, contains: None, moved: false }
    }
}

/// The sums of a period.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct PeriodReport {
    /// The request.
    pub query: ReportQuery,
    /// Height of the chain that the report covers.
    pub height: Height,
    /// The units of the bank.
    pub units: UnitTable,
    /// The lines that have a balance or a payment, ordered by unit and then by name.
    pub lines: Vec<ReportLine>,
    /// True if the bank has ever made an advance.
    pub has_advances: bool,
    /// True if the period has refills. With `site` or `contains`, those of other accounts may not count.
    pub has_refills: bool,
    /// True if expired accounts were swept in the period, with the same caveat as `has_refills`.
    pub has_breakage: bool,
    /// True if the report has the line `(new money)`.
    pub has_new_money: bool,
    /// The reasons why entries may be missing.
    pub gaps: Option<Gaps>,
    /// The sites that the node cannot reach, each with the last contact that it remembers.
    pub sites_off: BTreeMap<NodeId, Option<LastHeard>>,
    /// The sites that had to guess the time of some entries. These may be missing, or belong to another period.
    pub guessed_time: BTreeSet<NodeId>,
}

/// The sums of an account at all its sites, or of all accounts of a home.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct ReportLine {
    /// `NAME@NODE`, the name of a site, or `(new money)` for the line out of which new money is paid.
    pub name: String,
    /// The unit of the sums.
    pub unit: Unit,
    /// The sums.
    pub sums: PeriodSums,
}

impl PeriodReport {
    /// Returns the sums of all lines of a unit, as a line with the name `all`.
    pub fn total(&self, unit: Unit) -> ReportLine {
        let mut sums = PeriodSums::default();
        for line in self.lines.iter().filter(|line| line.unit == unit) {
            sums.add(&line.sums);
        }
        ReportLine { name: "all".to_owned(), unit, sums }
    }

    /// Returns an explanation for people if the filters of the query have left no line.
    pub(crate) fn notice(&self) -> Option<&'static str> {
        let is_filtered = self.query.site.is_some() || self.query.contains.is_some();
        (is_filtered && self.lines.is_empty()).then_some(if self.query.moved {
            "No account with a payment in this period matches the filter."
        } else {
            "No account with a balance or a payment in this period matches the filter."
        })
    }
}

impl Client {
    /// Returns the sums of a period for the accounts that this client may read. Each page may take `page_within`.
    ///
    /// The report covers settled entries, so it lacks the payments of the last seconds.
    ///
    /// # Errors
    /// [`ClientError`], also if no node has an index.
    pub async fn report(
        &self,
        query: &ReportQuery,
        page_within: Duration,
    ) -> Result<FromNode<PeriodReport>, ClientError> {
        let (node, heights) = self.node_for_books(query.unsettled, page_within).await?;
        match self.report_at(node, &heights, query, page_within).await {
            Err(error) if !query.unsettled && error.node_error().is_some_and(|error| is_without_index(&error)) => {
                let other = self.node_with_index(node, page_within).await?;
                self.report_at(other, &heights, query, page_within).await
            }
            result => result,
        }
    }

    /// Returns a node that has an index, and all blocks of `longest`.
    async fn node_with_index(&self, longest: NodeId, within: Duration) -> Result<NodeId, ClientError> {
        let height = self.status_of(longest, within).await?.height;
        let after_all_accounts = ReportCursor { height, account: u32::MAX, ..ReportCursor::default() };
        let empty_page = || CallBody::Report(ReportCall { after: Some(after_all_accounts), ..ReportCall::default() });
        Ok(self.ask_any(Some(longest), empty_page, within).await?.node)
    }

    async fn report_at(
        &self,
        node: NodeId,
        heights: &Heights,
        query: &ReportQuery,
        page_within: Duration,
    ) -> Result<FromNode<PeriodReport>, ClientError> {
        let status = self.status_for_books(node, heights, query.period_ms.end, page_within).await?;
        let filter = NameFilter::new(query, status.homes.keys().chain(status.heirs.keys()));
        let tally = self.tally_pages(node, query, &filter, page_within).await?;

        let gaps = Gaps::until(&status, query.period_ms.end);
        let sites_off = status.unlinked_sites().into_iter().map(|site| (site, status.last_heard(site))).collect();
        let guessed_time = heights.sites_that_guessed(&status, &query.period_ms);
        let units = self.known_units();
        let query = query.clone();

        let report = offload(tally.accounts_len(), move || {
            let lines: Vec<_> = units.iter().flat_map(|unit| tally.lines(&query, &filter, &units, unit)).collect();
            let has_new_money = lines.iter().any(|line| line.sums.new_money != 0);
            PeriodReport {
                query,
                height: tally.height,
                units,
                lines,
                has_advances: tally.has_advances,
                has_refills: tally.has_any(|sums| sums.refills),
                has_breakage: tally.has_any(|sums| sums.breakage),
                has_new_money,
                gaps,
                sites_off,
                guessed_time,
            }
        });
        Ok(FromNode { node, told: report.await })
    }

    async fn tally_pages(
        &self,
        node: NodeId,
        query: &ReportQuery,
        filter: &NameFilter,
        page_within: Duration,
    ) -> Result<PeriodTally, ClientError> {
        let Range { start: from_ms, end: to_ms } = query.period_ms;
        let call = ReportCall {
            from_ms,
            to_ms,
            site: query.site,
            unsettled: query.unsettled,
            after: None,
            separates_due: true,
            contains: filter.fragment_for_node(),
            by_site: query.by_site && !filter.needs_names_of_accounts(),
            moved: query.moved,
        };
        self.fold_report_pages(node, call, page_within, PeriodTally::default(), PeriodTally::add_page).await
    }

    /// Adds each page of a report to `sums`, from the page that `call` asks for to the last one.
    pub(super) async fn fold_report_pages<Sums: Send + 'static>(
        &self,
        node: NodeId,
        mut call: ReportCall,
        page_within: Duration,
        mut sums: Sums,
        add_page: fn(&mut Sums, &ReportPage),
    ) -> Result<Sums, ClientError> {
        loop {
            let until = moment_after(Instant::now(), page_within);
            let reply = self.try_for(node, until, until, CallBody::Report(call)).await.map_err(|(error, _)| error)?;
            let page = match reply {
                ReplyBody::Report(page) if page.lines.iter().all(|(_, sums)| sums.is_plausible()) => page,
                _ => return Err(self.unexpected_response(node, "a report")),
            };
            self.record_height_of(node, page.height);

            let next = page.next;
            sums = offload(page.lines.len(), move || {
                add_page(&mut sums, &page);
                sums
            })
            .await;

            match next {
                None => return Ok(sums),
                next if next == call.after => return Err(self.unexpected_response(node, "the next lines")),
                next => call.after = next,
            }
        }
    }

    /// Prefers the node with the longest chain, because others may lack the last blocks of a period that just ended.
    pub(super) async fn node_with_longest_chain(&self, within: Duration) -> Result<(NodeId, Heights), ClientError> {
        self.nodes(within).await?;
        let heights = self.learn_heights(within).await;
        match heights.longest() {
            Some(longest) => Ok((longest, heights)),
            None => Ok((self.own_site(within).await?, heights)),
        }
    }
}
