//! The files beside the main file of an index: its snapshot, and its sorted keys. Their names are that of the main file
//! (`rows_path`), a dot and a suffix.

use std::fs::{self, File};
use std::io::{self, Seek as _, SeekFrom, Write as _};
use std::path::{Path, PathBuf};

use super::rows::check_room_for;
use crate::platform::files::sync_data;
use crate::platform::permissions::private_file_options;
use crate::store::durable;

/// Number of bytes that are synced at once. More would delay the syncs for which payments wait.
pub(super) const PORTION_BYTES: usize = 1 << 20;

pub(super) fn path_of(rows_path: &Path, suffix: &str) -> PathBuf {
    let mut name = rows_path.as_os_str().to_owned();
    name.push(format!(".{suffix}"));
    name.into()
}

/// Returns the suffixes of the existing files.
pub(super) fn suffixes(rows_path: &Path) -> Vec<String> {
    let prefix = format!("{}.", rows_path.file_name().unwrap_or_default().display());
    let entries = fs::read_dir(durable::directory_of(rows_path)).into_iter().flatten().flatten();
    entries.filter_map(|entry| Some(entry.file_name().to_string_lossy().strip_prefix(&prefix)?.to_owned())).collect()
}

/// A file that gets its name when it is complete and durable. Dropping it earlier deletes the file.
pub(super) struct NewFile {
    file: File,
    path: PathBuf,
    unfinished_path: PathBuf,
    portion: Vec<u8>,
}

impl NewFile {
    /// Begins a file, if the disk has room for about so many bytes.
    pub(super) fn create(path: &Path, bytes: u64) -> io::Result<Self> {
        let unfinished_path = path_of(path, "new");
        let file = private_file_options().write(true).create(true).truncate(true).open(&unfinished_path)?;
        let new = Self { file, path: path.to_owned(), unfinished_path, portion: Vec::new() };
        check_room_for(&new.unfinished_path, bytes).map(|()| new)
    }

    pub(super) fn append(&mut self, bytes: &[u8]) -> io::Result<()> {
        self.portion.extend_from_slice(bytes);
        if self.portion.len() < PORTION_BYTES { Ok(()) } else { self.write_portion() }
    }

    /// Writes a portion at a position. This is for files to which nothing is appended.
    pub(super) fn write_at(&mut self, offset: u64, bytes: &[u8]) -> io::Result<()> {
        self.file.seek(SeekFrom::Start(offset))?;
        self.portion.extend_from_slice(bytes);
        self.write_portion()
    }

    /// Replaces any earlier file of this name.
    pub(super) fn finish(mut self) -> io::Result<()> {
        self.write_portion()?;
        fs::rename(&self.unfinished_path, &self.path)?;
        durable::sync_name(&self.path)
    }

    fn write_portion(&mut self) -> io::Result<()> {
        check_room_for(&self.unfinished_path, self.portion.len() as u64)?;
        self.file.write_all(&self.portion)?;
        self.portion.clear();
        sync_data(&self.file)
    }
}

impl Drop for NewFile {
    fn drop(&mut self) {
        drop(fs::remove_file(&self.unfinished_path));
    }
}
