//! A byte-bounded cache of HLS files with request coalescing (single flight) and a limit on waiting requests.
//!
//! Unlike `SharedCache`, it fetches in a task of its own, because an origin holds a request for seconds and the client
//! that started it may leave. It also never evicts a fetch in flight.

use admission::{FairShare, SharePermit};
use auction::AuctionId;
use futures_util::{
    FutureExt,
    future::{BoxFuture, Shared},
};
use parking_lot::Mutex;
use placement::NodeId;
use router_core::{
    metrics,
    ports::{HlsError, HlsFile, HlsRequest},
};
use std::{
    collections::{BTreeSet, HashMap},
    net::IpAddr,
    panic::AssertUnwindSafe,
    sync::Arc,
    time::Duration,
};
use tokio::time::{Instant, timeout};

/// Longer than the 10 s for which an origin may hold a request.
const FETCH_TIMEOUT: Duration = Duration::from_secs(12);
/// An audience requests a live file within a few seconds.
const TTL_MAX: Duration = Duration::from_secs(10);
/// A file is kept for this fraction of its `max_age`, because downstream caches start counting again from zero.
const TTL_DIVISOR: u32 = 4;
/// The approximate size of an entry without its body, so that small files are bounded too.
const ENTRY_BYTES: usize = 512;

type FetchResult = Result<HlsFile, HlsError>;
type Flight = Shared<BoxFuture<'static, FetchResult>>;

/// Identifies a response.
#[derive(Clone, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub(super) struct FileKey {
    pub(super) auction: AuctionId,
    pub(super) origin: NodeId,
    pub(super) request: HlsRequest,
    /// Playlists are cached compressed, so that an audience costs one compression.
    pub(super) is_gzip: bool,
}

/// A key is in at most one of `flights` and `files`.
#[derive(Default)]
struct Entries {
    flights: HashMap<FileKey, Flight>,
    files: HashMap<FileKey, HlsFile>,
    expiries: BTreeSet<(Instant, FileKey)>,
    bytes: usize,
}

fn weight(file: &HlsFile) -> usize {
    file.body.len() + ENTRY_BYTES
}

impl Entries {
    /// Removes the expired files, and then those closest to expiry until the rest fit in `bytes_max`.
    fn evict(&mut self, bytes_max: usize) {
        let now = Instant::now();
        while let Some((expiry, _)) = self.expiries.first()
            && (*expiry <= now || self.bytes > bytes_max)
        {
            let file = self.expiries.pop_first().and_then(|(_, key)| self.files.remove(&key));
            self.bytes -= file.as_ref().map_or(0, weight);
        }
    }
}

enum Lookup {
    Cached(HlsFile),
    /// The fetch's task holds the permit.
    Started(Flight),
    Joined(Flight, SharePermit),
}

pub(super) struct FileCache {
    entries: Mutex<Entries>,
    bytes_max: usize,
    /// One permit for each fetch, and one for each further request that waits for it.
    held: FairShare,
}

impl FileCache {
    pub(super) fn new(bytes_max: usize, held_max: usize) -> FileCache {
        FileCache {
            entries: Mutex::default(),
            bytes_max,
            held: FairShare::new(held_max),
        }
    }

    /// Returns a file from the cache, from a fetch in flight, or from `fetch`. Errors are shared but not cached.
    /// Returns `Busy` instead of waiting if too many requests are held, in all or for `client`.
    pub(super) async fn get<F>(
        self: &Arc<Self>,
        key: &FileKey,
        client: Option<IpAddr>,
        fetch: impl Fn() -> F,
    ) -> FetchResult
    where
        F: Future<Output = FetchResult> + Send + 'static,
    {
        let mut may_predate_request = true;
        loop {
            let (source, result) = match self.look_up(key, client, &fetch) {
                Some(Lookup::Cached(file)) => ("cache", Ok(file)),
                Some(Lookup::Started(flight)) => ("origin", flight.await),
                Some(Lookup::Joined(flight, _permit)) => match flight.await {
                    // The client may have seen media that this playlist lacks. The next fetch starts after its request.
                    Ok(file) if file.max_age.is_zero() && may_predate_request => {
                        may_predate_request = false;
                        continue;
                    }
                    result => ("coalesced", result),
                },
                None => ("shed", Err(HlsError::Busy)),
            };
            metrics::hls_request(source);
            return result;
        }
    }

    /// `None` if the request would have to wait, and no permit is free.
    fn look_up<F>(self: &Arc<Self>, key: &FileKey, client: Option<IpAddr>, fetch: impl FnOnce() -> F) -> Option<Lookup>
    where
        F: Future<Output = FetchResult> + Send + 'static,
    {
        let mut entries = self.entries.lock();
        entries.evict(self.bytes_max);
        if let Some(file) = entries.files.get(key) {
            return Some(Lookup::Cached(file.clone()));
        }
        let permit = self.held.try_acquire(client)?;
        if let Some(flight) = entries.flights.get(key) {
            return Some(Lookup::Joined(flight.clone(), permit));
        }
        let (cache, task_key, fetching) = (self.clone(), key.clone(), fetch());
        let task = tokio::spawn(async move {
            // Even after a panic the flight must end, or it would answer for its key forever.
            let result = match timeout(FETCH_TIMEOUT, AssertUnwindSafe(fetching).catch_unwind()).await {
                Ok(Ok(result)) => result,
                Ok(Err(_)) | Err(_) => Err(HlsError::Unavailable),
            };
            cache.finish(task_key, &result);
            drop(permit);
            result
        });
        let flight: Flight = task
            .map(|joined| joined.unwrap_or(Err(HlsError::Unavailable)))
            .boxed()
            .shared();
        entries.flights.insert(key.clone(), flight.clone());
        Some(Lookup::Started(flight))
    }

    fn finish(&self, key: FileKey, result: &FetchResult) {
        let mut entries = self.entries.lock();
        entries.flights.remove(&key);
        if let Ok(file) = result {
            let ttl = (file.max_age / TTL_DIVISOR).min(TTL_MAX);
            entries.bytes += weight(file);
            entries.expiries.insert((Instant::now() + ttl, key.clone()));
            entries.files.insert(key, file.clone());
            entries.evict(self.bytes_max);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use auction::Id;
    use futures_util::future::join_all;
    use std::sync::atomic::{AtomicU8, Ordering};
    use tokio::time::sleep;

    const BODY_BYTES: usize = 1_000;
    const SECOND: Duration = Duration::from_secs(1);

    /// A cache in front of an origin that fills each body with the number of the fetch.
    struct Setup {
        cache: Arc<FileCache>,
        fetches: AtomicU8,
        delay: Duration,
        /// The `max_age` of every file, or the error.
        outcome: Result<Duration, HlsError>,
    }

    impl Setup {
        fn new(files_max: usize, held_max: usize) -> Setup {
            Setup {
                cache: Arc::new(FileCache::new(files_max * (BODY_BYTES + ENTRY_BYTES), held_max)),
                fetches: AtomicU8::new(0),
                delay: SECOND,
                outcome: Ok(SECOND * 3_600),
            }
        }

        /// The number of the fetch that served the request.
        async fn get(&self, file: &str) -> Result<u8, HlsError> {
            self.get_as(None, file).await
        }

        async fn get_as(&self, client: Option<IpAddr>, file: &str) -> Result<u8, HlsError> {
            let key = FileKey {
                auction: Id::parse("tea").unwrap(),
                origin: NodeId(2),
                request: HlsRequest {
                    file: file.into(),
                    ..HlsRequest::default()
                },
                is_gzip: false,
            };
            let fetch = || {
                let body = vec![self.fetches.fetch_add(1, Ordering::Relaxed) + 1; BODY_BYTES].into();
                let result = self.outcome.clone().map(|max_age| HlsFile { body, max_age });
                sleep(self.delay).map(move |()| result)
            };
            self.cache.get(&key, client, fetch).await.map(|file| file.body[0])
        }

        async fn get_all(&self, files: &[&str]) -> Vec<Result<u8, HlsError>> {
            join_all(files.iter().map(|file| self.get(file))).await
        }
    }

    #[tokio::test(start_paused = true)]
    async fn identical_requests_share_a_fetch() {
        let setup = Setup::new(8, 8);
        assert_eq!(setup.get_all(&["a", "b", "a", "a"]).await, [Ok(1), Ok(2), Ok(1), Ok(1)]);
    }

    #[tokio::test(start_paused = true)]
    async fn a_file_is_kept_for_a_quarter_of_its_max_age_and_at_most_ten_seconds() {
        for (max_age, ttl) in [(SECOND * 12, SECOND * 3), (SECOND * 3_600, SECOND * 10)] {
            let setup = Setup {
                outcome: Ok(max_age),
                ..Setup::new(8, 8)
            };
            assert_eq!(setup.get("a").await, Ok(1));
            sleep(ttl - SECOND / 10).await;
            assert_eq!(setup.get("a").await, Ok(1));
            sleep(SECOND / 5).await;
            assert_eq!(setup.get("a").await, Ok(2));
        }
    }

    #[tokio::test(start_paused = true)]
    async fn an_uncacheable_file_is_never_older_than_its_request() {
        let setup = Setup {
            outcome: Ok(Duration::ZERO),
            ..Setup::new(8, 8)
        };
        assert_eq!(setup.get_all(&["a"; 4]).await, [Ok(1), Ok(2), Ok(2), Ok(2)]);
        assert_eq!(setup.get("a").await, Ok(3));
    }

    #[tokio::test(start_paused = true)]
    async fn an_error_is_shared_but_not_cached() {
        let mut setup = Setup {
            outcome: Err(HlsError::NotFound),
            ..Setup::new(8, 8)
        };
        assert_eq!(setup.get_all(&["a"; 3]).await, vec![Err(HlsError::NotFound); 3]);
        setup.outcome = Ok(SECOND);
        assert_eq!(setup.get("a").await, Ok(2));
    }

    #[tokio::test(start_paused = true)]
    async fn the_oldest_file_is_evicted_at_the_byte_limit() {
        let setup = Setup::new(2, 8);
        for (file, fetch) in [("a", 1), ("b", 2), ("c", 3), ("b", 2), ("c", 3), ("a", 4)] {
            assert_eq!(setup.get(file).await, Ok(fetch), "{file}");
        }
        assert_eq!(setup.cache.entries.lock().bytes, setup.cache.bytes_max);
    }

    #[tokio::test(start_paused = true)]
    async fn requests_beyond_the_limit_are_shed_unless_they_are_cached() {
        let setup = Setup::new(8, 2);
        assert_eq!(setup.get("cached").await, Ok(1));
        let results = setup.get_all(&["a", "a", "a", "b", "cached"]).await;
        assert_eq!(results, [Ok(2), Ok(2), Err(HlsError::Busy), Err(HlsError::Busy), Ok(1)]);
        assert_eq!(setup.get_all(&["b", "c"]).await, [Ok(3), Ok(4)]);
    }

    #[tokio::test(start_paused = true)]
    async fn one_address_cannot_take_all_held_requests() {
        let setup = Setup::new(8, 8);
        let [greedy, other] = [1, 2].map(|n| Some(IpAddr::from([192, 0, 2, n])));
        // It leaves at once, so that only its fetches hold the permits.
        let shed = (0..20).filter_map(|n| setup.get_as(greedy, &n.to_string()).now_or_never());
        assert_eq!(shed.count(), 16);
        assert_eq!(setup.get_as(other, "a").await, Ok(5));
    }

    #[tokio::test(start_paused = true)]
    async fn a_fetch_and_its_permit_outlive_the_client_that_started_it() {
        let setup = Setup::new(8, 2);
        assert_eq!(setup.get("a").now_or_never(), None);
        assert_eq!(setup.get_all(&["a", "b"]).await, [Ok(1), Err(HlsError::Busy)]);
    }

    #[tokio::test(start_paused = true)]
    async fn a_silent_origin_times_out_and_frees_the_permit() {
        let mut setup = Setup {
            delay: SECOND * 3_600,
            ..Setup::new(8, 1)
        };
        assert_eq!(setup.get("a").await, Err(HlsError::Unavailable));
        setup.delay = SECOND;
        assert_eq!(setup.get("a").await, Ok(2));
    }
}
