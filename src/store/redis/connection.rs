//! Connections to a Redis. A new connection is only used if the server is safe.
//!
//! A server is not a safe store if it can lose acknowledged writes, evicts data, or is a replica.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::mpsc::{self, RecvTimeoutError};
use std::thread;
use std::time::Duration;

use ::redis::io::tcp::TcpSettings;
use ::redis::{Cmd, ConnectionAddr, FromRedisValue, IntoConnectionInfo, RedisConnectionInfo, RedisError};
use tracing::warn;

use super::address::{RedisAddress, RedisPlace};
use super::info::unsafe_role;
use super::safety::RedisState;
use super::tls;
use crate::store::StoreError;
use crate::types::shell::quoted;

/// Long enough for a handshake over any network that is fast enough for a bank's writes.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(2);
/// Longer than a sync of a working disk. After this time, the node retries.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(5);
const _: () = assert!(super::replicas::REPLICA_TIMEOUT.as_millis() < RESPONSE_TIMEOUT.as_millis());
/// Time after which a process logs that its first connection hangs.
const REPORT_SILENCE_AFTER: Duration = Duration::from_millis(700);

/// Error replies that mean: nothing was changed, and a retry may succeed.
pub(super) const TRANSIENT_CODES: [&str; 8] =
    ["LOADING", "BUSY", "OOM", "MISCONF", "NOREPLICAS", "MASTERDOWN", "CLUSTERDOWN", "NOSCRIPT"];
/// Error replies that mean: nothing was changed, and an operator has to correct the configuration.
const DENIED_CODES: [&str; 4] = ["NOAUTH", "WRONGPASS", "NOPERM", "DENIED"];

/// A connection to a server that was safe when the connection was opened.
pub(super) struct RedisConnection {
    raw: ::redis::Connection,
    /// Scripts that the server has loaded, with their digests.
    loaded: BTreeMap<&'static str, String>,
    /// State of the server at the last check.
    pub(super) last_state: RedisState,
}

/// Kind of a call. It determines the error if the call fails.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum CallKind {
    Read,
    Write,
}

impl CallKind {
    /// Returns the error for a call that had no effect.
    pub(super) fn no_effect_error(self, what: String) -> StoreError {
        match self {
            Self::Read => StoreError::Unread(what),
            Self::Write => StoreError::NotWritten(what),
        }
    }

    /// Returns the error for a call that may have had an effect.
    fn unknown_effect_error(self, what: String) -> StoreError {
        match self {
            Self::Read => StoreError::Unread(what),
            Self::Write => StoreError::Unknown(what),
        }
    }

    /// Returns the error for a call that failed.
    pub(super) fn failed(self, address: &RedisAddress, error: &RedisError) -> StoreError {
        let message = error_text(error);
        match code(error) {
            Some("READONLY") => unsafe_role(address, "replica"),
            Some(code) if TRANSIENT_CODES.contains(&code) || DENIED_CODES.contains(&code) => {
                self.no_effect_error(format!("{address}: {message}"))
            }
            _ => self.unknown_effect_error(format!("{address}: {message}")),
        }
    }
}

/// Logs a warning unless the result is dropped soon. Connecting blocks its thread until the timeouts, so a start would
/// otherwise be silent for seconds. The callers of later connections report their own failures.
fn watch_first_connection(address: &RedisAddress) -> Option<mpsc::Sender<()>> {
    static IS_FIRST: AtomicBool = AtomicBool::new(true);
    if !IS_FIRST.swap(false, Ordering::Relaxed) {
        return None;
    }

    let (guard, dropped) = mpsc::channel();
    let address = address.to_string();
    let watch = move || {
        if dropped.recv_timeout(REPORT_SILENCE_AFTER) == Err(RecvTimeoutError::Timeout) {
            warn!("waiting for the store: {address} has not responded yet");
        }
    };
    thread::Builder::new().spawn(watch).ok()?;
    Some(guard)
}

impl RedisConnection {
    /// Connects and checks the server. Logs no warning about accepted unsafe settings if `warned` is true.
    pub(super) fn open(address: &RedisAddress, warned: &mut bool) -> Result<Self, StoreError> {
        let _guard = watch_first_connection(address);
        let raw = Self::connect(address).map_err(|error| Self::explain_failed_connect(address, &error))?;
        let mut connection = Self { raw, loaded: BTreeMap::new(), last_state: RedisState::default() };
        connection.log_in(address)?;
        connection.check(address, warned)?;
        Ok(connection)
    }

    fn connect(address: &RedisAddress) -> Result<::redis::Connection, RedisError> {
        let place = match &address.place {
            RedisPlace::Tcp { host, port } => ConnectionAddr::Tcp(host.clone(), *port),
            RedisPlace::Tls { host, port } => {
                ConnectionAddr::TcpTls { host: host.clone(), port: *port, insecure: false, tls_params: None }
            }
            RedisPlace::Unix(path) => ConnectionAddr::Unix(path.into()),
        };
        let info = place.into_connection_info()?;
        // A large request needs several packets. The last one must not wait until the others are acknowledged.
        let info = info.set_tcp_settings(TcpSettings::default().set_nodelay(true));
        let info = info.set_redis_settings(RedisConnectionInfo::default().set_skip_set_lib_name());
        let client = match &address.place {
            RedisPlace::Tls { .. } => ::redis::Client::build_with_tls(info, address.tls.certificates())?,
            RedisPlace::Tcp { .. } | RedisPlace::Unix(_) => ::redis::Client::open(info)?,
        };

        // The TLS handshake happens with the first command.
        let raw = client.get_connection_with_timeout(CONNECT_TIMEOUT)?;
        raw.set_read_timeout(Some(RESPONSE_TIMEOUT))?;
        raw.set_write_timeout(Some(RESPONSE_TIMEOUT))?;
        Ok(raw)
    }

    fn explain_failed_connect(address: &RedisAddress, error: &RedisError) -> StoreError {
        if let Some(what) = tls::setup_advice(address, error) {
            return StoreError::Untrusted { address: address.to_string(), what };
        }

        let what = error_text(error);
        let option = match &address.place {
            RedisPlace::Tcp { port, .. } => format!(" --port {port}"),
            RedisPlace::Unix(path) => format!(" --unixsocket {}", quoted(path)),
            RedisPlace::Tls { .. } => String::new(),
        };
        StoreError::Unreachable {
            finding: format!("cannot connect to {address}: {what}."),
            advice: format!(
                "Is Redis running? To start a new server, run `redis-server redis.conf{option}` in a directory without \
                 Redis data. Restart an existing server exactly as before, because with another configuration it may \
                 not load its data"
            ),
        }
    }

    /// Sends user and password, if they are configured.
    fn log_in(&mut self, address: &RedisAddress) -> Result<(), StoreError> {
        let Some(credentials) = &address.credentials else { return Ok(()) };
        let mut auth = ::redis::cmd("AUTH");
        if let Some(user) = credentials.user() {
            auth.arg(user);
        }
        auth.arg(credentials.password());
        let denied = |what| StoreError::Denied { address: address.to_string(), what };
        self.query::<()>(auth).map_err(|error| match code(&error) {
            // A server without AUTH repeats its arguments in the error.
            _ if error_text(&error).contains(credentials.password()) => denied(
                "its answer is not shown, because it contains the password. Check whether AUTH is disabled or renamed \
                 on the server"
                    .to_owned(),
            ),
            // A server that needs no password returns a general error.
            Some("ERR") => denied(format!("{}. If the server needs no password, do not pass one", error_text(&error))),
            _ => connection_error(address, &error),
        })
    }

    /// Sends a command and returns its reply.
    pub(super) fn query<T: FromRedisValue>(&mut self, command: Cmd) -> Result<T, RedisError> {
        command.query(&mut self.raw)
    }

    /// Runs a script. Loads it into the server first, if necessary.
    pub(super) fn run<T: FromRedisValue>(
        &mut self,
        script: &'static str,
        keys: &[String],
        arguments: &[Vec<u8>],
    ) -> Result<T, RedisError> {
        let digest = match self.loaded.get(script) {
            Some(digest) => digest.clone(),
            None => self.load(script)?,
        };
        match self.run_loaded(&digest, keys, arguments) {
            // Another client has removed all scripts from the server.
            Err(error) if code(&error) == Some("NOSCRIPT") => {
                let digest = self.load(script)?;
                self.run_loaded(&digest, keys, arguments)
            }
            reply => reply,
        }
    }

    fn run_loaded<T: FromRedisValue>(
        &mut self,
        digest: &str,
        keys: &[String],
        arguments: &[Vec<u8>],
    ) -> Result<T, RedisError> {
        let mut command = ::redis::cmd("EVALSHA");
        command.arg(digest).arg(keys.len()).arg(keys);
        for argument in arguments {
            command.arg(argument.as_slice());
        }
        self.query(command)
    }

    fn load(&mut self, script: &'static str) -> Result<String, RedisError> {
        let mut command = ::redis::cmd("SCRIPT");
        command.arg("LOAD").arg(script);
        let digest: String = self.query(command)?;
        self.loaded.insert(script, digest.clone());
        Ok(digest)
    }
}

/// Returns the error for a failed call on a new connection, with advice.
pub(super) fn connection_error(address: &RedisAddress, error: &RedisError) -> StoreError {
    match code(error) {
        Some(code) if DENIED_CODES.contains(&code) => {
            let advice = match (code, address.credentials.is_some()) {
                ("NOAUTH", false) => {
                    "it requires a password. Pass a file that contains it in --redis-password-file, or set \
                     PAXBANK_REDIS_PASSWORD"
                }
                ("NOAUTH" | "WRONGPASS", _) => {
                    "check the user (--redis-user or PAXBANK_REDIS_USER, otherwise the server's default user) and the \
                     password (the file of --redis-password-file, or PAXBANK_REDIS_PASSWORD)"
                }
                ("NOPERM", _) => "docs/operations/redis.md lists the permissions that the Redis user needs",
                _ => "set a password on the server, or connect through a socket or a loopback address",
            };
            StoreError::Denied { address: address.to_string(), what: format!("{}; {advice}", error_text(error)) }
        }
        None if let Some(what) = tls::handshake_advice(address, error) => {
            StoreError::Untrusted { address: address.to_string(), what }
        }
        _ => CallKind::Read.failed(address, error),
    }
}

/// Returns the code of an error reply, or `None` if the server did not reply.
pub(super) fn code(error: &RedisError) -> Option<&str> {
    let code = error.code()?;
    // Redis 6.2 prepends the script's line number: "@user_script: 165: -OOM command not ...".
    if code.starts_with("@user_script")
        && let Some(detail) = error.detail()
        && let Some((_, message)) = detail.split_once(": -")
        && let Some(inner_code) = message.split_whitespace().next()
    {
        return Some(inner_code);
    }
    Some(code)
}

/// Returns the text of an error reply, or a description of another error.
pub(super) fn error_text(error: &RedisError) -> String {
    match (error.code(), error.detail()) {
        (Some(code), Some(detail)) => format!("{code} {detail}"),
        (Some(code), None) => code.to_owned(),
        // The system reports an expired socket timeout as "Resource temporarily unavailable".
        (None, _) if error.is_timeout() => "the server did not respond in time".to_owned(),
        (None, _) => error.to_string(),
    }
}
