//! `paxbank check-history`: compares the answers that clients got with the chain and the logs of the bank.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::File;
use std::io::{BufRead, BufReader, stdin};
use std::path::{Path, PathBuf};
use std::time::Duration;

use clap::Args;
use serde_json::{Value, json};

use super::verify::VerifyError;
use crate::cli::commands::files::source::shown;
use crate::cli::commands::whole_chain::archive::{ArchiveReader, VerifiedArchive};
use crate::cli::commands::{DeadlineArgs, NodesArgs};
use crate::cli::{CommandFailure, Finished, Report};
use crate::client::{Client, ClientError};
use crate::history::{self, Chain, Evidence, Exempt, FinalDecision, History, Judged, Violation, Witness};
use crate::ledger::{Entry, Genesis};
use crate::types::{Height, NodeId, nodes_text};

const EXAMPLES: &str = "Examples:
  paxbank check-history history.jsonl
  paxbank check-history history.jsonl --complete --nodes 127.0.0.1:8001,127.0.0.1:8002
  paxbank check-history history.jsonl --export bank.jsonl      without nodes, against an exported chain
  paxbank run transfers.txt --history run.jsonl; paxbank check-history run.jsonl";

const NOTES: &str = "\
A history has one line of JSON for each call of a client, with its times (see docs/internals/client-history.md). The
command fetches and verifies the chains and unsettled logs of all reachable nodes, and then checks that:
  - an approved payment exists exactly once, a refused one never, and one with an unknown outcome at most once
  - each id has a single outcome
  - the entries of a site are in the order in which clients saw them
  - refusals and fresh reads account for everything that was approved earlier
  - each reported balance was available at that height, at some time during the call

Answers that depend on the unsettled approvals of an unreachable node are counted as not judged. Run the check after
the recorded clients have finished. The bank itself may stay in use.

Exit status: 0 consistent, 2 usage error or the file is not a history, 3 no node reachable, 5 violations were found or
a chain is damaged.";

/// Maximum number of violations in the output for people.
const SHOWN_VIOLATIONS_MAX: usize = 20;

/// Checks the answers that clients recorded against the chain and the logs.
#[derive(Args)]
#[command(before_long_help = EXAMPLES, after_long_help = NOTES)]
pub(in crate::cli) struct CheckHistory {
    /// The history file, or - for stdin.
    file: PathBuf,
    /// The history contains every request that the bank ever received, so report entries that are missing from it.
    #[arg(long)]
    complete: bool,
    /// Nodes that lost their store during the history, separated by commas. The loss of their unsettled entries is not
    /// counted as a violation.
    #[arg(long, value_name = "NODE,...", value_delimiter = ',')]
    lost: Vec<NodeId>,
    /// Check against a file from paxbank export. No node is contacted, even if --nodes is given.
    #[arg(long, value_name = "FILE")]
    export: Option<PathBuf>,
    /// How long to keep trying to reach the nodes, and then for each page, such as 500ms, 10s or 2m.
    #[command(flatten)]
    deadline: DeadlineArgs,
    #[command(flatten)]
    nodes: NodesArgs,
}

/// Chain and logs of the bank, as far as the nodes could be reached.
struct ChainAndLogs {
    chain: Chain,
    logs: BTreeMap<NodeId, Vec<Entry>>,
    not_heard: BTreeSet<NodeId>,
}

impl CheckHistory {
    pub(in crate::cli::commands) async fn run(self) -> Result<Finished, CommandFailure> {
        let name = shown(&self.file);
        let mut history = History { complete: self.complete, ..History::default() };
        let lines = history::read(open_input(&self.file)?, &mut history)
            .map_err(|error| CommandFailure::usage(format!("{name}, {error}")))?;
        if lines == 0 {
            return Err(CommandFailure::usage(format!("{name} is empty, so there is nothing to check.")));
        }
        let found = match &self.export {
            Some(file) => read_export(file)?,
            None => gather(&self.nodes.client()?, self.deadline.deadline).await?,
        };
        if let Some(unknown_node) = self.lost.iter().find(|node| !found.chain.tip().watermarks().contains_key(node)) {
            return Err(CommandFailure::usage(format!("--lost: this bank has no node {unknown_node}")));
        }
        let exempt = Exempt { destroyed: self.lost.into_iter().collect(), ..Exempt::default() };
        let height = found.chain.height();
        let not_heard = found.not_heard.clone();
        let evidence = Evidence { chain: &found.chain, logs: found.logs, not_heard: found.not_heard };
        let witness = Witness::new(&history, evidence, &exempt);
        let summary = CheckedCounts::of(lines, &history, &witness, height, not_heard);
        Ok(summary.finished(&witness.judge()))
    }
}

fn open_input(file: &Path) -> Result<Box<dyn BufRead>, CommandFailure> {
    if file.as_os_str() == "-" {
        return Ok(Box::new(BufReader::new(stdin())));
    }
    let cannot = |error| CommandFailure::usage(format!("cannot read {}: {error}", file.display()));
    Ok(Box::new(BufReader::new(File::open(file).map_err(cannot)?)))
}

/// Reads the chain from an exported file, which has no logs.
fn read_export(file: &Path) -> Result<ChainAndLogs, CommandFailure> {
    let mut chain = None;
    let reader = ArchiveReader::new(&shown(file), open_input(file)?)?;
    let archive = VerifiedArchive::read_each(reader, |genesis, block| {
        chain.get_or_insert_with(|| Chain::new(genesis)).append(block).map_err(|fault| fault.to_string())
    })?;
    let chain = chain.unwrap_or_else(|| Chain::new(&archive.genesis));
    let not_heard = chain.tip().watermarks().keys().copied().collect();
    Ok(ChainAndLogs { chain, logs: BTreeMap::new(), not_heard })
}

/// Fetches the chains and logs of all nodes that can be reached.
///
/// The logs are read first: an entry that is settled meanwhile is then in both. In the other order it would be in
/// neither.
async fn gather(client: &Client, within: Duration) -> Result<ChainAndLogs, CommandFailure> {
    let (geneses, missing) = client.geneses(within).await?;
    let mut last_error = None;
    for (node, error) in missing {
        last_error = Some(not_heard(node, error)?);
    }
    let mut logs = BTreeMap::new();
    for node in geneses.keys() {
        match log(client, *node, within).await {
            Ok(log) => drop(logs.insert(*node, log)),
            Err(error) => last_error = Some(not_heard(*node, error)?),
        }
    }
    let mut found: Option<(Genesis, Chain)> = None;
    for (node, genesis) in geneses {
        let (_, chain) = found.get_or_insert_with(|| (genesis.clone(), Chain::new(&genesis)));
        if let Err(fault) = extend(client, chain, node, within).await {
            last_error = Some(fault.or_not_heard()?);
            logs.remove(&node);
        }
    }
    match (found, last_error) {
        (Some((_, chain)), _) if !logs.is_empty() => {
            // Includes nodes that have left, because their unsettled approvals are unknown too.
            let not_heard = chain.tip().watermarks().keys().filter(|node| !logs.contains_key(node)).copied().collect();
            Ok(ChainAndLogs { chain, logs, not_heard })
        }
        (_, Some(error)) => Err(error.into()),
        (_, None) => Err(CommandFailure::usage("No node responded. Check the addresses in --nodes.")),
    }
}

/// Returns the error if it only means that the node did not answer. Any other error fails the command.
fn not_heard(node: NodeId, error: ClientError) -> Result<ClientError, CommandFailure> {
    VerifyError::of(node, error).or_not_heard()
}

async fn log(client: &Client, node: NodeId, within: Duration) -> Result<Vec<Entry>, ClientError> {
    let mut pages = client.log(node, within);
    let mut log = Vec::new();
    while let Some(page) = pages.next().await? {
        log.extend(page);
    }
    Ok(log)
}

/// Compares the chain of a node with the known chain, and appends its additional blocks.
async fn extend(client: &Client, chain: &mut Chain, node: NodeId, within: Duration) -> Result<(), VerifyError> {
    let damage = |what: String| VerifyError::Damage(CommandFailure::damage(what));
    let not_conserved = |height| damage(format!("The balances at height {height} do not add up to the total supply."));
    let mut pages = client.chain(Some(node), Height(1), None, within);
    while let Some(page) = pages.next().await.map_err(|error| VerifyError::of(node, error))? {
        for block in page {
            let height = block.height();
            match chain.block(height) {
                Some(known) if known.hash() == block.hash() => {}
                Some(_) => {
                    return Err(damage(format!(
                        "{node} holds another block at height {height} than a node before: two histories"
                    )));
                }
                None => {
                    let fault = |fault| damage(format!("block {height} of node {node}: {fault}"));
                    chain.append(&block).map_err(fault)?;
                    if !chain.has_right_sums() {
                        return Err(not_conserved(height));
                    }
                }
            }
        }
    }
    chain.is_conserved().ok_or_else(|| not_conserved(chain.height()))
}

/// Numbers of the checked calls, for the report.
#[derive(Default)]
struct CheckedCounts {
    lines: u64,
    approved: usize,
    settled: usize,
    refused: usize,
    /// Requests without an outcome, of which `executed` were executed.
    unknown: usize,
    executed: usize,
    reads: usize,
    height: Height,
    not_heard: BTreeSet<NodeId>,
}

impl CheckedCounts {
    fn of(lines: u64, history: &History, witness: &Witness<'_>, height: Height, not_heard: BTreeSet<NodeId>) -> Self {
        let mut summary = Self { lines, reads: history.reads.len(), height, not_heard, ..Self::default() };
        for (identity, story) in &history.stories {
            let executed = witness.executed(identity);
            match &story.outcome {
                Some((FinalDecision::Approved(..), ..)) => {
                    summary.approved += 1;
                    summary.settled += usize::from(executed.iter().any(|(.., height)| height.is_some()));
                }
                Some((FinalDecision::Refused(_), ..)) => summary.refused += 1,
                None => {
                    summary.unknown += 1;
                    summary.executed += usize::from(!executed.is_empty());
                }
            }
        }
        summary
    }

    fn finished(self, judged: &Judged) -> Finished {
        let Judged { violations, open } = judged;
        let Self { lines, approved, settled, refused, unknown, executed, reads, height, not_heard } = self;

        let mut human = format!(
            "{lines} calls checked against {height} blocks: {approved} approved ({settled} of them settled), {refused} refused, \
             {unknown} without an outcome ({executed} of them executed), {reads} balances read"
        );
        if !not_heard.is_empty() {
            human
                .push_str(&format!("\nlogs not known: {}; {open} answers could not be judged", nodes_text(&not_heard)));
        }

        human.push_str(&match violations.len() {
            0 => "\nNothing contradicts the bank.".to_owned(),
            count => format!("\n{count} violations:"),
        });
        for violation in violations.iter().take(SHOWN_VIOLATIONS_MAX) {
            human.push_str(&format!("\n  {violation}"));
        }
        if violations.len() > SHOWN_VIOLATIONS_MAX {
            human.push_str(&format!(
                "\n  and {} more; --output json shows all",
                violations.len() - SHOWN_VIOLATIONS_MAX
            ));
        }

        let json = json!({
            "calls": lines, "height": height, "approved": approved, "settled": settled, "refused": refused,
            "unknown": unknown, "executed": executed, "reads": reads, "not_heard": not_heard, "not_judged": open,
            "violations": violations.iter().map(violation_json).collect::<Vec<_>>(),
        });
        let status = if violations.is_empty() { 0 } else { 5 };
        Finished { report: Some(Report { human, json }), status }
    }
}

fn violation_json(violation: &Violation) -> Value {
    let (account, id) = violation.about.unzip();
    let Violation { rule, what, .. } = violation;
    json!({ "code": rule.code(), "rules": rule.cites(), "account": account, "id": id, "what": what })
}
