//! Tests over HTTP of holds, of payments that are made together, of frozen accounts, and of money that is created
//! later.

use std::time::Duration;

use futures_util::future::join;
use paxos_banking::wire::wall_clock_ms;
use serde_json::{Value, json};

use crate::http::requests::{Http, Response, bank, transfer};

/// Returns the status, and the code of the reason.
fn status_and_code((status, reply): &Response) -> (u16, &str) {
    (*status, reply["reason"]["code"].as_str().unwrap_or_default())
}

async fn spendable(http: &Http, account: &str) -> u64 {
    http.get(&format!("/v1/accounts/{account}")).await.1["spendable"].as_u64().unwrap()
}

#[tokio::test]
async fn a_hold_ends_with_one_payment_out_of_it_or_with_its_release() {
    let bank = bank(100, &["A"]).await;
    let http = Http::of(&bank, "A").await;
    let key = format!("Idempotency-Key: {}", bank.client().new_id());
    let (status, held) = http.post_with("/v1/holds", &transfer("A", "B", 60), &[&key]).await;
    assert_eq!((status, &held["hold"], &held["amount"]), (200, &json!(60), &json!(60)), "{held}");
    assert!(held["height"].is_u64(), "a store that is lost does not lose it: {held}");
    let (_, again) = http.post_with("/v1/holds", &transfer("A", "B", 60), &[&key]).await;
    assert_eq!((&again["id"], &again["seq"]), (&held["id"], &held["seq"]));
    assert_eq!(spendable(&http, "A").await, 40);
    assert_eq!(
        status_and_code(&http.post("/v1/transfers", &transfer("A", "B", 41)).await),
        (409, "insufficient_funds")
    );
    for account in ["A", "B"] {
        let (_, reply) = http.get(&format!("/v1/accounts/{account}/holds")).await;
        assert_eq!((&reply["holds"][0]["id"], &reply["holds"][0]["to"]), (&held["id"], &json!("B")), "{reply}");
    }

    let charge = |amount: u64, hold: &Value| json!({ "from": "A", "to": "B", "amount": amount, "from_hold": hold });
    assert_eq!(status_and_code(&http.post("/v1/transfers", &charge(61, &held["id"])).await), (409, "more_than_held"));
    let (status, paid) = http.post("/v1/transfers", &charge(25, &held["id"])).await;
    assert_eq!((status, &paid["amount"], &paid["from_hold"]), (200, &json!(25), &held["id"]), "{paid}");
    assert_eq!(status_and_code(&http.post("/v1/transfers", &charge(25, &held["id"])).await), (409, "not_held"));
    assert_eq!(spendable(&http, "A").await, 75);

    let (_, held) = http.post("/v1/holds?wait=local", &transfer("A", "B", 75)).await;
    let release = format!("/v1/holds/{}/release", held["id"].as_str().unwrap());
    let key = format!("Idempotency-Key: {}", bank.client().new_id());
    let ends = json!({ "from": "A", "to": "B" });
    for _ in 0..2 {
        let (status, released) = http.post_with(&release, &ends, &[&key]).await;
        assert_eq!((status, &released["hold"], &released["from_hold"]), (200, &json!(0), &held["id"]), "{released}");
    }
    assert_eq!(status_and_code(&http.post(&release, &ends).await), (409, "not_held"));
    assert_eq!(spendable(&http, "A").await, 75);

    let mut over = json!({ "from": "A", "to": "B", "amount": 1, "until_ms": 1_700_000_000_000_u64 });
    assert_eq!(status_and_code(&http.post("/v1/holds", &over).await), (409, "too_late"));
    over["instead_of"] = http.post("/v1/holds", &transfer("A", "B", 1)).await.1["id"].take();
    assert_eq!(status_and_code(&http.post("/v1/holds", &over).await), (409, "until"));
}

#[tokio::test]
async fn null_and_an_empty_list_mean_no_body_only_where_the_body_is_optional() {
    let bank = bank(100, &["A"]).await;
    let http = Http::of(&bank, "A").await;
    let (_, held) = http.post("/v1/holds", &transfer("A", "B", 60)).await;
    let hold = format!("/v1/holds/{}", held["id"].as_str().unwrap());

    for (route, body) in [("charge", "null"), ("replace", "null"), ("replace", "[]"), ("release", r#"["A","B"]"#)] {
        assert_eq!(http.ask(&format!("{hold}/{route}"), &["--json", body]).await.0, 400, "{route} {body}");
    }
    assert_eq!(spendable(&http, "A").await, 40);

    let (status, released) = http.ask(&format!("{hold}/release"), &["--json", "null\n"]).await;
    assert_eq!((status, spendable(&http, "A").await), (200, 100), "{released}");

    let (_, held) = http.post("/v1/holds", &transfer("A", "B", 60)).await;
    let (status, released) =
        http.post(&format!("/v1/holds/{}/release", held["id"].as_str().unwrap()), &json!([])).await;
    assert_eq!((status, spendable(&http, "A").await), (200, 100), "{released}");
}

#[tokio::test]
async fn an_empty_chunked_body_releases_a_hold_whatever_its_type() {
    let bank = bank(100, &["A"]).await;
    let http = Http::of(&bank, "A").await;

    // curl omits a header without a value.
    for kind in ["Content-Type:", "Content-Type: application/json", "Content-Type: text/plain"] {
        let (_, held) = http.post("/v1/holds", &transfer("A", "B", 60)).await;
        let release = format!("/v1/holds/{}/release", held["id"].as_str().unwrap());
        let chunked = |body| ["--header", "Transfer-Encoding: chunked", "--header", kind, "--data", body];

        if !kind.ends_with("json") {
            assert_eq!(http.ask(&release, &chunked("{}")).await.0, 415, "a body with content needs its type");
        }
        let (status, released) = http.ask(&release, &chunked("")).await;
        assert_eq!((status, spendable(&http, "A").await), (200, 100), "{kind}: {released}");
    }
}

#[tokio::test]
async fn a_hold_that_is_sent_again_after_its_end_time_gets_its_first_answer() {
    let bank = bank(100, &["A"]).await;
    let http = Http::of(&bank, "A").await;
    assert_eq!(http.post("/v1/holds", &transfer("A", "B", 1)).await.0, 200, "the chain has room for holds");
    let mut seconds = 2;
    let (hold, first) = loop {
        let (id, until_ms) = (bank.client().new_id(), wall_clock_ms() + 1_000 * seconds);
        let hold = json!({ "id": id, "from": "A", "to": "B", "amount": 7, "until_ms": until_ms });
        let (status, reply) = http.post("/v1/holds?wait=local", &hold).await;
        if status == 200 {
            break (hold, reply);
        }
        seconds *= 2;
        assert!(seconds < 100, "{reply}");
    };
    while wall_clock_ms() <= hold["until_ms"].as_u64().unwrap() {
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
    let (status, again) = http.post("/v1/holds?wait=local", &hold).await;
    assert_eq!((status, &again["seq"], &again["hold"]), (200, &first["seq"], &json!(7)), "{again}");
}

#[tokio::test]
async fn payments_that_are_made_together_are_all_made_or_none() {
    let bank = bank(100, &["A"]).await;
    let http = Http::of(&bank, "A").await;
    assert_eq!(http.post("/v1/accounts", &json!({ "account": "shop@A" })).await.0, 200);
    let key = format!("Idempotency-Key: {}", bank.client().new_id());
    let pay = async |transfers: [Value; 2], headers: &[&str]| {
        http.post_with("/v1/batches", &json!({ "together": true, "transfers": transfers }), headers).await
    };
    let codes = |reply: &Value| {
        let outcomes = reply["outcomes"].as_array().unwrap().iter();
        outcomes.map(|one| one["reason"]["code"].as_str().unwrap_or("paid").to_owned()).collect::<Vec<_>>()
    };
    let (status, reply) = pay([transfer("A", "B", 10), transfer("shop@A", "B", 1)], &[]).await;
    assert_eq!((status, codes(&reply)), (409, vec!["together".to_owned(), "insufficient_funds".to_owned()]), "{reply}");
    assert_eq!(spendable(&http, "A").await, 100);
    // The second payer spends money that it gets from the first. The repetition pays nothing.
    for _ in 0..2 {
        let (status, reply) = pay([transfer("A", "shop@A", 70), transfer("shop@A", "B", 60)], &[&key]).await;
        assert_eq!((status, codes(&reply)), (200, vec!["paid".to_owned(); 2]), "{reply}");
    }
    assert_eq!([spendable(&http, "A").await, spendable(&http, "shop@A").await], [30, 10]);
    let (status, reply) = pay([transfer("A", "B", 1), transfer("B", "A", 1)], &[]).await;
    assert_eq!((status, codes(&reply)), (409, vec!["together".to_owned(); 2]), "two nodes decide nothing together");
}

#[tokio::test]
async fn an_account_is_frozen_and_opened_again_and_closed_once_it_is_empty() {
    let bank = bank(100, &["A"]).await;
    let http = Http::of(&bank, "A").await;
    let set = async |state: &str| http.post("/v1/accounts/B/state", &json!({ "state": state })).await;
    let (status, reply) = set("frozen").await;
    assert_eq!((status, &reply["account"], &reply["state"]), (200, &json!("B"), &json!("frozen")), "{reply}");
    for read in ["local", "settled"] {
        assert_eq!(http.get(&format!("/v1/accounts/B?read={read}")).await.1["state"], "frozen");
    }
    assert_eq!(status_and_code(&http.post("/v1/transfers", &transfer("B", "A", 1)).await), (409, "frozen"));
    assert_eq!(http.post("/v1/transfers", &transfer("A", "B", 1)).await.0, 200);
    assert_eq!(status_and_code(&set("closed").await), (409, "not_empty"));
    assert_eq!(set("open").await.0, 200);
    assert_eq!(http.get("/v1/accounts/B").await.1["state"], Value::Null);
    assert_eq!(http.post("/v1/transfers?wait=settled", &transfer("B", "A", 101)).await.0, 200);
    assert_eq!(set("closed").await.0, 200);
    assert_eq!(status_and_code(&http.post("/v1/transfers", &transfer("A", "B", 1)).await), (409, "closed"));
    assert_eq!(set("melted").await.0, 400);
}

#[tokio::test]
async fn programs_count_in_the_smallest_unit_and_there_can_be_more_money() {
    let bank = bank(100, &["A"]).await;
    let http = Http::of(&bank, "A").await;
    assert!(bank.paxbank(&["unit", "EUR:2", "--yes"]).await.status.success());
    let (_, rights) = http.get("/v1/rights").await;
    assert_eq!((&rights["unit"], &rights["supply"]), (&json!({ "name": "EUR", "decimals": 2 }), &json!(true)));
    for path in ["/v1/transfers", "/v1/holds"] {
        // This can mean 20.00 or 20 cents.
        let body = r#"{"from": "A", "to": "B", "amount": 20.0, "reference": "R-1"}"#;
        assert_eq!(http.ask(path, &["--json", body]).await.0, 400, "{path}");
    }
    for _ in 0..2 {
        let (status, reply) = http.post("/v1/supply", &json!({ "total": 350, "account": "A" })).await;
        assert_eq!((status, &reply["total_text"]), (200, &json!("350")), "{reply}");
    }
    assert_eq!(spendable(&http, "A").await, 150);
    let (status, reply) = http.post("/v1/supply", &json!({ "total": 349, "account": "A" })).await;
    assert!(status == 403 && reply["error"]["message"].as_str().unwrap().contains("3.50 EUR"), "{reply}");
}

#[tokio::test]
async fn holds_and_batches_are_made_once_under_any_key() {
    let bank = bank(100, &["A", "B"]).await;
    let (http, other) = (Http::of(&bank, "A").await, Http::of(&bank, "B").await);
    let key = ["Idempotency-Key: 919108f7-52d1-4320-9bac-f847db4148a8"];
    let body = transfer("A", "B", 60);
    let ((status, held), (_, again)) =
        join(http.post_with("/v1/holds", &body, &key), other.post_with("/v1/holds", &body, &key)).await;
    assert_eq!((status, &held["hold"], &again["id"]), (200, &json!(60), &held["id"]), "{held} {again}");
    assert_eq!(spendable(&http, "A").await, 40);
    for changed in [transfer("A", "B", 10), transfer("A", "C", 60)] {
        assert_eq!(status_and_code(&http.post_with("/v1/holds", &changed, &key).await), (409, "conflict"));
    }

    // The key of the hold may also be that of its release, and a late retry reserves nothing.
    let release = format!("/v1/holds/{}/release", held["id"].as_str().unwrap());
    for _ in 0..2 {
        assert_eq!(http.post_with(&release, &json!({ "from": "A", "to": "B" }), &key).await.0, 200);
    }
    assert_eq!(other.post_with("/v1/holds", &body, &key).await.1["id"], held["id"]);
    assert_eq!(spendable(&http, "A").await, 100);
    assert_eq!(http.get("/v1/payments").await.1["payments"], json!([]), "the record of a key is no payment");

    let at_site = json!({ "from": "C", "at": "B", "to": "A", "amount": 5 });
    let (status, held) = other.post_with("/v1/holds", &at_site, &key).await;
    assert_eq!((status, &held["origin"]), (200, &json!("B")), "{held}");
    assert_eq!(http.post_with("/v1/holds", &at_site, &key).await.1["id"], held["id"]);

    let invoice = json!({ "from": "A", "to": "C", "amount": 4, "reference": "R-7" });
    let batch = json!({ "transfers": [transfer("A", "B", 1), transfer("A", "B", 1), invoice] });
    let group = json!({ "together": true, "transfers": [at_site, at_site] });
    for body in [batch, group] {
        let mut ids = Vec::new();
        for http in [&http, &other] {
            let (status, reply) = http.post_with("/v1/batches?wait=settled", &body, &key).await;
            let outcomes = reply["outcomes"].as_array().unwrap();
            assert!(status == 200 && outcomes.iter().all(|one| one["outcome"] == "approved"), "{reply}");
            ids.push(outcomes.iter().map(|one| one["id"].clone()).collect::<Vec<_>>());
        }
        assert_eq!(ids[0], ids[1]);
    }
    let total = async |account| http.get(&format!("/v1/accounts/{account}")).await.1["total"].clone();
    assert_eq!([total("A").await, total("B").await, total("C").await], [104, 102, 94]);
}

#[tokio::test]
async fn q4_a_charge_that_lists_one_payer_ends_the_whole_hold() {
    let bank = bank(1_000, &["A"]).await;
    let http = Http::of(&bank, "A").await;
    for command in ["upgrade", "open promo@A", "open guest@A"] {
        crate::common::commands::ends(&bank, 0, command).await;
    }

    // The rows of each request, and what the promotion and the guest keep of the 30 and the 70 that are held.
    for together in [None, Some(false), Some(true)] {
        for (rows, kept) in [
            (&[("guest@A", 40)][..], [30, 30]),
            (&[("guest@A", 80)], [20, 0]),
            (&[("promo@A", 0)], [30, 70]),
            (&[("guest@A", 40), ("promo@A", 5)], [25, 30]),
        ] {
            for (payer, total) in [("promo@A", 30), ("guest@A", 70)] {
                let refill = json!({ "from": "A", "to": payer, "fill_to": total });
                assert_eq!(http.post("/v1/transfers", &refill).await.0, 200);
            }
            if together.is_none() && rows.len() > 1 {
                continue;
            }
            let (_, hold) =
                http.post("/v1/holds", &json!({ "from": ["promo@A", "guest@A"], "to": "B", "amount": 100 })).await;

            let charge = |&(from, amount): &(&str, u64)| json!({ "from": from, "to": "B", "amount": amount, "from_hold": hold["id"], "reference": hold["id"] });
            let charges: Vec<_> = rows.iter().map(charge).collect();
            for attempt in ["first", "retry"] {
                let (status, answer) = match together {
                    None => http.post("/v1/transfers", &charges[0]).await,
                    Some(together) => {
                        http.post("/v1/batches", &json!({ "transfers": charges, "together": together })).await
                    }
                };
                assert!(status == 200 && !answer.to_string().contains(r#""code""#), "{attempt} of {rows:?}: {answer}");
                assert_eq!([spendable(&http, "promo@A").await, spendable(&http, "guest@A").await], kept, "{answer}");
            }
        }
    }
}

#[tokio::test]
async fn l18_the_pay_out_of_a_replaced_card_is_refused_and_names_the_new_card() {
    let bank = bank(1_000, &["A"]).await;
    let http = Http::of(&bank, "A").await;
    let setup = [
        "upgrade",
        "transfer A old@A 50 --open",
        "open lost@A",
        "open new@B",
        "replace old@A lost@A",
        "replace lost@A new@B",
    ];
    for command in setup {
        crate::common::commands::ends(&bank, 0, command).await;
    }
    bank.settled().await;

    let pay_out = |from: Value, to| json!({ "from": from, "to": to, "all": true, "reference": to });
    for (payers, headers) in
        [(json!("old@A"), &[][..]), (json!(["A", "old@A"]), &[]), (json!("old@A"), &["Paxbank-Till: C"])]
    {
        let answer = http.post_with("/v1/transfers", &pay_out(payers, "C"), headers).await;
        assert_eq!(
            (status_and_code(&answer), &answer.1["reason"]["account"]),
            ((409, "replaced"), &json!("new@B")),
            "{answer:?}"
        );
    }

    assert_eq!(http.post("/v1/transfers", &pay_out(json!("old@A"), "new@B")).await.0, 200);
    assert_eq!(http.post("/v1/transfers", &pay_out(json!("new@B"), "C")).await.1["amount"], 50);
}

#[tokio::test]
async fn l19_a_step_needs_a_key_and_only_the_short_form_keeps_the_rest() {
    let bank = bank(100, &["A"]).await;
    let http = Http::of(&bank, "A").await;
    let key = format!("Idempotency-Key: {}", bank.client().new_id());
    let (_, held) = http.post_with("/v1/holds", &transfer("A", "B", 60), &[&key]).await;
    let charge = |hold: &Value| format!("/v1/holds/{}/charge", hold.as_str().unwrap());

    let long = json!({ "from": "A", "to": "B", "amount": 5, "from_hold": held["id"], "keep": true, "reference": "x" });
    for (path, body) in [
        (charge(&held["id"]), json!({ "amount": 5, "keep": true })),
        (charge(&held["id"]), json!({ "amount": 0, "keep": true, "reference": "x" })),
        ("/v1/transfers".to_owned(), long.clone()),
        ("/v1/batches".to_owned(), json!({ "transfers": [long] })),
    ] {
        let (status, problem) = http.post(&path, &body).await;
        assert_eq!((status, &problem["error"]["code"]), (400, &json!("usage")), "{body}: {problem}");
    }

    // The first step may have the key of the hold, and its copies may overlap.
    let (path, step) = (charge(&held["id"]), json!({ "amount": 25, "keep": true, "metadata": { "job": "7" } }));
    let headers = [key.as_str()];
    let ((status, first), (_, copy)) =
        join(http.post_with(&path, &step, &headers), http.post_with(&path, &step, &headers)).await;
    assert_eq!((status, &first["amount"], &first["rest_held_text"]), (200, &json!(25), &json!("35")), "{first}");
    assert_eq!((&copy["id"], &copy["rest_hold"]), (&first["id"], &first["rest_hold"]));
    assert_eq!(spendable(&http, "A").await, 40);

    let second = json!({ "amount": 5, "keep": true, "reference": "second", "metadata": { "job": "7" } });
    assert_eq!(status_and_code(&http.post(&path, &second).await), (409, "not_held"));
    let (_, second) = http.post(&format!("{}?wait=settled", charge(&first["rest_hold"])), &second).await;
    assert_eq!((&second["rest_held"], second["height"].is_u64()), (&json!(30), true), "{second}");

    let (_, old) = http.get(&format!("/v1/transfers/{}", held["id"].as_str().unwrap())).await;
    assert_eq!((&old["hold_state"], &old["charged"]), (&json!("charged"), &json!(25)), "{old}");
}
