//! Compares the index with a simple model of its blocks, also after cuts and restarts.

mod lists;
mod start;

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;

use tokio::time::Instant;

use super::book::ChainIndex;
use super::row::ROW_BYTES;
use super::{ReferenceSearch, RefundedPayment};
use crate::ledger::{Action, Block, Details, Extras, Genesis, Operation, Paid, Run};
use crate::types::entropy::Entropy;
use crate::types::{AccountId, Amount, Hash, Height, NodeId, Seq, TransferId};
use crate::wire::client::{ReferOptions, Referred, StatementEntry, StatementPage, StatementQuery};

/// A random chain, and the expected entries of each account.
pub(crate) struct RandomChain {
    entropy: Entropy,
    pub(crate) genesis: Arc<Genesis>,
    pub(crate) accounts: Vec<AccountId>,
    balances: BTreeMap<AccountId, u64>,
    pub(crate) blocks: Vec<Arc<Block>>,
    pub(crate) entries: BTreeMap<AccountId, Vec<StatementEntry>>,
    /// Ids of payments by reference and debit account.
    pub(super) uses: BTreeMap<(String, AccountId), TransferId>,
    /// The sum and the ids of the refunds, by the refunding account and the payment.
    refunds: BTreeMap<(AccountId, TransferId), (u64, Vec<TransferId>)>,
}

const OPENING: u64 = 1_000;

/// Range of the random times, in milliseconds.
pub(super) const TIMES: u64 = 10_000;

impl RandomChain {
    pub(crate) fn new(seed: u64, accounts: usize) -> Self {
        let nodes = ["A", "B", "C"].map(|name| name.parse::<NodeId>().unwrap());
        let name = |number: usize| AccountId::new(&format!("c{number}"), nodes[number % 3]).unwrap();
        Self::of(seed, (0..accounts).map(name).collect())
    }

    /// Returns a chain without blocks. The first three accounts will have most of the entries.
    pub(super) fn of(seed: u64, accounts: Vec<AccountId>) -> Self {
        let nodes = ["A", "B", "C"].map(|name| name.parse::<NodeId>().unwrap());
        let opening = accounts.iter().map(|account| (*account, Amount::new(OPENING)));
        let genesis = Arc::new(Genesis::new(nodes, opening).unwrap());
        let first = |account: &AccountId| {
            let (credit, balance) = (Amount::new(OPENING), Amount::new(OPENING));
            (*account, vec![StatementEntry { credit, balance, ..StatementEntry::new(1) }])
        };
        Self {
            entropy: Entropy::from_seed(seed),
            genesis,
            balances: accounts.iter().map(|account| (*account, OPENING)).collect(),
            entries: accounts.iter().map(first).collect(),
            accounts,
            blocks: Vec::new(),
            uses: BTreeMap::new(),
            refunds: BTreeMap::new(),
        }
    }

    fn random_below(&mut self, bound: usize) -> usize {
        usize::try_from(self.entropy.number() % bound as u64).unwrap()
    }

    /// Returns a random account among the first `count`.
    fn random_account(&mut self, count: usize) -> AccountId {
        let number = self.random_below(count);
        self.accounts[number]
    }

    pub(crate) fn tip(&self) -> (Height, Hash) {
        self.blocks.last().map_or((Height(0), self.genesis.id()), |block| (block.height(), block.hash()))
    }

    /// Adds an expected entry of an account.
    fn expect_entry(&mut self, account: AccountId, entry: StatementEntry) {
        let entries = self.entries.entry(account).or_default();
        entries.push(StatementEntry { number: entries.len() as u64 + 1, ..entry });
    }

    /// Returns random details of a payment: sometimes a new reference, sometimes a refund of an earlier payment.
    fn details(&mut self, (from, to): (AccountId, AccountId), (id, amount): (TransferId, u64)) -> Option<Details> {
        let reference = format!("R-{}", self.random_below(200));
        let is_new = self.random_below(4) == 0 && !self.uses.contains_key(&(reference.clone(), from));
        let credits = self.entries[&from].iter().filter(|entry| entry.credit > Amount::ZERO && entry.other == Some(to));
        let credits: Vec<_> = credits.filter_map(|entry| entry.id).collect();
        let refund_of =
            (!credits.is_empty() && self.random_below(4) == 0).then(|| credits[self.random_below(credits.len())]);
        let details = Details::new(if is_new { &reference } else { "" }, "", refund_of).unwrap();
        if is_new {
            self.uses.insert((reference, from), id);
        }
        if let Some(payment) = refund_of {
            let (sum, ids) = self.refunds.entry((from, payment)).or_default();
            *sum += amount;
            ids.push(id);
        }
        (!details.is_empty()).then_some(details)
    }

    /// Returns a random entry for the block at this height. Every second block has times and details.
    fn operation(&mut self, home: NodeId, height: Height) -> (Operation, u64, Option<Details>) {
        // Most times increase, and some are long ago.
        let late = if self.random_below(8) == 0 { self.random_below(TIMES as usize) as u64 } else { 0 };
        let now = height.0 * 7 % TIMES;
        let id = TransferId::from_parts(now.saturating_sub(late), self.entropy.wide());
        let is_plain = !height.0.is_multiple_of(2);
        let time_ms = if is_plain { id.unix_ms() } else { id.unix_ms() + 3 };
        let new = StatementEntry { height, time_ms: Some(time_ms), id: Some(id), ..StatementEntry::new(1) };
        // A few accounts have most of the entries.
        let payer = |chain: &mut Self| {
            let count = if chain.random_below(2) == 0 { 3 } else { chain.accounts.len() };
            let account = chain.random_account(count);
            (account.home() == home && chain.balances[&account] > 0).then_some(account)
        };
        let mut from = (0..100).find_map(|_| payer(self));
        // Open an account in one operation of 50, although there is a payer.
        if from.is_some() && self.random_below(50) == 0 {
            from = None;
        }
        let Some(from) = from else {
            let account = AccountId::new(&format!("n{}", self.accounts.len()), home).unwrap();
            self.accounts.push(account);
            self.balances.insert(account, 0);
            self.expect_entry(account, new);
            return (Operation { id, action: Action::Open { account } }, time_ms, None);
        };
        let to = loop {
            let account = self.random_account(self.accounts.len());
            if account != from {
                break account;
            }
        };
        let units = 1 + self.random_below(usize::try_from(self.balances[&from]).unwrap()) as u64 / 4;
        let amount = Amount::new(units);
        *self.balances.get_mut(&from).unwrap() -= units;
        *self.balances.get_mut(&to).unwrap() += units;
        let details = if is_plain { None } else { self.details((from, to), (id, units)) };
        let new = StatementEntry { details: details.clone(), ..new };
        let balance = |account| Amount::new(self.balances[&account]);
        let debit = StatementEntry { other: Some(to), debit: amount, balance: balance(from), ..new.clone() };
        let credit = StatementEntry { other: Some(from), credit: amount, balance: balance(to), ..new };
        self.expect_entry(from, debit);
        self.expect_entry(to, credit);
        (Operation { id, action: Action::Transfer { from, to, amount } }, time_ms, details)
    }

    pub(crate) fn grow(&mut self, blocks: usize, entries: usize) {
        for _ in 0..blocks {
            let (height, parent) = self.tip();
            let height = height.next();
            let nodes = self.genesis.nodes().clone();
            let (mut runs, mut all_extras) = (Vec::new(), Vec::new());
            for origin in nodes {
                let (mut operations, mut extras) = (Vec::new(), Extras::default());
                for position in 0..1 + self.random_below(entries) {
                    let (operation, time_ms, details) = self.operation(origin, height);
                    if height.0.is_multiple_of(2) {
                        extras.push(position, 1, time_ms);
                        extras.put(Seq(1 + position as u64), details.unwrap_or_default());
                    }
                    operations.push(operation);
                }
                runs.push(Run { origin, first: Seq(1), operations });
                all_extras.push(extras);
            }
            let block = Block::with_extras(height, parent, Hash::ZERO, runs, all_extras).unwrap();
            self.blocks.push(Arc::new(block));
        }
    }

    pub(super) fn open(&self, path: &Path) -> ChainIndex {
        self.open_at(path, self.tip())
    }

    pub(super) fn open_at(&self, path: &Path, tip: (Height, Hash)) -> ChainIndex {
        let (height, tip) = tip;
        ChainIndex::open(path, self.genesis.clone(), Vec::new(), height, tip, |_| {}).unwrap()
    }

    /// Adds the blocks that the index lacks.
    pub(super) fn add_missing_blocks(&self, index: &mut ChainIndex) {
        let from = usize::try_from(index.height.0).unwrap();
        // Add up to four blocks at once, in groups that do not depend on the first block, so that the checksum rows
        // (seals) are always at the same positions.
        for batch in self.blocks[from..].chunk_by(|one, next| one.height().0 / 4 == next.height().0 / 4) {
            index.add(batch).unwrap();
        }
    }

    /// Returns the balance of an account from all entries before `to_ms`.
    pub(super) fn sum(&self, account: AccountId, to_ms: u64) -> i128 {
        let before = self.entries[&account].iter().filter(|entry| entry.time_ms.unwrap_or(0) < to_ms);
        before.map(|entry| i128::from(entry.credit.units()) - i128::from(entry.debit.units())).sum()
    }
}

/// Returns the entries of all pages, and the balance.
pub(super) fn read_statement(index: &ChainIndex, mut query: StatementQuery) -> (Vec<StatementEntry>, i128) {
    let mut scan = index.begin_balance(&query).unwrap();
    while !index.continue_balance(&query, &mut scan, 7).unwrap() {}
    let (settled, uncovered) = scan.sum();
    let mut entries = Vec::new();
    loop {
        // With so few reads, some pages end before they are full.
        let StatementPage { entries: more, next, .. } = index.page(&query, None, 200).unwrap().unwrap();
        entries.extend(more);
        query.before = next;
        if next.is_none() {
            return (entries, i128::from(settled.units()) - i128::from(uncovered.units()));
        }
    }
}

#[test]
fn statements_and_balances_match_the_model_for_every_period() {
    for seed in 0..4 {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("A.redb.index");
        let mut chain = RandomChain::new(seed, 30);
        chain.grow(300, 12);
        // First with a new index, then with the same file after a restart.
        for start in [Height(0), Height(300)] {
            let mut index = chain.open(&path);
            assert_eq!(index.height, start);
            index.recent_keys_max = 1_000;
            chain.add_missing_blocks(&mut index);
            assert_eq!(
                (index.height, index.rows.len() * ROW_BYTES as u64),
                (Height(300), path.metadata().unwrap().len())
            );
            for (account, expected) in &chain.entries {
                let [one, other] = [chain.entropy.number() % TIMES, chain.entropy.number() % TIMES];
                for (from_ms, to_ms) in [(0, u64::MAX), (one.min(other), one.max(other)), (one, u64::MAX)] {
                    let count = 1 + chain.entropy.number() % 40;
                    let query = StatementQuery { from_ms, to_ms, count, ..StatementQuery::new(*account) };
                    let (found, sum) = read_statement(&index, query);
                    let within = |entry: &&StatementEntry| (from_ms..to_ms).contains(&entry.time_ms.unwrap_or(0));
                    let expected: Vec<_> = expected.iter().rev().filter(within).cloned().collect();
                    assert_eq!(found, expected, "seed {seed}, {account}, {from_ms}..{to_ms}");
                    assert_eq!(sum, chain.sum(*account, to_ms), "seed {seed}, {account} before {to_ms}");
                }
            }
        }
    }
}

#[test]
fn payments_are_found_by_reference_with_their_refunded_amounts() {
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join("index");
    let mut chain = RandomChain::new(5, 12);
    chain.grow(300, 6);
    // First with a new index, then with the same file after a restart.
    for _ in 0..2 {
        let mut index = chain.open(&path);
        index.recent_keys_max = 300;
        chain.add_missing_blocks(&mut index);
        assert!(chain.uses.len() > 300 && chain.refunds.len() > 100, "hardly anything was tried");
        for ((reference, account), id) in &chain.uses {
            assert_eq!(index.find_use(*account, reference).unwrap().map(|used| used.id), Some(*id), "{reference}");
        }
        assert_eq!(index.find_use(chain.accounts[0], "R-200").unwrap(), None);
        for number in 0..200 {
            let reference = format!("R-{number}");
            let found = search_in_pages(&index, &reference);
            assert!(found.is_sorted_by_key(|found| std::cmp::Reverse(found.height)), "{reference}");
            for paid in &found {
                let back = chain.refunds.get(&(paid.to, paid.id)).map_or(0, |(sum, _)| *sum);
                let payment = RefundedPayment::new(paid.id, paid.from, paid.to);
                let refunds = index.add_settled_refunds([(payment, BTreeMap::new())].into()).unwrap();
                assert_eq!(refunds[&payment].values().map(|amount| amount.units()).sum::<u64>(), back, "{reference}");
            }
            let found: BTreeMap<_, _> = found.into_iter().map(|found| (found.from, found.id)).collect();
            let expected = chain.uses.iter().filter(|((of, _), _)| *of == reference);
            assert_eq!(found, expected.map(|((_, account), id)| (*account, *id)).collect());
        }
        for ((account, payment), (sum, ids)) in &chain.refunds {
            let entry = chain.entries[account].iter().find(|entry| entry.id == Some(*payment)).unwrap();
            let (by, amount, refunded) = (entry.other.unwrap(), entry.credit, Amount::new(*sum));
            for (id, by_this) in [(ids[0], true), (*payment, false)] {
                let paid = Some(Paid { by, amount, refunded, by_this, pack_mark: None });
                assert_eq!(index.find_payment(*account, by, *payment, id).unwrap(), paid, "{payment}");
            }
        }
    }
}

#[test]
fn payments_with_one_id_are_summed_for_refunds_only_across_the_payers_own_remote_parts() {
    let directory = tempfile::tempdir().unwrap();
    let chain = RandomChain::new(1, 6);
    let account = |text: &str| text.parse::<AccountId>().unwrap();
    // The last account has two dots in its name, but is not a remote part, because there is no account `z@C`.
    let (shop, payer, remote_part, other) = (account("c1@B"), account("c0@A"), account("c0..A@C"), account("z..C@A"));
    let open = |id: u128, account| Operation { id: id.into(), action: Action::Open { account } };
    let pay = |id: u128, from, to, amount| {
        let action = Action::Transfer { from, to, amount: Amount::new(amount) };
        Operation { id: id.into(), action }
    };
    let blocks = [
        vec![("A", vec![open(1, other)]), ("C", vec![open(2, remote_part)])],
        vec![("A", vec![pay(3, payer, remote_part, 50), pay(4, payer, other, 50)])],
        vec![("A", vec![pay(7, payer, shop, 5), pay(7, other, shop, 11)]), ("C", vec![pay(7, remote_part, shop, 3)])],
        vec![("B", vec![pay(8, shop, payer, 6), pay(9, shop, other, 10)])],
    ];
    let (mut tip, mut settled) = (chain.tip(), Vec::new());
    for runs in blocks {
        let refunds = if runs[0].0 == "B" { vec![Seq(1), Seq(2)] } else { Vec::new() };
        let mut extras = vec![Extras::default(); runs.len()];
        for seq in refunds {
            extras[0].put(seq, Details::new("", "", Some(7.into())).unwrap());
        }
        let run = |(origin, operations): (&str, _)| Run { origin: origin.parse().unwrap(), first: Seq(1), operations };
        let runs = runs.into_iter().map(run).collect();
        let block = Block::with_extras(tip.0.next(), tip.1, Hash::ZERO, runs, extras).unwrap();
        tip = (block.height(), block.hash());
        settled.push(Arc::new(block));
    }
    let mut index = chain.open_at(&directory.path().join("index"), tip);
    index.add(&settled).unwrap();
    let paid = |payer, refund: u128| index.find_payment(shop, payer, 7.into(), refund.into()).unwrap();
    let both =
        |by, by_this| Some(Paid { by, amount: Amount::new(8), refunded: Amount::new(6), by_this, pack_mark: None });
    assert_eq!((paid(payer, 8), paid(remote_part, 9)), (both(payer, true), both(remote_part, false)));
    let (amount, refunded) = (Amount::new(11), Amount::new(10));
    assert_eq!(paid(other, 9), Some(Paid { by: other, amount, refunded, by_this: true, pack_mark: None }));
    assert_eq!(paid(account("c3@A"), 9), None);
}

#[test]
fn s11_a_reference_belongs_to_the_whole_account_and_a_second_site_that_used_it_is_reported() {
    let directory = tempfile::tempdir().unwrap();
    let (chain, path) = (RandomChain::new(1, 3), directory.path().join("index"));
    let [card, shop, other] = ["c0@A", "c1@B", "c2@C"].map(|name| name.parse::<AccountId>().unwrap());
    let [at_b, at_c] = [shop, other].map(|site| card.at(site.home()).unwrap());
    let pay = |from, to, amount| Action::Transfer { from, to, amount: Amount::new(amount) };
    let (mut index, mut tip, mut reported) = (chain.open_at(&path, chain.tip()), chain.tip(), Vec::new());
    let entries = [
        (Action::Open { account: at_b }, ""),
        (pay(card, at_b, 10), ""),
        (pay(card, shop, 1), "R-1"),
        (pay(other, shop, 1), "R-1"),
        (pay(at_b, shop, 1), "R-2"),
        (pay(card, shop, 1), "R-2"),
        (pay(at_b, shop, 1), "R-1"),
        (pay(at_b, shop, 1), "R-3"),
    ];
    for (id, (action, reference)) in (1_u128..).zip(entries) {
        let mut extras = Extras::default();
        extras.push(0, 1, 1);
        if !reference.is_empty() {
            extras.put(Seq(1), Details::new(reference, "", None).unwrap());
        }
        let run = Run {
            origin: action.account().home(),
            first: Seq(1),
            operations: vec![Operation { id: id.into(), action }],
        };
        let block = Block::with_extras(tip.0.next(), tip.1, Hash::ZERO, vec![run], vec![extras]).unwrap();
        tip = (block.height(), block.hash());
        index.add(&[Arc::new(block)]).unwrap();
        reported.append(&mut index.paid_twice);
        drop(index);
        index = chain.open_at(&path, tip);
    }
    let reported: Vec<_> = reported.iter().map(|twice| (twice.account, twice.ids.map(u128::from))).collect();
    assert_eq!(reported, [(card, [5, 6]), (card, [3, 7])]);
    let used = |account, reference| index.find_use(account, reference).unwrap().map(|used| u128::from(used.id));
    assert_eq!([used(card, "R-2"), used(at_b, "R-2"), used(at_c, "R-2")], [Some(6), Some(5), Some(5)]);
    assert_eq!([used(card, "R-3"), used(other, "R-3")], [Some(8), None]);
}

/// Releases before 0.3.0 treated each spelling as a separate reference.
#[test]
fn a_reference_is_found_in_any_spelling_and_the_exact_spelling_is_preferred() {
    let directory = tempfile::tempdir().unwrap();
    let chain = RandomChain::new(1, 6);
    let [from, to] = [chain.accounts[0], chain.accounts[1]];
    let capital = "919108F7-52D1-4320-9BAC-F847DB4148A8";
    let (small, marked) = (capital.to_lowercase(), format!("{capital}\u{200e}"));
    let spellings = [capital, &small, "Mu\u{308}ller"];
    let (mut operations, mut extras) = (Vec::new(), Extras::default());
    for (number, reference) in (1..).zip(spellings) {
        let action = Action::Transfer { from, to, amount: Amount::new(number) };
        operations.push(Operation { id: u128::from(number).into(), action });
        extras.push(operations.len() - 1, 1, 1);
        extras.put(Seq(number), Details::as_stored(reference, "", None).unwrap());
    }
    let run = Run { origin: from.home(), first: Seq(1), operations };
    let block = Block::with_extras(Height(1), chain.tip().1, Hash::ZERO, vec![run], vec![extras]).unwrap();
    let tip = (Height(1), block.hash());
    let mut index = chain.open_at(&directory.path().join("index"), tip);
    index.add(&[Arc::new(block)]).unwrap();
    let wanted = [(capital, 1), (&small, 2), (&marked, 1), ("M\u{fc}ller", 3)];
    for (reference, id) in wanted {
        assert_eq!(index.find_use(from, reference).unwrap().map(|used| used.id), Some(u128::from(id as u64).into()));
    }
    assert_eq!(search_in_pages(&index, &small).len(), 2);
}

/// Returns all payments with a reference, which it reads in pages of one.
fn search_in_pages(index: &ChainIndex, reference: &str) -> Vec<Referred> {
    let mut options = ReferOptions::default();
    let mut found = Vec::new();
    loop {
        let page = index.find_by_reference(&ReferenceSearch::new(reference, options.clone()), 1, &|_| true).unwrap();
        found.extend(page.entries);
        options.before = page.next;
        if page.next.is_none() {
            return found;
        }
    }
}

#[test]
fn a_page_continues_the_previous_page_even_if_blocks_were_added_in_between() {
    let directory = tempfile::tempdir().unwrap();
    let mut chain = RandomChain::new(7, 3);
    chain.grow(40, 10);
    let mut index = chain.open(&directory.path().join("index"));
    chain.add_missing_blocks(&mut index);
    let query = StatementQuery { count: 10, ..StatementQuery::new(chain.accounts[0]) };
    let expected: Vec<_> = chain.entries[&chain.accounts[0]].iter().rev().cloned().collect();
    let first = index.page(&query, None, u64::MAX).unwrap().unwrap();
    chain.grow(40, 10);
    chain.add_missing_blocks(&mut index);
    let second = index.page(&StatementQuery { before: first.next, ..query }, None, u64::MAX).unwrap().unwrap();
    assert_eq!([first.entries, second.entries].concat(), expected[..20]);
}

#[test]
fn a_truncated_or_damaged_file_is_rebuilt_to_the_same_bytes() {
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join("A.redb.index");
    let mut chain = RandomChain::new(1, 10);
    chain.grow(30, 6);
    let mut index = chain.open(&path);
    chain.add_missing_blocks(&mut index);
    drop(index);
    let whole = std::fs::read(&path).unwrap();
    let positions: Vec<usize> = (0..200).map(|_| chain.random_below(whole.len())).collect();
    for (number, position) in positions.into_iter().chain([0, 1, ROW_BYTES, whole.len() - 1]).enumerate() {
        let mut bytes = whole.clone();
        match number % 3 {
            0 => bytes.truncate(position),
            1 => bytes[position] ^= 1,
            // This page never reached the disk.
            _ => {
                let end = bytes.len().min(position + 4_096);
                bytes[position..end].fill(0);
            }
        }
        std::fs::write(&path, &bytes).unwrap();
        let mut index = chain.open(&path);
        chain.add_missing_blocks(&mut index);
        drop(index);
        assert!(std::fs::read(&path).unwrap() == whole, "{number}: at byte {position}");
    }
}

#[test]
fn an_index_of_another_chain_is_rebuilt_and_an_index_ahead_of_its_chain_is_truncated() {
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join("index");
    let (mut chain, mut other) = (RandomChain::new(1, 10), RandomChain::new(2, 10));
    chain.grow(20, 4);
    other.grow(20, 4);
    let mut index = other.open(&path);
    other.add_missing_blocks(&mut index);
    drop(index);
    // This chain has the same length as that of the index, but other blocks.
    let mut index = chain.open(&path);
    assert_eq!(index.height, Height(0));
    index.add(&chain.blocks[..12]).unwrap();
    index.add(&chain.blocks[12..]).unwrap();
    drop(index);
    // The store is behind its index, so the index drops the blocks that the store does not have.
    let block = &chain.blocks[14];
    let index = chain.open_at(&path, (block.height(), block.hash()));
    assert_eq!(index.height, Height(12), "the last seal that is not above it");
    drop(index);
    // The next block reveals that this chain continues differently.
    let mut index = other.open(&path);
    assert_eq!(index.height, Height(12));
    assert_eq!(index.add(&other.blocks[12..]).unwrap_err().kind(), std::io::ErrorKind::InvalidData);
    drop(index);
    // The index belongs to another bank.
    let stranger = RandomChain::new(1, 11);
    assert_eq!(stranger.open(&path).accounts.len(), 11);
}

/// Many entries have early times, so a search can skip hardly any span.
#[test]
fn the_reads_for_a_page_are_bounded_even_if_the_times_are_unordered() {
    let directory = tempfile::tempdir().unwrap();
    let mut chain = RandomChain::new(3, 3);
    chain.grow(400, 8);
    let mut index = chain.open(&directory.path().join("index"));
    chain.add_missing_blocks(&mut index);
    let account = chain.accounts[0];
    let query = StatementQuery { from_ms: 5, to_ms: 6, ..StatementQuery::new(account) };
    let page = index.page(&query, None, 50).unwrap().unwrap();
    assert!(page.entries.len() < 50 && page.next.is_some_and(|next| next > 1), "{page:?}");
    assert_eq!(
        read_statement(&index, query).0.len(),
        chain.entries[&account].iter().filter(|entry| entry.time_ms == Some(5)).count()
    );
}

/// Measures the index with more transfers:
/// `INDEX_TRANSFERS=10000000 cargo test --release --lib a_page_of_a_long_history -- --nocapture`.
#[test]
fn a_page_of_a_long_history_takes_few_reads() {
    let transfers: usize = std::env::var("INDEX_TRANSFERS").map_or(50_000, |text| text.parse().unwrap());
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join("index");
    let nodes = ["A".parse::<NodeId>().unwrap()];
    let account = |number: usize| AccountId::new(&format!("c{number}"), nodes[0]).unwrap();
    let accounts: Vec<_> = (0..10_000).map(account).collect();
    let opening = accounts.iter().map(|account| (*account, Amount::new(1 << 40)));
    let genesis = Arc::new(Genesis::new(nodes, opening).unwrap());
    let mut entropy = Entropy::from_seed(1);
    let mut index = ChainIndex::open(&path, genesis.clone(), Vec::new(), Height(0), genesis.id(), |_| {}).unwrap();
    let (mut tip, mut took) = ((Height(0), genesis.id()), std::time::Duration::ZERO);
    let (mut count, accounts_alone) = (0, index.rows.len());
    while count < transfers {
        let operation = |number: usize| {
            // The first account takes part in every transfer.
            let other = 1 + usize::try_from(entropy.number() % 9_999).unwrap();
            let action = Action::Transfer { from: accounts[other], to: accounts[0], amount: Amount::new(1) };
            Operation { id: TransferId::from_parts((count + number) as u64, entropy.wide()), action }
        };
        let operations = (0..4_000).map(operation).collect();
        let run = Run { origin: nodes[0], first: Seq(1), operations };
        let block = Block::new(tip.0.next(), tip.1, Hash::ZERO, vec![run]).unwrap();
        let block = [Arc::new(block)];
        let began = Instant::now();
        index.add(&block).unwrap();
        took += began.elapsed();
        tip = (block[0].height(), block[0].hash());
        count += 4_000;
    }
    let bytes = ((index.rows.len() - accounts_alone) * ROW_BYTES as u64) as f64 / count as f64;
    println!("{count} transfers: {:.0} ns and {bytes:.1} bytes each", took.as_nanos() as f64 / count as f64);
    assert!(bytes < 85.0, "{bytes}");
    drop(index);
    let began = Instant::now();
    let (height, tip) = tip;
    let index = ChainIndex::open(&path, genesis, Vec::new(), height, tip, |_| {}).unwrap();
    println!("opened in {:?}", began.elapsed());
    for (name, number) in [("busy", 0), ("other", 1)] {
        for part in [0, 1, 2, 3] {
            let to_ms = (count * (4 - part) / 4) as u64;
            let query = StatementQuery { to_ms, count: 100, ..StatementQuery::new(accounts[number]) };
            let began = Instant::now();
            let page = index.page(&query, None, 100 + 250).unwrap().unwrap();
            let paged = began.elapsed();
            let mut scan = index.begin_balance(&query).unwrap();
            assert!(
                index.continue_balance(&query, &mut scan, 400).unwrap(),
                "a balance of long ago takes few reads, too"
            );
            println!("{name} account, before {to_ms}: a page in {paged:?}, page and balance in {:?}", began.elapsed());
            assert!(number > 0 || page.entries.len() == 100, "{}", page.entries.len());
        }
    }
}
