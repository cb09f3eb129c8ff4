//! Stops a start that would create a ledger by mistake.
//!
//! A new ledger has its opening balances again, and knows no earlier payment. Several founders notice such a start,
//! because they know each other's stores. The only founder has nobody to ask.

use std::collections::BTreeSet;
use std::path::Path;

use tracing::warn;

use super::cannot_start;
use super::flags::NodeFlags;
use super::origin::BankOrigin;
use crate::cli::{CommandFailure, remark};
use crate::store::{STORE_WAIT, StoreAddress, patiently};
use crate::types::NodeId;
use crate::types::shell::quoted;

/// Facts about the sources of a node's settings, which may not say what the operator meant.
#[derive(Clone, Default)]
pub(in crate::cli) struct SettingSources {
    /// True if the address of the store comes from the configuration file.
    pub(in crate::cli) is_store_from_file: bool,
    /// True if `no-new-bank` is given, whether as true or as false.
    pub(in crate::cli) has_no_new_bank: bool,
    /// Variables that are named like settings, but are none.
    pub(in crate::cli) unknown_variables: Vec<String>,
}

impl NodeFlags {
    /// Checks a start, before it creates anything. May forbid the node to create a ledger instead of failing.
    pub(super) async fn guard_new_ledger(
        &mut self,
        origin: &BankOrigin,
        store: &StoreAddress,
    ) -> Result<(), CommandFailure> {
        if let Some(error) = self.new_ledger_error(origin) {
            let exists = patiently(STORE_WAIT, || store.exists(self.id)).await;
            if !exists.map_err(|error| cannot_start(&error))? {
                return Err(error);
            }
        }

        if self.may_rejoin_only(origin) {
            self.no_new_bank = true;
            if matches!(store.exists(self.id), Ok(false)) {
                warn!(
                    "{store} has no store of this node, which waits to be admitted by its peers. If it has run before, \
                     start it in the same directory. To create a new ledger, pass --store with a full path"
                );
            }
        }
        Ok(())
    }

    /// Returns true if a shop's section in the access file keeps this node from creating a ledger (V7). A restored
    /// ledger has its shops from the start.
    pub(super) fn is_guarded_by_shops(&self, origin: &BankOrigin) -> bool {
        self.founders_of_new_ledger(origin).is_some() && self.restored.is_none() && !self.sources.has_no_new_bank
    }

    /// Like [`Self::guard_new_ledger`], for `paxbank config`, which connects to no Redis.
    pub(in crate::cli) fn check_new_ledger(&self, origin: &BankOrigin) -> Result<(), CommandFailure> {
        let store = self.store()?;
        let is_missing = !matches!(store, StoreAddress::Redis(_)) && matches!(store.exists(self.id), Ok(false));
        match self.new_ledger_error(origin) {
            // A file is often checked from another directory than that in which its node starts.
            Some(error)
                if is_missing && self.sources.is_store_from_file && self.sources.unknown_variables.is_empty() =>
            {
                remark(format_args!("a node would not start in this directory: {}", error.message));
                Ok(())
            }
            Some(error) if is_missing => Err(error),
            _ => Ok(()),
        }
    }

    /// Returns the error of this start if the node has no store yet.
    fn new_ledger_error(&self, origin: &BankOrigin) -> Option<CommandFailure> {
        let founders = self.founders_of_new_ledger(origin)?;
        if !self.sources.unknown_variables.is_empty() {
            return Some(CommandFailure::usage(format!(
                "No ledger was created, because it could get the wrong nodes, balances or store. Correct or unset \
                 these variables, which are not settings: {}.",
                self.sources.unknown_variables.join(", ")
            )));
        }

        let directory = self.floating_directory()?;
        if founders.len() > 1 || self.may_rejoin_only(origin) {
            return None;
        }
        let directory = std::path::absolute(directory).unwrap_or_else(|_| directory.to_owned());
        Some(CommandFailure::usage(format!(
            "{} has no store of node {}, and no ledger was created, because that place depends on the working \
             directory. If the node has run before, start it in the same directory, or set the full path of its store. \
             To create a new ledger here, pass --store {}",
            directory.display(),
            self.id,
            quoted(format!("redb:{}", directory.display()))
        )))
    }

    /// Returns the founders, if this node would create a ledger with them when its store is empty.
    fn founders_of_new_ledger<'a>(&self, origin: &'a BankOrigin) -> Option<&'a BTreeSet<NodeId>> {
        let founders = match origin {
            BankOrigin::Genesis(genesis) => genesis.nodes(),
            BankOrigin::Id(cluster, Ok(genesis)) if genesis.id() == *cluster => genesis.nodes(),
            BankOrigin::File(file) => &file.restoration.voters,
            BankOrigin::Id(..) | BankOrigin::Voters(_) => return None,
        };
        (founders.contains(&self.id) && !self.no_new_bank).then_some(founders)
    }

    /// Returns true for the only founder of a bank that has grown, if its store has no fixed place. Such a node creates
    /// no ledger, but its peers can admit a new store after it has lost its disk.
    fn may_rejoin_only(&self, origin: &BankOrigin) -> bool {
        let is_only_founder = self.founders_of_new_ledger(origin).is_some_and(|founders| founders.len() == 1);
        let has_peers = self.peers.iter().any(|(peer, _)| *peer != self.id);
        is_only_founder && has_peers && self.restored.is_none() && self.floating_directory().is_some()
    }

    /// Returns the directory of the store if it depends on the working directory, which this start has not chosen.
    fn floating_directory(&self) -> Option<&Path> {
        match &self.store {
            None => Some(Path::new(self.id.as_str())),
            Some(StoreAddress::Redb(directory)) if self.sources.is_store_from_file && directory.is_relative() => {
                Some(directory)
            }
            Some(_) => None,
        }
    }
}
