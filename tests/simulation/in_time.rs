//! A running site answers a till within three seconds, and at once when it knows that waiting is useless. It takes longer
//! only for a pay-out, another site's refund, or a customer whom it would otherwise decline (A10).
//!
//! Each seed gives one site a connection in some condition, and sends the real HTTP server a sample of every route.
//!
//! - `routes`: the samples, and the routes that are exempt.
//! - `counter`: the bank, its till and its customers.
//! - `conditions`: the states of the site's connection.
//! - `pipes`: client connections between sites, which share that state.
//! - `round_trips`: the duration of the requests that wait for other sites most often.

mod conditions;
mod counter;
mod pipes;
mod round_trips;
mod routes;

use std::cell::Cell;
use std::collections::BTreeSet;
use std::time::Duration;

use futures_util::future::{join, join_all};
use futures_util::stream::{self, StreamExt as _};
use serde_json::json;
use tokio::time::sleep;

use crate::network::Set;
use crate::seeds::Seeds;
use crate::sites::node;
use crate::world::simulate;
use conditions::{Condition, SILENCE};
use counter::{Counter, Reply, SiteKind, Visit};
use routes::{EXEMPT, Needs, SAMPLES};

const AT_ONCE: Duration = Duration::from_millis(100);
const USUAL: Duration = Duration::from_secs(3);
const LONGEST: Duration = Duration::from_secs(8);

/// Returns the time within which a visit must be answered.
fn time_limit(condition: Condition, visit: &Visit) -> Duration {
    match (condition, visit.needs()) {
        (Condition::Dead, _) | (Condition::FarBehind, Needs::Funds) => AT_ONCE,
        (_, Needs::Decision) => LONGEST,
        (Condition::Busy | Condition::FarBehind, _) => USUAL,
        // Until the site notices the outage, it cannot tell it from a delay.
        (Condition::Silent | Condition::OtherSilent, Needs::Funds) => SILENCE + AT_ONCE,
        (_, Needs::AllFunds | Needs::OtherSale) | (Condition::Slow | Condition::Narrow, Needs::Funds) => LONGEST,
        _ => USUAL,
    }
}

/// Returns the promise that a reply breaks, if there is one.
fn broken_promise(condition: Condition, visit: &Visit, reply: &Reply) -> Option<&'static str> {
    let is_served = reply.status < 300 && reply.body["outcome"] != "unknown";
    let is_declined = matches!(reply.status, 402 | 404 | 409 | 422) && reply.body["reason"]["code"] != "too_late";
    let is_put_off = visit.needs() == Needs::Decision && reply.body["next_step"] == "repeat";
    let is_whole = reply.body["rest"].as_u64().unwrap_or(0) == 0;
    let must_serve = match visit.needs() {
        Needs::Nothing => true,
        Needs::Impossible => false,
        _ => condition.is_working(),
    };

    if reply.took > time_limit(condition, visit) {
        Some("is answered too late")
    } else if !is_served && !is_declined && !is_put_off {
        Some("gets an error instead of an answer")
    } else if must_serve && !(is_served && is_whole) {
        Some("is declined")
    } else if visit.needs() == Needs::Impossible && is_served {
        Some("is served")
    } else {
        None
    }
}

/// Makes all visits, and returns a line for each broken promise.
async fn serve(counter: &Counter, condition: Condition, visits: &[Visit]) -> Vec<String> {
    let make = async |visit: &Visit| {
        sleep(Duration::from_millis(counter.below(condition.pause_ms_max()))).await;
        let reply = counter.send(counter.site, &visit.path, visit.body.as_ref()).await;
        broken_promise(condition, visit, &reply).map(|promise| format!("{visit} {promise}: {reply}"))
    };

    let tills = if condition.is_passing() { visits.len() } else { 2 };
    let results: Vec<_> = stream::iter(visits).map(make).buffer_unordered(tills).collect().await;
    results.into_iter().flatten().collect()
}

/// Sells to one customer again and again. Each balance must show these sales, from a chain that never gets shorter.
async fn watch_a_balance(counter: &Counter, card: &str, is_done: &Cell<bool>) {
    let mut greatest_height = 0;
    for left in (0..counter::CARD_VALUE).rev().take_while(|_| !is_done.get()) {
        counter.sell(counter.site, card, 1).await;

        // A fresh read can return a height that this site has not reached yet.
        let is_fresh = counter.below(4) == 0;
        let query = if is_fresh { "?read=fresh&within_ms=3000" } else { "" };
        let reply = counter.send(counter.site, &format!("/v1/accounts/{card}{query}"), None).await;
        let height = reply.body["height"].as_u64().unwrap_or(0);

        if !is_fresh {
            let gaps = &reply.body["incomplete"];
            let mut not_heard = gaps["not_heard"].as_array().into_iter().flatten();
            assert_eq!(reply.body["spendable"], left, "{reply}");
            assert!(height >= greatest_height || gaps.is_object(), "{reply} follows the height {greatest_height}");
            assert!(not_heard.all(|site| site != counter.site.as_str()), "{reply} misses the till's own site");
        }

        greatest_height = greatest_height.max(height);
        sleep(Duration::from_secs(2)).await;
    }
}

async fn run(seed: u64) {
    let situations = [SiteKind::Shop, SiteKind::Voter].map(|kind| Condition::ALL.map(|condition| (kind, condition)));
    let situations = situations.as_flattened();
    let (kind, condition) = situations[usize::try_from(seed % situations.len() as u64).unwrap()];
    let counter = Counter::start(kind, seed).await;

    let checked = async {
        counter.let_cards_expire().await;
        let regular = counter.sell_card(counter.site).await;
        let customers =
            SAMPLES.iter().flat_map(|sample| sample.homes(&counter).into_iter().map(move |home| (sample, home)));
        let mut visits = join_all(customers.map(|(sample, home)| counter.prepare(sample, home))).await;
        visits.sort_by_cached_key(|_| counter.below(u64::MAX));
        counter.settle().await;

        condition.begin(&counter).await;
        let is_done = Cell::new(false);
        let serving = async {
            let broken = serve(&counter, condition, &visits).await;
            is_done.set(true);
            broken
        };
        let background = join(condition.go_on(&counter, &is_done), watch_a_balance(&counter, &regular, &is_done));
        let (broken, _) = join(serving, background).await;

        assert!(broken.is_empty(), "A10: at a {kind:?} that is {condition:?}:\n{}", broken.join("\n"));
        if condition == Condition::Busy {
            counter.settle().await;
            assert!(!counter.has_lent(), "A10: a busy {kind:?} has lent money, as if it were far behind");
        }
        counter.world().assert_no_violation();
    };
    pipes::machine(counter.world(), counter.site).run(Box::pin(checked)).await;
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow; tests/all.sh runs all tests")]
fn a10_a_till_gets_its_answer_in_time() {
    let seeds = Seeds::choose(140).divided_by(10);
    crate::campaign("its_answer_in_time", seeds, |seed| simulate(run(seed)), drop);
}

#[test]
fn a10_a_sudden_delay_on_a_good_connection_declines_no_visitor() {
    for kind in [SiteKind::Shop, SiteKind::Voter] {
        simulate(async {
            let counter = Counter::start(kind, 0).await;
            let checked = async {
                let visitor = counter.sell_card(counter.other).await;
                counter.settle().await;

                Condition::Silent.begin(&counter).await;
                let recover = async {
                    sleep(USUAL + Duration::from_millis(300)).await;
                    counter.world().set(Set::Clogged([].into())).await;
                };
                // The price is above the limit of an advance.
                join(counter.sell(counter.site, &visitor, 35), recover).await;
            };
            pipes::machine(counter.world(), counter.site).run(Box::pin(checked)).await;
        });
    }
}

#[test]
fn a_shop_does_not_blame_a_voter_that_it_has_not_asked() {
    simulate(async {
        let mut counter = Counter::start(SiteKind::Shop, 0).await;
        for voter in ["B", "C"] {
            counter.bank.0.kill(node(voter)).await;
        }
        sleep(2 * SILENCE).await;

        let read = counter.send(counter.site, "/v1/accounts/A", None);
        let reply = pipes::machine(counter.world(), counter.site).run(Box::pin(read)).await;
        let gaps = &reply.body["incomplete"];
        let message = gaps["message"].as_str().unwrap();
        assert!(message.contains("has not asked A,") && !message.contains("respond"), "{reply}");
        assert!(gaps["not_heard"].as_array().unwrap().contains(&json!("A")), "{reply}");
    });
}

#[test]
fn a10_a_starting_shop_answers_reads_at_once_and_orders_when_it_is_ready() {
    simulate(async {
        let mut counter = Counter::start(SiteKind::Shop, 0).await;
        let site = counter.site;
        let sell_offline = async {
            let cards = join(counter.sell_card(site), counter.sell_card(counter.other)).await;
            counter.settle().await;
            Condition::Dead.begin(&counter).await;
            join(counter.sell(site, &cards.0, 15), counter.sell(site, &cards.1, 15)).await;
            cards
        };
        let (card, visitor) = pipes::machine(counter.world(), site).run(Box::pin(sell_offline)).await;

        counter.bank.0.kill(site).await;
        counter.bank.0.revive(site).await;

        let checked = async {
            let read =
                async |account: &str| counter.send(site, &format!("/v1/accounts/{account}?within_ms=500"), None).await;
            for known in [read(&card).await, read(&visitor).await] {
                assert_eq!(known.body["available"], counter::CARD_VALUE - 15, "{known}");
                assert!(known.body["incomplete"].is_object(), "{known}");
            }
            assert_eq!(read("float/debts").await.body["owed"], 15);

            assert_eq!(read("card-0").await.body["error"]["code"], "unknown_account");
            // Another site may have sold this card during the night.
            assert_eq!(read("card-0@east").await.body["error"]["code"], "not_ready");

            let frozen =
                counter.send(site, &format!("/v1/accounts/{card}/state"), Some(&json!({"state": "frozen"}))).await;
            assert_eq!(frozen.body["outcome"], "approved", "{frozen}");
        };
        pipes::machine(counter.world(), site).run(Box::pin(checked)).await;
    });
}

#[test]
fn the_successor_of_a_card_whose_funds_are_unreachable_has_an_incomplete_balance() {
    simulate(async {
        let counter = Counter::start(SiteKind::Shop, 0).await;
        let checked = async {
            let lost = counter.sell_card(counter.other).await;
            let successor = json!({"to": counter.sell_card(counter.site).await});
            counter.settle().await;
            Condition::Dead.begin(&counter).await;

            let reply = counter.send(counter.site, &format!("/v1/accounts/{lost}/replace"), Some(&successor)).await;
            assert!(
                reply.body["balance"] == counter::CARD_VALUE && reply.body["balance_incomplete"] == true,
                "{reply}"
            );
        };
        pipes::machine(counter.world(), counter.site).run(Box::pin(checked)).await;
    });
}

#[test]
fn a10_every_route_is_either_bounded_or_exempt() {
    let document = simulate(async {
        let counter = Counter::start(SiteKind::Voter, 0).await;
        counter.send(counter.site, "/openapi.json", None).await.body
    });

    let mut served = routes::of_console();
    for (path, operations) in document["paths"].as_object().unwrap() {
        let methods = operations.as_object().unwrap().keys();
        served.extend(methods.map(|method| format!("{} {path}", method.to_uppercase())));
    }

    let bounded: BTreeSet<_> = SAMPLES.iter().map(routes::Sample::route).collect();
    let exempt: BTreeSet<_> = EXEMPT.iter().flat_map(|(_reason, routes)| *routes).map(ToString::to_string).collect();
    let classified_once = &bounded ^ &exempt;
    assert_eq!(&served ^ &classified_once, [].into(), "routes.rs must have a sample or a reason for each route");
}
