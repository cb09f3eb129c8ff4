//! A card's first payment at another site, on distant links: its round trips, and its outcome if something happens
//! between any two of its messages (S4, S13, S14).
//!
//! The *asker* is the site of the till, and the *giver* is the card's home. `chaos.rs` has a campaign in which distant
//! sites also lose their stores and are removed.

use std::collections::BTreeMap;
use std::time::Duration;

use actix::Actor as _;
use paxos_banking::actors::ledger::SubmitChecked;
use paxos_banking::actors::message::SubmitOrder;
use paxos_banking::client::Refusal;
use paxos_banking::ledger::{AccountState, Action, Answer, Details, Leg, Order, Price, Request, Wait};
use paxos_banking::types::{AccountId, Amount, Height};
use tokio::sync::oneshot;
use tokio::task::{JoinHandle, spawn_local};
use tokio::time::{Instant, sleep, timeout};

use crate::advances::{now_ms, start_clock};
use crate::campaign::scripted;
use crate::credits::Reply;
use crate::limited::{limited_chain, limits, sells};
use crate::lines::{Line, Lines};
use crate::network::{Fate, Mishap, Set, VisitMessage};
use crate::orders::{order, set_state};
use crate::seeds::Seeds;
use crate::sites::{PATIENCE, Shops, node};
use crate::world::simulate;

const BROADBAND: Duration = Duration::from_millis(40);
const ROUND_TRIP: Duration = Duration::from_millis(100);
const SATELLITE: Duration = Duration::from_millis(600);

/// The money on a new card.
const FUNDS: u64 = 100;

/// The time in which all logs are settled by their age.
const SETTLED_WITHIN: Duration = Duration::from_secs(4);

const VOTERS: [&str; 3] = ["A", "B", "C"];

/// The voters A, B and C, and the limited shops north and south.
struct Sites {
    bank: Shops,
    cards: u64,
}

/// The answer to a till, unless its site has crashed, and the time that it took.
type Visit = JoinHandle<(Option<Answer>, Duration)>;

impl Sites {
    /// Starts a bank in which `round_trip_of` gives the distance between two sites.
    async fn start(seed: u64, round_trip_of: impl Fn(&str, &str) -> Duration) -> Self {
        start_clock();
        let mut bank = limited_chain(&["north", "south"].map(node), 0, seed).await;

        let mut lines = BTreeMap::new();
        for from in bank.0.nodes() {
            bank.0.set_clock(from, now_ms);
            for to in bank.0.nodes() {
                let delay = round_trip_of(from.as_str(), to.as_str()) / 2;
                lines.insert((from, to), Line { delay, lost_percent: 0, bytes_per_second: 1_000_000_000 });
            }
        }
        bank.0.set_distant_links(Lines::new(lines)).await;

        // The nodes measure their distances.
        sleep(Duration::from_secs(20)).await;
        let sites = Self { bank, cards: 0 };
        sites.give_ballot_to("A").await;
        sites
    }

    /// Starts a bank whose voters are in one place, a round trip from the shops.
    async fn chain(seed: u64, round_trip: Duration) -> Self {
        let are_voters = |one: &str, other: &str| VOTERS.contains(&one) && VOTERS.contains(&other);
        Self::start(seed, |one, other| if are_voters(one, other) { Duration::ZERO } else { round_trip }).await
    }

    async fn chain_with_slow_south() -> Self {
        let round_trip_of = |one: &str, other: &str| match (one, other) {
            ("south", _) | (_, "south") => SATELLITE,
            ("north", _) | (_, "north") => BROADBAND,
            _ => Duration::ZERO,
        };
        Self::start(1, round_trip_of).await
    }

    async fn give_ballot_to(&self, voter: &str) {
        self.bank.0.node(node(voter)).unwrap().collect().await.unwrap();
        sleep(SETTLED_WITHIN).await;
    }

    async fn new_card(&mut self, home: &str) -> AccountId {
        self.cards += 1;
        let card = AccountId::new(&format!("card-{}", self.cards), node(home)).unwrap();
        self.bank.settle(card, card, 0).await;
        self.bank.settle(AccountId::of_node(node("A")), card, FUNDS).await;
        sleep(SETTLED_WITHIN).await;
        card
    }

    /// Returns the payment or hold of a till.
    fn leg(&self, site: &str, payers: &[AccountId], price: u64, details: &Details) -> Leg {
        let site = node(site);
        let id = self.bank.new_id();
        let till = AccountId::of_node(site);
        let of = |payer: &AccountId| order(id, payer.at(site).unwrap(), till, Amount::new(price), details.clone());
        let mut leg = Leg { others: payers[1..].iter().map(of).collect(), ..of(&payers[0]).into() };
        leg.manner.is_alone = true;
        leg
    }

    fn send(&self, leg: Leg) -> Visit {
        let site = leg.payment.request.from.home();
        let (sender, answers) = oneshot::channel();
        let reply_to = Reply(Some(sender)).start().recipient();
        let submit = SubmitOrder { tag: 0, order: Order::Legs { legs: vec![leg], together: false }, reply_to };
        self.bank.0.accesses()[&site][0].service.ports.orders.do_send(SubmitChecked::from(submit));

        let began = Instant::now();
        spawn_local(async move {
            let answers = timeout(PATIENCE, answers).await.ok().and_then(Result::ok);
            (answers.and_then(|answers| answers.iter().next().map(|(_, answer)| answer)), began.elapsed())
        })
    }

    fn pay(&self, site: &str, card: AccountId, price: u64) -> Visit {
        self.send(self.leg(site, &[card], price, &Details::default()))
    }

    /// Returns the settled entries that move the money of a card between its sites, or freeze it.
    fn moves_and_freezes(&self, card: AccountId) -> Vec<Action> {
        let record = self.bank.0.record.borrow();
        let blocks = (1..=record.chain.height().0).filter_map(|height| record.chain.block(Height(height)));
        let actions = blocks.flat_map(|block| block.entries()).map(|(entry, ..)| entry.operation.action);
        let is_wanted = |action: &Action| match action {
            Action::Transfer { from, to, .. } => from.whole() == card && to.whole() == card,
            Action::Set { account, .. } => account.whole() == card,
            _ => false,
        };
        actions.filter(is_wanted).collect()
    }

    /// Returns the settled money of a card at all sites.
    fn total(&self, card: AccountId) -> u64 {
        let record = self.bank.0.record.borrow();
        let parts = self.bank.0.nodes().into_iter().map(|site| card.at(site).unwrap());
        parts.filter_map(|part| record.chain.tip().balance(part)).map(Amount::units).sum()
    }

    async fn assert_approved_within(&self, visit: Visit, limit: Duration, what: &str) {
        let (answer, took) = visit.await.unwrap();
        println!("{what}: {took:?}");
        if !is_approved(answer.as_ref()) || took > limit {
            self.bank.0.fail(&format!("S13: {what} got {answer:?} after {took:?}, and may take {limit:?}"));
        }
    }

    /// Checks that a first visit is approved in time, and makes exactly one move for each payer.
    async fn assert_first_visit(&self, site: &str, cards: &[AccountId], limit: Duration) {
        let mut details = Details::default();
        details.until_ms = (cards.len() > 1).then(|| now_ms() + 3_600_000);
        let price = FUNDS * cards.len() as u64 - 90;

        let visit = self.send(self.leg(site, cards, price, &details));
        self.assert_approved_within(visit, limit, &format!("the first visit of {cards:?} at {site}")).await;

        sleep(SETTLED_WITHIN).await;
        for card in cards {
            assert_eq!(self.moves_and_freezes(*card).len(), 1, "the moves of {card}");
        }
        self.bank.0.assert_no_violation();
    }
}

fn is_approved(answer: Option<&Answer>) -> bool {
    matches!(answer, Some(Answer::Approved(_)))
}

/// Returns true for a refusal that has heard all sites.
fn is_short_of_funds(answer: Option<&Answer>) -> bool {
    let refusal = answer.and_then(Answer::refusal);
    matches!(refusal, Some(Refusal::InsufficientFunds { not_heard, .. }) if not_heard.is_empty())
}

#[test]
fn s13_a_first_visit_in_a_chain_takes_one_round_trip_to_the_funds() {
    for round_trip in [ROUND_TRIP, SATELLITE] {
        scripted("one_round_trip_to_the_funds", || {
            simulate(async {
                let mut sites = Sites::chain(1, round_trip).await;
                let card = sites.new_card("A").await;
                sites.assert_first_visit("north", &[card], round_trip.mul_f64(1.3)).await;
                let later = sites.pay("north", card, 80);
                sites.assert_approved_within(later, round_trip.mul_f64(1.3), "a later payment").await;

                let cards = [sites.new_card("A").await, sites.new_card("A").await];
                sites.assert_first_visit("north", &cards, round_trip.mul_f64(1.5)).await;

                let card = sites.new_card("south").await;
                sites.assert_first_visit("north", &[card], round_trip.mul_f64(2.6)).await;
            });
        });
    }
}

#[test]
fn s13_a_first_visit_among_far_voters_takes_two_round_trips_wherever_the_ballot_is() {
    simulate(async {
        let mut sites = Sites::start(1, |_, _| ROUND_TRIP).await;
        for (proposer, later_max) in [("A", 1.3), ("B", 2.3), ("C", 1.8)] {
            let card = sites.new_card("A").await;
            let cards = [sites.new_card("A").await, sites.new_card("A").await];
            for payers in [&[card][..], &cards] {
                sites.give_ballot_to(proposer).await;
                sites.assert_first_visit("B", payers, ROUND_TRIP.mul_f64(2.4)).await;
            }

            sites.give_ballot_to(proposer).await;
            let later = sites.pay("B", card, 80);
            sites.assert_approved_within(later, ROUND_TRIP.mul_f64(later_max), "a later payment").await;

            let card = sites.new_card("A").await;
            sites.give_ballot_to(proposer).await;
            let (answer, took) = sites.pay("B", card, FUNDS + 1).await.unwrap();
            assert!(is_short_of_funds(answer.as_ref()) && took < ROUND_TRIP.mul_f64(1.3), "{answer:?} after {took:?}");
        }
        sites.bank.0.assert_no_violation();
    });
}

#[test]
fn s13_an_order_that_empties_a_card_at_a_shop_takes_one_move_and_one_collection() {
    simulate(async {
        let mut sites = Sites::chain(1, ROUND_TRIP).await;
        for (price, amount) in [(Price::Fixed, FUNDS + 1), (Price::All, u64::MAX)] {
            let card = sites.new_card("A").await;
            let mut leg = Leg { price, ..sites.leg("north", &[card], amount, &Details::default()) };
            leg.manner.is_up_to = price == Price::Fixed;

            sites.assert_approved_within(sites.send(leg), ROUND_TRIP.mul_f64(3.4), &format!("{price:?}")).await;
            sleep(SETTLED_WITHIN).await;
            assert_eq!((sites.total(card), sites.moves_and_freezes(card).len()), (0, 1));
        }
        sites.bank.0.assert_no_violation();
    });
}

#[test]
fn s13_a_first_visit_is_as_fast_during_another_settlement_of_its_shop() {
    simulate(async {
        let mut sites = Sites::chain(1, ROUND_TRIP).await;
        let cards = [sites.new_card("A").await, sites.new_card("A").await];

        let earlier = sites.pay("north", cards[0], 10);
        sleep(ROUND_TRIP / 4).await;
        sites.assert_first_visit("north", &cards[1..], ROUND_TRIP.mul_f64(1.3)).await;
        sites.assert_approved_within(earlier, ROUND_TRIP.mul_f64(1.3), "the earlier visit").await;
    });
}

#[test]
fn s13_a_proposer_that_hangs_delays_no_first_visit_beyond_its_patience() {
    simulate(async {
        let mut sites = Sites::start(1, |_, _| ROUND_TRIP).await;
        let card = sites.new_card("A").await;
        sites.give_ballot_to("C").await;

        sites.bank.0.pause(node("C"), true);
        sites.assert_approved_within(sites.pay("B", card, 10), Duration::from_millis(1_400), "a first visit").await;
    });
}

#[test]
fn d10_a_card_of_a_slow_shop_waits_for_one_round_trip_of_that_shop() {
    simulate(async {
        let mut sites = Sites::chain_with_slow_south().await;
        let card = sites.new_card("south").await;
        sites.assert_first_visit("north", &[card], SATELLITE.mul_f64(1.2)).await;
    });
}

#[test]
fn d11_a_refusal_that_waits_for_a_slow_shop_delays_no_first_visit() {
    simulate(async {
        let mut sites = Sites::chain_with_slow_south().await;
        let own_card = sites.new_card("north").await;

        let mut times = BTreeMap::new();
        for later_ms in [0, 5, 20, 50, 100, 300, 550, 650] {
            let card = sites.new_card("A").await;
            let refused = sites.pay("north", own_card, FUNDS + 1);
            sleep(Duration::from_millis(later_ms)).await;

            let (answer, took) = sites.pay("north", card, 70).await.unwrap();
            let (refusal, refusal_took) = refused.await.unwrap();
            assert!(is_approved(answer.as_ref()) && is_short_of_funds(refusal.as_ref()), "{answer:?}, {refusal:?}");
            times.insert(later_ms, (took, refusal_took));
        }

        let is_quick = |&(visit, refusal)| visit < BROADBAND.mul_f64(2.5) && refusal < SATELLITE.mul_f64(1.3);
        assert!(times.values().all(is_quick), "{times:?}");
    });
}

/// The sites of the till and of the card, and the moment at which something happens.
struct Scene {
    sites: Sites,
    asker: &'static str,
    giver: &'static str,
    third: &'static str,
    proposer: &'static str,
    /// The time from the start of the visit, which is just after one of its messages has arrived.
    moment: Duration,
}

/// The price of the visitor, which the card can pay only once.
const PRICE: u64 = 60;

impl Scene {
    /// Starts one of the 54 combinations of a place, a moment and a proposer.
    async fn start(seed: u64) -> Self {
        let (sites, [asker, giver, third]) = match seed % 3 {
            0 => (Sites::chain(seed, ROUND_TRIP).await, ["north", "A", "south"]),
            1 => (Sites::start(seed, |_, _| ROUND_TRIP).await, ["B", "A", "C"]),
            _ => (Sites::chain(seed, ROUND_TRIP).await, ["north", "south", "C"]),
        };
        let half_trips = u32::try_from(seed / 3 % 6).unwrap();
        let moment = ROUND_TRIP / 2 * half_trips + ROUND_TRIP / 20;
        let proposer = VOTERS[usize::try_from(seed / 18 % 3).unwrap()];
        Self { sites, asker, giver, third, proposer, moment }
    }

    async fn new_card(&mut self, schedule: &str) -> AccountId {
        let card = self.sites.new_card(self.giver).await;
        self.sites.give_ballot_to(self.proposer).await;
        self.sites.bank.0.add_note(format!("{card}: {schedule}"));
        card
    }

    /// Starts a visit, and returns at the chosen moment.
    async fn begin_visit(&self, card: AccountId) -> Visit {
        let visit = self.sites.pay(self.asker, card, PRICE);
        sleep(self.moment).await;
        visit
    }

    /// Checks that a visit is approved within the budget of a till (A10), and is paid once.
    async fn assert_paid(&self, card: AccountId, visit: Visit) {
        self.sites.assert_approved_within(visit, Duration::from_millis(2_600), &format!("{card}")).await;
        self.assert_rest_can_be_spent(card, &[FUNDS - PRICE]).await;
    }

    /// Checks that one of the `expected` amounts is left on a card, and that the asker can spend all of it.
    async fn assert_rest_can_be_spent(&self, card: AccountId, expected: &[u64]) {
        sleep(SETTLED_WITHIN).await;
        let left = self.sites.total(card);
        if !expected.contains(&left) || !sells(&self.sites.bank, node(self.asker), card, left).await {
            self.sites.bank.0.fail(&format!("{card} cannot spend its {left}, or should have one of {expected:?}"));
        }
    }

    async fn a_message_has_a_mishap(&mut self) {
        let fates = [Fate::Lost, Fate::Late(self.moment), Fate::Doubled(self.moment)];
        let of_pulls = fates.into_iter().chain([Fate::Unmarked]).map(|fate| (VisitMessage::MarkedPull, fate));
        for (message, fate) in of_pulls.chain(fates.map(|fate| (VisitMessage::Offer, fate))) {
            // A PULL may be passed on by a voter, and both sites may offer their logs.
            let mishap = Mishap { message, skipped: self.sites.bank.0.entropy.below(3) / 2, fate };
            let card = self.new_card(&format!("{mishap:?}")).await;

            self.sites.bank.0.set(Set::Mishap(Some(mishap))).await;
            self.assert_paid(card, self.sites.pay(self.asker, card, PRICE)).await;
            self.sites.bank.0.set(Set::Mishap(None)).await;
        }
    }

    async fn a_rival_takes_the_ballot(&mut self) {
        let card = self.new_card("a rival ballot").await;
        let visit = self.begin_visit(card).await;
        let rival = if self.proposer == "C" { "A" } else { "C" };
        self.sites.give_ballot_to(rival).await;
        self.assert_paid(card, visit).await;
    }

    async fn two_sites_pull_from_each_other(&mut self) {
        let other_card = self.sites.new_card(self.asker).await;
        let card = self.new_card("two sites pull from each other").await;
        let visit = self.begin_visit(card).await;
        let other_visit = self.sites.pay(self.giver, other_card, PRICE);
        self.assert_paid(card, visit).await;
        self.assert_paid(other_card, other_visit).await;
    }

    /// Another site, which may be the giver, wants the same money. Exactly one gets it.
    async fn two_sites_compete(&mut self) {
        for competitor in [self.third, self.giver] {
            let card = self.new_card(&format!("{competitor} competes")).await;
            let visit = self.begin_visit(card).await;
            let (other, _) = self.sites.pay(competitor, card, PRICE).await.unwrap();
            let (own, _) = visit.await.unwrap();

            let is_only_winner = |one: Option<&Answer>, other| is_approved(one) && is_short_of_funds(other);
            if !is_only_winner(own.as_ref(), other.as_ref()) && !is_only_winner(other.as_ref(), own.as_ref()) {
                self.sites.bank.0.fail(&format!("S6: {card} got {own:?} and {other:?}"));
            }
            self.assert_rest_can_be_spent(card, &[FUNDS - PRICE]).await;
        }
    }

    /// The giver has just sold for 80, and only the log of the third site shows a top-up of 50 (R9).
    async fn a_sale_and_a_top_up_precede_the_move(&mut self) {
        let card = self.new_card("a sale and a top-up").await;
        let bank = &self.sites.bank;
        let from = AccountId::of_node(node(self.third));
        let top_up = Request { id: bank.new_id(), from, to: card, amount: Amount::new(50), wait: Wait::Local };
        assert!(is_approved(bank.0.node(from.home()).unwrap().transfer(top_up).await.ok().as_ref()));
        assert!(sells(bank, node(self.giver), card, 80).await);

        let visit = self.sites.pay(self.asker, card, PRICE);
        self.sites.assert_approved_within(visit, Duration::from_millis(2_600), "a visit after a top-up").await;
        self.assert_rest_can_be_spent(card, &[FUNDS + 50 - 80 - PRICE]).await;
    }

    /// Only a move that precedes the freeze can pay (L9).
    async fn the_giver_freezes_the_card(&mut self) {
        let card = self.new_card("a freeze").await;
        let visit = self.begin_visit(card).await;
        let giver = self.sites.bank.0.accesses()[&node(self.giver)][0].clone();
        assert!(is_approved(set_state(&giver, self.sites.bank.new_id(), card, AccountState::Frozen).await.as_ref()));

        let (answer, _) = visit.await.unwrap();
        sleep(SETTLED_WITHIN).await;
        let entries = self.sites.moves_and_freezes(card);
        let is_frozen = answer.as_ref().and_then(Answer::refusal).is_some_and(|refusal| refusal.code() == "frozen");
        let is_right = match entries[..] {
            [Action::Set { .. }] => is_frozen,
            [Action::Transfer { .. }, Action::Set { .. }] => is_frozen || is_approved(answer.as_ref()),
            _ => false,
        };
        if !is_right {
            self.sites.bank.0.fail(&format!("L9: {card} got {answer:?} with {entries:?}"));
        }
    }

    /// Checks that a visit whose site or giver was out of action has paid as its answer says.
    async fn assert_answer_is_true(&self, card: AccountId, answer: Option<Answer>) {
        let expected: &[u64] = match answer {
            Some(Answer::Approved(_)) => &[FUNDS - PRICE],
            Some(Answer::Refused(_)) if !is_short_of_funds(answer.as_ref()) => &[FUNDS],
            None => &[FUNDS, FUNDS - PRICE],
            _ => self.sites.bank.0.fail(&format!("{card} got {answer:?}")),
        };
        self.assert_rest_can_be_spent(card, expected).await;
    }

    /// The limits of a shop let no further entry into a block (T3).
    async fn the_entries_of_a_shop_wait(&mut self) {
        for shop in [self.asker, self.giver].into_iter().filter(|site| !VOTERS.contains(site)).map(node) {
            let card = self.new_card(&format!("the entries of {shop} wait")).await;
            let visit = self.begin_visit(card).await;
            self.sites.bank.0.limit(shop, limits("card-*@*", 15_000, 1));
            let (answer, _) = visit.await.unwrap();
            assert!(answer.is_some(), "{card} got no answer");

            self.sites.bank.0.limit(shop, limits("card-*@*", 15_000, 20_000));
            sleep(Duration::from_secs(12)).await;
            self.assert_answer_is_true(card, answer).await;
        }
    }

    async fn a_site_crashes(&mut self) {
        for victim in [self.asker, self.giver, self.proposer].map(node) {
            let card = self.new_card(&format!("{victim} crashes")).await;
            let visit = self.begin_visit(card).await;
            self.sites.bank.0.kill(victim).await;
            let (answer, _) = visit.await.unwrap();
            assert!(answer.is_some() || victim == node(self.asker), "{card} got no answer");

            self.sites.bank.0.revive(victim).await;
            self.sites.bank.0.wait_until_ready(PATIENCE).await;
            self.assert_answer_is_true(card, answer).await;
        }
    }
}

#[test]
fn s13_a_first_visit_survives_each_schedule() {
    let run = async |seed| {
        let mut scene = Scene::start(seed).await;
        scene.a_message_has_a_mishap().await;
        scene.a_rival_takes_the_ballot().await;
        scene.two_sites_pull_from_each_other().await;
        scene.two_sites_compete().await;
        scene.a_sale_and_a_top_up_precede_the_move().await;
        scene.the_giver_freezes_the_card().await;
        scene.the_entries_of_a_shop_wait().await;
        scene.a_site_crashes().await;

        assert!(scene.sites.bank.count("marked PULLs") > 10, "the visits have collected logs instead");
        scene.sites.bank.0.assert_no_violation();
    };
    crate::campaign("survives_each_schedule", Seeds::choose(108).divided_by(2), |seed| simulate(run(seed)), drop);
}
