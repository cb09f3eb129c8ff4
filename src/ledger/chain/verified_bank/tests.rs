use super::*;
use crate::ledger::{Action, Change, Operation, Run, Supply};

fn card(number: u64) -> AccountId {
    format!("card-{number}@A").parse().unwrap()
}

/// Returns a bank with this number of cards, each with 100.
fn bank(cards: u64) -> VerifiedBank {
    let node = card(0).home();
    let accounts = (0..cards).map(card).chain([AccountId::of_node(node)]);
    VerifiedBank::new(&Genesis::new([node], accounts.map(|account| (account, Amount::new(100)))).unwrap())
}

fn block(verified: &VerifiedBank, action: Action) -> Block {
    let bank = verified.bank();
    let origin = card(0).home();
    let run =
        Run { origin, first: bank.watermark(origin).next(), operations: vec![Operation { id: 1.into(), action }] };
    Block::new(bank.height().next(), bank.tip(), bank.state(), vec![run]).unwrap()
}

fn payment(from: u64, to: u64) -> Action {
    Action::Transfer { from: card(from), to: card(to), amount: Amount::new(1) }
}

/// Applies the block of `action` with a bug that sets the balance of a card.
fn apply_with_bug(verified: &mut VerifiedBank, action: Action, wrong_card: u64, balance: u64) {
    let delta = verified.bank.check(&block(verified, action)).unwrap();
    verified.apply_with(delta, |bank, delta| {
        bank.advance(delta);
        bank.plant_balance(card(wrong_card), Amount::new(balance));
    });
}

#[test]
fn r12_money_that_a_block_makes_or_destroys_is_found_at_that_block() {
    let opening = Action::Open { account: card(5_000) };
    let bugs = [(payment(1, 2), 1, 100), (payment(1, 2), 2, 100), (payment(1, 2), 2, u64::MAX), (opening, 5_000, 1)];
    for (action, wrong_card, balance) in bugs {
        let mut verified = bank(1_000);
        verified.advance(&block(&verified, payment(3, 4))).unwrap();
        apply_with_bug(&mut verified, action, wrong_card, balance);
        assert_eq!(verified.check_sums(), Err(ReplayError::NotConserved), "card {wrong_card} with {balance}");
        assert!(verified.visited < 1_100, "no sum of all balances was needed");
    }
}

#[test]
fn r12_a_change_of_a_balance_that_no_block_names_is_found_at_the_end_and_in_a_chain_that_goes_on() {
    let mut verified = bank(100);
    apply_with_bug(&mut verified, payment(1, 2), 50, 101);
    assert_eq!(verified.clone().check_all_balances(), Err(ReplayError::NotConserved));
    assert!((0..25).any(|_| verified.advance(&block(&verified, payment(1, 2))).is_err()));
}

#[test]
fn new_money_and_new_units_add_up() {
    let mut verified = bank(1_000);
    let total = verified.bank().total();
    let supply = Supply::new(1.into(), card(7), [total, total.checked_add(Amount::new(5)).unwrap()]);
    for change in [Change::Level(7), Change::Unit("EUR:2".parse().unwrap()), Change::Supply(supply)] {
        let bank = verified.bank();
        let block = Block::of_change(bank.height().next(), bank.tip(), bank.state(), change).unwrap();
        assert_eq!(verified.advance(&block), Ok(()));
    }
    assert_eq!((verified.check_all_balances(), verified.bank().total()), (Ok(()), supply.after));
}

#[test]
fn ten_times_the_accounts_and_blocks_visit_ten_times_the_balances() {
    let visited = |size: u64| {
        let mut verified = bank(size);
        for number in 1..size {
            verified.advance(&block(&verified, payment(number, number - 1))).unwrap();
        }
        verified.check_all_balances().unwrap();
        verified.visited
    };
    let young = visited(200);
    let old = visited(2_000);
    assert!(old <= 12 * young, "{old} balances against {young}");
}
