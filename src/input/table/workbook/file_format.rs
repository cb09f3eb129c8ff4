//! Finds the format of a file by its content. Many files that are named `.xls` are something else.

use std::io::Cursor;

use super::xml::Archive;
use super::{size, unreadable};

/// Number of bytes at the beginning of a file that show whether it is a text.
pub(super) const SNIFFED_BYTES: u64 = 512;

const ZIP_BEGINNING: &[u8] = b"PK\x03\x04";
const COMPOUND_FILE_BEGINNING: &[u8] = b"\xd0\xcf\x11\xe0";

const SAVE_AGAIN: &str = "open it in a spreadsheet, and save it as .xlsx or CSV";
const EXPORT_AGAIN: &str = "copy its table into a spreadsheet, and save that as .xlsx or CSV";

/// Zip archives that are no readable workbooks: the name of a part that only they have, their format, and advice.
const OTHER_ARCHIVES: [(&str, &str, &str); 4] = [
    ("xl/workbook.bin", "a binary workbook (.xlsb)", SAVE_AGAIN),
    ("Index/Document.iwa", "a document of Apple Numbers", "export it as .xlsx or CSV"),
    ("word/document.xml", "a Word document", EXPORT_AGAIN),
    ("ppt/presentation.xml", "a PowerPoint presentation", EXPORT_AGAIN),
];

const HTML_TAGS: [&str; 8] = ["<!doctype html", "<html", "<head", "<meta", "<style", "<body", "<div", "<table"];

/// The formats of workbooks that can be read.
pub(super) enum FileFormat {
    Xlsx,
    Xls,
    Ods,
}

fn other_format(format: &str, advice: &str) -> String {
    format!("this is {format}; {advice}")
}

pub(super) fn has_password() -> String {
    other_format("a workbook with a password", "save a copy without the password")
}

/// Returns true if a file that begins with these bytes may be a table in text, and false if it may be a workbook.
///
/// # Errors
/// The file has another format that spreadsheets open.
pub(super) fn is_text(beginning: &[u8]) -> Result<bool, String> {
    if beginning.starts_with(ZIP_BEGINNING) || beginning.starts_with(COMPOUND_FILE_BEGINNING) {
        return Ok(false);
    }
    // Leaves out a byte order mark, and the zeros of UTF-16.
    let ascii = beginning.iter().filter(|byte| matches!(byte, 1..0x80));
    let text: String = ascii.map(|byte| char::from(byte.to_ascii_lowercase())).collect();
    let text = text.trim_start();
    let format = match beginning {
        [9, 0 | 2 | 4 | 8, 4 | 6 | 8 | 16, 0, ..] => "a workbook of Excel 4 or a similar program",
        _ if text.starts_with("<?xml") && !text.contains("<html") || text.starts_with("<workbook") => "an XML file",
        _ if text.starts_with('<') && HTML_TAGS.iter().any(|tag| text.contains(tag)) => "a web page (HTML)",
        _ if text.starts_with('<') && (text.contains("</") || text.starts_with("<!--")) => "an XML or HTML file",
        _ if text.starts_with("mime-version:") => "a web page archive (MHTML)",
        _ if text.starts_with("id;p") && text.contains("\nc;") || text.starts_with("id;pwxl") => "a SYLK file",
        _ => return Ok(true),
    };
    Err(other_format(format, SAVE_AGAIN))
}

impl FileFormat {
    /// Returns the format of a file that is not a text.
    pub(super) fn of(bytes: &[u8]) -> Result<Self, String> {
        if bytes.starts_with(ZIP_BEGINNING) { Self::of_zip(bytes) } else { Self::of_compound_file(bytes) }
    }

    fn of_zip(bytes: &[u8]) -> Result<Self, String> {
        let mut archive = Archive::open(bytes)?;
        if let Some((_, format, advice)) = OTHER_ARCHIVES.iter().find(|(member, ..)| archive.has(member)) {
            return Err(other_format(format, advice));
        }
        if archive.has("encrypted-package") {
            return Err(has_password());
        }
        let is_ods = archive.has("content.xml");
        if !is_ods && !archive.has("_rels/.rels") && !archive.has("xl/workbook.xml") {
            return Err(other_format("a zip archive", "unpack it, and name the file inside"));
        }
        size::check_zip(bytes)?;
        if !is_ods {
            return Ok(Self::Xlsx);
        }
        if archive.member("META-INF/manifest.xml")?.contains("encryption-data") {
            return Err(has_password());
        }
        match archive.member("mimetype")?.contains("spreadsheet") {
            true => Ok(Self::Ods),
            false => Err(other_format("an OpenDocument file that is not a spreadsheet", EXPORT_AGAIN)),
        }
    }

    fn of_compound_file(bytes: &[u8]) -> Result<Self, String> {
        let file = cfb::CompoundFile::open(Cursor::new(bytes)).map_err(unreadable)?;
        if file.is_stream("EncryptedPackage") {
            Err(has_password())
        } else if file.is_stream("Workbook") || file.is_stream("Book") {
            Ok(Self::Xls)
        } else {
            Err(other_format("an Office document that is not a workbook, such as a .doc file", EXPORT_AGAIN))
        }
    }
}
