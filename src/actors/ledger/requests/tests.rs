use std::assert_matches;
use std::sync::Arc;
use std::time::Duration;

use super::super::tests::{approved, ledger, log, stop_waiting, submit};
use super::*;
use crate::actors::ledger::turns::{LONG_TURN, TURN, UNDECIDED_MAX, UNWRITTEN_MAX};
use crate::actors::message::{Examine, Examined, ReadBank, RoleMessage};
use crate::ledger::effect::{Record, Urgency};
use crate::ledger::refusal::Refusal;
use crate::ledger::{
    Action, Answers, Bank, Block, Change, Described, Details, Grounds, LEVEL_NEWEST, LOOKUP_BATCH, Opening, Operation,
    Past, RefusedRequest, Wait,
};
use crate::node::testing::{Recorder, Sent, ballot, genesis, node, prepare, transfer};
use crate::paxos::roles::RoleMessage::Apply;
use crate::types::{AccountId, Height};

const HOURS: Duration = Duration::from_secs(10_000);

fn account() -> AccountId {
    "new@A".parse().unwrap()
}

fn open(recorder: &Recorder, id: u128, wait: Wait) -> SubmitOrder {
    let opening = Opening { id: id.into(), account: account(), wait };
    SubmitOrder { tag: id as u64 * 10, order: Order::open(opening), reply_to: recorder.recipient() }
}

fn operation(id: u128) -> Operation {
    Operation { id: id.into(), action: Action::Open { account: account() } }
}

#[actix_rt::test]
async fn r7_no_approval_of_an_opening_leaves_before_its_entry_is_durable() {
    let recorder = Recorder::new(tokio::time::pause);
    let ledger = ledger(&recorder);
    ledger.do_send(open(&recorder, 1, Wait::Local));
    recorder.expect([log(1, vec![operation(1)])]).await;
    let (reply_to, mut view) = tokio::sync::oneshot::channel();
    ledger.do_send(ReadBank(reply_to));
    ledger.do_send(open(&recorder, 1, Wait::Local));
    recorder.advance(HOURS).await;
    recorder.expect_nothing().await;
    assert!(view.try_recv().is_err(), "nor does anybody see the entry");
    recorder.confirm_write();
    let told = || Answers::from([(10, approved(1))]).into();
    recorder.expect([told(), told()]).await;
    assert_eq!(view.try_recv().unwrap().log[0].operation, operation(1));
}

#[actix_rt::test]
async fn r10_the_refusal_of_an_opening_is_durable_before_it_is_answered() {
    let recorder = Recorder::new(tokio::time::pause);
    let ledger = ledger(&recorder);
    ledger.do_send(open(&recorder, 1, Wait::Local));
    recorder.expect([log(1, vec![operation(1)])]).await;
    recorder.confirm_write();
    recorder.expect([Answers::from([(10, approved(1))]).into()]).await;
    ledger.do_send(open(&recorder, 2, Wait::Local));
    let grounds = Grounds::new(Refusal::AccountExists { account: account() }, Height(0));
    let action = Action::Open { account: account() };
    let refusal = RefusedRequest { id: 2.into(), action, from_hold: None, grounds: grounds.clone() };
    let written = Record::Refused { number: 1, refusals: vec![refusal] };
    recorder.expect([Sent::Persist(vec![written])]).await;
    recorder.advance(HOURS).await;
    recorder.expect_nothing().await;
    recorder.confirm_write();
    recorder.expect([Answers::from([(20, Answer::Refused(grounds))]).into()]).await;
}

#[actix_rt::test]
async fn a_client_can_wait_for_the_settlement_of_an_opening_and_stop_waiting() {
    let recorder = Recorder::new(tokio::time::pause);
    let ledger = ledger(&recorder);
    ledger.do_send(open(&recorder, 1, Wait::Settled));
    ledger.do_send(submit(&recorder, &[(2, "B", 5)]));
    recorder.take().await;
    recorder.confirm_write();
    recorder.confirm_write();
    let sent = recorder.take().await;
    assert!(!sent.contains(&Answers::from([(10, approved(1))]).into()), "{sent:?}");
    let of_another = StopWaiting { reply_to: recorder.recipient_named("C"), ..stop_waiting(&recorder, 10) };
    ledger.do_send(of_another);
    recorder.expect_nothing().await;
    ledger.do_send(stop_waiting(&recorder, 10));
    recorder.expect([Answers::from([(10, approved(1))]).into()]).await;
}

#[actix_rt::test]
async fn a_store_that_does_not_answer_makes_everybody_busy_in_the_end() {
    let recorder = Recorder::new(tokio::time::pause);
    let ledger = ledger(&recorder);
    let many: Vec<_> = (1..=HELD_MAX as u128).map(|id| (id, "nobody@A", 1)).collect();
    ledger.do_send(submit(&recorder, &many));
    recorder.take().await;
    ledger.do_send(open(&recorder, 200_000, Wait::Local));
    recorder.expect([Answers::from([(2_000_000, Answer::Busy)]).into()]).await;
    // Transfers get the same answer, in one message for each call.
    ledger.do_send(submit(&recorder, &[(200_001, "B", 1), (200_002, "B", 1)]));
    ledger.do_send(submit(&recorder, &[(200_003, "B", 1)]));
    let busy = |tags: &[u64]| tags.iter().map(|tag| (*tag, Answer::Busy)).collect::<Answers>().into();
    recorder.expect([busy(&[2_000_010, 2_000_011]), busy(&[2_000_030])]).await;
}

/// Returns transfers from an account without money to one that does not exist. All are refused.
fn many(recorder: &Recorder, ids: std::ops::Range<u128>) -> Submit {
    submit(recorder, &ids.map(|id| (id, "nobody@A", 1)).collect::<Vec<_>>())
}

/// Returns the number of refusals in each write.
fn writes(sent: &[Sent]) -> Vec<usize> {
    let refusals = |sent: &Sent| match sent {
        Sent::Persist(records) => match &records[..] {
            [Record::Refused { refusals, .. }] => refusals.len(),
            other => panic!("{other:?}"),
        },
        other => panic!("{other:?}"),
    };
    sent.iter().map(refusals).collect()
}

/// Returns the number of answers in each message, with the first tag. Ignores other messages.
fn answers(sent: &[Sent]) -> Vec<(usize, u64)> {
    let answers = sent.iter().filter_map(|sent| match sent {
        Sent::Answers(answers) => Some((answers.len(), answers.iter().next()?.0)),
        _ => None,
    });
    answers.collect()
}

#[actix_rt::test]
async fn a_peer_is_heard_between_two_turns_of_a_large_batch() {
    let recorder = Recorder::new(tokio::time::pause);
    let ledger = ledger(&recorder);
    let batch = (TURN + LONG_TURN) as u128 + 10;
    ledger.do_send(many(&recorder, 1..batch + 1));
    ledger.tell(Examine::Prepare(node("B"), prepare(ballot(1, "B"), 1)));
    assert_eq!(writes(&recorder.take().await), [TURN, LONG_TURN, 10]);
    recorder.confirm_write();
    let sent = recorder.take().await;
    assert_matches!(
        sent[..],
        [_, Sent::Message(RoleMessage::Examined(Examined::Prepare(..)))],
        "it waited for one turn only: {sent:?}"
    );
    assert_eq!(answers(&sent), [(TURN, 10)]);
    recorder.confirm_write();
    recorder.confirm_write();
    assert_eq!(answers(&recorder.take().await), [(LONG_TURN, 10 + TURN as u64), (10, 10 + (TURN + LONG_TURN) as u64)]);
}

#[actix_rt::test]
async fn small_calls_overtake_large_ones_and_each_clients_calls_stay_in_order() {
    let recorder = Recorder::new(tokio::time::pause);
    let ledger = ledger(&recorder);
    let of_c = |ids| Submit { reply_to: recorder.recipient_named("C"), ..many(&recorder, ids) };
    ledger.do_send(many(&recorder, 1..2_001));
    ledger.do_send(many(&recorder, 2_001..2_004));
    ledger.do_send(of_c(5_001..5_004));
    ledger.do_send(of_c(5_004..6_001));
    let mut written = recorder.take().await;
    assert_eq!(writes(&written).iter().sum::<usize>(), UNWRITTEN_MAX, "no more while the store has this");
    for _ in 0..6 {
        recorder.confirm_write();
        written.extend(recorder.take().await.into_iter().filter(|sent| matches!(sent, Sent::Persist(_))));
    }
    let ids = written.iter().flat_map(|sent| match sent {
        Sent::Persist(records) => match &records[..] {
            [Record::Refused { refusals, .. }] => refusals.iter().map(|refusal| refusal.id),
            other => panic!("{other:?}"),
        },
        other => panic!("{other:?}"),
    });
    // The first turn was over when the others came. The second began with as much of C's as is little, and C goes
    // behind. So does the other, once a call of its own is decided.
    let order = [1..513, 5_001..5_129, 513..2_001, 5_129..6_001, 2_001..2_004];
    assert!(ids.eq(order.into_iter().flatten().map(|id: u128| id.into())), "{written:?}");
}

#[actix_rt::test]
async fn a_client_that_stops_waiting_gets_answers_to_all_its_requests() {
    let recorder = Recorder::new(tokio::time::pause);
    let ledger = ledger(&recorder);
    ledger.do_send(many(&recorder, 1..TURN as u128 + 1));
    ledger.do_send(many(&recorder, 1_000..1_100));
    ledger.do_send(stop_waiting(&recorder, 10_000));
    assert_eq!(writes(&recorder.take().await), [TURN, 100]);
    recorder.confirm_write();
    recorder.confirm_write();
    assert_eq!(answers(&recorder.take().await), [(TURN, 10), (100, 10_000)]);
}

#[actix_rt::test]
async fn a_turn_is_extended_when_too_many_transfers_are_queued() {
    let recorder = Recorder::new(tokio::time::pause);
    let ledger = ledger(&recorder);
    ledger.do_send(many(&recorder, 1..UNDECIDED_MAX as u128 + 1_001));
    let writes = writes(&recorder.take().await);
    assert_eq!((writes[0], writes.iter().sum::<usize>()), (1_000, UNDECIDED_MAX + 1_000));
}

#[actix_rt::test]
async fn small_calls_that_come_together_share_a_write_and_each_has_its_own_answer() {
    let recorder = Recorder::new(tokio::time::pause);
    let ledger = ledger(&recorder);
    let few = LOOKUP_BATCH as u128 - 1;
    for id in 1..=few {
        ledger.do_send(many(&recorder, id..id + 1));
    }
    assert_eq!(writes(&recorder.take().await), [LOOKUP_BATCH - 1]);
    recorder.confirm_write();
    assert_eq!(answers(&recorder.take().await), (1..=few as u64).map(|id| (1, id * 10)).collect::<Vec<_>>());
    // Large calls do not wait for others.
    ledger.do_send(many(&recorder, 1_000..1_000 + few + 1));
    ledger.do_send(many(&recorder, 2_000..2_000 + few + 1));
    assert_eq!(writes(&recorder.take().await), [LOOKUP_BATCH; 2]);
}

#[actix_rt::test]
async fn a_payment_with_a_deadline_is_not_taken_in_while_the_store_stalls() {
    let recorder = Recorder::new(tokio::time::pause);
    let ledger = ledger(&recorder);
    let until = |id| {
        let Submit { tag, requests, reply_to } = submit(&recorder, &[(id, "B", 1)]);
        SubmitOrder { tag, order: Order::Transfers(requests, Deadline(60_000)), reply_to }
    };
    ledger.do_send(until(1));
    recorder.expect([log(1, vec![transfer(1, "A", "B", 1)])]).await;
    recorder.advance(STALLED).await;
    ledger.do_send(until(2));
    recorder.expect([Answers::from([(20, Answer::NotReady)]).into()]).await;
    // Requests without a deadline wait for the store.
    ledger.do_send(submit(&recorder, &[(3, "B", 1)]));
    recorder.expect([log(2, vec![transfer(3, "A", "B", 1)])]).await;
}

#[actix_rt::test]
async fn a_payment_with_details_and_a_deadline_is_rejected_while_the_store_stalls() {
    let recorder = Recorder::new(tokio::time::pause);
    let ledger = ledger(&recorder);
    let (bank, level) = (Bank::new(&genesis()), Change::Level(LEVEL_NEWEST));
    let raised = Block::of_change(Height(1), bank.tip(), bank.state(), level).unwrap();
    ledger.tell(Apply(Arc::new(raised), Urgency::Now));
    recorder.take().await;
    let described = |id: u128, until| {
        let request = submit(&recorder, &[(id, "B", 1)]).requests[0];
        let (details, past) = (Details::new("", "rent", None).unwrap(), Past::default());
        let order = Order::Legs { legs: vec![Described { request, until, details, past }.into()], together: false };
        SubmitOrder { tag: 10 * u64::try_from(id).unwrap(), order, reply_to: recorder.recipient() }
    };
    ledger.do_send(described(1, Deadline(60_000)));
    assert_matches!(&recorder.take().await[..], [Sent::Persist(_)]);
    recorder.advance(STALLED).await;
    ledger.do_send(described(2, Deadline(60_000)));
    recorder.expect([Answers::from([(20, Answer::NotReady)]).into()]).await;
    ledger.do_send(described(3, Deadline::NEVER));
    assert_matches!(&recorder.take().await[..], [Sent::Persist(_)]);
}

#[actix_rt::test]
async fn each_kind_of_order_is_answered_under_its_tag() {
    let recorder = Recorder::new(tokio::time::pause);
    let ledger = ledger(&recorder);
    let (id, account, wait) = (1.into(), account(), Wait::Local);
    let send = |tag, order| ledger.do_send(SubmitOrder { tag, order, reply_to: recorder.recipient() });
    send(10, Order::open(Opening { id, account, wait }));
    recorder.expect([log(1, vec![operation(1)])]).await;
    recorder.confirm_write();
    recorder.expect([Answers::from([(10, approved(1))]).into()]).await;
    send(20, Order::Cancel { id, account });
    recorder.expect([Answers::from([(20, approved(1))]).into()]).await;
    // The format level of this chain has no room for states and details.
    let state = crate::ledger::AccountState::Frozen;
    send(30, Order::set(3.into(), account, state, wait));
    recorder.expect([Answers::from([(30, Answer::NotReady)]).into()]).await;
    let (request, details) = (submit(&recorder, &[(4, "B", 1)]).requests[0], Details::new("", "rent", None).unwrap());
    let legs = vec![Described { request, until: Deadline::NEVER, details, past: Past::default() }.into()];
    send(40, Order::Legs { legs, together: false });
    recorder.expect([Answers::from([(40, Answer::NotReady)]).into()]).await;
    send(50, Order::Transfers(submit(&recorder, &[(5, "B", 1)]).requests, Deadline(0)));
    assert_eq!(writes(&recorder.take().await), [1], "refused, because its deadline has passed");
}
