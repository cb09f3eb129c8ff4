//! Counts the round trips of a till's refund of another site's sale (C7), and of its replacement of a lost card (C1).
//! Only the network takes virtual time.

use std::time::Duration;

use paxos_banking::types::NodeId;
use serde_json::json;
use tokio::time::sleep;

use super::counter::{CARD_VALUE, Counter, Reply, SiteKind};
use super::pipes;
use crate::campaign::scripted;
use crate::lines::{Line, Lines};
use crate::network::Set;
use crate::world::simulate;

const ROUND_TRIP: Duration = Duration::from_millis(100);

/// The time in which all logs are settled by their age.
const SETTLED_WITHIN: Duration = Duration::from_secs(6);

const PRICE: u64 = 5;

/// Runs a test in which the sites are a round trip apart. The voters of a retail chain are in one place.
fn at_distance(kind: SiteKind, test: impl AsyncFnOnce(&Counter)) {
    simulate(async {
        let counter = Counter::start(kind, 0).await;
        let is_far = |site: NodeId| matches!(kind, SiteKind::Voter) || [counter.site, counter.other].contains(&site);
        let line = Line { delay: ROUND_TRIP / 2, lost_percent: 0, bytes_per_second: 1_000_000_000 };

        let nodes = counter.world().nodes();
        let ways = nodes.iter().flat_map(|from| nodes.iter().map(move |to| (*from, *to)));
        let lines = ways.filter(|(from, to)| from != to && (is_far(*from) || is_far(*to))).map(|way| (way, line));
        counter.world().set(Set::Lines(Lines::new(lines.collect()))).await;

        let checked = async {
            share_takings(&counter).await;

            // A search opens the server's connections.
            counter.send(counter.site, "/v1/transfers?reference=none", None).await;
            sleep(SETTLED_WITHIN).await;

            test(&counter).await;
            counter.world().assert_no_violation();
        };
        pipes::machine(counter.world(), counter.site).run(Box::pin(checked)).await;
    });
}

/// Lets the till's site refund the other site's sales without fetching money.
async fn share_takings(counter: &Counter) {
    let load = json!({"from": "cash", "to": "sales", "to_at": counter.site, "amount": 100, "reference": "share"});
    let reply = counter.send(counter.other, "/v1/transfers?wait=settled", Some(&load)).await;
    assert_eq!(reply.body["outcome"], "approved", "{reply}");
}

async fn new_card(counter: &Counter, home: NodeId) -> String {
    let card = counter.sell_card(home).await;
    sleep(SETTLED_WITHIN).await;
    card
}

async fn void(counter: &Counter, site: NodeId, sale: &str) -> Reply {
    counter.send(site, "/v1/refunds", Some(&json!({"of": sale, "reference": format!("void {sale}")}))).await
}

/// Voids a sale of the other site at this age.
async fn refund(counter: &Counter, age: Duration) -> Reply {
    let card = new_card(counter, counter.other).await;
    let sale = counter.sell(counter.other, &card, PRICE).await;
    sleep(age).await;

    let reply = void(counter, counter.site, &sale).await;
    assert_eq!(reply.body["amount"], PRICE, "{reply}");
    reply
}

async fn replace(counter: &Counter, home: NodeId) -> Reply {
    let lost = new_card(counter, home).await;
    let successor = json!({"to": new_card(counter, counter.site).await});
    counter.send(counter.site, &format!("/v1/accounts/{lost}/replace"), Some(&successor)).await
}

/// Checks the round trips of the refunds of a settled and an unsettled sale, and of the replacements of a card whose
/// money is here and at the other site.
fn assert_round_trips(kind: SiteKind, expected: [f64; 4]) {
    at_distance(kind, async |counter| {
        let replies = [
            refund(counter, SETTLED_WITHIN).await,
            refund(counter, Duration::ZERO).await,
            replace(counter, counter.site).await,
            replace(counter, counter.other).await,
        ];
        for reply in &replies {
            assert!(reply.status == 200 && reply.body["not_heard"].is_null(), "{reply}");
        }
        for reply in &replies[2..] {
            assert_eq!(reply.body["balance"], 2 * CARD_VALUE, "{reply}");
        }

        let round_trips = replies.map(|reply| reply.took.div_duration_f64(ROUND_TRIP));
        println!("{kind:?}: {round_trips:.2?} round trips");
        assert!(round_trips.iter().zip(expected).all(|(took, most)| *took < most + 0.75), "{round_trips:.2?}");
    });
}

#[test]
fn a_shop_repeats_no_round_trip_of_a_refund_or_a_replacement() {
    scripted("a_shop_repeats_no_round_trip", || assert_round_trips(SiteKind::Shop, [5.0, 7.0, 5.0, 5.0]));
}

#[test]
fn a_voter_repeats_no_round_trip_of_a_refund_or_a_replacement() {
    scripted("a_voter_repeats_no_round_trip", || assert_round_trips(SiteKind::Voter, [4.0, 6.0, 3.0, 4.0]));
}

#[test]
fn q3_a_retry_at_another_site_finds_the_unsettled_void_of_an_unsettled_sale() {
    scripted("finds_the_unsettled_void", || {
        at_distance(SiteKind::Shop, async |counter| {
            let card = new_card(counter, counter.other).await;
            let sale = counter.sell(counter.other, &card, PRICE).await;

            let first = void(counter, counter.other, &sale).await;
            let retry = void(counter, counter.site, &sale).await;
            assert!(retry.body["outcome"] == "approved" && retry.body["id"] == first.body["id"], "{first}\n{retry}");
        });
    });
}
