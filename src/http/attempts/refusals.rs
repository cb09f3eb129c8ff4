//! Decides which attempts an earlier refusal has ended (R20). Such an attempt is given up instead of sent, so that it
//! gets a true answer of its own and never pays.
//!
//! - A refusal ends the attempts of its order that the server had read before. `turns.rs` passes it on to them.
//! - A site refuses every later copy of an id that it has refused. But a refund whose sale is not found, or a sale of a
//!   card that exists, ends before any site has seen its id, so the server remembers those ids itself.
//!
//! The work of a turn must return a [`Recorded`] result, so no handler can send an order without these two steps.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::{Arc, Mutex};

use crate::client::{Intent, LegKind, ManyLegs, OneLeg, Order, PreparedLeg, PreparedLegs, Refusal, locked};
use crate::http::requests::answer::Problem;
use crate::ledger::details::canonical;
use crate::output::json::{Code, NextStep, OutcomeCode, OutcomeJson, Purpose};
use crate::types::{AccountId, AccountList, Amount, ClientName, TransferId};

/// Maximum number of remembered ids. The oldest one is forgotten first.
const IDS_MAX: usize = 4_096;

/// One attempt of an order, before and after the client has completed its names and looked up its accounts.
#[derive(Clone, Copy)]
struct LegAttempt<'a> {
    sent: &'a OneLeg,
    prepared: &'a OneLeg,
}

/// The fields that all attempts of one order share.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(in crate::http) struct OrderIdentity {
    kind: OrderKind,
    payers: BTreeSet<AccountId>,
    reference: String,
}

#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
enum OrderKind {
    Payment,
    Hold,
    Replacement(TransferId),
    Charge(TransferId),
    Step(TransferId),
    Release(TransferId),
    Refund,
    /// A refund, by the name under which its sale is searched. Its payers are those of the sale.
    RefundOf(String),
}

/// The orders that one request was refused.
pub(in crate::http) type RefusedOrders = Arc<BTreeSet<OrderIdentity>>;

/// The result of a request whose refusals are recorded, and whose outcomes have their next steps.
pub(in crate::http) struct Recorded<T> {
    result: T,
    may_be_approved: bool,
}

impl Recorded<Box<OutcomeJson>> {
    /// Returns the result of an invalid request, which says nothing about its order.
    pub(in crate::http) fn invalid(mut outcome: Box<OutcomeJson>) -> Self {
        debug_assert_eq!(outcome.outcome, OutcomeCode::NotSent);
        outcome.state_next_step(Purpose::Order);
        Self { result: outcome, may_be_approved: false }
    }
}

impl<T> Recorded<T> {
    #[cfg(test)]
    pub(in crate::http) fn new(result: T, may_be_approved: bool) -> Self {
        Self { result, may_be_approved }
    }

    /// Returns true if a site may still approve the request, until its deadline.
    pub(super) fn may_be_approved(&self) -> bool {
        self.may_be_approved
    }

    pub(in crate::http) fn map<U>(self, change: impl FnOnce(T) -> U) -> Recorded<U> {
        Recorded { result: change(self.result), may_be_approved: self.may_be_approved }
    }

    pub(in crate::http) fn into_inner(self) -> T {
        self.result
    }
}

/// Returns true if a site may still approve this attempt. No site accepts an id from a lost store, which needs a person.
fn may_be_approved(outcome: &OutcomeJson) -> bool {
    outcome.outcome == OutcomeCode::Unknown && outcome.next_step != Some(NextStep::Person)
}

/// The refusals that concern one request.
pub(in crate::http) struct Refusals {
    client: Option<ClientName>,
    ids: Arc<Mutex<RefusedIds>>,
    /// The refusals that other requests got after this one was read.
    pub(in crate::http) of_others: Vec<RefusedOrders>,
    pub(in crate::http) own: BTreeSet<OrderIdentity>,
}

impl Refusals {
    pub(in crate::http) fn new(client: Option<ClientName>, ids: Arc<Mutex<RefusedIds>>) -> Self {
        Self { client, ids, of_others: Vec::new(), own: BTreeSet::new() }
    }

    /// Has `send` decide a single order, or give it up if a refusal has ended it. `order` must have an id only if the
    /// caller has chosen one.
    pub(in crate::http) async fn decide<'a>(
        &mut self,
        order: &Order,
        prepared: &mut PreparedLeg<'a>,
        send: impl AsyncFnOnce(&mut PreparedLeg<'a>) -> Result<Box<OutcomeJson>, Problem>,
    ) -> Result<Recorded<Box<OutcomeJson>>, Problem> {
        let sent = &order.legs;
        let intent = self.intent(LegAttempt { sent, prepared: &prepared.leg });
        prepared.delivery = prepared.delivery.limited_to(intent);

        // Giving up bars an id for good, and the next try of a release derives the same one from its key.
        if intent == Intent::GiveUp {
            prepared.leg.to_mut().id = sent.id;
        }

        let mut outcome = send(prepared).await?;
        outcome.state_next_step(if prepared.delivery.intent == Intent::GiveUp {
            Purpose::GivingUp
        } else {
            Purpose::Order
        });
        self.record(LegAttempt { sent, prepared: &prepared.leg }, &outcome);
        Ok(Recorded { may_be_approved: may_be_approved(&outcome), result: outcome })
    }

    /// Like [`Self::decide`], for a batch or a group. `send` returns an outcome for each leg.
    pub(in crate::http) async fn decide_all<'a>(
        &mut self,
        order: &Order<ManyLegs>,
        batch: &mut PreparedLegs<'a>,
        send: impl AsyncFnOnce(&PreparedLegs<'a>) -> Result<Vec<Box<OutcomeJson>>, Problem>,
    ) -> Result<Recorded<Vec<Box<OutcomeJson>>>, Problem> {
        let sent = &order.legs.legs;
        let attempts = sent.iter().zip(batch.legs.iter()).map(|(sent, prepared)| LegAttempt { sent, prepared });
        let intents: Vec<_> = attempts.map(|attempt| self.intent(attempt)).collect();
        batch.set_intents(&intents);

        let mut outcomes = send(batch).await?;
        let gives_up_all = order.intent == Intent::GiveUp || order.legs.together && intents.contains(&Intent::GiveUp);
        for (at, outcome) in outcomes.iter_mut().enumerate() {
            let gives_up = gives_up_all || intents[at] == Intent::GiveUp;
            outcome.state_next_step(if gives_up { Purpose::GivingUp } else { Purpose::Row });
            self.record(LegAttempt { sent: &sent[at], prepared: &batch.legs[at] }, outcome);
        }
        Ok(Recorded { may_be_approved: outcomes.iter().any(|outcome| may_be_approved(outcome)), result: outcomes })
    }

    fn intent(&self, attempt: LegAttempt<'_>) -> Intent {
        match self.earlier_refusal(attempt) {
            // Only the site knows whether somebody has given the order up since.
            Some(IdRefusal::CameLate) => Intent::Overdue,
            _ if self.has_ended(attempt) => Intent::GiveUp,
            _ => Intent::Pay,
        }
    }

    /// Returns true if an attempt must not pay any more.
    fn has_ended(&self, attempt: LegAttempt<'_>) -> bool {
        let is_refused = |order: OrderIdentity| self.of_others.iter().any(|orders| orders.contains(&order));
        !self.of_others.is_empty() && attempt.identities().any(is_refused) || self.earlier_refusal(attempt).is_some()
    }

    fn earlier_refusal(&self, attempt: LegAttempt<'_>) -> Option<IdRefusal> {
        let id = attempt.refusable_id()?;
        locked(&self.ids).all.get(&(id, self.client)).copied()
    }

    /// Records the outcome that the caller will get.
    fn record(&mut self, attempt: LegAttempt<'_>, outcome: &OutcomeJson) {
        // A conflict is about a different request, so it says nothing about this order.
        if outcome.outcome != OutcomeCode::Refused || outcome.has_code(Code::CONFLICT) {
            return;
        }

        self.own.extend(attempt.identities());
        if let Some(id) = attempt.refusable_id() {
            let came_late = outcome.has_code(&Refusal::TooLate) && outcome.next_step == Some(NextStep::NewId);
            locked(&self.ids).insert((id, self.client), if came_late { IdRefusal::CameLate } else { IdRefusal::Final });
        }
    }
}

impl LegAttempt<'_> {
    /// Returns the identity of the order by its accounts, and by what it searches for. A search can fail for one attempt
    /// and succeed for the next, so the two may have only the second identity in common.
    fn identities(self) -> impl Iterator<Item = OrderIdentity> {
        let Self { sent, prepared } = self;
        let identity = |kind, payers: Option<&AccountList>| {
            let reference = canonical(prepared.details.reference.as_deref()?).into_owned();
            let payers = payers.into_iter().flat_map(AccountList::iter).map(|payer| payer.whole()).collect();
            Some(OrderIdentity { kind, payers, reference })
        };

        let has_accounts = sent.lookup.is_none() || prepared.fault.is_none();
        let by_accounts = has_accounts.then(|| identity(kind_of(prepared), Some(&prepared.from)));
        let by_search = sent.lookup.as_ref().map(|lookup| match &lookup.payment {
            Some(sale) => identity(OrderKind::RefundOf(canonical(sale.trim()).into_owned()), lookup.payers.as_ref()),
            None => identity(kind_of(sent), None),
        });
        [by_accounts, by_search].into_iter().flatten().flatten()
    }

    /// Returns the caller's id, if the attempt can be refused before a site has seen that id.
    fn refusable_id(self) -> Option<TransferId> {
        if self.sent.lookup.is_some() || self.sent.opens_payee { self.sent.id } else { None }
    }
}

fn kind_of(leg: &OneLeg) -> OrderKind {
    match (leg.kind, leg.details.from_hold) {
        (LegKind::ReplaceHold(old), _) => OrderKind::Replacement(old),
        (LegKind::Hold, _) => OrderKind::Hold,
        (LegKind::Step, Some(hold)) => OrderKind::Step(hold),
        (_, Some(hold)) if leg.amount == Amount::ZERO => OrderKind::Release(hold),
        (_, Some(hold)) => OrderKind::Charge(hold),
        _ if leg.details.is_refund() => OrderKind::Refund,
        _ => OrderKind::Payment,
    }
}

/// An id, and the client that has chosen it.
type CallerId = (TransferId, Option<ClientName>);

/// The last answer that a refused id has got.
#[derive(Clone, Copy, PartialEq, Eq)]
enum IdRefusal {
    CameLate,
    Final,
}

/// The most recent ids that may have been refused without a site.
#[derive(Default)]
pub(in crate::http) struct RefusedIds {
    all: BTreeMap<CallerId, IdRefusal>,
    by_age: VecDeque<CallerId>,
}

impl RefusedIds {
    fn insert(&mut self, id: CallerId, refusal: IdRefusal) {
        if self.all.insert(id, refusal).is_none() {
            self.by_age.push_back(id);
        }
        if self.by_age.len() > IDS_MAX
            && let Some(oldest) = self.by_age.pop_front()
        {
            self.all.remove(&oldest);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::output::json::ReasonJson;

    #[test]
    fn l19_the_refusal_of_a_step_does_not_end_the_final_charge_in_its_place() {
        let charge = Order::charge_hold(7.into(), Amount::new(5)).reference("job");
        let [step, last] = [charge.clone().keep().legs, charge.legs];
        let attempt = |leg| LegAttempt { sent: leg, prepared: leg };

        let reason = ReasonJson::new(&Refusal::SiteLimit, None);
        let mut refusals = Refusals::new(None, Arc::default());
        refusals.record(attempt(&step), &OutcomeJson::without_entry(1.into(), OutcomeCode::Refused, reason));

        let waiting = Refusals { of_others: vec![refusals.own.into()], ..Refusals::new(None, refusals.ids) };
        assert_eq!([&step, &last].map(|leg| waiting.intent(attempt(leg))), [Intent::GiveUp, Intent::Pay]);
    }

    #[test]
    fn r20_r22_the_outcome_of_an_attempt_determines_the_intent_of_the_others() {
        use Intent::{GiveUp, Overdue, Pay};
        use OutcomeCode::{NotSent, Refused, Unknown};
        let void = |id: u128| Order::refund_of("S-1", None).reference("V-1").id(id.into()).legs;
        let [first, other] = [1, 2].map(void);
        let attempt = |leg| LegAttempt { sent: leg, prepared: leg };
        let too_late = || Code::from(&Refusal::TooLate);

        // The intents are those of a later copy, of another attempt that is waiting, and of a new try.
        for (code, reason, next_step, expected) in [
            (Refused, Code::from(&Refusal::Frozen), NextStep::Final, [GiveUp, GiveUp, Pay]),
            (Refused, too_late(), NextStep::Final, [GiveUp, GiveUp, Pay]),
            (Refused, too_late(), NextStep::NewId, [Overdue, GiveUp, Pay]),
            (Refused, Code::CONFLICT, NextStep::Final, [Pay; 3]),
            (NotSent, Code::KEY, NextStep::Final, [Pay; 3]),
            (Unknown, too_late(), NextStep::Repeat, [Pay; 3]),
        ] {
            let mut outcome = OutcomeJson::without_entry(1.into(), code, ReasonJson::new(reason, None));
            outcome.next_step = Some(next_step);
            let mut refusals = Refusals::new(None, Arc::default());
            refusals.record(attempt(&first), &outcome);

            let later = Refusals::new(None, refusals.ids.clone());
            let waiting = Refusals { of_others: vec![refusals.own.into()], ..Refusals::new(None, refusals.ids) };
            let intents =
                [later.intent(attempt(&first)), waiting.intent(attempt(&other)), later.intent(attempt(&other))];
            assert_eq!(intents, expected, "{code:?}, {next_step:?}");
        }
    }
}
