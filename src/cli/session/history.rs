//! The history of the prompt: lines from earlier sessions. The prompt also works without its file, so errors are
//! ignored.

use std::ffi::OsString;
use std::fs::File;
use std::io::{Read as _, Write as _};
use std::path::{Path, PathBuf};

use crate::platform::files::sync_all;
use crate::platform::permissions::{create_private_directory, private_file_options};
use crate::platform::process::HOME_VARIABLE;
use crate::store::durable::{inherit_access, sync_name};

/// Number of remembered lines.
pub(super) const HISTORY_MAX: usize = 1_000;

/// Number of bytes that are read. A longer file is rewritten with the newest lines.
const FILE_BYTES_MAX: u64 = 1 << 20;

/// Lines from earlier sessions, and the file for new ones.
pub(super) struct PromptHistory {
    file: Option<PathBuf>,
    lines: Vec<String>,
}

impl PromptHistory {
    /// Opens the history of a program.
    pub(super) fn of(program: &str) -> Self {
        let directory = state_directory(std::env::var_os("XDG_STATE_HOME"), std::env::var_os(HOME_VARIABLE));
        Self::in_file(directory.map(|directory| directory.join(program).join("history")))
    }

    fn in_file(file: Option<PathBuf>) -> Self {
        let mut lines = file.as_deref().map(read).unwrap_or_default();
        let too_many = lines.len() > 2 * HISTORY_MAX;
        lines.drain(..lines.len().saturating_sub(HISTORY_MAX));
        let history = Self { file, lines };
        if too_many {
            history.shorten();
        }
        history
    }

    pub(super) fn lines(&self) -> &[String] {
        &self.lines
    }

    /// Adds a line, unless it is empty or repeats the last one.
    pub(super) fn add(&mut self, line: &str) {
        let line = line.trim();
        let Some(file) = self.file.as_deref() else { return };
        if line.is_empty() || self.lines.last().is_some_and(|last| last == line) {
            return;
        }
        let directory = file.parent().unwrap_or(file);
        let added = create_private_directory(directory)
            .and_then(|()| open(file, true))
            .and_then(|mut file| writeln!(file, "{line}"));
        if added.is_err() {
            // The next line would have the same error.
            self.file = None;
        }
        self.lines.push(line.to_owned());
    }

    /// Rewrites the file with the remembered lines. This is atomic, because another session may read the file.
    fn shorten(&self) {
        let Some(file) = &self.file else { return };
        let new = file.with_extension("new");
        let text: String = self.lines.iter().map(|line| format!("{line}\n")).collect();
        let written = open(&new, false).and_then(|mut shorter| {
            inherit_access(&shorter, file)?;
            shorter.write_all(text.as_bytes())?;
            sync_all(&shorter)
        });
        // After an error, the next session tries again.
        drop(written.and_then(|()| std::fs::rename(&new, file)).and_then(|()| sync_name(file)));
    }
}

/// Returns the directory for the state of programs. Ignores relative paths, as the XDG specification demands.
fn state_directory(state: Option<OsString>, home: Option<OsString>) -> Option<PathBuf> {
    let absolute = |text: Option<OsString>| text.map(PathBuf::from).filter(|path| path.is_absolute());
    absolute(state).or_else(|| absolute(home).map(|home| home.join(".local").join("state")))
}

fn read(file: &Path) -> Vec<String> {
    let mut bytes = Vec::new();
    let Ok(mut opened) = File::open(file) else { return Vec::new() };
    // The newest lines are at the end. Skip the beginning of a large file.
    if let Ok(length) = opened.metadata().map(|metadata| metadata.len())
        && length > FILE_BYTES_MAX
    {
        use std::io::{Seek as _, SeekFrom};
        drop(opened.seek(SeekFrom::Start(length - FILE_BYTES_MAX)));
    }
    drop(opened.take(FILE_BYTES_MAX).read_to_end(&mut bytes));
    String::from_utf8_lossy(&bytes).lines().map(str::to_owned).collect()
}

/// Opens a file that other users cannot read, because it shows payments.
fn open(file: &Path, append: bool) -> std::io::Result<File> {
    private_file_options().create(true).write(true).append(append).truncate(!append).open(file)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[cfg(unix)]
    #[test]
    fn the_history_is_in_the_state_directory() {
        let (state, home) = (|| Some("/state".into()), || Some("/home/x".into()));
        assert_eq!(state_directory(state(), home()), Some("/state".into()));
        assert_eq!(state_directory(None, home()), Some("/home/x/.local/state".into()));
        assert_eq!(state_directory(Some("relative".into()), home()), Some("/home/x/.local/state".into()));
        assert_eq!(state_directory(None, None), None);
    }

    #[test]
    fn a_later_session_has_the_newest_lines_of_earlier_ones() {
        let directory = tempfile::tempdir().unwrap();
        let file = directory.path().join("paxbank").join("history");
        let mut first = PromptHistory::in_file(Some(file.clone()));
        for line in ["status", " balance A \n", "balance A", "", "status"] {
            first.add(line);
        }
        assert_eq!(PromptHistory::in_file(Some(file.clone())).lines(), ["status", "balance A", "status"]);
        for n in 0..2 * HISTORY_MAX {
            first.add(&format!("chain {n}"));
        }
        let second = PromptHistory::in_file(Some(file.clone()));
        assert_eq!((second.lines().len(), second.lines().last().unwrap().as_str()), (HISTORY_MAX, "chain 1999"));
        assert_eq!(std::fs::read_to_string(&file).unwrap().lines().count(), HISTORY_MAX, "it was shortened");
        #[cfg(unix)]
        {
            use std::os::unix::fs::PermissionsExt as _;
            assert_eq!(std::fs::metadata(&file).unwrap().permissions().mode() & 0o777, 0o600);
        }
        let mut nowhere = PromptHistory::in_file(Some(file.join("below-a-file")));
        nowhere.add("status");
        assert_eq!(nowhere.lines(), ["status"], "where it cannot be written, the session goes on");
    }
}
