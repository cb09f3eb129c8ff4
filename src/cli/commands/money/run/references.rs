//! Collects the references of a file's payments, to find those that an account uses twice.

use std::io;

use super::equal_rows::LineLabel;
use super::ids::bits;
use super::repeats::Repeats;
use crate::ledger::Details;
use crate::types::{AccountId, Hasher};

/// References of the lines that were read.
#[derive(Default)]
pub(super) struct LineReferences {
    /// Number of lines with a reference.
    pub(super) count: u64,
    /// Hashes of the payers with their references, to find repetitions.
    pub(super) uses: Option<Repeats>,
}

impl LineReferences {
    pub(super) fn add(&mut self, payer: AccountId, details: &Details) -> io::Result<()> {
        let Some(used) = use_of(payer, details) else { return Ok(()) };
        self.count += 1;
        self.uses.get_or_insert_with(Repeats::new).add(used, LineLabel::default())
    }
}

/// Returns a hash of the payer and the reference, or `None` if there is no reference.
pub(super) fn use_of(payer: AccountId, details: &Details) -> Option<u128> {
    let reference = details.reference_key()?;
    let mut hasher = Hasher::new("paxos-banking use 1");
    payer.hash_into(&mut hasher);
    Some(bits(hasher.text(&reference).finish()))
}
