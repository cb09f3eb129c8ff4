//! Reads `.ods` files. They store the text that each cell shows beside its value, so no number format is needed.
//! calamine leaves that text out, and is not used here.

use std::collections::BTreeSet;
use std::ops::Range;

use calamine::{CellErrorType, Data, SheetType, SheetVisible};
use quick_xml::escape::resolve_predefined_entity;
use quick_xml::events::{BytesStart, Event};

use super::formulas::Formula;
use super::size::{BYTES_MAX, too_large};
use super::values::{Look, StoredCell};
use super::xml::{Archive, attribute, for_each_event, is_set};
use super::{Position, Sheet, chosen_sheet, unreadable};

/// The content of a file, as far as it is read.
#[derive(Default)]
struct OdsContent {
    names: Vec<calamine::Sheet>,
    sheets: Vec<Sheet>,
    /// The name of the style that is being defined, and the styles that hide a sheet.
    style: String,
    hiding_styles: BTreeSet<String>,
    /// The number of padded digits in the format that is being defined.
    padded_digits: u32,
    /// The characters that formats such as `000 000` put between padded digits.
    pattern_separators: BTreeSet<char>,
    is_in_pattern: bool,
    /// The rows and the columns that the current element stands for.
    rows: Range<u32>,
    columns: Range<u32>,
    /// The start of the current cell, and its paragraphs.
    cell: Option<BytesStart<'static>>,
    shown: Option<String>,
    is_in_paragraph: bool,
    /// The depth within a comment, a drawing or a link to other data, whose texts and tables do not count.
    foreign_depth: usize,
    /// Number of blanks that the file has written as a count.
    blanks: u64,
}

pub(super) fn read(bytes: &[u8], wanted: Option<&str>) -> Result<Sheet, String> {
    let mut content = OdsContent::default();
    for_each_event(&Archive::open(bytes)?.member("content.xml")?, |event| content.read_event(event))?;
    chosen_sheet(&content.names, wanted, |index| Ok(std::mem::take(&mut content.sheets[index])))
}

impl OdsContent {
    fn read_event(&mut self, event: Event<'_>) -> Result<(), String> {
        match event {
            Event::Start(_) if self.foreign_depth > 0 => self.foreign_depth += 1,
            Event::End(_) if self.foreign_depth > 0 => self.foreign_depth -= 1,
            _ if self.foreign_depth > 0 => {}
            Event::Start(element) => self.begin(element)?,
            Event::End(element) => match element.name().0 {
                "text:p" => self.is_in_paragraph = false,
                "number:embedded-text" => self.is_in_pattern = false,
                "table:table-cell" | "table:covered-table-cell" => self.end_cell()?,
                _ => {}
            },
            Event::Text(text) if self.is_in_pattern => self.pattern_separators.extend(text.xml10_content().chars()),
            Event::Text(text) => self.show(&text.xml10_content()),
            Event::CData(text) => self.show(&text.xml10_content()),
            Event::GeneralRef(entity) => match entity.resolve_char_ref().map_err(unreadable)? {
                Some(character) => self.show(&character.to_string()),
                None => self.show(resolve_predefined_entity(&entity).unwrap_or_default()),
            },
            _ => {}
        }
        Ok(())
    }

    fn show(&mut self, text: &str) {
        if self.is_in_paragraph
            && let Some(shown) = &mut self.shown
        {
            shown.push_str(text);
        }
    }

    fn begin(&mut self, element: BytesStart<'_>) -> Result<(), String> {
        let count = |name| attribute::<u32>(&element, name).unwrap_or(1).max(1);
        let following = |before: &Range<u32>, name| before.end..before.end.saturating_add(count(name));
        let is_hidden = || attribute::<String>(&element, "table:visibility").is_some_and(|value| value != "visible");

        match element.name().0 {
            "style:style" => self.style = attribute(&element, "style:name").unwrap_or_default(),
            "style:table-properties" if attribute(&element, "table:display") == Some(false) => {
                self.hiding_styles.insert(std::mem::take(&mut self.style));
            }
            "number:number" => self.padded_digits = count("number:min-integer-digits"),
            "number:embedded-text" => self.is_in_pattern = count("number:position") < self.padded_digits,
            "table:table" => self.begin_sheet(&element),
            "table:table-column" => {
                self.columns = following(&self.columns, "table:number-columns-repeated");
                if is_hidden()
                    && let Some(sheet) = self.sheets.last_mut()
                {
                    sheet.hidden_columns.insert(self.columns.clone());
                }
            }
            "table:table-row" => {
                self.rows = following(&self.rows, "table:number-rows-repeated");
                self.columns = 0..0;
                if is_hidden()
                    && let Some(sheet) = self.sheets.last_mut()
                {
                    sheet.hidden_rows.insert(self.rows.clone());
                }
            }
            "table:table-cell" | "table:covered-table-cell" => {
                self.columns = following(&self.columns, "table:number-columns-repeated");
                self.shown = None;
                self.cell = Some(element.into_owned());
            }
            "text:p" => {
                self.is_in_paragraph = true;
                self.show(" ");
                self.shown.get_or_insert_default();
            }
            "text:s" | "text:tab" | "text:line-break" => {
                self.blanks += u64::from(count("text:c"));
                if self.blanks > BYTES_MAX {
                    return Err(too_large());
                }
                self.show(&" ".repeat(count("text:c") as usize));
            }
            name if name.starts_with("draw:") || matches!(name, "office:annotation" | "table:dde-links") => {
                self.foreign_depth = 1;
            }
            _ => {}
        }
        Ok(())
    }

    fn begin_sheet(&mut self, element: &BytesStart<'_>) {
        let style = attribute::<String>(element, "table:style-name");
        let is_hidden = style.is_some_and(|style| self.hiding_styles.contains(&style));
        self.names.push(calamine::Sheet {
            name: attribute(element, "table:name").unwrap_or_default(),
            typ: SheetType::WorkSheet,
            visible: if is_hidden { SheetVisible::Hidden } else { SheetVisible::Visible },
        });
        self.sheets.push(self.sheets.last().map_or_default(Sheet::next_of_file));
        self.rows = 0..0;
        self.columns = 0..0;
    }

    fn end_cell(&mut self) -> Result<(), String> {
        let (Some(cell), Some(sheet)) = (self.cell.take(), self.sheets.last_mut()) else { return Ok(()) };
        let first = Position { row: self.rows.start, column: self.columns.start };
        let last = |start: u32, name| start.saturating_add(attribute::<u32>(&cell, name).unwrap_or(1).max(1) - 1);
        let row = last(first.row, "table:number-rows-spanned");
        sheet.merge(first, Position { row, column: last(first.column, "table:number-columns-spanned") })?;

        let shown = self.shown.take();
        let value = stored_value(&cell, shown.as_deref())?;
        let formula: Option<String> = attribute(&cell, "table:formula");
        // A formula that shows nothing has an empty paragraph. One that was never computed has none.
        let is_uncomputed = formula.is_some() && shown.is_none() && value == Data::Empty;
        let shown = match &value {
            Data::Float(number) => shown_number(&cell, *number, shown),
            _ => shown.filter(|shown| !shown.is_empty()),
        };

        let is_pattern = |text: &str| text.contains(|c| matches!(c, ' ' | '.') && self.pattern_separators.contains(&c));
        let name = self.names.last().map_or("", |sheet| &sheet.name);
        let stored = StoredCell {
            value: (!is_uncomputed).then_some(&value),
            look: shown.as_deref().map_or(Look::General, |text| Look::Shown { text, is_pattern: is_pattern(text) }),
            is_typed: false,
            formula: formula.map(|formula| Formula::parse(&formula, first, name)),
        };
        sheet.add_repeated(self.rows.clone(), self.columns.clone(), &stored)
    }
}

fn stored_value(cell: &BytesStart<'_>, shown: Option<&str>) -> Result<Data, String> {
    let text = |name| attribute::<String>(cell, name);
    let is_error = ["office:value-type", "calcext:value-type"].map(text).contains(&Some("error".to_owned()));
    Ok(if is_error {
        Data::Error(CellErrorType::Other(shown.unwrap_or_default().to_owned()))
    } else if let Some(number) = text("office:value") {
        Data::Float(number.trim().parse().map_err(unreadable)?)
    } else if let Some(date) = text("office:date-value") {
        Data::DateTimeIso(date)
    } else if let Some(duration) = text("office:time-value") {
        Data::DurationIso(duration)
    } else if text("office:boolean-value").is_some() {
        Data::Bool(is_set(cell, "office:boolean-value"))
    } else {
        text("office:string-value").or(shown.map(str::to_owned)).map_or(Data::Empty, Data::String)
    })
}

/// Returns the text that a spreadsheet shows for a number. Libraries write none, or only the number in their own way.
fn shown_number(cell: &BytesStart<'_>, number: f64, written: Option<String>) -> Option<String> {
    // pandas writes 571.0 for a cell that shows 571.
    let has_style = attribute::<String>(cell, "table:style-name").is_some();
    let written = written.filter(|written| has_style || *written != format!("{number:?}"));
    let is_bare = written.as_ref().is_none_or(|written| written.parse::<f64>().is_ok());
    let digits = || written.clone().unwrap_or_else(|| number.to_string());
    match (attribute::<String>(cell, "office:value-type").as_deref(), attribute::<String>(cell, "office:currency")) {
        (Some("percentage"), _) if is_bare => Some(format!("{}%", number * 100.0)),
        (Some("currency"), Some(currency)) if is_bare => Some(format!("{} {currency}", digits())),
        _ => written,
    }
}
