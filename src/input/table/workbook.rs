//! Reads the sheet of a workbook (`.xlsx`, `.xls` or `.ods`). Each row becomes the line of the same number, with
//! semicolons between the values of its cells, so that all rules of tables hold for it. The [`Sheet`] keeps the rest:
//! the type of each cell, the text that it shows, and whether it is hidden or merged.
//!
//! calamine reads the values, but reports neither number formats nor hidden rows and columns, and does not limit the
//! unpacked size. So the modules below make their own passes over the file.
//!
//! - `file_format` tells workbooks from other files, and `size` refuses one that would take too much memory.
//! - `xlsx`, `xls` and `ods` read the three formats. `xml` and `styles` have what two of them share.
//! - `values` turns a stored cell into a [`SheetCell`], with the help of `number_format` and `formulas`.

mod file_format;
mod formulas;
mod number_format;
mod ods;
mod sheet;
mod size;
mod styles;
mod values;
mod xls;
mod xlsx;
mod xml;

use std::fmt::Display;
use std::io::{Cursor, Read};
use std::sync::Arc;

use calamine::{SheetType, SheetVisible};

use self::file_format::{FileFormat, SNIFFED_BYTES};
pub(super) use self::formulas::{Formula, UNCOMPUTED};
pub(super) use self::sheet::{Position, Runs, Sheet, column_name};
use self::size::{BYTES_MAX, too_large};
pub(super) use self::styles::LOCAL_CURRENCY;
pub(super) use self::values::{CellValue, SheetCell, check_readable};
use super::TableOptions;
use super::columns::listed;

/// Returns the text of a table: the input itself, or a sheet if the input is a workbook. The returned options have the
/// cells of that sheet.
pub(crate) fn as_text(
    mut input: Box<dyn Read>,
    options: &TableOptions,
) -> Result<(Box<dyn Read>, TableOptions), String> {
    let failed = |error| format!("it cannot be read: {error}");
    let mut bytes = Vec::new();
    input.by_ref().take(SNIFFED_BYTES).read_to_end(&mut bytes).map_err(failed)?;
    if file_format::is_text(&bytes)? {
        return match options.sheet {
            Some(_) => Err("it is not a workbook, so leave out --sheet".to_owned()),
            None => Ok((Box::new(Cursor::new(bytes).chain(input)), options.clone())),
        };
    }
    input.take(BYTES_MAX).read_to_end(&mut bytes).map_err(failed)?;
    if bytes.len() as u64 > BYTES_MAX {
        return Err(too_large());
    }
    let wanted = options.sheet.as_deref();
    let mut sheet = match FileFormat::of(&bytes)? {
        FileFormat::Xlsx => xlsx::read(&bytes, wanted),
        FileFormat::Xls => xls::read(&bytes, wanted),
        FileFormat::Ods => ods::read(&bytes, wanted),
    }?;
    sheet.leaves_out_hidden = options.visible_only;
    sheet.discard_placeholders();
    let text = sheet.text()?;
    Ok((Box::new(Cursor::new(text)), TableOptions { cells: Some(Arc::new(sheet)), ..options.clone() }))
}

fn unreadable(error: impl Display) -> String {
    let error = crate::types::text::brief(&error.to_string(), 200);
    format!("it is no workbook that can be read ({error}); save it again as .xlsx, or as CSV")
}

/// Reads the `wanted` sheet, or the only visible one that has rows. `read` takes the index of a sheet.
fn chosen_sheet(
    sheets: &[calamine::Sheet],
    wanted: Option<&str>,
    mut read: impl FnMut(usize) -> Result<Sheet, String>,
) -> Result<Sheet, String> {
    let is_offered = |sheet: &calamine::Sheet| {
        sheet.typ == SheetType::WorkSheet && (wanted.is_some() || sheet.visible == SheetVisible::Visible)
    };
    let mut offered = (0..sheets.len()).filter(|index| is_offered(&sheets[*index]));
    let names = listed(offered.clone().map(|index| &sheets[index].name));
    if let Some(wanted) = wanted {
        let index = offered.find(|index| sheets[*index].name.trim().to_lowercase() == wanted.trim().to_lowercase());
        return read(index.ok_or_else(|| format!("it has no sheet {wanted:?}, only {names}; correct --sheet"))?);
    }
    let mut filled = offered.map(read).filter(|sheet| !sheet.as_ref().is_ok_and(Sheet::is_empty));
    match (filled.next(), filled.next()) {
        (Some(sheet), None) => sheet,
        (None, _) => Err("no visible sheet has rows".to_owned()),
        (Some(_), Some(_)) => Err(format!("several sheets have rows; name one of {names} with --sheet")),
    }
}

#[cfg(test)]
mod tests;
