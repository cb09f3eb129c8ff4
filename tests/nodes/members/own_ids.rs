//! Tests of clients that generate their own ids, after a node got a new store or left the bank (R16, R18).
//!
//! An heir is the node that takes over the accounts of a node that leaves.

use std::cell::Cell;

use futures_util::future::join;
use paxos_banking::client::State;
use paxos_banking::types::TransferId;
use paxos_banking::wire::wall_clock_ms;
use serde_json::{Value, json};
use tokio::time::Instant;

use crate::common::bank::{Bank, Stores};
use crate::common::commands::{run_json, succeeds};
use crate::common::process::PATIENCE;

/// Returns an id as a shop generates it, with a clock that is `ahead_ms` ahead.
fn own_id(ahead_ms: u64) -> TransferId {
    TransferId::from_parts(wall_clock_ms() + ahead_ms, 1)
}

/// Pays from C to A. Repeats the command if it reached no node, because all nodes restart when one leaves.
async fn pay(bank: &Bank, id: TransferId) -> (i32, Value) {
    let began = Instant::now();
    loop {
        let (status, answer) = run_json(bank, &format!("transfer C A 1 --id {id} --deadline 50s")).await;
        if status != 3 || began.elapsed() > PATIENCE {
            return (status, answer);
        }
    }
}

#[tokio::test]
async fn a_new_store_pays_under_new_ids_at_once_and_never_under_one_that_the_lost_store_cancelled() {
    let mut bank = Bank::start(Stores::Redb, 100).await;
    let cancelled = own_id(0);
    succeeds(&bank, &format!("cancel {cancelled} C --at C")).await;
    bank.kill("C").await;
    std::fs::remove_dir_all(bank.store_directory("C")).unwrap();
    bank.run("C").await;
    bank.until("C", |status| status.state == State::Stopped).await;
    succeeds(&bank, "members replace C --yes --deadline 50s").await;
    let (status, paid) = pay(&bank, own_id(0)).await;
    assert_eq!(status, 0, "{paid}");
    let (status, late) = pay(&bank, cancelled).await;
    assert_eq!((status, &late["reason"]["code"]), (4, &json!("expired")), "unknown, like an approval: {late}");
}

#[tokio::test]
async fn no_payment_is_refused_while_a_node_leaves_in_order() {
    let bank = Bank::start(Stores::Redb, 100_000).await;
    let has_left = Cell::new(false);
    let leave = async {
        succeeds(&bank, "members remove C --heir B --yes --deadline 50s").await;
        has_left.set(true);
    };
    let shop = async {
        for payments in 1.. {
            let is_last = has_left.get();
            let (status, paid) = pay(&bank, own_id(0)).await;
            assert_eq!(status, 0, "{paid}");
            if is_last {
                assert_eq!(paid["origin"], "B");
                return payments;
            }
        }
        unreachable!()
    };
    let ((), payments) = join(leave, shop).await;
    let (_, balance) = run_json(&bank, "balance C --read fresh").await;
    assert_eq!(balance["spendable"], json!(100_000 - payments));
}

#[tokio::test]
async fn an_heir_says_from_when_it_accepts_ids_if_a_settled_one_was_dated_ahead() {
    let mut bank = Bank::start(Stores::Redb, 100).await;
    let ahead = own_id(59_000);
    succeeds(&bank, &format!("transfer C A 1 --id {ahead} --wait settled")).await;
    bank.kill("C").await;
    succeeds(&bank, "members remove C --heir B --yes --deadline 50s").await;
    let (status, expired) = pay(&bank, own_id(0)).await;
    assert_eq!((status, &expired["reason"]["ids_from_ms"]), (4, &json!(ahead.unix_ms() + 1)), "{expired}");
    let (status, paid) = pay(&bank, TransferId::from_parts(ahead.unix_ms() + 1, 0)).await;
    assert_eq!((status, &paid["origin"]), (0, &json!("B")), "{paid}");
    let (status, again) = pay(&bank, ahead).await;
    assert_eq!((status, &again["origin"]), (0, &json!("C")), "{again}");
}
