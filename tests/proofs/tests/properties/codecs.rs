//! Property tests of all encodings. Encoded values decode to the same value. Truncated, extended or changed bytes give
//! an error or another value, and never a panic.

use std::fmt::Debug;

use paxos_banking::effect::Slot;
use paxos_banking::ledger::{Block, Genesis};
use paxos_banking::paxos::Message;
use paxos_banking::store::Head;
use paxos_banking::store::record::{self, Horizon, Kind, LogBatch, Peer, RefusedBatch, StoreIdentity};
use paxos_banking::types::Epoch;
use paxos_banking::types::codec;
use paxos_banking::wire::client::{Call, Reply};
use paxos_banking::wire::frame::frame_of;
use paxos_banking_proofs::values;
use proptest::prelude::*;
use proptest::sample::Index;
use serde::Serialize;
use serde::de::DeserializeOwned;

trait Value: Serialize + DeserializeOwned + PartialEq + Debug {}
impl<T: Serialize + DeserializeOwned + PartialEq + Debug> Value for T {}

fn encoded<T: Value>(value: &T) -> Vec<u8> {
    let mut bytes = Vec::new();
    codec::encode_into(&mut bytes, value);
    bytes
}

/// Checks that a decoded value is the same after it is encoded and decoded again.
fn check_round_trip<T: Value>(bytes: &[u8]) {
    if let Ok(value) = codec::decode::<T>(bytes) {
        assert_eq!(codec::decode::<T>(&encoded(&value)).unwrap(), value);
    }
}

/// Checks the encoding of a value, also after it is cut, extended, and changed in one byte.
fn check_encoding<T: Value>(value: &T, (cut, position, change): (Index, Index, u8)) {
    let mut bytes = encoded(value);
    assert_eq!(&codec::decode::<T>(&bytes).unwrap(), value);
    assert_eq!(encoded(&codec::decode::<T>(&bytes).unwrap()), bytes, "it has one form");
    assert!(codec::decode::<T>(&bytes[..cut.index(bytes.len())]).is_err(), "cut short");
    bytes.push(change);
    assert!(codec::decode::<T>(&bytes).is_err(), "with a byte more");
    bytes.pop();
    let position = position.index(bytes.len());
    bytes[position] ^= change;
    check_round_trip::<T>(&bytes);
}

/// Like [`check_encoding`], for a stored record. It must also detect every changed byte and every wrong key.
fn check_record<T: Value>(kind: Kind, value: &T, damage: (Index, Index, u8)) {
    check_stored(kind, value, |value| record::encode("key", kind, value), damage);
}

/// Like [`check_record`], for a kind with its own encoding.
fn check_stored<T: Value>(kind: Kind, value: &T, encode: impl FnOnce(&T) -> Vec<u8>, damage: (Index, Index, u8)) {
    check_encoding(value, damage);
    let (cut, position, change) = damage;
    let mut bytes = encode(value);
    assert_eq!(&record::decode::<T>("key", kind, &bytes).unwrap(), value);
    assert!(record::decode::<T>("kez", kind, &bytes).is_err(), "in another's place");
    let other = if kind == Kind::Head { Kind::Block } else { Kind::Head };
    assert!(record::decode::<T>("key", other, &bytes).is_err(), "as another kind");
    assert!(record::decode::<T>("key", kind, &bytes[..cut.index(bytes.len())]).is_err(), "cut short");
    let position = position.index(bytes.len());
    bytes[position] ^= change;
    assert!(record::decode::<T>("key", kind, &bytes).is_err(), "byte {position} is changed");
}

/// Generates a position to cut at, the position of a byte to change, and the bits to flip in it.
fn damage() -> impl Strategy<Value = (Index, Index, u8)> {
    (any::<Index>(), any::<Index>(), 1..=u8::MAX)
}

proptest! {
    #[test]
    fn messages_between_nodes_survive_a_round_trip(message in values::message(), damage in damage()) {
        check_encoding(&message, damage);
        let frame = frame_of(&message);
        prop_assert_eq!(u32::from_be_bytes(frame[..4].try_into().unwrap()) as usize, frame.len() - 4);
        prop_assert_eq!(&frame[4..], &encoded(&message)[..]);
    }

    #[test]
    fn calls_and_replies_survive_a_round_trip(call in values::call(), reply in values::reply(), damage in damage()) {
        check_encoding(&call, damage);
        check_encoding(&reply, damage);
    }

    #[test]
    fn stored_blocks_and_logs_survive_a_round_trip(
        genesis in values::genesis(), block in values::block(), slot in values::slot(), log in values::log_batch(),
        refused in values::refused_batch(), damage in damage(),
    ) {
        check_record(Kind::Genesis, &genesis, damage);
        check_stored(Kind::Block, &*block, |block| record::block("key", block), damage);
        check_stored(Kind::Slot, &slot, |slot| record::slot("key", slot), damage);
        check_record(Kind::Log, &log, damage);
        check_record(Kind::Refused, &refused, damage);
        prop_assert!(block.bytes().len() <= block.bytes_bound());
    }

    #[test]
    fn calls_and_blocks_decode_equally_with_and_without_serde(
        call in values::call(), block in values::block(), changes in prop::collection::vec(damage(), 0..3),
    ) {
        let change = |bytes: &mut Vec<u8>| {
            for (_, position, change) in &changes {
                let position = position.index(bytes.len());
                bytes[position] ^= change;
            }
        };
        let (mut call, mut block) = (encoded(&call), block.bytes().to_vec());
        change(&mut call);
        change(&mut block);
        prop_assert_eq!(Call::from_bytes(&call).ok(), codec::decode(&call).ok());
        prop_assert_eq!(Block::from_bytes(&block).ok(), codec::decode(&block).ok());
    }

    #[test]
    fn stored_heads_and_identities_survive_a_round_trip(
        head in values::head(), identity in values::identity(), peer in values::peer(), horizon in values::horizon(),
        epoch in values::epoch(), damage in damage(),
    ) {
        check_record(Kind::Head, &head, damage);
        check_record(Kind::Identity, &identity, damage);
        check_record(Kind::Peer, &peer, damage);
        check_record(Kind::Horizon, &horizon, damage);
        check_record(Kind::Epoch, &epoch, damage);
    }

    #[test]
    fn no_bytes_make_a_decoder_panic(bytes in prop::collection::vec(any::<u8>(), 0..200)) {
        for bytes in [&bytes[..], &[&[0x81, 0xa7][..], &bytes].concat(), &[&[0x95][..], &bytes].concat()] {
            check_round_trip::<Message>(bytes);
            check_round_trip::<Call>(bytes);
            check_round_trip::<Reply>(bytes);
            check_round_trip::<Genesis>(bytes);
            check_round_trip::<Block>(bytes);
            check_round_trip::<Slot>(bytes);
            check_round_trip::<Head>(bytes);
            check_round_trip::<LogBatch>(bytes);
            check_round_trip::<RefusedBatch>(bytes);
            check_round_trip::<StoreIdentity>(bytes);
            check_round_trip::<Peer>(bytes);
            check_round_trip::<Horizon>(bytes);
            check_round_trip::<Epoch>(bytes);
            prop_assert!(record::decode::<Head>("key", Kind::Head, bytes).is_err());
        }
    }

    #[test]
    fn spliced_encodings_make_no_decoder_panic(
        one in values::message(), other in values::reply(), at in any::<Index>(), from in any::<Index>(),
    ) {
        let (one, other) = (encoded(&one), encoded(&other));
        for (head, tail) in [(&one, &other), (&other, &one), (&one, &one), (&other, &other)] {
            let spliced = [&head[..at.index(head.len())], &tail[from.index(tail.len())..]].concat();
            check_round_trip::<Message>(&spliced);
            check_round_trip::<Reply>(&spliced);
            check_round_trip::<Call>(&spliced);
        }
    }
}
