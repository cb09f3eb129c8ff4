//! Requests for the chain, and for unsettled entries.

use std::sync::Arc;

use actix_web::{HttpResponse, get, web};
use serde::{Deserialize, Serialize};
use utoipa::{IntoParams, ToSchema};

use super::cut_off::incomplete;
use crate::http::callers::clients::HttpCaller;
use crate::http::requests::answer::{NumberParam, Problem, Problems};
use crate::http::requests::large;
use crate::http::requests::waiting::{TimeoutParams, Within};
use crate::ledger;
use crate::output::json::{BlockJson, Code, EntryJson, GapsJson};
use crate::types::{Height, NodeId, Seq};

/// Parameters of a list of blocks.
#[derive(Debug, Deserialize, IntoParams)]
#[serde(deny_unknown_fields)]
#[into_params(parameter_in = Query)]
pub(in crate::http) struct Blocks {
    /// Height of the first block; 0 for the genesis.
    #[serde(default = "first")]
    #[param(value_type = u64, default = 1)]
    from: NumberParam,
    /// Timeout in milliseconds.
    #[serde(default)]
    #[param(value_type = u64, minimum = 500, maximum = 60000, default = 10000)]
    within_ms: Within,
}

fn first() -> NumberParam {
    NumberParam(1)
}

/// Blocks of the chain.
#[derive(Serialize, ToSchema)]
#[schema(as = Chain)]
pub(in crate::http) struct ChainPage {
    /// The blocks in height order. Several blocks have at most 4,096 entries in all; a single block may have more.
    blocks: Vec<BlockJson>,
    /// The height of the chain.
    height: Height,
    /// The value of `from` for the next page; `null` at the end of the chain.
    #[schema(required)]
    next: Option<Height>,
    /// Present if the node that answered may lack blocks.
    #[serde(skip_serializing_if = "Option::is_none")]
    incomplete: Option<GapsJson>,
}

/// Maximum number of entries in a response with several blocks, or in one part of a stream. A single block may have
/// more.
///
/// As JSON, entries are ten times as long as on the wire, and they stay in memory until a slow client has read them.
pub(crate) const ENTRIES_MAX: usize = 4_096;

/// Returns the first blocks, with at most [`ENTRIES_MAX`] entries in all. A larger first block is returned alone.
pub(in crate::http) fn limit_entries(mut blocks: Vec<Arc<ledger::Block>>) -> Vec<Arc<ledger::Block>> {
    let mut entries = 0;
    let count = blocks.iter().take_while(|block| {
        let before = entries;
        entries += block.entry_count();
        before == 0 || entries <= ENTRIES_MAX
    });
    let count = count.count();
    blocks.truncate(count);
    blocks
}

/// Returns the number of entries in these blocks.
pub(in crate::http) fn entry_count(blocks: &[Arc<ledger::Block>]) -> usize {
    blocks.iter().map(|block| block.entry_count()).sum()
}

/// Lists blocks in height order.
#[utoipa::path(
    tag = "chain",
    params(Blocks),
    responses((status = 200, description = "A page of blocks.", body = ChainPage), Problems)
)]
#[get("/blocks")]
pub(in crate::http) async fn get_blocks(
    caller: HttpCaller,
    params: web::Query<Blocks>,
) -> Result<HttpResponse, Problem> {
    let Blocks { from, within_ms } = params.into_inner();
    let client = caller.client().await?;
    let from = Height(from.0);
    let mut pages = client.chain(None, from, None, within_ms.0);
    let found = limit_entries(pages.next().await?.unwrap_or_default());
    let height = pages.height().unwrap_or_default();
    let next = found.last().map(|last| last.height().next()).filter(|next| *next <= height);
    let mut blocks: Vec<BlockJson> = Vec::with_capacity(found.len() + 1);
    if from == Height(0) {
        blocks.push(BlockJson::from(&client.genesis(pages.node(), within_ms.0).await?.told));
    }
    let incomplete = incomplete(&client, pages.node()).await;
    let units = client.known_units();

    let response = large::json(entry_count(&found), move || {
        blocks.extend(found.iter().map(|block| BlockJson::new(block, &units)));
        ChainPage { blocks, height, next, incomplete }
    });
    Ok(response.await)
}

/// Returns a block.
#[utoipa::path(
    tag = "chain",
    params(("height" = Height, Path, description = "The height of the block."), TimeoutParams),
    responses((status = 200, description = "The block.", body = BlockJson), Problems)
)]
#[get("/blocks/{height}")]
pub(in crate::http) async fn get_block(
    caller: HttpCaller,
    height: web::Path<NumberParam>,
    timeout: web::Query<TimeoutParams>,
) -> Result<HttpResponse, Problem> {
    let client = caller.client().await?;
    let height = Height(height.0);
    let within = timeout.within_ms.0;
    if height == Height(0) {
        return Ok(HttpResponse::Ok().json(BlockJson::from(&client.genesis(None, within).await?.told)));
    }
    let mut pages = client.chain(None, height, Some(height), within);
    match pages.next().await?.unwrap_or_default().pop() {
        Some(block) => {
            let units = client.known_units();
            Ok(large::json(block.entry_count(), move || BlockJson::new(&block, &units)).await)
        }
        None => {
            let end = pages.height().unwrap_or_default();
            let gaps = client.chain_gaps(pages.node()).await;
            let doubt = gaps.map_or_default(|gaps| format!("; but {}", gaps.text(gaps.node)));
            let message = format!("there is no block {height}: the chain ends at height {end}{doubt}");
            Err(Problem::not_found(Code::UNKNOWN_BLOCK, message))
        }
    }
}

/// Parameters of a list of unsettled entries.
#[derive(Debug, Deserialize, IntoParams)]
#[serde(deny_unknown_fields)]
#[into_params(parameter_in = Query)]
pub(in crate::http) struct LogParams {
    /// Number of the first entry.
    #[serde(default = "first")]
    #[param(value_type = u64, default = 1)]
    from: NumberParam,
    /// Timeout in milliseconds.
    #[serde(default)]
    #[param(value_type = u64, minimum = 500, maximum = 60000, default = 10000)]
    within_ms: Within,
}

/// Unsettled entries of a node: approved there, and not in a block yet.
#[derive(Serialize, ToSchema)]
#[schema(as = Log)]
pub(in crate::http) struct LogPage {
    /// The node.
    node: NodeId,
    /// The entries in their order, at most 4,096.
    entries: Vec<EntryJson>,
    /// The value of `from` for the next page; `null` if there was no entry.
    #[schema(required)]
    next: Option<Seq>,
}

/// Lists the unsettled entries of a node: approved there, and not in a block yet.
#[utoipa::path(
    tag = "chain",
    params(("node" = NodeId, Path, description = "The node."), LogParams),
    responses((status = 200, description = "A page of the log.", body = LogPage), Problems)
)]
#[get("/nodes/{node}/log")]
pub(in crate::http) async fn get_log(
    caller: HttpCaller,
    node: web::Path<NodeId>,
    params: web::Query<LogParams>,
) -> Result<HttpResponse, Problem> {
    let client = caller.client().await?;
    let page = client.log(*node, params.within_ms.0).from(Seq(params.from.0)).next_with_extras().await?;
    let units = client.known_units();
    drop(client);

    let (entries, extras) = page.unwrap_or_default();
    let next = entries.last().map(|last| last.seq.next());
    let node = node.into_inner();

    let response = large::json(entries.len(), move || {
        let form =
            |(entry, time_ms): (&ledger::Entry, _)| EntryJson::new(entry, time_ms, extras.details(entry.seq), &units);
        LogPage { node, entries: entries.iter().zip(extras.times_ms()).map(form).collect(), next }
    });
    Ok(response.await)
}
