use std::assert_matches;

use super::*;
use crate::ledger::refusal::Refusal;
use crate::ledger::{Action, Grounds, Request, Wait};
use crate::types::{Amount, Height};

fn account(text: &str) -> AccountId {
    text.parse().unwrap()
}

fn request(id: u128, from: &str, amount: u64) -> Request {
    Request { id: id.into(), from: account(from), to: account("B"), amount: Amount::new(amount), wait: Wait::Local }
}

/// Returns the accounts that exist. The tests also use accounts that do not.
fn existing() -> Existing {
    ["A", "B"].map(|name| (account(name), Amount::ZERO)).into_iter().collect()
}

fn approve(memory: &mut Memory, id: u128, from: &str, seq: u64) {
    let Request { id, from, to, amount, .. } = request(id, from, 1);
    memory.approved(&existing(), &Operation { id, action: Action::Transfer { from, to, amount } }, Seq(seq));
}

fn look_up(memory: &Memory, owner: Owner, request: &Request) -> Lookup {
    memory.look_up(&existing(), owner, (request.id, request.from), Content::transfer(request.to, request.amount))
}

fn refusal(id: u128, from: &str) -> RefusedRequest {
    let Request { id, from, to, amount, .. } = request(id, from, 1);
    let grounds = Grounds::new(Refusal::UnknownAccount { account: from }, Height(0));
    RefusedRequest { id, action: Action::Transfer { from, to, amount }, from_hold: None, grounds }
}

#[test]
fn r10_the_same_identity_has_one_outcome_and_other_content_is_a_conflict() {
    let mut memory = Memory::new(100);
    assert!(memory.is_empty());
    approve(&mut memory, 7, "A", 1);
    assert!(!memory.is_empty());
    let look_up = |from: &str, amount| look_up(&memory, Some(account(from)), &request(7, from, amount));
    assert_eq!(look_up("A", 1), Lookup::Decided(Outcome::Approved(Seq(1))));
    assert_eq!(look_up("A", 2), Lookup::Conflict);
    assert_eq!(look_up("x@A", 1), Lookup::New, "the debit account is part of the identity");
}

#[test]
fn r10_a_flood_on_one_account_expires_nothing_of_another() {
    let mut memory = Memory::new(100);
    approve(&mut memory, 1, "quiet@A", 1);
    for id in 1_000..2_000 {
        approve(&mut memory, id, "loud@A", id as u64);
        memory.trim(Seq(u64::MAX));
    }
    assert!(memory.len() <= 100);
    let quiet = request(1, "quiet@A", 1);
    assert_eq!(look_up(&memory, Some(quiet.from), &quiet), Lookup::Decided(Outcome::Approved(Seq(1))));
    let forgotten = request(1_000, "loud@A", 1);
    assert_eq!(look_up(&memory, Some(forgotten.from), &forgotten), Lookup::Expired);
    let unknown_but_old = request(3, "quiet@A", 1);
    assert_eq!(look_up(&memory, Some(unknown_but_old.from), &unknown_but_old), Lookup::New);
}

#[test]
fn r10_a_refusal_that_was_forgotten_is_not_remembered_again_by_a_restart() {
    let mut memory = Memory::new(100);
    memory.raise_horizon(Some(account("A")), 5.into());
    memory.load_record(1, &[refusal(5, "A"), refusal(6, "A")], |_| true);
    assert_eq!(look_up(&memory, Some(account("A")), &request(5, "A", 1)), Lookup::Expired);
    assert_matches!(look_up(&memory, Some(account("A")), &request(6, "A", 1)), Lookup::Decided(_));
}

#[test]
fn r10_approvals_in_the_local_log_are_never_forgotten() {
    let mut memory = Memory::new(16);
    for id in 1..=40 {
        approve(&mut memory, id, "A", id as u64);
        memory.trim(Seq(0));
    }
    assert_eq!((memory.len(), memory.horizon(Some(account("A")))), (40, None));
    memory.trim(Seq(30));
    assert_eq!((memory.len(), memory.horizon(Some(account("A")))), (16, Some(24.into())));
}

#[test]
fn invented_debit_accounts_share_one_shelf() {
    let mut memory = Memory::new(20);
    approve(&mut memory, 1, "A", 1);
    for number in 1..100u64 {
        let refusal = refusal(u128::from(number), &format!("ghost{number}@A"));
        memory.refused(&refusal, false);
        memory.close_record();
        memory.trim(Seq(9));
        memory.drop_dead_records();
    }
    assert!(memory.len() <= 20 && memory.shelves.len() == 1);
    assert!(memory.records.len() <= 20);
    assert_eq!(memory.horizon(Some(account("A"))), None);
    let ghost = request(1, "ghost1@A", 1);
    assert_eq!(look_up(&memory, None, &ghost), Lookup::Expired);
    let first = request(1, "new@A", 1);
    assert_eq!(look_up(&memory, Some(first.from), &first), Lookup::New, "their horizon is not that of an account");
}

#[test]
fn one_old_refusal_does_not_keep_a_long_tail_of_records() {
    let mut memory = Memory::new(16);
    memory.load_record(1, &[refusal(u128::MAX, "quiet@A")], |_| true);
    let mut longest = 0;
    for id in 2..1_000u64 {
        let mut refusals = memory.carry_over();
        refusals.push(refusal(id.into(), "loud@A"));
        for refusal in &refusals {
            memory.refused(refusal, true);
        }
        memory.close_record();
        memory.trim(Seq(0));
        memory.drop_dead_records();
        longest = longest.max(memory.records.len());
    }
    assert!(longest <= 70, "{longest} records for {} refusals", memory.len());
    let kept = request(u128::MAX, "quiet@A", 1);
    assert_matches!(look_up(&memory, Some(kept.from), &kept), Lookup::Decided(_));
}

#[test]
fn r10_outcomes_move_from_the_shared_shelf_when_their_account_is_opened() {
    let mut memory = Memory::new(16);
    let opened = account("new@A");
    let opening = Operation { id: 5.into(), action: Action::Open { account: opened } };
    memory.opening_approved(&opening, Seq(1));
    for (id, from) in [(3, "new@A"), (4, "ghost@A")] {
        memory.refused(&refusal(id, from), false);
        memory.close_record();
    }
    memory.give_shelves(&existing(), &BTreeSet::from([opened]));
    for id in 100..200 {
        memory.refused(&refusal(id, &format!("ghost{id}@A")), false);
        memory.close_record();
        memory.trim(Seq(1));
        memory.drop_dead_records();
    }
    assert!(memory.horizon(None) >= Some(100.into()) && memory.horizon(Some(opened)).is_none());
    let content = Content::new(&opening.action, None);
    assert_eq!(
        memory.look_up(&existing(), Some(opened), (5.into(), opened), content),
        Lookup::Decided(Outcome::Approved(Seq(1)))
    );
    let refused = look_up(&memory, Some(opened), &request(3, "new@A", 1));
    assert_matches!(refused, Lookup::Decided(Outcome::Refused(_, 1)));
    assert_eq!(look_up(&memory, None, &request(4, "ghost@A", 1)), Lookup::Expired);
    assert_eq!(memory.records.keys().next(), Some(&1), "the record of the refusal that moved is live");
}

#[test]
fn r10_an_opening_in_the_local_log_is_not_forgotten_with_the_accounts_that_do_not_exist() {
    let mut memory = Memory::new(16);
    let opening = Operation { id: 1.into(), action: Action::Open { account: account("new@A") } };
    memory.opening_approved(&opening, Seq(1));
    for id in 100..200 {
        memory.refused(&refusal(id, &format!("ghost{id}@A")), false);
        memory.close_record();
        memory.trim(Seq(0));
    }
    let look_up = |memory: &Memory| {
        memory.look_up(&existing(), None, (1.into(), account("new@A")), Content::new(&opening.action, None))
    };
    assert_eq!(look_up(&memory), Lookup::Decided(Outcome::Approved(Seq(1))));
    assert!(memory.len() <= 16);
}

/// Asserts that all counts are right, and that each record counts exactly the refusals that rely on it.
fn assert_consistent(memory: &Memory) {
    let shelves = memory.shelves.unordered().map(|(_, shelf)| shelf.len()).sum::<usize>() + memory.shared.len();
    assert_eq!(memory.len(), shelves);
    let places = memory.shelves.unordered().map(|(account, _)| Some(memory.shelves.place(*account).unwrap()));
    for place in places.chain([None]) {
        let shelf = place.map_or(&memory.shared, |place| memory.shelves.at(place));
        assert!(
            memory.fullest.0.size(place.map_or(ShelfId::Shared, ShelfId::Own)) as usize >= shelf.len(),
            "or the fullest would be passed over"
        );
    }
    for (number, record) in &memory.records {
        let is_live = |(exists, key): &&(bool, RequestKey)| {
            let known = memory.shelf(exists.then_some(key.1)).and_then(|shelf| shelf.get(key, &existing()));
            known.is_some_and(|(_, outcome)| outcome.record() == Some(*number))
        };
        assert_eq!(record.all.0.iter().filter(is_live).collect::<BTreeSet<_>>().len(), record.live, "in {number}");
    }
    let existing = existing();
    let found = |id: u128| {
        let own = memory.find_among(&existing, id.into(), 0..memory.accounts_len());
        memory.find_shared(id.into()).chain(own).collect::<Vec<_>>()
    };
    let refused = (0..100).flat_map(found).filter(|(_, _, outcome)| matches!(outcome, Outcome::Refused(..))).count();
    let live: usize = memory.records.values().map(|record| record.live).sum();
    assert_eq!((refused, refused), (live, memory.refused), "each refusal is live in one record");
}

#[test]
fn r10_counts_and_records_stay_true_whatever_is_decided_opened_and_forgotten() {
    for seed in 0..20 {
        let mut entropy = crate::types::entropy::Entropy::from_seed(seed);
        let (mut memory, mut open) = (Memory::new(30), BTreeSet::new());
        for step in 0..400 {
            let name = ["A", "x@A", "y@A", "z@A"][usize::try_from(entropy.below(4)).unwrap()];
            let (id, from) = (u128::from(entropy.below(100)), account(name));
            let exists = name == "A" || open.contains(&from);
            match entropy.below(16) {
                0..=5 => memory.refused(&refusal(id, name), exists),
                6..=11 if exists => approve(&mut memory, id, name, step),
                12 if open.insert(from) => memory.give_shelves(&existing(), &BTreeSet::from([from])),
                13 => {
                    for refusal in memory.carry_over() {
                        memory.refused(&refusal, open.contains(&refusal.action.account()));
                    }
                }
                14 => {
                    let _ = memory.drop_dead_records();
                    assert!(memory.records.first_key_value().is_none_or(|(_, record)| record.live > 0));
                }
                _ => {
                    memory.close_record();
                    let raised = memory.trim(Seq(u64::MAX));
                    assert!(memory.len() <= 30, "all can be forgotten");
                    assert!(raised.iter().all(|(owner, id)| memory.horizon(*owner) == Some(*id)));
                }
            }
            if step % 8 == 0 {
                assert_consistent(&memory);
            }
        }
    }
}

#[test]
fn r10_only_as_much_is_forgotten_as_is_needed() {
    let left = |capacity, ids: [u128; 3]| {
        let mut memory = Memory::new(capacity);
        for (name, ids) in ["A", "x@A", "y@A"].into_iter().zip(ids) {
            for id in 1..=ids {
                approve(&mut memory, id, name, id as u64);
            }
        }
        memory.trim(Seq(u64::MAX));
        ["A", "x@A", "y@A"].map(|name| memory.shelves[&account(name)].len())
    };
    assert_eq!(left(60, [60, 5, 5]), [50, 5, 5]);
    assert_eq!(left(20, [8, 8, 8]).iter().sum::<usize>(), 20, "small ones give too");
    assert_eq!(
        left(2_048, [2_000, 40, 40]),
        [1_966, 40, 40],
        "of many a little more, so that this is not due at once again"
    );
    assert_eq!(left(24, [8, 8, 8]), [8, 8, 8], "as many as fit stay");
}

/// Ten customers pay in turn, and then one account makes many payments.
#[test]
fn r10_a_burst_of_one_account_evicts_older_ids_of_others_first() {
    const SHARE: usize = 1_000 / 2 / 12;
    let mut memory = Memory::new(1_000);
    let customers: Vec<_> = (0..10).map(|number| format!("{number}@A")).collect();
    let mut ids = 1..;
    let mut pay = |memory: &mut Memory, from: &str| {
        let id = ids.next().unwrap();
        approve(memory, id, from, id as u64);
        memory.trim(Seq(u64::MAX));
        assert!(memory.len() <= 1_000);
    };
    let one_each = |memory: &mut Memory, pay: &mut dyn FnMut(&mut Memory, &str)| {
        for customer in &customers {
            pay(memory, customer);
        }
    };
    for _ in 0..300 {
        one_each(&mut memory, &mut pay);
    }
    let payer = Some(account("payer@A"));
    for _ in 0..150 {
        pay(&mut memory, "payer@A");
    }
    assert_eq!(memory.horizon(payer), None);
    // A clock that is a year ahead only harms its own account, and only if its ids fill a quarter of the memory.
    let year = 1 << 100;
    for id in year..year + 100 {
        approve(&mut memory, id, "payer@A", id as u64);
    }
    for _ in 0..300 {
        one_each(&mut memory, &mut pay);
    }
    assert!(memory.horizon(payer) < Some(year.into()));
    for id in year + 100..year + 2_000 {
        approve(&mut memory, id, "payer@A", id as u64);
        memory.trim(Seq(u64::MAX));
    }
    assert!(memory.horizon(payer) >= Some(year.into()));
    let left = customers.iter().map(|customer| memory.shelves[&account(customer)].len());
    assert!(left.min() >= Some(SHARE), "each keeps its share");
}

#[test]
fn record_numbers_continue_after_loaded_records_and_never_fall() {
    let mut memory = Memory::new(16);
    assert_eq!([memory.close_record(), memory.close_record()], [1, 2]);
    memory.load_record(7, &[refusal(1, "A")], |_| true);
    assert_eq!(memory.close_record(), 8);
    memory.continue_records_at(20);
    memory.continue_records_at(3);
    assert_eq!([memory.close_record(), memory.close_record()], [20, 21]);
}

#[test]
fn leading_records_without_a_live_refusal_are_dropped_and_the_first_that_stays_is_named() {
    let mut memory = Memory::new(16);
    assert_eq!(memory.drop_dead_records(), None);
    for id in [1, 2, 1] {
        memory.refused(&refusal(id, "A"), true);
        memory.close_record();
    }
    assert_eq!((memory.drop_dead_records(), memory.drop_dead_records()), (Some(2), None), "the first came again in 3");
    for id in [1, 2] {
        approve(&mut memory, id, "A", 1);
    }
    assert_eq!(memory.drop_dead_records(), Some(4), "none is live: the next number");
}

#[test]
fn refusals_are_carried_over_only_when_records_far_outnumber_them() {
    let mut memory = Memory::new(1_000);
    let mut refuse = |id: u64| {
        memory.refused(&refusal(id.into(), "A"), true);
        memory.close_record();
        memory.carry_over().len()
    };
    // Ids 2 to 41 are refused a second time, so that 40 records without live refusals follow the first one.
    let carried: usize = (1..=60).chain(2..=41).map(&mut refuse).sum();
    assert_eq!(carried, 0, "100 records for 60 refusals");
    assert_eq!((2..=41).map(&mut refuse).max(), Some(1), "140 records: the oldest holds them all back");
}

#[test]
fn a_settled_opening_becomes_a_row() {
    let mut memory = Memory::new(16);
    let opening = Operation { id: 5.into(), action: Action::Open { account: account("A") } };
    memory.opening_approved(&opening, Seq(1));
    memory.give_shelves(&existing(), &BTreeSet::from([account("A")]));
    let mut restarted = Memory::new(16);
    restarted.approved(&existing(), &opening, Seq(1));
    assert_eq!(memory, restarted);
    assert_eq!(memory.shelves[&account("A")].others(Bound::Unbounded).count(), 0);
}
