//! Masks card numbers in the log, because a number is enough to pay, and logs go to journals and collectors.
//!
//! The rule is that of the web console's lists: a number has at least eight digits or capitals, and only its last four
//! are shown. A node does not know which accounts are cards, so it masks every such number.
//!
//! In the name of an account, a *code* is masked too, which may consist of any letters, such as `card-k7qx-m2pd-9wtb`.

use std::ops::Range;

use super::TransferId;

const NUMBER_CHARACTERS_MIN: usize = 8;
const SHOWN_CHARACTERS: usize = 4;

/// Texts that look like numbers and are none: a UUID and a date. `x` is a hexadecimal digit, and `d` a decimal one.
const KEPT_FORMS: [&str; 2] = ["xxxxxxxx-xxxx-xxxx-xxxx-xxxxxxxxxxxx", "20dd-dd-dd"];

/// Prefixes of a business's own accounts, after which a word is no code. Any other prefix may be that of cards.
const OWN_PREFIXES: [&str; 5] = ["sales", "cash", "float", "till", "shop"];

/// Masks each card number in a text, such as `card-•••• 9954@north`. Keeps the ids of payments, and the names of homes.
pub(crate) fn mask_cards(text: &str) -> String {
    let mut masked = String::with_capacity(text.len());
    let mut rest = text;
    while let Some(first) = rest.chars().next() {
        if let Some(code) = code_in_name(rest, &text[..text.len() - rest.len()]) {
            masked.push_str(&rest[..code.start]);
            push_masked(&mut masked, &rest[code.clone()]);
            rest = &rest[code.end..];
            continue;
        }

        let kept = kept_length(rest, masked.chars().next_back());
        let length = kept.unwrap_or_else(|| number_length(rest).max(first.len_utf8()));
        let (piece, after) = rest.split_at(length);
        rest = after;

        if kept.is_none() && is_card_number(piece) {
            push_masked(&mut masked, piece);
        } else {
            masked.push_str(piece);
        }
    }
    masked
}

/// Masks the card numbers in a reference, which may be the name of a card without its site.
pub(crate) fn mask_reference(reference: &str) -> String {
    let mut masked = mask_cards(&format!("{reference}@"));
    masked.pop();
    masked
}

fn push_masked(masked: &mut String, number: &str) {
    masked.push_str("•••• ");
    masked.push_str(&number[number.len() - SHOWN_CHARACTERS..]);
}

/// Returns the place of the code if a text begins with the name of an account that has one. `before` precedes the text.
fn code_in_name(text: &str, before: &str) -> Option<Range<usize>> {
    let is_name_byte = |byte: u8| is_word_byte(byte) || matches!(byte, b'.' | b':');
    if before.bytes().next_back().is_some_and(|byte| is_name_byte(byte) || byte == b'@') {
        return None;
    }
    let (name, after) = text.split_at(text.bytes().take_while(|byte| is_name_byte(*byte)).count());
    if !after.starts_with('@') && !after.starts_with("%40") && !before.ends_with("/accounts/") {
        return None;
    }

    // A site balance, such as `card-1..A@B`, has the home after the name.
    let name = name.split_once("..").map_or(name, |(name, _)| name);
    let (prefix, code) = name.split_once(is_separator).filter(|(prefix, _)| is_word(prefix)).unwrap_or(("", name));
    is_code(prefix, code).then(|| name.len() - code.len()..name.len())
}

/// Returns true if the rest of a name after its prefix, which may be empty, looks generated.
fn is_code(prefix: &str, code: &str) -> bool {
    let groups: Vec<_> = code.split(is_separator).collect();
    let is_short = groups.iter().map(|group| group.len()).sum::<usize>() < NUMBER_CHARACTERS_MIN;
    if is_short || KEPT_FORMS.iter().any(|form| code.len() == form.len() && has_form(code, form)) {
        return false;
    }

    // Random letters can read like a word, so after the prefix of a card, the shape of a code is enough.
    let may_be_card = !prefix.is_empty() && !OWN_PREFIXES.contains(&prefix);
    let has_shape = groups.iter().all(|group| group.len() == groups[0].len())
        || groups.iter().any(|group| group.len() >= NUMBER_CHARACTERS_MIN);
    let is_readable = |group: &&str| is_word(group.trim_end_matches(|c: char| c.is_ascii_digit()));
    may_be_card && has_shape || !groups.iter().all(is_readable)
}

/// Returns true if a text has only letters, and no four consonants in a row.
fn is_word(text: &str) -> bool {
    let is_vowel = |c: char| "aeiouy".contains(c.to_ascii_lowercase());
    text.bytes().all(|byte| byte.is_ascii_alphabetic()) && text.split(is_vowel).all(|consonants| consonants.len() < 4)
}

fn is_separator(c: char) -> bool {
    matches!(c, '-' | '_' | '.' | ':')
}

/// Returns the length of the home, id, UUID or date with which a text begins. `before` is the preceding character.
fn kept_length(text: &str, before: Option<char>) -> Option<usize> {
    if before == Some('@') {
        return Some(text.bytes().take_while(|byte| is_word_byte(*byte)).count()).filter(|length| *length > 0);
    }
    if before.is_some_and(|before| before.is_ascii_alphanumeric()) {
        return None;
    }

    let ends_word = |length: usize| text.as_bytes().get(length).is_none_or(|byte| !is_word_byte(*byte));
    if let Some(form) = KEPT_FORMS.iter().find(|form| has_form(text, form) && ends_word(form.len())) {
        return Some(form.len());
    }

    // A card's number may be a valid id, but then it has a prefix or a home, or consists of digits.
    let id = text.get(..ulid::ULID_LEN).filter(|id| ends_word(id.len()))?;
    let is_name =
        before == Some('-') || text[id.len()..].starts_with('@') || id.bytes().all(|byte| byte.is_ascii_digit());
    (!is_name && id.parse::<TransferId>().is_ok()).then_some(id.len())
}

fn is_word_byte(byte: u8) -> bool {
    byte.is_ascii_alphanumeric() || matches!(byte, b'-' | b'_')
}

fn has_form(text: &str, form: &str) -> bool {
    let fits = |(byte, wanted): (u8, u8)| match wanted {
        b'x' => byte.is_ascii_hexdigit(),
        b'd' => byte.is_ascii_digit(),
        _ => byte == wanted,
    };
    text.len() >= form.len() && text.bytes().zip(form.bytes()).all(fits)
}

/// Returns the length of the number with which a text begins: groups of digits and capitals, or a code that starts with
/// a digit and has small letters.
fn number_length(text: &str) -> usize {
    let bytes = text.as_bytes();
    let is_digit = |index: usize| bytes.get(index).is_some_and(u8::is_ascii_digit);
    let is_in_group = |index: usize| is_digit(index) || bytes.get(index).is_some_and(u8::is_ascii_uppercase);
    let is_in_number = |index: &usize| match bytes[*index] {
        b'-' => *index > 0 && is_in_group(index + 1),
        b' ' | b'_' => *index > 0 && is_digit(index - 1) && is_digit(index + 1),
        _ => is_in_group(*index),
    };

    let groups = (0..bytes.len()).take_while(is_in_number).count();
    let code = if is_digit(0) { bytes.iter().take_while(|byte| byte.is_ascii_alphanumeric()).count() } else { 0 };
    groups.max(code)
}

fn is_card_number(piece: &str) -> bool {
    piece.contains(|c: char| c.is_ascii_digit())
        && piece.bytes().filter(u8::is_ascii_alphanumeric).count() >= NUMBER_CHARACTERS_MIN
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_last_four_characters_of_a_number_are_shown() {
        for (text, expected) in [
            ("card-600471569954@A", "card-•••• 9954@A"),
            ("GET /v1/accounts/60047156/statement", "GET /v1/accounts/•••• 7156/statement"),
            ("gift-K7QX-M2PD-9WTB@STORE0001", "gift-•••• 9WTB@STORE0001"),
            ("card-a1b2c3d4e5@A", "card-•••• d4e5@A"),
            ("für 6004 7156 9954, 6004_7156_9955", "für •••• 9954, •••• 9955"),
            ("card-01MABX767PJKW72XCV7ABSHCQA", "card-•••• HCQA"),
            ("01MABX767PJKW72XCV7ABSHCQA@A", "•••• HCQA@A"),
            ("60047156995460047156995401", "•••• 5401"),
        ] {
            assert_eq!(mask_cards(text), expected);
        }
    }

    #[test]
    fn a_code_of_any_letters_is_masked_in_the_name_of_an_account() {
        for code in
            ["wiatsxpy", "kobanelu", "yith-zszo-jugq", "k7qx-m2pd-9wtb", "k7q_m2pd_9wtb", "KQXM-PDWT-BZRA", "aB3dE9gH"]
        {
            let shown = format!("•••• {}", &code[code.len() - 4..]);
            for place in [
                "card-#@A",
                "Unknown account: gift:#@north.",
                "card-#..A@B to sales@B",
                "GET /v1/accounts/card-#/statement",
                "GET /v1/payments?payer=card-#%40A",
            ] {
                assert_eq!(mask_cards(&place.replace('#', code)), place.replace('#', &shown));
            }
        }
        assert_eq!(mask_reference("load-k7qx-m2pd-9wtb"), "load-•••• 9wtb");
        assert_eq!(mask_reference("invoice-17"), "invoice-17");
        assert_eq!(mask_cards("wiatsxpy@A, k7qx-m2pd-9wtb@A"), "•••• sxpy@A, •••• 9wtb@A");
    }

    #[test]
    fn ids_dates_and_ordinary_names_stay() {
        for text in [
            "POST /v1/holds/01MABX767PJKW72XCV7ABSHCQA/release",
            "user-550e8400-e29b-41d4-a716-446655440000@A",
            "breakage@A marketing@A sales-downtown@A gift-cards@A north-south@headquarters",
            "GET /v1/accounts/breakage/statement has insufficient-permissions",
            "card-7@north expired on 2026-12-01.",
            "customer1234@A till-2-north-street@A TREASURY@A 1234567@",
        ] {
            assert_eq!(mask_cards(text), text);
        }
    }
}
