//! Builds the inputs of all hashes by the rules of the document, and compares the hashes with those of the code.

use paxos_banking::store::record::{self, Kind, Peer};
use paxos_banking::types::Incarnation;

use super::by_hand::Hashed;
use super::example::Example;
use super::values::{
    add, advancing, bank_1, bank_after_add, bank_after_raise, bank_after_remove, bank_after_replace, bank_with_debt,
    bank_with_hold, bank_with_seats, bank_with_unit, block_1, block_2, described, genesis, holding, id, in_euros,
    raise, remove, replace, seats, supply, unit, with_points,
};

pub fn examples() -> Vec<Example> {
    let (genesis, block_1, block_2) = (genesis(), block_1(), block_2());
    let known = [
        ("hash.cluster", cluster(), *genesis.id().as_bytes()),
        ("hash.state_0", state_0(), *genesis.state_hash().as_bytes()),
        ("hash.block_1", first_block(), *block_1.hash().as_bytes()),
        ("hash.state_1", state_1(), *bank_1().state().as_bytes()),
        ("hash.block_2", second_block(), *block_2.hash().as_bytes()),
        ("hash.raise", raising_block(2), *raise().hash().as_bytes()),
        ("hash.raised", raised_state(2), *bank_after_raise().state().as_bytes()),
        ("hash.replace", replacing_block(), *replace().hash().as_bytes()),
        ("hash.replaced", replaced_state(), *bank_after_replace().state().as_bytes()),
        ("hash.add", adding_block(), *add().hash().as_bytes()),
        ("hash.added", added_state(), *bank_after_add().state().as_bytes()),
        ("hash.remove", removing_block(), *remove().hash().as_bytes()),
        ("hash.removed", removed_state(), *bank_after_remove().state().as_bytes()),
        ("hash.described", described_block(), *described().hash().as_bytes()),
        ("hash.unit", naming_block(), *unit().hash().as_bytes()),
        ("hash.named", named_state(), *bank_with_unit().state().as_bytes()),
        ("hash.euros", euros(), *in_euros().id().as_bytes()),
        ("hash.hold", holding_block(), *holding().hash().as_bytes()),
        ("hash.held", held_state(), *bank_with_hold().state().as_bytes()),
        ("hash.supply", supplying_block(), *supply().hash().as_bytes()),
        ("hash.points", points(), *with_points().id().as_bytes()),
        ("hash.seats", seats_block(), *seats().hash().as_bytes()),
        ("hash.seated", seated_state(), *bank_with_seats().state().as_bytes()),
        ("hash.advance", advancing_block(), *advancing().hash().as_bytes()),
        ("hash.owed", owed_state(), *bank_with_debt().state().as_bytes()),
    ];
    let mut examples = Vec::new();
    for (name, input, hash) in known {
        assert_eq!(input.finish(), hash, "the rules of the document and the code differ about {name}");
        examples.push(Example::raw(name, hash));
    }
    examples.push(Example::raw("hash.cluster.input", cluster().0));
    examples.push(Example::raw("hash.state_0.input", state_0().0));
    examples.push(Example::raw("hash.block_1.input", first_block().0));
    examples.push(Example::raw("hash.state_1.input", state_1().0));
    examples.push(Example::raw("hash.block_2.input", second_block().0));
    examples.push(Example::raw("hash.raise.input", raising_block(2).0));
    examples.push(Example::raw("hash.raised.input", raised_state(2).0));
    examples.push(Example::raw("hash.replace.input", replacing_block().0));
    examples.push(Example::raw("hash.replaced.input", replaced_state().0));
    examples.push(Example::raw("hash.add.input", adding_block().0));
    examples.push(Example::raw("hash.added.input", added_state().0));
    examples.push(Example::raw("hash.remove.input", removing_block().0));
    examples.push(Example::raw("hash.removed.input", removed_state().0));
    examples.push(Example::raw("hash.described.input", described_block().0));
    examples.push(Example::raw("hash.unit.input", naming_block().0));
    examples.push(Example::raw("hash.named.input", named_state().0));
    examples.push(Example::raw("hash.euros.input", euros().0));
    examples.push(Example::raw("hash.hold.input", holding_block().0));
    examples.push(Example::raw("hash.held.input", held_state().0));
    examples.push(Example::raw("hash.supply.input", supplying_block().0));
    examples.push(Example::raw("block.advance", advancing().bytes()));
    examples.push(Example::raw("hash.record.input", checksum()));
    examples
}

fn cluster() -> Hashed {
    let mut hashed = Hashed::new("paxos-banking genesis 1");
    hashed.number(3).text("A").text("B").text("C").number(3);
    for name in ["A", "B", "C"] {
        hashed.text(name).text(name).number(100);
    }
    hashed
}

fn state_0() -> Hashed {
    let mut hashed = Hashed::new("paxos-banking state 1");
    hashed.hash(&cluster().finish());
    hashed
}

fn first_block() -> Hashed {
    let mut hashed = Hashed::new("paxos-banking block 1");
    hashed.number(1).hash(&cluster().finish()).hash(&state_0().finish()).number(2);
    hashed.text("A").number(1).number(1);
    hashed.bytes(&id('V').to_bytes()).number(0).text("A").text("A").text("B").text("B").number(60);
    hashed.text("B").number(1).number(2);
    hashed.bytes(&id('W').to_bytes()).number(1).text("bob").text("B");
    hashed.bytes(&id('X').to_bytes()).number(0).text("B").text("B").text("bob").text("B").number(30);
    hashed
}

fn state_1() -> Hashed {
    let mut hashed = Hashed::new("paxos-banking effects 1");
    hashed.hash(&state_0().finish()).number(1).number(3);
    hashed.text("A").text("A").number(40).text("B").text("B").number(130).text("bob").text("B").number(30);
    hashed.number(2).text("A").number(1).text("B").number(2);
    hashed
}

fn second_block() -> Hashed {
    let mut hashed = Hashed::new("paxos-banking block 1");
    hashed.number(2).hash(&first_block().finish()).hash(&state_1().finish()).number(1);
    hashed.text("C").number(1).number(1);
    hashed.bytes(&id('Y').to_bytes()).number(0).text("C").text("C").text("A").text("A").number(10);
    hashed
}

fn raising_block(level: u64) -> Hashed {
    let mut hashed = Hashed::new("paxos-banking block 2");
    hashed.number(1).hash(&cluster().finish()).hash(&state_0().finish()).number(0).text("level").number(level);
    hashed
}

fn raised_state(level: u64) -> Hashed {
    let mut hashed = Hashed::new("paxos-banking effects 2");
    hashed.number(level).hash(&state_0().finish()).number(1).number(0).number(0);
    hashed
}

fn replacing_block() -> Hashed {
    let mut hashed = Hashed::new("paxos-banking block 2");
    hashed.number(2).hash(&raising_block(2).finish()).hash(&raised_state(2).finish()).number(0);
    hashed.text("replace").text("C").number(300).bytes(&id('Z').to_bytes());
    hashed.number(2).text("A").number(5).text("C").number(7);
    hashed
}

fn replaced_state() -> Hashed {
    let mut hashed = Hashed::new("paxos-banking effects 2");
    hashed.number(2).hash(&raised_state(2).finish()).number(2).number(0);
    hashed.number(1).text("C").number(1_000_000_000);
    hashed.number(2).number(2).text("A").number(5).number(0).number(0).number(0).bytes(&[]).number(0);
    hashed.text("C").number(300).number(2).number(0).number(0).bytes(&id('Z').to_bytes()).number(1).number(7);
    hashed
}

fn adding_block() -> Hashed {
    let mut hashed = Hashed::new("paxos-banking block 2");
    hashed.number(3).hash(&replacing_block().finish()).hash(&replaced_state().finish()).number(0);
    hashed.text("add").text("D").number(9).number(1).text("A").number(5);
    hashed
}

fn added_state() -> Hashed {
    let mut hashed = Hashed::new("paxos-banking effects 2");
    hashed.number(2).hash(&replaced_state().finish()).number(3).number(0);
    hashed.number(1).text("D").number(0);
    hashed.number(3).number(3).text("A").number(5).number(0).number(0).number(0).bytes(&[]).number(0);
    hashed.text("C").number(300).number(2).number(0).number(0).bytes(&id('Z').to_bytes()).number(1).number(7);
    hashed.text("D").number(9).number(3).number(3).number(0).bytes(&[]).number(0);
    hashed
}

fn removing_block() -> Hashed {
    let mut hashed = Hashed::new("paxos-banking block 2");
    hashed.number(4).hash(&adding_block().finish()).hash(&added_state().finish()).number(0);
    hashed.text("remove").text("C").text("B").bytes(&id('Z').to_bytes()).number(1).text("B").number(6);
    hashed
}

fn removed_state() -> Hashed {
    let mut hashed = Hashed::new("paxos-banking effects 2");
    hashed.number(2).hash(&added_state().finish()).number(4).number(0).number(0);
    hashed.number(4).number(4).text("A").number(5).number(0).number(0).number(0).bytes(&[]).number(0);
    hashed.text("B").number(6).number(0).number(0).number(0).bytes(&[]).number(0);
    hashed.text("C").number(300).number(2).number(0).number(0).bytes(&id('Z').to_bytes()).number(1).number(7);
    hashed.text("D").number(9).number(3).number(3).number(0).bytes(&[]).number(0);
    hashed.number(1).text("C").text("B").bytes(&id('Z').to_bytes());
    hashed
}

fn described_block() -> Hashed {
    let mut hashed = Hashed::new("paxos-banking block 2");
    hashed.number(2).hash(&raising_block(2).finish()).hash(&raised_state(2).finish()).number(1);
    hashed.text("A").number(1).number(1);
    hashed.bytes(&id('V').to_bytes()).number(0).text("A").text("A").text("B").text("B").number(60);
    hashed.number(1).number(1).number(1_735_689_600_000);
    hashed.number(1).number(1).text("R-1042").text("thank you").bytes(&id('T').to_bytes());
    hashed
}

fn naming_block() -> Hashed {
    let mut hashed = Hashed::new("paxos-banking block 2");
    hashed.number(2).hash(&raising_block(3).finish()).hash(&raised_state(3).finish()).number(0);
    hashed.text("unit").text("EUR").number(2);
    hashed
}

fn named_state() -> Hashed {
    let mut hashed = Hashed::new("paxos-banking effects 2");
    hashed.number(3).hash(&raised_state(3).finish()).number(2).number(0).number(0).text("EUR").number(2);
    hashed
}

fn euros() -> Hashed {
    let mut hashed = Hashed::new("paxos-banking genesis 2");
    hashed.text("EUR").number(2).0.extend(&cluster().0[8 + "paxos-banking genesis 1".len()..]);
    hashed
}

fn points() -> Hashed {
    let mut hashed = Hashed::new("paxos-banking genesis 3");
    hashed.text("EUR").number(2).number(1).text("pts").text("PTS").number(0);
    hashed.0.extend(&cluster().0[8 + "paxos-banking genesis 1".len()..]);
    hashed
}

fn points_state_0() -> Hashed {
    let mut hashed = Hashed::new("paxos-banking state 1");
    hashed.hash(&points().finish());
    hashed
}

fn seats_block() -> Hashed {
    let mut hashed = Hashed::new("paxos-banking block 2");
    hashed.number(1).hash(&points().finish()).hash(&points_state_0().finish()).number(0);
    hashed.text("further unit").text("seat").text("seats").number(0);
    hashed
}

fn seated_state() -> Hashed {
    let mut hashed = Hashed::new("paxos-banking effects 2");
    hashed.number(4).hash(&points_state_0().finish()).number(1).number(0).number(0);
    hashed.text("seat").text("seats").number(0);
    hashed
}

fn holding_block() -> Hashed {
    let mut state = Hashed::new("paxos-banking state 1");
    state.hash(&euros().finish());
    let mut hashed = Hashed::new("paxos-banking block 2");
    hashed.number(1).hash(&euros().finish()).hash(&state.finish()).number(1).text("A").number(1).number(1);
    hashed.bytes(&id('V').to_bytes()).number(2).account("A").account("B").number(60);
    hashed.number(1).number(1).number(1_735_689_600_000);
    hashed.number(1).number(1).text("").text("room 7").bytes(&[0]).number(1_735_776_000_000).bytes(&[]).number(0);
    hashed
}

fn held_state() -> Hashed {
    let mut state = Hashed::new("paxos-banking state 1");
    state.hash(&euros().finish());
    let mut hashed = Hashed::new("paxos-banking effects 2");
    hashed.number(3).hash(&state.finish()).number(1).number(0).number(1).text("A").number(1);
    hashed.text("held").account("A").bytes(&id('V').to_bytes()).account("B").number(60).number(1_735_776_000_000);
    hashed.text("room 7");
    hashed
}

fn supplying_block() -> Hashed {
    let mut hashed = Hashed::new("paxos-banking block 2");
    hashed.number(2).hash(&holding_block().finish()).hash(&held_state().finish()).number(0);
    hashed.text("supply").bytes(&id('Z').to_bytes()).account("A").number(300).number(1_000);
    hashed
}

fn advancing_block() -> Hashed {
    let mut hashed = Hashed::new("paxos-banking block 2");
    hashed.number(2).hash(&raising_block(5).finish()).hash(&raised_state(5).finish());
    hashed.number(1).text("B").number(1).number(3);
    hashed.bytes(&id('V').to_bytes()).number(1).text("A..A").text("B");
    hashed.bytes(&id('W').to_bytes()).number(0).account("B").text("A..A").text("B").number(7);
    hashed.bytes(&id('X').to_bytes()).number(0).text("A..A").text("B").account("B").number(2);
    hashed.number(0).number(2);
    for (seq, mark) in [(2, "advance"), (3, "repayment")] {
        hashed.number(seq).text("").text("").bytes(&[1]).number(0).bytes(&[]).number(0).text(mark);
    }
    hashed
}

fn owed_state() -> Hashed {
    let mut hashed = Hashed::new("paxos-banking effects 2");
    hashed.number(5).hash(&raised_state(5).finish()).number(2);
    hashed.number(2).text("A..A").text("B").number(5).account("B").number(95).number(1).text("B").number(3);
    for (mark, amount) in [("advance", 7), ("repayment", 2)] {
        hashed.text(mark).text("A..A").text("B").account("B").number(amount);
    }
    hashed
}

/// Returns the input of the checksum in the example of a peer's record.
fn checksum() -> Vec<u8> {
    let bytes = record::encode("peer/B", Kind::Peer, &Peer { incarnation: Incarnation(u64::MAX), newest: 0 });
    let mut hashed = Hashed::new("paxos-banking record");
    hashed.text("peer/B").bytes(&bytes[16..]);
    assert_eq!(hashed.finish()[..16], bytes[..16], "the rules of the document and the code differ about checksums");
    hashed.0
}

#[test]
fn the_keys_of_an_entry_are_hashed_as_the_document_says() {
    use paxos_banking::ledger::{Block, Details, Extras, OrderKey, ReferenceKind};

    let mut details = Details::new("R-1042", "", None).unwrap().naming(ReferenceKind::State);
    details.order_key = Some(OrderKey(7, 300));
    let (plain, mut extras) = (described(), Extras::default());
    extras.put(plain.runs()[0].first, details);
    let block = Block::with_extras(plain.height(), plain.parent(), plain.state(), plain.runs().to_vec(), vec![extras]);

    let mut hashed = Hashed::new("paxos-banking block 2");
    hashed.number(2).hash(&raising_block(2).finish()).hash(&raised_state(2).finish()).number(1);
    hashed.text("A").number(1).number(1);
    hashed.bytes(&id('V').to_bytes()).number(0).text("A").text("A").text("B").text("B").number(60);
    hashed.number(0).number(1).number(1).text("R-1042").text("").bytes(&[2]).number(0).bytes(&[]).number(0);
    hashed.text("state").number(1).number(7).number(300);
    assert_eq!(block.map(|block| (block.level(), *block.hash().as_bytes())), Ok((6, hashed.finish())));
}

#[test]
fn renewals_and_the_marks_of_packs_are_encoded_and_hashed_as_the_document_says() {
    use paxos_banking::ledger::{Block, Details, End, Extras, Schedule};

    let table = [
        (Schedule::Renewal(7), b"\x81\xa7renewal\x07".as_slice(), "renewal", Some(7), 9),
        (Schedule::Packs, b"\xa5packs", "packs", None, 10),
        (Schedule::Load(End::At(7)), b"\x81\xa4load\x07", "load", Some(7), 10),
        (Schedule::Unload(End::Never), b"\x81\xa6unload\xc0", "unload", Some(u64::MAX), 10),
    ];
    for (schedule, encoded, name, time, level) in table {
        let mut details = Details::default();
        details.schedule = Some(schedule.into());
        let mut bytes = Vec::new();
        paxos_banking::types::codec::encode_into(&mut bytes, &details);
        assert_eq!(bytes, [b"\x95\xa0\xa0\x90\x93\x00\xc0\x00\x95\xa7payment\xc0\xc0\xc0", encoded].concat());

        let plain = described();
        let mut extras = Extras::default();
        extras.put(plain.runs()[0].first, details);
        let runs = plain.runs().to_vec();
        let block = Block::with_extras(plain.height(), plain.parent(), plain.state(), runs, vec![extras]);

        let mut hashed = Hashed::new("paxos-banking block 2");
        hashed.number(2).hash(&raising_block(2).finish()).hash(&raised_state(2).finish()).number(1);
        hashed.text("A").number(1).number(1);
        hashed.bytes(&id('V').to_bytes()).number(0).text("A").text("A").text("B").text("B").number(60);
        hashed.number(0).number(1).number(1).text("").text("").bytes(&[2]).number(0).bytes(&[]).number(0);
        hashed.text("payment").number(8).text(name);
        if let Some(time) = time {
            hashed.number(time);
        }
        assert_eq!(block.map(|block| (block.level(), *block.hash().as_bytes())), Ok((level, hashed.finish())));
    }
}

#[test]
fn metadata_is_encoded_and_hashed_as_the_document_says() {
    use paxos_banking::ledger::{Block, Details, Extras, Metadata};

    let mut details = Details::default();
    details.metadata = Metadata::new([("team", "7"), ("model", "large")]).unwrap();
    let mut bytes = Vec::new();
    paxos_banking::types::codec::encode_into(&mut bytes, &details);
    assert_eq!(bytes, b"\x95\xa0\xa0\x90\x93\x00\xc0\x00\x96\xa7payment\xc0\xc0\xc0\xc0\xb2model=large\nteam=7");

    let plain = described();
    let mut extras = Extras::default();
    extras.put(plain.runs()[0].first, details);
    let block = Block::with_extras(plain.height(), plain.parent(), plain.state(), plain.runs().to_vec(), vec![extras]);

    let mut hashed = Hashed::new("paxos-banking block 2");
    hashed.number(2).hash(&raising_block(2).finish()).hash(&raised_state(2).finish()).number(1);
    hashed.text("A").number(1).number(1);
    hashed.bytes(&id('V').to_bytes()).number(0).text("A").text("A").text("B").text("B").number(60);
    hashed.number(0).number(1).number(1).text("").text("").bytes(&[2]).number(0).bytes(&[]).number(0);
    hashed.text("payment").number(16).text("model=large\nteam=7");
    assert_eq!(block.map(|block| (block.level(), *block.hash().as_bytes())), Ok((8, hashed.finish())));
}
