//! The frames with which a viewer's page measures and reports video latency.
//!
//! ```text
//!   page: capture {media} --> edge: the RTP timestamp being captured now, and the delay to this node
//!   page: latency {legs}  --> one histogram per stage
//! ```
//!
//! The page maps each frame's RTP timestamp to the edge's clock, which it tracks with pings. Its reports are untrusted:
//! they are bounded and only feed histograms.

use super::{Flow, Session};
use axum::extract::ws::Utf8Bytes;
use router_core::{
    frames::{CaptureBody, ServerFrame, encode},
    metrics,
    ports::CaptureMapping,
    util::time::Uptime,
};
use serde_json::{Map, Value};
use std::time::Duration;

/// Optional client frames and fields, advertised in `hello` so that a page never sends them to an older edge.
pub(super) const CAPABILITIES: &[&str] = &["capture", "latency", "react", "watch", "viewer-state", "summary"];
/// The measured stages, their sum (`whole`), and the age of the frame on screen at the close (`hammer`).
const LEGS: [&str; 8] = [
    "uplink", "hops", "receive", "buffer", "decode", "display", "whole", "hammer",
];
/// Plausible range in milliseconds. Clock error can make a stage slightly negative.
const LEG_MIN: f64 = -1_000.0;
const LEG_MAX: f64 = 60_000.0;
/// Burst of samples per connection. After it, one per second is accepted.
const SAMPLE_BURST: u64 = 10;

impl Session {
    pub(super) fn capture(&mut self, media: &str) -> Flow {
        let (streams, uptime) = (&self.state.streams, &self.state.uptime);
        if let Some(fetch) = streams.fetch_capture_mapping(media) {
            let (replies, media, uptime) = (self.replies.clone(), media.to_owned(), uptime.clone());
            erased::spawn(async move {
                let mapping = fetch.await;
                replies.push(capture_frame(&media, mapping, &uptime));
            });
        } else {
            self.replies
                .push(capture_frame(media, streams.capture_mapping(media), uptime));
        }
        Flow::Continue
    }

    pub(super) fn record_latency(&mut self, legs: &Map<String, Value>) -> Flow {
        if self.samples >= SAMPLE_BURST + self.begun.elapsed().as_secs() {
            return Flow::Continue;
        }
        self.samples += 1;
        for leg in LEGS {
            if let Some(duration) = legs.get(leg).and_then(parse_sample) {
                metrics::video_latency(leg, duration);
            }
        }
        Flow::Continue
    }
}

fn capture_frame(media: &str, mapping: Option<CaptureMapping>, uptime: &Uptime) -> Utf8Bytes {
    let line = mapping.map(|captured| CaptureBody {
        rtp: captured.rtp,
        rate: captured.rate,
        s: uptime.fractional_ms(),
        legs_ms: captured
            .hop_delays_us
            .iter()
            .map(|us| f64::from(*us) / 1_000.0)
            .collect(),
        paused: captured.is_video_paused,
    });
    encode(&ServerFrame::Capture { media, line })
}

/// Parses a plausible sample, clamping negative values to zero.
fn parse_sample(ms: &Value) -> Option<Duration> {
    let ms = ms.as_f64().filter(|ms| (LEG_MIN..=LEG_MAX).contains(ms))?;
    Duration::try_from_secs_f64(ms.max(0.0) / 1_000.0).ok()
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn a_sample_must_be_a_number_within_bounds() {
        for (value, expect) in [
            (json!(12.5), Some(12_500)),
            (json!(-3), Some(0)),
            (json!(60_000), Some(60_000_000)),
            (json!(60_001), None),
            (json!(-1_001), None),
            (json!("12"), None),
            (json!(null), None),
        ] {
            assert_eq!(parse_sample(&value), expect.map(Duration::from_micros), "{value}");
        }
    }
}
