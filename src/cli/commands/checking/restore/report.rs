//! The report of `paxbank restore --continue`: how far the sources reach, what is missing, and what to do next (B7).

use std::collections::BTreeSet;
use std::path::Path;

use serde_json::{Value, json};

use super::continuing::ContinuedChain;
use super::sources::{ChainSource, ChainSources};
use super::truncation::Truncation;
use crate::cli::Report;
use crate::ledger::home::IDS_AHEAD_MAX;
use crate::ledger::restore::continuation::{Ending, LastEntry, LeftOutReason, LostLogEnd};
use crate::output::json::{self, EntryJson};
use crate::output::render::{entry_text, set_totals};
use crate::types::shell::paxbank;
use crate::types::{NodeId, UnitTable, nodes_text};

/// Maximum number of left-out entries of one log in the output for people. JSON has all of them.
const ENTRIES_SHOWN: usize = 10;

/// Returns the report about a chain that is now in `file`. Its text ends with `steps`.
pub(super) fn report(file: &Path, chain: &ContinuedChain, steps: Vec<String>) -> Report {
    let ContinuedChain { sources, ending, earlier, voters, now_ms } = chain;
    let Ending { bank, fork, fork_time_ms, voted, logged, .. } = ending;
    bank.units().make_current();
    let shown = file.display();
    let cluster = bank.tip();
    let height = bank.height();
    let entries = bank.entries();
    let time = fork_time_ms.map_or_default(|time_ms| format!(" of {}", json::time(time_ms)));
    let mut lines = vec![
        format!("{shown}: bank {cluster}, {height} blocks with {entries} entries, {} in all", bank.totals()),
        format!("It continues the bank {earlier} after its block {fork}{time}. That block is the fork."),
        format!("Entries above the fork: {voted} from the last vote, {logged} from logs."),
    ];
    lines.extend(sources.iter().map(source_line));
    lines.extend(unconfirmed_line(sources));
    let truncations: Vec<_> = sources.iter().filter_map(ChainSource::truncation).collect();
    lines.extend(truncations.iter().map(|truncation| truncation.text(*fork)));
    lines.extend(bank.nodes().map(|node| node_line(node, ending)));
    lines.extend(ending.left_out.iter().flat_map(|(node, left_out)| left_out_lines(*node, left_out)));
    if fork_time_ms.is_some_and(|time_ms| time_ms > now_ms + IDS_AHEAD_MAX.as_secs() * 1_000) {
        lines.push(format!(
            "The clock of this machine shows {}, which is before the last block. If it is wrong, set it and restore \
             again: an id that the lost bank has refused or cancelled could be paid.",
            json::time(*now_ms)
        ));
    }
    lines.extend(steps);

    let source_json = |source: &ChainSource| json!({ "name": source.name(), "height": source.height() });
    let nodes = bank.nodes().map(|node| (node.to_string(), node_json(node, ending)));
    let mut json = json!({
        "file": shown.to_string(), "cluster": cluster, "continues": earlier, "fork": fork, "height": height,
        "fork_time_ms": fork_time_ms, "entries": entries, "from_vote": voted, "from_logs": logged, "voters": voters,
        "sources": sources.iter().map(source_json).collect::<Value>(),
        "nodes": nodes.collect::<serde_json::Map<_, _>>(),
    });
    set_totals(&mut json, bank.totals());
    Truncation::add_to(&mut json, &truncations);
    Report { human: lines.join("\n"), json }
}

fn source_line(source: &ChainSource) -> String {
    let is_torn = matches!(source, ChainSource::Export(reader) if reader.has_torn_end());
    let torn = if is_torn { ", and an incomplete line, which is left out" } else { "" };
    format!("{} has blocks up to {}{torn}.", source.name(), source.height())
}

/// Names the blocks that only one of several sources has. Blocks are unsigned, so its owner could have invented them.
fn unconfirmed_line(sources: &ChainSources) -> Option<String> {
    let mut by_height: Vec<_> = sources.iter().collect();
    by_height.sort_by_key(|source| source.height());
    let [.., second, longest] = by_height[..] else { return None };

    let blocks = match second.height().next() {
        first if first > longest.height() => return None,
        first if first == longest.height() => format!("block {first}"),
        first => format!("blocks {first} to {}", longest.height()),
    };
    Some(format!("Only {} has {blocks}, so make sure that nobody has tampered with that source.", longest.name()))
}

fn node_line(node: NodeId, ending: &Ending) -> String {
    let last = match ending.last_entries.get(&node) {
        Some(LastEntry { seq, time_ms }) => format!("last entry {node}:{seq} of {}", json::time(*time_ms)),
        None => "no entry".to_owned(),
    };
    let missing = match ending.stores.get(&node) {
        None => "none of its stores is there, so any later approvals are missing".to_owned(),
        Some(height) => {
            format!("its store has blocks up to {height}; if that is an older copy, later approvals are missing")
        }
    };
    format!("{node}  {last}; {missing}")
}

fn left_out_lines(node: NodeId, LostLogEnd { entries, reason }: &LostLogEnd) -> Vec<String> {
    let heading = format!("Left out of the log of {node}, because {}:", reason_text(node, *reason));
    let shown = entries.iter().take(ENTRIES_SHOWN).map(|entry| format!("  {}", entry_text(entry)));
    let more = (entries.len() > ENTRIES_SHOWN).then(|| format!("  and {} more", entries.len() - ENTRIES_SHOWN));
    [heading].into_iter().chain(shown).chain(more).collect()
}

fn reason_text(node: NodeId, reason: LeftOutReason) -> String {
    match reason {
        LeftOutReason::Contradicts(seq) => format!("the chain has another entry {node}:{seq}"),
        LeftOutReason::Fails(seq, fault) => format!("entry {node}:{seq} fails ({fault})"),
    }
}

fn node_json(node: NodeId, ending: &Ending) -> Value {
    let last = ending.last_entries.get(&node);
    let left_out = ending.left_out.get(&node);
    let entries = left_out.into_iter().flat_map(|left_out| &left_out.entries);
    json!({
        "last_seq": last.map(|last| last.seq), "last_time_ms": last.map(|last| last.time_ms),
        "store_height": ending.stores.get(&node),
        "left_out": entries.map(|entry| EntryJson::new(entry, None, None, &UnitTable::current())).collect::<Vec<_>>(),
        "reason": left_out.map(|left_out| reason_text(node, left_out.reason)),
    })
}

pub(super) fn next_steps(file: &Path, ending: &Ending, voters: &BTreeSet<NodeId>) -> Vec<String> {
    let start = paxbank("node").option("restored", file.display());
    let mut steps = vec![
        "Unless this is a rehearsal, stop all nodes of the lost bank but its shops: one that runs still approves."
            .to_owned(),
        format!(
            "Start {} with empty stores, and their usual settings, this once with --no-new-bank=false: {start}",
            nodes_text(voters)
        ),
    ];
    let sites = ending.bank.nodes().filter(|node| !voters.contains(node));
    let (shops, others): (Vec<_>, Vec<_>) = sites.partition(|node| ending.shops.contains(node));
    if !shops.is_empty() {
        steps.push(format!(
            "Leave the shops running, with their stores: {}. Then paxbank members replace --waiting brings them back \
             with their sales. If the voters have new addresses, take each shop a new file from paxbank invite --all \
             --peer. For a shop on Redis, save its sales with paxbank members lost before it gets a new store.",
            nodes_text(&shops)
        ));
    }
    if !others.is_empty() {
        let start = paxbank("node").option("bank", ending.bank.tip());
        steps.push(format!("Then start {} with empty stores, and their usual settings: {start}", nodes_text(&others)));
        steps.push(
            "Let each of these in with paxbank members replace, or remove it. Keep the old stores for \
             paxbank members lost."
                .to_owned(),
        );
    }
    steps
}
