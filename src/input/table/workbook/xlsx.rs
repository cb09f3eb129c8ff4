//! Reads `.xlsx` files. calamine reads the values and formulas. A pass of our own reads the number formats, the hidden
//! rows and columns, and the merged areas, because the checks need more about them than calamine reports.

use std::collections::BTreeMap;
use std::io::Cursor;

use calamine::{Data, Reader as _, Xlsx, XlsxFormulaMetadata};
use quick_xml::events::{BytesStart, Event};

use super::formulas::Formula;
use super::size::{CELLS_MAX, too_many_cells};
use super::styles::Styles;
use super::values::StoredCell;
use super::xml::{Archive, attribute, for_each_element, for_each_event, is_set};
use super::{Position, Sheet, chosen_sheet, unreadable};

struct XlsxFile<'a> {
    values: Xlsx<Cursor<&'a [u8]>>,
    archive: Archive<'a>,
    /// The part of each sheet, by the name of the sheet.
    paths: BTreeMap<String, String>,
    styles: Styles,
}

pub(super) fn read(bytes: &[u8], wanted: Option<&str>) -> Result<Sheet, String> {
    let mut file = XlsxFile::open(bytes)?;
    let sheets = file.values.sheets_metadata().to_vec();
    chosen_sheet(&sheets, wanted, |index| file.read_sheet(&sheets[index].name))
}

impl<'a> XlsxFile<'a> {
    fn open(bytes: &'a [u8]) -> Result<Self, String> {
        let values = Xlsx::new(Cursor::new(bytes)).map_err(unreadable)?;
        let mut archive = Archive::open(bytes)?;
        let mut workbook = "xl/workbook.xml".to_owned();
        for_each_element(&archive.member("_rels/.rels")?, |_, element| {
            if attribute::<String>(element, "Type").is_some_and(|kind| kind.ends_with("/officeDocument")) {
                workbook = target(element, "");
            }
        })?;
        let (folder, file_name) = workbook.split_at(workbook.rfind('/').map_or(0, |at| at + 1));
        let mut targets = BTreeMap::<String, _>::new();
        for_each_element(&archive.member(&format!("{folder}_rels/{file_name}.rels"))?, |_, element| {
            targets.extend(attribute(element, "Id").map(|id| (id, target(element, folder))));
        })?;
        let mut paths = BTreeMap::new();
        for_each_element(&archive.member(&workbook)?, |name, element| {
            if name == "sheet" {
                let path = attribute::<String>(element, "id").and_then(|id| targets.remove(&id));
                paths.extend(attribute(element, "name").zip(path));
            }
        })?;
        let styles = read_styles(&archive.member(&format!("{folder}styles.xml"))?)?;
        Ok(Self { values, archive, paths, styles })
    }

    fn read_sheet(&mut self, name: &str) -> Result<Sheet, String> {
        let path = self.paths.get(name).ok_or_else(|| unreadable("a sheet is missing"))?;
        let mut sheet = Sheet::default();
        let cell_styles = read_layout(&self.archive.member(path)?, &mut sheet)?;
        let mut shared_formulas = BTreeMap::new();
        let mut cells = self.values.worksheet_cells_reader(name).map_err(unreadable)?;
        while let Some(cell) = cells.next_cell_with_formula_metadata().map_err(unreadable)? {
            let at = Position::from(cell.pos);
            let value = Data::from(cell.value);
            let formula = cell.formula.as_ref().map(|stored| match stored {
                XlsxFormulaMetadata::Normal { formula } => Formula::parse(formula, at, name),
                XlsxFormulaMetadata::Shared { shared_index, formula, .. } => {
                    *shared_formulas.entry(*shared_index).or_insert(Formula::parse(formula, at, name))
                }
                derived => {
                    let shared = derived.shared_index().and_then(|index| shared_formulas.get(&index));
                    shared.copied().unwrap_or(Formula::Other)
                }
            });
            let is_uncomputed = formula.is_some() && value == Data::Empty;
            let (look, is_typed) = self.styles.get(cell_styles.get(&at).copied().unwrap_or(0));
            sheet.add(at, &StoredCell { value: (!is_uncomputed).then_some(&value), look, is_typed, formula })?;
        }
        Ok(sheet)
    }
}

/// Returns the part that a relationship in this folder leads to.
fn target(relationship: &BytesStart<'_>, folder: &str) -> String {
    let target: String = attribute(relationship, "Target").unwrap_or_default();
    target.strip_prefix('/').map_or_else(|| format!("{folder}{target}"), str::to_owned)
}

fn read_styles(xml: &str) -> Result<Styles, String> {
    let mut styles = Styles::default();
    // Other lists have elements of the same names, for named styles and for conditional formats.
    let mut list = String::new();
    for_each_element(xml, |name, element| match name {
        "numFmts" | "cellStyleXfs" | "cellXfs" | "dxfs" => name.clone_into(&mut list),
        "numFmt" if list == "numFmts" => {
            if let Some((id, code)) = attribute(element, "numFmtId").zip(attribute::<String>(element, "formatCode")) {
                styles.define_format(id, &code);
            }
        }
        "xf" if list == "cellXfs" => {
            styles.add(attribute(element, "numFmtId").unwrap_or(0), is_set(element, "quotePrefix"));
        }
        _ => {}
    })?;
    Ok(styles)
}

/// Adds the hidden rows and columns and the merged areas to a sheet. Returns the styles of the cells with a value.
fn read_layout(xml: &str, sheet: &mut Sheet) -> Result<BTreeMap<Position, usize>, String> {
    let mut styles = BTreeMap::new();
    // A row or a cell without a position follows the one before it.
    let mut next = Position::default();
    let mut styled_cell = None;
    let is_hidden = |element: &BytesStart<'_>, size| is_set(element, "hidden") || attribute(element, size) == Some(0.0);

    for_each_event(xml, |event| {
        let element = match event {
            Event::Start(element) => element,
            Event::End(element) if element.local_name().as_ref() == "row" => {
                next = Position { row: next.row.saturating_add(1), column: 0 };
                return Ok(());
            }
            _ => return Ok(()),
        };

        let index = |name| attribute::<u32>(&element, name).and_then(|number| number.checked_sub(1));
        match element.local_name().as_ref() {
            "col" if is_hidden(&element, "width") => {
                let first = index("min").unwrap_or(0);
                sheet.hidden_columns.insert(first..index("max").unwrap_or(first) + 1);
            }
            "row" => {
                next.row = index("r").unwrap_or(next.row);
                if is_hidden(&element, "ht") {
                    sheet.hidden_rows.insert(next.row..next.row.saturating_add(1));
                }
            }
            "c" => {
                let at = attribute::<String>(&element, "r").and_then(|name| Position::parse(&name)).unwrap_or(next);
                next.column = at.column.saturating_add(1);
                styled_cell = attribute(&element, "s").map(|style| (at, style));
            }
            "v" | "is" => styles.extend(styled_cell.take()),
            "mergeCell" => {
                let area: String = attribute(&element, "ref").unwrap_or_default();
                if let [first, last] = area.split(':').filter_map(Position::parse).collect::<Vec<_>>()[..] {
                    sheet.merge(first, last)?;
                }
            }
            _ => {}
        }

        if styles.len() as u64 > CELLS_MAX { Err(too_many_cells()) } else { Ok(()) }
    })?;
    Ok(styles)
}
