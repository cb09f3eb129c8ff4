//! Orders: the one form in which the requests of a client's call reach the ledger.
//!
//! A *leg* is one payment, hold, charge, release or refund.

use super::deadline::Deadline;
use super::exclusions::{Exclusion, LegOptions};
use super::leg::Leg;
use super::past::{Described, Past};
use super::request::{Opening, Request, Wait};
use super::search_stamp::SearchStamp;
use crate::ledger::entries::details::keys::ReferenceKind;
use crate::ledger::entries::details::{Details, check_visible};
use crate::ledger::entries::entry::{AccountState, Action, EXPIRY_ID, Operation};
use crate::ledger::entries::extras::TOGETHER_MAX;
use crate::ledger::entries::schedule::Schedule;
use crate::types::{AccountId, AccountList, Amount, PAYERS_MAX, TransferId};

/// Maximum duration of a hold: 400 days, in milliseconds.
const HELD_MAX_MS: u64 = 400 * 24 * 3_600 * 1_000;

/// The requests of one call. Each of them gets one answer.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Order {
    /// Makes transfers without details: the compact form of legs without any option. Those that are not decided by the
    /// deadline are refused for good.
    Transfers(Vec<Request>, Deadline),
    /// Cancels an id. The answer says if the request with this id was approved; if not, it never will be.
    Cancel {
        /// The id to cancel.
        id: TransferId,
        /// The account that the id was used with: the debit account, or the account to open.
        account: AccountId,
    },
    /// Makes payments, holds, charges, releases and refunds, with any options.
    Legs {
        /// The legs, which are decided in this order.
        legs: Vec<Leg>,
        /// True if all legs are made, or none (L6).
        together: bool,
    },
    /// Opens, freezes, closes or reopens an account, or changes its end or its refill.
    Account(Box<AccountOrder>),
    /// Makes approvals of a lost store again, under their first ids (R19).
    #[non_exhaustive]
    Repeated {
        /// The order, which is not [`Order::Transfers`].
        order: Box<Self>,
        /// The time of the first approval, in milliseconds since 1970.
        time_ms: u64,
        /// Further facts about the approvals.
        facts: RepetitionFacts,
    },
}

/// Further facts about repeated approvals, besides their time (R19).
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub struct RepetitionFacts {
    /// True if the payment was a refill.
    pub(crate) is_refill: bool,
    /// True if the node has read them from its own old store (B8). A guess may have dated their ids ahead.
    pub(crate) is_own: bool,
}

/// An opening, or a change of an account's state, end or refill, with its reference.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct AccountOrder {
    /// The entry to make.
    pub operation: Operation,
    /// The event that the client waits for.
    pub wait: Wait,
    /// The reference, the successor, and the end or the refill, if there are any.
    pub details: Details,
    /// The earlier use of the reference, from the index.
    pub past: Past,
    /// The largest sum that the client may move to a successor, or have refilled.
    pub most: Option<Amount>,
    /// True if the index has payments of the successor, which then keeps a later expiry date (C9).
    pub(crate) is_successor_used: bool,
}

impl AccountOrder {
    /// Returns the order that gives an account this state, or opens it if there is none.
    pub fn new(
        (id, account, state): (TransferId, AccountId, Option<AccountState>),
        wait: Wait,
        texts: Details,
    ) -> Self {
        let (action, kind) = match state {
            Some(state) => (Action::Set { account, state }, ReferenceKind::State),
            None => (Action::Open { account }, ReferenceKind::Opening),
        };
        let details =
            Details { reference: texts.reference, successor: texts.successor, ..Details::default() }.naming(kind);
        Self {
            operation: Operation { id, action },
            wait,
            details,
            past: Past::default(),
            most: None,
            is_successor_used: false,
        }
    }

    /// Returns the order that changes the end or the refill of an account, or that `opens` it with an end.
    pub fn scheduling(mut self, schedule: Schedule, opens: bool) -> Self {
        if !opens {
            // The home chooses the payee of this transfer of 0.
            self.operation.action = Action::Transfer { from: self.account(), to: self.account(), amount: Amount::ZERO };
            self.details = self.details.naming(ReferenceKind::Schedule);
        }
        self.details.schedule = Some(schedule.into());
        self
    }

    pub(crate) fn schedule(&self) -> Option<&Schedule> {
        self.details.schedule.as_deref()
    }

    /// Returns false if no client can ask for the end or the refill of this order.
    fn has_valid_schedule(&self) -> bool {
        match (self.operation.action, self.schedule()) {
            (Action::Open { account }, Some(end @ Schedule::End(_))) => end.is_request() && !account.is_remote_part(),
            (Action::Transfer { .. }, Some(schedule)) => schedule.is_request(),
            (_, schedule) => schedule.is_none(),
        }
    }

    pub(crate) fn account(&self) -> AccountId {
        self.operation.account()
    }

    pub(crate) fn successor(&self) -> Option<AccountId> {
        self.details.successor.as_deref().copied()
    }

    /// Returns the new state, if the order sets one.
    pub(crate) fn state(&self) -> Option<AccountState> {
        if let Action::Set { state, .. } = self.operation.action { Some(state) } else { None }
    }
}

/// The reason why no home decides an order.
#[derive(Clone, Copy, Debug, thiserror::Error)]
pub(crate) enum FormError {
    #[error("payments that are made together must be a call of their own, with at most {TOGETHER_MAX} payers in all")]
    Group,
    #[error(transparent)]
    Excluded(&'static Exclusion),
    #[error("The id 0 is reserved for expired holds. Use another id")]
    ReservedId,
    #[error("money can be held for at most 400 days")]
    HeldTooLong,
    #[error("only a node makes advances and repayments; send the payment without that mark")]
    DebtMark,
    #[error("only a node names the account that a payee replaces; send the payment without `replaces`")]
    Replaces,
    #[error("only a freeze has a `successor`, and only a node adds `paid_to`; send the request without them")]
    RelatedAccount,
    #[error(
        "a payment consists of 1 to {PAYERS_MAX} transfers, which may differ only in their payers, or for a refund in \
         their payees"
    )]
    List,
    #[error("the reference names another kind of request")]
    ReferenceKind,
    #[error("the reference has only invisible characters, so a retry would be executed again")]
    InvisibleReference,
    #[error("only a node makes sweeps and refills, and a payment cannot change an expiry date or a refill")]
    Scheduled,
    #[error(
        "an expiry date or a refill needs a whole account, a time before the year 9999, and a time zone that the node \
         knows"
    )]
    Schedule,
    #[error("the next refill can be at most one period ahead. Use an earlier date, or set the refill later")]
    NextRefill,
}

impl Order {
    /// Returns the order that opens an account without a reference.
    pub fn open(Opening { id, account, wait }: Opening) -> Self {
        Self::Account(AccountOrder::new((id, account, None), wait, Details::default()).into())
    }

    /// Returns the order that freezes, closes or reopens an account without a reference.
    pub fn set(id: TransferId, account: AccountId, state: AccountState, wait: Wait) -> Self {
        Self::Account(AccountOrder::new((id, account, Some(state)), wait, Details::default()).into())
    }

    /// Checks the rules that depend on nothing but the order (R15, L2, L4, L6, L14, A6).
    pub(crate) fn check_form(&self) -> Result<(), FormError> {
        match self {
            Self::Legs { together: true, .. } if self.transfers().count() > TOGETHER_MAX => Err(FormError::Group),
            Self::Legs { legs, together } => {
                let is_group_alone = *together && legs.iter().any(|leg| leg.manner.is_alone);
                legs.iter().try_for_each(|leg| check_leg(leg, is_group_alone))
            }
            Self::Account(order) if order.successor().is_some() && order.state() != Some(AccountState::Frozen) => {
                Err(FormError::RelatedAccount)
            }
            Self::Account(order) if !order.has_valid_schedule() => Err(FormError::Schedule),
            _ if self.new_state().is_some() && self.ids() == [EXPIRY_ID.into()] => Err(FormError::ReservedId),
            _ => Ok(()),
        }
    }

    /// Checks the end times of holds (L2), and the next time of a refill (F2), against the wall clock.
    pub(crate) fn check_times(&self, now_ms: u64) -> Result<(), FormError> {
        if let Self::Account(order) = self
            && order.schedule().and_then(Schedule::refill).is_some_and(|refill| refill.wants_too_late(now_ms))
        {
            return Err(FormError::NextRefill);
        }
        let is_too_long = |leg: &Leg| leg.payment.details.until_ms > Some(now_ms.saturating_add(HELD_MAX_MS));
        if self.legs().iter().any(is_too_long) { Err(FormError::HeldTooLong) } else { Ok(()) }
    }

    /// Returns the number of requests.
    pub fn len(&self) -> usize {
        match self {
            Self::Transfers(requests, _) => requests.len(),
            Self::Legs { legs, .. } => legs.len(),
            Self::Repeated { order, .. } => order.len(),
            Self::Account(_) | Self::Cancel { .. } => 1,
        }
    }

    /// Returns true if there are no requests.
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// Returns the same order as the repetition of approvals that a lost store has made at `time_ms`.
    pub(crate) fn repeated(self, time_ms: u64, facts: RepetitionFacts) -> Self {
        let order = match self {
            // Their fast path knows no other time than the present.
            Self::Transfers(requests, until) => {
                let legs = requests.into_iter().map(|request| Leg::plain(request, until)).collect();
                Self::Legs { legs, together: false }
            }
            order => order,
        };
        Self::Repeated { order: order.into(), time_ms, facts }
    }

    /// Returns the legs of [`Order::Legs`], also if it is repeated. Any other order has none.
    pub(crate) fn legs(&self) -> &[Leg] {
        match self {
            Self::Legs { legs, .. } => legs,
            Self::Repeated { order, .. } => order.legs(),
            _ => &[],
        }
    }

    /// Gives the legs of the order the stamp of its searches (C18).
    pub(crate) fn stamp_legs(&mut self, searched: SearchStamp) {
        match self {
            Self::Legs { legs, .. } => legs.iter_mut().for_each(|leg| leg.searched = searched),
            Self::Repeated { order, .. } => order.stamp_legs(searched),
            Self::Transfers(..) | Self::Account(_) | Self::Cancel { .. } => {}
        }
    }

    /// Returns the account and the id of each request, with one for each payer of a list (R10).
    pub(crate) fn identities(&self) -> impl Iterator<Item = (AccountId, TransferId)> {
        let subject = self.subject().map(|(id, account)| (account, id));
        self.transfers().map(|(request, _)| (request.from, request.id)).chain(subject)
    }

    /// Returns the id and the account of an order that is about an account, and moves no money.
    fn subject(&self) -> Option<(TransferId, AccountId)> {
        match *self {
            Self::Cancel { id, account } => Some((id, account)),
            Self::Account(ref order) => Some((order.operation.id, order.account())),
            _ => None,
        }
    }

    /// Returns true if an account of the order has an extended name (N2).
    pub(crate) fn is_extended(&self) -> bool {
        self.subject().is_some_and(|(_, account)| account.is_extended())
            || self.transfers().any(|(request, _)| request.from.is_extended() || request.to.is_extended())
    }

    /// Returns true if the order only takes something back: it cancels an id, or reopens an account.
    pub(crate) fn is_withdrawal(&self) -> bool {
        matches!(self, Self::Cancel { .. }) || self.new_state() == Some(AccountState::Open)
    }

    /// Returns the state that the order gives an account.
    pub(crate) fn new_state(&self) -> Option<AccountState> {
        if let Self::Account(order) = self { order.state() } else { None }
    }

    /// Returns true if the home must refuse a request of the order unless it is decided in time.
    pub(crate) fn has_deadline(&self) -> bool {
        self.transfers().any(|(_, until)| until < Deadline::AT_ONCE)
    }

    /// Returns the ids of the requests, in their order.
    pub(crate) fn ids(&self) -> Vec<TransferId> {
        match self {
            Self::Transfers(requests, _) => requests.iter().map(|request| request.id).collect(),
            Self::Legs { legs, .. } => legs.iter().map(|leg| leg.payment.request.id).collect(),
            Self::Repeated { order, .. } => order.ids(),
            _ => self.subject().map(|(id, _)| id).into_iter().collect(),
        }
    }

    /// Returns the requests that move or hold money, one for each account of a list, with their deadlines.
    pub(crate) fn transfers(&self) -> impl Iterator<Item = (&Request, Deadline)> {
        let (requests, until): (&[Request], _) = match self {
            Self::Transfers(requests, until) => (requests, *until),
            _ => (&[], Deadline::NEVER),
        };
        let shares = self.legs().iter().flat_map(Leg::shares).map(|share| (&share.request, share.until));
        requests.iter().map(move |request| (request, until)).chain(shares)
    }
}

fn check_leg(leg: &Leg, is_group_alone: bool) -> Result<(), FormError> {
    let Described { request: first, details, .. } = &leg.payment;
    let is_refund = details.refund_of.is_some();
    let is_list = !leg.others.is_empty();

    // The account that the list names, and the one that all its transfers share.
    let sides = |one: &Request| if is_refund { (one.to, one.from) } else { (one.from, one.to) };
    let requests = || leg.shares().map(|share| &share.request);
    let is_well_formed = || {
        requests().all(|one| (one.id, one.amount, sides(one).1) == (first.id, first.amount, sides(first).1))
            && AccountList::new(requests().map(|one| sides(one).0)).is_ok()
    };

    let options = LegOptions {
        details,
        amount: first.amount,
        price: leg.price,
        manner: if is_group_alone { leg.manner.alone() } else { leg.manner },
        has_several_payers: is_list && !is_refund,
        has_several_payees: is_list && is_refund,
    };

    match details {
        _ if details.debt.is_some() => Err(FormError::DebtMark),
        _ if details.is_scheduled() => Err(FormError::Scheduled),
        _ if details.replaces.is_some() => Err(FormError::Replaces),
        _ if details.successor.is_some() || details.paid_to.is_some() => Err(FormError::RelatedAccount),
        _ if details.together > 0 => Err(FormError::Group),
        _ if !details.has_reference_kind_of_leg(first.amount) => Err(FormError::ReferenceKind),
        _ if check_visible(details.reference.as_deref().unwrap_or_default()).is_err() => {
            Err(FormError::InvisibleReference)
        }
        _ if is_list && !is_well_formed() => Err(FormError::List),
        // A charge may release the holds of the payers that it does not need.
        _ if first.id == EXPIRY_ID.into() && (details.is_hold(first.amount) || is_list && details.has_terms()) => {
            Err(FormError::ReservedId)
        }
        _ => options.check().map_err(FormError::Excluded),
    }
}
