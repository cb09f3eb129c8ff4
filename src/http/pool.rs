//! The clients of the bank that requests borrow. They keep their connections for later requests.
//!
//! The sales of one token share a client. Any other request has one of its own if it can, because a node answers the
//! questions of a connection one after the other. But nodes take few connections. So beyond some number, reads wait for
//! their turn, and orders use the shared client.
//!
//! An *order* moves money or changes an account. A *sale* is a single payment or a new hold, but no refund or charge,
//! whose id is new or recent.

use std::collections::VecDeque;
use std::ops::Deref;
use std::sync::atomic::AtomicU64;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::time::{Instant, timeout};

use super::answer::Problem;
use crate::client::{Client, ClientOptions, OwnNode, StalledSites, locked};
use crate::types::NodeId;
use crate::types::entropy::Entropy;
use crate::wire::access::Credentials;

/// Maximum number of requests with a client of their own, and of idle clients. Orders leave half of them to reads.
pub(crate) const OWN_CLIENTS_MAX: usize = 128;

/// Time after which an idle client is not used any more.
const IDLE_MAX: Duration = Duration::from_secs(60);

/// Time limit for the turn of a read.
const TURN_WITHIN: Duration = Duration::from_secs(3);

/// The cases in which an order uses the shared client of its token.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Sharing {
    Always,
    /// If many requests have a client of their own.
    IfNeeded,
}

pub(super) struct ClientPool {
    nodes_at: Vec<String>,
    own_node: OwnNode,
    /// The last one was returned last.
    idle: Mutex<VecDeque<PooledClient>>,
    /// At most one for each login.
    shared: Mutex<Vec<PooledClient>>,
    permits: Arc<Semaphore>,
    /// Greatest height that any client has seen. All clients share it, so that a caller can read a payment that it has
    /// just made.
    seen: Arc<AtomicU64>,
    /// The source from which each client gets its own random numbers.
    entropy: Mutex<Entropy>,
    stalled: StalledSites,
}

struct PooledClient {
    last_use: Instant,
    login: Login,
    client: Client,
}

/// The caller's token, and the credentials of the node, which decide whom the client trusts and may be replaced. `None`
/// if no token is needed.
#[derive(Clone)]
pub(super) struct Login(pub(super) Option<(Box<str>, Arc<Credentials>)>);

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
    pub(super) fn new(nodes_at: Vec<String>, own_node: OwnNode, seen: Arc<AtomicU64>, entropy: Entropy) -> Arc<Self> {
        Arc::new(Self {
            nodes_at,
            own_node,
            idle: Mutex::default(),
            shared: Mutex::default(),
            permits: Semaphore::new(OWN_CLIENTS_MAX).into(),
            seen,
            entropy: Mutex::new(entropy),
            stalled: StalledSites::default(),
        })
    }

    /// Waits until a read may have a client.
    pub(super) async fn wait_for_turn(&self) -> Result<OwnedSemaphorePermit, Problem> {
        let permit = timeout(TURN_WITHIN, self.permits.clone().acquire_owned()).await.ok().and_then(Result::ok);
        let busy =
            || Problem::busy(format!("The limit of {OWN_CLIENTS_MAX} concurrent requests is reached. Try again."));
        permit.ok_or_else(busy)
    }

    /// Lends the most recently used idle client with this login, or a new one.
    pub(super) fn lend(self: &Arc<Self>, login: Login, permit: OwnedSemaphorePermit) -> Result<Borrowed, Problem> {
        let client = self.take_idle(&login).map_or_else(|| self.connect(&login), Ok)?;
        Ok(Borrowed { client: client.parsing_apart(), loan: Some(Loan { pool: self.clone(), login, _permit: permit }) })
    }

    /// Lends a client for an order, without waiting.
    pub(super) fn lend_for_order(self: &Arc<Self>, login: Login, sharing: Sharing) -> Result<Borrowed, Problem> {
        if sharing == Sharing::IfNeeded
            && self.permits.available_permits() > OWN_CLIENTS_MAX / 2
            && let Ok(permit) = self.permits.clone().try_acquire_owned()
        {
            return self.lend(login, permit);
        }
        let mut shared = locked(&self.shared);
        let now = Instant::now();
        shared.retain(|pooled| now - pooled.last_use < IDLE_MAX);
        let client = match shared.iter().position(|pooled| pooled.login == login) {
            Some(position) => shared.swap_remove(position).client,
            None => self.connect(&login)?,
        };
        shared.push(PooledClient { last_use: now, login, client: client.clone() });
        Ok(Borrowed { client: client.parsing_apart(), loan: None })
    }

    /// Also drops the clients that were idle for too long, or whose node may still be busy with an abandoned call.
    fn take_idle(&self, login: &Login) -> Option<Client> {
        let mut idle = locked(&self.idle);
        while idle.front().is_some_and(|oldest| oldest.last_use.elapsed() >= IDLE_MAX) {
            idle.pop_front();
        }
        loop {
            let position = idle.iter().rposition(|pooled| pooled.login == *login)?;
            if let Some(pooled) = idle.remove(position).filter(|pooled| !pooled.client.is_behind()) {
                return Some(pooled.client);
            }
        }
    }

    fn connect(&self, Login(login): &Login) -> Result<Client, Problem> {
        let identity = login.as_ref().map(|(token, trusted)| trusted.identity().without_key().with_token(token));
        let client = Client::with_optional_identity(&self.nodes_at, ClientOptions::default(), identity)?;
        let client = client.with_entropy(locked(&self.entropy).split());
        let client = client.sharing_stalled_sites(self.stalled.clone());
        Ok(client.in_process_of(self.own_node.clone()).sharing_seen_height(self.seen.clone()).adopting_bank_unit())
    }
}

/// A client that a request has borrowed. Dropping it returns the client.
pub(super) struct Borrowed {
    client: Client,
    /// `None` if the client is shared.
    loan: Option<Loan>,
}

struct Loan {
    pool: Arc<ClientPool>,
    login: Login,
    _permit: OwnedSemaphorePermit,
}

impl Borrowed {
    /// Makes the client a till of this site, or undoes that for an earlier request.
    pub(super) fn with_till_site(mut self, site: Option<NodeId>) -> Self {
        self.client.set_till_site(site);
        self
    }
}

impl Deref for Borrowed {
    type Target = Client;

    fn deref(&self) -> &Client {
        &self.client
    }
}

impl Drop for Borrowed {
    fn drop(&mut self) {
        let Some(Loan { pool, login, _permit }) = self.loan.take().filter(|_| !self.client.is_behind()) else { return };
        let mut idle = locked(&pool.idle);
        idle.push_back(PooledClient { last_use: Instant::now(), login, client: self.client.clone() });
        if idle.len() > OWN_CLIENTS_MAX {
            idle.pop_front();
        }
    }
}
