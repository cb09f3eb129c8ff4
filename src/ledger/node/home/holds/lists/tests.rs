use crate::ledger::node::home::Home;
use crate::ledger::node::home::tests::sites::{Sites, account, outcomes, payment};
use crate::ledger::node::home::tests::ticket;
use crate::ledger::{Change, Details, Found, LEVEL_WITH_KEYS, Leg, ReferenceKind};

const BALANCES: [(&str, u64); 5] = [("promo@A", 0), ("plan@A", 4), ("pack@A", 10), ("new@A", 10), ("other@A", 10)];
const LIST: [&str; 3] = ["promo@A", "plan@A", "pack@A"];

fn leg(id: u128, payers: &[&str], amount: u64, details: &Details) -> Leg {
    let others = payers[1..].iter().map(|payer| payment(id, payer, amount, details.clone())).collect();
    Leg { others, ..payment(id, payers[0], amount, details.clone()).into() }
}

/// Decides a leg whose references the index does not know.
fn submit(home: &mut Home, mut leg: Leg) -> String {
    for share in leg.shares_mut() {
        share.past.reached = home.bank().height();
    }
    outcomes(&home.submit_legs([ticket(0)], &[leg], false)).concat()
}

fn call() -> Details {
    Details::new("call", "", None).unwrap()
}

fn hold() -> Details {
    call().naming(ReferenceKind::Hold).held_until(1_000_000)
}

#[test]
fn l15_a_hold_uses_its_reference_for_its_whole_list_and_never_as_a_payment() {
    Sites::run(&BALANCES, |sites| {
        sites.change("A", Change::Level(LEVEL_WITH_KEYS));
        assert_eq!(submit(sites.at("A"), leg(1, &LIST, 10, &hold())), "approved");
        assert_eq!(submit(sites.at("A"), leg(2, &["promo@A", "new@A"], 10, &hold())), "Conflict");
        assert_eq!(submit(sites.at("A"), leg(3, &LIST, 10, &hold())), "paid_before");
        assert_eq!(submit(sites.at("A"), leg(4, &["promo@A", "new@A"], 10, &call())), "approved");
    });
}

#[test]
fn k2_entries_of_0_lack_a_reference_that_could_be_taken_for_a_payments() {
    Sites::run(&BALANCES, |sites| {
        sites.change("A", Change::Level(LEVEL_WITH_KEYS));
        let as_text = leg(1, &["promo@A", "pack@A"], 1, &call().held_until(1_000_000));
        let home = sites.at("A");
        assert_eq!(submit(home, as_text), "approved");
        assert_eq!(home.local.time_and_details_of(home.last_seq()).1.unwrap().reference, None);
    });
}

#[test]
fn l15_a_charge_uses_its_reference_for_exactly_the_payers_that_its_hold_named() {
    for is_settled in [false, true] {
        Sites::run(&BALANCES, |sites| {
            sites.change("A", Change::Level(LEVEL_WITH_KEYS));
            assert_eq!(submit(sites.at("A"), leg(1, &LIST, 10, &hold())), "approved");
            // An unrelated payment with the id of the hold does not put its payer on the list.
            assert_eq!(submit(sites.at("A"), leg(1, &["other@A"], 1, &Details::default())), "approved");
            if is_settled {
                sites.settle(&["A"]);
            }

            let with_stranger = ["promo@A", "plan@A", "pack@A", "other@A"];
            assert_eq!(submit(sites.at("A"), leg(2, &with_stranger, 3, &call().out_of(1.into()))), "approved");
            assert_eq!(sites.at("A").holds_about(account("shop@B")), []);
            assert_eq!(sites.at("A").spendable(account("pack@A")).unwrap().units(), 10);

            for (id, (payer, expected)) in
                (3..).zip([("promo@A", "Conflict"), ("pack@A", "Conflict"), ("other@A", "approved")])
            {
                assert_eq!(submit(sites.at("A"), leg(id, &[payer, "new@A"], 3, &call())), expected, "{payer}");
            }
        });
    }
}

#[test]
fn q4_an_open_hold_is_described_without_its_block_as_it_was_in_the_log() {
    Sites::run(&BALANCES, |sites| {
        sites.change("A", Change::Level(LEVEL_WITH_KEYS));
        let story = |home: &Home| {
            let facts = |found: Found| {
                let details = found.details.clone().unwrap();
                (found.from, found.action(), found.parts, details.until_ms, details.note)
            };
            let mut entries: Vec<_> = home.trace_hold(1.into()).into_iter().map(facts).collect();
            entries.sort_by_key(|(payer, ..)| *payer);
            entries
        };
        assert_eq!(submit(sites.at("A"), leg(1, &LIST, 10, &hold())), "approved");
        assert_eq!(submit(sites.at("A"), leg(1, &["other@A"], 2, &hold())), "approved");
        let unsettled = story(sites.at("A"));
        assert_eq!(unsettled.len(), 4);

        sites.settle(&["A"]);
        let home = sites.running("A");
        let is_settled_with_details =
            |found: &Found| found.approval_with_details().is_some_and(|approval| approval.height.is_some());
        assert!(home.trace_hold(1.into()).iter().all(is_settled_with_details));
        assert_eq!(story(home), unsettled);

        // The list stays until the last of its parts has ended.
        let end = Details::default().out_of(1.into());
        for (id, payer, listed) in [(2, "plan@A", 4), (3, "pack@A", 1), (4, "other@A", 0)] {
            assert_eq!(submit(home, leg(id, &[payer], 0, &end)), "approved");
            assert_eq!(home.holds.lists.traces(&home.local, 1.into()).len(), listed);
        }
    });
}
