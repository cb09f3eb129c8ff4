//! Reads and replaces small files with keys, rights and settings.

use std::fs;
use std::path::Path;

use crate::store::durable;
use crate::types::text_file::read_whole;

/// Returns the text of a file, or `None` if the file is missing.
pub(crate) fn read(file: &Path) -> Result<Option<String>, String> {
    match fs::File::open(file).and_then(read_whole) {
        Ok(text) => Ok(Some(text)),
        Err(error) if error.kind() == std::io::ErrorKind::NotFound => Ok(None),
        Err(error) => Err(format!("{} cannot be read: {error}", file.display())),
    }
}

/// Gives a file that people edit a new text, in UTF-8. Keeps the line ends of Windows, and a link to the file.
pub(crate) fn rewrite(file: &Path, text: &str, mode: u32) -> Result<(), String> {
    let has_returns = fs::read(file).is_ok_and(|bytes| bytes.contains(&b'\r'));
    let text = if has_returns { &text.replace('\n', "\r\n") } else { text };
    write(file.canonicalize().as_deref().unwrap_or(file), text, mode)
}

/// Writes a file atomically and durably. An existing file keeps its permissions, and a new one gets `mode`.
pub(crate) fn write(file: &Path, bytes: impl AsRef<[u8]>, mode: u32) -> Result<(), String> {
    durable::replace(file, bytes.as_ref(), mode)
        .map_err(|error| format!("{} cannot be written: {error}", file.display()))
}
