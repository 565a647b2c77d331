//! Recordings whose tracks change or stall: a rotated camera, late audio, and audio that falls behind.

use super::*;
use mp4_atom::Codec as SampleEntry;

const SECOND: u64 = 1_000_000;
/// Both tracks have a frame every 20 ms.
const FRAME_US: u64 = 20_000;
const AUDIO_FRAME: [u8; 4] = [0xf8, 1, 2, 3];

fn frame(ticks: u64, key: bool, data: &[u8]) -> Frame {
    Frame {
        ticks,
        key,
        after_loss: false,
        data: data.to_vec(),
    }
}

/// Records 18 s of video, and the audio frames that arrive within that time. Each function maps a frame's position
/// according to its timestamp to its arrival time.
fn record_arrivals(video: impl Fn(u64) -> u64, audio: impl Fn(u64) -> u64) -> Vec<Segment> {
    let positions = || (0..18 * SECOND).step_by(FRAME_US as usize);
    let mut arrivals: Vec<_> = positions().map(|at| (video(at), false, at)).collect();
    let end_us = video(18 * SECOND);
    arrivals.extend(
        positions()
            .map(|at| (audio(at), true, at))
            .filter(|(arrived_us, ..)| *arrived_us < end_us),
    );
    arrivals.sort_unstable();
    let (key, sets) = (clip(1).remove(0), ParameterSets::default());
    let mut segmenter = Segmenter::new(Some(Codec::Vp8), LIMITS);
    let mut segments = Vec::new();
    for (arrived_us, is_audio, at) in arrivals {
        let time = FrameTime {
            captured_us: at,
            arrived_us,
        };
        let cut = match is_audio {
            true => segmenter.audio(frame(at * 48 / 1_000, true, &AUDIO_FRAME), time),
            false => segmenter.video(frame(at * 90 / 1_000, at % SECOND == 0, &key[..16]), time, &sets),
        };
        segments.extend(cut.unwrap());
    }
    segments.extend(segmenter.finish().unwrap());
    segments
}

/// The runs of contiguous audio as (start in ms, end in ms, whether it is inserted silence).
fn audio_runs(segments: &[Segment]) -> Vec<(u64, u64, bool)> {
    let mut runs: Vec<(u64, u64, bool)> = Vec::new();
    for segment in segments {
        let Some(Any::Moof(moof)) = Any::decode_maybe(&mut &segment.bytes[..]).unwrap() else {
            panic!("a fragment starts with moof");
        };
        let Some(traf) = moof.traf.get(1) else { continue };
        let mut at = traf.tfdt.as_ref().unwrap().base_media_decode_time / 48;
        for entry in &traf.trun[0].samples {
            let is_silence = entry.size != Some(AUDIO_FRAME.len() as u32);
            match runs.last_mut() {
                Some(run) if (run.1, run.2) == (at, is_silence) => run.1 += 20,
                _ => runs.push((at, at + 20, is_silence)),
            }
            at += u64::from(entry.duration.unwrap()) / 48;
        }
    }
    runs
}

/// Frames from `from_us` on arrive `by_us` later.
fn delayed(from_us: u64, by_us: u64) -> impl Fn(u64) -> u64 + Copy {
    move |at| if at < from_us { at } else { at + by_us }
}

#[test]
fn audio_resumes_at_its_true_position_after_a_capture_stall() {
    let stall = delayed(3_500_000, 4 * SECOND);
    let expect = [(0, 3_500, false), (3_500, 7_500, true), (7_500, 18_000, false)];
    let segments = record_arrivals(|at| at, stall);
    assert_eq!(audio_runs(&segments), expect);
    assert_eq!(segments.iter().filter(|segment| segment.lossy).count(), 1);
    // With jitter, and with a first two seconds that wait for a lost packet.
    let jitter = |at: u64| at / FRAME_US % 4 * 5_000;
    assert_eq!(
        audio_runs(&record_arrivals(|at| at + jitter(at), |at| stall(at) + jitter(at))),
        expect
    );
    let burst = |at| if at < 3_500_000 { at } else { stall(at).max(9_500_000) };
    assert_eq!(audio_runs(&record_arrivals(|at| at, burst)), expect);
    // The silence is bounded.
    let long = audio_runs(&record_arrivals(|at| at, delayed(SECOND, 14 * SECOND)));
    assert_eq!(
        long,
        [(0, 1_000, false), (5_000, 15_000, true), (15_000, 18_000, false)]
    );
}

#[test]
fn network_delay_does_not_move_audio() {
    #[track_caller]
    fn check(video: impl Fn(u64) -> u64, audio: impl Fn(u64) -> u64) {
        let segments = record_arrivals(video, audio);
        assert_eq!(audio_runs(&segments), [(0, 18_000, false)]);
        assert!(segments.iter().all(|segment| !segment.lossy));
    }
    // Audio is held up for four seconds, and then arrives at once or at twice its rate.
    let held = |catch_up: fn(u64) -> u64| {
        move |at: u64| {
            at.checked_sub(3 * SECOND)
                .map_or(at, |since| at.max(7 * SECOND + catch_up(since)))
        }
    };
    check(|at| at, held(|_| 0));
    check(|at| at, held(|since| since / 2));
    // Both tracks stay delayed, or only the video does.
    let congested = delayed(3 * SECOND, 2 * SECOND);
    check(congested, congested);
    check(congested, |at| at);
}

/// The sample entries of an initialization segment.
fn sample_entries(init: &[u8]) -> Vec<String> {
    let mut rest = init;
    let moov = std::iter::from_fn(|| Any::decode_maybe(&mut rest).unwrap()).find_map(|atom| match atom {
        Any::Moov(moov) => Some(moov),
        _ => None,
    });
    let describe = |trak: &mp4_atom::Trak| match &trak.mdia.minf.stbl.stsd.codecs[0] {
        SampleEntry::Avc1(entry) => format!("avc1 {}x{}", entry.visual.width, entry.visual.height),
        SampleEntry::Avc3(entry) => format!("avc3 {}x{}", entry.visual.width, entry.visual.height),
        SampleEntry::Opus(_) => "opus".into(),
        other => panic!("{other:?}"),
    };
    moov.unwrap().trak.iter().map(describe).collect()
}

#[test]
fn a_joined_init_describes_all_earlier_segments() {
    let sets = |sps: &[u8]| ParameterSets {
        sps: sps.to_vec(),
        pps: vec![0x68, 0xce, 0x3c, 0x80],
    };
    let large = sets(&[0x67, 0x42, 0xc0, 0x1e, 0xda, 0x02, 0x80, 0xbf, 0xe5, 0x84, 0x00]);
    let small = sets(&[0x67, 0x42, 0xc0, 0x0d, 0xd9, 0x01, 0x41, 0x9f, 0x9f, 0x01, 0x10]);
    let slice = [0, 0, 0, 2, 0x65, 0x88];
    let mut segmenter = Segmenter::new(Some(Codec::H264), LIMITS);
    let mut segments = Vec::new();
    // One frame a second. Audio starts with the second, and the size changes with the third.
    let formats = [&large, &large, &small, &small];
    for (second, sets) in (0..).zip(formats) {
        let time = on_time(second * SECOND);
        segments.extend(
            segmenter
                .video(frame(second * 90_000, true, &slice), time, sets)
                .unwrap(),
        );
        if second > 0 {
            segmenter
                .audio(frame(second * 48_000, true, &AUDIO_FRAME), time)
                .unwrap();
        }
    }
    segments.extend(segmenter.finish().unwrap());
    let mut manifest = Manifest::new(1, "lamp", "s");
    let mut inits = Vec::new();
    for (segment, sets) in segments.into_iter().zip(formats) {
        let keyframe = [&[0, 0, 0, 11], &sets.sps[..], &[0, 0, 0, 4], &sets.pps, &slice].concat();
        assert!(segment.bytes.windows(keyframe.len()).any(|bytes| bytes == keyframe));
        inits.extend(
            manifest
                .add(segment)
                .into_iter()
                .filter(|(name, _)| name.starts_with("init-")),
        );
    }
    let describe = |(name, bytes): &(String, Vec<u8>)| format!("{name}: {}", sample_entries(bytes).join(", "));
    assert_eq!(
        inits.iter().map(describe).collect::<Vec<_>>(),
        [
            "init-0.mp4: avc1 640x360",
            "init-1-joined.mp4: avc1 640x360, opus",
            "init-1.mp4: avc1 640x360, opus",
            "init-2-joined.mp4: avc3 640x360, opus",
            "init-2.mp4: avc1 320x180, opus",
        ]
    );
    let listed = manifest.inits[2].joined.as_ref().unwrap();
    assert_eq!((&listed.name, &listed.sha256), (&inits[3].0, &sha256(&inits[3].1)));
}
