//! `rushroom admin unsafe-recover`: recreates a shard that has lost its quorum from the replica with the longest log.

use super::outcome::{lost_auctions, lost_lines, report};
use super::request::{grpc_address, request_header, send};
use crate::admin::args::{AdminArgs, RecoverArgs};
use crate::admin::client::{NodeClient, RequestError};
use crate::admin::output::table;
use crate::{print_stderr, write_stdout};
use anyhow::{Result, bail};
use placement::{NodeId, ShardId};
use proto::cluster::v1 as pb;
use router::ports::admin_api::RejectedRequest;
use rushroom_admin::convert::ClusterOverview;
use rushroom_admin::rejection::{self, RejectionCode};
use serde_json::{Value, json};
use std::process::ExitCode;
use std::sync::Arc;

/// The state of one replica of the shard to recover.
struct ReplicaState {
    node: NodeId,
    /// `Ok(None)` if the node has no open replica.
    log: Result<Option<pb::Replica>, RequestError>,
}

/// Unsafe recovery: recreates a shard that lost its quorum from one replica. Without `--force`, only prints the plan.
pub(crate) async fn recover(client: &NodeClient, request: &RecoverArgs, args: &AdminArgs) -> Result<ExitCode> {
    let shard = ShardId(request.shard);
    let overview = client.overview().await?;
    if shard.0 > overview.map.shards {
        bail!(RejectionCode::UnknownShard.because(format!("the shards are 0 to {}", overview.map.shards)));
    }
    let states = replica_states(client, &overview, shard).await;
    if !args.json {
        write_stdout(&replicas_table(&overview, shard, &states))?;
    }
    let fenced_for = overview.map.rebalance.fenced.get(&shard).map(|fence| fence.node);
    let node = match request.on.map(NodeId).or(fenced_for) {
        Some(node) => node,
        None => choose_survivor(client, &overview, request_header(shard, None, args), &states).await?,
    };
    let mut head = request_header(shard, request.force.as_deref(), args);
    head.drop_unreadable = request.give_up_unreadable;
    if request.force.is_none() || request.dry_run {
        let reply = dry_run_recovery(client, &overview, node, head).await?;
        if !reply.refused.is_empty() {
            print_stderr(&format!("the recovery would be refused {}", reply.refused));
        }
        if args.json {
            let would_be = rejection::decode_text(&reply.refused).map(|refused| RejectedRequest { refused });
            let output = json!({
                "shard": shard.0, "node": node.0, "replicas": replicas_json(&overview, &states),
                "lost": lost_auctions(&reply), "would_be": would_be, "done": false,
            });
            write_stdout(&format!("{output:#}\n"))?;
        } else {
            write_stdout(&lost_lines(&reply.lost.unwrap_or_default()))?;
        }
        print_stderr(&format!(
            "nothing was changed; pass --force REASON to recreate shard {} from node {} and discard its other replicas",
            shard.0, node.0
        ));
        return Ok(if request.dry_run {
            ExitCode::SUCCESS
        } else {
            ExitCode::FAILURE
        });
    }
    let reply = send(client, &overview, node, head, None).await?;
    report(shard, node, &reply, Value::Null, args)
}

/// The reachable node with the most recent log. A status shows neither the last entry's term nor the log of an offline
/// replica, so each candidate compares its log with the others in a dry run.
async fn choose_survivor(
    client: &NodeClient,
    overview: &ClusterOverview,
    head: pb::RestoreHeader,
    states: &[ReplicaState],
) -> Result<NodeId> {
    let last_index = |one: &ReplicaState| Some((one.log.as_ref().ok()?.as_ref().map(|log| log.last), one.node));
    let mut candidates: Vec<(Option<u64>, NodeId)> = states.iter().filter_map(last_index).collect();
    candidates.sort_unstable();
    while let Some((_, node)) = candidates.pop() {
        if candidates.is_empty() {
            return Ok(node);
        }
        let reply = dry_run_recovery(client, overview, node, head.clone()).await?;
        if !reply.refused.starts_with("[shorter_log]") {
            return Ok(node);
        }
    }
    bail!(RejectionCode::NoOpenReplica.because(format!("no node with a replica of shard {} is reachable", head.shard)))
}

/// Dry-runs the recovery on `node`, to learn whether it would be rejected and which auctions would be lost.
async fn dry_run_recovery(
    client: &NodeClient,
    overview: &ClusterOverview,
    node: NodeId,
    mut head: pb::RestoreHeader,
) -> Result<pb::RestoreReply> {
    head.dry_run = true;
    // Supply a placeholder reason, so that a missing `--force` does not hide the other findings.
    head.force.get_or_insert_with(|| "dry run".to_owned());
    let reply = client
        .restore(grpc_address(overview, node)?, head, None, &Arc::default())
        .await?;
    Ok(reply)
}

async fn replica_states(client: &NodeClient, overview: &ClusterOverview, shard: ShardId) -> Vec<ReplicaState> {
    let map = &overview.map;
    let mut nodes: Vec<NodeId> = map.replicas_of(shard).iter().map(|(node, _)| *node).collect();
    // The target of a move may already vote.
    let incoming = map.rebalance.moves.get(&shard).and_then(|current| current.to);
    nodes.extend(
        incoming
            .map(|(node, _)| node)
            .filter(|node| map.replica_on(shard, *node).is_none()),
    );
    let mut states = Vec::new();
    for node in &nodes {
        let address = map.nodes.get(node).map_or("", |known| &known.grpc);
        let status = async { client.connect_to(address).await?.status().await };
        let replicas = status.await.map(|status| status.replicas);
        let log = replicas.map(|replicas| replicas.into_iter().find(|replica| replica.shard == shard.0));
        states.push(ReplicaState { node: *node, log });
    }
    states
}

fn replicas_json(overview: &ClusterOverview, states: &[ReplicaState]) -> Vec<Value> {
    let one = |one: &ReplicaState| {
        let (node, standing) = (one.node.0, overview.map.node_state(one.node).as_str());
        match &one.log {
            Ok(Some(pb::Replica {
                role, applied, last, ..
            })) => {
                json!({"node": node, "standing": standing, "role": role, "applied": applied, "last": last})
            }
            Ok(None) => json!({"node": node, "standing": standing, "role": "closed"}),
            Err(_) => json!({"node": node, "standing": standing, "role": "silent"}),
        }
    };
    states.iter().map(one).collect()
}

fn replicas_table(overview: &ClusterOverview, shard: ShardId, states: &[ReplicaState]) -> String {
    let rows = states.iter().map(|one| {
        let mut row = vec![
            one.node.0.to_string(),
            overview.map.node_state(one.node).as_str().to_owned(),
        ];
        row.extend(match &one.log {
            Ok(Some(pb::Replica {
                role, applied, last, ..
            })) => [role.clone(), applied.to_string(), last.to_string()],
            Ok(None) => ["offline".to_owned(), "-".into(), "-".into()],
            Err(_) => ["unreachable".to_owned(), "-".into(), "-".into()],
        });
        row
    });
    let rows: Vec<Vec<String>> = rows.collect();
    let health = overview.health.get(&shard);
    let summary = if let Some(health) = health.filter(|health| health.has_open_quorum()) {
        let advice = match health.problem().filter(|_| !health.can_commit()) {
            Some(problem) => format!(" The shard {problem}; `rushroom admin status` shows the remedy."),
            None => String::new(),
        };
        format!("A majority of the replicas is reachable, so no recovery is needed.{advice}")
    } else {
        // A node may run an empty learner in the place of its lost voter.
        let is_voter = |log: &pb::Replica| log.role != raft_store::Role::Learner.as_str();
        let logs = states.iter().filter_map(|one| one.log.as_ref().ok()?.as_ref());
        let surviving = logs.filter(|log| is_voter(log)).count();
        format!(
            "{surviving} of {} replicas survive. Recovery loses all writes after the last index below, even acknowledged ones.\n\
             Unreachable nodes must never be restarted with their old data.",
            states.len()
        )
    };
    let table = table(&["node", "state", "replica", "applied", "last index"], &rows);
    format!("shard {}\n{summary}\n\n{table}", shard.0)
}
