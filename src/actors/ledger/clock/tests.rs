use super::super::tests::{approved, ledger, log, submit};
use super::*;
use crate::ledger::{Answer, Answers};
use crate::node::testing::{Recorder, transfer};
use crate::types::TransferId;

const NOW_MS: u64 = 1_800_000_000_000;

fn id(ahead_ms: u64) -> u128 {
    TransferId::from_parts(NOW_MS + ahead_ms, 0).into()
}

#[actix_rt::test]
async fn an_id_that_is_ahead_of_the_clock_is_not_taken_and_the_status_says_why() {
    let recorder = Recorder::new(tokio::time::pause);
    let ledger = ledger(&recorder);
    let ask = |id: u128| submit(&recorder, &[(id, "B", 1)]);
    assert_eq!(ledger.send(ReadClock).await.unwrap(), ClockView::default());
    ledger.do_send(UseClock(|| NOW_MS));
    let far = ask(id(3_600_000));
    let tag = far.tag;
    ledger.do_send(far);
    recorder.expect([Answers::from([(tag, Answer::NotReady)]).into()]).await;
    let view = ledger.send(ReadClock).await.unwrap();
    assert_eq!(view.now_ms, Some(NOW_MS));
    let trouble = view.trouble.unwrap();
    assert!(trouble.contains("its id is 3600 s ahead of this node's clock"), "{trouble}");
    let near = ask(id(60_000));
    let tag = near.tag;
    ledger.do_send(near);
    recorder.expect([log(1, vec![transfer(id(60_000), "A", "B", 1)])]).await;
    recorder.confirm_write();
    recorder.expect([Answers::from([(tag, approved(1))]).into()]).await;
}

#[tokio::test(start_paused = true)]
async fn after_an_expired_id_the_reported_clock_is_briefly_later_than_forgotten_ids() {
    let mut clock = WallClock::default();
    let hour = TransferId::from(id(3_600_000));
    clock.record(Untimely::Forgotten(hour), NOW_MS, Instant::now());
    assert_eq!(clock.time_for_ids(NOW_MS), NOW_MS + 3_600_001);
    // A client used that time for an id of another account. From now on it gets the real time.
    clock.record(Untimely::Ahead(hour), NOW_MS, Instant::now());
    assert_eq!(clock.time_for_ids(NOW_MS), NOW_MS);
    clock.record(Untimely::Forgotten(hour), NOW_MS, Instant::now());
    tokio::time::advance(ADVANCED_CLOCK_DURATION).await;
    assert_eq!(clock.time_for_ids(NOW_MS), NOW_MS);
    clock.record(Untimely::Forgotten(id(0).into()), NOW_MS + 9, Instant::now());
    assert_eq!(clock.time_for_ids(NOW_MS), NOW_MS + 1);
}
