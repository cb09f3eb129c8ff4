//! Warns while a shop's old stores have approvals or changes of other nodes that the restored bank lacks (B10).
//!
//! The shop never repeats these, because a stolen shop could have invented them. Its warning reaches head office with
//! its reports, and ends when the bank has made up for the losses, or when the old store is moved away.

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;
use std::path::Path;
use std::time::Duration;

use actix::Recipient;
use tracing::{debug, info, warn};

use super::Comeback;
use crate::actors::board::LossWarning;
use crate::cli::CommandFailure;
use crate::cli::commands::{MissingLosses, ShopLosses};
use crate::client::Client;
use crate::store::StoreAddress;
use crate::types::Hash;
use crate::types::mask::mask_cards;
use crate::types::shell::paxbank;

/// Time limit for each request.
const WITHIN: Duration = Duration::from_secs(10);

pub(super) struct LossWatch {
    board: Recipient<LossWarning>,
    /// The losses in the old stores that were read, by the id of their bank.
    by_bank: BTreeMap<Hash, MissingLosses>,
}

impl LossWatch {
    /// Begins with the warning from before the start, because an offline shop cannot check it.
    pub(super) fn new(comeback: &Comeback, board: Recipient<LossWarning>) -> Self {
        board.do_send(LossWarning(comeback.record.warning.clone()));
        Self { board, by_bank: BTreeMap::new() }
    }

    /// Takes the losses of a store that the caller has already read.
    pub(super) fn insert(&mut self, lost_bank: Hash, losses: MissingLosses) {
        self.by_bank.insert(lost_bank, losses);
    }

    /// Compares the old stores with the chain, and updates the warning. Returns false if a comparison has failed.
    pub(super) async fn check(&mut self, comeback: &mut Comeback, client: &Client) -> bool {
        let mut watched = Vec::new();
        let mut warnings = Vec::new();
        let mut is_complete = true;
        for lost_bank in comeback.record.watched.clone() {
            let store = comeback.store_of(lost_bank);
            let warning = match self.missing_in(lost_bank, comeback, client).await {
                Ok(None) => continue,
                Ok(Some(missing)) => warning_text(&missing, &store),
                Err(failure) => {
                    debug!("{} cannot be compared with the chain: {}", store.display(), failure.message);
                    is_complete = false;
                    warning_text("blocks that it could not check yet", &store)
                }
            };
            watched.push(lost_bank);
            warnings.push(warning);
        }

        // An earlier warning says more than one about a failure.
        if is_complete || comeback.record.warning.is_none() {
            self.publish(comeback, watched, (!warnings.is_empty()).then(|| warnings.join("; ")));
        }
        is_complete
    }

    /// Describes what the bank lacks of one old store, if anything.
    async fn missing_in(
        &mut self,
        lost_bank: Hash,
        comeback: &Comeback,
        client: &Client,
    ) -> Result<Option<String>, CommandFailure> {
        let store = comeback.store_of(lost_bank);
        if !store.exists() {
            return Ok(None);
        }

        let losses = match self.by_bank.entry(lost_bank) {
            Entry::Occupied(read) => read.into_mut(),
            Entry::Vacant(unread) => {
                // The shop repeats its own approvals only from its latest old store.
                let repeating = (lost_bank == comeback.lost_bank()).then_some(comeback.node);
                unread.insert(ShopLosses::read(client, StoreAddress::Redb(store), repeating, WITHIN).await?.others)
            }
        };
        losses.update(client, WITHIN).await?;
        Ok(losses.summary())
    }

    fn publish(&self, comeback: &mut Comeback, watched: Vec<Hash>, warning: Option<String>) {
        let record = &mut comeback.record;
        if record.watched == watched && record.warning == warning {
            return;
        }
        match &warning {
            Some(warning) => warn!("{}", mask_cards(warning)),
            None if record.warning.is_some() => info!("the warning about the old store has ended"),
            None => {}
        }

        self.board.do_send(LossWarning(warning.clone()));
        record.watched = watched;
        record.warning = warning;
        if let Err(failure) = comeback.save() {
            warn!("{}; the next start checks the old store again", failure.message);
        }
    }
}

fn warning_text(missing: &str, store: &Path) -> String {
    let copy = store.file_name().unwrap_or_default().display();
    let list = paxbank("members lost").option("store", format!("redb:{copy}"));
    format!(
        "its old store has what the restore lost: {missing}. Copy {} to head office, run {list} > lost.csv, review the \
         file, and run paxbank run lost.csv. To give these up, move that directory away",
        std::path::absolute(store).as_deref().unwrap_or(store).display()
    )
}
