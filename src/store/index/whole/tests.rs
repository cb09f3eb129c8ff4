use super::super::tests::{RandomChain, TIMES, read_statement};
use super::*;
use crate::ledger::Action;

/// The parts of one account, in the order of the genesis.
const PARTS: [&str; 3] = ["alice@A", "alice..A@B", "alice..A@C"];

/// Returns a chain in which the parts of one account often pay each other. `bob..A@B` is an ordinary account.
fn chain() -> (RandomChain, Vec<AccountId>) {
    let names = PARTS.into_iter().chain(["shop@A", "shop@B", "bob..A@B", "bob..A@C"]);
    let mut chain = RandomChain::of(1, names.map(|name| name.parse().unwrap()).collect());
    chain.grow(150, 8);
    let parts = chain.accounts[..PARTS.len()].to_vec();
    (chain, parts)
}

/// Computes the whole statement from the blocks, the newest entry first.
fn expected(chain: &RandomChain, parts: &[AccountId]) -> Vec<StatementEntry> {
    let mut touched: Vec<_> = parts.iter().map(|part| vec![*part]).collect();
    for (entry, ..) in chain.blocks.iter().flat_map(|block| block.entries()) {
        if let Action::Transfer { from, to, .. } = entry.operation.action {
            touched.push([from, to].into_iter().filter(|account| parts.contains(account)).collect());
        }
    }
    let mut of_parts: Vec<_> = parts.iter().map(|part| chain.entries[part].iter()).collect();
    let (mut number, mut balance, mut entries) = (0, 0, Vec::new());
    for accounts in touched {
        for account in &accounts {
            let index = parts.iter().position(|part| part == account).unwrap();
            let entry = of_parts[index].next().unwrap().clone();
            (number, balance) = (number + 1, balance + entry.credit.units() - entry.debit.units());
            if accounts.len() == 1 {
                let site = (index > 0).then(|| account.home());
                entries.push(StatementEntry { number, balance: Amount::new(balance), site, ..entry });
            }
        }
    }
    assert!(number > entries.len() as u64 + 100, "the parts have hardly paid each other");
    entries.reverse();
    entries
}

#[test]
fn s12_a_whole_statement_has_the_entries_of_all_sites_and_no_transfers_between_them() {
    let directory = tempfile::tempdir().unwrap();
    let (chain, parts) = chain();
    let mut index = chain.open(&directory.path().join("index"));
    chain.add_missing_blocks(&mut index);
    let all = expected(&chain, &parts);
    for (from_ms, to_ms, count) in [(0, u64::MAX, 1_000), (0, u64::MAX, 37), (300, 600, 11), (900, TIMES, 1), (5, 5, 9)]
    {
        let query = StatementQuery { from_ms, to_ms, count, is_whole: true, ..StatementQuery::new(parts[0]) };
        let (found, balance) = read_statement(&index, query);
        let within = all.iter().filter(|entry| (from_ms..to_ms).contains(&entry.time_ms.unwrap_or(0)));
        assert_eq!(found, within.cloned().collect::<Vec<_>>(), "{from_ms}..{to_ms}");
        assert_eq!(balance, parts.iter().map(|part| chain.sum(*part, to_ms)).sum::<i128>(), "before {to_ms}");
    }
    // A remote part, and an ordinary account with the name of one, have their own entries only.
    for account in [parts[1], "bob..A@B".parse().unwrap()] {
        let (found, _) = read_statement(&index, StatementQuery { is_whole: true, ..StatementQuery::new(account) });
        assert!(found.iter().eq(chain.entries[&account].iter().rev()), "{account}");
    }
}

#[test]
fn another_node_continues_a_whole_statement_after_more_blocks() {
    let directory = tempfile::tempdir().unwrap();
    let (mut chain, parts) = chain();
    let mut index = chain.open(&directory.path().join("A"));
    chain.add_missing_blocks(&mut index);
    let (all, query) = (expected(&chain, &parts), StatementQuery::new(parts[0]));
    let query = StatementQuery { count: 10, is_whole: true, ..query };
    let first = index.page(&query, None, u64::MAX).unwrap().unwrap();
    chain.grow(20, 8);
    // This file has fewer seals, so its entries have other positions.
    let mut other = chain.open(&directory.path().join("B"));
    other.add(&chain.blocks).unwrap();
    let second = other.page(&StatementQuery { before: first.next, ..query }, None, u64::MAX).unwrap().unwrap();
    assert_eq!([first.entries, second.entries].concat(), all[..20]);
}
