//! Checks the datagrams of a downtrack. By default its viewer has no RTX, so a retransmission repeats an SRTP index.

use super::*;
use crate::testing::fixtures::{hub_with_layer, negotiate, offer, packet_of, ssrcs};
use crate::transport::ice_lite::{DtlsIdentity, IceLiteTransport};
use forward::capture::RtpTimeMapping;

/// A downtrack of a stream with two layers, which have one packet per frame and share their timestamps.
struct Simulcast {
    hub: Arc<StreamHub>,
    live: Arc<LiveStream>,
    layers: [Arc<Track>; 2],
    downtrack: DownTrack,
    transport: IceLiteTransport,
    clock: MediaClock,
}

impl Simulcast {
    fn new() -> Simulcast {
        let (hub, live, low, _) = hub_with_layer("q");
        let high = Arc::new(Track::new(1, Codec::Vp8, String::new(), 512, 0).with_layer("f"));
        live.add(high.clone());
        for layer in [&low, &high] {
            let (rtp, at, rate) = (0, 0, 90_000);
            layer.capture.set(RtpTimeMapping { rtp, at, rate }, &[]);
        }
        let (identity, to) = (Arc::new(DtlsIdentity::generate().unwrap()), ([127, 0, 0, 1], 9).into());
        let mut negotiated = negotiate(1, &offer().replace("96 97 102", "96"), &identity, to);
        let (mut downtrack, clock) = (DownTrack::new(negotiated.remove(1)), MediaClock(Instant::now()));
        assert!(downtrack.bind(&hub, &low, clock) && downtrack.rtx_payload_type.is_none());
        Simulcast {
            hub,
            live,
            layers: [low, high],
            downtrack,
            transport: IceLiteTransport::connected(identity, to, ssrcs(1)),
            clock,
        }
    }

    /// The datagrams that `send` queues, back to back.
    fn capture(&mut self, send: impl FnOnce(&mut DownTrack, &mut SendContext<'_>)) -> Vec<u8> {
        let mut out = SendBatch::default();
        let mut ctx = SendContext {
            transport: &mut self.transport,
            congestion: &mut CongestionController::default(),
            is_retransmission: false,
            out: &mut out,
            audio_batching: None,
        };
        send(&mut self.downtrack, &mut ctx);
        out.gso_batches(1).flat_map(|batch| batch.bytes.to_vec()).collect()
    }

    /// Publishes and forwards a frame at 30 fps. Frame 0 is a keyframe.
    fn forward(&mut self, layer: usize, frame: u16) -> Vec<u8> {
        self.publish(layer, frame, frame == 0);
        self.send_pending(&mut ReadCache::default())
    }

    fn publish(&self, layer: usize, frame: u16, is_keyframe: bool) {
        let mut raw = packet_of(frame, is_keyframe, true, 100).to_vec();
        raw[4..8].copy_from_slice(&(u32::from(frame) * 3_000).to_be_bytes());
        self.hub.push(&self.live, &self.layers[layer], frame.into(), raw.into());
    }

    fn send_pending(&mut self, reads: &mut ReadCache) -> Vec<u8> {
        self.capture(|downtrack, ctx| {
            downtrack.send_pending(reads, ctx, &mut SendOutcome::default());
        })
    }

    fn retransmit(&mut self, layer: usize, frame: u64) -> Vec<u8> {
        let track = self.layers[layer].clone();
        let stored = track.read(|state| state.ring.get(frame).cloned()).unwrap();
        self.capture(|downtrack, ctx| {
            downtrack.retransmit(&track, frame, &stored, ctx);
        })
    }
}

fn timestamp(datagram: &[u8]) -> u32 {
    u32::from_be_bytes(datagram[4..8].try_into().unwrap())
}

#[test]
fn a_late_retransmission_after_a_layer_switch_reuses_no_nonce() {
    let mut stream = Simulcast::new();
    stream.forward(0, 0);
    stream.forward(0, 1);
    let (hub, live) = (&stream.hub, &stream.live);
    stream
        .downtrack
        .set_target(hub, live, &stream.layers[1], true, stream.clock);
    // The new layer lags by a frame, so its first timestamps are adjusted. The adjustment is forgotten after 8 s.
    let first = stream.forward(1, 0);
    assert!(!first.is_empty());
    assert_eq!(stream.retransmit(1, 0), first);
    let later: Vec<_> = (1..300).map(|frame| stream.forward(1, frame)).collect();
    assert_eq!(stream.retransmit(1, 0), [0; 0], "its timestamp would now differ");
    assert_eq!(stream.retransmit(1, 10), later[9], "an unchanged packet is resent");
}

#[test]
fn packets_are_reported_as_large_when_they_exceed_the_minimum_ipv6_mtu() {
    const UDP_PAYLOAD_MAX: usize = 1_280 - 40 - 8;
    for (length, is_large) in [(1_200, false), (1_214, false), (1_215, true), (1_400, true)] {
        let mut stream = Simulcast::new();
        // RTX without TWCC.
        (stream.downtrack.rtx_payload_type, stream.downtrack.negotiated.twcc_id) = (Some(97), None);
        let track = stream.layers[0].clone();
        stream
            .hub
            .push(&stream.live, &track, 0, packet_of(0, true, true, length));
        stream.forward(0, 1);
        assert_eq!(stream.retransmit(0, 0).len() > UDP_PAYLOAD_MAX, is_large, "{length}");
        assert_eq!(
            track.read(|state| state.encoder.report().large_packets),
            is_large,
            "{length}"
        );
    }
}

#[test]
fn paused_video_resumes_at_a_keyframe_without_a_sequence_gap() {
    let sequence = |datagram: &[u8]| u16::from_be_bytes([datagram[2], datagram[3]]);
    let mut stream = Simulcast::new();
    let last = stream.forward(0, 0);
    stream.downtrack.pause(&stream.hub, &stream.layers[0]);
    assert!(stream.forward(0, 1).is_empty());
    assert!(stream.downtrack.keyframe_track().is_none());
    stream
        .downtrack
        .set_target(&stream.hub, &stream.live, &stream.layers[1], true, stream.clock);
    assert!(stream.forward(0, 2).is_empty() && stream.downtrack.is_paused());
    assert_eq!(sequence(&stream.forward(1, 0)), sequence(&last).wrapping_add(1));
    assert!(stream.downtrack.is_forwarding());
}

#[test]
fn leaving_a_stalled_layer_keeps_the_publishers_timeline() {
    const STALL_TICKS: u32 = 4 * 90_000;
    let mut stream = Simulcast::new();
    let last = stream.forward(0, 0);
    stream
        .downtrack
        .set_target(&stream.hub, &stream.live, &stream.layers[1], false, stream.clock);
    let mut keyframe = packet_of(0, true, true, 100).to_vec();
    keyframe[4..8].copy_from_slice(&STALL_TICKS.to_be_bytes());
    stream.hub.push(&stream.live, &stream.layers[1], 0, keyframe.into());
    let first = stream.capture(|downtrack, ctx| {
        downtrack.send_pending(&mut ReadCache::default(), ctx, &mut SendOutcome::default());
    });
    assert_eq!(timestamp(&first).wrapping_sub(timestamp(&last)), STALL_TICKS);
}

#[test]
fn video_resumes_on_the_publishers_timeline_after_the_ring_overruns_it() {
    for layer in [0, 1] {
        let mut stream = Simulcast::new();
        let last = stream.forward(0, 0);
        for frame in 1..200 {
            stream.publish(0, frame, false);
        }
        assert!(stream.forward(0, 200).is_empty() && !stream.downtrack.is_forwarding());
        stream
            .downtrack
            .set_target(&stream.hub, &stream.live, &stream.layers[layer], true, stream.clock);
        stream.publish(layer, 201, true);
        let first = stream.send_pending(&mut ReadCache::default());
        assert_eq!(
            timestamp(&first).wrapping_sub(timestamp(&last)),
            201 * 3_000,
            "layer {layer}"
        );
    }
}

#[test]
fn a_paced_viewer_spends_its_budget_without_reading_its_whole_backlog() {
    const BACKLOG: u16 = 400;
    let mut stream = Simulcast::new();
    assert!(stream.downtrack.bind(&stream.hub, &stream.layers[1], stream.clock));
    // Every seventh packet is missing, so that gaps also fall between two reads.
    let (lost, stored): (Vec<u16>, Vec<u16>) = (0..BACKLOG).partition(|number| number % 7 == 6);
    for &number in &stored {
        let packet = packet_of(number, number == 0, false, 1_200);
        stream.hub.push(&stream.live, &stream.layers[1], number.into(), packet);
    }
    stream.send_pending(&mut ReadCache::default());
    let per_turn = stream.downtrack.packets as usize;
    assert!((20..100).contains(&per_turn), "{per_turn}");
    for turn in 2..=stored.len().div_ceil(per_turn) {
        let mut cache = ReadCache::default();
        stream.send_pending(&mut cache);
        assert_eq!(stream.downtrack.packets as usize, stored.len().min(turn * per_turn));
        let read: usize = cache.reads.iter().map(|range| range.packets.len()).sum();
        assert!(read <= per_turn + 16, "read {read} packets in turn {turn}");
    }
    assert!(stream.downtrack.held_since.is_none());
    assert_eq!(
        stream.downtrack.missing,
        lost.into_iter().map(u64::from).collect::<Vec<_>>()
    );
}
