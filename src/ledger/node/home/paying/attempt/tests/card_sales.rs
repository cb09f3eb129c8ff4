//! A gift card is sold only while nobody owns it (Q5).

use super::*;
use crate::ledger::card_sale::{CardSale, SaleKind, mark_for_sale};
use crate::ledger::{Opening, Removal};

const GIFT_CARD: &str = "gift@A";

/// Returns a till that has opened the gift card for a sale, and has paid nothing into it.
fn till_with_unsold_card() -> Till {
    let mut till = Till::with_terms();
    let opening = Opening { id: mark_for_sale(0.into()), account: account(GIFT_CARD), wait: Wait::Local };
    assert_eq!(codes(&till.home.open(ticket(0), opening)), ["approved"]);
    till
}

fn top_up(id: u128, amount: u64) -> Leg {
    fixed(id, "alice@A", amount).with(|share| share.request.to = account(GIFT_CARD))
}

fn sale(id: u128, kind: SaleKind, price: u64) -> Leg {
    Leg { sale: Some(Box::new(CardSale::new(kind))), ..top_up(id, price) }
}

fn is_refused_as_taken((answer, _): &Told) -> bool {
    matches!(answer.refusal(), Some(Refusal::AccountExists { .. }))
}

#[test]
fn q5_only_the_first_of_two_sales_of_a_card_is_paid() {
    let mut till = till_with_unsold_card();
    assert!(is_approved(&till.pay(&sale(1, SaleKind::First, 10))));

    let second = till.pay(&sale(2, SaleKind::First, 15));

    assert!(is_refused_as_taken(&second), "{second:?}");
    assert_eq!((till.has("alice@A"), till.has(GIFT_CARD)), (30, 10));
}

#[test]
fn q5_an_unsold_card_is_sold_by_another_order_once_no_payment_to_it_is_pending() {
    let mut till = till_with_unsold_card();
    assert_eq!(till.pay(&top_up(1, 60)), WAITS);

    let too_early = till.pay(&sale(2, SaleKind::Resale, 10));
    assert!(is_refused_as_taken(&too_early), "{too_early:?}");

    drop(till.home.cancel(ticket(1), account("alice@A"), 1.into()));
    assert!(is_approved(&till.pay(&sale(3, SaleKind::Resale, 10))));
    assert_eq!((till.has("alice@A"), till.has(GIFT_CARD)), (30, 10));
}

#[test]
fn q5_an_unsold_card_is_sold_after_its_home_has_opened_an_inherited_part() {
    let mut till = Till::with_terms();
    let removal = Change::Remove(Removal::new(node("C"), node("A"), 0.into(), [].into()));
    let bank = till.home.bank();
    till.apply(Block::of_change(Height(2), bank.tip(), bank.state(), removal).unwrap().into());
    till.restart();

    for (id, name) in [(mark_for_sale(1.into()), GIFT_CARD), (2.into(), "gift..A@C")] {
        let opening = Opening { id, account: account(name), wait: Wait::Local };
        assert_eq!(codes(&till.home.open(ticket(0), opening)), ["approved"], "{name}");
    }

    assert!(is_approved(&till.pay(&sale(3, SaleKind::Resale, 10))));
    assert_eq!((till.has("alice@A"), till.has(GIFT_CARD)), (30, 10));
}
