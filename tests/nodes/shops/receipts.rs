//! Tests of receipts (Q6), of the state of a hold (Q7), of voids (Q3), and of searches that fail.

use paxos_banking::client::Order;
use paxos_banking::ledger::Wait;
use paxos_banking::types::Amount;
use serde_json::{Value, json};

use super::tills::{assert_has, payment, with_header};
use crate::access::identities::{SecuredBank, all_ready};
use crate::common::bank::{Bank, NAMES, Stores, account, node};
use crate::common::commands::ends;
use crate::common::proxy::Way;
use crate::http::requests::{Http, bank};

async fn prepare(bank: &Bank, commands: &[&str]) {
    for command in commands {
        ends(bank, 0, command).await;
    }
    bank.settled().await;
}

#[tokio::test]
async fn q6_an_answer_has_what_the_customer_can_spend_whether_it_approves_or_refuses() {
    let bank = bank(1_000, &["C"]).await;
    let card = |name| format!("transfer C {name} 100 --open --till C --wait settled");
    prepare(&bank, &["open sales@C", &card("card-1"), &card("card-2"), &card("card-3")]).await;
    let till = with_header(&bank, "C", "Paxbank-Till: C").await;
    let pay = async |body: Value| till.post("/v1/transfers", &body).await;

    let held = till.post("/v1/holds", &payment("card-1", "sales", 30, "C-1")).await;
    assert_has(&held, 200, &json!({ "accounts/0/amount": 30, "accounts/0/available": 70, "kept": null }));
    let sale = pay(payment("card-1", "sales", 20, "C-2")).await;
    let rows = json!([
        { "account": "card-1@C", "side": "from", "amount": 20, "amount_text": "20", "available": 50, "available_text": "50" },
        { "account": "sales@C", "side": "to", "amount": 20, "amount_text": "20", "available": 20, "available_text": "20" },
    ]);
    assert_has(&sale, 200, &json!({ "accounts": rows, "kept": 20, "kept_text": "20", "balance": 80 }));
    assert_has(&till.get("/v1/accounts/card-1").await, 200, &json!({ "available": 50, "total": 80 }));
    let short = pay(payment("card-1", "sales", 51, "C-3")).await;
    assert_has(&short, 409, &json!({ "accounts/0/amount": 0, "accounts/0/available": 50, "kept": null }));
    let unknown = pay(payment("card-0", "sales", 1, "C-3")).await;
    assert_has(&unknown, 409, &json!({ "accounts/0/account": "sales@C", "accounts/1": null }));
    // No block has the credit at A yet.
    assert_has(&pay(payment("card-1", "A", 5, "C-4")).await, 200, &json!({ "accounts/1/available": 1_005 }));

    let refund = async |amount: u64| {
        till.post("/v1/refunds", &json!({ "of": "C-2", "amount": amount, "reference": amount.to_string() })).await
    };
    assert_has(&refund(8).await, 200, &json!({ "accounts/1/available": 53, "kept": null }));
    assert_has(&refund(13).await, 409, &json!({ "reason/code": "refund_too_large", "reason/left": 12 }));
    let by_id = json!({ "from": "card-1", "to": "sales", "amount": 20, "reference": "C-2", "id": sale.1["id"] });
    for retry in [payment("card-1", "sales", 20, "C-2"), by_id] {
        assert_has(&pay(retry).await, 200, &json!({ "kept": 12, "accounts/0/amount": 20, "accounts/0/available": 53 }));
    }

    prepare(&bank, &["replace card-2@C card-3@C"]).await;
    let lost = pay(payment(json!(["card-2", "card-3"]), "sales", 7, "C-5")).await;
    let old = json!({ "accounts/0/state": "frozen", "accounts/0/replaced_by": "card-3@C", "accounts/0/available": 0 });
    assert_has(&lost, 200, &old);
    assert_has(&lost, 200, &json!({ "accounts/1/available": 193, "parts/0/from_account": "card-3@C" }));
    assert_has(&till.get("/v1/accounts/card-2").await, 200, &json!({ "replaced_by": "card-3@C", "available": 0 }));
    let batch = till.post("/v1/batches", &json!({ "transfers": [payment("card-3", "sales", 1, "C-6")] })).await;
    assert_has(&batch, 200, &json!({ "outcomes/0/kept": 1, "outcomes/0/accounts": null }));

    let printed = bank.paxbank(&["transfer", "card-3", "sales", "2", "--till", "C"]).await;
    assert!(String::from_utf8_lossy(&printed.stdout).contains("\ncard-3@C has 190 available\n"), "{printed:?}");
    let order = Order::pay(account("card-3@C"), account("sales@C"), Amount::new(10));
    let receipt = bank.client().till_at(node("C")).send(&order).await.unwrap();
    assert_eq!((receipt.accounts[0].available, receipt.kept), (Amount::new(180), Some(Amount::new(10))));

    let period = "from_ms=0&to_ms=9000000000000&by=site&unsettled=true";
    assert_has(
        &till.get(&format!("/v1/turnover?{period}&account=sales")).await,
        200,
        &json!({ "totals/0/amount": 40 }),
    );
    for name in ["account", "payee", "accounts"] {
        let listed = till.get(&format!("/v1/payments?unsettled=true&{name}=sales")).await;
        assert_has(&listed, 200, &json!({ "payments/0/amount": 10 }));
    }
}

#[tokio::test]
async fn q3_a_void_gives_back_what_is_left_and_names_the_other_payments() {
    let bank = bank(1_000, &["B"]).await;
    let card = |name| format!("transfer B {name} 400 --open --till B --wait settled");
    prepare(&bank, &["open sales@B", &card("card-1"), &card("card-2")]).await;
    let till = with_header(&bank, "B", "Paxbank-Till: B").await;
    for together in [false, true] {
        let of = format!("sale {together}");
        assert_eq!(till.post("/v1/transfers", &payment("card-1", "sales", 30, &of)).await.0, 200);
        let rows = json!([{ "of": of, "amount": 10 }, { "of": of }]);
        let order = json!({ "transfers": rows, "together": together, "reference": format!("back {together}") });
        for _ in 0..2 {
            assert_has(
                &till.post("/v1/batches", &order).await,
                200,
                &json!({ "outcomes/1/outcome": "approved", "outcomes/1/amount": 20 }),
            );
        }
    }

    assert_eq!(till.post("/v1/transfers", &payment("card-1", "sales", 100, "B-1")).await.0, 200);
    let fee = till.post("/v1/transfers", &payment("card-2", "A", 3, "B-1")).await.1;
    let void = till.post("/v1/refunds", &json!({ "of": "B-1", "reference": "B-2" })).await;
    assert_has(&void, 200, &json!({ "amount": 100, "other_payments": [fee["id"]] }));
    let again = bank.paxbank(&["refund", "B-1", "--reference", "B-3", "--till", "B"]).await;
    let warning = format!("Warning: the payment {} has the same reference", fee["id"].as_str().unwrap());
    assert!(again.status.code() == Some(1) && String::from_utf8_lossy(&again.stdout).contains(&warning), "{again:?}");
    let unplanned = till.post("/v1/refunds", &json!({ "of": "B-0", "reference": "B-4" })).await;
    assert_has(&unplanned, 409, &json!({ "reason/code": "unknown_payment", "amount": null }));
}

#[tokio::test]
async fn c6_a_site_keeps_its_takings_and_knows_its_own_sales_while_it_is_cut_off() {
    let bank = bank(1_000, &["B"]).await;
    let sale = |amount, order| format!("transfer card-1 sales {amount} --till B --reference {order} --wait settled");
    let card = "transfer B card-1 900 --open --till B --wait settled";
    prepare(&bank, &["open sales@B", card, &sale(500, "B-1"), &sale(20, "B-2"), &sale(20, "B-3")]).await;
    for order in ["B-2", "B-3"] {
        prepare(&bank, &[&format!("refund {order} --reference C{order} --till C --wait settled")]).await;
    }
    for number in 0..20 {
        ends(&bank, 0, &format!("transfer B card-{number}@A 1 --open --till B")).await;
    }
    prepare(&bank, &["transfer B card-1@A 9 --till B"]).await;
    bank.set_around("B", Way::Cut);
    bank.until("B", |status| status.peers_up.is_empty()).await;

    let till = with_header(&bank, "B", "Paxbank-Till: B").await;
    let void = async |of: &str| till.post("/v1/refunds", &json!({ "of": of, "reference": format!("no {of}") })).await;
    assert_has(&void("B-1").await, 200, &json!({ "amount": 500 }));
    assert_eq!(till.post("/v1/transfers", &payment("card-1@A", "A", 5, "B-4")).await.0, 200);
    assert_has(&void("B-4").await, 409, &json!({ "reason/code": "refund_elsewhere" }));
}

#[tokio::test]
async fn a_till_with_few_rights_learns_how_a_hold_ended_and_takes_no_other_card() {
    let mut secured = SecuredBank::prepared().await;
    secured.certs("new", &["--client", "till", "--client", "desk"]).await;
    secured.write_access(
        "[client.admin]\ndebit = ['*@*']\nopen = ['*@*']\nmay = ['settle']\n\
         [site.C]\nparts = ['card-*@*']\n[client.till]\nat = 'C'\ntill = true\ndebit = ['card-*@*', 'sales@C']\n\
         [client.desk]\nat = 'B'\ntill = true\nread = ['*@*']\ndebit = ['*@B']\n",
    );
    for name in NAMES {
        secured.run(name).await;
    }
    secured.until(&secured.client("admin"), all_ready).await;
    let run = async |client: &str, status: i32, command: &str| -> Value {
        let arguments: Vec<_> = command.split(' ').chain(["--output=json"]).collect();
        let output = secured.paxbank(client, &arguments).await;
        assert_eq!(output.status.code(), Some(status), "{command}: {output:?}");
        serde_json::from_slice(&output.stdout).unwrap_or_default()
    };
    for card in ["card-7@A", "card-7@B", "card-7@C", "sales@C"] {
        run("admin", 0, &format!("transfer A {card} 50 --open --reference {card} --wait settled")).await;
    }
    run("admin", 0, "settle").await;

    let sale = run("till", 0, "transfer card-7 A 1").await;
    assert_eq!((&sale["accounts"][0]["customer"], &sale["accounts"][1]), (&json!(true), &Value::Null), "{sale}");
    for (order, end, state) in [("C-1", "charge {} 4", "charged"), ("C-2", "release {}", "ended")] {
        let hold = format!("hold card-7 sales 5 --reference {order}");
        let id = run("till", 0, &hold).await["id"].as_str().unwrap().to_owned();
        let look_up = format!("outcome {id} card-7@C");
        assert_eq!(run("till", 0, &look_up).await["hold_state"], "open");
        run("till", 0, &end.replace("{}", &id)).await;
        for _ in 0..2 {
            for answer in [run("till", 0, &look_up).await, run("till", 0, &hold).await] {
                assert_eq!(
                    (&answer["hold_state"], &answer["may_be_charged"]),
                    (&json!(state), &Value::Null),
                    "{answer}"
                );
            }
            run("admin", 0, "settle").await;
        }
    }

    let denied = secured.paxbank("desk", &["refund", "card-7@A", "--reference", "B-1"]).await;
    assert!(String::from_utf8_lossy(&denied.stderr).contains("card-7"), "{denied:?}");
    assert_eq!(run("admin", 0, "balance card-7@B").await["total"], 50);
    let doctor = secured.paxbank("admin", &["doctor"]).await;
    let warnings = String::from_utf8_lossy(&doctor.stdout).matches("its till cannot tell cards").count();
    assert_eq!(warnings, 1, "{doctor:?}");
}

#[tokio::test]
async fn d7_a_key_is_not_read_while_its_site_is_silent() {
    let bank = bank(100, &["A"]).await;
    let http = Http::of(&bank, "A").await;
    // The first try has taken the key for a reference, as it does while a clock is wrong.
    let key = bank.client().new_id().to_string();
    let first = http.post("/v1/transfers", &payment("B", "C", 10, &key)).await.1;
    let body = json!({ "from": "B", "to": "C", "amount": 10 });
    let header = format!("Idempotency-Key: {key}");
    bank.nodes["B"].signal("-STOP");
    let silent = http.post_with("/v1/transfers?within_ms=1500", &body, &[&header]).await;
    bank.nodes["B"].signal("-CONT");
    assert_has(&silent, 503, &json!({ "error/code": "not_all_heard" }));
    assert_has(&http.post_with("/v1/transfers", &body, &[&header]).await, 200, &json!({ "paid_before": first["id"] }));
}

#[tokio::test]
async fn q7_a_lost_charge_is_not_paid_again_if_its_hold_was_charged_many_blocks_later() {
    let bank = Bank::start(Stores::Redb, 1_000).await;
    let client = bank.client();
    let hold = ends(&bank, 0, "hold A B 500").await;
    let hold = hold["id"].as_str().unwrap();
    let lost = format!("from,to,amount,reference,action,id,block,hold\nA,B,200,R-1,pay,{},1,{hold}\n", client.new_id());
    for _ in 0..101 {
        bank.approved(&client, "A", "B", 1, Wait::Settled).await;
    }
    ends(&bank, 0, &format!("charge {hold} 200 --wait settled")).await;
    let file = bank.store_directory("lost.csv");
    std::fs::write(&file, lost).unwrap();
    let (_, replayed) = bank.json(&["run", file.to_str().unwrap()]).await;
    assert_eq!(replayed["transfers"][0]["reason"]["code"], "not_held", "{replayed}");
    assert_eq!(ends(&bank, 0, "balance A").await["total"], 699);
}
