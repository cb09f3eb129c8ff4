//! Tells apart customers whose names become the same in ASCII, such as Möller and Moller, also if they are in two files.
//!
//! An opening has no note, and the note of the payment that loads a card belongs to the table. So the ids of both carry
//! a hash of the name as the table spells it. After its time, such an id has a tag of 32 bits, that hash in 32 bits,
//! and 16 random bits.

use crate::ledger::details::canonical;
use crate::types::{AccountId, Hasher, TransferId};

/// The name of an account as a table spells it.
#[derive(Clone, Copy, Debug)]
pub(super) struct Spelling {
    /// A hash of the account alone. It shows that an id carries the hash of a name.
    tag: u32,
    hash: u32,
    /// True if letters of the name were converted to ASCII.
    pub(super) is_converted: bool,
}

/// The customer for whom an earlier request was made.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Customer {
    Same,
    Other,
    /// The request came from no table, or from a release before 0.5.0.
    Unknown,
}

impl Spelling {
    pub(super) fn new(account: AccountId, name: &str) -> Self {
        // Spreadsheets put ="..." around a text.
        let name = canonical(name.trim_matches(['=', '"'])).split_whitespace().collect::<Vec<_>>().join(" ");
        let hash = |text: &str| {
            let mut hasher = Hasher::new("paxos-banking spelling 1");
            account.hash_into(&mut hasher);
            let hash = hasher.text(text).finish();
            hash.as_bytes()[..4].iter().fold(0, |bits, byte| bits << 8 | u32::from(*byte))
        };
        Self { tag: hash(""), hash: hash(&name), is_converted: !name.is_ascii() }
    }

    /// Returns the 80 bits that follow the time in an id.
    pub(super) fn id_bits(self, random: u128) -> u128 {
        u128::from(self.tag) << 48 | u128::from(self.hash) << 16 | random & 0xffff
    }

    /// Returns the customer for whom the request with this id was made.
    pub(super) fn customer_of(self, id: TransferId) -> Customer {
        let bits = u128::from(id);
        let has_tag = (bits >> 48) as u32 == self.tag;
        let has_same_hash = (bits >> 16) as u32 == self.hash;
        match (has_tag, has_same_hash) {
            (true, true) => Customer::Same,
            (true, false) => Customer::Other,
            (false, _) => Customer::Unknown,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_id_tells_whether_it_was_made_for_the_same_spelling() {
        let spelling = |name| Spelling::new("Moller-Anna@A".parse().unwrap(), name);
        let id = TransferId::from_parts(1, spelling("Möller Anna").id_bits(u128::MAX));
        assert_eq!(id.to_string(), "0000000001KPE69KRGXRKQXZZZ", "chains keep these ids, so the hash never changes");
        assert_eq!(spelling("Mo\u{308}ller \u{a0}Anna").customer_of(id), Customer::Same);
        for other in ["Moller Anna", "Møller Anna", "Moller-Anna"] {
            assert_eq!(spelling(other).customer_of(id), Customer::Other);
        }
        assert_eq!(
            spelling("Möller Anna").customer_of("01ARZ3NDEKTSV4RRFFQ69G5FAV".parse().unwrap()),
            Customer::Unknown
        );
    }
}
