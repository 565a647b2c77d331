//! Recording tests with real video (the demo's VP8 clip), packet loss and arbitrary payloads.
//! The `ffmpeg` feature adds tests in which ffmpeg encodes H.264 input and decodes the output: `cargo test -p sfu --lib
//! --features ffmpeg record`.

#[cfg(feature = "ffmpeg")]
pub(crate) mod ffmpeg;
mod track_changes;

use super::depacketizer::{Depacketizer, Frame, Packet};
use super::h264::ParameterSets;
use super::manifest::Manifest;
use super::segment::{FrameTime, Limits, Segment, Segmenter, sha256};
use bytes::Bytes;
use forward::Codec;
use forward::codec::sps;
use mp4_atom::{Any, DecodeMaybe as _};
use proptest::prelude::*;
use rtc::rtp::codec::vp8::Vp8Payloader;
use rtc::rtp::packetizer::Payloader;

const LIMITS: Limits = Limits {
    segment_ms: 1_000,
    bytes_max: 64 << 20,
};
/// RTP ticks per frame at 30 fps.
const FRAME_TICKS: u32 = 3_000;

/// The first `count` frames of the clip.
fn clip(count: usize) -> Vec<Bytes> {
    let file = Bytes::from_static(include_bytes!("../../../router/client/assets/clip.ivf"));
    assert_eq!(&file[8..12], b"VP80");
    let mut at = 32;
    let mut inputs = Vec::new();
    while at + 12 <= file.len() && inputs.len() < count {
        let length = u32::from_le_bytes(file[at..at + 4].try_into().unwrap()) as usize;
        inputs.push(file.slice(at + 12..at + 12 + length));
        at += 12 + length;
    }
    inputs
}

fn packets(inputs: &[Bytes], mut payloader: impl Payloader) -> Vec<Packet> {
    let mut packets = Vec::new();
    for (number, input) in inputs.iter().enumerate() {
        let payloads = payloader.payload(1_100, input).unwrap();
        let last = payloads.len().saturating_sub(1);
        for (index, payload) in payloads.into_iter().enumerate() {
            packets.push(Packet {
                sequence: 65_530 + packets.len() as u64,
                timestamp: u32::MAX.wrapping_add(FRAME_TICKS * number as u32),
                marker: index == last,
                payload,
            });
        }
    }
    packets
}

fn vp8(count: usize) -> Vec<Packet> {
    packets(&clip(count), Vp8Payloader::default())
}

fn assemble(codec: Codec, packets: &[Packet]) -> (Vec<Frame>, Depacketizer) {
    let mut depacketizer = Depacketizer::new(codec, 32);
    let frames = packets
        .iter()
        .flat_map(|packet| depacketizer.push(packet.clone()))
        .collect();
    (frames, depacketizer)
}

/// The time of a frame that arrives without delay.
fn on_time(at_us: u64) -> FrameTime {
    FrameTime {
        captured_us: at_us,
        arrived_us: at_us,
    }
}

/// Records these video frames together with silent audio.
fn record(codec: Codec, frames: Vec<Frame>, sets: &ParameterSets) -> Vec<Segment> {
    let mut segmenter = Segmenter::new(Some(codec), LIMITS);
    let mut segments = Vec::new();
    let zero = frames.first().map_or(0, |first| first.ticks);
    for (number, frame) in frames.into_iter().enumerate() {
        let at = on_time(5_000_000 + (frame.ticks - zero) * 1_000_000 / 90_000);
        segments.extend(segmenter.video(frame, at, sets).unwrap());
        let audio = Frame {
            ticks: number as u64 * 1_600,
            key: true,
            after_loss: false,
            data: vec![0xf8, 0xff, 0xfe],
        };
        segments.extend(segmenter.audio(audio, at).unwrap());
    }
    segments.extend(segmenter.finish().unwrap());
    segments
}

#[test]
fn vp8_clip_round_trips() {
    let inputs = clip(90);
    let (frames, depacketizer) = assemble(Codec::Vp8, &vp8(90));
    assert_eq!(depacketizer.lost(), 0);
    assert_eq!(frames.len(), inputs.len());
    for (number, (frame, input)) in frames.iter().zip(&inputs).enumerate() {
        assert_eq!(frame.data, input[..], "frame {number}");
        assert_eq!(frame.ticks - frames[0].ticks, u64::from(FRAME_TICKS) * number as u64);
    }
    assert!(frames[0].key);
}

/// The parameter sets were produced by x264 for the expected sizes.
#[test]
fn frame_size_is_read_from_the_sps() {
    #[track_caller]
    fn check(sps: &str, expect: Option<(u16, u16)>) {
        let bytes: Vec<u8> = (0..sps.len())
            .step_by(2)
            .map(|at| u8::from_str_radix(&sps[at..at + 2], 16).unwrap())
            .collect();
        assert_eq!(sps::size(&bytes), expect, "{sps}");
    }
    check("6742c00dd901419f9f0110000003001000000303c0f142a480", Some((320, 180)));
    check(
        "6764001eacd940a42fe224c044000003000400000300f03c58b658",
        Some((642, 362)),
    );
    check("6742c00d", None);
    check("", None);
}

/// Parses a fragment and returns each track's id and sample count.
fn samples(fragment: &[u8]) -> Vec<(u32, usize)> {
    let mut rest = fragment;
    let mut found = Vec::new();
    while let Some(atom) = Any::decode_maybe(&mut rest).unwrap() {
        if let Any::Moof(moof) = atom {
            let count = |traf: &mp4_atom::Traf| traf.trun.iter().map(|run| run.samples.iter().count()).sum();
            found.extend(moof.traf.iter().map(|traf| (traf.tfhd.track_id, count(traf))));
        }
    }
    found
}

#[test]
fn segments_are_contiguous_and_listed_in_the_manifest() {
    let (mut frames, _) = assemble(Codec::Vp8, &vp8(1));
    let key = frames.remove(0);
    // Every 20th frame is a keyframe, so segments end at frames 40, 80 and 120.
    let frames: Vec<Frame> = (0..130u64)
        .map(|n| Frame {
            ticks: n * 3_000,
            key: n % 20 == 0,
            ..key.clone()
        })
        .collect();
    let segments = record(Codec::Vp8, frames, &ParameterSets::default());
    let video = |segment: &Segment| samples(&segment.bytes)[0];
    assert_eq!(
        segments.iter().map(video).collect::<Vec<_>>(),
        [(1, 40), (1, 40), (1, 40), (1, 10)]
    );
    let audio: usize = segments.iter().map(|segment| samples(&segment.bytes)[1].1).sum();
    assert_eq!(audio, 130);
    for pair in segments.windows(2) {
        assert_eq!(pair[0].start_us + pair[0].duration_us, pair[1].start_us);
    }
    assert_eq!(segments[0].start_us, 5_000_000);
    let mut manifest = Manifest::new(1, "lamp", "s");
    for segment in segments {
        let (digest, files) = (segment.sha256.clone(), manifest.add(segment));
        assert_eq!(sha256(&files.last().unwrap().1), digest);
    }
    assert_eq!(manifest.inits.len(), 1);
    assert_eq!(manifest.inits[0].codecs, "vp08.00.40.08,opus");
    manifest.missed("000002.m4s");
    assert!(manifest.segments[1].missing && !manifest.segments[0].missing);
    let json = serde_json::to_string(&manifest).unwrap();
    assert_eq!(serde_json::from_str::<Manifest>(&json).unwrap(), manifest);
    assert!(manifest.close() && manifest.complete && manifest.broken_off);
    assert!(!manifest.close(), "it is closed once");
}

/// The decode and presentation time of each video sample of a fragment, in frames.
fn video_times(fragment: &[u8]) -> Vec<(i64, i64)> {
    let mut rest = fragment;
    let Some(Any::Moof(moof)) = Any::decode_maybe(&mut rest).unwrap() else {
        panic!("a fragment starts with moof");
    };
    let mut at = moof.traf[0].tfdt.as_ref().unwrap().base_media_decode_time.cast_signed();
    let mut times = Vec::new();
    for entry in &moof.traf[0].trun[0].samples {
        times.push((at / 3_000, (at + entry.cts.unwrap_or(0)) / 3_000));
        at += i64::from(entry.duration.unwrap());
    }
    times
}

#[test]
fn b_frames_are_recorded_with_composition_offsets() {
    let (mut frames, _) = assemble(Codec::Vp8, &vp8(1));
    let key = frames.remove(0);
    // Two GOPs of 33 frames: a keyframe, then groups of a P-frame and a pyramid of three B-frames.
    let gop = |start: i64| {
        let groups = (0..8).flat_map(move |group| [4, 2, 1, 3].map(|offset| start + 4 * group + offset));
        std::iter::once(start).chain(groups)
    };
    let order: Vec<i64> = gop(0).chain(gop(33)).collect();
    let frame = |n: &i64| Frame {
        ticks: n.cast_unsigned() * 3_000,
        key: n % 33 == 0,
        ..key.clone()
    };
    let segments = record(Codec::Vp8, order.iter().map(frame).collect(), &ParameterSets::default());
    let times: Vec<(i64, i64)> = segments
        .iter()
        .flat_map(|segment| video_times(&segment.bytes))
        .collect();
    assert_eq!(times, (0..).zip(order).collect::<Vec<(i64, i64)>>());
    let summary: Vec<(u64, bool)> = segments
        .iter()
        .map(|segment| (segment.duration_us, segment.lossy))
        .collect();
    assert_eq!(summary, [(1_100_000, false); 2]);
}

/// Records two layers with unrelated RTP timestamps. The second starts at frame 30 and overlaps the first by three
/// frames.
fn record_layer_switch(codec: Codec, sets: [&ParameterSets; 2], key: [Vec<u8>; 2]) -> Vec<Segment> {
    let mut segmenter = Segmenter::new(Some(codec), LIMITS);
    let mut segments = Vec::new();
    for (size, inputs) in [(0, 0..33u64), (1, 30..60)] {
        if size == 1 {
            segmenter.switch_layer();
        }
        for n in inputs {
            let frame = Frame {
                ticks: n * 3_000 + 777_777 * size as u64,
                key: n % 30 == 0,
                after_loss: false,
                data: key[size].clone(),
            };
            segments.extend(segmenter.video(frame, on_time(n * 1_000_000 / 30), sets[size]).unwrap());
        }
    }
    segments.extend(segmenter.finish().unwrap());
    segments
}

#[track_caller]
fn check_layer_switch(segments: &[Segment], inits: usize) {
    let inputs: Vec<_> = segments.iter().map(|segment| samples(&segment.bytes)[0].1).collect();
    assert_eq!(inputs, [30, 30], "overlapping frames are dropped");
    assert_eq!(segments[0].start_us + segments[0].duration_us, segments[1].start_us);
    assert!(segments.iter().all(|segment| !segment.lossy));
    assert_eq!(segments.iter().filter(|segment| segment.init.is_some()).count(), inits);
}

#[test]
fn layer_switch_continues_without_gap_or_overlap() {
    let key = clip(1)[0].to_vec();
    let mut larger = key.clone();
    larger[6] ^= 0x10;
    let none = ParameterSets::default();
    check_layer_switch(&record_layer_switch(Codec::Vp8, [&none, &none], [key, larger]), 1);
    let sets = |sps: &[u8]| ParameterSets {
        sps: sps.to_vec(),
        pps: vec![0x68, 0xce, 0x3c, 0x80],
    };
    // 640 x 360 at two different levels, which need separate initialization segments.
    let small = sets(&[0x67, 0x42, 0xc0, 0x1e, 0xda, 0x02, 0x80, 0xbf, 0xe5, 0x84, 0x00]);
    let large = sets(&[0x67, 0x42, 0xc0, 0x1f, 0xda, 0x02, 0x80, 0xbf, 0xe5, 0x84, 0x00]);
    let slice = vec![0, 0, 0, 2, 0x65, 0x88];
    check_layer_switch(
        &record_layer_switch(Codec::H264, [&small, &large], [slice.clone(), slice]),
        2,
    );
}

#[test]
fn oversized_segment_drops_frames_until_a_keyframe_and_is_lossy() {
    let mut segmenter = Segmenter::new(
        Some(Codec::Vp8),
        Limits {
            segment_ms: 1_000,
            bytes_max: 30_000,
        },
    );
    let key = clip(1)[0].to_vec();
    let big = vec![1; 30_000];
    let mut push = |n: u64, key_: bool, data: &Vec<u8>| {
        let frame = Frame {
            ticks: n * 3_000,
            key: key_,
            after_loss: false,
            data: data.clone(),
        };
        segmenter
            .video(frame, on_time(n * 33_333), &ParameterSets::default())
            .unwrap()
    };
    assert!(key.len() < 30_000, "{}", key.len());
    assert_eq!(push(0, true, &key), None);
    assert_eq!(push(1, false, &big), None);
    assert_eq!(push(2, false, &vec![1]), None);
    let cut = push(3, true, &key).unwrap();
    assert!(cut.lossy);
    assert_eq!(samples(&cut.bytes), [(1, 1)]);
}

proptest! {
    /// Under any loss and reordering, every output frame is an input frame, and the first is a keyframe.
    #[test]
    fn loss_never_yields_corrupt_frames(lost in proptest::collection::vec(any::<bool>(), 400), swaps in proptest::collection::vec((0usize..400, 1usize..12), 0..40)) {
        let inputs = clip(60);
        let mut received: Vec<Packet> = vp8(60).into_iter().zip(lost.into_iter().cycle()).enumerate()
            .filter(|(n, (_, lost))| !lost || n % 3 != 0).map(|(_, (packet, _))| packet).collect();
        for (at, by) in swaps {
            if at + by < received.len() {
                received.swap(at, at + by);
            }
        }
        let (frames, _) = assemble(Codec::Vp8, &received);
        prop_assert!(frames.first().is_none_or(|first| first.key));
        for frame in &frames {
            prop_assert!(inputs.iter().any(|input| *input == frame.data));
        }
        prop_assert!(frames.windows(2).all(|pair| pair[0].ticks < pair[1].ticks));
    }

    /// Reordering within the window loses nothing.
    #[test]
    fn order_is_restored(swaps in proptest::collection::vec((1usize..400, 1usize..12), 0..40)) {
        let packets = vp8(30);
        let mut received = packets.clone();
        for block in received[1..].chunks_mut(16) {
            for (a, b) in &swaps {
                let length = block.len();
                block.swap(a % length, (a + b) % length);
            }
        }
        let (frames, depacketizer) = assemble(Codec::Vp8, &received);
        prop_assert_eq!(depacketizer.lost(), 0);
        prop_assert_eq!(frames, assemble(Codec::Vp8, &packets).0);
    }

    #[test]
    fn arbitrary_payloads_do_not_panic(payloads in proptest::collection::vec((proptest::collection::vec(any::<u8>(), 0..40), any::<bool>()), 0..30)) {
        for codec in [Codec::Vp8, Codec::H264, Codec::Vp9, Codec::Opus] {
            let packets: Vec<Packet> = payloads.iter().enumerate().map(|(n, (payload, marker))| Packet {
                sequence: n as u64, timestamp: 7, marker: *marker, payload: payload.clone().into(),
            }).collect();
            let (frames, depacketizer) = assemble(codec, &packets);
            record(codec, frames, depacketizer.sets());
        }
        for (payload, _) in &payloads {
            sps::size(payload);
        }
    }
}
