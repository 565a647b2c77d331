//! The choice between copying and transcoding, the low layer, and what the seller is told.

use super::{B_FRAMES_SPS, LARGE_SPS, SMALL_SPS, TEN_BIT_SPS, TestGateway, config, delta, frame_of, hex, idr};
use crate::{
    diagnosis::{Problem, Warning},
    flv::{Tag, TrackKind},
    tracks::{
        ffmpeg::{Exit, Target},
        h264::frame_tag,
    },
};
use std::{sync::atomic::Ordering, time::Duration};

fn idr_of(bytes: usize) -> Tag {
    let mut frame = frame_of(0, true, &[]);
    frame.nal_units.push(vec![0x65_u8; bytes].into());
    frame_tag(&frame)
}

#[test]
fn a_small_picture_gets_a_low_layer_by_its_bitrate() {
    for (kbps, running) in [(900, &[][..]), (2_500, &[Target::LowLayer])] {
        let gateway = TestGateway::new();
        let mut stream = gateway.publish("ann", SMALL_SPS);
        stream.push((1_000..=7_000).step_by(1_000).map(|ms| idr_of(kbps * 125).at(ms)));
        assert_eq!(gateway.running(), running);
    }
}

#[test]
fn an_undeclared_b_frame_is_never_copied() {
    let gateway = TestGateway::new();
    let mut stream = gateway.publish("ann", SMALL_SPS);
    assert_eq!(gateway.launch_count(), 0);
    let shown_80_ms_later = Tag {
        body: hex("270100005000000002419a"),
        ..delta(40)
    };
    stream.push([shown_80_ms_later, delta(80)]);
    assert_eq!(stream.copied(), [0, 120]);
    assert_eq!(gateway.running(), [Target::MainLayer { start_ms: 121 }]);
}

#[test]
fn rare_keyframes_give_up_the_budget_to_a_stream_without_video() {
    let gateway = TestGateway::new();
    let mut rare = gateway.publish("ann", SMALL_SPS);
    rare.push([delta(2_000), delta(3_000)]);
    let mut waiting = gateway.publish("bob", B_FRAMES_SPS);
    assert_eq!(waiting.problem(), Some(Problem::BFrames));
    assert_eq!(gateway.running(), [Target::MainLayer { start_ms: 3_000 }]);
    rare.push([idr(8_000), delta(11_000)]);
    waiting.push([delta(40)]);
    assert_eq!(waiting.problem(), None);
    assert_eq!(gateway.running(), [Target::MainLayer { start_ms: 40 }]);
    assert_eq!(rare.copied(), [0, 2_000, 8_000, 11_000]);
}

#[test]
fn a_slow_transcoder_is_reported_and_restarts_at_a_keyframe() {
    let gateway = TestGateway::new();
    let mut stream = gateway.publish("ann", B_FRAMES_SPS);
    stream.push((40..6_000).step_by(40).map(delta));
    assert_eq!(stream.problem(), Some(Problem::Overloaded));
    assert!(gateway.running().is_empty());
    stream.push([idr(6_000)]);
    assert_eq!(gateway.running(), [Target::MainLayer { start_ms: 6_000 }]);
}

#[test]
fn the_video_codec_is_blamed_only_if_the_decoder_rejects_it() {
    for (exit, errors, expected) in [
        (Exit::NotStarted, 0, Problem::ServerUnavailable),
        (Exit::QueueFull, 1, Problem::Overloaded),
        (Exit::Ended, 0, Problem::Other),
        (Exit::Ended, 1, Problem::UnsupportedCodec),
    ] {
        let gateway = TestGateway::new();
        let mut stream = gateway.publish("ann", TEN_BIT_SPS);
        assert_eq!(gateway.publish("bob", TEN_BIT_SPS).problem(), Some(Problem::Overloaded));
        gateway.newest_link().decoding_errors.store(errors, Ordering::Relaxed);
        gateway.newest_link().exit.set(exit).unwrap();
        stream.push([delta(40)]);
        assert_eq!(stream.problem(), Some(expected));
    }
}

#[test]
fn missing_video_missing_keyframes_and_unknown_codecs_are_reported() {
    let gateway = TestGateway::new();
    let mut stream = gateway.connect("ann");
    assert_eq!(stream.problem(), None);
    let later = gateway.start + Duration::from_secs(3);
    assert_eq!(stream.tracks.problem(later), Some(Problem::NoVideo));
    stream.push([delta(3_000)]);
    assert_eq!(stream.problem(), Some(Problem::NoKeyframe));
    stream.push([Tag {
        body: b"\x91none-data".as_slice().into(),
        ..idr(3_040)
    }]);
    assert_eq!(stream.problem(), Some(Problem::UnsupportedCodec));
    assert_eq!(gateway.launch_count(), 0);
}

#[test]
fn a_stream_without_video_frees_its_slot() {
    let gateway = TestGateway::new();
    let mut idle = gateway.publish("ann", B_FRAMES_SPS);
    idle.push([config(B_FRAMES_SPS).at(11_000)]);
    assert!(gateway.running().is_empty());
    assert_eq!(gateway.publish("bob", B_FRAMES_SPS).problem(), None);
}

#[test]
fn a_stream_without_any_media_frees_its_slot() {
    for sps in [B_FRAMES_SPS, LARGE_SPS] {
        let gateway = TestGateway::new();
        let mut idle = gateway.publish("ann", sps);
        assert_eq!(gateway.running().len(), 1);
        idle.tracks.handle_timeouts(gateway.start + Duration::from_secs(11));
        assert!(gateway.running().is_empty());
    }
}

#[test]
fn reconnecting_does_not_reset_the_limit_on_new_processes() {
    let gateway = TestGateway::new();
    for _ in 0..100 {
        gateway.publish("ann", B_FRAMES_SPS);
    }
    assert_eq!(gateway.launch_count(), 20);
    assert_eq!(gateway.publish("bob", B_FRAMES_SPS).problem(), None);
    gateway.publish("ann", B_FRAMES_SPS).push([delta(2_000)]);
    assert_eq!(gateway.launch_count(), 22);
}

#[test]
fn a_low_layer_yields_at_once_and_returns_when_the_slot_is_free() {
    let gateway = TestGateway::new();
    let mut large = gateway.publish("ann", LARGE_SPS);
    assert_eq!(gateway.running(), [Target::LowLayer]);
    assert!(gateway.publish("cat", SMALL_SPS).warnings().is_empty());
    let required = gateway.publish("bob", B_FRAMES_SPS);
    assert_eq!(gateway.running(), [Target::MainLayer { start_ms: 0 }]);
    large.push([idr(1_000), idr(20_000)]);
    assert_eq!(large.warnings(), [Warning::NoLowLayer]);
    drop(required);
    large.push([idr(21_000)]);
    assert_eq!(gateway.running(), [Target::LowLayer]);
    assert!(large.warnings().is_empty());
    assert_eq!(large.copied(), [0, 1_000, 20_000, 21_000]);
}

#[test]
fn a_slow_low_layer_is_shed_without_harm_to_the_main_layer() {
    let gateway = TestGateway::new();
    let mut stream = gateway.publish("ann", LARGE_SPS);
    stream.push((40..8_000).step_by(40).map(|ms| idr_of(12_500).at(ms)));
    assert!(gateway.running().is_empty());
    assert_eq!(gateway.launch_count(), 1);
    assert_eq!(stream.warnings(), [Warning::NoLowLayer]);
    assert_eq!(stream.problem(), None);
    assert_eq!(stream.copied().len(), 200);
}

#[test]
fn after_a_loss_the_video_freezes_only_until_a_keyframe_is_due() {
    let gateway = TestGateway::new();
    let mut stream = gateway.publish("ann", SMALL_SPS);
    for (tags, expected) in [
        // The keyframe interval is still unknown.
        (vec![delta(1_000), idr(2_000)], vec![0_i64, 1_000, 2_000]),
        (vec![delta(3_000), idr(4_000), delta(4_040)], vec![4_000, 4_040]),
        // The keyframe at 6 s is lost too.
        (vec![delta(5_000), delta(7_000), idr(8_000)], vec![7_000, 8_000]),
        // The next one seems to be 4 s away.
        (vec![delta(8_080)], vec![8_080]),
    ] {
        let now = stream.tracks.now;
        stream.tracks.on_damage(TrackKind::Video, now);
        stream.push(tags);
        assert_eq!(stream.copied(), expected);
        assert_eq!(stream.warnings(), [Warning::PacketLoss]);
    }
    assert_eq!(gateway.launch_count(), 0);
    stream.push([idr(30_000)]);
    assert!(stream.warnings().is_empty());
}

#[test]
fn a_high_bitrate_is_reported_while_it_lasts() {
    let mut stream = TestGateway::new().publish("ann", SMALL_SPS);
    stream.push((1_000..=6_000).step_by(1_000).map(|ms| idr_of(750_000).at(ms)));
    assert_eq!(stream.warnings(), [Warning::HighBitrate]);
    stream.push((7_000..=12_000).step_by(1_000).map(idr));
    assert!(stream.warnings().is_empty());
}

#[test]
fn frames_that_nobody_takes_are_dropped_until_a_keyframe() {
    let mut stream = TestGateway::new().publish("ann", SMALL_SPS);
    stream.push((1..3_000).map(idr));
    assert!(stream.copied().len() <= 2_048);
    stream.push([delta(3_000), idr(3_040), delta(3_080)]);
    assert_eq!(stream.copied(), [3_040, 3_080]);
}
