//! The tills of `stories` send every kind of order from and to pack accounts, under all faults, while days pass (P1 to
//! P10). The guard in `properties/packs.rs` checks each block, and the `audit` compares the result with one database.

pub(super) mod audit;
mod database;

use std::cell::RefCell;
use std::rc::Rc;
use std::time::Duration;

use paxos_banking::client::{Client, Order};
use paxos_banking::ledger::{AdvanceAlso, ExpiryRule, Period, Term};
use paxos_banking::types::{AccountId, Amount, NodeId};
use tokio::task::spawn_local;
use tokio::time::sleep;

use super::draw::Dice;
use super::{
    Diary, OPENING, TILLS, Till, WITHIN, client, is_approved, machine, plan, settle_all, sites, start, survive_faults,
};
use crate::advances::{skip_time, start_clock};
use crate::clients::ClientContext;
use crate::seeds::Seeds;
use crate::summary::Counts;
use crate::world::{World, simulate};
use audit::Heights;

/// The accounts of the genesis, which have no packs. So a list of payers has both kinds.
const ACCOUNTS: &[&str] = &["line", "pool", "reserve", "rest"];

/// The accounts that are opened by a rule. Those of shops and floats have packs in half of the runs.
const OPENED: [&str; 4] = ["promo", "bought", "shop", "float"];

/// The beginning of the names of the cards that tills open.
const CARDS: &str = "leg_";

pub(super) const DAY_MS: u64 = 24 * 3_600_000;
pub(super) const TERM_DAYS_MAX: u16 = 3;
const COUNTED: [&str; 7] = ["loads", "forwarded loads", "payments", "charges", "refunds", "voids", "sweeps"];

fn at(name: &str, site: NodeId) -> AccountId {
    AccountId::new(name, site).unwrap()
}

pub(super) fn rule(prefix: &str, days: u16) -> ExpiryRule {
    let mut rule = ExpiryRule::new(prefix, at("rest", sites()[0]));
    rule.after = Some(Term::new(days, Period::Day));
    rule.grace_ms = 1_500;
    rule.packs = true;
    rule
}

async fn set_up(world: &mut World, has_packs: &[&str]) {
    let bank = client(world);
    for prefix in has_packs.iter().chain(&[CARDS]) {
        bank.set_expiry_rule(rule(prefix, 1), WITHIN).await.unwrap();
    }
    settle_all(world).await;

    for site in sites() {
        for (name, source) in OPENED.into_iter().zip(["pool", "pool", "reserve", "reserve"]) {
            assert!(is_approved(&bank.send(&Order::open(at(name, site)).settled()).await.unwrap()));
            let load = Order::pay(at(source, site), at(name, site), Amount::new(OPENING / 3));
            assert!(is_approved(&bank.send(&load).await.unwrap()));
        }
    }
    settle_all(world).await;
}

/// Lets days pass, changes the terms, replaces cards, and loads the expired money again.
async fn administer(bank: Client, mut dice: Dice, context: Rc<ClientContext>) {
    let within = Duration::from_secs(1);
    while !context.is_stopped.get() {
        sleep(Duration::from_millis(dice.below(500))).await;
        let account = at(dice.pick(&OPENED), dice.pick(&sites()));
        match dice.below(24) {
            0..3 => skip_time(DAY_MS),
            3 => drop(bank.set_expiry_rule(rule("bought", dice.pick(&[0, 1, TERM_DAYS_MAX])), within).await),
            4 => {
                let replacement = Order::replace(at("promo", dice.pick(&sites())), at("bought", account.home()));
                drop(bank.send(&replacement.within(within)).await);
            }
            _ => {
                let source =
                    dice.pick(&[at("rest", sites()[0]), at("pool", account.home()), at("reserve", account.home())]);
                let load = Order::pay(source, account, Amount::new(1 + dice.below(30)));
                drop(bank.send(&load.within(within)).await);
            }
        }
    }
}

/// Gives the homes the time for all sweeps. A home releases no hold in its first minute.
pub(super) async fn await_sweeps(world: &World) {
    sleep(Duration::from_secs(65)).await;
    for _ in 0..3 {
        settle_all(world).await;
    }
}

pub(super) async fn run(seed: u64, also: AdvanceAlso) -> Counts {
    start_clock();
    let plan = plan(seed);
    let mut world = start(&plan, seed, ACCOUNTS).await;
    if also.packs {
        world.advance_also(also);
    }
    let context = Rc::new(ClientContext::new(&world, plan.workload, OPENING));
    context.update_accesses(&world);
    let machine = machine(context.clone(), world.entropy.split());

    let checked = async {
        let heights = Heights::watch(&world);
        set_up(&mut world, if seed.is_multiple_of(2) { &OPENED } else { &OPENED[..2] }).await;

        let diary = Rc::<RefCell<Diary>>::default();
        let mut till = || Till { bank: client(&mut world), dice: Dice(world.entropy.split()), diary: diary.clone() };
        let mut tasks: Vec<_> = (0..TILLS).map(|_| spawn_local(till().run(context.clone()))).collect();
        tasks.push(spawn_local(administer(client(&mut world), Dice(world.entropy.split()), context.clone())));

        let is_repaired = survive_faults(&mut world, &plan, &context, tasks).await;
        if is_repaired {
            skip_time(DAY_MS);
            await_sweeps(&world).await;
        }
        audit::check(&world.record.borrow().chain, &heights, is_repaired)
    };
    let counts = machine.run(Box::pin(checked)).await;
    assert!(also.packs || counts.get("advances to pack accounts") == 0, "P8: a site lends to a pack account");
    counts
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow; tests/all.sh runs all tests")]
fn pack_accounts_take_every_kind_of_order() {
    let seeds = Seeds::choose(100).divided_by(5);
    let mut counts = Counts::default();
    let run = |seed| simulate(run(seed, AdvanceAlso::default()));
    crate::campaign("pack_accounts_take", seeds, run, |run| counts.merge(&run));
    for what in COUNTED {
        println!("{what}: {} in {} runs", counts.get(what), seeds.count());
        assert!(!seeds.is_default() || counts.get(what) > 0, "no {what}");
    }
}
