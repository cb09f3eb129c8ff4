//! Tests of the calls with which a client ends a hold for which it lists only some payers (Q9).

use std::time::Duration;

use paxos_banking::client::{Client, ClientOptions, Order, OrderResult};
use paxos_banking::ledger::{Answer, Approval, Details, Found, PaymentPart, Verdict};
use paxos_banking::types::{AccountId, Amount, Height, Seq, TransferId};
use paxos_banking::wire::client::{Call, CallBody, FailureCode, ReplyBody, Transfer, Welcome};

use crate::node::{Act, Bank, Node, all, approved, client, each, failed, node, transfers_in};

fn account(name: &str) -> AccountId {
    name.parse().unwrap()
}

fn charge(hold: u128, payer: &str, amount: u64) -> Order {
    let charge = Order::charge(hold.into(), account(payer), account("inn@A"), Amount::new(amount));
    charge.at(node("A")).alone().within(Duration::from_secs(30))
}

fn approve(call: &Call) -> Vec<Act> {
    each(call, |_| Some(approved("A", 1, None)))
}

/// Returns the payers of each call that a node has got.
fn payers(node: &Node) -> Vec<String> {
    let names = |call: Vec<Transfer>| call.iter().map(|transfer| transfer.1.name()).collect::<Vec<_>>().join(" ");
    node.transfers().into_iter().map(names).collect()
}

/// Returns the settled entries with which Ann has given 50 to the inn, and Bob 20.
fn entries(id: TransferId, details: &Details) -> Act {
    let parts = [("ann@A", 50), ("bob@A", 20)];
    let parts = parts.map(|(from, amount)| PaymentPart::new(account(from), account("inn@A"), Amount::new(amount)));
    let entry = |(seq, part): (u64, &PaymentPart)| {
        let approval = Approval { origin: node("A"), seq: Seq(seq), height: Some(Height(4)) };
        let mut found = Found::of_triplet(id, part.from, part.to, part.amount, Verdict::Approved(approval));
        found.is_hold = details.until_ms.is_some();
        found.parts = parts.to_vec();
        found.refunded = Some(Amount::ZERO);
        found.described(Some(1), Some(details))
    };
    Act::Send(ReplyBody::Traces { height: Height(4), traces: (1..).zip(&parts).map(entry).collect() })
}

#[tokio::test]
async fn q9_only_a_site_of_the_last_release_is_searched_for_the_other_payers() {
    for (is_old, expected) in [(false, "bob"), (true, "bob ann")] {
        let mut bank = Bank::new().await;
        let welcome = bank.welcome("A");
        let welcome = Welcome { newest: if is_old { 14 } else { welcome.newest }, ..welcome };
        let site = bank.start_as("A", welcome, |call| match call.ask {
            CallBody::TraceHold { id, .. } => vec![entries(id, &Details::default().held_until(u64::MAX))],
            _ if transfers_in(&call.ask).is_some() => vec![all(call, &Answer::Conflict)],
            _ => vec![failed(FailureCode::BadCall)],
        });

        assert!(client([&site.address]).send(&charge(7, "bob@A", 10)).await.is_err());
        assert_eq!(payers(&site), [expected]);
        assert_eq!(site.calls.lock().unwrap().iter().any(|ask| matches!(ask, CallBody::TraceHold { .. })), is_old);
    }
}

#[tokio::test]
async fn q9_rows_that_share_a_hold_travel_in_one_call() {
    let rows = [(1, "a1@A"), (2, "b1@A"), (3, "c1@A"), (2, "b2@A"), (4, "d1@A"), (2, "b3@A")];
    let batch = Order::batch(rows.map(|(hold, payer)| charge(hold, payer, 1))).within(Duration::from_secs(30));

    let mut bank = Bank::new().await;
    let site = bank.start("A", approve);
    let options = ClientOptions { transfers_per_call: 2, calls_in_flight: 1, ..ClientOptions::default() };
    let receipts = Client::new([&site.address], options).unwrap().send(&batch).await.unwrap();
    assert!(receipts.iter().all(Result::is_ok), "{receipts:?}");
    assert_eq!(payers(&site), ["a1", "b1 b2 b3", "c1 d1"]);

    // The search for a row that makes the site reject its call does not separate them either.
    for (denied, expected) in
        [("c1", [true, true, false, true, true, true]), ("b2", [true, false, true, false, true, false])]
    {
        let mut bank = Bank::new().await;
        let site = bank.start("A", move |call| match transfers_in(&call.ask) {
            Some(transfers) if transfers.iter().all(|transfer| transfer.1.name() != denied) => approve(call),
            _ => vec![failed(FailureCode::BadCall)],
        });
        let receipts = client([&site.address]).send(&batch).await.unwrap();
        assert_eq!(receipts.iter().map(Result::is_ok).collect::<Vec<_>>(), expected, "{receipts:?}");
        assert!(payers(&site).iter().all(|call| [0, 3].contains(&call.matches('b').count())), "{:?}", payers(&site));
    }
}

#[tokio::test]
async fn q9_a_forgotten_charge_is_compared_with_all_its_payers() {
    let mut bank = Bank::new().await;
    let site = bank.start("A", |call| match call.ask {
        CallBody::Trace { id } => vec![entries(id, &Details::default().out_of(7.into()))],
        _ => each(call, |_| Some(Answer::Expired)),
    });
    bank.close("B");
    bank.close("C");
    let client = client([&site.address]);
    let retry = async |payer, amount| client.send(&charge(7, payer, amount).id(9.into())).await;

    let receipt = retry("ann@A", 70).await.unwrap();
    assert_eq!((receipt.result(), receipt.parts.len()), (OrderResult::Paid { amount: Amount::new(70) }, 2));
    for (payer, amount) in [("ann@A", 50), ("bob@A", 70)] {
        assert!(retry(payer, amount).await.is_err(), "{amount} of {payer}");
    }
}
