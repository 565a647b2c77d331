//! Reports on the encoder of a publisher that is connected to this node.

use crate::Media;
use forward::stream::encoder::EncoderReport;

impl Media {
    /// The findings for the auction's worst video track. `None` unless this node is the origin of its stream.
    ///
    /// If keyframes are rare, this requests one to learn whether the encoder responds, a few times per stream.
    pub fn encoder_report(&self, auction: &str) -> Option<EncoderReport> {
        let hub = self.inner.hubs.lock().get(auction).cloned()?;
        let live = hub.live.load_full().filter(|live| live.origin)?;
        let tracks = live.tracks.load_full();
        let reports = tracks.iter().map(|track| {
            let (report, needs_probe) = track.read(|state| (state.encoder.report(), state.encoder.needs_probe()));
            if needs_probe {
                hub.request_keyframe(&live, track);
            }
            report
        });
        reports.max_by_key(|report| (report.b_frames, report.delays_viewers(), report.keyframe_interval_ms))
    }
}
