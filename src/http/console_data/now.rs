//! Data for the Watch view, read once for everybody who has it open: a hundred viewers cause no more requests to the
//! nodes than one.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use actix_web::web;
use futures_util::future::{join, join_all};
use serde::Serialize;
use tokio::sync::Mutex;
use tokio::time::Instant;

use crate::client::{Client, ClientError, ReadLevel};
use crate::http::callers::clients::HttpCaller;
use crate::http::operating::watch::MessageSummary;
use crate::http::requests::answer::Problem;
use crate::ledger;
use crate::output::json::{BalanceJson, BlockJson, EntryJson, StatusJson};
use crate::types::{AccountId, Height, NodeId};
use crate::wire::access::identity::Fingerprint;
use crate::wire::client::{State, Status};

/// Time for which the data is cached.
const CACHE_TIME: Duration = Duration::from_millis(500);

/// Timeout for each request to a node.
const WITHIN: Duration = Duration::from_secs(1);

/// Maximum number of blocks.
const BLOCKS_MAX: usize = 8;

/// Maximum number of entries of each block.
const BLOCK_ENTRIES_MAX: usize = 20;

/// Maximum number of unsettled entries of each node.
const LOG_ENTRIES_MAX: usize = 6;

/// Maximum time between the first and the last message of each node, in milliseconds.
const RECENT_MS: u64 = 10_000;

/// Maximum number of messages of each shop, because there may be hundreds of shops.
const SHOP_MESSAGES_MAX: usize = 8;

/// The last messages of each node, without a gap in their numbers.
type RecentMessages = BTreeMap<NodeId, Arc<Vec<MessageSummary>>>;

/// The cached data: with accounts for callers that may read all of them, and without for others.
#[derive(Default)]
pub(in crate::http) struct Now {
    with_accounts: Mutex<Option<CachedPage>>,
    without_accounts: Mutex<Option<CachedPage>>,
}

struct CachedPage {
    since: Instant,
    body: web::Bytes,
    shown: BankSnapshot,
    messages: RecentMessages,
    /// Tokens of the callers that have received `shown`.
    recipients: BTreeSet<Fingerprint>,
}

impl CachedPage {
    /// Returns the data for a caller, and true if the caller gets this data of accounts for the first time.
    ///
    /// That belongs in the audit log of this server, because the nodes only know the caller for whom the data was read.
    fn response_for(&mut self, caller: &HttpCaller, can_read_all: bool) -> (web::Bytes, bool) {
        let is_new = can_read_all && caller.fingerprint().is_some_and(|token| self.recipients.insert(token));
        (self.body.clone(), is_new)
    }
}

/// The JSON document for the page.
#[derive(Serialize)]
struct PageData<'a> {
    nodes: &'a BTreeMap<NodeId, StatusJson>,
    messages: Vec<&'a MessageSummary>,
    #[serde(flatten)]
    shown: &'a BankSnapshot,
}

/// Data that is read again after a node has changed.
#[derive(Clone, Default, Serialize)]
struct BankSnapshot {
    /// The progress of the nodes when the data was read. Empty if a part is missing, so that it is read again.
    #[serde(skip)]
    of: Vec<NodeProgress>,
    /// Balance of each node's own account, at all sites.
    balances: BTreeMap<NodeId, BalanceJson>,
    /// The first unsettled entries of each node that has reported them.
    logs: BTreeMap<NodeId, Vec<EntryJson>>,
    blocks: Vec<Arc<ShownBlock>>,
}

/// A block with its first entries.
#[derive(Serialize)]
struct ShownBlock {
    #[serde(flatten)]
    block: BlockJson,
    /// Number of its other entries.
    more: usize,
}

/// Values that show if a node has changed: its name, its state, its height, and its number of unsettled entries.
type NodeProgress = (NodeId, State, Height, Option<u64>);

impl Now {
    /// Returns the JSON for a caller, as [`CachedPage::response_for`] does. Reads it again if the cache is too old.
    pub(in crate::http) async fn get(&self, caller: &HttpCaller) -> Result<(web::Bytes, bool), Problem> {
        let can_read_all = caller.can_read_all();
        let cache = if can_read_all { &self.with_accounts } else { &self.without_accounts };
        let mut last = cache.lock().await;
        if let Some(cached) = last.as_mut().filter(|cached| cached.since.elapsed() < CACHE_TIME) {
            return Ok(cached.response_for(caller, can_read_all));
        }

        let client = caller.client().await?;
        let report = client.poll_status().await?;
        let up: Vec<&Status> = report.nodes.values().flatten().collect();
        let of: Vec<NodeProgress> = up.iter().map(|one| (one.node, one.state, one.height, one.log)).collect();
        let (before, known, recipients) = last
            .as_ref()
            .map_or_default(|cached| (cached.shown.clone(), cached.messages.clone(), cached.recipients.clone()));

        let has_changed = before.of != of;
        let snapshot = async {
            match has_changed {
                true => (read(&client, of, before, can_read_all).await, BTreeSet::new()),
                false => (before, recipients),
            }
        };
        let ((shown, recipients), messages) = join(snapshot, read_messages(&client, &up, &known, has_changed)).await;

        let nodes = report.nodes.keys().map(|node| (*node, StatusJson::new(&report, *node))).collect();
        let all_messages = messages.values().flat_map(|of_node| of_node.iter()).collect();
        let data = PageData { nodes: &nodes, messages: all_messages, shown: &shown };
        let body = web::Bytes::from(serde_json::to_vec(&data).unwrap_or_default());
        Ok(last
            .insert(CachedPage { since: Instant::now(), body, shown, messages, recipients })
            .response_for(caller, can_read_all))
    }
}

/// Reads the recent messages of the nodes that are `up`. A node that does not reply keeps its `known` ones.
///
/// A round without a block changes no status, so voters are always asked. Shops are asked if a status `has_changed`.
async fn read_messages(client: &Client, up: &[&Status], known: &RecentMessages, has_changed: bool) -> RecentMessages {
    let reads = up.iter().map(|status| async move {
        let known = known.get(&status.node).cloned().unwrap_or_default();
        let is_outdated = has_changed || (!status.is_shop(status.node) && has_sent_more(client, status, &known).await);
        let read = if is_outdated { read_recent(client, status).await } else { None };
        (status.node, read.map_or(known, Arc::new))
    });
    join_all(reads).await.into_iter().collect()
}

async fn has_sent_more(client: &Client, status: &Status, known: &[MessageSummary]) -> bool {
    let after = known.last().map_or(0, |last| last.number);
    client.sent_by(status.node, after, WITHIN).await.is_ok_and(|later| !later.is_empty())
}

async fn read_recent(client: &Client, status: &Status) -> Option<Vec<MessageSummary>> {
    let mut sent = client.sent_by(status.node, 0, WITHIN).await.ok()?;
    if status.is_shop(status.node) {
        sent.drain(..sent.len().saturating_sub(SHOP_MESSAGES_MAX));
    }

    let last_ms = sent.last()?.at_ms;
    let recent = sent.into_iter().skip_while(|message| last_ms.saturating_sub(message.at_ms) > RECENT_MS);
    Some(recent.map(|message| MessageSummary::new(status.node, message)).collect())
}

/// Reads the data of [`BankSnapshot`]. If a part does not arrive in time, the next call reads all of it again.
async fn read(client: &Client, of: Vec<NodeProgress>, before: BankSnapshot, can_read_all: bool) -> BankSnapshot {
    if !can_read_all {
        return BankSnapshot { of, ..BankSnapshot::default() };
    }

    let replies = join_all(of.iter().map(|&(node, state, ..)| async move {
        join(read_log(client, node), read_balance(client, node, state)).await
    }))
    .await;

    let mut complete = true;
    let mut shown = BankSnapshot { blocks: before.blocks, ..BankSnapshot::default() };
    for ((node, ..), (log, balance)) in of.iter().zip(replies) {
        complete &= log.is_some() && balance.is_ok();
        let log = log.or_else(|| before.logs.get(node).cloned());
        shown.logs.extend(log.map(|log| (*node, log)));
        shown.balances.extend(balance.ok().flatten().map(|balance| (*node, balance)));
    }

    let tip = of.iter().map(|(_, _, height, _)| *height).max().unwrap_or_default();
    complete &= read_blocks(client, tip, &mut shown.blocks).await.is_some();
    shown.of = if complete { of } else { Vec::new() };
    shown
}

/// Returns the first entries of a node's log, or `None` if they do not arrive in time.
async fn read_log(client: &Client, node: NodeId) -> Option<Vec<EntryJson>> {
    let (entries, extras) = client.log(node, WITHIN).next_with_extras().await.ok()?.unwrap_or_default();
    let units = client.known_units();
    let form = |entry: &ledger::Entry| EntryJson::new(entry, None, extras.details(entry.seq), &units);
    Some(entries.iter().take(LOG_ENTRIES_MAX).map(form).collect())
}

/// Returns the balance of a node's own account at all sites, if the node has such an account.
async fn read_balance(client: &Client, node: NodeId, state: State) -> Result<Option<BalanceJson>, ClientError> {
    let read = if state == State::Ready { ReadLevel::Local } else { ReadLevel::Settled };
    // This client has seen no height yet, so that a home that is cut off and lacks blocks answers too.
    let asker = client.clone().sharing_seen_height(Arc::default());
    match asker.whole_balance(AccountId::of_node(node), read, WITHIN).await {
        Ok(balance) => Ok(Some(BalanceJson::whole(&balance, read, &client.known_units()))),
        Err(ClientError::Failed(_)) => Ok(None),
        Err(error) => Err(error),
    }
}

/// Adds new blocks, and removes the oldest ones above the limit.
async fn read_blocks(client: &Client, tip: Height, blocks: &mut Vec<Arc<ShownBlock>>) -> Option<()> {
    if blocks.is_empty() && tip.0 < BLOCKS_MAX as u64 {
        blocks.push(Arc::new(ShownBlock { block: BlockJson::first(client.lineage()?.genesis()), more: 0 }));
    }
    let known = blocks.last().map_or(0, |last| last.block.height.0);
    let first = (tip.0 + 1).saturating_sub(BLOCKS_MAX as u64).max(known + 1);
    let mut pages = client.chain(None, Height(first), Some(tip), WITHIN);
    while let Some(page) = pages.next().await.ok()? {
        let units = client.known_units();
        let shown = |block: &Arc<ledger::Block>| {
            let more = block.entry_count().saturating_sub(BLOCK_ENTRIES_MAX);
            Arc::new(ShownBlock { block: BlockJson::with_first(block, BLOCK_ENTRIES_MAX, &units), more })
        };
        blocks.extend(page.iter().map(shown));
    }
    blocks.drain(..blocks.len().saturating_sub(BLOCKS_MAX));
    Some(())
}
