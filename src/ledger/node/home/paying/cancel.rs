//! Cancelling an id. Afterwards its request is either approved, or will never be executed (R10).

use super::Waiter;
use super::pending::PendingOrder;
use crate::ledger::node::effect::Effect;
use crate::ledger::node::home::{Home, HomeAction, Step};
use crate::ledger::refusal::Refusal;
use crate::ledger::{Action, Answer, RefusedRequest, Split, Ticket, Wait};
use crate::types::{AccountId, TransferId};

impl Home {
    /// Returns the outcome of an id, and refuses the id if nothing was decided.
    ///
    /// A pending order is refused with all its legs and payers. An unknown id is refused for every content, because a
    /// late copy of the request may still arrive.
    pub fn cancel(&mut self, ticket: Ticket, account: AccountId, id: TransferId) -> Vec<Effect<HomeAction>> {
        let mut step = Step::default();
        if !self.is_halted() {
            self.decide_cancellation(&mut step, ticket, account, id);
        }
        self.finish(step)
    }

    fn decide_cancellation(&mut self, step: &mut Step, ticket: Ticket, account: AccountId, id: TransferId) {
        if !self.local.is_home_of(account) {
            return step.actions.reply(ticket, self.not_home(account));
        }
        if !self.is_ready() {
            return step.actions.reply(ticket, Answer::NotReady);
        }

        // This site approved the id before it lost its store, and is repeating that request. So it is too late to
        // cancel it (R19).
        if self.repetitions.repeated_ms(account, id).is_some() {
            return step.actions.reply(ticket, Answer::Pending);
        }

        self.late_orders.erase_id(account, id);
        let grounds = self.local.grounds(account, Refusal::Cancelled);

        // The id is pending: refuse its order, and answer this client together with those that wait for it.
        if let Some((number, leg)) = self.pending.find(account, id)
            && let Some(PendingOrder { order, mut waiters, .. }) = self.pending.remove(number)
        {
            waiters.push(Waiter {
                ticket,
                leg,
                wait: Wait::Local,
                gets_balance: false,
                gets_payee_balance: false,
                gets_accounts: false,
                has_joined: false,
            });
            return self.refuse_order(step, &order.legs, &waiters, leg, grounds, &Split::default());
        }

        // The id may be decided, expired or too far ahead. `owner` is `None` if the chain lacks the account.
        let owner = self.local.own_place(account).map(|_| account);
        let known = self.memory.look_up_id(self.local.bank.balances(), owner, (id, account));
        if let Some(earlier) = self.recognize_id(id, owner, known) {
            return self.reply_earlier(step, ticket, Wait::Local, earlier, None);
        }

        // The id is new. Its refusal has no request to record, so `Action::Open` stands in and names the account.
        if self.is_paused() {
            return self.reply_paused(step, ticket);
        }
        step.actions.reply_refused(ticket, grounds.clone());
        self.refuse(step, RefusedRequest { id, action: Action::Open { account }, from_hold: None, grounds });
    }
}
