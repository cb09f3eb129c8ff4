//! Asks the sites whether an earlier process has used the ids that the lines of an edited file now have.
//!
//! A site answers from its memory, which also has refusals and waiting requests. The chain is read only for ids that
//! their site has forgotten. No payment is sent.

use std::collections::{BTreeMap, BTreeSet};
use std::io;

use futures_util::StreamExt as _;
use futures_util::stream::iter;

use super::ids::LineKey;
use super::lines::{TransferLine, TransferLines};
use super::past::SearchError;
use super::slice::Homes;
use crate::ledger::{Details, Found, Verdict};
use crate::types::NodeId;
use crate::wire::client::{Known, RECALLED_MAX};

/// Number of deleted equal lines before a line that the search for its earlier id allows for.
///
/// A deleted line usually leaves its own id behind, but not if its refusal is forgotten, or if its reference was paid
/// before the run.
const DELETED_MAX: u64 = 8;
const LOOKUPS_IN_FLIGHT: usize = 16;

impl Homes {
    /// Returns the first line whose id is known, or that of an equal line after it.
    pub(super) async fn first_sent(&self, lines: &mut TransferLines) -> Result<Option<u64>, SearchError> {
        while let Some(batch) = next_batch(lines)? {
            let mut keys: Vec<(&TransferLine, LineKey)> = Vec::new();
            for line in &batch {
                let numbers = line.place.number..=line.place.number + DELETED_MAX;
                keys.extend(numbers.map(|number| (line, self.ids.line(&line.triplet, number))));
            }

            for (&(line, key), known) in keys.iter().zip(self.recall(&keys).await?) {
                let is_sent = match known {
                    Known::New => false,
                    Known::Forgotten => !self.forgotten.entries_of(key)?.is_empty(),
                    _ => true,
                };
                if is_sent {
                    return Ok(Some(line.number));
                }
            }
        }
        Ok(None)
    }

    /// Returns the first line whose id has paid, or may still pay, another line. `select` returns the lines to look up.
    pub(super) async fn first_displaced(
        &self,
        lines: &mut TransferLines,
        select: impl Fn(TransferLine) -> Option<TransferLine>,
    ) -> Result<Option<u64>, SearchError> {
        let mut lines = lines.filter_map(|line| line.map(&select).transpose());
        let mut failures: BTreeMap<NodeId, SearchError> = BTreeMap::new();
        while let Some(batch) = next_batch(&mut lines)? {
            // A site that does not answer is asked once, and must not hide what the others know.
            let mut sites: BTreeSet<NodeId> = batch.iter().map(|line| line.triplet.from.home()).collect();
            sites.retain(|site| !failures.contains_key(site));

            for site in sites {
                let of_site = batch.iter().filter(|line| line.triplet.from.home() == site);
                match self.first_displaced_of(&of_site.map(|line| (line, line.key)).collect::<Vec<_>>()).await {
                    Ok(None) => {}
                    Ok(displaced) => return Ok(displaced),
                    Err(error) => _ = failures.insert(site, error),
                }
            }
        }
        failures.into_values().next().map_or(Ok(None), Err)
    }

    async fn first_displaced_of(&self, keys: &[(&TransferLine, LineKey)]) -> Result<Option<u64>, SearchError> {
        let lookups = keys.iter().zip(self.recall(keys).await?);
        let lookups = lookups.map(|(&(line, _), known)| async move { (line, self.is_displaced(line, known).await) });
        let mut results = iter(lookups).buffered(LOOKUPS_IN_FLIGHT);
        while let Some((line, is_displaced)) = results.next().await {
            if is_displaced? {
                return Ok(Some(line.number));
            }
        }
        Ok(None)
    }

    async fn is_displaced(&self, line: &TransferLine, known: Known) -> Result<bool, SearchError> {
        let mut entries = match known {
            Known::Forgotten => self.forgotten.entries_of(line.key)?,
            Known::Approved => {
                self.client.find_at(self.ids.id(line.key, 0), line.triplet.from, self.within).await?.found
            }
            // A site does not reveal the details of a waiting request.
            Known::Pending => return Ok(true),
            _ => return Ok(false),
        };

        entries.retain(|entry| matches!(entry.verdict, Verdict::Approved(_)));
        if entries.is_empty() && known == Known::Approved {
            return Err(format!("the payment of line {} was not found", line.number).into());
        }
        Ok(!entries.is_empty() && !entries.iter().any(|entry| has_texts(entry, &line.details)))
    }

    /// Returns what the sites of some lines remember of the first ids of these keys. If a site has forgotten one, its
    /// entries are read, so that `entries_of` has them.
    async fn recall(&self, keys: &[(&TransferLine, LineKey)]) -> Result<Vec<Known>, SearchError> {
        let mut by_site: BTreeMap<_, Vec<_>> = BTreeMap::new();
        for (index, (line, key)) in keys.iter().enumerate() {
            for payer in line.triplets().map(|triplet| triplet.from) {
                by_site.entry(payer.home()).or_default().push((index, (self.ids.id(*key, 0), payer)));
            }
        }

        let mut all = vec![Known::New; keys.len()];
        for (site, questions) in by_site {
            for questions in questions.chunks(RECALLED_MAX) {
                let (indexes, ids): (Vec<usize>, Vec<_>) = questions.iter().copied().unzip();
                let answers = self.client.recall_at(site, &ids, self.within).await?;
                if answers.len() != ids.len() {
                    return Err(format!("node {site} is not ready").into());
                }
                if answers.contains(&Known::Forgotten) {
                    self.forgotten.read_entries_once(site).await?;
                }
                for (index, known) in indexes.into_iter().zip(answers) {
                    all[index] = all[index].max(known);
                }
            }
        }
        Ok(all)
    }
}

fn next_batch(lines: &mut impl Iterator<Item = io::Result<TransferLine>>) -> io::Result<Option<Vec<TransferLine>>> {
    let batch = lines.take(RECALLED_MAX).collect::<io::Result<Vec<_>>>()?;
    Ok((!batch.is_empty()).then_some(batch))
}

/// Returns true if an entry has the reference and the note of a line.
fn has_texts(entry: &Found, line: &Details) -> bool {
    let paid = entry.details.clone().unwrap_or_default();
    paid.reference_key() == line.reference_key() && paid.note == line.note
}
