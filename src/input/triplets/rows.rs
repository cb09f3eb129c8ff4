//! Decides what each row of a file of transfers is: a transfer, a header, a totals row, a title, or nothing.
//!
//! A *triplet* is the payer, the payee and the amount of a row. A cell may also have a *list* of accounts, such as
//! several payers. With `--all` or `--fill-to TOTAL`, rows have no amount.
//!
//! - `below_header` and `without_header` find the cells of a transfer, and `transfer` converts them
//! - `former` adds the transfers that earlier releases made of the same row

mod below_header;
mod former;
mod transfer;
mod without_header;

use self::without_header::no_pair;
use super::columns::{LAYOUT, TransferColumnKind, WITHOUT_AMOUNTS};
use super::metadata::MetadataValues;
use super::{TripletFault, TripletLine};
use crate::input::table::{
    Amounts, ColumnUses, Header, Identifiers, Layout, SheetReader, SkippedRows, TableOptions, Totals, TotalsCandidate,
    is_empty, is_margin, names_account,
};
use crate::types::{AccountId, Unit};

/// A column without a title may have invoice numbers if all its numbers are at least this large.
const INVOICE_NUMBER_MIN: u32 = 1_000;

/// The facts about a file that its earlier rows have shown.
#[derive(Debug)]
pub(super) struct EarlierRows {
    pub(super) options: TableOptions,
    pub(super) header: Option<Header<TransferColumnKind>>,
    pub(super) columns: ColumnUses,
    pub(super) references: Identifiers,
    pub(super) amounts: Amounts,
    pub(super) sheet: SheetReader,
    pub(super) skipped: SkippedRows,
    totals: Totals,
    metadata: MetadataValues,
    /// The smallest number in the index column of a table without references, and its line.
    smallest_index: Option<(u32, u64)>,
}

impl EarlierRows {
    pub(super) fn new(options: TableOptions) -> Self {
        Self {
            header: None,
            columns: ColumnUses::default(),
            references: Identifiers::new("reference"),
            amounts: Amounts::new(&options),
            sheet: SheetReader::new(&options),
            skipped: SkippedRows::default(),
            totals: Totals::new(&LAYOUT, &options),
            metadata: MetadataValues::default(),
            smallest_index: None,
            options,
        }
    }

    /// Reads a row. Returns `None` for an empty row, a comment, a totals row, or a header, which is kept for the rows
    /// below.
    pub(super) fn read_row(&mut self, line: u64, row: &str) -> Result<Option<TripletLine>, TripletFault> {
        if is_empty(row) {
            return Ok(None);
        }
        if self.header.is_none() && self.hides_header(row) {
            return Err(TripletFault::Form("this header is a comment; delete the # before it".to_owned()));
        }
        if self.skip_total(line, row).map_err(TripletFault::Form)? {
            return Ok(None);
        }

        // The row is read as a transfer first, and as a header only if that fails. A file that was joined from others
        // has several headers.
        let fault = match self.read_transfer(line, row) {
            Ok(transfer) => return Ok(transfer),
            Err(fault) => fault,
        };
        match Header::read(row, self.layout(), &self.options) {
            Some(Ok(header)) => self.begin_table(header)?,
            Some(Err(what)) => return Err(TripletFault::Form(what + advice_on_holds(row))),
            None if is_title(row) => {}
            None => return Err(fault),
        }
        Ok(None)
    }

    /// Reads a row as a transfer, and adds it to the totals. Returns `None` for a row without content.
    fn read_transfer(&mut self, line: u64, row: &str) -> Result<Option<TripletLine>, TripletFault> {
        // A header fails as a transfer because it has no amount. Without amounts, its titles could pass as accounts.
        if self.options.lacks_amounts && Header::read(row, self.layout(), &self.options).is_some() {
            return Err(no_pair(row));
        }

        let mut transfer = match self.header {
            Some(_) => self.read_below_header(line, row)?,
            None => self.read_positional(line, row)?,
        };
        if let Some(TripletLine { triplet, former, is_in_parentheses, .. }) = &mut transfer {
            let content = row.trim_start_matches(|c| is_margin(c) || c == '"');
            *is_in_parentheses = self.header.is_none() && content.starts_with('(');

            // Earlier releases had no `--home`, so they cannot have paid an account that was written without its site.
            if self.options.payments_home.is_some() {
                let has_site = |account: AccountId| self.options.nodes.contains(&account.home());
                former.retain(|(reading, _)| has_site(reading.from) && has_site(reading.to));
            }

            self.totals.add(line, row, Unit::of(triplet.from), triplet.amount);
            self.sheet.add_row(line);
        }
        Ok(transfer)
    }

    /// Ends the present table, and keeps the header for the rows below it.
    fn begin_table(&mut self, header: Header<TransferColumnKind>) -> Result<(), TripletFault> {
        self.amounts.next_table(header.denomination()).map_err(TripletFault::Form)?;
        self.totals.next_table();
        self.metadata.end_table();
        self.columns.add(&header);
        self.header = Some(header);
        Ok(())
    }

    /// Returns true for a totals row.
    fn skip_total(&mut self, line: u64, text: &str) -> Result<bool, String> {
        // The fast path: most rows begin with their payer, and only a workbook has formulas.
        let first = text.split(is_margin).next().unwrap_or_default();
        let is_payment = first.starts_with('(') || names_account(first, &self.options.nodes);
        if self.options.lacks_amounts || is_payment && !self.sheet.is_workbook() {
            return Ok(false);
        }
        let row = TotalsCandidate {
            line,
            text,
            header: self.header.as_ref(),
            amounts: &self.amounts,
            sheet: &self.sheet,
            may_be_total: &|name, _, _| name.contains(' ') && !name.contains('@'),
        };
        self.totals.skip(&row, &mut self.skipped)
    }

    /// Returns the first mistake that only the whole file shows, with its line.
    pub(super) fn end(&mut self) -> Option<(u64, String)> {
        if self.header.is_none()
            && let Err(what) = self.options.check_without_header()
        {
            return Some((1, what));
        }
        if let Some((index, line)) = self.smallest_index.filter(|(index, _)| *index >= INVOICE_NUMBER_MIN) {
            let what = format!(
                "the header names no column for {index}, which may be the number of a row or of an invoice. Give that \
                 column the title reference, or comment to leave it out"
            );
            return Some((line, what));
        }
        let mistake = self.amounts.end().or_else(|| self.references.changed()).or_else(|| self.metadata.end_table());
        mistake.or_else(|| self.totals.end(&self.amounts))
    }

    pub(super) fn layout(&self) -> &'static Layout<TransferColumnKind> {
        if self.options.lacks_amounts { &WITHOUT_AMOUNTS } else { &LAYOUT }
    }

    /// Returns true for a comment with a header whose columns have another order than rows without a header.
    fn hides_header(&self, row: &str) -> bool {
        let usual = [TransferColumnKind::From, TransferColumnKind::To, TransferColumnKind::Amount];
        let names = row.trim_start().strip_prefix('#');
        let Some(Ok(header)) = names.and_then(|names| Header::read(names, self.layout(), &self.options)) else {
            return false;
        };
        usual.into_iter().enumerate().any(|(usual, kind)| header.position(kind).is_some_and(|at| at != usual))
    }
}

/// Returns true for a title that may stand above a column of triplets.
fn is_title(row: &str) -> bool {
    let title = row.trim_matches(|c| is_margin(c) || c == '"').to_lowercase();
    matches!(title.as_str(), "transfers" | "transfer" | "triplets" | "triplet")
}

/// Returns advice for a header with a column such as `until`. If a user only deleted that column, money that should be
/// held would be paid at once.
fn advice_on_holds(header: &str) -> &'static str {
    let is_held = header.to_lowercase().contains("until");
    if is_held { "; each line is paid at once, and money is held with paxbank hold" } else { "" }
}
