//! The units of a bank: its own, and further ones for points or stock. The name of an account determines its unit (U1).
//!
//! Each further unit has a *word*, with which the names of its accounts begin: `pts` in `pts-alice@A`.

use std::fmt;
use std::str::FromStr;

use serde::{Deserialize, Serialize};

use super::{AccountId, Hasher, Unit};

/// Largest number of further units in a bank.
pub const FURTHER_UNITS_MAX: usize = 100;

/// Longest word of a unit. `paxbank restore` may cut a name to 10 bytes, which keeps the word and its hyphen.
const WORD_BYTES_MAX: usize = 8;

/// The word before the first hyphen in the names of a unit's accounts: `pts` for `pts-alice@A`.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub struct UnitWord([u8; WORD_BYTES_MAX]);

/// A unit besides the bank's own, and the accounts that count in it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
#[non_exhaustive]
pub struct FurtherUnit {
    /// The word that the names of its accounts begin with.
    pub word: UnitWord,
    /// The unit.
    pub unit: Unit,
}

/// All units of a bank. Units are only added, so an older table of a bank is the beginning of a newer one.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct UnitTable {
    own: Unit,
    /// In the order in which the bank got them.
    further: Vec<FurtherUnit>,
}

/// Why a bank cannot have a unit.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum UnitTableError {
    /// The text is no word, or no pattern with one.
    #[error(
        "{0:?} does not name the accounts of a unit; write up to {WORD_BYTES_MAX} letters and digits, a hyphen and a \
         star, such as 'pts-*'"
    )]
    Word(String),
    /// A further unit has no name.
    #[error("an additional unit needs a name, such as PTS:0")]
    Nameless,
    /// The word belongs to a unit.
    #[error("the accounts {} already have the unit {}. Choose another prefix", .0.word.pattern(), .0.unit)]
    WordTaken(FurtherUnit),
    /// The bank has a unit with this name.
    #[error("the bank has the unit {0} already; choose another name")]
    NameTaken(Unit),
    /// The bank has the maximum of 100 further units.
    #[error("a bank has at most {FURTHER_UNITS_MAX} units besides its own")]
    Full,
}

impl UnitWord {
    /// Parses the pattern of a unit's accounts, such as `pts-*`.
    ///
    /// # Errors
    /// [`UnitTableError::Word`].
    pub fn from_pattern(text: &str) -> Result<Self, UnitTableError> {
        let word = text.strip_suffix("@*").unwrap_or(text).strip_suffix("-*");
        word.and_then(Self::new).ok_or_else(|| UnitTableError::Word(text.chars().take(40).collect()))
    }

    fn new(text: &str) -> Option<Self> {
        let mut word = [0; WORD_BYTES_MAX];
        word.get_mut(..text.len())?.copy_from_slice(text.as_bytes());
        (!text.is_empty() && text.bytes().all(|byte| byte.is_ascii_alphanumeric())).then_some(Self(word))
    }

    /// Returns the word in the name of an account. A remote part has the word of its account, because its name begins
    /// alike.
    pub(crate) fn of(account: AccountId) -> Option<Self> {
        Self::new(account.name().split_once('-')?.0)
    }

    /// Returns the word as text.
    pub fn as_str(&self) -> &str {
        let length = self.0.iter().position(|byte| *byte == 0).unwrap_or(WORD_BYTES_MAX);
        std::str::from_utf8(&self.0[..length]).expect("letters and digits are ASCII")
    }

    /// Returns the pattern of the accounts with this word: `pts-*`.
    pub fn pattern(&self) -> String {
        format!("{}-*", self.as_str())
    }
}

impl FromStr for UnitWord {
    type Err = UnitTableError;

    fn from_str(text: &str) -> Result<Self, UnitTableError> {
        Self::new(text).ok_or_else(|| UnitTableError::Word(text.chars().take(40).collect()))
    }
}

impl TryFrom<String> for UnitWord {
    type Error = UnitTableError;

    fn try_from(text: String) -> Result<Self, UnitTableError> {
        text.parse()
    }
}

impl From<UnitWord> for String {
    fn from(word: UnitWord) -> Self {
        word.as_str().to_owned()
    }
}

impl fmt::Debug for UnitWord {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.as_str())
    }
}

impl FurtherUnit {
    /// Returns the unit of the accounts whose names begin with `word` and a hyphen.
    pub fn new(word: UnitWord, unit: Unit) -> Self {
        Self { word, unit }
    }

    /// Returns true if the account counts in this unit.
    pub fn covers(&self, account: AccountId) -> bool {
        UnitWord::of(account) == Some(self.word)
    }

    pub(crate) fn hash_into(&self, hasher: &mut Hasher) {
        self.unit.hash_into(hasher.text(self.word.as_str()));
    }
}

/// Formats the unit with its accounts: `PTS:0 for pts-*`.
impl fmt::Display for FurtherUnit {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} for {}", self.unit, self.word.pattern())
    }
}

impl UnitTable {
    /// Creates the table of a bank with one unit, which may be [`Unit::NONE`].
    pub const fn new(own: Unit) -> Self {
        Self { own, further: Vec::new() }
    }

    /// Adds further units.
    ///
    /// # Errors
    /// The reason why the bank cannot have one of them.
    pub fn with(mut self, further: impl IntoIterator<Item = FurtherUnit>) -> Result<Self, UnitTableError> {
        for new in further {
            if new.unit.is_none() {
                return Err(UnitTableError::Nameless);
            }
            if let Some(known) = self.further.iter().find(|known| known.word == new.word) {
                return Err(UnitTableError::WordTaken(*known));
            }
            self.check_name_is_free(new.unit)?;
            if self.further.len() == FURTHER_UNITS_MAX {
                return Err(UnitTableError::Full);
            }
            self.further.push(new);
        }
        Ok(self)
    }

    /// Names the bank's own unit, unless it has a name.
    pub(crate) fn with_own(self, own: Unit) -> Result<Self, UnitTableError> {
        if !self.own.is_none() {
            return Ok(self);
        }
        if !own.is_none() {
            self.check_name_is_free(own)?;
        }
        Ok(Self { own, ..self })
    }

    /// Returns the same units, the further ones in the order of their words.
    pub(crate) fn sorted(&self) -> Self {
        let mut sorted = self.clone();
        sorted.further.sort_unstable_by_key(|further| further.word);
        sorted
    }

    /// Fails if a unit has this name. Ignores the case of letters, as [`Unit::read`] does.
    fn check_name_is_free(&self, unit: Unit) -> Result<(), UnitTableError> {
        let taken = self.iter().find(|known| known.name().eq_ignore_ascii_case(unit.name()));
        taken.map_or(Ok(()), |taken| Err(UnitTableError::NameTaken(taken)))
    }

    /// Returns the bank's own unit, in which all accounts count that have no further unit.
    pub fn own(&self) -> Unit {
        self.own
    }

    /// Returns the further units, in the order in which the bank got them.
    pub fn further(&self) -> &[FurtherUnit] {
        &self.further
    }

    /// Iterates over all units, beginning with the bank's own.
    pub fn iter(&self) -> impl Iterator<Item = Unit> {
        std::iter::once(self.own).chain(self.further.iter().map(|further| further.unit))
    }

    /// Returns the unit in which an account counts, whether it exists or not.
    pub fn of(&self, account: AccountId) -> Unit {
        self.further_of(account).unwrap_or(self.own)
    }

    /// Returns the unit of an account, unless that is the bank's own.
    pub fn further_of(&self, account: AccountId) -> Option<Unit> {
        self.position_of(account).checked_sub(1).map(|index| self.further[index].unit)
    }

    /// Returns the position of an account's unit in [`UnitTable::iter`]. A table with fewer further units than this
    /// number lacks the unit.
    pub(crate) fn position_of(&self, account: AccountId) -> usize {
        if self.further.is_empty() {
            return 0;
        }
        let word = UnitWord::of(account);
        self.further.iter().position(|further| Some(further.word) == word).map_or(0, |index| index + 1)
    }

    /// Returns true if money can move between these accounts (U2).
    pub(crate) fn is_one_unit(&self, from: AccountId, to: AccountId) -> bool {
        self.position_of(from) == self.position_of(to)
    }

    /// Adds what another table of the same bank knows.
    pub(crate) fn learn(&mut self, other: &Self) {
        if !other.own.is_none() {
            self.own = other.own;
        }
        if other.further.len() > self.further.len() {
            self.further.clone_from(&other.further);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn further(word: &str, unit: &str) -> FurtherUnit {
        FurtherUnit::new(word.parse().unwrap(), unit.parse().unwrap())
    }

    fn table() -> UnitTable {
        UnitTable::new("EUR".parse().unwrap()).with([further("pts", "PTS:0"), further("seat", "seats:0")]).unwrap()
    }

    #[test]
    fn u1_the_word_before_the_first_hyphen_determines_the_unit() {
        let unit = |account: &str| table().of(account.parse().unwrap()).name().to_owned();
        for account in ["pts-alice@A", "pts-alice..A@B", "pts-seat-1@A", "pts-1"] {
            assert_eq!(unit(account), "PTS", "{account}");
        }
        for account in ["pts@A", "pts..A@B", "ptsx-1@A", "pt-s@A", "PTS-alice@A", "x-pts-1@A", "alice@pts-1", "-@A"] {
            assert_eq!(unit(account), "EUR", "{account}");
        }
        assert_eq!(unit("seat-shop@C"), "seats");
    }

    #[test]
    fn u1_a_remote_part_has_the_unit_of_its_account() {
        for account in ["pts@A", "pts-@A", "pts-x@A", "pts@A-1", "pts.@A-1"] {
            let account: AccountId = account.parse().unwrap();
            assert!(table().is_one_unit(account, account.at("B".parse().unwrap()).unwrap()), "{account}");
        }
    }

    #[test]
    fn u1_no_word_and_no_name_is_used_twice() {
        let add = |word, unit| table().with([further(word, unit)]).unwrap_err();
        assert_eq!(add("pts", "miles:0"), UnitTableError::WordTaken(further("pts", "PTS:0")));
        assert_eq!(add("p2", "pts:1"), UnitTableError::NameTaken("PTS:0".parse().unwrap()));
        assert_eq!(add("cash", "EUR"), UnitTableError::NameTaken("EUR".parse().unwrap()));
        let nameless = FurtherUnit::new("x".parse().unwrap(), Unit::NONE);
        assert_eq!(table().with([nameless]), Err(UnitTableError::Nameless));
        let points = UnitTable::default().with([further("pts", "PTS:0")]).unwrap();
        assert!(points.with_own("PTS:2".parse().unwrap()).is_err());
    }

    #[test]
    fn u1_a_bank_has_at_most_a_hundred_further_units() {
        let letter = |number: usize| char::from(b'a' + u8::try_from(number).unwrap());
        let units =
            |count| (0..count).map(|n| further(&format!("w{n}"), &format!("{}{}:0", letter(n / 26), letter(n % 26))));
        assert!(UnitTable::default().with(units(FURTHER_UNITS_MAX)).is_ok());
        assert_eq!(UnitTable::default().with(units(FURTHER_UNITS_MAX + 1)), Err(UnitTableError::Full));
    }

    #[test]
    fn a_pattern_is_a_word_with_a_hyphen_and_a_star() {
        for pattern in ["pts-*", "pts-*@*"] {
            assert_eq!(UnitWord::from_pattern(pattern).unwrap().pattern(), "pts-*");
        }
        for wrong in ["pts", "pts*", "-*", "pts-*@A", "a-b-*", "ninechars-*", "pts-alice", "p.s-*", "pü-*"] {
            assert_eq!(UnitWord::from_pattern(wrong), Err(UnitTableError::Word(wrong.to_owned())));
        }
    }
}
