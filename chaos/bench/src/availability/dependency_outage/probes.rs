//! Measures bid latency, node CPU and clock stalls over an interval.
//!
//! Hypervisor steal time multiplies tail latency, and the benchmark looks for a 10% change. Only bids in seconds with
//! low steal time count, and an interval is extended until it has enough of them. The seconds are chosen by the
//! kernel's counters, never by the latencies.

use crate::{
    resource_usage::{CpuSnapshot, StealMonitor, is_undisturbed},
    setup::BidderPair,
};
use anyhow::Result;
use client::Api;
use hdrhistogram::Histogram;
use parking_lot::Mutex;
use std::{fmt, sync::Arc, time::Duration};
use tokio::time::{Instant, interval, sleep};

/// An interval is abandoned after this many times its nominal length.
const MAX_EXTENSION: u64 = 3;
const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// The results of one interval.
pub(super) struct Measurement {
    /// Bid latencies in microseconds.
    pub(super) times: Histogram<u64>,
    /// CPU use of all nodes.
    pub(super) cores: f64,
    /// The longest total clock stall of any auction.
    pub(super) stalled_ms: u64,
}

impl Measurement {
    pub(super) fn ms(&self, quantile: f64) -> f64 {
        self.times.value_at_quantile(quantile) as f64 / 1e3
    }
}

impl fmt::Display for Measurement {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "({:.1}, {:.1} ms, {:.2} cores)",
            self.ms(0.5),
            self.ms(0.99),
            self.cores
        )
    }
}

#[derive(Default)]
struct BidLog {
    /// Scheduled time and latency of each bid in the current interval.
    took: Vec<(Instant, Duration)>,
    /// Bids not accepted, over the whole run.
    refused: u64,
}

/// Observes a cluster and the pairs that bid on it.
pub(super) struct Probe {
    api: Api,
    nodes: Vec<u32>,
    bid_log: Arc<Mutex<BidLog>>,
    /// Each auction, with the last event read from it.
    cursors: Vec<(String, u64)>,
}

impl Probe {
    pub(super) fn new(api: Api, nodes: Vec<u32>) -> Probe {
        Probe {
            api,
            nodes,
            bid_log: Arc::default(),
            cursors: Vec::new(),
        }
    }

    /// Returns a future in which `pair` bids forever, once per `every`.
    pub(super) fn bidder(&mut self, mut pair: BidderPair, every: Duration) -> impl Future<Output = ()> + use<> {
        self.cursors.push((pair.auction.clone(), 0));
        let bid_log = self.bid_log.clone();
        async move {
            let mut ticker = interval(every);
            loop {
                let due = ticker.tick().await;
                let (_, verdict) = pair.bid().await;
                let (took, mut bid_log) = (due.elapsed(), bid_log.lock());
                bid_log.took.push((due, took));
                bid_log.refused += u64::from(!verdict.is_ok_and(|verdict| verdict.ok));
            }
        }
    }

    pub(super) fn refused(&self) -> u64 {
        self.bid_log.lock().refused
    }

    /// The longest total clock stall of any auction since the previous call.
    pub(super) async fn longest_stall_ms(&mut self) -> Result<u64> {
        let mut longest = 0;
        for (auction, after) in &mut self.cursors {
            let mut stalled_ms = 0;
            loop {
                let events = self.api.events(auction, *after, 1_000).await?.items;
                *after = events.last().map_or(*after, |last| last.seq);
                let stalls = events.iter().filter(|event| event.ty == "held");
                stalled_ms += stalls.filter_map(|event| event.dms).sum::<u64>();
                if events.len() < 1_000 {
                    break;
                }
            }
            longest = stalled_ms.max(longest);
        }
        Ok(longest)
    }

    /// Measures until `seconds` undisturbed seconds have passed. `None` if that takes too long.
    pub(super) async fn measure(&mut self, seconds: u64) -> Result<Option<Measurement>> {
        self.bid_log.lock().took.clear();
        let (began, steal_monitor, usage) = (Instant::now(), StealMonitor::start(), CpuSnapshot::now(&[&self.nodes])?);
        while undisturbed_seconds(&steal_monitor.steal_percent()) < seconds {
            if began.elapsed().as_secs() > MAX_EXTENSION * seconds {
                return Ok(None);
            }
            sleep(POLL_INTERVAL).await;
        }
        let times = undisturbed_latencies(&self.bid_log.lock().took, began, &steal_monitor.steal_percent())?;
        let spent = usage.since(&[&self.nodes])?;
        let (cores, stalled_ms) = (spent.groups[0] / spent.seconds, self.longest_stall_ms().await?);
        Ok(Some(Measurement {
            times,
            cores,
            stalled_ms,
        }))
    }
}

fn undisturbed_seconds(steal: &[f64]) -> u64 {
    (0..steal.len()).filter(|second| is_undisturbed(steal, *second)).count() as u64
}

/// Latencies of the bids scheduled in undisturbed seconds. `steal` has one value per second since `began`.
fn undisturbed_latencies(bids: &[(Instant, Duration)], began: Instant, steal: &[f64]) -> Result<Histogram<u64>> {
    let mut times = Histogram::new_with_bounds(1, 60_000_000, 3)?;
    for (due, took) in bids {
        if is_undisturbed(steal, (*due - began).as_secs() as usize) {
            times.saturating_record(took.as_micros() as u64);
        }
    }
    Ok(times)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_seconds_with_steal_time_are_excluded() {
        let began = Instant::now();
        // One bid per second. The second bid is slow.
        let bid = |(second, ms)| (began + Duration::from_secs(second), Duration::from_millis(ms));
        let bids = [(0, 2), (1, 90), (2, 2), (3, 2)].map(bid);
        // steal time per second; seconds that count; whether the slow bid counts
        for (steal, many, slow) in [
            ([0.0, 0.0, 0.0, 0.0], 4, true),
            ([0.0, 0.0, 0.0, 30.0], 3, true),
            ([0.0, 30.0, 0.0, 0.0], 2, false),
            ([30.0, 0.0, 0.0, 0.0], 2, false),
        ] {
            let times = undisturbed_latencies(&bids, began, &steal).unwrap();
            assert_eq!(
                (undisturbed_seconds(&steal), times.len(), times.max() > 80_000),
                (many, many, slow),
                "{steal:?}"
            );
        }
    }
}
