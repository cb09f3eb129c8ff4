use super::*;
use crate::ledger::{Action, Block, Extras, Operation, Run};
use crate::store::index::ReferenceSearch;
use crate::store::index::tests::RandomChain;
use crate::types::{Hash, Seq, TransferId};
use crate::wire::client::ReferOptions;

/// An entry, with the time that also makes its id.
type TimedEntry = (u64, Action, Details);

fn account(name: &str) -> AccountId {
    format!("{name}@A").parse().unwrap()
}

fn transfer(from: &str, to: &str, amount: u64) -> Action {
    Action::Transfer { from: account(from), to: account(to), amount: Amount::new(amount) }
}

fn pay(time_ms: u64, card: &str) -> Vec<TimedEntry> {
    let order = Details::new("order", "", None).unwrap();
    vec![(time_ms, transfer("till", card, 5), Details::default()), (time_ms, transfer(card, "till", 5), order)]
}

fn replace(time_ms: u64, old: &str, new: &str) -> Vec<TimedEntry> {
    let freeze = Action::Set { account: account(old), state: AccountState::Frozen };
    vec![
        (time_ms, freeze, Details { successor: Some(account(new).into()), ..Details::default() }),
        (time_ms, transfer(old, new, 0), Details { replaces: Some(account(old).into()), ..Details::default() }),
    ]
}

fn reopen(time_ms: u64, card: &str) -> Vec<TimedEntry> {
    vec![(time_ms, Action::Set { account: account(card), state: AccountState::Open }, Details::default())]
}

/// Settles these steps in their order, and opens the file again after each. Returns the number of reported duplicates,
/// and the payers of those that a search marks.
fn duplicates<'a>(steps: impl IntoIterator<Item = &'a Vec<TimedEntry>>) -> (usize, Vec<AccountId>) {
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("index");
    let mut chain = RandomChain::of(0, vec![account("till")]);
    let mut index = chain.open(&path);

    let openings = ["old", "mid", "new"].map(|card| (1, Action::Open { account: account(card) }, Details::default()));
    let mut reported = 0;
    for (time_ms, action, details) in openings.into_iter().chain(steps.into_iter().flatten().cloned()) {
        let mut extras = Extras::default();
        extras.push(0, 1, time_ms);
        if !details.is_empty() {
            extras.put(Seq(1), details);
        }
        let operations = vec![Operation { id: TransferId::from_parts(time_ms, 1), action }];
        let runs = vec![Run { origin: account("till").home(), first: Seq(1), operations }];
        let (height, tip) = chain.tip();
        chain.blocks.push(Arc::new(Block::with_extras(height.next(), tip, Hash::ZERO, runs, vec![extras]).unwrap()));

        chain.add_missing_blocks(&mut index);
        reported += index.paid_twice.len();

        let successors = index.successors.clone();
        drop(index);
        index = chain.open(&path);
        index.successors = successors;
    }

    let search = ReferenceSearch::new("order", ReferOptions::default());
    let found = index.find_by_reference(&search, 10, &|_| true).unwrap().entries;
    let is_marked = |paid: &&Referred| {
        found.iter().any(|other| other.time_ms < paid.time_ms && other.paid_entry().is_duplicate(&paid.paid_entry()))
    };
    (reported, found.iter().filter(is_marked).map(|paid| paid.from).collect())
}

#[test]
fn c20_a_duplicate_is_reported_once_in_whichever_order_its_payments_and_replacements_are_settled() {
    let steps = [pay(100, "old"), replace(200, "old", "mid"), replace(300, "mid", "new"), pay(400, "new")];
    let orders = (0..256_usize).map(|digits| [0, 2, 4, 6].map(|shift| digits >> shift & 3));

    for order in orders.filter(|order| BTreeSet::from(*order).len() == 4) {
        assert_eq!(duplicates(order.map(|step| &steps[step])), (1, vec![account("new")]), "{order:?}");
    }
}

#[test]
fn c20_the_lost_card_can_be_the_later_payer_and_two_new_cards_can_pay_the_same_order() {
    let lost_card_last = [replace(100, "old", "new"), pay(200, "new"), pay(300, "old")];
    assert_eq!(duplicates(&lost_card_last), (1, vec![account("old")]));

    let replaced_twice = [replace(100, "old", "mid"), replace(100, "old", "new"), pay(200, "mid"), pay(300, "new")];
    assert_eq!(duplicates(&replaced_twice), (1, vec![account("new")]));
}

#[test]
fn c20_merged_cards_and_a_reopened_card_belong_to_other_customers() {
    for steps in [
        vec![pay(100, "old"), pay(200, "new"), replace(300, "old", "new")],
        vec![pay(100, "old"), replace(200, "mid", "new"), replace(300, "old", "new"), pay(400, "new")],
        vec![replace(100, "old", "new"), reopen(200, "old"), pay(300, "old"), pay(400, "new")],
    ] {
        assert_eq!(duplicates(&steps), (0, Vec::new()), "{steps:?}");
    }
}

#[test]
fn c20_one_payment_out_of_both_cards_is_no_duplicate() {
    assert_eq!(duplicates(&[replace(100, "old", "new"), pay(200, "old"), pay(200, "new")]), (0, Vec::new()));
}
