//! Tests with recordings of four-second segments and short event histories.

use super::*;
use crate::ports::ClockMark;
use auction::Id;

const S: u64 = 1_000_000;

/// Four-second segments from wall second 100, each with a mark. Shard time is 0 at wall second 90.
fn recording(segments: u64) -> Recording {
    let segment = |n: u64| Segment {
        name: format!("{:06}.m4s", n + 1),
        init: 0,
        start_us: (100 + 4 * n) * S,
        duration_us: 4 * S,
        bytes: 1_000,
        sha256: String::new(),
        lossy: false,
        missing: false,
        mark: Some(ClockMark {
            at_us: (103 + 4 * n) * S,
            stamp: ShardTime((13 + 4 * n) * 1_000),
        }),
    };
    Recording {
        stream: "s".into(),
        node: 1,
        complete: true,
        interrupted: false,
        inits: vec![InitSegment {
            name: "init-0.mp4".into(),
            codecs: "vp09.00.40.08,opus".into(),
            bytes: 10,
            sha256: String::new(),
            joined: None,
        }],
        segments: (0..segments).map(segment).collect(),
    }
}

fn event(ct_s: u64, kind: EventKind) -> Event {
    Event {
        auction: Id::parse("lamp").unwrap(),
        seq: 1,
        shard_time: ShardTime(ct_s * 1_000),
        ends_at: ShardTime(0),
        actor: None,
        id: None,
        price: 0,
        leader: None,
        kind,
        at_ms: None,
        hash: [0; 32],
    }
}

/// A timeline in seconds of shard time. Stalls are given as (second, duration in ms).
fn timeline(open: Option<u64>, held: &[(u64, u64)], close: Option<u64>) -> Timeline {
    let outcome = Outcome::Sold;
    let held = held
        .iter()
        .map(|(at, dms)| event(*at, EventKind::ClockStall { duration_ms: *dms }));
    let close = close.map(|at| event(at, EventKind::Close { outcome }));
    let events: Vec<Event> = held.chain(close).collect();
    Timeline {
        open: open.map(|at| ShardTime(at * 1_000)),
        ..Timeline::of(&events)
    }
}

fn numbers(segments: &[&Segment]) -> Vec<u32> {
    let number = |segment: &&Segment| segment.name[..6].parse().unwrap();
    segments.iter().map(number).collect()
}

#[test]
fn only_segments_of_the_open_auction_are_public() {
    #[track_caller]
    fn check(show: Timeline, expect: &[u32]) {
        assert_eq!(numbers(&recording(6).public(&show)), expect, "{show:?}");
    }
    // Stamp 10 s is the recording's first second, 34 s its last.
    check(timeline(None, &[], None), &[]);
    check(timeline(Some(0), &[], None), &[1, 2, 3, 4, 5, 6]);
    check(timeline(Some(10), &[], None), &[1, 2, 3, 4, 5, 6]);
    check(timeline(Some(11), &[], None), &[2, 3, 4, 5, 6]);
    check(timeline(Some(11), &[], Some(20)), &[2, 3, 4]);
    check(timeline(Some(34), &[], Some(50)), &[]);
    // An auction that closed before this stream began.
    check(timeline(Some(1), &[], Some(2)), &[]);
    // Before the first mark, time is counted backwards, including stalls.
    check(timeline(Some(11), &[(12, 1_000)], None), &[1, 2, 3, 4, 5, 6]);
}

#[test]
fn a_stall_before_the_opening_exposes_no_rehearsal() {
    let mut recording = recording(6);
    // The shard clock was idle, so the auction opens at wall second 113.
    for (segment, ms) in recording
        .segments
        .iter_mut()
        .zip([9_900, 9_900, 9_900, 12_000, 16_000, 20_000])
    {
        segment.mark.as_mut().unwrap().stamp = ShardTime(ms);
    }
    assert_eq!(numbers(&recording.public(&timeline(Some(10), &[], None))), [5, 6]);
}

#[test]
fn a_clip_contains_the_close_despite_stalls() {
    #[track_caller]
    fn check(held: &[(u64, u64)], close: u64, moment_s: u64, expect: &[u32]) {
        let recording = recording(6);
        let clip = recording.clip(&timeline(Some(10), held, Some(close)), 0).unwrap();
        let got = (clip.moment_us, numbers(&clip.segments), clip.complete);
        assert_eq!(got, (moment_s * S, expect.to_vec(), true), "{held:?} {close}");
    }
    check(&[], 30, 120, &[3, 4, 5, 6]);
    check(&[], 14, 104, &[1, 2]);
    // The last mark before the close is at 29 s, and a stall adds two seconds after it.
    check(&[(29, 2_000)], 30, 122, &[4, 5, 6]);
    check(&[(28, 2_000), (30, 2_000)], 30, 120, &[3, 4, 5, 6]);
}

/// Six segments whose tracks change with the one at index `at`.
fn with_track_change(at: usize) -> Recording {
    let mut recording = recording(6);
    recording.inits.push(InitSegment {
        name: "init-1.mp4".into(),
        ..recording.inits[0].clone()
    });
    recording.segments[at..].iter_mut().for_each(|segment| segment.init = 1);
    recording
}

#[test]
fn a_clip_spans_a_change_of_tracks() {
    // The close is in the fifth segment.
    for at in 2..6 {
        let recording = with_track_change(at);
        let clip = recording.clip(&timeline(Some(10), &[], Some(29)), 0).unwrap();
        assert_eq!(
            (numbers(&clip.segments), clip.complete),
            (vec![3, 4, 5, 6], true),
            "{at}"
        );
        let playlist = recording.playlist(&clip.segments, true);
        let change = format!(
            "#EXT-X-DISCONTINUITY\n#EXT-X-MAP:URI=\"init-1.mp4\"\n#EXTINF:4.000000,\n00000{}",
            at + 1
        );
        assert_eq!(playlist.contains(&change), at > 2, "{playlist}");
    }
}

#[test]
fn a_file_spans_a_change_of_tracks_with_the_joined_init_segment() {
    let names = |recording: &Recording, close| {
        let clip = recording.clip(&timeline(Some(10), &[], Some(close)), 0).unwrap();
        let name = |part: Part| match part.source {
            Source::Stored(name) => name.trim_start_matches('0').to_owned(),
            Source::Generated(_) => panic!("there is no metadata"),
        };
        let parts = recording.clip_file(&clip, None).unwrap();
        parts.into_iter().map(name).collect::<Vec<_>>().join(" ")
    };
    let mut recording = with_track_change(4);
    assert_eq!(names(&recording, 29), "init-1.mp4 5.m4s 6.m4s");
    assert_eq!(names(&recording, 25), "init-0.mp4 2.m4s 3.m4s 4.m4s");
    recording.inits[1].joined = Some(JoinedInit {
        name: "init-1-joined.mp4".into(),
        bytes: 10,
        sha256: String::new(),
    });
    assert_eq!(names(&recording, 29), "init-1-joined.mp4 3.m4s 4.m4s 5.m4s 6.m4s");
    assert_eq!(names(&recording, 14), "init-0.mp4 1.m4s 2.m4s");
}

#[test]
fn browsers_play_a_new_resolution_as_hls_but_not_a_new_track() {
    for (before, expect) in [("avc1.42c01f,opus", true), ("avc1.42c01e", false)] {
        let mut recording = with_track_change(4);
        recording.inits[0].codecs = before.into();
        recording.inits[1].codecs = "avc1.42c01e,opus".into();
        let all: Vec<&Segment> = recording.segments.iter().collect();
        assert_eq!(hls_plays(&recording, &all), expect, "{before}");
    }
}

#[test]
fn a_clip_is_lossy_if_footage_before_the_close_is_missing() {
    #[track_caller]
    fn check(change: impl Fn(&mut Recording), (open, close): (u64, u64), expect: (bool, bool)) {
        let mut recording = recording(6);
        change(&mut recording);
        let clip = recording.clip(&timeline(Some(open), &[], Some(close)), 0).unwrap();
        assert_eq!((clip.complete, clip.lossy), expect);
    }
    // The recording spans the stamps from 10 s to 34 s.
    check(|_| {}, (0, 30), (true, false));
    check(|_| {}, (10, 14), (true, false));
    check(|_| {}, (0, 14), (true, true));
    check(|_| {}, (0, 33), (true, false));
    check(|_| {}, (0, 36), (true, true));
    check(|recording| recording.complete = false, (0, 36), (false, false));
    check(|recording| recording.segments[1].missing = true, (0, 30), (true, false));
    check(|recording| recording.segments[2].missing = true, (0, 30), (true, true));
    check(|recording| recording.segments[3].lossy = true, (0, 30), (true, true));
}

#[test]
fn a_recording_that_misses_the_close_has_no_clip() {
    let all = recording(6);
    let without_marks = |mut recording: Recording| {
        recording.segments.iter_mut().for_each(|segment| segment.mark = None);
        recording
    };
    assert_eq!(all.clip(&timeline(Some(10), &[], None), 0), None, "not closed");
    assert_eq!(
        all.clip(&timeline(Some(10), &[], Some(60)), 0),
        None,
        "the stream ended long before"
    );
    assert_eq!(all.clip(&timeline(Some(1), &[], Some(5)), 0), None, "it began later");
    assert_eq!(
        without_marks(all).clip(&timeline(Some(10), &[], Some(30)), 0),
        None,
        "no clock"
    );
}

#[test]
fn a_recording_is_live_until_it_completes_or_times_out() {
    // complete, broken off, seconds after the last piece
    for (complete, broken_off, quiet_s, expect) in [
        (false, false, 5, RecordingStatus::Live),
        (false, false, 60, RecordingStatus::Interrupted),
        (true, true, 5, RecordingStatus::Interrupted),
        (true, false, 60, RecordingStatus::Complete),
    ] {
        let recording = Recording {
            complete,
            interrupted: broken_off,
            ..recording(1)
        };
        assert_eq!(recording.status((104 + quiet_s) * S), expect);
    }
}

#[test]
fn a_playlist_skips_missing_segments() {
    let mut recording = recording(3);
    recording.segments[1].missing = true;
    let all: Vec<&Segment> = recording.segments.iter().collect();
    let head = "#EXTM3U\n#EXT-X-VERSION:7\n#EXT-X-TARGETDURATION:10\n#EXT-X-PLAYLIST-TYPE:";
    let body = "\n#EXT-X-INDEPENDENT-SEGMENTS\n#EXT-X-MAP:URI=\"init-0.mp4\"\n#EXTINF:4.000000,\n000001.m4s\n\
                #EXT-X-DISCONTINUITY\n#EXTINF:4.000000,\n000003.m4s\n";
    assert_eq!(recording.playlist(&all, false), format!("{head}EVENT{body}"));
    assert_eq!(
        recording.playlist(&all, true),
        format!("{head}VOD{body}#EXT-X-ENDLIST\n")
    );
}

#[test]
fn the_target_duration_is_constant_while_a_playlist_grows() {
    let mut recording = recording(4);
    recording.segments[1].duration_us = 8_333_333;
    recording.segments[2].duration_us = 10_033_333;
    recording.segments[3].duration_us = 20_000_000;
    let all: Vec<&Segment> = recording.segments.iter().collect();
    for (len, target_s) in [(0, 10), (1, 10), (2, 10), (3, 10), (4, 20)] {
        let playlist = recording.playlist(&all[..len], false);
        assert!(playlist.contains(&format!("TARGETDURATION:{target_s}\n")), "{playlist}");
    }
}

#[test]
fn segments_join_into_one_file_with_range_support() {
    let mut recording = recording(3);
    let all = |recording: &Recording| {
        let segments: Vec<&Segment> = recording.segments.iter().collect();
        recording.single_file(&segments, None)
    };
    recording.segments[1].missing = true;
    let parts = all(&recording).unwrap();
    #[track_caller]
    fn check(parts: &[Part], range: Range<u64>, expect: &[(&str, Range<u64>)]) {
        let stored = |(name, part): &(&str, Range<u64>)| (Source::Stored(name.to_string()), part.clone());
        let expect: Vec<_> = expect.iter().map(stored).collect();
        assert_eq!(split_range(parts, range), expect);
    }
    let [init, first, third] = ["init-0.mp4", "000001.m4s", "000003.m4s"];
    check(&parts, 0..2_010, &[(init, 0..10), (first, 0..1_000), (third, 0..1_000)]);
    check(&parts, 9..11, &[(init, 9..10), (first, 0..1)]);
    check(&parts, 1_010..1_011, &[(third, 0..1)]);
    check(&parts, 10..10, &[]);
    recording.segments[2].init = 1;
    assert_eq!(all(&recording), None, "other tracks");
    recording.segments.clear();
    assert_eq!(all(&recording), None);
}

fn made(part: &Part) -> &[u8] {
    match &part.source {
        Source::Generated(bytes) => bytes,
        Source::Stored(name) => panic!("{name} is stored"),
    }
}

/// The payload of the first box of this type, found by skipping from box to box as players do.
fn inside<'a>(mut boxes: &'a [u8], kind: &[u8; 4]) -> &'a [u8] {
    loop {
        let length = u32::from_be_bytes(boxes[..4].try_into().unwrap()) as usize;
        let (recording, rest) = boxes.split_at(length);
        if &recording[4..8] == kind {
            return &recording[8..];
        }
        boxes = rest;
    }
}

#[test]
fn metadata_parses_as_title_and_comment() {
    #[track_caller]
    fn check(title: &str, facts: &str) {
        let label = metadata_box(title, facts);
        let bytes = made(&label);
        assert_eq!(label.bytes, bytes.len() as u64);
        // Skip the version of `meta`, and the type and locale of each value.
        let meta = &inside(bytes, b"meta")[4..];
        assert_eq!(&inside(meta, b"hdlr")[8..12], b"mdir");
        let text = |kind| &inside(inside(inside(meta, b"ilst"), kind), b"data")[8..];
        assert_eq!(text(b"\xa9nam"), title.as_bytes());
        assert_eq!(text(b"\xa9cmt"), facts.as_bytes());
        assert_eq!(super::metadata_box(title, facts), label, "the same each time");
    }
    check("Tea", r#"{"price":1000}"#);
    check("차 한 잔", "{}");
    check("", "");
    check("long", &"x".repeat(70_000));
}

#[test]
fn metadata_follows_the_init_segment_and_supports_ranges() {
    let recording = recording(2);
    let segments: Vec<&Segment> = recording.segments.iter().collect();
    let label = metadata_box("Tea", "{}");
    let long = label.bytes;
    let parts = recording.single_file(&segments, Some(label.clone())).unwrap();
    let check = |range: Range<u64>, expect: &[(&str, Range<u64>)]| {
        let name = |source| match source {
            Source::Stored(name) => name,
            made => {
                assert_eq!(made, label.source);
                "label".to_owned()
            }
        };
        let got: Vec<_> = split_range(&parts, range.clone())
            .into_iter()
            .map(|(source, part)| (name(source), part))
            .collect();
        let expect: Vec<_> = expect
            .iter()
            .map(|(name, part)| (name.to_string(), part.clone()))
            .collect();
        assert_eq!(got, expect, "{range:?}");
    };
    let [init, first, second] = ["init-0.mp4", "000001.m4s", "000002.m4s"];
    check(
        0..2_010 + long,
        &[(init, 0..10), ("label", 0..long), (first, 0..1_000), (second, 0..1_000)],
    );
    check(0..10, &[(init, 0..10)]);
    check(9..11, &[(init, 9..10), ("label", 0..1)]);
    check(12..15, &[("label", 2..5)]);
    check(9 + long..11 + long, &[("label", long - 1..long), (first, 0..1)]);
    check(10 + long..11 + long, &[(first, 0..1)]);
}
