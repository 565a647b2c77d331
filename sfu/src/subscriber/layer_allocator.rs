//! A viewer among the layers of a picture: what it asked for, what its way carries, and so which layer it is to have.
//!
//! The rules are values of `forward` (`bandwidth`, `layers`); here they meet the viewer's packets and the stage's tracks.

use crate::stream::{Clock, Live};
use forward::bandwidth::{Bandwidth, Sight};
use forward::feedback::Feedback;
use forward::layers::{Ladder, Layer, Wish};

/// Of a try's rate, so much may be sent at once, 1/10 s (packets leave when others come in, a picture at a time), and so much too much
/// is remembered, 1/5 s.
const AT_ONCE: i64 = 10;
const AHEAD: i64 = 5;
/// Bytes that are worth a packet.
const PAD_MIN: i64 = 200;

/// What a viewer asks for at most.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum Choice {
    /// The best that gets through.
    #[default]
    Best,
    /// Not more rows than it shows: the lowest layer that has as many.
    Rows(u16),
    /// One layer, by the name that its seller gave it.
    Layer(String),
}

/// See the file's top.
pub(crate) struct Climb {
    ladder: Ladder,
    bandwidth: Bandwidth,
    pub(crate) choice: Choice,
    /// Layers that it does without, since its lane has too much to send.
    pub(crate) spared: u8,
    /// Bytes that a try still has to send, and until when that is reckoned, µs.
    owed: i64,
    paid: i64,
}

impl Climb {
    /// `hears`: the viewer can give feedback.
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
                // A name that this seller doesn't have is no wish.
                named.map_or(Wish::Best, |track| Wish::Track(track.number))
            }
        }
    }

    /// The track that the viewer is to have, `layers` being those of `live`.
    pub(crate) fn aim(&mut self, live: &Live, layers: &[Layer], now: u64) -> Option<u8> {
        let wish = self.wish(live).less(self.spared, layers);
        self.ladder.aim(layers, wish, now)
    }

    /// The viewer tells what came. Gives what that shows, from time to time.
    pub(crate) fn hears(&mut self, feedback: &Feedback) -> Option<Sight> {
        self.bandwidth.heard(feedback.first, &feedback.arrivals)
    }

    pub(crate) fn sight(&mut self, sight: Sight, layers: &[Layer], now: u64) {
        self.ladder.sight(sight, layers, now);
    }

    /// The viewer has another layer from now on.
    pub(crate) fn landed(&mut self, clock: Clock) {
        self.ladder.landed(clock.ms());
    }

    /// A packet goes out; gives its transport-wide number.
    pub(crate) fn sends(&mut self, bytes: usize, clock: Clock) -> u16 {
        self.owed -= bytes as i64;
        self.bandwidth.send(bytes, clock.us())
    }

    /// Bytes that are to be sent now so that a try sends as much as it should. None: there is no try, or it does.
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
