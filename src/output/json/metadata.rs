//! The metadata of a payment as a JSON object, such as `{"model": "large"}`.

use std::fmt;

use serde::de::{self, IgnoredAny, MapAccess, SeqAccess, Unexpected, Visitor};
use serde::{Deserialize, Deserializer, Serialize, Serializer};

use crate::ledger::Metadata;

/// The metadata that a payment has. It is written and read unchanged.
#[derive(Clone, Debug)]
pub(crate) struct MetadataJson(pub(crate) Metadata);

/// The metadata in a request. Its values are normalized, and empty or `null` ones are omitted.
#[derive(Clone, Debug)]
pub(crate) struct NewMetadata(pub(crate) Metadata);

impl MetadataJson {
    /// Returns `None` if there are no pairs, because the field is absent then.
    pub(crate) fn of(metadata: &Metadata) -> Option<Self> {
        (!metadata.is_empty()).then(|| Self(metadata.clone()))
    }
}

impl Serialize for MetadataJson {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_map(self.0.iter())
    }
}

impl<'de> Deserialize<'de> for MetadataJson {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        Metadata::exactly(deserializer.deserialize_map(PairsVisitor)?).map(Self).map_err(de::Error::custom)
    }
}

impl<'de> Deserialize<'de> for NewMetadata {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        Metadata::of_payment(deserializer.deserialize_any(PairsVisitor)?).map(Self).map_err(de::Error::custom)
    }
}

/// Reads all pairs of an object, with an empty text for `null`. A map would silently drop a duplicate key.
struct PairsVisitor;

impl<'de> Visitor<'de> for PairsVisitor {
    type Value = Vec<(String, String)>;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("an object whose values are strings")
    }

    fn visit_map<A: MapAccess<'de>>(self, mut object: A) -> Result<Self::Value, A::Error> {
        let mut pairs = Vec::new();
        while let Some((key, value)) = object.next_entry::<String, Option<String>>()? {
            pairs.push((key, value.unwrap_or_default()));
        }
        Ok(pairs)
    }

    /// Accepts `[]`, which is how PHP writes an empty map.
    fn visit_seq<A: SeqAccess<'de>>(self, mut list: A) -> Result<Self::Value, A::Error> {
        match list.next_element::<IgnoredAny>()? {
            None => Ok(Vec::new()),
            Some(_) => Err(de::Error::invalid_type(Unexpected::Seq, &self)),
        }
    }
}
