//! The measured round trip to each peer node, from which timeouts get their allowance for distance.
//!
//! Node heartbeats supply the samples (`liveness`), `placement::rtt` filters them, and `config` has the formulas.

use parking_lot::RwLock;
use placement::{
    NodeId,
    rtt::{RoundTrip, RttEstimator},
};
use std::{collections::BTreeMap, time::Duration};
use tokio::time::Instant;

/// How long unconfirmed samples count. A peer that dies right after a slow start must not stay distant.
const PROVISIONAL_FOR: Duration = Duration::from_secs(5);
/// A LAN peer that is silent for this long may have moved, and could then not be reached within the LAN timeouts.
const LAN_EXPIRY: Duration = Duration::from_secs(30);

/// The class of a peer's distance. A connection's timeouts are fixed when it is created, so they follow the class.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Distance {
    Unmeasured,
    Lan,
    Far,
}

struct PeerSamples {
    estimator: RttEstimator,
    sampled_at: Instant,
}

impl PeerSamples {
    fn allowance_ms(&self) -> u64 {
        let is_recent = |_: &RoundTrip| self.sampled_at.elapsed() < PROVISIONAL_FOR;
        let provisional = || self.estimator.provisional().filter(is_recent);
        let estimate = self.estimator.estimate().or_else(provisional);
        estimate.map_or(0, RoundTrip::allowance_ms)
    }
}

/// The round trips from this node. A silent peer keeps its last estimate.
#[derive(Default)]
pub(crate) struct RoundTrips(RwLock<BTreeMap<NodeId, PeerSamples>>);

impl RoundTrips {
    pub(crate) fn record(&self, node: NodeId, now_ms: u64, sample_ms: u64) {
        let (mut peers, sampled_at) = (self.0.write(), Instant::now());
        let peer = peers.entry(node).or_insert_with(|| PeerSamples {
            estimator: RttEstimator::default(),
            sampled_at,
        });
        peer.sampled_at = sampled_at;
        peer.estimator.record(now_ms, sample_ms);
    }

    /// The confirmed estimates.
    pub(crate) fn estimates(&self) -> BTreeMap<NodeId, RoundTrip> {
        let peers = self.0.read();
        let estimate = |(node, peer): (&NodeId, &PeerSamples)| Some((*node, peer.estimator.estimate()?));
        peers.iter().filter_map(estimate).collect()
    }

    /// The allowance for one round trip to `node`. It is 0 without samples, and so for this node itself.
    pub(crate) fn allowance_ms(&self, node: NodeId) -> u64 {
        self.0.read().get(&node).map_or(0, PeerSamples::allowance_ms)
    }

    /// The largest allowance among the peers that `include` selects.
    pub(crate) fn farthest_ms(&self, include: impl Fn(NodeId) -> bool) -> u64 {
        let peers = self.0.read();
        let included = peers.iter().filter(|(node, _)| include(**node));
        included.map(|(_, peer)| peer.allowance_ms()).max().unwrap_or(0)
    }

    /// Whether no peer has an allowance.
    pub(crate) fn is_lan(&self) -> bool {
        self.farthest_ms(|_| true) == 0
    }

    pub(crate) fn distance(&self, node: NodeId) -> Distance {
        let peers = self.0.read();
        let Some(peer) = peers.get(&node) else {
            return Distance::Unmeasured;
        };
        match peer.estimator.estimate() {
            Some(estimate) if !estimate.is_lan() => Distance::Far,
            Some(_) if peer.sampled_at.elapsed() < LAN_EXPIRY => Distance::Lan,
            _ => Distance::Unmeasured,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn only_confirmed_distance_outlasts_a_peers_silence() {
        let (near, far, slow_start) = (NodeId(1), NodeId(2), NodeId(3));
        let round_trips = RoundTrips::default();
        let state = |node| (round_trips.distance(node), round_trips.allowance_ms(node));
        assert_eq!(state(far), (Distance::Unmeasured, 0));
        for now_ms in [0, 500, 1_000] {
            round_trips.record(near, now_ms, 1);
            round_trips.record(far, now_ms, 240);
        }
        round_trips.record(slow_start, 0, 80);
        assert_eq!(state(near), (Distance::Lan, 0));
        assert_eq!(state(slow_start), (Distance::Unmeasured, 95));
        assert_eq!(round_trips.estimates().into_keys().collect::<Vec<_>>(), [near, far]);
        tokio::time::advance(LAN_EXPIRY).await;
        assert_eq!(state(near), (Distance::Unmeasured, 0));
        assert_eq!(state(slow_start), (Distance::Unmeasured, 0));
        assert_eq!(state(far), (Distance::Far, 275));
    }
}
