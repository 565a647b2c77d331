//! The consistency check between replicas: each takes a state digest at the same log indexes, and they are compared.
//!
//! Replicas that applied the same log must have the same state. Divergence (from a bug, a memory error or a different
//! build) would otherwise go unnoticed until that replica became leader. Each replica takes a digest every `EVERY`
//! entries, and the leader sends its own with the next node heartbeat. A follower with a different digest at that index
//! stops with an error. A shard that quiesces is also compared at its last index.
//!
//! If the leader is the one that diverged, its followers stop and it loses its quorum: consistency over availability.
//!
//! There is no repair. A diverged replica is replaced under a new id.

use std::collections::VecDeque;

/// A state digest.
pub(crate) type Digest = [u8; 32];

/// Log entries between two digests.
pub(crate) const EVERY: u64 = 1_024;
/// The number of local digests retained, and likewise of the leader's.
const KEPT: usize = 8;

/// Two replicas applied the same log but have different states.
#[derive(Clone, Copy, PartialEq, Eq, Debug, thiserror::Error)]
#[error("the state diverged: at index {index} another replica has another digest")]
pub(crate) struct Diverged {
    /// The log index at which the digests differ.
    pub(crate) index: u64,
}

/// The recent digests of this replica (`own`) and of the leader (`told`), which may be ahead.
#[derive(Debug, Default)]
pub(crate) struct Marks {
    own: VecDeque<(u64, Digest)>,
    told: VecDeque<(u64, Digest)>,
}

impl Marks {
    /// Records this replica's digest at `index`, and compares it with the leader's if that is known.
    pub(crate) fn mark(&mut self, index: u64, digest: Digest) -> Result<(), Diverged> {
        push(&mut self.own, index, digest);
        self.compare(index)
    }

    /// Records the leader's digest at `index`, and compares it with the local one if that is known.
    pub(crate) fn tell(&mut self, index: u64, digest: Digest) -> Result<(), Diverged> {
        push(&mut self.told, index, digest);
        self.compare(index)
    }

    /// This replica's latest digest and its index.
    pub(crate) fn newest(&self) -> Option<(u64, Digest)> {
        self.own.back().copied()
    }

    fn compare(&self, index: u64) -> Result<(), Diverged> {
        let at = |marks: &VecDeque<(u64, Digest)>| marks.iter().find(|(i, _)| *i == index).map(|(_, digest)| *digest);
        match (at(&self.own), at(&self.told)) {
            (Some(own), Some(told)) if own != told => Err(Diverged { index }),
            _ => Ok(()),
        }
    }
}

fn push(marks: &mut VecDeque<(u64, Digest)>, index: u64, digest: Digest) {
    if marks.len() >= KEPT {
        marks.pop_front();
    }
    marks.push_back((index, digest));
}

#[cfg(test)]
mod tests {
    use super::*;

    const A: Digest = [1; 32];
    const B: Digest = [2; 32];

    #[test]
    fn a_difference_at_the_same_index_is_found_whoever_comes_first() {
        for (name, own, told, found) in [
            ("the same", (1_024, A), (1_024, A), false),
            ("another", (1_024, A), (1_024, B), true),
            ("of another place", (1_024, A), (2_048, B), false),
        ] {
            let mut marks = Marks::default();
            assert_eq!(marks.mark(own.0, own.1), Ok(()), "{name}");
            assert_eq!(marks.tell(told.0, told.1).is_err(), found, "{name}, told later");
            let mut marks = Marks::default();
            assert_eq!(marks.tell(told.0, told.1), Ok(()), "{name}");
            assert_eq!(marks.mark(own.0, own.1).is_err(), found, "{name}, told before");
        }
    }

    #[test]
    fn what_the_node_says_of_it_is_what_others_look_for() {
        assert!(Diverged { index: 7 }.to_string().contains(crate::DIVERGED));
    }

    #[test]
    fn old_marks_go() {
        let mut marks = Marks::default();
        for index in 1..100 {
            marks
                .mark(index, A)
                .unwrap_or_else(|_| unreachable!("nothing was told"));
        }
        assert_eq!(marks.newest(), Some((99, A)));
        assert_eq!(marks.own.len(), KEPT);
        assert_eq!(marks.tell(1, B), Ok(()), "nobody knows any more");
    }
}
