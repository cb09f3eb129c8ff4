use std::assert_matches;

use super::super::tests::{answer, block, node, start, ticket};
use super::*;
use crate::ledger::node::effect::Effect;
use crate::ledger::node::home::{Home, HomeAction, HomeLimits, HomeStart, Step};
use crate::ledger::refusal::Refusal;
use crate::ledger::requests::deadline::Deadline;
use crate::ledger::requests::request::Wait;
use crate::ledger::{
    Action, Answer, ArrivalNumber, Bank, Described, Details, Genesis, Grounds, LEVEL_WITH_REFUNDS_ELSEWHERE,
    LEVEL_WITH_UNIT, Operation, Paid, Past, Ticket,
};

fn account(text: &str) -> AccountId {
    text.parse().unwrap()
}

/// Returns home A, where alice has 40. Her remote parts have 50 at B and nothing at C.
fn home() -> Home {
    home_with(&[("B", 100), ("alice@A", 40), ("alice..A@B", 50), ("alice..A@C", 0), ("bob@A", 10), ("shop@A", 0)])
}

/// Returns home A of a bank that begins with these balances.
fn home_with(opening: &[(&str, u64)]) -> Home {
    let opening = opening.iter().map(|(name, amount)| (account(name), Amount::new(*amount)));
    let bank = Bank::new(&Genesis::new(["A", "B", "C"].map(node), opening).unwrap());
    let limits = HomeLimits { settle_at_entries: None, ..HomeLimits::default() };
    let (mut home, _) = Home::new(node("A"), 2, limits, HomeStart { bank, ..start() }).unwrap();
    home.set_ready();
    home
}

fn pay(home: &mut Home, id: u128, from: &str, amount: u64) -> Vec<Effect<HomeAction>> {
    let (from, to, amount) = (account(from), account("shop@A"), Amount::new(amount));
    home.submit([(ticket(0), Request { id: id.into(), from, to, amount, wait: Wait::Local })])
}

fn lack(has: u64, lacks: u64, id: u128) -> Lack {
    let (to, from) = (account("alice..A@B"), account("alice@A"));
    Lack { to, from, has: Amount::new(has), lacks: Amount::new(lacks), id: id.into(), awaits_move: false }
}

fn asks_for_funds(effects: &[Effect<HomeAction>]) -> bool {
    effects.iter().any(|effect| matches!(effect, Effect::Act(HomeAction::Pull(..))))
}

/// Returns the amount that the home gives to B for this request.
fn given(home: &mut Home, lack: Lack) -> u64 {
    let before = home.log().len();
    drop(home.pulled(node("B"), &[lack]));
    home.log().skip(before).map(|operation| operation.triplet().2.units()).sum()
}

#[test]
fn s1_accounts_with_two_dots_share_no_money_if_their_account_does_not_exist() {
    let mut home = home_with(&[("B", 100), ("tips..eu@A", 60), ("tips..eu@B", 5), ("shop@A", 0)]);
    let asked = Lack { to: account("tips..eu@B"), from: account("tips..eu@A"), ..lack(5, 30, 1) };
    assert_eq!(given(&mut home, asked), 0);
    let effects = pay(&mut home, 1, "tips..eu@A", 65);
    assert_eq!(effects, [Effect::Act(HomeAction::Settle(Some(1)))], "no other home is asked for money");
    let (height, spendable, not_heard) = (home.bank().height(), Amount::new(60), BTreeSet::new());
    let grounds = Grounds::new(Refusal::InsufficientFunds { spendable, not_heard: not_heard.clone() }, height);
    assert_eq!(answer(&home.collection_done(1, Some(&not_heard))), Some(Answer::Refused(grounds)));
    assert_eq!(home.log().len(), 0);
}

#[test]
fn s5_a_home_that_is_short_requests_funds_before_the_collection() {
    let mut home = home();
    let asked = Lack { to: account("alice@A"), from: account("alice..A@B"), ..lack(40, 30, 1) };
    assert_eq!(
        pay(&mut home, 1, "alice@A", 70),
        [Effect::Act(HomeAction::Pull(node("B"), vec![asked])), Effect::Act(HomeAction::Settle(Some(1)))]
    );
    let asked_of_bob = pay(&mut self::home(), 1, "bob@A", 70);
    assert_eq!(asked_of_bob, [Effect::Act(HomeAction::Settle(Some(1)))], "he has money nowhere else");
}

#[test]
fn s5_a_payment_that_arrives_during_a_settlement_does_not_wait_for_its_end_to_request_funds() {
    let mut home = home();
    drop(home.settle());
    let asked = Lack { to: account("alice@A"), from: account("alice..A@B"), ..lack(40, 30, 1) };
    assert_eq!(pay(&mut home, 1, "alice@A", 70), [Effect::Act(HomeAction::Pull(node("B"), vec![asked]))]);
    assert_eq!(pay(&mut home, 2, "bob@A", 70), []);
    assert_eq!(pay(&mut home, 3, "alice@A", 41), [], "one request for each account");
}

#[test]
fn s5_after_a_third_of_the_patience_the_other_sites_are_asked_for_only_the_missing_amount() {
    let mut home = home_with(&[("alice@A", 1), ("alice..A@B", 200), ("alice..A@C", 100), ("shop@A", 0)]);
    let pull = |site: &str, has| {
        let from = account(&format!("alice..A@{site}"));
        Effect::Act(HomeAction::Pull(node(site), vec![Lack { to: account("alice@A"), from, ..lack(has, 9, 1) }]))
    };
    assert_eq!(pay(&mut home, 1, "alice@A", 10), [pull("B", 1), Effect::Act(HomeAction::Settle(Some(1)))]);

    assert_eq!(home.next_deadline(), Some(Deadline(500)));
    home.set_now(Deadline(500));
    assert_eq!(home.pass_deadlines(), [pull("B", 1), pull("C", u64::MAX)]);
    assert_eq!(home.next_deadline(), None);
}

#[test]
fn s8_a_site_with_little_left_asks_the_richest_other_one_unless_that_has_much_less() {
    let asks = |here, there, amount| {
        let mut home = home_with(&[("alice@A", here), ("alice..A@B", there), ("alice..A@C", 0), ("shop@A", 0)]);
        let effects = pay(&mut home, 1, "alice@A", amount);
        assert!(!effects.iter().any(|effect| matches!(effect, Effect::Act(HomeAction::Settle(_)))));
        asks_for_funds(&effects)
    };
    assert_eq!([asks(45, 100, 5), asks(44, 100, 5)], [false, true]);
    assert_eq!([asks(45, 160, 5), asks(45, 161, 5)], [false, true], "a surplus");
    assert_eq!([asks(40, 15, 10), asks(40, 16, 10)], [false, true]);
    assert_eq!([asks(10, 1, 10), asks(10, 2, 10)], [false, true]);
}

/// Returns the sites that a payment of 1 by alice asks for money.
fn asked_after_sale(home: &mut Home, id: u128) -> Vec<NodeId> {
    let site = |effect| if let Effect::Act(HomeAction::Pull(site, _)) = effect { Some(site) } else { None };
    pay(home, id, "alice@A", 1).into_iter().filter_map(site).collect()
}

fn home_with_surplus_elsewhere() -> Home {
    home_with(&[("alice@A", 100), ("alice..A@B", 9_000), ("alice..A@C", 800), ("shop@A", 0)])
}

#[test]
fn s8_a_surplus_comes_from_the_richest_site_that_is_reachable() {
    for (down, asked) in [(&[][..], Some("B")), (&["B"], Some("C")), (&["B", "C"], None)] {
        let mut home = home_with_surplus_elsewhere();
        for site in down {
            drop(home.set_link(node(site), false));
        }
        assert_eq!(asked_after_sale(&mut home, 1), Vec::from_iter(asked.map(node)));
    }
}

#[test]
fn s8_a_request_for_a_surplus_is_repeated_only_after_a_pause() {
    let mut home = home_with_surplus_elsewhere();
    for (id, now_ms, requests) in [(1, 1, 1), (2, 9_000, 0), (3, 11_000, 1)] {
        home.set_now(Deadline(now_ms));
        assert_eq!(asked_after_sale(&mut home, id).len(), requests, "at {now_ms}");
        let settled = block(&home, None);
        drop(home.apply(&settled));
    }
}

#[test]
fn s8_the_parts_of_an_account_are_compared_once_in_a_block() {
    use crate::ledger::chain::bank::PART_SEARCHES;

    let mut home = home();
    let mut searches_of_sale = |id| {
        PART_SEARCHES.set(0);
        assert_eq!(asked_after_sale(&mut home, id), []);
        PART_SEARCHES.get()
    };
    assert_eq!([1, 2, 3].map(&mut searches_of_sale), [1, 0, 0]);
}

#[test]
fn s8_a_transfer_within_the_account_asks_for_nothing_ahead() {
    let (from, to, amount) = (account("alice@A"), account("alice..A@B"), Amount::new(40));
    let effects = home().submit([(ticket(0), Request { id: 1.into(), from, to, amount, wait: Wait::Local })]);
    assert!(matches!(answer(&effects), Some(Answer::Approved(_))) && !asks_for_funds(&effects));
}

#[test]
fn s8_a_refund_asks_only_for_funds_that_it_lacks() {
    let [shop, customer] = ["shop@A", "bob@A"].map(account);
    let amount = Amount::new(10);
    let asks = |takings, is_refund: bool| {
        let mut home = home_with(&[("bob@A", 0), ("shop@A", takings), ("shop..A@B", 100_000)]);
        drop(home.raise_level(LEVEL_WITH_UNIT));
        let sale = Paid { by: customer, amount, refunded: Amount::ZERO, by_this: false, pack_mark: None };
        let debit = Described {
            request: Request { id: 2.into(), from: shop, to: customer, amount, wait: Wait::Local },
            until: Deadline::NEVER,
            details: Details { refund_of: is_refund.then(|| 1.into()), ..Details::default() },
            past: Past { paid: is_refund.then_some(sale), ..Past::default() },
        };

        let effects = home.submit_described([(ticket(0), &debit)]);
        assert_eq!(home.log().len(), usize::from(takings >= 10), "{effects:?}");
        asks_for_funds(&effects)
    };

    // With 200, the other site has a surplus. With 20, this one has little left.
    assert_eq!([200, 20, 4].map(|takings| asks(takings, true)), [false, false, true]);
    assert_eq!([200, 20, 4].map(|takings| asks(takings, false)), [true, true, true]);
}

#[test]
fn s8_the_first_payment_at_a_site_asks_for_nothing_ahead() {
    let mut home = home();
    drop(pay(&mut home, 1, "B..B@A", 20));
    let opened = block(&home, None);
    drop(home.apply(&opened));
    let action = Action::Transfer { from: account("B"), to: account("B..B@A"), amount: Amount::new(50) };
    let filled = block(&home, Some(Operation { id: 9.into(), action }));
    assert!(!asks_for_funds(&home.apply(&filled)));
    assert_eq!(home.spendable(account("B..B@A")), Some(Amount::new(30)));
    assert!(asks_for_funds(&pay(&mut home, 2, "B..B@A", 20)));
}

#[test]
fn s6_a_home_sends_the_missing_amount_or_half_of_its_part() {
    assert_eq!(given(&mut home(), lack(0, 30, 1)), 30);
    assert_eq!(given(&mut home(), lack(0, 5, 1)), 20, "half of what it has");
    assert_eq!(given(&mut home(), lack(30, 0, 1)), 20);
    assert_eq!(given(&mut home(), lack(0, 500, 1)), 40, "all of it");
    let mut home = home();
    assert_eq!([given(&mut home, lack(0, 30, 1)), given(&mut home, lack(0, 30, 1))], [30, 0], "it is on its way");
    let mut home = self::home();
    assert_eq!([given(&mut home, lack(9, 0, 1)), given(&mut home, lack(8, 0, 2))], [20, 0], "so is the half");
}

#[test]
fn s6_a_request_that_overtakes_the_opening_of_its_remote_part_waits_for_one_block() {
    let left_after = |blocks: &[&str]| {
        let mut home = home_with(&[("alice@A", 40)]);
        assert_eq!(given(&mut home, lack(0, 30, 1)), 0);
        for opened in blocks {
            let opening = Operation { id: 9.into(), action: Action::Open { account: account(opened) } };
            let block = block(&home, Some(opening));
            drop(home.apply(&block));
        }
        home.spendable(account("alice@A")).unwrap().units()
    };
    assert_eq!([left_after(&["alice..A@B"]), left_after(&["bob@B", "alice..A@B"])], [10, 40]);
}

#[test]
fn s6_money_that_a_group_needs_is_kept_until_its_deadline() {
    let waiting = |now| {
        let mut home = home();
        drop(home.raise_level(LEVEL_WITH_UNIT));
        let leg = |id: u128, amount| {
            let (from, to, amount) = (account("alice@A"), account("shop@A"), Amount::new(amount));
            crate::ledger::Leg::plain(Request { id: id.into(), from, to, amount, wait: Wait::Local }, Deadline(100))
        };
        drop(home.submit_legs((0..).map(ticket), &[leg(5, 30), leg(7, 40)], true));
        home.set_now(Deadline(now));
        drop(home.pass_deadlines());
        home
    };
    assert_eq!((given(&mut waiting(0), lack(0, 30, 4)), given(&mut waiting(0), lack(0, 30, 6))), (30, 0));
    assert_eq!(given(&mut waiting(100), lack(0, 30, 6)), 30);
}

#[test]
fn s6_payments_with_smaller_ids_go_first() {
    let parked = || {
        let mut home = home();
        drop(pay(&mut home, 5, "alice@A", 70));
        home
    };
    assert_eq!(given(&mut parked(), lack(0, 30, 4)), 30);
    assert_eq!(given(&mut parked(), lack(0, 30, 6)), 0);
    assert_eq!(given(&mut parked(), lack(0, 30, 5)), 0, "of equal ids, that of the smaller home");
    let mut hopeless = home();
    drop(pay(&mut hopeless, 5, "alice@A", 700));
    assert_eq!(given(&mut hopeless, lack(0, 30, 6)), 30, "nothing is kept for what the account cannot cover");
}

#[test]
fn s6_nothing_is_given_to_another_account_or_by_a_home_that_decides_nothing() {
    assert_eq!(given(&mut home(), Lack { to: account("bob@A"), ..lack(0, 30, 1) }), 0);
    assert_eq!(given(&mut home(), Lack { from: account("bob@A"), ..lack(0, 30, 1) }), 0);
    assert_eq!(given(&mut home(), Lack { to: account("alice@A"), ..lack(0, 30, 1) }), 0);
    let mut paused = home();
    drop(paused.pause());
    assert_eq!(given(&mut paused, lack(0, 30, 1)), 0);
}

#[test]
fn s7_a_payment_is_refused_after_a_limited_number_of_requests_for_funds() {
    let mut home = home();
    drop(pay(&mut home, 1, "alice@A", 70));
    for _ in 0..7 {
        let effects = home.collection_done(1, Some(&BTreeSet::new()));
        assert_matches!(effects[..], [Effect::Act(HomeAction::Pull(..)), Effect::Act(HomeAction::Settle(_))]);
    }
    let effects = home.collection_done(1, Some(&BTreeSet::new()));
    let (height, spendable, not_heard) = (home.bank().height(), Amount::new(40), [node("B")].into());
    let grounds = Grounds::new(Refusal::InsufficientFunds { spendable, not_heard }, height);
    assert_eq!(answer(&effects), Some(Answer::Refused(grounds)));
}

#[test]
fn s7_a_refusal_names_what_the_whole_account_has() {
    let mut home = home();
    drop(pay(&mut home, 1, "alice@A", 91));
    let effects = home.collection_done(1, Some(&[node("C")].into()));
    let (height, spendable, not_heard) = (home.bank().height(), Amount::new(90), [node("C")].into());
    let grounds = Grounds::new(Refusal::InsufficientFunds { spendable, not_heard }, height);
    assert_eq!(answer(&effects), Some(Answer::Refused(grounds)));
}

#[test]
fn s7_unsettled_money_sent_to_another_site_counts_for_the_account() {
    let mut home = home();
    assert_eq!(given(&mut home, lack(0, 30, 1)), 30);
    drop(pay(&mut home, 2, "alice@A", 65));
    let effects = home.collection_done(1, Some(&BTreeSet::new()));
    assert_eq!((answer(&effects), home.parked_len()), (None, 1), "it may come back");
}

#[test]
fn a_drain_ends_only_after_money_in_transit_has_also_moved_to_other_sites() {
    let mut home = home();
    drop(pay(&mut home, 1, "B..B@A", 1));
    let effects = home.drain(ticket(7));
    assert_eq!(
        (answer(&effects), home.parked_len()),
        (Some(Answer::NotReady), 0),
        "a first payment is for another site, too"
    );
    let effects = home.collection_done(0, None);
    // B gave some money before it learned of the drain.
    let (from, to, amount) = (account("alice..A@B"), account("alice@A"), Amount::new(5));
    let moved = Operation { id: 9.into(), action: Action::Transfer { from, to, amount } };
    let settled = block(&home, Some(moved));
    drop(home.apply(&settled));
    let is_over = |effects: &[Effect<HomeAction>]| {
        effects
            .iter()
            .any(|effect| matches!(effect, Effect::Act(HomeAction::Collected { ticket: of, .. }) if *of == ticket(7)))
    };
    let arrival_number = |effects: &[Effect<HomeAction>]| {
        effects.iter().find_map(|effect| match effect {
            Effect::Act(HomeAction::Settle(arrival_number)) => *arrival_number,
            _ => None,
        })
    };
    let effects = home.collection_done(arrival_number(&effects).unwrap(), Some(&BTreeSet::new()));
    assert!(!is_over(&effects) && home.log().len() == 1);
    assert_eq!(home.spendable(account("alice@A")), Some(Amount::ZERO));
    let settled = block(&home, None);
    drop(home.apply(&settled));
    assert!(is_over(&home.collection_done(arrival_number(&effects).unwrap(), Some(&BTreeSet::new()))));
    home.stop_collecting(ticket(7));
    assert!(home.is_draining(), "the site is to be stopped");
}

#[test]
fn a_drained_site_is_not_ready_for_a_retry_that_arrives_after_its_deadline() {
    let mut home = home();
    drop(home.drain(ticket(7)));
    drop(home.raise_level(LEVEL_WITH_UNIT));
    home.set_now(Deadline(2));
    let late = |id: u128, from: &str, together| {
        let (from, to, amount) = (account(from), account("shop@A"), Amount::new(5));
        let request = Request { id: id.into(), from, to, amount, wait: Wait::Local };
        let details = Details { together, ..Details::default() };
        Described { request, until: Deadline(1), details, past: Past::default() }
    };
    for (id, from) in [(1, "alice@A"), (2, "B..B@A")] {
        assert_eq!(answer(&home.submit_described([(ticket(0), &late(id, from, 0))])), Some(Answer::NotReady), "{from}");
    }
    let group = [late(3, "bob@A", 2), late(4, "alice@A", 0)];
    let effects = home.submit_described((0..).map(ticket).zip(&group));
    assert_eq!(answer(&effects), Some(Answer::NotReady));
    let only_here = home.submit_described([(ticket(0), &late(5, "bob@A", 0))]);
    assert_matches!(answer(&only_here), Some(Answer::Refused(_)), "{only_here:?}");
}

#[test]
fn each_of_two_drains_ends_once_the_money_is_at_the_others() {
    let mut home = home();
    let is_over = |effects: &[Effect<HomeAction>], ticket: Ticket| {
        let is_match =
            |effect: &_| matches!(effect, Effect::Act(HomeAction::Collected { ticket: of, .. }) if *of == ticket);
        effects.iter().any(is_match)
    };
    drop([7, 8].map(|index| home.drain(ticket(index))));
    let first = home.collection_done(ArrivalNumber::MAX - 1, Some(&BTreeSet::new()));
    assert!(home.log().len() == 1 && ![7, 8].iter().any(|index| is_over(&first, ticket(*index))), "{first:?}");
    let settled = block(&home, None);
    drop(home.apply(&settled));
    let second = home.collection_done(ArrivalNumber::MAX - 1, Some(&BTreeSet::new()));
    assert!([7, 8].iter().all(|index| is_over(&second, ticket(*index))), "{second:?}");
}

#[test]
fn a_drain_skips_unreachable_sites_and_tries_another_site_each_time() {
    let home = home();
    let to = |turn, not_heard: &[&str]| {
        let mut step = Step::default();
        let not_heard = not_heard.iter().copied().map(node).collect();
        let gave = home.clone().send_all_funds(&mut step, turn, &not_heard);
        (gave, step.appended.first().map(|operation| operation.triplet().1.home()))
    };
    assert_eq!((to(0, &["B"]), to(0, &["B", "C"])), ((true, Some(node("C"))), (false, None)));
    assert_ne!(to(0, &[]), to(1, &[]), "two that are drained would give it to each other for ever");
}

#[test]
fn a_drain_stops_when_no_client_waits_for_it() {
    let mut home = home();
    drop(home.drain(ticket(7)));
    home.stop_collecting(ticket(7));
    assert!(!home.is_draining());
}

#[test]
fn s4_a_first_payment_opens_the_remote_part_once() {
    let mut home = home();
    drop(pay(&mut home, 1, "B..B@A", 1));
    drop(pay(&mut home, 2, "B..B@A", 1));
    let opened: Vec<_> = home.log().map(|operation| operation.action).collect();
    assert_eq!(opened, [Action::Open { account: account("B..B@A") }]);
    assert_eq!(home.parked_len(), 2);
}

#[test]
fn c6_a_refund_of_another_shops_sale_asks_that_shop_for_only_the_missing_amount() {
    let mut home = home_with(&[("bob@A", 0), ("shop@A", 4), ("shop..A@B", 200)]);
    drop(home.raise_level(LEVEL_WITH_REFUNDS_ELSEWHERE));

    let [shop, seller, customer] = ["shop@A", "shop..A@B", "bob@A"].map(account);
    let amount = Amount::new(10);
    let sale = Paid { by: customer, amount, refunded: Amount::ZERO, by_this: false, pack_mark: None };
    let refund = Described {
        request: Request { id: 2.into(), from: shop, to: customer, amount, wait: Wait::Local },
        until: Deadline::NEVER,
        details: Details { refund_of: Some(1.into()), paid_to: Some(Box::new(seller)), ..Details::default() },
        past: Past { paid: Some(sale), ..Past::default() },
    };
    let effects = home.submit_described([(ticket(0), &refund)]);

    let asked = Lack { to: shop, from: seller, has: lack::NEEDS_NO_RESERVE, ..lack(0, 6, 2) };
    assert!(effects.contains(&Effect::Act(HomeAction::Pull(node("B"), vec![asked]))), "{effects:?}");
}
