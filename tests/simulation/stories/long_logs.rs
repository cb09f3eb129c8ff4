//! A site returns from an outage with a log that fills many blocks and several pages of a report (R4, A7).

use std::rc::Rc;
use std::time::Duration;

use futures_util::future::{join, join_all};
use paxos_banking::client::{Client, Order, ReportQuery};
use paxos_banking::ledger::HomeLimits;
use paxos_banking::ledger::entry::OPERATION_BYTES_MAX;
use paxos_banking::node::Timing;
use paxos_banking::types::{AccountId, Amount};
use tokio::time::{Instant, sleep};

use super::{ACCOUNTS, OPENING, WITHIN, client, is_approved, machine, plan, settle_all, sites, start};
use crate::advances::start_clock;
use crate::clients::ClientContext;
use crate::lines::{Line, Lines};
use crate::network::Set;
use crate::seeds::Seeds;
use crate::world::{World, simulate};

const ENTRIES: u64 = 11_000;
const BLOCK_ENTRIES: usize = 900;

fn account(name: &str) -> AccountId {
    name.parse().unwrap()
}

async fn check_report(bank: &Client) {
    let mut query = ReportQuery::new(0..u64::MAX);
    query.unsettled = true;
    query.moved = true;
    let report = bank.report(&query, WITHIN).await.unwrap().told;
    let sums = report.lines.iter().find(|line| line.name == "shop@A").unwrap().sums;
    assert_eq!([sums.credits, sums.debits], [i128::from(ENTRIES / 2); 2], "at height {}", report.height);
}

async fn check_statement(bank: &Client) {
    let mut statement = bank.site_statement(account("shop@A"), 1..u64::MAX, WITHIN).await.unwrap();
    for number in 0..ENTRIES {
        let entry = statement.next().await.unwrap().unwrap();
        assert_eq!(entry.balance.units(), OPENING + number % 2, "entry {number} from the end");
    }
    assert!(statement.next().await.unwrap().is_none());
}

/// Returns links that keep the order of messages, like TCP. If an ACCEPT overtook the COMMIT before it, its receiver
/// would have to fetch that block, and the home would wait for its vote.
fn ordered_lines() -> Lines {
    let line = Line { delay: Duration::from_millis(3), lost_percent: 0, bytes_per_second: 100_000_000 };
    Lines::new(sites().into_iter().flat_map(|from| sites().map(|to| ((from, to), line))).collect())
}

async fn return_from_outage(world: &mut World) {
    let [home, others @ ..] = sites();
    world.set(Set::Lines(ordered_lines())).await;
    settle_all(world).await;
    world.set(Set::Cut(others.into_iter().flat_map(|other| [(home, other), (other, home)]).collect())).await;

    let bank = client(world);
    let there_and_back = [["bought@A", "shop@A"], ["shop@A", "bought@A"]].repeat(500);
    for _ in 0..ENTRIES / 1_000 {
        let legs = there_and_back.iter().map(|[from, to]| Order::pay(account(from), account(to), Amount::new(1)));
        let receipts = bank.send(&Order::batch(legs)).await.unwrap();
        assert!(receipts.iter().all(|receipt| receipt.as_ref().is_ok_and(is_approved)));
    }
    check_report(&bank).await;

    let readers: Vec<_> = (0..4).map(|_| [client(world), client(world)]).collect();
    let until_settled = async |entries: u64| {
        while world.record.borrow().chain.tip().watermark(home).0 < entries {
            sleep(Duration::from_millis(1)).await;
        }
        Instant::now()
    };
    let reads = join_all((0..).zip(&readers).map(async |(number, [one, other])| {
        until_settled(1 + number * ENTRIES / 4).await;
        join(check_report(one), check_statement(other)).await;
    }));

    world.set(Set::Cut([].into())).await;
    let ((first, last), _) = join(join(until_settled(1), until_settled(ENTRIES)), reads).await;
    assert!(last - first < Duration::from_secs(1), "the site has paused between blocks: {:?}", last - first);
    world.assert_no_violation();
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow; tests/all.sh runs all tests")]
fn a_long_log_settles_without_a_pause_while_reads_count_each_entry_once() {
    let seeds = Seeds::choose(1).at_most(4);
    let run = async |seed: u64| {
        start_clock();
        let mut plan = plan(0);
        plan.limits = HomeLimits { block_bytes_max: BLOCK_ENTRIES * OPERATION_BYTES_MAX, ..HomeLimits::default() };
        plan.timing = Timing::default();
        let mut world = start(&plan, seed, ACCOUNTS).await;
        let context = Rc::new(ClientContext::new(&world, plan.workload, OPENING));
        context.update_accesses(&world);
        machine(context, world.entropy.split()).run(Box::pin(return_from_outage(&mut world))).await;
    };
    crate::campaign("a_long_log_settles", seeds, |seed| simulate(run(seed)), drop);
}
