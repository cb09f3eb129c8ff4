//! Tests of payments with a deadline for their decision, and of cancelled payments.
//!
//! A site is a node that can spend a share of another node's account: `A..A@C` is the share of A at site C.

use std::assert_matches;
use std::time::Duration;

use paxos_banking::client::{ClientError, Order, OrderError, OrderResult, Outcome, Refusal};
use paxos_banking::ledger::{Answer, Approval, Found, Grounds, Verdict};
use paxos_banking::types::{AccountId, Amount, Height, Seq};
use paxos_banking::wire::client::{Call, CallBody, Failure, FailureCode, ReplyBody, TransferOutcome, Welcome};
use serde_json::json;
use tokio::time::Instant;

use crate::commands::{json_of, text_of};
use crate::node::{Act, Bank, Node, approved, client, failed, hasty_client, node};

const LONG: Duration = Duration::from_secs(30);
const ID: &str = "01ARZ3NDEKTSV4RRFFQ69G5FAV";

/// Starts A, whose steady clock is at 1,000 seconds.
fn home(bank: &mut Bank, script: impl FnMut(&Call) -> Vec<Act> + Send + 'static) -> Node {
    let welcome = Welcome { steady_ms: 1_000_000, ..bank.welcome("A") };
    bank.start_as("A", welcome, script)
}

fn refused(refusal: Refusal) -> Act {
    let grounds = Grounds::new(refusal, Height(1)).with_funds(Amount::new(5), []);
    Act::Send(ReplyBody::Outcomes(vec![TransferOutcome::new(0, Answer::Refused(grounds))]))
}

#[tokio::test]
async fn the_client_waits_past_the_deadline_for_the_final_reply_of_the_home() {
    let mut bank = Bank::new().await;
    let mut count = 0;
    let home = home(&mut bank, move |_| {
        count += 1;
        if count == 1 { vec![] } else { vec![refused(Refusal::TooLate)] }
    });
    let (client, deadline) = (hasty_client([&home.address]), Duration::from_millis(700));
    let began = Instant::now();
    let payment = Order::pay("A".parse::<AccountId>().unwrap(), "B".parse().unwrap(), Amount::new(20));
    let receipt = client.send(&payment.within(deadline)).await.unwrap();
    assert!(began.elapsed() > deadline);
    assert_eq!((receipt.code(), receipt.result()), (Some("too_late"), OrderResult::Refused(Refusal::TooLate)));
    let calls = home.calls.lock().unwrap().clone();
    let until = |ask: &CallBody| match ask {
        CallBody::Order { until_ms, .. } => Some(*until_ms),
        _ => None,
    };
    let until: Vec<u64> = calls.iter().filter_map(until).collect();
    // The deadline is a time of the home's clock, and never later than the client's deadline.
    assert!(until.len() == 2 && (1_000_001..=1_000_700).contains(&until[0]) && until[1] <= until[0], "{until:?}");
}

#[tokio::test]
async fn a_forgotten_payment_of_a_part_is_unknown_until_a_search_finds_it() {
    let mut bank = Bank::new().await;
    let mut searches = 0;
    let home = home(&mut bank, move |call| {
        let CallBody::Trace { id } = call.ask else {
            return vec![Act::Send(ReplyBody::Outcomes(vec![TransferOutcome::new(0, Answer::Expired)]))];
        };
        searches += 1;
        let (from, to, amount) = ("A".parse().unwrap(), "B".parse().unwrap(), Amount::new(35));
        let approval = Approval { origin: node("A"), seq: Seq(2), height: Some(Height(4)) };
        let traces = vec![Found::of_triplet(id, from, to, amount, Verdict::Approved(approval))];
        vec![if searches == 1 {
            failed(FailureCode::BadCall)
        } else {
            Act::Send(ReplyBody::Traces { height: Height(4), traces })
        }]
    });
    bank.close("B");
    bank.close("C");
    let command = ["transfer", "A", "B", "50", "--up-to", "--id", ID, "--nodes", &home.address];
    let (status, first) = json_of(&command).await;
    assert_eq!((status, &first["outcome"]), (4, &json!("unknown")), "{first}");
    assert_eq!(first["reason"]["code"], "deadline", "a retry helps after a failed search, unlike after `expired`");
    let (status, second) = json_of(&command).await;
    assert_eq!((status, &second["amount"], &second["rest"]), (0, &json!(35), &json!(15)), "{second}");
}

#[tokio::test]
async fn a_forgotten_id_is_approved_if_a_block_contains_it_and_expired_otherwise() {
    for is_settled in [true, false] {
        let mut bank = Bank::new().await;
        let home = home(&mut bank, move |call| match &call.ask {
            CallBody::Cancel { .. } => {
                vec![Act::Send(ReplyBody::Outcomes(vec![TransferOutcome::new(0, Answer::Expired)]))]
            }
            CallBody::Trace { id } => {
                let (from, to, amount) = ("A".parse().unwrap(), "B".parse().unwrap(), Amount::new(5));
                let approval = Approval { origin: node("A"), seq: Seq(2), height: Some(Height(4)) };
                let trace = Found::of_triplet(*id, from, to, amount, Verdict::Approved(approval));
                let traces = if is_settled { vec![trace] } else { vec![] };
                vec![Act::Send(ReplyBody::Traces { height: Height(4), traces })]
            }
            other => panic!("{other:?}"),
        });
        bank.close("B");
        bank.close("C");
        let client = client([&home.address]);
        let (id, account) = (ID.parse().unwrap(), "A".parse().unwrap());
        let receipt = client.cancel_at(id, account, Duration::from_secs(2)).await.unwrap();
        match is_settled {
            true => assert_matches!(receipt.outcome, Outcome::Approved(Approval { seq: Seq(2), .. }), "{receipt:?}"),
            false => assert_eq!(receipt.code(), Some("expired"), "{receipt:?}"),
        }
    }
}

#[tokio::test]
async fn cancel_says_whether_a_transfer_never_will_be_executed_or_was() {
    for (is_approved, expected) in [(false, (0, "refused")), (true, (1, "approved"))] {
        let mut bank = Bank::new().await;
        let home = home(&mut bank, move |call| match (&call.ask, is_approved) {
            (CallBody::Cancel { id, .. }, false) if id.to_string() == ID => vec![refused(Refusal::Cancelled)],
            (CallBody::Cancel { .. }, true) => {
                vec![Act::Send(ReplyBody::Outcomes(vec![TransferOutcome::new(0, approved("A", 3, None))]))]
            }
            // The client also asks what the id was used for.
            (CallBody::Trace { .. }, _) => vec![Act::Send(ReplyBody::Traces { height: Height(0), traces: vec![] })],
            other => panic!("{other:?}"),
        });
        bank.close("B");
        bank.close("C");
        let ask = ["cancel", ID, "A", "--at", "A", "--nodes", &home.address];
        let (status, value) = json_of(&ask).await;
        assert_eq!((status, value["outcome"].as_str().unwrap()), expected);
        assert_eq!((&value["id"], &value["from"]), (&json!(ID), &json!("A")));
        let (_, text) = text_of(&ask).await;
        let wanted =
            if is_approved { "approved as entry A:3" } else { "never will be executed: The request was cancelled." };
        assert!(text.contains(wanted), "{text}");
    }
}

/// Returns a script that answers cancellations with this outcome, and finds no payments.
fn cancelling(answer: impl Fn() -> TransferOutcome + Send + 'static) -> impl FnMut(&Call) -> Vec<Act> + Send + 'static {
    move |call| {
        vec![Act::Send(match call.ask {
            CallBody::Cancel { .. } => ReplyBody::Outcomes(vec![answer()]),
            CallBody::Trace { .. } => ReplyBody::Traces { height: Height(0), traces: vec![] },
            _ => panic!("{call:?}"),
        })]
    }
}

fn cancelled() -> TransferOutcome {
    TransferOutcome::new(0, Answer::Refused(Grounds::new(Refusal::Cancelled, Height(1))))
}

#[tokio::test]
async fn a_payment_is_cancelled_at_every_site_and_one_approval_is_the_answer() {
    for (is_paid_by_c, expected) in [(false, (0, "refused", "A")), (true, (1, "approved", "A..A@C"))] {
        let mut bank = Bank::new().await;
        let paid = move || if is_paid_by_c { TransferOutcome::new(0, approved("C", 4, None)) } else { cancelled() };
        let home = bank.start("A", cancelling(cancelled));
        let others = [bank.start("B", cancelling(cancelled)), bank.start("C", cancelling(paid))];
        let ask = ["cancel", ID, "A", "--nodes", &home.address];
        let (status, value) = json_of(&ask).await;
        assert_eq!((status, value["outcome"].as_str().unwrap(), value["from"].as_str().unwrap()), expected, "{value}");
        let (status, text) = text_of(&ask).await;
        let wanted = if is_paid_by_c { "approved as entry C:4; it is too late" } else { "never will be executed" };
        assert!(status == expected.0 && text.contains(wanted), "{text}");
        for (site, part) in others.iter().zip(["A..A@B", "A..A@C"]) {
            let calls = site.calls.lock().unwrap();
            let is_asked =
                |ask: &CallBody| matches!(ask, CallBody::Cancel { account, .. } if account.to_string() == part);
            assert!(calls.iter().any(is_asked), "{calls:?}");
        }
    }
}

#[tokio::test]
async fn a_site_that_does_not_respond_is_named_and_nothing_is_said_to_be_cancelled() {
    let mut bank = Bank::new().await;
    let home = bank.start("A", cancelling(cancelled));
    let _other = bank.start("B", cancelling(cancelled));
    bank.close("C");
    let ask = ["cancel", ID, "A", "--nodes", &home.address];
    let (status, value) = json_of(&ask).await;
    assert_eq!((status, &value["outcome"], &value["reason"]["not_heard"]), (4, &json!("unknown"), &json!(["C"])));
    let (status, text) = text_of(&ask).await;
    assert!(status == 4 && text.contains("unknown: There is no answer from C"), "{text}");
    // Other sites can also spend the money of an account with a long name (N1).
    let (status, value) = json_of(&["cancel", ID, "a-name-of-thirty-bytes-or-more@A", "--nodes", &home.address]).await;
    assert_eq!((status, &value["reason"]["not_heard"]), (4, &json!(["C"])), "{value}");
}

#[tokio::test]
async fn an_approval_whose_amount_a_cancellation_does_not_find_has_an_unknown_result() {
    let mut bank = Bank::new().await;
    let home = home(&mut bank, cancelling(|| TransferOutcome::new(0, approved("A", 3, None))));
    for name in ["B", "C"] {
        bank.close(name);
    }

    let id = ID.parse().unwrap();
    let receipt = client([&home.address]).cancel_at(id, "A".parse().unwrap(), LONG).await.unwrap();
    assert!(matches!(receipt.outcome, Outcome::Approved(_)) && receipt.amount.is_none(), "{receipt:?}");
    assert_matches!(receipt.result(), OrderResult::Unknown(unknown) if unknown.id == id, "{receipt:?}");
}

/// Sends a batch whose key was used for other payments. Its home finds that use only after it has failed so often.
async fn send_with_used_key(mut failures: usize, deadline: Duration) -> Result<ClientError, OrderError> {
    let mut bank = Bank::new().await;
    let home = home(&mut bank, move |call| match call.ask {
        CallBody::Used { .. } if failures > 0 => {
            failures -= 1;
            vec![Act::Send(ReplyBody::Failed(Failure::index_is("being built, and is at height 3 of 9000.")))]
        }
        CallBody::Used { .. } => vec![Act::Send(ReplyBody::Used(Some((ID.parse().unwrap(), Amount::new(1)))))],
        CallBody::Accounts(_) => vec![Act::Send(ReplyBody::Accounts(paxos_banking::client::AccountsPage::default()))],
        _ => panic!("{call:?} was sent"),
    });
    send_with_key(&home, deadline).await
}

async fn send_with_key(home: &Node, deadline: Duration) -> Result<ClientError, OrderError> {
    let client = client([&home.address]);
    let payment = Order::pay("A".parse::<AccountId>().unwrap(), "B".parse().unwrap(), Amount::new(20));
    let mut results = client.send(&Order::batch([payment]).reference("K").within(deadline)).await?;
    Ok(results.remove(0).unwrap_err())
}

#[tokio::test]
async fn k4_a_key_does_not_count_as_unused_while_the_index_is_behind() {
    let found_later = send_with_used_key(2, LONG).await;
    assert_matches!(found_later, Ok(ClientError::Conflict(_)));

    let never_found = send_with_used_key(usize::MAX, Duration::from_secs(4)).await;
    assert_matches!(never_found, Err(OrderError::Client(ClientError::NotReady(_))));
}

#[tokio::test]
async fn k4_a_key_does_not_count_as_unused_while_only_the_index_is_silent() {
    let mut bank = Bank::new().await;
    let home = home(&mut bank, |call| match call.ask {
        CallBody::Used { .. } => vec![],
        _ => panic!("{call:?} was sent"),
    });

    let result = send_with_key(&home, Duration::from_secs(6)).await;
    assert_matches!(result, Err(OrderError::Client(ClientError::NotReady(_))));
}
