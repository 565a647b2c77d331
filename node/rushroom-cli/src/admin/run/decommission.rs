//! Decides when `node decommission --wait` has finished, and whether the node's disk may then be deleted.

use anyhow::{Result, ensure};
use placement::{ClusterMap, NodeId, NodeState};
use proto::cluster::v1 as pb;

/// The progress line of a node that is not decommissioned yet. Fails if the change was undone, or if the node was removed
/// without the data that `reply` promised to hand over.
pub(super) fn pending_handover(
    map: &ClusterMap,
    warnings: &[String],
    node: NodeId,
    reply: &pb::ChangeReply,
) -> Result<Option<String>> {
    let state = map.node_state(node);
    if state == NodeState::Decommissioned {
        let had_data = reply
            .handover
            .as_ref()
            .is_some_and(|data| *data != pb::LocalData::default());
        ensure!(
            !had_data || map.data_holder(node) != node,
            "node {} became unreachable and was removed without a handover: keep its disk, which still has its data",
            node.0
        );
        return Ok(None);
    }
    ensure!(
        state == NodeState::Decommissioning || map.rebalance.version <= reply.base,
        "the decommissioning of node {} was undone: it is {}",
        node.0,
        state.as_str()
    );
    let prefix = format!("node {}: decommissioning", node.0);
    let reported = warnings.iter().find(|warning| warning.starts_with(&prefix)).cloned();
    Ok(Some(reported.unwrap_or(prefix)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn waiting_fails_if_promised_data_was_not_handed_over() {
        let node = NodeId(3);
        let mut map = ClusterMap::default();
        map.rebalance.node_states.insert(node, NodeState::Decommissioned);
        let mut reply = pb::ChangeReply::default();
        assert_eq!(pending_handover(&map, &[], node, &reply).unwrap(), None);
        reply.handover = Some(pb::LocalData {
            recordings: 1,
            ..pb::LocalData::default()
        });
        let error = pending_handover(&map, &[], node, &reply).unwrap_err();
        assert!(error.to_string().contains("keep its disk"), "{error}");
        map.rebalance.successors.insert(node, NodeId(4));
        assert_eq!(pending_handover(&map, &[], node, &reply).unwrap(), None);
    }
}
