//! Turns one track's packets into frames on the shared timeline, waiting only a limited time for a missing packet.

use crate::record::depacketizer::{Depacketizer, Frame, Packet};
use crate::record::h264::ParameterSets;
use crate::record::segment::ticks;
use forward::Codec;
use forward::capture::RtpTimeMapping;
use std::collections::VecDeque;

/// Most packets that wait behind a missing one.
const REORDER_WINDOW: usize = 1_024;
/// Covers two retransmissions from a publisher with a round trip of 300 ms.
const VIDEO_REORDER_US: u64 = 700_000;
/// Audio is not retransmitted.
const AUDIO_REORDER_US: u64 = 60_000;
/// The track follows its capture time mapping once that has moved by more than this.
const DRIFT_MAX_US: u64 = 40_000;
/// How far capture time may be ahead of arrival. With B-frames, a frame is sent before it is due.
const AHEAD_MAX_US: u64 = 1_000_000;
/// How far a track may move back. No part is published until it has caught up, and held requests must outlast that.
const BACK_MAX_US: u64 = 2_000_000;

/// Where a frame belongs on the timeline.
#[derive(Clone, Copy, Debug)]
pub(super) struct Placement {
    /// Capture time at the track's clock rate.
    pub(super) at: u64,
    /// Whether the track has just been moved, so that earlier frames do not compare with this one.
    pub(super) is_new_anchor: bool,
}

/// Reassembles one track's frames and places them by capture time.
#[derive(Debug)]
pub(super) struct TrackReader {
    pub(super) codec: Codec,
    depacketizer: Depacketizer,
    /// Sequence number and deadline of each packet that arrived while another was missing.
    deadlines: VecDeque<(u64, u64)>,
    mapping: Option<RtpTimeMapping>,
    /// Timeline position minus RTP time. It ignores small changes of the mapping, so that frames stay evenly spaced.
    anchor: Option<i64>,
    /// Time that the track's timestamps have missed or jumped back since it was anchored.
    stalled: u64,
    /// Position and arrival time of the previous frame.
    previous: Option<(u64, u64)>,
}

impl TrackReader {
    pub(super) fn new(codec: Codec) -> TrackReader {
        TrackReader {
            codec,
            depacketizer: Depacketizer::new(codec, REORDER_WINDOW),
            deadlines: VecDeque::new(),
            mapping: None,
            anchor: None,
            stalled: 0,
            previous: None,
        }
    }

    pub(super) fn sets(&self) -> &ParameterSets {
        self.depacketizer.sets()
    }

    /// Returns the frames that this packet completes.
    pub(super) fn push(&mut self, packet: Packet, mapping: Option<RtpTimeMapping>, now_us: u64) -> Vec<Frame> {
        self.mapping = mapping;
        let sequence = packet.sequence;
        let frames = self.depacketizer.push(packet);
        if !self.depacketizer.is_waiting() {
            self.deadlines.clear();
        } else if self.deadlines.len() < REORDER_WINDOW {
            let limit_us = match self.codec {
                Codec::Opus => AUDIO_REORDER_US,
                _ => VIDEO_REORDER_US,
            };
            self.deadlines.push_back((sequence, now_us + limit_us));
        }
        frames
    }

    /// Gives up on overdue packets, and returns the frames that were waiting behind them.
    pub(super) fn expire(&mut self, now_us: u64) -> Vec<Frame> {
        let due = self.deadlines.iter().take_while(|(_, at_us)| *at_us <= now_us).count();
        let newest = self.deadlines.drain(..due).map(|(sequence, _)| sequence).max();
        newest.map_or_else(Vec::new, |sequence| self.depacketizer.skip_to(sequence))
    }

    pub(super) fn place(&mut self, frame: &Frame, now_us: u64) -> Placement {
        let rate = u64::from(self.codec.clock_rate());
        let mapped_us = |mapping: RtpTimeMapping| u64::try_from(mapping.at(frame.ticks as u32)).unwrap_or(0);
        let captured_us = self.mapping.map_or(now_us, mapped_us).min(now_us + AHEAD_MAX_US);
        let offset = ticks(captured_us, rate).wrapping_sub(frame.ticks).cast_signed();
        let drift_max = ticks(DRIFT_MAX_US, rate);
        let kept = self.anchor.filter(|anchor| anchor.abs_diff(offset) <= drift_max);
        if kept.is_none() {
            (self.anchor, self.stalled) = (Some(offset), 0);
        }
        Placement {
            at: self.bridge_jumps(frame.ticks.saturating_add_signed(kept.unwrap_or(offset)), now_us),
            is_new_anchor: kept.is_none(),
        }
    }

    /// The position of a frame whose timestamp maps to `mapped`. After a long jump back, the track continues from its
    /// previous frame, until the mapping changes or the timestamps return.
    fn bridge_jumps(&mut self, mapped: u64, now_us: u64) -> u64 {
        let rate = u64::from(self.codec.clock_rate());
        let latest = ticks(now_us + AHEAD_MAX_US, rate);
        if mapped + self.stalled > latest {
            self.stalled = 0;
        }
        if let Some((previous, arrived_us)) = self.previous
            && mapped + self.stalled + ticks(BACK_MAX_US, rate) < previous
        {
            let continued = previous + ticks(now_us.saturating_sub(arrived_us), rate);
            self.stalled = continued.min(latest).saturating_sub(mapped);
        }
        let at = mapped + self.stalled;
        self.previous = Some((at, now_us));
        at
    }

    /// Moves later frames by a stall that the timestamps do not show, until the mapping changes.
    pub(super) fn add_stall(&mut self, duration_us: u64) {
        self.stalled += ticks(duration_us, u64::from(self.codec.clock_rate()));
    }
}
