//! Applies the number formats of `.xlsx` and `.xls` files, such as `000000`, `#,##0.00 "€"` or `dd/mm/yyyy`.
//!
//! A format has up to four *sections*: for positive numbers, negative numbers, zero and text. Numbers are shown as in
//! English. Fractions and exponents are not supported, because no name or amount is written that way.
//!
//! Libraries such as `ssfmt` return only the shown text. The checks also need to know which of its characters are
//! literal, and whether the format has a feature that may show another value.

use std::iter::Peekable;
use std::str::Chars;

use jiff::civil::DateTime;

/// Maximum length of a format in characters, as in Excel.
const LENGTH_MAX: usize = 255;

#[derive(Debug)]
pub(super) struct NumberFormat {
    sections: Vec<Section>,
    /// True for a date format that follows the settings of the computer that opens the file.
    pub is_local: bool,
}

#[derive(Debug, Default)]
struct Section {
    /// A comparison such as `>=1000`, which selects the section.
    condition: Option<String>,
    tokens: Vec<Token>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Token {
    Literal(char),
    /// A character of `0#?.,%/@`, outside of quotes.
    Symbol(char),
    /// The number as it is.
    General,
    /// A letter of `ymdhs`, and how often it is repeated.
    DateField(char, usize),
    AmPm,
    Unsupported,
}

impl NumberFormat {
    pub(super) fn parse(code: &str) -> Self {
        let mut sections = vec![Section::default()];
        let mut characters = if code.is_empty() { "General" } else { code }.chars().peekable();
        // A format that is too long shows nothing.
        let is_valid = code.chars().count() <= LENGTH_MAX;
        while is_valid && let Some(character) = characters.next() {
            match sections.last_mut() {
                Some(section) if character != ';' => section.read_token(character, &mut characters),
                _ => sections.push(Section::default()),
            }
        }
        Self { sections, is_local: false }
    }

    /// Returns the text that a cell shows, if the format has a place for texts.
    pub(super) fn show_text(&self, text: &str) -> Option<String> {
        let section = self.sections.last()?;
        let place = section.tokens.iter().position(|token| *token == Token::Symbol('@'))?;
        let (before, after) = section.tokens.split_at(place);
        Some(literals(before) + text + &literals(after))
    }

    /// Returns the text that a cell shows for a number, or `None` if the format is not supported.
    pub(super) fn show_number(&self, digits: &str) -> Option<String> {
        if let Some(digits) = digits.strip_prefix('-') {
            return Some(format!("-{}", self.show_number(digits)?));
        }
        let number: f64 = digits.parse().ok()?;
        let tokens = &self.section_for(number)?.tokens;
        let is_unsupported = |token: &Token| {
            matches!(token, Token::DateField(..) | Token::AmPm | Token::Symbol('/') | Token::Unsupported)
        };
        if tokens.iter().any(is_unsupported) {
            return None;
        }
        Some(match tokens.iter().position(|token| matches!(token, Token::General | Token::Symbol('@'))) {
            Some(place) => literals(&tokens[..place]) + digits + &literals(&tokens[place..]),
            None => fill_digits(tokens, number),
        })
    }

    /// Returns true if the format puts a literal blank or point after a padded digit, as `000 000` does. In `# ##0`,
    /// the blank only groups thousands.
    pub(super) fn is_pattern(&self) -> bool {
        self.sections.first().is_some_and(|Section { tokens, .. }| {
            !tokens.iter().any(|token| matches!(token, Token::Symbol('.' | ',' | '#')))
                && tokens.windows(2).any(|pair| matches!(pair, [Token::Symbol('0'), Token::Literal(' ' | '.')]))
        })
    }

    fn section_for(&self, number: f64) -> Option<&Section> {
        if self.sections.iter().any(|section| section.condition.is_some()) {
            return self.sections.iter().find(|section| section.accepts(number));
        }
        match self.sections.get(2) {
            Some(for_zero) if number == 0.0 => Some(for_zero),
            _ => self.sections.first(),
        }
    }

    /// Returns the text that a cell shows for a date, or `None` if this is not a format for dates.
    pub(super) fn show_date(&self, time: DateTime) -> Option<String> {
        let tokens = &self.sections.first()?.tokens;
        let letter = |token: &Token| if let Token::DateField(letter, _) = token { Some(*letter) } else { None };
        tokens.iter().find_map(letter)?;
        let field = |(index, token): (usize, &Token)| {
            // An m means minutes after hours and before seconds.
            let is_minute = tokens[..index].iter().rev().find_map(letter) == Some('h')
                || tokens[index + 1..].iter().find_map(letter) == Some('s');
            let pattern = match *token {
                Token::Literal(character) | Token::Symbol(character) => return character.to_string(),
                Token::DateField('y', ..=2) => "%y",
                Token::DateField('y', _) => "%Y",
                Token::DateField('m', ..=2) if is_minute => "%M",
                Token::DateField('m', count) => ["%-m", "%m", "%b", "%B"][count.min(4) - 1],
                Token::DateField('d', count) => ["%-d", "%d", "%a", "%A"][count.min(4) - 1],
                Token::DateField('h', _) if tokens.contains(&Token::AmPm) => "%-I",
                Token::DateField('h', count) => ["%-H", "%H"][count.min(2) - 1],
                Token::DateField(..) => "%S",
                Token::AmPm => "%p",
                Token::General | Token::Unsupported => "",
            };
            time.strftime(pattern).to_string()
        };
        Some(tokens.iter().enumerate().map(field).collect())
    }
}

impl Section {
    fn read_token(&mut self, first: char, rest: &mut Peekable<Chars<'_>>) {
        let mut skip_word = |word: &str| {
            let is_next = rest.clone().take(word.len()).map(|c| c.to_ascii_lowercase()).eq(word.chars());
            is_next && rest.nth(word.len() - 1).is_some()
        };
        let token = match first.to_ascii_lowercase() {
            'g' if skip_word("eneral") => Token::General,
            'a' if skip_word("m/pm") || skip_word("/p") => Token::AmPm,
            'e' if skip_word("+") || skip_word("-") => Token::Unsupported,
            // The year of an era.
            'e' => Token::DateField('y', 4),
            letter @ ('y' | 'm' | 'd' | 'h' | 's') => {
                let repeats = std::iter::from_fn(|| rest.next_if(|next| next.eq_ignore_ascii_case(&letter)));
                Token::DateField(letter, 1 + repeats.count())
            }
            '0' | '#' | '?' | '.' | ',' | '%' | '/' | '@' => Token::Symbol(first),
            '"' => return self.tokens.extend(rest.take_while(|c| *c != '"').map(Token::Literal)),
            '\\' => return self.tokens.extend(rest.next().map(Token::Literal)),
            '[' => return self.read_brackets(&rest.take_while(|c| *c != ']').collect::<String>()),
            // These only align the cell, with the width or with copies of the next character.
            '_' | '*' => {
                rest.next();
                return;
            }
            _ => Token::Literal(first),
        };
        self.tokens.push(token);
    }

    /// Reads a currency with its locale, such as `$£-809`, or a condition. Colours do not matter.
    fn read_brackets(&mut self, content: &str) {
        if let Some(currency) = content.strip_prefix('$') {
            self.tokens.extend(currency.chars().take_while(|c| *c != '-').map(Token::Literal));
        } else if content.starts_with(['<', '=', '>']) {
            self.condition = Some(content.to_owned());
        }
    }

    fn accepts(&self, number: f64) -> bool {
        let Some(condition) = &self.condition else { return true };
        let Ok(limit) = condition.trim_start_matches(['<', '=', '>']).trim().parse::<f64>() else { return false };
        condition.contains(if number < limit {
            '<'
        } else if number > limit {
            '>'
        } else {
            '='
        })
    }
}

fn is_digit(token: &Token) -> bool {
    matches!(token, Token::Symbol('0' | '#' | '?'))
}

fn literal(token: &Token) -> Option<char> {
    match *token {
        Token::Literal(character) | Token::Symbol(character @ ('%' | '.')) => Some(character),
        _ => None,
    }
}

fn literals(tokens: &[Token]) -> String {
    tokens.iter().filter_map(literal).collect()
}

/// Puts a number that is not negative into the places for its digits.
fn fill_digits(tokens: &[Token], number: f64) -> String {
    let count = |tokens: &[Token], symbol| tokens.iter().filter(|token| **token == Token::Symbol(symbol)).count();
    let Some(last_digit) = tokens.iter().rposition(is_digit) else { return literals(tokens) };
    let point = tokens.iter().position(|token| *token == Token::Symbol('.')).unwrap_or(tokens.len());
    let (whole_tokens, decimal_tokens) = tokens.split_at(point);
    // Each comma directly after the digits divides by a thousand.
    let thousands = tokens[last_digit + 1..].iter().take_while(|token| **token == Token::Symbol(',')).count();
    let number = number * 100_f64.powi(count(tokens, '%') as i32) / 1_000_f64.powi(thousands as i32);
    let places = decimal_tokens.iter().filter(|token| is_digit(token)).count();
    // Spreadsheets round halves up, and Rust rounds them to even digits.
    let digits = format!("{:.places$}", if number.fract() == 0.0 { number } else { number.next_up() });
    let (whole, decimals) = digits.split_once('.').unwrap_or((&digits, ""));
    let is_grouped = count(&tokens[..last_digit.min(point)], ',') > 0;
    let mut shown = fill_whole(whole_tokens, whole.trim_start_matches('0'), is_grouped);
    let mut decimals = decimals.trim_end_matches('0').chars();
    for token in decimal_tokens {
        shown.extend(if is_digit(token) { decimals.next().or(padding(token)) } else { literal(token) });
    }
    shown
}

fn padding(token: &Token) -> Option<char> {
    (*token == Token::Symbol('0')).then_some('0')
}

/// Fills the places before the point from the right. The first place takes all digits that are left.
fn fill_whole(tokens: &[Token], digits: &str, is_grouped: bool) -> String {
    let Some(first_place) = tokens.iter().position(is_digit) else { return literals(tokens) + digits };
    let mut digits = digits.chars().rev();
    let mut reversed = Vec::new();
    let mut written = 0_usize;
    for (index, token) in tokens.iter().enumerate().rev() {
        if !is_digit(token) {
            reversed.extend(literal(token));
            continue;
        }
        let own = digits.next().or(padding(token));
        for digit in own.into_iter().chain(digits.by_ref().take(if index == first_place { usize::MAX } else { 0 })) {
            reversed.extend((is_grouped && written > 0 && written.is_multiple_of(3)).then_some(','));
            reversed.push(digit);
            written += 1;
        }
    }
    reversed.into_iter().rev().collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn numbers_are_shown_as_in_a_spreadsheet() {
        let accounting = r#"_-* #,##0.00\ "€"_-;\-* #,##0.00\ "€"_-;_-* "-"??\ "€"_-;_-@_-"#;
        let indian = r"[>=100000]##\,##\,##0;##,##0";
        for (code, number, shown) in [
            ("000000", "571", "000571"),
            ("00", "571", "571"),
            (r"0000\-0000", "571", "0000-0571"),
            (r#""gift-"0000"#, "571", "gift-0571"),
            (r#""No. "General"#, "571", "No. 571"),
            ("@", "12.5", "12.5"),
            ("[$£-809]#,##0.00", "1234567.5", "£1,234,567.50"),
            ("[Red]0.0#", "0.5", "0.5"),
            ("0", "12.5", "13"),
            ("0%", "0.15", "15%"),
            (r#"#,##0,"k""#, "25000", "25k"),
            (accounting, "25", "25.00 €"),
            (accounting, "0", "- €"),
            (indian, "1250000", "12,50,000"),
            (indian, "1250", "1,250"),
            (";;;", "5", ""),
        ] {
            assert_eq!(NumberFormat::parse(code).show_number(number).as_deref(), Some(shown), "{code}");
        }
        assert_eq!(["0.00E+00", "# ?/?"].map(|code| NumberFormat::parse(code).show_number("1.5")), [None, None]);
    }

    #[test]
    fn dates_and_texts_are_shown_as_in_a_spreadsheet() {
        let time = jiff::civil::date(2027, 3, 4).at(17, 5, 0, 0);
        for (code, shown) in [
            (r"dd\.mm\.yyyy", "04.03.2027"),
            ("m/d/yy h:mm AM/PM", "3/4/27 5:05 PM"),
            (r"[$-409]mmmm\ yyyy;@", "March 2027"),
        ] {
            assert_eq!(NumberFormat::parse(code).show_date(time).as_deref(), Some(shown));
        }
        assert_eq!(NumberFormat::parse(r#""gift-"@"#).show_text("anna").as_deref(), Some("gift-anna"));
        assert_eq!(NumberFormat::parse("0.00").show_text("anna"), None);
    }
}
