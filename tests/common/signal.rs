//! Sends signals through the shell, because a small system has no program `kill`.

use std::process::Command;

/// Sends the signal with this name, such as `TERM`, to a process.
pub fn send(name: &str, pid: u32) {
    assert!(Command::new("sh").args(["-c", &format!("kill -s {name} {pid}")]).status().unwrap().success());
}
