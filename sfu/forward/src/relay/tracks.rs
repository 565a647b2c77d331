//! Which of a stream's tracks a node below wants: all that is no layer of the picture, and of the layers those that somebody looks at
//! there. It has a lease (`subscription`) for the stream, and changes its mind while it lasts.

use alloc::collections::BTreeMap;
use alloc::vec::Vec;

/// Tracks that a stream may have.
pub const TRACKS_MAX: u8 = 8;

/// A choice of tracks, by their numbers.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Tracks(u8);

impl Default for Tracks {
    fn default() -> Tracks {
        Tracks::ALL
    }
}

impl Tracks {
    /// None.
    pub const NONE: Tracks = Tracks(0);
    /// All that there are, and that may come.
    pub const ALL: Tracks = Tracks(u8::MAX);

    /// As a request names them: a bit for each. 0: all, for who doesn't know yet what there is.
    pub fn asked(bits: u32) -> Tracks {
        if bits == 0 { Tracks::ALL } else { Tracks(bits as u8) }
    }

    /// A bit for each.
    pub fn bits(self) -> u32 {
        u32::from(self.0)
    }

    /// With this one, too.
    pub fn with(self, track: u8) -> Tracks {
        Tracks(self.0 | 1u8.checked_shl(u32::from(track)).unwrap_or(0))
    }

    /// With those, too.
    pub fn and(self, others: Tracks) -> Tracks {
        Tracks(self.0 | others.0)
    }

    /// This one is chosen.
    pub fn has(self, track: u8) -> bool {
        Tracks::NONE.with(track).0 & self.0 != 0
    }
}

/// What the nodes below want.
#[derive(Clone, Debug, Default)]
pub struct Wants {
    /// Who isn't here wants all.
    nodes: BTreeMap<u64, Tracks>,
}

impl Wants {
    /// A node wants these from now on. `leased`: the nodes that have a lease; what others wanted is forgotten.
    pub fn want(&mut self, node: u64, tracks: Tracks, leased: &[u64]) {
        self.nodes.retain(|node, _| leased.contains(node));
        self.nodes.insert(node, tracks);
    }

    /// What a node wants.
    pub fn of(&self, node: u64) -> Tracks {
        self.nodes.get(&node).copied().unwrap_or_default()
    }

    /// What these nodes want together.
    pub fn together(&self, nodes: &[u64]) -> Tracks {
        nodes.iter().fold(Tracks::NONE, |all, node| all.and(self.of(*node)))
    }

    /// Of these nodes those that want a track, by its number; empty where there is no node.
    pub fn by_track(&self, nodes: &[u64]) -> Vec<Vec<u64>> {
        if nodes.is_empty() {
            return Vec::new();
        }
        let wanting = |track| nodes.iter().copied().filter(move |node| self.of(*node).has(track));
        (0..TRACKS_MAX).map(|track| wanting(track).collect()).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use alloc::vec;

    #[test]
    fn a_node_gets_the_tracks_that_it_names() {
        let mut wants = Wants::default();
        assert_eq!((wants.by_track(&[]), wants.together(&[])), (vec![], Tracks::NONE));
        wants.want(7, Tracks::asked(0b101), &[7]);
        wants.want(8, Tracks::asked(0b001), &[7, 8]);
        assert_eq!(wants.by_track(&[7, 8])[..4], [vec![7, 8], vec![], vec![7], vec![]]);
        assert_eq!(wants.together(&[7, 8]).bits(), 0b101);
        // It changes its mind; one that names none, or was never heard, gets all.
        wants.want(8, Tracks::asked(0), &[7, 8]);
        assert_eq!(wants.by_track(&[7, 8, 9])[1], [8, 9]);
        // A lease that ended took its choice with it.
        wants.want(8, Tracks::NONE, &[8]);
        assert_eq!(wants.together(&[7]), Tracks::ALL);
    }

    #[test]
    fn a_track_beyond_the_last_is_never_chosen() {
        assert!(!Tracks::ALL.has(TRACKS_MAX) && Tracks::NONE.with(TRACKS_MAX) == Tracks::NONE);
    }
}
