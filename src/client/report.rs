//! Reports: the credits and debits of all accounts in a period, summed up from the whole chain.

mod tally;

use std::ops::Range;
use std::time::Duration;

use self::tally::PeriodTally;
use super::{Client, ClientError, FromNode, Gaps};
use crate::types::{Height, NodeId, Seq, Unit, UnitTable};

/// A request for a report.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct ReportQuery {
    /// The period, in milliseconds since 1970.
    pub period_ms: Range<u64>,
    /// Sums up all accounts of each home in one line.
    pub by_site: bool,
    /// Reads the chain of the node at the client's first address, and adds the unsettled entries of that node.
    pub unsettled: bool,
}

impl ReportQuery {
    /// Returns a query for the settled entries of a period, with a line for each account.
    pub fn new(period_ms: Range<u64>) -> Self {
        Self { period_ms, by_site: false, unsettled: false }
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
    /// The reasons why entries may be missing.
    pub gaps: Option<Gaps>,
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

/// Sums of a period, in the smallest part of their unit.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct PeriodSums {
    /// The balance before the period. It is negative if more had gone out than come in, by the times of the entries.
    pub before: i128,
    /// Payments that came in.
    pub credits: i128,
    /// Payments that went out.
    pub debits: i128,
    /// Advances and repayments that came in, minus those that went out. They are no turnover (A6).
    pub advances: i128,
    /// The part of `credits` that no block has yet.
    pub unsettled_credits: i128,
    /// The part of `debits` that no block has yet.
    pub unsettled_debits: i128,
}

impl PeriodSums {
    /// Returns the balance after the period.
    pub fn after(&self) -> i128 {
        self.before + self.credits - self.debits + self.advances
    }

    fn add(&mut self, other: &Self) {
        self.before += other.before;
        self.credits += other.credits;
        self.debits += other.debits;
        self.advances += other.advances;
        self.unsettled_credits += other.unsettled_credits;
        self.unsettled_debits += other.unsettled_debits;
    }
}

impl PeriodReport {
    /// Returns the sums of all lines of a unit, as a line with the name `all`.
    pub fn total(&self, unit: Unit) -> ReportLine {
        let mut sums = PeriodSums::default();
        self.lines.iter().filter(|line| line.unit == unit).for_each(|line| sums.add(&line.sums));
        ReportLine { name: "all".to_owned(), unit, sums }
    }
}

impl Client {
    /// Sums up a period. Reads the whole chain, so the client needs the right to read all accounts. Each page of the
    /// chain may take `page_within`.
    ///
    /// # Errors
    /// [`ClientError`].
    pub async fn report(
        &self,
        query: &ReportQuery,
        page_within: Duration,
    ) -> Result<FromNode<PeriodReport>, ClientError> {
        let node = self.node_for_report(query, page_within).await?;
        let mut tally = PeriodTally::new(&self.genesis(Some(node), page_within).await?.told, query.period_ms.clone());
        // The log is read first. An entry that leaves it in the meantime is in the chain.
        let (mut log, mut log_pages) = (Vec::new(), self.log(node, page_within));
        while query.unsettled
            && let Some(page) = log_pages.next_with_extras().await?
        {
            log.push(page);
        }
        let mut pages = self.chain(Some(node), Height(1), None, page_within);
        let (mut height, mut settled) = (Height(0), Seq(0));
        while let Some(blocks) = pages.next().await? {
            for block in blocks {
                let own = block.runs().iter().filter(|run| run.origin == node).flat_map(|run| run.entries());
                (height, settled) = (block.height(), own.last().map_or(settled, |entry| entry.seq));
                tally.add_block(&block);
            }
        }
        for (entries, extras) in &log {
            for (entry, time_ms) in entries.iter().zip(extras.times_ms()).filter(|(entry, _)| entry.seq > settled) {
                tally.add_unsettled(entry, time_ms, extras.details(entry.seq));
            }
        }
        let gaps = Gaps::of(&self.status_of(node, page_within).await?);
        let units = self.directory.units.table();
        let lines = units.iter().flat_map(|unit| tally.lines(query.by_site, &units, unit)).collect();
        let (query, has_advances) = (query.clone(), tally.has_advances);
        Ok(FromNode { node, told: PeriodReport { query, height, units, lines, has_advances, gaps } })
    }

    /// Prefers the node with the longest chain, because others may lack the last blocks of a period that just ended.
    async fn node_for_report(&self, query: &ReportQuery, within: Duration) -> Result<NodeId, ClientError> {
        if !query.unsettled {
            self.nodes(within).await?;
            if let Some(longest) = self.learn_heights(within).await.longest() {
                return Ok(longest);
            }
        }
        self.own_site(within).await
    }
}
