//! The nemesis: injects a plan's faults into the real processes, and records each from its start until recovery.

use super::{
    Plan, Recorder,
    plan::{Fault, FaultKind},
    rolling_upgrade,
    video::Broadcast,
    workload::SharedAuctions,
};
use crate::harness::{
    clock,
    cluster::{self, Cluster},
};
use anyhow::{Context as _, Result};
use client::Api;
use judge::history::{FaultEvent, Record};
use std::{
    sync::Arc,
    time::{Duration, Instant},
};

/// How long a node may take to stop, or to be ready after a restart.
const READY_TIMEOUT: Duration = Duration::from_secs(20);

/// Injects each fault at its time, and returns when the plan's duration has elapsed.
pub(crate) async fn run(
    plan: &Plan,
    auctions: &Arc<SharedAuctions>,
    broadcast: Option<&Broadcast>,
    cluster: &mut Cluster,
    api: &Api,
    recorder: &Arc<Recorder>,
) -> Result<()> {
    let began = Instant::now();
    for (id, fault) in plan.faults.iter().enumerate() {
        sleep_until_offset(began, Duration::from_millis(fault.at_ms)).await;
        let targets = targets(plan, fault.f, auctions, broadcast, api).await?;
        inject(plan, id as u64 + 1, fault, targets, cluster, recorder).await?;
    }
    sleep_until_offset(began, Duration::from_secs(plan.seconds)).await;
    Ok(())
}

async fn sleep_until_offset(began: Instant, after: Duration) {
    tokio::time::sleep_until((began + after).into()).await;
}

/// The nodes that a fault targets at this moment.
async fn targets(
    plan: &Plan,
    f: FaultKind,
    auctions: &SharedAuctions,
    broadcast: Option<&Broadcast>,
    api: &Api,
) -> Result<Vec<u64>> {
    let origin = || {
        broadcast
            .and_then(Broadcast::origin)
            .context("no node receives the seller's stream")
    };
    Ok(match f {
        FaultKind::KillLeader | FaultKind::PauseLeader => vec![leader(api, auctions.hot_shard()).await?],
        FaultKind::KillFollower => vec![1 + leader(api, auctions.hot_shard()).await? % 3],
        FaultKind::KillAll | FaultKind::Roll | FaultKind::Upgrade => vec![1, 2, 3],
        FaultKind::KillOrigin => vec![origin()?],
        FaultKind::KillRelay if plan.stateless.is_empty() => vec![cluster::far_from(origin()?)],
        FaultKind::KillRelay => vec![far_sfu(plan, origin()?)?],
        FaultKind::KillEdge | FaultKind::DrainEdge => {
            let edge = plan.stateless_nodes().find(|(_, node)| node.role == "edge");
            vec![edge.context("the plan has no edge-only node")?.0]
        }
    })
}

/// An SFU-only node in another region than `origin`.
fn far_sfu(plan: &Plan, origin: u64) -> Result<u64> {
    let mut sfus = plan.stateless_nodes().filter(|(_, node)| node.role == "sfu");
    let home = plan.stateless_nodes().find(|(id, _)| *id == origin);
    let home = &home.context("the origin is not an SFU-only node")?.1.region;
    let far = sfus.find(|(_, node)| node.region != *home);
    Ok(far.context("the plan has SFU-only nodes in one region only")?.0)
}

async fn inject(
    plan: &Plan,
    id: u64,
    fault: &Fault,
    targets: Vec<u64>,
    cluster: &mut Cluster,
    recorder: &Recorder,
) -> Result<()> {
    let record = |ev: &str| {
        let (d, eff) = (serde_json::json!({ "for_ms": fault.for_ms }), "installed".into());
        let (t, f, tgt) = (clock::now(), fault.f.as_str().into(), targets.clone());
        recorder.write(&Record::FaultEvent(FaultEvent {
            t,
            id,
            ev: ev.into(),
            f,
            tgt,
            d,
            eff,
        }));
    };
    tracing::info!(fault = fault.f.as_str(), ?targets, "fault");
    record("start");
    let settle = Duration::from_millis(fault.for_ms);
    match fault.f {
        FaultKind::Roll => rolling_upgrade::restart_all(cluster, settle, plan.upgrade_to).await?,
        FaultKind::Upgrade => {
            rolling_upgrade::upgrade(
                plan.upgrade_to
                    .context("an `upgrade` fault needs `upgrade_to` in the plan")?,
                cluster,
                settle,
            )
            .await?;
        }
        _ => disrupt_and_restore(fault, &targets, cluster).await?,
    }
    record("stop");
    Ok(())
}

/// Kills, stops or pauses the targets, restores them after `for_ms` and waits until they are ready.
async fn disrupt_and_restore(fault: &Fault, targets: &[u64], cluster: &mut Cluster) -> Result<()> {
    let pause = fault.f == FaultKind::PauseLeader;
    for node in targets {
        match fault.f {
            FaultKind::PauseLeader => cluster.freeze(*node, true)?,
            FaultKind::DrainEdge => cluster.stop(*node, READY_TIMEOUT).await?,
            _ => cluster.kill(*node)?,
        }
    }
    tokio::time::sleep(Duration::from_millis(fault.for_ms)).await;
    for node in targets {
        if pause {
            cluster.freeze(*node, false)?;
        } else {
            cluster.spawn(*node)?;
        }
    }
    for node in targets {
        cluster.ready(*node, READY_TIMEOUT).await?;
    }
    Ok(())
}

/// Polls the nodes until one reports a live leader for `shard`.
async fn leader(api: &Api, shard: u32) -> Result<u64> {
    let until = Instant::now() + Duration::from_secs(10);
    while Instant::now() < until {
        for node in 0..api.nodes().len() {
            if let Ok(cluster) = api.pinned(node).cluster().await
                && let Some(leader) = cluster.leader(shard)
                && cluster.nodes.iter().any(|n| n.id == leader && n.alive)
            {
                return Ok(leader);
            }
        }
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
    None.context("no node reports a leader for the shard")
}
