//! Detects loss in one RTP stream from a publisher or a parent relay, and schedules its NACKs (RFC 4585).
//!
//! libwebrtc ignores a request for a packet that it has resent within the last round trip, so attempts are slightly
//! more than a round trip apart. On a long path only two fit into the playout delay. Each NACK is then sent twice, so
//! that a lost NACK does not cost an attempt.

use crate::sequence::nearest;
use alloc::collections::VecDeque;
use alloc::vec::Vec;

/// How many packets behind the newest a missing one is remembered. SRTP's replay window must be as large.
pub const WINDOW_PACKETS: usize = 1_024;
/// How long a gap may be due to reordering.
const REORDER_MS: u64 = 5;
/// Allows for the sender's pacer, and is the shortest time between two attempts.
const MARGIN_MS: u64 = 20;
/// From this round trip on, each NACK is followed by a copy.
const LONG_RTT_MS: u64 = 100;
const COPY_AFTER_MS: u64 = 20;
/// More pending packets suggest congestion, which copies would worsen if the sender answered each.
const COPY_PENDING_MAX: usize = 32;
/// Time after which a missing packet is no longer requested.
const GIVE_UP_MS: u64 = 2_000;
/// A gap after this much silence is an outage, whose packets the sender may have discarded.
const OUTAGE_MS: u64 = 1_500;
/// A simulcast layer that has been silent for this much longer than another has been stopped.
const STOPPED_AFTER_MS: u64 = 500;

#[derive(Clone, Debug)]
struct MissingPacket {
    sequence: u64,
    detected_at: u64,
    /// `None` once the packet is given up.
    attempt_at: Option<u64>,
    copy_at: Option<u64>,
}

/// The missing packets of one stream.
#[derive(Clone, Debug, Default)]
pub struct LossTracker {
    newest: Option<u64>,
    newest_at: u64,
    /// In sequence order.
    missing: VecDeque<MissingPacket>,
    needs_keyframe: bool,
    lost: u64,
}

impl LossTracker {
    /// Sets the first expected sequence number, so that loss of the first packets is detected. Ignored once a packet
    /// has arrived.
    pub fn begin(&mut self, first: u64, now: u64) {
        if self.newest.is_none() {
            self.newest = first.checked_sub(1);
            self.newest_at = now;
        }
    }

    /// The highest extended sequence number so far.
    pub fn newest(&self) -> Option<u64> {
        self.newest
    }

    /// Like [`Self::on_packet`], for a 16-bit sequence number.
    pub fn on_rtp_packet(&mut self, sequence: u16, now: u64) -> bool {
        // Numbering starts in the second cycle, so that earlier packets do not underflow.
        let near = self.newest.unwrap_or((1 << 16) + u64::from(sequence));
        self.on_packet(nearest(near, sequence), now)
    }

    /// Records a packet, and returns whether it is the newest or fills a gap.
    pub fn on_packet(&mut self, sequence: u64, now: u64) -> bool {
        let newest = self.newest.unwrap_or(sequence.saturating_sub(1));
        if sequence <= newest {
            let index = self.missing.binary_search_by_key(&sequence, |packet| packet.sequence);
            return index.is_ok_and(|index| self.missing.remove(index).is_some());
        }
        let oldest = (sequence + 1).saturating_sub(WINDOW_PACKETS as u64);
        let forgotten = self.missing.partition_point(|packet| packet.sequence < oldest);
        let forgotten = self.missing.drain(..forgotten);
        let abandoned = forgotten.filter(|packet| packet.attempt_at.is_some()).count();
        self.give_up(abandoned as u64);
        let gap = newest + 1..sequence;
        if gap.start < oldest {
            self.give_up(gap.end - gap.start);
        } else if !gap.is_empty() {
            self.needs_keyframe |= now >= self.newest_at + OUTAGE_MS;
            self.missing.extend(gap.map(|sequence| MissingPacket {
                sequence,
                detected_at: now,
                attempt_at: Some(now + REORDER_MS),
                copy_at: None,
            }));
        }
        self.newest = Some(sequence);
        self.newest_at = now;
        true
    }

    fn give_up(&mut self, packets: u64) {
        self.lost += packets;
        self.needs_keyframe |= packets > 0;
    }

    /// Makes every pending NACK due, because another sender has taken over.
    pub fn retry(&mut self, now: u64) {
        for packet in &mut self.missing {
            packet.attempt_at = packet.attempt_at.and(Some(now));
        }
    }

    /// Appends the sequence numbers to NACK now to `out`, oldest first.
    pub fn due(&mut self, now: u64, rtt_ms: u64, out: &mut Vec<u64>) {
        let pending = self.missing.iter().filter(|packet| packet.attempt_at.is_some());
        let sends_copies = rtt_ms >= LONG_RTT_MS && pending.count() <= COPY_PENDING_MAX;
        let mut expired = 0;
        for packet in &mut self.missing {
            let is_attempt = packet.attempt_at.take_if(|at| *at <= now).is_some();
            let is_copy = packet.copy_at.take_if(|at| *at <= now).is_some();
            let age = now.saturating_sub(packet.detected_at);
            if age >= GIVE_UP_MS {
                expired += u64::from(is_attempt);
                continue;
            }
            if is_attempt {
                // Backing off with age bounds the attempts on a short path.
                let wait = (rtt_ms + rtt_ms / 16 + MARGIN_MS).max(age / 2);
                packet.attempt_at = Some(now + wait.min(GIVE_UP_MS - age));
                packet.copy_at = sends_copies.then_some(now + COPY_AFTER_MS);
            }
            if is_attempt || is_copy {
                out.push(packet.sequence);
            }
        }
        self.give_up(expired);
    }

    /// The number of packets given up since the last call.
    pub fn take_lost(&mut self) -> u64 {
        core::mem::take(&mut self.lost)
    }

    /// When the highest sequence number arrived.
    pub fn newest_at_ms(&self) -> u64 {
        self.newest_at
    }

    /// Whether the publisher has stopped this layer, given when any of its layers last advanced.
    pub fn has_stopped(&self, advanced_at_ms: u64) -> bool {
        advanced_at_ms >= self.newest_at + STOPPED_AFTER_MS
    }

    /// When [`Self::due`] next has work to do.
    pub fn deadline(&self) -> Option<u64> {
        let times = self
            .missing
            .iter()
            .flat_map(|packet| [packet.attempt_at, packet.copy_at]);
        times.flatten().min()
    }

    /// Whether, since the last call, there was loss that retransmissions are unlikely to repair.
    pub fn take_keyframe_need(&mut self) -> bool {
        core::mem::take(&mut self.needs_keyframe)
    }
}

#[cfg(test)]
mod tests;
