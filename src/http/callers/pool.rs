//! The clients of the bank that requests borrow. They keep their connections for later requests.
//!
//! The sales of one token share a client. Any other request has one of its own if it can, because a node answers the
//! questions of a connection one after the other. But nodes take few connections. So beyond some number, reads wait for
//! their turn, and orders use the shared client.
//!
//! A client never serves two tokens, but it moves between these two uses while no request has it. So hundreds of tokens
//! that take turns need one client each, and no request pays for new TLS handshakes.
//!
//! A client's sockets are served by the thread that connected it, so each thread has its own clients, and does not wait
//! for a busy one. Only if many clients are kept already does a thread use those of another, because the node's limit of
//! connections and the limit of open files apply to the whole process.
//!
//! An *order call* moves money or changes an account. A *sale* is a single payment or a new hold, but no refund or
//! charge, whose id is new or recent.

use std::collections::VecDeque;
use std::ops::{Deref, DerefMut};
use std::sync::atomic::AtomicU64;
use std::sync::{Arc, Mutex};
use std::thread::{self, ThreadId};
use std::time::Duration;

use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::time::{Instant, timeout};

use crate::client::{Client, ClientOptions, OwnNode, RecentHolds, StalledSites, locked};
use crate::http::requests::answer::Problem;
use crate::platform::process::files_max;
use crate::service::listener::CLIENTS_MAX;
use crate::types::entropy::Entropy;
use crate::wire::access::Credentials;

/// Maximum number of requests with a client of their own, and of idle clients. Orders leave half of them to reads.
pub(crate) const OWN_CLIENTS_MAX: usize = 128;

/// Number of tokens that can keep a client for all their requests, besides the idle clients. Sales always keep one.
const TOKENS_KEPT_MAX: usize = CLIENTS_MAX - OWN_CLIENTS_MAX;

/// Number of files that the process must be allowed for each of these tokens, whose client may connect to many sites.
const FILES_PER_TOKEN: u64 = 32;

/// Time after which an idle client is not used any more.
const IDLE_MAX: Duration = Duration::from_secs(60);

/// Time limit for the turn of a read.
const TURN_WITHIN: Duration = Duration::from_secs(3);

/// The cases in which an order uses the shared client of its token.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(in crate::http) enum Sharing {
    Always,
    /// If many requests have a client of their own.
    IfNeeded,
}

pub(in crate::http) struct ClientPool {
    nodes_at: Vec<String>,
    own_node: OwnNode,
    kept: Mutex<KeptClients>,
    permits: Arc<Semaphore>,
    /// Greatest height that any client has seen. All clients share it, so that a caller can read a payment that it has
    /// just made.
    seen: Arc<AtomicU64>,
    /// The source from which each client gets its own random numbers.
    entropy: Mutex<Entropy>,
    stalled: StalledSites,
    recent_holds: RecentHolds,
}

struct PooledClient {
    last_use: Instant,
    login: Login,
    /// The thread that has connected the client.
    thread: ThreadId,
    client: Client,
    /// Each order that shares the client has a clone.
    shares: Arc<()>,
}

impl PooledClient {
    fn new(login: Login, thread: ThreadId, client: Client) -> Self {
        Self { last_use: Instant::now(), login, thread, client, shares: Arc::default() }
    }

    /// Returns true if no order uses the client, and its node is not busy with an abandoned call.
    fn is_unused(&self) -> bool {
        Arc::strong_count(&self.shares) == 1 && !self.client.is_behind()
    }
}

/// The clients that a request can use.
#[derive(Clone, Copy)]
struct WantedClient<'a> {
    login: &'a Login,
    thread: ThreadId,
    accepts_other_threads: bool,
}

impl WantedClient<'_> {
    /// Returns the position of the last suitable client. Prefers those of the request's own thread.
    fn position_in<'a>(self, clients: impl IntoIterator<Item = &'a PooledClient>) -> Option<usize> {
        let is_own = |pooled: &PooledClient| pooled.thread == self.thread;
        let suits =
            |pooled: &PooledClient| (self.accepts_other_threads || is_own(pooled)) && pooled.login == *self.login;
        let suitable = clients.into_iter().enumerate().filter(|(_, pooled)| suits(pooled));
        suitable.max_by_key(|(_, pooled)| is_own(pooled)).map(|(position, _)| position)
    }
}

/// The clients that no request has for itself.
struct KeptClients {
    /// The last one was returned last.
    idle: VecDeque<PooledClient>,
    /// At most one for each login and thread.
    shared: Vec<PooledClient>,
    tokens_max: usize,
}

impl KeptClients {
    fn new(files_max: Option<u64>) -> Self {
        let affordable = files_max.and_then(|files| usize::try_from(files / FILES_PER_TOKEN).ok());
        let tokens_max = affordable.map_or(TOKENS_KEPT_MAX, |tokens| tokens.min(TOKENS_KEPT_MAX));
        Self { idle: VecDeque::new(), shared: Vec::new(), tokens_max }
    }

    fn drop_expired(&mut self, now: Instant) {
        self.shared.retain(|pooled| now - pooled.last_use < IDLE_MAX);
        while self.idle.front().is_some_and(|oldest| now - oldest.last_use >= IDLE_MAX) {
            self.idle.pop_front();
        }
    }

    /// Returns the clients that a request on this thread can use, if a new one would be kept beside `kept_len` others.
    fn wanted<'a>(&self, login: &'a Login, kept_len: usize) -> WantedClient<'a> {
        WantedClient { login, thread: thread::current().id(), accepts_other_threads: kept_len >= self.tokens_max / 4 }
    }

    /// Takes the most recently used idle client of a login. Drops those that have an abandoned call.
    fn take_idle(&mut self, wanted: WantedClient<'_>) -> Option<PooledClient> {
        loop {
            let position = wanted.position_in(&self.idle)?;
            if let Some(pooled) = self.idle.remove(position).filter(PooledClient::is_unused) {
                return Some(pooled);
            }
        }
    }

    /// Takes the shared client of a login, unless it is in use, or the sales would not get it back.
    fn take_unused_shared(&mut self, wanted: WantedClient<'_>) -> Option<PooledClient> {
        let position = wanted.position_in(&self.shared)?;
        let is_free = self.shared.len() <= self.tokens_max && self.shared[position].is_unused();
        is_free.then(|| self.shared.swap_remove(position))
    }

    /// Keeps a client that a request has returned. If too many are idle, the oldest one is dropped, unless its login
    /// has no shared client yet.
    fn put_back(&mut self, pooled: PooledClient) {
        self.idle.push_back(pooled);

        if self.idle.len() > OWN_CLIENTS_MAX
            && let Some(oldest) = self.idle.pop_front().filter(PooledClient::is_unused)
            && self.shared.len() < self.tokens_max
            && self.shared.iter().all(|pooled| pooled.login != oldest.login)
        {
            self.shared.push(oldest);
        }
    }
}

/// The caller's token, and the credentials of the node, which decide whom the client trusts and may be replaced. `None`
/// if no token is needed.
#[derive(Clone)]
pub(in crate::http) struct Login(pub(in crate::http) Option<(Box<str>, Arc<Credentials>)>);

impl PartialEq for Login {
    fn eq(&self, other: &Self) -> bool {
        match (&self.0, &other.0) {
            (None, None) => true,
            (Some((token, trusted)), Some((other, now))) => token == other && Arc::ptr_eq(trusted, now),
            _ => false,
        }
    }
}

impl ClientPool {
    pub(in crate::http) fn new(
        nodes_at: Vec<String>,
        own_node: OwnNode,
        seen: Arc<AtomicU64>,
        entropy: Entropy,
    ) -> Arc<Self> {
        Arc::new(Self {
            nodes_at,
            own_node,
            kept: Mutex::new(KeptClients::new(files_max())),
            permits: Semaphore::new(OWN_CLIENTS_MAX).into(),
            seen,
            entropy: Mutex::new(entropy),
            stalled: StalledSites::default(),
            recent_holds: RecentHolds::default(),
        })
    }

    /// Waits until a read may have a client.
    pub(super) async fn wait_for_turn(&self) -> Result<OwnedSemaphorePermit, Problem> {
        let permit = timeout(TURN_WITHIN, self.permits.clone().acquire_owned()).await.ok().and_then(Result::ok);
        let busy =
            || Problem::busy(format!("The limit of {OWN_CLIENTS_MAX} concurrent requests is reached. Try again."));
        permit.ok_or_else(busy)
    }

    /// Lends a client with this login that no other request uses.
    pub(super) fn lend(self: &Arc<Self>, login: Login, permit: OwnedSemaphorePermit) -> Result<Borrowed, Problem> {
        let mut kept = locked(&self.kept);
        kept.drop_expired(Instant::now());
        let wanted = kept.wanted(&login, kept.idle.len() + kept.shared.len());
        let (thread, client) = match kept.take_idle(wanted).or_else(|| kept.take_unused_shared(wanted)) {
            Some(pooled) => (pooled.thread, pooled.client),
            None => (wanted.thread, self.connect(&login)?),
        };

        let loan = Loan::Own { pool: self.clone(), login, thread, _permit: permit };
        Ok(Borrowed { client: client.parsing_apart(), loan })
    }

    /// Lends a client for an order, without waiting.
    pub(super) fn lend_for_order(self: &Arc<Self>, login: Login, sharing: Sharing) -> Result<Borrowed, Problem> {
        if sharing == Sharing::IfNeeded
            && self.permits.available_permits() > OWN_CLIENTS_MAX / 2
            && let Ok(permit) = self.permits.clone().try_acquire_owned()
        {
            return self.lend(login, permit);
        }

        let mut kept = locked(&self.kept);
        let now = Instant::now();
        kept.drop_expired(now);
        let wanted = kept.wanted(&login, kept.shared.len());
        let position = match wanted.position_in(&kept.shared) {
            Some(position) => position,
            None => {
                let pooled = match kept.take_idle(wanted) {
                    Some(idle) => idle,
                    None => PooledClient::new(login.clone(), wanted.thread, self.connect(&login)?),
                };
                kept.shared.push(pooled);
                kept.shared.len() - 1
            }
        };

        let pooled = &mut kept.shared[position];
        pooled.last_use = now;
        let loan = Loan::Shared { _share: pooled.shares.clone() };
        Ok(Borrowed { client: pooled.client.clone().parsing_apart(), loan })
    }

    fn connect(&self, Login(login): &Login) -> Result<Client, Problem> {
        let identity = login.as_ref().map(|(token, trusted)| trusted.identity().without_key().with_token(token));
        let client = Client::with_optional_identity(&self.nodes_at, ClientOptions::default(), identity)?;
        let client = client.with_entropy(locked(&self.entropy).split());
        let client = client.sharing_stalled_sites(self.stalled.clone());

        let login = login.as_ref().map(|(token, trusted)| (&**token, trusted));
        let client = client.remembering(self.recent_holds.of_caller(login));
        Ok(client.in_process_of(self.own_node.clone()).sharing_seen_height(self.seen.clone()))
    }
}

/// A client that a request has borrowed. Dropping it returns the client.
pub(in crate::http) struct Borrowed {
    client: Client,
    loan: Loan,
}

enum Loan {
    Own { pool: Arc<ClientPool>, login: Login, thread: ThreadId, _permit: OwnedSemaphorePermit },
    Shared { _share: Arc<()> },
}

impl Deref for Borrowed {
    type Target = Client;

    fn deref(&self) -> &Client {
        &self.client
    }
}

impl DerefMut for Borrowed {
    fn deref_mut(&mut self) -> &mut Client {
        &mut self.client
    }
}

impl Drop for Borrowed {
    fn drop(&mut self) {
        if let Loan::Own { pool, login, thread, .. } = &self.loan
            && !self.client.is_behind()
        {
            locked(&pool.kept).put_back(PooledClient::new(login.clone(), *thread, self.client.detached()));
        }
    }
}
