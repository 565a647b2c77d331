//! The read cache of the CQL backend: the heads of lists, and the JSON of closed auctions.
//!
//! ```text
//!   newest                                   before_ms                                                oldest
//!     | `RecentRows`: until the list changes   | `Head::rows`: until HEAD_TTL after the list changes | not cached
//! ```
//!
//! Lists are sorted by time, so new rows arrive at the front. A row that arrives more than `LATE_MS` late, as after an
//! outage, appears when the head is refreshed. `invalidation` says whether a list changed, and without a recent poll it
//! is assumed to have. Lists that rows leave (`live`, `scheduled`) are not cached.
//!
//! A head grows as the pages that follow it are read. Readers can also start further down, from a time or another
//! node's cursor. Once they have read as many rows as a head can hold, the head is loaded in full. Read-ahead therefore
//! at most doubles the load on the database.

use super::{buckets::TRANSIENT_LISTS, invalidation::Version};
use crate::{Cursor, ListEntry};
use parking_lot::Mutex;
use quick_cache::{Weighter, sync::Cache};
use std::{
    sync::{
        Arc,
        atomic::{AtomicBool, AtomicUsize, Ordering::Relaxed},
    },
    time::{Duration, Instant},
};

/// Rows with times this recent may still be written.
const LATE_MS: u64 = 60_000;
/// How long a head is served after it was last known to be valid.
const HEAD_TTL: Duration = Duration::from_secs(60);
/// A head that is read at this age is refreshed in the background, so that no request waits for hundreds of rows.
const REFRESH_AFTER: Duration = Duration::from_secs(45);
const BODY_TTL: Duration = Duration::from_secs(600);
/// After this long a list counts as changed even without an invalidation, since rows can be written by hand or restored
/// from a backup.
const VERSION_TRUST_MAX: Duration = Duration::from_secs(600);
/// Maximum number of cached rows of one list.
pub(super) const ROWS_MAX: usize = 2_000;
/// Typical sizes of cached entries.
const ROW_BYTES: usize = 188;
const BODY_BYTES: usize = 1_000;

/// The rows newer than `Head::before_ms`, as of one version of the list.
#[derive(Debug)]
struct RecentRows {
    version: u64,
    rows: Vec<ListEntry>,
    /// Whether `rows` reaches all the way to `Head::rows`.
    is_complete: bool,
}

/// The cached beginning of a list. Cheap to clone.
#[derive(Clone, Debug)]
pub(super) struct Head {
    /// The list's version before `rows` were read.
    version: u64,
    /// Until this time, an unchanged version shows that `rows` are valid.
    trusted_until: Instant,
    /// When `rows` were last known to be valid.
    valid_at: Arc<Mutex<Instant>>,
    /// Whether a refresh has been started.
    is_refreshing: Arc<AtomicBool>,
    /// Number of rows that were read past the head and could not be cached.
    missed: Arc<AtomicUsize>,
    recent: Option<Arc<RecentRows>>,
    /// All of `rows` are older than this Unix time.
    pub(super) before_ms: u64,
    /// Contiguous rows, newest first.
    rows: Arc<[ListEntry]>,
    /// Whether `rows` reaches the end of the list.
    pub(super) is_complete: bool,
}

/// Whether a row sorts after a cursor.
fn is_after(entry: &ListEntry, (at_ms, id): &Cursor) -> bool {
    (entry.at_ms, id.as_str()) < (*at_ms, &*entry.auction)
}

impl Head {
    /// Builds a head from the result of a query for the newest `limit` rows.
    pub(super) fn new(rows: &[ListEntry], limit: usize, version: Version, now_ms: u64) -> Head {
        let before_ms = now_ms.saturating_sub(LATE_MS).max(1);
        let old = rows.partition_point(|entry| entry.at_ms >= before_ms);
        Head {
            version: version.number,
            trusted_until: Instant::now() + VERSION_TRUST_MAX,
            valid_at: Arc::new(Mutex::new(Instant::now())),
            is_refreshing: Arc::default(),
            missed: Arc::default(),
            recent: None,
            before_ms,
            rows: rows[old..].into(),
            is_complete: rows.len() < limit,
        }
    }

    /// The first `count` recent rows, or all if there are fewer. `None` unless they are cached at this version.
    pub(super) fn recent(&self, version: Version, count: usize) -> Option<&[ListEntry]> {
        let recent = self.recent.as_ref().filter(|recent| recent.version == version.number)?;
        recent
            .rows
            .get(..count)
            .or(recent.is_complete.then_some(&recent.rows[..]))
    }

    /// A copy with these recent rows, from a query for `limit` of them.
    pub(super) fn with_recent(&self, rows: &[ListEntry], limit: usize, version: Version) -> Head {
        let recent = RecentRows {
            version: version.number,
            rows: rows.to_vec(),
            is_complete: rows.len() < limit,
        };
        Head {
            recent: Some(Arc::new(recent)),
            ..self.clone()
        }
    }

    /// The cursor just before the head's first row.
    pub(super) fn start(&self) -> Cursor {
        (self.before_ms - 1, String::new())
    }

    /// Up to `count` cached rows after a cursor.
    pub(super) fn rows_after(&self, after: Option<&Cursor>, count: usize) -> &[ListEntry] {
        let from = after.map_or(0, |place| self.rows.partition_point(|entry| !is_after(entry, place)));
        let cached = &self.rows[from..];
        &cached[..cached.len().min(count)]
    }

    /// A copy extended by `more`, the result of a query for `limit` rows after `last`. `None` if they are not
    /// contiguous with the head or do not fit.
    pub(super) fn extended(&self, last: &Cursor, more: &[ListEntry], limit: usize) -> Option<Head> {
        let follows = match self.rows.last() {
            Some(entry) => entry.cursor() == *last,
            None => *last == self.start(),
        };
        let fits = self.rows.len() + more.len() <= ROWS_MAX;
        (follows && fits).then(|| Head {
            rows: self.rows.iter().chain(more).cloned().collect(),
            is_complete: more.len() < limit,
            ..self.clone()
        })
    }

    /// Whether the caller should refresh the head. Returns true at most once.
    pub(super) fn claim_refresh(&self) -> bool {
        self.valid_at.lock().elapsed() >= REFRESH_AFTER && !self.is_refreshing.swap(true, Relaxed)
    }

    /// Counts rows that were read past the head, and returns whether the caller should load it in full. Returns true at
    /// most once.
    pub(super) fn record_miss(&self, rows: usize) -> bool {
        let has_room = self.rows.len() <= ROWS_MAX / 2;
        has_room && self.missed.fetch_add(rows, Relaxed) + rows >= ROWS_MAX && !self.is_refreshing.swap(true, Relaxed)
    }

    /// Number of cached rows.
    pub(super) fn len(&self) -> usize {
        self.rows.len()
    }
}

/// Weighs a head by its number of rows.
#[derive(Clone)]
struct RowWeighter;

impl Weighter<String, Head> for RowWeighter {
    fn weight(&self, _: &String, head: &Head) -> u64 {
        let recent = head.recent.as_ref().map_or(0, |recent| recent.rows.len());
        (1 + recent + head.rows.len()) as u64
    }
}

pub(super) struct ReadCache {
    heads: Cache<String, Head, RowWeighter>,
    bodies: Cache<String, (Instant, Arc<str>)>,
}

impl ReadCache {
    /// Gives three eighths of `cache_bytes` to rows and half to bodies. `BucketIndex` has the rest.
    pub(super) fn new(cache_bytes: usize) -> ReadCache {
        let rows = cache_bytes / 8 * 3 / ROW_BYTES;
        ReadCache {
            heads: Cache::with_weighter(rows / ROWS_MAX, rows as u64, RowWeighter),
            bodies: Cache::new(cache_bytes / 2 / BODY_BYTES),
        }
    }

    /// The cached head of a list, if it is still valid given the list's current version.
    pub(super) fn head(&self, list: &str, version: Version) -> Option<Head> {
        self.heads.get(list).filter(|head| {
            let mut valid_at = head.valid_at.lock();
            if let Some(as_of) = version.as_of.filter(|_| version.number == head.version) {
                *valid_at = as_of.min(head.trusted_until).max(*valid_at);
            }
            valid_at.elapsed() < HEAD_TTL
        })
    }

    /// Caches a head, unless a newer one was loaded while the caller extended the old one.
    pub(super) fn put_head(&self, list: &str, head: Head) {
        let is_outdated = self
            .heads
            .peek(list)
            .is_some_and(|current| current.version > head.version);
        if !TRANSIENT_LISTS.contains(&list) && !is_outdated {
            self.heads.insert(list.to_owned(), head);
        }
    }

    /// The cached JSON of each auction.
    pub(super) fn bodies(&self, auctions: &[String]) -> Vec<Option<String>> {
        let now = Instant::now();
        let cached = |auction: &String| {
            let (read_at, body) = self.bodies.get(auction)?;
            (now - read_at < BODY_TTL).then(|| String::from(&*body))
        };
        auctions.iter().map(cached).collect()
    }

    pub(super) fn put_body(&self, auction: &str, body: Arc<str>) {
        self.bodies.insert(auction.to_owned(), (Instant::now(), body));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn rows(ids: std::ops::Range<u64>) -> Vec<ListEntry> {
        // Two rows per timestamp.
        let row = |n: u64| ListEntry {
            at_ms: 1_000_000 - n / 2,
            auction: format!("a{n:03}").into(),
            search_fields: "".into(),
        };
        ids.map(row).collect()
    }

    fn version(number: u64) -> Version {
        let as_of = Some(Instant::now());
        Version { number, as_of }
    }

    #[test]
    fn a_head_extends_only_contiguously() {
        let all = rows(0..20);
        // The first four rows are too recent for the head.
        let head = Head::new(&all[..10], 10, version(1), 999_999 + LATE_MS);
        assert_eq!((head.rows_after(None, 9), head.is_complete), (&all[4..10], false));
        assert_eq!(head.rows_after(Some(&all[6].cursor()), 2), &all[7..9]);
        assert!(head.rows_after(Some(&all[15].cursor()), 2).is_empty());

        let last = all[9].cursor();
        assert!(head.extended(&all[10].cursor(), &all[11..], 9).is_none(), "a gap");
        assert!(
            head.extended(&last, &rows(10..2_010), ROWS_MAX).is_none(),
            "too many rows"
        );
        let longer = head.extended(&last, &all[10..], 11).unwrap();
        assert_eq!((longer.rows_after(None, 99), longer.is_complete), (&all[4..], true));

        let none = Head::new(&all[..2], 2, version(1), 1_000_000 + LATE_MS);
        let by_time = (all[8].at_ms, String::new());
        assert!(
            none.extended(&by_time, &all[8..], 12).is_none(),
            "a gap before the first"
        );
        let first_rows = none.extended(&none.start(), &all[2..5], 3);
        assert_eq!(first_rows.unwrap().rows_after(None, 9), &all[2..5]);
    }

    #[test]
    fn a_head_is_refreshed_once_before_it_expires() {
        let head = Head::new(&rows(0..9), 10, version(1), 999_999 + LATE_MS);
        assert!(!head.claim_refresh());
        *head.valid_at.lock() = Instant::now().checked_sub(REFRESH_AFTER).unwrap();
        assert!(
            head.claim_refresh() && !head.claim_refresh(),
            "only the first caller refreshes"
        );
    }

    #[test]
    fn enough_misses_trigger_one_full_load() {
        let half = ROWS_MAX / 2;
        // Rows in the head, and whether each of three misses of `ROWS_MAX / 2` rows triggers a full load.
        for (has, expected) in [
            (0, [false, true, false]),
            (half, [false, true, false]),
            (half + 1, [false; 3]),
        ] {
            let head = Head::new(&rows(0..has as u64), has, version(1), 2_000_000);
            assert_eq!([half; 3].map(|rows| head.record_miss(rows)), expected, "{has}");
        }
    }

    #[test]
    fn an_old_head_is_served_while_its_version_is_current() {
        let unpolled = Version { number: 1, as_of: None };
        // Current version, age of the head (read at version 1), whether it is served.
        for (now, ago, is_served) in [
            (version(1), HEAD_TTL, true),
            (version(2), HEAD_TTL, false),
            (unpolled, HEAD_TTL, false),
            (version(1), VERSION_TRUST_MAX + HEAD_TTL, false),
        ] {
            let (cache, mut head) = (ReadCache::new(crate::CQL_CACHE_BYTES), Head::new(&[], 1, version(1), 0));
            *head.valid_at.lock() -= ago;
            head.trusted_until -= ago;
            cache.put_head("all", head);
            assert_eq!(cache.head("all", now).is_some(), is_served, "{now:?}");
        }
    }

    #[test]
    fn recent_rows_are_served_only_at_their_version_and_length() {
        // Three rows were returned. Query limit, current version, rows requested, rows served.
        for (limit, now, count, cached) in [(3, 1, 2, Some(2)), (3, 1, 4, None), (4, 1, 9, Some(3)), (4, 2, 2, None)] {
            let head = Head::new(&[], 1, version(0), 0).with_recent(&rows(0..3), limit, version(1));
            assert_eq!(head.recent(version(now), count).map(<[ListEntry]>::len), cached);
        }
    }
}
