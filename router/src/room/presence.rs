//! Viewer counts that edges exchange through the auction's leader. With Redis available, they use that instead.
//!
//! The current viewer count is the sum of the edges' latest reports. Unique viewers cannot be summed, because viewers
//! move between edges, so they are estimated with a HyperLogLog. Merging is commutative and idempotent, so both sides
//! send their whole sketch, and a new leader recovers the estimate within one round.

use crate::{ports::Felt, redis_state::WATCHING_MS};
use placement::NodeId;
use std::collections::HashMap;

/// Number of registers. The standard error is about 3%, and small counts are nearly exact.
const SKETCH: usize = 1_024;

/// An edge's report of its viewers of one auction.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Crowd {
    /// The reporting edge.
    pub edge: NodeId,
    /// Reactions since the previous report.
    pub felt: Felt,
    /// Current viewers on that edge.
    pub viewers: u64,
    /// Unique viewers on all edges, as far as that edge knows.
    pub came: Sketch,
}

/// The leader's response to a report.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Others {
    /// Current viewers on the other edges.
    pub viewers: u64,
    /// Unique viewers on all edges.
    pub came: Sketch,
}

/// A HyperLogLog sketch of viewers. Either empty or `REGISTERS` bytes long.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Sketch(Vec<u8>);

impl Sketch {
    /// The wire encoding.
    #[must_use]
    pub fn bytes(&self) -> &[u8] {
        &self.0
    }

    /// Adds a hash from [`viewer_hash`].
    pub(crate) fn add(&mut self, who: u64) {
        self.0.resize(SKETCH, 0);
        // The top ten bits select the register, which keeps the longest run of leading zeros in the other bits.
        let zeros = ((who << 10) | (1 << 9)).leading_zeros() as u8;
        let byte = &mut self.0[(who >> 54) as usize];
        *byte = (zeros + 1).max(*byte);
    }

    pub(crate) fn merge(&mut self, other: &Sketch) {
        if !other.0.is_empty() {
            self.0.resize(SKETCH, 0);
        }
        let both = self.0.iter_mut().zip(&other.0);
        both.for_each(|(byte, other)| *byte = (*byte).max(*other));
    }

    /// Estimates the number of distinct viewers.
    pub(crate) fn people(&self) -> u64 {
        if self.0.is_empty() {
            return 0;
        }
        let size = SKETCH as f64;
        let sum: f64 = self.0.iter().map(|byte| (-f64::from(*byte)).exp2()).sum();
        let many = 0.7213 / (1.0 + 1.079 / size) * size * size / sum;
        // Use linear counting for small cardinalities.
        let free = self.0.iter().filter(|byte| **byte == 0).count() as f64;
        let few = many <= 2.5 * size && free > 0.0;
        let people = if few { size * (size / free).ln() } else { many };
        people.round() as u64
    }
}

impl From<&[u8]> for Sketch {
    fn from(told: &[u8]) -> Sketch {
        let mut bytes = told.to_vec();
        if !bytes.is_empty() {
            bytes.resize(SKETCH, 0);
        }
        Sketch(bytes)
    }
}

/// A hash of a viewer's id or address that is the same on every edge.
pub(crate) fn number_of(name: &str) -> u64 {
    let digest = ring::digest::digest(&ring::digest::SHA256, name.as_bytes());
    let first = digest.as_ref().first_chunk();
    first.map_or(0, |first| u64::from_le_bytes(*first))
}

/// The leader's aggregate of the reports for one auction.
#[derive(Debug, Default)]
pub(crate) struct Tally {
    /// Each edge's viewer count and the time of its report.
    edges: HashMap<NodeId, (u64, u64)>,
    came: Sketch,
}

impl Tally {
    /// Records a report and returns the other edges' counts.
    pub(crate) fn hear(&mut self, crowd: &Crowd, now_ms: u64) -> Others {
        let lasts = |said_ms: u64| now_ms.saturating_sub(said_ms) < WATCHING_MS;
        self.edges
            .retain(|edge, (_, said_ms)| *edge != crowd.edge && lasts(*said_ms));
        let viewers = self.edges.values().map(|(viewers, _)| viewers).sum();
        self.edges.insert(crowd.edge, (crowd.viewers, now_ms));
        self.came.merge(&crowd.came);
        Others {
            viewers,
            came: self.came.clone(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn people(who: std::ops::Range<u64>) -> Sketch {
        let mut sketch = Sketch::default();
        who.for_each(|n| sketch.add(number_of(&format!("p{n}"))));
        sketch
    }

    #[test]
    fn people_are_counted_once_wherever_they_come() {
        // local viewers | remote viewers | expected | tolerance
        for (here, there, many, wrong) in [
            (0..0, 0..0, 0, 0),
            (0..1, 0..0, 1, 0),
            (0..0, 0..3, 3, 0),
            (0..40, 10..50, 50, 0),
            (0..800, 200..1_000, 1_000, 50),
            (0..60_000, 40_000..100_000, 100_000, 5_000),
        ] {
            let (mut all, there) = (people(here), people(there));
            for _ in 0..2 {
                all.merge(&Sketch::from(there.bytes()));
            }
            assert!(all.people().abs_diff(many) <= wrong, "{} of {many}", all.people());
        }
    }

    #[test]
    fn an_edge_hears_of_the_others_until_they_are_silent() {
        let mut tally = Tally::default();
        // at_ms | edge | its viewers | viewers elsewhere | unique viewers
        for (at_ms, edge, viewers, others, came) in [
            (0, 1, 5, 0, 1),
            (10, 2, 3, 5, 2),
            (20, 1, 4, 3, 2),
            (30, 3, 0, 7, 3),
            (WATCHING_MS + 15, 1, 4, 0, 3),
            (WATCHING_MS + 16, 2, 1, 4, 3),
        ] {
            let crowd = Crowd {
                edge: NodeId(edge),
                viewers,
                came: people(edge..edge + 1),
                ..Crowd::default()
            };
            let heard = tally.hear(&crowd, at_ms);
            let told = (heard.viewers, heard.came.people());
            assert_eq!(told, (others, came), "{edge} at {at_ms}");
        }
    }
}
