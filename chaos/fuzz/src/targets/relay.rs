//! Targets for the frames that SFU nodes exchange on a trunk, and for the trunk's forward error correction (FEC).

use forward::{
    capture::{ClockOffset, RtpTimeMapping},
    relay::{
        fec::{self, FecEncoder, FecPolicy},
        trunk::{Frame, TRACKS_MAX},
    },
};

/// A frame that decodes must encode to the same bytes, and its values must be safe to compute with.
pub fn check_frame(input: &[u8]) -> bool {
    let Some(frame) = Frame::decode(input) else {
        return false;
    };
    assert_eq!(encode(&frame), input);
    match frame {
        Frame::Capture { mapping, .. } => {
            assert_eq!(mapping.rtp(mapping.at(mapping.rtp)), mapping.rtp);
            assert!(mapping.at(mapping.rtp.wrapping_add(1 << 30)) >= mapping.at);
        }
        Frame::TimeResponse { sent_us, peer_us } => {
            let mut offset = ClockOffset::default();
            offset.on_response(sent_us, peer_us, 1_000);
            assert_eq!(offset.ahead().is_some(), sent_us <= 1_000);
        }
        Frame::Parity {
            first,
            count,
            length,
            sum,
            ..
        } => {
            let first = u64::from(first);
            let received = |number: u64| (number != first).then_some([7; 3]);
            let recovered = fec::recover(first..first + u64::from(count), length, sum, received);
            assert!(recovered.is_none_or(|(number, packet)| number == first && packet.len() <= sum.len()));
        }
        _ => {}
    }
    true
}

fn encode(frame: &Frame<'_>) -> Vec<u8> {
    let mut out = Vec::new();
    frame.encode(&mut out);
    out
}

/// One frame of each type.
pub fn frames() -> Vec<Vec<u8>> {
    let (stream, track, sent_ms) = (2, 3, 4);
    let mapping = RtpTimeMapping {
        rtp: 1,
        at: -2,
        rate: 90_000,
    };
    let frames = [
        Frame::Media {
            epoch: 1,
            stream,
            track,
            sequence: 5,
            sent_ms,
            rtp: b"an RTP packet",
        },
        Frame::Nack {
            stream,
            track,
            sequences: vec![1, 2, u32::MAX],
        },
        Frame::Keyframe { stream, track },
        Frame::Ping { sent_ms },
        Frame::Pong { sent_ms },
        Frame::Subscribe {
            stream,
            request_id: 1,
            next: vec![(track, 5); TRACKS_MAX],
        },
        Frame::Begin {
            stream,
            track,
            first: 5,
            newest: 6,
            age: 7,
        },
        Frame::Keepalive,
        Frame::EnableFec,
        Frame::Parity {
            stream,
            track,
            first: 5,
            count: 3,
            length: 6,
            sum: b"parity",
        },
        Frame::Capture {
            stream,
            track,
            mapping,
            hop_delays_us: vec![3, 4],
        },
        Frame::TimeRequest { sent_us: 7 },
        Frame::TimeResponse {
            sent_us: 7,
            peer_us: -8,
        },
    ];
    frames.iter().map(encode).collect()
}

/// The input is a path's sent and received datagram counts, a first sequence number, and the bytes of three packets.
/// A lossless path must get no FEC and a path that loses half must, and parity must recover any one packet.
pub fn check_fec(input: &[u8]) -> bool {
    let Some((head, bytes)) = input.split_at_checked(24) else {
        return false;
    };
    let [sent, received, first] = [0, 1, 2].map(|word| u64::from_be_bytes(head.as_chunks::<8>().0[word]));
    let is_enabled = FecPolicy::default().update(sent, received, 200);
    assert!(received < sent || !is_enabled, "FEC on a lossless path");
    assert!(
        sent < 500 || received > sent / 2 || is_enabled,
        "no FEC on a lossy path"
    );

    let (short, rest) = bytes.split_at(bytes.len() / 5);
    let (medium, long) = rest.split_at(rest.len() / 3);
    let packets = [medium, long, short];
    let mut encoder = FecEncoder::default();
    let add = |(number, packet)| encoder.add(number, packet, false).cloned();
    let Some(parity) = (first..=u64::MAX).zip(packets).find_map(add) else {
        return false;
    };
    for (lost, packet) in parity.numbers().zip(packets) {
        let cached = |number: u64| (number != lost).then(|| packets[(number - first) as usize]);
        let recovered = fec::recover(parity.numbers(), parity.length(), parity.sum(), cached);
        assert_eq!(recovered, Some((lost, packet.to_vec())));
    }
    true
}

/// An input of `check_fec`.
pub fn fec_group(sent: u64, received: u64, first: u64) -> Vec<u8> {
    [
        &[sent, received, first].map(u64::to_be_bytes).concat()[..],
        b"three packets of unequal size",
    ]
    .concat()
}

/// Groups on a lossless and on a lossy path.
pub fn fec_groups() -> Vec<Vec<u8>> {
    vec![fec_group(1_000, 1_000, 1 << 32), fec_group(1_000, 400, 7)]
}
