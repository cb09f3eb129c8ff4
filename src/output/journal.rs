//! The double-entry journal of a period: opening balances, an entry for each movement, and closing balances.
//!
//! - [`Journal`] returns the [`Record`]s in batches. It keeps two balances for each account, and one page of movements.
//! - [`chart`] names the accounts, and [`summary`] adds up the movements of each day.
//! - [`JournalWriter`] writes records as CSV, or for [`hledger`] or [`beancount`].
//!
//! The bank owes each balance to its holder, so all its accounts are liabilities. A payment debits the payer and credits
//! the payee, as in a report. Debits are positive and credits negative, as in both tools.

mod beancount;
mod chart;
mod hledger;
mod summary;
mod writer;

use std::collections::BTreeMap;
use std::ops::Range;
use std::time::Duration;

use jiff::Timestamp;
use jiff::civil::{Date, DateTime};
use jiff::tz::TimeZone;

pub(crate) use self::chart::Prefix;
use self::chart::{Chart, JournalAccount};
use self::summary::DaySummary;
pub(crate) use self::writer::{JournalFormat, JournalWriter};
use crate::client::{Client, ClientError, Coverage, Metadata, MovementPages};
use crate::types::{Unit, UnitTable};
use crate::wire::client::{Movement, ReportPage};
use crate::wire::offload::offload;

/// Number of opening or closing balances in one record.
const BALANCES_PER_RECORD: usize = 1_000;

/// The latest time that gets its own date, 9999-12-01. Beancount needs the day after the period to be a date, too.
const LATEST_MS: u64 = 253_399_622_400_000;

/// A request for a journal.
pub(crate) struct JournalQuery {
    pub(crate) period_ms: Range<u64>,
    /// The time zone of the dates.
    pub(crate) zone: TimeZone,
    /// `Some` for a summary, with the prefixes that the user has named.
    pub(crate) summary: Option<Vec<Prefix>>,
}

/// A part of a journal.
#[expect(clippy::large_enum_variant, reason = "nearly all records are entries")]
pub(crate) enum Record {
    Entry(JournalEntry),
    /// The balances of some accounts at the end of the period's last day.
    Closing(Date, Vec<Posting>),
}

impl Record {
    pub(crate) fn postings(&self) -> &[Posting] {
        match self {
            Self::Entry(JournalEntry { postings, .. }) | Self::Closing(_, postings) => postings,
        }
    }
}

/// Postings that add up to 0 in each unit.
pub(crate) struct JournalEntry {
    pub(crate) date: Date,
    /// `opening`, or the kind of the movements.
    pub(crate) kind: &'static str,
    pub(crate) postings: Vec<Posting>,
    /// `None` for opening balances and in a summary.
    pub(crate) source: Option<EntrySource>,
}

/// The movement that an entry records.
pub(crate) struct EntrySource {
    /// The local time of the movement.
    time: DateTime,
    pub(crate) movement: Movement,
    pub(crate) metadata: Metadata,
}

/// A debit, or a credit if the amount is negative.
pub(crate) struct Posting {
    pub(crate) account: JournalAccount,
    pub(crate) unit: Unit,
    pub(crate) amount: i128,
}

/// The balances of an account before and after the period, with the signs of postings.
#[derive(Default)]
struct Balances {
    opening: i128,
    closing: i128,
}

/// The balances of all accounts of a journal, as far as they were read.
struct BalanceTally {
    chart: Chart,
    units: UnitTable,
    by_account: BTreeMap<(JournalAccount, Unit), Balances>,
}

impl BalanceTally {
    fn add_page(&mut self, page: &ReportPage) {
        for (account, sums) in &page.lines {
            let balances =
                self.by_account.entry((self.chart.account_of(*account), self.units.of(*account))).or_default();
            balances.opening -= sums.before;
            balances.closing -= sums.after();
        }
    }
}

/// The next part of a journal. Opening and closing balances continue at an index of [`Journal::balances`].
enum Stage {
    Opening(usize),
    Movements,
    Closing(usize),
}

/// A journal that is being read from a node.
pub(crate) struct Journal {
    pages: MovementPages,
    chart: Chart,
    zone: TimeZone,
    balances: Vec<((JournalAccount, Unit), Balances)>,
    summary: Option<DaySummary>,
    stage: Stage,
}

impl Journal {
    /// Reads the balances. They come from the node's report, so the closing balances are an independent check of the
    /// movements.
    pub(crate) async fn open(client: &Client, query: JournalQuery, page_within: Duration) -> Result<Self, ClientError> {
        let pages = client.movements(query.period_ms, page_within).await?;
        let summary = query.summary.is_some().then(DaySummary::default);
        let chart = Chart::new(query.summary);

        let tally = BalanceTally { chart, units: pages.units.clone(), by_account: BTreeMap::new() };
        let BalanceTally { chart, by_account, .. } = pages.fold_report(client, tally, BalanceTally::add_page).await?;
        let balances: Vec<_> = offload(by_account.len(), move || by_account.into_iter().collect()).await;

        Ok(Self { pages, chart, zone: query.zone, balances, summary, stage: Stage::Opening(0) })
    }

    pub(crate) fn coverage(&self) -> &Coverage {
        &self.pages.coverage
    }

    pub(crate) fn coverage_mut(&mut self) -> &mut Coverage {
        &mut self.pages.coverage
    }

    /// Returns the next records, which may be none, or `None` at the end of the journal.
    pub(crate) async fn next(&mut self, client: &Client) -> Result<Option<Vec<Record>>, ClientError> {
        let entries = match self.stage {
            Stage::Opening(first) => {
                let next = first + BALANCES_PER_RECORD;
                self.stage = if next < self.balances.len() { Stage::Opening(next) } else { Stage::Movements };
                self.opening_entry(first).into_iter().collect()
            }
            Stage::Movements => match self.pages.next(client).await? {
                Some(movements) => self.entries_of(movements),
                None => {
                    self.stage = Stage::Closing(0);
                    self.summary.as_mut().map_or_default(DaySummary::finish)
                }
            },
            Stage::Closing(first) if first < self.balances.len() => {
                self.stage = Stage::Closing(first + BALANCES_PER_RECORD);
                let postings = self.balances_from(first, |balances| balances.closing).collect();
                return Ok(Some(vec![Record::Closing(self.last_time().date(), postings)]));
            }
            Stage::Closing(_) => {
                let balances = std::mem::take(&mut self.balances);
                offload(balances.len(), move || drop(balances)).await;
                return Ok(None);
            }
        };
        Ok(Some(entries.into_iter().map(Record::Entry).collect()))
    }

    /// Returns one of the two balances of each account in the record that begins at `first`.
    fn balances_from(&self, first: usize, pick: fn(&Balances) -> i128) -> impl Iterator<Item = Posting> {
        self.balances[first..].iter().take(BALANCES_PER_RECORD).map(move |((account, unit), balances)| Posting {
            account: account.clone(),
            unit: *unit,
            amount: pick(balances),
        })
    }

    fn opening_entry(&self, first: usize) -> Option<JournalEntry> {
        let mut postings: Vec<_> = self.balances_from(first, |balances| balances.opening).collect();
        for unit in self.pages.units.iter() {
            let total: i128 = postings.iter().filter(|one| one.unit == unit).map(|one| one.amount).sum();
            postings.push(Posting { account: JournalAccount::OpeningBalances, unit, amount: -total });
        }
        postings.retain(|posting| posting.amount != 0);
        let date = self.first_time().date();
        (!postings.is_empty()).then_some(JournalEntry { date, kind: "opening", postings, source: None })
    }

    /// Returns an entry for each movement. A summary returns the entries of the days that these movements complete.
    fn entries_of(&mut self, movements: Vec<(Movement, Metadata)>) -> Vec<JournalEntry> {
        let mut entries = Vec::new();
        for (movement, metadata) in movements {
            let time = self.local_time(movement.time_ms);
            let unit = self.pages.units.of(movement.to);
            let amount = i128::from(movement.amount.units());
            let payer = movement.from.map_or(JournalAccount::NewMoney, |payer| self.chart.account_of(payer));
            let postings = vec![
                Posting { account: payer, unit, amount },
                Posting { account: self.chart.account_of(movement.to), unit, amount: -amount },
            ];
            match &mut self.summary {
                Some(summary) => entries.extend(summary.add(time.date(), movement.kind, postings)),
                None => {
                    let kind = movement.kind.name();
                    let source = Some(EntrySource { time, movement, metadata });
                    entries.push(JournalEntry { date: time.date(), kind, postings, source });
                }
            }
        }
        entries
    }

    fn first_time(&self) -> DateTime {
        self.local_time(self.coverage().period_ms.start)
    }

    /// Returns the last millisecond of the period.
    fn last_time(&self) -> DateTime {
        self.local_time(self.coverage().period_ms.end.saturating_sub(1)).max(self.first_time())
    }

    fn local_time(&self, unix_ms: u64) -> DateTime {
        let time = Timestamp::from_millisecond(unix_ms.min(LATEST_MS).cast_signed());
        self.zone.to_datetime(time.expect("a time before the year 10000 is valid"))
    }
}
