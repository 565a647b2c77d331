//! Answers that are shared by all who ask the same within a moment: who looks at lists looks at their beginning.

use parking_lot::Mutex;
use std::{
    collections::BTreeMap,
    sync::Arc,
    time::{Duration, Instant},
};

/// Answers that are kept, beside those that somebody waits for.
const KEPT: usize = 16;
/// With those. Each question looks through them all, and while an archive hangs thousands are under way: the others aren't shared.
const PLACES_MAX: usize = 256;

/// Where an answer is kept, and since when. Locked by whoever gathers it.
type Place<V> = Arc<tokio::sync::Mutex<Option<(Instant, V)>>>;

/// Answers, by what was asked.
pub(crate) struct Shared<K, V>(Mutex<BTreeMap<K, Place<V>>>);

impl<K, V> Default for Shared<K, V> {
    fn default() -> Shared<K, V> {
        Shared(Mutex::default())
    }
}

impl<K: Ord + Clone, V: Clone> Shared<K, V> {
    /// The answer that is known, if it isn't older than `fresh`; else it is gathered. Whoever wants one that is being
    /// gathered waits for it, and for no other.
    pub(crate) async fn get(&self, key: K, fresh: Duration, gathering: impl Future<Output = V>) -> V {
        let lasts = |known: &(Instant, V)| known.0.elapsed() < fresh;
        let place = {
            let mut places = self.0.lock();
            // A place is taken under this lock alone: one that nobody else holds is nobody's by now.
            places.retain(|_, place| {
                let kept = || place.try_lock().is_ok_and(|known| known.as_ref().is_some_and(lasts));
                Arc::strong_count(place) > 1 || kept()
            });
            if places.len() < PLACES_MAX {
                places.entry(key.clone()).or_default().clone()
            } else {
                places.get(&key).cloned().unwrap_or_default()
            }
        };
        let mut known = place.lock().await;
        if let Some((_, answer)) = known.as_ref().filter(|known| lasts(known)) {
            return answer.clone();
        }
        let answer = gathering.await;
        *known = Some((Instant::now(), answer.clone()));
        let mut places = self.0.lock();
        // Whoever waits for it has it already; another may have taken its place since.
        if places.len() > KEPT && places.get(&key).is_some_and(|now| Arc::ptr_eq(now, &place)) {
            places.remove(&key);
        }
        answer
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use futures_util::FutureExt;
    use std::future::{pending, ready};

    #[test]
    fn questions_that_hang_are_bounded_and_hold_up_no_other() {
        let (shared, fresh) = (Shared::default(), Duration::from_secs(3_600));
        let ask = |key, answer| shared.get(key, fresh, ready(answer)).now_or_never();
        assert_eq!(ask(0, "first"), Some("first"));
        let hangs = |key| Box::pin(shared.get(key, fresh, pending()));
        let mut hanging: Vec<_> = (1..=2 * PLACES_MAX).map(hangs).collect();
        assert!(hanging.iter_mut().all(|asked| asked.now_or_never().is_none()));
        assert_eq!(shared.0.lock().len(), PLACES_MAX);
        assert_eq!((ask(0, "again"), ask(usize::MAX, "new")), (Some("first"), Some("new")));
    }
}
