//! Gives the cores of Paxos random messages from peers that follow no rule.
//!
//! Release builds assert the invariants of the cores, so a message that broke one would stop a node. The node's own
//! ledger is honest here, and the peers need not even pass the checks of a link.

use std::collections::{BTreeSet, VecDeque};
use std::sync::Arc;

use paxos_banking::ledger::effect::{Effect, Slot};
use paxos_banking::ledger::{Action, Block, Composition, LogOffer, Operation, Run, Value};
use paxos_banking::paxos::roles::{Examined, LinkChanged, ToAcceptor, ToLearner, ToProposer};
use paxos_banking::paxos::{
    Accept, Accepted, Acceptor, AcceptorAction, BlockVerdict, Commit, Idle, Learner, LearnerAction, Message, Nack,
    NackKind, Prepare, PrepareView, Promise, Proposer, ProposerAction, ProposerTimer,
};
use paxos_banking::types::entropy::Entropy;
use paxos_banking::types::{Amount, Ballot, CollectionNumber, Epoch, Hash, Height, NodeId, Seq};

use crate::common::bank::{NAMES, account, node};

const SEEDS: u64 = 100;
const STEPS: usize = 500;

/// Draws values from small ranges around the valid ones, so that many messages nearly fit.
struct Draw(Entropy);

impl Draw {
    fn of<T: Clone>(&mut self, values: &[T]) -> T {
        values[usize::try_from(self.0.below(values.len() as u64)).unwrap()].clone()
    }

    fn node(&mut self) -> NodeId {
        node(self.of(&NAMES))
    }

    fn near(&mut self, number: u64) -> u64 {
        self.of(&[0, number.saturating_sub(1), number, number, number, number, number + 1, number + 2])
    }

    fn height(&mut self, own: Height) -> Height {
        Height(if self.0.below(20) == 0 { u64::MAX } else { self.near(own.0 + 1).max(1) })
    }

    fn ballot(&mut self, current: Option<Ballot>) -> Ballot {
        let other = Ballot { round: self.near(current.map_or(1, |ballot| ballot.round)), node: self.node() };
        self.of(&[current.unwrap_or(other), other])
    }

    fn block(&mut self, own: Height) -> Arc<Block> {
        block(self.height(own), self.of(&[1, 2]))
    }
}

fn block(height: Height, amount: u64) -> Arc<Block> {
    let action = Action::Transfer { from: account("B"), to: account("C"), amount: Amount::new(amount) };
    let runs = vec![Run { origin: node("B"), first: Seq(1), operations: vec![Operation { id: 1.into(), action }] }];
    Arc::new(Block::new(height, Hash::ZERO, Hash::ZERO, runs).unwrap())
}

/// Runs a story for each seed. Each returns how often its core made progress, which shows that the messages get through.
fn for_all_seeds(story: fn(Draw) -> usize) {
    let progress: usize = (0..SEEDS).map(|seed| story(Draw(Entropy::from_seed(seed)))).sum();
    assert!(progress as u64 >= SEEDS, "only {progress} steps made progress");
}

#[test]
fn no_message_breaks_an_invariant_of_the_acceptor() {
    for_all_seeds(|mut draw| {
        let mut acceptor = Acceptor::new(node("A"), true, Height(0), None, None);
        let mut own = Height(0);
        let mut votes = 0;
        for _ in 0..STEPS {
            let ballot = draw.ballot(acceptor.promise());
            // The ledger's view may be outdated, and it may have a block that is not durable yet.
            let height = Height(draw.near(own.0)).min(own.next());
            let message = match draw.0.below(8) {
                0 => {
                    own = own.next();
                    ToAcceptor::Applied(own)
                }
                1 => ToAcceptor::Idle(Idle { ballot, height }),
                2..5 => {
                    let collection = draw.of(&[CollectionNumber::UNASKED, CollectionNumber(1)]);
                    let prepare = Prepare { ballot, height: draw.height(own), collection };
                    let view = PrepareView { height, state: Hash::ZERO, log: LogOffer::default() };
                    ToAcceptor::Examined(Examined::Prepare(draw.node(), prepare, view))
                }
                _ => {
                    let accept = Accept { ballot, block: draw.block(own) };
                    let verdict = BlockVerdict { height, state: Hash::ZERO, fault: None };
                    ToAcceptor::Examined(Examined::Accept(draw.node(), accept, verdict))
                }
            };

            let effects = acceptor.handle(message);
            votes += effects.iter().filter(|effect| matches!(effect, Effect::Act(AcceptorAction::Watch(..)))).count();
        }
        votes
    });
}

#[test]
fn no_message_breaks_an_invariant_of_the_learner() {
    for_all_seeds(|mut draw| {
        let mut learner = Learner::new([node("B"), node("C")], 2, Height(0), Hash::ZERO, None).with_unapplied_max(2);
        let own_ballot = Ballot { round: 1, node: node("A") };
        let mut handed = Height(0);
        let mut unapplied = VecDeque::new();
        for _ in 0..STEPS {
            let from = draw.node();
            let named = draw.block(handed);
            let other = draw.block(handed);
            let height = draw.of(&[named.height(), other.height()]);
            let hash = named.hash();
            let message = match draw.0.below(20) {
                0 => ToLearner::Fetched(vec![named, other]),
                1 => {
                    ToLearner::Commit(from, Commit { height, hash, block: draw.of(&[None, Some(named), Some(other)]) })
                }
                2 => ToLearner::Proposed(own_ballot, block(handed.next(), 1)),
                3..5 => ToLearner::AskedFor(from, named),
                5..7 => unapplied.pop_front().map_or(ToLearner::CompareTip(from, height, hash), ToLearner::Applied),
                _ => ToLearner::Accepted(from, Accepted { ballot: draw.ballot(Some(own_ballot)), height, hash }),
            };

            for action in learner.handle(message) {
                if let LearnerAction::Apply(block, _) = action {
                    handed = block.height();
                    unapplied.push_back(block);
                }
            }
        }
        usize::try_from(handed.0).unwrap()
    });
}

#[test]
fn no_message_breaks_an_invariant_of_the_proposer() {
    for_all_seeds(|mut draw| {
        let epoch = Epoch { number: 0, token: 0 };
        let mut proposer = Proposer::new(node("A"), [node("B"), node("C")], 2, Height(0), None, epoch);
        let mut collection = CollectionNumber(1);
        let mut timer = ProposerTimer::Repeat;
        let mut proposals = 0;
        for _ in 0..4 * STEPS {
            let actions = match draw.0.below(10) {
                0 => proposer.on_timer(timer),
                _ => proposer.handle(message_to(&proposer, collection, &mut draw)),
            };

            for action in actions {
                match action {
                    ProposerAction::Send(_, Message::Prepare(prepare)) => collection = prepare.collection,
                    ProposerAction::Compose(composing, _) => collection = composing,
                    ProposerAction::Start(started) => timer = started,
                    ProposerAction::Proposed(..) => proposals += 1,
                    _ => {}
                }
            }
        }
        proposals
    });
}

fn message_to(proposer: &Proposer, collection: CollectionNumber, draw: &mut Draw) -> ToProposer {
    let own = proposer.height();
    let from = draw.node();
    let ballot = draw.ballot(proposer.ballot());
    let height = draw.height(own);
    match draw.0.below(40) {
        0 => ToProposer::Chosen(own.next(), block(own.next(), draw.of(&[1, 2])).hash()),
        1 => ToProposer::Idle(Idle { ballot, height }),
        2 => ToProposer::Overtaken(ballot, draw.of(&[None, Some(height)])),
        3 => ToProposer::LinkChanged(LinkChanged { peer: from, up: draw.of(&[true, false]), votes: true }),
        4 => ToProposer::EntriesDurable(collection),
        5..8 => ToProposer::Settle(draw.of(&[None, Some(1)])),
        8..11 => {
            let outbid = NackKind::Outbid { open: draw.of(&[true, false]) };
            let kind = draw.of(&[outbid, NackKind::Ahead, NackKind::Behind, NackKind::Invalid]);
            let promised = Some(draw.ballot(Some(ballot)));
            let nack = Nack { ballot, asked: height, kind, promised, height: draw.height(own), state: Hash::ZERO };
            ToProposer::Nack(from, nack)
        }
        11..16 => {
            // The ledger adopts the vote of a peer only if the block is valid, and so has the next height.
            let next = block(own.next(), 1);
            let value = draw.of(&[Value::Built(next.clone()), Value::Adopted(next), Value::Nothing, Value::Undecided]);
            let composition =
                Composition { value, excluded: [].into(), rejected: [].into(), left_out: BTreeSet::new() };
            ToProposer::Composed(collection, composition)
        }
        _ => {
            let collection = draw.of(&[collection, collection, collection, CollectionNumber::UNASKED]);
            let accepted = (draw.0.below(8) == 0).then(|| Slot { ballot, block: draw.block(own) });
            ToProposer::Promise(from, Promise { ballot, height, collection, accepted, log: LogOffer::default() })
        }
    }
}
