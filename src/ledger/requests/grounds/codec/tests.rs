//! The bytes of every refusal. Stores and other releases depend on them.

use std::assert_matches;

use serde::de::DeserializeOwned;

use super::*;
use crate::ledger::{Action, Found, RefusedRequest, Verdict};
use crate::types::codec;

// The fields of each reason, at the height 3, of a payer that can spend 7 in a bank with the other nodes B and C.
const FUNDS: &[u8] = b"\x84\xa4code\xb2insufficient_funds\xa6height\x03\xa9spendable\x07\xa9not_heard\x92\xa1B\xa1C";
const FUNDS_OF_B: &[u8] = b"\x84\xa4code\xb2insufficient_funds\xa6height\x03\xa9spendable\x05\xa9not_heard\x91\xa1B";
const ELSEWHERE: &[u8] = b"\x84\xa4code\xb2insufficient_funds\xa6height\x03\xa9spendable\x07\xa9not_heard\x91\xa1B";
const NO_FUNDS: &[u8] = b"\x84\xa4code\xb2insufficient_funds\xa6height\x03\xa9spendable\x00\xa9not_heard\x90";
const UNKNOWN: &[u8] = b"\x83\xa4code\xafunknown_account\xa6height\x03\xa7account\xa3x@A";
const EXISTS: &[u8] = b"\x83\xa4code\xaeaccount_exists\xa6height\x03\xa7account\xa3x@A";
const ZERO: &[u8] = b"\x81\xa4code\xabamount_zero";
const SAME: &[u8] = b"\x81\xa4code\xacsame_account";
const NOT_HOME: &[u8] = b"\x82\xa4code\xa8not_home\xa4home\xa1B";

/// The fields `id`, `from`, `to` and `amount` of [`payment`], with the id 1.
const PAYMENT: &[u8] = b"\xa2id\xc4\x10\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0\x01\xa4from\xa1A\xa2to\xa1B\xa6amount\x09";

fn payment() -> Action {
    Action::Transfer { from: "A".parse().unwrap(), to: "B".parse().unwrap(), amount: Amount::new(9) }
}

fn grounds(refusal: Refusal) -> Grounds {
    Grounds::new(refusal, Height(3)).with_funds(Amount::new(7), ["B", "C"].map(|node| node.parse().unwrap()))
}

/// Returns all forms of grounds, each with the bytes of its reason, and with its cause or an empty text.
fn forms() -> Vec<(Grounds, &'static [u8], &'static str)> {
    let site = "B".parse().unwrap();
    let account = "x@A".parse().unwrap();
    let spendable = Amount::new(5);
    let insufficient = Refusal::InsufficientFunds { spendable, not_heard: [site].into() };
    let cut_off = Refusal::CutOff { spendable, total: Amount::new(90), not_heard: [site].into() };

    let plain = [
        (insufficient.clone(), FUNDS_OF_B, ""),
        (cut_off.clone(), FUNDS_OF_B, "cut_off:90"),
        (Refusal::Closed { account: None }, FUNDS, "closed"),
        (Refusal::Closed { account: Some(account) }, UNKNOWN, "closed"),
        (Refusal::AccountExpired { account: None }, FUNDS, "account_expired"),
        (Refusal::AccountExpired { account: Some(account) }, UNKNOWN, "account_expired"),
        (Refusal::UnknownAccount { account }, UNKNOWN, ""),
        (Refusal::AccountExists { account }, EXISTS, ""),
        (Refusal::NameOfShare { account }, UNKNOWN, "name_of_share"),
        (Refusal::NameTaken { account }, UNKNOWN, "name_taken"),
        (Refusal::Replaced { successor: account }, UNKNOWN, "replaced"),
        (Refusal::NotOpen { account }, UNKNOWN, "not_open"),
        (Refusal::ReplacementLimit { account }, UNKNOWN, "replacement_limit"),
        (Refusal::RefundElsewhere { site }, ELSEWHERE, "refund_elsewhere"),
        (Refusal::RefundTooLarge { left: None }, FUNDS, "refund_too_large"),
        (Refusal::NotHome { home: site }, NOT_HOME, ""),
        (Refusal::Frozen, FUNDS, "frozen"),
        (Refusal::TooLate, FUNDS, "too_late"),
        (Refusal::Cancelled, FUNDS, "cancelled"),
        (Refusal::Expired, FUNDS, "expired"),
        (Refusal::UnknownPayment, FUNDS, "unknown_payment"),
        (Refusal::NotHeld, FUNDS, "not_held"),
        (Refusal::MoreThanHeld, FUNDS, "more_than_held"),
        (Refusal::NotFrozen, FUNDS, "not_frozen"),
        (Refusal::NotEmpty, FUNDS, "not_empty"),
        (Refusal::HasDebtsOrHolds, FUNDS, "has_debts_or_holds"),
        (Refusal::NoExpiryRule, FUNDS, "no_expiry_rule"),
        (Refusal::HasPacks, FUNDS, "has_packs"),
        (Refusal::NoRefill, FUNDS, "no_refill"),
        (Refusal::OtherHome, FUNDS, "other_home"),
        (Refusal::OtherUnit, FUNDS, "other_unit"),
        (Refusal::OverLimit, FUNDS, "over_limit"),
        (Refusal::SiteLimit, FUNDS, "site_limit"),
        (Refusal::Together, FUNDS, "together"),
        (Refusal::Withheld, FUNDS, "withheld"),
        (Refusal::AmountZero, ZERO, ""),
        (Refusal::SameAccount, SAME, ""),
        (Refusal::Other { code: "later".into() }, FUNDS, "later"),
    ];
    let reduced = [
        (grounds(insufficient).without_balance(), NO_FUNDS, ""),
        (grounds(cut_off).without_balance(), NO_FUNDS, "cut_off:90"),
        (grounds(Refusal::NotHeld).without_balance(), NO_FUNDS, "not_held"),
        (grounds(Refusal::UnknownAccount { account }).without_balance(), UNKNOWN, ""),
        (grounds(Refusal::NoRefill).without_payee(), SAME, "no_refill"),
        (grounds(Refusal::Withheld).without_payee(), SAME, "withheld"),
    ];
    plain.into_iter().map(|(refusal, reason, cause)| (grounds(refusal), reason, cause)).chain(reduced).collect()
}

/// Appends the field `cause` to a map with fewer than 15 fields.
fn with_cause(mut map: Vec<u8>, cause: &str) -> Vec<u8> {
    if !cause.is_empty() {
        map[0] += 1;
        map.extend(b"\xa5cause");
        map.push(0xa0 + u8::try_from(cause.len()).unwrap());
        map.extend(cause.as_bytes());
    }
    map
}

fn assert_has_bytes<T: Serialize + DeserializeOwned + PartialEq + std::fmt::Debug>(value: &T, bytes: &[u8]) {
    assert_eq!(rmp_serde::to_vec_named(value).unwrap(), bytes, "{value:?}");
    assert_eq!(&codec::decode::<T>(bytes).unwrap(), value);
}

#[test]
fn every_refusal_keeps_its_bytes_in_an_outcome_a_trace_and_a_store() {
    for (grounds, reason, cause) in forms() {
        assert_has_bytes(&grounds, &with_cause(reason.to_vec(), cause));

        let found = Found::new(1.into(), &payment(), Verdict::Refused(grounds.clone()));
        let trace = [&b"\x85"[..], PAYMENT, b"\xa7verdict\x81\xa7refused", reason].concat();
        assert_has_bytes(&found, &with_cause(trace, cause));

        let refused = RefusedRequest { id: 1.into(), action: payment(), from_hold: None, grounds };
        let record = [&b"\x85"[..], PAYMENT, b"\xa6reason", reason].concat();
        assert_has_bytes(&refused, &with_cause(record, cause));
    }
}

#[test]
#[cfg(feature = "http")]
fn every_code_has_an_example() {
    for code in Refusal::CODES {
        assert!(forms().iter().any(|(grounds, ..)| grounds.refusal().code() == *code), "{code}");
    }
}

#[test]
fn an_unknown_reason_of_a_later_release_is_read_as_a_refusal() {
    let grounds: Grounds = codec::decode(b"\x82\xa4code\xaaover_quota\xa5limit\x05").unwrap();
    assert_eq!(grounds.refusal(), &Refusal::Other { code: "over_quota".into() });
}

#[test]
fn an_unknown_cause_is_safe_to_print() {
    let grounds: Grounds = codec::decode(&with_cause(FUNDS.to_vec(), "over\u{1b}limit")).unwrap();
    assert_matches!(grounds.refusal(), Refusal::Other { code } if !code.contains('\u{1b}'), "{grounds:?}");
}
