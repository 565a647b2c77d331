//! Which tracks of a stream each child node subscribes to.
//!
//! A child takes every non-simulcast track, and only those simulcast layers that someone below it is watching. It can
//! change its selection while its lease (see [`super::subscription`]) lasts.

use alloc::collections::BTreeMap;
use alloc::vec::Vec;

/// Most tracks in one stream.
pub const TRACKS_MAX: u8 = 8;

/// A set of track numbers, as a bitmask.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct TrackSet(pub(super) u8);

impl Default for TrackSet {
    fn default() -> TrackSet {
        TrackSet::ALL
    }
}

impl TrackSet {
    /// The empty set.
    pub const NONE: TrackSet = TrackSet(0);
    /// Every track, including those added later.
    pub const ALL: TrackSet = TrackSet(u8::MAX);

    /// Decodes the bitmask of a request. 0 means all tracks, for a child that does not know the stream's tracks yet.
    pub fn from_request(bits: u32) -> TrackSet {
        if bits == 0 { TrackSet::ALL } else { TrackSet(bits as u8) }
    }

    /// The bitmask.
    pub fn bits(self) -> u32 {
        u32::from(self.0)
    }

    /// Adds a track.
    pub fn with(self, track: u8) -> TrackSet {
        TrackSet(self.0 | 1u8.checked_shl(u32::from(track)).unwrap_or(0))
    }

    /// The union of both sets.
    pub fn union(self, others: TrackSet) -> TrackSet {
        TrackSet(self.0 | others.0)
    }

    /// The tracks that are not among `others`.
    pub fn without(self, others: TrackSet) -> TrackSet {
        TrackSet(self.0 & !others.0)
    }

    /// Whether the set contains `track`.
    pub fn contains(self, track: u8) -> bool {
        TrackSet::NONE.with(track).0 & self.0 != 0
    }
}

/// The track selection of each child node.
#[derive(Clone, Debug, Default)]
pub struct TrackSubscriptions {
    /// A node without an entry gets all tracks.
    nodes: BTreeMap<u64, TrackSet>,
}

impl TrackSubscriptions {
    /// Sets a node's selection, and drops the selections of nodes that are not in `leased`.
    pub fn set(&mut self, node: u64, tracks: TrackSet, leased: &[u64]) {
        self.nodes.retain(|node, _| leased.contains(node));
        self.nodes.insert(node, tracks);
    }

    /// A node's selection.
    pub fn get(&self, node: u64) -> TrackSet {
        self.nodes.get(&node).copied().unwrap_or_default()
    }

    /// The union of these nodes' selections.
    pub fn union(&self, nodes: &[u64]) -> TrackSet {
        nodes
            .iter()
            .fold(TrackSet::NONE, |all, node| all.union(self.get(*node)))
    }

    /// For each track number, those of `nodes` that subscribe to it. Empty if `nodes` is empty.
    pub fn by_track(&self, nodes: &[u64]) -> Vec<Vec<u64>> {
        if nodes.is_empty() {
            return Vec::new();
        }
        let subscribers = |track| {
            nodes
                .iter()
                .copied()
                .filter(move |node| self.get(*node).contains(track))
        };
        (0..TRACKS_MAX).map(|track| subscribers(track).collect()).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use alloc::vec;

    #[test]
    fn a_node_gets_the_tracks_it_selects() {
        let mut subscriptions = TrackSubscriptions::default();
        assert_eq!(
            (subscriptions.by_track(&[]), subscriptions.union(&[])),
            (vec![], TrackSet::NONE)
        );
        subscriptions.set(7, TrackSet::from_request(0b101), &[7]);
        subscriptions.set(8, TrackSet::from_request(0b001), &[7, 8]);
        assert_eq!(
            subscriptions.by_track(&[7, 8])[..4],
            [vec![7, 8], vec![], vec![7], vec![]]
        );
        assert_eq!(subscriptions.union(&[7, 8]).bits(), 0b101);
        // A selection can change. An empty bitmask or an unknown node gets all tracks.
        subscriptions.set(8, TrackSet::from_request(0), &[7, 8]);
        assert_eq!(subscriptions.by_track(&[7, 8, 9])[1], [8, 9]);
        // A selection ends with its lease.
        subscriptions.set(8, TrackSet::NONE, &[8]);
        assert_eq!(subscriptions.union(&[7]), TrackSet::ALL);
    }

    #[test]
    fn an_out_of_range_track_is_never_selected() {
        assert!(!TrackSet::ALL.contains(TRACKS_MAX) && TrackSet::NONE.with(TRACKS_MAX) == TrackSet::NONE);
    }
}
