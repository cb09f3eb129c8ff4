//! The references that commands compose from the names of accounts.

use super::{REFERENCE_BYTES_MAX, canonical};
use crate::types::{AccountId, Hasher};

/// Number of hexadecimal digits that replace the end of a long reference.
const HASH_DIGITS: usize = 16;

/// The text that keeps these hashes apart from all others of the program. It must never change.
const HASH_DOMAIN: &str = "paxos-banking load 1";

/// Returns the reference of the row with this number among those that the run `name` pays to one payee.
pub(crate) fn run_reference(name: &str, payee: AccountId, number: u64) -> String {
    fit_reference(&if number == 1 { format!("{name} {payee}") } else { format!("{name} {payee} #{number}") })
}

/// Returns the reference itself if it fits into a payment. Otherwise returns its beginning, `~`, and its hash.
///
/// The result must stay the same in all releases: to the bank, another reference is another payment.
pub(crate) fn fit_reference(reference: &str) -> String {
    let reference = reference.trim();
    if reference.len() <= REFERENCE_BYTES_MAX {
        return reference.to_owned();
    }
    let reference = canonical(reference);
    let hash = Hasher::new(HASH_DOMAIN).text(&reference).finish().to_string();
    // The rest leaves room for the `~` and the hash, and ends between two characters.
    let kept = reference.floor_char_boundary(REFERENCE_BYTES_MAX - HASH_DIGITS - 1);
    format!("{}~{hash:.HASH_DIGITS$}", &reference[..kept])
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn n1_the_longest_accounts_have_references_of_their_own() {
        let name = "x".repeat(46);
        let [fits, one, other] = ["eu-central-1", "eu-central-1a", "eu-central-1b"]
            .map(|home| fit_reference(&format!("load {name}@{home}")));
        assert_eq!(fits, format!("load {name}@eu-central-1"));
        assert_eq!(one, format!("load {}~fb197d707641599d", &name[..42]), "as release 0.5.0 wrote it");
        assert_ne!(one, other);
    }

    #[test]
    fn a_long_reference_is_cut_between_letters_however_they_are_encoded() {
        let [composed, decomposed] =
            ["ü", "u\u{308}"].map(|letter| fit_reference(&format!("{} x@A", letter.repeat(40))));
        assert!(composed.len() <= REFERENCE_BYTES_MAX && composed == decomposed, "{composed} {decomposed}");
    }
}
