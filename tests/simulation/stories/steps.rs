//! Jobs are charged in steps while their payers are frozen, expire and are replaced (L19, L20). After each step, every
//! payer has paid what one charge of the sum would have, and the rest is held.

use std::assert_matches;
use std::time::Duration;

use paxos_banking::access::rights::Grants;
use paxos_banking::client::{ClientError, Order, OrderError, OrderResult, Receipt};
use paxos_banking::ledger::{AccountState, End, ExpiryRule};
use paxos_banking::types::{AccountId, Amount, TransferId};
use tokio::time::sleep;

use super::draw::list;
use super::failover::{Regions, at, campaign_with, play, roomy_plan, with_regions};
use super::packs::{DAY_MS, await_sweeps};
use super::{GRANTS, WITHIN, client, settle_all, sites};
use crate::advances::{now_ms, skip_time};
use crate::seeds::Seeds;
use crate::summary::Counts;
use crate::world::simulate;

const JOBS: usize = 3;
const NOTE: &str = "render";

pub(super) fn step(hold: TransferId, amount: u64, reference: &str) -> Order {
    Order::charge_hold(hold, Amount::new(amount)).keep().reference(reference)
}

impl Regions {
    /// Returns the settled sum that is held of an account at all sites.
    pub(super) fn held(&self, account: AccountId) -> u64 {
        let record = self.shops.0.record.borrow();
        let bank = record.chain.tip();
        let parts = bank.balances().iter().filter(|(part, _)| part.whole() == account);
        parts.map(|(part, _)| bank.marks().held_of(*part).units()).sum()
    }

    /// Returns the code of the refusal of an order, or "approved".
    pub(super) async fn verdict(&self, order: Order) -> String {
        match self.bank.send(&order).await {
            Ok(receipt) => match receipt.result() {
                OrderResult::Paid { .. } => "approved".to_owned(),
                OrderResult::Refused(refusal) => refusal.code().to_owned(),
                other => panic!("{order:?} ends as {other:?}"),
            },
            Err(error) => error.code().to_owned(),
        }
    }

    /// Lets accounts whose names begin with `card-` expire. Their money is not swept within a test.
    async fn allow_expiry(&self) {
        let mut rule = ExpiryRule::new("card-", at("rest", sites()[0]));
        rule.grace_ms = 300 * DAY_MS;
        self.bank.set_expiry_rule(rule, WITHIN).await.unwrap();
        settle_all(&self.shops.0).await;
    }

    async fn expire_now(&self, account: AccountId) {
        self.change(Order::expire(account, End::At(now_ms() + 2_000))).await;
        sleep(Duration::from_secs(3)).await;
    }
}

/// A payer of a job, as one charge of all steps would treat it.
struct Payer {
    card: AccountId,
    successor: Option<AccountId>,
    funds: u64,
    /// The amount that the payer has put into the first hold.
    share: u64,
    is_restricted: bool,
}

struct Job {
    name: String,
    payers: Vec<Payer>,
    payee: AccountId,
    amount: u64,
    until_ms: u64,
    /// The id of the open hold.
    hold: TransferId,
    paid: u64,
    /// The approved steps, with their first answers.
    steps: Vec<(Order, Receipt)>,
}

impl Job {
    async fn begin(regions: &mut Regions, number: usize) -> Self {
        let name = format!("job-{number}");
        let home = regions.dice.pick(&sites());
        let payee_home = regions.dice.pick(&sites());
        let payee = regions.open(&format!("card-shop-{number}"), payee_home, 0).await;

        let mut payers = Vec::new();
        for position in 0..=regions.dice.below(3) {
            let funds = regions.dice.pick(&[0, 10, 30, 70]) + if position == 0 { 0 } else { 5 };
            let card = regions.open(&format!("card-{number}-{position}"), home, funds).await;
            payers.push(Payer { card, successor: None, funds, share: 0, is_restricted: false });
        }
        if payers.iter().all(|payer| payer.funds == 0) {
            let card = regions.open(&format!("card-{number}-last"), home, 50).await;
            payers.push(Payer { card, successor: None, funds: 50, share: 0, is_restricted: false });
        }

        let funds: u64 = payers.iter().map(|payer| payer.funds).sum();
        let amount = funds - regions.dice.below(funds / 3);
        let mut left = amount;
        for payer in &mut payers {
            payer.share = left.min(payer.funds);
            left -= payer.share;
        }

        let cards: Vec<_> = payers.iter().map(|payer| payer.card).collect();
        let until_ms = now_ms() + regions.dice.pick(&[2, 30]) * DAY_MS;
        let hold = Order::hold(list(&cards), payee, Amount::new(amount)).until(until_ms).note(NOTE).reference(&name);
        let site = regions.dice.pick(&[home, home, sites()[2]]);
        settle_all(&regions.shops.0).await;
        let hold = regions.approve(hold.at(site).settled()).await.id.unwrap();
        Self { name, payers, payee, amount, until_ms, hold, paid: 0, steps: Vec::new() }
    }

    fn rest(&self) -> u64 {
        self.amount - self.paid
    }

    /// Restricts an account of the job, which a charge would not notice.
    async fn disturb(&mut self, regions: &mut Regions, counts: &mut Counts) {
        let position = regions.dice.pick(&Vec::from_iter(0..self.payers.len()));
        let payer = &mut self.payers[position];
        let choice = regions.dice.below(7);
        if payer.is_restricted || choice > 3 {
            return;
        }

        payer.is_restricted = choice != 3;
        match choice {
            0 => regions.change(Order::set_state(payer.card, AccountState::Frozen)).await,
            1 => regions.expire_now(payer.card).await,
            2 => {
                let home = regions.dice.pick(&sites());
                let new = regions.open(&format!("{}-new", payer.card.name()), home, 0).await;
                regions.change(Order::replace(payer.card, new)).await;
                payer.successor = Some(new);
            }
            _ => regions.expire_now(self.payee).await,
        }
        counts.add(RESTRICTIONS[usize::try_from(choice).unwrap()]);
        settle_all(&regions.shops.0).await;
    }

    async fn pay_step(&mut self, regions: &mut Regions, amount: u64) {
        // The first step shares the reference of the hold.
        let reference = if self.paid == 0 { self.name.clone() } else { format!("{} after {}", self.name, self.paid) };
        let order = step(self.hold, amount, &reference).note("a step").metadata("job", &self.name);
        let order = if regions.dice.one_in(2) { order.id(regions.bank.new_id()) } else { order };

        let receipt = regions.approve(order.clone()).await;
        self.paid += amount;
        let rest = (self.rest() > 0).then(|| Amount::new(self.rest()));
        assert_eq!((receipt.amount, receipt.rest_held), (Some(Amount::new(amount)), rest), "L19: {receipt:?}");
        assert_eq!(receipt.rest_hold.is_some(), rest.is_some(), "L19: {receipt:?}");

        let old = std::mem::replace(&mut self.hold, receipt.rest_hold.unwrap_or(0.into()));
        assert_eq!(regions.verdict(step(old, 1, "stale")).await, "not_held", "L19: a step names an old id");
        self.steps.push((order, receipt));
    }

    /// Repeats or gives up an earlier step, which must get its first answer.
    async fn repeat_step(&self, regions: &mut Regions) {
        let (order, first) = regions.dice.pick(&self.steps);
        let order = if regions.dice.one_in(3) { order.give_up() } else { order };
        let answer = |receipt: &Receipt| (receipt.id, receipt.amount, receipt.rest_hold, receipt.rest_held);
        assert_eq!(answer(&regions.approve(order).await), answer(&first), "L19: a retry has another answer");
    }

    async fn check(&self, regions: &Regions) {
        settle_all(&regions.shops.0).await;
        settle_all(&regions.shops.0).await;

        let mut unassigned = self.paid;
        for Payer { card, successor, funds, share, .. } in &self.payers {
            let paid = unassigned.min(*share);
            unassigned -= paid;
            let total: u64 = successor.iter().chain([card]).map(|card| regions.total_and_debts(*card).0).sum();
            let expected = (funds - paid, share - paid);
            assert_eq!((total, regions.held(*card)), expected, "L19: {card} after {} of {}", self.paid, self.amount);
        }
        assert_eq!(regions.total_and_debts(self.payee).0, self.paid);

        for hold in regions.bank.holds(self.payee, WITHIN).await.unwrap().told {
            assert_eq!((hold.id, hold.until_ms, hold.note.as_deref()), (self.hold, self.until_ms, Some(NOTE)), "L19");
        }
    }
}

const RESTRICTIONS: [&str; 4] = ["frozen payers", "expired payers", "replaced payers", "expired payees"];

async fn charge_jobs(mut regions: Regions) -> Counts {
    let mut counts = Counts::default();
    regions.allow_expiry().await;

    for number in 0..JOBS {
        let mut job = Job::begin(&mut regions, number).await;
        while job.rest() > 0 {
            job.disturb(&mut regions, &mut counts).await;
            assert_eq!(regions.verdict(step(job.hold, job.rest() + 1, "too much")).await, "more_than_held");

            let amount = (1 + regions.dice.below(job.amount / 2)).min(job.rest());
            job.pay_step(&mut regions, amount).await;
            job.repeat_step(&mut regions).await;
            job.check(&regions).await;
        }
    }
    regions.shops.0.assert_no_violation();
    counts
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow; tests/all.sh runs all tests")]
fn the_steps_of_a_job_pay_what_one_charge_would() {
    let run = |seed| simulate(with_regions(seed, roomy_plan(seed), charge_jobs));
    campaign_with(&RESTRICTIONS, "the_steps_of_a_job", Seeds::choose(100).divided_by(5), run);
}

/// Holds money for the account of B, and returns the id of the hold.
async fn hold(regions: &Regions, payers: &[AccountId], amount: u64) -> TransferId {
    let order = Order::hold(list(payers), AccountId::of_node(sites()[1]), Amount::new(amount));
    regions.approve(order.until(now_ms() + 20 * DAY_MS).settled()).await.id.unwrap()
}

#[test]
fn l20_a_frozen_or_expired_payer_lowers_its_hold_but_cannot_raise_or_extend_it() {
    play("l20_a_frozen_or_expired_payer", async |regions| {
        regions.allow_expiry().await;
        let home = sites()[0];
        let adjust = |hold, amount| Order::replace_hold(hold, Amount::new(amount));

        for code in ["frozen", "account_expired"] {
            let card = regions.open(&format!("card-{code}"), home, 100).await;
            let wallet = regions.open(&format!("wallet-{code}"), home, 100).await;
            let alone = hold(regions, &[card], 40).await;
            let shared = hold(regions, &[card, wallet], 30).await;
            match code {
                "frozen" => regions.change(Order::set_state(card, AccountState::Frozen)).await,
                _ => regions.expire_now(card).await,
            }

            assert_eq!(regions.verdict(adjust(alone, 41)).await, code, "L20: the hold is raised");
            let extension = adjust(alone, 40).until(now_ms() + 21 * DAY_MS);
            assert_eq!(regions.verdict(extension).await, code, "L20: the hold is extended");
            regions.approve(adjust(alone, 25)).await;
            regions.approve(adjust(shared, 50)).await;

            settle_all(&regions.shops.0).await;
            assert_eq!([card, wallet].map(|payer| regions.held(payer)), [25 + 30, 20], "L20: {code}");
        }
    });
}

#[test]
fn l20_the_rest_moves_to_an_earlier_payer_that_has_new_funds() {
    play("l20_the_rest_moves", async |regions| {
        let home = sites()[0];
        let payers = [regions.open("plan", home, 10).await, regions.open("wallet", home, 100).await];
        let job = hold(regions, &payers, 60).await;
        regions.approve(Order::pay(at("pool", home), payers[0], Amount::new(25))).await;

        regions.approve(step(job, 15, "step")).await;

        settle_all(&regions.shops.0).await;
        assert_eq!(payers.map(|payer| (regions.total_and_debts(payer).0, regions.held(payer))), [(25, 25), (95, 20)]);
    });
}

#[test]
fn l19_a_refused_step_pays_nothing_and_leaves_its_hold_whole() {
    play("l19_a_refused_step", async |regions| {
        let card = regions.open("card", sites()[0], 100).await;
        let job = hold(regions, &[card], 60).await;

        // The payee's permission is enough for the charge, but not for the rest.
        GRANTS.set(Some(Grants { debit: vec!["B".parse().unwrap()], ..Grants::default() }));
        let payee = client(&mut regions.shops.0);
        let denied = payee.send(&step(job, 10, "step")).await;
        assert_matches!(&denied, Err(error) if error.code() == "bad_call", "{denied:?}");

        for (order, code) in [
            (Order::charge_hold(job, Amount::new(10)).keep(), "usage"),
            (step(job, 0, "step"), "usage"),
            (Order::pay(card, at("pool", card.home()), Amount::new(10)).keep().reference("step"), "details"),
            (Order::replace_hold(job, Amount::new(10)).keep().reference("step"), "details"),
        ] {
            assert_eq!(regions.verdict(order).await, code);
        }
        assert_matches!(regions.bank.send(&Order::batch([step(job, 10, "step")])).await, Err(OrderError::Excluded(_)));
        assert_eq!(regions.verdict(step(job, 10, "step").give_up()).await, "too_late");

        settle_all(&regions.shops.0).await;
        assert_eq!((regions.total_and_debts(card).0, regions.held(card)), (100, 60), "L19: a refused step has paid");
        let last = payee.send(&Order::charge_hold(job, Amount::new(10)).reference("step")).await.unwrap();
        assert_eq!(last.result(), OrderResult::Paid { amount: Amount::new(10) });
    });
}

#[test]
fn l19_a_step_conflicts_with_a_final_charge_but_a_final_charge_repeats_a_step() {
    play("l19_a_step_conflicts", async |regions| {
        let card = regions.open("card", sites()[0], 100).await;
        for has_id in [false, true] {
            let ids = [(); 2].map(|()| regions.bank.new_id());
            let holds = [hold(regions, &[card], 20).await, hold(regions, &[card], 20).await];
            let charge = |at: usize| {
                let order = Order::charge_hold(holds[at], Amount::new(5)).reference(&holds[at].to_string());
                if has_id { order.id(ids[at]) } else { order }
            };

            regions.approve(charge(0)).await;
            let late_step = regions.bank.send(&charge(0).keep()).await;
            assert_matches!(late_step, Err(OrderError::Client(ClientError::Conflict(_))));

            let first = regions.approve(charge(1).keep()).await;
            assert_eq!(regions.approve(charge(1)).await.id, first.id);
        }

        settle_all(&regions.shops.0).await;
        assert_eq!((regions.total_and_debts(card).0, regions.held(card)), (80, 30));
    });
}

#[test]
fn l19_each_step_is_a_payment_of_its_own_and_is_repeated_after_its_rest_has_expired() {
    play("l19_each_step_is_a_payment", async |regions| {
        let card = regions.open("card", sites()[0], 100).await;
        let job = hold(regions, &[card], 60).await;
        let first = regions.approve(step(job, 10, "first")).await;
        regions.approve(step(first.rest_hold.unwrap(), 20, "second").settled()).await;

        let refund = regions.approve(Order::refund_of(&job.to_string(), None).reference("back")).await;
        assert_eq!(refund.amount, Some(Amount::new(10)));

        skip_time(30 * DAY_MS);
        await_sweeps(&regions.shops.0).await;
        let again = regions.approve(step(job, 10, "first")).await;
        assert_eq!(
            (again.rest_hold, again.result()),
            (first.rest_hold, OrderResult::Refunded { amount: Amount::new(10) })
        );
        assert_eq!((regions.total_and_debts(card).0, regions.held(card)), (80, 0));
    });
}

#[test]
fn l19_held_credits_are_not_swept_between_two_steps() {
    play("l19_held_credits", async |regions| {
        let packs = regions.open("packs-ann", sites()[0], 100).await;
        let job = hold(regions, &[packs], 60).await;
        let mut rest = regions.approve(step(job, 10, "first")).await.rest_hold.unwrap();

        skip_time(3 * DAY_MS);
        for (reference, left) in [("second", 50), ("third", 40)] {
            await_sweeps(&regions.shops.0).await;
            assert_eq!((regions.total_and_debts(packs).0, regions.held(packs)), (left, left));
            rest = regions.approve(step(rest, 10, reference)).await.rest_hold.unwrap();
        }

        // The credits that the job has not used expire as soon as they are free.
        regions.approve(Order::charge_hold(rest, Amount::new(5))).await;
        await_sweeps(&regions.shops.0).await;
        assert_eq!([packs, at("rest", sites()[0])].map(|account| regions.total_and_debts(account).0), [0, 10_065]);
    });
}
