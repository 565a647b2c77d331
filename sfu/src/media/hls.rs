//! Serves the HLS files of streams that are published to this node.

use super::preview;
use crate::Media;
use crate::hls::{HlsError, HlsFile, HlsPeers, HlsRequest};
use proto::shard::v1::{ClaimHlsTimelineReply, ClaimHlsTimelineRequest, HlsTimeline, SaveHlsTimelineReply};
use std::sync::Arc;

impl Media {
    /// Returns one HLS file of the auction's stream. The first request starts the packager. A request for a
    /// file that is about to exist is held, for less than 10 s. Cancel-safe.
    #[erased::boxed]
    pub async fn hls(&self, auction: &str, request: &HlsRequest) -> Result<HlsFile, HlsError> {
        let hub = self.inner.hubs.lock().get(auction).cloned();
        if request.file == preview::FILE_NAME {
            return preview::serve(hub.as_deref().ok_or(HlsError::NotFound)?, self.inner.clock).await;
        }
        self.inner.hls.serve(auction, hub, request).await
    }

    /// Lets HLS timelines move between this node and others. Only the first call has an effect.
    pub fn set_hls_peers(&self, peers: Arc<dyn HlsPeers>) {
        self.inner.hls.peers.get_or_init(|| peers);
    }

    /// Keeps a copy of another node's timeline.
    pub fn save_hls(&self, timeline: HlsTimeline) -> SaveHlsTimelineReply {
        self.inner.hls.on_save(timeline)
    }

    /// Hands a timeline, or this node's copy of it, to another node.
    pub fn claim_hls(&self, request: &ClaimHlsTimelineRequest) -> ClaimHlsTimelineReply {
        self.inner.hls.on_claim(request)
    }

    /// Whether this node is packaging the auction's stream for HLS.
    pub fn is_packaging(&self, auction: &str) -> bool {
        self.inner.hls.is_packaging(auction)
    }
}
