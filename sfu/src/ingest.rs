//! The seller's side: WHIP in, by the `webrtc` crate's peer connection.
//!
//! ```text
//!   offer --> peer connection --> answer
//!                  |-- task per medium: packet --> stage.push; the first packet makes the stream live
//!                  '-- supervisor: lost for `publisher_grace`, ended, taken over --> the stream goes down
//! ```
//!
//! One publisher costs a peer connection with its own socket and tasks: there are few. The stream is announced by its first
//! packet, not by its handshake, so 'up' means that there is something to see. A second publisher of an auction takes
//! over at *its* first packet; until then viewers keep the first one's pictures.
//!
//! A picture that is sent in several sizes at once (simulcast) comes as one medium with several sources, told apart by the name that each
//! has in its first packets (RID). Each becomes a track of its own. Retransmissions have no streams of their own here: the answer takes none,
//! so they come as the packets that they are, and need no names.

use crate::accept;
use crate::capture::{ACT_URI, Uplink};
use crate::error::unavailable;
use crate::media::Inner;
use crate::metrics::{self, Way};
use crate::publisher::{Negotiation, Publisher};
use crate::ration::Rationed;
use crate::record::tap::{self, Subject};
use crate::reports::{self, LastPacket, Reports};
use crate::sdp::{Format, Offer};
use crate::stage::{Live, Publishing, Source, Stage, Track};
use crate::{Answer, MediaError, StreamEvent};
use arc_swap::ArcSwap;
use async_trait::async_trait;
use forward::sequence::Unwrap;
use forward::tracks::TRACKS_MAX;
use parking_lot::Mutex;
use rtc::interceptor::{NackGeneratorBuilder, Registry, Slot};
use rtc::rtcp::payload_feedbacks::picture_loss_indication::PictureLossIndication;
use rtc::rtp_transceiver::rtp_sender::{RTCRtpHeaderExtensionCapability, RtpCodecKind};
use rtc::rtp_transceiver::{RTCRtpTransceiverDirection, RTCRtpTransceiverInit};
use rtc::shared::marshal::Marshal;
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

/// Between two looks for missing packets; the crate's default of 100 ms is a visible freeze.
const NACK_EVERY: Duration = Duration::from_millis(20);
/// Asks for one packet before it is given up.
const NACKS_MAX: u16 = 10;
/// Between two looks at the round trip to a publisher.
const LOOK_EVERY: Duration = Duration::from_secs(2);
/// Time without STUN after which ICE reports `Disconnected`. `publisher_grace` starts after it.
const DISCONNECT_TIMEOUT: Duration = Duration::from_secs(2);

/// Asks the seller for keyframes; the gate is the track's.
struct PublisherSource {
    asks: mpsc::Sender<u8>,
}

impl Source for PublisherSource {
    fn keyframe(&self, track: u8) {
        // Full: an ask is on its way already.
        let _ = self.asks.try_send(track);
    }
}

/// What the tracks of one publication share.
struct Publication {
    media: Weak<Inner>,
    stage: Arc<Stage>,
    session: String,
    stream: String,
    number: u64,
    epoch: u32,
    formats: Vec<Format>,
    uplink: Arc<Uplink>,
    last_packet: LastPacket,
    live: Mutex<Option<Arc<Live>>>,
    asks: mpsc::Sender<u8>,
    /// Whom to ask for a keyframe of a track.
    remotes: Mutex<HashMap<u8, (Arc<dyn TrackRemote>, u32)>>,
    stop: CancellationToken,
}

/// One source of a medium: the whole of it, or a layer.
struct Incoming {
    ssrc: u32,
    live: Arc<Live>,
    track: Arc<Track>,
    unwrap: Unwrap,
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
        tokio::spawn(async move {
            let stop = publication.stop.clone();
            tokio::select! {
                () = stop.cancelled() => {}
                () = publication.take_in(track) => {}
            }
        });
    }
}

impl Publication {
    async fn take_in(self: Arc<Publication>, remote: Arc<dyn TrackRemote>) {
        let mut sources: Vec<Incoming> = Vec::new();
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
                    // A second source without a name, or more than there can be.
                    let fits = sources.is_empty() || !(layer.is_empty() || sources[0].track.layer.is_empty());
                    let source = match fits {
                        true => self.first(&remote, (ssrc, &layer), packet.header.payload_type).await,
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
            let Incoming {
                live, track, unwrap, ..
            } = &mut sources[index];
            let sequence = unwrap.extend(packet.header.sequence_number);
            let Ok(raw) = packet.marshal() else { continue };
            self.uplink.packet(track, &raw);
            metrics::packets_in(Way::Publisher, 1);
            self.stage.push(live, track, sequence, raw.freeze());
        }
    }

    /// The first packet of a track: the track joins the stream, and the first of all makes it live. `layer`: its name, if it is one of
    /// several.
    async fn first(&self, remote: &Arc<dyn TrackRemote>, (ssrc, layer): (u32, &str), payload: u8) -> Option<Incoming> {
        let media = self.media.upgrade()?;
        let format = self.formats.iter().find(|f| f.payload_type == payload)?;
        let (live, track, first) = {
            let mut held = self.live.lock();
            let first = held.is_none();
            let live = held.get_or_insert_with(|| Arc::new(self.make_live())).clone();
            let number = live.tracks.load().len() as u8;
            if number >= TRACKS_MAX {
                return None;
            }
            let gap = media.options.keyframe_gap.as_millis() as u64;
            let ring = media.options.ring_packets;
            let track = Track::new(number, format.codec, format.fmtp.clone(), ring, gap).of_layer(layer);
            let track = Arc::new(track);
            live.add(track.clone());
            (live, track, first)
        };
        self.remotes.lock().insert(track.number, (remote.clone(), ssrc));
        let current = Publishing {
            session: self.session.clone(),
            stop: self.stop.clone(),
            confirmed: false,
        };
        if first {
            let before = self.stage.publisher.lock().replace(current);
            self.stage.news.send_modify(|news| news.local = true);
            self.record(&media, &live);
            self.publish(&media, &live);
            if let Some(before) = before {
                tracing::info!(auction = %self.stage.auction, "a second publisher takes over");
                before.stop.cancel();
            }
            media
                .tell(StreamEvent::Up {
                    auction: self.stage.auction.clone(),
                    stream: self.stream.clone(),
                })
                .await;
        } else if self.is_current() {
            self.publish(&media, &live);
        }
        if format.codec.is_video() {
            self.stage.ask_keyframe(&live, &track);
        }
        Some(Incoming {
            ssrc,
            live,
            track,
            unwrap: Unwrap::default(),
        })
    }

    fn make_live(&self) -> Live {
        Live {
            id: self.stream.clone(),
            number: self.number,
            epoch: self.epoch,
            origin: true,
            tracks: ArcSwap::default(),
            source: Box::new(PublisherSource {
                asks: self.asks.clone(),
            }),
            tap: OnceLock::new(),
        }
    }

    /// Starts the stream's recording, if this node records.
    fn record(&self, media: &Inner, live: &Arc<Live>) {
        let Some(how) = &media.options.record else { return };
        let subject = Subject {
            auction: &self.stage.auction,
            live,
            video: self.formats.iter().any(|format| format.codec.is_video()),
            stop: self.stop.clone(),
        };
        tap::start(how, subject, media.clock, &media.tasks);
    }

    fn publish(&self, media: &Inner, live: &Arc<Live>) {
        media.carrier.register(&self.stage, live);
        self.stage.set_live(Some(live.clone()));
    }

    fn is_current(&self) -> bool {
        self.stage
            .publisher
            .lock()
            .as_ref()
            .is_some_and(|p| p.session == self.session)
    }

    /// The publisher is gone; `reason` is for the log.
    async fn end(&self, reason: &str) {
        self.stop.cancel();
        let current = {
            let mut publisher = self.stage.publisher.lock();
            let current = publisher.as_ref().is_some_and(|p| p.session == self.session);
            if current {
                *publisher = None;
            }
            current
        };
        self.stage.pins.fetch_sub(1, Ordering::AcqRel);
        metrics::publishers(-1.0);
        let Some(media) = self.media.upgrade() else { return };
        // A shutdown also cancels the publication and closes its connection, so it takes precedence.
        let reason = if media.stop.is_cancelled() {
            "node shutdown"
        } else {
            reason
        };
        tracing::info!(
            auction = %self.stage.auction,
            stream = self.stream,
            epoch = self.epoch,
            reason,
            drain_ms = media.drain_ms(),
            "publisher ended"
        );
        media.publishers.lock().remove(&self.session);
        if current {
            self.stage.clear_live(&self.stream);
            self.stage.news.send_modify(|news| news.local = false);
            media
                .tell(StreamEvent::Down {
                    auction: self.stage.auction.clone(),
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
    mut asks: mpsc::Receiver<u8>,
    (grace, handshake): (Duration, Duration),
) {
    let mut deadline = Some(Instant::now() + handshake);
    let mut look = tokio::time::interval(LOOK_EVERY);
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
            _ = look.tick() => {
                if let Some(took) = reports::round_trip(&connection).await {
                    publication.uplink.round_trip(took);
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
            Some(track) = asks.recv() => {
                let remote = publication.remotes.lock().get(&track).cloned();
                if let Some((remote, media_ssrc)) = remote {
                    metrics::keyframe_ask(Way::Publisher);
                    let ask = PictureLossIndication { sender_ssrc: 0, media_ssrc };
                    let _ = remote.write_rtcp(vec![Box::new(ask)]).await;
                }
            }
        }
    };
    publication.end(reason).await;
    let _ = connection.close().await;
}

async fn build(
    media: &Inner,
    formats: &[Format],
    handler: Arc<Handler>,
    uplink: &Arc<Uplink>,
) -> Result<Arc<dyn PeerConnection>, MediaError> {
    let options = &media.options;
    let mut engine = accept::engine(formats).map_err(unavailable)?;
    configure_simulcast_extension_headers(&mut engine).map_err(unavailable)?;
    for kind in [RtpCodecKind::Video, RtpCodecKind::Audio] {
        let capability = RTCRtpHeaderExtensionCapability { uri: ACT_URI.into() };
        engine
            .register_header_extension(capability, kind, None)
            .map_err(unavailable)?;
    }
    let nack = NackGeneratorBuilder::new()
        .with_size(1024)
        .with_interval(NACK_EVERY)
        .with_max_nacks_per_packet(NACKS_MAX)
        .build();
    let last_packet = handler.publication.last_packet.clone();
    let registry = Registry::new()
        .with(Slot::NackGenerator, nack)
        .with(reports::SLOT, Reports::new(uplink.clone(), last_packet));
    let registry = configure_rtcp_reports(registry);
    let registry = configure_twcc_receiver_only(registry, &mut engine).map_err(unavailable)?;
    let settings = SettingEngineBuilder::new()
        // It is on by default, opens a multicast socket per connection, and fails where there is no multicast route.
        .with_multicast_dns_mode(rtc::ice::mdns::MulticastDnsMode::Disabled)
        .with_include_loopback_candidate(true)
        .with_ice_timeouts(
            Some(DISCONNECT_TIMEOUT),
            // Zero disables `Failed`, which would drop the candidate pair while media flows. `supervise` has the timeouts.
            Some(Duration::ZERO),
            Some(Duration::from_secs(1)),
        )
        .build();
    let berth = media.berths.next(options).ok_or(MediaError::Busy("publisher ports"))?;
    let connection = PeerConnectionBuilder::new()
        .with_media_engine(engine)
        .with_interceptor_registry(registry)
        .with_setting_engine(settings)
        .with_runtime(Arc::new(Rationed))
        .with_handler(handler)
        .with_udp_addrs(berth)
        .build()
        .await
        .map_err(unavailable)?;
    Ok(Arc::new(connection))
}

/// Answers a publisher's first offer: with a receiver for each medium.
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

/// Takes a seller's offer for a stage, which the caller has pinned.
pub(crate) async fn publish(
    media: &Arc<Inner>,
    stage: Arc<Stage>,
    session: String,
    stream: String,
    offer: &str,
) -> Result<Answer, MediaError> {
    let parsed = Offer::parse(offer, media.options.sdp_max)?;
    let kinds = accept::kinds(&parsed)?;
    let (asks, asked) = mpsc::channel(8);
    let publication = Arc::new(Publication {
        media: Arc::downgrade(media),
        stage,
        session: session.clone(),
        stream,
        number: rand::random(),
        epoch: media.epoch.fetch_add(1, Ordering::Relaxed),
        formats: accept::formats(&parsed),
        uplink: Uplink::new(media.clock, offer),
        last_packet: LastPacket::default(),
        live: Mutex::new(None),
        asks,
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
    let connection = build(media, &publication.formats, handler, &publication.uplink).await?;
    let negotiation = Negotiation {
        connection: connection.clone(),
        gathered,
        announce: media.options.announce,
    };
    let sdp = match negotiate(&negotiation, offer, &kinds).await {
        Ok(sdp) => sdp,
        Err(error) => {
            let _ = connection.close().await;
            return Err(error);
        }
    };
    let publisher = Publisher::new(negotiation, publication.stop.clone(), offer, &parsed);
    media.publishers.lock().insert(session.clone(), Arc::new(publisher));
    metrics::publishers(1.0);
    // From here on the pin is the publication's; its end takes it away.
    publication.stage.pins.fetch_add(1, Ordering::AcqRel);
    let times = (media.options.publisher_grace, media.options.handshake_max);
    media
        .tasks
        .spawn(supervise(publication, connection, states, asked, times));
    Ok(Answer { session, sdp })
}
