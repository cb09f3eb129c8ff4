//! The clock, limits and environment of this process.

use std::process::ExitCode;

use nix::sys::resource::{Resource, getrlimit, setrlimit};
use rustix::time::{ClockId, clock_gettime};

/// The environment variable with the user's own directory.
pub(crate) const HOME_VARIABLE: &str = "HOME";

/// Returns the command that sets an environment variable in the usual shell. The value must need no quotes.
pub(crate) fn export_command(name: &str, value: &str) -> String {
    format!("export {name}={value}")
}

/// Returns a number that tells apart the users who share a directory for temporary files.
pub(crate) fn user_id() -> u32 {
    rustix::process::geteuid().as_raw()
}

/// Returns the milliseconds of a clock that never goes back, and keeps running while the machine sleeps.
pub(crate) fn steady_ms() -> u64 {
    #[cfg(target_os = "linux")]
    let now = clock_gettime(ClockId::Boottime);
    // On macOS, this clock counts sleep, and that of `Instant` does not.
    #[cfg(not(target_os = "linux"))]
    let now = clock_gettime(ClockId::Monotonic);

    let seconds = u64::try_from(now.tv_sec).unwrap_or(0);
    let nanoseconds = u64::try_from(now.tv_nsec).unwrap_or(0);
    seconds.saturating_mul(1_000) + nanoseconds / 1_000_000
}

/// Runs a program on a stack that is large enough for an unoptimised build. On Unix, the main thread has one.
pub fn with_large_stack(main: fn() -> ExitCode) -> ExitCode {
    main()
}

/// Returns how many files this process may open, if there is a limit.
pub(crate) fn files_max() -> Option<u64> {
    getrlimit(Resource::RLIMIT_NOFILE).ok().map(|(soft, _)| soft)
}

/// Lets this process open as many files as the system allows. The usual limit is too low for a thousand callers.
pub(crate) fn raise_files_limit() {
    let Ok((soft, hard)) = getrlimit(Resource::RLIMIT_NOFILE) else { return };
    // macOS reports no hard limit, but may refuse more than its `OPEN_MAX`.
    let allowed = if cfg!(target_os = "macos") { hard.min(10_240) } else { hard };
    // If this fails, a node takes fewer connections.
    let _ = setrlimit(Resource::RLIMIT_NOFILE, soft.max(allowed), hard);
}

/// Lowers the priority of this thread. Only Linux has a nice value for each thread.
pub(crate) fn lower_thread_priority() {
    // If the system does not allow it, the thread keeps its priority.
    #[cfg(target_os = "linux")]
    let _ = rustix::process::nice(10);
}

/// Turns off transparent huge pages, which only Linux has.
#[cfg(feature = "http")]
pub(crate) fn disable_huge_pages() -> std::io::Result<()> {
    #[cfg(target_os = "linux")]
    rustix::thread::disable_transparent_huge_pages(true)?;
    Ok(())
}

/// Returns the id, the name and the processor time of each thread of a process. Its first thread has the id of the
/// process. Only Linux reports them.
#[cfg(feature = "cli")]
pub(crate) fn thread_times(process: u32) -> Vec<(u32, String, std::time::Duration)> {
    let read_thread = |folder: std::fs::DirEntry| {
        let read = |file: &str| std::fs::read_to_string(folder.path().join(file)).ok();
        let id = folder.file_name().to_str()?.parse().ok()?;
        let nanoseconds = read("schedstat")?.split_whitespace().next()?.parse().ok()?;
        Some((id, read("comm")?.trim_end().to_owned(), std::time::Duration::from_nanos(nanoseconds)))
    };
    let folders = std::fs::read_dir(format!("/proc/{process}/task")).into_iter().flatten().flatten();
    folders.filter_map(read_thread).collect()
}
