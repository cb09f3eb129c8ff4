//! Prepares files for a service that runs as another user.

use std::fs::{self, Permissions};
use std::io::{self, ErrorKind};
use std::os::unix::fs::{MetadataExt as _, PermissionsExt as _, chown, lchown};
use std::path::Path;
use std::process::Command;

/// A user of this machine, with the user's primary group.
#[derive(Clone, Copy)]
pub(crate) struct SystemUser {
    uid: u32,
    gid: u32,
}

impl SystemUser {
    /// Looks a user up with `id`, which also knows the users of a directory service.
    pub(crate) fn named(name: &str) -> Result<Self, String> {
        let number = |flag| -> Result<u32, String> {
            let output = Command::new("id").args([flag, "--", name]).output();
            let output = output.map_err(|error| format!("The program id, which finds users, cannot run: {error}"))?;
            let unknown = |_| format!("This machine has no user {name:?}. Create it with useradd --system.");
            String::from_utf8_lossy(&output.stdout).trim().parse().map_err(unknown)
        };
        Ok(Self { uid: number("-u")?, gid: number("-g")? })
    }

    /// Returns true if the mode of a directory lets this user enter it. Ignores further groups and access lists.
    pub(crate) fn can_enter(self, directory: &Path) -> bool {
        let Ok(found) = directory.metadata() else { return true };
        let bit = match (found.uid() == self.uid, found.gid() == self.gid) {
            (true, _) => 0o100,
            (false, true) => 0o010,
            (false, false) => 0o001,
        };
        self.uid == 0 || found.mode() & bit != 0
    }

    /// Makes this user the owner of a file, or of a directory and its content. Follows no links within the directory.
    pub(crate) fn take_over(self, path: &Path) -> io::Result<()> {
        self.take_over_tree(&path.canonicalize()?)
    }

    /// Lets this user enter a directory, if necessary through the user's group.
    pub(crate) fn let_into(self, directory: &Path) -> io::Result<()> {
        if self.can_enter(directory) {
            return Ok(());
        }
        chown(directory, None, Some(self.gid))?;
        set_directory_mode(directory, directory.metadata()?.mode() | 0o050)
    }

    fn take_over_tree(self, path: &Path) -> io::Result<()> {
        if path.symlink_metadata()?.is_dir() {
            for entry in fs::read_dir(path)? {
                match self.take_over_tree(&entry?.path()) {
                    // A temporary file has gone since the directory was read.
                    Err(error) if error.kind() == ErrorKind::NotFound => {}
                    result => result?,
                }
            }
        }
        lchown(path, Some(self.uid), Some(self.gid))
    }
}

pub(crate) fn set_directory_mode(path: &Path, mode: u32) -> io::Result<()> {
    fs::set_permissions(path, Permissions::from_mode(mode))
}
