//! A viewer: its transport, its stage, and its legs, one for the picture and one for the sound (`leg`).
//!
//! Whatever the stage's stream becomes (another publisher's, one with more tracks, none), the viewer follows; which layer of the
//! picture it has follows from what it asked for and what gets through (`climb`).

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

/// Retransmissions to one viewer between two reports: a viewer's asks must not multiply its stream.
const RETRANSMITS_MAX: u32 = 1_000;
const REPORT_EVERY: Duration = Duration::from_secs(1);
/// Seconds from 1900 to 1970.
const NTP_EPOCH: u64 = 2_208_988_800;

/// Packets gathered from rings during one wake: viewers at the same place share them. Kept from wake to wake, for its room.
#[derive(Default)]
pub(crate) struct Batches {
    /// The first `used` are of this wake.
    batches: Vec<Batch>,
    used: usize,
}

#[derive(Default)]
pub(crate) struct Batch {
    track: u8,
    from: u64,
    /// One past the newest.
    pub(crate) until: u64,
    pub(crate) packets: Vec<(u64, Arc<Stored>)>,
}

impl Batches {
    /// The wake is served: its packets are let go.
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

/// What one pump did.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Pumped {
    /// Packets that went out.
    pub(crate) sent: u64,
    /// When the first of the live ones came in.
    pub(crate) oldest: Option<Instant>,
    /// There is more of the past to send, a moment later.
    pub(crate) owes: bool,
}

/// One viewer.
pub(crate) struct Viewer {
    pub(crate) number: u64,
    pub(crate) transport: Box<dyn ViewerTransport>,
    pub(crate) since: Instant,
    presence: Presence,
    live: Option<Arc<Live>>,
    legs: Vec<Leg>,
    climb: Climb,
    retransmits: u32,
    /// The round trip, as its reports tell it, ms.
    rtt: u64,
    reported: Instant,
    /// Where its picture is, for its page.
    pub(crate) shown: Arc<Shown>,
}

/// A viewer counts as demand from its offer on, so that a relay asks its parent while the handshake runs; and until it
/// is dropped, whatever the way.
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

    /// The handshake is through.
    pub(crate) fn opened(&self) {
        metrics::joined(self.since.elapsed());
    }

    /// Follows the stage's stream: a change of it, or a track that showed itself.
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

    /// Sends what is new.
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

    /// Asks for another layer of the picture, where there are several.
    pub(crate) fn choose(&mut self, choice: Choice, clock: Clock) {
        self.climb.choice = choice;
        self.look(clock);
    }

    /// The viewer tells which packets came, and when.
    pub(crate) fn hears(&mut self, feedback: &Feedback, clock: Clock) {
        let Some(sight) = self.climb.hears(feedback) else {
            return;
        };
        // On its way down already: what is too much is what it still gets.
        let sinks = sight.strained && self.legs.iter().any(Leg::sinks);
        let layers = self.layers(clock);
        if !sinks {
            self.climb.sight(sight, &layers, clock.ms());
        }
        self.seek(&layers, clock);
    }

    /// The viewer does without so many layers: its lane has too much to send.
    pub(crate) fn spare(&mut self, layers: u8) {
        self.climb.spared = layers;
    }

    /// Finds out which layer the viewer is to have, and goes for it.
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
            // What is gone is lower than nothing: its viewer waits for a picture.
            let higher = place(held.number).is_some_and(|held| place(track.number) > Some(held));
            leg.aim(&self.presence.stage, live, &track, higher, clock);
        }
    }

    /// Answers a NACK from the shared ring.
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

    /// The viewer reports on a stream of ours: by that the round trip is known.
    pub(crate) fn heard(&mut self, ssrc: u32, last: u32, held: u32) {
        let ours = self.legs.iter().any(|leg| leg.terms.ssrc == ssrc);
        if let (true, Some(now)) = (ours, ntp_now())
            && let Some(trip) = round_trip((now >> 16) as u32, last, held)
        {
            self.rtt = trip;
        }
    }

    /// The viewer's decoder needs a keyframe.
    pub(crate) fn ask_keyframe(&self, ssrc: u32) {
        let leg = self.legs.iter().find(|leg| leg.terms.ssrc == ssrc);
        if let (Some(live), Some(track)) = (&self.live, leg.and_then(Leg::needs)) {
            self.presence.stage.ask_keyframe(live, track);
        }
    }

    /// Sends reports when they are due: by them the viewer's player aligns sound and picture. A report names the RTP time of
    /// what is captured at that moment, not of what has come: a track that is held up on the way is late, and no less in step.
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

/// The wall's time as NTP has it, 32.32.
fn ntp_now() -> Option<u64> {
    let wall = SystemTime::now().duration_since(UNIX_EPOCH).ok()?;
    Some(((wall.as_secs() + NTP_EPOCH) << 32) | ((u64::from(wall.subsec_nanos()) << 32) / 1_000_000_000))
}
