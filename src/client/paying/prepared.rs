//! The two calls with which every front end sends an order. [`Client::send`] is the two together.
//!
//! `Order::prepare` starts the deadline and looks up what the order leaves out, but changes nothing in the ledger. A
//! front end can then do what depends on the accounts, such as reading a typed amount in the payer's unit. `send` on
//! the prepared order takes it through the steps in `sending.rs`.

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::pin::pin;
use std::sync::Arc;

use futures_util::future::{BoxFuture, join_all};
use tracing::{Instrument as _, Span, debug, debug_span, field};

use super::checked_leg::CheckedLeg;
use super::checking::CheckedLegs;
use super::delivery::{Delivery, Intent};
use super::forgotten::IdResolver;
use super::keys::{KeyClaim, reference_for};
use super::leg::{OneLeg, OrderError};
use super::order::{AccountChange, ManyLegs, Order};
use super::sending::{LegResult, SendEvent, Sent};
use super::transfers::AccountRequest;
use crate::client::{Client, ClientError, OrderResult, Receipt};
use crate::ledger::details::check_visible;
use crate::ledger::{Details, SiteError};
use crate::types::{AccountId, ShortName, TransferId};
use crate::wire::shortcut::KeyQuestions;

/// # Pay
impl Client {
    /// Sends an order, and returns its [`Receipt`], or one for each leg of a batch or a group.
    ///
    /// The client retries until the order's [deadline](Order::within), and nothing is executed twice. A site that has
    /// not decided by then refuses the order, even while it is offline. The client waits up to 5 seconds longer for
    /// that answer, and for the refunds of an earlier attempt. Only the search for a forgotten id can take longer.
    ///
    /// The result is unknown only if a site stopped responding after the order was sent. In that case, send the order
    /// again with the same [reference](Order::reference) or [id](Order::id), or [give it up](Order::give_up). If
    /// [`Receipt::payer`] shows that another site stood in for the payer's home site, retry [at that site](Order::at)
    /// with that id.
    ///
    /// # Errors
    /// [`OrderError`]. After an error, this call has executed nothing. The legs of a batch or a group each have their own
    /// [`ClientError`], with the same meaning.
    pub async fn send<L: Legs>(&self, order: &Order<L>) -> Result<L::Receipts, OrderError> {
        L::send(order, self).await
    }
}

/// The content of an order: [`OneLeg`], [`ManyLegs`] or [`AccountChange`].
pub trait Legs: Sync + Sized + sealed::Sealed {
    /// The result of [`Client::send`]: a [`Receipt`] for one leg, and a result for each of many, in their order.
    type Receipts;

    #[doc(hidden)]
    fn send(order: &Order<Self>, client: &Client) -> impl Future<Output = Result<Self::Receipts, OrderError>> + Send;
}

mod sealed {
    pub trait Sealed {}
    impl Sealed for crate::client::OneLeg {}
    impl Sealed for crate::client::ManyLegs {}
    impl Sealed for crate::client::AccountChange {}
}

impl Legs for OneLeg {
    type Receipts = Receipt;

    async fn send(order: &Order, client: &Client) -> Result<Receipt, OrderError> {
        let (_, (_, result)) = order.prepare(client).await.send(&|_, _| {}).await?;
        Ok(result?)
    }
}

impl Legs for ManyLegs {
    type Receipts = Vec<Result<Receipt, ClientError>>;

    async fn send(order: &Order<Self>, client: &Client) -> Result<Self::Receipts, OrderError> {
        let batch = order.prepare(client).await?;
        if let Some(error) = batch.checked.errors.values().next() {
            return Err(error.clone());
        }

        match batch.send().await {
            Ok(results) => Ok(results),
            Err(BatchObjection::Group(error)) => Err(error),
            Err(BatchObjection::KeyUsed(_)) => {
                Ok(batch.checked.sendable.iter().map(|leg| Err(ClientError::Conflict(leg.id))).collect())
            }
        }
    }
}

impl Legs for AccountChange {
    type Receipts = Receipt;

    async fn send(order: &Order<Self>, client: &Client) -> Result<Receipt, OrderError> {
        let (_, result) = order.prepare(client).await?.send(&drop).await;
        Ok(Receipt { amount: None, kept: None, ..result? })
    }
}

/// A payment, hold or refund in its long form. If preparing it has failed, sending it returns the error.
#[derive(Clone)]
pub(crate) struct PreparedLeg<'a> {
    pub(crate) leg: Cow<'a, OneLeg>,
    pub(crate) delivery: Delivery,
    /// An id to begin with, which the client may replace, unlike that of the leg.
    pub(crate) first_id: Option<TransferId>,
    key_questions: Option<Arc<KeyQuestions>>,
    client: Client,
    span: Span,
}

/// A batch or a group whose legs are checked. A batch is sent without the legs that have errors.
pub(crate) struct PreparedLegs<'a> {
    pub(crate) legs: Cow<'a, [OneLeg]>,
    pub(crate) checked: CheckedLegs,
    /// The intent of each sendable leg, or nothing if `delivery` holds for all.
    intents: Vec<Intent>,
    key_claim: KeyClaim,
    delivery: Delivery,
    client: Client,
    span: Span,
}

/// The reason why none of many legs is sent.
pub(crate) enum BatchObjection {
    /// This key of the order was used for other legs.
    KeyUsed(String),
    /// The legs cannot be made together.
    Group(OrderError),
}

/// A valid change of an account, with full names.
pub(crate) struct PreparedChange {
    /// An id to begin with, which the client may replace, unlike that of the order.
    pub(crate) first_id: Option<TransferId>,
    order: Order<AccountChange>,
    reference: Option<Box<str>>,
    /// The part of the account at the site that the order names.
    part: Option<AccountId>,
    delivery: Delivery,
    client: Client,
}

impl<L> Order<L> {
    /// Starts the deadline, and returns the client that enforces it.
    fn begin(&self, client: &Client) -> (Client, Delivery) {
        let delivery =
            Delivery { intent: self.intent, resolver: IdResolver::Client, ..Delivery::new(self.wait, self.deadline) };
        (client.for_order(delivery.until), delivery)
    }
}

impl Order {
    pub(crate) async fn prepare(&self, client: &Client) -> PreparedLeg<'_> {
        let mut prepared = self.expand(client).await;

        if let Some(key) = self.keys.first() {
            let PreparedLeg { leg, client, delivery, .. } = &mut prepared;
            let leg = leg.to_mut();

            // The key counts for the amount as it was sent, because the retry of a refund may find another one.
            let amount = std::mem::replace(&mut leg.amount, self.legs.amount);
            if !client.claim_key(key, leg, delivery.left()).await {
                let id = *leg.id.get_or_insert_with(|| client.new_id());
                leg.record_fault(Err(ClientError::Conflict(id).into()));
            }
            leg.amount = amount;
        }
        prepared
    }

    /// Like [`Order::prepare`], for a sale that carries the questions about its key, which is either in `keys` or is
    /// its id. Returns `None` if the client must ask them first (K6).
    pub(crate) async fn prepare_with_questions(&self, client: &Client, key: &str) -> Option<PreparedLeg<'_>> {
        let mut prepared = self.expand(client).await;
        let questions = prepared.client.questions_to_carry(key, self.keys.is_empty(), &mut prepared.leg)?;
        prepared.key_questions = Some(questions.into());
        Some(prepared)
    }

    /// Starts the deadline, and gives the leg its long form.
    async fn expand(&self, client: &Client) -> PreparedLeg<'_> {
        let (mut client, delivery) = self.begin(client);
        client.attempt.budget.take_if(|budget| !self.legs.is_local_to(budget.site));
        client.follow_test_clock(delivery.left()).await;
        let span = order_span(self.legs.details.reference.as_deref());

        let mut leg = Cow::Borrowed(&self.legs);
        if client.may_expand(std::slice::from_ref(&self.legs)) {
            client.expand(std::slice::from_mut(leg.to_mut()), &[], delivery).instrument(span.clone()).await;
            // The search may have found the hold, or an earlier attempt, at another site.
            if client.attempt.own_site().is_some_and(|site| !leg.is_local_to(site)) {
                client.forward_for_till();
            }
        }

        PreparedLeg { leg, delivery, first_id: None, key_questions: None, client, span }
    }
}

impl PreparedLeg<'_> {
    /// Sets the event to wait for. By default, only a hold that is not approved locally waits for its block.
    pub(crate) fn wait_for(&mut self, wait: Option<crate::ledger::Wait>) {
        use crate::ledger::Wait::{Local, Settled};
        let usual = if self.leg.kind.is_hold() && !self.leg.manner.is_alone { Settled } else { Local };
        self.delivery.wait = wait.unwrap_or(usual);
    }

    /// Checks the leg, and sends it. Returns the checked leg with its result.
    pub(crate) async fn send(
        &self,
        report: &(dyn Fn(&CheckedLeg, SendEvent) + Sync),
    ) -> Result<(CheckedLeg, Sent), OrderError> {
        let Self { ref client, delivery, ref span, .. } = *self;
        check_identified(&self.leg, delivery)?;
        let checked = client.check_leg(&self.leg, delivery.left()).instrument(span.clone()).await;
        let mut leg =
            checked.inspect_err(|error| span.in_scope(|| debug!(code = error.code(), "the order is not sent")))?;
        leg.key_questions.clone_from(&self.key_questions);

        let id = self.first_id.unwrap_or(leg.id);
        span.record("id", field::display(id));
        let attempt = |id| client.try_single_leg(&leg, id, delivery);
        let report = |event| report(&leg, event);
        // `instrument` would copy an unpinned future, and this one has several kilobytes.
        let sent = pin!(client.with_valid_id(id, leg.is_id_given, leg.action(), delivery, attempt, &report))
            .instrument(span.clone())
            .await;

        if let (id, Ok(receipt)) = &sent {
            client.remember_hold(&leg, *id, receipt);
        }
        log_result(span, sent.0, None, &sent.1);
        Ok((leg, sent))
    }
}

impl Order<ManyLegs> {
    pub(crate) async fn prepare(&self, client: &Client) -> Result<PreparedLegs<'_>, OrderError> {
        let ManyLegs { ref legs, together, ref key } = self.legs;
        let (client, delivery) = self.begin(client);
        client.follow_test_clock(delivery.left()).await;
        let keys = if key.is_some() { key.as_slice() } else { &self.keys };
        let span = order_span(keys.last().map(String::as_str));

        let mut legs = Cow::from(legs);
        if let Some(key) = key {
            check_visible(key)?;
            for (index, leg) in legs.to_mut().iter_mut().enumerate().filter(|(_, leg)| leg.details.reference.is_none())
            {
                leg.add_texts(Details::new(&reference_for(key, &index.to_string()), "", None));
                leg.position = Some(index);
            }
        }
        legs.iter().try_for_each(|leg| check_identified(leg, delivery))?;

        let mut key_claim = KeyClaim::Valid;
        if !keys.is_empty() || client.may_expand(&legs) {
            key_claim = client.expand(legs.to_mut(), keys, delivery).instrument(span.clone()).await;
        }
        let checked = client.check_legs(&legs, together, delivery.left()).instrument(span.clone()).await;
        let delivery = Delivery { together, ..delivery };
        Ok(PreparedLegs { legs, checked, intents: Vec::new(), key_claim, delivery, client, span })
    }
}

impl PreparedLegs<'_> {
    /// Sets the intent of each leg. A group takes the strictest one.
    pub(crate) fn set_intents(&mut self, intents: &[Intent]) {
        let sendable = (0..intents.len()).filter(|position| !self.checked.errors.contains_key(position));
        let intents = sendable.map(|position| intents[position]);

        match intents.clone().max() {
            None | Some(Intent::Pay) => {}
            Some(strictest) if self.delivery.together => self.delivery = self.delivery.limited_to(strictest),
            Some(_) => self.intents = intents.collect(),
        }
    }

    /// Sends the legs that have passed their checks, and returns a result for each of them.
    pub(crate) async fn send(&self) -> Result<Vec<LegResult>, BatchObjection> {
        let Self { ref client, delivery, ref span, .. } = *self;
        let CheckedLegs { sendable: legs, errors } = &self.checked;
        if let KeyClaim::Used(key) = &self.key_claim {
            return Err(BatchObjection::KeyUsed(key.clone()));
        }
        if delivery.together {
            errors.values().next().cloned().map_or(Ok(()), Err).map_err(BatchObjection::Group)?;
            client.check_group(legs, delivery.left()).await.map_err(BatchObjection::Group)?;
        }

        // The records come first, so that no leg is paid without them if this process ends.
        if let KeyClaim::Unrecorded(records) = &self.key_claim
            && delivery.intent == Intent::Pay
        {
            Box::pin(client.store_key_records(records, delivery.left())).instrument(span.clone()).await;
        }

        span.record("id", legs.first().map(|first| field::display(first.id)));
        let results = match self.intents[..] {
            [] => client.send_legs(legs, delivery).instrument(span.clone()).await,
            _ => self.send_by_intent().instrument(span.clone()).await,
        };

        for (leg, result) in legs.iter().zip(&results) {
            log_result(span, leg.id, leg.details.reference.as_deref(), result);
        }
        Ok(results)
    }

    /// Sends the legs of each intent as a batch of their own.
    fn send_by_intent(&self) -> BoxFuture<'_, Vec<LegResult>> {
        Box::pin(async move {
            let batches = [Intent::GiveUp, Intent::Overdue, Intent::Pay].map(|intent| self.send_with(intent));
            let by_position: BTreeMap<_, _> = join_all(batches).await.into_iter().flatten().collect();
            by_position.into_values().collect()
        })
    }

    /// Sends the legs with this intent, and returns their positions and results.
    async fn send_with(&self, intent: Intent) -> Vec<(usize, LegResult)> {
        let positions: Vec<_> = (0..self.intents.len()).filter(|position| self.intents[*position] == intent).collect();
        let legs: Vec<_> = positions.iter().map(|position| self.checked.sendable[*position].clone()).collect();

        let results = self.client.send_legs(&legs, self.delivery.limited_to(intent)).await;
        positions.into_iter().zip(results).collect()
    }
}

impl Order<AccountChange> {
    pub(crate) async fn prepare(&self, client: &Client) -> Result<PreparedChange, OrderError> {
        let (client, delivery) = self.begin(client);
        client.follow_test_clock(delivery.left()).await;
        let reference = self.legs.texts.clone()?.reference;

        let mut order = self.clone();
        let AccountChange { account, successor, site, .. } = &mut order.legs;
        *account = client.full_name(ShortName(*account), delivery.left()).await?;
        if let Some(new) = successor {
            *new = client.full_name(ShortName(*new), delivery.left()).await?;
        }

        let part = site.map(|site| account.at(site)).transpose().map_err(SiteError::from)?;
        Ok(PreparedChange { first_id: None, order, reference, part, delivery, client })
    }
}

impl PreparedChange {
    pub(crate) async fn send(&self, report: &(dyn Fn(SendEvent) + Sync)) -> Sent {
        let Self { ref client, ref order, part, delivery, .. } = *self;
        let AccountChange { id: given, account, opens, state, successor, .. } = order.legs;
        let schedule = order.legs.schedule.as_ref();
        let reference = self.reference.as_deref();

        let id = given.or(self.first_id).unwrap_or_else(|| client.new_id_for(part.unwrap_or(account)));
        let span = order_span(reference);
        span.record("id", field::display(id));

        let request = AccountRequest { id, account, opens, state, schedule, reference, successor, followed_by: None };
        let attempt = |id| client.try_change(AccountRequest { id, ..request }, part, delivery);
        let (id, mut result) = client
            .with_valid_id(id, given.is_some(), order.action(), delivery, attempt, report)
            .instrument(span.clone())
            .await;

        // A site compares the end or the refill of a retry only if it finds a change by its reference (K1).
        let is_unchecked = |receipt: &Receipt| if receipt.was_paid_before() { opens } else { given.is_some() };
        if let (Ok(receipt), Some(asked)) = (&result, schedule)
            && is_unchecked(receipt)
        {
            result = Box::pin(client.confirm_schedule(receipt.clone(), id, account.whole(), asked, delivery)).await;
        }

        log_result(&span, id, None, &result);
        (id, result)
    }
}

/// Rejects giving up on a leg that is new by definition. Its refusal would say nothing about the earlier attempts.
fn check_identified(leg: &OneLeg, delivery: Delivery) -> Result<(), OrderError> {
    let is_anonymous = leg.id.is_none() && leg.details.reference.is_none();
    if delivery.intent != Intent::Pay && is_anonymous { Err(OrderError::NothingToGiveUp) } else { Ok(()) }
}

/// Returns the span for all events of an order. Notes and tokens must stay out of the log.
fn order_span(reference: Option<&str>) -> Span {
    debug_span!("order", id = field::Empty, reference)
}

#[inline]
fn log_result(span: &Span, id: TransferId, reference: Option<&str>, result: &LegResult) {
    if span.is_disabled() {
        return;
    }

    let code = result.as_ref().map_or_else(|error| Some(error.code()), Receipt::code);
    let result = match result.as_ref().map(Receipt::result) {
        Ok(OrderResult::Paid { .. }) => "paid",
        Ok(OrderResult::Refunded { .. }) => "refunded",
        Ok(OrderResult::Refused(_)) => "refused",
        Ok(OrderResult::Unknown(_)) => "unknown",
        Err(_) => "failed",
    };
    span.in_scope(|| debug!(%id, reference, result, code, "the order has ended"));
}
