//! Mutation fuzzing of the crate's parsers.
//!
//! ```text
//!   valid message --> a few mutations --> parser --> no panic, no out-of-bounds read, work bounded by the input size
//! ```
//!
//! Purely random bytes would fail most parsers' first check. `tests/malformed.rs` sends such input to a running node.

#![allow(clippy::unwrap_used)]

use crate::net::tcp_queue::SendQueue;
use crate::signaling::candidates::Candidates;
use crate::signaling::publisher_offer;
use crate::signaling::sdp::Offer;
use crate::signaling::subscriber_answer::{self, LocalParams, Ssrcs};
use crate::signaling::trickle_ice::Fragment;
use crate::stream::capture_time::ABS_CAPTURE_TIME_URI;
use crate::subscriber::rtcp::{self, RtcpMessage};
use crate::testing::fixtures::offer;
use crate::transport::{IceCredentials, stun};
use crate::worker::tcp_listener;
use forward::Codec;
use forward::relay::trunk::Frame;
use forward::rtp::{ExtensionMap, Header, HeaderRewrite, rewrite};
use proptest::prelude::*;
use proptest::sample::{Index, select};
use std::sync::LazyLock;

/// One mutation of a message.
#[derive(Clone, Debug)]
enum Mutation {
    Change(Index, u8),
    /// Overwrites 16 bits, usually to corrupt a length field.
    Word(Index, u16),
    Cut(Index),
    Remove(Index, usize),
    Repeat(Index, usize, usize),
}

impl Mutation {
    fn apply(&self, bytes: &mut Vec<u8>) {
        if bytes.is_empty() {
            return;
        }
        match self {
            Mutation::Change(at, byte) => {
                let at = at.index(bytes.len());
                bytes[at] = *byte;
            }
            Mutation::Word(at, word) => {
                let at = at.index(bytes.len());
                for (place, byte) in bytes[at..].iter_mut().zip(word.to_be_bytes()) {
                    *place = byte;
                }
            }
            Mutation::Cut(at) => bytes.truncate(at.index(bytes.len())),
            Mutation::Remove(at, length) => {
                let at = at.index(bytes.len());
                bytes.drain(at..bytes.len().min(at + length));
            }
            Mutation::Repeat(at, length, times) => {
                let at = at.index(bytes.len());
                let part = bytes[at..bytes.len().min(at + length)].repeat(*times);
                bytes.splice(at..at, part);
            }
        }
    }
}

fn mutation() -> impl Strategy<Value = Mutation> {
    prop_oneof![
        (any::<Index>(), any::<u8>()).prop_map(|(at, byte)| Mutation::Change(at, byte)),
        (any::<Index>(), select(vec![0, 1, 3, 0x7fff, 0xffff])).prop_map(|(at, word)| Mutation::Word(at, word)),
        any::<Index>().prop_map(Mutation::Cut),
        (any::<Index>(), 1..40usize).prop_map(|(at, length)| Mutation::Remove(at, length)),
        (any::<Index>(), 1..40usize, 1..40usize).prop_map(|(at, length, times)| Mutation::Repeat(at, length, times)),
    ]
}

/// One of `messages`, with one to four mutations.
fn mutated(messages: Vec<Vec<u8>>) -> impl Strategy<Value = Vec<u8>> {
    (select(messages), prop::collection::vec(mutation(), 1..5)).prop_map(|(mut bytes, mutations)| {
        mutations.iter().for_each(|mutation| mutation.apply(&mut bytes));
        bytes
    })
}

fn agent(name: &str) -> IceCredentials {
    IceCredentials {
        ufrag: name.into(),
        password: format!("{name}-0123456789abcdefghijk"),
    }
}

static REQUEST: LazyLock<Vec<u8>> = LazyLock::new(|| stun::binding_request([7; 12], &agent("ours"), &agent("theirs")));
static RESPONSE: LazyLock<Vec<u8>> = LazyLock::new(|| {
    let from = "192.0.2.1:5000".parse().unwrap();
    stun::request(&REQUEST)
        .unwrap()
        .success_response(from, &agent("theirs").password)
});

/// The signed part of a STUN message, without its length field.
fn signed(bytes: &[u8]) -> Vec<u8> {
    let end = bytes.len() - 8 - 24;
    [&bytes[..2], &bytes[4..end]].concat()
}

fn compounds() -> Vec<Vec<u8>> {
    let report = rtcp::SenderInfo {
        ssrc: 9,
        ntp: 1 << 40,
        timestamp: 3,
        packets: 4,
        octets: 5,
    };
    let nack = [
        0x81, 205, 0, 4, 0, 0, 0, 1, 0, 0, 0, 7, 0, 5, 0x80, 1, 0, 90, 0xff, 0xff,
    ];
    let pli = [0x81, 206, 0, 2, 0, 0, 0, 1, 0, 0, 0, 7];
    let fir = [0x84, 206, 0, 4, 0, 0, 0, 1, 0, 0, 0, 0, 0, 0, 0, 7, 1, 0, 0, 0];
    let mut receiver = vec![0x81, 201, 0, 7, 0, 0, 0, 1];
    receiver.extend_from_slice(&[3; 24]);
    let all = [&receiver[..], &nack, &pli, &fir].concat();
    vec![rtcp::sender_report(report), all, [&receiver[..], &nack].concat()]
}

fn packets() -> Vec<Vec<u8>> {
    let plain = vec![0x80, 96, 0, 7, 0, 0, 0, 9, 0, 0, 0, 1, 0x90, 0x80, 1, 0];
    let one_byte = [0xbe, 0xde, 0, 2, 0x31, 1, 2, 0x40, 9, 0, 0, 0];
    let two_byte = [0x10, 0x00, 0, 2, 3, 2, 1, 2, 4, 1, 9, 0];
    let with = |extension: &[u8]| {
        let mut raw = plain.clone();
        raw[0] |= 0x10;
        raw.splice(12..12, extension.iter().copied());
        raw
    };
    let mut padded = plain.clone();
    padded[0] |= 0x20;
    padded.extend_from_slice(&[0, 0, 3]);
    let mut sources = plain.clone();
    sources[0] |= 2;
    sources.splice(12..12, [5; 8]);
    vec![with(&one_byte), with(&two_byte), padded, sources, plain]
}

/// Keyframe payloads of each codec, with all optional descriptor fields.
fn payloads() -> Vec<Vec<u8>> {
    vec![
        vec![0x90, 0xf0, 0x81, 1, 2, 3, 0x10, 2, 0, 0x9d, 1, 0x2a],
        vec![24, 0, 3, 0x67, 1, 2, 0, 2, 0x68, 1, 0, 2, 0x65, 1],
        vec![28, 0x85, 1, 2, 3],
        vec![0xaa, 0x81, 2, 0, 0x18, 1, 2, 3, 4, 0x90, 1, 2],
        vec![0x18, 0x0a, 11, 0, 0, 0, 0x24, 0xc4, 0xff, 0xdf, 0x3f, 0, 0x32, 2, 1, 2],
    ]
}

fn frames() -> Vec<Vec<u8>> {
    let mapping = forward::capture::RtpTimeMapping {
        rtp: 1,
        at: -2,
        rate: 90_000,
    };
    let (stream, track) = (2, 3);
    let frames = [
        Frame::Media {
            epoch: 1,
            stream,
            track,
            sequence: 4,
            sent_ms: 5,
            rtp: b"rtp",
        },
        Frame::Nack {
            stream,
            track,
            sequences: vec![1, 2, u32::MAX],
        },
        Frame::Keyframe { stream, track },
        Frame::Ping { sent_ms: 9 },
        Frame::Capture {
            stream,
            track,
            mapping,
            hop_delays_us: vec![3, 4],
        },
        Frame::TimeResponse {
            sent_us: 7,
            peer_us: -8,
        },
    ];
    let encode = |frame: &Frame<'_>| {
        let mut out = Vec::new();
        frame.encode(&mut out);
        out
    };
    frames.iter().map(encode).collect()
}

fn offers() -> Vec<Vec<u8>> {
    let obs = publisher_offer::tests::obs(publisher_offer::tests::OBS_H264);
    let extension = format!("a=extmap:5 {ABS_CAPTURE_TIME_URI}\r\n");
    vec![offer().into(), obs.into(), (offer() + &extension).into()]
}

/// Reads RFC 4571 frames up to the first incomplete one.
fn unframe(mut bytes: &[u8]) -> Vec<Vec<u8>> {
    let runtime = tokio::runtime::Builder::new_current_thread().build().unwrap();
    runtime.block_on(async {
        let (mut frames, mut buffer) = (Vec::new(), vec![0; 2_048]);
        while let Some(length) = tcp_listener::read_frame(&mut bytes, &mut buffer).await {
            frames.push(buffer[..length].to_vec());
        }
        frames
    })
}

proptest! {
    #[test]
    fn stun_authenticates_only_unmodified_messages(check in mutated(vec![REQUEST.clone()]), response in mutated(vec![RESPONSE.clone()])) {
        let password = agent("theirs").password;
        if let Some(request) = stun::request(&check)
            && request.is_authentic(&check, &password)
        {
            prop_assert_eq!((request.local_ufrag(), request.nominated), ("theirs", false));
            prop_assert!([&check[..2], &check[4..]].concat().starts_with(&signed(&REQUEST)));
        }
        if let Some(number) = stun::verify_response(&response, &password) {
            prop_assert_eq!(number, [7; 12]);
            prop_assert!([&response[..2], &response[4..]].concat().starts_with(&signed(&RESPONSE)));
        }
    }

    #[test]
    fn rtcp_output_is_bounded_by_input_size(bytes in mutated(compounds())) {
        let numbers = |message: RtcpMessage<'_>| if let RtcpMessage::Nack { list, .. } = message { list.numbers().count() } else { 1 };
        let sum: usize = rtcp::read(&bytes).map(numbers).sum();
        // A four-byte NACK entry covers at most 17 packets.
        prop_assert!(sum <= bytes.len() / 4 * 17, "{} of {} bytes", sum, bytes.len());
    }

    #[test]
    fn parsed_rtp_is_in_bounds_and_can_be_rewritten(raw in mutated(packets())) {
        if let Ok(header) = Header::parse(&raw) {
            prop_assert!(header.payload.end <= raw.len());
            let elements: usize = header.elements(&raw).map(|(_, data)| data.len() + 1).sum();
            prop_assert!(elements <= raw.len());
            let stamp = HeaderRewrite { payload_type: 96, sequence: 1, timestamp: 2, ssrc: 3, twcc: None };
            let mut out = Vec::new();
            rewrite(&raw, &header, stamp, &ExtensionMap::NONE.map(3, 1).map(4, 2), &mut out);
            let again = Header::parse(&out).unwrap();
            prop_assert_eq!(&out[again.payload], &raw[header.payload]);
        }
    }

    #[test]
    fn keyframe_detection_never_panics(payload in mutated(payloads())) {
        for codec in Codec::ALL {
            codec.starts_keyframe(&payload);
        }
    }

    #[test]
    fn decoded_trunk_frames_round_trip(bytes in mutated(frames())) {
        if let Some(frame) = Frame::decode(&bytes) {
            let mut out = Vec::new();
            frame.encode(&mut out);
            prop_assert_eq!(out, bytes);
        }
    }

    #[test]
    fn offers_are_rejected_or_get_a_well_formed_answer(bytes in mutated(offers())) {
        let text = String::from_utf8_lossy(&bytes);
        let _ = Fragment::parse(&text, 65_536);
        if let Ok(offer) = Offer::parse(&text, 65_536) {
            if publisher_offer::kinds(&offer).is_ok() {
                let _ = publisher_offer::engine(&publisher_offer::formats(&offer));
            }
            let candidates = Candidates { udp: vec!["192.0.2.1:5000".parse().unwrap()], tcp: Vec::new() };
            let (ufrag, password, fingerprint) = ("ours", "9876543210987654321098", "AA:BB");
            let ours = LocalParams { ufrag, password, fingerprint, candidates: &candidates, ssrcs: Ssrcs::from(8), required_codec: None };
            if let Ok((sdp, _)) = subscriber_answer::answer(&offer, &ours, true) {
                // Text copied from the offer must not inject lines.
                let whole = |line: &str| line.as_bytes().get(1) == Some(&b'=') && !line.contains(char::is_control);
                prop_assert!(sdp.split_terminator("\r\n").all(whole), "{}", sdp);
                prop_assert_eq!(sdp.matches("\r\nm=").count(), offer.sections.len());
            }
        }
    }

    #[test]
    fn tcp_frames_round_trip(datagrams in prop::collection::vec(prop::collection::vec(any::<u8>(), 0..60), 0..8), mutations in prop::collection::vec(mutation(), 0..3)) {
        let (mut queue, mut bytes) = (SendQueue::new(4_096), Vec::new());
        prop_assert!(datagrams.iter().all(|datagram| queue.push(datagram)));
        queue.take(&mut bytes);
        prop_assert_eq!(unframe(&bytes), datagrams);
        mutations.iter().for_each(|mutation| mutation.apply(&mut bytes));
        let read: usize = unframe(&bytes).iter().map(|frame| frame.len() + 2).sum();
        prop_assert!(read <= bytes.len());
    }
}
