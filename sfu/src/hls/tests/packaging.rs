//! How the packager cuts a stream when encoders, layers, audio and the network misbehave.

use super::*;
use crate::hls::layers::Layers;
use crate::record::depacketizer::Frame;
use crate::record::h264::ParameterSets;
use forward::congestion::simulcast::Layer;
use proptest::prelude::*;

fn starts_every_segment_with_a_keyframe(simulation: &Simulation, rendition: usize) -> bool {
    let mut segments = simulation.complete_segments();
    segments.all(|segment| segment.parts[0].fragment(rendition).unwrap().is_independent)
}

fn has_every_frame(simulation: &Simulation, rendition: usize) -> bool {
    let frames = simulation.frames(rendition);
    !frames.is_empty() && frames.iter().map(|frame| usize::from(frame.number)).eq(0..frames.len())
}

#[test]
fn requested_keyframes_end_segments_of_two_parts() {
    let mut simulation = Simulation::new(&[SMALL]);
    simulation.run_to(1_040);
    assert_eq!(simulation.window.next_part, 0);
    simulation.run_to(1_060);
    assert_eq!(simulation.window.next_part, 1, "a part is out one frame after its end");
    simulation.run_to(6_000);
    assert_eq!(simulation.requests, [1_800, 3_640, 5_480]);
    assert_eq!(simulation.segment_durations_ms(), [1_840; 3]);
    assert_eq!(simulation.window.next_part, 6);
    assert!(starts_every_segment_with_a_keyframe(&simulation, 0) && has_every_frame(&simulation, 0));
    let speech = simulation.speech();
    assert_eq!(speech.len(), 3 * 1_840 / 20);
    assert!(speech.iter().all(|(captured_ms, at_ms)| captured_ms == at_ms));
}

#[test]
fn fixed_gops_give_segments_within_the_target_duration() {
    for (gop_ms, expected) in [
        (1_000, &[2_000; 5][..]),
        (2_000, &[2_000; 5][..]),
        (5_000, &[2_400, 2_400, 200, 2_400, 2_400, 200][..]),
    ] {
        let mut simulation = Simulation::new(&[SMALL]);
        simulation.gop_ms = Some(gop_ms);
        simulation.run_to(10_020);
        assert_eq!(simulation.segment_durations_ms(), expected, "{gop_ms}");
        assert!(has_every_frame(&simulation, 0) && simulation.gaps(0).is_empty());
    }
}

#[test]
fn any_part_target_and_frame_rate_plays_without_gaps() {
    for (part_ms, frame_ms) in [(200, 20), (500, 60), (700, 40), (1_000, 400), (2_000, 40)] {
        let mut simulation = Simulation::new(&[SMALL]);
        simulation.window = Window::new(Duration::from_millis(part_ms), AudioCodec::Opus, 0);
        simulation.frame_ms = frame_ms;
        simulation.run_to(9_000);
        assert_eq!(simulation.segment_durations_ms().len(), 4, "{part_ms}");
        assert!(has_every_frame(&simulation, 0) && simulation.gaps(0).is_empty());
    }
}

#[test]
fn layers_stay_aligned_if_one_is_slower_or_its_keyframes_are_later() {
    for (delay_ms, response_ms) in [(300, 0), (0, 60)] {
        let mut simulation = Simulation::new(&[SMALL, LARGE]);
        simulation.encoders[1].delay_ms = delay_ms;
        simulation.encoders[1].response_ms = response_ms;
        simulation.run_to(6_000);
        assert_eq!(simulation.segment_durations_ms(), [1_840; 3]);
        assert_eq!([simulation.sources(0), simulation.sources(1)], [[1], [0]]);
        for rendition in 0..2 {
            assert!(starts_every_segment_with_a_keyframe(&simulation, rendition));
            assert!(has_every_frame(&simulation, rendition));
        }
    }
}

#[test]
fn keyframe_of_one_layer_does_not_end_the_segment_early() {
    let mut simulation = Simulation::new(&[SMALL, LARGE]);
    for segment_ms in [0, 1_840, 3_680] {
        simulation.run_to(segment_ms + 1_400);
        simulation.encoders[0].keyframe_ms = Some(0);
    }
    simulation.run_to(6_000);
    assert_eq!(simulation.requests, [1_800, 3_640, 5_480]);
    assert_eq!(simulation.segment_durations_ms(), [1_840; 3]);
    for rendition in 0..2 {
        assert!(starts_every_segment_with_a_keyframe(&simulation, rendition));
        assert!(has_every_frame(&simulation, rendition));
    }
}

#[test]
fn keyframe_of_all_layers_ends_the_segment_early_even_if_one_is_slower() {
    let mut simulation = Simulation::new(&[SMALL, LARGE]);
    (simulation.gop_ms, simulation.encoders[1].delay_ms) = (Some(1_400), 300);
    simulation.run_to(5_000);
    assert_eq!(simulation.segment_durations_ms(), [1_400; 3]);
    assert!((0..2).all(|rendition| starts_every_segment_with_a_keyframe(&simulation, rendition)));
}

#[test]
fn paused_layer_is_replaced_without_a_gap_whenever_it_stops() {
    for pause_ms in (1_840..3_720).step_by(40) {
        let mut simulation = Simulation::new(&[SMALL, LARGE]);
        simulation.run_to(pause_ms);
        simulation.encoders[1].is_paused = true;
        simulation.run_to(6_000);
        simulation.encoders[1].is_paused = false;
        simulation.run_to(10_000);
        assert_eq!(simulation.sources(0), [1, 0, 1], "{pause_ms}");
        assert!(simulation.gaps(0).is_empty(), "{pause_ms}");
        assert!(has_every_frame(&simulation, 1), "{pause_ms}");
        for rendition in 0..2 {
            assert_eq!(simulation.playlist(rendition).matches("DISCONTINUITY\n").count(), 2);
        }
    }
}

#[test]
fn layer_that_is_paused_at_the_start_has_a_rendition() {
    let mut simulation = Simulation::new(&[SMALL, LARGE]);
    simulation.encoders[1].is_paused = true;
    simulation.packager.describe(Layer {
        track: 1,
        height: 360,
        ..Layer::default()
    });
    simulation.run_to(3_000);
    assert_eq!([simulation.sources(0), simulation.sources(1)], [[0], [0]]);
    simulation.encoders[1].is_paused = false;
    simulation.run_to(6_000);
    assert_eq!((simulation.sources(0), simulation.sources(1)), (vec![0, 1], vec![0]));
}

#[test]
fn new_layer_adds_a_rendition_and_upgrades_the_first() {
    let mut simulation = Simulation::new(&[SMALL]);
    simulation.run_to(3_000);
    assert_eq!(simulation.window.variants.len(), 1);
    simulation.encoders.push(Encoder::new(1, LARGE));
    simulation.run_to(6_000);
    assert_eq!(simulation.window.variants.len(), 2);
    assert_eq!(simulation.sources(0), [0, 1]);
    assert!(has_every_frame(&simulation, 1));
}

#[test]
fn stall_shows_the_slate_and_keeps_the_audio() {
    for has_audio in [false, true] {
        let mut simulation = Simulation::new(&[SMALL]);
        simulation.run_to(3_000);
        (simulation.encoders[0].is_paused, simulation.has_audio) = (true, has_audio);
        simulation.run_to(9_000);
        assert!(simulation.window.end() >= (START_MS + 7_000) * MS && !simulation.gaps(0).is_empty());
        assert_eq!(simulation.speech().contains(&(6_500, 6_500)), has_audio);
        (simulation.encoders[0].is_paused, simulation.has_audio) = (false, true);
        simulation.run_to(11_000);
        let resumed = simulation.complete_segments().last().unwrap();
        assert_eq!((resumed.start, resumed.discontinuity), ((START_MS + 9_000) * MS, 2));
        assert!(parts(&simulation.window).all(|part| !demux(part.fragment(0).unwrap()).audio.is_empty()));
    }
}

#[test]
fn audio_that_arrives_in_bursts_is_whole() {
    for burst_ms in [240, 360, 700] {
        let mut simulation = Simulation::new(&[SMALL]);
        simulation.audio_burst_ms = burst_ms;
        simulation.run_to(12_000);
        let expected: Vec<(u64, u64)> = (0..10_000).step_by(20).map(|ms| (ms, ms)).collect();
        assert!(simulation.speech().starts_with(&expected), "{burst_ms}");
    }
}

#[test]
fn stream_that_ends_before_its_audio_has_arrived_ends_with_silence() {
    let mut simulation = Simulation::new(&[SMALL]);
    simulation.audio_burst_ms = 700;
    simulation.run_to(3_400);
    simulation.packager.finish(&mut simulation.window).unwrap();
    assert_eq!(simulation.window.end(), (START_MS + 3_360) * MS);
    assert_eq!(simulation.speech().last(), Some(&(2_800, 2_800)));
    check_timing(&simulation.window, 0);
}

#[test]
fn target_duration_fits_a_long_keyframe_interval() {
    for (gop_ms, target_s) in [(2_400, 2), (3_000, 3), (8_320, 8)] {
        let mut simulation = Simulation::new(&[SMALL]);
        simulation.window = simulation.window.for_players(gop_ms);
        simulation.gop_ms = Some(gop_ms);
        simulation.run_to(3 * gop_ms + 100);
        assert!(simulation.segment_durations_ms().ends_with(&[gop_ms; 3]), "{gop_ms}");
        assert!(starts_every_segment_with_a_keyframe(&simulation, 0));
        assert!(simulation.playlist(0).contains(&format!("TARGETDURATION:{target_s}\n")));
    }
}

#[test]
fn late_packet_is_awaited_and_a_lost_one_costs_a_keyframe_but_no_gap() {
    for (delay_ms, is_lost) in [(300, false), (100_000, true)] {
        let mut simulation = Simulation::new(&[SMALL]);
        simulation.run_to(2_400);
        simulation.encoders[0].delay_ms = delay_ms;
        simulation.run_to(2_420);
        simulation.encoders[0].delay_ms = 0;
        simulation.run_to(6_000);
        assert_eq!(simulation.requests.contains(&2_860), is_lost);
        assert_eq!(has_every_frame(&simulation, 0), !is_lost);
        assert!(simulation.gaps(0).is_empty());
    }
}

#[test]
fn two_format_changes_in_consecutive_frames_get_a_segment_each() {
    let mut simulation = Simulation::new(&[SMALL]);
    for (at_ms, sps) in [(3_000, LARGE), (3_040, SMALL)] {
        simulation.run_to(at_ms);
        (simulation.encoders[0].sps, simulation.encoders[0].keyframe_ms) = (sps, Some(0));
    }
    simulation.run_to(4_000);
    assert_eq!(simulation.segment_durations_ms(), [1_840, 1_160, 40]);
    assert!(has_every_frame(&simulation, 0));
}

#[test]
fn absent_audio_is_silence_until_it_starts() {
    let mut simulation = Simulation::new(&[SMALL]);
    simulation.has_audio = false;
    simulation.run_to(1_060);
    let first = demux(simulation.window.segments[0].parts[0].fragment(0).unwrap());
    assert_eq!((first.audio[0].at, first.audio.len()), (START_MS * 48, 50));
    simulation.run_to(3_000);
    simulation.has_audio = true;
    simulation.run_to(6_000);
    assert_eq!(simulation.speech()[0], (3_000, 3_000));
    assert!(!simulation.playlist(0).contains("DISCONTINUITY\n"));
}

#[test]
fn audio_whose_timestamps_miss_a_stall_regains_lip_sync() {
    let mut simulation = Simulation::new(&[SMALL]);
    simulation.run_to(2_000);
    simulation.has_audio = false;
    simulation.run_to(3_000);
    (simulation.has_audio, simulation.audio_stall_ms) = (true, 1_000);
    simulation.run_to(6_000);
    assert_eq!(simulation.speech().last(), Some(&(5_500, 5_500)));
}

#[test]
fn playlist_advances_when_capture_time_jumps_back_and_returns() {
    for back_ms in [(7_000, 0), (0, 7_000)] {
        let mut simulation = Simulation::new(&[SMALL]);
        simulation.run_to(8_000);
        (simulation.rtp_back_ms, simulation.mapping_back_ms) = back_ms;
        simulation.run_to(12_000);
        assert_eq!(simulation.segment_durations_ms(), [1_840; 6], "{back_ms:?}");
        (simulation.rtp_back_ms, simulation.mapping_back_ms) = (0, 0);
        simulation.run_to(15_000);
        assert_eq!(simulation.segment_durations_ms(), [1_840; 8], "{back_ms:?}");
        assert!(has_every_frame(&simulation, 0) && simulation.gaps(0).is_empty());
        let speech = simulation.speech();
        assert_eq!(speech.len(), 8 * 1_840 / 20);
        assert!(speech.iter().all(|(captured_ms, at_ms)| captured_ms == at_ms));
    }
}

#[test]
fn oversized_part_becomes_the_slate() {
    let mut simulation = Simulation::new(&[SMALL]);
    simulation.run_to(2_000);
    simulation.encoders[0].padding = SEGMENT_BYTES_MAX / 2;
    simulation.run_to(2_080);
    simulation.encoders[0].padding = 0;
    simulation.run_to(5_000);
    assert_eq!(simulation.gaps(0), [2, 3]);
    assert_eq!(simulation.window.next_part, 6);
}

/// Queues frames of one layer, given their positions in decode order. The first is a keyframe.
fn queue(positions: impl Iterator<Item = u64>) -> Layers {
    let sets = ParameterSets {
        sps: SMALL.to_vec(),
        pps: PPS.to_vec(),
    };
    let mut layers = Layers::default();
    for (index, at) in positions.enumerate() {
        let frame = Frame {
            ticks: at,
            key: index == 0,
            after_loss: false,
            data: vec![0],
        };
        layers.push(0, frame, at, &sets, 0);
    }
    layers
}

#[test]
fn b_frames_keep_their_presentation_times() {
    let mut layers = queue([1, 4, 2, 3].into_iter().map(|frame| frame * 3_000));
    let video = layers.queues.get_mut(&0).unwrap().take(4, 3_000, 15_000);
    let fragment = Fragment {
        bytes: crate::record::mp4::fragment(1, &video, &[]).unwrap().into(),
        is_independent: true,
        frames: 4,
    };
    let in_frames = |sample: &Demuxed| (sample.at / 3_000, sample.presented_at / 3_000);
    let times: Vec<(u64, u64)> = demux(&fragment).video.iter().map(in_frames).collect();
    assert_eq!(times, [(1, 1), (2, 4), (3, 2), (4, 3)]);
}

#[test]
fn flood_of_frames_is_bounded_and_fits_the_shortest_part() {
    let mut layers = queue(1..10_000);
    let layer = layers.queues.get_mut(&0).unwrap();
    assert_eq!(layer.samples().len(), 900);
    let video = layer.take(900, 50_000, 50_000 + 10 * MS);
    assert!(video.iter().all(|sample| sample.duration == 1));
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(32))]

    /// `run_to` checks the invariants. Afterwards, both renditions must return to their own layers.
    #[test]
    fn renditions_recover_from_any_faults(faults in proptest::collection::vec((0usize..2, 0u8..5, 1u64..50), 0..12)) {
        let mut simulation = Simulation::new(&[SMALL, LARGE]);
        simulation.run_to(600);
        for (layer, fault, steps) in faults {
            let encoder = &mut simulation.encoders[layer];
            match fault {
                0 => encoder.is_paused = !encoder.is_paused,
                1 => encoder.delay_ms = 700 - encoder.delay_ms,
                2 => encoder.keyframe_ms = Some(0),
                3 => encoder.response_ms = steps * 10,
                _ => simulation.has_audio = !simulation.has_audio,
            }
            simulation.run_to(simulation.now_ms + steps * STEP_MS);
        }
        for encoder in &mut simulation.encoders {
            (encoder.is_paused, encoder.delay_ms, encoder.response_ms) = (false, 0, 0);
        }
        simulation.run_to(simulation.now_ms + 9_000);
        let last = parts(&simulation.window).last().unwrap();
        let source = |rendition: usize| Some(demux(last.fragment(rendition)?).video[0].frame_id().track);
        prop_assert_eq!([source(0), source(1)], [Some(1), Some(0)]);
    }
}
