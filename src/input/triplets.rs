//! Reads files of transfers: on each line a triplet `(A, B, 4)` or `A B 4`, or a table as spreadsheets save it, CSV or
//! TSV, with or without a header. Blanks, empty rows and `#` comments are allowed.

mod columns;
mod metadata;
mod rows;

use std::io::Read;

use self::columns::LAYOUT;
use self::rows::EarlierRows;
use crate::input::table::{
    Cell, CellAmountError, ColumnUses, ProvenMark, RoundNumber, RowReader, Separator, SkippedRows, TableOptions, cells,
    heading, is_margin, split_number, without_margins,
};
use crate::ledger::{Details, DetailsError};
use crate::types::names::NODE_NAME_BYTES_MAX;
use crate::types::text_file::TextError;
use crate::types::{AccountId, Amount, AmountError, NameError, SumError, Unit, UnitTable};

/// Maximum number of characters of a row that a message repeats.
const SHOWN_CHARACTERS: usize = 60;

/// A transfer in a file.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Triplet {
    /// The debit account.
    pub from: AccountId,
    /// The credit account.
    pub to: AccountId,
    /// The amount.
    pub amount: Amount,
}

/// An invalid line in a file of transfers.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("line {line}: {fault}")]
pub struct TripletError {
    /// Number of the line, from 1 on.
    pub line: usize,
    /// Reason why the line is invalid.
    #[source]
    pub fault: TripletFault,
}

/// Reasons why a line is invalid.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum TripletFault {
    /// The line does not have the form of a transfer. The text has the reason and advice.
    #[error("{0}")]
    Form(String),
    /// The name of an account or a node is invalid.
    #[error("{}", name_text(.0))]
    Name(#[from] NameError),
    /// The bank does not have this account.
    #[error("there is no account {account}; this bank has {known}{}", site_advice(*.account))]
    UnknownAccount {
        /// The account.
        account: AccountId,
        /// Description of the existing accounts, for people.
        known: String,
    },
    /// The amount is invalid.
    #[error("{0}")]
    Amount(#[from] AmountError),
}

/// Describes an invalid name. A name without `@` is read as that of a site, which has a lower limit than an account.
fn name_text(error: &NameError) -> String {
    match error {
        NameError::TooLong { name, max: NODE_NAME_BYTES_MAX, .. } => {
            format!("{name:?}… is no site. An account needs its site, so write NAME@SITE")
        }
        _ => error.to_string(),
    }
}

/// Returns advice for an unknown account that was written without its site.
fn site_advice(account: AccountId) -> String {
    if account.is_short() { format!(". An account needs its site, so write {account}@SITE") } else { String::new() }
}

impl TripletFault {
    /// Returns true if an account was written without its site.
    pub(crate) fn lacks_site(&self) -> bool {
        match self {
            Self::UnknownAccount { account, .. } => account.is_short(),
            fault => matches!(fault, Self::Name(NameError::TooLong { max: NODE_NAME_BYTES_MAX, .. })),
        }
    }
}

impl From<SumError> for TripletFault {
    fn from(error: SumError) -> Self {
        match error {
            SumError::Amount(error) => Self::Amount(error),
            other => Self::Form(other.to_string()),
        }
    }
}

impl From<CellAmountError> for TripletFault {
    fn from(error: CellAmountError) -> Self {
        match error {
            CellAmountError::Sum(error) => error.into(),
            CellAmountError::Format(what) => Self::Form(what),
        }
    }
}

/// A transfer with the number and the details of its line.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct TripletLine {
    /// Number of the line, from 1 on.
    pub number: u64,
    /// The transfer.
    pub triplet: Triplet,
    /// Details from the columns `reference`, `note`, `for` and `metadata.KEY`, or the reason why they cannot be
    /// recorded. That error can be ignored if the details are not needed.
    pub details: Result<Details, DetailsError>,
    /// The lists of accounts, if the reader allows them and the line has one. `triplet` has the first of each.
    pub(crate) lists: Option<Box<[crate::types::AccountList; 2]>>,
    /// The transfer and its details as releases 0.8.0 and 0.9.0 read them, if the formats of a workbook change them.
    pub(crate) former: Vec<(Triplet, Details)>,
    /// True if the line has the form `(A, B, 4)`, and no header above it.
    pub(crate) is_in_parentheses: bool,
    /// The site in the column `at`.
    pub(crate) site: Option<crate::types::NodeId>,
}

/// Reads the transfers of a file one after the other, with bounded memory for files of any length.
///
/// The first invalid line ends the iteration with an error. Some references look changed by a spreadsheet, and some
/// amounts are ambiguous, only when the whole column is known. These are reported at the end, so read all lines before
/// paying one.
#[derive(Debug)]
pub struct Reader<R> {
    rows: RowReader<R>,
    table: EarlierRows,
    /// Number of transfers that were read.
    count: u64,
    has_begun: bool,
    is_over: bool,
}

/// Reads the amount of a row in the unit of its payer.
type ReadAmount<'a> = &'a mut dyn FnMut(Unit, &str) -> Result<Amount, TripletFault>;

/// Reads an amount that has no column around it.
fn amount_alone(unit: Unit, text: &str) -> Result<Amount, TripletFault> {
    Ok(unit.read(text)?)
}

impl Triplet {
    fn read(
        [from, to, amount]: [&str; 3],
        options: &TableOptions,
        read_amount: ReadAmount<'_>,
    ) -> Result<Self, TripletFault> {
        // An apostrophe at the beginning only marks a cell as text. Names and amounts do not begin with one.
        let [from, to, amount] = [from, to, amount].map(|text| text.strip_prefix('\'').unwrap_or(text));
        let from = options.read_account(from)?;
        let to = options.read_account(to)?;
        Ok(Self { from, to, amount: read_amount(Unit::of(from), amount)? })
    }
}

impl TripletLine {
    /// Returns a line without details.
    fn new(number: u64, triplet: Triplet) -> Self {
        Self {
            number,
            triplet,
            details: Ok(Details::default()),
            lists: None,
            former: Vec::new(),
            is_in_parentheses: false,
            site: None,
        }
    }

    /// Returns the transfer if both of its accounts exist. `known` describes the existing accounts, for people.
    ///
    /// # Errors
    /// The account that does not exist.
    pub fn of_bank(self, exists: impl Fn(AccountId) -> bool, known: &str) -> Result<Triplet, TripletError> {
        let Triplet { from, to, .. } = self.triplet;
        match [from, to].into_iter().find(|account| !exists(*account)) {
            None => Ok(self.triplet),
            Some(account) => Err(TripletError {
                line: line_number(self.number),
                fault: TripletFault::UnknownAccount { account, known: known.to_owned() },
            }),
        }
    }
}

impl<R: Read> Reader<R> {
    /// Returns a reader of `input`, which does not have to be buffered.
    pub fn new(input: R) -> Self {
        Self::with_options(input, TableOptions::default())
    }

    pub(crate) fn with_options(input: R, options: TableOptions) -> Self {
        Self {
            rows: RowReader::new(input, &options),
            table: EarlierRows::new(options),
            count: 0,
            has_begun: false,
            is_over: false,
        }
    }

    /// Reads up to the end or the first invalid line, and returns the decimal marks of the tables.
    pub(crate) fn find_decimal_marks(mut self) -> Vec<ProvenMark> {
        self.by_ref().for_each(drop);
        self.table.amounts.decimal_marks()
    }

    /// Returns the columns of the headers that were read so far.
    pub(crate) fn columns(&self) -> &ColumnUses {
        &self.table.columns
    }

    /// Returns sentences about the parts of the file that may not have been read as its author expects.
    pub(crate) fn warnings(&self) -> impl Iterator<Item = String> + use<R> {
        let table = &self.table;
        let warnings = [table.columns.left_out(), table.sheet.warning(), table.amounts.warning()];
        table.skipped.sentences().into_iter().chain(warnings.into_iter().flatten())
    }

    pub(crate) fn skipped(&self) -> &SkippedRows {
        &self.table.skipped
    }

    /// Returns sentences about doubtful readings, which the user must confirm.
    pub(crate) fn doubts(&self) -> Vec<String> {
        let quoted_row = self.rows.warning().map(|warning| format!("A payment may be missing, because {warning}."));
        self.table.sheet.doubt().into_iter().chain(quoted_row).chain(self.rows.decoding.doubt()).collect()
    }

    /// Returns the first references that a spreadsheet may have rounded, although the lines so far do not prove it.
    pub(crate) fn doubtful(&self) -> &[RoundNumber] {
        self.table.references.doubtful()
    }

    fn line(&mut self) -> Result<Option<TripletLine>, TripletError> {
        if !std::mem::replace(&mut self.has_begun, true) {
            self.rows
                .skip_titles(self.table.layout(), &self.table.options, &mut self.table.skipped)
                .map_err(at_line)?;
        }

        while let Some(row) = self.rows.next_row(self.table.header.as_ref())? {
            let read = self.table.read_row(row.line, &row.text);
            self.rows.decoding.check(&row, self.table.header.as_ref())?;

            match read {
                Ok(None) => {}
                Ok(Some(line)) => {
                    self.count += 1;
                    return Ok(Some(line));
                }
                Err(fault) => {
                    self.rows.decoding.check_cause(&row, &fault.to_string(), self.table.header.is_some())?;

                    // A single transfer above this line may be a title of the same form, such as Payments November
                    // 2026.
                    let heading = (self.table.header.is_none() && self.count < 2)
                        .then(|| heading(&row.text, &mut self.rows, &LAYOUT, &self.table.options))
                        .flatten();
                    let fault = match heading {
                        Some(what) => {
                            TripletFault::Form(format!("{:?} is not a transfer; {what}", shown(row.text.trim())))
                        }
                        None => fault,
                    };
                    return Err(TripletError { line: line_number(row.line), fault });
                }
            }
        }

        self.table.end().map_or(Ok(None), |mistake| Err(at_line(mistake)))
    }
}

fn at_line((line, what): (u64, String)) -> TripletError {
    TripletError { line: line_number(line), fault: TripletFault::Form(what) }
}

impl<R: Read> Iterator for Reader<R> {
    type Item = Result<TripletLine, TripletError>;

    fn next(&mut self) -> Option<Self::Item> {
        if self.is_over {
            return None;
        }
        let next = self.line().transpose();
        self.is_over = !matches!(next, Some(Ok(_)));
        next
    }
}

impl From<TextError> for TripletError {
    fn from(TextError { line, fault }: TextError) -> Self {
        Self { line: line_number(line), fault: TripletFault::Form(fault.to_string()) }
    }
}

fn line_number(line: u64) -> usize {
    usize::try_from(line).unwrap_or(usize::MAX)
}

/// Reads all transfers of a text. If a line is invalid, returns none, so that nobody executes half a file.
///
/// # Errors
/// The first invalid line, with advice.
pub fn parse(text: &str, exists: impl Fn(AccountId) -> bool, known: &str) -> Result<Vec<Triplet>, TripletError> {
    Reader::new(text.as_bytes()).map(|line| line?.of_bank(&exists, known)).collect()
}

/// Reads a triplet in brackets, without blanks around it.
///
/// # Errors
/// The reason why the triplet is invalid.
pub(crate) fn parse_line(content: &str) -> Result<Triplet, TripletFault> {
    in_brackets(content, &TableOptions::default(), &mut amount_alone)
}

/// Reads a row of a file without a header: FROM, TO, AMOUNT.
fn read_without_header(
    row: &str,
    options: &TableOptions,
    read_amount: ReadAmount<'_>,
) -> Result<Option<Triplet>, TripletFault> {
    let content = row.split('#').next().unwrap_or_default().trim_matches(is_margin);
    if content.starts_with('(') {
        return in_brackets(content, options, read_amount).map(Some);
    }

    // Tabs and blanks may be mixed. If a unit has decimals, the comma in 12,50 does not separate cells.
    if let [from, to, amount] = content.split_whitespace().collect::<Vec<_>>()[..]
        && (content.contains('\t') && !content.contains([',', '"'])
            || UnitTable::with_current(|units| units.iter().any(|unit| unit.decimals() > 0)))
        && ![from, to].iter().any(|name| name.contains(is_margin))
        && !amount.starts_with(is_margin)
    {
        return Triplet::read([from, to, amount], options, read_amount).map(Some);
    }
    let cells = cells(row, Separator::of(row), |_| false).map_err(TripletFault::Form)?;
    match without_margins(&cells) {
        [] => Ok(None),
        // A single cell with a whole triplet. It is shorter than the row, which ends the recursion.
        [Cell { text, .. }] if text.len() < row.trim().len() && !text.is_empty() => {
            read_without_header(text, options, read_amount)
        }
        // A spreadsheet may have split a triplet with its brackets, and put each part in quotes.
        [from, to, amount] => match (from.text.strip_prefix('('), amount.text.strip_suffix(')')) {
            (Some(from), Some(amount)) => {
                Triplet::read([from.trim(), &to.text, amount.trim()], options, read_amount).map(Some)
            }
            _ => Triplet::read([&from.text, &to.text, &amount.text], options, read_amount).map(Some),
        },
        cells => Err(no_transfer(row.trim(), &cells.iter().map(|cell| &*cell.text).collect::<Vec<_>>())),
    }
}

/// Reads a triplet in brackets, whose parts are separated by commas or as a spreadsheet splits them.
fn in_brackets(content: &str, options: &TableOptions, read_amount: ReadAmount<'_>) -> Result<Triplet, TripletFault> {
    let inner = content.strip_prefix('(').and_then(|rest| rest.strip_suffix(')'));
    let inner = inner.ok_or_else(|| no_transfer(content, &[]))?;

    // Among three words, tabs and blanks may be mixed. With more, a blank may be part of the amount.
    let is_separator = |c: &char| inner.contains(*c) && (*c != '\t' || inner.split_whitespace().count() > 3);
    let fields: Vec<_> = match [';', '|', ',', '\t'].into_iter().find(is_separator) {
        Some(separator) => inner.split(separator).map(without_quotes).collect(),
        None => inner.split_whitespace().map(without_quotes).collect(),
    };
    match fields[..] {
        [from, to, amount] => Triplet::read([from, to, amount], options, read_amount),
        _ => Err(no_transfer(content, &fields)),
    }
}

/// Removes the quotes that programs write around the names of a triplet, either single or double ones.
fn without_quotes(field: &str) -> &str {
    let field = field.trim();
    let inner = |quote| field.strip_prefix(quote)?.strip_suffix(quote);
    inner('"').or_else(|| inner('\'')).map_or(field, str::trim)
}

fn shown(row: &str) -> String {
    row.chars().take(SHOWN_CHARACTERS).collect()
}

/// Returns the error for a row that does not have the parts of a transfer.
fn no_transfer(row: &str, fields: &[&str]) -> TripletFault {
    let row = shown(row);
    // The separator of the cells may also be in the amount: 1,000 or 1 000.
    let split = match fields {
        [_, _, first, rest @ ..] if !rest.is_empty() => {
            let digits = |field: &&str| field.len() == 3 && field.bytes().all(|byte| byte.is_ascii_digit());
            (first.parse::<u16>().is_ok_and(|first| first < 1_000) && rest.iter().all(digits))
                .then(|| fields[2..].concat())
        }
        _ => None,
    };
    if let ([_, _, first, second], None) = (fields, &split)
        && let Some((written, instead)) = split_number(&Cell::plain(first), &Cell::plain(second), Separator::of(&row))
    {
        return TripletFault::Form(format!(
            "{row:?} is not a transfer; is its amount {written:?}? write {instead}; if a note follows the amount, \
             begin the file with a header such as from,to,amount,note, and put the note in quotes"
        ));
    }

    let is_transfer = |cells| Triplet::read(cells, &TableOptions::default(), &mut amount_alone).is_ok();
    TripletFault::Form(match (split, fields) {
        (Some(amount), _) => {
            format!("{row:?} is not a transfer; is its amount {amount}? write that without anything between its digits")
        }
        (None, &[from, to, amount, ..]) if is_transfer([from, to, amount]) => format!(
            "{row:?} is not a transfer; it has more than FROM, TO and AMOUNT: begin the file with a header such as \
             from,to,amount,note, or write # before the note"
        ),
        _ => format!("{row:?} is not a transfer; write one per line as (FROM, TO, AMOUNT), such as (A, B, 4)"),
    })
}

#[cfg(test)]
mod tests;
