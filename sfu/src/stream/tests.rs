//! Tests of `StreamHub` without sockets. They count keyframe requests and the copies sent to child relays.

#![allow(clippy::unwrap_used)]
use super::*;
use crate::Options;
use crate::testing::fixtures::{CountedSource, Counts, packet, stage};
use std::ops::RangeInclusive;

#[test]
fn a_crowds_keyframe_asks_are_one_ask() {
    let (stage, live, track, counts) = stage();
    for _ in 0..1_000 {
        stage.ask_keyframe(&live, &track);
    }
    assert_eq!(counts.asks.load(Ordering::Relaxed), 1);
    stage.push(&live, &track, 1, packet(1, true));
    stage.push(&live, &track, 2, packet(2, false));
    assert_eq!(counts.asks.load(Ordering::Relaxed), 1, "within the gap, and served");
}

/// A hub whose clock reads `now` milliseconds.
fn stage_at(now: u64, counts: &Arc<Counts>, replay_age: Duration) -> Arc<Stage> {
    let clock = Clock(Instant::now() - Duration::from_millis(now));
    Stage::new("lamp", Arc::default(), counts.clone(), clock, replay_age)
}

/// Simulates a minute in which a viewer joins every 6 ms (10,000 in all) and a frame arrives every 30 ms. A viewer that
/// finds no keyframe younger than `replay_age` requests one, and the publisher delivers it `late` ms later. `expect` is
/// the number of requests that reach the publisher.
#[track_caller]
fn check_joins(name: &str, replay_age: u64, late: u64, expect: RangeInclusive<u64>) {
    let (_, live, _, counts) = stage();
    let options = Options::default();
    let gap = options.keyframe_gap.as_millis() as u64;
    let track = Track::new(0, Codec::Vp8, String::new(), options.ring_packets, gap);
    let (mut due, mut asked, mut sequence) = (Vec::new(), 0, 0);
    for now in (0..60_000).step_by(6) {
        let stage = stage_at(now, &counts, Duration::from_millis(replay_age));
        if now % 30 == 0 {
            let is_keyframe = due.iter().any(|due| *due <= now);
            due.retain(|due| *due > now);
            sequence += 1;
            let mut raw = packet(sequence as u16, is_keyframe).to_vec();
            // Frames are distinguished by their timestamps.
            raw[4..8].copy_from_slice(&(now as u32 * 90).to_be_bytes());
            stage.push(&live, &track, sequence, raw.into());
        }
        let start = track.read(|state| state.group.replay_from(now, stage.replay_age_ms, state.ring.oldest()));
        if start.is_none() {
            stage.ask_keyframe(&live, &track);
        }
        let asks = counts.asks.load(Ordering::Relaxed);
        due.extend((asked..asks).map(|_| now + late));
        asked = asks;
    }
    assert!(expect.contains(&asked), "{name}: {asked} asks");
}

#[test]
fn ten_thousand_joins_in_a_minute_are_at_most_one_ask_a_second() {
    // A minute holds 60 intervals, so at most 61 requests.
    check_joins("each keyframe serves for two seconds", 2_000, 300, 20..=30);
    check_joins("none serves who comes later", 0, 300, 55..=61);
    check_joins("the next ask is due before the keyframe comes", 0, 1_500, 55..=61);
    check_joins("none ever comes", 2_000, 100_000, 55..=61);
}

#[test]
fn a_group_that_is_on_its_way_serves_who_asks_for_a_keyframe() {
    let (stage, live, track, counts) = stage();
    track.ask_group();
    stage.ask_keyframe(&live, &track);
    assert_eq!(counts.asks.load(Ordering::Relaxed), 0);
    assert_eq!(track.beginning(0, 2_000), None, "nor can a node below begin");
    track.group_comes(Some((2, 0)));
    stage.push(&live, &track, 1, packet(1, true));
    stage.push(&live, &track, 2, packet(2, false));
    let beginning = track.beginning(100, 2_000);
    assert_eq!(
        beginning,
        Some(Beginning {
            first: 1,
            newest: 2,
            age: 100
        })
    );
    assert_eq!(counts.asks.load(Ordering::Relaxed), 0);
}

#[test]
fn one_copy_per_node_below_and_none_of_what_came_twice() {
    let (stage, live, track, counts) = stage();
    stage.push(&live, &track, 1, packet(1, true));
    for node in [7, 8] {
        stage.demand(|demand| demand.lease(node, 1_000, 1));
    }
    stage.push(&live, &track, 2, packet(2, false));
    assert_eq!(counts.copies.load(Ordering::Relaxed), 0, "a lease alone brings nothing");
    for node in [7, 8] {
        stage.demand(|demand| demand.feed(node));
    }
    for sequence in [3, 4, 4, 3] {
        stage.push(&live, &track, sequence, packet(sequence as u16, false));
    }
    stage.push(&live, &track, 5, Bytes::from_static(b"no RTP"));
    assert_eq!(counts.copies.load(Ordering::Relaxed), 4);
    assert_eq!(track.packets.load(Ordering::Relaxed), 4);
    // One child unsubscribes from this track.
    stage.want(7, Tracks::asked(0b10));
    stage.push(&live, &track, 5, packet(5, false));
    assert_eq!(counts.copies.load(Ordering::Relaxed), 5);
    stage.set_live(None);
    stage.set_live(Some(live.clone()));
    stage.push(&live, &track, 6, packet(6, false));
    assert_eq!(counts.copies.load(Ordering::Relaxed), 5, "a stream is asked for anew");
}

#[test]
fn of_a_pictures_layers_the_lowest_is_needed_and_those_that_somebody_has() {
    let (stage, live, _, _) = stage();
    for (number, name, rate, rows) in [(1, "f", 1_500_000, 720), (2, "q", 150_000, 180), (3, "h", 500_000, 360)] {
        let track = Track::new(number, Codec::Vp8, String::new(), 64, 0).of_layer(name);
        track.is_told(rate, rows);
        live.add(Arc::new(track));
    }
    let needed = || stage.news.borrow().tracks.bits();
    stage.set_live(Some(live.clone()));
    assert_eq!(needed(), 0b0101, "the sound, say, and the lowest");
    let first = Followed::new(&stage, &live.track(3).unwrap());
    let second = Followed::new(&stage, &live.track(3).unwrap());
    drop(first);
    assert_eq!(needed(), 0b1101);
    drop(second);
    assert_eq!(needed(), 0b0101);
    // A child's tracks are requested on its behalf.
    stage.demand(|demand| demand.lease(7, 1_000, 1));
    stage.want(7, Tracks::asked(0b0010));
    assert_eq!(needed(), 0b0111);
}

#[test]
fn nobody_starts_with_what_a_relay_has_left_of_a_layer() {
    let (stage, origin, _, _) = stage();
    let relayed = Arc::new(Live {
        id: "relayed".into(),
        number: 2,
        epoch: 1,
        origin: false,
        tracks: ArcSwap::default(),
        source: Box::new(CountedSource(Arc::default())),
        tap: OnceLock::new(),
    });
    for live in [&origin, &relayed] {
        for (number, name, rows) in [(1, "q", 180), (2, "f", 720)] {
            let track = Track::new(number, Codec::Vp8, String::new(), 64, 0).of_layer(name);
            track.is_told(1, rows);
            live.add(Arc::new(track));
        }
        stage.set_live(Some(live.clone()));
        let track = live.track(2).unwrap();
        let first = Followed::new(&stage, &track);
        stage.push(live, &track, 7, packet(7, true));
        let second = Followed::new(&stage, &track);
        drop(first);
        assert_eq!(track.beginning(0, 2_000).map(|begins| begins.first), Some(7));
        drop(second);
        let _again = Followed::new(&stage, &track);
        let left = track.beginning(0, 2_000).map(|begins| begins.first);
        assert_eq!(left, live.origin.then_some(7), "a seller's own node has all of it");
    }
}

#[test]
fn an_older_streams_end_changes_nothing() {
    let (stage, _, _, _) = stage();
    assert!(!stage.clear_live("another"));
    assert!(stage.live.load().is_some());
    assert!(stage.clear_live("s") && stage.is_idle());
}
