use super::*;
use crate::ledger::effect::Record;
use crate::node::testing::{Recorder, Role, Sent, TestNode, ballot, chain, genesis, node, prepare};
use crate::paxos::message::{HELLO_VERSION, PROTOCOL_NEWEST};
use crate::paxos::roles::RoleMessage::{Applied, Delivered, Transmit, Witness};
use crate::paxos::{Accepted, KnownOfYou, Message, ReconcileAck, ReconcileRequest};
use crate::types::{Hash, Height, Incarnation};

const HEARTBEAT: Duration = Duration::from_secs(10);
const EPOCH: Epoch = Epoch { number: 3, token: 30 };
const THEIR_EPOCH: Epoch = Epoch { number: 5, token: 50 };

/// Starts A's link to B. A knows nothing of B yet.
fn link(recorder: &Recorder) -> Role<PeerLinkActor> {
    let mut node = TestNode::zombie();
    (node.config.timing.heartbeat, node.epoch) = (HEARTBEAT, EPOCH);
    node.peer_link("B", recorder)
}

/// Returns A's HELLO to B if A has this knowledge of B.
fn own_hello(known: KnownOfYou) -> Hello {
    Hello {
        version: HELLO_VERSION,
        newest: PROTOCOL_NEWEST,
        cluster: genesis().id(),
        node: node("A"),
        to: node("B"),
        incarnation: Incarnation(1),
        epoch: EPOCH,
        votes: true,
        height: Height(0),
        client_address: None,
        known,
        members: Height(0),
    }
}

/// Returns the HELLO of B, which has heard A before.
fn their_hello() -> Hello {
    let known = KnownOfYou { incarnation: Some(Incarnation(1)), epoch: Some(EPOCH), ..KnownOfYou::default() };
    Hello {
        node: node("B"),
        to: node("A"),
        incarnation: Incarnation(2),
        epoch: THEIR_EPOCH,
        height: Height(4),
        ..own_hello(known)
    }
}

/// Returns A's knowledge of B after that HELLO.
fn known_of_b() -> KnownOfYou {
    let (incarnation, epoch) = (Some(Incarnation(2)), Some(THEIR_EPOCH));
    KnownOfYou { incarnation, epoch, height: Height(4), ..KnownOfYou::default() }
}

fn outgoing(message: Message) -> Sent {
    Outgoing { from: node("A"), epoch: EPOCH, to: node("B"), message }.into()
}

fn hello(hello: Hello) -> Incoming {
    Incoming(Message::from(hello))
}

fn heard() -> [Sent; 3] {
    [
        HelloHeard {
            peer: node("B"),
            knows: Some(Incarnation(1)),
            height: Height(4),
            client_address: None,
            newest: PROTOCOL_NEWEST,
            members: Height(0),
        }
        .into(),
        Witness(node("B"), their_hello().known).into(),
        LinkChanged { peer: node("B"), up: true, votes: true }.into(),
    ]
}

fn request() -> Message {
    Message::ReconcileRequest(ReconcileRequest {})
}

/// Establishes the link.
async fn up(recorder: &Recorder, link: &Role<PeerLinkActor>) {
    link.do_send(Connected(true));
    link.do_send(hello(their_hello()));
    recorder.take().await;
    recorder.confirm_write();
    recorder.expect(heard()).await;
}

#[actix_rt::test]
async fn hello_is_the_first_message_on_a_link() {
    let recorder = Recorder::new(tokio::time::pause);
    let link = link(&recorder);
    link.tell(Transmit(node("B"), request()));
    recorder.expect_nothing().await;
    link.do_send(Connected(true));
    link.tell(Transmit(node("B"), request()));
    recorder.expect([outgoing(Message::from(own_hello(KnownOfYou::default())))]).await;
}

#[actix_rt::test]
async fn r11_the_peers_incarnation_is_durable_before_anything_of_its_is_let_in() {
    let recorder = Recorder::new(tokio::time::pause);
    let link = link(&recorder);
    link.do_send(Connected(true));
    recorder.take().await;
    link.do_send(hello(their_hello()));
    link.do_send(Incoming(request()));
    link.tell(Transmit(node("B"), request()));
    let peer = Record::Peer { node: node("B"), incarnation: Incarnation(2), newest: PROTOCOL_NEWEST };
    recorder.expect([Sent::Persist(vec![peer])]).await;
    recorder.advance(3 * HEARTBEAT).await;
    recorder.expect_nothing().await;
    recorder.confirm_write();
    let sent = recorder.take().await;
    let (first, then) = sent.split_at(3);
    assert_eq!(first, heard());
    assert_eq!(then[..2], [Delivered(node("B"), request()).into(), outgoing(request())]);
    // The link's own HELLOs had to wait as well, because they contain that incarnation.
    let greetings = outgoing(Message::from(own_hello(known_of_b())));
    assert!(then[2..].iter().all(|sent| [&greetings, &outgoing(request())].contains(&sent)));
}

#[actix_rt::test]
async fn r11_a_new_connection_is_told_no_incarnation_that_is_not_durable() {
    let recorder = Recorder::new(tokio::time::pause);
    let link = link(&recorder);
    link.do_send(Connected(true));
    link.do_send(hello(their_hello()));
    recorder.take().await;
    let not_durable = own_hello(KnownOfYou { incarnation: None, ..known_of_b() });
    assert_eq!(link.send(Introduce).await.unwrap().hello, not_durable);
    assert_eq!(link.send(Introduced(their_hello())).await.unwrap().hello, not_durable);
    recorder.confirm_write();
    recorder.expect(heard()).await;
    assert_eq!(link.send(Introduce).await.unwrap().hello, own_hello(known_of_b()));
    assert_eq!(link.send(Introduced(their_hello())).await.unwrap().hello, own_hello(known_of_b()));
}

#[actix_rt::test]
async fn a_peer_that_has_not_heard_this_process_is_greeted_back() {
    let recorder = Recorder::new(tokio::time::pause);
    let link = link(&recorder);
    link.do_send(Connected(true));
    recorder.take().await;
    link.do_send(hello(Hello { known: KnownOfYou::default(), ..their_hello() }));
    recorder.take().await;
    recorder.confirm_write();
    let sent = recorder.take().await;
    assert_eq!(sent.last(), Some(&outgoing(Message::from(own_hello(known_of_b())))));
}

#[actix_rt::test]
async fn a_link_that_is_up_carries_messages_both_ways() {
    let recorder = Recorder::new(tokio::time::pause);
    let link = link(&recorder);
    up(&recorder, &link).await;
    link.do_send(Incoming(request()));
    link.tell(Transmit(node("B"), request()));
    recorder.expect([Delivered(node("B"), request()).into(), outgoing(request())]).await;
}

#[actix_rt::test]
async fn what_comes_before_hello_is_dropped() {
    let recorder = Recorder::new(tokio::time::pause);
    let link = link(&recorder);
    link.do_send(Connected(true));
    recorder.take().await;
    link.do_send(Incoming(request()));
    recorder.expect_nothing().await;
    link.do_send(hello(their_hello()));
    recorder.take().await;
    recorder.confirm_write();
    recorder.expect(heard()).await;
}

#[actix_rt::test]
async fn a_node_of_another_cluster_is_refused() {
    let recorder = Recorder::new(tokio::time::pause);
    let link = link(&recorder);
    link.do_send(Connected(true));
    recorder.take().await;
    link.do_send(hello(Hello { cluster: Hash::ZERO, known: KnownOfYou::default(), ..their_hello() }));
    link.do_send(Incoming(request()));
    link.tell(Transmit(node("B"), request()));
    recorder.expect_nothing().await;
}

#[actix_rt::test]
async fn r11_a_peer_with_another_store_is_refused() {
    let recorder = Recorder::new(tokio::time::pause);
    let link = link(&recorder);
    up(&recorder, &link).await;
    link.do_send(Connected(false));
    link.do_send(Connected(true));
    let down = LinkChanged { peer: node("B"), up: false, votes: false };
    recorder.expect([down.into(), outgoing(Message::from(own_hello(known_of_b())))]).await;
    link.do_send(hello(Hello { incarnation: Incarnation(9), ..their_hello() }));
    link.do_send(Incoming(request()));
    recorder.expect_nothing().await;
}

#[actix_rt::test]
async fn a_link_that_went_down_carries_nothing_until_the_next_hello() {
    let recorder = Recorder::new(tokio::time::pause);
    let link = link(&recorder);
    up(&recorder, &link).await;
    link.do_send(Connected(false));
    link.tell(Transmit(node("B"), request()));
    link.do_send(Incoming(request()));
    recorder.expect([LinkChanged { peer: node("B"), up: false, votes: false }.into()]).await;
    link.do_send(Connected(true));
    link.do_send(hello(their_hello()));
    let sent = recorder.take().await;
    // The incarnation is already known, so nothing has to be written.
    assert_eq!(sent[1..], heard());
}

#[actix_rt::test]
async fn each_heartbeat_says_hello_again_with_the_durable_height() {
    let recorder = Recorder::new(tokio::time::pause);
    let link = link(&recorder);
    up(&recorder, &link).await;
    link.tell(Applied(chain(1).remove(0)));
    recorder.expect_nothing().await;
    let hello = outgoing(Message::from(Hello { height: Height(1), ..own_hello(known_of_b()) }));
    let answer = Message::ReconcileAck(ReconcileAck { held: Vec::new(), tip: Hash::ZERO });
    // The link also sends a request with each HELLO, until the peer turns out to be near. No role gets the answers.
    let slow = Duration::from_millis(300);
    recorder.advance(HEARTBEAT).await;
    recorder.expect([hello.clone(), outgoing(request())]).await;
    recorder.advance(slow).await;
    link.do_send(Incoming(answer.clone()));
    recorder.expect_nothing().await;
    recorder.advance(HEARTBEAT - slow).await;
    recorder.expect([hello.clone(), outgoing(request())]).await;
    link.do_send(Incoming(answer.clone()));
    recorder.expect_nothing().await;
    link.do_send(Incoming(answer.clone()));
    recorder.expect([Delivered(node("B"), answer).into()]).await;
    for _ in 0..2 {
        recorder.advance(HEARTBEAT).await;
        recorder.expect([hello.clone()]).await;
    }
}

#[actix_rt::test]
async fn votes_for_other_proposers_go_to_far_homes_alone() {
    let recorder = Recorder::new(tokio::time::pause);
    let link = link(&recorder);
    up(&recorder, &link).await;
    let vote = |by| Message::Accepted(Accepted { ballot: ballot(1, by), height: Height(1), hash: Hash::ZERO });
    for (answers_after, is_sent) in [(Duration::from_millis(5), false), (Duration::from_millis(80), true)] {
        link.do_send(Connected(true));
        link.do_send(hello(their_hello()));
        link.tell(Transmit(node("B"), request()));
        recorder.advance(answers_after).await;
        link.do_send(Incoming(Message::ReconcileAck(ReconcileAck { held: Vec::new(), tip: Hash::ZERO })));
        recorder.take().await;
        link.tell(Transmit(node("B"), vote("B")));
        recorder.expect([outgoing(vote("B"))]).await;
        link.tell(Transmit(node("B"), vote("C")));
        recorder.expect(is_sent.then(|| outgoing(vote("C")))).await;
    }
}

#[actix_rt::test]
async fn without_a_connection_no_heartbeat_is_sent() {
    let recorder = Recorder::new(tokio::time::pause);
    let _link = link(&recorder);
    recorder.advance(HEARTBEAT * 3).await;
    recorder.expect_nothing().await;
}

#[actix_rt::test]
async fn a_message_that_no_honest_peer_sends_reaches_no_role() {
    let recorder = Recorder::new(tokio::time::pause);
    let link = link(&recorder);
    up(&recorder, &link).await;
    let of_another = Message::Prepare(prepare(ballot(1, "C"), 1));
    link.do_send(Incoming(of_another));
    recorder.expect_nothing().await;
}
