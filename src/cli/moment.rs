//! Interprets and prints dates and times in the time zone of a user.

use std::ops::Range;

use clap::Args;
use jiff::ToSpan as _;
use jiff::civil::{DateTime, Time};
use jiff::tz::{AmbiguousOffset, TimeZone};

use super::CommandFailure;
pub(super) use crate::input::moment::{Moment, moment};
use crate::input::moment::{When, zone_database};
use crate::ledger::ZoneName;
use crate::output::csv::time_in;

/// The time zone of a command.
#[derive(Args, Clone, Debug)]
pub(super) struct Zone {
    /// The time zone of dates and times, such as Europe/Berlin, or local for this machine's zone.
    #[arg(long = "zone", value_name = "ZONE", env = "PAXBANK_ZONE", default_value = "UTC", value_parser = time_zone)]
    zone: TimeZone,
}

/// The time zone of a command whose default the bank has.
#[derive(Args, Clone, Debug, Default)]
pub(super) struct OtherZone {
    /// The time zone of dates and times, such as Europe/Berlin, or local [default: the zone of the account's expiry
    /// rule or refill, or UTC].
    #[arg(long = "zone", value_name = "ZONE", env = "PAXBANK_ZONE", value_parser = time_zone)]
    zone: Option<TimeZone>,
}

impl OtherZone {
    pub(super) fn is_given(&self) -> bool {
        self.zone.is_some()
    }

    /// Returns the zone that the user gave, or else the usual one.
    pub(super) fn or(&self, usual: &ZoneName) -> Zone {
        Zone { zone: self.zone.clone().or_else(|| time_zone(usual.as_str()).ok()).unwrap_or(TimeZone::UTC) }
    }
}

/// The optional period of a list.
#[derive(Args)]
pub(super) struct PeriodArgs {
    /// The first date, such as 2026-11-01, or a time, such as 2026-11-01T08:00:00.
    #[arg(long, value_name = "DAY", value_parser = moment)]
    pub(super) from: Option<Moment>,
    /// The last date (inclusive), or a time.
    #[arg(long, value_name = "DAY", value_parser = moment)]
    pub(super) to: Option<Moment>,
    #[command(flatten)]
    pub(super) zone: Zone,
}

impl PeriodArgs {
    /// Returns the period in milliseconds since 1970.
    pub(super) fn range(&self) -> Result<Range<u64>, CommandFailure> {
        self.zone.period(self.from.as_ref(), self.to.as_ref())
    }
}

fn time_zone(name: &str) -> Result<TimeZone, String> {
    match name {
        "" => Ok(TimeZone::UTC),
        "local" => local_zone(std::env::var("TZ").ok().as_deref()),
        // The machine may know a zone that is newer than this program.
        name => zone_database()
            .get(name)
            .or_else(|_| TimeZone::get(name))
            .map_err(|_| "unknown time zone. Use a name such as Europe/Berlin".to_owned()),
    }
}

/// Returns the time zone of this machine. `variable` is the value of `TZ`, whose zone the machine's tables may lack.
fn local_zone(variable: Option<&str>) -> Result<TimeZone, String> {
    if let Some(zone) = variable.and_then(|name| zone_database().get(name.trim_start_matches(':')).ok()) {
        return Ok(zone);
    }
    let system = TimeZone::try_system().map_err(|error| {
        format!("the time zone of this machine is unknown ({error}). Specify one, such as Europe/Berlin")
    })?;
    Ok(system.iana_name().and_then(|name| zone_database().get(name).ok()).unwrap_or(system))
}

impl Zone {
    pub(super) const UTC: Self = Self { zone: TimeZone::UTC };

    /// Returns the rules of the zone.
    pub(super) fn rules(&self) -> &TimeZone {
        &self.zone
    }

    /// Returns the name of the zone.
    pub(super) fn name(&self) -> &str {
        self.zone.iana_name().unwrap_or("local")
    }

    /// Returns the name by which the nodes know the zone.
    pub(super) fn bank_name(&self) -> Result<ZoneName, CommandFailure> {
        let unknown = "the nodes do not know this time zone. Pass a name such as Europe/Berlin in --zone";
        ZoneName::new(self.name()).ok_or_else(|| CommandFailure::usage(unknown))
    }

    /// Returns the first millisecond of a day or time since 1970, and the first one after it.
    ///
    /// Periods that are adjacent by the clock are also adjacent in time, even when daylight saving time begins or ends:
    /// a shift until 02:59:59 ends where the one from 03:00:00 begins.
    pub(super) fn of(&self, moment: &Moment) -> (u64, u64) {
        let at = |time| first_at(moment.zone.as_ref().unwrap_or(&self.zone), time);
        let (begins, ends) = match moment.when {
            When::Day(day) => (at(day.to_datetime(Time::midnight())), at(day.saturating_add(1.day()).into())),
            When::Time(time) => (at(time), at(time.saturating_add(moment.length_ms.milliseconds()))),
            When::Exactly(time) => (time.as_millisecond(), time.as_millisecond().saturating_add(moment.length_ms)),
        };
        (u64::try_from(begins).unwrap_or_default(), u64::try_from(ends).unwrap_or_default())
    }

    /// Returns the period of `--from` and `--to`, in milliseconds since 1970.
    pub(super) fn period(&self, first: Option<&Moment>, last: Option<&Moment>) -> Result<Range<u64>, CommandFailure> {
        let start_ms = first.map_or(0, |first| self.of(first).0);
        let end_ms = last.map_or(u64::MAX, |last| self.of(last).1);
        let period = start_ms..end_ms;
        if period.is_empty()
            && let (Some(first), Some(last)) = (first, last)
        {
            let message = format!("--from {} is after --to {}. Give the earlier date first.", first.text, last.text);
            return Err(CommandFailure::usage(message));
        }
        Ok(period)
    }

    /// Returns the end of a day, or the beginning of a time, in milliseconds since 1970: `--until 2026-11-30T12:00`
    /// ends at noon.
    pub(super) fn end(&self, moment: &Moment) -> u64 {
        let (begins, ends) = self.of(moment);
        if matches!(moment.when, When::Day(_)) { ends } else { begins }
    }

    /// Formats the end of an account, as its last day if it is at midnight: `at the end of 2026-11-30 (UTC)`.
    pub(super) fn end_text(&self, end_ms: u64) -> String {
        match self.text(end_ms.saturating_sub(1)).strip_suffix(" 23:59:59") {
            Some(day) => format!("at the end of {day} ({})", self.name()),
            None => format!("at {} ({})", self.text(end_ms), self.name()),
        }
    }

    /// Formats a time for people and spreadsheets: `2026-11-30 17:00:00`.
    pub(super) fn text(&self, unix_ms: u64) -> String {
        time_in(&self.zone, unix_ms)
    }
}

/// Returns the first moment at which the clocks show this time or a later one, in milliseconds since 1970.
fn first_at(zone: &TimeZone, time: DateTime) -> i64 {
    let ambiguous = zone.to_ambiguous_zoned_datetime(time);
    let is_skipped = matches!(ambiguous.offset(), AmbiguousOffset::Gap { .. });
    let Ok(earlier) = ambiguous.earlier() else { return i64::MAX };
    // The clocks skip this time at their next change.
    if is_skipped && let Some(change) = zone.following(earlier.timestamp()).next() {
        return change.timestamp().as_millisecond();
    }
    earlier.timestamp().as_millisecond()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn of(zone: &str, text: &str) -> (u64, u64) {
        Zone { zone: time_zone(zone).unwrap() }.of(&moment(text).unwrap())
    }

    #[test]
    fn a_day_ends_where_the_next_begins_and_a_time_lasts_as_long_as_it_is_written() {
        let day = of("UTC", "2026-11-30");
        assert_eq!(day, (1_795_996_800_000, 1_796_083_200_000));
        assert_eq!(of("UTC", "2026-12-01").0, day.1);
        for text in ["2026-11-30T17:00:00Z", "2026-11-30 17:00:00", "2026-11-30T18:00:00+01:00"] {
            assert_eq!(of("UTC", text), (1_796_058_000_000, 1_796_058_001_000), "{text}");
        }
        assert_eq!(of("UTC", "2026-11-30T17:00:00.5Z").1, 1_796_058_000_501);
        assert_eq!(Zone::UTC.text(1_796_058_000_999), "2026-11-30 17:00:00");
    }

    #[test]
    fn a_day_follows_its_zone_and_daylight_saving_time() {
        let hours = |day| (of("Europe/Berlin", day).1 - of("Europe/Berlin", day).0) / 3_600_000;
        assert_eq!([hours("2026-03-29"), hours("2026-07-01"), hours("2026-10-25")], [23, 24, 25]);
        assert_eq!(of("Europe/Berlin", "2026-11-30").0, of("UTC", "2026-11-29T23:00:00").0);
        let berlin = Zone { zone: time_zone("Europe/Berlin").unwrap() };
        assert_eq!(berlin.text(1_796_058_000_999), "2026-11-30 18:00:00");
        assert!(time_zone("Berlin").is_err());
    }

    #[test]
    fn periods_follow_on_each_other_when_the_clocks_change() {
        let berlin = |text: &str| of("Europe/Berlin", text);
        // 02:00 to 02:59 comes twice on the first day, and not at all on the second.
        for day in ["2026-10-25", "2026-03-29"] {
            for (last, next) in [("01:59:59", "02:00:00"), ("02:29:59", "02:30:00"), ("02:59:59", "03:00:00")] {
                assert_eq!(berlin(&format!("{day}T{last}")).1, berlin(&format!("{day}T{next}")).0, "{day} {next}");
            }
        }
        let night = berlin("2026-10-25T02:59:59").1 - berlin("2026-10-25T01:00:00").0;
        assert_eq!(night, 3 * 3_600_000, "it includes the repeated hour");
    }

    #[test]
    fn a_day_ends_when_the_clocks_first_show_the_next_one() {
        for (zone, day, end) in [
            // The clocks skip midnight.
            ("America/Havana", "2026-03-07", "2026-03-08T05:00:00Z"),
            ("America/Havana", "2028-03-11", "2028-03-12T05:00:00Z"),
            ("America/Santiago", "2026-09-05", "2026-09-06T04:00:00Z"),
            ("Pacific/Apia", "2011-12-29", "2011-12-30T10:00:00Z"),
            // The hour before midnight comes twice.
            ("America/Santiago", "2026-04-04", "2026-04-05T04:00:00Z"),
            // Cuba keeps its summer time through this winter (tzdb 2026f). Older tables skip this midnight.
            ("America/Havana", "2027-03-13", "2027-03-14T04:00:00Z"),
        ] {
            assert_eq!(of(zone, day).1, of("UTC", end).0, "{zone} {day}");
        }
    }

    #[test]
    fn a_time_with_its_zone_in_brackets_is_of_that_zone() {
        let noon = of("UTC", "2026-11-30T11:00:00Z");
        for text in ["2026-11-30T12:00:00[Europe/Berlin]", "2026-11-30T12:00:00+01:00[Europe/Berlin]"] {
            assert_eq!(of("America/New_York", text), noon, "{text}");
        }
        assert!(moment("2026-11-30T12:00:00[Europe/Nowhere]").is_err());
        assert!(moment("2026-11-30T12:00:00+05:00[Europe/Berlin]").is_err());
        for text in ["2026-10-25", "2026-10-25T02:59:59", "2026-03-29T02:30:00"] {
            assert_eq!(of("UTC", &format!("{text}[Europe/Berlin]")), of("Europe/Berlin", text), "{text}");
        }
    }

    #[test]
    fn the_zone_of_the_environment_needs_no_tables_of_the_machine() {
        for variable in ["America/Vancouver", ":America/Vancouver"] {
            assert_eq!(local_zone(Some(variable)), time_zone("America/Vancouver"));
        }
    }

    #[test]
    fn the_rules_of_a_zone_are_those_of_this_program() {
        // British Columbia has kept its summer time since March 2026, which older tables do not know.
        assert_eq!(of("America/Vancouver", "2026-12-01T12:00:00").0, of("UTC", "2026-12-01T19:00:00").0);
    }

    #[test]
    fn until_excludes_a_time_and_includes_a_whole_day() {
        let end = |text: &str| Zone::UTC.end(&moment(text).unwrap());
        assert_eq!(end("2026-11-30T12:00"), of("UTC", "2026-11-30T12:00:00Z").0);
        assert_eq!(end("2026-11-30"), of("UTC", "2026-12-01").0);
    }

    #[test]
    fn an_invalid_date_is_refused_with_an_example() {
        let wrong = [
            "",
            "2026",
            "30.11.2026",
            "2026-02-30",
            "2026-13-01",
            "1969-12-31",
            "2026-11-30T25:00:00Z",
            "yesterday",
            "1e9",
        ];
        for text in wrong.into_iter().chain(["20261130T1", "zwölf-zwölf", "２０２６"]) {
            assert!(moment(text).unwrap_err().contains("such as 2026-11-30"), "{text}");
        }
    }

    #[test]
    fn every_time_that_an_id_can_hold_is_shown() {
        assert_eq!(Zone::UTC.text(0), "1970-01-01 00:00:00");
        assert_eq!(Zone::UTC.text((1 << 48) - 1), "9999-12-30 22:00:00");
    }
}
