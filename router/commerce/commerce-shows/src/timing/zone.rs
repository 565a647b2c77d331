//! Time zones of the IANA database.

use super::WEEK_MS;
use jiff::{
    Timestamp, ZonedDateTime,
    tz::{TimeZone, TimeZoneDatabase},
};
use std::time::Duration;

/// A time zone with its daylight saving rules.
pub struct Zone(TimeZone);

impl Zone {
    /// Finds a zone by a name such as `Asia/Seoul`. It reads only the compiled-in database, on which all nodes agree.
    #[must_use]
    pub fn named(name: &str) -> Option<Zone> {
        let zone = TimeZoneDatabase::bundled().get(name).ok();
        zone.filter(|zone| !zone.is_unknown()).map(Zone)
    }

    /// Coordinated Universal Time.
    #[must_use]
    pub fn utc() -> Zone {
        Zone(TimeZone::UTC)
    }

    /// The date and time on this zone's clocks.
    #[must_use]
    pub fn local_time(&self, at_ms: u64) -> Option<ZonedDateTime> {
        let at = Timestamp::from_millisecond(i64::try_from(at_ms).ok()?).ok()?;
        Some(at.to_zoned_datetime(self.0.clone()))
    }

    /// The first time after `after_ms` that is a whole number of weeks after `anchor_ms` on this zone's clocks. As in
    /// RFC 5545, section 3.3.5, a local time that the clocks skip or repeat has the offset from before the change.
    pub(crate) fn next_weekly(&self, anchor_ms: u64, after_ms: u64) -> Option<u64> {
        let anchor = self.local_time(anchor_ms)?.datetime();
        let occurrence_ms = |weeks: u64| {
            let local = anchor.checked_add(Duration::from_millis(weeks * WEEK_MS)).ok()?;
            u64::try_from(self.0.to_timestamp(local).ok()?.as_millisecond()).ok()
        };
        let elapsed_weeks = (after_ms.saturating_sub(anchor_ms) / WEEK_MS).max(1);
        (elapsed_weeks..elapsed_weeks + 3)
            .filter_map(occurrence_ms)
            .find(|at_ms| *at_ms > after_ms)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn utc_2024([month, day, hour, minute]: [i8; 4]) -> u64 {
        let time = jiff::civil::datetime(2024, month, day, hour, minute, 0, 0);
        TimeZone::UTC.to_timestamp(time).unwrap().as_millisecond() as u64
    }

    #[test]
    fn weekly_times_keep_their_local_time() {
        for (name, times) in [
            ("Asia/Seoul", [[3, 8, 11, 0], [3, 15, 11, 0], [3, 22, 11, 0]]),
            ("Europe/Berlin", [[3, 24, 19, 0], [3, 31, 18, 0], [4, 7, 18, 0]]),
            ("Europe/Berlin", [[10, 20, 18, 0], [10, 27, 19, 0], [11, 3, 19, 0]]),
            ("Australia/Lord_Howe", [[4, 5, 9, 0], [4, 12, 9, 30], [4, 19, 9, 30]]),
            // 02:30 does not exist on 10 March, and 01:30 occurs twice on 3 November.
            ("America/New_York", [[3, 3, 7, 30], [3, 10, 7, 30], [3, 17, 6, 30]]),
            ("America/New_York", [[10, 27, 5, 30], [11, 3, 5, 30], [11, 10, 6, 30]]),
        ] {
            let zone = Zone::named(name).unwrap();
            let [anchor, second, third] = times.map(utc_2024);
            assert_eq!(zone.next_weekly(anchor, anchor), Some(second), "{name}");
            assert_eq!(zone.next_weekly(anchor, second - 1), Some(second), "{name}");
            assert_eq!(zone.next_weekly(anchor, second), Some(third), "{name}");
        }
    }

    #[test]
    fn every_zone_of_the_database_can_be_read() {
        for name in TimeZoneDatabase::bundled().available() {
            let name = name.as_str();
            let zone = Zone::named(name).expect(name);
            assert!(zone.local_time(4_102_444_800_000).is_some(), "{name}");
        }
        assert!(Zone::named("Mars/Olympus").is_none());
        assert!(Zone::named("Etc/Unknown").is_none());
    }
}
