//! No request overtakes a sale that waits for a busy thread (R20).

use std::time::Duration;

use serde_json::{Value, json};

use super::super::searches::play;
use super::super::sites;
use super::requests::TRANSFERS;
use crate::world::World;

fn sale(reference: &str) -> Value {
    json!({ "from": "bought@A", "to": "shop@A", "amount": 1, "reference": reference })
}

/// Sends the sale `slow` to a busy thread, and then this request to another thread. Returns the outcomes of both.
async fn race(world: &World, path: &str, body: &Value) -> [Value; 2] {
    let http = world.accesses()[&sites()[0]][0].http.clone();
    let first_sale = http.post(TRANSFERS, &[], &sale("first")).response.await.unwrap();
    assert_eq!(first_sale.status, 200, "the node is ready");

    let slow = http.at_busy_thread(Duration::from_secs(5)).post(TRANSFERS, &[], &sale("slow"));
    let fast = http.post(path, &[], body);
    [slow.response.await, fast.response.await].map(|response| response.unwrap().body["outcome"].take())
}

#[test]
fn r20_a_refusal_ends_a_sale_at_a_busy_thread() {
    play("a_refusal_ends_a_sale_at_a_busy_thread", async |world, _| {
        assert_eq!(race(world, "/v1/transfers?give_up=true", &sale("slow")).await, ["refused", "refused"]);
    });
}

#[test]
fn r20_a_void_finds_a_sale_at_a_busy_thread() {
    play("a_void_finds_a_sale_at_a_busy_thread", async |world, _| {
        let void = json!({ "of": "slow", "reference": "void" });
        assert_eq!(race(world, "/v1/refunds", &void).await, ["approved", "approved"]);
    });
}
