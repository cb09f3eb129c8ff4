//! Tests of orders that two sites or two cards of a customer have paid (S11, C20), and of the refunds of their duplicates.

use paxos_banking::client::{Details, Transfer};
use paxos_banking::ledger::Wait;
use paxos_banking::types::{Amount, TransferId};
use serde_json::json;

use super::counter::{self, set_line, until_totals};
use crate::common::bank::{Bank, NAMES, Stores, account};
use crate::common::commands::{ends, run_json};
use crate::common::proxy::Way;

async fn text(bank: &Bank, command: &str) -> String {
    String::from_utf8(bank.paxbank(&command.split(' ').collect::<Vec<_>>()).await.stdout).unwrap()
}

/// Pays an order out of this part of the card.
async fn pay(bank: &Bank, id: TransferId, (part, amount): (&str, u64), reference: &str) {
    let details = Details::new(reference, "", None).unwrap();
    let transfer = Transfer(id, account(part), account("shop@C"), Amount::new(amount));
    let approval = bank.approved_at_site(transfer, details, Wait::Local).await;
    assert_eq!(approval.origin, account(part).home(), "it does not repeat the payment of another site");
}

/// Checks the refunds that `find` and `payments` show for the payments of an order, by their sites B and A.
async fn assert_refunds(bank: &Bank, reference: &str, expected: [Option<u64>; 2]) {
    for command in [format!("find --reference {reference}"), format!("payments --reference {reference}")] {
        let found = ends(bank, 0, &command).await;
        let mut payments = found["payments"].as_array().unwrap().clone();
        payments.sort_by_key(|payment| payment["time_ms"].as_u64());
        // `find` lists the refunds beside the payments.
        let refunds = found["refunds"].as_array().unwrap_or(&payments);
        let refund_of = |paid: &serde_json::Value| {
            let is_same = |other: &&serde_json::Value| ["id", "from", "at"].iter().all(|key| other[key] == paid[key]);
            refunds.iter().find(is_same)?["refunded"].as_u64()
        };
        let refunded: Vec<_> = payments.iter().map(refund_of).collect();
        assert_eq!(refunded, expected, "{command}: {payments:?}");
        let lines = text(bank, &command).await;
        assert!(expected.iter().flatten().all(|sum| lines.contains(&format!("; {sum} of it came back"))), "{lines}");
    }
}

#[tokio::test]
async fn s11_after_the_refund_of_a_duplicate_an_order_is_answered_with_the_payment_that_remains() {
    let mut bank = Bank::prepared(Stores::Redb, 0).await;
    for name in NAMES {
        let arguments = bank.arguments_with(name, &[("card@A", 1_000), ("card..A@B", 1_000), ("shop@C", 0)]);
        bank.run_with(name, &arguments).await;
    }
    bank.all_ready().await;
    ends(&bank, 0, "upgrade").await;
    bank.settled().await;

    let ids: [TransferId; 5] = std::array::from_fn(|_| bank.client().new_id());
    // The reference, and the ids and amounts at B and at A.
    let orders = [("unequal", [0, 1], [30, 15]), ("partly", [2, 3], [20, 20]), ("same-id", [4, 4], [10, 10])];
    bank.set_around("B", Way::Cut);
    for (site, part) in ["card..A@B", "card@A"].into_iter().enumerate() {
        for (reference, id, amount) in orders {
            pay(&bank, ids[id[site]], (part, amount[site]), reference).await;
        }
    }
    bank.set_around("B", Way::Open);
    bank.all_ready().await;
    bank.settled().await;
    for (id, amount) in [(ids[1], 15), (ids[3], 5), (ids[4], 10)] {
        ends(&bank, 0, &format!("transfer shop@C card@A {amount} --for {id}")).await;
    }
    bank.settled().await;

    for (order, remaining, amount, rest) in [
        ("--up-to 50 --reference unequal", ids[0], 30, Some(20)),
        ("30 --reference unequal", ids[0], 30, None),
        ("20 --reference partly", ids[2], 20, None),
        ("10 --reference same-id", ids[4], 10, None),
    ] {
        let again = ends(&bank, 0, &format!("transfer card@A shop@C {order}")).await;
        let fields = ["paid_before", "origin", "amount", "rest", "refunded"].map(|field| &again[field]);
        assert_eq!(json!(fields), json!([remaining, "B", amount, rest, null]), "{order}: {again}");
    }
    // A retry with the id of the refunded payment gets the same answer.
    let again = ends(&bank, 0, &format!("transfer card@A shop@C 20 --reference partly --id {}", ids[3])).await;
    assert_eq!(json!([again["id"], again["kept"], again["id_known"]]), json!([ids[2], 20, true]), "{again}");
    // The refunded payment had this amount, but the order is paid with another one.
    let (status, other_amount) = run_json(&bank, "transfer card@A shop@C 15 --reference unequal").await;
    assert!(status == 2 && other_amount.to_string().contains("\"conflict\""), "{other_amount}");

    assert_refunds(&bank, "unequal", [None, Some(15)]).await;
    assert_refunds(&bank, "partly", [None, Some(5)]).await;
    assert_refunds(&bank, "same-id", [None, Some(10)]).await;
    let by_id = ends(&bank, 0, &format!("outcome {} card@A", ids[4])).await;
    assert_eq!(json!([by_id["refunded"], by_id["others"][0]["refunded"]]), json!([10, null]), "{by_id}");
    // The refund of the duplicate does not count for the first payment, even if the list has only that one.
    let totals = text(&bank, "payments --payer card..A@B --reference same-id --group-by till --csv").await;
    assert_eq!(totals.lines().nth(1), Some(",1,10,0,10,"), "{totals}");

    ends(&bank, 0, &format!("transfer shop@C card@A 30 --for {} --wait settled", ids[0])).await;
    let unpaid = ends(&bank, 0, "transfer card@A shop@C --up-to 50 --reference unequal").await;
    assert_eq!(unpaid["refunded"], unpaid["amount"], "both payments came back: {unpaid}");
}

#[tokio::test]
async fn c20_doctor_and_find_report_an_order_that_a_lost_card_and_its_replacement_have_paid() {
    let mut bank = counter::bank().await;
    set_line(&bank, false).await;
    let first = ends(&bank, 0, "transfer old@A sales@C 7 --at C --alone --reference order").await["id"].take();
    ends(&bank, 0, "replace old@A new@B --at A").await;
    ends(&bank, 0, "transfer new@B sales@C 7 --at B --alone --reference order --wait settled").await;

    // Only the node's state tells the restarted index that the replacement is in force.
    bank.kill("A").await;
    counter::run(&mut bank, "A").await;
    set_line(&bank, true).await;
    bank.all_ready().await;
    bank.settled().await;

    let found = ends(&bank, 0, "find --reference order").await;
    let marks = [0, 1].map(|row| &found["payments"][row]["duplicate_of"]);
    assert_eq!(json!(marks), json!([first, null]), "{found}");
    let doctor = text(&bank, "doctor").await;
    assert!(doctor.contains("has found 1 duplicate payment"), "{doctor}");

    let lines = text(&bank, "find --reference order").await;
    let refund = lines.lines().find_map(|line| line.split_once("to refund this one: paxbank "));
    ends(&bank, 0, refund.unwrap_or_else(|| panic!("{lines}")).1).await;
    until_totals(&bank, &[("new@B", 43), ("sales@C", 107)]).await;
}
