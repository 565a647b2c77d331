//! How long this node's Raft tasks wait for a CPU or for the disk, and whether a peer would be a better leader.
//!
//! When every node is overloaded, a transfer only adds a stall. So a leader whose clock stalls hands over only to a node
//! that is clearly less delayed. This module is sans-IO.

use std::time::Duration;

/// The time constant of the average that peers compare.
const WINDOW: Duration = Duration::from_secs(5);
/// A node below this is not delayed at all. If the leader's clock stalls anyway, the cause is its network.
const NEGLIGIBLE_MS: u32 = 5;
/// A preferred leader above this would stall its shards' clocks.
const SEVERE_MS: u32 = 50;

/// Moving averages over the ticker's samples.
#[derive(Debug, Default)]
pub(super) struct DelayMeter {
    /// Follows the last few ticks, for admission control.
    pub(super) scheduler_lag: Duration,
    average: Duration,
}

impl DelayMeter {
    /// Records a tick that slept for `interval` and woke `lag` late, while a WAL write had been running for `disk`.
    pub(super) fn record(&mut self, interval: Duration, lag: Duration, disk: Duration) {
        self.scheduler_lag = (self.scheduler_lag + lag) / 2;
        // Weighted by time, because a starved node takes few samples.
        let weight = (interval + lag).div_duration_f64(WINDOW + interval + lag);
        self.average = self.average.mul_f64(1.0 - weight) + lag.max(disk).mul_f64(weight);
    }

    /// The figure in this node's heartbeats.
    pub(super) fn delay_ms(&self) -> u32 {
        u32::try_from(self.average.as_millis()).unwrap_or(u32::MAX)
    }
}

/// Whether a leader whose clock stalls should hand over to this peer.
pub(super) fn is_better(peer_ms: u32, own_ms: u32) -> bool {
    peer_ms < NEGLIGIBLE_MS.max(own_ms / 2)
}

/// Whether a leader should keep a shard instead of returning it to this peer.
pub(super) fn is_worse(peer_ms: u32, own_ms: u32) -> bool {
    peer_ms > SEVERE_MS.max(own_ms.saturating_mul(2))
}

#[cfg(test)]
mod tests {
    use super::*;

    const TICK: Duration = Duration::from_millis(25);

    /// The delay after 20 s in which every `period`th tick was `lag_ms` late and saw a write of `disk_ms`.
    fn delay_ms(period: u32, lag_ms: u64, disk_ms: u64) -> u32 {
        let (mut meter, mut elapsed) = (DelayMeter::default(), Duration::ZERO);
        for tick in 0.. {
            let sample = |ms| Duration::from_millis(if tick % period == 0 { ms } else { 1 });
            meter.record(TICK, sample(lag_ms), sample(disk_ms));
            elapsed += TICK + sample(lag_ms);
            if elapsed > Duration::from_secs(20) {
                break;
            }
        }
        meter.delay_ms()
    }

    #[test]
    fn leadership_moves_only_to_a_clearly_better_node() {
        let (idle, loaded, more_loaded) = (delay_ms(1, 1, 1), delay_ms(1, 200, 1), delay_ms(1, 300, 1));
        let (pausing, slow_disk) = (delay_ms(40, 400, 1), delay_ms(2, 1, 300));
        for (peer, own, expected) in [
            (loaded, loaded, false),
            (loaded, more_loaded, false),
            (slow_disk, slow_disk, false),
            (loaded, idle, false),
            (idle, loaded, true),
            (idle, pausing, true),
            (idle, slow_disk, true),
            (idle, idle, true),
        ] {
            assert_eq!(is_better(peer, own), expected, "from {own} ms to {peer} ms");
        }
    }

    #[test]
    fn a_shard_does_not_return_to_a_starved_node() {
        assert!(is_worse(200, 2));
        assert!(!is_worse(200, 150));
        assert!(!is_worse(20, 0));
    }
}
