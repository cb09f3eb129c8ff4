//! Tests of further units with clients that do not know them, because they have parsed their amounts before.

use std::assert_matches;
use std::time::Duration;

use paxos_banking::client::{Client, ClientOptions, Order, Outcome};
use paxos_banking::ledger::{LEVEL_FIRST, Request, Wait};
use paxos_banking::types::{Amount, FurtherUnit, Height};
use paxos_banking::wire::client::{Call, CallBody, FailureCode, ReadLevel, ReplyBody};
use paxos_banking::wire::frame::frame_of;

use crate::bank::{self, Plan, Sockets, account, three};
use crate::common::orders::send_request;
use crate::common::raw_client;

const WITHIN: Duration = Duration::from_secs(30);

fn further(word: &str, unit: &str) -> FurtherUnit {
    FurtherUnit::new(word.parse().unwrap(), unit.parse().unwrap())
}

async fn open(client: &Client, name: &str) {
    let receipt = client.send(&Order::open(account(name)).settled().within(WITHIN)).await.unwrap();
    assert_matches!(receipt.outcome, Outcome::Approved(_), "{receipt:?}");
}

fn payment(client: &Client, from: &str, to: &str) -> Request {
    Request { id: client.new_id(), from: account(from), to: account(to), amount: Amount::new(20), wait: Wait::Settled }
}

#[actix_rt::test]
async fn u5_no_client_moves_amounts_in_a_unit_that_it_does_not_know() {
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
        assert_matches!(send_request(&early, *payment, WITHIN).await.unwrap(), Outcome::Approved(_));
    }
    let mixed = payment(&early, "pts-shop@A", "B");
    assert!(!matches!(send_request(&early, mixed, WITHIN).await.unwrap(), Outcome::Approved(_)));
}

#[actix_rt::test]
async fn u5_a_question_that_waits_while_its_unit_arrives_is_checked_again() {
    let plan = Plan { settles_by_age: false, ..Plan::new("A", &["A"]) };
    let server = plan.start(Sockets::new().await, &[]).await;
    let (mut operator, within_ms) = (raw_client::Client::greeted(server.client_address()).await, 30_000);
    operator.until_ready().await;
    assert_matches!(
        operator.ask(CallBody::Upgrade { without: [].into(), within_ms }).await,
        ReplyBody::Upgraded { .. }
    );
    for (known, word) in [(0, "pts"), (1, "seat")] {
        let account = account(&format!("{word}-shop@A"));
        let open = CallBody::Open { id: raw_client::id(u128::from(known) + 1), account, wait: Wait::Local, within_ms };
        assert_matches!(operator.ask(open).await, ReplyBody::Outcomes(_));
        // The node admits all calls at once, and answers one after the other.
        let calls = [
            CallBody::FurtherUnit { further: further(word, &format!("{word}:0")), within_ms },
            CallBody::Settle { within_ms },
            CallBody::Supply { to: account, total: Amount::new(100_000), within_ms },
            CallBody::Balance { account, read: ReadLevel::Local, seen: Height(0), within_ms },
        ];
        let frames = calls.into_iter().flat_map(|ask| {
            let mut call = Call::new(9, ask);
            call.units_known = Some(known);
            frame_of(&call)
        });
        let mut client = raw_client::Client::greeted(server.client_address()).await;
        client.raw(&frames.collect::<Vec<_>>()).await;
        for expected in [None, None, Some(FailureCode::BadCall), Some(FailureCode::BadCall)] {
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
    let mut operator = raw_client::Client::greeted(server.client_address()).await;
    open(&client, "card-1@A").await;

    client.add_unit(further("card", "cards:3"), WITHIN).await.expect_err("an account has the prefix");
    assert_eq!(operator.status().await.levels.unwrap().chain, LEVEL_FIRST);

    client.add_unit(further("pts", "PTS:0"), WITHIN).await.unwrap();
    client.add_unit(further("pts", "miles:3"), WITHIN).await.expect_err("the word is taken");
    client.name_unit("PTS:3".parse().unwrap(), WITHIN).await.expect_err("the name is taken");
}
