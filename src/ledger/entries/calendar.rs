//! Days, weeks, months and years in a time zone. Only decisions use them: entries record the resulting times, so
//! replaying a chain needs no tables of zones.

use std::fmt;

use jiff::civil::DateTime;
use jiff::tz::{TimeZone, TimeZoneDatabase};
use jiff::{Span, Timestamp, ZonedDateTime};
use serde::{Deserialize, Serialize};

pub(crate) const DAY_MS: u64 = 24 * 3_600 * 1_000;

/// The beginning of the year 9999. Later times cannot be written in every time zone.
pub(crate) const TIME_MAX_MS: u64 = 253_370_764_800_000;

/// The longest name of a time zone, in bytes.
const ZONE_BYTES_MAX: usize = 40;

/// A unit of the calendar.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum Period {
    /// A day, which may have 23 or 25 hours.
    Day,
    /// Seven days.
    Week,
    /// A month. One that lacks the day of the first period takes its last day.
    Month,
    /// Twelve months.
    Year,
}

impl Period {
    /// Returns the name of the period.
    pub fn name(self) -> &'static str {
        match self {
            Self::Day => "day",
            Self::Week => "week",
            Self::Month => "month",
            Self::Year => "year",
        }
    }

    fn times(self, count: i64) -> Option<Span> {
        let span = match self {
            Self::Day => Span::new().try_days(count),
            Self::Week => Span::new().try_weeks(count),
            Self::Month => Span::new().try_months(count),
            Self::Year => Span::new().try_years(count),
        };
        span.ok()
    }

    /// Returns the length of the longest such period, with an hour for a change of the clocks.
    pub(crate) fn longest_ms(self) -> u64 {
        let days = match self {
            Self::Day => 1,
            Self::Week => 7,
            Self::Month => 31,
            Self::Year => 366,
        };
        days * DAY_MS + 3_600_000
    }

    fn average_ms(self) -> i64 {
        match self {
            Self::Day => 86_400_000,
            Self::Week => 604_800_000,
            Self::Month => 2_629_746_000,
            Self::Year => 31_556_952_000,
        }
    }
}

/// A length of time by the calendar, such as three years.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Term {
    /// The number of periods.
    pub count: u16,
    /// The period.
    pub period: Period,
}

impl Term {
    /// Creates a term of `count` periods.
    pub fn new(count: u16, period: Period) -> Self {
        Self { count, period }
    }
}

impl fmt::Display for Term {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {}{}", self.count, self.period.name(), if self.count == 1 { "" } else { "s" })
    }
}

/// The name of a time zone, such as `Europe/Berlin`. The default is `UTC`.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(try_from = "Box<str>")]
pub struct ZoneName(Box<str>);

impl ZoneName {
    /// Returns the zone with this name, if the tables of this program have it.
    pub fn new(name: &str) -> Option<Self> {
        Some(Self(TimeZoneDatabase::bundled().get(name).ok()?.iana_name()?.into()))
    }

    /// Returns the name.
    pub fn as_str(&self) -> &str {
        &self.0
    }

    /// Returns false for a zone that only a later program knows.
    pub(crate) fn is_known(&self) -> bool {
        Self::new(&self.0).is_some()
    }

    /// Returns the beginning of the day that has the time `ms`.
    pub(crate) fn day_start_ms(&self, ms: u64) -> Option<u64> {
        unix_ms(&self.at(ms)?.start_of_day().ok()?)
    }

    /// Returns the last day whose final minute has begun by `ms`, as `YYYY-MM-DD`. An account that expires at `ms` is
    /// valid throughout that day.
    pub(crate) fn last_day_before(&self, ms: u64) -> Option<String> {
        const MINUTE_MS: u64 = 60_000;
        Some(self.at(ms.saturating_add(MINUTE_MS))?.date().yesterday().ok()?.to_string())
    }

    /// Returns the end of the day that is a `term` after the day of `ms`.
    pub(crate) fn day_end_after(&self, term: Term, ms: u64) -> Option<u64> {
        let now = self.at(ms)?;
        let last_day = now.date().checked_add(term.period.times(term.count.into())?).ok()?;
        unix_ms(&last_day.tomorrow().ok()?.to_zoned_datetime(now.time_zone().clone()).ok()?)
            .filter(|ms| *ms < TIME_MAX_MS)
    }

    /// Returns the first beginning of a period after `ms`. Some period begins at `start_ms`.
    pub(crate) fn next_period_ms(&self, every: Period, start_ms: u64, ms: u64) -> Option<u64> {
        let start = self.at(start_ms)?;
        let start_time = local_time(&start);
        // Each period is counted from the start, so that a short month does not shift the later ones.
        let beginning = |number| {
            let time = start_time.checked_add(every.times(number)?).ok()?;
            unix_ms(&time.to_zoned_datetime(start.time_zone().clone()).ok()?)
        };
        let since_start_ms = i64::try_from(ms).ok()? - i64::try_from(start_ms).ok()?;
        let about = since_start_ms.div_euclid(every.average_ms());
        (about - 1..=about + 2).filter_map(beginning).find(|beginning| *beginning > ms)
    }

    /// Returns the moment at which the clocks of `other` show the date and time that this zone has at `ms`.
    pub(crate) fn same_time_in(&self, other: &Self, ms: u64) -> Option<u64> {
        unix_ms(&local_time(&self.at(ms)?).to_zoned_datetime(other.at(ms)?.time_zone().clone()).ok()?)
    }

    fn at(&self, ms: u64) -> Option<ZonedDateTime> {
        // An heir with older tables must go on with the refills that it inherits.
        let zone = TimeZoneDatabase::bundled().get(&self.0).unwrap_or(TimeZone::UTC);
        Some(Timestamp::from_millisecond(ms.try_into().ok()?).ok()?.to_zoned_datetime(zone))
    }
}

/// Returns the date and time of a moment. A day whose midnight the clocks have skipped still begins at midnight.
fn local_time(time: &ZonedDateTime) -> DateTime {
    if time.start_of_day().is_ok_and(|first| first == *time) { time.date().into() } else { time.datetime() }
}

fn unix_ms(time: &ZonedDateTime) -> Option<u64> {
    time.timestamp().as_millisecond().try_into().ok()
}

impl Default for ZoneName {
    fn default() -> Self {
        Self("UTC".into())
    }
}

/// Accepts zones that this program does not know, because blocks must stay readable.
impl TryFrom<Box<str>> for ZoneName {
    type Error = &'static str;

    fn try_from(name: Box<str>) -> Result<Self, Self::Error> {
        let is_name = (1..=ZONE_BYTES_MAX).contains(&name.len()) && name.bytes().all(|byte| byte.is_ascii_graphic());
        is_name.then_some(Self(name)).ok_or("this is not the name of a time zone")
    }
}

impl fmt::Display for ZoneName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

#[cfg(test)]
mod tests;
