use jiff::Timestamp;

use super::*;

/// Reads a time with its offset, or the beginning of a day in UTC.
fn ms(time: &str) -> u64 {
    let time = if time.contains('T') { time.to_owned() } else { format!("{time}T00:00Z") };
    time.parse::<Timestamp>().unwrap().as_millisecond().try_into().unwrap()
}

fn request(every: Period, zone: &str, next: Option<&str>) -> Refill {
    let refill = Refill::new("pool@A".parse().unwrap(), Amount::new(100), every);
    Refill { zone: ZoneName::new(zone).unwrap(), wanted_next_ms: next.map(ms), ..refill }
}

/// Returns a plan of the first of each month that is paid until this day.
fn monthly(paid_until: &str) -> Refill {
    Refill { start_ms: Some(ms("2027-01-01")), next_ms: ms(paid_until), ..request(Period::Month, "UTC", None) }
}

#[test]
fn f2_another_zone_keeps_the_days_and_pays_no_period_twice() {
    let just_paid_ms = ms("2027-02-01T01:00Z");
    for (zone, offset) in [("America/New_York", "-05:00"), ("Asia/Tokyo", "+09:00")] {
        let moved = request(Period::Month, zone, None).following(Some(&monthly("2027-03-01")), just_paid_ms);
        assert_eq!(moved.start_ms, Some(ms(&format!("2027-01-01T00:00{offset}"))));
        assert_eq!(moved.next_ms, ms(&format!("2027-03-01T00:00{offset}")));
    }
}

#[test]
fn f1_a_start_on_a_day_without_midnight_counts_as_midnight() {
    let first = request(Period::Day, "America/Santiago", None).following(None, ms("2027-09-05T12:00-03:00"));
    assert_eq!(first.start_ms, Some(ms("2027-09-05T01:00-03:00")));
    assert_eq!(first.next_period_ms(first.next_ms), ms("2027-09-06T00:00-03:00"));
}

#[test]
fn f2_a_named_next_time_begins_the_periods_and_a_later_repetition_pays_nothing() {
    let yearly = request(Period::Year, "UTC", Some("2027-02-01"));
    for old in [None, Some(monthly("2027-02-01"))] {
        let changed = yearly.following(old.as_ref(), ms("2027-01-10"));
        assert_eq!((changed.next_ms, changed.wanted_next_ms), (ms("2027-02-01"), None));
        let paid = Refill { next_ms: changed.next_period_ms(changed.next_ms), ..changed };
        assert_eq!(paid.next_ms, ms("2028-02-01"));
        assert_eq!(yearly.following(Some(&paid), ms("2027-02-05")), paid);
    }
}

#[test]
fn f2_a_next_time_that_has_passed_makes_no_refill_earlier() {
    let passed = request(Period::Month, "UTC", Some("2026-12-12"));
    assert_eq!(passed.following(Some(&monthly("2027-02-01")), ms("2027-01-10")).next_ms, ms("2027-02-12"));
    assert_eq!(passed.following(None, ms("2027-01-10")).next_ms, ms("2027-01-10"));
}

#[test]
fn f2_a_next_time_in_a_short_month_keeps_the_last_day_of_the_others() {
    let old = Refill { start_ms: Some(ms("2027-01-31")), ..monthly("2028-01-31") };
    let repaired = request(Period::Month, "UTC", Some("2027-02-28")).following(Some(&old), ms("2027-02-10"));
    assert_eq!([repaired.next_ms, repaired.next_period_ms(repaired.next_ms)], ["2027-02-28", "2027-03-31"].map(ms));
}

#[test]
fn r19_a_repeated_refill_pays_no_period_that_the_new_store_has_paid() {
    let (first_ms, now_ms) = (ms("2027-01-10"), ms("2027-02-05"));
    for lost in [request(Period::Year, "UTC", Some("2027-02-01")), request(Period::Month, "UTC", Some("2027-01-12"))] {
        let next_ms = lost.repeating(Some(&monthly("2027-03-01")), first_ms, now_ms).next_ms;
        assert!((now_ms..=ms("2027-03-01")).contains(&next_ms), "{lost:?}");
        assert_eq!(Some(lost.repeating(None, first_ms, now_ms).next_ms), lost.wanted_next_ms);
    }
}

#[test]
fn e1_a_rule_inherits_the_grace_period_of_packs_only_within_its_unit() {
    let points = crate::types::FurtherUnit::new("pts".parse().unwrap(), "PTS:0".parse().unwrap());
    let units = UnitTable::default().with([points]).unwrap();
    let rule = |prefix, rest_to: &str| ExpiryRule::new(prefix, rest_to.parse().unwrap());
    let stored = [ExpiryRule { packs: true, grace_ms: 7, ..rule("p", "breakage@A") }];

    let grace_ms = |new: ExpiryRule| new.completed(&stored, &units).ok().map(|rule| rule.grace_ms);
    assert_eq!(grace_ms(rule("promo-", "breakage@A")), Some(7));
    assert_eq!(grace_ms(rule("pts-", "pts-breakage@A")), Some(GRACE_MS));
}
