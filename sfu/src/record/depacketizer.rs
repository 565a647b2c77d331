//! Packets to frames: puts a track's packets in order, joins their payloads, and never lets out a damaged picture.
//!
//! Nothing is decoded. A packet that doesn't come within the window is given up; the video then stays silent until a
//! picture that needs no other. So what is recorded always plays, and what is missing is told by `Frame::after_loss`.

use crate::record::h264;
use bytes::Bytes;
use forward::Codec;
use forward::sequence::nearest32;
use rtc::rtp::codec::vp9::Vp9Packet;
use rtc::rtp::packetizer::Depacketizer as _;
use std::collections::BTreeMap;

/// Bytes of one picture; more is no picture of a live stream.
const FRAME_MAX: usize = 8 << 20;

/// One RTP packet of a track.
#[derive(Clone, Debug)]
pub struct Packet {
    /// Its extended sequence number.
    pub sequence: u64,
    /// RTP timestamp.
    pub timestamp: u32,
    /// RTP marker.
    pub marker: bool,
    /// What it carries, header and padding excluded.
    pub payload: Bytes,
}

/// One picture, or one packet of sound, as a file holds it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Frame {
    /// Its time in the codec's clock, extended to 64 bits.
    pub ticks: u64,
    /// Needs no other picture.
    pub key: bool,
    /// Something was lost right before it.
    pub after_loss: bool,
    /// Its bytes; H.264: units with their lengths before them, without parameter sets.
    pub data: Vec<u8>,
}

/// A picture of which some packets are in.
#[derive(Debug)]
struct Open {
    timestamp: u32,
    key: bool,
    picture: h264::Picture,
}

/// Makes one track's packets to frames.
#[derive(Debug)]
pub struct Assembler {
    codec: Codec,
    window: u64,
    next: Option<u64>,
    held: BTreeMap<u64, Packet>,
    open: Option<Open>,
    /// No picture goes out before one that needs no other.
    waits: bool,
    after_loss: bool,
    ticks: Option<u64>,
    lost: u64,
    sets: h264::Sets,
}

impl Assembler {
    /// `window`: packets that may be held while an earlier one is missing.
    pub fn new(codec: Codec, window: usize) -> Assembler {
        Assembler {
            codec,
            window: window.max(1) as u64,
            next: None,
            held: BTreeMap::new(),
            open: None,
            waits: codec.is_video(),
            after_loss: false,
            ticks: None,
            lost: 0,
            sets: h264::Sets::default(),
        }
    }

    /// Packets that never came, and packets that couldn't be read.
    pub fn lost(&self) -> u64 {
        self.lost
    }

    /// H.264's parameter sets, as last seen.
    pub fn sets(&self) -> &h264::Sets {
        &self.sets
    }

    /// Takes a packet, in any order; tells the frames that are whole now.
    pub fn push(&mut self, packet: Packet) -> Vec<Frame> {
        let mut frames = Vec::new();
        if self.next.is_some_and(|next| packet.sequence < next) {
            return frames;
        }
        self.held.entry(packet.sequence).or_insert(packet);
        while let Some((&first, _)) = self.held.first_key_value() {
            let next = *self.next.get_or_insert(first);
            let newest = self.held.last_key_value().map_or(first, |(newest, _)| *newest);
            if first != next {
                if newest - next < self.window {
                    break;
                }
                self.lost += first - next;
                self.damaged();
            }
            self.next = Some(first + 1);
            if let Some((_, packet)) = self.held.pop_first() {
                self.in_order(packet, &mut frames);
            }
        }
        frames
    }

    fn damaged(&mut self) {
        self.open = None;
        self.waits = self.codec.is_video();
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
        // A picture whose last packet bore no marker ends where the next begins.
        if self
            .open
            .as_ref()
            .is_some_and(|open| open.timestamp != packet.timestamp)
        {
            self.close(frames);
        }
        if self.open.is_none() {
            if self.waits && !self.codec.starts_keyframe(&packet.payload) {
                return;
            }
            self.open = Some(Open {
                timestamp: packet.timestamp,
                key: self.codec.starts_keyframe(&packet.payload),
                picture: h264::Picture::default(),
            });
        }
        if self.append(&packet.payload).is_none() {
            self.lost += 1;
            self.damaged();
            return;
        }
        if packet.marker {
            self.close(frames);
        }
    }

    /// Adds a payload to the open picture; none: it can't be read, or there is too much of it.
    fn append(&mut self, payload: &Bytes) -> Option<()> {
        let open = self.open.as_mut()?;
        match self.codec {
            Codec::Vp8 => {
                let rest = payload.get(vp8_descriptor(payload)?..)?;
                open.picture.bytes.extend_from_slice(rest);
            }
            Codec::Vp9 => {
                let rest = Vp9Packet::default().depacketize(payload).ok()?;
                open.picture.bytes.extend_from_slice(&rest);
            }
            Codec::H264 => open.picture.append(payload, &mut self.sets)?,
            _ => return None,
        }
        (open.picture.bytes.len() <= FRAME_MAX).then_some(())
    }

    fn close(&mut self, frames: &mut Vec<Frame>) {
        let Some(open) = self.open.take() else { return };
        if !open.picture.is_whole() {
            self.lost += 1;
            self.damaged();
            return;
        }
        let key = if self.codec == Codec::H264 {
            open.picture.idr
        } else {
            open.key
        };
        // Parameter sets that came alone are no picture.
        if open.picture.bytes.is_empty() || (self.waits && !key) {
            return;
        }
        self.waits = false;
        let frame = self.frame(open.timestamp, key, open.picture.bytes);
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

/// Bytes of a VP8 payload descriptor (RFC 7741).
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
