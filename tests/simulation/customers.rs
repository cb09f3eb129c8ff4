//! Customers who do not trust a single answer.
//!
//! They pay, hold, charge and release money at every site, alone and in groups. They repeat their orders, also with
//! mistakes, cancel them, look them up, and have cards frozen that are in use.
//!
//! A site is the location of a node. The parts of an account are the account itself and its shares at other sites;
//! together they are its purse. A charge is a payment out of a hold. The heir of a removed node takes over its
//! accounts.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::rc::Rc;
use std::time::Duration;

use futures_util::future::join_all;
use paxos_banking::client::{Decision, Refusal, decision, parts_at};
use paxos_banking::entropy::Entropy;
use paxos_banking::ledger::{AccountState, Answer, Described, Details, Opening, Verdict, Wait};
use paxos_banking::types::{AccountId, Amount, Height, NodeId, TransferId};
use paxos_banking::wire::client::{CallBody, ReplyBody, State};
use tokio::time::{sleep, timeout};

use crate::orders::{TIMEOUT, order, set_state, submit};
use crate::receipts::{Content, Receipts, Received};
use crate::record::{Record, SharedRecord};
use crate::world::{Access, World};

/// The most orders that customers remember, to repeat them.
const REMEMBERED_MAX: usize = 400;

/// How long after its last use a lost card may be frozen, in milliseconds.
const FREEZE_DELAY_MS_MAX: u64 = 100;

struct Random(Entropy);

impl Random {
    fn any(&mut self, of: usize) -> usize {
        usize::try_from(self.0.below(of as u64)).unwrap()
    }

    fn pick<'a, T>(&mut self, some: &'a [T]) -> Option<&'a T> {
        if some.is_empty() { None } else { some.get(self.any(some.len())) }
    }
}

/// All customers of a bank.
pub struct Customers {
    random: Random,
    /// Wall clock from which customers take the time of their ids.
    clock: fn() -> u64,
    /// Wall clock of each node, which determines when its holds expire.
    clocks: BTreeMap<NodeId, fn() -> u64>,
    accounts: Vec<AccountId>,
    /// All sites that have ever existed.
    sites: Vec<NodeId>,
    calls: Vec<Vec<Described>>,
    pub receipts: Rc<RefCell<Receipts>>,
    /// Cards that were lost. They stay frozen.
    lost_cards: Vec<AccountId>,
}

impl Customers {
    pub fn new(world: &World, seed: u64, clock: fn() -> u64, clocks: BTreeMap<NodeId, fn() -> u64>) -> Self {
        Self {
            random: Random(Entropy::from_seed(seed ^ 0xc057_0e25)),
            clock,
            clocks,
            accounts: world.genesis.opening().keys().copied().collect(),
            sites: world.nodes(),
            calls: Vec::new(),
            receipts: Rc::default(),
            lost_cards: Vec::new(),
        }
    }

    fn new_id(&mut self) -> TransferId {
        // Some ids have the time of a home whose clock is ahead. Clients do that after such a home has turned them
        // away.
        let ahead_ms = if self.random.any(10) == 0 { 3_600_000 } else { 0 };
        TransferId::from_parts((self.clock)() + ahead_ms, self.random.0.wide())
    }

    /// Starts one random action of a customer, and does not wait for its end.
    pub fn act(&mut self, world: &World) {
        match self.random.any(20) {
            0..=6 => self.order_something(world),
            7..=12 => self.repeat(world),
            13 | 14 => self.reuse_charge_id(world),
            15 | 16 => self.cancel(world),
            17 => self.look_up(world),
            18 => self.lose_card(world),
            _ => self.open(world),
        }
    }

    /// Returns the part of any account that one site can spend.
    fn any_part(&mut self) -> AccountId {
        let account = *self.random.pick(&self.accounts).unwrap();
        let site = *self.random.pick(&self.sites).unwrap();
        // Most customers shop at home.
        if self.random.any(2) == 0 { account } else { account.at(site).unwrap_or(account) }
    }

    /// Pays, holds, charges or releases money: once, or several times together.
    fn order_something(&mut self, world: &World) {
        let from = self.any_part();
        let count = [1, 1, 1, 2, 3][self.random.any(5)];
        let mut orders: Vec<_> = (0..count).map(|_| self.new_order(from)).collect();
        if let [first, _, ..] = &mut orders[..] {
            first.details.together = count;
        }
        self.remember(orders.clone());
        self.submit(world, orders);
    }

    /// Submits a random order that debits the account of a site's node.
    pub fn pay_at(&mut self, world: &World, site: NodeId) {
        let order = self.new_order(AccountId::of_node(site));
        self.remember(vec![order.clone()]);
        self.submit(world, vec![order]);
    }

    fn remember(&mut self, orders: Vec<Described>) {
        if self.calls.len() < REMEMBERED_MAX {
            self.calls.push(orders);
        }
    }

    fn new_order(&mut self, from: AccountId) -> Described {
        let (id, amount) = (self.new_id(), Amount::new(1 + self.random.0.below(9)));
        // There are only two payees, so that some holds differ only in their ids.
        let payees = [0, 1].map(|index| self.accounts[(index + from.name().len()) % self.accounts.len()]);
        let to = payees[self.random.any(2)];
        let details = Details::default();
        let held: Vec<_> = self.holds().filter(|hold| hold.request.from == from).cloned().collect();
        match (self.random.any(4), self.random.pick(&held)) {
            (0, _) => {
                let now_ms = self.clocks.get(&from.home()).map_or(0, |clock| clock());
                let ends_ms = now_ms + [100, 400, 86_400_000, 86_400_000][self.random.any(4)];
                order(id, from, to, [Amount::new(5), amount][self.random.any(2)], details.held_until(ends_ms))
            }
            (1 | 2, Some(hold)) => {
                let amount = [hold.request.amount, Amount::new(1), Amount::ZERO][self.random.any(3)];
                order(id, from, hold.request.to, amount, details.out_of(hold.request.id))
            }
            _ => order(id, from, to, amount, details),
        }
    }

    fn holds(&self) -> impl Iterator<Item = &Described> {
        self.calls.iter().flatten().filter(|order| order.details.until_ms.is_some())
    }

    /// Repeats an order: unchanged, at another site, or one order of a group alone.
    fn repeat(&mut self, world: &World) {
        let Some(mut orders) = self.random.pick(&self.calls).cloned() else { return };
        match self.random.any(6) {
            0 => {
                let site = *self.random.pick(&self.sites).unwrap();
                for order in &mut orders {
                    order.request.from = order.request.from.whole().at(site).unwrap_or(order.request.from);
                }
            }
            1 => {
                orders = self.random.pick(&orders).cloned().into_iter().collect();
                orders[0].details.together = 0;
            }
            _ => {}
        }
        self.submit(world, orders);
    }

    /// Reuses the id of a charge for another hold of the same customer.
    fn reuse_charge_id(&mut self, world: &World) {
        let charges = self.calls.iter().flatten().filter(|order| order.details.from_hold.is_some());
        let Some(mut charge) = self.random.pick(&charges.cloned().collect::<Vec<_>>()).cloned() else { return };
        let is_alike = |hold: &&Described| {
            let (hold, charge) = (&hold.request, &charge.request);
            (hold.from, hold.to) == (charge.from, charge.to) && hold.amount >= charge.amount
        };
        let others: Vec<_> = self.holds().filter(is_alike).map(|hold| hold.request.id).collect();
        let Some(other) = self.random.pick(&others) else { return };
        charge.details.from_hold = Some(*other);
        charge.details.together = 0;
        self.remember(vec![charge.clone()]);
        self.submit(world, vec![charge]);
    }

    /// Sends orders to the node that decides them, and records the answers.
    fn submit(&mut self, world: &World, orders: Vec<Described>) {
        let Some(first) = orders.first() else { return };
        let identity = |order: &Described| (order.request.from, order.request.id);
        let from = first.request.from;
        let node = home_of(&world.record.borrow(), from);
        let is_frozen = self.is_frozen(&world.record.borrow(), from, node);
        let mut before = Vec::new();
        for (position, order) in orders.iter().enumerate() {
            // A frozen account can pay out of its holds, and hold their money again (L20).
            let frees_money =
                |earlier: &Described| earlier.details.from_hold.is_some() && earlier.request.to == order.request.to;
            let may_continue = order.details.until_ms.is_some() && orders[..position].iter().any(frees_money);
            let needs_open_account = order.details.from_hold.is_none() && !may_continue;

            let mut receipts = self.receipts.borrow_mut();
            let is_new = receipts.asked(identity(order));
            let is_known = if orders.len() == 1 { receipts.approval(identity(order)) } else { None };
            before.push((is_new && is_frozen && needs_open_account, is_known));
        }
        let Some(access) = access(world, node) else { return };
        let (receipts, record) = (self.receipts.clone(), world.record.clone());
        tokio::task::spawn_local(async move {
            let Some(answers) = submit(&access, orders.clone()).await else { return };
            let names_another_home = |answer: &Answer| matches!(answer.refusal(), Some(Refusal::NotHome { .. }));
            if answers.iter().any(names_another_home) && is_catching_up(&access).await {
                let what = format!("R18: {node} lacks blocks, and names another home of {from}");
                receipts.borrow_mut().record_wrong(what, None);
            }
            for ((order, answer), (may_not_pay, before)) in orders.iter().zip(&answers).zip(before) {
                add_note(&record, || format!("{node} says {answer:?} to {order:?}"));
                let mut receipts = receipts.borrow_mut();
                if may_not_pay && matches!(answer, Answer::Approved(_)) {
                    receipts.record_wrong(
                        format!("L8: {node} approved {order:?}, whose account it knew to be frozen"),
                        None,
                    );
                }
                let received = Received { answer, store: access.node.incarnation(), before };
                receipts.record_answer(identity(order), Some(Content::of(order)), &received);
            }
        });
    }

    /// Returns true if the node has the block that froze this account for good.
    fn is_frozen(&self, record: &Record, account: AccountId, node: NodeId) -> bool {
        let height = record.heads.get(&node).map_or(Height(0), |head| head.height);
        let bank = record.chain.tip();
        let card = account.whole();
        self.lost_cards.contains(&card) && bank.marks().state(card) == AccountState::Frozen && height == bank.height()
    }

    fn any_order(&mut self) -> Option<Described> {
        let orders = self.random.pick(&self.calls)?;
        self.random.pick(orders).cloned()
    }

    /// Cancels an order at all sites, or at one. The order may still be on its way, and arrive later.
    fn cancel(&mut self, world: &World) {
        if self.random.any(2) == 0 {
            let from = self.any_part();
            let late = self.new_order(from);
            self.remember(vec![late]);
        }
        let newest = self.calls.last().and_then(|orders| orders.first()).cloned();
        let Some(order) = (if self.random.any(2) == 0 { newest } else { self.any_order() }) else { return };
        let (id, account) = (order.request.id, order.request.from.whole());
        let is_everywhere = self.random.any(4) > 0;
        let parts = if is_everywhere { parts_at(account, self.sites.clone()) } else { [order.request.from].into() };
        let all_parts = self.sites.iter().filter_map(|site| account.at(*site).ok()).chain([account]).collect();
        let asked = parts.into_iter().map(|part| {
            let node = home_of(&world.record.borrow(), part);
            (part, node, access(world, node))
        });
        let (asked, record, receipts) = (asked.collect::<Vec<_>>(), world.record.clone(), self.receipts.clone());
        tokio::task::spawn_local(async move {
            let answers = join_all(asked.iter().map(async |(part, node, access)| {
                let access = access.as_ref()?;
                let answer = timeout(TIMEOUT, access.node.cancel(id, *part)).await.ok()?.ok()?;
                add_note(&record, || format!("{node} says {answer:?} to the end of {id} out of {part}"));
                let received = Received { answer: &answer, store: access.node.incarnation(), before: None };
                receipts.borrow_mut().record_answer((*part, id), None, &received);
                match answer {
                    Answer::Approved(_) => Some(true),
                    Answer::Refused(grounds) if !matches!(grounds.refusal(), Refusal::NotHome { .. }) => Some(false),
                    _ => None,
                }
            }));
            let answers = asked.iter().map(|(part, ..)| *part).zip(answers.await);
            if is_everywhere && decision(account, answers) == Decision::Never {
                receipts.borrow_mut().cancelled(all_parts, id);
            }
        });
    }

    /// Asks all nodes for the outcome of an order.
    fn look_up(&mut self, world: &World) {
        let Some(order) = self.any_order() else { return };
        let (id, part) = (order.request.id, order.request.from);
        let nodes = world.accesses().into_values().filter_map(|mut processes| processes.pop());
        let (receipts, record, nodes) = (self.receipts.clone(), world.record.clone(), nodes.collect::<Vec<_>>());
        tokio::task::spawn_local(async move {
            for access in nodes {
                let asked = timeout(TIMEOUT, access.service.answer(CallBody::Trace { id })).await;
                let Ok(Ok(ReplyBody::Traces { traces, .. })) = asked else { continue };
                for found in traces.into_iter().filter(|found| found.from == part) {
                    let is_home = home_of(&record.borrow(), part) == access.node.id();
                    let answer = match &found.verdict {
                        Verdict::Approved(approval) => Answer::Approved(*approval),
                        // A forgotten id is not executed any more. Other nodes report if it was executed before.
                        Verdict::Refused(grounds) if is_home && *grounds.refusal() != Refusal::Expired => {
                            Answer::Refused(grounds.clone())
                        }
                        Verdict::Refused(_) | Verdict::Pending => continue,
                    };
                    add_note(&record, || format!("{} finds {found:?}", access.node.id()));
                    let received = Received { answer: &answer, store: access.node.incarnation(), before: None };
                    receipts.borrow_mut().record_answer((part, id), None, &received);
                }
            }
        });
    }

    /// Uses a card at any site, and freezes it soon after that.
    fn lose_card(&mut self, world: &World) {
        let cards: Vec<_> =
            self.accounts.iter().copied().filter(|account| account.name().starts_with("card")).collect();
        let Some(mut card) = self.random.pick(&cards).copied() else { return };
        let mut site = *self.random.pick(&self.sites).unwrap();
        let heirs = heirs(&world.record.borrow());
        // An heir decides about the cards of the node that left, and about their shares.
        if let Some((gone, heir)) = self.random.pick(&heirs)
            && self.random.any(4) > 0
        {
            site = *heir;
            card = AccountId::new(card.name(), *gone).unwrap();
        }
        let used = self.new_order(card.at(site).unwrap_or(card));
        self.submit(world, vec![used]);
        self.lost_cards.push(card);
        let (id, after) = (self.new_id(), Duration::from_millis(self.random.0.below(FREEZE_DELAY_MS_MAX)));
        self.receipts.borrow_mut().asked((card, id));
        let Some(access) = access(world, home_of(&world.record.borrow(), card)) else { return };
        tokio::task::spawn_local(async move {
            sleep(after).await;
            set_state(&access, id, card, AccountState::Frozen).await;
        });
    }

    /// Opens an account with the name `tips`, which makes other accounts look like parts of it.
    fn open(&mut self, world: &World) {
        let Some(site) = self.random.pick(&self.sites).copied() else { return };
        let account = AccountId::new("tips", site).unwrap();
        if !self.accounts.contains(&account) {
            self.accounts.push(account);
        }
        let id = self.new_id();
        self.receipts.borrow_mut().asked((account, id));
        if let Some(access) = access(world, home_of(&world.record.borrow(), account)) {
            let opened = access.node.open(Opening { id, account, wait: Wait::Local });
            tokio::task::spawn_local(timeout(TIMEOUT, opened));
        }
    }

    /// Repeats everything that was ever ordered, and uses each lost card at each site.
    pub fn repeat_all(&mut self, world: &World) {
        for orders in self.calls.clone() {
            self.submit(world, orders);
        }
        for card in self.lost_cards.clone() {
            for site in self.sites.clone() {
                let (id, to) = (self.new_id(), AccountId::of_node(site));
                let from = card.at(site).unwrap_or(card);
                self.submit(world, vec![order(id, from, to, Amount::new(1), Details::default())]);
            }
        }
    }
}

fn home_of(record: &Record, account: AccountId) -> NodeId {
    record.chain.tip().home_of(account)
}

/// Returns the nodes that have left the bank, each with its heir.
pub fn heirs(record: &Record) -> Vec<(NodeId, NodeId)> {
    record.chain.tip().members().heirs().iter().map(|(gone, heir)| (*gone, heir.node)).collect()
}

fn access(world: &World, node: NodeId) -> Option<Access> {
    world.accesses().remove(&node)?.pop()
}

async fn is_catching_up(access: &Access) -> bool {
    let status = timeout(TIMEOUT, access.service.answer(CallBody::Status)).await;
    matches!(status, Ok(Ok(ReplyBody::Status(status))) if matches!(status.state, State::Baby | State::Zombie))
}

fn add_note(record: &SharedRecord, what: impl FnOnce() -> String) {
    record.borrow_mut().add_note(what());
}
