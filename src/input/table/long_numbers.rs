//! Detects numbers of 16 or 17 digits that a spreadsheet has rounded.
//!
//! A spreadsheet keeps 15 digits, and replaces the others by zeros. A single *round* number, which ends that way,
//! proves nothing, because every tenth card number ends in 0. Their share of the column does.

/// Number of digits that spreadsheets keep of a number. They replace the others by zeros.
pub(crate) const DIGITS_KEPT: usize = 15;

/// Number of zeros that shows rounding. Of a thousand unchanged columns, about one has that many by chance.
const ZEROS_MIN: i64 = 3;

/// A number that ends in zeros, and may have been rounded.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct RoundNumber {
    pub line: u64,
    pub digits: String,
}

/// The numbers of a column that are longer than a spreadsheet keeps.
#[derive(Debug, Default)]
pub(super) struct LongNumbers {
    /// The first numbers that end in zeros.
    round: Vec<RoundNumber>,
    /// The evidence of rounding: the number of digits after the 15th in round numbers, less those in the others. A
    /// number counts with two digits at most.
    surplus: i64,
    has_others: bool,
    /// True if a round number has a 15th digit above 0. Otherwise the numbers may be round by nature, as times in
    /// microseconds are.
    has_15th_digit: bool,
    /// True if the last 0 of a round number is not its check digit.
    has_wrong_check_digit: bool,
}

impl LongNumbers {
    /// Adds a number that consists of ASCII digits.
    pub(super) fn add(&mut self, line: u64, digits: &str) {
        // A number that has kept a zero at its beginning was a text.
        let Some(tail) = digits.get(DIGITS_KEPT..).filter(|tail| !tail.is_empty() && !digits.starts_with('0')) else {
            return;
        };
        let weight = if tail.len() == 1 { 1 } else { 2 };
        if !may_be_rounded(digits) {
            self.surplus -= weight;
            self.has_others = true;
            return;
        }
        self.surplus += weight;
        self.has_15th_digit |= !digits[..DIGITS_KEPT].ends_with('0');
        self.has_wrong_check_digit |= !has_check_digit(digits);
        if self.round.len() < ZEROS_MIN as usize {
            self.round.push(RoundNumber { line, digits: digits.to_owned() });
        }
    }

    /// Returns the first round number if the column shows that it was rounded.
    pub(super) fn rounded(&self) -> Option<&RoundNumber> {
        let is_rounded = self.surplus >= ZEROS_MIN && self.has_15th_digit && self.has_wrong_check_digit;
        if is_rounded { self.round.first() } else { None }
    }

    /// Returns the first round numbers, unless another number shows that the column has kept its digits.
    pub(super) fn doubtful(&self) -> &[RoundNumber] {
        if self.has_others { &[] } else { &self.round }
    }
}

/// Returns true for a number whose digits after the 15th are zeros.
pub(crate) fn may_be_rounded(text: &str) -> bool {
    text.len() > DIGITS_KEPT
        && text.bytes().all(|byte| byte.is_ascii_digit())
        && text[DIGITS_KEPT..].bytes().all(|byte| byte == b'0')
}

/// Returns true if a number passes Luhn's check, as the numbers of most cards do.
fn has_check_digit(digits: &str) -> bool {
    let value = |(place, byte): (usize, u8)| {
        let digit = u32::from(byte - b'0') << (place % 2);
        digit / 10 + digit % 10
    };
    digits.bytes().rev().enumerate().map(value).sum::<u32>().is_multiple_of(10)
}
