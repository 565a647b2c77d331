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
const BATCH_SIZE: usize = 8;
/// While a yield takes longer than this, the batch size doubles.
const LAG_THRESHOLD: Duration = Duration::from_millis(2);
/// Keeps a room's fan-out to a few percent of a core.
const COOLDOWN_PER_VIEWER: Duration = Duration::from_micros(500);
/// Twenty price updates per second look continuous.
const MAX_COOLDOWN: Duration = Duration::from_millis(50);

/// The viewers of one room.
#[derive(Default)]
pub(super) struct Fanout {
    /// Each subscription's wake-up handle.
    viewers: RwLock<HashMap<u64, Arc<Notify>>>,
    next_id: AtomicU64,
    pending: Notify,
    urgent: Notify,
}

impl Fanout {
    /// Registers a viewer and returns its subscription id.
    pub(super) fn register(&self, wake: Arc<Notify>) -> u64 {
        let id = self.next_id.fetch_add(1, Ordering::Relaxed);
        self.viewers.write().insert(id, wake);
        id
    }

    pub(super) fn leave(&self, id: u64) {
        self.viewers.write().remove(&id);
    }

    pub(super) fn len(&self) -> usize {
        self.viewers.read().len()
    }

    /// Wakes all viewers after the cooldown.
    pub(super) fn wake(&self) {
        self.pending.notify_one();
    }

    /// Wakes all viewers immediately.
    pub(super) fn wake_now(&self) {
        self.urgent.notify_one();
    }

    /// The fan-out loop. Never returns.
    pub(super) async fn run(&self) {
        let mut viewers: Vec<Arc<Notify>> = Vec::new();
        let mut cooldown_end = Instant::now();
        loop {
            tokio::select! {
                () = self.urgent.notified() => {}
                () = async { self.pending.notified().await; time::sleep_until(cooldown_end).await } => {}
            }
            // Viewers are about to read everything published so far, so drop a pending wake-up.
            let _ = self.pending.notified().now_or_never();
            viewers.extend(self.viewers.read().values().cloned());
            cooldown_end = Instant::now() + cooldown(viewers.len());
            wake_in_batches(&viewers).await;
            viewers.clear();
        }
    }
}

async fn wake_in_batches(viewers: &[Arc<Notify>]) {
    let (mut batch_size, mut later) = (BATCH_SIZE, viewers);
    while !later.is_empty() {
        let (now, rest) = later.split_at(batch_size.min(later.len()));
        now.iter().for_each(|viewer| viewer.notify_one());
        later = rest;
        let began = Instant::now();
        tokio::task::yield_now().await;
        // On a saturated node, larger batches keep the last viewer from waiting through a hundred yields.
        batch_size = if began.elapsed() > LAG_THRESHOLD {
            batch_size * 2
        } else {
            BATCH_SIZE
        };
    }
}

fn cooldown(viewers: usize) -> Duration {
    let viewers = u32::try_from(viewers).unwrap_or(u32::MAX);
    COOLDOWN_PER_VIEWER.saturating_mul(viewers).min(MAX_COOLDOWN)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A running fan-out and its viewers' wake-up handles.
    struct Fixture {
        fanout: Arc<Fanout>,
        woken: Vec<Arc<Notify>>,
        began: Instant,
    }

    fn fixture(viewers: usize) -> Fixture {
        let fanout = Arc::new(Fanout::default());
        let woken: Vec<_> = (0..viewers).map(|_| Arc::new(Notify::new())).collect();
        for wake in &woken {
            fanout.register(wake.clone());
        }
        let running = fanout.clone();
        tokio::spawn(async move { running.run().await });
        Fixture {
            fanout,
            woken,
            began: Instant::now(),
        }
    }

    impl Fixture {
        /// Asserts that every viewer is woken at `ms`.
        async fn all_at(&self, ms: u64) {
            for (n, wake) in self.woken.iter().enumerate() {
                wake.notified().await;
                assert_eq!(self.began.elapsed().as_millis() as u64, ms, "viewer {n}");
            }
        }
    }

    #[test]
    fn the_cooldown_grows_with_the_audience() {
        for (viewers, micros) in [
            (0, 0),
            (1, 500),
            (8, 4_000),
            (100, 50_000),
            (15_000, 50_000),
            (usize::MAX, 50_000),
        ] {
            assert_eq!(cooldown(viewers), Duration::from_micros(micros), "{viewers} viewers");
        }
    }

    #[tokio::test(start_paused = true)]
    async fn the_first_wake_is_immediate_and_later_ones_coalesce() {
        let fixture = fixture(60);
        fixture.fanout.wake();
        fixture.all_at(0).await;
        for _ in 0..3 {
            time::sleep(Duration::from_millis(5)).await;
            fixture.fanout.wake();
        }
        fixture.all_at(30).await;
        time::sleep(Duration::from_secs(1)).await;
        let again = fixture.woken.iter().map(|wake| wake.notified());
        let again = futures_util::future::select_all(again.map(Box::pin));
        assert!(
            time::timeout(Duration::from_secs(1), again).await.is_err(),
            "a spurious wake-up"
        );
        fixture.fanout.wake();
        fixture.all_at(2_030).await;
    }

    #[tokio::test(start_paused = true)]
    async fn an_urgent_wake_skips_the_cooldown() {
        let fixture = fixture(100);
        fixture.fanout.wake();
        fixture.all_at(0).await;
        time::sleep(Duration::from_millis(7)).await;
        fixture.fanout.wake();
        time::sleep(Duration::from_millis(3)).await;
        fixture.fanout.wake_now();
        fixture.all_at(10).await;
        // The cooldown restarts from here.
        fixture.fanout.wake();
        fixture.all_at(60).await;
    }

    #[tokio::test]
    async fn other_tasks_run_between_batches() {
        let fanout = Arc::new(Fanout::default());
        let woken = Arc::new(AtomicU64::new(0));
        for _ in 0..BATCH_SIZE * 10 {
            let (wake, woken) = (Arc::new(Notify::new()), woken.clone());
            fanout.register(wake.clone());
            tokio::spawn(async move {
                wake.notified().await;
                woken.fetch_add(1, Ordering::Relaxed);
            });
        }
        tokio::task::yield_now().await;
        let running = fanout.clone();
        tokio::spawn(async move { running.run().await });
        fanout.wake();
        let mut seen = Vec::new();
        while seen.last() != Some(&(BATCH_SIZE as u64 * 10)) {
            tokio::task::yield_now().await;
            seen.push(woken.load(Ordering::Relaxed));
        }
        seen.dedup();
        assert!(seen.len() >= 5, "another task ran only after {seen:?} of 80 viewers");
    }
}
