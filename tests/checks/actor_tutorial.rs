//! The test that `docs/guides/actor-tests.md` builds. `manual.rs` checks that the page has the same code.

use paxos_banking::actors::message::{Examine, Examined, RoleMessage};
use paxos_banking::effect::Record;
use paxos_banking::ledger::LogOffer;
use paxos_banking::paxos::{Prepare, Promise};
use paxos_banking::testing::{PrepareView, Recorder, Sent, TestNode, ballot, genesis, node, prepare, to};
use paxos_banking::types::Height;

#[actix_rt::test]
async fn a_promise_is_sent_only_after_it_is_durable() {
    let recorder = Recorder::new(tokio::time::pause);
    let acceptor = TestNode::zombie().acceptor(&recorder);

    let request = prepare(ballot(1, "B"), 1);
    acceptor.receive("B", request);
    recorder.expect([Examine::Prepare(node("B"), request).into()]).await;

    let view = PrepareView { height: Height(0), state: genesis().state_hash(), log: LogOffer::default() };
    acceptor.tell(Examined::Prepare(node("B"), request, view));
    recorder.expect([Sent::Persist(vec![Record::Promise(request.ballot)])]).await;

    recorder.advance(std::time::Duration::from_millis(100)).await;
    recorder.expect_nothing().await;

    recorder.confirm_write();
    let Prepare { ballot, height, collection } = request;
    let promise = Promise { ballot, height, collection, accepted: None, log: LogOffer::default() };
    recorder.expect([RoleMessage::Overtaken(ballot, Some(height)).into(), to("B", promise)]).await;
}
