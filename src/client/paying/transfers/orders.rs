//! The kinds of requests that a home decides, and the call that carries each kind.
//!
//! A home of an older release speaks an older *version* of the client protocol, and lacks the later calls. So each
//! request names the lowest version that it needs, with the advice for a home that is too old. A *leg* is one payment,
//! hold, charge, release or refund.
//!
//! | version | constants | a home takes |
//! |---|---|---|
//! | 4 | `TAKES_DETAILS` | references, notes and refunds |
//! | 5 | `TAKES_HOLDS` | holds, groups, and states of accounts |
//! | 6 | `PAYS_UP_TO` | a payment up to a price |
//! | 7 | `DECIDES_ALONE`, `BALANCES`, `READS_EXTENDED` | a payment that it decides alone; several payers; long names |
//! | 8 | `ORDERS` | legs with any options in one call; a reference with any request |
//! | 9 | `SCHEDULES` | ends and refills |
//! | 12 | `CARD_SALES`, `KEEPS_METADATA` | the resale of a card; metadata |
//!
//! A leg is *simple* if it has one payer and a fixed price, and *ordinary* if it has no other option either.

use std::borrow::Cow;

use crate::client::paying::checked_leg::CheckedLeg;
use crate::ledger::card_sale::SaleKind;
use crate::ledger::{AccountState, Details, LEVEL_WITH_KEYS, Manner, ReferenceKind, Schedule, Wait};
use crate::types::{AccountId, NodeId, TransferId};
use crate::wire::client::{
    BALANCES, CLIENT_PROTOCOL_VERSION, CallBody, CallLeg, DECIDES_ALONE, DESCRIBED_MAX, ORDERS, READS_EXTENDED,
    TRANSFERS_MAX, Transfer,
};
use crate::wire::version::{CARD_SALES, KEEPS_METADATA, RECEIPTS, SCHEDULES, SETS_NEXT_REFILL};

/// Lowest version with which a home takes references, notes and refunds.
const TAKES_DETAILS: u32 = 4;

/// Lowest version with which a home takes holds, groups of payments, and states of accounts.
const TAKES_HOLDS: u32 = 5;

/// Lowest version with which a home pays up to a price.
const PAYS_UP_TO: u32 = 6;

/// Advice for a home that is too old for metadata.
pub(in crate::client) const NO_METADATA: &str = "it cannot store metadata. Upgrade paxbank on that node";

/// Settings for all requests of a call.
#[derive(Clone, Copy)]
pub(in crate::client) struct Terms {
    pub(super) wait: Wait,
    pub(super) within_ms: u64,
    /// The deadline by the clock of the home, if the home should enforce it.
    pub(super) until_ms: Option<u64>,
    /// The version of the protocol that the home speaks.
    pub(super) version: u32,
    /// True if the home has approved the requests, and they are repeated to wait for their block.
    pub(super) are_approved: bool,
}

/// A request that a home decides.
pub(in crate::client) trait ClientOrder: Copy {
    /// Maximum number of requests in one call.
    const PER_CALL_MAX: usize;

    /// Version of the protocol that introduced the call.
    const VERSION: u32 = CLIENT_PROTOCOL_VERSION;

    /// Advice for a home that does not support the call.
    const TOO_OLD: &'static str = "upgrade paxbank on that node";

    fn id(&self) -> TransferId;

    /// Returns the home that decides the request.
    fn home(&self) -> NodeId;

    /// Returns true if an account of the request has an extended name (N2).
    fn is_extended(&self) -> bool;

    /// Returns the version of the protocol that this request needs, and advice for a home that does not support it.
    fn required_version(&self) -> (u32, &'static str) {
        match self.is_extended() && self.version_of_call().0 <= READS_EXTENDED {
            true => (READS_EXTENDED, "it does not support long names and colons. Upgrade paxbank on that node"),
            false => self.version_of_call(),
        }
    }

    /// Like [`ClientOrder::required_version`], whatever the names are.
    fn version_of_call(&self) -> (u32, &'static str) {
        (Self::VERSION, Self::TOO_OLD)
    }

    /// Returns true if all requests must be in the same call.
    fn is_together(&self) -> bool {
        false
    }

    /// Returns how many of the next requests fit into one call to a home with this version.
    fn call_len(_orders: impl Iterator<Item = Self>, _version: u32) -> usize {
        Self::PER_CALL_MAX
    }

    /// Returns the call for these requests. There must be at least one.
    fn ask(orders: &[Self], terms: Terms) -> CallBody;
}

impl ClientOrder for Transfer {
    const PER_CALL_MAX: usize = TRANSFERS_MAX;

    fn id(&self) -> TransferId {
        self.0
    }

    fn home(&self) -> NodeId {
        let Self(_, from, ..) = self;
        from.home()
    }

    fn is_extended(&self) -> bool {
        let Self(_, from, to, _) = self;
        from.is_extended() || to.is_extended()
    }

    fn ask(orders: &[Self], Terms { wait, within_ms, until_ms, .. }: Terms) -> CallBody {
        let transfers = orders.to_vec();
        match until_ms {
            Some(until_ms) => CallBody::Pay { wait, within_ms, until_ms, transfers, details: Vec::new() },
            None => CallBody::Transfers { wait, within_ms, transfers },
        }
    }
}

/// A leg, with the terms of its order.
#[derive(Clone, Copy)]
pub(in crate::client) struct LegRequest<'a> {
    pub(in crate::client) leg: &'a CheckedLeg,
    /// The home to which the whole order is sent, if it is a group.
    pub(in crate::client) group_home: Option<NodeId>,
    pub(in crate::client) tells_balance: bool,
    pub(in crate::client) tells_accounts: bool,
}

impl LegRequest<'_> {
    /// Returns the version that an ordinary leg needs for its group or its details.
    fn version_of_ordinary(&self, details: &Details) -> (u32, &'static str) {
        if self.is_together() {
            (TAKES_HOLDS, "it cannot make payments together. Upgrade paxbank on that node")
        } else if details.has_terms() {
            (TAKES_HOLDS, "it does not support holds. Upgrade paxbank on that node")
        } else if !details.is_empty() {
            (TAKES_DETAILS, "it does not support references, notes and refunds. Upgrade paxbank on that node")
        } else {
            (Self::VERSION, Self::TOO_OLD)
        }
    }

    /// Returns the version that any other leg needs. Older homes take its options only for a single payment.
    fn version_of_options(&self, details: &Details) -> (u32, &'static str) {
        let leg = self.leg;
        let is_refund_up_to = leg.manner.pays_part && leg.is_refund();
        if self.is_together() || details.has_terms() || is_refund_up_to {
            (ORDERS, "it does not support these options together. Upgrade paxbank on that node")
        } else if leg.is_simple() && leg.manner == Manner::UP_TO {
            (PAYS_UP_TO, "it cannot pay up to a price. Upgrade paxbank on that node")
        } else if leg.is_simple() && leg.manner.is_alone {
            (DECIDES_ALONE, "it does not support local approval (`alone`). Upgrade paxbank on that node")
        } else {
            (BALANCES, "it cannot choose the payers or the price. Upgrade paxbank on that node")
        }
    }
}

impl ClientOrder for LegRequest<'_> {
    const PER_CALL_MAX: usize = TRANSFERS_MAX;

    fn version_of_call(&self) -> (u32, &'static str) {
        let leg = self.leg;
        if !leg.payment.details.metadata.is_empty() {
            return (KEEPS_METADATA, NO_METADATA);
        }
        if leg.sale() == Some(SaleKind::Resale) {
            return (CARD_SALES, "it cannot sell a card again. Upgrade paxbank on that node");
        }
        if leg.payment.details.reference_kind == ReferenceKind::Hold {
            return (ORDERS, "it does not support references of holds. Upgrade paxbank on that node");
        }
        let details = &*details_for(CLIENT_PROTOCOL_VERSION, &leg.payment.details);
        if leg.is_ordinary() { self.version_of_ordinary(details) } else { self.version_of_options(details) }
    }

    fn id(&self) -> TransferId {
        self.leg.id()
    }

    fn home(&self) -> NodeId {
        self.group_home.unwrap_or(self.leg.payment.from.home())
    }

    fn is_extended(&self) -> bool {
        self.leg.transfers().any(|transfer| transfer.is_extended())
    }

    fn is_together(&self) -> bool {
        self.group_home.is_some()
    }

    fn call_len(orders: impl Iterator<Item = Self>, version: u32) -> usize {
        let mut transfers = 0;
        // A call has room for more transfers if none of them has details.
        let mut are_bare = true;
        let fits = |Self { leg, .. }: &Self| {
            transfers += 1 + leg.others.len();
            are_bare &= leg.is_ordinary() && leg.sale().is_none() && leg.payment.details.is_empty();
            let transfers_max = if are_bare { TRANSFERS_MAX } else { DESCRIBED_MAX };
            transfers <= transfers_max && (version >= ORDERS || leg.is_ordinary())
        };
        // An older home takes any other leg in a call of its own.
        orders.take_while(fits).count().max(1)
    }

    fn ask(orders: &[Self], terms: Terms) -> CallBody {
        let Terms { wait, within_ms, version, .. } = terms;
        // A single leg is not a group. It may be left over from a group whose other legs have been answered.
        let together = orders[0].is_together() && orders.len() > 1;
        let balance = orders[0].tells_balance && version >= ORDERS;
        let accounts = orders[0].tells_accounts && version >= RECEIPTS;
        // An older home sells no card again, so the order that has opened a card needs no condition there.
        let sale = |order: &Self| if version >= CARD_SALES { order.leg.sale() } else { None };
        if !balance && !accounts && orders.iter().all(|order| order.leg.is_ordinary() && sale(order).is_none()) {
            return call_of_ordinary_legs(orders, together, terms);
        }
        if version < ORDERS {
            // `call_len` has given this leg a call of its own.
            return call_of_older_home(orders[0].leg, terms);
        }
        let until_ms = terms.until_ms.unwrap_or(u64::MAX);
        let legs = orders.iter().map(|order| CallLeg { accounts, sale: sale(order), ..order.leg.for_call() }).collect();
        CallBody::Order { wait, within_ms, until_ms, legs, together, balance }
    }
}

/// Returns the call for ordinary legs: their transfers, and the details of those that have any.
fn call_of_ordinary_legs(orders: &[LegRequest<'_>], together: bool, terms: Terms) -> CallBody {
    let Terms { wait, within_ms, version, .. } = terms;
    let mut transfers = Vec::with_capacity(orders.len());
    let mut details = Vec::new();
    for (index, LegRequest { leg, .. }) in (0..).zip(orders) {
        transfers.extend(leg.transfers());
        // The details of the first leg carry the size of a group, so they stay even if they are empty.
        if (together && index == 0) || !leg.payment.details.is_empty() {
            details.reserve_exact(orders.len() - index as usize);
            details.push((index, leg.payment.details.clone()));
        }
    }
    if version < ORDERS {
        for (_, one) in &mut details {
            *one = details_for(version, one).into_owned();
        }
        details.retain(|(index, one)| (together && *index == 0) || !one.is_empty());
    }
    let Some((_, first)) = details.first_mut() else { return Transfer::ask(&transfers, terms) };
    if together {
        first.together = u32::try_from(transfers.len()).unwrap_or(u32::MAX);
    }
    CallBody::Pay { wait, within_ms, until_ms: terms.until_ms.unwrap_or(u64::MAX), transfers, details }
}

/// Returns the details without the keys that a home of this version does not know (K5).
fn details_for(version: u32, details: &Details) -> Cow<'_, Details> {
    let mut details = Cow::Borrowed(details);
    if version < ORDERS && details.level() >= LEVEL_WITH_KEYS {
        details.to_mut().leave_out_above(LEVEL_WITH_KEYS - 1);
    }
    details
}

/// Returns the call for a leg to a home that lacks [`CallBody::Order`]. Such a home reports amounts only with an answer that
/// does not wait for a block.
fn call_of_older_home(leg: &CheckedLeg, Terms { wait, within_ms, until_ms, version, are_approved }: Terms) -> CallBody {
    let CallLeg { transfers, price, up_to, alone, .. } = leg.for_call();
    let details = details_for(version, &leg.payment.details).into_owned();
    let until_ms = until_ms.unwrap_or(u64::MAX);
    if version < BALANCES {
        return CallBody::PayUpTo { within_ms, until_ms, transfer: transfers[0], details };
    }
    let wait = if are_approved { wait } else { Wait::Local };
    CallBody::PayBalancing { wait, within_ms, until_ms, transfers, details, price, up_to, alone }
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
}

impl<'a> AccountRequest<'a> {
    pub(crate) fn opening(id: TransferId, account: AccountId, reference: Option<&'a str>) -> Self {
        Self { id, account, opens: true, state: None, schedule: None, reference, successor: None }
    }
}

impl ClientOrder for AccountRequest<'_> {
    const PER_CALL_MAX: usize = 1;

    fn version_of_call(&self) -> (u32, &'static str) {
        if self.schedule.and_then(Schedule::refill).is_some_and(|refill| refill.wanted_next_ms.is_some()) {
            (SETS_NEXT_REFILL, "it cannot set the next time of a refill. Upgrade paxbank on that node")
        } else if self.schedule.is_some() {
            (SCHEDULES, "it does not support expiry dates and refills. Upgrade paxbank on that node")
        } else if self.successor.is_some() {
            (ORDERS, "it cannot replace accounts. Upgrade paxbank on that node")
        } else if self.state.is_some() {
            (TAKES_HOLDS, "it does not support frozen accounts. Upgrade paxbank on that node")
        } else {
            (Self::VERSION, Self::TOO_OLD)
        }
    }

    fn id(&self) -> TransferId {
        self.id
    }

    fn home(&self) -> NodeId {
        self.account.home()
    }

    fn is_extended(&self) -> bool {
        self.account.is_extended()
    }

    fn ask(orders: &[Self], Terms { wait, within_ms, version, .. }: Terms) -> CallBody {
        let Self { id, account, opens, state, schedule, reference, successor } = orders[0];
        if let Some(schedule) = schedule.cloned() {
            let reference = reference.unwrap_or_default().into();
            return CallBody::Schedule { id, account, schedule, opens, reference, wait, within_ms };
        }
        // An older home gets the request without its reference (K5).
        let reference = if version >= ORDERS { reference } else { None };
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
    const PER_CALL_MAX: usize = 1;
    const VERSION: u32 = 3;
    const TOO_OLD: &'static str = "it does not support cancelling. Upgrade paxbank on that node";

    fn id(&self) -> TransferId {
        self.id
    }

    fn home(&self) -> NodeId {
        self.account.home()
    }

    fn is_extended(&self) -> bool {
        self.account.is_extended()
    }

    fn ask(orders: &[Self], _: Terms) -> CallBody {
        let Self { id, account } = orders[0];
        CallBody::Cancel { id, account }
    }
}
