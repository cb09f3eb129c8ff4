//! Compares the table with a map, through writes, merges, restarts and damage.

use std::collections::BTreeMap;

use super::*;
use crate::store::index::side_files::path_of;
use crate::types::entropy::Entropy;
use crate::types::{Hash, Height};

const BATCH_ROWS: u64 = 700;

type Model = BTreeMap<u64, Vec<u64>>;

impl KeyTable {
    /// Waits until no file is left to write or to merge.
    pub(in crate::store::index) fn finish_all(&mut self) {
        while self.writing.is_some() || self.merging.is_some() {
            std::thread::yield_now();
            self.advance();
        }
    }

    fn positions(&self, hash: u64, end: u64) -> io::Result<Vec<u64>> {
        let mut found = Vec::new();
        let searched = self.search(KeyHash(hash), end, &mut |position| {
            found.insert(0, position);
            Ok(ControlFlow::Continue(()))
        });
        searched.map(|_| found)
    }
}

/// Adds the same keys at each call. Every third row has the same key, which fills several pages.
fn fill(table: &mut KeyTable, batches: u64) -> Model {
    let (mut entropy, mut model) = (Entropy::from_seed(1), Model::new());
    for position in 0..batches * BATCH_ROWS + 50 {
        let bits = entropy.number();
        let hashes = [KeyHash::unfiltered(1 << 63), KeyHash::unfiltered(bits), KeyHash::filtered(bits)];
        let hash = hashes[position as usize % 3];
        table.add(hash, position);
        model.entry(hash.0).or_default().push(position);
        if table.recent_len() as u64 == BATCH_ROWS {
            table.end_batch(SealMark { end: position + 1, height: Height(1), tip: Hash::ZERO, checksum: 0 }, None);
            table.advance();
        }
    }
    model
}

fn assert_matches(table: &KeyTable, model: &Model) {
    let filters = table.filters();
    for (number, (hash, positions)) in model.iter().enumerate() {
        let key = KeyHash(*hash);
        assert!(!key.is_filtered() || filters.as_ref().is_none_or(|all| all.iter().any(|filter| filter.may_have(key))));
        if number % 7 == 0 || positions.len() > 1 {
            assert_eq!(table.positions(*hash, u64::MAX).unwrap(), *positions);
            let half = positions.len() / 2;
            assert_eq!(table.positions(*hash, positions[half]).unwrap(), positions[..half]);
        }
    }
}

fn new_table() -> (tempfile::TempDir, KeyTable) {
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join("index");
    fs::write(&path, "").unwrap();
    (directory, KeyTable::new(&path))
}

fn file_names(table: &KeyTable) -> Vec<String> {
    let files = sorted_file::list(&table.settings.rows_path);
    files.map(|(_, path)| path.file_name().unwrap().to_str().unwrap().replace("index.keys-", "")).collect()
}

#[test]
fn all_keys_are_found_during_merges_and_after_a_restart() {
    let (_directory, mut table) = new_table();
    let model = fill(&mut table, 21);
    assert_matches(&table, &model);
    table.finish_all();
    assert_eq!(file_names(&table), ["0-11200", "11200-14000", "14000-14700"]);
    table.reopen(|_| true);
    assert_eq!(table.covered_rows(), 14_700);
    fill(&mut table, 21);
    assert_matches(&table, &model);
}

#[test]
fn a_start_deletes_files_that_are_unfinished_merged_or_of_other_rows() {
    let (_directory, mut table) = new_table();
    fill(&mut table, 7);
    table.finish_all();
    for left_over in ["0-700", "700-1400", "0-4900.new"] {
        fs::write(path_of(&table.settings.rows_path, &format!("keys-{left_over}")), "").unwrap();
    }
    table.reopen(|seal| seal.end != 4_200);
    assert_eq!((table.covered_rows(), file_names(&table)), (3_500, ["0-2800", "2800-3500"].map(String::from).to_vec()));
}

#[test]
fn large_files_keep_nothing_in_memory_and_all_their_keys_are_found() {
    let (_directory, mut table) = new_table();
    table.settings.resident_bytes_max = 4_096;
    let model = fill(&mut table, 21);
    table.finish_all();
    let in_memory: Vec<_> = table.files.iter().map(|file| file.filter().is_some()).collect();
    assert_eq!(in_memory, [false, true, true]);
    assert!(table.filters().is_none(), "the others do not prove that a key is new");
    assert_matches(&table, &model);
    assert!(table.positions(KeyHash::filtered(1).0, u64::MAX).unwrap().is_empty());
}

#[test]
fn a_flipped_bit_never_hides_a_key() {
    assert_damage_is_noticed(RESIDENT_BYTES_MAX);
    assert_damage_is_noticed(0);
}

fn assert_damage_is_noticed(resident_bytes_max: usize) {
    let (_directory, mut table) = new_table();
    table.settings.resident_bytes_max = resident_bytes_max;
    let model = fill(&mut table, 1);
    table.finish_all();
    let path = path_of(&table.settings.rows_path, "keys-0-700");
    let whole = fs::read(&path).unwrap();
    for offset in (5..whole.len()).step_by(4_096) {
        let mut bytes = whole.clone();
        bytes[offset] ^= 1;
        fs::write(&path, bytes).unwrap();
        table.reopen(|_| true);
        let mut is_noticed = table.covered_rows() == 0;
        fill(&mut table, 1);
        table.finish_all();
        for (hash, positions) in &model {
            match table.positions(*hash, u64::MAX) {
                Ok(found) => assert_eq!(found, *positions),
                Err(_) => is_noticed = true,
            }
        }
        assert!(is_noticed, "at byte {offset}");
    }
}

#[test]
fn keys_stay_in_memory_until_their_file_can_be_written() {
    let (_directory, mut table) = new_table();
    let obstacle = path_of(&table.settings.rows_path, "keys-0-700.new");
    fs::create_dir(&obstacle).unwrap();
    let model = fill(&mut table, 4);
    table.finish_all();
    assert_matches(&table, &model);
    fs::remove_dir(obstacle).unwrap();
    for _ in 0..RETRY_SEALS {
        table.advance();
    }
    table.finish_all();
    assert_eq!(file_names(&table), ["0-2800"]);
    assert_matches(&table, &model);
}

#[test]
fn hardly_any_new_key_passes_a_filter() {
    let (filter, mut entropy) = (BloomFilter::with_room_for(50_000), Entropy::from_seed(2));
    for _ in 0..50_000 {
        filter.add(KeyHash::filtered(entropy.number()));
    }
    let passed = (0..200_000).filter(|_| filter.may_have(KeyHash::filtered(entropy.number()))).count();
    assert!(passed < 20, "{passed}");
}
