//! A receiver that keeps the messages of actors until the stage takes them.

use std::cell::RefCell;
use std::rc::Rc;

use actix::{Actor, Context, Handler, Message, Recipient};
use paxos_banking::actors::message::ROLE_MAILBOX;

/// The messages that a recipient has got, in their order.
pub struct Inbox<M: Message<Result = ()> + Send> {
    recipient: Recipient<M>,
    messages: Rc<RefCell<Vec<M>>>,
}

impl<M: Message<Result = ()> + Send + 'static> Inbox<M> {
    pub fn new() -> Self {
        let messages = Rc::new(RefCell::new(Vec::new()));
        let collector = Collector::create(|context| {
            // Nodes drop the messages that do not fit.
            context.set_mailbox_capacity(ROLE_MAILBOX);
            Collector(messages.clone())
        });
        Self { recipient: collector.recipient(), messages }
    }

    pub fn recipient(&self) -> Recipient<M> {
        self.recipient.clone()
    }

    /// Returns the messages since the last call.
    pub fn take(&self) -> Vec<M> {
        self.messages.take()
    }
}

struct Collector<M>(Rc<RefCell<Vec<M>>>);

impl<M: 'static> Actor for Collector<M> {
    type Context = Context<Self>;
}

impl<M: Message<Result = ()> + 'static> Handler<M> for Collector<M> {
    type Result = ();

    fn handle(&mut self, message: M, _: &mut Context<Self>) {
        self.0.borrow_mut().push(message);
    }
}
