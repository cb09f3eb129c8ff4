//! Reports: the credits and debits of all accounts in a period. A node sums them up from its index. If it
//! cannot, the client reads its whole chain.

mod tally;

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::time::Duration;

use tokio::time::Instant;

use self::tally::{NameFilter, PeriodTally};
use super::heights::Heights;
use crate::client::{Client, ClientError, FromNode, Gaps, LastHeard, PeriodSums, moment_after};
use crate::types::{Height, NodeId, Seq, Unit, UnitTable};
use crate::wire::client::{CallBody, FailureCode, ReplyBody, ReportCall, ReportPage};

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
    /// If the node has no index, the client reads its whole chain, which needs the permission to read all accounts.
    ///
    /// # Errors
    /// [`ClientError`].
    pub async fn report(
        &self,
        query: &ReportQuery,
        page_within: Duration,
    ) -> Result<FromNode<PeriodReport>, ClientError> {
        let (node, heights) = self.node_for_books(query.unsettled, page_within).await?;
        let status = self.status_for_books(node, &heights, query.period_ms.end, page_within).await?;
        let filter = NameFilter::new(query, status.homes.keys().chain(status.heirs.keys()));
        let tally = match self.tally_pages(node, query, &filter, page_within).await {
            Ok(tally) => tally,
            // Without the right to read the chain, the first error says more.
            Err(error) => self
                .tally_chain(node, query, page_within)
                .await
                .map_err(|other| if other.has_code(FailureCode::BadCall) { error } else { other })?,
        };

        let gaps = Gaps::until(&status, query.period_ms.end);
        let sites_off = status.unlinked_sites().into_iter().map(|site| (site, status.last_heard(site))).collect();
        let units = self.directory.units.table();
        let lines: Vec<_> = units.iter().flat_map(|unit| tally.lines(query, &filter, &units, unit)).collect();
        let has_new_money = lines.iter().any(|line| line.sums.new_money != 0);
        let report = PeriodReport {
            query: query.clone(),
            height: tally.height,
            units,
            lines,
            has_advances: tally.has_advances,
            has_refills: tally.has_any(|sums| sums.refills),
            has_breakage: tally.has_any(|sums| sums.breakage),
            has_new_money,
            gaps,
            sites_off,
            guessed_time: heights.sites_that_guessed(&status, &query.period_ms),
        };
        Ok(FromNode { node, told: report })
    }

    async fn tally_pages(
        &self,
        node: NodeId,
        query: &ReportQuery,
        filter: &NameFilter<'_>,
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
        let mut tally = PeriodTally::default();
        self.visit_report_pages(node, call, page_within, |page| tally.add_page(page)).await?;
        Ok(tally)
    }

    /// Passes each page of a report to `visit`, from the page that `call` asks for to the last one.
    pub(super) async fn visit_report_pages(
        &self,
        node: NodeId,
        mut call: ReportCall,
        page_within: Duration,
        mut visit: impl FnMut(&ReportPage),
    ) -> Result<(), ClientError> {
        loop {
            let until = moment_after(Instant::now(), page_within);
            let reply = self.try_for(node, until, until, CallBody::Report(call)).await.map_err(|(error, _)| error)?;
            let page = match reply {
                ReplyBody::Report(page) if page.lines.iter().all(|(_, sums)| sums.is_plausible()) => page,
                _ => return Err(self.unexpected_response(node, "a report")),
            };
            self.record_height_of(node, page.height);
            visit(&page);
            match page.next {
                None => return Ok(()),
                next if next == call.after => return Err(self.unexpected_response(node, "the next lines")),
                next => call.after = next,
            }
        }
    }

    async fn tally_chain(
        &self,
        node: NodeId,
        query: &ReportQuery,
        page_within: Duration,
    ) -> Result<PeriodTally, ClientError> {
        let mut tally = PeriodTally::new(&self.genesis(Some(node), page_within).await?.told, query.period_ms.clone());
        // The log is read first. An entry that leaves it in the meantime is in the chain.
        let mut log = Vec::new();
        let mut log_pages = self.log(node, page_within);
        while query.unsettled
            && let Some(page) = log_pages.next_with_extras().await?
        {
            log.push(page);
        }
        let mut pages = self.chain(Some(node), Height(1), None, page_within);
        let mut settled = Seq(0);
        while let Some(blocks) = pages.next().await? {
            for block in blocks {
                let own = block.runs().iter().filter(|run| run.origin == node).flat_map(|run| run.entries());
                settled = own.last().map_or(settled, |entry| entry.seq);
                tally.add_block(&block);
            }
        }
        for (entries, extras) in &log {
            for (entry, time_ms) in entries.iter().zip(extras.times_ms()).filter(|(entry, _)| entry.seq > settled) {
                tally.add_unsettled(entry, time_ms, extras.details(entry.seq));
            }
        }
        Ok(tally)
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
