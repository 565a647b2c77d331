//! The packet cache of one track: a ring buffer that holds each packet once per node.
//!
//! The track's ingest is the only writer. Send workers, trunks and retransmissions read by sequence number. `P` is a
//! cheaply cloned packet handle (`Bytes` in `sfu`), so the cache never copies packet data.

use alloc::vec::Vec;

/// The most recent packets of a track, indexed by extended sequence number.
#[derive(Debug)]
pub struct PacketCache<P> {
    slots: Vec<Option<(u64, P)>>,
    newest: Option<u64>,
    oldest: u64,
}

/// Outcome of [`PacketCache::insert`].
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum InsertOutcome {
    /// The packet was stored.
    Stored,
    /// The packet was already cached, for example because it was retransmitted twice.
    Duplicate,
    /// The packet is older than the cache's window.
    TooOld,
}

impl<P: Clone> PacketCache<P> {
    /// Creates a cache. `capacity` is clamped to 16..=2^20 and rounded up to a power of two.
    pub fn new(capacity: usize) -> PacketCache<P> {
        let mut slots = Vec::new();
        slots.resize_with(capacity.clamp(16, 1 << 20).next_power_of_two(), || None);
        PacketCache {
            slots,
            newest: None,
            oldest: 0,
        }
    }

    fn index(&self, sequence: u64) -> usize {
        (sequence & (self.slots.len() as u64 - 1)) as usize
    }

    /// Stores a packet, evicting the one `capacity` before it.
    pub fn insert(&mut self, sequence: u64, packet: P) -> InsertOutcome {
        let capacity = self.slots.len() as u64;
        match self.newest {
            None => self.oldest = sequence,
            Some(newest) if newest >= sequence + capacity => return InsertOutcome::TooOld,
            Some(_) => {}
        }
        let index = self.index(sequence);
        if self.slots[index]
            .as_ref()
            .is_some_and(|(cached, _)| *cached == sequence)
        {
            return InsertOutcome::Duplicate;
        }
        self.slots[index] = Some((sequence, packet));
        let newest = self.newest.map_or(sequence, |n| n.max(sequence));
        self.newest = Some(newest);
        self.oldest = self.oldest.min(sequence).max((newest + 1).saturating_sub(capacity));
        InsertOutcome::Stored
    }

    /// Removes all packets, so that numbering can restart.
    pub fn clear(&mut self) {
        self.slots.fill_with(|| None);
        (self.newest, self.oldest) = (None, 0);
    }

    /// The packet with this sequence number, if cached.
    pub fn get(&self, sequence: u64) -> Option<&P> {
        match &self.slots[self.index(sequence)] {
            Some((cached, packet)) if *cached == sequence => Some(packet),
            _ => None,
        }
    }

    /// The highest sequence number seen.
    pub fn newest(&self) -> Option<u64> {
        self.newest
    }

    /// The lowest sequence number that may still be cached.
    pub fn oldest(&self) -> u64 {
        self.oldest
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn keeps_the_newest_and_rejects_duplicate_and_old_packets() {
        let mut cache = PacketCache::new(16);
        for n in 100..120u64 {
            assert_eq!(cache.insert(n, n), InsertOutcome::Stored);
        }
        assert_eq!((cache.newest(), cache.oldest()), (Some(119), 104));
        assert_eq!(
            (cache.get(119), cache.get(104), cache.get(103)),
            (Some(&119), Some(&104), None)
        );
        assert_eq!(cache.insert(119, 0), InsertOutcome::Duplicate);
        assert_eq!(cache.insert(103, 0), InsertOutcome::TooOld);
    }

    #[test]
    fn accepts_a_sequence_number_again_after_clear() {
        let mut cache = PacketCache::new(16);
        cache.insert(10, 'a');
        cache.clear();
        assert_eq!((cache.newest(), cache.get(10)), (None, None));
        assert_eq!(cache.insert(10, 'b'), InsertOutcome::Stored);
        assert_eq!((cache.newest(), cache.oldest()), (Some(10), 10));
    }

    #[test]
    fn a_late_packet_fills_its_gap() {
        let mut cache = PacketCache::new(16);
        cache.insert(10, 'a');
        cache.insert(12, 'c');
        assert_eq!(cache.get(11), None);
        assert_eq!(cache.insert(11, 'b'), InsertOutcome::Stored);
        assert_eq!((cache.get(11), cache.newest()), (Some(&'b'), Some(12)));
    }

    #[test]
    fn a_packet_before_the_first_is_kept() {
        let mut cache = PacketCache::new(16);
        cache.insert(10, 'b');
        cache.insert(9, 'a');
        assert_eq!((cache.oldest(), cache.get(9)), (9, Some(&'a')));
    }
}
