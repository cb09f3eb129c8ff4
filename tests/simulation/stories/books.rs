//! A report that claims to be complete has every sale that the final books have for its period (V11).
//!
//! Sites sell, go offline and restart, while one clock at a time is fast or slow, and is then corrected. A sale that was
//! made after a report is excused only if the period was still running, or if a clock has been set back since.

use std::cell::Cell;
use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;
use std::time::Duration;

use paxos_banking::client::{Client, ReportQuery};
use paxos_banking::ledger::{Answer, Details, LEVEL_NEWEST};
use paxos_banking::node::simulated::report;
use paxos_banking::types::{AccountId, Amount, Height, NodeId, TransferId};
use tokio::time::{sleep, timeout};

use super::draw::Dice;
use super::{WITHIN, client, machine, plan, settle_all, sites};
use crate::advances::{now_ms, start_clock};
use crate::clients::ClientContext;
use crate::network::Set;
use crate::orders::order;
use crate::seeds::Seeds;
use crate::sites::{PATIENCE, Shops};
use crate::summary::Counts;
use crate::world::{Setup, World, simulate};

const STEPS: usize = 60;

/// How far a wrong clock is ahead. A site whose clock is a minute slow would reject the ids of its tills.
const LEADS_MS: [i64; 5] = [20_000, 45_000, 600_000, -20_000, -45_000];

/// The time in which a connected site learns of a change of a clock or a link.
const NEWS_WITHIN: Duration = Duration::from_secs(4);

const COMPLETE: &str = "complete reports while a site is offline";
const INCOMPLETE: &str = "incomplete reports";

thread_local! {
    /// The position of the site whose clock is wrong, and its lead.
    static WRONG_CLOCK: Cell<Option<(usize, i64)>> = const { Cell::new(None) };
}

fn clock_of<const SITE: usize>() -> u64 {
    match WRONG_CLOCK.get() {
        Some((site, lead_ms)) if site == SITE => now_ms().saturating_add_signed(lead_ms),
        _ => now_ms(),
    }
}

/// A report that has claimed to be complete.
#[derive(Debug)]
struct Claim {
    end_ms: u64,
    /// The number of sales in the report.
    reported: i128,
    /// The number of sales that had been made when the claim stopped to hold. `None` while it holds for all sales.
    made: Option<usize>,
}

struct Run {
    bank: Shops,
    context: Rc<ClientContext>,
    client: Client,
    dice: Dice,
    offline: Option<NodeId>,
    sales: Vec<TransferId>,
    claims: Vec<Claim>,
    counts: Counts,
}

impl Run {
    async fn step(&mut self) {
        let site = self.dice.pick(&sites());
        match self.dice.below(12) {
            0 | 1 => self.change_clock().await,
            2 => self.set_offline(self.offline.is_none().then_some(site)).await,
            3 => self.restart(site).await,
            4 => drop(self.client.settle(Some(site), Duration::from_secs(2)).await),
            5 | 6 => self.sell(self.offline.unwrap_or(site)).await,
            7 => self.sell(site).await,
            _ => self.read_report().await,
        }
        sleep(Duration::from_millis(self.dice.below(3_000))).await;
    }

    /// Corrects the wrong clock, or makes one wrong. Nobody can know of a clock that falls behind at an offline site.
    async fn change_clock(&mut self) {
        let site = self.dice.pick(&[0, 1, 2]);
        let lead_ms = self.dice.pick(&LEADS_MS);
        let is_allowed = WRONG_CLOCK.get().is_none() && (lead_ms > 0 || self.offline.is_none());
        if is_allowed && lead_ms < 0 {
            for claim in &mut self.claims {
                claim.made.get_or_insert(self.sales.len());
            }
        }

        WRONG_CLOCK.set(is_allowed.then_some((site, lead_ms)));
        sleep(NEWS_WITHIN).await;
    }

    async fn set_offline(&mut self, offline: Option<NodeId>) {
        let ways = offline.into_iter().flat_map(|site| sites().map(|other| [(site, other), (other, site)]));
        let cut: BTreeSet<_> = ways.flatten().filter(|(from, to)| from != to).collect();
        self.bank.0.set(Set::Cut(cut)).await;
        self.offline = offline;
        if offline.is_none() {
            sleep(NEWS_WITHIN).await;
        }
    }

    /// Switches a site off while the others sell, so that it learns of those sales late.
    async fn restart(&mut self, site: NodeId) {
        self.bank.0.kill(site).await;
        for other in sites().into_iter().filter(|other| *other != site) {
            self.sell(other).await;
        }
        sleep(Duration::from_secs(self.dice.below(30))).await;

        self.bank.0.revive(site).await;
        self.context.update_accesses(&self.bank.0);
        sleep(2 * NEWS_WITHIN).await;
    }

    async fn sell(&mut self, site: NodeId) {
        let id = TransferId::from_parts(now_ms(), self.bank.new_id().into());
        let shop = AccountId::new("shop", site).unwrap();
        let order = order(id, AccountId::of_node(site), shop, Amount::new(1), Details::default());

        let world = &self.bank.0;
        let number = world.record.borrow_mut().asked_directly(order.request);
        let answer = timeout(PATIENCE, world.node(site).unwrap().pay(order)).await.unwrap().unwrap();
        self.sales.extend(matches!(answer, Answer::Approved(_)).then_some(id));
        world.record.borrow_mut().answered(number, answer);
    }

    async fn read_report(&mut self) {
        let end_ms = now_ms() + 10_000 - self.dice.pick(&[0, 10_000, 30_000]) - self.dice.below(20_000);
        let is_running = end_ms > now_ms();
        let mut query = ReportQuery::new(1..end_ms);
        query.contains = Some("shop".into());

        let Ok(report) = report(&self.client, &query, WITHIN).await else { return };
        if report.gaps.is_some() {
            return self.counts.add(INCOMPLETE);
        }
        self.counts.add_many(COMPLETE, self.offline.is_some().into());
        let reported = report.lines.iter().map(|line| line.sums.credits).sum();
        self.claims.push(Claim { end_ms, reported, made: is_running.then_some(self.sales.len()) });
    }

    fn check_claims(&self) {
        let mut dates_ms = BTreeMap::new();
        {
            let chain = &self.bank.0.record.borrow().chain;
            let blocks = (1..=chain.height().0).filter_map(|height| chain.block(Height(height)));
            for (entry, time_ms, _) in blocks.flat_map(|block| block.entries()) {
                dates_ms.insert(entry.operation.id, time_ms.unwrap());
            }
        }

        for claim in &self.claims {
            let made = claim.made.unwrap_or(self.sales.len());
            let in_books = self.sales[..made].iter().filter(|id| dates_ms[id] < claim.end_ms).count();
            if claim.reported != i128::try_from(in_books).unwrap() {
                self.bank.0.fail(&format!("V11: the final books have {in_books} sales for {claim:?}"));
            }
        }
    }
}

async fn start(seed: u64) -> Shops {
    let mut world = World::start_for_clients(Setup { more_accounts: &["shop"], ..Shops::setup(seed) }).await;
    world.keeps_settled_times = true;
    let clocks: [fn() -> u64; 3] = [clock_of::<0>, clock_of::<1>, clock_of::<2>];
    for (site, clock) in sites().into_iter().zip(clocks) {
        world.set_clock(site, clock);
        world.kill(site).await;
        world.revive(site).await;
    }
    Shops::raised(world, LEVEL_NEWEST).await
}

async fn run(seed: u64) -> Counts {
    start_clock();
    WRONG_CLOCK.set(None);
    let mut bank = start(seed).await;
    let context = Rc::new(ClientContext::new(&bank.0, plan(seed).workload, Shops::setup(seed).opening));
    context.update_accesses(&bank.0);

    let machine = machine(context.clone(), bank.0.entropy.split());
    let checked = async {
        let client = client(&mut bank.0);
        let dice = Dice(bank.0.entropy.split());
        let counts = Counts::default();
        let mut run = Run { bank, context, client, dice, offline: None, sales: vec![], claims: vec![], counts };
        for _ in 0..STEPS {
            run.step().await;
        }

        run.set_offline(None).await;
        run.bank.0.wait_until_ready(PATIENCE).await;
        settle_all(&run.bank.0).await;
        run.check_claims();
        run.counts
    };
    machine.run(Box::pin(checked)).await
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow; tests/all.sh runs all tests")]
fn v11_complete_reports_agree_with_the_final_books_although_clocks_are_wrong() {
    let seeds = Seeds::choose(250).divided_by(5);
    let mut counts = Counts::default();
    crate::campaign("complete_reports", seeds, |seed| simulate(run(seed)), |run| counts.merge(&run));
    for what in [COMPLETE, INCOMPLETE] {
        println!("{what}: {} in {} runs", counts.get(what), seeds.count());
        assert!(!seeds.is_default() || counts.get(what) > 0, "no {what}");
    }
}
