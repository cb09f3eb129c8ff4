//! Provokes each refusal through `Client::send`, and compares the result with the answer to the same request over HTTP.
//!
//! Two refusals need a special bank. `site_limit` is tested in `access/stolen.rs`, and `expired` with the `Cluster`.

use std::time::Duration;

use paxos_banking::client::{Client, End, Legs, Order, OrderResult, Period, Receipt, Refill, Refusal};
use paxos_banking::ledger::AccountState::{Closed, Open};
use paxos_banking::types::Amount;
use serde_json::{Value, json};

use crate::access::rights;
use crate::common::bank::{Bank, NAMES, Stores, account, node};
use crate::common::commands::succeeds;
use crate::common::process::PATIENCE;
use crate::common::proxy::Way;
use crate::http::requests::{self as http, Http, transfer};

/// The two ways to reach one bank.
struct Callers {
    client: Client,
    http: Http,
}

impl Callers {
    async fn of(bank: &Bank) -> Self {
        Self { client: bank.client(), http: Http::of(bank, "A").await }
    }

    async fn result<L: Legs<Receipts = Receipt>>(&self, order: Order<L>) -> OrderResult {
        self.client.send(&order).await.unwrap().result()
    }

    /// Checks that an order has this refusal, and that the same request over HTTP gets its code.
    async fn refuse<L: Legs<Receipts = Receipt>>(&self, expected: Refusal, order: Order<L>, path: &str, body: Value) {
        let (_, answer) = self.http.post(&format!("/v1/{path}"), &body).await;
        assert_eq!(answer["reason"]["code"], expected.code(), "{answer}");
        assert_eq!(self.result(order).await, OrderResult::Refused(expected));
    }

    async fn refuse_payment(&self, expected: Refusal, from: &str, to: &str, amount: u64) {
        self.refuse(expected, pay(from, to, amount), "transfers", transfer(from, to, amount)).await;
    }
}

fn pay(from: &str, to: &str, amount: u64) -> Order {
    Order::pay(account(from), account(to), Amount::new(amount))
}

fn paid(amount: u64) -> OrderResult {
    OrderResult::Paid { amount: Amount::new(amount) }
}

fn with(mut body: Value, field: &str, value: impl Into<Value>) -> Value {
    body[field] = value.into();
    body
}

async fn prepare(bank: &Bank, commands: &[&str]) {
    for command in commands {
        succeeds(bank, command).await;
    }
    bank.settled().await;
}

#[tokio::test]
async fn refused_payments_holds_and_refunds_have_the_codes_of_http() {
    let bank = http::bank(100, &["A"]).await;
    let callers = Callers::of(&bank).await;
    let client = &callers.client;

    let too_little = Refusal::InsufficientFunds { spendable: Amount::new(100), not_heard: [].into() };
    callers.refuse_payment(too_little, "A", "B", 101).await;
    callers.refuse_payment(Refusal::UnknownAccount { account: account("nobody@A") }, "A", "nobody@A", 1).await;
    // HTTP rejects this amount when it reads the request.
    assert_eq!(callers.result(pay("A", "B", 0)).await, OrderResult::Refused(Refusal::AmountZero));
    callers.refuse_payment(Refusal::SameAccount, "A", "A", 1).await;

    let id = client.new_id();
    assert_eq!(
        client.cancel(id, account("A"), PATIENCE).await.unwrap().result(),
        OrderResult::Refused(Refusal::Cancelled)
    );
    let body = with(transfer("A", "B", 1), "id", json!(id));
    callers.refuse(Refusal::Cancelled, pay("A", "B", 1).id(id), "transfers", body).await;

    let group = client.send(&Order::group([pay("A", "B", 1), pay("A", "C", 500)])).await.unwrap();
    assert_eq!(group[0].as_ref().unwrap().result(), OrderResult::Refused(Refusal::Together));
    let body = json!({ "together": true, "transfers": [transfer("A", "B", 1), transfer("A", "C", 500)] });
    assert_eq!(callers.http.post("/v1/batches", &body).await.1["outcomes"][0]["reason"]["code"], "together");

    let body = with(transfer("A", "B", 1), "until_ms", 1_000);
    callers.refuse(Refusal::TooLate, pay("A", "B", 1).until(1_000), "holds", body).await;
    let hold = client.send(&Order::hold(account("A"), account("B"), Amount::new(5))).await.unwrap().id.unwrap();
    let charge = |amount| Order::charge_hold(hold, Amount::new(amount));
    let path = format!("holds/{hold}/charge");
    callers.refuse(Refusal::MoreThanHeld, charge(6), &path, json!({ "amount": 6 })).await;
    assert_eq!(callers.result(charge(5)).await, paid(5));
    callers.refuse(Refusal::NotHeld, charge(1), &path, json!({ "amount": 1 })).await;

    assert_eq!(callers.result(pay("A", "B", 20).reference("sale").settled()).await, paid(20));
    let too_large = Refusal::RefundTooLarge { left: Some(Amount::new(20)) };
    let refund = Order::refund_of("sale", Some(Amount::new(21))).reference("refund 1");
    callers.refuse(too_large, refund, "refunds", json!({ "of": "sale", "amount": 21, "reference": "refund 2" })).await;
    let refund = Order::refund(id, account("A"), account("B"), Amount::new(1));
    let body = with(transfer("A", "B", 1), "refund_of", json!(id));
    callers.refuse(Refusal::UnknownPayment, refund, "transfers", body).await;

    // The client itself rejects these orders, so they are errors, with the same codes.
    let long_note = "x".repeat(1_000);
    for (code, order, path, body) in [
        (
            "conflict",
            pay("A", "B", 21).reference("sale"),
            "transfers",
            with(transfer("A", "B", 21), "reference", "sale"),
        ),
        ("details", pay("A", "B", 1).note(&long_note), "transfers", with(transfer("A", "B", 1), "note", &*long_note)),
        ("at", pay("A", "B", 1).alone(), "transfers", with(transfer("A", "B", 1), "alone", true)),
        (
            "unknown_payment",
            Order::refund_of("x", None).reference("y"),
            "refunds",
            json!({ "of": "x", "reference": "y" }),
        ),
    ] {
        let (_, answer) = callers.http.post(&format!("/v1/{path}"), &body).await;
        assert!(answer["reason"]["code"] == code || answer["error"]["code"] == code, "{code}: {answer}");
        assert_eq!(client.send(&order).await.unwrap_err().code(), code);
    }
}

#[tokio::test]
async fn refusals_that_depend_on_the_state_of_an_account_have_the_codes_of_http() {
    let mut bank = Bank::prepared(Stores::Redb, 0).await;
    let accounts = ["A", "B", "frozen@A", "closed@A", "old@A", "new@A", "gift-1@A", "bob..A@B"];
    let accounts = accounts.map(|name| (name, if name == "closed@A" { 0 } else { 100 }));
    for name in NAMES {
        let arguments = [bank.arguments_with(name, &accounts), vec!["--http-listen=127.0.0.1:0".to_owned()]].concat();
        bank.run_with(name, &arguments).await;
    }
    bank.all_ready().await;
    let setup = [
        "freeze frozen@A",
        "close closed@A",
        "replace old@A new@A",
        "expiry --for gift-* --rest-to A",
        "expire gift-1@A --on 2020-01-01",
        "unit PTS:0 --for pts-* --yes",
        "open pts-1@A",
    ];
    prepare(&bank, &setup).await;
    let callers = Callers::of(&bank).await;

    callers.refuse_payment(Refusal::Frozen, "frozen@A", "B", 1).await;
    callers.refuse_payment(Refusal::Closed { account: None }, "A", "closed@A", 1).await;
    callers.refuse_payment(Refusal::AccountExpired { account: None }, "gift-1@A", "B", 1).await;
    callers.refuse_payment(Refusal::AccountExpired { account: Some(account("gift-1@A")) }, "A", "gift-1@A", 1).await;
    callers.refuse_payment(Refusal::OtherUnit, "A", "pts-1@A", 1).await;

    for (refusal, name) in [
        (Refusal::AccountExists { account: account("new@A") }, "new@A"),
        (Refusal::NameOfShare { account: account("ann@A") }, "ann..A@B"),
        (Refusal::NameTaken { account: account("bob@A") }, "bob@A"),
    ] {
        callers.refuse(refusal, Order::open(account(name)), "accounts", json!({ "account": name })).await;
    }
    for (refusal, name) in [(Refusal::NotEmpty, "new@A"), (Refusal::NotHome { home: node("A") }, "new..A@B")] {
        let order = Order::set_state(account(name), Closed);
        callers.refuse(refusal, order, &format!("accounts/{name}/state"), json!({ "state": "closed" })).await;
    }
    let reopen = Order::set_state(account("frozen@A"), Open).at(node("B"));
    callers.refuse(Refusal::NotFrozen, reopen, "accounts/frozen@A/state", json!({ "state": "open", "at": "B" })).await;
    for (refusal, old, new) in [
        (Refusal::Replaced { successor: account("new@A") }, "old@A", "B"),
        (Refusal::NotOpen { account: account("frozen@A") }, "new@A", "frozen@A"),
    ] {
        let order = Order::replace(account(old), account(new));
        callers.refuse(refusal, order, &format!("accounts/{old}/replace"), json!({ "to": new })).await;
    }

    let card = account("new@A");
    let body = json!({ "expires_ms": 1_u64 << 41 });
    callers.refuse(Refusal::NoExpiryRule, Order::expire(card, End::At(1 << 41)), "accounts/new@A/expiry", body).await;
    callers.refuse(Refusal::NoRefill, Order::stop_refill(card), "accounts/new@A/refill", json!({ "stop": true })).await;
    let refill = Order::refill(card, Refill::new(account("B"), Amount::new(5), Period::Month));
    let body = json!({ "total": 5, "from": "B", "every": "month" });
    callers.refuse(Refusal::OtherHome, refill, "accounts/new@A/refill", body).await;
}

#[tokio::test]
async fn refusals_of_an_offline_site_have_the_codes_of_http() {
    let bank = http::bank(100, &["A"]).await;
    let callers = Callers::of(&bank).await;
    let sale = callers.client.send(&pay("A", "B", 4).at(node("A")).alone().settled()).await.unwrap().id.unwrap();
    prepare(&bank, &["open card@C", "transfer C card@C 50"]).await;
    bank.set_around("A", Way::Cut);
    bank.until("A", |status| status.peers_up.is_empty()).await;
    let locally = |body| with(with(body, "at", "A"), "alone", true);

    let not_heard = [node("B"), node("C")].into();
    let cut_off = Refusal::CutOff { spendable: Amount::ZERO, total: Amount::new(50), not_heard };
    let order = pay("card@C", "A", 10).at(node("A")).alone();
    callers.refuse(cut_off, order, "transfers", locally(transfer("card@C", "A", 10))).await;

    let refund = Order::refund(sale, account("B"), account("A"), Amount::new(1)).at(node("A")).alone();
    let body = locally(with(transfer("B", "A", 1), "refund_of", json!(sale)));
    callers.refuse(Refusal::RefundElsewhere { site: node("B") }, refund, "transfers", body).await;

    let order = pay("A", "B", 1_000).within(Duration::from_millis(500));
    callers.refuse(Refusal::TooLate, order, "transfers?within_ms=500", transfer("A", "B", 1_000)).await;
}

#[tokio::test]
async fn refusals_that_depend_on_permissions_have_the_codes_of_http() {
    let known = rights::bank().await;
    let callers_as = async |name: &str| {
        let token = rights::token(name);
        let more = ["--cacert", &known.file("bank.pem"), "--header", &format!("Authorization: Bearer {token}")];
        let http = Http { more: more.map(str::to_owned).into(), ..Http::of(&known.bank, "A").await };
        Callers { client: known.client_with(&token), http }
    };
    let payer = callers_as("payer").await;
    let id = payer.client.new_id();
    let body = json!({ "from": "A", "to": "B", "all": true });
    payer.refuse(Refusal::OverLimit, Order::all(account("A"), account("B")).id(id), "transfers", body).await;

    // The clerk may read the payee, but not the payer.
    let clerk = callers_as("clerk").await;
    assert_eq!(clerk.client.find(id, PATIENCE).await.unwrap().found[0].refusal(), Some(Refusal::Withheld));
    assert_eq!(clerk.http.get(&format!("/v1/transfers/{id}")).await.1["reason"]["code"], "withheld");
}

#[tokio::test]
async fn a_retry_has_the_amount_that_still_stands() {
    let bank = Bank::start(Stores::Redb, 100).await;
    let client = bank.client();
    let result = async |order: &Order| client.send(order).await.unwrap().result();
    let refunded = |amount| OrderResult::Refunded { amount: Amount::new(amount) };

    // A retry is recognised by its reference or by its id.
    let id = client.new_id();
    for (sale, name) in
        [(pay("A", "B", 20).reference("sale"), "sale".to_owned()), (pay("A", "B", 20).id(id), id.to_string())]
    {
        assert_eq!(result(&sale.clone().settled()).await, paid(20));
        let refund = Order::refund_of(&name, Some(Amount::new(8))).reference(&format!("part of {name}")).settled();
        assert_eq!(result(&refund).await, paid(8));
        // The payee's site has made the refund, and the payer's site learns of it with the block.
        bank.settled().await;
        assert_eq!(result(&sale).await, paid(12));
        let void = Order::refund_of(&name, None).reference(&format!("rest of {name}")).settled();
        assert_eq!(result(&void).await, paid(12));
        bank.settled().await;
        assert_eq!(result(&sale).await, refunded(20));
        assert_eq!(client.send(&Order::batch([sale])).await.unwrap()[0].as_ref().unwrap().result(), refunded(20));
    }
    assert_eq!(client.cancel(id, account("A"), PATIENCE).await.unwrap().result(), refunded(20));
    assert_eq!(client.find(id, PATIENCE).await.unwrap().receipt().unwrap().result(), refunded(20));

    for (charged, expected) in [(3, paid(3)), (0, refunded(9))] {
        let hold = Order::hold(account("A"), account("B"), Amount::new(9)).reference(&format!("room {charged}"));
        let id = client.send(&hold).await.unwrap().id.unwrap();
        assert_eq!(result(&hold).await, paid(9));
        assert_eq!(result(&Order::charge_hold(id, Amount::new(charged))).await, paid(charged));
        assert_eq!(result(&hold).await, expected);
    }
    assert_eq!(result(&Order::fill_to(account("A"), account("B"), Amount::new(1))).await, paid(0));
}
