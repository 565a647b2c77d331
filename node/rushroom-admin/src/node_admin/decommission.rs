//! Decides whether a node that is to be decommissioned hands its local data over, or the operator must give it up.

use super::NodeAdmin;
use crate::convert::encode_plan;
use crate::handover::{LocalStores, describe};
use crate::rejection::{self, Rejection, RejectionCode};
use placement::{ClusterMap, MapChange, NodeId, NodeState, plan::HANDOVER_VERSION};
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
        let loss = describe_loss(&map, node, data.as_ref(), &self.stores.unshared_kinds());
        let is_down = data.is_none() && !self.host.is_peer_alive(node);
        let can_hand_over = map.cluster_version() >= HANDOVER_VERSION;
        let is_forced = request.force.is_some();
        // A node that is down may only be restarting, so without `force` the reconciler decides when it is dead.
        let abandons = is_down && is_forced;
        if abandons {
            request.change = MapChange::Abandon(node);
        }
        let needs_force = loss.is_some() && !can_hand_over && !is_down && !is_forced;
        request.dry_run |= needs_force;
        let forceable = |refusal: Rejection| Rejection {
            may_be_forced: true,
            ..refusal
        };
        let mut reply = match (self.commit(request).await, &loss) {
            // One reason overrides every check, so a refusal for another cause must name this loss too.
            (Err(other), Some(loss)) if other.may_be_forced => {
                let reason = format!("{}; {loss}", other.reason);
                return Err(forceable(Rejection::new(&other.code, reason)));
            }
            (Ok(_), Some(loss)) if needs_force => {
                return Err(forceable(RejectionCode::DiscardsData.because(loss.as_str())));
            }
            (outcome, _) => outcome?,
        };
        if can_hand_over && data.is_none() && !abandons {
            reply.warnings.push(format!(
                "node {} is unreachable: unless it returns or is resumed, it is removed once it has been silent for \
                 cluster.dead_after_ms, or at once with --force",
                node.0
            ));
        }
        reply.warnings.extend(loss);
        reply.handover = data.filter(|_| can_hand_over);
        Ok(reply)
    }

    async fn commit(&self, request: ChangeRequest) -> Result<pb::ChangeReply, Rejection> {
        let applied = self.host.apply_change(request).await;
        let plan = applied.map_err(|error| rejection::from_change_error(&error))?;
        Ok(encode_plan(&plan))
    }

    /// `None` if the node does not respond, or runs a release without handovers.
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

/// What removing the node gives up. An unreachable node is assumed to keep the same `kinds` of data as this one.
fn describe_loss(map: &ClusterMap, node: NodeId, data: Option<&pb::LocalData>, kinds: &[&str]) -> Option<String> {
    let can_hand_over = map.cluster_version() >= HANDOVER_VERSION;
    let lost = match data {
        Some(data) if can_hand_over || *data == pb::LocalData::default() => return None,
        Some(data) => describe(data),
        None if kinds.is_empty() => return None,
        None => kinds.join(", "),
    };
    let cause = if can_hand_over {
        "while it is unreachable".to_owned()
    } else {
        format!("below cluster version {HANDOVER_VERSION}")
    };
    Some(format!(
        "node {} cannot hand its data over {cause}, and a removal without a handover gives up what only it stores: {lost}",
        node.0
    ))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_data_that_cannot_be_handed_over_is_given_up() {
        let loss = |version: u32, data: Option<&pb::LocalData>, kinds: &[&str]| {
            let mut map = ClusterMap::default();
            map.rebalance.cluster_version = version;
            describe_loss(&map, NodeId(3), data, kinds)
        };
        let photos = pb::LocalData {
            item_media: 2,
            ..pb::LocalData::default()
        };
        assert_eq!(loss(8, Some(&photos), &["item media"]), None);
        assert_eq!(loss(8, None, &[]), None);
        assert_eq!(loss(7, Some(&pb::LocalData::default()), &["item media"]), None);
        assert!(loss(8, None, &["chat logs"]).unwrap().ends_with("stores: chat logs"));
        assert!(loss(7, Some(&photos), &[]).unwrap().contains("stores: 2 photos"));
    }
}
