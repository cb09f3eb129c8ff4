//! Tests that the site of a hold ends it for all its payers, although a request lists only some of them (Q9).

use paxos_banking::client::Order;
use paxos_banking::types::{AccountList, Amount};
use serde_json::{Value, json};

use crate::access::rights;
use crate::access::told::http_as;
use crate::common::bank::Bank;
use crate::common::commands::ends;
use crate::http::requests::{Http, Response, bank, new_id};
use crate::shops::tills::{assert_has, payment};

/// An inn, and its guests Ann and Bob, who get 50 each.
struct Stay<'a> {
    http: &'a Http,
    ann: String,
    bob: String,
    inn: String,
}

impl<'a> Stay<'a> {
    async fn new(http: &'a Http, name: &str) -> Self {
        let [ann, bob, inn] = ["ann", "bob", "inn"].map(|account| format!("{account}{name}@A"));
        for (account, amount) in [(&ann, 50), (&bob, 50), (&inn, 1)] {
            let body = json!({ "from": "A", "to": account, "amount": amount, "reference": account, "open": true });
            assert_has(&http.post("/v1/transfers?wait=settled", &body).await, 200, &json!({}));
        }
        Self { http, ann, bob, inn }
    }

    /// Makes a hold of Ann and Bob, who contribute in that order, and returns its id.
    async fn hold(&self, amount: u64) -> Value {
        let body = payment(json!([self.ann, self.bob]), &self.inn, amount, "stay");
        let (status, mut hold) = self.http.post("/v1/holds?wait=local", &body).await;
        assert_eq!(status, 200, "{hold}");
        hold["id"].take()
    }

    /// Returns a charge under the reference of the stay.
    fn charge(&self, hold: &Value, from: impl Into<Value>, amount: u64) -> Value {
        json!({ "from": from.into(), "to": self.inn, "amount": amount, "from_hold": hold, "reference": "stay" })
    }

    async fn send(&self, body: &Value) -> Response {
        self.http.post("/v1/transfers", body).await
    }

    /// Returns what Ann and Bob can spend.
    async fn available(&self) -> Value {
        let of = async |account: &str| self.http.get(&format!("/v1/accounts/{account}")).await.1["available"].take();
        json!([of(&self.ann).await, of(&self.bob).await])
    }
}

fn not_held() -> Value {
    json!({ "outcome": "refused", "reason/code": "not_held" })
}

async fn restart(bank: &mut Bank) -> Http {
    bank.settled().await;
    bank.kill("A").await;
    let mut arguments = bank.arguments("A");
    arguments.extend(["--http-listen", "127.0.0.1:0"].map(String::from));
    bank.run_with("A", &arguments).await;
    bank.all_ready().await;
    Http::of(bank, "A").await
}

#[tokio::test]
async fn q9_unlisted_payers_pay_the_rest_and_every_retry_gets_that_payment() {
    let mut bank = bank(1_000, &["A", "B"]).await;
    let http = Http::of(&bank, "A").await;
    let stay = Stay::new(&http, "1").await;
    let hold = stay.hold(100).await;

    let by_reference = stay.charge(&hold, &*stay.bob, 70);
    let mut by_id = by_reference.clone();
    by_id["id"] = json!(new_id());
    let shares = json!({ "id": by_id["id"], "kept": 70, "parts/0/amount": 50, "parts/1/from": stay.ann });
    assert_has(&stay.send(&by_id).await, 200, &shares);
    assert_eq!(stay.available().await, json!([30, 0]));

    let mut only_by_id = by_id.clone();
    only_by_id.as_object_mut().unwrap().remove("reference");
    let retries = [by_id, by_reference.clone(), only_by_id];
    for retry in &retries {
        assert_has(&stay.send(retry).await, 200, &shares);
    }
    let changed = stay.charge(&hold, &*stay.bob, 71);
    assert_has(&stay.send(&changed).await, 409, &json!({ "reason/code": "conflict" }));

    let http = restart(&mut bank).await;
    for retry in &retries {
        assert_has(&http.post("/v1/transfers", retry).await, 200, &shares);
    }

    // Another site finds the hold and its charge in the chain.
    let mut elsewhere = by_reference.clone();
    elsewhere["at"] = json!("B");
    elsewhere["alone"] = json!(true);
    assert_has(&Http::of(&bank, "B").await.post("/v1/transfers", &elsewhere).await, 200, &shares);

    // A refund by reference returns both shares, and a retry reports it.
    let void = json!({ "of": "stay", "from": "ann1@A", "reference": "void" });
    assert_has(&http.post("/v1/refunds", &void).await, 200, &json!({ "amount": 70 }));
    for retry in &retries {
        assert_has(&http.post("/v1/transfers", retry).await, 200, &json!({ "kept": 0, "refunded": 70 }));
    }
}

#[tokio::test]
async fn q9_a_charge_of_another_payer_is_no_retry() {
    let bank = bank(1_000, &["A"]).await;
    let http = Http::of(&bank, "A").await;

    // With a hold of 40, Bob holds nothing. The last column has what Ann and Bob can spend after the first charge.
    let cases = [
        (100, "ann", 20, 20, [30, 50]),
        (100, "ann", 70, 70, [0, 30]),
        (100, "ann", 70, 20, [0, 30]),
        (100, "bob", 100, 100, [0, 0]),
        (40, "ann", 20, 20, [30, 50]),
        (40, "bob", 20, 20, [30, 50]),
    ];
    for (number, (held, first, amount, second_amount, available)) in cases.into_iter().enumerate() {
        let stay = Stay::new(&http, &number.to_string()).await;
        let hold = stay.hold(held).await;
        let [one, other] = if first == "ann" { [&*stay.ann, &*stay.bob] } else { [&*stay.bob, &*stay.ann] };
        let (_, paid) = stay.send(&stay.charge(&hold, one, amount)).await;
        assert_eq!(paid["kept"], amount, "{number}: {paid}");

        let second = stay.charge(&hold, other, second_amount);
        let mut with_same_id = second.clone();
        with_same_id["id"] = paid["id"].clone();
        for request in [second, with_same_id] {
            assert_has(&stay.send(&request).await, 409, &not_held());
        }

        let rows = [stay.charge(&hold, one, amount), stay.charge(&hold, other, second_amount)];
        let outcomes = json!({ "outcomes/0/id": paid["id"], "outcomes/1/reason/code": "not_held" });
        assert_has(&http.post("/v1/batches", &json!({ "transfers": rows })).await, 200, &outcomes);

        for payers in [json!(one), json!([other, one])] {
            assert_has(&stay.send(&stay.charge(&hold, payers, amount)).await, 200, &json!({ "id": paid["id"] }));
        }
        assert_eq!(stay.available().await, json!(available), "{number}");
    }

    // A payer who was only released can still pay under the reference.
    let rest = payment("bob0@A", "inn0@A", 20, "stay");
    assert_has(&http.post("/v1/transfers", &rest).await, 200, &json!({ "paid_before": null, "balance": 30 }));
}

#[tokio::test]
async fn q9_a_hold_is_identified_by_its_entries_also_after_a_restart() {
    let mut bank = bank(1_000, &["A"]).await;
    let mut http = Http::of(&bank, "A").await;
    let names = ["log", "memory", "block"];
    let mut holds = Vec::new();
    for name in names {
        let stay = Stay::new(&http, name).await;
        let id = new_id();
        // Another customer's hold has the same id, payee and end, and is the next entry.
        let rows = [json!([stay.ann, stay.bob]), json!("A")]
            .map(|from| json!({ "id": id, "from": from, "to": stay.inn, "amount": 80 }));
        holds.push((id, rows));
    }

    for (name, (id, rows)) in names.into_iter().zip(holds) {
        for row in &rows {
            assert_has(&http.post("/v1/holds?wait=local", row).await, 200, &json!({}));
        }
        match name {
            "memory" => _ = bank.settled().await,
            "block" => http = restart(&mut bank).await,
            _ => {}
        }

        let charge =
            |amount| json!({ "from": format!("bob{name}@A"), "to": rows[0]["to"], "amount": amount, "from_hold": id });
        assert_has(&http.post("/v1/transfers", &charge(81)).await, 409, &json!({ "reason/code": "more_than_held" }));
        assert_has(&http.post("/v1/transfers", &charge(10)).await, 200, &json!({ "kept": 10 }));

        let open = http.get(&format!("/v1/accounts/inn{name}@A/holds")).await;
        assert_has(&open, 200, &json!({ "holds/0/from": "A", "holds/1": null }));
    }
}

#[tokio::test]
async fn q9_rows_may_divide_a_hold_and_a_release_or_a_replacement_ends_all_of_it() {
    let bank = bank(1_000, &["A"]).await;
    let http = Http::of(&bank, "A").await;

    for together in [false, true] {
        let stay = Stay::new(&http, &together.to_string()).await;
        let hold = stay.hold(100).await;
        let rows = [stay.charge(&hold, &*stay.ann, 20), stay.charge(&hold, &*stay.bob, 30)];
        let kept = json!({ "outcomes/0/kept": 20, "outcomes/1/kept": 30 });
        for _ in 0..2 {
            assert_has(
                &http.post("/v1/batches", &json!({ "transfers": rows, "together": together })).await,
                200,
                &kept,
            );
        }
        assert_has(&stay.send(&rows[1]).await, 200, &json!({ "kept": 30 }));
        assert_eq!(stay.available().await, json!([30, 20]));
    }

    // With a hold of 40, Bob holds nothing.
    for held in [100, 40] {
        let stay = Stay::new(&http, &format!("r{held}")).await;
        let release = stay.charge(&stay.hold(held).await, &*stay.bob, 0);
        let (_, first) = stay.send(&release).await;
        assert_has(&stay.send(&release).await, 200, &json!({ "outcome": "approved", "id": first["id"] }));
        assert_eq!(stay.available().await, json!([50, 50]));

        let stay = Stay::new(&http, &format!("n{held}")).await;
        let mut replacement = payment(&*stay.bob, &stay.inn, 5, "longer");
        replacement["instead_of"] = stay.hold(held).await;
        let (_, first) = http.post("/v1/holds", &replacement).await;
        assert_has(&http.post("/v1/holds", &replacement).await, 200, &json!({ "id": first["id"] }));
        assert_eq!(stay.available().await, json!([50, 45]));
    }
}

#[tokio::test]
async fn q9_a_payer_that_the_client_may_not_debit_is_released_and_pays_nothing() {
    let known = rights::bank().await;
    let access = std::fs::read_to_string(known.file("access.toml")).unwrap().replace("except = ['A']\n", "");
    let grants = "debit = ['ann1@A', 'ann2@A', 'inn3@A']\nread = ['bob2@A']";
    known.write_access(&access.replace("debit = ['A*@A']", grants));
    known.wait_for_reloads(1).await;
    let admin = http_as(&known, "clerk").await;
    let client = http_as(&known, "payer").await;

    for (number, may_take_rest) in [(1, false), (2, false), (3, true)] {
        let [ann, bob, inn] = ["ann", "bob", "inn"].map(|name| format!("{name}{number}@A"));
        for account in [&ann, &bob, &inn] {
            let body = json!({ "from": "A", "to": account, "amount": 5, "reference": account, "open": true });
            assert_has(&admin.post("/v1/transfers?wait=settled", &body).await, 200, &json!({}));
        }
        let (_, hold) = admin.post("/v1/holds", &payment(json!([ann, bob]), &inn, 10, "stay")).await;
        let charge = |amount| json!({ "from": ann, "to": inn, "amount": amount, "from_hold": hold["id"] });

        let beyond_her_share = client.post("/v1/transfers", &charge(7)).await;
        if may_take_rest {
            assert_has(&beyond_her_share, 200, &json!({ "parts/1/amount": 2, "balance": null }));
        } else {
            assert_has(&beyond_her_share, 409, &json!({ "reason/code": "more_than_held" }));
            let paid = client.post("/v1/transfers", &charge(4)).await;
            assert_has(&paid, 200, &json!({ "kept": 4, "balance": 1 }));
            assert!(!paid.1.to_string().contains("bob"), "{paid:?}");
        }

        let available = json!({ "available": if may_take_rest { 3 } else { 5 } });
        assert_has(&admin.get(&format!("/v1/accounts/{bob}")).await, 200, &available);
    }
}

#[tokio::test]
async fn q9_a_charge_in_the_batch_that_makes_its_hold_ends_all_of_it() {
    let bank = bank(1_000, &["A"]).await;
    let http = Http::of(&bank, "A").await;
    let stay = Stay::new(&http, "1").await;
    let payers: AccountList = "ann1@A,bob1@A".parse().unwrap();
    let inn = stay.inn.parse().unwrap();

    let id = new_id();
    let hold = Order::hold(payers.clone(), inn, Amount::new(100)).id(id);
    let charge = Order::charge(id, payers.first(), inn, Amount::new(20));
    for receipt in bank.client().send(&Order::batch([hold, charge])).await.unwrap() {
        assert_eq!(receipt.unwrap().code(), None);
    }
    assert_eq!(stay.available().await, json!([30, 50]));
    ends(&bank, 0, "verify").await;
}

#[tokio::test]
async fn q9_a_retry_that_names_a_new_card_is_compared_with_all_payers() {
    let bank = bank(1_000, &["A"]).await;
    let http = Http::of(&bank, "A").await;
    let stay = Stay::new(&http, "1").await;
    let mut charge = stay.charge(&stay.hold(100).await, &*stay.ann, 70);
    let (_, paid) = stay.send(&charge).await;

    for (side, old, new) in [("to", &stay.inn, "inn2@A"), ("from", &stay.ann, "ann2@A")] {
        ends(&bank, 0, &format!("open {new} --wait settled")).await;
        let replacement = json!({ "to": new, "reference": new });
        assert_has(
            &http.post(&format!("/v1/accounts/{old}/replace?wait=settled"), &replacement).await,
            200,
            &json!({}),
        );

        charge[side] = json!(new);
        assert_has(&stay.send(&charge).await, 200, &json!({ "id": paid["id"], "amount": 70 }));
    }
}
