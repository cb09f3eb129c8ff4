//! Files that keep their names after a power failure.
//!
//! Syncing a file writes its content, and not its entry in the directory. Code that creates or renames a file calls
//! [`sync_name`] before it relies on the file.

use std::fs::{self, File};
use std::io::{self, ErrorKind, Write as _};
use std::path::Path;

use tempfile::NamedTempFile;

use crate::platform::files::{FileId, sync_all, sync_directory, sync_file};
use crate::platform::permissions::private_file_options;
use crate::platform::permissions::{copy_owner, create_private_directory, set_mode};

/// Makes the name of a new or renamed file durable, by syncing its directory.
pub(crate) fn sync_name(path: &Path) -> io::Result<()> {
    sync_directory(directory_of(path))
}

/// Creates a file with this text, durably, which only this user may read. A file that cannot be written completely is
/// removed.
///
/// # Errors
/// Among others, the file exists.
pub(crate) fn create_new_private(path: &Path, text: &str) -> io::Result<()> {
    let mut file = create_private_file(path)?;
    if let Err(error) = file.write_all(text.as_bytes()).and_then(|()| sync_all(&file)) {
        drop(fs::remove_file(path));
        return Err(error);
    }
    sync_name(path)
}

/// Like [`File::create_new`], for a file that only this user may read.
pub(crate) fn create_private_file(path: &Path) -> io::Result<File> {
    private_file_options().read(true).write(true).create_new(true).open(path)
}

/// Writes a file atomically and durably. An existing file keeps its permissions, and a new one gets `mode`.
pub(crate) fn replace(path: &Path, bytes: &[u8], mode: u32) -> io::Result<()> {
    let mut new = create_beside(path, mode)?;
    new.write_all(bytes)?;
    sync_all(new.as_file())?;
    new.persist(path)?;
    sync_name(path)
}

/// Like [`replace`], for a file that a power failure may damage.
pub(crate) fn replace_unsynced(path: &Path, bytes: &[u8], mode: u32) -> io::Result<()> {
    let mut new = create_beside(path, mode)?;
    new.write_all(bytes)?;
    new.persist(path)?;
    Ok(())
}

/// Creates the temporary file that is going to replace the file at `path`.
fn create_beside(path: &Path, mode: u32) -> io::Result<NamedTempFile> {
    let new = NamedTempFile::new_in(directory_of(path))?;
    if !inherit_access(new.as_file(), path)? {
        // Some file systems, such as FAT, have no modes. Elsewhere, a failure leaves the file private.
        drop(set_mode(new.as_file(), mode));
    }
    Ok(new)
}

/// Makes a file durable that another process may have left half synced.
pub(crate) fn sync(path: &Path) -> io::Result<()> {
    sync_file(path)?;
    sync_name(path)
}

/// Gives a new file the permissions and the owner of the file at `path`, which it is going to replace. Returns false if
/// there is no such file.
pub(crate) fn inherit_access(new: &File, path: &Path) -> io::Result<bool> {
    let Ok(old) = path.metadata() else { return Ok(false) };
    copy_owner(&old, new);
    match new.set_permissions(old.permissions()) {
        // Some file systems, such as FAT, have the same permissions for all files.
        Err(_) if new.metadata()?.permissions() == old.permissions() => Ok(true),
        set => set.map(|()| true),
    }
}

/// Renames a file to `NAME.kept`, or else to the first of `NAME.kept-2` and so on that is free. Returns the new path.
pub(crate) fn move_aside(path: &Path) -> io::Result<std::path::PathBuf> {
    let mut number = 1;
    loop {
        let mut kept = path.as_os_str().to_owned();
        kept.push(if number == 1 { ".kept".to_owned() } else { format!(".kept-{number}") });
        // Creating the file reserves its name against other processes.
        match File::create_new(&kept).map(drop) {
            Ok(()) => {
                fs::rename(path, &kept).inspect_err(|_| drop(fs::remove_file(&kept)))?;
                return sync_name(path).map(|()| kept.into());
            }
            Err(error) if error.kind() == ErrorKind::AlreadyExists => number += 1,
            Err(error) => return Err(error),
        }
    }
}

/// Returns true if `path` still leads to this open file. Writes to a file that was deleted or replaced succeed, and
/// are lost.
pub(crate) fn is_at(file: &File, path: &Path) -> bool {
    FileId::at(path).is_ok_and(|named| FileId::of(file).is_ok_and(|open| named == open))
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

/// Like [`create_parents`], for a file with card numbers. A new directory for it is closed to other users.
///
/// The directories further up stay open, so that the store can be handed to the user of a service.
pub(crate) fn create_private_parent(path: &Path) -> io::Result<()> {
    let directory = directory_of(path);
    if directory.is_dir() {
        return Ok(());
    }
    create_parents(directory)?;
    create_private_directory(directory)?;
    sync_name(directory)
}

/// Returns the directory that contains a file.
pub(crate) fn directory_of(path: &Path) -> &Path {
    path.parent().filter(|directory| !directory.as_os_str().is_empty()).unwrap_or(Path::new("."))
}

#[cfg(all(test, unix))]
mod tests {
    use super::*;
    use crate::platform::permissions::mode_of;

    #[test]
    fn a_replaced_file_keeps_its_mode_and_leaves_nothing_beside_it() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("file");
        let found = || (fs::read_to_string(&path).unwrap(), mode_of(&path.metadata().unwrap()).unwrap() & 0o777);

        replace(&path, b"first", 0o640).unwrap();
        assert_eq!(found(), ("first".to_owned(), 0o640));

        replace(&path, b"second", 0o600).unwrap();
        assert_eq!(found(), ("second".to_owned(), 0o640));
        assert_eq!(fs::read_dir(directory.path()).unwrap().count(), 1);
    }
}
