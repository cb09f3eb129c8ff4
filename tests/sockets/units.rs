//! Tests of further units with clients that do not know them: earlier releases, and those that connected before.

use std::net::SocketAddr;
use std::time::Duration;

use paxos_banking::client::{Client, ClientOptions, Order, Outcome};
use paxos_banking::ledger::{AccountState, Answer, Details, LEVEL_WITH_EXTENDED_UNITS, Request, Wait};
use paxos_banking::types::{Amount, FurtherUnit, Height, Seq, Unit};
use paxos_banking::wire::client::{
    CALL_LIMITS, CallBody, CallFrame, FailureCode, ReadLevel, ReplyBody, ReplyFrame, StatementQuery, Transfer,
};
use paxos_banking::wire::frame::{frame_of, read_value};

use crate::bank::{self, Plan, Sockets, account, three};
use crate::common::orders::send_request;
use crate::common::raw_client::{self, transfers};
use crate::names::assert_too_old;

const WITHIN: Duration = Duration::from_secs(30);

fn further(word: &str, unit: &str) -> FurtherUnit {
    FurtherUnit::new(word.parse().unwrap(), unit.parse().unwrap())
}

pub async fn open(client: &Client, name: &str) {
    let receipt = client.send(&Order::open(account(name)).settled().within(WITHIN)).await.unwrap();
    assert!(matches!(receipt.outcome, Outcome::Approved(_)), "{receipt:?}");
}

fn payment(client: &Client, from: &str, to: &str) -> Request {
    Request { id: client.new_id(), from: account(from), to: account(to), amount: Amount::new(20), wait: Wait::Settled }
}

pub async fn client_of_version(address: SocketAddr, newest: u32) -> raw_client::Client {
    let mut client = raw_client::Client::greeted(address).await;
    assert!(matches!(client.ask(CallBody::Greet { version: 2, newest, token: None }).await, ReplyBody::Welcome(_)));
    client
}

/// Returns a call of each kind that names the payer of a payment, and the calls that follow chain and log.
fn calls_about(payment: &Request) -> Vec<CallBody> {
    let (account, read, seen, within_ms) = (payment.from, ReadLevel::Local, Height(0), 5_000);
    let (id, wait, until_ms) = (raw_client::id(1), Wait::Local, u64::MAX);
    let transfer = Transfer(id, account, payment.to, Amount::new(5));
    let hold = vec![(0, Details::default().held_until(1))];
    vec![
        CallBody::Transfers { wait, within_ms, transfers: vec![transfer] },
        CallBody::Pay { wait, within_ms, until_ms, transfers: vec![transfer], details: hold },
        CallBody::PayUpTo { within_ms, until_ms, transfer, details: Details::default() },
        CallBody::Supply { to: account, total: Amount::new(9_000), within_ms },
        CallBody::Cancel { id, account },
        CallBody::Set { id, account, state: AccountState::Frozen, wait, within_ms },
        CallBody::Balance { account, read, seen, within_ms },
        CallBody::WholeBalance { account, read, seen, within_ms },
        CallBody::Holds { account },
        CallBody::HoldPage { account, after: None, count: 1, seen },
        CallBody::Statement(StatementQuery::new(account)),
        CallBody::Chain { from: Height(1), to: Height(99) },
        CallBody::Log { from: Seq(1) },
    ]
}

/// Checks that a client of release 0.3.0 works with money, and neither moves nor sees points.
async fn assert_old_client_keeps_to_money(address: SocketAddr, [points, mixed, money]: [&Request; 3]) {
    let mut old = client_of_version(address, 5).await;
    for ask in calls_about(points) {
        let ReplyBody::Failed(failure) = old.ask(ask.clone()).await else { panic!("an old client has used {ask:?}") };
        assert!(failure.code == FailureCode::Version && failure.message.contains("0.4.0"), "{ask:?}: {failure}");
    }
    for (payment, shown) in [(points, 0), (mixed, 0), (money, 1)] {
        let ReplyBody::Traces { traces, .. } = old.ask(CallBody::Trace { id: payment.id }).await else { panic!() };
        assert_eq!(traces.len(), shown, "{payment:?}");
    }
    let tag = old.send(transfers(Wait::Local, 5_000, &[(2, "A", "B", 5)])).await;
    assert!(matches!(old.outcomes(tag, 1).await[&0], Answer::Approved(_)));
}

#[actix_rt::test]
async fn u5_u7_no_client_moves_or_sees_amounts_in_a_unit_that_it_does_not_know() {
    let servers = three().await;
    let client = |name: &str| Client::new([servers[name].client_address().to_string()], ClientOptions::default());
    let [early, one, other] = ["A", "B", "C"].map(|name| client(name).unwrap());
    assert_eq!(early.units_for_parsing(WITHIN).await.unwrap().further(), []);

    let [points, miles] = [further("pts", "PTS:0"), further("pts", "miles:0")];
    let (first, second) = futures_util::future::join(one.add_unit(points, WITHIN), other.add_unit(miles, WITHIN)).await;
    let (named, lost) = match (first, second) {
        (Ok(_), Err(lost)) => (points, lost),
        (Err(lost), Ok(_)) => (miles, lost),
        both => panic!("one of two operators gets the word: {both:?}"),
    };
    assert!(lost.to_string().contains(&format!("pts-* already have the unit {}", named.unit)), "{lost}");
    one.add_unit(named, WITHIN).await.expect("the same unit again changes nothing");
    for name in ["pts-shop@A", "pts-alice@A", "card-1@B"] {
        open(&one, name).await;
    }
    let taken = one.add_unit(further("card", "cards:0"), WITHIN).await.unwrap_err().to_string();
    assert!(taken.contains("card-1@B already exists"), "{taken}");
    one.supply(account("pts-shop@A"), Amount::new(1_000), WITHIN).await.unwrap();

    let points = payment(&early, "pts-shop@A", "pts-alice@A");
    let rejected = send_request(&early, points, WITHIN).await.unwrap_err().to_string();
    assert!(rejected.contains("the amount was read in another unit"), "{rejected}");
    assert_eq!(early.units_for_parsing(WITHIN).await.unwrap().of(points.from), named.unit);
    let money = payment(&early, "A", "B");
    for payment in [&points, &money] {
        assert!(matches!(send_request(&early, *payment, WITHIN).await.unwrap(), Outcome::Approved(_)));
    }
    let mixed = payment(&early, "pts-shop@A", "B");
    assert!(!matches!(send_request(&early, mixed, WITHIN).await.unwrap(), Outcome::Approved(_)));
    assert_old_client_keeps_to_money(servers["A"].client_address(), [&points, &mixed, &money]).await;
}

#[actix_rt::test]
async fn u5_u7_a_question_that_waits_while_its_unit_arrives_is_checked_again() {
    let plan = Plan { settles_by_age: false, ..Plan::new("A", &["A"]) };
    let server = plan.start(Sockets::new().await, &[]).await;
    let (mut operator, within_ms) = (client_of_version(server.client_address(), 6).await, 30_000);
    operator.until_ready().await;
    assert!(matches!(
        operator.ask(CallBody::Upgrade { without: [].into(), within_ms }).await,
        ReplyBody::Upgraded { .. }
    ));
    for (known, version, word, code) in [(0, 6, "pts", FailureCode::BadCall), (1, 5, "seat", FailureCode::Version)] {
        let account = account(&format!("{word}-shop@A"));
        let open = CallBody::Open { id: raw_client::id(version.into()), account, wait: Wait::Local, within_ms };
        assert!(matches!(operator.ask(open).await, ReplyBody::Outcomes(_)));
        // The node admits all calls at once, and answers one after the other.
        let calls = [
            CallBody::FurtherUnit { further: further(word, &format!("{word}:0")), within_ms },
            CallBody::Settle { within_ms },
            CallBody::Supply { to: account, total: Amount::new(100_000), within_ms },
            CallBody::Balance { account, read: ReadLevel::Local, seen: Height(0), within_ms },
        ];
        let frames = calls.into_iter().flat_map(|ask| frame_of(&CallFrame::new(9, ask, Some(known))));
        let mut client = client_of_version(server.client_address(), version).await;
        client.raw(&frames.collect::<Vec<_>>()).await;
        for expected in [None, None, Some(code), Some(code)] {
            let told = client.reply().await.unwrap().told;
            assert_eq!(
                if let ReplyBody::Failed(failure) = &told { Some(failure.code) } else { None },
                expected,
                "{told:?}"
            );
        }
        assert_eq!(operator.status().await.levels.unwrap().total_for(account), Some(Amount::ZERO));
    }
}

#[actix_rt::test]
async fn l12_an_impossible_unit_leaves_the_format_level_as_it_is() {
    let server = bank::alone().await;
    let client = Client::new([server.client_address().to_string()], ClientOptions::default()).unwrap();
    client.add_unit(further("pts", "PTS:0"), WITHIN).await.unwrap();
    open(&client, "card-1@A").await;

    let mut operator = client_of_version(server.client_address(), 6).await;
    let before = operator.status().await.levels.unwrap().chain;
    assert!(before < LEVEL_WITH_EXTENDED_UNITS, "{before}");

    // Three decimals would need the next level.
    client.add_unit(further("pts", "miles:3"), WITHIN).await.expect_err("the word is taken");
    client.add_unit(further("card", "cards:3"), WITHIN).await.expect_err("an account has the prefix");
    client.name_unit("PTS:3".parse().unwrap(), WITHIN).await.expect_err("the name is taken");

    assert_eq!(operator.status().await.levels.unwrap().chain, before);
}

#[actix_rt::test]
async fn u8_an_earlier_client_keeps_to_the_units_with_up_to_two_decimals() {
    let server = bank::alone().await;
    let address = server.client_address();
    let new = Client::new([address.to_string()], ClientOptions::default()).unwrap();
    new.name_unit("USD:6".parse().unwrap(), WITHIN).await.unwrap();
    let hello = CallBody::Greet { version: 2, newest: 6, token: None };
    assert_too_old(&mut raw_client::Client::connect(address).await, hello.clone()).await;

    let points = further("pts", "PTS:0");
    for (unit, name) in [(further("kw", "KWD"), "kw-shop@A"), (points, "pts-shop@A")] {
        new.add_unit(unit, WITHIN).await.unwrap();
        open(&new, name).await;
    }
    let mut old = raw_client::Client::connect(address).await;
    old.send(hello).await;
    let frame: ReplyFrame = read_value(&mut old.stream, &CALL_LIMITS).await.unwrap();
    assert!(matches!(frame.told, ReplyBody::Welcome(welcome) if welcome.unit == Some(Unit::NONE)));
    assert_eq!(frame.further_units, [points]);
    let levels = old.status().await.levels.unwrap();
    assert_eq!((levels.unit, levels.total, levels.units().further()), (Unit::NONE, None, &[points][..]));
    for name in ["A", "kw-shop@A"] {
        for ask in calls_about(&payment(&new, name, "pts-shop@A")) {
            assert_too_old(&mut old, ask).await;
        }
    }
    // The points are the second further unit of the bank, and the first that this client knows.
    let supply = CallBody::Supply { to: account("pts-shop@A"), total: Amount::new(9), within_ms: 30_000 };
    old.raw(&frame_of(&CallFrame::new(99, supply, Some(1)))).await;
    assert!(matches!(old.reply().await.unwrap().told, ReplyBody::Settled { .. }));

    let balance =
        CallBody::Balance { account: account("A"), read: ReadLevel::Local, seen: Height(0), within_ms: 5_000 };
    let without_units = client_of_version(address, 4).await.ask(balance).await;
    assert!(matches!(without_units, ReplyBody::Balance(_)), "{without_units:?}");
}
