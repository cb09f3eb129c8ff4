//! Tests of queries: which nodes are asked, and how their answers are combined.

use std::assert_matches;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use paxos_banking::client::{Balance, ClientError, PartBalance, ReadLevel, Refusal, State, WholeBalance};
use paxos_banking::ledger::{
    AccountState, Action, Approval, Bank as Ledger, Block, Found, Grounds, Operation, Run, Verdict,
};
use paxos_banking::types::{Amount, Height, Seq};
use paxos_banking::wire::client::{Call, CallBody, FailureCode, GENESIS_PAGE_MAX, GenesisPage, LogEntry, ReplyBody};
use tokio::time::Instant;

use crate::node::{Act, Bank, client, failed, genesis, node};

const LONG: Duration = Duration::from_secs(30);
const SHORT: Duration = Duration::from_secs(2);

pub fn operation(n: u64) -> Operation {
    let action = Action::Transfer { from: "A".parse().unwrap(), to: "B".parse().unwrap(), amount: Amount::new(1) };
    Operation { id: u128::from(n).into(), action }
}

/// Creates a chain of this length. Each block has one transfer of A.
pub fn chain(blocks: u64) -> Vec<Arc<Block>> {
    chain_from(1, blocks)
}

/// Creates a chain whose transfers have other ids, which begin after `first_id`.
pub fn chain_from(first_id: u64, blocks: u64) -> Vec<Arc<Block>> {
    let mut ledger = Ledger::new(&genesis());
    let block = |n| {
        let run = Run { origin: node("A"), first: Seq(n), operations: vec![operation(first_id + n)] };
        let block = Block::new(Height(n), ledger.tip(), ledger.state(), vec![run]).unwrap();
        let delta = ledger.check(&block).unwrap();
        ledger.advance(delta);
        Arc::new(block)
    };
    (1..=blocks).map(block).collect()
}

/// Answers a request for the chain with a page of at most two blocks.
pub fn page(chain: &[Arc<Block>], call: &Call) -> Act {
    let CallBody::Chain { from, to } = call.ask else { panic!("the chain is expected, not {call:?}") };
    let blocks = chain.iter().filter(|block| block.height() >= from && block.height() <= to).take(2).cloned();
    Act::Send(ReplyBody::Chain { height: Height(chain.len() as u64), blocks: blocks.collect() })
}

fn balance(call: &Call, height: u64) -> Act {
    let CallBody::Balance { account, .. } = call.ask else { panic!("a balance is expected, not {call:?}") };
    let (settled, height) = (Amount::new(80), Height(height));
    Act::Send(ReplyBody::Balance(Balance {
        account,
        spendable: None,
        settled,
        height,
        not_heard: [].into(),
        state: AccountState::Open,
    }))
}

#[tokio::test]
async fn a_settled_read_fails_over_to_other_nodes_and_never_goes_back_in_height() {
    let mut bank = Bank::new().await;
    bank.close("A");
    let b = bank.start("B", |call| vec![balance(call, 8)]);
    let mut count = 0;
    let c = bank.start("C", move |call| {
        count += 1;
        if count == 1 { vec![failed(FailureCode::NotReady)] } else { vec![balance(call, 9)] }
    });
    let client = client([&b.address]);
    let account = "A".parse().unwrap();
    let heard = client.balance(account, ReadLevel::Settled, LONG).await.unwrap();
    assert_eq!((heard.node, heard.told.height, client.seen()), (node("B"), Height(8), Height(8)));
    drop(b);
    let heard = client.balance(account, ReadLevel::Settled, LONG).await.unwrap();
    assert_eq!((heard.node, heard.told.height, client.seen()), (node("C"), Height(9), Height(9)));
    let carried = c.calls.lock().unwrap().iter().all(|ask| match ask {
        CallBody::Balance { seen, .. } => *seen == Height(8),
        _ => true,
    });
    assert!(carried, "each question carries the greatest height seen");
    let error = client.balance(account, ReadLevel::Local, SHORT).await.unwrap_err();
    assert_matches!(error, ClientError::NoNode(_), "only the home knows: {error}");
}

#[tokio::test]
async fn a_read_keeps_the_reason_of_a_node_if_the_deadline_ends_its_last_attempt() {
    for is_read in [true, false] {
        let mut bank = Bank::new().await;
        let mut answers = vec![failed(FailureCode::NotReady)];
        let a = bank.start("A", move |_| std::mem::take(&mut answers));
        let client = client([&a.address]);
        let error = match is_read {
            true => client.balance("A".parse().unwrap(), ReadLevel::Local, SHORT).await.unwrap_err(),
            false => client.settle(Some(node("A")), SHORT).await.unwrap_err(),
        };
        // A call that changes something may still do so, which the earlier reason would deny.
        assert_eq!(error.code(), if is_read { "not_ready" } else { "timed_out" }, "{error}");
    }
}

#[tokio::test]
async fn a_whole_balance_comes_from_the_last_node_if_the_home_is_down_and_the_next_node_is_behind() {
    let mut bank = Bank::new().await;
    bank.close("A");
    let b = bank.start("B", |_| vec![failed(FailureCode::NotReady)]);
    let account = "A".parse().unwrap();
    let part = PartBalance::new(account, node("A"), Amount::new(70), Amount::ZERO, Seq(1));
    let whole = WholeBalance::new(account, Height(8), AccountState::Open, vec![part]);
    let c = bank
        .start("C", move |_| vec![Act::Send(ReplyBody::WholeBalance { balance: whole.clone(), peers_up: [].into() })]);
    let heard = client([&b.address, &c.address]).whole_balance(account, ReadLevel::Local, LONG).await.unwrap();
    assert_eq!((heard.node, heard.told.total), (node("C"), Amount::new(70)));
}

#[tokio::test]
async fn the_chain_is_read_from_a_node_with_the_greatest_height_seen_if_possible() {
    let mut bank = Bank::new().await;
    let (short, long) = (chain(1), chain(3));
    let behind = bank.start("A", move |call| vec![page(&short, call)]);
    let ahead = bank.start("B", move |call| {
        let asks_for_balance = matches!(call.ask, CallBody::Balance { .. });
        vec![if asks_for_balance { balance(call, 3) } else { page(&long, call) }]
    });
    bank.close("C");
    let client = client([&behind.address]);
    let first = async || {
        let mut pages = client.chain(None, Height(0), None, SHORT);
        let count = pages.next().await.unwrap().unwrap().len();
        (pages.node().unwrap(), count)
    };
    assert_eq!(first().await, (node("A"), 1), "the client was told of nothing else");
    client.balance("B".parse().unwrap(), ReadLevel::Local, LONG).await.unwrap();
    assert_eq!(first().await, (node("B"), 2));
    drop(ahead);
    assert_eq!(first().await, (node("A"), 1), "the others are away");
}

#[tokio::test]
async fn an_unknown_account_is_reported_at_once() {
    let mut bank = Bank::new().await;
    let home = bank.start("A", |_| vec![failed(FailureCode::UnknownAccount)]);
    let client = client([&home.address]);
    let error = client.balance("x@A".parse().unwrap(), ReadLevel::Local, LONG).await.unwrap_err();
    assert_eq!(error.code(), "unknown_account");
    assert_matches!(error, ClientError::Failed(_));
}

#[tokio::test]
async fn a_chain_comes_page_by_page_from_one_node() {
    let mut bank = Bank::new().await;
    let blocks = chain(5);
    let served = blocks.clone();
    let home = bank.start("A", move |call| vec![page(&served, call)]);
    let client = client([&home.address]);
    let mut pages = client.chain(None, Height(2), None, LONG);
    let mut heard = Vec::new();
    while let Some(page) = pages.next().await.unwrap() {
        assert!(page.len() <= 2);
        heard.extend(page);
    }
    assert_eq!(heard, blocks[1..]);
    assert_eq!((pages.node(), client.seen()), (Some(node("A")), Height(5)));
    let mut pages = client.chain(Some(node("A")), Height(0), Some(Height(1)), LONG);
    assert_eq!(pages.next().await.unwrap().unwrap(), blocks[..1]);
    assert_eq!(pages.next().await, Ok(None));
}

#[tokio::test]
async fn blocks_out_of_order_are_no_chain() {
    let mut bank = Bank::new().await;
    let blocks = vec![chain(3)[2].clone()];
    let home =
        bank.start("A", move |_| vec![Act::Send(ReplyBody::Chain { height: Height(3), blocks: blocks.clone() })]);
    let client = client([&home.address]);
    let error = client.chain(None, Height(0), None, SHORT).next().await.unwrap_err();
    assert_eq!(error.code(), "garbled");
}

#[tokio::test]
async fn a_log_comes_page_by_page_and_may_lose_what_is_settled_meanwhile() {
    let mut bank = Bank::new().await;
    let home = bank.start("A", |call| {
        let CallBody::Log { from } = call.ask else { panic!("the log is expected, not {call:?}") };
        let seqs = [3, 4, 7, 8].into_iter().map(Seq).filter(|seq| *seq >= from).take(2);
        vec![Act::Send(ReplyBody::Log(seqs.map(|seq| LogEntry(seq, operation(seq.0))).collect()))]
    });
    let client = client([&home.address]);
    let mut pages = client.log(node("A"), LONG);
    let mut seqs = Vec::new();
    while let Some(page) = pages.next().await.unwrap() {
        seqs.extend(page.iter().map(|entry| (entry.origin, entry.seq.0)));
    }
    assert_eq!(seqs, [3, 4, 7, 8].map(|seq| (node("A"), seq)));
}

#[tokio::test]
async fn a_settled_trace_beats_an_unsettled_one_and_who_was_not_heard_is_named() {
    let mut bank = Bank::new().await;
    let respond = |height: Option<u64>| {
        move |call: &Call| {
            let CallBody::Trace { id } = call.ask else { panic!("a trace is expected, not {call:?}") };
            let approval = Approval { origin: node("A"), seq: Seq(2), height: height.map(Height) };
            let (from, to, amount) = ("A".parse().unwrap(), "B".parse().unwrap(), Amount::new(5));
            let trace = Found::of_triplet(id, from, to, amount, Verdict::Approved(approval));
            vec![Act::Send(ReplyBody::Traces { height: Height(4), traces: vec![trace] })]
        }
    };
    let (a, _b) = (bank.start("A", respond(None)), bank.start("B", respond(Some(4))));
    bank.close("C");
    let client = client([&a.address]);
    let traced = client.find(client.new_id(), SHORT).await.unwrap();
    let [trace] = &traced.found[..] else { panic!("{traced:?}") };
    assert_matches!(trace.verdict, Verdict::Approved(approval) if approval.height == Some(Height(4)));
    assert_eq!(traced.heard, [node("A"), node("B")].into());
    assert_eq!(traced.not_heard.keys().collect::<Vec<_>>(), [&node("C")]);
}

#[tokio::test]
async fn a_trace_waits_for_no_node_that_cannot_change_it() {
    let respond = |verdict: Option<Verdict>| {
        move |call: &Call| {
            let CallBody::Trace { id } = call.ask else { panic!("a trace is expected, not {call:?}") };
            let (from, to, amount) = ("A".parse().unwrap(), "B".parse().unwrap(), Amount::new(5));
            let traces = verdict.iter().map(|verdict| Found::of_triplet(id, from, to, amount, verdict.clone()));
            vec![Act::Send(ReplyBody::Traces { height: Height(4), traces: traces.collect() })]
        }
    };
    let approval = |height| Verdict::Approved(Approval { origin: node("A"), seq: Seq(2), height });
    let began = Instant::now();
    // A and C do not answer. The settled entry that B has found is final.
    let mut bank = Bank::new().await;
    let b = bank.start("B", respond(Some(approval(Some(Height(4))))));
    let (_a, _c) = (bank.start("A", |_| vec![]), bank.start("C", |_| vec![]));
    let client_b = client([&b.address]);
    let traced = client_b.find(client_b.new_id(), LONG).await.unwrap();
    assert!(traced.found.len() == 1 && traced.heard == [node("B")].into(), "{traced:?}");
    assert_eq!(traced.not_heard.keys().copied().collect::<Vec<_>>(), ["A", "C"].map(node));
    // The home has refused a payment that only it could make. The others do not respond.
    let mut bank = Bank::new().await;
    let a = bank.start("A", respond(Some(Verdict::Refused(Grounds::new(Refusal::AmountZero, Height(0))))));
    let (_b, _c) = (bank.start("B", |_| vec![]), bank.start("C", |_| vec![]));
    let client_a = client([&a.address]);
    let found = client_a.find_at(client_a.new_id(), "A".parse().unwrap(), LONG).await.unwrap();
    assert!(found.found.len() == 1 && found.heard == [node("A")].into(), "{found:?}");
    // B and C do not know the id, and the home is down.
    let mut bank = Bank::new().await;
    bank.close("A");
    let (b, _c) = (bank.start("B", respond(None)), bank.start("C", respond(None)));
    let client_b = client([&b.address]);
    let traced = client_b.find(client_b.new_id(), LONG).await.unwrap();
    assert!(traced.found.is_empty() && traced.heard == ["B", "C"].map(node).into(), "{traced:?}");
    assert_eq!(traced.not_heard.keys().collect::<Vec<_>>(), [&node("A")]);
    assert!(began.elapsed() < LONG / 2);
}

#[tokio::test]
async fn the_status_of_all_nodes_comes_from_any_address_and_names_the_dead() {
    let mut bank = Bank::new().await;
    let (a, b) = (bank.start("A", |_| vec![]), bank.start("B", |_| vec![]));
    bank.close("C");
    let client = client([&a.address]);
    let report = client.status().await.unwrap();
    assert_eq!(report.nodes.keys().copied().collect::<Vec<_>>(), ["A", "B", "C"].map(node));
    assert_eq!(report.nodes[&node("B")].as_ref().unwrap().state, State::Ready);
    assert_eq!(report.nodes[&node("C")], None);
    assert_eq!(report.failed.keys().collect::<Vec<_>>(), [&bank.address("C")]);
    drop((a, b));
    assert_matches!(client.status().await, Err(ClientError::NoNode(_)));
}

#[tokio::test]
async fn a_genesis_that_is_not_that_of_the_bank_is_no_answer() {
    let mut bank = Bank::new().await;
    let other = paxos_banking::ledger::Genesis::with_equal_openings([node("A")], Amount::new(1)).unwrap();
    let mut own = Some(bank.genesis.clone());
    let home = bank.start("A", move |_| {
        let reply = own.take().unwrap_or(other.clone());
        vec![Act::Send(ReplyBody::Genesis(GenesisPage::of(&reply, None)))]
    });
    let client = client([&home.address]);
    assert_eq!(client.genesis(None, LONG).await.unwrap().told, genesis());
    assert_eq!(client.genesis(None, LONG).await.unwrap_err().code(), "garbled");
}

#[tokio::test]
async fn a_large_genesis_is_assembled_from_pages_and_an_endless_one_is_rejected() {
    let names = (0..2 * GENESIS_PAGE_MAX + 5).map(|number| (format!("c{number}@A").parse().unwrap(), Amount::new(1)));
    let genesis = paxos_banking::ledger::Genesis::new(["A", "B", "C"].map(node), names).unwrap();
    let mut bank = Bank::new().await;
    bank.genesis = genesis.clone();
    let (reply, pages) = (genesis.clone(), Arc::new(AtomicUsize::new(0)));
    let asked = pages.clone();
    let whole = bank.start("A", move |call| {
        asked.fetch_add(1, Ordering::Relaxed);
        let CallBody::Genesis { after } = call.ask else { panic!("{call:?}") };
        vec![Act::Send(ReplyBody::Genesis(GenesisPage::of(&reply, after)))]
    });
    let client_a = client([&whole.address]);
    assert_eq!(client_a.genesis(None, LONG).await.unwrap().told, genesis);
    assert_eq!(pages.load(Ordering::Relaxed), 3);
    // A node that never answers does not use up the time of the others.
    let silent = bank.start("C", |_| Vec::new());
    let (reply, not_heard) = client([&whole.address, &silent.address]).geneses(SHORT).await.unwrap();
    assert_eq!(reply, [(node("A"), genesis.clone())].into());
    assert_eq!(not_heard.into_keys().collect::<Vec<_>>(), ["B", "C"].map(node));
    // This node claims more accounts than it sends, and begins again and again.
    let endless = bank.start("B", move |_| {
        let page = GenesisPage { accounts: u64::MAX, ..GenesisPage::of(&genesis, None) };
        vec![Act::Send(ReplyBody::Genesis(page))]
    });
    assert_eq!(client([&endless.address]).genesis(None, LONG).await.unwrap_err().code(), "garbled");
}
