use std::assert_matches;
use std::sync::Arc;

use super::super::tests::{approved, ledger_of};
use super::*;
use crate::actors::ledger::SubmitChecked;
use crate::actors::message::SubmitOrder;
use crate::ledger::effect::Urgency;
use crate::ledger::{
    Answer, Bank, Block, Deadline, Described, Details, Genesis, Leg, Manner, Opening, Order, Past, Request, Wait,
};
use crate::node::testing::{Recorder, Sent, node};
use crate::paxos::roles::RoleMessage::Apply;
use crate::types::{Amount, Height, UnitTable};

fn further(word: &str, unit: &str) -> FurtherUnit {
    FurtherUnit::new(word.parse().unwrap(), unit.parse().unwrap())
}

/// Returns the genesis of a bank with money and seats.
fn genesis() -> Genesis {
    let opening = ["A", "B", "seat-hall@A", "seat-bob@B"].map(|name| (name.parse().unwrap(), Amount::new(100)));
    let units = UnitTable::default().with([further("seat", "seats:0")]).unwrap();
    Genesis::with_units(["A", "B", "C"].map(node), opening, &units).unwrap()
}

fn request(id: u128, from: &str, to: &str) -> Request {
    let (from, to) = (from.parse().unwrap(), to.parse().unwrap());
    Request { id: id.into(), from, to, amount: Amount::new(5), wait: Wait::Local }
}

fn checked(recorder: &Recorder, tag: u64, order: Order, units_known: usize) -> SubmitChecked {
    SubmitChecked { units_known, ..SubmitOrder { tag, order, reply_to: recorder.recipient() }.into() }
}

/// Makes all writes durable, and returns the answers in the order of their tags.
async fn answers(recorder: &Recorder) -> Vec<(u64, Answer)> {
    let mut sent = recorder.take().await;
    if sent.iter().any(|sent| matches!(sent, Sent::Persist(_))) {
        recorder.confirm_all_writes();
        sent.extend(recorder.take().await);
    }
    let mut all = Vec::new();
    for sent in sent {
        if let Sent::Answers(answers) = sent {
            all.extend(answers.iter());
        }
    }
    all.sort_by_key(|(tag, _)| *tag);
    all
}

#[actix_rt::test]
async fn u5_an_order_that_was_checked_before_its_unit_arrived_is_left_undecided() {
    let recorder = Recorder::new(tokio::time::pause);
    let ledger = ledger_of(&recorder, &genesis(), None);
    let (money, seats) = (request(1, "A", "B"), request(2, "seat-hall@A", "seat-bob@B"));
    let payment =
        Described { request: seats, until: Deadline::NEVER, details: Details::default(), past: Past::default() };
    let both = Order::Transfers(vec![money, seats], Deadline::NEVER);
    ledger.do_send(checked(&recorder, 10, both, 0));
    ledger.do_send(checked(&recorder, 20, Order::Legs { legs: vec![payment.clone().into()], together: false }, 0));
    ledger.do_send(checked(
        &recorder,
        30,
        Order::Legs { legs: vec![Leg { manner: Manner::UP_TO, ..payment.into() }], together: false },
        0,
    ));
    assert_eq!(answers(&recorder).await, [10, 11, 20, 30].map(|tag| (tag, Answer::Busy)));

    ledger.do_send(checked(&recorder, 40, Order::Transfers(vec![money], Deadline::NEVER), 0));
    ledger.do_send(checked(&recorder, 50, Order::Transfers(vec![seats], Deadline::NEVER), 1));
    let answers = answers(&recorder).await;
    assert_matches!(answers[..], [(40, Answer::Approved(_)), (50, Answer::Approved(_))], "{answers:?}");
}

#[actix_rt::test]
async fn u5_a_transfer_that_waits_for_its_turn_while_its_unit_arrives_is_left_undecided() {
    let recorder = Recorder::new(tokio::time::pause);
    let ledger = ledger_of(&recorder, &genesis(), None);
    let opening = Opening { id: 1.into(), account: "pts-shop@A".parse().unwrap(), wait: Wait::Local };
    ledger.do_send(checked(&recorder, 10, Order::open(opening), 1));
    assert_matches!(answers(&recorder).await[..], [(10, Answer::Approved(_))]);

    // A small call waits until the mailbox is empty, so the block overtakes it.
    let requests = vec![request(2, "pts-shop@A", "pts-bob@B"), request(3, "A", "B")];
    ledger.do_send(checked(&recorder, 20, Order::Transfers(requests, Deadline::NEVER), 1));
    let (bank, points) = (Bank::new(&genesis()), Change::FurtherUnit(further("pts", "PTS:0")));
    let block = Block::of_change(Height(1), bank.tip(), bank.state(), points).unwrap();
    ledger.tell(Apply(Arc::new(block), Urgency::Now));
    let answers = answers(&recorder).await;
    assert_matches!(answers[..], [(20, Answer::Busy), (21, Answer::Approved(_))], "{answers:?}");
}

fn single_leg(id: u128, from: &str, to: &str) -> Order {
    Order::Legs { legs: vec![Leg::plain(request(id, from, to), Deadline::NEVER)], together: false }
}

#[actix_rt::test]
async fn sales_that_wait_together_share_a_record_and_no_later_order_overtakes_them() {
    let recorder = Recorder::new(tokio::time::pause);
    let ledger = ledger_of(&recorder, &genesis(), None);
    for tag in [10, 20, 30] {
        ledger.do_send(checked(&recorder, tag, single_leg(tag.into(), "A", "B"), 1));
    }
    let sent = recorder.take().await;
    assert_matches!(&sent[..], [Sent::Persist(records)] if records.len() == 1,
        "no answer before the write: {sent:?}");
    recorder.confirm_all_writes();
    assert_eq!(answers(&recorder).await, [(10, approved(1)), (20, approved(2)), (30, approved(3))]);

    let opening = Opening { id: 50.into(), account: "new@A".parse().unwrap(), wait: Wait::Local };
    ledger.do_send(checked(&recorder, 40, single_leg(40, "A", "B"), 1));
    ledger.do_send(checked(&recorder, 50, Order::open(opening), 1));
    assert_eq!(answers(&recorder).await, [(40, approved(4)), (50, approved(5))]);
}
