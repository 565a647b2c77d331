//! What was read a moment ago, and hardly changes any more: the older rows of lists, and what is shown of auctions that are over.
//!
//! ```text
//!   newest                                before_ms                                             oldest
//!     | `Young`: until the list changes     | `Head::rows`: until HOLD after the list changed    | asked for
//! ```
//!
//! Rows come in at the beginning of a list, since they are sorted by time. What comes late (an archive that was away for longer than `LATE_MS`)
//! is seen when the head is read anew. Whether a list has changed says `news`; where that is silent, it has. Lists that rows leave (`live`, `scheduled`) have no place here.
//!
//! A head grows by the pages that follow on it. People also begin further on (by a time, or with a cursor that another node gave): once they have
//! been read as many rows as a head may have, it is read whole. So reading ahead at most doubles what a database has to give.

use super::{news::Version, spans::PASSING};
use crate::{Entry, Place};
use parking_lot::Mutex;
use quick_cache::{Weighter, sync::Cache};
use std::{
    sync::{
        Arc,
        atomic::{AtomicBool, AtomicUsize, Ordering::Relaxed},
    },
    time::{Duration, Instant},
};

/// Rows that are younger may still come, ms.
const LATE_MS: u64 = 60_000;
/// How long what may have changed is believed: rows, and bodies.
const HOLD: Duration = Duration::from_secs(60);
/// Lists that are still asked for then are read anew meanwhile: nobody waits for hundreds of rows.
const RENEW: Duration = Duration::from_secs(45);
const HOLD_BODY: Duration = Duration::from_secs(600);
/// After so long a list counts as changed, whatever the news say: rows may be written by hand, or come from a backup.
const SAME_MAX: Duration = Duration::from_secs(600);
/// Cached rows of one list.
pub(super) const ROWS_MAX: usize = 2_000;
/// Typical sizes of cached entries.
const ROW_BYTES: usize = 188;
const BODY_BYTES: usize = 1_000;

/// The newest rows of a list, as they were at a version of it.
#[derive(Debug)]
struct Young {
    version: u64,
    rows: Vec<Entry>,
    /// There are no others before `Head::rows`.
    is_whole: bool,
}

/// The beginning of a list. Cheap to clone.
#[derive(Clone, Debug)]
pub(super) struct Head {
    /// Of the list, before `rows` were read.
    version: u64,
    /// News vouch for them until then.
    same_until: Instant,
    /// When they were last known to be true.
    true_at: Arc<Mutex<Instant>>,
    /// Somebody reads it anew.
    is_renewed: Arc<AtomicBool>,
    /// Rows that were read further on, and couldn't be kept.
    missed: Arc<AtomicUsize>,
    young: Option<Arc<Young>>,
    /// All rows are older, unix ms.
    pub(super) before_ms: u64,
    /// The newest first, without a gap.
    rows: Arc<[Entry]>,
    /// There are no others.
    pub(super) is_whole: bool,
}

/// Whether a row comes after a place.
fn is_behind(entry: &Entry, (at_ms, id): &Place) -> bool {
    (entry.at_ms, id.as_str()) < (*at_ms, &*entry.auction)
}

impl Head {
    /// Of the newest rows, where so many were asked for.
    pub(super) fn of(rows: &[Entry], asked: usize, version: Version, now_ms: u64) -> Head {
        let before_ms = now_ms.saturating_sub(LATE_MS).max(1);
        let old = rows.partition_point(|entry| entry.at_ms >= before_ms);
        Head {
            version: version.number,
            same_until: Instant::now() + SAME_MAX,
            true_at: Arc::new(Mutex::new(Instant::now())),
            is_renewed: Arc::default(),
            missed: Arc::default(),
            young: None,
            before_ms,
            rows: rows[old..].into(),
            is_whole: rows.len() < asked,
        }
    }

    /// So many of the rows from `before_ms` on, or all of them, if they were read at this version.
    pub(super) fn young(&self, version: Version, many: usize) -> Option<&[Entry]> {
        let young = self.young.as_ref().filter(|young| young.version == version.number)?;
        young.rows.get(..many).or(young.is_whole.then_some(&young.rows[..]))
    }

    /// The same with those rows, where so many were asked for.
    pub(super) fn with_young(&self, rows: &[Entry], asked: usize, version: Version) -> Head {
        let young = Young {
            version: version.number,
            rows: rows.to_vec(),
            is_whole: rows.len() < asked,
        };
        Head {
            young: Some(Arc::new(young)),
            ..self.clone()
        }
    }

    /// The place that all its rows are behind.
    pub(super) fn beginning(&self) -> Place {
        (self.before_ms - 1, String::new())
    }

    /// What is known behind a place, at most so many rows.
    pub(super) fn behind(&self, after: Option<&Place>, many: usize) -> &[Entry] {
        let from = after.map_or(0, |place| self.rows.partition_point(|entry| !is_behind(entry, place)));
        let known = &self.rows[from..];
        &known[..known.len().min(many)]
    }

    /// The same with the rows behind `last`, if they follow on it and there is room. `asked`: so many were asked for.
    pub(super) fn with(&self, last: &Place, more: &[Entry], asked: usize) -> Option<Head> {
        let follows = match self.rows.last() {
            Some(entry) => entry.place() == *last,
            None => *last == self.beginning(),
        };
        let fits = self.rows.len() + more.len() <= ROWS_MAX;
        (follows && fits).then(|| Head {
            rows: self.rows.iter().chain(more).cloned().collect(),
            is_whole: more.len() < asked,
            ..self.clone()
        })
    }

    /// Whether it is to be read anew: once yes, then no more.
    pub(super) fn is_due(&self) -> bool {
        self.true_at.lock().elapsed() >= RENEW && !self.is_renewed.swap(true, Relaxed)
    }

    /// So many rows were read that don't follow on it. Whether it is to be read whole: once yes, then no more.
    pub(super) fn misses(&self, rows: usize) -> bool {
        let has_room = self.rows.len() <= ROWS_MAX / 2;
        has_room && self.missed.fetch_add(rows, Relaxed) + rows >= ROWS_MAX && !self.is_renewed.swap(true, Relaxed)
    }

    /// How many rows it has.
    pub(super) fn len(&self) -> usize {
        self.rows.len()
    }
}

/// A head weighs as much as it has rows.
#[derive(Clone)]
struct Rows;

impl Weighter<String, Head> for Rows {
    fn weight(&self, _: &String, head: &Head) -> u64 {
        let young = head.young.as_ref().map_or(0, |young| young.rows.len());
        (1 + young + head.rows.len()) as u64
    }
}

pub(super) struct Shelf {
    heads: Cache<String, Head, Rows>,
    bodies: Cache<String, (Instant, Arc<str>)>,
}

impl Shelf {
    /// Gives three eighths of `cache_bytes` to rows and half to bodies. `Spans` has the rest.
    pub(super) fn new(cache_bytes: usize) -> Shelf {
        let rows = cache_bytes / 8 * 3 / ROW_BYTES;
        Shelf {
            heads: Cache::with_weighter(rows / ROWS_MAX, rows as u64, Rows),
            bodies: Cache::new(cache_bytes / 2 / BODY_BYTES),
        }
    }

    /// What may be believed of a list that is at this version.
    pub(super) fn head(&self, list: &str, version: Version) -> Option<Head> {
        self.heads.get(list).filter(|head| {
            let mut true_at = head.true_at.lock();
            if let Some(as_of) = version.as_of.filter(|_| version.number == head.version) {
                *true_at = as_of.min(head.same_until).max(*true_at);
            }
            true_at.elapsed() < HOLD
        })
    }

    /// Unless the list was read anew while somebody added to its old head.
    pub(super) fn keep(&self, list: &str, head: Head) {
        let is_outdated = self.heads.peek(list).is_some_and(|kept| kept.version > head.version);
        if !PASSING.contains(&list) && !is_outdated {
            self.heads.insert(list.to_owned(), head);
        }
    }

    /// What is known of each of these auctions.
    pub(super) fn bodies(&self, auctions: &[String]) -> Vec<Option<String>> {
        let now = Instant::now();
        let known = |auction: &String| {
            let (read, body) = self.bodies.get(auction)?;
            (now - read < HOLD_BODY).then(|| String::from(&*body))
        };
        auctions.iter().map(known).collect()
    }

    pub(super) fn keep_body(&self, auction: &str, body: Arc<str>) {
        self.bodies.insert(auction.to_owned(), (Instant::now(), body));
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    fn rows(ids: std::ops::Range<u64>) -> Vec<Entry> {
        // Two at each moment.
        let row = |n: u64| Entry {
            at_ms: 1_000_000 - n / 2,
            auction: format!("a{n:03}").into(),
            told: "".into(),
        };
        ids.map(row).collect()
    }

    fn version(number: u64) -> Version {
        let as_of = Some(Instant::now());
        Version { number, as_of }
    }

    #[test]
    fn a_head_goes_on_without_a_gap() {
        let all = rows(0..20);
        // The first four are too new.
        let head = Head::of(&all[..10], 10, version(1), 999_999 + LATE_MS);
        assert_eq!((head.behind(None, 9), head.is_whole), (&all[4..10], false));
        assert_eq!(head.behind(Some(&all[6].place()), 2), &all[7..9]);
        assert!(head.behind(Some(&all[15].place()), 2).is_empty());

        let last = all[9].place();
        assert!(head.with(&all[10].place(), &all[11..], 9).is_none(), "a gap");
        assert!(head.with(&last, &rows(10..2_010), ROWS_MAX).is_none(), "no room");
        let longer = head.with(&last, &all[10..], 11).unwrap();
        assert_eq!((longer.behind(None, 99), longer.is_whole), (&all[4..], true));

        let none = Head::of(&all[..2], 2, version(1), 1_000_000 + LATE_MS);
        let by_time = (all[8].at_ms, String::new());
        assert!(none.with(&by_time, &all[8..], 12).is_none(), "a gap before the first");
        let begun = none.with(&none.beginning(), &all[2..5], 3);
        assert_eq!(begun.unwrap().behind(None, 9), &all[2..5]);
    }

    #[test]
    fn a_head_is_read_anew_once_before_it_is_too_old() {
        let head = Head::of(&rows(0..9), 10, version(1), 999_999 + LATE_MS);
        assert!(!head.is_due());
        *head.true_at.lock() = Instant::now().checked_sub(RENEW).unwrap();
        assert!(head.is_due() && !head.is_due(), "whoever comes first sees to it");
    }

    #[test]
    fn a_head_is_read_whole_once_as_much_was_read_behind_it() {
        let half = ROWS_MAX / 2;
        // rows that it has | after each of three times half as many as it may have, whether it is read whole
        for (has, wanted) in [
            (0, [false, true, false]),
            (half, [false, true, false]),
            (half + 1, [false; 3]),
        ] {
            let head = Head::of(&rows(0..has as u64), has, version(1), 2_000_000);
            assert_eq!([half; 3].map(|rows| head.misses(rows)), wanted, "{has}");
        }
    }

    #[test]
    fn an_old_head_is_believed_while_its_list_is_known_to_be_the_same() {
        let silence = Version { number: 1, as_of: None };
        // the list's version now | how long ago it was read, at version 1 | believed
        for (now, ago, is_believed) in [
            (version(1), HOLD, true),
            (version(2), HOLD, false),
            (silence, HOLD, false),
            (version(1), SAME_MAX + HOLD, false),
        ] {
            let (shelf, mut head) = (Shelf::new(crate::CQL_CACHE_BYTES), Head::of(&[], 1, version(1), 0));
            *head.true_at.lock() -= ago;
            head.same_until -= ago;
            shelf.keep("all", head);
            assert_eq!(shelf.head("all", now).is_some(), is_believed, "{now:?}");
        }
    }

    #[test]
    fn young_rows_are_known_at_their_version_and_as_far_as_they_were_read() {
        // Three came of so many that were asked for | version now | wanted | known
        for (asked, now, wanted, known) in [(3, 1, 2, Some(2)), (3, 1, 4, None), (4, 1, 9, Some(3)), (4, 2, 2, None)] {
            let head = Head::of(&[], 1, version(0), 0).with_young(&rows(0..3), asked, version(1));
            assert_eq!(head.young(version(now), wanted).map(<[Entry]>::len), known);
        }
    }
}
