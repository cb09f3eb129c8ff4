//! Currencies of ISO 4217, and the signs that people write for them.

use super::number::DecimalMark;

/// The currencies without a smaller part, by ISO 4217.
const WHOLE: &str = "BIF CLP DJF GNF ISK JPY KMF KRW PYG RWF UGX UYI VND VUV XAF XOF XPF";

/// The currencies with two decimals, by ISO 4217.
const HUNDREDTHS: &str = "\
    AED AFN ALL AMD ANG AOA ARS AUD AWG AZN BAM BBD BDT BGN BMD BND BOB BOV BRL BSD BTN BWP BYN BZD CAD CDF CHE CHF \
    CHW CNY COP COU CRC CUP CVE CZK DKK DOP DZD EGP ERN ETB EUR FJD FKP GBP GEL GHS GIP GMD GTQ GYD HKD HNL HTG HUF \
    IDR ILS INR IRR JMD KES KGS KHR KPW KYD KZT LAK LBP LKR LRD LSL MAD MDL MGA MKD MMK MNT MOP MRU MUR MVR MWK MXN \
    MXV MYR MZN NAD NGN NIO NOK NPR NZD PAB PEN PGK PHP PKR PLN QAR RON RSD RUB SAR SBD SCR SDG SEK SGD SHP SLE SOS \
    SRD SSP STN SVC SYP SZL THB TJS TMT TOP TRY TTD TWD TZS UAH USD USN UYU UZS VED VES WST XAD XCD XCG YER ZAR ZMW \
    ZWG";

/// The currencies with three decimals, by ISO 4217.
const THOUSANDTHS: &str = "BHD IQD JOD KWD LYD OMR TND";

/// The units of account with four decimals, by ISO 4217.
const TEN_THOUSANDTHS: &str = "CLF UYW";

/// The currencies whose users write a comma before the decimals. Those of the euro write either mark.
const WITH_COMMA: &str = "\
    ALL AMD AOA ARS AZN BAM BGN BOB BRL BYN COP CRC CZK DKK DZD GEL HUF IDR KGS KZT MAD MDL MKD MZN NOK PLN RON RSD \
    RUB SEK TRY UAH UYU UZS VES";

/// Signs and short names, each with the currencies for which people write it. A point may follow each.
const SIGNS: &[(&str, &str)] = &[
    ("€", "EUR"),
    ("euro", "EUR"),
    ("$", "USD AUD CAD NZD SGD HKD TWD MXN ARS CLP COP UYU DOP BBD BMD BSD BZD FJD JMD KYD LRD NAD SBD SRD TTD XCD"),
    ("£", "GBP EGP FKP GIP LBP SDG SHP SSP SYP"),
    ("¥", "JPY CNY"),
    // The code pages of Japan and Korea have their sign in the place of the backslash.
    ("\\", "JPY KRW"),
    ("円", "JPY"),
    ("元", "CNY"),
    ("₩", "KRW"),
    ("원", "KRW"),
    ("₹", "INR"),
    ("Rs", "INR PKR LKR NPR MUR"),
    ("₽", "RUB"),
    ("руб", "RUB BYN"),
    ("₺", "TRY"),
    ("TL", "TRY"),
    ("₴", "UAH"),
    ("грн", "UAH"),
    ("₪", "ILS"),
    ("₫", "VND"),
    ("₱", "PHP"),
    ("฿", "THB"),
    ("₦", "NGN"),
    ("₸", "KZT"),
    ("₾", "GEL"),
    ("zł", "PLN"),
    ("kr", "SEK NOK DKK ISK"),
    ("Kč", "CZK"),
    ("Ft", "HUF"),
    ("lei", "RON MDL"),
    ("лв", "BGN"),
    ("R$", "BRL"),
    ("Fr", "CHF"),
    ("SFr", "CHF"),
    ("Rp", "IDR"),
    ("RM", "MYR"),
    ("R", "ZAR"),
    ("S/", "PEN"),
];

/// Returns true if `code` is one of the `codes`, which are separated by spaces.
fn is_listed(codes: &str, code: &str) -> bool {
    code.len() == 3 && codes.split(' ').any(|listed| listed == code)
}

/// Returns the decimals of a currency by ISO 4217.
pub(super) fn decimals_of(code: &str) -> Option<u8> {
    let by_decimals = [(WHOLE, 0), (HUNDREDTHS, 2), (THOUSANDTHS, 3), (TEN_THOUSANDTHS, 4)];
    by_decimals.into_iter().find(|(codes, _)| is_listed(codes, code)).map(|(_, decimals)| decimals)
}

/// Returns the mark that people write before the decimals of a unit, unless both are common.
pub(super) fn usual_mark(code: &str) -> Option<DecimalMark> {
    match code {
        "EUR" => None,
        code if is_listed(WITH_COMMA, code) => Some(DecimalMark::Comma),
        _ => Some(DecimalMark::Point),
    }
}

/// Returns true if people write this sign for the currency with this code.
pub(super) fn has_sign(code: &str, sign: &str) -> bool {
    let sign = sign.strip_suffix('.').unwrap_or(sign);
    // A dollar may have the beginning of its code before it: US$, A$, HK$.
    let sign = if sign.strip_suffix('$').is_some_and(|country| code.starts_with(country)) { "$" } else { sign };
    SIGNS.iter().any(|(listed, codes)| listed.eq_ignore_ascii_case(sign) && is_listed(codes, code))
}

/// Returns true for signs such as € and kr, and for texts that look like a code, such as EUR.
pub(crate) fn is_currency(text: &str) -> bool {
    let text = text.trim();
    let sign = text.strip_suffix('.').unwrap_or(text);
    // A single letter is more often the beginning of a code, as in R-5.
    let is_letter = sign.len() == 1 && sign.starts_with(|c: char| c.is_ascii_alphabetic());
    let is_known_sign = || !is_letter && SIGNS.iter().any(|(listed, _)| listed.eq_ignore_ascii_case(sign));
    let is_dollar = sign.len() <= 3 && sign.ends_with('$');
    let is_code = text.len() == 3 && text.bytes().all(|byte| byte.is_ascii_uppercase());
    let is_single_symbol = !text.is_ascii() && text.chars().count() == 1;
    is_dollar || is_code || is_single_symbol || is_known_sign()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn currencies_have_the_decimals_of_the_standard() {
        assert_eq!(["JPY", "KRW", "EUR", "USD", "PLN"].map(decimals_of), [0, 0, 2, 2, 2].map(Some));
        assert_eq!(["ZWG", "XCG", "VED", "CHW", "XAD"].map(decimals_of), [Some(2); 5]);
        assert_eq!(["kWh", "eur", "", "PTS", "EUR USD"].map(decimals_of), [None; 5]);
        assert_eq!(["KWD", "TND", "CLF"].map(decimals_of), [3, 3, 4].map(Some));
    }

    #[test]
    fn a_sign_may_stand_for_several_currencies() {
        for (code, sign) in [("EUR", "€"), ("AUD", "$"), ("SEK", "kr"), ("NOK", "Kr"), ("PLN", "zł"), ("CNY", "¥")]
        {
            assert!(has_sign(code, sign) && is_currency(sign), "{code} {sign}");
        }
        assert!(!has_sign("EUR", "$") && !has_sign("kWh", "kr") && !is_currency("abc") && !is_currency("x"));
    }
}
