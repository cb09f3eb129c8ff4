//! Reads a table of lost approvals, also after an editor or a spreadsheet has saved it.

use std::fmt::Display;
use std::io::{self, Cursor, Read};
use std::str::FromStr;

use jiff::Timestamp;

use super::{ApprovalKind, Field, LostApproval, NEVER};
use crate::input::table::{
    Amounts, Cell, CellContent, CellRole, Column, ColumnCount, ColumnKind, Fallback, Header, Identifiers, Layout,
    RowReader, RowText, SheetReader, SkippedRows, TableOptions, Totals, TotalsCandidate, is_empty, note_without_mark,
    without_mark,
};
use crate::ledger::{Details, End, Metadata, PaymentPart, Period, Refill, Schedule, ZoneName};
use crate::output::json::MetadataJson;
use crate::types::text_file::TextError;
use crate::types::{AccountId, AccountList, Amount, Height, TransferId, Unit, sum};

/// Number of bytes at the beginning of a file in which the header is searched.
const PEEKED_BYTES: u64 = 16 << 10;

const fn column(
    kind: Field,
    names: &'static [&'static str],
    number: ColumnCount,
    content: CellContent,
) -> Column<Field> {
    Column { kind, names, fallback: Fallback::NONE, number, content }
}

pub(super) static COLUMNS: [Column<Field>; 16] = {
    use CellContent::{Amount, Name, Text};
    use ColumnCount::{AtMostOne, One};
    [
        column(Field::From, &["from"], One, Name),
        column(Field::To, &["to"], One, Name),
        column(Field::Amount, &["amount"], One, Amount),
        column(Field::Reference, &["reference"], One, Text),
        column(Field::Note, &["note"], AtMostOne, Text),
        column(Field::Refund, &["for"], AtMostOne, Name),
        column(Field::Action, &["action"], One, Name),
        column(Field::Id, &["id"], One, Name),
        column(Field::LostAt, &["block"], One, Name),
        column(Field::Parts, &["parts"], AtMostOne, Name),
        column(Field::Group, &["group"], AtMostOne, Name),
        column(Field::Hold, &["hold"], AtMostOne, Name),
        column(Field::Until, &["until"], AtMostOne, Name),
        column(Field::PaidTo, &["seller"], AtMostOne, Name),
        column(Field::Time, &["time"], AtMostOne, Name),
        column(Field::Metadata, &["metadata"], AtMostOne, Text),
    ]
};

impl ColumnKind for Field {
    fn role(self) -> CellRole {
        match self {
            Self::Amount => CellRole::Amount,
            Self::Until | Self::Time => CellRole::Date,
            Self::Note | Self::Metadata => CellRole::Note,
            _ => CellRole::Identifier,
        }
    }
}

/// Other columns are allowed, for the remarks of the people who check the file.
static LAYOUT: Layout<Field> = Layout { columns: &COLUMNS, allows_others: true };

/// A table of lost approvals that was read.
#[derive(Debug)]
pub(crate) struct LostTable {
    pub approvals: Vec<LostApproval>,
    pub skipped: SkippedRows,
    /// Sentences about the parts of the table that may not have been read as its author expects.
    pub warnings: Vec<String>,
    /// Sentences about doubtful readings, which the user must confirm.
    pub doubts: Vec<String>,
}

/// Returns true if a file is a table of lost approvals, and the same input from its beginning.
pub(crate) fn peek<R: Read>(mut input: R, options: &TableOptions) -> io::Result<(bool, impl Read + use<R>)> {
    let mut beginning = Vec::new();
    input.by_ref().take(PEEKED_BYTES).read_to_end(&mut beginning)?;
    let header = read_header(
        &mut RowReader::new(&beginning[..], options),
        &TableOptions::default(),
        &mut SkippedRows::default(),
    );
    Ok((header.is_ok(), Cursor::new(beginning).chain(input)))
}

/// Reads up to the header, which must name the columns that every such table has.
fn read_header(
    rows: &mut RowReader<impl Read>,
    options: &TableOptions,
    skipped: &mut SkippedRows,
) -> Result<Header<Field>, Mistake> {
    rows.skip_titles(&LAYOUT, options, skipped)?;
    let missing = || (1, "the header of paxbank members lost is missing".to_owned());
    loop {
        let row = rows.next_row::<Field>(None).map_err(text_mistake)?.ok_or_else(missing)?.text;
        if !is_empty(&row) && !row.trim_start().starts_with('#') {
            return Header::read(&row, &LAYOUT, options).and_then(Result::ok).ok_or_else(missing);
        }
    }
}

/// An invalid line, and the reason.
type Mistake = (u64, String);

fn text_mistake(error: TextError) -> Mistake {
    (error.line, error.fault.to_string())
}

/// Reads all rows. The error names the first invalid line.
pub(crate) fn read(input: impl Read, options: &TableOptions) -> Result<LostTable, String> {
    let find_marks = |input: &mut dyn Read, options: TableOptions| {
        let mut amounts = Amounts::new(&options);
        drop(read_rows(input, &options, &mut amounts));
        amounts.decimal_marks()
    };
    let (input, options) =
        options.look_ahead(input, find_marks).map_err(|error| format!("it cannot be read: {error}"))?;
    read_rows(input, &options, &mut Amounts::new(&options)).map_err(|(line, what)| format!("line {line}: {what}"))
}

fn read_rows(input: impl Read, options: &TableOptions, amounts: &mut Amounts) -> Result<LostTable, Mistake> {
    let mut rows = RowReader::new(input, options);
    let mut skipped = SkippedRows::default();
    let header = read_header(&mut rows, options, &mut skipped)?;
    amounts.next_table(header.denomination()).map_err(|what| (1, what))?;

    let mut approvals = Vec::new();
    let mut references = Identifiers::new("reference");
    let mut sheet = SheetReader::new(options);
    let mut totals = Totals::new(&LAYOUT, options);
    while let Some(row) = rows.next_row(Some(&header)).map_err(text_mistake)? {
        rows.decoding.check(&row, Some(&header)).map_err(text_mistake)?;
        let RowText { line, text } = row;
        let at_line = |what| (line, what);

        let candidate = TotalsCandidate {
            line,
            text: &text,
            header: Some(&header),
            amounts,
            sheet: &sheet,
            may_be_total: &|_, _, _| false,
        };
        if totals.skip(&candidate, &mut skipped).map_err(at_line)? {
            continue;
        }
        let mut cells = header.cells(&text).map_err(at_line)?;
        if cells.iter().all(|cell| cell.text.is_empty()) {
            continue;
        }

        sheet.read_below(&header, line, &mut cells).map_err(at_line)?;
        sheet.add_row(line);
        let row = ApprovalCells { line, header: &header, cells };
        references.add(line, &row.cell(Field::Reference)).map_err(at_line)?;
        let approval = row.approval(amounts).map_err(at_line)?;
        totals.add(line, &text, Unit::of(approval.from()), approval.amount());
        approvals.push(approval);
    }

    // These mistakes only show once all rows are known.
    if let Some(mistake) = amounts.end().or(references.changed()).or(totals.end(amounts)) {
        return Err(mistake);
    }
    let warnings = skipped.sentences().into_iter().chain(sheet.warning()).chain(amounts.warning()).collect();
    let doubts = sheet.doubt().into_iter().chain(rows.decoding.doubt()).collect();
    Ok(LostTable { approvals, skipped, warnings, doubts })
}

struct ApprovalCells<'a> {
    line: u64,
    header: &'a Header<Field>,
    cells: Vec<Cell<'a>>,
}

impl ApprovalCells<'_> {
    fn approval(&self, amounts: &mut Amounts) -> Result<LostApproval, String> {
        let action = self.text(Field::Action);
        let kind = ApprovalKind::ALL.into_iter().find(|kind| kind.name().eq_ignore_ascii_case(action));
        let actions = || ApprovalKind::ALL.map(ApprovalKind::name).join(", ");
        let kind = kind.ok_or_else(|| format!("{action:?} is not an action; write one of {}", actions()))?;
        let parts = self.parts(kind, amounts)?;
        let details = self.details(kind, &parts[0])?;
        let is_refund = details.is_refund();
        let has_wrong_list =
            |part: &PaymentPart| if is_refund { part.from != parts[0].from } else { part.to != parts[0].to };
        let may_have_list = matches!(kind, ApprovalKind::Pay | ApprovalKind::PayOut) && !details.ends_hold();
        if parts.iter().any(has_wrong_list) || parts.len() > 1 && !may_have_list {
            return Err("only the payers of a payment can be a list, and the payees of its refund".to_owned());
        }
        let group: Option<String> = self.optional(Field::Group)?;
        let may_be_grouped = matches!(kind, ApprovalKind::Pay | ApprovalKind::Hold | ApprovalKind::Release);
        if group.is_some() && (parts.len() > 1 || !may_be_grouped) {
            return Err("a group has only payments of one payer, holds and releases".to_owned());
        }
        let id: TransferId = self.required(Field::Id)?;
        let lost_at = Height(self.required(Field::LostAt)?);
        let time_ms = self.optional(Field::Time)?.map_or(id.unix_ms(), unix_ms);
        Ok(LostApproval { kind, id, time_ms, parts, details, group: group.map(Into::into), lost_at })
    }

    /// Reads the details that a row of this kind can have.
    fn details(&self, kind: ApprovalKind, first: &PaymentPart) -> Result<Details, String> {
        let reference = without_mark(self.text(Field::Reference));
        let note = note_without_mark(self.text(Field::Note));
        let details = Details::new(reference, note, None).map_err(|error| error.to_string())?;
        let details = Details { metadata: self.metadata(kind)?, ..details };

        match kind {
            ApprovalKind::Pay | ApprovalKind::PayOut | ApprovalKind::Fill if details.reference.is_none() => {
                Err("the reference is empty, so each run could pay the row again".to_owned())
            }
            ApprovalKind::Pay => Ok(Details {
                refund_of: self.optional(Field::Refund)?,
                from_hold: self.optional(Field::Hold)?,
                paid_to: self.optional(Field::PaidTo)?.map(Box::new),
                ..details
            }),
            ApprovalKind::Hold => Ok(details.held_until(unix_ms(self.required(Field::Until)?))),
            ApprovalKind::Release => Ok(details.out_of(self.required(Field::Hold)?)),
            ApprovalKind::Open if self.text(Field::Until).is_empty() => Ok(details),
            ApprovalKind::Open | ApprovalKind::Expire | ApprovalKind::Refill | ApprovalKind::StopRefill => {
                Ok(Details { note: None, schedule: Some(self.schedule(kind, first)?.into()), ..details })
            }
            ApprovalKind::PayOut
            | ApprovalKind::Fill
            | ApprovalKind::Set(_)
            | ApprovalKind::Replace
            | ApprovalKind::Supply => Ok(details),
        }
    }

    fn metadata(&self, kind: ApprovalKind) -> Result<Metadata, String> {
        match (self.text(Field::Metadata), kind) {
            ("", _) => Ok(Metadata::default()),
            (object, ApprovalKind::Pay | ApprovalKind::PayOut) => {
                let metadata = serde_json::from_str::<MetadataJson>(object);
                metadata.map(|json| json.0).map_err(|error| format!("the cell metadata is invalid: {error}"))
            }
            _ => Err("only a payment has metadata: empty that cell".to_owned()),
        }
    }

    /// Reads the end or the refill of a row.
    fn schedule(&self, kind: ApprovalKind, first: &PaymentPart) -> Result<Schedule, String> {
        Ok(match kind {
            ApprovalKind::StopRefill => Schedule::StopRefill,
            ApprovalKind::Refill => {
                let refill = self
                    .refill(first.to, first.amount)
                    .ok_or("the note of a refill has its period and zone: month UTC")?;
                Schedule::Refill(Refill { start_ms: self.optional(Field::Until)?.map(unix_ms), ..refill })
            }
            _ if self.text(Field::Until) == NEVER => Schedule::End(End::Never),
            _ => Schedule::End(End::At(unix_ms(self.required(Field::Until)?))),
        })
    }

    fn refill(&self, source: AccountId, total: Amount) -> Option<Refill> {
        let mut words = self.text(Field::Note).split_whitespace().peekable();
        let period = words.next()?;
        let every =
            [Period::Day, Period::Week, Period::Month, Period::Year].into_iter().find(|one| one.name() == period)?;
        let zone = ZoneName::new(words.next()?)?;
        let up_to = words.next_if_eq(&"up-to").is_some();
        let wanted_next_ms = match words.next() {
            Some("next") => Some(unix_ms(words.next()?.parse().ok()?)),
            _ => None,
        };
        Some(Refill { zone, up_to, wanted_next_ms, ..Refill::new(source, total, every) })
    }

    fn parts(&self, kind: ApprovalKind, column: &mut Amounts) -> Result<Vec<PaymentPart>, String> {
        let from: Vec<_> = self.required::<AccountList>(Field::From)?.iter().collect();
        let to =
            if kind.has_payee() { self.required::<AccountList>(Field::To)?.iter().collect() } else { from.clone() };
        let unit = Unit::of(from[0]);
        let mut amount = Amount::ZERO;
        if kind.has_amount() {
            column.check_unit(unit, "")?;
            amount = column.read(self.line, unit, &self.cell(Field::Amount)).map_err(|error| error.to_string())?;
        }
        // A spreadsheet leaves a text such as 30.00 + 5.00 as it is.
        let read_amount = |text: &str| unit.read(text.trim()).map_err(|error| error.to_string());
        let amounts = match self.text(Field::Parts) {
            "" => vec![amount],
            parts => parts.split('+').map(read_amount).collect::<Result<_, _>>()?,
        };
        if amounts.len() != from.len().max(to.len()) || sum(amounts.iter().copied()) != amount {
            return Err(
                "the cell parts needs an amount for each account of the list, and their sum is the amount".into()
            );
        }
        // A side with a single account has it in each part.
        let account = |list: &[AccountId], index: usize| *list.get(index).unwrap_or(&list[0]);
        let part = |(index, amount)| PaymentPart::new(account(&from, index), account(&to, index), amount);
        Ok(amounts.into_iter().enumerate().map(part).collect())
    }

    fn cell(&self, field: Field) -> Cell<'_> {
        self.header.position(field).and_then(|at| self.cells.get(at)).cloned().unwrap_or_default()
    }

    fn text(&self, field: Field) -> &str {
        self.header.position(field).and_then(|at| self.cells.get(at)).map_or("", |cell| cell.text.trim())
    }

    fn optional<T: FromStr<Err: Display>>(&self, field: Field) -> Result<Option<T>, String> {
        let text = Some(self.text(field).trim_start_matches('\'')).filter(|text| !text.is_empty());
        text.map(str::parse).transpose().map_err(|error| format!("the cell {} is invalid: {error}", title(field)))
    }

    fn required<T: FromStr<Err: Display>>(&self, field: Field) -> Result<T, String> {
        self.optional(field)?.ok_or_else(|| format!("the cell {} is empty: fill it, or delete the row", title(field)))
    }
}

/// A time in a cell. Without an offset, it is in UTC.
struct CellTime(Timestamp);

impl FromStr for CellTime {
    type Err = jiff::Error;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        text.parse().or_else(|_| format!("{text}Z").parse()).map(Self)
    }
}

fn unix_ms(time: CellTime) -> u64 {
    time.0.as_millisecond().try_into().unwrap_or(0)
}

fn title(field: Field) -> &'static str {
    COLUMNS[field as usize].names[0]
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::input::approvals::write;

    const TABLE: &str = "from,to,amount,reference,note,for,action,id,block,parts,group,hold,until,seller,time
ann@B,,,,,,open,01ARZ3NDEKTSV4RRFFQ69G5FA1,7,,,,,,2027-01-08T10:00:00Z
\"gift@B,ann@B\",B,35,'17,\"a, #2\",,pay,01ARZ3NDEKTSV4RRFFQ69G5FA2,7,30 + 5,,,,,2027-01-08T10:00:01Z
B,\"gift@B,ann@B\",6,R-1,,01ARZ3NDEKTSV4RRFFQ69G5FA2,pay,01ARZ3NDEKTSV4RRFFQ69G5FA3,7,1 + 5,,,,C,2027-01-08T10:00:02Z
ann@B,B,,,,,release,01ARZ3NDEKTSV4RRFFQ69G5FA4,7,,B:5,01ARZ3NDEKTSV4RRFFQ69G5FA0,,,2027-01-08T10:00:03Z
ann@B,B,9,,,,hold,01ARZ3NDEKTSV4RRFFQ69G5FA5,7,,B:5,,2027-01-09T00:00:00.250Z,,2027-01-08T10:00:04Z
bob..A@B,,,,,,freeze,01ARZ3NDEKTSV4RRFFQ69G5FA6,7,,,,,,2027-01-08T10:00:05Z
gift@B,,,,,,open,01ARZ3NDEKTSV4RRFFQ69G5FA7,7,,,,2028-01-01T00:00:00Z,,2027-01-08T10:00:06Z
gift@B,,,,,,expire,01ARZ3NDEKTSV4RRFFQ69G5FA8,7,,,,never,,2027-01-08T10:00:07Z
ann@B,B,50,,week Europe/Berlin up-to,,refill,01ARZ3NDEKTSV4RRFFQ69G5FA9,7,,,,2027-01-03T23:00:00Z,,2027-01-08T10:00:08Z
ann@B,,,,,,stop-refill,01ARZ3NDEKTSV4RRFFQ69G5FAA,7,,,,,,2027-01-08T10:00:09Z";

    #[test]
    fn a_table_is_written_as_it_was_read_also_after_windows_has_saved_it() {
        let saved = format!("\u{feff}{}\r\n,,,\r\n# checked\r\n", TABLE.replace('\n', "\r\n"));
        let utf_16: Vec<u8> = saved.encode_utf16().flat_map(u16::to_le_bytes).collect();
        for bytes in [TABLE.as_bytes(), saved.as_bytes(), &utf_16] {
            let (has_header, input) = peek(bytes, &TableOptions::default()).unwrap();
            assert!(has_header);
            assert_eq!(write(&read(input, &TableOptions::default()).unwrap().approvals), TABLE);
        }
        assert!(
            peek("from,to,amount,reference,action,id,block".as_bytes(), &TableOptions::default()).unwrap().0,
            "without its empty columns"
        );
        assert!(
            !peek("from,to,amount,id,action\nA,B,4,1,x".as_bytes(), &TableOptions::default()).unwrap().0,
            "a table of payments"
        );
    }

    #[test]
    fn invalid_rows_are_named() {
        for (right, wrong, error) in [
            (",open,", ",opened,", "line 2: \"opened\" is not an action"),
            (",35,", ",36,", "line 3: the cell parts"),
            ("R-1", "", "line 4: the reference is empty"),
            (",01ARZ3NDEKTSV4RRFFQ69G5FA2,pay", ",,pay", "line 4: only the payers"),
            ("01ARZ3NDEKTSV4RRFFQ69G5FA0", "", "line 5: the cell hold is empty"),
            ("2027-01-09T", "09.01.2027 ", "line 6: the cell until is invalid"),
            ("2027-01-08T10:00:00Z", "noon", "line 2: the cell time is invalid"),
            ("FA6,7,,", "FA6,7,,B:5", "line 7: a group has only"),
        ] {
            let message = read(TABLE.replace(right, wrong).as_bytes(), &TableOptions::default()).unwrap_err();
            assert!(message.starts_with(error), "{message}");
        }
    }
}
