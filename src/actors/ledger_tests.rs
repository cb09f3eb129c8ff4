use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;
use std::sync::Arc;

use actix::{Addr, WrapFuture};

use super::super::message::{Examine, StopWaiting, Submit};
use super::super::probe::{Probes, Seen, ballot, bank, block, chain, from, genesis, node, prepare, transfer};
use super::*;
use crate::effect::{HaltReason, Record, Urgency};
use crate::ledger::{
    Action, Answer, Answers, Approval, Bank, Block, Candidate, Composition, EntryFault, Genesis, HomeLimits, HomeStart,
    LogOffer, Memory, Operation, Progress, Reason, Refusal, Request, SettledAt, Value, Wait,
};
use crate::paxos::{CollectionOutcome, KnownOfYou, PrepareView};
use crate::types::{Amount, CollectionNumber};

const AGE: Duration = Duration::from_secs(20);
pub(super) const HOURS: Duration = Duration::from_secs(10_000);
pub(super) const SLACK: Duration = Duration::from_millis(100);

/// Starts the ledger of A at genesis, ready for clients. Two recipients are notified of applied blocks.
fn ledger_with(probes: &Probes, settle_age: Option<Duration>) -> Addr<LedgerActor> {
    ledger_of(probes, &genesis(), settle_age)
}

pub(super) fn ledger_of(probes: &Probes, genesis: &Genesis, settle_age: Option<Duration>) -> Addr<LedgerActor> {
    let ports = LedgerPorts {
        persistence: probes.role(),
        acceptor: probes.role(),
        settle: probes.role(),
        composed: probes.role(),
        entries_durable: probes.role(),
        chosen: probes.role(),
        applied: vec![probes.peer("B"), probes.peer("C")],
        node: probes.role(),
    };
    let limits = HomeLimits { settle_at_entries: None, ..HomeLimits::default() };
    let memory = Memory::new(limits.ids_remembered_max);
    let start = HomeStart {
        bank: Bank::new(genesis),
        log: Vec::new(),
        memory,
        settled_at: SettledAt::default(),
        saved: 0,
        read_from: Progress::default(),
    };
    let home = Home::new(node("A"), 2, limits, start).unwrap();
    let ledger =
        LedgerActor::create(|ctx| LedgerActor::new(node("A"), home, ports, ctx.address().recipient(), settle_age));
    ledger.do_send(Ready);
    ledger
}

pub(super) fn ledger(probes: &Probes) -> Addr<LedgerActor> {
    ledger_with(probes, None)
}

/// Returns a batch of transfers from A. The tag of the first one is ten times its id, and each further one has the next
/// tag.
pub(super) fn submit(probes: &Probes, transfers: &[(u128, &str, u64)]) -> Submit {
    let request = |(id, to, amount): &(u128, &str, u64)| {
        let (from, to) = ("A".parse().unwrap(), to.parse().unwrap());
        let amount = Amount::new(*amount);
        Request { id: (*id).into(), from, to, amount, wait: Wait::Local }
    };
    let tag = transfers[0].0 as u64 * 10;
    Submit { tag, requests: transfers.iter().map(request).collect(), reply_to: probes.role() }
}

/// Returns the message of a client that stops waiting for the batch with this tag.
pub(super) fn stop_waiting(probes: &Probes, tag: u64) -> StopWaiting {
    StopWaiting { tags: vec![tag], reply_to: probes.role() }
}

pub(super) fn approved(seq: u64) -> Answer {
    Answer::Approved(Approval { origin: node("A"), seq: Seq(seq), height: None })
}

pub(super) fn log(first: u64, operations: Vec<Operation>) -> Seen {
    Seen::Persist(vec![Record::Log { first: Seq(first), operations }])
}

fn refused(id: u128, to: &str, amount: u64, reason: &Reason) -> Seen {
    let (from, to) = ("A".parse().unwrap(), to.parse().unwrap());
    let action = Action::Transfer { from, to, amount: Amount::new(amount) };
    let refusal = Refusal { id: id.into(), action, from_hold: None, grounds: reason.clone().into() };
    Seen::Persist(vec![Record::Refused { number: 1, refusals: vec![refusal] }])
}

pub(super) fn done(began: u64, not_heard: Option<BTreeSet<NodeId>>) -> CollectionDone {
    CollectionDone(CollectionOutcome { began, not_heard })
}

pub(super) fn everybody_hears_of(block: &Arc<Block>) -> [Seen; 2] {
    [Applied(block.clone()).into(), Applied(block.clone()).into()]
}

/// Returns the message that the Proposer gets as soon as a block is applied in memory.
pub(super) fn chosen(block: &Block) -> Seen {
    Chosen(block.height(), block.hash()).into()
}

#[actix_rt::test]
async fn r7_no_approval_leaves_before_its_entry_is_durable() {
    let probes = Probes::start();
    let ledger = ledger(&probes);
    ledger.do_send(submit(&probes, &[(1, "B", 60)]));
    probes.see([log(1, vec![transfer(1, "A", "B", 60)])]).await;
    probes.pass(HOURS).await;
    probes.see_nothing().await;
    probes.durable();
    probes.see([Answers::from([(10, approved(1))]).into()]).await;
}

#[actix_rt::test]
async fn one_batch_is_one_record_and_one_message_of_answers() {
    let probes = Probes::start();
    let ledger = ledger(&probes);
    ledger.do_send(submit(&probes, &[(1, "B", 60), (2, "C", 30), (3, "B", 10)]));
    let operations = vec![transfer(1, "A", "B", 60), transfer(2, "A", "C", 30), transfer(3, "A", "B", 10)];
    probes.see([log(1, operations)]).await;
    probes.durable();
    probes.see([Answers::from([(10, approved(1)), (11, approved(2)), (12, approved(3))]).into()]).await;
}

#[actix_rt::test]
async fn r7_a_failed_write_says_nothing_not_even_to_the_same_request_again() {
    let probes = Probes::start();
    let ledger = ledger(&probes);
    ledger.do_send(submit(&probes, &[(1, "B", 60)]));
    probes.see([log(1, vec![transfer(1, "A", "B", 60)])]).await;
    ledger.do_send(submit(&probes, &[(1, "B", 60)]));
    ledger.do_send(submit(&probes, &[(2, "B", 0)]));
    ledger.do_send(submit(&probes, &[(3, "B", 500)]));
    probes.see([Settle(Some(1)).into()]).await;
    ledger.do_send(Examine::Prepare(node("B"), prepare(ballot(1, "B"), 1)));
    probes.pass(HOURS).await;
    probes.see_nothing().await;
}

#[actix_rt::test]
async fn r3_a_client_that_waits_for_settled_is_answered_once_a_majority_has_the_block() {
    let probes = Probes::start();
    let ledger = ledger(&probes);
    let mut settled = submit(&probes, &[(1, "B", 60), (2, "C", 1)]);
    settled.requests[0].wait = Wait::Settled;
    ledger.do_send(settled);
    probes.see([Settle(None).into(), log(1, vec![transfer(1, "A", "B", 60), transfer(2, "A", "C", 1)])]).await;
    probes.durable();
    probes.see([Answers::from([(11, approved(2))]).into()]).await;
    let block = block(&bank(&[]), "A", vec![transfer(1, "A", "B", 60)]);
    ledger.do_send(Apply(block.clone(), Urgency::Later));
    let answer = Answer::Approved(Approval { origin: node("A"), seq: Seq(1), height: Some(Height(1)) });
    let write = Seen::PutOff(vec![Record::Block(block.clone())]);
    probes.see([chosen(&block), Answers::from([(10, answer)]).into(), write]).await;
    probes.durable();
    probes.see(everybody_hears_of(&block)).await;
}

#[actix_rt::test]
async fn r7_a_settlement_is_asked_for_while_the_entry_is_written_and_the_collection_waits_for_that() {
    let probes = Probes::start();
    let ledger = ledger(&probes);
    let mut settled = submit(&probes, &[(1, "B", 60)]);
    settled.requests[0].wait = Wait::Settled;
    ledger.do_send(settled);
    let operations = vec![transfer(1, "A", "B", 60)];
    probes.see([Settle(None).into(), log(1, operations.clone())]).await;
    // The proposer has just started, so it sends a PREPARE. This node's acceptor needs the log to answer it.
    ledger.do_send(Examine::Prepare(node("A"), prepare(ballot(1, "A"), 1)));
    probes.pass(HOURS).await;
    probes.see_nothing().await;
    probes.durable();
    let log = LogOffer { first: Seq(1), operations, ..LogOffer::default() };
    let view = PrepareView { height: Height(0), state: genesis().state_hash(), log };
    probes.see([Examined::Prepare(node("A"), prepare(ballot(1, "A"), 1), view).into()]).await;
}

#[actix_rt::test]
async fn r7_a_block_of_the_own_log_is_composed_while_that_is_written_and_its_entries_are_told_of_afterwards() {
    let probes = Probes::start();
    let ledger = ledger(&probes);
    let compose =
        |collection| Compose { collection: CollectionNumber(collection), logs: Logs::Offered(BTreeMap::new()) };
    let entry = transfer(1, "A", "B", 60);
    let value = Value::Built(block(&bank(&[]), "A", vec![entry]));
    let composition =
        Composition { value, excluded: BTreeMap::new(), rejected: BTreeMap::new(), left_out: BTreeSet::new() };
    let composed = |collection| -> Seen {
        Composed { collection: CollectionNumber(collection), composition: composition.clone() }.into()
    };
    ledger.do_send(submit(&probes, &[(1, "B", 60)]));
    probes.see([log(1, vec![entry])]).await;
    ledger.do_send(compose(7));
    probes.see([composed(7)]).await;
    probes.pass(HOURS).await;
    probes.see_nothing().await;
    probes.durable();
    probes.see([Answers::from([(10, approved(1))]).into(), EntriesDurable(CollectionNumber(7)).into()]).await;
    ledger.do_send(compose(8));
    probes.see([composed(8), EntriesDurable(CollectionNumber(8)).into()]).await;
}

#[actix_rt::test]
async fn the_next_block_is_asked_for_while_one_is_written_and_not_while_two_are() {
    let probes = Probes::start();
    let ledger = ledger(&probes);
    let blocks = chain(2);
    let put_off = |block: &Arc<Block>| Seen::PutOff(vec![Record::Block(block.clone())]);
    ledger.do_send(Apply(blocks[0].clone(), Urgency::Later));
    ledger.do_send(submit(&probes, &[(1, "B", 500)]));
    probes.see([chosen(&blocks[0]), put_off(&blocks[0]), Settle(Some(1)).into()]).await;
    ledger.do_send(Apply(blocks[1].clone(), Urgency::Later));
    ledger.do_send(done(1, None));
    probes.see([chosen(&blocks[1]), put_off(&blocks[1]), Seen::Persist(vec![])]).await;
    probes.pass(HOURS).await;
    probes.see_nothing().await;
    // The third write has no records. It makes the writes of the blocks urgent, because the settlement waits for them.
    [0, 1, 2].iter().for_each(|_| probes.durable());
    let seen = probes.seen().await;
    assert_eq!((seen.len(), &seen[0]), (5, &Settle(Some(1)).into()));
}

#[actix_rt::test]
async fn a_wish_that_waited_for_blocks_which_settled_all_of_it_is_forgotten() {
    let probes = Probes::start();
    let ledger = ledger(&probes);
    let mut blocks = chain(2);
    blocks.push(block(&bank(&blocks), "A", vec![transfer(1, "A", "B", 40)]));
    let settled = |id| {
        let mut submit = submit(&probes, &[(id, "B", 40)]);
        submit.requests[0].wait = Wait::Settled;
        submit
    };
    blocks[..2].iter().for_each(|block| ledger.do_send(Apply(block.clone(), Urgency::Later)));
    ledger.do_send(settled(1));
    assert!(!probes.seen().await.contains(&Settle(None).into()));
    ledger.do_send(Apply(blocks[2].clone(), Urgency::Later));
    probes.pass(SLACK).await;
    [0, 1, 2, 3].iter().for_each(|_| probes.durable());
    assert!(!probes.seen().await.contains(&Settle(None).into()));
    ledger.do_send(settled(2));
    assert!(probes.seen().await.contains(&Settle(None).into()));
}

#[actix_rt::test]
async fn of_wishes_that_waited_together_the_one_for_all_logs_is_passed_on() {
    let probes = Probes::start();
    let ledger = ledger(&probes);
    chain(2).into_iter().for_each(|block| ledger.do_send(Apply(block, Urgency::Later)));
    ledger.do_send(SettleNow);
    ledger.do_send(done(0, None));
    let mut settled = submit(&probes, &[(1, "B", 40)]);
    settled.requests[0].wait = Wait::Settled;
    ledger.do_send(settled);
    probes.pass(SLACK).await;
    probes.all_durable();
    let seen = probes.seen().await;
    let wishes: Vec<_> = seen.iter().filter(|seen| matches!(seen, Seen::Settle(_))).collect();
    assert_eq!(wishes, [&Settle(Some(0)).into()]);
}

#[actix_rt::test]
async fn r3_a_block_of_what_others_offered_is_shown_to_nobody_while_two_are_written() {
    let probes = Probes::start();
    let ledger = ledger(&probes);
    let compose = |number| Compose { collection: CollectionNumber(number), logs: Logs::Offered(BTreeMap::new()) };
    let shown = |number| Seen::from(EntriesDurable(CollectionNumber(number)));
    for (number, block) in (1..).zip(chain(2)) {
        ledger.do_send(Apply(block, Urgency::Later));
        ledger.do_send(compose(number));
    }
    let seen = probes.seen().await;
    assert!(seen.contains(&shown(1)) && !seen.contains(&shown(2)), "{seen:?}");
    [0, 1, 2].iter().for_each(|_| probes.durable());
    assert!(probes.seen().await.contains(&shown(2)));
}

#[actix_rt::test]
async fn r10_a_refusal_is_durable_before_it_is_answered() {
    let probes = Probes::start();
    let ledger = ledger(&probes);
    let reason = Reason::UnknownAccount { height: Height(0), account: "nobody@A".parse().unwrap() };
    ledger.do_send(submit(&probes, &[(1, "nobody@A", 5)]));
    probes.see([refused(1, "nobody@A", 5, &reason)]).await;
    probes.pass(HOURS).await;
    probes.see_nothing().await;
    probes.durable();
    probes.see([Answers::from([(10, Answer::Refused(reason))]).into()]).await;
}

#[actix_rt::test]
async fn r9_a_shortage_is_settled_first_and_refused_durably_after_the_collection() {
    let probes = Probes::start();
    let ledger = ledger(&probes);
    ledger.do_send(submit(&probes, &[(1, "B", 130)]));
    probes.see([Settle(Some(1)).into()]).await;
    ledger.do_send(done(0, Some(BTreeSet::new())));
    probes.see([Settle(Some(1)).into()]).await;
    ledger.do_send(done(1, Some(BTreeSet::from([node("C")]))));
    let not_heard = BTreeSet::from([node("C")]);
    let reason = Reason::InsufficientFunds { height: Height(0), spendable: Amount::new(100), not_heard };
    probes.see([refused(1, "B", 130, &reason)]).await;
    probes.durable();
    probes.see([Answers::from([(10, Answer::Refused(reason))]).into()]).await;
}

#[actix_rt::test]
async fn r3_everybody_hears_of_a_block_once_it_is_durable() {
    let probes = Probes::start();
    let ledger = ledger(&probes);
    let block = chain(1).remove(0);
    ledger.do_send(Apply(block.clone(), Urgency::Now));
    ledger.do_send(Apply(block.clone(), Urgency::Now));
    probes.see([chosen(&block), Seen::Persist(vec![Record::Block(block.clone())])]).await;
    probes.pass(HOURS).await;
    probes.see_nothing().await;
    probes.durable();
    probes.see(everybody_hears_of(&block)).await;
}

#[actix_rt::test]
async fn what_a_block_makes_possible_is_written_with_it_and_told_behind_it() {
    let probes = Probes::start();
    let ledger = ledger(&probes);
    ledger.do_send(submit(&probes, &[(1, "B", 101)]));
    probes.see([Settle(Some(1)).into()]).await;
    let block = chain(1).remove(0);
    ledger.do_send(Apply(block.clone(), Urgency::Later));
    let approval = Record::Log { first: Seq(1), operations: vec![transfer(1, "A", "B", 101)] };
    probes.see([chosen(&block), Seen::Persist(vec![Record::Block(block.clone()), approval])]).await;
    probes.durable();
    let [first, second] = everybody_hears_of(&block);
    probes.see([Answers::from([(10, approved(1))]).into(), first, second]).await;
}

#[actix_rt::test]
async fn a_block_is_composed_from_what_was_collected_on_the_chosen_one_below_durable_or_not() {
    let probes = Probes::start();
    let ledger = ledger(&probes);
    let first = chain(1).remove(0);
    ledger.do_send(Apply(first.clone(), Urgency::Later));
    let operations = vec![transfer(5, "C", "A", 9)];
    let offer = LogOffer { first: Seq(1), operations: operations.clone(), ..LogOffer::default() };
    let candidate = |log| Arc::new(Candidate { accepted: None, log });
    let candidates = BTreeMap::from([(node("A"), candidate(LogOffer::default())), (node("C"), candidate(offer))]);
    ledger.do_send(Compose { collection: CollectionNumber(3), logs: Logs::Collected(candidates) });
    let seen = probes.seen().await;
    let Seen::Composed(Composed { collection, composition }) = &seen[2] else { panic!("{seen:?}") };
    assert_eq!(*collection, CollectionNumber(3));
    assert_eq!(composition.value, Value::Built(block(&bank(&[first]), "C", operations)));
}

#[actix_rt::test]
async fn an_approval_is_settled_at_the_latest_when_it_has_aged() {
    let probes = Probes::start();
    let ledger = ledger_with(&probes, Some(AGE));
    probes.pass(HOURS).await;
    probes.see_nothing().await;
    ledger.do_send(submit(&probes, &[(1, "B", 60)]));
    probes.seen().await;
    probes.durable();
    probes.seen().await;
    probes.pass(AGE - SLACK).await;
    probes.see_nothing().await;
    probes.pass(SLACK).await;
    probes.see([Settle(None).into()]).await;
    ledger.do_send(Apply(block(&bank(&[]), "A", vec![transfer(1, "A", "B", 60)]), Urgency::Now));
    ledger.do_send(done(0, Some(BTreeSet::new())));
    probes.seen().await;
    probes.durable();
    probes.seen().await;
    probes.pass(HOURS).await;
    probes.see_nothing().await;
}

#[actix_rt::test]
async fn an_approval_ages_from_its_own_time_while_the_timer_of_a_settled_one_runs() {
    let probes = Probes::start();
    let ledger = ledger_with(&probes, Some(AGE));
    let written = async || {
        probes.seen().await;
        probes.durable();
        probes.seen().await;
    };
    ledger.do_send(submit(&probes, &[(1, "B", 60)]));
    written().await;
    ledger.do_send(Apply(block(&bank(&[]), "A", vec![transfer(1, "A", "B", 60)]), Urgency::Now));
    written().await;
    probes.pass(AGE / 4).await;
    ledger.do_send(submit(&probes, &[(2, "B", 10)]));
    written().await;
    probes.pass(AGE - SLACK).await;
    probes.see_nothing().await;
    probes.pass(SLACK).await;
    probes.see([Settle(None).into()]).await;
}

#[actix_rt::test]
async fn an_aged_approval_that_a_collection_did_not_settle_is_asked_for_again() {
    let probes = Probes::start();
    let ledger = ledger_with(&probes, Some(AGE));
    ledger.do_send(submit(&probes, &[(1, "B", 60)]));
    probes.seen().await;
    probes.durable();
    probes.seen().await;
    probes.pass(AGE).await;
    probes.see([Settle(None).into()]).await;
    ledger.do_send(done(0, None));
    probes.see_nothing().await;
    probes.pass(AGE).await;
    probes.see([Settle(None).into()]).await;
}

#[actix_rt::test]
async fn a_settlement_that_somebody_asks_for_is_passed_on_once_until_it_is_over() {
    let probes = Probes::start();
    let ledger = ledger(&probes);
    ledger.do_send(SettleNow);
    ledger.do_send(SettleNow);
    probes.see([Settle(Some(0)).into()]).await;
    ledger.do_send(done(0, Some(BTreeSet::new())));
    ledger.do_send(SettleNow);
    probes.see([Settle(Some(0)).into()]).await;
}

#[actix_rt::test]
async fn r3_a_reader_waits_until_what_it_is_shown_is_durable() {
    let probes = Probes::start();
    let ledger = ledger(&probes);
    let (reply_to, mut view) = oneshot::channel();
    ledger.send(submit(&probes, &[(1, "B", 60)])).await.unwrap();
    ledger.do_send(ReadBank(reply_to));
    probes.seen().await;
    probes.pass(HOURS).await;
    assert!(view.try_recv().is_err());
    probes.durable();
    probes.seen().await;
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
    let probes = Probes::start();
    let ledger = ledger(&probes);
    let view = async |counts: (usize, usize)| {
        let (reply_to, view) = oneshot::channel();
        ledger.do_send(ReadBank(reply_to));
        let view = view.await.unwrap();
        assert_eq!((view.waiting, view.remembered), counts);
    };
    ledger.send(submit(&probes, &[(1, "B", 130), (1, "B", 130), (2, "B", 140)])).await.unwrap();
    view((3, 0)).await;
    ledger.do_send(stop_waiting(&probes, 10));
    view((2, 0)).await;
}

#[actix_rt::test]
async fn r13_a_peer_that_has_seen_more_halts_the_ledger_and_it_approves_nothing_afterwards() {
    let probes = Probes::start();
    let ledger = ledger(&probes);
    ledger.do_send(Witness(node("B"), KnownOfYou { seq: Seq(1), ..KnownOfYou::default() }));
    ledger.do_send(submit(&probes, &[(1, "B", 60)]));
    let seen = probes.seen().await;
    assert!(matches!(&seen[..], [Seen::Halt(Halt(HaltReason::WentBack { .. }))]), "{seen:?}");
}

#[actix_rt::test]
async fn r5_an_own_entry_that_fails_elsewhere_halts_the_ledger() {
    let probes = Probes::start();
    let ledger = ledger(&probes);
    let fault = EntryFault::Overdraft;
    ledger.do_send(from("B", EntryFailed { seq: Seq(1), fault }));
    probes.see([Halt(HaltReason::OwnEntryFailed { seq: Seq(1), fault }).into()]).await;
}

#[actix_rt::test]
async fn a_ledger_that_is_not_ready_decides_nothing() {
    let probes = Probes::start();
    let ports = LedgerPorts {
        persistence: probes.role(),
        acceptor: probes.role(),
        settle: probes.role(),
        composed: probes.role(),
        entries_durable: probes.role(),
        chosen: probes.role(),
        applied: Vec::new(),
        node: probes.role(),
    };
    let memory = Memory::new(100);
    let start = HomeStart {
        bank: Bank::new(&genesis()),
        log: Vec::new(),
        memory,
        settled_at: SettledAt::default(),
        saved: 0,
        read_from: Progress::default(),
    };
    let home = Home::new(node("A"), 2, HomeLimits::default(), start).unwrap();
    let ledger = LedgerActor::create(|ctx| LedgerActor::new(node("A"), home, ports, ctx.address().recipient(), None));
    ledger.do_send(submit(&probes, &[(1, "B", 60)]));
    probes.see([Answers::from([(10, Answer::NotReady)]).into()]).await;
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
    let probes = Probes::start();
    let ledger = ledger(&probes);
    let told = Rc::new(RefCell::new(Vec::new()));
    let reply_to = SlowClient(told.clone()).start().recipient();
    let short = [(1, "B", 500), (2, "B", 600), (3, "B", 700), (4, "B", 800)];
    ledger.send(Submit { reply_to, ..submit(&probes, &short) }).await.unwrap();
    for mark in 1..=4 {
        ledger.do_send(done(mark, Some(BTreeSet::new())));
        drop(probes.seen().await);
        probes.durable();
        drop(probes.seen().await);
    }
    probes.pass(AGE * 2).await;
    assert_eq!(*told.borrow(), [10, 11, 12, 13]);
}
