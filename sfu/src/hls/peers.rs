//! The port through which SFUs hand HLS timelines to each other.

use proto::shard::v1::{ClaimHlsTimelineReply, ClaimHlsTimelineRequest, HlsTimeline, SaveHlsTimelineReply};

/// The cluster's other SFUs. A call returns `None` if the node is unreachable.
#[erased::boxed]
pub trait HlsPeers: Send + Sync {
    /// The few other nodes that may have a copy of the auction's timeline, in an order that all nodes agree on.
    /// A node without any may name itself, and keep the copy on its disk.
    fn standbys(&self, auction: &str) -> Vec<u64>;
    /// Calls `Media::save_hls` on `node`.
    async fn save(&self, node: u64, timeline: HlsTimeline) -> Option<SaveHlsTimelineReply>;
    /// Calls `Media::claim_hls` on `node`.
    async fn claim(&self, node: u64, request: ClaimHlsTimelineRequest) -> Option<ClaimHlsTimelineReply>;
}
