//! Reads and replaces small files with keys, rights and settings.

use std::fs;
use std::path::Path;

use crate::store::durable;
use crate::types::text_file::SavedText;

/// Returns the text of a file, or `None` if the file is missing.
pub(crate) fn read(file: &Path) -> Result<Option<SavedText>, String> {
    match fs::File::open(file).and_then(SavedText::read) {
        Ok(saved) => Ok(Some(saved)),
        Err(error) if error.kind() == std::io::ErrorKind::NotFound => Ok(None),
        Err(error) => Err(format!("{} cannot be read: {error}", file.display())),
    }
}

/// Gives a file that people edit a new text. Keeps the form in which it was `saved`, and a link that leads to it.
pub(crate) fn rewrite(file: &Path, saved: &SavedText, text: &str, mode: u32) -> Result<(), String> {
    write(file.canonicalize().as_deref().unwrap_or(file), saved.encode(text), mode)
}

/// Writes a file atomically and durably. An existing file keeps its permissions, and a new one gets `mode`.
pub(crate) fn write(file: &Path, bytes: impl AsRef<[u8]>, mode: u32) -> Result<(), String> {
    durable::replace(file, bytes.as_ref(), mode)
        .map_err(|error| format!("{} cannot be written: {error}", file.display()))
}
