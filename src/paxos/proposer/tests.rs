use super::*;
use crate::ledger::effect::Slot;
use crate::ledger::{Action, Change, EntryFault, LogOffer, Operation, Removal, Run, Voters};
use crate::types::{Amount, Seq};

/// Collections of this process have numbers from 1 on.
const EPOCH: Epoch = Epoch { number: 0, token: 0 };

pub(super) fn node(name: &str) -> NodeId {
    name.parse().unwrap()
}

pub(super) fn block(height: u64, amount: u64) -> Arc<Block> {
    let action = Action::Transfer { from: "A".parse().unwrap(), to: "B".parse().unwrap(), amount: Amount::new(amount) };
    let operations = vec![Operation { id: 1.into(), action }];
    let runs = vec![Run { origin: node("A"), first: Seq(1), operations }];
    Arc::new(Block::new(Height(height), Hash::ZERO, Hash::ZERO, runs).unwrap())
}

pub(super) fn built(block: &Arc<Block>) -> Composition {
    let value = Value::Built(block.clone());
    Composition { value, excluded: BTreeMap::new(), rejected: BTreeMap::new(), left_out: BTreeSet::new() }
}

/// Returns proposer A of the nodes A, B and C, with both connections up.
pub(super) fn proposer() -> Proposer {
    let mut proposer = Proposer::new(node("A"), [node("B"), node("C")], 2, Height(0), None, EPOCH);
    for peer in ["B", "C"] {
        let _ = proposer.on_link(node(peer), true, true);
    }
    proposer
}

pub(super) fn prepare(round: u64, height: u64, collection: u64) -> Prepare {
    Prepare { ballot: ballot(round, "A"), height: Height(height), collection: CollectionNumber(collection) }
}

pub(super) fn ballot(round: u64, name: &str) -> Ballot {
    Ballot { round, node: node(name) }
}

pub(super) fn promise(prepare: Prepare) -> Promise {
    let Prepare { ballot, height, collection } = prepare;
    Promise { ballot, height, collection, accepted: None, log: LogOffer::default() }
}

pub(super) fn nack(prepare: Prepare, kind: NackKind, promised: Option<Ballot>, height: u64) -> Nack {
    let Prepare { ballot, height: asked, .. } = prepare;
    Nack { ballot, asked, kind, promised, height: Height(height), state: Hash::ZERO }
}

pub(super) fn sent(actions: &[ProposerAction]) -> Vec<(NodeId, &'static str)> {
    let sent = actions.iter().filter_map(|action| match action {
        ProposerAction::Send(to, message) => Some((*to, message.name())),
        _ => None,
    });
    sent.collect()
}

fn composes(actions: &[ProposerAction]) -> bool {
    actions.iter().any(|action| matches!(action, ProposerAction::Compose(..)))
}

/// Lets the proposer send its block for height 1.
fn proposing(proposer: &mut Proposer) -> Actions {
    let _ = proposer.on_settle(Some(1));
    for from in ["A", "B", "C"] {
        let _ = proposer.on_promise(node(from), promise(prepare(1, 1, 1)));
    }
    proposer.on_composed(CollectionNumber(1), built(&block(1, 1)))
}

#[test]
fn r3_all_nodes_are_asked_at_once_and_nothing_is_proposed_before_the_own_promise() {
    let mut proposer = proposer();
    assert_eq!(sent(&proposer.on_settle(Some(1))), ["B", "C", "A"].map(|to| (node(to), "PREPARE")));
    for from in ["B", "C"] {
        assert_eq!(proposer.on_promise(node(from), promise(prepare(1, 1, 1))), []);
    }
    // Without its promise on disk, a later process of this node could use the same ballot.
    assert!(composes(&proposer.on_promise(node("A"), promise(prepare(1, 1, 1)))));
}

#[test]
fn r17_the_promise_of_a_node_without_a_vote_does_not_count() {
    let peers = ["B", "C", "D"].map(node);
    let mut proposer = Proposer::new(node("A"), peers, Voters::among(4, Some(node("D"))), Height(0), None, EPOCH);
    let _ = proposer.on_settle(Some(1));
    // No connection is up, so the proposer only waits for a majority.
    for from in ["A", "D"] {
        assert_eq!(proposer.on_promise(node(from), promise(prepare(1, 1, 1))), [], "{from}");
    }
    assert!(composes(&proposer.on_promise(node("B"), promise(prepare(1, 1, 1)))));
}

#[test]
fn r9_an_answer_to_an_earlier_process_does_not_count_even_under_the_same_ballot() {
    let proposer_of = |number| {
        let epoch = Epoch { number, token: 0 };
        let mut proposer = Proposer::new(node("A"), [node("B"), node("C")], 2, Height(0), None, epoch);
        let _ = proposer.on_link(node("B"), true, true);
        let actions = proposer.on_settle(Some(1));
        let ProposerAction::Send(_, Message::Prepare(prepare)) = actions[0] else { panic!("{actions:?}") };
        (proposer, prepare)
    };
    let ((_, earlier), (mut proposer, prepare)) = (proposer_of(3), proposer_of(4));
    assert_eq!(earlier.ballot, prepare.ballot, "nobody's disk held it when the first one ended");
    let _ = proposer.on_promise(node("A"), promise(prepare));
    assert_eq!(proposer.on_promise(node("B"), promise(earlier)), []);
    assert!(composes(&proposer.on_promise(node("B"), promise(prepare))));
}

#[test]
fn r18_the_block_that_removes_this_node_is_sent_after_its_own_vote_is_durable() {
    let mut proposer = proposer();
    let _ = proposer.on_settle(Some(1));
    let asked = prepare(1, 1, 1);
    for from in ["A", "B", "C"] {
        let _ = proposer.on_promise(node(from), promise(asked));
    }
    let removal = Change::Remove(Removal::new(node("A"), node("B"), 7.into(), BTreeMap::new()));
    let leaves = Arc::new(Block::of_change(Height(1), Hash::ZERO, Hash::ZERO, removal).unwrap());
    let to_itself = [(node("A"), "ACCEPT"), (node("A"), "PREPARE")];
    assert_eq!(sent(&proposer.on_composed(asked.collection, built(&leaves))), to_itself);
    assert_eq!(proposer.on_promise(node("A"), promise(asked)), [], "the first of the two was lost");
    assert_eq!(sent(&proposer.on_timer(ProposerTimer::Repeat)), to_itself);
    let accepted = Some(Slot { ballot: asked.ballot, block: leaves });
    let voted = proposer.on_promise(node("A"), Promise { accepted, ..promise(asked) });
    assert_eq!(sent(&voted), [(node("B"), "ACCEPT"), (node("C"), "ACCEPT")]);
}

#[test]
fn r3_a_restarted_proposer_exceeds_the_promise_of_its_acceptor() {
    let mut proposer = Proposer::new(node("A"), [node("B"), node("C")], 2, Height(0), Some(ballot(7, "B")), EPOCH);
    let actions = proposer.on_settle(Some(1));
    let ProposerAction::Send(_, Message::Prepare(prepare)) = &actions[0] else { panic!("{actions:?}") };
    assert_eq!(prepare.ballot, ballot(8, "A"));
}

#[test]
fn r9_a_collection_waits_for_every_connected_voter() {
    let mut proposer = proposer();
    let _ = proposer.on_settle(Some(1));
    let _ = proposer.on_promise(node("A"), promise(prepare(1, 1, 1)));
    let actions = proposer.on_promise(node("B"), promise(prepare(1, 1, 1)));
    assert_eq!(actions, [ProposerAction::Start(ProposerTimer::Grace)]);
    assert!(proposer.on_nack(node("C"), nack(prepare(1, 1, 1), NackKind::Behind, None, 0)).is_empty());
    let mut link_down = proposer.clone();
    assert!(composes(&link_down.on_link(node("C"), false, true)));
    let mut no_voter = proposer.clone();
    assert!(composes(&no_voter.on_link(node("C"), true, false)));
    let mut patient = proposer.clone();
    assert!(composes(&patient.on_timer(ProposerTimer::Grace)));
    assert!(composes(&proposer.on_promise(node("C"), promise(prepare(1, 1, 1)))));
}

#[test]
fn r9_the_outcome_names_the_missing_nodes_and_an_adopted_block_allows_no_refusal() {
    let mut proposer = proposer();
    let _ = proposer.on_link(node("C"), false, true);
    let _ = proposer.on_settle(Some(4));
    for from in ["A", "B"] {
        let _ = proposer.on_promise(node(from), promise(prepare(1, 1, 1)));
    }
    let mut adopting = proposer.clone();
    let _ = proposer.on_composed(CollectionNumber(1), built(&block(1, 1)));
    let mut overtaken = proposer.clone();
    let not_heard = Some(BTreeSet::from([node("C")]));
    let done = ProposerAction::Done(CollectionOutcome { began: 4, not_heard });
    assert_eq!(proposer.on_chosen(Height(1), block(1, 1).hash()), [done]);
    let done = ProposerAction::Done(CollectionOutcome { began: 4, not_heard: None });
    assert_eq!(overtaken.on_chosen(Height(1), block(1, 9).hash()), [done], "a rival's block came instead");
    let adopted = Composition { value: Value::Adopted(block(1, 1)), ..built(&block(1, 1)) };
    let _ = adopting.on_composed(CollectionNumber(1), adopted);
    let done = ProposerAction::Done(CollectionOutcome { began: 4, not_heard: None });
    assert_eq!(adopting.on_chosen(Height(1), block(1, 1).hash()), [done]);
}

#[test]
fn r9_a_collection_without_entries_is_announced_and_counts_as_an_answer() {
    let mut proposer = proposer();
    let _ = proposer.on_settle(Some(1));
    for from in ["A", "B", "C"] {
        let _ = proposer.on_promise(node(from), promise(prepare(1, 1, 1)));
    }
    let nothing = Composition { value: Value::Nothing, ..built(&block(1, 1)) };
    let actions = proposer.on_composed(CollectionNumber(1), nothing);
    assert_eq!(sent(&actions), [(node("B"), "IDLE"), (node("C"), "IDLE"), (node("A"), "IDLE")]);
    let done = CollectionOutcome { began: 1, not_heard: Some(BTreeSet::new()) };
    assert_eq!(actions.last(), Some(&ProposerAction::Done(done)));
}

#[test]
fn r6_one_block_per_ballot_and_height() {
    let mut proposer = proposer();
    let first = proposing(&mut proposer);
    let votes = |actions: &[ProposerAction]| {
        let blocks = actions.iter().filter_map(|action| match action {
            ProposerAction::Send(_, Message::Accept(accept)) => Some((accept.ballot, accept.block.hash())),
            _ => None,
        });
        blocks.collect::<BTreeSet<_>>()
    };
    assert_eq!(votes(&first), BTreeSet::from([(ballot(1, "A"), block(1, 1).hash())]));
    assert_eq!(votes(&proposer.on_timer(ProposerTimer::Repeat)), votes(&first), "it is repeated as it was");
    let late =
        Promise { accepted: Some(Slot { ballot: ballot(1, "C"), block: block(1, 9) }), ..promise(prepare(1, 1, 1)) };
    assert_eq!(proposer.on_promise(node("C"), late), [], "a late PROMISE changes nothing");
    // An acceptor that is ahead ends the round. Before that height is here, only a higher ballot may be used.
    let _ = proposer.on_nack(node("B"), nack(prepare(1, 1, 1), NackKind::Ahead, None, 1));
    let again = proposer.on_timer(ProposerTimer::Wait { attempt: 0 });
    let ProposerAction::Send(_, Message::Prepare(again)) = &again[0] else { panic!("{again:?}") };
    assert_eq!((again.ballot, again.height), (ballot(2, "A"), Height(1)));
}

/// Lets the proposer keep its ballot at height 1, and begin its second collection.
fn collecting_under_a_kept_ballot(proposer: &mut Proposer) -> Actions {
    let _ = proposing(proposer);
    let _ = proposer.on_chosen(Height(1), block(1, 1).hash());
    assert_eq!((proposer.height(), proposer.ballot()), (Height(1), Some(ballot(1, "A"))));
    proposer.on_settle(Some(2))
}

#[test]
fn r6_the_ballot_is_kept_for_the_next_height_and_old_collections_do_not_count() {
    let mut proposer = proposer();
    let actions = collecting_under_a_kept_ballot(&mut proposer);
    let prepares = ["B", "C", "A"].map(|to| ProposerAction::Send(node(to), Message::Prepare(prepare(1, 2, 2))));
    assert_eq!(actions[..3], prepares, "all at once: its own acceptor promised this ballot before");
    assert_eq!(actions[3..], [ProposerAction::Start(ProposerTimer::Repeat)]);
    let _ = proposer.on_promise(node("A"), promise(prepare(1, 2, 2)));
    for stale in [prepare(1, 2, 1), prepare(1, 1, 2), prepare(2, 2, 2)] {
        assert_eq!(proposer.on_promise(node("B"), promise(stale)), []);
    }
}

#[test]
fn r9_a_majority_of_peers_is_not_enough_without_the_own_log() {
    let mut proposer = proposer();
    let _ = collecting_under_a_kept_ballot(&mut proposer);
    assert_eq!(proposer.on_promise(node("B"), promise(prepare(1, 2, 2))), []);
    let mut without_c = proposer.clone();
    let grace = [ProposerAction::Start(ProposerTimer::Grace)];
    assert_eq!(without_c.on_promise(node("A"), promise(prepare(1, 2, 2))), grace, "the peer has its grace");
    assert_eq!(proposer.on_promise(node("C"), promise(prepare(1, 2, 2))), []);
    assert_eq!(proposer.on_timer(ProposerTimer::Grace), [], "no time-out stands for this node's own log");
    assert_eq!(proposer.on_link(node("C"), false, true), []);
    let again = proposer.on_timer(ProposerTimer::Repeat);
    assert_eq!(sent(&again), [(node("A"), "PREPARE")], "its own acceptor may have been too busy to answer");
    let actions = proposer.on_promise(node("A"), promise(prepare(1, 2, 2)));
    let [ProposerAction::Compose(CollectionNumber(2), Logs::Collected(candidates))] = &actions[..] else {
        panic!("{actions:?}")
    };
    assert!(candidates.keys().eq(&["A", "B", "C"].map(node)));
}

#[test]
fn r9_the_grace_begins_with_the_majority_while_this_nodes_disk_still_works() {
    let peers = ["B", "C", "D", "E"].map(node);
    let mut proposer = Proposer::new(node("A"), peers, 3, Height(0), None, EPOCH);
    for peer in peers {
        let _ = proposer.on_link(peer, true, true);
    }
    let _ = proposer.on_settle(Some(1));
    for from in ["A", "B", "C", "D", "E"] {
        let _ = proposer.on_promise(node(from), promise(prepare(1, 1, 1)));
    }
    let _ = proposer.on_composed(CollectionNumber(1), built(&block(1, 1)));
    let _ = proposer.on_chosen(Height(1), block(1, 1).hash());
    let _ = proposer.on_settle(Some(2));
    let promises = ["B", "C", "D"].map(|from| proposer.on_promise(node(from), promise(prepare(1, 2, 2))));
    assert_eq!(promises, [vec![], vec![], vec![ProposerAction::Start(ProposerTimer::Grace)]]);
    assert_eq!(proposer.on_timer(ProposerTimer::Grace), []);
    assert!(composes(&proposer.on_promise(node("A"), promise(prepare(1, 2, 2)))));
}

#[test]
fn a_kept_ballot_that_was_outbid_is_given_up_after_any_message_that_shows_it() {
    let outbid = |open| nack(prepare(1, 2, 2), NackKind::Outbid { open }, Some(ballot(2, "B")), 1);
    for from in ["A", "B"] {
        let mut proposer = proposer();
        let _ = collecting_under_a_kept_ballot(&mut proposer);
        let _ = proposer.on_promise(node("C"), promise(prepare(1, 2, 2)));
        let mut rival_is_done = proposer.clone();
        let wait = [ProposerAction::Start(ProposerTimer::Wait { attempt: 1 })];
        assert_eq!(proposer.on_nack(node(from), outbid(true)), wait);
        let actions = rival_is_done.on_nack(node(from), outbid(false));
        let higher = Message::Prepare(prepare(3, 2, 3));
        assert_eq!(actions[0], ProposerAction::Send(node("B"), higher), "a new ballot");
        assert_eq!(rival_is_done.on_promise(node("B"), promise(prepare(1, 2, 2))), [], "of the ballot that was lost");
    }
}

#[test]
fn a_collection_under_a_kept_ballot_ends_if_the_own_acceptor_already_has_the_block() {
    let mut proposer = proposer();
    let _ = collecting_under_a_kept_ballot(&mut proposer);
    let mut told_first = proposer.clone();
    let done = [ProposerAction::Done(CollectionOutcome { began: 2, not_heard: None })];
    let ahead = nack(prepare(1, 2, 2), NackKind::Ahead, Some(ballot(1, "A")), 2);
    assert_eq!(told_first.on_chosen(Height(2), Hash::ZERO), done);
    assert_eq!(told_first.on_nack(node("A"), ahead), []);
    let wait = [ProposerAction::Start(ProposerTimer::Wait { attempt: 0 })];
    assert_eq!(proposer.on_nack(node("A"), ahead), wait, "there is no gap");
    assert_eq!(proposer.on_chosen(Height(2), Hash::ZERO), done);
}

#[test]
fn an_outbid_proposer_waits_for_the_winners_block() {
    let mut proposer = proposer();
    let _ = proposing(&mut proposer);
    let winner = Some(ballot(2, "B"));
    let actions = proposer.on_nack(node("B"), nack(prepare(1, 1, 1), NackKind::Outbid { open: true }, winner, 0));
    assert_eq!(actions, [ProposerAction::Start(ProposerTimer::Wait { attempt: 1 })]);
    assert_eq!(proposer.on_settle(Some(2)), [], "and does not outbid it");
    let mut winner_died = proposer.clone();
    let actions = winner_died.on_timer(ProposerTimer::Wait { attempt: 1 });
    let ProposerAction::Send(_, Message::Prepare(higher)) = &actions[0] else { panic!("{actions:?}") };
    assert_eq!(higher.ballot, ballot(3, "A"));
    let mut winner_idle = proposer.clone();
    let done = ProposerAction::Done(CollectionOutcome { began: 1, not_heard: None });
    let idle = Idle { ballot: ballot(2, "B"), height: Height(1) };
    assert_eq!(winner_idle.on_idle(idle), std::slice::from_ref(&done));
    assert_eq!(proposer.on_chosen(Height(1), block(1, 9).hash()), [done]);
}

#[test]
fn a_proposer_waits_for_an_open_round_and_after_it_has_sent_a_block() {
    let wait = [ProposerAction::Start(ProposerTimer::Wait { attempt: 1 })];
    let outbid = |open| nack(prepare(1, 1, 1), NackKind::Outbid { open }, Some(ballot(2, "B")), 0);
    let mut collecting = proposer();
    let _ = collecting.on_settle(Some(1));
    let _ = collecting.on_promise(node("A"), promise(prepare(1, 1, 1)));
    assert_eq!(collecting.on_nack(node("B"), outbid(true)), wait);
    let mut sent_its_block = proposer();
    let _ = proposing(&mut sent_its_block);
    assert_eq!(sent_its_block.on_nack(node("B"), outbid(false)), wait);
}

#[test]
fn a_round_of_an_earlier_process_of_this_node_is_not_waited_for() {
    let mut proposer = proposer();
    let _ = proposer.on_settle(Some(1));
    let own = nack(prepare(1, 1, 1), NackKind::Outbid { open: true }, Some(ballot(5, "A")), 0);
    let actions = proposer.on_nack(node("B"), own);
    let ProposerAction::Send(_, Message::Prepare(higher)) = &actions[0] else { panic!("{actions:?}") };
    assert_eq!(higher.ballot, ballot(6, "A"));
}

#[test]
fn the_ballot_of_a_finished_round_is_exceeded_at_once() {
    let mut proposer = proposer();
    let _ = proposer.on_settle(Some(1));
    let over = nack(prepare(1, 1, 1), NackKind::Outbid { open: false }, Some(ballot(5, "C")), 0);
    let actions = proposer.on_nack(node("A"), over);
    let ProposerAction::Send(_, Message::Prepare(higher)) = &actions[0] else { panic!("{actions:?}") };
    assert_eq!(higher.ballot, ballot(6, "A"));
}

#[test]
fn r2_missing_blocks_are_fetched_before_the_ledger_checks_again() {
    let mut proposer = proposer();
    let _ = proposer.on_settle(Some(1));
    let _ = proposer.on_promise(node("A"), promise(prepare(1, 1, 1)));
    let actions = proposer.on_nack(node("B"), nack(prepare(1, 1, 1), NackKind::Ahead, None, 3));
    assert_eq!(actions[0], ProposerAction::Gap(Height(3)));
    assert_eq!(proposer.on_chosen(Height(1), Hash::ZERO), []);
    let done = ProposerAction::Done(CollectionOutcome { began: 1, not_heard: None });
    assert_eq!(proposer.on_chosen(Height(3), Hash::ZERO), [done]);
}

#[test]
fn r5_a_proposer_stops_if_a_majority_calls_its_block_invalid() {
    let mut proposer = proposer();
    let _ = proposing(&mut proposer);
    let invalid = nack(prepare(1, 1, 1), NackKind::Invalid, None, 0);
    assert_eq!(proposer.on_nack(node("B"), invalid), []);
    let actions = proposer.on_nack(node("C"), invalid);
    assert_eq!(actions, [ProposerAction::Halt(HaltReason::InvalidForMajority(Height(1)))]);
}

#[test]
fn r5_promises_that_contradict_the_state_are_replaced_by_another_majority() {
    let mut proposer = proposer();
    let _ = proposer.on_link(node("C"), false, true);
    let _ = proposer.on_settle(Some(1));
    for from in ["A", "B"] {
        let _ = proposer.on_promise(node(from), promise(prepare(1, 1, 1)));
    }
    let fault = crate::ledger::BlockFault::Height { found: Height(1), next: Height(1) };
    let undecided =
        Composition { value: Value::Undecided, excluded: BTreeMap::from([(node("B"), fault)]), ..built(&block(1, 1)) };
    assert_eq!(proposer.on_composed(CollectionNumber(1), undecided), []);
    assert_eq!(proposer.on_promise(node("B"), promise(prepare(1, 1, 1))), [], "excluded for this collection");
    assert_eq!(sent(&proposer.on_link(node("C"), true, true)), [(node("C"), "PREPARE")]);
    let actions = proposer.on_promise(node("C"), promise(prepare(1, 1, 1)));
    let [ProposerAction::Compose(_, Logs::Collected(candidates))] = &actions[..] else { panic!("{actions:?}") };
    assert!(candidates.keys().eq(&[node("A"), node("C")]), "the one that does not fit is out");
}

#[test]
fn an_open_round_of_a_rival_is_waited_for_and_a_finished_one_is_not() {
    let mut proposer = proposer();
    proposer.on_overtaken(ballot(3, "B"), Some(Height(1)));
    assert_eq!(proposer.on_settle(Some(1)), [ProposerAction::Start(ProposerTimer::Wait { attempt: 0 })]);
    let _ = proposer.on_chosen(Height(1), Hash::ZERO);
    let actions = proposer.on_settle(Some(2));
    let ProposerAction::Send(_, Message::Prepare(higher)) = &actions[0] else { panic!("{actions:?}") };
    assert_eq!((higher.ballot, higher.height), (ballot(4, "A"), Height(2)));
}

#[test]
fn r9_a_node_whose_promise_does_not_count_is_not_heard() {
    let mut proposer = proposer();
    let _ = proposer.on_settle(Some(1));
    for name in ["A", "B", "C"] {
        let _ = proposer.on_promise(node(name), promise(prepare(1, 1, 1)));
    }
    let fault = crate::ledger::BlockFault::UnknownOrigin { origin: node("Z") };
    let composition = Composition {
        value: Value::Nothing,
        excluded: BTreeMap::from([(node("C"), fault)]),
        rejected: BTreeMap::new(),
        left_out: BTreeSet::new(),
    };
    let actions = proposer.on_composed(CollectionNumber(1), composition);
    let done = actions.iter().find_map(|action| match action {
        ProposerAction::Done(done) => Some(done.clone()),
        _ => None,
    });
    assert_eq!(done.unwrap().not_heard, Some(BTreeSet::from([node("C")])));
}

#[test]
fn r9_entries_that_were_left_out_allow_no_refusal_and_a_rejected_entry_is_reported() {
    let mut proposer = proposer();
    let _ = proposer.on_settle(Some(1));
    for from in ["A", "B", "C"] {
        let _ = proposer.on_promise(node(from), promise(prepare(1, 1, 1)));
    }
    let (mut left_out, stale) =
        (proposer.clone(), proposer.clone().on_composed(CollectionNumber(0), built(&block(1, 1))));
    assert_eq!(stale, [], "the answer to an older collection");
    let fault = EntryFault::Overdraft;
    let rejected = Composition { rejected: BTreeMap::from([(node("B"), (Seq(4), fault))]), ..built(&block(1, 1)) };
    let actions = proposer.on_composed(CollectionNumber(1), rejected);
    let failed = Message::EntryFailed(EntryFailed { seq: Seq(4), fault });
    assert_eq!(actions[0], ProposerAction::Send(node("B"), failed));
    let done = CollectionOutcome { began: 1, not_heard: Some(BTreeSet::from([node("B")])) };
    assert_eq!(proposer.on_chosen(Height(1), block(1, 1).hash()), [ProposerAction::Done(done)]);
    let _ = left_out
        .on_composed(CollectionNumber(1), Composition { left_out: BTreeSet::from([node("B")]), ..built(&block(1, 1)) });
    let done = CollectionOutcome { began: 1, not_heard: None };
    assert_eq!(left_out.on_chosen(Height(1), block(1, 1).hash()), [ProposerAction::Done(done)]);
}

/// Runs seven collections, and returns the last outcome. `round_of` names the peers that are heard in each, and the
/// nodes whose entries are left out.
fn after_seven(round_of: impl Fn(u64) -> (Vec<&'static str>, Vec<&'static str>)) -> ProposerAction {
    let mut proposer = proposer();
    let told = (1..=7).flat_map(|round| {
        let (heard, left_out) = round_of(round);
        for peer in ["B", "C"] {
            drop(proposer.on_link(node(peer), heard.contains(&peer), true));
        }
        let _ = proposer.on_settle(Some(round));
        for from in heard.into_iter().chain(["A"]) {
            let _ = proposer.on_promise(node(from), promise(prepare(1, round, round)));
        }
        let next = block(round, 1);
        let left_out = left_out.into_iter().map(node).collect();
        let _ = proposer.on_composed(CollectionNumber(round), Composition { left_out, ..built(&next) });
        proposer.on_chosen(Height(round), next.hash())
    });
    told.last().unwrap()
}

#[test]
fn r9_a_request_is_refused_after_enough_collections_that_left_entries_out() {
    let done = |began, not_heard: Option<&[&str]>| {
        let not_heard = not_heard.map(|names| names.iter().map(|name| node(name)).collect());
        ProposerAction::Done(CollectionOutcome { began, not_heard })
    };
    assert_eq!(after_seven(|_| (vec!["B", "C"], vec!["B"])), done(1, Some(&["B"])));
    assert_eq!(after_seven(|_| (vec!["B", "C"], vec!["A"])), done(1, Some(&[])), "A knows all of its own log");
    let comes_back = |round| if round < 7 { (vec!["C"], vec!["C"]) } else { (vec!["B", "C"], vec!["B", "C"]) };
    assert_eq!(after_seven(comes_back), done(7, None), "the next block brings the rest of B's log");
}

#[test]
fn unanswered_messages_are_repeated_to_silent_nodes() {
    let mut proposer = proposer();
    let repeat = |proposer: &Proposer| sent(&proposer.clone().on_timer(ProposerTimer::Repeat));
    let of_link = |proposer: &Proposer, peer: &str| sent(&proposer.clone().on_link(node(peer), true, true));
    assert_eq!(proposer.clone().on_timer(ProposerTimer::Repeat), [], "nothing is under way, and the timer ends");
    let _ = proposer.on_settle(Some(1));
    assert_eq!(repeat(&proposer), ["B", "C", "A"].map(|to| (node(to), "PREPARE")));
    let _ = proposer.on_promise(node("A"), promise(prepare(1, 1, 1)));
    assert_eq!(repeat(&proposer), [(node("B"), "PREPARE"), (node("C"), "PREPARE")]);
    assert_eq!(of_link(&proposer, "B"), [(node("B"), "PREPARE")]);
    let _ = proposer.on_promise(node("B"), promise(prepare(1, 1, 1)));
    assert_eq!(repeat(&proposer), [(node("C"), "PREPARE")]);
    let again = proposer.on_timer(ProposerTimer::Repeat);
    assert_eq!(again.last(), Some(&ProposerAction::Start(ProposerTimer::Repeat)));
    let mut alone = proposer.clone();
    let _ = alone.on_link(node("C"), false, true);
    assert_eq!(repeat(&alone), [], "who is away is asked when it is back");
    let _ = proposer.on_promise(node("C"), promise(prepare(1, 1, 1)));
    let _ = proposer.on_composed(CollectionNumber(1), built(&block(1, 1)));
    assert_eq!(repeat(&proposer), [(node("B"), "ACCEPT"), (node("C"), "ACCEPT"), (node("A"), "ACCEPT")]);
    assert_eq!(of_link(&proposer, "B"), [(node("B"), "ACCEPT")]);
}

#[test]
fn a_grace_that_ends_before_the_majority_has_answered_has_no_effect() {
    let mut proposer = proposer();
    let _ = proposer.on_settle(Some(1));
    let _ = proposer.on_promise(node("A"), promise(prepare(1, 1, 1)));
    assert_eq!(proposer.on_timer(ProposerTimer::Grace), [], "that of an earlier collection");
    assert_eq!(
        proposer.on_promise(node("B"), promise(prepare(1, 1, 1))),
        [ProposerAction::Start(ProposerTimer::Grace)]
    );
    assert_eq!(proposer.on_promise(node("B"), promise(prepare(1, 1, 1))), [], "it runs already");
}

#[test]
fn a_rivals_round_at_another_height_is_not_waited_for() {
    let mut proposer = proposer();
    proposer.on_overtaken(ballot(3, "B"), Some(Height(2)));
    assert_eq!(sent(&proposer.clone().on_settle(Some(1))).len(), 3);
    let _ = proposer.on_chosen(Height(1), Hash::ZERO);
    assert_eq!(proposer.on_settle(Some(1)), [ProposerAction::Start(ProposerTimer::Wait { attempt: 0 })]);
}

#[test]
fn an_idle_only_ends_the_wait_for_its_own_round() {
    let mut proposer = proposer();
    proposer.on_overtaken(ballot(3, "B"), Some(Height(1)));
    let idle = |round, height| Idle { ballot: ballot(round, "B"), height: Height(height) };
    let mut older = proposer.clone();
    assert_eq!(older.on_idle(idle(2, 1)), []);
    assert_eq!(older.on_settle(Some(1)), [ProposerAction::Start(ProposerTimer::Wait { attempt: 0 })]);
    assert_eq!(older.on_idle(idle(3, 2)), [], "at another height");
    assert_eq!(older.ballot(), None);
    assert_eq!(proposer.on_idle(idle(3, 1)), []);
    assert_eq!(sent(&proposer.on_settle(Some(1))).len(), 3, "nobody is at work any more");
}

#[test]
fn an_idle_under_a_higher_ballot_ends_any_round_at_its_height() {
    let mut proposer = proposer();
    let _ = proposer.on_settle(Some(4));
    let idle = |height| Idle { ballot: ballot(3, "B"), height: Height(height) };
    assert_eq!(proposer.clone().on_idle(idle(2)), [], "at another height its acceptors say so");
    let actions = proposer.on_idle(idle(1));
    let [ProposerAction::Send(_, Message::Prepare(first)), ..] = actions[..] else { panic!("{actions:?}") };
    assert_eq!((first.ballot, sent(&actions).len()), (ballot(4, "A"), 3));
}

#[test]
fn a_proposer_that_was_outbid_repeatedly_raises_the_round_by_more_than_one() {
    let mut proposer = proposer();
    let mut actions = proposer.on_settle(Some(1));
    for round in [1, 3, 6, 10] {
        let ProposerAction::Send(_, Message::Prepare(asked)) = actions[0] else { panic!("{actions:?}") };
        assert_eq!(asked.ballot, ballot(round, "A"));
        let above = Some(ballot(round + 1, "B"));
        actions = proposer.on_nack(node("B"), nack(asked, NackKind::Outbid { open: false }, above, 0));
    }
}

#[test]
fn each_consecutive_wait_is_longer_until_a_block_arrives() {
    let mut proposer = proposer();
    proposer.on_overtaken(ballot(3, "B"), Some(Height(1)));
    let wait = |attempt| [ProposerAction::Start(ProposerTimer::Wait { attempt })];
    assert_eq!(proposer.on_settle(Some(1)), wait(0));
    for attempt in 0..3 {
        let outdated = ProposerTimer::Wait { attempt: attempt + 7 };
        assert_eq!(proposer.on_timer(outdated), [], "the timer of another wait");
        let actions = proposer.on_timer(ProposerTimer::Wait { attempt });
        let ProposerAction::Send(_, Message::Prepare(lost)) = actions[0] else { panic!("{actions:?}") };
        let actions = proposer.on_nack(node("A"), nack(lost, NackKind::Ahead, None, 1));
        assert_eq!(actions, wait(attempt + 1), "that its own acceptor is ahead is no gap");
    }
    let _ = proposer.on_chosen(Height(1), Hash::ZERO);
    proposer.on_overtaken(ballot(9, "B"), Some(Height(2)));
    assert_eq!(proposer.on_settle(Some(1)), wait(0));
}

#[test]
fn another_proposers_block_ends_a_collection_at_its_height_and_allows_no_refusal() {
    let mut proposer = proposer();
    let _ = proposer.on_settle(Some(4));
    let done = ProposerAction::Done(CollectionOutcome { began: 4, not_heard: None });
    for from in ["A", "B", "C"] {
        assert_eq!(proposer.clone().on_chosen(Height(1), Hash::ZERO), std::slice::from_ref(&done));
        let _ = proposer.on_promise(node(from), promise(prepare(1, 1, 1)));
    }
    assert_eq!(proposer.on_chosen(Height(1), Hash::ZERO), [done]);
    assert_eq!(proposer.on_composed(CollectionNumber(1), built(&block(1, 1))), [], "what is composed comes too late");
}

#[test]
fn a_block_below_the_height_of_a_round_does_not_end_it() {
    let mut proposer = proposer();
    let _ = proposer.on_settle(Some(1));
    assert_eq!(proposer.on_chosen(Height(0), Hash::ZERO), [], "while it collects");
    for from in ["A", "B", "C"] {
        let _ = proposer.on_promise(node(from), promise(prepare(1, 1, 1)));
    }
    let _ = proposer.on_composed(CollectionNumber(1), built(&block(1, 1)));
    assert_eq!(proposer.on_chosen(Height(0), Hash::ZERO), [], "while it proposes");
    assert_eq!(proposer.on_chosen(Height(1), block(1, 1).hash()).len(), 1);
}
