//! `paxbank import`: verifies an exported chain, and compares it with anchors and with the chains of the nodes.

use std::collections::BTreeMap;
use std::fs::File;
use std::io::{BufReader, stdin};
use std::path::PathBuf;
use std::time::Duration;

use clap::Args;
use serde_json::{Value, json};
use tokio::time::{Instant, sleep};

use super::verify::VerifyError;
use crate::cli::commands::files::source::shown;
use crate::cli::commands::whole_chain::anchor::Anchor;
use crate::cli::commands::whole_chain::archive::{ArchiveReader, VerifiedArchive};
use crate::cli::commands::whole_chain::forks::successor;
use crate::cli::commands::{DeadlineArgs, NodesArgs};
use crate::cli::{CommandFailure, Finished, Report};
use crate::client::{Client, ClientError, ClientOptions};
use crate::ledger::Voters;
use crate::output::render::wording::UNREACHABLE;
use crate::output::render::{balances_text, many_accounts_text, set_balances, set_totals};
use crate::types::{Hash, Height, NodeId};

const EXAMPLES: &str = "Examples:
  paxbank import bank.jsonl
  paxbank import bank.jsonl --compare --nodes 127.0.0.1:8001,127.0.0.1:8002
  paxbank import bank.jsonl --anchor \"$(cat march.anchor)\"
  gunzip -c bank.jsonl.gz | paxbank import -";

const NOTES: &str = "\
The command verifies the whole file: the bank's id, every hash, every entry and every balance, and that no money was
created or lost. It writes nothing. To recover a lost bank from the file, use paxbank restore --continue.

A file that somebody has edited passes these checks if its hashes were computed again. To rule that out, pass an anchor
that export, import or verify printed earlier, and that was kept in a safe place. The command also lists all restores.
An incomplete last line, which a file of export --follow may have, is reported and not verified.

Exit status: 0 the file is intact and, with --compare, matches all responding nodes; 2 usage error, or the file is
from another bank; 3 no node reachable to compare with; 5 the file is damaged, the block of an anchor differs or is
missing, a node has a different block, or the voters have lost blocks that the file has.";

/// Time in which voters that lack the file's last block must get it. The node that was exported may have failed just
/// after it had applied that block, and the others then have to finish it.
const CATCH_UP_WITHIN: Duration = Duration::from_secs(5);
const CATCH_UP_POLL: Duration = Duration::from_millis(250);

/// Verifies an exported chain and summarizes it, without changing any store.
#[derive(Args)]
#[command(before_long_help = EXAMPLES, after_long_help = NOTES)]
pub(in crate::cli) struct Import {
    /// A file from paxbank export, or - for stdin.
    file: PathBuf,
    /// Also compare the file with the chains of all reachable nodes.
    #[arg(long)]
    compare: bool,
    /// Fail unless the file has the block with this height and hash. Needs no node, and may be repeated.
    #[arg(long = "anchor", value_name = "HEIGHT:HASH")]
    anchors: Vec<Anchor>,
    /// How long to keep trying to reach the nodes, and then for each page, such as 500ms, 10s or 2m.
    #[command(flatten)]
    deadline: DeadlineArgs,
    #[command(flatten)]
    nodes: NodesArgs,
}

/// Result of comparing the chain of a node with that of the file.
enum Relation {
    Equal,
    /// The node has this number of additional blocks.
    Longer(u64),
    /// The file has this number of additional blocks.
    Prefix(u64),
    /// The node and the file have different blocks at this height.
    Different(Height),
}

#[derive(Default)]
struct Compared {
    nodes: BTreeMap<NodeId, Relation>,
    not_heard: BTreeMap<NodeId, ClientError>,
}

impl Import {
    pub(in crate::cli::commands) async fn run(self) -> Result<Finished, CommandFailure> {
        let name = shown(&self.file);
        let keeps_hashes = self.compare || !self.anchors.is_empty();
        let is_exact = !self.anchors.is_empty();
        let (archive, hashes) = match self.file.as_os_str() == "-" {
            true => {
                VerifiedArchive::with_hashes(ArchiveReader::new(&name, stdin().lock())?.exact(is_exact), keeps_hashes)?
            }
            false => {
                let opened = File::open(&self.file);
                let cannot =
                    |error| CommandFailure::usage(format!("cannot read {name}: {error}; was it exported there?"));
                let reader = ArchiveReader::new(&name, BufReader::new(opened.map_err(cannot)?))?;
                VerifiedArchive::with_hashes(reader.stored_at(&self.file).exact(is_exact), keeps_hashes)?
            }
        };

        for anchor in &self.anchors {
            check_anchor(&name, &archive, &hashes, *anchor)?;
        }
        let compared = if self.compare { Some(self.compare(&archive, &hashes).await?) } else { None };
        Ok(finished(&name, &archive, &self.anchors, compared.as_ref()))
    }

    async fn compare(&self, archive: &VerifiedArchive, hashes: &[Hash]) -> Result<Compared, CommandFailure> {
        let options = ClientOptions { cluster: Some(archive.genesis.cluster()), ..ClientOptions::default() };
        let mut client = self.nodes.client_with(options)?;
        let mut answers = client.geneses(self.deadline.deadline).await;
        if let Err(error) = &answers
            && let Some((restored, _)) = successor(&client, error).await
        {
            client = restored;
            answers = client.geneses(self.deadline.deadline).await;
        }
        let (geneses, missing) = answers?;

        let mut compared = Compared::default();
        for (node, error) in missing {
            compared.record_failure(node, error)?;
        }
        for node in geneses.into_keys() {
            match self.relation(&client, node, hashes, Height(1)).await {
                Ok(relation) => drop(compared.nodes.insert(node, relation)),
                Err(error) => compared.record_failure(node, error)?,
            }
        }

        let bank = archive.replay.bank();
        let until = Instant::now() + CATCH_UP_WITHIN.min(self.deadline.deadline);
        while compared.lost_blocks(bank.voters()).is_some() && Instant::now() < until {
            sleep(CATCH_UP_POLL).await;
            for (node, missing) in compared.lagging_voters(bank.voters()) {
                let first = Height(bank.height().0 - missing).next();
                // A voter that fails now has still lacked the blocks.
                if let Ok(relation) = self.relation(&client, node, hashes, first).await {
                    compared.nodes.insert(node, relation);
                }
            }
        }

        match compared.not_heard.values().next() {
            Some(error) if compared.nodes.is_empty() => Err(error.clone().into()),
            _ => Ok(compared),
        }
    }

    /// Compares the chain of a node, from the block `first` on, with `hashes`, those of the file's blocks by height.
    async fn relation(
        &self,
        client: &Client,
        node: NodeId,
        hashes: &[Hash],
        first: Height,
    ) -> Result<Relation, ClientError> {
        let last = hashes.len() as u64 - 1;
        // A page is requested even if the file has no blocks, because the reply has the height of the node.
        let mut pages = client.chain(Some(node), first, Some(Height(last.max(1))), self.deadline.deadline);
        while let Some(page) = pages.next().await? {
            let mut pairs = page.iter().filter_map(|block| Some((block, hash_at(hashes, block.height())?)));
            if let Some((block, _)) = pairs.find(|(block, hash)| block.hash() != *hash) {
                return Ok(Relation::Different(block.height()));
            }
        }
        let height = pages.height().unwrap_or_default().0;
        Ok(match height.checked_sub(last) {
            Some(0) => Relation::Equal,
            Some(more) => Relation::Longer(more),
            None => Relation::Prefix(last - height),
        })
    }
}

fn hash_at(hashes: &[Hash], height: Height) -> Option<Hash> {
    hashes.get(usize::try_from(height.0).ok()?).copied()
}

/// Fails unless the file, whose blocks have these `hashes`, contains the block of the anchor.
fn check_anchor(name: &str, archive: &VerifiedArchive, hashes: &[Hash], anchor: Anchor) -> Result<(), CommandFailure> {
    let height = anchor.height;
    let finding = match hash_at(hashes, height) {
        Some(hash) if hash == anchor.hash => return Ok(()),
        Some(hash) => format!("Its block {height} has the hash {hash}, so it has a different history."),
        None => {
            format!("It ends at block {}, so it is older than the anchor or has lost blocks.", archive.replay.height())
        }
    };

    let restores = archive.restores.iter().filter(|restore| restore.fork < height);
    let restores: String = restores.map(|restore| format!(" The bank was {restore}.")).collect();
    Err(CommandFailure::damage(format!(
        "{name} does not match the anchor {anchor}. {finding}{restores} Keep the file, and check other copies."
    )))
}

impl Compared {
    /// Records that a node could not be compared. Fails if its answer shows that its chain is damaged.
    fn record_failure(&mut self, node: NodeId, error: ClientError) -> Result<(), CommandFailure> {
        match VerifyError::of(node, error) {
            VerifyError::Damage(failure) => Err(failure),
            VerifyError::NotHeard(error) => {
                self.not_heard.insert(node, error);
                Ok(())
            }
        }
    }

    /// Returns the voters that lack blocks of the file, each with the number of those blocks.
    fn lagging_voters(&self, voters: Voters) -> BTreeMap<NodeId, u64> {
        let lagging = self.nodes.iter().filter_map(|(node, relation)| match relation {
            Relation::Prefix(missing) if !voters.is_shop(*node) => Some((*node, *missing)),
            _ => None,
        });
        lagging.collect()
    }

    /// Returns the number of the file's blocks that the voters have lost. A settled block has reached a majority, so a
    /// minority without it may only be behind.
    fn lost_blocks(&self, voters: Voters) -> Option<u64> {
        let lagging = self.lagging_voters(voters);
        let are_all_lagging = self.nodes.keys().all(|node| voters.is_shop(*node) || lagging.contains_key(node));
        // The lost blocks may have added voters, of which the nodes know nothing.
        let are_enough = voters.are_enough(lagging.keys()) || self.not_heard.is_empty();
        if are_all_lagging && are_enough { lagging.into_values().min() } else { None }
    }

    fn is_different(&self) -> bool {
        self.nodes.values().any(|relation| matches!(relation, Relation::Different(_)))
    }
}

impl Relation {
    fn sentence(&self) -> String {
        match self {
            Self::Equal => "holds the same chain".to_owned(),
            Self::Longer(more) => format!("holds the same chain, and {more} blocks more"),
            Self::Prefix(more) => format!("holds the same chain without the last {more} blocks"),
            Self::Different(height) => format!("holds another block at height {height}: two histories"),
        }
    }

    fn json(&self) -> Value {
        match self {
            Self::Equal => json!({ "chain": "equal" }),
            Self::Longer(more) => json!({ "chain": "longer", "blocks": more }),
            Self::Prefix(more) => json!({ "chain": "prefix", "blocks": more }),
            Self::Different(height) => json!({ "chain": "different", "height": height }),
        }
    }
}

fn finished(name: &str, archive: &VerifiedArchive, checked: &[Anchor], compared: Option<&Compared>) -> Finished {
    let VerifiedArchive { genesis, replay, entries, restores, incomplete_line } = archive;
    let bank = replay.bank();
    bank.units().make_current();
    let height = bank.height();
    let tip = bank.tip();
    let id = genesis.cluster();
    let anchor = Anchor { height, hash: tip }.to_string();

    let settled = many_accounts_text(bank.balances()).unwrap_or_else(|| balances_text(bank.balances().iter()));
    let mut lines = vec![
        format!("{name}: intact, {height} blocks with {entries} entries, tip {}", tip.short()),
        format!("bank {id}"),
        format!("settled: {settled}; {} in all", bank.totals()),
    ];
    let mut json = json!({
        "file": name, "cluster": id, "height": height, "tip": tip, "entries": entries,
        "anchor": anchor, "restores": restores,
    });
    set_totals(&mut json, bank.totals());
    set_balances(&mut json, "settled", bank.balances().iter());

    let mut status = 0;
    if let Some(compared) = compared {
        lines.extend(compared.nodes.iter().map(|(node, relation)| format!("{node}  {}", relation.sentence())));
        lines.extend(compared.not_heard.iter().map(|(node, error)| format!("{node}  {UNREACHABLE}: {error}")));
        let nodes = compared.nodes.iter().map(|(node, relation)| (node.to_string(), relation.json()));
        json["nodes"] = nodes.collect::<serde_json::Map<_, _>>().into();
        let not_heard = compared.not_heard.iter().map(|(node, error)| (node.to_string(), json!(error.to_string())));
        json["not_heard"] = not_heard.collect::<serde_json::Map<_, _>>().into();

        let lost = compared.lost_blocks(bank.voters());
        if let Some(lost) = lost {
            lines.push(format!(
                "The voters have lost settled blocks: none that responded has anything after block {}. Keep this file, \
                 because paxbank restore needs it.",
                height.0 - lost
            ));
            json["lost_blocks"] = json!(lost);
        }
        status = if compared.is_different() || lost.is_some() { 5 } else { 0 };
    }

    lines.extend(restores.iter().map(ToString::to_string));
    if let Some(anchored) = checked.iter().map(|anchor| anchor.height).max() {
        let rest = if anchored < height { " No anchor covers the later blocks." } else { "" };
        lines.push(format!("The history up to block {anchored} matches its anchor.{rest}"));
        json["anchored_height"] = json!(anchored);
    }
    if let Some(line) = incomplete_line {
        lines.push(format!(
            "Line {line} is incomplete, so it was not verified, and no anchor covers it. Do not count it."
        ));
        json["incomplete_line"] = json!(line);
    }
    lines.push(format!("anchor {anchor}"));
    Finished { report: Some(Report { human: lines.join("\n"), json }), status }
}
