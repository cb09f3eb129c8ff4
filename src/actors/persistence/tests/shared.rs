//! Tests that requests share a write on a busy node, and that a single client does not wait for others.
//!
//! If the last write contained more than one urgent request, Persistence waits a moment for further requests before it
//! starts the next write. Otherwise it writes at once. Requests that arrive during a write share the next one.
//!
//! "B" and "C" name two roles that ask for writes, and `Durable` answers each with the ticket of its request. A write
//! lasts until the test calls `end_write`. `expect_nothing` lets Persistence run, so that it starts the write.

use super::*;
use crate::ledger::refusal::Refusal;
use crate::ledger::{Action, Grounds, RefusedRequest};
use crate::node::testing::transfer;
use crate::types::{Amount, Height};

impl Fixture {
    /// Requests a write for B, and one for C a moment later, as from a socket that is readable.
    fn both_ask(&self, ticket: u64) {
        self.persist("B", ticket, promise(ticket));
        let (persistence, reply_to) = (self.persistence.clone(), self.recorder.recipient_named("C"));
        let asked = Persist { records: vec![promise(ticket + 1)], ticket: ticket + 1, urgency: Urgency::Now, reply_to };
        actix_rt::spawn(async move { persistence.do_send(asked) });
    }

    /// Asserts that the requests of B and C share a write, or that each has its own.
    async fn see_whether_both_share(&self, ticket: u64, shared: bool) {
        self.both_ask(ticket);
        self.recorder.expect_nothing().await;
        self.script.end_write(Ok(()));
        if shared {
            return self.recorder.expect([Durable(ticket).into(), Durable(ticket + 1).into()]).await;
        }
        self.recorder.expect([Durable(ticket).into()]).await;
        self.script.end_write(Ok(()));
        self.recorder.expect([Durable(ticket + 1).into()]).await;
    }
}

#[actix_rt::test]
async fn a_write_is_shared_where_the_last_one_was_asked_for_by_two() {
    let fixture = Fixture::start();
    fixture.see_whether_both_share(1, false).await;
    fixture.persist("B", 3, promise(3));
    fixture.persist("C", 4, promise(4));
    fixture.recorder.expect_nothing().await;
    fixture.script.end_write(Ok(()));
    fixture.recorder.expect([Durable(3).into()]).await;
    fixture.script.end_write(Ok(()));
    fixture.recorder.expect([Durable(4).into()]).await;
    fixture.see_whether_both_share(5, false).await;
    // 8 and 9 arrive during the write of 7, and share the next one. After that write, 10 waits for 11.
    fixture.persist("B", 7, promise(7));
    fixture.recorder.expect_nothing().await;
    fixture.persist("B", 8, promise(8));
    fixture.persist("C", 9, promise(9));
    fixture.recorder.expect_nothing().await;
    fixture.script.end_write(Ok(()));
    fixture.recorder.expect([Durable(7).into()]).await;
    fixture.script.end_write(Ok(()));
    fixture.recorder.expect([Durable(8).into(), Durable(9).into()]).await;
    fixture.see_whether_both_share(10, true).await;
}

#[actix_rt::test]
async fn an_entry_and_the_vote_that_follows_it_are_one_write() {
    let fixture = Fixture::start();
    let (records, reply_to) = (vec![promise(1)], fixture.recorder.recipient_named("B"));
    fixture.persistence.do_send(Persist { records, ticket: 1, urgency: Urgency::Soon, reply_to });
    fixture.persist("C", 2, promise(2));
    fixture.recorder.expect_nothing().await;
    fixture.script.end_write(Ok(()));
    fixture.recorder.expect([Durable(1).into(), Durable(2).into()]).await;
}

#[actix_rt::test]
async fn a_record_of_several_requests_makes_the_next_write_shared() {
    let fixture = Fixture::start();
    let log = |ids: std::ops::RangeInclusive<u64>| Record::Log {
        first: Seq(*ids.start()),
        operations: ids.map(|id| transfer(id.into(), "A", "B", 1)).collect(),
    };
    let refused = |number, count: u128| {
        let (from, to, amount) = ("A".parse().unwrap(), "B".parse().unwrap(), Amount::ZERO);
        let (action, grounds) = (Action::Transfer { from, to, amount }, Grounds::new(Refusal::AmountZero, Height(0)));
        let refusal = |id: u128| RefusedRequest { id: id.into(), action, from_hold: None, grounds: grounds.clone() };
        Record::Refused { number, refusals: (1..=count).map(refusal).collect() }
    };
    let records = [(log(1..=1), false), (log(2..=3), true), (refused(1, 1), false), (refused(2, 2), true)];
    for (ticket, (record, shared)) in (1..).step_by(3).zip(records) {
        fixture.persist("B", ticket, record);
        fixture.recorder.expect_nothing().await;
        fixture.script.end_write(Ok(()));
        fixture.recorder.expect([Durable(ticket).into()]).await;
        fixture.see_whether_both_share(ticket + 1, shared).await;
    }
}
