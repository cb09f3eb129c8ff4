//! Shops that sell over a connection with a long round trip, beside shops with fast connections (D10, D11).

use std::assert_matches;
use std::collections::BTreeMap;
use std::time::Duration;

use futures_util::future::{join, join_all, join3};
use paxos_banking::entropy::Entropy;
use paxos_banking::ledger::{Answer, Request, Wait};
use paxos_banking::types::{AccountId, Amount, NodeId};
use tokio::time::{Instant, sleep};

use crate::limited::{card, limited_chain, sells};
use crate::lines::{Line, Lines};
use crate::seeds::Seeds;
use crate::shops::pay;
use crate::sites::{Shops, node};
use crate::world::simulate;

const ROUND_TRIP: Duration = Duration::from_millis(1_500);

/// Time within which a first visit is approved between shops with fast connections.
const AT_ONCE: Duration = Duration::from_millis(300);

/// Makes the connections between these shops and the voters slow.
///
/// All connections keep the order of their messages, as TCP does. A node whose next ACCEPT or PREPARE overtook a COMMIT
/// would have to fetch that block, which can take longer than [`AT_ONCE`].
async fn slow_down(bank: &mut Shops, shops: &[NodeId]) {
    let slow = Line { delay: ROUND_TRIP / 2, lost_percent: 0, bytes_per_second: 250_000 };
    let fast = Line { delay: Duration::from_millis(3), lost_percent: 0, bytes_per_second: 100_000_000 };

    let mut lines = BTreeMap::new();
    for site in bank.0.nodes() {
        let line = if shops.contains(&site) { slow } else { fast };
        for voter in ["A", "B", "C"].map(node).into_iter().filter(|voter| *voter != site) {
            lines.extend([((site, voter), line), ((voter, site), line)]);
        }
    }
    bank.0.set_distant_links(Lines::new(lines)).await;
}

/// Restarts these shops with slow connections, and waits until those are measured.
async fn restart_slow(bank: &mut Shops, shops: &[NodeId]) {
    sleep(Duration::from_secs(1)).await;
    for shop in shops {
        bank.0.kill(*shop).await;
    }
    // The simulation would give messages for the previous process to the new one.
    sleep(Duration::from_secs(3)).await;
    slow_down(bank, shops).await;
    for shop in shops {
        bank.0.revive(*shop).await;
    }
    sleep(Duration::from_secs(15)).await;
}

/// Makes a sale that must be approved, and returns its duration.
async fn sell(bank: &Shops, shop: NodeId, payer: AccountId) -> Duration {
    let began = Instant::now();
    assert!(sells(bank, shop, payer, 1).await, "{shop} has refused {payer}");
    began.elapsed()
}

/// Opens a card with 10 whose home is a shop.
async fn card_of(bank: &Shops, shop: NodeId, number: u64) -> AccountId {
    let card = AccountId::new(&format!("card-{shop}-{number}"), shop).unwrap();
    bank.settle(card, card, 0).await;
    bank.settle(AccountId::of_node(node("A")), card, 10).await;
    card
}

/// The slow south sells to its own customers and to visitors, and its customers visit the west. Meanwhile, the
/// customers of the east pay in the north for the first time.
async fn first_visits_beside_a_slow_shop(seed: u64) {
    let shops @ [east, north, south, west] = ["east", "north", "south", "west"].map(node);
    let mut bank = limited_chain(&shops, 4, seed).await;
    let of_east = join_all((0..40).map(|number| card_of(&bank, east, number))).await;
    let of_south = join_all((0..4).map(|number| card_of(&bank, south, number))).await;
    if seed.is_multiple_of(2) {
        restart_slow(&mut bank, &[south]).await;
    } else {
        // Both ends notice with the first visit that the connection has become slow.
        slow_down(&mut bank, &[south]).await;
        sell(&bank, south, card(3)).await;
        sleep(Duration::from_secs(15)).await;
    }
    let slow_sales = async {
        let mut random = Entropy::from_seed(!seed);
        for (number, travelling) in (0..).zip(&of_south[1..]) {
            for (shop, payer) in [(south, of_south[0]), (south, card(number)), (west, *travelling)] {
                let took = sell(&bank, shop, payer).await;
                assert!(took < 5 * ROUND_TRIP, "{payer} has waited at {shop} for {took:?}");
                sleep(Duration::from_millis(random.below(4_000))).await;
            }
        }
    };
    let fast_sales = async {
        let mut random = Entropy::from_seed(seed);
        for payer in &of_east {
            sleep(Duration::from_millis(random.below(2_000))).await;
            let took = sell(&bank, north, *payer).await;
            assert!(took < AT_ONCE, "{payer} has waited in the north for {took:?}");
        }
    };
    join(slow_sales, fast_sales).await;
    sleep(Duration::from_secs(8)).await;
    for shop in shops {
        assert_eq!(bank.0.node(shop).unwrap().bank().await.unwrap().log, [], "at {shop}");
    }
    bank.0.assert_no_violation();
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow; tests/all.sh runs all tests")]
fn d10_a_slow_shop_that_sells_delays_no_first_visit_at_another_shop() {
    let seeds = Seeds::choose(24).divided_by(6);
    crate::campaign("a_slow_shop_that_sells", seeds, |seed| simulate(first_visits_beside_a_slow_shop(seed)), drop);
}

#[test]
fn d10_the_sales_of_slow_shops_share_blocks() {
    simulate(async {
        let shops = ["east", "mall", "north", "south"].map(node);
        let mut bank = limited_chain(&shops, 0, 1).await;
        let cards = join_all(shops.map(|shop| card_of(&bank, shop, 0))).await;

        // A restarted shop asks the voter of its last promise, and only one voter can put all sales into one block.
        sleep(Duration::from_secs(3)).await;
        bank.0.node(node("A")).unwrap().collect().await.unwrap();
        restart_slow(&mut bank, &shops).await;

        let before = bank.0.record.borrow().chain.tip().clone();
        for (shop, card) in shops.into_iter().zip(cards) {
            sell(&bank, shop, card).await;
            sleep(Duration::from_millis(400)).await;
        }
        sleep(Duration::from_secs(4)).await;
        let after = bank.0.record.borrow().chain.tip().clone();
        assert_eq!((after.entries() - before.entries(), after.height()), (4, before.height().next()));
        bank.0.assert_no_violation();
    });
}

/// A site refuses a payment every second, for which it needs the log of the slow south. Meanwhile, customers of the west
/// pay for the first time at that site and in the north, and other customers spend what the south has just paid them.
async fn first_visits_beside_refusals(seed: u64) {
    let shops @ [east, north, south, west] = ["east", "north", "south", "west"].map(node);
    let refusing = if seed.is_multiple_of(2) { east } else { node("B") };
    let mut bank = limited_chain(&shops, 0, seed).await;
    let visitors = join_all((0..12).map(|number| card_of(&bank, west, number))).await;
    let topped_up = join_all((0..2).map(|number| card_of(&bank, east, number))).await;
    restart_slow(&mut bank, &[south]).await;

    let refusals = join_all((0..10).map(async |second| {
        sleep(Duration::from_secs(second)).await;
        let began = Instant::now();
        assert_eq!(pay(&bank, refusing, north, 14_000).await, Err([].into()), "all sites are heard");
        assert!((ROUND_TRIP..3 * ROUND_TRIP).contains(&began.elapsed()), "refused after {:?}", began.elapsed());
    }));
    let visits = async {
        let mut random = Entropy::from_seed(seed);
        for (payer, site) in visitors.iter().zip([north, refusing].into_iter().cycle()) {
            sleep(Duration::from_millis(random.below(1_500))).await;
            let took = sell(&bank, site, *payer).await;
            let limit = if site == north { AT_ONCE } else { 2 * AT_ONCE };
            assert!(took < limit, "{payer} has waited at {site} for {took:?}");
        }
    };
    let top_ups = async {
        let mut random = Entropy::from_seed(!seed);
        for to in topped_up {
            sleep(Duration::from_millis(random.below(5_000))).await;
            let from = AccountId::of_node(south);
            let top_up = Request { id: bank.new_id(), from, to, amount: Amount::new(5), wait: Wait::Local };
            assert_matches!(bank.0.node(south).unwrap().transfer(top_up).await, Ok(Answer::Approved(_)));
            assert!(sells(&bank, east, to, 15).await, "R9: {to} was refused on a log from before its top-up");
        }
    };
    join3(refusals, visits, top_ups).await;
    bank.0.assert_no_violation();
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow; tests/all.sh runs all tests")]
fn d11_refusals_hear_a_slow_shop_and_delay_no_first_visit() {
    let seeds = Seeds::choose(24).divided_by(6);
    crate::campaign("refusals_hear_a_slow_shop", seeds, |seed| simulate(first_visits_beside_refusals(seed)), drop);
}
