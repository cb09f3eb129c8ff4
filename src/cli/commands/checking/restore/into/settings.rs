//! The folder of a head office that has been copied back from its safe place.

use std::io;
use std::path::{Path, PathBuf};

use serde_json::json;

use super::store::StoreDirectory;
use crate::cli::certs::{ACCESS, INVITATION, read_file, rewrite_file};
use crate::cli::init::{cannot_use, files_in};
use crate::cli::node::NodeFlags;
use crate::cli::servers::{first_node_file, invitation_file, with_settings};
use crate::cli::{CommandFailure, config};
use crate::platform::users::{SystemUser, set_directory_mode as set_path_mode};
use crate::store::StoreAddress;
use crate::types::{Hash, NodeId};

const CA_FILE: &str = "bank.pem";

/// The settings of the first node or of an invited voter, as they were before the restore.
#[derive(Clone)]
pub(super) struct OfficeSettings {
    pub(super) folder: PathBuf,
    pub(super) file: PathBuf,
    pub(super) flags: NodeFlags,
    /// The directory of the store, which is that of the first node for any voter.
    pub(super) store: PathBuf,
    saved: String,
    /// The copy of the invitation that the settings come from.
    invitation: Option<PathBuf>,
}

impl OfficeSettings {
    /// Reads the settings from `init`.
    pub(super) fn of_first_node(folder: &Path) -> Result<Self, CommandFailure> {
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

        match flags.store()? {
            StoreAddress::Redb(store) if store.is_absolute() => {
                Ok(Self { folder, file, flags, store, saved, invitation: None })
            }
            _ => Err(CommandFailure::usage(format!(
                "--into needs an embedded store with an absolute path in {shown}. For any other store, restore with \
                 --continue."
            ))),
        }
    }

    /// Returns the settings for a restore into `node`, given those of the first node. Fails if a file that they name is
    /// missing, or if the node has a store that is in use.
    pub(super) fn for_node(&self, node: NodeId) -> Result<Self, CommandFailure> {
        let settings = if node == self.flags.id { self.clone() } else { self.of_invited_voter(node)? };

        // An invitation contains its identity, and then names itself.
        let named = settings.flags.identity.iter().chain(&settings.flags.access);
        if let Some(missing) = named.filter(|path| **path != settings.file).find(|path| !path.exists()) {
            return Err(CommandFailure::usage(format!(
                "The settings of {node} name {}, which is missing. Copy the whole folder back to its original path.",
                missing.display()
            )));
        }

        StoreDirectory::new(&settings.store, node).content()?;
        Ok(settings)
    }

    fn of_invited_voter(&self, node: NodeId) -> Result<Self, CommandFailure> {
        let file = self.folder.join(format!("{node}.toml"));
        let invitation = Some(invitation_file(&self.folder, node)).filter(|copy| copy.exists());
        let Some(saved) = read_file(invitation.as_ref().unwrap_or(&file)).map_err(CommandFailure::usage)? else {
            return Err(CommandFailure::usage(format!(
                "{} has no invitation of {node}. Copy {node}.toml into it, or name another voter in --voters.",
                self.folder.display()
            )));
        };
        let flags = config::node_flags(&file, &saved).map_err(CommandFailure::usage)?;
        if flags.dial_out || flags.id != node {
            return Err(CommandFailure::usage(format!("{node} was not invited as a voter. Name another in --voters.")));
        }

        // The new settings would hide a store in the voter's own directory. That directory is usually relative: to the
        // present one, or under systemd to the one that also has the first node's store.
        if let StoreAddress::Redb(own) = flags.store()? {
            for directory in [self.store.with_file_name(&own), own] {
                StoreDirectory::new(&directory, node).content()?;
            }
        }
        Ok(Self { folder: self.folder.clone(), file, flags, store: self.store.clone(), saved, invitation })
    }

    /// Returns the hash of the genesis that the settings describe, if they do.
    pub(super) fn genesis_id(&self) -> Option<Hash> {
        // Beside `restored`, the settings for the genesis are optional.
        if self.flags.restored.is_some() {
            return None;
        }
        self.flags.genesis().ok().map(|genesis| genesis.id())
    }

    /// Writes the settings with the store, and with the id of the restored bank in place of any earlier one.
    pub(super) fn write(&self, cluster: Hash) -> Result<(), CommandFailure> {
        let store = format!("redb:{}", self.store.display());
        let settings = [("store", json!(store)), ("restored", json!(null)), ("bank", json!(cluster.to_string()))];
        let text = with_settings(&self.file, &self.saved, &settings).map_err(CommandFailure::usage)?;

        // The invitation changes too, or `invite` would later write the voter a file without its store. It comes last,
        // because a repeated run takes it as the sign that the settings are complete.
        for file in [&self.file].into_iter().chain(&self.invitation) {
            rewrite_file(file, &text, 0o600).map_err(CommandFailure::usage)?;
        }
        Ok(())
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
        let has_secret_ending =
            file.extension().is_some_and(|kind| kind == "pem" || kind == "token" || kind == INVITATION);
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
