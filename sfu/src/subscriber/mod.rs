//! `Viewer`: one WHEP session, with its transport and up to one audio and one video downtrack.
//!
//! A viewer stays attached to its hub while the stream gains tracks, ends or is replaced. `layer_allocator` chooses its
//! simulcast layer.

mod downtrack;
pub(crate) mod layer_allocator;
pub(crate) mod rtcp;

use crate::metrics::{self, Way};
use crate::net::send_batch::Outbox;
use crate::signaling::subscriber_answer::LegTerms;
use crate::stream::capture_time::Place as Shown;
use crate::stream::{Clock, Live, Stage, Stored, Track};
use crate::subscriber::downtrack::{Leg, Wire};
use crate::subscriber::layer_allocator::{Choice, Climb};
use crate::subscriber::rtcp::{Report, sender_report};
use crate::transport::ViewerTransport;
use forward::feedback::Feedback;
use forward::layers::Layer;
use forward::resend::{Answer, RTT_UNKNOWN, round_trip};
use std::sync::Arc;
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

/// Maximum retransmissions per viewer and report interval, which limits amplification by NACKs.
const RETRANSMITS_MAX: u32 = 1_000;
const REPORT_EVERY: Duration = Duration::from_secs(1);
/// Seconds from the NTP epoch (1900) to the Unix epoch (1970).
const NTP_EPOCH: u64 = 2_208_988_800;

/// Packets read from the rings during one wakeup, shared by viewers with the same cursor. Its buffers are reused.
#[derive(Default)]
pub(crate) struct Batches {
    /// Only the first `used` entries are valid.
    batches: Vec<Batch>,
    used: usize,
}

#[derive(Default)]
pub(crate) struct Batch {
    track: u8,
    from: u64,
    /// One past the newest sequence number.
    pub(crate) until: u64,
    pub(crate) packets: Vec<(u64, Arc<Stored>)>,
}

impl Batches {
    /// Releases the packets and keeps the buffers.
    pub(crate) fn clear(&mut self) {
        for batch in &mut self.batches[..self.used] {
            batch.packets.clear();
        }
        self.used = 0;
    }

    pub(crate) fn gather(&mut self, track: &Track, from: u64) -> &Batch {
        let known = self.batches[..self.used]
            .iter()
            .position(|b| b.track == track.number && b.from == from);
        let index = known.unwrap_or_else(|| {
            if self.used == self.batches.len() {
                self.batches.push(Batch::default());
            }
            self.batches[self.used].fill(track, from);
            self.used += 1;
            self.used - 1
        });
        &self.batches[index]
    }
}

impl Batch {
    fn fill(&mut self, track: &Track, from: u64) {
        (self.track, self.from) = (track.number, from);
        track.read(|state| {
            self.until = state.ring.newest().map_or(from, |newest| newest + 1).max(from);
            for number in from.max(state.ring.oldest())..self.until {
                self.packets
                    .extend(state.ring.get(number).map(|packet| (number, packet.clone())));
            }
        });
    }
}

/// The result of `Viewer::send_pending`.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Pumped {
    /// Packets sent.
    pub(crate) sent: u64,
    /// Arrival time of the oldest live packet sent.
    pub(crate) oldest: Option<Instant>,
    /// Whether a paced GOP replay has more to send.
    pub(crate) owes: bool,
}

/// One WHEP session.
pub(crate) struct Viewer {
    pub(crate) number: u64,
    pub(crate) transport: Box<dyn ViewerTransport>,
    pub(crate) since: Instant,
    presence: Presence,
    live: Option<Arc<Live>>,
    legs: Vec<Leg>,
    climb: Climb,
    retransmits: u32,
    /// Round-trip time from the viewer's receiver reports.
    rtt: u64,
    reported: Instant,
    /// Shared with `Media::capture_info`.
    pub(crate) shown: Arc<Shown>,
}

/// Counts a viewer towards its hub's demand until dropped. It is created with the offer, so that a relay subscribes to
/// its parent during the handshake.
pub(crate) struct Presence {
    stage: Arc<Stage>,
}

impl Presence {
    pub(crate) fn new(stage: &Arc<Stage>) -> Presence {
        stage.demand(|demand| demand.viewer_came());
        metrics::viewers(1.0);
        Presence { stage: stage.clone() }
    }
}

impl Drop for Presence {
    fn drop(&mut self) {
        self.stage.demand(|demand| demand.viewer_left());
        metrics::viewers(-1.0);
    }
}

impl Viewer {
    pub(crate) fn new(
        number: u64,
        transport: Box<dyn ViewerTransport>,
        presence: Presence,
        terms: Vec<LegTerms>,
        now: Instant,
    ) -> Viewer {
        let hears = terms.iter().any(LegTerms::can_count);
        Viewer {
            number,
            transport,
            since: now,
            presence,
            live: None,
            legs: terms.into_iter().map(Leg::new).collect(),
            climb: Climb::new(hears),
            retransmits: 0,
            rtt: RTT_UNKNOWN,
            reported: now,
            shown: Arc::default(),
        }
    }

    pub(crate) fn stage(&self) -> &Arc<Stage> {
        &self.presence.stage
    }

    /// Records the completion of the handshake.
    pub(crate) fn opened(&self) {
        metrics::joined(self.since.elapsed());
    }

    /// Binds the downtracks after the hub's stream has changed or gained a track.
    fn follow(&mut self, clock: Clock) {
        let live = self.presence.stage.live.load_full();
        let same = match (&self.live, &live) {
            (Some(held), Some(live)) => Arc::ptr_eq(held, live),
            (None, None) => true,
            _ => false,
        };
        if !same {
            self.legs.iter_mut().for_each(Leg::unbind);
            self.live = live;
        }
        let Some(live) = &self.live else { return };
        for leg in self.legs.iter_mut().filter(|leg| leg.track().is_none()) {
            let layers = if leg.terms.video {
                live.layers(clock.ms())
            } else {
                Vec::new()
            };
            let first = match layers.is_empty() {
                true => None,
                false => self.climb.aim(live, &layers, clock.ms()),
            };
            let tracks = live.tracks.load();
            let fits = |t: &&Arc<Track>| match first {
                Some(number) => t.number == number,
                None => t.codec.is_video() == leg.terms.video,
            };
            let Some(track) = tracks.iter().find(fits) else {
                continue;
            };
            let stage = &self.presence.stage;
            if leg.bind(stage, track, clock) && track.codec.is_video() {
                leg.start(Instant::now());
                if !leg.is_following() {
                    stage.ask_keyframe(live, track);
                }
            }
        }
    }

    /// Queues new packets of every downtrack.
    pub(crate) fn pump(&mut self, clock: Clock, batches: &mut Batches, out: &mut Outbox) -> Pumped {
        self.follow(clock);
        let Viewer {
            legs,
            transport,
            live,
            presence,
            shown,
            climb,
            ..
        } = self;
        let mut wire = Wire {
            transport: transport.as_mut(),
            climb,
            out,
            clock,
        };
        let mut pumped = Pumped::default();
        for leg in legs {
            let lost = leg.pump(batches, &mut wire, &mut pumped);
            let Some(track) = leg.track() else { continue };
            if let (true, Some(live)) = (lost, &live) {
                presence.stage.ask_keyframe(live, track);
            }
            if leg.terms.video && leg.is_following() {
                shown.is(track, leg.offsets.timestamp(0));
                leg.pad(&mut wire);
            }
        }
        pumped
    }

    pub(crate) fn choose(&mut self, choice: Choice, clock: Clock) {
        self.climb.choice = choice;
        self.look(clock);
    }

    /// Updates the bandwidth estimate and reconsiders the layer.
    pub(crate) fn hears(&mut self, feedback: &Feedback, clock: Clock) {
        let Some(sight) = self.climb.hears(feedback) else {
            return;
        };
        // While a downswitch is pending, overuse is caused by the old layer and must not trigger another one.
        let sinks = sight.strained && self.legs.iter().any(Leg::sinks);
        let layers = self.layers(clock);
        if !sinks {
            self.climb.sight(sight, &layers, clock.ms());
        }
        self.seek(&layers, clock);
    }

    /// Sets the number of layers to drop because the worker is overloaded.
    pub(crate) fn spare(&mut self, layers: u8) {
        self.climb.spared = layers;
    }

    /// Selects the viewer's layer and starts switching to it.
    pub(crate) fn look(&mut self, clock: Clock) {
        self.seek(&self.layers(clock), clock);
    }

    fn layers(&self, clock: Clock) -> Vec<Layer> {
        let live = self.live.as_ref();
        live.map(|live| live.layers(clock.ms())).unwrap_or_default()
    }

    fn seek(&mut self, layers: &[Layer], clock: Clock) {
        let Some(live) = &self.live else { return };
        let Some(leg) = self.legs.iter_mut().find(|leg| leg.terms.video) else {
            return;
        };
        let Some(held) = leg.track().filter(|track| !track.layer.is_empty()).cloned() else {
            return;
        };
        let aim = self.climb.aim(live, layers, clock.ms());
        if let Some(track) = aim.and_then(|number| live.track(number)) {
            let place = |number| layers.iter().position(|layer| layer.track == number);
            // Leaving an inactive layer is not an upswitch: the viewer has no video, so the keyframe is requested at
            // once.
            let higher = place(held.number).is_some_and(|held| place(track.number) > Some(held));
            leg.aim(&self.presence.stage, live, &track, higher, clock);
        }
    }

    /// Serves a NACK from the shared ring.
    pub(crate) fn retransmit(&mut self, ssrc: u32, numbers: &[u16], clock: Clock, out: &mut Outbox) {
        let Viewer {
            legs,
            transport,
            climb,
            retransmits,
            rtt,
            ..
        } = self;
        let mut wire = Wire {
            transport: transport.as_mut(),
            climb,
            out,
            clock,
        };
        let now = clock.ms();
        let Some(leg) = legs.iter_mut().find(|leg| leg.terms.ssrc == ssrc) else {
            return;
        };
        let Some(track) = leg.track().cloned() else { return };
        let mut sent = 0;
        for number in numbers {
            if *retransmits >= RETRANSMITS_MAX {
                metrics::dropped("retransmits");
                break;
            }
            let Some(source) = leg.offsets.source_of(*number) else {
                continue;
            };
            let Some(stored) = track.read(|state| state.ring.get(source).cloned()) else {
                continue;
            };
            match leg.resends.ask(source, now, *rtt) {
                Answer::Send => {}
                Answer::UnderWay => continue,
                Answer::GivenUp => {
                    metrics::dropped("resends");
                    continue;
                }
            }
            *retransmits += 1;
            sent += u64::from(leg.send_again(&track, source, &stored, &mut wire));
        }
        metrics::retransmitted(Way::Viewer, sent);
    }

    /// Updates the round-trip time from a reception report block (RFC 3550, section 6.4.1).
    pub(crate) fn heard(&mut self, ssrc: u32, last: u32, held: u32) {
        let ours = self.legs.iter().any(|leg| leg.terms.ssrc == ssrc);
        if let (true, Some(now)) = (ours, ntp_now())
            && let Some(trip) = round_trip((now >> 16) as u32, last, held)
        {
            self.rtt = trip;
        }
    }

    /// Handles a PLI or FIR.
    pub(crate) fn ask_keyframe(&self, ssrc: u32) {
        let leg = self.legs.iter().find(|leg| leg.terms.ssrc == ssrc);
        if let (Some(live), Some(track)) = (&self.live, leg.and_then(Leg::needs)) {
            self.presence.stage.ask_keyframe(live, track);
        }
    }

    /// Sends sender reports when they are due. Players use them for lip sync. A report carries the RTP timestamp being
    /// captured now, not the latest one received, so that a track delayed upstream stays in sync.
    pub(crate) fn report(&mut self, now: Instant, clock: Clock, out: &mut Outbox) {
        if now < self.reported + REPORT_EVERY {
            return;
        }
        self.reported = now;
        self.retransmits = 0;
        let Some(ntp) = ntp_now() else { return };
        for leg in &self.legs {
            let Some(track) = leg.track().filter(|_| leg.is_following()) else {
                continue;
            };
            let Some(line) = track.capture.line() else {
                continue;
            };
            let report = Report {
                ssrc: leg.terms.ssrc,
                ntp,
                timestamp: leg.offsets.timestamp(line.rtp(clock.us_at(now))),
                packets: leg.packets,
                octets: leg.octets,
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
