//! The crate's metrics, and the counts of refusals for the operator console.

use crate::Class;
use metrics::{counter, gauge};
use std::{
    sync::atomic::{AtomicU64, Ordering::Relaxed},
    time::Duration,
};

metric_table::declare! {
    pub const TABLE;

    DECISIONS: Counter = "rushroom_admission_total",
        "Requests, calls from other nodes and jobs by class (command, bid, order, read, join, listing, background) and outcome: admitted, refused. WebSocket bids count only when refused";
    SLOTS: Gauge = "rushroom_admission_slots",
        "Requests and jobs that may run at a time. It shrinks while the scheduler lag is above 20 ms";
    SCHEDULER_LAG: Gauge = "rushroom_scheduler_lag_seconds",
        "How long a runnable task waits for a thread, by runtime: edge, consensus";
}

static REFUSALS: [AtomicU64; Class::ALL.len()] = [const { AtomicU64::new(0) }; Class::ALL.len()];

/// Exports series at zero, so that an alert on a counter's increase catches the first increment.
pub fn initialize() {
    for class in Class::ALL {
        counter!(DECISIONS, "class" => class.name(), "outcome" => "refused").increment(0);
    }
}

/// The process's refusals since the last call, for each class that had any.
#[must_use]
pub fn take_refusals() -> Vec<(Class, u64)> {
    let take = |class: Class| (class, REFUSALS[class as usize].swap(0, Relaxed));
    Class::ALL.into_iter().map(take).filter(|taken| taken.1 > 0).collect()
}

pub(crate) fn admitted(class: Class) {
    counter!(DECISIONS, "class" => class.name(), "outcome" => "admitted").increment(1);
}

/// Counts a refusal.
pub fn refused(class: Class) {
    REFUSALS[class as usize].fetch_add(1, Relaxed);
    counter!(DECISIONS, "class" => class.name(), "outcome" => "refused").increment(1);
}

pub(crate) fn sampled(slots: usize, edge_lag: Duration, consensus_lag: Duration) {
    gauge!(SLOTS).set(slots as f64);
    gauge!(SCHEDULER_LAG, "runtime" => "edge").set(edge_lag.as_secs_f64());
    gauge!(SCHEDULER_LAG, "runtime" => "consensus").set(consensus_lag.as_secs_f64());
}
