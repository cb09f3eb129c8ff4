//! Limited sites: a thief loses the bank no more than the limits, and honest shops lose nothing (T1 to T5).

use std::ops::Range;
use std::time::Duration;

use futures_util::future::join_all;
use paxos_banking::actors::message::AdminCommand;
use paxos_banking::ledger::{Answer, Change, Removal, Request, SiteAllowance, SiteLimits, Wait};
use paxos_banking::types::{AccountId, Amount, Height, NodeId};
use tokio::time::{sleep, timeout};

use crate::common::liar::{Liar, moved_by};
use crate::network::{NetworkQuality, Set};
use crate::properties;
use crate::seeds::Seeds;
use crate::shops::{chain_of, join};
use crate::sites::{PATIENCE, Shops, node};
use crate::world::simulate;

pub fn limits(parts: &str, daily: u64, entries: u64) -> SiteLimits {
    SiteLimits { parts: vec![parts.parse().unwrap()], daily: vec![daily.to_string().into()], entries }
}

pub fn card(number: u64) -> AccountId {
    format!("card-{number}@A").parse().unwrap()
}

/// Starts a bank whose shops have the limits of `paxbank invite`, with cards that have 100 each.
pub async fn limited_chain(shops: &[NodeId], cards: u64, seed: u64) -> Shops {
    let mut bank = chain_of(&[], seed).await;
    for shop in shops {
        bank.0.limit(*shop, limits("card-*@*", 15_000, 20_000));
        join(&mut bank, *shop).await;
    }
    join_all((0..cards).map(|number| bank.settle(card(number), card(number), 0))).await;
    let payers = ["B", "C"].map(|name| AccountId::of_node(node(name))).into_iter().cycle();
    join_all((0..cards).zip(payers).map(|(number, payer)| bank.settle(payer, card(number), 100))).await;
    bank
}

/// Returns true if a shop approves a sale.
pub async fn sells(bank: &Shops, shop: NodeId, payer: AccountId, amount: u64) -> bool {
    let (from, to, amount) = (payer.at(shop).unwrap(), AccountId::of_node(shop), Amount::new(amount));
    let sale = bank.0.node(shop).unwrap().transfer(Request { id: bank.new_id(), from, to, amount, wait: Wait::Local });
    matches!(timeout(PATIENCE, sale).await.expect("the sale is decided").unwrap(), Answer::Approved(_))
}

pub async fn sell_to_all(bank: &Shops, shop: NodeId, cards: Range<u64>, amount: u64) {
    let sold = join_all(cards.map(|number| sells(bank, shop, card(number), amount))).await;
    assert!(!sold.contains(&false), "{shop} has refused a sale");
}

/// Returns the allowance of a shop at the voter at which most waits.
async fn allowance(bank: &Shops, shop: NodeId) -> SiteAllowance {
    let voters = ["A", "B", "C"].map(|voter| bank.0.node(node(voter)).unwrap());
    let all = join_all(voters.iter().map(|voter| voter.allowances())).await;
    all.into_iter().map(|all| all.unwrap()[&shop].clone()).max_by_key(|allowance| allowance.waiting).unwrap()
}

pub fn balance(bank: &Shops, account: AccountId) -> u64 {
    bank.0.record.borrow().chain.tip().balance(account).unwrap().units()
}

async fn a_thief_has_the_key(seed: u64) {
    const DAILY: u64 = 80;
    let [a, b, c, north, south] = ["A", "B", "C", "north", "south"].map(node);
    let (mut bank, till) = (limited_chain(&[north, south], 6, seed).await, AccountId::of_node);
    // The north has a part of an account that its limits do not allow any more.
    let forbidden = till(b).at(north).unwrap();
    bank.0.limit(north, limits("*@*", DAILY, 100));
    bank.settle(forbidden, forbidden, 0).await;
    sell_to_all(&bank, north, 0..4, 1).await;
    bank.settle(till(north), till(a), 1).await;
    let entries = 20 + bank.0.entropy.below(200);
    bank.0.limit(north, limits("card-*@*", DAILY, entries));
    bank.0.kill(north).await;
    let before = bank.0.record.borrow().chain.tip().clone();
    let (cluster, store) = (bank.0.genesis.cluster(), properties::incarnation(&bank.0.record.borrow(), north).unwrap());
    let liar = Liar { site: north, cluster, store, entropy: bank.0.entropy.split(), settles: 0 };
    bank.0.set(Set::Thief(liar.into())).await;
    bank.0.set(Set::NetworkQuality(NetworkQuality { doubled_percent: 10, ..NetworkQuality::REORDERING })).await;
    for home in [a, b, c, south].into_iter().cycle().take(80) {
        bank.0.set(Set::Lie).await;
        bank.settle(till(home), till(if home == a { c } else { a }), 1).await;
        sleep(Duration::from_millis(200)).await;
    }
    let after = bank.0.record.borrow().chain.tip().clone();
    let block = |height| bank.0.record.borrow().chain.block(Height(height)).unwrap().clone();
    let moved: u64 = (1..=after.height().0).map(|height| moved_by(north, &block(height))).sum();
    assert!(after.watermark(north) > before.watermark(north), "the thief has settled nothing");
    assert!(moved <= DAILY && after.watermark(north).0 <= entries, "T3: {moved} in {}", after.watermark(north));
    let on_cards = after.balances().iter().filter(|(account, _)| account.name().starts_with("card-"));
    assert!(
        on_cards.map(|(_, amount)| amount.units()).sum::<u64>() >= 600 - DAILY,
        "T3: other sites have paid the thief"
    );
    assert!(balance(&bank, forbidden) <= DAILY && after.balance(till(a).at(north).unwrap()).is_none(), "T3: parts");
    assert_eq!((after.total(), after.members()), (before.total(), before.members()), "T2");
    assert!(bank.0.alive().len() == 4 && bank.0.outdated.is_empty(), "T2: a node has stopped, or restarts");
    assert_eq!(allowance(&bank, south).await.waiting, 0, "T7: the thief is believed about another site");

    // The heir starts with the thief's holds and debts, while he goes on.
    bank.change(a, Change::Remove(Removal::new(north, a, 0.into(), [].into()))).await;
    bank.0.set(Set::Lie).await;
    bank.settle(till(south), till(a), 1).await;
    assert_eq!(bank.0.record.borrow().chain.tip().members().home_of(north), a);
    bank.0.assert_no_violation();
}

#[test]
fn t2_a_site_that_lies_in_every_message_takes_no_more_than_its_limits() {
    let seeds = Seeds::choose(120).divided_by(10).at_least(3);
    crate::campaign("a_site_that_lies", seeds, |seed| simulate(a_thief_has_the_key(seed)), drop);
}

/// A simulated node has no `.sites` file, so after each restart it knows as little as with a new disk.
async fn voters_restart_without_a_section(seed: u64) {
    let (north, voters) = (node("north"), ["A", "B", "C"].map(node));
    let mut bank = limited_chain(&[north], 0, seed).await;
    bank.0.kill(north).await;
    bank.0.record.borrow_mut().limited.clear();

    // With an odd seed, each voter keeps the section until it restarts.
    if seed.is_multiple_of(2) {
        for voter in voters {
            bank.0.node(voter).unwrap().use_site_limits([].into());
        }
    }

    // Keep messages in order, as TCP does, so that no ALLOWANCE overtakes its sender's HELLO.
    bank.0.set(Set::NetworkQuality(NetworkQuality { delay_max: Duration::ZERO, ..NetworkQuality::CALM })).await;
    bank.0.set(Set::DelayMin(Duration::from_millis(3))).await;

    for voter in voters {
        sleep(Duration::from_millis(bank.0.entropy.below(10_000))).await;
        bank.0.kill(voter).await;
        bank.0.revive(voter).await;
        bank.0.wait_until_ready(PATIENCE).await;

        // Admitting a new store takes several round trips.
        sleep(Duration::from_millis(20)).await;
        let known = bank.0.node(voter).unwrap().allowances().await.unwrap();
        assert!(known.contains_key(&north), "T8: {voter} trusts the shop");
    }
}

#[test]
fn t8_voters_name_a_limited_shop_without_a_section_on_each_new_link() {
    let seeds = Seeds::choose(120).divided_by(20).at_least(2);
    crate::campaign("without_a_section", seeds, |seed| simulate(voters_restart_without_a_section(seed)), drop);
}

#[test]
fn t3_sales_above_the_limit_wait_and_are_settled_when_it_is_raised() {
    simulate(async {
        let north = node("north");
        let (bank, till) = (limited_chain(&[north], 4, 1).await, AccountId::of_node(north));
        bank.0.limit(north, limits("card-*@*", 50, 1_000));
        assert!(
            !sells(&bank, north, card(0), 51).await && !sells(&bank, north, AccountId::of_node(node("B")), 1).await
        );
        for _ in 0..4 {
            sell_to_all(&bank, north, 0..4, 10).await;
            sleep(Duration::from_secs(4)).await;
        }
        assert!(balance(&bank, till) == 150 && allowance(&bank, north).await.waiting > 0);
        assert_eq!(bank.0.node(node("B")).unwrap().collect().await.unwrap().not_heard, [north].into());
        let asked = bank.count("SETTLEs");
        sleep(Duration::from_secs(10)).await;
        assert_eq!((bank.count("SETTLEs"), allowance(&bank, north).await.waiting), (asked, 11));
        bank.0.limit(north, limits("card-*@*", 160, 1_000));
        sleep(Duration::from_secs(5)).await;
        assert_eq!((balance(&bank, till), allowance(&bank, north).await.waiting), (260, 0));
        bank.0.assert_no_violation();
    });
}

/// Each shop makes 1,200 sales of 5. The day takes minutes, so the allowances hardly refill.
#[test]
fn t3_a_day_of_honest_shops_with_outages_and_drains_stays_within_the_default_limits() {
    simulate(async {
        let (shops, voters) = (["north", "south"].map(node), ["A", "B", "C"].map(node));
        let mut bank = limited_chain(&shops, 200, 1).await;
        for (hour, voter) in (0..6).zip(voters.into_iter().cycle()) {
            for (turn, shop) in (hour..).zip(shops) {
                let cards = turn % 2 * 100..turn % 2 * 100 + 100;
                sell_to_all(&bank, shop, cards.clone(), 5).await;
                sleep(Duration::from_secs(3)).await;
                bank.0.set(Set::Cut(voters.iter().flat_map(|voter| [(*voter, shop), (shop, *voter)]).collect())).await;
                sell_to_all(&bank, shop, cards, 5).await;
                bank.0.set(Set::Cut([].into())).await;
                bank.0.wait_until_ready(PATIENCE).await;
                if hour % 3 == 2 {
                    bank.0.node(shop).unwrap().change(AdminCommand::Drain, PATIENCE).await.unwrap();
                    assert_eq!(balance(&bank, card(0).at(shop).unwrap()), 0);
                    bank.0.kill(shop).await;
                    bank.0.revive(shop).await;
                    bank.0.wait_until_ready(PATIENCE).await;
                }
            }
            assert_eq!(bank.0.node(voter).unwrap().collect().await.unwrap().not_heard, [].into());
        }
        for shop in shops {
            let allowance = allowance(&bank, shop).await;
            assert!(allowance.waiting == 0 && (35..=40).contains(&allowance.percent()), "{shop} {allowance}");
        }
        bank.0.assert_no_violation();
    });
}
