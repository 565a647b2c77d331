//! A node-wide rate limit for outgoing snapshots (a leaky bucket).
//!
//! An unthrottled snapshot would delay appends and heartbeats on the network, and WAL writes on the receiver's disk.
//! Each chunk reserves a time slot whose length is its size divided by the rate. Idle time earns no credit, so a burst
//! is at most one chunk.
//!
//! Transfers get slots in request order, with no further fairness. Appends and votes are never throttled.

use parking_lot::Mutex;
use std::time::Duration;
use tokio::time::Instant;

/// Schedules snapshot chunks at a fixed byte rate.
pub(crate) struct SnapshotRateLimiter {
    /// 0: no limit.
    bytes_per_s: u64,
    /// The earliest send time of the next chunk.
    next: Mutex<Option<Instant>>,
}

impl SnapshotRateLimiter {
    pub(crate) fn new(bytes_per_s: u64) -> SnapshotRateLimiter {
        SnapshotRateLimiter {
            bytes_per_s,
            next: Mutex::new(None),
        }
    }

    /// Reserves a slot for a chunk of `bytes` that is ready at `now`, and returns its send time.
    fn reserve_slot(&self, now: Instant, bytes: usize) -> Instant {
        if self.bytes_per_s == 0 {
            return now;
        }
        let duration = Duration::from_secs_f64(bytes as f64 / self.bytes_per_s as f64);
        let mut next = self.next.lock();
        let send_at = next.map_or(now, |next| next.max(now));
        *next = Some(send_at + duration);
        send_at
    }

    /// Waits until a chunk of `bytes` may be sent.
    pub(crate) async fn acquire(&self, bytes: usize) {
        let now = Instant::now();
        let send_at = self.reserve_slot(now, bytes);
        // A sleep takes at least a timer tick, which would limit a transfer to 1,000 cold auctions a second.
        if send_at > now + Duration::from_millis(1) {
            tokio::time::sleep_until(send_at).await;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn concurrent_transfers_share_the_rate_limit() {
        let began = Instant::now();
        let at = |ms: u64| began + Duration::from_millis(ms);
        let limiter = SnapshotRateLimiter::new(1_000_000);
        // (ready at, bytes, sent at)
        for (ready_at, bytes, sent_at) in [
            (0, 100_000, 0),
            (0, 100_000, 100),
            (50, 50_000, 200),
            (240, 10_000, 250),
            // Idle time earns no credit.
            (5_000, 100_000, 5_000),
            (5_000, 1, 5_100),
        ] {
            assert_eq!(
                limiter.reserve_slot(at(ready_at), bytes),
                at(sent_at),
                "{bytes} bytes at {ready_at}"
            );
        }
        assert_eq!(
            SnapshotRateLimiter::new(0).reserve_slot(at(7), 1 << 30),
            at(7),
            "no limit"
        );
    }
}
