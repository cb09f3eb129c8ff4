//! The builder of orders: payments, holds, charges, releases and refunds, one at a time or many in a batch or a group;
//! and openings and changes of accounts.

use std::time::Duration;

use super::delivery::Intent;
use super::leg::{LegKind, OneLeg};
use super::schedules::change_of_schedule;
use crate::ledger::home::WAIT_MS_MAX;
use crate::ledger::{AccountState, Action, Details, DetailsError, End, Price, Refill, Schedule, Wait};
use crate::types::{AccountId, AccountList, Amount, NodeId, TransferId};

pub(crate) const DEFAULT_DEADLINE: Duration = Duration::from_secs(10);
const _: () = assert!((WAIT_MS_MAX as u128) < DEFAULT_DEADLINE.as_millis());

/// A request that moves or reserves money, or changes an account. Pass it to
/// [`Client::send`](crate::client::Client::send).
///
/// An order has one *leg*, which is a single payment, hold or refund, or many after [`Order::batch`] or
/// [`Order::group`]. You can combine all options, except for the few that `docs/reference/payments.md` lists.
///
/// ```
/// # use paxos_banking::client::Order;
/// # use paxos_banking::types::{AccountId, AccountList, Amount};
/// # fn main() -> Result<(), Box<dyn std::error::Error>> {
/// let (cards, shop): (AccountList, AccountId) = ("promo-ann@A,ann@A".parse()?, "shop@B".parse()?);
/// let sale = Order::pay(cards, shop, Amount::new(50)).up_to().reference("R-1042").at("B".parse()?).alone();
/// # Ok(()) }
/// ```
#[derive(Clone, Debug, PartialEq, Eq)]
#[must_use]
pub struct Order<L = OneLeg> {
    pub(crate) legs: L,
    pub(crate) wait: Wait,
    pub(crate) deadline: Duration,
    pub(crate) intent: Intent,
    /// The idempotency keys of an HTTP request, which are valid for no other legs (K4).
    pub(crate) keys: Vec<String>,
}

/// The legs of a batch or a group.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ManyLegs {
    pub(crate) legs: Vec<OneLeg>,
    pub(crate) together: bool,
    /// The reference of the whole order.
    pub(crate) key: Option<String>,
}

/// The content of an order that opens an account, or changes its state, expiry date or refill.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AccountChange {
    pub(crate) id: Option<TransferId>,
    pub(crate) account: AccountId,
    pub(in crate::client) opens: bool,
    pub(in crate::client) state: Option<AccountState>,
    pub(crate) schedule: Option<Schedule>,
    pub(in crate::client) successor: Option<AccountId>,
    pub(in crate::client) site: Option<NodeId>,
    pub(crate) texts: Result<Details, DetailsError>,
}

impl<L> Order<L> {
    pub(crate) fn of(legs: L) -> Self {
        Self { legs, wait: Wait::Local, deadline: DEFAULT_DEADLINE, intent: Intent::Pay, keys: Vec::new() }
    }

    pub(crate) fn waiting(self, wait: Wait) -> Self {
        Self { wait, ..self }
    }

    /// Waits until the order is settled, which means that a quorum has it and the loss of a disk cannot undo it.
    pub fn settled(self) -> Self {
        Self { wait: Wait::Settled, ..self }
    }

    /// Sets the deadline, after which the site refuses the order unless it has decided it. The default is 10 seconds.
    pub fn within(self, deadline: Duration) -> Self {
        Self { deadline, ..self }
    }
}

impl Order {
    /// Creates a payment.
    ///
    /// If there are several payers, each one pays what it has, in turn, until the price is covered. Frozen and closed
    /// payers are skipped. The payers must count in one unit, and have the same home site unless they pay [at a
    /// site](Self::at).
    pub fn pay(from: impl Into<AccountList>, to: AccountId, price: Amount) -> Self {
        Self::of(OneLeg::new(from.into(), to.into(), price))
    }

    /// Creates a payment that tops the payee up to `total`, counting all its sites and its held funds. It may pay 0.
    pub fn fill_to(from: impl Into<AccountList>, to: AccountId, total: Amount) -> Self {
        Self::pay(from, to, total).with(|leg| leg.price = Price::FillTo)
    }

    /// Creates a payment of everything that the payers can spend at all sites, which may be 0.
    ///
    /// A frozen payer is emptied too, if the client has the permission to freeze it. Its earlier payments can then be
    /// refunded to `to`.
    pub fn all(from: impl Into<AccountList>, to: AccountId) -> Self {
        Self::pay(from, to, Amount::new(u64::MAX)).with(|leg| leg.price = Price::All)
    }

    /// Creates a refund of the payment `of`, which `payers` made to `from`. The last payer is refunded first, and all
    /// refunds together cannot exceed the payment. [`Order::refund_of`] looks the accounts up for you.
    pub fn refund(of: TransferId, from: AccountId, payers: impl Into<AccountList>, amount: Amount) -> Self {
        Self::of(OneLeg::new(from.into(), payers.into(), amount)).with(|leg| leg.details.refund_of = Some(of))
    }

    /// Creates an authorization hold, which reserves money for a payee. Unless you set [`Order::until`], it expires at
    /// the end of the seventh day, in UTC.
    pub fn hold(from: impl Into<AccountList>, to: AccountId, amount: Amount) -> Self {
        Self::pay(from, to, amount).with(|leg| leg.kind = LegKind::Hold)
    }

    /// Creates a payment out of a hold, with the same accounts as the hold. The rest of the hold is released.
    pub fn charge(hold: TransferId, from: impl Into<AccountList>, to: AccountId, amount: Amount) -> Self {
        Self::pay(from, to, amount).with(|leg| leg.details.from_hold = Some(hold))
    }

    /// Creates an order that ends a hold without a payment.
    pub fn release(hold: TransferId, from: impl Into<AccountList>, to: AccountId) -> Self {
        Self::charge(hold, from, to, Amount::ZERO)
    }

    /// Creates a refund of the payment with this reference or id, whose accounts the client looks up. Without an
    /// amount, it refunds all that is left. The refund needs a [reference](Order::reference) of its own.
    pub fn refund_of(payment: &str, amount: Option<Amount>) -> Self {
        Self::of(OneLeg::short(Some(payment.to_owned()), amount))
    }

    /// Makes [`Order::refund_of`] match only a payment of one of these payers. Use it whenever you refund by reference,
    /// because another customer's payment can have the same reference.
    pub fn paid_by(self, payers: impl Into<AccountList>) -> Self {
        self.with(|leg| leg.set_refunded_payers(payers.into()))
    }

    /// Creates a payment out of the hold with this id, whose accounts the client looks up. The rest is released.
    pub fn charge_hold(hold: TransferId, amount: Amount) -> Self {
        Self::of(OneLeg::short(None, Some(amount))).with(|leg| leg.details.from_hold = Some(hold))
    }

    /// Makes [`Order::charge_hold`] a *step*, which atomically keeps the rest of the hold reserved. The rest has a new
    /// id, [`rest_hold`](super::receipt::Receipt::rest_hold), which the next step, charge or release must name.
    ///
    /// Each step needs its own [reference](Order::reference), and the permission to debit the payers. If a step is
    /// refused, the hold stays whole.
    pub fn keep(self) -> Self {
        self.with(OneLeg::keep_rest)
    }

    /// Creates an order that ends the hold with this id without a payment.
    pub fn release_hold(hold: TransferId) -> Self {
        Self::charge_hold(hold, Amount::ZERO)
    }

    /// Creates a hold that [replaces](Order::instead_of) the one with this id, and has the same accounts.
    pub fn replace_hold(hold: TransferId, amount: Amount) -> Self {
        Self::of(OneLeg::short(None, Some(amount))).instead_of(hold)
    }

    /// Opens the payee's account before paying, for example to sell a gift card. The order is refused if the account
    /// exists, unless it is a retry. A card whose sale was refused or voided can be sold again at its home site, if
    /// nothing else has used it.
    pub fn open_payee(self) -> Self {
        self.with(|leg| leg.opens_payee = true)
    }

    /// Sets the idempotency key, such as your order number. A payer can use a reference only once, so a retry gets the
    /// first answer and pays nothing. Payments, holds and releases have separate sets of references.
    pub fn reference(self, text: &str) -> Self {
        self.with(|leg| leg.add_texts(Details::new(text, "", None)))
    }

    /// Adds a free text, which is stored with the payment.
    pub fn note(self, text: &str) -> Self {
        self.with(|leg| leg.add_texts(Details::new("", text, None)))
    }

    /// Adds a key and its value to the [`Metadata`](crate::client::Metadata) of a payment, a charge or a refund. An
    /// empty value is omitted. **Metadata can never be erased,** so use opaque ids instead of personal data.
    ///
    /// A retry with other metadata returns the first payment, which keeps its own. If the metadata is invalid, or the
    /// cluster's format level cannot store it, the order fails and pays nothing. A charge of 0 only releases its hold,
    /// and stores no metadata.
    pub fn metadata(self, key: &str, value: &str) -> Self {
        self.with(|leg| leg.add_metadata(key, value))
    }

    /// Sets the id, so that you can save it before the first attempt and retry with it. By default, each call of `send`
    /// generates a new id.
    pub fn id(self, id: TransferId) -> Self {
        self.with(|leg| leg.id = Some(id))
    }

    /// Pays or holds as much of the price as the payers have. A refund with this option skips closed accounts.
    pub fn up_to(self) -> Self {
        self.with(|leg| leg.manner.is_up_to = true)
    }

    /// Pays out of the payer's site balance at `site`. If the order has a reference and is not [`alone`](Order::alone),
    /// the payer's home site still decides it, and another site steps in only while the home site cannot.
    pub fn at(self, site: NodeId) -> Self {
        self.with(|leg| leg.site = Some(site))
    }

    /// Pays into the payee's site balance at `site`, so that the payee can spend the money there at once.
    pub fn to_at(self, site: NodeId) -> Self {
        self.with(|leg| leg.payee_site = Some(site))
    }

    /// Lets the site in [`Order::at`] approve the order locally, even while it is offline. The site waits up to 3 seconds
    /// for funds from other sites, or 8 on a slow connection, unless it is offline. Send each retry to the same site,
    /// because another site could pay the order a second time.
    pub fn alone(self) -> Self {
        self.with(|leg| leg.manner.is_alone = true)
    }

    /// Makes the order a hold that expires at this time, in milliseconds since 1970.
    pub fn until(self, until_ms: u64) -> Self {
        self.with(|leg| {
            leg.kind = LegKind::hold(leg.kind.replaced_hold());
            leg.details = leg.details.clone().held_until(until_ms);
        })
    }

    /// Makes the order a hold that atomically replaces another hold of the same accounts. The new hold can use the
    /// funds of the old one, and inherits its expiry date and note by default. If it is refused, the old hold stays.
    pub fn instead_of(self, hold: TransferId) -> Self {
        self.with(|leg| leg.kind = LegKind::ReplaceHold(hold))
    }

    /// Gives up on an order whose result is unknown, instead of repeating it. Give it the [id](Order::id) of the earlier
    /// attempt. This never pays, and opens no account.
    ///
    /// If an earlier attempt was approved, you get its receipt, and can refund the payment by [its
    /// id](super::receipt::Receipt::id). A refusal means that no attempt that the site has received was paid, or will
    /// be. With their id, that also covers the attempts that are still on their way. An error or an unknown
    /// result proves nothing, so give up again.
    pub fn give_up(self) -> Self {
        Self { intent: Intent::GiveUp, ..self }
    }

    fn with(mut self, change: impl FnOnce(&mut OneLeg)) -> Self {
        change(&mut self.legs);
        self
    }
}

impl Order<ManyLegs> {
    /// Creates an order whose legs are decided in turn, each with its own result. The batch has one deadline. If any
    /// leg is [`Order::settled`] or [given up](Order::give_up), that applies to all of them.
    pub fn batch(legs: impl IntoIterator<Item = Order>) -> Self {
        let orders = legs.into_iter();
        let mut batch =
            Self::of(ManyLegs { legs: Vec::with_capacity(orders.size_hint().0), together: false, key: None });
        for order in orders {
            if order.wait == Wait::Settled {
                batch.wait = Wait::Settled;
            }
            batch.intent = batch.intent.max(order.intent);
            batch.legs.legs.push(order.legs);
        }
        batch
    }

    /// Creates an atomic order, in which either all legs are approved or none. Each leg can spend what the earlier legs
    /// have paid in. The legs can have up to 1,000 payers in total, which must pay at one site.
    pub fn group(legs: impl IntoIterator<Item = Order>) -> Self {
        let batch = Self::batch(legs);
        Self { legs: ManyLegs { together: true, ..batch.legs }, ..batch }
    }

    /// Sets the idempotency key of the whole order. Legs without a reference get `TEXT#0`, `TEXT#1` and so on. If the
    /// key was used for other legs, nothing is sent, and each leg is a
    /// [conflict](crate::client::ClientError::Conflict). The earlier attempt may have paid some of these legs, so list its
    /// payments with `paxbank find --reference TEXT` before you send the others under a new key.
    pub fn reference(mut self, text: &str) -> Self {
        self.legs.key = Some(text.to_owned()).filter(|text| !text.trim().is_empty());
        self
    }
}

impl Order<AccountChange> {
    /// Creates an order that opens an empty account at the home site in its name. Other sites can use the account once
    /// the order is settled.
    pub fn open(account: AccountId) -> Self {
        Self::of(AccountChange {
            id: None,
            account,
            opens: true,
            state: None,
            schedule: None,
            successor: None,
            site: None,
            texts: Ok(Details::default()),
        })
    }

    /// Creates an order that freezes, closes or reopens an account.
    ///
    /// A frozen account cannot pay. A closed account is empty, and cannot receive money either. All sites know the new
    /// state once the order is settled.
    ///
    /// - The home site freezes the account. If it cannot, another site does, preferably a voter.
    ///   [`not_heard`](super::receipt::Receipt::not_heard) lists the sites that may not know of the freeze yet.
    /// - All sites are asked to reopen it. If a site keeps it frozen, or an unreachable site may, the receipt has
    ///   [`still_frozen`](super::receipt::Receipt::still_frozen), provided that the client may read the account.
    /// - Only the home site can close it.
    pub fn set_state(account: AccountId, state: AccountState) -> Self {
        Self::of(AccountChange { opens: false, state: Some(state), ..Self::open(account).legs })
    }

    /// Creates an order that replaces a lost card: it freezes `old`, pays its debts, and moves the rest of its money to
    /// `new`, which must be open. Money and debts that reach `old` later follow, until it is reopened. Payments of
    /// `old` can be refunded to `new`.
    ///
    /// Any site can decide the order. With [`Order::settled`], all reachable sites have moved their money. The receipt
    /// then has the `balance` of `new`, the unreachable sites (`not_heard`), and their funds (`out_of_reach`). Check
    /// its `affected_refills`, because the order is approved even if a refill cannot follow the card.
    pub fn replace(old: AccountId, new: AccountId) -> Self {
        Self::of(AccountChange { successor: Some(new), ..Self::set_state(old, AccountState::Frozen).legs })
    }

    /// Creates an order that sets the expiry date of an account, which an [`ExpiryRule`](crate::ledger::ExpiryRule)
    /// must cover.
    ///
    /// Any site without limits can decide the order, and the last date in the chain applies. A later date revives an
    /// expired account, and the receipt then lists the money that was `swept`. With [`Order::settled`], it also lists
    /// the unreachable sites (`not_heard`), which still use the old date.
    pub fn expire(account: AccountId, end: End) -> Self {
        Self::schedule(account, Schedule::End(end))
    }

    /// Creates an order that has the home site top an account up once in each period.
    ///
    /// The first refill is made at once. If the current period is paid already, the change applies from the next one.
    pub fn refill(account: AccountId, refill: Refill) -> Self {
        Self::schedule(account, Schedule::Refill(refill))
    }

    /// Creates an order that stops the refills of an account.
    pub fn stop_refill(account: AccountId) -> Self {
        Self::schedule(account, Schedule::StopRefill)
    }

    fn schedule(account: AccountId, schedule: Schedule) -> Self {
        Self::of(AccountChange { opens: false, schedule: Some(schedule), ..Self::open(account).legs })
    }

    pub(crate) fn action(&self) -> Action {
        let account = self.legs.account;
        match self.legs.state {
            Some(state) => Action::Set { account, state },
            None if self.legs.opens => Action::Open { account },
            None => change_of_schedule(account),
        }
    }

    /// Gives a new account this expiry date instead of the one from its rule. It has no effect on other orders.
    pub fn expires(mut self, end: End) -> Self {
        if self.legs.opens {
            self.legs.schedule = Some(Schedule::End(end));
        }
        self
    }

    /// Sends a change of state, a replacement or an expiry date only to this site, which may be offline. Openings and
    /// refills always go to the home site.
    pub fn at(mut self, site: NodeId) -> Self {
        self.legs.site = Some(site);
        self
    }

    /// Sets the idempotency key. An account can use a reference only once, so a retry gets the first answer and changes
    /// nothing.
    pub fn reference(mut self, text: &str) -> Self {
        self.legs.texts = Details::new(text, "", None);
        self
    }

    /// Sets the id, so that you can save it before the first attempt and retry with it. By default, each call of `send`
    /// generates a new id.
    pub fn id(mut self, id: TransferId) -> Self {
        self.legs.id = Some(id);
        self
    }
}
