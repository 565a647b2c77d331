//! Tracks the demand for one auction's stream at this node: local viewers and child nodes. The node subscribes to its
//! parent when the first one arrives and unsubscribes when the last leaves, so it receives one copy however many there
//! are.
//!
//! A child's lease only entitles it to request packets. None are sent until it does. A child can therefore hold a lease
//! at a standby parent, which keeps the stream ready for a failover.

use crate::congestion::dynacast::{LayerPauser, UNLIMITED_HEIGHT};
use alloc::collections::BTreeMap;
use alloc::vec::Vec;

/// The change that this node must make to its subscription at its parent.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum UpstreamAction {
    /// Subscribe to the stream.
    Subscribe,
    /// Unsubscribe from the stream.
    Unsubscribe,
}

/// A child node's lease.
#[derive(Clone, Copy, Debug)]
struct Lease {
    /// Expiry time (ms).
    expires_at: u64,
    /// Depth of the subtree below this node through this child, in hops.
    depth: u32,
    /// Id of the child's latest request for packets.
    last_request: Option<u32>,
    /// Whether live packets are forwarded to the child.
    is_forwarding: bool,
    /// The greatest frame height wanted in the child's subtree.
    max_height: u16,
}

/// The local viewers and child nodes of one auction's stream.
#[derive(Clone, Debug, Default)]
pub struct Demand {
    viewers: u64,
    /// Number of local viewers by the frame height that they want. Those that want none are left out.
    viewers_by_height: BTreeMap<u16, u64>,
    leases: BTreeMap<u64, Lease>,
    pauser: LayerPauser,
}

impl Demand {
    fn change<R>(&mut self, update: impl FnOnce(&mut Demand) -> R) -> (R, Option<UpstreamAction>) {
        let before = self.is_wanted();
        let result = update(self);
        let upstream = match (before, self.is_wanted()) {
            (false, true) => Some(UpstreamAction::Subscribe),
            (true, false) => Some(UpstreamAction::Unsubscribe),
            _ => None,
        };
        (result, upstream)
    }

    /// Adds a local viewer.
    pub fn add_viewer(&mut self) -> Option<UpstreamAction> {
        self.change(|demand| demand.viewers += 1).1
    }

    /// Removes a local viewer.
    pub fn remove_viewer(&mut self) -> Option<UpstreamAction> {
        self.change(|demand| demand.viewers = demand.viewers.saturating_sub(1))
            .1
    }

    /// Records that a local viewer wants another frame height. A viewer starts at 0, and must return to 0 to leave.
    pub fn change_viewer_height(&mut self, before: u16, after: u16) {
        if let Some(count) = self.viewers_by_height.remove(&before).filter(|count| *count > 1) {
            self.viewers_by_height.insert(before, count - 1);
        }
        if after > 0 {
            *self.viewers_by_height.entry(after).or_default() += 1;
        }
    }

    /// Records the greatest frame height wanted in a child's subtree. The protocol's default, 0, means unknown, and
    /// keeps every layer.
    pub fn set_child_height(&mut self, node: u64, reported: u32) {
        if let Some(lease) = self.leases.get_mut(&node) {
            let height = u16::try_from(reported).ok().filter(|height| *height > 0);
            lease.max_height = height.unwrap_or(UNLIMITED_HEIGHT);
        }
    }

    /// The greatest frame height wanted at or below this node. At least 1, so that a parent can tell it from no report.
    pub fn max_height(&self) -> u16 {
        let local = self.viewers_by_height.last_key_value().map_or(1, |(height, _)| *height);
        self.leases.values().map(|lease| lease.max_height).fold(local, u16::max)
    }

    /// The simulcast layers that the publisher may pause (see [`LayerPauser::poll`]). `needs_all` is whether a consumer
    /// other than viewers and children needs every layer.
    pub fn poll_unwatched_layers(&mut self, heights: &[u16], needs_all: bool, now_ms: u64) -> u8 {
        let wanted_height = if needs_all { UNLIMITED_HEIGHT } else { self.max_height() };
        self.pauser.poll(heights, wanted_height, now_ms)
    }

    /// Grants or renews a child's lease. `depth` is the number of hops below this node through that child. The boolean
    /// is true for a new lease.
    pub fn lease(&mut self, node: u64, expires_at: u64, depth: u32) -> (bool, Option<UpstreamAction>) {
        self.change(|demand| {
            let before = demand.leases.get(&node).copied();
            let lease = Lease {
                expires_at,
                depth,
                last_request: before.and_then(|lease| lease.last_request),
                is_forwarding: before.is_some_and(|lease| lease.is_forwarding),
                max_height: before.map_or(UNLIMITED_HEIGHT, |lease| lease.max_height),
            };
            demand.leases.insert(node, lease).is_none()
        })
    }

    /// Records a child's request for packets. Returns false if it has no lease or the request is a duplicate.
    pub fn request(&mut self, node: u64, request: u32) -> bool {
        let Some(lease) = self.leases.get_mut(&node) else {
            return false;
        };
        lease.last_request.replace(request) != Some(request)
    }

    /// Starts forwarding live packets to a child. Returns false if it has no lease.
    pub fn start_forwarding(&mut self, node: u64) -> bool {
        let lease = self.leases.get_mut(&node);
        lease.map(|lease| lease.is_forwarding = true).is_some()
    }

    /// Resets the children's requests and the paused layers when a new stream replaces the old one. The leases stay.
    pub fn reset_stream(&mut self) {
        self.pauser = LayerPauser::default();
        for lease in self.leases.values_mut() {
            (lease.last_request, lease.is_forwarding) = (None, false);
        }
    }

    /// Ends a child's lease at its request. The boolean is true if it had one.
    pub fn release(&mut self, node: u64) -> (bool, Option<UpstreamAction>) {
        self.change(|demand| demand.leases.remove(&node).is_some())
    }

    /// Removes expired leases and returns their nodes.
    pub fn expire(&mut self, now: u64) -> (Vec<u64>, Option<UpstreamAction>) {
        self.change(|demand| {
            let expired: Vec<u64> = demand
                .leases
                .iter()
                .filter(|(_, lease)| lease.expires_at <= now)
                .map(|(n, _)| *n)
                .collect();
            demand.leases.retain(|_, lease| lease.expires_at > now);
            expired
        })
    }

    /// Whether there is any local viewer or lease.
    pub fn is_wanted(&self) -> bool {
        self.viewers > 0 || !self.leases.is_empty()
    }

    /// Number of local viewers.
    pub fn viewers(&self) -> u64 {
        self.viewers
    }

    /// The children that receive live packets.
    pub fn forwarding_to(&self) -> impl Iterator<Item = u64> + '_ {
        self.leases
            .iter()
            .filter(|(_, lease)| lease.is_forwarding)
            .map(|(n, _)| *n)
    }

    /// The children that hold a lease.
    pub fn leased(&self) -> impl Iterator<Item = u64> + '_ {
        self.leases.keys().copied()
    }

    /// Whether this child holds a lease.
    pub fn is_leased(&self, node: u64) -> bool {
        self.leases.contains_key(&node)
    }

    /// Whether this child has requested packets under its current lease.
    pub fn has_requested(&self, node: u64) -> bool {
        self.leases
            .get(&node)
            .is_some_and(|lease| lease.last_request.is_some() || lease.is_forwarding)
    }

    /// Depth of the subtree below this node, in hops.
    pub fn depth(&self) -> u32 {
        self.leases.values().map(|lease| lease.depth).max().unwrap_or(0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use alloc::vec;

    #[test]
    fn first_viewer_subscribes_and_last_unsubscribes() {
        let mut demand = Demand::default();
        assert_eq!(demand.add_viewer(), Some(UpstreamAction::Subscribe));
        assert_eq!(demand.add_viewer(), None);
        assert_eq!(demand.remove_viewer(), None);
        assert_eq!(demand.remove_viewer(), Some(UpstreamAction::Unsubscribe));
        assert_eq!(demand.remove_viewer(), None);
    }

    #[test]
    fn a_lease_counts_as_demand_until_it_expires() {
        let mut demand = Demand::default();
        assert_eq!(demand.lease(7, 2_000, 1), (true, Some(UpstreamAction::Subscribe)));
        assert_eq!(demand.lease(7, 2_500, 1), (false, None));
        assert_eq!(demand.add_viewer(), None);
        assert_eq!(demand.expire(2_499), (vec![], None));
        assert_eq!(demand.expire(2_500), (vec![7], None));
        assert_eq!(demand.remove_viewer(), Some(UpstreamAction::Unsubscribe));
    }

    #[test]
    fn a_released_lease_ends_immediately() {
        let mut demand = Demand::default();
        demand.lease(7, 2_000, 1);
        assert_eq!(demand.release(8), (false, None));
        assert_eq!(demand.release(7), (true, Some(UpstreamAction::Unsubscribe)));
    }

    #[test]
    fn forwards_from_the_request_until_the_lease_ends() {
        let mut demand = Demand::default();
        assert!(!demand.request(7, 1) && !demand.start_forwarding(7), "without a lease");
        demand.lease(7, 2_000, 1);
        assert!(!demand.has_requested(7));
        assert!(demand.request(7, 1) && !demand.request(7, 1) && demand.request(7, 2));
        assert_eq!(demand.forwarding_to().count(), 0);
        assert!(demand.start_forwarding(7));
        demand.lease(7, 4_000, 1);
        assert_eq!(
            (demand.forwarding_to().collect(), demand.has_requested(7)),
            (vec![7], true)
        );
        demand.reset_stream();
        assert_eq!((demand.forwarding_to().count(), demand.has_requested(7)), (0, false));
        demand.start_forwarding(7);
        demand.release(7);
        demand.lease(7, 6_000, 1);
        assert_eq!((demand.forwarding_to().count(), demand.has_requested(7)), (0, false));
    }

    #[test]
    fn max_height_follows_the_most_demanding_viewer() {
        let mut demand = Demand::default();
        for (before, after, expect) in [
            (0, 0, 1),
            (0, 720, 720),
            (0, 720, 720),
            (720, 200, 720),
            (720, 0, 200),
            (200, 0, 1),
        ] {
            demand.change_viewer_height(before, after);
            assert_eq!(demand.max_height(), expect, "{before} to {after}");
        }
    }

    #[test]
    fn a_child_wants_every_layer_unless_it_reports_a_height() {
        let mut demand = Demand::default();
        demand.change_viewer_height(0, 200);
        demand.lease(7, 2_000, 1);
        assert_eq!(demand.max_height(), UNLIMITED_HEIGHT);
        for (reported, expect) in [(1, 200), (0, UNLIMITED_HEIGHT), (65_537, UNLIMITED_HEIGHT), (400, 400)] {
            demand.set_child_height(7, reported);
            assert_eq!(demand.max_height(), expect, "{reported}");
        }
        demand.lease(7, 3_000, 1);
        demand.set_child_height(8, 900);
        assert_eq!(demand.max_height(), 400, "a renewal keeps it, and node 8 has no lease");
        demand.expire(3_000);
        assert_eq!(demand.max_height(), 200);
    }

    #[test]
    fn another_consumer_or_a_new_stream_resumes_every_layer() {
        let mut demand = Demand::default();
        demand.change_viewer_height(0, 200);
        let poll = |demand: &mut Demand, needs_all: bool, now_ms: u64| {
            demand.poll_unwatched_layers(&[180, 360, 720], needs_all, now_ms)
        };
        for (needs_all, now_ms, expect) in [
            (false, 0, 0),
            (false, 10_000, 0b100),
            (true, 11_000, 0),
            (false, 12_000, 0),
            (false, 22_000, 0b100),
        ] {
            assert_eq!(poll(&mut demand, needs_all, now_ms), expect, "at {now_ms}");
        }
        demand.reset_stream();
        assert_eq!(poll(&mut demand, false, 23_000), 0);
    }

    #[test]
    fn depth_follows_the_deepest_live_lease() {
        let mut demand = Demand::default();
        demand.lease(7, 1_000, 2);
        demand.lease(8, 2_000, 1);
        assert_eq!(demand.depth(), 2);
        demand.expire(1_000);
        assert_eq!(demand.depth(), 1);
    }
}
