//! A node's gates, and the task that samples the scheduler lag and sets their slots.
//!
//! Calls from other nodes have their own gate. With a shared one, every slot of two nodes could be held by requests
//! that wait for a slot of the other node.

use crate::{
    Busy, Class, Gate, Permit, Retry, metrics,
    scheduler::Scheduler,
    slot_limit::{Demand, LAG_TARGET, SlotLimit},
    work,
};
use std::{
    sync::{
        Arc,
        atomic::{AtomicU64, AtomicUsize, Ordering::Relaxed},
    },
    time::Duration,
};
use tokio::{
    runtime::Handle,
    sync::Notify,
    time::{Instant, sleep_until, timeout},
};

/// The sampling interval under load.
const SAMPLE_INTERVAL: Duration = Duration::from_millis(10);
/// The sampling interval of an idle node.
const IDLE_SAMPLE_INTERVAL: Duration = Duration::from_secs(1);
/// Arrivals since the last sample that end the idle interval early.
const WAKE_AFTER_ARRIVALS: usize = 8;
/// The remote gate has this many times the slots of the local one. Refusing a call wastes the work that its request has
/// already done, so under equal load every refusal should happen on arrival.
const REMOTE_FACTOR: usize = 4;
/// A slot counts as used for between one and two of these.
const LEASE_INTERVAL: Duration = Duration::from_millis(500);

struct Shared {
    local: Gate,
    remote: Gate,
    lag_us: AtomicU64,
    arrivals: AtomicUsize,
    wake: Notify,
}

/// A cheaply cloneable handle to a node's admission control.
#[derive(Clone)]
pub struct Controller(Arc<Shared>);

impl Controller {
    /// A controller with this many slots per gate until [`Controller::run`] adapts them.
    #[must_use]
    pub fn new(slots: usize) -> Controller {
        Controller(Arc::new(Shared {
            local: Gate::new(slots),
            remote: Gate::new(slots),
            lag_us: AtomicU64::new(0),
            arrivals: AtomicUsize::new(0),
            wake: Notify::new(),
        }))
    }

    /// Admits a client's request.
    ///
    /// # Errors
    /// If the node is overloaded.
    #[erased::boxed]
    pub async fn admit(&self, class: Class) -> Result<Permit, Busy> {
        self.pass(&self.0.local, class, Retry::Booked).await
    }

    /// Like [`Controller::admit`], for a client that may be unable to read a refusal.
    ///
    /// # Errors
    /// If the node is overloaded.
    #[erased::boxed]
    pub async fn admit_with(&self, class: Class, retry: Retry) -> Result<Permit, Busy> {
        self.pass(&self.0.local, class, retry).await
    }

    /// Admits a call that another node makes for a client's request.
    ///
    /// # Errors
    /// If the node is overloaded.
    #[erased::boxed]
    pub async fn admit_remote(&self, class: Class) -> Result<Permit, Busy> {
        if class == Class::Order {
            // A listing that this node admits can become an order at any edge.
            let waited = work::waited();
            self.0
                .remote
                .update(|remote| remote.record_order_wait(waited, Instant::now()));
        }
        self.pass(&self.0.remote, class, Retry::Booked).await
    }

    /// Admits a job, which is delayed but never refused. The caller must bound the number of jobs that wait.
    #[erased::boxed]
    pub async fn admit_job(&self, class: Class) -> Permit {
        self.note_arrival();
        let permit = self.0.local.admit_job(class).await;
        metrics::admitted(class);
        permit
    }

    /// Refuses a request without queueing it, if its class is congested.
    #[must_use]
    pub fn refuse_if_congested(&self, class: Class) -> Option<Busy> {
        let now = Instant::now();
        let delay = self.0.local.update(|scheduler| {
            let is_congested = scheduler.is_congested(class, now);
            is_congested.then(|| scheduler.book_retry(class, now, rand::random()))
        });
        delay.map(|delay| Busy::new(class, delay))
    }

    /// Whether joins or reads are waiting, or have just been refused.
    #[must_use]
    pub fn has_crowd(&self) -> bool {
        let now = Instant::now();
        self.0.local.update(|scheduler| {
            let is_crowded = |class| scheduler.is_waiting(class) || scheduler.is_congested(class, now);
            is_crowded(Class::Join) || is_crowded(Class::Read)
        })
    }

    /// Whether work of this class is waiting for a slot.
    #[must_use]
    pub fn is_queueing(&self, class: Class) -> bool {
        self.0.local.update(|scheduler| scheduler.is_waiting(class))
    }

    /// The smoothed scheduler lag of the runtime that serves clients.
    #[must_use]
    pub fn scheduler_lag(&self) -> Duration {
        Duration::from_micros(self.0.lag_us.load(Relaxed))
    }

    fn note_arrival(&self) {
        if self.0.arrivals.fetch_add(1, Relaxed) == WAKE_AFTER_ARRIVALS {
            self.0.wake.notify_waiters();
        }
    }

    async fn pass(&self, gate: &Gate, class: Class, retry: Retry) -> Result<Permit, Busy> {
        self.note_arrival();
        let permit = gate.admit_leaving(class, Duration::ZERO, retry).await?;
        metrics::admitted(class);
        // A request that finishes in one poll would never be seen holding its slot, and so would never be limited.
        if class > Class::Bid && self.scheduler_lag() > 2 * LAG_TARGET {
            tokio::task::yield_now().await;
        }
        Ok(permit)
    }

    /// Adapts the slots until the future is dropped. Run it on the runtime that serves clients. `consensus_lag` reads
    /// the lag of the other one.
    #[erased::boxed]
    pub async fn run(self, consensus_lag: Box<dyn Fn() -> Duration + Send + Sync>) {
        let gates = [&self.0.local, &self.0.remote];
        let mut limit = SlotLimit::new(Handle::current().metrics().num_workers());
        let mut leases_expired_at = Instant::now();
        loop {
            let (edge_lag, consensus_lag) = (self.sample_lag().await, consensus_lag());
            if leases_expired_at.elapsed() >= LEASE_INTERVAL {
                leases_expired_at = Instant::now();
                for gate in gates {
                    gate.update(Scheduler::expire_leases);
                }
                metrics::sampled(limit.slots, edge_lag, consensus_lag);
            }
            self.share_listing_hold();
            let now = Instant::now();
            let [local, remote] = gates.map(|gate| gate.update(|gate| (gate.in_use(), gate.wants_slots(now))));
            let demand = Demand {
                in_use: local.0.max(remote.0 / REMOTE_FACTOR),
                has_waiters: local.1 || remote.1,
            };
            let lag = edge_lag.max(consensus_lag);
            limit.update(lag, demand);
            for (gate, factor) in [(gates[0], 1), (gates[1], REMOTE_FACTOR)] {
                gate.update(|scheduler| scheduler.slots = limit.slots * factor);
            }
            // Only a sample admits a waiting listing when its hold ends.
            let has_waiters = gates.iter().any(|gate| gate.update(|gate| gate.has_waiters()));
            if limit.is_idle() && !has_waiters && 2 * demand.in_use <= limit.slots && lag <= LAG_TARGET {
                let woken = self.0.wake.notified();
                self.0.arrivals.store(0, Relaxed);
                let _ = timeout(IDLE_SAMPLE_INTERVAL, woken).await;
            }
        }
    }

    /// Holds this node's listings back also when it is the calls of other nodes' orders that wait.
    fn share_listing_hold(&self) {
        let until = self.0.remote.update(|remote| remote.listings_held_until);
        self.0
            .local
            .update(|local| local.listings_held_until = local.listings_held_until.max(until));
    }

    /// Sleeps for one interval, and returns the moving average of how late the task resumed.
    async fn sample_lag(&self) -> Duration {
        let due = Instant::now() + SAMPLE_INTERVAL;
        sleep_until(due).await;
        let lag = (self.scheduler_lag() + due.elapsed()) / 2;
        self.0.lag_us.store(lag.as_micros() as u64, Relaxed);
        lag
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use tokio::{task::JoinSet, time::sleep};

    /// Offers 2,000 reads of 300 ms each over one second, and returns how many were served.
    async fn served_with(consensus_lag: Duration) -> usize {
        let (controller, mut requests) = (Controller::new(1), JoinSet::new());
        let sampler = tokio::spawn(controller.clone().run(Box::new(move || consensus_lag)));
        for n in 0..2_000 {
            let controller = controller.clone();
            requests.spawn(async move {
                sleep(Duration::from_micros(n * 500)).await;
                let _permit = controller.admit(Class::Read).await.ok()?;
                sleep(Duration::from_millis(300)).await;
                Some(())
            });
        }
        let served = requests.join_all().await.into_iter().flatten().count();
        sampler.abort();
        served
    }

    #[tokio::test(start_paused = true)]
    async fn slow_requests_are_limited_only_if_the_scheduler_lags() {
        assert_eq!(served_with(Duration::ZERO).await, 2_000);
        let served = served_with(Duration::from_millis(50)).await;
        assert!((20..100).contains(&served), "{served}");
    }

    #[tokio::test(start_paused = true)]
    async fn requests_that_hang_do_not_block_an_overloaded_node() {
        let controller = Controller::new(4);
        tokio::spawn(controller.clone().run(Box::new(|| Duration::from_secs(1))));
        sleep(Duration::from_secs(1)).await;
        let mut hung = Vec::new();
        for _ in 0..16 {
            hung.push(controller.admit(Class::Order).await.unwrap());
        }
        sleep(2 * LEASE_INTERVAL).await;
        assert!(controller.admit(Class::Listing).await.is_ok());
    }

    #[tokio::test(start_paused = true)]
    async fn an_order_that_waited_at_another_edge_holds_listings_back() {
        for (waited_ms, is_admitted) in [(50, true), (500, false)] {
            let controller = Controller::new(8);
            let _busy = controller.admit(Class::Read).await.unwrap();
            let call = work::Work::remote(Class::Order, None).having_waited(Duration::from_millis(waited_ms));
            assert!(call.run(controller.admit_remote(Class::Order)).await.0.is_ok());
            controller.share_listing_hold();
            assert_eq!(controller.admit(Class::Listing).await.is_ok(), is_admitted);
        }
    }

    #[tokio::test(start_paused = true)]
    async fn other_nodes_calls_do_not_wait_for_local_requests() {
        let controller = Controller::new(1);
        let _local = controller.admit(Class::Command).await.unwrap();
        assert!(controller.admit_remote(Class::Listing).await.is_ok());
        assert!(controller.admit(Class::Command).await.is_err());
    }
}
