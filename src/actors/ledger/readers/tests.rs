use std::assert_matches;
use std::collections::BTreeSet;

use tokio::sync::oneshot::error::TryRecvError;

use super::super::tests::{SLACK, approved, collection_done, ledger, ledger_of, log, stop_waiting, submit};
use super::*;
use crate::actors::message::Submit;
use crate::ledger::log_search::{LogKey, LogQuery};
use crate::ledger::{AccountState, Answer, Answers, Genesis, Request, Verdict, Wait};
use crate::node::testing::{Recorder, Sent, node, transfer};
use crate::paxos::roles::RoleMessage::Settle;
use crate::types::{AccountId, Amount, Height, Seq};

#[actix_rt::test]
async fn r3_readers_hear_of_nothing_that_is_not_durable() {
    let recorder = Recorder::new(tokio::time::pause);
    let ledger = ledger(&recorder);
    ledger.send(submit(&recorder, &[(1, "B", 60)])).await.unwrap();
    let (account, mut view) = oneshot::channel();
    ledger.do_send(ReadAccount { account: "A".parse().unwrap(), reply_to: account });
    let (entries, mut log_page) = oneshot::channel();
    ledger.do_send(ReadLog { from: Seq(0), count: 10, reply_to: entries });
    let (traces, mut trace) = oneshot::channel();
    ledger.do_send(ReadTrace { id: 1.into(), reply_to: traces });
    recorder.expect([log(1, vec![transfer(1, "A", "B", 60)])]).await;
    assert_eq!(view.try_recv(), Err(TryRecvError::Empty));
    assert_eq!(log_page.try_recv(), Err(TryRecvError::Empty));
    assert_eq!(trace.try_recv(), Err(TryRecvError::Empty));
    recorder.confirm_write();
    recorder.expect([Answers::from([(10, approved(1))]).into()]).await;
    let (settled, spendable) = (Some(Amount::new(100)), Some(Amount::new(40)));
    let state = AccountState::Open;
    assert_eq!(view.try_recv(), Ok(AccountView { height: Height(0), settled, spendable, state }));
    assert_eq!(log_page.try_recv().unwrap().0.len(), 1);
    assert_matches!(trace.try_recv().unwrap()[0].verdict, Verdict::Approved(_));
}

#[actix_rt::test]
async fn r3_a_search_of_the_log_waits_for_a_write_only_if_it_finds_something() {
    let recorder = Recorder::new(tokio::time::pause);
    let ledger = ledger(&recorder);
    ledger.send(submit(&recorder, &[(1, "B", 60)])).await.unwrap();
    let [mut of_payee, mut of_other] = ["B", "C"].map(|name| {
        let (reply_to, excerpt) = oneshot::channel();
        ledger.do_send(SearchLog { query: LogQuery::any_of([LogKey::Account(name.parse().unwrap())]), reply_to });
        excerpt
    });
    recorder.expect([log(1, vec![transfer(1, "A", "B", 60)])]).await;
    assert_eq!(of_other.try_recv().unwrap().entries, []);
    assert_eq!(of_payee.try_recv(), Err(TryRecvError::Empty));

    recorder.confirm_write();
    recorder.expect([Answers::from([(10, approved(1))]).into()]).await;
    assert_eq!(of_payee.try_recv().unwrap().entries.len(), 1);
}

#[actix_rt::test]
async fn r3_a_search_of_the_log_does_not_wait_for_later_writes_than_those_of_its_entries() {
    let recorder = Recorder::new(tokio::time::pause);
    let ledger = ledger(&recorder);
    ledger.send(submit(&recorder, &[(1, "B", 60)])).await.unwrap();
    recorder.expect([log(1, vec![transfer(1, "A", "B", 60)])]).await;
    ledger.send(submit(&recorder, &[(2, "C", 5)])).await.unwrap();
    recorder.expect([log(2, vec![transfer(2, "A", "C", 5)])]).await;
    recorder.confirm_write();
    recorder.expect([Answers::from([(10, approved(1))]).into()]).await;

    let [mut of_written, mut of_unwritten, mut of_both] = ["B", "C", "A"].map(|name| {
        let (reply_to, excerpt) = oneshot::channel();
        ledger.do_send(SearchLog { query: LogQuery::any_of([LogKey::Account(name.parse().unwrap())]), reply_to });
        excerpt
    });
    recorder.expect_nothing().await;
    assert_eq!(of_written.try_recv().unwrap().entries.len(), 1);
    assert_eq!(of_unwritten.try_recv(), Err(TryRecvError::Empty));
    assert_eq!(of_both.try_recv(), Err(TryRecvError::Empty));
}

#[actix_rt::test]
async fn pages_of_a_log_that_wait_for_a_write_count_as_several_readers() {
    let recorder = Recorder::new(tokio::time::pause);
    let ledger = ledger(&recorder);
    let requests: Vec<_> = (1..=ENTRIES as u128).map(|id| (id, "B", 1)).collect();
    ledger.send(submit(&recorder, &requests)).await.unwrap();
    let mut pages = Vec::new();
    for _ in 0..=HELD_MAX / 2 {
        let (reply_to, page) = oneshot::channel();
        ledger.send(ReadLog { from: Seq(0), count: ENTRIES, reply_to }).await.unwrap();
        pages.push(page);
    }
    assert_eq!(pages.pop().unwrap().try_recv(), Err(TryRecvError::Closed), "turned away");
    assert!(pages.iter_mut().all(|page| page.try_recv() == Err(TryRecvError::Empty)), "each of these waits");
    recorder.confirm_all_writes();
    recorder.advance(SLACK).await;
    assert!(pages.iter_mut().all(|page| page.try_recv().is_ok_and(|(page, _)| page.len() == ENTRIES)));
}

#[actix_rt::test]
async fn r9_a_collection_is_told_to_those_who_asked_before_it_began() {
    let recorder = Recorder::new(tokio::time::pause);
    let ledger = ledger(&recorder);
    let (first, mut early) = oneshot::channel();
    ledger.do_send(Collect(first));
    recorder.expect([Settle(Some(1)).into()]).await;
    let (second, mut late) = oneshot::channel();
    ledger.do_send(Collect(second));
    let not_heard = BTreeSet::from([node("C")]);
    ledger.tell(collection_done(1, Some(not_heard.clone())));
    recorder.expect([Settle(Some(2)).into()]).await;
    assert_eq!(early.try_recv(), Ok(Collected { height: Height(0), not_heard }));
    assert_eq!(late.try_recv(), Err(TryRecvError::Empty));
    // The second client goes away, so no collection starts for it.
    drop(late);
    let (third, _waiting) = oneshot::channel();
    ledger.do_send(Collect(third));
    ledger.tell(collection_done(2, Some(BTreeSet::new())));
    recorder.expect([Settle(Some(3)).into()]).await;
}

#[actix_rt::test]
async fn a_client_that_waits_no_longer_is_answered_and_its_request_is_decided_all_the_same() {
    let recorder = Recorder::new(tokio::time::pause);
    let ledger = ledger(&recorder);
    ledger.do_send(submit(&recorder, &[(1, "B", 500)]));
    recorder.expect([Settle(Some(1)).into()]).await;
    ledger.do_send(stop_waiting(&recorder, 10));
    recorder.expect([Answers::from([(10, Answer::Pending)]).into()]).await;
    ledger.do_send(stop_waiting(&recorder, 10));
    recorder.expect_nothing().await;
    ledger.tell(collection_done(1, Some(BTreeSet::new())));
    let sent = recorder.take().await;
    assert_eq!(sent.len(), 1, "the refusal is written, and told to nobody: {sent:?}");
}

#[actix_rt::test]
async fn other_requests_are_served_during_a_long_id_lookup() {
    const COUNT: u64 = 10_000;
    let recorder = Recorder::new(tokio::time::pause);
    let customer = |number: u64| -> AccountId { format!("c{number}@A").parse().unwrap() };
    let opening = (0..COUNT).map(|number| (customer(number), Amount::new(9)));
    let ledger = ledger_of(&recorder, &Genesis::new([node("A")], opening).unwrap(), None);
    for first in (0..COUNT).step_by(100) {
        let id = |number| if number == COUNT - 1 { 1.into() } else { 2.into() };
        let request = |number| {
            let (from, to, amount) = (customer(number), customer((number + 1) % COUNT), Amount::new(1));
            Request { id: id(number), from, to, amount, wait: Wait::Local }
        };
        let requests = (first..first + 100).map(request).collect();
        ledger.do_send(Submit { tag: first, requests, reply_to: recorder.recipient() });
    }
    loop {
        let sent = recorder.take().await;
        let writes = sent.iter().filter(|sent| matches!(sent, Sent::Persist(_)));
        if writes.map(|_| recorder.confirm_write()).count() == 0 {
            break;
        }
    }
    let [(first, mut one), (second, mut other)] = [oneshot::channel(), oneshot::channel()];
    let ((gone, _), (account, mut view)) = (oneshot::channel(), oneshot::channel());
    ledger.do_send(ReadTrace { id: 1.into(), reply_to: first });
    ledger.do_send(ReadTrace { id: 3.into(), reply_to: gone });
    ledger.do_send(ReadTrace { id: 2.into(), reply_to: second });
    ledger.send(ReadAccount { account: customer(0), reply_to: account }).await.unwrap();
    assert!(view.try_recv().is_ok() && one.try_recv().is_err(), "there is more to look through");
    assert_eq!(one.await.unwrap().iter().map(|trace| trace.from).collect::<Vec<_>>(), [customer(COUNT - 1)]);
    assert_eq!(other.try_recv(), Err(TryRecvError::Empty), "one after the other");
    assert_eq!(other.await.unwrap().len() as u64, COUNT - 1);
}
