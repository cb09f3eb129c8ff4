//! Tests of reads: their turns between the writes, and their failures.

use super::*;

#[actix_rt::test]
async fn a_read_waits_for_the_write_under_way_and_for_those_that_wait() {
    let fixture = Fixture::start();
    fixture.persist("B", 1, promise(1));
    fixture.recorder.expect_nothing().await;
    let mut reply = fixture.read(2);
    fixture.persist("B", 2, promise(2));
    fixture.recorder.expect_nothing().await;
    assert_eq!(fixture.script.reads(), []);
    fixture.script.end_write(Ok(()));
    fixture.recorder.expect([Durable(1).into()]).await;
    assert_eq!((fixture.script.writes().len(), fixture.script.reads().len()), (2, 0));
    fixture.script.end_write(Ok(()));
    fixture.recorder.expect([Durable(2).into()]).await;
    let nothing = BlocksRequest { from: Height(1), to: Height(0) };
    assert_eq!(fixture.script.reads(), [nothing], "beyond the durable chain there is nothing to find missing");
    assert!(reply.try_recv().is_err(), "not before the store has answered");
    fixture.script.end_read(Ok(chain(2)));
    fixture.recorder.expect_nothing().await;
    assert_eq!(reply.try_recv().unwrap(), Ok(chain(2)));
    // A reader that sends the blocks on gets the same ones, after the first reader.
    let (reader, mut stored) = oneshot::channel();
    let request = BlocksRequest { from: Height(1), to: Height(2) };
    fixture.persistence.do_send(ReadBlocks { request, bytes_max: 1_000, reader: BlocksReader::Stored(reader) });
    fixture.recorder.expect_nothing().await;
    fixture.script.end_read(Ok(chain(2)));
    fixture.recorder.expect_nothing().await;
    let sent = chain(2).into_iter().map(SentBlock::Known).collect();
    assert_eq!(stored.try_recv().unwrap(), Ok(sent));
}

#[actix_rt::test]
async fn writes_that_never_cease_do_not_starve_a_reader() {
    let fixture = Fixture::start();
    fixture.persist("B", 0, promise(1));
    fixture.recorder.expect_nothing().await;
    let _reply = fixture.read(1);
    let mut tickets = 0;
    while fixture.script.reads().is_empty() {
        tickets += 1;
        fixture.persist("B", tickets, promise(tickets + 1));
        fixture.script.end_write(Ok(()));
        fixture.recorder.expect([Durable(tickets - 1).into()]).await;
        assert!(tickets < 50, "the reader is never served");
    }
    fixture.script.end_read(Ok(chain(1)));
    fixture.recorder.expect_nothing().await;
    fixture.script.end_write(Ok(()));
    fixture.recorder.expect([Durable(tickets).into()]).await;
}

#[actix_rt::test]
async fn a_write_waits_for_the_read_under_way() {
    let fixture = Fixture::start();
    let _reply = fixture.read(1);
    fixture.persist("B", 1, promise(1));
    fixture.recorder.expect_nothing().await;
    assert_eq!(fixture.script.writes().len(), 0);
    fixture.script.end_read(Ok(chain(1)));
    fixture.recorder.expect_nothing().await;
    assert_eq!(fixture.script.writes().len(), 1);
    fixture.script.end_write(Ok(()));
    fixture.recorder.expect([Durable(1).into()]).await;
}

#[actix_rt::test]
async fn r13_a_damaged_block_halts_and_its_reader_hears_why() {
    let fixture = Fixture::start();
    let mut reply = fixture.read(1);
    fixture.recorder.expect_nothing().await;
    let damaged = StoreError::Corrupt { key: "chain/1".to_owned(), what: "its checksum does not fit".to_owned() };
    fixture.script.end_read(Err(damaged.clone()));
    let sent = fixture.recorder.take().await;
    let [Sent::Message(Halt(reason))] = &sent[..] else { panic!("{sent:?}") };
    assert!(reason.to_string().contains("chain/1"), "{reason}");
    assert_eq!(reply.try_recv().unwrap(), Err(damaged));
    // A store that is known to be damaged gets no more writes.
    fixture.persist("B", 1, promise(1));
    fixture.recorder.expect_nothing().await;
    assert_eq!(fixture.script.writes().len(), 0);
}

#[actix_rt::test]
async fn a_tolerated_damaged_block_is_reported_and_does_not_halt_the_node() {
    let script = Script::default();
    script.0.borrow_mut().damaged = DamagedBlocks::apart();
    let fixture = Fixture::over(script);
    let mut reply = fixture.read(1);
    fixture.recorder.expect_nothing().await;
    let damaged = StoreError::corrupt("chain/1", "its checksum does not fit");
    fixture.script.damaged_blocks().note(1, &damaged);
    fixture.script.end_read(Err(damaged.clone()));
    fixture.persist("B", 1, promise(1));
    fixture.recorder.expect_nothing().await;
    assert_eq!(reply.try_recv().unwrap(), Err(damaged));
    assert_eq!(fixture.script.writes().len(), 1);
    let trouble_text = fixture.trouble().await.unwrap();
    assert!(trouble_text.starts_with("chain/1 is damaged here (its checksum does not fit)"), "{trouble_text}");
}

#[actix_rt::test]
async fn a_read_that_failed_for_now_tells_its_reader_and_halts_nothing() {
    let fixture = Fixture::start();
    let mut reply = fixture.read(1);
    fixture.recorder.expect_nothing().await;
    fixture.script.end_read(Err(StoreError::Unread("busy".to_owned())));
    fixture.persist("B", 1, promise(1));
    fixture.recorder.expect_nothing().await;
    assert!(reply.try_recv().unwrap().is_err());
    assert_eq!(fixture.script.writes().len(), 1);
}

#[actix_rt::test]
async fn readers_beyond_the_bound_are_turned_away() {
    let fixture = Fixture::start();
    let mut replies: Vec<_> = (0..READS_MAX + 2).map(|_| fixture.read(1)).collect();
    fixture.recorder.expect_nothing().await;
    let turned_away = |reply: &mut oneshot::Receiver<_>| reply.try_recv() == Err(oneshot::error::TryRecvError::Closed);
    let turned_away: Vec<_> = replies.iter_mut().map(turned_away).collect();
    // Start a read, and fill the queue behind it.
    assert_eq!(turned_away.iter().filter(|away| **away).count(), 1);
    assert!(turned_away[READS_MAX + 1]);
}

#[actix_rt::test]
async fn checkpoint_pieces_are_written_on_an_idle_node_and_readers_go_first() {
    let fixture = Fixture::start();
    fixture.persist("B", 1, checkpoint(3));
    fixture.recorder.expect_nothing().await;
    let _reply = fixture.read(1);
    fixture.recorder.expect_nothing().await;
    fixture.script.end_write(Ok(()));
    fixture.recorder.expect([Durable(1).into()]).await;
    assert_eq!((fixture.script.writes().len(), fixture.script.reads().len()), (1, 1), "a reader waits");
    fixture.script.end_read(Ok(Vec::new()));
    fixture.recorder.expect_nothing().await;
    fixture.script.end_write(Ok(()));
    fixture.recorder.expect_nothing().await;
    fixture.script.end_write(Ok(()));
    fixture.recorder.advance(HOURS).await;
    fixture.recorder.expect_nothing().await;
    let streams = |write: &Arc<Write>| write.appends.iter().map(|append| append.stream).collect::<Vec<_>>();
    assert_eq!(fixture.script.writes().iter().map(streams).collect::<Vec<_>>(), vec![vec![Stream::State]; 3]);
}

#[actix_rt::test]
async fn reads_and_checks_of_the_owner_count_as_slow_and_as_hung_like_writes() {
    let mut fixture = Fixture::start();
    let health = StoreHealth::default();
    let script = Script::default();
    let journal = fixture.node.recover().journal;
    let actor = PersistenceActor::new(Box::new(script.clone()), journal, fixture.recorder.recipient(), TIMING);
    fixture.persistence = actor.with_health(health.clone()).start();

    let began = Instant::now();
    let _reply = fixture.read(1);
    fixture.recorder.advance(HUNG_AFTER + 2 * CHECK_INTERVAL).await;
    assert!(health.is_down());
    script.end_read(Ok(chain(1)));
    fixture.recorder.expect_nothing().await;
    assert!(!health.is_down() && health.was_slow_since(began));

    for delay in [None, Some(CHECK_INTERVAL / 2)] {
        let began = Instant::now();
        script.0.borrow_mut().epoch_delay = delay;
        fixture.recorder.advance(2 * CHECK_INTERVAL).await;
        assert_eq!(health.was_slow_since(began), delay.is_some());
    }
}
