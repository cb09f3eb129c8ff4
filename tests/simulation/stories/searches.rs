//! Fixed schedules in which the client finds too little: the fact that it needs is unsettled at another site, or that
//! site is silent. No site settles by itself here.

use std::assert_matches;
use std::rc::Rc;
use std::time::Duration;

use paxos_banking::actors::message::AdminCommand;
use paxos_banking::client::{Client, ClientError, HoldState, Order, Outcome, Receipt};
use paxos_banking::ledger::HomeLimits;
use paxos_banking::types::{AccountId, Amount, NodeId};
use tokio::time::sleep;

use super::{ACCOUNTS, OPENING, WITHIN, client, is_approved, machine, plan, settle_all, sites, start};
use crate::advances::start_clock;
use crate::clients::ClientContext;
use crate::network::Set;
use crate::seeds::Seeds;
use crate::world::{World, simulate};

fn account(name: &str) -> AccountId {
    name.parse().unwrap()
}

/// Runs a schedule in a bank without other faults.
pub fn play(test: &str, schedule: impl AsyncFn(&mut World, &ClientContext) + Sync) {
    let seeds = Seeds::choose(2).at_most(2);
    let run = async |seed: u64| {
        start_clock();
        let mut plan = plan(0);
        plan.limits = HomeLimits::default();
        plan.timing.settle_age = Some(Duration::from_secs(3_600));
        let mut world = start(&plan, seed, ACCOUNTS).await;
        let context = Rc::new(ClientContext::new(&world, plan.workload, OPENING));
        context.update_accesses(&world);
        machine(context.clone(), world.entropy.split()).run(Box::pin(schedule(&mut world, &context))).await;
    };
    crate::campaign(test, seeds, |seed| simulate(run(seed)), drop);
}

async fn approved(bank: &Client, order: Order) -> Receipt {
    let receipt = bank.send(&order).await.unwrap();
    assert!(is_approved(&receipt), "{receipt:?}");
    receipt
}

fn site_of(receipt: &Receipt) -> Option<NodeId> {
    if let Outcome::Approved(approval) = receipt.outcome { Some(approval.origin) } else { None }
}

/// Makes the settled sale `S` of 100 at B, and returns the till of B.
async fn till_after_sale(world: &mut World) -> Client {
    let till = client(world).till_at(sites()[1]);
    approved(&till, Order::pay(account("bought@B"), account("shop@B"), Amount::new(100)).reference("S")).await;
    settle_all(world).await;
    till
}

#[test]
fn a_void_takes_what_another_site_has_left() {
    play("a_void_takes_what_another_site_has_left", async |world, _| {
        let seller = till_after_sale(world).await;
        approved(&seller, Order::refund_of("S", Some(Amount::new(30))).reference("some")).await;
        let other = client(world).till_at(sites()[2]);
        let void = || Order::refund_of("S", None).reference("rest");
        let [first, retry] = [approved(&other, void()).await, approved(&other, void()).await];
        assert_eq!((first.amount, retry.amount, retry.id), (Some(Amount::new(70)), first.amount, first.id));
    });
}

#[test]
fn a_late_copy_of_a_void_repeats_the_first_try() {
    play("a_late_copy_of_a_void_repeats_the_first_try", async |world, _| {
        let till = till_after_sale(world).await;
        // All are planned before the first one is made.
        let refunds = [(Some(30), "part"), (Some(70), "rest"), (None, "rest")];
        let refunds = refunds.map(|(amount, name)| Order::refund_of("S", amount.map(Amount::new)).reference(name));
        let answers = till.send(&Order::batch(refunds)).await.unwrap();
        let [first, copy] = [1, 2].map(|at| answers[at].clone().unwrap());
        assert_eq!((copy.amount, copy.id), (Some(Amount::new(70)), first.id));
    });
}

#[test]
fn a_void_that_a_partial_refund_with_its_reference_overtakes_is_a_conflict() {
    play("a_void_that_a_partial_refund_with_its_reference_overtakes_is_a_conflict", async |world, _| {
        let till = till_after_sale(world).await;
        let refunds = [Some(Amount::new(70)), None].map(|amount| Order::refund_of("S", amount).reference("rest"));
        let answers = till.send(&Order::batch(refunds)).await.unwrap();
        assert!(matches!(answers[..], [Ok(_), Err(ClientError::Conflict(_))]), "{answers:?}");
    });
}

/// Makes a settled hold at B, and charges it. Returns the state that it has then, and the search for that.
async fn charged_hold(world: &mut World) -> (HoldState, impl AsyncFn() -> Option<HoldState> + use<>) {
    let bank = client(world);
    let hold = approved(&bank, Order::hold(account("bought@B"), account("shop@B"), Amount::new(50))).await.id.unwrap();
    settle_all(world).await;
    let found = bank.find(hold, WITHIN).await.unwrap().found.remove(0);
    let amount = Amount::new(40);
    let payment = approved(&bank, Order::charge_hold(hold, amount)).await.id.unwrap();
    (HoldState::Charged { payment, amount }, async move || bank.state_of_hold(&found, WITHIN).await)
}

#[test]
fn a_charge_is_found_before_and_after_its_block() {
    play("a_charge_is_found_before_and_after_its_block", async |world, context| {
        let (charged, search) = charged_hold(world).await;
        assert_eq!(search().await, Some(charged));
        let node = world.node(sites()[0]).unwrap();
        let settlement = tokio::task::spawn_local(async move { node.collect().await });
        while !settlement.is_finished() {
            assert_eq!(search().await, Some(charged));
            sleep(Duration::from_millis(1)).await;
        }
        settle_all(world).await;
        assert_eq!(search().await, Some(charged));
        world.kill(sites()[1]).await;
        context.update_accesses(world);
        assert_eq!(search().await, Some(charged));
    });
}

#[test]
fn a_hold_whose_site_is_silent_has_no_state() {
    play("a_hold_whose_site_is_silent_has_no_state", async |world, context| {
        let (_, search) = charged_hold(world).await;
        world.kill(sites()[1]).await;
        context.update_accesses(world);
        assert_eq!(search().await, None);
    });
}

/// Has B pay an order in place of its drained home A, which restarts while B is cut off. All money of the payer but
/// `at_home` is at B.
async fn paid_by_stand_in(world: &mut World, context: &ClientContext, at_home: u64) -> Order {
    let [home, stand_in, named] = sites();
    let (bank, payer) = (client(world), account("bought@A"));
    approved(&bank, Order::pay(AccountId::of_node(stand_in), payer, Amount::new(100)).to_at(stand_in)).await;
    approved(&bank, Order::pay(payer, account("shop@A"), Amount::new(OPENING))).await;
    settle_all(world).await;
    world.node(home).unwrap().change(AdminCommand::Drain, WITHIN).await.unwrap();
    let others = [home, named].into_iter().flat_map(|site| [(site, stand_in), (stand_in, site)]);
    world.set(Set::Cut(others.collect())).await;
    let order = Order::pay(payer, account("shop@C"), Amount::new(10)).reference("S").at(named).id(bank.new_id());
    assert_eq!(site_of(&approved(&bank, order.clone()).await), Some(stand_in));
    world.kill(home).await;
    world.revive(home).await;
    context.update_accesses(world);
    sleep(Duration::from_secs(20)).await;
    if at_home > 0 {
        approved(&bank, Order::pay(AccountId::of_node(named), payer, Amount::new(at_home)).settled()).await;
    }
    order
}

#[test]
fn a_retry_goes_to_the_site_that_has_its_id() {
    play("a_retry_goes_to_the_site_that_has_its_id", async |world, context| {
        let order = paid_by_stand_in(world, context, 50).await;
        assert_eq!(site_of(&approved(&client(world), order).await), Some(sites()[1]));
    });
}

#[test]
fn no_refusal_counts_while_a_stand_in_is_silent() {
    play("no_refusal_counts_while_a_stand_in_is_silent", async |world, context| {
        let order = paid_by_stand_in(world, context, 0).await;
        world.kill(sites()[1]).await;
        context.update_accesses(world);
        let receipt = client(world).send(&order).await.unwrap();
        assert_matches!(receipt.outcome, Outcome::Unknown(_), "{receipt:?}");
    });
}

#[test]
fn no_site_pays_the_reference_of_a_home_that_has_failed() {
    play("no_site_pays_the_reference_of_a_home_that_has_failed", async |world, context| {
        let [home, other, named] = sites();
        let (bank, payer) = (client(world), account("bought@A"));
        approved(&bank, Order::pay(AccountId::of_node(other), payer, Amount::new(100)).to_at(other)).await;
        settle_all(world).await;
        let order = Order::pay(payer, account("shop@C"), Amount::new(10)).reference("S").at(named);
        assert_eq!(site_of(&approved(&bank, order.clone()).await), Some(home));

        world.kill(home).await;
        context.update_accesses(world);
        let retry = client(world).send(&order).await;
        assert!(retry.as_ref().is_err_and(|error| error.to_string().contains("`alone`")), "{retry:?}");
    });
}

#[test]
fn the_home_decides_an_order_while_it_can() {
    play("the_home_decides_an_order_while_it_can", async |world, _| {
        let bank = client(world);
        let order = |site| Order::pay(account("bought@A"), account("shop@C"), Amount::new(10)).reference("S").at(site);
        let [first, second] = [approved(&bank, order(sites()[1])).await, approved(&bank, order(sites()[2])).await];
        assert_eq!((site_of(&first), second.id), (Some(sites()[0]), first.id));
    });
}
