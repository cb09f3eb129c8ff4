//! The requests that follow the repair of the bank. No fault hides their answers, so each must be the right one.

use std::collections::BTreeSet;
use std::rc::Rc;
use std::time::Duration;

use futures_util::future::select;
use paxos_banking::types::{NodeId, TransferId};
use serde_json::{Value, json};
use tokio::task::spawn_local;
use tokio::time::sleep;

use super::judge::{Facts, describe};
use super::requests::{Approval, BATCHES, CHARGE, DAY_MS, Earlier, HOLDS, Place, Request, Row, TRANSFERS, account};
use super::till::{Attempt, Courier, Delivery, Verdict, WITHIN_MS_MAX};
use crate::advances::{now_ms, skip_time};
use crate::stories::draw::{Dice, Kind};
use crate::stories::{OPENING, WITHIN, settle_all, sites};
use crate::summary::Counts;
use crate::world::World;

pub struct Closing<'a> {
    pub world: &'a mut World,
    pub courier: Courier,
    pub dice: Dice,
    /// The node that gets the requests which name no site.
    pub node: NodeId,
    /// True if the sites soon forget ids.
    pub forgets_ids: bool,
    /// The time before the first fault.
    pub began_ms: u64,
    pub counts: Counts,
    pub violations: Vec<String>,
}

/// An order that was paid once, with the request that has paid it.
struct PaidOrder {
    request: Rc<Request>,
    row: Row,
    approval: Approval,
}

impl Closing<'_> {
    /// Waits for the last attempts, and then asks about the orders in each way.
    pub async fn close(&mut self) {
        let under_way = std::mem::take(&mut self.courier.diary.borrow_mut().under_way);
        for attempt in under_way {
            attempt.await.unwrap();
        }
        sleep(Duration::from_millis(WITHIN_MS_MAX)).await;

        let undecided = std::mem::take(&mut self.courier.diary.borrow_mut().undecided);
        for request in undecided {
            let gives_up = self.dice.one_in(2);
            self.follow_steps(request, gives_up).await;
        }
        self.resend_stored_orders().await;

        settle_all(self.world).await;
        let facts = self.facts();
        for order in self.paid_orders(&facts) {
            self.change_payers(&order).await;
            // The retry must also report a void that is not settled yet.
            let refunded = facts.refunded(order.approval.id) + self.void(&order).await;
            self.retry(&order, refunded).await;
            self.give_up_with_a_typo(&order).await;
        }

        // Random tills rarely or never meet these cases.
        self.sell_with_old_ids().await;
        self.send_a_sale_that_is_given_up().await;
        self.race_a_batch_with_its_row().await;
        self.deliver_a_void_again_after_its_sale().await;
        self.read_a_key_in_both_ways().await;
        self.reuse_a_key_beside_another_reference().await;
        for is_remembered in [true, false] {
            self.charge_a_shared_hold(is_remembered).await;
        }
        self.sell_without_permission().await;
        self.sell_during_a_stall().await;
        settle_all(self.world).await;
    }

    pub fn facts(&self) -> Facts {
        Facts::read(&self.world.record.borrow().chain, self.lost_stores())
    }

    pub fn lost_stores(&self) -> BTreeSet<NodeId> {
        self.world.record.borrow().exempt.destroyed.clone()
    }

    fn paid_orders(&self, facts: &Facts) -> Vec<PaidOrder> {
        let attempts = &self.courier.diary.borrow().attempts;
        let paid_once = facts.by_order.iter().filter(|(_, executions)| executions.len() == 1);
        let orders = paid_once.map(|(name, executions)| {
            let attempt = &attempts[executions[0].attempt];
            let row = attempt.row(name).unwrap().clone();
            PaidOrder { request: attempt.request.clone(), row, approval: executions[0].approval() }
        });
        orders.collect()
    }

    pub fn send(&self, request: Rc<Request>, gives_up: bool) -> impl Future<Output = Attempt> + use<> {
        let delivery = Delivery {
            node: request.place.site().unwrap_or(self.node),
            delay: Duration::ZERO,
            patience: 6 * WITHIN,
            within_ms: 10_000,
            waits_for_block: false,
            gives_up,
        };
        let courier = self.courier.clone();
        async move { courier.deliver(request, delivery).await.expect("all nodes run") }
    }

    pub fn expect(&mut self, holds: bool, name: &str, violation: &str) {
        if !holds {
            let story = describe(name, &self.courier.diary.borrow().attempts, &self.facts());
            self.violations.push(format!("{name} {violation}{story}"));
        }
    }

    /// Repeats an order with a list that shares only one payer with it. The judge then finds a second payment (L15).
    async fn change_payers(&mut self, PaidOrder { request, row, .. }: &PaidOrder) {
        let is_of_list = row.from.len() > 1 && row.hold.is_none() && row.body["all"].is_null();
        if !is_of_list {
            return;
        }
        let Some(reference) = &row.reference else { return };

        let from = vec![self.dice.pick(&row.from), account("line", row.from[0].home())];
        let mut changed = Row { from, id: None, ..row.clone() }.in_full();
        changed.body["id"] = Value::Null;
        changed.body["reference"] = json!(reference);
        self.send(Request::new(request.route, vec![changed], request.place).into(), false).await;
        self.counts.add("retries with other payers");
    }

    /// Voids some sales by their references or ids, under any of their payers. Returns the refunded amount.
    async fn void(&mut self, PaidOrder { request, row, approval }: &PaidOrder) -> u64 {
        if !(row.kind == Kind::Charge || row.kind == Kind::Payment && self.dice.one_in(3)) {
            return 0;
        }

        let name = self.courier.new_name();
        let void = self.dice.void(name.clone(), &Earlier { row, place: request.place, approval: Some(*approval) });
        let verdict = self.send(void.into(), false).await.verdict(&name);
        let is_found = verdict.as_ref().is_some_and(|verdict| *verdict != Verdict::Refused("unknown_payment".into()));
        self.expect(is_found, &name, &format!("does not find its sale {}", row.name));
        let Some(Verdict::Approved(refund)) = verdict else { return 0 };

        // A retry asks the site of the sale, and the site that has got the money. It learns of other refunds from a block.
        let paid_to = row.body["to_at"].as_str().map_or(row.to[0].home(), |site| site.parse().unwrap());
        if ![approval.site, paid_to].contains(&refund.site) {
            settle_all(self.world).await;
        }
        refund.amount
    }

    async fn retry(&mut self, PaidOrder { request, row, approval }: &PaidOrder, refunded: u64) {
        if refunded == 0 && !self.dice.one_in(3) {
            return;
        }
        let attempt = self.send(request.clone(), false).await;
        let told = attempt.outcome(&row.name).and_then(|outcome| outcome["refunded"].as_u64()).unwrap_or_default();
        let holds = attempt.verdict(&row.name) == Some(Verdict::Approved(*approval)) && told == refunded;
        self.expect(holds, &row.name, &format!("is not reported as paid, with refunds of {refunded}"));
        self.counts.add_many("retries of refunded orders", (refunded > 0).into());
    }

    /// Gives up on a paid order with another amount. A refusal would tell the cashier that nothing was paid.
    async fn give_up_with_a_typo(&mut self, PaidOrder { request, row, .. }: &PaidOrder) {
        let is_first_order = request.rows.len() == 1 && row.hold.is_none() && row.kind != Kind::Refund;
        let Some(amount) = row.body["amount"].as_u64() else { return };
        if !is_first_order || !self.dice.one_in(3) {
            return;
        }

        let mut mistyped = Request::clone(request);
        mistyped.rows[0].body["amount"] = json!(amount + 1);
        let verdict = self.send(mistyped.into(), true).await.verdict(&row.name);
        self.expect(!matches!(verdict, Some(Verdict::Refused(_))), &row.name, "is refused after a typo");
        self.counts.add("typos in giving up");
    }

    /// Sends a batch with a key, and its row under the generated reference. A top-up follows the first refusal.
    async fn race_a_batch_with_its_row(&mut self) {
        let home = self.dice.pick(&sites());
        let [card, shop, source] = ["spare", "shop", "line"].map(|name| account(name, home));
        let mut row = Row::payment(self.courier.new_name(), card, shop, OPENING + 1);
        let key = format!("key-{}", row.name);
        row.reference = Some(format!("{key}#0"));
        row.body["reference"] = Value::Null;
        let mut batch = Request::new(BATCHES, vec![row], Place::Home);
        batch.key = Some(key);

        let single = batch.only_row(0).unwrap();
        let [batch, single] = [batch, single].map(|request| spawn_local(self.send(request.into(), false)));
        let (first, other) = select(batch, single).await.factor_first();
        first.unwrap();

        let top_up = Row::payment(self.courier.new_name(), source, card, 1);
        self.send(Request::new(TRANSFERS, vec![top_up], Place::Home).into(), false).await;
        other.await.unwrap();
    }

    /// Sends a void with an id before its sale, so that no site sees that id, and once more after the sale.
    async fn deliver_a_void_again_after_its_sale(&mut self) {
        let home = self.dice.pick(&sites());
        let sale = Row::payment(self.courier.new_name(), account("line", home), account("shop", home), 1);
        let name = self.courier.new_name();
        let unsent = Earlier { row: &sale, place: Place::Home, approval: None };
        let mut voids = std::iter::repeat_with(|| self.dice.void(name.clone(), &unsent));
        let void = Rc::new(voids.find(|void| void.rows[0].id.is_some()).unwrap());

        self.send(void.clone(), false).await;
        self.send(Request::new(TRANSFERS, vec![sale], Place::Home).into(), false).await;
        self.send(void, false).await;
    }

    /// Repeats a key that is a reference while it is more than a day ahead, and an id once the clocks are set (D7).
    async fn read_a_key_in_both_ways(&mut self) {
        let home = self.dice.pick(&sites());
        let mut row = Row::payment(self.courier.new_name(), account("line", home), account("shop", home), 1);
        row.body["reference"] = Value::Null;
        let name = row.name.clone();
        let mut request = Request::new(TRANSFERS, vec![row], Place::Home);
        request.key = Some(TransferId::from_parts(now_ms() + DAY_MS + 60_000, self.dice.0.wide()).to_string());

        let request = Rc::new(request);
        let first = self.send(request.clone(), false).await.verdict(&name);
        skip_time(DAY_MS + 60_000);
        let second = self.send(request, false).await.verdict(&name);
        self.expect(matches!(first, Some(Verdict::Approved(_))) && first == second, &name, "changes with the clock");
    }

    /// Sends two sales with one key to their home, so that each carries the questions about that key (K6).
    async fn reuse_a_key_beside_another_reference(&mut self) {
        let [card, shop] = ["line", "shop"].map(|name| account(name, self.node));
        let names = [self.courier.new_name(), self.courier.new_name()];
        let key = format!("key-{}", names[0]);

        for (name, is_first) in names.into_iter().zip([true, false]) {
            let mut request = Request::new(TRANSFERS, vec![Row::payment(name.clone(), card, shop, 1)], Place::Home);
            request.key = Some(key.clone());
            let verdict = self.send(request.into(), false).await.verdict(&name);
            let is_paid = matches!(verdict, Some(Verdict::Approved(_)));
            self.expect(is_paid == is_first, &name, "shares its key with another sale, and only the first may be paid");
        }
    }

    /// Charges all of a hold that two payers share, and repeats that. The server must search for the hold if the caller
    /// has chosen its id, and for the repetition (Q4).
    async fn charge_a_shared_hold(&mut self, is_remembered: bool) {
        let [line, shop] = ["line", "shop"].map(|name| account(name, self.node));
        let [sale, hold, charge] = [(); 3].map(|()| self.courier.new_name());
        let card = account(&format!("card-{sale}"), self.node);

        let mut sale = Row::payment(sale, line, card, 1);
        sale.body["open"] = json!(true);
        self.send(Request::new(TRANSFERS, vec![sale], Place::Home).into(), false).await;
        settle_all(self.world).await;

        let mut row = Row { kind: Kind::Hold, from: vec![card, line], ..Row::payment(hold.clone(), card, shop, 2) };
        if !is_remembered {
            row.body["id"] = json!(row.id.insert(TransferId::from_parts(now_ms(), self.dice.0.wide())));
        }
        let held = self.send(Request::new(HOLDS, vec![row.clone().in_full()], Place::Home).into(), false).await;
        let Some(Verdict::Approved(held)) = held.verdict(&hold) else {
            return self.expect(false, &hold, "is not held");
        };

        let body = json!({ "amount": 2, "reference": charge });
        let reference = Some(charge.clone());
        let row =
            Row { name: charge.clone(), kind: Kind::Charge, hold: Some(held.id), id: None, reference, body, ..row };
        let request = Rc::new(Request::new(CHARGE, vec![row], Place::Home));
        let first = self.send(request.clone(), false).await.verdict(&charge);
        let second = self.send(request, false).await.verdict(&charge);
        let is_whole = matches!(first, Some(Verdict::Approved(Approval { amount: 2, .. })));
        self.expect(is_whole && first == second, &charge, "does not charge its whole hold once");
    }

    /// Sells a card from an account that the till may not debit. The rejected attempt must not open the card.
    async fn sell_without_permission(&mut self) {
        let site = self.dice.pick(&sites());
        let name = self.courier.new_name();
        let card = account(&format!("card-{name}"), site);
        let mut row = Row::payment(name.clone(), account("vault", site), card, 5);
        row.body["open"] = json!(true);

        let verdict =
            self.send(Request::new(TRANSFERS, vec![row], Place::Till(site)).into(), false).await.verdict(&name);
        settle_all(self.world).await;
        let is_open = self.world.record.borrow().chain.tip().balances().iter().any(|(account, _)| *account == card);
        self.expect(verdict.is_none() && !is_open, &name, "is rejected, but has opened its card");
    }
}
