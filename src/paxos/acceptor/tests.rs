use super::*;
use crate::ledger::{Action, Block, Change, LEVEL_NEWEST, Operation, Run};
use crate::types::{Amount, CollectionNumber, Seq};
use std::sync::Arc;
use std::time::Duration;

fn node(name: &str) -> NodeId {
    name.parse().unwrap()
}

fn ballot(round: u64, name: &str) -> Ballot {
    Ballot { round, node: node(name) }
}

fn block(height: u64, amount: u64) -> Arc<Block> {
    let action = Action::Transfer { from: "B".parse().unwrap(), to: "C".parse().unwrap(), amount: Amount::new(amount) };
    let operations = vec![Operation { id: 1.into(), action }];
    let runs = vec![Run { origin: node("B"), first: Seq(1), operations }];
    Arc::new(Block::new(Height(height), Hash::ZERO, Hash::ZERO, runs).unwrap())
}

fn slot(ballot: Ballot, block: Arc<Block>) -> Slot {
    Slot { ballot, block }
}

/// Returns acceptor A without a promise.
fn acceptor() -> Acceptor {
    Acceptor::new(node("A"), true, Height(0), None, None)
}

/// Returns an acceptor that has voted for this block.
fn voted(slot: Slot) -> Acceptor {
    Acceptor::new(node("A"), true, Height(0), Some(slot.ballot), Some(slot))
}

/// Sends a PREPARE from the ballot's node. The acceptor's chain ends at `own`.
fn prepare(acceptor: &mut Acceptor, ballot: Ballot, height: u64, own: u64) -> Effects {
    let prepare = Prepare { ballot, height: Height(height), collection: CollectionNumber(1) };
    let view = PrepareView { height: Height(own), state: Hash::ZERO, log: LogOffer::default() };
    acceptor.on_prepare(ballot.node, prepare, view)
}

/// Sends an ACCEPT from the ballot's node. The acceptor's chain ends at `own`.
fn accept(acceptor: &mut Acceptor, ballot: Ballot, block: &Arc<Block>, own: u64) -> Effects {
    let verdict = BlockVerdict { height: Height(own), state: Hash::ZERO, fault: None };
    acceptor.on_accept(ballot.node, Accept { ballot, block: block.clone() }, verdict)
}

fn promise(ballot: Ballot, height: u64, accepted: Option<Slot>) -> Effect<AcceptorAction> {
    let (height, collection) = (Height(height), CollectionNumber(1));
    let promise = Promise { ballot, height, collection, accepted, log: LogOffer::default() };
    act(AcceptorAction::Send(ballot.node, Message::Promise(promise)))
}

fn accepted(ballot: Ballot, block: &Block) -> Effect<AcceptorAction> {
    let accepted = Accepted { ballot, height: block.height(), hash: block.hash() };
    act(AcceptorAction::Send(ballot.node, Message::Accepted(accepted)))
}

/// Returns the kind of the NACK among the effects.
fn nack(effects: &[Effect<AcceptorAction>]) -> Option<NackKind> {
    effects.iter().find_map(|effect| match effect {
        Effect::Act(AcceptorAction::Send(_, Message::Nack(nack))) => Some(nack.kind),
        _ => None,
    })
}

#[test]
fn r3_a_promise_is_written_before_it_is_sent_and_a_kept_ballot_causes_no_write() {
    let (mut acceptor, theirs) = (acceptor(), ballot(1, "B"));
    let overtaken = act(AcceptorAction::Overtaken(theirs, Some(Height(1))));
    let written = Effect::Persist(Record::Promise(theirs));
    assert_eq!(prepare(&mut acceptor, theirs, 1, 0), [written, overtaken, promise(theirs, 1, None)]);
    assert_eq!(prepare(&mut acceptor, theirs, 1, 0), [promise(theirs, 1, None)]);
    assert_eq!(acceptor.promise(), Some(theirs));
    let own = ballot(2, "A");
    let written = Effect::Persist(Record::Promise(own));
    assert_eq!(prepare(&mut acceptor, own, 1, 0), [written, promise(own, 1, None)], "nobody overtakes itself");
    assert_eq!(nack(&prepare(&mut acceptor, theirs, 1, 0)), Some(NackKind::Outbid { open: true }));
    assert_eq!(acceptor.promise(), Some(own), "it never falls");
}

#[test]
fn r1_an_acceptor_only_votes_for_its_own_height_plus_one() {
    let theirs = ballot(1, "B");
    for (height, kind) in [(1, NackKind::Ahead), (2, NackKind::Ahead), (4, NackKind::Behind), (9, NackKind::Behind)] {
        let mut acceptor = acceptor();
        for effects in [prepare(&mut acceptor, theirs, height, 2), accept(&mut acceptor, theirs, &block(height, 1), 2)]
        {
            let gap = effects.contains(&act(AcceptorAction::Gap(Height(height - 1))));
            assert_eq!((nack(&effects), gap), (Some(kind), kind == NackKind::Behind), "height {height}");
            let told = effects.contains(&act(AcceptorAction::Overtaken(theirs, None)));
            assert_eq!(told, kind == NackKind::Ahead, "others may promise it, who have not this height");
        }
        assert_eq!((acceptor.promise(), acceptor.slot()), (None, None));
        let again = acceptor.on_applied(Height(3));
        let asks = matches!(again[..], [Effect::Act(AcceptorAction::AskAgain(_, Message::Accept(_)))]);
        assert_eq!(asks, kind == NackKind::Behind, "the last message is answered once the node has caught up");
        assert_eq!(acceptor.on_applied(Height(4)), [], "and once");
    }
}

#[test]
fn r6_there_is_one_vote_per_ballot_and_height_and_it_is_repeated() {
    let (mut acceptor, theirs, first) = (acceptor(), ballot(1, "B"), block(1, 1));
    let vote = slot(theirs, first.clone());
    assert_eq!(
        accept(&mut acceptor, theirs, &first, 0),
        [
            Effect::Persist(Record::Accepted(vote.clone())),
            act(AcceptorAction::Overtaken(theirs, Some(Height(1)))),
            act(AcceptorAction::Watch(theirs, Height(1))),
            accepted(theirs, &first),
        ]
    );
    assert_eq!(acceptor.start(), [act(AcceptorAction::Watch(theirs, Height(1)))]);
    assert_eq!(accept(&mut acceptor, theirs, &first, 0), [accepted(theirs, &first)]);
    assert_eq!(accept(&mut acceptor, theirs, &block(1, 2), 0), [], "a second block under the ballot");
    assert_eq!(acceptor.slot(), Some(&vote));
    let higher = ballot(2, "C");
    let effects = accept(&mut acceptor, higher, &block(1, 2), 0);
    let vote = Accepted { ballot: higher, height: Height(1), hash: block(1, 2).hash() };
    let to_the_home = act(AcceptorAction::Send(node("B"), Message::Accepted(vote)));
    assert!(
        effects.ends_with(&[accepted(higher, &block(1, 2)), to_the_home]),
        "B's entries are in the block: {effects:?}"
    );
    assert_eq!(nack(&accept(&mut acceptor, theirs, &first, 0)), Some(NackKind::Outbid { open: true }));
    assert_eq!(acceptor.slot(), Some(&slot(higher, block(1, 2))));
}

#[test]
fn r6_a_kept_ballot_gets_a_new_vote_at_the_next_height() {
    // The ledger has applied block 1, but the acceptor does not know this yet.
    let (theirs, second) = (ballot(1, "B"), block(2, 2));
    let mut acceptor = voted(slot(theirs, block(1, 1)));
    assert_eq!(prepare(&mut acceptor, theirs, 2, 1), [promise(theirs, 2, None)], "R4: a vote of another height");
    let effects = accept(&mut acceptor, theirs, &second, 1);
    let vote = slot(theirs, second.clone());
    assert_eq!(effects.first(), Some(&Effect::Persist(Record::Accepted(vote.clone()))));
    assert!(
        !effects.contains(&act(AcceptorAction::Overtaken(theirs, Some(Height(2))))),
        "it was told with the promise"
    );
    let _ = acceptor.on_applied(Height(1));
    assert_eq!(acceptor.slot(), Some(&vote), "only the vote of the applied height is over");
    assert_eq!(prepare(&mut acceptor, theirs, 2, 1), [promise(theirs, 2, Some(vote))]);
    let _ = acceptor.on_applied(Height(2));
    assert_eq!(acceptor.slot(), None);
}

#[test]
fn r5_an_invalid_block_gets_no_vote() {
    let (mut acceptor, theirs) = (acceptor(), ballot(1, "B"));
    let fault = Some(BlockFault::UnknownOrigin { origin: node("Z") });
    let verdict = BlockVerdict { height: Height(0), state: Hash::ZERO, fault };
    let effects = acceptor.on_accept(node("B"), Accept { ballot: theirs, block: block(1, 1) }, verdict);
    assert_eq!((effects.len(), nack(&effects)), (1, Some(NackKind::Invalid)));
    assert_eq!((acceptor.promise(), acceptor.slot()), (None, None));
}

#[test]
fn r11_a_baby_is_silent_until_it_is_admitted() {
    let mut baby = Acceptor::new(node("A"), false, Height(0), None, None);
    assert_eq!(prepare(&mut baby, ballot(1, "B"), 1, 0), []);
    assert_eq!(accept(&mut baby, ballot(1, "B"), &block(1, 1), 0), []);
    baby.admit();
    assert_eq!(accept(&mut baby, ballot(1, "B"), &block(1, 1), 0).len(), 4);
}

#[test]
fn an_outbid_proposer_learns_whether_the_rivals_round_is_open() {
    let (low, rival) = (ballot(1, "B"), ballot(5, "C"));
    let mut after_promise = acceptor();
    let _ = prepare(&mut after_promise, rival, 1, 0);
    let open = |acceptor: &Acceptor, own: u64| match nack(&prepare(&mut acceptor.clone(), low, own + 1, own)) {
        Some(NackKind::Outbid { open }) => open,
        other => panic!("{other:?}"),
    };
    assert!(open(&after_promise, 0));
    after_promise.on_idle(ballot(4, "C"));
    assert!(open(&after_promise, 0), "an older round is over");
    after_promise.on_idle(rival);
    assert!(!open(&after_promise, 0), "it found nothing");
    let mut after_vote = voted(slot(rival, block(1, 1)));
    assert!(open(&after_vote, 0), "also after a restart");
    after_vote.on_idle(rival);
    assert!(open(&after_vote, 0), "a vote is resolved by its block alone");
    let _ = after_vote.on_applied(Height(0));
    assert!(open(&after_vote, 0));
    let _ = after_vote.on_applied(Height(1));
    assert!(!open(&after_vote, 1));
    // The next round begins before the block is durable, and finds nothing to settle.
    let mut below = voted(slot(rival, block(1, 1)));
    let _ = prepare(&mut below, rival, 2, 1);
    assert!(open(&below, 1));
    below.on_idle(rival);
    assert!(!open(&below, 1));
}

#[test]
fn a_vote_is_unresolved_until_its_height_is_applied() {
    let mut acceptor = voted(slot(ballot(1, "B"), block(1, 1)));
    assert!(acceptor.unresolved(ballot(1, "B"), Height(1)));
    assert!(!acceptor.unresolved(ballot(2, "B"), Height(1)), "another vote is watched by itself");
    assert!(!acceptor.unresolved(ballot(1, "B"), Height(2)));
    let _ = acceptor.on_applied(Height(1));
    assert!(!acceptor.unresolved(ballot(1, "B"), Height(1)));
}

#[test]
fn r1_an_answer_of_the_ledger_that_is_older_than_a_later_vote_is_asked_for_again() {
    let (mut acceptor, below) = (acceptor(), block(1, 1));
    let _ = accept(&mut acceptor, ballot(1, "B"), &below, 0);
    // Block 1 was chosen, and the vote for block 2 has replaced the vote for it.
    assert_eq!(accept(&mut acceptor, ballot(1, "B"), &block(2, 2), 1).len(), 3);
    let asks_again = |effects: Effects| matches!(effects[..], [Effect::Act(AcceptorAction::AskAgain(..))]);
    assert!(
        asks_again(prepare(&mut acceptor, ballot(2, "C"), 1, 0)),
        "it would say that there was no vote at height 1"
    );
    assert!(asks_again(accept(&mut acceptor, ballot(2, "C"), &block(1, 3), 0)));
    assert_eq!(nack(&prepare(&mut acceptor, ballot(2, "C"), 1, 1)), Some(NackKind::Ahead), "by now");
}

#[test]
fn r13_an_acceptor_stops_if_a_peer_has_seen_a_later_promise_or_vote() {
    let held = ballot(3, "B");
    let fine = |acceptor: &Acceptor, vote: Option<(u64, u64)>, own: u64| {
        let vote = vote.map(|(round, height)| (ballot(round, "B"), Height(height)));
        let mut acceptor = acceptor.clone();
        let _ = acceptor.on_applied(Height(own));
        acceptor.witness(node("C"), Some(held), vote).is_empty()
    };
    let voted = voted(slot(held, block(1, 1)));
    assert!(fine(&voted, None, 0) && fine(&voted, Some((3, 1)), 0) && fine(&voted, Some((2, 1)), 0));
    assert!(!fine(&voted, Some((2, 2)), 0), "a vote at a height that neither chain nor slot has");
    let promised = Acceptor::new(node("A"), true, Height(0), Some(held), None);
    assert!(!fine(&promised, Some((3, 1)), 0), "the promise is here, the vote is not");
    assert!(fine(&promised, Some((3, 1)), 1) && fine(&promised, Some((3, 1)), 2), "its block is applied");

    let mut went_back = promised;
    let effects = went_back.witness(node("C"), Some(ballot(4, "B")), None);
    let [Effect::Halt(HaltReason::WentBack { peer, known, held: store })] = &effects[..] else { panic!("{effects:?}") };
    assert_eq!(*peer, node("C"));
    assert_eq!(*known, format!("a promise of {}, a vote of none", ballot(4, "B")));
    assert_eq!(*store, format!("a promise of {held}, a vote of none"));
    assert_eq!(prepare(&mut went_back, ballot(9, "B"), 1, 0), [], "not one message more");
}

#[test]
fn an_offered_log_contains_no_vote_and_changes_no_promise() {
    let mut acceptor = voted(slot(ballot(1, "B"), block(1, 1)));
    let mut offer = |round, own| {
        let imagined = Prepare { ballot: ballot(round, "B"), height: Height(1), collection: CollectionNumber::UNASKED };
        let view = PrepareView { height: Height(own), state: Hash::ZERO, log: LogOffer::default() };
        acceptor.on_prepare(node("B"), imagined, view)
    };
    assert_eq!((offer(1, 1), offer(2, 0)), (vec![], vec![]), "its height is over, and that ballot was never promised");
    let effects = offer(1, 0);
    let [Effect::Act(AcceptorAction::Send(_, Message::Promise(promise)))] = &effects[..] else { panic!("{effects:?}") };
    assert_eq!((promise.collection, &promise.accepted), (CollectionNumber::UNASKED, &None));
}

#[test]
fn v3_a_shop_answers_only_the_proposer_and_does_not_watch_its_vote() {
    let (theirs, block) = (ballot(1, "C"), block(1, 1));
    let watch = act(AcceptorAction::Watch(theirs, Height(1)));
    let vote = Accepted { ballot: theirs, height: Height(1), hash: block.hash() };
    let to_home = act(AcceptorAction::Send(node("B"), Message::Accepted(vote)));
    for (voters, is_voter) in [(["A", "C"], true), (["B", "C"], false)] {
        let mut acceptor = acceptor().among(Voters::named(&voters.map(node).into()));
        let effects = accept(&mut acceptor, theirs, &block, 0);
        assert!(effects.contains(&accepted(theirs, &block)));
        assert_eq!(effects.contains(&to_home), is_voter);
        assert_eq!(effects.contains(&watch), is_voter);
        assert_eq!(acceptor.start().contains(&watch), is_voter);
    }
}

/// Returns the receivers of A's vote, among this number of voters, if B and C answer within these milliseconds.
fn receivers_of_vote(voters: usize, distances_ms: [u64; 2], proposer: &str, block: &Arc<Block>) -> Vec<NodeId> {
    let mut acceptor = acceptor().among(Voters::among(voters, None));
    for (peer, ms) in ["B", "C"].map(node).into_iter().zip(distances_ms) {
        acceptor.on_distance(Distance { peer, answers_within: Some(Duration::from_millis(ms)) });
    }

    let effects = accept(&mut acceptor, ballot(1, proposer), block, 0);
    assert_eq!(effects.first(), Some(&Effect::Persist(Record::Accepted(slot(ballot(1, proposer), block.clone())))));

    let receiver = |effect| match effect {
        Effect::Act(AcceptorAction::Send(to, Message::Accepted(_))) => Some(to),
        _ => None,
    };
    effects.into_iter().filter_map(receiver).collect()
}

#[test]
fn r3_each_of_three_far_voters_gets_its_own_vote_and_that_of_the_proposer() {
    let of_b = block(1, 1);
    assert_eq!(receivers_of_vote(3, [80, 80], "A", &of_b), ["A", "B", "C"].map(node));
    assert_eq!(receivers_of_vote(3, [80, 80], "C", &of_b), ["C", "B", "A"].map(node));
}

#[test]
fn r3_a_vote_is_not_shared_between_near_voters_among_five_or_for_a_change() {
    let of_b = block(1, 1);
    assert_eq!(receivers_of_vote(3, [80, 0], "A", &of_b), ["A", "B"].map(node));
    assert_eq!(receivers_of_vote(3, [80, 0], "C", &of_b), ["C", "B"].map(node));
    assert_eq!(receivers_of_vote(5, [80, 80], "A", &of_b), ["A", "B"].map(node));

    let change = Block::of_change(Height(1), Hash::ZERO, Hash::ZERO, Change::Level(LEVEL_NEWEST)).unwrap();
    assert_eq!(receivers_of_vote(3, [80, 80], "A", &change.into()), [node("A")]);
}
