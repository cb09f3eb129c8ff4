use std::assert_matches;
use std::sync::Arc;

use super::*;
use crate::ledger::node::effect::{Effect, Record};
use crate::ledger::node::home::tests::{answer, node, start, ticket, traces};
use crate::ledger::node::home::{Home, HomeAction, HomeLimits, HomeStart};
use crate::ledger::requests::deadline::Deadline;
use crate::ledger::requests::past::{Described, Paid, Past};
use crate::ledger::{Action, Bank, Block, Extras, Genesis, Memory, Operation, RefusedRequest, Run, SettledAt, Wait};
use crate::types::{Incarnation, Seq, TransferId};

fn account(text: &str) -> AccountId {
    text.parse().unwrap()
}

fn genesis() -> Genesis {
    let opening = ["x@A", "y@A", "x@B"].map(|name| (account(name), Amount::new(100)));
    Genesis::new(["A", "B", "C"].map(node), opening).unwrap().in_unit("kWh:0".parse().unwrap())
}

fn home() -> Home {
    let start = HomeStart { bank: Bank::new(&genesis()), ..start() };
    let (mut home, _) = Home::new(node("A"), 2, HomeLimits::default(), start).unwrap();
    home.set_ready();
    home
}

/// Returns a payment from `x@A` to `x@B`.
fn pay(id: u128, amount: u64, details: Details) -> Described {
    let (from, to, amount) = (account("x@A"), account("x@B"), Amount::new(amount));
    let request = Request { id: id.into(), from, to, amount, wait: Wait::Local };
    let past = Past::default();
    Described { request, until: Deadline::NEVER, details, past }
}

fn ask(home: &mut Home, payment: &Described) -> Option<Answer> {
    answer(&home.submit_described([(ticket(0), payment)]))
}

fn ask_together(home: &mut Home, mut payments: Vec<Described>) -> Vec<Effect<HomeAction>> {
    payments[0].details.together = u32::try_from(payments.len()).unwrap();
    home.submit_described((0..).map(ticket).zip(&payments))
}

fn out_of(hold: u128) -> Details {
    Details::default().out_of(hold.into())
}

/// Settles the log of the home, and returns the block.
fn settle(home: &mut Home) -> Arc<Block> {
    let (bank, offer) = (home.bank(), home.offer());
    let run = Run { origin: node("A"), first: offer.first, operations: offer.operations };
    let block = Block::with_extras(bank.height().next(), bank.tip(), bank.state(), vec![run], vec![offer.extras]);
    let block = Arc::new(block.unwrap());
    drop(home.apply(&block));
    block
}

/// Returns the home after three kinds of restarts: with an unsettled log, with all entries in the chain, and with a new
/// store that gets the chain from other nodes.
fn restarted(log: &[Operation], extras: &Extras, block: &Arc<Block>) -> [Home; 3] {
    let bank = || Bank::new(&genesis());
    let begin = |start| Home::new(node("A"), 2, HomeLimits::default(), start).unwrap().0;
    let unsettled = begin(HomeStart { bank: bank(), log: log.to_vec(), ..start() }).with_extras(extras.clone());
    let (mut settled, mut memory) = (bank(), Memory::new(1_000));
    settled.advance(settled.check(block).unwrap());
    for entry in block.run_of(node("A")).unwrap().entries() {
        let details = block.extras_of(node("A")).details(entry.seq);
        memory.settled(settled.balances(), (&entry.operation, details), entry.seq);
    }
    let settled_at = SettledAt::default();
    let settled = begin(HomeStart { bank: settled, memory, settled_at, ..start() }).with_extras(Extras::default());
    let mut new = begin(HomeStart { bank: bank(), ..start() }).of_store(Incarnation(7), false);
    drop(new.apply(block));
    new.admit();
    [unsettled, settled, new].map(|mut home| {
        home.set_ready();
        home
    })
}

#[test]
fn r10_an_id_that_ended_a_hold_ends_no_other_one_after_a_restart() {
    let mut home = home();
    for hold in 1..=4 {
        ask(&mut home, &pay(hold, 7, Details::default().held_until(1_000_000)));
    }
    // The payment with the id 11 charges the hold 1, and the one with the id 12 releases the hold 2.
    let (charge, release) = (|hold| pay(11, 7, out_of(hold)), |hold| pay(12, 0, out_of(hold)));
    let first = [ask(&mut home, &charge(1)), ask(&mut home, &release(2))];
    assert!(first.iter().all(|answer| matches!(answer, Some(Answer::Approved(_)))), "{first:?}");
    let (log, extras) = (home.log().copied().collect::<Vec<_>>(), home.extras_from(Seq(0), usize::MAX));
    let block = settle(&mut home);
    let homes = restarted(&log, &extras, &block);
    for (number, mut home) in homes.into_iter().chain([home]).enumerate() {
        for (again, other) in [(charge(1), charge(3)), (release(2), release(4))] {
            let again = ask(&mut home, &again);
            assert_matches!(again, Some(Answer::Approved(_)), "home {number}: {again:?}");
            assert_eq!(ask(&mut home, &other), Some(Answer::Conflict), "home {number}");
        }
        let both = answer(&ask_together(&mut home, vec![charge(3), release(4)]));
        assert_eq!((both, home.log().len() % 6), (Some(Answer::Conflict), 0), "home {number}");
    }
}

#[test]
fn r10_the_id_of_a_refused_charge_conflicts_with_a_charge_of_another_hold() {
    let mut home = home();
    ask(&mut home, &pay(1, 7, Details::default().held_until(1_000_000)));
    for _ in 0..2 {
        assert_matches!(ask(&mut home, &pay(11, 8, out_of(1))), Some(Answer::Refused(_)));
    }
    assert_eq!(ask(&mut home, &pay(11, 8, out_of(2))), Some(Answer::Conflict));
}

#[test]
fn r10_a_hold_and_its_end_are_answered_as_before_when_their_time_is_over() {
    let mut home = home();
    home.keep_time(1_000_000);
    let (hold, release) = (pay(1, 7, Details::default().held_until(1_100_000)), pay(2, 0, out_of(1)));
    let other = pay(3, 7, Details::default().held_until(1_100_000));
    let first = [&hold, &release, &other].map(|request| ask(&mut home, request));
    assert!(first.iter().all(|answer| matches!(answer, Some(Answer::Approved(_)))), "{first:?}");
    home.set_now(Deadline(200_000));
    home.keep_time(1_200_000);
    drop(home.pass_deadlines());
    assert_eq!(home.spendable(account("x@A")), Some(Amount::new(100)), "both holds have ended");
    assert_eq!([&hold, &release, &other].map(|request| ask(&mut home, request)), first);
    let late = ask(&mut home, &pay(4, 7, Details::default().held_until(1_100_000)));
    assert_matches!(late, Some(Answer::Refused(_)));
}

#[test]
fn l2_a_hold_that_waits_for_money_is_not_made_after_its_end() {
    let mut home = home();
    home.keep_time(1_000_000);
    assert_eq!(ask(&mut home, &pay(1, 120, Details::default().held_until(1_100_000))), None, "it waits for money");
    home.set_now(Deadline(200_000));
    home.keep_time(1_200_000);
    let action = Action::Transfer { from: account("x@B"), to: account("x@A"), amount: Amount::new(50) };
    let run = Run { origin: node("B"), first: Seq(1), operations: vec![Operation { id: 9.into(), action }] };
    let (height, tip, state) = (home.bank().height().next(), home.bank().tip(), home.bank().state());
    let effects = home.apply(&Arc::new(Block::new(height, tip, state, vec![run]).unwrap()));
    assert_matches!(answer(&effects), Some(Answer::Refused(_)), "{effects:?}");
    assert_eq!(traces(&home, 1)[0].refusal(), Some(Refusal::TooLate));
    assert_eq!(home.spendable(account("x@A")), Some(Amount::new(150)));
}

#[test]
fn l7_a_refused_payment_is_remembered_as_a_payment_whatever_it_would_have_moved() {
    for units in 0..5 {
        let mut home = home();
        let mut to_itself = pay(7, units, Details::default());
        to_itself.request.to = to_itself.request.from;
        let mut twin = to_itself.clone();
        twin.request.id = 8.into();
        let nothing = pay(9, 0, Details::default());
        let effects = ask_together(&mut home, vec![to_itself.clone(), twin, nothing]);
        let refused = |effects: &[Effect<HomeAction>]| match &effects[0] {
            Effect::Persist(Record::Refused { refusals, .. }) => refusals.clone(),
            other => panic!("{other:?}"),
        };
        let refusals = refused(&effects);
        let stored: Vec<RefusedRequest> = rmp_serde::from_slice(&rmp_serde::to_vec_named(&refusals).unwrap()).unwrap();
        assert_eq!(stored, refusals, "{units}");
        let known = |id: u128| {
            let action = traces(&home, id)[0].action();
            assert_eq!(stored.iter().find(|refusal| refusal.id == TransferId::from(id)).unwrap().action, action);
            action
        };
        let (from, to, amount) = (to_itself.request.from, to_itself.request.to, Amount::new(units));
        assert_eq!([known(7), known(8)], [Action::Transfer { from, to, amount }; 2]);
        assert_eq!(known(9), Action::Transfer { from, to: account("x@B"), amount: Amount::ZERO });
    }
}

#[test]
fn l7_a_group_that_is_sent_again_with_other_details_is_a_conflict() {
    let mut home = home();
    let paid = |reference| {
        let mut payment = pay(7, 1, Details::new(reference, "", None).unwrap());
        payment.past.reached = crate::types::Height(9);
        vec![payment, pay(8, 1, Details::default())]
    };
    for (reference, expected) in [("R-1", true), ("R-1", true), ("R-2", false)] {
        let response = answer(&ask_together(&mut home, paid(reference)));
        assert_eq!(matches!(response, Some(Answer::Approved(_))), expected, "{reference}: {response:?}");
    }
    assert_eq!(home.log().len(), 2);
}

#[test]
fn r15_payments_of_two_payers_with_one_id_are_refunded_together() {
    let refund = |id, payer| {
        let mut refund = pay(id, 10, Details::new("", "", Some(7.into())).unwrap());
        let paid = Paid {
            by: account(payer),
            amount: Amount::new(10),
            refunded: Amount::ZERO,
            by_this: false,
            pack_mark: None,
        };
        refund.request.to = account(payer);
        refund.past = Past { reached: crate::types::Height(9), paid: Some(paid), ..refund.past };
        refund
    };
    for (payers, expected) in [(["x@B", "y@A"], true), (["x@B", "x@B"], false)] {
        let response = answer(&ask_together(&mut home(), vec![refund(1, payers[0]), refund(2, payers[1])]));
        assert_eq!(matches!(response, Some(Answer::Approved(_))), expected, "{payers:?}: {response:?}");
    }
}
