//! Counts a viewer's system calls for a fixed stream in simulated time, and checks the audio that it decrypts.

use crate::net::send_batch::SendBatch;
use crate::signaling::subscriber_answer::Ssrcs;
use crate::stream::{LiveStream, MediaClock, StreamHub, Track};
use crate::subscriber::{AudioBatching, ReadCache, RtcpBuffers, Viewer};
use crate::testing::fixtures::{audio_packet, audio_track, hub, packet_of, srtp_peer, viewer};
use crate::transport::ice_lite::DtlsIdentity;
use forward::rtp::Header;
use rtc::srtp::context::Context;
use std::collections::HashMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

const WAIT_MS: u64 = 40;
/// Packet sizes of a frame from a browser, and from an encoder that fills all packets but the last.
const EVEN_FRAME: &[usize] = &[1_004, 1_004, 1_005, 1_005, 1_005, 1_005];
const UNEVEN_FRAME: &[usize] = &[1_200, 1_200, 1_200, 1_200, 700];

/// An audio packet as the viewer received it.
#[derive(Debug)]
struct Received {
    at_ms: u64,
    sequence: u16,
    /// The source sequence numbers of its frames.
    frames: Vec<u64>,
}

/// One viewer of a stream with audio every 20 ms and 30 video frames a second.
struct Simulation {
    hub: Arc<StreamHub>,
    live: Arc<LiveStream>,
    video: Arc<Track>,
    audio: Arc<Track>,
    frame: &'static [usize],
    is_batching: bool,
    viewer: Viewer,
    incoming: Context,
    outgoing: Context,
    out: SendBatch,
    now_ms: u64,
    video_packets: u64,
    /// The simulated and the real arrival time of each audio packet.
    arrivals: Vec<(u64, Instant)>,
    /// Every datagram by SSRC and sequence number.
    datagrams: HashMap<(u32, u16), Vec<u8>>,
    calls: usize,
    received: Vec<Received>,
}

impl Simulation {
    fn new(frame: &'static [usize], is_batching: bool) -> Simulation {
        let (hub, live, video, _) = hub();
        let identity = Arc::new(DtlsIdentity::generate().unwrap());
        Simulation {
            audio: audio_track(&live),
            viewer: viewer(1, &hub, &identity, ([192, 0, 2, 1], 9).into()),
            hub,
            live,
            video,
            frame,
            is_batching,
            incoming: srtp_peer(),
            outgoing: srtp_peer(),
            out: SendBatch::default(),
            now_ms: 0,
            video_packets: 0,
            arrivals: Vec::new(),
            datagrams: HashMap::new(),
            calls: 0,
            received: Vec::new(),
        }
    }

    fn push_audio(&mut self, sequence: u64) {
        self.hub.push(&self.live, &self.audio, sequence, audio_packet(sequence));
        let at = self.audio.read(|state| state.ring.get(sequence).unwrap().at);
        self.arrivals.push((self.now_ms, at));
    }

    /// Runs until `end_ms`. The audio packets in `lost` do not reach the node.
    fn run(&mut self, end_ms: u64, lost: &[u64]) {
        while self.now_ms < end_ms {
            if self.now_ms.is_multiple_of(20) && !lost.contains(&(self.now_ms / 20)) {
                self.push_audio(self.now_ms / 20);
            }
            let is_frame_due = [7, 41, 74].contains(&(self.now_ms % 100));
            for (index, size) in self.frame.iter().enumerate().filter(|_| is_frame_due) {
                let number = self.video_packets;
                let packet = packet_of(number as u16, number == 0, index + 1 == self.frame.len(), *size);
                self.hub.push(&self.live, &self.video, number, packet);
                self.video_packets += 1;
            }
            // A packet is due if it arrived no later than the last one that has waited `WAIT_MS` in simulated time.
            let overdue = self.arrivals.iter().rfind(|(at_ms, _)| at_ms + WAIT_MS <= self.now_ms);
            let batching = self.is_batching.then(|| AudioBatching {
                wait: Duration::ZERO,
                now: overdue.map_or(self.viewer.created_at, |(_, at)| *at),
            });
            let clock = MediaClock(self.viewer.created_at);
            self.viewer
                .send_pending(clock, batching, &mut ReadCache::default(), &mut self.out);
            self.deliver();
            self.now_ms += 1;
        }
    }

    fn deliver(&mut self) {
        for batch in self.out.gso_batches(64) {
            self.calls += 1;
            for datagram in batch.bytes.chunks(batch.segment) {
                let plain = self.incoming.decrypt_rtp(datagram).unwrap();
                let header = Header::parse(&plain).unwrap();
                let earlier = self.datagrams.insert((header.ssrc, header.sequence), datagram.to_vec());
                assert!(
                    earlier.is_none_or(|earlier| earlier == datagram),
                    "an SRTP index was reused"
                );
                if header.ssrc != audio_ssrc() {
                    continue;
                }
                let (frames, first) = (opus_frames(&plain[header.payload]), u64::from(header.timestamp / 960));
                let numbers: Vec<u64> = (first..).take(frames.len()).collect();
                assert!(
                    numbers
                        .iter()
                        .zip(&frames)
                        .all(|(number, frame)| *frame == [*number as u8; 80])
                );
                self.received.push(Received {
                    at_ms: self.now_ms,
                    sequence: header.sequence,
                    frames: numbers,
                });
            }
        }
        self.out.clear();
    }

    fn send_rtcp(&mut self, head: [u8; 4], body: &[u8]) {
        let packet = [&head[..], &[0, 0, 0, 1], &audio_ssrc().to_be_bytes(), body].concat();
        let protected = self.outgoing.encrypt_rtcp(&packet).unwrap();
        let clock = MediaClock(self.viewer.created_at);
        self.viewer
            .on_srtcp(&protected, &mut RtcpBuffers::default(), clock, &mut self.out);
        self.deliver();
    }

    /// Asserts that each frame up to `count` arrived once and in time, and that the sequence numbers have no gap.
    #[track_caller]
    fn assert_complete(&self, count: u64) {
        let frames: Vec<u64> = self.received.iter().flat_map(|packet| packet.frames.clone()).collect();
        assert!(
            frames.len() as u64 >= count && frames.iter().copied().eq(0..frames.len() as u64),
            "{frames:?}"
        );
        for pair in self.received.windows(2) {
            assert_eq!(pair[1].sequence, pair[0].sequence.wrapping_add(1));
            assert!(pair[1].at_ms <= pair[1].frames[0] * 20 + WAIT_MS, "{:?}", pair[1]);
        }
    }
}

fn audio_ssrc() -> u32 {
    Ssrcs::from(4).audio
}

/// Splits an Opus packet of short frames (RFC 6716, section 3.2).
fn opus_frames(packet: &[u8]) -> Vec<Vec<u8>> {
    if packet[0] == 0xf8 {
        return vec![packet[1..].to_vec()];
    }
    assert_eq!((packet[0], packet[1] & 0xc0), (0xfb, 0x80));
    let (lengths, mut rest) = packet[2..].split_at(usize::from(packet[1] & 0x3f) - 1);
    let mut frames = Vec::new();
    for length in lengths {
        frames.push(rest.split_off(..usize::from(*length)).unwrap().to_vec());
    }
    frames.push(rest.to_vec());
    frames
}

/// System calls in three seconds of steady state.
fn calls(frame: &'static [usize], is_batching: bool) -> usize {
    let mut simulation = Simulation::new(frame, is_batching);
    simulation.run(1_000, &[]);
    simulation.calls = 0;
    simulation.run(4_000, &[]);
    simulation.assert_complete(197);
    simulation.calls
}

#[test]
fn audio_needs_no_system_call_of_its_own() {
    assert_eq!(calls(EVEN_FRAME, false), 3 * 80);
    assert_eq!(calls(EVEN_FRAME, true), 3 * 30);
}

#[test]
fn audio_that_cannot_join_a_frame_is_sent_every_60_ms() {
    assert_eq!((calls(&[], false), calls(&[], true)), (150, 50));
    assert_eq!(calls(UNEVEN_FRAME, true), 90 + 50);
}

#[test]
fn lost_audio_leaves_a_gap_that_a_late_packet_fills() {
    let mut simulation = Simulation::new(EVEN_FRAME, true);
    simulation.run(1_200, &[50]);
    simulation.push_audio(50);
    simulation.run(2_000, &[]);
    let received = &mut simulation.received;
    assert!(
        received
            .iter()
            .any(|packet| packet.frames[0] > 60 && packet.frames.len() > 1),
        "merging resumes"
    );
    received.sort_by_key(|packet| packet.frames[0]);
    received.iter_mut().find(|packet| packet.frames == [50]).unwrap().at_ms = 1_000;
    simulation.assert_complete(97);
}

#[test]
fn nacks_and_very_late_packets_never_reuse_an_srtp_index() {
    let mut simulation = Simulation::new(EVEN_FRAME, true);
    simulation.run(2_000, &[50]);
    simulation.push_audio(50);
    for end_ms in (2_010..2_200).step_by(10) {
        simulation.run(end_ms, &[]);
        let newest = simulation.received.last().unwrap().sequence;
        let [high, low] = newest.wrapping_sub(16).to_be_bytes();
        // `deliver` asserts that a repeated sequence number carries the same bytes.
        simulation.send_rtcp([0x81, 205, 0, 3], &[high, low, 0xff, 0xff]);
    }
    assert!(simulation.received.iter().all(|packet| !packet.frames.contains(&50)));
}

#[test]
fn viewer_that_reports_loss_gets_separate_frames_for_ten_seconds() {
    let mut simulation = Simulation::new(EVEN_FRAME, true);
    simulation.run(1_000, &[]);
    let mut block = [0; 20];
    block[0] = 13;
    simulation.send_rtcp([0x81, 201, 0, 7], &block);
    simulation.run(12_000, &[]);
    simulation.assert_complete(597);
    let merged = simulation.received.iter().filter(|packet| packet.frames.len() > 1);
    let resumed_ms = merged.map(|packet| packet.at_ms).find(|at_ms| *at_ms > 1_000);
    assert!(
        resumed_ms.is_some_and(|at_ms| (10_900..11_200).contains(&at_ms)),
        "{resumed_ms:?}"
    );
}
