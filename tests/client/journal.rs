//! Tests of journals and reports with nodes without an index, and with a node that fails halfway.

use paxos_banking::types::Height;
use paxos_banking::wire::client::{Call, CallBody, FailureCode, JournalCursor, JournalPage, ReplyBody, ReportPage};

use crate::commands::json_of;
use crate::node::{Act, Bank, Node, failed};

/// The exit status of every answer here, because scripted nodes have no links.
const INCOMPLETE: i32 = 4;

/// Starts a node that has nothing to settle, and whose script answers the calls for the books.
fn start(bank: &mut Bank, name: &str, script: fn(&Call) -> Vec<Act>) -> Node {
    bank.start(name, move |call| match call.ask {
        CallBody::Accounts(_) => vec![failed(FailureCode::Store)],
        CallBody::Settle { .. } => vec![Act::Send(ReplyBody::Settled { height: Height(0), not_heard: [].into() })],
        _ => script(call),
    })
}

fn empty_books(call: &Call) -> Vec<Act> {
    vec![Act::Send(match call.ask {
        CallBody::Journal(_) => ReplyBody::Journal(JournalPage::default()),
        _ => ReplyBody::Report(ReportPage::default()),
    })]
}

async fn november(command: &str, node: &Node) -> (i32, serde_json::Value) {
    json_of(&[command, "--from", "2024-11-01", "--to", "2024-11-30", "--nodes", &node.address]).await
}

#[tokio::test]
async fn the_only_node_with_an_index_answers() {
    let mut bank = Bank::new().await;
    let broken = ["A", "C"].map(|name| start(&mut bank, name, |_| vec![failed(FailureCode::Store)]));
    let _sound = start(&mut bank, "B", empty_books);
    for command in ["journal", "clearing", "report"] {
        let (status, answer) = november(command, &broken[0]).await;
        assert_eq!((status, answer["node"].as_str()), (INCOMPLETE, Some("B")), "{answer}");
    }
}

#[tokio::test]
async fn a_report_that_fails_does_not_download_the_chain() {
    fn fails_with(code: FailureCode, call: &Call) -> Vec<Act> {
        // A call for the chain would end the command with another code.
        vec![failed(match call.ask {
            CallBody::Report(_) => code,
            _ => FailureCode::Version,
        })]
    }
    let without_index: fn(&Call) -> Vec<Act> = |call| fails_with(FailureCode::Store, call);
    let too_slow: fn(&Call) -> Vec<Act> = |call| fails_with(FailureCode::TimedOut, call);

    for (script, code) in [(without_index, "store"), (too_slow, "timed_out")] {
        let mut bank = Bank::new().await;
        let nodes = ["A", "B", "C"].map(|name| start(&mut bank, name, script));
        let (_, answer) = november("report", &nodes[0]).await;
        assert_eq!(answer["error"]["code"], code, "{answer}");
    }
}

#[tokio::test]
async fn a_journal_that_breaks_off_ends_with_an_error() {
    fn first_page_only(call: &Call) -> Vec<Act> {
        let CallBody::Journal(journal) = call.ask else { return empty_books(call) };
        let mut page = JournalPage::default();
        page.next = Some(JournalCursor::default());
        vec![if journal.after.is_none() { Act::Send(ReplyBody::Journal(page)) } else { failed(FailureCode::BadCall) }]
    }
    let mut bank = Bank::new().await;
    let nodes = ["A", "B", "C"].map(|name| start(&mut bank, name, first_page_only));
    let (status, answer) = november("journal", &nodes[0]).await;
    assert!(status == 2 && answer["entries"].is_array() && answer["error"].is_object(), "{answer}");
}
