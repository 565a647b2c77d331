//! Change notifications for item media, orders and accounts that survive reconnects and leader changes.
//!
//! The watch runs at the shard's leader, because a partitioned follower would stay silent. Every new watch starts with
//! a notification, so a change during a gap is never missed.

use super::ShardRouter;
use futures_util::{
    StreamExt,
    stream::{self, BoxStream},
};
use marketplace::topic::Topic;
use placement::{NodeId, ShardId};
use std::{sync::Arc, time::Duration};
use tokio::time;

/// Interval of notifications while the node's release has no watches. The caller then polls.
const POLL_INTERVAL: Duration = Duration::from_secs(20);
/// Mean delay before a watch is reopened. It is jittered, because all watches on a node end together.
const RETRY_DELAY: Duration = Duration::from_millis(300);

impl ShardRouter {
    /// Yields once the watch is in place, after each change of `topic`, and after each gap in the watch. Read the value
    /// after every item, including the first. Items that the caller has not taken merge, and the stream never ends.
    ///
    /// An item is a node whose replica has applied the change. Send a read that is not linearizable to that node.
    /// Each call costs the leader a subscription, so share one stream among all sockets that need a topic.
    pub(crate) fn changes(self: &Arc<Self>, topic: Topic) -> BoxStream<'static, NodeId> {
        let (routes, shard) = (self.clone(), self.shard_of(topic.id()));
        let watches = stream::iter(0_usize..).then(move |round| {
            let (routes, topic) = (routes.clone(), topic.clone());
            async move {
                if round > 0 {
                    time::sleep(RETRY_DELAY.mul_f64(0.5 + rand::random::<f64>())).await;
                }
                routes.watch_once(shard, &topic).await
            }
        });
        watches.flatten().boxed()
    }

    /// Watches the leader, or another replica if it is unreachable, until that node fails or the leader changes.
    async fn watch_once(self: Arc<Self>, shard: ShardId, topic: &Topic) -> BoxStream<'static, NodeId> {
        let (reported, leader) = (self.clocks.leader(shard), self.leader(shard));
        let mut nodes = self.replicas_by_preference(shard);
        nodes.sort_by_key(|node| Some(*node) != leader);
        for node in nodes {
            let changes = match time::timeout(self.request_timeout, self.auctions.watch(node, shard, topic)).await {
                Ok(Ok(Some(changes))) => changes,
                Ok(Ok(None)) => {
                    let wait = stream::once(time::sleep(POLL_INTERVAL)).filter_map(|()| std::future::ready(None));
                    stream::iter([()]).chain(wait).boxed()
                }
                Ok(Err(_)) | Err(_) => continue,
            };
            let moved = async move { self.leader_moved(shard, node, reported).await };
            return changes.map(move |()| node).take_until(moved).boxed();
        }
        stream::empty().boxed()
    }

    /// Resolves when a node other than `node` is reported as the shard's leader. `reported` is the report from before
    /// `node` was chosen, and does not count.
    pub(crate) async fn leader_moved(&self, shard: ShardId, node: NodeId, reported: Option<NodeId>) {
        let mut changes = self.clocks.clock_changes_of(shard);
        let is_successor = |leader: NodeId| leader != node && Some(leader) != reported;
        while !self.clocks.leader(shard).is_some_and(is_successor) {
            if changes.changed().await.is_err() {
                std::future::pending::<()>().await;
            }
        }
    }
}
