//! The owners and modes of files.

use std::fs::{DirBuilder, File, Metadata, OpenOptions, Permissions};
use std::io;
use std::os::unix::fs::{DirBuilderExt as _, MetadataExt as _, OpenOptionsExt as _, PermissionsExt as _, fchown};
use std::path::Path;

/// Returns the mode of a file, if the system has modes.
pub(crate) fn mode_of(file: &Metadata) -> Option<u32> {
    Some(file.mode())
}

pub(crate) fn set_mode(file: &File, mode: u32) -> io::Result<()> {
    file.set_permissions(Permissions::from_mode(mode))
}

/// Gives a file the owner and the group of another, as far as this user may.
pub(crate) fn copy_owner(from: &Metadata, to: &File) {
    // Only root may give a file away, and other users may only choose among their own groups.
    drop(fchown(to, Some(from.uid()), Some(from.gid())).or_else(|_| fchown(to, None, Some(from.gid()))));
}

/// Returns options with which a new file is closed to other users.
pub(crate) fn private_file_options() -> OpenOptions {
    let mut options = File::options();
    options.mode(0o600);
    options
}

/// Creates the missing directories of a path, and closes those to other users.
pub(crate) fn create_private_directory(path: &Path) -> io::Result<()> {
    DirBuilder::new().recursive(true).mode(0o700).create(path)
}

/// Returns true for a directory that only this user can access.
pub(crate) fn is_private_directory(found: &Metadata, user: u32) -> bool {
    found.is_dir() && found.uid() == user && found.mode() & 0o077 == 0
}
