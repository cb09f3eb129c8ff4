//! A file that gets its final name only when it is complete.

use std::ffi::{OsStr, OsString};
use std::fs::{self, File};
use std::io::{self, BufWriter, Seek as _, Write as _};
use std::path::Path;

use tempfile::TempPath;

use super::write_error;
use crate::cli::CommandFailure;
use crate::platform::files::sync_all;
use crate::store::durable::{create_private_file, directory_of, inherit_access, sync_name};

const SUFFIX: &str = ".partial";

/// A file that is being written under a temporary name. Dropping it before [`PartialFile::finish`] deletes it.
pub(in crate::cli::commands) struct PartialFile<'a> {
    file: &'a Path,
    force: bool,
    partial: TempPath,
    /// Holds a lock, by which other processes know that the file is not abandoned.
    writer: BufWriter<File>,
}

impl<'a> PartialFile<'a> {
    pub(in crate::cli::commands) fn new(file: &'a Path, force: bool) -> Result<Self, CommandFailure> {
        let shown = file.display();
        let name = match file.file_name() {
            Some(name) if !file.is_dir() => name,
            _ => return Err(CommandFailure::usage(format!("{shown} is a directory. Give the name of a file in it."))),
        };
        check_destination(file, force)?;

        let prefix = OsString::from_iter([OsStr::new("."), name, OsStr::new(".")]);
        remove_abandoned(directory_of(file), &prefix);
        let create = |path: &Path| -> io::Result<File> {
            let created = create_private_file(path)?;
            // On a file system without locks, other processes cannot lock the file either, and so leave it alone.
            drop(created.try_lock());
            Ok(created)
        };
        let created = tempfile::Builder::new().prefix(&prefix).suffix(SUFFIX).make_in(directory_of(file), create);
        let (created, partial) = created.map_err(|error| write_error(file, &error))?.into_parts();
        inherit_access(&created, file).map_err(|error| write_error(file, &error))?;
        Ok(Self { file, force, partial, writer: BufWriter::new(created) })
    }

    pub(in crate::cli::commands) fn line(&mut self, line: &str) -> Result<(), CommandFailure> {
        writeln!(self.writer, "{line}").map_err(|error| write_error(self.file, &error))
    }

    /// Writes `text` over the first bytes of the file. No line may follow.
    pub(in crate::cli::commands) fn overwrite_start(&mut self, text: &str) -> Result<(), CommandFailure> {
        let written = self.writer.rewind().and_then(|()| self.writer.write_all(text.as_bytes()));
        written.map_err(|error| write_error(self.file, &error))
    }

    pub(super) fn sync(&mut self) -> Result<(), CommandFailure> {
        let on_disk = self.writer.flush().and_then(|()| sync_all(self.writer.get_ref()));
        on_disk.map_err(|error| write_error(self.file, &error))
    }

    pub(in crate::cli::commands) fn finish(mut self) -> Result<(), CommandFailure> {
        self.sync()?;
        // Another process may have created the file meanwhile.
        check_destination(self.file, self.force)?;
        let named = self.partial.persist(self.file).map_err(io::Error::from).and_then(|()| sync_name(self.file));
        named.map_err(|error| write_error(self.file, &error))
    }
}

/// Deletes the temporary files that killed processes have left, because each may be as large as a backup.
fn remove_abandoned(directory: &Path, prefix: &OsStr) {
    let is_partial = |name: &OsStr| {
        let rest = name.as_encoded_bytes().strip_prefix(prefix.as_encoded_bytes());
        let random = rest.and_then(|rest| rest.strip_suffix(SUFFIX.as_bytes()));
        random.is_some_and(|random| random.iter().all(u8::is_ascii_alphanumeric))
    };
    for entry in fs::read_dir(directory).into_iter().flatten().flatten() {
        if is_partial(&entry.file_name())
            && entry.file_type().is_ok_and(|kind| kind.is_file())
            && File::open(entry.path()).is_ok_and(|file| file.try_lock().is_ok())
        {
            drop(fs::remove_file(entry.path()));
        }
    }
}

fn check_destination(file: &Path, force: bool) -> Result<(), CommandFailure> {
    let Ok(found) = file.symlink_metadata() else { return Ok(()) };
    let shown = file.display();
    if !found.is_file() {
        // Renaming would replace a device, a pipe or a link that others may use.
        return Err(CommandFailure::usage(format!(
            "{shown} is not a regular file. Choose another name, or - for stdout."
        )));
    }
    if force {
        Ok(())
    } else {
        Err(CommandFailure::usage(format!(
            "{shown} already exists. Choose another name, or pass --force to overwrite it."
        )))
    }
}
