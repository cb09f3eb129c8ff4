//! Asks for the state of a hold: open, ended by a payment, or ended without one (Q7). A failed search gives no state.

use std::time::Duration;

use futures_util::future::BoxFuture;

use crate::client::{CheckedLeg, Client, ClientError, Findings, HoldState, Payer, Receipt};
use crate::ledger::{Action, Found};
use crate::types::{AccountId, Amount, Height, NodeId, TransferId, sum};
use crate::wire::client::{CallBody, ReplyBody};

/// The time for each node to report the state of a hold.
const WITHIN: Duration = Duration::from_secs(2);

impl Client {
    /// Returns whether a hold that [`Client::find`] has found is open, charged or ended. Returns `None` if the entry is
    /// not a hold, or if no reachable node can tell.
    #[doc(hidden)]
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

    /// Asks the site of a hold for its state. If that fails, for example for lack of permission, it asks the voters.
    fn state_of_entries<'a>(&'a self, entries: Vec<&'a Found>, within: Duration) -> BoxFuture<'a, Option<HoldState>> {
        Box::pin(async move {
            let is_hold =
                |first: &&&Found| matches!(first.action(), Action::Hold { amount, .. } if amount > Amount::ZERO);
            let site = self.directory.serving_node(entries.first().filter(is_hold)?.from.home());
            let id = entries[0].id;
            let holders: Vec<_> = entries.iter().map(|entry| entry.from).collect();

            // Any other node knows an end that is settled.
            let others = self.directory.central_nodes().into_iter().filter(|node| *node != site);
            for node in [site].into_iter().chain(others) {
                if let Ok(state) = self.ask_for_state(node, id, &holders, within).await {
                    return state;
                }
            }
            None
        })
    }

    async fn ask_for_state(
        &self,
        node: NodeId,
        id: TransferId,
        holders: &[AccountId],
        within: Duration,
    ) -> Result<Option<HoldState>, ClientError> {
        let question = CallBody::TraceHold { id, in_chain: true, state: true };
        let ReplyBody::Traces { traces, .. } = self.ask_one(node, question, within).await? else {
            return Err(self.unexpected_response(node, "traces"));
        };
        let state_of = |part: &AccountId| traces.iter().find(|found| found.from == *part)?.hold_state;
        Ok(joint_state(holders.iter().map(state_of).collect()))
    }

    /// Adds what has become of a repeated hold, as far as any node can tell.
    pub(super) async fn add_hold_state(&self, leg: &CheckedLeg, receipt: &mut Receipt) {
        let Some(id) = receipt.id else { return };
        let mut holders: Vec<_> = receipt.parts.iter().map(|part| part.from).collect();
        if holders.is_empty() {
            holders.push(receipt.payer.unwrap_or(leg.from));
        }
        let part = holders[0];
        let site = self.directory.serving_node(part.home());

        // The site knows whether the hold is open, and its end, which a retry may have named differently. It is asked even
        // after a long search for the id, or no retry would ever get a state.
        if receipt.hold_state != Some(HoldState::Ended) && !self.attempt.is_unresponsive(site) {
            let client = if receipt.hold_state.is_none() { &self.without_deadline() } else { self };
            if let Ok(until_ms) = client.end_if_open(id, &holders, leg.to).await {
                let listed = if until_ms.is_some() { HoldState::Open } else { HoldState::Ended };
                receipt.may_be_charged = *receipt.hold_state.get_or_insert(listed) == HoldState::Ended;
                receipt.until_ms = until_ms;
            }
        }
        if receipt.hold_state == Some(HoldState::Open) {
            return;
        }

        // Only a search finds the charge. If the site cannot answer, another node may have the end in a block.
        let state = if !self.attempt.is_unresponsive(site)
            && let Ok(state) = self.ask_for_state(site, id, &holders, WITHIN).await
        {
            state
        } else {
            self.state_at_any_node(id, part).await
        };
        if state.is_some() {
            receipt.hold_state = state;
            receipt.may_be_charged = false;
        }
    }

    async fn state_at_any_node(&self, id: TransferId, part: AccountId) -> Option<HoldState> {
        let all = self.search_hold(None, id, Payer::Part(part), WITHIN).await.ok()?;
        self.state_of_whole_hold(&all, all.of(part)?, WITHIN).await
    }

    /// Asks the site of a hold for its end time. Returns `None` if it is no longer open for any of its `holders`.
    async fn end_if_open(
        &self,
        id: TransferId,
        holders: &[AccountId],
        payee: AccountId,
    ) -> Result<Option<u64>, ClientError> {
        for &part in holders {
            // Holds are listed by payer and id, so this page begins with the hold.
            let after = u128::from(id).checked_sub(1).map(|before| (part, before.into()));
            let site = self.directory.serving_node(part.home());
            let ask =
                |account| self.ask_one(site, CallBody::HoldPage { account, after, count: 1, seen: Height(0) }, WITHIN);

            // The client may read only one of the two accounts.
            let reply = match ask(part.whole()).await {
                Err(ClientError::Failed(_)) => ask(payee).await,
                reply => reply,
            };
            let ReplyBody::HoldPage { page, .. } = reply? else { return Err(self.unexpected_response(site, "holds")) };
            if let Some(hold) = page.holds.iter().find(|hold| hold.id == id && hold.from == part) {
                return Ok(Some(hold.until_ms));
            }
        }
        Ok(None)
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
