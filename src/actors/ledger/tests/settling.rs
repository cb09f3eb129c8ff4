//! Tests of when the Ledger asks for a settlement, and of how that overlaps with its writes.

use super::*;

#[actix_rt::test]
async fn r7_a_settlement_is_asked_for_while_the_entry_is_written_and_the_collection_waits_for_that() {
    let recorder = Recorder::new(tokio::time::pause);
    let ledger = ledger(&recorder);
    let mut settled = submit(&recorder, &[(1, "B", 60)]);
    settled.requests[0].wait = Wait::Settled;
    ledger.do_send(settled);
    let operations = vec![transfer(1, "A", "B", 60)];
    recorder.expect([Settle(None).into(), log(1, operations.clone())]).await;
    // The proposer has just started, so it sends a PREPARE. This node's acceptor needs the log to answer it.
    ledger.tell(Examine::Prepare(node("A"), prepare(ballot(1, "A"), 1)));
    recorder.advance(HOURS).await;
    recorder.expect_nothing().await;
    recorder.confirm_write();
    let log = LogOffer { first: Seq(1), operations, ..LogOffer::default() };
    let view = PrepareView { height: Height(0), state: genesis().state_hash(), log };
    recorder.expect([Examined::Prepare(node("A"), prepare(ballot(1, "A"), 1), view).into()]).await;
}

#[actix_rt::test]
async fn r7_a_block_is_composed_during_the_log_write_and_durability_is_reported_afterwards() {
    let recorder = Recorder::new(tokio::time::pause);
    let ledger = ledger(&recorder);
    let compose =
        |collection| Compose { collection: CollectionNumber(collection), logs: Logs::Offered(BTreeMap::new()) };
    let entry = transfer(1, "A", "B", 60);
    let value = Value::Built(block(&bank(&[]), "A", vec![entry]));
    let composition =
        Composition { value, excluded: BTreeMap::new(), rejected: BTreeMap::new(), left_out: BTreeSet::new() };
    let composed = |collection| -> Sent {
        Composed { collection: CollectionNumber(collection), composition: composition.clone() }.into()
    };
    ledger.do_send(submit(&recorder, &[(1, "B", 60)]));
    recorder.expect([log(1, vec![entry])]).await;
    ledger.tell(compose(7));
    recorder.expect([composed(7)]).await;
    recorder.advance(HOURS).await;
    recorder.expect_nothing().await;
    recorder.confirm_write();
    recorder.expect([Answers::from([(10, approved(1))]).into(), EntriesDurable(CollectionNumber(7)).into()]).await;
    ledger.tell(compose(8));
    recorder.expect([composed(8), EntriesDurable(CollectionNumber(8)).into()]).await;
}

#[actix_rt::test]
async fn the_next_block_is_asked_for_while_one_is_written_and_not_while_two_are() {
    let recorder = Recorder::new(tokio::time::pause);
    let ledger = ledger(&recorder);
    let blocks = chain(2);
    let put_off = |block: &Arc<Block>| Sent::PersistLater(vec![Record::Block(block.clone())]);
    ledger.tell(Apply(blocks[0].clone(), Urgency::Later));
    ledger.do_send(submit(&recorder, &[(1, "B", 500)]));
    recorder.expect([chosen(&blocks[0]), put_off(&blocks[0]), Settle(Some(1)).into()]).await;
    ledger.tell(Apply(blocks[1].clone(), Urgency::Later));
    ledger.tell(collection_done(1, None));
    recorder.expect([chosen(&blocks[1]), put_off(&blocks[1]), Sent::Persist(vec![])]).await;
    recorder.advance(HOURS).await;
    recorder.expect_nothing().await;
    // The third write has no records. It makes the writes of the blocks urgent, because the settlement waits for them.
    for _ in 0..3 {
        recorder.confirm_write();
    }
    recorder.expect([applied(&blocks[0]), applied(&blocks[1]), Settle(Some(1)).into()]).await;
}

#[actix_rt::test]
async fn a_deferred_settlement_request_is_dropped_once_everything_is_settled() {
    let recorder = Recorder::new(tokio::time::pause);
    let ledger = ledger(&recorder);
    let mut blocks = chain(2);
    blocks.push(block(&bank(&blocks), "A", vec![transfer(1, "A", "B", 40)]));
    let settled = |id| {
        let mut submit = submit(&recorder, &[(id, "B", 40)]);
        submit.requests[0].wait = Wait::Settled;
        submit
    };
    for block in &blocks[..2] {
        ledger.tell(Apply(block.clone(), Urgency::Later));
    }
    ledger.do_send(settled(1));
    assert!(!recorder.take().await.contains(&Settle(None).into()));
    ledger.tell(Apply(blocks[2].clone(), Urgency::Later));
    recorder.advance(SLACK).await;
    for _ in 0..4 {
        recorder.confirm_write();
    }
    assert!(!recorder.take().await.contains(&Settle(None).into()));
    ledger.do_send(settled(2));
    assert!(recorder.take().await.contains(&Settle(None).into()));
}

#[actix_rt::test]
async fn deferred_settlement_requests_merge_into_the_one_for_all_logs() {
    let recorder = Recorder::new(tokio::time::pause);
    let ledger = ledger(&recorder);
    for block in chain(2) {
        ledger.tell(Apply(block, Urgency::Later));
    }
    ledger.do_send(SettleNow);
    ledger.tell(collection_done(0, None));
    let mut settled = submit(&recorder, &[(1, "B", 40)]);
    settled.requests[0].wait = Wait::Settled;
    ledger.do_send(settled);
    recorder.advance(SLACK).await;
    recorder.confirm_all_writes();
    let sent = recorder.take().await;
    let wishes: Vec<_> = sent.iter().filter(|sent| matches!(sent, Sent::Message(Settle(..)))).collect();
    assert_eq!(wishes, [&Settle(Some(0)).into()]);
}

#[actix_rt::test]
async fn an_approval_is_settled_at_the_latest_when_it_has_aged() {
    let recorder = Recorder::new(tokio::time::pause);
    let ledger = ledger_with(&recorder, Some(AGE));
    recorder.advance(HOURS).await;
    recorder.expect_nothing().await;
    ledger.do_send(submit(&recorder, &[(1, "B", 60)]));
    recorder.take().await;
    recorder.confirm_write();
    recorder.take().await;
    recorder.advance(AGE - SLACK).await;
    recorder.expect_nothing().await;
    recorder.advance(SLACK).await;
    recorder.expect([Settle(None).into()]).await;
    ledger.tell(Apply(block(&bank(&[]), "A", vec![transfer(1, "A", "B", 60)]), Urgency::Now));
    ledger.tell(collection_done(0, Some(BTreeSet::new())));
    recorder.take().await;
    recorder.confirm_write();
    recorder.take().await;
    recorder.advance(HOURS).await;
    recorder.expect_nothing().await;
}

#[actix_rt::test]
async fn an_approval_ages_from_its_own_time_while_the_timer_of_a_settled_one_runs() {
    let recorder = Recorder::new(tokio::time::pause);
    let ledger = ledger_with(&recorder, Some(AGE));
    let written = async || {
        recorder.take().await;
        recorder.confirm_write();
        recorder.take().await;
    };
    ledger.do_send(submit(&recorder, &[(1, "B", 60)]));
    written().await;
    ledger.tell(Apply(block(&bank(&[]), "A", vec![transfer(1, "A", "B", 60)]), Urgency::Now));
    written().await;
    recorder.advance(AGE / 4).await;
    ledger.do_send(submit(&recorder, &[(2, "B", 10)]));
    written().await;
    recorder.advance(AGE - SLACK).await;
    recorder.expect_nothing().await;
    recorder.advance(SLACK).await;
    recorder.expect([Settle(None).into()]).await;
}

#[actix_rt::test]
async fn an_aged_approval_that_a_collection_did_not_settle_is_asked_for_again() {
    let recorder = Recorder::new(tokio::time::pause);
    let ledger = ledger_with(&recorder, Some(AGE));
    ledger.do_send(submit(&recorder, &[(1, "B", 60)]));
    recorder.take().await;
    recorder.confirm_write();
    recorder.take().await;
    recorder.advance(AGE).await;
    recorder.expect([Settle(None).into()]).await;
    ledger.tell(collection_done(0, None));
    recorder.expect_nothing().await;
    recorder.advance(AGE).await;
    recorder.expect([Settle(None).into()]).await;
}

#[actix_rt::test]
async fn a_settlement_that_somebody_asks_for_is_passed_on_once_until_it_is_over() {
    let recorder = Recorder::new(tokio::time::pause);
    let ledger = ledger(&recorder);
    ledger.do_send(SettleNow);
    ledger.do_send(SettleNow);
    recorder.expect([Settle(Some(0)).into()]).await;
    ledger.tell(collection_done(0, Some(BTreeSet::new())));
    ledger.do_send(SettleNow);
    recorder.expect([Settle(Some(0)).into()]).await;
}
