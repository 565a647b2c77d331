//! One damaged tag, timestamp or packet costs a stream at most two seconds.

use super::{SMALL_SPS, TestGateway, config, delta, hex, idr};
use crate::{
    flv::{Tag, TagRole, TrackKind},
    relay::{stray_tags::StrayFilter, timeline::Timeline},
    tracks::ffmpeg::Target,
};
use proptest::prelude::*;
use std::time::Duration;

const FIRST_DTS_MS: i64 = 50_000;
const DURATION_MS: i64 = 14_000;
const RECOVERY_MS: i64 = 2_000;
const SYNC_MS: u64 = 100;

#[derive(Clone, Debug)]
enum Damage {
    /// Moves the timestamp, which in MPEG-TS a whole burst of audio shares.
    Timestamp {
        error_ms: i64,
    },
    CompositionOffset {
        offset_ms: i64,
    },
    /// Replaces the codec and frame type, or the packet type.
    HeaderByte {
        index: usize,
        value: u8,
    },
    Stray {
        body: Vec<u8>,
    },
    Lost,
}

fn damage() -> impl Strategy<Value = Damage> {
    let error_ms = prop_oneof![-1_500..1_500_i64, -12_000..12_000_i64, -50_000..1_i64 << 32];
    let offset_ms = prop_oneof![-1_500..1_500_i64, -(1_i64 << 23)..1 << 23];
    prop_oneof![
        3 => error_ms.prop_map(|error_ms| Damage::Timestamp { error_ms }),
        1 => offset_ms.prop_map(|offset_ms| Damage::CompositionOffset { offset_ms }),
        1 => (0..2_usize, prop_oneof![0..3_u8, any::<u8>()]).prop_map(|(index, value)| Damage::HeaderByte { index, value }),
        1 => prop::collection::vec(any::<u8>(), 0..8).prop_map(|body| Damage::Stray { body }),
        1 => Just(Damage::Stray { body: hex("170000000001020304").to_vec() }),
        1 => Just(Damage::Lost),
    ]
}

/// Tags that share a timestamp on the wire, and arrive together.
struct Delivery {
    arrived_ms: i64,
    /// Each with the time at which it was captured.
    tags: Vec<(i64, Tag)>,
}

/// 25 fps with a keyframe every second, and audio frames of 20 ms that are sent `burst_ms` at a time.
fn stream(burst_ms: i64) -> Vec<Delivery> {
    let video = (0..DURATION_MS).step_by(40).map(|at_ms| {
        let frame = if at_ms % 1_000 == 0 { idr } else { delta };
        Delivery {
            arrived_ms: at_ms,
            tags: vec![(at_ms, frame(FIRST_DTS_MS + at_ms))],
        }
    });
    // A silent frame is as short as a configuration.
    let payload = |at_ms: i64| {
        if at_ms % 40 == 0 {
            "21".repeat(100)
        } else {
            "01182007".into()
        }
    };
    let audio = (0..DURATION_MS).step_by(burst_ms as usize).map(|first_ms| {
        let frame = |at_ms| (at_ms, aac(FIRST_DTS_MS + at_ms, &payload(at_ms), "01"));
        Delivery {
            arrived_ms: first_ms + burst_ms,
            tags: (first_ms..first_ms + burst_ms).step_by(20).map(frame).collect(),
        }
    });
    let mut deliveries: Vec<Delivery> = video.chain(audio).collect();
    deliveries.sort_by_key(|delivery| delivery.arrived_ms);
    deliveries
}

fn aac(dts_ms: i64, payload: &str, packet_type: &str) -> Tag {
    Tag {
        kind: TrackKind::Audio,
        dts_ms,
        body: hex(&format!("af{packet_type}{payload}")),
    }
}

fn apply(damage: Damage, tags: &mut Vec<(i64, Tag)>) {
    let (captured_ms, first) = tags[0].clone();
    match damage {
        Damage::Timestamp { error_ms } => tags.iter_mut().for_each(|(_, tag)| tag.dts_ms += error_ms),
        Damage::CompositionOffset { offset_ms } => tags[0].1 = first.with_composition_offset(offset_ms),
        Damage::HeaderByte { index, value } => {
            let mut body = first.body.to_vec();
            body[index] = value;
            tags[0].1.body = body.into();
        }
        Damage::Stray { body } => {
            let body = body.into();
            tags.insert(0, (captured_ms, Tag { body, ..first }));
        }
        Damage::Lost => tags.clear(),
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(2_000))]

    #[test]
    fn video_audio_and_their_sync_return_after_any_one_fault(
        burst_ms in prop::sample::select(vec![20_i64, 160, 360, 700]),
        kind in prop::sample::select(vec![TrackKind::Video, TrackKind::Audio]),
        from_ms in 2_000..6_000_i64,
        damage in damage(),
    ) {
        let mut deliveries = stream(burst_ms);
        let is_target = |delivery: &&mut Delivery| delivery.arrived_ms >= from_ms && delivery.tags[0].1.kind == kind;
        let damaged = deliveries.iter_mut().find(is_target).unwrap();
        let recovered_ms = damaged.arrived_ms + RECOVERY_MS;
        apply(damage, &mut damaged.tags);

        let gateway = TestGateway::new();
        // Takes the only transcoder, which would otherwise hide a fault.
        let _other = gateway.publish("bob", super::B_FRAMES_SPS);
        let mut stream = gateway.connect("ann");
        let mut strays = StrayFilter::default();
        let mut timeline = Timeline::default();
        for tag in [config(SMALL_SPS), aac(0, "1190", "00")] {
            stream.push(strays.push(tag));
        }
        let mut origin_ms = None;
        for Delivery { arrived_ms, tags } in deliveries {
            let now = gateway.start + Duration::from_millis(arrived_ms.unsigned_abs());
            for (captured_ms, sent) in tags {
                for mut tag in strays.push(sent) {
                    if tag.role() == TagRole::Frame {
                        tag = timeline.place(&tag, now);
                    }
                    let origin_ms = *origin_ms.get_or_insert(tag.dts_ms);
                    let (position_ms, is_video) = (tag.pts_ms() - origin_ms, tag.kind == TrackKind::Video);
                    // The SFU would take every later frame for late.
                    prop_assert!(position_ms <= arrived_ms + SYNC_MS as i64, "{position_ms} at {arrived_ms}");
                    stream.tracks.push(tag, now);
                    let copied = stream.copied();
                    if arrived_ms >= recovered_ms {
                        prop_assert!(position_ms.abs_diff(captured_ms) <= SYNC_MS, "{position_ms} for {captured_ms}");
                        prop_assert_eq!(copied, Vec::from_iter(is_video.then_some(origin_ms + captured_ms)));
                        let lag_ms = timeline.capture_position_ms(now) - origin_ms - arrived_ms;
                        prop_assert!(lag_ms.unsigned_abs() <= SYNC_MS, "a lag of {lag_ms}");
                    }
                }
            }
        }
        let launched = gateway.ffmpeg.launched.lock();
        let mut decoders = launched.iter().filter(|(job, _)| job.target == Target::Audio);
        prop_assert!(decoders.all(|(job, _)| job.config == Some(aac(0, "1190", "00"))));
    }
}

#[test]
fn a_wrong_first_timestamp_leaves_the_tracks_in_sync() {
    for kind in [TrackKind::Video, TrackKind::Audio] {
        for error_ms in [-40_000, -3_000, -500, 150, 500, 3_000, 1 << 31] {
            let mut deliveries = stream(20);
            let first = deliveries.iter_mut().find(|delivery| delivery.tags[0].1.kind == kind);
            apply(Damage::Timestamp { error_ms }, &mut first.unwrap().tags);
            let start = std::time::Instant::now();
            let mut strays = StrayFilter::default();
            let mut timeline = Timeline::default();
            let mut offsets_ms = [0; 2];
            for Delivery { arrived_ms, mut tags } in deliveries {
                let now = start + Duration::from_millis(arrived_ms.unsigned_abs());
                for tag in strays.push(tags.remove(0).1) {
                    offsets_ms[usize::from(tag.kind == kind)] = timeline.place(&tag, now).dts_ms - tag.dts_ms;
                }
            }
            assert_eq!(offsets_ms[0], offsets_ms[1], "{kind:?} by {error_ms}");
        }
    }
}
