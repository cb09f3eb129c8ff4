//! Asks for the state of a hold: open, ended by a payment, or ended without one (Q7). A failed search gives no state.

use std::time::Duration;

use futures_util::future::BoxFuture;

use crate::client::reading::asking::is_too_old;
use crate::client::{CheckedLeg, Client, ClientError, Findings, HoldState, Payer, Receipt};
use crate::ledger::{Action, Found};
use crate::types::{Amount, NodeId, sum};
use crate::wire::client::{CallBody, ReplyBody};

/// The time for each node to report the state of a hold.
const WITHIN: Duration = Duration::from_secs(2);

impl Client {
    /// Returns whether a hold that [`Client::find`] has found is open, charged or ended. Returns `None` if the entry is
    /// not a hold, or if no reachable node can tell.
    pub async fn state_of_hold(&self, hold: &Found, within: Duration) -> Option<HoldState> {
        self.state_of_entries(vec![hold], within.min(WITHIN)).await
    }

    /// Like [`Client::state_of_hold`], for all payers of the hold.
    pub(crate) async fn state_of_whole_hold(
        &self,
        findings: &Findings,
        hold: &Found,
        within: Duration,
    ) -> Option<HoldState> {
        let entries = findings.entries_with(hold).filter(|entry| !entry.only_names_payer()).collect();
        let state = self.state_of_entries(entries, within.min(WITHIN)).await;
        // A payer that the client may not read may have been charged.
        state.filter(|state| *state != HoldState::Ended || !hold.has_hidden_payers)
    }

    fn state_of_entries<'a>(&'a self, entries: Vec<&'a Found>, within: Duration) -> BoxFuture<'a, Option<HoldState>> {
        Box::pin(async move {
            let is_hold =
                |first: &&&Found| matches!(first.action(), Action::Hold { amount, .. } if amount > Amount::ZERO);
            let site = self.directory.serving_node(entries.first().filter(is_hold)?.from.home());

            match self.ask_for_state(site, &entries, within).await {
                Ok(state) => return state,
                Err(error) if is_too_old(&error) => {
                    let mut states = Vec::new();
                    for entry in &entries {
                        states.push(self.scan_for_state(entry, within).await);
                    }
                    if let Some(state) = joint_state(states) {
                        return Some(state);
                    }
                }
                Err(_) => {}
            }

            // Any other node knows an end that is settled.
            for node in self.directory.central_nodes().into_iter().filter(|node| *node != site) {
                if let Ok(state) = self.ask_for_state(node, &entries, within).await {
                    return state;
                }
            }
            None
        })
    }

    async fn ask_for_state(
        &self,
        node: NodeId,
        entries: &[&Found],
        within: Duration,
    ) -> Result<Option<HoldState>, ClientError> {
        let question = CallBody::TraceHold { id: entries[0].id, in_chain: true, state: true };
        let ReplyBody::Traces { traces, .. } = self.ask_one(node, question, within).await? else {
            return Err(self.unexpected_response(node, "traces"));
        };
        let state_of = |entry: &&Found| traces.iter().find(|found| found.from == entry.from)?.hold_state;
        Ok(joint_state(entries.iter().map(state_of).collect()))
    }

    /// Finds out what has become of a hold that is repeated, unless its site has said that it is open.
    pub(super) fn describe_end_of_hold<'a>(
        &'a self,
        leg: &'a CheckedLeg,
        receipt: &'a mut Receipt,
    ) -> BoxFuture<'a, ()> {
        Box::pin(async move {
            let may_have_ended = receipt.hold_state.map_or(receipt.was_paid_before(), |state| state != HoldState::Open);
            let Some(id) = receipt.id.filter(|_| may_have_ended) else { return };
            let part = receipt.payer.unwrap_or(leg.payment.from);
            if let Ok(all) = self.search_hold(Some(part.home()), id, Payer::Part(part), WITHIN).await
                && let Some(hold) = all.of(part)
                && let Some(state) = self.state_of_whole_hold(&all, hold, WITHIN).await
            {
                receipt.hold_state = Some(state);
                receipt.may_be_charged = false;
            }
        })
    }
}

/// Returns the state of a hold from those of all its payers. It is open as long as the part of one of them is.
fn joint_state(states: Vec<Option<HoldState>>) -> Option<HoldState> {
    states.into_iter().collect::<Option<Vec<_>>>()?.into_iter().reduce(|one, other| match (one, other) {
        (HoldState::Charged { payment, amount }, HoldState::Charged { amount: more, .. }) => {
            HoldState::Charged { payment, amount: sum([amount, more]) }
        }
        (HoldState::Open, _) | (_, HoldState::Ended) => one,
        _ => other,
    })
}
