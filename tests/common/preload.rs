//! A library that is preloaded into nodes. It shifts their clocks and makes their writes fail as if the disk were full.
//! The tests need no root privileges for this.

use std::path::{Path, PathBuf};
use std::process::Command;

use tempfile::TempDir;

/// Compiles `NAME.c` of this folder, and returns a new directory with the library `NAME.so`.
pub fn compile(name: &str) -> TempDir {
    let directory = tempfile::tempdir().unwrap();
    let compiled = Command::new("cc")
        .args(["-shared", "-fPIC", "-O1", "-Wall", "-Werror", "-o"])
        .arg(directory.path().join(format!("{name}.so")))
        .arg(format!("{}/tests/common/{name}.c", env!("CARGO_MANIFEST_DIR")))
        .arg("-ldl")
        .output()
        .expect("a C compiler is installed: tests/all.sh sees to it");
    assert!(compiled.status.success(), "{}", String::from_utf8_lossy(&compiled.stderr));
    directory
}

pub struct PreloadedLibrary {
    directory: TempDir,
}

impl PreloadedLibrary {
    /// Compiles the library, and checks that it works.
    pub fn new() -> Self {
        let preload = Self { directory: compile("preload") };
        preload.assert_shifts_clocks();
        preload
    }

    fn path(&self, name: &str) -> PathBuf {
        self.directory.path().join(name)
    }

    /// Returns the environment variables that load the library into a node and name the files that control it.
    pub fn environment(&self, node: &str) -> Vec<(String, String)> {
        let text = |path: &Path| path.to_str().unwrap().to_owned();
        [
            ("LD_PRELOAD", text(&self.path("preload.so"))),
            ("NEMESIS_CLOCK", text(&self.path(&format!("{node}.clock")))),
            ("NEMESIS_FULL", text(&self.path(&format!("{node}.full")))),
        ]
        .map(|(name, value)| (name.to_owned(), value))
        .into()
    }

    /// Sets the number of seconds that the wall clock of a node is ahead.
    pub fn set_clock(&self, node: &str, seconds: i64) {
        // The rename makes the node read either the old number or the new one, and never a part of it.
        let new = self.path("new.clock");
        std::fs::write(&new, seconds.to_string()).unwrap();
        std::fs::rename(new, self.path(&format!("{node}.clock"))).unwrap();
    }

    /// Makes the disk of a node full, or gives it room again.
    pub fn set_full(&self, node: &str, full: bool) {
        let path = self.path(&format!("{node}.full"));
        if full { std::fs::write(path, "").unwrap() } else { std::fs::remove_file(path).unwrap() }
    }

    /// Returns true if a write of the node has failed since the last call.
    pub fn was_full(&self, node: &str) -> bool {
        std::fs::remove_file(self.path(&format!("{node}.full.hit"))).is_ok()
    }

    /// Checks that the library changes the clock of a process. If it were not loaded, the tests would run with correct
    /// clocks.
    fn assert_shifts_clocks(&self) {
        let time = |environment: &[(String, String)]| -> i64 {
            let date = Command::new("date").arg("+%s").envs(environment.iter().cloned()).output().unwrap();
            String::from_utf8(date.stdout).unwrap().trim().parse().unwrap()
        };
        self.set_clock("date", -1_000_000);
        let (real, shifted) = (time(&[]), time(&self.environment("date")));
        assert!((-1_000_000..-999_000).contains(&(shifted - real)), "{real}, {shifted}");
    }
}
