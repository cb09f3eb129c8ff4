//! The steps that every order takes after `prepared.rs` has completed and checked it.
//!
//! Sending an order is more than one call. Suppose that A has paid 20 to B, that B has refunded 8, and that the till
//! retries the sale. The retry must reach the site that decided the sale, or it could be paid twice. And that site's
//! "approved" is not the whole answer, because the shop has kept only 12.
//!
//! 1. `with_valid_id` replaces an id that a site rejects for its time. Only single orders take this step.
//! 2. `send_legs` diverts the legs that need several requests: those that open their payee or are given up, and voids.
//! 3. `dispatch` has `routing.rs` choose the site of each leg that several sites could decide.
//! 4. `decide_legs` has `transfers.rs` send the legs and retry, and `forgotten.rs` look up the ids that have expired.
//! 5. `describe_approvals` in `repeats.rs` adds the amounts, and what has happened since an earlier approval.
//!
//! Rare steps return a [`BoxFuture`]. A future is as large as its largest step, and each order copies it. And the body
//! of an async function is compiled in each program that awaits it, while a boxed one is compiled once, in the library.

use std::collections::BTreeMap;
use std::time::Duration;

use futures_util::future::BoxFuture;
use tokio::time::timeout;
use tracing::debug;

use super::checked_leg::CheckedLeg;
use super::delivery::{Delivery, Intent};
use super::forgotten::has_expired;
use super::leg::LegKind;
use super::receipt::missing_result;
use super::states::StateChange;
use super::transfers::{AccountRequest, LegRequest};
use crate::client::{Client, ClientError, ClockLead, Receipt};
use crate::ledger::{AccountState, Action};
use crate::types::{AccountId, NodeId, TransferId};
use crate::wire::client::FailureCode;

/// Maximum number of ids for one request. The clocks are known by then.
const IDS_MAX: usize = 4;

/// Time limit for reading the clocks of the nodes.
const CLOCKS_WITHIN: Duration = Duration::from_secs(1);

pub(in crate::client) type LegResult = Result<Receipt, ClientError>;

/// The last id of a single order, and its result.
pub(crate) type Sent = (TransferId, LegResult);

/// A step of sending a single order that a front end can show to its user.
pub(crate) enum SendEvent {
    /// The order is about to be sent under this id.
    Sending(TransferId),
    /// The site has rejected the time in this id. The clocks of the nodes may explain why.
    IdRejected(TransferId, BTreeMap<NodeId, ClockLead>),
}

impl Client {
    /// Makes one attempt at a change of an account, at the site of `part` if the caller has named one.
    pub(super) fn try_change<'a>(
        &'a self,
        request: AccountRequest<'a>,
        part: Option<AccountId>,
        delivery: Delivery,
    ) -> BoxFuture<'a, LegResult> {
        let AccountRequest { id, account, reference, .. } = request;
        let change_to = |state| StateChange { id, reference, state, successor: None, delivery };

        match (request.state, request.successor) {
            _ if request.schedule.is_some() => Box::pin(self.send_schedule(request, part, delivery)),
            (_, Some(new)) => Box::pin(self.replace_account(account, part, new, change_to(AccountState::Frozen))),
            (Some(state), _) => self.change_state(account, part, change_to(state)),
            (None, _) => Box::pin(self.decide_change(request, delivery)),
        }
    }

    /// Makes one attempt at a leg that is an order of its own. Its receipt also reports the balances of its accounts.
    pub(super) async fn try_single_leg(&self, leg: &CheckedLeg, id: TransferId, delivery: Delivery) -> LegResult {
        let renewed = (id != leg.id).then(|| Box::new(leg.with_id(id)));
        let leg = renewed.as_deref().unwrap_or(leg);

        let tells_balance = !leg.details.is_hold(leg.amount) && leg.kind != LegKind::Record;
        let till = self.known_till();
        let tells_accounts = (till.is_some() || leg.manner.is_alone) && leg.kind != LegKind::Record;
        let mut results =
            self.send_legs(std::slice::from_ref(leg), Delivery { tells_balance, tells_accounts, ..delivery }).await;
        let mut result = results.pop().unwrap_or_else(|| Ok(missing_result(leg.id)));

        if let Ok(receipt) = &mut result {
            receipt.complete_accounts(till.as_ref());
        }
        result
    }

    /// Has each leg decided by its site. The results have the order of `legs`.
    pub(in crate::client) async fn send_legs(&self, legs: &[CheckedLeg], delivery: Delivery) -> Vec<LegResult> {
        let results = match legs {
            _ if delivery.intent != Intent::Pay => self.give_up(legs, delivery).await,
            _ if legs.iter().any(CheckedLeg::opens_payee) => self.open_and_send(legs, delivery).await,
            _ if legs.iter().any(CheckedLeg::is_void) => self.send_with_voids(legs, delivery).await,
            _ => self.dispatch(legs, delivery).await,
        };
        debug_assert_eq!(results.len(), legs.len(), "each leg has one result");
        results
    }

    /// Chooses the site of each leg, sends it there, and describes the results.
    pub(in crate::client) async fn dispatch(&self, legs: &[CheckedLeg], delivery: Delivery) -> Vec<LegResult> {
        let (at_sites, mut results) = match legs {
            [_, _, ..] if delivery.together => self.route_group(legs, delivery).await,
            _ if legs.iter().any(CheckedLeg::has_choice_of_site) => self.route_legs(legs, delivery).await,
            _ => return self.deliver(legs, delivery).await,
        };
        self.describe_approvals(&at_sites, &mut results, delivery.together).await;
        results
    }

    /// Like [`Client::dispatch`], at the sites that the legs name.
    pub(in crate::client) async fn deliver(&self, legs: &[CheckedLeg], delivery: Delivery) -> Vec<LegResult> {
        let mut results = self.decide_legs(legs, delivery).await;
        self.describe_approvals(legs, &mut results, delivery.together).await;
        results
    }

    /// Gets the decision about each leg from the site of its payers, or from the chain if the site has forgotten it.
    pub(in crate::client) async fn decide_legs(&self, legs: &[CheckedLeg], delivery: Delivery) -> Vec<LegResult> {
        if let [hold @ CheckedLeg { kind: LegKind::ReplaceHold(old), .. }] = legs {
            return vec![self.replace_hold(*old, hold, delivery).await];
        }
        if let [step @ CheckedLeg { kind: LegKind::Step, .. }] = legs {
            return vec![self.charge_step(step, delivery).await];
        }
        if legs.iter().any(|leg| self.may_need_search(leg)) {
            return self.decide_after_search(legs, delivery).await;
        }
        self.decide_as_listed(legs, delivery).await
    }

    /// Like [`Client::decide_legs`], for legs that are sent as they are.
    pub(super) async fn decide_as_listed(&self, legs: &[CheckedLeg], delivery: Delivery) -> Vec<LegResult> {
        // Requests for a node that has left the bank wait until its heir has taken over the accounts (R18).
        let has_left = |home: &NodeId| self.directory.serving_node(*home) != *home;
        let homes = legs.iter().map(|leg| leg.from.home());
        let group_home = if delivery.together { homes.max_by_key(has_left) } else { None };
        let requests: Vec<_> = legs.iter().map(|leg| LegRequest { leg, group_home }).collect();
        let mut results = self.orders(&requests, delivery).await;

        self.describe_passed_ends(legs, &mut results).await;
        let needs_chain = |(leg, result): (&CheckedLeg, &LegResult)| {
            result.as_ref().is_ok_and(|receipt| has_expired(receipt) || receipt.lacks_entries_of(leg))
        };
        if legs.iter().zip(&results).any(needs_chain) {
            self.resolve_legs(legs, &mut results, delivery).await;
        }
        results
    }

    /// Generates an id like [`Client::new_id_for`], whose 80 bits after the time are made from random ones by `bits`.
    pub(crate) fn new_id_with(&self, home: NodeId, bits: impl FnOnce(u128) -> u128) -> TransferId {
        let random = crate::client::locked(&self.entropy).wide();
        self.directory.clocks.generate_id(Some(home), bits(random))
    }

    /// Sends a request with `send` until its home accepts the id.
    ///
    /// If the home rejects the time in the id, the client reads the clocks of the nodes, and generates a new id. An id
    /// that the user has given is never replaced.
    pub(super) async fn with_valid_id<F: Future<Output = LegResult>>(
        &self,
        mut id: TransferId,
        is_given: bool,
        order: Action,
        delivery: Delivery,
        send: impl Fn(TransferId) -> F,
        report: &(dyn Fn(SendEvent) + Sync),
    ) -> Sent {
        let mut ids_used = 0;
        loop {
            report(SendEvent::Sending(id));
            let mut result = send(id).await;
            ids_used += 1;
            if !needs_new_id(&result, is_given, ids_used, delivery.left()) || self.attempt.is_out_of_time() {
                // A new end or refill is a transfer of 0.
                if let (Ok(receipt), Action::Transfer { amount, .. }) = (&mut result, order)
                    && receipt.is_approved()
                {
                    receipt.amount.get_or_insert(amount);
                }
                return (id, result);
            }

            let (renewed, clocks) = self.renew_id(id).await;
            debug!(rejected = %id, %renewed, "retrying with a new id");
            report(SendEvent::IdRejected(id, clocks));
            id = renewed;
        }
    }

    /// Reads the clocks of the nodes, and returns them with an id that replaces a rejected one.
    fn renew_id(&self, id: TransferId) -> BoxFuture<'_, (TransferId, BTreeMap<NodeId, ClockLead>)> {
        Box::pin(async move {
            let report = timeout(CLOCKS_WITHIN, self.status()).await;
            let clocks = report.map_or_else(|_| BTreeMap::new(), |report| report.unwrap_or_default().clocks);
            // By the clock of the home that rejected the id. For a payment out of a hold, that may be another site.
            // Only the time changes, because the other bits may have a meaning to the caller.
            (self.directory.clocks.generate_id(None, id.into()), clocks)
        })
    }
}

/// Returns true if a request is sent again under a new id, because its home has rejected the time in the last one. A home
/// that is only not ready is asked until the deadline.
fn needs_new_id(result: &LegResult, is_given: bool, ids_used: usize, left: Duration) -> bool {
    let is_rejected = matches!(result, Err(ClientError::NotReady(error)) if !error.has_code(FailureCode::Store));
    is_rejected && !left.is_zero() && !is_given && ids_used < IDS_MAX
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::client::paying::receipt::interrupted;
    use crate::client::{NodeError, Outcome, Refusal};
    use crate::ledger::Grounds;
    use crate::types::Height;

    #[test]
    fn an_id_is_renewed_only_if_nothing_can_be_executed_under_it() {
        let error = || NodeError::Silent { node: "A".parse().unwrap() }.into();
        let rejected = || Err(ClientError::NotReady(error()));
        for (result, is_given, ids_used, seconds_left, expected) in [
            (rejected(), false, 1, 5, true),
            (rejected(), false, IDS_MAX - 1, 5, true),
            (rejected(), false, IDS_MAX, 5, false),
            (rejected(), true, 1, 5, false),
            (rejected(), false, 1, 0, false),
            (Err(ClientError::Late(error())), false, 1, 5, false),
            (Err(ClientError::Conflict(7.into())), false, 1, 5, false),
            (Ok(interrupted(7.into())), false, 1, 5, false),
            (Ok(Outcome::Refused(Grounds::new(Refusal::AmountZero, Height(0))).into()), false, 1, 5, false),
        ] {
            let is_renewed = needs_new_id(&result, is_given, ids_used, Duration::from_secs(seconds_left));
            assert_eq!(is_renewed, expected, "{result:?}, given: {is_given}, {ids_used} used, {seconds_left} s left");
        }
    }
}
