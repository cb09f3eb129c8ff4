use super::*;

fn ms(time: &str) -> u64 {
    time.parse::<Timestamp>().unwrap().as_millisecond().try_into().unwrap()
}

fn berlin() -> ZoneName {
    ZoneName::new("europe/berlin").unwrap()
}

#[test]
fn e1_an_account_ends_with_a_whole_day_of_its_zone() {
    let end = |count, period, opened| berlin().day_end_after(Term::new(count, period), ms(opened));
    assert_eq!(end(3, Period::Year, "2026-12-28T23:30:00Z"), Some(ms("2029-12-30T00:00:00+01:00")));
    assert_eq!(end(1, Period::Year, "2028-02-29T12:00:00Z"), Some(ms("2029-03-01T00:00:00+01:00")));
    assert_eq!(end(6, Period::Month, "2027-01-15T12:00:00Z"), Some(ms("2027-07-16T00:00:00+02:00")));
    assert_eq!(end(u16::MAX, Period::Year, "2027-01-15T12:00:00Z"), None);
}

#[test]
fn the_last_valid_day_is_valid_until_its_last_minute() {
    for (expiry, day) in [
        ("2027-04-01T00:00:00+02:00", "2027-03-31"),
        ("2027-04-01T00:00:00Z", "2027-03-31"),
        ("2027-04-01T23:58:59+02:00", "2027-03-31"),
        ("2027-04-01T23:59:59+02:00", "2027-04-01"),
    ] {
        assert_eq!(berlin().last_day_before(ms(expiry)).as_deref(), Some(day), "{expiry}");
    }
}

#[test]
fn f1_a_short_month_takes_its_last_day_and_shifts_no_later_one() {
    let start = ms("2027-01-31T00:00:00+01:00");
    let next = |now| berlin().next_period_ms(Period::Month, start, now).unwrap();
    assert_eq!(next(start), ms("2027-02-28T00:00:00+01:00"));
    assert_eq!(next(next(start)), ms("2027-03-31T00:00:00+02:00"));
    assert_eq!(next(start - 1), start);
    assert_eq!(next(ms("2026-11-02T00:00:00Z")), ms("2026-11-30T00:00:00+01:00"));
    assert_eq!(next(ms("2127-04-30T12:00:00Z")), ms("2127-05-31T00:00:00+02:00"));
}

#[test]
fn f1_periods_follow_on_each_other_through_changes_of_the_clocks() {
    let start = ms("2027-01-01T02:30:00+01:00");
    for (every, count) in [(Period::Day, 1_461), (Period::Month, 48), (Period::Year, 4)] {
        let last = (0..count).fold(start, |now, _| berlin().next_period_ms(every, start, now).unwrap());
        assert_eq!(last, ms("2031-01-01T02:30:00+01:00"), "{every:?}");
    }
    assert_eq!(berlin().next_period_ms(Period::Week, start, u64::MAX), None);
}

#[test]
fn an_unknown_zone_is_readable_but_cannot_be_chosen() {
    assert_eq!(berlin().as_str(), "Europe/Berlin");
    assert_eq!(ZoneName::new("Mars/Olympus"), None);
    assert!(!ZoneName::try_from(Box::from("Mars/Olympus")).unwrap().is_known());
    assert!(ZoneName::try_from(Box::from("two\nlines")).is_err());
}
