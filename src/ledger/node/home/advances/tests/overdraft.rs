//! Tests of overdrafts (A15, A16). Site A lends up to 20, and cards may owe 10.

use super::*;
use crate::ledger::last_debit::LastDebit;
use crate::ledger::node::home::tests::sites::outcomes;
use crate::ledger::{Order, Price, RepetitionFacts};

/// A card that has spent all its money in a sale, which is still in the log.
const EMPTY: &str = "card-0@A";

/// An empty card without entries in the log.
const IDLE: &str = "card-idle@A";

/// The remote part of a card that has 4 at B.
const CARD: &str = "card-4..B@A";

/// Returns the site while it is cut off, with this much in its float.
fn site_with(in_float: u64) -> Site {
    let cards = [(EMPTY, 1), ("card-1@A", 1), ("card-4@B", 4), (CARD, 0), ("card-50@B", 1), ("card-50..B@C", 49)];
    let genesis =
        genesis_with(&[&cards[..], &[(IDLE, 0), ("cash@A", 0), ("gift@A", 3), ("lender@A", in_float)]].concat());
    let mut site = Site::of(&genesis, crate::ledger::LEVEL_WITH_ADVANCES, HomeLimits::default());
    site.home.set_floats(vec![Float::new(account("lender@A"), Amount::new(20))]);
    site.home.set_overdrafts(vec!["card-*@*=10".parse().unwrap()]);
    assert!(site.sells(EMPTY, 1));
    site
}

fn site() -> Site {
    site_with(500)
}

impl Site {
    fn owed(&self, part: &str) -> u64 {
        self.home.local.owed_by(account(part)).units()
    }

    fn collect_from_all(&mut self) -> Vec<Effect<HomeAction>> {
        self.home.collection_done(u64::MAX - 1, Some(&BTreeSet::new()))
    }

    fn connected(self) -> Self {
        self.without("none")
    }

    /// Answers the search in these effects, as if the index had found this last debit for each card.
    fn find(&mut self, effects: Vec<Effect<HomeAction>>, last_debit: LastDebit) -> Vec<Effect<HomeAction>> {
        let search = effects.into_iter().find_map(|effect| match effect {
            Effect::Act(HomeAction::Search(number, legs)) => Some((number, legs)),
            _ => None,
        });
        let (number, mut legs) = search.expect("the order needs a search");
        for card in &mut legs[0].debit_search.as_mut().unwrap().cards {
            card.last_debit = last_debit;
        }
        self.home.end_search(number, Some(legs))
    }

    fn sale_to(&mut self, payer: &str, payee: &str, amount: u64) -> Leg {
        let mut sale = self.sale(payer, amount);
        sale.payment.request.to = account(payee);
        sale
    }
}

fn obstacle(effects: &[Effect<HomeAction>]) -> Option<Obstacle> {
    effects.iter().find_map(|effect| match effect {
        Effect::Act(HomeAction::Reply(_, answers)) => answers.split()?.obstacle,
        _ => None,
    })
}

#[test]
fn a15_a_card_borrows_up_to_its_overdraft_and_a_top_up_repays_it() {
    let mut site = site();
    let sales = [7, 4, 3, 1].map(|price| site.sells(EMPTY, price));
    assert_eq!((sales, site.owed(EMPTY)), ([true, false, true, false], 10));
    assert!(!site.sells("gift@A", 4), "only matching accounts borrow");

    site.pay("A", EMPTY, 6, Details::default());
    assert!(!site.sells(EMPTY, 7) && site.sells(EMPTY, 6));
}

#[test]
fn a15_the_first_matching_setting_counts() {
    let mut site = site();
    site.home.set_overdrafts(["card-0@A=0", "card-*@*=10"].map(|text| text.parse().unwrap()).into());
    assert!(!site.sells(EMPTY, 1) && site.sells("card-1@A", 11));
}

#[test]
fn a15_a_connected_site_fetches_all_funds_and_lends_only_after_a_collection() {
    let mut site = site().connected();
    let sale = site.sale(CARD, 14);
    let effects = site.submit(&[sale]);
    assert_eq!((outcomes(&effects), pulled(&effects)), (vec![], vec![4]));
    assert!(outcomes(&site.collect_from_all()).is_empty(), "the 4 are still at B");

    let action = Action::Transfer { from: account("card-4@B"), to: account(CARD), amount: Amount::new(4) };
    let operations = vec![Operation { id: 900.into(), action }];
    let log = LogOffer { first: Seq(1), operations, ..LogOffer::default() };
    let logs = [(node("A"), site.home.offer()), (node("B"), log)];
    let logs = logs.map(|(origin, log)| (origin, Arc::new(Candidate { accepted: None, log })));
    let Value::Built(block) = site.home.compose(&Logs::Collected(logs.into())).value else { panic!("no block") };
    drop(site.home.apply(&block));
    assert_eq!(site.owed(CARD), 0);

    assert_eq!(outcomes(&site.collect_from_all()), ["approved"]);
    assert_eq!(site.owed(CARD), 10);
}

#[test]
fn a15_a_sale_that_funds_at_a_dead_site_back_waits_for_no_other_funds() {
    let mut site = site().without("C");
    let sale = site.sale("card-50..B@A", 9);
    drop(site.submit(&[sale]));
    assert_eq!(site.collect_at(0), ["approved"]);
}

#[test]
fn a15_the_last_matching_payer_borrows_what_all_payers_lack() {
    let mut site = site();
    let mut sale = site.sale(EMPTY, 9);
    let payer = |name| described(Request { from: account(name), ..sale.payment.request }, Details::default());
    sale.others = ["card-1@A", "gift@A"].map(payer).into();

    assert!(site.approves(&sale));
    assert_eq!([EMPTY, "card-1@A", "gift@A"].map(|payer| site.owed(payer)), [0, 5, 0]);
}

#[test]
fn a15_only_a_single_sale_of_a_whole_price_overdraws() {
    let changes: [fn(&mut Leg); 5] = [
        |sale| sale.allowance.may_borrow = false,
        |sale| sale.manner.is_alone = false,
        |sale| sale.manner.is_up_to = true,
        |sale| sale.price = Price::FillTo,
        |sale| sale.payment.details.until_ms = Some(u64::MAX),
    ];
    for (row, change) in changes.into_iter().enumerate() {
        let mut site = site();
        let mut sale = site.sale(EMPTY, 5);
        change(&mut sale);
        drop(site.submit(&[sale]));
        assert_eq!(site.owed(EMPTY), 0, "row {row}");
    }

    let mut site = site();
    let group = [site.sale(EMPTY, 5), site.sale("gift@A", 1)];
    assert_eq!(outcomes(&site.submit(&group)), ["cut_off", "together"]);

    site.home.set_advance_also(AdvanceAlso { holds: true, packs: false });
    let hold = site.hold(EMPTY, 5);
    assert!(site.approves(&hold));
}

#[test]
fn a15_a_plain_transfer_overdraws_if_its_client_may_borrow() {
    for (may_borrow, outcome) in [(true, "approved"), (false, "insufficient_funds")] {
        let mut site = site().connected();
        let request = site.request(EMPTY, "shop@A", 5);
        drop(site.home.submit_borrowing(
            [(ticket(0), request, Deadline::NEVER)],
            &|_| may_borrow,
            crate::ledger::SearchStamp::NEVER_STALE,
        ));
        assert_eq!(outcomes(&site.collect_from_all()), [outcome]);
    }
}

#[test]
fn a15_a_repeated_payment_overdraws_unless_it_was_a_refill() {
    for (is_refill, outcome) in [(false, "approved"), (true, "insufficient_funds")] {
        let mut site = site().connected();
        // Neither the payer nor the payee would qualify for a new order.
        let mut payment = site.sale_to(IDLE, "cash@A", 5);
        payment.manner.is_alone = false;

        let lost = Order::Legs { legs: vec![payment], together: false };
        drop(site.home.execute(1, &lost.repeated(0, RepetitionFacts { is_refill, is_own: false })));
        assert_eq!(outcomes(&site.collect_from_all()), [outcome]);
    }
}

#[test]
fn a15_the_limit_of_the_float_bounds_advances_and_overdrafts_together() {
    let mut site = site();
    site.home.set_floats(vec![Float::new(account("lender@A"), Amount::new(6))]);
    assert!(site.sells(CARD, 4), "an advance against her funds at B");
    assert!(!site.sells(CARD, 3) && site.sells(CARD, 2));
}

#[test]
fn a15_overdrafts_leave_the_float_five_advances_and_the_node_says_so() {
    let faults = |site: &Site| site.home.overdraft_faults().map(|(_, fault)| fault).collect::<Vec<_>>();
    let mut site = site_with(112);
    assert_eq!(faults(&site), []);

    assert!(site.sells(EMPTY, 10));
    assert!(!site.sells("card-1@A", 4) && site.sells("card-1@A", 3));
    assert_eq!(faults(&site), [OverdraftFault::FloatLow(account("lender@A"))]);
    assert!(site.sells(ANN, 20), "an outage may use the reserve");

    site.home.set_overdrafts(vec!["card-*@*=1.50".parse().unwrap()]);
    assert!(matches!(faults(&site)[..], [OverdraftFault::Limit(_)]));
}

#[test]
fn a15_a_debt_is_uncovered_only_beyond_the_overdraft_or_on_a_frozen_card() {
    let figures = |site: &Site| {
        let page = site.home.debts_page(account("lender@A"), None, 10).unwrap();
        [page.owed, page.overdrawn, sum(page.uncovered.into_values())].map(Amount::units)
    };
    let mut site = site();
    assert!(site.sells(EMPTY, 7) && site.sells(ANN, 12));
    assert_eq!(figures(&site), [19, 7, 0]);

    assert!(site.set(EMPTY, AccountState::Frozen));
    assert_eq!(figures(&site), [19, 0, 7]);

    assert!(site.set(EMPTY, AccountState::Open));
    site.home.set_overdrafts(vec!["card-*@*=6".parse().unwrap()]);
    assert_eq!(figures(&site), [19, 0, 7]);
}

#[test]
fn a16_neither_a_payment_nor_a_hold_overdraws_for_cash_or_for_another_card() {
    for (payee, until_ms) in [("cash@A", None), (IDLE, None), ("cash@A", Some(u64::MAX)), (IDLE, Some(u64::MAX))] {
        let mut site = site();
        site.home.set_advance_also(AdvanceAlso { holds: true, packs: false });
        let mut sale = site.sale_to("card-1@A", payee, 3);
        sale.payment.details.until_ms = until_ms;
        assert_eq!(obstacle(&site.submit(&[sale])), Some(Obstacle::NotAPurchase), "{payee}");
    }
}

#[test]
fn a16_the_node_says_if_its_overdrafts_include_sales() {
    let mut site = site();
    for (settings, faults) in [("*@*=10", vec![OverdraftFault::IncludesSales]), ("sales@*=0,*@*=10", vec![])] {
        site.home.set_overdrafts(settings.split(',').map(|text| text.parse().unwrap()).collect());
        assert_eq!(site.home.overdraft_faults().map(|(_, fault)| fault).collect::<Vec<_>>(), faults);
    }
}

#[test]
fn a16_an_empty_card_borrows_only_if_the_index_finds_a_purchase_and_a_retry_keeps_its_answer() {
    for (last_debit, outcome, cause) in [
        (LastDebit::PaidTo(account("shop@A")), "approved", None),
        (LastDebit::PaidTo(account("cash@A")), "cut_off", Some(Obstacle::EmptyAccount)),
        (LastDebit::NoPayment, "cut_off", Some(Obstacle::EmptyAccount)),
        (LastDebit::Unknown, "cut_off", Some(Obstacle::HistoryUnknown)),
    ] {
        let mut site = site();
        let sale = [site.sale(IDLE, 5)];
        let search = site.submit(&sale);
        let effects = site.find(search, last_debit);
        assert_eq!((outcomes(&effects), obstacle(&effects)), (vec![outcome.to_owned()], cause));

        let retry = site.submit(&sale);
        assert_eq!((outcomes(&retry), obstacle(&retry).is_some()), (outcomes(&effects), cause.is_some()));
    }
}

#[test]
fn a16_a_search_follows_the_collection_and_needs_no_second_one() {
    for (last_debit, outcome) in
        [(LastDebit::PaidTo(account("shop@A")), "approved"), (LastDebit::NoPayment, "insufficient_funds")]
    {
        let mut site = site().connected();
        let sale = site.sale(IDLE, 5);
        drop(site.submit(&[sale]));
        let search = site.collect_from_all();
        assert_eq!(outcomes(&site.find(search, last_debit)), [outcome]);
    }
}

#[test]
fn a16_the_log_shows_a_pay_out_and_an_earlier_payer_borrows_instead() {
    let mut site = site();
    site.pay("card-1@A", "cash@A", 1, Details::default());
    let sale = site.sale("card-1@A", 5);
    assert_eq!(obstacle(&site.submit(&[sale])), Some(Obstacle::EmptyAccount));

    let mut sale = site.sale(EMPTY, 5);
    sale.others = vec![described(Request { from: account("card-1@A"), ..sale.payment.request }, Details::default())];
    assert!(site.approves(&sale));
    assert_eq!([EMPTY, "card-1@A"].map(|payer| site.owed(payer)), [5, 0]);
}

#[test]
fn a16_a_card_whose_money_is_held_is_not_empty() {
    let mut site = site();
    site.pay("card-1@A", "shop@A", 1, Details::default().held_until(u64::MAX));
    assert!(site.sells("card-1@A", 5));
}

#[test]
fn a15_among_many_debts_a_page_has_the_sum_of_the_last_survey() {
    let names: Vec<_> = (0..=survey::JUDGED_AT_ONCE).map(|number| format!("card-{number}@A")).collect();
    let accounts: Vec<_> = names.iter().map(|name| (name.as_str(), 1)).chain([("lender@A", 5_000)]).collect();
    let mut site = Site::of(&genesis_with(&accounts), crate::ledger::LEVEL_WITH_ADVANCES, HomeLimits::default());
    site.home.set_floats(vec![Float::new(account("lender@A"), Amount::new(20))]);
    site.home.set_overdrafts(vec!["card-*@*=10".parse().unwrap()]);
    assert!(names.iter().all(|name| site.sells(name, 4)));

    let outside_overdrafts = |site: &Site| {
        let page = site.home.debts_page(account("lender@A"), None, 1).unwrap();
        page.owed.saturating_sub(page.overdrawn).units()
    };
    assert!(site.set("card-7@A", AccountState::Frozen));
    assert_eq!(outside_overdrafts(&site), 0, "a page judges only its rows");

    assert_eq!([site.home.survey_debts(), site.home.survey_debts()], [false, true]);
    assert!(site.sells("card-8@A", 2));
    assert_eq!(outside_overdrafts(&site), 3);
}
