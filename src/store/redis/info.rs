//! Evaluates the output of the command `INFO`. The *log* is the append-only file (AOF) of the Redis.

use std::collections::BTreeMap;

use super::address::RedisAddress;
use crate::store::{StoreError, UnsafeSetting};

/// The first version whose `XTRIM` supports `MINID`, which trims need.
const VERSION_MIN: (u64, u64) = (6, 2);
/// The first version with a log in several files, and with separate statistics for `CONFIG SET`.
const LOG_FOLDER_SINCE: (u64, u64) = (7, 0);
/// The first version with `WAITAOF`. All versions of Valkey report at least this one.
const WAITS_FOR_REPLICAS: (u64, u64) = (7, 2);

/// Output of `INFO all`: values by name.
pub(super) struct Info<'a>(BTreeMap<&'a str, &'a str>);

impl<'a> Info<'a> {
    pub(super) fn parse(text: &'a str) -> Self {
        Self(text.lines().filter_map(|line| line.split_once(':')).collect())
    }

    pub(super) fn get(&self, name: &str) -> &'a str {
        self.0.get(name).copied().unwrap_or("unknown")
    }

    fn version(&self) -> (u64, u64) {
        let mut numbers = self.get("redis_version").split('.').map(|text| text.parse().unwrap_or(0));
        (numbers.next().unwrap_or(0), numbers.next().unwrap_or(0))
    }

    /// Returns true if the server's log consists of several files in a directory.
    pub(super) fn has_log_folder(&self) -> bool {
        self.version() >= LOG_FOLDER_SINCE
    }

    /// Returns true if a node can wait for this server's replicas.
    pub(super) fn can_await_replicas(&self) -> bool {
        self.version() >= WAITS_FOR_REPLICAS
    }

    pub(super) fn has_log(&self) -> bool {
        self.get("aof_enabled") == "1"
    }

    /// Returns the value of a setting, if it is one of the few that `INFO` shows.
    pub(super) fn setting(&self, name: &str) -> Option<&'a str> {
        match name {
            "appendonly" => self.0.contains_key("aof_enabled").then(|| if self.has_log() { "yes" } else { "no" }),
            "maxmemory-policy" => self.0.get("maxmemory_policy").copied(),
            _ => None,
        }
    }

    /// Returns the configuration file that the server was started with.
    pub(super) fn configuration(&self) -> Option<&'a str> {
        Some(self.get("config_file")).filter(|file| !file.is_empty())
    }

    /// Returns the name of the server's program.
    pub(super) fn program(&self) -> &'a str {
        self.get("executable").rsplit('/').next().unwrap_or_default()
    }

    /// Returns true if the server has any key in any database.
    pub(super) fn holds_keys(&self) -> bool {
        self.0.iter().any(|(name, value)| name.starts_with("db") && value.starts_with("keys="))
    }

    /// Returns the number of successful calls of a command since the server's start, or since its statistics were
    /// reset.
    pub(super) fn calls(&self, command: &str) -> u64 {
        let statistics = self.0.get(format!("cmdstat_{command}").as_str()).copied().unwrap_or_default();
        let number = |name: &str| {
            let pairs = statistics.split(',').filter_map(|pair| pair.split_once('='));
            pairs.filter(|(found, _)| *found == name).find_map(|(_, number)| number.parse::<u64>().ok()).unwrap_or(0)
        };
        number("calls").saturating_sub(number("failed_calls"))
    }

    /// Returns how often settings were changed and statistics were reset. `None` for Redis 6.2, which does not count
    /// this.
    pub(super) fn settings_changed(&self) -> Option<(u64, u64)> {
        self.has_log_folder().then(|| (self.calls("config|set"), self.calls("config|resetstat")))
    }

    /// Returns how often the server was told to follow another one, or to stop that.
    pub(super) fn role_changes(&self) -> u64 {
        self.calls("replicaof") + self.calls("slaveof")
    }

    /// Returns true if the server has been a replica since its start.
    fn was_replica(&self) -> bool {
        // A promoted replica keeps the offset at which it left its master, also if its statistics are reset.
        self.role_changes() > 0 || self.get("second_repl_offset").parse::<u64>().is_ok()
    }

    /// Returns true if the server is rewriting its log, or will do so soon. It also rewrites the log when it is
    /// switched on.
    pub(super) fn is_rewriting(&self) -> bool {
        self.is_rewriting_now() || self.will_rewrite()
    }

    fn is_rewriting_now(&self) -> bool {
        self.get("aof_rewrite_in_progress") == "1"
    }

    /// Returns true if the server will rewrite its log after another background task.
    pub(super) fn will_rewrite(&self) -> bool {
        self.get("aof_rewrite_scheduled") == "1"
    }

    /// Returns a reason if the server cannot be used yet, but will be ready without help.
    pub(super) fn not_ready_reason(&self) -> Option<&'static str> {
        if self.get("loading") == "1" {
            Some("LOADING, it is still loading its data")
        } else if self.may_be_creating_log() {
            Some("it is still creating its append-only file, so a crash would lose current writes")
        } else {
            None
        }
    }

    /// Returns true if the log may have been switched on just now.
    ///
    /// After `CONFIG SET appendonly yes`, a restart loses new writes until the first rewrite of the log is complete,
    /// even if there was a log before. No field of `INFO` identifies this rewrite. But in contrast to others, it was
    /// not started by `BGREWRITEAOF`.
    ///
    /// A replica switches its log off and on by itself, whenever it copies its master.
    pub(super) fn may_be_creating_log(&self) -> bool {
        let rewrites = self.rewrites();
        let requested = self.calls("bgrewriteaof");
        // The numbers are those of changed settings, and of resets of the statistics. After a reset, the counts of
        // rewrites prove nothing.
        match self.settings_changed() {
            _ if self.was_replica() => self.is_rewriting(),
            Some((0, 0)) => false,
            Some((_, 0)) => {
                self.is_rewriting_now() && rewrites > requested || self.will_rewrite() && rewrites >= requested
            }
            _ => self.is_rewriting(),
        }
    }

    fn rewrites(&self) -> u64 {
        self.get("aof_rewrites").parse().unwrap_or(0)
    }

    /// Returns true if the last rewrite of the log failed.
    pub(super) fn has_failed_to_rewrite(&self) -> bool {
        self.get("aof_last_bgrewrite_status") == "err"
    }

    /// Returns true if the server has loaded a log at its start, and has not rewritten it since.
    pub(super) fn is_on_old_log(&self) -> bool {
        let has_rewritten = self.get("aof_last_rewrite_time_sec") != "-1" && !self.has_failed_to_rewrite();
        self.has_log() && !has_rewritten && !self.is_rewriting_now()
    }

    /// Returns true if the next start will not use the log, because it was switched on at run time and there is no
    /// configuration file.
    pub(super) fn loses_log_at_restart(&self) -> bool {
        let switched_on = match self.settings_changed() {
            Some((changed, _)) => changed > 0 && self.rewrites() > self.calls("bgrewriteaof"),
            None => self.get("aof_last_rewrite_time_sec") != "-1" && self.calls("bgrewriteaof") == 0,
        };
        self.has_log() && self.configuration().is_none() && switched_on
    }

    /// Returns the number of replicas that have received the server's data. Fails if the server cannot wait for them.
    pub(super) fn online_replicas(&self, address: &RedisAddress) -> Result<usize, StoreError> {
        if self.version() < WAITS_FOR_REPLICAS {
            let (major, minor) = WAITS_FOR_REPLICAS;
            let needed = format!("{major}.{minor} or newer (or any Valkey) for --redis-replicas");
            return Err(unsafe_error(address, "redis_version", self.get("redis_version"), needed));
        }
        Ok(self.0.iter().filter(|(name, value)| name.starts_with("slave") && value.contains("state=online")).count())
    }

    /// Returns an error if the server cannot be a store at all, even if unsafe settings are accepted.
    pub(super) fn check(&self, address: &RedisAddress) -> Result<(), StoreError> {
        let refuse = |setting: &str, needed: String| unsafe_error(address, setting, self.get(setting), needed);
        if self.version() < VERSION_MIN {
            return Err(refuse("redis_version", format!("{}.{} or newer", VERSION_MIN.0, VERSION_MIN.1)));
        }
        // Valkey has another name for the field.
        if [self.get("redis_mode"), self.get("server_mode")].contains(&"sentinel") {
            return Err(unsafe_error(address, "redis_mode", "sentinel", "standalone".to_owned()));
        }
        // In a cluster, the keys of a node would be on different servers, and a script can only use one of them.
        if self.get("cluster_enabled") != "0" {
            return Err(refuse("cluster_enabled", "0".to_owned()));
        }
        if self.get("role") != "master" {
            return Err(unsafe_role(address, self.get("role")));
        }
        Ok(())
    }
}

/// Returns the error for a server that is a replica.
pub(super) fn unsafe_role(address: &RedisAddress, found: &str) -> StoreError {
    unsafe_error(address, "role", found, "master".to_owned())
}

fn unsafe_error(address: &RedisAddress, name: &str, found: &str, needed: String) -> StoreError {
    let setting = UnsafeSetting { name: name.to_owned(), found: found.to_owned(), needed };
    StoreError::Unsafe { address: address.to_string(), settings: vec![setting], fix: None }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn replicas_count_once_they_are_online_and_need_a_server_with_waitaof() {
        let address = "redis://127.0.0.1".parse().unwrap();
        let replicas = |version: &str| {
            let lines = "slave0:ip=::1,port=1,state=online,lag=0\r\nslave1:ip=::1,port=2,state=wait_bgsave,lag=0\r\n";
            Info::parse(&format!("redis_version:{version}\r\nconnected_slaves:2\r\n{lines}")).online_replicas(&address)
        };
        assert_eq!([replicas("7.2.0"), replicas("8.0.2")], [Ok(1), Ok(1)]);
        let message = replicas("7.0.15").unwrap_err().to_string();
        assert!(message.contains("redis_version is 7.0.15, and must be 7.2 or newer"), "{message}");
    }
}
