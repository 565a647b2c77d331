//! Parses and formats times: RFC 3339, and relative to now.

use std::time::{Duration, UNIX_EPOCH};
use time::{OffsetDateTime, format_description::well_known::Rfc3339};

/// Converts an RFC 3339 time to Unix milliseconds.
pub(super) fn parse_time(text: &str) -> Result<u64, String> {
    let time = OffsetDateTime::parse(text, &Rfc3339).ok();
    let ms = time.and_then(|time| u64::try_from(time.unix_timestamp_nanos() / 1_000_000).ok());
    ms.ok_or_else(|| "expected a time with a zone, such as 2026-01-31T09:00:00Z or 2026-01-31T18:00:00+09:00".into())
}

/// The inverse of `parse_time`.
pub(super) fn format_time(ms: u64) -> String {
    /// The last millisecond of the year 9999, which RFC 3339 ends with.
    const MAX_MS: u64 = 253_402_300_799_999;
    humantime::format_rfc3339_millis(UNIX_EPOCH + Duration::from_millis(ms.min(MAX_MS))).to_string()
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
