//! The clock, limits and environment of this process.

use std::process::ExitCode;
use std::sync::LazyLock;
use std::time::Instant;

pub(crate) const HOME_VARIABLE: &str = "USERPROFILE";

/// Returns a command for PowerShell.
pub(crate) fn export_command(name: &str, value: &str) -> String {
    format!("$env:{name} = '{value}'")
}

/// Returns 0, because users have separate directories for temporary files.
pub(crate) fn user_id() -> u32 {
    0
}

#[expect(clippy::disallowed_methods, reason = "this is the machine's clock, which counts sleep on Windows")]
pub(crate) fn steady_ms() -> u64 {
    static BEGAN: LazyLock<Instant> = LazyLock::new(Instant::now);
    BEGAN.elapsed().as_millis().try_into().unwrap_or(u64::MAX)
}

/// Runs a program on a thread with Linux's 8 MiB of stack. An unoptimised build overflows the main thread's 1 MiB.
pub fn with_large_stack(main: fn() -> ExitCode) -> ExitCode {
    match std::thread::Builder::new().name("main".to_owned()).stack_size(8 << 20).spawn(main) {
        Ok(thread) => thread.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic)),
        Err(_) => main(),
    }
}

pub(crate) fn files_max() -> Option<u64> {
    None
}

pub(crate) fn raise_files_limit() {}

pub(crate) fn lower_thread_priority() {}

#[cfg(feature = "http")]
pub(crate) fn disable_huge_pages() -> std::io::Result<()> {
    Ok(())
}

#[cfg(feature = "cli")]
pub(crate) fn thread_times(_process: u32) -> Vec<(u32, String, std::time::Duration)> {
    Vec::new()
}
