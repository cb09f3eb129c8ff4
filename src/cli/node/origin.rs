//! Finds the bank that a node belongs to, and prepares its store for it: the bank of a genesis, or a restored one (B2,
//! B3).
//!
//! The settings of a shop may name its bank as it was before or after a restore. The shop's store says which of the two
//! it is in, and with an empty store the voters do (B8).

use std::collections::BTreeSet;
use std::path::Path;
use std::time::Duration;

use tokio::time::sleep;
use tracing::{info, warn};

use super::cannot_start;
use super::flags::NodeFlags;
use super::supervisor::Supervisor;
use crate::actors::network::{AdmittedStore, fetch_genesis};
use crate::cli::CommandFailure;
use crate::cli::commands::{ChainProgress, RestoredFile};
use crate::ledger::home::HORIZON_AHEAD;
use crate::ledger::lineage::may_descend_from;
use crate::ledger::{Genesis, HomeLimits};
use crate::store::loader::{ChainLoader, content_of};
use crate::store::{Disk, RecoverOptions, STORE_WAIT, Store, StoreAddress, StoreError, check_owner, patiently};
use crate::types::entropy::Entropy;
use crate::types::{Hash, Incarnation, NodeId, nodes_text};
use crate::wire::access::Access;
use crate::wire::wall_clock_ms;

/// Pause after no peer has sent the genesis.
const FETCH_DELAY: Duration = Duration::from_secs(1);

/// The bank that the settings of a node describe.
pub(in crate::cli) enum BankOrigin {
    Genesis(Genesis),
    /// The file of `--restored`.
    File(RestoredFile),
    /// The cluster id of `--bank`, and the genesis of the other settings. Only an empty store needs that.
    Id(Hash, Result<Genesis, CommandFailure>),
    /// The cluster id of `--bank`, for an invited node. With an empty store, it fetches the genesis (D4).
    Voters(Hash),
}

impl NodeFlags {
    /// Returns the bank that these settings describe, or the restored one that has taken the node back (B8).
    pub(in crate::cli) fn origin(&self) -> Result<BankOrigin, CommandFailure> {
        let configured = self.configured_origin()?;
        let successor = self.comeback()?.and_then(|comeback| comeback.successor_of(configured.cluster()));
        Ok(successor.map_or(configured, BankOrigin::Voters))
    }

    fn configured_origin(&self) -> Result<BankOrigin, CommandFailure> {
        let Some(path) = &self.restored else {
            let only_joins = self.no_new_bank && self.bank.is_some() && !self.peers()?.is_empty();
            let is_invited = (self.dial_out || only_joins) && self.founders.is_empty() && self.genesis.is_none();
            return Ok(match self.bank {
                _ if self.dial_out && self.peers()?.is_empty() => {
                    return Err(CommandFailure::usage("--dial-out needs the address of a voter; give it with --peer"));
                }
                Some(cluster) if is_invited => BankOrigin::Voters(cluster),
                None if is_invited => {
                    return Err(CommandFailure::usage("--dial-out needs --bank with the cluster id, or --founders"));
                }
                Some(cluster) => BankOrigin::Id(cluster, self.genesis()),
                None => BankOrigin::Genesis(self.genesis()?),
            });
        };
        let file = RestoredFile::open(path)?;
        // An invitation still names the bank that the file continues.
        let own_ids = [file.genesis.cluster(), file.restoration.earlier, file.genesis.id()];
        if let Some(other) = self.bank.filter(|other| !own_ids.contains(other)) {
            let path = path.display();
            let cluster = file.genesis.cluster();
            return Err(CommandFailure::usage(format!(
                "--bank names {other}, but {path} is the bank {cluster}. Pass only one of them"
            )));
        }
        self.check_excused(&file.restoration.voters)?;
        self.check_floats(&file.genesis)?;
        Ok(BankOrigin::File(file))
    }

    /// Asks the peers for the genesis until one sends it, or all refuse. Keeps the addresses of the voters.
    async fn fetch_genesis(&self, cluster: Hash, access: Option<&Access>) -> Result<Genesis, CommandFailure> {
        let peers = self.peers()?;
        let mut logged = BTreeSet::new();
        let mut keep_alive = None;
        loop {
            let mut refusals = Vec::new();
            for (peer, address) in &peers {
                match fetch_genesis(self.id, cluster, *peer, address, access).await {
                    // Only a shop may start with a cluster id that differs from the one in its settings.
                    Ok((genesis, _)) if genesis.cluster() != cluster && !self.dial_out => {
                        return Err(CommandFailure::usage(format!(
                            "The bank {} was restored, and has a new id. Write this node's invitation again with \
                             paxbank invite, or pass --bank {}",
                            cluster.short(),
                            genesis.cluster()
                        )));
                    }
                    Ok((genesis, voters)) => {
                        if let Some(kept) = self.kept_settings()? {
                            kept.set_addresses(voters).map_err(CommandFailure::usage)?;
                        }
                        return Ok(genesis);
                    }
                    Err(error) => {
                        let text = format!("no genesis from {peer} at {address}: {}", error.why);
                        if logged.insert(text.clone()) {
                            warn!("{text}");
                        }
                        refusals.extend(error.is_final.then_some(text));
                    }
                }
            }

            if refusals.len() == peers.len() {
                return Err(CommandFailure::usage(refusals.join("; ")));
            }

            keep_alive.get_or_insert_with(|| Supervisor::of_environment().waiting_for_voters());
            sleep(FETCH_DELAY).await;
        }
    }
}

impl BankOrigin {
    pub(super) fn cluster(&self) -> Hash {
        match self {
            Self::Genesis(genesis) => genesis.id(),
            Self::File(file) => file.genesis.cluster(),
            Self::Id(cluster, _) | Self::Voters(cluster) => *cluster,
        }
    }

    /// Lets a shop start with a store that differs from its settings only by a restore. `owner` is the result of
    /// [`check_owner`].
    pub(super) fn accept_store(&self, flags: &NodeFlags, owner: Result<(), StoreError>) -> Result<(), StoreError> {
        let follows_store = flags.dial_out && matches!(self, Self::Id(..) | Self::Voters(_));
        owner.or_else(|error| if follows_store && is_a_restore_apart(&error) { Ok(()) } else { Err(error) })
    }

    /// Describes the bank for an error about a store of another one.
    pub(super) fn describe(&self) -> String {
        match self {
            Self::Genesis(genesis) => {
                format!("nodes {}, opening total {}", nodes_text(genesis.nodes()), genesis.totals())
            }
            Self::Voters(cluster) => format!("the bank {}", cluster.short()),
            Self::File(_) | Self::Id(..) => "a restored bank, which accepts no store of the lost bank".to_owned(),
        }
    }

    /// Returns the genesis with the cluster id. Loads the file of a restored bank into the store, if that lacks it.
    pub(super) async fn prepare(
        self,
        store: &mut dyn Store,
        flags: &NodeFlags,
        access: Option<&Access>,
        store_failure: impl Fn(&StoreError) -> CommandFailure,
    ) -> Result<Genesis, CommandFailure> {
        let me = flags.id;
        let cluster = self.cluster();
        let read = || self.accept_store(flags, check_owner(store, me, cluster)).and_then(|()| content_of(store));
        let content = match self {
            Self::Genesis(_) => None,
            _ => patiently(STORE_WAIT, read).await.map_err(|error| store_failure(&error))?,
        };
        if let Some(stored) = content.as_ref().map(|(genesis, _)| genesis.cluster()).filter(|stored| *stored != cluster)
        {
            info!(%stored, configured = %cluster, "the bank was restored: this shop goes on with its store");
        }
        match self {
            Self::Genesis(genesis) => Ok(genesis),
            Self::Id(_, configured) => {
                content.map_or_else(|| restored_as(&configured?, cluster), |(genesis, _)| Ok(genesis))
            }
            Self::Voters(_) => match content {
                Some((genesis, _)) => Ok(genesis),
                None => flags.fetch_genesis(cluster, access).await,
            },
            Self::File(file) => {
                if content.is_none_or(|(_, head)| head.height < file.height) {
                    load(&file, store, me, store_failure).await?;
                }
                Ok(file.genesis)
            }
        }
    }
}

/// Returns true if the store is this node's, and of the same bank before or after a restore.
pub(super) fn is_a_restore_apart(error: &StoreError) -> bool {
    matches!(error, StoreError::OtherBank { found_node, found_bank, expected_node, expected_bank, .. }
        if found_node == expected_node && may_descend_from(*found_bank, *expected_bank))
}

fn restored_as(genesis: &Genesis, cluster: Hash) -> Result<Genesis, CommandFailure> {
    if may_descend_from(cluster, genesis.id()) {
        return Ok(genesis.restored_as(cluster));
    }
    Err(CommandFailure::usage(format!(
        "the bank {} did not start with the nodes {} and a total of {}. Check --bank, and pass the --genesis, \
         --opening and --founders of the lost bank, or --restored with the file that paxbank restore wrote",
        cluster.short(),
        nodes_text(genesis.nodes()),
        genesis.totals()
    )))
}

fn new_store(me: NodeId, genesis: Genesis, incarnation: Incarnation) -> RecoverOptions {
    let ids_remembered_max = HomeLimits::default().ids_remembered_max;
    RecoverOptions { me, genesis, token: Entropy::from_os().number(), incarnation, ids_remembered_max }
}

/// Makes an empty store the one that the restored bank has admitted.
pub(super) async fn create_admitted(
    store: &mut dyn Store,
    me: NodeId,
    admitted: AdmittedStore,
) -> Result<(), StoreError> {
    ChainLoader::open(store, new_store(me, admitted.genesis, admitted.incarnation)).await.map(drop)
}

/// Creates the store of a restored bank's only voter in an empty directory. The store is admitted, so the node can keep
/// `--no-new-bank` (B9).
pub(in crate::cli) async fn create_restored_store(
    file: &RestoredFile,
    directory: &Path,
    me: NodeId,
) -> Result<(), CommandFailure> {
    let address = StoreAddress::Redb(directory.to_owned());
    let mut store = address.open(me, &Disk::new()).map_err(|error| cannot_start(&error))?;
    load(file, &mut *store, me, cannot_start).await?;

    // The store keeps the incarnation that it got when it was loaded.
    let options = new_store(me, file.genesis.clone(), Incarnation(Entropy::from_os().number()));
    let loader = ChainLoader::open(&mut *store, options).await.map_err(|error| cannot_start(&error))?;
    loader.admit().await.map_err(|error| cannot_start(&error))
}

/// Writes the chain of the file into a store that is empty, or has a part of it.
async fn load(
    file: &RestoredFile,
    store: &mut dyn Store,
    me: NodeId,
    store_failure: impl Fn(&StoreError) -> CommandFailure,
) -> Result<(), CommandFailure> {
    // The store gets nothing of a damaged file.
    file.verify().await?;
    let options = new_store(me, file.genesis.clone(), Incarnation(Entropy::from_os().number()));
    let mut loader = ChainLoader::open(store, options).await.map_err(|error| store_failure(&error))?;
    let mut blocks = file.blocks()?;
    let mut progress = ChainProgress::new(Some(file.height));
    while let Some(block) = blocks.next_block()? {
        if block.height() > loader.bank().height() {
            loader.add(&block).await.map_err(|error| store_failure(&error))?;
        }
        if let Some(progress) = progress.count(&block).await {
            info!("loading {progress}");
        }
    }
    info!(cluster = %file.genesis.cluster(), height = file.height.0, "the store has the restored chain");
    // The *horizon* is the greatest id that the restored bank treats as expired, and it is slightly ahead of the time
    // of the restore. Until the clock has passed it, new ids would be rejected.
    let ahead = Duration::from_millis(file.restoration.horizon.unix_ms().saturating_sub(wall_clock_ms()));
    sleep(ahead.min(HORIZON_AHEAD)).await;
    Ok(())
}
