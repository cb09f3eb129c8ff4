//! Opens a connection, and identifies both sides.

use std::collections::BTreeSet;
use std::io;
use std::sync::OnceLock;
use std::sync::{Arc, Mutex};

use tokio::io::{BufReader, DuplexStream};

use super::connection::{REPLY_LIMITS, locked};
use crate::client::error::{NodeError, RejectionCause};
use crate::client::short::Till;
use crate::ledger::Fork;
use crate::types::codec::{self, DecodeError};
use crate::types::{FurtherUnit, NodeId};
use crate::wire::access::tls::{self, Shown};
use crate::wire::access::{Identity, Party};
use crate::wire::client::{Call, CallBody, FailureCode, Reply, ReplyBody, Welcome};
use crate::wire::forward::{ForwardCall, Forwarded};
use crate::wire::frame::{FrameError, read_frame, write_frame};
use crate::wire::socket::{ReadHalf, Socket, WriteHalf};
use crate::wire::version::check_versions;

/// Number of nodes that may forward a connection: the client's own shop, and a voter.
const HOPS_MAX: u8 = 2;

/// The first answer of a node, with the further units, the earlier cluster ids and the voters of its bank.
pub(in crate::client) struct Greeting {
    pub(in crate::client) welcome: Welcome,
    pub(in crate::client) further: Vec<FurtherUnit>,
    pub(in crate::client) earlier: Vec<Fork>,
    pub(in crate::client) voters: BTreeSet<NodeId>,
    pub(in crate::client) bound_to: Option<NodeId>,
    pub(in crate::client) till: Option<Till>,
    /// The offset of the test clock, if the node belongs to a demo.
    pub(in crate::client) clock_offset_ms: Option<i64>,
    /// True if the node has the certificate of a limited site.
    pub(in crate::client) is_limited: bool,
    /// True for a limited site, unless the client was given its address (T4).
    pub(in crate::client) is_distrusted: bool,
}

/// The next step on the way to a node.
#[derive(Clone, Copy)]
pub(in crate::client) struct Hop {
    /// The node to which the other end is to forward the connection.
    pub(in crate::client) forward_to: Option<NodeId>,
    /// True if the other end is at an address that the client was given.
    pub(in crate::client) is_given: bool,
}

/// Opens connections. A client with an identity uses TLS only.
pub(in crate::client) struct Greeter {
    identity: Option<Mutex<TlsIdentity>>,
    /// The token of a client in the process of its node. It is sent without TLS, too.
    pub(super) own_token: OnceLock<String>,
    /// Replaces name resolution and TCP if all nodes run in this process.
    pub(in crate::client) pipes: OnceLock<OpenPipe>,
}

/// Opens a connection in memory to the node with this address.
pub(crate) type OpenPipe = Box<dyn Fn(&str) -> io::Result<DuplexStream> + Send + Sync>;

/// An identity, and the TLS settings made from it.
type TlsIdentity = (Identity, Result<Arc<rustls::ClientConfig>, String>);

fn with_tls_config(identity: Identity) -> TlsIdentity {
    let config = tls::dialling(&identity).map(Arc::new);
    (identity, config)
}

impl Greeter {
    pub(in crate::client) fn new(identity: Option<Identity>) -> Self {
        Self {
            identity: identity.map(|identity| Mutex::new(with_tls_config(identity))),
            own_token: OnceLock::new(),
            pipes: OnceLock::new(),
        }
    }

    pub(in crate::client) fn has_identity(&self) -> bool {
        self.identity.is_some()
    }

    /// Returns the identity that this greeter shows.
    pub(in crate::client) fn identity(&self) -> Option<Identity> {
        self.current_identity().map(|(identity, _)| identity)
    }

    /// Returns the current identity of the client. Its file may be renewed while the client runs.
    fn current_identity(&self) -> Option<TlsIdentity> {
        let mut current = locked(self.identity.as_ref()?);
        if let Some(renewed) = current.0.renewed() {
            *current = with_tls_config(renewed);
        }
        Some(current.clone())
    }

    /// Sends the `hello` over a new connection, and reads the answer. With `forward_to`, asks the node at the other
    /// end to forward the connection, and then greets that node.
    pub(super) async fn greet(
        &self,
        address: &str,
        socket: Socket,
        hop: Hop,
    ) -> Result<(BufReader<ReadHalf>, WriteHalf, Greeting), NodeError> {
        self.greet_within(HOPS_MAX, address, socket, hop).await
    }

    async fn greet_within(
        &self,
        hops: u8,
        address: &str,
        socket: Socket,
        Hop { forward_to, is_given }: Hop,
    ) -> Result<(BufReader<ReadHalf>, WriteHalf, Greeting), NodeError> {
        let unreachable = |why: String| NodeError::Unreachable { address: address.to_owned(), why };
        let rejection = |cause, why| NodeError::Version { address: address.to_owned(), why, cause };
        let version = |why| rejection(RejectionCause::Greeting, why);
        let tls_failure = |error: &io::Error, identity: &Identity| match tls::is_caused_by_clock(error, identity) {
            true => rejection(RejectionCause::Clock, tls::trouble(error, identity)),
            false => rejection(RejectionCause::Tls, tls::trouble(error, identity)),
        };

        let tls_identity = self.current_identity();
        let (socket, shown) = match (&tls_identity, socket) {
            (None, socket) => (socket, None),
            (Some((identity, config)), Socket::Plain(stream)) => {
                let config = config.as_ref().map_err(|why| rejection(RejectionCause::Tls, why.clone()))?;
                let secured = tls::dial(config.clone(), stream).await;
                let (stream, shown) = secured.map_err(|error| match tls::is_tls_error(&error) {
                    true => tls_failure(&error, identity),
                    // The node may be starting or stopping.
                    false => unreachable(tls::trouble(&error, identity)),
                })?;
                (Socket::from(stream), Some(shown))
            }
            (Some(_), _) => return Err(unreachable("TLS needs a TCP connection".to_owned())),
        };
        let (reader, mut writer) = socket.into_split();
        let mut reader = BufReader::with_capacity(1 << 16, reader);
        let is_limited = shown.as_ref().is_some_and(|shown| shown.is_limited);
        let is_distrusted = is_limited && !is_given;
        // A thief could use the token at other nodes. The voter that forwards the connection vouches for it instead.
        let token = match &tls_identity {
            Some((identity, _)) if !is_distrusted => identity.token(),
            _ => None,
        };
        let tag = 0;
        let ask = CallBody::hello(token.or(self.own_token.get().map(String::as_str)));
        let written = match forward_to {
            Some(forward_to) => write_frame(&mut writer, &ForwardCall { tag, ask, forward_to }).await,
            None => write_frame(&mut writer, &Call::new(tag, ask)).await,
        };
        written.map_err(|error| unreachable(error.to_string()))?;
        let frame = read_frame(&mut reader, &REPLY_LIMITS).await.map_err(|error| match (&tls_identity, error) {
            // A node that rejects this client's certificate says so in place of an answer.
            (Some((identity, _)), FrameError::Io(error)) if tls::is_tls_error(&error) => tls_failure(&error, identity),
            (_, error) => unreachable(explain_missing_welcome(&error)),
        })?;
        if let Some(wanted) = forward_to
            && let Ok(Forwarded { forwarded, .. }) = decode_forwarded(&frame)
            && hops > 0
        {
            let stream = reader.into_inner().into_tcp(writer).map_err(|error| unreachable(error.to_string()))?;
            let next = Hop { forward_to: (forwarded != wanted).then_some(wanted), is_given: false };
            return Box::pin(self.greet_within(hops - 1, address, stream.into(), next)).await;
        }
        let Reply { told, further_units: further, earlier, voters, bound_to, till, clock_offset_ms, .. } =
            decode_reply(&frame).map_err(|error| unreachable(explain_missing_welcome(&error.into())))?;
        let till = bound_to.zip(till).map(|(site, customers)| Till::new(site, &customers));
        let welcome = match told {
            ReplyBody::Welcome(welcome) => welcome,
            ReplyBody::Failed(failure) if failure.code == FailureCode::Version => return Err(version(failure.message)),
            ReplyBody::Failed(failure) => return Err(unreachable(failure.message)),
            _ => return Err(unreachable("it did not identify itself".to_owned())),
        };
        check_versions("client", "node", welcome.version, welcome.newest).map_err(version)?;

        match shown {
            Some(Shown { party, .. }) if party != Party::Node(welcome.node) => {
                let why = format!("it claims to be {}, but presents the certificate of {party}", welcome.node);
                Err(rejection(RejectionCause::Tls, why))
            }
            _ => Ok((
                reader,
                writer,
                Greeting {
                    welcome,
                    further,
                    earlier,
                    voters,
                    bound_to,
                    till,
                    clock_offset_ms,
                    is_limited,
                    is_distrusted,
                },
            )),
        }
    }
}

/// Decodes outside of the async function, so that the generic decoder is not compiled again in each program.
#[inline(never)]
fn decode_reply(frame: &[u8]) -> Result<Reply, DecodeError> {
    codec::decode(frame)
}

/// Like [`decode_reply`], for the answer of a node that forwards the connection.
#[inline(never)]
fn decode_forwarded(frame: &[u8]) -> Result<Forwarded, DecodeError> {
    codec::decode(frame)
}

/// Returns the reason why there is no first answer, with a guess about what listens at that port.
fn explain_missing_welcome(error: &FrameError) -> String {
    match error {
        // The first four bytes of a response were read as the length of a frame.
        FrameError::TooLong { bytes, .. } if u32::try_from(*bytes) == Ok(u32::from_be_bytes(*b"HTTP")) => {
            "this is an HTTP port, such as that of the web console. Use the port of --client-listen, which the demo \
             prints as PAXBANK_NODES"
                .to_owned()
        }
        FrameError::TooLong { .. } | FrameError::Malformed(_) => {
            format!("the server at this address is not a paxbank node ({error})")
        }
        FrameError::Closed => format!("{error}. This may be the peer port: use the port of --client-listen"),
        _ => error.to_string(),
    }
}
