//! Tells the node whether a local publisher's video still flows, and names a stream whose video has returned.
//!
//! An auction takes each stream id up and down once. A stream that returns from an outage is therefore reported under a
//! new id, while relays, HLS and the recording keep the original.

use crate::Media;
use std::sync::atomic::Ordering;

/// The id under which `stream` is reported after this many outages.
pub fn reported_stream_id(stream: &str, outages: u32) -> String {
    match outages {
        0 => stream.to_owned(),
        _ => format!("r{outages}-{stream}"),
    }
}

/// The inverse of [`reported_stream_id`]. An original id starts with its node's number.
pub fn original_stream_id(reported: &str) -> &str {
    let parts = reported.strip_prefix('r').and_then(|rest| rest.split_once('-'));
    parts.map_or(reported, |(_, stream)| stream)
}

/// What has arrived from an auction's publisher on this node.
#[derive(Clone, Debug)]
pub struct IngestProgress {
    /// The stream's original id.
    pub stream: String,
    /// Whether the publisher offered to send video.
    pub expects_video: bool,
    /// Video frames, summed over all layers.
    pub frames: u64,
}

impl Media {
    /// `None` unless this node is the origin of the auction's stream.
    pub fn ingest_progress(&self, auction: &str) -> Option<IngestProgress> {
        let (hub, live) = self.ingested_stream(auction)?;
        let session = hub.publisher.lock().as_ref()?.session.clone();
        let expects_video = self.inner.video_sessions.lock().contains(&session);
        let tracks = live.tracks.load_full();
        Some(IngestProgress {
            stream: live.id.clone(),
            expects_video,
            frames: tracks.iter().map(|track| track.frames.load(Ordering::Relaxed)).sum(),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_reported_id_names_its_stream() {
        for (outages, reported) in [(0, "7-r1-x"), (1, "r1-7-r1-x"), (12, "r12-7-r1-x")] {
            assert_eq!(reported_stream_id("7-r1-x", outages), reported);
            assert_eq!(original_stream_id(reported), "7-r1-x");
        }
    }
}
