//! Finds out the state of a hold: open, ended by a payment, or ended without one.

use std::collections::BTreeSet;
use std::time::Duration;

use futures_util::future::{BoxFuture, join_all};

use crate::client::{CheckedLeg, Client, ClientError, Findings, Payer, Receipt};
use crate::ledger::{Action, Details, Found, Operation};
use crate::types::{AccountId, Amount, TransferId, sum};

/// The time for each node to report whether a hold is open, and which payment ended it.
const WITHIN: Duration = Duration::from_secs(2);

/// Maximum number of statement pages to search for the payment. A page has up to 1,000 entries.
const PAGES_MAX: usize = 10;

/// Maximum number of blocks to search for the payment.
const BLOCKS_MAX: usize = 100;

/// The state of a hold.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum HoldState {
    /// The money is held.
    Open,
    /// The payee was paid out of the hold. The rest of the money is free.
    Charged {
        /// The id of that payment.
        payment: TransferId,
        /// Its amount.
        amount: Amount,
    },
    /// The hold was released, or its time is over. Also if the payment out of it cannot be found: this client may not
    /// read the accounts, or they have had too many other payments since.
    Ended,
}

impl Client {
    /// Finds out the state of a hold that [`Client::find`] has found. `None` if it is not a hold, or if its home does
    /// not respond.
    pub async fn state_of_hold(&self, hold: &Found, within: Duration) -> Option<HoldState> {
        let Action::Hold { from, to, amount } = hold.action() else { return None };
        if amount == Amount::ZERO {
            return None;
        }
        let within = within.min(WITHIN);
        // The payee may read this list as well.
        let mut open = self.holds(from, within).await;
        if open.is_err() {
            open = self.holds(to, within).await;
        }
        let open = open.ok()?;
        let is_known_by_home = open.node == self.directory.serving_node(from.home());
        if open.told.iter().any(|open| (open.id, open.from) == (hold.id, from)) {
            return is_known_by_home.then_some(HoldState::Open);
        }
        if let Some(state) = self.unsettled_end(hold, within).await {
            return Some(state);
        }
        for account in [from, to] {
            if let Ok(payment) = self.payment_out_of(hold, account, within).await {
                return Some(payment.unwrap_or(HoldState::Ended));
            }
        }
        Some(HoldState::Ended)
    }

    /// Like [`Client::state_of_hold`], for all payers of the hold. It is open as long as the part of one of them is.
    pub(in crate::client) async fn state_of_whole_hold(
        &self,
        findings: &Findings,
        hold: &Found,
        within: Duration,
    ) -> Option<HoldState> {
        let mut states = Vec::new();
        for entry in findings.entries_with(hold).filter(|entry| !entry.only_names_payer()) {
            states.push(self.state_of_hold(entry, within));
        }
        let states: Vec<_> = join_all(states).await.into_iter().collect::<Option<_>>()?;
        states.into_iter().reduce(|one, other| match (one, other) {
            (HoldState::Charged { payment, amount }, HoldState::Charged { amount: more, .. }) => {
                HoldState::Charged { payment, amount: sum([amount, more]) }
            }
            (HoldState::Open, _) | (_, HoldState::Ended) => one,
            _ => other,
        })
    }

    /// Finds out what has become of a hold that is repeated, unless its site has said that it is open.
    pub(super) fn describe_end_of_hold<'a>(
        &'a self,
        leg: &'a CheckedLeg,
        receipt: &'a mut Receipt,
        within: Duration,
    ) -> BoxFuture<'a, ()> {
        Box::pin(async move {
            let may_have_ended = receipt.hold_state.map_or(receipt.was_paid_before(), |state| state != HoldState::Open);
            let Some(id) = receipt.id.filter(|_| may_have_ended) else { return };
            let part = receipt.payer.unwrap_or(leg.payment.from);
            let within = within.min(WITHIN);
            let Ok(all) = self.search_hold(Some(part.home()), id, Payer::Part(part), within).await else { return };
            if let Some(hold) = all.of(part) {
                receipt.hold_state = self.state_of_whole_hold(&all, hold, within).await.or(receipt.hold_state);
            }
        })
    }

    /// Finds the end of a hold in the log of its home.
    async fn unsettled_end(&self, hold: &Found, within: Duration) -> Option<HoldState> {
        let mut log = self.log(self.directory.serving_node(hold.from.home()), within);
        while let Ok(Some((entries, extras))) = log.next_with_extras().await {
            let mut entries = entries.iter().map(|entry| (entry.operation, extras.details(entry.seq)));
            let end = entries.find(|(operation, details)| {
                operation.account() == hold.from && details.is_some_and(|details| details.from_hold == Some(hold.id))
            });
            if let Some((operation, _)) = end {
                return Some(state_after(&operation));
            }
        }
        None
    }

    /// Finds the payment out of a hold. The statement of the payer or the payee has the blocks to look at.
    async fn payment_out_of(
        &self,
        hold: &Found,
        account: AccountId,
        within: Duration,
    ) -> Result<Option<HoldState>, ClientError> {
        let other = if account == hold.from { hold.to } else { hold.from };
        let since_ms = hold.time_ms.unwrap_or_else(|| hold.id.unix_ms());
        let mut pages = self.statement(account, since_ms..u64::MAX, within);
        let mut blocks = BTreeSet::new();
        for _ in 0..PAGES_MAX {
            let Some(page) = pages.next().await? else { break };
            let payments = page.told.entries.into_iter().filter(|entry| entry.other == Some(other));
            blocks.extend(payments.map(|payment| payment.height));
        }
        // Most holds are charged soon.
        for height in blocks.into_iter().take(BLOCKS_MAX) {
            let found = self.chain(None, height, Some(height), within).next().await?;
            for block in found.into_iter().flatten() {
                let ends_hold =
                    |details: Option<&Details>| details.is_some_and(|details| details.from_hold == Some(hold.id));
                let mut entries = block
                    .entries()
                    .filter(|(entry, _, details)| entry.operation.account() == hold.from && ends_hold(*details));
                if let Some((entry, ..)) = entries.next() {
                    return Ok(Some(state_after(&entry.operation)));
                }
            }
        }
        Ok(None)
    }
}

/// Returns the state of a hold that this operation has ended.
fn state_after(operation: &Operation) -> HoldState {
    match operation.action {
        Action::Transfer { amount, .. } => HoldState::Charged { payment: operation.id, amount },
        Action::Open { .. } | Action::Hold { .. } | Action::Set { .. } => HoldState::Ended,
    }
}
