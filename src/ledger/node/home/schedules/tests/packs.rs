mod advances;

use super::*;
use crate::ledger::chain::bank::schedules::ExpiryRuleError;
use crate::ledger::node::home::schedules::with_reversed_mark;
use crate::ledger::{
    Action, Block, Described, Float, LEVEL_WITH_PACKS, LEVEL_WITH_RENEWALS, LogOffer, Operation, PackMark, Paid, Supply,
};

const ANN: &str = "packs-ann@A";
const ANN_AT_B: &str = "packs-ann..A@B";

/// The date of a load at `NOON`, and that of a load five days later.
const FIRST: u64 = NOON + 10 * DAY_MS + DAY_MS / 2;
const SECOND: u64 = FIRST + 5 * DAY_MS;
const LATER: u64 = NOON + 5 * DAY_MS;

/// The end of a term of one day that begins at `NOON`.
const TOMORROW: u64 = NOON + DAY_MS + DAY_MS / 2;

fn rule() -> ExpiryRule {
    let after = Some(Term::new(10, Period::Day));
    ExpiryRule { after, packs: true, grace_ms: GRACE, ..ExpiryRule::new("packs-", account("gift-rest@C")) }
}

/// Runs a test in which Ann has a pack account with a part at B, and has loaded 50 at `NOON` with the id 3.
fn run_with_packs(test: impl Fn(&mut Sites)) {
    run(|sites| {
        sites.change("A", Change::Level(LEVEL_WITH_PACKS));
        sites.change("A", Change::Expiry(rule()));
        assert_eq!(send(at(sites, "A", NOON), order(1, ANN, None)), "approved");
        settle(sites, &NODES);
        assert_eq!(send(at(sites, "B", NOON), order(2, ANN_AT_B, None)), "approved");
        transfer(sites, NOON, 3, ["pool@A", ANN], 50);
        settle(sites, &NODES);
        test(sites);
    });
}

fn request(id: u128, [from, to]: [&str; 2], units: u64, details: Details) -> Described {
    let mut described = payment(id, from, units, details);
    described.request.to = account(to);
    described
}

/// Sends a request to the home of its payer, which must approve it.
fn approve(sites: &mut Sites, ms: u64, described: Described) {
    let home = at(sites, described.request.from.home().as_str(), ms);
    assert_eq!(outcomes(&home.submit_legs([ticket(0)], &[Leg::from(described)], false)), ["approved"]);
}

fn transfer(sites: &mut Sites, ms: u64, id: u128, accounts: [&str; 2], units: u64) {
    approve(sites, ms, request(id, accounts, units, Details::default()));
}

/// Returns a refund, for which the index has found a settled payment of 50 with this mark.
fn refund(
    sites: &mut Sites,
    ids: [u128; 2],
    accounts: [&str; 2],
    units: u64,
    pack_mark: Option<PackMark>,
) -> Described {
    let [id, payment] = ids;
    let mut refund = request(id, accounts, units, Details { refund_of: Some(payment.into()), ..Details::default() });
    let by = refund.request.to;
    refund.past.reached = sites.running("A").bank().height();
    refund.past.paid = Some(Paid { by, amount: Amount::new(50), refunded: Amount::ZERO, by_this: false, pack_mark });
    refund
}

/// Returns a refund of a payment that is still in the log.
fn void(sites: &mut Sites, ids: [u128; 2], accounts: [&str; 2], units: u64) -> Described {
    let mut void = refund(sites, ids, accounts, units, None);
    void.past.paid = None;
    void
}

fn packs_at(sites: &mut Sites, site: &str) -> Vec<(u64, u64)> {
    let packs = sites.at(site).whole_balance(account(ANN)).packs.unwrap();
    packs.iter().map(|pack| (pack.expires_ms.unwrap_or(u64::MAX), pack.left.units())).collect()
}

fn swept(sites: &mut Sites) -> u64 {
    total(sites, "gift-rest@C")
}

#[test]
fn p1_only_an_opening_without_an_end_makes_a_pack_account() {
    run_with_packs(|sites| {
        for (id, name, end) in [(4, "packs-pool@A", End::Never), (5, "packs-trial@A", End::At(END))] {
            let opening = order(id, name, None).scheduling(Schedule::End(end), true);
            assert_eq!(send(at(sites, "A", NOON), opening), "approved");
            assert_eq!(sites.at("A").whole_balance(account(name)).packs, None);
        }

        let ann = sites.at("B").whole_balance(account(ANN));
        assert_eq!((ann.expires_ms, ann.packs.map(|packs| packs.len())), (None, Some(1)));
    });
}

#[test]
fn p2_a_load_is_dated_by_the_voters_time_and_counts_where_its_money_is() {
    run_with_packs(|sites| {
        let slow = tell_time(sites.at("B"), NOON, LATER);
        let loads = [(4, ANN_AT_B, 7), (5, ANN, 9)];
        for load in loads.map(|(id, to, units)| request(id, ["pool@B", to], units, Details::default())) {
            assert_eq!(outcomes(&slow.submit_legs([ticket(0)], &[Leg::from(load)], false)), ["approved"]);
        }
        assert_eq!(packs_at(sites, "B"), [(FIRST, 50), (SECOND, 7)]);

        settle(sites, &NODES);
        assert_eq!(packs_at(sites, "C"), [(FIRST, 50), (SECOND, 16)]);
    });
}

#[test]
fn p2_forwarded_money_and_the_charge_of_a_hold_are_loads() {
    run_with_packs(|sites| {
        approve(sites, NOON, request(4, ["pool@A", ANN], 9, Details::default().held_until(u64::MAX)));
        approve(sites, LATER, request(5, ["pool@A", ANN], 8, Details::default().out_of(4.into())));

        let mut replacement = order(6, "gift-2@A", Some(AccountState::Frozen));
        replacement.details.successor = Some(account(ANN).into());
        assert_eq!(send(at(sites, "A", LATER), replacement), "approved");

        settle(sites, &NODES);
        assert_eq!(packs_at(sites, "A"), [(FIRST, 50), (SECOND, 8), (u64::MAX, 5)]);
    });
}

#[test]
fn p2_a_credit_without_a_date_never_expires_and_new_money_is_rejected() {
    run_with_packs(|sites| {
        let action = Action::Transfer { from: account("pool@B"), to: account(ANN), amount: Amount::new(7) };
        let operations = vec![Operation { id: 4.into(), action }];
        let first = sites.running("B").log_first();
        sites.settle_offers("A", [(node("B"), LogOffer { first, operations, ..LogOffer::default() })]);
        assert_eq!(packs_at(sites, "A"), [(FIRST, 50), (u64::MAX, 7)]);

        let bank = sites.running("A").bank();
        let accepts_supply = |to| {
            let totals = [bank.total(), Amount::new(bank.total().units() + 1)];
            let supply = Change::Supply(Supply::new(5.into(), account(to), totals));
            bank.check(&Block::of_change(bank.height().next(), bank.tip(), bank.state(), supply).unwrap()).is_ok()
        };
        assert_eq!([accepts_supply("pool@A"), accepts_supply(ANN), accepts_supply(ANN_AT_B)], [true, false, false]);
    });
}

#[test]
fn p3_a_refund_restores_expired_credits_and_they_are_swept() {
    run_with_packs(|sites| {
        transfer(sites, NOON, 4, [ANN, "pool@B"], 50);
        transfer(sites, LATER, 5, ["pool@A", ANN], 30);
        work(sites, FIRST + GRACE);
        assert_eq!(swept(sites), 0);

        let back = refund(sites, [6, 4], ["pool@B", ANN], 20, None);
        approve(sites, FIRST + 2 * GRACE, back);
        work(sites, FIRST + 2 * GRACE);
        assert_eq!((swept(sites), packs_at(sites, "A")), (20, vec![(SECOND, 30)]));
    });
}

#[test]
fn p5_the_refund_of_a_load_takes_back_that_load_and_its_refund_restores_it() {
    run_with_packs(|sites| {
        transfer(sites, LATER, 4, ["pool@B", ANN_AT_B], 30);
        let in_log = void(sites, [5, 4], [ANN_AT_B, "pool@B"], 10);
        approve(sites, LATER, in_log);
        assert_eq!(packs_at(sites, "B"), [(FIRST, 50), (SECOND, 20)]);
        settle(sites, &NODES);

        let indexed = refund(sites, [6, 3], [ANN, "pool@A"], 15, Some(PackMark::Load(End::At(FIRST))));
        approve(sites, LATER, indexed);
        assert_eq!(packs_at(sites, "A"), [(FIRST, 35), (SECOND, 20)]);

        let undone = void(sites, [7, 6], ["pool@A", ANN], 5);
        approve(sites, LATER, undone);
        settle(sites, &NODES);
        assert_eq!(packs_at(sites, "C"), [(FIRST, 40), (SECOND, 20)]);
    });
}

#[test]
fn p5_a_refund_in_place_of_the_payee_restores_a_pack_but_takes_none() {
    run_with_packs(|sites| {
        let paid_to = Some(account("pool@A").into());
        let details = Details { refund_of: Some(3.into()), paid_to, ..Details::default() };
        let mut reversed = |[from, to]: [&str; 2], refunded| {
            let action = Action::Transfer { from: account(from), to: account(to), amount: Amount::new(1) };
            with_reversed_mark(&sites.at("B").local, &action, &details, refunded)?.pack_mark()
        };

        let date = End::At(FIRST);
        assert_eq!(reversed(["pool@B", ANN_AT_B], PackMark::Unload(date)), Some(PackMark::Load(date)));
        assert_eq!(reversed([ANN_AT_B, "pool@B"], PackMark::Load(date)), None);
    });
}

#[test]
fn p5_a_load_in_a_block_above_the_index_keeps_its_date_after_the_term_has_changed() {
    run_with_packs(|sites| {
        let send = |sites: &mut Sites, described: Described| {
            let home = tell_time(sites.running("A"), LATER, LATER);
            assert_eq!(outcomes(&home.submit_legs([ticket(0)], &[Leg::from(described)], false)), ["approved"]);
        };
        let refund = void(sites, [5, 4], [ANN, "pool@A"], 30);
        send(sites, request(4, ["pool@A", ANN], 30, Details::default()));
        settle(sites, &NODES);
        sites.change("A", Change::Expiry(ExpiryRule { after: Some(Term::new(1, Period::Day)), ..rule() }));

        send(sites, refund);
        assert_eq!(packs_at(sites, "A"), [(FIRST, 50)]);
    });
}

#[test]
fn p6_a_sweep_leaves_valid_and_held_credits_and_takes_what_a_hold_releases() {
    run_with_packs(|sites| {
        transfer(sites, LATER, 4, ["pool@A", ANN], 30);
        approve(sites, LATER, request(5, [ANN, "pool@B"], 20, Details::default().held_until(u64::MAX)));
        work(sites, FIRST + GRACE - 10_000);
        assert_eq!(swept(sites), 0);

        work(sites, FIRST + GRACE);
        assert_eq!((swept(sites), packs_at(sites, "A")), (30, vec![(FIRST, 20), (SECOND, 30)]));

        approve(sites, FIRST + 2 * GRACE, request(6, [ANN, "pool@B"], 12, Details::default().out_of(5.into())));
        work(sites, FIRST + 2 * GRACE);
        assert_eq!((swept(sites), packs_at(sites, "A")), (38, vec![(SECOND, 30)]));

        work(sites, SECOND + GRACE);
        assert_eq!((swept(sites), packs_at(sites, "A")), (68, vec![]));
    });
}

#[test]
fn p6_a_sweep_leaves_a_load_that_arrives_after_its_collection() {
    run_with_packs(|sites| {
        let home = at(sites, "A", FIRST + GRACE);
        home.pass_deadlines();
        home.collection_done(u64::MAX - 1, Some(&BTreeSet::new()));

        let load = Leg::from(request(4, ["pool@A", ANN], 30, Details::default()));
        assert_eq!(outcomes(&home.submit_legs([ticket(0)], &[load], false)), ["approved"]);
        home.pass_deadlines();
        assert_eq!(home.spendable(account(ANN)), Some(Amount::new(30)));
    });
}

#[test]
fn p6_the_home_fetches_only_the_expired_credits() {
    run_with_packs(|sites| {
        transfer(sites, LATER, 4, ["pool@A", ANN], 100);
        transfer(sites, LATER, 5, [ANN, ANN_AT_B], 140);
        settle(sites, &NODES);

        work(sites, FIRST + GRACE);
        assert_eq!((swept(sites), sites.at("B").spendable(account(ANN_AT_B))), (50, Some(Amount::new(100))));
    });
}

#[test]
fn p6_an_account_without_expired_credits_needs_no_collection() {
    run_with_packs(|sites| {
        transfer(sites, LATER, 4, ["pool@A", ANN], 30);
        transfer(sites, LATER, 5, [ANN, "pool@B"], 50);
        settle(sites, &NODES);

        let home = at(sites, "A", FIRST + GRACE);
        assert_eq!(home.pass_deadlines(), []);
        assert_eq!((home.due_work().waiting, home.due_work().sweeps.count), (0, 0));
    });
}

#[test]
fn p7_the_money_of_an_unheard_site_counts_as_spent_and_delays_only_itself() {
    run_with_packs(|sites| {
        transfer(sites, NOON, 4, [ANN, ANN_AT_B], 20);
        transfer(sites, LATER, 5, ["pool@A", ANN], 30);
        settle(sites, &NODES);
        transfer(sites, LATER, 6, [ANN_AT_B, "shop@B"], 15);

        work_with(sites, FIRST + GRACE, 0, &["A", "C"]);
        assert_eq!(swept(sites), 30);
        assert_eq!(sites.running("A").due_work().sweeps.example, Some((account(ANN), OverdueReason::MoneyElsewhere)));

        work(sites, FIRST + 2 * GRACE);
        assert_eq!((swept(sites), packs_at(sites, "A")), (35, vec![(SECOND, 30)]));
        assert_eq!(sites.running("A").due_work().sweeps.count, 0);
    });
}

#[test]
fn p8_a_pack_account_gets_no_advance() {
    run_with_packs(|sites| {
        let home = at(sites, "B", NOON);
        home.set_floats(vec!["pool@B=100".parse::<Float>().unwrap()]);
        for other in ["A", "C"] {
            home.set_link(node(other), false);
        }

        let mut sell = |id, from| {
            let mut sale = Leg::from(payment(id, from, 25, Details::default()));
            sale.manner.is_alone = true;
            sale.allowance.may_borrow = true;
            outcomes(&home.submit_legs([ticket(0)], &[sale], false)).concat()
        };
        assert_eq!([sell(4, ANN_AT_B), sell(5, "gift-1..A@B")], ["cut_off", "approved"]);
    });
}

#[test]
fn p9_a_pack_account_gets_neither_an_end_nor_a_refill() {
    run_with_packs(|sites| {
        let requests =
            [(4, Schedule::End(End::At(END))), (5, Schedule::End(End::Never)), (6, Schedule::Refill(daily(60)))];
        for (id, schedule) in requests {
            assert_eq!(set(at(sites, "A", NOON), id, ANN, schedule), "has_packs");
        }
        assert_eq!(set(at(sites, "B", NOON), 7, ANN_AT_B, Schedule::End(End::Never)), "has_packs");
    });
}

/// Opens pack accounts, and shortens the term, so that a load at `NOON` expires at `TOMORROW`.
fn open_with_short_term(sites: &mut Sites, cards: &[&str]) {
    sites.change("A", Change::Expiry(ExpiryRule { after: Some(Term::new(1, Period::Day)), ..rule() }));
    for (card, id) in cards.iter().zip(20..) {
        assert_eq!(send(at(sites, "A", NOON), order(id, card, None)), "approved");
    }
    settle(sites, &NODES);
}

/// Settles until all sites have forwarded their money, and returns the packs of an account.
fn forwarded_packs(sites: &mut Sites, card: &str) -> Vec<(u64, u64)> {
    for _ in 0..3 {
        settle(sites, &NODES);
    }
    let packs = sites.running("C").bank().packs_of(account(card), 0).unwrap();
    packs.iter().map(|pack| (pack.expires_ms.unwrap_or(u64::MAX), pack.left.units())).collect()
}

#[test]
fn p9_each_site_and_each_replacement_keeps_the_dates_of_the_packs() {
    run_with_packs(|sites| {
        // The later pack is only in the log of B when A replaces the card.
        transfer(sites, LATER, 4, ["pool@B", ANN_AT_B], 30);
        sites.change("A", Change::Expiry(ExpiryRule { after: Some(Term::new(1, Period::Day)), ..rule() }));
        for (id, card) in [(5, "packs-new@A"), (6, "packs-newer@A")] {
            assert_eq!(send(at(sites, "A", LATER), order(id, card, None)), "approved");
        }
        assert_eq!(send(at(sites, "A", LATER), replace(7, ANN, "packs-new@A")), "approved");
        assert_eq!(forwarded_packs(sites, "packs-new@A"), [(FIRST, 50), (SECOND, 30)]);

        assert_eq!(send(at(sites, "A", LATER), replace(8, "packs-new@A", "packs-newer@A")), "approved");
        assert_eq!(forwarded_packs(sites, "packs-newer@A"), [(FIRST, 50), (SECOND, 30)]);
    });
}

#[test]
fn p9_forwarded_packs_get_no_new_term_and_the_earliest_count_as_spent() {
    run_with_packs(|sites| {
        const NEW: &str = "packs-new@A";
        transfer(sites, LATER, 4, ["pool@A", ANN], 5);
        transfer(sites, LATER, 5, [ANN, "pool@A"], 20);

        let now_ms = LATER + DAY_MS;
        assert_eq!(send(at(sites, "A", now_ms), order(6, NEW, None)), "approved");
        assert_eq!(send(at(sites, "A", now_ms), replace(7, ANN, NEW)), "approved");
        transfer(sites, now_ms, 8, ["pool@A", ANN], 2);
        assert_eq!(forwarded_packs(sites, NEW), [(FIRST, 30), (SECOND, 5), (SECOND + DAY_MS, 2)]);

        work(sites, FIRST + GRACE);
        assert_eq!(swept(sites), 30);
    });
}

#[test]
fn p9_refunds_of_the_old_card_get_its_last_date_and_other_loads_get_the_term() {
    run_with_packs(|sites| {
        const NEW: &str = "packs-new@A";
        transfer(sites, NOON, 4, [ANN, "pool@A"], 50);
        open_with_short_term(sites, &[NEW]);
        assert_eq!(send(at(sites, "A", NOON), replace(5, ANN, NEW)), "approved");

        let to_old = refund(sites, [6, 4], ["pool@A", ANN], 20, None);
        let mut to_new = refund(sites, [7, 4], ["pool@A", ANN], 9, None);
        to_new.request.to = account(NEW);
        to_new.details.replaces = Some(account(ANN).into());
        approve(sites, NOON, to_old);
        approve(sites, NOON, to_new);
        transfer(sites, NOON, 8, ["pool@A", NEW], 3);
        assert_eq!(forwarded_packs(sites, NEW), [(TOMORROW, 3), (FIRST, 29)]);
    });
}

#[test]
fn p9_forwarded_money_keeps_an_ordinary_cards_date() {
    for (end, expected) in [(End::At(END), END), (End::At(SECOND), SECOND), (End::Never, u64::MAX)] {
        run_with_packs(|sites| {
            open_with_short_term(sites, &["packs-new@A"]);
            assert_eq!(set(at(sites, "A", NOON), 4, "gift-1@A", Schedule::End(end)), "approved");
            assert_eq!(send(at(sites, "A", NOON), replace(5, "gift-1@A", "packs-new@A")), "approved");
            assert_eq!(forwarded_packs(sites, "packs-new@A"), [(expected, 50)]);
        });
    }
}

#[test]
fn c9_an_ordinary_new_card_gets_the_date_of_the_latest_pack() {
    run_with_packs(|sites| {
        assert_eq!(send(at(sites, "A", NOON), order(4, "gift-3@A", None)), "approved");
        assert_eq!(send(at(sites, "A", NOON), replace(5, ANN, "gift-3@A")), "approved");
        settle(sites, &NODES);

        let card = sites.at("A").whole_balance(account("gift-3@A"));
        assert_eq!((card.total.units(), card.expires_ms, card.packs), (50, Some(FIRST), None));
    });
}

#[test]
fn p13_a_site_uses_its_own_clock_if_the_voters_time_is_before_the_first_entry() {
    run_with_packs(|sites| {
        let home = at(sites, "A", LATER);
        for other in ["B", "C"].map(node) {
            home.hear_clocks(other, &[(other, NOON - 100 * DAY_MS)].into());
        }
        assert!(home.voters_ms().unwrap() < NOON);

        let load = Leg::from(request(4, ["pool@A", ANN], 30, Details::default()));
        assert_eq!(outcomes(&home.submit_legs([ticket(0)], &[load], false)), ["approved"]);
        assert_eq!(packs_at(sites, "A"), [(FIRST, 50), (SECOND, 30)]);
    });
}

#[test]
fn p9_a_frozen_account_is_swept() {
    run_with_packs(|sites| {
        transfer(sites, LATER, 4, ["pool@A", ANN], 10);
        transfer(sites, LATER, 5, [ANN, ANN_AT_B], 40);
        assert_eq!(send(at(sites, "A", LATER), order(6, ANN, Some(AccountState::Frozen))), "approved");
        settle(sites, &NODES);

        work(sites, FIRST + GRACE);
        assert_eq!((swept(sites), packs_at(sites, "A")), (50, vec![(SECOND, 10)]));
    });
}

#[test]
fn p10_a_rule_cannot_lose_its_packs_by_accident_or_end_renewals() {
    run_with_packs(|sites| {
        let renewing = ExpiryRule { prefix: "card-".into(), packs: false, renew: true, ..rule() };
        sites.change("A", Change::Expiry(renewing));

        let bank = sites.running("A").bank();
        let check = |rule: ExpiryRule| bank.check_expiry_rule(&rule).err();
        assert_eq!(check(ExpiryRule { packs: false, ..rule() }), Some(ExpiryRuleError::DropsPacks));
        assert_eq!(check(ExpiryRule { prefix: "card-x".into(), ..rule() }), Some(ExpiryRuleError::RenewsAccounts));
        assert_eq!(check(ExpiryRule { prefix: "car".into(), ..rule() }), None);
        assert_eq!(check(ExpiryRule::new("other-", account(ANN))), Some(ExpiryRuleError::RestHasPacks(account(ANN))));

        sites.change("A", Change::Expiry(ExpiryRule { packs: false, after: None, ..rule() }));
        transfer(sites, LATER, 4, ["pool@A", ANN], 30);
        work(sites, SECOND + GRACE);
        assert_eq!((swept(sites), packs_at(sites, "A")), (50, vec![(u64::MAX, 30)]));
    });
}

#[test]
fn p12_a_load_is_an_ordinary_payment_below_the_level_of_packs() {
    for schedule in [Schedule::Packs, Schedule::Load(End::At(END)), Schedule::Unload(End::Never)] {
        let mut details = Details { schedule: Some(schedule.into()), ..Details::default() };
        assert_eq!(details.level(), LEVEL_WITH_PACKS);
        details.leave_out_above(LEVEL_WITH_RENEWALS);
        assert!(details.is_empty());
    }
}

#[test]
fn p12_a_checkpoint_keeps_the_loads() {
    run_with_packs(|sites| {
        transfer(sites, LATER, 4, ["pool@A", ANN], 30);
        assert_eq!(send(at(sites, "A", LATER), order(5, "packs-bob@A", None)), "approved");
        settle(sites, &NODES);

        let opening = OPENING.iter().chain(&[("shop@B", 0)]).map(|(name, units)| (account(name), Amount::new(*units)));
        let genesis = Genesis::new(NODES.map(node), opening).unwrap().in_unit("kWh:0".parse().unwrap());
        let bank = sites.running("A").bank();
        let pieces = Checkpoint::pieces(bank, &Memory::new(10), &SettledAt::default(), (Seq(0), Height(0)), 1);
        let mut bytes = Vec::new();
        codec::encode_into(&mut bytes, &Checkpoint::joined(pieces).unwrap());
        assert_eq!(codec::decode::<Checkpoint>(&bytes).unwrap().bank(&genesis).as_ref(), Ok(bank));
    });
}

#[test]
fn s12_a_merged_balance_has_the_packs_of_the_site_that_knows_most() {
    run_with_packs(|sites| {
        transfer(sites, LATER, 4, ["pool@B", ANN_AT_B], 30);
        transfer(sites, LATER, 5, [ANN, "pool@B"], 20);

        let [home, shop] = ["A", "B"].map(|site| sites.at(site).whole_balance(account(ANN)));
        for merged in [home.with_answers(std::slice::from_ref(&shop)), shop.with_answers(std::slice::from_ref(&home))] {
            let left: Vec<_> = merged.packs.unwrap().iter().map(|pack| pack.left.units()).collect();
            assert_eq!((merged.total.units(), left), (60, vec![30, 30]));
        }
    });
}
