use std::collections::BTreeSet;
use std::sync::Arc;

use super::super::tests::{answer, approved, node, start, ticket};
use super::*;
use crate::ledger::home::{HomeLimits, HomeStart, Lack, Past, Used};
use crate::ledger::{
    AccountState, Bank, Block, Candidate, Cause, Change, Deadline, Details, Genesis, LEVEL_WITH_UNIT, LogOffer, Logs,
    Memory, Operation, Reason, Value, Wait,
};
use crate::types::{AccountId, Height, Seq};

fn account(text: &str) -> AccountId {
    text.parse().unwrap()
}

/// Home A and its chain. A card has 30, and alice has 40 here and 50 at B.
struct Till {
    home: Home,
    chain: Vec<Arc<Block>>,
}

fn genesis_bank() -> Bank {
    let opening = [("B", 100), ("card@A", 30), ("alice@A", 40), ("alice..A@B", 50), ("bob@B", 9), ("shop@A", 0)];
    let opening = opening.map(|(name, amount)| (account(name), Amount::new(amount)));
    Bank::new(&Genesis::new(["A", "B", "C"].map(node), opening).unwrap())
}

fn ready(start: HomeStart) -> Home {
    let limits = HomeLimits { settle_at_entries: None, ..HomeLimits::default() };
    let (mut home, _) = Home::new(node("A"), 2, limits, start).unwrap();
    home.set_ready();
    home
}

impl Till {
    fn new() -> Self {
        Self { home: ready(HomeStart { bank: genesis_bank(), ..start() }), chain: Vec::new() }
    }

    /// Returns a till whose chain has room for references, holds and frozen accounts.
    fn with_terms() -> Self {
        let mut till = Self::new();
        let bank = till.home.bank();
        till.apply(
            Block::of_change(Height(1), bank.tip(), bank.state(), Change::Level(LEVEL_WITH_UNIT)).unwrap().into(),
        );
        till
    }

    fn apply(&mut self, block: Arc<Block>) {
        drop(self.home.apply(&block));
        self.chain.push(block);
    }

    /// Settles the log of A, with these transfers of B.
    fn settle(&mut self, of_b: &[(&str, &str, u64)]) {
        let first = self.home.bank().watermark(node("B")).next();
        let operation = |(from, to, amount): &(&str, &str, u64)| Operation {
            id: u128::from(900 + first.0).into(),
            action: Action::Transfer { from: account(from), to: account(to), amount: Amount::new(*amount) },
        };
        let of_b = LogOffer { first, operations: of_b.iter().map(operation).collect(), ..LogOffer::default() };
        let candidate = |log| Arc::new(Candidate { accepted: None, log });
        let logs = [(node("A"), candidate(self.home.offer())), (node("B"), candidate(of_b))];
        let Value::Built(block) = self.home.compose(&Logs::Collected(logs.into())).value else { panic!("no block") };
        self.apply(block);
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

    /// Returns the answer, and the paid amount if the home reports one.
    fn pay(&mut self, up_to: &UpTo) -> (Answer, Option<u64>) {
        let effects = self.home.pay_up_to(ticket(0), up_to);
        let paid = effects.iter().find_map(|effect| match effect {
            Effect::Act(HomeAction::Reply(_, answers)) => answers.paid(),
            _ => None,
        });
        (answer(&effects).unwrap(), paid.map(Amount::units))
    }

    /// Returns the amount that A gives to B for a later payment there, which needs all that alice has at A.
    fn gives(&mut self) -> u64 {
        let (to, from, before) = (account("alice..A@B"), account("alice@A"), self.has("alice@A"));
        let lack = Lack { to, from, has: Amount::ZERO, lacks: Amount::new(before), id: 9.into() };
        drop(self.home.pulled(node("B"), &[lack]));
        before - self.has("alice@A")
    }

    fn has(&self, name: &str) -> u64 {
        self.home.spendable(account(name)).unwrap().units()
    }
}

/// Returns the first try of a payment to the shop.
fn up_to(id: u128, from: &str, price: u64) -> UpTo {
    let (from, to, amount) = (account(from), account("shop@A"), Amount::new(price));
    let request = Request { id: id.into(), from, to, amount, wait: Wait::Local };
    let payment = Described { request, until: Deadline::NEVER, details: Details::default(), past: Past::default() };
    UpTo::new(payment, Manner::UP_TO)
}

impl UpTo {
    /// Returns the try after a collection that did not reach these nodes.
    fn collected(mut self, not_heard: &[&str]) -> Self {
        self.payment.past.not_heard = Some(not_heard.iter().map(|name| node(name)).collect());
        self
    }

    /// Makes it a payment of the whole price, which the site decides alone.
    fn alone(self) -> Self {
        Self { manner: Manner { pays_part: false, is_alone: true }, ..self }
    }

    fn last(self) -> Self {
        Self { is_last_try: true, ..self }
    }

    /// Adds a reference, which an index at this height does not know.
    fn for_order(mut self, reached: u64) -> Self {
        (self.payment.details, self.payment.past.reached) = (Details::new("R-1", "", None).unwrap(), Height(reached));
        self
    }
}

fn is_approved(answer: &Answer) -> bool {
    matches!(answer, Answer::Approved(_))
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
    assert_eq!(till.pay(&up_to(1, "card@A", 50)), (Answer::Pending, None));
    assert_eq!((till.home.log().len(), till.home.parked_len()), (0, 0));
    till.settle(&[("B", "card@A", 5)]);
    assert_eq!(till.pay(&up_to(1, "card@A", 50).collected(&[])), (approved(1, None), Some(35)));
    assert_eq!((till.has("card@A"), till.has("shop@A")), (0, 35));
}

#[test]
fn l14_a_repeated_id_gets_the_first_amount_although_the_card_has_more_by_then() {
    let mut till = Till::new();
    assert_eq!(till.pay(&up_to(1, "card@A", 50).last()), (approved(1, None), Some(30)));
    for step in ["at once", "restart", "settle", "restart"] {
        match step {
            "restart" => till.restart(),
            "settle" => till.settle(&[("B", "card@A", 100)]),
            _ => {}
        }
        let (answer, paid) = till.pay(&up_to(1, "card@A", 50));
        assert!(is_approved(&answer) && paid == Some(30), "{step}: {answer:?}, {paid:?}");
        assert_eq!(till.home.last_seq(), Seq(1), "{step}");
    }
    assert_eq!(till.pay(&up_to(1, "card@A", 29)), (Answer::Conflict, None), "more than this price was paid");
    let mut other_payee = up_to(1, "card@A", 50);
    other_payee.payment.request.to = account("B");
    assert_eq!(till.pay(&other_payee), (Answer::Conflict, None));
    let in_full = till.home.submit([(ticket(0), up_to(1, "card@A", 50).payment.request)]);
    assert_eq!(answer(&in_full), Some(Answer::Conflict), "nobody is told that 50 are paid");
}

#[test]
fn l14_a_repeated_reference_gets_the_first_amount_from_the_memory_or_the_index() {
    let mut till = Till::with_terms();
    assert_eq!(till.pay(&up_to(1, "card@A", 50).for_order(1).last()), (approved(1, None), Some(30)));
    assert_eq!(till.pay(&up_to(2, "card@A", 50).for_order(1)), (approved(1, None), Some(30)));
    till.settle(&[("B", "card@A", 100)]);
    till.restart();
    assert_eq!(till.pay(&up_to(3, "card@A", 50).for_order(1)), (Answer::NotReady, None), "the index is behind");
    let repeated = |id, price| {
        let mut repeated = up_to(id, "card@A", price).for_order(2);
        let (to, amount) = (account("shop@A"), Amount::new(30));
        repeated.payment.past.used = Some(Used {
            id: 1.into(),
            from: repeated.payment.request.from,
            to,
            amount,
            seq: Seq(1),
            height: Some(Height(2)),
        });
        repeated
    };
    assert_eq!(till.pay(&repeated(3, 50)), (approved(1, Some(2)), Some(30)));
    assert_eq!(till.pay(&repeated(4, 29)), (Answer::Conflict, None));
    assert_eq!(till.has("card@A"), 100);
}

#[test]
fn l14_an_empty_card_is_refused_for_good_and_only_after_a_collection() {
    let mut till = Till::new();
    let both = [1, 2].map(|id| till.pay(&up_to(id, "card@A", 50).last()));
    assert_eq!(both, [(approved(1, None), Some(30)), (Answer::Pending, None)]);
    let reason = Reason::InsufficientFunds { height: Height(0), spendable: Amount::ZERO, not_heard: BTreeSet::new() };
    let refused = (Answer::Refused(reason), None);
    assert_eq!(till.pay(&up_to(2, "card@A", 50).collected(&[])), refused);
    till.settle(&[("B", "card@A", 100)]);
    assert_eq!(till.pay(&up_to(2, "card@A", 50)), refused);
}

#[test]
fn l14_held_money_does_not_count_and_the_other_rules_hold() {
    let mut till = Till::with_terms();
    let hold = Described { details: Details::default().held_until(u64::MAX), ..up_to(1, "card@A", 20).payment };
    drop(till.home.submit_described([(ticket(0), &hold)]));
    assert_eq!(till.pay(&up_to(2, "card@A", 50).last()), (approved(2, None), Some(10)));

    let mut late = up_to(3, "alice@A", 50).last();
    late.payment.until = Deadline(0);
    let mut to_nobody = up_to(4, "alice@A", 50).collected(&[]);
    to_nobody.payment.request.to = account("nobody@B");
    drop(till.home.cancel(ticket(0), account("alice@A"), 5.into()));
    for refused in [late, to_nobody, up_to(5, "alice@A", 50).last()] {
        assert!(matches!(till.pay(&refused), (Answer::Refused(_), None)), "{refused:?}");
    }
    drop(till.home.set(ticket(0), (6.into(), account("alice@A"), AccountState::Frozen), Wait::Local));
    let effects = till.home.pay_up_to(ticket(0), &up_to(7, "alice@A", 50).last());
    let Some(Effect::Act(HomeAction::Reply(_, answers))) = effects.last() else { panic!("{effects:?}") };
    assert_eq!(answers.with_causes().next().unwrap().2, Some(&Cause::Frozen));
    assert_eq!(till.has("alice@A"), 40);
}

#[test]
fn l14_money_at_other_sites_is_requested_and_awaited() {
    let mut till = Till::new();
    let effects = till.home.pay_up_to(ticket(0), &up_to(1, "alice@A", 100));
    let asked = effects.iter().find_map(|effect| match effect {
        Effect::Act(HomeAction::Pull(site, lacks)) => Some((*site, lacks[0].lacks.units())),
        _ => None,
    });
    assert_eq!((asked, answer(&effects)), (Some((node("B"), 50)), Some(Answer::Pending)));
    let (to, from) = (account("alice..A@B"), account("alice@A"));
    drop(till.home.pulled(node("B"), &[Lack { to, from, has: Amount::ZERO, lacks: Amount::new(9), id: 2.into() }]));
    assert_eq!(till.has("alice@A"), 40, "a later payment at another site gets nothing");
    assert_eq!(till.pay(&up_to(1, "alice@A", 100).collected(&[])), (Answer::Pending, None));
    till.settle(&[("alice..A@B", "alice@A", 50)]);
    assert_eq!(till.pay(&up_to(1, "alice@A", 100).collected(&[])), (approved(1, None), Some(90)));
}

#[test]
fn l14_no_money_is_kept_for_a_payment_that_is_paid_in_full_or_refused_or_cancelled() {
    let waiting = || {
        let mut till = Till::new();
        assert_eq!(till.pay(&up_to(1, "alice@A", 45)), (Answer::Pending, None));
        till
    };
    assert_eq!(waiting().gives(), 0);

    let mut paid = waiting();
    paid.settle(&[("alice..A@B", "alice@A", 50)]);
    assert_eq!(paid.pay(&up_to(1, "alice@A", 45).collected(&[])), (approved(1, None), None));
    assert_eq!(paid.gives(), 45);

    let (mut refused, mut late) = (waiting(), up_to(1, "alice@A", 45));
    late.payment.until = Deadline(0);
    assert!(matches!(refused.pay(&late), (Answer::Refused(_), None)));
    assert_eq!(refused.gives(), 40);

    let mut cancelled = waiting();
    drop(cancelled.home.cancel(ticket(0), account("alice@A"), 1.into()));
    assert_eq!(cancelled.gives(), 40);
}

#[test]
fn l14_money_stays_kept_for_a_payment_while_others_are_decided() {
    let mut till = Till::new();
    assert_eq!(till.pay(&up_to(1, "alice@A", 45)), (Answer::Pending, None));
    assert_eq!(till.pay(&up_to(2, "alice@A", 100).last()), (approved(1, None), Some(40)));
    drop(till.home.cancel(ticket(0), account("alice@A"), 3.into()));
    till.settle(&[("alice..A@B", "alice@A", 50)]);
    assert_eq!(till.gives(), 5);
}

#[test]
fn l14_a_site_pays_its_own_part_if_the_others_are_silent() {
    for cut_off in [up_to(1, "alice@A", 100).collected(&["B"]), up_to(1, "alice@A", 100).last()] {
        assert_eq!(Till::new().pay(&cut_off), (approved(1, None), Some(40)));
    }
}

#[test]
fn l14_the_first_payment_at_a_site_opens_the_share() {
    let mut till = Till::new();
    assert_eq!(till.pay(&up_to(1, "bob..B@A", 20)), (Answer::Pending, None));
    assert_eq!(till.pay(&up_to(1, "bob..B@A", 20).collected(&[])), (Answer::Pending, None));
    till.settle(&[]);
    assert_eq!(till.pay(&up_to(1, "bob..B@A", 20).collected(&[])), (Answer::Pending, None));
    till.settle(&[("bob@B", "bob..B@A", 9)]);
    assert_eq!(till.pay(&up_to(1, "bob..B@A", 20).collected(&[])), (approved(2, None), Some(9)));
    let of_nobody = till.pay(&up_to(2, "nobody..B@A", 20).collected(&[]));
    assert!(matches!(of_nobody, (Answer::Refused(Reason::UnknownAccount { .. }), None)), "{of_nobody:?}");
}

#[test]
fn a2_a_site_that_decides_alone_pays_the_whole_price_or_refuses_for_good() {
    let mut till = Till::new();
    let refused = |answer: &Answer, has| matches!(answer, Answer::Refused(Reason::InsufficientFunds { spendable, .. }) if spendable.units() == has);
    assert_eq!(till.pay(&up_to(1, "alice@A", 60).alone()), (Answer::Pending, None));
    assert!(refused(&till.pay(&up_to(1, "alice@A", 60).alone().last()).0, 40));
    assert_eq!(till.has("alice@A"), 40);
    till.settle(&[("alice..A@B", "alice@A", 50)]);
    assert!(refused(&till.pay(&up_to(1, "alice@A", 60).alone()).0, 40), "the money came too late");
    assert!(is_approved(&till.pay(&up_to(2, "alice@A", 60).alone()).0));
    assert_eq!(till.has("alice@A"), 30);
}

#[test]
fn a2_a_price_that_the_whole_purse_lacks_claims_no_money() {
    let mut till = Till::new();
    assert_eq!(till.pay(&up_to(1, "alice@A", 91).alone()).0, Answer::Pending);
    assert_eq!(till.gives(), 40);
    assert!(matches!(till.pay(&up_to(1, "alice@A", 91).alone().collected(&[])).0, Answer::Refused(_)));
}

#[test]
fn a2_a_part_that_was_paid_is_not_taken_for_the_whole_price() {
    let mut till = Till::new();
    assert_eq!(till.pay(&up_to(1, "card@A", 50).last()).1, Some(30));
    assert_eq!(till.pay(&up_to(1, "card@A", 50).alone()), (Answer::Conflict, None));
}

/// Returns the first try of a payment of the whole price, out of the card and then alice's account.
fn card_and_alice(id: u128, price: u64) -> UpTo {
    UpTo { others: vec![up_to(id, "alice@A", price).payment], manner: Manner::default(), ..up_to(id, "card@A", price) }
}

#[test]
fn l15_a_retry_gets_no_parts_once_a_payer_has_forgotten_its_own() {
    let mut till = Till::with_terms();
    till.home = ready(HomeStart { bank: till.home.bank().clone(), memory: Memory::new(16), ..start() });
    let order = UpTo { manner: Manner::UP_TO, ..card_and_alice(1, 35) };
    assert_eq!(till.pay(&order), (approved(1, None), None));
    assert_eq!((till.has("card@A"), till.has("alice@A"), till.pay(&order).1), (0, 35, None));
    (2..30).for_each(|id| assert!(is_approved(&till.pay(&up_to(id, "alice@A", 1)).0)));
    till.settle(&[("B", "card@A", 50)]);
    assert_eq!(till.pay(&order), (Answer::Expired, None));
    drop(till.home.cancel(ticket(0), account("card@A"), 2.into()));
    assert_eq!(till.pay(&card_and_alice(2, 1)), (Answer::Expired, None), "alice has paid under this id");
    assert_eq!(till.has("card@A"), 50);
}

#[test]
fn l15_an_id_that_is_cancelled_for_one_payer_is_paid_by_none() {
    let mut till = Till::with_terms();
    drop(till.home.cancel(ticket(0), account("alice@A"), 1.into()));
    assert!(matches!(till.pay(&card_and_alice(1, 5)), (Answer::Refused(_), None)));
    assert_eq!(till.has("card@A"), 30);
}

#[test]
fn l15_a_payer_fetches_its_money_from_other_sites_before_the_next_one_pays() {
    let mut till = Till::with_terms();
    let order = UpTo { others: vec![up_to(1, "card@A", 60).payment], ..up_to(1, "alice@A", 60) };
    assert_eq!(till.pay(&order), (Answer::Pending, None));
    till.settle(&[("alice..A@B", "alice@A", 50)]);
    assert_eq!(till.pay(&order.collected(&[])), (approved(1, None), None));
    assert_eq!((till.has("card@A"), till.has("alice@A")), (30, 30));
}
