//! A calendar month at a fixed offset from UTC.

use jiff::{Timestamp, civil::Date, tz::Offset};
use router_core::http::{problem::Problem, text::invalid};
use serde::{Deserialize, Serialize};
use std::ops::Range;
use utoipa::{IntoParams, ToSchema};

/// The offsets that time zones have.
const OFFSETS_MINUTES: std::ops::RangeInclusive<i32> = -720..=840;

/// Selects a month.
#[derive(Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
pub(crate) struct MonthQuery {
    /// The year and the month. The default is the current month.
    #[param(pattern = "^2[0-9]{3}-(0[1-9]|1[0-2])$", example = "2026-11")]
    pub(crate) month: Option<String>,
    /// How far the time zone of the month is ahead of UTC, such as 540 for Seoul. The default is 0. With the same offset
    /// for every month, each statement starts where the previous one ends.
    #[param(minimum = -720, maximum = 840)]
    pub(crate) utc_offset_minutes: Option<i32>,
}

/// The month that a statement covers.
#[derive(Clone, Debug, Serialize, ToSchema)]
pub(crate) struct StatementPeriod {
    /// Such as `2026-11`.
    pub(crate) month: String,
    utc_offset_minutes: i32,
    /// Its start, in Unix milliseconds.
    pub(crate) from_ms: u64,
    /// The start of the next month.
    pub(crate) to_ms: u64,
    /// Whether the month has ended.
    is_complete: bool,
}

impl StatementPeriod {
    pub(crate) fn range_ms(&self) -> Range<u64> {
        self.from_ms..self.to_ms
    }
}

/// `None` unless `month` is like `2026-11`, in the years 2000 to 2999.
fn month_range_ms(month: &str, offset: Offset) -> Option<Range<u64>> {
    if month.len() != 7 || !month.starts_with('2') {
        return None;
    }
    let start_ms = |day: Date| u64::try_from(offset.to_timestamp(day.into()).ok()?.as_millisecond()).ok();
    let first: Date = format!("{month}-01").parse().ok()?;
    Some(start_ms(first)?..start_ms(first.last_of_month().tomorrow().ok()?)?)
}

impl MonthQuery {
    pub(crate) fn period(&self, now_ms: u64) -> Result<StatementPeriod, Problem> {
        let utc_offset_minutes = self.utc_offset_minutes.unwrap_or(0);
        let offset = Some(utc_offset_minutes)
            .filter(|minutes| OFFSETS_MINUTES.contains(minutes))
            .and_then(|minutes| Offset::from_seconds(minutes * 60).ok())
            .ok_or_else(|| invalid("utc_offset_minutes", "must be from -720 to 840"))?;
        let month = self.month.clone().unwrap_or_else(|| {
            let now = Timestamp::from_millisecond(now_ms.cast_signed()).unwrap_or_default();
            offset.to_datetime(now).strftime("%Y-%m").to_string()
        });
        let Range {
            start: from_ms,
            end: to_ms,
        } = month_range_ms(&month, offset)
            .ok_or_else(|| invalid("month", "must be a year and a month, such as 2026-11"))?;
        Ok(StatementPeriod {
            month,
            utc_offset_minutes,
            from_ms,
            to_ms,
            is_complete: to_ms <= now_ms,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use router_core::util::time::rfc3339;

    /// 2026-12-31T20:00:00Z.
    const NOW_MS: u64 = 1_798_747_200_000;

    fn bounds(month: Option<&str>, offset: i32) -> Option<String> {
        let query = MonthQuery {
            month: month.map(String::from),
            utc_offset_minutes: Some(offset),
        };
        let period = query.period(NOW_MS).ok()?;
        Some(format!("{} {}", rfc3339(period.from_ms), rfc3339(period.to_ms)))
    }

    #[test]
    fn a_month_follows_the_offset() {
        for (month, offset, expected) in [
            (Some("2028-02"), 0, "2028-02-01T00:00:00Z 2028-03-01T00:00:00Z"),
            (Some("2026-11"), 345, "2026-10-31T18:15:00Z 2026-11-30T18:15:00Z"),
            (None, -480, "2026-12-01T08:00:00Z 2027-01-01T08:00:00Z"),
            (None, 540, "2026-12-31T15:00:00Z 2027-01-31T15:00:00Z"),
        ] {
            assert_eq!(bounds(month, offset).as_deref(), Some(expected));
        }
    }

    #[test]
    fn other_spellings_and_offsets_are_refused() {
        for month in [
            "",
            "2026",
            "2026-13",
            "2026-00",
            "2026-1",
            "2026-+1",
            "26-11",
            "1969-12",
            "2026-11-01",
        ] {
            assert_eq!(bounds(Some(month), 0), None, "{month}");
        }
        assert_eq!([841, -721].map(|offset| bounds(None, offset)), [None, None]);
    }
}
