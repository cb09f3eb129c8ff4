use super::*;
use crate::ledger::refusal::Refusal;
use crate::ledger::{Action, Bank, Grounds, Memory, Run, SettledAt};
use crate::store::record::LogBatch;
use crate::types::Incarnation;
use crate::types::{Amount, Height};

fn node(name: &str) -> NodeId {
    name.parse().unwrap()
}

fn genesis() -> Genesis {
    Genesis::with_equal_openings(["A", "B", "C"].map(node), Amount::new(100)).unwrap()
}

fn journal() -> Journal {
    let head = Head::at_genesis(&genesis());
    Journal::resume(node("A"), Epoch { number: 1, token: 7 }, head, BTreeMap::new(), Horizons::default())
}

fn operations(count: usize) -> Vec<Operation> {
    let action = Action::Transfer { from: "A".parse().unwrap(), to: "B".parse().unwrap(), amount: Amount::new(1) };
    vec![Operation { id: 1.into(), action }; count]
}

/// Returns the next block, which settles `count` entries of A, and applies it to `bank`.
fn block(bank: &mut Bank, count: usize) -> Arc<Block> {
    let run = Run { origin: node("A"), first: bank.watermark(node("A")).next(), operations: operations(count) };
    let block = Block::new(bank.height().next(), bank.tip(), bank.state(), vec![run]).unwrap();
    bank.advance(bank.check(&block).unwrap());
    Arc::new(block)
}

fn log(first: u64, count: usize) -> Record {
    Record::Log { first: Seq(first), operations: operations(count) }
}

fn refused(number: u64) -> Record {
    let (from, to, amount) = ("A".parse().unwrap(), "B".parse().unwrap(), Amount::new(1));
    let action = Action::Transfer { from, to, amount };
    let refusal =
        RefusedRequest { id: 1.into(), action, from_hold: None, grounds: Grounds::new(Refusal::AmountZero, Height(0)) };
    Record::Refused { number, refusals: vec![refusal] }
}

fn accepted(round: u64, block: &Arc<Block>) -> Record {
    Record::Accepted(Slot { ballot: ballot(round), block: block.clone() })
}

fn ballot(round: u64) -> Ballot {
    Ballot { round, node: node("B") }
}

fn ids(write: &Write) -> Vec<(Stream, Option<u64>, u64)> {
    write.appends.iter().map(|append| (append.stream, append.after, append.id)).collect()
}

#[test]
fn waiting_entries_become_one_record_and_each_group_of_refusals_its_own() {
    let mut journal = journal();
    let write = journal.write(vec![log(1, 2), refused(1), log(3, 1), refused(2)]);
    assert_eq!(ids(&write), [(Stream::Log, None, 3), (Stream::Refused, None, 1), (Stream::Refused, Some(1), 2)]);
    let batch: LogBatch = record::decode("log/3", Kind::Log, &write.appends[0].bytes).unwrap();
    assert_eq!((batch.first, batch.operations.len()), (Seq(1), 3));
    let write = journal.write(vec![log(4, 1), refused(3)]);
    assert_eq!(ids(&write), [(Stream::Log, Some(3), 4), (Stream::Refused, Some(2), 3)]);
}

#[test]
fn l12_entries_that_are_ahead_of_the_chain_have_a_format_that_0_4_0_rejects() {
    let format = |level| {
        let head = Head { level, ..Head::at_genesis(&genesis()) };
        let mut journal =
            Journal::resume(node("A"), Epoch { number: 1, token: 7 }, head, [].into(), Horizons::default());
        let mut extras = crate::ledger::Extras::default();
        extras.push(0, 1, 7);
        let write = journal.write(vec![log(1, 1), Record::Extras { first: Seq(1), extras: extras.clone() }]);
        let batch: LogBatch = record::decode("log/1", Kind::Log, &write.appends[0].bytes).unwrap();
        assert_eq!(batch.extras, extras);
        write.appends[0].bytes[record::HEADER_BYTES - 2]
    };
    assert_eq!([1, 2, 3].map(format), [5, 2, 2]);
}

#[test]
fn every_write_names_the_head_before_it_and_has_the_next_number() {
    let mut journal = journal();
    let first = journal.write(vec![Record::Admitted]);
    let second = journal.write(Vec::new());
    assert_eq!((first.number, second.number), (2, 3));
    assert_eq!(first.fields[field::HEAD], second.head_before);
    assert!(first.head_before.is_some());
}

#[test]
fn r8_a_block_trims_the_log_and_clears_the_slot_in_the_same_write() {
    let (mut journal, mut bank) = (journal(), Bank::new(&genesis()));
    let block = block(&mut bank, 2);
    let before = journal.write(vec![log(1, 3), accepted(1, &block)]);
    assert!(before.fields[field::SLOT].is_some());
    let write = journal.write(vec![Record::Block(block)]);
    assert_eq!(ids(&write), [(Stream::Chain, Some(0), 1)]);
    assert_eq!(write.trims, [(Stream::Log, 3)]);
    assert_eq!(write.fields[field::SLOT], None);
    assert_eq!((journal.head().log_first, journal.head().accepted), (Seq(3), None));
}

#[test]
fn r8_a_vote_after_the_block_of_its_height_is_dropped_but_its_promise_is_kept() {
    let (mut journal, mut bank) = (journal(), Bank::new(&genesis()));
    let (first, second) = (block(&mut bank, 1), block(&mut bank, 1));
    let late = accepted(4, &first);
    let write = journal.write(vec![log(1, 2), Record::Block(first), late]);
    assert_eq!(write.fields.get(field::SLOT), None);
    assert_eq!(journal.head().promise, Some(ballot(4)));
    let third = block(&mut bank, 1);
    let write = journal.write(vec![accepted(5, &third), Record::Block(second)]);
    assert!(write.fields[field::SLOT].is_some(), "a vote for a later height stays");
    assert_eq!(journal.head().accepted.unwrap().height, Height(3));
}

#[test]
fn r3_a_promise_never_falls() {
    let mut journal = journal();
    let _ = journal.write(vec![Record::Promise(ballot(5)), Record::Promise(ballot(3))]);
    let _ = journal.write(vec![Record::Promise(ballot(4))]);
    assert_eq!(journal.head().promise, Some(ballot(5)));
}

#[test]
fn r10_a_horizon_never_falls() {
    let mut journal = journal();
    let horizon = |id: u128| Record::Horizon { owner: None, id: id.into() };
    let write = journal.write(vec![horizon(9), horizon(4)]);
    let stored: Horizon =
        record::decode("horizon/", Kind::Horizon, write.fields["horizon/"].as_ref().unwrap()).unwrap();
    assert_eq!((stored.id, journal.head().horizons), (9.into(), 1));
}

#[test]
fn records_that_the_same_write_trims_are_not_stored() {
    let (mut journal, mut bank) = (journal(), Bank::new(&genesis()));
    let records = vec![log(1, 2), Record::Block(block(&mut bank, 2)), refused(1), refused(2)];
    let write = journal.write(records.into_iter().chain([Record::RefusedTrim { first_live: 2 }]).collect());
    assert_eq!(ids(&write), [(Stream::Chain, Some(0), 1), (Stream::Refused, None, 2)]);
    assert_eq!(write.trims, [(Stream::Log, 3), (Stream::Refused, 2)]);
    let write = journal.write(vec![log(3, 1)]);
    assert_eq!(ids(&write), [(Stream::Log, None, 3)], "the log was trimmed empty, its seqs go on");
}

#[test]
fn r11_the_incarnation_of_each_peer_has_a_field_of_its_own() {
    let mut journal = journal();
    let peer = |name, incarnation| Record::Peer { node: node(name), incarnation: Incarnation(incarnation), newest: 5 };
    let write = journal.write(vec![peer("B", 5), peer("C", 6)]);
    for (name, incarnation) in [("peer/B", 5), ("peer/C", 6)] {
        let stored: Peer = record::decode(name, Kind::Peer, write.fields[name].as_ref().unwrap()).unwrap();
        assert_eq!(stored.incarnation, Incarnation(incarnation));
    }
    assert_eq!(journal.head().peers, 2);
}

#[test]
fn several_blocks_may_be_in_one_write() {
    let (mut journal, mut bank) = (journal(), Bank::new(&genesis()));
    let blocks = [block(&mut bank, 1), block(&mut bank, 2)].map(Record::Block);
    let write = journal.write([log(1, 4)].into_iter().chain(blocks).collect());
    assert_eq!(ids(&write), [(Stream::Chain, Some(0), 1), (Stream::Chain, Some(1), 2), (Stream::Log, None, 4)]);
    assert_eq!((journal.head().height, journal.head().tip), (bank.height(), bank.tip()));
}

#[test]
#[should_panic(expected = "no seq is used twice")]
fn r7_a_seq_is_never_used_twice() {
    let mut journal = journal();
    let _ = journal.write(vec![log(1, 2), log(2, 1)]);
}

#[test]
#[should_panic(expected = "settles only what the log holds")]
fn r13_a_block_with_more_of_our_entries_than_the_log_holds_is_not_stored() {
    let (mut journal, mut bank) = (journal(), Bank::new(&genesis()));
    let _ = journal.write(vec![Record::Admitted, log(1, 1), Record::Block(block(&mut bank, 2))]);
}

/// Returns a checkpoint of `bank` with this number of pieces, each of which needs a write.
fn checkpoint(bank: &Bank, pieces: usize) -> Record {
    let (memory, settled_at) = (Memory::new(100), SettledAt::default());
    let piece = Checkpoint::pieces(bank, &memory, &settled_at, settled_at.last_up_to(Seq(0)), 100).remove(0);
    Record::Checkpoint { pieces: vec![piece; pieces], complete: true }
}

fn trim_of_state(write: &Write) -> Option<u64> {
    write.trims.iter().find_map(|(stream, first)| (*stream == Stream::State).then_some(*first))
}

#[test]
fn each_write_contains_one_piece_of_a_checkpoint_and_the_last_piece_makes_it_valid() {
    let (mut journal, mut bank) = (journal(), Bank::new(&genesis()));
    let first = block(&mut bank, 1);
    let write = journal.write(vec![log(1, 1), Record::Block(first), checkpoint(&bank, 2)]);
    assert_eq!(ids(&write), [(Stream::Chain, Some(0), 1), (Stream::State, None, 1)]);
    assert_eq!((journal.head().saved, journal.is_saving(), trim_of_state(&write)), (None, true, None));
    // A write without other records also contains a piece.
    let write = journal.write(Vec::new());
    assert_eq!(ids(&write), [(Stream::State, Some(1), 2)]);
    let saved = Saved { height: Height(1), first: 1, last: 2 };
    assert_eq!((journal.head().saved, journal.is_saving(), trim_of_state(&write)), (Some(saved), false, Some(1)));
    assert_eq!(ids(&journal.write(vec![Record::Admitted])), []);
}

#[test]
fn a_checkpoint_that_arrives_in_pieces_is_valid_after_its_last_piece() {
    let (mut journal, bank) = (journal(), Bank::new(&genesis()));
    let pieces_record = |count, complete| match checkpoint(&bank, count) {
        Record::Checkpoint { pieces, .. } => Record::Checkpoint { pieces, complete },
        other => panic!("{other:?}"),
    };
    for first in [1, 4] {
        let before = journal.head().saved;
        journal.write(vec![pieces_record(1, false)]);
        assert_eq!((journal.head().saved, journal.is_saving()), (before, false), "there is nothing to write by now");
        journal.write(vec![pieces_record(1, false), pieces_record(1, true)]);
        assert_eq!((journal.head().saved, journal.is_saving()), (before, true));
        let write = journal.write(Vec::new());
        let saved = Saved { height: Height(0), first, last: first + 2 };
        assert_eq!((journal.head().saved, journal.is_saving()), (Some(saved), false));
        assert_eq!(trim_of_state(&write), Some(first), "of the same height or not, the next is another");
    }
}

#[test]
fn a_checkpoint_is_completed_before_the_newest_later_one_begins() {
    let (mut journal, mut bank) = (journal(), Bank::new(&genesis()));
    journal.write(vec![checkpoint(&bank, 1)]);
    let saved = journal.head().saved;
    journal.write(vec![checkpoint(&bank, 3)]);
    let first = block(&mut bank, 1);
    let write = journal.write(vec![log(1, 1), Record::Block(first), checkpoint(&bank, 5)]);
    assert_eq!((journal.head().saved, trim_of_state(&write)), (saved, None), "the one before counts");
    let second = block(&mut bank, 1);
    let Record::Checkpoint { pieces, .. } = checkpoint(&bank, 2) else { panic!() };
    let record_of = |complete| Record::Checkpoint { pieces: pieces.clone(), complete };
    let write = journal.write(vec![log(2, 1), Record::Block(second), record_of(false)]);
    let saved = Some(Saved { height: Height(0), first: 2, last: 4 });
    assert_eq!((journal.head().saved, trim_of_state(&write)), (saved, Some(2)));
    journal.write(vec![record_of(true)]);
    for _ in 0..3 {
        assert!(journal.head().saved == saved && journal.is_saving());
        journal.write(Vec::new());
    }
    let saved = Some(Saved { height: Height(2), first: 5, last: 8 });
    assert_eq!((journal.head().saved, journal.is_saving()), (saved, false));
}

#[test]
fn an_incomplete_checkpoint_is_trimmed_when_the_next_one_is_complete() {
    let (mut journal, mut bank) = (journal(), Bank::new(&genesis()));
    let Record::Checkpoint { pieces, .. } = checkpoint(&bank, 2) else { panic!() };
    journal.write(vec![Record::Checkpoint { pieces, complete: false }]);
    let first = block(&mut bank, 1);
    let write = journal.write(vec![log(1, 1), Record::Block(first), checkpoint(&bank, 1)]);
    assert_eq!(journal.head().saved, Some(Saved { height: Height(1), first: 2, last: 2 }));
    assert_eq!(trim_of_state(&write), Some(2));
}

#[test]
fn the_head_of_a_store_without_a_checkpoint_has_the_fields_of_the_first_release() {
    let (mut journal, mut bank) = (journal(), Bank::new(&genesis()));
    let has_new_fields = |journal: &Journal| {
        let bytes = rmp_serde::to_vec_named(journal.head()).unwrap();
        ["state_last", "saved"].map(|name| bytes.windows(name.len()).any(|window| window == name.as_bytes()))
    };
    assert_eq!(has_new_fields(&journal), [false, false]);
    let first = block(&mut bank, 1);
    journal.write(vec![log(1, 1), Record::Block(first), checkpoint(&bank, 1)]);
    assert_eq!(has_new_fields(&journal), [true, true]);
    let head: Head = record::decode(field::HEAD, Kind::Head, &journal.head_bytes).unwrap();
    assert_eq!(&head, journal.head());
}
