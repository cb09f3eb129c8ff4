use std::collections::BTreeMap;

use super::*;
use crate::ledger::Grounds;
use crate::ledger::refusal::Refusal;
use crate::types::Height;
use crate::types::entropy::Entropy;

/// Returns the accounts that exist in these tests. Their positions are not in account order.
fn existing() -> Existing {
    ["z@A", "A", "B"].map(|name| (name.parse().unwrap(), Amount::ZERO)).into_iter().collect()
}

/// Returns the approvals up to a seq in the order of their ids, read in several steps.
fn walk_in_steps(
    shelf: &Shelf,
    account: AccountId,
    seq: Seq,
    entropy: &mut Entropy,
) -> Vec<(Seq, TransferId, Content)> {
    let (mut cursor, mut approvals) = (ShelfCursor::default(), Vec::new());
    loop {
        let mut rows = 1 + usize::try_from(entropy.below(20)).unwrap();
        let visit = |seq, id, content| approvals.push((seq, id, content));
        if shelf.walk(account, &existing(), &mut cursor, seq, &mut rows, visit) {
            break;
        }
        assert_eq!(rows, 0);
    }
    assert_eq!(cursor, ShelfCursor::default(), "ready for the next shelf");
    approvals.sort_unstable_by_key(|(_, id, _)| *id);
    approvals
}

/// Inserts and forgets outcomes at random, and compares the shelf with a single ordered map.
fn assert_matches_ordered_map(accounts: &[&str]) {
    let accounts: Vec<AccountId> = accounts.iter().map(|account| account.parse().unwrap()).collect();
    let (is_single_account, existing) = (accounts.len() == 1, existing());
    // The home never approves a payment to an unknown account, but a shelf can remember one.
    let credited: [AccountId; 4] = ["z@A", "A", "B", "unknown@B"].map(|name| name.parse().unwrap());
    for seed in 0..40 {
        let mut entropy = Entropy::from_seed(seed);
        let (mut shelf, mut expected) = (Shelf::default(), BTreeMap::<_, Known>::new());
        for step in 0..300 {
            let account = accounts[usize::try_from(entropy.below(accounts.len() as u64)).unwrap()];
            // Most ids ascend, like those of clients.
            let id = if entropy.below(3) == 0 { entropy.below(80) } else { step };
            let key = (TransferId::from(u128::from(id)), account);
            if entropy.below(12) > 0 {
                let to = credited[usize::try_from(entropy.below(credited.len() as u64)).unwrap()];
                let content = Content::new(&Action::of_triplet(account, to, Amount::new(entropy.below(9))), None);
                let seq = if entropy.below(3) == 0 { entropy.below(100) } else { step };
                let outcome = match entropy.below(5) {
                    0 => Outcome::Refused(grounds(), seq),
                    _ => Outcome::Approved(Seq(seq)),
                };
                let place = if is_single_account { existing.place(to) } else { None };
                let before = shelf.insert(key, content, place, outcome.clone());
                assert_eq!(before, expected.insert(key, (content, outcome)).map(|(_, outcome)| outcome));
            } else {
                let count = usize::try_from(entropy.below(20)).unwrap();
                let watermark = Seq(entropy.below(300));
                let passes = |known: &Known| !matches!(known.1, Outcome::Approved(seq) if seq > watermark);
                let smallest = expected.iter().filter(|(_, known)| passes(known)).map(|(key, _)| *key);
                let smallest: Vec<_> = smallest.take(count).collect();
                let outcomes: Vec<_> = smallest.iter().map(|key| expected.remove(key).unwrap().1).collect();
                let forgotten = shelf.forget(count, watermark);
                let last = smallest.last().map(|(id, _)| *id);
                assert_eq!((forgotten.count, forgotten.last), (smallest.len(), last));
                let refused = |outcomes: &[Outcome]| -> Vec<Outcome> {
                    outcomes.iter().filter(|outcome| outcome.record().is_some()).cloned().collect()
                };
                let others: Vec<_> = forgotten.others.into_iter().map(|(_, outcome)| outcome).collect();
                assert_eq!(refused(&others), refused(&outcomes), "whoever counts refusals is told");
                assert!(smallest.iter().all(|key| shelf.get(key, &existing).is_none()));
            }
            assert_eq!((shelf.len(), shelf.get(&key, &existing)), (expected.len(), expected.get(&key).cloned()));
            if is_single_account {
                let bound = Seq(entropy.below(300));
                let expected = expected.iter().map(|((id, _), known)| (*id, known));
                let expected = expected.filter_map(|(id, (content, outcome))| Some((outcome.seq()?, id, *content)));
                let expected: Vec<_> = expected.filter(|(seq, ..)| *seq <= bound).collect();
                assert_eq!(walk_in_steps(&shelf, account, bound, &mut entropy), expected);
            }
        }
        assert!(expected.iter().all(|(key, known)| shelf.get(key, &existing).as_ref() == Some(known)));
    }
}

fn grounds() -> Grounds {
    Grounds::new(Refusal::AmountZero, Height(0))
}

#[test]
fn r10_the_shelf_of_an_account_forgets_its_smallest_ids_first_and_none_of_the_local_log() {
    assert_matches_ordered_map(&["A"]);
}

#[test]
fn r10_the_shared_shelf_forgets_its_smallest_ids_first_and_none_of_the_local_log() {
    assert_matches_ordered_map(&["x@A", "y@A", "z@A"]);
}

#[test]
fn a_remembered_approval_takes_40_bytes_and_a_shelf_one_line_of_a_cache() {
    assert_eq!(size_of::<Approved>(), 40, "a node remembers a million of them");
    assert_eq!(size_of::<Shelf>(), 64);
    assert!(size_of::<Rare>() <= 40, "each account with a horizon has one");
}

#[test]
fn a_few_other_outcomes_take_no_tree_and_none_take_nothing() {
    let account: AccountId = "A".parse().unwrap();
    let mut shelf = Shelf::default();
    for id in 1..=20_u128 {
        let refused = Outcome::Refused(grounds(), 1);
        shelf.insert((id.into(), account), Content::transfer(account, Amount::ZERO), None, refused);
        assert_eq!(matches!(shelf.rare.as_ref().unwrap().others, OtherOutcomes::Few(_)), id <= 8);
    }
    shelf.raise_horizon(0.into());
    shelf.forget(20, Seq(0));
    assert_eq!(shelf.rare.unwrap().others, OtherOutcomes::default());
}

#[test]
fn ids_that_ascend_go_into_the_row_and_only_others_into_the_tree() {
    let account: AccountId = "A".parse().unwrap();
    let (content, place) = (Content::transfer(account, Amount::new(1)), existing().place(account));
    let mut shelf = Shelf::default();
    for id in [3, 5, 9, 4, 7] {
        shelf.insert((u128::from(id).into(), account), content, place, Outcome::Approved(Seq(id)));
    }
    let row: Vec<_> = shelf.recent.iter().map(Approved::id).collect();
    assert_eq!(row, [3, 5, 9].map(TransferId::from));
    assert!(shelf.others(Bound::Unbounded).map(|((id, _), _)| *id).eq([4, 7].map(TransferId::from)));
    // A reader of approvals up to a seq stops at the first larger seq in the row. So seqs must ascend in a row.
    shelf.insert((10.into(), account), content, place, Outcome::Approved(Seq(8)));
    assert_eq!(
        (shelf.recent.len(), shelf.others(Bound::Unbounded).count()),
        (3, 3),
        "the seq is lower than that of id 9"
    );
    // Refusals, and approvals with an unknown credit account, are not kept in the row.
    shelf.insert((11.into(), account), content, place, Outcome::Refused(grounds(), 1));
    shelf.insert((12.into(), account), content, None, Outcome::Approved(Seq(10)));
    shelf.insert((13.into(), account), content, place, Outcome::Approved(Seq(11)));
    assert_eq!((shelf.recent.len(), shelf.others(Bound::Unbounded).count()), (4, 5));
}
