//! Cache invalidation between nodes through the `news` table. One poll replaces a query per cached list
//! (docs/design/storage.md).
//!
//! ```text
//!   writer: writes list rows, then its own `news` row: its total count of list writes, and the latest lists' hashes
//!   reader: while lists are being read, polls all `news` rows every 100 ms and bumps the version of each named list
//! ```
//!
//! Cached rows are valid while their list still has the version it had *before* they were read. No clocks are compared.
//! Any uncertainty, such as more writes than a row can name or a hash collision, causes a spurious invalidation and
//! never a missed one.

use std::{
    collections::{BTreeSet, HashMap, VecDeque},
    time::{Duration, Instant},
};

/// Most lists named in one row, at two bytes each.
const LISTS_PER_ROW: usize = 1_024;
/// Time between polls.
const POLL_INTERVAL: Duration = Duration::from_millis(100);
/// How long a poll counts as current. This bounds the delay before another node's write is visible.
const MAX_STALENESS: Duration = Duration::from_millis(250);
/// Rows expire after an hour (`schema.cql`), so a reader that has not polled for half of that may have missed one.
const MAX_POLL_GAP: Duration = Duration::from_secs(1_800);

/// A `news` row: writer id, its total count of list writes, and the slots of the latest ones, oldest first.
pub(super) type Row = (i64, i64, Vec<u8>);

/// A list's version, as known to this node.
#[derive(Clone, Copy, Debug)]
pub(super) struct Version {
    /// Increases whenever the list may have changed.
    pub(super) number: u64,
    /// All writes before this time are reflected in `number`.
    pub(super) as_of: Option<Instant>,
}

impl Version {
    pub(super) fn is_fresh(&self, now: Instant) -> bool {
        self.as_of.is_some_and(|then| now - then < MAX_STALENESS)
    }
}

/// This node's recent writes, and the list versions derived from all nodes' writes.
pub(super) struct Invalidations {
    writer_id: i64,
    written: i64,
    recent_slots: VecDeque<u16>,
    /// Each other writer's count at the last poll.
    others: HashMap<i64, i64>,
    /// Version counters by slot.
    versions: Vec<u64>,
    /// Number of times that all lists were invalidated at once.
    global_version: u64,
    as_of: Option<Instant>,
    polled_at: Option<Instant>,
    is_polling: bool,
}

/// A list's 16-bit hash. It must be the same on every node and in every build.
fn slot(list: &str) -> u16 {
    xxhash_rust::xxh3::xxh3_64(list.as_bytes()) as u16
}

impl Invalidations {
    /// `writer_id` must be unique among all processes, past and present.
    pub(super) fn new(writer_id: i64) -> Invalidations {
        Invalidations {
            writer_id,
            written: 0,
            recent_slots: VecDeque::new(),
            others: HashMap::new(),
            versions: vec![0; 1 << u16::BITS],
            global_version: 0,
            as_of: None,
            polled_at: None,
            is_polling: false,
        }
    }

    pub(super) fn version(&self, list: &str) -> Version {
        Version {
            number: self.global_version + self.versions[usize::from(slot(list))],
            as_of: self.as_of,
        }
    }

    /// Records local writes to `lists` and returns the row to publish, or `None` if there were none. The row supersedes
    /// earlier ones: its count tells readers if they missed any writes.
    pub(super) fn record_writes<'l>(&mut self, lists: impl Iterator<Item = &'l str>) -> Option<Row> {
        let slots: BTreeSet<u16> = lists.map(slot).collect();
        slots.first()?;
        for slot in slots {
            self.versions[usize::from(slot)] += 1;
            self.written += 1;
            self.recent_slots.push_back(slot);
        }
        self.recent_slots
            .drain(..self.recent_slots.len().saturating_sub(LISTS_PER_ROW));
        let named = self.recent_slots.iter().flat_map(|slot| slot.to_be_bytes());
        Some((self.writer_id, self.written, named.collect()))
    }

    /// Whether the caller should poll now. If so, it must then call `apply_poll`.
    pub(super) fn claim_poll(&mut self, now: Instant) -> bool {
        let is_due = !self.is_polling && self.polled_at.is_none_or(|then| now - then >= POLL_INTERVAL);
        if is_due {
            (self.polled_at, self.is_polling) = (Some(now), true);
        }
        is_due
    }

    /// Applies the result of a poll: all rows, or `None` if it failed.
    pub(super) fn apply_poll(&mut self, rows: Option<Vec<Row>>) {
        self.is_polling = false;
        let Some(rows) = rows else { return };
        let gap = self.polled_at.zip(self.as_of).map(|(now, then)| now - then);
        self.global_version += u64::from(gap.is_none_or(|gap| gap >= MAX_POLL_GAP));
        self.as_of = self.polled_at;
        let before = std::mem::take(&mut self.others);
        for (writer, written, named) in rows.into_iter().filter(|row| row.0 != self.writer_id) {
            self.others.insert(writer, written);
            let (named, _) = named.as_chunks::<2>();
            let new = usize::try_from(written.saturating_sub(before.get(&writer).copied().unwrap_or(0)));
            let Some(already_seen) = new.ok().and_then(|new| named.len().checked_sub(new)) else {
                self.global_version += 1;
                continue;
            };
            for slot in &named[already_seen..] {
                self.versions[usize::from(u16::from_be_bytes(*slot))] += 1;
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// After a reader has seen writes to `tea` and `jar`, the writer writes `lists` and the reader polls again `after`
    /// that long. Checks which of the two are invalidated.
    #[track_caller]
    fn check(lists: &[&str], after: Duration, expected: [bool; 2]) {
        let (mut writer, mut reader, began) = (Invalidations::new(1), Invalidations::new(2), Instant::now());
        let mut poll = |row: Row, now| {
            assert!(reader.claim_poll(now));
            reader.apply_poll(Some(vec![row]));
            ["tea", "jar"].map(|list| reader.version(list).number)
        };
        let mut row = writer.record_writes(["tea", "jar"].into_iter()).unwrap();
        let before = poll(row.clone(), began);
        for list in lists {
            row = writer.record_writes([*list].into_iter()).unwrap();
        }
        let now = poll(row, began + after);
        assert_eq!([now[0] > before[0], now[1] > before[1]], expected);
    }

    #[test]
    fn invalidates_lists_that_were_or_may_have_been_written() {
        check(&[], POLL_INTERVAL, [false, false]);
        check(&["tea", "pot"], POLL_INTERVAL, [true, false]);
        check(&["jar"; LISTS_PER_ROW], POLL_INTERVAL, [false, true]);
        check(&["pot"; LISTS_PER_ROW + 1], POLL_INTERVAL, [true, true]);
        check(&[], MAX_POLL_GAP, [true, true]);
    }

    #[test]
    fn one_poll_runs_at_a_time_and_a_failed_one_is_not_fresh() {
        let (mut invalidations, began) = (Invalidations::new(1), Instant::now());
        assert!(invalidations.claim_poll(began) && !invalidations.claim_poll(began + MAX_STALENESS));
        invalidations.apply_poll(Some(Vec::new()));
        assert!(!invalidations.claim_poll(began) && invalidations.version("tea").is_fresh(began + POLL_INTERVAL));
        assert!(invalidations.claim_poll(began + MAX_STALENESS));
        invalidations.apply_poll(None);
        assert!(!invalidations.version("tea").is_fresh(began + MAX_STALENESS));
    }
}
