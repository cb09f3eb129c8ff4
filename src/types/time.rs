//! Parses durations as people write them, and formats durations and times.

use std::time::Duration;

use jiff::{SignedDuration, Span, SpanRelativeTo, Timestamp};

/// The average year and month, which have 365.25 and 30.44 days.
const YEAR: Duration = Duration::from_secs(31_557_600);
const MONTH: Duration = Duration::from_secs(2_630_016);
const DAY: Duration = Duration::from_hours(24);

const SYNTAX: &str = "expected numbers with the units y, mo, w, d, h, m, s or ms, such as 500ms, 10s, 1h30m or 31d";

const COMMA: &str = "a comma between digits is ambiguous. Write 86400s or 1.5h, for example";

/// Parses a duration whose months and years follow the calendar.
pub(crate) fn parse_span(text: &str) -> Result<Span, &'static str> {
    // The library takes such a comma for a decimal separator, so 86,400s would be 86.4 seconds.
    if text.as_bytes().array_windows().any(|[a, b, c]| a.is_ascii_digit() && *b == b',' && c.is_ascii_digit()) {
        return Err(COMMA);
    }
    text.parse::<Span>().ok().filter(|span| !span.is_negative()).ok_or(SYNTAX)
}

/// Parses a duration whose months and years have their average lengths.
pub(crate) fn parse_duration(text: &str) -> Result<Duration, &'static str> {
    let span = parse_span(text)?;
    let rest = span.years(0).months(0).to_duration(SpanRelativeTo::days_are_24_hours()).map_err(|_| SYNTAX)?;
    let years = u32::from(span.get_years().unsigned_abs());
    Ok(YEAR * years + MONTH * span.get_months().unsigned_abs() + rest.unsigned_abs())
}

/// Formats a duration so that [`parse_duration`] reads it back: `90days 3h 20m`. It has no months or years,
/// whose lengths vary.
pub(crate) fn duration_text(duration: Duration) -> String {
    let mut words = Vec::new();
    match duration.as_millis() / DAY.as_millis() {
        0 => {}
        1 => words.push("1day".to_owned()),
        count => words.push(format!("{count}days")),
    }

    let rest_ms = duration.as_millis() % DAY.as_millis();
    if rest_ms > 0 || words.is_empty() {
        words.push(format!("{:#}", SignedDuration::from_millis_i128(rest_ms.cast_signed())));
    }
    words.join(" ")
}

/// Like [`duration_text`], for a sentence: `90 days 3h 20m`.
pub(crate) fn spaced_duration_text(duration: Duration) -> String {
    duration_text(duration).replace("day", " day")
}

/// Converts milliseconds since 1970. An id can have a later time than any calendar, which becomes the last one.
pub(crate) fn timestamp(unix_ms: u64) -> Timestamp {
    i64::try_from(unix_ms).ok().and_then(|ms| Timestamp::from_millisecond(ms).ok()).unwrap_or(Timestamp::MAX)
}

/// Formats a time to the second: `2026-11-30T17:00:00Z`.
pub(crate) fn time_text(unix_ms: u64) -> String {
    format!("{:.0}", timestamp(unix_ms))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn durations_are_read_as_people_write_them() {
        for (text, ms) in [
            ("0s", 0),
            ("500ms", 500),
            ("1.5s", 1_500),
            ("1m30s", 90_000),
            ("90 min", 5_400_000),
            ("1day", 86_400_000),
            ("2w", 1_209_600_000),
            ("1year 1month 1h", 34_191_216_000),
        ] {
            assert_eq!(parse_duration(text), Ok(Duration::from_millis(ms)), "{text}");
        }
        for wrong in ["", "10", "s", "-1s", "1d ago", "1M", "99999999999999999999s", "18446744073709551615h"] {
            assert_eq!(parse_duration(wrong), Err(SYNTAX), "{wrong:?}");
        }
    }

    #[test]
    fn a_comma_may_separate_units_but_not_digits() {
        assert_eq!(parse_duration("1h, 30m"), Ok(Duration::from_mins(90)));
        for wrong in ["86,400s", "1,5h", "1h 1,000s", "PT1,5S"] {
            assert_eq!(parse_duration(wrong), Err(COMMA), "{wrong}");
        }
    }

    #[test]
    fn a_formatted_duration_is_read_back() {
        for text in ["0s", "1s 500ms", "3h 20m", "1day", "30days", "90days", "800days 1h 1m 1s"] {
            assert_eq!(duration_text(parse_duration(text).unwrap()), text);
        }
    }

    #[test]
    fn every_time_has_a_text() {
        assert_eq!(time_text(1_796_058_000_999), "2026-11-30T17:00:00Z");
        assert_eq!(time_text(u64::MAX), "9999-12-30T22:00:00Z");
    }
}
