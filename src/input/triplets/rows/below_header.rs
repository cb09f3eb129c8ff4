//! Reads a row whose header says which cell is which.

use std::borrow::Cow;

use super::EarlierRows;
use super::former::{Names, former_readings};
use super::transfer::TransferCells;
use crate::input::table::{Cell, Header, note_without_mark, without_mark};
use crate::input::triplets::columns::TransferColumnKind::{
    self, Amount, At, Currency, From, Note, Reference, Refund, To,
};
use crate::input::triplets::{TripletFault, TripletLine, shown};
use crate::ledger::Details;
use crate::types::{AccountList, NodeId, TransferId};

/// The cells of a row, by their columns.
struct Row<'a> {
    header: &'a Header<TransferColumnKind>,
    cells: &'a [Cell<'a>],
    /// The cell of each column that the header or the row lacks.
    empty: Cell<'a>,
}

impl EarlierRows {
    /// Reads a row below the present header. Returns `None` for a row without content.
    pub(super) fn read_below_header(&mut self, line: u64, text: &str) -> Result<Option<TripletLine>, TripletFault> {
        let Some(header) = &self.header else { return Ok(None) };
        let mut cells = header.cells(text).map_err(TripletFault::Form)?;
        if cells.iter().all(|cell| cell.text.is_empty()) {
            return Ok(None);
        }
        if let Some(index) = header.index_of(&cells)
            && header.position(Reference).is_none()
        {
            self.smallest_index = self.smallest_index.into_iter().chain([(index, line)]).min();
        }

        // The formats of a workbook change the stored values.
        let stored = if self.sheet.has_columns(line) { cells.clone() } else { Vec::new() };
        self.sheet.read_below(header, line, &mut cells).map_err(TripletFault::Form)?;
        let row = Row { header, cells: &cells, empty: Cell::default() };
        row.check_filled(text, self.options.lacks_amounts)?;

        let [from, to] = [row.text(From), row.text(To)]
            .map(|cell| if self.options.allows_lists { with_commas(cell) } else { cell.into() });
        let transfer = TransferCells { from: &from, to: &to, amount: row.cell(Amount), currency: row.text(Currency) };
        let mut transfer = transfer.read(line, &self.options, &mut self.amounts)?;

        // Only now is the row known to be no further header, whose titles would count as values of their columns.
        let metadata = self.metadata.read(line, header, &cells).map_err(TripletFault::Form)?;
        let refund_of = row.refund_of()?;
        self.references.add(line, row.cell(Reference)).map_err(TripletFault::Form)?;
        let details = Details::new(without_mark(row.text(Reference)), note_without_mark(row.text(Note)), refund_of);
        transfer.details = details.map(|details| Details { metadata, ..details });

        transfer.site = row.site()?;
        if !self.options.leaves_payers {
            move_payers(&mut transfer)?;
        }
        if self.sheet.is_workbook() {
            let today = names(|kind| row.text(kind));
            let as_stored = names(|kind| row.stored_text(kind, &stored));
            let as_shown = names(|kind| row.cell(kind).shown());
            transfer.former = former_readings(transfer.triplet, today, [as_stored, as_shown]);
        }
        Ok(Some(transfer))
    }
}

impl Row<'_> {
    fn cell(&self, kind: TransferColumnKind) -> &Cell<'_> {
        self.header.position(kind).and_then(|at| self.cells.get(at)).unwrap_or(&self.empty)
    }

    fn text(&self, kind: TransferColumnKind) -> &str {
        self.cell(kind).text.trim()
    }

    /// Returns the text of a cell before its format was applied, if `stored` has that cell.
    fn stored_text<'a>(&'a self, kind: TransferColumnKind, stored: &'a [Cell<'_>]) -> &'a str {
        self.header.position(kind).and_then(|at| stored.get(at)).map_or(self.text(kind), |cell| &cell.text)
    }

    /// Fails if a cell is empty that each transfer needs. `text` is the whole row.
    fn check_filled(&self, text: &str, lacks_amounts: bool) -> Result<(), TripletFault> {
        let amount = (!lacks_amounts).then_some((Amount, "amount"));
        let mut needed = [(From, "from"), (To, "to")].into_iter().chain(amount);
        let Some((_, name)) = needed.find(|(kind, _)| self.text(*kind).is_empty()) else { return Ok(()) };

        let row = shown(text.trim());
        Err(TripletFault::Form(format!(
            "{row:?} is not a transfer; its cell {name} is empty: fill it, or delete the row"
        )))
    }

    fn site(&self) -> Result<Option<NodeId>, TripletFault> {
        match self.text(At) {
            "" => Ok(None),
            site => Ok(Some(site.parse()?)),
        }
    }

    fn refund_of(&self) -> Result<Option<TransferId>, TripletFault> {
        let invalid = |error| TripletFault::Form(format!("the cell in the column \"for\" is invalid: {error}"));
        match self.text(Refund) {
            "" => Ok(None),
            id => id.parse::<TransferId>().map(Some).map_err(invalid),
        }
    }
}

fn names<'a>(text: impl Fn(TransferColumnKind) -> &'a str) -> Names<'a> {
    Names { from: text(From), to: text(To), reference: text(Reference) }
}

/// Replaces each payer by its part at the site in the column `at`, if that cell is filled.
fn move_payers(transfer: &mut TripletLine) -> Result<(), TripletFault> {
    let (Ok(details), Some(site)) = (&transfer.details, transfer.site) else { return Ok(()) };

    let payee = transfer.triplet.to;
    let part = |payer| details.payer_at(payer, payee, site).map_err(|error| TripletFault::Form(error.to_string()));
    if let Some([payers, _]) = transfer.lists.as_deref_mut() {
        let parts: Vec<_> = payers.iter().map(part).collect::<Result<_, _>>()?;
        *payers = AccountList::new(parts).map_err(|error| TripletFault::Form(error.to_string()))?;
    }
    transfer.triplet.from = part(transfer.triplet.from)?;
    Ok(())
}

/// Puts commas between the accounts of a list with spaces. Each must name its site, because `Ann Lee@A` is no list.
fn with_commas(cell: &str) -> Cow<'_, str> {
    let is_account = |name: &str| name.contains('@') && !name.contains(',');
    if cell.contains(' ') && cell.split_whitespace().all(is_account) {
        return cell.split_whitespace().collect::<Vec<_>>().join(",").into();
    }
    cell.into()
}
