//! Viewer counts that edges exchange through the auction's leader.
//!
//! The current viewer count is the sum of the edges' latest reports. Unique viewers cannot be summed, because viewers
//! move between edges, so they are estimated with a HyperLogLog. Merging is commutative and idempotent, so both sides
//! send their whole sketch, and a new leader recovers the estimate within one round.

use placement::NodeId;
use std::collections::HashMap;

/// Reaction counts: heart, clap, fire, wow.
pub type ReactionCounts = [u64; 4];

/// TTL of an edge's viewer count.
pub const PRESENCE_TTL_MS: u64 = 7_000;

/// Number of registers. The standard error is about 3%, and small counts are nearly exact.
pub const REGISTERS: usize = 1_024;

/// An edge's report of its viewers of one auction.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct PresenceReport {
    /// The reporting edge.
    pub edge: NodeId,
    /// Reactions since the previous report.
    pub reactions: ReactionCounts,
    /// Current viewers on that edge.
    pub viewers: u64,
    /// Unique viewers on all edges, as far as that edge knows.
    pub unique_viewers: HyperLogLog,
}

/// The leader's response to a report.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct RemotePresence {
    /// Current viewers on the other edges.
    pub viewers: u64,
    /// Unique viewers on all edges.
    pub unique_viewers: HyperLogLog,
}

/// A HyperLogLog sketch of viewers. Either empty or `REGISTERS` bytes long.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct HyperLogLog(Vec<u8>);

impl HyperLogLog {
    /// The wire encoding.
    #[must_use]
    pub fn bytes(&self) -> &[u8] {
        &self.0
    }

    /// Adds a hash from [`viewer_hash`].
    pub fn add(&mut self, who: u64) {
        self.0.resize(REGISTERS, 0);
        // The top ten bits select the register, which keeps the longest run of leading zeros in the other bits.
        let zeros = ((who << 10) | (1 << 9)).leading_zeros() as u8;
        let register = &mut self.0[(who >> 54) as usize];
        *register = (zeros + 1).max(*register);
    }

    pub fn merge(&mut self, other: &HyperLogLog) {
        if !other.0.is_empty() {
            self.0.resize(REGISTERS, 0);
        }
        let both = self.0.iter_mut().zip(&other.0);
        both.for_each(|(register, other)| *register = (*register).max(*other));
    }

    /// Estimates the number of distinct viewers.
    pub fn estimate(&self) -> u64 {
        if self.0.is_empty() {
            return 0;
        }
        let size = REGISTERS as f64;
        let sum: f64 = self.0.iter().map(|register| (-f64::from(*register)).exp2()).sum();
        let many = 0.7213 / (1.0 + 1.079 / size) * size * size / sum;
        // Use linear counting for small cardinalities.
        let free = self.0.iter().filter(|register| **register == 0).count() as f64;
        let few = many <= 2.5 * size && free > 0.0;
        let estimate = if few { size * (size / free).ln() } else { many };
        estimate.round() as u64
    }
}

impl From<&[u8]> for HyperLogLog {
    fn from(encoded: &[u8]) -> HyperLogLog {
        let mut bytes = encoded.to_vec();
        if !bytes.is_empty() {
            bytes.resize(REGISTERS, 0);
        }
        HyperLogLog(bytes)
    }
}

/// A hash of a viewer's id or address that is the same on every edge.
pub fn viewer_hash(name: &str) -> u64 {
    site_types::ids::stable_hash(name)
}

/// The leader's aggregate of the reports for one auction.
#[derive(Debug, Default)]
pub struct PresenceTally {
    /// Each edge's viewer count and the time of its report.
    edges: HashMap<NodeId, (u64, u64)>,
    unique_viewers: HyperLogLog,
}

impl PresenceTally {
    /// Records a report and returns the other edges' counts.
    pub fn record(&mut self, report: &PresenceReport, now_ms: u64) -> RemotePresence {
        let is_recent = |reported_ms: u64| now_ms.saturating_sub(reported_ms) < PRESENCE_TTL_MS;
        self.edges
            .retain(|edge, (_, reported_ms)| *edge != report.edge && is_recent(*reported_ms));
        let viewers = self.edges.values().map(|(viewers, _)| viewers).sum();
        self.edges.insert(report.edge, (report.viewers, now_ms));
        self.unique_viewers.merge(&report.unique_viewers);
        RemotePresence {
            viewers,
            unique_viewers: self.unique_viewers.clone(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn estimate(who: std::ops::Range<u64>) -> HyperLogLog {
        let mut sketch = HyperLogLog::default();
        who.for_each(|n| sketch.add(viewer_hash(&format!("p{n}"))));
        sketch
    }

    #[test]
    fn merged_sketches_count_each_viewer_once() {
        // local viewers | remote viewers | expected | tolerance
        for (here, there, many, wrong) in [
            (0..0, 0..0, 0, 0),
            (0..1, 0..0, 1, 0),
            (0..0, 0..3, 3, 0),
            (0..40, 10..50, 50, 0),
            (0..800, 200..1_000, 1_000, 50),
            (0..60_000, 40_000..100_000, 100_000, 5_000),
        ] {
            let (mut all, there) = (estimate(here), estimate(there));
            for _ in 0..2 {
                all.merge(&HyperLogLog::from(there.bytes()));
            }
            assert!(all.estimate().abs_diff(many) <= wrong, "{} of {many}", all.estimate());
        }
    }

    #[test]
    fn reports_count_until_they_expire() {
        let mut tally = PresenceTally::default();
        // at_ms | edge | its viewers | viewers elsewhere | unique viewers
        for (at_ms, edge, viewers, others, unique_viewers) in [
            (0, 1, 5, 0, 1),
            (10, 2, 3, 5, 2),
            (20, 1, 4, 3, 2),
            (30, 3, 0, 7, 3),
            (PRESENCE_TTL_MS + 15, 1, 4, 0, 3),
            (PRESENCE_TTL_MS + 16, 2, 1, 4, 3),
        ] {
            let report = PresenceReport {
                edge: NodeId(edge),
                viewers,
                unique_viewers: estimate(edge..edge + 1),
                ..PresenceReport::default()
            };
            let response = tally.record(&report, at_ms);
            let encoded = (response.viewers, response.unique_viewers.estimate());
            assert_eq!(encoded, (others, unique_viewers), "{edge} at {at_ms}");
        }
    }
}
