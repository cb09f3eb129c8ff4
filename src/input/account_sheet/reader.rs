//! Reads a table of accounts from top to bottom, and checks what only a whole column shows.
//!
//! The file often comes from a spreadsheet. It may have several tables, each below its own header, and rows of sums,
//! which must not become accounts.

use std::collections::{BTreeMap, BTreeSet};
use std::io::Read;

use super::card_numbers::{
    UntitledColumns, check_comment, check_not_masked, check_single_number, is_bare_number, is_dotted_number,
};
use super::columns::{GenesisColumnKind, LAYOUT, LAYOUT_WITH_SCHEDULES};
use super::other_names::{COLUMNS_MAX, OtherName};
use super::qualifiers::DEBT_ADVICE;
use super::rows::{AccountCells, RowBalance, account, row, without_apostrophe};
use super::sums::SumRows;
use super::suspects::sum_message;
use super::{AccountSheet, Renamed, RespelledRow, ScheduleCells, TableError};
use crate::input::table::{
    Amounts, Cell, CellAmountError, CellType, DateColumns, Header, Identifiers, Layout, NULL_MARK, ProvenMark,
    RivalColumns, RowReader, RowText, SheetReader, StatedBalance, SumLabel, TableOptions, Totals, TotalsCandidate,
    heading, may_be_rounded, note_without_mark, repaired_spellings, split_date_title,
};
use crate::types::{AccountId, Amount, AmountError, NodeId, SumError, Unit};

/// A table that is being read.
pub(super) struct TableReader<'a> {
    nodes: &'a BTreeSet<NodeId>,
    /// The home of accounts that name none.
    home: Option<NodeId>,
    options: &'a TableOptions,
    header: Option<Header<GenesisColumnKind>>,
    table: AccountSheet,
    line_by_account: BTreeMap<AccountId, u64>,
    /// Notices names that a spreadsheet has changed.
    names: Identifiers,
    balances: Amounts,
    /// Notices if the balances may be in another column, whose heading is unknown.
    rivals: RivalColumns,
    /// Notices rows that are sums of other rows, and no accounts.
    sums: SumRows,
    /// Notices if the ends may be in a column whose heading is unknown.
    dates: DateColumns,
    /// Notices if the numbers of the cards may be in a column without a title.
    untitled: UntitledColumns,
    sheet: SheetReader,
    /// True if a workbook marks only some of its texts as typed, so that each mark is an apostrophe of its author.
    are_marks_deliberate: bool,
    totals: Totals,
}

impl<'a> TableReader<'a> {
    pub(super) fn new(nodes: &'a BTreeSet<NodeId>, home: Option<NodeId>, options: &'a TableOptions) -> Self {
        let names = Identifiers::new("name");
        let balances = Amounts::new(options);
        Self {
            nodes,
            home,
            options,
            header: None,
            table: AccountSheet { prefix: options.prefix.clone(), ..AccountSheet::default() },
            line_by_account: BTreeMap::new(),
            names,
            balances,
            rivals: RivalColumns::default(),
            sums: SumRows::default(),
            dates: DateColumns::default(),
            untitled: UntitledColumns::default(),
            sheet: SheetReader::new(options),
            are_marks_deliberate: options.cells.as_ref().is_some_and(|sheet| sheet.has_untyped_text()),
            totals: Totals::new(&LAYOUT, options),
        }
    }

    pub(super) fn read(mut self, input: impl Read) -> Result<AccountSheet, TableError> {
        self.read_rows(input)?;
        self.finish()
    }

    /// Reads up to the end or the first invalid row, and returns the decimal marks of the tables.
    pub(super) fn find_decimal_marks(mut self, input: impl Read) -> Vec<ProvenMark> {
        drop(self.read_rows(input));
        self.balances.decimal_marks()
    }

    fn read_rows(&mut self, input: impl Read) -> Result<(), TableError> {
        let mut rows = RowReader::new(input, self.options);
        let titles = rows.skip_titles(self.layout(), self.options, &mut self.table.skipped);
        titles.map_err(|(line, what)| TableError { line, what })?;

        while let Some(row) = rows.next_row(self.header.as_ref())? {
            let read = self.read_row(&row, &mut rows);
            if !self.options.only_finds_marks {
                rows.decoding.check(&row, self.header.as_ref())?;
            }
            if let Err(error) = read {
                rows.decoding.check_cause(&row, &error.what, self.header.is_some())?;
                return Err(error);
            }
        }

        let warnings = [self.sheet.warning(), rows.warning(), self.balances.warning()];
        self.table.reading_warnings.extend(warnings.into_iter().flatten());
        self.table.doubts.extend(rows.decoding.doubt());
        self.table.expiry_hint = self.dates.warning(&self.options.ignored);
        Ok(())
    }

    /// Reads a header, a totals row or an account. After a mistake, the rows `below` may be consumed.
    fn read_row(
        &mut self,
        RowText { line, text }: &RowText,
        below: &mut RowReader<impl Read>,
    ) -> Result<(), TableError> {
        let line = *line;
        let error = |what| TableError { line, what };
        if let Some(header) = self.header_in(text) {
            return self.begin_table(line, header.map_err(error)?);
        }

        let header = self.header.as_ref();
        let candidate = TotalsCandidate {
            line,
            text,
            header,
            amounts: &self.balances,
            sheet: &self.sheet,
            may_be_total: &|name, unit, amount| self.sums.may_be_total(name, unit, amount),
        };
        if self.totals.skip(&candidate, &mut self.table.skipped).map_err(error)? {
            return Ok(());
        }

        let read = match row(line, text, header, &mut self.sheet) {
            Ok(None) => check_comment(text),
            Ok(Some(row)) => {
                self.add_row(line, &row).map(|account| self.add_former_accounts(line, text, &row, account))
            }
            Err(what) => Err(what),
        };
        read.map_err(|what| error(self.advice_on_heading(text, below).unwrap_or(what)))
    }

    /// Reads a row as a header. Returns `None` if it is another kind of row.
    fn header_in(&self, text: &str) -> Option<Result<Header<GenesisColumnKind>, String>> {
        // A row with an amount is no header, even if it has words of headings, such as "card" and "value".
        if self.header.as_ref().is_some_and(|header| header.has_amount(text)) {
            return None;
        }
        let header = Header::read(text, self.layout(), self.options);
        // Below rows with balances, a header without that column is more likely a customer with an unlucky name.
        let lacks_balances = |header: &Header<_>| header.position(GenesisColumnKind::Balance).is_none();
        let has_read_balances = !self.table.accounts.is_empty() && !self.header.as_ref().is_some_and(lacks_balances);
        header.filter(|header| !(has_read_balances && header.as_ref().is_ok_and(lacks_balances)))
    }

    fn layout(&self) -> &'static Layout<GenesisColumnKind> {
        if self.options.allows_schedules { &LAYOUT_WITH_SCHEDULES } else { &LAYOUT }
    }

    fn begin_table(&mut self, line: u64, header: Header<GenesisColumnKind>) -> Result<(), TableError> {
        // An account above the first header may be a title such as `Customers 2026`.
        if self.header.is_none()
            && let Some((first, _)) = self.table.accounts.first()
        {
            let what = format!("this row is above the header in line {line}. Delete it, or move it below the header");
            return Err(TableError { line: self.line_by_account[first], what });
        }
        self.balances.next_table(header.denomination()).map_err(|what| TableError { line, what })?;
        self.totals.next_table();
        self.rivals.next_table(line, &header);
        self.untitled.next_table(line, &header, self.options);
        self.table.columns.add(&header);
        if !self.options.only_finds_marks {
            self.table.left_out.next_table(&header, self.options).map_err(|what| TableError { line, what })?;
        }
        self.header = Some(header);
        Ok(())
    }

    /// Adds and returns the account of a row, unless the row is a sum. `finish` judges sums that only the whole column
    /// shows.
    fn add_row(&mut self, line: u64, row: &AccountCells<'_>) -> Result<Option<AccountId>, String> {
        // The first pass judges no states, and must not end at a row that the second one accepts.
        let is_excluded = self.options.only_finds_marks || self.table.left_out.excludes(line, &row.cells)?;
        let written = &*row.account.text;
        if row.balance.as_ref().is_some_and(|cell| cell.text.is_empty()) && (!is_excluded || row.is_caption()) {
            return Err(format!("the balance of {written:?} is missing; write 0 for an empty account"));
        }

        if let Some(header) = &self.header {
            self.untitled.check(line, header, &row.cells)?;
        }
        check_not_masked(&row.account)?;
        check_single_number(&row.account)?;

        let Some(cell) = &row.balance else { return self.add_row_without_balance(line, row, is_excluded) };
        let amount = without_apostrophe(&cell.text);
        let label = match SumLabel::of(written) {
            // Some programs mark every text as typed, so that mark does not make `Total` an account.
            SumLabel::Likely | SumLabel::Possible if row.account.kind == CellType::TypedText => SumLabel::Denied,
            SumLabel::None if row.account.kind == CellType::TypedText && self.are_marks_deliberate => SumLabel::Denied,
            label => label,
        };
        if label == SumLabel::Certain {
            let has_home = false;
            self.sums.add(line, written, label, None, has_home);
            return Ok(None);
        }
        let (account, changed_name) = self.account_of(row).map_err(|what| {
            // An invalid name may be the label of a sum, which needs other advice.
            let is_sum = Unit::current().read(amount).is_ok_and(|balance| self.is_sum_of_rows_above(balance));
            if is_sum || label == SumLabel::Likely { sum_message() } else { what }
        })?;
        let unit = Unit::of(account);
        let currency = row.currency.as_ref().map_or("", |cell| &cell.text);
        let stated = self.read_balance(line, unit, cell, currency, is_excluded);
        let stated = stated.map_err(|what| format!("{account}: {what}"))?;
        let balance = if let StatedBalance::Funds(funds) = stated { funds } else { Amount::ZERO };
        if self.has_sum_label_in_first_cell(row, balance) && label != SumLabel::Denied {
            return Err(sum_message());
        }
        self.add_name(line, &row.account, account)?;
        self.totals.add_balance(line, written, unit, stated);
        if let StatedBalance::Funds(_) = stated {
            self.rivals.add(&row.cells, balance, |text| self.balances.readings(unit, text).next());
        }
        let has_home = row.home.is_some() || written.contains('@');
        self.sums.add(line, written, label, Some((account, balance)), has_home);
        let (_, total) = self.table.totals.entry(unit.name().to_owned()).or_insert((unit, Amount::ZERO));
        let too_much = || format!("the balances add up to more than {}, the maximum", u64::MAX);
        *total = total.checked_add(balance).ok_or_else(too_much)?;

        let mut other_names = std::mem::take(&mut self.table.other_names);
        other_names.add(|| self.other_names_of(line, row, balance));
        self.table.other_names = other_names;
        self.add_account(RowBalance { line, account, balance, is_excluded }, row, changed_name)
    }

    fn read_balance(
        &mut self,
        line: u64,
        unit: Unit,
        cell: &Cell<'_>,
        currency: &str,
        is_excluded: bool,
    ) -> Result<StatedBalance, String> {
        if is_excluded {
            return self.balances.read_unpaid(line, unit, cell, currency).map_err(|error| error.to_string());
        }

        self.balances.check_unit(unit, currency)?;
        match self.balances.read(line, unit, cell) {
            Ok(balance) => Ok(StatedBalance::Funds(balance)),
            Err(CellAmountError::Sum(SumError::Amount(AmountError::Negative(text)))) => {
                Err(format!("the balance {text:?} is negative. {DEBT_ADVICE}"))
            }
            Err(error) => Err(error.to_string()),
        }
    }

    /// Returns the accounts that the unread cells of a row would name.
    fn other_names_of(&self, line: u64, row: &AccountCells<'_>, balance: Amount) -> Vec<OtherName> {
        let mut reading = row.clone();
        let name_at = |(at, title): (usize, &str)| {
            reading.account = row.cells.get(at)?.clone();
            let (account, _) = self.account_of(&reading).ok()?;
            Some(OtherName { line, title: title.to_owned(), account, balance })
        };
        self.header.iter().flat_map(Header::unread_titles).take(COLUMNS_MAX).filter_map(name_at).collect()
    }

    /// Returns the account of a row, with the prefix if the row has a bare number, and its name if that was changed.
    fn account_of(&self, row: &AccountCells<'_>) -> Result<(AccountId, Option<String>), String> {
        let (account, changed_name) = account(row, self.nodes, self.home)?;
        let prefix = &self.options.prefix;
        let name = account.name();
        if name.starts_with(prefix)
            || !is_bare_number(name)
            || account.is_short()
            || Unit::of(account) != Unit::current()
        {
            return Ok((account, changed_name));
        }

        let account = AccountId::new(&format!("{prefix}{name}"), account.home()).map_err(|error| error.to_string())?;
        Ok((account, changed_name.map(|name| format!("{prefix}{name}"))))
    }

    fn add_account(
        &mut self,
        read: RowBalance,
        row: &AccountCells<'_>,
        changed_name: Option<String>,
    ) -> Result<Option<AccountId>, String> {
        let RowBalance { line, account, balance, .. } = read;
        self.sheet.add_row(line);
        let are_others_dotted = self.table.has_dotted_numbers || self.table.accounts.is_empty();
        self.table.has_dotted_numbers = are_others_dotted && is_dotted_number(&row.account);
        self.table.accounts.push((account, balance));
        self.table.left_out.add_row(read, &row.cells)?;
        let prefix = &self.options.prefix;
        if account.name().starts_with(prefix) && !without_apostrophe(&row.account.text).starts_with(prefix) {
            self.table.prefixed.insert(account);
        }
        if let Some(name) = changed_name {
            self.table.renamed.insert(account, Renamed { line, written: row.account.text.to_string(), account, name });
        }
        if let Some(note) = &row.note {
            self.table.notes.insert(account, note_without_mark(&note.text).to_owned());
        }
        self.add_schedule(line, account, row).map(|()| Some(account))
    }

    /// Notes the other accounts that a row may have named before: with its accents intact, or in an earlier release.
    fn add_former_accounts(&mut self, line: u64, text: &str, cells: &AccountCells<'_>, now: Option<AccountId>) {
        let Some(now) = now else { return };
        let named = |name: String| {
            let mut reading = cells.clone();
            reading.account = Cell { text: name.into(), ..Cell::default() };
            reading
        };
        let mut readings: Vec<_> = repaired_spellings(&cells.account.text).into_iter().map(named).collect();

        // Release 0.8.0 read the stored values of a workbook, and release 0.9.0 the shown texts.
        if self.sheet.is_workbook() {
            readings.extend(row(line, text, self.header.as_ref(), &mut SheetReader::default()).ok().flatten());
            readings.push(named(cells.account.shown().to_owned()));
        }

        for reading in &readings {
            if let Ok((former, _)) = self.account_of(reading)
                && former != now
            {
                self.table.respelled.push(RespelledRow { line, account: now, former });
            }
        }
    }

    /// Adds the account of a row in a table that only opens accounts, or sets their dates.
    fn add_row_without_balance(
        &mut self,
        line: u64,
        row: &AccountCells<'_>,
        is_excluded: bool,
    ) -> Result<Option<AccountId>, String> {
        let written = &*row.account.text;
        if SumLabel::of(written) == SumLabel::Certain {
            return Err(sum_message());
        }
        let (account, changed_name) = self.account_of(row)?;
        self.add_name(line, &row.account, account)?;
        let unit = Unit::of(account);
        self.table.totals.entry(unit.name().to_owned()).or_insert((unit, Amount::ZERO));
        self.totals.add(line, written, unit, Amount::ZERO);
        self.table.lacks_balances = true;
        self.add_account(RowBalance { line, account, balance: Amount::ZERO, is_excluded }, row, changed_name)
    }

    /// Returns true if the first cell marks a row as a sum. The account column of such a row may have the number of
    /// accounts, which looks like a valid name.
    fn has_sum_label_in_first_cell(&self, row: &AccountCells<'_>, balance: Amount) -> bool {
        match row.first.as_ref().map(|cell| SumLabel::of(&cell.text)) {
            Some(SumLabel::Certain) => true,
            Some(SumLabel::Likely) => self.is_sum_of_rows_above(balance),
            _ => false,
        }
    }

    fn is_sum_of_rows_above(&self, balance: Amount) -> bool {
        let has_home = false;
        self.sums.is_sum_of_all(balance, has_home)
    }

    fn add_schedule(&mut self, line: u64, account: AccountId, row: &AccountCells<'_>) -> Result<(), String> {
        let Some(header) = &self.header else { return Ok(()) };
        let expires_title = header.title(GenesisColumnKind::Expires);
        if expires_title.is_none() && self.options.allows_schedules {
            self.dates.add(header, &row.cells);
        }

        let cell = |kind| {
            let text = row.cells.get(header.position(kind)?).map_or("", |cell| without_apostrophe(&cell.text));
            Some(text.to_owned())
        };
        let filled = |kind| cell(kind).filter(|text| !text.is_empty() && text != NULL_MARK);
        let total = header.position(GenesisColumnKind::RefillTo).and_then(|at| row.cells.get(at));
        let total = total.filter(|cell| !cell.text.is_empty() && cell.text != NULL_MARK);
        let total = total.map(|cell| self.balances.read(line, Unit::of(account), cell));

        let cells = ScheduleCells {
            line,
            account,
            expires: cell(GenesisColumnKind::Expires),
            expires_zone: expires_title.and_then(|title| split_date_title(title).1),
            names_refill: header.position(GenesisColumnKind::RefillTo).is_some(),
            has_balance: row.balance.is_some(),
            refill_to: total.transpose().map_err(|error| format!("the refill of {account}: {error}"))?,
            refill_every: filled(GenesisColumnKind::RefillEvery),
            refill_from: filled(GenesisColumnKind::RefillFrom),
            refill_start: filled(GenesisColumnKind::RefillStart),
            refill_next: filled(GenesisColumnKind::RefillNext),
        };
        if cells.expires.is_some() || cells.names_refill || cells.refill_every.is_some() {
            self.table.schedules.push(cells);
        }
        Ok(())
    }

    /// Fails if the account has another row, or if a spreadsheet has changed its name.
    fn add_name(&mut self, line: u64, name: &Cell<'_>, account: AccountId) -> Result<(), String> {
        let written = &*name.text;
        if let Some(before) = self.line_by_account.insert(account, line) {
            return Err(match may_be_rounded(written) {
                true => format!("line {before} has the same number, so {}", self.names.rounding_message(written)),
                false => format!(
                    "{written:?} is the account {account}, as line {before} is; keep one, or give one another name"
                ),
            });
        }
        // Spreadsheets do not change a name with its home, because that is neither a number nor a day.
        if !written.contains('@') {
            self.names.add(line, name)?;
        }
        // A long number that ends in zeros is doubtful: a spreadsheet may have rounded it.
        if let Some(number) = self.names.doubtful().last().filter(|number| number.line == line) {
            self.table.doubtful.push((number.clone(), account));
        }
        Ok(())
    }

    /// Returns advice for an invalid row that may be a title, or a header in another language.
    fn advice_on_heading(&self, text: &str, below: &mut RowReader<impl Read>) -> Option<String> {
        if self.header.is_some() || self.table.accounts.len() > 1 {
            return None;
        }
        let shown: String = text.trim().chars().take(60).collect();
        let advice = heading(text, below, &LAYOUT, self.options)?;
        Some(format!("{shown:?} is not an account with its balance; {advice}"))
    }

    /// Returns a mismatch with the totals of the file or of the user, together with a row that may explain it.
    fn mistake_in_totals(&self, units: &[Unit]) -> Option<(u64, String)> {
        let (line, what) = self.totals.end(&self.balances)?;
        let (suspects, _) = self.sums.suspects(units, None);
        let cause = suspects.first().map_or_default(|row| format!(". {}", row.text()));
        Some((line, what + &cause))
    }

    /// Returns the table, unless a whole column shows a mistake.
    fn finish(mut self) -> Result<AccountSheet, TableError> {
        let missing_header = if self.header.is_none() { self.options.check_without_header().err() } else { None };
        let no_accounts = || (1, "the file has no accounts; write rows such as alice@A,250".to_owned());
        if let Some((line, what)) = self.rivals.doubt("balance").or(missing_header.map(|what| (1, what))) {
            return Err(TableError { line, what });
        }
        self.table.left_out.check_qualifiers()?;
        for (account, change) in self.table.left_out.corrections_of_totals() {
            self.totals.correct(Unit::of(account), change);
        }
        for title in self.table.left_out.state_titles() {
            self.table.columns.read_as(title, "state");
        }

        // Report the first mistake in this order.
        let units: Vec<_> = self.table.totals.values().map(|(unit, _)| *unit).collect();
        let mistake = self
            .balances
            .end()
            .or(self.names.changed())
            .or(self.sheet.mistake())
            .or(self.table.accounts.is_empty().then(no_accounts))
            .or(self.mistake_in_totals(&units));

        // A sum may have caused that mistake. Without one, `open` decides, because it may have loaded the row before.
        let (suspected_sums, possible_sums) = self.sums.suspects(&units, self.totals.source());
        if (mistake.is_some() || !self.options.may_name_existing_accounts)
            && let Some(error) = self.table.sums_error(&suspected_sums)
        {
            return Err(error);
        }
        if let Some((line, what)) = mistake {
            return Err(TableError { line, what });
        }

        // A later row may have shown that the column has kept all its digits.
        if self.names.doubtful().is_empty() {
            self.table.doubtful.clear();
        }
        self.table.doubts.extend(self.sheet.doubt());
        Ok(AccountSheet { suspected_sums, possible_sums, line_by_account: self.line_by_account, ..self.table })
    }
}
