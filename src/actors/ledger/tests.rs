mod settling;

use std::assert_matches;
use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;

use actix::{AsyncContext as _, WrapFuture};
use tokio::sync::oneshot;

use super::super::message::{Examine, Examined, ReadBank, StopWaiting, Submit};
use super::*;
use crate::ledger::effect::{HaltReason, Record, Urgency};
use crate::ledger::refusal::Refusal;
use crate::ledger::{
    Action, Answer, Answers, Approval, Bank, Block, Candidate, Checkpoint, Composition, Entry, EntryFault, Genesis,
    Grounds, LogOffer, Logs, Operation, RefusedRequest, Request, Value, Wait,
};
use crate::node::testing::{
    Recorder, Role, Sent, TestNode, ballot, bank, block, chain, genesis, node, prepare, transfer,
};
use crate::paxos::roles::RoleMessage::{
    Applied, Apply, Chosen, CollectionDone, Compose, Composed, EntriesDurable, Halt, Ready, Settle, Witness,
};
use crate::paxos::{CollectionOutcome, EntryFailed, KnownOfYou, PrepareView};
use crate::types::{Amount, CollectionNumber, Height, Seq};

const AGE: Duration = Duration::from_secs(20);
pub(super) const HOURS: Duration = Duration::from_secs(10_000);
pub(super) const SLACK: Duration = Duration::from_millis(100);

/// Starts the ledger of A at genesis, ready for clients.
fn ledger_with(recorder: &Recorder, settle_age: Option<Duration>) -> Role<LedgerActor> {
    ledger_of(recorder, &genesis(), settle_age)
}

pub(super) fn ledger_of(recorder: &Recorder, genesis: &Genesis, settle_age: Option<Duration>) -> Role<LedgerActor> {
    let mut node = TestNode::zombie_of(genesis.clone());
    (node.config.limits.settle_at_entries, node.config.timing.settle_age) = (None, settle_age);
    let ledger = node.ledger(recorder);
    ledger.tell(Ready);
    ledger
}

pub(super) fn ledger(recorder: &Recorder) -> Role<LedgerActor> {
    ledger_with(recorder, None)
}

/// Returns a batch of transfers from A. The tag of the first one is ten times its id, and each further one has the next
/// tag.
pub(super) fn submit(recorder: &Recorder, transfers: &[(u128, &str, u64)]) -> Submit {
    let request = |(id, to, amount): &(u128, &str, u64)| {
        let (from, to) = ("A".parse().unwrap(), to.parse().unwrap());
        let amount = Amount::new(*amount);
        Request { id: (*id).into(), from, to, amount, wait: Wait::Local }
    };
    let tag = transfers[0].0 as u64 * 10;
    Submit { tag, requests: transfers.iter().map(request).collect(), reply_to: recorder.recipient() }
}

/// Returns the message of a client that stops waiting for the batch with this tag.
pub(super) fn stop_waiting(recorder: &Recorder, tag: u64) -> StopWaiting {
    StopWaiting { tags: vec![tag], reply_to: recorder.recipient() }
}

pub(super) fn approved(seq: u64) -> Answer {
    Answer::Approved(Approval { origin: node("A"), seq: Seq(seq), height: None })
}

pub(super) fn log(first: u64, operations: Vec<Operation>) -> Sent {
    Sent::Persist(vec![Record::Log { first: Seq(first), operations }])
}

fn refused(id: u128, to: &str, amount: u64, grounds: &Grounds) -> Sent {
    let (from, to) = ("A".parse().unwrap(), to.parse().unwrap());
    let action = Action::Transfer { from, to, amount: Amount::new(amount) };
    let refusal = RefusedRequest { id: id.into(), action, from_hold: None, grounds: grounds.clone() };
    Sent::Persist(vec![Record::Refused { number: 1, refusals: vec![refusal] }])
}

/// Returns the Proposer's report that a collection has ended. It began after the request with the arrival number
/// `began`, and lacks the logs of `not_heard`. With `None`, no refusal may rest on it.
pub(super) fn collection_done(began: u64, not_heard: Option<BTreeSet<NodeId>>) -> RoleMessage {
    CollectionDone(CollectionOutcome { began, not_heard })
}

/// Returns the message that all roles get when a block is durable.
pub(super) fn applied(block: &Arc<Block>) -> Sent {
    Applied(block.clone()).into()
}

/// Returns the message that the Proposer gets as soon as a block is applied in memory.
pub(super) fn chosen(block: &Block) -> Sent {
    Chosen(block.height(), block.hash()).into()
}

#[actix_rt::test]
async fn r7_no_approval_leaves_before_its_entry_is_durable() {
    let recorder = Recorder::new(tokio::time::pause);
    let ledger = ledger(&recorder);
    ledger.do_send(submit(&recorder, &[(1, "B", 60)]));
    recorder.expect([log(1, vec![transfer(1, "A", "B", 60)])]).await;
    recorder.advance(HOURS).await;
    recorder.expect_nothing().await;
    recorder.confirm_write();
    recorder.expect([Answers::from([(10, approved(1))]).into()]).await;
}

#[actix_rt::test]
async fn one_batch_is_one_record_and_one_message_of_answers() {
    let recorder = Recorder::new(tokio::time::pause);
    let ledger = ledger(&recorder);
    ledger.do_send(submit(&recorder, &[(1, "B", 60), (2, "C", 30), (3, "B", 10)]));
    let operations = vec![transfer(1, "A", "B", 60), transfer(2, "A", "C", 30), transfer(3, "A", "B", 10)];
    recorder.expect([log(1, operations)]).await;
    recorder.confirm_write();
    recorder.expect([Answers::from([(10, approved(1)), (11, approved(2)), (12, approved(3))]).into()]).await;
}

#[actix_rt::test]
async fn r7_a_failed_write_says_nothing_not_even_to_the_same_request_again() {
    let recorder = Recorder::new(tokio::time::pause);
    let ledger = ledger(&recorder);
    ledger.do_send(submit(&recorder, &[(1, "B", 60)]));
    recorder.expect([log(1, vec![transfer(1, "A", "B", 60)])]).await;
    ledger.do_send(submit(&recorder, &[(1, "B", 60)]));
    ledger.do_send(submit(&recorder, &[(2, "B", 0)]));
    ledger.do_send(submit(&recorder, &[(3, "B", 500)]));
    recorder.expect([Settle(Some(1)).into()]).await;
    ledger.tell(Examine::Prepare(node("B"), prepare(ballot(1, "B"), 1)));
    recorder.advance(HOURS).await;
    recorder.expect_nothing().await;
}

#[actix_rt::test]
async fn r3_a_client_that_waits_for_settled_is_answered_once_a_majority_has_the_block() {
    let recorder = Recorder::new(tokio::time::pause);
    let ledger = ledger(&recorder);
    let mut settled = submit(&recorder, &[(1, "B", 60), (2, "C", 1)]);
    settled.requests[0].wait = Wait::Settled;
    ledger.do_send(settled);
    recorder.expect([Settle(None).into(), log(1, vec![transfer(1, "A", "B", 60), transfer(2, "A", "C", 1)])]).await;
    recorder.confirm_write();
    recorder.expect([Answers::from([(11, approved(2))]).into()]).await;
    let block = block(&bank(&[]), "A", vec![transfer(1, "A", "B", 60)]);
    ledger.tell(Apply(block.clone(), Urgency::Later));
    let answer = Answer::Approved(Approval { origin: node("A"), seq: Seq(1), height: Some(Height(1)) });
    let write = Sent::PersistLater(vec![Record::Block(block.clone())]);
    recorder.expect([chosen(&block), Answers::from([(10, answer)]).into(), write]).await;
    recorder.confirm_write();
    recorder.expect([applied(&block)]).await;
}

#[actix_rt::test]
async fn r3_a_block_of_what_others_offered_is_shown_to_nobody_while_two_are_written() {
    let recorder = Recorder::new(tokio::time::pause);
    let ledger = ledger(&recorder);
    let compose = |number| Compose { collection: CollectionNumber(number), logs: Logs::Offered(BTreeMap::new()) };
    let shown = |number| Sent::from(EntriesDurable(CollectionNumber(number)));
    for (number, block) in (1..).zip(chain(2)) {
        ledger.tell(Apply(block, Urgency::Later));
        ledger.tell(compose(number));
    }
    let sent = recorder.take().await;
    assert!(sent.contains(&shown(1)) && !sent.contains(&shown(2)), "{sent:?}");
    for _ in 0..3 {
        recorder.confirm_write();
    }
    assert!(recorder.take().await.contains(&shown(2)));
}

#[actix_rt::test]
async fn r10_a_refusal_is_durable_before_it_is_answered() {
    let recorder = Recorder::new(tokio::time::pause);
    let ledger = ledger(&recorder);
    let grounds = Grounds::new(Refusal::UnknownAccount { account: "nobody@A".parse().unwrap() }, Height(0));
    ledger.do_send(submit(&recorder, &[(1, "nobody@A", 5)]));
    recorder.expect([refused(1, "nobody@A", 5, &grounds)]).await;
    recorder.advance(HOURS).await;
    recorder.expect_nothing().await;
    recorder.confirm_write();
    recorder.expect([Answers::from([(10, Answer::Refused(grounds))]).into()]).await;
}

#[actix_rt::test]
async fn r9_a_shortage_is_settled_first_and_refused_durably_after_the_collection() {
    let recorder = Recorder::new(tokio::time::pause);
    let ledger = ledger(&recorder);
    ledger.do_send(submit(&recorder, &[(1, "B", 130)]));
    recorder.expect([Settle(Some(1)).into()]).await;
    ledger.tell(collection_done(0, Some(BTreeSet::new())));
    recorder.expect([Settle(Some(1)).into()]).await;
    ledger.tell(collection_done(1, Some(BTreeSet::from([node("C")]))));
    let not_heard = BTreeSet::from([node("C")]);
    let grounds = Grounds::new(Refusal::InsufficientFunds { spendable: Amount::new(100), not_heard }, Height(0));
    recorder.expect([refused(1, "B", 130, &grounds)]).await;
    recorder.confirm_write();
    recorder.expect([Answers::from([(10, Answer::Refused(grounds))]).into()]).await;
}

#[actix_rt::test]
async fn r3_everybody_hears_of_a_block_once_it_is_durable() {
    let recorder = Recorder::new(tokio::time::pause);
    let ledger = ledger(&recorder);
    let block = chain(1).remove(0);
    ledger.tell(Apply(block.clone(), Urgency::Now));
    ledger.tell(Apply(block.clone(), Urgency::Now));
    recorder.expect([chosen(&block), Sent::Persist(vec![Record::Block(block.clone())])]).await;
    recorder.advance(HOURS).await;
    recorder.expect_nothing().await;
    recorder.confirm_write();
    recorder.expect([applied(&block)]).await;
}

#[actix_rt::test]
async fn approvals_that_a_block_enables_are_written_with_it_and_answered_after_it() {
    let recorder = Recorder::new(tokio::time::pause);
    let ledger = ledger(&recorder);
    ledger.do_send(submit(&recorder, &[(1, "B", 101)]));
    recorder.expect([Settle(Some(1)).into()]).await;
    let block = chain(1).remove(0);
    ledger.tell(Apply(block.clone(), Urgency::Later));
    let approval = Record::Log { first: Seq(1), operations: vec![transfer(1, "A", "B", 101)] };
    recorder.expect([chosen(&block), Sent::Persist(vec![Record::Block(block.clone()), approval])]).await;
    recorder.confirm_write();
    recorder.expect([applied(&block), Answers::from([(10, approved(1))]).into()]).await;
}

#[actix_rt::test]
async fn a_block_is_composed_from_what_was_collected_on_the_chosen_one_below_durable_or_not() {
    let recorder = Recorder::new(tokio::time::pause);
    let ledger = ledger(&recorder);
    let first = chain(1).remove(0);
    ledger.tell(Apply(first.clone(), Urgency::Later));
    let operations = vec![transfer(5, "C", "A", 9)];
    let offer = LogOffer { first: Seq(1), operations: operations.clone(), ..LogOffer::default() };
    let candidate = |log| Arc::new(Candidate { accepted: None, log });
    let candidates = BTreeMap::from([(node("A"), candidate(LogOffer::default())), (node("C"), candidate(offer))]);
    ledger.tell(Compose { collection: CollectionNumber(3), logs: Logs::Collected(candidates) });
    let sent = recorder.take().await;
    let Sent::Message(Composed { collection, composition }) = &sent[2] else { panic!("{sent:?}") };
    assert_eq!(*collection, CollectionNumber(3));
    assert_eq!(composition.value, Value::Built(block(&bank(&[first]), "C", operations)));
}

#[actix_rt::test]
async fn r3_a_reader_waits_until_what_it_is_shown_is_durable() {
    let recorder = Recorder::new(tokio::time::pause);
    let ledger = ledger(&recorder);
    let (reply_to, mut view) = oneshot::channel();
    ledger.send(submit(&recorder, &[(1, "B", 60)])).await.unwrap();
    ledger.do_send(ReadBank(reply_to));
    recorder.take().await;
    recorder.advance(HOURS).await;
    assert!(view.try_recv().is_err());
    recorder.confirm_write();
    recorder.take().await;
    let view = view.try_recv().unwrap();
    let account = "A".parse().unwrap();
    assert_eq!((view.settled[&account], view.spendable[&account]), (Amount::new(100), Amount::new(40)));
    let operation = transfer(1, "A", "B", 60);
    assert_eq!(view.log, [Entry { origin: node("A"), seq: Seq(1), operation }]);
    assert_eq!((view.height, view.tip, view.state), (Height(0), genesis().id(), genesis().state_hash()));
    assert_eq!((view.waiting, view.remembered), (0, 1));
}

#[actix_rt::test]
async fn a_view_counts_those_that_wait_whether_their_client_does_or_not() {
    let recorder = Recorder::new(tokio::time::pause);
    let ledger = ledger(&recorder);
    let view = async |counts: (usize, usize)| {
        let (reply_to, view) = oneshot::channel();
        ledger.do_send(ReadBank(reply_to));
        let view = view.await.unwrap();
        assert_eq!((view.waiting, view.remembered), counts);
    };
    ledger.send(submit(&recorder, &[(1, "B", 130), (1, "B", 130), (2, "B", 140)])).await.unwrap();
    view((3, 0)).await;
    ledger.do_send(stop_waiting(&recorder, 10));
    view((2, 0)).await;
}

#[actix_rt::test]
async fn r13_a_peer_that_has_seen_more_halts_the_ledger_and_it_approves_nothing_afterwards() {
    let recorder = Recorder::new(tokio::time::pause);
    let ledger = ledger(&recorder);
    ledger.tell(Witness(node("B"), KnownOfYou { seq: Seq(1), ..KnownOfYou::default() }));
    ledger.do_send(submit(&recorder, &[(1, "B", 60)]));
    let sent = recorder.take().await;
    assert_matches!(&sent[..], [Sent::Message(Halt(HaltReason::WentBack { .. }))], "{sent:?}");
}

#[actix_rt::test]
async fn r5_an_own_entry_that_fails_elsewhere_halts_the_ledger() {
    let recorder = Recorder::new(tokio::time::pause);
    let ledger = ledger(&recorder);
    let fault = EntryFault::Overdraft;
    ledger.receive("B", EntryFailed { seq: Seq(1), fault });
    recorder.expect([Halt(HaltReason::OwnEntryFailed { seq: Seq(1), fault }).into()]).await;
}

#[actix_rt::test]
async fn a_ledger_that_is_not_ready_decides_nothing() {
    let recorder = Recorder::new(tokio::time::pause);
    let ledger = TestNode::zombie().ledger(&recorder);
    ledger.do_send(submit(&recorder, &[(1, "B", 60)]));
    recorder.expect([Answers::from([(10, Answer::NotReady)]).into()]).await;
}

/// A client with a small mailbox, which is busy for some time after the first answers.
struct SlowClient(Rc<RefCell<Vec<u64>>>);

impl Actor for SlowClient {
    type Context = Context<Self>;

    fn started(&mut self, ctx: &mut Context<Self>) {
        ctx.set_mailbox_capacity(1);
    }
}

impl Handler<Answers> for SlowClient {
    type Result = ();

    fn handle(&mut self, answers: Answers, ctx: &mut Context<Self>) {
        if self.0.borrow().is_empty() {
            ctx.wait(tokio::time::sleep(AGE).into_actor(self));
        }
        self.0.borrow_mut().extend(answers.iter().map(|(tag, _)| tag));
    }
}

#[actix_rt::test]
async fn a_client_that_is_behind_gets_all_its_answers() {
    let recorder = Recorder::new(tokio::time::pause);
    let ledger = ledger(&recorder);
    let told = Rc::new(RefCell::new(Vec::new()));
    let reply_to = SlowClient(told.clone()).start().recipient();
    let short = [(1, "B", 500), (2, "B", 600), (3, "B", 700), (4, "B", 800)];
    ledger.send(Submit { reply_to, ..submit(&recorder, &short) }).await.unwrap();
    for mark in 1..=4 {
        ledger.tell(collection_done(mark, Some(BTreeSet::new())));
        drop(recorder.take().await);
        recorder.confirm_write();
        drop(recorder.take().await);
    }
    recorder.advance(AGE * 2).await;
    assert_eq!(*told.borrow(), [10, 11, 12, 13]);
}

#[actix_rt::test]
async fn a_checkpoint_keeps_pace_with_the_store_and_has_the_balances_of_its_height() {
    let accounts = (0..20).map(|number| (format!("{number}@B").parse().unwrap(), Amount::new(100)));
    let genesis = Genesis::new(["A", "B", "C"].map(node), accounts).unwrap();
    let (recorder, mut node) = (Recorder::new(tokio::time::pause), TestNode::zombie_of(genesis.clone()));
    (node.config.limits.checkpoint_entries, node.config.limits.checkpoint_piece_rows) = (1, 2);
    let (ledger, mut bank) = (node.ledger(&recorder), Bank::new(&genesis));
    let mut apply = |ids: std::ops::Range<u128>| {
        let block = block(&bank, "B", ids.map(|id| transfer(id, "9@B", "8@B", 1)).collect());
        bank.advance(bank.check(&block).unwrap());
        ledger.tell(Apply(block, Urgency::Now));
        bank.clone()
    };
    let saved = apply(1..41);
    let (mut pieces, mut is_complete) = (Vec::new(), false);
    for id in 41..51 {
        let before = pieces.len();
        for sent in recorder.take().await {
            let Sent::Persist(records) = sent else { continue };
            for record in records {
                if let Record::Checkpoint { pieces: more, complete } = record {
                    pieces.extend(more);
                    is_complete = complete;
                }
            }
        }
        assert!(pieces.len() - before <= PIECES_HELD_MAX + 1, "{} pieces wait", pieces.len() - before);
        recorder.confirm_all_writes();
        apply(id..id + 1);
    }
    assert!(is_complete && pieces.len() == 11, "20 balances, and the newest id of B");
    assert_eq!(Checkpoint::joined(pieces).unwrap().bank(&genesis), Ok(saved));
}
