//! The kinds of requests that a home decides, and the call that carries each kind.
//!
//! A *leg* is one payment, hold, charge, release or refund. It is *ordinary* if it has one payer, a fixed price and no
//! other option.

use std::sync::Arc;

use crate::client::paying::checked_leg::CheckedLeg;
use crate::client::paying::delivery::Delivery;
use crate::ledger::{AccountState, Schedule};
use crate::types::{AccountId, NodeId, TransferId};
use crate::wire::client::{CallBody, CallLeg, DESCRIBED_MAX, TRANSFERS_MAX, Transfer};
use crate::wire::shortcut::KeyQuestions;

/// Settings for all requests of a call.
#[derive(Clone, Copy)]
pub(in crate::client) struct Terms {
    pub(super) delivery: Delivery,
    pub(super) within_ms: u64,
    /// The deadline by the clock of the home, if the home should enforce it.
    pub(super) until_ms: Option<u64>,
}

/// A request that a home decides.
pub(in crate::client) trait ClientOrder: Copy {
    fn id(&self) -> TransferId;

    /// Returns the home that decides the request.
    fn home(&self) -> NodeId;

    /// Returns true if all requests must be in the same call.
    fn is_together(&self) -> bool {
        false
    }

    /// Returns the id and the payee of the hold that the request ends, if that may have further payers (Q9).
    fn partly_listed_hold(&self) -> Option<(TransferId, AccountId)> {
        None
    }

    fn key_questions(&self) -> Option<Arc<KeyQuestions>> {
        None
    }

    fn followed_by(&self) -> Option<Arc<[CallLeg]>> {
        None
    }

    /// Returns how many of the next requests fit into one call.
    fn call_len(_orders: impl Iterator<Item = Self>) -> usize {
        1
    }

    /// Returns the call for these requests. There must be at least one.
    fn ask(orders: &[Self], terms: Terms) -> CallBody;
}

impl ClientOrder for Transfer {
    fn call_len(_orders: impl Iterator<Item = Self>) -> usize {
        TRANSFERS_MAX
    }

    fn id(&self) -> TransferId {
        self.0
    }

    fn home(&self) -> NodeId {
        let Self(_, from, ..) = self;
        from.home()
    }

    fn ask(orders: &[Self], Terms { delivery: Delivery { wait, .. }, within_ms, until_ms }: Terms) -> CallBody {
        let transfers = orders.to_vec();
        match until_ms {
            Some(until_ms) => CallBody::Pay { wait, within_ms, until_ms, transfers, details: Vec::new() },
            None => CallBody::Transfers { wait, within_ms, transfers },
        }
    }
}

/// A leg on its way to its site.
#[derive(Clone, Copy)]
pub(in crate::client) struct LegRequest<'a> {
    pub(in crate::client) leg: &'a CheckedLeg,
    /// The home to which the whole order is sent, if it is a group.
    pub(in crate::client) group_home: Option<NodeId>,
}

impl ClientOrder for LegRequest<'_> {
    fn id(&self) -> TransferId {
        self.leg.id
    }

    fn home(&self) -> NodeId {
        self.group_home.unwrap_or(self.leg.from.home())
    }

    fn is_together(&self) -> bool {
        self.group_home.is_some()
    }

    fn partly_listed_hold(&self) -> Option<(TransferId, AccountId)> {
        Some((self.leg.partly_listed_hold()?, self.leg.to))
    }

    fn key_questions(&self) -> Option<Arc<KeyQuestions>> {
        self.leg.key_questions.clone()
    }

    fn call_len(orders: impl Iterator<Item = Self>) -> usize {
        let mut transfers = 0;
        // A call has room for more transfers if none of them has details.
        let mut are_bare = true;
        let fits = |Self { leg, .. }: &Self| {
            transfers += 1 + leg.others.len();
            are_bare &= leg.is_ordinary() && leg.sale().is_none() && leg.details.is_empty();
            let transfers_max = if are_bare { TRANSFERS_MAX } else { DESCRIBED_MAX };
            transfers <= transfers_max
        };
        orders.take_while(fits).count().max(1)
    }

    fn ask(orders: &[Self], terms: Terms) -> CallBody {
        let Delivery { wait, tells_balance: balance, tells_accounts: accounts, .. } = terms.delivery;
        // A single leg is not a group. It may be left over from a group whose other legs have been answered.
        let together = orders[0].is_together() && orders.len() > 1;
        let has_no_option =
            |Self { leg, .. }: &Self| leg.is_ordinary() && leg.sale().is_none() && !leg.repeats_as_void();
        if !balance && !accounts && orders.iter().all(has_no_option) {
            return call_of_ordinary_legs(orders, together, terms);
        }
        let until_ms = terms.until_ms.unwrap_or(u64::MAX);
        let legs =
            orders.iter().map(|order| CallLeg { accounts, sale: order.leg.sale(), ..order.leg.for_call() }).collect();
        CallBody::Order { wait, within_ms: terms.within_ms, until_ms, legs, together, balance }
    }
}

/// Returns the call for ordinary legs: their transfers, and the details of those that have any.
fn call_of_ordinary_legs(orders: &[LegRequest<'_>], together: bool, terms: Terms) -> CallBody {
    let Terms { delivery: Delivery { wait, .. }, within_ms, .. } = terms;
    let mut transfers = Vec::with_capacity(orders.len());
    let mut details = Vec::new();
    for (index, LegRequest { leg, .. }) in (0..).zip(orders) {
        transfers.extend(leg.transfers());
        // The details of the first leg carry the size of a group, so they stay even if they are empty.
        if (together && index == 0) || !leg.details.is_empty() {
            details.reserve_exact(orders.len() - index as usize);
            details.push((index, leg.details.clone()));
        }
    }
    let Some((_, first)) = details.first_mut() else { return Transfer::ask(&transfers, terms) };
    if together {
        first.together = u32::try_from(transfers.len()).unwrap_or(u32::MAX);
    }
    CallBody::Pay { wait, within_ms, until_ms: terms.until_ms.unwrap_or(u64::MAX), transfers, details }
}

/// The opening of an account, or a change of its state, end or refill.
#[derive(Clone, Copy)]
pub(crate) struct AccountRequest<'a> {
    pub(crate) id: TransferId,
    pub(crate) account: AccountId,
    pub(crate) opens: bool,
    pub(crate) state: Option<AccountState>,
    pub(crate) schedule: Option<&'a Schedule>,
    pub(crate) reference: Option<&'a str>,
    pub(crate) successor: Option<AccountId>,
    /// The legs that will pay the account which this request opens.
    pub(crate) followed_by: Option<&'a [CallLeg]>,
}

impl<'a> AccountRequest<'a> {
    pub(crate) fn opening(id: TransferId, account: AccountId, reference: Option<&'a str>) -> Self {
        Self { id, account, opens: true, state: None, schedule: None, reference, successor: None, followed_by: None }
    }
}

impl ClientOrder for AccountRequest<'_> {
    fn id(&self) -> TransferId {
        self.id
    }

    fn home(&self) -> NodeId {
        self.account.home()
    }

    fn followed_by(&self) -> Option<Arc<[CallLeg]>> {
        self.followed_by.map(Arc::from)
    }

    fn ask(orders: &[Self], Terms { delivery: Delivery { wait, .. }, within_ms, .. }: Terms) -> CallBody {
        let Self { id, account, opens, state, schedule, reference, successor, .. } = orders[0];
        if let Some(schedule) = schedule.cloned() {
            let reference = reference.unwrap_or_default().into();
            return CallBody::Schedule { id, account, schedule, opens, reference, wait, within_ms };
        }
        if reference.is_some() || successor.is_some() {
            // An empty reference stands for none.
            let reference = reference.unwrap_or_default().into();
            return CallBody::Account { id, account, state, reference, successor, wait, within_ms };
        }
        match state {
            Some(state) => CallBody::Set { id, account, state, wait, within_ms },
            None => CallBody::Open { id, account, wait, within_ms },
        }
    }
}

/// The cancellation of an id for an account.
#[derive(Clone, Copy)]
pub(in crate::client) struct Cancelling {
    pub(in crate::client) id: TransferId,
    pub(in crate::client) account: AccountId,
}

impl ClientOrder for Cancelling {
    fn id(&self) -> TransferId {
        self.id
    }

    fn home(&self) -> NodeId {
        self.account.home()
    }

    fn ask(orders: &[Self], _: Terms) -> CallBody {
        let Self { id, account } = orders[0];
        CallBody::Cancel { id, account }
    }
}
