mod card_sales;
mod receipts;
#[cfg(feature = "client")]
mod same_request;
mod situations;

use std::sync::Arc;

use super::*;
use crate::ledger::node::effect::{Effect, Record};
use crate::ledger::node::home::tests::{approved, node, start, ticket};
use crate::ledger::node::home::{Home, HomeAction, HomeLimits, HomeStart, Lack};
use crate::ledger::requests::past::{Source, Used};
use crate::ledger::requests::split::refund_entry_id;
use crate::ledger::{
    AccountState, Action, Answers, Bank, Block, Candidate, Change, Deadline, Genesis, LEVEL_WITH_UNIT, LogOffer, Logs,
    Manner, Memory, Operation, PayerBalance, Value, Wait,
};
use crate::types::{Height, Seq};

fn account(text: &str) -> AccountId {
    text.parse().unwrap()
}

/// Home A and its chain. A card has 30, and alice has 40 here and 50 at B.
struct Till {
    home: Home,
    chain: Vec<Arc<Block>>,
    now_ms: u64,
}

fn genesis_bank() -> Bank {
    let opening = [("B", 100), ("card@A", 30), ("alice@A", 40), ("alice..A@B", 50), ("bob@B", 9), ("shop@A", 0)];
    let opening = opening.map(|(name, amount)| (account(name), Amount::new(amount)));
    Bank::new(&Genesis::new(["A", "B", "C"].map(node), opening).unwrap())
}

/// The answer to a leg, and the paid amount if the home reports one. `Pending` stands for no answer yet.
type Told = (Answer, Option<u64>);

const WAITS: Told = (Answer::Pending, None);

fn replies(effects: &[Effect<HomeAction>]) -> impl Iterator<Item = &Answers> {
    effects.iter().flat_map(|effect| match effect {
        Effect::Act(HomeAction::Reply(_, answers)) => vec![answers],
        Effect::Act(HomeAction::Chosen { settled, .. }) => settled.iter().map(|(_, answers)| answers).collect(),
        _ => Vec::new(),
    })
}

fn all_told(effects: &[Effect<HomeAction>]) -> Vec<Told> {
    let told = |all: &Answers| {
        all.iter().map(|(number, answer)| (answer, all.paid_by(number).map(Amount::units))).collect::<Vec<_>>()
    };
    replies(effects).flat_map(told).collect()
}

fn told(effects: &[Effect<HomeAction>]) -> Told {
    all_told(effects).into_iter().next().unwrap_or(WAITS)
}

fn ready(start: HomeStart) -> Home {
    let limits = HomeLimits { settle_at_entries: None, ..HomeLimits::default() };
    let (mut home, _) = Home::new(node("A"), 2, limits, start).unwrap();
    home.set_ready();
    home
}

impl Till {
    fn new() -> Self {
        Self { home: ready(HomeStart { bank: genesis_bank(), ..start() }), chain: Vec::new(), now_ms: 0 }
    }

    /// Returns a till whose chain has room for references, holds and frozen accounts.
    fn with_terms() -> Self {
        Self::at_level(LEVEL_WITH_UNIT)
    }

    fn at_level(level: u8) -> Self {
        let mut till = Self::new();
        let bank = till.home.bank();
        till.apply(Block::of_change(Height(1), bank.tip(), bank.state(), Change::Level(level)).unwrap().into());
        till
    }

    fn apply(&mut self, block: Arc<Block>) -> Vec<Told> {
        self.chain.push(block.clone());
        all_told(&self.home.apply(&block))
    }

    /// Settles the log of A, with these transfers of B. Returns the answers that the block brings.
    fn settle(&mut self, of_b: &[(&str, &str, u64)]) -> Vec<Told> {
        let first = self.home.bank().watermark(node("B")).next();
        let operation = |(from, to, amount): &(&str, &str, u64)| Operation {
            id: u128::from(900 + first.0).into(),
            action: Action::Transfer { from: account(from), to: account(to), amount: Amount::new(*amount) },
        };
        let of_b = LogOffer { first, operations: of_b.iter().map(operation).collect(), ..LogOffer::default() };
        let candidate = |log| Arc::new(Candidate { accepted: None, log });
        let logs = [(node("A"), candidate(self.home.offer())), (node("B"), candidate(of_b))];
        let Value::Built(block) = self.home.compose(&Logs::Collected(logs.into())).value else { panic!("no block") };
        self.apply(block)
    }

    /// Starts the home again from its chain and its log.
    fn restart(&mut self) {
        let (mut bank, mut memory) = (genesis_bank(), Memory::new(1_000));
        for block in &self.chain {
            bank.advance(bank.check(block).unwrap());
            for (entry, _, details) in block.entries().filter(|(entry, ..)| entry.origin == node("A")) {
                memory.settled(bank.balances(), (&entry.operation, details), entry.seq);
            }
        }
        let (log, extras) = (self.home.log().copied().collect(), self.home.extras_from(Seq(0), usize::MAX));
        self.home = ready(HomeStart { bank, log, memory, ..start() }).with_extras(extras);
    }

    fn send(&mut self, legs: &[Leg], together: bool) -> Vec<Effect<HomeAction>> {
        self.home.submit_legs((0..).map(ticket), legs, together)
    }

    fn pay(&mut self, leg: &Leg) -> Told {
        told(&self.send(std::slice::from_ref(leg), false))
    }

    /// Sends a leg, and lets its budget end if it waits.
    fn pay_impatiently(&mut self, leg: &Leg) -> Told {
        let first = self.pay(leg);
        if first == WAITS { told(&self.wait(2_600)) } else { first }
    }

    fn wait(&mut self, ms: u64) -> Vec<Effect<HomeAction>> {
        self.now_ms += ms;
        self.home.set_now(Deadline(self.now_ms));
        self.home.pass_deadlines()
    }

    /// Ends a collection that began after all orders had arrived, and did not reach these nodes.
    fn collect(&mut self, not_heard: &[&str]) -> Vec<Effect<HomeAction>> {
        self.home.collection_done(u64::MAX - 1, Some(&not_heard.iter().map(|name| node(name)).collect()))
    }

    /// Returns the payer and the amount of each unsettled entry.
    fn log(&self) -> Vec<String> {
        let text = |(from, _, amount): (AccountId, AccountId, Amount)| format!("{} {amount}", from.name());
        self.home.log().map(|operation| text(operation.triplet())).collect()
    }

    /// Returns the amount that A gives to B for a later payment there, which needs all that alice has at A.
    fn gives(&mut self) -> u64 {
        let (to, from, before) = (account("alice..A@B"), account("alice@A"), self.has("alice@A"));
        let lack = Lack { to, from, has: Amount::ZERO, lacks: Amount::new(before), id: 9.into(), awaits_move: false };
        drop(self.home.pulled(node("B"), &[lack]));
        before - self.has("alice@A")
    }

    fn has(&self, name: &str) -> u64 {
        self.home.spendable(account(name)).unwrap().units()
    }
}

/// Returns a payment to the shop, out of the accounts in a list with commas.
fn fixed(id: u128, payers: &str, price: u64) -> Leg {
    let leg = |from| {
        let (from, to, amount) = (account(from), account("shop@A"), Amount::new(price));
        Leg::plain(Request { id: id.into(), from, to, amount, wait: Wait::Local }, Deadline::NEVER)
    };
    let mut legs = payers.split(',').map(leg);
    let first = legs.next().unwrap();
    Leg { others: legs.map(|leg| leg.payment).collect(), ..first }
}

fn up_to(id: u128, payers: &str, price: u64) -> Leg {
    Leg { manner: Manner::UP_TO, ..fixed(id, payers, price) }
}

fn alone(id: u128, payers: &str, price: u64) -> Leg {
    Leg { manner: Manner::default().alone(), ..fixed(id, payers, price) }
}

impl Leg {
    fn with(mut self, change: impl Fn(&mut Described)) -> Self {
        self.shares_mut().for_each(change);
        self
    }

    /// Adds a reference, which an index at this height does not know.
    fn for_order(self, reached: u64) -> Self {
        self.with(|share| (share.details.reference, share.past.reached) = (Some("R-1".into()), Height(reached)))
    }

    fn held(self) -> Self {
        self.with(|share| share.details.until_ms = Some(u64::MAX))
    }

    fn out_of(self, hold: u128) -> Self {
        self.with(|share| share.details.from_hold = Some(hold.into()))
    }
}

fn is_approved((answer, _): &Told) -> bool {
    matches!(answer, Answer::Approved(_))
}

fn is_refused((answer, _): &Told) -> bool {
    matches!(answer, Answer::Refused(_))
}

fn codes(effects: &[Effect<HomeAction>]) -> Vec<String> {
    crate::ledger::node::home::tests::sites::outcomes(effects)
}

#[test]
fn l14_a_price_that_the_payer_has_is_paid_at_once_and_in_full() {
    let mut till = Till::new();
    assert_eq!(till.pay(&up_to(1, "card@A", 30)), (approved(1, None), None));
    assert_eq!((till.has("card@A"), till.has("shop@A")), (0, 30));
}

#[test]
fn l14_a_part_is_paid_after_a_collection_with_the_money_that_it_brought() {
    let mut till = Till::new();
    assert_eq!(till.pay(&up_to(1, "card@A", 50)), WAITS);
    assert_eq!((till.home.log().len(), till.home.parked_len()), (0, 1));
    assert_eq!(till.settle(&[("B", "card@A", 5)]), []);
    assert_eq!(told(&till.collect(&[])), (approved(1, None), Some(35)));
    assert_eq!((till.has("card@A"), till.has("shop@A")), (0, 35));
}

#[test]
fn l14_the_patience_takes_half_of_the_time_to_the_deadline_at_most() {
    let mut till = Till::new();
    assert_eq!(till.pay(&up_to(1, "card@A", 50).with(|share| share.until = Deadline(800))), WAITS);
    assert_eq!(till.home.next_deadline(), Some(Deadline(400)));
    assert_eq!(told(&till.wait(400)), (approved(1, None), Some(30)));
    assert_eq!(till.home.next_deadline(), None);
}

#[test]
fn l14_the_answer_has_the_amount_also_after_a_wait_for_the_block() {
    let mut till = Till::new();
    assert_eq!(till.pay_impatiently(&up_to(1, "card@A", 50).with(|share| share.request.wait = Wait::Settled)), WAITS);
    assert_eq!(till.settle(&[]), [(approved(1, Some(1)), Some(30))]);
}

#[test]
fn l14_a_repeated_id_gets_the_first_amount_although_the_card_has_more_by_then() {
    let mut till = Till::new();
    assert_eq!(till.pay_impatiently(&up_to(1, "card@A", 50)), (approved(1, None), Some(30)));
    for step in ["at once", "restart", "settle", "restart"] {
        match step {
            "restart" => till.restart(),
            "settle" => drop(till.settle(&[("B", "card@A", 100)])),
            _ => {}
        }
        let again = till.pay(&up_to(1, "card@A", 50));
        assert!(is_approved(&again) && again.1 == Some(30), "{step}: {again:?}");
        assert_eq!(till.home.last_seq(), Seq(1), "{step}");
    }
    assert_eq!(till.pay(&up_to(1, "card@A", 29)), (Answer::Conflict, None), "more than this price was paid");
    assert_eq!(
        till.pay(&up_to(1, "card@A", 50).with(|share| share.request.to = account("B"))),
        (Answer::Conflict, None)
    );
    let in_full = till.home.submit([(ticket(0), up_to(1, "card@A", 50).payment.request)]);
    assert_eq!(told(&in_full), (Answer::Conflict, None), "nobody is told that 50 are paid");
}

#[test]
fn l14_a_copy_of_a_waiting_payment_gets_its_answer_unless_it_wants_the_whole_price() {
    let mut till = Till::new();
    assert_eq!([(); 2].map(|()| till.pay(&up_to(1, "card@A", 50))), [WAITS; 2]);
    assert_eq!(till.pay(&fixed(1, "card@A", 50)), (Answer::Pending, None), "the whole price may still be paid");
    assert_eq!(till.pay(&fixed(1, "card@A", 51)), (Answer::Conflict, None));

    assert_eq!(all_told(&till.collect(&[])), [(approved(1, None), Some(30)), (approved(1, None), Some(30))]);
    assert_eq!(till.pay(&fixed(1, "card@A", 50)), (Answer::Conflict, None));
}

#[test]
fn l14_a_repeated_reference_gets_the_first_amount_from_the_memory_or_the_index() {
    let mut till = Till::with_terms();
    assert_eq!(till.pay_impatiently(&up_to(1, "card@A", 50).for_order(1)), (approved(1, None), Some(30)));
    assert_eq!(till.pay(&up_to(2, "card@A", 50).for_order(1)), (approved(1, None), Some(30)));
    till.settle(&[("B", "card@A", 100)]);
    till.restart();
    assert_eq!(till.pay(&up_to(3, "card@A", 50).for_order(1)), (Answer::NotReady, None), "the index is behind");
    let (from, to, amount) = (account("card@A"), account("shop@A"), Amount::new(30));
    let paid = Operation { id: 1.into(), action: Action::Transfer { from, to, amount } };
    let used = Used { height: Some(Height(2)), ..Used::new(Seq(1), &paid, &Details::default()) };
    let repeated = |id, price| up_to(id, "card@A", price).for_order(2).with(|share| share.past.used = Some(used));
    assert_eq!(till.pay(&repeated(3, 50)), (approved(1, Some(2)), Some(30)));
    assert_eq!(till.pay(&repeated(4, 29)), (Answer::Conflict, None));
    assert_eq!(till.has("card@A"), 100);
}

#[test]
fn l14_an_empty_card_is_refused_for_good_and_only_after_a_collection() {
    let mut till = Till::new();
    let both = [1, 2].map(|id| till.pay_impatiently(&up_to(id, "card@A", 50)));
    assert_eq!(both, [(approved(1, None), Some(30)), WAITS]);
    let grounds =
        Grounds::new(Refusal::InsufficientFunds { spendable: Amount::ZERO, not_heard: BTreeSet::new() }, Height(0));
    let refused = (Answer::Refused(grounds), None);
    assert_eq!(told(&till.collect(&[])), refused);
    till.settle(&[("B", "card@A", 100)]);
    assert_eq!(till.pay(&up_to(2, "card@A", 50)), refused);
}

#[test]
fn l14_held_money_does_not_count_and_the_other_rules_hold() {
    let mut till = Till::with_terms();
    assert!(is_approved(&till.pay(&fixed(1, "card@A", 20).held())));
    assert_eq!(till.pay_impatiently(&up_to(2, "card@A", 50)), (approved(2, None), Some(10)));
    assert!(is_refused(&till.pay(&up_to(3, "alice@A", 50).with(|share| share.until = Deadline(0)))));
    assert_eq!(till.pay(&up_to(4, "alice@A", 50).with(|share| share.request.to = account("nobody@B"))), WAITS);
    assert_eq!(codes(&till.collect(&[])), ["unknown_account"]);
    drop(till.home.cancel(ticket(0), account("alice@A"), 5.into()));
    assert_eq!(codes(&till.send(&[up_to(5, "alice@A", 50)], false)), ["cancelled"]);
    drop(till.home.set(ticket(0), (6.into(), account("alice@A"), AccountState::Frozen), Wait::Local));
    assert_eq!(codes(&till.send(&[up_to(7, "alice@A", 50)], false)), ["frozen"]);
    assert_eq!(till.has("alice@A"), 40);
}

#[test]
fn l14_money_at_other_sites_is_requested_and_awaited() {
    let mut till = Till::new();
    let effects = till.send(&[up_to(1, "alice@A", 100)], false);
    let asked = effects.iter().find_map(|effect| match effect {
        Effect::Act(HomeAction::Pull(site, lacks)) => Some((*site, lacks[0].lacks.units())),
        _ => None,
    });
    assert_eq!((asked, told(&effects)), (Some((node("B"), 50)), WAITS));
    assert_eq!(till.gives(), 0, "a later payment at another site gets nothing");
    assert_eq!(told(&till.collect(&[])), WAITS);
    till.settle(&[("alice..A@B", "alice@A", 50)]);
    assert_eq!(told(&till.collect(&[])), (approved(1, None), Some(90)));
}

#[test]
fn l14_no_money_is_kept_for_a_payment_that_is_paid_in_full_or_refused_or_cancelled() {
    let waiting = || {
        let mut till = Till::new();
        assert_eq!(till.pay(&up_to(1, "alice@A", 45)), WAITS);
        till
    };
    assert_eq!(waiting().gives(), 0);

    let mut paid = waiting();
    assert_eq!(paid.settle(&[("alice..A@B", "alice@A", 50)]), [(approved(1, None), None)]);
    assert_eq!(paid.gives(), 45);

    let mut refused = waiting();
    assert!(is_refused(&refused.pay(&up_to(1, "alice@A", 45).with(|share| share.until = Deadline(0)))));
    assert_eq!(refused.gives(), 40);

    let mut cancelled = waiting();
    drop(cancelled.home.cancel(ticket(0), account("alice@A"), 1.into()));
    assert_eq!(cancelled.gives(), 40);
}

#[test]
fn l14_a_site_pays_its_own_part_if_the_others_are_silent() {
    let mut till = Till::new();
    assert_eq!(till.pay(&up_to(1, "alice@A", 100)), WAITS);
    let effects = till.collect(&["B"]);
    assert_eq!(told(&effects), (approved(1, None), Some(40)));
    assert_eq!(replies(&effects).next().unwrap().split().unwrap().out_of_reach, [(node("B"), Amount::new(50))].into());
    assert_eq!(Till::new().pay_impatiently(&up_to(1, "alice@A", 100)), (approved(1, None), Some(40)));
}

#[test]
fn l14_the_first_payment_at_a_site_opens_the_remote_part() {
    let mut till = Till::new();
    assert_eq!(till.pay(&up_to(1, "bob..B@A", 20)), WAITS);
    assert_eq!(told(&till.collect(&[])), WAITS);
    till.settle(&[]);
    assert_eq!(told(&till.collect(&[])), WAITS);
    till.settle(&[("bob@B", "bob..B@A", 9)]);
    assert_eq!(told(&till.collect(&[])), (approved(2, None), Some(9)));
    assert_eq!(till.pay(&up_to(2, "nobody..B@A", 20)), WAITS);
    assert_eq!(codes(&till.collect(&[])), ["unknown_account"]);
}

#[test]
fn a2_a_site_that_decides_alone_pays_the_whole_price_or_refuses_for_good() {
    let mut till = Till::new();
    let has_40 = |(answer, _): Told| match answer {
        Answer::Refused(grounds) => grounds.spendable() == Some(Amount::new(40)),
        _ => false,
    };
    assert_eq!(till.pay_impatiently(&alone(1, "alice@A", 60)), WAITS, "B is connected, and has the rest");
    assert!(has_40(told(&till.wait(5_000))));
    till.settle(&[("alice..A@B", "alice@A", 50)]);
    assert!(has_40(till.pay(&alone(1, "alice@A", 60))), "the money came too late");
    assert!(is_approved(&till.pay(&alone(2, "alice@A", 60))));
    assert_eq!(till.has("alice@A"), 30);
}

#[test]
fn a2_nothing_that_is_decided_alone_waits_for_a_connection_that_is_down() {
    let mut till = Till::with_terms();
    assert_eq!([till.pay(&alone(1, "alice@A", 60)), till.pay(&fixed(2, "alice@A", 60))], [WAITS; 2]);
    assert_eq!(codes(&till.home.set_link(node("C"), false)), [""; 0], "A and B are a majority");
    assert_eq!(codes(&till.home.set_link(node("B"), false)), ["cut_off"]);
    assert_eq!(codes(&till.send(&[alone(3, "alice@A", 60).held()], false)), ["cut_off"]);
    let legs = |first| [alone(first, "card@A", 5), alone(first + 1, "alice@A", 60)];
    assert_eq!(codes(&till.send(&legs(4), true)), ["together", "cut_off"]);
    assert_eq!(codes(&till.send(&legs(6), false)), ["approved", "cut_off"]);
    assert_eq!(till.home.parked_len(), 1, "the payment without `alone` waits on");
}

#[test]
fn a2_a_price_that_the_whole_account_lacks_claims_no_money() {
    let mut till = Till::new();
    assert_eq!(till.pay(&alone(1, "alice@A", 91)), WAITS);
    assert_eq!(till.gives(), 40);
    assert!(is_refused(&told(&till.collect(&[]))));
}

#[test]
fn a2_a_part_that_was_paid_is_not_taken_for_the_whole_price() {
    let mut till = Till::new();
    assert_eq!(till.pay_impatiently(&up_to(1, "card@A", 50)).1, Some(30));
    assert_eq!(till.pay(&alone(1, "card@A", 50)), (Answer::Conflict, None));
}

#[test]
fn l15_a_retry_gets_no_parts_once_a_payer_has_forgotten_its_own() {
    let mut till = Till::with_terms();
    till.home = ready(HomeStart { bank: till.home.bank().clone(), memory: Memory::new(16), ..start() });
    let order = up_to(1, "card@A,alice@A", 35);
    assert_eq!(till.pay(&order), (approved(1, None), None));
    assert_eq!((till.has("card@A"), till.has("alice@A"), till.pay(&order).1), (0, 35, None));
    for id in 2..30 {
        assert!(is_approved(&till.pay(&up_to(id, "alice@A", 1))));
    }
    till.settle(&[("B", "card@A", 50)]);
    assert_eq!(till.pay(&order), (Answer::Expired, None));
    drop(till.home.cancel(ticket(0), account("card@A"), 2.into()));
    assert_eq!(till.pay(&fixed(2, "card@A,alice@A", 1)), (Answer::Expired, None), "alice has paid under this id");
    assert_eq!(till.has("card@A"), 50);
}

#[test]
fn l15_an_id_that_is_cancelled_for_one_payer_is_paid_by_none() {
    let mut till = Till::with_terms();
    drop(till.home.cancel(ticket(0), account("alice@A"), 1.into()));
    assert!(is_refused(&till.pay(&fixed(1, "card@A,alice@A", 5))));
    assert_eq!(till.has("card@A"), 30);
}

#[test]
fn l15_a_payer_fetches_its_money_from_other_sites_before_the_next_one_pays() {
    let mut till = Till::with_terms();
    assert_eq!(till.pay(&up_to(1, "alice@A,card@A", 60)), WAITS);
    assert_eq!(till.settle(&[("alice..A@B", "alice@A", 50)]), [(approved(1, None), None)]);
    assert_eq!((till.has("card@A"), till.has("alice@A")), (30, 30));
}

#[test]
fn l15_a_payer_that_pays_nothing_knows_the_id_and_the_reference() {
    let mut till = Till::at_level(crate::ledger::LEVEL_WITH_ADVANCES);
    let effects = till.send(&[fixed(1, "card@A,alice@A,bob..B@A", 5).for_order(1)], false);
    assert_eq!(replies(&effects).next().unwrap().split().unwrap().parts.len(), 1);
    assert_eq!(till.log()[1..], ["card 5", "alice 0", "bob..B 0"], "the remote part is opened first");
    for is_restarted in [false, true] {
        assert!(is_approved(&told(&till.home.cancel(ticket(0), account("alice@A"), 1.into()))), "{is_restarted}");
        for other in [fixed(2, "alice@A", 5), up_to(2, "alice@A", 5)] {
            assert_eq!(till.pay(&other.for_order(1)), (Answer::Conflict, None), "{is_restarted}");
        }
        assert_eq!(till.pay(&fixed(3, "alice@A,card@A", 5).for_order(1)), (approved(2, None), None));
        till.restart();
    }
}

#[test]
fn l7_a_group_waits_for_money_and_is_made_by_the_block_that_brings_it() {
    let mut till = Till::at_level(crate::ledger::LEVEL_WITH_ADVANCES);
    let group = [up_to(1, "card@A", 10), fixed(2, "card@A,alice@A", 100)];
    assert!([(); 2].iter().all(|()| all_told(&till.send(&group, true)).is_empty()));
    assert_eq!(till.pay(&fixed(2, "alice@A", 1)), (Answer::Conflict, None), "the ids are reserved");
    assert_eq!(till.gives(), 0);
    let both = [(approved(1, None), None), (approved(2, None), None)];
    assert_eq!(till.settle(&[("alice..A@B", "alice@A", 50)]), [both.clone(), both].concat());
    assert_eq!(till.log(), ["card 10", "card 20", "alice 80"]);
}

#[test]
fn l7_a_cancelled_payer_or_the_deadline_refuses_a_waiting_group_in_one_write() {
    for is_cancelled in [false, true] {
        let mut till = Till::with_terms();
        let group = [fixed(1, "card@A", 10), fixed(2, "card@A,alice@A", 100)]
            .map(|leg| leg.with(|share| share.until = Deadline(9)));
        assert_eq!(all_told(&till.send(&group, true)), []);
        let effects =
            if is_cancelled { till.home.cancel(ticket(9), account("alice@A"), 2.into()) } else { till.wait(9) };
        let Effect::Persist(Record::Refused { refusals, .. }) = &effects[0] else { panic!("{effects:?}") };
        assert_eq!((refusals.len(), till.home.parked_len()), (3, 0));
        let expected = if is_cancelled { ["together", "cancelled"] } else { ["too_late", "together"] };
        assert_eq!(codes(&effects)[..2], expected);
        assert_eq!(codes(&till.send(&group, true)), expected);
    }
}

#[test]
fn l7_a_waiting_order_reserves_the_reference_for_each_payer() {
    let mut till = Till::with_terms();
    assert_eq!(till.pay(&fixed(1, "card@A,alice@A", 100).for_order(1)), WAITS);
    assert_eq!(till.pay(&fixed(2, "alice@A", 1).for_order(1)), (Answer::Busy, None));
}

#[test]
fn l17_a_refill_in_a_group_counts_what_the_legs_before_it_pay() {
    let mut till = Till::at_level(crate::ledger::LEVEL_WITH_ADVANCES);
    let fill = Leg { price: Price::FillTo, ..fixed(2, "card@A", 12) };
    let all = Leg { price: Price::All, ..fixed(3, "card@A", u64::MAX) };
    assert_eq!(all_told(&till.send(&[fixed(1, "alice@A", 5), fill, all], true)), []);
    let paid: Vec<_> = all_told(&till.collect(&[])).into_iter().map(|(_, paid)| paid).collect();
    assert_eq!((paid, till.has("shop@A")), (vec![None, Some(7), Some(23)], 35));
}

#[test]
fn l2_a_hold_over_a_list_is_charged_in_its_order_and_ends_whole() {
    for (charged, entries, left) in [(32, ["card 30", "alice 2"], [0, 38]), (9, ["card 9", "alice 0"], [21, 40])] {
        let mut till = Till::at_level(crate::ledger::LEVEL_WITH_ADVANCES);
        let hold = fixed(1, "card@A,alice@A", 35).held();
        assert_eq!([(); 2].map(|()| till.pay(&hold)), [(approved(1, None), None), (approved(1, None), None)]);
        assert_eq!((till.has("card@A"), till.has("alice@A")), (0, 35));
        assert_eq!(codes(&till.send(&[fixed(2, "card@A,alice@A", 36).out_of(1)], false)), ["more_than_held"]);
        let charge = fixed(3, "card@A,alice@A", charged).out_of(1).for_order(1);
        assert_eq!([(); 2].map(|()| till.pay(&charge)), [(approved(3, None), None), (approved(3, None), None)]);
        assert_eq!(
            (&till.log()[2..], [till.has("card@A"), till.has("alice@A")]),
            (&entries.map(String::from)[..], left)
        );
        assert_eq!(
            codes(&till.send(&[fixed(4, "card@A,alice@A", charged).out_of(1).for_order(1)], false)),
            ["paid_before"]
        );
        assert_eq!(codes(&till.send(&[fixed(5, "card@A,alice@A", 1).out_of(1)], false)), ["not_held"]);
    }
}

#[test]
fn l3_a_release_of_a_list_passes_over_the_payers_without_a_hold() {
    let mut till = Till::at_level(crate::ledger::LEVEL_WITH_ADVANCES);
    assert!(is_approved(&till.pay(&fixed(1, "shop@A,card@A", 5).with(|share| share.request.to = account("B")).held())));
    let release = fixed(2, "shop@A,card@A", 0).with(|share| share.request.to = account("B")).out_of(1);
    assert_eq!([(); 2].map(|()| till.pay(&release)), [(approved(3, None), None), (approved(3, None), None)]);
    assert_eq!(till.has("card@A"), 30);
}

#[test]
fn l16_a_closed_payer_refuses_a_refund_unless_it_may_be_smaller() {
    let mut till = Till::at_level(crate::ledger::LEVEL_WITH_ADVANCES);
    assert!(is_approved(&till.pay(&fixed(1, "card@A,alice@A", 35))));
    assert_eq!(
        codes(&till.home.set(ticket(0), (2.into(), account("card@A"), AccountState::Closed), Wait::Local)),
        ["approved"]
    );
    let refund = |leg: Leg| {
        leg.with(|Described { request, details, past, .. }| {
            (request.from, request.to) = (request.to, request.from);
            (details.refund_of, past.reached) = (Some(1.into()), Height(1));
        })
    };
    let effects = till.send(&[refund(fixed(3, "card@A,alice@A", 20))], false);
    let named = Grounds::new(Refusal::Closed { account: Some(account("card@A")) }, Height(1));
    assert_eq!((codes(&effects), told(&effects).0), (vec!["closed".to_owned()], Answer::Refused(named)));
    let smaller = refund(up_to(4, "card@A,alice@A", 20));
    assert_eq!([(); 2].map(|()| till.pay(&smaller)), [(approved(4, None), Some(5)), (approved(4, None), Some(5))]);
    assert_eq!((till.has("alice@A"), till.has("shop@A")), (40, 30));
}

#[test]
fn l16_a_refund_does_not_take_the_id_of_another_payment() {
    let mut till = Till::at_level(crate::ledger::LEVEL_WITH_ADVANCES);
    assert!(is_approved(&till.pay(&fixed(1, "card@A,alice@A", 35))));
    let payment = fixed(2, "shop@A", 100).with(|Described { request, .. }| {
        request.id = refund_entry_id(3.into(), 1);
        request.to = account("bob@B");
    });
    let refund = fixed(3, "card@A,alice@A", 20).with(|Described { request, details, past, .. }| {
        std::mem::swap(&mut request.from, &mut request.to);
        details.refund_of = Some(1.into());
        past.reached = Height(1);
    });
    assert_eq!(told(&till.send(&[refund.clone(), payment.clone()], true)), (Answer::Conflict, None));

    assert_eq!(till.pay(&payment), WAITS);
    assert_eq!(till.pay(&refund), (Answer::Busy, None));

    drop(till.home.cancel(ticket(3), account("shop@A"), payment.payment.request.id));
    assert_eq!(till.pay(&refund), (Answer::Conflict, None));
    assert_eq!(till.has("shop@A"), 35);
}

#[test]
fn a_group_keeps_its_need_when_another_order_has_the_id_of_its_credit() {
    let mut till = Till::with_terms();
    let alice = account("alice@A");
    let needs = |till: &Till| till.home.pending.needs_of(alice).map(|(_, need)| need.units()).collect::<Vec<_>>();

    let credit = fixed(1, "card@A", 10).with(|share| share.request.to = alice);
    assert_eq!(told(&till.send(&[credit, fixed(2, "alice@A", 70)], true)), WAITS);
    assert_eq!(told(&till.home.submit([(ticket(2), fixed(1, "alice@A", 45).payment.request)])), WAITS);
    assert_eq!(needs(&till), [60, 45]);

    drop(till.home.cancel(ticket(3), alice, 1.into()));
    assert_eq!(needs(&till), [60]);
}

#[test]
fn the_balance_for_a_receipt_has_all_parts_and_says_if_one_is_out_of_reach() {
    let mut till = Till::new();
    let mut balance_after = |id, is_linked| {
        drop(till.home.set_link(node("B"), is_linked));
        let effects = till.send(&[Leg { tells_balance: true, ..fixed(id, "alice@A", 1) }], false);
        replies(&effects).next().unwrap().split().unwrap().balance.unwrap()
    };
    let balance = |amount, is_incomplete| PayerBalance::new(Amount::new(amount), is_incomplete);
    assert_eq!([balance_after(1, true), balance_after(2, false)], [balance(89, false), balance(88, true)]);
    assert_eq!(balance_after(1, true), balance(88, false), "a retry gets the present balance");
}

#[test]
fn r15_a_charge_is_compared_by_its_hold_even_if_the_index_has_not_recorded_that() {
    let mut till = Till::with_terms();
    for hold in [1, 2] {
        assert!(is_approved(&till.pay(&fixed(hold, "card@A", 5).held())));
    }
    let sale = |id| fixed(id, "card@A", 5).for_order(1);
    assert!(is_approved(&till.pay(&sale(3).out_of(1))));
    let answers = |till: &mut Till, used: Option<Used>| {
        let retries = [sale(4).out_of(1), sale(5).out_of(2), sale(6).out_of(9), sale(7)];
        retries.map(|leg| till.pay(&leg.with(|share| (share.past.used, share.past.reached) = (used, Height(2)))))
    };
    assert_eq!(answers(&mut till, None).each_ref().map(is_approved), [true, false, false, false]);

    let charge = till.home.log().copied().last().unwrap();
    let used =
        Used { height: Some(Height(2)), source: Source::Unrecorded, ..Used::new(Seq(3), &charge, &Details::default()) };
    till.settle(&[]);
    till.restart();
    assert_eq!(answers(&mut till, Some(used)).each_ref().map(is_approved), [true, false, false, false]);
    // Of an id that is forgotten, only an open hold is known to be another one.
    let forgotten = Used { id: 99.into(), ..used };
    assert_eq!(answers(&mut till, Some(forgotten)).each_ref().map(is_approved), [true, false, true, true]);
    assert_eq!(till.home.log().len(), 0);
}

#[test]
fn l7_a_group_that_uses_an_id_or_a_reference_of_a_payer_twice_is_a_conflict_and_pays_nothing() {
    let same_id = [fixed(1, "card@A", 5), fixed(1, "card@A", 7)];
    let same_reference = [fixed(1, "card@A", 5).for_order(1), fixed(2, "card@A", 7).for_order(1)];

    for group in [same_id, same_reference] {
        let mut till = Till::with_terms();
        let answers = all_told(&till.send(&group, true));

        assert_eq!(answers, [(Answer::Conflict, None), (Answer::Conflict, None)]);
        assert_eq!(till.has("card@A"), 30);
    }
}

#[test]
fn s5_a_later_payer_asks_for_the_whole_price_if_the_money_of_the_first_is_slow_to_come() {
    let asked_for_alice = |effects: &[Effect<HomeAction>]| {
        effects.iter().find_map(|effect| match effect {
            Effect::Act(HomeAction::Pull(_, lacks)) => {
                lacks.iter().find(|lack| lack.to == account("alice@A")).map(|lack| lack.lacks.units())
            }
            _ => None,
        })
    };

    let mut till = Till::at_level(crate::ledger::LEVEL_WITH_ADVANCES);
    let effects = till.send(&[fixed(1, "bob..B@A,alice@A", 45)], false);
    assert_eq!(told(&effects), WAITS);
    assert_eq!(asked_for_alice(&effects), None, "her 40 are enough if bob's 9 come");

    let effects = till.wait(500);
    assert_eq!(told(&effects), WAITS);
    assert_eq!(asked_for_alice(&effects), Some(5), "a third of the patience has passed");
}

#[test]
fn the_metadata_of_a_charge_is_not_on_the_entry_that_only_frees_a_hold() {
    let mut till = Till::at_level(crate::ledger::LEVEL_WITH_METADATA);
    assert!(is_approved(&till.pay(&fixed(1, "card@A,alice@A", 35).held())));

    let metadata = crate::ledger::Metadata::new([("team", "7")]).unwrap();
    let charge = fixed(2, "card@A,alice@A", 9).out_of(1).for_order(1);
    assert!(is_approved(&till.pay(&charge.with(|share| share.details.metadata = metadata.clone()))));
    assert_eq!(till.log()[2..], ["card 9", "alice 0"]);

    let extras = till.home.extras_from(Seq(0), usize::MAX);
    assert_eq!(extras.details(Seq(3)).unwrap().metadata, metadata);
    assert!(extras.details(Seq(4)).unwrap().metadata.is_empty());
}

#[test]
fn q6_a_receipt_lists_the_balance_of_each_payer_only_if_there_are_several() {
    let mut till = Till::with_terms();
    let mut balances_after = |leg: Leg| {
        let effects = till.send(&[Leg { tells_balance: true, ..leg }], false);
        replies(&effects).next().unwrap().split().unwrap().balances.clone()
    };

    let each = BTreeMap::from([(account("card@A"), Amount::ZERO), (account("alice@A"), Amount::new(85))]);
    assert_eq!(balances_after(fixed(1, "card@A,alice@A", 35)), each);

    assert!(balances_after(fixed(2, "alice@A", 1)).is_empty());
}

#[test]
fn s10_a_home_reports_the_reference_and_the_call_key_of_an_order_while_it_waits_for_funds() {
    let reference = |text: &str| Details { reference: Some(text.into()), ..Details::default() };
    let call_key = |key| Details { order_key: Some(crate::ledger::OrderKey(key, 3)), ..Details::default() };
    let waiting = |till: &Till, payer| {
        [reference("R-1"), call_key(1), reference("R-2"), call_key(2)]
            .map(|key| till.home.has_waiting_order(account(payer), &key))
    };

    let mut till = Till::at_level(crate::ledger::LEVEL_NEWEST);
    let sale = fixed(1, "card@A", 31).for_order(1).with(|share| share.details.order_key = call_key(1).order_key);
    assert_eq!(till.pay(&sale), WAITS);
    assert_eq!(waiting(&till, "card@A"), [true, true, false, false]);
    assert_eq!(waiting(&till, "alice@A"), [false; 4]);

    assert!(is_refused(&told(&till.collect(&[]))));
    assert_eq!(waiting(&till, "card@A"), [false; 4]);
}
