//! Tests of starts that skip the rows before a snapshot.

use std::cell::Cell;
use std::fs;
use std::path::{Path, PathBuf};

use super::RandomChain;
use crate::ledger::{Deadline, Described, Details, Past, Request, Wait};
use crate::store::index::ReferenceFilter;
use crate::store::index::book::ChainIndex;
use crate::store::index::row::ROW_BYTES;
use crate::types::{Amount, Height};

/// Returns a chain of 200 blocks, and the path of its closed index with some files of keys.
fn indexed_chain() -> (tempfile::TempDir, PathBuf, RandomChain) {
    let directory = tempfile::tempdir().unwrap();
    let (path, mut chain) = (directory.path().join("index"), RandomChain::new(5, 12));
    chain.grow(200, 6);
    drop(start(&chain, &path));
    (directory, path, chain)
}

/// Opens the index, and adds what it lacks. Also returns the first height whose rows the start has read.
fn start(chain: &RandomChain, path: &Path) -> (ChainIndex, u64) {
    let first = Cell::new(u64::MAX);
    let on_progress = |height: Height| first.set(first.get().min(height.0));
    let (height, tip) = chain.tip();
    let mut index = ChainIndex::open(path, chain.genesis.clone(), Vec::new(), height, tip, on_progress).unwrap();
    index.recent_keys_max = 400;
    chain.add_missing_blocks(&mut index);
    index.keys.finish_all();
    (index, first.get())
}

/// Returns false if a search fails. No search may have a wrong result.
fn finds_all(chain: &RandomChain, index: &ChainIndex) -> bool {
    chain.uses.iter().all(|((reference, account), id)| {
        index.find_use(*account, reference).inspect(|used| assert_eq!(used.map(|used| used.id), Some(*id))).is_ok()
    })
}

#[test]
fn a_start_reads_only_the_rows_after_the_snapshot_and_continues_like_one_that_read_all() {
    let (directory, path, mut chain) = indexed_chain();
    let without_snapshot = directory.path().join("copy");
    fs::copy(&path, &without_snapshot).unwrap();
    chain.grow(100, 6);
    let ((index, first), (other, first_of_other)) = (start(&chain, &path), start(&chain, &without_snapshot));
    assert!(first > 150 && first_of_other == 0, "{first} {first_of_other}");
    assert!(finds_all(&chain, &index) && finds_all(&chain, &other));
    assert!(fs::read(&path).unwrap() == fs::read(without_snapshot).unwrap());
    drop(index);
    let (index, first) = start(&chain, &path);
    assert!(first > 240 && finds_all(&chain, &index), "{first}");
}

#[test]
fn a_start_of_a_quiet_index_reads_no_more_blocks_if_the_chain_is_ten_times_as_long() {
    for blocks in [300, 3_000] {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("index");
        let mut chain = RandomChain::new(5, 12);
        chain.grow(blocks, 2);
        drop(start(&chain, &path));
        let (index, first) = start(&chain, &path);
        let read = index.height.0.saturating_sub(first);
        assert!(read < 50 && index.keys.recent_len() < 120, "{read} of {blocks} blocks");
        assert!(finds_all(&chain, &index));
    }
}

#[test]
fn damage_to_a_skipped_row_is_noticed_before_its_use_and_then_repaired() {
    let (_directory, path, chain) = indexed_chain();
    let whole = fs::read(&path).unwrap();
    let mut bytes = whole.clone();
    bytes[700 * ROW_BYTES + 20] ^= 1;
    fs::write(&path, bytes).unwrap();
    let (index, _) = start(&chain, &path);
    assert!(!finds_all(&chain, &index));
    index.close_damaged();
    assert!(finds_all(&chain, &start(&chain, &path).0));
    assert!(fs::read(&path).unwrap() == whole);
}

#[test]
fn each_file_of_the_index_may_be_lost_or_cut_short() {
    for number in 0.. {
        let (_directory, path, chain) = indexed_chain();
        let mut files: Vec<_> =
            fs::read_dir(path.parent().unwrap()).unwrap().map(|entry| entry.unwrap().path()).collect();
        files.sort();
        let Some(file) = files.get(number / 2) else { return assert!(number >= 8) };
        let bytes = fs::read(file).unwrap();
        if number % 2 == 0 { fs::remove_file(file) } else { fs::write(file, &bytes[..bytes.len() / 2]) }.unwrap();
        assert!(finds_all(&chain, &start(&chain, &path).0), "{file:?}");
    }
}

#[test]
fn keys_and_snapshots_above_the_chain_or_of_another_one_are_dropped() {
    let (_directory, path, chain) = indexed_chain();
    let mut shorter = RandomChain::new(5, 12);
    shorter.grow(60, 6);
    let (index, _) = start(&shorter, &path);
    let found = chain.uses.keys().filter(|(reference, account)| index.find_use(*account, reference).unwrap().is_some());
    assert_eq!((found.count(), index.height), (shorter.uses.len(), Height(60)));
    drop(index);
    let mut stranger = RandomChain::new(6, 13);
    stranger.grow(100, 6);
    assert!(finds_all(&stranger, &start(&stranger, &path).0));
}

#[test]
fn the_filter_calls_no_used_reference_new_at_any_site() {
    let (_directory, path, chain) = indexed_chain();
    let filter = ReferenceFilter::default();
    let height_if_new = |from, reference: &str, needed| {
        let request = Request { id: 1.into(), from, to: from, amount: Amount::new(1), wait: Wait::Local };
        let details = Details::new(reference, "", None).unwrap();
        let mut payment = Described { request, until: Deadline::NEVER, details, past: Past::default() };
        let mut asked = vec![&mut payment];
        filter.remove_new(&mut asked, Height(needed));
        let height = asked.is_empty().then_some(payment.past.reached);

        let of_key = filter.past_if_new(from, &payment.details, Height(needed));
        assert_eq!(of_key.map(|past| past.reached), height, "the check of a key agrees with that of an order");
        height.map(|height| height.0)
    };
    assert_eq!(height_if_new(chain.accounts[0], "new", 0), None, "the index is not open");
    filter.publish(Some(&start(&chain, &path).0));
    assert_eq!([200, 201].map(|needed| height_if_new(chain.accounts[0], "new", needed)), [Some(200), None]);
    for (reference, account) in chain.uses.keys() {
        let parts = [*account, account.at("D".parse().unwrap()).unwrap()];
        assert_eq!(parts.map(|part| height_if_new(part, &reference.replace('-', "\u{2011}"), 0)), [None; 2]);
    }
}
