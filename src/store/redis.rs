//! The store in a Redis.
//!
//! - [`RedisStore::open`] opens the store of a node, and [`RedisStore::look`] opens it for a command that only reads.
//! - [`RedisAddress`], [`RedisCredentials`] and [`RedisTls`] say where the server is, and how to connect.
//! - [`RedisStore::with_replicas`] makes writes wait for the replicas of the server.
//! - [`ArchivedRedis`] keeps old blocks in a file. [`RedisMemory`] is the server's use of memory.
//!
//! The names of its keys contain the node's name:
//!
//! | key | type | content |
//! |---|---|---|
//! | `SERVER-BLOCKCHAIN-{node}` | stream, ids `{height}-0`, genesis `0-1` | the chain |
//! | `SERVER-LOG-{node}` | stream, ids `{last seq of the batch}-0` | this node's unsettled entries |
//! | `SERVER-REFUSED-{node}` | stream, ids `{record number}-0` | remembered refusals |
//! | `SERVER-STATE-{node}` | stream, ids `{piece number}-0` | the last checkpoint |
//! | `SERVER-PAXOS-{node}` | hash | single values, such as the epoch (the owner) and the head (the last write) |
//! | `SERVER-SETTINGS-{node}` | hash | of a shop: a copy of the settings that its voters have sent |
//!
//! Each change is one script. Redis runs no other command meanwhile, and the script checks everything before its first
//! change.
//!
//! After a failure the store closes the connection, and opens another one for the next call. A write from the old
//! connection can still arrive late. The script does not apply it if the epoch or the head has changed since (R13).

use std::collections::BTreeMap;

use ::redis::Value;
use tokio::sync::watch;
use tracing::warn;

use super::check::{conflict, encode_epoch, epoch_after, other_epoch, other_head};
use super::{STORE_WAIT, Store, StoreError, Stream, Write, field};
use crate::types::{Epoch, NodeId};

pub(crate) mod activity;
mod address;
mod advice;
mod archived;
mod connection;
mod failover;
mod files;
mod info;
mod look;
mod replicas;
mod safety;
mod settings;
mod tls;

pub use address::{RedisAddress, RedisCredentials, RedisPlace};
pub use archived::ArchivedRedis;
use connection::{CallKind, RedisConnection, code};
use failover::Watchers;
use replicas::REPLICA_TIMEOUT;
pub use safety::RedisMemory;
pub use tls::RedisTls;

const EPOCH_SCRIPT: &str = include_str!("redis/epoch.lua");
const READ_SCRIPT: &str = include_str!("redis/read.lua");
const WRITE_SCRIPT: &str = include_str!("redis/write.lua");

/// Prefixes of the key names: the streams, and at index [`FIELDS`] the hash. The scripts get the keys in this order.
const PREFIXES: [&str; 5] = ["SERVER-BLOCKCHAIN-", "SERVER-LOG-", "SERVER-REFUSED-", "SERVER-STATE-", "SERVER-PAXOS-"];
const FIELDS: usize = 4;

/// Returns the index of a stream's key in [`PREFIXES`].
const fn stream_key_index(stream: Stream) -> usize {
    match stream {
        Stream::Chain => 0,
        Stream::Log => 1,
        Stream::Refused => 2,
        Stream::State => 3,
    }
}

/// A store in a Redis.
pub struct RedisStore {
    address: RedisAddress,
    node: NodeId,
    keys: [String; 5],
    /// `None` after a failure, until the next call connects again.
    connection: Option<RedisConnection>,
    /// True once a warning about accepted unsafe settings was logged. Always true if this handle only reads, so that it
    /// logs none.
    warned: bool,
    /// An attempt to change the epoch whose outcome is unknown: the old epoch and the new one.
    unconfirmed_epoch: Option<(Option<Vec<u8>>, Epoch)>,
    /// True if this handle only reads.
    is_read_only: bool,
    /// Number of replicas that must have a write on disk before it counts as durable.
    replicas: u8,
    /// The replicas and subscribers of the server at the last check.
    watchers: Watchers,
    /// Set while the memory of the server fills up.
    memory_warning: watch::Sender<Option<String>>,
}

impl RedisStore {
    /// Connects to a Redis, and checks that it keeps what it acknowledges.
    ///
    /// # Errors
    /// [`StoreError::Unsafe`] if its settings are not safe, [`StoreError::Unreachable`] or
    /// [`StoreError::Preparing`] if it is down or still loading, [`StoreError::Denied`] for a wrong user or password,
    /// and [`StoreError::Untrusted`] for TLS errors.
    pub fn open(address: RedisAddress, node: NodeId) -> Result<Self, StoreError> {
        Self::connect(address, node, false)
    }

    /// Like [`RedisStore::open`], for reading only. Logs no warning about accepted unsafe settings.
    ///
    /// # Errors
    /// Like [`RedisStore::open`].
    pub fn look(address: &RedisAddress, node: NodeId) -> Result<Self, StoreError> {
        Self::connect(address.clone(), node, true)
    }

    fn connect(address: RedisAddress, node: NodeId, is_read_only: bool) -> Result<Self, StoreError> {
        let keys = PREFIXES.map(|prefix| format!("{prefix}{node}"));
        let connection = None;
        let warned = is_read_only;
        let mut store = Self {
            address,
            node,
            keys,
            connection,
            warned,
            unconfirmed_epoch: None,
            is_read_only,
            replicas: 0,
            watchers: Watchers::default(),
            memory_warning: watch::Sender::new(None),
        };
        let mut connection = store.new_connection()?;
        connection.check_log_persists(&store.address, &mut store.warned)?;
        store.connection = Some(connection);
        Ok(store)
    }

    /// Opens a connection, and prepares the server for writes unless this handle only reads.
    fn new_connection(&mut self) -> Result<RedisConnection, StoreError> {
        let mut connection = RedisConnection::open(&self.address, &mut self.warned)?;
        if !self.is_read_only {
            connection.renew_log(&self.address)?;
        }
        Ok(connection)
    }

    /// Runs `request` on the connection. Connects first if necessary, and closes the connection after a failure.
    fn with_connection(
        &mut self,
        call: CallKind,
        request: impl FnOnce(&mut RedisConnection, &[String; 5]) -> Result<Value, ::redis::RedisError>,
    ) -> Result<Value, StoreError> {
        let mut connection = match self.connection.take() {
            Some(connection) => connection,
            None => self.new_connection().map_err(|error| match error {
                StoreError::Unread(what) => call.no_effect_error(what),
                StoreError::Unreachable { .. } | StoreError::Preparing(_) if call == CallKind::Write => {
                    StoreError::NotWritten(error.to_string())
                }
                // The server was trusted before. Retry, so that the node need not be restarted when the certificate is
                // renewed.
                StoreError::Untrusted { .. } => call.no_effect_error(error.to_string()),
                error => error,
            })?,
        };
        let reply = request(&mut connection, &self.keys);
        // An error reply leaves the connection usable. After any other error, the next read could return a late reply.
        // `READONLY` means that the server has become a replica. The next call connects again, which checks the server.
        let is_usable = match &reply {
            Ok(_) => true,
            Err(error) => code(error).is_some_and(|code| code != "READONLY"),
        };
        if is_usable {
            self.connection = Some(connection);
        }
        reply.map_err(|error| call.failed(&self.address, &error))
    }

    /// Runs a script. Returns its reply: a status, and the values that belong to it.
    fn run(&mut self, script: &'static str, arguments: &[Vec<u8>]) -> Result<ScriptReply, StoreError> {
        let reply =
            self.with_connection(CallKind::Write, |connection, keys| connection.run(script, keys, arguments))?;
        let mut items = self.expect_array(reply, StoreError::Unknown)?.into_iter().map(bytes);
        let status = items.next().flatten().unwrap_or_default();
        let found =
            ScriptReply { status: text(&status), first: items.next().flatten(), second: items.next().flatten() };
        match (found.status.as_str(), found.key_index()) {
            ("type", Some(key)) => Err(self.wrong_type(key, &found.second.unwrap_or_default())),
            _ => Ok(found),
        }
    }

    fn wrong_type(&self, key: usize, found: &[u8]) -> StoreError {
        let needed = if key == FIELDS { "hash" } else { "stream" };
        StoreError::corrupt(self.keys[key].clone(), format!("it is a {}, not a {needed}", text(found)))
    }

    /// Reads one key. Returns an error if the key has another type.
    fn read_key(
        &mut self,
        key: usize,
        request: impl FnOnce(&mut RedisConnection, &str) -> Result<Value, ::redis::RedisError>,
    ) -> Result<Vec<Value>, StoreError> {
        let mut is_wrong_type = false;
        let reply = self.with_connection(CallKind::Read, |connection, keys| {
            request(connection, &keys[key]).inspect_err(|error| is_wrong_type = code(error) == Some("WRONGTYPE"))
        });
        if is_wrong_type {
            return Err(self.wrong_type(key, b"key of another type"));
        }
        self.expect_array(reply?, StoreError::Unread)
    }

    /// Reads a single field. A large bank has a field for each account, and reading all would stall the server.
    fn read_one_field(&mut self, name: &str) -> Result<Option<Vec<u8>>, StoreError> {
        let request = |connection: &mut RedisConnection, key: &str| {
            let mut command = ::redis::cmd("HMGET");
            command.arg(key).arg(name);
            connection.query(command)
        };
        match self.read_key(FIELDS, request)?.as_slice() {
            [Value::BulkString(value)] => Ok(Some(value.clone())),
            [Value::Nil] => Ok(None),
            _ => Err(self.invalid_reply(StoreError::Unread)),
        }
    }

    fn expect_array(&mut self, reply: Value, to_error: fn(String) -> StoreError) -> Result<Vec<Value>, StoreError> {
        match reply {
            Value::Array(values) => Ok(values),
            _ => Err(self.invalid_reply(to_error)),
        }
    }

    /// Returns the error for a reply that no Redis gives, and closes the connection.
    fn invalid_reply(&mut self, to_error: fn(String) -> StoreError) -> StoreError {
        self.connection = None;
        to_error(format!("{}: the answer is invalid", self.address))
    }

    /// Changes the epoch from `found` to `next`. Returns false if another process has changed it.
    fn set_epoch(&mut self, found: Option<&[u8]>, next: Epoch) -> Result<bool, StoreError> {
        self.unconfirmed_epoch = Some((found.map(<[u8]>::to_vec), next));
        let reply = self.run(EPOCH_SCRIPT, &[encode_optional(found), encode_epoch(next)])?;
        if !["done", "found"].contains(&reply.status.as_str()) {
            return Err(self.invalid_reply(StoreError::Unknown));
        }
        if reply.status == "done" {
            // This also covers the last writes of the previous process, which the node is about to load.
            self.wait_for_replicas(STORE_WAIT)?;
        }
        self.unconfirmed_epoch = None;
        Ok(reply.status == "done")
    }

    /// Returns the error for a stored epoch that is not that of this process.
    ///
    /// If the whole store is empty, this is another server, or it did not load its files. The error says what to do.
    fn other_epoch(&mut self, stored: Option<&[u8]>) -> StoreError {
        if stored.is_none() {
            match (self.run(EPOCH_SCRIPT, &[]), &mut self.connection) {
                (Ok(ScriptReply { second, .. }), Some(connection)) if second.as_deref() == Some(b"new") => {
                    return connection.empty_server_error(&self.address, self.node);
                }
                (Err(error), _) => return error,
                _ => {}
            }
        }
        other_epoch(stored)
    }
}

impl Store for RedisStore {
    fn take_epoch(&mut self, token: u64) -> Result<Epoch, StoreError> {
        // If the reply to an earlier attempt was lost, repeat that attempt instead of taking one more epoch.
        if let Some((found, next)) = self.unconfirmed_epoch.take().filter(|(_, next)| next.token == token)
            && self.set_epoch(found.as_deref(), next)?
        {
            return Ok(next);
        }

        loop {
            let ScriptReply { status, first: found, second: used } = self.run(EPOCH_SCRIPT, &[])?;
            if status != "found" {
                return Err(self.invalid_reply(StoreError::Unknown));
            }
            let is_new = used.as_deref() == Some(b"new");
            // The store is empty. The server may have a file with this node's data that it did not load.
            if is_new
                && found.is_none()
                && let Some(connection) = &mut self.connection
            {
                connection.check_unloaded_files(&self.address, Some(self.node), &[])?;
            }

            let next = epoch_after(found.as_deref(), !is_new, token)?;
            // Another process may have taken the next epoch in between. Then try the one after it.
            if self.set_epoch(found.as_deref(), next)? {
                return Ok(next);
            }
        }
    }

    fn check_epoch(&mut self, epoch: Epoch) -> Result<(), StoreError> {
        // A new connection is always checked. If the check of an existing one fails, the connection is dropped, so that
        // the server is checked again before the next write.
        if let Some(mut connection) = self.connection.take() {
            let warning = connection.check_again(&self.address, &mut self.warned)?.warning();
            if let (None, Some(warning)) = (self.memory_warning.send_replace(warning.clone()), warning) {
                warn!("{}: {warning}", self.address);
            }
            self.warn_of_failover(&mut connection)?;
            self.connection = Some(connection);
        }
        // Only a write shows whether the replicas follow, so the same epoch is written again.
        let own = encode_epoch(epoch);
        let arguments = if self.replicas > 0 { vec![encode_optional(Some(&own)), own.clone()] } else { Vec::new() };
        let ScriptReply { status, first: found, .. } = self.run(EPOCH_SCRIPT, &arguments)?;
        match found {
            _ if status == "done" => self.wait_for_replicas(REPLICA_TIMEOUT),
            _ if status != "found" => Err(self.invalid_reply(StoreError::Unread)),
            Some(found) if found == own => Ok(()),
            found => Err(self.other_epoch(found.as_deref())),
        }
    }

    fn fields(&mut self) -> Result<BTreeMap<String, Vec<u8>>, StoreError> {
        let request = |connection: &mut RedisConnection, key: &str| {
            let mut command = ::redis::cmd("HGETALL");
            command.arg(key);
            connection.query(command)
        };
        let mut items = self.read_key(FIELDS, request)?.into_iter().map(bytes);
        let mut fields = BTreeMap::new();
        while let Some(name) = items.next() {
            let (Some(name), Some(value)) = (name, items.next().flatten()) else {
                return Err(self.invalid_reply(StoreError::Unread));
            };
            let name = String::from_utf8(name)
                .map_err(|error| StoreError::corrupt(text(error.as_bytes()), "unknown field name"))?;
            fields.insert(name, value);
        }
        Ok(fields)
    }

    fn read(
        &mut self,
        stream: Stream,
        from: u64,
        to: u64,
        bytes_max: usize,
    ) -> Result<Vec<(u64, Vec<u8>)>, StoreError> {
        if from > to {
            return Ok(Vec::new());
        }

        let arguments = [from.to_string(), to.to_string(), bytes_max.to_string()].map(String::into_bytes);
        let request =
            |connection: &mut RedisConnection, key: &str| connection.run(READ_SCRIPT, &[key.to_owned()], &arguments);
        let mut items = self.read_key(stream_key_index(stream), request)?.into_iter().map(bytes);

        let mut records = Vec::new();
        while let Some(entry) = items.next() {
            let (Some(entry), Some(record)) = (entry, items.next()) else {
                return Err(self.invalid_reply(StoreError::Unread));
            };
            let entry = text(&entry);
            match (record_id(&entry), record) {
                (Ok(id), Some(record)) => records.push((id, record)),
                (Ok(id), None) => {
                    return Err(StoreError::corrupt(
                        stream.key(id),
                        "it does not consist of a single field named record",
                    ));
                }
                (Err(id), _) => {
                    let what = format!("the entry {entry} is in its place, and that is not a valid record id");
                    return Err(StoreError::corrupt(stream.key(id), what));
                }
            }
        }
        Ok(records)
    }

    fn write(&mut self, write: &Write) -> Result<(), StoreError> {
        let found = self.run(WRITE_SCRIPT, &arguments(write))?;
        match (found.status.as_str(), found.key_index()) {
            ("applied" | "done", _) => self.wait_for_replicas(REPLICA_TIMEOUT),
            ("epoch", _) => Err(self.other_epoch(found.first.as_deref())),
            ("head", _) => Err(other_head(found.first.as_deref(), write)),
            ("field", _) => Err(conflict(&text(&found.first.unwrap_or_default()), write)),
            ("record", Some(key)) => {
                let name =
                    Stream::ALL.into_iter().find(|stream| stream_key_index(*stream) == key).map_or("", Stream::name);
                Err(conflict(&format!("{name}/{}", text(&found.second.unwrap_or_default())), write))
            }
            _ => Err(self.invalid_reply(StoreError::Unknown)),
        }
    }

    fn memory_warning(&self) -> Option<watch::Receiver<Option<String>>> {
        Some(self.memory_warning.subscribe())
    }

    fn describe(&self) -> String {
        self.address.to_string()
    }
}

/// Reply of a script: a status, and up to two values that belong to it. Each script lists its replies at its top.
struct ScriptReply {
    status: String,
    first: Option<Vec<u8>>,
    second: Option<Vec<u8>>,
}

impl ScriptReply {
    /// Returns the index of the key that the first value names. Scripts count from 1.
    fn key_index(&self) -> Option<usize> {
        let number: usize = text(self.first.as_deref()?).parse().ok()?;
        number.checked_sub(1).filter(|index| *index < PREFIXES.len())
    }
}

/// Returns the arguments of the write script.
fn arguments(write: &Write) -> Vec<Vec<u8>> {
    let decimal = |number: u64| number.to_string().into_bytes();
    let head = write.fields.get(field::HEAD).cloned().flatten().unwrap_or_default();
    let mut all = vec![encode_epoch(write.epoch), encode_optional(write.head_before.as_deref()), head];
    all.push(decimal(write.appends.len() as u64));
    for append in &write.appends {
        let after = append.after.map_or_default(decimal);
        all.extend([
            decimal(stream_key_index(append.stream) as u64 + 1),
            after,
            decimal(append.id),
            append.bytes.clone(),
        ]);
    }
    all.push(decimal(write.trims.len() as u64));
    for (stream, first_kept) in &write.trims {
        all.extend([decimal(stream_key_index(*stream) as u64 + 1), decimal(*first_kept)]);
    }
    let sets: Vec<_> = write.fields.iter().filter_map(|(name, value)| Some((name, value.as_ref()?))).collect();
    all.push(decimal(sets.len() as u64));
    all.extend(sets.into_iter().flat_map(|(name, value)| [name.clone().into_bytes(), value.clone()]));
    let deletes: Vec<_> = write.fields.iter().filter(|(_, value)| value.is_none()).collect();
    all.push(decimal(deletes.len() as u64));
    all.extend(deletes.into_iter().map(|(name, _)| name.clone().into_bytes()));
    all
}

/// Encodes an optional value, so that `None` and an empty value differ.
fn encode_optional(value: Option<&[u8]>) -> Vec<u8> {
    value.map_or_else(|| b"-".to_vec(), |bytes| [b"+", bytes].concat())
}

/// Returns the id of a record from the id of its entry in the Redis: `{id}-0`, or `0-1` for 0, because Redis does not
/// allow `0-0`.
///
/// Returns the id of the misplaced record as an error if the entry has another form.
fn record_id(entry: &str) -> Result<u64, u64> {
    let (number, rest) = entry.split_once('-').unwrap_or((entry, ""));
    let number = number.parse().unwrap_or(0);
    let expected = if number == 0 { "1" } else { "0" };
    if rest == expected { Ok(number) } else { Err(number) }
}

fn bytes(value: Value) -> Option<Vec<u8>> {
    match value {
        Value::BulkString(bytes) => Some(bytes),
        _ => None,
    }
}

fn text(bytes: &[u8]) -> String {
    String::from_utf8_lossy(bytes).into_owned()
}
