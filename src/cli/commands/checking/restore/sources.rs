//! Reads the exports and stores of a lost bank side by side, as one chain.

use std::fs::File;
use std::io::BufReader;
use std::sync::Arc;

use super::truncation::Truncation;
use crate::cli::CommandFailure;
use crate::cli::commands::whole_chain::archive::ArchiveReader;
use crate::cli::commands::whole_chain::survivors::OpenStore;
use crate::ledger::restore::continuation::Continuation;
use crate::ledger::{Block, Genesis};
use crate::store::survivor::Survivor;
use crate::types::{Hash, Height};

/// An export or a store.
pub(super) enum ChainSource {
    Export(Box<ArchiveReader<BufReader<File>>>),
    Store(Box<OpenStore>),
}

impl ChainSource {
    pub(super) fn name(&self) -> &str {
        match self {
            Self::Export(reader) => reader.name(),
            Self::Store(store) => store.name(),
        }
    }

    fn genesis(&self) -> &Genesis {
        match self {
            Self::Export(reader) => reader.genesis(),
            Self::Store(store) => &store.content.genesis,
        }
    }

    /// Returns the cluster id. That of an export is only final after its last block.
    fn cluster(&self) -> Hash {
        match self {
            Self::Export(reader) => reader.cluster(),
            Self::Store(store) => store.content.genesis.cluster(),
        }
    }

    /// Returns the height of the last block. That of an export is only final after that block.
    pub(super) fn height(&self) -> Height {
        match self {
            Self::Export(reader) => reader.height(),
            Self::Store(store) => store.content.log.height,
        }
    }

    /// Returns the height of the last block as far as it is known before the blocks are read.
    pub(super) fn expected_height(&self) -> Option<Height> {
        match self {
            Self::Export(reader) => reader.expected(),
            Self::Store(_) => Some(self.height()),
        }
    }

    /// Returns the truncation of an export that was read to its end.
    pub(super) fn truncation(&self) -> Option<Truncation> {
        let Self::Export(reader) = self else { return None };
        Truncation::of(reader.name(), reader.height(), reader.announced())
    }

    fn next_block(&mut self) -> Result<Option<Arc<Block>>, CommandFailure> {
        match self {
            Self::Export(reader) => reader.next_block(),
            Self::Store(store) => store.next_block(),
        }
    }

    fn damage(&self, what: &str) -> CommandFailure {
        match self {
            Self::Export(reader) => reader.damage(what),
            Self::Store(store) => CommandFailure::damage(format!("{}: {what}", store.name())),
        }
    }
}

/// Sources with one genesis, at least one.
pub(super) struct ChainSources(Vec<ChainSource>);

impl ChainSources {
    pub(super) fn new(sources: Vec<ChainSource>) -> Result<Self, CommandFailure> {
        let first = sources.first().ok_or_else(|| CommandFailure::usage("all sources are empty"))?;
        if let Some(other) = sources.iter().find(|source| source.genesis().id() != first.genesis().id()) {
            return Err(different_banks(first, other));
        }
        let stores: Vec<_> = sources.iter().filter(|source| matches!(source, ChainSource::Store(_))).collect();
        if let Some(pair) = stores.array_windows().find(|[first, second]| first.cluster() != second.cluster()) {
            return Err(different_banks(pair[0], pair[1]));
        }
        Ok(Self(sources))
    }

    pub(super) fn genesis(&self) -> &Genesis {
        self.0[0].genesis()
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = &ChainSource> {
        self.0.iter()
    }

    pub(super) fn stores(&self) -> impl Iterator<Item = &Survivor> {
        self.0.iter().filter_map(|source| match source {
            ChainSource::Store(store) => Some(&store.content),
            ChainSource::Export(_) => None,
        })
    }

    /// Applies the next block to `chain`, and returns it. All sources that reach so far must have the same one.
    pub(super) fn advance(&mut self, chain: &mut Continuation) -> Result<Option<Arc<Block>>, CommandFailure> {
        let mut first: Option<(usize, Arc<Block>)> = None;
        for index in 0..self.0.len() {
            let Some(block) = self.0[index].next_block()? else { continue };
            let source = &self.0[index];
            let height = block.height();
            match &first {
                None => {
                    chain.advance(&block).map_err(|what| source.damage(&format!("block {height}: {what}")))?;
                    first = Some((index, block));
                }
                Some((other, known)) if known.hash() != block.hash() => {
                    let one = source.name();
                    let other = self.0[*other].name();
                    let message = format!("{one} and {other} hold different blocks at height {height}: two histories");
                    return Err(CommandFailure::damage(message));
                }
                Some(_) => {}
            }
        }
        if first.is_none() {
            self.check_cluster(chain)?;
        }
        Ok(first.map(|(_, block)| block))
    }

    /// Checks that all sources have the cluster id of the whole chain.
    fn check_cluster(&self, chain: &Continuation) -> Result<(), CommandFailure> {
        let Some(other) = self.iter().find(|source| source.cluster() != chain.cluster()) else { return Ok(()) };
        Err(match self.iter().find(|source| source.cluster() == chain.cluster()) {
            Some(one) => different_banks(one, other),
            None => CommandFailure::usage(format!(
                "{} had not caught up with the restored bank {}. Add the file that the restored bank was started from",
                other.name(),
                other.cluster().short()
            )),
        })
    }
}

fn different_banks(one: &ChainSource, other: &ChainSource) -> CommandFailure {
    let why = if one.genesis().id() == other.genesis().id() { ", because of an earlier restore" } else { "" };
    let [one, other] = [one, other].map(|source| format!("{} (bank {})", source.name(), source.cluster().short()));
    CommandFailure::usage(format!(
        "{one} and {other} belong to different banks{why}. Pass only the sources of the lost bank"
    ))
}
