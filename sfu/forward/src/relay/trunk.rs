//! Wire format of the trunk, the encrypted UDP flow between two SFU nodes. Each datagram carries one frame.
//!
//! ```text
//!   datagram   key id u64 | counter u64 | frame, encrypted with AES-256-GCM (the first 16 bytes are the AAD)
//!
//!   media      1 | track u8 | epoch u32 | stream u64 | trunk sequence u32 | send time u32 | unmodified RTP packet
//!   nack       2 | track u8 | stream u64 | count u8 | trunk sequence u32 ...
//!   keyframe   3 | track u8 | stream u64
//!   ping       4 | send time u32
//!   pong       5 | the ping's send time u32
//!   subscribe  6 | stream u64 | request id u32 | count u8 | (track u8 | next trunk sequence u32) ...
//!   begin      7 | track u8 | stream u64 | first u32 | newest u32 | age u32
//!   keepalive  8
//!   enable FEC 9
//!   parity    10 | track u8 | stream u64 | first u32 | count u8 | XOR of lengths u16 | XOR of the RTP packets
//!   numbered  11 | number u16 | a media, parity or padding frame
//!   padding   12 | stream u64 | zeros
//!   arrivals  13 | stream u64 | first number u16 | count u8 | arrival time u32, or 0 if lost ...
//!   withheld  14 | stream u64 | bit mask of tracks u8
//!   capture   32 | track u8 | stream u64 | RTP timestamp u32 | capture time i64 | clock rate u32 | count u8 | delay u32 ...
//!   time req. 33 | request time i64
//!   time      34 | request time i64 | responder's time i64
//! ```
//!
//! A child subscribes with the next sequence number it needs for each track it already has. Other tracks start with
//! their latest GOP. The parent's begin frame gives the range of that initial burst and the age of its first packet.
//!
//! The trunk sequence is the low 32 bits of the packet's extended sequence number at the origin. It is the same on
//! every hop, so a node can NACK any other node and detect duplicates.
//!
//! Frames 11 to 14 are for congestion control.
//!
//! Integers are big-endian. Send times and ages are in ms, all other times in µs, each on its sender's clock.

use super::arrivals::ARRIVALS_MAX;
use super::tracks::TrackSet;
use crate::capture::RtpTimeMapping;
use crate::congestion::twcc::TwccFeedback;
use alloc::boxed::Box;
use alloc::vec::Vec;

/// Length of the datagram header that precedes the encrypted frame.
pub const DATAGRAM_HEADER_LEN: usize = 16;
/// Length of a media frame's header.
pub const MEDIA_HEADER_LEN: usize = 22;
/// What a numbered media frame adds to its RTP packet on the link: IP and UDP, the datagram's header and tag, the number
/// and the frame's header.
pub const MEDIA_OVERHEAD_BYTES: usize = 28 + DATAGRAM_HEADER_LEN + 16 + 3 + MEDIA_HEADER_LEN;
/// Most sequence numbers in one NACK frame.
pub const NACK_MAX: usize = 255;
/// Most tracks in one subscribe frame.
pub const TRACKS_MAX: usize = crate::relay::tracks::TRACKS_MAX as usize;
/// How long one request enables FEC. The child renews it before it expires.
pub const FEC_LEASE_MS: u64 = 2_000;
/// Most per-hop delays in one capture frame.
pub const HOPS_MAX: usize = 8;

/// A trunk frame, borrowing from its decrypted datagram.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Frame<'a> {
    /// One RTP packet.
    Media {
        /// Publication epoch, counted at the origin.
        epoch: u32,
        /// Stream id.
        stream: u64,
        /// Track number.
        track: u8,
        /// Low 32 bits of the packet's extended sequence number.
        sequence: u32,
        /// Send time (ms on the sender's clock).
        sent_ms: u32,
        /// The publisher's packet.
        rtp: &'a [u8],
    },
    /// Requests retransmission of packets.
    Nack {
        /// Stream id.
        stream: u64,
        /// Track number.
        track: u8,
        /// Trunk sequences of the missing packets.
        sequences: Vec<u32>,
    },
    /// Requests a keyframe.
    Keyframe {
        /// Stream id.
        stream: u64,
        /// Track number.
        track: u8,
    },
    /// Measures the round-trip time.
    Ping {
        /// Send time (ms on the sender's clock).
        sent_ms: u32,
    },
    /// Response to a ping.
    Pong {
        /// The ping's send time, echoed.
        sent_ms: u32,
    },
    /// A child asks its parent to start sending the stream.
    Subscribe {
        /// Stream id.
        stream: u64,
        /// Request id, counted by the child, so that a retransmitted request is served once.
        request_id: u32,
        /// The tracks that the child already has, with the next trunk sequence it needs for each.
        next: Vec<(u8, u32)>,
    },
    /// Tells a subscribing child where a track starts.
    Begin {
        /// Stream id.
        stream: u64,
        /// Track number.
        track: u8,
        /// Trunk sequence of the first packet.
        first: u32,
        /// Trunk sequence of the last packet of the initial burst.
        newest: u32,
        /// How long the sender has had the first packet (ms).
        age: u32,
    },
    /// Keepalive.
    Keepalive,
    /// Asks the parent to send FEC for the next [`FEC_LEASE_MS`] (see [`crate::relay::fec`]).
    EnableFec,
    /// XOR parity over consecutive packets of a track.
    Parity {
        /// Stream id.
        stream: u64,
        /// Track number.
        track: u8,
        /// Trunk sequence of the first protected packet.
        first: u32,
        /// Number of protected packets.
        count: u8,
        /// XOR of their lengths.
        length: u16,
        /// XOR of their bytes.
        sum: &'a [u8],
    },
    /// A frame whose arrival the child must report.
    Numbered {
        /// Counts the numbered frames of the inner frame's stream.
        number: u16,
        /// A media, parity or padding frame.
        frame: Box<Frame<'a>>,
    },
    /// Fills a bandwidth probe.
    Padding {
        /// Stream id.
        stream: u64,
        /// Ignored.
        zeros: &'a [u8],
    },
    /// Reports when numbered frames arrived.
    Arrivals {
        /// Stream id.
        stream: u64,
        /// The times keep only their low 32 bits, and become odd.
        feedback: TwccFeedback,
    },
    /// The tracks that do not fit this trunk or an earlier one. It is repeated four times a second.
    Withheld {
        /// Stream id.
        stream: u64,
        /// The tracks that the parent does not send.
        tracks: TrackSet,
    },
    /// Maps a track's RTP timestamps to capture time.
    Capture {
        /// Stream id.
        stream: u64,
        /// Track number.
        track: u8,
        /// The mapping, on the sender's clock.
        mapping: RtpTimeMapping,
        /// Delay (µs) from capture until a frame is complete at each node on the path, ending with the sender.
        hop_delays_us: Vec<u32>,
    },
    /// Requests the peer's clock reading, to estimate the clock offset.
    TimeRequest {
        /// Send time (µs on the requester's clock).
        sent_us: i64,
    },
    /// Response to a time request.
    TimeResponse {
        /// The request's send time, echoed.
        sent_us: i64,
        /// The responder's clock reading (µs).
        peer_us: i64,
    },
}

struct Reader<'a>(&'a [u8]);

impl<'a> Reader<'a> {
    fn take<const N: usize>(&mut self) -> Option<[u8; N]> {
        let (head, rest) = self.0.split_first_chunk::<N>()?;
        self.0 = rest;
        Some(*head)
    }

    fn u8(&mut self) -> Option<u8> {
        self.take::<1>().map(|b| b[0])
    }

    fn u16(&mut self) -> Option<u16> {
        self.take().map(u16::from_be_bytes)
    }

    fn u32(&mut self) -> Option<u32> {
        self.take().map(u32::from_be_bytes)
    }

    fn u64(&mut self) -> Option<u64> {
        self.take().map(u64::from_be_bytes)
    }

    fn i64(&mut self) -> Option<i64> {
        self.take().map(i64::from_be_bytes)
    }

    /// Reads the body of a parity frame.
    fn parity(&mut self) -> Option<Frame<'a>> {
        Some(Frame::Parity {
            track: self.u8()?,
            stream: self.u64()?,
            first: self.u32()?,
            count: self.u8()?,
            length: self.u16()?,
            sum: core::mem::take(&mut self.0),
        })
    }

    /// Reads the body of a subscribe frame.
    fn subscribe(&mut self) -> Option<Frame<'a>> {
        let (stream, request_id) = (self.u64()?, self.u32()?);
        let count = usize::from(self.u8()?);
        if count > TRACKS_MAX {
            return None;
        }
        let next: Option<Vec<(u8, u32)>> = (0..count).map(|_| Some((self.u8()?, self.u32()?))).collect();
        Some(Frame::Subscribe {
            stream,
            request_id,
            next: next?,
        })
    }

    /// Reads the body of a numbered frame.
    fn numbered(&mut self) -> Option<Frame<'a>> {
        let number = self.u16()?;
        let inner = Some(core::mem::take(&mut self.0)).filter(|inner| matches!(inner.first(), Some(1 | 10 | 12)));
        let frame = Box::new(Frame::decode(inner?)?);
        Some(Frame::Numbered { number, frame })
    }

    /// Reads the body of an arrivals frame.
    fn arrivals(&mut self) -> Option<Frame<'a>> {
        let stream = self.u64()?;
        let first = self.u16()?;
        let count = self.u8()?;
        let arrival = |time_us: u32| (time_us != 0).then_some(i64::from(time_us));
        let arrivals = (0..count).map(|_| self.u32().map(arrival)).collect::<Option<_>>()?;
        let feedback = TwccFeedback { first, arrivals };
        Some(Frame::Arrivals { stream, feedback })
    }

    /// Reads the body of a capture frame.
    fn capture(&mut self) -> Option<Frame<'a>> {
        let (track, stream) = (self.u8()?, self.u64()?);
        let mapping = RtpTimeMapping {
            rtp: self.u32()?,
            at: self.i64()?,
            rate: self.u32()?,
        };
        let count = usize::from(self.u8()?);
        if count > HOPS_MAX {
            return None;
        }
        let hop_delays_us: Option<Vec<u32>> = (0..count).map(|_| self.u32()).collect();
        Some(Frame::Capture {
            stream,
            track,
            mapping,
            hop_delays_us: hop_delays_us?,
        })
    }
}

/// Appends big-endian fields to a buffer.
struct Writer<'a>(&'a mut Vec<u8>);

impl Writer<'_> {
    fn bytes(self, bytes: &[u8]) -> Self {
        self.0.extend_from_slice(bytes);
        self
    }

    /// A count and up to `max` items.
    fn list<T>(self, items: &[T], max: usize, write: impl FnMut(Self, &T) -> Self) -> Self {
        let items = &items[..items.len().min(max)];
        items.iter().fold(self.bytes(&[items.len() as u8]), write)
    }

    fn arrivals(self, feedback: &TwccFeedback) -> Self {
        let write = |out: Self, time_us: &Option<i64>| out.u32(time_us.map_or(0, |time_us| time_us as u32 | 1));
        self.u16(feedback.first).list(&feedback.arrivals, ARRIVALS_MAX, write)
    }

    fn u16(self, value: u16) -> Self {
        self.bytes(&value.to_be_bytes())
    }

    fn u32(self, value: u32) -> Self {
        self.bytes(&value.to_be_bytes())
    }

    fn u64(self, value: u64) -> Self {
        self.bytes(&value.to_be_bytes())
    }

    fn i64(self, value: i64) -> Self {
        self.bytes(&value.to_be_bytes())
    }
}

impl<'a> Frame<'a> {
    /// Appends the frame to `out`.
    pub fn encode(&self, out: &mut Vec<u8>) {
        self.write(Writer(out));
    }

    /// The stream whose pacer has sent this frame. `None` for a control frame.
    pub fn paced_stream(&self) -> Option<u64> {
        match self {
            Frame::Media { stream, .. } | Frame::Parity { stream, .. } | Frame::Padding { stream, .. } => Some(*stream),
            Frame::Numbered { frame, .. } => frame.paced_stream(),
            _ => None,
        }
    }

    fn write<'b>(&self, out: Writer<'b>) -> Writer<'b> {
        match self {
            Frame::Media {
                epoch,
                stream,
                track,
                sequence,
                sent_ms,
                rtp,
            } => {
                let head = out.bytes(&[1, *track]).u32(*epoch).u64(*stream);
                head.u32(*sequence).u32(*sent_ms).bytes(rtp)
            }
            Frame::Nack {
                stream,
                track,
                sequences,
            } => {
                let head = out.bytes(&[2, *track]).u64(*stream);
                head.list(sequences, NACK_MAX, |out, sequence| out.u32(*sequence))
            }
            Frame::Keyframe { stream, track } => out.bytes(&[3, *track]).u64(*stream),
            Frame::Ping { sent_ms } => out.bytes(&[4]).u32(*sent_ms),
            Frame::Pong { sent_ms } => out.bytes(&[5]).u32(*sent_ms),
            Frame::Subscribe {
                stream,
                request_id,
                next,
            } => {
                let head = out.bytes(&[6]).u64(*stream).u32(*request_id);
                head.list(next, TRACKS_MAX, |out, (track, next)| out.bytes(&[*track]).u32(*next))
            }
            Frame::Begin {
                stream,
                track,
                first,
                newest,
                age,
            } => out.bytes(&[7, *track]).u64(*stream).u32(*first).u32(*newest).u32(*age),
            Frame::Keepalive => out.bytes(&[8]),
            Frame::EnableFec => out.bytes(&[9]),
            Frame::Parity {
                stream,
                track,
                first,
                count,
                length,
                sum,
            } => {
                let head = out.bytes(&[10, *track]).u64(*stream).u32(*first).bytes(&[*count]);
                head.u16(*length).bytes(sum)
            }
            Frame::Numbered { number, frame } => frame.write(out.bytes(&[11]).u16(*number)),
            Frame::Padding { stream, zeros } => out.bytes(&[12]).u64(*stream).bytes(zeros),
            Frame::Arrivals { stream, feedback } => out.bytes(&[13]).u64(*stream).arrivals(feedback),
            Frame::Withheld { stream, tracks } => out.bytes(&[14]).u64(*stream).bytes(&[tracks.0]),
            Frame::Capture {
                stream,
                track,
                mapping,
                hop_delays_us,
            } => {
                let head = out.bytes(&[32, *track]).u64(*stream).u32(mapping.rtp).i64(mapping.at);
                let head = head.u32(mapping.rate);
                head.list(hop_delays_us, HOPS_MAX, |out, delay| out.u32(*delay))
            }
            Frame::TimeRequest { sent_us } => out.bytes(&[33]).i64(*sent_us),
            Frame::TimeResponse { sent_us, peer_us } => out.bytes(&[34]).i64(*sent_us).i64(*peer_us),
        }
    }

    /// Decodes a frame. `None` if it is malformed or of an unknown type.
    pub fn decode(bytes: &'a [u8]) -> Option<Frame<'a>> {
        let mut reader = Reader(bytes);
        let frame = match reader.u8()? {
            1 => {
                let track = reader.u8()?;
                let (epoch, stream) = (reader.u32()?, reader.u64()?);
                let (sequence, sent_ms) = (reader.u32()?, reader.u32()?);
                return Some(Frame::Media {
                    epoch,
                    stream,
                    track,
                    sequence,
                    sent_ms,
                    rtp: reader.0,
                });
            }
            2 => {
                let (track, stream) = (reader.u8()?, reader.u64()?);
                let count = reader.u8()?;
                let mut sequences = Vec::with_capacity(usize::from(count));
                for _ in 0..count {
                    sequences.push(reader.u32()?);
                }
                Frame::Nack {
                    stream,
                    track,
                    sequences,
                }
            }
            3 => Frame::Keyframe {
                track: reader.u8()?,
                stream: reader.u64()?,
            },
            4 => Frame::Ping { sent_ms: reader.u32()? },
            5 => Frame::Pong { sent_ms: reader.u32()? },
            6 => reader.subscribe()?,
            7 => Frame::Begin {
                track: reader.u8()?,
                stream: reader.u64()?,
                first: reader.u32()?,
                newest: reader.u32()?,
                age: reader.u32()?,
            },
            8 => Frame::Keepalive,
            9 => Frame::EnableFec,
            10 => reader.parity()?,
            11 => reader.numbered()?,
            12 => Frame::Padding {
                stream: reader.u64()?,
                zeros: core::mem::take(&mut reader.0),
            },
            13 => reader.arrivals()?,
            14 => Frame::Withheld {
                stream: reader.u64()?,
                tracks: TrackSet(reader.u8()?),
            },
            32 => reader.capture()?,
            33 => Frame::TimeRequest { sent_us: reader.i64()? },
            34 => Frame::TimeResponse {
                sent_us: reader.i64()?,
                peer_us: reader.i64()?,
            },
            _ => return None,
        };
        reader.0.is_empty().then_some(frame)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use alloc::vec;
    use proptest::prelude::*;

    #[track_caller]
    fn check(frame: Frame<'_>) {
        let mut out = vec![];
        frame.encode(&mut out);
        // A frame with a variable-length payload is valid at any length past its header.
        let head = match frame {
            Frame::Media { .. } => MEDIA_HEADER_LEN,
            Frame::Parity { .. } => 17,
            Frame::Numbered { .. } => 12,
            _ => out.len(),
        };
        assert_eq!(Frame::decode(&out), Some(frame));
        for end in 0..head {
            assert_eq!(Frame::decode(&out[..end]), None, "truncated to {end}");
        }
    }

    #[test]
    fn frames_round_trip() {
        check(Frame::Media {
            epoch: 1,
            stream: 2,
            track: 3,
            sequence: 4,
            sent_ms: 5,
            rtp: b"rtp",
        });
        check(Frame::Nack {
            stream: u64::MAX,
            track: 1,
            sequences: vec![1, u32::MAX],
        });
        check(Frame::Keyframe { stream: 7, track: 0 });
        check(Frame::Ping { sent_ms: 9 });
        check(Frame::Pong { sent_ms: 9 });
        for next in [vec![], vec![(0, u32::MAX), (7, 0)]] {
            check(Frame::Subscribe {
                stream: 1,
                request_id: 2,
                next,
            });
        }
        check(Frame::Begin {
            stream: 1,
            track: 2,
            first: 3,
            newest: 4,
            age: 5,
        });
        check(Frame::Keepalive);
        check(Frame::EnableFec);
        check(Frame::Parity {
            stream: 1,
            track: 2,
            first: 3,
            count: 4,
            length: 5,
            sum: b"the sum",
        });
        let mapping = RtpTimeMapping {
            rtp: 1,
            at: -2,
            rate: 90_000,
        };
        for hop_delays_us in [vec![], vec![3, u32::MAX]] {
            check(Frame::Capture {
                stream: 4,
                track: 5,
                mapping,
                hop_delays_us,
            });
        }
        check(Frame::TimeRequest { sent_us: -6 });
        check(Frame::TimeResponse {
            sent_us: 7,
            peer_us: -8,
        });
    }

    #[test]
    fn congestion_frames_round_trip() {
        let numbered = |frame| Frame::Numbered {
            number: 1,
            frame: Box::new(frame),
        };
        let stream = 2;
        let padding = numbered(Frame::Padding { stream, zeros: &[0; 9] });
        check(padding.clone());
        let tracks = TrackSet::NONE.with(3);
        check(Frame::Withheld { stream, tracks });
        let feedback = TwccFeedback {
            first: 4,
            arrivals: vec![Some(1), None, Some(u32::MAX.into())],
        };
        check(Frame::Arrivals { stream, feedback });
        let mut nested = vec![];
        numbered(padding).encode(&mut nested);
        assert_eq!(Frame::decode(&nested), None);
    }

    #[test]
    fn rejects_a_capture_frame_with_too_many_hops() {
        let mapping = RtpTimeMapping { rtp: 1, at: 2, rate: 3 };
        let (stream, track, hop_delays_us) = (4, 5, vec![6; HOPS_MAX]);
        let mut out = vec![];
        Frame::Capture {
            stream,
            track,
            mapping,
            hop_delays_us,
        }
        .encode(&mut out);
        let count = out.len() - 4 * HOPS_MAX - 1;
        assert_eq!(usize::from(out[count]), HOPS_MAX);
        out[count] += 1;
        assert_eq!(Frame::decode(&out), None);
    }

    #[test]
    fn media_header_length_matches_the_constant() {
        let mut out = vec![];
        Frame::Media {
            epoch: 1,
            stream: 2,
            track: 3,
            sequence: 4,
            sent_ms: 5,
            rtp: b"",
        }
        .encode(&mut out);
        assert_eq!(out.len(), MEDIA_HEADER_LEN);
    }

    proptest! {
        #[test]
        fn arbitrary_bytes_never_panic(bytes in proptest::collection::vec(any::<u8>(), 0..64)) {
            Frame::decode(&bytes);
        }
    }
}
