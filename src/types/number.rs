//! Numbers as people write them: their digits, and the marks between thousands and before decimals.
//!
//! A *mark* is a point or a comma. Countries differ in which of them stands before decimals, so a single mark before
//! three digits is *doubtful*: `1.250` may be 1250 or 1.25. Libraries are not used, because they need to know the
//! locale, and do not report such doubts.

use std::borrow::Cow;
use std::str::FromStr;
use std::sync::OnceLock;

/// Smallest number of digits of an amount that may end with the error of a floating-point number. Programs print 15 to
/// 17, of which the last may be zeros that they leave out.
const FLOAT_DIGITS_MIN: usize = 13;

/// Dashes that people write for the decimals of a whole amount: `12,-`.
const DASHES: [char; 3] = ['-', '–', '—'];

/// The decimal mark that the user of this process has named.
static PROCESS_MARK: OnceLock<DecimalMark> = OnceLock::new();

/// The character before the decimals. It decides whether `1.000` is one or a thousand.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum DecimalMark {
    Point,
    Comma,
}

impl DecimalMark {
    /// Returns the mark that the user of this process has named, if any.
    pub(crate) fn current() -> Option<Self> {
        PROCESS_MARK.get().copied()
    }

    /// Makes this process read amounts with this mark.
    pub(crate) fn make_current(self) {
        PROCESS_MARK.get_or_init(|| self);
    }

    /// Returns the mark of an amount such as `1.000` or `12,500`, which may stand before decimals or between thousands.
    pub(crate) fn doubtful_in(amount: &str) -> Option<Self> {
        let amount = normalize(amount);
        let number = number_in(&amount);
        let (whole, rest) = number.split_once(['.', ','])?;
        let are_digits = [whole, rest].iter().all(|digits| digits.bytes().all(|byte| byte.is_ascii_digit()));
        let is_doubtful = are_digits && whole.len() <= 3 && !whole.starts_with('0') && rest.len() == 3;
        if is_doubtful { Self::last_in(number) } else { None }
    }

    /// Returns the decimal mark that the writer of an amount uses, if the amount proves it: `0.125`, `1,000,000`.
    pub(crate) fn proven_by(amount: &str) -> Option<Self> {
        let amount = normalize(amount);
        let last = Self::last_in(number_in(&amount))?;
        if Self::doubtful_in(&amount).is_some() {
            return None;
        }

        let (_, decimals) = split_decimals(number_in(&amount))?;
        // The last mark stands before the decimals if there are any, and otherwise between thousands.
        Some(if decimals.is_empty() { last.other() } else { last })
    }

    /// Returns the mark that stands between thousands if this one stands before decimals.
    pub(crate) fn other(self) -> Self {
        if self == Self::Point { Self::Comma } else { Self::Point }
    }

    fn last_in(number: &str) -> Option<Self> {
        number.rmatches(['.', ',']).next()?.parse().ok()
    }
}

impl FromStr for DecimalMark {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        match text {
            "." | "point" => Ok(Self::Point),
            "," | "comma" => Ok(Self::Comma),
            _ => Err("write point or comma"),
        }
    }
}

/// Returns an amount without the name or the sign of its unit.
pub(crate) fn number_in(amount: &str) -> &str {
    amount.trim_matches(|c: char| !c.is_ascii_digit())
}

/// Returns an amount with the usual characters for its digits and signs: `￥１，０００` is `¥1,000`, `1 250,- kr` is
/// `1 250,0 kr`, and `$.50` is `$0.50`.
pub(crate) fn normalize(text: &str) -> Cow<'_, str> {
    let text = with_usual_signs(text);
    let before = text.find(|c: char| c.is_ascii_digit()).and_then(|at| text[..at].strip_suffix(['.', ',']));
    // The point of `Rs.500` or `S/.500` ends an abbreviation.
    match before.filter(|before| !before.ends_with(|c: char| c.is_alphabetic() || c == '/')) {
        Some(before) => format!("{before}0{}", &text[before.len()..]).into(),
        None => text,
    }
}

fn with_usual_signs(text: &str) -> Cow<'_, str> {
    if text.is_ascii() && !text.contains('-') {
        return text.into();
    }
    let narrow = |c: char| match c {
        // The full-width forms of East Asian keyboards.
        '！'..='～' => char::from_u32(u32::from(c) - 0xfee0),
        '￡' => Some('£'),
        '￥' => Some('¥'),
        '￦' => Some('₩'),
        // Marks of direction, which surround amounts in Hebrew and Arabic sheets.
        '\u{200e}' | '\u{200f}' | '\u{61c}' => None,
        c => Some(c),
    };
    let text: String = text.chars().filter_map(narrow).collect();
    let (number, rest) = text.split_at(text.rfind(|c: char| c.is_ascii_digit()).map_or(0, |at| at + 1));
    // Dashes in the place of the decimals stand for zeros. In Sweden they follow a colon.
    let dashes = rest.strip_prefix([',', '.', ':']).filter(|dashes| !number.is_empty() && dashes.starts_with(DASHES));
    match dashes {
        Some(dashes) => format!("{number}{}0{}", rest[..1].replace(':', ","), dashes.trim_start_matches(DASHES)).into(),
        None => text.into(),
    }
}

/// Splits a number into its digits before and after the decimal mark, without marks between thousands. Returns `None`
/// if the text is no number. The single mark in `1.000` counts as the decimal mark.
pub(crate) fn split_decimals(number: &str) -> Option<(String, &str)> {
    let is_between = |c: char| c.is_whitespace() || matches!(c, ',' | '.' | '\'' | '’');
    let mut between = number.chars().filter(|c| !c.is_ascii_digit());
    let (whole, decimals) = match number.rfind(['.', ',']) {
        // The decimal mark cannot also separate thousands.
        Some(at) if !number[..at].contains(&number[at..=at]) => (&number[..at], &number[at + 1..]),
        _ => (number, ""),
    };
    let groups: Vec<&str> = whole.split(is_between).collect();
    let are_digits = |text: &str| !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_digit());
    let mut marks = whole.chars().filter(|c| !c.is_ascii_digit());
    let first_mark = marks.next();
    let are_long = |groups: &[&str], digits| groups.iter().all(|group| group.len() == digits);
    // India groups by hundreds above the first thousand: 12,50,000.
    let is_indian = matches!(&groups[..], [first, middle @ .., last]
        if first_mark == Some(',') && first.len() <= 2 && are_long(middle, 2) && last.len() == 3);
    let are_thousands = groups.len() == 1
        || groups[0].len() <= 3
            && !groups[0].starts_with('0')
            && (are_long(&groups[1..], 3) || is_indian)
            && marks.all(|c| Some(c) == first_mark);
    let is_number = between.all(is_between) && groups.iter().all(|group| are_digits(group));
    (is_number && are_thousands && (decimals.is_empty() || are_digits(decimals))).then(|| (groups.concat(), decimals))
}

/// Converts the decimals of a number into smallest parts of a unit with `width` decimals: `5` gives 50 cents. Returns
/// `None` if the number is more precise than the unit.
///
/// Further digits may be zeros, as in `25.0000`, or the error of a floating-point number, as in `12.339999999999996`.
/// The result may then be a whole unit.
pub(super) fn minor_units_in(whole: &str, decimals: &str, width: usize) -> Option<u64> {
    let decimals = decimals.trim_end_matches('0');
    let (kept, surplus) = decimals.split_at(decimals.len().min(width));
    let minor_units: u64 = format!("0{kept:0<width$}").parse().ok()?;
    let may_be_float = whole.len() + decimals.len() >= FLOAT_DIGITS_MIN;
    match surplus.get(..4) {
        Some("0000") if may_be_float => Some(minor_units),
        Some("9999") if may_be_float => Some(minor_units + 1),
        _ => surplus.is_empty().then_some(minor_units),
    }
}
