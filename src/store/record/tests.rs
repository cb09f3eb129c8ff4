use std::assert_matches;
use std::sync::Arc;

use super::*;
use crate::ledger::effect::Slot;
use crate::ledger::refusal::Refusal;
use crate::ledger::{Action, Block, Genesis, Grounds, Run};
use crate::store::{Head, Saved, StoredVote, field};
use crate::types::{Amount, Ballot, Height};

fn operation(id: u128) -> Operation {
    let action =
        Action::Transfer { from: "A".parse().unwrap(), to: "bob@B".parse().unwrap(), amount: Amount::new(250) };
    Operation { id: id.into(), action }
}

fn genesis() -> Genesis {
    Genesis::with_equal_openings(["A", "B", "C"].map(|name| name.parse().unwrap()), Amount::new(100)).unwrap()
}

fn block() -> Block {
    let open = Operation { id: 7.into(), action: Action::Open { account: "bob@B".parse().unwrap() } };
    let run =
        |origin: &str, operation| Run { origin: origin.parse().unwrap(), first: Seq(1), operations: vec![operation] };
    Block::new(Height(1), genesis().id(), genesis().state_hash(), vec![run("A", operation(1)), run("B", open)]).unwrap()
}

fn ballot() -> Ballot {
    Ballot { round: 3, node: "B".parse().unwrap() }
}

fn head() -> Head {
    Head {
        write: 9,
        height: Height(2),
        tip: block().hash(),
        log_first: Seq(4),
        log_last: Seq(300),
        refused_first: 1,
        refused_last: 2,
        promise: Some(ballot()),
        accepted: Some(StoredVote { ballot: ballot(), height: Height(3), hash: Hash::ZERO }),
        admitted: true,
        horizons: 1,
        peers: 2,
        state_last: 7,
        saved: Some(Saved { height: Height(2), first: 6, last: 7 }),
        level: 1,
    }
}

fn refused() -> RefusedBatch {
    let (from, to, amount) = ("A".parse().unwrap(), "C".parse().unwrap(), Amount::new(1));
    let action = Action::Transfer { from, to, amount };
    let refusal = |id: u128, grounds: Grounds| RefusedRequest { id: id.into(), action, from_hold: None, grounds };
    let not_heard = ["B".parse().unwrap()].into();
    let funds = Grounds::new(Refusal::InsufficientFunds { spendable: Amount::new(0), not_heard }, Height(2));
    let unknown = Grounds::new(Refusal::UnknownAccount { account: "x@C".parse().unwrap() }, Height(2));
    RefusedBatch { refusals: vec![refusal(1, funds), refusal(2, unknown)] }
}

#[test]
fn r13_every_flipped_bit_and_every_lost_tail_of_a_record_is_found() {
    let bytes = encode(field::HEAD, Kind::Head, &head());
    for index in 0..bytes.len() {
        for bit in 0..8 {
            let mut damaged = bytes.clone();
            damaged[index] ^= 1 << bit;
            let error = decode::<Head>(field::HEAD, Kind::Head, &damaged).unwrap_err();
            assert_matches!(&error, StoreError::Corrupt { key, .. } if key == "head", "{index}: {error}");
        }
        assert_matches!(decode::<Head>(field::HEAD, Kind::Head, &bytes[..index]), Err(StoreError::Corrupt { .. }));
    }
}

#[test]
fn r13_an_intact_record_under_another_key_is_detected() {
    let batch = LogBatch { first: Seq(1), operations: vec![operation(1)], extras: Extras::default() };
    let bytes = encode("log/1", Kind::Log, &batch);
    assert_matches!(decode::<LogBatch>("log/2", Kind::Log, &bytes), Err(StoreError::Corrupt { .. }));
    let peer = encode("slot", Kind::Peer, &Peer { incarnation: Incarnation(1), newest: 5 });
    assert_matches!(decode::<Slot>("slot", Kind::Slot, &peer), Err(StoreError::Corrupt { .. }));
}

#[test]
fn a_newer_format_is_reported_as_newer_and_format_0_as_damage() {
    let bytes = encode_as(field::HEAD, LEVEL_NEWEST + 1, Kind::Head, |bytes| {
        codec::encode_into(bytes, &"what a later version keeps here")
    });
    let newer = StoreError::NewerFormat { key: "head".to_owned(), found: LEVEL_NEWEST + 1, supported: LEVEL_NEWEST };
    assert_eq!(decode::<Head>(field::HEAD, Kind::Head, &bytes), Err(newer));
    let bytes = encode_as(field::HEAD, 0, Kind::Head, |bytes| codec::encode_into(bytes, &head()));
    assert_matches!(decode::<Head>(field::HEAD, Kind::Head, &bytes), Err(StoreError::Corrupt { .. }));
}

/// Corrects the checksum, so that a test reaches the decoder behind it.
fn with_valid_checksum(key: &str, mut bytes: Vec<u8>) -> Vec<u8> {
    let sum = checksum(key, &bytes[CHECKSUM_BYTES..]);
    bytes[..CHECKSUM_BYTES].copy_from_slice(&sum);
    bytes
}

#[test]
fn entries_are_stored_as_one_sequence_for_any_grouping() {
    let batch = LogBatch { first: Seq(7), operations: (1..=20).map(operation).collect(), extras: Extras::default() };
    let whole = encode("log/26", Kind::Log, &batch);
    for size in [1, 3, 16, 20] {
        let groups: Vec<_> = batch.operations.chunks(size).map(<[_]>::to_vec).collect();
        assert_eq!(log("log/26", batch.first, &groups, &Extras::default()), whole, "by {size}");
    }
}

#[test]
fn extra_bytes_at_the_end_are_rejected() {
    let mut bytes = encode(field::HEAD, Kind::Head, &head());
    bytes.push(0xc0);
    let error = decode::<Head>(field::HEAD, Kind::Head, &with_valid_checksum(field::HEAD, bytes)).unwrap_err();
    assert!(error.to_string().contains("left over"), "{error}");
}

/// Checks that the decoder handles truncated and modified payloads without a panic.
fn check_malformed<T: Serialize + DeserializeOwned>(kind: Kind, value: &T) {
    let decodes = |bytes: Vec<u8>| decode::<T>("k", kind, &with_valid_checksum("k", bytes)).is_ok();
    let bytes = encode("k", kind, value);
    assert!(decodes(bytes.clone()), "{kind:?}");
    for index in HEADER_BYTES..bytes.len() {
        for wrong in [0x00, 0x80, 0x90, 0xc0, 0xc1, 0xc4, 0xc6, 0xcf, 0xd9, 0xdb, 0xdd, 0xdf, 0xff] {
            let mut bytes = bytes.clone();
            bytes[index] = wrong;
            decodes(bytes);
        }
        assert!(!decodes(bytes[..index].to_vec()), "{kind:?} cut at {index}");
    }
    let nested = [&bytes[..HEADER_BYTES], &[0x91; 100_000]].concat();
    assert!(!decodes(nested));
}

#[test]
fn no_malformed_payload_panics_or_exhausts_memory() {
    check_malformed(Kind::Head, &head());
    check_malformed(Kind::Slot, &Slot { ballot: ballot(), block: Arc::new(block()) });
    check_malformed(Kind::Refused, &refused());
    check_malformed(Kind::Genesis, &genesis());
    check_malformed(
        Kind::Log,
        &LogBatch { first: Seq(u64::MAX), operations: vec![operation(1)], extras: Extras::default() },
    );
}
