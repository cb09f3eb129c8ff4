//! Reads `.xls` files. calamine reads the values, formulas and merged areas. A pass of our own over the records reads
//! the number formats, and the hidden rows and columns, which calamine does not report. [MS-XLS] describes the records.
//!
//! [MS-XLS]: https://learn.microsoft.com/en-us/openspecs/office_file_formats/ms-xls/

use std::collections::BTreeMap;
use std::io::{Cursor, Read as _};

use calamine::{Data, Reader as _, Xls, XlsError, XlsOptions};

use super::file_format::has_password;
use super::formulas::{Formula, is_zero};
use super::size::{BYTES_MAX, CELLS_MAX, too_large, too_many_cells};
use super::styles::Styles;
use super::values::StoredCell;
use super::{Position, Sheet, chosen_sheet, unreadable};

// The types of records.
const BEGIN: usize = 0x809;
const END: usize = 0x0a;
const PASSWORD: usize = 0x2f;
const CALCULATION_ENGINE: usize = 0x1c1;
const FORMAT: usize = 0x41e;
const STYLE: usize = 0xe0;
const SHEET: usize = 0x85;
const SHARED_TEXTS: usize = 0xfc;
const CONTINUATION: usize = 0x3c;
const ROW: usize = 0x208;
const COLUMNS: usize = 0x7d;
const MERGED_AREAS: usize = 0xe5;
const FORMULA: usize = 0x06;
const NUMBER: usize = 0x203;
const SHORT_NUMBER: usize = 0x27e;
const SHORT_NUMBERS: usize = 0xbd;
const TEXT: usize = 0x204;
const RICH_TEXT: usize = 0xd6;
const SHARED_TEXT: usize = 0xfd;
const TRUTH_OR_ERROR: usize = 0x205;

/// The version in the first record of a file of Excel 5 or 95.
const BIFF_5: usize = 0x500;

/// The records that concern all sheets.
#[derive(Default)]
struct Globals {
    styles: Styles,
    /// The position of each sheet in the stream.
    sheet_offsets: Vec<usize>,
    /// True if the file names the engine that has computed its formulas, as spreadsheets do and libraries do not.
    is_computed: bool,
}

pub(super) fn read(bytes: &[u8], wanted: Option<&str>) -> Result<Sheet, String> {
    let mut file = cfb::CompoundFile::open(Cursor::new(bytes)).map_err(unreadable)?;
    let workbook = file.open_stream("Workbook").or_else(|_| file.open_stream("Book")).map_err(unreadable)?;
    let mut stream = Vec::new();
    workbook.take(BYTES_MAX).read_to_end(&mut stream).map_err(unreadable)?;
    let globals = Globals::read(&stream)?;
    check_text_size(&stream)?;
    globals
        .sheet_offsets
        .iter()
        .try_for_each(|offset| check_merged_areas(stream.get(*offset..).unwrap_or_default()))?;
    let mut options = XlsOptions::default();
    options.max_cells = CELLS_MAX as usize;
    let mut values = Xls::new_with_options(Cursor::new(bytes), options).map_err(|error| match error {
        XlsError::CellLimitExceeded { .. } => too_many_cells(),
        error => unreadable(error),
    })?;
    let sheets = values.sheets_metadata().to_vec();
    chosen_sheet(&sheets, wanted, |index| {
        let records = globals.sheet_offsets.get(index).and_then(|offset| stream.get(*offset..));
        globals.read_sheet(&mut values, &sheets[index].name, records.unwrap_or_default())
    })
}

impl Globals {
    fn read(stream: &[u8]) -> Result<Self, String> {
        let mut globals = Self::default();
        let is_biff_5 = number_at(stream, 4) == BIFF_5;
        for (kind, mut data) in records(stream).take_while(|(kind, _)| *kind != END) {
            match kind {
                PASSWORD => return Err(has_password()),
                CALCULATION_ENGINE => globals.is_computed = true,
                FORMAT => {
                    let code = format_code(data, is_biff_5).unwrap_or_default();
                    globals.styles.define_format(number_at(data, 0) as u32, &code);
                }
                STYLE => globals.styles.add(number_at(data, 2) as u32, number_at(data, 4) & 0x08 != 0),
                SHEET => globals.sheet_offsets.extend(take_number(&mut data, 4)),
                _ => {}
            }
        }
        Ok(globals)
    }

    fn read_sheet(&self, file: &mut Xls<Cursor<&[u8]>>, name: &str, records: &[u8]) -> Result<Sheet, String> {
        let mut sheet = Sheet::default();
        let cells = read_layout(records, &mut sheet);
        for area in file.merge_cells_by_sheet_name(name).map_err(unreadable)? {
            sheet.merge(area.start.into(), area.end.into())?;
        }
        let values = file.worksheet_range(name).map_err(unreadable)?;
        let formulas = file.worksheet_formula(name).map_err(unreadable)?;
        let value = |at: Position| values.get_value((at.row, at.column)).unwrap_or(&Data::Empty);
        let formula =
            |at: Position| Formula::parse(formulas.get_value((at.row, at.column)).map_or("", String::as_str), at, name);
        // Apache POI stores 0 as the result of each formula, and xlwt stores an empty text.
        let is_placeholder = |at: &Position| is_zero(value(*at)) || *value(*at) == Data::String(String::new());
        let is_computed = self.is_computed || cells.iter().any(|(at, cell)| cell.has_formula && !is_placeholder(at));
        for (&at, cell) in &cells {
            let is_uncomputed = cell.has_formula && (!is_computed || *value(at) == Data::Empty);
            let (look, is_typed) = self.styles.get(cell.style);
            let value = (!is_uncomputed).then(|| value(at));
            sheet.add(at, &StoredCell { value, look, is_typed, formula: cell.has_formula.then(|| formula(at)) })?;
        }
        Ok(sheet)
    }
}

struct CellRecord {
    style: usize,
    has_formula: bool,
}

/// Adds the hidden rows and columns to a sheet, and returns its cells.
fn read_layout(stream: &[u8], sheet: &mut Sheet) -> BTreeMap<Position, CellRecord> {
    let mut cells = BTreeMap::new();
    for (kind, data) in sheet_records(stream) {
        let field = |offset| number_at(data, offset) as u32;
        let mut add = |index: usize| {
            let at = Position { row: field(0), column: field(2) + index as u32 };
            cells.insert(at, CellRecord { style: number_at(data, 4 + 6 * index), has_formula: kind == FORMULA });
        };
        match kind {
            ROW if field(12) & 0x20 != 0 => sheet.hidden_rows.insert(field(0)..field(0) + 1),
            COLUMNS if field(8) & 0x01 != 0 || field(4) == 0 => sheet.hidden_columns.insert(field(0)..field(2) + 1),
            SHORT_NUMBERS => (0..data.len().saturating_sub(6) / 6).for_each(add),
            FORMULA | NUMBER | SHORT_NUMBER | TEXT | RICH_TEXT | SHARED_TEXT | TRUTH_OR_ERROR => add(0),
            _ => {}
        }
    }
    cells
}

fn format_code(record: &[u8], is_biff_5: bool) -> Option<String> {
    let mut data = record.get(2..)?;
    let length = take_number(&mut data, if is_biff_5 { 1 } else { 2 })?;
    let width = if is_biff_5 { 1 } else { 1 + (take_number(&mut data, 1)? & 1) };
    // In the western code page of old files, 0x80 is the sign of the euro.
    let units = std::iter::from_fn(|| take_number(&mut data, width))
        .map(|unit| if unit == 0x80 { 0x20ac } else { unit as u16 });
    Some(String::from_utf16_lossy(&units.take(length).collect::<Vec<_>>()))
}

/// Returns the type and the data of each record.
fn records(mut stream: &[u8]) -> impl Iterator<Item = (usize, &[u8])> {
    std::iter::from_fn(move || {
        let kind = take_number(&mut stream, 2)?;
        let length = take_number(&mut stream, 2)?;
        Some((kind, stream.split_off(..length)?))
    })
}

/// Returns the records of the sheet at the beginning of a stream, without those of its charts.
fn sheet_records(stream: &[u8]) -> impl Iterator<Item = (usize, &[u8])> {
    let with_depth = records(stream).scan(0_usize, |depth, (kind, data)| {
        match kind {
            BEGIN => *depth += 1,
            END if *depth <= 1 => return None,
            END => *depth -= 1,
            _ => {}
        }
        Some((*depth <= 1).then_some((kind, data)))
    });
    with_depth.flatten()
}

/// Fails if a sheet has fewer merged areas than it says, on which calamine would panic.
fn check_merged_areas(stream: &[u8]) -> Result<(), String> {
    match sheet_records(stream).any(|(kind, data)| kind == MERGED_AREAS && data.len() < 2 + 8 * number_at(data, 0)) {
        true => Err(unreadable("a list of merged cells is truncated")),
        false => Ok(()),
    }
}

/// Checks the size of the texts in the cells, before calamine copies a shared text into each cell that shows it.
fn check_text_size(stream: &[u8]) -> Result<(), String> {
    let table = records(stream).skip_while(|(kind, _)| *kind != SHARED_TEXTS);
    let table = table.take_while(|(kind, _)| matches!(*kind, SHARED_TEXTS | CONTINUATION)).map(|(_, data)| data);
    let mut lengths = Vec::new();
    // The table ends with its records. calamine reports one that is damaged.
    let _ = read_text_lengths(table, &mut lengths);
    let cells = records(stream).filter(|(kind, _)| *kind == SHARED_TEXT);
    let text_bytes: u64 = cells.filter_map(|(_, data)| lengths.get(take_number(&mut data.get(6..)?, 4)?)).sum();
    if text_bytes > BYTES_MAX { Err(too_large()) } else { Ok(()) }
}

/// Reads the number of characters of each shared text. A text may go on in the next record.
fn read_text_lengths<'a>(mut records: impl Iterator<Item = &'a [u8]>, lengths: &mut Vec<u64>) -> Option<()> {
    let mut data = records.next()?.get(8..)?;
    loop {
        if data.is_empty() {
            data = records.next()?;
        }
        let mut characters = take_number(&mut data, 2)?;
        lengths.push(characters as u64);
        let flags = take_number(&mut data, 1)?;
        let formats = if flags & 8 == 0 { 0 } else { take_number(&mut data, 2)? };
        let phonetics = if flags & 4 == 0 { 0 } else { take_number(&mut data, 4)? };
        let mut width = 1 + (flags & 1);
        while characters * width > data.len() {
            characters -= data.len() / width;
            data = records.next()?;
            width = 1 + (take_number(&mut data, 1)? & 1);
        }
        let mut skipped = characters * width + 4 * formats + phonetics;
        while skipped > data.len() {
            skipped -= data.len();
            data = records.next()?;
        }
        data = &data[skipped..];
    }
}

/// Removes a number of so many bytes, which has the lowest first.
fn take_number(data: &mut &[u8], bytes: usize) -> Option<usize> {
    Some(data.split_off(..bytes)?.iter().rfold(0, |number, byte| number << 8 | usize::from(*byte)))
}

/// Returns the number of two bytes at an offset, or 0 if the data is shorter.
fn number_at(data: &[u8], offset: usize) -> usize {
    data.get(offset..).and_then(|mut rest| take_number(&mut rest, 2)).unwrap_or(0)
}
