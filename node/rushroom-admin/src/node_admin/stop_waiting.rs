//! `admin node stop-waiting`: gives up nodes that are down, so that restarted replicas do not wait for them.
//!
//! Shard 0 may itself be waiting, so this uses only the local map and direct calls. It first asks every shard node
//! without forcing, so that one node's refusal leaves all of them unchanged.

use super::NodeAdmin;
use crate::rejection::{self, Rejection, RejectionCode};
use futures_util::future::join_all;
use placement::{ChangeRejection, NodeId, NodeState, TEXT_MAX};
use proto::cluster::v1::{self as pb, admin_client::AdminClient};
use std::collections::BTreeSet;
use std::time::Duration;

/// Two rounds must fit into the 20 s for which clients wait.
const CALL_TIMEOUT: Duration = Duration::from_secs(5);

fn validate(request: &pb::StopWaitingRequest) -> Result<(), Rejection> {
    let Some(reason) = &request.force else { return Ok(()) };
    if request.nodes.is_empty() {
        return Err(RejectionCode::Invalid.because("name the nodes to stop waiting for"));
    }
    if reason.trim().is_empty() {
        return Err(rejection::from_placement(&ChangeRejection::NoReason));
    }
    if reason.chars().count() > TEXT_MAX {
        return Err(rejection::from_placement(&ChangeRejection::TooLong {
            field: "reason",
            max: TEXT_MAX,
        }));
    }
    Ok(())
}

fn refusal(why: Rejection) -> pb::StopWaitingReply {
    pb::StopWaitingReply {
        refused: Some(rejection::encode(why)),
        ..pb::StopWaitingReply::default()
    }
}

impl NodeAdmin {
    /// Executes the request on every reachable shard node.
    pub(crate) async fn stop_waiting_everywhere(&self, request: &pb::StopWaitingRequest) -> pb::StopWaitingReply {
        if let Err(why) = validate(request) {
            return refusal(why);
        }
        let map = self.map.borrow().clone();
        let mut nodes: BTreeSet<NodeId> = map.nodes.keys().copied().collect();
        nodes.retain(|node| {
            let has_left =
                map.node_state(*node) == NodeState::Decommissioned && map.assigned_replicas(*node).next().is_none();
            !has_left && !request.nodes.contains(&node.0)
        });
        nodes.insert(self.shards.me);
        let unforced = pb::StopWaitingRequest {
            force: None,
            ..request.clone()
        };
        let survey = self.stop_waiting_on_all(&nodes, &unforced).await;
        // A stale map can lack a voter.
        let is_known = |id: &u64| {
            map.nodes.contains_key(&NodeId(*id)) || survey.replicas.iter().any(|replica| replica.missing.contains(id))
        };
        if let Some(id) = request.nodes.iter().find(|id| !is_known(id)) {
            return refusal(rejection::from_placement(&ChangeRejection::UnknownNode(NodeId(*id))));
        }
        let Some(reason) = request.force.as_ref().filter(|_| survey.refused.is_none()) else {
            return survey;
        };
        // The nodes whose replicas wait write the audit entries, but there may be none.
        let given_up = self.host.given_up_nodes();
        for &id in &request.nodes {
            let is_awaited = survey.replicas.iter().any(|replica| replica.missing.contains(&id));
            if !is_awaited && !given_up.contains(&NodeId(id)) {
                self.voter_waits.audit(NodeId(id), &request.who, reason).await;
            }
        }
        // A later restart needs the agreement of all other voters, whether or not they wait now.
        nodes.retain(|node| !survey.unreachable.contains(&node.0));
        let forced = self.stop_waiting_on_all(&nodes, request).await;
        let failure = match (forced.refused, forced.unreachable.first()) {
            (Some(refused), _) => refused.why,
            (None, Some(node)) => format!("node {node} did not respond"),
            (None, None) => {
                let is_stored = forced.is_stored && survey.unreachable.is_empty();
                return pb::StopWaitingReply { is_stored, ..survey };
            }
        };
        let why = format!("only some replicas may have stopped waiting, so repeat the request: {failure}");
        refusal(RejectionCode::OutcomeUnknown.because(why))
    }

    /// Calls the nodes concurrently, and merges their replies.
    async fn stop_waiting_on_all(
        &self,
        nodes: &BTreeSet<NodeId>,
        request: &pb::StopWaitingRequest,
    ) -> pb::StopWaitingReply {
        let calls: Vec<_> = nodes.iter().map(|node| self.stop_waiting_on(*node, request)).collect();
        let replies = join_all(calls).await;
        let mut merged = pb::StopWaitingReply {
            is_stored: replies.iter().flatten().all(|reply| reply.is_stored),
            ..pb::StopWaitingReply::default()
        };
        for (node, reply) in nodes.iter().zip(replies) {
            match reply {
                Some(reply) if reply.refused.is_some() => return reply,
                Some(reply) => merged.replicas.extend(reply.replicas),
                None => merged.unreachable.push(node.0),
            }
        }
        merged
    }

    async fn stop_waiting_on(&self, node: NodeId, request: &pb::StopWaitingRequest) -> Option<pb::StopWaitingReply> {
        if node == self.shards.me {
            return Some(self.stop_waiting_locally(request).await);
        }
        let mut client = AdminClient::new(self.peers.get(node).ok()?.channel());
        let response = tokio::time::timeout(CALL_TIMEOUT, client.local_stop_waiting(request.clone())).await;
        Some(response.ok()?.ok()?.into_inner())
    }

    /// Executes the request on this node.
    pub(crate) async fn stop_waiting_locally(&self, request: &pb::StopWaitingRequest) -> pb::StopWaitingReply {
        if let Err(why) = validate(request) {
            return refusal(why);
        }
        let me = self.shards.me.0;
        let nodes: BTreeSet<NodeId> = request.nodes.iter().copied().map(NodeId).collect();
        if let Some(NodeId(alive)) = nodes.iter().copied().find(|node| self.is_alive(*node)) {
            return refusal(RejectionCode::NodeAlive.because(format!(
                "node {alive} is alive, as seen from node {me}; if replicas keep waiting for it, repair the network \
                 between them or stop it"
            )));
        }
        let mut waits = self.host.voter_waits();
        waits.retain(|wait| nodes.is_empty() || wait.missing.iter().any(|node| nodes.contains(node)));
        if let Some(reason) = &request.force
            && let Err(error) = self.voter_waits.give_up(&nodes, &request.who, reason).await
        {
            let why = format!("node {me} cannot store the decision, so a restart would wait again: {error}");
            return refusal(RejectionCode::OutcomeUnknown.because(why));
        }
        let replicas = waits.iter().map(|wait| pb::WaitingReplica {
            shard: wait.shard.0,
            node: me,
            missing: wait.missing.iter().map(|node| node.0).collect(),
            waited_ms: wait.waited.as_millis() as u64,
        });
        pb::StopWaitingReply {
            replicas: replicas.collect(),
            is_stored: request.force.is_some(),
            ..pb::StopWaitingReply::default()
        }
    }
}
