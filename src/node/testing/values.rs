//! Short ways to make the values in messages. All of them belong to the bank of [`genesis`].

use std::sync::Arc;

use crate::ledger::{Action, Bank, Block, Genesis, Operation, Run};
use crate::paxos::Prepare;
use crate::types::{Amount, Ballot, CollectionNumber, Height, NodeId, Seq};

/// Returns the node with this name.
#[track_caller]
pub fn node(name: &str) -> NodeId {
    name.parse().expect("the name of a node")
}

/// Returns the ballot of a node in this round.
#[track_caller]
pub fn ballot(round: u64, name: &str) -> Ballot {
    Ballot { round, node: node(name) }
}

/// Returns the PREPARE of a proposer's first collection.
pub fn prepare(ballot: Ballot, height: u64) -> Prepare {
    Prepare { ballot, height: Height(height), collection: CollectionNumber(1) }
}

/// Returns the genesis of a bank with the nodes A, B and C. Each has an account of its own name with a balance of 100.
pub fn genesis() -> Genesis {
    Genesis::with_equal_openings(["A", "B", "C"].map(node), Amount::new(100)).expect("a valid genesis")
}

/// Returns the bank after [`genesis`] and these blocks.
#[track_caller]
pub fn bank(blocks: &[Arc<Block>]) -> Bank {
    let mut bank = Bank::new(&genesis());
    for block in blocks {
        bank.advance(bank.check(block).expect("a block that continues the chain"));
    }
    bank
}

/// Returns a transfer between two accounts.
#[track_caller]
pub fn transfer(id: u128, from: &str, to: &str, amount: u64) -> Operation {
    let from = from.parse().expect("the name of an account");
    let to = to.parse().expect("the name of an account");
    Operation { id: id.into(), action: Action::Transfer { from, to, amount: Amount::new(amount) } }
}

/// Returns the next block after `bank`, with these operations of one node.
#[track_caller]
pub fn block(bank: &Bank, origin: &str, operations: Vec<Operation>) -> Arc<Block> {
    let run = Run { origin: node(origin), first: Seq(bank.watermark(node(origin)).0 + 1), operations };
    Arc::new(
        Block::new(bank.height().next(), bank.tip(), bank.state(), vec![run]).expect("operations that fit a block"),
    )
}

/// Returns this number of blocks after [`genesis`], at most 100. In each of them B pays 1 to A.
pub fn chain(length: usize) -> Vec<Arc<Block>> {
    let mut blocks = Vec::new();
    for id in 1..=length as u128 {
        blocks.push(block(&bank(&blocks), "B", vec![transfer(id, "B", "A", 1)]));
    }
    blocks
}
