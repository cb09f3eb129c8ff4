//! Tests that writes of [`Urgency::Later`] are combined with urgent ones.

use super::*;
use crate::node::testing::transfer;

impl Fixture {
    /// Requests a write of [`Urgency::Later`] for B.
    fn put_off(&self, ticket: u64, record: Record) {
        let (records, reply_to) = (vec![record], self.recorder.recipient_named("B"));
        self.persistence.do_send(Persist { records, ticket, urgency: Urgency::Later, reply_to });
    }
}

#[actix_rt::test]
async fn deferred_records_are_written_in_order_with_urgent_ones_or_after_a_timeout() {
    let fixture = Fixture::start();
    let entry = |seq: u64| Record::Log { first: Seq(seq), operations: vec![transfer(seq.into(), "A", "B", 1)] };
    fixture.put_off(1, entry(1));
    fixture.recorder.expect_nothing().await;
    assert_eq!(fixture.script.writes().len(), 0);
    fixture.persist("C", 1, entry(2));
    fixture.recorder.expect_nothing().await;
    assert_eq!(fixture.script.writes().len(), 1);
    fixture.script.end_write(Ok(()));
    fixture.recorder.expect([Durable(1).into(), Durable(1).into()]).await;
    fixture.node.disk.open().write(&fixture.script.writes()[0]).unwrap();
    fixture.put_off(2, promise(1));
    fixture.recorder.advance(PUT_OFF).await;
    fixture.recorder.expect_nothing().await;
    assert_eq!(fixture.script.writes().len(), 2);
    fixture.script.end_write(Ok(()));
    fixture.recorder.expect([Durable(2).into()]).await;
    fixture.recorder.advance(HOURS).await;
    assert_eq!(fixture.script.writes().len(), 2);
}

#[actix_rt::test]
async fn on_a_slow_store_deferred_records_wait_for_the_duration_of_several_writes() {
    let fixture = Fixture::start();
    fixture.persist("B", 1, promise(1));
    fixture.recorder.advance(PUT_OFF).await;
    fixture.script.end_write(Ok(()));
    fixture.recorder.expect([Durable(1).into()]).await;
    fixture.put_off(2, promise(2));
    fixture.recorder.advance(2 * PUT_OFF).await;
    assert_eq!(fixture.script.writes().len(), 1);
    fixture.recorder.advance(3 * PUT_OFF).await;
    assert_eq!(fixture.script.writes().len(), 2);
}

#[actix_rt::test]
async fn an_orderly_end_writes_what_could_wait() {
    let fixture = Fixture::start();
    fixture.put_off(1, promise(1));
    let (closed, is_closed) = oneshot::channel();
    fixture.persistence.do_send(CloseStore(closed));
    is_closed.await.unwrap();
    assert_eq!(fixture.script.writes().len(), 1);
}

#[actix_rt::test]
async fn a_request_without_records_is_confirmed_without_a_write() {
    let fixture = Fixture::start();
    let hurry = |ticket| {
        let (records, reply_to) = (Vec::new(), fixture.recorder.recipient_named("B"));
        fixture.persistence.do_send(Persist { records, ticket, urgency: Urgency::Now, reply_to });
    };
    hurry(1);
    fixture.recorder.expect([Durable(1).into()]).await;
    fixture.persist("B", 2, promise(1));
    hurry(3);
    fixture.recorder.expect_nothing().await;
    fixture.script.end_write(Ok(()));
    fixture.recorder.expect([Durable(2).into(), Durable(3).into()]).await;
    assert_eq!(fixture.script.writes().len(), 1);
}

#[actix_rt::test]
async fn the_next_piece_of_a_checkpoint_takes_along_what_can_wait() {
    let fixture = Fixture::start();
    fixture.persist("C", 1, checkpoint(2));
    fixture.recorder.expect_nothing().await;
    fixture.put_off(1, promise(1));
    fixture.script.end_write(Ok(()));
    fixture.recorder.expect([Durable(1).into()]).await;
    assert_eq!(fixture.script.writes().len(), 2);
    fixture.script.end_write(Ok(()));
    fixture.recorder.expect([Durable(1).into()]).await;
}

#[actix_rt::test]
async fn r3_the_head_has_a_block_that_was_put_off() {
    let fixture = Fixture::start();
    fixture.put_off(1, Record::Block(chain(1).remove(0)));
    let (reply_to, mut view) = oneshot::channel();
    fixture.persistence.do_send(ReadHead(reply_to));
    fixture.recorder.expect_nothing().await;
    assert!(view.try_recv().is_err());
    fixture.script.end_write(Ok(()));
    assert_eq!(view.await.unwrap().head.height, Height(1));
}

#[actix_rt::test]
async fn the_head_is_reported_without_a_block_whose_write_hangs() {
    let fixture = Fixture::start();
    fixture.persist("B", 1, Record::Block(chain(1).remove(0)));
    let (reply_to, mut view) = oneshot::channel();
    fixture.persistence.do_send(ReadHead(reply_to));
    fixture.recorder.advance(Duration::from_secs(1)).await;
    assert_eq!(view.try_recv().unwrap().head.height, Height(0));
}
