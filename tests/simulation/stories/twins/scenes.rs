//! Cases that have no twin, such as a stolen shop (G4, T6), or that the twins meet too rarely (C16).

use std::time::Duration;

use paxos_banking::client::{Client, End, Order, Period, ReadLevel, Refill};
use paxos_banking::types::{AccountId, Amount, TransferId};
use tokio::time::sleep;

use super::Expiry;
use super::pair::{add_roomy_shop, till};
use crate::advances::{now_ms, skip_time};
use crate::campaign::scripted;
use crate::sites::node;
use crate::stories::failover::{Failure, Regions, roomy_plan, with_regions};
use crate::stories::packs::DAY_MS;
use crate::stories::{SHOP, WITHIN, is_approved, settle_all, sites};
use crate::world::simulate;

/// Leaves time for forwarding and refills, and returns the settled money of an account.
async fn settled_total(regions: &Regions, bank: &Client, account: AccountId) -> u64 {
    sleep(WITHIN).await;
    settle_all(&regions.shops.0).await;
    bank.whole_balance(account, ReadLevel::Local, WITHIN).await.unwrap().told.settled().units()
}

#[test]
fn a_stolen_shop_cannot_make_a_victim_the_source_of_a_refill() {
    let scene = async |mut regions: Regions| {
        let (home, shop) = (sites()[0], node(SHOP));
        let bank = add_roomy_shop(&mut regions).await;
        let source = regions.open("source", home, 0).await;
        let thief = regions.open("thief", home, 0).await;
        let victim = regions.open("victim", home, 900).await;
        let mut refill = Refill::new(source, Amount::new(500), Period::Day);
        refill.up_to = true;
        regions.change(Order::refill(thief, refill)).await;
        settle_all(&regions.shops.0).await;

        assert!(is_approved(&bank.send(&Order::replace(source, victim).at(shop).settled()).await.unwrap()));
        skip_time(DAY_MS);
        assert_eq!(
            settled_total(&regions, &bank, victim).await,
            900,
            "T6: a refill follows an unconfirmed replacement"
        );

        regions.change(Order::replace(source, victim).at(home)).await;
        assert_eq!(settled_total(&regions, &bank, victim).await, 400, "T6: no refill follows a confirmed replacement");
    };
    scripted("the_source_of_a_refill", || simulate(with_regions(0, roomy_plan(0), scene)));
}

/// The old card renews for longer than the voters would accept for the new one.
#[test]
fn the_voters_accept_what_a_limited_site_forwards_to_a_card_with_another_rule() {
    let scene = async |mut regions: Regions, new_expiry: Expiry| {
        let (home, shop) = (sites()[0], node(SHOP));
        let bank = add_roomy_shop(&mut regions).await;
        for rule in [Expiry::UnlessRenewed.rule("old", 300), new_expiry.rule("new", 3)] {
            bank.set_expiry_rule(rule.unwrap(), WITHIN).await.unwrap();
        }
        settle_all(&regions.shops.0).await;
        let old = regions.open("old", home, 10).await;
        let new = regions.open("new", home, 0).await;
        regions.change(Order::replace(old, new)).await;
        if new_expiry.has_date() {
            regions.change(Order::expire(new, End::At(now_ms() + 2 * DAY_MS))).await;
        }

        skip_time(DAY_MS);
        settle_all(&regions.shops.0).await;
        regions.fail(shop, Failure::IsCutOff).await;
        let top_up = Order::pay(till(shop), old, Amount::new(20)).at(shop).alone().to_at(shop);
        assert!(is_approved(&bank.send(&top_up).await.unwrap()));
        sleep(Duration::from_secs(3)).await;

        regions.recover().await;
        assert_eq!(settled_total(&regions, &bank, new).await, 30, "G4: the log of the shop is blocked");
    };
    scripted("with_another_rule", || {
        for new_expiry in [Expiry::UnlessRenewed, Expiry::AsAWhole, Expiry::InPacks] {
            simulate(with_regions(0, roomy_plan(0), async |regions| scene(regions, new_expiry).await));
        }
    });
}

/// Returns a lost card and its successor, whose rule renews them for three days. The lost card has a hold.
async fn renewing_cards(regions: &Regions, hold: TransferId) -> [AccountId; 2] {
    let home = sites()[0];
    regions.bank.set_expiry_rule(Expiry::UnlessRenewed.rule("card-", 3).unwrap(), WITHIN).await.unwrap();
    settle_all(&regions.shops.0).await;

    let old = regions.open("card-old", home, 30).await;
    let new = regions.open("card-new", home, 0).await;
    regions.approve(Order::hold(old, till(home), Amount::new(10)).id(hold)).await;
    regions.change(Order::replace(old, new)).await;
    [old, new]
}

async fn settled_date_ms(regions: &Regions, card: AccountId) -> Option<u64> {
    settle_all(&regions.shops.0).await;
    regions.shops.0.record.borrow().chain.tip().expires_ms(card)
}

#[test]
fn a_top_up_renews_the_new_card_after_the_date_of_the_old_one() {
    let scene = async |regions: Regions| {
        let [old, new] = renewing_cards(&regions, regions.bank.new_id()).await;
        for (days, card) in [(2, new), (3, old)] {
            skip_time(days * DAY_MS);
            sleep(Duration::from_secs(3)).await;
            regions.approve(Order::pay(till(sites()[1]), card, Amount::new(5)).settled()).await;

            let end_of_term_ms = (now_ms() + 3 * DAY_MS).next_multiple_of(DAY_MS);
            assert_eq!(settled_date_ms(&regions, new).await, Some(end_of_term_ms), "C16: a top-up of {card}");
        }
    };
    scripted("the_date_of_the_old_one", || simulate(with_regions(0, roomy_plan(0), scene)));
}

#[test]
fn a_released_hold_of_the_old_card_does_not_undo_a_shorter_date() {
    let scene = async |regions: Regions| {
        let hold = regions.bank.new_id();
        let [_, new] = renewing_cards(&regions, hold).await;
        sleep(Duration::from_secs(1)).await;
        let end_ms = now_ms() + DAY_MS;
        regions.change(Order::expire(new, End::At(end_ms))).await;

        regions.approve(Order::release_hold(hold).settled()).await;
        assert_eq!(settled_total(&regions, &regions.bank, new).await, 30);
        assert_eq!(settled_date_ms(&regions, new).await, Some(end_ms), "C16: forwarded money has renewed the card");
    };
    scripted("undo_a_shorter_date", || simulate(with_regions(0, roomy_plan(0), scene)));
}
