//! Tests of further units with clients that do not know them: earlier releases, and those that connected before.

use std::time::Duration;

use paxos_banking::client::{Client, ClientOptions, Outcome, Payment};
use paxos_banking::ledger::{Answer, Opening, Wait};
use paxos_banking::types::{Amount, FurtherUnit, Height};
use paxos_banking::wire::client::{Ask, FailureCode, ReadLevel, Told};

use crate::bank::{self, account, three, transfers};

const WITHIN: Duration = Duration::from_secs(30);

fn further(word: &str, unit: &str) -> FurtherUnit {
    FurtherUnit::new(word.parse().unwrap(), unit.parse().unwrap())
}

async fn open(client: &Client, name: &str) {
    let opening = Opening { id: client.new_id(), account: account(name), wait: Wait::Settled };
    assert!(matches!(client.open(opening, WITHIN).await, Ok(Outcome::Approved(_))));
}

fn payment(client: &Client, from: &str, to: &str) -> Payment {
    Payment::new(client.new_id(), account(from), account(to), Amount::new(20))
}

/// Checks that a client of release 0.3.0 works with money, and neither moves nor sees points.
async fn assert_old_client_keeps_to_money(address: std::net::SocketAddr, points: &Payment, money: &Payment) {
    let mut old = bank::Client::greeted(address).await;
    assert!(matches!(old.ask(Ask::Greet { version: 2, newest: 5, token: None }).await, Told::Welcome(_)));
    let balance = Ask::Balance { account: points.from, read: ReadLevel::Local, seen: Height(0), within_ms: 5_000 };
    let supply = Ask::Supply { to: points.from, total: Amount::new(9_000), within_ms: 5_000 };
    for ask in [transfers(Wait::Local, 5_000, &[(1, "pts-shop@A", "pts-alice@A", 5)]), balance, supply] {
        let Told::Failed(failure) = old.ask(ask).await else { panic!("an old client has used points") };
        assert!(failure.code == FailureCode::Version && failure.message.contains("use paxbank 0.4.0"), "{failure}");
    }
    for (payment, shown) in [(points, 0), (money, 1)] {
        let Told::Traces { traces, .. } = old.ask(Ask::Trace { id: payment.id }).await else { panic!() };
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
    let (first, second) = tokio::join!(one.add_unit(points, WITHIN), other.add_unit(miles, WITHIN));
    let (named, lost) = match (first, second) {
        (Ok(_), Err(lost)) => (points, lost),
        (Err(lost), Ok(_)) => (miles, lost),
        both => panic!("one of two operators gets the word: {both:?}"),
    };
    assert!(lost.to_string().contains(&format!("pts-* count in {} already", named.unit)), "{lost}");
    one.add_unit(named, WITHIN).await.expect("the same unit again changes nothing");
    for name in ["pts-shop@A", "pts-alice@A", "card-1@B"] {
        open(&one, name).await;
    }
    let taken = one.add_unit(further("card", "cards:0"), WITHIN).await.unwrap_err().to_string();
    assert!(taken.contains("card-1@B exists"), "{taken}");
    one.supply(account("pts-shop@A"), Amount::new(1_000), WITHIN).await.unwrap();

    let points = payment(&early, "pts-shop@A", "pts-alice@A");
    let rejected = early.pay(&points, Wait::Local, WITHIN).await.unwrap_err().to_string();
    assert!(rejected.contains("the amount was read in another unit"), "{rejected}");
    assert_eq!(early.units_for_parsing(WITHIN).await.unwrap().of(points.from), named.unit);
    let money = payment(&early, "A", "B");
    for payment in [&points, &money] {
        assert!(matches!(early.pay(payment, Wait::Settled, WITHIN).await.unwrap().outcome, Outcome::Approved(_)));
    }
    assert_old_client_keeps_to_money(servers["A"].client_address(), &points, &money).await;
}
