//! The edge's `Shards` port: calls local replicas in process, and remote ones over gRPC.

use super::Roles;
use crate::grpc::{Clocks, Local, Peers};
use async_trait::async_trait;
use auction::{
    AuctionId, AuctionView, Command, Event, FeedItem, Id, Position, Reply, Verdict,
    goods::{self, Job, Sought},
    order::{self, Ordered},
    people::{Person, Told, Wish},
};
use futures_util::stream::BoxStream;
use placement::{ClusterMap, NodeId, ShardId};
use router::ports::{ClockEstimate, Freshness, PortError, Shards};
use std::sync::Arc;
use tokio::sync::watch;

/// Access to all shards from this node.
#[derive(Clone)]
pub(crate) struct ShardPort {
    /// This node.
    pub(crate) me: NodeId,
    /// The local replicas.
    pub(crate) local: Arc<dyn Local>,
    /// The other nodes.
    pub(crate) peers: Arc<Peers>,
    /// Estimates of the shard leaders' clocks.
    pub(crate) clocks: Arc<Clocks>,
    /// The leaders according to the local replicas.
    pub(crate) roles: Roles,
}

impl ShardPort {
    /// A node that can serve a read that need not be linearizable: this one, the leader, or any live replica.
    pub(super) fn read_replica(&self, map: &ClusterMap, shard: ShardId) -> Option<NodeId> {
        let mut holders = map.replicas_of(shard).iter().map(|(node, _)| *node);
        let local = map.replica_on(shard, self.me).map(|_| self.me);
        local
            .or_else(|| self.leader(shard))
            .or_else(|| holders.find(|node| self.peers.alive(*node)))
    }
}

#[async_trait]
impl Shards for ShardPort {
    async fn submit(&self, node: NodeId, shard: ShardId, epoch: u64, command: Command) -> Reply {
        if node == self.me {
            return self.local.submit(shard, epoch, command).await;
        }
        self.local.wanted(shard);
        match self.peers.get(node) {
            Ok(peer) => peer.submit(shard, epoch, &command).await,
            Err(_) => Reply::Unknown,
        }
    }

    fn local_verdict(&self, shard: ShardId, command: &Command) -> Option<Verdict> {
        self.local.settled(shard, command)
    }

    fn admission_credit(&self, shard: ShardId) -> Option<u32> {
        self.clocks.drains(shard)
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
        if fresh == Freshness::Linear
            && let Some(view) = self.local.past(shard, auction).await
        {
            return Ok(view);
        }
        self.peers.get(node)?.read(shard, auction, fresh).await
    }

    async fn list(&self, node: NodeId, shard: ShardId) -> Result<Vec<AuctionView>, PortError> {
        if node == self.me {
            return self.local.list(shard).await;
        }
        self.peers.get(node)?.list(shard).await
    }

    async fn closed_ids(
        &self,
        node: NodeId,
        shard: ShardId,
        after: Option<&AuctionId>,
        limit: usize,
    ) -> Result<Vec<AuctionId>, PortError> {
        if node == self.me {
            return self.local.over(shard, after, limit);
        }
        self.peers.get(node)?.over(shard, after, limit).await
    }

    async fn follow(
        &self,
        node: NodeId,
        shard: ShardId,
        auction: &AuctionId,
        from: Option<Position>,
    ) -> Result<BoxStream<'static, FeedItem>, PortError> {
        if node == self.me {
            return self.local.follow(shard, auction, from).await;
        }
        self.peers.get(node)?.follow(shard, auction, from).await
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
        self.peers.get(node)?.events(shard, auction, after, limit).await
    }

    async fn account_command(&self, node: NodeId, shard: ShardId, person: &Id, wish: Wish) -> Result<Told, PortError> {
        if node == self.me {
            return self.local.person(shard, person.clone(), wish).await;
        }
        self.peers.get(node)?.person(shard, person, wish).await
    }

    async fn order_command(
        &self,
        node: NodeId,
        shard: ShardId,
        auction: &AuctionId,
        ask: Option<order::Ask>,
    ) -> Result<Ordered, PortError> {
        if node == self.me {
            return self.local.deal(shard, auction, ask).await;
        }
        self.peers.get(node)?.deal(shard, auction, ask).await
    }

    fn pending_jobs(&self) -> Vec<Job> {
        self.local.undone()
    }

    async fn jobs(&self, node: NodeId, sought: &Sought, limit: usize) -> Result<Vec<Job>, PortError> {
        if node == self.me {
            return Ok(self.local.jobs(sought, limit));
        }
        self.peers.get(node)?.jobs(sought, limit).await
    }

    async fn goods(
        &self,
        node: NodeId,
        shard: ShardId,
        auction: &AuctionId,
        ask: Option<goods::Ask>,
    ) -> Result<goods::Shown, PortError> {
        if node == self.me {
            return self.local.goods(shard, auction, ask).await;
        }
        self.peers.get(node)?.goods(shard, auction, ask).await
    }

    fn push_subscribers(&self) -> Vec<Arc<Person>> {
        self.local.listening()
    }

    fn uncleared(&self) -> Vec<(AuctionId, Arc<order::Order>)> {
        self.local.uncleared()
    }

    fn clock(&self, shard: ShardId) -> Option<ClockEstimate> {
        self.clocks.read(shard, self.clocks.mono())
    }

    fn clock_changes(&self) -> watch::Receiver<u64> {
        self.clocks.news()
    }

    fn leader(&self, shard: ShardId) -> Option<NodeId> {
        let own = self.roles.of(shard).and_then(|role| Some((role.leader?, role.term)));
        let heard = self.clocks.leader(shard, self.clocks.mono());
        match (own, heard) {
            (Some(own), Some(heard)) => Some(if heard.1 > own.1 { heard.0 } else { own.0 }),
            (own, heard) => own.or(heard).map(|(node, _)| node),
        }
    }
}

/// Feeds the clocks of the shards that this node leads into `clocks`, like a ping with zero RTT.
pub(crate) async fn follow_own_clocks(me: NodeId, local: Arc<dyn Local>, clocks: Arc<Clocks>) {
    loop {
        match local.at_rest() {
            // The timeout lets the loop notice a host shutdown.
            Some(mut woken) => {
                let _ = tokio::time::timeout(crate::grpc::REST, woken.changed()).await;
            }
            None => tokio::time::sleep(crate::grpc::PING).await,
        }
        let sent = clocks.mono();
        let readings = local.readings();
        clocks.heard(me, &readings, sent, clocks.mono());
    }
}
