//! Connections from a client to a shop that nobody can dial, such as one behind a router (D3). The client connects to a
//! voter instead.
//!
//! The voter sends CALL with a random *ticket* over its link with the shop. The shop dials a further connection, shows
//! the ticket, and serves it like one that it has accepted. So no block waits behind a client's call, and the client
//! has its own TLS session with the shop.

use actix::{AsyncContext as _, Context, Handler, Message as ActixMessage, Recipient, WrapFuture as _};
use tokio::net::TcpStream;
use tokio::sync::{oneshot, watch};
use tracing::debug;

use super::TcpNetwork;
use super::frames::{CallTicket, Errand, Frame, Notice};
use crate::actors::shared::accept::{AcceptedStream, ForwardedClient};
use crate::types::NodeId;
use crate::wire::connect::connect;
use crate::wire::frame::write_frame;

/// Number of connections that a shop dials for clients at the same time.
pub(super) const CALL_BACKS_MAX: usize = 128;

/// Asks a shop for a connection. The answer is `None` unless this node is a voter that the shop has dialled.
#[derive(ActixMessage)]
#[rtype(result = "Option<PlacedCall>")]
pub(crate) struct CallShop {
    pub(crate) shop: NodeId,
    pub(crate) client: ForwardedClient,
}

/// A CALL that was sent.
pub(crate) struct PlacedCall {
    pub(crate) stream: oneshot::Receiver<TcpStream>,
    /// Closed when the connection of the link ends. The shop's router has then probably dropped `stream`, too.
    pub(crate) link_alive: watch::Receiver<()>,
}

impl Handler<CallShop> for TcpNetwork {
    type Result = Option<PlacedCall>;

    fn handle(&mut self, CallShop { shop, client }: CallShop, _: &mut Context<Self>) -> Self::Result {
        let is_own_shop = self.is_voter(self.me) && !self.is_voter(shop);
        let connection = self.connections.get_mut(&shop)?;
        if !is_own_shop || connection.dialled.is_some() {
            return None;
        }
        let ticket = [getrandom::u64().ok()?, getrandom::u64().ok()?];
        let (answer, stream) = oneshot::channel();
        self.calls.retain(|_, waiting| !waiting.is_closed());
        self.calls.insert(ticket, answer);
        let call = Notice::Call { ticket, client: client.address, token: client.token.map(|token| token.to_string()) };
        let is_sent = connection.queue.push(Frame::Notice(call));
        is_sent.then(|| PlacedCall { stream, link_alive: connection.link_alive.subscribe() })
    }
}

/// A connection that has shown this ticket.
#[derive(ActixMessage)]
#[rtype(result = "()")]
pub(super) struct CalledBack(pub(super) CallTicket, pub(super) TcpStream);

impl Handler<CalledBack> for TcpNetwork {
    type Result = ();

    fn handle(&mut self, CalledBack(ticket, stream): CalledBack, _: &mut Context<Self>) {
        drop(self.calls.remove(&ticket).map(|waiting| waiting.send(stream)));
    }
}

/// Sets the actor that serves the connections which this node dials for clients.
#[derive(ActixMessage)]
#[rtype(result = "()")]
pub(crate) struct ServeCalls(pub(crate) Recipient<AcceptedStream>);

impl Handler<ServeCalls> for TcpNetwork {
    type Result = ();

    fn handle(&mut self, ServeCalls(listener): ServeCalls, _: &mut Context<Self>) {
        self.client_listener = Some(listener);
    }
}

impl TcpNetwork {
    /// Answers CALL, at the address under which this node has reached the voter.
    pub(super) fn call_back(
        &self,
        voter: NodeId,
        ticket: CallTicket,
        client: ForwardedClient,
        ctx: &mut Context<Self>,
    ) {
        let address = self.connections.get(&voter).and_then(|connection| connection.dialled.clone());
        let (Some(address), Some(listener)) = (address, self.client_listener.clone()) else { return };
        // A fingerprint is no secret, so only a node that has shown its certificate can vouch for a token.
        let token = if self.connections[&voter].secured { client.token } else { None };
        let client = ForwardedClient { token, ..client };

        let Ok(permit) = self.call_backs.clone().try_acquire_owned() else { return };
        let within = self.timing.connect;
        let dial = async move {
            let mut stream = connect(&address, within).await?;
            write_frame(&mut stream, &Errand::CallBack { ticket }).await.map(|()| stream)
        };
        let serve = async move {
            match dial.await {
                Ok(stream) => drop(listener.send(AcceptedStream(stream, client)).await),
                Err(error) => debug!(%voter, %error, "could not dial a connection for a client"),
            }
            drop(permit);
        };
        ctx.spawn(serve.into_actor(self));
    }
}
