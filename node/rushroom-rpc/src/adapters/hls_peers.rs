//! Chooses the standbys of HLS timelines by rendezvous hashing, and connects the local SFU to them.

use super::hls_disk::DiskStandby;
use crate::grpc::PeerPool;
use placement::{NodeId, roster::Roster};
use proto::shard::v1 as pb;
use sfu::hls::HlsPeers;
use std::cmp::Reverse;
use std::sync::Arc;
use tokio::sync::watch;

/// Only the first gets copies. The others are asked too, because nodes learn of a change at different times.
const STANDBYS: usize = 3;

pub(super) struct HlsStandbys {
    pub(super) me: NodeId,
    pub(super) peers: Arc<PeerPool>,
    pub(super) roster: watch::Receiver<Arc<Roster>>,
    /// Stands in as the node `me` while there is no other SFU.
    pub(super) disk: DiskStandby,
}

impl HlsStandbys {
    pub(super) fn is_reachable(&self, node: NodeId) -> bool {
        node == self.me || !self.peers.is_down(node)
    }

    /// The reachable SFUs, starting with the one that continues the timeline while it has no origin.
    pub(super) fn ranked(&self, auction: &str) -> Vec<NodeId> {
        let roster = self.roster.borrow().clone();
        let mut sfus: Vec<_> = roster.sfus().filter(|sfu| self.is_reachable(sfu.id)).collect();
        sfus.sort_by_cached_key(|sfu| (sfu.draining, Reverse(sfu::relay_weight(auction, sfu.id.0))));
        sfus.iter().map(|sfu| sfu.id).collect()
    }
}

#[erased::boxed]
impl HlsPeers for HlsStandbys {
    fn standbys(&self, auction: &str) -> Vec<u64> {
        let others = self.ranked(auction).into_iter().filter(|node| *node != self.me);
        let mut standbys: Vec<u64> = others.map(|node| node.0).take(STANDBYS).collect();
        if standbys.is_empty() {
            standbys.push(self.me.0);
        }
        standbys
    }

    async fn save(&self, node: u64, timeline: pb::HlsTimeline) -> Option<pb::SaveHlsTimelineReply> {
        if node == self.me.0 {
            return self.disk.save(timeline).await;
        }
        let mut client = self.peers.get(NodeId(node)).ok()?.hls_client();
        Some(client.save_hls_timeline(timeline).await.ok()?.into_inner())
    }

    async fn claim(&self, node: u64, request: pb::ClaimHlsTimelineRequest) -> Option<pb::ClaimHlsTimelineReply> {
        if node == self.me.0 {
            return Some(pb::ClaimHlsTimelineReply {
                timeline: self.disk.load(&request.auction).await,
                ..pb::ClaimHlsTimelineReply::default()
            });
        }
        let node = Some(NodeId(node)).filter(|node| self.is_reachable(*node))?;
        let mut client = self.peers.get(node).ok()?.hls_client();
        Some(client.claim_hls_timeline(request).await.ok()?.into_inner())
    }
}
