//! Parses and formats times and durations.

use jiff::{Span, Timestamp, tz::Offset};
use std::time::Duration;

/// Converts an RFC 3339 time to Unix milliseconds.
pub(super) fn parse_time(text: &str) -> Result<u64, String> {
    let time = text.parse::<Timestamp>().ok();
    let ms = time.and_then(|time| u64::try_from(time.as_millisecond()).ok());
    ms.ok_or_else(|| "expected a time with a zone, such as 2026-01-31T09:00:00Z or 2026-01-31T18:00:00+09:00".into())
}

/// Parses a duration such as `15m` or `90d`. Months and years count from today.
pub(crate) fn parse_duration(text: &str) -> Result<Duration, jiff::Error> {
    let today = Offset::UTC.to_datetime(Timestamp::now()).date();
    text.parse::<Span>()?.to_duration(today)?.try_into()
}

fn timestamp(ms: u64) -> Timestamp {
    let time = Timestamp::UNIX_EPOCH.checked_add(Duration::from_millis(ms));
    time.unwrap_or(Timestamp::MAX)
}

/// The inverse of `parse_time`.
pub(super) fn format_time(ms: u64) -> String {
    format!("{:.3}", timestamp(ms))
}

/// Like `format_time`, without the fraction of a second.
pub(crate) fn format_time_to_second(ms: u64) -> String {
    format!("{:.0}", timestamp(ms))
}

/// Formats `then_ms` relative to `now_ms`, such as "2 min ago".
pub(crate) fn ago(then_ms: u64, now_ms: u64) -> String {
    match now_ms.saturating_sub(then_ms) / 1_000 {
        s @ 0..=119 => format!("{s} s ago"),
        s @ 120..=7_199 => format!("{} min ago", s / 60),
        s @ 7_200..=172_799 => format!("{} h ago", s / 3_600),
        s => format!("{} d ago", s / 86_400),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_time_needs_a_zone_and_may_have_fractions() {
        assert_eq!(parse_time("2026-01-31T09:00:00Z"), Ok(1_769_850_000_000));
        assert_eq!(parse_time("2026-01-31T18:00:00.25+09:00"), Ok(1_769_850_000_250));
        assert_eq!(parse_time(&format_time(1_769_850_000_250)), Ok(1_769_850_000_250));
        for text in ["2026-01-31T09:00:00", "2026-01-31", "1969-12-31T23:59:59Z", "yesterday"] {
            assert!(parse_time(text).is_err(), "{text}");
        }
    }

    #[test]
    fn times_have_a_fixed_width() {
        assert_eq!(format_time(1_769_850_000_000), "2026-01-31T09:00:00.000Z");
        assert_eq!(format_time_to_second(1_769_850_000_999), "2026-01-31T09:00:00Z");
    }

    #[test]
    fn a_duration_needs_a_unit() {
        let seconds = |text| parse_duration(text).ok().map(|duration| duration.as_secs());
        let valid = ["1s", "15m", "1h30m", "1h 30min", "90d", "2weeks"].map(seconds);
        assert_eq!(valid, [1, 900, 5_400, 5_400, 7_776_000, 1_209_600].map(Some));
        assert!(seconds("1y").is_some_and(|year| (365..=366).contains(&(year / 86_400))));
        assert_eq!(["7", "-1d", "6M", ""].map(seconds), [None; 4]);
    }

    #[test]
    fn relative_times_use_one_unit() {
        for (s, expected) in [
            (0, "0 s ago"),
            (119, "119 s ago"),
            (120, "2 min ago"),
            (7_200, "2 h ago"),
            (172_800, "2 d ago"),
        ] {
            assert_eq!(ago(1_000, 1_000 + s * 1_000), expected);
        }
    }
}
