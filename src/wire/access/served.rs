//! The credentials with which a node checks others: its identity and its access file. Both are renewed while it runs.
//!
//! [`Credentials`] is one version of these files, and [`Access`] always has the newest. A `Shown` is the certificate
//! that the other side of a connection has presented. It is *let in* if a trusted authority has signed it, and it is
//! not *withdrawn*.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use rustls::server::{ClientHello, ResolvesServerCert};
use rustls::sign::CertifiedKey;
use rustls::{ClientConfig, ServerConfig};
use tokio::net::TcpStream;
use tokio::sync::watch;
use tokio::time::sleep;
use tokio_rustls::{TlsAcceptor, TlsStream};

use super::bank_facts::BankFacts;
use super::identity::{Fingerprint, Identity};
use super::party::Party;
use super::rights::{PLAIN, Rights};
use super::settings::NodeSettings;
use super::tls::{self, Shown};
use crate::ledger::SiteLimits;
use crate::types::{ClientName, Height, NodeId};
use crate::wire::access_status::NodeWarning;
use crate::wire::client::AccessStatus;
use crate::wire::socket::Socket;
use crate::wire::wall_clock_ms;

/// The first byte of a TLS connection. A frame begins with the length of its message, which is never that long.
const HANDSHAKE: u8 = 0x16;

/// The identity and the rights that are in force.
#[derive(Clone)]
pub struct Credentials {
    node: NodeId,
    identity: Identity,
    dialling: Arc<ClientConfig>,
    for_peers: Arc<ServerConfig>,
    for_clients: Arc<ServerConfig>,
    rights: Result<Rights, String>,
    /// Certificates that are rejected.
    withdrawn: BTreeSet<Fingerprint>,
    /// The file that `rights` were read from.
    access_text: Option<Arc<str>>,
    /// Other problems of the files for the operator, such as a new version with a mistake.
    trouble: Option<String>,
    warnings: BTreeSet<NodeWarning>,
}

impl Credentials {
    /// Returns the credentials of `node`. Without readable rights it votes, and serves no clients: a mistake in the
    /// access files of all nodes must not stop the bank.
    ///
    /// # Errors
    /// The problem of the identity.
    pub fn new(node: NodeId, identity: Identity, rights: Result<Rights, String>) -> Result<Self, String> {
        let file = identity.path().display();
        match identity.party() {
            Some(Party::Node(name)) if name == node => {}
            Some(Party::Node(name)) => return Err(format!("{file} is for {name}, but this node is {node}")),
            Some(Party::Client(name)) => {
                return Err(format!("{file} is for the client {name}, but a node needs a node's identity file"));
            }
            None => return Err(format!("{file} has no key, but a node needs one")),
        }
        let wrong = |why: String| format!("{file}: {why}");
        Ok(Self {
            dialling: Arc::new(tls::dialling(&identity).map_err(wrong)?),
            for_peers: Arc::new(tls::accepting(&identity, true).map_err(wrong)?),
            for_clients: Arc::new(tls::accepting(&identity, false).map_err(wrong)?),
            identity,
            withdrawn: rights.as_ref().map_or_default(|rights| rights.withdrawn.clone()),
            rights,
            trouble: None,
            warnings: BTreeSet::new(),
            access_text: None,
            node,
        })
    }

    /// Also rejects these certificates, for example if the rights could not be read.
    #[must_use]
    pub fn without(mut self, withdrawn: BTreeSet<Fingerprint>) -> Self {
        self.withdrawn.extend(withdrawn);
        self
    }

    /// Sets the text of the access file, which a voter passes on to shops.
    pub(crate) fn with_access_text(self, access_text: Option<Arc<str>>) -> Self {
        Self { access_text, ..self }
    }

    pub(crate) fn access_text(&self) -> Option<Arc<str>> {
        self.access_text.clone()
    }

    /// Returns the limits of the limited sites. There are none without valid rights.
    pub(crate) fn site_limits(&self) -> BTreeMap<NodeId, SiteLimits> {
        self.rights().map_or_default(|rights| rights.sites.clone())
    }

    /// Returns true if the access file has a section for a site that is no founder. Such a site joins a ledger that
    /// already exists (V7).
    pub(crate) fn has_added_site(&self, founders: &BTreeSet<NodeId>) -> bool {
        let Ok(rights) = self.rights() else { return false };
        rights.sites.keys().chain(rights.settings.keys()).any(|site| !founders.contains(site))
    }

    pub(crate) fn settings_of(&self, node: NodeId) -> Option<&NodeSettings> {
        self.rights().ok()?.settings.get(&node)
    }

    pub(crate) fn node(&self) -> NodeId {
        self.node
    }

    /// Returns the rejected certificates.
    pub(crate) fn withdrawn(&self) -> &BTreeSet<Fingerprint> {
        &self.withdrawn
    }

    /// Sets the other problems of the files.
    #[must_use]
    pub fn troubled(self, trouble: Option<String>) -> Self {
        Self { trouble, ..self }
    }

    /// Sets the kinds of those problems.
    pub(crate) fn with_warnings(self, warnings: BTreeSet<NodeWarning>) -> Self {
        Self { warnings, ..self }
    }

    /// Returns the identity of the node.
    pub fn identity(&self) -> &Identity {
        &self.identity
    }

    /// Returns the rights of clients.
    ///
    /// # Errors
    /// The reason why they could not be read.
    pub fn rights(&self) -> Result<&Rights, &str> {
        self.rights.as_ref().map_err(String::as_str)
    }

    /// Returns all problems of the files in words.
    pub fn trouble(&self) -> Option<String> {
        let unread = self.rights.as_ref().err().map(|why| format!("clients are not served: {why}"));
        let all = [unread, self.trouble.clone(), self.identity.reminder(), self.identity.authority_reminder()];
        let all: Vec<String> = all.into_iter().flatten().collect();
        (!all.is_empty()).then(|| all.join("; "))
    }

    /// Returns the part of the node's status about its access.
    pub(crate) fn status(&self) -> AccessStatus {
        let mut status = AccessStatus {
            ends_s: self.identity.ends_s(),
            trouble: self.trouble(),
            limited: self.identity.is_limited(),
            warnings: self.warnings.clone(),
            ..AccessStatus::default()
        };
        if self.identity.authority_reminder().is_some() {
            status.warnings.insert(NodeWarning::Authority);
        }

        if let Ok(rights) = &self.rights {
            status.plain_nodes = rights.plain_nodes;
            status.plain_clients = rights.clients.keys().any(|name| name.as_str() == PLAIN);
            status.lack_parts = rights.sites_that_lack_parts();
            status.lacks_borrowers = !rights.has_borrower(self.node);
            status.cards = rights.card_patterns();
            status.file = rights.file.map(|file| file.to_string());
        }
        status
    }

    /// Returns true if this certificate was withdrawn.
    pub(crate) fn withdraws(&self, shown: &Shown) -> bool {
        self.withdrawn.contains(&shown.fingerprint)
    }

    fn has_plain_nodes(&self) -> bool {
        self.rights().is_ok_and(|rights| rights.plain_nodes)
    }

    /// Returns the last second for which a party may stay connected. `None` if it may not be connected now.
    pub(crate) fn lets_in(&self, shown: &Shown) -> Option<u64> {
        let ends_s = shown.ends_s(self.identity.authorities())?;
        match shown.party {
            _ if self.withdrawn.contains(&shown.fingerprint) => None,
            // A node stays connected after its certificate has expired. Otherwise the bank would stop.
            Party::Node(_) => Some(u64::MAX),
            Party::Client(_) => Some(ends_s).filter(|ends_s| *ends_s >= wall_clock_ms() / 1_000),
        }
    }
}

/// The credentials of a node at each moment, and what rights must know about the accounts of the bank.
#[derive(Clone)]
pub struct Access {
    credentials: watch::Receiver<Arc<Credentials>>,
    facts: BankFacts,
    secured_peers: SecuredPeers,
    followers: Followers,
    /// At a shop: the certificates that its voters reject. Its own file may be older (T5).
    withdrawn_by_voters: watch::Sender<BTreeSet<Fingerprint>>,
}

/// The number of peers that are connected over TLS.
#[derive(Clone, Debug, Default)]
pub(crate) struct SecuredPeers(Arc<AtomicUsize>);

impl SecuredPeers {
    pub(crate) fn set(&self, count: usize) {
        self.0.store(count, Ordering::Relaxed);
    }

    pub(crate) fn is_zero(&self) -> bool {
        self.0.load(Ordering::Relaxed) == 0
    }
}

/// The progress of the clients that copy the chain, since this process has started.
#[derive(Clone, Debug, Default)]
pub(crate) struct Followers(Arc<Mutex<BTreeMap<ClientName, Height>>>);

impl Followers {
    pub(crate) fn record(&self, client: ClientName, height: Height) {
        self.0.lock().unwrap_or_else(PoisonError::into_inner).insert(client, height);
    }

    /// Returns the height after which a client has last asked this node for all blocks, or 0.
    pub(crate) fn height(&self, client: ClientName) -> Height {
        self.0.lock().unwrap_or_else(PoisonError::into_inner).get(&client).copied().unwrap_or_default()
    }
}

impl std::fmt::Debug for Access {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{:?}", self.now().identity)
    }
}

impl Access {
    /// Creates an access that always uses the newest of these credentials.
    pub fn new(credentials: watch::Receiver<Arc<Credentials>>) -> Self {
        Self {
            credentials,
            facts: BankFacts::default(),
            secured_peers: SecuredPeers::default(),
            followers: Followers::default(),
            withdrawn_by_voters: Default::default(),
        }
    }

    /// The accounts that rights must not take for remote parts.
    pub(crate) fn facts(&self) -> &BankFacts {
        &self.facts
    }

    /// Returns the credentials that are in force.
    pub fn now(&self) -> Arc<Credentials> {
        self.credentials.borrow().clone()
    }

    /// Waits for the next credentials. Returns `None` if they do not change any more.
    pub(crate) async fn next(&mut self) -> Option<Arc<Credentials>> {
        self.credentials.changed().await.ok().map(|()| self.now())
    }

    pub(crate) fn set_withdrawn_by_voters(&self, withdrawn: BTreeSet<Fingerprint>) {
        if *self.withdrawn_by_voters.borrow() != withdrawn {
            self.withdrawn_by_voters.send_replace(withdrawn);
        }
    }

    /// Like [`Credentials::lets_in`], and rejects the nodes whose certificates a voter has withdrawn.
    fn lets_in_until(&self, shown: &Shown) -> Option<u64> {
        let is_withdrawn = self.withdrawn_by_voters.borrow().contains(&shown.fingerprint);
        if is_withdrawn && !matches!(shown.party, Party::Client(_)) {
            return None;
        }
        self.now().lets_in(shown)
    }

    pub(crate) fn secured_peers(&self) -> &SecuredPeers {
        &self.secured_peers
    }

    pub(crate) fn followers(&self) -> &Followers {
        &self.followers
    }

    /// The TLS settings of the HTTP server. Clients need no certificate, and the node presents its current one.
    pub(crate) fn for_browsers(&self) -> io::Result<ServerConfig> {
        tls::showing(Arc::new(self.clone())).map_err(io::Error::other)
    }

    /// Returns true if nodes may connect without TLS.
    pub(crate) fn has_plain_nodes(&self) -> bool {
        self.now().has_plain_nodes()
    }

    /// Accepts a connection with or without TLS. The caller rejects those without TLS, and withdrawn certificates, so
    /// that it can say why.
    pub(crate) async fn accept(&self, stream: TcpStream, whose: Whose) -> io::Result<(Socket, Option<Shown>)> {
        let mut first = [0];
        stream.peek(&mut first).await?;
        if first[0] != HANDSHAKE {
            return Ok((stream.into(), None));
        }
        let credentials = self.now();
        let config = match whose {
            Whose::Peer => &credentials.for_peers,
            Whose::Client => &credentials.for_clients,
        };
        let stream = TlsStream::from(TlsAcceptor::from(config.clone()).accept(stream).await?);
        let shown = Shown::of(&stream)?;
        Ok((stream.into(), shown))
    }

    /// Opens TLS on a connection that this node made.
    pub(crate) async fn dial(&self, stream: TcpStream) -> io::Result<(Socket, Shown)> {
        let (stream, shown) = tls::dial(self.now().dialling.clone(), stream).await?;
        Ok((stream.into(), shown))
    }

    /// Returns true if the party may be connected now.
    pub(crate) fn lets_in(&self, shown: &Shown) -> bool {
        self.lets_in_until(shown).is_some()
    }

    /// Waits until a connected party must be disconnected: its certificate has expired or was withdrawn, its authority
    /// is not trusted any more, or nodes may not connect without TLS any more. The rights of clients without TLS are
    /// checked with each call.
    pub(crate) async fn ended(mut self, shown: Option<Shown>, whose: Whose) {
        let mut by_voters = self.withdrawn_by_voters.subscribe();
        loop {
            let until_s = match &shown {
                Some(shown) => self.lets_in_until(shown),
                None => (whose == Whose::Client || self.has_plain_nodes()).then_some(u64::MAX),
            };
            let Some(until_s) = until_s else { return };
            let left = Duration::from_secs(until_s.saturating_sub(wall_clock_ms() / 1_000)).min(EXPIRY_CHECK_INTERVAL);
            tokio::select! {
                biased;
                changed = self.credentials.changed() => if changed.is_err() {
                    // The sender is gone, so the credentials do not change any more.
                    return std::future::pending().await;
                },
                _ = by_voters.changed() => {}
                () = sleep(left + Duration::from_secs(1)) => {}
            }
        }
    }
}

impl ResolvesServerCert for Access {
    fn resolve(&self, hello: ClientHello<'_>) -> Option<Arc<CertifiedKey>> {
        // The settings of the client port have the same key, which is already parsed there.
        self.now().for_clients.cert_resolver.resolve(hello)
    }
}

/// The longest time between two checks of the dates, because a clock may be set.
const EXPIRY_CHECK_INTERVAL: Duration = Duration::from_hours(1);

/// The kind of party that a port accepts.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Whose {
    Peer,
    Client,
}
