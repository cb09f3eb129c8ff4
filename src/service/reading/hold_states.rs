//! Tells what has become of a hold (Q7). A node that cannot prove a state reports none.
//!
//! The node reads its open holds, then its log, and then its index, which must have reached the chain. An end only
//! moves in that direction, so it cannot be missed.

use tokio::sync::oneshot;

use super::questions::Answerer;
use super::search::TraceScope;
use crate::actors::message::ReadHoldsAfter;
use crate::ledger::calendar::DAY_MS;
use crate::ledger::log_search::{LogKey, LogQuery};
use crate::ledger::{Found, HoldId, HoldState, Verdict};
use crate::service::callers::caller::Reads;
use crate::service::patience::{PATIENCE, await_reply};
use crate::service::{Service, stopped};
use crate::store::index::{EndedHold, HoldRows, Question};
use crate::types::{AccountId, Amount, Height, TransferId};
use crate::wire::client::{Failure, ReplyBody};

/// Maximum number of blocks to read for one hold.
const BLOCKS_MAX: usize = 100;

impl Answerer {
    /// Like [`Answerer::trace`], and adds the states of holds.
    pub(super) async fn trace_with_states(
        &self,
        id: TransferId,
        scope: TraceScope,
        reads: &Reads,
    ) -> Result<ReplyBody, Failure> {
        self.service.check_ready().await?;
        // A hold that the search finds in the log is in none of these blocks.
        let settled = self.service.account(AccountId::of_node(self.service.node)).await?.height;
        let mut response = self.trace(id, scope, reads).await?;
        if let ReplyBody::Traces { traces, .. } = &mut response {
            for hold in traces.iter_mut().filter(|found| found.is_hold && found.amount > Amount::ZERO) {
                hold.hold_state = self.state_of(hold, settled).await?;
            }
        }
        Ok(response)
    }

    async fn state_of(&self, hold: &Found, settled: Height) -> Result<Option<HoldState>, Failure> {
        let Verdict::Approved(approval) = hold.verdict else { return Ok(None) };
        let id = (hold.from, hold.id);
        let payer = self.service.account(hold.from).await?;
        let is_own = payer.spendable.is_some();
        if approval.height > Some(payer.height) {
            return Ok(None);
        }
        if self.service.is_open(id).await? {
            // The log of the hold's site may have its end.
            return Ok(is_own.then_some(HoldState::Open));
        }
        if is_own && let Some(state) = self.service.unsettled_end(id).await? {
            return Ok(Some(state));
        }
        // The times of entries and the clock that ends holds may differ a little.
        let until_ms = hold.details.as_ref().and_then(|details| details.until_ms?.checked_add(DAY_MS));
        let from_height = approval.height.unwrap_or(settled);
        self.settled_end(EndedHold { id, payee: hold.to, from_height, until_ms: until_ms.unwrap_or(u64::MAX) }).await
    }

    /// Finds the end of a hold in the payer's rows of the index.
    ///
    /// Rows up to release 0.6.0 do not name the hold of a charge, so their blocks are read instead. Returns `None` if
    /// that would take more than [`BLOCKS_MAX`] blocks.
    async fn settled_end(&self, hold: EndedHold) -> Result<Option<HoldState>, Failure> {
        let id = hold.id;
        let (reply_to, rows) = oneshot::channel();
        self.ask_index(Question::Charge(hold, reply_to)).await?;
        let HoldRows { state, doubtful } = await_reply(rows, PATIENCE).await??;
        // Most holds are charged soon.
        for &height in doubtful.iter().rev().take(BLOCKS_MAX) {
            let blocks = self.service.blocks(height, height).await?;
            let mut entries = blocks.iter().flat_map(|block| block.entries());
            if let Some(end) = entries.find_map(|(entry, _, details)| HoldState::after(id, &entry.operation, details)) {
                return Ok(Some(end));
            }
        }
        Ok(if doubtful.len() <= BLOCKS_MAX { state } else { None })
    }
}

impl Service {
    async fn is_open(&self, hold @ (payer, id): HoldId) -> Result<bool, Failure> {
        let after = u128::from(id).checked_sub(1).map(|before| (payer, before.into()));
        let (reply_to, holds) = oneshot::channel();
        let question = ReadHoldsAfter { account: payer, after, count: 1, reply_to };
        self.ports.holds_after.send(question).await.map_err(|_| stopped())?;
        Ok(await_reply(holds, PATIENCE).await?.iter().any(|(open, _)| *open == hold))
    }

    async fn unsettled_end(&self, hold: HoldId) -> Result<Option<HoldState>, Failure> {
        let (_, id) = hold;
        let ends = self.search_log(LogQuery::any_of([LogKey::EndOf(id)])).await?.entries;
        Ok(ends.iter().find_map(|entry| HoldState::after(hold, &entry.operation, entry.details.as_ref())))
    }
}
