use std::assert_matches;

use super::*;
use std::sync::Arc;

use crate::ledger::effect::Slot;
use crate::ledger::{Action, Block, LEVEL_NEWEST, LogOffer, Operation, Run};
use crate::paxos::{
    Accept, Accepted, Commit, Idle, Nack, NackKind, Prepare, Promise, ReconcileAck, ReconcileRequest, Refused,
};
use crate::types::text::ADDRESS_BYTES_MAX;
use crate::types::{Amount, Ballot, CollectionNumber};

fn node(name: &str) -> NodeId {
    name.parse().unwrap()
}

fn link(own: &str, peer: &str, epoch: u64) -> Link {
    let own = NodeIdentity {
        node: node(own),
        cluster: Hash::ZERO,
        nodes: ["A", "B", "C"].map(node).into(),
        incarnation: Incarnation(u64::from(own.as_bytes()[0])),
        epoch: Epoch { number: epoch, token: epoch },
        client_address: None,
    };
    Link::new(own, node(peer), true, Height(0), None)
}

fn hello_of(effects: &[Effect<LinkAction>]) -> Hello {
    let hello = effects.iter().find_map(|effect| match effect {
        Effect::Act(LinkAction::Send(Message::Hello(hello))) => Some((**hello).clone()),
        _ => None,
    });
    hello.expect("a HELLO")
}

fn sends_hello(effects: &[Effect<LinkAction>]) -> bool {
    effects.iter().any(|effect| matches!(effect, Effect::Act(LinkAction::Send(Message::Hello(_)))))
}

/// The link of A to B, after B's HELLO.
fn up() -> Link {
    let mut a = link("A", "B", 1);
    let _ = a.on_connection(true);
    let _ = a.receive(Message::from(hello_of(&link("B", "A", 1).on_connection(true))));
    a
}

fn ballot(round: u64, name: &str) -> Ballot {
    Ballot { round, node: node(name) }
}

fn block(height: u64) -> Arc<Block> {
    let [from, to] = ["B", "C"].map(|name| name.parse().unwrap());
    let action = Action::Transfer { from, to, amount: Amount::new(1) };
    let run = Run { origin: node("B"), first: Seq(4), operations: vec![Operation { id: 1.into(), action }; 2] };
    Arc::new(Block::new(Height(height), Hash::ZERO, Hash::ZERO, vec![run]).unwrap())
}

/// B's answer to A's PREPARE of height 3, with the entries 4 and 5.
fn promise(ballot: Ballot, accepted: Option<Slot>) -> Message {
    let log = LogOffer { first: Seq(4), operations: block(3).runs()[0].operations.clone(), ..LogOffer::default() };
    Message::Promise(Promise { ballot, height: Height(3), collection: CollectionNumber(1), accepted, log })
}

fn nack(ballot: Ballot, promised: Option<Ballot>) -> Message {
    refused(NackKind::Outbid { open: true }, ballot, promised)
}

fn refused(kind: NackKind, ballot: Ballot, promised: Option<Ballot>) -> Message {
    Message::Nack(Nack { ballot, asked: Height(3), kind, promised, height: Height(2), state: Hash::ZERO })
}

fn accepted(ballot: Ballot) -> Message {
    Message::Accepted(Accepted { ballot, height: Height(3), hash: Hash::ZERO })
}

#[test]
fn r11_the_peers_incarnation_is_durable_before_the_link_is_used() {
    let (mut a, mut b) = (link("A", "B", 1), link("B", "A", 1));
    let _ = b.on_connection(true);
    let effects = b.receive(Message::from(hello_of(&a.on_connection(true))));
    let peer = Record::Peer { node: node("A"), incarnation: Incarnation(65), newest: PROTOCOL_NEWEST };
    assert_eq!(effects[0], Effect::Persist(peer));
    assert!(effects.contains(&act(LinkAction::Up { votes: true })));
    let answer = hello_of(&effects);
    assert_eq!(answer.known.incarnation, Some(Incarnation(65)));
    let effects = a.receive(Message::from(answer));
    assert!(!sends_hello(&effects), "B has heard A already");
}

#[test]
fn r13_what_a_peer_has_seen_of_another_incarnation_is_ignored() {
    let (mut a, mut b) = (link("A", "B", 1), link("B", "A", 1));
    let (_, hello) = (a.on_connection(true), hello_of(&b.on_connection(true)));
    let witness = |incarnation| {
        let known = KnownOfYou { incarnation, height: Height(9), ..KnownOfYou::default() };
        let effects = a.clone().receive(Message::from(Hello { known: known.clone(), ..hello.clone() }));
        effects.contains(&act(LinkAction::Witness(known)))
    };
    assert!(witness(Some(Incarnation(65))));
    assert!(witness(None));
    assert!(!witness(Some(Incarnation(1))), "that this store was lost is what has to be said");
}

#[test]
fn a_peer_gets_votes_for_other_proposers() {
    let (mut a, mut b) = (link("A", "B", 1), link("B", "A", 1));
    let _ = a.on_connection(true);
    let _ = a.receive(Message::from(hello_of(&b.on_connection(true))));

    let vote = accepted(Ballot { round: 1, node: node("C") });
    assert_eq!(a.send(vote.clone()), [act(LinkAction::Send(vote.clone()))]);
    assert_eq!(a.receive(vote.clone()), [act(LinkAction::Deliver(vote))]);
}

#[test]
fn a_link_ends_when_the_chain_gets_a_level_that_its_version_cannot_carry() {
    let needed = protocol_for(LEVEL_NEWEST);
    for (version, stays) in [(needed - 1, false), (needed, true)] {
        let mut link = Link { version, ..up() };

        assert_eq!(link.set_level(LEVEL_NEWEST).is_empty(), stays);
        assert_eq!(link.is_up(), stays);
    }
}

#[test]
fn a_peer_below_the_lowest_version_is_refused_even_if_it_is_a_limited_site() {
    let hello = hello_of(&link("B", "A", 1).on_connection(true));
    for is_limited in [false, true] {
        let a = Link { is_limited, ..link("A", "B", 1) };
        let judge = |newest| a.judge(&Hello { newest, ..hello.clone() });

        assert_eq!(judge(PROTOCOL_VERSION - 1), Err(LinkRefusal::TooOld { peer: node("B") }));
        assert_eq!([PROTOCOL_VERSION, u32::MAX].map(judge), [Ok(()), Ok(())]);
    }
}

#[test]
fn nothing_passes_before_hello() {
    let mut a = link("A", "B", 1);
    let _ = a.on_connection(true);
    let message = Message::ReconcileRequest(ReconcileRequest {});
    assert_eq!(a.receive(message.clone()), []);
    assert_eq!(a.send(message), []);
}

#[test]
fn a_mismatching_peer_is_refused_once_with_the_reason() {
    let mut b = link("B", "A", 1);
    let hello = hello_of(&b.on_connection(true));
    let wrong = [
        Hello { version: PROTOCOL_NEWEST + 1, ..hello.clone() },
        Hello { cluster: Hash::from_bytes([1; 32]), ..hello.clone() },
        Hello { node: node("C"), ..hello.clone() },
    ];
    for hello in wrong {
        let mut a = link("A", "B", 1);
        let _ = a.on_connection(true);
        let effects = a.receive(Message::from(hello.clone()));
        assert_matches!(effects[..], [Effect::Act(LinkAction::Refused(_))], "{effects:?}");
        assert_eq!(a.receive(Message::from(hello)), [], "two that refuse each other do not shout for ever");
        assert!(!a.is_up());
    }
}

#[test]
fn r11_a_peer_with_another_store_is_refused_and_told_what_is_known() {
    let mut a =
        Link { known: KnownOfYou { incarnation: Some(Incarnation(7)), ..Default::default() }, ..link("A", "B", 1) };
    let _ = a.on_connection(true);
    let effects = a.receive(Message::from(hello_of(&link("B", "A", 1).on_connection(true))));
    assert_matches!(effects[0], Effect::Act(LinkAction::Refused(LinkRefusal::Incarnation { .. })));
    assert_eq!(hello_of(&a.on_heartbeat()).known.incarnation, Some(Incarnation(7)));
}

#[test]
fn a_restarted_peer_replaces_its_older_process_and_learns_what_was_seen_of_it() {
    let mut a = link("A", "B", 1);
    let _ = a.on_connection(true);
    let hello = |epoch| Message::from(hello_of(&link("B", "A", epoch).on_connection(true)));
    let _ = a.receive(hello(1));
    let ballot = Ballot { round: 4, node: node("A") };
    let vote = Accepted { ballot, height: Height(3), hash: Hash::ZERO };
    let _ = a.receive(Message::Accepted(vote));
    let effects = a.receive(hello(2));
    let (down, up) = (act(LinkAction::Down), act(LinkAction::Up { votes: true }));
    assert_eq!(effects.iter().filter(|effect| [&down, &up].contains(effect)).count(), 2);
    let known = hello_of(&effects).known;
    assert_eq!((known.promised, known.accepted), (Some(ballot), Some((ballot, Height(3)))));
    assert_eq!(a.receive(hello(1)), [], "the older process is not heard any more");
}

#[test]
fn a_message_with_an_impossible_ballot_is_refused() {
    let prepare = |ballot| Message::Prepare(Prepare { ballot, height: Height(1), collection: CollectionNumber(1) });
    let asks: [fn(Ballot) -> Message; 3] = [
        prepare,
        |ballot| Message::Accept(Accept { ballot, block: block(3) }),
        |ballot| Message::Idle(Idle { ballot, height: Height(3) }),
    ];
    let answers: [fn(Ballot) -> Message; 2] =
        [|ballot| promise(ballot, None), |ballot| nack(ballot, Some(self::ballot(9, "C")))];
    // Who asks has a ballot of its own, and who answers has that of the node which asked.
    for (messages, owner, other) in [(&asks[..], "B", "A"), (&answers, "A", "B")] {
        for message in messages {
            let mut a = up();
            for wrong in [ballot(ROUND_MAX + 1, owner), ballot(1, other), ballot(1, "C"), ballot(1, "Z")] {
                let effects = a.receive(message(wrong));
                assert_matches!(effects[..], [Effect::Act(LinkAction::Refused(_))], "{effects:?}");
            }
            assert_eq!(a, up(), "nothing was learnt from them");
            let right = message(ballot(ROUND_MAX, owner));
            assert_eq!(a.receive(right.clone()), [act(LinkAction::Deliver(right))]);
        }
    }
    for wrong in [ballot(ROUND_MAX + 1, "A"), ballot(1, "Z")] {
        assert_matches!(up().receive(accepted(wrong))[..], [Effect::Act(LinkAction::Refused(_))]);
    }
    let outbid_by = |promised| up().receive(nack(ballot(1, "A"), Some(promised)));
    for wrong in [ballot(ROUND_MAX + 1, "C"), ballot(1, "Z")] {
        assert_matches!(outbid_by(wrong)[..], [Effect::Act(LinkAction::Refused(_))]);
    }
}

#[test]
fn r13_the_durable_state_that_a_message_reveals_is_recorded_for_the_peer() {
    let (one, two) = (ballot(1, "A"), ballot(2, "C"));
    let slot = Slot { ballot: two, block: block(3) };
    let of_store = up().hello().known;
    let of_promise = KnownOfYou { promised: Some(one), seq: Seq(5), ..of_store.clone() };
    let of_vote = |vote| KnownOfYou { accepted: Some((vote, Height(3))), height: Height(2), ..of_promise.clone() };
    let of_nack = KnownOfYou { promised: Some(two), ..of_store.clone() };
    let ack = ReconcileAck { held: vec![(Height(0), Height(7))], tip: Hash::ZERO };
    let told = [
        // Whoever is asked for a height may not have written the block below it yet; who voted for it has.
        (promise(one, None), of_promise.clone()),
        (promise(one, Some(slot)), of_vote(two)),
        (accepted(one), KnownOfYou { seq: Seq(0), ..of_vote(one) }),
        (
            Message::Accept(Accept { ballot: ballot(3, "B"), block: block(3) }),
            KnownOfYou { promised: Some(ballot(3, "B")), ..of_store.clone() },
        ),
        (nack(one, Some(two)), of_nack.clone()),
        (refused(NackKind::Behind, one, Some(two)), KnownOfYou { height: Height(2), ..of_nack }),
        // A block is chosen by the disks of others as well.
        (Message::Commit(Commit { height: Height(7), hash: Hash::ZERO, block: None }), of_store.clone()),
        (Message::ReconcileAck(ack), KnownOfYou { height: Height(7), ..of_store }),
    ];
    for (message, known) in told {
        let mut a = up();
        let _ = a.receive(message);
        assert_eq!(a.hello().known, known);
    }
}

#[test]
fn r13_what_was_seen_of_a_peer_never_falls() {
    let mut a = up();
    let ack = |to| Message::ReconcileAck(ReconcileAck { held: vec![(Height(0), Height(to))], tip: Hash::ZERO });
    let slot = |round| Some(Slot { ballot: ballot(round, "C"), block: block(3) });
    for message in [promise(ballot(5, "A"), slot(4)), ack(9)] {
        let _ = a.receive(message);
    }
    let seen = a.clone();
    let late = [ack(1), promise(ballot(4, "A"), slot(2)), nack(ballot(1, "A"), None), accepted(ballot(1, "A"))];
    for message in late {
        let _ = a.receive(message);
        assert_eq!(a, seen);
    }
}

#[test]
fn r11_a_baby_that_is_admitted_says_so_at_once() {
    let mut baby = Link { votes: false, ..link("A", "B", 1) };
    assert!(!hello_of(&baby.on_connection(true)).votes);
    assert!(hello_of(&baby.admit()).votes);
    assert!(hello_of(&baby.on_heartbeat()).votes);
}

#[test]
fn r11_a_process_stays_a_voter_once_a_hello_has_announced_it() {
    let mut a = link("A", "B", 1);
    let _ = a.on_connection(true);
    let mut ups = |epoch, votes| {
        let hello = Hello { votes, ..hello_of(&link("B", "A", epoch).on_connection(true)) };
        let effects = a.receive(hello.into()).into_iter();
        let ups = effects.filter(|effect| matches!(effect, Effect::Act(LinkAction::Down | LinkAction::Up { .. })));
        ups.collect::<Vec<_>>()
    };
    let up = |votes| act(LinkAction::Up { votes });
    assert_eq!(ups(1, false), [up(false)], "a baby");
    assert_eq!(ups(1, false), [], "still one");
    assert_eq!(ups(1, true), [up(true)]);
    assert_eq!(ups(1, false), [], "said before, and overtaken on the way");
    assert_eq!(ups(2, false), [act(LinkAction::Down), up(false)], "another process says for itself");
}

#[test]
fn hello_tells_the_height_so_that_a_lost_commit_is_noticed() {
    let mut a = up();
    a.set_height(Height(8));
    let hello = hello_of(&a.on_heartbeat());
    assert_eq!(hello.height, Height(8));
    let mut b = link("B", "A", 1);
    let _ = b.on_connection(true);
    let heard = b.receive(hello.into()).into_iter().find_map(|effect| match effect {
        Effect::Act(LinkAction::Heard { height, .. }) => Some(height),
        _ => None,
    });
    assert_eq!((heard, b.hello().known.height), (Some(Height(8)), Height(8)));
}

#[test]
fn what_is_sent_goes_out_and_a_refusal_goes_to_no_role() {
    let mut a = up();
    let message = Message::ReconcileRequest(ReconcileRequest {});
    assert_eq!(a.send(message.clone()), [act(LinkAction::Send(message))]);
    assert_eq!(a.receive(Message::Refused(Refused { reason: "no".to_owned() })), []);
}

#[test]
fn a_late_hello_does_not_open_a_broken_link() {
    let mut a = link("A", "B", 1);
    let hello = Message::from(hello_of(&link("B", "A", 1).on_connection(true)));
    let _ = a.on_connection(true);
    let _ = a.receive(hello.clone());
    let _ = a.on_connection(false);
    let _ = a.receive(hello);
    assert!(!a.is_up());
}

#[test]
fn a_peer_that_falls_silent_is_taken_for_gone_until_it_speaks_again() {
    let mut a = link("A", "B", 1);
    let hello = Message::from(hello_of(&link("B", "A", 1).on_connection(true)));
    let _ = a.on_connection(true);
    let _ = a.receive(hello.clone());
    for _ in 0..SILENT_MAX {
        assert!(sends_hello(&a.on_heartbeat()) && a.is_up());
    }
    assert_eq!(a.on_heartbeat()[0], act(LinkAction::Down));
    assert!(a.receive(hello).contains(&act(LinkAction::Up { votes: true })));
}

#[test]
fn r11_a_new_connection_is_judged_before_anything_is_changed() {
    let mut b = link("B", "A", 1);
    let hello = |epoch| hello_of(&link("A", "B", epoch).on_connection(true));
    let before = b.clone();
    assert_eq!(b.judge(&hello(5)), Ok(()));
    assert_eq!(b, before);
    let _ = b.on_connection(true);
    let _ = b.receive(hello(5).into());
    assert_eq!(b.judge(&hello(5)), Ok(()), "the same process, which lost its connection");
    assert_eq!(b.judge(&hello(6)), Ok(()), "a restart");
    assert_eq!(b.judge(&hello(4)), Err(LinkRefusal::Epoch { peer: node("A"), found: 4, known: 5 }));
    let lost = Hello { incarnation: Incarnation(99), ..hello(9) };
    assert_matches!(b.judge(&lost), Err(LinkRefusal::Incarnation { .. }));
    let astray = Hello { to: node("C"), ..hello(6) };
    let (peer, wanted, own) = (node("A"), node("C"), node("B"));
    assert_eq!(b.judge(&astray), Err(LinkRefusal::Receiver { peer, wanted, own }));
}

#[test]
fn r13_a_process_stops_if_another_process_of_its_node_has_overtaken_it() {
    let known = |incarnation, number, token| {
        let mut a = link("A", "B", 3);
        let _ = a.on_connection(true);
        let epoch = Some(Epoch { number, token });
        let known = KnownOfYou { incarnation: Some(Incarnation(incarnation)), epoch, ..KnownOfYou::default() };
        a.receive(Hello { known, ..hello_of(&link("B", "A", 1).on_connection(true)) }.into())
    };
    let stops = |known, effects: Vec<Effect<LinkAction>>| {
        let reason = HaltReason::Overtaken { peer: node("B"), known, own: 3 };
        effects.contains(&Effect::Halt(reason))
    };
    assert!(!stops(2, known(65, 2, 2)), "the process before this one");
    assert!(!stops(3, known(65, 3, 3)), "this one");
    assert!(stops(3, known(65, 3, 9)), "the store went back to where it was before that one took it");
    assert!(stops(4, known(65, 4, 4)), "further, or that one took it from this one");
    assert!(!stops(4, known(1, 4, 4)), "of another store");
}

#[test]
fn a_peer_that_was_only_slow_is_heard_at_once() {
    let mut a = link("A", "B", 1);
    let _ = a.on_connection(true);
    let _ = a.receive(Message::from(hello_of(&link("B", "A", 1).on_connection(true))));
    let down = (0..=SILENT_MAX).flat_map(|_| a.on_heartbeat()).any(|effect| effect == act(LinkAction::Down));
    assert!(down && !a.is_up());
    let message = Message::ReconcileRequest(ReconcileRequest {});
    assert_eq!(a.send(message.clone()), [], "it is not there, as far as can be seen");
    let heard = a.receive(message.clone());
    assert_eq!(heard, [act(LinkAction::Up { votes: true }), act(LinkAction::Deliver(message))]);
    let _ = a.on_connection(false);
    assert!(!a.is_up());
}

#[test]
fn an_invalid_client_address_is_not_passed_on() {
    let (mut a, mut b) = (link("A", "B", 1), link("B", "A", 1));
    let (_, hello) = (a.on_connection(true), hello_of(&b.on_connection(true)));
    let mut heard = |address: &str| {
        let hello = Hello { client_address: Some(address.to_owned()), ..hello.clone() };
        let effects = a.receive(Message::from(hello));
        effects.into_iter().find_map(|effect| match effect {
            Effect::Act(LinkAction::Heard { client_address, .. }) => Some(client_address),
            _ => None,
        })
    };
    assert_eq!(heard("b.example:8001"), Some(Some("b.example:8001".to_owned())));
    let long = "b".repeat(ADDRESS_BYTES_MAX + 1);
    for address in ["\u{1b}[2J:1", "b:1\nb:2", "b :1", "\u{202e}b:1", &long] {
        assert_eq!(heard(address), Some(None), "{address:?}");
    }
}

/// What the chain says once C, and then B, have new stores.
fn replaced() -> [Replacement; 2] {
    let of = |name: &str, incarnation| {
        let known = [(node("B"), Incarnation(u64::from(b'B')))].into();
        Replacement::new(node(name), Incarnation(incarnation), 1.into(), known)
    };
    [of("C", 70), of("B", 71)]
}

#[test]
fn r16_a_peer_must_have_the_store_in_the_chain_and_its_old_store_is_forgotten() {
    let mut a = up();
    let _ = a.receive(promise(ballot(1, "A"), None));
    let [c, b] = replaced();
    assert_eq!(a.on_replaced(&c, Height(4)), [], "B has the store that it had");
    assert_eq!(a.hello().known.seq, Seq(5));
    assert_eq!(a.on_replaced(&b, Height(5)), [act(LinkAction::Down)]);
    let known = KnownOfYou { incarnation: Some(Incarnation(71)), ..KnownOfYou::default() };
    assert_eq!((a.hello().known, a.hello().members), (known, Height(5)));
    let old = hello_of(&link("B", "A", 2).on_connection(true));
    assert_matches!(a.judge(&old), Err(LinkRefusal::Incarnation { .. }));
    assert_eq!(a.judge(&Hello { incarnation: Incarnation(71), ..old }), Ok(()), "its epochs begin anew");
}

#[test]
fn r16_a_peer_that_knows_of_a_later_change_is_right_about_itself() {
    let mut a = up();
    let told = hello_of(&link("B", "A", 1).on_connection(true));
    let ahead = Hello { incarnation: Incarnation(71), members: Height(5), ..told };
    assert_eq!(a.judge(&ahead), Ok(()));
    let _ = a.on_connection(true);
    let _ = a.receive(ahead.into());
    let [c, _] = replaced();
    let _ = a.on_replaced(&c, Height(4));
    assert!(a.is_up() && a.hello().known.incarnation == Some(Incarnation(71)), "this node only catches up");
}

#[test]
fn r16_a_store_that_nobody_has_met_waits_for_a_block_once_the_nodes_have_changed() {
    let mut a = link("A", "B", 1);
    let voter = hello_of(&link("B", "A", 1).on_connection(true));
    let baby = Hello { votes: false, ..voter.clone() };
    assert_eq!(a.judge(&baby), Ok(()));
    let _ = a.on_replaced(&Replacement::new(node("C"), Incarnation(70), 1.into(), [].into()), Height(4));
    assert_matches!(a.judge(&baby), Err(LinkRefusal::Incarnation { .. }));
    assert_eq!(a.judge(&voter), Ok(()), "it was admitted before the change");
    let _ = a.on_replaced(&Replacement::new(node("B"), baby.incarnation, 1.into(), [].into()), Height(5));
    assert_eq!(a.judge(&baby), Ok(()));
}

#[test]
fn r3_a_vote_goes_to_its_proposer_and_to_far_peers() {
    let link = up();
    let vote = |by| Message::Accepted(Accepted { ballot: ballot(1, by), height: Height(1), hash: Hash::ZERO });

    for is_far in [false, true] {
        assert!(link.is_worth_sending(&vote("B"), is_far));
        assert_eq!(link.is_worth_sending(&vote("C"), is_far), is_far);
    }
}
