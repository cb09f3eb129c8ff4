//! Reads the rows of a file of transfers, each by the header above it.
//!
//! A *triplet* is the payer, the payee and the amount of a row. A cell may also have a *list* of accounts, such as
//! several payers. With `--all` or `--fill-to TOTAL`, rows have no amount.

use std::borrow::Cow;

use super::columns::{LAYOUT, TransferColumnKind, WITHOUT_AMOUNTS};
use super::metadata::MetadataValues;
use super::{Triplet, TripletFault, TripletLine, read_without_header, shown};
use crate::input::table::{
    Amounts, Cell, CellRole, ColumnUses, Header, Identifiers, Layout, Separator, SheetReader, SkippedRows,
    TableOptions, Totals, TotalsCandidate, cells, is_empty, names_account, note_without_mark, without_margins,
    without_mark,
};
use crate::ledger::Details;
use crate::types::{AccountList, Amount, ListError, Unit};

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

        let layout = self.layout();
        // The row is read as a transfer first, and as a header only if that fails.
        let read = match self.header {
            // Without an amount, the titles of a header could be the names of accounts.
            _ if self.options.lacks_amounts && Header::read(row, layout, &self.options).is_some() => Err(no_pair(row)),
            Some(_) => self.read_below_header(line, row),
            None => self.read_in_sheet(line, row).unwrap_or_else(|| self.read_in_text(line, row)),
        };
        if let Ok(Some(TripletLine { triplet, .. })) = &read {
            self.totals.add(line, row, Unit::of(triplet.from), triplet.amount);
            self.sheet.add_row(line);
        }

        // A header cannot be a transfer, because it has no amount. A file that was joined from others has several.
        read.or_else(|fault| match Header::read(row, layout, &self.options) {
            Some(header) => {
                let header = header.map_err(|what| TripletFault::Form(what + advice_on_holds(row)))?;
                self.amounts.next_table(header.denomination()).map_err(TripletFault::Form)?;
                self.totals.next_table();
                self.metadata.end_table();
                self.columns.add(&header);
                self.header = Some(header);
                Ok(None)
            }
            None if is_title(row) => Ok(None),
            None => Err(fault),
        })
    }

    /// Returns true for a totals row.
    fn skip_total(&mut self, line: u64, text: &str) -> Result<bool, String> {
        // The fast path: most rows begin with their payer, and only a workbook has formulas.
        let first = text.split([',', ';', '\t', ' ']).next().unwrap_or_default();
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

    /// Reads the row of a sheet without a header. Returns `None` unless it has a cell for each part of a transfer.
    fn read_in_sheet(&mut self, line: u64, row: &str) -> Option<Result<Option<TripletLine>, TripletFault>> {
        let roles = [CellRole::Identifier, CellRole::Identifier, CellRole::Amount];
        let roles = &roles[..if self.options.lacks_amounts { 2 } else { 3 }];
        let stored = self.sheet.has_columns(line).then(|| cells(row, Separator::of(row), |_| false).ok())??;
        let first = stored.iter().position(|cell| !cell.text.is_empty())?;
        if without_margins(&stored).len() != roles.len() || stored[first].text.starts_with(['(', '#']) {
            return None;
        }
        let mut seen = stored.clone();
        let read = self.sheet.read_in_order(roles, line, &mut seen).map_err(TripletFault::Form).and_then(|()| {
            let [stored_names, names] = [&stored, &seen].map(|cells| [&*cells[first].text, &cells[first + 1].text, ""]);
            let amount = seen.get(first + 2).cloned().unwrap_or_default();
            let transfer = self.read_transfer(line, [names[0], names[1]], &amount, "")?;
            let shown_names = [seen[first].shown(), seen[first + 1].shown(), ""];
            let former = former_readings(transfer.triplet, [stored_names, shown_names], names);
            Ok(Some(TripletLine { former, ..transfer }))
        });
        Some(read)
    }

    /// Reads a line without a header.
    fn read_in_text(&mut self, line: u64, row: &str) -> Result<Option<TripletLine>, TripletFault> {
        if self.options.lacks_amounts {
            return self.read_lists(line, row).unwrap_or_else(|| Err(no_pair(row)));
        }
        read_without_header(row, &mut |unit, text| read_amount(&mut self.amounts, line, unit, &Cell::plain(text), ""))
            .map(|triplet| triplet.map(|triplet| TripletLine::new(line, triplet)))
            .or_else(|fault| self.read_lists(line, row).unwrap_or(Err(fault)))
    }

    /// Reads a row without a header that has a list of payers, or no amount. Returns `None` if it has another form.
    fn read_lists(&mut self, line: u64, row: &str) -> Option<Result<Option<TripletLine>, TripletFault>> {
        let content = row.split('#').next().unwrap_or_default().trim();
        if is_empty(content) {
            // A row that begins with the error of a formula is no comment.
            return cells(row, Separator::of(row), |_| false).is_ok().then_some(Ok(None));
        }
        let content = content.strip_prefix('(').and_then(|inner| inner.strip_suffix(')')).unwrap_or(content);
        let is_name = |text: &str| !text.is_empty() && !text.ends_with(',');
        [Separator::Blanks, Separator::of(content)].into_iter().find_map(|separator| {
            let cells = cells(content, separator, |_| false).ok()?;
            let texts: Vec<_> = without_margins(&cells).iter().map(|cell| &*cell.text).collect();
            let [from, to, amount] = match texts[..] {
                [from, to] if self.options.lacks_amounts => [from, to, ""],
                [from, to, amount]
                    if self.options.allows_lists && !self.options.lacks_amounts && from.contains(',') =>
                {
                    [from, to, amount]
                }
                _ => return None,
            };
            // In `A, B, 4` and `A,B 4`, commas separate cells.
            let is_row = is_name(from)
                && is_name(to)
                && !to.contains(',')
                && !from.contains(char::is_whitespace)
                && !to.contains(' ');
            is_row.then(|| self.read_transfer(line, [from, to], &Cell::plain(amount), "").map(Some))
        })
    }

    /// Reads the cells of a transfer. The triplet has the first account of each list, and 0 for a missing amount.
    fn read_transfer(
        &mut self,
        line: u64,
        [from, to]: [&str; 2],
        amount: &Cell<'_>,
        currency: &str,
    ) -> Result<TripletLine, TripletFault> {
        let has_lists = self.options.allows_lists && (from.contains(',') || to.contains(','));
        let names =
            [from, to].map(|list| if has_lists { list.split(',').next().unwrap_or_default().trim() } else { list });
        let triplet =
            Triplet::read([names[0], names[1], &amount.text], &mut |unit, _| match self.options.lacks_amounts {
                true => Ok(Amount::ZERO),
                false => read_amount(&mut self.amounts, line, unit, amount, currency),
            })?;
        let list = |text: &str| {
            let list: Result<AccountList, _> = text.trim_start_matches('\'').parse();
            list.map_err(|error: ListError| TripletFault::Form(error.to_string()))
        };
        let lists = if has_lists { Some([list(from)?, list(to)?].into()) } else { None };
        Ok(TripletLine { lists, ..TripletLine::new(line, triplet) })
    }

    fn read_below_header(&mut self, line: u64, row: &str) -> Result<Option<TripletLine>, TripletFault> {
        let Some(header) = &self.header else { return Ok(None) };
        let form = |what: String| TripletFault::Form(what);
        let mut cells = header.cells(row).map_err(form)?;
        if cells.iter().all(|cell| cell.text.is_empty()) {
            return Ok(None);
        }
        if let Some(index) = header.index_of(&cells)
            && header.position(TransferColumnKind::Reference).is_none()
        {
            self.smallest_index = self.smallest_index.into_iter().chain([(index, line)]).min();
        }

        let stored = if self.sheet.has_columns(line) { cells.clone() } else { Vec::new() };
        self.sheet.read_below(header, line, &mut cells).map_err(form)?;
        let empty = Cell::default();
        let cell = |kind| header.position(kind).and_then(|at| cells.get(at)).unwrap_or(&empty);
        let text = |kind| cell(kind).text.trim();
        let identifiers = [TransferColumnKind::From, TransferColumnKind::To, TransferColumnKind::Reference];
        let former_names = self.sheet.is_workbook().then(|| {
            let stored_names = identifiers
                .map(|kind| header.position(kind).and_then(|at| stored.get(at)).map_or(text(kind), |cell| &cell.text));
            [stored_names, identifiers.map(|kind| cell(kind).shown())]
        });
        let needed = |kind, name: &str| match text(kind) {
            "" => {
                let row = shown(row.trim());
                Err(form(format!("{row:?} is not a transfer; its cell {name} is empty: fill it, or delete the row")))
            }
            text => Ok(text),
        };
        let from = needed(TransferColumnKind::From, "from")?;
        let to = needed(TransferColumnKind::To, "to")?;
        if !self.options.lacks_amounts {
            needed(TransferColumnKind::Amount, "amount")?;
        }
        let [amount, reference_cell] = [TransferColumnKind::Amount, TransferColumnKind::Reference].map(cell);
        let [currency, refund_of, reference, note, site] = {
            use TransferColumnKind::{At, Currency, Note, Reference, Refund};
            [Currency, Refund, Reference, Note, At].map(text)
        };
        let [payers, payees] =
            [from, to].map(|cell| if self.options.allows_lists { with_commas(cell) } else { cell.into() });
        let TripletLine { mut triplet, mut lists, .. } =
            self.read_transfer(line, [&payers, &payees], amount, currency)?;

        // Only now is the row known to be no further header, whose titles would count as values of their columns.
        let metadata = self.header.as_ref().map(|header| self.metadata.read(line, header, &cells));
        let metadata = metadata.transpose().map_err(form)?.unwrap_or_default();
        let refund_of = match refund_of {
            "" => None,
            id => {
                Some(id.parse().map_err(|error| form(format!("the cell in the column \"for\" is invalid: {error}")))?)
            }
        };
        self.references.add(line, reference_cell).map_err(form)?;
        let details = Details::new(without_mark(reference), note_without_mark(note), refund_of);
        let details = details.map(|details| Details { metadata, ..details });
        // With a site in the column `at`, each payer becomes its part at that site.
        if let Ok(parsed) = &details
            && !site.is_empty()
        {
            let site = site.parse()?;
            let part = |payer| parsed.payer_at(payer, triplet.to, site).map_err(|error| form(error.to_string()));
            if let Some([payers, _]) = lists.as_deref_mut() {
                let parts: Vec<_> = payers.iter().map(part).collect::<Result<_, _>>()?;
                *payers = AccountList::new(parts).map_err(|error| form(error.to_string()))?;
            }
            triplet.from = part(triplet.from)?;
        }
        let former = former_names.map_or_else(Vec::new, |names| former_readings(triplet, names, [from, to, reference]));
        Ok(Some(TripletLine { number: line, triplet, details, lists, former }))
    }
}

/// Puts commas between the accounts of a list with spaces. Each must name its site, because `Ann Lee@A` is no list.
fn with_commas(cell: &str) -> Cow<'_, str> {
    let is_account = |name: &str| name.contains('@') && !name.contains(',');
    if cell.contains(' ') && cell.split_whitespace().all(is_account) {
        return cell.split_whitespace().collect::<Vec<_>>().join(",").into();
    }
    cell.into()
}

/// Returns the other transfers that earlier releases made of a row. Each array has the payer, the payee and the
/// reference.
fn former_readings(triplet: Triplet, former: [[&str; 3]; 2], now: [&str; 3]) -> Vec<(Triplet, Details)> {
    let reading = |names: [&str; 3]| {
        let account =
            |index: usize, same| if names[index] == now[index] { Some(same) } else { names[index].parse().ok() };
        let former = Triplet { from: account(0, triplet.from)?, to: account(1, triplet.to)?, ..triplet };
        Some((former, Details::new(without_mark(names[2]), "", None).ok()?))
    };
    former.into_iter().filter(|names| *names != now).filter_map(reading).collect()
}

/// Returns the error for a row that is not just two accounts, in a file whose amounts a flag replaces.
fn no_pair(row: &str) -> TripletFault {
    TripletFault::Form(format!(
        "{:?} is not FROM and TO; with --all or --fill-to TOTAL, a line has no amount",
        shown(row.trim())
    ))
}

/// Reads the amount of a row, whose currency may be empty.
fn read_amount(
    amounts: &mut Amounts,
    line: u64,
    unit: Unit,
    cell: &Cell<'_>,
    currency: &str,
) -> Result<Amount, TripletFault> {
    if unit.is_none() && !currency.is_empty() {
        let what = "this row has a currency, but the bank has no unit. Set one first with paxbank unit, or leave the \
                    column out with --ignore-column if the amounts are in the smallest unit";
        return Err(TripletFault::Form(what.to_owned()));
    }
    amounts.check_unit(unit, currency).map_err(TripletFault::Form)?;
    Ok(amounts.read(line, unit, cell)?)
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
