//! A bounded read-through cache with request coalescing (single flight), for values that a whole audience asks for.

use quick_cache::sync::Cache;
use std::{
    convert::Infallible,
    hash::Hash,
    sync::Arc,
    time::{Duration, Instant},
};
use tokio::sync::Mutex;

struct Loaded<V, E> {
    result: Result<V, E>,
    at: Instant,
}

/// Locked while its value is loaded.
type Slot<V, E> = Arc<Mutex<Option<Loaded<V, E>>>>;

pub struct SharedCache<K, V, E>(Cache<K, Slot<V, E>>);

/// A small cache, for large values of which few are popular, such as pages of a list.
impl<K: Eq + Hash + Clone, V: Clone, E: Clone> Default for SharedCache<K, V, E> {
    fn default() -> SharedCache<K, V, E> {
        SharedCache::new(32)
    }
}

impl<K: Eq + Hash + Clone, V: Clone, E: Clone> SharedCache<K, V, E> {
    pub fn new(capacity: usize) -> SharedCache<K, V, E> {
        SharedCache(Cache::new(capacity))
    }

    /// Returns the cached value if `is_fresh` accepts it at its age, and loads it otherwise. A failure is returned only
    /// to the callers that were already waiting for that load.
    pub async fn get(
        &self,
        key: &K,
        is_fresh: impl Fn(&V, Duration) -> bool,
        load: impl Future<Output = Result<V, E>>,
    ) -> Result<V, E> {
        let arrived = Instant::now();
        let Ok(slot) = self.0.get_or_insert_with(key, || Ok::<_, Infallible>(Slot::default()));
        let mut slot = slot.lock().await;
        let is_usable = |loaded: &&Loaded<V, E>| match &loaded.result {
            Ok(value) => is_fresh(value, arrived.saturating_duration_since(loaded.at)),
            Err(_) => loaded.at > arrived,
        };
        if let Some(loaded) = slot.as_ref().filter(is_usable) {
            return loaded.result.clone();
        }
        let result = load.await;
        *slot = Some(Loaded {
            result: result.clone(),
            at: Instant::now(),
        });
        result
    }

    /// Later callers get neither the cached value nor the result of a load that is already in flight.
    pub fn invalidate(&self, key: &K) {
        self.0.remove(key);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use futures_util::FutureExt;
    use std::future::{pending, ready};
    use tokio::sync::oneshot;

    type Answer = Result<&'static str, &'static str>;

    fn get(cache: &SharedCache<u8, &'static str, &'static str>, answer: Answer) -> Option<Answer> {
        cache.get(&0, |_, _| true, ready(answer)).now_or_never()
    }

    #[test]
    fn waiters_share_a_load_and_only_they_share_its_failure() {
        for (answer, later) in [(Ok("first"), Ok("first")), (Err("failed"), Ok("later"))] {
            let (cache, (finish, loading)) = (SharedCache::new(64), oneshot::channel::<Answer>());
            let load = loading.map(|answer| answer.unwrap_or(Err("dropped")));
            let mut first = Box::pin(cache.get(&0, |_, _| true, load));
            let mut waiter = Box::pin(cache.get(&0, |_, _| true, ready(Ok("waiter"))));
            assert_eq!(first.as_mut().now_or_never(), None);
            assert_eq!(waiter.as_mut().now_or_never(), None);
            assert_eq!(finish.send(answer), Ok(()));
            assert_eq!(first.now_or_never(), Some(answer));
            assert_eq!(waiter.now_or_never(), Some(answer));
            assert_eq!(get(&cache, Ok("later")), Some(later));
        }
    }

    #[test]
    fn hung_loads_are_bounded_and_block_no_other_key() {
        let cache = SharedCache::<u8, &'static str, &'static str>::new(32);
        let hang = |key| Box::pin(cache.get(key, |_, _| true, pending()));
        let keys: Vec<u8> = (1..=200).collect();
        let mut hanging: Vec<_> = keys.iter().map(hang).collect();
        assert!(hanging.iter_mut().all(|load| load.now_or_never().is_none()));
        assert!(cache.0.len() <= 32, "{}", cache.0.len());
        assert_eq!(get(&cache, Ok("other")), Some(Ok("other")));
    }

    #[test]
    fn invalidation_discards_a_load_in_flight() {
        let (cache, (finish, loading)) = (SharedCache::new(64), oneshot::channel::<Answer>());
        let load = loading.map(|answer| answer.unwrap_or(Err("dropped")));
        let mut stale = Box::pin(cache.get(&0, |_, _| true, load));
        assert_eq!(stale.as_mut().now_or_never(), None);
        cache.invalidate(&0);
        assert_eq!(finish.send(Ok("old")), Ok(()));
        assert_eq!(stale.now_or_never(), Some(Ok("old")));
        assert_eq!(get(&cache, Ok("new")), Some(Ok("new")));
    }
}
