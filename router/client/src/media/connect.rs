//! The peer connection shared by publisher and viewer: setup, offer and answer, and liveness monitoring.

use super::reports::{self, ReportInterceptor, SenderReports};
use super::{MediaClientError, Signaling};
use async_trait::async_trait;
use rtc::interceptor::{NackGeneratorBuilder, NackResponderBuilder, Registry, Slot};
use rtc::rtp_transceiver::rtp_sender::{RTCPFeedback, RTCRtpCodec, RTCRtpCodecParameters, RtpCodecKind};
use std::net::IpAddr;
use std::sync::Arc;
use std::time::{Duration, Instant};
use tokio::sync::{Notify, mpsc, watch};
use webrtc::media_stream::track_remote::TrackRemote;
use webrtc::peer_connection::{
    MediaEngine, PeerConnection, PeerConnectionBuilder, PeerConnectionEventHandler, RTCIceGatheringState,
    RTCPeerConnectionState, RTCSessionDescription, SettingEngineBuilder, StatsSelector, configure_rtcp_reports,
    configure_twcc_receiver_only,
};

/// Interval of the NACK generator.
const NACK_INTERVAL: Duration = Duration::from_millis(20);
/// The generator ignores the round trip, while the SFU waits 1, 2 and 4 round trips between the retransmissions of a
/// packet. Requests must therefore last for 7 round trips: these 2 s allow for one of almost 300 ms.
const NACKS_PER_PACKET: u16 = 100;
/// How far behind the newest packet a missing one is still requested. Without RTX, a retransmission keeps its SRTP
/// index, so the replay window must be as large.
const REPAIR_WINDOW_PACKETS: u16 = 1024;
/// How long a disconnected ICE connection may take to recover. Also bounds candidate gathering.
pub(super) const ICE_TIMEOUT: Duration = Duration::from_secs(3);
/// How often the received byte count is polled.
const POLL_INTERVAL: Duration = Duration::from_millis(100);
/// ICE keepalive interval. A live node thus sends data well within the idle timeouts, even without media.
const KEEPALIVE_INTERVAL: Duration = Duration::from_millis(300);
/// Connect timeout.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(10);

pub(super) fn failed(error: rtc::shared::error::Error) -> MediaClientError {
    MediaClientError::WebRtc(error.to_string())
}

pub(super) fn vp8() -> RTCRtpCodecParameters {
    let feedback = |parameter: &str| RTCPFeedback {
        typ: "nack".into(),
        parameter: parameter.into(),
    };
    RTCRtpCodecParameters {
        rtp_codec: RTCRtpCodec {
            mime_type: "video/VP8".into(),
            clock_rate: 90_000,
            channels: 0,
            sdp_fmtp_line: String::new(),
            rtcp_feedback: vec![feedback(""), feedback("pli")],
        },
        payload_type: 96,
    }
}

pub(super) fn opus() -> RTCRtpCodecParameters {
    RTCRtpCodecParameters {
        rtp_codec: RTCRtpCodec {
            mime_type: "audio/opus".into(),
            clock_rate: 48_000,
            channels: 2,
            sdp_fmtp_line: "minptime=10;useinbandfec=1".into(),
            rtcp_feedback: Vec::new(),
        },
        payload_type: 111,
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
        if state == RTCIceGatheringState::Complete {
            self.gathered.send_replace(true);
        }
    }

    async fn on_connection_state_change(&self, state: RTCPeerConnectionState) {
        self.state.send_replace(state);
    }

    async fn on_track(&self, track: Arc<dyn TrackRemote>) {
        // If the channel is full there are more tracks than a stream can have. Ignore them.
        let _ = self.tracks.try_send(track);
    }
}

/// A peer connection in any state.
pub(super) struct Connection {
    pub(super) peer: Arc<dyn PeerConnection>,
    pub(super) tracks: mpsc::Receiver<Arc<dyn TrackRemote>>,
    /// The peer's latest sender reports.
    pub(super) sender_reports: SenderReports,
    gathered: watch::Receiver<bool>,
    state: watch::Receiver<RTCPeerConnectionState>,
    session: Option<String>,
}

impl Connection {
    /// `keyframe_requests` is notified of each PLI from the peer.
    pub(super) async fn build(bind: IpAddr, keyframe_requests: Arc<Notify>) -> Result<Connection, MediaClientError> {
        let mut engine = MediaEngine::default();
        engine.register_codec(vp8(), RtpCodecKind::Video).map_err(failed)?;
        engine.register_codec(opus(), RtpCodecKind::Audio).map_err(failed)?;
        let sender_reports = SenderReports::default();
        let nack = NackGeneratorBuilder::new()
            .with_size(REPAIR_WINDOW_PACKETS)
            .with_interval(NACK_INTERVAL)
            .with_max_nacks_per_packet(NACKS_PER_PACKET);
        let registry = Registry::new()
            .with(Slot::NackGenerator, nack.build())
            .with(Slot::NackResponder, NackResponderBuilder::new().build())
            .with(
                reports::SLOT,
                ReportInterceptor::new(sender_reports.clone(), keyframe_requests),
            );
        let registry = configure_rtcp_reports(registry);
        let registry = configure_twcc_receiver_only(registry, &mut engine).map_err(failed)?;
        let settings = SettingEngineBuilder::new()
            .with_multicast_dns_mode(rtc::ice::mdns::MulticastDnsMode::Disabled)
            .with_include_loopback_candidate(true)
            .with_srtp_replay_protection_window(REPAIR_WINDOW_PACKETS.into())
            .with_ice_timeouts(
                Some(Duration::from_secs(2)),
                Some(ICE_TIMEOUT),
                Some(KEEPALIVE_INTERVAL),
            )
            .build();
        let (gathered, when_gathered) = watch::channel(false);
        let (state, states) = watch::channel(RTCPeerConnectionState::New);
        let (tracks, tracks_in) = mpsc::channel(8);
        let peer = PeerConnectionBuilder::new()
            .with_media_engine(engine)
            .with_interceptor_registry(registry)
            .with_setting_engine(settings)
            .with_handler(Arc::new(Handler {
                gathered,
                state,
                tracks,
            }))
            .with_udp_addrs(vec![std::net::SocketAddr::new(bind, 0)])
            .build()
            .await
            .map_err(failed)?;
        Ok(Connection {
            peer: Arc::new(peer),
            tracks: tracks_in,
            sender_reports,
            gathered: when_gathered,
            state: states,
            session: None,
        })
    }

    /// Performs the offer and answer exchange and waits until the connection is open.
    pub(super) async fn open(&mut self, signal: &dyn Signaling) -> Result<(), MediaClientError> {
        let offer = self.peer.create_offer(None).await.map_err(failed)?;
        self.peer.set_local_description(offer).await.map_err(failed)?;
        let timed_out = |_| MediaClientError::WebRtc("the connection attempt timed out".into());
        let gathering = tokio::time::timeout(ICE_TIMEOUT, self.gathered.wait_for(|done| *done));
        gathering.await.map_err(timed_out)?.ok();
        let local = self.peer.local_description().await.ok_or(MediaClientError::WebRtc(
            "the peer connection produced no SDP offer".into(),
        ))?;
        let (answer, session) = signal.offer(local.sdp).await?;
        self.session = Some(session);
        let answer = RTCSessionDescription::answer(answer).map_err(failed)?;
        self.peer.set_remote_description(answer).await.map_err(failed)?;
        let open = self.state.wait_for(|state| {
            matches!(
                *state,
                RTCPeerConnectionState::Connected | RTCPeerConnectionState::Failed | RTCPeerConnectionState::Closed
            )
        });
        let state = *tokio::time::timeout(CONNECT_TIMEOUT, open)
            .await
            .map_err(timed_out)?
            .map_err(|_| MediaClientError::WebRtc("gone".into()))?;
        if state == RTCPeerConnectionState::Connected {
            Ok(())
        } else {
            Err(MediaClientError::WebRtc(state.to_string()))
        }
    }

    /// Resolves when the connection has failed or closed, or stays disconnected for `ICE_TIMEOUT`.
    pub(super) fn lost(&self) -> impl Future<Output = ()> + Send + use<> {
        let mut state = self.state.clone();
        async move {
            loop {
                let now = *state.borrow_and_update();
                let change = state.changed();
                match now {
                    RTCPeerConnectionState::Failed | RTCPeerConnectionState::Closed => return,
                    RTCPeerConnectionState::Disconnected => match tokio::time::timeout(ICE_TIMEOUT, change).await {
                        Ok(Ok(())) => {}
                        _ => return,
                    },
                    _ => {
                        if change.await.is_err() {
                            return;
                        }
                    }
                }
            }
        }
    }

    /// Resolves when nothing was received for `timeout`: no media, RTCP or STUN response.
    pub(super) fn silent(&self, timeout: Duration) -> impl Future<Output = ()> + Send + use<> {
        let peer = self.peer.clone();
        async move {
            let (mut bytes, mut last_received) = (0, Instant::now());
            let mut poll = tokio::time::interval(POLL_INTERVAL);
            loop {
                poll.tick().await;
                let report = peer.get_stats(Instant::now(), StatsSelector::None).await;
                let now = report.transport().map_or(0, |transport| transport.bytes_received);
                if now != bytes {
                    (bytes, last_received) = (now, Instant::now());
                } else if last_received.elapsed() > timeout {
                    return;
                }
            }
        }
    }

    /// Closes the connection and, given `signal`, deletes the session at the node. Only a final close waits for the
    /// deletion, so that a dead node cannot delay a reconnect.
    pub(super) async fn close(self, signal: Option<Arc<dyn Signaling>>, is_final: bool) {
        let delete_session = async move {
            if let (Some(session), Some(signal)) = (&self.session, signal) {
                signal.end(session).await;
            }
        };
        if is_final {
            delete_session.await;
        } else {
            tokio::spawn(delete_session);
        }
        let _ = self.peer.close().await;
    }
}

/// The jittered delay before attempt number `tries`: 0.1 s, doubling up to 2 s.
pub(super) fn backoff(tries: u32) -> Duration {
    let base = Duration::from_millis(100) * 2u32.pow(tries.min(5));
    base.min(Duration::from_secs(2))
        .mul_f64(0.5 + rand::random::<f64>() / 2.0)
}
