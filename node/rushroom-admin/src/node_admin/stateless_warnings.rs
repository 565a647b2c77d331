//! Fetches the config warnings of stateless nodes for `admin status`. Shard nodes poll only each other, so that an idle
//! cluster's traffic does not grow with its edges.

use super::NodeAdmin;
use futures_util::future::join_all;
use placement::NodeId;
use std::time::Duration;

impl NodeAdmin {
    /// A node that does not respond in time is left out.
    pub(super) async fn stateless_warnings(&self) -> Vec<String> {
        // The connection is opened on demand, which takes further round trips.
        let timeout = 2 * self.peer_timeout();
        let roster = self.roster.borrow().clone();
        let calls: Vec<_> = roster
            .members
            .values()
            .filter(|member| !member.roles.shard)
            .map(|member| self.warnings_of(member.id, timeout))
            .collect();
        join_all(calls).await.concat()
    }

    async fn warnings_of(&self, node: NodeId, timeout: Duration) -> Vec<String> {
        let Ok(peer) = self.peers.get(node) else {
            return Vec::new();
        };
        let Ok(Some(report)) = tokio::time::timeout(timeout, peer.settings()).await else {
            return Vec::new();
        };
        report
            .warnings
            .iter()
            .map(|text| format!("node {}: {text}", node.0))
            .collect()
    }
}
