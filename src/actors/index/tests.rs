use std::sync::Mutex;

use actix::Addr;

use super::*;
use crate::actors::message::StoreView;
use crate::store::Head;
use crate::store::index::Statement;
use crate::store::index::tests::RandomChain;
use crate::wire::client::{Failure, FailureCode, StatementPage, StatementQuery};

/// A store that reports no block when it is opened, and then has all of them. Records the first height of each read.
struct FakeStore {
    genesis: Arc<Genesis>,
    blocks: Vec<Arc<Block>>,
    reads: Arc<Mutex<Vec<Height>>>,
}

impl Actor for FakeStore {
    type Context = Context<Self>;
}

impl Handler<ReadHead> for FakeStore {
    type Result = ();

    fn handle(&mut self, ReadHead(reply_to): ReadHead, _: &mut Context<Self>) {
        let head = Head::at_genesis(&self.genesis);
        reply_to.send(StoreView { head, trouble: None }).unwrap();
    }
}

impl Handler<ReadBlocks> for FakeStore {
    type Result = ();

    fn handle(&mut self, read: ReadBlocks, _: &mut Context<Self>) {
        let ReadBlocks { request: BlocksRequest { from, to }, reader, .. } = read;
        self.reads.lock().unwrap().push(from);
        let BlocksReader::Blocks(reply_to) = reader else { panic!("nothing is sent on") };
        let wanted = self.blocks.iter().filter(|block| (from..=to).contains(&block.height()));
        reply_to.send(Ok(wanted.take(500).cloned().collect())).unwrap();
    }
}

async fn ask(index: &Addr<IndexActor>, chain: &RandomChain, durable: Height) -> Result<StatementPage, Failure> {
    let (reply_to, page) = oneshot::channel();
    let statement = Statement { query: StatementQuery::new(chain.accounts[0]), reply_to };
    index.do_send(ReadPast { question: Question::Statement(statement), durable: Some(durable) });
    page.await.unwrap()
}

/// Starts the index of a chain with this number of blocks. Also returns the first height of each read from the store.
async fn started(
    chain: &mut RandomChain,
    blocks: usize,
) -> (tempfile::TempDir, Addr<IndexActor>, Arc<Mutex<Vec<Height>>>) {
    chain.grow(blocks, 1);
    let directory = tempfile::tempdir().unwrap();
    let reads = Arc::<Mutex<Vec<Height>>>::default();
    let store =
        FakeStore { genesis: chain.genesis.clone(), blocks: chain.blocks.clone(), reads: reads.clone() }.start();
    let index = IndexActor::new(directory.path().join("index"), chain.genesis.clone()).start();
    index.do_send(Feed {
        blocks: store.clone().recipient(),
        head: store.recipient(),
        added: Vec::new(),
        replacements: [].into(),
    });
    while ask(&index, chain, Height(0)).await.is_err() {
        tokio::task::yield_now().await;
    }
    (directory, index, reads)
}

#[actix_rt::test]
async fn a_question_waits_for_the_blocks_of_its_moment_and_not_for_later_ones() {
    let mut chain = RandomChain::new(1, 4);
    let (_directory, index, _) = started(&mut chain, 2).await;
    index.do_send(Applied(chain.blocks[0].clone()));
    let (reply_to, page) = oneshot::channel();
    let query = StatementQuery::new(chain.accounts[0]);
    let question = Question::Statement(Statement { query, reply_to });
    index.do_send(ReadPast { question, durable: Some(Height(1)) });
    index.do_send(Applied(chain.blocks[1].clone()));
    assert_eq!(page.await.unwrap().unwrap().height, Height(1));
}

#[actix_rt::test]
#[allow(clippy::disallowed_methods, reason = "holds the paused clock")]
async fn a_question_that_overtakes_its_block_does_not_wait_for_the_timer() {
    let mut chain = RandomChain::new(1, 4);
    let (_directory, index, _) = started(&mut chain, 3).await;
    let send_question = |durable| {
        let (reply_to, page) = oneshot::channel();
        let question = Question::Statement(Statement { query: StatementQuery::new(chain.accounts[0]), reply_to });
        index.do_send(ReadPast { question, durable });
        page
    };
    // The index takes the first block at once, because `started` has asked a question.
    index.do_send(Applied(chain.blocks[0].clone()));
    while send_question(None).await.unwrap().unwrap().height == Height(0) {
        tokio::task::yield_now().await;
    }

    tokio::time::pause();
    let began = Instant::now();
    // The paused clock stands still while a blocking task runs, so the index's thread can take its time.
    let (_keep_waiting, ended) = std::sync::mpsc::channel::<()>();
    tokio::task::spawn_blocking(move || ended.recv_timeout(Duration::from_secs(30)));
    index.send(Applied(chain.blocks[1].clone())).await.unwrap();
    let page = send_question(Some(Height(3)));
    index.do_send(Applied(chain.blocks[2].clone()));
    assert_eq!(page.await.unwrap().unwrap().height, Height(3));
    assert_eq!(began.elapsed(), Duration::ZERO);
}

#[actix_rt::test]
async fn only_missed_blocks_are_read_from_the_store_and_only_once() {
    let mut chain = RandomChain::new(2, 4);
    let (_directory, index, reads) = started(&mut chain, 3_000).await;
    // The other blocks arrive in one burst.
    let missed = Height(100)..=Height(1_900);
    for block in chain.blocks.iter().filter(|block| !missed.contains(&block.height())) {
        index.do_send(Applied(block.clone()));
    }
    let page = loop {
        match ask(&index, &chain, Height(3_000)).await {
            Ok(page) => break page,
            Err(failure) => assert_eq!(failure.code, FailureCode::NotReady, "{failure:?}"),
        }
        tokio::task::yield_now().await;
    };
    let newest = chain.entries[&chain.accounts[0]].iter().rev().take(page.entries.len()).cloned().collect::<Vec<_>>();
    assert_eq!((page.height, page.entries), (Height(3_000), newest));
    let reads = reads.lock().unwrap();
    assert!(reads.is_sorted_by(|one, next| one < next) && reads.last() <= Some(missed.end()), "{reads:?}");
}

#[tokio::test(start_paused = true)]
async fn the_status_shows_an_index_that_has_fallen_far_behind() {
    let mut index = IndexActor::new(PathBuf::new(), RandomChain::new(1, 4).genesis);
    let health = index.health();
    index.state.send_replace(IndexState::Usable);
    index.durable = Height(5_000);
    index.report_progress(Height(4_000));
    assert_eq!(*index.state.borrow(), IndexState::Usable, "questions wait for a few blocks");
    index.report_progress(Height(1_000));
    tokio::time::advance(Duration::from_secs(10)).await;
    index.report_progress(Height(2_000));
    assert!(health.trouble().unwrap().ends_with("until that is done (block 2000 of 5000, about 30 s left)"));
}

#[actix_rt::test]
async fn an_index_waits_for_the_thread_from_before_a_restart_and_does_not_fail() {
    let chain = RandomChain::new(1, 4);
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join("index");
    let earlier = IndexThread::spawn(path.clone(), chain.genesis.clone(), ReferenceFilter::default()).unwrap();
    earlier.open((Height(0), chain.genesis.id()), Vec::new()).await.unwrap().unwrap();

    let store = FakeStore { genesis: chain.genesis.clone(), blocks: Vec::new(), reads: Arc::default() }.start();
    let index = IndexActor::new(path, chain.genesis.clone()).start();
    index.do_send(Feed {
        blocks: store.clone().recipient(),
        head: store.recipient(),
        added: Vec::new(),
        replacements: [].into(),
    });
    assert_eq!(ask(&index, &chain, Height(0)).await.unwrap_err().code, FailureCode::NotReady);

    drop(earlier);
    while let Err(failure) = ask(&index, &chain, Height(0)).await {
        assert_eq!(failure.code, FailureCode::NotReady, "{failure:?}");
        tokio::task::yield_now().await;
    }
}

#[actix_rt::test]
async fn a_question_waits_a_moment_for_an_index_that_is_being_opened() {
    tokio::time::pause();
    let chain = RandomChain::new(1, 4);
    let directory = tempfile::tempdir().unwrap();
    let index = IndexActor::new(directory.path().join("index"), chain.genesis.clone()).start();
    // This store never runs, so the index never opens.
    let store = Context::<FakeStore>::new();
    index.do_send(Feed {
        blocks: store.address().recipient(),
        head: store.address().recipient(),
        added: Vec::new(),
        replacements: [].into(),
    });
    for least_wait in [OPENING_PATIENCE, Duration::ZERO] {
        let began = Instant::now();
        assert_eq!(ask(&index, &chain, Height(0)).await.unwrap_err().code, FailureCode::NotReady);
        assert!((least_wait..least_wait + Duration::from_millis(10)).contains(&began.elapsed()));
    }
}
