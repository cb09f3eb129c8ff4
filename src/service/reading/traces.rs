//! Looks up an id: in the memory of this home, and in the chain for all homes. A *trace* is the outcome of the id for one
//! account.

use std::collections::BTreeSet;

use tokio::sync::oneshot;
use tokio::time::timeout;

use super::questions::Answerer;
use super::search::{TraceScope, traces_in};
use crate::actors::message::{ReadHoldTrace, ReadTrace};
use crate::ledger::{Approval, Found, LEVEL_WITH_EXTRAS, PaymentPart, Verdict};
use crate::service::callers::caller::Reads;
use crate::service::patience::{PATIENCE, SEARCH, await_reply, timed_out};
use crate::service::{Service, stopped};
use crate::store::Head;
use crate::types::{Height, TransferId};
use crate::wire::client::{Failure, ReplyBody};

impl Answerer {
    /// Looks up an id, and the refunds of its payment.
    pub(in crate::service) async fn trace(
        &self,
        id: TransferId,
        scope: TraceScope,
        reads: &Reads,
    ) -> Result<ReplyBody, Failure> {
        let mut response = self.service.trace_within(id, scope, reads).await?;
        let ReplyBody::Traces { traces, .. } = &mut response else { return Ok(response) };
        traces.retain_mut(|found| {
            let only_names_payer = found.only_names_payer();
            let is_readable = |part: &PaymentPart| reads.may_read(part.from) || reads.may_read(part.to);
            found.has_hidden_payers = !found.parts.iter().all(is_readable);
            found.parts.retain(is_readable);
            // Without the parts, such an entry would look like a payment of 0.
            !only_names_payer || !found.parts.is_empty()
        });
        self.add_refunds(traces).await?;
        Ok(response)
    }
}

impl Service {
    pub(super) async fn trace_within(
        &self,
        id: TransferId,
        scope: TraceScope,
        reads: &Reads,
    ) -> Result<ReplyBody, Failure> {
        timeout(SEARCH, self.trace(id, scope, reads)).await.unwrap_or_else(|_| Err(timed_out()))
    }

    /// Looks up an id in the memory of this home, and in the chain for all homes.
    ///
    /// Traces that the client must not see are removed first, so that not even the time of the answer reveals them.
    async fn trace(&self, id: TransferId, scope: TraceScope, reads: &Reads) -> Result<ReplyBody, Failure> {
        // Read first, because a repetition may end during the search.
        let repeated_all_at = self.repeated_all_at();

        let visible = |traces: Vec<Found>| traces.into_iter().filter_map(|found| reads.visible_part(found)).collect();
        let mut traces: Vec<_> = match scope {
            TraceScope::All => visible(self.remembered(id).await?),
            TraceScope::Holds { in_chain } => {
                let (height, traces) = self.remembered_holds(id).await?;
                let traces: Vec<_> = visible(traces);

                // The fast path of a charge, which needs nothing from the store.
                let is_complete = traces.iter().all(|found| found.approval_with_details().is_some());
                if is_complete && !(traces.is_empty() && in_chain) {
                    return Ok(ReplyBody::Traces { height, traces });
                }
                traces
            }
        };
        let Head { height, log_first, level, .. } = self.head().await?;

        // An entry is approved once. If it is unsettled, or its height is known, the chain need not be searched.
        let lacks_height = |found: &Found| match found.verdict {
            Verdict::Approved(Approval { seq, height: None, .. }) => seq < log_first,
            _ => false,
        };
        // An id that was refused or cancelled here may be approved for another site or account.
        if traces.iter().all(|found| matches!(found.verdict, Verdict::Refused(_))) || traces.iter().any(lacks_height) {
            let found = self.search(id, height, reads).await?;
            traces.retain(|trace| found.iter().all(|settled| settled.from != trace.from));
            traces.extend(found);
        }

        // Callers take an unknown id as unpaid, so the node first checks that it would know the id.
        if traces.is_empty() {
            // The id may be in a block that this node lacks.
            self.check_ready().await?;
        }
        if traces.iter().all(Found::was_never_seen) {
            self.check_not_lost(id, repeated_all_at).await?;
        }

        if level >= LEVEL_WITH_EXTRAS {
            self.describe_settled(id, &mut traces, reads).await?;
        }
        Ok(ReplyBody::Traces { height, traces })
    }

    async fn remembered(&self, id: TransferId) -> Result<Vec<Found>, Failure> {
        let (reply_to, traces) = oneshot::channel();
        self.ports.trace.send(ReadTrace { id, reply_to }).await.map_err(|_| stopped())?;
        await_reply(traces, PATIENCE).await
    }

    async fn remembered_holds(&self, id: TransferId) -> Result<(Height, Vec<Found>), Failure> {
        let (reply_to, traces) = oneshot::channel();
        self.ports.trace_hold.send(ReadHoldTrace { id, reply_to }).await.map_err(|_| stopped())?;
        await_reply(traces, PATIENCE).await
    }

    /// Adds time, details and parts to settled entries of this home, from their blocks. Also adds the other entries of
    /// their payments, because each payer forgets its ids at its own pace.
    async fn describe_settled(&self, id: TransferId, traces: &mut Vec<Found>, reads: &Reads) -> Result<(), Failure> {
        let height = |found: &Found| match found.verdict {
            Verdict::Approved(approval) if found.time_ms.is_none() && found.details.is_none() => approval.height,
            _ => None,
        };
        for height in traces.iter().filter_map(height).collect::<BTreeSet<_>>() {
            let Some(block) = self.block_of_entry(height).await? else { continue };
            for settled in traces_in(&block, id) {
                match traces.iter_mut().find(|found| found.verdict == settled.verdict) {
                    Some(found) => *found = settled,
                    None if settled.parts.is_empty() => {}
                    None => traces.extend(reads.visible_part(settled)),
                }
            }
        }
        Ok(())
    }
}
