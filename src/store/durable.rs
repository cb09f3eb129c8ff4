//! Files that keep their names after a power failure.
//!
//! Syncing a file writes its content, and not its entry in the directory. Code that creates or renames a file calls
//! [`sync_name`] before it relies on the file.

use std::fs::{self, File};
use std::io::{self, ErrorKind, Write as _};
use std::path::Path;

/// Makes the name of a new or renamed file durable, by syncing its directory.
pub(crate) fn sync_name(path: &Path) -> io::Result<()> {
    if !cfg!(unix) {
        return Ok(());
    }
    match File::open(directory_of(path))?.sync_all() {
        // Some network file systems cannot sync directories.
        Err(error) if error.kind() == ErrorKind::InvalidInput => Ok(()),
        synced => synced,
    }
}

/// Creates a file with this text, durably. A file that cannot be written completely is removed.
///
/// # Errors
/// Among others, the file exists.
pub(crate) fn create_new(path: &Path, text: &str) -> io::Result<()> {
    let mut file = File::create_new(path)?;
    if let Err(error) = file.write_all(text.as_bytes()).and_then(|()| file.sync_all()) {
        drop(fs::remove_file(path));
        return Err(error);
    }
    sync_name(path)
}

/// Makes a file durable that another process may have left half synced.
pub(crate) fn sync(path: &Path) -> io::Result<()> {
    File::open(path)?.sync_all()?;
    sync_name(path)
}

/// Creates the missing directories above a file, and makes their names durable.
pub(crate) fn create_parents(path: &Path) -> io::Result<()> {
    let directory = directory_of(path);
    if directory.is_dir() {
        return Ok(());
    }
    create_parents(directory)?;
    match fs::create_dir(directory) {
        // Another process was faster.
        Err(_) if directory.is_dir() => {}
        created => created?,
    }
    sync_name(directory)
}

/// Returns the directory that contains a file.
pub(super) fn directory_of(path: &Path) -> &Path {
    path.parent().filter(|directory| !directory.as_os_str().is_empty()).unwrap_or(Path::new("."))
}
