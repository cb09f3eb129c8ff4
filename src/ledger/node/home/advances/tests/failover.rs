//! Tests of the advances that a site makes only with the setting `--advance-also`, and of those of a limited site.

use super::*;
use crate::ledger::node::home::tests::sites::outcomes;
use crate::ledger::{AdvanceAdvice, SiteLimits, Split};

const HOLDS: AdvanceAlso = AdvanceAlso { holds: true, packs: false };

impl Site {
    pub(super) fn lending_to_holds() -> Self {
        let mut site = Self::new();
        site.home.set_advance_also(HOLDS);
        site
    }

    /// Returns the site while only this peer is down, so that it has a quorum.
    pub(super) fn without(mut self, down: &str) -> Self {
        drop(["B", "C"].map(|peer| self.home.set_link(node(peer), peer != down)));
        self
    }

    /// Returns a site that lends to holds while C is down. Two customers have 100 at C, besides what they have at B.
    pub(super) fn beside_dead_funds() -> Self {
        let genesis = genesis_with(&[("ann..B@C", 100), ("poor..B@C", 100)]);
        let mut site = Self::of(&genesis, crate::ledger::LEVEL_WITH_ADVANCES, HomeLimits::default());
        site.home.set_advance_also(HOLDS);
        site.without("C")
    }

    /// Lends the whole limit to a customer while B is down too.
    pub(super) fn owed_by(mut self, debtor: &str) -> Self {
        drop(self.home.set_link(node("B"), false));
        assert!(self.sells(debtor, 20));
        self.without("C")
    }

    /// Ends a collection that has missed C at this time, and returns the answers.
    pub(super) fn collect_at(&mut self, now_ms: u64) -> Vec<String> {
        self.home.set_now(Deadline(now_ms));
        let mut effects = self.home.pass_deadlines();
        effects.extend(self.home.collection_done(u64::MAX - 1, Some(&[node("C")].into())));
        outcomes(&effects)
    }

    pub(super) fn limited_to(mut self, daily: &str) -> Self {
        let limits = SiteLimits { parts: vec!["*@*".parse().unwrap()], daily: vec![daily.into()], entries: 100 };
        self.home.limit_site(node("A"));
        self.home.set_site_limits(&[(node("A"), limits)].into());
        self
    }

    pub(super) fn hold(&mut self, from: &str, amount: u64) -> Leg {
        let mut hold = self.sale(from, amount);
        hold.payment.details.until_ms = Some(u64::MAX);
        hold
    }

    pub(super) fn submit(&mut self, legs: &[Leg]) -> Vec<Effect<HomeAction>> {
        self.home.submit_legs([ticket(0), ticket(1)].into_iter().take(legs.len()), legs, legs.len() > 1)
    }

    /// Returns the obstacle and the advice of a refusal.
    fn refusal_of(&mut self, legs: &[Leg]) -> (Obstacle, Option<AdvanceAdvice>) {
        let explained = self.submit(legs).into_iter().find_map(|effect| match effect {
            Effect::Act(HomeAction::Reply(_, answers)) => {
                let Split { obstacle, advice, .. } = *answers.split()?;
                Some((obstacle?, advice))
            }
            _ => None,
        });
        explained.expect("a refusal with an obstacle")
    }
}

fn settles(effects: &[Effect<HomeAction>]) -> bool {
    effects.iter().any(|effect| matches!(effect, Effect::Act(HomeAction::Settle(_))))
}

#[test]
fn a5_a_hold_borrows_once_and_whatever_its_end_frees_repays_the_float() {
    for (charged, state) in [(15, [0, 15, 15]), (4, [0, 4, 26]), (0, [0, 0, 30])] {
        let mut site = Site::lending_to_holds();
        let hold = site.hold(ANN, 15);
        assert!(site.approves(&hold) && site.approves(&hold));
        assert_eq!(site.state(), [0, 15, 15]);

        site.pay(ANN, "shop@A", charged, Details::default().out_of(hold.payment.request.id));
        assert_eq!(site.state(), state, "{charged}");
    }
}

#[test]
fn a5_the_word_packs_alone_lends_to_no_hold() {
    let mut site = Site::new();
    site.home.set_advance_also(AdvanceAlso { holds: false, packs: true });
    let hold = site.hold(ANN, 5);

    let advice = AdvanceAdvice { also: AdvanceAlso::ALL, remaining: None };
    assert_eq!(site.refusal_of(&[hold]), (Obstacle::NotASale, Some(advice)), "the advice keeps the present word");
}

#[test]
fn a8_the_advice_for_a_hold_has_all_that_it_needs() {
    let advice = |remaining| Some(AdvanceAdvice { also: HOLDS, remaining });
    let mut site = Site::new();
    let [small, large, without_float] = [5, 25, 5].map(|amount| site.hold(ANN, amount));

    for _retry in 0..2 {
        assert_eq!(site.refusal_of(std::slice::from_ref(&small)), (Obstacle::NotASale, advice(None)));
    }
    assert_eq!(site.refusal_of(&[large]), (Obstacle::NotASale, advice(Some(Obstacle::AdvanceLimit))));

    site.home.set_floats(Vec::new());
    assert_eq!(site.refusal_of(&[without_float]), (Obstacle::NoFloat, advice(Some(Obstacle::NoFloat))));
    let sale = site.sale(ANN, 5);
    assert_eq!(site.refusal_of(&[sale]), (Obstacle::NoFloat, None));
}

#[test]
fn a8_a_group_gets_no_advance_and_no_advice_about_settings() {
    let hopeless = Some(AdvanceAdvice { also: AdvanceAlso::default(), remaining: Some(Obstacle::NotASale) });
    for mut site in [Site::new(), Site::lending_to_holds()] {
        let group = [site.hold(ANN, 5), site.sale("A", 5)];
        assert_eq!(site.refusal_of(&group), (Obstacle::NotASale, None));

        site.home.set_floats(Vec::new());
        let group = [site.hold(ANN, 5), site.sale("A", 5)];
        assert_eq!(site.refusal_of(&group), (Obstacle::NoFloat, hopeless));
    }
}

#[test]
fn a11_only_a_full_approval_from_unreachable_funds_skips_the_collection() {
    let is_answered = |mut site: Site, amount, change: fn(&mut Leg)| {
        let mut sale = site.sale(ANN, amount);
        change(&mut sale);
        answer(&site.submit(&[sale])).is_some()
    };
    let lender = || Site::lending_to_holds().without("B");

    assert!(is_answered(lender(), 20, |_| ()));
    assert!(!is_answered(Site::new().without("B"), 20, |_| ()), "without the setting");
    assert!(!is_answered(Site::lending_to_holds().without("C"), 20, |_| ()), "her funds are within reach");
    assert!(!is_answered(lender(), 21, |_| ()), "a refusal");
    assert!(!is_answered(lender(), 21, |sale| sale.manner.is_up_to = true), "a partial payment");
    assert!(!is_answered(lender(), 20, |sale| sale.manner.is_alone = false), "not from a till");
}

/// Returns what Ann owes and what the second payer has left, after an order that must be approved at once.
fn owed_and_left_after(mut site: Site, price: u64) -> [u64; 2] {
    let mut sale = site.sale(ANN, price);
    sale.others = vec![described(Request { from: account("A"), ..sale.payment.request }, Details::default())];

    assert!(site.approves(&sale));
    [site.home.local.owed_by(account(ANN)), site.home.spendable(account("A")).unwrap()].map(Amount::units)
}

#[test]
fn a13_the_first_payer_borrows_up_to_the_limit_before_the_second_pays() {
    for (price, expected) in [(15, [15, 100]), (40, [20, 80])] {
        assert_eq!(owed_and_left_after(Site::lending_to_holds().without("B"), price), expected);
        assert_eq!(owed_and_left_after(Site::lending_to_holds(), price), expected, "without a quorum");
    }
}

#[test]
fn a13_only_funds_at_unreachable_sites_back_a_loan_that_is_not_needed() {
    let genesis = genesis_with(&[("ann..B@C", 3)]);
    let mut site = Site::of(&genesis, crate::ledger::LEVEL_WITH_ADVANCES, HomeLimits::default()).without("C");
    site.home.set_advance_also(HOLDS);

    let mut sale = site.sale(ANN, 60);
    sale.others = vec![described(Request { from: account("A"), ..sale.payment.request }, Details::default())];
    assert_eq!(answer(&site.submit(&[sale])), None, "her 50 at B come first");
    site.settle(&[]);

    assert_eq!(outcomes(&site.settle(&[50])), ["approved"]);
    assert_eq!((site.state(), site.home.spendable(account("A"))), ([0, 3, 27], Some(Amount::new(93))));
}

#[test]
fn a13_a_limited_site_and_one_without_the_setting_spend_their_local_funds_first() {
    assert_eq!(owed_and_left_after(Site::lending_to_holds().limited_to("100").without("B"), 15), [0, 85]);
    assert_eq!(owed_and_left_after(Site::new(), 15), [0, 85]);
}

#[test]
fn a13_the_second_payer_pays_if_the_log_has_no_room_for_a_loan() {
    let limits = HomeLimits { log_entries_max: 3, ..HomeLimits::default() };
    let mut site = Site::at_level(crate::ledger::LEVEL_WITH_ADVANCES, limits);
    site.home.set_advance_also(HOLDS);
    assert_eq!(owed_and_left_after(site, 15), [0, 85]);
}

#[test]
fn a11_an_order_that_will_borrow_the_rest_waits_for_the_funds_of_a_slow_site() {
    let mut site = Site::beside_dead_funds();
    let hold = site.hold(ANN, 70);
    assert_eq!(answer(&site.submit(&[hold])), None);
    site.settle(&[]);

    for now_ms in [1_000, 2_000, 7_000] {
        assert_eq!(site.collect_at(now_ms), [""; 0], "{now_ms}");
    }
    assert_eq!(outcomes(&site.settle(&[50])), ["approved"]);
    assert_eq!(site.state(), [0, 20, 10]);
}

#[test]
fn a11_the_wait_for_a_slow_site_is_bounded_and_only_for_orders_that_could_pass() {
    for (amount, also, refused_ms) in [(70, HOLDS, 7_600), (71, HOLDS, 1_000), (70, AdvanceAlso::default(), 7_600)] {
        let mut site = Site::beside_dead_funds();
        site.home.set_advance_also(also);
        let sale = site.sale(ANN, amount);
        assert_eq!(answer(&site.submit(&[sale])), None);
        site.settle(&[]);

        let answered = [1_000, 7_599, 7_600].into_iter().find(|now_ms| site.collect_at(*now_ms) == ["cut_off"]);
        assert_eq!(answered, Some(refused_ms), "{amount}");
    }
}

#[test]
fn a11_fetched_funds_repay_a_debt_and_so_free_the_limit() {
    let mut site = Site::beside_dead_funds().owed_by(ANN);
    let hold = site.hold(ANN, 50);
    assert_eq!(answer(&site.submit(&[hold])), None);
    site.settle(&[]);

    assert_eq!(site.collect_at(1_000), [""; 0]);
    assert_eq!(outcomes(&site.settle(&[50])), ["approved"]);
    assert_eq!(site.state(), [0, 20, 10]);
}

#[test]
fn a11_the_wait_counts_each_debt_and_each_fund_once() {
    const POOR: &str = "poor..B@A";

    // Each case has a debtor who owes 20, the payers, and the most that they can pay with their funds at B.
    let cases: [(&str, &[&str], u64); 4] = [
        (ANN, &[ANN], 50),
        // Her 8 at B only lower the debt.
        (POOR, &[POOR], 8),
        // The float has only 10 left.
        (POOR, &[ANN], 60),
        // Once his 50 are here, nothing backs a loan to Bob.
        (POOR, &["bob..B@A", POOR], 58),
    ];

    for (debtor, payers, most) in cases {
        for (amount, is_refused) in [(most, false), (most + 1, true)] {
            let mut site = Site::beside_dead_funds().owed_by(debtor);
            let mut sale = site.sale(payers[0], amount);
            let by = |payer: &&str| Request { from: account(payer), ..sale.payment.request };
            sale.others = payers[1..].iter().map(|payer| described(by(payer), Details::default())).collect();
            assert_eq!(answer(&site.submit(&[sale])), None);
            site.settle(&[]);

            assert_eq!(site.collect_at(1_000) == ["cut_off"], is_refused, "{payers:?} pay {amount}");
        }
    }
}

#[test]
fn a11_an_advance_starts_a_settlement_even_if_another_one_is_in_progress() {
    let mut site = Site::lending_to_holds().without("B");
    let [first, second] = [5, 5].map(|amount| site.sale(ANN, amount));
    assert!(settles(&site.submit(&[first])));
    let block = site.next_block(&[]);

    assert!(!settles(&site.submit(&[second])));
    site.home.apply(&block);
    assert!(settles(&site.home.collection_done(0, None)));

    let block = site.next_block(&[]);
    site.home.apply(&block);
    assert!(!settles(&site.home.collection_done(0, None)));
}

#[test]
fn a11_an_advance_that_a_settlement_has_missed_starts_a_few_more() {
    let mut site = Site::lending_to_holds().without("B");
    let sale = site.sale(ANN, 5);
    assert!(settles(&site.submit(&[sale])));

    // A log that the voters hold back must not cause settlements for ever.
    let again = [(); 4].map(|()| settles(&site.home.collection_done(0, None)));
    assert_eq!(again, [true, true, true, false]);
}

#[test]
fn t3_a_borrowed_hold_counts_in_full_beside_its_advance() {
    let mut site = Site::lending_to_holds().limited_to("20");
    let outcome = |amount| {
        let hold = site.hold(ANN, amount);
        outcomes(&site.submit(&[hold])).concat()
    };
    assert_eq!([11, 10].map(outcome), ["site_limit", "approved"]);
}

#[test]
fn t3_a_limited_site_repays_in_entries_of_at_most_its_daily_limit() {
    for (daily, portions) in [("8", vec![8, 8, 4]), ("20", vec![20]), ("0", vec![20])] {
        let mut site = Site::new();
        assert!(site.sells(ANN, 20));
        site.settle(&[]);
        let block = site.next_block(&[30]);

        let mut site = site.limited_to(daily);
        site.home.apply(&block);
        let repaid: Vec<_> = site.home.log().map(|repayment| repayment.triplet().2.units()).collect();
        assert_eq!((repaid, site.state()), (portions, [10, 0, 30]), "{daily}");
    }
}
