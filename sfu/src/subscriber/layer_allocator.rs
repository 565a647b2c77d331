//! Chooses a viewer's simulcast layer from its preference, its TWCC feedback and its worker's load.
//!
//! The algorithms are in `forward::bandwidth` and `forward::layers`. This file connects them and paces bandwidth
//! probes.

use crate::stream::{Clock, Live};
use forward::bandwidth::{Bandwidth, Sight};
use forward::feedback::Feedback;
use forward::layers::{Ladder, Layer, Wish};

/// Limits of the probe's token bucket, as fractions of a second at the probe rate. It may burst 1/10 s, because sending
/// happens once per frame, and it remembers up to 1/5 s of excess.
const AT_ONCE: i64 = 10;
const AHEAD: i64 = 5;
/// Smallest probe budget that is worth a packet.
const PAD_MIN: i64 = 200;

/// A viewer's upper limit on the simulcast layer.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum Choice {
    /// The highest layer that the connection sustains.
    #[default]
    Best,
    /// At most the lowest layer that has this height.
    Rows(u16),
    /// At most the layer with this RID.
    Layer(String),
}

/// One viewer's bandwidth estimation and layer selection.
pub(crate) struct Climb {
    ladder: Ladder,
    bandwidth: Bandwidth,
    pub(crate) choice: Choice,
    /// Layers to drop because the viewer's worker is overloaded.
    pub(crate) spared: u8,
    /// Token bucket of the current probe, and the time of its last refill.
    owed: i64,
    paid: i64,
}

impl Climb {
    /// `has_twcc` is whether the viewer negotiated transport-wide congestion feedback.
    pub(crate) fn new(hears: bool) -> Climb {
        Climb {
            ladder: Ladder::new(hears),
            bandwidth: Bandwidth::default(),
            choice: Choice::Best,
            spared: 0,
            owed: 0,
            paid: 0,
        }
    }

    fn wish(&self, live: &Live) -> Wish {
        match &self.choice {
            Choice::Best => Wish::Best,
            Choice::Rows(rows) => Wish::Rows(*rows),
            Choice::Layer(name) => {
                let tracks = live.tracks.load();
                let named = tracks.iter().find(|track| track.layer == *name);
                // An unknown RID sets no limit.
                named.map_or(Wish::Best, |track| Wish::Track(track.number))
            }
        }
    }

    /// The track that the viewer should receive. `layers` are the active layers of `live`.
    pub(crate) fn aim(&mut self, live: &Live, layers: &[Layer], now: u64) -> Option<u8> {
        let wish = self.wish(live).less(self.spared, layers);
        self.ladder.aim(layers, wish, now)
    }

    /// Processes TWCC feedback. Returns an estimate whenever a sample is complete.
    pub(crate) fn hears(&mut self, feedback: &Feedback) -> Option<Sight> {
        self.bandwidth.heard(feedback.first, &feedback.arrivals)
    }

    pub(crate) fn sight(&mut self, sight: Sight, layers: &[Layer], now: u64) {
        self.ladder.sight(sight, layers, now);
    }

    /// Notes that a layer switch has completed.
    pub(crate) fn landed(&mut self, clock: Clock) {
        self.ladder.landed(clock.ms());
    }

    /// Records an outgoing packet and returns its TWCC sequence number.
    pub(crate) fn sends(&mut self, bytes: usize, clock: Clock) -> u16 {
        self.owed -= bytes as i64;
        self.bandwidth.send(bytes, clock.us())
    }

    /// Bytes of padding to send now. `None` if no probe is running or it has reached its rate.
    pub(crate) fn owes(&mut self, clock: Clock) -> Option<usize> {
        let now = clock.us();
        let Some(rate) = self.ladder.tries() else {
            (self.owed, self.paid) = (0, now);
            return None;
        };
        let bytes = (rate / 8) as i64;
        let earned = bytes.saturating_mul(now - self.paid) / 1_000_000;
        self.owed = (self.owed + earned).clamp(-bytes / AHEAD, bytes / AT_ONCE);
        self.paid = now;
        (self.owed >= PAD_MIN).then_some(self.owed as usize)
    }
}
