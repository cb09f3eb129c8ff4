//! Compares the lists of accounts and of payments with the blocks of their chain.

use std::cell::Cell;
use std::sync::Arc;

use tempfile::TempDir;

use super::RandomChain;
use crate::ledger::{Action, Block, DebtMark, Details, Extras, Genesis, Operation, Run};
use crate::store::index::book::ChainIndex;
use crate::store::index::names::ReadAccess;
use crate::types::{AccountId, Amount, Hash, Height, NodeId, Seq};
use crate::wire::access::rights::{GrantedAccounts, Grants};
use crate::wire::client::{AccountsQuery, ListedPayment, PaymentCursor, PaymentsQuery, StatementQuery};
use crate::wire::lists::CursorPoint;

/// The rights of a client, and the number of times that they were checked.
struct Reader(Grants, Cell<usize>);

impl Reader {
    fn of(read: &[&str], except: &[&str]) -> Self {
        let except: Arc<[GrantedAccounts]> = except.iter().map(|text| text.parse().unwrap()).collect();
        let read = read.iter().map(|text| text.parse::<GrantedAccounts>().unwrap().except(except.clone())).collect();
        Self(Grants { read, ..Grants::default() }, Cell::new(0))
    }

    fn of_all() -> Self {
        Self::of(&["*@*"], &[])
    }
}

impl ReadAccess for Reader {
    fn may_read(&self, account: AccountId) -> bool {
        self.1.set(self.1.get() + 1);
        self.0.may_read(account)
    }

    fn treats_alike(&self, one: AccountId, other: AccountId) -> bool {
        self.1.set(self.1.get() + 1);
        self.0.reads_alike(one, other)
    }
}

fn account(text: &str) -> AccountId {
    text.parse().unwrap()
}

/// Returns the payments of the blocks that meet a condition, the newest first.
fn payments_in(blocks: &[Arc<Block>], is_wanted: impl Fn(&ListedPayment) -> bool) -> Vec<ListedPayment> {
    let entries = blocks.iter().flat_map(|block| block.entries().map(|entry| (block.height(), entry)));
    let payments = entries.filter_map(|(height, (entry, time_ms, details))| {
        let Operation { id, action: Action::Transfer { from, to, amount } } = entry.operation else { return None };
        let (time_ms, details) = (time_ms.unwrap_or(id.unix_ms()), details.cloned().unwrap_or_default());
        Some(ListedPayment { height, time_ms, details, ..ListedPayment::new(id, from, to, amount) })
    });
    let mut payments: Vec<_> = payments.filter(is_wanted).collect();
    payments.reverse();
    payments
}

#[test]
fn pages_of_payments_skip_and_repeat_nothing_while_blocks_arrive_and_nodes_take_turns() {
    let (directory, mut chain) = (TempDir::new().unwrap(), RandomChain::new(3, 12));
    chain.grow(120, 8);
    let (busy, other, all) = (chain.accounts[0], chain.accounts[7], PaymentsQuery::default);
    let references = payments_in(&chain.blocks, |_| true).into_iter().filter_map(|payment| payment.details.reference);
    let references: Vec<_> = references.collect();
    let reference = references.iter().max_by_key(|one| references.iter().filter(|other| other == one).count()).cloned();
    let (min_amount, max_amount) = (Amount::new(20), Amount::new(30));
    type Condition<'a> = &'a dyn Fn(&ListedPayment) -> bool;
    let in_period = |payment: &ListedPayment| (200..300).contains(&payment.time_ms);
    let cases: [(PaymentsQuery, Reader, Condition<'_>); 9] = [
        (PaymentsQuery { accounts: vec![busy, other, busy], count: 7, ..all() }, Reader::of_all(), &|one| {
            [busy, other].iter().any(|account| [one.from, one.to].contains(account))
        }),
        (PaymentsQuery { count: 170, ..all() }, Reader::of_all(), &|_| true),
        (PaymentsQuery { from_ms: 200, to_ms: 300, ..all() }, Reader::of_all(), &in_period),
        (PaymentsQuery { account: Some(busy), ..all() }, Reader::of_all(), &|one| one.from == busy || one.to == busy),
        (PaymentsQuery { payer: Some(busy), from_ms: 200, to_ms: 300, count: 7, ..all() }, Reader::of_all(), &|one| {
            one.from == busy && in_period(one)
        }),
        (PaymentsQuery { reference: reference.clone(), count: 1, ..all() }, Reader::of_all(), &|one| {
            one.details.reference == reference
        }),
        (PaymentsQuery { payee: Some(other), min_amount, max_amount, ..all() }, Reader::of_all(), &|one| {
            one.to == other && (min_amount..=max_amount).contains(&one.amount)
        }),
        (all(), Reader::of(&["c7@B"], &[]), &|one| one.from == other || one.to == other),
        (PaymentsQuery { payer: Some(busy), ..all() }, Reader::of(&["c7@B"], &[]), &|one| {
            (one.from, one.to) == (busy, other)
        }),
    ];
    // Node A seals its file after each block. Node B has read its file at a restart.
    let mut nodes = ["A", "B"].map(|name| chain.open(&directory.path().join(name)));
    chain.add_missing_blocks(&mut nodes[1]);
    let [first, second] = nodes;
    drop(second);
    let mut nodes = [first, chain.open(&directory.path().join("B"))];
    for (mut query, reader, is_wanted) in cases {
        let (expected, mut found) = (payments_in(&chain.blocks, is_wanted), Vec::new());
        assert!(expected.len() > 1, "{query:?}");
        for turn in 0.. {
            let known = usize::try_from(nodes[0].height.0).unwrap();
            for block in chain.blocks[known..].chunks(1) {
                nodes[0].add(block).unwrap();
            }
            chain.add_missing_blocks(&mut nodes[1]);
            let page = nodes[turn % 2].payments(&query, &reader, 70).unwrap();
            assert!(page.payments.len() as u64 <= query.count);
            // The refunds of a payment change while blocks arrive.
            found.extend(page.payments.into_iter().map(|payment| ListedPayment {
                refunded: None,
                refund_share: None,
                ..payment
            }));
            let Some(next) = page.next else { break };
            query.before = Some(next.to_string().parse().unwrap());
            chain.grow(1, 2);
        }
        assert_eq!(found, expected, "{query:?}");
    }
}

#[test]
fn a_search_that_finds_nothing_ends_after_its_reads_and_skips_other_periods() {
    let (directory, mut chain) = (TempDir::new().unwrap(), RandomChain::new(4, 12));
    chain.grow(100, 10);
    let mut index = chain.open(&directory.path().join("A"));
    chain.add_missing_blocks(&mut index);
    let nothing = PaymentsQuery { note: Some("no such note".into()), ..PaymentsQuery::default() };
    let page = |query: &PaymentsQuery| index.payments(query, &Reader::of_all(), 10).unwrap();
    for query in [nothing.clone(), PaymentsQuery { account: Some(chain.accounts[0]), ..nothing.clone() }] {
        let first = page(&query);
        assert!(first.payments.is_empty() && first.next.is_some_and(|next| next.height > Height(70)), "{first:?}");
    }
    assert_eq!(page(&PaymentsQuery { from_ms: 5_000, ..nothing }).next, None, "no zone has such a time");
    // Cursors that no node has made.
    for (height, offset) in [(0, 0), (0, u64::MAX), (50, 3), (100, 999), (u64::MAX, u64::MAX)] {
        for reference in [None, Some("R-1".into())] {
            page(&PaymentsQuery {
                before: Some(PaymentCursor {
                    height: Height(height),
                    point: CursorPoint::InBlock { position: offset },
                }),
                reference,
                ..Default::default()
            });
        }
    }
}

/// Returns the index of a bank that begins with 100 on each of these accounts.
fn index_of(directory: &TempDir, accounts: impl IntoIterator<Item = AccountId>) -> (ChainIndex, Hash) {
    let nodes = ["A", "B", "C"].map(|name| name.parse::<NodeId>().unwrap());
    let genesis = Genesis::new(nodes, accounts.into_iter().map(|account| (account, Amount::new(100)))).unwrap();
    let (path, tip) = (directory.path().join("index"), genesis.id());
    (ChainIndex::open(&path, Arc::new(genesis), Vec::new(), Height(0), tip, |_| {}).unwrap(), tip)
}

/// Adds the first block, with these actions of B and their notes.
fn add_block(index: &mut ChainIndex, genesis: Hash, actions: &[(Action, &str)]) {
    let mut extras = Extras::default();
    extras.push(0, actions.len(), 7);
    for (seq, (_, note)) in (1..).zip(actions) {
        extras.put(Seq(seq), Details::new("", note, None).unwrap());
    }
    let operations = (1..).zip(actions).map(|(id, (action, _))| Operation { id: u128::into(id), action: *action });
    let run = Run { origin: "B".parse().unwrap(), first: Seq(1), operations: operations.collect() };
    index.add(&[Block::with_extras(Height(1), genesis, Hash::ZERO, vec![run], vec![extras]).unwrap().into()]).unwrap();
}

#[test]
fn n1_a_payment_out_of_a_remote_part_is_one_of_its_account_and_moves_between_parts_are_none() {
    let directory = TempDir::new().unwrap();
    let (mut index, genesis) = index_of(&directory, ["alice@A", "alice..A@B", "bob..A@B", "shop@B"].map(account));
    let pay = |from, to| Action::Transfer { from: account(from), to: account(to), amount: Amount::new(1) };
    let actions = [
        (pay("alice..A@B", "shop@B"), "Café Über"),
        (pay("alice..A@B", "alice@A"), ""),
        (pay("bob..A@B", "shop@B"), ""),
    ];
    add_block(&mut index, genesis, &actions);
    let payers = |query: PaymentsQuery, reader: Reader| {
        let payments = index.payments(&query, &reader, 100).unwrap().payments;
        payments.into_iter().map(|payment| (payment.from, payment.at)).collect::<Vec<_>>()
    };
    let (alice, bob) = ((account("alice@A"), "B".parse().ok()), (account("bob..A@B"), None));
    let all = PaymentsQuery::default;
    assert_eq!(payers(all(), Reader::of_all()), [bob, alice]);
    assert_eq!(payers(PaymentsQuery { payer: Some(alice.0), ..all() }, Reader::of_all()), [alice]);
    assert_eq!(payers(PaymentsQuery { payer: Some(bob.0), ..all() }, Reader::of_all()), [bob]);
    assert_eq!(payers(PaymentsQuery { note: Some("É üB".into()), ..all() }, Reader::of_all()), [alice]);
    assert_eq!(payers(all(), Reader::of(&["alice@A"], &[])), [alice]);
    assert_eq!(payers(PaymentsQuery { payee: Some(account("shop@B")), ..all() }, Reader::of(&["x@A"], &[])), []);
}

#[test]
fn a6_advances_and_repayments_are_labelled_entries_and_no_payments() {
    let directory = TempDir::new().unwrap();
    let [float, card, shop] = ["float@B", "card@B", "shop@B"].map(account);
    let (mut index, genesis) = index_of(&directory, [float, card, shop]);
    let transfers =
        [(float, card, Some(DebtMark::Advance)), (card, shop, None), (card, float, Some(DebtMark::Repayment))];
    let (mut extras, mut operations, amount) = (Extras::default(), Vec::new(), Amount::new(1));
    extras.push(0, transfers.len(), 7);
    for (seq, (from, to, debt)) in (1_u64..).zip(transfers) {
        extras.put(Seq(seq), Details { debt, ..Details::default() });
        operations.push(Operation { id: u128::from(seq).into(), action: Action::Transfer { from, to, amount } });
    }
    let run = Run { origin: float.home(), first: Seq(1), operations };
    index.add(&[Block::with_extras(Height(1), genesis, Hash::ZERO, vec![run], vec![extras]).unwrap().into()]).unwrap();

    let listed = index.payments(&PaymentsQuery::default(), &Reader::of_all(), 100).unwrap().payments;
    assert_eq!(listed.iter().map(|payment| payment.to).collect::<Vec<_>>(), [shop]);
    let entries = index.page(&StatementQuery::new(card), None, 100).unwrap().unwrap().entries;
    let marks: Vec<_> = entries.into_iter().map(|entry| entry.details.and_then(|details| details.debt)).collect();
    assert_eq!(marks, [Some(DebtMark::Repayment), None, Some(DebtMark::Advance), None]);
    for (id, (from, to, debt)) in (1_u128..).zip(transfers) {
        assert_eq!(index.amount_paid(from, to, id.into()).unwrap() == amount, debt.is_none(), "{debt:?}");
    }
}

/// Returns the names of all pages.
fn all_names(index: &mut ChainIndex, prefix: &str, reader: &Reader) -> Vec<AccountId> {
    let (mut query, mut found) =
        (AccountsQuery { count: 40, ..AccountsQuery::with_prefix(prefix).unwrap() }, Vec::new());
    loop {
        let names = index.names(&query, reader);
        assert!(names.accounts.len() == 40 || names.next.is_none());
        found.extend(names.accounts);
        if names.next.is_none() {
            return found;
        }
        query.after = names.next;
    }
}

#[test]
fn accounts_are_listed_by_prefix_and_rights_without_remote_parts_and_hidden_ones_cost_nearly_nothing() {
    let cards = (0..900).map(|number| account(&format!("card-{number}@{}", ["A", "B", "C"][number % 3])));
    let others = ["A", "car@B", "shop@B", "old..A@B", "tips..A@B"].map(account);
    let mut accounts: Vec<_> = cards.chain(others).collect();
    let directory = TempDir::new().unwrap();
    let (mut index, genesis) = index_of(&directory, accounts.iter().copied().chain([account("card-0..A@B")]));
    let readers = [
        Reader::of_all(),
        Reader::of(&["*@B"], &["card-1*@*", "shop@B"]),
        Reader::of(&["card-77*@*", "card-5@C", "tips..A@B"], &["card-772@B"]),
        Reader::of(&[], &[]),
    ];
    for has_block in [false, true] {
        if has_block {
            let opened = ["card-@B", "card-1000@B", "zoe@B", "card-3..A@B", "old@A"].map(account);
            // B opens `old@A` too, because the index does not check homes.
            add_block(&mut index, genesis, &opened.map(|account| (Action::Open { account }, "")));
            accounts.retain(|known| *known != account("old..A@B"));
            accounts.extend(opened.into_iter().filter(|account| !account.is_remote_part()));
        }
        accounts.sort();
        for (reader, prefix) in
            readers.iter().flat_map(|reader| ["", "card-", "card-77", "s", "x"].map(|prefix| (reader, prefix)))
        {
            let is_wanted = |account: &AccountId| account.name().starts_with(prefix) && reader.0.may_read(*account);
            let expected: Vec<_> = accounts.iter().copied().filter(is_wanted).collect();
            reader.1.set(0);
            assert_eq!(all_names(&mut index, prefix, reader), expected, "{prefix:?}, {:?}", reader.0.read);
            assert!(reader.1.get() < 2 * expected.len() + 150, "{} checks for {prefix:?}", reader.1.get());
        }
    }
}

#[test]
fn a_search_for_a_part_of_a_name_lists_only_readable_matches_in_pages_of_bounded_work() {
    let mut accounts: Vec<_> =
        (0..900).map(|number| account(&format!("Card:{number}@{}", ["A", "B"][number % 2]))).collect();
    accounts.push(account("A"));
    accounts.sort();
    let directory = TempDir::new().unwrap();
    let (mut index, _) = index_of(&directory, accounts.iter().copied().chain([account("Card:77..B@A")]));
    for reader in [Reader::of_all(), Reader::of(&["*@B"], &["Card:77@B"])] {
        for text in ["D:77", "77@b", "a@a", "nothing"] {
            let has_text = |one: &AccountId| {
                format!("{}@{}", one.name(), one.home()).to_lowercase().contains(&text.to_lowercase())
            };
            let expected: Vec<_> =
                accounts.iter().copied().filter(|one| has_text(one) && reader.0.may_read(*one)).collect();
            let mut query = AccountsQuery { contains: Some(text.into()), ..AccountsQuery::default() };
            let mut found = Vec::new();
            for pages in 1.. {
                let names = index.names(&query, &reader);
                found.extend(names.accounts);
                query.after = names.next;
                let Some(next) = names.next else {
                    assert!((3..=5).contains(&pages), "{pages} pages for {text}");
                    break;
                };
                assert!(reader.0.may_read(next), "a page must not name {next}");
            }
            assert_eq!(found, expected, "{text}");
        }
    }
}
