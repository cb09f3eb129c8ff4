use tokio::sync::watch;

use super::*;
use crate::actors::message::{Happened, HelloHeard, LinkChanged, NodeEvent};
use crate::ledger::Block;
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

/// Returns a block of this height. The Board does not check it.
fn block_at(height: u64) -> Happened {
    let run = chain(1)[0].runs()[0].clone();
    Happened::Applied(Block::new(Height(height), Hash::ZERO, Hash::ZERO, vec![run]).unwrap().into())
}

#[actix_rt::test]
async fn a_node_that_is_far_behind_shows_its_progress() {
    tokio::time::pause();
    let board = board();
    let height = Height(9_001);
    let heard =
        HelloHeard { peer: node("B"), knows: None, height, client_address: None, newest: 4, members: Height(0) };
    send_event(&board, Happened::Heard(heard));
    let reason_at = async |height| {
        send_event(&board, block_at(height));
        board.send(ReadStatus).await.unwrap().reason.unwrap()
    };
    assert!(reason_at(1).await.starts_with("it is fetching the history (block 1 of 9001); "));
    tokio::time::advance(std::time::Duration::from_secs(10)).await;
    assert!(reason_at(3_001).await.starts_with("it is fetching the history (block 3001 of 9001, about 20 s left)"));
    assert!(!reason_at(9_000).await.contains("fetching"));
}

/// An index with a small mailbox, which counts its blocks.
struct CountingIndex(watch::Sender<u64>);

impl Actor for CountingIndex {
    type Context = Context<Self>;
}

impl Handler<Applied> for CountingIndex {
    type Result = ();

    fn handle(&mut self, _: Applied, _: &mut Context<Self>) {
        self.0.send_modify(|count| *count += 1);
    }
}

#[actix_rt::test]
async fn the_index_gets_all_blocks_of_a_burst() {
    let (counter, count) = watch::channel(0);
    let index = CountingIndex(counter).start();
    let board = Board::new(node("A"), genesis().nodes(), "memory".to_owned(), None);
    let board = board.indexed_by(Some(index.clone().recipient()), None).start();
    for height in 1..=100 {
        send_event(&board, block_at(height));
    }
    board.send(ReadStatus).await.unwrap();
    index.send(Applied(chain(1).remove(0))).await.unwrap();
    assert_eq!(*count.borrow(), 101);
}

#[actix_rt::test]
async fn the_status_warns_of_a_disk_and_a_redis_that_fill_up() {
    let (free, room) = watch::channel(Some(13 << 30));
    let (memory, warning) = watch::channel(None);
    let room =
        Room { free: Some(room), little: Some(watch::channel(12 << 30).1), memory: Some(warning), ..Room::default() };
    let board = Board::new(node("A"), genesis().nodes(), "memory".to_owned(), None).with_room(room).start();
    let trouble = async || board.send(ReadStatus).await.unwrap().access.and_then(|access| access.trouble);
    assert_eq!(trouble().await, None);
    memory.send_replace(Some("its Redis fills up".to_owned()));
    assert_eq!(trouble().await.unwrap(), "its Redis fills up");
    free.send_replace(Some(11 << 30));
    assert!(trouble().await.unwrap().starts_with("the disk of its store is filling up, with 11264 MiB left"));
}
