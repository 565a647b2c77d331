//! Audio batching: on a busy worker, Opus waits for the next video frame and leaves in the same system call.
//!
//! ```text
//!   received   a     a  VVV  a      VVV  a     a     a          a: 20 ms of audio, V: a video packet
//!   sent                VVVA        VVVa             A          A: merged; without video it is sent after `wait`
//! ```
//!
//! A GSO batch may end with one shorter datagram, so the waiting frames are merged into one packet. Merging renumbers
//! the stream, after which earlier packets can no longer be sent. A lost merged packet also takes more audio with it
//! than in-band FEC restores. Frames therefore stay separate after loss on either side of this node.
//! A viewer that reports loss gets them as RED, if it offered that.

use super::{DownTrack, MISSING_MAX, Position, SendContext, payload};
use crate::stream::{StoredPacket, Track};
use crate::subscriber::{PacketRange, SendOutcome};
use forward::rtp::Header;
use forward::subscriber::opus::{MERGED_LEN_MAX, Repacketizer};
use forward::subscriber::red::{self, AudioBlock, DEPTH_MAX, RED_LEN_MAX};
use std::sync::Arc;
use std::time::{Duration, Instant};

/// The longest SRTP authentication tag.
const SRTP_TAG_LEN: usize = 16;
/// For this many packets after a gap (500 ms), the missing packet may still be recovered and is worth sending.
const RECOVERY_PACKETS: u64 = 25;

/// The parameters of audio batching for one round of sending.
#[derive(Clone, Copy, Debug)]
pub(crate) struct AudioBatching {
    /// How long audio may wait for video.
    pub(crate) wait: Duration,
    /// The start of the round.
    pub(crate) now: Instant,
}

fn audio_block(stored: &StoredPacket) -> AudioBlock<'_> {
    AudioBlock {
        timestamp: stored.header.timestamp,
        payload: payload(stored),
    }
}

impl DownTrack {
    /// Handles the fraction lost, in 256ths, of a reception report.
    pub(crate) fn on_loss_report(&mut self, fraction_lost: u8) {
        if let Position::Forwarding(cursor) = self.position {
            self.redundancy.on_loss_report(fraction_lost, cursor);
        }
    }

    /// Sends a packet as RED with its predecessors from the ring, and returns whether that succeeded. `None` if the
    /// plain packet should be sent instead.
    pub(super) fn send_redundant(
        &mut self,
        track: &Track,
        number: u64,
        stored: &StoredPacket,
        ctx: &mut SendContext<'_>,
    ) -> Option<bool> {
        let red_payload_type = self.negotiated.red_payload_type?;
        let copies_max = ctx.congestion.audio_copies_max(stored.header.payload.len());
        let depth = self.redundancy.depth(number).min(copies_max);
        if depth == 0 {
            return None;
        }
        let earlier: [Option<Arc<StoredPacket>>; DEPTH_MAX] = track.read(|state| {
            std::array::from_fn(|index| {
                let sequence = number.checked_sub(index as u64 + 1)?;
                let packet = state.ring.get(sequence)?;
                // A frame from before a merge or a splice would overlap audio that the viewer already has.
                self.offsets.rewrite(sequence, packet.header.timestamp)?;
                Some(packet.clone())
            })
        });
        let blocks = earlier[..depth].iter().flatten().map(|packet| audio_block(packet));
        let mut buffer = [0; RED_LEN_MAX];
        let raw = red::encode(self.payload_type, audio_block(stored), blocks, &mut buffer)?;
        let header = Header {
            extension: None,
            payload: 0..raw.len(),
            ..stored.header
        };
        Some(self.send_parsed(track, number, red_payload_type, raw, &header, ctx))
    }

    /// Sends the pending audio if it fits into the queued GSO batch or has waited long enough.
    pub(super) fn forward_batched(
        &mut self,
        track: &Track,
        pending: &PacketRange,
        batching: AudioBatching,
        ctx: &mut SendContext<'_>,
        outcome: &mut SendOutcome,
    ) {
        let mut rest = pending.packets.as_slice();
        let Some(due) = rest.iter().map(|(_, stored)| stored.at + batching.wait).min() else {
            return;
        };
        let size: usize = rest.iter().map(|(_, stored)| stored.raw.len()).sum();
        if due <= batching.now {
            // The wait is deliberate, so only the time after it counts as residence.
            outcome.note_arrival(due);
        } else if size + SRTP_TAG_LEN > ctx.out.gso_room() {
            outcome.audio_due = Some(due);
            return;
        }
        let mut next = pending.from;
        while let Some((number, _)) = rest.first() {
            self.missing.extend(next..*number);
            let (count, is_sent) = self.send_merged(track, rest, ctx);
            outcome.sent += u64::from(is_sent);
            (next, rest) = (number + count as u64, &rest[count..]);
        }
        let excess = self.missing.len().saturating_sub(MISSING_MAX);
        self.missing.drain(..excess);
        self.sent_at = Some(batching.now);
        self.position = Position::Forwarding(pending.until);
    }

    /// Sends the first of `packets`, merged with as many successors as possible. Returns how many packets it consumed,
    /// and whether the result was sent.
    fn send_merged(
        &mut self,
        track: &Track,
        packets: &[(u64, Arc<StoredPacket>)],
        ctx: &mut SendContext<'_>,
    ) -> (usize, bool) {
        let (number, first) = (packets[0].0, &packets[0].1);
        let awaits_recovery = self.missing.last().is_some_and(|gap| number <= gap + RECOVERY_PACKETS);
        let (mut merged, mut count) = (Repacketizer::default(), 0);
        if self.redundancy.depth(number) == 0 && !awaits_recovery {
            for (sequence, stored) in packets {
                if *sequence != number + count as u64 || !merged.push(stored.header.timestamp, payload(stored)) {
                    break;
                }
                count += 1;
            }
        }
        if count < 2 {
            return (1, self.send(track, number, first, ctx));
        }
        let mut buffer = [0; MERGED_LEN_MAX];
        let raw = merged.write(&mut buffer);
        let header = Header {
            extension: None,
            payload: 0..raw.len(),
            ..first.header
        };
        let is_sent = self.send_parsed(track, number, self.payload_type, raw, &header, ctx);
        let (last_number, last) = &packets[count - 1];
        self.offsets.skip_merged(*last_number, last.header.timestamp);
        self.missing.clear();
        (count, is_sent)
    }
}
