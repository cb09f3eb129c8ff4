//! Customers pay out of lists of accounts, get refunds, and are refilled and paid out, while sites are cut off and crash
//! (L14 to L18).
//!
//! Each order is repeated at any time, under its id or under its reference. All its answers must agree, and the chain
//! must have exactly the entries that they name.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use actix::{Actor, Context, Handler};
use paxos_banking::actors::ledger::SubmitChecked;
use paxos_banking::actors::message::SubmitOrder;
use paxos_banking::entropy::Entropy;
use paxos_banking::ledger::{
    AccountState, Action, Answer, Answers, Described, Details, HomeLimits, LEVEL_NEWEST, Leg, Manner, Order, Price,
};
use paxos_banking::node::Timing;
use paxos_banking::types::{AccountId, Amount, NodeId, TransferId};
use tokio::sync::oneshot;
use tokio::time::{sleep, timeout};

use crate::network::{NetworkQuality, Set};
use crate::orders::{TIMEOUT, order, set_state};
use crate::references::{chain, now_ms, past};
use crate::seeds::Seeds;
use crate::world::{Access, Setup, World, simulate};

const STEPS: u128 = 40;
/// The accounts of the customer of each home, in the order in which they pay.
const WALLET: &[&str] = &["promo", "bought", "line"];

/// The debit account, the credit account and the amount of each entry of an order. `None` for a refusal.
type Entries = Option<Vec<(AccountId, AccountId, Amount)>>;

/// Number of approved orders of each use, and of other events.
type Counts = BTreeMap<&'static str, usize>;

struct Sent {
    kind: &'static str,
    order: Leg,
    entries: Entries,
}

/// Passes on the first answers that it gets.
pub struct Reply(pub Option<oneshot::Sender<Answers>>);

impl Actor for Reply {
    type Context = Context<Self>;
}

impl Handler<Answers> for Reply {
    type Result = ();

    fn handle(&mut self, answers: Answers, _: &mut Context<Self>) {
        if let Some(sender) = self.0.take() {
            drop(sender.send(answers));
        }
    }
}

/// Submits an order, and waits for its answer.
async fn submit(access: &Access, order: Leg) -> Option<Entries> {
    let (sender, answers) = oneshot::channel();
    let reply_to = Reply(Some(sender)).start().recipient();
    let submit = SubmitOrder { tag: 0, order: Order::Legs { legs: vec![order.clone()], together: false }, reply_to };
    access.service.ports.orders.send(SubmitChecked::from(submit)).await.ok()?;
    let answers = timeout(4 * TIMEOUT, answers).await.ok()?.ok()?;
    let (request, (_, answer)) = (order.payment.request, answers.iter().next()?);
    match answer {
        Answer::Approved(_) if order.others.is_empty() => {
            Some(Some(vec![(request.from, request.to, answers.paid().unwrap_or(request.amount))]))
        }
        Answer::Approved(_) => {
            Some(Some(answers.split()?.parts.iter().map(|part| (part.from, part.to, part.amount)).collect()))
        }
        Answer::Refused(_) => Some(None),
        Answer::Conflict | Answer::Expired => panic!("{order:?}: {answer:?}"),
        _ => None,
    }
}

struct Company {
    world: World,
    random: Entropy,
    sent: Vec<Sent>,
    counts: Counts,
}

impl Company {
    fn any(&mut self, of: usize) -> usize {
        usize::try_from(self.random.below(of as u64)).unwrap()
    }

    fn any_site(&mut self) -> NodeId {
        let index = self.any(3);
        self.world.nodes()[index]
    }

    fn access(&self, site: NodeId) -> Access {
        self.world.node(site).unwrap().use_clock(now_ms);
        self.world.accesses().remove(&site).and_then(|mut all| all.pop()).unwrap()
    }

    async fn restart(&mut self, site: NodeId) {
        self.world.kill(site).await;
        self.world.revive(site).await;
        *self.counts.entry("restart").or_default() += 1;
    }

    async fn inject_fault(&mut self) {
        let site = self.any_site();
        let others = self.world.nodes().into_iter().filter(|other| *other != site);
        match self.any(10) {
            0 => self.world.set(Set::Cut(others.flat_map(|other| [(site, other), (other, site)]).collect())).await,
            1 => self.world.set(Set::Cut(BTreeSet::new())).await,
            2 => self.restart(site).await,
            _ => {}
        }
    }

    /// Repeats an order at its site until that decides it. The site may crash meanwhile, and its index is behind.
    async fn send(&mut self, order: &Leg) -> Entries {
        let site = order.payment.request.from.home();
        for tries in 0..200 {
            if tries == 3 {
                self.world.set(Set::Cut(BTreeSet::new())).await;
            }
            let (access, mut order) = (self.access(site), order.clone());
            let lag = if order.payment.details.refund_of.is_some() { 0 } else { self.random.below(3) };
            let Some(blocks) = chain(&access.node, lag).await else { continue };
            for payment in order.others.iter_mut().chain([&mut order.payment]) {
                payment.past = past(&blocks, &payment.request, &payment.details);
            }
            let crashes = self.any(8) == 0;
            let patience = if crashes { Duration::from_millis(self.random.below(40)) } else { 10 * TIMEOUT };
            // The answer before a crash is lost.
            match timeout(patience, submit(&access, order)).await {
                _ if crashes => self.restart(site).await,
                Ok(Some(entries)) => return entries,
                _ => {}
            }
            sleep(Duration::from_millis(300)).await;
        }
        self.world.fail(&format!("{site} does not decide {order:?}"))
    }

    /// Returns a new order of a random use.
    async fn next_order(&mut self, step: u128) -> (&'static str, Leg) {
        let (home, site) = (self.any_site(), self.any_site());
        let wallet: Vec<_> = WALLET.iter().map(|name| AccountId::new(name, home).unwrap()).collect();
        let (one, company) = (wallet[self.any(3)], AccountId::of_node(site));
        let reference = if self.any(2) == 0 { format!("order {step}") } else { String::new() };
        let amount = Amount::new(1 + self.random.below(60));
        let pay = |from, to, amount| order(step.into(), from, to, amount, Details::new(&reference, "", None).unwrap());
        let of_list = |mut payments: Vec<Described>, manner| {
            let first = payments.remove(0);
            Leg { others: payments, manner, ..first.into() }
        };
        let is_sale = |sent: &&Sent| sent.kind == "list" && sent.entries.is_some();
        let sale = self.sent.iter().rfind(is_sale).map(|sent| sent.order.clone());
        match (self.any(8), sale) {
            (0 | 1, _) => ("fill", Leg { price: Price::FillTo, ..pay(company, one, amount).into() }),
            (2, _) => {
                let payer = one.at(site).unwrap();
                let mut order = Leg::from(pay(payer, company, Amount::new(u64::MAX)));
                order.price = Price::All;
                if self.any(3) > 0 {
                    return ("all", order);
                }
                order.allowance.may_empty.insert(payer);
                set_state(&self.access(home), (STEPS + step).into(), one, AccountState::Frozen).await;
                ("frozen", order)
            }
            (3, Some(sale)) => {
                let refund = |paid: &Described| {
                    let mut refund =
                        pay(paid.request.to, paid.request.from.whole(), Amount::new(1 + amount.units() / 4));
                    refund.details.refund_of = Some(paid.request.id);
                    refund
                };
                (
                    "refund",
                    of_list([&sale.payment].into_iter().chain(&sale.others).map(refund).collect(), Manner::default()),
                )
            }
            (kind, _) => {
                let payments = wallet.iter().map(|payer| pay(payer.at(site).unwrap(), company, amount)).collect();
                ("list", of_list(payments, Manner { is_up_to: kind < 6, ..Manner::default() }))
            }
        }
    }

    async fn step(&mut self, step: u128) {
        self.inject_fault().await;
        let (kind, order) = self.next_order(step).await;
        let entries = self.send(&order).await;
        *self.counts.entry(kind).or_default() += usize::from(entries.is_some());
        *self.counts.entry("split").or_default() += usize::from(entries.as_ref().is_some_and(|parts| parts.len() > 1));
        let is_nothing = entries.as_ref().is_some_and(|parts| parts[0].2 == Amount::ZERO);
        *self.counts.entry("nothing").or_default() += usize::from(is_nothing);
        self.sent.push(Sent { kind, order, entries });

        self.inject_fault().await;
        let earlier = self.any(self.sent.len());
        let (mut retry, entries) = (self.sent[earlier].order.clone(), self.sent[earlier].entries.clone());
        if retry.payment.details.reference.is_some() && entries.is_some() {
            let id = (2 * STEPS + step).into();
            for payment in retry.others.iter_mut().chain([&mut retry.payment]) {
                payment.request.id = id;
            }
        }
        let again = self.send(&retry).await;
        if again != entries {
            self.world.fail(&format!("L15: {retry:?} got {entries:?}, and then {again:?}"));
        }
        self.world.assert_no_violation();
    }

    /// Ends the faults, and checks that the payments in the chain are those of the answers.
    async fn check_chain(&mut self) {
        self.world.set(Set::Cut(BTreeSet::new())).await;
        self.world.wait_until_ready(Duration::from_secs(30)).await;
        let nodes: Vec<_> = self.world.nodes().into_iter().filter_map(|site| self.world.node(site)).collect();
        for node in &nodes {
            timeout(Duration::from_secs(60), node.collect()).await.unwrap().unwrap();
        }
        sleep(Duration::from_secs(5)).await;
        let blocks = chain(&nodes[0], 0).await.unwrap();
        let (mut paid, mut kept) = (Vec::new(), BTreeMap::<(TransferId, AccountId), i128>::new());
        let mut payments = BTreeSet::new();
        for (entry, _, details) in blocks.iter().flat_map(|block| block.entries()) {
            let Action::Transfer { from, to, amount } = entry.operation.action else { continue };
            // A further entry of 0 only names a payer of the list, and is in no answer.
            if from.whole() != to.whole() && (payments.insert(entry.operation.id) || amount > Amount::ZERO) {
                paid.push((from, to, amount));
            }
            match details.and_then(|details| details.refund_of) {
                Some(sale) => *kept.entry((sale, to.whole())).or_default() -= i128::from(amount.units()),
                None => *kept.entry((entry.operation.id, from.whole())).or_default() += i128::from(amount.units()),
            }
        }
        let mut answered: Vec<_> = self.sent.iter().flat_map(|sent| sent.entries.iter().flatten().copied()).collect();
        paid.sort_unstable();
        answered.sort_unstable();
        if paid != answered || kept.values().any(|kept| *kept < 0) {
            self.world
                .fail(&format!("L15, L16: the chain has {paid:?}, and the answers had {answered:?}; kept: {kept:?}"));
        }
        self.world.assert_no_violation();
    }
}

async fn run(seed: u64) -> Counts {
    let limits = HomeLimits { checkpoint_entries: 20, ..HomeLimits::default() };
    let (network_quality, timing) = (NetworkQuality::REORDERING, Timing::default());
    let world =
        World::start(Setup { seed, size: 3, opening: 100, more_accounts: WALLET, network_quality, timing, limits })
            .await;
    world.wait_until_ready(Duration::from_secs(30)).await;
    world.node(world.nodes()[0]).unwrap().raise(LEVEL_NEWEST, Duration::from_secs(20)).await.unwrap();
    sleep(Duration::from_secs(5)).await;
    let mut company = Company { world, random: Entropy::from_seed(!seed), sent: Vec::new(), counts: Counts::new() };
    for step in 1..=STEPS {
        company.step(step).await;
    }
    company.check_chain().await;
    company.counts
}

#[test]
fn credits_are_paid_once_and_each_retry_gets_the_same_parts() {
    let seeds = Seeds::choose(20);
    let mut total = Counts::new();
    let add = |counts: Counts| {
        for (kind, count) in counts {
            *total.entry(kind).or_default() += count;
        }
    };
    crate::campaign("credits_", seeds, |seed| simulate(run(seed)), add);
    println!("{} runs: {total:?}", seeds.count());
    assert!(!seeds.is_default() || total.len() == 8 && total.values().all(|count| *count >= 5), "{total:?}");
}
