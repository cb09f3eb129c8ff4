//! Checks a bank after a load: each acknowledged transfer exists once, and all chains are valid.

use std::collections::BTreeMap;
use std::time::Duration;

use serde_json::json;

use super::bank::LocalBank;
use super::load::Tally;
use super::report::{BenchReport, grouped};
use crate::cli::CommandFailure;
use crate::client::Client;
use crate::ledger::{Block, Replay};
use crate::types::{Height, NodeId};
use crate::wire::client::State;

/// Time limit for a page of a chain, and for a settlement.
const PAGE_WITHIN: Duration = Duration::from_secs(60);

/// The ids of a load that are in the chain, with one bit for each id.
struct Executed {
    /// Calls by their first id: the number of their ids, and the index of their first bit.
    calls: BTreeMap<u128, (u64, usize)>,
    bits: Vec<u64>,
    found: u64,
}

impl Executed {
    fn new(tally: &Tally) -> Self {
        let mut calls = BTreeMap::new();
        let mut bits = 0;
        for (first, count) in tally.approved_ids.iter().chain(&tally.unknown_ids) {
            calls.insert(*first, (*count, bits));
            bits += usize::try_from(*count).unwrap_or(usize::MAX);
        }
        Self { calls, bits: vec![0; bits.div_ceil(64)], found: 0 }
    }

    fn bit_index(&self, id: u128) -> Option<usize> {
        let (first, (count, start)) = self.calls.range(..=id).next_back()?;
        let index = u64::try_from(id - first).ok().filter(|index| index < count)?;
        Some(start + usize::try_from(index).ok()?)
    }

    /// Adds the id of an entry. Returns an error if no caller has sent it, or if it occurs twice.
    fn add(&mut self, id: u128) -> Result<(), CommandFailure> {
        let bit_index =
            self.bit_index(id).ok_or_else(|| CommandFailure::damage(format!("no caller sent the entry {id:032x}")))?;
        let word = &mut self.bits[bit_index / 64];
        let bit = 1 << (bit_index % 64);
        if *word & bit != 0 {
            return Err(CommandFailure::damage(format!("the id {id:032x} is executed twice")));
        }
        *word |= bit;
        self.found += 1;
        Ok(())
    }

    fn contains(&self, id: u128) -> bool {
        self.bit_index(id).is_some_and(|bit_index| self.bits[bit_index / 64] & (1 << (bit_index % 64)) != 0)
    }
}

/// Returns an error if an acknowledged transfer is missing or occurs twice, or if a chain is invalid.
pub(super) async fn verify(
    bank: &mut LocalBank,
    tally: &Tally,
    killed: bool,
    report: &mut BenchReport,
) -> Result<(), CommandFailure> {
    if killed {
        for index in 0..bank.len() {
            bank.launch(index)?;
        }
    }
    let peers = bank.len() - 1;
    bank.wait_for_all(|status| status.state == State::Ready && status.peers_up.len() == peers).await?;

    let client = bank.client()?;
    client.settle(None, PAGE_WITHIN).await?;
    // A single settlement may not be enough: the last block may miss a home that does not know it yet.
    let emptied = bank.wait_for_all(|status| status.log == Some(0)).await?;
    let settled = emptied.into_iter().max_by_key(|status| status.height).expect("a bank has nodes");
    bank.wait_for_all(|status| status.height >= settled.height && status.tip == settled.tip).await?;

    // All chains are replayed. Equal tips mean equal chains, so the ids are collected from the first one only.
    let mut executed = Executed::new(tally);
    let mut tips = Vec::new();
    for index in 0..bank.len() {
        let node = bank.id(index);
        let mut each = |block: &Block| match index {
            0 => block.runs().iter().flat_map(|run| &run.operations).try_for_each(|one| executed.add(one.id.into())),
            _ => Ok(()),
        };
        tips.push(replay(&client, node, &mut each).await?.tip());
    }
    if tips.iter().any(|tip| *tip != tips[0]) {
        return Err(CommandFailure::damage("the nodes hold different chains"));
    }

    let missing = tally.approved_ids.iter().flat_map(|(first, count)| *first..*first + u128::from(*count));
    if let Some(id) = missing.into_iter().find(|id| !executed.contains(*id)) {
        return Err(CommandFailure::damage(format!("the id {id:032x} was approved, and is in no block")));
    }

    let acknowledged: u64 = tally.approved_ids.iter().map(|(_, count)| count).sum();
    let unknown: u64 = tally.unknown_ids.iter().map(|(_, count)| count).sum();
    report.add_result(
        &format!(
            "verified: {} acknowledged transfers are in {} equal chains, each once; of {} whose answer was lost {} are",
            grouped(acknowledged),
            bank.len(),
            grouped(unknown),
            grouped(executed.found - acknowledged)
        ),
        json!({
            "verified": true, "killed": killed, "acknowledged": acknowledged, "unknown": unknown,
            "unknown_executed": executed.found - acknowledged, "height": settled.height,
        }),
    );
    Ok(())
}

/// Computes a chain again. The sum of all balances is checked after each block.
pub(super) async fn replay(
    client: &Client,
    node: NodeId,
    each: &mut dyn FnMut(&Block) -> Result<(), CommandFailure>,
) -> Result<Replay, CommandFailure> {
    let genesis = client.genesis(Some(node), PAGE_WITHIN).await?.told;
    let mut replay = Replay::new(&genesis);
    let mut pages = client.chain(Some(node), Height(1), None, PAGE_WITHIN);
    while let Some(page) = pages.next().await? {
        for block in page {
            replay
                .advance(&block)
                .map_err(|what| CommandFailure::damage(format!("block {} of {node}: {what}", block.height())))?;
            each(&block)?;
        }
    }
    Ok(replay)
}
