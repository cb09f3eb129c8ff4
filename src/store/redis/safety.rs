//! Checks that a server keeps acknowledged writes: its settings, its log, and files that it did not load at its start.
//!
//! In this file, the *log* is the append-only file (AOF) of the Redis, and the *snapshot* is its RDB file.

use std::collections::BTreeMap;
use std::io;
use std::path::PathBuf;
use std::time::Duration;

use ::redis::RedisError;
use tracing::warn;

use super::address::RedisAddress;
use super::advice::{OldLog, RedisServer, UnloadedFile};
use super::connection::{RedisConnection, TRANSIENT_CODES, code, connection_error, error_text};
use super::failover::Watchers;
use super::files::{LOG, LOG_FOLDER, SNAPSHOT, ServerFiles, StoreProgress, are_files_local, stores_in};
use super::info::Info;
use crate::store::record::{self, Kind};
use crate::store::{Head, StoreError, UnsafeSetting, field};
use crate::types::{Epoch, NodeId};

/// Settings that a server needs to keep acknowledged writes after a power failure.
const SETTINGS: [(&str, &str); 4] = [
    ("appendonly", "yes"),
    ("appendfsync", "always"),
    ("no-appendfsync-on-rewrite", "no"),
    ("maxmemory-policy", "noeviction"),
];

/// Pause between two polls while the log is being rewritten. A small log is done within `REWRITE_PAUSES` pauses.
const REWRITE_PAUSE: Duration = Duration::from_millis(20);
const REWRITE_PAUSES: u32 = 15;

/// State of a server at its last check.
#[derive(Default)]
pub(super) struct RedisState {
    /// True if the server has loaded a log at its start, and had not rewritten it when this connection was opened.
    on_old_log: bool,
    /// True if the server will rewrite its log after another background task.
    will_rewrite: bool,
    /// The result of [`Info::settings_changed`] when the server was last not rewriting its log.
    settings_changed: Option<(u64, u64)>,
    /// Number of changes of the server's role at that time.
    role_changes: u64,
    /// True if the next start of the server will not use the log.
    loses_log_at_restart: bool,
    pub(super) watchers: Watchers,
}

/// Memory of a Redis in bytes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RedisMemory {
    /// The used memory that counts towards the limit.
    pub used: u64,
    /// The limit, if there is one.
    pub max: Option<u64>,
}

impl RedisMemory {
    fn of(info: &Info<'_>) -> Self {
        let number = |name| info.get(name).parse::<u64>().unwrap_or(0);
        let used = number("used_memory").saturating_sub(number("mem_not_counted_for_evict"));
        Self { used, max: Some(number("maxmemory")).filter(|max| *max > 0) }
    }

    /// Returns a warning with advice if less than a fifth of the memory is left.
    pub(crate) fn warning(&self) -> Option<String> {
        let max = self.max.filter(|max| crate::store::room::is_nearly_full(self.used, *max))?;
        Some(format!(
            "the memory of the Redis is filling up, with {} MiB of {} MiB left: raise maxmemory there, or give its nodes an \
             --archive",
            max.saturating_sub(self.used) >> 20,
            max >> 20
        ))
    }
}

impl RedisConnection {
    /// Checks the server of a new connection, and selects the database. `warned` is true once a warning about accepted
    /// unsafe settings was logged.
    pub(super) fn check(&mut self, address: &RedisAddress, warned: &mut bool) -> Result<(), StoreError> {
        let output = self.wait_for_info(address, |info| info.may_be_creating_log())?;
        let info = Info::parse(&output);
        if let Some(what) = info.not_ready_reason() {
            return Err(not_ready_error(address, what, &info));
        }
        self.last_state = RedisState {
            on_old_log: info.is_on_old_log(),
            will_rewrite: info.will_rewrite(),
            settings_changed: info.settings_changed(),
            role_changes: info.role_changes(),
            loses_log_at_restart: info.loses_log_at_restart(),
            watchers: Watchers::of(&info),
        };
        self.check_settings(address, &info, warned)?;
        if address.database != 0 {
            self.select(address.database).map_err(|error| match code(&error) {
                Some("ERR") => StoreError::Open { path: address.to_string(), what: error_text(&error) },
                _ => connection_error(address, &error),
            })?;
        }
        Ok(())
    }

    fn select(&mut self, database: u32) -> Result<(), RedisError> {
        let mut select = ::redis::cmd("SELECT");
        select.arg(database);
        self.query(select)
    }

    /// Checks the server again, because its settings can change while the connection is open.
    pub(super) fn check_again(&mut self, address: &RedisAddress, warned: &mut bool) -> Result<RedisMemory, StoreError> {
        let output = self.info(address)?;
        let info = Info::parse(&output);
        let last = &mut self.last_state;
        last.watchers = Watchers::of(&info);
        let has_changed = last.settings_changed != info.settings_changed() || last.role_changes != info.role_changes();
        if !info.is_rewriting() {
            last.settings_changed = info.settings_changed();
            last.role_changes = info.role_changes();
        } else if info.may_be_creating_log() && has_changed {
            // The log may have been off in between, and the server may just be creating a new one.
            return Err(not_ready_error(
                address,
                "it is writing a new append-only file, because its settings were changed",
                &info,
            ));
        }
        self.check_settings(address, &info, warned).map(|()| RedisMemory::of(&info))
    }

    /// Makes a server with an old log write a new one, before the first write of this node.
    ///
    /// The last write in the old log may be incomplete. Redis then keeps its open `MULTI` in the file, and appends
    /// later writes after it. At the next start, these would belong to the incomplete transaction, and the server would
    /// apply half of a write that it never acknowledged.
    ///
    /// Redis 7 uses the new log as soon as it begins the rewrite. Redis 6.2 uses it at the end, so this function waits
    /// for that.
    pub(super) fn renew_log(&mut self, address: &RedisAddress) -> Result<(), StoreError> {
        if !self.last_state.on_old_log && !self.last_state.will_rewrite {
            return Ok(());
        }

        let refused = self.query::<String>(::redis::cmd("BGREWRITEAOF")).err();
        if let Some(error) =
            refused.as_ref().filter(|error| code(error).is_none_or(|code| TRANSIENT_CODES.contains(&code)))
        {
            return Err(connection_error(address, error));
        }

        // Another node may already have started the rewrite, or the server may have another background task.
        let output = self.wait_for_info(address, |info| info.is_rewriting() && !info.has_log_folder())?;
        let info = Info::parse(&output);
        if info.will_rewrite() {
            let what = "it must finish another background write before it rewrites its append-only file";
            return Err(not_ready_error(address, what, &info));
        }
        if info.is_rewriting() && !info.has_log_folder() {
            return Err(not_ready_error(address, "it is rewriting its append-only file", &info));
        }

        if let Some(error) = refused
            && info.is_on_old_log()
        {
            warn!(
                "{address}: {}. If its append-only file was truncated in the middle of a write, the server may restart \
                 with half of that write. Run BGREWRITEAOF before you restart it",
                error_text(&error)
            );
        }
        Ok(())
    }

    /// Returns the output of `INFO` when `is_busy` is false, or after a bounded time.
    fn wait_for_info(&mut self, address: &RedisAddress, is_busy: fn(&Info<'_>) -> bool) -> Result<String, StoreError> {
        let mut output = self.info(address)?;
        for _ in 0..REWRITE_PAUSES {
            if !is_busy(&Info::parse(&output)) {
                break;
            }
            pause();
            output = self.info(address)?;
        }
        Ok(output)
    }

    /// Returns the output of `INFO`, if the server can be a store.
    pub(super) fn info(&mut self, address: &RedisAddress) -> Result<String, StoreError> {
        let mut command = ::redis::cmd("INFO");
        command.arg("all");
        let info: String = self.query(command).map_err(|error| connection_error(address, &error))?;
        Info::parse(&info).check(address)?;
        Ok(info)
    }

    fn check_settings(&mut self, address: &RedisAddress, info: &Info<'_>, warned: &mut bool) -> Result<(), StoreError> {
        // The warning about accepted settings is already in the log.
        if address.accept_unsafe && *warned {
            return Ok(());
        }
        let fault = self.unsafe_settings(address, info)?;
        reject_or_warn(address, fault, warned)
    }

    /// Rejects a server whose next start will not use the log. Only checked before the first write: a running node
    /// would gain nothing by stopping.
    pub(super) fn check_log_persists(&mut self, address: &RedisAddress, warned: &mut bool) -> Result<(), StoreError> {
        if !self.last_state.loses_log_at_restart || address.accept_unsafe && *warned {
            return Ok(());
        }
        let fault = self.fault(address)?;
        reject_or_warn(address, fault, warned)
    }

    /// Returns all unsafe settings with advice, or `None` if the server is safe.
    pub(super) fn fault(&mut self, address: &RedisAddress) -> Result<Option<StoreError>, StoreError> {
        let output = self.info(address)?;
        let info = Info::parse(&output);
        let fault = self.unsafe_settings(address, &info)?;
        if fault.is_some() || !info.loses_log_at_restart() {
            return Ok(fault);
        }
        let setting = UnsafeSetting {
            name: "appendonly".to_owned(),
            found: "yes only until its next start (it was enabled at run time, and there is no configuration file)"
                .to_owned(),
            needed: "yes at startup".to_owned(),
        };
        Ok(Some(with_advice(address, vec![setting], &self.server(address, &info).make_log_permanent())))
    }

    /// Returns all settings with wrong values, with advice.
    fn unsafe_settings(&mut self, address: &RedisAddress, info: &Info<'_>) -> Result<Option<StoreError>, StoreError> {
        let sentinel = self.sentinel_setting(address, info)?;
        let mut settings = Vec::new();
        for (name, needed) in SETTINGS {
            let unsafe_setting = |found| UnsafeSetting { name: name.to_owned(), found, needed: needed.to_owned() };
            match self.setting(name) {
                Ok(value) => match value.as_deref().or(info.setting(name)) {
                    Some(value) if value == needed => {}
                    value => settings.push(unsafe_setting(value.unwrap_or("missing").to_owned())),
                },
                Err(error) if code(&error).is_some_and(|code| !TRANSIENT_CODES.contains(&code)) => {
                    let message = error_text(&error);
                    // The server will not show the other settings either.
                    let advice = self.server(address, info).show_settings(&message);
                    let settings = sentinel.into_iter().chain(settings_without_config(info, &message)).collect();
                    return Ok(Some(with_advice(address, settings, &advice)));
                }
                Err(error) => return Err(connection_error(address, &error)),
            }
        }

        if settings.is_empty() {
            let error = |one| StoreError::Unsafe { address: address.to_string(), settings: vec![one], fix: None };
            return Ok(sentinel.map(error));
        }
        let server = self.server(address, info);
        let old_log = if info.has_log() { OldLog::Replaceable } else { self.old_log(&server) };
        let advice = server.fix_settings(&settings, old_log);
        Ok(Some(with_advice(address, sentinel.into_iter().chain(settings).collect(), &advice)))
    }

    fn setting(&mut self, name: &str) -> Result<Option<String>, RedisError> {
        let mut command = ::redis::cmd("CONFIG");
        command.arg("GET").arg(name);
        Ok(self.query::<Vec<String>>(command)?.into_iter().nth(1))
    }

    /// Collects facts for the advice. Uses defaults if the server does not report them, because nothing else depends on
    /// them.
    fn server<'a>(&mut self, address: &'a RedisAddress, info: &'a Info<'a>) -> RedisServer<'a> {
        let mut name = |setting, default: &str| match self.setting(setting) {
            Ok(name) => name.unwrap_or_else(|| default.to_owned()),
            Err(_) => default.to_owned(),
        };
        let directory = PathBuf::from(name("dir", ""));
        let files = ServerFiles {
            snapshot: directory.join(name("dbfilename", SNAPSHOT)),
            log: directory.join(name("appendfilename", LOG)),
            // Redis 6.2 has no such directory, and does not load it.
            log_folder: directory.join(name("appenddirname", LOG_FOLDER)),
            directory,
        };
        let files = Some(files).filter(|files| files.directory.is_absolute());
        RedisServer { address, info, files }
    }

    /// Compares an unused log with the data in the server.
    fn old_log(&mut self, server: &RedisServer<'_>) -> OldLog {
        let Some(files) = &server.files else { return OldLog::Unreadable };
        if !are_files_local(&server.address.place, server.info) {
            return OldLog::Unreadable;
        }

        let database = server.address.database;
        let logs = [&files.log, &files.log_folder].map(|path| stores_in(path, database));
        let [Ok(log), Ok(folder)] = logs else { return OldLog::Unreadable };
        if self.select(database).is_err() {
            return OldLog::Unreadable;
        }
        for (node, progress) in log.into_iter().chain(folder) {
            match self.store_progress(node) {
                // If the log shows no numbers, it was rewritten after the last write. Then the log is probably newer.
                Ok(Some(held)) if progress != StoreProgress::default() && held >= progress => {}
                Ok(_) => return OldLog::Newer,
                Err(_) => return OldLog::Unreadable,
            }
        }
        OldLog::Replaceable
    }

    /// Returns the progress of a node's store in the server's memory, or `None` if there is none.
    fn store_progress(&mut self, node: NodeId) -> Result<Option<StoreProgress>, RedisError> {
        let mut command = ::redis::cmd("HMGET");
        command.arg(format!("SERVER-PAXOS-{node}")).arg(field::EPOCH).arg(field::HEAD);
        let (epoch, head): (Option<Vec<u8>>, Option<Vec<u8>>) = self.query(command)?;
        let epoch = epoch.and_then(|bytes| record::decode::<Epoch>(field::EPOCH, Kind::Epoch, &bytes).ok());
        let head = head.and_then(|bytes| record::decode::<Head>(field::HEAD, Kind::Head, &bytes).ok());
        Ok(epoch.map(|epoch| (epoch.number, head.map_or(0, |head| head.write))))
    }

    /// Returns an error if a file of the server has a store that the server did not load: a store of `node`, or without
    /// `node` any store that is not in `held`.
    pub(super) fn check_unloaded_files(
        &mut self,
        address: &RedisAddress,
        node: Option<NodeId>,
        held: &[NodeId],
    ) -> Result<(), StoreError> {
        let output = self.info(address)?;
        let info = Info::parse(&output);
        let server = self.server(address, &info);
        let files = match &server.files {
            Some(files) if are_files_local(&address.place, &info) => files,
            _ => {
                self.warn_about_snapshot(address, &info);
                return Ok(());
            }
        };

        let unloaded = match (info.has_log(), info.has_log_folder()) {
            (true, true) => [UnloadedFile::Log, UnloadedFile::Snapshot],
            (true, false) => [UnloadedFile::LogFolder, UnloadedFile::Snapshot],
            (false, _) => [UnloadedFile::LogFolder, UnloadedFile::Log],
        };
        let mut has_unreadable_file = false;
        for kind in unloaded {
            let stores: io::Result<BTreeMap<NodeId, StoreProgress>> = stores_in(files.path(kind), address.database);
            let is_unloaded = |found: &NodeId| node.map_or_else(|| !held.contains(found), |node| node == *found);
            // Typically a server that was installed as a system service. Only its own user can read the directory.
            let Ok(stores) = stores else {
                has_unreadable_file = true;
                continue;
            };
            if let Some(node) = stores.into_keys().find(is_unloaded) {
                let what = format!(
                    "{} contains a store of node {node}, which the server did not read when it was started; {}",
                    files.path(kind).display(),
                    server.recover_store(node, kind, files)
                );
                return Err(StoreError::Untrusted { address: address.to_string(), what });
            }
        }

        if has_unreadable_file {
            self.warn_about_snapshot(address, &info);
        }
        Ok(())
    }

    /// Returns why a server is empty under a running node, and what to do.
    pub(super) fn empty_server_error(&mut self, address: &RedisAddress, node: NodeId) -> StoreError {
        let explained = self.check_unloaded_files(address, Some(node), &[]).and_then(|()| self.info(address));
        explained.map_or_else(
            |error| error,
            |output| {
                let what = self.server(address, &Info::parse(&output)).explain_empty(node);
                StoreError::Untrusted { address: address.to_string(), what }
            },
        )
    }

    /// Warns if an empty server may have a snapshot that it did not load, and this process cannot read its files.
    fn warn_about_snapshot(&mut self, address: &RedisAddress, info: &Info<'_>) {
        let mut takes_snapshots = || self.setting("save").is_ok_and(|save| save.is_some_and(|save| !save.is_empty()));
        if info.has_log() && !info.holds_keys() && takes_snapshots() {
            warn!(
                "{address} is empty, but takes snapshots. Redis ignores its snapshot when it first starts with \
                 appendonly yes. If this server ever held a store, stop this node, and keep a copy of its {SNAPSHOT}"
            );
        }
    }

    /// Returns the used memory as the server compares it with the limit.
    pub(super) fn memory(&mut self, address: &RedisAddress) -> Result<RedisMemory, StoreError> {
        let mut command = ::redis::cmd("INFO");
        command.arg("memory");
        let info: String = self.query(command).map_err(|error| connection_error(address, &error))?;
        Ok(RedisMemory::of(&Info::parse(&info)))
    }
}

#[allow(clippy::disallowed_methods, reason = "a store may block behind its seam, and no simulation has a Redis")]
fn pause() {
    std::thread::sleep(REWRITE_PAUSE);
}

/// Returns the settings that `INFO` shows to be wrong, and then the first that it does not show. `refusal` is the
/// server's reply to `CONFIG`.
fn settings_without_config(info: &Info<'_>, refusal: &str) -> Vec<UnsafeSetting> {
    let setting =
        |(name, needed): (&str, &str), found| UnsafeSetting { name: name.into(), found, needed: needed.into() };
    let wrong = SETTINGS.into_iter().filter_map(|(name, needed)| {
        info.setting(name).filter(|found| *found != needed).map(|found| setting((name, needed), found.to_owned()))
    });
    let hidden = SETTINGS.into_iter().find(|(name, _)| info.setting(name).is_none());
    wrong.chain(hidden.map(|hidden| setting(hidden, format!("unreadable ({refusal})")))).collect()
}

/// Returns the error for a server that will be ready soon, or advice if its log cannot be written.
fn not_ready_error(address: &RedisAddress, what: &str, info: &Info<'_>) -> StoreError {
    let cli = address.command();
    if info.has_failed_to_rewrite() {
        StoreError::Unread(format!(
            "{address}: {what}, and its last attempt to write that file failed. Fix the cause that the server's log \
             reports, and then run `{cli} BGREWRITEAOF`"
        ))
    } else {
        StoreError::Preparing(format!("{address}: {what}"))
    }
}

/// Returns a fault as an error, or logs it once if unsafe settings are accepted.
fn reject_or_warn(address: &RedisAddress, fault: Option<StoreError>, warned: &mut bool) -> Result<(), StoreError> {
    match fault {
        Some(error) if !address.accept_unsafe => Err(error),
        Some(error) => {
            *warned = true;
            warn!("using the store anyway, as requested: {error}");
            Ok(())
        }
        None => Ok(()),
    }
}

fn with_advice(address: &RedisAddress, settings: Vec<UnsafeSetting>, fix: &str) -> StoreError {
    StoreError::Unsafe { address: address.to_string(), settings, fix: Some(fix.to_owned()) }
}
