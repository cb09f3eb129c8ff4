//! A text that a node searches for in the names of accounts.

use std::fmt;
use std::marker::PhantomData;
use std::str::FromStr;

use serde::{Deserialize, Deserializer, Serialize, Serializer};

use super::padded::{FRAGMENT_BYTES, Name};
use super::{AccountId, FromText, NODE_NAME_BYTES_MAX, NameError, PART_NAME_BYTES_MAX};

/// A part of `NAME@NODE`, in the characters of names. Case does not matter.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) struct NameFragment(Name<PART_NAME_BYTES_MAX>);

impl NameFragment {
    /// Returns true if `NAME@NODE` of an account contains the fragment. It allocates nothing, because a search asks
    /// this for every account of the bank.
    pub(crate) fn is_in(&self, account: AccountId) -> bool {
        let name_len = account.name.len();
        let mut text = [b'@'; PART_NAME_BYTES_MAX + 1 + NODE_NAME_BYTES_MAX];
        text[..name_len].copy_from_slice(account.name.as_bytes());
        text[name_len + 1..][..NODE_NAME_BYTES_MAX].copy_from_slice(&account.home.0.0);
        let fragment = self.0.as_bytes();
        let mut places = text[..name_len + 1 + account.home.0.len()].windows(fragment.len());
        places.any(|place| place.eq_ignore_ascii_case(fragment))
    }
}

impl FromStr for NameFragment {
    type Err = NameError;

    fn from_str(text: &str) -> Result<Self, NameError> {
        Name::parse(text, &FRAGMENT_BYTES, PART_NAME_BYTES_MAX).map(Self)
    }
}

impl fmt::Debug for NameFragment {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.0.as_str())
    }
}

impl Serialize for NameFragment {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_str(self.0.as_str())
    }
}

impl<'de> Deserialize<'de> for NameFragment {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_str(FromText(PhantomData))
    }
}
