//! Subscriptions that follow a shard's leader, and change notifications built on them.
//!
//! A watch runs at the leader, because a partitioned follower would stay silent. Every new watch starts with a
//! notification, so a change during a gap is never missed.

use super::ShardRouter;
use crate::ports::Subscribed;
use futures_util::{
    StreamExt,
    stream::{self, BoxStream},
};
use marketplace::topic::Topic;
use placement::{NodeId, ShardId};
use std::{sync::Arc, time::Duration};
use tokio::time;

/// The delay before a subscription is reopened. It is jittered, because all subscriptions to a node end together.
pub fn retry_delay() -> Duration {
    Duration::from_millis(rand::random_range(100..300))
}

/// The response of the node that took a subscription.
pub enum LeaderSubscription<T> {
    /// The stream ends when the node fails or the shard gets another leader.
    Open(NodeId, BoxStream<'static, T>),
    /// The node must be polled.
    Unsupported(NodeId),
}

impl ShardRouter {
    /// Yields once the watch is in place, after each change of `topic`, and after each gap in the watch. Read the value
    /// after every item, including the first. The stream never ends.
    ///
    /// An item is a node whose replica has applied the change. Send a read that is not linearizable to that node.
    /// Each call costs the leader a subscription, so share one stream among all sockets that need a topic.
    pub fn changes(self: &Arc<Self>, topic: Topic) -> BoxStream<'static, NodeId> {
        let (routes, shard) = (self.clone(), self.shard_of(topic.id()));
        let watches = stream::iter(0_usize..).then(move |round| {
            let (routes, topic) = (routes.clone(), topic.clone());
            async move {
                if round > 0 {
                    time::sleep(retry_delay()).await;
                }
                let open = |node| routes.auctions.watch(node, shard, &topic);
                match routes.subscribe_at_leader(shard, open).await {
                    Some(LeaderSubscription::Open(node, changes)) => changes.map(move |()| node).boxed(),
                    _ => stream::empty().boxed(),
                }
            }
        });
        watches.flatten().boxed()
    }

    /// Offers a subscription to the presumed leader and then to the other replicas, until one takes it.
    pub async fn subscribe_at_leader<T, F, Fut>(
        self: &Arc<Self>,
        shard: ShardId,
        open: F,
    ) -> Option<LeaderSubscription<T>>
    where
        T: Send + 'static,
        F: Fn(NodeId) -> Fut,
        Fut: Future<Output = Subscribed<T>>,
    {
        let (reported, leader) = (self.clocks.leader(shard), self.leader(shard));
        let mut nodes = self.replicas_by_preference(shard);
        nodes.sort_by_key(|node| Some(*node) != leader);
        for node in nodes {
            match time::timeout(self.request_timeout, open(node)).await {
                Ok(Ok(Some(items))) => {
                    let moved = self.clone().leader_moved(shard, node, reported);
                    return Some(LeaderSubscription::Open(node, items.take_until(moved).boxed()));
                }
                Ok(Ok(None)) => return Some(LeaderSubscription::Unsupported(node)),
                Ok(Err(_)) | Err(_) => {}
            }
        }
        None
    }

    /// Resolves when a node other than `node` is reported as the shard's leader. `stale` is the report from before
    /// `node` was chosen, which counts only after a different one.
    async fn leader_moved(self: Arc<Self>, shard: ShardId, node: NodeId, mut stale: Option<NodeId>) {
        let mut changes = self.clocks.clock_changes(shard);
        loop {
            match self.clocks.leader(shard) {
                Some(leader) if leader == node => stale = None,
                Some(leader) if Some(leader) != stale => return,
                _ => {}
            }
            if changes.changed().await.is_err() {
                std::future::pending::<()>().await;
            }
        }
    }
}
