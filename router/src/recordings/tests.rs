//! Tests with recordings of four-second segments and short event histories.
#![allow(clippy::unwrap_used)]

use super::*;
use auction::Id;

const S: u64 = 1_000_000;

/// Four-second segments from wall second 100, each with a mark. Shard time is 0 at wall second 90.
fn recording(pieces: u64) -> Recording {
    let piece = |n: u64| Piece {
        name: format!("{:06}.m4s", n + 1),
        init: 0,
        start_us: (100 + 4 * n) * S,
        duration_us: 4 * S,
        bytes: 1_000,
        sha256: String::new(),
        lossy: false,
        missing: false,
        mark: Some(Mark {
            at_us: (103 + 4 * n) * S,
            stamp: Stamp((13 + 4 * n) * 1_000),
        }),
    };
    Recording {
        stream: "s".into(),
        node: 1,
        complete: true,
        broken_off: false,
        inits: vec![Init {
            name: "init-0.mp4".into(),
            codecs: "vp09.00.40.08,opus".into(),
            bytes: 10,
            sha256: String::new(),
        }],
        pieces: (0..pieces).map(piece).collect(),
    }
}

fn event(ct_s: u64, kind: EventKind) -> Event {
    Event {
        auction: Id::parse("lamp").unwrap(),
        seq: 1,
        ct: Stamp(ct_s * 1_000),
        ends_at: Stamp(0),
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
fn show(open: Option<u64>, held: &[(u64, u64)], close: Option<u64>) -> Show {
    let outcome = Outcome::Sold;
    let held = held.iter().map(|(at, dms)| event(*at, EventKind::Held { dms: *dms }));
    let close = close.map(|at| event(at, EventKind::Close { outcome }));
    let events: Vec<Event> = held.chain(close).collect();
    Show {
        open: open.map(|at| Stamp(at * 1_000)),
        ..Show::of(&events)
    }
}

fn numbers(pieces: &[&Piece]) -> Vec<u32> {
    let number = |piece: &&Piece| piece.name[..6].parse().unwrap();
    pieces.iter().map(number).collect()
}

#[test]
fn the_public_sees_what_it_could_have_seen_live() {
    #[track_caller]
    fn check(show: Show, expect: &[u32]) {
        assert_eq!(numbers(&recording(6).public(&show)), expect, "{show:?}");
    }
    // Stamp 10 s is the recording's first second, 34 s its last.
    check(show(None, &[], None), &[]);
    check(show(Some(0), &[], None), &[1, 2, 3, 4, 5, 6]);
    check(show(Some(10), &[], None), &[1, 2, 3, 4, 5, 6]);
    check(show(Some(11), &[], None), &[2, 3, 4, 5, 6]);
    check(show(Some(11), &[], Some(20)), &[2, 3, 4]);
    check(show(Some(34), &[], Some(50)), &[]);
    // An auction that closed before this stream began.
    check(show(Some(1), &[], Some(2)), &[]);
    // Before the first mark, time is counted backwards, including stalls.
    check(show(Some(11), &[(12, 1_000)], None), &[1, 2, 3, 4, 5, 6]);
}

#[test]
fn a_clock_that_stood_before_the_opening_shows_no_rehearsal() {
    let mut recording = recording(6);
    // The shard clock was idle, so the auction opens at wall second 113.
    for (piece, ms) in recording
        .pieces
        .iter_mut()
        .zip([9_900, 9_900, 9_900, 12_000, 16_000, 20_000])
    {
        piece.mark.as_mut().unwrap().stamp = Stamp(ms);
    }
    assert_eq!(numbers(&recording.public(&show(Some(10), &[], None))), [5, 6]);
}

#[test]
fn a_clip_has_the_close_in_it_also_where_the_clock_stood() {
    #[track_caller]
    fn check(held: &[(u64, u64)], close: u64, moment_s: u64, expect: &[u32]) {
        let recording = recording(6);
        let clip = recording.clip(&show(Some(10), held, Some(close)), 0).unwrap();
        let got = (clip.moment_us, numbers(&clip.pieces), clip.whole);
        assert_eq!(got, (moment_s * S, expect.to_vec(), true), "{held:?} {close}");
    }
    check(&[], 30, 120, &[3, 4, 5, 6]);
    check(&[], 14, 104, &[1, 2]);
    // The last mark before the close is at 29 s, and a stall adds two seconds after it.
    check(&[(29, 2_000)], 30, 122, &[4, 5, 6]);
    check(&[(28, 2_000), (30, 2_000)], 30, 120, &[3, 4, 5, 6]);
}

#[test]
fn a_recording_without_that_moment_has_no_clip() {
    let all = recording(6);
    let without_marks = |mut recording: Recording| {
        recording.pieces.iter_mut().for_each(|piece| piece.mark = None);
        recording
    };
    assert_eq!(all.clip(&show(Some(10), &[], None), 0), None, "not closed");
    assert_eq!(
        all.clip(&show(Some(10), &[], Some(60)), 0),
        None,
        "the stream ended long before"
    );
    assert_eq!(all.clip(&show(Some(1), &[], Some(5)), 0), None, "it began later");
    assert_eq!(
        without_marks(all).clip(&show(Some(10), &[], Some(30)), 0),
        None,
        "no clock"
    );
}

#[test]
fn a_recording_is_live_until_it_says_otherwise_or_falls_silent() {
    // complete, broken off, seconds after the last piece
    for (complete, broken_off, quiet_s, expect) in [
        (false, false, 5, Standing::Live),
        (false, false, 60, Standing::BrokenOff),
        (true, true, 5, Standing::BrokenOff),
        (true, false, 60, Standing::Whole),
    ] {
        let recording = Recording {
            complete,
            broken_off,
            ..recording(1)
        };
        assert_eq!(recording.standing((104 + quiet_s) * S), expect);
    }
}

#[test]
fn a_playlist_names_what_is_there() {
    let mut recording = recording(3);
    recording.pieces[1].missing = true;
    let all: Vec<&Piece> = recording.pieces.iter().collect();
    let head = "#EXTM3U\n#EXT-X-VERSION:7\n#EXT-X-TARGETDURATION:4\n#EXT-X-PLAYLIST-TYPE:";
    let body = "\n#EXT-X-INDEPENDENT-SEGMENTS\n#EXT-X-MAP:URI=\"init-0.mp4\"\n#EXTINF:4.000000,\n000001.m4s\n\
                #EXT-X-DISCONTINUITY\n#EXTINF:4.000000,\n000003.m4s\n";
    assert_eq!(recording.playlist(&all, false), format!("{head}EVENT{body}"));
    assert_eq!(
        recording.playlist(&all, true),
        format!("{head}VOD{body}#EXT-X-ENDLIST\n")
    );
}

#[test]
fn pieces_make_one_file_of_which_any_range_can_be_read() {
    let mut recording = recording(3);
    let all = |recording: &Recording| {
        let pieces: Vec<&Piece> = recording.pieces.iter().collect();
        recording.joined(&pieces, None)
    };
    recording.pieces[1].missing = true;
    let parts = all(&recording).unwrap();
    #[track_caller]
    fn check(parts: &[Part], range: Range<u64>, expect: &[(&str, Range<u64>)]) {
        let stored = |(name, part): &(&str, Range<u64>)| (Source::Stored(name.to_string()), part.clone());
        let expect: Vec<_> = expect.iter().map(stored).collect();
        assert_eq!(across(parts, range), expect);
    }
    let [init, first, third] = ["init-0.mp4", "000001.m4s", "000003.m4s"];
    check(&parts, 0..2_010, &[(init, 0..10), (first, 0..1_000), (third, 0..1_000)]);
    check(&parts, 9..11, &[(init, 9..10), (first, 0..1)]);
    check(&parts, 1_010..1_011, &[(third, 0..1)]);
    check(&parts, 10..10, &[]);
    recording.pieces[2].init = 1;
    assert_eq!(all(&recording), None, "other tracks");
    recording.pieces.clear();
    assert_eq!(all(&recording), None);
}

fn made(part: &Part) -> &[u8] {
    match &part.source {
        Source::Made(bytes) => bytes,
        Source::Stored(name) => panic!("{name} is stored"),
    }
}

/// The payload of the first box of this type, found by skipping from box to box as players do.
fn inside<'a>(mut boxes: &'a [u8], kind: &[u8; 4]) -> &'a [u8] {
    loop {
        let length = u32::from_be_bytes(boxes[..4].try_into().unwrap()) as usize;
        let (one, rest) = boxes.split_at(length);
        if &one[4..8] == kind {
            return &one[8..];
        }
        boxes = rest;
    }
}

#[test]
fn a_label_is_read_back_as_title_and_comment() {
    #[track_caller]
    fn check(title: &str, facts: &str) {
        let label = label(title, facts);
        let bytes = made(&label);
        assert_eq!(label.bytes, bytes.len() as u64);
        // Skip the version of `meta`, and the type and locale of each value.
        let meta = &inside(bytes, b"meta")[4..];
        assert_eq!(&inside(meta, b"hdlr")[8..12], b"mdir");
        let text = |kind| &inside(inside(inside(meta, b"ilst"), kind), b"data")[8..];
        assert_eq!(text(b"\xa9nam"), title.as_bytes());
        assert_eq!(text(b"\xa9cmt"), facts.as_bytes());
        assert_eq!(super::label(title, facts), label, "the same each time");
    }
    check("Tea", r#"{"price":1000}"#);
    check("차 한 잔", "{}");
    check("", "");
    check("long", &"x".repeat(70_000));
}

#[test]
fn a_label_stands_after_the_tracks_and_any_range_of_it_can_be_read() {
    let recording = recording(2);
    let pieces: Vec<&Piece> = recording.pieces.iter().collect();
    let label = label("Tea", "{}");
    let long = label.bytes;
    let parts = recording.joined(&pieces, Some(label.clone())).unwrap();
    let check = |range: Range<u64>, expect: &[(&str, Range<u64>)]| {
        let name = |source| match source {
            Source::Stored(name) => name,
            made => {
                assert_eq!(made, label.source);
                "label".to_owned()
            }
        };
        let got: Vec<_> = across(&parts, range.clone())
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

#[test]
fn ranges_are_read_as_players_write_them() {
    #[track_caller]
    fn check(text: &str, expect: Asked) {
        assert_eq!(asked(Some(text), 100), expect, "{text}");
    }
    check("bytes=0-", Asked::Part(0..100));
    check("bytes=10-19", Asked::Part(10..20));
    check("bytes=90-200", Asked::Part(90..100));
    check("bytes=-7", Asked::Part(93..100));
    check("bytes=-700", Asked::Part(0..100));
    check("bytes=100-", Asked::None);
    check("bytes=-0", Asked::None);
    check("bytes=5-2", Asked::Whole);
    check("bytes=0-1,5-6", Asked::Whole);
    check("bytes=+1-2", Asked::Whole);
    check("lines=0-1", Asked::Whole);
    assert_eq!(asked(None, 100), Asked::Whole);
}
