//! A simulcast publisher with three layers, and a viewer that checks the continuity of layer switches.
//!
//! Frames are synthetic: a VP8 header with a resolution, padded to the layer's bitrate. As in browsers, each layer has
//! its own sequence numbers, picture ids and timestamps.

#![allow(dead_code)]

use super::within;
use async_trait::async_trait;
use bytes::{Bytes, BytesMut};
use client::media::vp8::{Frames, descriptor, packetise};
use forward::Codec;
use rtc::interceptor::{NackGeneratorBuilder, NackResponderBuilder, Registry, Slot};
use rtc::media_stream::MediaStreamTrack;
use rtc::rtp;
use rtc::rtp_transceiver::rtp_sender::{
    RTCPFeedback, RTCRtpCodec, RTCRtpCodecParameters, RTCRtpCodingParameters, RTCRtpEncodingParameters, RtpCodecKind,
};
use rtc::rtp_transceiver::{RTCRtpTransceiverDirection, RTCRtpTransceiverInit};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};
use testkit::timing;
use tokio::sync::{mpsc, watch};
use tokio::task::JoinHandle;
use webrtc::media_stream::track_local::TrackLocal;
use webrtc::media_stream::track_local::static_rtp::TrackLocalStaticRTP;
use webrtc::media_stream::track_remote::{TrackRemote, TrackRemoteEvent};
use webrtc::peer_connection::{
    MediaEngine, PeerConnection, PeerConnectionBuilder, PeerConnectionEventHandler, RTCIceGatheringState,
    RTCPeerConnectionState, RTCSessionDescription, SettingEngineBuilder, configure_rtcp_reports,
    configure_simulcast_extension_headers, configure_twcc_receiver_only,
};

/// RID, height and bits per second of each layer.
pub(crate) const LAYERS: [(&str, u16, usize); 3] = [("q", 180, 150_000), ("h", 360, 500_000), ("f", 720, 1_500_000)];
/// Frames per second and per GOP.
const FPS: usize = 20;
const GOP_FRAMES: usize = 20;
const GOP_SECONDS: f64 = GOP_FRAMES as f64 / FPS as f64;
/// The RTP timestamp step of one frame.
const FRAME_TICKS: i32 = 90_000 / FPS as i32;

fn codec(payload_type: u8, name: &str, fmtp: &str) -> RTCRtpCodecParameters {
    let feedback = |typ: &str, parameter: &str| RTCPFeedback {
        typ: typ.into(),
        parameter: parameter.into(),
    };
    RTCRtpCodecParameters {
        rtp_codec: RTCRtpCodec {
            mime_type: format!("video/{name}"),
            clock_rate: 90_000,
            channels: 0,
            sdp_fmtp_line: fmtp.into(),
            rtcp_feedback: match name {
                "VP8" => vec![
                    feedback("nack", ""),
                    feedback("nack", "pli"),
                    feedback("transport-cc", ""),
                ],
                _ => Vec::new(),
            },
        },
        payload_type,
    }
}

struct Handler {
    gathered: watch::Sender<bool>,
    state: watch::Sender<RTCPeerConnectionState>,
    tracks: mpsc::Sender<Arc<dyn TrackRemote>>,
}

#[async_trait]
impl PeerConnectionEventHandler for Handler {
    async fn on_ice_gathering_state_change(&self, state: RTCIceGatheringState) {
        self.gathered.send_replace(state == RTCIceGatheringState::Complete);
    }

    async fn on_connection_state_change(&self, state: RTCPeerConnectionState) {
        self.state.send_replace(state);
    }

    async fn on_track(&self, track: Arc<dyn TrackRemote>) {
        let _ = self.tracks.try_send(track);
    }
}

struct Peer {
    connection: Arc<dyn PeerConnection>,
    gathered: watch::Receiver<bool>,
    state: watch::Receiver<RTCPeerConnectionState>,
    tracks: mpsc::Receiver<Arc<dyn TrackRemote>>,
}

impl Peer {
    /// `rtx` enables RTX.
    async fn build(rtx: bool) -> Peer {
        let mut engine = MediaEngine::default();
        engine
            .register_codec(codec(96, "VP8", ""), RtpCodecKind::Video)
            .unwrap();
        if rtx {
            engine
                .register_codec(codec(97, "rtx", "apt=96"), RtpCodecKind::Video)
                .unwrap();
        }
        configure_simulcast_extension_headers(&mut engine).unwrap();
        let nack = NackGeneratorBuilder::new().with_interval(Duration::from_millis(20));
        let registry = Registry::new()
            .with(Slot::NackGenerator, nack.build())
            .with(Slot::NackResponder, NackResponderBuilder::new().build());
        let registry = configure_rtcp_reports(registry);
        let registry = configure_twcc_receiver_only(registry, &mut engine).unwrap();
        let settings = SettingEngineBuilder::new()
            .with_multicast_dns_mode(rtc::ice::mdns::MulticastDnsMode::Disabled)
            .with_include_loopback_candidate(true)
            .build();
        let (gathered, when_gathered) = watch::channel(false);
        let (state, states) = watch::channel(RTCPeerConnectionState::New);
        let (tracks, tracks_in) = mpsc::channel(4);
        let handler = Handler {
            gathered,
            state,
            tracks,
        };
        let connection = PeerConnectionBuilder::new()
            .with_media_engine(engine)
            .with_interceptor_registry(registry)
            .with_setting_engine(settings)
            .with_handler(Arc::new(handler))
            .with_udp_addrs(vec!["127.0.0.1:0".to_string()])
            .build()
            .await
            .unwrap();
        Peer {
            connection: Arc::new(connection),
            gathered: when_gathered,
            state: states,
            tracks: tracks_in,
        }
    }

    async fn offer(&mut self) -> String {
        let offer = self.connection.create_offer(None).await.unwrap();
        self.connection.set_local_description(offer).await.unwrap();
        let _ = within("candidates", self.gathered.wait_for(|done| *done)).await;
        self.connection.local_description().await.unwrap().sdp
    }

    async fn open(&mut self, answer: &str) {
        let answer = RTCSessionDescription::answer(answer.to_string()).unwrap();
        self.connection.set_remote_description(answer).await.unwrap();
        let open = self.state.wait_for(|state| *state == RTCPeerConnectionState::Connected);
        let _ = within("an open connection", open).await;
    }
}

/// A publisher with three layers.
pub(crate) struct SimulcastPublisher {
    connection: Arc<dyn PeerConnection>,
    /// Whether each layer is being sent.
    pub(crate) on: Arc<[AtomicBool; 3]>,
    /// The node's SDP answer.
    pub(crate) answer: String,
    task: JoinHandle<()>,
}

fn synthetic_frame(layer: usize, number: usize) -> Bytes {
    let (_, height, rate) = LAYERS[layer];
    let key = number.is_multiple_of(GOP_FRAMES);
    // A keyframe is four times the size of a delta frame.
    let bytes = rate / 8 / FPS * GOP_FRAMES / (GOP_FRAMES + 3) * if key { 4 } else { 1 };
    let mut frame = BytesMut::zeroed(bytes);
    frame[0] = u8::from(!key);
    if key {
        frame[3..6].copy_from_slice(&[0x9d, 0x01, 0x2a]);
        frame[6..8].copy_from_slice(&(height * 16 / 9).to_le_bytes());
        frame[8..10].copy_from_slice(&height.to_le_bytes());
    }
    frame.freeze()
}

/// Packets in `frames` frames of a layer, which must be whole GOPs.
pub(crate) fn packets(layer: usize, frames: usize) -> usize {
    assert!(frames.is_multiple_of(GOP_FRAMES), "whole GOPs only");
    let packets = |number| packetise(&synthetic_frame(layer, number), 0).len();
    (0..frames).map(packets).sum()
}

impl SimulcastPublisher {
    /// Starts publishing. `answer` exchanges the offer with a node.
    pub(crate) async fn start<A: Future<Output = String>>(answer: impl FnOnce(String) -> A) -> SimulcastPublisher {
        let mut peer = Peer::build(false).await;
        let ssrcs: Vec<u32> = LAYERS.iter().map(|_| rand::random()).collect();
        let encoding = |(layer, ssrc): (&(&str, u16, usize), &u32)| RTCRtpEncodingParameters {
            rtp_coding_parameters: RTCRtpCodingParameters {
                rid: layer.0.into(),
                ssrc: Some(*ssrc),
                ..RTCRtpCodingParameters::default()
            },
            codec: codec(96, "VP8", "").rtp_codec,
            ..RTCRtpEncodingParameters::default()
        };
        let encodings = LAYERS.iter().zip(&ssrcs).map(encoding).collect();
        let track = MediaStreamTrack::new("seller".into(), "v".into(), "v".into(), RtpCodecKind::Video, encodings);
        let track = Arc::new(TrackLocalStaticRTP::new(track));
        let sender = peer.connection.add_track(track.clone()).await.unwrap();
        let offer = peer.offer().await;
        let answer = answer(offer).await;
        peer.open(&answer).await;
        let parameters = sender.get_parameters().await.unwrap().rtp_parameters;
        let id = |uri: &str| {
            let found = parameters.header_extensions.iter().find(|e| e.uri.ends_with(uri));
            found.expect("the answer names the extension").id as u8
        };
        let names = (id("sdes:mid"), id("sdes:rtp-stream-id"));
        let on = Arc::new([true, true, true].map(AtomicBool::new));
        let task = tokio::spawn(send(track, ssrcs, names, on.clone()));
        SimulcastPublisher {
            connection: peer.connection,
            on,
            answer,
            task,
        }
    }

    pub(crate) async fn stop(self) {
        self.task.abort();
        let _ = self.connection.close().await;
    }
}

async fn send(track: Arc<TrackLocalStaticRTP>, ssrcs: Vec<u32>, (mid, rid): (u8, u8), on: Arc<[AtomicBool; 3]>) {
    let mut pace = tokio::time::interval(Duration::from_millis(1_000 / FPS as u64));
    // Sequence number, RTP timestamp and picture id of each layer.
    let mut counts: Vec<(u16, u32, u16)> = ssrcs.iter().map(|_| rand::random()).collect();
    for number in 0.. {
        pace.tick().await;
        for (layer, ssrc) in ssrcs.iter().enumerate() {
            let (sequence, time, picture_id) = &mut counts[layer];
            *time = time.wrapping_add_signed(FRAME_TICKS);
            if !on[layer].load(Ordering::Relaxed) {
                continue;
            }
            *picture_id = picture_id.wrapping_add(1);
            let payloads = packetise(&synthetic_frame(layer, number), *picture_id);
            let last = payloads.len() - 1;
            for (index, payload) in payloads.into_iter().enumerate() {
                *sequence = sequence.wrapping_add(1);
                let mut header = rtp::Header {
                    version: 2,
                    marker: index == last,
                    payload_type: 96,
                    sequence_number: *sequence,
                    timestamp: *time,
                    ssrc: *ssrc,
                    ..rtp::Header::default()
                };
                header.set_extension(mid, Bytes::from_static(b"0")).unwrap();
                header
                    .set_extension(rid, Bytes::from_static(LAYERS[layer].0.as_bytes()))
                    .unwrap();
                if track.write_rtp(rtp::Packet { header, payload }).await.is_err() {
                    return;
                }
            }
        }
    }
}

/// What a viewer has received.
#[derive(Clone, Debug, Default)]
pub(crate) struct ViewerStats {
    /// Complete frames.
    pub(crate) frames: u64,
    /// Height of the latest keyframe, and the sequence of distinct heights.
    pub(crate) height: u16,
    pub(crate) steps: Vec<u16>,
    /// Packets still missing.
    pub(crate) missing: u64,
    /// Discontinuities in picture ids or timestamps, which a decoder would notice.
    discontinuities: Vec<String>,
    /// Jumps ahead to a keyframe, with which the node abandons video that has waited too long.
    skips: Vec<String>,
    /// Payload bytes.
    pub(crate) bytes: u64,
}

impl ViewerStats {
    /// A viewer that waits for the CPU reports late arrivals, so the node paces its video and then skips the backlog,
    /// as on a congested link. The absence of skips is therefore a latency limit.
    #[track_caller]
    pub(crate) fn assert_continuous(&self) {
        assert!(self.discontinuities.is_empty(), "{self:?}");
        if timing::enforced() {
            assert!(self.skips.is_empty(), "{self:?}");
        }
    }
}

/// A viewer that sends NACKs and TWCC feedback.
pub(crate) struct SimulcastViewer {
    connection: Arc<dyn PeerConnection>,
    pub(crate) session: String,
    pub(crate) seen: watch::Receiver<ViewerStats>,
    task: JoinHandle<()>,
}

impl SimulcastViewer {
    /// Starts viewing. `answer` exchanges the offer with a node and returns the session and the SDP answer.
    pub(crate) async fn start<A: Future<Output = (String, String)>>(
        answer: impl FnOnce(String) -> A,
    ) -> SimulcastViewer {
        let mut peer = Peer::build(true).await;
        let init = RTCRtpTransceiverInit {
            direction: RTCRtpTransceiverDirection::Recvonly,
            ..RTCRtpTransceiverInit::default()
        };
        let video = peer
            .connection
            .add_transceiver_from_kind(RtpCodecKind::Video, Some(init));
        video.await.unwrap();
        let offer = peer.offer().await;
        let (session, answer) = answer(offer).await;
        peer.open(&answer).await;
        let (stats, seen) = watch::channel(ViewerStats::default());
        let connection = peer.connection.clone();
        let task = tokio::spawn(async move {
            let track = peer.tracks.recv().await.expect("a track");
            observe(track, stats).await;
        });
        SimulcastViewer {
            connection,
            session,
            seen,
            task,
        }
    }

    /// Waits until the statistics satisfy `met`.
    pub(crate) async fn until(&self, what: &str, met: impl Fn(&ViewerStats) -> bool) -> ViewerStats {
        let mut seen = self.seen.clone();
        let met = within(what, seen.wait_for(|seen| met(seen))).await;
        met.expect("the viewer runs").clone()
    }

    pub(crate) async fn stop(self) {
        self.task.abort();
        let _ = self.connection.close().await;
    }
}

async fn observe(track: Arc<dyn TrackRemote>, stats: watch::Sender<ViewerStats>) {
    let started = Instant::now();
    let mut frames = Frames::default();
    // Timestamp and picture id of the newest frame.
    let mut newest: Option<(u32, u16)> = None;
    while let Some(event) = track.poll().await {
        let TrackRemoteEvent::OnRtpPacket(packet) = event else {
            continue;
        };
        let header = &packet.header;
        let described = descriptor(&packet.payload);
        let whole = frames.packet(header.sequence_number, header.timestamp, header.marker, &packet.payload);
        stats.send_modify(|seen| {
            seen.bytes += packet.payload.len() as u64;
            seen.missing = frames.missing();
            seen.frames += u64::from(whole.is_some());
            let Some(described) = described else { return };
            if described.keyframe
                && let Some((_, height)) = Codec::Vp8.size(&packet.payload)
                && height != seen.height
            {
                seen.height = height;
                seen.steps.push(height);
            }
            let picture = described.picture.unwrap_or(0);
            let Some((time, number)) = newest else {
                newest = Some((header.timestamp, picture));
                return;
            };
            let (later, next) = (
                header.timestamp.wrapping_sub(time) as i32,
                picture.wrapping_sub(number) & 0x7fff,
            );
            // Skip further packets of the same frame, and late or retransmitted ones.
            if later <= 0 && next == 0 || next > 0x4000 {
                return;
            }
            let is_smooth = (1..=2 * FRAME_TICKS).contains(&later);
            // The layers' timestamps are unrelated, so a switch that fails to rewrite them jumps by hours.
            // A viewer's stream starts with the cached GOP, so it can be that much older than the viewer.
            let stream_age_s = started.elapsed().as_secs_f64() + GOP_SECONDS;
            let is_on_timeline = later > 0 && f64::from(later) / 90_000.0 <= stream_age_s;
            let line = || format!("picture {number} at {time}, then {picture} after {later}");
            if next != 1 || !(is_smooth || described.keyframe && is_on_timeline) {
                seen.discontinuities.push(line());
            } else if !is_smooth {
                seen.skips.push(line());
            }
            newest = Some((header.timestamp, picture));
        });
    }
}
