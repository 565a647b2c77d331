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
pub struct Tracks(u8);

impl Default for Tracks {
    fn default() -> Tracks {
        Tracks::ALL
    }
}

impl Tracks {
    /// The empty set.
    pub const NONE: Tracks = Tracks(0);
    /// Every track, including those added later.
    pub const ALL: Tracks = Tracks(u8::MAX);

    /// Decodes the bitmask of a request. 0 means all tracks, for a child that does not know the stream's tracks yet.
    pub fn asked(bits: u32) -> Tracks {
        if bits == 0 { Tracks::ALL } else { Tracks(bits as u8) }
    }

    /// The bitmask.
    pub fn bits(self) -> u32 {
        u32::from(self.0)
    }

    /// Adds a track.
    pub fn with(self, track: u8) -> Tracks {
        Tracks(self.0 | 1u8.checked_shl(u32::from(track)).unwrap_or(0))
    }

    /// The union of both sets.
    pub fn and(self, others: Tracks) -> Tracks {
        Tracks(self.0 | others.0)
    }

    /// Whether the set contains `track`.
    pub fn has(self, track: u8) -> bool {
        Tracks::NONE.with(track).0 & self.0 != 0
    }
}

/// The track selection of each child node.
#[derive(Clone, Debug, Default)]
pub struct Wants {
    /// A node without an entry gets all tracks.
    nodes: BTreeMap<u64, Tracks>,
}

impl Wants {
    /// Sets a node's selection, and drops the selections of nodes that are not in `leased`.
    pub fn want(&mut self, node: u64, tracks: Tracks, leased: &[u64]) {
        self.nodes.retain(|node, _| leased.contains(node));
        self.nodes.insert(node, tracks);
    }

    /// A node's selection.
    pub fn of(&self, node: u64) -> Tracks {
        self.nodes.get(&node).copied().unwrap_or_default()
    }

    /// The union of these nodes' selections.
    pub fn together(&self, nodes: &[u64]) -> Tracks {
        nodes.iter().fold(Tracks::NONE, |all, node| all.and(self.of(*node)))
    }

    /// For each track number, those of `nodes` that subscribe to it. Empty if `nodes` is empty.
    pub fn by_track(&self, nodes: &[u64]) -> Vec<Vec<u64>> {
        if nodes.is_empty() {
            return Vec::new();
        }
        let subscribers = |track| nodes.iter().copied().filter(move |node| self.of(*node).has(track));
        (0..TRACKS_MAX).map(|track| subscribers(track).collect()).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use alloc::vec;

    #[test]
    fn a_node_gets_the_tracks_it_selects() {
        let mut subscriptions = Wants::default();
        assert_eq!(
            (subscriptions.by_track(&[]), subscriptions.together(&[])),
            (vec![], Tracks::NONE)
        );
        subscriptions.want(7, Tracks::asked(0b101), &[7]);
        subscriptions.want(8, Tracks::asked(0b001), &[7, 8]);
        assert_eq!(
            subscriptions.by_track(&[7, 8])[..4],
            [vec![7, 8], vec![], vec![7], vec![]]
        );
        assert_eq!(subscriptions.together(&[7, 8]).bits(), 0b101);
        // A selection can change. An empty bitmask or an unknown node gets all tracks.
        subscriptions.want(8, Tracks::asked(0), &[7, 8]);
        assert_eq!(subscriptions.by_track(&[7, 8, 9])[1], [8, 9]);
        // A selection ends with its lease.
        subscriptions.want(8, Tracks::NONE, &[8]);
        assert_eq!(subscriptions.together(&[7]), Tracks::ALL);
    }

    #[test]
    fn an_out_of_range_track_is_never_selected() {
        assert!(!Tracks::ALL.has(TRACKS_MAX) && Tracks::NONE.with(TRACKS_MAX) == Tracks::NONE);
    }
}
