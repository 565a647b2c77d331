//! Tests of `StreamHub` without sockets. They count keyframe requests and the copies sent to child relays.

use super::track::StartPoint;
use super::*;
use crate::Options;
use crate::testing::fixtures::{CountedSource, Counts, audio_packet, audio_track, hub, packet, packet_of};
use forward::Codec;
use std::ops::RangeInclusive;

#[test]
fn concurrent_keyframe_requests_are_coalesced() {
    let (hub, live, track, counts) = hub();
    for _ in 0..1_000 {
        hub.request_keyframe(&live, &track);
    }
    assert_eq!(counts.keyframe_requests.load(Ordering::Relaxed), 1);
    hub.push(&live, &track, 1, packet(1, true));
    hub.push(&live, &track, 2, packet(2, false));
    assert_eq!(
        counts.keyframe_requests.load(Ordering::Relaxed),
        1,
        "the keyframe satisfied the requests"
    );
}

/// A hub whose clock reads `now` milliseconds.
fn hub_at(now: u64, counts: &Arc<Counts>, replay_age: Duration) -> Arc<StreamHub> {
    let clock = MediaClock(Instant::now() - Duration::from_millis(now));
    StreamHub::new("lamp", Arc::default(), counts.clone(), clock, replay_age)
}

/// Simulates a minute in which a viewer joins every 6 ms (10,000 in all) and a frame arrives every 30 ms. A viewer that
/// finds no keyframe younger than `replay_age` requests one, and the publisher delivers it `late` ms later. `expect` is
/// the number of requests that reach the publisher.
#[track_caller]
fn check_joins(name: &str, replay_age: u64, late: u64, expect: RangeInclusive<u64>) {
    let (_, live, _, counts) = hub();
    let options = Options::default();
    let gap = options.keyframe_request_interval.as_millis() as u64;
    let track = Track::new(0, Codec::Vp8, String::new(), options.ring_packets, gap);
    let (mut due, mut requested, mut sequence) = (Vec::new(), 0, 0);
    for now in (0..60_000).step_by(6) {
        let hub = hub_at(now, &counts, Duration::from_millis(replay_age));
        if now % 30 == 0 {
            let is_keyframe = due.iter().any(|due| *due <= now);
            due.retain(|due| *due > now);
            sequence += 1;
            let mut raw = packet(sequence as u16, is_keyframe).to_vec();
            // Frames are distinguished by their timestamps.
            raw[4..8].copy_from_slice(&(now as u32 * 90).to_be_bytes());
            hub.push(&live, &track, sequence, raw.into());
        }
        let start = track.read(|state| state.gop.replay_from(now, hub.replay_age_ms, state.ring.oldest()));
        if start.is_none() {
            hub.request_keyframe(&live, &track);
        }
        let keyframe_requests = counts.keyframe_requests.load(Ordering::Relaxed);
        due.extend((requested..keyframe_requests).map(|_| now + late));
        requested = keyframe_requests;
    }
    assert!(expect.contains(&requested), "{name}: {requested} requests");
}

#[test]
fn ten_thousand_joins_cause_at_most_one_keyframe_request_a_second() {
    // A minute holds 60 intervals, so at most 61 requests.
    check_joins("each keyframe is replayed for two seconds", 2_000, 300, 20..=30);
    check_joins("keyframes are never replayed", 0, 300, 55..=61);
    check_joins("keyframes arrive after the next request is due", 0, 1_500, 55..=61);
    check_joins("no keyframe arrives", 2_000, 100_000, 55..=61);
}

#[test]
fn gop_in_flight_satisfies_keyframe_requests() {
    let (hub, live, track, counts) = hub();
    track.on_gop_requested();
    hub.request_keyframe(&live, &track);
    assert_eq!(counts.keyframe_requests.load(Ordering::Relaxed), 0);
    assert_eq!(track.start_point(0, 2_000), None, "a child relay cannot start yet");
    track.on_gop_announced(Some((2, 0)));
    hub.push(&live, &track, 1, packet(1, true));
    hub.push(&live, &track, 2, packet(2, false));
    let start_point = track.start_point(100, 2_000);
    assert_eq!(
        start_point,
        Some(StartPoint {
            first: 1,
            newest: 2,
            age: 100
        })
    );
    assert_eq!(counts.keyframe_requests.load(Ordering::Relaxed), 0);
}

#[test]
fn each_child_gets_one_copy_and_duplicates_are_dropped() {
    let (hub, live, track, counts) = hub();
    hub.push(&live, &track, 1, packet(1, true));
    for node in [7, 8] {
        hub.demand(|demand| demand.lease(node, 1_000, 1));
    }
    hub.push(&live, &track, 2, packet(2, false));
    assert_eq!(
        counts.copies.load(Ordering::Relaxed),
        0,
        "a lease alone does not start forwarding"
    );
    for node in [7, 8] {
        hub.demand(|demand| demand.start_forwarding(node));
    }
    for sequence in [3, 4, 4, 3] {
        hub.push(&live, &track, sequence, packet(sequence as u16, false));
    }
    hub.push(&live, &track, 5, Bytes::from_static(b"no RTP"));
    assert_eq!(counts.copies.load(Ordering::Relaxed), 4);
    assert_eq!(track.packets.load(Ordering::Relaxed), 4);
    // One child unsubscribes from this track.
    hub.set_child_tracks(7, TrackSet::from_request(0b10));
    hub.push(&live, &track, 5, packet(5, false));
    assert_eq!(counts.copies.load(Ordering::Relaxed), 5);
    hub.set_live(None);
    hub.set_live(Some(live.clone()));
    hub.push(&live, &track, 6, packet(6, false));
    assert_eq!(
        counts.copies.load(Ordering::Relaxed),
        5,
        "children must request a new stream again"
    );
}

#[test]
fn lowest_and_watched_layers_are_wanted() {
    let (hub, live, _, _) = hub();
    for (number, name, rate, height) in [(1, "f", 1_500_000, 720), (2, "q", 150_000, 180), (3, "h", 500_000, 360)] {
        let track = Track::new(number, Codec::Vp8, String::new(), 64, 0).with_layer(name);
        track.set_parent_stats(rate, height);
        live.add(Arc::new(track));
    }
    let needed = || hub.status.borrow().tracks.bits();
    hub.set_live(Some(live.clone()));
    assert_eq!(needed(), 0b0101, "the non-simulcast track and the lowest layer");
    let first = TrackGuard::new(&hub, &live.track(3).unwrap());
    let second = TrackGuard::new(&hub, &live.track(3).unwrap());
    drop(first);
    assert_eq!(needed(), 0b1101);
    drop(second);
    assert_eq!(needed(), 0b0101);
    // A child's tracks are requested on its behalf.
    hub.demand(|demand| demand.lease(7, 1_000, 1));
    hub.set_child_tracks(7, TrackSet::from_request(0b0010));
    assert_eq!(needed(), 0b0111);
}

#[test]
fn relay_clears_a_layers_cache_when_it_resubscribes() {
    let (hub, origin, _, _) = hub();
    let relayed = Arc::new(LiveStream {
        id: "relayed".into(),
        number: 2,
        epoch: 1,
        origin: false,
        tracks: ArcSwap::default(),
        source: Box::new(CountedSource(Arc::default())),
        tap: OnceLock::new(),
    });
    for live in [&origin, &relayed] {
        for (number, name, height) in [(1, "q", 180), (2, "f", 720)] {
            let track = Track::new(number, Codec::Vp8, String::new(), 64, 0).with_layer(name);
            track.set_parent_stats(1, height);
            live.add(Arc::new(track));
        }
        hub.set_live(Some(live.clone()));
        let track = live.track(2).unwrap();
        let first = TrackGuard::new(&hub, &track);
        hub.push(live, &track, 7, packet(7, true));
        let second = TrackGuard::new(&hub, &track);
        drop(first);
        assert_eq!(track.start_point(0, 2_000).map(|begins| begins.first), Some(7));
        drop(second);
        let _again = TrackGuard::new(&hub, &track);
        let left = track.start_point(0, 2_000).map(|begins| begins.first);
        assert_eq!(left, live.origin.then_some(7), "only the origin keeps its cache");
    }
}

#[test]
fn each_kind_of_wakeup_is_sent_once_until_the_worker_serves() {
    let (_, live, video, counts) = hub();
    let (audio, wakeups) = (audio_track(&live), Arc::new(Mutex::new(Vec::new())));
    let sink = wakeups.clone();
    let wake = Box::new(move |_: &Arc<StreamHub>, wakeup: Wakeup| {
        sink.lock().push(wakeup);
        true
    });
    let workers = Arc::new(vec![WorkerWaker { wake }]);
    let hub = StreamHub::new("lamp", workers, counts, MediaClock(Instant::now()), Duration::ZERO);
    hub.count_worker_viewer(0, true);
    for number in 0..4 {
        hub.push(&live, &video, number, packet_of(number as u16, false, number == 2, 20));
        hub.push(&live, &audio, number, audio_packet(number));
    }
    assert_eq!(
        *wakeups.lock(),
        [Wakeup::FrameStarted, Wakeup::Audio, Wakeup::Immediate]
    );
    hub.clear_wakeup(0);
    hub.push(&live, &audio, 4, audio_packet(4));
    assert_eq!(wakeups.lock()[3..], [Wakeup::Audio]);
}

#[test]
fn ending_an_older_stream_keeps_the_current_one() {
    let (hub, _, _, _) = hub();
    assert!(!hub.clear_live("another"));
    assert!(hub.live.load().is_some());
    assert!(hub.clear_live("s") && hub.is_idle());
}

#[test]
fn a_filled_hole_is_as_late_as_its_successor_implies() {
    let track = Track::new(0, Codec::Vp8, String::new(), 64, 0);
    let start = Instant::now();
    // Each packet is a frame of 40 ms.
    let arrive = |sequence: u16, lateness_ms: u64| {
        let now_ms = u64::from(sequence) * 40 + lateness_ms;
        let raw = packet(sequence, sequence == 0);
        let mut header = Header::parse(&raw).unwrap();
        header.timestamp = u32::from(sequence) * 3_600;
        let at = start + Duration::from_millis(now_ms);
        track.insert(sequence.into(), Arc::new(StoredPacket { raw, header, at }), now_ms);
        track.read(|state| state.repairs.lateness_ms(now_ms))
    };
    arrive(0, 0);
    arrive(2, 0);
    arrive(1, 290);
    assert_eq!(arrive(32, 0), 0, "one incident");
    assert_eq!(arrive(30, 330), 330);
    assert_eq!(arrive(30, 600), 330, "a duplicate fills no hole");
}

#[test]
fn retransmissions_do_not_keep_a_stopped_layer_active() {
    let (_, live, low, counts) = crate::testing::fixtures::hub_with_layer("q");
    let high = Arc::new(Track::new(1, Codec::Vp8, String::new(), 64, 0).with_layer("f"));
    live.add(high.clone());
    let push = |track: &Track, sequence: u16, now_ms: u64| {
        let hub = hub_at(now_ms, &counts, Duration::ZERO);
        hub.push(&live, track, sequence.into(), packet(sequence, false));
    };
    push(&high, 1, 0);
    push(&high, 3, 0);
    push(&low, 1, 30_000);
    push(&high, 2, 30_000);
    let is_active = || live.layers(30_000).iter().any(|layer| layer.track == high.number);
    assert!(!is_active());
    push(&high, 4, 60_000);
    assert!(is_active());
}
