//! Reorders a track's RTP packets and reassembles them into frames, without decoding.
//!
//! A packet that does not arrive within the reorder window is lost. Video is then discarded until the next keyframe, so
//! the recording always decodes. `Frame::after_loss` marks the gap.

use crate::record::h264;
use bytes::Bytes;
use forward::Codec;
use forward::sequence::nearest32;
use rtc::rtp::codec::vp9::Vp9Packet;
use rtc::rtp::packetizer::Depacketizer as _;
use std::collections::BTreeMap;

/// Maximum frame size in bytes. Larger frames are treated as corrupt.
const FRAME_MAX: usize = 8 << 20;

/// One RTP packet of a track.
#[derive(Clone, Debug)]
pub struct Packet {
    /// Extended sequence number.
    pub sequence: u64,
    /// RTP timestamp.
    pub timestamp: u32,
    /// RTP marker bit.
    pub marker: bool,
    /// Payload without header and padding.
    pub payload: Bytes,
}

/// One video frame or audio packet, in the form stored in MP4.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Frame {
    /// RTP timestamp, extended to 64 bits.
    pub ticks: u64,
    /// Whether this is a keyframe.
    pub key: bool,
    /// Whether data was lost immediately before this frame.
    pub after_loss: bool,
    /// The encoded frame. For H.264: length-prefixed NAL units without parameter sets.
    pub data: Vec<u8>,
}

/// A frame under assembly.
#[derive(Debug)]
struct PartialFrame {
    timestamp: u32,
    key: bool,
    unit: h264::AccessUnit,
}

/// Reassembles one track's frames.
#[derive(Debug)]
pub struct Depacketizer {
    codec: Codec,
    window: u64,
    next: Option<u64>,
    buffered: BTreeMap<u64, Packet>,
    partial: Option<PartialFrame>,
    /// Frames are discarded until the next keyframe.
    needs_keyframe: bool,
    after_loss: bool,
    ticks: Option<u64>,
    lost: u64,
    sets: h264::ParameterSets,
}

impl Depacketizer {
    /// `window` is the number of packets to buffer while an earlier one is missing.
    pub fn new(codec: Codec, window: usize) -> Depacketizer {
        Depacketizer {
            codec,
            window: window.max(1) as u64,
            next: None,
            buffered: BTreeMap::new(),
            partial: None,
            needs_keyframe: codec.is_video(),
            after_loss: false,
            ticks: None,
            lost: 0,
            sets: h264::ParameterSets::default(),
        }
    }

    /// Number of missing or malformed packets.
    pub fn lost(&self) -> u64 {
        self.lost
    }

    /// The latest H.264 parameter sets.
    pub fn sets(&self) -> &h264::ParameterSets {
        &self.sets
    }

    /// Accepts a packet in any order and returns the frames that it completes.
    pub fn push(&mut self, packet: Packet) -> Vec<Frame> {
        if self.next.is_some_and(|next| packet.sequence < next) {
            return Vec::new();
        }
        self.buffered.entry(packet.sequence).or_insert(packet);
        self.skip_to(0)
    }

    /// Whether packets are buffered behind a missing one.
    pub(crate) fn is_waiting(&self) -> bool {
        !self.buffered.is_empty()
    }

    /// Stops waiting for the packets before `sequence`, and returns the frames that are complete without them.
    pub(crate) fn skip_to(&mut self, sequence: u64) -> Vec<Frame> {
        let mut frames = Vec::new();
        while let Some((&first, _)) = self.buffered.first_key_value() {
            let next = *self.next.get_or_insert(first);
            let newest = self.buffered.last_key_value().map_or(first, |(newest, _)| *newest);
            if first != next {
                if first > sequence && newest - next < self.window {
                    break;
                }
                self.lost += first - next;
                self.on_loss();
            }
            self.next = Some(first + 1);
            if let Some((_, packet)) = self.buffered.pop_first() {
                self.in_order(packet, &mut frames);
            }
        }
        frames
    }

    fn on_loss(&mut self) {
        self.partial = None;
        self.needs_keyframe = self.codec.is_video();
        self.after_loss = true;
    }

    fn in_order(&mut self, packet: Packet, frames: &mut Vec<Frame>) {
        if packet.payload.is_empty() {
            return;
        }
        if !self.codec.is_video() {
            frames.push(self.frame(packet.timestamp, true, packet.payload.to_vec()));
            return;
        }
        // A new timestamp also ends a frame, in case its last packet had no marker.
        if self
            .partial
            .as_ref()
            .is_some_and(|partial| partial.timestamp != packet.timestamp)
        {
            self.finish_frame(frames);
        }
        if self.partial.is_none() {
            if self.needs_keyframe && !self.codec.starts_keyframe(&packet.payload) {
                return;
            }
            self.partial = Some(PartialFrame {
                timestamp: packet.timestamp,
                key: self.codec.starts_keyframe(&packet.payload),
                unit: h264::AccessUnit::default(),
            });
        }
        if self.append(&packet.payload).is_none() {
            self.lost += 1;
            self.on_loss();
            return;
        }
        if packet.marker {
            self.finish_frame(frames);
        }
    }

    /// Appends a payload to the partial frame. Returns `None` if it is malformed or the frame grows too large.
    fn append(&mut self, payload: &Bytes) -> Option<()> {
        let partial = self.partial.as_mut()?;
        match self.codec {
            Codec::Vp8 => {
                let rest = payload.get(vp8_descriptor(payload)?..)?;
                partial.unit.bytes.extend_from_slice(rest);
            }
            Codec::Vp9 => {
                let rest = Vp9Packet::default().depacketize(payload).ok()?;
                partial.unit.bytes.extend_from_slice(&rest);
            }
            Codec::H264 => partial.unit.append(payload, &mut self.sets)?,
            _ => return None,
        }
        (partial.unit.bytes.len() <= FRAME_MAX).then_some(())
    }

    fn finish_frame(&mut self, frames: &mut Vec<Frame>) {
        let Some(partial) = self.partial.take() else { return };
        if !partial.unit.is_complete() {
            self.lost += 1;
            self.on_loss();
            return;
        }
        let key = if self.codec == Codec::H264 {
            partial.unit.idr
        } else {
            partial.key
        };
        // Parameter sets on their own leave the frame empty.
        if partial.unit.bytes.is_empty() || (self.needs_keyframe && !key) {
            return;
        }
        self.needs_keyframe = false;
        let frame = self.frame(partial.timestamp, key, partial.unit.bytes);
        frames.push(frame);
    }

    fn frame(&mut self, timestamp: u32, key: bool, data: Vec<u8>) -> Frame {
        let ticks = self
            .ticks
            .map_or((1 << 32) + u64::from(timestamp), |newest| nearest32(newest, timestamp));
        self.ticks = Some(ticks);
        Frame {
            ticks,
            key,
            after_loss: std::mem::take(&mut self.after_loss),
            data,
        }
    }
}

/// Length of the VP8 payload descriptor (RFC 7741).
fn vp8_descriptor(payload: &[u8]) -> Option<usize> {
    let mut at = 1;
    if payload.first()? & 0x80 != 0 {
        let extended = *payload.get(at)?;
        at += 1;
        if extended & 0x80 != 0 {
            at += if payload.get(at)? & 0x80 != 0 { 2 } else { 1 };
        }
        at += usize::from(extended & 0x40 != 0) + usize::from(extended & 0x30 != 0);
    }
    Some(at)
}
