//! Reads a row that has no header above it. Its cells are FROM, TO and AMOUNT, in this order.

use super::EarlierRows;
use super::former::{Names, former_readings};
use super::transfer::{TransferCells, read_amount};
use crate::input::table::{Cell, CellRole, Separator, cells, is_empty, without_margins};
use crate::input::triplets::{TripletFault, TripletLine, read_without_header, shown};

impl EarlierRows {
    /// Reads a row in the first form that fits: the cells of a sheet, a plain triplet, or a text with a list of payers.
    /// Returns `None` for a row without content.
    pub(super) fn read_positional(&mut self, line: u64, row: &str) -> Result<Option<TripletLine>, TripletFault> {
        if let Some(stored) = self.cells_in_sheet(line, row) {
            return self.read_in_sheet(line, &stored).map(Some);
        }
        if self.options.lacks_amounts {
            return self.read_other_text(line, row, || no_pair(row));
        }

        let amounts = &mut self.amounts;
        let mut amount = |unit, text: &str| read_amount(amounts, line, unit, &Cell::plain(text), "");
        match read_without_header(row, &self.options, &mut amount) {
            Ok(triplet) => Ok(triplet.map(|triplet| TripletLine::new(line, triplet))),
            Err(fault) => self.read_other_text(line, row, || fault),
        }
    }

    fn roles(&self) -> &'static [CellRole] {
        match self.options.lacks_amounts {
            true => &[CellRole::Identifier, CellRole::Identifier],
            false => &[CellRole::Identifier, CellRole::Identifier, CellRole::Amount],
        }
    }

    /// Returns the stored cells of a row of a sheet, if it has a cell for each part of a transfer.
    fn cells_in_sheet<'a>(&self, line: u64, row: &'a str) -> Option<Vec<Cell<'a>>> {
        if !self.sheet.has_columns(line) {
            return None;
        }
        let stored = cells(row, Separator::of(row), |_| false).ok()?;
        let first = stored.iter().find(|cell| !cell.text.is_empty())?;
        let is_transfer = without_margins(&stored).len() == self.roles().len() && !first.text.starts_with(['(', '#']);
        is_transfer.then_some(stored)
    }

    fn read_in_sheet(&mut self, line: u64, stored: &[Cell<'_>]) -> Result<TripletLine, TripletFault> {
        let roles = self.roles();
        let mut seen = stored.to_vec();
        self.sheet.read_in_order(roles, line, &mut seen).map_err(TripletFault::Form)?;

        let margin = stored.iter().take_while(|cell| cell.text.is_empty()).count();
        let stored = &stored[margin..];
        let seen = &seen[margin..];
        let today = Names { from: &seen[0].text, to: &seen[1].text, reference: "" };
        let amount = seen.get(2).cloned().unwrap_or_default();
        let cells = TransferCells { from: today.from, to: today.to, amount: &amount, currency: "" };
        let transfer = cells.read(line, &self.options, &mut self.amounts)?;

        let as_stored = Names { from: &stored[0].text, to: &stored[1].text, reference: "" };
        let as_shown = Names { from: seen[0].shown(), to: seen[1].shown(), reference: "" };
        Ok(TripletLine { former: former_readings(transfer.triplet, today, [as_stored, as_shown]), ..transfer })
    }

    /// Reads a text that has a list of payers, or no amount. Fails with `fault` if it has another form.
    fn read_other_text(
        &mut self,
        line: u64,
        row: &str,
        fault: impl FnOnce() -> TripletFault,
    ) -> Result<Option<TripletLine>, TripletFault> {
        let content = row.split('#').next().unwrap_or_default().trim();
        if is_empty(content) {
            // A row that begins with the error of a formula is no comment.
            let is_comment = cells(row, Separator::of(row), |_| false).is_ok();
            return if is_comment { Ok(None) } else { Err(fault()) };
        }

        let content = content.strip_prefix('(').and_then(|inner| inner.strip_suffix(')')).unwrap_or(content);
        for separator in [Separator::Blanks, Separator::of(content)] {
            let Ok(cells) = cells(content, separator, |_| false) else { continue };
            let Some([from, to, amount]) = self.fields_of_transfer(without_margins(&cells)) else { continue };
            let cells = TransferCells { from, to, amount: &Cell::plain(amount), currency: "" };
            return cells.read(line, &self.options, &mut self.amounts).map(Some);
        }
        Err(fault())
    }

    /// Returns the payers, the payee and the amount, if a separator has split a text into these.
    fn fields_of_transfer<'a>(&self, cells: &'a [Cell<'_>]) -> Option<[&'a str; 3]> {
        let options = &self.options;
        let texts: Vec<&str> = cells.iter().map(|cell| &*cell.text).collect();
        let [from, to, amount] = match texts[..] {
            [from, to] if options.lacks_amounts => [from, to, ""],
            [from, to, amount] if options.allows_lists && !options.lacks_amounts && from.contains(',') => {
                [from, to, amount]
            }
            _ => return None,
        };

        // In `A, B, 4` and `A,B 4`, commas separate cells.
        let are_payers = !from.is_empty() && !from.ends_with(',') && !from.contains(char::is_whitespace);
        let is_payee = !to.is_empty() && !to.contains([',', ' ']);
        (are_payers && is_payee).then_some([from, to, amount])
    }
}

/// Returns the error for a row that is not just two accounts, in a file whose amounts a flag replaces.
pub(super) fn no_pair(row: &str) -> TripletFault {
    TripletFault::Form(format!(
        "{:?} is not FROM and TO; with --all or --fill-to TOTAL, a line has no amount",
        shown(row.trim())
    ))
}
