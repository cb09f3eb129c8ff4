//! Tests of recovery from a checkpoint, which is checked like every other record. A checkpoint is a snapshot of the
//! ledger. Its tail is the range of blocks from which a start still reads entries.

use paxos_banking::effect::Record;
use paxos_banking::ledger::outcome::{Content, Lookup, Outcome};
use paxos_banking::ledger::{Checkpoint, Details, Extras};
use paxos_banking::store::record::{self, Kind};
use paxos_banking::store::{StoreError, audit, read_blocks, recover};
use paxos_banking::types::{Amount, Hash, Height, Seq};

use crate::fixture::{StoreFixture, on_every_store};
use crate::script::*;

/// The key of the only part of the checkpoint in [`fill`].
const PART: &str = "state/1";

/// Writes five blocks, and a checkpoint at height 4. A start still reads the entries of blocks 3 and 4 from the blocks.
fn fill(fixture: &dyn StoreFixture) -> State {
    let mut store = fixture.open().unwrap();
    let (mut journal, mut model) = (recover(&mut *store, &options()).unwrap().journal, Model::new());
    let mut write = |model: &mut Model, record: Record| {
        model.apply(&record);
        store.write(&journal.write(vec![record])).unwrap();
    };
    for height in 1..=5_u64 {
        let seqs = [2 * height - 1, 2 * height];
        let operations = seqs.map(|seq| transfer(u128::from(seq), "A", "B")).to_vec();
        write(&mut model, Record::Log { first: Seq(seqs[0]), operations });
        let next = block(&model.bank, &[("A", model.unsettled()), ("B", &[transfer(u128::from(height), "B", "C")])]);
        write(&mut model, Record::Block(next));
        if height == 4 {
            let checkpoint = model.checkpoint(Seq(5), 100);
            write(&mut model, checkpoint);
        }
    }
    model.state()
}

/// Settles payment 7 out of hold 8, and writes a checkpoint. Entries after `tail` are not in the checkpoint, but only
/// in the blocks.
fn write_charge(fixture: &dyn StoreFixture, tail: Seq) {
    let mut store = fixture.open().unwrap();
    let (mut journal, mut model) = (recover(&mut *store, &options()).unwrap().journal, Model::new());
    let mut write = |model: &mut Model, records: Vec<Record>| {
        for record in &records {
            model.apply(record);
        }
        store.write(&journal.write(records)).unwrap();
    };
    let level = raise(&model.bank);
    write(&mut model, vec![Record::Block(level)]);
    let mut extras = Extras::default();
    extras.put(Seq(1), Details::default().out_of(8.into()));
    let log = Record::Log { first: Seq(1), operations: vec![transfer(7, "A", "B")] };
    write(&mut model, vec![log, Record::Extras { first: Seq(1), extras }]);
    let next = model.block(1, &[]);
    write(&mut model, vec![Record::Block(next)]);
    let checkpoint = model.checkpoint(tail, 100);
    write(&mut model, vec![checkpoint]);
}

/// Looks up payment 7 after a start, as a payment out of the given hold.
fn look_up_charge(fixture: &dyn StoreFixture, hold: u128) -> Lookup {
    let home = recover(&mut *fixture.open().unwrap(), &options()).unwrap().home;
    let (operation, from) = (transfer(7, "A", "B"), account("A"));
    let content = Content::new(&operation.action, Some(hold.into()));
    home.memory.look_up(home.bank.balances(), Some(from), (operation.id, from), content)
}

fn check_charge_of_one_hold(fixture: &dyn StoreFixture, tail: Seq) {
    let approved = Lookup::Decided(Outcome::Approved(Seq(1)));
    write_charge(fixture, tail);
    assert_eq!((look_up_charge(fixture, 8), look_up_charge(fixture, 9)), (approved.clone(), Lookup::Conflict));
    audit(&mut *fixture.open().unwrap()).unwrap();
    // Version 0.3.0 did not list ended holds.
    forge(fixture, |checkpoint| {
        checkpoint.at.holds_unknown_up_to = None;
        checkpoint.ended_holds.clear();
    });
    let other = if tail == Seq(0) { Lookup::Conflict } else { approved.clone() };
    assert_eq!((look_up_charge(fixture, 8), look_up_charge(fixture, 9)), (approved, other));
    audit(&mut *fixture.open().unwrap()).unwrap();
}

#[test]
fn r10_an_id_that_charged_a_hold_charges_no_other_after_a_start() {
    on_every_store(|fixture| check_charge_of_one_hold(fixture, Seq(0)));
    on_every_store(|fixture| check_charge_of_one_hold(fixture, Seq(1)));
}

fn forge(fixture: &dyn StoreFixture, change: impl FnOnce(&mut Checkpoint)) {
    let mut checkpoint = record::decode(PART, Kind::Checkpoint, &fixture.get(PART).unwrap()).unwrap();
    change(&mut checkpoint);
    fixture.put(PART, Some(record::encode(PART, Kind::Checkpoint, &checkpoint)));
}

#[track_caller]
fn expect_corrupt<T: std::fmt::Debug>(result: Result<T, StoreError>, expected: &str) {
    match result {
        Err(StoreError::Corrupt { key, .. }) if key == expected => {}
        other => panic!("{expected} should be named, not {other:?}"),
    }
}

#[test]
fn a_start_needs_no_block_below_the_tail_but_a_read_of_it_reports_it_missing() {
    on_every_store(|fixture| {
        let expected = fill(fixture);
        for key in ["chain/1", "chain/2"] {
            let intact = fixture.get(key);
            fixture.put(key, None);
            let mut store = fixture.open().unwrap();
            assert_eq!(state(&mut *store).unwrap(), expected);
            expect_corrupt(audit(&mut *store), key);
            expect_corrupt(read_blocks(&mut *store, Height(1), Height(5), 1 << 20), key);
            drop(store);
            fixture.put(key, intact);
        }
        for key in ["chain/3", "chain/4", "chain/5"] {
            let intact = fixture.get(key);
            fixture.put(key, None);
            expect_corrupt(state(&mut *fixture.open().unwrap()), key);
            fixture.put(key, intact);
        }
        assert_eq!(state(&mut *fixture.open().unwrap()).unwrap(), expected);
    });
}

#[test]
fn r13_an_inconsistent_forged_checkpoint_is_reported_by_a_start() {
    on_every_store(|fixture| {
        fill(fixture);
        let intact = fixture.get(PART);
        let check_forgery = |change: fn(&mut Checkpoint), named: &str| {
            forge(fixture, change);
            expect_corrupt(state(&mut *fixture.open().unwrap()), named);
            fixture.put(PART, intact.clone());
        };
        check_forgery(|found| found.balances[0].1 = Amount::new(1), PART);
        check_forgery(|found| found.at.height = Height(3), PART);
        check_forgery(|found| found.at.tail = Height(9), PART);
        check_forgery(|found| found.at.tip = Hash::ZERO, "chain/4");
        check_forgery(|found| found.at.state = Hash::ZERO, "chain/5");
        check_forgery(|found| found.at.watermarks.values_mut().for_each(|seq| *seq = Seq(1)), "chain/3");
    });
}

#[test]
fn r13_a_plausible_forged_checkpoint_is_reported_by_a_check() {
    on_every_store(|fixture| {
        fill(fixture);
        let intact = fixture.get(PART);
        let check_forgery = |change: fn(&mut Checkpoint)| {
            forge(fixture, change);
            expect_corrupt(audit(&mut *fixture.open().unwrap()), PART);
            fixture.put(PART, intact.clone());
        };
        let moved = |found: &mut Checkpoint| {
            let [from, to, ..] = &mut found.balances[..] else { panic!("a bank of three accounts") };
            from.1 = from.1.checked_sub(Amount::new(1)).unwrap();
            to.1 = to.1.checked_add(Amount::new(1)).unwrap();
        };
        check_forgery(moved);
        check_forgery(|found| found.approvals.truncate(3));
        check_forgery(|found| found.approvals[0].1 = transfer(1, "A", "C"));
        check_forgery(|found| found.settled[0].1 = Height(2));
        assert!(audit(&mut *fixture.open().unwrap()).is_ok());
    });
}
