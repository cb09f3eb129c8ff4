//! Finds out whether another server may take the place of a Redis, and lack writes that it has acknowledged.
//!
//! A replica lags unless the node waits for it. A Sentinel can lose even the writes that all replicas have confirmed.

use tracing::warn;

use super::connection::{RedisConnection, code, connection_error};
use super::info::Info;
use super::{RedisAddress, RedisStore};
use crate::store::StoreError;

/// The channel to which each Sentinel subscribes at the servers that it watches.
const SENTINEL_CHANNEL: &str = "__sentinel__:hello";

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
    #[cfg(feature = "cli")]
    pub(crate) fn failover_risks(address: &RedisAddress, awaited: u8) -> Result<Vec<String>, StoreError> {
        super::look::connect_despite_settings(address)?.failover_risks(address, awaited)
    }

    /// Logs the risks of a failover, whenever they may have changed.
    pub(super) fn warn_of_failover(&mut self, connection: &mut RedisConnection) -> Result<(), StoreError> {
        if self.watchers != connection.last_state.watchers {
            for risk in connection.failover_risks(&self.address, self.replicas)? {
                warn!("{}: {risk}", self.address);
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

        if channels == 0 {
            return Ok(risks);
        }
        let mut subscribers = ::redis::cmd("PUBSUB");
        subscribers.arg("NUMSUB").arg(SENTINEL_CHANNEL);
        let finding = match self.query::<(String, u64)>(subscribers) {
            Ok((_, 0)) => return Ok(risks),
            Ok(_) => "a Sentinel monitors it",
            Err(error) if code(&error).is_some() => {
                "a Sentinel may monitor it (the check with PUBSUB NUMSUB was refused)"
            }
            Err(error) => return Err(connection_error(address, &error)),
        };
        risks.push(format!(
            "{finding}, and an automatic failover can lose approved payments, even with --redis-replicas. Run SENTINEL \
             REMOVE at each Sentinel, and fail over manually"
        ));
        Ok(risks)
    }
}
