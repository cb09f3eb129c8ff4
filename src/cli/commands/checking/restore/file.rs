//! The file that `paxbank restore --continue` writes: an export whose last block is a *restore block*. That block names
//! the new voters, and its hash is the cluster id of the restored bank.

use std::fs::File;
use std::io::BufReader;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use tracing::info;

use super::ChainProgress;
use crate::cli::CommandFailure;
use crate::cli::commands::whole_chain::archive::{ArchiveReader, last_block};
use crate::ledger::{Bank, Block, Change, Genesis, Restoration};
use crate::types::Height;

/// An opened file. Only its first and its last line were read, so opening is quick however long the chain is.
pub(in crate::cli) struct RestoredFile {
    path: PathBuf,
    /// The genesis, with the cluster id of the restored bank.
    pub(in crate::cli) genesis: Genesis,
    /// The height of the restore block.
    pub(in crate::cli) height: Height,
    pub(in crate::cli) restoration: Restoration,
}

impl RestoredFile {
    pub(in crate::cli) fn open(path: &Path) -> Result<Self, CommandFailure> {
        let mut reader = ArchiveReader::of_file(path)?;
        let name = path.display();
        let mut last =
            last_block(path).map_err(|error| CommandFailure::usage(format!("cannot read {name}: {error}")))?;
        let announced = reader.announced();
        let is_whole = |last: &Arc<Block>| Some(last.height()) == announced;
        // The last line alone was not enough: the file may have another encoding, or be damaged or cut. Reading all of
        // it finds the last block, or the line of the fault.
        if !last.as_ref().is_some_and(is_whole) {
            while let Some(block) = reader.next_block()? {
                last = Some(block);
            }
        }
        if let Some(block) = last.filter(is_whole)
            && let Some(Change::Restore(restoration)) = block.change()
        {
            let genesis = reader.genesis().restored_as(block.hash());
            return Ok(Self {
                path: path.to_owned(),
                genesis,
                height: block.height(),
                restoration: restoration.clone(),
            });
        }
        Err(CommandFailure::usage(format!(
            "{name} is an export that does not end with a restore block. Pass the file that paxbank restore --continue \
             wrote"
        )))
    }

    /// Returns a reader of the blocks.
    pub(in crate::cli) fn blocks(&self) -> Result<ArchiveReader<BufReader<File>>, CommandFailure> {
        ArchiveReader::of_file(&self.path)
    }

    /// Computes the whole chain again.
    pub(in crate::cli) async fn verify(&self) -> Result<(), CommandFailure> {
        let mut reader = self.blocks()?;
        let mut bank = Bank::new(&self.genesis);
        let mut progress = ChainProgress::new(Some(self.height));
        while let Some(block) = reader.next_block()? {
            bank.advance(
                bank.check(&block).map_err(|what| reader.damage(&format!("block {}: {what}", block.height())))?,
            );
            if let Some(progress) = progress.count(&block).await {
                info!("verifying {}: {progress}", self.path.display());
            }
        }
        Ok(())
    }
}
