//! Time bucketing of lists, which bounds the size of partitions and keeps a list's newest rows together. The schema
//! calls a bucket a `span`.
//!
//! The `spans` table indexes the buckets in which a list has rows, and is written before the rows. Every row eventually
//! leaves `live` and `scheduled`, so a reader that finds an old, empty bucket of those lists prunes it from the index.
//! Otherwise each search would read every day since the beginning. An auction that is archived late can still add a row
//! to such a bucket, so writers always rewrite the index entry of a past day.

use parking_lot::Mutex;
use std::{
    collections::{HashMap, HashSet},
    time::{Duration, Instant, SystemTime, UNIX_EPOCH},
};

const HOUR_MS: u64 = 3_600_000;
const DAY_MS: u64 = 24 * HOUR_MS;
/// Bucket width of a chat. A room accepts at most 500 messages a second, so a partition has at most 150,000 rows.
const CHAT_MS: u64 = 5 * 60_000;
/// `age = AGE_BASE - at_ms`, so that ascending order is newest first.
const AGE_BASE: u64 = 1 << 53;
/// This list has high churn. It is spread over several partitions, because its tombstones would slow down reads of one.
const HOT_LIST: &str = "live";
const HOT_PARTITIONS: i32 = 8;
/// Lists that every row eventually leaves.
pub(super) const TRANSIENT_LISTS: [&str; 2] = [HOT_LIST, "scheduled"];
/// An index entry younger than this is not pruned: its row may still be in flight, and clocks differ.
pub(super) const PRUNE_GRACE_MS: u64 = HOUR_MS;
/// Typical size of one list's entries in `BucketIndex`.
const LIST_BYTES: usize = 250;
/// How long the buckets of a list are cached.
const INDEX_TTL: Duration = Duration::from_secs(10);

/// Number of partitions in one bucket of a list.
pub(super) fn partitions(list: &str) -> i32 {
    if list == HOT_LIST { HOT_PARTITIONS } else { 1 }
}

/// The partition of a bucket that holds an auction.
pub(super) fn partition(list: &str, auction: &str) -> i32 {
    let sum = auction
        .bytes()
        .fold(0_i32, |sum, byte| sum.wrapping_mul(31).wrapping_add(i32::from(byte)));
    sum.rem_euclid(partitions(list))
}

/// The bucket of a time. Buckets are five minutes wide for a chat, a day for global lists and 30 days for others.
pub(super) fn bucket(list: &str, at_ms: u64) -> i32 {
    let width = match list.split_once('/') {
        Some(("chat", _)) => CHAT_MS,
        Some(_) => 30 * DAY_MS,
        None => DAY_MS,
    };
    i32::try_from(at_ms / width).unwrap_or(i32::MAX)
}

/// How many buckets ago `one` was current.
fn buckets_since(list: &str, one: i32) -> i32 {
    bucket(list, wall_ms()).saturating_sub(one)
}

pub(super) fn wall_ms() -> u64 {
    let wall = SystemTime::now().duration_since(UNIX_EPOCH);
    wall.map_or(0, |wall| wall.as_millis() as u64)
}

pub(super) fn age(at_ms: u64) -> i64 {
    AGE_BASE.saturating_sub(at_ms).cast_signed()
}

pub(super) fn at_ms(age: i64) -> u64 {
    AGE_BASE.saturating_sub(age.cast_unsigned())
}

/// An in-memory cache of the bucket index.
pub(super) struct BucketIndex {
    lists_max: usize,
    /// Index entries that this process has written.
    marked: Mutex<HashSet<(String, i32)>>,
    /// Each list's buckets, newest first, and when they were read.
    cached: Mutex<HashMap<String, (Instant, Vec<i32>)>>,
}

impl BucketIndex {
    /// Uses an eighth of `cache_bytes`.
    pub(super) fn new(cache_bytes: usize) -> BucketIndex {
        BucketIndex {
            lists_max: cache_bytes / 8 / LIST_BYTES,
            marked: Mutex::default(),
            cached: Mutex::default(),
        }
    }

    pub(super) fn is_marked(&self, list: &str, bucket: i32) -> bool {
        // Another node may have pruned the entry.
        let may_be_gone = TRANSIENT_LISTS.contains(&list) && buckets_since(list, bucket) > 0;
        !may_be_gone && self.marked.lock().contains(&(list.to_owned(), bucket))
    }

    /// Whether the caller should prune this empty bucket from the index. Returns true once, and only a day after
    /// writers stopped relying on the entry, by when their rows have arrived.
    pub(super) fn claim_prune(&self, list: &str, bucket: i32) -> bool {
        if !TRANSIENT_LISTS.contains(&list) || buckets_since(list, bucket) < 2 {
            return false;
        }
        let mut cached = self.cached.lock();
        let Some((_, buckets)) = cached.get_mut(list) else {
            return false;
        };
        let position = buckets.iter().position(|one| *one == bucket);
        position.map(|position| buckets.remove(position)).is_some()
    }

    pub(super) fn mark(&self, list: &str, bucket: i32) {
        let mut marked = self.marked.lock();
        if marked.len() >= self.lists_max {
            marked.clear();
        }
        marked.insert((list.to_owned(), bucket));
        // Read your own writes.
        if let Some((_, buckets)) = self.cached.lock().get_mut(list) {
            *buckets = with_bucket(buckets, bucket);
        }
    }

    /// The cached buckets of a list, newest first, unless they expired. Always includes the current bucket, which may
    /// have just been created.
    pub(super) fn get(&self, list: &str) -> Option<Vec<i32>> {
        let cached = self.cached.lock();
        let (_, buckets) = cached.get(list).filter(|(at, _)| at.elapsed() < INDEX_TTL)?;
        Some(with_bucket(buckets, bucket(list, wall_ms())))
    }

    /// Evicts a list's buckets. A read whose rows will be cached for long must not miss a bucket that another node just
    /// created.
    pub(super) fn evict(&self, list: &str) {
        self.cached.lock().remove(list);
    }

    /// Caches a list's buckets. An empty result is not cached, so that a new list is found as soon as it exists.
    pub(super) fn insert(&self, list: &str, buckets: Vec<i32>) -> Vec<i32> {
        if !buckets.is_empty() {
            let mut cached = self.cached.lock();
            if cached.len() >= self.lists_max {
                cached.clear();
            }
            // Merge with the cached value, which may come from a newer query.
            let known = cached.get(list).filter(|(at, _)| at.elapsed() < INDEX_TTL);
            let known = known.into_iter().flat_map(|(_, known)| known);
            let all = known.fold(buckets.clone(), |all, one| with_bucket(&all, *one));
            cached.insert(list.to_owned(), (Instant::now(), all));
        }
        buckets
    }
}

/// Inserts a bucket into a list sorted newest first.
fn with_bucket(buckets: &[i32], one: i32) -> Vec<i32> {
    let mut buckets = buckets.to_vec();
    if let Err(position) = buckets.binary_search_by(|bucket| one.cmp(bucket)) {
        buckets.insert(position, one);
    }
    buckets
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_stale_result_does_not_hide_a_bucket() {
        let index = BucketIndex::new(crate::CQL_CACHE_BYTES);
        index.insert("all", vec![9, 4]);
        index.insert("all", vec![9]);
        assert!(index.get("all").is_some_and(|known| known.ends_with(&[9, 4])));
    }

    #[test]
    fn lists_are_bucketed_by_time() {
        // List, bucket width in days.
        for (list, days) in [("all", 1), ("live", 1), ("seller/ann", 30), ("orders/ann", 30)] {
            let first = bucket(list, 60 * DAY_MS);
            assert_eq!(bucket(list, (60 + days) * DAY_MS - 1), first, "{list}");
            assert_eq!(bucket(list, (60 + days) * DAY_MS), first + 1, "{list}");
        }
        let chat = [0, 1].map(|ms| bucket("chat/jar", HOUR_MS - 1 + ms));
        assert_eq!(chat, [11, 12], "five minutes");
        assert_eq!((at_ms(age(77)), age(5) > age(6)), (77, true));
    }

    #[test]
    fn live_auctions_spread_over_all_partitions() {
        // List, number of partitions.
        for (list, count) in [("live", HOT_PARTITIONS), ("all", 1)] {
            let reached: HashSet<i32> = (0..100).map(|n| partition(list, &format!("lot-{n}"))).collect();
            assert_eq!(reached, (0..count).collect::<HashSet<_>>(), "{list}");
        }
    }

    #[test]
    fn cached_buckets_include_the_current_one() {
        assert_eq!(with_bucket(&[9, 5, 2], 7), [9, 7, 5, 2]);
        assert_eq!(with_bucket(&[9, 5, 2], 5), [9, 5, 2]);
        let index = BucketIndex::new(crate::CQL_CACHE_BYTES);
        index.insert("all", vec![3, 1]);
        assert!(index.get("all").is_some_and(|buckets| buckets[1..] == [3, 1]));
        index.insert("word/new", Vec::new());
        assert_eq!(index.get("word/new"), None);
    }

    #[test]
    fn old_empty_buckets_are_pruned_once() {
        let index = BucketIndex::new(crate::CQL_CACHE_BYTES);
        // List, age in days, whether writers rely on the entry, whether it is pruned.
        for (list, ago, relied, pruned) in [
            ("live", 0, true, false),
            ("live", 1, false, false),
            ("live", 2, false, true),
            ("scheduled", -9, true, false),
            ("scheduled", 400, false, true),
            ("all", 400, true, false),
        ] {
            let day = bucket(list, wall_ms()) - ago;
            index.insert(list, vec![day]);
            index.mark(list, day);
            assert_eq!(index.is_marked(list, day), relied, "{list} {ago}");
            assert_eq!(index.claim_prune(list, day), pruned, "{list} {ago}");
            assert!(!index.claim_prune(list, day), "{list} {ago}: twice");
        }
    }
}
