//! What the way to a viewer carries: by transport-wide numbers on what is sent, and the receiver's word on when each came.
//!
//! Nothing is guessed: a `Sight` says how many bits a second came through, and whether that was too much. Too much shows in a
//! queue that *stands*. Clocks of sender and receiver aren't compared; only how much longer packets take than the quickest
//! did counts. A keyframe fills a queue for a moment, and a radio link holds packets back by fits, but both let one
//! packet through quickly soon after. So it is the least wait of a whole window that is judged:
//!
//! ```text
//!   wait   |    /\      /\             |      ____/\__/\___/\        ms above the quickest of late
//!          |___/  \____/  \__          |  ___/
//!            bursts: the least is 0       a queue that stands: the least is far above 0
//! ```
//!
//! A short queue loses instead of waiting: many losses are too much as well. A few are the air, and no reason to send less.

use alloc::vec::Vec;

/// Packets on the way that are remembered, a power of two: over a second of a large stream.
const SENT: usize = 1_024;
/// A sight takes at least this long, µs: several pictures, and a few feedbacks.
const WINDOW: i64 = 250_000;
/// A queue that stands longer than this is one that we made, µs.
const STANDING: i64 = 40_000;
/// The quickest of this long counts as the way's own time, and that of as long before, µs.
const QUICKEST_FOR: i64 = 10_000_000;
/// Losses among this many packets that are too much: one in `LOST_ONE_IN`, of at least `LOST_OF`.
const LOST_ONE_IN: u32 = 8;
const LOST_OF: u32 = 16;

#[derive(Clone, Copy, Debug, Default)]
struct Sent {
    /// Low half of µs on our clock.
    at: u32,
    number: u16,
    /// 0: nothing is remembered here.
    bytes: u16,
}

/// What a window showed.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Sight {
    /// Bits a second that came.
    pub rate: u64,
    /// It was more than the way carries.
    pub strained: bool,
}

#[derive(Clone, Copy, Debug, Default)]
struct Window {
    /// Of the first and the newest arrival, µs on the receiver's clock.
    span: Option<(i64, i64)>,
    bytes: u64,
    came: u32,
    lost: u32,
    /// The least that a packet took, by two clocks.
    least: Option<i64>,
}

/// One viewer's way. Takes no room before the first packet.
#[derive(Clone, Debug, Default)]
pub struct Bandwidth {
    sent: Vec<Sent>,
    next: u16,
    /// How far the clocks' low halves were apart at first: differences count from there, and so don't go round.
    apart: Option<u32>,
    window: Window,
    /// The quickest of this stretch and of the one before, and when this one began, µs on the receiver's clock.
    quickest: Option<(i64, i64, i64)>,
}

impl Bandwidth {
    /// A packet goes out at `now` (µs); gives the number that it is to carry.
    pub fn send(&mut self, bytes: usize, now: i64) -> u16 {
        if self.sent.is_empty() {
            self.sent.resize(SENT, Sent::default());
        }
        let number = self.next;
        self.next = number.wrapping_add(1);
        self.sent[usize::from(number) % SENT] = Sent {
            at: now as u32,
            number,
            bytes: bytes.clamp(1, usize::from(u16::MAX)) as u16,
        };
        number
    }

    /// What became of a packet; each counts once.
    fn take(&mut self, number: u16) -> Option<Sent> {
        let slot = self.sent.get_mut(usize::from(number) % SENT)?;
        (slot.bytes != 0 && slot.number == number).then(|| core::mem::take(slot))
    }

    /// The receiver tells when the packets from `first` on came (µs on its clock). Gives a sight when a window is over.
    pub fn heard(&mut self, first: u16, arrivals: &[Option<i64>]) -> Option<Sight> {
        for (number, arrival) in (0..).map(|n| first.wrapping_add(n)).zip(arrivals) {
            let Some(sent) = self.take(number) else { continue };
            let Some(at) = *arrival else {
                self.window.lost += 1;
                continue;
            };
            let window = &mut self.window;
            let (begin, end) = window.span.unwrap_or((at, at));
            window.span = Some((begin.min(at), end.max(at)));
            window.bytes += u64::from(sent.bytes);
            window.came += 1;
            let took = (at as u32).wrapping_sub(sent.at);
            let took = i64::from(took.wrapping_sub(*self.apart.get_or_insert(took)) as i32);
            window.least = Some(window.least.map_or(took, |least| least.min(took)));
        }
        let (begin, end) = self.window.span?;
        if end - begin < WINDOW {
            return None;
        }
        let Window {
            bytes,
            came,
            lost,
            least,
            ..
        } = core::mem::take(&mut self.window);
        if end - begin > QUICKEST_FOR {
            // Nothing was heard for long, or the receiver's clock went round.
            return None;
        }
        let wait = least.map_or(0, |least| self.wait(least, end));
        let heavy = came + lost >= LOST_OF && lost * LOST_ONE_IN > came + lost;
        Some(Sight {
            rate: bytes * 8_000_000 / (end - begin) as u64,
            strained: heavy || wait > STANDING,
        })
    }

    /// How much longer than the quickest of late, µs.
    fn wait(&mut self, least: i64, now: i64) -> i64 {
        let (mut before, mut here, mut since) = self.quickest.unwrap_or((least, least, now));
        // The clock went round, or the stretch is over.
        if !(0..QUICKEST_FOR).contains(&(now - since)) {
            (before, here, since) = (here, least, now);
        }
        here = here.min(least);
        self.quickest = Some((before, here, since));
        least - before.min(here)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use alloc::vec;

    /// A way of `bits` a second with room for `room` µs of queue, on which `offered` bits a second are sent in pictures
    /// (30 a second, every 30th three times as large) for `seconds`. Gives the sights.
    fn over(way: &mut Bandwidth, start: i64, bits: i64, room: i64, offered: i64, seconds: i64) -> Vec<Sight> {
        let mut sights = Vec::new();
        let (mut free, mut report) = (0, (0, vec![]));
        for picture in 0..seconds * 30 {
            let now = start + picture * 33_333;
            let large = if picture % 30 == 0 { 3 } else { 1 };
            for _ in 0..(offered * large / 30 / 8 / 1_000).max(1) {
                let number = way.send(1_000, now);
                if report.1.is_empty() {
                    report.0 = number;
                }
                free = now.max(free) + 8_000_000_000 / bits;
                let lost = free - now > room;
                if lost {
                    free -= 8_000_000_000 / bits;
                }
                // Another clock, 20 ms away.
                report.1.push((!lost).then_some(free + 7_000_000_000 + 20_000));
            }
            if picture % 3 == 2 {
                sights.extend(way.heard(report.0, &report.1));
                report.1.clear();
            }
        }
        sights
    }

    #[track_caller]
    fn check(bits: i64, room: i64, offered: i64, strained: bool) {
        let sights = over(&mut Bandwidth::default(), 0, bits, room, offered, 4);
        assert!(sights.len() >= 8, "{sights:?}");
        assert_eq!(sights.iter().any(|s| s.strained), strained, "{sights:?}");
        let most = sights.iter().map(|s| s.rate as i64).max().unwrap_or(0);
        assert!(most <= bits * 11 / 10, "more than goes through: {most}");
    }

    #[test]
    fn too_much_is_a_queue_that_stands_or_many_losses() {
        check(2_000_000, 1_000_000, 1_000_000, false);
        check(1_200_000, 1_000_000, 1_000_000, false);
        check(1_000_000, 1_000_000, 1_500_000, true);
        // A queue so short that it loses before it is seen to wait.
        check(1_000_000, 30_000, 1_500_000, true);
    }

    #[test]
    fn a_way_recovers_when_less_is_sent() {
        let mut way = Bandwidth::default();
        assert!(
            over(&mut way, 0, 1_000_000, 500_000, 1_500_000, 3)
                .iter()
                .any(|s| s.strained)
        );
        let calm = over(&mut way, 4_000_000, 1_000_000, 500_000, 300_000, 3);
        // The first window began before.
        assert!(calm[1..].iter().all(|s| !s.strained), "{calm:?}");
    }

    #[test]
    fn each_packet_counts_once_and_strangers_never() {
        let mut way = Bandwidth::default();
        assert_eq!(way.heard(0, &[Some(0), Some(300_000)]), None);
        assert_eq!((way.send(1_000, 0), way.send(1_000, 250_000)), (0, 1));
        let twice = [Some(0), Some(250_000)];
        assert_eq!(
            way.heard(0, &twice),
            Some(Sight {
                rate: 64_000,
                strained: false
            })
        );
        assert_eq!((way.heard(0, &twice), way.heard(65_000, &twice)), (None, None));
    }
}
