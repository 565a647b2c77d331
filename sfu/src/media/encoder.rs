//! Reports on the encoder of a publisher that is connected to this node.

use super::ingest_reports::IngestReports;
use crate::Media;
use crate::stream::capture_time::source_age;
use crate::stream::{LiveStream, StreamHub, Track};
use forward::Codec;
use forward::stream::encoder::EncoderReport;
use std::sync::Arc;
use std::time::Duration;

/// How long video may be absent before it has stalled. A browser repeats a still screen every second.
const STALL_MS: u64 = 2_500;
/// A shorter delay from capture to arrival is normal for an encoder and its uplink.
const LAG_MIN: Duration = Duration::from_millis(500);

impl Media {
    /// The reports that this node keeps for the edges.
    pub fn ingest_reports(&self) -> &IngestReports {
        &self.inner.ingest_reports
    }

    /// The auction's hub and stream, if this node is the stream's origin.
    pub(super) fn ingested_stream(&self, auction: &str) -> Option<(Arc<StreamHub>, Arc<LiveStream>)> {
        let hub = self.inner.hubs.lock().get(auction).cloned()?;
        let live = hub.live.load_full().filter(|live| live.origin)?;
        Some((hub, live))
    }

    /// The simulcast layers that the publisher may pause, with bit 0 for the lowest. 0 unless this node is the origin.
    ///
    /// Each call samples the demand. A layer is included once the calls have found it unwanted for 10 s.
    pub fn unwatched_layers(&self, auction: &str) -> u8 {
        let Some((hub, live)) = self.ingested_stream(auction) else {
            return 0;
        };
        let now = self.inner.clock.ms();
        let tracks = live.tracks.load_full();
        let layers = tracks.iter().filter(|track| !track.layer.is_empty());
        let mut heights: Vec<u16> = layers.map(|track| track.layer_status(now).height).collect();
        heights.sort_unstable();
        // The recorder takes the highest layer, and needs the next one at once if the publisher drops it.
        let needs_all = self.inner.options.record.is_some() || self.is_packaging(auction);
        hub.demand.lock().poll_unwatched_layers(&heights, needs_all, now)
    }

    /// Whether this node is the origin of video that cannot be served as HLS.
    pub fn codec_unfit_for_hls(&self, auction: &str) -> bool {
        let video = self.ingested_stream(auction).and_then(|(_, live)| live.video());
        video.is_some_and(|track| track.codec != Codec::H264)
    }

    /// Whether this node is the origin of video whose lowest layer is too much for slow viewers.
    pub fn lacks_low_layer(&self, auction: &str) -> bool {
        let lowest = self.ingested_stream(auction).and_then(|(_, live)| {
            let layers = live.layers(self.inner.clock.ms());
            layers
                .first()
                .map_or_else(|| live.video(), |layer| live.track(layer.track))
        });
        lowest.is_some_and(|track| track.read(|state| state.bitrate.is_exceeded()) == Some(true))
    }

    /// Whether this node is the origin of video whose layers have all stopped, or never began. Padding does not count.
    pub fn is_video_stalled(&self, auction: &str) -> bool {
        let Some((hub, live)) = self.ingested_stream(auction) else {
            return false;
        };
        let tracks = live.tracks.load_full();
        let last_packet_at_ms = |track: &Arc<Track>| track.read(|state| state.encoder.last_packet_at_ms());
        let newest_ms = tracks.iter().filter_map(last_packet_at_ms).max();
        match newest_ms {
            Some(at_ms) => self.inner.clock.ms() > at_ms + STALL_MS || hub.fence.lock().has_ended(&live.id),
            None => self
                .ingest_progress(auction)
                .is_some_and(|progress| progress.expects_video),
        }
    }

    /// How old the video is when it arrives, if that is more than a healthy uplink explains. Otherwise zero.
    pub fn source_lag(&self, auction: &str) -> Duration {
        let delay = self.ingested_stream(auction).map(|(_, live)| source_age(&live));
        delay.filter(|delay| *delay >= LAG_MIN).unwrap_or_default()
    }

    /// The findings for the auction's encoder, with the timing of its worst video track. `None` unless this node is the
    /// origin of its stream.
    ///
    /// If keyframes are rare, this requests one to learn whether the encoder responds, a few times per stream.
    pub fn encoder_report(&self, auction: &str) -> Option<EncoderReport> {
        let (hub, live) = self.ingested_stream(auction)?;
        let tracks = live.tracks.load_full();
        let report = |track: &Arc<Track>| {
            let (report, needs_probe) = track.read(|state| (state.encoder.report(), state.encoder.needs_probe()));
            if needs_probe {
                hub.request_keyframe(&live, track);
            }
            report
        };
        let reports: Vec<EncoderReport> = tracks.iter().map(report).collect();
        let severity =
            |report: &&EncoderReport| (report.b_frames, report.delays_viewers(), report.keyframe_interval_ms);
        let session = hub.publisher.lock().as_ref().map(|local| local.session.clone());
        let publisher = session.and_then(|session| self.inner.publishers.lock().get(&session).cloned());
        Some(EncoderReport {
            large_packets: reports.iter().any(|report| report.large_packets),
            unsupported_audio: publisher.is_some_and(|publisher| publisher.has_unsupported_audio),
            ..*reports.iter().max_by_key(severity)?
        })
    }
}
