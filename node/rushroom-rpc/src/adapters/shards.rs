//! The edge's shard ports: calls local replicas in process, and remote ones over gRPC.

use super::LeaderCache;
use crate::grpc::{ClockEstimates, PeerPool, ShardBackend, follow_head};
use auction::{
    AuctionId, AuctionView, BidderList, Command, Event, FeedItem, FeedPosition, Id, Reply, ReplyTo, ShardTime,
    Standing, Verdict,
};
use bytes::Bytes;
use futures_util::stream::BoxStream;
use marketplace::{
    account::{AccountOp, AccountResult, PushChangesByShard, PushCursors},
    item_media::{self, JobFilter, MediaJob},
    order::{self, OrderResult},
    record::{DueJobs, KeyScan, Record, RecordReply, RecordRequest, ScanKey},
    topic::Topic,
};
use placement::{ClusterMap, NodeId, ShardId};
use raft_store::codec::{EncodedCommand, ProtoCodec as _};
use router_core::ports::{
    Accounts, AuctionHead, Auctions, ClockEstimate, Freshness, MediaJobs, Orders, OutgoingCommand, PortError, Records,
    ShardClocks, Subscribed,
};
use std::sync::Arc;
use tokio::sync::watch;

/// Access to all shards from this node.
#[derive(Clone)]
pub struct ShardAdapter {
    /// This node.
    pub me: NodeId,
    /// The local replicas.
    pub local: Arc<dyn ShardBackend>,
    /// The other nodes.
    pub peers: Arc<PeerPool>,
    /// Estimates of the shard leaders' clocks.
    pub clocks: Arc<ClockEstimates>,
    /// The leaders according to the local replicas.
    pub leaders: LeaderCache,
}

impl ShardAdapter {
    /// A node that can serve a read that need not be linearizable: this one, the leader, or any live replica.
    pub fn read_replica(&self, map: &ClusterMap, shard: ShardId) -> Option<NodeId> {
        let mut holders = map.replicas_of(shard).iter().map(|(node, _)| *node);
        let local = map.replica_on(shard, self.me).map(|_| self.me);
        local
            .or_else(|| self.leader(shard))
            .or_else(|| holders.find(|node| self.peers.is_alive(*node)))
    }
}

#[erased::boxed]
impl Auctions for ShardAdapter {
    async fn standing(
        &self,
        node: NodeId,
        shard: ShardId,
        auction: &AuctionId,
        bidder: &Id,
    ) -> Result<Standing, PortError> {
        if node == self.me {
            return self.local.standing(shard, auction, bidder).await;
        }
        self.peers.shard_peer(node)?.standing(shard, auction, bidder).await
    }

    async fn bidder_list(
        &self,
        node: NodeId,
        shard: ShardId,
        auction: &AuctionId,
        after: u64,
    ) -> Result<BidderList, PortError> {
        if node == self.me {
            return self.local.bidder_list(shard, auction, after);
        }
        self.peers.shard_peer(node)?.bidder_list(shard, auction, after).await
    }

    async fn active_bids(&self, node: NodeId, shard: ShardId, bidder: &Id) -> Result<Vec<AuctionId>, PortError> {
        if node == self.me {
            return self.local.active_bids(shard, bidder).await;
        }
        self.peers.shard_peer(node)?.active_bids(shard, bidder).await
    }

    fn encode(&self, command: &Command) -> Bytes {
        command.to_bytes()
    }

    async fn submit(&self, node: NodeId, shard: ShardId, epoch: u64, command: OutgoingCommand) -> Reply {
        let (command, bytes) = command.into_parts();
        if node == self.me {
            let command = EncodedCommand::from_parts(command, bytes);
            return self.local.submit(shard, epoch, command).await;
        }
        self.local.wake(shard);
        match self.peers.shard_peer(node) {
            Ok(peer) => peer.submit(shard, epoch, bytes).await,
            Err(_) => Reply::Unknown,
        }
    }

    fn send(self: Arc<Self>, node: NodeId, shard: ShardId, epoch: u64, command: OutgoingCommand, reply_to: ReplyTo) {
        let (command, bytes) = command.into_parts();
        if node == self.me {
            let command = EncodedCommand::from_parts(command, bytes);
            self.local.clone().send(shard, epoch, command, reply_to);
        } else {
            self.local.wake(shard);
            self.peers.send(node, shard, epoch, bytes, reply_to);
        }
    }

    fn local_verdict(&self, shard: ShardId, command: &Command) -> Option<Verdict> {
        self.local.local_verdict(shard, command)
    }

    fn admission_credit(&self, shard: ShardId) -> Option<u32> {
        self.clocks.admission_credit(shard)
    }

    fn admission_edges(&self, shard: ShardId) -> Option<u32> {
        self.clocks.admission_edges(shard)
    }

    async fn read(
        &self,
        node: NodeId,
        shard: ShardId,
        auction: &AuctionId,
        fresh: Freshness,
    ) -> Result<AuctionView, PortError> {
        if node == self.me {
            return self.local.read(shard, auction, fresh).await;
        }
        // An auction's final state is immutable, so a local copy satisfies a linearizable read.
        if fresh == Freshness::Linearizable
            && let Some(view) = self.local.final_view(shard, auction).await
        {
            return Ok(view);
        }
        self.peers.shard_peer(node)?.read(shard, auction, fresh).await
    }

    async fn list(&self, node: NodeId, shard: ShardId) -> Result<Vec<AuctionView>, PortError> {
        if node == self.me {
            return self.local.list(shard).await;
        }
        self.peers.shard_peer(node)?.list(shard).await
    }

    async fn top(&self, node: NodeId, shards: &[ShardId], limit: usize) -> Result<Vec<AuctionView>, PortError> {
        if node == self.me {
            return self.local.top(shards, limit).await;
        }
        self.peers.shard_peer(node)?.top(shards, limit).await
    }

    async fn closed_ids(
        &self,
        node: NodeId,
        shard: ShardId,
        seller: Option<&Id>,
        after: Option<&AuctionId>,
        limit: usize,
    ) -> Result<Vec<AuctionId>, PortError> {
        if node == self.me {
            return self.local.closed_ids(shard, seller, after, limit).await;
        }
        self.peers
            .shard_peer(node)?
            .closed_ids(shard, seller, after, limit)
            .await
    }

    async fn follow(
        &self,
        node: NodeId,
        shard: ShardId,
        auction: &AuctionId,
        from: Option<FeedPosition>,
    ) -> Result<BoxStream<'static, FeedItem>, PortError> {
        if node == self.me {
            return self.local.follow(shard, auction, from).await;
        }
        self.peers.shard_peer(node)?.subscribe_feed(shard, auction, from).await
    }

    async fn watch(&self, node: NodeId, shard: ShardId, topic: &Topic) -> Subscribed<()> {
        if node == self.me {
            return self.local.watch(shard, topic.clone()).map(Some);
        }
        self.peers.shard_peer(node)?.watch_topic(shard, topic).await.map(Some)
    }

    async fn follow_head(&self, node: NodeId, shard: ShardId, auction: &AuctionId) -> Subscribed<AuctionHead> {
        if node == self.me {
            return follow_head(self.local.clone(), shard, auction.clone()).map(Some);
        }
        self.peers.shard_peer(node)?.follow_head(shard, auction).await.map(Some)
    }

    async fn events(
        &self,
        node: NodeId,
        shard: ShardId,
        auction: &AuctionId,
        after: u64,
        limit: usize,
    ) -> Result<Vec<Arc<Event>>, PortError> {
        if node == self.me {
            return self.local.events(shard, auction, after, limit).await;
        }
        self.peers.shard_peer(node)?.events(shard, auction, after, limit).await
    }
}

#[erased::boxed]
impl Accounts for ShardAdapter {
    async fn account_command(
        &self,
        node: NodeId,
        shard: ShardId,
        account: &Id,
        action: AccountOp,
    ) -> Result<AccountResult, PortError> {
        if node == self.me {
            return self.local.account_command(shard, account.clone(), action).await;
        }
        self.peers
            .shard_peer(node)?
            .account_command(shard, account, action)
            .await
    }

    fn push_changes(&self, after: &PushCursors) -> PushChangesByShard {
        self.local.push_changes(after)
    }
}

#[erased::boxed]
impl Records for ShardAdapter {
    async fn record_request(
        &self,
        node: NodeId,
        shard: ShardId,
        request: RecordRequest,
    ) -> Result<RecordReply, PortError> {
        if node == self.me {
            return self.local.record_request(shard, request).await;
        }
        self.peers.shard_peer(node)?.record_request(shard, request).await
    }

    async fn scan_keys(&self, shard: ShardId, scan: KeyScan) -> Result<Vec<ScanKey>, PortError> {
        self.local.scan_keys(shard, scan).await
    }

    fn led_records(&self, kind: &str) -> Vec<Record> {
        self.local.led_records(kind)
    }

    async fn forward_operation(
        &self,
        node: NodeId,
        shard: ShardId,
        operation: Bytes,
    ) -> Result<Option<Bytes>, PortError> {
        if node != self.me {
            return self
                .peers
                .shard_peer(node)?
                .run_operation(shard, operation)
                .await
                .map(Some);
        }
        match self.leader(shard) {
            Some(leader) if leader == node => Ok(None),
            hint => Err(PortError::NotLeader { hint }),
        }
    }

    fn due_jobs(&self, now_ms: u64, limit: usize) -> DueJobs {
        self.local.due_jobs(now_ms, limit)
    }

    fn job_changes(&self) -> watch::Receiver<u64> {
        self.local.job_changes()
    }

    fn wall_ms(&self) -> u64 {
        self.local.wall_ms()
    }
}

#[erased::boxed]
impl Orders for ShardAdapter {
    async fn order_command(
        &self,
        node: NodeId,
        shard: ShardId,
        auction: &AuctionId,
        command: Option<order::OrderCommand>,
    ) -> Result<OrderResult, PortError> {
        if node == self.me {
            return self.local.order_command(shard, auction, command).await;
        }
        self.peers
            .shard_peer(node)?
            .order_command(shard, auction, command)
            .await
    }

    fn uncleared_orders(&self) -> Vec<(AuctionId, Arc<order::Order>)> {
        self.local.uncleared()
    }
}

#[erased::boxed]
impl MediaJobs for ShardAdapter {
    async fn media_command(
        &self,
        node: NodeId,
        shard: ShardId,
        auction: &AuctionId,
        command: Option<item_media::MediaCommand>,
    ) -> Result<item_media::MediaResult, PortError> {
        if node == self.me {
            return self.local.media_command(shard, auction, command).await;
        }
        self.peers
            .shard_peer(node)?
            .media_command(shard, auction, command)
            .await
    }

    fn local_galleries(&self, shard: ShardId) -> Vec<(AuctionId, item_media::Gallery)> {
        self.local.local_galleries(shard)
    }

    fn pending_jobs(&self) -> Vec<MediaJob> {
        self.local.pending_jobs()
    }

    async fn jobs(&self, node: NodeId, query: &JobFilter, limit: usize) -> Result<Vec<MediaJob>, PortError> {
        if node == self.me {
            return Ok(self.local.jobs(query, limit));
        }
        self.peers.shard_peer(node)?.jobs(query, limit).await
    }
}

impl ShardClocks for ShardAdapter {
    fn clock(&self, shard: ShardId) -> Option<ClockEstimate> {
        self.clocks.estimate(shard, self.clocks.local_us())
    }

    fn clock_changes(&self, shard: ShardId) -> watch::Receiver<u64> {
        self.clocks.changes(shard)
    }

    fn note_live_auction(&self, shard: ShardId, at: ShardTime) {
        self.clocks.note_live_auction(shard, at, self.clocks.local_us());
    }

    fn leader(&self, shard: ShardId) -> Option<NodeId> {
        let own = self.leaders.get(shard).and_then(|role| Some((role.leader?, role.term)));
        let remote = self.clocks.leader(shard, self.clocks.local_us());
        match (own, remote) {
            (Some(own), Some(remote)) => Some(if remote.1 > own.1 { remote.0 } else { own.0 }),
            (own, remote) => own.or(remote).map(|(node, _)| node),
        }
    }

    fn is_reachable(&self, node: NodeId) -> bool {
        self.peers.is_alive(node)
    }
}
