//! Connects a video downtrack to its `PlayoutController`: feeds it measurements, and signals its delay.

use super::DownTrack;
use crate::stream::{MediaClock, StoredPacket};
use forward::rtp::PlayoutDelay;

impl DownTrack {
    /// Whether the track keeps losing packets before it reaches this node.
    pub(crate) fn has_upstream_loss(&self, now_ms: u64) -> bool {
        self.track()
            .is_some_and(|track| track.read(|state| state.repairs.is_lossy(now_ms)))
    }

    /// Notes that a packet was resent in response to a NACK.
    pub(crate) fn on_nack_served(&mut self, number: u64, stored: &StoredPacket, clock: MediaClock) {
        // A replayed packet was already old when it was first sent.
        if number >= self.live_from {
            self.playout
                .on_retransmission(stored.at.elapsed().as_millis() as u64, clock.ms());
        }
    }

    /// Moves the playout delay towards what the links need. `rtt_ms` is the round trip to the viewer.
    pub(crate) fn update_playout_delay(&mut self, rtt_ms: u64, now_ms: u64) {
        let (Some(track), Some(_)) = (&self.track, self.negotiated.playout_delay_id) else {
            return;
        };
        let upstream_ms = track.read(|state| state.repairs.lateness_ms(now_ms));
        let transit_ms = || u64::from(track.capture.delays_us().pop().unwrap_or(0)) / 1_000 + rtt_ms / 2;
        self.playout.update(upstream_ms, transit_ms, now_ms);
    }

    /// The extension for the next packet. A receiver reads it from a frame's first packet, but all carry it, so that
    /// their sizes stay equal for GSO. Without RTX none does, because a retransmission must be byte-identical.
    pub(super) fn playout_delay(&self) -> Option<PlayoutDelay> {
        Some(PlayoutDelay {
            min_ms: self.playout.delay_ms()?,
            id: self.rtx_payload_type.and(self.negotiated.playout_delay_id)?,
        })
    }
}
