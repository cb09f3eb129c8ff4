//! Free disk space.

use std::path::Path;

/// Free bytes below which `paxbank doctor` warns. A busy node writes more in a day.
pub(crate) const LITTLE_ROOM: u64 = 1 << 30;

/// Free bytes below which `paxbank doctor` reports a problem.
pub(crate) const HARDLY_ANY_ROOM: u64 = 100 << 20;

/// Returns the free bytes on the disk of a file or directory, or `None` if the system does not report them.
#[cfg(unix)]
pub(crate) fn free_bytes(path: &Path) -> Option<u64> {
    let disk = nix::sys::statvfs::statvfs(path).ok()?;
    #[allow(clippy::useless_conversion, reason = "these numbers are shorter elsewhere")]
    let (blocks, size) = (u64::from(disk.blocks_available()), u64::from(disk.fragment_size()));
    blocks.checked_mul(size)
}

#[cfg(not(unix))]
pub(crate) fn free_bytes(_: &Path) -> Option<u64> {
    None
}
