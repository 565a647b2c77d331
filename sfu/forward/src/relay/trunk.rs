//! Frames between two nodes: what is inside a trunk's encrypted datagram.
//!
//! ```text
//!   datagram   key id u64 | counter u64 | sealed( frame ) with AES-256-GCM; the first 16 bytes are authenticated too
//!
//!   media      1 | track u8 | epoch u32 | stream u64 | trunk sequence u32 | send stamp u32 | the RTP packet, unaltered
//!   nack       2 | track u8 | stream u64 | count u8 | trunk sequence u32 ...
//!   keyframe   3 | track u8 | stream u64
//!   ping       4 | send stamp u32          answered by a pong with the same stamp
//!   pong       5 | send stamp u32
//!   want       6 | stream u64 | ask u32 | count u8 | (track u8 | next trunk sequence u32) ...
//!   begin      7 | track u8 | stream u64 | first u32 | newest u32 | age u32
//!   here       8                           the sender has nothing else to say, and lives
//!   protect    9                           a child wants parities (`crate::relay::fec`) for the next `PROTECT_MS`
//!   parity    10 | track u8 | stream u64 | first u32 | count u8 | XOR of lengths u16 | XOR of the RTP packets
//!   capture   32 | track u8 | stream u64 | RTP time u32 | its instant i64 | rate u32 | count u8 | leg u32 ...
//!   ask time  33 | asked i64               answered by the time
//!   time      34 | asked i64 | read i64
//! ```
//!
//! A child that wants a stream's packets says from which number on it needs each track that it knows; other tracks begin with
//! their newest picture group. A beginning tells the child the track's first number, the newest at that moment (what lies
//! between comes in a burst), and for how many ms the first has been there.
//!
//! The trunk sequence is the low half of the packet's extended number at the origin, the same on every hop: so a node may
//! ask any other for what it misses, and knows a packet that it has already. Stamps are ms on the sender's clock,
//! instants and legs (from capture to each node of the way) µs on it. Numbers are big-endian.

use crate::capture::Line;
use alloc::vec::Vec;

/// Datagram bytes before the sealed frame.
pub const OUTER: usize = 16;
/// Bytes of a media frame before its RTP packet.
pub const MEDIA_HEAD: usize = 22;
/// Numbers in one NACK frame.
pub const NACK_MAX: usize = 255;
/// Tracks in one want frame.
pub const TRACKS_MAX: usize = crate::relay::tracks::TRACKS_MAX as usize;
/// How long a child is sent parities after it asked for them, ms; it asks again before.
pub const PROTECT_MS: u64 = 2_000;
/// Legs in one capture frame: nodes of a way.
pub const LEGS_MAX: usize = 8;

/// A frame, borrowed from its datagram.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Frame<'a> {
    /// A packet of a track.
    Media {
        /// The publication's count at its origin.
        epoch: u32,
        /// The stream's number.
        stream: u64,
        /// The track's number.
        track: u8,
        /// Low half of the packet's extended sequence number.
        sequence: u32,
        /// When it was sent, ms on the sender's clock.
        stamp: u32,
        /// The publisher's packet.
        rtp: &'a [u8],
    },
    /// Packets asked for again.
    Nack {
        /// The stream's number.
        stream: u64,
        /// The track's number.
        track: u8,
        /// Trunk sequences.
        sequences: Vec<u32>,
    },
    /// A keyframe asked for.
    Keyframe {
        /// The stream's number.
        stream: u64,
        /// The track's number.
        track: u8,
    },
    /// Asks for a pong.
    Ping {
        /// The asker's clock.
        stamp: u32,
    },
    /// Answers a ping.
    Pong {
        /// The asker's clock, given back.
        stamp: u32,
    },
    /// A child asks for the stream's packets, from now on.
    Want {
        /// The stream's number.
        stream: u64,
        /// The child's count of such asks: one that is repeated is answered once.
        ask: u32,
        /// Tracks that the child has, and the next trunk sequence of each.
        next: Vec<(u8, u32)>,
    },
    /// Where a track begins for a child that asked for it.
    Begin {
        /// The stream's number.
        stream: u64,
        /// The track's number.
        track: u8,
        /// Trunk sequence of its first packet.
        first: u32,
        /// The newest at this moment.
        newest: u32,
        /// How long the first has been at the sender, ms.
        age: u32,
    },
    /// Nothing: the sender lives.
    Here,
    /// The way to the asker is long and bad: parities are to follow its packets.
    Protect,
    /// The parity of some packets of a track.
    Parity {
        /// The stream's number.
        stream: u64,
        /// The track's number.
        track: u8,
        /// Trunk sequence of the first of them.
        first: u32,
        /// How many they are.
        count: u8,
        /// XOR of their lengths.
        length: u16,
        /// XOR of their bytes.
        sum: &'a [u8],
    },
    /// When a track was captured.
    Capture {
        /// The stream's number.
        stream: u64,
        /// The track's number.
        track: u8,
        /// In the sender's clock.
        line: Line,
        /// From capture until a picture is whole at each node of the way, the sender last.
        legs: Vec<u32>,
    },
    /// Asks what the clock shows.
    AskTime {
        /// The asker's clock, µs.
        asked: i64,
    },
    /// What it shows.
    Time {
        /// The asker's clock, given back.
        asked: i64,
        /// The answerer's, µs.
        read: i64,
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

    /// A parity frame after its kind.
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

    /// A want frame after its kind.
    fn want(&mut self) -> Option<Frame<'a>> {
        let (stream, ask) = (self.u64()?, self.u32()?);
        let count = usize::from(self.u8()?).min(TRACKS_MAX);
        let next: Option<Vec<(u8, u32)>> = (0..count).map(|_| Some((self.u8()?, self.u32()?))).collect();
        Some(Frame::Want {
            stream,
            ask,
            next: next?,
        })
    }

    /// A capture frame after its kind.
    fn capture(&mut self) -> Option<Frame<'a>> {
        let (track, stream) = (self.u8()?, self.u64()?);
        let line = Line {
            rtp: self.u32()?,
            at: self.i64()?,
            rate: self.u32()?,
        };
        let count = usize::from(self.u8()?);
        if count > LEGS_MAX {
            return None;
        }
        let legs: Option<Vec<u32>> = (0..count).map(|_| self.u32()).collect();
        Some(Frame::Capture {
            stream,
            track,
            line,
            legs: legs?,
        })
    }
}

/// Appends fields.
struct Writer<'a>(&'a mut Vec<u8>);

impl Writer<'_> {
    fn bytes(self, bytes: &[u8]) -> Self {
        self.0.extend_from_slice(bytes);
        self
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

    fn write<'b>(&self, out: Writer<'b>) -> Writer<'b> {
        match self {
            Frame::Media {
                epoch,
                stream,
                track,
                sequence,
                stamp,
                rtp,
            } => {
                let head = out.bytes(&[1, *track]).u32(*epoch).u64(*stream);
                head.u32(*sequence).u32(*stamp).bytes(rtp)
            }
            Frame::Nack {
                stream,
                track,
                sequences,
            } => {
                let sequences = &sequences[..sequences.len().min(NACK_MAX)];
                let head = out.bytes(&[2, *track]).u64(*stream).bytes(&[sequences.len() as u8]);
                sequences.iter().fold(head, |out, sequence| out.u32(*sequence))
            }
            Frame::Keyframe { stream, track } => out.bytes(&[3, *track]).u64(*stream),
            Frame::Ping { stamp } => out.bytes(&[4]).u32(*stamp),
            Frame::Pong { stamp } => out.bytes(&[5]).u32(*stamp),
            Frame::Want { stream, ask, next } => {
                let next = &next[..next.len().min(TRACKS_MAX)];
                let head = out.bytes(&[6]).u64(*stream).u32(*ask).bytes(&[next.len() as u8]);
                next.iter()
                    .fold(head, |out, (track, next)| out.bytes(&[*track]).u32(*next))
            }
            Frame::Begin {
                stream,
                track,
                first,
                newest,
                age,
            } => out.bytes(&[7, *track]).u64(*stream).u32(*first).u32(*newest).u32(*age),
            Frame::Here => out.bytes(&[8]),
            Frame::Protect => out.bytes(&[9]),
            Frame::Parity {
                stream,
                track,
                first,
                count,
                length,
                sum,
            } => {
                let head = out.bytes(&[10, *track]).u64(*stream).u32(*first).bytes(&[*count]);
                head.bytes(&length.to_be_bytes()).bytes(sum)
            }
            Frame::Capture {
                stream,
                track,
                line,
                legs,
            } => {
                let legs = &legs[..legs.len().min(LEGS_MAX)];
                let head = out.bytes(&[32, *track]).u64(*stream).u32(line.rtp).i64(line.at);
                let head = head.u32(line.rate).bytes(&[legs.len() as u8]);
                legs.iter().fold(head, |out, leg| out.u32(*leg))
            }
            Frame::AskTime { asked } => out.bytes(&[33]).i64(*asked),
            Frame::Time { asked, read } => out.bytes(&[34]).i64(*asked).i64(*read),
        }
    }

    /// Reads a frame. None: not one.
    pub fn decode(bytes: &'a [u8]) -> Option<Frame<'a>> {
        let mut reader = Reader(bytes);
        let frame = match reader.u8()? {
            1 => {
                let track = reader.u8()?;
                let (epoch, stream) = (reader.u32()?, reader.u64()?);
                let (sequence, stamp) = (reader.u32()?, reader.u32()?);
                return Some(Frame::Media {
                    epoch,
                    stream,
                    track,
                    sequence,
                    stamp,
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
            4 => Frame::Ping { stamp: reader.u32()? },
            5 => Frame::Pong { stamp: reader.u32()? },
            6 => reader.want()?,
            7 => Frame::Begin {
                track: reader.u8()?,
                stream: reader.u64()?,
                first: reader.u32()?,
                newest: reader.u32()?,
                age: reader.u32()?,
            },
            8 => Frame::Here,
            9 => Frame::Protect,
            10 => reader.parity()?,
            32 => reader.capture()?,
            33 => Frame::AskTime { asked: reader.i64()? },
            34 => Frame::Time {
                asked: reader.i64()?,
                read: reader.i64()?,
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
        // What carries packets may end anywhere after its head.
        let head = match frame {
            Frame::Media { .. } => MEDIA_HEAD,
            Frame::Parity { .. } => 17,
            _ => out.len(),
        };
        assert_eq!(Frame::decode(&out), Some(frame));
        for end in 0..head {
            assert_eq!(Frame::decode(&out[..end]), None, "cut to {end}");
        }
    }

    #[test]
    fn frames_come_back() {
        check(Frame::Media {
            epoch: 1,
            stream: 2,
            track: 3,
            sequence: 4,
            stamp: 5,
            rtp: b"rtp",
        });
        check(Frame::Nack {
            stream: u64::MAX,
            track: 1,
            sequences: vec![1, u32::MAX],
        });
        check(Frame::Keyframe { stream: 7, track: 0 });
        check(Frame::Ping { stamp: 9 });
        check(Frame::Pong { stamp: 9 });
        for next in [vec![], vec![(0, u32::MAX), (7, 0)]] {
            check(Frame::Want {
                stream: 1,
                ask: 2,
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
        check(Frame::Here);
        check(Frame::Protect);
        check(Frame::Parity {
            stream: 1,
            track: 2,
            first: 3,
            count: 4,
            length: 5,
            sum: b"the sum",
        });
        let line = Line {
            rtp: 1,
            at: -2,
            rate: 90_000,
        };
        for legs in [vec![], vec![3, u32::MAX]] {
            check(Frame::Capture {
                stream: 4,
                track: 5,
                line,
                legs,
            });
        }
        check(Frame::AskTime { asked: -6 });
        check(Frame::Time { asked: 7, read: -8 });
    }

    #[test]
    fn a_way_of_more_nodes_than_there_are_is_no_frame() {
        let line = Line { rtp: 1, at: 2, rate: 3 };
        let (stream, track, legs) = (4, 5, vec![6; LEGS_MAX]);
        let mut out = vec![];
        Frame::Capture {
            stream,
            track,
            line,
            legs,
        }
        .encode(&mut out);
        let count = out.len() - 4 * LEGS_MAX - 1;
        assert_eq!(usize::from(out[count]), LEGS_MAX);
        out[count] += 1;
        assert_eq!(Frame::decode(&out), None);
    }

    #[test]
    fn the_head_is_as_long_as_it_says() {
        let mut out = vec![];
        Frame::Media {
            epoch: 1,
            stream: 2,
            track: 3,
            sequence: 4,
            stamp: 5,
            rtp: b"",
        }
        .encode(&mut out);
        assert_eq!(out.len(), MEDIA_HEAD);
    }

    proptest! {
        #[test]
        fn any_bytes_are_taken(bytes in proptest::collection::vec(any::<u8>(), 0..64)) {
            Frame::decode(&bytes);
        }
    }
}
