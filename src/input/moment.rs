//! Parses dates and times as users write them.

use jiff::Timestamp;
use jiff::civil::{Date, DateTime};
use jiff::fmt::temporal::{DateTimeParser, Pieces};
use jiff::tz::{TimeZone, TimeZoneDatabase};

/// A day or a time.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Moment {
    /// The text that the user wrote.
    pub(crate) text: String,
    pub(crate) when: When,
    /// The zone in brackets after the day or the time. It takes precedence over `--zone`.
    pub(crate) zone: Option<TimeZone>,
    /// The length of the time. Times without a fraction stand for their whole second, because they are printed that
    /// way.
    pub(crate) length_ms: i64,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum When {
    Day(Date),
    /// A time as the clocks of a zone show it.
    Time(DateTime),
    /// A time with an offset.
    Exactly(Timestamp),
}

/// Years that an id can contain.
const YEARS: std::ops::RangeInclusive<i16> = 1970..=9999;

/// Parses a day or a time, for arguments.
pub(crate) fn moment(text: &str) -> Result<Moment, String> {
    let year = |when: &When| match when {
        When::Day(day) => day.year(),
        When::Time(time) => time.year(),
        When::Exactly(time) => time.to_zoned_datetime(TimeZone::UTC).year(),
    };
    // Rejects other forms of ISO 8601, which few programs read.
    let is_usual = text.as_bytes().get(4) == Some(&b'-') && text.as_bytes().get(7) == Some(&b'-');
    let length_ms = if text.contains('.') { 1 } else { 1_000 };
    match parse(text).ok().filter(|(when, _)| is_usual && YEARS.contains(&year(when))) {
        Some((when, zone)) => Ok(Moment { text: text.to_owned(), when, zone, length_ms }),
        None => Err(
            "expected a date, such as 2026-11-30, or a time, such as 2026-11-30T17:00:00 or 2026-11-30T17:00:00+01:00"
                .to_owned(),
        ),
    }
}

/// Parses a day or a time, and the zone in brackets after it: `2026-11-30T17:00:00[Europe/Berlin]`.
fn parse(text: &str) -> Result<(When, Option<TimeZone>), jiff::Error> {
    let pieces = Pieces::parse(text)?;
    let zone = pieces.to_time_zone_with(&zone_database())?;
    let when = match (pieces.time(), pieces.offset()) {
        (None, _) => When::Day(pieces.date()),
        (Some(time), None) => When::Time(pieces.date().to_datetime(time)),
        // This fails if the zone has another offset at that time.
        _ if zone.is_some() => {
            When::Exactly(DateTimeParser::new().parse_zoned_datetime_with(&zone_database(), text)?.timestamp())
        }
        _ => When::Exactly(text.parse()?),
    };
    Ok((when, zone))
}

/// Returns the time zone tables of this program. Those of the machine may be outdated or missing.
pub(crate) fn zone_database() -> TimeZoneDatabase {
    TimeZoneDatabase::bundled()
}
