//! Turns frames into a queue of RTP packets: H.264 as single NAL units and FU-A (RFC 6184), and Opus (RFC 7587).

use super::error::SessionError;
use crate::tracks::{Frame, Layer, VideoFrame};
use bytes::Bytes;
use rtc::rtp::{Header, Packet};
use std::collections::VecDeque;

/// Fits the minimum IPv6 MTU on the way to a viewer, with the SFU's header extensions and as a retransmission.
const MAX_PAYLOAD_BYTES: usize = 1_190;
/// Holds a GOP of 2.5 s at 29 Mbit/s while the session connects.
const MAX_QUEUED_PACKETS: usize = 8_192;
pub(super) const NAL_TYPE_MASK: u8 = 0x1f;
const FILLER_DATA: u8 = 12;
/// RTP uses the types from here on for its own structures.
const STAP_A: u8 = 24;
const FU_A: u8 = 28;
const FU_HEADER_BYTES: usize = 2;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum RtpStream {
    Main,
    Low,
    Audio,
}

impl RtpStream {
    pub(super) const ALL: [RtpStream; 3] = [RtpStream::Main, RtpStream::Low, RtpStream::Audio];

    /// A session has one sender and its own SRTP keys, so SSRCs need not be random.
    pub(super) fn ssrc(self) -> u32 {
        1_000 + self as u32
    }

    pub(super) fn rid(self) -> &'static str {
        match self {
            RtpStream::Main => "f",
            RtpStream::Low => "q",
            RtpStream::Audio => "",
        }
    }

    pub(super) fn payload_type(self) -> u8 {
        if self == RtpStream::Audio { 111 } else { 102 }
    }

    pub(super) fn clock_rate(self) -> u32 {
        if self == RtpStream::Audio { 48_000 } else { 90_000 }
    }

    pub(super) fn timestamp(self, position_ms: i64) -> u32 {
        (position_ms as u32).wrapping_mul(self.clock_rate() / 1_000)
    }
}

pub(super) struct QueuedPacket {
    pub(super) stream: RtpStream,
    pub(super) is_idr: bool,
    pub(super) rtp: Packet,
}

#[derive(Default)]
pub(super) struct Packetizer {
    pub(super) queue: VecDeque<QueuedPacket>,
    /// By stream: the latest sequence number, or `None` before the first packet.
    sequences: [Option<u16>; 3],
}

impl Packetizer {
    pub(super) fn push(&mut self, frame: &Frame) -> Result<(), SessionError> {
        match frame {
            Frame::Audio(audio) if audio.opus.len() > MAX_PAYLOAD_BYTES => Ok(()),
            Frame::Audio(audio) => self.enqueue(RtpStream::Audio, audio.pts_ms, false, audio.opus.clone()),
            Frame::Video(video) => self.push_video(video),
        }
    }

    fn push_video(&mut self, frame: &VideoFrame) -> Result<(), SessionError> {
        let stream = match frame.layer {
            Layer::Main => RtpStream::Main,
            Layer::Low => RtpStream::Low,
        };
        // The SFU would offer viewers a layer that they cannot decode yet, and could not rank it by its height.
        if !frame.is_idr && self.sequences[stream as usize].is_none() {
            return Ok(());
        }
        let first = self.queue.len();
        for unit in &frame.nal_units {
            let Some((&header, body)) = unit.split_first() else {
                continue;
            };
            if matches!(header & NAL_TYPE_MASK, 0 | FILLER_DATA | STAP_A..) {
                continue;
            }
            if unit.len() <= MAX_PAYLOAD_BYTES {
                // A slice would keep the encoder's whole message alive in the retransmission history.
                self.enqueue(stream, frame.pts_ms, frame.is_idr, Bytes::copy_from_slice(unit))?;
            } else {
                for payload in fragments(header, body) {
                    self.enqueue(stream, frame.pts_ms, frame.is_idr, payload)?;
                }
            }
        }
        if let Some(last) = self.queue.range_mut(first..).next_back() {
            last.rtp.header.marker = true;
        }
        Ok(())
    }

    fn enqueue(&mut self, stream: RtpStream, pts_ms: i64, is_idr: bool, payload: Bytes) -> Result<(), SessionError> {
        if self.queue.len() >= MAX_QUEUED_PACKETS {
            return Err(SessionError::Backlog);
        }
        let sequence = self.sequences[stream as usize].get_or_insert(0);
        *sequence = sequence.wrapping_add(1);
        let header = Header {
            version: 2,
            payload_type: stream.payload_type(),
            sequence_number: *sequence,
            timestamp: stream.timestamp(pts_ms),
            ssrc: stream.ssrc(),
            ..Header::default()
        };
        let rtp = Packet { header, payload };
        self.queue.push_back(QueuedPacket { stream, is_idr, rtp });
        Ok(())
    }
}

fn fragments(header: u8, body: &[u8]) -> impl Iterator<Item = Bytes> {
    let chunks = body.chunks(MAX_PAYLOAD_BYTES - FU_HEADER_BYTES);
    let count = chunks.len();
    chunks.enumerate().map(move |(index, chunk)| {
        let start = u8::from(index == 0) << 7;
        let end = u8::from(index + 1 == count) << 6;
        let prefix = [(header & !NAL_TYPE_MASK) | FU_A, start | end | (header & NAL_TYPE_MASK)];
        Bytes::from([prefix.as_slice(), chunk].concat())
    })
}
