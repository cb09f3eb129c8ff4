use std::assert_matches;
use std::collections::BTreeSet;
use std::time::Duration;

use tokio::sync::oneshot;

use super::super::tests::{HOURS, applied, approved, chosen, collection_done, ledger, ledger_of, log, submit};
use super::*;
use crate::actors::message::{Collect, RoleMessage, SettleNow};
use crate::ledger::effect::{Record, Urgency};
use crate::ledger::{Answers, Genesis, Lack, Wait};
use crate::node::testing::{Recorder, Sent, ballot, bank, block, chain, genesis, node, prepare, transfer};
use crate::paxos::roles::Distance;
use crate::paxos::roles::RoleMessage::{Apply, Chosen, Settle, Witness};
use crate::paxos::{Accept, KnownOfYou};
use crate::types::{Amount, Seq};

#[actix_rt::test]
async fn a_prepare_for_another_height_is_shown_no_log() {
    let recorder = Recorder::new(tokio::time::pause);
    let ledger = ledger(&recorder);
    ledger.do_send(submit(&recorder, &[(1, "B", 60)]));
    recorder.take().await;
    recorder.confirm_write();
    recorder.take().await;
    ledger.tell(Examine::Prepare(node("B"), prepare(ballot(1, "B"), 2)));
    let view = PrepareView { height: Height(0), state: genesis().state_hash(), log: LogOffer::default() };
    recorder.expect([Examined::Prepare(node("B"), prepare(ballot(1, "B"), 2), view).into()]).await;
}

#[actix_rt::test]
async fn r5_a_proposed_block_is_tried_on_the_own_state() {
    let recorder = Recorder::new(tokio::time::pause);
    let ledger = ledger(&recorder);
    let good = chain(1).remove(0);
    let overdraft = block(&bank(&[]), "B", vec![transfer(1, "B", "A", 101)]);
    for block in [&good, &overdraft] {
        ledger.tell(Examine::Accept(node("B"), Accept { ballot: ballot(1, "B"), block: block.clone() }));
    }
    let sent = recorder.take().await;
    let faults = sent.iter().map(|sent| match sent {
        Sent::Message(RoleMessage::Examined(Examined::Accept(_, accept, verdict))) => {
            (accept.block.hash(), verdict.fault.is_some())
        }
        other => panic!("{other:?}"),
    });
    assert_eq!(faults.collect::<Vec<_>>(), [(good.hash(), false), (overdraft.hash(), true)]);
}

#[actix_rt::test]
async fn r3_only_requests_for_the_next_height_overtake_a_deferred_block_write() {
    let recorder = Recorder::new(tokio::time::pause);
    let ledger = ledger(&recorder);
    let blocks = chain(2);
    ledger.tell(Apply(blocks[0].clone(), Urgency::Later));
    recorder.expect([chosen(&blocks[0]), Sent::PersistLater(vec![Record::Block(blocks[0].clone())])]).await;
    let (height, state) = (Height(1), bank(&blocks[..1]).state());
    let (ask, accept) = (prepare(ballot(1, "B"), 2), Accept { ballot: ballot(1, "B"), block: blocks[1].clone() });
    ledger.tell(Examine::Prepare(node("B"), ask));
    ledger.tell(Examine::Accept(node("B"), accept.clone()));
    let view = PrepareView { height, state, log: LogOffer { first: Seq(1), ..LogOffer::default() } };
    let verdict = BlockVerdict { height, state, fault: None };
    let examined = [Examined::Prepare(node("B"), ask, view), Examined::Accept(node("B"), accept, verdict)];
    recorder.expect(examined.map(Sent::from)).await;
    // A proposer of a lower height gets this node's height, so its answer waits until the block is durable.
    ledger.tell(Examine::Prepare(node("C"), prepare(ballot(2, "C"), 1)));
    recorder.expect([Sent::Persist(vec![])]).await;
    for _ in 0..2 {
        recorder.confirm_write();
    }
    let view = PrepareView { height, state, log: LogOffer::default() };
    recorder.expect([applied(&blocks[0]), Examined::Prepare(node("C"), prepare(ballot(2, "C"), 1), view).into()]).await;
}

#[actix_rt::test]
async fn a_block_without_which_a_proposer_gets_no_answer_is_not_put_off() {
    let recorder = Recorder::new(tokio::time::pause);
    let ledger = ledger(&recorder);
    let blocks = chain(2);
    ledger.tell(Examine::Prepare(node("C"), prepare(ballot(1, "C"), 2)));
    ledger.tell(Apply(blocks[0].clone(), Urgency::Later));
    let sent = recorder.take().await;
    assert_matches!(
        &sent[..],
        [Sent::Message(RoleMessage::Examined(_)), Sent::Message(Chosen(..)), Sent::Persist(_)],
        "{sent:?}"
    );
    // No acceptor waits for a height above the next one.
    ledger.tell(Apply(blocks[1].clone(), Urgency::Later));
    recorder.expect([chosen(&blocks[1]), Sent::PersistLater(vec![Record::Block(blocks[1].clone())])]).await;
}

#[actix_rt::test]
async fn a_block_whose_height_a_reader_is_told_is_not_put_off() {
    let recorder = Recorder::new(tokio::time::pause);
    let ledger = ledger(&recorder);
    let block = chain(1).remove(0);
    let (reply_to, mut collected) = oneshot::channel();
    ledger.do_send(Collect(reply_to));
    recorder.expect([Settle(Some(1)).into()]).await;
    ledger.tell(Apply(block.clone(), Urgency::Later));
    ledger.tell(collection_done(1, Some(BTreeSet::new())));
    let write = Sent::PersistLater(vec![Record::Block(block.clone())]);
    recorder.expect([chosen(&block), write, Sent::Persist(vec![])]).await;
    assert!(collected.try_recv().is_err());
    for _ in 0..2 {
        recorder.confirm_write();
    }
    recorder.expect([applied(&block)]).await;
    assert_eq!(collected.try_recv().unwrap().height, Height(1));
}

#[actix_rt::test]
async fn r3_a_vote_tells_nothing_of_the_log_and_does_not_wait_for_it() {
    let recorder = Recorder::new(tokio::time::pause);
    let ledger = ledger(&recorder);
    ledger.send(submit(&recorder, &[(1, "B", 60)])).await.unwrap();
    ledger.tell(Examine::Accept(node("B"), Accept { ballot: ballot(1, "B"), block: chain(1).remove(0) }));
    let sent = recorder.take().await;
    assert_matches!(
        &sent[..],
        [Sent::Persist(_), Sent::Message(RoleMessage::Examined(Examined::Accept(..)))],
        "{sent:?}"
    );
}

#[actix_rt::test]
async fn r7_a_log_is_offered_only_once_it_is_durable() {
    let recorder = Recorder::new(tokio::time::pause);
    let ledger = ledger(&recorder);
    let operations = vec![transfer(1, "A", "B", 60)];
    ledger.send(submit(&recorder, &[(1, "B", 60)])).await.unwrap();
    ledger.tell(Examine::Prepare(node("B"), prepare(ballot(1, "B"), 1)));
    recorder.expect([log(1, operations.clone())]).await;
    recorder.confirm_write();
    let log = LogOffer { first: Seq(1), operations, ..LogOffer::default() };
    let view = PrepareView { height: Height(0), state: genesis().state_hash(), log };
    let examined = Examined::Prepare(node("B"), prepare(ballot(1, "B"), 1), view);
    recorder.expect([Answers::from([(10, approved(1))]).into(), examined.into()]).await;
}

#[actix_rt::test]
async fn r7_an_unanswered_entry_is_not_offered_before_it_is_durable() {
    let recorder = Recorder::new(tokio::time::pause);
    let ledger = ledger(&recorder);
    ledger.do_send(SettleNow);
    recorder.expect([Settle(Some(0)).into()]).await;
    // A settlement is already in progress, so no other action waits for this write.
    let mut settled = submit(&recorder, &[(1, "B", 60)]);
    settled.requests[0].wait = Wait::Settled;
    ledger.do_send(settled);
    let operations = vec![transfer(1, "A", "B", 60)];
    recorder.expect([log(1, operations.clone())]).await;
    ledger.tell(Examine::Prepare(node("B"), prepare(ballot(1, "B"), 1)));
    recorder.advance(HOURS).await;
    recorder.expect_nothing().await;
    recorder.confirm_write();
    let log = LogOffer { first: Seq(1), operations, ..LogOffer::default() };
    let view = PrepareView { height: Height(0), state: genesis().state_hash(), log };
    recorder.expect([Examined::Prepare(node("B"), prepare(ballot(1, "B"), 1), view).into()]).await;
}

#[actix_rt::test]
async fn s6_a_move_joins_the_own_collection_once_it_is_durable() {
    let recorder = Recorder::new(tokio::time::pause);
    let (from, to) = ("alice@A".parse().unwrap(), "alice..A@B".parse().unwrap());
    let opening = [(from, Amount::new(40)), (to, Amount::ZERO)];
    let ledger = ledger_of(&recorder, &Genesis::new(["A", "B", "C"].map(node), opening).unwrap(), None);
    ledger.tell(RoleMessage::Distance(Distance { peer: node("B"), answers_within: Some(Duration::from_millis(40)) }));
    let own = prepare(ballot(1, "A"), 1);
    ledger.tell(Examine::Prepare(node("A"), own));
    recorder.take().await;
    let pull = |lacks| {
        let lacks =
            vec![Lack { to, from, has: Amount::ZERO, lacks: Amount::new(lacks), id: 1.into(), awaits_move: false }];
        Witness(node("B"), KnownOfYou { lacks, ..KnownOfYou::default() })
    };
    ledger.tell(pull(25));
    assert_matches!(&recorder.take().await[..], [Sent::Persist(_)]);
    recorder.confirm_write();
    let sent = recorder.take().await;
    let [Sent::Message(RoleMessage::Examined(Examined::Prepare(_, prepare, view)))] = &sent[..] else {
        panic!("{sent:?}")
    };
    assert_eq!((*prepare, view.log.operations.len()), (own, 1));
    // An answer after the end of the collection would make the acceptor report the round as open.
    ledger.tell(collection_done(0, None));
    ledger.tell(pull(30));
    assert_matches!(&recorder.take().await[..], [Sent::Persist(_)]);
    recorder.confirm_write();
    recorder.expect_nothing().await;
}
