//! An independent reader of the file of settled blocks, written from its documentation alone, and a conversion of
//! stores to the format without this file.

use std::ops::Range;
use std::path::{Path, PathBuf};

use highway::{HighwayHash as _, HighwayHasher, Key};
use paxos_banking::store::record::{self, BlocksFileEnd, BlocksHeader, Kind, WalState};
use paxos_banking::types::Hasher;
use redb::{Database, ReadableDatabase, ReadableTable, TableDefinition};

const CHAIN: TableDefinition<'static, u64, &[u8]> = TableDefinition::new("chain");
const WAL: TableDefinition<'static, &str, &[u8]> = TableDefinition::new("wal");
const PAGE: usize = 4096;
const FRAME: usize = 48;

pub fn beside(database: &Path) -> PathBuf {
    database.with_file_name(format!("{}.blocks", database.file_name().unwrap().to_str().unwrap()))
}

fn number(bytes: &[u8]) -> u64 {
    u64::from_le_bytes(*bytes.first_chunk().unwrap())
}

/// Returns the positions of all blocks in the file, beginning with block 1. Each range covers the frame and the record.
pub fn blocks(file: &[u8]) -> Vec<Range<usize>> {
    let header = &file[8..8 + usize::try_from(number(file)).unwrap()];
    let header: BlocksHeader = record::decode(BlocksHeader::KEY, Kind::WalHeader, header).unwrap();
    let (key, _) = header.store.as_bytes().as_chunks::<8>();
    let key = Key(std::array::from_fn(|word| u64::from_le_bytes(key[word])));
    let (mut found, mut at) = (Vec::new(), PAGE);
    while at < file.len() {
        let (height, length) = (number(&file[at + 16..]), number(&file[at + 24..]));
        if height != found.len() as u64 + 1 {
            // Padding after a batch, up to the end of its last page.
            assert!(at % PAGE > 0 && file[at..at.next_multiple_of(PAGE)].iter().all(|byte| *byte == 0), "byte {at}");
            at = at.next_multiple_of(PAGE);
            continue;
        }
        let mut hasher = HighwayHasher::new(key);
        hasher.append(&(at as u64).to_le_bytes());
        hasher.append(&file[at + 16..at + FRAME]);
        let hash = hasher.finalize256().map(u64::to_le_bytes);
        assert_eq!(file[at..at + 16], hash.as_flattened()[..16], "block {height}");
        let end = at + FRAME + usize::try_from(length).unwrap();
        let words = file[at + FRAME..end]
            .chunks(4)
            .map(|word| u64::from(word.iter().rev().fold(0_u32, |number, byte| number << 8 | u32::from(*byte))));
        let weighted: u64 = (1..).zip(words.clone()).map(|(position, word): (u64, u64)| position * word).sum();
        assert_eq!([32, 40].map(|sum| number(&file[at + sum..])), [words.sum::<u64>(), weighted], "block {height}");
        found.push(at..end);
        at = end.next_multiple_of(16);
    }
    found
}

/// Reads a record about the log or the file of blocks from the database, without the store.
pub fn read_wal_record(database: &Path, key: &str) -> Option<Vec<u8>> {
    let table = Database::open(database).unwrap().begin_read().unwrap().open_table(WAL).unwrap();
    table.get(key).unwrap().map(|bytes| bytes.value().to_vec())
}

/// Converts a cleanly closed store to the format of the first release, whose database contains all blocks.
pub fn into_database(path: &Path) {
    let file = std::fs::read(beside(path)).unwrap();
    let database = Database::open(path).unwrap();
    let transaction = database.begin_write().unwrap();
    {
        let mut chain = transaction.open_table(CHAIN).unwrap();
        for (height, block) in (1..).zip(blocks(&file)) {
            chain.insert(height, &file[block.start + FRAME..block.end]).unwrap();
        }
        let mut wal = transaction.open_table(WAL).unwrap();
        wal.remove(BlocksFileEnd::KEY).unwrap();
        let mut state = wal.get(WalState::KEY).unwrap().unwrap().value().to_vec();
        state[16] = 1;
        let checksum = Hasher::new("paxos-banking record").text(WalState::KEY).bytes(&state[16..]).finish();
        state[..16].copy_from_slice(&checksum.as_bytes()[..16]);
        wal.insert(WalState::KEY, state.as_slice()).unwrap();
    }
    transaction.commit().unwrap();
    std::fs::remove_file(beside(path)).unwrap();
}
