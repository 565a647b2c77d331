//! Request coalescing (single flight) with a short-lived result cache. Most list requests ask for the same first page.

use parking_lot::Mutex;
use std::{
    collections::BTreeMap,
    sync::Arc,
    time::{Duration, Instant},
};

/// Maximum cached results, apart from those in flight.
const MAX_CACHED: usize = 16;
/// Maximum entries, including those in flight. Each call scans all of them, and a hung archive can leave thousands
/// pending. Further requests are not coalesced.
const MAX_SLOTS: usize = 256;

/// A result and its time. Locked while the result is computed.
type Slot<V> = Arc<tokio::sync::Mutex<Option<(Instant, V)>>>;

pub(crate) struct SingleFlight<K, V>(Mutex<BTreeMap<K, Slot<V>>>);

impl<K, V> Default for SingleFlight<K, V> {
    fn default() -> SingleFlight<K, V> {
        SingleFlight(Mutex::default())
    }
}

impl<K: Ord + Clone, V: Clone> SingleFlight<K, V> {
    /// Returns the cached result if it is younger than `fresh`, and computes it otherwise. Callers wait only for a
    /// computation of the same key.
    pub(crate) async fn get(&self, key: K, fresh: Duration, compute: impl Future<Output = V>) -> V {
        let is_fresh = |cached: &(Instant, V)| cached.0.elapsed() < fresh;
        let slot = {
            let mut slots = self.0.lock();
            // Slots are cloned only under this lock, so an unshared slot has no waiters.
            slots.retain(|_, slot| {
                let is_cached = || {
                    slot.try_lock()
                        .is_ok_and(|cached| cached.as_ref().is_some_and(is_fresh))
                };
                Arc::strong_count(slot) > 1 || is_cached()
            });
            if slots.len() < MAX_SLOTS {
                slots.entry(key.clone()).or_default().clone()
            } else {
                slots.get(&key).cloned().unwrap_or_default()
            }
        };
        let mut cached = slot.lock().await;
        if let Some((_, value)) = cached.as_ref().filter(|cached| is_fresh(cached)) {
            return value.clone();
        }
        let value = compute.await;
        *cached = Some((Instant::now(), value.clone()));
        let mut slots = self.0.lock();
        // Waiters already hold the slot. Another slot may have replaced it in the map.
        if slots.len() > MAX_CACHED && slots.get(&key).is_some_and(|now| Arc::ptr_eq(now, &slot)) {
            slots.remove(&key);
        }
        value
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use futures_util::FutureExt;
    use std::future::{pending, ready};

    #[test]
    fn hung_requests_are_bounded_and_block_no_other() {
        let (shared, fresh) = (SingleFlight::default(), Duration::from_secs(3_600));
        let get = |key, value| shared.get(key, fresh, ready(value)).now_or_never();
        assert_eq!(get(0, "first"), Some("first"));
        let hangs = |key| Box::pin(shared.get(key, fresh, pending()));
        let mut hanging: Vec<_> = (1..=2 * MAX_SLOTS).map(hangs).collect();
        assert!(hanging.iter_mut().all(|asked| asked.now_or_never().is_none()));
        assert_eq!(shared.0.lock().len(), MAX_SLOTS);
        assert_eq!((get(0, "again"), get(usize::MAX, "new")), (Some("first"), Some("new")));
    }
}
