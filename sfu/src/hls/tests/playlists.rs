//! The text of playlists, the rules of blocking reloads, and how long files are kept.

use super::*;
use crate::hls::origin::files::respond;
use crate::hls::playlist::{MultivariantPlaylist, date_time};
use crate::hls::resource::Resource;
use crate::hls::window::WINDOW_BYTES_MAX;
use crate::hls::{HlsError, HlsFile, HlsRequest};
use bytes::Bytes;

/// Two layers with a keyframe every 2 s.
fn simulcast_until(end_ms: u64) -> Simulation {
    let mut simulation = Simulation::new(&[SMALL, LARGE]);
    simulation.gop_ms = Some(2_000);
    simulation.run_to(end_ms);
    simulation
}

fn get(window: &Window, name: &str, msn: Option<u64>, part: Option<u32>) -> Result<Option<HlsFile>, HlsError> {
    let request = HlsRequest {
        msn,
        part,
        ..HlsRequest::default()
    };
    respond(window, Resource::parse(name).unwrap(), &request)
}

#[test]
fn first_playlists() {
    let simulation = simulcast_until(3_060);
    let index = MultivariantPlaylist {
        window: &simulation.window,
    };
    let expected = r#"#EXTM3U
#EXT-X-VERSION:9
#EXT-X-STREAM-INF:BANDWIDTH=548800,AVERAGE-BANDWIDTH=471040,CODECS="avc1.42c01e,opus",RESOLUTION=640x360,FRAME-RATE=30.000
live/r0.m3u8
#EXT-X-STREAM-INF:BANDWIDTH=257200,AVERAGE-BANDWIDTH=237760,CODECS="avc1.42c00d,opus",RESOLUTION=320x180,FRAME-RATE=30.000
live/r1.m3u8
"#;
    assert_eq!(index.to_string(), expected);
    let expected = r#"#EXTM3U
#EXT-X-VERSION:9
#EXT-X-TARGETDURATION:2
#EXT-X-SERVER-CONTROL:CAN-BLOCK-RELOAD=YES,PART-HOLD-BACK=3.00000
#EXT-X-PART-INF:PART-TARGET=1.00000
#EXT-X-MEDIA-SEQUENCE:0
#EXT-X-DISCONTINUITY-SEQUENCE:0
#EXT-X-MAP:URI="init0.mp4"
#EXT-X-PROGRAM-DATE-TIME:2027-01-15T08:01:00.000Z
#EXT-X-PART:DURATION=1.00000,URI="r0-p0.m4s",INDEPENDENT=YES
#EXT-X-PART:DURATION=1.00000,URI="r0-p1.m4s"
#EXTINF:2.00000,
r0-s0.m4s
#EXT-X-PROGRAM-DATE-TIME:2027-01-15T08:01:02.000Z
#EXT-X-PART:DURATION=1.00000,URI="r0-p2.m4s",INDEPENDENT=YES
#EXT-X-PRELOAD-HINT:TYPE=PART,URI="r0-p3.m4s"
#EXT-X-RENDITION-REPORT:URI="r1.m3u8",LAST-MSN=1,LAST-PART=0
"#;
    assert_eq!(simulation.playlist(0), expected);
}

#[test]
fn date_is_capture_time_when_the_source_lags() {
    let mut simulation = Simulation::new(&[SMALL]);
    simulation.has_audio = false;
    simulation.encoders[0].delay_ms = 20_000;
    simulation.run_to(24_000);
    let playlist = simulation.playlist(0);
    let (_, newest) = playlist.rsplit_once("#EXT-X-PROGRAM-DATE-TIME:").unwrap();
    assert!(newest.starts_with("2027-01-15T08:01:0"), "{playlist}");
}

#[test]
fn date_is_capture_time_however_late_the_frames_arrive() {
    let mut simulation = Simulation::new(&[SMALL]);
    simulation.encoders[0].delay_ms = 700;
    simulation.run_to(4_000);
    assert!(
        simulation
            .playlist(0)
            .contains("init0.mp4\"\n#EXT-X-PROGRAM-DATE-TIME:2027-01-15T08:01:00.000Z")
    );
}

#[test]
fn new_resolution_is_announced_with_its_first_part() {
    let mut simulation = Simulation::new(&[SMALL]);
    simulation.run_to(3_000);
    (simulation.encoders[0].sps, simulation.encoders[0].keyframe_ms) = (LARGE, Some(0));
    simulation.run_to(4_060);
    let end = r#"r0-s1.m4s
#EXT-X-DISCONTINUITY
#EXT-X-MAP:URI="init1.mp4"
#EXT-X-PROGRAM-DATE-TIME:2027-01-15T08:01:03.000Z
#EXT-X-PART:DURATION=1.00000,URI="r0-p4.m4s",INDEPENDENT=YES
#EXT-X-PRELOAD-HINT:TYPE=PART,URI="r0-p5.m4s"
"#;
    assert!(simulation.playlist(0).ends_with(end), "{}", simulation.playlist(0));
    simulation.run_to(17_000);
    let playlist = simulation.playlist(0);
    assert!(
        playlist.contains("DISCONTINUITY-SEQUENCE:1\n#EXT-X-MAP:URI=\"init1.mp4\""),
        "{playlist}"
    );
    assert!(!playlist.contains("DISCONTINUITY\n"));
    let [old, new] = [0, 1].map(|number| simulation.window.init_bytes(number).unwrap());
    assert_ne!(old, new);
}

#[test]
fn blocking_reloads_wait_for_their_part() {
    let is_ready =
        |simulation: &Simulation, msn, part| get(&simulation.window, "r1.m3u8", msn, part).map(|file| file.is_some());
    let mut simulation = simulcast_until(1_500);
    assert_eq!(is_ready(&simulation, None, None), Ok(false), "no segment is complete");
    simulation.run_to(2_020);
    assert_eq!(is_ready(&simulation, Some(0), Some(2)), Ok(false));
    simulation.run_to(3_060);
    for (msn, part, expected) in [
        (0, None, true),
        (0, Some(2), true),
        (1, Some(0), true),
        (1, Some(1), false),
        (1, Some(3), false),
        (1, None, false),
        (3, Some(0), false),
    ] {
        assert_eq!(is_ready(&simulation, Some(msn), part), Ok(expected), "{msn} {part:?}");
    }
    for (msn, part) in [
        (Some(4), None),
        (Some(1), Some(4)),
        (Some(2), Some(25)),
        (Some(u64::MAX), Some(u32::MAX)),
        (None, Some(0)),
    ] {
        assert!(matches!(is_ready(&simulation, msn, part), Err(HlsError::BadRequest(_))));
    }
    let max_age = |msn| get(&simulation.window, "r0.m3u8", msn, None).unwrap().unwrap().max_age;
    assert_eq!(
        (max_age(None), max_age(Some(0))),
        (Duration::ZERO, Duration::from_secs(12))
    );
}

#[test]
fn segment_is_its_parts_and_only_the_hinted_part_is_held() {
    let simulation = simulcast_until(3_060);
    let file = |name: &str| get(&simulation.window, name, None, None);
    let body = |name: &str| file(name).unwrap().unwrap().body;
    assert_eq!(body("r1-s0.m4s"), [body("r1-p0.m4s"), body("r1-p1.m4s")].concat());
    assert_ne!(body("r0-p2.m4s"), body("r1-p2.m4s"));
    assert_eq!(body("r2-p2.m4s"), body("r1-p2.m4s"), "a layer that the stream has lost");
    assert_eq!(file("r0-p3.m4s"), Ok(None));
    for name in ["r0-p4.m4s", "r0-s1.m4s", "r8.m3u8", "r8-p0.m4s", "init2.mp4"] {
        assert_eq!(file(name), Err(HlsError::NotFound), "{name}");
    }
}

#[test]
fn every_playlist_has_six_segments_and_a_part_before_its_hint() {
    let mut simulation = Simulation::new(&[SMALL]);
    simulation.window = simulation.window.for_players(0);
    simulation.frame_ms = 20;
    for end_ms in (4_000..16_000).step_by(500) {
        simulation.run_to(end_ms);
        let playlist = simulation.playlist(0);
        assert!(
            simulation.window.is_playable() && playlist.matches("#EXTINF").count() >= 6,
            "{playlist}"
        );
        assert!(
            playlist.lines().nth_back(1).unwrap().starts_with("#EXT-X-PART:"),
            "{playlist}"
        );
    }
    let index = MultivariantPlaylist {
        window: &simulation.window,
    };
    assert!(index.to_string().contains("FRAME-RATE=50.000\n"), "{index}");
}

#[test]
fn files_outlive_their_listing_and_then_expire() {
    let simulation = simulcast_until(40_020);
    let playlist = simulation.playlist(0);
    assert!(playlist.contains("MEDIA-SEQUENCE:13\n"), "{playlist}");
    assert_eq!(playlist.matches("#EXT-X-PART:").count(), 6);
    for (name, is_kept) in [
        ("r0-s3.m4s", false),
        ("r0-p7.m4s", false),
        ("r0-s4.m4s", true),
        ("r0-p8.m4s", true),
    ] {
        assert_eq!(get(&simulation.window, name, None, None).is_ok(), is_kept, "{name}");
    }
}

#[test]
fn window_is_bounded_in_bytes() {
    let mut window = Window::new(Duration::from_secs(1), AudioCodec::Opus, 0);
    let fragment = Fragment {
        bytes: Bytes::from(vec![0; SEGMENT_BYTES_MAX]),
        is_independent: true,
        frames: 1,
    };
    for second in 0..20 {
        window.open_segment(second * 1_000 * MS, Vec::new());
        assert!(window.size() <= WINDOW_BYTES_MAX);
        window.push_part((second + 1) * 1_000 * MS, vec![fragment.clone(); 2], &[]);
    }
    assert_eq!(window.segments.len(), 5);
}

#[test]
fn only_canonical_names_are_parsed() {
    for resource in [
        Resource::Playlist(2),
        Resource::Init(7),
        Resource::Segment(1, 30),
        Resource::Part(0, u64::MAX),
    ] {
        assert_eq!(Resource::parse(&resource.to_string()), Some(resource));
    }
    for name in [
        "",
        "r.m3u8",
        "r00.m3u8",
        "r0-p01.m4s",
        "r0-p1.mp4",
        "r0-p99999999999999999999.m4s",
        "../r0.m3u8",
    ] {
        assert_eq!(Resource::parse(name), None, "{name}");
    }
}

#[test]
fn dates_follow_the_calendar() {
    assert_eq!(date_time(0), "1970-01-01T00:00:00.000Z");
    assert_eq!(date_time(1_709_251_199_999), "2024-02-29T23:59:59.999Z");
    assert_eq!(date_time(1_735_689_599_001), "2024-12-31T23:59:59.001Z");
    assert_eq!(date_time(4_107_542_400_000), "2100-03-01T00:00:00.000Z");
    assert_eq!(date_time(u64::MAX), "9999-12-31T23:59:59.999Z");
}
