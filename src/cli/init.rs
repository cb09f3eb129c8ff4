//! `paxbank init`: sets up the first node of a cluster, such as the head office of a retail chain.
//!
//! A *marker* file exists from the first write until the settings are complete, and contains the command. Only that
//! command may continue with existing keys or an existing store. Any other run could start a second ledger after a lost
//! disk.

mod keys;
mod plan;
pub(super) mod service;

use std::collections::BTreeSet;
use std::fs::{self, File};
use std::io;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::time::Duration;

use clap::Args;

use self::plan::HeadOffice;
use super::certs::{ACCESS, read_file, trace_of_authority, write_file};
use super::node::with_temporary_node;
use super::servers::{self, HEAD_OFFICE, Servers};
use super::{CommandFailure, Report};
use crate::client::{Client, ClientOptions};
use crate::platform::files::{open_directory_lock, try_lock_advisory};
use crate::platform::users::{SystemUser, set_directory_mode};
use crate::store::StoreAddress;
use crate::store::durable::{create_parents, sync_name};
use crate::types::{NodeId, Unit};
use crate::wire::access::Identity;

const EXAMPLES: &str = "Examples:
  paxbank init office --host hq.example --currency EUR --opening 100000.00
  paxbank node --config office/hq.toml

  As root, for the systemd unit paxbank@hq:
  paxbank init /etc/paxbank --host hq.example --currency EUR --opening 100000.00 \\
      --store redb:/var/lib/paxbank/hq --user paxbank";

const NOTES: &str = "\
Run this command once, on the first server. It creates a ledger whose only voter is that node, and the credentials
of an administrator, a manager, the backup and monitoring. The node will listen on the ports 7001, 8001 and 8080 of all
network interfaces, with IPv4 unless --host is an IPv6 address. paxbank invite adds further voters, and shops.

An interrupted run can be repeated. Otherwise the command refuses existing keys or an existing store. After a lost
disk, use paxbank restore.

Exit status: 0 success, 2 usage error or a file cannot be written, 3 timed out (safe to repeat), 5 damaged store.";

const MARKER: &str = "init.unfinished";

/// The time limit for each change of the new ledger.
const STEP_WITHIN: Duration = Duration::from_secs(60);

/// Sets up the first node of a cluster, such as a head office: its keys, its ledger and its settings.
#[derive(Args)]
#[command(before_long_help = EXAMPLES, after_long_help = NOTES)]
pub(super) struct Init {
    /// Folder for the keys and settings, created if it is missing.
    folder: PathBuf,
    /// Name of the node, and of its account.
    #[arg(long, default_value = HEAD_OFFICE, value_parser = plan::name)]
    name: NodeId,
    /// Host name or IP address at which the other machines reach this server.
    #[arg(long, value_parser = servers::host)]
    host: String,
    /// The currency, such as EUR, or any unit as NAME:DECIMALS. It can never be changed.
    #[arg(long, value_name = "UNIT")]
    currency: Unit,
    /// Opening balance of the node's account, such as 100000.00. paxbank supply can add more later.
    #[arg(long, value_name = "AMOUNT", allow_negative_numbers = true)]
    opening: String,
    /// An empty or missing directory for the node's data [default: redb:FOLDER/store].
    #[arg(long, value_name = "redb:DIR")]
    store: Option<StoreAddress>,
    /// The system user who will run the node. This user gets the store and the node's key, and can read no other secret.
    #[arg(long, value_name = "NAME", requires = "store")]
    user: Option<String>,
}

impl Init {
    pub(super) fn run(self) -> Result<Report, CommandFailure> {
        let office = HeadOffice::plan(self).map_err(CommandFailure::usage)?;
        let flags = office.node_flags().map_err(CommandFailure::usage)?;
        let user = office.user.as_deref().map(SystemUser::named).transpose().map_err(CommandFailure::usage)?;

        let _lock = lock_folder(&office.folder)?;
        let marker = office.folder.join(MARKER);
        match read_file(&marker).map_err(CommandFailure::usage)? {
            Some(earlier) => check_same_command(&office, earlier.trim())?,
            None => {
                check_unused(&office)?;
                // A wrong --store or --user fails here, while it can still be corrected.
                create_store_directory(&office.store, user).map_err(cannot_use(&office.store))?;
                write_file(&marker, format!("{}\n", office.command()), 0o644).map_err(CommandFailure::usage)?;
            }
        }

        // Once the settings exist, the ledger may have been used, so it must not be created again.
        if !office.config().exists() {
            keys::create(&office).map_err(CommandFailure::usage)?;
            let admin = Identity::read(&office.folder.join(keys::ADMIN));
            let admin = admin.map_err(|error| CommandFailure::usage(error.to_string()))?;
            let HeadOffice { node, unit, .. } = office;
            with_temporary_node(flags, move |address| prepare_ledger(address, admin, node, unit))?;

            if let Some(user) = user {
                for path in [&office.store, &office.identity()] {
                    user.take_over(path).map_err(cannot_use(path))?;
                }
            }
            write_file(&office.config(), office.settings(), 0o644).map_err(CommandFailure::usage)?;
        }

        Servers::of(&office.folder).write_addresses(|_| true).map_err(CommandFailure::usage)?;
        fs::remove_file(&marker).and_then(|()| sync_name(&marker)).map_err(cannot_use(&marker))?;
        Ok(office.report(user))
    }
}

/// Does the work of `unit`, `members voters` and `upgrade`, each of which is safe to repeat.
async fn prepare_ledger(address: SocketAddr, admin: Identity, voter: NodeId, unit: Unit) -> Result<(), CommandFailure> {
    let client = Client::with_identity([address.to_string()], ClientOptions::default(), admin)?;
    client.name_unit(unit, STEP_WITHIN).await?;
    client.name_voters(&[voter].into(), STEP_WITHIN).await?;
    client.upgrade(&BTreeSet::new(), STEP_WITHIN).await?;
    Ok(())
}

/// Creates the folder, and keeps other runs out of it until the returned file is closed.
pub(super) fn lock_folder(folder: &Path) -> Result<File, CommandFailure> {
    let (lock, _) = create_directory(folder).and_then(|()| open_directory_lock(folder)).map_err(cannot_use(folder))?;
    match try_lock_advisory(&lock) {
        Ok(()) => Ok(lock),
        Err(fs::TryLockError::Error(error)) => Err(cannot_use(folder)(error)),
        Err(fs::TryLockError::WouldBlock) => {
            Err(CommandFailure::usage(format!("Another process is using {}. Wait for it to end.", folder.display())))
        }
    }
}

fn check_same_command(office: &HeadOffice, earlier: &str) -> Result<(), CommandFailure> {
    if earlier == office.command() {
        return Ok(());
    }
    Err(CommandFailure::usage(format!(
        "An interrupted run had other options. To start over, use an empty folder and an empty store. To finish that \
         run, repeat it: {earlier}"
    )))
}

/// Fails if the folder has keys or settings, or if the directory of the store has any content.
fn check_unused(office: &HeadOffice) -> Result<(), CommandFailure> {
    let is_of_a_ledger = |file: &PathBuf| {
        let is_secret = file.extension().is_some_and(|kind| kind == "pem" || kind == "token");
        is_secret || file.ends_with(ACCESS) || *file == office.config()
    };
    let in_folder = files_in(&office.folder)?.into_iter().find(is_of_a_ledger);
    let in_folder = in_folder.or_else(|| trace_of_authority(&office.folder));
    let in_store = files_in(&office.store)?.into_iter().find(|file| !file.ends_with("lost+found"));

    let Some(file) = in_folder.or(in_store) else { return Ok(()) };
    Err(CommandFailure::usage(format!(
        "{} already exists, so nothing was set up. If head office has lost its store, continue from the backup with \
         paxbank restore. For a separate, new ledger, use an empty folder and an empty store.",
        file.display()
    )))
}

/// Lists a directory, which may be missing.
pub(super) fn files_in(directory: &Path) -> Result<BTreeSet<PathBuf>, CommandFailure> {
    match fs::read_dir(directory).and_then(|entries| entries.map(|entry| Ok(entry?.path())).collect()) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(BTreeSet::new()),
        listed => listed.map_err(cannot_use(directory)),
    }
}

/// Creates the missing directories of a path. The node's user can enter them, whatever the umask is.
fn create_directory(path: &Path) -> io::Result<()> {
    let missing: Vec<_> = path.ancestors().take_while(|directory| !directory.exists()).collect();
    create_parents(&path.join(MARKER))?;
    missing.into_iter().try_for_each(|directory| set_directory_mode(directory, 0o755))
}

pub(super) fn create_store_directory(path: &Path, user: Option<SystemUser>) -> io::Result<()> {
    create_directory(path)?;
    set_directory_mode(path, 0o700)?;
    user.map_or(Ok(()), |user| user.take_over(path))
}

pub(super) fn cannot_use(path: &Path) -> impl Fn(io::Error) -> CommandFailure {
    move |error| {
        let advice =
            if error.kind() == io::ErrorKind::PermissionDenied { "Run this as root" } else { "Check the path" };
        CommandFailure::usage(format!("{} cannot be used: {error}. {advice}.", path.display()))
    }
}
