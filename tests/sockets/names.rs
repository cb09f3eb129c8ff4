//! Tests of extended names with the clients of earlier releases, and in the largest call.

use std::collections::BTreeMap;
use std::path::Path;

use paxos_banking::client::{Client, ClientOptions, Order, Outcome};
use paxos_banking::ledger::{Answer, Details, Verdict, Wait};
use paxos_banking::node::server::Server;
use paxos_banking::types::{AccountId, Amount, Height, Seq, TransferId};
use paxos_banking::wire::client::{
    AccountsQuery, CALL_LIMITS, Call, CallBody, FailureCode, PaymentsQuery, ReadLevel, ReplyBody, StatementQuery,
    TRANSFERS_MAX, Transfer,
};
use paxos_banking::wire::frame::frame_of;

use crate::bank::{Plan, account, node, three_of};
use crate::common::raw_client::{self, PATIENCE};
use crate::units::{client_of_version, open};

/// An account that all releases can name, unlike its shares.
const CARD: &str = "a-card-with-a-name-of-32-letters@A";
const CUSTOMER: &str = "c:1@A";

async fn pay(client: &Client, order: Order) -> TransferId {
    let receipt = client.send(&order.settled().within(PATIENCE)).await.unwrap();
    assert!(matches!(receipt.outcome, Outcome::Approved(_)), "{receipt:?}");
    receipt.id.unwrap()
}

pub async fn assert_too_old(old: &mut raw_client::Client, ask: CallBody) {
    let ReplyBody::Failed(failure) = old.ask(ask.clone()).await else { panic!("an old client has used {ask:?}") };
    assert!(failure.code == FailureCode::Version && failure.message.contains("0.5.0"), "{ask:?}: {failure}");
}

async fn assert_lists_have_short_names(old: &mut raw_client::Client) {
    let mut query = AccountsQuery::default();
    query.count = 2;
    let ReplyBody::Accounts(page) = old.ask(CallBody::Accounts(query)).await else { panic!() };
    let listed: Vec<_> = page.accounts.iter().map(|listed| (listed.account, listed.total.units())).collect();
    assert_eq!(listed, [(account("A"), 30), (account(CARD), 40)]);
    let ReplyBody::Payments(page) = old.ask(CallBody::Payments(Box::<PaymentsQuery>::default())).await else {
        panic!()
    };
    let payers: Vec<_> = page.payments.iter().map(|payment| (payment.from, payment.at)).collect();
    assert_eq!(payers, [(account(CARD), Some(node("B"))), (account("A"), None)]);
    assert_eq!(old.ask(CallBody::Holds { account: account("B") }).await, ReplyBody::Holds(Vec::new()));
    let ReplyBody::Statement(page) = old.ask(CallBody::Statement(StatementQuery::new(account("C")))).await else {
        panic!()
    };
    assert_eq!(page.entries[0].other, Some(account(CARD)));
}

#[actix_rt::test]
async fn n3_an_earlier_client_gets_no_extended_name_and_no_wrong_sum() {
    // Lists and statements need an index, and so a disk.
    let directory = tempfile::tempdir().unwrap();
    let store = || format!("redb:{}", directory.path().display()).parse().unwrap();
    let servers = three_of(|plan| Plan { store: store(), ..plan }, None).await;
    let address = servers["A"].client_address();
    let new = Client::new([address.to_string()], ClientOptions::default()).unwrap();
    open(&new, CARD).await;
    pay(&new, Order::pay(account("A"), account(CARD), Amount::new(50))).await;
    // The share is the first extended name of this bank.
    pay(&new, Order::pay(account(CARD).at(node("B")).unwrap(), account("C"), Amount::new(10))).await;
    open(&new, CUSTOMER).await;
    let loaded = pay(&new, Order::pay(account("A"), account(CUSTOMER), Amount::new(20)).reference("R-1")).await;
    let until_ms = new.new_id().unix_ms() + 600_000;
    pay(&new, Order::pay(account(CUSTOMER), account("B"), Amount::new(5)).until(until_ms)).await;

    let (read, seen, within_ms) = (ReadLevel::Local, Height(0), 5_000);
    let mut old = client_of_version(address, 6).await;
    assert_lists_have_short_names(&mut old).await;
    let whole = CallBody::WholeBalance { account: account(CARD), read, seen, within_ms };
    let ReplyBody::WholeBalance { balance, .. } = old.ask(whole).await else { panic!() };
    assert_eq!((balance.total.units(), balance.parts[1].account), (40, account("..@B")));
    for ask in [
        CallBody::Balance { account: account(CUSTOMER), read, seen, within_ms },
        raw_client::transfers(Wait::Local, within_ms, &[(1, "A", CUSTOMER, 1)]),
        CallBody::Statement(StatementQuery::new(account("A"))),
        CallBody::Trace { id: loaded },
        CallBody::Refer { reference: "R-1".into() },
        CallBody::Chain { from: Height(1), to: Height(99) },
        CallBody::Log { from: Seq(1) },
    ] {
        assert_too_old(&mut old, ask).await;
    }
    let cancelled = new.new_id();
    new.cancel(cancelled, account(CARD), PATIENCE).await.unwrap();
    let mut at_site = client_of_version(servers["B"].client_address(), 6).await;
    let traced = at_site.ask(CallBody::Trace { id: cancelled }).await;
    assert!(matches!(&traced, ReplyBody::Traces { traces, .. } if traces.is_empty()), "{traced:?}");
    let mut older = client_of_version(address, 5).await;
    assert_too_old(&mut older, CallBody::Balance { account: account(CARD), read, seen, within_ms }).await;
    let own = CallBody::Balance { account: account("A"), read, seen, within_ms };
    assert!(matches!(older.ask(own).await, ReplyBody::Balance(_)));
}

/// Starts a bank with indexes, in which the card has paid the order `R-1` at B.
async fn bank_with_a_sale_at_b(directory: &Path) -> (BTreeMap<&'static str, Server>, Client, TransferId) {
    let store = || format!("redb:{}", directory.display()).parse().unwrap();
    let servers = three_of(|plan| Plan { store: store(), ..plan }, None).await;
    let new = Client::new([servers["A"].client_address().to_string()], ClientOptions::default()).unwrap();
    open(&new, CARD).await;
    pay(&new, Order::pay(account("A"), account(CARD), Amount::new(50))).await;
    // A client would send an order with a reference to the home.
    let (id, share, amount) = (new.new_id(), account(CARD).at(node("B")).unwrap(), Amount::new(10));
    let transfers = vec![Transfer(id, share, account("C"), amount)];
    let details = vec![(0, Details::new("R-1", "", None).unwrap())];
    let mut till = client_of_version(servers["B"].client_address(), 7).await;
    let pay = CallBody::Pay { wait: Wait::Settled, within_ms: 30_000, until_ms: u64::MAX, transfers, details };
    let tag = till.send(pay).await;
    assert!(matches!(till.outcomes(tag, 1).await[&0], Answer::Approved(_)));
    (servers, new, id)
}

#[actix_rt::test]
async fn n3_an_earlier_client_is_never_told_that_a_payment_at_another_site_is_cancelled() {
    let directory = tempfile::tempdir().unwrap();
    let (mut servers, new, sale) = bank_with_a_sale_at_b(directory.path()).await;
    let at_home = pay(&new, Order::pay(account(CARD), account("C"), Amount::new(1))).await;
    let unused = account("another-card-that-stays-at-home@A");
    open(&new, &unused.to_string()).await;
    let cancel = async |old: &mut raw_client::Client, id, account| {
        let tag = old.send(CallBody::Cancel { id, account }).await;
        old.outcomes(tag, 1).await.remove(&0).unwrap()
    };
    for version in [3, 6] {
        let mut old = client_of_version(servers["A"].client_address(), version).await;
        assert_too_old(&mut old, CallBody::Cancel { id: sale, account: account(CARD) }).await;
        assert!(matches!(cancel(&mut old, at_home, account(CARD)).await, Answer::Approved(_)));
        assert!(matches!(cancel(&mut old, new.new_id(), unused).await, Answer::Refused(_)));
    }

    // The home remembers this as a refusal.
    let mut old = client_of_version(servers["A"].client_address(), 6).await;
    new.cancel_at(sale, account(CARD), PATIENCE).await.unwrap();
    let ReplyBody::Traces { traces, .. } = old.ask(CallBody::Trace { id: sale }).await else { panic!() };
    let [found] = &traces[..] else { panic!("{traces:?}") };
    assert!(found.from == account(CARD) && matches!(found.verdict, Verdict::Approved(_)), "{found:?}");

    // A site that is cut off may have lent the money.
    servers.remove("B").unwrap().stop().await;
    assert_too_old(&mut old, CallBody::Cancel { id: new.new_id(), account: unused }).await;
}

#[actix_rt::test]
async fn n3_an_earlier_client_finds_the_refunds_of_a_payment_at_another_site() {
    let directory = tempfile::tempdir().unwrap();
    let (servers, new, sale) = bank_with_a_sale_at_b(directory.path()).await;
    pay(&new, Order::refund(sale, account("C"), account(CARD).at(node("B")).unwrap(), Amount::new(4))).await;
    let mut old = client_of_version(servers["C"].client_address(), 6).await;
    let expected = (account(CARD), Some(Amount::new(4)));
    let ReplyBody::Referred(found) = old.ask(CallBody::Refer { reference: "R-1".into() }).await else { panic!() };
    assert_eq!(found.iter().map(|paid| (paid.from, paid.refunded)).collect::<Vec<_>>(), [expected]);
    let ReplyBody::Traces { traces, .. } = old.ask(CallBody::Trace { id: sale }).await else { panic!() };
    assert_eq!(traces.iter().map(|paid| (paid.from, paid.refunded)).collect::<Vec<_>>(), [expected]);
}

#[test]
fn n1_the_largest_call_fits_into_a_frame_with_the_longest_names() {
    let share = AccountId::new(&"a".repeat(46), node(&"h".repeat(16))).unwrap().at(node(&"s".repeat(16))).unwrap();
    let transfers = vec![Transfer(u128::MAX.into(), share, share, Amount::new(u64::MAX)); TRANSFERS_MAX];
    let ask = CallBody::Transfers { wait: Wait::Settled, within_ms: u64::MAX, transfers };
    assert!(frame_of(&Call { tag: u64::MAX, ask }).len() <= CALL_LIMITS.bytes_max);
}
