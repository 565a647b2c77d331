//! The consistency check between replicas: each takes a state digest at the same log indexes, and they are compared.
//!
//! Replicas that applied the same log must have the same state. Divergence (from a bug, a memory error or a different
//! build) would otherwise go unnoticed until that replica became leader. Each replica takes a digest every `DIGEST_INTERVAL`
//! entries, and the leader sends its own with the next node heartbeat. A follower with a different digest at that index
//! stops with an error. A shard that quiesces is also compared at its last index.
//!
//! If the leader is the one that diverged, its followers stop and it loses its quorum: consistency over availability.
//!
//! There is no repair. A diverged replica is replaced under a new id.

use std::collections::VecDeque;

/// A state digest.
pub(crate) type StateDigest = [u8; 32];

/// Log entries between two digests.
pub(crate) const DIGEST_INTERVAL: u64 = 1_024;
/// The number of local digests retained, and likewise of the leader's.
const MAX_DIGESTS: usize = 8;

/// Two replicas applied the same log but have different states.
#[derive(Clone, Copy, PartialEq, Eq, Debug, thiserror::Error)]
#[error("the state diverged: another replica has a different digest at index {index}")]
pub(crate) struct StateDiverged {
    /// The log index at which the digests differ.
    pub(crate) index: u64,
}

/// The recent digests of this replica (`own`) and of the leader (`told`), which may be ahead.
#[derive(Debug, Default)]
pub(crate) struct ConsistencyCheck {
    own: VecDeque<(u64, StateDigest)>,
    leader: VecDeque<(u64, StateDigest)>,
}

impl ConsistencyCheck {
    /// Records this replica's digest at `index`, and compares it with the leader's if that is known.
    pub(crate) fn record_own(&mut self, index: u64, digest: StateDigest) -> Result<(), StateDiverged> {
        push(&mut self.own, index, digest);
        self.compare(index)
    }

    /// Records the leader's digest at `index`, and compares it with the local one if that is known.
    pub(crate) fn record_leader(&mut self, index: u64, digest: StateDigest) -> Result<(), StateDiverged> {
        push(&mut self.leader, index, digest);
        self.compare(index)
    }

    /// This replica's latest digest and its index.
    pub(crate) fn newest(&self) -> Option<(u64, StateDigest)> {
        self.own.back().copied()
    }

    fn compare(&self, index: u64) -> Result<(), StateDiverged> {
        let at =
            |check: &VecDeque<(u64, StateDigest)>| check.iter().find(|(i, _)| *i == index).map(|(_, digest)| *digest);
        match (at(&self.own), at(&self.leader)) {
            (Some(own), Some(leader)) if own != leader => Err(StateDiverged { index }),
            _ => Ok(()),
        }
    }
}

fn push(check: &mut VecDeque<(u64, StateDigest)>, index: u64, digest: StateDigest) {
    if check.len() >= MAX_DIGESTS {
        check.pop_front();
    }
    check.push_back((index, digest));
}

#[cfg(test)]
mod tests {
    use super::*;

    const A: StateDigest = [1; 32];
    const B: StateDigest = [2; 32];

    #[test]
    fn divergence_is_detected_in_either_order() {
        for (name, own, leader, found) in [
            ("the same", (1_024, A), (1_024, A), false),
            ("another", (1_024, A), (1_024, B), true),
            ("at another index", (1_024, A), (2_048, B), false),
        ] {
            let mut check = ConsistencyCheck::default();
            assert_eq!(check.record_own(own.0, own.1), Ok(()), "{name}");
            assert_eq!(
                check.record_leader(leader.0, leader.1).is_err(),
                found,
                "{name}, leader's digest second"
            );
            let mut check = ConsistencyCheck::default();
            assert_eq!(check.record_leader(leader.0, leader.1), Ok(()), "{name}");
            assert_eq!(
                check.record_own(own.0, own.1).is_err(),
                found,
                "{name}, leader's digest first"
            );
        }
    }

    #[test]
    fn error_message_contains_the_public_marker() {
        assert!(StateDiverged { index: 7 }.to_string().contains(crate::DIVERGED));
    }

    #[test]
    fn old_digests_are_dropped() {
        let mut check = ConsistencyCheck::default();
        for index in 1..100 {
            check
                .record_own(index, A)
                .unwrap_or_else(|_| unreachable!("no digest of the leader is known"));
        }
        assert_eq!(check.newest(), Some((99, A)));
        assert_eq!(check.own.len(), MAX_DIGESTS);
        assert_eq!(check.record_leader(1, B), Ok(()), "the digest at 1 was dropped");
    }
}
