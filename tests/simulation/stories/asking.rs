//! Asks a repaired bank about each order in every way, and compares the answers with the chain.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Debug;

use paxos_banking::access::rights::Grants;
use paxos_banking::client::{Client, ClientError, Details, OrderResult, Outcome, PaymentsQuery, Receipt};
use paxos_banking::ledger::HomeLimits;
use paxos_banking::node::simulated::{feed, outcome};
use paxos_banking::types::{AccountId, Amount, Height, TransferId};

use super::chain::{Execution, Facts, Row};
use super::changing::Field;
use super::draw::{Dice, Form, Kind, Leg, Story};
use super::{Diary, GRANTS, WITHIN, client, is_approved, settle_all};
use crate::summary::Counts;
use crate::world::World;

/// The cases that a campaign must meet.
pub const COUNTED: [&str; 15] = [
    "made",
    "not made",
    "refunded",
    "split payments",
    "split refunds",
    "charges",
    "releases",
    "lists paid twice",
    "payers of several homes",
    "orders of tills",
    "short refunds",
    "short ends of holds",
    CHANGED,
    CHARGED,
    GIVEN_UP,
];
const CHANGED: &str = "conflicts of changed orders";
const CHARGED: &str = "charged holds that a till looks up";
const GIVEN_UP: &str = "paid orders that are given up";

type Answer = Result<Receipt, ClientError>;

struct Inquiry {
    bank: Client,
    dice: Dice,
    facts: Facts,
    /// True if sites have forgotten ids, or have lost them with a store.
    forgets_ids: bool,
    counts: Counts,
    contradictions: Vec<String>,
}

/// Fails the run if any answer contradicts the chain.
pub async fn ask_about_all(world: &mut World, diary: &Diary) -> Counts {
    let legs: Vec<_> = diary.stories.iter().flat_map(|story| &story.legs).collect();
    let facts = Facts::read(&world.record.borrow().chain, &legs);
    let (bank, dice) = (client(world), Dice(world.entropy.split()));
    let forgets_ids = world.record.borrow().limits.ids_remembered_max < HomeLimits::default().ids_remembered_max;
    // A lost store takes its refusals and its unsettled approvals with it (R16).
    let has_lost_store = !world.record.borrow().exempt.destroyed.is_empty();
    let forgets_ids = forgets_ids || has_lost_store;
    let mut inquiry = Inquiry { bank, dice, facts, forgets_ids, counts: Counts::default(), contradictions: Vec::new() };
    for (leg, answer) in diary.answers.iter().filter(|(_, answer)| !has_lost_store || is_settled(answer)) {
        inquiry.check_earlier_answer(leg, answer, has_lost_store);
    }
    for (leg, answer) in diary.bare_approvals.iter().filter(|(_, answer)| !has_lost_store || is_settled(answer)) {
        inquiry.check_bare_approval(leg, answer);
    }
    for leg in &legs {
        inquiry.check_executions(leg);
        inquiry.find(leg).await;
        inquiry.look_up(leg, &legs).await;
        inquiry.cancel(leg).await;
    }
    for story in &diary.stories {
        inquiry.retry(story).await;
        inquiry.give_up(story).await;
    }
    for leg in &legs {
        inquiry.reuse_reference(leg).await;
    }
    let rows: Vec<_> = legs.iter().flat_map(|leg| inquiry.payments_of(leg)).collect();
    inquiry.list(&rows).await;
    inquiry.follow(&rows).await;
    for account in world.genesis.opening().keys() {
        inquiry.read_statement(*account, &rows).await;
    }
    GRANTS.set(Some(invited_till()));
    inquiry.bank = client(world);
    for leg in legs.iter().filter(|leg| leg.from.iter().all(is_card) || leg.to.iter().all(is_card)) {
        let charged = inquiry.look_up(leg, &legs).await;
        inquiry.counts.add_many(CHARGED, (charged > 0).into());
    }
    GRANTS.set(None);
    settle_all(world).await;
    if Facts::read(&world.record.borrow().chain, &legs) != inquiry.facts {
        inquiry.contradictions.push("a retry was executed".to_owned());
    }
    if !inquiry.contradictions.is_empty() {
        world.fail(&inquiry.contradictions.join("\n"));
    }
    inquiry.counts
}

const CARDS: [&str; 3] = ["promo", "bought", "line"];

fn is_card(account: &AccountId) -> bool {
    CARDS.contains(&account.name())
}

/// Returns the rights that `paxbank invite` gives to the till of B. It reads no logs, no blocks, and no other shop.
fn invited_till() -> Grants {
    let debit = CARDS.map(|card| format!("{card}@*").parse().unwrap()).into();
    Grants { read: vec!["*@B".parse().unwrap()], debit, ..Grants::default() }
}

impl Inquiry {
    fn expect(&mut self, holds: bool, way: &str, leg: &Leg, answer: &dyn Debug) {
        if !holds {
            let facts: Vec<_> = self.facts.of(leg).iter().map(|one| (one, self.facts.refunded(one.id))).collect();
            self.contradictions.push(format!("{way}: {answer:?}\n  the chain has {facts:?}\n  for {leg:?}"));
        }
    }

    fn expect_rows(&mut self, way: &str, mut shown: Vec<Row>, wanted: &[Row]) {
        let mut take = |row: &Row| shown.iter().position(|one| one == row).map(|at| shown.swap_remove(at));
        let missing: Vec<_> = wanted.iter().filter(|row| take(row).is_none()).collect();
        if !missing.is_empty() || !shown.is_empty() {
            self.contradictions.push(format!("{way} lacks {missing:?}, and adds {shown:?}"));
        }
    }

    fn expect_refunds(&mut self, way: &str, rows: impl Iterator<Item = (TransferId, Option<Amount>)>) {
        let mut sums = BTreeMap::<_, u64>::new();
        for (id, refunded) in rows {
            *sums.entry(id).or_default() += units(refunded);
        }
        for (id, sum) in sums.into_iter().filter(|(id, sum)| *sum != self.facts.refunded(*id)) {
            self.contradictions.push(format!("{way}: {sum} of {id} refunded, not {}", self.facts.refunded(id)));
        }
    }

    fn payments_of(&self, leg: &Leg) -> Vec<Row> {
        if leg.kind == Kind::Hold {
            return Vec::new();
        }
        self.facts.of(leg).iter().flat_map(|one| one.rows.clone()).collect()
    }

    /// Returns the execution whose id, entry and amount a receipt has.
    fn execution_in(&self, leg: &Leg, receipt: &Receipt) -> Option<&Execution> {
        let Outcome::Approved(approval) = receipt.outcome else { return None };
        let told = (receipt.id?, approval.origin, approval.seq, receipt.amount?.units());
        self.facts.of(leg).iter().find(|one| (one.id, one.site, one.first, one.amount()) == told)
    }

    /// Checks an answer from the time of the faults. Refunds may have followed it, or were lost with a store.
    fn check_earlier_answer(&mut self, leg: &Leg, answer: &Answer, has_lost_store: bool) {
        let holds = match answer {
            Ok(receipt) if is_approved(receipt) => self
                .execution_in(leg, receipt)
                .is_some_and(|one| has_lost_store || units(receipt.refunded) <= self.facts.refunded(one.id)),
            // A refusal does not use up a reference.
            Ok(Receipt { outcome: Outcome::Refused(_), .. }) => leg.id.is_none() || self.facts.of(leg).is_empty(),
            Err(ClientError::Conflict(_)) => self.facts.of(leg).is_empty(),
            _ => true,
        };
        self.expect(holds, "a till's answer", leg, answer);
    }

    fn check_bare_approval(&mut self, leg: &Leg, answer: &Answer) {
        let Ok(receipt @ Receipt { outcome: Outcome::Approved(approval), id, .. }) = answer else {
            panic!("{answer:?}")
        };
        let is_made = self.facts.of(leg).iter().any(|one| Some(one.id) == *id && one.site == approval.origin);
        let claims_no_amount = matches!(receipt.result(), OrderResult::Unknown(unknown) if Some(unknown.id) == *id);
        self.expect(is_made && claims_no_amount, "a cancellation's answer", leg, answer);
    }

    fn check_final_answer(&mut self, way: &str, leg: &Leg, answer: &Answer) {
        let holds = answer.as_ref().is_ok_and(|receipt| match self.execution_in(leg, receipt) {
            // The refunds of an id that two sites have paid count against the duplicate first.
            Some(one) if ids(self.facts.of(leg)).len() < self.facts.of(leg).len() => {
                units(receipt.refunded) <= self.facts.refunded(one.id)
            }
            Some(one) => {
                let refunded = self.facts.refunded(one.id);
                units(receipt.refunded) == refunded
                    && receipt.kept.is_none_or(|kept| kept.units() + refunded == one.amount())
            }
            // A site that has forgotten an id cannot always prove that it was never executed (R10, R19).
            None if matches!(receipt.outcome, Outcome::Unknown(_)) => self.forgets_ids && self.facts.of(leg).is_empty(),
            None => self.facts.of(leg).is_empty() && !is_approved(receipt),
        });
        self.expect(holds, way, leg, answer);
    }

    /// Checks that only two sites can pay an order twice (S11), and that no refunds exceed their payment (R15).
    fn check_executions(&mut self, leg: &Leg) {
        let all = self.facts.of(leg).to_vec();
        let sites: BTreeSet<_> = all.iter().map(|one| one.site).collect();
        let most = if leg.kind == Kind::Payment && leg.reference.is_some() { sites.len() } else { 1 };
        self.expect(all.len() <= most, "executions", leg, &all.len());
        let refunded: u64 = ids(&all).into_iter().map(|id| self.facts.refunded(id)).sum();
        self.expect(refunded <= all.iter().map(Execution::amount).sum(), "refunds", leg, &refunded);
        let (is_made, is_split) = (!all.is_empty(), all.iter().any(|one| one.rows.len() > 1));
        let cases = [
            is_made,
            !is_made,
            refunded > 0,
            is_split && leg.kind == Kind::Payment,
            is_split && leg.kind == Kind::Refund,
            is_made && leg.kind == Kind::Charge,
            is_made && leg.kind == Kind::Release,
            all.len() > 1 && leg.from.len() > 1,
            is_made && leg.from.iter().any(|payer| payer.home() != leg.from[0].home()),
            is_made && leg.till.is_some(),
            is_made && leg.is_short && leg.kind == Kind::Refund,
            is_made && leg.is_short && leg.kind != Kind::Refund,
        ];
        for (what, is_met) in COUNTED.into_iter().zip(cases) {
            self.counts.add_many(what, is_met.into());
        }
    }

    /// Searches for a reference. Of the payments that are not refunded in full, all but one must be duplicates.
    async fn find(&mut self, leg: &Leg) {
        let Some(reference) = &leg.reference else { return };
        let findings = self.bank.find_referred(reference, WITHIN).await.unwrap();
        let paid = || findings.found.iter().filter(|one| one.amount > Amount::ZERO);
        let rows = paid().map(|one| row(one.id, [one.from, one.to], one.amount, &one.details));
        self.expect_rows("find", rows.collect(), &self.payments_of(leg));
        self.expect_refunds("find", paid().map(|one| (one.id, one.refunded)));
        let kept = || paid().filter(|one| units(one.refunded) < one.amount.units());
        let originals = kept().filter(|one| findings.duplicate_of(one).is_none());
        let sites: BTreeSet<_> = originals.map(|one| one.from.home()).collect();
        self.expect(sites.len() == kept().count().min(1), "duplicates", leg, &findings);
        let follows_original = |one| findings.duplicate_of(one).is_none_or(|first| first.time_ms <= one.time_ms);
        self.expect(kept().all(follows_original), "the order of duplicates", leg, &findings);
    }

    fn ids_of(&self, leg: &Leg) -> Vec<TransferId> {
        let all = self.facts.of(leg);
        if all.is_empty() { Vec::from_iter(leg.id) } else { Vec::from_iter(ids(all)) }
    }

    /// Asks for each id of a leg under any one of its payers. Returns the sum of the charges, if the leg is a hold.
    async fn look_up(&mut self, leg: &Leg, legs: &[&Leg]) -> u64 {
        let all = self.facts.of(leg).to_vec();
        let mut charged = 0;
        for id in self.ids_of(leg) {
            let json = outcome(&self.bank, id, self.dice.pick(&leg.from), WITHIN).await.unwrap();
            let number = |field: &str| json[field].as_u64().unwrap_or_default();
            // If two sites have paid the id, each payment has its share of the refunds.
            let others = json["others"].as_array().into_iter().flatten().filter_map(|other| other["refunded"].as_u64());
            let refunded = number("refunded") + others.sum::<u64>();
            let told = [number("seq"), number("amount").max(number("hold")), refunded];
            let is_told = |one: &Execution| told == [one.first.0, one.amount(), self.facts.refunded(id)];
            let holds = if json["outcome"] == "approved" { all.iter().any(is_told) } else { all.is_empty() };
            self.expect(holds, "outcome", leg, &format_args!("{json}"));
            if leg.kind == Kind::Hold && !all.is_empty() {
                let charges = legs.iter().filter(|one| one.kind == Kind::Charge && one.related == Some(id));
                charged = charges.flat_map(|one| self.facts.of(one)).map(Execution::amount).sum();
                // A charge may leave the holds of some payers open.
                let holds =
                    json["hold_state"] == "open" || json["hold_state"].is_string() && number("charged") == charged;
                self.expect(holds, &format!("a hold with charges of {charged}"), leg, &format_args!("{json}"));
            }
        }
        charged
    }

    async fn cancel(&mut self, leg: &Leg) {
        for id in self.ids_of(leg) {
            let answer = self.bank.cancel(id, self.dice.pick(&leg.from), WITHIN).await;
            self.check_final_answer("cancel", leg, &answer);
        }
    }

    /// Repeats an order as a whole, or else the legs of a batch whose answers are final.
    async fn retry(&mut self, story: &Story) {
        let made = story.legs.iter().filter(|leg| !self.facts.of(leg).is_empty()).count();
        let is_whole = story.form != Form::Group || made == 0 || made == story.legs.len();
        self.expect(is_whole, "legs of a group", &story.legs[0], &made);
        let is_final = |leg: &&Leg| leg.id.is_some() || !self.facts.of(leg).is_empty();
        let mut retries: Vec<_> = story.legs.iter().filter(is_final).map(Story::of).collect();
        if retries.len() == story.legs.len() {
            retries = vec![story.clone()];
        } else if story.form == Form::Group {
            return;
        }
        for retry in retries {
            let answers = retry.send(&self.bank, WITHIN).await;
            let are_made = retry.legs.iter().all(|leg| !self.facts.of(leg).is_empty());
            self.expect(!are_made || !answers.is_empty(), "a retry is not sent", &retry.legs[0], &retry.form);
            for (leg, answer) in retry.legs.iter().zip(answers) {
                self.check_final_answer(&format!("retry of a {:?}", retry.form), leg, &answer);
            }
        }
    }

    /// Gives up on an order, which must report each leg that was made, and make no other.
    async fn give_up(&mut self, story: &Story) {
        for (leg, answer) in story.legs.iter().zip(story.given_up().send(&self.bank, WITHIN).await) {
            self.counts.add_many(GIVEN_UP, answer.as_ref().is_ok_and(is_approved).into());
            self.check_final_answer(&format!("giving up on a {:?}", story.form), leg, &answer);
        }
    }

    /// Sends the reference of a leg that was made once to any site, although its id was cancelled since: with the same
    /// payment, which must be approved, and with one field changed, which must not.
    async fn reuse_reference(&mut self, leg: &Leg) {
        let [made] = &self.facts.of(leg).to_vec()[..] else { return };
        if leg.reference.is_none() || made.rows.is_empty() {
            return;
        }
        if leg.kind == Kind::Payment {
            let same = self.dice.for_any_site(leg, made);
            for answer in Story::of(&same).send(&self.bank, WITHIN).await {
                self.check_final_answer("retry at any site", &same, &answer);
            }
        }
        let field = self.dice.pick(&Field::of(leg, made));
        let changed = self.dice.changed(leg, made, field);
        for answer in Story::of(&changed).send(&self.bank, WITHIN).await {
            self.counts.add_many(CHANGED, matches!(answer, Err(ClientError::Conflict(_))).into());
            self.expect(
                !answer.as_ref().is_ok_and(is_approved),
                &format!("retry with other {field:?}"),
                &changed,
                &answer,
            );
        }
    }

    async fn list(&mut self, wanted: &[Row]) {
        let (mut query, mut listed) = (PaymentsQuery::default(), Vec::new());
        loop {
            let page = self.bank.list_payments(&query, WITHIN).await.unwrap().told;
            listed.extend(page.payments);
            let Some(next) = page.next else { break };
            query.before = Some(next);
        }
        let rows = listed.iter().map(|one| row(one.id, [one.from, one.to], one.amount, &one.details));
        self.expect_rows("the list", rows.collect(), wanted);
        self.expect_refunds("the list", listed.iter().map(|one| (one.id, one.refunded)));
    }

    async fn follow(&mut self, wanted: &[Row]) {
        let (mut pages, mut rows) = (self.bank.chain(None, Height(1), None, WITHIN), Vec::new());
        while let Some(blocks) = pages.next().await.unwrap() {
            for event in blocks.iter().flat_map(|block| feed(block)) {
                let text = |field: &str| event["data"][field].as_str();
                let [from, to] = ["from", "to"].map(|field| text(field).unwrap().parse().unwrap());
                let (id, amount) = (text("id").unwrap().parse().unwrap(), event["data"]["amount"].as_u64().unwrap());
                rows.push(Row { id, from, to, amount, reference: text("reference").map(str::to_owned) });
            }
        }
        self.expect_rows("the feed", rows, wanted);
    }

    async fn read_statement(&mut self, account: AccountId, all: &[Row]) {
        let mut statement = self.bank.whole_statement(account, 0..u64::MAX, WITHIN).await.unwrap();
        let mut rows = Vec::new();
        while let Some(entry) = statement.next().await.unwrap() {
            let details = entry.details.unwrap_or_default();
            if let (Some(id), Some(other), None) = (entry.id, entry.other, details.debt) {
                let parties = if entry.debit > Amount::ZERO { [account, other] } else { [other, account] };
                rows.push(row(id, parties, entry.debit.max(entry.credit), &details));
            }
        }
        let wanted: Vec<_> = all.iter().filter(|row| [row.from, row.to].contains(&account)).cloned().collect();
        self.expect_rows(&format!("the statement of {account}"), rows, &wanted);
    }
}

fn row(id: TransferId, [from, to]: [AccountId; 2], amount: Amount, details: &Details) -> Row {
    let reference = details.reference.as_deref().map(str::to_owned);
    Row { id, from: from.whole(), to: to.whole(), amount: amount.units(), reference }
}

fn ids(executions: &[Execution]) -> BTreeSet<TransferId> {
    executions.iter().map(|one| one.id).collect()
}

fn units(amount: Option<Amount>) -> u64 {
    amount.unwrap_or_default().units()
}

fn is_settled(answer: &Answer) -> bool {
    matches!(answer, Ok(Receipt { outcome: Outcome::Approved(approval), .. }) if approval.height.is_some())
}
