use std::assert_matches;

use super::*;
use crate::ledger::entries::entry::{Operation, Run};

fn bank() -> Bank {
    let nodes = ["A", "B", "C"].map(|name| name.parse().unwrap());
    Bank::new(&Genesis::with_equal_openings(nodes, Amount::new(100)).unwrap())
}

fn operation(from: &str, to: &str, amount: u64) -> Operation {
    let action = Action::Transfer { from: from.parse().unwrap(), to: to.parse().unwrap(), amount: Amount::new(amount) };
    Operation { id: 1.into(), action }
}

fn run(origin: &str, first: u64, operations: Vec<Operation>) -> Run {
    Run { origin: origin.parse().unwrap(), first: Seq(first), operations }
}

fn check(runs: Vec<Run>) -> Result<Delta, BlockFault> {
    let bank = bank();
    bank.check(&Block::new(Height(1), bank.tip(), bank.state(), runs).unwrap())
}

#[test]
fn r12_a_block_moves_money_and_makes_none() {
    let mut bank = bank();
    let delta = check(vec![run("A", 1, vec![operation("A", "B", 100)]), run("B", 1, vec![operation("B", "C", 150)])]);
    bank.advance(delta.unwrap());
    let balances: Vec<_> = bank.balances().values().map(|amount| amount.units()).collect();
    assert_eq!(balances, [0, 50, 250]);
    assert_eq!(bank.watermark("A".parse().unwrap()), Seq(1));
}

#[test]
fn r5_every_fault_of_an_entry_is_found_and_named() {
    let fault = |run: Run| match check(vec![run]) {
        Err(BlockFault::Entry { fault, .. }) => fault,
        other => panic!("{other:?}"),
    };
    assert_eq!(fault(run("A", 1, vec![operation("A", "B", 101)])), EntryFault::Overdraft);
    assert_eq!(fault(run("A", 1, vec![operation("B", "A", 1)])), EntryFault::NotHome);
    assert_eq!(fault(run("A", 1, vec![operation("A", "x@B", 1)])), EntryFault::UnknownAccount);
    assert_eq!(fault(run("A", 1, vec![operation("A", "A", 1)])), EntryFault::Nothing);
    let open = Operation { id: 1.into(), action: Action::Open { account: "A".parse().unwrap() } };
    assert_eq!(fault(run("A", 1, vec![open])), EntryFault::AlreadyOpen);
}

#[test]
fn r5_a_run_starts_at_the_watermark_and_a_block_at_the_tip() {
    let some = || vec![operation("A", "B", 1)];
    assert_matches!(check(vec![run("A", 2, some())]), Err(BlockFault::Gap { next: Seq(1), .. }));
    assert_matches!(check(vec![run("Z", 1, some())]), Err(BlockFault::UnknownOrigin { .. }));
    let bank = bank();
    let runs = || vec![run("A", 1, some())];
    let block = Block::new(Height(2), bank.tip(), bank.state(), runs()).unwrap();
    assert_matches!(bank.check(&block), Err(BlockFault::Height { .. }));
    let block = Block::new(Height(1), Hash::ZERO, bank.state(), runs()).unwrap();
    assert_matches!(bank.check(&block), Err(BlockFault::Parent { .. }));
    let block = Block::new(Height(1), bank.tip(), Hash::ZERO, runs()).unwrap();
    assert_matches!(bank.check(&block), Err(BlockFault::State { .. }));
}

#[test]
fn an_account_opened_in_a_block_can_be_used_in_the_same_block() {
    let account: AccountId = "new@A".parse().unwrap();
    let open = Operation { id: 1.into(), action: Action::Open { account } };
    let mut bank = bank();
    bank.advance(check(vec![run("A", 1, vec![open, operation("A", "new@A", 40)])]).unwrap());
    assert_eq!(bank.balance(account), Some(Amount::new(40)));
}
