//! `paxbank restore --continue`: writes the whole chain of a lost bank, and the blocks with which it goes on (B1).
//!
//! Those blocks have the approvals that only the surviving stores have: in their last votes, and in their logs. The
//! last block, the *restore block*, names the new voters, and its hash is the new cluster id.

use std::collections::BTreeSet;
use std::path::Path;

use super::report::{next_steps, report};
use super::sources::{ChainSource, ChainSources};
use super::{ChainProgress, Restore};
use crate::cli::commands::checking::export::PartialFile;
use crate::cli::commands::whole_chain::archive::ArchiveReader;
use crate::cli::commands::whole_chain::survivors::OpenStore;
use crate::cli::{CommandFailure, Report, remark};
use crate::ledger::restore::continuation::{Continuation, Ending};
use crate::ledger::{Bank, Election, Genesis, LEVEL_NEWEST};
use crate::output::json::export::{block_line, genesis_line};
use crate::types::entropy::Entropy;
use crate::types::{Hash, Height, NodeId, nodes_text};
use crate::wire::wall_clock_ms;

/// The exit status of [`CommandFailure::damage`].
const DAMAGE_STATUS: u8 = 5;

/// The facts about a chain that has been written with its restore block.
pub(super) struct ContinuedChain {
    pub(super) sources: ChainSources,
    pub(super) ending: Ending,
    /// The cluster id of the lost bank.
    pub(super) earlier: Hash,
    pub(super) voters: BTreeSet<NodeId>,
    /// The time of the restore.
    pub(super) now_ms: u64,
}

impl Restore {
    pub(super) async fn continue_chain(&self, out: &Path) -> Result<Report, CommandFailure> {
        let voters = self.voters()?;
        if out.symlink_metadata().is_ok() {
            return Err(CommandFailure::usage(format!("{} already exists. Use another name", out.display())));
        }

        let chain = self.write_chain(out, |_, bank| check_voters(&voters, bank).map(|()| voters)).await?;
        Ok(report(out, &chain, next_steps(out, &chain.ending, &chain.voters)))
    }

    /// Writes the chain and its restore block to `out`. `choose_voters` gets the bank at the fork, and may reject it.
    pub(super) async fn write_chain(
        &self,
        out: &Path,
        choose_voters: impl FnOnce(&Genesis, &Bank) -> Result<BTreeSet<NodeId>, CommandFailure>,
    ) -> Result<ContinuedChain, CommandFailure> {
        let may_overwrite = false;
        let mut file = PartialFile::new(out, may_overwrite)?;
        let mut sources = self.open_sources()?;
        let genesis = sources.genesis().clone();
        // The first line has the number of blocks, which is only known at the end.
        let first_line_bytes = genesis_line(&genesis, Height(u64::MAX), LEVEL_NEWEST).len();
        file.line(&" ".repeat(first_line_bytes))?;

        let mut chain = Continuation::new(&genesis, sources.stores().map(|store| store.log.clone()).collect());
        let mut progress = ChainProgress::new(sources.iter().filter_map(ChainSource::expected_height).max());
        while let Some(block) = sources.advance(&mut chain).map_err(with_advice)? {
            file.line(&block_line(&block))?;
            if let Some(progress) = progress.count(&block).await {
                remark(format_args!("verifying {progress}"));
            }
        }
        let voters = choose_voters(&genesis, chain.bank())?;
        // A thief may have written the log of a shop that dials out, so `--trust` has to name it (T1).
        self.check_trust(sources.stores().map(|store| &store.log), chain.bank())?;

        let votes: Vec<_> = sources.stores().filter_map(|store| store.vote.clone()).collect();
        let earlier = chain.cluster();
        let now_ms = wall_clock_ms();
        let ending = chain.end(&votes, voters.clone(), now_ms, Entropy::from_os());
        if !ending.bank.is_conserved() {
            return Err(CommandFailure::damage("the balances of the sources do not add up to the bank's total"));
        }
        ending.blocks.iter().try_for_each(|block| file.line(&block_line(block)))?;
        file.overwrite_start(&genesis_line(&genesis, ending.bank.height(), ending.bank.level()))?;
        file.finish()?;
        Ok(ContinuedChain { sources, ending, earlier, voters, now_ms })
    }

    fn voters(&self) -> Result<BTreeSet<NodeId>, CommandFailure> {
        let voters: BTreeSet<_> = self.voters.iter().copied().collect();
        if voters.len() != self.voters.len() || !Election::is_valid_count(voters.len()) {
            let named = nodes_text(&self.voters);
            return Err(CommandFailure::usage(format!(
                "--voters names {named}, but needs 1, 3, 5 or 7 different nodes"
            )));
        }
        Ok(voters)
    }

    fn open_sources(&self) -> Result<ChainSources, CommandFailure> {
        let mut sources = Vec::new();
        for name in &self.sources {
            match self.store_address(name)? {
                Some(address) => {
                    let stores = OpenStore::all_at(address, &self.archives).map_err(with_advice)?;
                    sources.extend(stores.into_iter().map(|store| ChainSource::Store(Box::new(store))));
                }
                None => {
                    let reader = ArchiveReader::of_file(Path::new(name)).map_err(with_advice)?;
                    sources.push(ChainSource::Export(Box::new(reader.allowing_truncation(self.allow_truncated))));
                }
            }
        }
        ChainSources::new(sources)
    }
}

/// Adds advice to the failure for a damaged source.
fn with_advice(failure: CommandFailure) -> CommandFailure {
    let is_damage = failure.status == DAMAGE_STATUS;
    let advice = if is_damage { ". Nothing was written. Use another copy of that source, or leave it out" } else { "" };
    CommandFailure { message: format!("{}{advice}", failure.message), ..failure }
}

pub(super) fn check_voters(voters: &BTreeSet<NodeId>, bank: &Bank) -> Result<(), CommandFailure> {
    let nodes: BTreeSet<_> = bank.nodes().collect();
    let Some(stranger) = voters.difference(&nodes).next() else { return Ok(()) };
    Err(CommandFailure::usage(format!(
        "--voters names {stranger}, but the bank has the nodes {}; a new machine can take the name of a lost one",
        nodes_text(&nodes)
    )))
}
