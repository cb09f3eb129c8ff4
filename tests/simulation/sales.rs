//! The load of the simulation of [advances](crate::advances): tills that sell at any site, and repeat their orders.

use std::rc::Rc;
use std::time::Duration;

use paxos_banking::actors::message::AdminCommand;
use paxos_banking::entropy::Entropy;
use paxos_banking::ledger::{AccountState, Answer, Deadline, DebtMark, Described, Details, Leg, Manner, Order, Wait};
use paxos_banking::types::{AccountId, Amount, Height, NodeId, TransferId};
use tokio::time::{sleep, timeout};

use crate::advances::now_ms;
use crate::clients::ClientContext;
use crate::orders::order;
use crate::references::past;
use crate::world::Access;

/// The beginnings of the names of accounts in each unit.
pub const WORDS: [&str; 2] = ["", "pts-"];

/// Time for which a till waits for one answer.
const PATIENCE: Duration = Duration::from_millis(600);

pub fn named(word: &str, name: &str, home: NodeId) -> AccountId {
    AccountId::new(&format!("{word}{name}"), home).unwrap()
}

pub struct Till {
    context: Rc<ClientContext>,
    random: Entropy,
    /// The sales so far, for repetitions.
    sales: Vec<Described>,
    /// The holds that this till has not charged yet.
    holds: Vec<Described>,
    /// The parts that this till has frozen.
    frozen: Vec<AccountId>,
}

impl Till {
    pub fn new(context: Rc<ClientContext>, random: Entropy) -> Self {
        Self { context, random, sales: Vec::new(), holds: Vec::new(), frozen: Vec::new() }
    }

    /// Acts until the run stops its clients.
    pub async fn run(mut self) {
        while !self.context.is_stopped.get() {
            sleep(Duration::from_millis(self.random.below(250))).await;
            self.act().await;
        }
    }

    async fn act(&mut self) -> Option<Answer> {
        let (site, home, word) = (self.any_site(), self.any_site(), WORDS[usize::from(self.any(4) == 0)]);
        let customer = named(word, ["ann", "bob", "ann", "bob", "float"][self.any(5)], home);
        let (mut part, mut shop) = (customer.at(site).unwrap(), named(word, "shop", site));
        let (kind, id, amount) = (self.any(100), self.new_id(), Amount::new(1 + self.random.below(12)));
        // Half of the other actions concern a recent customer, who may owe.
        if let Some(recent) = self.sales.last().map(|sale| sale.request)
            && self.random.below(2) == 0
        {
            (part, shop) = (recent.from, recent.to);
        }
        let pay = |from, to, details| order(id, from, to, amount, details);
        match kind {
            0..45 => {
                let reference = if self.any(2) == 0 { format!("order {id}") } else { String::new() };
                self.sales.push(pay(part, shop, Details::new(&reference, "", None).unwrap()));
                self.sell(self.sales.last()?.clone(), false).await
            }
            45..57 => self.repeat(id).await,
            57..72 => self.pay(pay(shop, part, Details::default())).await,
            72..76 => self.pay(pay(part, shop, Details::default())).await,
            76..84 => {
                self.pay(pay(shop, part, Details::default())).await;
                self.holds.push(pay(part, shop, Details::default().held_until(now_ms() + 70_000)));
                self.pay(self.holds.last()?.clone()).await?;
                // All her money at this site may be held now, so she borrows.
                let sale = order(self.new_id(), part, shop, amount, Details::default());
                self.sell(sale, true).await
            }
            84..92 => {
                let hold = self.holds.pop()?.request;
                let charged = Amount::new(self.random.below(2));
                self.pay(order(id, hold.from, hold.to, charged, Details::default().out_of(hold.id))).await
            }
            92..95 => self.freeze_or_reopen(id, part).await,
            95..97 => {
                // The float has money at other sites, and pays a little more than it has at its own.
                let float = named(word, "float", site);
                let has = self.context.record.borrow().chain.tip().balance(float)?;
                let price = has.checked_add(Amount::new(1))?;
                self.sell(order(id, float, named(word, "shop", site), price, Details::default()), true).await
            }
            97..99 => {
                // The till would make its shop the debtor of a customer.
                let mut details = Details::default();
                details.debt = Some(DebtMark::Advance);
                self.pay(pay(part, shop, details)).await
            }
            _ if self.any(2) == 0 => self.drain(shop).await,
            _ => None,
        }
    }

    fn any(&mut self, of: usize) -> usize {
        usize::try_from(self.random.below(of as u64)).unwrap()
    }

    fn any_site(&mut self) -> NodeId {
        let sites: Vec<_> = self.context.record.borrow().genesis.nodes().iter().copied().collect();
        sites[self.any(sites.len())]
    }

    fn new_id(&mut self) -> TransferId {
        TransferId::from_parts(now_ms(), self.random.wide())
    }

    /// Returns a process of the node that decides for an account now.
    fn home_of(&mut self, account: AccountId) -> Option<Access> {
        let home = self.context.record.borrow().chain.tip().home_of(account);
        self.context.access(home, &mut self.random)
    }

    async fn submit(&mut self, account: AccountId, order: Order) -> Option<Answer> {
        timeout(PATIENCE, self.home_of(account)?.node.ask(order)).await.ok()?.ok()
    }

    async fn pay(&mut self, payment: Described) -> Option<Answer> {
        self.submit(payment.request.from, Order::Legs { legs: vec![payment.into()], together: false }).await
    }

    /// Sends a sale that its site decides alone. `is_hurried` gives it a deadline so near that a slow settlement looks like
    /// a line that is down.
    async fn sell(&mut self, mut payment: Described, is_hurried: bool) -> Option<Answer> {
        let (from, manner) = (payment.request.from, Manner { is_up_to: false, is_alone: true });
        let access = self.home_of(from)?;
        let within_ms = if is_hurried { 4 } else { 4 + self.random.below(800) };
        payment.until = Deadline(access.service.ports.steady.now().0 + within_ms);
        let (node, mut sale) = (access.node, Leg { manner, ..payment.into() });
        sale.allowance.may_borrow = true;
        if sale.payment.details.reference.is_some() {
            let record = self.context.record.borrow();
            let indexed = record.heads.get(&node.id())?.height.0.saturating_sub(self.random.below(2));
            let blocks: Vec<_> =
                (1..=indexed).map_while(|height| record.chain.block(Height(height)).cloned()).collect();
            sale.payment.past = past(&blocks, &sale.payment.request, &sale.payment.details);
        }
        timeout(PATIENCE, node.ask(Order::Legs { legs: vec![sale], together: false })).await.ok()?.ok()
    }

    /// Sends a sale again. One with an order number may get a new id.
    async fn repeat(&mut self, id: TransferId) -> Option<Answer> {
        let back = self.any(8);
        let mut sale = self.sales.iter().rev().nth(back)?.clone();
        if sale.details.reference.is_some() && self.any(2) == 0 {
            sale.request.id = id;
        }
        self.sell(sale, false).await
    }

    async fn freeze_or_reopen(&mut self, id: TransferId, part: AccountId) -> Option<Answer> {
        let (account, state) =
            self.frozen.pop().map_or((part, AccountState::Frozen), |part| (part, AccountState::Open));
        if state == AccountState::Frozen {
            self.frozen.push(account);
            self.context.record.borrow_mut().counts.add("freezes");
        }
        self.submit(account, Order::set(id, account, state, Wait::Local)).await
    }

    async fn drain(&mut self, shop: AccountId) -> Option<Answer> {
        let node = self.home_of(shop)?.node;
        timeout(4 * PATIENCE, node.change(AdminCommand::Drain, 3 * PATIENCE)).await.ok()?.ok()?;
        self.context.record.borrow_mut().counts.add("drains");
        None
    }
}
