//! Who watches an auction: what each edge says of it to the auction's leader, and hears of the others.
//!
//! How many watch is a sum of what edges said last. How many people came is none, since they go from one edge to another: it is read off a
//! `Sketch` of them (a HyperLogLog). Two sketches are one as soon as they are laid over each other, in whatever order and however often. So each
//! side gives the other all that it has, and a new leader soon has it all again.
//!
//! Deliberately absent: names, and the way by Redis (`commons`), by which edges count as long as there is one that answers.

use crate::{ports::Felt, redis_state::WATCHING_MS};
use placement::NodeId;
use std::collections::HashMap;

/// Bytes of a sketch: estimates are wrong by some 3 %, and exact of a few people.
const SKETCH: usize = 1_024;

/// What an edge says of those who watch an auction there.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Crowd {
    /// Which edge.
    pub edge: NodeId,
    /// What they felt since it said so last.
    pub felt: Felt,
    /// How many they are.
    pub viewers: u64,
    /// Who came so far, at all edges, as far as it knows.
    pub came: Sketch,
}

/// What it hears of the others.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Others {
    /// How many watch at other edges.
    pub viewers: u64,
    /// Who came so far, at all.
    pub came: Sketch,
}

/// People, as far as one needs to know them to count them. Empty, or `SKETCH` long.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Sketch(Vec<u8>);

impl Sketch {
    /// As it is told.
    #[must_use]
    pub fn bytes(&self) -> &[u8] {
        &self.0
    }

    /// Adds somebody, by `number_of`.
    pub(crate) fn add(&mut self, who: u64) {
        self.0.resize(SKETCH, 0);
        // Ten bits say which byte is theirs. It keeps the longest row of zeros that was seen in the others: a rare one tells of many people.
        let zeros = ((who << 10) | (1 << 9)).leading_zeros() as u8;
        let byte = &mut self.0[(who >> 54) as usize];
        *byte = (zeros + 1).max(*byte);
    }

    /// Adds all whom another one has.
    pub(crate) fn merge(&mut self, other: &Sketch) {
        if !other.0.is_empty() {
            self.0.resize(SKETCH, 0);
        }
        let both = self.0.iter_mut().zip(&other.0);
        both.for_each(|(byte, other)| *byte = (*byte).max(*other));
    }

    /// How many they are, more or less.
    pub(crate) fn people(&self) -> u64 {
        if self.0.is_empty() {
            return 0;
        }
        let size = SKETCH as f64;
        let sum: f64 = self.0.iter().map(|byte| (-f64::from(*byte)).exp2()).sum();
        let many = 0.7213 / (1.0 + 1.079 / size) * size * size / sum;
        // Few people are better known by how many bytes are nobody's.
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

/// A number that stands for somebody, at any edge.
pub(crate) fn number_of(name: &str) -> u64 {
    let digest = ring::digest::digest(&ring::digest::SHA256, name.as_bytes());
    let first = digest.as_ref().first_chunk();
    first.map_or(0, |first| u64::from_le_bytes(*first))
}

/// What edges have said of one auction.
#[derive(Debug, Default)]
pub(crate) struct Tally {
    /// How many watch at each, and when it said so.
    edges: HashMap<NodeId, (u64, u64)>,
    came: Sketch,
}

impl Tally {
    /// Takes an edge's word at `now_ms`, and tells it of the others.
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
        // here | there | people | wrong by at most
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
        // at_ms | edge | viewers there | viewers elsewhere | people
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
