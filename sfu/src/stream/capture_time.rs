//! Maps each track's RTP timestamps to capture times, for lip sync and for measuring glass-to-glass delay.
//!
//! ```text
//!   publisher's sender reports --> UplinkTiming --> CaptureTiming (per track) --> sender reports to viewers
//!                                                     |    '--> trunk, 4 times a second --> the child's CaptureTiming
//!                                                     '--> ViewerTimeline --> `Media::capture_info`
//! ```
//!
//! A mapping is expressed in this node's media clock. A relay shifts its parent's mapping by the offset between their
//! clocks, which it measures with NTP-style requests over the trunk. The mapping travels with one cumulative delay per
//! node on the path: the moving average of the time from capture until a frame is complete there.

use crate::metrics::{self, DelayLeg};
use crate::stream::{Clock, Track};
use forward::capture::{Apart, Line, Seller, abs_capture_time};
use forward::rtp::Header;
use forward::trunk::LEGS_MAX;
use parking_lot::Mutex;
use std::collections::HashMap;
use std::sync::{Arc, Weak};
use std::time::{Duration, Instant};

/// Interval at which a mapping is sent to child relays.
const TELL_MS: u64 = 250;
/// One frame in this many is recorded in the delay histogram.
const ONE_IN: u32 = 16;
/// A new sample has weight `1 / EWMA_DIVISOR` in the moving average.
const SHARE: i64 = 16;
/// Longer delays come from cached frames and are ignored.
const FAR: i64 = 10_000_000;
/// The RTP header extension that carries a packet's capture time.
pub(crate) const ACT_URI: &str = "http://www.webrtc.org/experiments/rtp-hdrext/abs-capture-time";

/// Estimates a publisher's clock and derives its tracks' mappings from it.
pub(crate) struct Uplink {
    clock: Clock,
    seller: Mutex<Seller>,
    /// Id of the `abs-capture-time` extension, if it was offered.
    act: Option<u8>,
}

impl Uplink {
    /// `offer` is the publisher's SDP, which assigns the extension ids.
    pub(crate) fn new(clock: Clock, offer: &str) -> Arc<Uplink> {
        Arc::new(Uplink {
            clock,
            seller: Mutex::default(),
            act: act_id(offer),
        })
    }

    /// Handles a sender report that arrived `at`.
    pub(crate) fn report(&self, ssrc: u32, ntp: u64, rtp: u32, at: Instant) {
        self.seller.lock().report(ssrc, ntp, rtp, self.clock.us_at(at));
    }

    /// Adds a sample of the round trip to the publisher.
    pub(crate) fn round_trip(&self, took: Duration) {
        let now = self.clock.us();
        self.seller.lock().round_trip(took.as_micros() as i64, now);
    }

    /// Updates the track's mapping from an incoming packet.
    pub(crate) fn packet(&self, track: &Track, raw: &[u8]) {
        let Ok(header) = Header::parse(raw) else { return };
        let now = self.clock.us();
        let said = self
            .act
            .and_then(|act| header.elements(raw).find(|(id, _)| *id == act))
            .and_then(|(_, data)| abs_capture_time(data));
        let mut seller = self.seller.lock();
        seller.packet(header.ssrc, track.codec.clock_rate(), header.timestamp, now);
        if let Some((ntp, ahead)) = said {
            seller.captured(header.ssrc, ntp, ahead, header.timestamp, now);
        }
        let line = seller.line(header.ssrc);
        drop(seller);
        if let Some(line) = line {
            track.capture.is(line, &[]);
        }
    }
}

fn act_id(offer: &str) -> Option<u8> {
    let value = |line: &'_ str| -> Option<u8> {
        let (id, uri) = line.trim_end().strip_prefix("a=extmap:")?.split_once(' ')?;
        let id = id.split('/').next()?.parse().ok()?;
        (uri.split(' ').next() == Some(ACT_URI) && id != 0).then_some(id)
    };
    // With BUNDLE, an extension has the same id in every section.
    offer.lines().find_map(value)
}

#[derive(Default)]
struct Held {
    line: Option<Line>,
    /// Delay from capture to each upstream node.
    above: Vec<u32>,
    /// Delay from capture to this node.
    here: Option<i64>,
    pictures: u32,
    told: Option<u64>,
}

/// A track's mapping from RTP time to capture time, and its delays.
#[derive(Default)]
pub(crate) struct Capture {
    held: Mutex<Held>,
}

impl Capture {
    /// Sets the mapping and the delays of the upstream nodes.
    pub(crate) fn is(&self, line: Line, above: &[u32]) {
        let mut held = self.held.lock();
        held.line = Some(line);
        if held.above != above {
            held.above.clear();
            held.above.extend_from_slice(above);
        }
    }

    pub(crate) fn line(&self) -> Option<Line> {
        self.held.lock().line
    }

    /// Records the delay of a frame that has just become complete.
    pub(crate) fn picture(&self, timestamp: u32, now: i64) {
        let mut held = self.held.lock();
        let Some(line) = held.line else { return };
        let took = now.saturating_sub(line.at(timestamp));
        // A replayed or retransmitted frame does not reflect the path's delay.
        if !(0..FAR).contains(&took) {
            return;
        }
        let mean = held.here.unwrap_or(took);
        held.here = Some(mean + (took - mean) / SHARE);
        held.pictures = held.pictures.wrapping_add(1);
        if held.pictures % ONE_IN == 1 {
            let (leg, before) = match held.above.last() {
                Some(before) => (DelayLeg::Hop, i64::from(*before)),
                None => (DelayLeg::Uplink, 0),
            };
            metrics::delay(leg, Duration::from_micros((took - before).max(0) as u64));
        }
    }

    /// Delay from capture to each node on the path, this node last.
    pub(crate) fn legs(&self) -> Vec<u32> {
        Held::legs(&self.held.lock())
    }

    /// The mapping and delays for child relays, if an update is due.
    pub(crate) fn due(&self, now_ms: u64) -> Option<(Line, Vec<u32>)> {
        let mut held = self.held.lock();
        let line = held.line?;
        if held.told.is_some_and(|told| now_ms < told + TELL_MS) {
            return None;
        }
        held.told = Some(now_ms);
        Some((line, held.legs()))
    }
}

impl Held {
    fn legs(&self) -> Vec<u32> {
        let here = self.here.map(|here| u32::try_from(here).unwrap_or(u32::MAX));
        self.above.iter().copied().chain(here).take(LEGS_MAX).collect()
    }
}

/// Clock offsets of parent nodes.
#[derive(Default)]
pub(crate) struct Clocks {
    apart: Mutex<HashMap<u64, Apart>>,
}

impl Clocks {
    /// Adds a sample: the request left at `sent`, the parent's clock read `theirs`, and the response arrived at `now`.
    pub(crate) fn answered(&self, node: u64, (asked, theirs, now): (i64, i64, i64)) {
        self.apart.lock().entry(node).or_default().answered(asked, theirs, now);
    }

    /// Converts a parent's mapping to the local clock. `None` until the offset is known.
    pub(crate) fn ours(&self, node: u64, line: Line) -> Option<Line> {
        let ahead = self.apart.lock().get(&node)?.ahead()?;
        Some(line.moved(ahead.saturating_neg()))
    }
}

/// The video track that a viewer receives, and the offset of the viewer's RTP timestamps from the track's.
#[derive(Default)]
pub(crate) struct Place(Mutex<(Weak<Track>, u32)>);

impl Place {
    pub(crate) fn is(&self, track: &Arc<Track>, ahead: u32) {
        let mut held = self.0.lock();
        if held.1 != ahead || !std::ptr::eq(held.0.as_ptr(), Arc::as_ptr(track)) {
            *held = (Arc::downgrade(track), ahead);
        }
    }

    /// `None` if the track has ended or has no mapping yet.
    pub(crate) fn captured(&self, clock: Clock) -> Option<Captured> {
        let (track, ahead) = self.0.lock().clone();
        let track = track.upgrade()?;
        let line = track.capture.line()?;
        Some(Captured {
            rtp: line.rtp(clock.us()).wrapping_add(ahead),
            rate: line.rate,
            legs_us: track.capture.legs(),
        })
    }
}

/// What a viewer needs to compute glass-to-glass delay from its RTP timestamps.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Captured {
    /// The RTP timestamp, as the viewer would receive it, of a frame captured right now.
    pub rtp: u32,
    /// RTP clock rate in Hz.
    pub rate: u32,
    /// Delay from capture until a frame is complete at each node on the path: the origin first, this node last.
    pub legs_us: Vec<u32>,
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use forward::Codec;

    const LINE: Line = Line {
        rtp: 0,
        at: 0,
        rate: 90_000,
    };

    #[test]
    fn an_offer_names_the_extensions_id() {
        let extmap = |id: &str| format!("v=0\r\nm=video 9 X 96\r\na=extmap:1 urn:x\r\na=extmap:{id} {ACT_URI}\r\n");
        for (offer, expect) in [
            (extmap("9"), Some(9)),
            (extmap("9/sendonly"), Some(9)),
            (extmap("0"), None),
            (extmap("300"), None),
            (format!("a=extmap:4 {ACT_URI}x\r\n"), None),
            (String::new(), None),
        ] {
            assert_eq!(act_id(&offer), expect, "{offer}");
        }
    }

    #[test]
    fn legs_add_up_from_node_to_node_and_are_told_four_times_a_second() {
        let origin = Capture::default();
        assert_eq!((origin.due(0), origin.legs()), (None, vec![]));
        origin.is(LINE, &[]);
        origin.picture(90_000, 1_005_000);
        // A frame that is replayed a minute later.
        origin.picture(90_000, 61_000_000);
        let (line, legs) = origin.due(10).unwrap();
        assert_eq!((line, &legs[..]), (LINE, &[5_000][..]));
        assert_eq!((origin.due(259), origin.due(260)), (None, Some((LINE, legs.clone()))));
        let relay = Capture::default();
        relay.is(line.moved(7), &legs);
        relay.picture(90_000, 1_045_007);
        assert_eq!(relay.legs(), [5_000, 45_000]);
    }

    #[test]
    fn a_parents_line_is_moved_into_our_clock() {
        let clocks = Clocks::default();
        assert_eq!(clocks.ours(7, LINE), None);
        clocks.answered(7, (100, 5_000 + 110, 120));
        assert_eq!(clocks.ours(7, LINE.moved(5_000)), Some(LINE));
    }

    #[test]
    fn a_viewer_is_told_in_its_own_rtp_times() {
        let clock = Clock(Instant::now());
        let track = Arc::new(Track::new(0, Codec::Vp8, String::new(), 64, 0));
        let place = Place::default();
        place.is(&track, 1_000);
        assert_eq!(place.captured(clock), None);
        track.capture.is(LINE, &[]);
        let before = LINE.rtp(clock.us());
        let told = place.captured(clock).unwrap();
        let after = LINE.rtp(clock.us());
        assert!(
            (before..=after).contains(&(told.rtp - 1_000)),
            "{before} {told:?} {after}"
        );
        drop(track);
        assert_eq!(place.captured(clock), None, "a stream that is over");
    }
}
