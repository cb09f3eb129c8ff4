use tokio::sync::watch;

use super::*;
use crate::node::testing::{chain, genesis, node};
use crate::types::Incarnation;

fn board() -> actix::Addr<Board> {
    Board::new(node("A"), genesis().nodes(), "memory".to_owned(), Some("here:1".to_owned())).start()
}

fn send_event(board: &actix::Addr<Board>, what: Happened) {
    board.do_send(NodeEvent { node: node("A"), what });
}

#[actix_rt::test]
async fn a_node_is_a_baby_a_zombie_ready_and_stopped_for_good() {
    let board = board();
    let started = Happened::Started { admitted: false, height: Height(0), tip: genesis().id() };
    let halted = Happened::Halted(HaltReason::Store("gone".to_owned()));
    let steps = [
        (started, State::Baby),
        (Happened::Admitted, State::Zombie),
        (Happened::Ready, State::Ready),
        (halted, State::Stopped),
        (Happened::Ready, State::Stopped),
    ];
    for (what, state) in steps {
        send_event(&board, what);
        assert_eq!(board.send(ReadStatus).await.unwrap().state, state);
    }
    let (reply_to, halted) = oneshot::channel();
    board.do_send(WhenHalted(reply_to));
    assert_eq!(halted.await, Ok(HaltReason::Store("gone".to_owned())), "told to those who come later as well");
    assert_eq!(board.send(ReadStatus).await.unwrap().reason.unwrap(), "the store failed: gone");
}

#[actix_rt::test]
async fn peers_their_addresses_and_the_longest_chain_are_remembered() {
    let board = board();
    let (peer, knows) = (node("B"), Some(Incarnation(1)));
    send_event(&board, Happened::Link(LinkChanged { peer, up: true, votes: true }));
    let client_address = Some("there:2".to_owned());
    send_event(
        &board,
        Happened::Heard(HelloHeard {
            peer,
            knows,
            height: Height(3),
            client_address: client_address.clone(),
            newest: 4,
            members: Height(0),
        }),
    );
    let block = chain(1).remove(0);
    send_event(&board, Happened::Applied(block.clone()));
    let status = board.send(ReadStatus).await.unwrap();
    assert_eq!((status.height, status.tip, status.behind), (Height(1), block.hash(), 2));
    assert_eq!(status.peers_up, [peer].into());
    let homes = [(node("A"), Some("here:1".to_owned())), (peer, client_address), (node("C"), None)];
    assert_eq!(status.homes, homes.into());
    send_event(&board, Happened::Link(LinkChanged { peer, up: false, votes: false }));
    assert_eq!(board.send(ReadStatus).await.unwrap().peers_up.len(), 0);
}

#[actix_rt::test]
async fn a_refused_store_of_a_peer_is_shown_until_it_is_admitted() {
    let board = board();
    let (peer, old, new) = (node("B"), Incarnation(1), Incarnation(2));
    let sent = async || board.send(ReadStatus).await.unwrap().peers[&peer];
    board.do_send(StoreShown { peer, incarnation: old, let_in: true, secured: false });
    send_event(&board, Happened::Link(LinkChanged { peer, up: true, votes: true }));
    assert_eq!((sent().await.store, sent().await.newcomer, sent().await.away_ms), (Some(old), None, None));
    send_event(&board, Happened::Link(LinkChanged { peer, up: false, votes: false }));
    board.do_send(StoreShown { peer, incarnation: new, let_in: false, secured: false });
    let down = sent().await;
    assert_eq!((down.store, down.newcomer, down.away_ms.is_some()), (Some(old), Some(new), true));
    board.do_send(StoreShown { peer, incarnation: new, let_in: true, secured: false });
    assert_eq!((sent().await.store, sent().await.newcomer), (Some(new), None));
}

#[actix_rt::test]
async fn the_status_names_missing_peers_and_the_reasons() {
    let board = board();
    let trouble = |peer: &str, what: Option<&str>| PeerTrouble { peer: node(peer), what: what.map(str::to_owned) };
    send_event(&board, Happened::Started { admitted: false, height: Height(0), tip: genesis().id() });
    let reason = async || board.send(ReadStatus).await.unwrap().reason.unwrap_or_default();
    assert!(reason().await.ends_with("; missing: B, C"), "{}", reason().await);
    board.do_send(trouble("B", Some("refused: another bank")));
    board.do_send(trouble("C", Some(&"x".repeat(10_000))));
    let text = reason().await;
    assert!(text.contains("missing: B (refused: another bank), C (xxx") && text.len() < 500, "{text}");
    board.do_send(trouble("C", None));
    let (knows, client_address) = (Some(Incarnation(1)), None);
    let heard = |peer, knows| HelloHeard {
        peer,
        knows,
        height: Height(0),
        client_address: client_address.clone(),
        newest: 4,
        members: Height(0),
    };
    send_event(&board, Happened::Heard(heard(node("C"), None)));
    assert!(reason().await.ends_with("(refused: another bank), C"), "C was heard, and did not know this node");
    send_event(&board, Happened::Heard(heard(node("C"), knows)));
    assert!(reason().await.ends_with("; missing: B (refused: another bank)"), "{}", reason().await);
    send_event(&board, Happened::Admitted);
    let text = reason().await;
    assert!(text.contains("no majority") && text.contains("not reached: B (refused: another bank), C"), "{text}");
    send_event(&board, Happened::Link(LinkChanged { peer: node("C"), up: true, votes: true }));
    assert_eq!(reason().await, "", "with a majority there is nothing to tell");
}
