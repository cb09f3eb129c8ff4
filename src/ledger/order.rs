//! Orders: the one form in which the requests of a client's call reach the ledger.

use super::cause::Deadline;
use super::entry::{AccountState, EXPIRY_ID};
use super::extras::TOGETHER_MAX;
use super::home::{Described, Home, HomeAction, UpTo};
use super::request::{Opening, Request, Ticket, Wait};
use super::split::Price;
use crate::ledger::effect::Effect;
use crate::types::{AccountId, AccountList, PAYERS_MAX, TransferId};

/// Maximum duration of a hold: 400 days, in milliseconds.
const HELD_MAX_MS: u64 = 400 * 24 * 3_600 * 1_000;

/// The requests of one call. Each of them gets one answer.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Order {
    /// Makes transfers without details, which are nearly all requests. Those that are not decided by the deadline are
    /// refused for good.
    Transfers(Vec<Request>, Deadline),
    /// Makes payments with details, holds, or groups of payments.
    Payments(Vec<Described>),
    /// Makes a payment whose amounts the home chooses, or decides a payment without sites that cannot be reached.
    UpTo(Box<UpTo>),
    /// Opens an account.
    Open(Opening),
    /// Freezes, closes or reopens an account.
    Set {
        /// The client's id, the same in all retries.
        id: TransferId,
        /// The account.
        account: AccountId,
        /// The new state.
        state: AccountState,
        /// The event that the client waits for.
        wait: Wait,
    },
    /// Cancels an id. The answer says if the request with this id was approved; if not, it never will be.
    Cancel {
        /// The id to cancel.
        id: TransferId,
        /// The account that the id was used with: the debit account, or the account to open.
        account: AccountId,
    },
}

/// The reason why no home decides an order.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum OrderError {
    #[error("payments that are made together must be a call of their own, with at most {TOGETHER_MAX} payments")]
    Group,
    #[error("a hold cannot be funded from another hold: pay from that hold, or release it")]
    HoldOutOfHold,
    #[error("the id 0 is reserved for expired holds; use another id")]
    ReservedId,
    #[error(
        "a payment up to a price, or one that a site decides alone, cannot be a hold, end a hold, or begin a group"
    )]
    UpTo,
    #[error("a payment up to a price cannot be a refund")]
    RefundUpTo,
    #[error("money can be held for at most 400 days")]
    HeldTooLong,
    #[error("only a node makes advances and repayments; send the payment without that mark")]
    DebtMark,
    #[error("only a node names the account that a payee replaces; send the payment without `replaces`")]
    Replaces,
    #[error(
        "the transfers of one payment are 1 to {PAYERS_MAX}, and differ only in their payers; those of a refund in their payees"
    )]
    List,
    #[error("a site cannot fill an account alone, because the other sites know what it has")]
    FillAlone,
}

impl Order {
    /// Checks the rules that depend on nothing but the order (L2, L4, L6, L14, A6).
    pub(crate) fn check_form(&self) -> Result<(), OrderError> {
        match self {
            Self::Payments(payments) => check_payments(payments),
            Self::UpTo(up_to) => check_up_to(up_to),
            Self::Set { id, .. } if *id == EXPIRY_ID.into() => Err(OrderError::ReservedId),
            _ => Ok(()),
        }
    }

    /// Checks the end times of holds against the wall clock (L2).
    pub(crate) fn check_times(&self, now_ms: u64) -> Result<(), OrderError> {
        let is_too_long = |payment: &Described| payment.details.until_ms > Some(now_ms.saturating_add(HELD_MAX_MS));
        match self {
            Self::Payments(payments) if payments.iter().any(is_too_long) => Err(OrderError::HeldTooLong),
            _ => Ok(()),
        }
    }

    /// Returns the number of requests.
    pub fn len(&self) -> usize {
        match self {
            Self::Transfers(requests, _) => requests.len(),
            Self::Payments(payments) => payments.len(),
            Self::UpTo(_) | Self::Open(_) | Self::Set { .. } | Self::Cancel { .. } => 1,
        }
    }

    /// Returns true if there are no requests.
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// Returns true if an account of the order has an extended name (N2).
    pub(crate) fn is_extended(&self) -> bool {
        match self {
            Self::UpTo(up_to) => {
                up_to.payments().any(|one| one.request.from.is_extended() || one.request.to.is_extended())
            }
            Self::Transfers(..) | Self::Payments(_) => {
                self.transfers().any(|(request, _)| request.from.is_extended() || request.to.is_extended())
            }
            Self::Open(Opening { account, .. }) | Self::Set { account, .. } | Self::Cancel { account, .. } => {
                account.is_extended()
            }
        }
    }

    /// Returns true if the order only takes something back: it cancels an id, or reopens an account.
    pub(crate) fn is_withdrawal(&self) -> bool {
        matches!(self, Self::Cancel { .. } | Self::Set { state: AccountState::Open, .. })
    }

    /// Returns the ids of the requests, in their order.
    pub(crate) fn ids(&self) -> Vec<TransferId> {
        match self {
            Self::Transfers(..) | Self::Payments(_) | Self::UpTo(_) => {
                self.transfers().map(|(request, _)| request.id).collect()
            }
            Self::Open(Opening { id, .. }) | Self::Set { id, .. } | Self::Cancel { id, .. } => vec![*id],
        }
    }

    /// Returns the requests that move or hold money, with their deadlines.
    pub(crate) fn transfers(&self) -> impl Iterator<Item = (&Request, Deadline)> {
        let (requests, until, payments): (&[Request], _, &[Described]) = match self {
            Self::Transfers(requests, until) => (requests, *until, &[]),
            Self::Payments(payments) => (&[], Deadline::NEVER, payments),
            Self::UpTo(up_to) => (&[], Deadline::NEVER, std::slice::from_ref(&up_to.payment)),
            Self::Open(_) | Self::Set { .. } | Self::Cancel { .. } => (&[], Deadline::NEVER, &[]),
        };
        let payments = payments.iter().map(|payment| (&payment.request, payment.until));
        requests.iter().map(move |request| (request, until)).chain(payments)
    }
}

fn check_up_to(up_to: &UpTo) -> Result<(), OrderError> {
    let Described { request: first, details, .. } = &up_to.payment;
    // The account that the list names, and the one that all its transfers share.
    let sides = |one: &Request| if details.refund_of.is_some() { (one.to, one.from) } else { (one.from, one.to) };
    let requests = || up_to.payments().map(|payment| &payment.request);
    let is_list = requests().all(|one| (one.id, one.amount, sides(one).1) == (first.id, first.amount, sides(first).1))
        && AccountList::new(requests().map(|one| sides(one).0)).is_ok();
    match up_to.price {
        _ if details.debt.is_some() => Err(OrderError::DebtMark),
        _ if details.replaces.is_some() => Err(OrderError::Replaces),
        _ if details.has_terms() => Err(OrderError::UpTo),
        _ if up_to.may_pay_less() && details.refund_of.is_some() => Err(OrderError::RefundUpTo),
        _ if !is_list => Err(OrderError::List),
        Price::FillTo if up_to.manner.is_alone => Err(OrderError::FillAlone),
        _ => Ok(()),
    }
}

fn check_payments(payments: &[Described]) -> Result<(), OrderError> {
    for (index, Described { request, details, .. }) in payments.iter().enumerate() {
        if details.debt.is_some() {
            return Err(OrderError::DebtMark);
        }
        if details.replaces.is_some() {
            return Err(OrderError::Replaces);
        }
        let is_whole_call = index == 0 && details.together as usize == payments.len();
        if details.together > 0 && !(is_whole_call && payments.len() <= TOGETHER_MAX) {
            return Err(OrderError::Group);
        }
        if details.until_ms.is_some() && details.from_hold.is_some() {
            return Err(OrderError::HoldOutOfHold);
        }
        if request.id == EXPIRY_ID.into() && details.is_hold(request.amount) {
            return Err(OrderError::ReservedId);
        }
    }
    Ok(())
}

impl Home {
    /// Decides all requests of an order. The answers have the number `batch`, and the index of their request.
    pub fn execute(&mut self, batch: u64, order: &Order) -> Vec<Effect<HomeAction>> {
        let ticket = |index| Ticket { batch, index };
        match *order {
            Order::Transfers(ref requests, until) => {
                self.submit_until((0..).zip(requests).map(|(index, request)| (ticket(index), request, until)))
            }
            Order::Payments(ref payments) => self.submit_described((0..).map(ticket).zip(payments)),
            Order::UpTo(ref up_to) => self.pay_up_to(ticket(0), up_to),
            Order::Open(opening) => self.open(ticket(0), opening),
            Order::Set { id, account, state, wait } => self.set(ticket(0), (id, account, state), wait),
            Order::Cancel { id, account } => self.cancel(ticket(0), account, id),
        }
    }
}
