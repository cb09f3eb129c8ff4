//! Searches the files of a local Redis for stores that the server has not loaded.
//!
//! A server does not report files that it ignored at its start: the snapshot (RDB file) if it uses a log (append-only
//! file), or the log if that is switched off.

use std::collections::BTreeMap;
use std::fs::File;
use std::io::{self, ErrorKind, Read};
use std::net::IpAddr;
use std::path::{Path, PathBuf};

use super::address::RedisPlace;
use super::advice::UnloadedFile;
use super::info::Info;
use crate::store::record::{self, Kind};
use crate::store::{Head, field};
use crate::types::{Epoch, NodeId};

/// Progress of a store: the number of its epoch (which counts its owners), and of its last write. Both are 0 if the
/// file does not show them.
pub(super) type StoreProgress = (u64, u64);

/// Default names of a server's files.
pub(super) const SNAPSHOT: &str = "dump.rdb";
pub(super) const LOG: &str = "appendonly.aof";
pub(super) const LOG_FOLDER: &str = "appendonlydir";

const KEY: &[u8] = b"SERVER-PAXOS-";
const SELECT: &[u8] = b"SELECT\r\n$";
const CHUNK_BYTES: u64 = 1 << 20;
/// Longer than any key with the name and value of the fields that are searched.
const MATCH_BYTES_MAX: usize = 4_096;

/// Paths of a server's data.
#[derive(Clone, Debug)]
pub(super) struct ServerFiles {
    pub(super) directory: PathBuf,
    pub(super) snapshot: PathBuf,
    /// The log of Redis up to 6.2. Redis 7 loads this file if there is no other log.
    pub(super) log: PathBuf,
    /// The directory of the log since Redis 7.
    pub(super) log_folder: PathBuf,
}

impl ServerFiles {
    pub(super) fn path(&self, unloaded: UnloadedFile) -> &Path {
        match unloaded {
            UnloadedFile::Snapshot => &self.snapshot,
            UnloadedFile::Log => &self.log,
            UnloadedFile::LogFolder => &self.log_folder,
        }
    }
}

/// Returns true if the server's files are on this machine, and not in a container or on another host.
pub(super) fn are_files_local(place: &RedisPlace, info: &Info<'_>) -> bool {
    let is_local = match place {
        RedisPlace::Unix(_) => true,
        RedisPlace::Tcp { host, .. } | RedisPlace::Tls { host, .. } => {
            host == "localhost" || host.parse::<IpAddr>().is_ok_and(|address| address.is_loopback())
        }
    };
    // A local port can be forwarded. On systems that show processes, the server must be a local process.
    let shows_processes = Path::new("/proc/self/comm").exists();
    is_local && (!shows_processes || is_local_process(info))
}

fn is_local_process(info: &Info<'_>) -> bool {
    let name = std::fs::read_to_string(format!("/proc/{}/comm", info.get("process_id")));
    // The system truncates the names of processes.
    name.is_ok_and(|name| !name.trim_end().is_empty() && info.program().starts_with(name.trim_end()))
}

/// Returns the stores of `database` in a file or directory, or none if the path does not exist.
pub(super) fn stores_in(path: &Path, database: u32) -> io::Result<BTreeMap<NodeId, StoreProgress>> {
    let mut stores = BTreeMap::new();
    let files = match std::fs::read_dir(path) {
        Ok(entries) => entries.map(|entry| Ok(entry?.path())).collect::<io::Result<Vec<_>>>()?,
        Err(error) if error.kind() == ErrorKind::NotADirectory => vec![path.to_owned()],
        Err(error) if error.kind() == ErrorKind::NotFound => return Ok(stores),
        Err(error) => return Err(error),
    };
    for file in files {
        // Skip directories, and also pipes, because reading them would block.
        let is_file = std::fs::metadata(&file).map(|found| found.is_file());
        match is_file.and_then(|is_file| is_file.then(|| File::open(&file)).transpose()) {
            Ok(Some(file)) => find_stores(file, database, &mut stores)?,
            Ok(None) => {}
            // The server has just replaced this file.
            Err(error) if error.kind() == ErrorKind::NotFound => {}
            Err(error) => return Err(error),
        }
    }
    Ok(stores)
}

/// Finds stores by their keys, and adds them to `stores`.
///
/// Values in a snapshot are compressed, so only the keys are visible. A log also contains the epoch and head of each
/// write. Snapshots do not show the number of the database, so all their stores count.
fn find_stores(mut file: impl Read, database: u32, stores: &mut BTreeMap<NodeId, StoreProgress>) -> io::Result<()> {
    let mut bytes = Vec::new();
    let mut selected = None;
    let mut from = 0;
    loop {
        let read = file.by_ref().take(CHUNK_BYTES).read_to_end(&mut bytes)?;
        // A match near the end may be incomplete. It is examined again with the next chunk.
        let to = if read == 0 { bytes.len() } else { bytes.len().saturating_sub(MATCH_BYTES_MAX) };

        // `SELECT` and the keys of stores both begin with this letter.
        while let Some(at) = bytes.get(from..to).and_then(|rest| rest.iter().position(|byte| *byte == b'S')) {
            let (before, found) = bytes.split_at(from + at);
            from += at + 1;
            if let Some(number) = found.strip_prefix(SELECT) {
                selected =
                    parse_argument(number).and_then(|(number, _)| std::str::from_utf8(number).ok()?.parse().ok());
            } else if let Some(after_prefix) = found.strip_prefix(KEY)
                && selected.is_none_or(|selected: u32| selected == database)
                && let Some((node, progress)) = parse_store_key(before.last().copied(), after_prefix)
            {
                let known: &mut StoreProgress = stores.entry(node).or_default();
                *known = (known.0.max(progress.0), known.1.max(progress.1));
            }
        }
        if read == 0 {
            return Ok(());
        }

        // Keep one byte before the next match, because `parse_store_key` needs it.
        from = from.max(to);
        let done = from.saturating_sub(1);
        bytes.drain(..done);
        from -= done;
    }
}

/// Parses a key after its prefix. `before` is the byte before the key.
fn parse_store_key(before: Option<u8>, after_prefix: &[u8]) -> Option<(NodeId, StoreProgress)> {
    if before != Some(b'\n') {
        // In a snapshot, this byte is the length of the key.
        let length = usize::from(before?).checked_sub(KEY.len())?;
        return Some((NodeId::from_text(after_prefix.get(..length)?)?, StoreProgress::default()));
    }
    let end = after_prefix.iter().position(|byte| *byte == b'\r')?;
    let node = NodeId::from_text(&after_prefix[..end])?;
    let progress = || {
        let (name, rest) = parse_argument(after_prefix[end..].strip_prefix(b"\r\n$")?)?;
        let (value, _) = parse_argument(rest.strip_prefix(b"$")?)?;
        match std::str::from_utf8(name).ok()? {
            field::EPOCH => Some((record::decode::<Epoch>(field::EPOCH, Kind::Epoch, value).ok()?.number, 0)),
            field::HEAD => Some((0, record::decode::<Head>(field::HEAD, Kind::Head, value).ok()?.write)),
            _ => None,
        }
    };
    Some((node, progress().unwrap_or_default()))
}

/// Parses an argument of a command in a log, after its `$`. Returns it with the remaining bytes.
fn parse_argument(bytes: &[u8]) -> Option<(&[u8], &[u8])> {
    let end = bytes.iter().take(8).position(|byte| *byte == b'\r')?;
    let length: usize = std::str::from_utf8(&bytes[..end]).ok()?.parse().ok()?;
    let (value, rest) = bytes.get(end + 2..)?.split_at_checked(length)?;
    Some((value, rest.strip_prefix(b"\r\n")?))
}
