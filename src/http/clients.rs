//! Callers of the HTTP server, and a pool of clients of the bank.
//!
//! Each request uses a client of its own, so that it does not wait for the answer to another request. Clients keep
//! their connections for later requests.

use std::collections::VecDeque;
use std::future::{Ready, ready};
use std::ops::Deref;
use std::sync::atomic::AtomicU64;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use actix_web::dev::Payload;
use actix_web::http::StatusCode;
use actix_web::http::header::AUTHORIZATION;
use actix_web::{FromRequest, HttpRequest, web};
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::task::AbortHandle;
use tokio::time::{Instant, sleep};

use super::ServerState;
use super::answer::Problem;
use crate::client::{Client, ClientOptions, locked};
use crate::types::ClientName;
use crate::wire::access::identity::Fingerprint;
use crate::wire::access::rights::Grants;
use crate::wire::access::{Access, Credentials};
use crate::wire::client::CallBody;

/// Maximum number of concurrent requests, and of idle clients in the pool. The number of clients of a node is limited,
/// and other programs need connections too.
pub(crate) const REQUESTS_MAX: usize = 128;

/// Time after which an idle client is not used any more.
const IDLE_MAX: Duration = Duration::from_secs(60);

/// How long a request waits for a slot if all are taken.
const FREE_WITHIN: Duration = Duration::from_secs(1);

pub(super) struct Clients {
    nodes_at: Vec<String>,
    access: Option<Access>,
    /// Idle clients. The last one was returned last.
    idle: Mutex<VecDeque<IdleClient>>,
    slots: Arc<Semaphore>,
    /// Running work whose callers have disconnected, the oldest first. New requests can take its slots.
    abandoned: Mutex<VecDeque<(OwnedSemaphorePermit, AbortHandle)>>,
    /// Greatest height that any client has seen. All clients share it, so that a caller can read a payment that it has
    /// just made.
    seen: Arc<AtomicU64>,
}

/// An idle client.
struct IdleClient {
    since: Instant,
    login: ClientCredentials,
    client: Client,
}

/// The credentials of a client: the caller's token, and those of the node, which decide whom the client trusts and may
/// be replaced. `None` if no token is needed.
#[derive(Clone)]
struct ClientCredentials(Option<(Box<str>, Arc<Credentials>)>);

impl PartialEq for ClientCredentials {
    fn eq(&self, other: &Self) -> bool {
        match (&self.0, &other.0) {
            (None, None) => true,
            (Some((token, trusted)), Some((other, now))) => token == other && Arc::ptr_eq(trusted, now),
            _ => false,
        }
    }
}

impl Clients {
    pub(super) fn new(nodes_at: Vec<String>, access: Option<Access>) -> Arc<Self> {
        let (idle, abandoned, seen) = Default::default();
        Arc::new(Self { nodes_at, access, idle, slots: Arc::new(Semaphore::new(REQUESTS_MAX)), abandoned, seen })
    }

    /// Admits a caller that has a token of this bank, or needs none. The node that decides a request checks the
    /// caller's rights.
    pub(super) fn admit(self: &Arc<Self>, token: Option<&str>) -> Result<HttpCaller, Problem> {
        let (clients, token) = (self.clone(), token.map(Box::<str>::from));
        match &self.access {
            None => Ok(HttpCaller { clients, token: None }),
            Some(access) => {
                let token = token.ok_or_else(|| {
                    Problem::unauthorized("send a token of this bank: Authorization: Bearer pxb_...".to_owned())
                })?;
                let credentials = access.now();
                let rights = credentials
                    .rights()
                    .map_err(|why| Problem::busy(format!("the node is not serving requests yet: {why}")))?;
                let fingerprint = Fingerprint::of(token.as_bytes());
                match rights.of_token(fingerprint) {
                    Some(_) => Ok(HttpCaller { clients, token: Some(token) }),
                    None => Err(Problem::unauthorized(rights.no_owner(fingerprint))),
                }
            }
        }
    }

    /// Takes a slot among the concurrent requests. If all are taken, aborts the oldest work whose caller has
    /// disconnected.
    fn take_slot(&self) -> Option<OwnedSemaphorePermit> {
        let mut abandoned = locked(&self.abandoned);
        abandoned.retain(|(_, task)| !task.is_finished());
        if let Ok(slot) = self.slots.clone().try_acquire_owned() {
            return Some(slot);
        }
        let (slot, task) = abandoned.pop_front()?;
        task.abort();
        Some(slot)
    }

    /// Takes the most recently used idle client with these credentials out of the pool. First drops clients that were
    /// idle for too long, or whose node may still be busy with an abandoned call.
    fn take(&self, login: &ClientCredentials) -> Option<Client> {
        let mut idle = locked(&self.idle);
        idle.retain(|idle| idle.since.elapsed() < IDLE_MAX && !idle.client.is_behind());
        let index = idle.iter().rposition(|idle| idle.login == *login)?;
        idle.remove(index).map(|idle| idle.client)
    }

    fn connect(&self, login: &ClientCredentials) -> Result<Client, Problem> {
        let (at, options) = (self.nodes_at.clone(), ClientOptions::default());
        let client = match &login.0 {
            Some((token, trusted)) => {
                Client::with_identity(at, options, trusted.identity().without_key().with_token(token))
            }
            None => Client::new(at, options),
        };
        Ok(client?.sharing_seen_height(self.seen.clone()).adopting_bank_unit())
    }
}

/// A caller that has been admitted.
pub(super) struct HttpCaller {
    clients: Arc<Clients>,
    token: Option<Box<str>>,
}

impl HttpCaller {
    /// Returns the caller's name and rights, or `None` without an access file. All nodes have the same access file.
    pub(super) fn grants(&self) -> Result<Option<(ClientName, Grants)>, Problem> {
        self.with_grants(|name, grants| (name, grants.clone()))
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
    pub(super) fn check(&self, ask: &CallBody) -> Result<(), Problem> {
        let ordinary = self.clients.access.as_ref().map(|access| access.ordinary().clone()).unwrap_or_default();
        let allow = |name, grants: &Grants| grants.allow_in(&ordinary, ask).map_err(|what| format!("{name} {what}"));
        let allowed = self.with_grants(allow)?;
        allowed.unwrap_or(Ok(())).map_err(|why| Problem::forbidden("bad_call", why))
    }

    /// Returns true if the caller may read all accounts, and so the chain.
    pub(super) fn can_read_all(&self) -> bool {
        self.with_grants(|_, grants| grants.may_read_all()).is_ok_and(|reads| reads.unwrap_or(true))
    }

    /// Returns the fingerprint of the caller's token, as in the audit log.
    pub(super) fn fingerprint(&self) -> Option<Fingerprint> {
        self.token.as_ref().map(|token| Fingerprint::of(token.as_bytes()))
    }

    /// Returns a client with the caller's credentials. Requests call this after they have been read completely, so that
    /// a slow sender occupies no client.
    pub(super) async fn client(&self) -> Result<Borrowed, Problem> {
        let (mut client, slot) = self.borrow().await?;
        client.slot = Some(slot);
        Ok(client)
    }

    /// Runs `work`, which moves money, to its end even if the caller disconnects: many programs send a payment and do
    /// not wait for the response.
    ///
    /// After a disconnect, the work may be aborted if other requests need its slot.
    pub(super) async fn run_to_completion<F: Future<Output: 'static> + 'static>(
        &self,
        work: impl FnOnce(Borrowed) -> F,
    ) -> Result<F::Output, Problem> {
        let (client, slot) = self.borrow().await?;
        let task = actix_rt::spawn(work(client));
        let _waiting = WaitingCaller { clients: &self.clients, slot: Some(slot), task: task.abort_handle() };
        let why = "the request ended before its outcome was known; look it up, or retry with the same `id`";
        task.await.map_err(|_| Problem::new(StatusCode::GATEWAY_TIMEOUT, "interrupted", why))
    }

    async fn borrow(&self) -> Result<(Borrowed, OwnedSemaphorePermit), Problem> {
        let clients = &self.clients;
        let busy = || Problem::busy(format!("the limit of {REQUESTS_MAX} concurrent requests is reached; retry"));
        let slot = wait_for_slot(|| clients.take_slot()).await.ok_or_else(busy)?;
        // The token may have been withdrawn while the request waited.
        clients.admit(self.token.as_deref())?;
        let trusted = clients.access.as_ref().map(Access::now);
        let login = ClientCredentials(self.token.clone().zip(trusted));
        let client = clients.take(&login).map_or_else(|| clients.connect(&login), Ok)?;
        Ok((Borrowed { client, login, clients: clients.clone(), slot: None }, slot))
    }
}

/// Exists while a caller waits for its work. Dropping it earlier offers the slot of the work to other requests.
struct WaitingCaller<'a> {
    clients: &'a Clients,
    slot: Option<OwnedSemaphorePermit>,
    task: AbortHandle,
}

impl Drop for WaitingCaller<'_> {
    fn drop(&mut self) {
        if let Some(slot) = self.slot.take().filter(|_| !self.task.is_finished()) {
            locked(&self.clients.abandoned).push_back((slot, self.task.clone()));
        }
    }
}

impl FromRequest for HttpCaller {
    type Error = Problem;
    type Future = Ready<Result<Self, Problem>>;

    fn from_request(request: &HttpRequest, _: &mut Payload) -> Self::Future {
        let server_state = request.app_data::<web::Data<ServerState>>().expect("the server has it");
        ready(server_state.clients.admit(token(request)))
    }
}

/// A client that a request has borrowed from the pool. Dropping it returns the client.
pub(super) struct Borrowed {
    client: Client,
    login: ClientCredentials,
    clients: Arc<Clients>,
    slot: Option<OwnedSemaphorePermit>,
}

impl Deref for Borrowed {
    type Target = Client;

    fn deref(&self) -> &Client {
        &self.client
    }
}

impl Drop for Borrowed {
    fn drop(&mut self) {
        self.client.end_parsing();
        let mut idle = locked(&self.clients.idle);
        idle.push_back(IdleClient { since: Instant::now(), login: self.login.clone(), client: self.client.clone() });
        if idle.len() > REQUESTS_MAX {
            idle.pop_front();
        }
    }
}

/// Calls `take` until it returns a value, but not longer than [`FREE_WITHIN`]. If a caller has just disconnected, its
/// slot becomes free a moment later.
pub(super) async fn wait_for_slot<T>(take: impl Fn() -> Option<T>) -> Option<T> {
    let began = Instant::now();
    loop {
        let taken = take();
        if taken.is_some() || began.elapsed() >= FREE_WITHIN {
            return taken;
        }
        sleep(FREE_WITHIN / 20).await;
    }
}

/// Returns the bearer token of a request.
pub(super) fn token(request: &HttpRequest) -> Option<&str> {
    let (scheme, token) = request.headers().get(AUTHORIZATION)?.to_str().ok()?.split_once(' ')?;
    scheme.eq_ignore_ascii_case("bearer").then_some(token.trim())
}
