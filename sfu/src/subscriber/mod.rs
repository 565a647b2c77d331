//! `Viewer`: one WHEP session, with its transport and up to one audio and one video downtrack.
//!
//! A viewer stays attached to its hub while the stream gains tracks, ends or is replaced. `layer_allocator` chooses its
//! simulcast layer.

mod downtrack;
pub(crate) mod layer_allocator;
pub(crate) mod rtcp;

pub(crate) use downtrack::audio::AudioBatching;

use crate::metrics::{self, PeerKind};
use crate::net::send_batch::SendBatch;
use crate::signaling::subscriber_answer::NegotiatedMedia;
use crate::stream::capture_time::ViewerTimeline;
use crate::stream::{LiveStream, MediaClock, StoredPacket, StreamHub, Track};
use crate::subscriber::downtrack::{DownTrack, SendContext};
use crate::subscriber::layer_allocator::{LayerAllocator, LayerPreference};
use crate::subscriber::rtcp::{NackList, RtcpMessage, SenderInfo, sender_report};
use crate::transport::ViewerTransport;
use forward::congestion::ladder::Quality;
use forward::congestion::twcc::TwccFeedback;
use forward::subscriber::retransmit::{RTT_DEFAULT_MS, RetransmitDecision, round_trip};
use std::sync::Arc;
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

/// Maximum retransmissions per viewer and report interval, which limits the CPU that NACKs can cost.
const RETRANSMITS_MAX: u32 = 1_000;
const REPORT_INTERVAL: Duration = Duration::from_secs(1);
/// Seconds from the NTP epoch (1900) to the Unix epoch (1970).
const NTP_EPOCH: u64 = 2_208_988_800;

/// Packets read from the rings during one wakeup, shared by viewers with the same cursor. Its buffers are reused.
#[derive(Default)]
pub(crate) struct ReadCache {
    /// Only the first `used` entries are valid.
    reads: Vec<PacketRange>,
    used: usize,
}

#[derive(Default)]
pub(crate) struct PacketRange {
    track: u8,
    from: u64,
    packets_max: usize,
    /// One past the track's newest sequence number, even if `packets_max` ends the range earlier.
    pub(crate) until: u64,
    pub(crate) packets: Vec<(u64, Arc<StoredPacket>)>,
}

impl ReadCache {
    /// Releases the packets and keeps the buffers.
    pub(crate) fn clear(&mut self) {
        for batch in &mut self.reads[..self.used] {
            batch.packets.clear();
        }
        self.used = 0;
    }

    /// The first `packets_max` stored packets at or after `from`.
    pub(crate) fn gather(&mut self, track: &Track, from: u64, packets_max: usize) -> &PacketRange {
        let known = self.reads[..self.used]
            .iter()
            .position(|b| b.track == track.number && b.from == from && b.packets_max == packets_max);
        let index = known.unwrap_or_else(|| {
            if self.used == self.reads.len() {
                self.reads.push(PacketRange::default());
            }
            self.reads[self.used].fill(track, from, packets_max);
            self.used += 1;
            self.used - 1
        });
        &self.reads[index]
    }
}

impl PacketRange {
    fn fill(&mut self, track: &Track, from: u64, packets_max: usize) {
        self.track = track.number;
        self.from = from;
        self.packets_max = packets_max;
        track.read(|state| {
            self.until = state.ring.newest().map_or(from, |newest| newest + 1).max(from);
            let numbers = from.max(state.ring.oldest())..self.until;
            let stored = numbers.filter_map(|number| state.ring.get(number).map(|packet| (number, packet.clone())));
            self.packets.extend(stored.take(packets_max));
        });
    }
}

/// A worker's reused buffers for incoming RTCP.
#[derive(Default)]
pub(crate) struct RtcpBuffers {
    compound: Vec<u8>,
    twcc: TwccFeedback,
}

/// The result of `Viewer::send_pending`.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct SendOutcome {
    /// Packets sent.
    pub(crate) sent: u64,
    /// Arrival time of the oldest live packet sent.
    pub(crate) oldest: Option<Instant>,
    /// Whether video or a probe is waiting for this viewer's send budget.
    pub(crate) has_more: bool,
    /// When the audio that is still waiting for video must be sent.
    pub(crate) audio_due: Option<Instant>,
}

impl SendOutcome {
    fn note_arrival(&mut self, at: Instant) {
        self.oldest = Some(self.oldest.map_or(at, |oldest| oldest.min(at)));
    }

    /// Adds another viewer's outcome.
    pub(crate) fn include(&mut self, other: SendOutcome) {
        self.sent += other.sent;
        self.oldest = self.oldest.into_iter().chain(other.oldest).min();
        self.audio_due = self.audio_due.into_iter().chain(other.audio_due).min();
    }
}

/// One WHEP session.
pub(crate) struct Viewer {
    pub(crate) number: u64,
    pub(crate) transport: Box<dyn ViewerTransport>,
    pub(crate) created_at: Instant,
    guard: ViewerGuard,
    live: Option<Arc<LiveStream>>,
    downtracks: Vec<DownTrack>,
    allocator: LayerAllocator,
    retransmits: u32,
    /// Round-trip time from the viewer's receiver reports.
    rtt_ms: u64,
    reported_at: Instant,
    /// Shared with `Media::capture_info`.
    pub(crate) timeline: Arc<ViewerTimeline>,
}

/// Counts a viewer towards its hub's demand until dropped. It is created with the offer, so that a relay subscribes to
/// its parent during the handshake.
pub(crate) struct ViewerGuard {
    hub: Arc<StreamHub>,
    /// The frame height that the viewer wants. 0 until its first layer selection, so that a small screen's preference
    /// usually arrives before the viewer resumes any layer.
    height: u16,
}

impl ViewerGuard {
    pub(crate) fn new(hub: &Arc<StreamHub>) -> ViewerGuard {
        hub.demand(|demand| demand.add_viewer());
        metrics::viewers(1.0);
        ViewerGuard {
            hub: hub.clone(),
            height: 0,
        }
    }

    fn set_height(&mut self, height: u16) {
        let before = std::mem::replace(&mut self.height, height);
        if before != height {
            self.hub.demand.lock().change_viewer_height(before, height);
        }
    }
}

impl Drop for ViewerGuard {
    fn drop(&mut self) {
        self.set_height(0);
        self.hub.demand(|demand| demand.remove_viewer());
        metrics::viewers(-1.0);
    }
}

impl Viewer {
    pub(crate) fn new(
        number: u64,
        transport: Box<dyn ViewerTransport>,
        guard: ViewerGuard,
        mut negotiated: Vec<NegotiatedMedia>,
        now: Instant,
    ) -> Viewer {
        // Video goes first, because only the last datagram of a GSO batch may be shorter.
        negotiated.sort_by_key(|media| !media.video);
        Viewer {
            number,
            transport,
            created_at: now,
            guard,
            live: None,
            downtracks: negotiated.into_iter().map(DownTrack::new).collect(),
            allocator: LayerAllocator::default(),
            retransmits: 0,
            rtt_ms: RTT_DEFAULT_MS,
            reported_at: now,
            timeline: Arc::default(),
        }
    }

    pub(crate) fn hub(&self) -> &Arc<StreamHub> {
        &self.guard.hub
    }

    /// Records the completion of the handshake.
    pub(crate) fn record_join(&self) {
        metrics::joined(self.created_at.elapsed());
    }

    /// Binds the downtracks after the hub's stream has changed or gained a track.
    fn bind_tracks(&mut self, clock: MediaClock) {
        let live = self.guard.hub.live.load_full();
        let same = match (&self.live, &live) {
            (Some(current), Some(live)) => Arc::ptr_eq(current, live),
            (None, None) => true,
            _ => false,
        };
        if !same {
            self.downtracks.iter_mut().for_each(DownTrack::unbind);
            self.live = live;
        }
        let Some(live) = &self.live else { return };
        for downtrack in self
            .downtracks
            .iter_mut()
            .filter(|downtrack| downtrack.track().is_none())
        {
            let hub = &self.guard.hub;
            if !downtrack.negotiated.video {
                if let Some(track) = live.tracks.load().iter().find(|track| !track.codec.is_video()) {
                    downtrack.bind(hub, track, clock);
                }
                continue;
            }
            let Some(first) = self.allocator.allocate(live, &live.layers(clock.ms()), clock) else {
                continue;
            };
            if !downtrack.bind(hub, &first.track, clock) {
                continue;
            }
            self.allocator.congestion.set_twcc(downtrack.has_twcc());
            if first.quality == Quality::Paused {
                downtrack.pause(hub, &first.track);
                continue;
            }
            downtrack.start(Instant::now());
            if !downtrack.is_forwarding() {
                hub.request_keyframe(live, &first.track);
            }
        }
    }

    /// Queues new packets of every downtrack.
    pub(crate) fn send_pending(
        &mut self,
        clock: MediaClock,
        audio_batching: Option<AudioBatching>,
        reads: &mut ReadCache,
        out: &mut SendBatch,
    ) -> SendOutcome {
        self.bind_tracks(clock);
        let Viewer {
            downtracks,
            transport,
            live,
            guard,
            timeline,
            allocator,
            ..
        } = self;
        allocator.congestion.advance(clock.us());
        let mut ctx = SendContext {
            transport: transport.as_mut(),
            congestion: &mut allocator.congestion,
            is_retransmission: false,
            out,
            audio_batching,
        };
        let mut outcome = SendOutcome::default();
        for downtrack in downtracks {
            if downtrack.negotiated.video && ctx.congestion.is_behind() {
                downtrack.skip_backlog(&guard.hub);
            }
            let lost = downtrack.send_pending(reads, &mut ctx, &mut outcome);
            let Some(track) = downtrack.track() else { continue };
            if let (true, Some(live)) = (lost, &live) {
                guard.hub.request_keyframe(live, track);
            }
            if downtrack.negotiated.video && (downtrack.is_forwarding() || downtrack.is_paused()) {
                timeline.set(track, downtrack.offsets.timestamp(0));
                timeline.set_video_paused(downtrack.is_paused());
                downtrack.pad(&mut ctx);
                outcome.has_more |= ctx.congestion.is_probing();
            }
        }
        outcome
    }

    pub(crate) fn set_layer_preference(&mut self, preference: LayerPreference, clock: MediaClock) {
        self.allocator.preference = preference;
        self.select_layer(clock);
    }

    /// Decrypts and handles an SRTCP datagram. Returns true if it contains a BYE.
    pub(crate) fn on_srtcp(
        &mut self,
        datagram: &[u8],
        buffers: &mut RtcpBuffers,
        clock: MediaClock,
        out: &mut SendBatch,
    ) -> bool {
        let RtcpBuffers { compound, twcc } = buffers;
        if !self.transport.receive_rtcp(Instant::now(), datagram, compound) {
            return false;
        }
        self.allocator.congestion.advance(clock.us());
        let mut is_leaving = false;
        for message in rtcp::read(compound) {
            match message {
                RtcpMessage::Nack { ssrc, list } => self.on_nack(ssrc, list, clock, out),
                RtcpMessage::ReceptionReport {
                    ssrc,
                    fraction_lost,
                    lsr,
                    dlsr,
                } => self.on_reception_report(ssrc, fraction_lost, lsr, dlsr, clock),
                RtcpMessage::Twcc(body) => {
                    if twcc.parse(body) && self.allocator.congestion.on_feedback(twcc) {
                        self.update_target(clock);
                    }
                }
                RtcpMessage::Keyframe { ssrc } => self.on_keyframe_request(ssrc),
                RtcpMessage::Bye => is_leaving = true,
            }
        }
        is_leaving
    }

    /// Sets the number of layers to drop because the worker is overloaded.
    pub(crate) fn set_shed_layers(&mut self, layers: u8) {
        self.allocator.shed_layers = layers;
    }

    /// Selects the viewer's layer, starts switching to it, and updates the hub's demand for layers.
    pub(crate) fn select_layer(&mut self, clock: MediaClock) {
        let has_video = self.downtracks.iter().any(|downtrack| downtrack.negotiated.video);
        if let Some(live) = self.live.as_ref().filter(|_| has_video) {
            self.guard.set_height(self.allocator.wanted_height(live, clock.ms()));
        }
        self.update_target(clock);
    }

    fn update_target(&mut self, clock: MediaClock) {
        let Some(live) = &self.live else { return };
        let Some(downtrack) = self.downtracks.iter_mut().find(|downtrack| downtrack.negotiated.video) else {
            return;
        };
        let Some(current) = downtrack.track().map(|track| track.number) else {
            return;
        };
        let layers = live.layers(clock.ms());
        let Some(target) = self.allocator.allocate(live, &layers, clock) else {
            return;
        };
        if target.quality == Quality::Paused {
            downtrack.pause(&self.guard.hub, &target.track);
            return;
        }
        downtrack.temporal.set_base_only(target.quality == Quality::BaseFrames);
        let rank = |number| layers.iter().position(|layer| layer.track == number);
        // Leaving an inactive layer is not an upswitch: the viewer has no video, so the keyframe is requested at once.
        let higher =
            downtrack.is_paused() || rank(current).is_some_and(|current| rank(target.track.number) > Some(current));
        downtrack.set_target(&self.guard.hub, live, &target.track, higher, clock);
    }

    /// Serves a NACK for video from the shared ring.
    fn on_nack(&mut self, ssrc: u32, list: NackList<'_>, clock: MediaClock, out: &mut SendBatch) {
        let Viewer {
            downtracks,
            transport,
            allocator,
            retransmits,
            rtt_ms,
            ..
        } = self;
        let mut ctx = SendContext {
            transport: transport.as_mut(),
            congestion: &mut allocator.congestion,
            is_retransmission: true,
            out,
            audio_batching: None,
        };
        let now = clock.ms();
        let Some(downtrack) = downtracks
            .iter_mut()
            .find(|downtrack| downtrack.negotiated.ssrc == ssrc)
        else {
            return;
        };
        let Some(track) = downtrack
            .track()
            .filter(|_| downtrack.negotiated.video && !downtrack.is_paused())
            .cloned()
        else {
            return;
        };
        let mut sent = 0;
        for number in list.numbers() {
            if *retransmits >= RETRANSMITS_MAX || !ctx.congestion.on_nack() {
                metrics::dropped("retransmits");
                break;
            }
            let Some(source) = downtrack.offsets.source_sequence(number) else {
                continue;
            };
            let Some(stored) = track.read(|state| state.ring.get(source).cloned()) else {
                continue;
            };
            match downtrack.resend_limiter.on_nack(source, now, *rtt_ms) {
                RetransmitDecision::Send => {}
                RetransmitDecision::InFlight => continue,
                RetransmitDecision::Exhausted => {
                    metrics::dropped("resends");
                    continue;
                }
            }
            *retransmits += 1;
            downtrack.on_nack_served(source, &stored, clock);
            sent += u64::from(downtrack.retransmit(&track, source, &stored, &mut ctx));
        }
        metrics::retransmitted(PeerKind::Viewer, sent);
    }

    /// Updates the loss and round-trip time from a reception report block (RFC 3550, section 6.4.1).
    fn on_reception_report(&mut self, ssrc: u32, fraction_lost: u8, lsr: u32, dlsr: u32, clock: MediaClock) {
        let mut downtracks = self.downtracks.iter();
        let Some(downtrack) = downtracks.find(|downtrack| downtrack.negotiated.ssrc == ssrc) else {
            return;
        };
        let rtt_ms = ntp_now().and_then(|now| round_trip((now >> 16) as u32, lsr, dlsr));
        self.rtt_ms = rtt_ms.unwrap_or(self.rtt_ms);
        if downtrack.negotiated.video {
            self.allocator.congestion.on_receiver_report(fraction_lost, rtt_ms);
        }
        // Browsers report on video more often than on audio, so its loss protects the audio too. Loss before this node
        // does not count: every viewer reports it, and RED would not help.
        if fraction_lost > 0
            && !downtrack.has_upstream_loss(clock.ms())
            && let Some(audio) = self.downtracks.iter_mut().find(|downtrack| !downtrack.negotiated.video)
        {
            audio.on_loss_report(fraction_lost);
        }
    }

    /// Moves the video's playout delay towards what the links need.
    pub(crate) fn update_playout_delay(&mut self, now_ms: u64) {
        for downtrack in &mut self.downtracks {
            downtrack.update_playout_delay(self.rtt_ms, now_ms);
        }
    }

    /// Handles a PLI or FIR.
    fn on_keyframe_request(&self, ssrc: u32) {
        let downtrack = self
            .downtracks
            .iter()
            .find(|downtrack| downtrack.negotiated.ssrc == ssrc);
        if let (Some(live), Some(track)) = (&self.live, downtrack.and_then(DownTrack::keyframe_track)) {
            self.guard.hub.request_keyframe(live, track);
        }
    }

    /// Sends sender reports when they are due. Players use them for lip sync. A report carries the RTP timestamp being
    /// captured now, not the latest one received, so that a track delayed upstream stays in sync.
    pub(crate) fn send_reports(&mut self, now: Instant, clock: MediaClock, out: &mut SendBatch) {
        if now < self.reported_at + REPORT_INTERVAL {
            return;
        }
        self.reported_at = now;
        self.retransmits = 0;
        let Some(ntp) = ntp_now() else { return };
        for downtrack in &self.downtracks {
            let Some(track) = downtrack.track().filter(|_| downtrack.is_forwarding()) else {
                continue;
            };
            let Some(mapping) = track.capture.mapping() else {
                continue;
            };
            let report = SenderInfo {
                ssrc: downtrack.negotiated.ssrc,
                ntp,
                timestamp: downtrack.offsets.timestamp(mapping.rtp(clock.us_at(now))),
                packets: downtrack.packets,
                octets: downtrack.octets,
            };
            self.transport.send_rtcp(&sender_report(report), out);
        }
    }
}

/// Wall-clock time as a 32.32 NTP timestamp.
fn ntp_now() -> Option<u64> {
    let wall = SystemTime::now().duration_since(UNIX_EPOCH).ok()?;
    Some(((wall.as_secs() + NTP_EPOCH) << 32) | ((u64::from(wall.subsec_nanos()) << 32) / 1_000_000_000))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::fixtures::{hub_with_layer, viewer};
    use crate::transport::ice_lite::DtlsIdentity;
    use forward::Codec;

    #[test]
    fn demand_follows_the_preference_while_the_layer_is_not_sent() {
        let (hub, live, ..) = hub_with_layer("q");
        let paused = Track::new(1, Codec::Vp8, String::new(), 64, 0).with_layer("f");
        paused.set_parent_stats(0, 720);
        live.add(Arc::new(paused));
        let (identity, clock) = (Arc::new(DtlsIdentity::generate().unwrap()), MediaClock(Instant::now()));
        let mut viewer = viewer(1, &hub, &identity, "127.0.0.1:9".parse().unwrap());
        let wanted = || hub.demand.lock().max_height();
        assert_eq!(wanted(), 1, "nothing is wanted during the handshake");
        viewer.bind_tracks(clock);
        for (preference, expect) in [
            (LayerPreference::Best, u16::MAX),
            (LayerPreference::MaxHeight(200), 200),
            (LayerPreference::Layer("f".into()), 720),
            // This layer's height is unknown.
            (LayerPreference::Layer("q".into()), u16::MAX),
        ] {
            viewer.set_layer_preference(preference.clone(), clock);
            assert_eq!(wanted(), expect, "{preference:?}");
        }
        drop(viewer);
        assert_eq!(wanted(), 1);
    }
}
