mod put_off;
mod reads;
mod shared;

use std::cell::RefCell;
use std::rc::Rc;

use actix::Addr;
use tokio::sync::oneshot;

use super::super::message::{BlocksRead, ReadHead};
use super::*;
use crate::ledger::effect::{HaltReason, Record, Urgency};
use crate::ledger::{Block, Checkpoint, Memory, SettledAt};
use crate::node::testing::{Recorder, Sent, TestNode, ballot, bank, chain, node};
use crate::paxos::roles::RoleMessage::Halt;
use crate::paxos::{BlocksRequest, SentBlock};
use crate::store::{RecoverOptions, Recovered, Store, Stream, Write};
use crate::types::{Epoch, Height, Incarnation, Seq};

const RETRY: Duration = Duration::from_secs(10);
const PUT_OFF: Duration = Duration::from_millis(10);
const TIMING: PersistenceTiming =
    PersistenceTiming { retry_min: RETRY, retry_max: Duration::from_secs(40), put_off_max: PUT_OFF };
const HOURS: Duration = Duration::from_secs(10_000);
const SLACK: Duration = Duration::from_millis(100);

/// A call to the store that waits for the test to set its result.
type Open<T> = Option<oneshot::Sender<Result<T, StoreError>>>;

#[derive(Default)]
struct Calls {
    writes: Vec<(Arc<Write>, Open<()>)>,
    reads: Vec<(BlocksRequest, Open<Vec<Arc<Block>>>)>,
    /// The result of [`StoreHost::check_epoch`].
    epoch_error: Option<StoreError>,
    /// The time that this check takes.
    epoch_delay: Option<Duration>,
    damaged: DamagedBlocks,
}

/// A store whose calls end when the test says so, with the result that it chooses.
#[derive(Clone, Default)]
struct Script(Rc<RefCell<Calls>>);

impl Script {
    /// Returns all writes so far.
    fn writes(&self) -> Vec<Arc<Write>> {
        self.0.borrow().writes.iter().map(|(write, _)| write.clone()).collect()
    }

    fn reads(&self) -> Vec<BlocksRequest> {
        self.0.borrow().reads.iter().map(|(request, _)| *request).collect()
    }

    fn end_write(&self, result: Result<(), StoreError>) {
        let reply_to = self.0.borrow_mut().writes.last_mut().and_then(|(_, reply_to)| reply_to.take());
        reply_to.expect("a write under way").send(result).expect("Persistence waits for it");
    }

    fn end_read(&self, blocks: BlocksRead) {
        let reply_to = self.0.borrow_mut().reads.last_mut().and_then(|(_, reply_to)| reply_to.take());
        reply_to.expect("a read under way").send(blocks).expect("Persistence waits for it");
    }
}

impl StoreHost for Script {
    fn recover(&mut self, _: RecoverOptions) -> StoreFuture<Recovered> {
        unreachable!("Persistence gets a store that was recovered")
    }

    fn write(&mut self, plan: Arc<Plan>) -> StoreFuture<()> {
        let (write, (reply_to, reply)) = (Arc::new(plan.encode()), oneshot::channel());
        self.0.borrow_mut().writes.push((write, Some(reply_to)));
        Box::pin(async { reply.await.expect("the test ends every call") })
    }

    fn check_epoch(&mut self, _: Epoch) -> StoreFuture<()> {
        let epoch_error = self.0.borrow().epoch_error.clone();
        let delay = self.0.borrow().epoch_delay;
        Box::pin(async move {
            if let Some(delay) = delay {
                tokio::time::sleep(delay).await;
            }
            epoch_error.map_or(Ok(()), Err)
        })
    }

    fn read_blocks(&mut self, request: BlocksRequest, _: usize) -> StoreFuture<Vec<Arc<Block>>> {
        let (reply_to, reply) = oneshot::channel();
        self.0.borrow_mut().reads.push((request, Some(reply_to)));
        Box::pin(async { reply.await.expect("the test ends every call") })
    }

    fn read_stored(&mut self, request: BlocksRequest, bytes_max: usize) -> StoreFuture<Vec<SentBlock>> {
        let read = self.read_blocks(request, bytes_max);
        Box::pin(async { Ok(read.await?.into_iter().map(SentBlock::Known).collect()) })
    }

    fn damaged_blocks(&self) -> DamagedBlocks {
        self.0.borrow().damaged.clone()
    }
}

struct Fixture {
    recorder: Recorder,
    script: Script,
    node: TestNode,
    persistence: Addr<PersistenceActor>,
}

impl Fixture {
    fn start() -> Self {
        Self::over(Script::default())
    }

    fn over(script: Script) -> Self {
        let (recorder, mut node) = (Recorder::new(tokio::time::pause), TestNode::baby());
        node.config.timing.persistence = TIMING;
        let persistence = node.persistence_on(Box::new(script.clone()), &recorder);
        Self { recorder, script, node, persistence }
    }

    /// Requests an urgent write for a role with its own mailbox.
    fn persist(&self, role: &str, ticket: u64, record: Record) {
        self.persistence.do_send(Persist {
            records: vec![record],
            ticket,
            urgency: Urgency::Now,
            reply_to: self.recorder.recipient_named(role),
        });
    }

    async fn trouble(&self) -> Option<String> {
        let (reply_to, view) = oneshot::channel();
        self.persistence.do_send(ReadHead(reply_to));
        view.await.unwrap().trouble
    }

    fn read(&self, to: u64) -> oneshot::Receiver<BlocksRead> {
        let (reply_to, reply) = oneshot::channel();
        let request = BlocksRequest { from: Height(1), to: Height(to) };
        let reader = BlocksReader::Blocks(reply_to);
        self.persistence.do_send(ReadBlocks { request, bytes_max: 1_000, reader });
        reply
    }
}

fn promise(round: u64) -> Record {
    Record::Promise(ballot(round, "B"))
}

/// Returns a checkpoint with this number of pieces. Each write takes one of them.
fn checkpoint(pieces: usize) -> Record {
    let (bank, memory, settled_at) = (bank(&[]), Memory::new(100), SettledAt::default());
    let piece = Checkpoint::pieces(&bank, &memory, &settled_at, settled_at.last_up_to(Seq(0)), 100).remove(0);
    Record::Checkpoint { pieces: vec![piece; pieces], complete: true }
}

fn peer() -> Record {
    Record::Peer { node: node("B"), incarnation: Incarnation(7), newest: 5 }
}

fn unknown() -> Result<(), StoreError> {
    Err(StoreError::Unknown("the connection was lost".to_owned()))
}

#[actix_rt::test]
async fn r3_nothing_is_acknowledged_before_the_store_has_written() {
    let fixture = Fixture::start();
    fixture.persist("B", 1, promise(1));
    fixture.recorder.advance(HOURS).await;
    fixture.recorder.expect_nothing().await;
    fixture.script.end_write(Ok(()));
    fixture.recorder.expect([Durable(1).into()]).await;
}

#[actix_rt::test]
async fn what_arrives_while_a_write_is_under_way_goes_out_as_one_write() {
    let fixture = Fixture::start();
    fixture.persist("B", 1, promise(1));
    fixture.recorder.expect_nothing().await;
    fixture.persist("C", 8, Record::Admitted);
    fixture.persist("B", 2, promise(2));
    fixture.persist("C", 9, peer());
    fixture.recorder.expect_nothing().await;
    assert_eq!(fixture.script.writes().len(), 1, "one write at a time");
    fixture.script.end_write(Ok(()));
    fixture.recorder.expect([Durable(1).into()]).await;
    assert_eq!(fixture.script.writes().len(), 2);
    fixture.script.end_write(Ok(()));
    // Each role gets the confirmations of its own writes, in order: B of 2, C of 8 and 9.
    fixture.recorder.expect([2, 8, 9].map(|ticket| Durable(ticket).into())).await;
    for write in fixture.script.writes() {
        fixture.node.disk.open().write(&write).unwrap();
    }
    let Recovered { promise, admitted, peers, .. } = fixture.node.recover();
    assert_eq!((promise, admitted, peers.len()), (Some(ballot(2, "B")), true, 1), "all of it is in the two writes");
}

#[actix_rt::test]
async fn r13_a_write_of_unknown_fate_is_repeated_identical_and_acknowledged_once_it_is_done() {
    let fixture = Fixture::start();
    fixture.persist("B", 1, promise(1));
    fixture.recorder.expect_nothing().await;
    fixture.script.end_write(unknown());
    // Later records must not be added to the repeated write.
    fixture.persist("C", 8, Record::Admitted);
    fixture.recorder.advance(RETRY - SLACK).await;
    fixture.recorder.expect_nothing().await;
    assert_eq!(fixture.script.writes().len(), 1, "it waits before it repeats");
    fixture.recorder.advance(SLACK).await;
    fixture.recorder.expect_nothing().await;
    let writes = fixture.script.writes();
    assert_eq!(writes.len(), 2);
    assert_eq!(writes[0], writes[1]);
    fixture.script.end_write(Ok(()));
    fixture.recorder.expect([Durable(1).into()]).await;
    fixture.script.end_write(Ok(()));
    fixture.recorder.expect([Durable(8).into()]).await;
    assert_eq!(fixture.script.writes()[2].number, writes[1].number + 1);
}

#[actix_rt::test]
async fn r13_repetitions_back_off_up_to_the_bound_and_each_is_the_same_write() {
    let fixture = Fixture::start();
    fixture.persist("B", 1, promise(1));
    fixture.recorder.expect_nothing().await;
    for (attempts, delay) in (1..).zip([RETRY, RETRY * 2, RETRY * 4, RETRY * 4]) {
        fixture.script.end_write(Err(StoreError::NotWritten("no space is left".to_owned())));
        fixture.recorder.advance(delay - SLACK).await;
        assert_eq!(fixture.script.writes().len(), attempts);
        fixture.recorder.advance(SLACK).await;
        fixture.recorder.expect_nothing().await;
        assert_eq!(fixture.script.writes().len(), attempts + 1);
    }
    let writes = fixture.script.writes();
    assert!(writes.iter().all(|write| *write == writes[0]), "{writes:?}");
    fixture.script.end_write(Ok(()));
    fixture.recorder.expect([Durable(1).into()]).await;
}

#[actix_rt::test]
async fn r13_a_failure_that_repeating_does_not_mend_halts_and_nothing_is_ever_acknowledged() {
    let fixture = Fixture::start();
    fixture.persist("B", 1, promise(1));
    fixture.recorder.expect_nothing().await;
    fixture.persist("C", 8, Record::Admitted);
    fixture.script.end_write(Err(StoreError::Fenced));
    let reason = HaltReason::Store(StoreError::Fenced.to_string());
    fixture.recorder.expect([Halt(reason).into()]).await;
    fixture.persist("B", 2, promise(2));
    fixture.recorder.advance(HOURS).await;
    fixture.recorder.expect_nothing().await;
    assert_eq!(fixture.script.writes().len(), 1, "the store is left alone");
}

#[actix_rt::test]
async fn r13_a_process_that_was_replaced_stops_though_it_has_nothing_to_write() {
    let fixture = Fixture::start();
    fixture.recorder.advance(HOURS).await;
    fixture.recorder.expect_nothing().await;
    fixture.script.0.borrow_mut().epoch_error = Some(StoreError::Fenced);
    fixture.recorder.advance(HOURS).await;
    fixture.recorder.expect([Halt(HaltReason::Store(StoreError::Fenced.to_string())).into()]).await;
    assert_eq!(fixture.script.writes().len(), 0);
}

#[actix_rt::test]
async fn a_failed_store_check_is_reported_until_the_store_answers() {
    let fixture = Fixture::start();
    fixture.recorder.advance(CHECK_INTERVAL).await;
    assert_eq!(fixture.trouble().await, None);
    fixture.script.0.borrow_mut().epoch_error =
        Some(StoreError::NotWritten("redis://x: Connection refused".to_owned()));
    fixture.recorder.advance(CHECK_INTERVAL).await;
    let trouble_text = fixture.trouble().await.unwrap();
    assert!(
        trouble_text.starts_with("this node cannot write to its store (redis://x: Connection refused), "),
        "{trouble_text}"
    );
    fixture.script.0.borrow_mut().epoch_error = None;
    // The error of a failed write stays, whatever the check of the store returns.
    fixture.persist("B", 1, promise(1));
    fixture.recorder.expect_nothing().await;
    fixture.script.end_write(Err(StoreError::NotWritten("no space is left".to_owned())));
    fixture.recorder.advance(CHECK_INTERVAL * 2).await;
    assert!(fixture.trouble().await.unwrap().contains("(no space is left)"));
    fixture.recorder.advance(RETRY).await;
    fixture.script.end_write(Ok(()));
    fixture.recorder.expect([Durable(1).into()]).await;
    assert_eq!(fixture.trouble().await, None);
    fixture.script.0.borrow_mut().epoch_error = Some(StoreError::Unread("gone".to_owned()));
    fixture.recorder.advance(CHECK_INTERVAL).await;
    assert!(fixture.trouble().await.is_some());
    fixture.script.0.borrow_mut().epoch_error = None;
    fixture.recorder.advance(CHECK_INTERVAL).await;
    assert_eq!(fixture.trouble().await, None, "a look is enough to see that it is back");
}
