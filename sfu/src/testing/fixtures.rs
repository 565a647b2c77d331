//! Fixtures for tests: a hub without sockets, and viewers that are already connected.

#![allow(clippy::unwrap_used)]

use crate::signaling::candidates::Candidates;
use crate::signaling::sdp::{Offer, TWCC_URI};
use crate::signaling::subscriber_answer::{self, LocalParams, NegotiatedMedia, Ssrcs};
use crate::stream::{KeyframeSource, LiveStream, MediaClock, RelaySink, StoredPacket, StreamHub, Track};
use crate::subscriber::{Viewer, ViewerGuard};
use crate::transport::ice_lite::{DtlsIdentity, IceLiteTransport};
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
    pub(crate) keyframe_requests: AtomicU64,
    pub(crate) copies: AtomicU64,
}

pub(crate) struct CountedSource(pub(crate) Arc<Counts>);

impl KeyframeSource for CountedSource {
    fn request_keyframe(&self, _: u8) {
        self.0.keyframe_requests.fetch_add(1, Ordering::Relaxed);
    }
}

impl RelaySink for Counts {
    fn forward(&self, nodes: &[u64], _: &LiveStream, _: &Track, _: u64, _: &Arc<StoredPacket>) {
        self.copies.fetch_add(nodes.len() as u64, Ordering::Relaxed);
    }
}

/// A short VP8 packet.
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

/// 20 ms of Opus, whose 80-byte frame is filled with the low byte of `sequence`.
pub(crate) fn audio_packet(sequence: u64) -> Bytes {
    let mut raw = vec![0x80, 111];
    raw.extend_from_slice(&(sequence as u16).to_be_bytes());
    raw.extend_from_slice(&(sequence as u32 * 960).to_be_bytes());
    raw.extend_from_slice(&[0, 0, 0, 3, 0xf8]);
    raw.extend_from_slice(&[sequence as u8; 80]);
    Bytes::from(raw)
}

/// Adds an Opus track to the stream.
pub(crate) fn audio_track(live: &LiveStream) -> Arc<Track> {
    let track = Arc::new(Track::new(1, Codec::Opus, String::new(), 64, 0));
    live.add(track.clone());
    track
}

/// The far end of a `viewer`'s SRTP session, for one direction.
pub(crate) fn srtp_peer() -> rtc::srtp::context::Context {
    let provider = rtc::crypto::default_provider().unwrap();
    let profile = rtc::srtp::protection_profile::ProtectionProfile::AeadAes128Gcm;
    rtc::srtp::context::Context::new(&[7; 16], &[7; 12], profile, None, None, provider.crypto()).unwrap()
}

/// A hub with a live stream of one video track.
pub(crate) fn hub() -> (Arc<StreamHub>, Arc<LiveStream>, Arc<Track>, Arc<Counts>) {
    hub_with_layer("")
}

/// Like `hub`, with the track marked as the simulcast layer `layer`.
pub(crate) fn hub_with_layer(layer: &str) -> (Arc<StreamHub>, Arc<LiveStream>, Arc<Track>, Arc<Counts>) {
    let counts = Arc::new(Counts::default());
    let clock = MediaClock(Instant::now());
    let hub = StreamHub::new(
        "lamp",
        Arc::new(Vec::new()),
        counts.clone(),
        clock,
        Duration::from_secs(2),
    );
    let track = Track::new(0, Codec::Vp8, String::new(), 64, 1_000_000).with_layer(layer);
    let track = Arc::new(track);
    let live = Arc::new(LiveStream {
        id: "s".into(),
        number: 1,
        epoch: 1,
        origin: true,
        tracks: ArcSwap::default(),
        source: Box::new(CountedSource(counts.clone())),
        tap: OnceLock::new(),
    });
    live.add(track.clone());
    hub.set_live(Some(live.clone()));
    (hub, live, track, counts)
}

/// A viewer's offer from Chromium, reduced to the relevant lines.
pub(crate) fn offer() -> String {
    let fingerprint = ["AB"; 32].join(":");
    format!(
        "v=0\r\no=- 1 2 IN IP4 127.0.0.1\r\ns=-\r\nt=0 0\r\na=group:BUNDLE 0 1\r\n\
         a=ice-ufrag:peer\r\na=ice-pwd:0123456789012345678901\r\na=fingerprint:sha-256 {fingerprint}\r\na=setup:actpass\r\n\
         m=audio 9 UDP/TLS/RTP/SAVPF 111 0\r\nc=IN IP4 0.0.0.0\r\na=mid:0\r\na=recvonly\r\na=rtcp-mux\r\n\
         a=rtpmap:111 opus/48000/2\r\na=fmtp:111 minptime=10;useinbandfec=1\r\na=rtpmap:0 PCMU/8000\r\n\
         m=video 9 UDP/TLS/RTP/SAVPF 96 97 102\r\nc=IN IP4 0.0.0.0\r\na=mid:1\r\na=recvonly\r\na=rtcp-mux\r\n\
         a=extmap:3 {TWCC_URI}\r\n\
         a=rtpmap:96 VP8/90000\r\na=rtpmap:97 rtx/90000\r\na=fmtp:97 apt=96\r\na=rtpmap:102 H264/90000\r\n\
         a=fmtp:102 level-asymmetry-allowed=1;packetization-mode=1;profile-level-id=42001f\r\n"
    )
}

/// Like `offer`, with RED as payload type 63 and the playout delay as extension 5.
pub(crate) fn offer_with_loss_protection() -> String {
    let red = "111 63 0\r\na=rtpmap:63 red/48000/2\r\na=fmtp:63 111/111\r\n";
    let with_red = offer().replace("111 0\r\n", red);
    format!("{with_red}a=extmap:5 {}\r\n", crate::signaling::sdp::PLAYOUT_DELAY_URI)
}

/// The SSRCs of viewer `number`.
pub(crate) fn ssrcs(number: u64) -> Ssrcs {
    Ssrcs::from(number as u32 * 4)
}

/// The media that viewer `number` negotiates with `offer`.
pub(crate) fn negotiate(number: u64, offer: &str, identity: &DtlsIdentity, to: SocketAddr) -> Vec<NegotiatedMedia> {
    let candidates = Candidates {
        udp: vec![to],
        tcp: Vec::new(),
    };
    let ours = LocalParams {
        ufrag: "ours",
        password: "9876543210987654321098",
        fingerprint: &identity.fingerprint,
        candidates: &candidates,
        ssrcs: ssrcs(number),
        required_codec: None,
    };
    let offer = Offer::parse(offer, 65_536).unwrap();
    subscriber_answer::answer(&offer, &ours, true).unwrap().1
}

/// A connected viewer at the address `to`.
pub(crate) fn viewer(number: u64, hub: &Arc<StreamHub>, identity: &Arc<DtlsIdentity>, to: SocketAddr) -> Viewer {
    let negotiated = negotiate(number, &offer(), identity, to);
    let transport = IceLiteTransport::connected(identity.clone(), to, ssrcs(number));
    Viewer::new(
        number,
        Box::new(transport),
        ViewerGuard::new(hub),
        negotiated,
        Instant::now(),
    )
}
