//! Reports, turnover and journals.
//!
//! - [`report`] follows the entries of each account through a period, and passes most of them in [`spans`]. [`idle`] has
//!   the accounts without such entries.
//! - [`summary`] adds up each stretch of the file once, and [`turnover`] answers from these summaries.
//! - [`journal`] lists the movements of a period in the order of time.
//!
//! These questions may take long, so they are a [`Scan`]: it works for a short turn, and then queues again behind the
//! look-ups of payments.

mod entries;
mod idle;
mod journal;
mod report;
mod row;
mod spans;
mod summary;
#[cfg(test)]
mod tests;
mod turnover;

use std::io;
use std::ops::ControlFlow;

pub(crate) use self::idle::IdleAccounts;
use self::journal::JournalScan;
use self::report::ReportScan;
pub(super) use self::row::SumsRow;
pub(super) use self::summary::Summaries;
use self::turnover::TurnoverScan;
use super::book::ChainIndex;
use super::names::ReadAccess;
use super::row::Row;
use crate::types::{Height, UnitTable};
use crate::wire::client::{Failure, FailureCode, JournalCall, ReplyBody, ReportCall, ReportCursor, TurnoverQuery};

/// A question that is answered in turns.
pub(crate) struct Scan {
    work: Work,
    /// The position and the content of the last row at the first turn. It is a seal, whose checksum identifies the
    /// file.
    seal: Option<(u64, Row)>,
}

enum Work {
    Report(Box<ReportScan>),
    Turnover(Box<TurnoverScan>),
    Journal(Box<JournalScan>),
}

/// The result of a turn: the answer, or the scan for the next turn.
pub(crate) type ScanTurn = ControlFlow<ReplyBody, Scan>;

impl Scan {
    /// Creates the scan for the page of a report that begins at `cursor`.
    pub(crate) fn report(
        call: ReportCall,
        cursor: ReportCursor,
        idle: IdleAccounts,
        access: Box<dyn ReadAccess>,
    ) -> Self {
        Self { work: Work::Report(Box::new(ReportScan::new(call, cursor, idle, access))), seal: None }
    }

    /// Creates the scan for a valid query.
    pub(crate) fn turnover(query: TurnoverQuery, units: UnitTable, access: Box<dyn ReadAccess>) -> Self {
        Self { work: Work::Turnover(Box::new(TurnoverScan::new(query, units, access))), seal: None }
    }

    /// Creates the scan for a page of the journal at `height`.
    pub(crate) fn journal(call: JournalCall, height: Height) -> Self {
        Self { work: Work::Journal(Box::new(JournalScan::new(call, height))), seal: None }
    }

    pub(super) fn take_turn(mut self, index: &mut ChainIndex) -> io::Result<ScanTurn> {
        let Some((position, seal)) = self.seal else { return self.begin(index) };
        // A file that was built again has its rows at other positions.
        if position >= index.rows.len() || index.row_at(position)? != seal {
            let message = "the index was rebuilt. Try again".to_owned();
            return Ok(ControlFlow::Break(ReplyBody::Failed(Failure::new(FailureCode::NotReady, message))));
        }
        let answer = match &mut self.work {
            Work::Report(scan) => scan.advance(index)?.map(ReplyBody::Report),
            Work::Turnover(scan) => scan.advance(index)?.map(ReplyBody::Turnover),
            Work::Journal(scan) => scan.advance(index)?.map(ReplyBody::Journal),
        };
        Ok(answer.map_or(ControlFlow::Continue(self), ControlFlow::Break))
    }

    fn begin(mut self, index: &mut ChainIndex) -> io::Result<ScanTurn> {
        if index.lacks_summary()? {
            // Each batch of blocks adds one summary. An empty batch does so too, and adds nothing else.
            index.add(&[])?;
            return Ok(ControlFlow::Continue(self));
        }
        let last = index.rows.len() - 1;
        self.seal = Some((last, index.row_at(last)?));
        match &mut self.work {
            Work::Report(scan) => scan.begin(index)?,
            Work::Turnover(scan) => scan.begin(index)?,
            Work::Journal(scan) => scan.begin(index)?,
        }
        Ok(ControlFlow::Continue(self))
    }
}

fn unreadable() -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, "a row of the index cannot be read")
}
