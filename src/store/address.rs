//! Addresses of stores in the form that users write, and the time that a node waits for its store.

use std::path::{Path, PathBuf};
use std::str::FromStr;
use std::time::Duration;
use std::{env, fmt};

use tokio::time::{Instant, sleep};
use tracing::{info, warn};

use super::{ArchivedRedis, Disk, RedbStore, RedisAddress, RedisCredentials, RedisStore, RedisTls, Store, StoreError};
use crate::types::{Hash, NodeId};

/// Time that a node waits for an unreachable store at its start. After a reboot, both start at the same time.
pub const STORE_WAIT: Duration = Duration::from_secs(10);

const RETRY_MIN: Duration = Duration::from_millis(20);
const RETRY_MAX: Duration = Duration::from_millis(500);
/// Pause between two log lines about waiting for the store.
const LOG_INTERVAL: Duration = Duration::from_secs(4);

/// The address of the stores of one or more nodes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum StoreAddress {
    /// `redb:DIR`: an embedded store in the file `DIR/{node}.redb`.
    Redb(PathBuf),
    /// `redis://HOST:PORT/DATABASE`, `rediss://` with TLS, or `unix:SOCKET`: a Redis. The keys end in the node's name.
    Redis(RedisAddress),
    /// `memory`: for tests and demonstrations. The data is lost when the process ends.
    Memory,
}

/// The text is not a store address. The message does not repeat the text, because it may contain a password.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "{0}. Use redb:DIR (a directory, created if it is missing), redis://HOST:PORT/DATABASE, rediss:// for TLS, \
     unix:SOCKET for a Redis socket, or memory"
)]
pub struct StoreAddressError(String);

/// An archive was configured for a store that does not use one.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "the archive in {} cannot be used with the store {store}, because only a Redis store has an archive. Remove \
     --archive (PAXBANK_NODE_ARCHIVE, the key archive), or use redis://HOST:PORT/DATABASE, rediss:// or unix:SOCKET",
    directory.display()
)]
pub struct NoArchive {
    store: String,
    directory: PathBuf,
}

impl FromStr for StoreAddress {
    type Err = StoreAddressError;

    fn from_str(text: &str) -> Result<Self, StoreAddressError> {
        let redis = || {
            text.parse().map(Self::Redis).map_err(|what| StoreAddressError(format!("invalid store address: {what}")))
        };
        match text.split_once(':') {
            None if text == "memory" => Ok(Self::Memory),
            Some(("redb", directory)) if !directory.is_empty() => match expand_home(directory.into()) {
                directory if is_unexpanded(&directory) => Err(StoreAddressError(
                    "this directory begins with ~ or $, which is not expanded here. Use its full path".to_owned(),
                )),
                directory => Ok(Self::Redb(directory)),
            },
            Some(("redis" | "rediss", rest)) if rest.starts_with("//") => redis(),
            Some(("unix", _)) => redis(),
            _ => Err(StoreAddressError("unknown kind of store".to_owned())),
        }
    }
}

/// Replaces `~/` by the home directory, because settings files are read without a shell.
///
/// Release 0.2.0 created directories that are named `~`. If such a directory exists, it is used.
fn expand_home(directory: PathBuf) -> PathBuf {
    match (directory.strip_prefix("~"), env::home_dir()) {
        (Ok(inside), Some(home)) if !home.as_os_str().is_empty() && !directory.exists() => home.join(inside),
        _ => directory,
    }
}

fn is_unexpanded(directory: &Path) -> bool {
    matches!(directory.as_os_str().as_encoded_bytes(), [b'~' | b'$', ..]) && !directory.exists()
}

impl fmt::Display for StoreAddress {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Redb(directory) => write!(f, "redb:{}", directory.display()),
            Self::Redis(address) => write!(f, "{address}"),
            Self::Memory => f.write_str("memory"),
        }
    }
}

impl StoreAddress {
    /// Accepts a Redis that may lose acknowledged writes. The node then logs a warning instead of refusing to start.
    #[must_use]
    #[doc(hidden)]
    pub fn accept_unsafe(mut self) -> Self {
        if let Self::Redis(address) = &mut self {
            address.accept_unsafe = true;
        }
        self
    }

    /// Sets user and password for a Redis. Has no effect on other stores.
    #[must_use]
    pub(crate) fn with_credentials(mut self, credentials: Option<RedisCredentials>) -> Self {
        if let Self::Redis(address) = &mut self {
            address.credentials = credentials;
        }
        self
    }

    /// Sets certificates and authorities for TLS with a Redis. Has no effect on other stores.
    #[must_use]
    pub(crate) fn with_tls(mut self, tls: RedisTls) -> Self {
        if let Self::Redis(address) = &mut self {
            address.tls = tls;
        }
        self
    }

    /// Sets the directory of the archive, which gets the settled blocks of a Redis.
    ///
    /// # Errors
    /// [`NoArchive`] if a directory is given and the store is not a Redis.
    #[doc(hidden)]
    pub fn with_archive(mut self, archive: Option<PathBuf>) -> Result<Self, NoArchive> {
        match (&mut self, archive) {
            (Self::Redis(address), archive) => address.archive = archive.map(expand_home),
            (_, Some(directory)) => return Err(NoArchive { store: self.to_string(), directory }),
            (_, None) => {}
        }
        Ok(self)
    }

    /// Returns the local directory into which a node writes, if there is one.
    pub(crate) fn directory(&self) -> Option<&PathBuf> {
        match self {
            Self::Redb(directory) => Some(directory),
            Self::Redis(address) => address.archive.as_ref(),
            Self::Memory => None,
        }
    }

    /// Opens the store of `node`, or creates it. `disk` holds the data of a store in memory.
    ///
    /// # Errors
    /// Errors of the store.
    #[doc(hidden)]
    pub fn open(&self, node: NodeId, disk: &Disk) -> Result<Box<dyn Store>, StoreError> {
        match self {
            Self::Redb(_) => Ok(Box::new(RedbStore::open(self.file(node))?)),
            Self::Redis(address) => Ok(Box::new(ArchivedRedis::open(address.clone(), node)?)),
            Self::Memory => Ok(Box::new(disk.open())),
        }
    }

    /// Like [`StoreAddress::open`]. With `replicas`, a Redis waits for them; see [`ArchivedRedis::with_replicas`].
    ///
    /// # Errors
    /// Errors of the store.
    pub(crate) fn open_with_replicas(
        &self,
        node: NodeId,
        disk: &Disk,
        replicas: Option<u8>,
    ) -> Result<Box<dyn Store>, StoreError> {
        match (self, replicas) {
            (Self::Redis(address), Some(replicas)) => {
                Ok(Box::new(ArchivedRedis::open(address.clone(), node)?.with_replicas(replicas)?))
            }
            _ => self.open(node, disk),
        }
    }

    /// Like [`StoreAddress::open`], but waits if the store cannot be reached yet.
    ///
    /// # Errors
    /// The last error of the store.
    #[doc(hidden)]
    pub async fn open_patiently(
        &self,
        node: NodeId,
        disk: &Disk,
        wait: Duration,
    ) -> Result<Box<dyn Store>, StoreError> {
        patiently(wait, || self.open(node, disk)).await
    }

    /// Checks that an existing store of `node` belongs to the bank `cluster`. Changes nothing.
    ///
    /// # Errors
    /// [`StoreError::OtherBank`] if it belongs to another bank or node, and errors of the store.
    #[doc(hidden)]
    pub fn check(&self, node: NodeId, cluster: Hash) -> Result<(), StoreError> {
        let mut store: Box<dyn Store> = match self {
            Self::Redb(_) if self.file(node).exists() => Box::new(RedbStore::inspect(&self.file(node))?),
            Self::Redis(address) => Box::new(RedisStore::look(address, node)?),
            Self::Redb(_) | Self::Memory => return Ok(()),
        };
        super::recover::check_owner(store.as_mut(), node, cluster)
    }

    /// Returns true if `node` has a store at this address. Creates nothing.
    pub(crate) fn exists(&self, node: NodeId) -> Result<bool, StoreError> {
        match self {
            // If the directory cannot be read, opening the store reports why.
            Self::Redb(_) => Ok(self.file(node).try_exists().unwrap_or(true)),
            Self::Redis(address) => Ok(RedisStore::look(address, node)?.read_field(super::field::IDENTITY)?.is_some()),
            Self::Memory => Ok(false),
        }
    }

    fn file(&self, node: NodeId) -> PathBuf {
        match self {
            Self::Redb(directory) => directory.join(format!("{node}.redb")),
            Self::Redis(_) | Self::Memory => PathBuf::new(),
        }
    }
}

/// Repeats an attempt until it succeeds, with growing pauses, for as long as `wait`. Tries at least once.
///
/// If the store is loading its data or writing its first log, the function waits without a limit.
///
/// # Errors
/// The first error that cannot be retried, or the last error.
pub async fn patiently<T>(wait: Duration, mut attempt: impl FnMut() -> Result<T, StoreError>) -> Result<T, StoreError> {
    let began = Instant::now();
    let mut pause = RETRY_MIN;
    let mut logged: Option<Instant> = None;
    loop {
        let error = match attempt() {
            Err(error) if error.may_be_retried() => error,
            result => return result,
        };
        let left = match error {
            StoreError::Preparing(_) => Duration::MAX,
            _ => wait.saturating_sub(began.elapsed()),
        };
        if left.is_zero() {
            return Err(error);
        }

        if let StoreError::Unreachable { finding, .. } = &error {
            // The advice follows with the error, unless the server turns up in time.
            if logged.replace(Instant::now()).is_none() {
                warn!("waiting for the store for up to {} s: {finding}", wait.as_secs());
            }
        } else if logged.is_none_or(|logged| logged.elapsed() >= LOG_INTERVAL) {
            logged = Some(Instant::now());
            info!(%error, "waiting for the store");
        }

        sleep(pause.min(left)).await;
        pause = (pause * 2).min(RETRY_MAX);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn only_a_store_that_is_preparing_is_awaited_beyond_the_limit() {
        let text = || "wait until that is done".to_owned();
        let unreachable = StoreError::Unreachable { finding: text(), advice: text() };

        for (error, is_awaited) in
            [(StoreError::Preparing(text()), true), (StoreError::Unread(text()), false), (unreachable, false)]
        {
            let ready_at = Instant::now() + 3 * STORE_WAIT;
            let attempt = || if Instant::now() < ready_at { Err(error.clone()) } else { Ok(()) };

            assert_eq!(patiently(STORE_WAIT, attempt).await.is_ok(), is_awaited, "{error}");
        }
    }

    #[test]
    fn a_home_directory_is_expanded_and_other_shell_syntax_is_rejected() {
        let home = env::home_dir().unwrap();
        for (text, directory) in [
            ("redb:~/no bank", home.join("no bank")),
            ("redb:~", home.join("")),
            ("redb:./~/bank", "./~/bank".into()),
            ("redb:bank~", "bank~".into()),
        ] {
            assert_eq!(text.parse(), Ok(StoreAddress::Redb(directory)), "{text}");
        }
        let redis: StoreAddress = "redis://localhost".parse().unwrap();
        assert_eq!(redis.with_archive(Some("~/no bank".into())).unwrap().directory(), Some(&home.join("no bank")));
        for text in ["redb:~nobody/bank", "redb:$HOME/bank"] {
            assert!(text.parse::<StoreAddress>().unwrap_err().to_string().contains("Use its full path"), "{text}");
        }
    }
}
