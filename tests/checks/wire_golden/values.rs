//! The values of the examples: small banks with valid chains.

use std::sync::Arc;

use paxos_banking::ledger::{
    Action, Addition, Bank, Block, Change, DebtMark, Details, Extras, Genesis, Held, HoldId, Operation, Removal,
    Replacement, Run, Supply,
};
use paxos_banking::types::{
    AccountId, Amount, Ballot, Epoch, FurtherUnit, Height, Incarnation, NodeId, Seq, TransferId,
};

pub fn node(name: &str) -> NodeId {
    name.parse().unwrap()
}

pub fn account(name: &str) -> AccountId {
    name.parse().unwrap()
}

/// Returns the id that ends with this letter.
pub fn id(last: char) -> TransferId {
    format!("01ARZ3NDEKTSV4RRFFQ69G5FA{last}").parse().unwrap()
}

pub fn transfer(last: char, from: &str, to: &str, amount: u64) -> Operation {
    let action = Action::Transfer { from: account(from), to: account(to), amount: Amount::new(amount) };
    Operation { id: id(last), action }
}

pub fn opening(last: char, name: &str) -> Operation {
    Operation { id: id(last), action: Action::Open { account: account(name) } }
}

pub fn hold(last: char, from: &str, to: &str, amount: u64) -> Operation {
    let action = Action::Hold { from: account(from), to: account(to), amount: Amount::new(amount) };
    Operation { id: id(last), action }
}

/// Returns the reserved amount of the example's [`hold`].
pub fn held() -> (HoldId, Held) {
    (
        (account("A"), id('V')),
        Held { to: account("B"), amount: Amount::new(60), until_ms: 1_735_776_000_000, note: Some("room 7".into()) },
    )
}

pub fn genesis() -> Genesis {
    Genesis::with_equal_openings(["A", "B", "C"].map(node), Amount::new(100)).unwrap()
}

pub fn block_1() -> Block {
    let run = |origin: &str, operations| Run { origin: node(origin), first: Seq(1), operations };
    let a = run("A", vec![transfer('V', "A", "B", 60)]);
    let b = run("B", vec![opening('W', "bob@B"), transfer('X', "B", "bob@B", 30)]);
    Block::new(Height(1), genesis().id(), genesis().state_hash(), vec![a, b]).unwrap()
}

/// Returns the bank after block 1.
pub fn bank_1() -> Bank {
    let mut bank = Bank::new(&genesis());
    bank.advance(bank.check(&block_1()).unwrap());
    bank
}

pub fn block_2() -> Arc<Block> {
    let bank = bank_1();
    let run = Run { origin: node("C"), first: Seq(1), operations: vec![transfer('Y', "C", "A", 10)] };
    let block = Block::new(Height(2), bank.tip(), bank.state(), vec![run]).unwrap();
    bank.check(&block).unwrap();
    Arc::new(block)
}

pub fn ballot() -> Ballot {
    Ballot { round: 3, node: node("B") }
}

pub fn epoch() -> Epoch {
    Epoch { number: 3, token: 70_000 }
}

/// Returns the metadata of the first entry of A.
pub fn extras() -> Extras {
    let mut extras = Extras::default();
    extras.push(0, 1, 1_735_689_600_000);
    extras.put(Seq(1), Details::new("R-1042", "thank you", Some(id('T'))).unwrap());
    extras
}

/// Returns block 1 of a second bank, which raises the format level.
pub fn raise() -> Block {
    let genesis = genesis();
    Block::of_change(Height(1), genesis.id(), genesis.state_hash(), Change::Level(2)).unwrap()
}

/// Returns block 2 of the second bank, which gives C a new store.
pub fn replace() -> Block {
    let bank = bank_after_raise();
    let known = [(node("A"), Incarnation(5)), (node("C"), Incarnation(7))].into();
    let replacement = Replacement::new(node("C"), Incarnation(300), id('Z'), known);
    Block::of_change(Height(2), bank.tip(), bank.state(), Change::Replace(replacement)).unwrap()
}

/// Returns block 3 of the second bank, which adds D.
pub fn add() -> Block {
    let (bank, known) = (bank_after_replace(), [(node("A"), Incarnation(5))].into());
    let addition = Addition::new(node("D"), Incarnation(9), known);
    Block::of_change(Height(3), bank.tip(), bank.state(), Change::Add(addition)).unwrap()
}

/// Returns the second bank after block 3.
pub fn bank_after_add() -> Bank {
    let mut bank = bank_after_replace();
    bank.advance(bank.check(&add()).unwrap());
    bank
}

/// Returns block 4 of the second bank, which removes C. B takes over its customers.
pub fn remove() -> Block {
    let bank = bank_after_add();
    let removal = Removal::new(node("C"), node("B"), id('Z'), [(node("B"), Incarnation(6))].into());
    Block::of_change(Height(4), bank.tip(), bank.state(), Change::Remove(removal)).unwrap()
}

/// Returns the second bank after block 4.
pub fn bank_after_remove() -> Bank {
    let mut bank = bank_after_add();
    bank.advance(bank.check(&remove()).unwrap());
    bank
}

/// Returns the second bank after block 1.
pub fn bank_after_raise() -> Bank {
    let mut bank = Bank::new(&genesis());
    bank.advance(bank.check(&raise()).unwrap());
    bank
}

/// Returns the second bank after block 2.
pub fn bank_after_replace() -> Bank {
    let mut bank = bank_after_raise();
    bank.advance(bank.check(&replace()).unwrap());
    bank
}

/// Returns the genesis of a third bank, whose unit is the euro.
pub fn in_euros() -> Genesis {
    genesis().in_unit("EUR:2".parse().unwrap())
}

/// Returns block 1 of the third bank, in which A holds money for B.
pub fn holding() -> Block {
    let (genesis, mut extras) = (in_euros(), Extras::default());
    extras.push(0, 1, 1_735_689_600_000);
    extras.put(Seq(1), Details::new("", "room 7", None).unwrap().held_until(held().1.until_ms));
    let run = Run { origin: node("A"), first: Seq(1), operations: vec![hold('V', "A", "B", 60)] };
    Block::with_extras(Height(1), genesis.id(), genesis.state_hash(), vec![run], vec![extras]).unwrap()
}

/// Returns the third bank after block 1.
pub fn bank_with_hold() -> Bank {
    let mut bank = Bank::new(&in_euros());
    bank.advance(bank.check(&holding()).unwrap());
    bank
}

/// Returns block 2 of the third bank, which creates money on the account of A.
pub fn supply() -> Block {
    let bank = bank_with_hold();
    let supply = Supply::new(id('Z'), account("A"), [bank.total(), Amount::new(1_000)]);
    Block::of_change(Height(2), bank.tip(), bank.state(), Change::Supply(supply)).unwrap()
}

/// Returns a fourth bank after block 1, which raises the format level to 3.
fn bank_at_level_3() -> Bank {
    let (genesis, mut bank) = (genesis(), Bank::new(&genesis()));
    let raise = Block::of_change(Height(1), genesis.id(), genesis.state_hash(), Change::Level(3)).unwrap();
    bank.advance(bank.check(&raise).unwrap());
    bank
}

/// Returns block 2 of the fourth bank, which sets its unit to the euro.
pub fn unit() -> Block {
    let bank = bank_at_level_3();
    Block::of_change(Height(2), bank.tip(), bank.state(), Change::Unit("EUR:2".parse().unwrap())).unwrap()
}

/// Returns the fourth bank after block 2.
pub fn bank_with_unit() -> Bank {
    let mut bank = bank_at_level_3();
    bank.advance(bank.check(&unit()).unwrap());
    bank
}

/// Returns the further unit of the accounts `pts-*`.
pub fn points() -> FurtherUnit {
    FurtherUnit::new("pts".parse().unwrap(), "PTS:0".parse().unwrap())
}

/// Returns the genesis of a fifth bank, which has euros and points.
pub fn with_points() -> Genesis {
    let (euros, units) = (in_euros(), in_euros().units().clone().with([points()]).unwrap());
    Genesis::with_units(euros.nodes().clone(), euros.opening().clone(), &units).unwrap()
}

/// Returns block 1 of the fifth bank, which adds seats.
pub fn seats() -> Block {
    let (genesis, seats) = (with_points(), FurtherUnit::new("seat".parse().unwrap(), "seats:0".parse().unwrap()));
    Block::of_change(Height(1), genesis.id(), genesis.state_hash(), Change::FurtherUnit(seats)).unwrap()
}

/// Returns the fifth bank after block 1.
pub fn bank_with_seats() -> Bank {
    let mut bank = Bank::new(&with_points());
    bank.advance(bank.check(&seats()).unwrap());
    bank
}

/// Returns a sixth bank after block 1, which raises the format level to 5.
fn bank_at_level_5() -> Bank {
    let (genesis, mut bank) = (genesis(), Bank::new(&genesis()));
    let raise = Block::of_change(Height(1), genesis.id(), genesis.state_hash(), Change::Level(5)).unwrap();
    bank.advance(bank.check(&raise).unwrap());
    bank
}

/// Returns block 2 of the sixth bank, in which B advances 7 to the share of A, and gets 2 back.
pub fn advancing() -> Block {
    let (bank, mut extras) = (bank_at_level_5(), Extras::default());
    for (seq, mark) in [(2, DebtMark::Advance), (3, DebtMark::Repayment)] {
        let mut details = Details::default();
        details.debt = Some(mark);
        extras.put(Seq(seq), details);
    }
    let operations = vec![opening('V', "A..A@B"), transfer('W', "B", "A..A@B", 7), transfer('X', "A..A@B", "B", 2)];
    let run = Run { origin: node("B"), first: Seq(1), operations };
    Block::with_extras(Height(2), bank.tip(), bank.state(), vec![run], vec![extras]).unwrap()
}

/// Returns the sixth bank after block 2.
pub fn bank_with_debt() -> Bank {
    let mut bank = bank_at_level_5();
    bank.advance(bank.check(&advancing()).unwrap());
    bank
}

/// Returns another block 2 of the second bank, whose payment has a time and details.
pub fn described() -> Block {
    let bank = bank_after_raise();
    let run = Run { origin: node("A"), first: Seq(1), operations: vec![transfer('V', "A", "B", 60)] };
    let block = Block::with_extras(Height(2), bank.tip(), bank.state(), vec![run], vec![extras()]).unwrap();
    bank.check(&block).unwrap();
    block
}
