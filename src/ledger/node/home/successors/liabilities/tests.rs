use crate::ledger::node::home::tests::sites::{Sites, account, outcomes, payment};
use crate::ledger::{AccountOrder, AccountState, Change, Details, LEVEL_WITH_SCHEDULES, Order, RepetitionFacts, Wait};

const HOLD: u128 = 1_000;

/// Returns a name that sorts by its number.
fn card(number: u128) -> String {
    format!("card-{number:02}@A")
}

/// Runs a test with 70 cards, of which the one with this number has a hold.
fn run_with_hold_on(holder: u128, test: impl Fn(&mut Sites)) {
    let names: Vec<_> = (0..70).map(card).collect();
    let opening: Vec<_> = names.iter().map(|name| (name.as_str(), u64::from(*name == card(holder)))).collect();

    Sites::run(&opening, |sites| {
        sites.change("A", Change::Level(LEVEL_WITH_SCHEDULES));
        let hold = Details { until_ms: Some(1 << 40), ..Details::default() };
        assert_eq!(sites.pay("A", &payment(HOLD, &card(holder), 1, hold)), "approved");
        test(sites);
    });
}

fn release(sites: &mut Sites, holder: u128) {
    let release = Details { from_hold: Some(HOLD.into()), ..Details::default() };
    assert_eq!(sites.pay("A", &payment(HOLD + 1, &card(holder), 0, release)), "approved");
}

fn change(id: u128, part: &str, state: AccountState, successor: Option<u128>) -> Order {
    let details = Details { successor: successor.map(|new| account(&card(new)).into()), ..Details::default() };
    Order::Account(AccountOrder::new((id.into(), account(part), Some(state)), Wait::Local, details).into())
}

fn replace(id: u128, old: u128, new: u128) -> Order {
    change(id, &card(old), AccountState::Frozen, Some(new))
}

fn reopen(id: u128, part: &str) -> Order {
    change(id, part, AccountState::Open, None)
}

fn send(sites: &mut Sites, order: &Order) -> String {
    outcomes(&sites.running("A").execute(1, order)).concat()
}

fn replace_all(sites: &mut Sites, replacements: impl Iterator<Item = (u128, u128)>) {
    for (old, new) in replacements {
        assert_eq!(send(sites, &replace(old + 1, old, new)), "approved", "{old} by {new}");
    }
}

#[test]
fn c19_the_65th_replacement_is_refused_only_while_the_first_card_has_a_hold() {
    run_with_hold_on(0, |sites| {
        replace_all(sites, (0..64).map(|old| (old, old + 1)));
        sites.settle(&["A"]);
        sites.at("A");

        assert_eq!(send(sites, &replace(100, 64, 65)), "replacement_limit");
        assert_eq!(send(sites, &replace(101, 64, 99)), "replacement_limit", "nobody opens a card in vain");
        assert_eq!(send(sites, &replace(102, 63, 64)), "approved", "a confirmation");

        release(sites, 0);
        assert_eq!(send(sites, &replace(103, 64, 65)), "approved");
    });
}

#[test]
fn c19_a_replay_passes_and_a_card_that_has_dropped_out_stops_no_replacement() {
    run_with_hold_on(0, |sites| {
        replace_all(sites, (0..64).map(|old| (old, old + 1)));

        assert_eq!(send(sites, &replace(100, 64, 65).repeated(1, RepetitionFacts::default())), "approved");
        assert_eq!(send(sites, &replace(101, 65, 66)), "approved");
    });
}

#[test]
fn c19_a_merger_is_refused_if_it_displaces_a_hold_on_either_side() {
    // The cards 1 to 64 are merged into card 69, and among equally near cards, the last names drop out.
    for (holder, merged, outcome) in [
        (64, 0, "replacement_limit"),
        (64, 65, "approved"),
        (65, 65, "replacement_limit"),
        (63, 0, "approved"),
        (0, 0, "approved"),
    ] {
        run_with_hold_on(holder, |sites| {
            replace_all(sites, (1..=64).map(|old| (old, 69)));
            assert_eq!(send(sites, &replace(100, merged, 69)), outcome, "a hold on {holder}, merging {merged}");
        });
    }
}

#[test]
fn c19_a_replaced_card_is_reopened_only_without_holds_in_its_lineage_or_by_a_replay() {
    run_with_hold_on(1, |sites| {
        replace_all(sites, (0..3).map(|old| (old, old + 1)));
        assert_eq!(send(sites, &change(100, &card(3), AccountState::Frozen, None)), "approved");
        sites.at("A");

        let outcomes = [0, 1, 2, 3].map(|number| send(sites, &reopen(101, &card(number))));
        assert_eq!(outcomes, ["approved", "has_debts_or_holds", "has_debts_or_holds", "approved"]);
        assert_eq!(send(sites, &reopen(102, &card(2)).repeated(1, RepetitionFacts::default())), "approved");

        release(sites, 1);
        assert_eq!(send(sites, &reopen(103, &card(1))), "approved");
    });
}
