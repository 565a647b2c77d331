//! Wakes a room's viewers in batches, and less often the more viewers there are.
//!
//! A write to one viewer takes about 15 µs. Waking a hundred at once would block other tasks, such as another auction's
//! bid or close, for a millisecond or two, so the task yields between batches. It then cools down in proportion to the
//! audience, so that a busy room coalesces several events into one write. The first event in an idle room, a close and
//! clock updates go out immediately.
//!
//! ```text
//!   event --> wake ------------.   cooldown: 0.5 ms per viewer, at most 50 ms
//!                               +--> run: 8 viewers | yield | 8 viewers | …
//!   close, clock --> wake_now -'   no cooldown
//! ```

use futures_util::FutureExt as _;
use parking_lot::RwLock;
use std::{
    collections::HashMap,
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
    time::Duration,
};
use tokio::{
    sync::Notify,
    time::{self, Instant},
};

/// Viewers woken at once, which is a fraction of a millisecond of writes.
const PORTION: usize = 8;
/// While a yield takes longer than this, the batch size doubles.
const PATIENCE: Duration = Duration::from_millis(2);
/// Keeps a room's fan-out to a few percent of a core.
const REST_EACH: Duration = Duration::from_micros(500);
/// Twenty price updates per second look continuous.
const REST_MAX: Duration = Duration::from_millis(50);

/// The viewers of one room.
#[derive(Default)]
pub(super) struct Audience {
    /// Each subscription's wake-up handle.
    viewers: RwLock<HashMap<u64, Arc<Notify>>>,
    seats: AtomicU64,
    news: Notify,
    urgent: Notify,
}

impl Audience {
    /// Registers a viewer and returns its subscription id.
    pub(super) fn sit(&self, wake: Arc<Notify>) -> u64 {
        let number = self.seats.fetch_add(1, Ordering::Relaxed);
        self.viewers.write().insert(number, wake);
        number
    }

    pub(super) fn leave(&self, number: u64) {
        self.viewers.write().remove(&number);
    }

    pub(super) fn len(&self) -> usize {
        self.viewers.read().len()
    }

    /// Wakes all viewers after the cooldown.
    pub(super) fn wake(&self) {
        self.news.notify_one();
    }

    /// Wakes all viewers immediately.
    pub(super) fn wake_now(&self) {
        self.urgent.notify_one();
    }

    /// The fan-out loop. Never returns.
    pub(super) async fn run(&self) {
        let mut viewers: Vec<Arc<Notify>> = Vec::new();
        let mut rested = Instant::now();
        loop {
            tokio::select! {
                () = self.urgent.notified() => {}
                () = async { self.news.notified().await; time::sleep_until(rested).await } => {}
            }
            // Viewers are about to read everything published so far, so drop a pending wake-up.
            let _ = self.news.notified().now_or_never();
            viewers.extend(self.viewers.read().values().cloned());
            rested = Instant::now() + rest(viewers.len());
            tell(&viewers).await;
            viewers.clear();
        }
    }
}

async fn tell(viewers: &[Arc<Notify>]) {
    let (mut portion, mut later) = (PORTION, viewers);
    while !later.is_empty() {
        let (now, rest) = later.split_at(portion.min(later.len()));
        now.iter().for_each(|viewer| viewer.notify_one());
        later = rest;
        let began = Instant::now();
        tokio::task::yield_now().await;
        // On a saturated node, larger batches keep the last viewer from waiting through a hundred yields.
        portion = if began.elapsed() > PATIENCE {
            portion * 2
        } else {
            PORTION
        };
    }
}

fn rest(viewers: usize) -> Duration {
    let viewers = u32::try_from(viewers).unwrap_or(u32::MAX);
    REST_EACH.saturating_mul(viewers).min(REST_MAX)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A running fan-out and its viewers' wake-up handles.
    struct Kit {
        audience: Arc<Audience>,
        woken: Vec<Arc<Notify>>,
        began: Instant,
    }

    fn kit(viewers: usize) -> Kit {
        let audience = Arc::new(Audience::default());
        let woken: Vec<_> = (0..viewers).map(|_| Arc::new(Notify::new())).collect();
        for wake in &woken {
            audience.sit(wake.clone());
        }
        let running = audience.clone();
        tokio::spawn(async move { running.run().await });
        Kit {
            audience,
            woken,
            began: Instant::now(),
        }
    }

    impl Kit {
        /// Asserts that every viewer is woken at `ms`.
        async fn all_at(&self, ms: u64) {
            for (n, wake) in self.woken.iter().enumerate() {
                wake.notified().await;
                assert_eq!(self.began.elapsed().as_millis() as u64, ms, "viewer {n}");
            }
        }
    }

    #[test]
    fn the_more_watch_the_longer_they_are_left_alone() {
        for (viewers, micros) in [
            (0, 0),
            (1, 500),
            (8, 4_000),
            (100, 50_000),
            (15_000, 50_000),
            (usize::MAX, 50_000),
        ] {
            assert_eq!(rest(viewers), Duration::from_micros(micros), "{viewers} viewers");
        }
    }

    #[tokio::test(start_paused = true)]
    async fn the_first_news_goes_out_at_once_and_what_follows_together() {
        let kit = kit(60);
        kit.audience.wake();
        kit.all_at(0).await;
        for _ in 0..3 {
            time::sleep(Duration::from_millis(5)).await;
            kit.audience.wake();
        }
        kit.all_at(30).await;
        time::sleep(Duration::from_secs(1)).await;
        let again = kit.woken.iter().map(|wake| wake.notified());
        let again = futures_util::future::select_all(again.map(Box::pin));
        assert!(
            time::timeout(Duration::from_secs(1), again).await.is_err(),
            "woken for nothing"
        );
        kit.audience.wake();
        kit.all_at(2_030).await;
    }

    #[tokio::test(start_paused = true)]
    async fn what_cant_wait_goes_out_at_once_and_takes_the_rest_along() {
        let kit = kit(100);
        kit.audience.wake();
        kit.all_at(0).await;
        time::sleep(Duration::from_millis(7)).await;
        kit.audience.wake();
        time::sleep(Duration::from_millis(3)).await;
        kit.audience.wake_now();
        kit.all_at(10).await;
        // The cooldown restarts from here.
        kit.audience.wake();
        kit.all_at(60).await;
    }

    #[tokio::test]
    async fn others_go_between_two_portions() {
        let audience = Arc::new(Audience::default());
        let woken = Arc::new(AtomicU64::new(0));
        for _ in 0..PORTION * 10 {
            let (wake, woken) = (Arc::new(Notify::new()), woken.clone());
            audience.sit(wake.clone());
            tokio::spawn(async move {
                wake.notified().await;
                woken.fetch_add(1, Ordering::Relaxed);
            });
        }
        tokio::task::yield_now().await;
        let running = audience.clone();
        tokio::spawn(async move { running.run().await });
        audience.wake();
        let mut seen = Vec::new();
        while seen.last() != Some(&(PORTION as u64 * 10)) {
            tokio::task::yield_now().await;
            seen.push(woken.load(Ordering::Relaxed));
        }
        seen.dedup();
        assert!(seen.len() >= 5, "a neighbour had a turn only at {seen:?} of 80 viewers");
    }
}
