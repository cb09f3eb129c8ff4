//! Callers of the HTTP server: their admission, their rights, and the limit of their orders.
//!
//! A *caller* sends an HTTP request, and a *client* is the connection with the bank that the request borrows. An *order
//! call* moves money or changes an account. Each order call in progress has one of [`ORDERS_MAX`] *slots*.

use std::collections::{BTreeMap, VecDeque};
use std::future::{Ready, ready};
use std::sync::atomic::AtomicU64;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use actix_web::dev::Payload;
use actix_web::http::header::AUTHORIZATION;
use actix_web::{FromRequest, HttpRequest, web};
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::task::AbortHandle;
use tokio::time::{Instant, sleep};
use tracing::{Instrument as _, Span, debug_span};

use super::pool::{Borrowed, ClientPool, Login, Sharing};
use super::till;
use crate::client::locked;
use crate::http::attempts::key::Key;
use crate::http::attempts::timing;
use crate::http::attempts::turns::{OrderNames, Turn, Turns};
use crate::http::orders::new_payment::NewPayment;
use crate::http::requests::answer::Problem;
use crate::http::server::roll_call::RollCalls;
use crate::http::{ServerState, Watched};
use crate::ledger::Wait;
use crate::ledger::home::WAIT_MS_MAX;
use crate::service::TimedOrder;
use crate::types::{ClientName, NodeId};
use crate::wire::access::identity::Fingerprint;
use crate::wire::access::rights::Grants;
use crate::wire::access::{Access, BankFacts};
use crate::wire::client::{CallBody, FailureCode};
use crate::wire::reach::{Budget, Readiness};

/// Maximum number of requests in progress that move money or change an account.
pub(crate) const ORDERS_MAX: usize = 1_024;

/// How long a request waits for a slot if all are taken.
const FREE_WITHIN: Duration = Duration::from_secs(1);

/// How long a till's order waits for its earlier attempts. Those end a little sooner, unless they have no budget.
const TURN_WITHIN: Duration = Duration::from_millis(WAIT_MS_MAX + 200);

pub(in crate::http) struct Clients {
    pool: Arc<ClientPool>,
    access: Option<Access>,
    monitor: Watched,
    /// The facts of this node, for its units.
    facts: BankFacts,
    slots: Arc<Semaphore>,
    turns: Arc<Turns>,
    /// The greatest height that each till has been told. Without an access file, all tills count as one.
    seen_by_tills: Mutex<BTreeMap<Option<ClientName>, Arc<AtomicU64>>>,
    /// Running work whose callers have disconnected, the oldest first. New requests can take its slots.
    abandoned: Mutex<VecDeque<(OwnedSemaphorePermit, AbortHandle)>>,
}

impl Clients {
    pub(in crate::http) fn new(
        pool: Arc<ClientPool>,
        access: Option<Access>,
        monitor: Watched,
        roll_calls: RollCalls,
    ) -> Arc<Self> {
        let slots = Arc::new(Semaphore::new(ORDERS_MAX));
        let facts = monitor().service().ports.facts().clone();
        Arc::new(Self {
            pool,
            access,
            monitor,
            facts,
            slots,
            turns: Arc::new(Turns::new(roll_calls)),
            seen_by_tills: Mutex::default(),
            abandoned: Mutex::default(),
        })
    }

    /// Admits a caller that has a token of this bank, or needs none. The node that decides a request checks the
    /// caller's rights.
    pub(super) fn admit(self: &Arc<Self>, token: Option<&str>) -> Result<HttpCaller, Problem> {
        let clients = self.clone();
        let token = token.map(Box::<str>::from);
        match &self.access {
            None => Ok(HttpCaller { clients, name: None, token: None, till_site: None, trace_id: None, budget: None }),
            Some(access) => {
                let token = token.ok_or_else(|| {
                    Problem::unauthorized(
                        "Authentication is required. Send a token of this bank as Authorization: Bearer pxb_..."
                            .to_owned(),
                    )
                })?;
                let credentials = access.now();
                let rights = credentials
                    .rights()
                    .map_err(|why| Problem::busy(format!("the node is not serving requests yet: {why}")))?;
                let fingerprint = Fingerprint::of(token.as_bytes());
                match rights.of_token(fingerprint) {
                    Some(name) => Ok(HttpCaller {
                        clients,
                        name: Some(name),
                        token: Some(token),
                        till_site: None,
                        trace_id: None,
                        budget: None,
                    }),
                    None => Err(Problem::unauthorized(rights.no_owner(fingerprint))),
                }
            }
        }
    }

    /// Takes a slot among the orders. If all are taken, aborts the oldest work whose caller has
    /// disconnected.
    fn take_slot(&self) -> Option<OwnedSemaphorePermit> {
        if let Ok(slot) = self.slots.clone().try_acquire_owned() {
            return Some(slot);
        }
        let mut abandoned = locked(&self.abandoned);
        let finished = abandoned.iter().position(|(_, task)| task.is_finished());
        let (slot, task) = abandoned.remove(finished.unwrap_or(0))?;
        task.abort();
        Some(slot)
    }
}

/// A caller that has been admitted.
pub(in crate::http) struct HttpCaller {
    clients: Arc<Clients>,
    name: Option<ClientName>,
    token: Option<Box<str>>,
    /// The site in the header of a till.
    till_site: Option<NodeId>,
    /// The trace in the header `traceparent`.
    trace_id: Option<u128>,
    /// Set by [`HttpCaller::in_time`] for a till of this site.
    budget: Option<Budget>,
}

impl HttpCaller {
    /// Returns the caller's name and rights, or `None` without an access file. All nodes have the same access file.
    pub(in crate::http) fn grants(&self) -> Result<Option<(ClientName, Grants)>, Problem> {
        self.with_grants(|name, grants| (name, grants.clone()))
    }

    /// Returns the site at which the caller is a till, by its header or by the access file.
    pub(in crate::http) fn till_site(&self) -> Option<NodeId> {
        self.till_site.or_else(|| self.clients.access.as_ref()?.now().rights().ok()?.site_of_till(self.name?))
    }

    /// Starts the budget of this request, if the caller is a till of this site (A10). Every route that a customer waits
    /// for calls this.
    pub(in crate::http) fn in_time(self) -> Self {
        let Some(site) = self.till_site() else { return self };
        let budget = (self.clients.monitor)().service().budget_from(Instant::now());
        let applies = budget.site == site && budget.signal.now().readiness != Readiness::Unavailable;
        Self { budget: applies.then_some(budget), ..self }
    }

    /// Like [`HttpCaller::in_time`], unless the caller has asked to wait for a block.
    pub(in crate::http) fn in_time_unless_settling(self, wait: Option<Wait>) -> Self {
        if wait == Some(Wait::Settled) { self } else { self.in_time() }
    }

    pub(in crate::http) fn has_budget(&self) -> bool {
        self.budget.is_some()
    }

    /// Returns the patterns of the accounts that pay at tills, by the access file.
    pub(in crate::http) fn card_patterns(&self) -> Vec<String> {
        let Some(access) = &self.clients.access else { return Vec::new() };
        let credentials = access.now();
        credentials.rights().into_iter().flat_map(|rights| rights.card_patterns()).collect()
    }

    /// Passes the caller's present name and rights to `read`. Returns `None` without an access file, and an error if
    /// the token has been withdrawn since the caller was admitted.
    fn with_grants<T>(&self, read: impl FnOnce(ClientName, &Grants) -> T) -> Result<Option<T>, Problem> {
        let (Some(access), Some(token)) = (&self.clients.access, &self.token) else { return Ok(None) };
        self.clients.admit(Some(token))?;
        let credentials = access.now();
        let rights = credentials.rights().ok();
        let name = rights.and_then(|rights| rights.of_token(Fingerprint::of(token.as_bytes())));
        let result = rights.zip(name).and_then(|(rights, name)| Some(read(name, rights.clients.get(&name)?)));
        result.map(Some).ok_or_else(|| Problem::unauthorized("this token is no longer valid"))
    }

    /// Checks the caller's right to data that this server has already read. Other requests are checked by the node that
    /// answers them.
    pub(in crate::http) fn check(&self, ask: &CallBody) -> Result<(), Problem> {
        let facts = self.clients.access.as_ref().map_or_default(|access| access.facts().clone());
        let allow = |name, grants: &Grants| grants.allow_in(&facts, ask).map_err(|what| format!("{name} {what}"));
        let allowed = self.with_grants(allow)?;
        allowed.unwrap_or(Ok(())).map_err(|why| Problem::forbidden(FailureCode::BadCall, why))
    }

    /// Returns true if the caller may read all accounts, and so the chain.
    pub(in crate::http) fn can_read_all(&self) -> bool {
        self.with_grants(|_, grants| grants.may_read_all()).is_ok_and(|reads| reads.unwrap_or(true))
    }

    /// Returns the fingerprint of the caller's token, as in the audit log.
    pub(in crate::http) fn fingerprint(&self) -> Option<Fingerprint> {
        self.token.as_ref().map(|token| Fingerprint::of(token.as_bytes()))
    }

    /// Returns a client with the caller's credentials. Requests call this after they have been read completely, so that
    /// a slow sender occupies no client.
    pub(in crate::http) async fn client(&self) -> Result<Borrowed, Problem> {
        let permit = self.clients.pool.wait_for_turn().await?;
        let client = self.adapt(self.clients.pool.lend(self.login()?, permit)?);
        client.catch_up_with_till().await;
        Ok(client)
    }

    /// Makes a borrowed client act for this caller.
    fn adapt(&self, mut client: Borrowed) -> Borrowed {
        // The bank may have named its unit since the client connected, and no reply would report that.
        client.learn_units(&self.clients.facts.units());

        client.set_till_site(self.till_site);
        if self.has_budget() || self.till_site().is_some() {
            let seen = locked(&self.clients.seen_by_tills).entry(self.name).or_default().clone();
            client.serve_till(seen, self.budget.clone());
        }
        client
    }

    /// Returns the client that the caller's sales share, for work that asks no node.
    pub(super) fn shared_client(&self) -> Result<Borrowed, Problem> {
        Ok(self.adapt(self.clients.pool.lend_for_order(self.login()?, Sharing::Always)?))
    }

    /// Queues a request behind the earlier attempts of its orders. Handlers call this before they await anything,
    /// because a roll call expects a request that was read to be in the queue.
    pub(in crate::http) fn queue(&self, payments: &[Box<NewPayment>], key: Option<&Key>, deadline: Instant) -> Turn {
        let mut turn = self.clients.turns.enter(&OrderNames { client: self.name, payments, key }, deadline);
        if let Some(budget) = &self.budget {
            turn.wait_at_most_until(budget.arrived + TURN_WITHIN);
        }
        turn
    }

    /// Runs `work`, which moves money, to its end even if the caller disconnects: many programs send a payment and do
    /// not wait for the response.
    ///
    /// After a disconnect, the work may be aborted if other requests need its slot.
    pub(in crate::http) async fn run_to_completion<F: Future<Output: 'static> + 'static>(
        &self,
        order: TimedOrder,
        work: impl FnOnce(Borrowed) -> F,
    ) -> Result<F::Output, Problem> {
        self.run_order(order, Sharing::IfNeeded, work).await
    }

    /// Like [`Self::run_to_completion`], with a choice of the client.
    pub(in crate::http) async fn run_order<F: Future<Output: 'static> + 'static>(
        &self,
        order: TimedOrder,
        sharing: Sharing,
        work: impl FnOnce(Borrowed) -> F,
    ) -> Result<F::Output, Problem> {
        let busy = || Problem::busy(format!("The limit of {ORDERS_MAX} concurrent requests is reached. Try again."));
        let slot = wait_for_slot(|| self.clients.take_slot()).await.ok_or_else(busy)?;
        let client = self.adapt(self.clients.pool.lend_for_order(self.login()?, sharing)?);

        // The target is that of the order's span, so that one filter enables both.
        let span_of =
            |id| debug_span!(target: "paxos_banking::client", "request", trace_id = %format_args!("{id:032x}"));
        let span = self.trace_id.map_or_else(Span::none, span_of);

        // The future is large and still mostly empty. Allocating first lets the compiler create it in place.
        let work = Box::into_pin(Box::write(Box::new_uninit(), work(client)));
        let order = TimedOrder { trace_id: self.trace_id, ..order };
        let work = timing::watch(work.instrument(span), order, self.clients.monitor.clone());

        let mut running = RunningOrder { clients: &self.clients, work: None };
        let (work, _) = running.work.insert((work, slot));
        let output = work.await;
        running.work = None;
        Ok(output)
    }

    fn login(&self) -> Result<Login, Problem> {
        // The token may have been withdrawn while the request waited.
        let Self { clients, token, .. } = self.clients.admit(self.token.as_deref())?;
        Ok(Login(token.zip(clients.access.as_ref().map(Access::now))))
    }
}

/// Work with its slot. If this is dropped before the work has ended, a task continues it, and offers the slot to others.
struct RunningOrder<'a, F: Future<Output: 'static> + 'static> {
    clients: &'a Clients,
    work: Option<(F, OwnedSemaphorePermit)>,
}

impl<F: Future<Output: 'static> + 'static> Drop for RunningOrder<'_, F> {
    fn drop(&mut self) {
        if let Some((work, slot)) = self.work.take() {
            let mut abandoned = locked(&self.clients.abandoned);
            abandoned.retain(|(_, task)| !task.is_finished());
            abandoned.push_back((slot, actix_rt::spawn(work).abort_handle()));
        }
    }
}

impl FromRequest for HttpCaller {
    type Error = Problem;
    type Future = Ready<Result<Self, Problem>>;

    fn from_request(request: &HttpRequest, _: &mut Payload) -> Self::Future {
        let server_state = request.app_data::<web::Data<ServerState>>().expect("the server has it");
        let caller = server_state.clients.admit(token(request));
        ready(caller.and_then(|caller| {
            Ok(Self { till_site: till::site_of(request)?, trace_id: timing::trace_id(request), ..caller })
        }))
    }
}

/// Calls `take` until it returns a value, but not longer than [`FREE_WITHIN`]. If a caller has just disconnected, its
/// slot becomes free a moment later.
pub(in crate::http) async fn wait_for_slot<T>(take: impl Fn() -> Option<T>) -> Option<T> {
    const PAUSES: u32 = 20;
    for _ in 0..PAUSES {
        match take() {
            Some(taken) => return Some(taken),
            None => sleep(FREE_WITHIN / PAUSES).await,
        }
    }
    take()
}

/// Returns the bearer token of a request.
pub(in crate::http) fn token(request: &HttpRequest) -> Option<&str> {
    let (scheme, token) = str::from_utf8(request.headers().get(AUTHORIZATION)?.as_bytes()).ok()?.split_once(' ')?;
    // A token that a program has read from a file may begin with a byte order mark.
    scheme.eq_ignore_ascii_case("bearer").then_some(token.trim().trim_start_matches('\u{feff}'))
}
