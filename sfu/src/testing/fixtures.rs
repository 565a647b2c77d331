//! Fixtures for tests and benchmarks: a hub without sockets, and viewers that are already connected.

#![allow(clippy::unwrap_used)]

use crate::signaling::candidates::Doors;
use crate::signaling::sdp::{COUNTS_URI, Offer};
use crate::signaling::subscriber_answer::{self, Ours, Ssrcs};
use crate::stream::{Children, Clock, Live, Source, Stage, Stored, Track};
use crate::subscriber::{Presence, Viewer};
use crate::transport::ice_lite::{Identity, LeanViewer};
use arc_swap::ArcSwap;
use bytes::Bytes;
use forward::Codec;
use std::net::SocketAddr;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::{Duration, Instant};

/// Counts keyframe requests and the copies sent to child relays.
#[derive(Default)]
pub(crate) struct Counts {
    pub(crate) asks: AtomicU64,
    pub(crate) copies: AtomicU64,
}

pub(crate) struct CountedSource(pub(crate) Arc<Counts>);

impl Source for CountedSource {
    fn keyframe(&self, _: u8) {
        self.0.asks.fetch_add(1, Ordering::Relaxed);
    }
}

impl Children for Counts {
    fn media(&self, nodes: &[u64], _: &Live, _: u8, _: u64, _: &Arc<Stored>) {
        self.copies.fetch_add(nodes.len() as u64, Ordering::Relaxed);
    }
}

/// A short VP8 packet.
#[cfg(test)]
pub(crate) fn packet(sequence: u16, keyframe: bool) -> Bytes {
    packet_of(sequence, keyframe, false, 14)
}

/// A VP8 packet of `length` bytes. `last` sets the marker bit.
pub(crate) fn packet_of(sequence: u16, keyframe: bool, last: bool, length: usize) -> Bytes {
    let marker = u8::from(last) << 7;
    let mut raw = vec![
        0x80,
        marker | 96,
        0,
        0,
        0,
        0,
        0,
        1,
        0,
        0,
        0,
        2,
        0x10,
        u8::from(!keyframe),
    ];
    raw.resize(length, 0xa5);
    raw[2..4].copy_from_slice(&sequence.to_be_bytes());
    Bytes::from(raw)
}

/// A hub with a live stream of one video track.
pub(crate) fn stage() -> (Arc<Stage>, Arc<Live>, Arc<Track>, Arc<Counts>) {
    stage_of("")
}

/// Like `hub`, with the track marked as the simulcast layer `layer`.
pub(crate) fn stage_of(layer: &str) -> (Arc<Stage>, Arc<Live>, Arc<Track>, Arc<Counts>) {
    let counts = Arc::new(Counts::default());
    let clock = Clock(Instant::now());
    let stage = Stage::new(
        "lamp",
        Arc::new(Vec::new()),
        counts.clone(),
        clock,
        Duration::from_secs(2),
    );
    let track = Track::new(0, Codec::Vp8, String::new(), 64, 1_000_000).of_layer(layer);
    let track = Arc::new(track);
    let live = Arc::new(Live {
        id: "s".into(),
        number: 1,
        epoch: 1,
        origin: true,
        tracks: ArcSwap::default(),
        source: Box::new(CountedSource(counts.clone())),
        tap: OnceLock::new(),
    });
    live.add(track.clone());
    stage.set_live(Some(live.clone()));
    (stage, live, track, counts)
}

/// A viewer's offer from Chromium, reduced to the relevant lines.
pub(crate) fn offer() -> String {
    let print = ["AB"; 32].join(":");
    format!(
        "v=0\r\no=- 1 2 IN IP4 127.0.0.1\r\ns=-\r\nt=0 0\r\na=group:BUNDLE 0 1\r\n\
         a=ice-ufrag:peer\r\na=ice-pwd:0123456789012345678901\r\na=fingerprint:sha-256 {print}\r\na=setup:actpass\r\n\
         m=audio 9 UDP/TLS/RTP/SAVPF 111 0\r\nc=IN IP4 0.0.0.0\r\na=mid:0\r\na=recvonly\r\na=rtcp-mux\r\n\
         a=rtpmap:111 opus/48000/2\r\na=fmtp:111 minptime=10;useinbandfec=1\r\na=rtpmap:0 PCMU/8000\r\n\
         m=video 9 UDP/TLS/RTP/SAVPF 96 97 102\r\nc=IN IP4 0.0.0.0\r\na=mid:1\r\na=recvonly\r\na=rtcp-mux\r\n\
         a=extmap:3 {COUNTS_URI}\r\n\
         a=rtpmap:96 VP8/90000\r\na=rtpmap:97 rtx/90000\r\na=fmtp:97 apt=96\r\na=rtpmap:102 H264/90000\r\n\
         a=fmtp:102 level-asymmetry-allowed=1;packetization-mode=1;profile-level-id=42001f\r\n"
    )
}

/// A connected viewer at the address `to`.
pub(crate) fn viewer(number: u64, stage: &Arc<Stage>, identity: &Arc<Identity>, to: SocketAddr) -> Viewer {
    let doors = Doors {
        udp: vec![to],
        tcp: Vec::new(),
    };
    let ours = Ours {
        ufrag: "ours",
        password: "9876543210987654321098",
        fingerprint: &identity.fingerprint,
        doors: &doors,
        ssrcs: Ssrcs::from(number as u32 * 4),
        wanted: None,
    };
    let offer = Offer::parse(&offer(), 65_536).unwrap();
    let (_, terms) = subscriber_answer::answer(&offer, &ours, true).unwrap();
    let transport = LeanViewer::opened(identity.clone(), to);
    Viewer::new(number, Box::new(transport), Presence::new(stage), terms, Instant::now())
}
