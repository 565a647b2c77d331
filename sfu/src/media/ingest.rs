//! WHIP ingest (RFC 9725): receives a publisher's tracks over a `webrtc` peer connection and pushes them into its hub.
//!
//! ```text
//!   offer --> peer connection --> answer
//!                  |-- one task per media section: packet --> hub.push; the first packet makes the stream live
//!                  '-- supervisor: timed out, deleted or replaced --> the stream goes down
//! ```
//!
//! Publishers are few, so each gets a full peer connection with its own socket and tasks. A stream is reported as up at
//! its first packet, not after the handshake, so that there is media to show. A second publisher for the same auction
//! takes over at its own first packet; until then viewers receive the first one.
//!
//! Simulcast arrives as one media section with several SSRCs, identified by the RID in their first packets. Each
//! becomes a track. `publisher::repair` has already turned RTX and RED into plain packets.

use crate::error::unavailable;
use crate::media::Inner;
use crate::metrics::{self, PeerKind};
use crate::net::publisher_paths::PublisherPaths;
use crate::publisher::repair::{self, RepairContext};
use crate::publisher::sender_reports::{self, LastPacket, SenderReportInterceptor};
use crate::publisher::sequencer::Sequencer;
use crate::publisher::session::{Negotiation, Publisher};
use crate::record::setup::{self, RecordingSource};
use crate::signaling::publisher_offer;
use crate::signaling::publisher_repair::RepairOffer;
use crate::signaling::sdp::{Format, Offer};
use crate::stream::capture_time::{ABS_CAPTURE_TIME_URI, UplinkTiming};
use crate::stream::{KeyframeSource, LiveStream, PublisherHandle, StreamHub, Track};
use crate::transport::dtls_budget::BudgetedRuntime;
use crate::{Answer, MediaError, StreamEvent};
use arc_swap::ArcSwap;
use async_trait::async_trait;
use forward::nack::WINDOW_PACKETS;
use forward::relay::tracks::TRACKS_MAX;
use parking_lot::Mutex;
use rtc::interceptor::Registry;
use rtc::rtcp::payload_feedbacks::picture_loss_indication::PictureLossIndication;
use rtc::rtp_transceiver::rtp_sender::{RTCRtpHeaderExtensionCapability, RtpCodecKind};
use rtc::rtp_transceiver::{RTCRtpTransceiverDirection, RTCRtpTransceiverInit};
use std::collections::HashMap;
use std::sync::atomic::Ordering;
use std::sync::{Arc, OnceLock, Weak};
use std::time::{Duration, Instant};
use tokio::sync::{mpsc, watch};
use tokio_util::sync::CancellationToken;
use webrtc::media_stream::track_remote::{TrackRemote, TrackRemoteEvent};
use webrtc::peer_connection::{
    PeerConnection, PeerConnectionBuilder, PeerConnectionEventHandler, RTCIceGatheringState, RTCPeerConnectionState,
    SettingEngineBuilder, configure_rtcp_reports, configure_simulcast_extension_headers, configure_twcc_receiver_only,
};

/// The round trip that NACKs assume until ICE has measured it.
const ASSUMED_RTT: Duration = Duration::from_millis(80);
/// Interval between samples of the round trip to a publisher.
const RTT_INTERVAL: Duration = Duration::from_secs(1);
/// Time without STUN after which ICE reports `Disconnected`. `publisher_grace` starts after it.
const DISCONNECT_TIMEOUT: Duration = Duration::from_secs(2);

/// Passes keyframe requests, already throttled by the track, to the supervisor.
struct PublisherSource {
    keyframe_requests: mpsc::Sender<u8>,
}

impl KeyframeSource for PublisherSource {
    fn request_keyframe(&self, track: u8) {
        // If the queue is full, requests are already pending.
        let _ = self.keyframe_requests.try_send(track);
    }
}

/// State shared by the tasks of one publisher.
struct Publication {
    media: Weak<Inner>,
    hub: Arc<StreamHub>,
    session: String,
    stream: String,
    number: u64,
    epoch: u32,
    formats: Vec<Format>,
    uplink: Arc<UplinkTiming>,
    last_packet: LastPacket,
    /// The last two samples. NACKs use the smaller, so that one delayed check does not slow them.
    round_trips: Mutex<[Duration; 2]>,
    paths: Arc<PublisherPaths>,
    live: Mutex<Option<Arc<LiveStream>>>,
    keyframe_requests: mpsc::Sender<u8>,
    /// By track number: the remote track and SSRC to send a PLI to.
    remotes: Mutex<HashMap<u8, (Arc<dyn TrackRemote>, u32)>>,
    stop: CancellationToken,
}

/// One SSRC of a media section: its only stream, or a simulcast layer.
struct IncomingTrack {
    ssrc: u32,
    live: Arc<LiveStream>,
    track: Arc<Track>,
    sequencer: Sequencer,
}

struct Handler {
    publication: Arc<Publication>,
    gathered: watch::Sender<bool>,
    state: watch::Sender<RTCPeerConnectionState>,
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
        let publication = self.publication.clone();
        erased::spawn(async move {
            let stop = publication.stop.clone();
            tokio::select! {
                () = stop.cancelled() => {}
                () = publication.receive(track) => {}
            }
        });
    }
}

impl RepairContext for Publication {
    fn round_trip(&self) -> Duration {
        let [previous, latest] = *self.round_trips.lock();
        previous.min(latest)
    }

    fn on_unrepairable_loss(&self, ssrc: u32) {
        let number = self
            .remotes
            .lock()
            .iter()
            .find_map(|(number, remote)| (remote.1 == ssrc).then_some(*number));
        let Some(live) = self.live.lock().clone() else { return };
        if let Some(track) = number.and_then(|number| live.track(number)) {
            self.hub.request_keyframe(&live, &track);
        }
    }
}

impl Publication {
    async fn receive(self: Arc<Publication>, remote: Arc<dyn TrackRemote>) {
        let mut sources: Vec<IncomingTrack> = Vec::new();
        while let Some(event) = remote.poll().await {
            let TrackRemoteEvent::OnRtpPacket(packet) = event else {
                continue;
            };
            let ssrc = packet.header.ssrc;
            let known = sources.iter().position(|source| source.ssrc == ssrc);
            let index = match known {
                Some(index) => index,
                None => {
                    let layer = remote.rid(ssrc).await.unwrap_or_default();
                    // Several SSRCs in one section are accepted only if all have a RID.
                    let fits = sources.is_empty() || !(layer.is_empty() || sources[0].track.layer.is_empty());
                    let source = match fits {
                        true => {
                            self.add_track(&remote, (ssrc, &layer), packet.header.payload_type)
                                .await
                        }
                        false => None,
                    };
                    let Some(source) = source else {
                        metrics::dropped("layer");
                        continue;
                    };
                    sources.push(source);
                    sources.len() - 1
                }
            };
            let source = &mut sources[index];
            metrics::packets_in(PeerKind::Publisher, 1);
            for (sequence, raw) in source.sequencer.on_packet(packet, self.uplink.clock.ms()) {
                self.uplink.on_packet(&source.track, &raw);
                self.hub.push(&source.live, &source.track, sequence, raw);
            }
        }
    }

    /// Creates a track for a new SSRC. The first track makes the stream live. `layer` is the RID, or empty without
    /// simulcast.
    async fn add_track(
        &self,
        remote: &Arc<dyn TrackRemote>,
        (ssrc, layer): (u32, &str),
        payload: u8,
    ) -> Option<IncomingTrack> {
        let media = self.media.upgrade()?;
        let format = self.formats.iter().find(|f| f.payload_type == payload)?;
        let (live, track, first) = {
            let mut slot = self.live.lock();
            let first = slot.is_none();
            let live = slot.get_or_insert_with(|| Arc::new(self.make_live())).clone();
            let number = live.tracks.load().len() as u8;
            if number >= TRACKS_MAX {
                return None;
            }
            let gap = media.options.keyframe_request_interval.as_millis() as u64;
            let ring = media.options.ring_packets;
            let track = Track::new(number, format.codec, format.fmtp.clone(), ring, gap).with_layer(layer);
            let track = Arc::new(track);
            live.add(track.clone());
            (live, track, first)
        };
        self.remotes.lock().insert(track.number, (remote.clone(), ssrc));
        let current = PublisherHandle {
            session: self.session.clone(),
            stop: self.stop.clone(),
            confirmed: false,
        };
        if first {
            let before = self.hub.publisher.lock().replace(current);
            self.hub.status.send_modify(|status| status.local = true);
            self.record(&media, &live);
            self.publish(&media, &live);
            if let Some(before) = before {
                tracing::info!(auction = %self.hub.auction, "new publisher replaces the previous one");
                before.stop.cancel();
            }
            media
                .emit(StreamEvent::Up {
                    auction: self.hub.auction.clone(),
                    stream: self.stream.clone(),
                })
                .await;
        } else if self.is_current() {
            self.publish(&media, &live);
        }
        if format.codec.is_video() {
            self.hub.request_keyframe(&live, &track);
        }
        Some(IncomingTrack {
            ssrc,
            live,
            track,
            sequencer: Sequencer::new(format),
        })
    }

    fn make_live(&self) -> LiveStream {
        LiveStream {
            id: self.stream.clone(),
            number: self.number,
            epoch: self.epoch,
            origin: true,
            tracks: ArcSwap::default(),
            source: Box::new(PublisherSource {
                keyframe_requests: self.keyframe_requests.clone(),
            }),
            tap: OnceLock::new(),
        }
    }

    /// Starts the stream's recording, if this node records.
    fn record(&self, media: &Inner, live: &Arc<LiveStream>) {
        let Some(options) = &media.options.record else { return };
        let source = RecordingSource {
            auction: &self.hub.auction,
            live,
            video: self.formats.iter().any(|format| format.codec.is_video()),
            stop: self.stop.clone(),
        };
        setup::start(options, source, media.clock, &media.tasks);
    }

    fn publish(&self, media: &Inner, live: &Arc<LiveStream>) {
        media.relay.register(&self.hub, live);
        self.hub.set_live(Some(live.clone()));
    }

    async fn send_pli(&self, number: u8) {
        let remote = self.remotes.lock().get(&number).cloned();
        let track = self.live.lock().as_ref().and_then(|live| live.track(number));
        let (Some((remote, media_ssrc)), Some(track)) = (remote, track) else {
            return;
        };
        metrics::keyframe_request(PeerKind::Publisher);
        track.on_keyframe_requested();
        let pli = PictureLossIndication {
            sender_ssrc: 0,
            media_ssrc,
        };
        let _ = remote.write_rtcp(vec![Box::new(pli)]).await;
    }

    fn on_round_trip(&self, rtt: Duration) {
        self.uplink.on_round_trip(rtt);
        let mut samples = self.round_trips.lock();
        *samples = [samples[1], rtt];
    }

    fn is_current(&self) -> bool {
        self.hub
            .publisher
            .lock()
            .as_ref()
            .is_some_and(|p| p.session == self.session)
    }

    /// Removes the publisher, and reports its stream as down unless another has replaced it. `reason` is logged.
    async fn end(&self, reason: &str) {
        self.stop.cancel();
        let current = {
            let mut publisher = self.hub.publisher.lock();
            let current = publisher.as_ref().is_some_and(|p| p.session == self.session);
            if current {
                *publisher = None;
            }
            current
        };
        self.hub.pins.fetch_sub(1, Ordering::AcqRel);
        metrics::publishers(-1.0);
        let Some(media) = self.media.upgrade() else { return };
        // A shutdown also cancels the publication and closes its connection, so it takes precedence.
        let reason = if media.stop.is_cancelled() {
            "node shutdown"
        } else {
            reason
        };
        tracing::info!(
            auction = %self.hub.auction,
            stream = self.stream,
            epoch = self.epoch,
            reason,
            drain_ms = media.drain_ms(),
            "publisher ended"
        );
        media.publishers.lock().remove(&self.session);
        if current {
            self.hub.clear_live(&self.stream);
            self.hub.status.send_modify(|status| status.local = false);
            media
                .emit(StreamEvent::Down {
                    auction: self.hub.auction.clone(),
                    stream: self.stream.clone(),
                })
                .await;
        }
    }
}

/// Runs until the publisher closes its session or times out.
///
/// The ICE agent counts only STUN as liveness, but ffmpeg sends little or none after the handshake. Authenticated RTP and
/// RTCP therefore postpone the deadline.
async fn supervise(
    publication: Arc<Publication>,
    connection: Arc<dyn PeerConnection>,
    mut state: watch::Receiver<RTCPeerConnectionState>,
    mut keyframe_requests: mpsc::Receiver<u8>,
    (grace, handshake): (Duration, Duration),
) {
    let mut deadline = Some(Instant::now() + handshake);
    // The auction learns of a session only from its media, so a silent one could otherwise outwait a revocation.
    let media_deadline = Instant::now() + handshake * 2;
    let mut rtt_tick = tokio::time::interval(RTT_INTERVAL);
    let reason = loop {
        let expired = async {
            match deadline {
                Some(at) => tokio::time::sleep_until(at.into()).await,
                None => std::future::pending().await,
            }
        };
        tokio::select! {
            () = publication.stop.cancelled() => break "session deleted or superseded",
            () = expired => {
                deadline = publication.last_packet.lock().map(|at| at + DISCONNECT_TIMEOUT + grace);
                if deadline.is_none_or(|at| at <= Instant::now()) {
                    break "handshake or reconnect timeout";
                }
            }
            _ = rtt_tick.tick() => {
                if Instant::now() >= media_deadline && publication.live.lock().is_none() {
                    break "no media";
                }
                if let Some(rtt) = sender_reports::round_trip(&connection).await {
                    publication.on_round_trip(rtt);
                }
            }
            changed = state.changed() => {
                if changed.is_err() {
                    break "connection dropped";
                }
                match *state.borrow_and_update() {
                    RTCPeerConnectionState::Connected => deadline = None,
                    RTCPeerConnectionState::Failed => break "connection failed",
                    RTCPeerConnectionState::Closed => break "connection closed",
                    RTCPeerConnectionState::Disconnected => deadline = Some(Instant::now() + grace),
                    // An ICE restart has this long to connect.
                    _ => deadline = deadline.or(Some(Instant::now() + DISCONNECT_TIMEOUT + grace * 2)),
                }
            }
            Some(track) = keyframe_requests.recv() => {
                publication.send_pli(track).await;
            }
        }
    };
    publication.end(reason).await;
    let _ = connection.close().await;
    publication.paths.close();
}

async fn build(
    media: &Inner,
    repair_offer: &RepairOffer,
    handler: Arc<Handler>,
) -> Result<Arc<dyn PeerConnection>, MediaError> {
    let options = &media.options;
    let publication = handler.publication.clone();
    let mut engine = publisher_offer::engine(&publication.formats).map_err(unavailable)?;
    if let Some(red) = repair_offer.red {
        engine
            .register_codec(red.parameters(), RtpCodecKind::Audio)
            .map_err(unavailable)?;
    }
    configure_simulcast_extension_headers(&mut engine).map_err(unavailable)?;
    for kind in [RtpCodecKind::Video, RtpCodecKind::Audio] {
        let capability = RTCRtpHeaderExtensionCapability {
            uri: ABS_CAPTURE_TIME_URI.into(),
        };
        engine
            .register_header_extension(capability, kind, None)
            .map_err(unavailable)?;
    }
    // Only for the negotiation: `repair` brings its own TWCC receiver.
    let _ = configure_twcc_receiver_only(Registry::new(), &mut engine).map_err(unavailable)?;
    let reports = SenderReportInterceptor::new(
        publication.uplink.clone(),
        publication.last_packet.clone(),
        publication.paths.clone(),
    );
    let registry = repair::interceptors(repair_offer.clone(), publication.clone(), Instant::now());
    let registry = configure_rtcp_reports(registry.with(sender_reports::SLOT, reports));
    let settings = SettingEngineBuilder::new()
        // Without RTX, a retransmission keeps its sequence number. The default of 64 packets is 250 ms at 2.5 Mbit/s.
        .with_srtp_replay_protection_window(WINDOW_PACKETS)
        // mDNS is on by default. It opens a multicast socket per connection and fails without a multicast route.
        .with_multicast_dns_mode(rtc::ice::mdns::MulticastDnsMode::Disabled)
        .with_include_loopback_candidate(true)
        .with_ice_timeouts(
            Some(DISCONNECT_TIMEOUT),
            // Zero disables `Failed`, which would drop the candidate pair while media flows. `supervise` has the timeouts.
            Some(Duration::ZERO),
            Some(Duration::from_secs(1)),
        )
        .build();
    let addresses = media
        .port_pool
        .next(options)
        .ok_or(MediaError::Busy("publisher ports"))?;
    let connection = PeerConnectionBuilder::new()
        .with_media_engine(engine)
        .with_interceptor_registry(registry)
        .with_setting_engine(settings)
        .with_runtime(Arc::new(BudgetedRuntime(publication.paths.clone())))
        .with_handler(handler)
        .with_udp_addrs(addresses)
        .build()
        .await
        .map_err(unavailable)?;
    Ok(Arc::new(connection))
}

/// Adds a receive-only transceiver per media section and answers the initial offer.
async fn negotiate(negotiation: &Negotiation, offer: &str, kinds: &[RtpCodecKind]) -> Result<String, MediaError> {
    for kind in kinds {
        let init = RTCRtpTransceiverInit {
            direction: RTCRtpTransceiverDirection::Recvonly,
            ..RTCRtpTransceiverInit::default()
        };
        let added = negotiation.connection.add_transceiver_from_kind(*kind, Some(init));
        added.await.map_err(unavailable)?;
    }
    negotiation.answer(offer).await
}

/// Answers a WHIP offer and starts the publisher's supervisor. The caller must have pinned `hub`.
pub(crate) async fn publish(
    media: &Arc<Inner>,
    hub: Arc<StreamHub>,
    session: String,
    stream: String,
    offer: &str,
) -> Result<Answer, MediaError> {
    let parsed = Offer::parse(offer, media.options.sdp_max)?;
    let kinds = publisher_offer::kinds(&parsed)?;
    let (keyframe_requests, requests_rx) = mpsc::channel(8);
    let publication = Arc::new(Publication {
        media: Arc::downgrade(media),
        hub,
        session: session.clone(),
        stream,
        number: rand::random(),
        epoch: media.epoch.fetch_add(1, Ordering::Relaxed),
        formats: publisher_offer::formats(&parsed),
        uplink: UplinkTiming::new(media.clock, offer),
        last_packet: LastPacket::default(),
        round_trips: Mutex::new([ASSUMED_RTT; 2]),
        paths: media.mux.publishers.register(),
        live: Mutex::new(None),
        keyframe_requests,
        remotes: Mutex::default(),
        stop: media.stop.child_token(),
    });
    let gathered = watch::Sender::new(false);
    let (state, states) = watch::channel(RTCPeerConnectionState::New);
    let handler = Arc::new(Handler {
        publication: publication.clone(),
        gathered: gathered.clone(),
        state,
    });
    let repair_offer = RepairOffer::parse(offer, &publication.formats);
    let connection = build(media, &repair_offer, handler).await?;
    let negotiation = Negotiation {
        connection: connection.clone(),
        gathered,
        announce: media.options.announce.clone(),
        tcp: media.candidates.tcp.clone(),
        paths: publication.paths.clone(),
    };
    let sdp = match negotiate(&negotiation, offer, &kinds).await {
        Ok(sdp) => repair_offer.with_rtx(&sdp),
        Err(error) => {
            let _ = connection.close().await;
            return Err(error);
        }
    };
    let publisher = Publisher::new(negotiation, publication.stop.clone(), offer, &parsed);
    media.publishers.lock().insert(session.clone(), Arc::new(publisher));
    metrics::publishers(1.0);
    // The publication holds its own pin, which `Publication::end` releases.
    publication.hub.pins.fetch_add(1, Ordering::AcqRel);
    let times = (media.options.publisher_grace, media.options.handshake_timeout);
    media
        .tasks
        .spawn(supervise(publication, connection, states, requests_rx, times));
    Ok(Answer { session, sdp })
}
