//! Makes the attempts of one order take turns, in the order in which the server has read them.
//!
//! Each attempt has an id of its own, and a site's refusal is final only for that id. Without turns, an earlier attempt
//! could pause between two calls to the site, be overtaken by a retry that is refused, and then pay. The ledger cannot
//! prevent that, because it knows nothing of an attempt that it has answered with `Busy`.
//!
//! A request also passes its refusals on to the requests that wait behind it, so that those cannot pay either.
//!
//! An earlier request may not have been read yet, for example because its thread is busy. A roll call brings it into the
//! queue before a refusal is sent, and before a refund or a release looks for the order that it undoes.

use std::collections::BTreeSet;
use std::hash::{BuildHasher as _, Hash as _, Hasher as _};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use actix_web::http::StatusCode;
use foldhash::fast::RandomState;
use hashbrown::HashTable;
use tokio::sync::Semaphore;
use tokio::time::{Instant, sleep_until, timeout_at};

use super::key::Key;
use super::refusals::{Recorded, Refusals, RefusedIds, RefusedOrders};
use crate::client::keys::reference_for;
use crate::client::locked;
use crate::http::orders::new_payment::NewPayment;
use crate::http::requests::answer::Problem;
use crate::http::server::roll_call::RollCalls;
use crate::ledger::details::canonical;
use crate::types::{ClientName, TransferId};
use crate::wire::client::FailureCode;
use crate::wire::delays::{Delay, DelayTimer};

/// Number of claims for which the table keeps its memory while it is empty.
const IDLE_CLAIMS_MAX: usize = 4_096;

/// Time for which the response with a refusal waits for the other attempts of its order to end.
const OTHERS_END_WITHIN: Duration = Duration::from_millis(500);

/// Time that a roll call gets even if its request has none left, because a refusal may come after the deadline.
const ROLL_CALL_MIN: Duration = Duration::from_secs(1);

/// The requests in progress, by the orders that they attempt.
#[derive(Default)]
pub(in crate::http) struct Turns {
    hasher: RandomState,
    queue: Mutex<TurnQueue>,
    refused_ids: Arc<Mutex<RefusedIds>>,
    roll_calls: RollCalls,
}

#[derive(Default)]
struct TurnQueue {
    last_arrival: u64,
    by_arrival: foldhash::HashMap<u64, RunningRequest>,
    /// An order has one claim for each of its attempts.
    by_order: HashTable<OrderClaim>,
}

struct RunningRequest {
    /// A hash of the caller's ids, if the ledger decides all requests with these ids as one.
    ids: Option<u64>,
    /// The arrivals of the requests that this one is queued behind.
    behind: BTreeSet<u64>,
    /// Created by the first request that waits for this one, and closed at its end.
    end: Option<Arc<Semaphore>>,
    /// The refusals that other requests have got since this one was read.
    refusals_of_others: Vec<RefusedOrders>,
    /// The refusals of this request, from the end of its work until its response.
    unsent_refusals: Option<RefusedOrders>,
}

impl RunningRequest {
    fn end(&mut self) -> Arc<Semaphore> {
        self.end.get_or_insert_with(|| Arc::new(Semaphore::new(0))).clone()
    }
}

/// A request's place in the queue of one order. A collision of hashes only makes a request wait.
struct OrderClaim {
    /// A hash of the client, and of a reference, key or id.
    name: u64,
    /// A hash of the name, and of the payer or the hold within which the name is unique.
    order: u64,
    arrival: u64,
}

/// The parts of a request that identify its orders.
pub(in crate::http) struct OrderNames<'a> {
    /// Each client has its own queues, so that it cannot delay the orders of another one.
    pub(in crate::http) client: Option<ClientName>,
    pub(in crate::http) payments: &'a [Box<NewPayment>],
    pub(in crate::http) key: Option<&'a Key>,
}

/// A request's right to run after the earlier attempts of its orders. It belongs to the work, which can outlive the
/// caller's connection.
pub(in crate::http) struct Turn {
    turns: Arc<Turns>,
    client: Option<ClientName>,
    arrival: u64,
    orders: Vec<u64>,
    /// The names of the orders that this request undoes.
    undone: BTreeSet<u64>,
    earlier: Vec<Arc<Semaphore>>,
    deadline: Instant,
    /// The end of the wait for the earlier attempts.
    waits_until: Instant,
    may_be_approved: bool,
}

impl Turns {
    pub(in crate::http) fn new(roll_calls: RollCalls) -> Self {
        Self { roll_calls, ..Self::default() }
    }

    /// Queues all payments of a request in one step, so that no two requests wait for each other.
    pub(in crate::http) fn enter(self: &Arc<Self>, request: &OrderNames<'_>, deadline: Instant) -> Turn {
        let names = NameHasher { state: &self.hasher, client: self.hasher.hash_one(request.client) };
        let ids = names.joined_ids(request);
        let prerequisites = names.prerequisites(request);

        let queue = &mut *locked(&self.queue);
        queue.last_arrival += 1;
        let arrival = queue.last_arrival;

        let mut behind = BTreeSet::new();
        if !prerequisites.is_empty() {
            let claims = queue.by_order.iter().filter(|claim| prerequisites.contains(&claim.name));
            behind.extend(claims.map(|claim| claim.arrival));
        }

        let mut orders = Vec::with_capacity(request.payments.len());
        names.for_each_order(request, |name, order| {
            let mut is_claimed = false;
            for claim in queue.by_order.iter_hash(order).filter(|claim| claim.order == order) {
                is_claimed |= claim.arrival == arrival;
                behind.insert(claim.arrival);
            }
            if !is_claimed {
                queue.by_order.insert_unique(order, OrderClaim { name, order, arrival }, |claim| claim.order);
                orders.push(order);
            }
        });

        // This request is added last, so that it does not wait for itself.
        let unsent_refusals = |other| queue.by_arrival.get(other)?.unsent_refusals.clone();
        let refusals_of_others = behind.iter().filter_map(unsent_refusals).collect();
        let earlier = behind.iter().filter_map(|other| queue.end_to_await(*other, ids)).collect();
        let running = RunningRequest { ids, behind, end: None, refusals_of_others, unsent_refusals: None };
        queue.by_arrival.insert(arrival, running);

        // A charge needs no roll call: if it overtakes its hold, it is refused, and no money moves.
        let is_undo = request.payments.iter().any(|payment| payment.is_undo());
        let undone = if is_undo { prerequisites } else { BTreeSet::new() };
        let client = request.client;
        Turn {
            turns: self.clone(),
            client,
            arrival,
            orders,
            undone,
            earlier,
            deadline,
            waits_until: deadline,
            may_be_approved: false,
        }
    }

    fn leave(&self, arrival: u64, orders: &[u64]) {
        let mut queue = locked(&self.queue);
        for &order in orders {
            if let Ok(claim) =
                queue.by_order.find_entry(order, |claim| claim.order == order && claim.arrival == arrival)
            {
                claim.remove();
            }
        }
        if queue.by_order.is_empty() {
            queue.by_order.shrink_to(IDLE_CLAIMS_MAX, |claim| claim.order);
        }

        if let Some(end) = queue.by_arrival.remove(&arrival).and_then(|request| request.end) {
            end.close();
        }
    }
}

impl TurnQueue {
    /// Returns the end of an earlier request, unless the ledger joins it with a request that has these ids.
    fn end_to_await(&mut self, arrival: u64, ids: Option<u64>) -> Option<Arc<Semaphore>> {
        let earlier = self.by_arrival.get_mut(&arrival).filter(|earlier| ids.is_none() || earlier.ids != ids)?;
        Some(earlier.end())
    }

    /// Queues a request behind the later requests that have one of these names, and returns their ends.
    fn queue_behind_later(&mut self, arrival: u64, names: &BTreeSet<u64>) -> Vec<Arc<Semaphore>> {
        let claims = self.by_order.iter().filter(|claim| claim.arrival > arrival && names.contains(&claim.name));
        let mut later: BTreeSet<_> = claims.map(|claim| claim.arrival).collect();

        // A later request may wait for this one, such as the retry of a batch that has both a sale and its refund.
        later.retain(|other| !self.is_behind(*other, arrival));
        if let Some(request) = self.by_arrival.get_mut(&arrival) {
            request.behind.extend(&later);
        }
        later.into_iter().filter_map(|other| self.end_to_await(other, None)).collect()
    }

    /// Returns true if a request waits for `other`, directly or through further requests.
    fn is_behind(&self, arrival: u64, other: u64) -> bool {
        let mut reached = BTreeSet::new();
        let mut unvisited = vec![arrival];
        while let Some(next) = unvisited.pop() {
            if reached.insert(next)
                && let Some(request) = self.by_arrival.get(&next)
            {
                unvisited.extend(&request.behind);
            }
        }
        reached.contains(&other)
    }

    /// Gives the refusals of a request to all others that have a claim on one of its `orders`, and returns their ends.
    fn pass_on(&mut self, arrival: u64, orders: &[u64], refused: &RefusedOrders) -> Vec<Arc<Semaphore>> {
        let claims_on = |order: u64| self.by_order.iter_hash(order).filter(move |claim| claim.order == order);
        let claims = orders.iter().copied().flat_map(claims_on);
        let others: BTreeSet<_> = claims.map(|claim| claim.arrival).filter(|other| *other != arrival).collect();

        let notify = |other| {
            let request = self.by_arrival.get_mut(&other)?;
            request.refusals_of_others.push(refused.clone());
            Some(request.end())
        };
        others.into_iter().filter_map(notify).collect()
    }
}

impl Turn {
    pub(in crate::http) fn wait_at_most_until(&mut self, until: Instant) {
        self.waits_until = self.deadline.min(until);
    }

    /// Waits for the earlier attempts, and then runs `work`, which must have the deadline of this turn. The work sends its
    /// order through the [`Refusals`].
    ///
    /// # Errors
    /// Those of `work`, which mean that it has sent nothing, or `timed_out` if the deadline comes before the turn or
    /// the end of a roll call.
    pub(in crate::http) async fn run<C, T>(
        mut self,
        client: C,
        work: impl AsyncFnOnce(C, &mut Refusals) -> Result<Recorded<T>, Problem>,
    ) -> Result<T, Problem> {
        if !self.undone.is_empty() {
            self.hold_roll_call().await?;
            self.queue_behind_undone();
        }

        let mut refusals = Refusals::new(self.client, self.turns.refused_ids.clone());
        if !self.earlier.is_empty() {
            refusals.of_others = self.wait_for_earlier().await?;
        }

        // The flag stays set if the work is aborted.
        self.may_be_approved = true;
        let result = work(client, &mut refusals).await;
        self.may_be_approved = result.as_ref().is_ok_and(Recorded::may_be_approved);

        if result.is_ok() && !refusals.own.is_empty() {
            // The request still has its turn, so the attempts that the roll call finds queue behind it.
            self.hold_roll_call().await?;
            self.end_other_attempts(refusals.own.into()).await;
        }
        result.map(Recorded::into_inner)
    }

    /// Waits until every request that has arrived by now is in the queue.
    async fn hold_roll_call(&self) -> Result<(), Problem> {
        let _timer = DelayTimer::start(Delay::Turn);
        if self.turns.roll_calls.hold(self.waits_until.max(Instant::now() + ROLL_CALL_MIN)).await {
            return Ok(());
        }
        let why =
            "The result is unknown, because the node has not read all earlier requests yet. Send the request again.";
        Err(Problem::new(StatusCode::GATEWAY_TIMEOUT, FailureCode::TimedOut, why))
    }

    /// Makes this request wait for the orders that it undoes, also if they were read after it.
    fn queue_behind_undone(&mut self) {
        let later = locked(&self.turns.queue).queue_behind_later(self.arrival, &self.undone);
        self.earlier.extend(later);
    }

    /// Waits for the earlier attempts, and returns the refusals that they got.
    async fn wait_for_earlier(&mut self) -> Result<Vec<RefusedOrders>, Problem> {
        if !have_ended(std::mem::take(&mut self.earlier), self.waits_until).await {
            // The response has no id, because cancelling this attempt would say nothing about the earlier one.
            let why = "The result is unknown, because an earlier request for this order is still in progress. Send the \
                       request again.";
            return Err(Problem::new(StatusCode::GATEWAY_TIMEOUT, FailureCode::TimedOut, why));
        }

        let mut queue = locked(&self.turns.queue);
        let request = queue.by_arrival.get_mut(&self.arrival);
        Ok(request.map_or_default(|request| std::mem::take(&mut request.refusals_of_others)))
    }

    /// Passes refusals on to the other attempts of these orders, and lets those end before the caller hears anything.
    /// Otherwise their own refusals could end the new try that the caller sends next.
    async fn end_other_attempts(&self, refused: RefusedOrders) {
        let others = {
            let queue = &mut *locked(&self.turns.queue);
            let others = queue.pass_on(self.arrival, &self.orders, &refused);

            // A batch with an undecided row keeps its turn, so nothing behind it can end now.
            if self.may_be_approved {
                return;
            }
            let Some(own) = queue.by_arrival.get_mut(&self.arrival) else { return };
            own.unsent_refusals = Some(refused);
            own.end().close();
            others
        };
        have_ended(others, Instant::now() + OTHERS_END_WITHIN).await;
    }
}

/// Waits for the ends of requests. Returns false if the deadline comes first.
async fn have_ended(ends: Vec<Arc<Semaphore>>, deadline: Instant) -> bool {
    let _timer = DelayTimer::start(Delay::Turn);
    for end in ends {
        if timeout_at(deadline, end.acquire()).await.is_err() {
            return false;
        }
    }
    true
}

impl Drop for Turn {
    /// Passes the turn on. An undecided request keeps it until its deadline, after which no site approves the request.
    fn drop(&mut self) {
        if !self.may_be_approved || self.deadline <= Instant::now() {
            return self.turns.leave(self.arrival, &self.orders);
        }

        // Without a runtime, the server has stopped.
        let Ok(runtime) = tokio::runtime::Handle::try_current() else { return };
        let Self { arrival, deadline, .. } = *self;
        let turns = self.turns.clone();
        let orders = std::mem::take(&mut self.orders);
        runtime.spawn(async move {
            sleep_until(deadline).await;
            turns.leave(arrival, &orders);
        });
    }
}

/// Hashes the names in the requests of one client.
struct NameHasher<'a> {
    state: &'a RandomState,
    client: u64,
}

impl NameHasher<'_> {
    fn of_text(&self, text: &str) -> u64 {
        self.state.hash_one((self.client, &*canonical(text)))
    }

    fn of_id(&self, id: TransferId) -> u64 {
        self.state.hash_one((self.client, id))
    }

    /// Passes the hashes of each name and its order to `visit`. Attempts of one order may differ in all other fields.
    fn for_each_order(&self, request: &OrderNames<'_>, mut visit: impl FnMut(u64, u64)) {
        let key = request.key.map(|key| match key {
            Key::Id(id) => self.of_id(*id),
            Key::Reference(text) => self.of_text(text),
        });

        for (position, payment) in request.payments.iter().enumerate() {
            let reference = match (payment.own_reference(), request.key) {
                (Some(text), _) => Some(self.of_text(text)),
                // A later request may name this payment of a batch by its generated reference.
                (None, Some(Key::Reference(key))) => Some(self.of_text(&reference_for(key, &position.to_string()))),
                (None, _) => None,
            };
            for name in [reference, payment.id.map(|id| self.of_id(id)), key].into_iter().flatten() {
                match (payment.from_hold, &payment.from) {
                    (Some(hold), _) => visit(name, self.state.hash_one((name, hold))),
                    // A till may omit the site of an account.
                    (None, Some(payers)) if !payment.is_refund() => {
                        for payer in payers.0.iter() {
                            visit(name, self.state.hash_one((name, payer.whole().name())));
                        }
                    }
                    // The account that pays a refund is known only after a search.
                    (None, _) => visit(name, name),
                }
            }
        }
    }

    /// Returns the names of the sales that a request refunds, and of the holds that it ends. If it overtook them, it
    /// would report that there is nothing to undo.
    fn prerequisites(&self, request: &OrderNames<'_>) -> BTreeSet<u64> {
        let mut names = BTreeSet::new();
        for payment in request.payments {
            if let Some(id) = payment.refund_of.or(payment.from_hold) {
                names.insert(self.of_id(id));
            }
            if let Some(sale) = &payment.of {
                names.insert(self.of_text(sale));
                names.extend(sale.trim().parse().ok().map(|id| self.of_id(id)));
            }
        }
        names
    }

    /// Returns a hash of the caller's ids, if each payment has one. A payment that lacks its accounts or opens its
    /// payee counts as having none, because the client can refuse it before the ledger has seen its id.
    fn joined_ids(&self, request: &OrderNames<'_>) -> Option<u64> {
        let key = if let Some(Key::Id(id)) = request.key { Some(*id) } else { None };

        let mut hasher = self.state.build_hasher();
        for payment in request.payments {
            if payment.to.is_none() || payment.open {
                return None;
            }
            let id = payment.id.or(key)?;
            (id, payment.at).hash(&mut hasher);
        }
        Some(hasher.finish())
    }
}

#[cfg(test)]
mod tests {
    use std::future::pending;

    use futures_util::FutureExt as _;
    use serde_json::{Value, json};

    use super::*;

    const ID: &str = "01ARZ3NDEKTSV4RRFFQ69G5FAV";

    fn enter(turns: &Arc<Turns>, client: &str, rows: &[Value], seconds: u64) -> Turn {
        let payments: Vec<_> = rows.iter().map(|row| serde_json::from_str(&row.to_string()).unwrap()).collect();
        let request = OrderNames { client: client.parse().ok(), payments: &payments, key: None };
        turns.enter(&request, Instant::now() + Duration::from_secs(seconds))
    }

    fn sale(from: impl Into<Value>, reference: &str) -> Value {
        json!({ "from": from.into(), "to": "B", "amount": 5, "reference": reference })
    }

    fn with_id(mut row: Value) -> Value {
        row["id"] = ID.into();
        row
    }

    #[tokio::test]
    async fn a_request_waits_only_for_attempts_of_its_orders_and_for_what_it_undoes() {
        let first = || sale("ann@A", "17");
        let void = |of: &str| json!({ "of": of, "reference": "18" });

        for (earlier, client, later, waits) in [
            (first(), "till", vec![first()], true),
            (first(), "till", vec![sale("ann", " 17 ")], true),
            (first(), "till", vec![sale(json!(["promo@A", "ann..A@B"]), "17")], true),
            (first(), "till", vec![sale("bob@A", "16"), first()], true),
            (first(), "till", vec![with_id(first())], true),
            (first(), "till", vec![void("17")], true),
            (with_id(first()), "till", vec![void(ID)], true),
            (with_id(void("17")), "till", vec![with_id(void("17"))], true),
            (with_id(first()), "till", vec![with_id(first())], false),
            (first(), "other", vec![first()], false),
            (first(), "till", vec![sale("bob@A", "17"), sale("bob@A", "17")], false),
            (first(), "till", vec![sale("ann@A", "16"), void("16")], false),
            (sale("ann@A", " "), "till", vec![sale("ann@A", " ")], false),
        ] {
            let turns = Arc::default();
            let running = enter(&turns, "till", std::slice::from_ref(&earlier), 10);
            assert_eq!(
                enter(&turns, client, &later, 10).earlier.len(),
                usize::from(waits),
                "{later:?} after {earlier}"
            );

            drop(running);
            let queue = locked(&turns.queue);
            assert!(queue.by_order.is_empty() && queue.by_arrival.is_empty());
        }
    }

    #[tokio::test]
    async fn a_refund_waits_for_a_sale_that_is_read_after_it_unless_that_sale_waits_for_the_refund() {
        let void = |of: &str| json!({ "of": of, "reference": format!("void-{of}") });
        let ann = |reference| sale("ann@A", reference);

        for (requests, expected) in [
            (vec![vec![void("1")], vec![ann("1")], vec![ann("2")]], vec![1, 0, 0]),
            (vec![vec![ann("1"), void("1")], vec![ann("1"), void("1")]], vec![0, 1]),
            (vec![vec![void("1"), ann("2")], vec![ann("2"), ann("3")], vec![ann("3"), ann("1")]], vec![0, 1, 1]),
            (vec![vec![void("1"), ann("3")], vec![ann("1"), void("2")], vec![ann("2"), ann("3")]], vec![1, 0, 1]),
        ] {
            let turns = Arc::default();
            let mut queued: Vec<_> = requests.iter().map(|rows| enter(&turns, "till", rows, 10)).collect();
            queued.iter_mut().for_each(Turn::queue_behind_undone);
            let awaited: Vec<_> = queued.iter().map(|turn| turn.earlier.len()).collect();
            assert_eq!(awaited, expected, "{requests:?}");
        }
    }

    #[tokio::test]
    async fn a_payment_of_a_batch_is_queued_under_its_generated_reference() {
        let turns = Arc::<Turns>::default();
        let payments = [serde_json::from_str(&sale("ann@A", "").to_string()).unwrap()];
        let key = Key::Reference("K".to_owned());
        let request = OrderNames { client: "till".parse().ok(), payments: &payments, key: Some(&key) };
        let _batch = turns.enter(&request, Instant::now());

        let waits =
            ["K#0", "K#1"].map(|reference| enter(&turns, "till", &[sale("ann@A", reference)], 10).earlier.len());
        assert_eq!(waits, [1, 0]);
    }

    #[tokio::test(start_paused = true)]
    async fn work_that_is_aborted_or_ends_unknown_keeps_its_turn_until_its_deadline() {
        let turns = Arc::default();
        let attempt = |seconds| enter(&turns, "till", &[sale("ann@A", "17")], seconds);
        let began = Instant::now();
        let start_time =
            |is_unknown| async move |(), _: &mut Refusals| Ok(Recorded::new(began.elapsed().as_secs(), is_unknown));

        assert!(attempt(10).run::<_, ()>((), async |(), _: &mut Refusals| pending().await).now_or_never().is_none());
        assert!(attempt(5).run((), start_time(false)).await.unwrap_err().has_code("timed_out"));
        assert_eq!(attempt(15).run((), start_time(true)).await.unwrap(), 10);
        assert_eq!(attempt(60).run((), start_time(false)).await.unwrap(), 20);
        assert_eq!(attempt(60).run((), start_time(false)).await.unwrap(), 20);
    }
}
