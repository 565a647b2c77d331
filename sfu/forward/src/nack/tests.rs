//! The NACK schedule, and a simulation of a distant seller on a lossy link.

use super::*;
use alloc::vec;

/// A tracker that has missed `count` packets, starting with number 65,535.
fn with_gap(count: u16, now: u64) -> LossTracker {
    let mut tracker = LossTracker::default();
    assert!(tracker.on_rtp_packet(65_534, 0));
    assert!(tracker.on_rtp_packet(u16::MAX.wrapping_add(count), now));
    tracker
}

/// The times of all NACKs if none is answered.
fn schedule(tracker: &mut LossTracker, rtt_ms: u64) -> Vec<u64> {
    let mut times = Vec::new();
    while let Some(now) = tracker.deadline() {
        let mut due = Vec::new();
        tracker.due(now, rtt_ms, &mut due);
        if !due.is_empty() {
            times.push(now);
        }
    }
    times
}

#[test]
fn attempts_are_a_round_trip_apart_and_copied_on_a_long_path() {
    assert_eq!(schedule(&mut with_gap(1, 0), 48)[..3], [5, 76, 147]);
    assert_eq!(schedule(&mut with_gap(1, 0), 250)[..5], [5, 25, 290, 310, 575]);
    assert_eq!(
        schedule(&mut with_gap(33, 0), 250)[..3],
        [5, 290, 575],
        "no copies in heavy loss"
    );
    assert_eq!(schedule(&mut with_gap(1, 0), 0).len(), 12);
}

#[test]
fn a_repair_counts_once_and_ends_the_requests() {
    let mut tracker = with_gap(1, 0);
    let is_new = [65_535, 65_535, 0, 65_000].map(|sequence| tracker.on_rtp_packet(sequence, 1));
    assert_eq!(is_new, [true, false, false, false]);
    assert_eq!(tracker.deadline(), None);
    assert!(!tracker.take_keyframe_need());
}

#[test]
fn loss_that_cannot_be_repaired_needs_a_keyframe() {
    let mut unanswered = with_gap(1, 0);
    schedule(&mut unanswered, 50);
    assert!(unanswered.take_keyframe_need());
    assert!(!unanswered.take_keyframe_need());
    assert!(
        unanswered.on_rtp_packet(65_535, 3_000),
        "a late repair is still accepted"
    );

    let mut large = with_gap(2_000, 0);
    assert!(large.take_keyframe_need());
    assert_eq!(large.deadline(), None);

    assert!(with_gap(1, 5_000).take_keyframe_need(), "an outage");
    assert!(!with_gap(0, 5_000).take_keyframe_need(), "a paused layer");
}

#[test]
fn loss_of_the_first_packets_is_detected_when_the_start_is_known() {
    let mut tracker = LossTracker::default();
    tracker.begin(10, 9_000);
    tracker.on_packet(12, 9_000);
    tracker.begin(5, 9_000);
    let mut due = Vec::new();
    tracker.due(9_005, 20, &mut due);
    assert_eq!(due, [10, 11]);
    assert!(!tracker.take_keyframe_need());
}

proptest::proptest! {
    #[test]
    fn every_packet_is_received_pending_or_counted_as_lost(
        steps in proptest::collection::vec((1u64..4_000, 0u64..200), 1..80),
    ) {
        let mut tracker = LossTracker::default();
        tracker.begin(1, 0);
        let mut now = 0;
        let mut received = 0;
        for (sequence, wait) in steps {
            now += wait;
            let is_given_up = |packet: &MissingPacket| packet.sequence == sequence && packet.attempt_at.is_none();
            let was_counted = tracker.missing.iter().any(is_given_up);
            received += u64::from(tracker.on_packet(sequence, now) && !was_counted);
            tracker.due(now, 20, &mut Vec::new());
        }
        let pending = tracker.missing.iter().filter(|packet| packet.attempt_at.is_some()).count() as u64;
        proptest::prop_assert_eq!(Some(received + pending + tracker.take_lost()), tracker.newest());
    }
}

#[test]
fn memory_is_bounded() {
    let mut tracker = LossTracker::default();
    for step in 0..200_u16 {
        tracker.on_rtp_packet(step.wrapping_mul(700), 0);
        assert!(tracker.missing.len() < WINDOW_PACKETS);
    }
}

const RTT_MS: u64 = 250;
/// Eight packets a frame at 31 frames a second: about 2.4 Mbit/s.
const PACKET_MS: u64 = 4;
const FRAME_PACKETS: usize = 8;
const FRAME_MS: u64 = PACKET_MS * FRAME_PACKETS as u64;
const PACKETS: usize = 60_000;

/// One direction of a link with 5% loss.
struct Link<T> {
    random: u64,
    in_flight: VecDeque<(u64, T)>,
}

impl<T> Link<T> {
    fn new(seed: u64) -> Link<T> {
        Link {
            random: seed,
            in_flight: VecDeque::new(),
        }
    }

    fn send(&mut self, now: u64, message: T) {
        self.random = self.random.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
        if (self.random >> 33) % 100 >= 5 {
            self.in_flight.push_back((now + RTT_MS / 2, message));
        }
    }

    fn receive(&mut self, now: u64) -> Option<T> {
        self.in_flight.front().filter(|(at, _)| *at <= now)?;
        self.in_flight.pop_front().map(|(_, message)| message)
    }
}

/// Each packet's arrival time. Like libwebrtc, the sender resends a packet at most once per round trip.
fn simulate(seed: u64) -> Vec<Option<u64>> {
    let mut media = Link::<u16>::new(seed);
    let mut feedback = Link::<Vec<u16>>::new(!seed);
    let mut tracker = LossTracker::default();
    let mut resendable_at = vec![0_u64; PACKETS];
    let mut arrivals = vec![None; PACKETS];
    for now in 0..PACKETS as u64 * PACKET_MS {
        if now.is_multiple_of(PACKET_MS) {
            media.send(now, (now / PACKET_MS) as u16);
        }
        for sequence in feedback.receive(now).unwrap_or_default() {
            if now >= resendable_at[usize::from(sequence)] {
                resendable_at[usize::from(sequence)] = now + RTT_MS + 5;
                media.send(now, sequence);
            }
        }
        while let Some(sequence) = media.receive(now) {
            if tracker.on_rtp_packet(sequence, now) {
                arrivals[usize::from(sequence)] = Some(now);
            }
        }
        let mut due = Vec::new();
        tracker.due(now, RTT_MS, &mut due);
        if !due.is_empty() {
            feedback.send(now, due.into_iter().map(|sequence| sequence as u16).collect());
        }
    }
    arrivals
}

#[test]
fn a_seller_at_250_ms_and_5_percent_loss_freezes_under_5_percent_of_the_time() {
    const PLAYOUT_DELAY_MS: u64 = 600;
    for seed in 1..=3 {
        let arrivals = simulate(seed);
        let mut shown_at = 0;
        let mut frozen_ms = 0;
        // Loss before the first arrival is undetectable, and the last repairs are still in flight.
        for (frame, index) in arrivals[..PACKETS - 1_000].chunks(FRAME_PACKETS).zip(0_u64..).skip(1) {
            let complete_at = frame
                .iter()
                .map(|at| at.expect("every packet is repaired"))
                .max()
                .unwrap();
            let due_at = (index * FRAME_MS + RTT_MS / 2 + PLAYOUT_DELAY_MS).max(shown_at);
            shown_at = due_at.max(complete_at);
            frozen_ms += shown_at - due_at;
        }
        assert!(
            frozen_ms * 20 < shown_at,
            "seed {seed}: frozen for {frozen_ms} of {shown_at} ms"
        );
    }
}
