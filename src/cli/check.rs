//! `paxbank check`: verifies stores while their nodes are stopped, and compares their chains.

use std::fmt::Write as _;
use std::path::{Path, PathBuf};

use clap::Args;
use serde_json::json;

use super::{CommandFailure, RedisLogin, Report};
use crate::actors::shared::advice::{store_error_lines, store_error_text};
use crate::input::genesis_file::{self, GenesisFileError};
use crate::ledger::{Bank, Genesis};
use crate::output::render::{many_accounts_text, set_balances};
use crate::store::{
    ArchivedRedis, Audit, RedbStore, RedisAddress, RedisStore, Store as _, StoreAddress, StoreError, audit,
};
use crate::types::NodeId;

/// Verifies the stores of stopped nodes, and compares their chains.
#[derive(Args)]
#[command(
    before_long_help = "Examples:
  paxbank check --store redb:bank
  paxbank check --store redb:bank --genesis genesis.toml
  paxbank check --store redis://127.0.0.1:6379/0
  paxbank check --store redis://127.0.0.1:6379/0 --archive archive",
    after_long_help = "Exit status: 0 intact, 2 usage error or store in use, 5 a store is damaged or two differ."
)]
pub(super) struct Check {
    /// The stores to check: redb:DIR for all files DIR/*.redb; redis://HOST:PORT/DATABASE, rediss:// (TLS) or
    /// unix:SOCKET for all nodes in that Redis.
    #[arg(long, value_name = "STORE")]
    store: StoreAddress,
    /// The directory with the archives of the nodes, if blocks were moved out of the Redis.
    #[arg(long, value_name = "DIR")]
    archive: Option<PathBuf>,
    #[command(flatten)]
    redis: RedisLogin,
    /// The genesis file of the bank that the stores must belong to.
    #[arg(long, value_name = "FILE")]
    genesis: Option<PathBuf>,
}

impl Check {
    pub(super) fn run(self) -> Result<Report, CommandFailure> {
        let expected = self.genesis.map(|file| Ok((genesis_file::read(&file)?, file)));
        let expected =
            expected.transpose().map_err(|error: GenesisFileError| CommandFailure::usage(error.to_string()))?;
        let store = self.store.with_archive(self.archive).map_err(|error| CommandFailure::usage(error.to_string()))?;
        let audits = audits(self.redis.log_in(store).map_err(CommandFailure::usage)?)?;
        if let Some((genesis, file)) = expected {
            check_same_bank(&genesis, &file, &audits)?;
        }
        compare(&audits)?;
        Ok(report(&audits))
    }
}

/// Reads and verifies all stores at an address.
pub(super) fn audits(store: StoreAddress) -> Result<Vec<Audit>, CommandFailure> {
    match store {
        StoreAddress::Redb(directory) => files(&directory)?.iter().map(|file| read(file)).collect(),
        // Nothing is written, so it does not matter whether this Redis can lose writes.
        StoreAddress::Redis(address) => redis(&RedisAddress { accept_unsafe: true, ..address }),
        StoreAddress::Memory => Err(CommandFailure::usage(NO_MEMORY_STORE)),
    }
}

pub(super) const NO_MEMORY_STORE: &str = "A store in memory cannot be checked. Pass redb:DIR, redis://... or unix:...";

/// Returns the store files in a directory.
pub(super) fn files(directory: &Path) -> Result<Vec<PathBuf>, CommandFailure> {
    let shown = directory.display();
    let cannot = |error| {
        CommandFailure::usage(format!("{shown} cannot be read: {error}. Pass the directory that contains the stores"))
    };
    let entries = std::fs::read_dir(directory).map_err(cannot)?;
    let mut files = Vec::new();
    for entry in entries {
        let path = entry.map_err(cannot)?.path();
        match path.extension().and_then(|extension| extension.to_str()) {
            Some("redb") => files.push(path),
            Some("wal" | "blocks") if !path.with_extension("").exists() => {
                return Err(CommandFailure::damage(format!(
                    "{} exists, but {} is missing. The store needs both files, so put the missing one back",
                    path.display(),
                    path.with_extension("").display()
                )));
            }
            _ => {}
        }
    }
    if files.is_empty() {
        return Err(CommandFailure::usage(format!("there is no store in {shown}; a store is a file NODE.redb")));
    }
    files.sort();
    Ok(files)
}

/// Verifies the store in a file. Returns an error together with its message for people.
pub(super) fn verify(file: &Path) -> Result<Audit, Box<(StoreError, String)>> {
    let with_text = |error: StoreError| {
        let text = store_error_text(&error);
        Box::new((error, text))
    };
    let mut store = RedbStore::inspect(file).map_err(with_text)?;
    audit(&mut store).map_err(|error| match &error {
        StoreError::Corrupt { key, what } if store.damaged_blocks().height_of(&error).is_some() => {
            let text = format!(
                "{key} is damaged ({what}). Start its node: it repairs the block, or fetches it from another node. If \
                 it does not start, restore the newest copy of its files, or start the node with a new, empty store, \
                 and admit it (paxbank members replace, or paxbank restore for the only voter)"
            );
            Box::new((error, text))
        }
        _ => with_text(error),
    })
}

fn read(file: &Path) -> Result<Audit, CommandFailure> {
    verify(file).map_err(|found| {
        let (error, text) = *found;
        failure(&file.display().to_string(), &error, text)
    })
}

/// Returns the nodes whose stores are in a Redis, at least one.
pub(super) fn redis_nodes(address: &RedisAddress) -> Result<Vec<NodeId>, CommandFailure> {
    let shown = address.to_string();
    let nodes = RedisStore::nodes(address).map_err(|error| failure(&shown, &error, store_error_lines(&error)))?;
    if nodes.is_empty() {
        RedisStore::check_unread(address, &nodes).map_err(|error| failure(&shown, &error, store_error_text(&error)))?;
        return Err(CommandFailure::usage(format!(
            "there is no store in {shown}; a store has keys such as SERVER-PAXOS-NODE"
        )));
    }
    Ok(nodes)
}

fn redis(address: &RedisAddress) -> Result<Vec<Audit>, CommandFailure> {
    let audited = |node| {
        let audited = ArchivedRedis::look(address, node).and_then(|mut store| audit(&mut store));
        audited.map_err(|error| failure(&format!("{address}, node {node}"), &error, store_error_text(&error)))
    };
    redis_nodes(address)?.into_iter().map(audited).collect()
}

pub(super) fn failure(place: &str, error: &StoreError, text: String) -> CommandFailure {
    let message = if text.contains(place) { text } else { format!("{place}: {text}") };
    // A missing block counts as damage here. It may be in an archive that was not named.
    let damage = error.is_damage() || matches!(error, StoreError::Gap { .. });
    if damage { CommandFailure::damage(message) } else { CommandFailure::usage(message) }
}

fn check_same_bank(genesis: &Genesis, file: &Path, audits: &[Audit]) -> Result<(), CommandFailure> {
    let Some(other) = audits.iter().find(|audit| audit.genesis.id() != genesis.id()) else { return Ok(()) };
    Err(CommandFailure::usage(format!(
        "{} belongs to bank {}, but {} describes bank {}. Pass the file that the node was started with",
        other.node,
        other.genesis.id().short(),
        file.display(),
        genesis.id().short()
    )))
}

/// Checks that the balances of each store add up, and that all chains agree.
fn compare(audits: &[Audit]) -> Result<(), CommandFailure> {
    for audit in audits {
        if !audit.home.bank.is_conserved() {
            return Err(CommandFailure::damage(format!(
                "{}: the balances do not add up to the total supply",
                audit.node
            )));
        }
    }
    // Chains that agree with the longest one also agree with each other.
    let Some(longest) = audits.iter().max_by_key(|audit| audit.hashes.len()) else { return Ok(()) };
    for audit in audits {
        let one = audit.node.min(longest.node);
        let other = audit.node.max(longest.node);
        if audit.genesis != longest.genesis {
            let message =
                format!("{one} and {other} belong to different banks; keep each in its own directory or database");
            return Err(CommandFailure::usage(message));
        }
        let differs = audit.hashes.iter().zip(&longest.hashes).position(|(ours, theirs)| ours != theirs);
        if let Some(height) = differs {
            let message = format!("{one} and {other} hold different blocks at height {height}: two histories");
            return Err(CommandFailure::damage(message));
        }
    }
    Ok(())
}

fn report(audits: &[Audit]) -> Report {
    let mut human = String::new();
    let mut nodes = serde_json::Map::new();
    for audit in audits {
        let bank = &audit.home.bank;
        let log = audit.home.log.len();
        let line = writeln!(
            human,
            "{}: intact, height {}, tip {}, {log} unsettled; settled: {}",
            audit.node,
            bank.height(),
            bank.tip().short(),
            settled_text(bank)
        );
        line.expect("writing to a String does not fail");
        let mut node = json!({ "height": bank.height(), "tip": bank.tip(), "unsettled": log });
        set_balances(&mut node, "settled", bank.balances().iter());
        nodes.insert(audit.node.to_string(), node);
    }
    human.push_str("The chains agree.\n");
    Report { human, json: json!({ "nodes": nodes }) }
}

fn settled_text(bank: &Bank) -> String {
    if let Some(count) = many_accounts_text(bank.balances()) {
        return format!("{count}; {} in all", bank.totals());
    }
    let balances = bank.balances().iter();
    let texts = balances.map(|(account, amount)| format!("{account} {}", bank.units().of(*account).show(*amount)));
    texts.collect::<Vec<_>>().join(", ")
}
