//! Files inherit the access list of their folder, so none can be given to another user.

use std::io;
use std::path::Path;

#[derive(Clone, Copy)]
pub(crate) enum SystemUser {}

impl SystemUser {
    pub(crate) fn named(_name: &str) -> Result<Self, String> {
        Err("--user is not available on Windows. Run the command as the user of the node.".to_owned())
    }

    pub(crate) fn can_enter(self, _directory: &Path) -> bool {
        match self {}
    }

    pub(crate) fn take_over(self, _path: &Path) -> io::Result<()> {
        match self {}
    }

    pub(crate) fn let_into(self, _directory: &Path) -> io::Result<()> {
        match self {}
    }
}

pub(crate) fn set_directory_mode(_path: &Path, _mode: u32) -> io::Result<()> {
    Ok(())
}
