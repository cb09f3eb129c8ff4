//! Currencies of ISO 4217, and the signs that people write for them.

use std::collections::BTreeMap;
use std::sync::LazyLock;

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

/// The further signs of each currency, after its code. Many are also ordinary words or letters, so unlike [`SIGNS`],
/// they count only where an amount is expected.
const LOCAL_SIGNS: &str = "\
    AED د.إ Dh Dhs \u{20c3}, AFN ؋ Af Afs, ALL L Lek Lekë, AMD ֏ դր, ANG ƒ NAf NAƒ, AOA Kz, AWG ƒ Afl, AZN ₼ ман, \
    BAM KM КМ, BBD Bds$, BDT ৳ Tk, BHD د.ب BD, BIF FBu, BND $, BOB Bs, BTN Nu, BWP P, BYN Br р, CAD Can$ $CA, CDF FC, \
    CNY CN¥ RMB, COP Col$, CRC ₡, CUP $ $MN, CVE $ Esc, DJF Fdj, DKK Dkr, DOP RD$, DZD د.ج DA, EGP ج.م E£ LE L.E, \
    ERN Nfk, ETB ብር Br Birr, GHS ₵ GH₵ GH¢, GMD D, GNF FG, GTQ Q, GYD $, HNL L, HTG G, ILS NIS ש״ח, INR रु, IQD د.ع, \
    IRR ﷼ ریال ريال, JOD د.أ د.ا JD, JPY JP¥, KES Ksh Kshs, KGS сом \u{20c0}, KHR ៛, KMF CF, KPW ₩, KWD د.ك KD, \
    KYD CI$, KZT тг, LAK ₭, LBP ل.ل L£ LL, LKR රු ₨, LSL L M, LYD د.ل LD, MAD د.م DH Dhs, MDL L, MGA Ar, MKD ден den, \
    MMK K Ks, MNT ₮, MOP MOP$, MRU أ.م UM, MUR ₨, MVR ރ Rf, MWK K MK, MXN Mex$, MZN MT MTn, NIO C$, NOK Nkr, \
    NPR रु रू नेरू ₨, OMR ر.ع RO, PAB B/, PGK K, PKR ₨, PYG ₲ Gs, QAR ر.ق QR, RSD дин din, RUB р, RWF RF FRw, \
    SAR ر.س ﷼ SR \u{20c1}, SBD SI$, SCR SR Rs ₨, SDG ج.س, SEK Skr, SLE Le, SOS S Sh.So, STN Db, SVC ₡, SYP ل.س LS, \
    SZL E L, THB บาท, TJS сом смн SM, TMT m, TND د.ت DT, TOP T$, TWD NT$ 元, TZS TSh, UGX USh, USD $US, UYU $U, \
    UZS soʻm so'm сўм сум, VED Bs Bs.D, VES Bs Bs.S, VND đ, VUV VT, WST WS$ T, XAF F CFA FCFA, XCD EC$, XCG Cg, \
    XOF F CFA FCFA, XPF F ₣ CFP FCFP CFPF, YER ر.ي ﷼, ZMW K ZK, ZWG ZiG";

/// The currencies of each local sign, by the sign in lower case.
static BY_LOCAL_SIGN: LazyLock<BTreeMap<String, Vec<&str>>> = LazyLock::new(|| {
    let mut by_sign = BTreeMap::<_, Vec<_>>::new();
    for (code, signs) in LOCAL_SIGNS.split(", ").filter_map(|entry| entry.split_once(' ')) {
        for sign in signs.split(' ') {
            by_sign.entry(sign.to_lowercase()).or_default().push(code);
        }
    }
    by_sign
});

/// Returns true if `code` is one of the `codes`, which are separated by spaces.
fn is_listed(codes: &str, code: &str) -> bool {
    code.len() == 3 && codes.split(' ').any(|listed| listed == code)
}

/// Returns the decimals of a currency by ISO 4217.
pub(crate) fn decimals_of(code: &str) -> Option<u8> {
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
    let is_own = |sign: &str| {
        SIGNS.iter().any(|(listed, codes)| listed.eq_ignore_ascii_case(sign) && is_listed(codes, code))
            || BY_LOCAL_SIGN.get(&sign.to_lowercase()).is_some_and(|codes| codes.contains(&code))
    };

    // A dollar may have the beginning of its code before it: US$, A$, HK$.
    is_own(sign) || sign.strip_suffix('$').is_some_and(|country| code.starts_with(country)) && is_own("$")
}

/// Returns true if people write this sign for some currency.
pub(crate) fn is_any_sign(sign: &str) -> bool {
    let sign = sign.strip_suffix('.').unwrap_or(sign);
    SIGNS.iter().any(|(listed, _)| listed.eq_ignore_ascii_case(sign))
        || BY_LOCAL_SIGN.contains_key(&sign.to_lowercase())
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
    fn only_units_of_account_have_no_sign() {
        let signs = || SIGNS.iter().map(|(sign, _)| *sign).chain(BY_LOCAL_SIGN.keys().map(String::as_str));
        let codes = [WHOLE, HUNDREDTHS, THOUSANDTHS].into_iter().flat_map(|codes| codes.split(' '));
        let without: Vec<_> = codes.filter(|code| !signs().any(|sign| has_sign(code, sign))).collect();
        assert_eq!(without, ["UYI", "BOV", "CHE", "CHW", "COU", "MXV", "USN", "XAD"]);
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
