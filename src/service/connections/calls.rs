//! Reads the calls of a client one after the other. *Order calls*, such as transfers and openings, go to the Ledger.
//! All other calls are *questions*, and go to the `Answerer`.
//!
//! The *window* limits the calls that are read and not answered; `room` is a call's share of it. An open order call has
//! a *slot*, the number by which the Ledger's answers find it. A [`Shortcut`] brings the orders of a client in this
//! process as values, without the socket.

use std::time::Duration;

use actix::{
    ActorFutureExt as _, ActorStreamExt as _, AsyncContext, Context, Handler, WrapFuture as _, WrapStream as _,
};
use futures_util::stream::{iter, poll_fn};
use futures_util::{FutureExt, StreamExt};
use tokio::time::Instant;
use tracing::debug;

use super::socket::{CallReader, ReadResult};
use crate::actors::shared::counts::Counted;
use crate::ledger::{Deadline, Wait};
use crate::service::callers::audit::{CallAudit, IntroducedClient};
use crate::service::callers::units::CallerUnits;
use crate::service::paying::orders::read_order;
use crate::service::reading::questions::ClientQuestion;
use crate::service::{ClientConnection, OpenCall, ReplyPath, TimedOrder, WITHIN_MAX, failure};
use crate::types::Height;
use crate::wire::FrameError;
use crate::wire::client::{Call, CallBody, Failure, FailureCode, TRANSFERS_MAX};
use crate::wire::delays::Delays;
use crate::wire::shortcut::{DirectOrder, Shortcut};
use crate::wire::version::check_versions;

impl actix::Message for Shortcut {
    /// False if the node has no such connection.
    type Result = bool;
}

impl Handler<Shortcut> for ClientConnection {
    type Result = bool;

    fn handle(&mut self, Shortcut { mut orders, .. }: Shortcut, ctx: &mut Context<Self>) -> bool {
        let pulse = self.pulse();
        let orders = StreamExt::then(poll_fn(move |task| orders.poll_recv(task)).flat_map(iter), move |order| {
            FutureExt::map(pulse.wait_for_room(&order.call), |room| (order, room))
        });
        let handled = orders.into_actor(self).map(|(DirectOrder { call, reply_to }, room), actor, ctx| {
            let path = ReplyPath { tag: call.tag, room: Some(room), direct: Some(reply_to) };
            // A closing connection loses these calls, like those in its socket.
            if !actor.closing && !actor.handle_call(*call, path, ctx) {
                actor.close(ctx);
            }
        });
        ctx.spawn(handled.finish());
        true
    }
}

impl ClientConnection {
    /// Waits for the next call, handles it, and listens again, until no more calls are to be read.
    pub(super) fn listen(&mut self, reader: CallReader, ctx: &mut Context<Self>) {
        let incoming = reader.next().into_actor(self);
        self.listening = Some(ctx.spawn(incoming.map(|(reader, incoming), actor, ctx| {
            if actor.handle_incoming(incoming, ctx) {
                actor.listen(reader, ctx);
            } else {
                // A client that has closed its side may still read.
                actor.close(ctx);
            }
        })));
    }

    /// Handles a call or an error. Returns false if no more calls are read from this client.
    fn handle_incoming(&mut self, incoming: ReadResult, ctx: &mut Context<Self>) -> bool {
        match incoming {
            Ok((call, room)) => {
                let path = ReplyPath { tag: call.tag, room: Some(room), direct: None };
                self.handle_call(call, path, ctx)
            }
            Err(error) => {
                debug!(%error, "a client connection is closing");
                if matches!(error, FrameError::TooLong { .. } | FrameError::Malformed(_)) {
                    // The call could not be read, so its tag is unknown.
                    let path = ReplyPath { tag: 0, room: None, direct: None };
                    self.refuse(path, failure(FailureCode::BadCall, error.to_string()), ctx);
                }
                false
            }
        }
    }

    /// Checks the client's rights, and passes the call on as a question or an order. Returns false if no more calls
    /// are read from this client.
    fn handle_call(&mut self, mut call: Call, path: ReplyPath, ctx: &mut Context<Self>) -> bool {
        if call.overdue
            && let Some(until_ms) = call.passed_deadline()
        {
            *until_ms = Deadline::OVERDUE.0;
        }

        let Call { ask, units_known, repeated_ms, repeats_refill, followed_by, budget_from, key_questions, .. } = call;
        let can_be_repeated = || ask.row().route.requests_len().is_some() && !matches!(ask, CallBody::Cancel { .. });
        let repeated_ms = repeated_ms.filter(|_| can_be_repeated());
        let known_units = CallerUnits::of_call(units_known);

        if !self.pulse.greeted() {
            self.caller.set_token(self.pulse.token());
            if self.service.ports.own_client.as_ref().is_some_and(|own| own.has_token(self.pulse.token())) {
                self.caller.become_the_node();
            }
            self.introduced = IntroducedClient::of(&self.caller, self.from);
        }

        // The audit record comes before the checks, so that refused calls are logged too.
        self.audit = self.introduced.clone().and_then(|identity| CallAudit::of(identity, &ask));
        if self.pulse.greeted()
            && let Err(denied) = self.admit(&ask, known_units, repeated_ms.is_some())
        {
            self.refuse(path, denied, ctx);
            return true;
        }
        if let Some(reason) = self.reason_to_close(&ask) {
            self.refuse(path, reason, ctx);
            return false;
        }

        match ask.row().route.requests_len() {
            None => return self.queue(path, ask, known_units, budget_from),
            Some(count) if count > TRANSFERS_MAX => {
                let message = format!("{count} transfers in one call; at most {TRANSFERS_MAX} are allowed");
                self.refuse(path, failure(FailureCode::BadCall, message), ctx);
            }
            Some(count) => {
                let payments_wait = wait_of_payments(&ask);
                let repetition = repeated_ms.map(|time_ms| self.repetition(&ask, time_ms, repeats_refill));
                let (mut order, within) = read_order(ask);

                let timed = match &order {
                    Ok(order) if path.direct.is_none() => TimedOrder::of_call(order),
                    _ => None,
                };
                let slot = self.open(path, count, within, timed, ctx);
                if let Some(wait) = payments_wait {
                    self.count_payments(slot, wait);
                }
                if let Ok(order) = &mut order {
                    self.start_budget(slot, order, budget_from, ctx);
                }

                match (order, repetition) {
                    (Ok(order), Some(repetition)) if count > 0 => self.take_repeated(slot, order, repetition, ctx),
                    (Ok(order), _) if followed_by.is_some() => {
                        self.take_opening(slot, order, followed_by.as_deref().unwrap_or_default(), ctx);
                    }
                    (order, _) => self.take_order(slot, order, key_questions, ctx),
                }
            }
        }
        true
    }

    /// Checks that the client knows the units of the call's accounts, and that it has the right to the call.
    fn admit(&self, ask: &CallBody, known_units: CallerUnits, is_repeated: bool) -> Result<(), Failure> {
        known_units.check_call(&self.service.ports.facts().units(), ask)?;
        if is_repeated {
            self.caller.admit_repeated(ask)?;
        } else {
            self.caller.admit(ask)?;
        }
        if let Some(own) = &self.service.ports.own_client
            && ask.row().route.requests_len().is_some()
        {
            own.check_turn(self.pulse.token())?;
        }
        self.service.check_may_change(ask)
    }

    /// Returns why this call ends the connection: the client is unknown, or does not begin with a fitting `Hello`.
    fn reason_to_close(&self, ask: &CallBody) -> Option<Failure> {
        match ask {
            CallBody::Hello { version, newest, .. } => match check_versions("node", "client", *version, *newest) {
                Ok(()) => self.caller.admit(ask).err(),
                Err(advice) => Some(failure(FailureCode::Version, advice)),
            },
            _ if !self.pulse.greeted() => {
                Some(failure(FailureCode::BadCall, "the first call on a connection must be hello"))
            }
            _ => None,
        }
    }

    /// Queues a question, which is answered outside this actor. Returns false if nobody answers any more.
    fn queue(
        &mut self,
        ReplyPath { tag, room, direct }: ReplyPath,
        ask: CallBody,
        known_units: CallerUnits,
        budget_from: Option<Instant>,
    ) -> bool {
        self.pulse.set_greeted();
        self.count_follower(&ask);
        if let Some(audit) = self.audit.take() {
            audit.write_line(None);
        }
        // The queue has room for all questions in the window.
        self.questions.as_ref().is_some_and(|questions| {
            let client_version = self.pulse.newest_version();
            let reads = self.caller.reads();
            let has_sent_orders = self.last_slot > 0;
            let budget = budget_from.map(|arrived| self.service.budget_from(arrived));
            let question = ClientQuestion {
                tag,
                ask,
                client_version,
                known_units,
                has_sent_orders,
                reads,
                budget,
                direct,
                _room: room,
            };
            questions.push(question)
        })
    }

    /// Opens a call of `count` requests, and returns its slot.
    fn open(
        &mut self,
        path: ReplyPath,
        count: usize,
        within: Duration,
        timed: Option<TimedOrder>,
        ctx: &mut Context<Self>,
    ) -> u32 {
        self.last_slot = self.last_slot.wrapping_add(1);
        let slot = self.last_slot;
        let until = Instant::now() + within;
        let call = OpenCall {
            path,
            open: count,
            decided: Vec::new(),
            failure: None,
            audit: self.audit.take(),
            counted: None,
            timed,
            delays: Delays::new(),
            until,
            budget: None,
            budget_timer: None,
            units_known: self.service.ports.facts().units().further().len(),
            searched: self.service.ports.facts().search_stamp(),
            given_up_before: self.service.ports.given_up.count(),
            is_given_up: false,
        };
        self.calls.insert(slot, call.into());
        self.deadlines.insert((until, slot));
        self.set_timer(ctx);
        slot
    }

    /// Adds the payments of a call to the metrics, if there are any.
    fn count_payments(&mut self, slot: u32, wait: Wait) {
        if let (Some(counts), Some(call)) = (&self.counts, self.calls.get_mut(&slot)) {
            call.counted = Some(Counted::new(counts.clone(), wait));
        }
    }

    /// Records the progress of a *follower*, a client that copies the chain. It asks for the next blocks when it has
    /// stored the earlier ones.
    fn count_follower(&self, ask: &CallBody) {
        if let CallBody::Chain { from, to: Height(u64::MAX) } = ask {
            self.caller.record_follower(Height(from.0.saturating_sub(1)));
        }
    }

    /// Answers a call with a failure. The call counts in the window until then, if it could be read.
    fn refuse(&mut self, path: ReplyPath, failure: Failure, ctx: &mut Context<Self>) {
        let slot = self.open(path, 0, WITHIN_MAX, None, ctx);
        self.fail(slot, failure);
        self.flush();
    }
}

/// Returns the event that the payments of a call wait for, or `None` if the call makes no payments.
fn wait_of_payments(ask: &CallBody) -> Option<Wait> {
    match ask {
        CallBody::Transfers { wait, .. } | CallBody::Pay { wait, .. } | CallBody::Order { wait, .. } => Some(*wait),
        _ => None,
    }
}
