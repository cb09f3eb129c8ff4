use crate::ledger::chain::bank::PART_SEARCHES;
use crate::ledger::chain::bank::schedules::EndRecord;
use crate::ledger::node::home::tests::sites::account;
use crate::ledger::node::home::tests::{node, start};
use crate::ledger::{AccountState, Bank, Checkpoint, End, Extras, Genesis, Home, HomeLimits, HomeStart};
use crate::types::{Amount, Height, Seq};

#[test]
fn a_start_marks_all_parts_without_a_search_for_any() {
    let parts_of =
        |name: &str| [format!("{name}@A"), format!("{name}..A@B"), format!("{name}..A@C")].map(|part| account(&part));
    let accounts = ["plain", "ending", "frozen", "closed"].into_iter().flat_map(parts_of).chain([account("alone@A")]);
    let genesis = Genesis::new(["A", "B", "C"].map(node), accounts.map(|name| (name, Amount::new(1)))).unwrap();
    let HomeStart { memory, settled_at, .. } = start();
    let pieces = Checkpoint::pieces(&Bank::new(&genesis), &memory, &settled_at, (Seq(0), Height(0)), usize::MAX);
    let checkpoint = Checkpoint {
        states: vec![(account("frozen..A@C"), AccountState::Frozen), (account("closed@A"), AccountState::Closed)],
        ends: vec![(account("ending@A"), EndRecord(End::At(1), 0))],
        ..Checkpoint::joined(pieces).unwrap()
    };
    let start = HomeStart { bank: checkpoint.bank(&genesis).unwrap(), ..start() };

    let searches = PART_SEARCHES.get();
    let (home, _) = Home::new(node("B"), 2, HomeLimits::default(), start).unwrap();
    let local = home.with_extras(Extras::default()).local;
    assert_eq!(PART_SEARCHES.get(), searches);

    let marks = |part| {
        let at = local.bank.balances().place(part).unwrap();
        (local.book.is_shared(at), local.book.is_plain(at), local.book.state(at))
    };
    assert_eq!(marks(account("alone@A")), (false, true, AccountState::Open));
    assert_eq!(parts_of("plain").map(marks), [(true, true, AccountState::Open); 3]);
    assert_eq!(parts_of("ending").map(marks), [(true, false, AccountState::Open); 3]);
    assert_eq!(parts_of("frozen").map(marks), [(true, false, AccountState::Frozen); 3]);
    assert_eq!(parts_of("closed").map(marks), [(true, false, AccountState::Closed); 3]);
}
