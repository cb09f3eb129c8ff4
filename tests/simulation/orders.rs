//! Payments, holds and groups of them, in the form in which a client's connection passes them to a node.

use std::time::Duration;

use actix::{Actor, Context, Handler};
use paxos_banking::actors::ledger::SubmitChecked;
use paxos_banking::actors::message::SubmitOrder;
use paxos_banking::ledger::{AccountState, Answer, Answers, Deadline, Described, Details, Order, Past, Request, Wait};
use paxos_banking::types::{AccountId, Amount, TransferId};
use tokio::sync::oneshot;
use tokio::time::timeout;

use crate::world::Access;

/// Timeout of a customer for one answer.
pub const TIMEOUT: Duration = Duration::from_secs(2);

/// Creates an order to move, hold or release money.
pub fn order(id: TransferId, from: AccountId, to: AccountId, amount: Amount, details: Details) -> Described {
    let request = Request { id, from, to, amount, wait: Wait::Local };
    Described { request, until: Deadline::NEVER, details, past: Past::default() }
}

/// Collects the answers to one call.
struct AnswerCollector {
    answers: Vec<Option<Answer>>,
    on_complete: Option<oneshot::Sender<Vec<Answer>>>,
}

impl Actor for AnswerCollector {
    type Context = Context<Self>;
}

impl Handler<Answers> for AnswerCollector {
    type Result = ();

    fn handle(&mut self, answers: Answers, _: &mut Context<Self>) {
        for (number, answer) in answers.iter() {
            self.answers[usize::try_from(number).unwrap()] = Some(answer);
        }
        if self.answers.iter().all(Option::is_some)
            && let Some(on_complete) = self.on_complete.take()
        {
            drop(on_complete.send(self.answers.drain(..).flatten().collect()));
        }
    }
}

/// Returns a recipient for `count` answers, and a future that resolves to all of them.
fn collect_answers(count: usize) -> (actix::Recipient<Answers>, oneshot::Receiver<Vec<Answer>>) {
    let (on_complete, answers) = oneshot::channel();
    (AnswerCollector { answers: vec![None; count], on_complete: Some(on_complete) }.start().recipient(), answers)
}

/// Submits one order, or several as a group. Returns `None` if the node does not answer in time.
pub async fn submit(access: &Access, orders: Vec<Described>) -> Option<Vec<Answer>> {
    if let [only] = &orders[..]
        && only.details == Details::default()
    {
        let answer = timeout(TIMEOUT, access.node.transfer(only.request)).await;
        return Some(vec![answer.ok()?.ok()?]);
    }
    let (reply_to, answers) = collect_answers(orders.len());
    let together = orders[0].details.together > 1;
    let order = Order::Legs { legs: orders.into_iter().map(Into::into).collect(), together };
    let call = SubmitOrder { tag: 0, order, reply_to };
    access.service.ports.orders.send(SubmitChecked::from(call)).await.ok()?;
    timeout(TIMEOUT, answers).await.ok()?.ok()
}

/// Freezes an account, or opens it again.
pub async fn set_state(access: &Access, id: TransferId, account: AccountId, state: AccountState) -> Option<Answer> {
    let (reply_to, answers) = collect_answers(1);
    let call = SubmitOrder { tag: 0, order: Order::set(id, account, state, Wait::Local), reply_to };
    access.service.ports.orders.send(SubmitChecked::from(call)).await.ok()?;
    timeout(TIMEOUT, answers).await.ok()?.ok()?.pop()
}
