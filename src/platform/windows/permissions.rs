//! Files have no modes, and inherit the access list of their folder. A user's profile, which contains the directory for
//! temporary files, is private by default.

use std::fs::{self, File, Metadata, OpenOptions};
use std::io;
use std::path::Path;

pub(crate) fn mode_of(_file: &Metadata) -> Option<u32> {
    None
}

pub(crate) fn set_mode(_file: &File, _mode: u32) -> io::Result<()> {
    Ok(())
}

pub(crate) fn copy_owner(_from: &Metadata, _to: &File) {}

pub(crate) fn private_file_options() -> OpenOptions {
    File::options()
}

pub(crate) fn create_private_directory(path: &Path) -> io::Result<()> {
    fs::create_dir_all(path)
}

pub(crate) fn is_private_directory(found: &Metadata, _user: u32) -> bool {
    found.is_dir()
}
