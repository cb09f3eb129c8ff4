//! Tests reconciliation, in which a node fetches the blocks that it lacks, with random chains and peers. Peers lag,
//! claim a wrong height, and send blocks with gaps, no blocks, or blocks that were not requested. Answers are lost,
//! delayed and repeated, and links fail.

use std::collections::BTreeMap;
use std::sync::Arc;

use paxos_banking::effect::Effect;
use paxos_banking::ledger::{Action, Bank, Block, Genesis, Operation, Run};
use paxos_banking::paxos::reconcile::{Reconcile, ReconcileAction, ReconcileTimer, Standing};
use paxos_banking::paxos::{BlocksRequest, BlocksResponse, Learner, LearnerAction, Message, ReconcileAck, SentBlock};
use paxos_banking::types::{AccountId, Amount, Hash, Height, Incarnation, NodeId};
use proptest::collection::vec;
use proptest::prelude::*;
use proptest::sample::Index;

const ME: &str = "C";

/// Events of a test.
#[derive(Clone, Debug)]
enum Event {
    /// A peer answers one of its pending requests.
    Answers {
        peer: usize,
        which: usize,
        behavior: Behavior,
    },
    /// An earlier answer arrives again.
    Duplicate {
        which: usize,
    },
    Link {
        peer: usize,
        up: bool,
    },
    Timer {
        give_up: bool,
    },
    /// A peer gets another block, and its COMMIT or HELLO arrives or is lost.
    Grows {
        peer: usize,
        is_announced: bool,
    },
}

/// Ways to answer a request.
#[derive(Clone, Debug)]
enum Behavior {
    Correct,
    Silent,
    /// Claims a height that differs by this number.
    Lying(i8),
    /// Sends only these blocks.
    Gaps(Vec<Index>),
}

fn behavior() -> impl Strategy<Value = Behavior> {
    prop_oneof![
        6 => Just(Behavior::Correct),
        2 => Just(Behavior::Silent),
        1 => (-5..5i8).prop_map(Behavior::Lying),
        1 => vec(any::<Index>(), 0..4).prop_map(Behavior::Gaps),
    ]
}

fn event(peers: usize) -> impl Strategy<Value = Event> {
    prop_oneof![
        8 => (0..peers, any::<usize>(), behavior())
            .prop_map(|(peer, which, behavior)| Event::Answers { peer, which, behavior }),
        1 => any::<usize>().prop_map(|which| Event::Duplicate { which }),
        2 => (0..peers, any::<bool>()).prop_map(|(peer, up)| Event::Link { peer, up }),
        2 => prop::bool::weighted(0.2).prop_map(|give_up| Event::Timer { give_up }),
        1 => (0..peers, any::<bool>()).prop_map(|(peer, is_announced)| Event::Grows { peer, is_announced }),
    ]
}

/// Creates a valid chain of this length.
fn chain(length: usize) -> (Genesis, Vec<Arc<Block>>) {
    let names: Vec<NodeId> = ["A", "B", "C", "D", "E"].iter().map(|name| name.parse().unwrap()).collect();
    let genesis = Genesis::with_equal_openings(names.iter().copied(), Amount::new(1_000)).unwrap();
    let mut bank = Bank::new(&genesis);
    let blocks = (0..length).map(|index| {
        let origin = names[index % names.len()];
        let (from, to) = (AccountId::of_node(origin), AccountId::of_node(names[(index + 1) % names.len()]));
        let action = Action::Transfer { from, to, amount: Amount::new(1) };
        let operations = vec![Operation { id: (index as u128).into(), action }];
        let runs = vec![Run { origin, first: bank.watermark(origin).next(), operations }];
        let block = Block::new(bank.height().next(), bank.tip(), bank.state(), runs).unwrap();
        bank.advance(bank.check(&block).unwrap());
        Arc::new(block)
    });
    let blocks = blocks.collect();
    (genesis, blocks)
}

/// A node that catches up, and its peers. All their chains are prefixes of one chain.
struct World {
    bank: Bank,
    reconcile: Reconcile,
    learner: Learner,
    chain: Vec<Arc<Block>>,
    tips: Vec<Hash>,
    names: Vec<NodeId>,
    /// The height of each peer.
    heights: Vec<usize>,
    up: Vec<bool>,
    /// The pending requests at each peer.
    requests: Vec<Vec<Message>>,
    /// All answers so far, so that they can be repeated.
    responses: Vec<(usize, Message)>,
    /// The greatest height that each peer has ever claimed. Blocks are never deleted, so the peer still has them.
    claimed: BTreeMap<NodeId, Height>,
    retry: bool,
}

impl World {
    fn new(own: usize, heights: Vec<usize>) -> Self {
        let (genesis, chain) = chain(40);
        let names: Vec<_> = genesis.nodes().iter().copied().filter(|node| node.as_str() != ME).collect();
        let mut bank = Bank::new(&genesis);
        for block in &chain[..own] {
            bank.advance(bank.check(block).unwrap());
        }
        let tips = [genesis.id()].into_iter().chain(chain.iter().map(|block| block.hash())).collect();
        let (height, tip) = (bank.height(), bank.tip());
        let reconcile = Reconcile::new(Incarnation(1), names.iter().copied(), 3, true, false, (height, tip));
        let learner = Learner::new(names.iter().copied(), 3, height, tip, None);
        let peers = names.len();
        let (up, requests) = (vec![false; peers], vec![Vec::new(); peers]);
        let (responses, claimed) = (Vec::new(), BTreeMap::new());
        let mut world = Self {
            bank,
            reconcile,
            learner,
            chain,
            tips,
            names,
            heights,
            up,
            requests,
            responses,
            claimed,
            retry: false,
        };
        let effects = world.reconcile.start();
        world.run(effects);
        for peer in 0..peers {
            world.link(peer, true);
        }
        world
    }

    fn link(&mut self, peer: usize, up: bool) {
        self.up[peer] = up;
        // Messages in transit are lost.
        self.requests[peer].clear();
        let effects = self.reconcile.on_link(self.names[peer], up);
        self.run(effects);
    }

    fn run(&mut self, effects: Vec<Effect<ReconcileAction>>) {
        for effect in effects {
            let Effect::Act(action) = effect else { panic!("nothing to write, no reason to stop: {effect:?}") };
            match action {
                ReconcileAction::Send(to, message) => self.send_request(to, message),
                ReconcileAction::Deliver(blocks) => {
                    let actions = self.learner.on_fetched(blocks);
                    self.learn(actions);
                }
                ReconcileAction::Compare(peer, height, tip) => {
                    let actions = self.learner.compare(peer, height, tip);
                    self.learn(actions);
                }
                ReconcileAction::Start(ReconcileTimer::Retry) => self.retry = true,
                ReconcileAction::Start(ReconcileTimer::GiveUp) | ReconcileAction::Ready => {}
                ReconcileAction::Serve(..) | ReconcileAction::Admitted => panic!("nobody asked for {action:?}"),
            }
        }
    }

    /// Checks the limits of a request, and adds it to the pending ones.
    fn send_request(&mut self, to: NodeId, message: Message) {
        let peer = self.names.iter().position(|name| *name == to).unwrap();
        assert!(self.up[peer], "{to} is asked, and its link is down");
        match &message {
            Message::ReconcileRequest(_) => {}
            Message::BlocksRequest(BlocksRequest { from, to: last }) => {
                assert_eq!(*from, self.bank.height().next(), "from the own height on");
                assert!(from <= last && Some(last) <= self.claimed.get(&to), "{to} named {:?}", self.claimed.get(&to));
            }
            other => panic!("{other:?}"),
        }
        self.requests[peer].push(message);
    }

    fn learn(&mut self, actions: Vec<LearnerAction>) {
        for action in actions {
            let LearnerAction::Apply(block, _) = action else { panic!("{action:?}") };
            // Every delivered block must be valid here, as in the ledger.
            let delta = self.bank.check(&block).unwrap();
            self.bank.advance(delta);
            let (height, tip) = (block.height(), block.hash());
            assert_eq!(tip, self.tips[usize::try_from(height.0).unwrap()]);
            let actions = self.learner.on_applied(&block);
            self.learn(actions);
            let effects = self.reconcile.on_applied(height, tip);
            self.run(effects);
        }
    }

    fn answer(&mut self, peer: usize, which: usize, behavior: &Behavior) {
        if self.requests[peer].is_empty() {
            return;
        }
        let index = which % self.requests[peer].len();
        let message = self.requests[peer].remove(index);
        let height = self.heights[peer];
        let answer = match (message, behavior) {
            (_, Behavior::Silent) => return,
            (Message::ReconcileRequest(_), behavior) => {
                let offset = if let Behavior::Lying(offset) = behavior { isize::from(*offset) } else { 0 };
                let claimed = height.saturating_add_signed(offset);
                let tip = self.tips.get(claimed).copied().unwrap_or(Hash::ZERO);
                Message::ReconcileAck(ReconcileAck { held: vec![(Height(0), Height(claimed as u64))], tip })
            }
            (Message::BlocksRequest(request), behavior) => {
                // A frame has room for a few blocks. A peer without any of them does not answer.
                let (from, to) = (usize::try_from(request.from.0).unwrap(), usize::try_from(request.to.0).unwrap());
                let last = to.min(height).min(from + 2);
                let blocks = if from <= last { &self.chain[from - 1..last] } else { &[] };
                let blocks = match behavior {
                    Behavior::Gaps(picked) => picked.iter().map(|index| index.get(&self.chain).clone()).collect(),
                    _ if blocks.is_empty() => return,
                    _ => blocks.to_vec(),
                };
                Message::BlocksResponse(BlocksResponse { blocks: blocks.into_iter().map(SentBlock::Known).collect() })
            }
            (other, _) => panic!("{other:?}"),
        };
        self.responses.push((peer, answer.clone()));
        self.deliver(peer, &answer);
    }

    fn deliver(&mut self, peer: usize, message: &Message) {
        let from = self.names[peer];
        let effects = match message {
            Message::ReconcileAck(ack) => {
                let claimed = self.claimed.entry(from).or_default();
                *claimed = ack.height().unwrap().max(*claimed);
                self.reconcile.on_ack(from, ack)
            }
            Message::BlocksResponse(response) => self.reconcile.on_blocks(from, response.clone()),
            other => panic!("{other:?}"),
        };
        self.run(effects);
    }

    fn handle(&mut self, event: &Event) {
        match event {
            Event::Answers { peer, which, behavior } => self.answer(*peer, *which, behavior),
            Event::Duplicate { which } if !self.responses.is_empty() => {
                let (peer, message) = self.responses[which % self.responses.len()].clone();
                self.deliver(peer, &message);
            }
            Event::Duplicate { .. } => {}
            Event::Link { peer, up } => self.link(*peer, *up),
            Event::Timer { give_up: true } => {
                let effects = self.reconcile.on_timer(ReconcileTimer::GiveUp);
                self.run(effects);
            }
            Event::Timer { give_up: false } => self.time_out(),
            Event::Grows { peer, is_announced } => {
                let longest = self.heights.iter().max().copied().unwrap();
                self.heights[*peer] = (self.heights[*peer] + 1).min(longest.max(30) + 1).min(self.chain.len());
                if *is_announced {
                    let effects = self.reconcile.on_gap(Height(self.heights[*peer] as u64));
                    self.run(effects);
                }
            }
        }
    }

    fn time_out(&mut self) {
        if std::mem::take(&mut self.retry) {
            let effects = self.reconcile.on_timer(ReconcileTimer::Retry);
            self.run(effects);
        }
    }

    /// Repairs all links, and lets all peers answer correctly.
    fn heal(&mut self) {
        self.responses.clear();
        for peer in 0..self.names.len() {
            self.link(peer, false);
            self.link(peer, true);
            // A new link begins with a HELLO, which contains the height.
            let effects = self.reconcile.on_gap(Height(self.heights[peer] as u64));
            self.run(effects);
        }
        for _ in 0..60 {
            while let Some(peer) = (0..self.names.len()).find(|peer| !self.requests[*peer].is_empty()) {
                self.answer(peer, 0, &Behavior::Correct);
            }
            self.time_out();
        }
    }
}

/// Generates the height of the node, the heights of its peers, and the events.
fn scenario() -> impl Strategy<Value = (usize, Vec<usize>, Vec<Event>)> {
    (0..10usize, vec(0..30usize, 4), vec(event(4), 0..80))
}

proptest! {
    #[test]
    fn a_node_ends_with_the_longest_chain_after_any_faults((own, heights, events) in scenario()) {
        let mut world = World::new(own, heights);
        for event in &events {
            world.handle(event);
            prop_assert!(world.reconcile.standing() >= Standing::Zombie);
        }
        world.heal();
        let longest = world.heights.iter().copied().max().unwrap().max(own) as u64;
        prop_assert!(world.bank.height().0 >= longest, "{} of {longest}", world.bank.height());
        prop_assert_eq!(world.reconcile.standing(), Standing::Ready);
        prop_assert_eq!(world.bank.tip(), world.tips[usize::try_from(world.bank.height().0).unwrap()]);
    }

    #[test]
    fn without_faults_a_node_asks_each_peer_and_fetches_each_block_once(
        own in 0..10usize, heights in vec(0..30usize, 4),
    ) {
        let mut world = World::new(own, heights);
        let longest = world.heights.iter().copied().max().unwrap();
        let (mut requests, mut fetched) = (0, Vec::new());
        while let Some(peer) = (0..4).find(|peer| !world.requests[*peer].is_empty()) {
            match &world.requests[peer][0] {
                Message::ReconcileRequest(_) => requests += 1,
                Message::BlocksRequest(request) => fetched.push(request.from),
                other => panic!("{other:?}"),
            }
            world.answer(peer, 0, &Behavior::Correct);
        }
        prop_assert_eq!(world.bank.height().0, longest.max(own) as u64);
        prop_assert_eq!(world.reconcile.standing(), Standing::Ready);
        prop_assert!(fetched.windows(2).all(|pair| pair[0] < pair[1]), "{:?}", fetched);
        prop_assert!(requests >= 4);
    }
}
