//! Opens the connection of a client, in three steps:
//!
//! 1. `open_socket`: if the node has an access file, accepts TLS, and identifies the client by the certificate that it
//!    has *shown*, or later by its token.
//! 2. `begin`: reads the first frame, which may ask to forward the connection to a peer.
//! 3. `serve`: starts the tasks that read calls, answer questions and write replies.

use actix::{ActorFutureExt as _, AsyncContext as _, Context, WrapFuture as _};
use tokio::sync::mpsc;
use tokio::time::timeout;
use tracing::debug;

use super::forwarding::Forwarder;
use super::socket::{CallReader, FrameWriter, HELLO_WITHIN, read_first_frame};
use crate::actors::shared::task::Task;
use crate::service::callers::caller::{Authentication, Caller};
use crate::service::reading::questions::{Answerer, QuestionQueues};
use crate::service::{ANSWERS_MAX, ClientConnection, QUESTION, WINDOW};
use crate::wire::access::rights::Grants;
use crate::wire::access::served::Whose;
use crate::wire::socket::{Socket, WriteHalf};

impl ClientConnection {
    /// Limits a client without a socket to these rights.
    pub(crate) fn with_grants(mut self, grants: Option<Grants>) -> Self {
        if let Some(grants) = grants {
            self.caller = Caller::Simulated(grants.into(), self.service.ports.facts().clone());
        }
        self
    }

    pub(in crate::service) fn open_socket(&mut self, socket: Socket, ctx: &mut Context<Self>) {
        let Socket::Plain(stream) = socket else { return self.begin(socket, ctx) };
        self.from = self.from.or(stream.peer_addr().ok());
        let Some(access) = self.access.clone() else { return self.begin(stream.into(), ctx) };

        let opened = async move { (timeout(HELLO_WITHIN, access.accept(stream, Whose::Client)).await, access) };
        ctx.spawn(opened.into_actor(self).map(|(opened, access), actor, ctx| match opened {
            Ok(Ok((socket, shown))) => {
                let authentication = match (&socket, shown.clone()) {
                    (_, Some(shown)) => Authentication::Shown(shown),
                    (Socket::Secured(_), None) => Authentication::Token(actor.vouched),
                    (_, None) => Authentication::Plain,
                };
                actor.caller = Caller::Known(access.clone(), authentication);

                // A client with a withdrawn certificate gets that answer to its `hello`.
                if shown.as_ref().is_none_or(|shown| access.lets_in(shown)) {
                    let ended = access.ended(shown, Whose::Client);
                    ctx.spawn(ended.into_actor(actor).map(|(), actor, ctx| actor.end(ctx)));
                }
                actor.begin(socket, ctx);
            }
            Ok(Err(error)) => {
                debug!(%error, "could not open a client connection");
                actor.end(ctx);
            }
            Err(_) => actor.end(ctx),
        }));
    }

    /// Reads the first frame of an open connection, which decides whether this node serves or forwards it.
    fn begin(&mut self, socket: Socket, ctx: &mut Context<Self>) {
        let (mut from, to) = socket.into_split();
        let ports = self.service.ports.clone();
        let places = self.forwards.clone();
        let pulse = self.pulse.clone();
        let forwarder = Forwarder { caller: self.caller.clone(), client: self.from, ports, places };
        let begun = async move {
            let first = read_first_frame(&mut from).await;
            if let Ok(frame) = &first
                && let Some(forwarding) = forwarder.connect(frame).await
            {
                if let Err(error) = forwarding.run(from, to, pulse).await {
                    debug!(%error, "a forwarded connection has failed");
                }
                return None;
            }
            Some((CallReader::new(first, from, pulse), to))
        };
        ctx.spawn(begun.into_actor(self).map(|begun, actor, ctx| match begun {
            Some((reader, to)) => actor.serve(reader, to, ctx),
            None => actor.end(ctx),
        }));
    }

    /// Starts the reader, the writer and the answerers.
    fn serve(&mut self, reader: CallReader, to: WriteHalf, ctx: &mut Context<Self>) {
        let (replies, answers) = mpsc::channel(ANSWERS_MAX);
        let (writer, outcomes) = FrameWriter::new(to, answers, self.pulse.clone());
        self.writer = Some(Task::spawn(writer.run(ctx.address())));
        self.outcomes = Some(outcomes);
        let answerer = || {
            // Room for all questions in the window.
            let (queue, asked) = mpsc::channel(WINDOW / QUESTION);
            let service = self.service.clone();
            let statements = self.statements.clone();
            let clock = self.clock.clone();
            (queue, Answerer { service, clock, statements, asked, replies: replies.clone(), is_admitted: false })
        };
        // `recall` decides where a payment goes, so it has a queue of its own and never waits behind a slow question.
        let (recalls, of_recalls) = answerer();
        let (others, of_others) = answerer();
        self.answerers = Some([of_recalls, of_others].map(|answerer| Task::spawn(answerer.run())));
        self.questions = Some(QuestionQueues { recalls, others });
        self.listen(reader, ctx);
    }
}
