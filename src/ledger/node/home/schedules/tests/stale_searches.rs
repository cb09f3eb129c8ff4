//! Tests of orders whose search for a lost card's payments has become stale (C18).

use super::replacement::{BLANK, run_with_blank_card};
use super::*;
use crate::ledger::{ArrivalNumber, Past};

/// Returns a sale with a reference, for which the service has just searched.
fn sale(home: &Home, id: u128, card: &str) -> Leg {
    let mut sale = payment(id, card, 5, Details::new("order-7", "", None).unwrap());
    sale.past = Past { reached: home.bank().height(), ..Past::default() };
    Leg { searched: home.search_stamp(), ..sale.into() }
}

fn submit(home: &mut Home, leg: Leg) -> Vec<Effect<HomeAction>> {
    home.submit_legs([ticket(0)], &[leg], false)
}

/// Returns the only search that these effects ask for. They must answer nobody.
fn requested_search(effects: &[Effect<HomeAction>]) -> (ArrivalNumber, Vec<Leg>) {
    let searches = effects.iter().filter_map(|effect| match effect {
        Effect::Act(HomeAction::Search(number, legs)) => Some((*number, legs.clone())),
        _ => None,
    });
    assert!(outcomes(effects).is_empty(), "{effects:?}");
    let [search] = searches.collect::<Vec<_>>().try_into().unwrap();
    search
}

/// Ends a search that has found nothing.
fn find_nothing(home: &mut Home, (number, mut legs): (ArrivalNumber, Vec<Leg>)) -> Vec<Effect<HomeAction>> {
    legs[0].searched = home.search_stamp();
    home.end_search(number, Some(legs))
}

/// Lets a replacement overtake a sale of the new card, and returns the search that follows.
fn overtake(home: &mut Home, until: Deadline) -> (ArrivalNumber, Vec<Leg>) {
    let mut leg = sale(home, 3, BLANK);
    leg.payment.until = until;
    assert_eq!(send(home, replace(2, "gift-1@A", BLANK)), "approved");
    requested_search(&submit(home, leg))
}

#[test]
fn c18_a_waiting_order_is_searched_again_when_a_block_makes_its_payer_a_successor() {
    run_with_blank_card(|sites| {
        assert_eq!(send(at(sites, "C", NOON), replace(2, "gift-1..A@C", BLANK)), "approved");
        let home = at(sites, "A", NOON);
        assert!(outcomes(&submit(home, sale(home, 3, BLANK))).is_empty());

        sites.settle(&["C"]);
        let search = requested_search(&sites.catch_up("A"));
        assert_eq!(outcomes(&find_nothing(sites.running("A"), search)), ["approved"]);
    });
}

#[test]
fn c18_a_replacement_delays_no_order_of_another_card() {
    run_with_blank_card(|sites| {
        let home = at(sites, "A", NOON);
        let other = sale(home, 3, "plan@A");
        assert_eq!(send(home, replace(2, "gift-1@A", BLANK)), "approved");
        let fresh = sale(home, 4, BLANK);
        assert_eq!(send(home, replace(5, "gift-2@A", "pool@A")), "approved");

        assert_eq!(outcomes(&submit(home, other)), ["approved"]);
        assert_eq!(outcomes(&submit(home, fresh)), ["approved"]);
    });
}

#[test]
fn c18_an_order_keeps_its_id_and_its_reference_during_its_search() {
    run_with_blank_card(|sites| {
        let home = at(sites, "A", NOON);
        let search = overtake(home, Deadline::NEVER);

        let mut giving_up = sale(home, 4, BLANK);
        giving_up.payment.until = Deadline::PASSED;
        assert_eq!(outcomes(&submit(home, giving_up)), ["Busy"], "R20");

        assert_eq!(outcomes(&home.cancel(ticket(1), account(BLANK), 3.into())), ["cancelled", "cancelled"]);
        assert_eq!(find_nothing(home, search), []);
    });
}

#[test]
fn c18_a_late_order_is_refused_only_after_its_search() {
    run_with_blank_card(|sites| {
        let search = overtake(at(sites, "A", NOON), Deadline(100));

        let home = tell_time(sites.running("A"), NOON + 200, NOON + 200);
        assert!(outcomes(&home.pass_deadlines()).is_empty());
        assert_eq!(outcomes(&find_nothing(home, search)), ["too_late"]);
    });
}

#[test]
fn c18_a_change_during_the_search_needs_another_one_and_a_failed_search_decides_nothing() {
    run_with_blank_card(|sites| {
        let home = at(sites, "A", NOON);
        let (number, mut legs) = overtake(home, Deadline::NEVER);
        legs[0].searched = home.search_stamp();
        assert_eq!(send(home, replace(5, "gift-2@A", BLANK)), "approved");

        let (number, _) = requested_search(&home.end_search(number, Some(legs)));
        assert_eq!(outcomes(&home.end_search(number, None)), ["Busy"]);
        assert_eq!(home.parked_len(), 0);
    });
}
