//! Decides whether a node that is to be decommissioned hands its local data over, or the operator must give it up.

use super::NodeAdmin;
use crate::convert::encode_plan;
use crate::handover::LocalStores;
use crate::rejection::{self, Rejection};
use placement::{MapChange, NodeId, NodeState};
use proto::cluster::v1::{self as pb, handover_client::HandoverClient};
use raft_store::ChangeRequest;

impl NodeAdmin {
    pub(super) async fn decommission(
        &self,
        node: NodeId,
        mut request: ChangeRequest,
    ) -> Result<pb::ChangeReply, Rejection> {
        let map = self.map.borrow().clone();
        if map.node_state(node) == NodeState::Decommissioned {
            return self.commit(request).await;
        }
        let data = self.count_local_data(node).await;
        let loss = data
            .is_none()
            .then(|| describe_loss(node, &self.stores.unshared_kinds()))
            .flatten();
        // A node that is down may only be restarting, so without `force` the reconciler decides when it is dead.
        let abandons = data.is_none() && !self.host.is_peer_alive(node) && request.force.is_some();
        if abandons {
            request.change = MapChange::Abandon(node);
        }
        let mut reply = match (self.commit(request).await, &loss) {
            // One reason overrides every check, so a refusal for another cause must name this loss too.
            (Err(other), Some(loss)) if other.may_be_forced => {
                return Err(Rejection {
                    may_be_forced: true,
                    ..Rejection::new(&other.code, format!("{}; {loss}", other.reason))
                });
            }
            (outcome, _) => outcome?,
        };
        if data.is_none() && !abandons {
            reply.warnings.push(format!(
                "node {} is unreachable: unless it returns or is resumed, it is removed once it has been silent for \
                 cluster.dead_after_ms, or at once with --force",
                node.0
            ));
        }
        reply.warnings.extend(loss);
        reply.handover = data;
        Ok(reply)
    }

    async fn commit(&self, request: ChangeRequest) -> Result<pb::ChangeReply, Rejection> {
        let applied = self.host.apply_change(request).await;
        let plan = applied.map_err(|error| rejection::from_change_error(&error))?;
        Ok(encode_plan(&plan))
    }

    /// `None` if the node does not respond.
    async fn count_local_data(&self, node: NodeId) -> Option<pb::LocalData> {
        if node == self.shards.me {
            return Some(self.stores.count().await);
        }
        let mut client = HandoverClient::new(self.peers.get(node).ok()?.channel());
        let call = client.count_local_data(pb::Empty {});
        match tokio::time::timeout(2 * LocalStores::COUNT_TIMEOUT, call).await {
            Ok(reply) => reply.ok().map(tonic::Response::into_inner),
            // A node that is merely slow must not lose its data to a `force` that was meant for another check.
            Err(_) => self.is_alive(node).then(|| pb::LocalData {
                incomplete: Some("the node responds slowly".to_owned()),
                ..pb::LocalData::default()
            }),
        }
    }
}

/// What removing an unreachable node gives up. It is assumed to keep the same `kinds` of data as this one.
fn describe_loss(node: NodeId, kinds: &[&str]) -> Option<String> {
    (!kinds.is_empty()).then(|| {
        format!(
            "node {} cannot hand its data over while it is unreachable, and a removal without a handover gives up what \
             only it stores: {}",
            node.0,
            kinds.join(", ")
        )
    })
}
