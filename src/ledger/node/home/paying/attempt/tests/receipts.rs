//! What a client learns besides the decision (Q6).

use super::*;

/// Returns the tickets whose answers say that an earlier request had the same id.
#[cfg(feature = "node")]
fn tickets_with_known_id(effects: &[Effect<HomeAction>]) -> Vec<u64> {
    replies(effects).flat_map(Answers::known_ids).copied().collect()
}

#[test]
#[cfg(feature = "node")]
fn a_repeated_approval_lists_what_each_payer_paid_so_that_refunds_can_be_looked_up() {
    let mut till = Till::with_terms();
    let order = [fixed(1, "card@A,alice@A", 35)];
    assert_eq!(codes(&till.send(&order, false)), ["approved"]);

    let retry = till.send(&order, false);

    let entries = replies(&retry).next().unwrap().clone().take_repeated();
    let paid: Vec<_> = entries.iter().map(|(_, entry)| (entry.part.from, entry.part.amount.units())).collect();
    assert_eq!(paid, [(account("card@A"), 30), (account("alice@A"), 5)]);
}

#[test]
#[cfg(feature = "node")]
fn only_the_copy_of_a_waiting_payment_is_told_that_its_id_was_known() {
    let mut till = Till::new();
    let order = [up_to(1, "card@A", 50)];
    assert_eq!(told(&till.home.submit_legs([ticket(0)], &order, false)), WAITS);
    assert_eq!(told(&till.home.submit_legs([ticket(1)], &order, false)), WAITS);

    let effects = till.collect(&[]);

    assert_eq!(codes(&effects), ["approved", "approved"]);
    assert_eq!(tickets_with_known_id(&effects), [1]);
}

#[test]
#[cfg(feature = "node")]
fn a_new_id_for_a_paid_reference_is_not_reported_as_known() {
    let mut till = Till::with_terms();
    let order = |id| [fixed(id, "card@A", 5).for_order(1)];
    assert_eq!(codes(&till.send(&order(1), false)), ["approved"]);

    let same_id = till.send(&order(1), false);
    assert_eq!(tickets_with_known_id(&same_id), [0]);

    let new_id = till.send(&order(2), false);
    assert_eq!(codes(&new_id), ["paid_before"]);
    assert!(tickets_with_known_id(&new_id).is_empty());
}

#[test]
fn q6_a_receipt_counts_an_unsettled_payment_once_wherever_the_payee_is() {
    for (payee, balance_after) in [("shop@A", 5), ("bob@B", 14)] {
        let payment = fixed(1, "card@A", 5).with(|share| share.request.to = account(payee));

        let effects = Till::new().send(&[Leg { tells_accounts: true, ..payment }], false);

        let rows = &replies(&effects).next().unwrap().split().unwrap().accounts;
        let balances: Vec<_> = rows.iter().map(|row| (row.account, row.available.units())).collect();
        assert_eq!(balances, [(account("card@A"), 25), (account(payee), balance_after)]);
    }
}

#[test]
fn a_refusal_says_whether_the_funds_at_unreachable_sites_would_be_enough() {
    for (leg, silent, expected) in [
        (fixed(1, "alice@A", 90), "B", Some(true)),
        (fixed(1, "alice@A", 91), "B", Some(false)),
        (fixed(1, "alice@A", 91), "C", None),
        (fixed(1, "alice@A", 90).held(), "B", Some(true)),
        (fixed(1, "card@A,alice@A", 120), "B", Some(true)),
        (up_to(1, "bob..B@A", 500), "B", Some(true)),
    ] {
        let mut till = Till::with_terms();
        assert_eq!(till.pay(&leg), WAITS);

        for effects in [till.collect(&[silent]), till.send(std::slice::from_ref(&leg), false)] {
            assert_eq!(codes(&effects), ["insufficient_funds"]);
            assert_eq!(replies(&effects).next().unwrap().split().and_then(|split| split.enough), expected, "{leg:?}");
        }
    }
}

#[test]
fn r22_the_refusal_of_a_late_list_has_the_funds_of_all_its_payers() {
    let mut till = Till::with_terms();
    till.wait(5_000);
    let late = fixed(1, "card@A,alice@A", 60).with(|share| share.until = Deadline(1_000));

    for _ in 0..2 {
        let (Answer::Refused(grounds), _) = till.pay(&late) else { panic!("not refused") };
        assert_eq!(grounds.spendable(), Some(Amount::new(70)));
    }
}
