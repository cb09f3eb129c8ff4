use std::assert_matches;

use super::super::tests::{answer, node, start, ticket};
use super::*;
use crate::ledger::node::home::{Home, HomeLimits, HomeStart};
use crate::ledger::requests::past::{Described, Paid, Past};
use crate::ledger::{
    Action, Answer, Bank, Block, Change, Extras, Genesis, LEVEL_WITH_EXTRAS, Memory, Opening, Operation, Removal, Run,
    Wait,
};
use crate::types::{Height, Incarnation, Seq};
use std::sync::Arc;

fn account(text: &str) -> AccountId {
    text.parse().unwrap()
}

/// Returns a home where the account x has this amount.
fn home_with(amount: u64) -> Home {
    let opening = [(account("x@A"), Amount::new(amount)), (account("x@B"), Amount::ZERO)];
    let genesis = Genesis::new(["A", "B", "C"].map(node), opening).unwrap().in_unit("kWh:0".parse().unwrap());
    let start = HomeStart { bank: Bank::new(&genesis), ..start() };
    let (mut home, _) = Home::new(node("A"), 2, HomeLimits::default(), start).unwrap();
    home.set_ready();
    home
}

/// Returns a payment out of that account, after a collection that reached all homes.
fn pay(id: u128, amount: u64, details: Details) -> Described {
    let (from, to, amount) = (account("x@A"), account("x@B"), Amount::new(amount));
    let past = Past::default();
    let request = Request { id: id.into(), from, to, amount, wait: Wait::Local };
    Described { request, until: Deadline::NEVER, details, past }
}

fn together(home: &mut Home, payments: &[Described]) -> Option<Answer> {
    let mut payments = payments.to_vec();
    payments[0].details.together = u32::try_from(payments.len()).unwrap();
    answer(&home.submit_described((0..).map(ticket).zip(&payments)))
}

#[test]
fn l4_nothing_ends_in_the_first_minute_after_a_start() {
    let mut home = home_with(30);
    let spendable_at = |home: &mut Home, steady: u64, wall: u64| {
        home.set_now(Deadline(steady));
        home.keep_time(wall);
        drop(home.pass_deadlines());
        home.spendable(account("x@A")).unwrap().units()
    };
    assert_eq!(spendable_at(&mut home, 5_000, 1_000_000), 30);
    drop(home.submit_described([(ticket(0), &pay(7, 10, Details::default().held_until(1_010_000)))]));
    assert_eq!(spendable_at(&mut home, 20_000, 1_015_000), 20, "the clock may be corrected yet");
    assert_eq!(home.next_deadline(), Some(Deadline(65_000)));
    assert_eq!(spendable_at(&mut home, 65_000, 1_060_000), 30);
    assert_eq!(home.next_deadline(), None);
}

#[test]
fn s12_holds_count_for_the_total_and_come_in_pages() {
    let mut home = home_with(30);
    for id in [9, 7, 8] {
        drop(home.submit_described([(ticket(0), &pay(id, 4, Details::default().held_until(1_010_000)))]));
    }
    let balance = home.whole_balance(account("x@A"));
    assert_eq!([balance.total, balance.held, balance.can_spend()].map(Amount::units), [30, 12, 18]);
    let hold = |id: u128| -> HoldId { (account("x@A"), id.into()) };
    for about in ["x@A", "x@B"] {
        let page = |after| home.holds_after(account(about), after, 2).into_iter().map(|(id, _)| id).collect::<Vec<_>>();
        assert_eq!((page(None), page(Some(hold(8)))), (vec![hold(7), hold(8)], vec![hold(9)]), "{about}");
    }
}

#[test]
fn a_group_is_pending_while_a_request_with_one_of_its_ids_is_pending() {
    let mut home = home_with(30);
    drop(home.submit([(ticket(0), pay(7, 31, Details::default()).request)]));
    assert_eq!(home.parked_len(), 1);
    assert_eq!(
        (together(&mut home, &[pay(7, 31, Details::default()), pay(8, 1, Details::default())]), home.log().len()),
        (Some(Answer::Pending), 0)
    );
}

#[test]
fn a_low_format_level_allows_no_hold_no_group_and_no_frozen_account() {
    let mut home = super::super::tests::home();
    let bank = home.bank();
    let level = Block::of_change(Height(1), bank.tip(), bank.state(), Change::Level(LEVEL_WITH_EXTRAS)).unwrap();
    drop(home.apply(&Arc::new(level)));
    let mut hold = pay(7, 1, Details::default().held_until(1_000_000));
    (hold.request.from, hold.request.to) = (account("A"), account("B"));
    assert_eq!(answer(&home.submit_described([(ticket(0), &hold)])), Some(Answer::NotReady));
    let plain = Described { details: Details::default(), ..hold };
    let other = Described { request: Request { id: 9.into(), ..plain.request }, ..plain.clone() };
    assert_eq!(together(&mut home, &[plain, other]), Some(Answer::NotReady));
    let set = home.set(ticket(0), (8.into(), account("A"), AccountState::Frozen), Wait::Local);
    assert_eq!((answer(&set), home.log().len()), (Some(Answer::NotReady), 0));
}

#[test]
fn r15_refunds_that_are_made_together_are_never_more_than_the_payment() {
    let mut home = home_with(100);
    let refund = |id, amount| {
        let mut refund = pay(id, amount, Details { refund_of: Some(5.into()), ..Details::default() });
        let (by, amount) = (account("x@B"), Amount::new(30));
        refund.past.paid = Some(Paid { by, amount, refunded: Amount::ZERO, by_this: false, pack_mark: None });
        refund
    };
    let too_much = together(&mut home, &[refund(7, 20), refund(8, 11)]);
    assert_matches!(too_much, Some(Answer::Refused(_)));
    let all = together(&mut home, &[refund(9, 20), refund(10, 10)]);
    assert_matches!(all, Some(Answer::Approved(_)));
}

#[test]
fn r10_the_id_of_a_payment_charges_no_hold() {
    let mut home = home_with(30);
    let mut ask = |payment: Described| answer(&home.submit_described([(ticket(0), &payment)]));
    ask(pay(6, 1, Details::new("", "a payment with details", None).unwrap()));
    ask(pay(7, 4, Details::default()));
    ask(pay(8, 10, Details::default().held_until(1_000_000)));
    assert_eq!(ask(pay(7, 4, Details::default().out_of(8.into()))), Some(Answer::Conflict));
    for _ in 0..2 {
        let charged = ask(pay(9, 4, Details::default().out_of(8.into())));
        assert_matches!(charged, Some(Answer::Approved(_)));
    }
    assert_eq!(home.spendable(account("x@A")), Some(Amount::new(21)));
}

#[test]
fn l4_holds_that_expire_together_end_a_thousand_at_a_time() {
    let mut home = home_with(2_000);
    home.keep_time(1_000_000);
    let holds: Vec<_> = (1..=1_500).map(|id| pay(id, 1, Details::default().held_until(1_500_000))).collect();
    drop(home.submit_described((0..).map(ticket).zip(&holds)));
    home.set_now(Deadline(1_000_000));
    home.keep_time(2_000_000);
    for ended in [1_000, 1_500] {
        assert_eq!(home.next_deadline(), Some(Deadline(1_000_000)), "the rest is due now");
        drop(home.pass_deadlines());
        assert_eq!(home.log().len(), 1_500 + ended);
    }
    assert_eq!((home.next_deadline(), home.spendable(account("x@A"))), (None, Some(Amount::new(2_000))));
    // The entries that ended these holds have no id that a client could ask for.
    let mut memory = Memory::new(16);
    let over = home.log().last().unwrap();
    memory.settled(home.bank().balances(), (over, None), Seq(1));
    assert_eq!(memory.len(), 0);
}

/// Applies a block with the first entries of the home's log, and with an opening at B, if one is given.
fn settle(home: &mut Home, count: usize, opened_at_b: Option<&str>) {
    let (bank, b) = (home.bank(), node("B"));
    let own = Run { origin: node("A"), first: home.log_first(), operations: home.log().take(count).copied().collect() };
    let open = |name: &str| Operation { id: 1.into(), action: Action::Open { account: account(name) } };
    let of_b =
        Run { origin: b, first: bank.watermark(b).next(), operations: opened_at_b.map(open).into_iter().collect() };
    let runs = [own, of_b].into_iter().filter(|run| !run.operations.is_empty()).collect();
    let block = Block::new(bank.height().next(), bank.tip(), bank.state(), runs).unwrap();
    drop(home.apply(&Arc::new(block)));
}

fn restarted(home: &Home) -> Home {
    let start = HomeStart { bank: home.bank().clone(), log: home.log().copied().collect(), ..start() };
    let (home, _) = Home::new(node("A"), 2, HomeLimits::default(), start).unwrap();
    let mut home = home.with_extras(Extras::default()).of_store(Incarnation(1), true);
    home.set_ready();
    home
}

#[test]
fn l8_opening_a_remote_part_keeps_the_state_that_the_heir_gave_its_account() {
    let (alice, remote_part) = (account("alice@C"), account("alice..C@A"));
    let set = |home: &mut Home, id: u128, state| {
        let response = answer(&home.set(ticket(0), (id.into(), alice, state), Wait::Local));
        assert_matches!(response, Some(Answer::Approved(_)));
    };
    // Tries all combinations of steps after which the node restarts.
    for (steps_with_restart, state) in
        (0..16).flat_map(|steps| [AccountState::Open, AccountState::Frozen].map(|state| (steps, state)))
    {
        let opening = [(alice, Amount::new(80)), (account("x@B"), Amount::ZERO)];
        let genesis = Genesis::new(["A", "B", "C"].map(node), opening).unwrap().in_unit("kWh:0".parse().unwrap());
        let mut home = restarted(
            &Home::new(node("A"), 2, HomeLimits::default(), HomeStart { bank: Bank::new(&genesis), ..start() })
                .unwrap()
                .0,
        );
        let removal = Change::Remove(Removal::new(node("C"), node("A"), 7.into(), [].into()));
        let removal = Block::of_change(Height(1), home.bank().tip(), home.bank().state(), removal).unwrap();
        drop(home.apply(&Arc::new(removal)));
        home = restarted(&home);
        let before = if state.is_open() { AccountState::Frozen } else { AccountState::Open };
        set(&mut home, 10, before);
        settle(&mut home, 1, None);
        for step in 0..4 {
            match step {
                0 => drop(home.open(ticket(0), Opening { id: 11.into(), account: remote_part, wait: Wait::Local })),
                1 => set(&mut home, 12, state),
                2 => settle(&mut home, 1, None),
                _ => settle(&mut home, 0, Some("alice..C@B")),
            }
            if steps_with_restart & (1 << step) > 0 {
                home = restarted(&home);
            }
        }
        assert_eq!((home.log().len(), home.state_of(alice)), (1, state));
        for (id, from) in [(13, alice), (14, remote_part)] {
            let payment =
                Request { id: id.into(), from, to: account("x@B"), amount: Amount::new(30), wait: Wait::Local };
            let response = answer(&home.submit([(ticket(0), payment)]));
            let is_paid = matches!(response, Some(Answer::Approved(_)));
            assert_eq!(is_paid, state.is_open(), "{from}, restarts {steps_with_restart:b}: {response:?}");
        }
    }
}
