//! The kinds of requests that a home decides, and their calls.

use crate::client::BalancingPayment;
use crate::ledger::extras::TOGETHER_MAX;
use crate::ledger::{AccountState, Details, Manner, Wait};
use crate::types::{AccountId, NodeId, TransferId};
use crate::wire::client::{
    BALANCES, CLIENT_PROTOCOL_VERSION, CallBody, DECIDES_ALONE, DESCRIBED_MAX, READS_EXTENDED, TRANSFERS_MAX, Transfer,
};

/// Settings for all requests of a call.
#[derive(Clone, Copy)]
pub(in crate::client) struct Terms {
    pub(super) wait: Wait,
    pub(super) within_ms: u64,
    /// The deadline by the clock of the home, if the home should enforce it.
    pub(super) until_ms: Option<u64>,
}

/// A request that a home decides.
pub(in crate::client) trait ClientOrder: Copy {
    /// Maximum number of requests in one call.
    const PER_CALL_MAX: usize;

    /// Version of the protocol that introduced the call.
    const VERSION: u32 = CLIENT_PROTOCOL_VERSION;

    /// True if all requests must be in the same call.
    const TOGETHER: bool = false;

    /// Advice for a home that does not support the call.
    const TOO_OLD: &'static str = "run a later version of paxbank there";

    fn id(&self) -> TransferId;

    /// Returns the home that decides the request.
    fn home(&self) -> NodeId;

    /// Returns true if an account of the request has an extended name (N2).
    fn is_extended(&self) -> bool;

    /// Returns the version of the protocol that this request needs, and advice for a home that does not support it.
    fn required_version(&self) -> (u32, &'static str) {
        match self.is_extended() {
            true => (READS_EXTENDED, "it does not support long names and colons; run a later version of paxbank there"),
            false => self.version_of_call(),
        }
    }

    /// Like [`ClientOrder::required_version`], whatever the names are.
    fn version_of_call(&self) -> (u32, &'static str) {
        (Self::VERSION, Self::TOO_OLD)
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
        self.1.home()
    }

    fn is_extended(&self) -> bool {
        self.1.is_extended() || self.2.is_extended()
    }

    fn ask(orders: &[Self], Terms { wait, within_ms, until_ms }: Terms) -> CallBody {
        let transfers = orders.to_vec();
        match until_ms {
            Some(until_ms) => CallBody::Pay { wait, within_ms, until_ms, transfers, details: Vec::new() },
            None => CallBody::Transfers { wait, within_ms, transfers },
        }
    }
}

/// A transfer with details.
#[derive(Clone, Copy)]
pub(in crate::client) struct DescribedTransfer<'a>(pub(in crate::client) Transfer, pub(in crate::client) &'a Details);

impl ClientOrder for DescribedTransfer<'_> {
    const PER_CALL_MAX: usize = DESCRIBED_MAX;
    const VERSION: u32 = 4;
    const TOO_OLD: &'static str =
        "it does not support references, notes and refunds; run a later version of paxbank there";

    fn version_of_call(&self) -> (u32, &'static str) {
        match self.1.has_terms() {
            true => (5, "it does not support holds; run a later version of paxbank there"),
            false => (Self::VERSION, Self::TOO_OLD),
        }
    }

    fn id(&self) -> TransferId {
        self.0.id()
    }

    fn home(&self) -> NodeId {
        self.0.home()
    }

    fn is_extended(&self) -> bool {
        self.0.is_extended()
    }

    fn ask(orders: &[Self], Terms { wait, within_ms, until_ms }: Terms) -> CallBody {
        let transfers = orders.iter().map(|Self(transfer, _)| *transfer).collect();
        let details = (0..).zip(orders).filter(|(_, Self(_, details))| !details.is_empty());
        let details = details.map(|(index, Self(_, details))| (index, Details::clone(details))).collect();
        CallBody::Pay { wait, within_ms, until_ms: until_ms.unwrap_or(u64::MAX), transfers, details }
    }
}

/// A payment of a group that is made as a whole, or not at all, and the home to which the whole group is sent.
#[derive(Clone, Copy)]
pub(in crate::client) struct Together<'a>(pub(in crate::client) DescribedTransfer<'a>, pub(in crate::client) NodeId);

impl ClientOrder for Together<'_> {
    const PER_CALL_MAX: usize = TOGETHER_MAX;
    const VERSION: u32 = 5;
    const TOO_OLD: &'static str = "it cannot make payments together; run a later version of paxbank there";
    const TOGETHER: bool = true;

    fn id(&self) -> TransferId {
        self.0.id()
    }

    fn home(&self) -> NodeId {
        self.1
    }

    fn is_extended(&self) -> bool {
        self.0.is_extended()
    }

    fn ask(orders: &[Self], terms: Terms) -> CallBody {
        let described: Vec<_> = orders.iter().map(|Self(described, _)| *described).collect();
        let mut ask = DescribedTransfer::ask(&described, terms);
        // A single payment is not a group. It may be left over from a group whose other payments have been answered.
        if let CallBody::Pay { details, transfers, .. } = &mut ask
            && transfers.len() > 1
        {
            let together = u32::try_from(transfers.len()).unwrap_or(u32::MAX);
            match details.first_mut().filter(|(index, _)| *index == 0) {
                Some((_, first)) => first.together = together,
                None => details.insert(0, (0, Details { together, ..Details::default() })),
            }
        }
        ask
    }
}

impl ClientOrder for &BalancingPayment {
    const PER_CALL_MAX: usize = 1;
    const VERSION: u32 = 6;
    const TOO_OLD: &'static str = "it cannot pay up to a price; run a later version of paxbank there";

    fn version_of_call(&self) -> (u32, &'static str) {
        match (self.is_simple(), self.manner) {
            (true, Manner { pays_part: true, is_alone: false }) => (Self::VERSION, Self::TOO_OLD),
            (true, Manner { is_alone: true, .. }) => {
                (DECIDES_ALONE, "it cannot decide alone; run a later version of paxbank there")
            }
            _ => (BALANCES, "it cannot choose the payers or the price; run a later version of paxbank there"),
        }
    }

    fn id(&self) -> TransferId {
        self.payment.id
    }

    fn home(&self) -> NodeId {
        self.payment.from.home()
    }

    fn is_extended(&self) -> bool {
        self.transfers().any(|transfer| transfer.is_extended())
    }

    fn ask(orders: &[Self], Terms { wait, within_ms, until_ms }: Terms) -> CallBody {
        let (order, until_ms) = (orders[0], until_ms.unwrap_or(u64::MAX));
        let (transfers, details): (Vec<_>, _) = (order.transfers().collect(), order.payment.details.clone());
        let (price, Manner { pays_part: up_to, is_alone: alone }) = (order.price, order.manner);
        match (order.is_simple(), transfers[0]) {
            (true, transfer) if alone => CallBody::PayAlone { within_ms, until_ms, transfer, details, up_to },
            (true, transfer) if up_to => CallBody::PayUpTo { within_ms, until_ms, transfer, details },
            _ => CallBody::PayBalancing { wait, within_ms, until_ms, transfers, details, price, up_to, alone },
        }
    }
}

/// A change of an account's state: frozen, closed, or open.
#[derive(Clone, Copy)]
pub(in crate::client) struct NewState(
    pub(in crate::client) TransferId,
    pub(in crate::client) AccountId,
    pub(in crate::client) AccountState,
);

impl ClientOrder for NewState {
    const PER_CALL_MAX: usize = 1;
    const VERSION: u32 = 5;
    const TOO_OLD: &'static str = "it does not support frozen accounts; run a later version of paxbank there";

    fn id(&self) -> TransferId {
        self.0
    }

    fn home(&self) -> NodeId {
        self.1.home()
    }

    fn is_extended(&self) -> bool {
        self.1.is_extended()
    }

    fn ask(orders: &[Self], Terms { wait, within_ms, .. }: Terms) -> CallBody {
        let Self(id, account, state) = orders[0];
        CallBody::Set { id, account, state, wait, within_ms }
    }
}

/// An account to open.
#[derive(Clone, Copy)]
pub(in crate::client) struct NewAccount(pub(in crate::client) TransferId, pub(in crate::client) AccountId);

impl ClientOrder for NewAccount {
    const PER_CALL_MAX: usize = 1;

    fn id(&self) -> TransferId {
        self.0
    }

    fn home(&self) -> NodeId {
        self.1.home()
    }

    fn is_extended(&self) -> bool {
        self.1.is_extended()
    }

    fn ask(orders: &[Self], Terms { wait, within_ms, .. }: Terms) -> CallBody {
        let Self(id, account) = orders[0];
        CallBody::Open { id, account, wait, within_ms }
    }
}

/// The cancellation of an id for an account.
#[derive(Clone, Copy)]
pub(in crate::client) struct Cancelling(pub(in crate::client) TransferId, pub(in crate::client) AccountId);

impl ClientOrder for Cancelling {
    const PER_CALL_MAX: usize = 1;
    const VERSION: u32 = 3;
    const TOO_OLD: &'static str = "it does not support cancelling; run a later version of paxbank there";

    fn id(&self) -> TransferId {
        self.0
    }

    fn home(&self) -> NodeId {
        self.1.home()
    }

    fn is_extended(&self) -> bool {
        self.1.is_extended()
    }

    fn ask(orders: &[Self], _: Terms) -> CallBody {
        let Self(id, account) = orders[0];
        CallBody::Cancel { id, account }
    }
}
