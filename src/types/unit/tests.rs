use std::assert_matches;

use super::*;

fn unit(text: &str) -> Unit {
    text.parse().unwrap()
}

#[test]
fn a_unit_is_a_name_with_its_decimals() {
    for text in ["EUR:2", "kWh:0", "Credits:1", "ETH:9"] {
        assert_eq!(unit(text).to_string(), text);
    }
    assert_eq!(["EUR", "JPY", "KWD"].map(|code| unit(code).to_string()), ["EUR:2", "JPY:0", "KWD:3"]);
    for wrong in ["", "kWh", "EUR:10", "EUR:-1", ":2", "E R:2", "EU1:2", "€:2", "Ninechars:2", "EUR:2:2"] {
        let message = wrong.parse::<Unit>().unwrap_err().to_string();
        assert!(message.contains("EUR:2 or kWh:0"), "{message}");
    }
    assert!(Unit::NONE.is_none() && Unit::default() == Unit::NONE);
}

#[test]
fn formatted_amounts_parse_back() {
    for name in ["EUR:2", "Credits:1", "kWh:0"] {
        let unit = unit(name);
        for units in [0, 1, 9, 10, 99, 100, 1_250, 123_456_789, u64::MAX] {
            let amount = Amount::new(units);
            assert_eq!(unit.read(&unit.show(amount).to_string()), Ok(amount), "{}", unit.show(amount));
            if unit.decimals() > 0 {
                assert_eq!(unit.read(&unit.digits(amount).to_string()), Ok(amount));
            }
        }
    }
    assert_eq!(unit("EUR:2").show(Amount::new(1_205)).to_string(), "12.05 EUR");
    assert_eq!(Unit::NONE.show(Amount::new(1_205)).to_string(), "1205");
    assert_eq!(format!("{:>8}|", unit("EUR:2").digits(Amount::new(5))), "    0.05|");
}

#[test]
fn sums_are_read_as_people_and_spreadsheets_write_them() {
    let euro = unit("EUR:2");
    for (text, cents) in [
        ("50.00", 5_000),
        ("50,00", 5_000),
        ("12.5", 1_250),
        ("50EUR", 5_000),
        ("50 eur", 5_000),
        ("EUR 50", 5_000),
        ("€12.50", 1_250),
        ("12,50 €", 1_250),
        ("1,250.00", 125_000),
        ("1.250,00", 125_000),
        ("1 250,00", 125_000),
        ("1\u{a0}250,00", 125_000),
        ("1'250.00", 125_000),
        ("1,000 EUR", 100_000),
        ("0", 0),
        ("0.00", 0),
    ] {
        assert_eq!(euro.read(text), Ok(Amount::new(cents)), "{text:?}");
    }
    for (text, units) in [("1 000", 1_000), ("1.000.000", 1_000_000), ("250 kWh", 250), ("3480.00", 3_480)] {
        assert_eq!(unit("kWh:0").read(text), Ok(Amount::new(units)));
    }
    for (text, yen) in [("¥1,000", 1_000), ("1,000 JPY", 1_000), ("1.000円", 1_000), ("1,000,000", 1_000_000)] {
        assert_eq!(unit("JPY").read(text), Ok(Amount::new(yen)), "{text:?}");
    }
    for (name, text) in [("AUD", "$12.50"), ("PLN", "12,50 zł"), ("SEK", "12,50 kr"), ("DKK", "kr 12,50")] {
        assert_eq!(unit(name).read(text), Ok(Amount::new(1_250)), "{text:?}");
    }
}

#[test]
fn ambiguous_amounts_are_rejected() {
    let euro = unit("EUR:2");
    for (text, expected) in [
        ("50", "\"50\" could mean 50.00 or 0.50"),
        ("1.000", "could mean 1000.00 or 10.00"),
        ("-5.00", "is negative"),
        ("$50", "is not an amount in EUR. Write an amount such as 12.50"),
        ("1.2.3", "is not an amount"),
        ("12.505", "has more decimals than EUR; round it, or write 12505.00"),
        ("1,00,00", "is not an amount"),
        ("0.505 EUR", "is not an amount in EUR, which has 2 decimals. Round it"),
        ("€0.001", "is not an amount"),
        ("12.", "is not an amount"),
        ("five", "is not an amount"),
        ("", "is not an amount"),
        ("1e5", "is not an amount"),
        ("184467440737095516.16", "is larger than"),
    ] {
        let message = euro.read(text).unwrap_err().to_string();
        assert!(message.contains(expected), "{expected:?} is not in {message:?}");
    }
    for (text, expected) in
        [("1.500", "could mean 1500 or 1.5. Write"), ("0.500", "is not an amount"), ("00.100", "is not an amount")]
    {
        let message = unit("kWh:0").read(text).unwrap_err().to_string();
        assert!(message.contains(expected), "{expected:?} is not in {message:?}");
    }
    assert!(Unit::NONE.read("50.00").is_err() && Unit::NONE.read("50") == Ok(Amount::new(50)));
}

#[test]
fn sums_are_read_as_each_country_writes_them() {
    for (name, text, parts) in [
        ("JPY", "￥1,000", 1_000),
        ("JPY", "１，０００円", 1_000),
        ("JPY", "\\1,000", 1_000),
        ("JPY", "¥3,480.00", 3_480),
        ("JPY", "¥1,000.-", 1_000),
        ("KRW", "￦12,500", 12_500),
        ("KRW", "12,500원", 12_500),
        ("CNY", "￥１２．５０", 1_250),
        ("NOK", "1 250,- kr", 125_000),
        ("NOK", "kr 1\u{a0}250,–", 125_000),
        ("DKK", "1.250,50 kr.", 125_050),
        ("SEK", "125:-", 12_500),
        ("ISK", "1.250,- kr.", 1_250),
        ("CHF", "Fr. 1'250.--", 125_000),
        ("EUR", "1.250,- €", 125_000),
        ("EUR", "50,-", 5_000),
        ("USD", "US$12.50", 1_250),
        ("AUD", "A$12.50", 1_250),
        ("BRL", "R$ 12,50", 1_250),
        ("ZAR", "R 12,50", 1_250),
        ("ILS", "\u{200f}12.50\u{a0}\u{200f}₪", 1_250),
        ("INR", "₹12,50,000.00", 125_000_000),
        ("kWh:0", "3,480.00", 3_480),
    ] {
        assert_eq!(unit(name).read(text), Ok(Amount::new(parts)), "{text:?}");
        assert!(Unit::may_read(text), "{text:?}");
    }
}

#[test]
fn sums_are_read_as_databases_and_programs_write_them() {
    for (name, text, parts) in [
        ("USD", "25.0000", 2_500),
        ("USD", "1,250.5000", 125_050),
        ("EUR", "1250,500000000000000000000000", 125_050),
        ("JPY", "3480.0000", 3_480),
        ("USD", ".50", 50),
        ("USD", "US$.5", 50),
        ("EUR", ",99 €", 99),
        ("INR", "Rs.500", 50_000),
        ("USD", "$25.00 USD", 2_500),
        ("CAD", "CAD $25", 2_500),
        ("USD", "12.339999999999996", 1_234),
        ("USD", "0.30000000000000004", 30),
        ("EUR", "19,9999999999999", 2_000),
        ("USD:6", "0.009999999999999787", 10_000),
        ("PTS:0", "434.99999999999994", 435),
    ] {
        assert_eq!(unit(name).read(text), Ok(Amount::new(parts)), "{text:?}");
        assert!(Unit::may_read(text), "{text:?}");
    }
    for text in ["12.3399", "12.3400001", "33.333333333333336", "7.1250", "0.0049999999999999"] {
        assert_matches!(unit("USD").read(text), Err(SumError::TooPrecise { .. }), "{text:?}");
    }
}

#[test]
fn three_decimals_are_not_read_as_thousands() {
    use DecimalMark::{Comma, Point};
    for (name, text, mark, parts) in [
        ("USD", "$7.125", None, None),
        ("USD", "7.125 USD", Some(Comma), None),
        ("USD", "$7.500", None, None),
        ("USD", "$7.500", Some(Point), Some(750)),
        ("USD", "$7,125", None, Some(712_500)),
        ("USD", "$7,125", Some(Comma), None),
        ("GBP", "£7.125", None, None),
        ("PLN", "7,125 zł", None, None),
        ("PLN", "7.125 zł", None, Some(712_500)),
        ("EUR", "7.125 €", Some(Point), None),
        ("EUR", "7.125 €", Some(Comma), Some(712_500)),
        ("Credits:1", "7.125 Credits", None, None),
        ("JPY", "7.125", Some(Point), None),
        ("kWh:0", "7,125", Some(Point), Some(7_125)),
    ] {
        assert_eq!(unit(name).read_with(text, mark).ok(), parts.map(Amount::new), "{text:?} with {mark:?}");
    }
    assert_eq!(unit("EUR").read_setting("1.000 EUR", true), Ok(Amount::new(100_000)), "as in release 0.5.0");
}

#[test]
fn a_dash_or_a_sign_never_makes_another_sum() {
    for (name, text) in [
        ("NOK", "-1 250,- kr"),
        ("NOK", "1 250- kr"),
        ("NOK", "12,50-"),
        ("NOK", "12,50,-"),
        ("NOK", "1,250,-"),
        ("JPY", "－￥1,000"),
        ("JPY", "1.000.-"),
        ("JPY", "¥3,480.50"),
        ("AUD", "US$12.50"),
        ("EUR", "￥1,000"),
        ("EUR", "E$12.50"),
        ("EUR", "５０"),
        ("EUR", ",-"),
        ("USD", "-.50"),
        ("USD", "$25.00 CAD"),
        ("EUR", "$25.00 EUR"),
        ("ZAR", "R.50"),
    ] {
        assert!(unit(name).read(text).is_err(), "{text:?} is {:?}", unit(name).read(text));
    }
}

#[test]
fn u8_amounts_have_no_zeros_beyond_those_of_the_currency() {
    for (name, parts, shown) in [
        ("USD:6", 10_000_000, "10.00 USD"),
        ("USD:6", 9_999_985, "9.999985 USD"),
        ("USD:6", 1_500, "0.0015 USD"),
        ("KWD", 1_000, "1.000 KWD"),
        ("KWD:6", 1_500_000, "1.500 KWD"),
        ("JPY:4", 100_000, "10 JPY"),
        ("JPY:2", 1_000, "10.00 JPY"),
        ("tokens:9", u64::MAX, "18446744073.709551615 tokens"),
    ] {
        assert_eq!(unit(name).show(Amount::new(parts)).to_string(), shown);
    }
}

#[test]
fn u8_an_amount_for_a_command_reads_back_with_any_mark() {
    for unit in ["KWD", "CLF", "USD:6", "JPY:4", "ETH:9", "EUR", "kWh:0"].map(unit) {
        let parts = (0..10).flat_map(|zeros| [1, 125, 1_255, 999_999].map(|digits| digits * 10_u64.pow(zeros)));
        for amount in parts.chain([0, u64::MAX]).map(Amount::new) {
            for mark in [None, Some(DecimalMark::Comma)] {
                assert_eq!(unit.read_with(&unit.typed(amount), mark), Ok(amount), "{}", unit.show(amount));
            }
        }
    }
}

#[test]
fn u8_three_digits_after_a_single_mark_could_mean_two_sums() {
    let dinar = unit("KWD");
    for text in ["1.000", "1,000", "1.000 KWD", "１．０００"] {
        let message = dinar.read(text).unwrap_err().to_string();
        assert!(message.contains("could mean 1000.000 or 1.00. Write"), "{message}");
    }
    let with_point = ["1.250", "1,250"].map(|text| dinar.read_with(text, Some(DecimalMark::Point)).unwrap().units());
    assert_eq!(with_point, [1_250, 1_250_000]);
    for (text, fils) in [
        ("0.125", 125),
        ("1,25", 1_250),
        ("1.2550", 1_255),
        ("1250.000", 1_250_000),
        ("1,250.000", 1_250_000),
        ("1 250,000", 1_250_000),
        ("1.000.000 KWD", 1_000_000_000),
    ] {
        assert_eq!(dinar.read(text), Ok(Amount::new(fils)), "{text}");
    }
    for text in ["5", "1.000.000", "1.2551", "1.000 USD", "-1.000", "18446744073709551.616"] {
        assert!(dinar.read_with(text, Some(DecimalMark::Point)).is_err(), "{text}");
    }
}

#[test]
fn a_turnover_may_be_larger_than_any_amount() {
    assert_eq!(unit("EUR").decimal(22_000_000_000_000_000_005), "220000000000000000.05");
    assert_eq!(Unit::NONE.signed_digits(-22_000_000_000_000_000_000), "-22000000000000000000");
}
