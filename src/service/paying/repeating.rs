//! The calls that concern the approvals of a lost store (R19).
//!
//! A node that loses its store also loses the approvals that were not settled. A client that has recorded them can
//! *repeat* them at the node's new store, with their old ids and times. The chain records a bound for the ids that the
//! lost store may have approved (`lost_up_to`).

use actix::{ActorFutureExt as _, AsyncContext as _, Context, WrapFuture as _};

use super::preparing::Prepared;
use crate::ledger::{Order, RepetitionFacts};
use crate::service::callers::caller::Reads;
use crate::service::{ClientConnection, Service, bad_call, failure};
use crate::types::{Height, TransferId};
use crate::wire::client::{CallBody, Failure, FailureCode, FailureFact};
use crate::wire::remarks::MAY_BE_LOST;

/// A call that repeats lost approvals.
pub(in crate::service) struct Repetition {
    time_ms: u64,
    facts: RepetitionFacts,
    /// True if the client has the right `members`, which is enough for the ids of a lost store.
    may_repeat_any: bool,
    /// The result of the check of the client's other rights.
    rights: Result<(), Failure>,
}

impl ClientConnection {
    /// Returns the repetition for a call whose entries are to get this time.
    pub(in crate::service) fn repetition(&self, ask: &CallBody, time_ms: u64, is_refill: bool) -> Repetition {
        let is_own = self.service.ports.own_client.as_ref().is_some_and(|own| own.has_token(self.pulse.token()));
        Repetition {
            time_ms,
            facts: RepetitionFacts { is_refill, is_own },
            may_repeat_any: self.caller.admit_any_repeated(ask).is_ok(),
            rights: self.caller.admit(ask),
        }
    }

    /// Prepares the repeated order of an open call, and sends it to the Ledger.
    pub(in crate::service) fn take_repeated(
        &self,
        slot: u32,
        mut order: Order,
        repetition: Repetition,
        ctx: &mut Context<Self>,
    ) {
        let service = self.service.clone();
        let index = self.statements.clone();
        let reads = self.caller.reads();
        let prepared = async move {
            let lost_up_to = service.read_members().await?.lost_up_to(service.node);
            let mut facts = repetition.facts;
            if repetition.may_repeat_any && order.identities().all(|(_, id)| Some(id) <= lost_up_to) {
                Reads::All.grant_order(&mut order);
            } else {
                repetition.rights?;
                reads.grant_order(&mut order);
                facts.is_refill = false;
            }
            let order = match service.prepare(&index, order).await? {
                // The rows of a lost store have an entry for each payer, so none is added to them.
                Prepared::Ready(order) | Prepared::AwaitsBlocks(order) => order,
                Prepared::AwaitsSettlement(order, settlement) => {
                    service.settle_for(&index, order, settlement, None).await?
                }
                Prepared::TurnedAway { .. } => {
                    return Err(failure(FailureCode::Store, "This node cannot write to its store."));
                }
            };
            Ok(order.repeated(repetition.time_ms, facts))
        };
        ctx.spawn(prepared.into_actor(self).map(move |order, actor, ctx| actor.submit_late(slot, order, ctx)));
    }
}

impl Service {
    /// Returns the height at which this shop had repeated all approvals of its old store (B8).
    pub(in crate::service) fn repeated_all_at(&self) -> Option<Height> {
        self.ports.own_client.as_ref()?.repeated_all_at()
    }

    /// Fails if a lost store may have approved an id that this node has not found. Clients then count the node as not
    /// heard, and call the outcome unknown.
    pub(in crate::service) async fn check_not_lost(
        &self,
        id: TransferId,
        repeated_all_at: Option<Height>,
    ) -> Result<(), Failure> {
        let members = self.read_members().await?;
        let store_since = members.nodes().get(&self.node).map(|member| member.since);
        if Some(id) > members.lost_up_to(self.node) || repeated_all_at.is_some() && repeated_all_at >= store_since {
            return Ok(());
        }
        Err(bad_call(MAY_BE_LOST).with_fact(FailureFact::MayBeLost))
    }
}
