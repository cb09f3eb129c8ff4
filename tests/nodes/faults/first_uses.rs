//! Tests of a new bank in which a site that is cut off is the first to use something that needs a higher format level
//! (L12).

use paxos_banking::ledger::LEVEL_BASELINE;
use paxos_banking::types::TransferId;
use serde_json::json;

use crate::common::bank::{Bank, NAMES, Stores};
use crate::common::commands::ends;
use crate::common::proxy::Way;

async fn level_at(bank: &Bank, name: &'static str) -> u8 {
    bank.until(name, |status| status.levels.is_some()).await.levels.unwrap().chain
}

/// Lets C reach the others again, and waits until its log is settled without anybody asking for that.
async fn heal(bank: &Bank) {
    bank.set_around("C", Way::Open);
    let height = bank.until("C", |status| status.log == Some(0)).await.height;
    for name in NAMES {
        bank.until(name, |status| status.height >= height).await;
    }
}

#[tokio::test]
async fn l12_the_first_freeze_stops_a_card_at_a_site_that_has_not_noticed_its_cut() {
    let bank = Bank::start(Stores::Redb, 100).await;
    for command in ["open card@A", "transfer A card@A 80", "transfer card@A C 5 --at C"] {
        ends(&bank, 0, &format!("{command} --wait settled")).await;
    }
    bank.settled().await;
    bank.set_around("C", Way::Frozen);
    ends(&bank, 0, "freeze card@A --at C --wait local").await;
    assert_eq!(ends(&bank, 1, "transfer card@A C 3 --at C").await["reason"]["code"], "frozen");
    ends(&bank, 0, "transfer A B 1 --wait settled").await;
    assert_eq!(level_at(&bank, "A").await, 1);
    heal(&bank).await;
    assert_eq!(ends(&bank, 1, "transfer card@A B 3").await["reason"]["code"], "frozen");
    assert_eq!(level_at(&bank, "A").await, LEVEL_BASELINE);
}

#[tokio::test]
async fn l12_the_first_hold_at_a_cut_off_site_outlasts_a_restart() {
    let mut bank = Bank::start(Stores::Redb, 100).await;
    bank.set_around("C", Way::Cut);
    ends(&bank, 0, "transfer C A 10").await;
    let hold = ends(&bank, 0, "hold C B 60 --wait local").await;
    bank.kill("C").await;
    let store = format!("redb:{}", bank.store_directory("C").display());
    assert_eq!(bank.json(&["check", "--store", &store]).await.0, 0);
    bank.run("C").await;
    heal(&bank).await;
    assert_eq!(level_at(&bank, "A").await, LEVEL_BASELINE);
    assert_eq!(ends(&bank, 0, "balance C").await["held"], 60);
    ends(&bank, 0, &format!("transfer C B 45 --from-hold {} --wait settled", hold["id"].as_str().unwrap())).await;
    assert_eq!(ends(&bank, 0, "balance C").await["settled"], 45);
    ends(&bank, 0, "verify").await;
}

#[tokio::test]
async fn l12_the_first_reference_at_a_cut_off_site_is_paid_once_while_the_others_raise_the_level_too() {
    let bank = Bank::start(Stores::Redb, 100).await;
    bank.set_around("C", Way::Cut);
    let order = "transfer C A 10 --reference R-1 --note thanks";
    let paid = ends(&bank, 0, order).await;
    assert_eq!(ends(&bank, 0, order).await["id"], paid["id"]);
    ends(&bank, 0, "transfer A B 1 --note hello --wait settled").await;
    heal(&bank).await;
    let found = ends(&bank, 0, "find --reference R-1").await;
    let payments = found["payments"].as_array().unwrap();
    assert_eq!((payments.len(), &payments[0]["note"]), (1, &json!("thanks")), "{found}");
    assert_eq!(bank.chain("A").await.iter().filter(|block| block.change().is_some()).count(), 1);
}

#[tokio::test]
async fn l12_the_first_long_name_at_a_cut_off_site_raises_the_chain() {
    let bank = Bank::start(Stores::Redb, 100).await;
    bank.set_around("C", Way::Cut);
    let customer = "customer:919108f7-52d1-4320-9bac-f847db4148a9@C";
    ends(&bank, 0, &format!("open {customer} --wait local")).await;
    heal(&bank).await;
    ends(&bank, 0, &format!("transfer A {customer} 5 --wait settled")).await;
    assert_eq!(level_at(&bank, "A").await, LEVEL_BASELINE);
}

#[tokio::test]
async fn n2_a_short_account_with_long_shares_is_cancelled_without_a_higher_level() {
    let mut bank = Bank::start(Stores::Redb, 100).await;
    let card = "a-card-with-a-name-of-32-letters@A";
    ends(&bank, 0, &format!("open {card}")).await;
    let loaded = ends(&bank, 0, &format!("transfer A {card} 9 --wait settled")).await;
    let id = TransferId::from_parts(loaded["id"].as_str().unwrap().parse::<TransferId>().unwrap().unix_ms(), 7);
    ends(&bank, 0, &format!("cancel {id} {card}")).await;
    bank.settled().await;
    assert_eq!(level_at(&bank, "A").await, 1);

    bank.kill("B").await;
    bank.run("B").await;
    bank.all_ready().await;
    ends(&bank, 0, &format!("transfer {card} C 1 --at B --wait settled")).await;
    let late = ends(&bank, 1, &format!("transfer {card} C 1 --at B --id {id}")).await;
    assert_eq!(late["reason"]["code"], "cancelled", "{late}");
}
