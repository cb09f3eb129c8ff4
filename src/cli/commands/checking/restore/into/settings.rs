//! The folder of a head office that has been copied back from its safe place.

use std::io;
use std::path::{Path, PathBuf};

use crate::cli::certs::{ACCESS, read_file, rewrite_file};
use crate::cli::init::{cannot_use, files_in};
use crate::cli::node::NodeFlags;
use crate::cli::servers::first_node_file;
use crate::cli::{CommandFailure, config};
use crate::platform::users::{SystemUser, set_directory_mode as set_path_mode};
use crate::store::StoreAddress;
use crate::types::Hash;

const CA_FILE: &str = "bank.pem";

/// The settings of head office, as they were before the restore.
pub(super) struct OfficeSettings {
    pub(super) folder: PathBuf,
    pub(super) file: PathBuf,
    pub(super) flags: NodeFlags,
    /// The directory of the store.
    pub(super) store: PathBuf,
    saved: String,
}

impl OfficeSettings {
    /// Reads the settings from `init`, and checks that the files which it names are in place.
    pub(super) fn read(folder: &Path) -> Result<Self, CommandFailure> {
        let folder: PathBuf = std::path::absolute(folder).map_err(cannot_use(folder))?.components().collect();
        let file = first_node_file(&folder);
        let shown = file.display();
        let Some(saved) = read_file(&file).map_err(CommandFailure::usage)? else {
            return Err(CommandFailure::usage(format!(
                "{shown} is missing. Copy the folder that paxbank init has written back from its safe place, and do \
                 not run init again. For a bank that was set up in another way, restore with --continue."
            )));
        };
        let flags = config::node_flags(&file, &saved).map_err(CommandFailure::usage)?;

        if let Some(missing) = flags.identity.iter().chain(&flags.access).find(|path| !path.exists()) {
            return Err(CommandFailure::usage(format!(
                "{shown} names {}, which is missing. Copy the whole folder back to its original path.",
                missing.display()
            )));
        }

        match flags.store()? {
            StoreAddress::Redb(store) if store.is_absolute() => Ok(Self { folder, file, flags, store, saved }),
            _ => Err(CommandFailure::usage(format!(
                "--into needs an embedded store with an absolute path in {shown}. For any other store, restore with \
                 --continue."
            ))),
        }
    }

    /// Returns the hash of the genesis that the settings describe, if they do.
    pub(super) fn genesis_id(&self) -> Option<Hash> {
        // Beside `restored`, the settings for the genesis are optional.
        if self.flags.restored.is_some() {
            return None;
        }
        self.flags.genesis().ok().map(|genesis| genesis.id())
    }

    /// Writes the id of the restored bank in place of any earlier one.
    pub(super) fn set_bank(&self, cluster: Hash) -> Result<(), CommandFailure> {
        let names_a_bank = |line: &str| {
            let key = line.split('=').next().unwrap_or_default();
            matches!(key.trim().trim_matches(['"', '\'']), "bank" | "restored")
        };
        let mut lines: Vec<_> = self.saved.lines().filter(|line| !names_a_bank(line)).collect();
        let bank = format!("bank = \"{cluster}\"\n");
        lines.push(&bank);

        let text = lines.join("\n");
        config::node_flags(&self.file, &text).map_err(CommandFailure::usage)?;
        rewrite_file(&self.file, &text, 0o644).map_err(CommandFailure::usage)
    }

    /// Gives the files the owners and modes that `init` has set, because a copy often loses them.
    pub(super) fn set_owners(&self, user: Option<SystemUser>) -> Result<(), CommandFailure> {
        for file in files_in(&self.folder)?.iter().filter(|file| file.is_file()) {
            self.set_mode(file).map_err(cannot_use(file))?;
        }

        let Some(user) = user else { return Ok(()) };
        user.let_into(&self.folder).map_err(cannot_use(&self.folder))?;
        for path in self.flags.identity.iter().chain([&self.store]) {
            user.take_over(path).map_err(cannot_use(path))?;
        }
        Ok(())
    }

    fn set_mode(&self, file: &Path) -> io::Result<()> {
        let has_secret_ending = file.extension().is_some_and(|kind| kind == "pem" || kind == "token");
        // The settings can contain the identity.
        let is_secret = has_secret_ending && !file.ends_with(CA_FILE) || self.flags.identity.as_deref() == Some(file);
        let is_public = file.ends_with(CA_FILE) || file.ends_with(ACCESS) || file == self.file;

        match (is_secret, is_public) {
            (true, _) => set_path_mode(file, 0o600),
            (false, true) => set_path_mode(file, 0o644),
            (false, false) => Ok(()),
        }
    }
}
