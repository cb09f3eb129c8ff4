//! The checks of `paxbank doctor` for stores, and for the machine below them. They change no record, and do not disturb
//! a running node.

use std::collections::BTreeSet;
use std::path::Path;

use super::CheckResults;
use crate::actors::shared::advice::store_error_text;
use crate::cli::check::{files, verify};
use crate::client::Fault;
use crate::ledger::Run;
use crate::ledger::home::is_of_home;
use crate::platform::files::{can_create_in, can_read_and_write};
use crate::platform::permissions::mode_of;
use crate::store::room::{HARDLY_ANY_ROOM, free_bytes, little_room_in};
use crate::store::{
    Audit, RedbStore, RedisAddress, RedisMemory, RedisStore, Store, StoreAddress, StoreError, read_blocks,
};
use crate::types::{AccountId, Height, nodes_text};

/// Maximum number of bytes of a chain to read at once.
const READ_BYTES_MAX: usize = 4 << 20;

pub(super) fn check_all(store: &StoreAddress, replicas: u8, findings: &mut CheckResults) {
    let subject = store.to_string();
    match store {
        StoreAddress::Redb(directory) => check_redb(&subject, directory, findings),
        StoreAddress::Redis(address) => check_redis(&subject, address, replicas, findings),
        StoreAddress::Memory => {
            findings.warning(
                Fault::StoreSettings,
                &subject,
                "is lost when its process ends",
                "For real money, use redb:DIR, redis://... or unix:...",
            );
        }
    }
}

fn check_redb(subject: &str, directory: &Path, findings: &mut CheckResults) {
    if !directory.is_dir() {
        let advice =
            "Correct the address, unless this is a new node. The other nodes treat an empty store as a lost disk.";
        return findings.problem(Fault::StoreUnusable, subject, "there is no such directory", advice);
    }
    check_directory(subject, directory, findings);
    match files(directory) {
        Ok(files) => {
            for path in &files {
                check_redb_file(path, findings);
            }
        }
        Err(failure) if failure.is_damage() => findings.problem(Fault::StoreUnusable, subject, failure.message, None),
        Err(failure) => findings.warning(Fault::StoreEmpty, subject, failure.message, None),
    }
}

fn check_redb_file(path: &Path, findings: &mut CheckResults) {
    let subject = path.display().to_string();

    // The verification only reads, so it would not notice that a node cannot write these files.
    let files = [path.to_owned(), path.with_extension("redb.blocks"), path.with_extension("redb.wal")];
    for file in files.iter().filter(|file| file.exists()) {
        check_file_access(&file.display().to_string(), file, findings);
    }

    match verify(path) {
        Ok(audit) => {
            let bank = &audit.home.bank;
            let message =
                format!("intact, node {} of bank {}, height {}", audit.node, audit.genesis.cluster(), bank.height());
            findings.ok(&subject, message);
            warn_of_accounts_named_like_parts(&subject, path, &audit, findings);
        }
        Err(found) => match *found {
            // A running node has locked its store. It checks the store itself whenever it reads.
            (StoreError::Locked { .. }, _) => {
                findings.ok(&subject, "in use by another process, so it was not checked");
            }
            (StoreError::Unused, text) => findings.warning(Fault::StoreEmpty, &subject, text, None),
            (_, text) => findings.problem(Fault::StoreUnusable, &subject, text, None),
        },
    }
}

fn warn_of_accounts_named_like_parts(subject: &str, path: &Path, audit: &Audit, findings: &mut CheckResults) {
    let accounts = match RedbStore::inspect(path).and_then(|mut store| opened_by_clients(&mut store, audit)) {
        Ok(accounts) => accounts,
        Err(error) => {
            let message = format!("the names of its accounts were not checked: {}", store_error_text(&error));
            return findings.warning(Fault::CheckIncomplete, subject, message, None);
        }
    };
    for account in accounts {
        let message = format!("{account} is what {} can spend of {}", account.home(), account.whole());
        let advice = "Anyone who may spend from that account may spend from this one. If it belongs to somebody else, \
                      pay it out to an account with another name.";
        findings.warning(Fault::AmbiguousAccount, subject, message, advice);
    }
}

fn check_redis(subject: &str, address: &RedisAddress, replicas: u8, findings: &mut CheckResults) {
    let checked =
        RedisStore::fault(address).and_then(|fault| Ok((fault, RedisStore::failover_risks(address, replicas)?)));
    match checked {
        Ok((None, risks)) if risks.is_empty() => findings.ok(subject, "answers, and keeps what it acknowledged"),
        Ok((fault, risks)) => {
            if let Some(fault) = fault {
                findings.problem(Fault::StoreUnusable, subject, fault.to_string(), None);
            }
            for risk in risks {
                findings.warning(Fault::StoreSettings, subject, risk, None);
            }
        }
        Err(error) => return findings.problem(Fault::StoreUnusable, subject, store_error_text(&error), None),
    }

    check_redis_memory(subject, address, findings);
    if replicas > 0 {
        check_redis_replicas(subject, address, replicas, findings);
    }

    let nodes = match RedisStore::nodes(&RedisAddress { accept_unsafe: true, ..address.clone() }) {
        Ok(nodes) => nodes,
        Err(error) => return findings.problem(Fault::StoreUnusable, subject, store_error_text(&error), None),
    };
    if let Err(error) = RedisStore::check_unread(address, &nodes) {
        findings.problem(Fault::StoreUnusable, subject, store_error_text(&error), None);
    }

    if nodes.is_empty() {
        findings.warning(
            Fault::StoreEmpty,
            subject,
            "there is no store in it",
            "The other nodes treat an empty store as a lost disk.",
        );
    } else {
        findings.ok(subject, format!("holds what was stored by {}", nodes_text(&nodes)));
    }
}

fn check_redis_memory(subject: &str, address: &RedisAddress, findings: &mut CheckResults) {
    match RedisStore::memory(address) {
        Ok(RedisMemory { used, max: Some(max) }) if used >= max => {
            let message =
                format!("its memory is full, {used} bytes of the {max} of its maxmemory: nodes cannot write to it");
            let advice =
                "Raise maxmemory there, remove other data, or give its nodes an --archive. They resume automatically.";
            findings.problem(Fault::StoreFillsUp, subject, message, advice);
        }
        Ok(memory) => {
            if let Some(warning) = memory.warning() {
                findings.warning(Fault::StoreFillsUp, subject, warning, None);
            }
        }
        Err(error) => findings.problem(Fault::StoreUnusable, subject, store_error_text(&error), None),
    }
}

fn check_redis_replicas(subject: &str, address: &RedisAddress, needed: u8, findings: &mut CheckResults) {
    let online = match RedisStore::replicas(address) {
        Ok(online) => online,
        Err(error) => return findings.problem(Fault::StoreUnusable, subject, store_error_text(&error), None),
    };
    if online < usize::from(needed) {
        let message = format!("a replica is missing: {online} of {needed} connected");
        let advice = "Start the replica, and check its log. A node approves nothing without it.";
        return findings.problem(Fault::ReplicaMissing, subject, message, advice);
    }

    match RedisStore::confirming_replicas(address, needed) {
        Ok(confirming) if confirming < usize::from(needed) => {
            let message = format!("a replica confirms no write: {online} connected, {confirming} of {needed} confirm");
            let advice = "Set appendonly yes and appendfsync always on the replica. If it has both, it is hung or \
                          still writing its first log. A node approves nothing without it.";
            findings.problem(Fault::ReplicaMissing, subject, message, advice);
        }
        Ok(_) => findings.ok(subject, format!("replicas connected: {online}")),
        Err(error) => {
            let message = format!("replicas connected: {online}, but it is unknown if they confirm writes: {error}");
            findings.warning(
                Fault::CheckIncomplete,
                subject,
                message,
                "Check that they have appendonly yes and appendfsync always.",
            );
        }
    }
}

fn check_directory(subject: &str, directory: &Path, findings: &mut CheckResults) {
    if !can_create_in(directory) {
        let advice = "Start the node as the directory's owner, or give its user write permission.";
        findings.problem(Fault::StoreUnusable, subject, "this user may not write into the directory", advice);
    }
    check_permissions(subject, directory, findings);
    match free_bytes(directory) {
        Some(bytes) => check_free_space(subject, bytes, little_room_in(directory), findings),
        None => findings.warning(Fault::CheckIncomplete, subject, "the free disk space cannot be determined", None),
    }
}

fn check_file_access(subject: &str, file: &Path, findings: &mut CheckResults) {
    if !can_read_and_write(file) {
        let advice = "Start the node as the user who owns it.";
        findings.problem(Fault::StoreUnusable, subject, "this user may not read and write it", advice);
    }
    check_permissions(subject, file, findings);
}

fn check_free_space(subject: &str, bytes: u64, little: u64, findings: &mut CheckResults) {
    let message = format!("{} MiB of room on the disk", bytes >> 20);
    let less = |than: u64| format!("{message}, less than {} MiB", than >> 20);
    let advice = "Free some space, because a node with a full disk approves and settles nothing.";
    match bytes {
        bytes if bytes < HARDLY_ANY_ROOM => {
            findings.problem(Fault::StoreFillsUp, subject, less(HARDLY_ANY_ROOM), advice)
        }
        bytes if bytes < little => findings.warning(Fault::StoreFillsUp, subject, less(little), advice),
        _ => findings.ok(subject, message),
    }
}

fn check_permissions(subject: &str, path: &Path, findings: &mut CheckResults) {
    let Ok(metadata) = path.metadata() else { return };
    if mode_of(&metadata).is_some_and(|mode| mode & 0o022 != 0) {
        let message = "other users of this machine may change it";
        findings.warning(Fault::StoreSettings, subject, message, "Remove that permission with chmod go-w.");
    }
}

/// Returns the accounts that have the name of a part, such as `alice..A@B`, but were opened by a client and not by a
/// node. Such an account may have been meant for another customer than `alice@A` (S1).
fn opened_by_clients(store: &mut dyn Store, audit: &Audit) -> Result<BTreeSet<AccountId>, StoreError> {
    let bank = &audit.home.bank;
    let accounts = bank.balances().names();
    let mut found: BTreeSet<_> = accounts.filter(|account| bank.whole_of_remote_part(*account).is_some()).collect();
    let mut next = Height(1);
    while !found.is_empty() && next <= bank.height() {
        for block in read_blocks(store, next, bank.height(), READ_BYTES_MAX)? {
            next = block.height().next();
            for entry in block.runs().iter().flat_map(Run::entries).filter(is_of_home) {
                found.remove(&entry.operation.account());
            }
        }
    }
    Ok(found)
}

#[cfg(test)]
mod tests {
    use super::super::Level;
    use super::*;

    fn levels(findings: &CheckResults) -> Vec<Level> {
        findings.0.iter().map(|finding| finding.level).collect()
    }

    #[test]
    fn a_disk_that_is_nearly_full_is_a_warning_and_a_full_one_a_problem() {
        let mut findings = CheckResults::default();
        for bytes in [5 << 30, 500 << 20, 1 << 20] {
            check_free_space("redb:A", bytes, 1 << 30, &mut findings);
        }
        assert_eq!(levels(&findings), [Level::Ok, Level::Warning, Level::Problem]);
        assert_eq!(findings.0[2].message, "1 MiB of room on the disk, less than 100 MiB");
    }

    #[test]
    fn a_store_that_is_not_there_is_not_made() {
        let directory = tempfile::tempdir().unwrap();
        let missing = directory.path().join("A");
        let mut findings = CheckResults::default();
        check_all(&StoreAddress::Redb(missing.clone()), 0, &mut findings);
        assert_eq!(levels(&findings), [Level::Problem]);
        assert!(!missing.exists());
        let mut findings = CheckResults::default();
        check_all(&StoreAddress::Redb(directory.path().to_owned()), 0, &mut findings);
        assert!(findings.0.iter().any(|finding| finding.message.contains("there is no store in")), "{findings:?}");
        assert_eq!(directory.path().read_dir().unwrap().count(), 0);
    }

    #[test]
    fn half_a_store_is_a_problem() {
        let directory = tempfile::tempdir().unwrap();
        std::fs::write(directory.path().join("A.redb.wal"), "").unwrap();
        let mut findings = CheckResults::default();
        check_all(&StoreAddress::Redb(directory.path().to_owned()), 0, &mut findings);
        let problem = findings.0.iter().find(|finding| finding.level == Level::Problem).unwrap();
        assert!(problem.message.contains("A.redb.wal exists, but"), "{findings:?}");
    }

    #[cfg(unix)]
    #[test]
    fn a_world_writable_file_and_a_damaged_store_are_reported() {
        use std::os::unix::fs::PermissionsExt as _;
        let directory = tempfile::tempdir().unwrap();
        let file = directory.path().join("A.redb");
        std::fs::write(&file, "no store").unwrap();
        std::fs::set_permissions(&file, std::fs::Permissions::from_mode(0o666)).unwrap();
        let mut findings = CheckResults::default();
        check_all(&StoreAddress::Redb(directory.path().to_owned()), 0, &mut findings);
        let about: Vec<_> =
            findings.0.iter().filter(|finding| finding.subject.to_string().ends_with("A.redb")).collect();
        assert_eq!(about.iter().map(|finding| finding.level).collect::<Vec<_>>(), [Level::Warning, Level::Problem]);
        assert!(about[0].advice.unwrap().contains("chmod go-w"), "{about:?}");
        assert_eq!(std::fs::read(&file).unwrap(), b"no store");
    }
}
