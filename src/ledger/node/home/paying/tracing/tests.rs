use std::assert_matches;

use super::*;
use crate::ledger::node::home::tests::sites::{Sites, account, payment};
use crate::ledger::node::home::tests::{block, home, node, request, start, submit, ticket, traces};
use crate::ledger::node::home::{Home, HomeLimits, HomeStart};
use crate::ledger::{Approval, Bank, Details, Genesis, Memory, Opening, Request, Wait};
use crate::types::{Amount, Seq};

#[test]
fn an_id_is_traced_wherever_it_was_used() {
    let mut home = home();
    let _ = home.submit([(ticket(0), request(7, "B", 10)), (ticket(1), request(8, "B", 500))]);
    let _ = home.submit([(ticket(2), request(9, "nobody@A", 1))]);
    let verdicts = |id| traces(&home, id).into_iter().map(|found| found.verdict).collect::<Vec<_>>();
    let approval = Approval { origin: node("A"), seq: Seq(1), height: None };
    assert_eq!(verdicts(7), [Verdict::Approved(approval)]);
    for (id, amount) in [(7, 10), (8, 500)] {
        let trace = traces(&home, id).remove(0);
        assert_eq!((trace.to, trace.amount), ("B".parse().unwrap(), Amount::new(amount)));
    }
    assert_eq!(verdicts(8), [Verdict::Pending]);
    let [Verdict::Refused(grounds)] = &verdicts(9)[..] else { panic!("not refused") };
    assert_matches!(grounds.refusal(), Refusal::UnknownAccount { .. });
    assert_eq!(verdicts(10), []);
}

#[test]
fn outcomes_that_change_during_a_search_in_several_steps_are_found_once() {
    let customer = |number: usize| -> AccountId { format!("c{number}@A").parse().unwrap() };
    let mut opening: BTreeMap<_, _> = (0..=TRACED_AT_ONCE).map(|number| (customer(number), Amount::new(1))).collect();
    opening.extend(["A", "B", "C"].map(|name| (name.parse().unwrap(), Amount::new(100))));
    let bank = Bank::new(&Genesis::new(["A", "B", "C"].map(node), opening).unwrap());
    let limits = HomeLimits { settle_at_entries: None, ..HomeLimits::default() };
    let (mut home, _) =
        Home::new(node("A"), 2, limits, HomeStart { bank, memory: Memory::new(10_000), ..start() }).unwrap();
    home.set_ready();
    // Only the last account uses the id that the search is for.
    for number in 0..=TRACED_AT_ONCE {
        let id = if number == TRACED_AT_ONCE { 1 } else { 2 };
        submit(&mut home, Request { from: customer(number), ..request(id, "B", 1) });
    }
    let new: AccountId = "new@A".parse().unwrap();
    let _ = home.open(ticket(0), Opening { id: 1.into(), account: new, wait: Wait::Local });
    submit(&mut home, request(1, "B", 101));
    let mut tracing = home.trace(1.into());
    assert_eq!(home.go_on_tracing(&mut tracing), None, "there is one more account");
    // During the search, the opening is settled, so that the new account gets its own shelf, and the pending request is
    // refused.
    let settled = block(&home, None);
    let _ = home.apply(&settled);
    let _ = home.collection_done(1, Some(&Default::default()));
    let mut found = home.go_on_tracing(&mut tracing).unwrap();
    let known: Vec<_> = found.iter().map(|trace| trace.from).collect();
    assert_eq!(known, ["A".parse().unwrap(), customer(TRACED_AT_ONCE), new]);
    let refused = found.remove(0).refusal();
    assert_matches!(refused, Some(Refusal::InsufficientFunds { .. }));
    let height = |found: &Found| match &found.verdict {
        Verdict::Approved(approval) => approval.height,
        verdict => panic!("{verdict:?}"),
    };
    assert_eq!(found.iter().map(height).collect::<Vec<_>>(), [Some(settled.height()); 2]);
}

#[test]
fn q4_a_hold_is_found_by_its_id_after_its_end_and_after_a_restart() {
    Sites::run(&[("card@A", 30), ("other@A", 30)], |sites| {
        let hold = Details::default().held_until(1_000_000);
        assert_eq!(sites.pay("A", &payment(1, "card@A", 20, hold)), "approved");
        assert_eq!(sites.pay("A", &payment(1, "other@A", 5, Details::default())), "approved");
        assert_eq!(sites.pay("A", &payment(2, "card@A", 0, Details::default().out_of(1.into()))), "approved");
        for is_settled in [false, true] {
            if is_settled {
                sites.settle(&["A"]);
            }
            let holders: Vec<_> = sites.at("A").trace_hold(1.into()).iter().map(|found| found.from).collect();
            assert_eq!(holders, [account("card@A")], "a payment with the same id is no hold");
            assert_eq!(sites.at("A").trace_hold(2.into()), [], "a release is no hold");
        }
    });
}

#[test]
fn a_forgotten_hold_leaves_the_index() {
    let existing = home().bank().balances().clone();
    let mut memory = Memory::new(16);
    let action = Action::Hold { from: account("A"), to: account("B"), amount: Amount::new(1) };
    for number in 1..=20_u64 {
        memory.approved(&existing, &Operation { id: u128::from(number).into(), action }, Seq(number));
    }
    memory.trim(Seq(20));
    assert_eq!([1_u128, 20].map(|id| memory.holders(id.into()).count()), [0, 1]);
}
