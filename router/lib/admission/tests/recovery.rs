//! A node returns to normal by itself after a crowd, although the refused clients retry as the web app does.
//!
//! The node is one simulated CPU on a paused clock, so the result does not depend on the machine.

use admission::{Class, Gate};
use std::{sync::Arc, time::Duration};
use tokio::{
    sync::Mutex,
    task::JoinSet,
    time::{Instant, sleep, sleep_until},
};

/// The CPU time of a request, which makes the peak 100 a second.
const SERVICE_COST: Duration = Duration::from_millis(10);
const REFUSAL_COST: Duration = Duration::from_millis(1);
const PEAK_PER_S: u32 = 100;
const OVERLOAD: Duration = Duration::from_secs(15);

struct Node {
    gate: Gate,
    cpu: Mutex<()>,
}

impl Node {
    async fn spend(&self, cost: Duration) {
        let _cpu = self.cpu.lock().await;
        sleep(cost).await;
    }

    /// Sends a request until it is served, and returns when that was. The client gives up after `patience`.
    async fn request(&self, class: Class, patience: Duration) -> Option<Instant> {
        let deadline = Instant::now() + patience;
        loop {
            let busy = match self.gate.admit(class).await {
                Ok(_slot) => {
                    self.spend(SERVICE_COST).await;
                    return Some(Instant::now());
                }
                Err(busy) => busy,
            };
            self.spend(REFUSAL_COST).await;
            let retry_at = Instant::now() + Duration::from_millis(busy.retry_after_ms.into());
            if retry_at > deadline {
                return None;
            }
            sleep_until(retry_at).await;
        }
    }
}

/// One client's request. Times count from the start of the overload.
struct Outcome {
    due: Duration,
    served: Option<Duration>,
}

/// Offers four times the peak, and then 60% of it for longer than any client retries.
async fn crowd(class: Class, patience: Duration) -> Vec<Outcome> {
    let node = Arc::new(Node {
        gate: Gate::new(4),
        cpu: Mutex::new(()),
    });
    let began = Instant::now();
    let mut clients = JoinSet::new();
    let mut due = Duration::ZERO;
    while due < OVERLOAD + patience + Duration::from_secs(10) {
        let node = node.clone();
        clients.spawn(async move {
            sleep_until(began + due).await;
            let served = node.request(class, patience).await.map(|at| at - began);
            Outcome { due, served }
        });
        let percent_of_peak = if due < OVERLOAD { 400 } else { 60 };
        due += Duration::from_secs(100) / (PEAK_PER_S * percent_of_peak);
    }
    clients.join_all().await
}

#[tokio::test(start_paused = true)]
async fn service_is_normal_two_seconds_after_a_crowd() {
    for (class, patience_s) in [(Class::Read, 30), (Class::Join, 300)] {
        let outcomes = crowd(class, Duration::from_secs(patience_s)).await;
        let in_overload = |outcome: &&Outcome| outcome.served.is_some_and(|at| at < OVERLOAD);
        let goodput_per_s = outcomes.iter().filter(in_overload).count() as u64 / OVERLOAD.as_secs();
        assert!(goodput_per_s >= 60, "{class:?}: {goodput_per_s} a second");

        let is_prompt = |outcome: &Outcome| {
            outcome
                .served
                .is_some_and(|at| at <= outcome.due + Duration::from_secs(1))
        };
        let last_slow = outcomes
            .iter()
            .filter(|outcome| !is_prompt(outcome))
            .map(|outcome| outcome.due)
            .max();
        assert!(
            last_slow < Some(OVERLOAD + Duration::from_secs(2)),
            "{class:?}: {last_slow:?}"
        );
    }
}

/// A seller's gate has 16 slots, and admits nothing while the seller's shard elects a leader.
#[tokio::test(start_paused = true)]
async fn a_stall_makes_nobody_wait_long() {
    let node = Arc::new(Node {
        gate: Gate::new(16),
        cpu: Mutex::new(()),
    });
    let began = Instant::now();
    let stall = node.cpu.lock().await;
    let mut buyers = JoinSet::new();
    for _ in 0..100 {
        let node = node.clone();
        buyers.spawn(async move { node.request(Class::Order, Duration::from_secs(30)).await });
    }
    sleep(Duration::from_secs(2)).await;
    drop(stall);
    for served in buyers.join_all().await {
        assert!(served.is_some_and(|at| at - began < Duration::from_secs(10)));
    }
}
