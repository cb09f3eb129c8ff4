//! The encoded form of blocks, which votes, stores and messages share.
//!
//! Blocks are written by hand, and the usual ones are read by hand. Serde decodes those that this reader does not
//! accept.

use std::fmt;
use std::sync::OnceLock;

use serde::de::value::MapAccessDeserializer;
use serde::de::{self, MapAccess, Visitor};
use serde::{Deserialize, Deserializer, Serialize, Serializer};

use super::{Block, BlockContent, BlockError};
use crate::ledger::chain::change::Change;
use crate::ledger::entries::entry::Run;
use crate::ledger::entries::extras::Extras;
use crate::ledger::ignored_in_eq::IgnoredInEq;
use crate::types::codec::{self, DecodeError, ValueReader, ValueWriter};
use crate::types::{Hash, Height};

/// Why bytes are no valid block.
#[derive(Debug, thiserror::Error)]
pub enum BlockBytesError {
    /// The bytes do not decode.
    #[error(transparent)]
    Decode(#[from] DecodeError),
    /// The block is invalid.
    #[error(transparent)]
    Block(#[from] BlockError),
    /// The encoding is longer than a block with this content needs.
    #[error("a block is {bytes} bytes long, but its content needs at most {max}")]
    TooLong {
        /// The length found.
        bytes: usize,
        /// The largest length for this content.
        max: usize,
    },
}

impl Block {
    /// Decodes a block and checks its hash and form.
    ///
    /// # Errors
    /// Returns an error if the bytes are no valid block.
    #[doc(hidden)]
    pub fn from_bytes(bytes: &[u8]) -> Result<Self, BlockBytesError> {
        let record = match ValueReader::read(bytes, BlockRecord::read) {
            Some(record) => record,
            None => codec::decode::<MapOnly>(bytes)?.0,
        };
        let block = Self::try_from(record)?;
        // These bytes are stored and sent on, so a peer could waste memory with a longer form.
        if bytes.len() > block.bytes_bound() {
            return Err(BlockBytesError::TooLong { bytes: bytes.len(), max: block.bytes_bound() });
        }
        Ok(Self { bytes: IgnoredInEq(OnceLock::from(Box::from(bytes))), ..block })
    }

    /// Returns the encoded block.
    #[doc(hidden)]
    pub fn bytes(&self) -> &[u8] {
        self.bytes.0.get_or_init(|| {
            let mut bytes = Vec::new();
            self.write(&mut ValueWriter(&mut bytes));
            bytes.into()
        })
    }

    /// Writes the fields of a [`BlockRecord`], without those that are empty.
    fn write(&self, to: &mut ValueWriter<'_>) {
        // Height, parent, state, runs and hash are always there.
        to.begin(5 + u8::from(!self.extras.is_empty()) + u8::from(self.change.is_some()));
        to.name("height").number(self.height.0).name("parent").value(&self.parent).name("state").value(&self.state);
        to.name("runs").rows(self.runs.len(), 0);
        for run in &self.runs {
            run.write(to);
        }
        if !self.extras.is_empty() {
            to.name("extras").value(&self.extras);
        }
        if let Some(change) = &self.change {
            to.name("change").value(change);
        }
        to.name("hash").value(&self.hash);
    }
}

/// The fields of an encoded block. The hash detects blocks that were altered on their way. It covers all fields, so
/// unknown ones are rejected.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct BlockRecord {
    height: Height,
    parent: Hash,
    state: Hash,
    runs: Vec<Run>,
    #[serde(default)]
    extras: Vec<Extras>,
    #[serde(default)]
    change: Option<Change>,
    hash: Hash,
}

impl BlockRecord {
    fn read(from: &mut ValueReader<'_>) -> Option<Self> {
        let fields = from.fields()?;
        from.name("height")?;
        let height = Height(from.number()?);
        from.name("parent")?;
        let parent = Hash::from_bytes(from.bytes()?);
        from.name("state")?;
        let state = Hash::from_bytes(from.bytes()?);
        from.name("runs")?;
        let runs = from.rows(Run::BYTES_MIN, Run::read)?;
        // Five fields are always there. A block with a change is left to serde.
        let extras = match fields {
            5 => Vec::new(),
            6 => from.name("extras").and_then(|()| from.rows(3, Extras::read))?,
            _ => return None,
        };
        from.name("hash")?;
        Some(Self { height, parent, state, runs, extras, change: None, hash: Hash::from_bytes(from.bytes()?) })
    }
}

impl TryFrom<BlockRecord> for Block {
    type Error = BlockError;

    fn try_from(record: BlockRecord) -> Result<Self, BlockError> {
        let BlockRecord { height, parent, state, runs, extras, change, hash: claimed } = record;
        // Empty metadata would give the same block a second form.
        if !extras.is_empty() && extras.iter().all(Extras::is_blank) {
            return Err(BlockError::Form(height));
        }
        let block = Self::from_content(height, parent, state, BlockContent { runs, extras, change })?;
        if block.hash != claimed {
            return Err(BlockError::Hash { height: block.height, claimed, actual: block.hash });
        }
        Ok(block)
    }
}

/// Reads a record only from a map. Serde would also accept an array, which is not readable as a part of a stored
/// record.
struct MapOnly(BlockRecord);

impl<'de> Deserialize<'de> for MapOnly {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_any(FieldsVisitor)
    }
}

struct FieldsVisitor;

impl<'de> Visitor<'de> for FieldsVisitor {
    type Value = MapOnly;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("the fields of a block")
    }

    fn visit_map<A: MapAccess<'de>>(self, fields: A) -> Result<MapOnly, A::Error> {
        BlockRecord::deserialize(MapAccessDeserializer::new(fields)).map(MapOnly)
    }
}

impl Serialize for Block {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_bytes(self.bytes())
    }
}

impl<'de> Deserialize<'de> for Block {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_any(BlockVisitor)
    }
}

/// Reads a block from its bytes, as in messages, or from its fields, as in stored votes.
struct BlockVisitor;

impl<'de> Visitor<'de> for BlockVisitor {
    type Value = Block;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a block")
    }

    fn visit_bytes<E: de::Error>(self, bytes: &[u8]) -> Result<Block, E> {
        Block::from_bytes(bytes).map_err(E::custom)
    }

    fn visit_map<A: MapAccess<'de>>(self, fields: A) -> Result<Block, A::Error> {
        Block::try_from(FieldsVisitor.visit_map(fields)?.0).map_err(de::Error::custom)
    }
}

#[cfg(test)]
mod tests {
    use std::assert_matches;

    use super::super::tests::{block, run};
    use super::*;
    use crate::ledger::{Action, Operation};
    use crate::types::{AccountId, Amount, Seq};

    #[test]
    fn a_block_altered_on_its_way_does_not_decode() {
        let honest = block(vec![run("A", 5)]).unwrap();
        let bytes = Block { runs: vec![run("A", 6)], ..honest }.bytes().to_vec();
        let error = Block::from_bytes(&bytes).unwrap_err();
        assert_matches!(error, BlockBytesError::Block(BlockError::Hash { .. }), "{error}");
        let error = codec::decode::<Block>(&bytes).unwrap_err();
        assert!(error.to_string().contains("carries the hash"), "{error}");
    }

    #[test]
    fn a_block_is_sent_as_bytes_and_decodes_from_bytes_or_fields() {
        let block = block(vec![run("A", 5)]).unwrap();
        let mut message = Vec::new();
        codec::encode_into(&mut message, &block);
        let read = codec::decode::<Block>(&message).unwrap();
        assert_eq!((&read, message.ends_with(block.bytes())), (&block, true));
        assert_eq!(read.bytes.0.get().map(|bytes| &bytes[..]), Some(block.bytes()), "it is not encoded again");
        assert_eq!(codec::decode::<Block>(block.bytes()).unwrap(), block);
        assert_eq!(Block::from_bytes(block.bytes()).unwrap(), block);
        for other in [&[0xc4, 0][..], &[0xc0], &[0x90], &[0xc4, 1, 0xc0]] {
            assert!(codec::decode::<Block>(other).is_err(), "{other:x?}");
        }
        assert!(codec::decode::<Block>(&[0xc0]).unwrap_err().to_string().contains("expected a block"));
    }

    #[test]
    fn a_block_encoded_as_an_array_or_with_unknown_fields_is_rejected() {
        let block = block(vec![run("A", 5)]).unwrap();
        // The block as an array, with its runs as arrays. Readers of stored records could not read it.
        let mut array = Vec::new();
        let runs: Vec<_> = block.runs.iter().map(|run| (run.origin, run.first, &run.operations)).collect();
        codec::encode_into(&mut array, &(block.height, block.parent, block.state, runs, block.hash));
        let error = Block::from_bytes(&array).unwrap_err().to_string();
        assert!(error.contains("expected the fields of a block"), "{error}");
        let more = |bytes: &[u8], map: usize| {
            let mut bytes = bytes.to_vec();
            bytes[map] += 1;
            let mut field = Vec::new();
            codec::encode_into(&mut field, &"zone");
            codec::encode_into(&mut field, &"eu");
            bytes.splice(map + 1..=map, field);
            Block::from_bytes(&bytes).unwrap_err().to_string()
        };
        let run = block.bytes().windows(7).position(|bytes| bytes == b"\x83\xa6origi").unwrap();
        for map in [0, run] {
            let error = more(block.bytes(), map);
            assert!(error.contains("unknown field `zone`"), "{error}");
        }
    }

    #[test]
    fn bytes_that_are_longer_than_a_block_needs_are_refused() {
        // Numbers and names can be encoded longer than necessary. This uses up to `more` additional bytes.
        let widened = |block: &Block, mut more: usize| {
            let mut bytes = Vec::new();
            let mut rest = block.bytes();
            while let Some((first, after)) = rest.split_first() {
                let forms: [(&[u8], &[u8]); 3] = [
                    (b"\x95\x00\xc4\x10", b"\x95\xcf\0\0\0\0\0\0\0\0\xc4\x10"),
                    (b"\xd9\x31", b"\xdb\0\0\0\x31"),
                    (b"\xd9\x31", b"\xda\0\x31"),
                ];
                let fits = |(from, to): &(&[u8], &[u8])| rest.starts_with(from) && to.len() - from.len() <= more;
                if let Some((from, to)) = forms.into_iter().find(fits) {
                    bytes.extend(to);
                    rest = &rest[from.len()..];
                    more -= to.len() - from.len();
                } else {
                    bytes.push(*first);
                    rest = after;
                }
            }
            bytes
        };
        let short = block(vec![run("A", 5)]).unwrap();
        assert_ne!(widened(&short, 100), short.bytes());
        assert_eq!(Block::from_bytes(&widened(&short, 100)).unwrap(), short);
        let home = "n".repeat(16).parse().unwrap();
        let account = AccountId::new(&"a".repeat(32), home).unwrap();
        let action = Action::Transfer { from: account, to: account, amount: Amount::new(u64::MAX) };
        let operations = vec![Operation { id: u128::MAX.into(), action }; 200];
        let long = block(vec![Run { origin: home, first: Seq(1), operations }]).unwrap();
        let (bytes, max) = (long.bytes().len(), long.bytes_bound());
        assert_eq!(Block::from_bytes(&widened(&long, max - bytes)).unwrap(), long, "there is room for {max}");
        let found = Block::from_bytes(&widened(&long, max - bytes + 1));
        assert_matches!(found, Err(BlockBytesError::TooLong { bytes, .. }) if bytes == max + 1);
        assert_eq!(Block::from_bytes(long.bytes()).unwrap(), long);
    }
}
