//! Data for the Watch view, read once for everybody who has it open: a hundred viewers cause no more requests to the
//! nodes than one.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use actix_web::web;
use futures_util::future::join_all;
use serde::Serialize;
use tokio::sync::Mutex;
use tokio::time::Instant;

use crate::client::{Client, ClientError, FromNode, ReadLevel};
use crate::http::callers::clients::HttpCaller;
use crate::http::operating::watch::MessageSummary;
use crate::http::requests::answer::Problem;
use crate::ledger;
use crate::output::json::{BalanceJson, BlockJson, EntryJson, StatusJson};
use crate::types::{AccountId, Height, NodeId};
use crate::wire::access::identity::Fingerprint;
use crate::wire::client::{SentMessage, State};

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

/// Maximum age of messages of recovery, in milliseconds.
const RECENT_MS: u64 = 10_000;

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
    #[serde(flatten)]
    shown: &'a BankSnapshot,
}

/// Data that is read again after a node has changed.
#[derive(Clone, Default, Serialize)]
struct BankSnapshot {
    /// The progress of the nodes when the data was read. Empty if a part is missing, so that it is read again.
    #[serde(skip)]
    of: Vec<NodeProgress>,
    /// Balance of each node's own account.
    balances: BTreeMap<NodeId, BalanceJson>,
    /// The first unsettled entries of each node.
    logs: BTreeMap<NodeId, Vec<EntryJson>>,
    /// Messages of the last rounds of Paxos, and of nodes that have recently caught up.
    messages: Vec<Arc<MessageSummary>>,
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
        let up: Vec<_> = report.nodes.values().flatten().collect();
        let of: Vec<NodeProgress> = up.iter().map(|one| (one.node, one.state, one.height, one.log)).collect();
        let (before, recipients) =
            last.as_ref().map(|cached| (cached.shown.clone(), cached.recipients.clone())).unwrap_or_default();
        let (shown, recipients) = match before.of == of {
            true => (before, recipients),
            false => (read(&client, of, before, can_read_all).await, BTreeSet::new()),
        };
        let nodes = report.nodes.keys().map(|node| (*node, StatusJson::new(&report, *node))).collect();
        let body = serde_json::to_vec(&PageData { nodes: &nodes, shown: &shown }).unwrap_or_default();
        let body = web::Bytes::from(body);
        Ok(last
            .insert(CachedPage { since: Instant::now(), body, shown, recipients })
            .response_for(caller, can_read_all))
    }
}

/// Reads the data of [`BankSnapshot`]. If a part does not arrive in time, the next call reads all of it again.
async fn read(client: &Client, of: Vec<NodeProgress>, before: BankSnapshot, can_read_all: bool) -> BankSnapshot {
    let tip = of.iter().map(|(_, _, height, _)| *height).max().unwrap_or_default();
    let replies = join_all(of.iter().map(|(node, state, ..)| query_node(client, *node, *state, can_read_all))).await;
    let mut complete = true;
    let mut shown = BankSnapshot { blocks: before.blocks, ..BankSnapshot::default() };
    for ((node, ..), NodeReplies { messages, log, balance }) in of.iter().zip(replies) {
        complete &= messages.is_some() && log.is_some() && balance.is_ok();
        let log = log.or_else(|| before.logs.get(node).cloned());
        shown.logs.insert(*node, log.unwrap_or_default());
        shown.balances.extend(balance.ok().flatten().map(|balance| (*node, balance)));
        let now_ms = messages.iter().flatten().map(|sent| sent.at_ms).max().unwrap_or(0);
        // Messages of Paxos count if they are about the last two blocks or a later one, and others if they are recent.
        let is_new = |sent: &SentMessage| match sent.ballot.is_some() || sent.name == "COMMIT" {
            true => sent.height >= Some(Height(tip.0.saturating_sub(1))),
            false => sent.at_ms + RECENT_MS > now_ms,
        };
        let news = messages.into_iter().flatten().filter(is_new);
        shown.messages.extend(news.map(|sent| Arc::new(MessageSummary::new(*node, sent))));
    }
    if can_read_all {
        complete &= read_blocks(client, tip, &mut shown.blocks).await.is_some();
    }
    shown.of = if complete { of } else { Vec::new() };
    shown
}

/// The replies of one node for the page.
struct NodeReplies {
    /// `None` if the reply has not arrived in time.
    messages: Option<Vec<SentMessage>>,
    /// `None` if the reply has not arrived in time.
    log: Option<Vec<EntryJson>>,
    /// The balance of the node's own account, if it has one that the caller may read.
    balance: Result<Option<BalanceJson>, ClientError>,
}

/// Asks a node for the messages that it sent, its log, and the balance of its own account.
async fn query_node(client: &Client, node: NodeId, state: State, can_read_all: bool) -> NodeReplies {
    let sent = client.sent_by(node, 0, WITHIN);
    if !can_read_all {
        return NodeReplies { messages: sent.await.ok(), log: Some(Vec::new()), balance: Ok(None) };
    }
    let log = async {
        let (entries, extras) = client.log(node, WITHIN).next_with_extras().await.ok()?.unwrap_or_default();
        let form = |entry: &ledger::Entry| EntryJson::new(entry, None, extras.details(entry.seq));
        Some(entries.iter().take(LOG_ENTRIES_MAX).map(form).collect())
    };
    let balance = async {
        let read = if state == State::Ready { ReadLevel::Local } else { ReadLevel::Settled };
        // This client has seen no height yet, so that a home that is cut off and lacks blocks answers too.
        let asker = client.clone().sharing_seen_height(Arc::default());
        match asker.balance(AccountId::of_node(node), read, WITHIN).await {
            Ok(FromNode { node, told }) => {
                let balance = BalanceJson::new(told.account, told.spendable, told.settled, told.height, node);
                Ok(Some(BalanceJson { state: Some(told.state).filter(|state| !state.is_open()), ..balance }))
            }
            Err(ClientError::Failed(_)) => Ok(None),
            Err(error) => Err(error),
        }
    };
    let (messages, log, balance) = futures_util::future::join3(async { sent.await.ok() }, log, balance).await;
    NodeReplies { messages, log, balance }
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
        let part = |block: &Arc<ledger::Block>| {
            let more = block.entry_count().saturating_sub(BLOCK_ENTRIES_MAX);
            Arc::new(ShownBlock { block: BlockJson::with_first(block, BLOCK_ENTRIES_MAX), more })
        };
        blocks.extend(page.iter().map(part));
    }
    blocks.drain(..blocks.len().saturating_sub(BLOCKS_MAX));
    Some(())
}
