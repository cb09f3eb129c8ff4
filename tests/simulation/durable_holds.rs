//! The search for a hold reports only what is durable (R3), and waits for no other caller's write.

use std::assert_matches;
use std::time::Duration;

use paxos_banking::ledger::{Answer, Details, LEVEL_NEWEST};
use paxos_banking::types::{AccountId, Amount, TransferId};
use paxos_banking::wire::client::{CallBody, ReplyBody};
use tokio::task::spawn_local;
use tokio::time::{Instant, sleep};

use crate::advances::{now_ms, start_clock};
use crate::disk::DiskHealth;
use crate::orders::{order, submit};
use crate::seeds::Seeds;
use crate::sites::{PATIENCE, Shops, node};
use crate::world::{Access, simulate};

const SLOW_DISK: DiskHealth = DiskHealth { delay_max: Duration::from_millis(60), ..DiskHealth::GOOD };

async fn hold(home: Access, id: TransferId) -> Option<Vec<Answer>> {
    let [from, to] = ["A", "B"].map(|name| AccountId::of_node(node(name)));
    let mut details = Details::default();
    details.until_ms = Some(now_ms() + 3_600_000);
    submit(&home, vec![order(id, from, to, Amount::new(1), details)]).await
}

/// Makes the search that precedes a charge.
async fn is_found(home: &Access, id: TransferId) -> bool {
    match home.service.answer(CallBody::TraceHold { id, in_chain: false, state: false }).await {
        Ok(ReplyBody::Traces { traces, .. }) => !traces.is_empty(),
        other => panic!("{other:?}"),
    }
}

async fn run(seed: u64) {
    start_clock();
    let site = node("A");
    let mut bank = Shops::start(seed, LEVEL_NEWEST).await;
    for site in bank.0.nodes() {
        bank.0.set_clock(site, now_ms);
    }
    let access = |bank: &Shops| bank.0.accesses()[&site][0].clone();

    for _ in 0..4 {
        let home = access(&bank);
        bank.0.disks[&site].set_health(SLOW_DISK);
        let approved = bank.new_id();
        let answers = hold(home.clone(), approved).await;
        assert_matches!(answers.as_deref(), Some([Answer::Approved(_)]), "{answers:?}");

        let in_flight = bank.new_id();
        spawn_local(hold(home.clone(), in_flight));
        sleep(Duration::from_millis(1 + bank.0.entropy.below(20))).await;

        let began = Instant::now();
        assert!(is_found(&home, approved).await);
        assert_eq!(began.elapsed(), Duration::ZERO, "the search has waited for the write of another hold");

        let was_reported = is_found(&home, in_flight).await;
        bank.0.kill(site).await;
        bank.0.disks[&site].set_health(DiskHealth::GOOD);
        bank.0.revive(site).await;
        bank.0.wait_until_ready(PATIENCE).await;
        if was_reported && !is_found(&access(&bank), in_flight).await {
            bank.0.fail(&format!("R3: a crash has lost the hold {in_flight}, which a search had reported"));
        }
    }
    bank.0.assert_no_violation();
}

#[test]
fn r3_a_search_reports_only_durable_holds() {
    let seeds = Seeds::choose(40).divided_by(10).at_least(2);
    crate::campaign("only_durable_holds", seeds, |seed| simulate(run(seed)), drop);
}
