//! Pacing: what a viewer is given of the past leaves in portions.
//!
//! A newcomer starts with the newest picture group, a second or two of pictures. All of it at once would be lost in the queue of a
//! narrow line. So after a first burst, about what such a queue holds, the rest follows at a rate that any line for video carries for a
//! moment; the present isn't held back.
//!
//! ```text
//!   packets   | 64 KiB at once | 2,500 bytes a millisecond ... |until  live, as it comes
//! ```

/// Bytes that may leave at once.
const BURST: u64 = 65_536;
/// Bytes that may follow each millisecond: 20 Mbit/s.
const PER_MS: u64 = 2_500;

/// One leg's pace.
#[derive(Clone, Copy, Debug, Default)]
pub struct Pace {
    /// The first number that isn't of the past.
    until: u64,
    credit: u64,
    /// When the credit was looked at, ms.
    at: Option<u64>,
}

impl Pace {
    /// A leg starts with what is here; `newest`: its last number.
    pub fn begin(newest: u64) -> Pace {
        Pace {
            until: newest + 1,
            credit: BURST,
            at: None,
        }
    }

    /// Whether this number is of the past.
    pub fn is_past(&self, sequence: u64) -> bool {
        sequence < self.until
    }

    /// Whether a packet of so many bytes may leave at `now`, ms. If so, it counts.
    pub fn lets(&mut self, sequence: u64, bytes: usize, now: u64) -> bool {
        if !self.is_past(sequence) {
            return true;
        }
        let waited = now.saturating_sub(self.at.replace(now).unwrap_or(now));
        self.credit = BURST.min(self.credit.saturating_add(waited.saturating_mul(PER_MS)));
        let may = self.credit > 0;
        if may {
            self.credit = self.credit.saturating_sub(bytes as u64);
        }
        may
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Packets of 1,000 bytes that leave when they are tried at these moments, from `next` on.
    fn leave(pace: &mut Pace, next: &mut u64, now: u64) -> u64 {
        let first = *next;
        while *next < 400 && pace.lets(*next, 1_000, now) {
            *next += 1;
        }
        *next - first
    }

    #[test]
    fn the_past_leaves_in_portions_and_the_present_as_it_comes() {
        let (mut pace, mut next) = (Pace::begin(199), 0);
        assert_eq!(leave(&mut pace, &mut next, 50), 66, "what a queue holds");
        assert_eq!(leave(&mut pace, &mut next, 50), 0);
        assert_eq!(leave(&mut pace, &mut next, 60), 25);
        // However long nobody came by, never more than a burst.
        assert_eq!(leave(&mut pace, &mut next, 60_000), 66);
        assert_eq!(
            leave(&mut pace, &mut next, 60_020),
            243,
            "the rest, and all that is live"
        );
        assert!(!pace.is_past(next));
    }

    #[test]
    fn who_starts_with_nothing_waits_for_nothing() {
        let mut pace = Pace::default();
        assert!(!pace.is_past(0) && pace.lets(0, 1_000_000, 0) && pace.lets(1, 1_000_000, 0));
    }
}
