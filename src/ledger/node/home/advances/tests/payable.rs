//! Tests of the figures in the refusal of a site that cannot reach all others (A14).

use super::*;
use crate::ledger::Split;
use crate::ledger::node::home::tests::sites::outcomes;

impl Site {
    /// Returns the facts of the last leg of a refused order, after a collection that has missed C.
    fn facts_of_refusal(&mut self, legs: &[Leg]) -> Split {
        let mut effects = self.submit(legs);
        effects.extend(self.home.collection_done(u64::MAX - 1, Some(&[node("C")].into())));

        let facts = effects.iter().find_map(|effect| match effect {
            Effect::Act(HomeAction::Reply(_, answers)) => answers.split_of(legs.len() as u64 - 1).cloned(),
            _ => None,
        });
        facts.expect("a refusal with facts")
    }

    fn payable_of(&mut self, leg: Leg) -> u64 {
        self.facts_of_refusal(&[leg]).payable.unwrap().units()
    }
}

#[test]
fn a14_payable_counts_the_funds_at_connected_sites_and_the_advance_on_top() {
    for (mut site, of_sale, of_hold) in [
        (Site::new(), 20, 0),
        (Site::new().without("C"), 50, 50),
        (Site::beside_dead_funds(), 70, 70),
        (Site::beside_dead_funds().owed_by(ANN), 50, 50),
    ] {
        let legs = [site.sale(ANN, 500), site.hold(ANN, 500)];
        assert_eq!(legs.map(|leg| site.payable_of(leg)), [of_sale, of_hold]);
    }
}

#[test]
fn a14_payable_omits_the_funds_that_are_on_their_way_to_an_unreachable_site() {
    let mut site = Site::new();
    site.pay("A", ANN, 10, Details::default());
    site.pay(ANN, "ann@B", 4, Details::default());

    let [refused, payable] = [500, 26].map(|amount| site.sale(ANN, amount));
    assert_eq!(site.payable_of(refused), 26);
    assert!(site.approves(&payable));
}

#[test]
fn a14_a_partial_payment_waits_for_funds_that_only_free_the_limit() {
    const POOR: &str = "poor..B@A";
    let mut site = Site::beside_dead_funds().owed_by(POOR);
    let mut sale = site.sale(POOR, 500);
    sale.manner.is_up_to = true;

    assert_eq!(answer(&site.submit(&[sale])), None);
    site.settle(&[]);
    assert_eq!(site.collect_at(1_000), [""; 0]);
}

#[test]
fn a14_payable_stays_within_the_daily_limit() {
    // An advance counts for the daily limit besides its sale.
    let mut site = Site::new().limited_to("25");
    site.pay("A", ANN, 4, Details::default());
    let [refused, too_large, payable] = [25, 15, 14].map(|amount| site.sale(ANN, amount));
    assert_eq!(site.payable_of(refused), 14);
    assert_eq!([too_large, payable].map(|sale| outcomes(&site.submit(&[sale])).concat()), ["site_limit", "approved"]);
}

#[test]
fn a14_a_client_is_offered_no_more_than_it_may_pay_at_a_time() {
    let mut site = Site::new();
    let mut sale = site.sale(ANN, 25);
    sale.allowance.most = Some(Amount::new(15));
    assert_eq!(outcomes(&site.submit(&[sale])), ["over_limit"]);
}

#[test]
fn a14_the_refusal_of_a_raised_hold_counts_the_old_hold() {
    let mut site = Site::lending_to_holds();
    site.pay("A", ANN, 50, Details::default());
    let old = site.hold(ANN, 50);
    assert!(site.approves(&old));

    // Her funds are 100 in all, but only 50 of them are free.
    let mut release = site.sale(ANN, 0);
    release.payment.details.from_hold = Some(old.payment.request.id);
    let raised = site.hold(ANN, 53);
    let Split { obstacle, payable, .. } = site.facts_of_refusal(&[release, raised]);
    assert_eq!((obstacle, payable), (Some(Obstacle::NotASale), Some(Amount::new(50))));
}
