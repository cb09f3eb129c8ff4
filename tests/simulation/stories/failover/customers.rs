//! Random calls of one customer: sales, holds and their ends, retries and refunds.

use paxos_banking::types::{AccountList, TransferId};

use super::*;

pub struct Customer {
    pub plan: AccountId,
    pub packs: AccountId,
    /// The account that refills the plan.
    source: AccountId,
    bank: Client,
    dice: Dice,
    holds: Vec<Approved>,
    /// The sales that the pack account has paid alone.
    refundable: Vec<Approved>,
}

#[derive(Clone)]
struct Approved {
    id: TransferId,
    site: NodeId,
    payers: AccountList,
    amount: u64,
}

impl Customer {
    pub fn new(world: &mut World, plan: AccountId, source: AccountId, packs: AccountId) -> Self {
        let (bank, dice) = (client(world), Dice(world.entropy.split()));
        Self { plan, packs, source, bank, dice, holds: Vec::new(), refundable: Vec::new() }
    }

    pub async fn run(mut self, context: Rc<ClientContext>) {
        while !context.is_stopped.get() {
            sleep(Duration::from_millis(self.dice.below(300))).await;
            if self.dice.one_in(8) {
                self.top_up().await;
            }
            let site = self.dice.pick(&sites());
            self.call(site, &sites()).await;
        }
    }

    /// Buys a pack, gets a refund, and gives the source of the plan a little money.
    pub async fn top_up(&mut self) {
        let mut orders = vec![load(self.packs, 1 + self.dice.below(25))];
        if self.source.name() != "pool" {
            orders.push(load(self.source, 1 + self.dice.below(PLAN)));
        }
        if let Some(Approved { id, site, payers, amount }) = self.refundable.pop() {
            orders.push(Order::refund(id, AccountId::of_node(site), payers, Amount::new(amount)));
        }

        for order in orders {
            drop(self.bank.send(&order.within(Duration::from_secs(2))).await);
        }
    }

    /// Makes a call at a site, and may then end a hold at one of the `serving` sites. Returns the call if it is
    /// declined, or paid only in part.
    pub async fn call(&mut self, site: NodeId, serving: &[NodeId]) -> Option<Declined> {
        let (plan, packs) = (self.plan, self.packs);
        let accounts = self.dice.pick(&[vec![plan], vec![packs], vec![plan, packs]]);
        let payers = AccountList::new(accounts.clone()).unwrap();
        let (id, till, price) = (self.bank.new_id(), AccountId::of_node(site), 1 + self.dice.below(14));

        // Half of the holds expire within seconds, unless they are charged first.
        let is_hold = self.dice.one_in(2);
        let mut order = Order::pay(payers.clone(), till, Amount::new(price)).reference(&format!("call {id}"));
        if is_hold {
            order = order.until(now_ms() + self.dice.pick(&[12_000, 2 * DAY_MS]));
        }
        if self.dice.one_in(4) {
            order = order.up_to();
        }

        let began_ms = now_ms();
        let amount = self.send(site, &order.clone().id(id)).await;
        let declined = Declined { site, payers: accounts.clone(), price, during_ms: began_ms..now_ms() };

        if let Some(amount) = amount {
            if self.dice.one_in(4) {
                let again = self.dice.pick(&[order.clone().id(id), order]);
                let repeated = self.send(site, &again).await;
                assert!(repeated.is_none_or(|repeated| repeated == amount), "R10: {again:?} pays {repeated:?} now");
            }

            let approved = Approved { id, site, payers, amount };
            if is_hold {
                self.holds.push(approved);
            } else if accounts == [packs] {
                self.refundable.push(approved);
            }
        }

        if !self.dice.one_in(3) {
            self.end_a_hold(serving).await;
        }
        (amount < Some(price)).then_some(declined)
    }

    /// Charges all of a hold, some of it, or nothing.
    async fn end_a_hold(&mut self, serving: &[NodeId]) {
        let Some(position) = self.holds.iter().rposition(|hold| serving.contains(&hold.site)) else { return };
        let Approved { id, site, payers, amount } = self.holds.remove(position);
        let charged = Amount::new(self.dice.pick(&[0, amount / 2, amount]));
        self.send(site, &Order::charge(id, payers, AccountId::of_node(site), charged)).await;
    }

    /// Sends an order as the till of a site. Returns the amount if it is approved.
    async fn send(&self, site: NodeId, order: &Order) -> Option<u64> {
        let receipt = self.bank.clone().till_at(site).send(order).await.ok().filter(is_approved)?;
        Some(receipt.amount?.units())
    }
}
