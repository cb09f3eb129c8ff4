mod failover;
mod overdraft;
mod payable;

use std::sync::Arc;

use super::super::tests::{answer, node, start, ticket};
use super::*;
use crate::ledger::node::effect::{Effect, Record};
use crate::ledger::node::home::mode::Mode;
use crate::ledger::node::home::{Home, HomeAction, HomeLimits, HomeStart, Lack, Manner, Step};
use crate::ledger::requests::past::{Described, Past};
use crate::ledger::{
    AccountState, Action, Answer, Bank, Block, Candidate, Change, Checkpoint, Deadline, Genesis, Leg, LogOffer, Logs,
    Memory, Operation, Request, SettledAt, Value, Wait,
};
use crate::types::{Height, Seq};

/// The remote part of ann at A. She has 50 at B.
const ANN: &str = "ann..B@A";

fn account(text: &str) -> AccountId {
    text.parse().unwrap()
}

fn genesis() -> Genesis {
    genesis_with(&[])
}

fn genesis_with(more: &[(&str, u64)]) -> Genesis {
    let opening = [("A", 100), ("float@A", 30), ("shop@A", 0), ("ann@B", 50), ("bob@B", 50), ("poor@B", 8)];
    let remote_parts = [("float..A@B", 90)].into_iter().chain(more.iter().copied());
    let opening = opening.into_iter().chain(remote_parts).map(|(name, amount)| (account(name), Amount::new(amount)));
    Genesis::new(["A", "B", "C"].map(node), opening).unwrap()
}

/// Site A, which is cut off, and advances up to 20 out of a float of 30.
struct Site {
    home: Home,
    last_id: u128,
}

impl Site {
    fn at_level(level: u8, limits: HomeLimits) -> Self {
        Self::of(&genesis(), level, limits)
    }

    fn of(genesis: &Genesis, level: u8, limits: HomeLimits) -> Self {
        let mut bank = Bank::new(genesis);
        let raise = Block::of_change(Height(1), bank.tip(), bank.state(), Change::Level(level)).unwrap();
        bank.advance(bank.check(&raise).unwrap());
        let (mut home, _) = Home::new(node("A"), 2, limits, HomeStart { bank, ..start() }).unwrap();
        home.set_ready();
        drop(["B", "C"].map(|peer| home.set_link(node(peer), false)));
        home.set_floats(vec![Float::new(account("float@A"), Amount::new(20))]);
        Self { home, last_id: 0 }
    }

    fn new() -> Self {
        Self::at_level(crate::ledger::LEVEL_WITH_ADVANCES, HomeLimits::default())
    }

    fn request(&mut self, from: &str, to: &str, amount: u64) -> Request {
        self.last_id += 1;
        let (id, amount) = (self.last_id.into(), Amount::new(amount));
        Request { id, from: account(from), to: account(to), amount, wait: Wait::Local }
    }

    fn sale(&mut self, from: &str, amount: u64) -> Leg {
        let payment = described(self.request(from, "shop@A", amount), Details::default());
        let manner = Manner { is_up_to: false, is_alone: true };
        let allowance = crate::ledger::Allowance { may_borrow: true, ..Default::default() };
        Leg { manner, allowance, ..payment.into() }
    }

    fn approves(&mut self, sale: &Leg) -> bool {
        matches!(
            answer(&self.home.submit_legs([ticket(0)], std::slice::from_ref(sale), false)).unwrap(),
            Answer::Approved(_)
        )
    }

    fn sells(&mut self, from: &str, amount: u64) -> bool {
        let sale = self.sale(from, amount);
        self.approves(&sale)
    }

    fn pay(&mut self, from: &str, to: &str, amount: u64, details: Details) -> Vec<Effect<HomeAction>> {
        let payment = described(self.request(from, to, amount), details);
        self.home.submit_described([(ticket(0), &payment)])
    }

    fn set(&mut self, name: &str, state: AccountState) -> bool {
        self.last_id += 1;
        let effects = self.home.set(ticket(0), (self.last_id.into(), account(name), state), Wait::Local);
        matches!(answer(&effects), Some(Answer::Approved(_)))
    }

    /// Settles the log of A, with these moves from ann's home.
    fn settle(&mut self, moves: &[u64]) -> Vec<Effect<HomeAction>> {
        let block = self.next_block(moves);
        self.home.apply(&block)
    }

    fn next_block(&mut self, moves: &[u64]) -> Arc<Block> {
        let first = self.home.bank().watermark(node("B")).next();
        let move_of = |amount: &u64| Operation {
            id: u128::from(900 + first.0).into(),
            action: Action::Transfer { from: account("ann@B"), to: account(ANN), amount: Amount::new(*amount) },
        };
        let of_b = LogOffer { first, operations: moves.iter().map(move_of).collect(), ..LogOffer::default() };
        let candidate = |log| Arc::new(Candidate { accepted: None, log });
        let logs = [(node("A"), candidate(self.home.offer())), (node("B"), candidate(of_b))];
        let Value::Built(block) = self.home.compose(&Logs::Collected(logs.into())).value else { panic!("no block") };
        block
    }

    /// Starts the home again without floats, from a checkpoint of its chain and from its log.
    fn restart(&mut self) -> Vec<Effect<HomeAction>> {
        let tail = (Seq(0), Height(0));
        let pieces = Checkpoint::pieces(self.home.bank(), &Memory::new(10), &SettledAt::default(), tail, 2);
        let bank = Checkpoint::joined(pieces).unwrap().bank(&genesis()).unwrap();
        let (log, extras) = (self.home.log().copied().collect(), self.home.local.book.extras().clone());
        let (home, _) = Home::new(node("A"), 2, HomeLimits::default(), HomeStart { bank, log, ..start() }).unwrap();
        self.home = home.with_extras(extras);
        self.home.begin_serving()
    }

    /// Returns what ann can spend here, what she owes, and what the float has.
    fn state(&self) -> [u64; 3] {
        let has = |name| self.home.spendable(account(name)).unwrap_or_default().units();
        [has(ANN), self.home.local.owed_by(account(ANN)).units(), has("float@A")]
    }

    /// Returns the amounts that the timer asks B for, at this time.
    fn asks_at(&mut self, now_ms: u64) -> Vec<u64> {
        self.home.set_now(Deadline(now_ms));
        let effects = self.home.pass_deadlines();
        assert!(!effects.iter().any(|effect| matches!(effect, Effect::Act(HomeAction::Settle(_)))));
        assert!(self.home.next_deadline().is_none_or(|next| next.0 > now_ms), "the timer would spin");
        pulled(&effects)
    }
}

fn described(request: Request, details: Details) -> Described {
    Described { request, until: Deadline::NEVER, details, past: Past::default() }
}

fn pulled(effects: &[Effect<HomeAction>]) -> Vec<u64> {
    let lacks = effects.iter().flat_map(|effect| match effect {
        Effect::Act(HomeAction::Pull(_, lacks)) => &lacks[..],
        _ => &[],
    });
    lacks.map(|lack| lack.lacks.units()).collect()
}

#[test]
fn a5_opening_advance_and_sale_are_one_write_and_a_retry_adds_nothing() {
    let mut site = Site::new();
    let sale = site.sale(ANN, 12);
    let effects = site.home.submit_legs([ticket(0)], std::slice::from_ref(&sale), false);
    let Effect::Persist(Record::Log { operations, .. }) = &effects[0] else { panic!("{effects:?}") };
    let transfer = |from, to| Action::Transfer { from: account(from), to: account(to), amount: Amount::new(12) };
    let actions: Vec<_> = operations.iter().map(|operation| operation.action).collect();
    assert_eq!(actions, [Action::Open { account: account(ANN) }, transfer("float@A", ANN), transfer(ANN, "shop@A")]);
    assert_eq!(site.home.local.book.extras().details(Seq(2)).map(|details| details.together), Some(2));
    assert_eq!(answer(&site.home.submit_legs([ticket(0)], &[sale], false)), answer(&effects));
    assert_eq!(site.state(), [0, 12, 18]);
    site.settle(&[]);
    assert_eq!(site.home.bank().marks().debts().total_to(account("float@A")), (Amount::new(12), 1));
}

#[test]
fn a5_only_the_missing_amount_is_advanced_within_limit_float_and_money_elsewhere() {
    let mut site = Site::new();
    site.pay("A", ANN, 5, Details::default());
    assert!(site.sells(ANN, 17) && site.sells(ANN, 8));
    assert!(!site.sells(ANN, 1), "the limit");
    assert!(site.sells("poor..B@A", 5));
    assert!(!site.sells("poor..B@A", 4), "8 elsewhere, less the debt");
    assert!(!site.sells("bob..B@A", 6), "the float has 5");
    assert!(site.sells("bob..B@A", 5));
    assert_eq!(site.state(), [0, 20, 0]);
}

#[test]
fn a5_nothing_but_a_sale_of_an_open_customer_gets_an_advance() {
    let changes: [fn(&mut Site, &mut Leg); 8] = [
        |_, sale| sale.allowance.may_borrow = false,
        |_, sale| sale.payment.details.until_ms = Some(u64::MAX),
        |_, sale| sale.payment.request.to = account("ann@B"),
        |_, sale| sale.payment.request.to = account("nobody@B"),
        |_, sale| sale.payment.request.from = account("nobody..B@A"),
        |site, _| assert!(site.set(ANN, AccountState::Frozen)),
        |site, _| assert!(site.set("float@A", AccountState::Frozen)),
        |site, _| *site = Site::at_level(crate::ledger::LEVEL_WITH_ADVANCES - 1, HomeLimits::default()),
    ];
    for (index, change) in changes.into_iter().enumerate() {
        let mut site = Site::new();
        let mut sale = site.sale(ANN, 5);
        sale.payment.request.id = 99.into();
        change(&mut site, &mut sale);
        assert!(!site.approves(&sale) && site.home.local.own_debts().is_empty(), "{index}");
    }
    assert!(!Site::new().sells("float@A", 35), "the float would pay itself");
}

#[test]
fn a5_a_payment_up_to_a_price_shrinks_to_the_limit_and_to_what_the_card_has() {
    for (card, price, borrowed) in [(ANN, 45, 20), ("poor..B@A", 45, 8), (ANN, 7, 7)] {
        let mut site = Site::new();
        let mut sale = site.sale(card, price);
        sale.manner.is_up_to = true;
        assert!(site.approves(&sale), "{card}");
        let has = |name| site.home.spendable(account(name)).unwrap().units();
        assert_eq!(
            [site.home.local.owed_by(account(card)).units(), has("shop@A"), has("float@A")],
            [borrowed, borrowed, 30 - borrowed]
        );
    }
}

#[test]
fn a5_each_payer_of_a_list_borrows_its_part_within_the_limit_and_the_float() {
    let owed_after = |price| {
        let mut site = Site::new();
        let mut sale = site.sale("poor..B@A", price);
        let other = |from| described(Request { from: account(from), ..sale.payment.request }, Details::default());
        sale.others = [ANN, "bob..B@A"].map(other).into();
        let is_approved = site.approves(&sale);
        let groups: Vec<_> =
            site.home.local.book.extras().all_details().map(|(_, one)| one.together).filter(|n| *n > 0).collect();
        assert_eq!(groups.len(), usize::from(is_approved), "advances and parts are one group");
        ["poor..B@A", ANN, "bob..B@A"].map(|payer| site.home.local.owed_by(account(payer)).units())
    };
    assert_eq!([10, 30, 31].map(owed_after), [[8, 2, 0], [8, 20, 2], [0, 0, 0]]);
}

#[test]
fn a5_a_list_borrows_only_what_all_its_payers_lack_here() {
    let owed_and_left_after = |price, is_up_to| {
        let mut site = Site::new();
        let mut sale = site.sale(ANN, price);
        sale.manner.is_up_to = is_up_to;
        sale.others = vec![described(Request { from: account("A"), ..sale.payment.request }, Details::default())];
        assert!(site.approves(&sale));
        [site.home.local.owed_by(account(ANN)), site.home.spendable(account("A")).unwrap()].map(Amount::units)
    };

    for is_up_to in [false, true] {
        assert_eq!([5, 100, 107].map(|price| owed_and_left_after(price, is_up_to)), [[0, 95], [0, 0], [7, 0]]);
    }
    assert_eq!(owed_and_left_after(500, true), [20, 0]);
}

#[test]
fn a5_a_log_without_room_for_the_group_decides_nothing() {
    let mut site =
        Site::at_level(crate::ledger::LEVEL_WITH_ADVANCES, HomeLimits { log_entries_max: 2, ..HomeLimits::default() });
    let sale = site.sale(ANN, 5);
    assert_eq!(
        (answer(&site.home.submit_legs([ticket(0)], &[sale], false)), site.home.log().len()),
        (Some(Answer::Busy), 0)
    );
}

#[test]
fn a6_money_that_arrives_repays_the_debt_before_anything_else_is_decided() {
    let mut site = Site::new();
    assert!(site.sells(ANN, 12));
    let batch = [site.request("A", ANN, 5), site.request(ANN, "shop@A", 1)];
    site.home.submit([(ticket(0), batch[0]), (ticket(1), batch[1])]);
    assert_eq!((site.state(), site.home.parked_len()), ([0, 7, 23], 1));
    site.settle(&[]);
    let again = site.home.collection_done(1, Some(&BTreeSet::new()));
    assert_eq!(pulled(&again), [8], "the payment asks for the debt, too");
    site.settle(&[10]);
    assert_eq!((site.state(), site.home.parked_len()), ([2, 0, 30], 0));
}

#[test]
fn a6_an_outdated_site_lets_no_pending_order_spend_what_is_owed() {
    let mut site = Site::new();
    assert!(site.sells(ANN, 12));
    site.settle(&[]);
    site.pay(ANN, "shop@A", 1, Details::default());
    let block = site.next_block(&[10]);

    site.home.local.mode = Mode::Outdated { applies: true };
    drop(site.home.apply(&block));
    site.restart();
    assert_eq!(site.state(), [0, 2, 28]);
}

#[test]
fn a8_the_retry_of_a_group_names_the_same_obstacle() {
    let mut site = Site::new();
    let group = [site.sale(ANN, 5), site.sale("A", 5)];
    for attempt in ["first", "retry"] {
        let effects = site.home.submit_legs([ticket(0), ticket(1)], &group, true);
        let obstacle = effects.iter().find_map(|effect| match effect {
            Effect::Act(HomeAction::Reply(_, answers)) => answers.split()?.obstacle,
            _ => None,
        });
        assert_eq!(obstacle, Some(Obstacle::NotASale), "{attempt}");
    }
}

#[test]
fn a6_held_money_stays_held_and_repays_when_it_is_free() {
    let mut site = Site::new();
    site.pay("A", ANN, 9, Details::default());
    site.pay(ANN, "shop@A", 9, Details::default().held_until(u64::MAX));
    let hold = site.last_id.into();
    assert!(site.sells(ANN, 12));
    assert_eq!(site.state(), [0, 12, 18]);
    site.pay(ANN, "shop@A", 1, Details::default().out_of(hold));
    assert_eq!(site.state(), [0, 4, 26]);
}

#[test]
fn a6_a_site_without_floats_collects_after_a_restart() {
    let mut site = Site::new();
    assert!(site.sells(ANN, 7));
    assert!(site.asks_at(0).is_empty(), "no block has the remote part");
    site.settle(&[]);
    assert!(site.sells(ANN, 5));
    site.restart();
    assert_eq!(site.state(), [0, 12, 18]);
    assert_eq!([0, 1_999, 2_000].map(|now_ms| site.asks_at(now_ms)), [vec![12], vec![], vec![12]]);
    site.home.pause();
    site.settle(&[25]);
    assert_eq!(site.state(), [25, 12, 18]);
    site.restart();
    assert_eq!((site.state(), site.home.next_deadline()), ([13, 0, 30], None));
}

#[test]
fn a6_a_site_gives_nothing_away_that_is_owed() {
    let mut site = Site::new();
    assert!(site.sells(ANN, 12));
    site.settle(&[]);
    site.home.pause();
    site.settle(&[12]);
    site.home.resume();
    let (has, lacks) = (Amount::ZERO, Amount::new(12));
    let lack = Lack { to: account("ann@B"), from: account(ANN), has, lacks, id: 1.into(), awaits_move: false };
    site.home.pulled(node("B"), &[lack]);
    assert_eq!(site.state(), [0, 0, 30]);
}

#[test]
fn a6_nothing_is_asked_for_a_frozen_card_or_by_a_draining_site_and_paying_in_writes_off() {
    let mut site = Site::new();
    assert!(site.sells(ANN, 12));
    site.settle(&[]);
    let mut draining = Site { home: site.home.clone(), last_id: 0 };
    draining.home.drain(ticket(0));
    assert!(draining.asks_at(0).is_empty());
    let start = HomeStart { bank: site.home.bank().clone(), ..start() };
    let mut of_ann = Site { home: Home::new(node("B"), 2, HomeLimits::default(), start).unwrap().0, last_id: 0 };
    of_ann.home.set_ready();
    let left_by_drain = |mut home: Home| {
        home.send_all_funds(&mut Step::default(), 0, &BTreeSet::new());
        home.spendable(account("ann@B")).map(Amount::units)
    };
    assert_eq!(left_by_drain(of_ann.home.clone()), Some(0));
    assert!(of_ann.set("ann@B", AccountState::Frozen));
    assert_eq!(left_by_drain(of_ann.home), Some(50), "her only other part would repay");
    assert!(site.set(ANN, AccountState::Frozen) && site.asks_at(0).is_empty());
    site.pay("A", ANN, 12, Details::default());
    assert_eq!(site.state(), [0, 0, 30]);
}

#[test]
fn a6_an_account_that_owes_or_is_owed_stays_open_and_can_spend_less() {
    let mut site = Site::new();
    site.home.set_floats(vec![Float::new(account("A"), Amount::new(100))]);
    site.pay("A", "shop@A", 50, Details::default());
    assert!(site.sells(ANN, 50));
    assert!(!site.set("A", AccountState::Closed), "it is empty, and is owed 50");
    let balance = site.home.whole_balance(account("ann@B"));
    assert_eq!([balance.total, balance.owed, balance.can_spend()].map(Amount::units), [50, 50, 0]);
    site.settle(&[]);
    let start = HomeStart { bank: site.home.bank().clone(), ..start() };
    let mut of_ann = Site { home: Home::new(node("B"), 2, HomeLimits::default(), start).unwrap().0, last_id: 0 };
    of_ann.home.set_ready();
    of_ann.pay("ann@B", ANN, 50, Details::default());
    assert_eq!(of_ann.home.spendable(account("ann@B")), Some(Amount::ZERO));
    assert!(!of_ann.set("ann@B", AccountState::Closed), "it is empty, and owes 50");
    of_ann.pay("poor@B", "bob@B", 8, Details::default());
    assert!(of_ann.set("poor@B", AccountState::Closed));
}

#[test]
fn a6_the_list_of_debts_has_pages_and_sums() {
    let mut site = Site::new();
    assert!(site.sells(ANN, 7) && site.sells("bob..B@A", 2));
    let page = |after| site.home.debts_page(account("float@A"), after, 1).unwrap();
    let (first, second) = (page(None), page(Some(account(ANN))));
    assert_eq!((first.owed.units(), first.debtors, first.next), (9, 2, Some(account(ANN))));
    assert_eq!((second.debts[0].amount.units(), second.next), (2, None));
    assert_eq!(site.home.debts_page(account("nobody@A"), None, 1), None);
}
