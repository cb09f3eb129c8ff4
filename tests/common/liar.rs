//! A limited site in the hands of a thief: it sends every kind of message with false content, and others to each voter.

use std::sync::Arc;

use paxos_banking::entropy::Entropy;
use paxos_banking::ledger::effect::Slot;
use paxos_banking::ledger::{
    AccountState, Action, AllowanceNotice, Backlog, Bank, Block, Change, DebtMark, Details, Election, EntryFault, Lack,
    LogOffer, Operation, Supply,
};
use paxos_banking::paxos::handshake::ROUND_MAX;
use paxos_banking::paxos::liaison::{Pull, Roster, Serial, Settle, Settled, ShopMessage};
use paxos_banking::paxos::message::{
    Accept, Accepted, BlocksRequest, BlocksResponse, Commit, EntryFailed, HELLO_VERSION, Hello, Idle, KnownOfYou,
    Message, Nack, NackKind, PROTOCOL_NEWEST, Prepare, Promise, ReconcileAck, ReconcileRequest, SentBlock,
};
use paxos_banking::types::{
    AccountId, Amount, Ballot, CollectionNumber, Epoch, Hash, Height, Incarnation, NodeId, Seq,
};

pub const EPOCH: Epoch = Epoch { number: 1_000, token: 1 };

pub struct Liar {
    pub site: NodeId,
    pub cluster: Hash,
    pub store: Incarnation,
    pub entropy: Entropy,
    pub settles: u64,
}

impl Liar {
    fn any<T>(&mut self, all: impl IntoIterator<Item = T>) -> T {
        let mut all: Vec<_> = all.into_iter().collect();
        all.swap_remove(self.entropy.below(all.len() as u64).try_into().unwrap())
    }

    fn any_account(&mut self, bank: &Bank) -> AccountId {
        self.any(bank.balances().iter().map(|(account, _)| *account))
    }

    /// Returns a HELLO with one claim that would stop a node which believes it.
    pub fn hello(&mut self, to: NodeId) -> Message {
        let nodes = ["A", "B", "C", "hq"].map(|voter| voter.parse().unwrap()).into_iter().chain([self.site]);
        let mut known =
            KnownOfYou { clocks: nodes.map(|node| (node, u64::MAX / 2)).collect(), ..KnownOfYou::default() };
        match self.entropy.below(5) {
            0 => known.incarnation = Some(Incarnation(7)),
            1 => known.epoch = Some(EPOCH),
            2 => known.height = Height(u64::MAX),
            3 => known.seq = Seq(u64::MAX),
            _ => known.promised = Some(Ballot { round: ROUND_MAX, node: to }),
        }
        Message::from(Hello {
            version: HELLO_VERSION,
            newest: PROTOCOL_NEWEST,
            cluster: self.cluster,
            node: self.site,
            to,
            incarnation: self.store,
            epoch: EPOCH,
            votes: true,
            height: Height(u64::MAX),
            client_address: None,
            known,
            members: Height(u64::MAX),
        })
    }

    /// Returns a block that fits the chain, and makes money or gives the thief the only vote.
    fn block(&mut self, bank: &Bank) -> Arc<Block> {
        let totals = [bank.total(), Amount::new(bank.total().units() + 1 + self.entropy.below(1_000))];
        let supply = Supply::new(1.into(), AccountId::of_node(self.site), totals);
        let change = self.any([Change::Supply(supply), Change::Voters(Election::new([self.site].into(), [].into()))]);
        Block::of_change(bank.height().next(), bank.tip(), bank.state(), change).unwrap().into()
    }

    /// Returns a message of each kind but REFUSED, which only ends the connection.
    pub fn messages(&mut self, to: NodeId, bank: &Bank) -> Vec<Message> {
        let (block, ballot) = (self.block(bank), Ballot { round: ROUND_MAX, node: self.site });
        let (height, hash, theirs) = (block.height(), block.hash(), Ballot { round: self.entropy.below(9), node: to });
        let prepare = Prepare { ballot, height, collection: CollectionNumber::UNASKED.next() };
        let kind = self.any([NackKind::Invalid, NackKind::Ahead, NackKind::Outbid { open: true }]);
        vec![
            self.hello(to),
            prepare.into(),
            self.promise(Prepare { ballot: theirs, height, collection: CollectionNumber::UNASKED }, bank),
            Accept { ballot, block: block.clone() }.into(),
            Accepted { ballot: theirs, height, hash }.into(),
            Commit { height, hash, block: Some(block.clone()) }.into(),
            Nack { ballot: theirs, asked: height, kind, promised: Some(ballot), height, state: hash }.into(),
            Idle { ballot, height }.into(),
            EntryFailed { seq: Seq(u64::MAX), fault: EntryFault::Overdraft }.into(),
            ReconcileRequest {}.into(),
            ReconcileAck { held: vec![(Height(0), bank.height())], tip: hash }.into(),
            BlocksRequest { from: height, to: Height(u64::MAX) }.into(),
            BlocksResponse { blocks: vec![SentBlock::Known(block)] }.into(),
        ]
    }

    /// Returns a message of each kind between shops and voters.
    pub fn shop_messages(&mut self, bank: &Bank) -> Vec<ShopMessage> {
        self.settles += 1;
        let (number, from) = (Serial { epoch: EPOCH, count: self.settles }, self.any_account(bank));
        let to = from.whole().at(self.site).unwrap();
        let awaits_move = self.entropy.below(2) == 0;
        let lack = Lack { to, from, has: Amount::ZERO, lacks: Amount::new(u64::MAX), id: 1.into(), awaits_move };
        let backlogs = bank
            .nodes()
            .map(|node| (node, Backlog { store_since: Height(u64::MAX), last_seq: Seq(u64::MAX) }))
            .collect();
        vec![
            ShopMessage::Pull(Pull { by: self.any(bank.nodes()), giver: from.home(), lacks: vec![lack] }),
            ShopMessage::Settle(Settle { number, only: self.any([None, Some(bank.nodes().collect())]) }),
            ShopMessage::Settled(Settled { number, height: Height(u64::MAX), not_heard: None }),
            ShopMessage::RosterRequest { has: Some(number) },
            ShopMessage::Routine {},
            ShopMessage::Roster(Roster { version: number, since: 0, has_majority: false, sites: [].into() }),
            ShopMessage::Allowance(AllowanceNotice {
                is_held: true,
                last_seq: Seq(0),
                daily_percent: u8::MAX,
                backlogs,
                limited: [].into(),
            }),
        ]
    }

    /// Answers a PREPARE with a vote that was never cast, and a new log.
    pub fn promise(&mut self, Prepare { ballot, height, collection }: Prepare, bank: &Bank) -> Message {
        let next = bank.watermark(self.site).next();
        let first = self.any([next, next, next, next, Seq(next.0 - 1), Seq(u64::MAX - 9)]);
        let mut log = LogOffer { first, truncated: self.any([true, false]), ..LogOffer::default() };
        for index in 0..self.entropy.below(4) {
            let (action, details) = self.entry(bank);
            log.extras.push(log.operations.len(), 1, self.any([1, 2, 3, 4, 5, u64::MAX]));
            log.extras.put(first.plus(index), details);
            log.operations.push(Operation { id: self.any([1, 2, u128::MAX]).into(), action });
        }
        let accepted = Some(Slot { ballot: Ballot { round: ROUND_MAX, ..ballot }, block: self.block(bank) });
        Promise { ballot, height, collection, accepted, log }.into()
    }

    fn entry(&mut self, bank: &Bank) -> (Action, Details) {
        let (from, to) = (self.any_account(bank).whole().at(self.site).unwrap(), self.any_account(bank));
        let (amount, mut details) = (Amount::new(self.any([0, 1, 10, 20, 30, u64::MAX])), Details::default());
        match self.entropy.below(16) {
            0 => details.until_ms = Some(self.any([1, 1 << 42, u64::MAX])),
            1 => details.from_hold = Some(1.into()),
            2 => details.debt = Some(self.any([DebtMark::Advance, DebtMark::Repayment])),
            3 => details.together = self.any([2, 3]),
            4 => details.replaces = Some(to.whole().into()),
            5 => details.refund_of = Some(1.into()),
            6 => details.successor = Some(AccountId::of_node(self.site).into()),
            7 => (details.paid_to, details.until_ms) = (Some(to.into()), Some(1 << 42)),
            _ => {}
        }
        let action = match self.entropy.below(10) {
            _ if bank.balance(from).is_none() => Action::Open { account: from },
            _ if details.until_ms.is_some() && from != to => Action::Hold { from, to, amount },
            _ if details.successor.is_some() => Action::Set { account: from, state: AccountState::Frozen },
            0 => Action::Set { account: from, state: self.any([AccountState::Frozen, AccountState::Closed]) },
            1 => Action::Transfer { from: to, to: from, amount },
            2..5 => Action::Transfer { from, to, amount },
            _ => Action::Transfer { from, to: AccountId::of_node(self.site), amount },
        };
        (action, details)
    }
}

/// Returns the money that a site has moved between different accounts in a block.
pub fn moved_by(site: NodeId, block: &Block) -> u64 {
    let moved = |operation: &Operation| match operation.action {
        Action::Transfer { from, to, amount } if from.whole() != to.whole() => amount.units(),
        _ => 0,
    };
    block.run_of(site).map_or(0, |run| run.operations.iter().map(moved).sum())
}
