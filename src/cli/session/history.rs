//! The file with the prompt's lines from earlier sessions. The line editor reads and writes it.

use std::ffi::OsString;
use std::path::PathBuf;

use crate::platform::permissions::{create_private_directory, private_file_options};
use crate::platform::process::HOME_VARIABLE;

/// Returns the history file of a program, and creates it if it is missing. Returns `None` if it cannot be written.
pub(super) fn history_file(program: &str) -> Option<PathBuf> {
    let directory = state_directory(std::env::var_os("XDG_STATE_HOME"), std::env::var_os(HOME_VARIABLE))?.join(program);
    let file = directory.join("history");

    // The file shows payments, so other users must not read it. To achieve that, the editor would change the umask of
    // the whole process, in which the nodes of a demo create files too.
    create_private_directory(&directory).ok()?;
    private_file_options().create(true).append(true).open(&file).ok()?;
    Some(file)
}

/// Returns the directory for the state of programs. Ignores relative paths, as the XDG specification demands.
fn state_directory(state: Option<OsString>, home: Option<OsString>) -> Option<PathBuf> {
    let absolute = |text: Option<OsString>| text.map(PathBuf::from).filter(|path| path.is_absolute());
    absolute(state).or_else(|| absolute(home).map(|home| home.join(".local").join("state")))
}

#[cfg(all(test, unix))]
mod tests {
    use super::*;

    #[test]
    fn the_history_is_in_the_state_directory() {
        let (state, home) = (|| Some("/state".into()), || Some("/home/x".into()));
        assert_eq!(state_directory(state(), home()), Some("/state".into()));
        assert_eq!(state_directory(None, home()), Some("/home/x/.local/state".into()));
        assert_eq!(state_directory(Some("relative".into()), home()), Some("/home/x/.local/state".into()));
        assert_eq!(state_directory(None, None), None);
    }
}
