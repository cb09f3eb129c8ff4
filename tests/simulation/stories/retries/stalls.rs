//! Every copy of a stalled order learns that a new id may be paid, unless the order has ended meanwhile (R22).

use std::time::Duration;

use serde_json::{Value, json};
use tokio::time::sleep;

use super::{Scene, home, outcomes, play, sale};
use crate::campaign::scripted;
use crate::stories::sites;

impl Scene<'_> {
    /// Lets A forward a sale to B, which stalls beyond the deadline. Returns the sale, and the next step of its answer.
    async fn sell_during_a_stall(&mut self, more: &Value) -> (Value, Value) {
        assert_eq!(self.post("transfers", &self.with_id(sale(&json!({})))).await["outcome"], "approved");
        let sale = self.with_id(sale(more));

        let answer = self.post_during_a_stall("transfers", &sale).await;
        assert_eq!(answer["reason"]["code"], "too_late", "{answer}");
        (sale, answer["next_step"].clone())
    }

    async fn post_during_a_stall(&mut self, route: &str, body: &Value) -> Value {
        self.nemesis.world.pause(home(), true);
        let path = format!("/v1/{route}?within_ms=4000");
        let call = self.nemesis.world.accesses()[&sites()[0]][0].http.post(&path, &[], body);
        sleep(Duration::from_secs(6)).await;
        self.nemesis.world.pause(home(), false);

        call.response.await.unwrap().body
    }

    /// Sends a copy of a request to each node, and returns the next steps.
    async fn steps_of_copies(&self, body: &Value) -> Vec<Value> {
        let mut steps = Vec::new();
        for site in sites() {
            let call = self.nemesis.world.accesses()[&site][0].http.post("/v1/transfers", &[], body);
            steps.push(call.response.await.unwrap().body["next_step"].clone());
        }
        steps
    }
}

async fn renew_stalled_sales(scene: &mut Scene<'_>) {
    let kinds = [
        json!({ "reference": "plain" }),
        json!({ "reference": "up to", "up_to": true }),
        json!({ "reference": "list", "from": ["promo@B", "card@B"] }),
    ];
    for kind in kinds {
        let (sale, step) = scene.sell_during_a_stall(&kind).await;
        assert_eq!(step, "new_id", "{sale}");
        assert_eq!(scene.steps_of_copies(&sale).await, ["new_id"; 3], "{sale}");

        let renewed = scene.post("transfers", &scene.with_id(sale.clone())).await;
        assert_eq!(renewed["outcome"], "approved", "{renewed}");
        assert_eq!(scene.steps_of_copies(&sale).await, ["final"; 3], "{sale}");
    }

    // Without a reference, each holder of the id could pay.
    let (sale, _) = scene.sell_during_a_stall(&json!({})).await;
    assert_eq!(scene.steps_of_copies(&sale).await, ["final"; 3]);
}

#[test]
fn r22_every_copy_of_a_stalled_sale_asks_for_a_new_id() {
    scripted("every_copy_of_a_stalled_sale", || play(renew_stalled_sales));
}

async fn end_stalled_sales(scene: &mut Scene<'_>) {
    for end in ["given up", "given up by reference", "cancelled", "declined"] {
        let (stalled, _) = scene.sell_during_a_stall(&json!({ "reference": end })).await;

        let cancel = format!("transfers/{}/cancel", stalled["id"].as_str().unwrap());
        let answer = match end {
            "given up" => scene.post("transfers?give_up=true", &stalled).await,
            "given up by reference" => scene.post("transfers?give_up=true", &sale(&json!({ "reference": end }))).await,
            "cancelled" => scene.post(&cancel, &json!({ "from": "card@B" })).await,
            _ => scene.post("transfers", &sale(&json!({ "reference": end, "amount": 1_000 }))).await,
        };

        assert_eq!([&answer["outcome"], &answer["next_step"]], ["refused", "final"], "{answer}");
        assert_eq!(scene.steps_of_copies(&stalled).await, ["final"; 3], "a sale that was {end} is revived");
    }

    // The request to give up overtakes its order.
    let overtaken = json!({ "reference": "overtaken" });
    assert_eq!(scene.post("transfers?give_up=true", &sale(&overtaken)).await["outcome"], "refused");
    let (stalled, step) = scene.sell_during_a_stall(&overtaken).await;
    assert_eq!(step, "final");
    assert_eq!(scene.steps_of_copies(&stalled).await, ["final"; 3]);
}

#[test]
fn r22_a_stalled_sale_that_has_ended_is_never_revived() {
    scripted("is_never_revived", || play(end_stalled_sales));
}

async fn resend_stalled_card_sales(scene: &mut Scene<'_>) {
    let [first, wanted, abandoned, new] = ["first", "wanted", "abandoned", "new"]
        .map(|name| scene.with_id(sale(&json!({ "to": format!("{name}@C"), "open": true, "reference": name }))));
    assert_eq!(scene.post("transfers", &first).await["outcome"], "approved");
    let column = |answer: &Value, field| outcomes(answer).iter().map(|row| row[field].clone()).collect::<Vec<_>>();

    let stalled = scene.post_during_a_stall("batches", &json!({ "transfers": [wanted, abandoned] })).await;
    assert_eq!(column(&stalled, "next_step"), ["new_id"; 2], "{stalled}");
    scene.post("transfers?give_up=true", &abandoned).await;

    let resent = scene.post("batches", &json!({ "transfers": [wanted, new, abandoned] })).await;
    assert_eq!(column(&resent, "outcome"), ["refused", "approved", "refused"], "{resent}");
    assert_eq!(column(&resent, "next_step"), ["new_id", "final", "final"], "{resent}");
}

#[test]
fn r22_the_card_sales_of_a_stalled_batch_ask_for_new_ids_until_they_are_given_up() {
    scripted("of_a_stalled_batch", || play(resend_stalled_card_sales));
}
