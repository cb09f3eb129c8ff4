//! Reads the rows of a file of transfers, each by the header above it.

use super::columns::{LAYOUT, TransferColumnKind};
use super::{Triplet, TripletFault, read_without_header, shown};
use crate::cli::files::table::{
    Amounts, ColumnUses, Header, Identifiers, TableOptions, is_empty, note_without_mark, without_mark,
};
use crate::ledger::{Details, DetailsError};
use crate::types::{Amount, Unit};

/// A transfer and its details.
type Row = (Triplet, Result<Details, DetailsError>);

/// The facts about a file that its earlier rows have shown.
#[derive(Debug)]
pub(super) struct Table {
    pub(super) options: TableOptions,
    pub(super) header: Option<Header<TransferColumnKind>>,
    pub(super) columns: ColumnUses,
    pub(super) references: Identifiers,
    pub(super) amounts: Amounts,
}

impl Table {
    pub(super) fn new(options: TableOptions) -> Self {
        let (references, amounts) = (Identifiers::new("reference"), Amounts::new(&options));
        Self { options, header: None, columns: ColumnUses::default(), references, amounts }
    }

    /// Reads a row. Returns `None` for an empty row, a comment, or a header, which is kept for the rows below.
    pub(super) fn read_row(&mut self, line: u64, row: &str) -> Result<Option<Row>, TripletFault> {
        if is_empty(row) {
            return Ok(None);
        }
        if self.header.is_none() && self.hides_header(row) {
            return Err(TripletFault::Form("this header is a comment; delete the # before it".to_owned()));
        }
        let read = match self.header {
            Some(_) => self.read_below_header(line, row),
            None => read_without_header(row, &mut |unit, text| read_amount(&mut self.amounts, line, unit, (text, "")))
                .map(|triplet| triplet.map(|triplet| (triplet, Ok(Details::default())))),
        };
        // A header cannot be a transfer, because it has no amount. A file that was joined from others has several.
        read.or_else(|fault| match Header::read(row, &LAYOUT, &self.options) {
            Some(header) => {
                let header = header.map_err(|what| TripletFault::Form(what + advice_on_holds(row)))?;
                self.amounts.next_table(header.denomination()).map_err(TripletFault::Form)?;
                self.columns.add(&header);
                self.header = Some(header);
                Ok(None)
            }
            None if is_title(row) => Ok(None),
            None => Err(fault),
        })
    }

    /// Returns the first mistake that only the whole file shows, with its line.
    pub(super) fn end(&mut self) -> Option<(u64, String)> {
        let unnamed = self.options.check_without_header().err().filter(|_| self.header.is_none());
        unnamed.map(|what| (1, what)).or_else(|| self.amounts.end()).or_else(|| self.references.changed())
    }

    /// Returns true for a comment with a header whose columns have another order than rows without a header.
    fn hides_header(&self, row: &str) -> bool {
        let usual = [TransferColumnKind::From, TransferColumnKind::To, TransferColumnKind::Amount];
        let header = row.trim_start().strip_prefix('#').and_then(|names| Header::read(names, &LAYOUT, &self.options));
        matches!(header, Some(Ok(header)) if usual.map(|kind| header.position(kind)) != [Some(0), Some(1), Some(2)])
    }

    fn read_below_header(&mut self, line: u64, row: &str) -> Result<Option<Row>, TripletFault> {
        let Some(header) = &self.header else { return Ok(None) };
        let form = |what: String| TripletFault::Form(what);
        let cells = header.cells(row).map_err(form)?;
        if cells.iter().all(|cell| cell.text.is_empty()) {
            return Ok(None);
        }
        let text = |kind| header.position(kind).and_then(|at| cells.get(at)).map_or("", |cell| cell.text.trim());
        let needed = |kind, name: &str| match text(kind) {
            "" => {
                let row = shown(row.trim());
                Err(form(format!("{row:?} is not a transfer; its cell {name} is empty: fill it, or delete the row")))
            }
            text => Ok(text),
        };
        let (from, to) = (needed(TransferColumnKind::From, "from")?, needed(TransferColumnKind::To, "to")?);
        let (amount, currency) = (needed(TransferColumnKind::Amount, "amount")?, text(TransferColumnKind::Currency));
        let triplet = Triplet::read([from, to, amount], &mut |unit, text| {
            read_amount(&mut self.amounts, line, unit, (text, currency))
        })?;
        let refund_of = match text(TransferColumnKind::Refund) {
            "" => None,
            id => {
                Some(id.parse().map_err(|error| form(format!("the cell in the column \"for\" is invalid: {error}")))?)
            }
        };
        let reference = text(TransferColumnKind::Reference);
        self.references.add(line, reference).map_err(form)?;
        let details =
            Details::new(without_mark(reference), note_without_mark(text(TransferColumnKind::Note)), refund_of);
        match (text(TransferColumnKind::At), &details) {
            ("", _) | (_, Err(_)) => Ok(Some((triplet, details))),
            (_, Ok(Details { reference: Some(_), .. })) => Err(form(
                "in a file, the account's own node pays a reference; leave out the reference, or the site".to_owned(),
            )),
            (site, Ok(parsed)) => {
                let from = parsed
                    .payer_at(triplet.from, triplet.to, site.parse()?)
                    .map_err(|error| form(error.to_string()))?;
                Ok(Some((Triplet { from, ..triplet }, details)))
            }
        }
    }
}

/// Reads the amount of a row, whose currency may be empty.
fn read_amount(
    amounts: &mut Amounts,
    line: u64,
    unit: Unit,
    (text, currency): (&str, &str),
) -> Result<Amount, TripletFault> {
    if unit.is_none() && !currency.is_empty() {
        let what = "this row names a currency, and the bank has no unit; give it one first, or leave the column out \
                    with --ignore-column if the amounts count the smallest unit";
        return Err(TripletFault::Form(what.to_owned()));
    }
    amounts.check_unit(unit, currency).map_err(TripletFault::Form)?;
    Ok(amounts.read(line, unit, text)?)
}

/// Returns true for a title that may stand above a column of triplets.
fn is_title(row: &str) -> bool {
    let title = row.trim_matches(|c: char| c.is_whitespace() || matches!(c, ',' | ';' | '"')).to_lowercase();
    matches!(title.as_str(), "transfers" | "transfer" | "triplets" | "triplet")
}

/// Returns advice for a header with a column such as `until`. If a user only deleted that column, money that should be
/// held would be paid at once.
fn advice_on_holds(header: &str) -> &'static str {
    let is_held = header.to_lowercase().contains("until");
    if is_held { "; each line is paid at once, and money is held with paxbank hold" } else { "" }
}
