//! Finds out whether another server may take the place of a Redis, and lack writes that it has acknowledged.
//!
//! A replica lags unless the node waits for it. A Sentinel can lose even the writes that all replicas have confirmed.

use tracing::warn;

use super::connection::{RedisConnection, code, connection_error};
use super::info::Info;
use super::{RedisAddress, RedisStore};
use crate::store::{StoreError, UnsafeSetting};

/// The channel to which each Sentinel subscribes at the servers that it watches.
const SENTINEL_CHANNEL: &str = "__sentinel__:hello";

/// The result of looking for a Sentinel.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Sentinel {
    Absent,
    Confirmed,
    /// The server has subscribers, and refuses to say of which channels.
    Unknown,
}

/// The numbers of a server's replicas and channels, as `INFO` shows them.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
pub(super) struct Watchers {
    replicas: u64,
    channels: u64,
    can_await_replicas: bool,
}

impl Watchers {
    pub(super) fn of(info: &Info<'_>) -> Self {
        let number = |name| info.get(name).parse().unwrap_or(0);
        Self {
            replicas: number("connected_slaves"),
            channels: number("pubsub_channels"),
            can_await_replicas: info.can_await_replicas(),
        }
    }
}

impl RedisStore {
    /// Returns the ways in which a failover can lose payments of a node that waits for `awaited` replicas, with advice.
    pub(crate) fn failover_risks(address: &RedisAddress, awaited: u8) -> Result<Vec<String>, StoreError> {
        super::look::connect_despite_settings(address)?.failover_risks(address, awaited)
    }

    /// Logs the risks of a failover, whenever they may have changed.
    pub(super) fn warn_of_failover(&mut self, connection: &mut RedisConnection) -> Result<(), StoreError> {
        if self.watchers != connection.last_state.watchers {
            for risk in connection.failover_risks(&self.address, self.replicas)? {
                warn!("{}: {risk}", self.address);
            }

            // A node that has accepted unsafe settings does not check them again, and would miss a later Sentinel.
            let channels = connection.last_state.watchers.channels;
            if self.address.accept_unsafe && connection.find_sentinel(&self.address, channels)? == Sentinel::Confirmed {
                warn!("{}: a Sentinel monitors it, and an automatic failover can lose approved payments", self.address);
            }
            self.watchers = connection.last_state.watchers;
        }
        Ok(())
    }
}

impl RedisConnection {
    fn failover_risks(&mut self, address: &RedisAddress, awaited: u8) -> Result<Vec<String>, StoreError> {
        let Watchers { replicas, channels, can_await_replicas } = self.last_state.watchers;
        let mut risks = Vec::new();
        if replicas > u64::from(awaited) {
            let upgrade = if can_await_replicas { "" } else { "upgrade to Redis 7.2 or Valkey, and then " };
            risks.push(format!(
                "replicas connected: {replicas}, but --redis-replicas is {awaited}, so a replica that takes over may \
                 lack approved payments; never promote a replica, or {upgrade}give the node and paxbank doctor \
                 --redis-replicas {replicas}"
            ));
        }

        if self.find_sentinel(address, channels)? == Sentinel::Unknown {
            risks.push(
                "a Sentinel may monitor it (the check with PUBSUB NUMSUB was refused), and an automatic failover can \
                 lose approved payments, even with --redis-replicas. Give the Redis user the permission +pubsub|numsub"
                    .to_owned(),
            );
        }
        Ok(risks)
    }

    /// Returns the unsafe setting of a server that a Sentinel is known to monitor.
    pub(super) fn sentinel_setting(
        &mut self,
        address: &RedisAddress,
        info: &Info<'_>,
    ) -> Result<Option<UnsafeSetting>, StoreError> {
        let is_confirmed = self.find_sentinel(address, Watchers::of(info).channels)? == Sentinel::Confirmed;
        Ok(is_confirmed.then(|| UnsafeSetting {
            name: "failover".to_owned(),
            found: "automatic (a Sentinel monitors it)".to_owned(),
            needed: "manual (run SENTINEL REMOVE at each Sentinel, because its failover can lose approved payments)"
                .to_owned(),
        }))
    }

    /// Looks for a Sentinel among the subscribers of a server that has this many channels.
    fn find_sentinel(&mut self, address: &RedisAddress, channels: u64) -> Result<Sentinel, StoreError> {
        if channels == 0 {
            return Ok(Sentinel::Absent);
        }
        let mut subscribers = ::redis::cmd("PUBSUB");
        subscribers.arg("NUMSUB").arg(SENTINEL_CHANNEL);
        match self.query::<(String, u64)>(subscribers) {
            Ok((_, 0)) => Ok(Sentinel::Absent),
            Ok(_) => Ok(Sentinel::Confirmed),
            Err(error) if code(&error).is_some() => Ok(Sentinel::Unknown),
            Err(error) => Err(connection_error(address, &error)),
        }
    }
}
