//! An example of the document: its encoded bytes, and a function that decodes them.

use std::fmt::Debug;

use paxos_banking::store::record::{self, Kind};
use paxos_banking::types::codec;
use paxos_banking::wire::frame::frame_of;
use serde::Serialize;
use serde::de::DeserializeOwned;

/// Types that can be used in an example.
pub trait Plain: Serialize + DeserializeOwned + PartialEq + Debug + 'static {}

impl<T: Serialize + DeserializeOwned + PartialEq + Debug + 'static> Plain for T {}

/// Decodes bytes, and panics if the result is not the value of the example.
type ReadBack = Box<dyn Fn(&[u8])>;

pub struct Example {
    pub name: &'static str,
    pub bytes: Vec<u8>,
    read_back: ReadBack,
}

impl Example {
    /// Creates an example of a single value.
    pub fn value<T: Plain>(name: &'static str, value: T) -> Self {
        let mut bytes = Vec::new();
        codec::encode_into(&mut bytes, &value);
        let read_back = move |bytes: &[u8]| assert_eq!(codec::decode::<T>(bytes).unwrap(), value, "{name}");
        Self { name, bytes, read_back: Box::new(read_back) }
    }

    /// Creates an example of a frame, including its length.
    pub fn frame<T: Plain>(name: &'static str, value: T) -> Self {
        let bytes = frame_of(&value);
        let read_back = move |bytes: &[u8]| {
            let (length, content) = bytes.split_first_chunk::<4>().unwrap();
            assert_eq!(u32::from_be_bytes(*length) as usize, content.len(), "{name}");
            assert_eq!(codec::decode::<T>(content).unwrap(), value, "{name}");
        };
        Self { name, bytes, read_back: Box::new(read_back) }
    }

    /// Creates an example of a stored record, including its header.
    pub fn record<T: Plain>(name: &'static str, key: &'static str, kind: Kind, value: T) -> Self {
        Self::stored(name, key, kind, value, |value| record::encode(key, kind, value))
    }

    /// Creates an example of a stored record whose kind has its own encoding.
    pub fn stored<T: Plain>(
        name: &'static str,
        key: &'static str,
        kind: Kind,
        value: T,
        encode: impl FnOnce(&T) -> Vec<u8>,
    ) -> Self {
        let bytes = encode(&value);
        let read_back = move |bytes: &[u8]| assert_eq!(record::decode::<T>(key, kind, bytes).unwrap(), value, "{name}");
        Self { name, bytes, read_back: Box::new(read_back) }
    }

    /// Creates an example with its own encoding and decoding.
    pub fn read_by(name: &'static str, bytes: Vec<u8>, read_back: impl Fn(&[u8]) + 'static) -> Self {
        Self { name, bytes, read_back: Box::new(read_back) }
    }

    /// Creates an example whose bytes are only compared.
    pub fn raw(name: &'static str, bytes: impl Into<Vec<u8>>) -> Self {
        let bytes = bytes.into();
        let same = bytes.clone();
        Self { name, bytes, read_back: Box::new(move |bytes| assert_eq!(bytes, same, "{name}")) }
    }

    pub fn read_back(&self, bytes: &[u8]) {
        (self.read_back)(bytes);
    }
}

/// Creates an example for each variant of an enum, by calling a function with a name and a value. An enum with a
/// missing variant does not compile.
macro_rules! every_variant {
    ($make:expr, $of:ident { $($variant:ident: $name:literal => $value:expr),+ $(,)? }) => {{
        let variant = |value: &$of| match value {
            $($of::$variant { .. } => stringify!($variant),)+
        };
        let make = $make;
        vec![$({
            let value = $value;
            assert_eq!(variant(&value), stringify!($variant), "{} is an example of something else", $name);
            make($name, value)
        }),+]
    }};
}

pub(crate) use every_variant;
