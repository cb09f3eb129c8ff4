use std::sync::Arc;

use super::*;
use crate::ledger::node::effect::{Effect, Record};
use crate::ledger::node::home::tests::{answer, node, start, ticket};
use crate::ledger::node::home::{HomeAction, HomeLimits, HomeStart};
use crate::ledger::refusal::Refusal;
use crate::ledger::requests::past::{Described, Past};
use crate::ledger::{
    AccountState, Action, Bank, Block, BlockFault, Change, Checkpoint, Deadline, Details, EntryFault, Genesis,
    LEVEL_WITH_FURTHER_UNITS, Memory, Opening, Operation, Removal, Replay, Request, Run, SettledAt, Supply, Wait,
};
use crate::types::{AccountId, Amount, Height, Incarnation, Seq, UnitTable, codec};

type Effects = Vec<Effect<HomeAction>>;

fn account(text: &str) -> AccountId {
    text.parse().unwrap()
}

fn further(word: &str, unit: &str) -> FurtherUnit {
    FurtherUnit::new(word.parse().unwrap(), unit.parse().unwrap())
}

fn points() -> Change {
    Change::FurtherUnit(further("pts", "PTS:0"))
}

fn genesis() -> Genesis {
    let opening = ["alice@A", "shop@A", "pts@A", "bob@B"].map(|name| (account(name), Amount::new(100)));
    Genesis::new(["A", "B", "C"].map(node), opening).unwrap().in_unit("EUR".parse().unwrap())
}

fn home_with(bank: Bank) -> Home {
    let (mut home, _) = Home::new(node("A"), 2, HomeLimits::default(), HomeStart { bank, ..start() }).unwrap();
    home.set_ready();
    home
}

/// Returns the home A of a bank that can get further units.
fn home() -> Home {
    let mut home = home_with(Bank::new(&genesis()));
    change(&mut home, Change::Level(LEVEL_WITH_FURTHER_UNITS));
    home
}

fn block_of(bank: &Bank, change: Change) -> Arc<Block> {
    Arc::new(Block::of_change(bank.height().next(), bank.tip(), bank.state(), change).unwrap())
}

fn block_with(bank: &Bank, origin: &str, actions: &[Action]) -> Arc<Block> {
    let operations = (900..).zip(actions).map(|(id, action): (u128, _)| Operation { id: id.into(), action: *action });
    let run =
        Run { origin: node(origin), first: bank.watermark(node(origin)).next(), operations: operations.collect() };
    Arc::new(Block::new(bank.height().next(), bank.tip(), bank.state(), vec![run]).unwrap())
}

fn apply(home: &mut Home, block: &Arc<Block>) -> Effects {
    let effects = home.apply(block);
    assert_eq!(home.bank().tip(), block.hash(), "{effects:?}");
    effects
}

fn change(home: &mut Home, change: Change) -> Effects {
    apply(home, &block_of(home.bank(), change))
}

fn settle(home: &mut Home) -> Effects {
    let (bank, offer) = (home.bank(), home.offer());
    let run = Run { origin: node("A"), first: offer.first, operations: offer.operations };
    let block = Block::with_extras(bank.height().next(), bank.tip(), bank.state(), vec![run], vec![offer.extras]);
    apply(home, &Arc::new(block.unwrap()))
}

fn open(home: &mut Home, id: u128, name: &str) {
    let opened = home.open(ticket(9), Opening { id: id.into(), account: account(name), wait: Wait::Local });
    assert!(is_approved(&opened));
}

fn supply(to: &str, totals: [u64; 2]) -> Change {
    Change::Supply(Supply::new(7.into(), account(to), totals.map(Amount::new)))
}

/// Returns a home with 1,000 points on `pts-shop@A`, and the empty accounts `pts-alice@A` and `pts-bob@B`.
fn home_with_points() -> Home {
    let mut home = home();
    change(&mut home, points());
    open(&mut home, 101, "pts-shop@A");
    open(&mut home, 102, "pts-alice@A");
    settle(&mut home);
    let opening = block_with(home.bank(), "B", &[Action::Open { account: account("pts-bob@B") }]);
    apply(&mut home, &opening);
    change(&mut home, supply("pts-shop@A", [0, 1_000]));
    home
}

fn request(id: u128, from: &str, to: &str, amount: u64) -> Request {
    Request { id: id.into(), from: account(from), to: account(to), amount: Amount::new(amount), wait: Wait::Local }
}

fn pay(home: &mut Home, id: u128, from: &str, to: &str) -> Effects {
    home.submit([(ticket(0), request(id, from, to, 20))])
}

fn described(request: Request, details: Details) -> Described {
    let past = Past::default();
    Described { request, until: Deadline::NEVER, details, past }
}

fn is_approved(effects: &Effects) -> bool {
    matches!(answer(effects), Some(Answer::Approved(_)))
}

/// Returns the refusals that the home writes.
fn refusals(effects: &Effects) -> Vec<Refusal> {
    let refusals = effects.iter().filter_map(|effect| match effect {
        Effect::Persist(Record::Refused { refusals, .. }) => Some(refusals),
        _ => None,
    });
    refusals.flatten().map(|refused| refused.grounds.refusal().clone()).collect()
}

fn assert_keeps_units_apart(home: &mut Home) {
    for (id, from, to) in [(201, "alice@A", "pts-alice@A"), (202, "pts-shop@A", "bob@B"), (203, "pts@A", "pts-bob@B")] {
        assert_eq!(refusals(&pay(home, id, from, to)), [Refusal::OtherUnit], "{from} to {to}");
    }
    assert!(is_approved(&pay(home, 204, "pts-shop@A", "pts-bob@B")));
    assert!(is_approved(&pay(home, 205, "pts@A", "bob@B")));
}

#[test]
fn u2_a_home_refuses_transfers_and_holds_between_units() {
    let mut home = home_with_points();
    assert_keeps_units_apart(&mut home);
    let hold = described(request(1, "pts-shop@A", "shop@A", 5), Details::default().held_until(u64::MAX));
    assert_eq!(refusals(&home.submit_described([(ticket(0), &hold)])), [Refusal::OtherUnit]);
    settle(&mut home);
    assert!(home.bank().is_conserved());
}

#[test]
fn u2_a_payment_up_to_a_price_keeps_to_its_unit() {
    let mut home = home_with_points();
    for peer in ["B", "C"] {
        drop(home.set_link(node(peer), false));
    }
    let mut pay_up_to = |id, to| {
        let payment = described(request(id, "pts-shop@A", to, 5_000), Details::default());
        let leg = crate::ledger::Leg { manner: crate::ledger::Manner::UP_TO.alone(), ..payment.into() };
        home.submit_legs([ticket(0)], &[leg], false)
    };
    assert_eq!(refusals(&pay_up_to(1, "shop@A")), [Refusal::OtherUnit]);
    assert_eq!(refusals(&pay_up_to(2, "pts-bob@B")), []);
    settle(&mut home);
    assert_eq!(home.bank().balance(account("pts-bob@B")), Some(Amount::new(1_000)));
}

#[test]
fn u2_a_hold_is_neither_paid_nor_replaced_in_another_unit() {
    let mut home = home_with_points();
    let hold = |id, to| described(request(id, "pts-shop@A", to, 5), Details::default().held_until(u64::MAX));
    assert!(is_approved(&home.submit_described([(ticket(0), &hold(1, "pts-bob@B"))])));
    let out_of = Details::default().out_of(1.into());
    let paid = described(request(2, "pts-shop@A", "bob@B", 5), out_of.clone());
    assert_eq!(refusals(&home.submit_described([(ticket(0), &paid)])), [Refusal::OtherUnit]);
    let release = described(request(3, "pts-shop@A", "pts-bob@B", 0), Details { together: 2, ..out_of });
    let replaced = home.submit_described([(ticket(0), &release), (ticket(1), &hold(4, "bob@B"))]);
    assert_eq!(refusals(&replaced), [Refusal::Together, Refusal::OtherUnit]);
    settle(&mut home);
    assert_eq!(home.spendable(account("pts-shop@A")), Some(Amount::new(995)));
}

#[test]
fn u2_a_reopened_account_keeps_its_unit() {
    let mut home = home_with_points();
    for (id, state) in [(1, AccountState::Frozen), (2, AccountState::Open)] {
        assert!(is_approved(&home.set(ticket(0), (id.into(), account("pts-shop@A"), state), Wait::Local)));
    }
    assert_keeps_units_apart(&mut home);
}

#[test]
fn u2_a_block_with_a_transfer_or_a_hold_between_units_is_invalid() {
    let home = home_with_points();
    let (from, to, amount) = (account("alice@A"), account("pts-alice@A"), Amount::new(1));
    let valid = Action::Transfer { from, to: account("shop@A"), amount };
    let seq = home.bank().watermark(node("A")).plus(2);
    for mixed in [Action::Transfer { from, to, amount }, Action::Hold { from, to, amount }] {
        let fault = home.bank().check(&block_with(home.bank(), "A", &[valid, mixed, valid])).unwrap_err();
        assert_eq!(fault, BlockFault::Entry { origin: node("A"), seq, fault: EntryFault::UnknownAccount });
    }
}

#[test]
fn u2_a_payment_that_waits_for_an_account_is_refused_if_the_account_gets_another_unit() {
    let mut home = home();
    open(&mut home, 101, "pts-alice@A");
    assert_eq!(answer(&pay(&mut home, 1, "alice@A", "pts-alice@A")), None);
    assert_eq!(refusals(&change(&mut home, points())), [Refusal::OtherUnit]);
    settle(&mut home);
    assert_eq!(home.bank().balance(account("pts-alice@A")), Some(Amount::ZERO));
    assert_eq!((home.log().len(), home.parked_len()), (0, 0));
}

#[test]
fn u5_a_home_that_lacks_the_block_leaves_a_payment_in_the_new_unit_undecided() {
    let mut home = home();
    open(&mut home, 101, "pts-shop@A");
    assert_eq!(answer(&pay(&mut home, 1, "pts-shop@A", "pts-bob@B")), None);
    let effects = change(&mut home, points());
    assert_eq!((answer(&effects), refusals(&effects)), (Some(Answer::Busy), vec![]));
    settle(&mut home);
    let opening = block_with(home.bank(), "B", &[Action::Open { account: account("pts-bob@B") }]);
    apply(&mut home, &opening);
    change(&mut home, supply("pts-shop@A", [0, 1_000]));
    assert_eq!(home.log().len(), 0, "the amount was checked as money");
    assert!(is_approved(&pay(&mut home, 1, "pts-shop@A", "pts-bob@B")), "a retry is decided");
}

#[test]
fn u1_a_word_is_named_once_and_only_before_its_first_account() {
    let mut home = home();
    let is_valid = |home: &Home, change| home.bank().check(&block_of(home.bank(), change)).is_ok();
    let miles = |word| Change::FurtherUnit(further(word, "miles:0"));
    assert!(is_valid(&home, points()) && is_valid(&home, miles("pts")), "two operators, and either may win");
    assert!(!is_valid(&home_with(Bank::new(&genesis())), points()), "the format level is too low");
    change(&mut home, points());
    assert!(!is_valid(&home, miles("pts")) && !is_valid(&home, points()));
    assert!(!is_valid(&home, Change::FurtherUnit(further("cash", "EUR"))));
    open(&mut home, 101, "mi-alice@A");
    assert!(is_valid(&home, miles("mi")), "an account that is being opened gets the unit");
    settle(&mut home);
    assert!(!is_valid(&home, miles("mi")) && is_valid(&home, miles("m")));
}

#[test]
fn u1_an_account_named_like_the_word_and_its_remote_part_keep_the_own_unit() {
    let mut home = home();
    let opening = block_with(home.bank(), "B", &[Action::Open { account: account("pts..A@B") }]);
    apply(&mut home, &opening);
    change(&mut home, points());
    assert!(is_approved(&pay(&mut home, 1, "pts@A", "pts..A@B")));
    settle(&mut home);
    assert_eq!(home.bank().totals().to_string(), "4.00 EUR, 0 PTS");
}

#[test]
fn u3_new_money_counts_in_the_unit_of_its_account() {
    let mut home = home_with_points();
    let is_valid = |home: &Home, change| home.bank().check(&block_of(home.bank(), change)).is_ok();
    assert!(!is_valid(&home, supply("pts-shop@A", [400, 2_000])) && !is_valid(&home, supply("shop@A", [1_400, 2_000])));
    change(&mut home, supply("shop@A", [400, 500]));
    change(&mut home, supply("pts-alice@A", [1_000, u64::MAX]));
    assert_eq!(home.bank().totals().to_string(), format!("5.00 EUR, {} PTS", u64::MAX));
    assert!(home.bank().is_conserved());
}

#[test]
fn u3_a_checkpoint_has_a_total_for_each_unit() {
    let bank = home_with_points().bank().clone();
    let pieces = Checkpoint::pieces(&bank, &Memory::new(10), &SettledAt::default(), (Seq(0), Height(0)), 100);
    let mut bytes = Vec::new();
    codec::encode_into(&mut bytes, &Checkpoint::joined(pieces).unwrap());
    let mut checkpoint: Checkpoint = codec::decode(&bytes).unwrap();
    assert_eq!(checkpoint.bank(&genesis()).as_ref(), Ok(&bank));
    assert_keeps_units_apart(&mut home_with(checkpoint.bank(&genesis()).unwrap()));
    for (name, balance) in &mut checkpoint.balances {
        match name.name() {
            "pts-shop" => *balance = Amount::new(999),
            "shop" => *balance = Amount::new(101),
            _ => {}
        }
    }
    assert!(checkpoint.bank(&genesis()).unwrap_err().contains("do not add up to the bank's 4.00 EUR, 1000 PTS"));
}

#[test]
fn u2_a_new_store_and_an_heir_keep_the_units_apart() {
    let bank = || Bank::new(&genesis());
    let start_of = |bank| Home::new(node("A"), 2, HomeLimits::default(), HomeStart { bank, ..start() }).unwrap().0;
    let (mut new, mut replay) = (start_of(bank()).of_store(Incarnation(7), false), Replay::new(&genesis()));
    let opens = |names: &[&str]| names.iter().map(|name| Action::Open { account: account(name) }).collect::<Vec<_>>();
    let blocks: [&dyn Fn(&Bank) -> _; 5] = [
        &|bank| block_of(bank, Change::Level(LEVEL_WITH_FURTHER_UNITS)),
        &|bank| block_of(bank, points()),
        &|bank| block_with(bank, "A", &opens(&["pts-shop@A", "pts-alice@A"])),
        &|bank| block_with(bank, "B", &opens(&["pts-bob@B"])),
        &|bank| block_of(bank, supply("pts-shop@A", [0, 1_000])),
    ];
    for next in blocks {
        let block = next(replay.bank());
        replay.advance(&block).unwrap();
        apply(&mut new, &block);
    }
    new.admit();
    new.set_ready();
    assert_keeps_units_apart(&mut new);

    let removal = Removal::new(node("B"), node("A"), 0.into(), Default::default());
    replay.advance(&block_of(replay.bank(), Change::Remove(removal))).unwrap();
    let mut heir = home_with(replay.bank().clone());
    assert_keeps_units_apart(&mut heir);
    assert_eq!(refusals(&pay(&mut heir, 1, "pts-bob@B", "bob@B")), [Refusal::OtherUnit]);
    assert!(is_approved(&pay(&mut heir, 2, "pts-bob@B", "pts-alice@A")));
}

#[test]
fn u4_an_exchange_is_made_as_a_whole_or_not_at_all() {
    let mut home = home_with_points();
    let mut exchange = |id, points| {
        let price = described(request(id, "alice@A", "shop@A", 10), Details { together: 2, ..Details::default() });
        let reward = described(request(id + 1, "pts-shop@A", "pts-alice@A", points), Details::default());
        drop(home.submit_described([(ticket(0), &price), (ticket(1), &reward)]));
        ["alice@A", "pts-alice@A"].map(|name| home.spendable(account(name)).unwrap().units())
    };
    assert_eq!(exchange(1, 1_001), [100, 0]);
    assert_eq!(exchange(3, 100), [90, 100]);
}

#[test]
fn u3_a_genesis_names_units_in_any_order_and_has_a_total_for_each() {
    let with = |further: &[FurtherUnit]| {
        let units = UnitTable::default().with(further.iter().copied()).unwrap();
        let opening = ["A", "pts-shop@A", "seat-hall@A"].map(|name| (account(name), Amount::new(u64::MAX)));
        Genesis::with_units([node("A")], opening, &units)
    };
    let [points, seats] = [further("pts", "PTS:0"), further("seat", "seats:0")];
    let genesis = with(&[seats, points]).unwrap();
    assert_eq!((Ok(&genesis), genesis.level()), (with(&[points, seats]).as_ref(), LEVEL_WITH_FURTHER_UNITS));
    assert_ne!(genesis.id(), with(&[points, further("seat", "seats:1")]).unwrap().id());
    assert!(with(&[points]).is_err() && Bank::new(&genesis).is_conserved());
    let mut bytes = Vec::new();
    codec::encode_into(&mut bytes, &genesis);
    assert_eq!(codec::decode::<Genesis>(&bytes).unwrap(), genesis);
}
