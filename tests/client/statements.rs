//! Tests of `paxbank statement`, for an account with a payment that was settled late, because its home was cut off.

use paxos_banking::types::{Amount, Height, TransferId};
use paxos_banking::wire::client::{Call, CallBody, Failure, FailureCode, ReplyBody, StatementEntry, StatementPage};
use serde_json::json;

use crate::commands::{json_of, paxbank};
use crate::node::{Act, Bank};

/// Noon of 30 November 2024.
const NOON_MS: u64 = 1_732_968_000_000;

/// Returns the entries of November on two pages. The account had 50, received 12 and paid 5. It also paid 7 at a home
/// that was cut off. This payment is in a block of December, after 14 that were received then.
fn november(call: &Call) -> Vec<Act> {
    let CallBody::Statement(query) = &call.ask else {
        // The account has no holds.
        let (code, message) = (FailureCode::UnknownAccount, String::new());
        return vec![Act::Send(ReplyBody::Failed(Failure::new(code, message)))];
    };
    let entry = |number, credit, debit, balance| {
        let mut entry = StatementEntry::new(number);
        (entry.height, entry.time_ms) = (Height(number), Some(NOON_MS + number));
        entry.id = Some(TransferId::from_parts(NOON_MS, number.into()));
        entry.other = Some("B".parse().unwrap());
        (entry.credit, entry.debit, entry.balance) = (Amount::new(credit), Amount::new(debit), Amount::new(balance));
        entry
    };
    let mut page = StatementPage::new(query.account, Height(9));
    match query.before {
        None => {
            (page.settled, page.uncovered, page.next) = (Some(Amount::new(50)), Some(Amount::ZERO), Some(4));
            page.entries = vec![entry(5, 0, 7, 64)];
        }
        Some(_) => page.entries = vec![entry(3, 0, 5, 57), entry(2, 12, 0, 62)],
    }
    vec![Act::Send(ReplyBody::Statement(page))]
}

#[tokio::test]
async fn the_rows_of_a_statement_add_up_from_the_first_balance_to_the_last() {
    let mut bank = Bank::new().await;
    let home = bank.start("A", november);
    let statement =
        ["statement", "A", "--from", "2024-11-01", "--to", "2024-11-30", "--nodes", &home.address, "--deadline", "2s"];
    let (status, reply) = json_of(&statement).await;
    let balances: Vec<_> =
        reply["entries"].as_array().unwrap().iter().map(|entry| entry["balance_text"].as_str().unwrap()).collect();
    assert_eq!((status, balances), (0, vec!["50", "57", "62"]), "{reply}");
    assert_eq!((&reply["settled"], &reply["opening"], &reply["opening_text"]), (&json!(50), &json!(50), &json!("50")));
    for form in [&["--csv"][..], &[]] {
        let output = paxbank(&[&statement[..], form].concat()).await;
        let text = String::from_utf8(output.stdout).unwrap();
        let rows: Vec<&str> = text.lines().collect();
        let opening = rows.last().unwrap();
        assert!(opening.starts_with("2024-11-01 00:00:00") && opening.contains("50"), "{text}");
        assert!(opening.contains("opening balance") && !opening.contains("(opening)"), "{text}");
    }
}
