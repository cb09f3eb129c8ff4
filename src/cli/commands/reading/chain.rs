//! `paxbank chain`: shows the blocks of a node.

use std::time::Duration;

use clap::Args;

use crate::cli::commands::shared::listing::{ListFormat, Listing, report_gaps};
use crate::cli::commands::whole_chain::stored::{StoreArgs, read_failure};
use crate::cli::commands::{DeadlineArgs, NodesArgs};
use crate::cli::{CommandFailure, Finished, Output};
use crate::client::Client;
use crate::ledger::Genesis;
use crate::output::render::{block_json, block_text, genesis_json, genesis_text, many_accounts_text};
use crate::store::reader::StoreReader;
use crate::types::{Height, NodeId};

const EXAMPLES: &str = "Examples:
  paxbank chain                        the whole chain of the first node that answers
  paxbank chain B --from 3 --to 5      blocks 3 to 5 as node B holds them
  paxbank chain A --store redb:A       the chain in the store of the stopped node A
  paxbank chain --output json";

const NOTES: &str = "\
Blocks are fetched and printed page by page, so the chain can have any length. JSON output is still one value, with
one block per line. If a page cannot be fetched, the last field is \"error\", and the exit status is not 0.

If the node is offline or behind, a warning on stderr says so (incomplete in JSON). With --store, no node is asked,
so there is no such warning.

Exit status: 0 success, 2 usage error, 3 no node could answer, 5 the store is damaged.";

/// Shows the blocks of the chain (alias: blockchain).
#[derive(Args)]
#[command(before_long_help = EXAMPLES, after_long_help = NOTES)]
pub(in crate::cli) struct ShowChain {
    /// The node to ask [default: the first that responds, or with --store the one with the longest chain].
    node: Option<NodeId>,
    /// The first block; 0 is the genesis.
    #[arg(long, value_name = "HEIGHT", default_value_t = 0)]
    from: u64,
    /// The last block [default: the end of the chain].
    #[arg(long, value_name = "HEIGHT")]
    to: Option<u64>,
    /// How long to keep trying for each page, such as 500ms, 10s or 2m.
    #[command(flatten)]
    deadline: DeadlineArgs,
    #[command(flatten)]
    nodes: NodesArgs,
    #[command(flatten)]
    store: StoreArgs,
}

impl ShowChain {
    pub(in crate::cli::commands) async fn run(self, output: Output) -> Result<Finished, CommandFailure> {
        let Self { node, from, to, .. } = self;
        if let Some(to) = to.filter(|to| *to < from) {
            return Err(CommandFailure::usage(format!(
                "--from {from} is after --to {to}. Give the lower height first."
            )));
        }
        let blocks = BlocksToPrint { node, from: Height(from), to: to.map(Height), within: self.deadline.deadline };
        match self.store.open(node)? {
            Some(reader) => blocks.show_stored(reader, output.into()),
            None => blocks.show(&self.nodes.client()?, output.into()).await,
        }
    }
}

/// Blocks to print, the node to ask, and the time limit for each page.
pub(in crate::cli::commands) struct BlocksToPrint {
    pub(in crate::cli::commands) node: Option<NodeId>,
    pub(in crate::cli::commands) from: Height,
    pub(in crate::cli::commands) to: Option<Height>,
    pub(in crate::cli::commands) within: Duration,
}

impl BlocksToPrint {
    /// Prints the blocks page by page.
    pub(in crate::cli::commands) async fn show(
        self,
        client: &Client,
        layout: ListFormat,
    ) -> Result<Finished, CommandFailure> {
        let Self { node, from, to, within } = self;
        let mut pages = client.chain(node, from, to, within);
        let mut page = pages.next().await?;
        // The genesis comes from the node that sends the blocks.
        let source = pages.node().or(node);
        let genesis = if from == Height(0) { Some(client.genesis(source, within).await?) } else { None };
        let has_all = to.is_some() && to <= pages.height();
        let gaps = if has_all { None } else { client.chain_gaps(source).await };
        let head = gaps.and_then(|gaps| report_gaps(layout, gaps.node, Some(&gaps.told), None));
        let mut listing = Listing::begin(layout, head.as_slice(), "blocks");
        if let Some(genesis) = genesis {
            listing.item(|| genesis_row(&genesis.told, to), || genesis_json(&genesis.told));
        }
        while let Some(blocks) = page
            && listing.is_read()
        {
            for block in &blocks {
                listing.item(|| block_text(block), || block_json(block));
            }
            page = match pages.next().await {
                Ok(page) => page,
                Err(error) => return listing.fail(error.into()),
            };
        }
        let empty_text = match (pages.node(), pages.height()) {
            (Some(node), Some(height)) => no_block_text(from, node, height),
            _ => "There is no such block.".to_owned(),
        };
        Ok(listing.end(&empty_text))
    }

    /// Like [`Self::show`], for the blocks in a store.
    fn show_stored(self, mut reader: StoreReader, layout: ListFormat) -> Result<Finished, CommandFailure> {
        let node = reader.node;
        let to = self.to.unwrap_or(reader.height());
        let mut page = reader.blocks(self.from, to).map_err(|error| read_failure(node, &error))?;

        let mut listing = Listing::begin(layout, &[], "blocks");
        if self.from == Height(0) {
            listing.item(|| genesis_row(&reader.genesis, self.to), || genesis_json(&reader.genesis));
        }
        while let Some(last) = page.last().map(|block| block.height())
            && listing.is_read()
        {
            for block in &page {
                listing.item(|| block_text(block), || block_json(block));
            }
            page = match reader.blocks(last.next(), to) {
                Ok(page) => page,
                Err(error) => return listing.fail(read_failure(node, &error)),
            };
        }
        Ok(listing.end(&no_block_text(self.from, node, reader.height())))
    }
}

/// Formats the genesis in a list that ends with the block `to`. Many balances are listed only if it ends right there.
fn genesis_row(genesis: &Genesis, to: Option<Height>) -> String {
    match many_accounts_text(genesis.balances()) {
        Some(count) if to != Some(Height(0)) => {
            let id = genesis.id().short();
            format!("{:>6}  {id}  genesis: {count}; {} in all; --to 0 lists them", 0, genesis.totals())
        }
        _ => genesis_text(genesis),
    }
}

fn no_block_text(wanted: Height, node: NodeId, height: Height) -> String {
    format!("There is no block {wanted}: the chain of {node} has the height {height}.")
}
